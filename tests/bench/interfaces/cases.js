"use strict";
// cases: what the benchmark measures. A case has the members of DEFAULTS, those that its load in loads.js describes,
// and <peers>. Each peer has the members in which it differs from the case. If its name is not that of a server in
// servers.js, it runs on natter.

const { tokenEntry, tokenOf } = require("../../support/js/tokens.js");
const { httpHead, mqtt, natsPublish, resp, times } = require("./clients.js");
const { addRoomCases } = require("./room_cases.js");
const { answers, dns, flow, natterLoad, postingClient, receivingClient, sendingClient, visits } = require("./loads.js");
const { DOMAIN } = require("./servers.js");
const { addStoreCases } = require("./store_cases.js");

const DEFAULTS = {
    load: flow,
    server: "natter",
    config: "",
    link: undefined, // "route" or "leaf": the readers are at a second server
    linkConfig: "", // for the cluster block, or the leaf node's remote
    login: () => ({}), // gets "writer" or "reader", and the reader's number
    from: "nats", // the writer's interface, from clients.js
    to: "nats", // that of the readers
    readers: 1,
    pattern: "bench.*",
    subject: () => "bench.a", // gets the number of the message
    text: "x", // is repeated in the payload
    size: 128,
    warmRounds: 3,
    overheadMax: undefined, // limits its instructions to those of its first peer, and this fraction more
    rounds: undefined, // by default, as many as fit into the time
};

const cases = new Map();
const add = (name, ...parts) => cases.set(name, Object.assign({}, DEFAULTS, ...parts));

// --- parts of cases

const SIZES = { 128: 128, "4k": 4096 };
const BINARY = Buffer.from(times(128, (i) => 128 + ((i * 37) % 128)));
const CYRILLIC = "Съешь же ещё этих мягких булок. ";
const PROSE = 'The "quick" brown fox jumps over the lazy dog, again and again.\n';

const list = (count, make) => times(count, make).join(", ");
const lines = (count, make) => times(count, make).join("");
const key = (i) => `bench.${i % 1000}`;
const thousandSubjects = { subject: key };
const newSubjects = { subject: (i) => `bench.${i}` };
const otherSubjects = (count) => list(count, (i) => `"other.${i}.${i % 2 ? ">" : "*.x"}"`);
const requests = {
    reply: (i) => `_INBOX.writer.${i}`,
    setup: () => "SUB _INBOX.writer.* 2\r\n",
    answer: "MSG ",
    isAnswered: true,
};

const withPasswords = { login: (user) => ({ user, pass: "x" }) };
const user = (name, more = "") => `{ user: ${name}, password: x, ${more} }`;
const permitted = (name, rules) => user(name, rules && `permissions { ${rules} }`);
const permissions = ({ writer, reader }) => ({
    ...withPasswords,
    config: `authorization { timeout: 45, users: [ ${permitted("writer", writer)}, ${permitted("reader", reader)} ] }`,
});
const accounts = (writer, reader) => ({
    ...withPasswords,
    config: `authorization { timeout: 45 }
        accounts { W { users: [ ${user("writer")} ]\n${writer} }, R { users: [ ${user("reader")} ]\n${reader} } }`,
});
const endUsers = (allowed) => ({
    login: (role, i) => (role === "writer" ? { user: role, pass: "x" } : { auth_token: tokenOf(`u${i}`) }),
    config: `authorization { timeout: 45, users: [ ${user("writer")} ]
        tokens: [ ${tokenEntry(`permissions { subscribe: [ "user.{{sub}}.>", ${allowed} ] }`)} ] }`,
});
const secrets = (count, queue = "") => list(count, (i) => `"bench.${i}.secret.>${queue}"`);
const denyRules = (count, queue) => ({
    pattern: "bench.>", // which the rules overlap, so that each message needs a check
    ...permissions({ reader: `subscribe { deny: [ ${secrets(count, queue)} ] }` }),
});
const publishRules = (count) => permissions({ writer: `publish: [ ${otherSubjects(count)}, "bench.*" ]` });

const NATS_SERVER = { peers: { "nats-server": {} } };
const PLAIN = { peers: { "no rules": { config: "", login: DEFAULTS.login } } };
const VALKEY = { from: "redis", to: "redis", config: "", login: DEFAULTS.login };

// The peers that speak an interface themselves, or else natter with NATS clients.
const peersOf = (name) =>
    ({
        nats: NATS_SERVER,
        websocket: NATS_SERVER,
        redis: { from: name, to: name, peers: { valkey: {} } },
        mqtt: { from: name, to: name, peers: { mosquitto: {}, "nats-server": {} } },
    })[name] ?? { peers: { "over NATS": { from: "nats", to: "nats", message: undefined } } };
const peersForRules = (name) => (peersOf(name) === NATS_SERVER ? NATS_SERVER : PLAIN);

// --- each feature through each interface

const histories = (length, alsoInValkey = () => "") => ({
    ...thousandSubjects,
    config: `last_value: [ { subject: "bench.*", history: ${length} } ]`,
    warmRounds: length + 2,
    round: 1000,
    peers: {
        valkey: {
            ...VALKEY,
            operation: (i, payload) =>
                resp("XADD", key(i), "MAXLEN", length, "*", "d", payload) + alsoInValkey(i, payload),
        },
    },
});
const DELIVERED_HISTORIES = histories(20, (i, payload) => resp("PUBLISH", key(i), payload));
const VALUES = {
    ...thousandSubjects,
    readers: 0,
    config: 'last_value: [ "bench.*" ]',
    peers: { valkey: { ...VALKEY, operation: (i, payload) => resp("SET", key(i), payload) } },
};
const MAPPING = {
    ...thousandSubjects,
    config: 'mappings { "bench.*": "mapped.{{wildcard(1)}}" }',
    pattern: "mapped.*",
};

for (const from of ["nats", "websocket", "http", "http-batch", "redis", "mqtt"]) {
    for (const [name, size] of Object.entries(SIZES)) add(`publish/${from}/${name}`, { from, size }, peersOf(from));
    add(`publish/${from}/rules-200`, { from }, thousandSubjects, publishRules(200), peersForRules(from));
    add(`publish/${from}/last-values`, { from }, VALUES, from.startsWith("http") ? PLAIN : {});
    add(
        `publish/${from}/mapping`,
        { from },
        MAPPING,
        from === "nats" || from === "websocket"
            ? NATS_SERVER
            : { peers: { "no rules": { config: "", pattern: "bench.*" } } },
    );
}

for (const to of ["nats", "websocket", "sse", "redis", "mqtt"]) {
    if (to === "websocket" || to === "sse")
        for (const [name, size] of Object.entries(SIZES)) add(`deliver/${to}/${name}`, { to, size }, peersOf(to));
    add(`deliver/${to}/100-readers`, { to, readers: 100 }, peersOf(to));
    add(`deliver/${to}/new-subjects`, { to }, newSubjects, peersOf(to));
    add(`deliver/${to}/deny-200`, { to }, newSubjects, denyRules(200), peersForRules(to));
    add(`deliver/${to}/end-users`, { to, readers: 20 }, newSubjects, endUsers('"bench.>"'), PLAIN);
    add(`deliver/${to}/histories`, { to }, DELIVERED_HISTORIES);
    add(
        `deliver/${to}/import`,
        { to },
        newSubjects,
        accounts('exports: [ { stream: "bench.>" } ]', 'imports: [ { stream { account: W, subject: "bench.>" } } ]'),
        peersForRules(to),
    );
    add(`connect/${to}`, { load: visits, to, round: 50 }, peersOf(to));
}

// --- payloads and headers

const overWebSocket = { peers: { "over WebSocket": { to: "websocket" } } };
const tenHeaders = { headers: () => Object.fromEntries(times(10, (i) => [`Header-${i}`, `value of header ${i}`])) };

for (const [name, text] of Object.entries({ binary: BINARY, prose: PROSE, cyrillic: CYRILLIC })) {
    add(`publish/http-batch/4k-${name}`, { from: "http-batch", size: 4096, text }, peersOf("http-batch"));
    add(`deliver/sse/4k-${name}`, { to: "sse", size: 4096, text }, overWebSocket);
}
for (const from of ["nats", "http", "http-batch"])
    add(`publish/${from}/10-headers`, { from }, tenHeaders, peersOf(from));
add("deliver/sse/10-headers", { to: "sse" }, tenHeaders, overWebSocket);
add(
    "deliver/sse/4k-raw",
    { to: "sse", size: 4096, text: PROSE, query: "&format=raw", message: "\n\n" },
    peersOf("sse"),
);
add("deliver/websocket/64k-20-readers", { to: "websocket", size: 65_536, readers: 20 }, NATS_SERVER);
add(
    "deliver/websocket/compressed",
    { to: "websocket", size: 4096, text: PROSE, readers: 10, isCompressed: true },
    NATS_SERVER,
);
for (const [name, size] of Object.entries(SIZES))
    add(
        `publish/tls/${name}`,
        { load: natterLoad, hasTls: true, arguments: ["--tls", 1], size, round: (2e7 / size) | 0, warmRounds: 1 },
        NATS_SERVER,
    );

// --- long configurations

const exportsOf = (kind, count) => `exports: [ ${list(count, (i) => `{ ${kind}: "other.${i}.>" }`)} ]`;
const importsOf = (kind, account, count) =>
    `imports: [ ${list(count, (i) => `{ ${kind} { account: ${account}, subject: "other.${i}.>" } }`)} ]`;
const oneAccount = { login: () => ({ user: "writer", pass: "x" }) };
const rules = (block, count, more) => ({
    config: `${block}: [ ${list(count, (i) => `{ subject: "other.${i}.>", ${more} }`)} ]`,
});

add("rules/deny-2000", newSubjects, denyRules(2000), NATS_SERVER);
add("rules/publish-2000", thousandSubjects, publishRules(2000), NATS_SERVER);
add("rules/queue-deny-200", newSubjects, { queue: "q" }, denyRules(200, " q"), NATS_SERVER);
add(
    "rules/replies-200",
    requests,
    permissions({ reader: `publish: [ ${otherSubjects(200)}, "_INBOX.>" ]` }),
    NATS_SERVER,
);
add(
    "rules/allow-responses-200",
    requests,
    permissions({ reader: `publish: [ ${otherSubjects(200)} ], allow_responses: true` }),
    NATS_SERVER,
);
add("rules/end-user-200", newSubjects, endUsers(`${otherSubjects(200)}, "bench.>"`), PLAIN);
add(
    "rules/service-imports-400",
    newSubjects,
    accounts(importsOf("service", "R", 400), exportsOf("service", 400)),
    oneAccount,
    NATS_SERVER,
);
add(
    "rules/stream-imports-400",
    newSubjects,
    accounts(importsOf("stream", "R", 400), exportsOf("stream", 400)),
    oneAccount,
    NATS_SERVER,
);
add(
    "rules/stream-exports-400",
    newSubjects,
    accounts(exportsOf("stream", 400), importsOf("stream", "W", 400)),
    oneAccount,
    NATS_SERVER,
);
add(
    "rules/mappings-200",
    newSubjects,
    { config: `mappings { ${list(200, (i) => `"other.${i}.*": "mapped.${i}.{{wildcard(1)}}"`)} }` },
    NATS_SERVER,
);
add("rules/last-values-200", newSubjects, rules("last_value", 200, "history: 2"), PLAIN);
add("rules/slow-subscribers-64", newSubjects, rules("slow_subscribers", 64, "keep: latest"), PLAIN);
add(
    "rules/queue-groups-200",
    newSubjects,
    { queue: "q", readers: 10 },
    rules("queue_groups", 200, "group: q, key_token: 2"),
    PLAIN,
);
add(
    "rules/work-queues-64",
    newSubjects,
    { queue: "q", readers: 10 },
    rules("work_queues", 64, "group: q, max_wait: 1m"),
    PLAIN,
);

// --- subscriptions, requests and queue groups

const subscribing = {
    readers: 0,
    operation: (i) => `SUB bench.${i} 1\r\nUNSUB 1\r\n`,
};
add("subscribe/nats", subscribing, NATS_SERVER);
add("subscribe/redis", {
    from: "redis",
    readers: 0,
    operation: (i) => resp("SUBSCRIBE", `bench.${i}`) + resp("UNSUBSCRIBE", `bench.${i}`),
    peers: { valkey: {} },
});
const subscribeRules = (allowed) =>
    permissions({ writer: `subscribe { allow: [ ${otherSubjects(200)}, "${allowed}" ], deny: [ ${secrets(200)} ] }` });
add("subscribe/rules-200", subscribing, subscribeRules("bench.*"), NATS_SERVER);
add("subscribe/wildcards-rules-200", subscribing, subscribeRules("bench.>"), NATS_SERVER, {
    operation: (i) => `SUB bench.${i % 1000}.${i % 2 ? ">" : "*.x"} 1\r\nUNSUB 1\r\n`,
});
add(
    "subscribe/imports-400",
    subscribing,
    accounts(importsOf("stream", "R", 400), exportsOf("stream", 400)),
    NATS_SERVER,
);
add("subscribe/last-values-200", subscribing, rules("last_value", 200, "history: 2"), PLAIN);

add("request/nats", requests, NATS_SERVER);
add("request/http", {
    from: "http",
    reply: () => "any",
    isAnswered: true,
    round: 50,
    peers: { "over NATS": { ...requests, from: "nats", round: 1 } },
});
add(
    "request/service-import",
    requests,
    accounts('imports: [ { service { account: R, subject: "bench.>" } } ]', 'exports: [ { service: "bench.>" } ]'),
    NATS_SERVER,
);

const group = { ...newSubjects, queue: "q", readers: 100 };
const groupRule = (key) => ({ config: `queue_groups: [ { subject: "bench.*", group: q, ${key} } ]` });
add("queue/100-members", group, NATS_SERVER);
add("queue/key-token", group, groupRule("key_token: 2"), PLAIN);
add(
    "queue/key-header",
    group,
    { subject: DEFAULTS.subject, headers: (i) => ({ Key: i }) },
    groupRule("key_header: Key"),
    PLAIN,
);
add(
    "queue/work-queue",
    group,
    requests,
    { readers: 10, config: 'work_queues: [ { subject: "bench.*", group: q, max_wait: 1m, max_in_flight: 100 } ]' },
    PLAIN,
);

for (const link of ["route", "leaf"]) {
    add(`${link}/128`, { link }, NATS_SERVER);
    add(`${link}/new-subjects`, { link }, newSubjects, NATS_SERVER);
    add(`${link}/requests`, { link }, requests, NATS_SERVER);
    add(`${link}/subscribe`, { link }, subscribing, NATS_SERVER);
}
add("route/histories", { link: "route" }, DELIVERED_HISTORIES, PLAIN);
add("route/deny-200", { link: "route" }, newSubjects, denyRules(200), NATS_SERVER);

const denied = `[ ${secrets(200)} ]`;
const acrossRules = { ...newSubjects, pattern: "bench.>" };
add(
    "route/permissions-200",
    acrossRules,
    { link: "route", linkConfig: `permissions { export { deny: ${denied} } }` },
    NATS_SERVER,
);
add(
    "leaf/deny-imports-200",
    acrossRules,
    { link: "leaf", config: "max_control_line: 16kb", linkConfig: `deny_imports: ${denied}` },
    NATS_SERVER,
);

// --- many subscriptions, groups and users

const ownPattern = (i) => ({ pattern: i === 0 ? "bench.*" : `other.${i}.*` });
const sharedTopic = { from: "mqtt", to: "mqtt", peers: { mosquitto: {} } };
const ownSubscriptions = (count) => () => lines(count, (i) => `SUB other.${i}.* ${i + 10}\r\n`);

for (const to of ["nats", "redis", "mqtt"])
    add(`many/patterns/${to}`, newSubjects, { to, readers: 200, deliveries: 1, ofReader: ownPattern }, peersOf(to));
add("many/globs", newSubjects, peersOf("redis"), {
    readers: 200,
    deliveries: 1,
    ofReader: (i) => ({ pattern: i === 0 ? "ben*" : `*other${i}*` }),
});
add("many/queue-groups", newSubjects, { readers: 100, ofReader: (i) => ({ queue: `q${i}` }) }, NATS_SERVER);
add("many/shared-subscriptions", group, sharedTopic);
add("many/no-responders", requests, NATS_SERVER, {
    readers: 0,
    login: () => ({ no_responders: true }),
    setup: () => ownSubscriptions(10_000)() + requests.setup(),
});
add("many/users", NATS_SERVER, {
    load: visits,
    round: 50,
    config: `authorization { users: [ ${list(10_000, (i) => user(`u${i}`))} ] }`,
    login: (_, i) => ({ user: `u${(i * 7919) % 10_000}`, pass: "x" }),
});
add(
    "many/token-rules",
    { load: visits, round: 50 },
    endUsers(`${list(200, (i) => `"other.${i}.{{sub}}"`)}, "bench.>"`),
    PLAIN,
);

// --- other options of publishing

add("publish/nats/verbose", { login: () => ({ verbose: true, pedantic: true }) }, NATS_SERVER);
add(
    "publish/nats/rate-limit",
    newSubjects,
    { config: "authorization { limits { max_messages_per_second: 1000000000 } }" },
    PLAIN,
);
add("publish/nats/unrouted", newSubjects, {
    pattern: "mapped.*",
    config: 'unrouted { "bench.*": "mapped.{{wildcard(1)}}" }',
    peers: { "no rules": { config: "", pattern: "bench.*" } },
});
add("publish/nats/partition", newSubjects, NATS_SERVER, {
    pattern: "mapped.*",
    config: 'mappings { "bench.*": "mapped.{{partition(10,1)}}" }',
});
add("publish/mqtt/qos-1", sharedTopic, {
    operation: (i, payload) => mqtt.publish("bench/a", payload, { qos: 1, id: 1 + (i % 1000) }),
});
add("deliver/nats/conflation", thousandSubjects, { config: "slow_subscribers: [ { keep: latest } ]" }, PLAIN);

// --- tenants

const TENANT_LOADS = {
    deliver: {},
    "deliver-runs": { run: 100 },
    "no-subscriber": { readers: 0, overheadMax: 0.4 }, // the same lookup, beside almost no other work
    "queue-group": { queue: "q", readers: 10 },
    "write-value": { config: 'last_value: "bench.*"' },
    evict: { config: 'last_value: { subject: "bench.*", history: 100000, max_bytes: 30mb }', size: 4096, warmUp: 8000 },
    job: {
        ...requests,
        queue: "q",
        readers: 10,
        config: 'work_queues: [ { subject: "bench.*", group: q, max_wait: 1m, max_in_flight: 10 } ]',
    },
};
for (const [name, { config = "", warmUp = 0, run = 1, ...load }] of Object.entries(TENANT_LOADS)) {
    for (const count of name === "deliver" ? [1, 10, 100_000] : [10, 100_000]) {
        const side = {
            ...load,
            subject: (i) => `bench.${Math.floor(i / run) % count}`,
            round: 1000,
            warmRounds: 3 + (count + warmUp) / 1000,
        };
        add(`tenants/${name}/${count}`, side, {
            config: `${config}\ntenants: "bench.{{tenant}}"`,
            peers: { "no tenants": { config } },
            overheadMax: load.overheadMax ?? 0.15,
        });
    }
}

// --- stored messages

const fill = (count, subject) => (payload) => lines(count, (i) => natsPublish({ subject: subject(i), payload }));
const fillValkey = (count, command) => (payload) => lines(count, (i) => resp(...command(i), payload));

for (const [name, size] of Object.entries(SIZES)) {
    add(`store/histories/${name}`, histories(size > 128 ? 20 : 100), { size, readers: 0 });
    add(`store/read-value/${name}`, VALUES, {
        size,
        round: 250, // a client may have 256 in progress
        setup: (payload) => `SUB _INBOX.* 2\r\n${fill(1000, key)(payload)}`,
        operation: (i) => natsPublish({ subject: "$SYS.REQ.LAST_VALUE", reply: "_INBOX.a", payload: key(i) }),
        answer: "x\r\n",
        peers: {
            valkey: {
                ...VALKEY,
                setup: fillValkey(1000, (i) => ["SET", key(i)]),
                operation: (i) => resp("GET", key(i)),
            },
        },
    });
}
add("store/write-value/4k", VALUES, { size: 4096 });
addStoreCases(add);
add("store/retain", thousandSubjects, peersOf("mqtt"), { isRetained: true, readers: 0, peers: { mosquitto: {} } });

const replay = {
    load: visits,
    round: 5,
    config: 'last_value: [ { subject: "bench.*", history: 1000 } ]',
    setup: fill(1000, DEFAULTS.subject),
    peers: {
        valkey: {
            ...VALKEY,
            setup: fillValkey(1000, () => ["XADD", "bench.a", "*", "d"]),
            visit: () => resp("XRANGE", "bench.a", "-", "+") + resp("PING"),
            answer: "+PONG",
        },
    },
};
add("store/replay-1000/nats", replay, { visit: () => "SUB $SYS.READ.ALL.bench.a 1\r\n", answer: "\nlive\r" });
add("store/replay-1000/sse", replay, { to: "sse" });

const snapshot = { ...VALUES, load: visits, round: 5, setup: fill(1000, key) };
const hash = {
    ...VALKEY,
    setup: fillValkey(1000, (i) => ["HSET", "bench", key(i)]),
    visit: () => resp("HGETALL", "bench") + resp("PING"),
    answer: "+PONG",
};
add("store/values-1000/nats", snapshot, {
    visit: () => "SUB $SYS.READ.ALL.bench.* 1\r\n",
    answer: "\nlive\r",
    peers: { valkey: hash },
});
add("store/values-1000/sse", snapshot, { to: "sse", peers: { valkey: hash } });
add("store/values-1000/mqtt", snapshot, sharedTopic, {
    config: "",
    setup: (payload) => lines(1000, (i) => mqtt.publish(`bench/${i}`, payload, { retain: true })),
    visit: () => mqtt.subscribe("bench/+"),
    answer: "bench/",
    answers: 1000,
});

// The members 450 to 550 announce themselves to the others, and get the list.
const presence = {
    load: visits,
    stays: true,
    round: 50,
    warmRounds: 9,
    rounds: 2,
    config: 'last_value: [ { subject: "bench.*", presence: true } ]',
    visit: (i) =>
        `${natsPublish({ subject: `$SYS.HOLD.SET.bench.u${i}`, payload: "online" })}SUB $SYS.READ.ALL.bench.* 1\r\n`,
    answer: "\nlive\r",
    peers: {
        valkey: {
            ...VALKEY,
            visit: (i) =>
                resp("HSET", "online", `u${i}`, "online") +
                resp("PUBLISH", "online", `u${i} online`) +
                resp("HGETALL", "online") +
                resp("SUBSCRIBE", "online"),
            answer: "subscribe\r\n",
        },
    },
};
add("store/presence-join", presence);
add("store/presence-join-burst", presence, { isBurst: true });
addRoomCases(add);

// --- monitoring and service discovery

const get = (target) => ({ from: "api", operation: () => httpHead(`GET ${target}`, {}), round: 1, deliveries: 0 });
for (const page of ["varz", "connz", "subsz?subs=1"])
    add(`monitor/${page.split("?")[0]}`, get(`/${page}`), { readers: 200 }, NATS_SERVER);

for (const instances of [3, 100]) {
    const registry = { server: "lookupd", instances, readers: 0 };
    add(`discovery/dns/${instances}`, registry, {
        load: dns,
        name: `web.${DOMAIN}`,
        round: 50,
        peers: { consul: {}, coredns: {} },
    });
    add(`discovery/http/${instances}`, registry, get("/v1/health/service/web?passing"), { peers: { consul: {} } });
}

// --- clients; these cases measure the client's CPU time

const cli = ({ bin, ports, wrap }, ...args) => wrap([`${bin}/natter`, "-s", `127.0.0.1:${ports.nats}`, ...args]);
const redisCli = ({ ports }, ...args) => ["redis-cli", "-p", ports.redis, ...args];
const sending = { load: sendingClient, measuresClient: true };
const receiving = { load: receivingClient, measuresClient: true };
const starting = { ...sending, startsCommands: true, line: (payload) => `${payload}\n`, warmRounds: 1 };
const forEachLine = (command) => [
    "sh",
    "-c",
    'while read -r line; do "$@" "$line"; echo ended; done',
    "sh",
    ...command,
];

add("client/pub-lines", sending, {
    command: (context) => cli(context, "pub", "bench.a", "--lines"),
    line: (payload) => `${payload}\n`,
    round: 5000,
    peers: {
        "redis-cli": {
            to: "redis",
            command: (context) => redisCli(context, "--pipe"),
            line: (payload) => resp("PUBLISH", "bench.a", payload),
        },
    },
});
add("client/req", starting, {
    command: (context) => forEachLine(cli(context, "req", "--raw", "--count", 2000, "bench.a")),
    isAnswered: true,
    perLine: 2000,
    round: 2000,
    peers: {
        "redis-cli": {
            to: "redis",
            command: (context) => forEachLine(redisCli(context, "-r", 2000, "PUBLISH", "bench.a")),
        },
    },
});
add("client/start", starting, {
    command: (context) => forEachLine(cli(context, "pub", "bench.a")),
    round: 5,
    peers: {
        mosquitto_pub: {
            to: "mqtt",
            command: ({ ports }) =>
                forEachLine(["mosquitto_pub", "-h", "127.0.0.1", "-p", ports.mqtt, "-t", "bench/a", "-m"]),
        },
    },
});
add("client/sub", receiving, {
    command: (context) => cli(context, "sub", "bench.*", "--raw"),
    message: "x\n",
    peers: {
        "redis-cli": { command: (context) => redisCli(context, "--raw", "SUBSCRIBE", "bench.a") },
        mosquitto_sub: {
            to: "mqtt",
            command: ({ ports }) => ["mosquitto_sub", "-h", "127.0.0.1", "-p", ports.mqtt, "-t", "bench/a"],
        },
    },
});
for (const [name, size] of Object.entries({ 128: 128, "64k": 65536 }))
    for (const concurrency of [1, 8])
        add(`client/forward/${name}/${concurrency}`, receiving, {
            load: postingClient,
            size,
            command: (context) => [
                "env",
                `NATTER_WEBHOOK_SECRET=whsec_${"A".repeat(32)}`,
                ...cli(context, "forward", "bench.*", context.url, "--concurrency", concurrency),
            ],
            peers: {
                "natter sub": {
                    load: receivingClient,
                    command: (context) => cli(context, "sub", "bench.*", "--json"),
                    message: "}\n",
                },
            },
        });
const subscriber =
    (library) =>
    ({ ports }) => [process.execPath, `${__dirname}/subscriber.js`, library, ports.web];
add("client/natter.js", receiving, {
    command: subscriber("natter.js"),
    message: "received\n",
    perMessage: 1000,
    warmRounds: 30,
    peers: { "nats.js": { command: subscriber("nats.js") } },
});
const publisher =
    (library, window) =>
    ({ ports }) => [process.execPath, `${__dirname}/publisher.js`, library, ports.web, window];
for (const [way, window] of [
    ["websocket", 1],
    ["websocket", 64],
    ["post", 1],
])
    add(`client/natter.js/${way}/${window}`, {
        load: sendingClient,
        measuresClient: true,
        command: publisher(way, window),
        line: (payload) => `${payload}\n`,
        round: 1024,
        perLine: 1024,
        peers: { "nats.js": { command: publisher("nats.js", window) } },
    });

// --- streamed answers

for (const readers of [1, 100])
    add(`answer/${readers}`, {
        load: answers,
        to: "websocket",
        config: 'last_value: [ { subject: "bench.*", history: 20000 } ]',
        readers,
        parts: 2000,
        partsPerSecond: 250,
        warmRounds: 0,
        rounds: 1,
        peers: {},
    });

module.exports = { cases };
