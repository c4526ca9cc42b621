"use strict";
// Clients leave a hung node, but not a draining, full or flooded one. The configurations are those of the guides and
// of deploy/kubernetes/natter.yaml, which is generated from the chart.

const assert = require("node:assert/strict");
const fs = require("node:fs");
const { describe, it } = require("node:test");
const nats = require("@nats-io/transport-node");
const {
    accepts,
    assertInTime,
    connectLine,
    dial,
    listen,
    listenToWebSocket,
    pause,
    startMember,
    startProcess,
    until,
} = require("../../support/harness");
const { HAPROXY, readGuide, runLivenessProbe, startHaproxy } = require("../../support/js/health_checks.js");
const { fill, join } = require("../../support/js/memory.js");
const mqtt = require("../../support/js/mqtt.js");

const WATCH_MS = 7000; // HAProxy would have closed the connections by then, and the kubelet has probed twice
const STREAM = "GET /subscribe?subject=a HTTP/1.1\r\nHost: a\r\n\r\n";

const [, LIVENESS_PATH, LIVENESS_LINES] = fs
    .readFileSync(`${__dirname}/../../../deploy/kubernetes/natter.yaml`, "utf8")
    .match(/livenessProbe:\s+httpGet: \{path: (\S+), port: monitoring\}(.*?)readinessProbe/s);
const LIVENESS = {
    httpGet: { path: LIVENESS_PATH },
    ...Object.fromEntries(
        [...LIVENESS_LINES.matchAll(/^ +(\w+): (\d+)$/gm)].map(([, name, value]) => [name, Number(value)]),
    ),
};
const startKubelet = (node) => runLivenessProbe(node, `127.0.0.1:${node.httpPort}`, LIVENESS);

function send(port, text) {
    const socket = listen(dial(port));
    socket.write(text, "latin1");
    return socket;
}

const openWebSocket = (port) =>
    listenToWebSocket(`ws://127.0.0.1:${port}/subscribe`, { greeting: `${connectLine()}PING\r\n` });

// Clients that neither ping nor leave by themselves.
const CLIENTS = {
    NATS: { port: "port", open: (port) => send(port, `${connectLine()}PING\r\n`), answer: /PONG/ },
    WebSocket: { port: "websocketPort", open: openWebSocket, answer: /PONG/ },
    SSE: { port: "websocketPort", open: (port) => send(port, STREAM), answer: /^HTTP\/1.1 200/ },
    MQTT: { port: "mqttPort", open: (port) => send(port, mqtt.encode.connect()), answer: /^\x20\x02\0\0/ },
    Redis: { port: "redisPort", open: (port) => send(port, "SUBSCRIBE a\r\n"), answer: /subscribe/ },
};

// Connects a client of each protocol to the <ports> of a node or of the proxies.
function connectAll(ports) {
    return Promise.all(
        Object.entries(CLIENTS).map(async ([name, { port, open, answer }]) => {
            const client = Object.assign(open(ports[port]), { name });
            await client.hears(answer);
            return client;
        }),
    );
}

const closedOf = (clients) => clients.filter(({ isClosed }) => isClosed).map(({ name }) => name);
const allClose = (clients) => Promise.all(clients.map((client) => client.closes()));

async function startProxies(t, nodes) {
    const ports = {};
    for (const name in HAPROXY) ports[name] = await startHaproxy(t, nodes, name);
    return ports;
}

// Two nodes behind HAProxy. All <clients> are at <node>, because <other> starts after they have connected.
async function startSite(t, { options = "", filesMax } = {}) {
    const other = await startMember(t, "");
    await other.kill();
    const node = await startMember(t, options);
    if (filesMax) {
        await node.kill();
        await Object.assign(node, {
            program: "prlimit",
            args: [`--nofile=${filesMax}`, node.program, ...node.args],
        }).startAgain();
    }
    const proxies = await startProxies(t, [node, other]);
    const clients = await connectAll(proxies);
    other.args.push("--routes", `nats://127.0.0.1:${node.routePort}`);
    await other.startAgain();
    await until(async () => (await node.page("routez")).num_routes === 1 && (await other.fetch("readyz")).ok);
    await pause(2000); // HAProxy needs two good checks before it tolerates a bad one
    return { node, other, proxies, clients };
}

// Neither HAProxy nor the kubelet may act after <strain> has returned.
async function expectNoLoss(t, site, strain) {
    const { node, clients } = await startSite(t, site);
    await strain(node);
    const failures = startKubelet(node);
    await pause(WATCH_MS);
    assert.deepEqual(closedOf(clients), []);
    await node.kill();
    assert.equal(await failures, 0);
}

describe("clients leave a hung node", { concurrency: true }, () => {
    it("within 5 s behind HAProxy", async (t) => {
        const { node, proxies, clients } = await startSite(t);
        node.signal("SIGSTOP");
        const hungAt = Date.now();
        const streams = Array.from({ length: 4 }, () => send(proxies.websocketPort, STREAM));
        await allClose(clients);
        assertInTime(Date.now() - hungAt, 5000);
        t.diagnostic(`HAProxy has closed all connections after ${Date.now() - hungAt} ms`);

        await connectAll(proxies);
        await until(() => streams.every(({ text, isClosed }) => text || isClosed));
        for (const { text } of streams)
            assert.match(text, /^HTTP\/1.1 200|^$/, "any other status ends an EventSource for good");
    });

    it("within 18 s on Kubernetes, which waits at least 12 s", async (t) => {
        const node = await startMember(t, ""),
            clients = await connectAll(node);
        startKubelet(node);
        await until(async () => (await node.page("varz")).http_req_stats["/livez"] > 0);
        node.signal("SIGSTOP"); // just after a probe, which is the worst case
        const hungAt = Date.now();
        await allClose(clients);
        assertInTime(Date.now() - hungAt, 18_000);
        assert.ok(Date.now() - hungAt >= 12_000);
        t.diagnostic(`the node is killed after ${Date.now() - hungAt} ms`);
    });

    it("within 16 s with nats.js and the ping interval of the cluster guide", async (t) => {
        const node = await startMember(t, ""),
            other = await startMember(t, "", [node.routePort]);
        await until(async () => (await node.page("routez")).num_routes === 1 && (await other.fetch("readyz")).ok);
        const pingInterval = Number(readGuide("load-balancers").match(/`pingInterval: (\d+)`/)[1]);
        const client = await nats.connect({ servers: node.url, pingInterval });
        t.after(() => client.close());
        await until(() => client.info.connect_urls.includes(other.address));
        let leftAt;
        (async () => {
            for await (const { type } of client.status()) if (type === "disconnect") leftAt ??= Date.now();
        })();
        node.signal("SIGSTOP");
        const hungAt = Date.now();
        await until(() => client.info?.port === other.port, "the client is at the other node");
        assertInTime(leftAt - hungAt, 16_000);
        t.diagnostic(`nats.js leaves after ${leftAt - hungAt} ms, and is back after ${Date.now() - hungAt} ms`);
    });
});

describe("neither HAProxy nor the kubelet takes the clients of a node", { concurrency: true }, () => {
    it("that drains, while new clients go to the other node", async (t) => {
        const { node, other, proxies, clients } = await startSite(t, { options: "drain_timeout: 25s" });
        const failures = startKubelet(node);
        node.signal("SIGTERM");
        const closedAt = clients.map((client) => client.closes().then(() => Date.now()));
        await until(async () => !(await accepts(node.redisPort)), "the node closes its ports");
        await connectAll(proxies); // the node refuses the Redis client, which sticks to it
        await until(async () => (await other.page("varz")).connections === clients.length);
        // The node itself has begun to move SSE and MQTT clients. The others cover each configuration of HAProxy.
        assert.deepEqual(closedOf(clients.filter(({ name }) => name !== "SSE" && name !== "MQTT")), []);
        const times = await Promise.all(closedAt);
        assert.ok(Math.max(...times) - Math.min(...times) > 1000, "the clients move gradually");
        assert.equal(await node.ended, 0);
        assert.ok((await failures) <= 1); // a probe can meet the node as it exits
    });

    it("that has max_connections clients", (t) =>
        expectNoLoss(t, { options: "max_connections: 20" }, async (node) => {
            // One at a time: if two shards each accept a client for the last place, both can refuse theirs.
            while ((await join(node, {})).isIn) continue;
            assert.equal((await node.fetch("readyz")).status, 503);
        }));

    it("that is out of file descriptors", (t) =>
        expectNoLoss(t, { filesMax: 200 }, async (node) => {
            const sockets = Array.from({ length: 300 }, () => send(node.port, connectLine()));
            await until(() => sockets.some(({ isClosed }) => isClosed), "the node refuses clients");
        }));

    it("that has no memory for more", (t) =>
        expectNoLoss(t, { options: "max_memory: 20mb" }, async (node) => {
            const subscriptions = (i) => Array.from({ length: 100 }, (_, k) => `SUB fill.${i}.${k} ${k}\r\n`).join("");
            assert.ok((await fill((i) => join(node, {}, subscriptions(i)), 5000)).length < 5000);
        }));
});

it("neither HAProxy nor the kubelet takes the clients of a flooded node", (t) =>
    expectNoLoss(t, {}, async (node) => {
        await Promise.all(
            Array.from({ length: 50 }, () => send(node.port, `${connectLine()}SUB flood 1\r\nPING\r\n`)).map(
                async (socket) => {
                    await socket.hears(/PONG/);
                    socket.removeAllListeners("data").resume();
                },
            ),
        );
        for (let i = 0; i < 4; i++)
            startProcess(t, "bash", ["-c", `exec yes $'PUB flood 0\\r\\n\\r' >/dev/tcp/127.0.0.1/${node.port}`]);
        await until(async () => (await node.page("varz")).out_msgs > 1e6);
    }));

it("a blocked monitoring port moves the clients to the backup servers of HAProxy", async (t) => {
    const node = await startMember(t, ""),
        monitor = await startMember(t, "");
    const proxies = await startProxies(t, Array(2).fill({ ...node, httpPort: monitor.httpPort }));
    const clients = await connectAll(proxies);
    monitor.signal("SIGSTOP");
    await allClose(clients);
    await connectAll(proxies);
});
