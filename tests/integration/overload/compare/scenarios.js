"use strict";
// scenarios: the named scenarios, and those that are derived from a seed. A scenario is plain data.

const crypto = require("node:crypto");

const KB = 1e3;
const MB = 1e6;

// Publishers, subscribers and events use the subject "feed", unless they have a <subject>.
const DEFAULTS = {
    topology: "single", // or 'cluster' of three nodes, or 'leaf': the hubs 0 and 1, and node 2 as a leaf node of 1
    linkMbit: null, // of each direction of each route in 'cluster', or of the leaf connection in 'leaf'
    shards: 1, // natter only
    maxMemoryMib: null, // natter only
    messageBytes: KB,
    seconds: 4, // the load ends after this time at the latest
    publishers: [], // { node, count, bytes, bytesPerSec, confirmsEach }; the amounts are for the whole group
    // { node, count, queue, groups, hasOwnSid, callsEveryMs }, and one of bytesPerSec (of each), pauseMs, isStalled.
    // With <groups>, each client joins so many queue groups. With <callsEveryMs>, one client calls the first service.
    subscribers: [],
    services: [], // { node, requester, replyBytes, eventBytes, everyMs }; <requester> is the requester's node
    cpuLimit: null, // { node, cpus }: the CPU time that a control group gives this node during the load
    socketBytes: null, // limits the kernel's buffers towards each client, which would hide a small backlog
    hung: null, // { node, forMs }; without forMs, the node stays stopped
};

const burst = (node, bytes, count = 1) => ({ node, bytes, count });
const feed = (node, bytesPerSec, count = 1) => ({ node, bytesPerSec, count });
const fast = (node, count = 1) => ({ node, count });
const slow = (node, bytesPerSec, count = 1) => ({ node, bytesPerSec, count });
const pausing = (node, pauseMs) => ({ node, pauseMs });
const stalled = (node, count = 1) => ({ node, count, isStalled: true });
const bystander = (requester, node) => ({ requester, node });
const emitter = (requester, node, eventBytes, everyMs) => ({ requester, node, eventBytes, everyMs });
const other = (group) => ({ ...group, subject: "other" });
const inRooms = (group) => ({ ...group, rooms: 100 }); // a stalled subscriber is in one room, and the others in all
const queued = (group) => ({ ...group, queue: "workers" });

const cluster = (linkMbit = null) => ({ topology: "cluster", linkMbit });
const leaf = (linkMbit = null) => ({ topology: "leaf", linkMbit });

const NAMED = {
    // One node
    pausing_subscriber: {
        publishers: [burst(0, 150 * MB)],
        subscribers: [fast(0), pausing(0, 1200)],
        services: [bystander(0, 0)],
    },
    slow_beside_fast: {
        seconds: 5,
        publishers: [burst(0, 120 * MB)],
        subscribers: [fast(0), slow(0, 25 * MB)],
        services: [bystander(0, 0)],
    },
    twenty_publishers: {
        publishers: [burst(0, 400 * MB, 20)],
        subscribers: [slow(0, 200 * MB)],
        services: [bystander(0, 0)],
    },
    service_with_slow_subscriber: { subscribers: [slow(0, 2 * MB)], services: [emitter(0, 0, 2 * MB, 100)] },
    service_with_stalled_subscriber: { subscribers: [stalled(0), fast(0)], services: [emitter(0, 0, 2 * MB, 100)] },
    stalled_subscriber: {
        publishers: [burst(0, 300 * MB)],
        subscribers: [fast(0, 2), stalled(0)],
        services: [bystander(0, 0)],
    },
    confirming_publisher: {
        seconds: 3,
        publishers: [{ node: 0, confirmsEach: true }],
        subscribers: [slow(0, MB)],
        services: [bystander(0, 0)],
    },
    slow_subscriber_of_fast_feed: {
        publishers: [feed(0, 40 * MB)],
        subscribers: [fast(0), slow(0, MB)],
        services: [bystander(0, 0)],
    },
    large_messages: {
        messageBytes: MB,
        seconds: 5,
        publishers: [burst(0, 1000 * MB)],
        subscribers: [slow(0, 120 * MB)],
        services: [bystander(0, 0)],
    },
    large_messages_of_many: {
        messageBytes: MB,
        publishers: [burst(0, 200 * MB, 8)],
        subscribers: [slow(0, 250 * MB)],
        services: [bystander(0, 0)],
    },
    tiny_messages: {
        messageBytes: 16,
        publishers: [burst(0, 64 * MB, 4)],
        subscribers: [fast(0), slow(0, 20 * MB)],
        services: [bystander(0, 0)],
    },
    hundred_publishers: {
        publishers: [burst(0, 400 * MB, 100)],
        subscribers: [fast(0, 2)],
        services: [bystander(0, 0)],
    },
    all_slow_on_small_node: {
        maxMemoryMib: 64,
        publishers: [burst(0, 60 * MB)],
        subscribers: [slow(0, 10 * MB, 10)],
        services: [bystander(0, 0)],
    },
    wildcard_beside_stalled_rooms: {
        maxMemoryMib: 384,
        messageBytes: 16,
        seconds: 10,
        publishers: [inRooms(burst(0, 160 * MB, 4))],
        subscribers: [inRooms(fast(0, 5)), inRooms(stalled(0, 2000))],
    },
    queue_with_slow_member: {
        publishers: [burst(0, 300 * MB)],
        subscribers: [queued(fast(0, 2)), queued(slow(0, 10 * MB))],
        services: [bystander(0, 0)],
    },
    slow_readers_with_own_copies: {
        maxMemoryMib: 48,
        socketBytes: 64 * KB,
        messageBytes: 200,
        seconds: 6,
        publishers: [burst(0, 2.5 * MB)],
        subscribers: [{ ...queued(slow(0, 250 * KB, 150)), groups: 150 }],
        services: [bystander(0, 0)],
    },
    queue_groups_on_two_shards: {
        shards: 2,
        maxMemoryMib: 96,
        messageBytes: 4 * KB,
        publishers: [burst(0, 240 * KB)],
        subscribers: [{ ...queued(stalled(0, 8)), groups: 3000 }],
        services: [bystander(0, 0)],
    },

    // Three nodes
    burst_over_route: {
        ...cluster(),
        publishers: [burst(0, 400 * MB, 4)],
        subscribers: [fast(1), fast(2)],
        services: [bystander(0, 1)],
    },
    slow_behind_route: {
        ...cluster(),
        publishers: [burst(0, 150 * MB), other(feed(0, MB))],
        subscribers: [slow(1, 25 * MB), other(fast(1))],
        services: [bystander(0, 1)],
    },
    pausing_behind_route: {
        ...cluster(),
        publishers: [burst(0, 150 * MB)],
        subscribers: [fast(0), pausing(1, 1200)],
        services: [bystander(0, 1)],
    },
    stalled_behind_route: {
        ...cluster(),
        publishers: [feed(0, 50 * MB)],
        subscribers: [stalled(1), fast(1)],
        services: [bystander(0, 1)],
    },
    bulk_over_slow_route: {
        ...cluster(100),
        seconds: 5,
        publishers: [burst(0, 100 * MB)],
        subscribers: [fast(1)],
        services: [bystander(0, 1), bystander(0, 2)],
    },
    replies_over_busy_route: {
        ...cluster(100),
        publishers: [feed(0, 15 * MB)],
        subscribers: [fast(1)],
        services: [{ ...bystander(1, 0), replyBytes: 20 * KB }, bystander(0, 0)],
    },
    many_publishers_into_route: {
        ...cluster(100),
        seconds: 6,
        publishers: [burst(0, 200 * MB, 75)],
        subscribers: [fast(1)],
        services: [bystander(0, 0)],
    },
    burst_beyond_half_of_memory: {
        ...cluster(100),
        maxMemoryMib: 256,
        publishers: [burst(0, 300 * MB, 50)],
        subscribers: [fast(1)],
        services: [bystander(0, 0)],
    },
    hung_node: {
        ...cluster(),
        hung: { node: 2 },
        publishers: [feed(0, 50 * MB)],
        subscribers: [fast(1), fast(2)],
        services: [emitter(1, 0, 100 * KB, 100)],
    },
    briefly_hung_node: {
        ...cluster(),
        hung: { node: 2, forMs: 1500 },
        publishers: [burst(0, 150 * MB)],
        subscribers: [fast(0), fast(2)],
        services: [bystander(0, 1)],
    },
    queue_across_routes: {
        ...cluster(),
        publishers: [burst(0, 200 * MB)],
        subscribers: [queued(fast(1)), queued(slow(2, 10 * MB))],
        services: [bystander(0, 2)],
    },
    slow_workers_fill_a_node: {
        ...cluster(),
        maxMemoryMib: 256,
        seconds: 8,
        publishers: [feed(0, 80 * MB)],
        subscribers: [queued(slow(1, MB, 6))],
        services: [bystander(0, 1)],
    },
    backlog_of_20_kb_messages: {
        ...cluster(20),
        maxMemoryMib: 384,
        messageBytes: 20 * KB,
        seconds: 20,
        publishers: [feed(0, 6 * MB, 4)],
        subscribers: [fast(0, 2), fast(2)],
        services: [bystander(0, 2)],
    },
    burst_to_many_sids: {
        ...cluster(),
        maxMemoryMib: 384,
        messageBytes: 100,
        seconds: 8,
        publishers: [burst(0, 500 * KB)],
        subscribers: [{ ...fast(1, 1200), hasOwnSid: true }],
        services: [bystander(0, 1)],
    },
    large_messages_to_many: {
        ...cluster(),
        messageBytes: MB,
        seconds: 10,
        publishers: [burst(0, 120 * MB)],
        subscribers: [fast(1, 200)],
        services: [bystander(0, 1)],
    },
    fan_out_with_little_cpu: {
        ...cluster(),
        cpuLimit: { node: 1, cpus: 0.02 },
        messageBytes: MB,
        seconds: 20,
        publishers: [burst(0, MB)],
        subscribers: [fast(1, 3000)],
    },
    late_subscriber_calls_a_service: {
        ...cluster(),
        cpuLimit: { node: 1, cpus: 0.1 },
        maxMemoryMib: 48, // so subscribers are behind from 6 MiB
        socketBytes: 256 * KB,
        messageBytes: MB,
        seconds: 12,
        publishers: [burst(0, 20 * MB)],
        subscribers: [{ ...fast(1, 200), callsEveryMs: 1000 }],
        services: [bystander(1, 1)],
    },

    // Two hubs and a leaf node
    service_events_over_leaf: { ...leaf(20), subscribers: [fast(1)], services: [emitter(2, 2, 6.5 * MB, 500)] },
    sustained_events_over_leaf: {
        ...leaf(20),
        seconds: 10,
        subscribers: [fast(1)],
        services: [emitter(2, 2, 6.5 * MB, 500)],
    },
    burst_through_hub: {
        ...leaf(100),
        seconds: 6,
        publishers: [burst(0, 150 * MB)],
        subscribers: [fast(2)],
        services: [bystander(0, 0)],
    },
    slow_site_beside_fast_subscribers: {
        ...leaf(10),
        seconds: 6,
        publishers: [feed(1, 30 * MB)],
        subscribers: [fast(1, 2), fast(2)],
        services: [bystander(0, 1)],
    },
    many_publishers_into_leaf: {
        ...leaf(100),
        seconds: 6,
        publishers: [burst(1, 200 * MB, 20)],
        subscribers: [fast(2)],
        services: [bystander(0, 1)],
    },
    upload_from_leaf: {
        ...leaf(50),
        publishers: [burst(2, 30 * MB)],
        subscribers: [fast(0)],
        services: [bystander(2, 0), bystander(2, 2)],
    },
    slow_behind_leaf: {
        ...leaf(),
        publishers: [burst(0, 150 * MB)],
        subscribers: [slow(2, 25 * MB)],
        services: [bystander(0, 2)],
    },
    slow_workers_fill_a_hub: {
        ...leaf(),
        maxMemoryMib: 256,
        seconds: 8,
        publishers: [feed(2, 80 * MB)],
        subscribers: [queued(slow(1, MB, 6))],
        services: [bystander(2, 1)],
    },
    hung_leaf_node: {
        ...leaf(),
        hung: { node: 2 },
        publishers: [feed(0, 50 * MB)],
        subscribers: [fast(1), fast(2)],
        services: [bystander(0, 1)],
    },
};

const namedScenario = (name) => ({ ...DEFAULTS, ...NAMED[name] });

function randomScenario(seed) {
    // Each choice depends only on the seed and its label, so a new dimension does not change the others.
    const hash = (label) => crypto.createHash("sha256").update(`${seed} ${label}`).digest().readUInt32BE();
    const pick = (label, values) => values[hash(label) % values.length];

    const topology = pick("topology", ["single", "cluster", "leaf"]);
    const isSingle = topology === "single";
    const hung = isSingle ? null : pick("hung", [null, null, null, null, { node: 2 }, { node: 2, forMs: 1500 }]);
    const anyNode = (label) => (isSingle ? 0 : pick(label, [0, 1, 2]));
    const liveNode = (label) => (hung ? pick(label, [0, 1]) : anyNode(label));

    // Tiny messages come in smaller amounts, because each costs as much CPU time as a large one.
    const messageBytes = pick("size", [16, 128, KB, KB, 16 * KB, 128 * KB, MB]);
    const scale = messageBytes === 16 ? 0.2 : 1;
    const [source, count] = [liveNode("source"), pick("publishers", [1, 1, 1, 4, 20, 100])];
    const publishers = [
        pick("load", [
            burst(source, scale * pick("bytes", [30, 80, 150, 300]) * MB, count),
            feed(source, scale * pick("rate", [2, 10, 30, 80]) * MB, count),
        ]),
    ];

    // The first subscriber always reads. A stalled member of a queue group would lose its share with any server.
    const isQueue = pick("queue", [false, false, false, true]) && !hung;
    const subscribers = pick("subscribers", [[1], [1, 2], [1, 2], [1, 2, 3]]).map((n) => {
        const node = n === 1 ? liveNode("subscriber 1") : anyNode(`subscriber ${n}`);
        const group = pick(`kind ${n}`, [
            fast(node),
            fast(node, 3),
            slow(node, pick(`speed ${n}`, [1, 10, 25, 100]) * MB),
            pausing(node, pick(`pause ${n}`, [300, 1200, 3000])),
            ...(n === 1 ? [] : [stalled(node)]),
        ]);
        return isQueue && !group.isStalled ? queued(group) : group;
    });

    const services = [bystander(liveNode("bystander"), liveNode("responder"))];
    const eventBytes = scale * pick("events", [0, 0, 100 * KB, MB, 6.5 * MB]);
    if (eventBytes) services.push(emitter(liveNode("requester"), liveNode("service"), eventBytes, 500));

    return {
        ...DEFAULTS,
        topology,
        hung,
        messageBytes,
        publishers,
        subscribers,
        services,
        linkMbit: isSingle ? null : pick("link", [null, null, 10, 20, 100, 100, 1000]),
        shards: pick("shards", [1, 4]),
        maxMemoryMib: pick("memory", [null, null, null, 256, 1024]),
    };
}

module.exports = { NAMED, namedScenario, randomScenario };
