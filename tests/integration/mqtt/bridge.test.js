"use strict";
// A real mosquitto bridges a site to a node, with "topic # both".

const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const path = require("node:path");
const { test } = require("node:test");
const { connect, open } = require("../../support/js/mqtt.js");
const { newFolder, startNode, startProcess, until, writeFile } = require("../../support/harness");

const env = { PATH: `${process.env.PATH}:/usr/sbin` };
const skip = spawnSync("mosquitto", ["-h"], { env }).error !== undefined && "mosquitto is missing";
const KEEP_FLAG = 0x08;

for (const version of ["mqttv31", "mqttv311", "mqttv50"]) {
    test(`a bridge with ${version} passes each message once, with its retain flag`, { skip }, async (t) => {
        const node = await startNode(
            ({ mqttPort }) => `mqtt { listen: "127.0.0.1:${mqttPort}", authorization { timeout: 45 } }`,
        );
        t.after(() => node.stop());
        const centre = await connect(node.mqttPort, { level: 5 });
        const socket = path.join(newFolder(), "socket");
        startProcess(
            t,
            "mosquitto",
            [
                "-c",
                writeFile(
                    `${version}.conf`,
                    [
                        "user root",
                        `listener 0 ${socket}`,
                        "allow_anonymous true",
                        "connection site",
                        `address 127.0.0.1:${node.mqttPort}`,
                        `bridge_protocol_version ${version}`,
                        "topic # both 1",
                        "",
                    ].join("\n"),
                ),
            ],
            { env },
        );
        const site = await until(() => open(0, { path: socket }));
        t.after(() => [site, centre].forEach((client) => client.close()));
        await site.login({ level: 5 });
        await until(async () => (await node.page("connz")).connections.some((c) => c.subscriptions > 0));
        for (const client of [site, centre]) await client.subscribe("home/#", { options: KEEP_FLAG });

        // An echo would arrive before the next message from the other side.
        for (const [i, from] of [site, centre, site, centre, site].entries()) {
            const sent = { topic: `home/room${i}`, payload: `${i}`, retain: i < 2 };
            from.publish(sent.topic, sent.payload, sent);
            for (const client of [site, centre]) {
                const { topic, payload, retain } = await client.next();
                assert.deepEqual({ topic, payload, retain }, sent);
            }
        }
        assert.doesNotMatch(node.log, /mqtt.bad_packet/);
    });
}
