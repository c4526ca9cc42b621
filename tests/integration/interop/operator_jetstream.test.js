"use strict";
// Clients of a natter-node use streams of nats-servers in a cluster in operator mode. Accounts arrive by a push.

const { describe, it, before, after } = require("node:test");
const assert = require("node:assert/strict");
const { connect, credsAuthenticator } = require("@nats-io/transport-node");
const { AckPolicy, jetstream, jetstreamManager } = require("@nats-io/jetstream");
const { Kvm } = require("@nats-io/kv");
const { TIMEOUT_MS, until } = require("../../support/harness");
const { Operator } = require("../../support/js/operator.js");
const { StorageCluster, natsServerMinor } = require("./storage_cluster.js");

const STORAGE = { mem_storage: -1, disk_storage: -1, streams: -1, consumer: -1 };
const options = { timeout: TIMEOUT_MS };

describe(`operator mode with streams of nats-server 2.${natsServerMinor}`, () => {
    const connections = [];
    let operator, cluster;

    const credentialsOf = (user) => ({ authenticator: credsAuthenticator(Buffer.from(user.creds)) });
    const login = async (server, user) => {
        connections.push(
            await connect({ servers: server.address, ignoreClusterUpdates: true, ...options, ...credentialsOf(user) }),
        );
        return connections.at(-1);
    };

    // Returns when all servers have the token.
    async function push(server, account) {
        const admin = await login(server, operator.admin);
        const codes = [];
        admin.subscribe("_INBOX.push", { callback: (_, message) => codes.push(message.json().data?.code) });
        admin.publish("$SYS.REQ.CLAIMS.UPDATE", account.jwt, { reply: "_INBOX.push" });
        await until(() => codes.length === cluster.stores.length + cluster.nodes.length, "all servers answer");
        assert.deepEqual(new Set(codes), new Set([200]));
        await admin.close();
    }

    // A nats-server may need a moment for an account that it has not used so far.
    const managerOf = async (nc) =>
        (await until(() => jetstreamManager(nc, { timeout: 2000 }))) && jetstreamManager(nc, options);

    before(async () => {
        operator = await Operator.create();
        const probe = await operator.account("probe", { limits: STORAGE });
        const config = (folder) =>
            `authorization { timeout: 45 }\n${operator.config({ resolver: `{ type: full, dir: "${folder}.jwt" }` })}`;
        cluster = await StorageCluster.start({ nodes: 1, configuration: config });
        await cluster.settle(credentialsOf(await probe.user("probe")));
    });
    after(async () => {
        await Promise.all(connections.map((nc) => nc.close()));
        await cluster.stop();
    });

    it("a new account has streams and key-value stores, although only the natter-node has its clients", async () => {
        const shop = await operator.account("shop", { limits: { ...STORAGE, streams: 2 } });
        await push(cluster.nodes[0], shop);
        const nc = await login(cluster.nodes[0], await shop.user("web"));
        const [manager, js] = [await managerOf(nc), jetstream(nc, options)];

        await until(() => manager.streams.add({ name: "ORDERS", subjects: ["orders.>"] }), "the stream exists");
        await until(() => js.publish("orders.1", "tea", { msgID: "first" }), "the message is stored");
        await manager.consumers.add("ORDERS", { durable_name: "all", ack_policy: AckPolicy.Explicit });
        const message = await (await js.consumers.get("ORDERS", "all")).next({ expires: TIMEOUT_MS });
        assert.equal(`${message.subject} ${message.string()}`, "orders.1 tea");
        assert.equal(await message.ackAck(options), true);

        const bucket = await new Kvm(js).create("settings");
        await until(() => bucket.put("color", "red"), "the value is stored");
        assert.equal((await bucket.get("color")).string(), "red");

        const atStore = await managerOf(await login(cluster.stores[0], await shop.user("admin")));
        assert.equal((await atStore.streams.info("ORDERS")).state.messages, 1);
        assert.equal((await manager.getAccountInfo()).limits.max_streams, 2);
    });

    it("an account has no streams until a new token allows them, and then sees only its own", async () => {
        const chat = await operator.account("chat");
        await push(cluster.stores[0], chat);
        const nc = await login(cluster.nodes[0], await chat.user("web"));
        await assert.rejects(jetstreamManager(nc, options), /not enabled/i);

        await chat.update({ limits: STORAGE });
        await push(cluster.stores[0], chat);
        assert.deepEqual(await (await managerOf(nc)).streams.names().next(), []);
    });
});
