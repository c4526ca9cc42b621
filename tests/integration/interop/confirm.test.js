"use strict";
// Confirmed subscriptions with a real client library: subscribe, flush, then publish at another server.
//
//     subscribers --> natter-node <--1 ms each way--> other server <-- publisher
//
// NATTER_NATS_SERVER is the path of the nats-server.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { connect } = require("nats");
const { delayingProxy, startServer, until } = require("../../support/harness");

const SUBSCRIBERS = 50;
const MESSAGES = 1000;

const member = (name, program, option, routes) =>
    startServer({
        program,
        config: ({ routePort }) => `server_name: ${name}
    authorization { timeout: 45 }
    accounts { A { users: [ { user: sure, password: x }, { user: plain, password: x ${option} } ] } }
    cluster { name: east, listen: "127.0.0.1:${routePort}", routes: [ ${routes} ] }`,
    });

// Returns how many messages have arrived, and whether a flush took so long that the node may have stopped waiting.
async function trial(here, there, user) {
    const join = (server) => connect({ servers: server.address, user, pass: "x", reconnect: false });
    const publisher = await join(there);
    const result = { arrived: 0, wasStalled: false };
    const prefix = `t${process.hrtime.bigint()}`;
    await Promise.all(
        Array.from({ length: SUBSCRIBERS }, async (_, n) => {
            const nc = await join(here);
            let ends = 0;
            const untilAllHasArrived = (mark) =>
                until(() => {
                    publisher.publish(`${prefix}.${n}`, String(mark));
                    return ends === mark;
                });
            nc.subscribe(`${prefix}.${n}`, {
                callback: (_error, m) => {
                    ends = Number(m.string());
                },
            });
            await untilAllHasArrived(1);
            for (let i = 0; i < MESSAGES / SUBSCRIBERS; i++) {
                const begun = Date.now();
                nc.subscribe(`${prefix}.${n}.${i}`, { callback: () => result.arrived++ });
                await nc.flush();
                publisher.publish(`${prefix}.${n}.${i}`);
                result.wasStalled ||= Date.now() - begun > 900;
            }
            await untilAllHasArrived(2);
            await nc.close();
        }),
    );
    await publisher.close();
    return result;
}

for (const [other, program] of [
    ["another node", undefined],
    ["a nats-server", process.env.NATTER_NATS_SERVER],
]) {
    it(`a flushed subscription receives all messages that are then published at ${other}`, async (t) => {
        const here = await member("here", undefined, ", confirm_subscriptions: false", "");
        const proxy = await delayingProxy(here.routePort);
        const there = await member("there", program, "", `"nats://127.0.0.1:${proxy.address().port}"`);
        t.after(() => Promise.all([here.kill(), there.kill()]));

        t.diagnostic(`with the option off, ${(await trial(here, there, "plain")).arrived} of ${MESSAGES} arrive`);
        let result = await trial(here, there, "sure");
        for (let again = 0; again < 5 && result.wasStalled && result.arrived < MESSAGES; again++)
            result = await trial(here, there, "sure");
        assert.equal(result.arrived, MESSAGES);
    });
}
