"use strict";
// MQTT over WebSocket, with mqtt.js in Chromium as the client; and devices in the web UI.

const assert = require("node:assert/strict");
const path = require("node:path");
const { test } = require("node:test");
const { connect } = require("nats");
const { freePort, startNode, until, withCluster } = require("../../support/harness");
const device = require("../../support/js/mqtt.js");
const { openBrowser } = require("../browsers/browser");

// Chromium always offers compression.
for (const [protocolVersion, compression] of [
    [4, false],
    [5, true],
]) {
    test(`a browser with protocol level ${protocolVersion} talks to a NATS client; compression: ${compression}`, async (t) => {
        const server = await startNode(
            `mqtt { listen: "127.0.0.1:${await freePort()}" }
            authorization { user: web, password: secret, timeout: 45 }`,
            `no_tls: true, mqtt: true, compression: ${compression}`,
        );
        t.after(() => server.stop());
        const nats = await connect({
            port: server.port,
            user: "web",
            pass: "secret",
            reconnect: false,
            timeout: 45_000,
        });
        t.after(() => nats.close());
        const heard = [];
        nats.subscribe("page.*", { callback: (_, message) => heard.push(`${message.subject} ${message.string()}`) });
        await nats.flush();

        const browser = await openBrowser();
        t.after(() => browser.close());
        const look = await browser.open(`file://${__filename}`);
        await look.page.addScriptTag({ path: path.join(__dirname, "../browsers/node_modules/mqtt/dist/mqtt.min.js") });
        const large = "tea\r\n".repeat(30_000);
        await look.evaluate(
            async (url, protocolVersion, large) => {
                const client = await mqtt.connectAsync(
                    url,
                    {
                        protocolVersion,
                        username: "web",
                        password: "secret",
                        reconnectPeriod: 0,
                        will: { topic: "page/will", payload: "closed" },
                    },
                    false,
                );
                window.received = [];
                client.on("message", (topic, payload, { retain }) => received.push([topic, String(payload), retain]));
                await client.publishAsync("lamp/state", "on", { qos: 1, retain: true });
                await client.subscribeAsync("lamp/#");
                await client.publishAsync("page/large", large, { qos: 2 });
            },
            `ws://127.0.0.1:${server.websocketPort}/mqtt`,
            protocolVersion,
            large,
        );

        for (const payload of [large, "end"]) nats.publish("lamp.set", payload);
        await until(() => look.evaluate(() => received.length >= 3));
        assert.deepEqual(await look.evaluate(() => received), [
            ["lamp/state", "on", true],
            ["lamp/set", large, false],
            ["lamp/set", "end", false],
        ]);

        await look.page.close();
        await until(() => heard.length >= 2);
        assert.deepEqual(heard, [`page.large ${large}`, "page.will closed"]);
    });
}

test(
    "the web UI shows a device that asks for a session",
    withCluster(async (cluster, t) => {
        const daemon = await cluster.daemon();
        const node = await cluster.node({
            config: ({ mqttPort }) => `mqtt { listen: "127.0.0.1:${mqttPort}", authorization { timeout: 45 } }`,
        });
        await node.logs("Listening for mqtt clients");
        await device.connect(node.mqttPort, { id: "door" });
        await (await device.connect(node.mqttPort, { id: "lamp", clean: false })).subscribe("lamp/set", { options: 1 });
        const browser = await openBrowser();
        t.after(() => browser.close());
        const page = await browser.look(daemon, "clients");
        await page.sees("session, qos");
        await page.press("lamp", "link");
        await page.sees("receives nothing until it subscribes again", ".unsupported");
        await page.page.close();
    }),
);
