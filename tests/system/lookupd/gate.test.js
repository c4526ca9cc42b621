'use strict';
// The gate: clients know only a lookup daemon, which sends them to a node.

const { describe, it } = require('node:test');
const assert = require('node:assert/strict');
const net = require('node:net');
const nats = require('nats');
const modern = require('@nats-io/transport-node');
const { TIMEOUT_MS, programs, run, tcpResponse, until, withCluster } = require('../../harness');

const conversation = (port, text = 'CONNECT {"verbose":false}\r\nPING\r\n') => tcpResponse(port, text);

// Does what the C and Go clients do: asks the gate for a node, connects to that node and stays connected.
async function connectThroughGate(gatePort) {
    const port = Number(infoOf(await conversation(gatePort)).connect_urls[0].split(':').pop());
    const socket = net.connect(port, '127.0.0.1', () => socket.write('CONNECT {"verbose":false}\r\nPING\r\n'));
    await new Promise((resolve, reject) => {
        let received = '';
        socket.once('error', reject);
        socket.on('data', (data) => { if ((received += data).includes('PONG\r\n')) resolve(); });
    });
    return { port, socket };
}

const infoOf = (received) => JSON.parse(received.slice('INFO '.length, received.indexOf('\r\n')));

describe('a client that knows only a lookup daemon', () => {
    it('reaches a node with both JavaScript clients', withCluster(async (cluster) => {
        const daemon = await cluster.daemon();
        const node = await cluster.node();
        await until(async () => (await daemon.readyNodes()).length === 1);
        for (const library of [nats, modern]) {
            const client = await library.connect({ servers: `127.0.0.1:${daemon.gatePort}`, waitOnFirstConnect: true,
                reconnectTimeWait: 50, timeout: TIMEOUT_MS });
            await until(() => client.getServer() === `127.0.0.1:${node.port}`);
            const sub = client.subscribe('hello');
            const received = sub[Symbol.asyncIterator]().next();
            client.publish('hello', 'here');
            assert.equal(new TextDecoder().decode((await received).value.data), 'here');
            await client.close();
        }
    }));

    it('reaches a node that starts after the JavaScript clients', withCluster(async (cluster) => {
        const daemon = await cluster.daemon();
        const options = { servers: `127.0.0.1:${daemon.gatePort}`, timeout: TIMEOUT_MS };
        const clients = Promise.all([nats, modern].map((library) => library.connect(options)));
        await until(async () => /^natter_lookupd_gate_empty_total 2$/m.test((await daemon.get('/metrics')).body));
        const node = await cluster.node();
        for (const client of await clients) {
            const { port } = client.info;
            await client.close();
            assert.equal(port, node.port);
        }
    }));

    it('reaches a node with the C client', withCluster(async (cluster) => {
        const daemon = await cluster.daemon();
        await cluster.node();
        await until(async () => (await daemon.readyNodes()).length === 1);
        const gate = `nats://127.0.0.1:${daemon.gatePort}`;
        const sub = run(programs.natter, ['sub', 'greetings', '--count', '1', '--raw', '--server', gate]);
        await until(async () => (await daemon.get('/lookup?subject=greetings')).status === 200);
        const pub = await run(programs.natter, ['pub', 'greetings', 'good morning', '--server', gate]);
        assert.equal(pub.status, 0, pub.stderr);
        assert.equal((await sub).stdout, 'good morning\n');
    }));

    it('finds another node through the gate when its node is killed', withCluster(async (cluster) => {
        const daemon = await cluster.daemon();
        const first = await cluster.node({ cluster: 'a' });
        await until(async () => (await daemon.readyNodes()).length === 1);
        const client = await nats.connect({ servers: `127.0.0.1:${daemon.gatePort}`, waitOnFirstConnect: true,
            reconnectTimeWait: 50, maxReconnectAttempts: -1 });
        await until(() => client.getServer() === `127.0.0.1:${first.port}`);
        // In another cluster, so the first node does not announce it.
        const second = await cluster.node({ cluster: 'b' });
        await until(async () => (await daemon.readyNodes()).length === 2);
        await first.kill();
        await until(() => client.getServer() === `127.0.0.1:${second.port}`);
        await client.flush();
        await client.close();
    }));
});

describe('the gate', () => {
    it('names a node, sends an error and closes the connection', withCluster(async (cluster) => {
        const daemon = await cluster.daemon();
        const node = await cluster.node();
        await until(async () => (await daemon.readyNodes()).length === 1);
        const received = await conversation(daemon.gatePort);
        assert.deepEqual(infoOf(received).connect_urls, [`127.0.0.1:${node.port}`, `127.0.0.1:0${node.port}`]);
        assert.ok(received.endsWith("-ERR 'maximum connections exceeded'\r\n"), received);
    }));

    it('sends an error if no node is registered', withCluster(async (cluster) => {
        const daemon = await cluster.daemon();
        const received = await conversation(daemon.gatePort);
        assert.ok(received.endsWith("-ERR 'no nodes are registered'\r\n"), received);
    }));

    it('closes connections that send nothing, or something else than the protocol', withCluster(async (cluster) => {
        const [impatient, daemon] = [await cluster.daemon({ gate: 'timeout: "200ms"' }), await cluster.daemon()];
        assert.match(await conversation(impatient.gatePort, ''), /^INFO .*\r\n/);
        assert.match(await conversation(daemon.gatePort, 'GET / HTTP/1.1\r\n\r\n'), /-ERR/);
        assert.match(await conversation(daemon.gatePort, 'x'.repeat(100_000)), /-ERR/);
    }));

    it('sends clients to their own zone, and not to a draining node', withCluster(async (cluster) => {
        const daemon = await cluster.daemon({ lines: 'zones { "127.0.0.0/8": east }' });
        const [east, west] = [await cluster.node({ zone: 'east' }), await cluster.node({ zone: 'west' })];
        await until(async () => (await daemon.readyNodes()).length === 2);
        for (let i = 0; i < 10; i++)
            assert.equal(infoOf(await conversation(daemon.gatePort)).connect_urls[0], `127.0.0.1:${east.port}`);
        assert.deepEqual((await daemon.json('/connect?zone=west&n=1')).urls, [`nats://127.0.0.1:${west.port}`]);
        await daemon.post(`/nodes/${east.name}/drain`);
        assert.equal(infoOf(await conversation(daemon.gatePort)).connect_urls[0], `127.0.0.1:${west.port}`);
        await daemon.post(`/nodes/${east.name}/undrain`);
        await until(async () => infoOf(await conversation(daemon.gatePort)).connect_urls[0] === `127.0.0.1:${east.port}`);
    }));

    it('sends natter to a node also if it knows several daemons', withCluster(async (cluster) => {
        const daemons = [await cluster.daemon(), await cluster.daemon()];
        for (let i = 0; i < 3; i++) await cluster.node();
        for (const daemon of daemons) await until(async () => (await daemon.readyNodes()).length === 3);
        const gates = daemons.map((daemon) => `nats://127.0.0.1:${daemon.gatePort}`).join();
        for (let i = 0; i < 20; i++) { // by chance, a wrong order works in two of three cases
            const pub = await run(programs.natter, ['pub', 'a', 'b', '--server', gates]);
            assert.equal(pub.status, 0, pub.stderr);
        }
    }));

    it('moves the clients of a drained node, with one disconnect each', withCluster(async (cluster) => {
        const daemon = await cluster.daemon();
        const [a, b] = [await cluster.node(), await cluster.node()];
        await cluster.isMeshed();
        const clients = await Promise.all(Array.from({ length: 3 }, () => nats.connect({ servers: a.url, reconnectTimeWait: 10 })));
        const arrivals = [];
        let disconnects = 0;
        for (const client of clients)
            (async () => {
                for await (const { type, data } of client.status()) {
                    disconnects += type === 'disconnect';
                    if (type === 'reconnect') arrivals.push(data);
                }
            })();
        await daemon.post(`/nodes/${a.name}/drain`);
        await until(() => arrivals.length >= 3, 'three clients have reconnected');
        const seen = disconnects;
        await Promise.all(clients.map((client) => client.close()));
        assert.equal(seen, 3);
        assert.deepEqual(arrivals, clients.map(() => `127.0.0.1:${b.port}`));
    }));

    it('balances JavaScript clients, which first return to their node, without closing them all', withCluster(async (cluster) => {
        await cluster.daemon({ gate: 'balance: true, balance_after: 0' });
        const a = await cluster.node({ args: ['--shards', '1'] });
        const clients = await Promise.all(Array.from({ length: 18 }, () => nats.connect({ servers: a.url, reconnectTimeWait: 10 })));
        const ids = clients.map((client) => client.info.client_id);
        try {
            const b = await cluster.node();
            await until(() => clients.some((client) => client.info?.port === b.port), 'a client has moved');
            assert.ok(clients.some((client, i) => client.info?.port === a.port && client.info.client_id === ids[i]));
        } finally {
            await Promise.all(clients.map((client) => client.close()));
        }
    }));

    it('moves the clients of a node that was drained through another daemon', withCluster(async (cluster) => {
        const [first] = [await cluster.daemon(), await cluster.daemon()];
        const a = await cluster.node();
        const client = await nats.connect({ servers: a.url, reconnect: false });
        await until(async () => (await first.nodes()).length === 1);
        await first.post(`/nodes/${a.name}/drain`);
        await until(() => a.log.includes('node.drained'));
        await first.stop();
        await cluster.node();
        await until(() => client.isClosed(), 'the client is moved');
    }));

    it('spreads a thousand clients evenly, within ten percent', withCluster(async (cluster) => {
        const NODES = 5, CLIENTS = 1000;
        const daemon = await cluster.daemon();
        for (let i = 0; i < NODES; i++) await cluster.node();
        await cluster.isMeshed();
        await until(async () => (await daemon.nodes()).filter(({ load }) => load !== null).length === NODES);
        const clients = await Promise.all(Array.from({ length: CLIENTS }, () => connectThroughGate(daemon.gatePort)));
        const counts = new Map(cluster.nodes.map((node) => [node.port, 0]));
        for (const { port } of clients) counts.set(port, counts.get(port) + 1);
        for (const [port, count] of counts)
            assert.ok(Math.abs(count - CLIENTS / NODES) <= CLIENTS / NODES / 10, `${port} has ${count} of ${CLIENTS}`);
        for (const { socket } of clients) socket.destroy();
    }));
});
