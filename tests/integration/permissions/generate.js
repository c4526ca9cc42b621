"use strict";
// generate: turns a seed into accounts, users and operations, and writes the configuration for them.
//
// A subject has the form TOPIC.PART.ID. Its last token is unique: "m7" in the subject of operation 7, and "r7" in its
// reply subject. Mappings and imports replace only a prefix, so they keep that token.

const { newRandom } = require("../../support/js/random.js");
const { tokenEntry } = require("../../support/js/tokens.js");

const PROTOCOLS = ["nats", "websocket", "leaf", "mqtt", "redis", "http"];
const EPOCHS = 4; // each reload starts an epoch
const OPERATIONS_PER_EPOCH = 1000;
const REVOCATIONS = 240;
const PATHS = ["direct", "direct", "mapping", "mapping", "will", "reply", "service import", "stream import"];

const TOPICS = ["admin", "news", "state", "chat", "jobs", "tasks", "late", "old", "ext", "ask", "svc", "spy"];
const INBOXES = ["_INBOX", "_INBOX", "_INBOX", "_REPLY"];
const SPECIAL = ["_R_", "_INBOXES", "_other", "$JS.ACK", "$JS.FC", "$JS.SNAPSHOT.ACK", "$JSC.R", "$JS.OTHER"];
const CLIENT_GROUPS = ["workers", "mine", "team.a", "team.b"];
const GROUPS = [...CLIENT_GROUPS, "edge"]; // only leaf nodes join "edge", so clients cannot take all their messages
const GROUP_PATTERNS = [...GROUPS, "mine", "team.*", "*", "*.a", ">"];
const INBOX_ENTRIES = ["_INBOX.>", "_INBOX.>", "_INBOX.>", "_R_.>", "_R_.>", ">", "_INBOX._user.>", "_INBOX.*._http"];
const GATEWAY_PREFIX = "_GR_.aaaaaa.bbbbbb.";

const subjectOf = (entry) => entry.split(" ")[0]; // an entry for subscriptions may also name a queue group

function generate(seed) {
    const { below, chance, pick, some } = newRandom(seed);
    const prefix = () => pick(pick([TOPICS, TOPICS, TOPICS, TOPICS, INBOXES, SPECIAL]));
    const pattern = () =>
        chance(0.04) ? pick([">", "*.a.*"]) : `${prefix()}.${pick([">", ">", "a.>", "b.*", "*.*"])}`;

    function newRules() {
        const rules = {};
        if (chance(0.7)) rules.allow = some(2, 9, () => (chance(0.2) ? pick(INBOX_ENTRIES) : pattern()));
        if (!rules.allow || chance(0.4)) rules.deny = some(1, 3, () => pick([pattern(), pattern(), "admin.>"]));
        return rules;
    }

    // Adds entries with queue groups. Many of them repeat the subject of a plain entry, and so restrict its groups.
    function withGroups({ allow, deny }) {
        const entry = () => `${chance(0.7) ? pick(allow ?? [">"]) : pattern()} ${pick(GROUP_PATTERNS)}`;
        const jobs = ["jobs.>", "tasks.>"]
            .filter(() => chance(0.5))
            .flatMap((subject) => [subject, `${subject} ${pick(GROUP_PATTERNS)}`]);
        return {
            allow: allow && [...(chance(0.05) ? [] : [...allow, ...jobs]), ...some(1, 4, entry)],
            deny: chance(0.4) ? [...(deny ?? []), ...some(1, 2, entry)] : deny,
        };
    }

    function newPermissions() {
        const publish = chance(0.15) ? { deny: [">"] } : newRules();
        const subscribe = chance(0.8) ? withGroups(newRules()) : newRules();
        return { publish, subscribe, allow_responses: chance(0.4) };
    }

    function newAccount(name, _, names) {
        const other = () => pick(names.filter((candidate) => candidate !== name));
        const mappings = chance(0.8) ? [{ from: "old", to: pick(["admin", "state", "late", "ask", "news"]) }] : [];
        if (chance(0.2)) mappings.push({ from: "_REPLY.b", to: "admin.b" });
        const imports = [];
        for (const remote of some(0, 2, () => pick(["news", "chat"])))
            imports.push({ kind: "stream", account: other(), remote, local: pick(["ext", "ext", "admin"]) });
        if (chance(0.5))
            imports.push({ kind: "stream", account: other(), remote: pick(["_INBOX", "_INBOX._user"]), local: "spy" });
        if (chance(0.8))
            imports.push({ kind: "service", account: other(), remote: pick(["svc", "svc", "late"]), local: "ask" });
        return { name, mappings, imports, response: pick(["singleton", "stream", "stream"]) };
    }

    const accounts = ["A", "B", "C"].slice(0, 2 + below(2)).map(newAccount);
    const users = [];
    for (const { name: account } of accounts) {
        // The first user may do almost everything, so that every seed has enough traffic.
        const subscribe = { deny: ["admin.b.>", "chat.a.> team.*"] };
        const broad = { publish: { deny: ["admin.>"] }, subscribe, allow_responses: false };
        for (const isEndUser of [false, false, chance(0.3), chance(0.7)]) {
            const isFirst = users.at(-1)?.account !== account;
            const permissions = [isFirst ? broad : newPermissions()];
            while (permissions.length < EPOCHS)
                permissions.push(isFirst || chance(0.5) ? permissions.at(-1) : newPermissions());
            users.push({ name: `u${users.length}`, account, isEndUser, permissions });
        }
    }
    const clients = users.flatMap((user) =>
        PROTOCOLS.filter((protocol) => !(user.isEndUser && protocol === "leaf")).map((protocol) => ({
            name: `${user.name}/${protocol}`,
            user,
            protocol,
            node: below(2),
        })),
    );

    // Returns a subject or a pattern that ends with <last>. Half of them follow an entry of <rules>.
    function newSubject(rules, last) {
        const entry = rules.allow && chance(0.5) ? subjectOf(pick(rules.allow)) : ">";
        const start = /^[^*>]+(?=\.)/.exec(entry)?.[0] ?? prefix();
        return /\.[ab]$/.test(start) ? `${start}.${last}` : `${start}.${pick(["a", "b"])}.${last}`;
    }

    function newOperation(id, epoch) {
        const client = pick(clients);
        const { publish, subscribe } = client.user.permissions[epoch];
        const privateInbox = () => `_INBOX._user.${chance(0.7) ? client.user.name : pick(users).name}`;
        const gateway = () => (chance(client.protocol === "leaf" ? 0.15 : 0.03) ? GATEWAY_PREFIX : "");
        const isEarly = id % OPERATIONS_PER_EPOCH < 200;
        if (chance(isEarly ? 0.6 : 0.05)) {
            // A work queue serves leaf nodes and MQTT clients only while it has no other worker, so "tasks" is theirs.
            const jobs = ["leaf", "mqtt"].includes(client.protocol) && chance(0.7) ? "tasks.>" : "jobs.>";
            if (chance(0.1)) return { id, client, type: "subscribe", pattern: jobs, queue: "workers" };
            const narrow = newSubject(subscribe, pick(["*", ">"]));
            const listed = subjectOf(pick(subscribe.allow ?? [">"]));
            if (client.protocol !== "redis" && chance(0.35)) {
                const isLeaf = client.protocol === "leaf";
                const chosen = pick([narrow, listed, listed, pattern(), isLeaf ? ">" : listed]);
                const queue = isLeaf && chance(0.4) ? "edge" : pick(CLIENT_GROUPS);
                return { id, client, type: "subscribe", pattern: chosen, queue };
            }
            const chosen = pick([narrow, narrow, pattern(), listed, `${privateInbox()}.>`]);
            return { id, client, type: "subscribe", pattern: chosen, wantsHistory: chance(0.3) };
        }

        // The reply subjects that exist are known only at run time, and <choice> then selects one of them.
        const requests = client.protocol === "redis" ? [] : ["request", "request", "request"];
        const type = pick(["publish", "answer", "answer", "forge", ...requests]);
        const operation = { id, client, type, choice: below(8), subject: gateway() + newSubject(publish, `m${id}`) };
        if (type === "publish") operation.isRetained = chance(0.2);
        if (type !== "request" || client.protocol === "http") return operation;
        if (chance(0.1)) return { ...operation, type: pick(["forward", "borrow"]) };
        const reply = pick([
            `${pick(INBOXES)}.${pick(["a", "b"])}.r${id}`,
            `${privateInbox()}.r${id}`,
            `admin.a.r${id}`,
            newSubject(publish, `r${id}`),
            newSubject(publish, `r${id}`),
            newSubject(subscribe, `r${id}`),
        ]);
        return { ...operation, reply: gateway() + reply, ...(chance(0.03) && { subject: reply }) };
    }

    const epochs = Array.from({ length: EPOCHS }, (_, epoch) =>
        Array.from({ length: OPERATIONS_PER_EPOCH }, (_, i) => newOperation(epoch * OPERATIONS_PER_EPOCH + i, epoch)),
    );

    // Half of the users may name the subjects of revocations.js, which is not enough for an end user.
    for (const { publish, subscribe } of users.map((user) => user.permissions.at(-1))) {
        if (chance(0.5)) publish.allow?.push("$SYS.REVOKE.*", "gone.*", "kick.*.*", "ban.*");
        if (chance(0.5)) subscribe.allow?.push("$SYS.REVOKE.*", "seen.*");
    }
    const revocations = Array.from({ length: REVOCATIONS }, (_, i) => ({
        name: `v${i}`,
        client: pick(clients),
        path: pick(PATHS),
    }));
    return { accounts, users, clients, epochs, revocations };
}

// Returns the accounts and users of a node's configuration.
function configOf({ accounts, users }, epoch) {
    // In a "deny" list, a queue group with a dot needs the long form of an entry.
    const inLongForm = (entry) => {
        const [subject, queue] = entry.split(" ");
        return queue?.includes(".") ? { subject, queue } : entry;
    };
    const replacer = (key, value) => (key === "deny" ? value?.map(inLongForm) : value);
    const permissionsOf = (user) => `permissions: ${JSON.stringify(user.permissions[epoch], replacer)}`;
    const userLine = (user) => `{ user: ${user.name}, password: x, ${permissionsOf(user)} }`;
    const importLine = ({ kind, account, remote, local }) =>
        `{ ${kind}: { account: ${account}, subject: "${remote}.>" }, to: "${local}.>" }`;
    const accountBlock = ({ name, mappings, imports, response }, i, _, next = accounts.at(i - 1).name) => `
    ${name} {
        users: [
            { user: backend${name}, password: x }
            ${users
                .filter((user) => user.account === name && !user.isEndUser)
                .map(userLine)
                .join("\n            ")}
        ]
        mappings { ${mappings.map(({ from, to }) => `"${from}.>": "${to}.>"`).join(", ")}
                   "gone.*": "$SYS.REVOKE.{{wildcard(1)}}" }
        imports: [ ${imports.map(importLine).join(", ")}
                   { service: { account: ${next}, subject: "$SYS.*.*" }, to: "kick.*.*" }
                   { stream: { account: ${next}, subject: "$SYS.REVOKE.*" }, to: "seen.*" }
                   { stream: { account: ${next}, subject: "ban.*" }, to: "$SYS.REVOKE.*" } ]
        exports: [ { stream: "news.>" }, { stream: "chat.>" }, { stream: "_INBOX.>" }
                   { service: "$SYS.*.*" }, { stream: "$SYS.REVOKE.*" }, { stream: "ban.*" }
                   { service: "svc.>", response: ${response} }, { service: "late.>", response: ${response} } ]
        last_value: [ "state.>", { subject: "chat.>", history: 5 } ]
        work_queues: [ { subject: "jobs.>", group: workers, max_wait: 100ms, max_work: 1s }
                       { subject: "tasks.>", group: workers, max_wait: 100ms, max_work: 1s }
                       { subject: "late.>", group: absent, max_wait: 100ms, dead_letter: "dead.late" } ]
    }`;
    const tokens = users
        .filter((user) => user.isEndUser)
        .map((user) =>
            tokenEntry(
                `    require { sub: ${user.name} }, account: ${user.account}, revocable: true, ${permissionsOf(user)}
    limits { max_messages_per_second: -1, max_connections: -1 }`,
            ),
        );
    for (const { name } of accounts)
        // the users that revocations.js tries to revoke
        tokens.push(
            tokenEntry(
                `    require { victim: ${name} }, account: ${name}, revocable: true, permissions { subscribe: none }`,
            ),
        );
    return `accounts {${accounts.map(accountBlock).join("")}\n}
authorization { timeout: 45, tokens: [\n${tokens.join("\n")}\n] }`;
}

module.exports = { GROUPS, PROTOCOLS, configOf, generate };
