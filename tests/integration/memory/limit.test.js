"use strict";
// A node keeps working when connections, stored messages, stalled clients or a leak fill its memory.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const {
    assertInTime,
    connectLine,
    dial,
    listen,
    programs,
    resetSocket,
    startMember,
    startServer,
    until,
    withCluster,
} = require("../../support/harness");
const {
    BACKEND,
    GUIDE,
    condition,
    fill,
    join,
    notify,
    person,
    pub,
    say,
    times,
    tokenOfPerson,
} = require("../../support/js/memory.js");

const MIB = 2 ** 20;
const RECOVERY_MS = 10_000;
const AS_BACKEND = { authorization: `Basic ${btoa("backend:example")}` };

const web = (node, path, options) =>
    fetch(`http://127.0.0.1:${node.websocketPort}/${path}`, { headers: AS_BACKEND, ...options });
const peakBytes = (node) => 1024 * fs.readFileSync(`/proc/${node.pid}/status`, "utf8").match(/VmHWM:\s*(\d+)/)[1];
const closeAll = (sockets) => sockets.forEach(resetSocket);

async function post(node, subject, body) {
    const response = await web(node, `publish/${subject}`, { method: "POST", body });
    assert.ok(response.ok, await response.text());
}

// Returns the median time in which a client gets its own message back. Fails if the node pauses that client.
async function roundTripMs(node, socket) {
    const pauses = async () => (await node.page("varz")).stalled_clients;
    const [before, took] = [await pauses(), []];
    await say(socket, "SUB echo echo\r\n");
    for (const end = Date.now() + 1000; Date.now() < end;) {
        const begin = performance.now();
        assert.ok(await say(socket, pub("echo", 16)));
        took.push(performance.now() - begin);
    }
    assert.equal(await pauses(), before, `pauses in ${took.length} round trips`);
    return took.sort((a, b) => a - b)[took.length >> 1];
}

async function recovers(node) {
    const begin = Date.now();
    await until(async () => {
        const { memory_full: isFull, memory_used: used, memory_limit: limit } = await condition(node);
        return !isFull && used < 0.85 * limit;
    }, "the node has room again");
    assertInTime(Date.now() - begin, RECOVERY_MS);
}

async function addNode(t, nodes, options) {
    nodes.push(
        await startMember(
            t,
            options,
            nodes.map(({ routePort }) => routePort),
        ),
    );
    for (const node of nodes)
        await until(
            async () => (await node.page("routez")).num_routes === nodes.length - 1 && (await node.fetch("readyz")).ok,
        );
}

async function threeNodes(t, options) {
    const nodes = [];
    while (nodes.length < 3) await addNode(t, nodes, options);
    return nodes;
}

// --- ordinary connections

it(
    "serves its clients at full speed when idle ones fill it, and sends new ones elsewhere",
    withCluster(async (cluster, t) => {
        const daemon = await cluster.daemon();
        const node = await cluster.node({
            name: "full",
            zone: "near",
            config: ({ httpPort }) => `max_memory: 16mb, http: "127.0.0.1:${httpPort}"`,
        });
        await cluster.node({ name: "roomy" });
        await until(async () => (await daemon.readyNodes()).length === 2);
        const choice = async () => (await daemon.json("/connect?zone=near")).nodes[0].name;
        assert.equal(await choice(), "full");
        const client = await join(node);
        const freshMs = await roundTripMs(node, client);

        const crowd = await fill(() => join(node));
        const fullMs = await roundTripMs(node, client);
        t.diagnostic(`${crowd.length} clients; a round trip took ${freshMs} ms before, and takes ${fullMs} ms`);
        assertInTime(fullMs, 1);
        assert.ok(
            crowd.length > 2000 && peakBytes(node) < 16 * MIB,
            `${crowd.length} clients, ${peakBytes(node)} bytes`,
        );
        assert.ok((await node.fetch("readyz")).ok);
        assert.match(await node.metrics(), /^natter_memory_refused_clients_total [1-9].*^natter_memory_full 1/ms);
        await until(async () => /add nodes or memory/.test((await daemon.get("/problems")).body));
        assert.equal(await choice(), "roomy");
        assert.ok(crowd.every((socket) => !socket.destroyed));

        closeAll(crowd.filter((_, i) => i % 2 === 0)); // leaves holes in the heap, but hardly a free page
        const begin = Date.now();
        await until(async () => !(await condition(node)).memory_full);
        assertInTime(Date.now() - begin, RECOVERY_MS);
        const next = await fill(() => join(node));
        assert.ok(next.length > crowd.length / 5, `only ${next.length} new clients`);
        closeAll([...crowd, ...next].filter((socket) => !socket.destroyed));
    }),
);

it(
    "counts as full while it is out of file descriptors",
    withCluster(async (cluster, t) => {
        const files = 200;
        const daemon = await cluster.daemon();
        const config = ({ httpPort }) => `http: "127.0.0.1:${httpPort}"`;
        const node = await cluster.node({ name: "full", zone: "near", config });
        await node.stop();
        node.program = "prlimit";
        await node.start([`--nofile=${files}`, programs.node, ...node.args]).isUp();
        await cluster.node({ name: "roomy" });
        await until(async () => (await daemon.readyNodes()).length === 2);
        const choice = async () => (await daemon.json("/connect?zone=near")).nodes[0].name;
        const problems = async () => (await daemon.get("/problems")).body;
        assert.equal(await choice(), "full");

        const clients = [];
        const closeClients = () => clients.forEach((client) => client.destroy());
        t.after(closeClients);
        await until(async () => {
            clients.push(
                dial(node.port)
                    .on("error", () => {})
                    .resume(),
            );
            clients.at(-1).write(connectLine());
            return clients.length > files && /out of file descriptors/.test(await problems());
        }, "the daemon reports the problem");
        assert.doesNotMatch(await problems(), /memory/);
        assert.match(await node.metrics(), /^natter_problem\{kind="open_files"\} 1/m);
        assert.equal(await choice(), "roomy");

        closeClients();
        await until(async () => (await choice()) === "full");
        assert.doesNotMatch(await problems(), /file descriptors/);
    }),
);

it("refuses end users first, then backends, but no operator, node or request", async (t) => {
    const options = `${GUIDE}\naccounts { SYS { users: [ { user: operator, password: example } ] } }, system_account: SYS`;
    const node = await startMember(t, `max_memory: 32mb\n${options}`);
    const people = await fill((i) => join(node, person(`u${i}`), `SUB user.u${i}.> 1\r\n`));
    const backends = await fill(() => join(node));
    assert.ok(people.length > 1000 && backends.length > 100, `${people.length} people, ${backends.length} backends`);

    assert.match((await join(node, person("late"))).tail, /-ERR 'maximum connections exceeded'/);
    const headers = { authorization: `Bearer ${tokenOfPerson("late")}` };
    assert.equal((await web(node, "subscribe?subject=stock.*", { headers })).status, 503);
    const stream = await web(node, "subscribe?subject=stock.*", {
        headers: { ...headers, accept: "text/event-stream" },
    });
    assert.equal(stream.status, 200);
    assert.match(await stream.text(), /^retry: \d+/m);

    assert.ok((await join(node, { user: "operator", pass: "example" })).isIn);
    await addNode(t, [node], options);
    await post(node, "user.u0.news", "hello");
    await until(() => people[0].tail.includes("hello"));
    assert.ok(await say(people[0], connectLine({ ...person("u0") })), "a new token");

    await notify(backends[0], 100_000, 200, people.length); // the store still has its room
    const { last_values: store } = await condition(node);
    assert.ok(store.evicted > 0 && store.refused === 0 && store.bytes > 6 * MIB, JSON.stringify(store));
    assert.equal([...people, ...backends].filter((socket) => socket.destroyed).length, 0, node.log);
    closeAll([...people, ...backends]);
});

it("uses fewer shards by default if its memory limit is small", async (t) => {
    const config = (node, limit = "1gb") => `max_memory: ${limit}`;
    const node = await startServer({ config, args: ["--shards", "0"], killAfter: t });
    if (/node.ready.* shards=1\b/.test(node.log)) return t.skip("this machine has only one CPU");
    await node.reloadAndWait("48mb"); // the default in a container of 64 MiB
    await node.logs(/cpus.changed.* shards=1 /);
});

// --- bursts

// The sockets of the subscribers have room for the whole burst, so only the node can be late.
async function burstToEverySubscriber(t, hasRoute) {
    const users = GUIDE.slice(0, GUIDE.indexOf("last_value"));
    const nodes = [];
    await addNode(t, nodes, `max_memory: 16mb\n${users}`);
    if (hasRoute) await addNode(t, nodes, users);
    const publisher = await join(nodes.at(-1));
    const clients = await fill(async (i) => {
        const subject = `user.u${i}.news`;
        return Object.assign(await join(nodes[0], person(`u${i}`), `SUB ${subject} 1\r\n`), { subject });
    });
    const round = (size) => clients.map(({ subject }) => pub(subject, size)).join("");
    const allHave = (size) =>
        clients.every(({ destroyed, tail }) => destroyed || tail.includes(` ${size}\r\n${"x".repeat(size)}\r\n`));
    await until(async () => (await say(publisher, round(1))) && allHave(1));

    await say(publisher, round(1000).repeat(20) + round(2));
    await until(() => publisher.destroyed || allHave(2));
    assert.equal([publisher, ...clients].filter((socket) => socket.destroyed).length, 0, nodes[0].log);
    closeAll([publisher, ...clients]);
}

it("closes nobody on a full node for a burst to thousands of subscribers", (t) => burstToEverySubscriber(t, false));
it("closes nobody for such a burst from another node", (t) => burstToEverySubscriber(t, true));

it("closes nobody on a full hub for a burst to thousands of leaf nodes", async (t) => {
    const node = await startServer({
        killAfter: t,
        config: ({ leafPort }) => `max_memory: 12mb, leafnodes { listen: "127.0.0.1:${leafPort}" }`,
    });
    const publisher = await join(node);
    const leafs = [];
    t.after(() => leafs.forEach((leaf) => leaf.destroy()));
    for (;;) {
        const leaf = listen(dial(node.leafPort));
        // The members of one cluster do not get each other's subscriptions.
        leaf.write(`CONNECT {"name":"n${leafs.length}","cluster":"edge"}\r\nLS+ site.${leafs.length}\r\nPING\r\n`);
        await new Promise((resolve) => leaf.on("data", () => /PONG/.test(leaf.text) && resolve()).on("close", resolve));
        if (leaf.isClosed) break;
        leafs.push(leaf);
    }
    const round = (size) => leafs.map((_, i) => pub(`site.${i}`, size)).join("");

    await say(publisher, round(1000).repeat(20) + round(2));
    await until(
        () => publisher.destroyed || leafs.every(({ isClosed, text }) => isClosed || text.includes(" 2\r\nxx")),
    );
    assert.equal([publisher, ...leafs].filter((socket) => socket.destroyed).length, 0, `of ${leafs.length}`);
});

it("stays near its limit when bursts of small stored messages are followed by large ones", async (t) => {
    if (process.env.NATTER_SHARDS > 1) return t.skip("each shard has its own pools, so this limit suits only one");
    const node = await startMember(t, `max_memory: 32mb\n${GUIDE}`);
    const publisher = await join(node);
    const clients = await fill((i) => join(node, person(`u${i}`), `SUB user.u${i}.> 1\r\n`));
    const round = (size) => times(clients.length, (i) => pub(`user.u${i}.news`, size)).join("");

    assert.ok(await say(publisher, round(100).repeat(100) + round(1000).repeat(15) + round(10_000).repeat(2)));
    assert.ok(peakBytes(node) < 1.25 * 32 * MIB, `${peakBytes(node) / MIB} MiB`);
    closeAll([publisher, ...clients]);
});

// --- the store

it("accepts large messages and new end users when small messages have filled its store", async (t) => {
    const node = await startMember(t, `max_memory: 384mb\n${GUIDE}`);
    const backends = await Promise.all(times(4, () => join(node)));
    // The messages of rooms stay longer, and so cut the memory of evicted notifications into small holes.
    const subject = (i) => (i % 20 === 0 ? `room.${i % 4999}.ann` : `user.u${i % 19_997}.news`);
    for (let sent = 0; sent < 700_000; sent += 1000)
        await say(backends[0], times(1000, (i) => pub(subject(sent + i), 200)).join(""));
    assert.ok((await condition(node)).last_values.evicted > 0);
    for (const backend of backends.reverse()) {
        await notify(backend, 10_000, 8000, 19_997);
        await post(node, "room.7.ann", "x".repeat(8000));
    }
    t.diagnostic(`at most ${peakBytes(node) / MIB} MiB; a round trip takes ${await roundTripMs(node, backends[0])} ms`);
    assert.equal((await condition(node)).last_values.refused, 0);
    assert.ok((await join(node, person("ann"))).isIn);
    assert.doesNotMatch(node.log, /memory\.(pressure|full)/);
});

// --- stalled clients

async function stall(node, subject) {
    return (await join(node, BACKEND, `SUB ${subject} 1\r\n`)).pause();
}

it("keeps all confirmed messages at a node whose subscribers stall, and hands them on", async (t) => {
    const options = `max_memory: 64mb, write_deadline: "10m"\n${GUIDE}`;
    const [short, ...others] = await threeNodes(t, options);
    const history = async (node) =>
        (await (await web(node, "subscribe?subject=room.7.>&until=now")).text()).match(/(?<=number )\d+/g);
    await notify(await join(others[0]), 40_000, 200, 1000);
    const stalled = await Promise.all(times(8, (i) => stall(short, `flood.${i}`)));
    const publisher = await join(short);
    const confirmed = [];
    while (!short.log.includes("memory.closed")) {
        await say(publisher, times(8, (i) => pub(`flood.${i}`, 30_000)).join(""));
        await post(others[0], "room.7.ann", `number ${confirmed.length}`);
        confirmed.push(String(confirmed.length));
    }
    t.diagnostic(`${confirmed.length} confirmed messages`);
    assert.equal((await condition(short)).last_values.refused, 0);
    await until(async () => (await history(short)).length === confirmed.length);
    assert.doesNotMatch(short.log, /memory.closed kind=route/);
    stalled.forEach((socket) => socket.destroy());
    await recovers(short);

    for (const node of others) await node.stop();
    const nodes = [short];
    await addNode(t, nodes, options);
    assert.deepEqual(await history(nodes[1]), confirmed);
});

it("closes a stalled client when a reload lowers the limit, although nobody publishes any more", async (t) => {
    const node = await startMember(t, 'max_memory: 64mb, write_deadline: "10m"');
    const [, publisher] = [await stall(node, "flood"), await join(node)];
    while (!node.log.includes("slow_publishers")) await say(publisher, pub("flood", 100_000));
    await node.reloadAndWait('max_memory: 48mb, write_deadline: "10m"');
    await node.logs("memory.closed");
    await recovers(node);
    await roundTripMs(node, publisher);
});

// The node's container would have a third more than max_memory.
function assertInContainer(t, node) {
    t.diagnostic(`at most ${peakBytes(node) / MIB} MiB`);
    assert.ok(peakBytes(node) < (4 / 3) * 192 * MIB, `${peakBytes(node) / MIB} MiB`);
}

// Each stalled client has its own subject, so the clients cannot share their backlogs.
async function staysInContainer(t, { size, reloads, hasGroups }) {
    const node = await startMember(t, 'max_memory: 192mb, write_deadline: "10m"');
    const stalled = await Promise.all(times(20, (i) => stall(node, `flood.${i}${hasGroups ? " group" : ""}`)));
    const reloader = reloads && setInterval(() => node.signal("SIGHUP"), 10);
    t.after(() => clearInterval(reloader));
    const burst = times(stalled.length, (i) => pub(`flood.${i}`, size).repeat(25)).join("");
    const publishers = await Promise.all(times(4, () => join(node)));
    await until(
        async () => {
            await Promise.all(publishers.map((publisher) => say(publisher, burst)));
            return node.log.includes("memory.closed");
        },
        "the node closes a client",
        120_000,
    );
    assertInContainer(t, node);
    stalled.forEach((socket) => socket.destroy());
}

it("keeps to its limit when bursts go to stalled subscribers", (t) => staysInContainer(t, { size: 4000 }));

it("keeps to its limit when bursts go to stalled queue group members", (t) =>
    staysInContainer(t, { size: 4000, hasGroups: true }));

it("keeps to its limit while reloads stop its shards", (t) => staysInContainer(t, { size: 2000, reloads: true }));

// The sids share the messages, but each of them needs some memory for each batch.
it("keeps to its limit when one batch goes to 200,000 sids", async (t) => {
    const node = await startMember(t, "max_memory: 192mb");
    const subs = (client) => times(10_000, (i) => `SUB flood ${client * 10_000 + i}\r\n`).join("");
    const stalled = await Promise.all(times(20, async (i) => (await join(node, BACKEND, subs(i))).pause()));
    const publishers = await Promise.all(times(4, () => join(node)));
    await Promise.all(publishers.map((publisher) => say(publisher, pub("flood", 240).repeat(250))));
    await node.logs("memory.evicted");
    assertInContainer(t, node);
    stalled.forEach((socket) => socket.destroy());
});

it("keeps to its limit when short messages go to thousands of clients with different sids", async (t) => {
    const node = await startMember(t, "max_memory: 48mb");
    const readers = await fill((i) => join(node, BACKEND, `SUB flood ${i}\r\n`), 8000);
    await say(await join(node), pub("flood", 200).repeat(60));
    t.diagnostic(`at most ${peakBytes(node) / MIB} MiB with ${readers.length} clients`);
    assert.ok(peakBytes(node) < 64 * MIB, `${peakBytes(node) / MIB} MiB`);
    closeAll(readers);
});

async function keepsReaders(t, options, burst) {
    const node = await startMember(t, options);
    const readers = await fill((i) => join(node, BACKEND, `SUB flood ${i}\r\n`), 3000);
    await say(await join(node), `${burst}PUB flood 3\r\nend\r\n`);
    await until(() => readers.every(({ tail, destroyed }) => tail.includes("end") || destroyed));
    assert.equal(readers.filter(({ destroyed }) => !destroyed).length, 3000);
    assert.doesNotMatch(node.log, /memory.closed|message.lost/);
    closeAll(readers);
}

it("closes no reader when a burst of short messages goes to thousands of sids", (t) =>
    keepsReaders(t, "max_memory: 192mb", pub("flood", 200).repeat(140)));

it("shares long payloads between thousands of sids", (t) =>
    keepsReaders(t, "max_memory: 64mb", pub("flood", 4000).repeat(20)));

// The node adds a header to the empty message, which deletes the stored value.
it("shares long payloads in a batch with a deletion", (t) =>
    keepsReaders(
        t,
        "max_memory: 64mb, last_value: [flood]",
        (pub("flood", 0) + pub("flood", 4000).repeat(4)).repeat(5),
    ));

// --- clients that grow after their login

// Lets <count> clients send <text> and read nothing. The node's container would have 128 MiB.
async function survivesGrowth(t, count, text) {
    const node = await startMember(t, `max_memory: 96mb, write_deadline: "10m"\n${GUIDE}`);
    const backend = await join(node);
    await say(backend, times(100, (i) => pub(`stock.${i}`, 2000)).join(""));
    const readers = times(500, (i) => `SUB $SYS.READ.ALL.room.${i} ${i}\r\n`).join("");
    const idle = await Promise.all(times(10, () => join(node, BACKEND, readers)));
    assert.doesNotMatch(idle[0].tail, /ERR|error/);
    const growing = await fill(() => join(node), count);
    assert.equal(growing.length, count);
    await Promise.all(growing.map((socket) => new Promise((resolve) => socket.pause().write(text, resolve))));
    await until(() => node.log.includes("memory.evicted") || peakBytes(node) > 128 * MIB);
    await until(async () => (await condition(node)).memory_used < 112 * MIB || peakBytes(node) > 128 * MIB);
    for (const socket of [backend, ...idle]) assert.ok(await say(socket), "an idle client was closed");
    const closed = (await node.metrics()).match(/^natter_memory_closed_connections_total (\d+)/m)?.[1];
    t.diagnostic(`at most ${peakBytes(node) / MIB} MiB; ${closed} of ${count} closed`);
    assert.ok(peakBytes(node) < 128 * MIB, `${peakBytes(node) / MIB} MiB`);
    assert.ok(closed > 0 && closed < 0.85 * count, `${closed} closed`);
    growing.forEach((socket) => socket.destroy());
    await recovers(node);
}

it("evicts clients that stop within a message", (t) => survivesGrowth(t, 2400, pub("a", 64_000).slice(0, 63_000)));

it("evicts many clients that hold little each", (t) => survivesGrowth(t, 9000, pub("a", 16_000).slice(0, 15_000)));

it("evicts clients with unread requests for stored values", (t) =>
    survivesGrowth(
        t,
        140,
        `SUB inbox.* 1\r\n${`PUB $SYS.REQ.LAST_VALUE inbox.${"x".repeat(3900)} 7\r\nstock.*\r\n`.repeat(256)}`,
    ));

// --- legitimate clients under memory pressure

// Limits a socket to about 4 MB/s.
function readSlowly(socket) {
    return socket.on("data", (data) => {
        socket.pause();
        setTimeout(() => socket.resume(), data.length / 4000);
    });
}

it("closes slow subscribers instead of stalling the route that feeds them", async (t) => {
    const nodes = [];
    await addNode(t, nodes, "max_memory: 128mb");
    await addNode(t, nodes, "");
    const readers = await Promise.all(times(5, (i) => join(nodes[0], {}, `SUB flood.${i} 1\r\n`)));
    const bystander = await join(nodes[0], {}, "SUB other 1\r\n");
    const publisher = await join(nodes[1]);
    await until(
        async () =>
            (await say(publisher, times(5, (i) => `PUB flood.${i} 5\r\nfirst\r\n`).join(""))) &&
            readers.every(({ tail }) => tail.includes("first")),
    );
    readers.forEach(readSlowly);
    while (!nodes[0].log.includes("memory.closed")) {
        await say(publisher, times(5, (i) => pub(`flood.${i}`, 1000).repeat(200)).join(""));
        const [{ pending_size: pending }] = (await nodes[1].page("routez")).routes;
        assert.ok(pending < 100 * MIB, `${pending} bytes wait for the route`);
    }
    await say(publisher, "PUB other 3\r\nend\r\n");
    await until(() => bystander.tail.includes("end"));
    for (const node of nodes) assert.doesNotMatch(node.log, /memory.closed kind=route|cluster.left/, node.log);
});

// Each message arrives alone, so it is the only one in the block that the node reads it into.
for (const size of [5000, 17_000, 40_000, 66_000]) {
    it(`needs at most about twice the size of a backlog of messages with ${size} bytes`, async (t) => {
        const node = await startMember(t, 'max_memory: 1gb, write_deadline: "10m"');
        const reader = (await join(node, { name: "paused" }, "SUB feed 1\r\n")).pause();
        const publisher = await join(node);
        for (let sent = 0; sent < 30 * MIB; sent += size) assert.ok(await say(publisher, pub("feed", size)));
        const { pending_bytes: pending } = (await node.page("connz")).connections.find(({ name }) => name === "paused");
        const { memory_used: used } = await condition(node);
        t.diagnostic(`${used} bytes for ${pending}`);
        assert.ok(pending > 15 * MIB && used < 2.1 * pending + 16 * MIB, `${used} bytes for ${pending}`);
        reader.destroy();
    });
}

// Returns a node whose memory is so full of jobs that it slows down publishers.
async function nodeWithBackpressure(t, options, prepare) {
    const node = await startMember(
        t,
        `max_memory: 64mb, write_deadline: "10m", ${options}
        work_queues: [ { subject: jobs, group: workers, max_pending: 1gb, max_wait: 10m } ]`,
    );
    const publisher = await join(node);
    await prepare?.(publisher);
    while (!node.log.includes("slow_publishers")) await say(publisher, pub("jobs", 100_000));
    return node;
}

it("slows only publishers whose subscribers all lag", async (t) => {
    const node = await nodeWithBackpressure(t, "");
    const [client, publisher] = [await join(node), await join(node)];
    const reader = readSlowly(await join(node, { name: "slow" }, "SUB flood 1\r\n"));
    while ((await node.page("varz")).stalled_clients === 0) await say(publisher, pub("flood", 10_000).repeat(50));
    const { pending_bytes: pending } = (await node.page("connz")).connections.find(({ name }) => name === "slow");
    assert.ok(pending < 6 * MIB, `${pending} bytes; from 8 MiB the subscriber would be behind without memory pressure`);
    await say(publisher);
    await roundTripMs(node, client);
    reader.destroy();
});

it("sends a new subscriber its history during sustained backpressure", async (t) => {
    const node = await nodeWithBackpressure(t, 'last_value: [ { subject: "room.>", history: 1000 } ]', (publisher) =>
        say(publisher, pub("room.7", 8000).repeat(1000)),
    );
    const stalled = await Promise.all(times(100, () => join(node)));
    stalled.forEach((socket) => socket.pause().write("SUB $SYS.READ.ALL.room.7 1\r\n"));
    await until(async () => (await node.page("varz")).out_bytes > 40 * MIB);
    const begin = Date.now();
    const history = await (await web(node, "subscribe?subject=room.7&until=now")).text();
    assertInTime(Date.now() - begin, 5000);
    t.diagnostic(`8 MB of history took ${Date.now() - begin} ms`);
    assert.equal(history.match(/x{8000}/g).length, 1000, node.log);
    assert.doesNotMatch(node.log, /action=none|memory.evicted/);
    stalled.forEach((socket) => socket.destroy());
});

it("does not close a publisher that backpressure stops within a large message", async (t) => {
    const node = await nodeWithBackpressure(t, "");
    const publisher = await join(node);
    while ((await condition(node)).memory_used < 0.95 * 64 * MIB) assert.ok(await say(publisher, pub("jobs", 900_000)));
    assert.ok(await say(publisher, pub("jobs", 900_000).repeat(2)));
});

it("does not take a client for stalled while its rate limit delays a large message", async (t) => {
    const limited = { user: "limited", pass: "example" };
    const node = await nodeWithBackpressure(
        t,
        `authorization { users: [ { user: backend, password: example }
        { user: limited, password: example, limits { max_bytes_per_second: 30kb } } ] }`,
    );
    assert.ok(await say(await join(node, limited), pub("a", 150_000).repeat(2)));
});

it("keeps to its limit when a work queue may hold more than the memory", async (t) => {
    const node = await nodeWithBackpressure(t, "");
    const publisher = await join(node);
    const isHeldBack = async () => (await node.page("varz")).stalled_clients > 10;
    for (let sent = 0; sent < 500 && !(await isHeldBack()); sent++) await say(publisher, pub("jobs", 100_000));
    assert.ok(peakBytes(node) < 80 * MIB, `${peakBytes(node) / MIB} MiB`);
});

// --- subscriptions

const subscribe = (prefix, count) => times(count, (i) => `SUB ${prefix}.${i} ${prefix}.${i}\r\n`).join("");

it("closes a client that leaks subscriptions, but no route and no other client", async (t) => {
    const nodes = await threeNodes(t, "max_memory: 128mb");
    const honest = await Promise.all(
        [...nodes, nodes[0]].map((node, i) => join(node, {}, subscribe(`honest.${i}`, 5000))),
    );
    const leaker = await join(nodes[0]);
    let count = 0;
    while (count < 1_000_000 && (await say(leaker, subscribe(`leak.${count}`, 10_000)))) count += 10_000;
    t.diagnostic(`closed after ${count} subscriptions`);
    assert.ok(leaker.destroyed);

    await Promise.all(nodes.map(recovers));
    for (const node of nodes) assert.doesNotMatch(node.log, /memory.closed/);
    assert.ok(honest.every((socket) => !socket.destroyed));
    assertInTime(await roundTripMs(nodes[0], await join(nodes[0])), 1);
});

it("refuses further subscriptions when many clients leak a little", async (t) => {
    const node = await startMember(t, "max_memory: 64mb");
    const fleet = await Promise.all(times(200, () => join(node)));
    for (let round = 0; round < 100 && !/maximum subscriptions/.test(fleet[0].tail); round++)
        for (const [i, socket] of fleet.entries()) assert.ok(await say(socket, subscribe(`leak.${i}.${round}`, 20)));
    assert.match(fleet[0].tail, /maximum subscriptions exceeded/);
    await node.logs("memory.subscription_refused");
    closeAll(fleet);
    await until(async () => !(await condition(node)).memory_full);
});
