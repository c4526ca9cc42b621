"use strict";
// The default of max_bytes_per_second for end users. tests/unit/broker/login/test_end_user_limits.c has the details.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { logIn, startNode } = require("../../support/harness");
const { tokenEntry, tokenOf } = require("../../support/js/tokens.js");

it("delays an end user's large messages, and loses none", async (t) => {
    const entry = tokenEntry("permissions { publish: room, subscribe: room }");
    const node = await startNode(`authorization { timeout: 45, tokens: [ ${entry} ] }`, undefined, { stopAfter: t });
    const ann = await logIn(node.port, { auth_token: tokenOf("ann") });
    const begun = performance.now();
    ann.write(`SUB room 1\r\n${`PUB room 65536\r\n${"x".repeat(65536)}\r\n`.repeat(4)}PING\r\n`);
    await ann.hears(/PONG[^]*PONG/);
    assert.ok(performance.now() - begun > 900);
    assert.equal(ann.text.match(/MSG room/g).length, 4);
    await node.logs(/end_user\.limited .*limit=max_bytes_per_second/);
});
