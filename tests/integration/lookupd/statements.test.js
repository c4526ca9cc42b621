"use strict";
// The facts that the web UI and the CLI show agree with what has happened.

const assert = require("node:assert/strict");
const { test } = require("node:test");
const { connect } = require("nats");
const { OPERATOR, until, withCluster } = require("../../support/harness");
const { run } = require("../../support/harness/cli.js");

const RULES = `last_value: [ "prices.>" ], work_queues: [ { subject: jobs, group: workers, max_wait: 10m, max_work: 200ms } ]`;

async function startNodes(cluster, names, config = "") {
    const daemon = await cluster.daemon();
    const nodes = await Promise.all(names.map((name) => cluster.node({ name, config })));
    await until(async () => (await daemon.readyNodes()).length === names.length, "the nodes are ready");
    await cluster.isMeshed();
    return { daemon, nodes };
}

const natter = (daemon, ...args) => run([...args, "-l", daemon.url.replace("//", `//${OPERATOR}@`)]);

test(
    "a drained node does not count as a place for the jobs and stored messages of another",
    withCluster(async (cluster) => {
        const names = ["a", "b", "c"];
        const { daemon, nodes } = await startNodes(cluster, names, RULES);
        const client = await connect({ servers: nodes[0].url, reconnect: false });
        for (const subject of ["jobs", "jobs", "prices.tea"]) client.publish(subject, "1");
        await client.drain();
        const lossOf = async (name) => (await daemon.json(`/nodes/${name}/config`)).natter.lost_on_stop;
        const hasLosses = (expected) =>
            until(async () => {
                const losses = await Promise.all(names.map(lossOf));
                return losses.map((loss) => `${loss.work_queues}+${loss.values}`).join(" ") === expected;
            }, `stopping the nodes would lose ${expected}`);

        for (const name of ["a", "b"]) await daemon.post(`/nodes/${name}/drain`);
        await hasLosses("0+0 0+0 2+1");
        const { stderr } = await natter(daemon, "drain", "c");
        assert.match(stderr, /would lose 1 stored message that no node in service has/);
        for (const name of names) await until(async () => (await lossOf(name)).values === 1, `${name} warns`);
        await until(
            async () => (await Promise.all(names.map(lossOf))).some((loss) => loss.work_queues === 2),
            "the owner of the queue warns",
        );

        await daemon.post("/nodes/a/undrain");
        await hasLosses("2+1 0+0 0+0");
        await Promise.all([nodes[1].stop(), nodes[2].stop()]);
        assert.deepEqual(await lossOf("a"), { values: 1, work_queues: 2 });
    }),
);

const kindsOf = async (daemon, query = "") =>
    (await daemon.json(`/incidents?${query}`)).incidents.map(({ kind }) => kind);

test(
    "a queue is not ok while its jobs time out, nor after a crash has lost some",
    withCluster(async (cluster) => {
        const { daemon, nodes } = await startNodes(cluster, ["a", "b"], RULES);
        const queueWith = (isWanted, what) =>
            until(async () => JSON.parse((await daemon.get("/queues")).body).queues?.find(isWanted), what);
        const { owner } = await queueWith(({ state }) => state === "ok", "the queue is ok");
        const [victim, survivor] = nodes[0].name === owner ? nodes : nodes.toReversed();
        const client = await connect({ servers: survivor.url, reconnect: false });
        const worker = client.subscribe("jobs", { queue: "workers", callback: () => {} });
        client.publish("jobs");
        const late = await queueWith(({ state }) => state === "problem", "the job has timed out");
        assert.deepEqual([late.timed_out, /last job has timed out/.test(late.trouble)], [1, true]);

        await worker.drain();
        client.publish("jobs");
        await queueWith(({ depth }) => depth === 1, "a job waits");
        await victim.kill();
        const after = await queueWith((queue) => queue.owner === survivor.name, "the queue has a new owner");
        assert.deepEqual([after.state, after.lost], ["losing", 1]);
        await client.close();
    }),
);

for (const { holds, clients, jobs, departure } of [
    { holds: "nothing", clients: 0, jobs: 0, departure: "node.left" },
    { holds: "a client", clients: 1, jobs: 0, departure: "node.lost" },
    { holds: "a job", clients: 0, jobs: 1, departure: "node.lost" },
])
    test(
        `a drained node that is killed while it holds ${holds} is recorded as ${departure}`,
        withCluster(async (cluster) => {
            const { daemon, nodes } = await startNodes(cluster, ["a"], RULES);
            const client = await connect({ servers: nodes[0].url, reconnect: false });
            if (jobs > 0) client.publish("jobs");
            if (clients === 0) await client.drain();
            await daemon.post("/nodes/a/drain");
            await nodes[0].logs("node.drained");
            await until(async () => {
                const [{ state, load }] = (await daemon.json("/nodes")).nodes;
                const { queues } = await daemon.json("/queues");
                return state === "draining" && load.connections === clients && queues[0]?.depth === jobs;
            }, "the daemon knows what the drained node holds");

            await nodes[0].kill();
            await until(async () => (await daemon.json("/nodes")).nodes.length === 0, "the node is gone");
            assert.deepEqual(await kindsOf(daemon, "kind=left,lost"), [departure]);
            const { problems } = await daemon.json("/problems");
            assert.equal(problems.filter(({ kind }) => kind === "jobs_lost").length, jobs);
        }),
    );

test(
    "undrain shows a hidden node again",
    withCluster(async (cluster) => {
        const { daemon } = await startNodes(cluster, ["a"]);
        await natter(daemon, "tombstone", "a");
        assert.match((await natter(daemon, "undrain", "a")).stdout, /^a +shop +- +up /m);
        assert.equal((await daemon.get("/connect")).status, 200);
    }),
);

test(
    "nodes are not lost because the daemon was paused, unless they have died meanwhile",
    withCluster(async (cluster) => {
        const { daemon, nodes } = await startNodes(cluster, ["a", "b", "c"]);
        daemon.signal("SIGSTOP");
        try {
            await Promise.all(nodes.map((node) => node.logs("Stale Connection")));
            await nodes[2].kill();
        } finally {
            daemon.signal("SIGCONT");
        }
        await until(async () => {
            const { nodes: registered, tombstones } = await daemon.json("/nodes");
            return (
                tombstones.map(({ name }) => name).join() === "c" && registered.filter(({ load }) => load).length === 2
            );
        }, "two nodes are back");
        const { incidents } = await daemon.json("/incidents?kind=lost,returned");
        assert.deepEqual(
            incidents.map(({ kind, node }) => `${kind} ${node}`),
            ["node.lost c"],
        );
    }),
);

test(
    "a drained node has not left, and no node was replaced, because the daemon was paused",
    withCluster(async (cluster) => {
        const { daemon, nodes } = await startNodes(cluster, ["a", "b", "c"]);
        for (const name of ["a", "b"]) await daemon.post(`/nodes/${name}/drain`);
        await until(async () => (await kindsOf(daemon, "kind=drained")).length === 2, "two nodes are drained");
        const pausedAt = Date.now();
        daemon.signal("SIGSTOP");
        try {
            await Promise.all(nodes.map((node) => node.logs("Stale Connection")));
        } finally {
            daemon.signal("SIGCONT");
        }
        await until(async () => {
            const { nodes: registered } = await daemon.json("/nodes");
            return registered.filter(({ load, since }) => load && Date.parse(since) > pausedAt).length === 3;
        }, "all nodes have registered again");
        assert.deepEqual(await kindsOf(daemon, "kind=left,lost,replaced,returned"), []);
    }),
);

test(
    "a dismissed node stays dismissed when the daemon restarts",
    withCluster(async (cluster) => {
        const { daemon, nodes } = await startNodes(cluster, ["a", "b", "c"]);
        await Promise.all([nodes[1].kill(), nodes[2].kill()]);
        await until(
            async () => (await daemon.json("/nodes/a/config")).natter.outages?.length === 2,
            "the last node misses two",
        );
        await until(async () => (await daemon.post("/nodes/b/dismiss")).status === 200, "b is dismissed");
        await daemon.get("/nodes/a/config"); // the node answers in order
        await daemon.kill();
        await daemon.start().isUp();
        await until(async () => (await kindsOf(daemon, "node=c")).includes("node.lost"), "c is recalled");
        assert.deepEqual(
            (await daemon.tombstones()).map(({ name }) => name),
            ["c"],
        );
    }),
);

test(
    "searches find what the lists show, by several words and in any letter case",
    withCluster(async (cluster) => {
        const { daemon, nodes } = await startNodes(cluster, ["node-3", "node-4"]);
        const clients = await Promise.all(
            ["Überwachung", undefined].map((name, i) => connect({ servers: nodes[i].url, name, reconnect: false })),
        );
        const find = async (list, search) => (await daemon.json(`/${list}?${new URLSearchParams({ search })}`))[list];
        const [named, nameless] = (await find("clients", "")).sort((a, b) => b.name.length - a.name.length);
        for (const [search, expected] of [
            ["überWACHUNG", [named]],
            [`127.0.0.1:${named.port}`, [named]],
            [`client ${nameless.cid}`, [nameless]],
            ["nats.js NODE-4", [nameless]],
            ["überwachung node-4", []],
        ]) {
            const ports = (rows) => rows.map(({ port }) => port);
            assert.deepEqual(ports(await find("clients", search)), ports(expected), search);
        }
        await Promise.all(clients.map((client) => client.close()));
        await nodes[1].kill();
        await until(async () => (await find("incidents", "node-4 LOST")).length === 1, "the loss is found");
    }),
);
