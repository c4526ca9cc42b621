"use strict";
// natter.js and the application's own state: snapshots with load, cached tokens, and names in subjects.

const assert = require("node:assert/strict");
const { describe, it } = require("node:test");
const { until } = require("../../support/harness");
const { tokenEntry, tokenOf } = require("../../support/js/tokens.js");
const { startWithClient } = require("./served_client.js");

const CONFIG = `
    authorization { timeout: 45, users: [ { user: backend, password: x } ], tokens: [ ${tokenEntry(`permissions {
        subscribe: [ "room.{{rooms}}", "user.{{sub}}" ], publish: [ "room.{{rooms}}", "user.{{sub}}" ] }`)} ] }
    last_value: [ { subject: "room.*", history: 2 } ]`;

describe("load", { concurrency: 3 }, () => {
    // Each call of load() waits in <calls> for resolve() or reject(). offline(action) runs without a connection.
    async function start(t, subject) {
        const site = await startWithClient(t, CONFIG);
        const [got, calls] = [[], []];
        let [socket, isOffline] = [undefined, false];
        class Socket extends WebSocket {
            constructor(url) {
                if (isOffline) throw new Error("offline");
                socket = super(url);
            }
        }
        const [natter, backend] = [site.connect({ WebSocket: Socket }), site.connect()];
        async function load({ signal }) {
            const number = calls.push({ signal, ...Promise.withResolvers() });
            await calls.at(-1).promise;
            got.push(`snapshot ${number}`);
        }
        await backend.publish(subject, "before");
        const subscription = natter.subscribe(subject, { load, onlive: () => got.push("live") }, ({ data }) =>
            got.push(data),
        );
        await until(() => calls.length === 1);
        return {
            calls,
            subscription,
            publish: (data) => natter.publish(subject, data), // the client gets its message before the acknowledgement
            receives: async (...expected) => {
                await until(() => got.length >= expected.length);
                assert.deepEqual(got.splice(0), expected);
            },
            async missWhileOffline(...payloads) {
                isOffline = true;
                socket.close();
                await until(() => natter.state === "reconnecting");
                for (const data of payloads) await backend.publish(subject, data);
                isOffline = false;
            },
        };
    }

    it("holds messages back, and runs again after a gap but not after a complete catch-up", async (t) => {
        const { calls, missWhileOffline, publish, receives } = await start(t, "room.a");
        await publish("a");
        calls[0].resolve();
        await receives("snapshot 1", "a", "live");
        await missWhileOffline("b");
        await receives("b", "live");
        await missWhileOffline("c", "d", "e");
        await until(() => calls.length === 2);
        await publish("f");
        calls[1].resolve();
        await receives("snapshot 2", "f", "live");
    });

    it("does not apply messages from before a gap to the next snapshot, and never overlaps itself", async (t) => {
        const { calls, missWhileOffline, publish, receives } = await start(t, "room.a");
        await publish("outdated");
        await missWhileOffline("a", "b", "c");
        await until(() => calls[0].signal.aborted);
        await publish("d");
        assert.equal(calls.length, 1);
        calls[0].resolve();
        await until(() => calls.length === 2);
        calls[1].resolve();
        await receives("snapshot 1", "snapshot 2", "live");
    });

    it("runs again after a failure, and after each reconnect without a history", async (t) => {
        const { calls, missWhileOffline, receives, subscription } = await start(t, "plain");
        calls[0].reject("an expected failure");
        await until(() => calls.length === 2);
        calls[1].resolve();
        await receives("snapshot 2", "live");
        await missWhileOffline();
        await until(() => calls.length === 3);
        subscription.close();
        assert.ok(calls[2].signal.aborted);
    });
});

describe("token()", { concurrency: 3 }, () => {
    const subscribe = (natter) => new Promise((onlive, onrefused) => natter.subscribe("room.a", { onlive, onrefused }));
    const publish = (natter) => natter.publish("room.a", "a");
    const publishOverSocket = (natter) =>
        new Promise((onlive) => natter.subscribe("user.ann", { onlive })).then(() => publish(natter));
    for (const [what, cached, act] of [
        ["login", { exp: 1 }, subscribe],
        ["subscription", {}, subscribe],
        ["POST", {}, publish],
        ["publish over the WebSocket", {}, publishOverSocket],
    ]) {
        it(`is asked to skip its cache after a refused ${what}`, async (t) => {
            const { connect } = await startWithClient(t, CONFIG);
            const asked = [];
            const token = ({ fresh }) => asked.push(fresh) && tokenOf("ann", fresh ? { rooms: ["a"] } : cached);
            await act(connect({ token }));
            assert.deepEqual(asked, [false, true]);
        });
    }
});

it("encodeClaim() escapes a name as the node does", async (t) => {
    const { connect, encodeClaim } = await startWithClient(t, CONFIG);
    const printable = String.fromCharCode(...Array.from({ length: 95 }, (_, i) => 32 + i));
    for (const name of ["ann@example.com", "_Zoë 😀", printable.slice(0, 40), printable.slice(40)])
        await connect({ token: tokenOf(name) }).publish(`user.${encodeClaim(name)}`);
    assert.deepEqual([encodeClaim("a.*>"), encodeClaim(7)], ["a~2E~2A~3E", "7"]);
});
