'use strict';
// ports: a node with all ports for clients, and raw connections to them.

const { execFileSync } = require('node:child_process');
const fs = require('node:fs');
const net = require('node:net');
const os = require('node:os');
const path = require('node:path');
const { freePort, until } = require('../support.js');
const { Server, onFreePorts } = require('./server.js');

const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'natter-ports-'));
const file = (name) => path.join(folder, name);
process.on('exit', () => fs.rmSync(folder, { recursive: true }));

// Returns a "tls" block. Clients trust file('ca.pem').
function tlsBlock(more = '') {
    if (!fs.existsSync(file('ca.pem'))) execFileSync(path.join(__dirname, '../../unit/support/make_keys'), [folder]);
    return `tls { cert_file: "${file('server.pem')}", key_file: "${file('server.key')}", timeout: 45\n ${more} }\n`;
}

// Starts a node with <options>, and <websocket> in its "websocket" block.
function startNode(options, websocket = 'no_tls: true') {
    return onFreePorts(async () => {
        const [port, websocketPort, httpPort] = [await freePort(), await freePort(), await freePort()];
        const write = (text) => fs.writeFileSync(file(`${port}.conf`), `http: "127.0.0.1:${httpPort}"\n${text}\n`
            + `websocket { listen: "127.0.0.1:${websocketPort}", handshake_timeout: "45s"\n ${websocket} }\n`);
        write(options);
        const server = await Server.startAt(port, ['-c', file(`${port}.conf`)]);
        return Object.assign(server, {
            websocketPort,
            page: async (name) => (await fetch(`http://127.0.0.1:${httpPort}/${name}`)).json(),
            reload: (text) => { write(text); server.signal('reload'); },
        });
    });
}

// Starts a node of a cluster, with HTTP, Redis and MQTT, until the end of the test <t>. It dials the ports <routes>.
// <cluster>, <websocket>: more options for these blocks.
async function startMember(t, options, routes = [], cluster = '', websocket = '') {
    const [clusterPort, redisPort, mqttPort] = [await freePort(), await freePort(), await freePort()];
    const withPorts = (text) => `${text}
        redis { listen: "127.0.0.1:${redisPort}" }
        mqtt { listen: "127.0.0.1:${mqttPort}" }
        cluster { name: east, listen: "127.0.0.1:${clusterPort}"
                  routes: [ ${routes.map((port) => `"nats://127.0.0.1:${port}"`)} ]\n ${cluster} }`;
    const node = await startNode(withPorts(options), `no_tls: true, http: true\n${websocket}`);
    const { reload } = node;
    t.after(() => node.kill());
    return Object.assign(node, { clusterPort, redisPort, mqttPort, reload: (text) => reload(withPorts(text)) });
}

// Collects the input of a socket or a WebSocket in its <text>. hears() waits for a pattern in it.
function listen(socket, event = 'data') {
    socket.text = '';
    socket.on(event, (data) => { socket.text += data.toString('latin1'); });
    socket.on('error', () => {});
    socket.on('close', () => { socket.isClosed = true; });
    socket.hears = (pattern) => until(() => pattern.test(socket.text), `${pattern} arrives`);
    socket.closes = () => until(() => socket.isClosed, 'the connection closes');
    return socket;
}

const dial = (port, localAddress) => net.connect({ port, host: '127.0.0.1', localAddress, noDelay: true });

module.exports = { dial, file, listen, startMember, startNode, tlsBlock };
