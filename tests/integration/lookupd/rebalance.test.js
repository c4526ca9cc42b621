"use strict";
// natter rebalance with a few clients. rebalance_scale.test.js has thousands, behind HAProxy and DNS.

const { describe, it } = require("node:test");
const assert = require("node:assert/strict");
const { once } = require("node:events");
const ws = require("ws");
const { joinRaw, programs, startProcess, until, withCluster } = require("../../support/harness");
const mqtt = require("../../support/js/mqtt.js");
const { connectClients, rebalance, rebalanceArguments } = require("../../support/js/spread_clients.js");

// The node then moves its newest client first. Only a flag overrides NATTER_SHARDS.
const ONE_SHARD = ["--shards", "1"];

// Starts the nodes "old" and "added". New clients go to <target>, which is "old" at first.
async function startPair(cluster, t, count, config = "", args = []) {
    const daemon = await cluster.daemon();
    const old = await cluster.node({ name: "old", config, args, hasWebsocket: true, websocket: "http: true" });
    const added = await cluster.node({ name: "added", config });
    const pair = { daemon, old, added, target: old };
    await until(async () => (await daemon.json("/rebalance")).nodes.length === 2, "both nodes are ready");
    pair.clients = await connectClients(t, count, () => pair.target.port);
    return pair;
}

async function openWebSocket(node) {
    const socket = new ws.WebSocket(`ws://127.0.0.1:${node.websocketPort}`);
    await once(socket, "open");
    return socket;
}

const rowOf = async (daemon, name) => (await daemon.json("/rebalance")).nodes.find((row) => row.name === name);

describe("natter rebalance", { concurrency: 6 }, () => {
    it(
        "shows its plan, and then moves only the excess",
        withCluster(async (cluster, t) => {
            const pair = await startPair(cluster, t, 5);
            const { daemon, old, added, clients } = pair;
            await cluster.node({ name: "foreign", cluster: "other" });
            await until(() => rowOf(daemon, "foreign"), "the other cluster is ready");
            pair.target = added;
            const plan = await rebalance(daemon, "--dry-run");
            assert.match(plan.stdout, /old +shop +5 +3 +2\nadded +shop +0 +3 +0\nforeign +other +0 +0 +0\n$/);
            assert.equal((await rowOf(daemon, "old")).state, "idle");

            const done = await rebalance(daemon, "--cluster", "shop");
            assert.equal(done.status, 0, done.stderr);
            assert.match(done.stdout, /TO MOVE\n.*MOVED\nold +shop +3 +3 +2\nadded +shop +2 +3 +0\n$/s);
            assert.deepEqual([clients.at(old), clients.at(added), clients.disconnects()], [3, 2, 2]);
            assert.match((await rebalance(daemon)).stderr, /no node has more clients than the mean/);
        }),
    );

    it(
        "moves clients that resume before the others at their port",
        withCluster(async (cluster, t) => {
            const { daemon, old } = await startPair(cluster, t, 0);
            const stream = await fetch(`http://127.0.0.1:${old.websocketPort}/subscribe?subject=news`, {
                headers: { accept: "text/event-stream" },
            });
            const newer = [await joinRaw(await openWebSocket(old)), await joinRaw(await openWebSocket(old))];
            assert.equal((await rebalance(daemon)).status, 0);
            assert.match(await stream.text(), /event: closed/);
            assert.deepEqual(
                newer.map(({ isClosed }) => isClosed),
                [false, false],
            );
        }),
    );

    it(
        "takes the same share from each port, because a proxy balances them separately",
        withCluster(async (cluster, t) => {
            const pair = await startPair(cluster, t, 90);
            const { daemon, old, added, clients } = pair;
            const browsers = [];
            while (browsers.length < 90)
                browsers.push(await joinRaw(await openWebSocket(old), { protocol: 1, heartbeats: true }));
            pair.target = added;
            await daemon.post("/rebalance/start");
            await until(async () => (await rowOf(daemon, "old")).moved >= 40, "several steps have run");
            await daemon.post("/rebalance/stop");
            const { moved } = await rowOf(daemon, "old");
            const asked = () => browsers.filter(({ text }) => text.includes('"ldm":true')).length;
            await until(() => asked() + clients.disconnects() === moved, "the clients have noticed");
            assert.ok(Math.abs(asked() - moved / 2) <= 5, `${asked()} of ${moved} are browsers`);
        }),
    );

    it(
        "stops if the clients come back, and says why",
        withCluster(async (cluster, t) => {
            const { daemon, clients } = await startPair(cluster, t, 40);
            const done = await rebalance(daemon);
            assert.equal(done.status, 1);
            assert.match(done.stderr, /has failed at old: clients come back .* fewest connections/);
            assert.ok(clients.disconnects() < 20, `${clients.disconnects()} disconnects`);
            assert.equal(clients.mostDisconnects(), 1);
        }),
    );

    it(
        "goes on while it makes progress, although some clients come back",
        withCluster(async (cluster, t) => {
            const { daemon, old, added } = await startPair(cluster, t, 0);
            let connects = 0;
            // The first 16 connect to the old node, and the third one that moves comes back.
            const clients = await connectClients(t, 16, () => (++connects <= 16 || connects === 19 ? old : added).port);
            const done = await rebalance(daemon);
            assert.equal(done.status, 0, done.stderr);
            assert.match(done.stdout, /MOVED\nold +shop +8 +8 +9\n/);
            assert.deepEqual([clients.at(old), clients.at(added)], [8, 8]);
        }),
    );

    it(
        "lets a worker finish its job",
        withCluster(async (cluster, t) => {
            const config = `work_queues: [ { subject: "jobs", group: workers, max_wait: "1m" } ]`;
            const { daemon, old } = await startPair(cluster, t, 0, config, ONE_SHARD);
            const caller = await joinRaw(old.port, {}, "SUB done 1\r\n");
            const worker = await joinRaw(old.port, {}, "SUB jobs workers 1\r\n");
            await caller.ask("PUB jobs done 0\r\n\r\n");
            await worker.hears(/MSG jobs 1 \S+ 0/);
            await daemon.post("/rebalance/start");
            await until(async () => (await rowOf(daemon, "old")).state === "done", "the run ends");
            assert.equal(worker.isClosed, false);
            worker.post(`PUB ${worker.text.match(/MSG jobs 1 (\S+)/)[1]} 2\r\nok\r\n`);
            await caller.hears(/MSG done 1 2/);
            await worker.closes();
        }),
    );

    it(
        "gives an MQTT device time to reconnect before it publishes a retained will",
        withCluster(async (cluster, t) => {
            const config = ({ mqttPort }) => `mqtt { listen: "127.0.0.1:${mqttPort}" }`;
            const daemon = await cluster.daemon();
            const old = await cluster.node({ name: "old", config, args: ONE_SHARD });
            const added = await cluster.node({ config });
            await until(async () => (await daemon.json("/rebalance")).nodes.length === 2, "both nodes are ready");
            await cluster.isMeshed();
            const watcher = await joinRaw(added.port, {}, "SUB status 1\r\n");
            for (const id of ["fan", "door"]) {
                const staying = await mqtt.connect(old.mqttPort, { id });
                t.after(() => staying.close());
            }
            const login = { id: "lamp", will: { topic: "status", payload: "offline", retain: true } };
            const device = await mqtt.connect(old.mqttPort, login);
            await daemon.post("/rebalance/start");
            await device.closed();
            const moved = await mqtt.connect(added.mqttPort, login);
            t.after(() => moved.close());
            await until(async () => (await rowOf(daemon, "old")).state === "done", "the run ends");
            assert.doesNotMatch(await watcher.ask(""), /offline/);
        }),
    );

    it(
        "needs an operator, runs only once at a time, and stops at Ctrl-C",
        withCluster(async (cluster, t) => {
            const pair = await startPair(cluster, t, 200);
            const { daemon } = pair;
            pair.target = pair.added;
            assert.equal((await fetch(`${daemon.url}/rebalance/start`, { method: "POST" })).status, 401);
            const command = startProcess(t, programs.natter, rebalanceArguments(daemon));
            await command.logs("of 100 clients");
            assert.equal((await daemon.post("/rebalance/start")).body.message, "ALREADY_REBALANCING");
            command.signal("SIGINT");
            assert.equal(await command.ended, 130);
            assert.equal((await rowOf(daemon, "old")).state, "cancelled");
        }),
    );

    it(
        "leaves a drained node out of the mean",
        withCluster(async (cluster, t) => {
            const { daemon } = await startPair(cluster, t, 4);
            await daemon.post("/nodes/added/drain");
            const { nodes } = await daemon.json("/rebalance");
            assert.deepEqual(
                nodes.map(({ name, excess }) => [name, excess]),
                [["old", 0]],
            );
        }),
    );
});
