"use strict";
// natter drain, undrain and tombstone
const assert = require("node:assert/strict");
const { test } = require("node:test");
const { cells, fakeLookupd, node, refusal } = require("./lookupd.js");
const { run } = require("../../support/harness/cli.js");

for (const [action, state] of Object.entries({ drain: "draining", undrain: "up", tombstone: "tombstoned" })) {
    test(`${action} sends the request and shows the new state`, async () => {
        const d = await fakeLookupd(() => node("n1", { state }));
        const done = await run([action, "n 1", "-l", d.url]);
        const json = await run([action, "n1", "-l", d.url, "--json"]);
        d.close();
        assert.equal(done.status, 0);
        assert.equal(cells(done.stdout)[1][3], state);
        assert.equal(JSON.parse(json.stdout).state, state);
        const [{ method, target, headers }] = d.requests;
        assert.deepEqual([method, target, headers["content-length"]], ["POST", `/nodes/n%201/${action}`, "0"]);
    });

    test(`${action} of an unknown node exits with 6`, async () => {
        const d = await fakeLookupd(() => refusal(404, "NODE_NOT_FOUND"));
        const refused = await run([action, "n1", "-l", d.url]);
        d.close();
        assert.equal(refused.status, 6);
        assert.match(refused.stderr, /no node has the name or id 'n1'/);
    });
}

test("undrain waits until the node is up", async () => {
    let asked = 0;
    const d = await fakeLookupd(() => node("n1", { state: ++asked < 4 ? "draining" : "up" }));
    const done = await run(["undrain", "n1", "-l", d.url]);
    d.close();
    assert.equal(cells(done.stdout)[1][3], "up");
    assert.deepEqual(
        d.requests.map(({ method }) => method),
        ["POST", "GET", "GET", "GET"],
    );
});

test("undrain shows if the node keeps draining", async () => {
    const d = await fakeLookupd(() => node("n1", { state: "draining" }));
    const done = await run(["undrain", "n1", "-l", d.url]);
    d.close();
    assert.equal(done.status, 0);
    assert.equal(cells(done.stdout)[1][3], "draining");
});
