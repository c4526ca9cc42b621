"use strict";
// Unmodified MQTT clients at two nodes. With NATTER_NODE=mosquitto, one mosquitto stands for both nodes, and the tests
// of natter's own rules are skipped.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { connect } = require("nats");
const { file, freePort, programs, startProcess, until } = require("../../support/harness");
const { Backplane } = require("../../support/frameworks/backplane.js");
const { MqttJs, Paho } = require("../../support/frameworks/devices.js");

const isMosquitto = path.basename(programs.node) === "mosquitto";
const onlyNatter = { skip: isMosquitto };
const MAX_PAYLOAD = 20_000;

// Returns the MQTT ports of two nodes, and a NATS client at the second one.
async function mqttCluster(t) {
    if (isMosquitto) {
        const port = await freePort();
        // A process that changes its user does not end with the test.
        fs.writeFileSync(file("mosquitto.conf"), `listener ${port} 127.0.0.1\nallow_anonymous true\nuser root\n`);
        await startProcess(t, programs.node, ["-c", file("mosquitto.conf")]).logs(" running");
        return { here: port, there: port };
    }
    const { nodes } = await Backplane.start(t, {
        options: (node) => `
        mqtt { listen: "127.0.0.1:${node.mqttPort}" }
        max_payload: ${MAX_PAYLOAD}, no_auth_user: anybody
        authorization { timeout: 45, users: [
            { user: anybody, password: x }
            { user: lamp, password: x, permissions { publish: "lamp.>", subscribe: "lamp.>" } }
            { user: service, password: x, allowed_connection_types: [STANDARD] } ] }`,
    });
    const nats = await connect({ port: nodes[1].port, reconnect: false, timeout: 45_000 });
    t.after(() => nats.close());
    return { here: nodes[0].mqttPort, there: nodes[1].mqttPort, nats };
}

// A retained message reaches the other node a moment after its PUBACK. Asks until new subscribers get <expected>.
async function untilRetained(t, port, filter, ...expected) {
    const probe = await MqttJs.connect(t, { port, version: 4 });
    await until(async () => {
        probe.messages = [];
        await probe.subscribe(filter);
        await probe.unsubscribe(filter);
        assert.deepEqual(probe.messages.filter((text) => text.endsWith("(retained)")).sort(), expected);
        return true;
    }, `${filter} has the retained messages "${expected}"`);
    await probe.disconnect();
}

const SUBJECTS = {
    "foo/bar": "foo.bar",
    "/foo": "/.foo",
    "foo/": "foo./",
    "foo//bar": "foo./.bar",
    "a///b": "a././.b",
    "/": "/./",
    "a.b": "a//b",
    "a/.b": "a.//b",
    "./a": "//.a",
    "a/b.c/d": "a.b//c.d",
    "..": "////",
    "/a/": "/.a./",
    Küche: "Küche",
};

// Each gets two connected devices: <near> at the node <here>, and <far> at the node <there>.
const conversations = {
    async "wildcards match as in MQTT"({ near, far }) {
        await near.subscribe("foo/#");
        for (const topic of ["food", "foo", "foo/", "foo/a/b"]) await far.publish(topic, "1");
        await near.receives("foo 1", "foo/ 1", "foo/a/b 1");
        await near.unsubscribe("foo/#");
        await near.subscribe("#");
        for (const topic of ["$x", "foo", "x/$y"]) await far.publish(topic, "2");
        await near.receives("foo 2", "x/$y 2");
    },

    async "topics become subjects, and back"({ near, nats }, t) {
        if (isMosquitto) return t.skip();
        const subjects = [];
        const all = nats.subscribe(">", { callback: (_, message) => subjects.push(message.subject) });
        await nats.flush();
        for (const topic of Object.keys(SUBJECTS)) await near.publish(topic, "up");
        await until(() => subjects.length >= Object.keys(SUBJECTS).length);
        assert.deepEqual(subjects, Object.values(SUBJECTS));
        all.unsubscribe();
        for (const [topic, subject] of Object.entries(SUBJECTS)) {
            await near.subscribe(topic);
            nats.publish(subject, "down");
            await near.receives(`${topic} down`);
        }
    },

    async "each QoS is acknowledged, and the message arrives once"({ near, far }) {
        assert.equal(await near.subscribe("qos", 2), isMosquitto ? 2 : 0);
        const large = "x".repeat(MAX_PAYLOAD);
        for (const [qos, payload] of [
            [0, "a"],
            [1, ""],
            [2, large],
            [2, "b"],
        ])
            await far.publish("qos", payload, qos);
        await near.receives("qos a", "qos ", `qos ${large}`, "qos b");
    },

    async "a session ends with its connection"({ here, join, far }, t) {
        if (isMosquitto) return t.skip();
        const first = await join(here, { id: "away", clean: false });
        await first.subscribe("session/old", 1);
        await first.disconnect();
        const second = await join(here, { id: "away", clean: false });
        assert.deepEqual([second.code, second.hasSession], [0, false]);
        await second.subscribe("session/new");
        for (const topic of ["session/old", "session/new"]) await far.publish(topic, "1");
        await second.receives("session/new 1");
    },

    async "retained messages are stored, replaced and deleted"({ here, there, join, near, far }, t) {
        await near.subscribe("state/#");
        for (const [payload, retain] of [
            ["old", true],
            ["new", true],
            ["live", false],
        ])
            await far.publish("state/a", payload, 1, retain);
        await near.receives("state/a old", "state/a new", "state/a live");
        for (const port of [here, there]) await untilRetained(t, port, "state/+", "state/a new (retained)");
        const late = await join(here);
        await late.subscribe("state/a/#");
        await late.receives("state/a new (retained)");
        await far.publish("state/a", "", 1, true);
        for (const device of [near, late]) await device.receives("state/a ");
        for (const port of [here, there]) await untilRetained(t, port, "state/+");
    },

    async "a retained message reaches a node without subscribers"({ here, far }, t) {
        await far.publish("unheard", "on", 0, true);
        await untilRetained(t, here, "unheard", "unheard on (retained)");
    },

    async "a killed device leaves its will, and one that disconnects does not"({ here, there, join, near }, t) {
        await near.subscribe("will/+");
        await (await join(there, { will: { topic: "will/polite", payload: "gone" } })).disconnect();
        (await join(there, { will: { topic: "will/killed", payload: "gone", qos: 1, retain: true } })).kill();
        await near.receives("will/killed gone");
        await untilRetained(t, here, "will/+", "will/killed gone (retained)");
    },

    async "a client id ends its old connection at any node, without the will"({ here, there, join, near }, t) {
        if (isMosquitto) return t.skip(); // it publishes the will
        await near.subscribe("twin");
        const options = { id: "twin", will: { topic: "twin", payload: "gone" } };
        let old = await join(here, options);
        for (const port of [here, there]) {
            const device = await join(port, options);
            await old.closes();
            await device.publish("twin", "back");
            await near.receives("twin back");
            old = device;
        }
    },

    async "members of a shared subscription get each message once"({ near, far }) {
        for (const member of [near, far]) await member.subscribe("$share/workers/jobs/+");
        const sent = Array.from({ length: 20 }, (_, n) => `jobs/${n} x`);
        for (const [n, job] of sent.entries()) await [near, far][n % 2].publish(...job.split(" "));
        await until(() => near.messages.length + far.messages.length >= sent.length);
        assert.deepEqual([...near.messages, ...far.messages].sort(), sent.sort());
    },

    async "logins, permissions and max_payload apply"({ there, join, near, version }, t) {
        if (isMosquitto) return t.skip();
        for (const login of [
            { user: "lamp", password: "wrong" },
            { user: "service", password: "x" },
        ])
            assert.equal((await join(there, login)).code, version === 5 ? 0x87 : 5);
        const lamp = await join(there, { user: "lamp", password: "x" });
        assert.equal(await lamp.subscribe("door/#"), version === 5 ? 0x87 : 0x80);
        assert.equal(await lamp.subscribe("lamp/#"), 0);
        await near.subscribe("+/switch");
        const qos = version === 5 ? 1 : 0; // MQTT 3 would be disconnected instead of acknowledged
        await lamp.publish("door/switch", "on", qos);
        const publishTooMuch = () => lamp.publish("lamp/switch", "x".repeat(MAX_PAYLOAD + 1), qos);
        if (version === 5) await publishTooMuch();
        assert.ifError(await lamp.publish("lamp/switch", "on"));
        await near.receives("lamp/switch on");
        if (version === 5) return;
        await publishTooMuch(); // MQTT 3 has no other way to report it
        await until(() => lamp.isClosed);
    },
};

const VERSIONS = { 4: "3.1.1", 5: "5" };
for (const [library, Device, version] of [
    ["mqtt.js", MqttJs, 4],
    ["mqtt.js", MqttJs, 5],
    ["paho", Paho, 4],
    ["paho", Paho, 5],
]) {
    it(`${library} with MQTT ${VERSIONS[version]}`, async (t) => {
        const cluster = await mqttCluster(t);
        for (const [name, conversation] of Object.entries(conversations)) {
            await t.test(name, async (t) => {
                const join = (port, options) => Device.connect(t, { port, version, ...options });
                const [near, far] = await Promise.all([join(cluster.here), join(cluster.there)]);
                await conversation({ ...cluster, join, near, far, version }, t);
            });
        }
    });
}

it("a silent device is closed, and leaves its will", async (t) => {
    const { here, there } = await mqttCluster(t);
    const watcher = await MqttJs.connect(t, { port: here, version: 4 });
    await watcher.subscribe("will");
    const device = await Paho.connect(t, {
        port: there,
        version: 4,
        keepalive: 1,
        will: { topic: "will", payload: "silent" },
    });
    device.process.kill("SIGSTOP");
    await watcher.receives("will silent");
});

it("subscription identifiers tell overlapping filters apart, as Home Assistant needs", async (t) => {
    const { here, there } = await mqttCluster(t);
    const [{ client }, far] = await Promise.all([here, there].map((port) => MqttJs.connect(t, { port, version: 5 })));
    const identifiers = [];
    client.on("message", (_, __, { properties }) => identifiers.push(...[properties.subscriptionIdentifier].flat()));
    await client.subscribeAsync("home/#", { properties: { subscriptionIdentifier: 1 } });
    await client.subscribeAsync("home/+/light", { properties: { subscriptionIdentifier: 300 } });
    await far.publish("home/hall/light", "on");
    await until(() => identifiers.length >= 2);
    assert.deepEqual(identifiers.sort(), [1, 300]);
});

it("mqtt.js subscribes again when it reconnects with a session", onlyNatter, async (t) => {
    const { here, there } = await mqttCluster(t);
    const near = await MqttJs.connect(t, { port: here, version: 4, id: "near", clean: false });
    const far = await MqttJs.connect(t, { port: there, version: 4 });
    near.client.options.reconnectPeriod = 10;
    await near.subscribe("again", 1);
    near.client.stream.destroy();
    assert.deepEqual([await near.nextAnswer(), await near.nextAnswer()], [[0, false], 0]); // CONNACK and SUBACK
    await far.publish("again", "1");
    await near.receives("again 1");
});

it("mosquitto_rr calls a NATS service at another node", onlyNatter, async (t) => {
    const { here, nats } = await mqttCluster(t);
    nats.subscribe("time.now", { callback: (_, m) => m.respond(`noon in ${m.string()}`, { headers: m.headers }) });
    await nats.flush();
    const child = startProcess(t, "mosquitto_rr", [
        "-h",
        "127.0.0.1",
        "-p",
        here,
        "-t",
        "time/now",
        "-e",
        "answers/my lamp",
        "-m",
        "Rome",
        "-D",
        "publish",
        "correlation-data",
        "call 7",
        "-F",
        "%t: %p (%D)",
    ]);
    assert.equal(await child.closed, 0);
    assert.equal(child.log.trim(), "answers/my lamp: noon in Rome (call 7)");
});

it("a NATS client calls a device at another node", onlyNatter, async (t) => {
    const { here, nats } = await mqttCluster(t);
    const { client } = await MqttJs.connect(t, { port: here, version: 5 });
    client.on("message", (_, payload, { properties }) =>
        client.publish(properties.responseTopic, `is ${payload}`, { properties: { userProperties: { watts: "9" } } }),
    );
    await client.subscribeAsync("lamp/set");
    const answer = await nats.request("lamp.set", "on", { timeout: 45_000 });
    assert.deepEqual([answer.string(), answer.headers.get("Mqtt-User-watts")], ["is on", "9"]);
});

it("a retained command with a response topic reaches another node, and expires there", onlyNatter, async (t) => {
    const { here, there } = await mqttCluster(t);
    const { client } = await MqttJs.connect(t, { port: here, version: 5 });
    const retain = (messageExpiryInterval) =>
        client.publishAsync("door", "open", {
            retain: true,
            properties: { messageExpiryInterval, responseTopic: "done" },
        });
    await retain(3600);
    await untilRetained(t, there, "door", "door open (retained)");
    await retain(1);
    await untilRetained(t, there, "door");
});

for (const version of ["mqttv31", "mqttv311", "mqttv5"]) {
    it(`mosquitto_pub and mosquitto_sub with ${version}`, async (t) => {
        const { here, there } = await mqttCluster(t);
        const run = (tool, port, ...more) =>
            startProcess(t, "stdbuf", ["-oL", tool, "-h", "127.0.0.1", "-p", port, "-V", version, ...more]);
        async function subscribe(port, ...more) {
            const child = run("mosquitto_sub", port, "-d", "-F", "> %t %p %r", ...more);
            await child.logs(`Subscribed (mid: 1): ${isMosquitto ? "" : 0}`);
            return child;
        }
        const messagesOf = async (child) => [await child.closed, ...(child.log.match(/(?<=^> ).*/gm) ?? [])];

        const early = await subscribe(here, "-t", "tool/#", "-q", 2, "-C", 3);
        for (const qos of [0, 1, 2]) {
            assert.equal(await run("mosquitto_pub", there, "-t", "tool", "-m", qos, "-q", qos, "-r").closed, 0);
            await early.logs(`> tool ${qos}`);
        }
        assert.deepEqual(await messagesOf(early), [0, "tool 0 0", "tool 1 0", "tool 2 0"]);

        const late = await subscribe(here, "-t", "tool/#", "-C", 2);
        (await subscribe(there, "-t", "none", "--will-topic", "tool/will", "--will-payload", "gone")).kill("SIGKILL");
        assert.deepEqual(await messagesOf(late), [0, "tool 2 1", "tool/will gone 0"]);

        if (isMosquitto) return;
        const refused = run("mosquitto_pub", here, "-t", "tool", "-n", "-u", "lamp", "-P", "wrong");
        assert.notEqual(await refused.closed, 0);
        assert.match(refused.log, /not authori[sz]ed/i);
    });
}
