"use strict";
// A backlog costs memory per message, and not per subscriber.
//
// tests/integration/run gives this test small socket buffers, because the kernel would otherwise hide much of a
// backlog. A node with a fixed number of shards spreads new connections evenly, so every shard has readers.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { connectLine, natsClient, resetSocket, startMember, startServer, until } = require("../../support/harness");
const { join, pub, say, times } = require("../../support/js/memory.js");
const mqtt = require("../../support/js/mqtt.js");
const { Client, LAST_NUMBER, natsPublish, payloadOf } = require("./clients.js");

const MIB = 2 ** 20;
const SHARDS = Number(process.env.NATTER_SHARDS ?? 1);
const PATIENT = 'write_deadline: "10m", ping_interval: "10m", authorization { timeout: 45 }';

const peakMib = (node) => fs.readFileSync(`/proc/${node.pid}/status`, "utf8").match(/VmHWM:\s*(\d+)/)[1] / 1024;
const numbered = (count, size) => times(count, (i) => natsPublish("feed", payloadOf(i, size))).join("");

// Each of these connects a reader of "feed" with the sid or subscription id <id>.
const connect = (node, protocol, hello) => new Client({ node, protocol, subjects: [], isBackend: true }).connect(hello);
const natsHello = (id, group = "") => `${connectLine()}SUB feed ${group} ${id}\r\nPING\r\n`;
const natsReader = (node, id) => connect(node, "nats", natsHello(id));
const queueMember = (node, id) => connect(node, "nats", natsHello(id, `g${id}`));
const webSocketReader = (node, id) => connect(node, "browser", natsHello(id));
const historyReader = (node, id) =>
    new Client({ node, protocol: "browser", subjects: ["feed"], isBackend: true, firstSid: id }).connect();
const mqttReader = (node, id) =>
    connect(
        node,
        "mqtt",
        mqtt.encode.connect({ level: 5 }) + mqtt.encode.subscribe("feed", { level: 5, subscriptionId: id }),
    );

// Calls <open> with the ids 1 to <count>, and returns the readers once they are subscribed.
async function addReaders(t, node, count, open) {
    const readers = [];
    t.after(() => readers.forEach((reader) => reader.close()));
    while (readers.length < count) {
        const added = times(Math.min(250, count - readers.length), (i) => open(node, readers.length + i + 1));
        readers.push(...added);
        await until(() => added.every((reader) => reader.isSubscribed), "the readers are subscribed");
    }
    return readers;
}

const untilFeedIsKnown = (node) =>
    until(async () => JSON.stringify(await node.page("routez?subs=1")).includes('"feed"'));

// Returns a second node, once it knows that <node> has a subscriber of "feed".
async function addRemoteNode(t, node, options = "") {
    const remote = await startMember(t, `${options}\n${PATIENT}`, [node.routePort]);
    await untilFeedIsKnown(remote);
    return remote;
}

// --- bursts

// Publishes <messages> of <size> bytes at once, and checks that every reader gets all of them in order.
async function burstReachesAll(
    t,
    { limitMib, rules = "", count, open = natsReader, bytesPerSec = Infinity, hasRoute, messages, size },
) {
    const node = await startMember(t, `max_memory: ${limitMib}mb\n${rules}\n${PATIENT}`);
    const readers = await addReaders(t, node, count, open);
    const publisher = await join(hasRoute ? await addRemoteNode(t, node, rules) : node);
    const idleMib = peakMib(node);
    readers.forEach((reader) => reader.readAt(bytesPerSec));

    const isPublished = await say(publisher, numbered(messages, size));
    await until(
        () => !isPublished || readers.every((reader) => reader.received >= messages || reader.isClosed),
        "the burst ends",
        120_000,
    );
    const closed = readers.filter((reader) => reader.isClosed).length;
    const report = `${closed} of ${count} readers closed; memory grew from ${idleMib.toFixed(0)} to ${peakMib(node).toFixed(0)} MiB`;
    t.diagnostic(report);
    assert.ok(isPublished, `the publisher was closed; ${report}`);
    assert.equal(closed, 0, report);
    assert.ok(readers.every((reader) => reader.received === messages && reader.misplaced === 0));
    assert.doesNotMatch(node.log, /memory\.closed|message\.lost|cluster\.left/);
    assert.ok(peakMib(node) < limitMib, report);
}

// A copy for each reader would take 140 MB.
const FROM_ROUTE = { limitMib: 32, count: 1200, hasRoute: true, messages: 1000, size: 100 };

it("delivers a burst from another node to 1,200 sids", (t) => burstReachesAll(t, FROM_ROUTE));

it("delivers a burst to 1,200 sids over WebSocket", (t) =>
    burstReachesAll(t, { ...FROM_ROUTE, open: webSocketReader }));

it("delivers a burst to 1,200 queue groups", (t) => burstReachesAll(t, { ...FROM_ROUTE, open: queueMember }));

// Each subscription identifier needs its own copy, which makes 80 MB for each 48 MiB that a shard needs.
it("holds a publisher until slow readers have taken their own copies", (t) =>
    burstReachesAll(t, {
        limitMib: 48 * SHARDS,
        count: 200,
        open: mqttReader,
        bytesPerSec: 60_000,
        messages: 4000 * SHARDS,
        size: 100,
    }));

// Neighbouring groups need different texts. A copy for each would take 60 MB per message.
const LONG = { limitMib: 32, count: 300, messages: 2, size: 200_000 };
function mixedMember(node, id, login = {}, subject = "feed") {
    const greeting = connectLine({ headers: id % 2 === 0, ...login });
    return connect(node, "nats", `${greeting}SUB ${subject} g${id} ${id}\r\nPING\r\n`);
}

it("delivers long messages to queue groups with and without support for headers", (t) =>
    burstReachesAll(t, { ...LONG, open: mixedMember }));

const importer = (i) => `I${i} { users: [ { user: u${i}, password: p } ]
    imports: [ { stream: { account: SOURCE, subject: feed }, prefix: p${i} } ] }`;
const IMPORTERS = `accounts {
    SOURCE { users: [ { user: backend, password: example } ], exports: [ { stream: feed } ] }
    ${times(9, importer).join("\n")} }`;

it("delivers long messages to queue groups in many importing accounts", (t) =>
    burstReachesAll(t, {
        ...LONG,
        rules: IMPORTERS,
        open: (node, id) => mixedMember(node, id, { user: `u${id % 9}`, pass: "p" }, `p${id % 9}.feed`),
    }));

// Leaf nodes that connect one after the other know the subject by different names. A copy for each would take 120 MB.
it("delivers a burst to paused leaf nodes in many importing accounts", async (t) => {
    const config = ({ leafPort }) =>
        `max_memory: 32mb\n${IMPORTERS}\n${PATIENT}\nleafnodes { listen: "127.0.0.1:${leafPort}" }`;
    const node = await startServer({ config, killAfter: t });
    const leafs = [];
    t.after(() => leafs.forEach((leaf) => leaf.destroy()));
    for (let i = 0; i < 200; i++) {
        const greeting = connectLine({ name: `n${i}`, cluster: "edge", user: `u${i % 9}`, pass: "p" });
        leafs.push(natsClient(node.leafPort, { keepsText: false }));
        assert.ok(await say(leafs[i], `${greeting}LS+ p${i % 9}.feed\r\n`));
        leafs[i].pause();
    }

    assert.ok(await say(await join(node), numbered(600, 1000)));
    leafs.forEach((leaf) => leaf.resume());
    await until(() => leafs.every(({ isClosed, tail }) => isClosed || tail.includes(payloadOf(599))), "the burst ends");
    assert.equal(leafs.filter(({ isClosed }) => isClosed).length, 0);
    assert.doesNotMatch(node.log, /message\.lost/);
});

it("delivers a burst on a stored subject to 1,200 sids", (t) =>
    burstReachesAll(t, { ...FROM_ROUTE, rules: "last_value: [feed]" }));

it("delivers a burst to 1,200 history readers", (t) =>
    burstReachesAll(t, {
        ...FROM_ROUTE,
        rules: "last_value: [ { subject: feed, history: 1000 } ]",
        open: historyReader,
    }));

it("delivers a burst to 300 slow readers whose messages wait under a rule", (t) =>
    burstReachesAll(t, {
        limitMib: 64,
        rules: "slow_subscribers: [ { subject: feed, drop: oldest, max_pending: 4mb } ]",
        count: 300,
        bytesPerSec: 500_000,
        messages: 400,
        size: 3000,
    }));

// Each reader needs its own copy of a message that waits under a rule. All of them would take 400 MB, and the route
// does not wait for readers whose sockets are full.
it("skips short messages from another node instead of closing 600 readers with a rule", async (t) => {
    const rules = "slow_subscribers: [ { subject: feed, drop: oldest, max_pending: 4mb } ]";
    const limitMib = 48 * SHARDS; // the least for which a node would use that many shards
    const node = await startMember(t, `max_memory: ${limitMib}mb\n${rules}\n${PATIENT}`);
    const readers = await addReaders(t, node, 600, natsReader);
    const publisher = await join(await addRemoteNode(t, node, rules));

    assert.ok(await say(publisher, numbered(3000, 200) + natsPublish("feed", payloadOf(LAST_NUMBER))));
    const hasEnded = (reader) => reader.isClosed || reader.hasLast;
    await until(() => readers.every(hasEnded), "the newest message arrives", 120_000);
    const received = readers.reduce((sum, reader) => sum + reader.received, 0);
    t.diagnostic(`${received} of ${600 * 3000} messages arrived; at most ${peakMib(node).toFixed(0)} MiB`);
    assert.equal(readers.filter((reader) => reader.isClosed).length, 0, node.log.slice(-2000));
    assert.ok(peakMib(node) < (4 / 3) * limitMib, `${peakMib(node)} MiB`);
});

it("delivers short messages to 8,000 sids", (t) =>
    burstReachesAll(t, { limitMib: 96, count: 8000, messages: 300, size: 200 }));

it("delivers long messages to 8,000 MQTT subscription ids", (t) =>
    burstReachesAll(t, { limitMib: 96, count: 8000, open: mqttReader, messages: 10, size: 4000 }));

// Each shard has its own copy of the 16 MB, so four of them would fill 64 MiB if the readers got no CPU time.
it("delivers a large burst from another node to ten sids", (t) =>
    burstReachesAll(t, {
        limitMib: process.env.NATTER_SHARDS === "4" ? 96 : 64,
        count: 10,
        bytesPerSec: 20e6,
        hasRoute: true,
        messages: 16_000,
        size: 1000,
    }));

// Each sid has a twentieth of the readers, so it normally gets a finished text. Those would take 120 MB.
it("delivers a large burst from another node to slow readers with twenty common sids", (t) =>
    burstReachesAll(t, {
        limitMib: 96,
        count: 80 * SHARDS,
        open: (node, id) => natsReader(node, Math.floor((id - 1) / (4 * SHARDS))),
        bytesPerSec: 1e6,
        hasRoute: true,
        messages: 2000,
        size: 3000,
    }));

// Each subscription id needs its own copy of a short message, so the node may close clients. Its container would have
// a third more than max_memory. With several shards, most readers get the burst from another shard.
it("keeps to its limit when short messages go to thousands of stalled MQTT subscription ids", async (t) => {
    const node = await startMember(t, `max_memory: 48mb\n${PATIENT}`);
    const readers = await addReaders(t, node, 4000, mqttReader);
    readers.forEach((reader) => reader.readAt(0));
    const isPublished = await say(await join(node), numbered(1000, 200));
    await node.logs("memory.evicted");
    await node.page("connz"); // every shard answers, so none is still within the delivery that filled the memory
    t.diagnostic(
        `at most ${peakMib(node).toFixed(0)} MiB; the publisher is ${isPublished ? "still connected" : "closed"}`,
    );
    assert.ok(peakMib(node) < (4 / 3) * 48, `${peakMib(node)} MiB`);
});

// A message that waits behind a rule or behind stored values is copied for each subscriber, whatever its sid.
async function burstWaitsWithinLimit(t, rules) {
    const node = await startMember(t, `max_memory: 96mb\n${rules}\n${PATIENT}`);
    const publisher = await join(node);
    await say(publisher, times(1000, (i) => pub(`feed.${i}`, 1000)).join(""));
    const readers = [];
    t.after(() => readers.forEach(resetSocket));
    while (readers.length < 2000) readers.push((await join(node)).pause());
    const before = (await node.page("varz")).subscriptions;
    readers.forEach((reader) => reader.write("SUB feed.* 1\r\n"));
    await until(async () => (await node.page("varz")).subscriptions === before + readers.length);

    await say(publisher, pub("feed.0", 30).repeat(10_000));
    await node.logs("memory.evicted");
    await node.page("connz");
    t.diagnostic(`at most ${peakMib(node).toFixed(0)} MiB`);
    assert.ok(peakMib(node) < (4 / 3) * 96, `${peakMib(node)} MiB`);
}

it("keeps to its limit when a burst waits for thousands of subscribers with a rule", (t) =>
    burstWaitsWithinLimit(t, 'slow_subscribers: [ { subject: "feed.*", drop: oldest, max_pending: 4mb } ]'));

it("keeps to its limit when a burst waits for thousands of subscribers that fetch last values", (t) =>
    burstWaitsWithinLimit(t, 'last_value: [ "feed.*" ]'));

// A node caches the receivers of each subject. For all of these subjects, that would take 50 MB in each shard.
it("stays small while single messages with different subjects reach many sids", async (t) => {
    const node = await startMember(t, `max_memory: 32mb\n${PATIENT}`);
    const hello = (id) =>
        natsHello(id).replace("PING", `${times(90, (i) => `SUB orders.> ${id}-${i}\r\n`).join("")}PING`);
    await addReaders(t, node, 10 * SHARDS, (_, id) => connect(node, "nats", hello(id)));
    const publisher = await join(node);
    for (let i = 0; i < 1000; i++) assert.ok(await say(publisher, pub(`orders.${i}`, 2)));
    assert.ok(await say(await join(node)));
    t.diagnostic(`at most ${peakMib(node).toFixed(0)} MiB`);
    assert.ok(peakMib(node) < 32, `${peakMib(node)} MiB`);
});

// --- backlogs

// The node handles each message alone, because the publisher waits for its PONG.
it("keeps one copy of single messages for 500 paused readers with the same sid", async (t) => {
    const node = await startMember(t, PATIENT);
    const readers = await addReaders(t, node, 500, () => natsReader(node, 1));
    const publisher = await join(node);
    const idleMib = peakMib(node);
    readers.forEach((reader) => reader.readAt(0));
    for (let i = 0; i < 4000; i++) assert.ok(await say(publisher, natsPublish("feed", payloadOf(i, 100))));
    const backlogs = async () =>
        (await node.page("connz")).connections.filter((c) => c.out_msgs === 4000 && c.pending_bytes > 300_000);
    await until(async () => (await backlogs()).length === 500, "the node holds most of the messages");

    readers.forEach((reader) => reader.readAt(Infinity));
    await until(() => readers.every((reader) => reader.received === 4000 && reader.misplaced === 0));
    const grownMib = peakMib(node) - idleMib;
    t.diagnostic(`memory grew by ${grownMib.toFixed(1)} MiB`);
    assert.ok(grownMib < 8, `${grownMib} MiB`);
});

// Each of these returns a function that tells the size of the backlog of a stalled subscriber of "feed".
const STALLED = {
    async client(t, node) {
        const reader = (await join(node, { name: "stalled" }, "SUB feed 1\r\n")).pause();
        t.after(() => reader.destroy());
        return async () => (await node.page("connz")).connections.find(({ name }) => name === "stalled").pending_bytes;
    },
    async route(t, node) {
        const remote = await startMember(t, PATIENT, [node.routePort]);
        await join(remote, {}, "SUB feed 1\r\n");
        await untilFeedIsKnown(node);
        remote.signal("SIGSTOP");
        return async () => (await node.page("routez")).routes[0].pending_size;
    },
};

// Publishes <text> until the stalled subscriber is 6 MiB behind. <others> clients subscribe to <subject>, and keep up.
async function backlogStaysCompact(t, stall, { text, subject, others }) {
    const node = await startMember(t, PATIENT, [], 'ping_interval: "10m"'); // it must keep the route to a stopped node
    const backlogBytes = await stall(t, node);
    const clients = await Promise.all(times(others, (i) => join(node, {}, `SUB ${subject} ${i + 2}\r\n`)));
    const idleMib = peakMib(node);
    while ((await backlogBytes()) < 6 * MIB) {
        for (let i = 0; i < 50; i++) {
            assert.ok(await say(clients[0], text));
            await Promise.all(clients.slice(1).map((client) => say(client)));
        }
    }
    const ratio = ((peakMib(node) - idleMib) * MIB) / (await backlogBytes());
    t.diagnostic(`the backlog takes ${ratio.toFixed(2)} times its size`);
    assert.ok(ratio < 2.2, `${ratio} times its size`);
}

for (const [kind, stall] of Object.entries(STALLED)) {
    it(`needs at most about twice the size of a ${kind}'s backlog beside faster subscribers`, (t) =>
        backlogStaysCompact(t, stall, { text: pub("feed", 4000).repeat(5), subject: "feed", others: 5 * SHARDS }));

    it(`needs at most about twice the size of a ${kind}'s backlog beside larger messages for others`, (t) =>
        backlogStaysCompact(t, stall, {
            text: (pub("feed", 4100) + pub("other", 20_000)).repeat(10),
            subject: "other",
            others: 1,
        }));
}
