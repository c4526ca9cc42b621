"use strict";
// generate: turns a seed into a scenario. A scenario is plain JSON, so that it can be shrunk, saved and replayed:
//
//     nodes        the names of the cluster's nodes. With <hasLeaf>, there is also the node "leaf"
//     bareNode     a node without last_value rules, if any
//     hasLanes     the shards of the nodes have lanes. No channel has a store then, because that would rule them out
//     hasTenants   the key of each message names a tenant
//     channels     { name, store, queues, sharedAs }: the features that meet on the subjects NAME.>
//     publishers   { name, protocol, user, node }
//     readers      the same, with a <role> and a <channel>
//     rounds       { threads, traces, answers, holdsJobs }. The threads, each a list of steps, race the answers

const { newRandom } = require("../../support/js/random.js");
const { WHOLE_HISTORY } = require("./config.js");

const ROUNDS = 5;
const THREADS = 4;
const STEPS_PER_THREAD = 7;
const SEEDS_PER_LANE_SEED = 12;
const KEYS = ["k0", "k1", "k2", "k3"];

// The drivers that publish, and what each can send.
const PUBLISHERS = {
    nats: { hasHeaders: true, hasReplies: true },
    verbose: { hasHeaders: true, hasReplies: true },
    websocket: { hasHeaders: true, hasReplies: true },
    acknowledged: { hasHeaders: true },
    javascript: { hasHeaders: true },
    javascript_backend: { hasHeaders: true },
    cli: { hasHeaders: true },
    http: { hasHeaders: true, sendsOversized: true },
    mqtt: { sendsOversized: true },
    mqtt3: { sendsOversized: true },
    redis: { sendsOversized: true },
};

// The drivers that can take each role of a reader.
const READERS = {
    plain: ["nats", "websocket", "mqtt", "mqtt3", "redis"],
    resumable: ["nats", "http", "javascript", "forwarder"],
    member: ["nats", "websocket", "mqtt", "mqtt3", "http"], // of a plain queue group
    worker: ["nats", "websocket", "javascript"],
    counter: ["nats"], // watches the number of values
};

// Excludes the combinations for which the manual promises nothing.
function mayPublish({ bareNode }, { user, node }, { store, sharedAs }) {
    if (user === "partner" && sharedAs !== "service") return false;
    if (node === bareNode) return !store || store.isUneven === true;
    return !(node === "leaf" && store?.kind === "presence");
}

class Generator {
    freshKeys = 0;

    constructor(seed) {
        Object.assign(this, newRandom(seed));
        const hasLanes = seed % SEEDS_PER_LANE_SEED === 0;
        const nodes = ["n0", "n1", "n2"].slice(0, this.pick(hasLanes ? [2, 3] : [1, 2, 2, 3, 3]));
        const bareNode = nodes.length > 1 && !hasLanes && this.chance(0.15) ? nodes.at(-1) : undefined;
        this.scenario = {
            nodes,
            bareNode,
            hasLeaf: this.chance(0.35),
            hasLanes,
            shards: hasLanes ? 4 : this.pick([1, 4]),
            delayMs: this.pick([0, 0, 1, 5]),
            hasTenants: seed % 2 === 1 || seed % 24 === 0,
        };
        this.ruledNodes = nodes.filter((node) => node !== bareNode);
        this.isRollingRestart = this.ruledNodes.length > 1 && this.chance(0.12);
        this.allNodes = this.scenario.hasLeaf ? [...nodes, "leaf"] : nodes;
        this.storingNodes = this.allNodes.filter((node) => node !== bareNode);
    }

    newStore(kind) {
        if (!kind) return undefined;
        const isTight = kind !== "versioned" && this.chance(0.25); // an evicted value leaves no version
        const lengths = { value: [undefined, 1], history: [2, 5, WHOLE_HISTORY] }[kind];
        return { kind, isTight, history: lengths && this.pick(lengths) };
    }

    // Every scenario has a queue that fills and a plain channel, and without lanes also a whole history and versions.
    addChannels() {
        const { chance, pick, scenario } = this;
        const anyStore = () => this.newStore(pick([undefined, "value", "history", "history", "versioned", "presence"]));
        const [tight, roomy] = [
            { group: "tight", isTight: true },
            { group: "roomy", isTight: false },
        ];
        const anyQueues = () => pick([[], [], [], [], [], [roomy], [tight], [tight, roomy]]);
        const channels = [
            { store: { kind: "history", history: WHOLE_HISTORY, isTight: false }, queues: anyQueues() },
            { store: this.newStore("versioned"), queues: anyQueues() },
            { store: chance(0.4) ? undefined : anyStore(), queues: pick([[tight], [tight], [tight, roomy]]) },
            { store: this.newStore(pick(["value", "history", "presence"])), queues: anyQueues() },
            { store: anyStore(), queues: anyQueues() },
        ];
        // Ids must outlive both a rolling restart and the messages that a store has trimmed.
        if (this.isRollingRestart) channels[3].store = pick([{ kind: "value" }, { kind: "history", history: 2 }]);
        // A bare node publishes to this history, although it does not have the rule.
        if (scenario.bareNode) channels[4].store = { ...this.newStore("history"), isUneven: true };
        if (scenario.hasLanes) for (const channel of channels) delete channel.store;
        const share = ({ store }) => (store?.kind === "presence" ? undefined : pick([undefined, "service", "stream"]));
        scenario.channels = channels.map((channel, i) => ({ name: `c${i}`, ...channel, sharedAs: share(channel) }));
        this.busyChannels = [...scenario.channels];
        scenario.channels.push({ name: "quiet", queues: [] }); // has only the subscribers of joinAndPublish()
    }

    addPublishers() {
        const { pick, scenario } = this;
        const protocols = Object.keys(PUBLISHERS);
        const add = (protocol, user, nodes) =>
            scenario.publishers.push({ name: `p${scenario.publishers.length}`, protocol, user, node: pick(nodes) });
        scenario.publishers = [];
        for (const protocol of protocols) add(protocol, "backend", this.ruledNodes);
        this.regulars = [...scenario.publishers];
        const arena = this.chance(0.5) ? [pick(this.ruledNodes)] : this.ruledNodes;
        for (let i = 0; i < THREADS; i++) add("nats", "backend", arena);
        this.racers = scenario.publishers.slice(-THREADS);
        for (const node of this.allNodes) add("http", "backend", [node]);
        for (const user of ["backend", "backend", "backend", "guest", "guest", "hasty", "hasty"])
            add(pick(protocols), user, this.allNodes);
        for (const protocol of [pick(protocols), pick(protocols)]) add(protocol, "partner", scenario.nodes);
        for (const protocol of ["websocket", pick(["javascript", "http", "mqtt"])])
            add(protocol, "ann", scenario.nodes);
    }

    addReader(role, { name: channel }, nodes, more = {}) {
        const { readers } = this.scenario;
        const protocol = this.pick(READERS[role]);
        readers.push({
            name: `r${readers.length}`,
            role,
            channel,
            protocol,
            user: "backend",
            node: this.pick(nodes),
            ...more,
        });
        return readers.at(-1);
    }

    addReaders() {
        const { chance, pick, scenario, busyChannels, allNodes, storingNodes } = this;
        scenario.readers = [];
        for (const protocol of READERS.plain) this.addReader("plain", pick(busyChannels), allNodes, { protocol });
        for (const protocol of scenario.hasLanes ? [] : READERS.resumable)
            this.addReader("resumable", busyChannels[0], storingNodes, { protocol });
        for (const [i, channel] of busyChannels.entries()) {
            this.addReader("plain", channel, storingNodes, { protocol: "nats" });
            if (channel.sharedAs === "stream") this.addReader("plain", channel, scenario.nodes, { user: "partner" });
            if (channel.store?.kind === "history") this.addReader("resumable", channel, storingNodes);
            if (channel.store && chance(0.3)) this.addReader("counter", channel, this.ruledNodes);
            const groups = i === 0 || chance(0.3) ? [["member", "team"]] : [];
            for (const [role, group] of [...groups, ...channel.queues.map(({ group }) => ["worker", group])]) {
                for (let count = pick([1, 2]); count > 0; count--)
                    this.addReader(role, channel, role === "worker" ? scenario.nodes : allNodes, { group });
            }
        }
    }

    // <lag> makes a version older than the latest one. A message without it has no version.
    newMessage({ protocol, user }, { store, queues }, key) {
        const { chance, pick } = this;
        const { hasHeaders, hasReplies, sendsOversized } = PUBLISHERS[protocol];
        const paths = { presence: [], versioned: ["mapping"] }[store?.kind] ?? ["mapping", "weighted"];
        const path = user === "partner" ? "import" : chance(0.3) ? pick(["direct", ...paths]) : "direct";
        const size =
            sendsOversized && chance(0.02) ? "oversized" : chance(0.8) ? "small" : pick(["medium", "medium", "large"]);
        const message = { key, path, size };
        if (hasHeaders && chance(0.6)) message.hasId = true;
        if (hasHeaders && store?.kind === "versioned" && chance(0.95))
            message.lag = chance(0.85) ? 0 : pick([1, 2, 20]);
        if (hasReplies && user === "ann" && queues.length === 0 && store?.kind !== "presence" && chance(0.4))
            message.hasReply = true;
        if (protocol.startsWith("mqtt") && size === "oversized" && chance(0.7))
            Object.assign(message, { qos: 0, isRetained: true });
        return message;
    }

    publish(publisher, channel, messages) {
        return { type: "publish", publisher: publisher.name, channel: channel.name, messages };
    }

    posterAt(node) {
        return this.scenario.publishers.find((publisher) => publisher.protocol === "http" && publisher.node === node);
    }

    // A small message that only a full store or queue can refuse.
    publishOne(publisher, channel, key, more = {}) {
        const version = channel.store?.kind === "versioned" && { lag: 0 };
        return this.publish(publisher, channel, [{ key, path: "direct", size: "small", ...version, ...more }]);
    }

    // Half of the messages of a round go to its focus, so that they race, and fill stores and queues.
    publishSome(focus) {
        const { chance, pick, scenario } = this;
        const isFocused = chance(0.5);
        const channel = isFocused ? focus : pick(this.busyChannels);
        const publisher = pick(scenario.publishers.filter((candidate) => mayPublish(scenario, candidate, channel)));
        const length = publisher.protocol === "cli" ? 1 : pick([1, 1, 1, 1, 2, 4, isFocused ? 20 : 6]);
        const newMessage = () => this.newMessage(publisher, channel, isFocused && chance(0.7) ? KEYS[0] : pick(KEYS));
        return [this.publish(publisher, channel, Array.from({ length }, newMessage))];
    }

    // Which messages were refused is known only at run time, and <choice> then selects one.
    retry(focus) {
        const { name } = this.pick(this.scenario.publishers.filter(({ protocol }) => PUBLISHERS[protocol].hasHeaders));
        return [
            {
                type: "retry",
                publisher: name,
                channel: this.chance(0.5) ? focus.name : undefined,
                wantsRefused: this.chance(0.5),
                choice: this.below(this.pick([2, 1000])),
            },
        ];
    }

    joinAndPublish() {
        const { pick, scenario } = this;
        const [channel, key] = [scenario.channels.at(-1), `f${this.freshKeys++}`];
        const protocol = pick([...READERS.plain, "http", "javascript"]); // each can tell when it is subscribed
        const reader = this.addReader("plain", channel, scenario.nodes, { protocol, key, isLate: true });
        return [{ type: "join", reader: reader.name }, this.publishOne(pick(this.regulars), channel, key)];
    }

    // The reader misses a message. A resumable one comes back at any node of its side.
    reconnect() {
        const reader = this.pick(
            this.scenario.readers.filter(({ role, isLate }) => role === "resumable" || (role === "plain" && !isLate)),
        );
        const node = reader.role === "resumable" && reader.node !== "leaf" ? this.pick(this.ruledNodes) : reader.node;
        const channel = this.busyChannels.find(({ name }) => name === reader.channel);
        const poster = this.posterAt(channel.store?.isUneven ? this.scenario.bareNode : this.pick(this.ruledNodes));
        return [
            { type: "leave", reader: reader.name },
            this.publishOne(poster, channel, this.pick(KEYS)),
            { type: "join", reader: reader.name, node },
        ];
    }

    publishAndRead() {
        const { pick } = this;
        const [channel, node] = [pick(this.busyChannels.filter(({ store }) => store)), pick(this.ruledNodes)];
        return [
            this.publishOne(this.posterAt(node), channel, `f${this.freshKeys++}`),
            { type: "read", channel: channel.name, node },
        ];
    }

    disconnect() {
        return [{ type: "disconnect", publisher: this.pick(this.scenario.publishers).name }];
    }

    newThread(focus) {
        const kinds = [
            ...Array(11).fill(this.publishSome),
            ...Array(5).fill(this.retry),
            ...[this.joinAndPublish, this.reconnect, this.reconnect],
            ...(this.scenario.hasLanes ? [] : [this.publishAndRead]),
            this.disconnect,
        ];
        return Array.from({ length: STEPS_PER_THREAD }, () => this.pick(kinds).call(this, focus)).flat();
    }

    // Stored messages survive a restart only if another node has the rules.
    newEvent() {
        const { pick, scenario, ruledNodes } = this;
        const node = pick(ruledNodes);
        const events = [
            { type: "reload" },
            { type: "pause", node: pick(this.allNodes), ms: pick([30, 30, 300, 1200]) },
        ];
        if (ruledNodes.length > 1) events.push({ type: "kill", node }, { type: "drain", node });
        if (scenario.nodes.length > 1)
            events.push({ type: "cut", nodes: [node, pick(scenario.nodes.filter((other) => other !== node))] });
        if (scenario.hasLeaf) events.push({ type: "cut", nodes: ["leaf"] });
        return pick(events);
    }

    // A trace of a new message or of a retry, which HTTP then publishes.
    newTrace() {
        const { chance, pick } = this;
        const channel = pick(this.busyChannels);
        const user = pick(["backend", "backend", "guest", channel.sharedAs === "service" ? "partner" : "backend"]);
        const publisher = { protocol: "cli", user, node: pick(this.ruledNodes) };
        const message = this.newMessage(publisher, channel, pick(KEYS));
        if ("lag" in message && chance(0.5)) message.lag = 20;
        return {
            user,
            node: publisher.node,
            channel: channel.name,
            message,
            choice: chance(0.4) ? this.below(1000) : undefined,
        };
    }

    // Bursts to one subject. All threads begin with them, so that they reach the shards together.
    race(channel, thread) {
        const racer = this.racers[thread];
        const [message] = this.publishOne(racer, channel, KEYS[0]).messages;
        return Array.from({ length: 3 }, () =>
            this.publish(
                racer,
                channel,
                Array.from({ length: 8 }, () => ({ ...message })),
            ),
        );
    }

    newRound(focus = this.pick(this.busyChannels)) {
        const isRace = this.chance(focus.store?.kind === "versioned" ? 0.8 : 0.15);
        const threads = Array.from({ length: THREADS }, (_, i) => [
            ...(isRace ? this.race(focus, i) : []),
            ...this.newThread(focus),
        ]);
        const answer = { parts: this.pick([3, 10, 30]), isLarge: this.chance(0.2), isStopped: this.chance(0.3) };
        const answers = this.scenario.hasLanes ? [] : [answer]; // an answer needs a store
        return { threads, traces: [this.newTrace()], answers, holdsJobs: this.chance(0.8) };
    }

    // The first round has no event, and a thread that makes sure of the traffic that traffic.js requires.
    firstRound(focus) {
        const { regulars, busyChannels } = this;
        const [history, versioned] = busyChannels;
        const http = regulars.find(({ protocol }) => protocol === "http");
        const opening = [
            ...regulars.map((publisher) => this.publishOne(publisher, this.scenario.channels.at(-1), KEYS[0])),
            ...busyChannels.map((channel) => this.publishOne(http, channel, `f${this.freshKeys++}`)),
            ...KEYS.flatMap((key) => [
                this.publishOne(http, history, key, { hasId: true }),
                { type: "retry", publisher: http.name, channel: history.name, choice: 0 },
                this.publish(http, versioned, [{ key, path: "direct", size: "small" }]),
            ]),
        ];
        const round = this.newRound(focus);
        return { ...round, threads: [...round.threads, opening] };
    }

    // Begins with messages that the store trims at once, and retries them in the last round.
    addOldestIds(rounds, channel) {
        const posters = this.ruledNodes.map((node) => this.posterAt(node));
        const publishAll = (more) => posters.map((poster) => this.publishOne(poster, channel, KEYS[0], more));
        const retry = ({ name }, i) => ({ type: "retry", publisher: name, channel: channel.name, choice: -1 - i });
        rounds.unshift({ threads: [[...publishAll({ hasId: true }), ...publishAll()]], traces: [] });
        rounds.at(-1).threads.push(posters.map(retry)); // a negative choice counts from the oldest message
    }

    addRounds() {
        const { below, chance, ruledNodes, isRollingRestart } = this;
        const focus = isRollingRestart ? this.busyChannels[3] : undefined;
        const rounds = [this.firstRound(focus), ...Array.from({ length: ROUNDS - 1 }, () => this.newRound(focus))];
        for (const [i, { threads }] of rounds.slice(1).entries()) {
            const restart = i < ruledNodes.length && { type: "drain", node: ruledNodes[i] };
            const event = isRollingRestart ? restart : chance(0.5) && this.newEvent();
            if (event) threads[0].splice(below(threads[0].length / 2), 0, event);
        }
        if (isRollingRestart) this.addOldestIds(rounds, focus);
        this.scenario.rounds = rounds;
    }
}

function generate(seed) {
    const generator = new Generator(seed);
    generator.addChannels();
    generator.addPublishers();
    generator.addReaders();
    generator.addRounds();
    return generator.scenario;
}

module.exports = { PUBLISHERS, READERS, generate, mayPublish };
