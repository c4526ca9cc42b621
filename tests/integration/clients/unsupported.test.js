"use strict";
// MQTT and Redis clients that ask for something that natter does not give.

const assert = require("node:assert/strict");
const { test } = require("node:test");
const mqtt = require("../../support/js/mqtt.js");
const resp = require("../../support/js/resp.js");
const { startNode, until } = require("../../support/harness");

async function nodeThatRefuses(t, level) {
    const option = level ? `refuse_unsupported: ${level}` : "";
    const node = await startNode(
        ({ mqttPort, redisPort }) => `redis { listen: "127.0.0.1:${redisPort}"\n${option} }
        mqtt { listen: "127.0.0.1:${mqttPort}", authorization { timeout: 45 }\n${option} }`,
    );
    t.after(() => node.stop());
    await until(() => node.log.includes("node.ready"));
    return node;
}

const listed = async (node, query) => (await node.page(`connz?${query}`)).connections.map((c) => c.unsupported);

test("/connz and the log name them, and leave ordinary clients alone", async (t) => {
    const node = await nodeThatRefuses(t);
    await (await mqtt.connect(node.mqttPort, { id: "lamp", clean: false })).subscribe(["a", "b"], { options: 1 });
    await (await mqtt.connect(node.mqttPort)).subscribe("a");
    for (const commands of [
        ["COMMAND DOCS", "CLIENT MAINT_NOTIFICATIONS ON", "PUBSUB NUMPAT", "SUBSCRIBE __keyboard"],
        [
            "EVALSHA x",
            "EVAL x",
            "eval x",
            "CONFIG SET a b",
            "CLIENT TRACKING ON",
            'a"\xff',
            "PSUBSCRIBE __keyevent@0__:*",
        ],
        [..."abcde"].map((letter) => letter.repeat(99)),
    ]) {
        const client = await resp.connect(node.redisPort);
        for (const command of commands) await client.call(...command.split(" "));
    }
    assert.deepEqual(await listed(node, ""), [
        "session qos",
        undefined,
        undefined,
        "evalsha eval config_set client_tracking a__ key_events",
        [..."abcd"].map((letter) => letter.repeat(24)).join(" "),
    ]);
    assert.deepEqual(await listed(node, "search=session"), ["session qos"]);
    await until(
        () =>
            /client.unsupported .*name="lamp" asks_for=session/.test(node.log) &&
            /account.unsupported .*asks_for=eval /.test(node.log),
    );
});

test("a device that is refused for its session leaves no will, and takes over no client id", async (t) => {
    const node = await nodeThatRefuses(t, "harmful");
    const lamp = await mqtt.connect(node.mqttPort, { id: "lamp" });
    assert.deepEqual(await lamp.subscribe("will", { options: 2 }), [0]);
    for (const [options, code] of [
        [{ clean: false }, 2],
        [{ level: 5, properties: "\x11\0\0\0\x09" }, 0x83],
    ]) {
        const device = await mqtt.open(node.mqttPort);
        assert.equal(
            (await device.login({ id: "lamp", will: { topic: "will", payload: "x" }, ...options })).code,
            code,
        );
        await device.closed();
    }
    await until(async () => (await listed(node, "state=closed&search=session")).length === 2);
    assert.deepEqual(await lamp.sync(), []);
});

test("a refused client learns the reason", async (t) => {
    const node = await nodeThatRefuses(t, "all");
    const device = await mqtt.connect(node.mqttPort, { level: 5 });
    device.write(mqtt.encode.subscribe("a", { level: 5, options: 1 }));
    assert.equal((await device.next()).code, 0x9b);
    for (const command of ["EVAL", "SUBSCRIBE"]) {
        const client = await resp.connect(node.redisPort);
        assert.match(await client.call(command, "__keyspace@0__:a"), /^-ERR .*refuse_unsupported/);
        await client.closed();
        assert.equal(client.unread, "");
    }
});
