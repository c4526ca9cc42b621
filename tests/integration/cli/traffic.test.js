"use strict";
// natter server report traffic
const assert = require("node:assert/strict");
const { after, before, test } = require("node:test");
const { Cluster, natterNode } = require("./cluster.js");
const { endAll } = require("../../support/harness");
const { run } = require("../../support/harness/cli.js");

let cluster;

before(async () => {
    cluster = await Cluster.start(natterNode);
    for (const { url } of cluster.servers) await run(["pub", "ordres.paid", "hello", "--count", "3", "-s", url]);
    await run(["pub", "of.admin", "x", ...cluster.admin]);
});
after(async () => {
    await cluster.stop();
    endAll();
});

test("the report adds up subjects over the cluster, and names who publishes without subscribers", async () => {
    const report = await run(["server", "report", "traffic", "SHOP", "--http", cluster.http]);
    assert.equal(report.status, 0, report.stderr);
    assert.match(report.stdout, /\nSubjects\nSUBJECT [^\n]*\nordres\.paid +SHOP +[\d.]+ +\d+ B +6 +6 +-\n\n/);
    const unheard = report.stdout.split("Messages without subscribers\n")[1];
    for (const name of ["east-1", "east-2"])
        assert.match(
            unheard,
            new RegExp(`ordres\\.paid +SHOP +[\\d.]+ +3 +natter pub +\\d+ +${name} +ann +127\\.0\\.0\\.1`),
        );
});

test("a message that is only traced does not count", async () => {
    await run(["trace", "only.traced", "-s", cluster.servers[0].url]);
    await run(["trace", "delivered", "--deliver", "-s", cluster.servers[0].url]);
    const { stdout } = await run(["server", "report", "traffic", "--top", "100", "--http", cluster.http]);
    assert.match(stdout, /^delivered /m);
    assert.doesNotMatch(stdout, /only\.traced/);
});

test("a system user sees all accounts, and other users only their own", async () => {
    const all = await run(["server", "report", "traffic", "--json", ...cluster.admin]);
    assert.ok(
        JSON.parse(all.stdout).subjects.some(({ subject }) => subject === "of.admin"),
        all.stdout,
    );
    const own = await run(["server", "report", "traffic", "SYS", "--json", "-s", cluster.servers[0].url]);
    assert.match(own.stdout, /ordres\.paid/);
    assert.doesNotMatch(own.stdout, /of\.admin|"SYS"/);
});
