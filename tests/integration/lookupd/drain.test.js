"use strict";
// A drained node disconnects each client once, and refuses new ones for as long as other nodes can take them.

const { describe, it } = require("node:test");
const assert = require("node:assert/strict");
const net = require("node:net");
const nats = require("nats");
const { dial, listen, readInfo, sendsInfo, startServer, until, withCluster } = require("../../support/harness");
const mqtt = require("../../support/js/mqtt.js");
const resp = require("../../support/js/resp.js");

// Starts a node with all client ports. node.reload(text) replaces <options>.
async function startNode(cluster, options = "") {
    const node = await cluster.node({
        config: (ports, text = options) => `${text}
        http: "127.0.0.1:${ports.httpPort}"
        lame_duck_grace_period: "100ms"
        leafnodes { listen: "127.0.0.1:${ports.leafPort}" }
        redis { listen: "127.0.0.1:${ports.redisPort}" }
        mqtt { listen: "127.0.0.1:${ports.mqttPort}" }
        websocket { listen: "127.0.0.1:${ports.websocketPort}", no_tls: true, http: true }`,
    });
    await node.logs("node.ready");
    return node.isServing();
}

// Returns "accepted", or the code of the error.
const tryPort = (port) =>
    new Promise((resolve) => {
        const socket = dial(port)
            .on("error", ({ code }) => resolve(code))
            .on("connect", () => {
                socket.destroy();
                resolve("accepted");
            });
    });
const tryPorts = (node) => Promise.all([node.port, node.websocketPort, node.redisPort, node.mqttPort].map(tryPort));
const allPortsAre = (node, expected) =>
    until(
        async () => (await tryPorts(node)).every((result) => result === expected),
        `all client ports are ${expected}`,
    );
const refusesClients = (node) => allPortsAre(node, "ECONNREFUSED");

async function acceptsClients(node) {
    await allPortsAre(node, "accepted");
    await until(() => sendsInfo(node.port), "the node sends INFO");
}

async function drain(daemon, node) {
    await until(async () => (await daemon.readyNodes()).some(({ name }) => name === node.name));
    assert.equal((await daemon.post(`/nodes/${node.name}/drain`)).status, 200);
}

async function openStream(node) {
    const stream = listen(dial(node.websocketPort));
    stream.write("GET /subscribe?subject=news HTTP/1.1\r\nHost: 127.0.0.1\r\nAccept: text/event-stream\r\n\r\n");
    await stream.hears(/event: live/);
    return stream;
}

async function startDrainedPair(cluster) {
    const daemon = await cluster.daemon();
    const [drained, other] = [await startNode(cluster), await startNode(cluster)];
    await drain(daemon, drained);
    await refusesClients(drained);
    return { daemon, drained, other };
}

// A TCP load balancer without health checks. It prefers the first node, and tries the next one if it cannot connect.
async function startLoadBalancer(t, nodes, header) {
    const forward = (client, [node, ...rest]) => {
        if (!node) return client.destroy();
        const server = dial(node.port)
            .on("error", () => forward(client, rest))
            .on("connect", () => {
                server
                    .removeAllListeners("error")
                    .on("error", () => client.destroy())
                    .write(header);
                client
                    .on("close", () => server.destroy())
                    .pipe(server)
                    .pipe(client);
            });
    };
    const balancer = net.createServer((client) =>
        forward(
            client.on("error", () => {}),
            nodes,
        ),
    );
    await new Promise((resolve) => balancer.listen(0, "127.0.0.1", resolve));
    t.after(() => {
        balancer.close();
    });
    return `127.0.0.1:${balancer.address().port}`;
}

// Connects nats.js with its defaults, and counts its disconnects.
async function connectNats(t, servers, options = {}) {
    const client = Object.assign(await nats.connect({ servers, ...options }), { disconnects: 0 });
    t.after(() => client.close());
    (async () => {
        for await (const { type } of client.status()) client.disconnects += type === "disconnect";
    })();
    return client;
}

describe("a drained node", { concurrency: 4 }, () => {
    for (const [way, header] of [
        ["directly", undefined],
        ["through a load balancer", ""],
        ["with the PROXY protocol", "PROXY TCP4 192.0.2.1 192.0.2.2 1000 4222\r\n"],
    ]) {
        it(
            `disconnects each nats.js client of one address once, ${way}`,
            withCluster(async (cluster, t) => {
                const daemon = await cluster.daemon();
                const options = `proxy_protocol: ${Boolean(header)}, cluster { no_advertise: ${header !== undefined} }`;
                const nodes = [await cluster.node({ config: options }), await cluster.node({ config: options })];
                for (const node of nodes) await node.logs("node.ready");
                const address = header === undefined ? nodes[0].address : await startLoadBalancer(t, nodes, header);
                const clients = await Promise.all([1, 2, 3, 4].map(() => connectNats(t, address)));
                const areAt = (node) => clients.every((client) => client.info?.server_name === node.name);
                assert.ok(areAt(nodes[0]));
                await drain(daemon, nodes[0]);
                await until(
                    () => areAt(nodes[1]) || clients.some(({ disconnects }) => disconnects > 1),
                    "all clients have moved",
                );
                assert.deepEqual(
                    clients.map(({ disconnects }) => disconnects),
                    [1, 1, 1, 1],
                );
            }),
        );
    }

    it(
        "closes MQTT, Redis and SSE clients, which cannot come back",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon();
            const node = await startNode(cluster);
            await startNode(cluster);
            const [device, redis] = [await mqtt.connect(node.mqttPort), await resp.connect(node.redisPort)];
            assert.deepEqual(await redis.call("SUBSCRIBE", "news"), ["subscribe", "news", 1]);
            const stream = await openStream(node);
            await drain(daemon, node);
            await Promise.all(
                [
                    [device.closed(), node.mqttPort],
                    [redis.closed(), node.redisPort],
                    [stream.hears(/event: closed/), node.websocketPort],
                ].map(async ([closed, port]) => {
                    await closed;
                    assert.equal(await tryPort(port), "ECONNREFUSED");
                }),
            );
            stream.destroy();
        }),
    );

    it(
        "keeps its routes, its leaf nodes and its monitoring port",
        withCluster(async (cluster, t) => {
            const daemon = await cluster.daemon();
            const hub = await startNode(cluster);
            const other = await cluster.node(); // it has no port for leaf nodes
            const leaf = await startServer({
                killAfter: t,
                config: `leafnodes { remotes: [ { url: "nats://127.0.0.1:${hub.leafPort}" } ] }`,
            });
            await until(async () => (await hub.page("leafz")).leafs?.length === 1, "the leaf node is connected");
            await drain(daemon, hub);
            await refusesClients(hub);
            const [caller, service] = [await connectNats(t, leaf.url), await connectNats(t, other.url)];
            service.subscribe("echo", { callback: (_, message) => message.respond() });
            await until(() => caller.request("echo").catch(() => false), "a request passes the drained node");
            assert.equal(await tryPort(hub.leafPort), "accepted");
            assert.equal((await hub.page("varz")).leafnodes, 1);
            assert.equal((await hub.fetch("livez")).status, 200);
        }),
    );

    for (const [when, cause] of Object.entries({
        "after undrain": ({ daemon, drained }) => daemon.post(`/nodes/${drained.name}/undrain`),
        "when the last other node stops": ({ other }) => other.stop(),
        "when the last other node is killed": ({ other }) => other.kill(),
        "when the last other node is drained too": ({ daemon, other }) => drain(daemon, other),
        "when all daemons are gone": ({ daemon }) => daemon.kill(),
    })) {
        it(
            `accepts clients again ${when}`,
            withCluster(async (cluster) => {
                const pair = await startDrainedPair(cluster);
                await cause(pair);
                await acceptsClients(pair.drained);
            }),
        );
    }

    // natter.js leaves a node whose INFO has "ldm".
    it(
        "does not ask new clients to leave if no other node is left",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon();
            const node = await startNode(cluster);
            await drain(daemon, node);
            await node.logs("node.drained");
            assert.equal((await readInfo(node.port)).ldm, undefined);
        }),
    );

    it(
        "asks browsers to leave only when another node has room, and then all at once",
        withCluster(async (cluster, t) => {
            const daemon = await cluster.daemon();
            const node = await startNode(cluster);
            const streams = await Promise.all([1, 2, 3].map(() => openStream(node)));
            t.after(() => streams.forEach((stream) => stream.destroy()));
            const client = await connectNats(t, node.url);
            await drain(daemon, node);
            await node.logs("node.drained");
            client.publish("news", "still here");
            for (const stream of streams) {
                await stream.hears(/still here|event: closed/);
                assert.doesNotMatch(stream.text, /event: closed/);
            }
            await client.flush();
            assert.equal(client.info.ldm, undefined);
            await startNode(cluster);
            for (const stream of streams) await stream.hears(/event: closed/);
            assert.doesNotMatch(node.log, /(node\.clients_moved[^]*){3}/);
        }),
    );

    it(
        "keeps its clients, and says so, until the other nodes have room for all of them",
        withCluster(async (cluster, t) => {
            const daemon = await cluster.daemon();
            const [node, small] = [await startNode(cluster), await startNode(cluster, "max_connections: 2")];
            const clients = await Promise.all([1, 2, 3].map(() => connectNats(t, node.url)));
            await until(
                async () => (await daemon.nodes()).some(({ load }) => load?.connections === 3),
                "the node reports its clients",
            );
            // The daemon reads a node's limit together with its problems, and shows only those.
            small.reload("max_connections: 2, no_such_option: 1");
            await until(
                async () => (await daemon.json("/problems")).problems.some(({ kind }) => /reload/.test(kind)),
                "the daemon knows the limit",
            );
            await drain(daemon, node);
            await until(
                async () =>
                    (await daemon.json("/problems")).problems.some(({ text }) => /keeps its clients/.test(text)),
                "/problems says so",
            );
            await acceptsClients(node);
            assert.deepEqual(
                clients.map(({ disconnects }) => disconnects),
                [0, 0, 0],
            );
            await small.reloadAndWait("max_connections: 10");
            await until(
                () => clients.every((client) => client.info?.server_name === small.name),
                "all clients have moved",
            );
        }),
    );

    it(
        "still refuses clients after a reload, and serves them with the new options after undrain",
        withCluster(async (cluster, t) => {
            const { daemon, drained } = await startDrainedPair(cluster);
            await drained.reloadAndWait("max_payload: 1000");
            await refusesClients(drained);
            await daemon.post(`/nodes/${drained.name}/undrain`);
            await acceptsClients(drained);
            assert.equal((await connectNats(t, drained.url)).info.max_payload, 1000);
        }),
    );

    for (const signal of ["SIGTERM", "SIGUSR2", "SIGINT"]) {
        it(
            `stops at ${signal}, and does not accept clients meanwhile`,
            withCluster(async (cluster) => {
                const { drained } = await startDrainedPair(cluster);
                const offset = drained.log.length;
                drained.signal(signal);
                assert.equal(await drained.ended, 0);
                assert.doesNotMatch(drained.log.slice(offset), /node\.accepting_clients|listener\.lost/);
                await drained.stop();
            }),
        );
    }
});
