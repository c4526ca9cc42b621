"use strict";
// A node evicts connections by their bytes times how long these have not moved, whether or not they share them.
//
// tests/integration/run gives this test socket buffers of a fixed size. Otherwise the kernel could enlarge them at any
// time, and take over a whole backlog.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { setTimeout: sleep } = require("node:timers/promises");
const { resetSocket, startMember, until } = require("../../support/harness");
const { condition, join, pub, say, times } = require("../../support/js/memory.js");

// Returns the memory that a node without a backlog uses. The node only samples it, so the latest growth can be missing.
async function sampledMemory(node) {
    let varz;
    await until(async () => {
        varz = await node.page("varz");
        return varz.natter.memory_used > varz.mem - 500_000;
    });
    return varz.natter.memory_used;
}

// Gives one client a backlog of 6 MB, and 60 clients a common one of 12 MB. Then lowers the limit, so that the node
// must close one of these kinds. Only the kind <reading> still reads, slowly. Returns the number of each that is left.
async function survivors(t, reading) {
    const node = await startMember(t, 'max_memory: 128mb, write_deadline: "10m"');
    const named = async (name) => (await node.page("connz")).connections.filter((c) => c.name === name);
    const subscriber = async (name) => (await join(node, { name }, `SUB ${name} 1\r\n`)).pause();
    const publisher = await join(node);
    const sockets = {
        own: [await subscriber("own")],
        shared: await Promise.all(times(60, () => subscriber("shared"))),
    };
    const reader = setInterval(() => sockets[reading].forEach((socket) => socket.read()), 200);
    t.after(() => {
        clearInterval(reader);
        [...sockets.own, ...sockets.shared].forEach(resetSocket);
    });
    for (const [name, bytes] of [
        ["shared", 12e6],
        ["own", 6e6],
    ])
        while ((await named(name))[0].pending_bytes < bytes) await say(publisher, pub(name, 100_000));
    await sleep(2100); // ten times as long as a reader pauses
    const { memory_used: used } = await condition(node);
    await node.reloadAndWait(`max_memory: ${used - 2e6}, write_deadline: "10m"`);

    await node.logs("memory.closed");
    return { own: (await named("own")).length, shared: (await named("shared")).length };
}

it("closes a stalled subscriber with its own copy, and not readers that share a larger backlog", async (t) =>
    assert.deepEqual(await survivors(t, "shared"), { own: 0, shared: 60 }));

it("closes stalled subscribers that share a backlog, and not a reader with a smaller one of its own", async (t) =>
    assert.deepEqual(await survivors(t, "own"), { own: 1, shared: 0 }));

it("closes readers that are behind, and not the publisher whose large message is arriving", async (t) => {
    const node = await startMember(t, 'max_memory: 128mb, write_deadline: "10m"');
    const readers = await Promise.all(times(100, async () => (await join(node, {}, "SUB shared 1\r\n")).pause()));
    const publisher = await join(node);
    const timer = setInterval(() => readers.forEach((socket) => socket.read()), 200);
    t.after(() => {
        clearInterval(timer);
        readers.forEach(resetSocket);
    });
    while ((await node.page("connz")).connections[0].pending_bytes < 12e6) await say(publisher, pub("shared", 100_000));
    const message = pub("other", 1_000_000);
    let sent = 990_000;
    await new Promise((resolve) => publisher.write(message.slice(0, sent), resolve));
    const sender = setInterval(() => publisher.write(message[sent++]), 10);
    t.after(() => clearInterval(sender));
    const { memory_used: used } = await condition(node);
    await node.reloadAndWait(`max_memory: ${used - 3e6}, write_deadline: "10m"`);

    await node.logs("memory.closed");
    clearInterval(sender);
    assert.ok(await say(publisher, message.slice(sent)), node.log);
});

it("closes stalled subscribers with small backlogs, and not the publisher whose large message is arriving", async (t) => {
    const node = await startMember(t, 'max_memory: 128mb, write_deadline: "10m"');
    const stalled = await Promise.all(times(100, async (i) => (await join(node, {}, `SUB own.${i} 1\r\n`)).pause()));
    const publisher = await join(node);
    t.after(() => stalled.forEach(resetSocket));
    while ((await node.page("connz")).connections[0].pending_bytes < 150_000)
        await say(publisher, times(stalled.length, (i) => pub(`own.${i}`, 20_000)).join(""));
    await sleep(2100);
    const message = pub("other", 1_000_000);
    let sent = 990_000;
    await new Promise((resolve) => publisher.write(message.slice(0, sent), resolve));
    const timer = setInterval(() => publisher.write(message[sent++]), 10);
    t.after(() => clearInterval(timer));
    const { memory_used: used } = await condition(node);
    await node.reloadAndWait(`max_memory: ${used - 3e6}, write_deadline: "10m"`);

    await node.logs("memory.closed");
    clearInterval(timer);
    assert.ok(await say(publisher, message.slice(sent)), node.log);
});

it("does not close the readers of one large message if the node is full without any backlog", async (t) => {
    const node = await startMember(t, 'max_memory: 128mb, write_deadline: "10m"');
    const named = async (name) => (await node.page("connz")).connections.filter((c) => c.name === name);
    const subscriber = async (name) => (await join(node, { name }, `SUB ${name} 1\r\n`)).pause();
    const subscriptions = (i) => times(1000, (sid) => `SUB idle.${i}.${sid} ${sid}\r\n`).join("");
    const idle = await Promise.all(times(100, (i) => join(node, {}, subscriptions(i))));
    const stalled = await subscriber("stalled");
    const readers = await Promise.all(times(20, () => subscriber("reader")));
    const publisher = await join(node);
    t.after(() => [...idle, stalled, ...readers].forEach((socket) => socket.destroy()));
    const base = await sampledMemory(node);
    while ((await named("stalled"))[0].pending_bytes < 12e6) await say(publisher, pub("stalled", 100_000));
    await say(publisher, pub("reader", 1_000_000));
    await node.reloadAndWait(`max_memory: ${base - 2e6}, write_deadline: "10m"`);

    await node.logs(/memory.closed.*name="stalled"/);
    for (const reader of readers) assert.ok(await say(reader.resume()), node.log);
});
