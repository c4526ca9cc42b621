"use strict";
// A message is stored by the node at which it enters the cluster, in the publisher's account. Every other path delivers
// it live.
//
// With NATTER_NATS_SERVER, the path of a nats-server, only the tests with that server run.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { randomUUID } = require("node:crypto");
const { once } = require("node:events");
const http = require("node:http");
const net = require("node:net");
const readline = require("node:readline");
const { connect } = require("nats");
const mqtt = require("../../support/js/mqtt.js");
const { dial, startServer, until } = require("../../support/harness");

const natsServer = process.env.NATTER_NATS_SERVER;
const itAlone = natsServer ? () => {} : it;
const otherServer = natsServer ? "a nats-server" : "a node without the rule";

const RULES = `last_value: [ { subject: "chat.*", history: 100 }, "price.*"
    { subject: "online.*", presence: true, grace: "100ms" } ]`;
const RETAIN = { retain: true };

// --- servers

// Starts a server with a NATS client, <nc>. <peer> is another server of its <cluster>, and <hubPort> a leaf port.
// <remote> has further options for the connection to that hub. The client connects when <isUp>() is true.
async function start(t, { cluster, peer, hubPort, remote = "", isUp, options = RULES, program, user } = {}) {
    const config = (node) => `${options}
        http: "127.0.0.1:${node.httpPort}"
        ${
            program
                ? ""
                : `mqtt { listen: "127.0.0.1:${node.mqttPort}" }
                          websocket { listen: "127.0.0.1:${node.websocketPort}", no_tls: true, http: true }`
        }
        ${
            cluster
                ? `cluster { name: ${cluster}, listen: "127.0.0.1:${node.routePort}"
                               routes: [ ${peer ? `"nats://127.0.0.1:${peer.routePort}"` : ""} ] }`
                : ""
        }
        leafnodes { ${
            hubPort
                ? `remotes: [ { url: "nats://127.0.0.1:${hubPort}"\n ${remote} } ]`
                : `listen: "127.0.0.1:${node.leafPort}", no_advertise: true`
        } }`;
    const server = Object.assign(await startServer({ config, program, killAfter: t }), { t });
    if (hubPort) await untilLeafConnections(server, 1);
    if (isUp) await until(isUp);
    server.nc = await connect({ servers: server.address, user, pass: user && "x", reconnect: false });
    t.after(() => server.nc.close());
    if (peer) await untilConnected(server, peer);
    return server;
}

async function startPair(t, cluster, more) {
    const first = await start(t, { cluster, ...more });
    return [first, await start(t, { cluster, peer: first, ...more })];
}

const untilLeafConnections = (server, count) => until(async () => (await server.page("leafz")).leafnodes === count);

// Waits until <to> has all that the client of <from> has published, and <from> knows the interest of <to>.
async function untilFlows(from, to) {
    const subject = `probe.${randomUUID()}`;
    const sub = to.nc.subscribe(subject, { callback: () => {} });
    await until(() => {
        from.nc.publish(subject);
        return sub.getReceived() > 0;
    }, "a message arrives");
    sub.unsubscribe();
}

async function untilConnected(server, ...others) {
    for (const other of others) await Promise.all([untilFlows(server, other), untilFlows(other, server)]);
}

const metric = async (node, name) => Number((await node.metrics()).match(new RegExp(`^${name}\\S* (\\d+)`, "m"))[1]);
const reportsProblem = async (node) =>
    JSON.stringify((await node.page("varz")).natter.problems).includes("last_value.not_stored");

// --- clients

// Opens a resumable subscription, and waits until it is live. <seen> has the payloads, and the names of other events.
async function read(node, query, { user, id } = {}) {
    const headers = id ? { "Last-Event-ID": id } : {};
    const options = { host: "127.0.0.1", port: node.websocketPort, agent: false, auth: user && `${user}:x`, headers };
    const [response] = await once(
        http.get({ ...options, path: `/subscribe?${query}` }).on("error", () => {}),
        "response",
    );
    const reader = { seen: [], withId: [], id, close: () => response.destroy() };
    reader.sees = (text) => until(() => reader.seen.includes(text), `the reader gets ${text}`);
    node.t.after(reader.close);
    readline
        .createInterface(response)
        .on("error", () => {})
        .on("line", (line) => {
            const message = JSON.parse(line);
            reader.id = message.id ?? reader.id;
            if (message.id && !message.event) reader.withId.push(message.data);
            if (["gap", "deleted", "live", undefined].includes(message.event))
                reader.seen.push(message.event ?? message.data);
        });
    await reader.sees("live");
    return reader;
}

// Returns what a new subscription gets before it is live.
async function stored(node, subject, options) {
    const reader = await read(node, `subject=${subject}`, options);
    reader.close();
    return reader.seen.slice(0, reader.seen.indexOf("live"));
}

const untilStored = (node, subject, expected, options) =>
    until(async () => {
        assert.deepEqual(await stored(node, subject, options), expected);
        return true;
    }, `${expected}`);

async function device(node, options) {
    const client = await mqtt.connect(node.mqttPort, options);
    node.t.after(() => client.close());
    return client;
}

// Returns the retained messages below "status". A live message follows them, and marks their end.
async function retained(node) {
    const [client, end, found] = [await device(node), `end/${randomUUID()}`, []];
    await client.subscribe(end);
    await client.subscribe("status/#");
    client.publish(end, "end");
    for (let m; (m = await client.next()).topic !== end;) if (m.retain) found.push(`${m.topic}=${m.payload}`);
    client.close();
    return found.sort();
}

const untilRetained = (node, expected) =>
    until(async () => {
        assert.deepEqual(await retained(node), expected);
        return true;
    }, `${expected}`);

// --- messages that enter the cluster at one node

it(`a hub stores each message of a leaf node once, if that is ${otherServer}`, async (t) => {
    const hubs = await startPair(t, "hub");
    const leaf = await start(t, { hubPort: hubs[0].leafPort, options: "", program: natsServer });
    await untilConnected(leaf, ...hubs);
    const reader = await read(hubs[0], "subject=chat.*");
    leaf.nc.publish("chat.a", "one");
    await reader.sees("one");
    reader.close();
    for (const [subject, body] of [
        ["chat.a", "two"],
        ["price.a", "old"],
        ["price.a", "new"],
    ])
        leaf.nc.publish(subject, body);
    for (const hub of [...hubs, await start(t, { cluster: "hub", peer: hubs[0] })]) {
        await untilStored(hub, "price.*", ["new"]);
        await untilStored(hub, "chat.*", ["one", "two"]);
        assert.deepEqual(await stored(hub, "chat.*", { id: reader.id }), ["two"]);
        assert.equal(await reportsProblem(hub), false);
    }
});

it(`a single leaf node stores what its hub sends, if that is ${otherServer}`, async (t) => {
    const hub = await start(t, { options: "", program: natsServer });
    const leaf = await start(t, { hubPort: hub.leafPort });
    await untilConnected(leaf, hub);
    for (const [subject, body] of [
        ["chat.a", "one"],
        ["chat.a", "two"],
        ["price.a", "new"],
    ])
        hub.nc.publish(subject, body);
    await untilStored(leaf, "price.*", ["new"]);
    await untilStored(leaf, "chat.*", ["one", "two"]);
    if (!natsServer) {
        (await device(hub)).publish("status/a", "on", RETAIN);
        await untilRetained(leaf, ["status/a=on"]);
    }
    assert.equal(await reportsProblem(leaf), false);
});

// --- messages that reach several nodes

async function expectOnlyLiveDelivery(source, nodes) {
    await untilConnected(source, ...nodes);
    nodes[0].nc.publish("price.a", "old");
    nodes[0].nc.publish("chat.other", "before");
    for (const node of nodes) await untilStored(node, "chat.other", ["before"]);
    for (const node of nodes) await untilStored(node, "price.*", ["old"]);
    const readers = await Promise.all(nodes.map((node) => read(node, "subject=chat.a&subject=price.*&values=false")));
    const bystander = await read(nodes[0], "subject=chat.other");
    const before = readers[0].id;

    source.nc.publish("chat.a", "one");
    source.nc.publish("price.a", "new");
    for (const [i, node] of nodes.entries()) {
        await readers[i].sees("new");
        await readers[i].sees("gap");
        const messages = readers[i].seen.filter((text) => text !== "gap");
        assert.deepEqual([messages, readers[i].withId], [["live", "one", "new"], []]);
        assert.deepEqual(await stored(node, "chat.a", { id: before }), ["gap"]);
        assert.deepEqual([await stored(node, "chat.a"), await stored(node, "price.*")], [[], []]);
        assert.equal(await metric(node, "natter_last_values_refused_total"), 2);
        await until(() => reportsProblem(node));
        await node.logs(/last_value\.not_stored account="\$G" subject="chat\.a" peer="\S+"/);
    }

    nodes[0].nc.publish("chat.other", "after");
    await bystander.sees("after");
    assert.deepEqual(bystander.seen, ["before", "live", "after"]);
    for (const node of nodes) assert.deepEqual(await stored(node, "chat.other", { id: bystander.id }), []);
    return before;
}

it(`a message from ${otherServer} in the cluster is only delivered, with a gap, and drops the old value`, async (t) => {
    const nodes = await startPair(t, "east");
    const source = await start(t, { cluster: "east", peer: nodes[0], options: "", program: natsServer });
    const id = await expectOnlyLiveDelivery(source, nodes);
    const later = await start(t, { cluster: "east", peer: nodes[0] });
    assert.deepEqual(await stored(later, "chat.a", { id }), ["gap"]);
});

it("a message from a hub to a leaf cluster is only delivered, with a gap, and drops the old value", async (t) => {
    const hub = await start(t, natsServer ? { options: "", program: natsServer } : {});
    await expectOnlyLiveDelivery(hub, await startPair(t, "site", { hubPort: hub.leafPort }));
});

// It cannot tell a crash from a partition, in which the other side would store the same messages.
itAlone("a node that has lost the rest of its leaf cluster does not store the messages of its hub", async (t) => {
    const hub = await start(t);
    const [node, other] = await startPair(t, "site", { hubPort: hub.leafPort });
    await other.kill();
    await until(async () => (await node.page("routez")).num_routes === 0);
    await untilConnected(node, hub);
    const reader = await read(node, "subject=chat.*");
    hub.nc.publish("chat.a", "from the hub");
    await reader.sees("from the hub");
    node.nc.publish("chat.a", "local");
    await untilStored(node, "chat.*", ["local"]);
});

itAlone("a cluster of MQTT leaf nodes reports no problem for statuses and wills", async (t) => {
    const hub = await start(t, { options: "" });
    const site = await startPair(t, "site", { hubPort: hub.leafPort, options: "" });
    const places = { a: site[0], b: site[1], hub, other: await start(t, { hubPort: hub.leafPort, options: "" }) };
    for (const node of site) await untilConnected(node, hub, places.other);
    const watchers = await Promise.all(site.map((node) => device(node)));
    for (const watcher of watchers) await watcher.subscribe("status/#");
    const expectEverywhere = async (text) => {
        for (const watcher of watchers) {
            const { topic, payload } = await watcher.next();
            assert.equal(`${topic}=${payload}`, text);
        }
    };

    for (const [name, node] of [...Object.entries(places), ...Object.entries(places)]) {
        const topic = `status/${name}`;
        const client = await device(node, { will: { topic, payload: "off", retain: true } });
        client.publish(topic, "on", RETAIN);
        await expectEverywhere(`${topic}=on`);
        client.close();
        await expectEverywhere(`${topic}=off`);
    }
    await untilRetained(
        hub,
        Object.keys(places).map((name) => `status/${name}=off`),
    );
    for (const node of site) {
        assert.deepEqual(await retained(node), ["status/a=off", "status/b=off"]);
        assert.equal(await reportsProblem(node), false);
        assert.doesNotMatch(node.log, /not_stored/);
    }

    (await device(hub)).publish("status/a", "from the hub", RETAIN);
    for (const node of site) {
        await until(() => reportsProblem(node));
        assert.deepEqual(await retained(node), ["status/b=off"]);
    }
});

// --- nothing is replicated across a leaf connection

// Returns a proxy for the leaf port of its <hub>, which the caller can replace.
async function leafProxy(hub) {
    const sockets = [];
    const link = { hub, isCut: false };
    const proxy = net.createServer((near) => {
        if (link.isCut) return near.destroy();
        const far = dial(link.hub.leafPort);
        for (const [from, to] of [
            [near, far],
            [far, near],
        ])
            from.on("error", () => {})
                .on("close", () => to.destroy())
                .pipe(to);
        far.on("data", (data) => (link.hasFence ||= data.includes('"fence"')));
        sockets.push(near);
    });
    await once(proxy.listen(0, "127.0.0.1").unref(), "listening");
    link.port = proxy.address().port;
    link.cut = async (leaf) => {
        link.isCut = true;
        for (const socket of sockets) socket.destroy();
        for (const node of [link.hub, leaf]) await untilLeafConnections(node, 0);
    };
    return link;
}

// Waits until the reader has all that its node had released before the call.
async function flush(node, reader, subject) {
    const text = randomUUID();
    node.nc.publish(subject, text);
    await reader.sees(text);
}

const countGaps = (reader) => reader.seen.filter((text) => text === "gap").length;

for (const side of ["hub", "leaf node"]) {
    it(`a leaf outage gives a gap at the ${side} for what it gets from ${natsServer ? otherServer : "a node"}`, async (t) => {
        const other = natsServer ? { options: "", program: natsServer } : {};
        const hub = await start(t, side === "hub" ? {} : other);
        const link = await leafProxy(hub);
        const leaf = await start(t, {
            hubPort: link.port,
            ...(side === "hub" ? other : { remote: 'deny_imports: "chat.local"' }),
        });
        const [here, there] = side === "hub" ? [hub, leaf] : [leaf, hub];
        await untilConnected(leaf, hub);
        const [live, local] = [await read(here, "subject=chat.a"), await read(here, "subject=chat.local")];

        await link.cut(leaf);
        await live.sees("gap");
        const duringOutage = await read(here, "subject=chat.a");
        const { id } = duringOutage;
        there.nc.publish("chat.a", "missed");
        await there.nc.flush();
        link.isCut = false;
        await duringOutage.sees("gap");
        assert.deepEqual(await stored(here, "chat.a", { id }), ["gap"]);

        // The reader gets all messages that are published after the gap.
        there.nc.publish("chat.a", "after");
        await duringOutage.sees("after");
        assert.deepEqual(duringOutage.seen, ["live", "gap", "after"]);
        await flush(here, local, "chat.local");
        assert.equal(countGaps(local) > 0, side === "hub"); // only the leaf node denies that subject
    });
}

itAlone("a leaf node that starts, moves to another node of its hub and stops causes no gap", async (t) => {
    const hubs = await startPair(t, "hub", { options: `${RULES}, drain_timeout: 5s` });
    const atHub = await read(hubs[1], "subject=chat.*");
    const link = await leafProxy(hubs[0]);
    const leaf = await start(t, { hubPort: link.port, isUp: () => link.hasFence });
    await untilConnected(leaf, ...hubs);
    const atLeaf = await read(leaf, "subject=chat.*");

    link.hub = hubs[1];
    await hubs[0].nc.close();
    await hubs[0].stop();
    await leaf.logs("Handed Over");
    await untilConnected(leaf, hubs[1]);
    await flush(hubs[1], atLeaf, "chat.a");
    await leaf.stop();
    await untilLeafConnections(hubs[1], 0);
    await flush(hubs[1], atHub, "chat.a");
    assert.deepEqual([countGaps(atHub), countGaps(atLeaf)], [0, 0]);
});

itAlone("after a leaf outage, values stay stale until they are published again", async (t) => {
    const hub = await start(t);
    const link = await leafProxy(hub);
    const leaf = await start(t, { hubPort: link.port });
    const exchangePrices = (body) => {
        hub.nc.publish("price.hub", body);
        leaf.nc.publish("price.leaf", body);
    };
    const prices = async () => [...(await stored(leaf, "price.hub")), ...(await stored(hub, "price.leaf"))].join();
    await untilConnected(leaf, hub);
    exchangePrices("old");
    await until(async () => (await prices()) === "old,old");

    await link.cut(leaf);
    exchangePrices("missed");
    await untilStored(hub, "price.hub", ["missed"]);
    await untilStored(leaf, "price.leaf", ["missed"]);
    link.isCut = false;
    await untilConnected(leaf, hub);
    assert.equal(await prices(), "old,old");
    exchangePrices("new");
    await until(async () => (await prices()) === "new,new");
});

itAlone("presence lasts only for its grace time on the other side of a leaf connection", async (t) => {
    const hub = await start(t);
    const leaf = await start(t, { hubPort: hub.leafPort });
    await untilConnected(leaf, hub);
    for (const [here, there, subject] of [
        [leaf, hub, "online.ann"],
        [hub, leaf, "online.bob"],
    ]) {
        const reader = await read(there, `subject=${subject}`);
        here.nc.publish(subject, "yes");
        await reader.sees("deleted");
        assert.deepEqual(reader.seen, ["live", "yes", "deleted"]);
        assert.deepEqual([await stored(here, subject), await stored(there, subject)], [["yes"], []]);
    }
});

// --- imports

const ACCOUNTS = `accounts {
    A { users: [ { user: a, password: x } ], ${RULES}
        exports: [ { stream: "*.*" }, { service: "chat.*" } ] }
    B { users: [ { user: b, password: x } ]
        imports: [ { stream: { account: A, subject: "*.*" }, prefix: a }
                   { service: { account: A, subject: "chat.b" }, to: say } ] } }`;

itAlone("a stream import delivers only live messages, without ids or notices", async (t) => {
    const node = await start(t, { options: ACCOUNTS, user: "a" });
    const own = await read(node, "subject=*.*", { user: "a" });
    const member = await connect({ servers: node.address, user: "a", pass: "x" });
    t.after(() => member.close());
    node.nc.publish("chat.a", "old");
    node.nc.publish("price.a", "old price");
    await own.sees("old price");
    const importer = await read(node, "subject=a.*.*", { user: "b" });
    member.publish("online.ann", "yes");
    await importer.sees("yes");
    await member.close();
    await own.sees("deleted");
    node.nc.publish("chat.a", "new");
    await importer.sees("new");
    assert.deepEqual([importer.seen.filter((text) => text !== "live"), importer.withId], [["yes", "new"], []]);
});

itAlone("a service import feeds the history of the other account", async (t) => {
    const node = await start(t, { options: ACCOUNTS, user: "b" });
    node.nc.publish("say", "one");
    node.nc.publish("say", "two");
    await untilStored(node, "chat.b", ["one", "two"], { user: "a" });
});
