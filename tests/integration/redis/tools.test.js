"use strict";
// redis-cli and PHP, logins in a URL, and a framework that needs keys.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { startProcess, until } = require("../../support/harness");
const { Application } = require("../../support/frameworks/application.js");
const { Backplane, isRedis } = require("../../support/frameworks/backplane.js");

async function outputOf(t, program, ...args) {
    const tool = startProcess(t, program, args);
    await tool.closed;
    return tool.log;
}

for (const protocol of ["-2", "-3"]) {
    it(`redis-cli ${protocol} subscribes, counts and publishes`, async (t) => {
        const cli = [protocol, "-u", (await Backplane.start(t)).url];
        const subscriber = startProcess(t, "redis-cli", [...cli, "subscribe", "a b"]);
        await subscriber.logs("subscribe\na b\n1\n");
        assert.equal(await outputOf(t, "redis-cli", ...cli, "publish", "a b", "hello"), "1\n");
        await subscriber.logs("message\na b\nhello\n");
        for (const _ of ["one node", "the other"])
            assert.equal(await outputOf(t, "redis-cli", ...cli, "pubsub", "numsub", "a b"), "a b\n1\n");
    });
}

it("phpredis receives through a pattern, and publishes alone and in a transaction", async (t) => {
    const { port } = await Backplane.start(t);
    const php = (code) => ["-r", `$redis = new Redis(); $redis->connect('127.0.0.1', ${port}); ${code}`];
    const subscriber = startProcess(
        t,
        "php",
        php(
            '$redis->psubscribe(["news.*"], function ($redis, $pattern, $channel, $text) { echo "$channel $text\\n"; });',
        ),
    );
    // phpredis does not report the confirmation.
    await until(async () => (await outputOf(t, "php", ...php('echo $redis->publish("news.a", "one");'))) === "1");
    await subscriber.logs("news.a one\n");
    const transaction = '$redis->multi()->publish("news.b", "two")->publish("sport", "x")->exec()';
    assert.equal(await outputOf(t, "php", ...php(`echo json_encode(${transaction});`)), "[1,0]");
    await subscriber.logs("news.a one\nnews.b two\n");
});

const logins = {
    "a token": {
        inUrl: ":secret",
        options: "authorization { token: secret, timeout: 45 }",
        redisArguments: ["--requirepass", "secret"],
    },
    "a user": {
        inUrl: "web:secret",
        options: "authorization { users: [{ user: web, password: secret }], timeout: 45 }",
        redisArguments: "--requirepass other --user web on >secret &* +@all".split(" "),
    },
};
for (const [kind, login] of Object.entries(logins)) {
    it(`libraries log in with ${kind} in the URL`, async (t) => {
        const { url } = await Backplane.start(t, login);
        assert.match(await outputOf(t, "redis-cli", "-u", url, "publish", "a", "b"), /^NOAUTH/);
        const names = ["ioredis 5", "ioredis 6", "node-redis 4", "node-redis 6", "redis-py", "Action Cable"];
        await Promise.all(
            names.map(async (name, index) => {
                const application = await Application.start(t, name, `${url.replace("//", `//${login.inUrl}@`)}/1`);
                await application.subscribe(`room${index}`);
                assert.deepEqual(...(await application.exchange(`room${index}`, 3)));
            }),
        );
    });
}

it("Django's layer with keys fails at once, and the error names the reason", { skip: isRedis }, async (t) => {
    const { url } = await Backplane.start(t);
    const output = await outputOf(
        t,
        "/usr/bin/python3",
        "-c",
        `import asyncio, channels_redis.core as core
asyncio.run(core.RedisChannelLayer(hosts=["${url}"]).group_add("room", "consumer"))`,
    );
    assert.match(output, /unknown command 'ZADD', natter has only publish and subscribe/);
});
