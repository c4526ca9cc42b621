"use strict";
// natter.js in workers and backends: queue groups, replies, draining, several URLs, and publishing over the WebSocket.

const assert = require("node:assert/strict");
const { describe, it } = require("node:test");
const { freePort, run, until } = require("../../support/harness");
const { tokenEntry, tokenOf } = require("../../support/js/tokens.js");
const { startWithClient, urlOf } = require("./served_client.js");

const CONFIG = `drain_timeout: 40s
    authorization { timeout: 45
        users: [ { user: backend, password: x }, { user: poster, password: x, allowed_connection_types: [ HTTP ] }
                 { user: responder, password: x, permissions { subscribe: "jobs.*", allow_responses: true } } ]
        tokens: [ ${tokenEntry('permissions { subscribe: [ "jobs.*", "jobs.* {{teams}}" ] }')} ] }
    last_value: [ { subject: "room.*", history: 1000 } ]
    work_queues: [ { subject: "jobs.*", group: workers, max_wait: 10m, max_work: 1h } ]`;

const numbers = (count) => Array.from({ length: count }, (_, i) => String(i));

const subscribe = (natter, pattern, options, onmessage) =>
    new Promise((resolve, onrefused) => {
        const subscription = natter.subscribe(
            pattern,
            { ...options, onlive: () => resolve(subscription), onrefused },
            onmessage,
        );
    });

async function lostMessages(nodes) {
    const metrics = await Promise.all(nodes.map((node) => node.metrics()));
    return metrics.join("").match(/^natter_messages_lost_total.* [1-9]\d*$/gm) ?? [];
}

describe("a worker", { concurrency: 3 }, () => {
    it("shares the messages of its queue group", async (t) => {
        const { connect } = await startWithClient(t, CONFIG);
        const got = [[], []];
        for (const own of got) await subscribe(connect(), "plain", { queue: "team" }, ({ data }) => own.push(data));
        const backend = connect();
        for (const number of numbers(60)) await backend.publish("plain", number);
        await until(() => got.flat().includes("59") && got.flat().length >= 60);
        assert.deepEqual(got.flat().sort(), numbers(60).sort());
        assert.ok(got.every(({ length }) => length > 0));
    });

    it("replies to requests and jobs with only allow_responses, and so gets the next job", async (t) => {
        const { connect, nodes } = await startWithClient(t, CONFIG);
        const [backend, worker] = [connect(), connect({ user: "responder" })];
        const got = [];
        await subscribe(worker, "jobs.*", { queue: "workers" }, (job) => {
            got.push(job.data);
            return worker.reply(job, job.data.toUpperCase());
        });
        await backend.publish("jobs.a", "a");
        assert.equal(await backend.request("jobs.a", "b", { timeoutMs: 45_000 }), "B");
        assert.deepEqual([got, await lostMessages(nodes)], [["a", "b"], []]);
    });

    it("finishes its job when it drains, and leaves the others in the queue", async (t) => {
        const { connect, nodes } = await startWithClient(t, CONFIG);
        const [backend, first, second] = [connect(), connect(), connect()];
        const [got, gate] = [[], Promise.withResolvers()];
        await subscribe(first, "jobs.*", { queue: "workers" }, async (job) => {
            got.push(`first ${job.data}`);
            await gate.promise;
            first.reply(job, "done");
        });
        const reply = backend.request("jobs.a", "0", { timeoutMs: 45_000 });
        await until(() => got.length > 0);
        await backend.publish("jobs.a", "1");
        const drained = first.drain();
        await first.publish("plain", "it can still publish");
        gate.resolve();
        await drained;
        assert.deepEqual([await reply, first.state], ["done", "closed"]);
        await subscribe(second, "jobs.*", { queue: "workers" }, (job) => got.push(`second ${job.data}`));
        await until(() => got.length > 1);
        assert.deepEqual([got, await lostMessages(nodes)], [["first 0", "second 1"], []]);
    });

    it("stays at a draining node until it has replied, and then goes on at the next URL", async (t) => {
        const { connect, nodes } = await startWithClient(t, CONFIG, { count: 2 });
        const [urls, gate, got] = [[], Promise.withResolvers(), []];
        let isLameDuck = false;
        class WatchedSocket extends WebSocket {
            constructor(url) {
                super(url);
                urls.push(url);
                this.addEventListener(
                    "message",
                    ({ data }) => (isLameDuck ||= Buffer.from(data).includes('"ldm":true')),
                );
            }
        }
        const worker = connect({ WebSocket: WatchedSocket });
        await subscribe(worker, "jobs.*", { queue: "workers" }, async (job) => {
            got.push(job.data);
            await gate.promise;
            await worker.reply(job);
        });
        const [own, other] = urls[0].includes(`:${nodes[0].websocketPort}/`) ? nodes : nodes.toReversed();
        const backend = connect({ url: urlOf(other) });
        for (const number of numbers(3)) await backend.publish("jobs.a", number);
        await until(() => got.length > 0);
        const stopped = own.stop();
        await until(() => isLameDuck);
        await worker.publish("room.a", "progress");
        assert.equal(urls.length, 1);
        gate.resolve();
        await stopped;
        await until(() => got.length === 3);
        assert.deepEqual([got.sort(), await lostMessages([other])], [numbers(3), []]);
        assert.doesNotMatch(own.log + other.log, /jobs_abandoned/);
    });

    it("is told of a refused group or pattern, and keeps its connection", async (t) => {
        const { connect } = await startWithClient(t, CONFIG);
        const states = [];
        const natter = connect({ token: tokenOf("ann"), onstate: (state) => states.push(state) });
        await assert.rejects(subscribe(natter, "jobs.é", { queue: "workers" }), /Permissions Violation.*workers/);
        for (const pattern of ["jobs..a", "jobs.>.a", "jobs."])
            await assert.rejects(subscribe(natter, pattern, { queue: "red" }), /Invalid Subject/);
        await subscribe(natter, "jobs.*", { queue: "red" });
        assert.deepEqual(states, ["live"]);
    });
});

describe("a backend", { concurrency: 3 }, () => {
    it("publishes at the URL that answers", async (t) => {
        const { connect, nodes } = await startWithClient(t, CONFIG);
        const url = [`http://127.0.0.1:${await freePort()}`, urlOf(nodes[0]), `http://127.0.0.1:${await freePort()}`];
        for (const number of numbers(10))
            await connect({ url, publishOver: number % 2 ? "websocket" : undefined }).publish("room.a", number);
        assert.deepEqual(
            (await connect({ url }).history("room.a")).messages.map(({ data }) => data),
            numbers(10),
        );
        await assert.rejects(connect({ url: [url[0], url[2]] }).publish("room.a"), /fetch failed/);
    });

    it("publishes each message once over a WebSocket without subscribing, although its node is killed", async (t) => {
        const { connect, nodes } = await startWithClient(t, CONFIG, {
            count: 2,
            constants: { RECONNECT_WAIT_MS: 45_000 },
        });
        let [first, killed] = [];
        class KillingSocket extends WebSocket {
            send(bytes) {
                first ??= nodes.find(({ websocketPort }) => this.url.includes(`:${websocketPort}/`));
                super.send(bytes);
                if (Buffer.from(bytes).includes("\r\n100\r\n")) killed ??= first.kill();
            }
        }
        const backend = connect({ publishOver: "websocket", WebSocket: KillingSocket });
        await Promise.all(numbers(300).map((number) => backend.publish("room.a", number)));
        assert.ok(killed);
        const { messages } = await backend.history("room.a", { limit: 1000 });
        assert.deepEqual(
            messages.map(({ data }) => data),
            numbers(300),
        );
    });

    it("closes that WebSocket when it is idle, opens it again, and lets its process exit", async (t) => {
        const { connect, nodes } = await startWithClient(t, CONFIG, { constants: { RECONNECT_WAIT_MS: 45_000 } });
        const states = [];
        const backend = connect({ publishOver: "websocket", onstate: (state) => states.push(state) });
        for (const number of numbers(2)) {
            await backend.publish("room.a", number);
            await until(() => backend.state === "connecting");
        }
        assert.deepEqual(states, ["live", "connecting", "live", "connecting"]);
        const options = { url: urlOf(nodes[0]), user: "backend", pass: "x", publishOver: "websocket" };
        const script = `const { connect } = require(${JSON.stringify(require.resolve("../../../lib/js/natter.js"))});
            connect(${JSON.stringify(options)}).publish("room.a", "2");`;
        assert.deepEqual(await run(process.execPath, ["-e", script]), { status: 0, stdout: "", stderr: "" });
        assert.equal((await backend.history("room.a")).messages.length, 3);
    });

    it("uses POST if it may not open a WebSocket, and learns of a wrong password", async (t) => {
        const { connect } = await startWithClient(t, CONFIG);
        await connect({ user: "poster", publishOver: "websocket" }).publish("room.a", "0");
        await assert.rejects(connect({ pass: "wrong", publishOver: "websocket" }).publish("room.a"), { status: 401 });
        assert.equal((await connect().history("room.a")).messages.length, 1);
    });

    it("gets an error for each unknown or contradictory option", async (t) => {
        const { connect } = await startWithClient(t, CONFIG);
        const natter = connect();
        assert.throws(() => connect({ servers: "a" }), /connect\(\) has no option "servers"/);
        assert.throws(() => connect({ publishOver: "ws" }), TypeError);
        assert.throws(() => connect({ url: [] }), TypeError);
        for (const method of ["subscribe", "presence", "count"])
            assert.throws(() => natter[method]("a", { group: "a" }, () => {}), /no option "group"/);
        for (const options of [{ queue: "" }, { queue: "a b" }, { queue: "a", last: 0 }, { load() {}, after: "a" }])
            assert.throws(() => natter.subscribe("a", options, () => {}), TypeError);
        for (const method of ["publish", "request", "reply"])
            await assert.rejects(natter[method]("a", "", { timeout: 1 }), /no option "timeout"/);
        await assert.rejects(natter.history("a", { last: 1 }), /no option "last"/);
    });
});
