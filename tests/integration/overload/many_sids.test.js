"use strict";
// Hundreds of sids at a shard share one text of a batch. Each subscriber must still get its own exact bytes.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { resetSocket, startMember, until } = require("../../support/harness");
const { BACKEND, fill, join, say, times } = require("../../support/js/memory.js");

const READERS = 700;

it("delivers a batch with several subjects and sizes to hundreds of sids", async (t) => {
    const node = await startMember(t, "");
    const readers = await fill((sid) => join(node, BACKEND, `SUB news.* ${sid}\r\n`), READERS);
    assert.equal(readers.length, READERS);
    const received = readers.map(() => "");
    readers.forEach((socket, sid) => socket.on("data", (data) => (received[sid] += data)));

    const messages = times(12, (i) => {
        const body = String(i % 10).repeat([0, 30, 300, 3000][i % 4]);
        return {
            subject: `news.${"s".repeat(1 + (i % 5))}`,
            tail: `${i % 3 === 0 ? "reply " : ""}${body.length}\r\n${body}\r\n`,
        };
    });
    await say(await join(node), messages.map(({ subject, tail }) => `PUB ${subject} ${tail}`).join(""));

    for (const sid of readers.keys()) {
        const expected = messages.map(({ subject, tail }) => `MSG ${subject} ${sid} ${tail}`).join("");
        const text = () => received[sid].replace(/^(PING|INFO .*)\r\n/gm, "");
        await until(() => text().length >= expected.length);
        assert.equal(text(), expected);
    }
    readers.forEach(resetSocket);
});
