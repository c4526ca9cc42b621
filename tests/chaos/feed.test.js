"use strict";
// Which faults a gap or a skipped node excuses. These tests need no servers.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { until } = require("../support/harness");
const { Feed } = require("./feed.js");

// In <script>, a letter publishes the next message at that node, and a number or "gap" arrives at the reader.
async function unexcusedFaults(script, skips) {
    const row = {
        column: {},
        event: { skips },
        wayMsMax: Infinity,
        count() {},
        atEnd() {},
        peak() {},
        isAllowed() {},
        stalledMs: () => 0,
    };
    const feed = new Feed(row, "stored", { hasHistory: true });
    const reader = feed.reader({ breaks: [], breaksIn: () => [], nodesIn: () => [] });
    const backend = skips && { breaks: [], wasAway: () => false }; // only its messages have an order
    for (const word of script.split(" ")) {
        if (word === "gap") reader.receiveGap();
        else if (/\d/.test(word)) reader.receive(word);
        else await feed.publish(backend, () => ({ node: word }));
        const now = Date.now();
        await until(() => Date.now() > now);
    }
    return [...feed.faultsOf(reader)]
        .filter(({ isExcused }) => !isExcused)
        .map(({ measure, example }) => `${measure}: ${example}`);
}

for (const [claim, script, ...faults] of [
    ["excuses the messages in its place", "a 0 a a a gap 3"],
    ["excuses a message that one from another node has overtaken", "a b 1 gap"],
    ["does not excuse a later loss", "a gap a a 2", "stored missing: number 1"],
    ["does not excuse an earlier silent loss", "a a 1 a gap", "stored missing: number 0"],
    ["excuses one repetition", "a 0 gap 0 0", "stored twice: number 0"],
    ["does not excuse the repetition of a later message", "gap a 0 0", "stored twice: number 0"],
])
    it(`a gap ${claim}`, async () => assert.deepEqual(await unexcusedFaults(script), faults));

for (const [claim, script, skip, ...faults] of [
    ["lets a message from another node overtake", "a b 1 0", {}],
    ["does not excuse reordering at one node", "a a 1 0", {}, "stored out of order: number 0"],
    ["does not excuse the messages of other nodes", "b c 1 0", {}, "stored out of order: number 0"],
    ["does not excuse earlier messages", "a b 1 0", { from: Infinity }, "stored out of order: number 0"],
    ["does not excuse later messages", "a b 1 0", { to: 0 }, "stored out of order: number 0"],
    ["does not excuse a loss", "a b 1", {}, "stored missing: number 0"],
]) {
    it(`a skip ${claim}`, async () => {
        assert.deepEqual(await unexcusedFaults(script, [{ node: "a", from: 0, to: Infinity, ...skip }]), faults);
    });
}
