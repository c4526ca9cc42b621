"use strict";
// A backend publishes over a pool of connections, each time after the confirmation of the message before. The
// connections are on different shards, but no message may overtake another.

process.env.NATTER_SHARDS = "4";

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { once } = require("node:events");
const { clusterBlock, connectLine, dial, listen, startMember, startNode, until } = require("../../support/harness");

const COUNT = 3000;
const POOL = 4;
const QUIET = connectLine();

const pub = (n) => `PUB price.a ${n.length}\r\n${n}\r\n`;
const ways = {
    204: {
        port: "websocketPort",
        send: (n) => `POST /publish/price.a HTTP/1.1\r\nHost: a\r\nContent-Length: ${n.length}\r\n\r\n${n}`,
    },
    PONG: { port: "port", hello: QUIET, send: (n) => `${pub(n)}PING\r\n` },
    "+OK": { port: "port", hello: connectLine({ verbose: true }), send: pub },
};

async function open(t, port, hello) {
    const socket = listen(dial(port));
    t.after(() => socket.destroy());
    if (hello === undefined) return socket;
    socket.write(`${hello}PING\r\n`);
    await socket.hears(/PONG/);
    return socket;
}

async function publishAll(t, node, confirmation) {
    const { port, hello, send } = ways[confirmation];
    const pool = [];
    while (pool.length < POOL) pool.push(await open(t, node[port], hello));
    for (let n = 0; n < COUNT; n++) {
        const socket = pool[n % POOL];
        socket.text = "";
        socket.write(send(String(n)));
        while (!socket.text.replace(" 202 ", " 204 ").includes(confirmation)) await once(socket, "data");
    }
}

async function assertInOrder(subscriber) {
    const numbers = () => subscriber.text.match(/^\d+(?=\r\n)/gm).map(Number);
    await until(() => numbers().length === COUNT);
    assert.equal(numbers().filter((n, at) => n !== at).length, 0, "messages are out of place");
}

for (const confirmation of Object.keys(ways)) {
    it(`keeps the order of messages that are confirmed by ${confirmation}`, async (t) => {
        const node = await startMember(t, "");
        const subscribers = [];
        while (subscribers.length < POOL) subscribers.push(await open(t, node.port, `${QUIET}SUB price.* 1\r\n`));
        await publishAll(t, node, confirmation);
        for (const subscriber of subscribers) await assertInOrder(subscriber);
    });
}

const rules = {
    stored: ['last_value: [ "price.*" ]', ""],
    keyed: ['queue_groups: [ { subject: "price.*", group: g, key_token: 2 } ]', "g"],
    job: [
        `work_queues: [ { subject: "price.*", group: g, max_in_flight: ${COUNT}, max_work: 10m, max_wait: 10m } ]`,
        "g",
    ],
};

for (const [kind, [rule, group]] of Object.entries(rules)) {
    it(`keeps it across nodes for a ${kind} subject, where lanes would be used`, async (t) => {
        const far = await startMember(t, rule, [], "lanes: always");
        const subscriber = await open(t, far.port, `${QUIET}SUB price.* ${group} 1\r\n`);
        const near = await startMember(t, rule, [far.routePort], "lanes: always");
        await publishAll(t, near, "204");
        await assertInOrder(subscriber);
    });
}

it("opens no lane under load, until the nodes enable lanes", async (t) => {
    const start = (routes) =>
        startNode((node, lanes = "") => clusterBlock(node, routes, lanes), undefined, { killAfter: t });
    const far = await start([]);
    const subscriber = await open(t, far.port, `${QUIET}SUB price.* 1\r\n`);
    subscriber.removeAllListeners("data").resume();
    const near = await start([far.routePort]);
    const pool = [];
    while (pool.length < POOL) pool.push(await open(t, near.port, QUIET));
    const burst = `${pub("x".repeat(10_000)).repeat(50)}PING\r\n`;
    const routeAfterBurst = async () => {
        for (const socket of pool) Object.assign(socket, { text: "" }).write(burst);
        for (const socket of pool) await socket.hears(/PONG/);
        return (await near.page("routez")).routes[0];
    };
    await until(async () => (await routeAfterBurst())?.out_msgs > 0);
    // A node measures its load four times per second.
    for (const end = Date.now() + 2000; Date.now() < end;) assert.equal((await routeAfterBurst()).lanes, 0);
    for (const node of [far, near]) await node.reloadAndWait("lanes: auto");
    await until(async () => (await routeAfterBurst()).lanes > 0);
});

// Otherwise the next message of a publisher would take the route, and overtake those on its lane.
it("ends the lanes when a reload adds such a rule", async (t) => {
    const far = await startMember(t, "", [], "lanes: always");
    await open(t, far.port, `${QUIET}SUB price.* 1\r\n`);
    const near = await startMember(t, "", [far.routePort], "lanes: always");
    const lanes = async () => (await near.page("routez")).routes[0].lanes;
    await publishAll(t, near, "PONG");
    await until(lanes);
    near.reload(rules.stored[0]);
    await until(async () => !(await lanes()));
});

for (const subject of ["price.a", "mapped"]) {
    it(`keeps the order between the history messages to ${subject} and the other messages of a client`, async (t) => {
        const node = await startMember(
            t,
            "last_value: [ { subject: price.a, history: 100 } ], mappings { mapped: price.a }",
        );
        const readers = [];
        while (readers.length < POOL) readers.push(await open(t, node.port, `${QUIET}SUB $SYS.READ.ALL.price.* 1\r\n`));
        const kinds = (reader) => reader.text.match(/(?<=MSG price\.)[ab]/g)?.join("") ?? "";
        const check = async (backend, pairs) => {
            for (const reader of readers) reader.text = "";
            backend.write(`PUB ${subject} 1\r\n1\r\nPUB price.b 1\r\n2\r\n`.repeat(pairs));
            await until(() => readers.every((reader) => kinds(reader).length === 2 * pairs));
            for (const reader of readers) assert.ok(kinds(reader) === "ab".repeat(pairs));
        };
        for (let i = 0; i < 2 * POOL; i++) {
            const backend = await open(t, node.port, QUIET);
            await check(backend, 50);
            await check(backend, 10000); // long enough to move to the home shard meanwhile
        }
    });
}
