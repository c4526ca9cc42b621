"use strict";
// Where clients go: the choice of /connect, and several daemons. drain.test.js has the drained node itself.

const { describe, it } = require("node:test");
const assert = require("node:assert/strict");
const nats = require("nats");
const { joinRaw, until, withCluster } = require("../../support/harness");

const bestPort = async (daemon) => Number((await daemon.json("/connect?n=1")).urls[0].split(":").pop());

async function connectToBestNode(daemon) {
    const port = await bestPort(daemon);
    return { port, socket: await joinRaw(port) };
}

describe("a lookup daemon", () => {
    it(
        "sends clients to their own zone, and not to a draining node",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon({ lines: 'zones { "127.0.0.0/8": east }' });
            const [east, west] = [await cluster.node({ zone: "east" }), await cluster.node({ zone: "west" })];
            await until(async () => (await daemon.readyNodes()).length === 2);
            for (let i = 0; i < 10; i++) assert.equal(await bestPort(daemon), east.port);
            assert.deepEqual((await daemon.json("/connect?zone=west&n=1")).urls, [`nats://127.0.0.1:${west.port}`]);
            await daemon.post(`/nodes/${east.name}/drain`);
            assert.equal(await bestPort(daemon), west.port);
            await daemon.post(`/nodes/${east.name}/undrain`);
            await until(async () => (await bestPort(daemon)) === east.port);
        }),
    );

    it(
        "moves the clients of a node that was drained through another daemon",
        withCluster(async (cluster) => {
            const [first] = [await cluster.daemon(), await cluster.daemon()];
            const a = await cluster.node();
            const client = await nats.connect({ servers: a.url, reconnect: false });
            await until(async () => (await first.nodes()).length === 1);
            await first.post(`/nodes/${a.name}/drain`);
            await until(() => a.log.includes("node.drained"));
            await first.stop();
            await cluster.node();
            await until(() => client.isClosed(), "the client is moved");
        }),
    );

    it(
        "spreads a thousand clients evenly, within ten percent",
        withCluster(async (cluster) => {
            const NODES = 5,
                CLIENTS = 1000;
            const daemon = await cluster.daemon();
            for (let i = 0; i < NODES; i++) await cluster.node();
            await cluster.isMeshed();
            await until(async () => (await daemon.nodes()).filter(({ load }) => load !== null).length === NODES);
            const clients = [];
            while (clients.length < CLIENTS)
                clients.push(...(await Promise.all(Array.from({ length: 100 }, () => connectToBestNode(daemon)))));
            const counts = new Map(cluster.nodes.map((node) => [node.port, 0]));
            for (const { port } of clients) counts.set(port, counts.get(port) + 1);
            for (const [port, count] of counts)
                assert.ok(
                    Math.abs(count - CLIENTS / NODES) <= CLIENTS / NODES / 10,
                    `${port} has ${count} of ${CLIENTS}`,
                );
            for (const { socket } of clients) socket.destroy();
        }),
    );
});
