"use strict";
// Clients of natter-nodes use streams of nats-servers in the same cluster: who may, in a configuration with accounts.

const { describe, it, before, after } = require("node:test");
const assert = require("node:assert/strict");
const { connect } = require("@nats-io/transport-node");
const { AckPolicy, jetstream, jetstreamManager, JetStreamNotEnabled } = require("@nats-io/jetstream");
const { StorageCluster, isReference, natsServerMinor } = require("./storage_cluster.js");

const TIMEOUT_MS = 45_000;
const configuration = `accounts {
  SHOP { jetstream: enabled, users: [ { user: shop, password: shop } ]
         exports: [ { service: "$JS.API.>", response: stream }, { service: "$JS.ACK.>" }, { service: "orders.>" }, { stream: "deliver.>" } ] }
  WEB { users: [ { user: web, password: web } ]
        imports: [ { service: { account: SHOP, subject: "$JS.API.>" }, to: "shop.API.>" }
                   { service: { account: SHOP, subject: "$JS.ACK.>" } }
                   { service: { account: SHOP, subject: "orders.>" } }
                   { stream: { account: SHOP, subject: "deliver.>" } } ] }
  CHAT { users: [ { user: chat, password: chat } ] }
  SYS { users: [ { user: sys, password: sys } ] }
}
system_account: SYS`;

describe(`accounts with streams of nats-server 2.${natsServerMinor}`, () => {
    const connections = [];
    let cluster, shop;

    const login = async (node, user) => {
        const nc = await connect({ servers: node.address, user, pass: user, ignoreClusterUpdates: true });
        connections.push(nc);
        return nc;
    };
    const stored = ["orders.1 from shop", "orders.2 from web"];

    before(async () => {
        cluster = await StorageCluster.start({
            configuration,
            ofStores: "jetstream { domain: hub }",
            ofNodes: isReference ? "jetstream { enabled: false, domain: hub }" : "jetstream { domain: hub }",
        });
        await cluster.settle({ user: "shop", pass: "shop" });
        shop = await login(cluster.nodes[0], "shop");
    });
    after(async () => {
        await Promise.all(connections.map((nc) => nc.close()));
        await cluster.stop();
    });

    it("an account without JetStream has no streams", async () => {
        await assert.rejects(
            jetstreamManager(await login(cluster.nodes[0], "chat"), { timeout: TIMEOUT_MS }),
            JetStreamNotEnabled,
        );
    });

    it("clients can name the domain", async () => {
        const manager = await jetstreamManager(shop, { domain: "hub", timeout: TIMEOUT_MS });
        assert.equal((await manager.getAccountInfo()).domain, "hub");
        await manager.streams.add({ name: "ORDERS", subjects: ["orders.>"] });
        await assert.rejects(jetstreamManager(shop, { domain: "other", timeout: TIMEOUT_MS }), JetStreamNotEnabled);
    });

    it("another account publishes, fetches and receives, if these subjects are exported to it", async () => {
        const web = await login(cluster.nodes[1], "web");
        const options = { apiPrefix: "shop.API", timeout: TIMEOUT_MS };
        const [manager, js] = [await jetstreamManager(web, options), jetstream(web, options)];
        assert.equal((await jetstream(shop, { timeout: TIMEOUT_MS }).publish("orders.1", "from shop")).seq, 1);
        assert.equal((await js.publish("orders.2", "from web")).seq, 2);

        await manager.consumers.add("ORDERS", { durable_name: "pull", ack_policy: AckPolicy.Explicit });
        await manager.consumers.add("ORDERS", {
            durable_name: "push",
            ack_policy: AckPolicy.Explicit,
            deliver_subject: "deliver.web",
        });
        const pull = await (
            await js.consumers.get("ORDERS", "pull")
        ).fetch({ max_messages: stored.length, expires: TIMEOUT_MS });
        const push = await (await js.consumers.getPushConsumer("ORDERS", "push")).consume();
        for (const messages of [pull, push]) {
            const received = [];
            for await (const message of messages) {
                received.push(`${message.subject} ${message.string()}`);
                assert.equal(await message.ackAck({ timeout: TIMEOUT_MS }), true);
                if (received.length === stored.length) break;
            }
            assert.deepEqual(received, stored);
        }
        for (const name of ["pull", "push"])
            assert.equal((await manager.consumers.info("ORDERS", name)).ack_floor.stream_seq, stored.length);
    });
});
