"use strict";
// Publishers on several threads and nodes race on one stored subject, and plain subscribers check what arrives.

process.env.NATTER_SHARDS = "4";

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { connectLine, dial, listen, startMember, until } = require("../../support/harness");

const RULES = "last_value: [ { subject: chat, history: 100 }, { subject: order, versioned: true } ]";
const SHARDS = 4;

async function flush(socket, text = "") {
    socket.text = "";
    socket.write(`${text}PING\r\n`);
    await socket.hears(/PONG/);
}

// Consecutive connections are on different shards.
async function openMany(t, node, count, text) {
    const sockets = [];
    while (sockets.length < count) {
        const socket = listen(dial(node.port));
        t.after(() => socket.destroy());
        await flush(socket, connectLine({ headers: true }) + text);
        sockets.push(socket);
    }
    return sockets;
}

async function startPair(t, subject) {
    const first = await startMember(t, RULES);
    const nodes = [first, await startMember(t, RULES, [first.routePort])];
    await until(async () => (await first.page("routez")).routes.length === 1);
    const subscribers = [];
    for (const node of nodes) subscribers.push(...(await openMany(t, node, SHARDS, `SUB ${subject} 1\r\n`)));
    return { nodes, subscribers };
}

const received = (socket) => (socket.text.match(/^\d+(?=\r\n)/gm) ?? []).map(Number);
const pub = (n) => `PUB chat ${String(n).length}\r\n${n}\r\n`;

function versioned(n) {
    const headers = `NATS/1.0\r\nNats-Version: ${n}\r\n\r\n`;
    return `HPUB order ${headers.length} ${headers.length + String(n).length}\r\n${headers}${n}\r\n`;
}

// In each round, every publisher sends one of the next numbers at once. Returns the last number.
async function race(publishers, rounds, format) {
    let last = 0;
    for (let round = 0; round < rounds; round++) {
        await Promise.all(publishers.map((socket) => flush(socket, format(++last))));
    }
    return last;
}

it("repeats no history message while two nodes get messages at once", async (t) => {
    const { nodes, subscribers } = await startPair(t, "chat");
    const publishers = [...(await openMany(t, nodes[0], 2, "")), ...(await openMany(t, nodes[1], 2, ""))];
    const count = await race(publishers, 500, pub);
    for (const subscriber of subscribers) {
        await until(() => new Set(received(subscriber)).size === count);
        assert.equal(received(subscriber).length, count);
    }
});

it("delivers no older version while eight publishers race", async (t) => {
    const { nodes, subscribers } = await startPair(t, "order");
    const last = await race(await openMany(t, nodes[0], 8, ""), 500, versioned);
    for (const subscriber of subscribers) {
        await until(() => received(subscriber).includes(last));
        const older = received(subscriber).filter((version, at, all) => version <= all[at - 1]);
        assert.deepEqual(older, []);
    }
});

it("delivers all versions of one publisher", async (t) => {
    const { nodes, subscribers } = await startPair(t, "order");
    const versions = Array.from({ length: 5000 }, (_, at) => at + 1);
    const [publisher] = await openMany(t, nodes[0], 1, "");
    for (const version of versions) publisher.write(versioned(version));
    for (const subscriber of subscribers) {
        await until(() => received(subscriber).includes(versions.length));
        assert.deepEqual(received(subscriber), versions);
    }
});
