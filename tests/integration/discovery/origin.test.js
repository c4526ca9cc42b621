"use strict";
// Where instances of services run: their clients, their permissions, leaf nodes and nats-servers.

const { describe, it } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const net = require("node:net");
const path = require("node:path");
const { connect } = require("nats");
const connectWebSocket = require("nats.ws").connect;
const { TIMEOUT_MS, freePort, joinRaw, until, withCluster } = require("../../support/harness");

const GUIDE = path.join(__dirname, "../../../docs/guides/service-discovery.md");
const ACCOUNTS = "accounts { SHOP { users: [ { user: shop, password: x } ] } }\n";
const SHOP = { user: "shop", pass: "x" };

// Runs a service with a client library, until the test ends.
async function runService(t, url, name, { metadata, ...options } = {}) {
    const nc = await (url.startsWith("ws:") ? connectWebSocket : connect)({
        servers: url,
        name: `${name} program`,
        reconnect: false,
        timeout: TIMEOUT_MS,
        ...options,
    });
    t.after(() => nc.close());
    await nc.services.add({ name, version: "1.0.0", metadata });
    await nc.flush();
    return nc;
}

// A client at 127.0.0.9 that goes on after errors. It answers each request with the name <claim>.
async function runRawClient(t, node, login, subscriptions, claim) {
    const socket = net.connect({ port: node.port, host: "127.0.0.1", localAddress: "127.0.0.9" });
    const answer = JSON.stringify({ name: claim, id: "1", version: "6.6.6", endpoints: [] });
    const inboxes = [];
    const onOperation = (operation) => {
        if (operation.verb !== "MSG") return;
        inboxes.push(operation.message.reply);
        socket.write(`PUB ${inboxes.at(-1)} ${answer.length}\r\n${answer}\r\n`);
    };
    const subs = subscriptions.map((words, sid) => `SUB ${words} ${sid}\r\n`).join("");

    t.after(() => socket.destroy());
    return Object.assign(await joinRaw(socket, login, subs, { onOperation }), { inboxes });
}

async function instancesOf(daemon, name, account = "$G") {
    const { status, body } = await daemon.get(`/services/${name}?account=${encodeURIComponent(account)}`);
    return status === 200 ? JSON.parse(body).instances : [];
}

// Waits until the first instance of a service has <status> and satisfies <condition>, and returns it.
async function instanceWith(daemon, name, status, { account, condition = () => true } = {}) {
    let instance;
    await until(async () => {
        [instance] = await instancesOf(daemon, name, account);
        return instance?.status === status && condition(instance);
    }, `${name} is ${status}`);
    return instance;
}

async function readyNode(cluster, options) {
    const node = await cluster.node(options);
    await until(async () => (await cluster.daemons[0].readyNodes()).length === 1, "the node takes clients");
    return node;
}

const leafOf = (port, login = "shop:x") => `leafnodes { remotes: [ { url: "nats://${login}@127.0.0.1:${port}" } ] }`;

describe("an instance", { concurrency: true }, () => {
    it(
        "has the name, id and address of its client, on any shard and port",
        withCluster(async (cluster, t) => {
            const daemon = await cluster.daemon();
            const node = await readyNode(cluster, { hasWebsocket: true, config: ACCOUNTS });
            const urls = { a: node.url, b: node.url, c: node.url, browser: `ws://127.0.0.1:${node.websocketPort}` };
            const clients = {};
            for (const [name, url] of Object.entries(urls)) clients[name] = await runService(t, url, name, SHOP);
            for (const [name, nc] of Object.entries(clients)) {
                const instance = await instanceWith(daemon, name, "ok", { account: "SHOP" });
                assert.deepEqual(instance.client, { name: `${name} program`, cid: nc.info.client_id, ip: "127.0.0.1" });
                assert.equal(instance.address, "127.0.0.1");
            }
        }),
    );

    it(
        "is silent if permissions keep it from answering, and gets no errors",
        withCluster(async (cluster, t) => {
            const users = {
                deaf: ["silent", 'subscribe: "$SRV.PING.>"'],
                mute: ["silent", 'publish: "orders"'],
                gagged: ["silent", 'publish: { deny: "_INBOX.>" }, allow_responses: true'],
                responder: ["ok", "allow_responses: true"],
                publisher: ["ok", 'publish: "_INBOX.*.lookupd.*"'],
            };
            const daemon = await cluster.daemon();
            const node = await readyNode(cluster, {
                config: `authorization { users: [\n${Object.entries(users)
                    .map(([user, [, rules]]) => `{ user: ${user}, password: x, permissions: { ${rules} } }`)
                    .join("\n")}\n] }`,
            });
            await Promise.all(
                Object.entries(users).map(async ([user, [status]]) => {
                    const verbs = user === "deaf" ? ["PING"] : ["PING", "STATS", "INFO"];
                    const client = await runRawClient(
                        t,
                        node,
                        { user, pass: "x" },
                        verbs.map((verb) => `$SRV.${verb}.${user}.1`),
                        user,
                    );
                    assert.equal((await instanceWith(daemon, user, status)).address, "127.0.0.9");
                    await client.ask();
                    assert.doesNotMatch(client.text, status === "ok" ? /-ERR/ : /-ERR|MSG /);
                }),
            );
        }),
    );

    it(
        "keeps its address when a user who may not answer subscribes to its subjects",
        withCluster(async (cluster, t) => {
            const daemon = await cluster.daemon();
            const node = await readyNode(cluster, {
                config: `authorization { timeout: 60, users: [ { user: web, password: x }
            { user: reader, password: x, permissions: { subscribe: ">", publish: { deny: ">" } } } ] }`,
            });
            const intrude = (subjects) => runRawClient(t, node, { user: "reader", pass: "x" }, subjects, "web");
            await runService(t, node.url, "web", { user: "web", pass: "x" });
            const { id } = await instanceWith(daemon, "web", "ok");
            await intrude([...Array(20).fill(`$SRV.PING.web.${id}`), `$SRV.CHECK.web.${id}`, "$SRV.PING.later.1"]);
            await until(
                async () => (await instancesOf(daemon, "later")).some((i) => i.status !== "new"),
                "the daemon asks",
            );
            assert.deepEqual(
                (await instancesOf(daemon, "web")).map((i) => [i.status, i.address]),
                [["ok", "127.0.0.1"]],
            );
        }),
    );

    it(
        "counts behind leaf nodes and at a nats-server, with no address but its own",
        withCluster(async (cluster, t) => {
            const daemon = await cluster.daemon();
            const [atNode, atServer] = [await freePort(), await freePort()];
            const hub = (port) => `${ACCOUNTS}leafnodes { listen: "127.0.0.1:${port}" }`;
            await readyNode(cluster, { config: hub(atNode) });
            const server = await cluster.natsServer({ lines: hub(atServer) });
            const natterLeaf = (name, port) => cluster.node({ daemons: [], cluster: name, config: leafOf(port) });
            const places = [
                ["server", server, SHOP],
                ["leaf", await natterLeaf("east", atNode)],
                ["leaf_of_server", await natterLeaf("west", atServer)],
                ["server_as_leaf", await cluster.natsServer({ daemons: [], cluster: "north", lines: leafOf(atNode) })],
            ];
            await Promise.all(
                places.map(async ([name, place, login]) => {
                    await runService(t, place.url, name, login);
                    await runService(t, place.url, `${name}_db`, { ...login, metadata: { address: "10.1.2.3" } });
                    const instance = await instanceWith(daemon, name, "ok", { account: "SHOP" });
                    assert.ok(!instance.client && !instance.address, JSON.stringify(instance));
                    await instanceWith(daemon, `${name}_db`, "ok", {
                        account: "SHOP",
                        condition: (i) => i.address === "10.1.2.3",
                    });
                }),
            );
        }),
    );

    it(
        "is subject to the permissions of its leaf connection",
        withCluster(async (cluster, t) => {
            const daemon = await cluster.daemon();
            const port = await freePort();
            await readyNode(cluster, {
                config: `leafnodes { listen: "127.0.0.1:${port}" }
            accounts { SHOP { users: [ { user: shop, password: x,
                permissions: { subscribe: "$SRV.*.till.*", publish: "orders" } } ] } }`,
            });
            const leaf = await cluster.node({ daemons: [], cluster: "east", config: leafOf(port) });
            await runService(t, leaf.url, "billing");
            await runService(t, leaf.url, "till");
            const instance = await instanceWith(daemon, "till", "silent", { account: "SHOP" });
            assert.ok(!instance.client && !instance.address, JSON.stringify(instance));
            assert.deepEqual(await instancesOf(daemon, "billing", "SHOP"), []);
        }),
    );

    it(
        "is silent if its permissions at a leaf node keep it from answering",
        withCluster(async (cluster, t) => {
            const daemon = await cluster.daemon();
            const port = await freePort();
            await readyNode(cluster, { config: `${ACCOUNTS}leafnodes { listen: "127.0.0.1:${port}" }` });
            const leaf = await cluster.node({
                daemons: [],
                cluster: "east",
                config: `${leafOf(port)}
            authorization { users: [ { user: mute, password: x, permissions: { publish: "orders" } } ] }`,
            });
            const client = await runRawClient(
                t,
                leaf,
                { user: "mute", pass: "x" },
                ["$SRV.PING.mute.1", "$SRV.*.mute.1"],
                "mute",
            );
            await instanceWith(daemon, "mute", "silent", { account: "SHOP" });
            await client.ask();
            assert.doesNotMatch(client.text, /-ERR|MSG /);
        }),
    );

    it(
        "cannot take the name of another service with the permissions in the guide",
        withCluster(async (cluster, t) => {
            const [, config] = fs.readFileSync(GUIDE, "utf8").match(/^## Permissions\n[^]*?^```.*\n([^]*?)^```/m);
            const daemon = await cluster.daemon();
            const node = await readyNode(cluster, { config });
            const web = { user: "web", pass: "web-secret" };
            await runService(t, node.url, "billing", { user: "billing", pass: "billing-secret" });
            const { id } = await instanceWith(daemon, "billing", "ok");

            const denied = [
                "$SRV.PING.billing.1",
                "$SRV.PING.billing.1 q",
                "$SRV.PING.Billing.1",
                "$SRV.PING.*.1",
                `$SRV.STATS.billing.${id}`,
                `$SRV.STATS.billing.${id} q`,
                "$SRV.*.*.*",
                "$SRV.>",
                "_INBOX.>",
                ">",
            ];
            const thief = await runRawClient(
                t,
                node,
                web,
                [...denied, "$SRV.PING.web.1", "$SRV.*.web.*", "$SRV.*"],
                "billing",
            );
            assert.equal(thief.text.match(/Permissions Violation for Subscription/g).length, denied.length);
            await until(() => thief.inboxes.length > 0, "the daemon asks the thief");
            await thief.ask(`PUB ${thief.inboxes[0].replace(/[^.]*$/, "0123456789abcdef")} 2\r\n{}\r\n`);
            assert.match(thief.text, /Permissions Violation for Publish/);
            await until(
                async () => (await instancesOf(daemon, "web")).some((i) => i.status !== "new"),
                "its answer has arrived",
            );

            await instanceWith(daemon, "billing", "ok");
            assert.deepEqual(
                (await instancesOf(daemon, "billing")).map((i) => [i.id, i.version]),
                [[id, "1.0.0"]],
            );
        }),
    );
});

// This keeps the test's process busy, so it runs after the others.
describe("an instance among many clients", () => {
    it(
        "enters although another user has filled the directory",
        withCluster(async (cluster, t) => {
            const daemon = await cluster.daemon();
            const node = await readyNode(cluster, {
                config: "authorization { timeout: 60, users: [ { user: web, password: x }, { user: fat, password: x } ] }",
            });
            const subjects = Array.from({ length: 3000 }, (_, i) => `$SRV.PING.fat.${String(i).padStart(3000, "0")}`);
            await runRawClient(t, node, { user: "fat", pass: "x" }, subjects, "fat");
            await until(
                async () => (await daemon.get("/problems")).body.includes("services_refused"),
                "the directory is full",
            );
            await runService(t, node.url, "web", { user: "web", pass: "x", metadata: { text: "x".repeat(16000) } });
            await instanceWith(daemon, "web", "ok");
        }),
    );
});
