"use strict";
// Redis clients that are wrong, malicious or slow, and a node that dies. Each fault costs only the client that causes
// it.

const assert = require("node:assert/strict");
const { test } = require("node:test");
const resp = require("../../support/js/resp.js");
const { freePort, startMember, startServer, until } = require("../../support/harness");

const WRONGPASS = "-WRONGPASS invalid username-password pair or user is disabled.";
const NOPERM = "-NOPERM No permissions to access a channel";

// Starts a node until the end of the test. node.connect(...command) returns a client whose first command has succeeded.
async function redisNode(t, config = "") {
    const node = await startServer({
        config: ({ redisPort, httpPort }) =>
            `redis { listen: "127.0.0.1:${redisPort}" }\nhttp: "127.0.0.1:${httpPort}"\n${config}`,
    });
    const clients = [];
    t.after(async () => {
        clients.forEach((client) => client.close());
        if (!node.isStopped) await node.stop();
    });
    node.connect = async (...command) => {
        const client = await resp.connect(node.redisPort);
        clients.push(client);
        if (command.length > 0) assert.doesNotMatch(String(await client.call(...command)), /^-/);
        return client;
    };
    node.lost = async (reason) => {
        const metrics = await node.metrics();
        return Number(metrics.match(new RegExp(`^\\w*lost\\w*{.*reason="${reason}".*} (\\d+)`, "m"))?.[1] ?? 0);
    };
    return node;
}

test("the third wrong password closes the connection, and commands behind a wrong one do nothing", async (t) => {
    const node = await redisNode(t, "authorization { user: ann, password: secret, timeout: 45 }");
    const [subscriber, guesser] = [await node.connect("AUTH", "ann", "secret"), await node.connect()];
    await subscriber.call("SUBSCRIBE", "a");
    guesser.write(
        "AUTH ann 1\r\nPUBLISH a forged\r\nAUTH secret\r\nHELLO 3 AUTH ann 3\r\nAUTH ann secret\r\nPUBLISH a late\r\n",
    );
    assert.equal(
        await guesser.closed(),
        `${WRONGPASS}\r\n-NOAUTH Authentication required.\r\n${WRONGPASS}\r\n${WRONGPASS}\r\n`,
    );
    await (await node.connect("AUTH", "ann", "secret")).call("PUBLISH", "a", "real");
    assert.deepEqual(await subscriber.next(), ["message", "a", "real"]);
});

test("the token is the password of the user default, and of no other", async (t) => {
    const node = await redisNode(t, "authorization { token: sesame, timeout: 45 }");
    const client = await node.connect();
    assert.equal(await client.call("AUTH", "other", "sesame"), WRONGPASS);
    assert.equal(await client.call("AUTH", "sesam"), WRONGPASS);
    assert.equal(await client.call("AUTH", "sesame"), "+OK");
    assert.equal(await client.call("PUBLISH", "a", ""), 0);
    await node.connect("HELLO", 3, "AUTH", "default", "sesame");
});

test("one denied channel refuses the whole command, and patterns leave it out", async (t) => {
    const node = await redisNode(
        t,
        `authorization { timeout: 45, users: [{user: all, password: x},
        {user: ann, password: x, permissions: {publish: a.b, subscribe: {allow: "a.>", deny: a.secret}}}] }`,
    );
    const [ann, all] = [await node.connect("HELLO", 3, "AUTH", "ann", "x"), await node.connect("AUTH", "all", "x")];
    assert.equal(await ann.call("SUBSCRIBE", "a.b", "a.secret", "a.c"), NOPERM);
    assert.equal(await ann.call("PSUBSCRIBE", "a*"), NOPERM);
    assert.equal(await all.call("PUBLISH", "a.b", "x"), 0);
    assert.equal(await ann.call("PUBLISH", "a.c", "x"), NOPERM);
    await until(async () => (await node.lost("publish_denied")) === 1);
    assert.deepEqual(await ann.call("PSUBSCRIBE", "a.*"), ["psubscribe", "a.*", 1]);
    await all.call("PUBLISH", "a.secret", "x");
    await all.call("PUBLISH", "a.b", "x");
    assert.deepEqual(await ann.next(), ["pmessage", "a.*", "a.b", "x"]);
});

for (const max of [100, 1 << 20]) {
    test(`a payload of ${max} + 1 bytes is skipped and counted, and the next command works`, async (t) => {
        const node = await redisNode(t, `max_payload: ${max}`);
        const [subscriber, publisher] = [await node.connect("SUBSCRIBE", "a"), await node.connect()];
        const commands = (size) => "QUIT\r\n".repeat(size / 6 + 1).slice(0, size);
        publisher.write([max + 1, max, 5 * max, 1].map((size) => resp.encode("PUBLISH", "a", commands(size))).join(""));
        for (const size of [max, 1]) {
            assert.equal(await publisher.next(), `-ERR message is larger than max_payload (${max} bytes)`);
            assert.equal(await publisher.next(), 1);
            assert.ok((await subscriber.next())[2] === commands(size));
        }
        await until(async () => (await node.lost("too_large")) === 2);
    });
}

test("a message to a channel with too long a name is counted", async (t) => {
    const node = await redisNode(t, "max_control_line: 1000, max_payload: 2000");
    const client = await node.connect();
    for (const channel of ["a".repeat(1001), " ".repeat(400), "a".repeat(2001)]) {
        assert.equal(await client.call("PUBLISH", channel, "x"), 0);
    }
    await until(async () => (await node.lost("too_large")) === 3);
});

test("a subscription with too long a name is reported, but causes no error", async (t) => {
    const node = await redisNode(t);
    const [client, publisher] = [await node.connect(), await node.connect()];
    for (const name of [".".repeat(130), " ".repeat(2000), "a".repeat(100000)]) {
        for (const command of ["subscribe", "ssubscribe", "unsubscribe", "sunsubscribe"]) {
            assert.deepEqual(await client.call(command, name), [command, name, 0]);
            assert.equal(await publisher.call("PUBLISH", name, "x"), 0);
        }
    }
    await until(() => /account.unsupported .*long_channel/.test(node.log));
});

test("a message of 8 MiB reaches the subscribers of a node that still has the default max_payload", async (t) => {
    const old = await startMember(t, "");
    const upgraded = await startMember(t, "max_payload: 8mb", [old.routePort]);
    const [subscriber, publisher] = await Promise.all([old, upgraded].map((node) => resp.connect(node.redisPort)));
    t.after(() => [subscriber, publisher].forEach((client) => client.close()));
    await subscriber.call("SUBSCRIBE", "large");
    await until(async () => (await publisher.call("PUBLISH", "large", "x".repeat(8 << 20))) === 1);
    assert.equal((await subscriber.next())[2].length, 8 << 20);
});

test("SET fails, also in a transaction, and the log names it once", async (t) => {
    const node = await redisNode(t);
    const client = await node.connect();
    for (const command of [
        ["SET", "a", "b"],
        ["SET", "a", "b"],
        ["GET", "a"],
    ]) {
        assert.equal(
            await client.call(...command),
            `-ERR unknown command '${command[0]}', natter has only publish and subscribe`,
        );
    }
    await until(() => /account\.unsupported.*asks_for=GET/i.test(node.log));
    assert.equal(node.log.match(/account\.unsupported.*asks_for=SET/gi).length, 1);
    await client.call("MULTI");
    assert.match(await client.call("SET", "a", "b"), /^-ERR /);
    assert.match(await client.call("EXEC"), /^-EXECABORT /);
});

test("a web page cannot publish with an HTTP request", async (t) => {
    const node = await redisNode(t);
    const subscriber = await node.connect("SUBSCRIBE", "a");
    for (const method of ["POST", "GET", "PUT"]) {
        const client = await node.connect();
        client.write(`${method} / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 18\r\n\r\nPUBLISH a forged\r\n`);
        assert.match(await client.closed(), method === "POST" ? /^$/ : /^(-ERR unknown command .*\r\n)?$/);
    }
    await node.connect("PUBLISH", "a", "real");
    assert.deepEqual(await subscriber.next(), ["message", "a", "real"]);
});

test("a subscriber that does not read is closed without a word, and the others miss nothing", async (t) => {
    const node = await redisNode(t, "max_pending: 2MB");
    const [slow, fast] = [await node.connect("SUBSCRIBE", "a"), await node.connect("SUBSCRIBE", "a")];
    const publisher = await node.connect();
    const payload = "x".repeat(200_000);
    const message = resp.encode("message", "a", payload);
    slow.socket.pause();
    await until(async () => {
        const receivers = await publisher.call("PUBLISH", "a", payload);
        assert.ok((await fast.nextText()) === message);
        return receivers === 1;
    });
    await until(() => node.lost("slow_consumer"));
    slow.socket.resume();
    assert.ok(message.startsWith((await slow.closed()).replaceAll(message, "")));
});

test("a client that never reads its answers is closed", async (t) => {
    const node = await redisNode(t, "max_pending: 2MB\nwrite_deadline: 1s");
    const client = await node.connect();
    client.socket.pause();
    client.write(resp.encode("ECHO", "x".repeat(4000)).repeat(8000));
    await until(() => /slow/i.test(node.log));
    await node.connect("PING");
});

test("the subscribers of a killed node no longer count, and work again at another node", async (t) => {
    const routes = [await freePort(), await freePort()];
    const cluster = (i) =>
        `cluster { name: c, listen: "127.0.0.1:${routes[i]}", routes: ["nats://127.0.0.1:${routes[0]}"] }`;
    const [stays, dies] = [await redisNode(t, cluster(0)), await redisNode(t, cluster(1))];
    const [publisher, subscriber] = [await stays.connect(), await dies.connect("SUBSCRIBE", "a")];
    const count = async () => (await publisher.call("PUBSUB", "NUMSUB", "a"))[1];
    await until(async () => (await count()) === 1);
    await dies.kill();
    assert.equal(await subscriber.closed(), "");
    await until(async () => (await count()) === 0 && (await publisher.call("PUBLISH", "a", "lost")) === 0);
    const again = await stays.connect("SUBSCRIBE", "a");
    assert.equal(await publisher.call("PUBLISH", "a", "hi"), 1);
    assert.deepEqual(await again.next(), ["message", "a", "hi"]);
});
