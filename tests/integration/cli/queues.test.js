"use strict";
// natter queues, with two nodes, a lookup daemon, and natter reply --command as the worker.
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { after, test } = require("node:test");
const { endAll, newFolder, until } = require("../../support/harness");
const { run, start, startLookupd } = require("../../support/harness/cli.js");
const { Cluster, natterNode } = require("./cluster.js");

const folder = newFolder();

after(() => {
    endAll();
});

test("the parts of two nodes add up, and a worker that stops finishes its job and takes no other", async () => {
    const daemon = await startLookupd("system_account: SYS");
    const cluster = await Cluster.start(
        natterNode,
        `lookupd: ["${daemon.address}"]`,
        'work_queues: [ { subject: "jobs.>", group: workers, max_wait: 10m, max_work: 10m } ]',
    );
    const [one, two] = cluster.servers;
    const list = (...args) => run(["queues", "-l", daemon.url, "--account", "SHOP", ...args]);
    const shows = (wanted) =>
        until(async () => {
            const {
                queues: [queue],
            } = JSON.parse((await list("--json")).stdout);
            assert.deepEqual(queue, { ...queue, ...wanted });
            return true;
        }, JSON.stringify(wanted));
    const fifo = path.join(folder, "fifo");
    execFileSync("mkfifo", [fifo]);
    const work = (server, command) =>
        start([
            "reply",
            "-s",
            server.url,
            "jobs.>",
            "--queue",
            "workers",
            "--command",
            command,
            "--command-timeout",
            "10m",
        ]);

    const slow = work(two, `cat ${fifo}`);
    await shows({ workers: 1, depth: 0 });
    for (const server of [one, two, one]) await run(["pub", "-s", server.url, "jobs.a", ""]);
    await shows({ received: 3, depth: 2, in_flight: 1, unfinished: 3 });
    assert.match((await list()).stdout, /^jobs\.> +workers +east +east-[12] +2 +[\d.]+ m?s +1 +1 +0 +0 +0 +0$/m);

    const trace = await run(["trace", "-s", two.url, "jobs.a"]);
    assert.match(trace.stdout, /queue group workers: the work queue would keep the job until a worker has room/);
    assert.doesNotMatch(trace.stdout, /not chosen/);
    assert.equal(trace.status, 0);

    slow.child.kill("SIGTERM");
    await shows({ workers: 0, in_flight: 1 });
    fs.writeFileSync(fifo, "");
    assert.equal((await slow.ends()).status, 0);
    await shows({ finished: 1, depth: 2, in_flight: 0 });

    const failing = work(one, "exit 3");
    await shows({ finished: 3, unfinished: 0, timed_out: 0, lost: 0 });
    await failing.signalled("SIGTERM");
    await shows({ workers: 0 });

    const doomed = start(["sub", "-s", one.url, "jobs.>", "--queue", "workers", "-n", "1"]);
    await shows({ workers: 1 });
    await run(["pub", "-s", one.url, "jobs.a", ""]);
    await shows({ lost: 1, in_flight: 0 });

    const req = await run(["req", "-s", one.url, "jobs.a", "", "-H", "Natter-TTL: 10ms", "-t", "10m"]);
    assert.equal(req.stderr, "natter: the job for 'jobs.a' has not run: job_expired\n");
    assert.equal(req.status, 4);
    await doomed.ends();
    await cluster.stop();
    await daemon.stop();
});

test("pub --confirm knows delivered and waiting jobs at each node, and those of a killed owner count as lost", async () => {
    const daemon = await startLookupd("system_account: SYS");
    assert.equal((await fetch(`${daemon.url}/queues`)).status, 503);
    const cluster = await Cluster.start(
        natterNode,
        `lookupd: ["${daemon.address}"]`,
        'work_queues: [ { subject: "jobs.>", group: workers, max_wait: 10m, max_work: 10m, max_in_flight: 2 } ]',
    );
    const shows = (wanted) =>
        until(async () => {
            const {
                queues: [queue],
            } = await (await fetch(`${daemon.url}/queues?account=SHOP`)).json();
            assert.deepEqual(queue, { ...queue, ...wanted });
            return queue;
        }, JSON.stringify(wanted));
    const depthAt = async (server) => (await (await fetch(`http://${server.http}/queuez`)).json()).queues[0].depth;

    for (const server of cluster.servers) await server.logs(/cluster\.joined/);
    const worker = start(["sub", "-s", cluster.servers[0].url, "jobs.>", "--queue", "workers"]);
    await shows({ workers: 1 });
    for (const server of [...cluster.servers, ...cluster.servers]) {
        const pub = await run(["pub", "-s", server.url, "jobs.a", "", "--confirm", "--timeout", "1m"]);
        assert.equal(pub.status, 0, pub.stdout);
    }
    await shows({ in_flight: 2, depth: 2 });
    await worker.signalled("SIGTERM");
    await shows({ workers: 0, in_flight: 0, abandoned: 2, depth: 2, unfinished: 4 });

    await cluster.servers[(await depthAt(cluster.servers[0])) > 0 ? 0 : 1].kill();
    await until(async () => (await shows({ depth: 0 })).lost_by_reason.node_lost === 2, "the last known depth");
    await cluster.stop();
    await daemon.stop();
});
