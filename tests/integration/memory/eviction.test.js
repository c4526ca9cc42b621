"use strict";
// At its memory limit, a node closes the connections that hold the memory, and other clients carry on.
//
// tests/integration/run gives this test small socket buffers. With large ones, a slow subscriber accepts data so rarely
// that it can look stalled, and the kernel hides much of a backlog.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { assertInTime, connectLine, pause, resetSocket, startMember, until } = require("../../support/harness");
const { BACKEND, join, person, pub, say, times } = require("../../support/js/memory.js");
const { tokenEntry } = require("../../support/js/tokens.js");
const { Client, natsPublish, payloadOf } = require("./clients.js");

const MB = 1e6;
const USERS = `authorization { timeout: 45, users: [ { user: backend, password: example } ]
    tokens: [ ${tokenEntry("permissions { subscribe: feed }").replace("audience: natter,", "")} ] }`;

// Returns a second node, once it knows that <node> has a subscriber of "feed".
async function addRemoteNode(t, node) {
    const remote = await startMember(t, USERS, [node.routePort]);
    await until(async () => JSON.stringify(await remote.page("routez?subs=1")).includes('"feed"'));
    return remote;
}

// --- slow subscribers beside a fast one

const FEED_BYTES_PER_SEC = 10 * MB;
const MESSAGE_BYTES = 1000;
const MESSAGES = 100_000;
const BATCH = 100;

// Returns a subscriber of "feed": a backend, or an end user with a WebSocket.
async function subscribe(node, sid, isBrowser) {
    const login = connectLine(isBrowser ? person(`u${sid}`) : BACKEND);
    const client = new Client({ node, protocol: isBrowser ? "browser" : "nats", subjects: [], isBackend: true });
    client.connect(`${login}SUB feed ${sid}\r\nPING\r\n`);
    await until(() => client.isSubscribed);
    return client;
}

// Publishes at the feed's rate, and catches up after a pause. It waits for <fast>, which shares this process, so that a
// busy machine cannot turn that into a slow subscriber.
async function publishFeed(publisher, fast) {
    const begin = Date.now();
    for (let sent = 0; sent < MESSAGES && !publisher.destroyed; sent += BATCH) {
        const waitMs = begin + (1000 * sent * MESSAGE_BYTES) / FEED_BYTES_PER_SEC - Date.now();
        if (waitMs > 0) await pause(waitMs);
        while (sent - fast.received > 5 * BATCH && !fast.isClosed) await pause(1);
        const text = times(BATCH, (i) => natsPublish("feed", payloadOf(sent + i, MESSAGE_BYTES))).join("");
        await new Promise((resolve) => publisher.write(text, resolve));
    }
}

// The backlog of the slow subscribers fills the memory before it reaches max_pending, even if they share it. A node
// that paused the publisher instead of closing them would hold the whole feed to their 1 MB/s.
async function feedOutrunsSlowSubscribers(t, { hasRoute = false, hasBrowsers = false }) {
    const node = await startMember(t, `max_memory: 64mb\n${USERS}`);
    const fast = await subscribe(node, 0, false);
    const slow = await Promise.all(times(8, (i) => subscribe(node, i + 1, hasBrowsers)));
    const source = hasRoute ? await addRemoteNode(t, node) : node;
    const publisher = await join(source);
    t.after(() => [fast, ...slow].forEach((client) => client.close()));
    for (const client of slow) client.readAt(MB);

    // The slow subscribers are the clock, because a busy machine delays them too.
    const slowCount = () => Math.max(...slow.map(({ received }) => received));
    const begin = Date.now();
    publishFeed(publisher, fast);
    await until(
        () => fast.received === MESSAGES || fast.isClosed || slowCount() > MESSAGES / 4,
        "the feed ends",
        120_000,
    );
    const tookMs = Date.now() - begin;
    t.diagnostic(
        `the fast subscriber got ${((fast.received * MESSAGE_BYTES) / 1000 / tookMs).toFixed(1)} MB/s in ${tookMs} ms`,
    );
    assert.deepEqual([fast.received, fast.misplaced, fast.isClosed], [MESSAGES, 0, false], node.log);
    assert.match(node.log, /memory.closed kind=client/);
    assert.doesNotMatch(node.log + source.log, /memory.closed kind=route|cluster.left/);
    assertInTime(tookMs, 12_500);
}

it("keeps a feed fast beside slow subscribers", (t) => feedOutrunsSlowSubscribers(t, {}));

it("keeps a feed from a route fast beside slow subscribers", (t) => feedOutrunsSlowSubscribers(t, { hasRoute: true }));

it("keeps a feed fast beside slow browsers", (t) => feedOutrunsSlowSubscribers(t, { hasBrowsers: true }));

it("closes the stalled backends that fill a node, and not the readers of a burst of large messages", async (t) => {
    const limitMb = 16 + 48 * (process.env.NATTER_SHARDS ?? 1); // each shard renders its own copy
    const node = await startMember(t, `max_memory: ${limitMb}mb, write_deadline: "10m"\n${USERS}`);
    const stalled = await Promise.all(
        times(50, async (i) => (await join(node, BACKEND, `SUB own.${i} 1\r\n`)).pause()),
    );
    t.after(() => stalled.forEach((socket) => socket.destroy()));
    const publisher = await join(node);
    while (!node.log.includes("memory.closed"))
        await say(publisher, times(stalled.length, (i) => pub(`own.${i}`, 20_000)).join(""));
    await pause(2000); // much longer than a reader pauses on a busy machine

    const readers = await Promise.all(times(10, () => subscribe(node, 1, false)));
    t.after(() => readers.forEach((reader) => reader.close()));
    for (const reader of readers) reader.readAt(10 * MB);
    assert.ok(await say(publisher, times(20, (i) => natsPublish("feed", payloadOf(i, MB))).join("")), node.log);
    await until(() => readers.every((reader) => reader.received === 20 || reader.isClosed), "the burst ends", 120_000);
    assert.equal(readers.filter((reader) => reader.isClosed).length, 0, node.log);
});

// --- an end user with many connections

it("closes the 50 stalled connections of an end user, but no route and no backend with a larger backlog", async (t) => {
    const node = await startMember(t, `max_memory: 64mb, write_deadline: "10m"\n${USERS}`);
    const connections = async () => (await node.page("connz")).connections;
    const backend = (await join(node, { ...BACKEND, name: "late" }, "SUB orders 1\r\n")).pause();
    const eve = await Promise.all(
        times(50, async (i) => (await join(node, { ...person("eve"), name: "eve" }, `SUB feed ${i}\r\n`)).pause()),
    );
    t.after(() => eve.forEach((socket) => socket.destroy()));
    const remote = await addRemoteNode(t, node);
    const publisher = await join(remote);

    // Each connection of the end user accounts for far less than the backend.
    while ((await connections()).find(({ name }) => name === "late").pending_bytes < 5 * MB)
        await say(publisher, pub("orders", 1000).repeat(500));
    await until(
        async () =>
            (await say(publisher, pub("feed", 1000).repeat(200))) &&
            (await connections()).filter(({ name }) => name === "eve").length <= 10,
        "most connections of the end user are closed",
    );

    assert.match(node.log, /memory.closed.*name="eve"/);
    assert.doesNotMatch(node.log + remote.log, /memory.closed(?!.*name="eve")|cluster.left/);
    await say(publisher, "PUB orders 3\r\nend\r\n");
    backend.resume();
    await until(() => backend.tail.includes("end"), "the backend gets its last message");
});

it("closes an end user whose backlog begins with shared messages, and goes on with its own errors", async (t) => {
    const node = await startMember(t, `max_memory: 32mb, write_deadline: "10m"\n${USERS}`);
    const backend = await join(node);
    const eve = await join(node, { ...person("eve"), name: "eve" }, times(90, (i) => `SUB feed ${i}\r\n`).join(""));
    t.after(() => eve.destroy());
    eve.pause();
    await say(backend, pub("feed", 20_000).repeat(2));
    eve.write(`SUB ${"x".repeat(3000)} denied\r\n`.repeat(30_000));

    await node.logs(/(memory.closed|peer.slow).*name="eve"/);
    assert.match(node.log, /memory.closed/);
    assert.ok(await say(backend));
});

it("closes an end user before its backlog fills the node, but not users that share a backlog", async (t) => {
    const node = await startMember(t, `max_memory: 128mb, write_deadline: "10m"\n${USERS}`);
    const stall = async (name) => (await join(node, { ...person(name), name }, "SUB feed 1\r\n")).pause();
    const backend = await join(node);
    const others = await Promise.all(times(40, (i) => stall(`u${i}`)));
    const eve = await Promise.all(times(10, () => stall("eve")));
    t.after(() => [...others, ...eve].forEach((socket) => socket.destroy()));
    await say(backend, pub("feed", 100_000).repeat(100));
    for (const socket of eve) socket.write(`SUB ${"x".repeat(3000)} denied\r\n`.repeat(1000));

    await node.logs(/memory.closed.*name="eve"/);
    assert.doesNotMatch(node.log, /memory.pressure|memory.closed(?!.*name="eve")/);
});

it("lets an end user fetch a large stored message slowly in many tabs", async (t) => {
    const node = await startMember(t, `max_memory: 64mb, write_deadline: "10m", last_value: [ feed ]\n${USERS}`);
    await say(await join(node), `PUB feed 1000000\r\n${"end".padStart(MB)}\r\n`);
    const tabs = await Promise.all(times(20, async () => (await join(node, person("bob"))).pause()));
    t.after(() => tabs.forEach((socket) => socket.destroy()));
    for (const tab of tabs) tab.write("SUB feed 1\r\n");
    const isStalled = ({ pending_bytes }) => pending_bytes > 0;
    await until(async () => (await node.page("connz")).connections.filter(isStalled).length === tabs.length);

    for (const tab of tabs) await until(() => tab.resume().tail.includes("end"));
    assert.doesNotMatch(node.log, /memory.closed/);
});

it("lets one tab of an end user have a backlog that its idle tabs leave room for", async (t) => {
    const node = await startMember(t, `max_memory: 64mb, write_deadline: "10m"\n${USERS}`);
    const late = (await join(node, BACKEND, "SUB orders 1\r\n")).pause();
    const tab = (await join(node, person("bob"), "SUB feed 1\r\n")).pause();
    const idle = await Promise.all(times(10, () => join(node, person("bob"))));
    t.after(() => [late, tab, ...idle].forEach((socket) => socket.destroy()));
    await say(await join(node), `${pub("feed", MB).repeat(3)}${pub("orders", MB).repeat(12)}PUB feed 3\r\nend\r\n`);

    tab.resume();
    await until(() => tab.tail.includes("end") || tab.destroyed);
    assert.doesNotMatch(node.log, /memory.closed/);
});

// --- the memory of a backlog that has gone

it("returns the memory of waiting messages to the system, although the store has grown meanwhile", async (t) => {
    const node = await startMember(
        t,
        `max_memory: 256mb, last_value: [ { subject: feed, history: 20000 } ]
         slow_subscribers: [ { drop: oldest, max_pending: 8mb } ]`,
    );
    const resident = async () => (await node.page("varz")).mem;
    const publisher = await join(node);
    const stalled = await Promise.all(times(40, async () => (await join(node, {}, "SUB feed 1\r\n")).pause()));
    const before = await resident();
    for (let i = 0; i < 20_000; i++) await say(publisher, pub("feed", 50)); // a batch would be stored in one piece
    assert.ok((await resident()) > before + 60 * MB);

    for (const socket of stalled) resetSocket(socket);
    await until(async () => (await resident()) < before + 30 * MB, "the memory is returned", 60_000);
});
