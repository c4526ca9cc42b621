"use strict";
// natter rtt: measures each address of each server.
const assert = require("node:assert/strict");
const { after, before, test } = require("node:test");
const { endAll, freePort, makeKeys, newFolder } = require("../../support/harness");
const { Broker, runOnTerminal } = require("../../support/harness/cli.js");

let broker;

before(async () => (broker = await Broker.start()));
after(() => broker.stop().finally(endAll));

test("rtt shows average, minimum and maximum for each address", async () => {
    const { stdout, status } = await broker.run([
        "rtt",
        "20",
        "-s",
        `nats://localhost:${broker.port},127.0.0.1:${broker.port}`,
        "--json",
    ]);
    assert.equal(status, 0);
    // The server does not listen there.
    const rows = JSON.parse(stdout).filter((row) => !row.address.startsWith("[::1]"));
    assert.deepEqual(
        [...new Set(rows.map((row) => row.server))],
        [`localhost:${broker.port}`, `127.0.0.1:${broker.port}`],
    );
    for (const row of rows) {
        assert.equal(row.address, `127.0.0.1:${broker.port}`);
        assert.ok(row.min_ms > 0 && row.min_ms <= row.rtt_ms && row.rtt_ms <= row.max_ms, stdout);
    }
    const shown = await runOnTerminal(["rtt"], { NATS_URL: broker.url });
    assert.match(
        shown.stdout,
        new RegExp(`^SERVER +ADDRESS +RTT +MIN +MAX\r\n127.0.0.1:${broker.port} .* [\\d.]+ ms\r\n$`),
    );
});

test("rtt reports addresses that do not answer, and measures the others", async () => {
    const closed = await freePort();
    const some = await broker.run(["rtt", "-s", `127.0.0.1:${closed},${broker.url}`]);
    assert.equal(some.status, 3);
    assert.match(some.stderr, new RegExp(`no server answers at 127\\.0\\.0\\.1:${closed}`));
    assert.match(some.stdout, new RegExp(`127.0.0.1:${closed} +- +- +-\n127.0.0.1:${broker.port} .* ms\n$`));
    const unknown = await broker.run(["rtt", "-s", "nowhere.invalid"]);
    assert.equal(unknown.status, 3);
    assert.match(unknown.stderr, /cannot resolve nowhere\.invalid: /);
    const wrong = await broker.run(["rtt", "many"]);
    assert.equal(wrong.status, 2);
    assert.match(wrong.stderr, /COUNT must be a positive number, not 'many'/);
});

test("rtt checks the certificate for the name, not for its address", async () => {
    const folder = newFolder();
    makeKeys(folder);
    const guarded = await Broker.start(undefined, [
        "--tls",
        "--tlscert",
        `${folder}/localhost.pem`,
        "--tlskey",
        `${folder}/localhost.key`,
    ]);
    const trust = ["--tlsca", `${folder}/ca.pem`];
    const named = await guarded.run(["rtt", "-s", `tls://localhost:${guarded.port}`, ...trust]);
    const address = await guarded.run(["rtt", "-s", `tls://127.0.0.1:${guarded.port}`, ...trust]);
    const load = await guarded.run(["bench", "pub", "a", "-n", "10", "-s", `localhost:${guarded.port}`, ...trust]);
    await guarded.stop();
    assert.equal(named.status, 0, named.stderr);
    assert.equal(address.status, 3, address.stdout);
    assert.match(address.stderr, /mismatch/);
    assert.equal(load.status, 0, load.stderr);
});
