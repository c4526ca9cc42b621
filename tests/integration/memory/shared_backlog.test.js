"use strict";
// When a node evicts connections, a subscriber counts only with its part of the messages that it shares with others.
//
// tests/integration/run gives this test socket buffers of a fixed size. Otherwise the kernel could enlarge them at any
// time, and take over a whole backlog.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { startMember, until } = require("../../support/harness");
const { condition, join, pub, say, times } = require("../../support/js/memory.js");

it("closes a stalled subscriber with its own copy, and not those that share a larger backlog", async (t) => {
    const node = await startMember(t, 'max_memory: 128mb, write_deadline: "10m"');
    const named = async (name) => (await node.page("connz")).connections.filter((c) => c.name === name);
    const subscriber = async (name) => (await join(node, { name }, `SUB ${name} 1\r\n`)).pause();
    const publisher = await join(node);
    const stalled = await Promise.all([subscriber("own"), ...times(60, () => subscriber("shared"))]);
    for (const [name, bytes] of [
        ["shared", 12e6],
        ["own", 6e6],
    ])
        while ((await named(name))[0].pending_bytes < bytes) await say(publisher, pub(name, 100_000));
    const used = await until(async () => {
        const { memory_used: bytes } = await condition(node);
        return bytes > 18e6 && bytes;
    });
    await node.reloadAndWait(`max_memory: ${used - 2e6}, write_deadline: "10m"`);

    await until(() => /memory.closed.*name="own"/.test(node.log));
    assert.equal((await named("shared")).length, 60, node.log);
    stalled.forEach((socket) => socket.resetAndDestroy());
});
