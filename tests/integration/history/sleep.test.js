"use strict";
// natter.js on a device that sleeps. The wall clock goes on meanwhile, but performance.now() and timers stand still.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { once } = require("node:events");
const net = require("node:net");
const { dial, startNode, until } = require("../../support/harness");
const { tokenEntry, tokenOf } = require("../../support/js/tokens.js");

const MINUTE_MS = 60_000;
const CONFIG = `
    accounts { WEB { last_value: [ { subject: room, history: 100 } ] } }
    authorization { timeout: 45, tokens: [ ${tokenEntry("account: WEB, permissions { subscribe: room, publish: room }")} ] }`;

// Starts a node, and connects a client of Ann through a proxy.
async function start(t) {
    const node = await startNode(CONFIG, "no_tls: true, http: true", { killAfter: t });
    const tokens = { ann: tokenOf("ann"), bob: tokenOf("bob"), eve: tokenOf("eve") };
    const pipes = [];
    const proxy = net.createServer((near) => {
        const far = dial(node.websocketPort).on("error", () => near.destroy());
        near.on("error", () => {}).on("close", () => far.destroy());
        near.pipe(far).pipe(near);
        pipes.push({ near, far });
    });
    await once(proxy.listen(0, "127.0.0.1").unref(), "listening");

    const { connect } = await import("../../../lib/js/natter.js");
    const token = t.mock.fn(() => tokens.ann);
    const natter = connect({ url: `http://127.0.0.1:${proxy.address().port}`, token });
    const got = [];
    t.after(() => natter.close());
    await new Promise((onlive) => {
        natter.subscribe("room", { onlive }, ({ data }) => got.push(data));
    });
    const wallClock = Date.now;
    let offsetMs = 0;
    t.mock.method(Date, "now", () => wallClock() + offsetMs);
    return {
        node,
        natter,
        got,
        tokenCalls: () => token.mock.callCount(),
        moveWallClock: (ms) => (offsetMs += ms),
        loseAnswers: () => pipes.forEach(({ near, far }) => far.unpipe(near)),
        cut: () => pipes.forEach(({ near }) => near.destroy()),
        post: (user, body, headers) =>
            fetch(`http://127.0.0.1:${node.websocketPort}/publish/room`, {
                method: "POST",
                body,
                headers: { authorization: `Bearer ${tokens[user]}`, ...headers },
            }),
    };
}

// Publishes a message that the node stores, and loses its confirmation while the wall clock moves by <ms>.
async function publishAcross(site, ms) {
    site.loseAnswers();
    const result = site.natter.publish("room", "hello");
    await until(async () => (await site.node.page("varz")).natter.last_values?.history === 1);
    site.moveWallClock(ms);
    site.cut();
    return result;
}

it("does not retry a publish whose id the node may have forgotten during the sleep", async (t) => {
    await assert.rejects(publishAcross(await start(t), 2 * MINUTE_MS), { message: /^unconfirmed/ });
});

it("retries a publish although the wall clock was set back", async (t) => {
    const site = await start(t);
    await publishAcross(site, -10 * MINUTE_MS);
    await site.post("bob", "end");
    await until(() => site.got.includes("end"));
    assert.deepEqual(site.got, ["hello", "end"]);
});

it("renews a token that has become due during the sleep", async (t) => {
    const site = await start(t);
    site.moveWallClock(55 * MINUTE_MS);
    await site.post("bob", "wake up");
    await until(() => site.tokenCalls() === 2);
});

it("does not take a message for a copy of one from before the sleep", async (t) => {
    const site = await start(t);
    await site.post("bob", "yes", { "Idempotency-Key": "1" });
    await until(() => site.got.length === 1);
    site.moveWallClock(3 * MINUTE_MS);
    await site.post("eve", "yes", { "Idempotency-Key": "1" });
    await site.post("eve", "end");
    await until(() => site.got.includes("end"));
    assert.deepEqual(site.got, ["yes", "yes", "end"]);
});
