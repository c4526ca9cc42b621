"use strict";
// To Redis clients, a cluster looks like one server: confirmed subscriptions miss nothing, and NUMSUB counts all nodes.
//
//     subscribers --> here <--1 ms each way--> there <-- publisher
//
// With NATTER_NATS_SERVER, the path of a nats-server, only the test with that server runs.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { connect } = require("nats");
const resp = require("../../support/js/resp.js");
const { delayingProxy, startServer, until } = require("../../support/harness");

const SUBSCRIBERS = 50;
const MESSAGES = 1000;

// Other servers reach it only through a proxy that delays.
async function distantMember(t, name, seed, program) {
    let route;
    const config = async ({ routePort, redisPort }) => {
        route = `127.0.0.1:${(await delayingProxy(routePort)).address().port}`;
        return `server_name: ${name}
            authorization { timeout: 45 }
            accounts { A { users: [ { user: a, password: x },
                                    { user: limited, password: x, permissions { publish: "open.>", subscribe: "open.>" } } ] }
                       B { users: [ { user: b, password: x } ] } }
            ${program ? "" : `redis { listen: "127.0.0.1:${redisPort}" }`}
            cluster { name: east, listen: "127.0.0.1:${routePort}", advertise: "${route}"
                      routes: [ ${seed ? `"nats://${seed.route}"` : ""} ] }`;
    };
    return Object.assign(await startServer({ config, program, killAfter: t }), { route, t });
}

async function join(server, user = "a") {
    const client = await resp.connect(server.redisPort);
    server.t.after(() => client.close());
    assert.equal(await client.call("AUTH", user, "x"), "+OK");
    return client;
}

async function joinNats(server) {
    const nc = await connect({ servers: server.address, user: "a", pass: "x", reconnect: false });
    server.t.after(() => nc.close());
    return nc;
}

async function subscriber(server, command, name, user) {
    const client = await join(server, user);
    assert.deepEqual(await client.call(command, name), [command.toLowerCase(), name, 1]);
    return client;
}

// Waits until each server has a route to each other one.
async function untilConnected(...servers) {
    const clients = await Promise.all(servers.map(joinNats));
    const heard = new Set();
    clients.forEach((nc, to) => nc.subscribe("hello", { callback: (_error, m) => heard.add(`${m.string()} ${to}`) }));
    await until(() => {
        clients.forEach((nc, from) => nc.publish("hello", String(from)));
        return heard.size === servers.length ** 2;
    });
}

// Returns how many messages have arrived, and whether the node may have stopped waiting for a confirmation.
async function trial(here, publish) {
    const result = { arrived: 0, wasStalled: false };
    const prefix = `t${process.hrtime.bigint()}`;
    await Promise.all(
        Array.from({ length: SUBSCRIBERS }, async (_, n) => {
            const end = `${prefix}.${n}`;
            const client = await subscriber(here, "SUBSCRIBE", end);
            const readUntil = async (name) => {
                for (let push; (push = await client.next())[1] !== name;) result.arrived += push.at(-1) === "hi";
            };
            for (let i = 0; i < MESSAGES / SUBSCRIBERS; i++) {
                const begun = Date.now();
                client.send(["SUBSCRIBE", "SSUBSCRIBE", "PSUBSCRIBE"][i % 3], `${end}.${i}`);
                await readUntil(`${end}.${i}`);
                publish(`${end}.${i}`, "hi");
                result.wasStalled ||= Date.now() - begun > 900;
            }
            const repeater = setInterval(() => publish(end, "end"), 10);
            await readUntil(end).finally(() => clearInterval(repeater));
            client.close();
        }),
    );
    return result;
}

async function assertAllArrive(here, publish) {
    let result = await trial(here, publish);
    for (let again = 0; again < 5 && result.wasStalled && result.arrived < MESSAGES; again++)
        result = await trial(here, publish);
    assert.equal(result.arrived, MESSAGES);
}

async function threeNodes(t) {
    const here = await distantMember(t, "here");
    const nodes = [here, await distantMember(t, "there", here), await distantMember(t, "third", here)];
    await untilConnected(...nodes);
    return nodes;
}

// A node that the machine stalls for a second counts as 1, so the right answer may need another try.
async function assertAnswer(client, words, expected) {
    await until(async () => {
        assert.deepEqual(await client.call("PUBSUB", ...words), expected);
        return true;
    });
}

if (process.env.NATTER_NATS_SERVER) {
    it("a confirmed subscription receives all that is then published at a nats-server, which gets no COUNT", async (t) => {
        const here = await distantMember(t, "here");
        const there = await distantMember(t, "there", here, process.env.NATTER_NATS_SERVER);
        await untilConnected(here, there);
        await subscriber(here, "SUBSCRIBE", "hello");
        assert.deepEqual(await (await join(here)).call("PUBSUB", "NUMSUB", "hello"), ["hello", 1]);

        const publisher = await joinNats(there);
        await assertAllArrive(here, (subject, text) => publisher.publish(subject, text));
        assert.doesNotMatch(there.log, /parser ERROR|Unknown Protocol/i);
    });
} else {
    it("a confirmed subscription receives all that is then published at another node, also if a third one hangs", async (t) => {
        const [here, there, third] = await threeNodes(t);
        const publisher = await join(there);
        const publish = (channel, text) => publisher.send("PUBLISH", channel, text);
        await assertAllArrive(here, publish);
        third.signal("SIGSTOP");
        await assertAllArrive(here, publish);
    });

    it("NUMSUB counts the Redis subscribers of exactly this channel and account on all nodes", async (t) => {
        const [here, there, third] = await threeNodes(t);
        for (const node of [here, there, there, third, third, third]) await subscriber(node, "SUBSCRIBE", "a b");
        for (const node of [there, there]) await subscriber(node, "SSUBSCRIBE", "a b");
        await subscriber(there, "PSUBSCRIBE", "a b");
        await subscriber(there, "PSUBSCRIBE", "a*");
        await subscriber(there, "SUBSCRIBE", "a b", "b");
        const nc = await joinNats(there);
        nc.subscribe("a~20b");
        await nc.flush();

        const client = await join(here);
        await assertAnswer(
            client,
            ["NUMSUB", "a b", "hello", "none", "a b"],
            ["a b", 6, "hello", 0, "none", 0, "a b", 6],
        );
        await assertAnswer(client, ["SHARDNUMSUB", "a b"], ["a b", 2]);
        await assertAnswer(await join(third, "b"), ["NUMSUB", "a b"], ["a b", 1]);
        await assertAnswer(await join(here, "limited"), ["NUMSUB", "a b"], ["a b", 0]);

        third.signal("SIGSTOP");
        await client.write(resp.encode("PUBSUB", "NUMSUB", "none", "a b") + resp.encode("ECHO", "later"));
        assert.deepEqual((await client.next()).slice(0, 3), ["none", 0, "a b"]);
        assert.equal(await client.next(), "later");
        await assertAnswer(client, ["NUMSUB", "a b"], ["a b", 4]);
        third.signal("SIGCONT");
        await assertAnswer(client, ["NUMSUB", "a b"], ["a b", 6]);

        third.signal("SIGSTOP");
        const leaving = await join(here);
        await leaving.send("PUBSUB", "NUMSUB", "a b");
        leaving.socket.resetAndDestroy(); // the question outlives its client
        await third.kill();
        await assertAnswer(client, ["NUMSUB", "a b"], ["a b", 3]);
        await here.stop();
    });

    it("a node stops while a confirmation and a NUMSUB wait for another node", async (t) => {
        const [here, there] = await threeNodes(t);
        const [held, asker, witness] = [await join(here), await join(here), await join(here)];
        await subscriber(there, "SUBSCRIBE", "a");
        there.signal("SIGSTOP");
        await asker.send("PUBSUB", "NUMSUB", "a");
        await held.send("SUBSCRIBE", "b");
        await until(async () => (await witness.call("PUBLISH", "b", "last")) === 1);
        await here.stop();
        assert.deepEqual(await held.next(), ["subscribe", "b", 1]);
        assert.deepEqual(await held.next(), ["message", "b", "last"]);
    });

    it("CHANNELS and NUMPAT show each name once, for one account, within the permissions", async (t) => {
        const [here, there] = await threeNodes(t);
        for (const name of ["open.1", "open.1", "secret", ""]) await subscriber(here, "SUBSCRIBE", name);
        for (const name of ["open.*", "open.*", "open.?", "secret", "*"]) await subscriber(here, "PSUBSCRIBE", name);
        await subscriber(here, "SSUBSCRIBE", "open.shard");
        await subscriber(here, "SUBSCRIBE", "of.b", "b");
        for (const name of ["far away", "secret", "_INBOX.x"]) await subscriber(there, "SUBSCRIBE", name);
        await subscriber(there, "PSUBSCRIBE", "wide.*");
        await subscriber(there, "SUBSCRIBE", "far.of.b", "b");

        const [client, limited] = [await join(here), await join(here, "limited")];
        await until(async () => (await client.call("PUBLISH", "wide.x", "")) === 2);
        // NATS clients of the other nodes subscribe to "hello".
        assert.deepEqual((await client.call("PUBSUB", "CHANNELS")).sort(), [
            "",
            "far away",
            "hello",
            "open.1",
            "secret",
        ]);
        assert.deepEqual(await client.call("pubsub", "channels", "s*t"), ["secret"]);
        assert.deepEqual(await client.call("PUBSUB", "SHARDCHANNELS", "o*"), ["open.shard"]);
        assert.deepEqual(await (await join(there)).call("PUBSUB", "SHARDCHANNELS", "*shard"), ["open.shard"]);
        assert.equal(await client.call("PUBSUB", "NUMPAT"), 4);
        assert.deepEqual(await limited.call("PUBSUB", "CHANNELS"), ["open.1"]);
        assert.equal(await limited.call("PUBSUB", "NUMPAT"), 2);
        await until(() => /asks_for=numpat/.test(here.log));
    });

    it("PUBSUB has limits", async (t) => {
        const here = await distantMember(t, "here");
        const names = Array.from({ length: 10_500 }, (_, i) => `c${i}`);
        const [greedy, client] = [await join(here), await join(here)];
        await greedy.send("SUBSCRIBE", ...names);
        await until(() => greedy.unread.endsWith(`:${names.length}\r\n`));

        assert.equal(new Set(await client.call("PUBSUB", "CHANNELS")).size, 10_000);
        assert.equal((await client.call("PUBSUB", "CHANNELS", "c10???")).length, 500);
        assert.deepEqual(
            await client.call("PUBSUB", "NUMSUB", ...names.slice(0, 1000)),
            names.slice(0, 1000).flatMap((n) => [n, 1]),
        );
        assert.match(await client.call("PUBSUB", "NUMSUB", ...names.slice(0, 1001)), /^-ERR too many channels/);
        assert.deepEqual(await client.call("PUBSUB", "NUMSUB"), []);
        assert.equal(
            await client.call("PUBSUB", "NUMPAT", "x"),
            "-ERR wrong number of arguments for 'pubsub|numpat' command",
        );
        assert.equal(await client.call("PUBSUB", "x"), "-ERR unknown subcommand 'x'. Try PUBSUB HELP.");
    });
}
