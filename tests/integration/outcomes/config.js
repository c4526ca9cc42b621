"use strict";
// config: the configuration of a scenario's nodes, and the subjects and sizes that go with it.
//
// A message ends up on the subject CHANNEL.KEY.PART in the account A. PART is "a", unless a weighted mapping picks "b".

const { tokenEntry } = require("../../support/js/tokens.js");

const USERS = {
    backend: { name: "backend", account: "A" },
    guest: { name: "guest", account: "A" }, // may not publish to deniedKey()
    hasty: { name: "hasty", account: "A" }, // has a rate limit that drops messages
    ann: { name: "ann", account: "A", isEndUser: true },
    partner: { name: "partner", account: "B" }, // publishes and reads through imports
};

// A large message exceeds a tight store or queue, and an oversized one exceeds max_payload.
const SIZES = { small: 0, medium: 900, large: 6000, oversized: 40_000 };
const TIGHT_BYTES = "4kb";
const TIGHT_STORE_BYTES = 4096;
const WHOLE_HISTORY = 10_000; // more than a scenario publishes
const ANSWER_RULE = { subject: "answer.>", history: WHOLE_HISTORY };
const COPY_PREFIX = "copy."; // of the streams that the account B imports

// The subject to publish to, for each way into a channel.
const PATHS = {
    direct: (channel, key) => `${channel}.${key}.a`,
    mapping: (channel, key) => `to.${channel}.${key}`,
    weighted: (channel, key) => `split.${channel}.${key}`,
    import: (channel, key) => `ask.${channel}.${key}.a`,
};

const maxInFlight = ({ isTight }) => (isTight ? 2 : 16);

// Each reload starts an epoch.
const deniedKey = (epoch) => `k${1 + (epoch % 2)}`;

function storeRule({ name, store: { kind, history, isTight } }) {
    const members = {
        value: { history },
        history: { history },
        versioned: { versioned: true },
        presence: { presence: true, grace: "100ms" },
    };
    return { subject: `${name}.>`, ...members[kind], ...(isTight && { max_bytes: TIGHT_BYTES }) };
}

// No job expires, so the test has no deadline to meet.
const queueRules = ({ name, queues }) =>
    queues.map(({ group, isTight }) => ({
        subject: `${name}.>`,
        group,
        max_wait: "10m",
        max_work: "1h",
        max_in_flight: maxInFlight({ isTight }),
        ...(isTight && { max_pending: TIGHT_BYTES }),
    }));

const list = (rules) => JSON.stringify(rules).replaceAll(`"${TIGHT_BYTES}"`, TIGHT_BYTES);

// Returns the accounts and users of the node with the name <node>.
function accountsOf({ channels, bareNode, hasLanes, hasTenants }, node, epoch) {
    const stored = channels.filter(({ store }) => store && node !== bareNode);
    const services = channels.filter(({ sharedAs }) => sharedAs === "service").map(({ name }) => `${name}.>`);
    const streams = channels.filter(({ sharedAs }) => sharedAs === "stream").map(({ name }) => `${name}.>`);
    const exported = [
        ...services.map((service) => ({ service, allow_trace: true })),
        ...streams.map((stream) => ({ stream })),
    ];
    const imported = [
        ...services.map((subject) => ({ service: { account: "A", subject }, to: `ask.${subject}` })),
        ...streams.map((subject) => ({
            stream: { account: "A", subject },
            to: COPY_PREFIX + subject,
            allow_trace: true,
        })),
    ];
    const withoutLanes = hasLanes ? "last_value: unused" : ""; // so that the markers of B take the routes
    const endUsers = tokenEntry(`account: A, permissions { publish: ">", subscribe: ">" }
        limits { max_messages_per_second: -1, max_bytes_per_second: -1 }`);
    return `max_payload: 32kb
authorization { timeout: 45, tokens: [ ${endUsers} ] }
accounts {
    A {
        users: [
            { user: backend, password: x }
            { user: guest, password: x, permissions { publish { deny: "*.${deniedKey(epoch)}.*" } } }
            { user: hasty, password: x, limits { max_messages_per_second: 20, max_messages_burst: 4, over_limit: drop } }
        ]
        mappings {
            "to.*.*": "$1.$2.a"
            "split.*.*": [ { destination: "$1.$2.a", weight: 50% }, { destination: "$1.$2.b", weight: 50% } ]
        }
        exports: ${list(exported)}
        tenants: ${list(hasTenants ? channels.map(({ name }) => `${name}.{{tenant}}.*`) : [])}
        last_value: ${list([...stored.map(storeRule), ...(node === bareNode || hasLanes ? [] : [ANSWER_RULE])])}
        work_queues: ${list(node === "leaf" ? [] : channels.flatMap(queueRules))}
    }
    B { users: [ { user: partner, password: x } ], imports: ${list(imported)}, ${withoutLanes} }
}`;
}

module.exports = {
    COPY_PREFIX,
    PATHS,
    SIZES,
    TIGHT_STORE_BYTES,
    USERS,
    WHOLE_HISTORY,
    accountsOf,
    deniedKey,
    maxInFlight,
};
