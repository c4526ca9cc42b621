"use strict";
// Holds the same conversations with mosquitto 2 and with a node. The last test has those that differ on purpose, and
// docs/reference/mqtt.md lists the important ones.

const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const path = require("node:path");
const { test } = require("node:test");
const { encode, open, packet, string } = require("../../support/js/mqtt.js");
const { newFolder, startProcess, startServer, until, writeFile } = require("../../support/harness");

const env = { PATH: `${process.env.PATH}:/usr/sbin` };
const skip = spawnSync("mosquitto", ["-h"], { env }).error !== undefined && "mosquitto is missing";

// Starts both servers until the end of the test. Returns the arguments of open() for each, those of mosquitto first.
async function bothServers(t) {
    const socket = path.join(newFolder(), "socket");
    const conf = writeFile("mosquitto.conf", `user root\nlistener 0 ${socket}\nallow_anonymous true\n`);
    startProcess(t, "mosquitto", ["-c", conf], { env });
    const node = await startServer({
        stopAfter: t,
        config: ({ mqttPort }) => `mqtt { listen: "127.0.0.1:${mqttPort}", authorization { timeout: 45 } }`,
    });
    const addresses = [[0, { path: socket }], [node.mqttPort]];
    for (const address of addresses) (await until(() => open(...address))).close();
    return addresses;
}

function describe({ type, topic, payload, retain, qos, subscriptionId, id, code, codes, hasSession }) {
    const words =
        type === "publish"
            ? [`${topic}=${payload}`, retain && "retained", qos && `qos${qos}`, subscriptionId && `#${subscriptionId}`]
            : [type, ...(codes?.length ? codes : [id ?? code]).map((n) => n?.toString(16)), hasSession && "session"];
    return words.filter(Boolean).join(" ");
}

// Sends each step, and waits for all that it causes. A server may send messages before or after an acknowledgement, so
// the packets of a step are sorted. Returns the steps with ' | ' between them.
async function talk(address, level, steps) {
    const client = Object.assign(await open(...address), { level });
    const transcript = [];
    for (const step of steps) {
        const packets = [];
        client.write(step + encode.pingreq());
        try {
            for (let next; (next = await client.next()).type !== "pingresp";) packets.push(describe(next));
            packets.push(...(await client.sync()).map(describe));
        } catch (error) {
            if (!client.isClosed) throw error;
            // Whether a client of MQTT 5 learns a reason depends on the version of mosquitto.
            return [
                ...transcript,
                [...packets.filter((text) => !text.startsWith("disconnect")), "closed"].join(", "),
            ].join(" | ");
        }
        transcript.push(packets.sort().join(", "));
    }
    client.disconnect();
    await client.closed();
    return transcript.join(" | ");
}

// Returns functions that make the packets of one version.
const packetsOf = (level) => ({
    level,
    hello: (options) => encode.connect({ level, id: "device", ...options }),
    pub: (topic, payload = "x", options = {}) => encode.publish(topic, payload, { level, ...options }),
    sub: (filters, options) => encode.subscribe(filters, { level, ...options }),
    unsub: (filters) => encode.unsubscribe(filters, { level }),
});

const retain = true;
const TOPICS = [
    "foo",
    "foo/",
    "/foo",
    "foo/bar",
    "foo//bar",
    "foo/bar/baz",
    "foo.bar",
    "/",
    "..",
    "a/.b",
    "$x/foo",
    "K\xc3\xbc",
    "a*",
];
const FILTERS = [
    ...TOPICS,
    "#",
    "+",
    "+/#",
    "+/+",
    "/#",
    "/+",
    "foo/#",
    "foo/+",
    "foo//#",
    "+/foo",
    "foo/+/bar",
    "$x/#",
];

// These follow a CONNECT.
const conversations = ({ level, hello, pub, sub, unsub }) => ({
    filters: FILTERS.flatMap((filter) => [sub(filter), TOPICS.map((topic) => pub(topic)).join(""), unsub(filter)]),
    payloads: [
        sub("a"),
        ...["", "\0\r\n\xff", "x".repeat(124), "x".repeat(125), "x".repeat(200_000)].map((text) => pub("a", text)),
    ],
    "QoS 1": [sub("a"), pub("a", "x", { qos: 1, id: 258 }), pub("a", "x", { qos: 1, id: 258, dup: true })],
    "QoS 2": [
        sub("a"),
        pub("a", "x", { qos: 2 }) + pub("a", "x", { qos: 2, dup: true }) + encode.pubrel(1),
        pub("a", "y", { qos: 2 }) + encode.pubrel(1),
        encode.pubrel(9),
    ],
    "overlapping filters": [
        sub(["o", "o/#", "+", "o/+"]),
        pub("o"),
        pub("o/a"),
        unsub("+"),
        pub("o"),
        unsub("o/#"),
        pub("o"),
        pub("o/a"),
    ],
    "same filter twice": [sub("a"), sub("a"), pub("a"), unsub(["a", "b"]), pub("a"), unsub("a")],
    retained: [
        pub("r", "1", { retain }),
        pub("r/a", "2", { retain }),
        pub("r/a", "3", { retain }),
        pub("r/a", "4"),
        sub("r/#"),
        sub("r/#"),
        pub("r", "5", { retain }),
        pub("r/a", "", { retain }),
        sub("r/#"),
        pub("r", "", { retain }),
        sub("r/#"),
    ],
    shared: [sub("$share/g/s"), pub("s"), unsub("$share/g/s"), pub("s")],
    disconnect: [encode.disconnect()],
    "id 0": [pub("a", "x", { qos: 1, id: 0 })],
    "QoS 3": [pub("a", "x", { qos: 3 })],
    "QoS 3 in a filter": [sub("a", { options: 3 })],
    "wildcard in a topic": [pub("a/+")],
    "empty topic": [pub("")],
    "not UTF-8": [pub("\xff")],
    "control character": [pub("a\tb")],
    noncharacter: [pub("a\xef\xbf\xbf")],
    NUL: [sub("a\0")],
    "topic longer than its packet": [packet(0x30, "\0\x09a")],
    "length of five bytes": ["\x30\x80\x80\x80\x80\x01"],
    "type 0": [packet(0)],
    ...(level > 3 && { "no filter": [sub([])], "wrong flags": [`\x80${sub("a").slice(1)}`] }),
    ...(level < 5 && { "second CONNECT": [hello()] }),
    ...(level === 5 && {
        "no local": [sub("a", { options: 4 }), pub("a")],
        "retain as published": [
            sub("p", { options: 8 }),
            pub("p", "1", { retain }),
            pub("p"),
            pub("p", "", { retain }),
        ],
        "retain handling": [
            pub("h", "1", { retain }),
            sub("h", { options: 16 }),
            sub("h", { options: 16 }),
            unsub("h"),
            sub("h", { options: 32 }),
            pub("h", "", { retain }),
        ],
        identifiers: [
            sub("a/+", { subscriptionId: 1 }),
            sub("a/#", { subscriptionId: 268_435_455 }),
            pub("a/b"),
            pub("a"),
        ],
    }),
});

for (const level of [3, 4, 5]) {
    test(`a client of level ${level} gets the answers and messages that mosquitto sends`, { skip }, async (t) => {
        const [mosquitto, natter] = await bothServers(t);
        for (const [name, steps] of Object.entries(conversations(packetsOf(level)))) {
            const run = async (address) => [
                name,
                ...(await talk(address, level, [packetsOf(level).hello(), ...steps])).split(" | "),
            ];
            assert.deepEqual(await run(natter), await run(mosquitto));
        }
    });
}

const [v3, v4, v5] = [3, 4, 5].map(packetsOf);

test("CONNECT gets the answer of mosquitto", { skip }, async (t) => {
    const [mosquitto, natter] = await bothServers(t);
    const withFlags = (flags) => packet(0x10, `${string("MQTT")}\x04${flags}\0\0${string("a")}`);
    for (const step of [
        v4.hello({ id: "" }),
        v4.hello({ id: "", clean: false }),
        v4.hello({ id: "a b.*>" }),
        v4.hello({ level: 6 }),
        v4.hello({ user: "" }),
        v4.hello({ password: "x" }),
        v4.hello({ user: "a", password: "\0\xff" }),
        v4.hello({ will: { topic: "#", payload: "" } }),
        v4.hello({ will: { topic: "w", payload: "", qos: 3 } }),
        withFlags("\x03"),
        v4.pub("a"),
        "GET / HTTP/1.1\r\n\r\n".repeat(9),
    ]) {
        assert.equal(await talk(natter, 4, [step]), await talk(mosquitto, 4, [step]), JSON.stringify(step));
    }
});

test("both publish a will after the same ends of a connection", { skip }, async (t) => {
    const ends = {
        killed: (c) => c.close(),
        broken: (c) => c.write(packet(0)),
        polite: (c) => c.disconnect(),
        asked: (c) => c.disconnect(4),
    };
    for (const address of await bothServers(t)) {
        const watcher = await open(...address);
        await watcher.login({ id: "watcher" });
        await watcher.subscribe("will");
        for (const [name, end] of Object.entries(ends)) {
            const device = await open(...address);
            await device.login({ level: 5, id: name, will: { topic: "will", payload: name } });
            end(device);
            await device.closed();
            if (name !== "polite") assert.equal((await watcher.next()).payload, name);
        }
        watcher.close();
    }
});

// Each row has the packets of a version, the steps after CONNECT, and how the transcripts of mosquitto and natter end.
const differences = {
    "QoS of a subscription": [
        v4,
        [v4.sub("a", { options: 1 }), v4.pub("a", "x", { qos: 1 })],
        "suback 1 | a=x qos1, puback 1",
        "suback 0 | a=x, puback 1",
    ],
    "time of a message at QoS 2": [
        v4,
        [v4.sub("a"), v4.pub("a", "x", { qos: 2 }), encode.pubrel(1)],
        "pubrec 1 | a=x, pubcomp 1",
        "a=x, pubrec 1 | pubcomp 1",
    ],
    "reserved filter": [v4, [v4.sub(["a b", ">", "$MQTT/a", "a"])], "suback 0 0 0 0", "suback 0 0 80 0"],
    "one group with two filters": [v5, [v5.sub(["$share/g/a", "$share/g/+"]), v5.pub("a")], "| a=x, a=x", "| a=x"],
    "invalid filter": [v4, [v4.sub(["a/#/b", "a"])], "closed", "suback 80 0"],
    "no filter in MQTT 3.1": [v3, [v3.sub([])], "suback 1", "closed"],
    "topic alias": [
        v5,
        [v5.pub("a", "x", { properties: "\x23\0\x01" }), v5.pub("", "x", { qos: 1, properties: "\x23\0\x01" })],
        "puback 1",
        "closed",
    ],
};

test("the differences from mosquitto are the documented ones", { skip }, async (t) => {
    const addresses = await bothServers(t);
    const both = async (run) => [await run(addresses[0]), await run(addresses[1])];
    for (const [name, [{ level, hello }, steps, ...expected]] of Object.entries(differences)) {
        const found = await both((address) => talk(address, level, [hello(), ...steps]));
        assert.deepEqual([name, ...found.map((text, i) => text.slice(-expected[i].length))], [name, ...expected]);
    }
    const stays = v4.hello({ clean: false });
    await both((address) => talk(address, 4, [stays, v4.sub("a")]));
    assert.deepEqual(await both((address) => talk(address, 4, [stays, v4.pub("a")])), [
        "connack 0 session | a=x",
        "connack 0 | ",
    ]);

    const hasContentType = await both(async (address) => {
        const client = await open(...address);
        await client.login({ level: 5 });
        await client.subscribe("a");
        client.publish("a", "x", { properties: `\x03${string("text/plain")}` });
        return (await client.nextText().finally(() => client.close())).includes("text/plain");
    });
    assert.deepEqual(hasContentType, [true, true]);

    const willsAfterTakeover = await both(async (address) => {
        const [watcher, old, young] = [await open(...address), await open(...address), await open(...address)];
        await watcher.login();
        await watcher.subscribe("will");
        await old.login({ id: "twice", will: { topic: "will", payload: "gone" } });
        await young.login({ id: "twice" });
        await old.closed();
        young.publish("will", "back");
        return (await watcher.next().finally(() => [watcher, young].forEach((client) => client.close()))).payload;
    });
    assert.deepEqual(willsAfterTakeover, ["gone", "back"]);
});
