"use strict";
// Clients of natter-nodes use streams, key-value and object stores that nats-servers in the same cluster keep.

const { describe, it, before, after } = require("node:test");
const assert = require("node:assert/strict");
const { randomBytes } = require("node:crypto");
const { connect, createInbox } = require("@nats-io/transport-node");
const { AckPolicy, jetstream, jetstreamManager, JetStreamNotEnabled } = require("@nats-io/jetstream");
const { Kvm, KvWatchInclude } = require("@nats-io/kv");
const { Objm } = require("@nats-io/obj");
const { assertInTime, until } = require("../../support/harness");
const { StorageCluster, isReference, natsServerMinor } = require("./storage_cluster.js");

const TIMEOUT_MS = 45_000;
const SECOND_NS = 1_000_000_000;

// Returns the first <count> items of an iterator.
async function take(items, count) {
    const taken = [];
    for await (const item of items) if (taken.push(item) === count) break;
    return taken;
}

const describeMessage = (message) => `${message.subject} ${message.string()}`;

describe(`streams of nats-server 2.${natsServerMinor}`, () => {
    let cluster, here, there; // clients of two natter-nodes

    const open = async (server) => {
        const nc = await connect({ servers: server.address, ignoreClusterUpdates: true });
        const options = { timeout: TIMEOUT_MS };
        return { nc, js: jetstream(nc, options), manager: await jetstreamManager(nc, options) };
    };
    // Stores <count> messages in a new stream. Returns them as describeMessage() does.
    const store = async (name, count, replicas = 1) => {
        await here.manager.streams.add({ name, subjects: [`${name}.>`], num_replicas: replicas });
        const stored = [...Array(count).keys()].map((i) => ({
            subject: `${name}.${i % 2 ? "eu" : "us"}.${i}`,
            payload: `message ${i}`,
        }));
        const acks = await Promise.all(stored.map(({ subject, payload }) => here.js.publish(subject, payload)));
        assert.deepEqual(
            acks.map((ack) => ack.seq),
            stored.map((_, i) => i + 1),
        );
        return stored.map(({ subject, payload }) => `${subject} ${payload}`);
    };

    before(async () => {
        cluster = await StorageCluster.start();
        await cluster.settle();
        [here, there] = await Promise.all(cluster.nodes.map(open));
    });
    after(async () => {
        await Promise.all([here, there].map((client) => client?.nc.close()));
        await cluster.stop();
    });

    // These run at the same time, each with a stream of its own: they mostly wait.
    describe("clients of natter-nodes use", { concurrency: true }, () => {
        it("pull consumers: fetch, next and consume", async () => {
            const stored = await store("pull", 20, 3);
            await there.manager.consumers.add("pull", {
                durable_name: "all",
                ack_policy: AckPolicy.Explicit,
                filter_subject: "pull.>",
            });
            const consumer = await there.js.consumers.get("pull", "all");
            const received = await take(await consumer.fetch({ max_messages: 10, expires: TIMEOUT_MS }), 10);
            received.push(await consumer.next({ expires: TIMEOUT_MS }));
            received.push(...(await take(await consumer.consume(), 9)));
            assert.deepEqual(received.map(describeMessage), stored);
            await Promise.all(received.map((message) => message.ackAck({ timeout: TIMEOUT_MS })));
            const { num_pending: pending, num_ack_pending: unacknowledged } = await consumer.info();
            assert.deepEqual([pending, unacknowledged], [0, 0]);
        });

        it("push consumers", async () => {
            const stored = await store("push", 100);
            await there.manager.consumers.add("push", {
                durable_name: "eu",
                ack_policy: AckPolicy.Explicit,
                filter_subject: "push.eu.*",
                deliver_subject: createInbox(),
                flow_control: true,
                idle_heartbeat: 20 * SECOND_NS,
            });
            const consumer = await there.js.consumers.getPushConsumer("push", "eu");
            const received = await take(await consumer.consume(), 50);
            assert.deepEqual(
                received.map(describeMessage),
                stored.filter((one) => one.startsWith("push.eu.")),
            );
        });

        it("ordered consumers", async () => {
            const stored = await store("ordered", 2000);
            const pulls = await there.js.consumers.get("ordered");
            assert.deepEqual((await take(await pulls.consume(), 2000)).map(describeMessage), stored);
            const pushes = await there.js.consumers.getPushConsumer("ordered", { filter_subjects: "ordered.us.>" });
            assert.deepEqual(
                (await take(await pushes.consume(), 1000)).map(describeMessage),
                stored.filter((one) => one.startsWith("ordered.us.")),
            );
        });

        it("messages are delivered again unless they are acknowledged", async (t) => {
            await store("acks", 5);
            const consume = async (name, options) => {
                await there.manager.consumers.add("acks", {
                    durable_name: name,
                    ack_policy: AckPolicy.Explicit,
                    ...options,
                });
                const consumed = await (await there.js.consumers.get("acks", name)).consume();
                t.after(() => {
                    consumed.close();
                }); // its timer would keep Node.js running
                const messages = consumed[Symbol.asyncIterator]();
                return async () => (await messages.next()).value;
            };

            // Its ack_wait never passes, however slow the machine is.
            const next = await consume("patient", { ack_wait: 3600 * SECOND_NS });
            const [ack, doubleAck, nak, term, working] = [
                await next(),
                await next(),
                await next(),
                await next(),
                await next(),
            ];
            ack.ack();
            assert.equal(await doubleAck.ackAck({ timeout: TIMEOUT_MS }), true);
            term.term();
            working.working();
            nak.nak();
            const afterNak = await next();
            assert.deepEqual([afterNak.seq, afterNak.info.deliveryCount], [nak.seq, 2]);
            afterNak.ack();
            assert.equal(await working.ackAck({ timeout: TIMEOUT_MS }), true);
            await until(async () => (await there.manager.consumers.info("acks", "patient")).num_ack_pending === 0);

            const nextHasty = await consume("hasty", { ack_wait: SECOND_NS, max_ack_pending: 1 });
            const [silent, afterSilence] = [await nextHasty(), await nextHasty()];
            assert.deepEqual([afterSilence.seq, afterSilence.info.deliveryCount], [silent.seq, 2]);
        });

        it("a queue group on two nodes receives each message once", async () => {
            const group = { deliver_subject: "deliver.queue", deliver_group: "workers" };
            const seen = [];
            const counts = new Map([
                [here, 0],
                [there, 0],
            ]);
            for (const client of [here, there, here, there]) {
                const consumer = await client.js.consumers.getBoundPushConsumer(group);
                await consumer.consume({
                    callback: (message) => {
                        seen.push(message.seq);
                        counts.set(client, counts.get(client) + 1);
                        message.ack();
                    },
                });
                await client.nc.flush();
            }
            await store("queue", 1000);
            await here.manager.consumers.add("queue", {
                durable_name: "c",
                ack_policy: AckPolicy.Explicit,
                max_ack_pending: 5000,
                ...group,
            });
            const info = await until(async () => {
                const now = await there.manager.consumers.info("queue", "c");
                return now.num_pending + now.num_ack_pending === 0 && now;
            }, "all messages are acknowledged");
            assert.equal(info.ack_floor.stream_seq, 1000);
            assert.deepEqual(
                seen.sort((a, b) => a - b),
                [...Array(1000).keys()].map((i) => i + 1),
            );
            for (const count of counts.values()) assert.ok(count > 200, `uneven: ${[...counts.values()]}`);
        });

        it("key-value stores", async () => {
            const mine = await new Kvm(here.js).create("settings", { history: 5, replicas: 3 });
            const theirs = await new Kvm(there.js).open("settings");
            const changes = await theirs.watch({ include: KvWatchInclude.UpdatesOnly });
            const describeEntry = ({ operation, key, value }) => `${operation} ${key} ${Buffer.from(value)}`;
            for (const [key, value] of [
                ["color", "red"],
                ["color", "green"],
                ["size.width", "7"],
                ["old", "1"],
                ["old", "2"],
            ])
                await mine.put(key, value);
            assert.equal((await theirs.get("color")).string(), "green");
            assert.equal((await theirs.get("color", { revision: 1 })).string(), "red");
            assert.equal(await theirs.get("nothing"), null);
            await assert.rejects(theirs.update("color", "blue", 1), /wrong last sequence/);
            await theirs.delete("color");
            await theirs.purge("old");
            const expected = [
                "PUT color red",
                "PUT color green",
                "PUT size.width 7",
                "PUT old 1",
                "PUT old 2",
                "DEL color ",
                "PURGE old ",
            ];
            assert.deepEqual((await take(changes, expected.length)).map(describeEntry), expected);
            const history = async (key) => (await take(await mine.history({ key }))).map(describeEntry);
            assert.deepEqual(await history("color"), ["PUT color red", "PUT color green", "DEL color "]);
            assert.deepEqual(await history("old"), ["PURGE old "]);
            assert.deepEqual(await take(await mine.keys()), ["size.width"]);
        });

        it("an object of 20 MB", async () => {
            const content = randomBytes(20 << 20);
            const mine = await new Objm(here.js).create("files");
            await mine.putBlob({ name: "big" }, content);
            const theirs = await new Objm(there.js).open("files");
            assert.ok(content.equals(await theirs.getBlob("big")));
        });
    });

    // A nats-server that stores nothing of the bucket has to ask another one, too.
    it("a natter-node answers get as soon as a nats-server", async () => {
        const bucket = await new Kvm(here.js).create("speed", { replicas: 1 });
        await bucket.put("color", "red");
        const { leader } = (await here.manager.streams.info("KV_speed")).cluster;
        const other = await open(cluster.stores.find((store) => store.name !== leader));
        const ways = { "natter-node": bucket, "nats-server": await new Kvm(other.js).open("speed") };
        const times = { "natter-node": [], "nats-server": [] };
        for (let i = 0; i < 500; i++) {
            for (const [name, store] of Object.entries(ways)) {
                const start = performance.now();
                assert.equal((await store.get("color")).string(), "red");
                times[name].push(performance.now() - start);
            }
        }
        await other.nc.close();
        const [natter, nats] = Object.values(times).map((all) => all.sort((a, b) => a - b)[all.length / 2]);
        console.log(
            `median of get: ${natter.toFixed(3)} ms through natter-node, ${nats.toFixed(3)} ms through nats-server`,
        );
        assertInTime(natter, 3 * nats + 1);
    });
});

describe(`nats-server 2.${natsServerMinor} without JetStream`, () => {
    const skip = isReference && natsServerMinor < 10 && "nats-server 2.9 does not answer";

    it("requests for streams fail at once", { skip }, async (t) => {
        const cluster = await StorageCluster.start({ stores: 1, nodes: 1, ofStores: "" });
        t.after(() => cluster.stop());
        const nc = await connect({ servers: cluster.nodes[0].address, reconnect: false });
        const start = Date.now();
        for (const request of [
            () => jetstreamManager(nc, { timeout: TIMEOUT_MS }),
            () => jetstream(nc).publish("orders", "", { timeout: TIMEOUT_MS }),
        ])
            await assert.rejects(request, JetStreamNotEnabled);
        assert.ok(Date.now() - start < TIMEOUT_MS / 2);
        await nc.close();
    });
});
