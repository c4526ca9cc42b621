"use strict";
// A publisher learns the real outcome where work queues, the store, mappings and traces meet.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { connect, headers } = require("@nats-io/transport-node");
const { TIMEOUT_MS, startMember, until } = require("../../support/harness");
const { run } = require("../../support/harness/cli.js");
const { numbers, startWorker } = require("../../support/js/jobs.js");
const mqtt = require("../../support/js/mqtt.js");
const { tokenEntry, tokenOf } = require("../../support/js/tokens.js");

const queue = (maxPending, group = "workers") =>
    `{ subject: "jobs.>", group: ${group}, max_wait: 10m, max_in_flight: 500, max_pending: ${maxPending} }`;

async function addNode(t, nodes, options) {
    const node = await startMember(
        t,
        options,
        nodes.map(({ routePort }) => routePort),
    );
    nodes.push(node);
    for (const each of nodes) await until(async () => (await each.page("routez")).num_routes >= nodes.length - 1);
    await until(async () => (await node.fetch("readyz")).ok);
    return node;
}

async function startCluster(t, count, options) {
    const nodes = [];
    while (nodes.length < count) await addNode(t, nodes, options);
    return nodes;
}

async function join(t, node, options) {
    const nc = await connect({ servers: node.address, timeout: TIMEOUT_MS, reconnect: false, ...options });
    t.after(() => nc.close());
    return nc;
}

// Returns the list to which the subscriber adds each payload.
async function listen(nc, subject) {
    const got = [];
    nc.subscribe(subject, { callback: (_, message) => got.push(message.string()) });
    await nc.flush();
    return got;
}

function post(node, subject, body, fields = {}) {
    return fetch(`http://127.0.0.1:${node.websocketPort}/publish/${subject}`, {
        method: "POST",
        body,
        headers: fields,
    });
}

const postWithId = (node, subject, body, id) => post(node, subject, body, { "Idempotency-Key": id });

async function stored(node, subject, fields) {
    const url = `http://127.0.0.1:${node.websocketPort}/subscribe?subject=${subject}&until=now`;
    const lines = (await (await fetch(url, { headers: fields })).text()).trim().split("\n");
    return lines.flatMap((line) => JSON.parse(line).data ?? []);
}

async function lost(nodes, reason) {
    let sum = 0;
    for (const node of nodes) {
        const row = new RegExp(`\nnatter_messages_lost_total{.*reason="${reason}".*} (.*)`, "g");
        for (const [, count] of (await node.metrics()).matchAll(row)) sum += Number(count);
    }
    return sum;
}

// Starts a worker, and returns all jobs that were queued until now.
async function drain(t, node, subject = "jobs.>") {
    const done = [];
    const stop = await startWorker(await join(t, node), subject, (job) => void done.push(job));
    await until(async () => (await post(node, "jobs.end", "end")).ok);
    await until(() => done.includes("end"));
    await stop();
    return done.filter((job) => job !== "end");
}

it("natter pub exits with 0 only for a job that is kept, whatever its size", async (t) => {
    const [node] = await startCluster(t, 1, `work_queues: [ ${queue("250kb")} ]`);
    const statuses = [];
    for (const letter of "abcde")
        statuses.push((await run(["pub", "jobs.a", letter.repeat(100_000), "-s", node.address])).status);
    assert.deepEqual(statuses, [0, 0, 0, 1, 1]);
    assert.deepEqual(
        (await drain(t, node)).map((job) => job[0]),
        ["a", "b", "c"],
    );
});

for (const at of [0, 1]) {
    it(`a flush without an error confirms its jobs, at node ${at} of 2`, async (t) => {
        const nodes = await startCluster(t, 2, `work_queues: [ ${queue("1mb")} ]`);
        const nc = await join(t, nodes[at]);
        const errors = [];
        (async () => {
            for await (const status of nc.status()) if (status.type === "error") errors.push(status.error.message);
        })();
        for (const job of numbers(20_000)) nc.publish("jobs.a", job);
        await nc.flush();
        await until(() => errors.length > 0);
        assert.equal(errors.length, 1);
        assert.match(errors[0], /work_queue_full/);
        nc.publish("jobs.a", "another");
        await nc.flush();
        await until(() => errors.length === 2);

        const done = await drain(t, nodes[at]);
        assert.deepEqual(done, numbers(done.length));
        assert.ok(done.length >= 4096 && done.length <= 2 * 4096 + 1, `${done.length} jobs were kept`);
        assert.ok((await lost(nodes, "work_queue_full")) >= 20_001 - done.length);
    });
}

it("a refusal does not fail the open request of a nats.js client", async (t) => {
    const [node] = await startCluster(t, 1, `work_queues: [ ${queue(256)} ]`);
    const nc = await join(t, node);
    const first = nc.request("jobs.a", "1", { timeout: TIMEOUT_MS });
    await assert.rejects(nc.request("jobs.a", "2", { timeout: TIMEOUT_MS }), /no responders/);
    await startWorker(await join(t, node), "jobs.>", (job) => `did ${job}`);
    assert.equal((await first).string(), "did 1");
});

it("the retry of a refused job runs once, at any node, and reaches nobody else again", async (t) => {
    const options = `last_value: [ { subject: "jobs.a", history: 10 } ]
        work_queues: [ ${queue(256)}, ${queue("1mb", "others")} ]`;
    const nodes = await startCluster(t, 2, options);
    const got = await listen(await join(t, nodes[0]), "jobs.a");
    assert.equal((await postWithId(nodes[0], "jobs.a", "1", "first")).status, 204);
    assert.equal((await postWithId(nodes[0], "jobs.a", "2", "second")).status, 503);
    assert.equal((await postWithId(nodes[1], "jobs.a", "2", "second")).status, 503);
    assert.equal((await postWithId(nodes[1], "jobs.a", "1", "first")).status, 204);
    const late = await addNode(t, nodes, options);
    assert.deepEqual(await drain(t, nodes[0]), ["1"]);

    for (const node of [late, ...nodes]) await until(async () => (await postWithId(node, "jobs.a", "2", "second")).ok);
    assert.deepEqual(await drain(t, nodes[0]), ["2"]);
    assert.deepEqual(await stored(late, "jobs.a"), ["1", "2"]);
    assert.deepEqual(got, ["1", "2"]);
    const others = [];
    const nc = await join(t, nodes[0]);
    nc.subscribe("jobs.>", { queue: "others", callback: (_, job) => others.push(job.string()) });
    await post(nodes[0], "jobs.last", "last");
    await until(() => others.includes("last"));
    assert.deepEqual(others.filter((job) => /\d/.test(job)).sort(), ["1", "2"]);
});

it("the retry of a refused job is known by its version, whatever its id", async (t) => {
    const options = `last_value: [ { subject: "jobs.a", versioned: true } ], work_queues: [ ${queue(256)} ]`;
    const [node] = await startCluster(t, 1, options);
    const send = (version, id) => post(node, "jobs.a", version, { "Nats-Version": version, "Idempotency-Key": id });
    assert.equal((await send("1", "a")).status, 204);
    assert.equal((await send("2", "b")).status, 503);
    assert.deepEqual(await drain(t, node), ["1"]);
    assert.equal((await send("2", "c")).status, 204);
    assert.deepEqual(await drain(t, node), ["2"]);
});

it("ids work under every rule", async (t) => {
    const options = `last_value: [ plain, { subject: one, history: 1 } ]`;
    const nodes = await startCluster(t, 2, options);
    for (const subject of ["plain", "one"]) {
        const lines = ["paid", "shipped"].map((data) => JSON.stringify({ subject, data, id: data }));
        await fetch(`http://127.0.0.1:${nodes[0].websocketPort}/publish`, { method: "POST", body: lines.join("\n") });
    }
    await addNode(t, nodes, options);
    for (const node of nodes) {
        for (const subject of ["plain", "one"]) {
            assert.equal((await postWithId(node, subject, "paid", "paid")).headers.get("nats-ignored"), "1");
            assert.deepEqual(await stored(node, subject), ["shipped"]);
        }
    }
});

it("a weighted mapping gives a retry the same destination at every node", async (t) => {
    const nodes = await startCluster(
        t,
        2,
        `last_value: [ { subject: "to.*", history: 100 } ]
        mappings { from: [ { destination: to.a, weight: 50% }, { destination: to.b, weight: 50% } ] }`,
    );
    for (const node of nodes) for (const id of numbers(40)) await postWithId(node, "from", id, id);
    const [a, b] = [await stored(nodes[0], "to.a"), await stored(nodes[0], "to.b")];
    assert.equal(a.length + b.length, 40);
    assert.ok(a.length > 0 && b.length > 0);
});

it("a message that the store refuses leaves nothing behind", async (t) => {
    const [node] = await startCluster(t, 1, `last_value: [ { subject: price, max_bytes: 1000 } ]`);
    const nc = await join(t, node);
    const got = await listen(nc, "price");
    const large = "x".repeat(2000);
    await post(node, "price", "1");
    const response = await post(node, "price", large);
    assert.deepEqual([response.status, /max_bytes/.test(await response.text())], [507, true]);
    assert.equal((await run(["pub", "price", large, "-s", node.address])).status, 1);
    const device = await mqtt.connect(node.mqttPort, { level: 5 });
    t.after(() => device.close());
    device.publish("price", large, { qos: 1, id: 1 });
    assert.equal((await device.next()).reason, 0x97);
    assert.deepEqual(await stored(node, "price"), ["1"]);
    for (const price of ["2", large, "3", large]) nc.publish("price", price);
    await nc.flush();
    assert.deepEqual([got, await stored(node, "price")], [["1", "2", "3"], ["3"]]);
    assert.equal(await lost([node], "store_full"), 5);
});

it("an MQTT 3 device is closed for a message above the size limit at QoS 0", async (t) => {
    const [node] = await startCluster(t, 1, "max_payload: 1000");
    const device = await mqtt.connect(node.mqttPort);
    device.publish("lamp", "x".repeat(1001), { retain: true });
    await assert.rejects(device.sync());
});

it("a trace predicts the verdict", async (t) => {
    const [node] = await startCluster(
        t,
        1,
        `last_value: [ { subject: order, versioned: true }, { subject: chat, history: 5, max_bytes: 1000 } ]
        work_queues: [ ${queue(256)} ]`,
    );
    const nc = await join(t, node);
    const trace = (...args) => run(["trace", ...args, "-s", node.address]);
    const version = headers();
    version.set("Nats-Version", "5");
    await listen(nc, ">");
    nc.publish("order", "5", { headers: version });
    await nc.flush();
    await postWithId(node, "chat", "hi", "a");
    await post(node, "jobs.a", "1");
    for (const [args, status, text] of [
        [["order", "6", "-H", "Nats-Version:6"], 0, /would reach 1 subscriber/],
        [["order", "4", "-H", "Nats-Version:4"], 4, /this version or a later one[^]*would reach nobody/],
        [["order", "4"], 1, /no valid Nats-Version[^]*would reach nobody/],
        [["chat", "hi", "-H", "Nats-Msg-Id:b"], 0, /would reach 1 subscriber/],
        [["chat", "hi", "-H", "Nats-Msg-Id:a"], 4, /a message with this id[^]*would reach nobody/],
        [["chat", "x".repeat(2000)], 1, /max_bytes[^]*would reach nobody/],
        [["jobs.a", "2"], 1, /work queue is full[^]*would reach 1 subscriber. The publisher would get an error/],
    ]) {
        const result = await trace(...args);
        assert.match(result.stdout, text);
        assert.equal(result.status, status, result.stdout);
    }
    assert.deepEqual([await stored(node, "order"), await stored(node, "chat")], [["5"], ["hi"]]);
    assert.equal((await postWithId(node, "chat", "new", "b")).headers.get("nats-ignored"), null);
    assert.equal((await lost([node], "work_queue_full")) + (await lost([node], "store_full")), 0);
});

it("an end user cannot get past a history with a reply subject, and a trace names end users", async (t) => {
    const [node] = await startCluster(
        t,
        1,
        `accounts { WEB { users: [ { user: web, password: x } ], last_value: [ { subject: room, history: 5 } ] } }
        authorization { timeout: 45, tokens: [ ${tokenEntry("account: WEB, permissions { subscribe: room, publish: room }")} ] }`,
    );
    const endUser = (name) => join(t, node, { token: tokenOf(name) });
    const got = await listen(await endUser("bob"), "room");
    const ann = await endUser("ann");
    const prefix = await new Promise((resolve) =>
        ann.subscribe("_INBOX._user", { callback: (_, message) => resolve(message.string()) }),
    );
    ann.publish("room", "hidden", { reply: `${prefix}.1` });
    ann.publish("room", "kept");
    await until(() => got.includes("kept"));
    assert.deepEqual(got, await stored(node, "room", { authorization: `Basic ${btoa("web:x")}` }));
    assert.match((await run(["trace", "room", "hi", "-s", `nats://web:x@${node.address}`])).stdout, /end user bob/);
});
