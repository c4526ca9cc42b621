"use strict";
// The backlog for a hung node or leaf node must not make a node that is nearly full of browsers close any of them.

const assert = require("node:assert/strict");
const { it } = require("node:test");
const { clusterBlock, startNode, until } = require("../../support/harness");
const { BACKEND, GUIDE, fill, join, notify, person, pub, say } = require("../../support/js/memory.js");

const MEMORY_BYTES = 64 * 2 ** 20;
const MESSAGE_BYTES = 2000;

// The link must stay open, so that its backlog does.
const PATIENT = 'ping_interval: "10m"';
const USERS = `${GUIDE.slice(0, GUIDE.indexOf("last_value"))}\nwrite_deadline: "10m"`;

const ROUTE = {
    accepting: (node) => clusterBlock(node, [], PATIENT),
    dialling: (node, full) => clusterBlock(node, [full.routePort], PATIENT),
    linkOf: async (node) => (await node.page("routez")).routes[0],
};
const LEAF = {
    accepting: (node) => `leafnodes { listen: "127.0.0.1:${node.leafPort}" }`,
    dialling: (_, full) => `leafnodes {
        remotes: [ { url: "nats-leaf://backend:example@127.0.0.1:${full.leafPort}" } ] }`,
    linkOf: async (node) => (await node.page("leafz")).leafs[0],
};

// The feed goes to the subjects of at most <usersMax> end users, in turn.
async function assertDropsInsteadOfClosing(t, { accepting, dialling, linkOf }, usersMax) {
    const start = (options) => startNode(options, undefined, { killAfter: t });
    const full = await start((node) => `max_memory: ${MEMORY_BYTES}\n${USERS}\n${accepting(node)}`);
    const hung = await start((node) => `${USERS}\n${dialling(node, full)}`);
    const [backend, remote] = [await join(full), await join(hung, BACKEND, "SUB user.> 1\r\n")];
    await until(async () => (await say(backend, pub("user.probe.news", 0))) && remote.tail.includes("probe"));

    const subscriptions = (i) =>
        Array.from({ length: 20 }, (_, k) => `SUB user.u${i}.${k ? `topic${k}` : ">"} ${k}\r\n`).join("");
    const browsers = await fill((i) => join(full, person(`u${i}`), subscriptions(i)));
    t.after(() => [backend, remote, ...browsers].forEach((socket) => socket.destroy()));
    assert.ok(browsers.length > 1000, `only ${browsers.length} browsers`);
    assert.ok((await full.page("varz")).natter.memory_used > 0.6 * MEMORY_BYTES, "the node is not nearly full");

    const users = Math.min(browsers.length, usersMax);
    await notify(backend, users, MESSAGE_BYTES, users); // the feed is already running when the other node hangs
    hung.signal("SIGSTOP");
    await notify(backend, MEMORY_BYTES / MESSAGE_BYTES, MESSAGE_BYTES, users);

    const answers = await Promise.all([backend, ...browsers].map((socket) => say(socket)));
    const closed = answers.filter((isOpen) => !isOpen).length;
    const log = full.log.replace(/.*memory\.closed kind=client.*\n/g, "").slice(-3000);
    assert.equal(closed, 0, `${closed} of ${answers.length} clients were closed\n${log}`);
    const link = await linkOf(full);
    assert.ok(link?.dropped_msgs > 0, `the link is ${JSON.stringify(link)}\n${log}`);
    const { memory_used: used } = (await full.page("varz")).natter;
    t.diagnostic(`${browsers.length} browsers; ${link.dropped_msgs} messages dropped; ${used} bytes in use`);
}

it("a full node drops messages for a hung node, and closes no client", (t) =>
    assertDropsInsteadOfClosing(t, ROUTE, 100));

it("a full node drops messages for a hung leaf node, and closes no client", (t) =>
    assertDropsInsteadOfClosing(t, LEAF, 100));

// The node then also fills its caches, so less memory is left for the backlog.
it("a full node closes no client if the feed for a hung node has a subject for each browser", (t) =>
    assertDropsInsteadOfClosing(t, ROUTE, Infinity));
