"use strict";
// The port for Redis clients in operation. Other tests have its commands.

const { describe, it } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const tls = require("node:tls");
const nats = require("nats");
const { file, startServer, tlsBlock, until, withCluster } = require("../../support/harness");
const resp = require("../../support/js/resp.js");

const TLS = tlsBlock(); // making the keys blocks this process, so do it before any test waits

// Starts a node with <options>, and <redis> in its "redis" block.
async function redisNode(cluster, options = "", redis = "") {
    const config = ({ redisPort, httpPort }, text = options, block = redis) =>
        `http: "127.0.0.1:${httpPort}"\n${text}\nredis { listen: "127.0.0.1:${redisPort}"\n${block} }\n`;
    const node = await cluster.node({ config });
    await node.logs("Listening for redis clients"); // it refuses connections while the node joins
    return node;
}

async function subscriber(node) {
    const client = await resp.connect(node.redisPort);
    assert.deepEqual(await client.call("SUBSCRIBE", "news"), ["subscribe", "news", 1]);
    return client;
}

// Also fails if the node has sent anything else before the answer.
const isServed = async (client) => assert.deepEqual(await client.call("PING"), ["pong", ""]);
const redisClients = async (node) =>
    (await node.page("connz?subs=1")).connections.filter(({ type }) => type === "redis");

// Whether the kernel runs the keep-alive timer on the node's side of the connection.
function isKeptAlive({ socket }) {
    const hex = (port) => port.toString(16).toUpperCase().padStart(4, "0");
    const row = new RegExp(`:${hex(socket.remotePort)} \\w+:${hex(socket.localPort)} 01 \\S+ 02:`);
    return row.test(fs.readFileSync("/proc/net/tcp", "latin1") + fs.readFileSync("/proc/net/tcp6", "latin1"));
}

describe("the Redis port", { concurrency: 3 }, () => {
    it(
        "leaves silent clients to TCP, and sends them neither PING nor INFO",
        withCluster(async (cluster) => {
            await cluster.daemon();
            const node = await redisNode(cluster, 'ping_interval: "100ms", ping_max: 1');
            const [silent, client] = [await resp.connect(node.redisPort), await subscriber(node)];
            await cluster.node();
            await cluster.isMeshed();
            await until(() => isKeptAlive(silent) && isKeptAlive(client));
            await node.reloadAndWait("max_payload: 1000", "");
            await isServed(client);
            assert.equal(await silent.call("PING"), "+PONG");
        }),
    );

    it(
        "appears in /connz, /varz, events and the list of nodes",
        withCluster(async (cluster, t) => {
            const daemon = await cluster.daemon();
            const node = await redisNode(
                cluster,
                "accounts { $SYS { users: [{ user: admin, password: a }] } }",
                'separator: ":"',
            );
            const admin = await nats.connect({ servers: node.url, user: "admin", pass: "a", reconnect: false });
            t.after(() => admin.close());
            const types = [];
            admin.subscribe("$SYS.ACCOUNT.*.DISCONNECT", {
                callback: (_, event) => types.push(JSON.parse(Buffer.from(event.data)).client.client_type),
            });
            await admin.flush();
            const client = await subscriber(node);
            assert.deepEqual(
                (await redisClients(node)).map((c) => c.subscriptions_list),
                [["news"]],
            );
            assert.deepEqual((await node.page("varz")).redis, {
                host: "127.0.0.1",
                port: node.redisPort,
                separator: ":",
            });
            const urls = async () => String((await daemon.nodes())[0]?.redis_urls);
            await until(async () => (await urls()) === `127.0.0.1:${node.redisPort}`);
            client.close();
            await until(() => types.includes("redis"));
            await node.reloadAndWait(
                "accounts { $SYS { users: [{ user: admin, password: a }] } }",
                'separator: ":", advertise: "redis.example:6379"',
            );
            await until(async () => (await urls()) === "redis.example:6379");
        }),
    );

    it(
        "reports another separator at another node",
        withCluster(async (cluster) => {
            await cluster.daemon();
            const [a, b] = [await redisNode(cluster), await redisNode(cluster), await cluster.node()];
            await cluster.isMeshed();
            assert.doesNotMatch(a.log + b.log, /separator_differs/);
            const problem = async () =>
                (await (await fetch(`http://127.0.0.1:${a.httpPort}/varz`)).json()).natter.problems.redis;
            assert.equal(await problem(), undefined);
            const other = await redisNode(cluster, "", 'separator: ":"');
            await until(() => /redis\.separator_differs peer="n3" theirs=":" ours="\."/.test(a.log));
            await until(async () => /^Node n3 has another separator/.test(await problem()));
            await other.kill();
            await until(async () => (await problem()) === undefined);
        }),
    );

    it(
        "begins with TLS, also behind a PROXY header, and keeps its clients when it reloads",
        withCluster(async (cluster) => {
            const node = await redisNode(cluster, "proxy_protocol: true", TLS);
            const plain = await resp.connect(node.redisPort);
            await plain.send("PING");
            assert.equal(await plain.closed(), "");
            const below = await resp.connect(node.redisPort);
            await below.write("PROXY TCP4 192.0.2.1 127.0.0.1 40000 6379\r\n");
            const client = new resp.Client(
                tls.connect({ socket: below.socket, servername: "localhost", ca: fs.readFileSync(file("ca.pem")) }),
            );
            assert.equal(await client.call("PING"), "+PONG");
            assert.deepEqual(
                (await redisClients(node)).map((c) => [c.ip, Boolean(c.tls_version)]),
                [["192.0.2.1", true]],
            );
            assert.ok((await node.page("varz")).redis.tls_cert_not_after);
            await node.reloadAndWait("proxy_protocol: true, max_payload: 1000", TLS);
            assert.equal(await client.call("PING"), "+PONG");
        }),
    );

    it(
        "limits the connections of each address behind a proxy, with the error of Redis",
        withCluster(async (cluster) => {
            const node = await redisNode(cluster, "proxy_protocol: true, max_connections_per_ip: 1");
            async function ping(ip) {
                const client = await resp.connect(node.redisPort);
                await client.write(`PROXY TCP4 ${ip} 127.0.0.1 40000 6379\r\nPING\r\n`);
                return client.next();
            }
            assert.deepEqual(
                [await ping("192.0.2.1"), await ping("192.0.2.2"), await ping("192.0.2.1")],
                ["+PONG", "+PONG", "-ERR max number of clients reached"],
            );
        }),
    );

    for (const [how, signal] of [
        ["lame duck mode", "SIGUSR2"],
        ["a drain", "SIGTERM"],
    ]) {
        it(
            `closes its clients without a word in ${how}`,
            withCluster(async (cluster) => {
                const node = await redisNode(
                    cluster,
                    'drain_timeout: "2s", lame_duck_grace_period: "100ms", lame_duck_duration: "30s"',
                );
                const clients = [await subscriber(node), await resp.connect(node.redisPort)];
                await until(async () => (await node.page("connz")).connections.some((c) => c.type === "redis"));
                node.signal(signal);
                for (const client of clients) assert.equal(await client.closed(), "");
                assert.equal(await node.ended, 0);
                await node.stop();
            }),
        );
    }
});

it("handles connections in the order of their input, since redis-py publishes without awaiting its subscription", async (t) => {
    const node = await startServer({
        killAfter: t,
        args: ["--shards", "1"],
        config: ({ redisPort }) => `redis { listen: "127.0.0.1:${redisPort}" }`,
    });
    const [reader, ...publishers] = await Promise.all([0, 1, 2, 3].map(() => resp.connect(node.redisPort)));
    for (const client of [...publishers, reader, reader]) await client.call("PING");
    node.signal("SIGSTOP");
    await until(() => fs.readFileSync(`/proc/${node.pid}/stat`, "latin1").includes(") T "));
    await reader.write("SUBSCRIBE news\r\n");
    for (const [i, client] of publishers.entries()) await client.write(`PUBLISH news ${i}\r\n`);
    node.signal("SIGCONT");
    for (const client of publishers) assert.equal(await client.next(), 1);
    for (const expected of [1, "0", "1", "2"]) assert.equal((await reader.next())[2], expected);
});
