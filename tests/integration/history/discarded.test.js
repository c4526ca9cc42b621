"use strict";
// The operator learns of stored messages that a node discards: when it stops, or at a limit that nobody has chosen.

const assert = require("node:assert/strict");
const { it } = require("node:test");
const { connectLine, natsClient, startMember, startNode, until } = require("../../support/harness");

const RULE = 'last_value: [ "orders.*" ]';
const DISCARDED = /node.messages_discarded module=values count=3 /;

async function storeThree({ websocketPort }) {
    for (const order of [1, 2, 3]) {
        const url = `http://127.0.0.1:${websocketPort}/publish/orders.${order}`;
        assert.ok((await fetch(url, { method: "POST", body: "paid" })).ok);
    }
}

async function twoNodesWithValues(t) {
    const first = await startMember(t, RULE);
    const second = await startMember(t, RULE, [first.routePort]);
    await storeThree(first);
    for (const node of [first, second]) {
        await until(async () => {
            const { natter } = await node.page("varz");
            return natter.last_values.values === 3 && natter.lost_on_stop.values === 0;
        });
    }
    return [first, second];
}

it("a node without a cluster logs what it discards when it stops", async (t) => {
    const node = await startNode(RULE, "no_tls: true, http: true", { killAfter: t });

    await storeThree(node);
    await node.stop();
    assert.match(node.log, DISCARDED);
});

it("in a cluster, only the last node logs that", async (t) => {
    const [first, second] = await twoNodesWithValues(t);

    await first.stop();
    await second.stop();
    assert.doesNotMatch(first.log, /messages_discarded/);
    assert.match(second.log, DISCARDED);
});

it("nodes that stop together do not rely on each other", async (t) => {
    const nodes = await twoNodesWithValues(t);

    await Promise.all(nodes.map((node) => node.stop()));
    assert.match(nodes.map(({ log }) => log).join(), DISCARDED);
});

// Stores values of a megabyte until the node evicts one, and returns whether it reports a problem then.
async function hasProblemWhenFull(t, limits) {
    const options = `max_memory: 4gb, no_auth_user: app
        accounts { SHOP { users: [ { user: app, password: x } ], ${RULE}, limits { ${limits} } } }`;
    const node = await startNode(options, "no_tls: true", { killAfter: t });
    const client = natsClient(node.port);
    const body = "x".repeat(1_000_000);

    await client.ask(connectLine());
    for (let order = 0; !node.log.includes("last_value.evicted"); order++)
        await client.ask(`PUB orders.${order} ${body.length}\r\n${body}\r\n`);
    client.destroy();
    return (await node.metrics()).includes('natter_problem{kind="values"} 1');
}

it("eviction at an account's default limit is a problem, but not at a configured one", async (t) => {
    assert.equal(await hasProblemWhenFull(t, "max_last_values: 1000"), true);
    assert.equal(await hasProblemWhenFull(t, "max_last_values: 3"), false);
    assert.equal(await hasProblemWhenFull(t, "max_last_value_bytes: 4mb"), false);
});
