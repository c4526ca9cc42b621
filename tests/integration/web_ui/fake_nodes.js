"use strict";
// fake_nodes: many simulated nodes, each only a connection to the lookup daemon that registers, reports a load, and
// lists routes.
//
//     const nodes = await startFakeNodes(daemon, { count: 200, subjects: 10_000 });
//     nodes.end();

const net = require("node:net");

const LOAD_MS = 5000; // between two reports, as real nodes

const idOf = (number) => `N${String(number).padStart(55, "A")}`;

class PretendedNode {
    constructor(daemon, { number, cluster, prefix, zones, subjects, routes }) {
        this.id = idOf(number);
        this.routes = routes;
        this.name = `${prefix}-${number}`;
        this.zone = `zone-${(number % zones) + 1}`;
        this.begun = new Date().toISOString();
        this.messages = 0;
        this.socket = net.connect(daemon.routePort, "127.0.0.1");
        this.socket.on("error", () => {});
        this.socket.on("data", (data) => this.answer(String(data)));
        this.socket.write(
            `CONNECT {"echo":true,"headers":true,"name":"${this.id}","cluster":"${cluster}"}\r\n` +
                `INFO {"server_id":"${this.id}","server_name":"${this.name}","version":"2.11.0-natter.0.1.0","proto":1,"host":"0.0.0.0","port":6222,` +
                `"headers":true,"max_payload":1048576,"cluster":"${cluster}","zone":"${this.zone}","connect_urls":["10.1.${number >> 8}.${number & 255}:4222"]} \r\n` +
                subjects.map((subject) => `RS+ $G ${subject}\r\n`).join(""),
        );
        this.report();
        this.timer = setInterval(() => this.report(), LOAD_MS);
    }

    answer(text) {
        if (text.includes("PING\r\n")) this.socket.write("PONG\r\n");
        for (const [, what, reply] of text.matchAll(/\.(ROUTEZ|LEAFZ) (\S+) \d+\r\n/g)) {
            const seconds = (Date.now() - Date.parse(this.begun)) / 1000;
            const routes =
                what === "LEAFZ"
                    ? []
                    : this.routes().map(({ to, rate = 0, ...more }) => ({
                          rid: to,
                          remote_id: idOf(to),
                          rtt: "1ms",
                          in_msgs: Math.round(rate * seconds),
                          ...more,
                      }));
            const json = JSON.stringify({ data: { now: new Date().toISOString(), routes } });
            this.socket.write(`RMSG $SYS ${reply} ${json.length}\r\n${json}\r\n`);
        }
    }

    report() {
        this.messages += Math.floor(Math.random() * 50_000);
        const json = JSON.stringify({
            server: { id: this.id, name: this.name },
            statsz: {
                start: this.begun,
                mem: 2e7,
                cpu: Math.random() * 100,
                connections: Math.floor(Math.random() * 500),
                subscriptions: 50,
                received: { msgs: this.messages, bytes: this.messages * 40 },
                sent: { msgs: this.messages * 2, bytes: this.messages * 80 },
                slow_consumers: 0,
            },
        });
        this.socket.write(`RMSG $SYS $SYS.SERVER.${this.id}.STATSZ ${Buffer.byteLength(json)}\r\n${json}\r\n`);
    }

    end() {
        clearInterval(this.timer);
        this.socket.destroy();
    }
}

// The nodes are called <prefix>-1, <prefix>-2 and so on. Each subject is like "plant-3.line-14.machine-7", and belongs
// to one node. routeOf(a, b) gets the numbers of two nodes, and returns null, or { rate } and any fields of /routez.
function startFakeNodes(
    daemon,
    { count, first = 1, subjects = 0, zones = 6, cluster = "crowd", prefix = "node", routeOf = () => ({}) },
) {
    const routesOf = (from) =>
        Array.from({ length: count }, (_, i) => first + i)
            .filter((to) => to !== from && routeOf(from, to) !== null)
            .map((to) => ({ to, ...routeOf(from, to) }));
    const names = Array.from(
        { length: subjects },
        (_, i) => `plant-${i % 10}.line-${Math.floor(i / 10) % 50}.machine-${Math.floor(i / 500)}`,
    );
    const nodes = Array.from(
        { length: count },
        (_, i) =>
            new PretendedNode(daemon, {
                number: first + i,
                cluster,
                prefix,
                zones,
                routes: () => routesOf(first + i),
                subjects: names.filter((_, k) => k % count === i),
            }),
    );
    return {
        nodes,
        end() {
            for (const node of nodes) node.end();
        },
    };
}

module.exports = { startFakeNodes };
