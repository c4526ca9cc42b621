"use strict";
// 15,000 devices that connect at once all get in, and again at another node while their old connections are open.
// Each of three child processes plays 5,000 devices, so no process needs more than 16,000 open files.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { fork } = require("node:child_process");
const { once } = require("node:events");
const mqtt = require("../../support/js/mqtt.js");
const { clusterBlock, startServer, until } = require("../../support/harness");

const CROWDS = 3;
const CROWD_DEVICES = 5000;

// Connects all devices to each port that the parent names, and answers when their old connections have ended.
function playCrowd(crowd) {
    const net = require("node:net");
    let old = [];
    const connectOne = (port, i) =>
        new Promise((resolve, reject) => {
            const socket = net.connect({ port, host: "127.0.0.1" });
            const closed = new Promise((done) => socket.on("close", done));
            socket.write(
                mqtt.encode.connect({
                    id: `${crowd}-${i}`,
                    user: "a",
                    password: "x",
                    keepAlive: 600,
                    will: { topic: "gone", payload: "device" },
                }),
                "latin1",
            );
            socket.once("data", (connack) =>
                connack[3] === 0 ? resolve({ closed }) : reject(new Error(`code ${connack[3]}`)),
            );
            socket.on("error", reject);
            closed.then(() => reject(new Error("closed before CONNACK")));
        });
    // A socket sends CONNECT only when the event loop runs.
    async function connectAll(port) {
        const devices = [];
        for (let i = 0; i < CROWD_DEVICES; i++) {
            devices.push(connectOne(port, i));
            devices[i].catch(() => {});
            if (i % 50 === 0) await new Promise(setImmediate);
        }
        return Promise.all(devices);
    }
    process.on("disconnect", () => process.exit());
    process.on("message", (port) =>
        connectAll(port).then(
            async (devices) => {
                await Promise.all(old.map((device) => device.closed));
                old = devices;
                process.send("in");
            },
            (error) => process.send(error.message),
        ),
    );
}

const member = (t, seed) =>
    startServer({
        killAfter: t,
        config: (node) => `
    authorization { user: a, password: x, timeout: 60 }
    mqtt { listen: "127.0.0.1:${node.mqttPort}" }
    ${clusterBlock(node, seed && [seed.routePort])}`,
    });

async function reconnectAll(t) {
    const one = await member(t);
    const two = await member(t, one);
    const [watcher, speaker] = await Promise.all(
        [one, two].map((node) => mqtt.connect(node.mqttPort, { user: "a", password: "x" })),
    );
    t.after(() => [watcher, speaker].forEach((client) => client.close()));
    await watcher.subscribe("gone");
    await until(async () => {
        speaker.publish("gone", "hello");
        return (await watcher.sync()).length > 0;
    });
    const crowds = Array.from({ length: CROWDS }, (_, i) => fork(__filename, ["crowd", String(i)], { execArgv: [] }));
    t.after(() => crowds.forEach((crowd) => crowd.kill()));
    for (const node of [one, two]) {
        crowds.forEach((crowd) => crowd.send(node.mqttPort));
        assert.deepEqual(
            await Promise.all(crowds.map((crowd) => once(crowd, "message").then(([text]) => text))),
            crowds.map(() => "in"),
        );
    }
    assert.deepEqual(
        (await watcher.sync()).filter((packet) => packet.payload !== "hello"),
        [],
    );
}

if (process.argv[2] === "crowd") playCrowd(process.argv[3]);
else it("lets 15,000 devices in at once, and publishes none of their wills", reconnectAll);
