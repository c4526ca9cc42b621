"use strict";
// Sends the same bytes to redis-server (7.0 or later) and to a node, and compares the bytes of the answers.

const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const path = require("node:path");
const { test } = require("node:test");
const { connect, decode, encode } = require("../../support/js/resp.js");
const { newFolder, startProcess, startServer, until } = require("../../support/harness");

const skip = spawnSync("redis-server", ["--version"]).status !== 0 && "redis-server is missing";

// Starts both servers until the end of the test. Returns their addresses, that of redis-server first.
async function bothServers(t, redisArgs = [], config = "") {
    const folder = newFolder();
    const socket = path.join(folder, "socket");
    startProcess(t, "redis-server", [
        "--port",
        "0",
        "--unixsocket",
        socket,
        "--save",
        "",
        "--dir",
        folder,
        ...redisArgs,
    ]);
    const node = await startServer({
        stopAfter: t,
        config: ({ redisPort }) => `redis { listen: "127.0.0.1:${redisPort}" }\n${config}`,
    });
    const addresses = [{ path: socket }, { port: node.redisPort }];
    for (const address of addresses) (await until(() => connect(0, address))).close();
    return addresses;
}

// A step is an array of words, or a string of bytes.
const command = (line) => line.split(" ");
const commands = (...lines) => lines.map((line) => (Array.isArray(line) ? line : command(line)));
const bytesOf = (step) => (Array.isArray(step) ? encode(...step) : step);

const ways = {
    "in one segment": (client, steps) => client.write(steps.map(bytesOf).join("")),
    "byte by byte": async (client, steps) => {
        for (const byte of steps.map(bytesOf).join("")) {
            await client.write(byte);
            await new Promise(setImmediate);
        }
    },
};

// Redis 8 leaves out WRONGPASS if earlier answers are unsent, so it gets a login only after these answers.
async function sendToRedis(client, steps) {
    for (const [i, step] of steps.entries()) {
        if (Array.isArray(step) && step.includes("AUTH")) await until(() => split(client.unread).length >= i);
        await client.write(bytesOf(step));
    }
}

// Removes the intended differences, and those between versions of Redis.
function normalize(answer) {
    return answer
        .replace(/(\$7\r\nversion\r\n)\$\d+\r\n[\d.]+/, "$1")
        .replace(/(\$2\r\nid\r\n):\d+/, "$1")
        .replace(/(\$7\r\nmodules\r\n)[^]*/, "$1")
        .replace(/^(-ERR unknown command '.*?'),? .*/, "$1")
        .replace(/^(-ERR Can't execute '\w+)\|\w+/, "$1")
        .replace("the HELLO <proto> AUTH", "the HELLO AUTH")
        .replace(/^-NOPERM .*/, "-NOPERM");
}

function split(text) {
    const answers = [];
    for (let at = 0, end; at < text.length; at = end) {
        end = decode(text, at)?.end ?? text.length;
        answers.push(normalize(text.slice(at, end)));
    }
    return answers;
}

// Each conversation ends with QUIT, or with bytes that make the server close the connection.
async function compare(addresses, conversations, beginnings = [[], commands("HELLO 3")]) {
    for (const [name, steps] of Object.entries(conversations)) {
        for (const beginning of beginnings) {
            const run = async (address, send) => {
                const client = await connect(0, address);
                await send(client, [...beginning, ...steps]);
                return [name, ...split(await client.closed())];
            };
            const expected = await run(addresses[0], sendToRedis);
            for (const send of Object.values(ways)) assert.deepEqual(await run(addresses[1], send), expected);
        }
    }
}

const withoutLogin = {
    ping: commands("PING", "ping x", ["PING", ""], "PING a b", "EcHo x", ["ECHO", "\r\n\0\xff"], "ECHO", "QUIT now"),
    skipped: ["*0\r\n*-1\r\n\r\n\n  \r\n*1\r\n$4\r\nPING..", command("QUIT")],
    inline: ["PING\r\nping\n \tECHO \t x\r\nPUBLISH a b\r\nSUBSCRIBE a b\r\nQUIT\r\n"],
    unknown: commands("NOSUCH", "nosuch a b", ["a\r\nb"], [""], ["x".repeat(200)], "CLIENT NOSUCH", "pubsub x", "QUIT"),
    counts: commands(
        "PUBLISH",
        "PUBLISH a",
        "SPUBLISH a b c",
        "SUBSCRIBE",
        "PSUBSCRIBE",
        "SSUBSCRIBE",
        "SELECT",
        "AUTH",
        "CLIENT",
        "CLIENT SETNAME",
        "CLIENT GETNAME x",
        "CLIENT ID x",
        "PUBSUB",
        "PUBSUB NUMPAT x",
        "ROLE x",
        "RESET x",
        "MULTI x",
        "DISCARD x",
        "CONFIG",
        "CONFIG GET",
        "CLUSTER",
        "QUIT",
    ),
    hello: commands(
        "HELLO",
        "HELLO 4",
        "HELLO 1",
        "HELLO x",
        "HELLO 3 x",
        "HELLO 3 AUTH a",
        "HELLO 2 SETNAME",
        "CLIENT GETNAME",
        "hello 3 setname n",
        "CLIENT GETNAME",
        "HELLO",
        "HELLO 2",
        "QUIT",
    ),
    names: commands(
        "CLIENT GETNAME",
        "client setname a",
        "CLIENT GETNAME",
        ["CLIENT", "SETNAME", "a b"],
        "CLIENT GETNAME",
        ["CLIENT", "SETNAME", ""],
        "CLIENT GETNAME",
        "QUIT",
    ),
    server: commands("SELECT 3", "SELECT x", "ROLE", "CONFIG GET nosuch", "CLUSTER INFO", "CLUSTER SLOTS", "QUIT"),
    "needless login": commands(
        "AUTH default x",
        "AUTH x",
        "AUTH other x",
        "AUTH a b c",
        "HELLO 3 AUTH default x",
        "QUIT",
    ),
    publish: commands("PUBLISH a b", "SPUBLISH a b", ["PUBLISH", "", ""], "PUBLISH a..* b", "QUIT"),
    subscribe: commands(
        "SUBSCRIBE a b a",
        "PSUBSCRIBE a a*",
        "SSUBSCRIBE a",
        "UNSUBSCRIBE zz",
        "UNSUBSCRIBE b b",
        "PUNSUBSCRIBE a",
        ["SUBSCRIBE", "", "a b", "*"],
        ["UNSUBSCRIBE", "", "a b", "*"],
        "UNSUBSCRIBE",
        "UNSUBSCRIBE",
        "SUNSUBSCRIBE",
        "SUNSUBSCRIBE",
        "PUNSUBSCRIBE",
        "PUNSUBSCRIBE",
        "PING",
        "QUIT",
    ),
    subscribed: commands(
        "SUBSCRIBE a",
        "PING",
        "PING x",
        "PUBLISH b c",
        "ECHO x",
        "PUBLISH b",
        "NOSUCH",
        "CLIENT GETNAME",
        "PUBSUB NUMPAT",
        "SELECT 1",
        "UNSUBSCRIBE a",
        "PING",
        "SSUBSCRIBE a",
        "PING",
        "HELLO 3",
        "QUIT",
    ),
    reset: commands(
        "CLIENT SETNAME a",
        "SUBSCRIBE a",
        "PSUBSCRIBE b*",
        "RESET",
        "CLIENT GETNAME",
        "PUBLISH a b",
        "MULTI",
        "PING",
        "RESET",
        "EXEC",
        "UNSUBSCRIBE",
        "QUIT",
    ),
    multi: commands(
        "EXEC",
        "DISCARD",
        "MULTI",
        "EXEC",
        "MULTI",
        "PUBLISH a b",
        "MULTI",
        "PING",
        "SPUBLISH a b",
        "PING x",
        "EXEC",
        "MULTI",
        "PING",
        "DISCARD",
        "EXEC",
        "MULTI",
        "QUIT",
    ),
    "spoiled multi": commands(
        "MULTI",
        "NOSUCH",
        "PING",
        "EXEC",
        "MULTI",
        "PUBLISH a",
        "EXEC",
        "MULTI",
        "NOSUCH",
        "DISCARD",
        "MULTI",
        "PING",
        "EXEC",
        "QUIT",
    ),
    pubsub: commands(
        "PUBSUB NUMSUB",
        "PUBSUB NUMSUB x y x",
        "PUBSUB SHARDNUMSUB x",
        "PUBSUB CHANNELS x*",
        "PUBSUB SHARDCHANNELS x",
        "QUIT",
    ),
    "no count": ["PING\r\n*x\r\n"],
    "huge count": ["*99999999999\r\n"],
    "no string": ["*1\r\n+PING\r\n"],
    "empty line": ["*1\r\n\r\n"],
    "no length": ["*1\r\n$x\r\n"],
    "leading zero": ["*1\r\n$04\r\n"],
    "negative length": ["*1\r\n$-1\r\n"],
    "huge length": ["*1\r\n$536870913\r\n"],
};

test("commands get the answers of redis-server, in both protocols and any segmentation", { skip }, async (t) => {
    const addresses = await bothServers(t);
    await compare(addresses, withoutLogin);
    await compare(addresses, { post: ["POST / HTTP/1.1\r\n"], host: ["Host: a\r\n"] }, [[]]);
});

test("logins and permissions get the answers of redis-server", { skip }, async (t) => {
    const addresses = await bothServers(
        t,
        ["--requirepass", "secret", "--user", "ann", "on", ">pw", "+@all", "&a", "&b"],
        `authorization { timeout: 45, users: [{user: default, password: secret},
            {user: ann, password: pw, permissions: {publish: [a, b], subscribe: [a, b]}}] }`,
    );
    await compare(
        addresses,
        {
            before: commands(
                "PING",
                "PUBLISH a b",
                "PUBLISH a",
                "NOSUCH",
                "SUBSCRIBE a",
                "HELLO 3",
                "HELLO 4",
                "RESET",
                "QUIT",
            ),
            wrong: commands("AUTH x", "HELLO 3 AUTH ann x", "PING", "AUTH secret", "CLIENT GETNAME", "QUIT"),
            again: commands("AUTH ann pw", "AUTH ann pw", "AUTH ann x", "PUBLISH a b", "PUBLISH c d", "QUIT"),
            pipeline: commands(
                "HELLO 3 AUTH default secret SETNAME n",
                "SUBSCRIBE 1 2 3 4 5 6 7 8 9 10 11",
                "PUBLISH a b",
                "CLIENT GETNAME",
                "QUIT",
            ),
            denied: commands(
                "AUTH ann pw",
                "PUBLISH a x",
                "PUBLISH c x",
                "PUBLISH b x",
                "SUBSCRIBE a c",
                "PSUBSCRIBE *",
                "PING",
                "SUBSCRIBE b",
                "QUIT",
            ),
            "many strings": ["*11\r\n"],
            "long string": ["*2\r\n$4\r\nAUTH\r\n$16385\r\n"],
        },
        [[]],
    );
});

test("subscribers receive the bytes that redis-server sends", { skip }, async (t) => {
    const channels = ["a.b", "", "a b", ".", "*", "a.>", "50%", "%41", "\0\r\n\xff"];
    const payloads = ["hi", "", "\r\n$1\r\n\0", "x".repeat(200_000)];
    const run = async (address, protocol) => {
        const [subscriber, publisher] = [await connect(0, address), await connect(0, address)];
        const texts = [];
        const hear = async (client, count) => {
            while (count-- > 0) texts.push(await client.nextText());
        };
        await subscriber.call("HELLO", protocol);
        for (const [subscribe, publish, names] of [
            ["SUBSCRIBE", "PUBLISH", channels],
            ["SSUBSCRIBE", "SPUBLISH", channels],
            ["PSUBSCRIBE", "PUBLISH", ["?*", ""]],
        ]) {
            subscriber.send(subscribe, ...names);
            await hear(subscriber, names.length);
            publisher.write(
                channels
                    .flatMap((c) => payloads.slice(0, c === "a.b" ? 4 : 3).map((p) => encode(publish, c, p)))
                    .join(""),
            );
            publisher.write(`${publish} a.b inline\r\n${encode(publish, "a.b", "unchecked end").slice(0, -2)}..`);
            for (const about of ["NUMSUB a.b * x", "SHARDNUMSUB a.b", "NUMPAT", "CHANNELS 5*", "SHARDCHANNELS a?>"]) {
                publisher.send("PUBSUB", ...command(about));
            }
            await hear(publisher, 3 * channels.length + 3 + 5);
            await hear(subscriber, 3 * channels.length + 3);
            subscriber.send(subscribe.replace("SUB", "UNSUB"), ...names);
            await hear(subscriber, names.length);
        }
        for (const client of [subscriber, publisher]) {
            client.send("QUIT");
            texts.push(await client.closed());
        }
        return texts.map((text) => text.replace(payloads[3], "large"));
    };
    const [redis, natter] = await bothServers(t);
    for (const protocol of [2, 3]) assert.deepEqual(await run(natter, protocol), await run(redis, protocol));
});

test("the longest command, and a long transaction, get the answers of redis-server", { skip }, async (t) => {
    const names = Array.from({ length: 65_535 }, (_, i) => `channel${i}`);
    const text =
        encode("UNSUBSCRIBE", ...names) +
        encode("PUBLISH", "a", "x".repeat(50_000)) +
        encode("MULTI") +
        encode("PUBLISH", "a", "x".repeat(100)).repeat(10_000) +
        encode("EXEC") +
        encode("QUIT");
    const [expected, found] = await Promise.all(
        (await bothServers(t)).map(async (address) => {
            const client = await connect(0, address);
            client.write(text);
            return client.closed();
        }),
    );
    assert.ok(found === expected, `${found.length} bytes, not ${expected.length}; they end with ${found.slice(-100)}`);
});

// Returns all strings of up to <length> of these letters.
function stringsOf(letters, length) {
    return length === 0
        ? [""]
        : ["", ...stringsOf(letters, length - 1).flatMap((rest) => [...letters].map((c) => c + rest))];
}

test("11,111 patterns match the same channels as in redis-server", { skip }, async (t) => {
    const patterns = stringsOf("ac*?[]^-\\.", 4);
    const channels = [...stringsOf("ab]-\\.", 2), "^", "*", "[", "c", "aac", "a.c", "acac", "a.a.c"];
    const [expected, found] = await Promise.all(
        (await bothServers(t)).map(async (address) => {
            const [subscriber, asker] = [await connect(0, address), await connect(0, address)];
            const matches = [];
            subscriber.send("SUBSCRIBE", ...channels);
            for (const _ of channels) await subscriber.next();
            asker.write(patterns.map((pattern) => encode("PUBSUB", "CHANNELS", pattern)).join(""));
            for (const pattern of patterns) matches.push(`${pattern}: ${(await asker.next()).sort().join(" ")}`);
            return matches;
        }),
    );
    expected.forEach((line, i) => assert.equal(found[i], line));
});
