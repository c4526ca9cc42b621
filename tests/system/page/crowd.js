'use strict';
// crowd: many pretended nodes, each only a connection to the lookup daemon that registers and reports a load.
//
//     const crowd = await startCrowd(daemon, { count: 200, subjects: 10_000 });
//     crowd.end();

const net = require('node:net');

const LOAD_MS = 5000; // between two reports, as real nodes

class PretendedNode {
    constructor(daemon, { number, prefix, zones, subjects }) {
        this.id = `N${String(number).padStart(55, 'A')}`;
        this.name = `${prefix}-${number}`;
        this.zone = `zone-${number % zones + 1}`;
        this.begun = new Date().toISOString();
        this.messages = 0;
        this.socket = net.connect(daemon.routePort, '127.0.0.1');
        this.socket.on('error', () => {});
        this.socket.on('data', (data) => { if (data.includes('PING\r\n')) this.socket.write('PONG\r\n'); });
        this.socket.write(`CONNECT {"echo":true,"headers":true,"name":"${this.id}","cluster":"crowd"}\r\n`
            + `INFO {"server_id":"${this.id}","server_name":"${this.name}","version":"2.11.0-natter.0.1.0","proto":1,"host":"0.0.0.0","port":6222,`
            + `"headers":true,"max_payload":1048576,"cluster":"crowd","zone":"${this.zone}","connect_urls":["10.1.${number >> 8}.${number & 255}:4222"]} \r\n`
            + subjects.map((subject) => `RS+ $G ${subject}\r\n`).join(''));
        this.report();
        this.timer = setInterval(() => this.report(), LOAD_MS);
    }

    report() {
        this.messages += Math.floor(Math.random() * 50_000);
        const json = JSON.stringify({ server: { id: this.id, name: this.name }, statsz: {
            start: this.begun, mem: 2e7, cpu: Math.random() * 100, connections: Math.floor(Math.random() * 500), subscriptions: 50,
            received: { msgs: this.messages, bytes: this.messages * 40 }, sent: { msgs: this.messages * 2, bytes: this.messages * 80 }, slow_consumers: 0 } });
        this.socket.write(`RMSG $SYS $SYS.SERVER.${this.id}.STATSZ ${json.length}\r\n${json}\r\n`);
    }

    end() {
        clearInterval(this.timer);
        this.socket.destroy();
    }
}

// The nodes are called <prefix>-1, <prefix>-2 and so on. Each subject is like "plant-3.line-14.machine-7", and belongs to one node.
function startCrowd(daemon, { count, subjects = 0, zones = 6, prefix = 'node' }) {
    const names = Array.from({ length: subjects }, (_, i) => `plant-${i % 10}.line-${Math.floor(i / 10) % 50}.machine-${Math.floor(i / 500)}`);
    const nodes = Array.from({ length: count }, (_, i) => new PretendedNode(daemon, { number: i + 1, prefix, zones, subjects: names.filter((_, k) => k % count === i) }));
    return { nodes, end() { for (const node of nodes) node.end(); } };
}

module.exports = { startCrowd };
