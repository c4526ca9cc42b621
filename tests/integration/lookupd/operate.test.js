"use strict";
// Requests for which the lookup daemon asks nodes and microservices; publishing and listening through it.

const { describe, it } = require("node:test");
const assert = require("node:assert/strict");
const nats = require("nats");
const { TIMEOUT_MS, until, withCluster } = require("../../support/harness");

// Starts a microservice with one endpoint, which fails for the payload "bad".
async function startAdder(url, options = {}) {
    const connection = await nats.connect({ servers: url, ...options });
    const service = await connection.services.add({ name: "adder", version: "1.2.0" });
    service.addEndpoint("sum", (error, message) => {
        const end = performance.now() + 3; // the library measures milliseconds
        while (performance.now() < end);
        if (message.string() === "bad") throw new Error("no number"); // the library answers and counts it
        message.respond(message.data);
    });
    await connection.flush();
    return connection;
}

async function sendRequests(connection) {
    for (const payload of ["1", "2", "bad"]) await connection.request("sum", payload, { timeout: TIMEOUT_MS });
}

describe("statistics of microservices", { concurrency: true }, () => {
    const checkStatistics = async (daemon, server) => {
        const connection = await startAdder(server.url);
        const instances = async () => (await daemon.json("/services/adder")).instances;
        await until(async () => (await instances())[0].status === "ok");
        await sendRequests(connection);
        const instance = await until(async () => (await instances()).find(({ requests }) => requests === 3));
        assert.deepEqual(
            [instance.status, instance.version, instance.requests, instance.errors],
            ["ok", "1.2.0", 3, 1],
        );
        assert.match(instance.last_error, /no number/);
        assert.ok(instance.average_ms > 0);
        const [{ name, subject, requests }] = instance.endpoints;
        assert.deepEqual([name, subject, requests], ["sum", "sum", 3]);
        const [service] = (await daemon.json("/services")).services;
        assert.deepEqual([service.instances, service.silent, service.requests, service.errors], [1, 0, 3, 1]);
        await connection.close();
    };

    it(
        "come from services at natter nodes",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon();
            await checkStatistics(daemon, await cluster.node());
        }),
    );

    it(
        "come from services at nats-servers",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon();
            await checkStatistics(daemon, await cluster.natsServer());
        }),
    );

    it(
        "come from services of another account, whose user may only reply",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon();
            const config = `accounts { SHOP { users: [ { user: shop, password: sesame, permissions: {
            publish: { deny: ">" }, subscribe: { allow: ">" }, allow_responses: true } } ] } }`;
            const node = await cluster.node({ config });
            const connection = await startAdder(node.url, { user: "shop", pass: "sesame" });
            await until(async () => (await daemon.json("/services/adder?account=SHOP")).instances[0].status === "ok");
            await connection.close();
        }),
    );

    it(
        "are missing for a service that does not answer, which is marked as silent",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon();
            const node = await cluster.node();
            const connection = await nats.connect({ servers: node.url });
            connection.subscribe("$SRV.PING.sleeper.1");
            connection.subscribe("$SRV.STATS.sleeper.1");
            await until(async () => (await daemon.json("/services/sleeper")).instances[0].status === "silent");
            await connection.close();
        }),
    );
});

describe("questions to nodes", () => {
    it(
        "find clients by name, and the configuration of a node",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon();
            const servers = [await cluster.natsServer({ name: "a" }), await cluster.natsServer({ name: "b" })];
            await until(async () => (await daemon.readyNodes()).length === 2);
            const connections = await Promise.all(
                ["tea", "coffee", "green-tea"].map((name, i) => nats.connect({ servers: servers[i % 2].url, name })),
            );
            connections[2].subscribe(">");
            await connections[2].flush();

            const all = await daemon.json("/clients?sort=subs");
            assert.deepEqual([all.total, all.missing_nodes, all.incomplete_nodes], [3, [], []]);
            const [{ name, node, account, subscriptions, lang, slow, port }] = all.clients;
            assert.deepEqual(
                [name, node, account, subscriptions, lang, slow],
                ["green-tea", "a", "$G", 1, "nats.js", false],
            );
            assert.ok(port > 0);
            const found = await daemon.json("/clients?search=TEA");
            assert.deepEqual(found.clients.map((client) => client.name).sort(), ["green-tea", "tea"]);
            assert.deepEqual(
                (await daemon.json("/clients?node=b")).clients.map((client) => client.name),
                ["coffee"],
            );

            const receivers = await daemon.json("/clients?account=$G&subject=orders.eu.paid");
            assert.deepEqual(
                [receivers.total, receivers.clients[0].subscriptions_list],
                [1, [{ subject: ">", queue: "", msgs: 0 }]],
            );
            const one = async () => (await daemon.json(`/clients?node=a&cid=${all.clients[0].cid}`)).clients[0];
            assert.deepEqual(
                (await one()).subscriptions_list.map(({ subject }) => subject),
                [">"],
            );
            await connections[2].drain(); // a close with unread input would be a reset
            await until(async () => (await one())?.reason === "Client Closed");
            assert.equal((await daemon.json("/clients?state=closed&sort=closed&search=green")).total, 1);

            const config = await daemon.json("/nodes/b/config");
            assert.deepEqual([config.server_name, config.port, config.connections], ["b", servers[1].port, 1]);
            for (const connection of connections) await connection.close();
        }),
    );

    it(
        "name nodes that do not answer in time",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon();
            const node = await cluster.natsServer({ name: "a" });
            await until(async () => (await daemon.readyNodes()).length === 1);
            node.signal("SIGSTOP"); // takes a moment on a busy machine
            await until(async () => (await daemon.json("/clients")).missing_nodes.join() === "a");
            assert.equal((await daemon.get("/nodes/a/config")).status, 504);
            node.signal("SIGCONT");
        }),
    );
});

describe("the last minutes", () => {
    it(
        "have the load of each node, and its problems",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon();
            const node = await cluster.node({ name: "a" });
            const connection = await nats.connect({ servers: node.url });
            const timer = setInterval(() => connection.publish("tick"), 10);
            const last = async () => (await daemon.json("/history?samples=1")).nodes[0];
            await until(async () => (await last())?.in_client_msgs[0] > 0);
            const { connections, mem, cpu } = await last();
            assert.deepEqual(connections, [1]);
            assert.ok(mem[0] > 0 && cpu[0] >= 0);
            clearInterval(timer);
            await connection.close();
            assert.deepEqual((await daemon.json("/problems")).problems, []);
            await node.kill();
            await until(async () =>
                (await daemon.json("/problems")).problems.some(
                    ({ kind, node }) => kind === "node_lost" && node === "a",
                ),
            );
        }),
    );
});
