"use strict";
// A node announces its last_value rule instead of the subscriptions that the rule covers.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const resp = require("../../support/js/resp.js");
const { startMember, startServer, until } = require("../../support/harness");
const { join, pub, say } = require("../../support/js/memory.js");

const RULE = 'last_value: "user.>"';

async function knownSubjects(node) {
    const { routes } = await node.page("routez?subs=1");
    return routes
        .flatMap((route) => route.subscriptions_list ?? [])
        .filter((subject) => subject.startsWith("user."))
        .sort();
}

it("a covered subscriber hears a restricted leaf node of a node without the rule, also after the rule is removed", async (t) => {
    const here = await startMember(t, RULE);
    const hub = await startServer({
        killAfter: t,
        config: ({ httpPort, routePort, leafPort }) => `http: "127.0.0.1:${httpPort}"
        cluster { name: east, listen: "127.0.0.1:${routePort}", routes: [ "nats://127.0.0.1:${here.routePort}" ] }
        authorization { timeout: 45, users: [ { user: edge, password: x, permissions { publish: "user.bob.>" } } ] }
        leafnodes { listen: "127.0.0.1:${leafPort}" }`,
    });
    const leaf = await startServer({
        killAfter: t,
        program: process.env.NATTER_NATS_SERVER,
        config: `leafnodes { remotes: [ { url: "nats://edge:x@127.0.0.1:${hub.leafPort}" } ] }`,
    });
    const bob = await join(here, {}, "SUB user.bob.> 1\r\n");
    const publisher = await join(leaf, {});
    const arrives = (subject) =>
        until(async () => bob.tail.includes(subject) || !(await say(publisher, pub(subject, 1))));

    await arrives("user.bob.before");
    assert.deepEqual(await knownSubjects(hub), ["user.>"]);
    await here.reloadAndWait("");
    await arrives("user.bob.after");
    assert.ok(!publisher.destroyed);
    bob.destroy();
    await until(async () => (await knownSubjects(hub)).length === 0);
});

it("Redis subscribers stay announced, so NUMSUB finds them on other nodes", async (t) => {
    const here = await startMember(t, RULE);
    const there = await startMember(t, RULE, [here.routePort]);
    const [subscriber, asker] = await Promise.all([here, there].map((node) => resp.connect(node.redisPort)));
    t.after(() => [subscriber, asker].forEach((client) => client.close()));

    await join(here, {}, "SUB user.ann 1\r\nSUB user.bob 2\r\n");
    await subscriber.call("SUBSCRIBE", "user.bob");
    await until(async () => (await asker.call("PUBSUB", "NUMSUB", "user.bob"))[1] === 1);
    assert.deepEqual(await knownSubjects(there), ["user.>", "user.bob"]);
});
