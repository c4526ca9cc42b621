"use strict";
// POST /relay: end users use the cluster through the lookup daemon, with their own credentials. No
// node here serves HTTP itself.

const { describe, it } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const nats = require("nats");
const { OPERATOR, TIMEOUT_MS, connectLine, until, withCluster } = require("../../support/harness");

const USERS = `authorization { users: [
    { user: ann, password: sesame, permissions: { publish: "orders.>", subscribe: "orders.>" } }, { user: root, password: toor } ] }`;
const ANN = { user: "ann", pass: "sesame" };

const send = (
    daemon,
    { user, operations = "", listen = "", login = OPERATOR, headers, signal = AbortSignal.timeout(TIMEOUT_MS) },
) =>
    fetch(`${daemon.url}/relay?${new URLSearchParams({ listen })}`, {
        method: "POST",
        signal,
        body: `${connectLine({ name: "natter-lookupd", headers: true, no_responders: true, ...user })}${operations}`,
        headers: { ...(login ? { authorization: `Basic ${btoa(login)}` } : {}), ...headers },
    });

// Returns the first operation of the node, or why there is none.
async function post(daemon, operations, user) {
    const { first, close } = await relay(daemon, { operations, user });
    await close();
    return first.line ?? first.closed;
}

// next() waits for the next line that has one of these members.
async function relay(daemon, options) {
    const abort = new AbortController();
    const response = await send(daemon, { ...options, signal: abort.signal });
    assert.equal(response.status, 200);
    const events = [];
    const reading = (async () => {
        let text = "";
        for await (const chunk of response.body.pipeThrough(new TextDecoderStream())) {
            const lines = (text + chunk).split("\n");
            text = lines.pop();
            events.push(...lines.map((line) => JSON.parse(line)));
        }
    })().catch(() => {});
    const next = (...names) =>
        until(() => {
            const at = events.findIndex((event) => names.some((name) => name in event));
            return at >= 0 && events.splice(at, 1)[0];
        }, `a line with ${names}`);
    return {
        events,
        reading,
        next,
        first: await next("line", "closed"),
        close: async () => {
            abort.abort();
            await reading;
        },
    };
}

async function daemonAndNode(cluster, config = USERS) {
    const daemon = await cluster.daemon();
    const node = await cluster.node({ name: "a", config });
    await until(async () => (await daemon.get("/connect")).status === 200);
    return { daemon, node };
}

describe("publishing", () => {
    it(
        "sends a message with headers as the given user",
        withCluster(async (cluster) => {
            const { daemon, node } = await daemonAndNode(cluster);
            const connection = await nats.connect({ servers: node.url, user: "root", pass: "toor" });
            const messages = connection.subscribe("orders.*");
            await connection.flush();
            assert.equal(
                await post(
                    daemon,
                    "HPUB orders.new orders.done 22 35\r\nNATS/1.0\r\nShop: eu\r\n\r\nzwei Tees ☕\r\n",
                    ANN,
                ),
                "PONG",
            );
            const { value } = await messages[Symbol.asyncIterator]().next();
            assert.deepEqual(
                [value.subject, value.string(), value.reply, value.headers.get("Shop")],
                ["orders.new", "zwei Tees ☕", "orders.done", "eu"],
            );
            await connection.close();
        }),
    );

    it(
        "is refused without credentials, permission or login",
        withCluster(async (cluster) => {
            const { daemon } = await daemonAndNode(cluster);
            assert.match(await post(daemon, "PUB orders.new 0\r\n\r\n"), /Authorization Violation/);
            assert.match(await post(daemon, "PUB secret 0\r\n\r\n", ANN), /Permissions Violation/);
            assert.match(await (await send(daemon, { user: ANN, login: null })).text(), /LOGIN_REQUIRED/);
            assert.match(
                await (await send(daemon, { user: ANN, headers: { Origin: "http://elsewhere" } })).text(),
                /FOREIGN_ORIGIN/,
            );
        }),
    );

    it(
        "fails without a node, and works with a nats-server",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon();
            assert.equal(await post(daemon, ""), "no node accepts clients");
            await cluster.natsServer();
            await until(async () => (await daemon.get("/connect")).status === 200);
            const listener = await relay(daemon, { listen: "a" });
            assert.equal(await post(daemon, "PUB a 3\r\ntea\r\n"), "PONG");
            assert.equal(atob((await listener.next("base64")).base64), "tea");
            assert.match(await post(daemon, "SUB r 1\r\nPUB nobody r 0\r\n\r\n"), /^HMSG r 1 /);
            await listener.close();
        }),
    );
});

describe("listening", () => {
    it(
        "shows messages until the web UI leaves",
        withCluster(async (cluster) => {
            const { daemon, node } = await daemonAndNode(cluster);
            const listener = await relay(daemon, { listen: "orders.>", user: ANN });
            assert.equal((await listener.next("node")).node, (await daemon.nodes())[0].id);
            const connection = await nats.connect({ servers: node.url, user: "root", pass: "toor" });
            const headers = nats.headers();
            headers.append("Shop", "eu");
            connection.publish("orders.new", "tea", { headers, reply: "r" });
            assert.deepEqual(await listener.next("base64"), {
                line: "HMSG orders.new 1 r 22 25",
                base64: btoa("NATS/1.0\r\nShop: eu\r\n\r\ntea"),
            });
            connection.publish("orders.large", "x".repeat(100_000));
            const large = await listener.next("base64");
            assert.deepEqual([atob(large.base64).length, large.line], [16_384, "MSG orders.large 1 100000"]);
            connection.publish("orders.small", "y");
            assert.equal(atob((await listener.next("base64")).base64), "y");
            await listener.close();
            await until(async () => (await daemon.json("/clients?search=natter-lookupd")).total === 0);
            await connection.close();
        }),
    );

    it(
        "counts messages that are too many to show",
        withCluster(async (cluster) => {
            const { daemon, node } = await daemonAndNode(cluster, "max_payload: 1MB");
            const listener = await relay(daemon, { listen: "flood" });
            const connection = await nats.connect({ servers: node.url });
            const timer = setInterval(() => {
                for (let i = 0; i < 1000; i++) connection.publish("flood", "x");
            }, 10);
            try {
                for (let i = 0; i < 2; i++) await until(async () => (await listener.next("dropped")).dropped >= 400);
            } finally {
                clearInterval(timer);
            }
            // The subscription continues when the flood is over.
            await until(async () => {
                connection.publish("flood", "last");
                return listener.events.some(({ base64 }) => base64 === btoa("last"));
            });
            await listener.close();
            await connection.close();
        }),
    );

    it(
        "shows or counts each stored and each live message once",
        withCluster(async (cluster) => {
            const { daemon, node } = await daemonAndNode(cluster, 'last_value: [ "prices.>" ]');
            const connection = await nats.connect({ servers: node.url });
            for (let i = 0; i < 600; i++) connection.publish(`prices.${i}`, "old");
            await connection.flush();
            const { first, events, next, close } = await relay(daemon, { listen: "prices.>" });
            const count = () =>
                [first, ...events].reduce((sum, { base64, dropped }) => sum + (base64 ? 1 : (dropped ?? 0)), 0);
            const pongs = () => events.filter(({ line }) => line === "PONG").length;
            await until(() => count() >= 600 && pongs() >= 3, "the stored messages have arrived, and time has passed");
            assert.equal(count(), 600);
            for (let i = 0; i < 3000; i++) connection.publish("prices.live", "new");
            await until(() => count() >= 3600, "the live messages have arrived");
            assert.equal(count(), 3600);
            await connection.close();

            node.signal("SIGSTOP");
            try {
                assert.equal((await next("closed")).closed, "the node has stopped responding");
            } finally {
                node.signal("SIGCONT");
            }
            await close();
        }),
    );

    it(
        "ends with an event when the node stops",
        withCluster(async (cluster) => {
            const { daemon, node } = await daemonAndNode(cluster, "max_payload: 1MB");
            const listener = await relay(daemon, { listen: ">" });
            await node.kill();
            assert.match((await listener.next("closed")).closed, /closed/);
            await listener.reading; // the daemon closes the stream
        }),
    );

    it(
        "ends when a reload removes or changes the daemon's user, and continues for the others",
        withCluster(async (cluster) => {
            const entry = (name, password = "x", role = "operator") =>
                `{ user: ${name}, password: ${password}, role: ${role} }`;
            const names = ["removed", "rotated", "demoted", "kept"];
            const before = names.map((name) => entry(name)).join();
            const after = [entry("kept"), entry("rotated", "y"), entry("demoted", "x", "viewer")].join();
            const daemon = await cluster.daemon({ http: `public_reads: true, users: [ ${before} ]` });
            const node = await cluster.node();
            await until(async () => (await daemon.get("/connect")).status === 200);
            const listeners = await Promise.all(
                names.map((name) => relay(daemon, { listen: "a", login: `${name}:x` })),
            );
            const kept = listeners.pop();
            const reload = (from, to) => {
                fs.writeFileSync(daemon.config, fs.readFileSync(daemon.config, "utf8").replace(from, to));
                daemon.signal("SIGHUP");
            };
            const hasListeners = async (count) => (await daemon.json("/clients?search=natter-lookupd")).total === count;

            reload(before, after);
            await until(() => hasListeners(1), "the daemon closes their connections to the node");
            await Promise.all(listeners.map(({ reading }) => reading));
            const connection = await nats.connect({ servers: node.url });
            connection.publish("a", "tea");
            await connection.drain();
            assert.equal(atob((await kept.next("base64")).base64), "tea");

            reload(after, entry("other"));
            await until(() => hasListeners(0), "a later reload ends the last listener");
        }),
    );

    it(
        "is refused for a subject that the user may not read",
        withCluster(async (cluster) => {
            const { daemon } = await daemonAndNode(cluster);
            const listener = await relay(daemon, { listen: "secret", user: ANN });
            assert.match(listener.first.line, /Permissions Violation/);
            await listener.close();
        }),
    );
});
