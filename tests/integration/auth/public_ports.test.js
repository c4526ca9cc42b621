"use strict";
// Nodes and lookup daemons that anybody can reach: unfinished logins, proxies, and problems with logins.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const http = require("node:http");
const {
    connectLine,
    dial,
    listen,
    logIn,
    startMember,
    startNode,
    startServer,
    until,
    withCluster,
} = require("../../support/harness");
const { guideConfig, tokenOf } = require("../../support/js/tokens.js");
const { join } = require("../../support/js/memory.js");
const mqtt = require("../../support/js/mqtt.js");

const MEMORY_MB = 48;
const skip = Boolean(process.env.NATTER_SANITIZED) && "sanitizers need more memory";
const NODE = `max_memory: ${MEMORY_MB}mb, max_control_line: 20kb\n${guideConfig()}`;
const HEAD = `GET / HTTP/1.1\r\nHost: a\r\nCookie: ${"x".repeat(15_000)}`;
const CONNECT = `CONNECT {"auth_token":"${"x".repeat(16_000)}`;

const peakMbOf = (pid) => fs.readFileSync(`/proc/${pid}/status`, "utf8").match(/VmHWM:\s*(\d+)/)[1] / 1024;

async function assertBounded(pid, port, text, count = 4000, maxMb = MEMORY_MB) {
    const sockets = [];
    for (let i = 0; i < count; i++)
        await new Promise((resolve) => (sockets[i] = listen(dial(port))).write(text, "latin1", resolve));
    await until(() => sockets.filter(({ isClosed }) => isClosed).length >= count / 2, "half of them are closed");
    assert.ok(!sockets.at(-1).isClosed);
    const peakMb = peakMbOf(pid);
    console.log(`${count} times ${text.length} bytes: ${peakMb.toFixed()} MB`);
    assert.ok(skip || peakMb < maxMb, `${peakMb} MB`);
    for (const socket of sockets) socket.destroy();
}

// Opens connections that send nothing and never close. The estimated memory of 5,800 is 16 MiB.
async function assertFewStayOpen(t, node, port) {
    const sockets = [];
    t.after(() => sockets.forEach((socket) => socket.destroy()));
    for (let i = 0; i < 9000; i++) {
        sockets[i] = dial(port).on("error", () => {});
        sockets[i].allowHalfOpen = true;
        await new Promise((resolve) => sockets[i].write("", resolve));
        if (i % 200 > 0) continue;
        const open = fs.readdirSync(`/proc/${node.pid}/fd`).length;
        assert.ok(open < 7500, `${open} descriptors`);
    }
}

for (const [port, text] of Object.entries({
    port: CONNECT,
    websocketPort: HEAD,
    mqttPort: mqtt.encode.connect({ id: "x".repeat(60_000) }).slice(0, 40_000),
    redisPort: `*2\r\n$4\r\nAUTH\r\n$16000\r\n${"x".repeat(15_000)}`,
})) {
    it(`bounds unfinished logins at the ${port} of a node`, { skip }, async (t) => {
        const node = await startMember(t, NODE);
        const ann = await logIn(node.port, { auth_token: tokenOf("ann") });
        await assertBounded(node.pid, node[port], text);
        assert.ok(!ann.isClosed);
    });

    it(`bounds connections that send nothing to the ${port} of a node`, { skip }, async (t) => {
        const node = await startMember(t, NODE.replace(`${MEMORY_MB}mb`, "16mb"));
        const ann = await logIn(node.port, { auth_token: tokenOf("ann") });
        await assertFewStayOpen(t, node, node[port]);
        await node.logs(/Too Many Unfinished Logins/);
        assert.ok(!ann.isClosed);
    });
}

it("does not keep the sockets of silent connections that a node without users has closed", { skip }, async (t) => {
    const node = await startMember(t, "max_memory: 16mb");
    await assertFewStayOpen(t, node, node.port);
});

it("lets a slow login finish while newer ones exceed the bound", { skip }, async (t) => {
    const node = await startMember(t, NODE);
    const slow = listen(dial(node.port));
    slow.write(`CONNECT {"auth_token":"${tokenOf("ann")}"`);
    await slow.hears(/INFO/);
    await assertBounded(node.pid, node.port, CONNECT);
    assert.ok(!slow.isClosed);
    slow.write("}\r\nPING\r\n");
    await slow.hears(/PONG/);
});

it("keeps the newest logins while older ones fill the bound", { skip }, async (t) => {
    const node = await startNode(NODE, "no_tls: true", { killAfter: t, args: ["--shards", "1"] });
    const sockets = [];
    t.after(() => sockets.forEach((socket) => socket.destroy()));
    for (let i = 0; i < 2000; i++)
        await new Promise((resolve) => (sockets[i] = listen(dial(node.port))).write(CONNECT, resolve));
    await logIn(node.port, { auth_token: tokenOf("ann") });
    await until(() => sockets.filter(({ isClosed }) => isClosed).length >= 1000, "half of them are closed");
    // About 290 fit into their half, and the node checks the bound after every 190.
    assert.ok(sockets.slice(-250).every(({ isClosed }) => !isClosed));
});

// The node has a worker for each CPU, but its memory allows only one of them. 8 MB are a sixth of its limit.
it("reserves no part of the bound for workers that get no connections", { skip }, async (t) => {
    const options = `max_memory: ${MEMORY_MB}mb, max_control_line: 20kb, authorization { timeout: 45 }`;
    const node = await startNode(options, "no_tls: true", { killAfter: t, args: ["--shards", "0"] });
    const unfinished = `CONNECT {"name":"${"x".repeat(16_000)}`;
    const sockets = [];
    t.after(() => sockets.forEach((socket) => socket.destroy()));
    for (let i = 0; i < 500; i++)
        await new Promise((resolve) => (sockets[i] = listen(dial(node.port))).write(unfinished, resolve));
    await logIn(node.port, {});
    for (const socket of sockets) socket.write('"}\r\nPING\r\n');
    await until(() => sockets.every(({ isClosed, text }) => isClosed || text.includes("PONG")), "all logins end");
    assert.equal(sockets.filter(({ isClosed }) => isClosed).length, 0);
});

const UPGRADE =
    "GET / HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Key: x\r\nSec-WebSocket-Version: 13";
const LONG = "x".repeat(15_000);

for (const [what, port, text] of [
    ["upgrades that announce a body", "websocketPort", `${UPGRADE}\r\nContent-Length: 9\r\nCookie: ${LONG}\r\n\r\n`],
    ["the tokens of upgrades", "websocketPort", `${UPGRADE}\r\nAuthorization: Bearer ${LONG}\r\n\r\n`],
    ["the names of failed Redis logins", "redisPort", `*3\r\n$4\r\nAUTH\r\n$${LONG.length}\r\n${LONG}\r\n$1\r\nx\r\n`],
]) {
    it(`bounds ${what}`, { skip }, async (t) => {
        const node = await startMember(t, NODE);
        await assertBounded(node.pid, node[port], text);
    });
}

it("bounds the logins that wait for an auth callout service", { skip }, async (t) => {
    const node = await startMember(
        t,
        `max_memory: ${MEMORY_MB}mb, max_control_line: 20kb
        authorization { timeout: 300, users: [ { user: auth, password: x } ]
            auth_callout { issuer: AD6TMW24VXHX7VZCTRG2SYLHBLHOO6ONJ2XV5SKIVMSDFZIEIG652QVA, auth_users: [ auth ] } }`,
    );
    const service = await join(node, { user: "auth", pass: "x" }, "SUB $SYS.REQ.USER.AUTH 1\r\n");
    await assertBounded(node.pid, node.port, connectLine({ auth_token: LONG }), 6000, (MEMORY_MB * 4) / 3);
    service.destroy();
});

for (const [what, text, count] of [
    ["long lines", CONNECT.slice(0, 4000), 4000],
    ["silent connections", "", 6000],
]) {
    it(`bounds ${what} at the port for leaf nodes`, { skip }, async (t) => {
        const node = await startServer({
            killAfter: t,
            config: ({ leafPort }) => `max_memory: ${MEMORY_MB / 2}mb
            leafnodes { listen: "127.0.0.1:${leafPort}", authorization { timeout: 300 } }`,
        });
        await assertBounded(node.pid, node.leafPort, text, count);
    });
}

it(
    "bounds unfinished input at the httpPort of a daemon",
    withCluster(async (cluster) => {
        const daemon = await cluster.daemon({ lines: `max_memory: ${MEMORY_MB}mb` });
        await cluster.node();
        await until(async () => (await daemon.readyNodes()).length === 1);
        await assertBounded(
            daemon.child.pid,
            daemon.httpPort,
            `POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 65000\r\n\r\n${"x".repeat(64_000)}`,
            1000,
        );
    }),
);

it(
    "keeps a daemon within max_memory, with long subjects and answers that nobody reads",
    { skip },
    withCluster(async (cluster, t) => {
        // The last third must hold the program, the events, and the growing buffer of an answer of 8 MB.
        const memoryMb = 120;
        const daemon = await cluster.daemon({ lines: `max_memory: ${memoryMb}mb` });
        const client = await logIn((await cluster.node()).port, {});
        await until(async () => (await daemon.readyNodes()).length === 1);
        const name = '"'.repeat(3900); // twice as long in JSON
        for (let i = 0; i < 11_000; i++) client.write(`SUB ${i}.${name} ${i}\r\n`);
        client.write("SUB $SRV.PING.last.1 last\r\n");
        await until(async () => (await (await fetch(`${daemon.url}/services`)).text()).includes('"last"'));
        const target = "/subjects?limit=1000";
        const readers = [];
        t.after(() => readers.forEach((reader) => reader.destroy()));
        while (readers.length < 16)
            readers.push(await new Promise((resolve) => http.get(daemon.url + target, resolve)));
        const peakMb = peakMbOf(daemon.child.pid);
        console.log(`the daemon: ${peakMb.toFixed()} MB`);
        assert.ok(peakMb < memoryMb, `${peakMb} MB`);
        assert.match(daemon.log, /subjects_full/);
        assert.equal(readers[0].statusCode, 200);
        assert.equal((await daemon.readyNodes()).length, 1, "small answers still pass");
        for (const reader of readers) reader.resume();
        await until(async () => (await fetch(daemon.url + target, { method: "HEAD" })).ok);
    }),
);

it("admits 3,000 end users with large tokens who arrive at the same moment", { skip }, async (t) => {
    const node = await startMember(t, NODE);
    const tokens = Array.from({ length: 3000 }, (_, i) => tokenOf(`person${i}`, { groups: "x".repeat(11_000) }));
    const sockets = tokens.map(() => listen(dial(node.port)));
    await until(() => sockets.every(({ text }) => text !== ""));
    node.signal("SIGSTOP");
    for (const [i, socket] of sockets.entries()) socket.write(`${connectLine({ auth_token: tokens[i] })}PING\r\n`);
    node.signal("SIGCONT");
    await until(() => sockets.every(({ text }) => text.includes("PONG")));
    t.diagnostic(`${peakMbOf(node.pid).toFixed()} MB`);
});

it("serves 3,000 simultaneous downloads of natter.js within max_memory", { skip }, async (t) => {
    const node = await startMember(t, NODE);
    const script = await (await fetch(`http://127.0.0.1:${node.websocketPort}/natter.js`)).text();
    const sockets = Array.from({ length: 3000 }, () => listen(dial(node.websocketPort)));
    await until(() => sockets.every(({ connecting }) => !connecting));
    node.signal("SIGSTOP");
    for (const socket of sockets) socket.write("GET /natter.js HTTP/1.1\r\nHost: a\r\n\r\n");
    node.signal("SIGCONT");
    await until(() => sockets.every(({ isClosed }) => isClosed));
    assert.equal(sockets.filter(({ text }) => text.endsWith(script.slice(-100))).length, sockets.length);
    assert.ok(peakMbOf(node.pid) < MEMORY_MB, `${peakMbOf(node.pid)} MB`);
});

it(
    "counts the guesses of each client behind a trusted proxy of a daemon",
    withCluster(async (cluster) => {
        const daemon = await cluster.daemon({
            http: 'trusted_proxies: [ "127.0.0.1" ], users: [ { user: a, password: b, role: viewer } ]',
        });
        const ask = async (ip, login) =>
            (
                await fetch(`${daemon.url}/nodes`, {
                    headers: { "x-forwarded-for": ip, authorization: `Basic ${btoa(login)}` },
                })
            ).status;
        await until(async () => (await ask("192.0.2.1", "a:wrong")) === 429);
        assert.equal(await ask("192.0.2.2", "a:b"), 200);
    }),
);

it(
    "lists a node without keys among the problems",
    withCluster(async (cluster) => {
        const daemon = await cluster.daemon();
        const node = await cluster.node({
            config: guideConfig().replace(/secret_file: \S+/, 'jwks_url: "http://127.0.0.1:1/"'),
        });
        await until(() => node.log.includes("token_keys.failed"));
        await daemon.kill(); // it asks a node when that registers, and then once a minute
        await daemon.start();
        await until(async () =>
            (await daemon.json("/problems")).problems.some(({ kind, text }) => kind === "no_keys" && /keys/.test(text)),
        );
    }),
);
