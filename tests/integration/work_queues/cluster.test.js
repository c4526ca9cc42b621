"use strict";
// Work queues with the official client, in clusters of real nodes. NATTER_NATS_SERVER is the path of a nats-server.

const { describe, it } = require("node:test");
const assert = require("node:assert/strict");
const { connect } = require("@nats-io/transport-node");
const { TIMEOUT_MS, freePort, onFreePorts, pause, startServer, until } = require("../../support/harness");
const { Cluster, numbers, settle, sorted, startWorker } = require("../../support/js/jobs.js");

// Nothing happens by the passing of time, except in "brief.>".
const OPTIONS = `lame_duck_grace_period: "5m", lame_duck_duration: "10m"
work_queues: [
    { subject: "jobs.>", group: workers, max_in_flight: 1, max_work: 5m, max_wait: 5m }
    { subject: "brief.>", group: workers, max_wait: 100ms, dead_letter: dead }
]`;

const request = (nc, subject, text) => nc.request(subject, text, { timeout: TIMEOUT_MS });

async function queueCluster(t, size) {
    const cluster = new Cluster(OPTIONS);
    t.after(() => cluster.close());
    while (cluster.nodes.length < size) await cluster.add();
    return cluster;
}

const connectEverywhere = async (cluster) => settle(await Promise.all(cluster.nodes.map((_, i) => cluster.connect(i))));

// Starts a worker at <node>, and returns the first <count> jobs, and any that follow before it has stopped.
async function collect(cluster, node, count) {
    const jobs = [];
    const stop = await startWorker(await cluster.connect(node), "jobs.>", (job) => {
        jobs.push(job);
    });
    await until(() => jobs.length >= count).catch(() => {});
    await stop();
    return jobs;
}

describe("work queues", () => {
    it("jobs wait in order while all workers are away", async (t) => {
        const cluster = await queueCluster(t, 3);

        for (const node of cluster.nodes.keys()) {
            const [publisher] = await connectEverywhere(cluster);
            for (const job of numbers(20)) publisher.publish("jobs.do", job);
            await publisher.flush();
            assert.deepEqual(await collect(cluster, node, 20), numbers(20));
        }
    });

    it("a busy worker gets no second job", async (t) => {
        const cluster = await queueCluster(t, 2);
        const [busy, free] = await connectEverywhere(cluster);
        const held = [];
        busy.subscribe("jobs.>", { queue: "workers", callback: (_, job) => held.push(job) });
        const slow = request(free, "jobs.do", "slow");
        await until(() => held.length > 0);

        const answers = numbers(20).map(async (job) => (await request(busy, "jobs.do", job)).string());
        await startWorker(free, "jobs.>", (job) => job);
        assert.deepEqual(await Promise.all(answers), numbers(20));
        assert.equal(held.length, 1);
        held[0].respond("at last");
        assert.equal((await slow).string(), "at last");
    });

    it("waiting jobs outlast a restart of all nodes in turn", async (t) => {
        const cluster = await queueCluster(t, 3);
        const clients = await connectEverywhere(cluster);
        for (const job of numbers(50)) clients[0].publish("jobs.do", job);
        await settle(clients);
        await Promise.all(clients.map((nc) => nc.close()));

        for (const node of cluster.nodes.keys()) await cluster.restart(node);
        assert.deepEqual(sorted(await collect(cluster, 0, 50)), numbers(50));
    });

    it("waiting jobs outlast a restart that changes the subject, and the others become dead letters", async (t) => {
        const rule = (subject) => `work_queues: [
            { subject: "${subject}", group: workers, max_work: 5m, max_wait: 5m, max_pending: 64mb, dead_letter: dead } ]`;
        const cluster = await queueCluster(t, 0);
        const old = await cluster.add(rule("jobs.>"));
        await cluster.add(rule("jobs.do"));
        const atOld = await connect({ servers: old.address, reconnect: false, timeout: TIMEOUT_MS });
        const atNew = await cluster.connect(1);
        const [held, dead, done] = [[], [], []];
        atOld.subscribe("jobs.>", { queue: "workers", callback: (_, job) => held.push(job) });
        atNew.subscribe("dead", { callback: (_, m) => dead.push(m.string()) });
        await settle([atOld, atNew]);
        atOld.publish("jobs.do", "in flight");
        await until(() => held.length > 0);
        atOld.publish("jobs.other", "no longer a job");
        // This is more than a route takes at once.
        for (const job of numbers(200)) atOld.publish("jobs.do", job.padEnd(100_000));
        await atOld.flush();

        old.signal("SIGINT");
        await old.ended;
        await until(() => dead.length > 0);
        assert.equal(dead.length, 1);
        await startWorker(atNew, "jobs.do", (job) => {
            done.push(job.trim());
        });
        await until(() => done.length >= 200);
        assert.deepEqual(done, numbers(200));
        assert.deepEqual(dead, ["no longer a job"]);
    });

    it("workers get each job once while all nodes restart in turn", async (t) => {
        const cluster = await queueCluster(t, 3);
        await Promise.all((await connectEverywhere(cluster)).map((nc) => nc.close()));
        const begun = [];
        const work = (job) => pause(5, begun.push(job));
        for (const node of cluster.nodes.keys())
            await cluster.connectAndMove(node, (nc) => startWorker(nc, "jobs.>", work));
        const publisher = await cluster.startPublisher();
        let count = 0;
        const timer = setInterval(() => publisher.publish("jobs.do", String(count++)), 2);

        try {
            for (const node of cluster.nodes.keys()) {
                const before = begun.length;
                await until(() => begun.length > before + 10);
                await cluster.stopWhenEmpty(node);
                await cluster.restart(node);
            }
        } finally {
            clearInterval(timer);
        }
        await until(() => begun.length >= count).catch(() => {});
        assert.deepEqual(sorted(begun), numbers(count), `${count} jobs, but ${sorted(begun)}\n${cluster.logs()}`);
    });

    it("a requester learns that its job has expired, but gets no notice once a worker has had it", async (t) => {
        const cluster = await queueCluster(t, 2);
        const clients = await connectEverywhere(cluster);
        const dead = [];
        clients[0].subscribe("dead", { callback: (_, m) => dead.push(m.string()) });
        await settle(clients);

        for (const nc of clients) {
            await assert.rejects(request(nc, "brief.do", "late"), /no responders/);
            for (const node of cluster.nodes.keys()) {
                const worker = await cluster.connect(node);
                worker.subscribe("jobs.>", { queue: "workers", callback: () => worker.close() });
                const [reply, answers] = [`_INBOX.${Math.random()}`, []];
                nc.subscribe(reply, { callback: (_, m) => answers.push(m.string()) });
                nc.publish("jobs.do", "fatal", { reply });
                await until(() => worker.isClosed());
                await settle(clients);
                clients[node].publish(reply, "from the next connection");
                await until(() => answers.length > 0);
                assert.deepEqual(answers, ["from the next connection"]);
            }
        }
        await until(() => dead.length >= 2);
        assert.deepEqual(dead, ["late", "late"]);
    });

    it("requests from a nats-server and from a leaf node wait for a worker", async (t) => {
        const cluster = await queueCluster(t, 1);
        const leafPort = await onFreePorts(async () => {
            const port = await freePort();
            await cluster.add(`${OPTIONS}\nleafnodes { listen: "127.0.0.1:${port}" }`);
            return port;
        });
        await cluster.add("", process.env.NATTER_NATS_SERVER);
        const leaf = await startServer({
            config: `leafnodes { remotes: [ { url: "nats-leaf://127.0.0.1:${leafPort}" } ] }`,
        });
        const atLeaf = await connect({ servers: leaf.address, reconnect: false, timeout: TIMEOUT_MS });
        t.after(() => atLeaf.close().then(() => leaf.kill()));
        const clients = await settle([...(await connectEverywhere(cluster)), atLeaf]);

        const answers = [clients[2], atLeaf].flatMap((nc) => numbers(10).map((job) => request(nc, "jobs.do", job)));
        await settle(clients);
        await startWorker(clients[0], "jobs.>", (job) => job);
        assert.deepEqual(
            (await Promise.all(answers)).map((m) => m.string()),
            [...numbers(10), ...numbers(10)],
        );
    });
});
