"use strict";
// natter status, with a lookup daemon and real nodes.
const assert = require("node:assert/strict");
const { test } = require("node:test");
const { Cluster, OPERATOR, until } = require("../../support/harness");
const { run } = require("../../support/harness/cli.js");

const NO_KEYS = `authorization { tokens: [
    { issuer: shop, audience: natter, jwks_url: "http://127.0.0.1:1/keys?secret", permissions { subscribe: news } } ] }`;

async function begin(t) {
    const cluster = new Cluster();
    t.after(() => cluster.end());
    const daemon = await cluster.daemon();
    const shows = (status, pattern, ...args) =>
        until(async () => {
            const result = await run(["status", "-l", daemon.url, ...args]);
            assert.match(result.stdout, pattern);
            return result.status === status && result;
        }, `status ${status} and ${pattern}`);
    return { cluster, daemon, shows };
}

test("the exit status follows the worst problem", async (t) => {
    const { cluster, daemon, shows } = await begin(t);
    await shows(2, /^critical +No node is registered\.\n$/);
    await cluster.node({ name: "a" });
    await shows(0, /^NAME .*\na +shop .*\n\nNo problems\n$/);
    await shows(0, /"name":"a".*"problems":\[\]/, "--json");
    await run(["drain", "a", "-l", daemon.url.replace("//", `//${OPERATOR}@`)]);
    await shows(1, /^warning +a: The node is draining/m);
    await daemon.kill();
    await shows(2, /^$/);
});

test("nodes without keys share a line that names the issuer", async (t) => {
    const { cluster, shows } = await begin(t);
    await Promise.all(["a", "b"].map((name) => cluster.node({ name, config: NO_KEYS })));
    const { stdout } = await shows(
        2,
        /^critical +[ab] and 1 more: The node has no keys for tokens of the issuer 'shop' .*jwks_url\.$/m,
    );
    assert.doesNotMatch(stdout, /secret/);
});

test("a node that keeps crashing is named once, with the number of its crashes", async (t) => {
    const { cluster, daemon, shows } = await begin(t);
    for (let crashes = 0; crashes <= 3; crashes++) {
        const node = await cluster.node({ name: "a" });
        await until(async () => (await daemon.readyNodes()).length === 1);
        if (crashes === 3) break;
        await node.kill();
        await until(async () => (await daemon.nodes()).length === 0);
    }
    await shows(1, /^warning +a: The node stopped unexpectedly 3 times in ten minutes/m);
});
