"use strict";
// MQTT packets in any segmentation, and malformed ones. Each fault costs only the connection that has it.

const assert = require("node:assert/strict");
const { test } = require("node:test");
const { connect, encode, open, packet } = require("../../support/js/mqtt.js");
const { startServer, until } = require("../../support/harness");

// Starts a node until the end of the test.
const mqttNode = (t, options = "authorization { timeout: 45 }") =>
    startServer({ stopAfter: t, config: ({ mqttPort }) => `mqtt { listen: "127.0.0.1:${mqttPort}" }\n${options}` });

const ways = {
    "in one segment": (client, text) => client.write(text),
    "byte by byte": async (client, text) => {
        for (const byte of text) {
            await client.write(byte);
            await new Promise(setImmediate);
        }
    },
};

for (const [way, send] of Object.entries(ways)) {
    test(`CONNECT, SUBSCRIBE and PUBLISH work ${way}, without waiting for answers`, async (t) => {
        const node = await mqttNode(t, "authorization { user: ann, password: secret, timeout: 60 }");
        const payload = "x".repeat(200);
        for (const level of [3, 4, 5]) {
            const client = Object.assign(await open(node.mqttPort), { level });
            await send(
                client,
                encode.connect({ level, id: "a", user: "ann", password: "secret" }) +
                    encode.subscribe("a/#", { level }) +
                    encode.publish("a", payload, { level }),
            );
            assert.equal((await client.next()).code, 0);
            assert.deepEqual(await client.next(), { type: "suback", id: 1, codes: [0] });
            assert.deepEqual(await client.next(), { type: "publish", topic: "a", payload, retain: false });
            await send(client, encode.disconnect());
            assert.equal(await client.closed(), "");
        }
    });
}

test("a remaining length of four bytes works in both directions", async (t) => {
    const node = await mqttNode(t, "max_payload: 3MB, authorization { timeout: 45 }");
    const client = await connect(node.mqttPort);
    await client.subscribe("a");
    for (const length of [2 ** 21 - 1, 2 ** 21]) {
        const text = encode.publish("a", "x".repeat(length - 3));
        client.write(text);
        assert.ok((await client.nextText()) === text);
    }
});

for (const qos of [0, 1]) {
    test(`a message that is too large closes an MQTT 3 device at QoS ${qos}`, async (t) => {
        const node = await mqttNode(t, "max_payload: 1000");
        const client = await connect(node.mqttPort);
        await client.subscribe("Living Room");
        client.publish("Living Room", "x".repeat(5e6), { qos });
        assert.equal(await client.closed(), "", "it gets neither the message nor an acknowledgement");
        await node.logs(qos === 0 ? /message\.lost reason=too_large/ : /mqtt\.message_dropped .*reason=too_large/);
    });
}

test("another packet that announces too many bytes closes the connection before they arrive", async (t) => {
    const node = await mqttNode(t, "authorization { timeout: 600 }");
    for (const first of "\x10\x82\xa2\x62\xe0") {
        const client = await (first === "\x10" ? open : connect)(node.mqttPort);
        client.write(`${first}\xff\xff\xff\x7f`);
        assert.equal(await client.closed(), "");
    }
});

const malformed = {
    "the remaining length has more than four bytes": "\x30\x80\x80\x80\x80\x01",
    "unexpected packet type": packet(0xf0),
    "wrong flags in the fixed header": packet(0xc1),
    "the QoS is 3": encode.publish("a", "x", { qos: 3 }),
    "the packet id is 0": encode.publish("a", "x", { qos: 1, id: 0 }),
    "a field is longer than its packet": packet(0x30, "\0\x09a"),
    "the packet has no filter": encode.subscribe([]),
    "a string is not UTF-8": encode.unsubscribe("\xff"),
};

for (const [reason, text] of Object.entries(malformed)) {
    test(`the node closes only that connection, and logs: ${reason}`, async (t) => {
        const node = await mqttNode(t);
        const watcher = await connect(node.mqttPort);
        const client = await connect(node.mqttPort, { will: { topic: "a", payload: "will" } });
        await watcher.subscribe("a");
        client.write(encode.publish("a", "before") + text + encode.publish("a", "after"));
        assert.equal(await client.closed(), "");
        assert.deepEqual([(await watcher.next()).payload, (await watcher.next()).payload], ["before", "will"]);
        assert.deepEqual(await watcher.sync(), []);
        await until(() => node.log.includes(reason));
    });
}
