"use strict";
// No message is lost that a nats-server has stored, and none is stored twice, while applications keep publishing and
// servers of the cluster are replaced.
//
// Publishers do as real applications: each message has an id, and is published again with the same id until it is
// acknowledged.

const { describe, it, before, after } = require("node:test");
const assert = require("node:assert/strict");
const { connect } = require("@nats-io/transport-node");
const { AckPolicy, jetstream, jetstreamManager } = require("@nats-io/jetstream");
const { pause, until } = require("../../support/harness");
const { StorageCluster, isReference, natsServerMinor } = require("./storage_cluster.js");

const TIMEOUT_MS = 45_000;
const PAUSE_MS = 5; // between two messages of a publisher
const SECOND_NS = 1_000_000_000;

describe(`replaced servers, with streams of nats-server 2.${natsServerMinor}`, () => {
    const connections = [];
    const publishers = [];
    const consumers = {};
    let cluster,
        hastyManager,
        isEnding = false;

    // Connects to this node, and to the other one when it ends.
    const open = async (node) => {
        const servers = [node, ...cluster.nodes.filter((other) => other !== node)].map((one) => one.address);
        const nc = await connect({ servers, noRandomize: true, reconnectTimeWait: 50, maxReconnectAttempts: -1 });
        connections.push(nc);
        return nc;
    };

    const publish = async (publisher, js) => {
        while (!isEnding) {
            const id = `${publisher.name}.${publisher.stored.length}`;
            for (let isStored = false; !isStored; await pause(PAUSE_MS)) {
                publisher.attempts++;
                isStored = await js.publish(`orders.${id}`, id, { msgID: id, timeout: 1000 }).then(
                    () => true,
                    () => false,
                );
            }
            publisher.stored.push(id);
        }
    };
    const addPublishers = async (node, count) => {
        for (let i = 0; i < count; i++) {
            const publisher = { name: publishers.length, stored: [], attempts: 0 };
            publisher.ended = publish(publisher, jetstream(await open(node)));
            publishers.push(publisher);
        }
    };
    // Waits until every publisher has stored some more messages.
    const flow = async () => {
        const goals = publishers.map((publisher) => publisher.stored.length + 20);
        await until(
            () => publishers.every((publisher, i) => publisher.stored.length >= goals[i]),
            "messages are stored",
        );
    };

    // Returns the ids of the messages, now and later.
    const receive = (messages) => {
        const ids = new Set();
        (async () => {
            for await (const message of messages) {
                ids.add(message.string());
                message.ack();
            }
        })();
        return ids;
    };

    const group = async () => (await hastyManager.streams.info("ORDERS")).cluster;
    const leader = () => until(async () => (await group()).leader, "the stream has a leader");
    const waitForLeaderOtherThan = (old) =>
        until(async () => (await leader()) !== old, "the stream has a new leader", 60_000);

    before(async () => {
        cluster = await StorageCluster.start({
            // nats-server takes 30 seconds or more.
            ofNodes: isReference ? "" : 'lame_duck_duration: "1s"\nlame_duck_grace_period: "0s"',
        });
        await cluster.settle();
        const [first, second] = cluster.nodes;
        const options = { timeout: TIMEOUT_MS };
        const manager = await jetstreamManager(await open(first), options);
        // For questions that are repeated: they get lost while a stream has no leader.
        hastyManager = await jetstreamManager(connections[0], { timeout: 2000, checkAPI: false });
        await manager.streams.add({ name: "ORDERS", subjects: ["orders.>"], num_replicas: 3 });
        const config = { ack_policy: AckPolicy.Explicit, ack_wait: 3 * SECOND_NS };
        await manager.consumers.add("ORDERS", { durable_name: "pull", ...config });
        await manager.consumers.add("ORDERS", { durable_name: "push", deliver_subject: "deliver.push", ...config });
        const pull = await jetstream(await open(first), options).consumers.get("ORDERS", "pull");
        const push = await jetstream(await open(second), options).consumers.getPushConsumer("ORDERS", "push");
        // How soon the client notices that its request was lost.
        consumers.pull = receive(await pull.consume({ expires: 2000 }));
        consumers.push = receive(await push.consume());
    });
    after(async () => {
        isEnding = true;
        await Promise.all(connections.map((nc) => nc.close()));
        await cluster.stop();
    });

    for (const i of [0, 1]) {
        // Ends the node while clients of its own publish, and starts it again.
        const replace = async (end) => {
            await addPublishers(cluster.nodes[i], 3);
            await flow();
            await end(cluster.nodes[i]);
            await flow();
            await cluster.startNode(i);
            await flow();
        };

        it(`natter-node ${i} is drained and replaced`, () =>
            replace((node) => {
                node.signal(isReference ? "term" : "ldm");
                return node.ended;
            }));

        it(`natter-node ${i} stops and starts again`, () => replace((node) => node.stop()));

        it(`natter-node ${i} reloads its configuration`, async () => {
            const node = cluster.nodes[i];
            await addPublishers(node, 1);
            const { length } = node.log;
            cluster.configuration = `mappings: { "old.${i}": new }`;
            cluster.configureNode(i);
            node.signal("reload");
            await until(() => /reload\.done|Reloaded server/.test(node.log.slice(length)), "the node has reloaded");
            await flow();
        });
    }

    it("another nats-server leads the stream", async () => {
        const old = await leader();
        await connections[0].request("$JS.API.STREAM.LEADER.STEPDOWN.ORDERS", "", { timeout: TIMEOUT_MS });
        await waitForLeaderOtherThan(old);
        await flow();
    });

    it("the nats-server that leads the stream is killed, and starts again", async () => {
        const old = await leader();
        const at = cluster.stores.findIndex((store) => store.name === old);
        await cluster.stores[at].kill();
        await waitForLeaderOtherThan(old);
        await flow();
        await cluster.startStore(at);
        await until(async () => (await group()).replicas.every((one) => one.current), "the server has all messages");
        await flow();
    });

    it("each message is stored once, and consumers have received all", async () => {
        isEnding = true;
        await Promise.all(publishers.map((publisher) => publisher.ended));
        const published = publishers.flatMap((publisher) => publisher.stored);
        const stored = [];
        const { state } = await until(() => hastyManager.streams.info("ORDERS"), "the stream tells its size");
        // A working stream does not mean that the nats-servers can place consumers again: that needs an election of its
        // own. They leave early requests unanswered, also in a cluster without natter.
        const reader = await until(
            () => hastyManager.jetstream().consumers.get("ORDERS"),
            "a consumer is created",
            60_000,
        );
        for await (const message of await reader.consume()) if (stored.push(message.string()) >= state.messages) break;
        assert.deepEqual(stored.sort(), published.sort());
        for (const [name, ids] of Object.entries(consumers))
            await until(() => published.every((id) => ids.has(id)), `the ${name} consumer has received all messages`);
        console.log(
            `${published.length} messages in ${publishers.reduce((sum, publisher) => sum + publisher.attempts, 0)} attempts`,
        );
    });
});
