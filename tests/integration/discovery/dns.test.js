"use strict";
// The DNS port of a daemon. tests/unit/lookupd/discovery has the rules for answers.

const assert = require("node:assert/strict");
const dgram = require("node:dgram");
const { once } = require("node:events");
const fs = require("node:fs");
const net = require("node:net");
const { describe, test } = require("node:test");
const { programs, run, pause, until, withCluster } = require("../../support/harness");
const { dig, digAt, dnsDaemon, records, register } = require("./dns.js");

// A twelfth of max_memory is for connections, at 4 KiB each.
const CONNECTIONS_MAX = 256;
const LITTLE_MEMORY = "max_memory: 12mb";

// A query for the SOA record, with the length that TCP needs.
const query = (id) =>
    Buffer.from([0, 24, 0, id, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 6, ...Buffer.from("natter"), 0, 0, 6, 0, 1]);

// A query for an A record.
function queryFor(id, name) {
    const labels = name.split(".").flatMap((label) => [label.length, ...Buffer.from(label)]);
    return Buffer.from([0, 17 + labels.length, 0, id, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, ...labels, 0, 0, 1, 0, 1]);
}

// Returns a connection, whose <ids> are those of the answers so far.
async function connection(t, port) {
    const socket = Object.assign(net.connect(port, "127.0.0.1").setNoDelay(), { ids: [] });
    let rest = Buffer.alloc(0);
    t.after(() => socket.destroy());
    socket
        .on("error", () => {})
        .on("data", (data) => {
            for (rest = Buffer.concat([rest, data]); rest.length > 2 && rest.length >= 2 + rest.readUInt16BE();) {
                socket.ids.push(rest.readUInt16BE(2));
                rest = rest.subarray(2 + rest.readUInt16BE());
            }
        });
    await once(socket, "connect");
    return socket;
}

const connections = (t, port, count) => Promise.all(Array.from({ length: count }, () => connection(t, port)));

// Sends a query. False if the daemon has closed the connection instead of answering.
async function isAnswered(socket, id) {
    socket.write(query(id));
    await until(() => socket.destroyed || socket.ids.includes(id));
    return socket.ids.includes(id);
}

// A daemon opens its port soon after a node has registered.
async function servingDaemon(cluster, options, lines) {
    const daemon = await dnsDaemon(cluster, options, lines);
    await cluster.node();
    await until(async () => /status: NOERROR/.test(await dig(daemon.dnsPort, "natter", "SOA")) || pause(100));
    return daemon;
}

describe("DNS", { concurrency: true }, () => {
    test(
        "a daemon that knows nothing refuses queries for its first 12 seconds",
        withCluster(async (cluster, t) => {
            const begin = Date.now();
            const { dnsPort } = await dnsDaemon(cluster);
            await Promise.all(
                ["+notcp", "+tcp"].map(async (transport) => {
                    await until(
                        async () =>
                            /status: NOERROR/.test(await dig(dnsPort, transport, "natter", "SOA")) || pause(500),
                    );
                    assert.ok(Date.now() - begin >= 12_000, transport);
                }),
            );

            // It still cannot answer for services, but for the queries that arrive with such a one.
            const socket = await connection(t, dnsPort);
            socket.write(Buffer.concat([query(1), queryFor(2, "billing.service.natter"), query(3)]));
            await until(() => socket.destroyed);
            assert.deepEqual(socket.ids, [1, 3]);
        }),
    );

    test(
        "dig finds services and nodes, and a reload changes the domain",
        withCluster(async (cluster, t) => {
            const daemon = await dnsDaemon(cluster);
            const port = daemon.dnsPort;
            const node = await cluster.node();
            const leaving = await register(t, node, "billing", { port: "81", tags: "primary" });
            await register(t, node, "billing", { address: "fd00::7", port: "82" });
            await register(
                t,
                node,
                "many",
                ...Array.from({ length: 40 }, (_, i) => ({ address: `10.0.0.${i}`, port: "80" })),
            );
            await until(async () => (await records(port, "billing.service.natter", "SRV")).length === 2);
            assert.deepEqual(await records(port, "primary.billing.service.natter", "SRV"), [
                "1 1 81 7f000001.addr.natter.",
            ]);
            assert.deepEqual(await records(port, "+tcp", "billing.service.natter", "AAAA"), ["fd00::7"]);
            assert.deepEqual(await records(port, "nodes.natter", "SRV"), [`1 1 ${node.port} 7f000001.addr.natter.`]);
            await until(async () =>
                /Truncated, retrying in TCP.*ANSWER: 40,.*ADDITIONAL: 41/s.test(
                    await dig(port, "many.service.natter", "SRV"),
                ),
            );

            await leaving.close();
            await until(async () => (await records(port, "billing.service.natter")).length === 0);
            assert.match((await daemon.get("/metrics")).body, /^natter_lookupd_dns_truncated_total [1-9]/m);

            fs.writeFileSync(
                daemon.config,
                fs.readFileSync(daemon.config, "utf8").replace("dns {", "dns { domain: a.b, ttl: 7,"),
            );
            daemon.signal("SIGHUP");
            await until(async () => /\s7\s+IN\s+AAAA\s+fd00::7/.test(await dig(port, "billing.service.a.b", "AAAA")));
            assert.match(await dig(port, "billing.service.natter"), /status: REFUSED/);
        }),
    );

    // dig ignores an answer from another address.
    test(
        "a port on all addresses answers from the one that was asked",
        withCluster(async (cluster) => {
            for (const host of ["0.0.0.0", '"0"']) {
                // with IPv6, and without
                const daemon = await servingDaemon(cluster, `host: ${host}, accounts: [A]`);
                assert.match(
                    await digAt("127.0.0.9", daemon.dnsPort, "-b", "127.0.0.1", "natter", "SOA"),
                    /status: NOERROR/,
                    host,
                );
            }
        }),
    );

    test(
        "TCP takes queries in pieces and in a row, and closes after anything else",
        withCluster(async (cluster, t) => {
            const socket = await connection(t, (await servingDaemon(cluster)).dnsPort);
            const ids = Array.from({ length: 200 }, (_, i) => i);
            socket.write(Buffer.concat([...ids.map(query), query(200).subarray(0, 1)]));
            await until(() => socket.ids.length === 200);
            socket.write(Buffer.concat([query(200).subarray(1), Buffer.from([0, 1, 0])]));
            await until(() => socket.destroyed);
            assert.deepEqual(socket.ids, [...ids, 200]);
        }),
    );

    test(
        "idle connections and garbage do not keep others from asking",
        withCluster(async (cluster, t) => {
            const daemon = await servingDaemon(cluster, undefined, LITTLE_MEMORY);
            const sockets = [];
            for (let i = 0; i <= CONNECTIONS_MAX; i++) {
                sockets.push(await connection(t, daemon.dnsPort));
                sockets[i].write(query(1).subarray(0, 1));
            }
            await until(() => sockets[0].destroyed, "the oldest connection is closed");
            assert.match(await dig(daemon.dnsPort, "+tcp", "natter", "SOA"), /status: NOERROR/);

            const udp = dgram.createSocket("udp4");
            const ids = new Set();
            t.after(() => udp.close());
            udp.on("message", (answer) => ids.add(answer.readUInt16BE()));
            await until(() => {
                for (const message of [
                    Buffer.alloc(0),
                    query(1).subarray(2),
                    Buffer.alloc(3000, 1),
                    query(2).subarray(2),
                ])
                    udp.send(message, daemon.dnsPort, "127.0.0.1");
                return ids.size >= 2;
            });
            assert.deepEqual([...ids].sort(), [1, 2]);
        }),
    );

    test(
        "500 proxies keep a connection each, and all get their answers",
        withCluster(async (cluster, t) => {
            const daemon = await servingDaemon(cluster, undefined, "max_memory: 192mb"); // as in the Helm chart
            const sockets = await connections(t, daemon.dnsPort, 500);
            for (const id of [1, 2]) {
                const answered = await Promise.all(sockets.map((socket) => isAnswered(socket, id)));
                assert.equal(answered.filter(Boolean).length, sockets.length);
            }
        }),
    );

    test(
        "beyond the limit of connections, the oldest is closed",
        withCluster(async (cluster, t) => {
            const daemon = await servingDaemon(cluster, undefined, LITTLE_MEMORY);
            const oldest = await connection(t, daemon.dnsPort);
            assert.ok(await isAnswered(oldest, 1));
            const others = await connections(t, daemon.dnsPort, CONNECTIONS_MAX);
            assert.ok((await Promise.all(others.map((socket) => isAnswered(socket, 2)))).every(Boolean));
            assert.ok(!(await isAnswered(oldest, 3)));
        }),
    );

    test(
        "the daemon warns about accounts without a port",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon({ lines: "dns { accounts: A }" });
            await until(
                () => /dns\.accounts has no effect without dns\.port/.test(daemon.log),
                "the warning is in the log",
            );
        }),
    );

    test(
        "the daemon refuses a port without accounts, a bad domain, and a port in use",
        withCluster(async (cluster, t) => {
            const daemon = await cluster.daemon();
            const udp = dgram.createSocket("udp4").bind(daemon.httpPort, "127.0.0.7");
            t.after(() => udp.close());
            await once(udp, "listening");
            assert.doesNotMatch(daemon.log, /dns\.open/);
            for (const [options, reason] of [
                ["port: -1", /dns: name the accounts/],
                ['domain: "a..b"', /dns\.domain: expected/],
                [`listen: "127.0.0.7:${daemon.httpPort}", accounts: A`, /cannot use UDP port/],
            ]) {
                const file = `${daemon.folder}/other.conf`;
                fs.writeFileSync(file, `listen: "127.0.0.1:-1", http { port: 0 }, dns { ${options} }`);
                const { status, stderr } = await run(programs.daemon, ["-c", file]);
                assert.equal(status, 1);
                assert.match(stderr, reason);
            }
        }),
    );
});
