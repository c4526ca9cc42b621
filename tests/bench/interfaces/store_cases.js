"use strict";
// store_cases: publishers of message history that wait for their confirmations, on one node and on three.
//
// The messages resemble those of a chat: 997 rooms with UUIDs as names, JSON of 40 to 3,000 bytes, and an id for safe
// retries. Each node has one resumable subscriber, so it also prepares the messages for such subscribers.

const { createHash } = require("node:crypto");
const { until } = require("../../support/harness");
const { INTERFACES, dependency, natsPublish, open, times } = require("./clients.js");

const ROOMS = 997;
const HISTORY = 5; // short, so that the warm-up with full rounds fills it
const SIZES = [40, 60, 90, 120, 180, 250, 400, 600, 900, 3000];
const CONFIRMED = "HTTP/1.1 20"; // 204, or 202 if callgrind has made the other nodes late

/** @param {string} seed @returns {string} */
const uuidOf = (seed) =>
    createHash("md5")
        .update(seed)
        .digest("hex")
        .replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");

const rooms = times(ROOMS, (i) => `room.${uuidOf(`room ${i}`)}`);
const payloads = SIZES.map((size) => `{"user":"ann","text":"${"".padEnd(size - 24, "Hello, how are you? ")}"}`);

/** @typedef {{ subject: string, payload: string, headers: Record<string, string> }} Message */

/** @param {number} number @param {number} roomCount @returns {Message} */
const messageOf = (number, roomCount) => ({
    subject: rooms[(number * 31) % roomCount],
    payload: payloads[number % payloads.length],
    headers: { "Nats-Msg-Id": uuidOf(`message ${number}`) },
});

/** @param {Message} message @returns {string} */
const lineOf = (message) =>
    INTERFACES["http-batch"].publish({ ...message, json: `"data":${JSON.stringify(message.payload)}` });

/** @param {object} login @returns {string} */
const helloOf = (login) => INTERFACES.nats.hello(login) + INTERFACES.nats.ping;

/**
 * How a publisher sends messages. <confirmation> gets the numbers of messages in this write and in all so far, and
 * returns a marker and how often it must arrive.
 *
 * @type {Record<string, { port: string, hello?: string, write: (messages: Message[]) => string,
 *     confirmation: (count: number, total: number) => [string, number] }>}
 */
const PUBLISHERS = {
    post: {
        port: "http",
        write: ([message]) => INTERFACES.http.publish(message, {}),
        confirmation: () => [CONFIRMED, 1],
    },
    batch: {
        port: "http",
        write: (messages) => INTERFACES["http-batch"].batch(messages.map(lineOf).join(""), {}),
        confirmation: () => [CONFIRMED, 1],
    },
    acks: {
        port: "nats",
        hello: helloOf({ publish_acks: true }),
        write: (messages) => messages.map(natsPublish).join(""),
        confirmation: (_, total) => [`+ACK ${total}\r\n`, 1],
    },
    jetstream: {
        port: "nats",
        hello: `${INTERFACES.nats.hello({})}SUB _INBOX.acks 1\r\nPING\r\n`,
        write: (messages) => messages.map((message) => natsPublish({ ...message, reply: "_INBOX.acks" })).join(""),
        confirmation: (count) => ['"seq":', count],
    },
};

/** @param {{ http: number }} ports @param {string} page @returns {Promise<Response>} */
const fetchPage = (ports, page) => fetch(`http://127.0.0.1:${ports.http}/${page}`);

/** Waits until the nodes are ready, and gives each its subscriber. @param {object} context */
async function prepareNodes({ members, atEnd }) {
    for (const ports of members) {
        const isReady = async () =>
            (await (await fetchPage(ports, "varz")).json()).routes === members.length - 1 &&
            (await fetchPage(ports, "healthz")).ok;
        await until(() => isReady().catch(() => false), "the nodes are ready");
        const reader = await open("nats", ports);
        atEnd(reader.close);
        await reader.ask(`${INTERFACES.nats.hello({})}SUB $SYS.READ.ALL.${rooms[0]} 1\r\n`, "\nlive\r");
    }
}

/** Creates a stream with a replica on each server. @param {object} context */
async function prepareStream({ members, ports, atEnd }) {
    const client = await dependency("nats").connect({ servers: `127.0.0.1:${ports.nats}`, reconnect: false });
    const stream = { name: "rooms", subjects: ["room.*"], storage: "memory", max_msgs_per_subject: HISTORY };
    const create = async () => {
        const body = JSON.stringify({ ...stream, num_replicas: members.length });
        return !(await client.request("$JS.API.STREAM.CREATE.rooms", body)).json().error;
    };
    atEnd(() => client.close());
    await until(() => create().catch(() => false), "JetStream has the stream");
}

/**
 * Each of the <publishers> sends <window> messages to the first server, and waits for their confirmation. <measured> is
 * the index of the only server that counts.
 *
 * @param {object} side @param {object} context
 * @returns {Promise<{ round: () => Promise<number>, pids: number[] }>}
 */
async function confirmedPublishes(side, context) {
    const { port, hello, write, confirmation } = PUBLISHERS[side.publisher];
    await (side.server === "natter" ? prepareNodes : prepareStream)(context);
    const publishers = [];
    while (publishers.length < side.publishers) {
        const connection = await open(port, context.ports);
        context.atEnd(connection.close);
        if (hello) await connection.ask(hello, INTERFACES.nats.pong);
        publishers.push({ connection, total: 0 });
    }
    let next = 0;
    async function publish(publisher) {
        for (let left = side.round / side.publishers; left > 0; left -= side.window) {
            const text = write(times(side.window, () => messageOf(next++, side.rooms)));
            await publisher.connection.ask(text, ...confirmation(side.window, (publisher.total += side.window)));
        }
    }
    return {
        round: () => Promise.all(publishers.map(publish)).then(() => side.round),
        pids: side.measured === undefined ? context.pids : [context.pids[side.measured]],
    };
}

/** @param {(name: string, ...parts: object[]) => void} add */
function addStoreCases(add) {
    const chat = (nodes) => ({
        load: confirmedPublishes,
        config: `last_value: [ { subject: "room.*", history: ${HISTORY} } ]`,
        link: nodes > 1 ? "route" : undefined,
        nodes,
        rooms: ROOMS,
        publishers: 1,
        window: 1,
        round: 1024,
        warmRounds: HISTORY + 1,
    });
    const jetStream = { "nats-server": { config: "", hasJetStream: true, publisher: "jetstream" } };

    for (const nodes of [1, 3])
        add(`confirm/ids/${nodes}-nodes`, chat(nodes), { publisher: "acks", window: 256, peers: jetStream });

    const loads = {
        "post-1": { publisher: "post", round: 64 },
        "post-64": { publisher: "post", publishers: 64 },
        bulk: { publisher: "batch", publishers: 8, window: 128 },
    };
    for (const [name, load] of Object.entries(loads)) add(`confirm/${name}`, chat(3), load, { peers: jetStream });

    // The busiest home shard limits the whole cluster, however many cores the nodes have.
    const variants = {
        "post-1024": { publisher: "post", publishers: 1024, round: 4096 },
        // Only messages to one subject share a batch. These two show what batches across subjects could gain.
        "bulk-one-room": { ...loads.bulk, rooms: 1 },
        "bulk-two-rooms": { ...loads.bulk, rooms: 2 },
    };
    for (const [name, load] of Object.entries({ ...loads, ...variants })) {
        for (const [measured, node] of ["publisher", "replica"].entries()) {
            const peers = { "one shard": { shards: 1 } };
            add(`home-shard/${name}/${node}`, chat(3), load, { shards: 8, measured, measuresHomeShard: true, peers });
        }
    }
}

module.exports = { addStoreCases };
