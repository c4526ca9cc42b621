"use strict";
// Clients of a leaf node use the streams of its hub, a nats-server.

const { describe, it, before, after } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { connect } = require("@nats-io/transport-node");
const { AckPolicy, jetstream, jetstreamManager } = require("@nats-io/jetstream");
const { Kvm } = require("@nats-io/kv");
const { freePort, newFolder, onFreePorts, startServer, until } = require("../../support/harness");

const TIMEOUT_MS = 45_000;

describe("clients of a leaf node use streams of the hub", () => {
    let folder, hub, leaf, nc;

    const configure = (name, text) => {
        const file = path.join(folder, `${name}.conf`);
        fs.writeFileSync(file, `server_name: ${name}\n${text}\n`);
        return ["-c", file];
    };

    before(async () => {
        folder = newFolder();
        const port = await onFreePorts(async () => {
            const free = await freePort();
            hub = await startServer({
                args: configure(
                    "hub",
                    `leafnodes { listen: "127.0.0.1:${free}" }
jetstream { domain: hub, store_dir: "${folder}" }`,
                ),
                program: process.env.NATTER_NATS_SERVER,
            });
            return free;
        });
        leaf = await startServer({
            args: configure(
                "leaf",
                `leafnodes { remotes: [ { url: "nats-leaf://127.0.0.1:${port}" } ] }
default_js_domain { "$G": hub }`,
            ),
        });
        nc = await connect({ servers: leaf.address, ignoreClusterUpdates: true });
        await until(
            async () => await jetstreamManager(nc, { timeout: 1000 }),
            "the leaf node knows the streams",
            TIMEOUT_MS,
        );
    });
    after(async () => {
        await nc?.close();
        await Promise.all([leaf, hub].map((server) => server?.kill()));
    });

    for (const domain of [undefined, "hub"]) {
        it(domain ? "with its domain" : "without a domain", async () => {
            const name = domain ?? "none";
            const options = { domain, timeout: TIMEOUT_MS };
            const manager = await jetstreamManager(nc, options);
            const js = jetstream(nc, options);
            await manager.streams.add({ name, subjects: [`${name}.>`] });
            // The leaf node learns of the subjects a moment later.
            await until(
                async () => (await js.publish(`${name}.1`, "tea")).seq === 1,
                "the message is stored",
                TIMEOUT_MS,
            );
            await manager.consumers.add(name, { durable_name: "all", ack_policy: AckPolicy.Explicit });
            const consumer = await js.consumers.get(name, "all");
            const message = await consumer.next({ expires: TIMEOUT_MS });
            assert.equal(`${message.subject} ${message.string()}`, `${name}.1 tea`);
            assert.ok(await message.ackAck({ timeout: TIMEOUT_MS }));
            assert.equal((await consumer.info()).num_ack_pending, 0);
        });
    }

    for (const domain of [undefined, "hub"]) {
        it(`and its key-value stores, ${domain ? "with its domain" : "without a domain"}`, async () => {
            const bucket = await new Kvm(jetstream(nc, { domain, timeout: TIMEOUT_MS })).create(domain ?? "none");
            await bucket.put("color", "red");
            assert.equal((await bucket.get("color")).string(), "red");
        });
    }
});

it("consumers and imports work across a leaf connection with permissions", async (t) => {
    const COUNT = 2000;
    const options = { domain: "site", timeout: TIMEOUT_MS };
    const hub = await startServer({
        stopAfter: t,
        config: ({ leafPort }) => `leafnodes { listen: "127.0.0.1:${leafPort}" }
accounts {
  SHOP { exports: [ { service: ask } ], users: [ { user: shop, password: x },
    { user: site, password: x, permissions { publish: ["_INBOX.>", "orders.>"], subscribe { deny: secret } } },
    { user: service, password: x, permissions { publish: "_R_.>", subscribe: ask } } ] }
  WEB { imports: [ { service: { account: SHOP, subject: ask } } ], users: [ { user: web, password: x } ] } }`,
    });
    const remote = (user) => `leafnodes { remotes: [ { url: "nats-leaf://${user}:x@127.0.0.1:${hub.leafPort}" } ] }`;
    const client = async (server, user) => {
        const nc = await connect({ servers: server.address, user, pass: user && "x", reconnect: false });
        t.after(() => nc.close());
        return nc;
    };
    const times = (action) => Promise.all(Array.from({ length: COUNT }, (_, i) => action(i)));
    const site = await client(
        await startServer({
            stopAfter: t,
            program: process.env.NATTER_NATS_SERVER,
            config: `${remote("site")}\njetstream { domain: site, store_dir: "${newFolder()}" }`,
        }),
    );
    const [shop, web] = [await client(hub, "shop"), await client(hub, "web")];

    const manager = await jetstreamManager(site, options);
    await manager.streams.add({ name: "orders", subjects: ["orders.>"], storage: "memory" });
    await manager.consumers.add("orders", { durable_name: "all", ack_policy: AckPolicy.Explicit });
    await times((i) => jetstream(site, options).publish(`orders.${i}`, "tea"));
    await until(() => jetstreamManager(shop, { ...options, timeout: 1000 }), "the hub knows the streams", TIMEOUT_MS);
    const consumer = await jetstream(shop, options).consumers.get("orders", "all");
    const subjects = new Set();
    for await (const message of await consumer.fetch({ max_messages: COUNT, expires: TIMEOUT_MS })) {
        subjects.add(message.subject);
        message.ack();
    }
    assert.equal(subjects.size, COUNT);
    await until(async () => (await consumer.info()).num_ack_pending === 0);

    // The leaf node may publish only to the reply subjects of imports.
    const service = await client(await startServer({ stopAfter: t, config: remote("service") }));
    service.subscribe("ask", { callback: (_, message) => message.respond(message.data) });
    await until(() => web.request("ask"), "the hub knows the service", TIMEOUT_MS);
    await times(async (i) =>
        assert.equal((await web.request("ask", `${i}`, { timeout: TIMEOUT_MS })).string(), `${i}`),
    );
});

// The reply subjects of these messages are JetStream's, and the user of the leaf node has no permission for them.
it("flow control and mirrors work across a leaf connection with permissions", async (t) => {
    const COUNT = 200; // of 64 KiB: several windows of flow control
    const store = (domain) => `jetstream { domain: ${domain}, store_dir: "${newFolder()}" }`;
    const hub = await startServer({
        stopAfter: t,
        config: ({ leafPort }) => `leafnodes { listen: "127.0.0.1:${leafPort}" }
accounts { SHOP { users: [ { user: shop, password: x },
  { user: site, password: x, permissions { publish: ["_INBOX.>", "orders.>", "$JS.M.>", "$JSC.R.>"] } },
  { user: backup, password: x, permissions { publish: ["_INBOX.>", "$JS.site.API.>", "$JS.FC.>"] } } ] } }`,
    });
    const client = async (server, user) => {
        const nc = await connect({ servers: server.address, user, pass: user && "x", reconnect: false });
        t.after(() => nc.close());
        return nc;
    };
    const clientOfLeaf = async (name) =>
        client(
            await startServer({
                stopAfter: t,
                program: process.env.NATTER_NATS_SERVER,
                config: `leafnodes { remotes: [ { url: "nats-leaf://${name}:x@127.0.0.1:${hub.leafPort}" } ] }\n${store(name)}`,
            }),
        );
    const [site, backup, shop] = [await clientOfLeaf("site"), await clientOfLeaf("backup"), await client(hub, "shop")];
    const managerOf = (nc, domain) =>
        until(() => jetstreamManager(nc, { domain, timeout: 1000 }), `${domain} answers`, TIMEOUT_MS);

    await (await managerOf(site, "site")).streams.add({ name: "orders", subjects: ["orders.>"], storage: "memory" });
    for (let i = 0; i < COUNT; i++)
        await jetstream(site, { timeout: TIMEOUT_MS }).publish("orders.new", Buffer.alloc(65536));

    let [messages, pauses] = [0, 0];
    shop.subscribe("_INBOX.push", {
        callback: (_, message) => {
            if (message.data.length > 0) messages++;
            else if (message.reply?.startsWith("$JS.FC.") && message.respond()) pauses++;
        },
    });
    await managerOf(shop, "site");
    await (
        await managerOf(site, "site")
    ).consumers.add("orders", {
        durable_name: "push",
        deliver_subject: "_INBOX.push",
        ack_policy: AckPolicy.None,
        flow_control: true,
        idle_heartbeat: 60e9,
    });
    await until(() => messages === COUNT, "the consumer has all messages", TIMEOUT_MS);
    assert.ok(pauses > 0);

    await managerOf(backup, "site");
    const { streams } = await managerOf(backup, "backup");
    await streams.add({ name: "copy", storage: "memory", mirror: { name: "orders", domain: "site" } });
    await until(
        async () => (await streams.info("copy")).state.messages === COUNT,
        "the mirror has all messages",
        TIMEOUT_MS,
    );
    assert.doesNotMatch(hub.log, /reply\.denied/);
});
