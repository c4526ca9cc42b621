"use strict";
// mqtt: devices with mqtt.js. Each has a retained status, which its will sets to "offline". Other devices lose power.

const { randomUUID } = require("node:crypto");
const mqtt = require("mqtt");
const { until } = require("../../support/harness");
const { REQUEST_TIMEOUT_MS, inTime, nodeBehind, several } = require("../clients.js");
const { Feed } = require("../feed.js");

const DEVICES = 9;
const DEVICES_WITHOUT_ID = 3; // like paho by default, they have another client id in each connection
const WILL_HELD_MS = 5000; // by a node that stops

const connected = (device) => inTime(new Promise((resolve) => device.once("connect", resolve)));

module.exports = async (row, site) => {
    const connect = (will) => mqtt.connect(`mqtt://panel:change-me@${site.mqtt}`, { will }).on("error", () => {});
    const readings = new Feed(row, "messages");
    const wills = new Feed(row, "wills", { heldMs: WILL_HELD_MS });

    function connectDevice(topic) {
        const device = connect({ topic, payload: "offline", retain: true });
        return device.on("connect", () => device.publish(topic, "online", { qos: 1, retain: true }));
    }

    await several(DEVICES_WITHOUT_ID, (i) => {
        const device = connectDevice(`home/other/status/${i}`);
        device.on("close", () => {
            device.options.clientId = randomUUID();
        });
        return connected(device);
    });

    await several(DEVICES, async (i) => {
        const connection = row.connection();
        const device = connectDevice(`home/status/${i}`);
        const receivers = {
            reading: readings.reader(connection).receive,
            gone: wills.reader(connection).receive,
            status: (status, topic) => status === "offline" && row.fault("needless wills", topic),
        };
        device.on("connect", async () => connection.arrive(await nodeBehind(site, device.stream)));
        device.on("packetreceive", ({ cmd }) => cmd === "suback" && connection.up());
        device.on("close", () => connection.down());
        device.on("message", (topic, payload) => receivers[topic.split("/")[1]](String(payload), topic));
        await device.subscribeAsync("home/+/+");
        row.repeat("publishes", { everyMs: 500, burst: 100 }, () =>
            readings.publish(connection, (payload) =>
                inTime(device.publishAsync(`home/reading/${i}`, payload, { qos: 1 })),
            ),
        );
    });

    row.repeat("power cuts", { everyMs: 1000, burst: 20 }, () =>
        wills.publish(undefined, (payload, number) => {
            const device = connect({ topic: `home/gone/${number}`, payload });
            return connected(device)
                .then(async () => ({ node: await nodeBehind(site, device.stream) }))
                .finally(() => device.end(true));
        }),
    );

    // Enough new panels to reach each node must find all devices online.
    const expectOnline = (measure, filter, count) =>
        row.atEnd(async () =>
            (
                await Promise.all(
                    Array.from({ length: 6 }, async () => {
                        const online = new Set();
                        const panel = connect().subscribe(filter);
                        panel.on("message", (topic, payload) => String(payload) === "online" && online.add(topic));
                        await until(() => online.size === count, "all are online", REQUEST_TIMEOUT_MS).catch(() => {});
                        panel.end(true);
                        return online.size === count
                            ? []
                            : { measure, isFinal: true, example: `${online.size} of ${count} are online` };
                    }),
                )
            ).flat(),
        );
    expectOnline("statuses wrong", "home/status/+", DEVICES);
    expectOnline("statuses of devices without an id wrong", "home/other/status/+", DEVICES_WITHOUT_ID);
};
