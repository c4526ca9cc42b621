"use strict";
// Holds random conversations of several clients with mosquitto 2, and with a cluster of three nodes. Each step must
// cause the same packets. The steps avoid only the differences that docs/reference/mqtt.md lists.
//
//     NATTER_BIN=build/release/bin node tests/integration/mqtt/random.test.js 1-200     other seeds than the daily ones

const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const path = require("node:path");
const { test } = require("node:test");
const { decode, encode, open, string } = require("../../support/js/mqtt.js");
const { newFolder, startMember, startProcess, until, writeFile } = require("../../support/harness");

const env = { PATH: `${process.env.PATH}:/usr/sbin` };
const skip = spawnSync("mosquitto", ["-h"], { env }).error !== undefined && "mosquitto is missing";
const [FIRST_SEED, LAST_SEED = FIRST_SEED] = (process.argv[2] ?? "1-4").split("-").map(Number);

// With several shards on a busy machine, a retained message may arrive both live and from another node's store.
if (process.argv[2] === undefined) process.env.NATTER_SHARDS = "1";

const STEPS = 100;
const NODES = 3; // so many clients come first, one at each node. They stay, and hear each will
const DEVICES = 5;
const SHARED = 1000; // subscription identifiers from here on name a group
const BARRIER = "$barrier";
const LEVELS = [
    "a",
    "b",
    "",
    "Living Room",
    " ",
    "*",
    ">",
    "a*",
    ".",
    "x.y",
    "..",
    "%",
    "%20",
    "%2A",
    "~",
    "~20",
    "\\",
    '"',
    "$x",
    "_x",
    "{a}",
    "K\xc3\xbc",
    "\xf0\x9f\x92\xa1",
    "\xc2\xa0",
    "x".repeat(130),
];
const TEXTS = [
    "",
    "a",
    "A",
    " a ",
    "a: b",
    "a=b",
    "%20",
    "~",
    "Nats-Msg-Id",
    "Nats-Trace-Dest",
    "K\xc3\xbc",
    "x".repeat(200),
];
const BINARIES = [...TEXTS, "\0\r\n\xff", "NATS/1.0\r\n\r\n"];
const LONG_TIME = "\0\x01\x86\xa0"; // 100,000 seconds

// --- the steps of a seed ---

function generate(seed) {
    let state = Math.imul(seed, 0x9e3779b1);
    const below = (n) => Math.floor(((state = (Math.imul(state, 1664525) + 1013904223) >>> 0) / 2 ** 32) * n);
    const pick = (items) => items[below(items.length)];
    const some = (count, make) => Array.from({ length: count }, make);
    const maybe = (text) => (below(3) === 0 ? text : "");

    const levels = some(4, () => pick(LEVELS));
    const topics = some(8, () => some(1 + below(3), () => pick(levels)).join("/") || "/");
    const filters = some(10, () => {
        const parts = pick(topics)
            .split("/")
            .map((level) => maybe("+") || level);
        return (below(3) === 0 ? [...parts.slice(0, below(4)), "#"] : parts).join("/");
    });
    const properties = () =>
        maybe("\x01\0") +
        maybe(`\x02${LONG_TIME}`) +
        maybe(`\x03${string(pick(TEXTS))}`) +
        maybe(`\x08${string(pick(topics))}`) +
        maybe(`\x09${string(pick(BINARIES))}`) +
        some(below(4), () => `\x26${string(pick(TEXTS))}${string(pick(TEXTS))}`).join("");
    // mosquitto 2.0.21 loses the retained message of $x when that of $x/a is deleted.
    const message = (topic) => ({
        topic,
        payload: below(8) === 0 ? "" : `${steps.length}${pick(BINARIES)}`,
        qos: below(3),
        retain: below(3) === 0 && topic !== "$x",
        properties: below(2) === 0 ? properties() : "",
    });

    const steps = [];
    const devices = [];
    const connect = (who, id) => {
        const will = below(2) === 0 ? message(pick(topics).replace(/^\$/, "a")) : undefined;
        if (will) topics.push(will.topic);
        const session = will && maybe(`\x11${LONG_TIME}`);
        if (session) will.properties += `\x18${LONG_TIME}`; // its delay
        devices[who] = {
            id,
            level: pick([3, 4, 4, 5, 5, 5]),
            user: pick([undefined, "", "ann"]),
            will,
            groups: new Set(),
            flags: {},
        };
        steps.push({ who, act: "connect", node: below(NODES), properties: session, ...devices[who] });
    };
    // A server may choose the dying member of a group for its own will.
    const leaveGroups = (who) => {
        for (const filter of devices[who].groups) steps.push({ who, act: "unsubscribe", filter });
        devices[who].groups.clear();
    };
    const end = (who, how) => {
        leaveGroups(who);
        steps.push({ who, act: "end", how });
        devices[who] = undefined;
    };
    const publish = (who) => steps.push({ who, act: "publish", ...message(pick(topics)) });
    const subscribe = (who, { level, flags }) => {
        const filter = pick(filters);
        flags[filter] ??= below(4) << 2; // no local, and retain as published
        steps.push({
            who,
            act: "subscribe",
            filter,
            ...(level === 5 && { options: flags[filter] | (below(3) << 4), subscriptionId: pick([undefined, 1, 200]) }),
        });
    };
    const choices = [
        publish,
        publish,
        publish,
        publish,
        publish,
        subscribe,
        subscribe,
        subscribe,
        leaveGroups,
        (who) => steps.push({ who, act: "unsubscribe", filter: pick(filters) }),
        (who, { level }) => end(who, pick(["cut", "cut", "polite", level === 5 ? "with will" : "malformed"])),
        (who, { id, will, groups }) => !will && groups.size === 0 && connect(who, id),
        (who, { level, groups }) => {
            const group = below(3);
            const filter = `$share/${["g", "g.h", "my group"][group]}/${filters[group]}`;
            if (level < 5 || groups.has(filter) || filters[group][0] === "$") return;
            groups.add(filter);
            // Without this option, mosquitto sends retained messages to a group.
            steps.push({ who, act: "subscribe", filter, subscriptionId: SHARED + group, options: 32 });
        },
    ];

    for (let who = 0; who < NODES; who++) {
        steps.push({ who, act: "connect", node: who, level: 5 }, { who, act: "subscribe", filter: "#", options: 8 });
    }
    while (steps.length < STEPS) {
        const who = NODES + below(DEVICES);
        if (devices[who]) pick(choices)(who, devices[who]);
        else connect(who, `${seed} ${steps.length}`);
    }
    devices.forEach((device, who) => device && end(who, "polite"));
    for (const topic of new Set(topics)) steps.push({ who: 0, act: "publish", topic, payload: "", retain: true });
    return steps;
}

// --- one conversation ---

// Returns the properties of a PUBLISH at QoS 0, as pairs. Only user properties have an order.
function propertiesOf(text) {
    let at = 1;
    const integer = (length) => Buffer.from(text.slice(at, (at += length)), "latin1").readUIntBE(0, length);
    const number = () => {
        const low = integer(1);
        return low >= 128 ? low - 128 + 128 * number() : low;
    };
    const binary = () => {
        const length = integer(2);
        return text.slice(at, (at += length));
    };
    const readers = {
        1: () => integer(1),
        2: () => Math.round(integer(4) / 1000),
        11: number,
        38: () => [binary(), binary()],
    };
    const pairs = [];
    number();
    binary();
    for (const end = number() + at; at < end;) {
        const name = integer(1);
        pairs.push([name, (readers[name] ?? binary)()]);
    }
    return pairs.sort(([a], [b]) => a - b);
}

class Conversation {
    clients = new Map();
    heard = [];

    // <addresses> has the arguments of open() for each node.
    constructor(addresses) {
        this.addresses = addresses;
    }

    // Notes the packets of a client, up to the first that has this type or topic.
    async readUntil(who, last) {
        const client = this.clients.get(who);
        for (;;) {
            const text = await client.nextText();
            const { type, topic, payload, retain, codes, code } = decode(text, client.level).value;
            if (type === "publish" && topic !== BARRIER) {
                const isStored = this.step.act === "subscribe"; // and so has no response topic
                const properties =
                    client.level === 5 ? propertiesOf(text).filter(([name]) => !isStored || name !== 8) : [];
                const isShared = properties.some(([name, value]) => name === 11 && value >= SHARED);
                this.heard.push(JSON.stringify([isShared ? "any member" : who, topic, payload, retain, ...properties]));
            } else if (type !== "publish" && type !== "pingresp") {
                this.heard.push(JSON.stringify([who, type, codes ?? (code >= 0x80 ? code : 0)]));
            }
            if ((topic ?? type) === last) return;
        }
    }

    ask(who, packet, answer) {
        this.clients.get(who).write(packet);
        return this.readUntil(who, answer);
    }

    async connect(step) {
        const old = this.clients.get(step.who);
        const client = await open(...this.addresses[step.node]);
        this.clients.set(step.who, client);
        assert.equal((await client.login(step)).code, 0);
        await old?.closed();
        await client.subscribe(BARRIER);
    }

    subscribe(step, level) {
        return this.ask(step.who, encode.subscribe(step.filter, { ...step, level }), "suback");
    }

    unsubscribe({ who, filter }, level) {
        return this.ask(who, encode.unsubscribe(filter, { level }), "unsuback");
    }

    async publish({ who, topic, payload, ...options }) {
        this.clients.get(who).publish(topic, payload, options);
        if (options.qos > 0) await this.readUntil(who, options.qos === 1 ? "puback" : "pubrec");
        if (options.qos === 2) await this.ask(who, encode.pubrel(1), "pubcomp");
    }

    async end({ who, how }) {
        const client = this.clients.get(who);
        this.clients.delete(who);
        if (how === "cut") client.socket.end();
        else client.write({ polite: encode.disconnect(), "with will": encode.disconnect(4), malformed: "\0\0" }[how]);
        await client.closed();
    }

    // Each client has the earlier messages of <who> afterwards.
    async barrier(who) {
        this.clients.get(who).publish(BARRIER, "");
        await Promise.all([...this.clients.keys()].map((each) => this.readUntil(each, BARRIER)));
    }

    // Returns the packets that a step causes. No barrier can follow a will, so it also waits for <count> packets.
    async run(step, count = 0) {
        this.step = step;
        await this[step.act](step, this.clients.get(step.who)?.level);
        await this.barrier(step.act === "end" ? 0 : step.who);
        // After a timeout, the comparison shows what is missing.
        await until(async () => this.heard.length >= count || this.barrier(0)).catch(() => {});
        return this.heard.splice(0).sort();
    }
}

test("random conversations with three nodes equal those with mosquitto", { skip }, async (t) => {
    const socket = [0, { path: path.join(newFolder(), "socket") }];
    startProcess(
        t,
        "mosquitto",
        ["-c", writeFile("mosquitto.conf", `user root\nlistener 0 ${socket[1].path}\nallow_anonymous true\n`)],
        { env },
    );
    const nodes = [];
    while (nodes.length < NODES)
        nodes.push(
            await startMember(
                t,
                "",
                nodes.map((node) => node.routePort),
            ),
        );
    for (const node of nodes)
        await until(async () => (await node.page("varz")).remotes === NODES - 1 && (await node.fetch("readyz")).ok);
    (await until(() => open(...socket))).close();

    for (let seed = FIRST_SEED; seed <= LAST_SEED; seed++) {
        const mosquitto = new Conversation(nodes.map(() => socket));
        const natter = new Conversation(nodes.map((node) => [node.mqttPort]));
        const story = [`seed ${seed}`];
        try {
            for (const step of generate(seed)) {
                story.push(JSON.stringify(step));
                const expected = await mosquitto.run(step);
                assert.deepEqual(await natter.run(step, expected.length), expected);
            }
        } catch (error) {
            console.log(story.join("\n"));
            throw error;
        } finally {
            for (const client of [...mosquitto.clients.values(), ...natter.clients.values()]) client.close();
        }
    }
});
