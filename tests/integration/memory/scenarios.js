"use strict";
// scenarios: the named scenarios, and those that are derived from a seed. A scenario is plain data.

const crypto = require("node:crypto");

const DEFAULTS = {
    containerMib: 64, // max_memory is three quarters of this
    shards: 2,
    earlierStarts: 0, // nodes that have joined, published and left
    protocols: ["sse"], // of clients.js; the clients take them in turn
    clientNodes: 1, // how many of the three nodes have clients
    clients: 100, // at each of those nodes
    subscriptions: 1, // of each client. The first is shared and receives the messages; the others are private
    hasOwnSids: false, // NATS clients with different sids share a template instead of a rendered message
    slowPercent: 0, // of the clients
    slowBytesPerSec: 0,
    storage: "history", // of the messages: 'history', 'value' or 'none'
    messages: 1, // published during each fault
    messageBytes: 200,
    faults: ["partition"], // of runner.js, one after another
    isLossless: false, // no client may be closed, and each must receive every message once and in order
};

const OLD_CLUSTER = { protocols: ["browser"], clients: 2000, subscriptions: 50, earlierStarts: 156 };

// The numbers of clients are for containers of 512 MiB.
const NAMED = {
    small_messages: { clients: 6400, messages: 400 },
    large_message: { protocols: ["browser"], clients: 2000, messageBytes: 250_000 },
    old_cluster: OLD_CLUSTER,
    old_cluster_backlog: { ...OLD_CLUSTER, messages: 400 },
    old_cluster_rollup: { ...OLD_CLUSTER, messages: 400, faults: ["rollup"] },
};

function namedScenario(name, isFullScale) {
    const scenario = { ...DEFAULTS, ...NAMED[name], isLossless: true };
    if (isFullScale) return { ...scenario, containerMib: 512, clientNodes: 3 };
    // With a proportional number of clients, one copy for each would only just overflow the container.
    return { ...scenario, clients: (1.5 * scenario.clients * scenario.containerMib) / 512 };
}

function randomScenario(seed) {
    // Each choice depends only on the seed and its label, so a new dimension does not change the others.
    const pick = (label, values) =>
        values[crypto.createHash("sha256").update(`${seed} ${label}`).digest().readUInt32BE() % values.length];
    const pickSome = (label, values) => pick(label, [[1], [1], [1, 2]]).map((n) => pick(`${label} ${n}`, values));

    const protocols = pickSome("protocols", ["sse", "sse", "browser", "browser", "browser", "nats", "mqtt", "redis"]);
    const storage = pick("storage", ["history", "history", "history", "history", "value", "none"]);

    // An outage costs little memory unless the clients later get what they have missed.
    const catchesUp = storage !== "none" && protocols.some((protocol) => protocol !== "redis");
    const outages = catchesUp ? ["partition", "partition", "partition", "rollup", "rollup", "restart", "failover"] : [];
    const faults = pickSome("faults", [
        ...outages,
        "stall",
        "route_burst",
        "local_burst",
        "partial_publish",
        "unread_requests",
    ]);

    const containerMib = pick("container", [64, 64, 96]);
    const subscriptions = pick("subscriptions", [1, 5, 50, 50]);
    const clientsThatFit = containerMib * (subscriptions === 50 ? 8 : 24);
    const clients = Math.ceil(clientsThatFit * pick("clients", [0.02, 0.2, 0.5, 1, 1, 1]));

    // A copy of all messages for each client would overflow the container. The upper bounds keep a scenario short.
    const bytesPerClient = (pick("volume", [0, 2, 2, 6]) * containerMib * 2 ** 20) / clients;
    const messageBytes = pick(
        "size",
        [20, 200, 3000, 8000, 60_000, 250_000, 1_000_000].filter((size) => size * clients < 6e8),
    );
    const messages = Math.ceil(Math.min(bytesPerClient / messageBytes, 600_000 / clients)) || 1;

    return {
        ...DEFAULTS,
        containerMib,
        protocols,
        storage,
        faults,
        subscriptions,
        clients,
        messageBytes,
        messages,
        shards: pick("shards", [1, 2, 4]),
        earlierStarts: pick("age", [0, 24, 156, 240]),
        hasOwnSids: pick("sids", [false, true]),
        slowPercent: pick("slow clients", [0, 0, 10, 90, 100]),
        slowBytesPerSec: pick("speed", [0, 50_000, 2_000_000]),
    };
}

module.exports = { NAMED, namedScenario, randomScenario };
