"use strict";
// Unmodified libraries and frameworks across two nodes, and while the nodes are replaced.

const { describe, it, before, after } = require("node:test");
const assert = require("node:assert/strict");
const { until } = require("../../support/harness");
const { APPLICATIONS, Application } = require("../../support/frameworks/application.js");
const { Backplane, isRedis } = require("../../support/frameworks/backplane.js");

const MESSAGES = 10; // python-socketio's client refuses more than 16 in one HTTP response

async function assertAllArrive(application, channel, count = MESSAGES) {
    const [received, sent] = await application.exchange(channel, count);
    assert.deepEqual(received, sent, `${application.name} received ${received}`);
}

describe("applications", () => {
    const endings = [];
    const suite = { after: (end) => endings.push(end) };
    const running = new Map(); // application -> its channel
    const forEach = (action) => Promise.all([...running].map(([application, channel]) => action(application, channel)));
    let backplane;
    before(async () => {
        backplane = await Backplane.start(suite);
    });
    after(() => Promise.all(endings.map((end) => end())));

    Object.entries(APPLICATIONS).forEach(([name, { confirms }], index) => {
        const channel = `chat:${index}.room`;
        let application;

        it(`${name} receives each message once, across the nodes`, async () => {
            application = await Application.start(suite, name, backplane.url);
            running.set(application, channel);
            await application.subscribe(channel);
            await application.untilItWorks(channel);
            const routed = isRedis ? 0 : await backplane.countRouted();
            await assertAllArrive(application, channel);
            if (!isRedis)
                await until(async () => (await backplane.countRouted()) >= routed + MESSAGES, "they cross a route");
        });

        if (!confirms) return;
        it(`${name} receives a message that is published right after the confirmation`, async () => {
            for (let n = 0; n < 10; n++) {
                await application.subscribe(`${channel}.${n}`);
                await assertAllArrive(application, `${channel}.${n}`, 1);
            }
        });
    });

    // Replaces each node while all applications publish. Messages of that time may be lost, as with Redis.
    async function replaceNodes(how) {
        for (const node of backplane.nodes) {
            const traffic = setInterval(
                () => forEach((application, channel) => application.publish(channel, "load")),
                200,
            );
            await backplane.restart(node, how).finally(() => clearInterval(traffic));
            await forEach((application, channel) => application.untilItWorks(channel));
        }
        await forEach(assertAllArrive);
    }

    it("all but an old Action Cable receive messages again after a rolling restart", async () => {
        const old = [...running.keys()].find(
            ({ name, version }) => name === "Action Cable" && parseFloat(version) < 7.1,
        );
        running.delete(old);
        await replaceNodes("stopGently");
        if (old)
            await until(
                () => old.process.exitCode === 1 && /Redis::/.test(old.errors),
                "Action Cable ends its process",
            );
    });

    it("they receive messages again after each node was killed", () => replaceNodes("kill"));
});
