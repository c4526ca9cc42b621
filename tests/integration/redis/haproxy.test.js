"use strict";
// A real HAProxy with the lines of docs/guides/redis.md.

const assert = require("node:assert/strict");
const { test } = require("node:test");
const resp = require("../../support/js/resp.js");
const { startMember } = require("../../support/harness");
const { HAPROXY, startHaproxy } = require("../../support/js/health_checks.js");

test("connections succeed at one other node, before a health check notices that theirs was killed", async (t) => {
    const nodes = [await startMember(t, ""), await startMember(t, "")]; // without a route, so PUBLISH shows the node
    const port = await startHaproxy(t, nodes, "redisPort", HAPROXY.redisPort.replace("inter 1s", "inter 1h"));
    async function call(at, ...command) {
        const client = await resp.connect(at);
        t.after(() => client.close());
        return client.call(...command);
    }

    await call(port, "SUBSCRIBE", "before");
    const chosen = (await call(nodes[0].redisPort, "PUBLISH", "before", "x")) === 1 ? nodes[0] : nodes[1];
    await chosen.kill();
    await call(port, "SUBSCRIBE", "after");
    assert.equal(await call(port, "PUBLISH", "after", "x"), 1);
});
