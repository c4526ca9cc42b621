"use strict";
// Every node of a cluster has the same values and history messages, also through upgrades and failures.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { once } = require("node:events");
const http = require("node:http");
const net = require("node:net");
const readline = require("node:readline");
const { clusterBlock, freePort, joinRaw, startNode, until } = require("../../support/harness");
const { Operator } = require("../../support/js/operator.js");
const { accountWithUsers, login, operatorServer } = require("../../support/js/resolvers.js");
const { tokenEntry, tokenOf } = require("../../support/js/tokens.js");

const RULES = `last_value: [ { subject: "chat.*", history: 1000 }, { subject: "typing.*", history: 5, max_age: "50ms" }
    { subject: "online.*", presence: true, grace: "10ms" } ]`;
const CHAT = "subject=chat.*";

const numbers = (count, first = 0) => Array.from({ length: count }, (_, i) => String(first + i));
const metric = async (node, name) => Number((await node.metrics()).match(new RegExp(`^${name}\\S* (\\d+)`, "m"))[1]);

// --- nodes

async function waitForCluster(nodes) {
    for (const node of nodes)
        await until(
            async () => (await node.page("routez")).num_routes === nodes.length - 1 && (await node.fetch("readyz")).ok,
        );
}

const singleNode = (t, options, args) => startNode(options, "no_tls: true, http: true", { stopAfter: t, args });

// Returns a function that starts a node with routes to some others.
const members = (t, args) => (others) =>
    singleNode(
        t,
        (node) =>
            `${RULES}\n${clusterBlock(
                node,
                others.map(({ routePort }) => routePort),
            )}`,
        args,
    );

// Adds nodes to the list <nodes>, and returns that list when all are ready.
async function grow(nodes, count, start) {
    for (let i = 0; i < count; i++) nodes.push(await start(nodes));
    await waitForCluster(nodes);
    return nodes;
}

// Replaces the oldest node: one step of a rolling upgrade.
async function replaceOldest(nodes, start) {
    await nodes.shift().stop();
    await grow(nodes, 1, start);
}

// Returns two nodes. Their route delays the bytes in each direction by <delayMs>.
async function distantNodes(t, delayMs) {
    const first = await members(t)([]);
    const proxy = net.createServer({ noDelay: true }, (near) => {
        const far = net.connect({ port: first.routePort, host: "127.0.0.1", noDelay: true });
        for (const [from, to] of [
            [near, far],
            [far, near],
        ])
            from.on("error", () => {})
                .on("close", () => to.destroy())
                .on("data", (data) => setTimeout(() => to.write(data), delayMs));
    });
    await once(proxy.listen(0, "127.0.0.1").unref(), "listening");
    return grow([first], 1, () => members(t)([{ routePort: proxy.address().port }]));
}

// --- clients

// Each request has its own connection, so the requests reach all shards.
async function request(node, method, path, headers, body) {
    const sent = http.request({ host: "127.0.0.1", port: node.websocketPort, agent: false, method, path, headers });
    const [response] = await once(sent.on("error", () => {}).end(body), "response");
    return response;
}

const post = async (node, subject, body, headers) =>
    (await request(node, "POST", `/publish/${subject}`, headers, body)).resume();

// Publishes one body after another, at the nodes in turn. On a busy machine, all other nodes may be late.
async function say(nodes, bodies, subject = "chat.ann") {
    for (const [i, body] of bodies.entries())
        assert.match(`${(await post(nodes[i % nodes.length], subject, body)).statusCode}`, /20[24]/);
}

// Opens a stream, and waits until it is live. <seen> has the data of each message, and the name of each other event.
async function openPage(node, query, headers) {
    const response = await request(node, "GET", `/subscribe?${query}`, headers);
    assert.equal(response.statusCode, 200);
    const page = {
        seen: [],
        close: () => response.destroy(),
        sees: (text) => until(() => page.seen.includes(text), `the page gets ${text}`),
    };
    readline
        .createInterface(response)
        .on("error", () => {})
        .on("line", (line) => {
            const { event, data, id } = JSON.parse(line);
            page.id = id ?? page.id;
            if (["gap", "reset", "deleted", "live", undefined].includes(event)) page.seen.push(event ?? data);
        });
    await page.sees("live");
    return page;
}

// Returns a browser that has closed when it became live.
async function visit(...args) {
    const page = await openPage(...args);
    page.close();
    return page;
}

const since = ({ id }) => ({ "Last-Event-ID": id });

async function expectHistory(nodes, bodies, headers) {
    for (const node of nodes) assert.deepEqual((await visit(node, CHAT, headers)).seen, [...bodies, "live"]);
}

// --- histories

it("a new node has the whole history when it is ready", async (t) => {
    const nodes = await grow([], 1, members(t));
    await say(nodes, numbers(20));
    await expectHistory(await grow(nodes, 1, members(t)), numbers(20));
});

it("a rolling upgrade of nodes with 12 shards keeps the history, and causes no gap", async (t) => {
    const start = members(t, ["--shards", 12]);
    const nodes = await grow([], 3, start);
    await say(nodes, numbers(40));
    for (const sent of [40, 80, 120]) {
        const page = await visit(nodes[0], CHAT);
        await say(nodes, numbers(40, sent));
        await replaceOldest(nodes, start);
        await expectHistory(nodes, numbers(40, sent), since(page));
    }
    await expectHistory(nodes, numbers(160));
});

it("an expiry on another subject causes no gap", async (t) => {
    const node = await singleNode(t, RULES);
    await say([node], ["before"]);
    const page = await visit(node, CHAT);
    const watcher = await openPage(node, "subject=typing.*");
    await say([node], numbers(3), "typing.bob");
    await watcher.sees("deleted");
    await say([node], ["after"]);
    await expectHistory([node], ["after"], since(page));
});

it("a returning browser gets a new list without the end user who has left", async (t) => {
    const [first, second] = await grow([], 2, members(t));
    const join = (node, name) => openPage(node, `subject=online.*&presence=online.${name}&presence_value=${name}`);
    const [bob, eve] = [await join(first, "bob"), await join(second, "eve")];
    const page = await openPage(first, `${CHAT}&subject=online.*`);
    await Promise.all([page.sees("bob"), eve.sees("bob")]);
    page.close();
    bob.close();
    await eve.sees("deleted");
    assert.deepEqual((await visit(second, `${CHAT}&subject=online.*`, since(page))).seen, ["reset", "eve", "live"]);
});

// --- confirmations

it("confirmed messages keep their order, at whichever node they enter", async (t) => {
    const nodes = await distantNodes(t, 20);
    const pages = await Promise.all(nodes.map((node) => openPage(node, CHAT)));
    await say(nodes, numbers(20));
    for (const { seen } of pages) {
        await until(() => seen.length > 20);
        assert.deepEqual(seen, ["live", ...numbers(20)]);
    }
    await expectHistory(nodes, numbers(20));
});

it("a browser can start from Nats-Event-Id at any node", async (t) => {
    const nodes = await grow([], 2, members(t));
    await say(nodes, numbers(4));
    const id = (await post(nodes[0], "chat.bob", "question")).headers["nats-event-id"];
    assert.ok(id);
    await say(nodes, numbers(4, 4));
    await expectHistory(nodes, numbers(4, 4), since({ id }));
    assert.equal((await post(nodes[0], "plain", "not kept")).headers["nats-event-id"], undefined);
});

it("a confirmed message survives SIGKILL of its node", async (t) => {
    const [first, second] = await distantNodes(t, 100);
    await say([first], numbers(2));
    await first.kill();
    await expectHistory([second], numbers(2));
});

it("publishers wait only once for a node that hangs, and that node catches up", async (t) => {
    const nodes = await grow([], 2, members(t));
    const [first, second] = nodes;
    const page = await openPage(second, CHAT);
    second.signal("SIGSTOP");
    await say([first], numbers(20));
    assert.equal(await metric(first, "natter_confirmations_late_total"), 1);
    assert.equal(await metric(first, "natter_confirmations_unreplicated_total"), 20);
    second.signal("SIGCONT");
    await page.sees("19");
    assert.deepEqual(page.seen, ["live", ...numbers(20)]);
    await expectHistory(nodes, numbers(20));
});

// --- limits

it("a message that cannot be stored gets 507, and reaches nobody", async (t) => {
    const node = await singleNode(t, `${RULES}\nauthorization { limits { max_last_value_bytes: 10kb } }`);
    const page = await openPage(node, CHAT);
    const large = "x".repeat(20_000);
    await say([node], ["small"]);
    assert.equal((await post(node, "chat.bob", large)).statusCode, 507);
    await say([node], ["next"]);
    await page.sees("next");
    assert.deepEqual(page.seen, ["live", "small", "next"]);
    await expectHistory([node], ["small", "next"]);
});

it("the large messages of one end user evict neither the history nor the presence of others", async (t) => {
    const entry = tokenEntry(
        'permissions { subscribe: [ "chat.*", "online.*" ], publish: [ "chat.{{sub}}", "online.{{sub}}" ] }',
    );
    const node = await singleNode(
        t,
        `${RULES}\nauthorization { timeout: 45, tokens: [ ${entry} ], limits { max_last_value_bytes: 1mb } }`,
    );
    const [ann, eve] = ["ann", "eve"].map((name) => ({ Authorization: `Bearer ${tokenOf(name)}` }));
    await openPage(node, "subject=online.*&presence=online.ann&presence_value=here", ann);
    for (const body of numbers(5)) await post(node, "chat.ann", body, ann);
    for (let i = 0; i < 40; i++) assert.equal((await post(node, "chat.eve", "x".repeat(50_000), eve)).statusCode, 204);
    assert.deepEqual((await visit(node, "subject=chat.ann", eve)).seen, [...numbers(5), "live"]);
    assert.deepEqual((await visit(node, "subject=online.*", eve)).seen, ["reset", "here", "live"]);
});

// Starts a node at which end users may publish to everything. Returns it, and the headers of Ann.
async function nodeWithPeople(t) {
    const entry = tokenEntry('permissions { subscribe: ">", publish: ">" }, limits { max_connections: 100 }');
    const node = await singleNode(
        t,
        `${RULES}\nauthorization { timeout: 45, tokens: [ ${entry} ], limits { max_last_value_bytes: 40kb } }`,
    );
    return [node, { Authorization: `Bearer ${tokenOf("ann")}` }];
}

// Sends <operations> on a new connection of Eve, which stays open. Returns the answers.
async function sayAsEve(node, operations) {
    return (await joinRaw(node.port, { pedantic: false, auth_token: tokenOf("eve") }, operations)).text;
}

it("the many connections of one end user leave room for the presence of others", async (t) => {
    const [node, ann] = await nodeWithPeople(t);
    for (let i = 0; i < 90; i++)
        await sayAsEve(
            node,
            numbers(25)
                .map((n) => `PUB online.${n} 1\r\nx\r\n`)
                .join(""),
        );
    await visit(node, "presence=online.ann", ann);
});

it("an end user cannot appear online through a request, which would never end", async (t) => {
    const [node] = await nodeWithPeople(t);
    assert.match(
        await sayAsEve(node, "PUB online.eve _INBOX._user.eve.a 1\r\nx\r\n"),
        /Permissions Violation.* with a reply; the subject has a last_value rule/,
    );
    assert.doesNotMatch(await sayAsEve(node, "PUB online.eve 1\r\nx\r\n"), /-ERR/);
});

it("an end user cannot publish to a wildcard, which a browser could take for any subject", async (t) => {
    const [node, ann] = await nodeWithPeople(t);
    for (const subject of ["chat.>", "chat.*", ">.eve"])
        assert.match(await sayAsEve(node, `PUB ${subject} 1\r\nx\r\n`), /Permissions Violation.*wildcard/);
    await expectHistory([node], [], ann);
});

// --- with an operator

// Stores a value at the first of two nodes, and expects it at the nodes that are left after <disturb>.
async function expectValueAfter(t, disturb) {
    const operator = await Operator.create();
    const shop = await accountWithUsers(operator, "shop");
    const text = "last_value: price";
    const start = (routes) =>
        operatorServer(t, operator, { resolver: "MEMORY", preload: operator.accounts, text, isEmpty: true, routes });
    const nodes = await grow([], 2, start);
    const writer = await login(t, nodes[0], shop.ann);
    writer.publish("price", Buffer.from("7"));
    await writer.drain();
    await disturb(nodes, start);
    for (const node of nodes) {
        let price;
        (await login(t, node, shop.bob)).subscribe("price", {
            callback: (_, message) => {
                price = String(Buffer.from(message.data));
            },
        });
        await until(() => price === "7", "the value arrives");
    }
}

it("with an operator, values outlive the only node at which their account had clients", (t) =>
    expectValueAfter(t, (nodes) => nodes.shift().stop()));

it("with an operator, the values of an account without clients survive a rolling upgrade", (t) =>
    expectValueAfter(t, async (nodes, start) => {
        for (let step = 0; step < 3; step++) await replaceOldest(nodes, start);
    }));

// The health check of the image reads the file, but does not get the flags of the container.
it("passes the health check of a node whose routes are on the command line", async (t) => {
    const routePort = await freePort();
    const config = `${RULES}\ncluster { listen: "127.0.0.1:${routePort}" }`;
    const node = await singleNode(t, config, ["--routes", `nats://127.0.0.1:${routePort}`]);
    await waitForCluster([node]);
    execFileSync(node.program, ["--healthcheck", "-c", node.config]);
});
