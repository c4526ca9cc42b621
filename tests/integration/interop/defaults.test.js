"use strict";
// With default options, a node does not surprise somebody who knows nats-server.
//
// NATTER_NATS_SERVER is the path of the nats-server.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const net = require("node:net");
const { once } = require("node:events");
const {
    assertInTime,
    clusterBlock,
    dial,
    file,
    joinRaw,
    pause,
    programs,
    startMember,
    startProcess,
    startServer,
    until,
} = require("../../support/harness");

const BOTH = Object.entries({ natter: programs.node, "nats-server": programs.nats });
const count = (text, word) => text.split(word).length - 1;

const join = async (server, text) => (await joinRaw(server.port, { headers: true }, text)).unref();

// Returns a port that accepts connections, and passes them on to <port> only after wake().
async function hungPeer(t, port) {
    let wake;
    const woken = new Promise((resolve) => {
        wake = resolve;
    });
    const server = net.createServer(async (near) => {
        near.on("error", () => {}).unref();
        await woken;
        near.pipe(dial(port))
            .on("error", () => {})
            .pipe(near);
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    t.after(() => server.close());
    return { port: server.address().port, wake };
}

// Starts a member of a cluster, and checks how long that takes until it greets clients.
async function startWithin(t, maxMs, program, options, routes) {
    const begin = Date.now();
    const server = await startServer({
        program,
        killAfter: t,
        config: (own) => `${options}\nhttp: "127.0.0.1:${own.httpPort}"
        ${clusterBlock(own, routes, "authorization { timeout: 29 }")}`,
    });
    t.diagnostic(`greeted after ${Date.now() - begin} ms`);
    assertInTime(Date.now() - begin, maxMs);
    await server.logs("Server is ready");
    return server;
}

for (const [name, program] of BOTH) {
    it(`${name} spreads a burst over workers that block`, async (t) => {
        const server = await startServer({ program, killAfter: t });
        const workers = await Promise.all(
            Array.from({ length: 8 }, (_, i) => join(server, `SUB jobs w 1\r\nSUB own.${i} w 2\r\n`)),
        );
        const caller = await join(
            server,
            workers
                .slice(1)
                .map((_, i) => `PUB own.${i + 1} 0\r\n\r\n`)
                .join(""),
        );
        await pause(1500); // seven workers are busy, and answer no PING
        caller.write("PUB jobs 0\r\n\r\n".repeat(32));
        await until(() => count(workers.map(({ text }) => text).join(""), "MSG jobs") === 32);
        assert.ok(count(workers[0].text, "MSG jobs") < 24);
    });

    it(`${name} greets at once beside a peer without any interest`, async (t) => {
        const idle = await startWithin(t, 500, program, "no_sys_acc: true", []);
        await startWithin(t, 500, program, "no_sys_acc: true", [idle.routePort]);
    });

    it(`${name} greets soon although a peer hangs`, async (t) => {
        const healthy = await startWithin(t, 500, program, "", []);
        await startWithin(t, 1500, program, "", [healthy.routePort, (await hungPeer(t)).port]);
    });
}

it("lets /readyz and readers of stored messages wait for a silent peer, but no other NATS client", async (t) => {
    const rules = 'last_value: [ "price.*", { subject: chat, history: 10 } ]';
    const old = await startMember(t, rules);
    await join(old, "PUB price.gold 3\r\n999\r\nPUB chat 5\r\nfirst\r\nPUB chat 6\r\nsecond\r\n");
    const peer = await hungPeer(t, old.routePort);
    const node = await startWithin(t, 1500, programs.node, rules, [peer.port]);
    await (await join(node, "SUB news 1\r\nPUB news 0\r\n\r\n")).hears(/MSG news/);
    const subscriber = await join(node, "SUB price.* 1\r\n");
    const requester = await join(node, "SUB _INBOX.a 1\r\nPUB $SYS.REQ.LAST_VALUE _INBOX.a 10\r\nprice.gold\r\n");
    const reader = await join(node, "SUB $SYS.CATCH_UP 1\r\nSUB chat 2\r\n");
    assert.equal((await node.fetch("readyz")).status, 503);
    assert.doesNotMatch(requester.text + reader.text, /MSG/);

    peer.wake();
    await subscriber.hears(/\n999\r/);
    await requester.hears(/\n999\r/);
    await reader.hears(/first.*second/s);
});

it("opens a port that nobody has named only on its host", async (t) => {
    const hostOf = (server, label) => until(() => server.log.match(`listener.open for=${label} host=(\\S+)`)[1]);
    fs.writeFileSync(file("lookupd.conf"), "port: -1, http { port: -1 }");
    const daemon = startProcess(t, programs.daemon, ["-a", "127.0.0.77", "-c", file("lookupd.conf")]);
    assert.equal(await hostOf(daemon, "http"), "127.0.0.77");

    const start = (config) => startServer({ killAfter: t, config: `lookupd: [ "127.0.0.1:1" ]\n${config}` });
    assert.equal(await hostOf(await start(""), "routes"), "127.0.0.1");
    assert.equal(await hostOf(await start("cluster { host: 127.0.0.2 }"), "routes"), "127.0.0.2");
    assert.equal(await hostOf(await start("cluster { port: -1 }"), "routes"), "127.0.0.1");
});

it("accepts 0 for durations that can be off", (t) =>
    startServer({
        stopAfter: t,
        config: `
    queue_member_timeout: 0, drain_timeout: 0, lame_duck_grace_period: 0
    last_value: [ { subject: a, max_age: 0 } ]
    authorization { limits { max_last_value_age: 0 } }`,
    }));

it("reports a nats-server with gateways as a problem", async (t) => {
    const stock = await startServer({
        program: programs.nats,
        killAfter: t,
        config: (own) => `${clusterBlock(own)}\ngateway { name: east, listen: "127.0.0.1:${own.leafPort}" }`,
    });
    const node = await startMember(t, "", [stock.routePort]);
    const problem = async () => (await node.page("varz")).natter.problems.gateways;
    assert.match(await until(problem), /as a leaf node/);
    assert.match(await node.metrics(), /^natter_problem\{kind="gateways"\} 1/m);
    await node.logs("cluster.gateways");
    await stock.kill();
    await until(async () => (await problem()) === undefined);
});
