"use strict";
// A burst from one node reaches many legitimate subscribers at another, with each protocol: every message, once and in
// order.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const mqtt = require("../../support/js/mqtt.js");
const resp = require("../../support/js/resp.js");
const { TIMEOUT_MS, connectLine, dial, listen, startMember, until } = require("../../support/harness");

const READERS = Number(process.env.NATTER_READERS ?? (process.env.NATTER_SANITIZED ? 2000 : 15_000));
const BURST = Number(process.env.NATTER_BURST ?? 200);
const BURST_TIMEOUT_MS = 240_000;
const USERS = `authorization { timeout: 60 }
    accounts {
        WEB { users: [ { user: reader, password: x, permissions { subscribe: ["news.>", "news"] } },
                       { user: backend, password: x } ] }
        OTHER { users: [ { user: other, password: x } ] }
    }`;

const loginOf = (user) => connectLine({ user, pass: "x" });
const natsHello = `${loginOf("reader")}SUB news.> 1\r\nPING\r\n`;
const webSocketFrame = (text) => `\x82${String.fromCharCode(0x80 + text.length)}\0\0\0\0${text}`;

// For each protocol: its port, what a reader sends, and the confirmation of its subscription.
const protocols = {
    NATS: ["port", natsHello, "PONG"],
    WebSocket: [
        "websocketPort",
        "GET / HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n" +
            `Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ${btoa("0123456789abcdef")}\r\n\r\n`,
        "PONG",
    ],
    "server-sent events": [
        "websocketPort",
        "GET /subscribe?subject=news.%3E HTTP/1.1\r\nHost: a\r\nAccept: text/event-stream\r\n" +
            `Authorization: Basic ${btoa("reader:x")}\r\n\r\n`,
        "200 OK",
    ],
    Redis: ["redisPort", resp.encode("AUTH", "reader", "x") + resp.encode("PSUBSCRIBE", "news.*"), "psubscribe"],
    MQTT: [
        "mqttPort",
        mqtt.encode.connect({ id: "", user: "reader", password: "x", keepAlive: 0 }) + "\x82\x0b\0\x01\0\x06news/#\0",
        "\x90\x03\0\x01\0",
    ],
};

const numbered = (n) => `=${String(n).padStart(5, "0")}=`;

// Returns a subscribed reader, which counts the messages that have <arrived>, and those that are <misplaced>.
function openReader(node, [port, hello, confirmation]) {
    const reader = { socket: dial(node[port]).setEncoding("latin1"), arrived: 0, misplaced: 0 };
    let text = "";
    reader.socket.write(hello, "latin1");
    return new Promise((resolve, reject) => {
        reader.socket.on("error", reject).on("close", () => reject(new Error(`closed after ${text}`)));
        reader.socket.setTimeout(TIMEOUT_MS, () => reject(new Error(`no confirmation in ${text}`)));
        reader.socket.on("data", (data) => {
            text = text.slice(1 - numbered(0).length) + data;
            if (data.startsWith("HTTP/1.1 101")) reader.socket.write(webSocketFrame(natsHello), "latin1");
            if (reader.arrived === 0 && text.includes(confirmation)) resolve(reader);
            for (const [, n] of text.matchAll(/=(\d{5})=/g)) reader.misplaced += Number(n) !== reader.arrived++;
        });
    });
}

async function logIn(t, node, user) {
    const client = listen(dial(node.port));
    t.after(() => client.destroy());
    client.write(`${loginOf(user)}PING\r\n`);
    await client.hears(/PONG/);
    return client;
}

async function reachesAll(t, protocol, { hasOtherAccount }) {
    const near = await startMember(t, USERS);
    const far = await startMember(t, USERS, [near.routePort]);
    const readers = [];
    t.after(() => readers.forEach((reader) => reader.socket.destroy()));
    while (readers.length < READERS)
        readers.push(...(await Promise.all(Array.from({ length: 250 }, () => openReader(far, protocol)))));
    await until(async () => JSON.stringify(await near.page("routez?subs=1")).includes('"news.'));
    for (const node of hasOtherAccount ? [near, far] : []) await logIn(t, node, "other");

    const backend = await logIn(t, near, "backend");
    const begun = Date.now();
    backend.write(
        Array.from({ length: BURST }, (_, n) => `PUB news.${n} 100\r\n${numbered(n).padEnd(100)}\r\n`).join(""),
    );
    const trouble = () => (near.log + far.log).match(/.*(message\.lost|cluster\.left).*/)?.[0];
    await until(() => trouble() || readers.every((reader) => reader.arrived >= BURST), "all arrive", BURST_TIMEOUT_MS);
    assert.equal(trouble(), undefined);
    assert.equal(readers.filter((reader) => reader.arrived !== BURST || reader.misplaced > 0).length, 0);
    t.diagnostic(`${readers.length * BURST} deliveries in ${Date.now() - begun} ms`);
}

for (const [name, protocol] of Object.entries(protocols))
    it(`delivers a burst to many ${name} readers`, (t) => reachesAll(t, protocol, { hasOtherAccount: false }));

// Devices need a plan for each subject, so their account takes turns with the other one.
it("delivers it beside another account, too", (t) => reachesAll(t, protocols.MQTT, { hasOtherAccount: true }));

it("delivers to more queue groups than one line can name, and once to a plain subscriber", async (t) => {
    const far = await startMember(t, USERS);
    const reader = await logIn(t, far, "reader");
    const sids = Array.from({ length: 3000 }, (_, i) => String(i));
    reader.write(
        `${sids.map((sid) => `SUB news.a ${sid.padStart(36, "g")} ${sid}\r\n`).join("")}SUB news.* plain\r\nPING\r\n`,
    );
    await reader.hears(/PONG[^]*PONG/);
    const backend = await logIn(t, await startMember(t, USERS, [far.routePort]), "backend");
    backend.write("PUB news.a 0\r\n\r\nPUB news.end 0\r\n\r\n");
    await reader.hears(/news\.end/);
    assert.deepEqual(reader.text.match(/(?<=MSG news\.a )\w+/g).sort(), [...sids, "plain"].sort());
});

it("delivers the backlog of a route although the sending node has gone", async (t) => {
    const far = await startMember(t, USERS);
    const reader = await logIn(t, far, "reader");
    reader.write(`${Array.from({ length: 20_000 }, (_, sid) => `SUB news.* group ${sid}\r\n`).join("")}PING\r\n`);
    await reader.hears(/PONG[^]*PONG/);
    const near = await startMember(t, USERS, [far.routePort]);
    const backend = await logIn(t, near, "backend");
    backend.write(Array.from({ length: 500 }, (_, n) => `PUB news.${n} 0\r\n\r\n`).join(""));
    await until(async () =>
        (await near.page("routez")).routes.some((route) => route.out_msgs >= 500 && route.pending_size === 0),
    );
    await near.kill();
    let sid = 0; // new interest makes the node write to the dead route
    await until(
        () => reader.write(`SUB news.x.${++sid} x${sid}\r\n`) && /news\.499 /.test(reader.text),
        "the last arrives",
        BURST_TIMEOUT_MS,
    );
});
