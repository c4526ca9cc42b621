"use strict";
// End users with tokens share one account. One of them can hurt neither the others nor the backend.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const http = require("node:http");
const { once } = require("node:events");
const { setTimeout: sleep } = require("node:timers/promises");
const nats = require("nats");
const mqtt = require("../../support/js/mqtt.js");
const resp = require("../../support/js/resp.js");
const { dial, listen, logIn, startMember, until } = require("../../support/harness");
const { admit, startService } = require("../../support/js/callout.js");
const { Key } = require("../../support/js/operator.js");
const { encode, guideConfig, tokenEntry, tokenOf } = require("../../support/js/tokens.js");

const BACKEND = { authorization: `Basic ${btoa("backend:x")}` };
const bearer = (...args) => ({ authorization: `Bearer ${tokenOf(...args)}` });
const withDefaultPayload = (members) => guideConfig(members).replace(", max_payload: 4kb", "");
const times = (count, make) => Array.from({ length: count }, (_, i) => make(i));
const hpub = (subject, line) =>
    `HPUB ${subject} ${line.length + 14} ${line.length + 14}\r\nNATS/1.0\r\n${line}\r\n\r\n\r\n`;

// Returns all that arrives until the node has handled <text>, or has closed the connection.
async function say(socket, text = "") {
    socket.text = "";
    socket.write(`${text}PING\r\n`, "latin1");
    await until(() => socket.isClosed || socket.text.includes("PONG\r\n"));
    return socket.text;
}

async function join(node, login, text) {
    const socket = await logIn(node.port, { headers: true, ...login });
    assert.ok(socket.isIn, socket.text);
    assert.doesNotMatch(await say(socket, text), /-ERR/);
    return socket;
}
const person = (node, name, text) => join(node, { auth_token: tokenOf(name) }, text);
const backend = (node, text) => join(node, { user: "backend", pass: "x" }, text);
const post = (node, subject, body, headers = BACKEND) =>
    fetch(`http://127.0.0.1:${node.websocketPort}/publish/${subject}`, { method: "POST", body, headers });

it("gives a private message to its end user alone, by HTTP, Redis and MQTT", async (t) => {
    const node = await startMember(t, guideConfig());
    const names = [
        "ann",
        "ann.smith",
        "ann~2Esmith",
        "ann%2Esmith",
        "ann+a@example.com",
        "ann/b",
        "ann?c",
        "ann#d",
        "auth0|7",
    ];
    const people = await Promise.all(
        names.map((name) => person(node, name, `SUB user.${encode(name)}.> 1\r\nSUB news.end 2\r\n`)),
    );
    const device = await mqtt.connect(node.mqttPort, { user: "backend", password: "x" });
    const redis = await resp.connect(node.redisPort);
    await redis.call("AUTH", "backend", "x");
    assert.equal((await post(node, "user.ann%2esmith.orders", "<wrong>")).status, 400);
    for (const name of names) {
        assert.equal((await post(node, `user.${encode(name)}.orders`, `<${name}>`)).status, 204);
        await redis.call("PUBLISH", `user.${encode(name)}.orders`, `<${name}>`);
        device.publish(`user/${encode(name)}/orders`, `<${name}>`);
    }
    device.publish("news/end", "by MQTT");
    await redis.call("PUBLISH", "news.end", "by Redis");
    for (const [i, socket] of people.entries()) {
        await socket.hears(/news\.end[^]*news\.end/);
        assert.deepEqual(
            socket.text.match(/<.*>/g),
            times(3, () => `<${names[i]}>`),
        );
    }
});

it("keeps the inboxes and reserved subjects of an exporter private behind a renamed import", async (t) => {
    const node = await startMember(
        t,
        `accounts {
        SHOP { users: [{ user: backend, password: x }], exports: [{ stream: ">" }, { service: ">" }] }
        WEB { imports: [{ stream: { account: SHOP, subject: ">" }, prefix: shop }, { service: { account: SHOP, subject: ">" }, to: "ask.>" }] } }
        authorization { timeout: 45, tokens: [${tokenEntry('account: WEB, permissions { subscribe: "shop.>", publish: "ask.>" }')}] }`,
    );
    const eve = await person(node, "eve", "SUB shop.> 1\r\n");
    const shop = await backend(node, "PUB _INBOX.a 0\r\n\r\nPUB news 0\r\n\r\nSUB > 1\r\n");
    await eve.hears(/shop\.news/);
    assert.doesNotMatch(eve.text, /_INBOX/);
    await say(
        eve,
        "PUB ask._INBOX.a 0\r\n\r\nPUB ask.$NRG.V.a 0\r\n\r\nPUB ask.$SYS.CATCH_UP 0\r\n\r\nPUB ask.stock 0\r\n\r\n",
    );
    await shop.hears(/stock/);
    assert.doesNotMatch(shop.text, /_INBOX|NRG|CATCH_UP/);
});

it("logs the limit that refuses a subscription of a browser", async (t) => {
    const node = await startMember(t, guideConfig());
    assert.match(
        await say(await person(node, "eve"), times(1001, (i) => `SUB $SYS.READ.ALL.news.a ${i}\r\n`).join("")),
        /refused/,
    );
    await until(() => /end_user\.limited.*max_subscriptions/.test(node.log));
});

it("limits the subscriptions of all connections of an end user, also after a reload", async (t) => {
    const node = await startMember(t, guideConfig());
    const subscribe = times(600, (i) => `SUB news.${i}.> ${i}\r\n`).join("");
    const [first, second] = [await person(node, "eve", subscribe), await person(node, "eve")];
    assert.equal((await say(second, subscribe)).match(/exceeded; see limits.max_subscriptions/g).length, 200);
    await person(node, "ann", subscribe);
    const before = (await node.page("varz")).config_load_time;
    node.reload(guideConfig());
    await until(async () => (await node.page("varz")).config_load_time !== before);
    assert.match(await say(second, "SUB news.a more\r\n"), /exceeded/);
    first.destroy();
    await until(async () => !(await say(second, subscribe)).includes("-ERR"));
});

for (const [method, path, status] of [
    ["POST", "/publish/chat.red", 204],
    ["GET", "/count?subject=news.a", 200],
    ["GET", "/subscribe?subject=news.a&before=now", 200],
]) {
    it(`leaves an end user half of its connections after a pool has sent ${method} ${path}`, async (t) => {
        const node = await startMember(t, guideConfig());
        const url = `http://127.0.0.1:${node.websocketPort}${path}`;
        const pool = times(60, () => new http.Agent({ keepAlive: true }));
        t.after(() => pool.forEach((agent) => agent.destroy()));
        const kept = [];
        for (const agent of pool) {
            const [response] = await once(
                http.request(url, { method, agent, headers: bearer("ann") }).end(),
                "response",
            );
            await once(response.resume(), "end");
            assert.equal(response.statusCode, status);
            kept.push(response.headers.connection === "keep-alive");
        }
        assert.deepEqual(
            kept,
            times(60, (i) => i < 25),
        );
        for (let i = 0; i < 25; i++) {
            await until(async () => (await logIn(node.port, { auth_token: tokenOf("ann") })).isIn);
        }
    });
}

it("limits connections and payloads, and names the options", async (t) => {
    const node = await startMember(t, withDefaultPayload());
    const [eve] = await Promise.all(times(50, () => person(node, "eve")));
    assert.match((await logIn(node.port, { auth_token: tokenOf("eve") })).text, /see limits.max_connections/);
    assert.match(await say(eve, "PUB chat.red 65537\r\n"), /Maximum Payload Violation; see limits.max_payload/);
    const response = await post(node, "chat.red", "x".repeat(65_537), bearer("ann"));
    assert.match(`${response.status} ${await response.text()}`, /^413 .*limits.max_payload/);
    assert.equal((await post(node, "chat.red", "x".repeat(65_536), bearer("ann"))).status, 204);
});

for (const [name, config] of Object.entries({
    backends: withDefaultPayload("backends: true"),
    "higher limits": withDefaultPayload().replace(
        "limits {",
        "$& max_subscriptions: -1, max_connections: 51, max_payload: 1mb, max_subject: 400,",
    ),
})) {
    it(`allows more with ${name}`, async (t) => {
        const node = await startMember(t, config);
        await Promise.all(times(50, () => person(node, "pod")));
        await person(
            node,
            "pod",
            `${times(1100, (i) => `SUB news.${"x".repeat(300)} ${i}\r\n`).join("")}PUB chat.red 70000\r\n${"x".repeat(70_000)}\r\n`,
        );
    });
}

it("keeps harmful replies and forged headers from the backend", async (t) => {
    const node = await startMember(t, guideConfig());
    const [service, eve] = [await backend(node, "SUB chat.* 1\r\n"), await person(node, "eve")];
    for (const token of ["x".repeat(300), "\xff"]) {
        for (const text of [
            `PUB chat.red _INBOX._user.eve.${token} 0\r\n\r\n`,
            `SUB _INBOX._user.eve.${token} 1\r\n`,
            `SUB news.a ${token}\r\n`,
        ])
            assert.match(await say(eve, text), /Permissions Violation.*limits.max_subject/);
    }
    for (const line of [
        'Nats-Request-Info: {"user":"ann"}',
        "nats-sender:ann",
        "A: b\r\nNats-Last-Value-Deleted: x",
        "Nats-Subject: a",
    ])
        assert.match(await say(eve, hpub("chat.red", line)), /only the node may set/);
    for (const line of [
        "\r\nNats-Sender: ann",
        "Nats-Sender : ann",
        "A: b\rNats-Sender: ann",
        "A: b\nNats-Sender: ann",
        "a b: c",
    ])
        assert.match(await say(eve, hpub("chat.red", line)), /malformed headers/);
    for (const line of ["A: \x01", "A: \x7f"])
        assert.match(await say(eve, hpub("chat.red", line)), /not printable ASCII/);
    assert.equal(
        (await post(node, "chat.red", "", { ...bearer("eve"), "Nats-Header-Nats-Sender": "ann" })).status,
        403,
    );
    await say(eve, hpub("chat.red", "Nats-Msg-Id: 7"));
    await service.hears(/Nats-Msg-Id: 7/);
    assert.equal(service.text.match(/MSG /g).length, 1);
});

it("answers a burst of requests from nats.js with its inbox prefix, and requests by HTTP without one", async (t) => {
    const node = await startMember(t, guideConfig().replace(/limits \{.*/, "limits { max_messages_per_second: -1 }"));
    const service = await nats.connect({ port: node.port, user: "backend", pass: "x" });
    const ann = await nats.connect({
        port: node.port,
        token: tokenOf("ann.lee"),
        inboxPrefix: `_INBOX._user.${encode("ann.lee")}`,
    });
    t.after(() => Promise.all([service.close(), ann.close()]));
    service.subscribe("chat.red", { callback: (error, request) => request.respond(request.data) });
    await service.flush();
    const replies = await Promise.all(times(5000, (i) => ann.request("chat.red", String(i), { timeout: 45_000 })));
    assert.deepEqual(
        replies.map((reply) => reply.string()),
        times(5000, String),
    );
    const response = await fetch(`http://127.0.0.1:${node.websocketPort}/request/chat.red?timeout_ms=45000`, {
        method: "POST",
        body: "web",
        headers: bearer("ann.lee"),
    });
    assert.equal(await response.text(), "web");
});

it("names the sender of each message, for a backend at another node", async (t) => {
    const other = await startMember(t, guideConfig());
    const service = await backend(other, "SUB chat.* 1\r\n");
    const node = await startMember(t, guideConfig("sender_header: true"), [other.routePort]);
    await person(
        node,
        "ann.lee",
        `PUB chat.red 3\r\none\r\nPUB chat.red _INBOX._user.ann~2Elee.a 3\r\ntwo\r\n${hpub("chat.red", "A: b")}`,
    );
    await post(node, "chat.red", "web", bearer("ann.lee"));
    (await mqtt.connect(node.mqttPort, { user: "bob", password: tokenOf("ann.lee") })).publish("chat/red", "device", {
        retain: true,
    });
    for (const rest of ["\r\none", "\r\ntwo", "A: b", "\r\nweb", "\r\ndevice"])
        await service.hears(new RegExp(`NATS/1.0\r\nNats-Sender: ann.lee\r\n${rest}\r\n`));
    for (const name of ["ann\r\nA: b", " ann", "ann\u00a0"])
        assert.ok(!(await logIn(node.port, { auth_token: tokenOf(name) })).isIn);
});

it("replaces a sender that the client library has copied from a request", async (t) => {
    const node = await startMember(t, guideConfig("sender_header: true"));
    const service = await backend(node, "SUB chat.* 1\r\n");
    await person(node, "eve", hpub("chat.red", "Nats-Sender: ann\r\nA: b\r\nNats-Sender: ann"));
    await service.hears(/NATS\/1.0\r\nNats-Sender: eve\r\nA: b\r\n\r\n/);
});

it("allows one response that repeats its subject as the reply, as the Ruby client does", async (t) => {
    const node = await startMember(
        t,
        `authorization { timeout: 45, users: [{ user: backend, password: x },
        { user: worker, password: x, permissions { subscribe: jobs, allow_responses: true } }] }`,
    );
    const worker = await join(node, { user: "worker", pass: "x" }, "SUB jobs 1\r\n");
    const caller = await backend(node, "SUB _INBOX.a 1\r\nPUB jobs _INBOX.a 0\r\n\r\n");
    await worker.hears(/MSG jobs/);
    assert.doesNotMatch(await say(worker, hpub("_INBOX.a _INBOX.a", "A: b")), /-ERR/);
    await caller.hears(/HMSG _INBOX.a 1 18 18\r\nNATS\/1.0\r\nA: b/); // without the reply
    for (const subject of ["_INBOX.a", "other"])
        assert.match(await say(worker, hpub(`${subject} ${subject}`, "A: b")), /Permissions Violation/);
});

it("accepts a long token from a Redis client", async (t) => {
    const redis = await resp.connect((await startMember(t, guideConfig())).redisPort);
    assert.equal(await redis.call("AUTH", tokenOf("ann", { padding: "x".repeat(11000) })), "+OK");
});

it("never pauses the backend for an end user who has stopped reading", async (t) => {
    const node = await startMember(t, `write_deadline: "10m"\n${guideConfig()}`);
    const [publisher, eve] = [await backend(node), await person(node, "eve", "SUB user.eve.> 1\r\n")];
    eve.pause();
    await say(publisher, `PUB user.eve.a 1000000\r\n${"x".repeat(1e6)}\r\n`.repeat(20));
    const before = (await node.page("varz")).stalled_clients;
    for (let i = 0; i < 20; i++) await say(publisher, "PUB user.eve.a 0\r\n\r\n");
    const { stalled_clients: after, connections } = await node.page("varz");
    assert.deepEqual([after - before, connections], [0, 2]);
});

it("closes nobody for a burst of 10 MB to end users who read late", async (t) => {
    const node = await startMember(
        t,
        `write_deadline: "10m", max_memory: ${process.env.NATTER_SANITIZED ? 0 : "100mb"}\n${guideConfig()}`,
    );
    const crowd = await Promise.all(times(30, (i) => person(node, `reader${i}`, "SUB news.> 1\r\n")));
    let bytes = 0;
    for (const socket of crowd)
        socket
            .removeAllListeners("data")
            .on("data", (data) => {
                bytes += data.length;
            })
            .pause();
    await backend(node, `PUB news.a 1000\r\n${"x".repeat(1000)}\r\n`.repeat(10_000));
    for (const socket of crowd) socket.resume();
    await until(() => bytes >= 30 * 10_000 * 1021);
});

// Checks that the node has evicted connections, and that this has cost <publisher> neither its connection nor a pause.
async function assertEvictedWithoutPause(node, publisher) {
    await node.logs("memory.end_user_backlog");
    assert.match(await say(publisher), /PONG/);
    assert.equal((await node.page("varz")).stalled_clients, 0);
}

it(
    "closes a stalled end user with many backlogs, and does not pause the backend",
    { skip: Boolean(process.env.NATTER_SANITIZED) },
    async (t) => {
        const node = await startMember(t, `write_deadline: "10m", max_memory: 100mb\n${guideConfig()}`);
        const publisher = await backend(node);
        for (let i = 0; i < 10; i++) (await person(node, "eve", `SUB news.${i} 1\r\n`)).pause();
        for (let i = 0; i < 1500; i++)
            await say(publisher, `PUB news.${i % 10} 1000\r\n${"x".repeat(1000)}\r\n`.repeat(120));
        await assertEvictedWithoutPause(node, publisher);
    },
);

for (const [name, rule] of Object.entries({
    "behind a replay": 'last_value: [ "news.>" ]',
    "under a rule": 'slow_subscribers: [{ subject: "news.>", drop: oldest, max_pending: 4mb }]',
})) {
    it(
        `closes an end user whose live messages pile up ${name}`,
        { skip: Boolean(process.env.NATTER_SANITIZED) },
        async (t) => {
            const node = await startMember(
                t,
                `write_deadline: "10m", max_memory: 200mb\n${guideConfig()}`.replace("WEB {", `$& ${rule},`),
            );
            const message = (i) => `PUB news.${i} 1000\r\n${"x".repeat(1000)}\r\n`;
            const publisher = await backend(node, times(2000, message).join(""));
            for (const socket of await Promise.all(times(10, () => person(node, "eve"))))
                socket.pause().write(times(10, (k) => `SUB news.> ${k}\r\n`).join(""));
            await until(async () => {
                await say(publisher, times(10, message).join(""));
                return node.log.includes("memory.closed");
            });
            await assertEvictedWithoutPause(node, publisher);
        },
    );
}

it(
    "drops the output of the ended connections of an end user at the limit for its backlog",
    { skip: Boolean(process.env.NATTER_SANITIZED) },
    async (t) => {
        const node = await startMember(t, `write_deadline: "10m", max_memory: 100mb\n${guideConfig()}`);
        const publisher = await backend(node);
        for (let i = 0; i < 15; i++) {
            const eve = (await person(node, "eve", "SUB news.> 1\r\n")).pause();
            for (let k = 0; k < 100; k++)
                await say(publisher, `PUB news.a 1000\r\n${"x".repeat(1000)}\r\n`.repeat(120));
            eve.write("NONSENSE\r\n");
            await until(async () => (await node.page("varz")).connections === 1);
        }
        await assertEvictedWithoutPause(node, publisher);
    },
);

// Returns an end user who has ended its connection with 500 kB of unread output, which fits into the kernel's buffer.
async function endWithUnreadOutput(node, end) {
    const eve = (await person(node, "eve", "SUB news.> 1\r\n")).pause();
    await backend(node, `PUB news.a 500000\r\n${"x".repeat(499997)}END\r\n`);
    end(eve);
    await until(async () => (await node.page("varz")).connections === 1);
    return eve;
}

for (const [how, end] of [
    ["a half-close", (socket) => socket.end()],
    ["an error", (socket) => socket.write("NONSENSE\r\n")],
]) {
    it(`leaves no output of an end user in the kernel after ${how}`, async (t) => {
        const node = await startMember(t, `write_deadline: "2s"\n${guideConfig()}`);
        const eve = await endWithUnreadOutput(node, end);
        const hex = (port) => port.toString(16).toUpperCase().padStart(4, "0");
        const withOutput = new RegExp(`:${hex(node.port)} \\w+:${hex(eve.localPort ?? 0)} .. (?!00000000)`);
        await until(() => !withOutput.test(fs.readFileSync("/proc/net/tcp", "latin1")), "the socket is gone");
    });

    it(`lets an end user read the rest of its output after ${how}`, async (t) => {
        const eve = await endWithUnreadOutput(await startMember(t, `write_deadline: "10m"\n${guideConfig()}`), end);
        await sleep(1500); // longer than the node waits for a client to close
        eve.resume();
        await until(() => eve.isClosed);
        assert.ok(eve.text.includes("END\r\n"));
    });
}

it("keeps a limited number of ended connections for their output, and stops without waiting for them", async (t) => {
    const node = await startMember(t, `write_deadline: "10m"\n${guideConfig()}`);
    const shards = Number(process.env.NATTER_SHARDS) || 1;
    const countFiles = () => fs.readdirSync(`/proc/${node.pid}/fd`).length;
    const before = countFiles();
    const readers = [];
    while (readers.length < 300 * shards)
        readers.push(
            ...(await Promise.all(times(30, async (i) => (await person(node, `u${i}`, "SUB news.> 1\r\n")).pause()))),
        );
    (await backend(node, `PUB news.a 400000\r\n${"x".repeat(400000)}\r\n`)).end();
    for (const socket of readers) socket.end();
    await until(async () => (await node.page("varz")).connections === 0 && countFiles() < before + 280 * shards);
    await node.stop();
    assert.doesNotMatch(node.log, /stop_timeout/);
});

it("refuses a reply subject that would let a service publish for an end user", async (t) => {
    const node = await startMember(
        t,
        `last_value: ["room.>"]
        authorization { timeout: 45, tokens: [${tokenEntry('permissions { publish: [api, answer, "room.eve"] }')}] }`,
    );
    const eve = await person(node, "eve", "PUB api _INBOX._user.eve.1 0\r\n\r\n");
    for (const reply of ["answer", "room.eve"])
        assert.match(await say(eve, `PUB api ${reply} 0\r\n\r\n`), /Permissions Violation .* must use its inbox/);
});

const cpuMs = (node) =>
    fs
        .readdirSync(`/proc/${node.pid}/task`)
        .reduce(
            (sum, thread) => sum + parseInt(fs.readFileSync(`/proc/${node.pid}/task/${thread}/schedstat`)) / 1e6,
            0,
        );

// These return a socket of the end user, and what it sends again and again.
const floods = {
    "CONNECT lines": async (node) => [await person(node, "eve"), "CONNECT {}\r\n"],
    "changes of subscriptions": async (node, t) => {
        await startMember(t, guideConfig(), [node.routePort]);
        return [
            await person(node, "eve"),
            times(500, (i) => `SUB news.${i} ${i}\r\n`).join("") + times(500, (i) => `UNSUB ${i}\r\n`).join(""),
        ];
    },
    "WebSocket control frames": async (node) => {
        const socket = listen(dial(node.websocketPort));
        const login = `CONNECT {"auth_token":"${tokenOf("eve")}"}\r\nPING\r\n`;
        socket.write(
            "GET / HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n" +
                `Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ${btoa("0123456789abcdef")}\r\n\r\n`,
        );
        await socket.hears(/INFO/);
        socket.write(`\x82\xfe${mqtt.string(login).replace(/../s, "$&\0\0\0\0")}`, "latin1");
        await socket.hears(/PONG/);
        return [socket, "\x8a\x80\0\0\0\0"];
    },
    "requests for stored values": async (node) => {
        await backend(node, times(5000, (i) => `PUB news.${i} 1\r\nx\r\n`).join(""));
        const socket = dial(node.mqttPort);
        socket.write(mqtt.encode.connect({ level: 4, user: "eve", password: tokenOf("eve") }), "latin1");
        return [socket, mqtt.encode.subscribe("news/+", { level: 4 })];
    },
};
for (const [name, prepare] of Object.entries(floods)) {
    it(`limits the CPU time of an end user who floods the node with ${name}`, async (t) => {
        const node = await startMember(t, guideConfig().replace("WEB {", '$& last_value: [ "news.>" ],'));
        const [socket, text] = await prepare(node, t);
        const chunk = Buffer.from(text.repeat(1e6 / text.length), "latin1");
        const send = () => socket.write(chunk, (error) => error || setImmediate(send));
        const [begin, before] = [Date.now(), cpuMs(node)];
        socket.removeAllListeners("data").resume();
        send();
        await until(() => cpuMs(node) - before > 200);
        socket.destroy();
        assert.ok(
            process.env.NATTER_SANITIZED || Date.now() - begin > 500,
            `200 ms of CPU time in ${Date.now() - begin} ms`,
        );
    });
}

it("limits the Redis patterns and transactions of an end user", async (t) => {
    const node = await startMember(t, withDefaultPayload());
    const eve = listen(dial(node.redisPort));
    eve.write(
        resp.encode("AUTH", tokenOf("eve")) +
            resp.encode("MULTI") +
            resp.encode("PUBLISH", "chat.red", "x".repeat(60_000)).repeat(12) +
            resp.encode("DISCARD") +
            [300, 200].map((length) => resp.encode("PSUBSCRIBE", `news.*[${"z".repeat(length)}]`)).join("") +
            resp.encode("PSUBSCRIBE", "news.*[a-zA-Z0-9_]-end"),
    );
    await eve.hears(/-end/);
    assert.match(eve.text, /transaction is too large[^]*NOPERM/);
    await backend(node, `PUB news.${"a".repeat(40)}7-end 0\r\n\r\n`);
    await eve.hears(/pmessage/);
    await until(async () => (await node.page("varz")).natter.lost_msgs.too_many_wildcards > 0); // each shard counts it
});

it("hides the logins of an auth callout from end users", async (t) => {
    const issuer = new Key("A");
    const node = await startMember(
        t,
        guideConfig()
            .replace('"news.>"', () => '"$SYS.>", "news.>"')
            .replace("tokens:", `auth_callout { issuer: ${issuer.public}, account: WEB, auth_users: [ backend ] }\n$&`),
    );
    const service = await startService({ servers: node.address, user: "backend", pass: "x" }, issuer, (r) =>
        admit(r, issuer, { aud: "WEB" }),
    );
    t.after(() => service.close());
    const eve = await person(node, "backend", "SUB $SYS.> 1\r\nSUB news.end 2\r\n");
    await join(node, { user: "ann", pass: "sesame" }, "PUB news.end 0\r\n\r\n");
    await eve.hears(/news\.end/);
    assert.doesNotMatch(eve.text, /SYS/);
});

it("does not let an end user answer the job of a user with the same name", async (t) => {
    const node = await startMember(
        t,
        guideConfig().replace("WEB {", "$& work_queues: [ { subject: jobs, group: all, max_wait: 10m } ],"),
    );
    const worker = await backend(node, "SUB jobs all 1\r\n");
    const caller = await backend(node, "SUB _INBOX.a 1\r\nPUB jobs _INBOX.a 0\r\n\r\n");
    await worker.hears(/MSG jobs 1 \S+ /);
    const [, reply] = worker.text.match(/MSG jobs 1 (\S+) /);
    assert.match(await say(await person(node, "backend"), `PUB ${reply} 6\r\nforged\r\n`), /Permissions Violation/);
    await until(async () => (await node.page("varz")).natter.lost_msgs.publish_denied === 1);
    assert.equal((await node.page("queuez")).queues[0].in_flight, 1);
    await say(worker, `PUB ${reply} 4\r\ndone\r\n`);
    await caller.hears(/done/);
});

it("counts the guesses of each browser behind a trusted proxy", async (t) => {
    const node = await startMember(
        t,
        `max_failed_logins_per_ip: 3\n${guideConfig()}`,
        [],
        "",
        'trusted_proxies: [ "127.0.0.2", "10.0.0.0/8" ]',
    );
    const agent = new http.Agent({ keepAlive: true, maxSockets: 1 });
    const ask = async (forwarded, login, localAddress = "127.0.0.2") => {
        const request = http.request({
            host: "127.0.0.1",
            port: node.websocketPort,
            path: "/publish/chat.red",
            method: "POST",
            agent,
            localAddress,
            headers: { "x-forwarded-for": forwarded, ...login },
        });
        return (await once(request.end(), "response"))[0].resume().statusCode;
    };
    for (let i = 0; i < 5; i++) {
        assert.equal(await ask("192.0.2.1", {}), 401);
        assert.equal(await ask("192.0.2.1", bearer("ann", { exp: 1 })), 401);
        assert.equal(await ask("192.0.2.1", bearer("ann")), 204); // the next request uses the same connection
        assert.equal(
            await ask([`192.0.2.${i}`, "192.0.2.1, [2001:db8::7]:80, 10.1.1.1"], { authorization: "Bearer x" }),
            i < 3 ? 401 : 429,
        );
        assert.equal(await ask("192.0.2.1", { authorization: "Bearer x" }, "127.0.0.3"), i < 3 ? 401 : 429);
    }
    assert.deepEqual(
        [await ask("192.0.2.1", bearer("ann", { exp: 4e9 })), await ask("2001:db8::7", bearer("ann", { exp: 4e9 }))],
        [204, 429],
    );
    await until(async () => (await ask("unknown", { authorization: "Bearer x" })) === 429);
    for (const jwt of [undefined, "other", "guess"])
        await logIn(node.port, { user: "backend", pass: "guess", jwt, auth_token: tokenOf("eve", { exp: 1 }) });
    await listen(dial(node.port)).hears(/too many failed logins/);
});

it("counts a proxied request that names no client towards the proxy, not towards the previous client", async (t) => {
    const node = await startMember(
        t,
        `max_failed_logins_per_ip: 1\n${guideConfig()}`,
        [],
        "",
        'trusted_proxies: [ "127.0.0.2" ]',
    );
    const agent = new http.Agent({ keepAlive: true, maxSockets: 1 });
    const ask = async (headers) => {
        const request = http.request({
            host: "127.0.0.1",
            port: node.websocketPort,
            path: "/publish/chat.red",
            method: "POST",
            agent,
            localAddress: "127.0.0.2",
            headers,
        });
        return (await once(request.end(), "response"))[0].resume().statusCode;
    };
    const ann = { "x-forwarded-for": "192.0.2.1", ...bearer("ann") };
    assert.deepEqual(
        [await ask(ann), await ask({ authorization: "Bearer x" }), await ask(ann), await ask(bearer("ann"))],
        [204, 401, 204, 429],
    );
});
