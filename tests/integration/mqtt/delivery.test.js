"use strict";
// Subscriptions of MQTT clients, and each way on which a message reaches them.

const { describe, it } = require("node:test");
const assert = require("node:assert/strict");
const mqtt = require("../../support/js/mqtt.js");
const { delayingProxy, freePort, joinRaw, startNode, until } = require("../../support/harness");

const [NO_LOCAL, KEEP_FLAG, IF_NEW, NO_RETAINED] = [0x04, 0x08, 0x10, 0x20];
const takesAtMost = (bytes) => ({ level: 5, properties: `\x27\0\0${String.fromCharCode(bytes >> 8, bytes & 255)}` });

// Starts a node. Each user's password is its name.
async function mqttNode(t, options = "") {
    const node = await startNode(
        ({ mqttPort }) => `mqtt { listen: "127.0.0.1:${mqttPort}", authorization { timeout: 45 } }\n${options}`,
    );
    const sockets = [];
    t.after(() => {
        sockets.forEach((socket) => socket.destroy());
        return node.stop();
    });
    node.device = async (more = {}) => {
        const device = await mqtt.connect(node.mqttPort, { password: more.user, ...more });
        sockets.push(device.socket);
        return device;
    };
    node.nats = async (user) => {
        const socket = await joinRaw(node.port, { headers: true, user, pass: user }, "", { answersPings: false });
        sockets.push(socket);
        return socket;
    };
    return node;
}

const pub = (subject, payload, reply = "") =>
    `PUB ${subject} ${reply && `${reply} `}${payload.length}\r\n${payload}\r\n`;
function hpub(subject, header, payload, reply = "") {
    const head = `NATS/1.0\r\n${header}\r\n\r\n`;
    return `HPUB ${subject} ${reply && `${reply} `}${head.length} ${head.length + payload.length}\r\n${head}${payload}\r\n`;
}

// Returns the next messages as "topic payload", with " retained" and " #id" if they have these.
async function take(device, count) {
    const texts = [];
    while (texts.length < count) {
        const { type, topic, payload, retain, subscriptionId: id } = await device.next();
        texts.push(type !== "publish" ? type : `${topic} ${payload}${retain ? " retained" : ""}${id ? ` #${id}` : ""}`);
    }
    return texts;
}

describe("filters", () => {
    it("match as MQTT says, and skip subjects that are no topics", async (t) => {
        const node = await mqttNode(t);
        const nats = await node.nats();
        const expected = {
            "foo/#": ["foo", "foo/", "foo/a/b"],
            "foo/+": ["foo/"],
            "+/#": ["foo", "foo/", "foo/a/b", "a.b"],
            "#": ["foo", "foo/", "foo/a/b", "a.b"],
            "$x/#": ["$x/y"],
            "a.b": ["a.b"],
        };
        const devices = {};
        for (const filter of Object.keys(expected)) {
            devices[filter] = await node.device();
            assert.deepEqual(await devices[filter].subscribe([filter, "$end"], { options: 1 }), [0, 0]);
        }
        await nats.ask(
            ["foo", "foo./", "foo.a.b", "$x.y", "a//b", "foo.a+", "foo.#", "foo.\xff", "/", "$end"]
                .map((s) => pub(s, ""))
                .join(""),
        );
        for (const [filter, topics] of Object.entries(expected)) {
            assert.deepEqual(
                await take(devices[filter], topics.length + 1),
                [...topics, "$end"].map((topic) => `${topic} `),
                filter,
            );
        }
    });

    it("fail one by one", async (t) => {
        const node = await mqttNode(
            t,
            `max_subscriptions: 4, authorization { timeout: 45, users: [
            { user: a, password: a, permissions { subscribe { allow: [ "ok.>", "b", "b.>", "c" ], deny: ok.secret } } } ] }`,
        );
        const filters = [
            "ok/#",
            "no",
            "c/#",
            "ok/a+",
            "ok/#/a",
            `ok/${"x".repeat(5000)}`,
            "$share/_sys_/c",
            "ok/1",
            "ok/2",
            "b/#",
            "c",
            "b",
        ];
        const [old, device, nats] = [
            await node.device({ user: "a" }),
            await node.device({ user: "a", level: 5 }),
            await node.nats("a"),
        ];
        assert.deepEqual(await old.subscribe(filters), [0, 128, 128, 128, 128, 128, 128, 0, 0, 128, 0, 128]);
        assert.deepEqual(await device.subscribe(filters), [0, 0x87, 0x87, 0x8f, 0x8f, 0x8f, 0x87, 0, 0, 0x97, 0, 0x97]);
        await nats.ask(["ok", "ok.secret", "b.x", "ok.x"].map((subject) => pub(subject, "1")).join(""));
        assert.deepEqual(await take(device, 1), ["ok/x 1"]);
    });

    it("end with UNSUBSCRIBE, both parts of them", async (t) => {
        const device = await (await mqttNode(t)).device({ level: 5 });
        await device.subscribe(["a/#", "b/#"]);
        assert.deepEqual(await device.unsubscribe(["b/##", "a/#", "a/#", "b"]), [0x11, 0, 0x11, 0x11]);
        for (const topic of ["a", "a/x", "b"]) device.publish(topic, "1");
        assert.deepEqual(await take(device, 1), ["b 1"]);
    });

    it("may be thousands in a packet", async (t) => {
        const node = await mqttNode(t);
        const device = await node.device({ level: 5 });
        const filters = Array.from({ length: 20000 }, (_, i) => `f/${i}/#`);
        device.write(mqtt.encode.subscribe(filters, { level: 5 }) + mqtt.encode.publish("f/19999", "1", { level: 5 }));
        assert.deepEqual(
            (await device.next()).codes,
            filters.map(() => 0),
        );
        assert.deepEqual(await take(device, 1), ["f/19999 1"]);
        assert.deepEqual(
            await device.unsubscribe(filters),
            filters.map(() => 0),
        );
        assert.equal((await node.page("connz")).connections[0].subscriptions, 0);
    });

    it("are replaced without a gap or a second copy", async (t) => {
        const node = await mqttNode(t);
        const [device, nats] = [await node.device({ level: 5 }), await node.nats()];
        await device.subscribe("a", { subscriptionId: 1 });
        for (let i = 0; i < 100; i++) {
            nats.write(pub("a", `${i}`));
            await device.write(mqtt.encode.subscribe("a", { level: 5, subscriptionId: 2 }));
        }
        const payloads = (await take(device, 200))
            .filter((text) => text !== "suback")
            .map((text) => text.split(" ")[1]);
        assert.deepEqual(
            payloads,
            Array.from({ length: 100 }, (_, i) => `${i}`),
        );
        await nats.ask(pub("a", "last"));
        assert.deepEqual(await take(device, 1), ["a last #2"]);
    });
});

describe("messages", () => {
    // The remaining length grows at 128, 16384 and 2097152. Payloads from 4096 bytes on are not copied.
    const payloads = [0, 1, 123, 124, 125, 4000, 4096, 16380, 16381, 2097152].map((size) => "x".repeat(size));
    const all = payloads
        .map(
            (payload) =>
                pub("a", payload) +
                pub("a", payload, "reply") +
                hpub("a", "K: v\r\nMqtt-Content-Type: t", payload, "reply"),
        )
        .join("");
    async function expectAll(device, level) {
        for (const payload of payloads) {
            for (const properties of ["", "\x08\0\x05reply", "\x08\0\x05reply\x03\0\x01t"])
                assert.ok(
                    (await device.nextText()) === mqtt.encode.publish("a", payload, { level, properties }),
                    `${payload.length}`,
                );
        }
    }

    it("have any size, and have properties only in MQTT 5", async (t) => {
        const node = await mqttNode(t, "max_payload: 4MB");
        const [old, device, member] = [await node.device(), await node.device({ level: 5 }), await node.device()];
        await Promise.all([old.subscribe("a"), device.subscribe("a"), member.subscribe("$share/g/a")]);
        await (await node.nats()).ask(all);
        await Promise.all([expectAll(old, 4), expectAll(device, 5), expectAll(member, 4)]);
    });

    it("are the same after they have waited for a slow device", async (t) => {
        const node = await mqttNode(
            t,
            "max_payload: 4MB, slow_subscribers: [ { subject: a, drop: oldest, max_pending: 50MB } ]",
        );
        const devices = [await node.device(), await node.device({ level: 5 })];
        for (const device of devices) {
            await device.subscribe("a");
            device.socket.pause();
        }
        await (await node.nats()).ask(all + all + all);
        for (const device of devices) device.socket.resume();
        for (let i = 0; i < 3; i++) await Promise.all(devices.map((device) => expectAll(device, device.level)));
    });

    it("that wait come before UNSUBACK", async (t) => {
        const device = await (
            await mqttNode(t, 'slow_subscribers: [ { subject: "s.>", keep: latest, every: 1m } ]')
        ).device({ level: 5 });
        const topics = Array.from({ length: 5000 }, (_, i) => `s/${i}`);
        const publish = (payload) =>
            device.write(topics.map((topic) => mqtt.encode.publish(topic, payload, { level: 5 })).join(""));
        await device.subscribe("s/#");
        publish("first");
        await take(device, topics.length);
        publish("replaced");
        publish("last");
        device.write(mqtt.encode.unsubscribe("s/#", { level: 5 }));
        assert.deepEqual((await take(device, topics.length)).sort(), topics.map((topic) => `${topic} last`).sort());
        assert.deepEqual((await device.next()).codes, [0]);
    });

    it("cross imports, and appear in traces", async (t) => {
        const node = await mqttNode(
            t,
            `authorization { timeout: 45 }
            accounts { A { users: [ { user: a, password: a } ], exports: [ { stream: "news.>" } ] }
                       B { users: [ { user: b, password: b } ], imports: [ { stream { account: A, subject: "news.>" }, prefix: a } ] } }`,
        );
        const [own, importer, nats] = [
            await node.device({ user: "a" }),
            await node.device({ user: "b" }),
            await node.nats("a"),
        ];
        await Promise.all([own.subscribe("news/+"), importer.subscribe("#")]);
        await nats.ask(`SUB trace 1\r\n${hpub("news.x", "Nats-Trace-Dest: trace", "hi")}`);
        assert.deepEqual([await take(own, 1), await take(importer, 1)], [["news/x hi"], ["a/news/x hi"]]);
        await nats.hears(/"sub":\s*"news\.\*"/);
    });
});

describe("the options of MQTT 5", () => {
    it("belong to each subscription", async (t) => {
        const node = await mqttNode(t);
        const [device, other] = [await node.device({ level: 5 }), await node.device({ level: 5 })];
        await device.subscribe("a/#", { subscriptionId: 268435455, options: NO_LOCAL });
        await device.subscribe("a", { subscriptionId: 7 });
        await other.subscribe("a", { subscriptionId: 8 });
        device.publish("a", "own");
        assert.deepEqual(await take(other, 1), ["a own #8"]);
        other.publish("a", "other");
        assert.deepEqual((await take(device, 3)).sort(), ["a other #268435455", "a other #7", "a own #7"]);
    });

    it("decide when stored values are sent", async (t) => {
        const node = await mqttNode(t, 'last_value: [ "v.>" ]');
        const device = await node.device({ level: 5 });
        await (await node.nats()).ask(pub("v.a", "1"));
        for (const [filter, options, count] of [
            ["v/a", 0, 1],
            ["v/a", 0, 1],
            ["v/a", IF_NEW, 0],
            ["v/+", IF_NEW, 1],
            ["v/#", NO_RETAINED, 0],
            ["$share/g/v/a", 0, 0],
        ]) {
            await device.subscribe(filter, { options, subscriptionId: 3 });
            assert.deepEqual(await take(device, count), Array(count).fill("v/a 1 retained #3"));
            assert.deepEqual(await device.sync(), []);
        }
    });

    it("keep the retain flag of live messages", async (t) => {
        const node = await mqttNode(t);
        const [keeps, clears] = [await node.device({ level: 5 }), await node.device({ level: 5 })];
        await Promise.all([keeps.subscribe("a", { options: KEEP_FLAG }), clears.subscribe("a")]);
        for (const retain of [false, true, false]) clears.publish("a", "1", { retain });
        assert.deepEqual(
            [await take(keeps, 3), await take(clears, 3)],
            [
                ["a 1", "a 1 retained", "a 1"],
                ["a 1", "a 1", "a 1"],
            ],
        );
    });

    it("leave out packets that are too large for one device, and count them", async (t) => {
        const node = await mqttNode(t, "last_value: [ stored ], slow_subscribers: [ { subject: slow, drop: oldest } ]");
        const [small, large, nats] = [
            await node.device(takesAtMost(100)),
            await node.device(takesAtMost(200)),
            await node.nats(),
        ];
        const sizes = async (device, count) => (await take(device, count)).map((text) => text.split(" ")[1].length);
        await nats.ask(pub("stored", "x".repeat(100)));
        await small.subscribe(["fast", "slow", "$share/g/some", "stored"]);
        await large.subscribe("fast");
        for (const subject of ["fast", "slow", "some"]) {
            await nats.ask([92, 91, 150, 1].map((size) => pub(subject, "x".repeat(size))).join(""));
            assert.deepEqual(await sizes(small, 2), [91, 1]);
        }
        assert.deepEqual(await sizes(large, 4), [92, 91, 150, 1]);
        assert.match(JSON.stringify(await node.page("varz")), /"too_large":7\b/);
    });
});

describe("shared subscriptions", () => {
    it("are no workers of a work queue", async (t) => {
        const node = await mqttNode(t, "work_queues: [ { subject: jobs, group: g, max_in_flight: 1, max_wait: 10m } ]");
        const device = await node.device();
        await device.subscribe("$share/g/jobs");
        await (await node.nats()).ask(pub("jobs", "1") + pub("jobs", "2", "reply"));
        assert.deepEqual(await take(device, 2), ["jobs 1", "jobs 2"]);
    });

    it("form a queue group with NATS clients on another node, from SUBACK on", async (t) => {
        const [port, last] = [await freePort(), 299];
        const proxy = await delayingProxy(port);
        t.after(() => proxy.close());
        const common = "authorization { timeout: 45, users: [ { user: a, password: a } ] }";
        const a = await mqttNode(
            t,
            `${common}\ncluster { name: c, listen: "127.0.0.1:${port}", advertise: "127.0.0.1:${proxy.address().port}" }`,
        );
        const b = await mqttNode(
            t,
            `${common}\ncluster { name: c, listen: "127.0.0.1:-1", routes: [ "nats://127.0.0.1:${proxy.address().port}" ] }`,
        );
        await until(async () => (await a.page("routez")).num_routes > 0 && (await b.page("routez")).num_routes > 0);
        const [device, nats] = [await a.device({ user: "a" }), await b.nats("a")];
        for (let i = 0; i < 20; i++) {
            await device.subscribe(`early/${i}`);
            nats.write(pub(`early.${i}`, "1"));
            assert.deepEqual(await take(device, 1), [`early/${i} 1`]);
        }
        await device.subscribe("$share/g/w/#");
        await nats.ask(`SUB w g 1\r\n${Array.from({ length: last + 1 }, (_, i) => pub("w", `<${i}>`)).join("")}`);
        const numbers = (text) => text.match(/<\d+>/g) ?? [];
        await until(() => numbers(device.unread + nats.text).length > last);
        assert.equal(new Set(numbers(device.unread + nats.text)).size, last + 1);
        assert.ok(numbers(device.unread).length > 0 && numbers(nats.text).length > 0);
    });
});
