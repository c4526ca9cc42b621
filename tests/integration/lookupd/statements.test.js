"use strict";
// The facts that the web UI and the CLI show agree with what has happened.

const assert = require("node:assert/strict");
const { test } = require("node:test");
const { connect } = require("nats");
const { OPERATOR, until, withCluster } = require("../../support/harness");
const { run } = require("../../support/harness/cli.js");

const RULES = `last_value: [ "prices.>" ], work_queues: [ { subject: jobs, group: workers, max_wait: 10m } ]`;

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
