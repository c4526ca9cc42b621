"use strict";
// natter.js with two nodes: pages of a history, and counts.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { startMember, until } = require("../../support/harness");
const { tokenEntry, tokenOf } = require("../../support/js/tokens.js");

const CONFIG = `
    accounts { WEB { users: [ { user: web, password: x } ]
                     last_value: [ { subject: "room.*", history: 1000, max_bytes_per_end_user: 4kb }
                                   { subject: "online.*", presence: true, grace: "100ms" } ] } }
    authorization { timeout: 45, tokens: [ ${tokenEntry(`account: WEB
        permissions { subscribe: [ "room.*", "online.*" ], publish: [ "room.*", "online.{{sub}}" ] }`)} ] }`;
const numbers = (count) => Array.from({ length: count }, (_, i) => String(i));

// Returns a function that connects an end user, or else a backend, to one of two nodes.
async function startCluster(t) {
    const { connect } = await import("../../../lib/js/natter.js");
    const first = await startMember(t, CONFIG);
    const nodes = [first, await startMember(t, CONFIG, [first.routePort])];
    for (const node of nodes)
        await until(async () => (await node.page("routez")).num_routes === 1 && (await node.fetch("readyz")).ok);
    return (index, name) => {
        const login = name ? { token: tokenOf(name) } : { user: "web", pass: "x" };
        const natter = connect({ url: `http://127.0.0.1:${nodes[index].websocketPort}`, ...login });
        t.after(() => natter.close());
        return natter;
    };
}

it("scrolls back from a subscription at alternating nodes, while backends publish at both", async (t) => {
    const connect = await startCluster(t);
    const [backends, readers] = [undefined, "ann"].map((name) => [connect(0, name), connect(1, name)]);
    for (const data of numbers(60)) await backends[data % 2].publish(`room.${data % 3}`, data);
    const shown = [];
    await new Promise((onlive) =>
        readers[0].subscribe("room.*", { last: 5, onlive }, (message) => shown.push(message)),
    );
    let page = { before: shown[0].id };
    for (let i = 0; page.before; i++) {
        await backends[i % 2].publish("room.0", "new");
        page = await readers[i % 2].history("room.*", { before: page.before, limit: 11 });
        assert.deepEqual([page.messages.length, page.incomplete], [11, false]);
        shown.unshift(...page.messages);
    }
    assert.equal(page.end, "beginning");
    assert.deepEqual(
        shown.map(({ data }) => data).filter((data) => data !== "new"),
        numbers(60),
    );
    await assert.rejects(readers[0].history("secret"), { status: 403 });
    await assert.rejects(readers[0].history("room.*", { before: "garbage" }), { status: 400 });
});

it("gives a page the same messages as a subscription", async (t) => {
    const natter = (await startCluster(t))(0);
    await natter.publish("room.a", Uint8Array.of(255, 0), { headers: { lang: "en" } });
    const subscribed = await new Promise((resolve) => natter.subscribe("room.a", resolve));
    const [paged] = (await natter.history("room.a")).messages;
    assert.deepEqual({ ...paged, ageMs: 0 }, { ...subscribed, ageMs: 0 });
});

it("tells a later reader that a quota has removed messages from the middle of a room", async (t) => {
    const connect = await startCluster(t);
    const [eve, ann] = [connect(0, "eve"), connect(1, "ann")];
    await ann.publish("room.a", "first");
    for (const data of numbers(6)) await eve.publish("room.a", data.repeat(1000));
    const events = [];
    const [onincomplete, ongap] = ["incomplete", "gap"].map((word) => () => events.push(word));
    await new Promise((onlive) => ann.subscribe("room.a", { onincomplete, ongap, onlive }, () => {}));
    assert.deepEqual(events, ["incomplete"]);
    assert.equal((await ann.history("room.a", { limit: 2 })).incomplete, false);
    assert.equal((await ann.history("room.a")).incomplete, true);
});

it("keeps the count of the members at both nodes current", async (t) => {
    const connect = await startCluster(t);
    const [ann, bob, counts] = [connect(0, "ann"), connect(1, "bob"), []];
    ann.count("online.*", { as: "online.ann" }, (count) => counts.push(count));
    await ann.publish("room.a", "a count does not hold up a publish");
    const member = bob.count("online.*", { as: "online.bob" }, () => {});
    await until(() => counts.length === 2);
    member.close();
    await until(() => counts.length === 3);
    assert.deepEqual(counts, [1, 2, 1]);
    const refusal = await new Promise((onrefused) => ann.count("secret.*", { onrefused }, assert.fail));
    assert.match(refusal.reason, /^Permissions Violation/);
});
