"use strict";
// Subscriptions of Redis clients, and each way on which a message reaches them.

const { describe, it } = require("node:test");
const assert = require("node:assert/strict");
const resp = require("../../support/js/resp.js");
const { joinRaw, startNode, until } = require("../../support/harness");

const NOPERM = "-NOPERM No permissions to access a channel";

// Starts a node. Each user's password is its name.
async function redisNode(t, options = "", redis = "") {
    const node = await startNode(
        ({ redisPort }, text = options) => `redis { listen: "127.0.0.1:${redisPort}"\n ${redis} }\n${text}`,
    );
    const sockets = [];
    t.after(() => {
        sockets.forEach((socket) => socket.destroy());
        return node.stop();
    });
    node.redis = async (user) => {
        const client = await resp.connect(node.redisPort);
        sockets.push(client.socket);
        if (user) assert.equal(await client.call("AUTH", user, user), "+OK");
        return client;
    };
    node.nats = async (user) => {
        const socket = await joinRaw(node.port, { headers: true, no_responders: true, user, pass: user }, "", {
            answersPings: false,
        });
        sockets.push(socket);
        return socket;
    };
    return node;
}

const pub = (subject, payload, reply = "") =>
    `PUB ${subject} ${reply && `${reply} `}${payload.length}\r\n${payload}\r\n`;
function hpub(subject, header, payload, reply = "") {
    const head = `NATS/1.0\r\n${header}\r\n\r\n`;
    return `HPUB ${subject} ${reply && `${reply} `}${head.length} ${head.length + payload.length}\r\n${head}${payload}\r\n`;
}

async function take(client, count) {
    const values = [];
    while (values.length < count) values.push(await client.next());
    return values;
}

describe("the subscriptions of a Redis client", () => {
    it("are three sets, and each name gets a confirmation", async (t) => {
        const client = await (await redisNode(t)).redis();
        client.send("SUBSCRIBE", "a", "b", "a");
        assert.deepEqual(await take(client, 3), [
            ["subscribe", "a", 1],
            ["subscribe", "b", 2],
            ["subscribe", "a", 2],
        ]);
        assert.deepEqual(await client.call("PSUBSCRIBE", "a"), ["psubscribe", "a", 3]);
        assert.deepEqual(await client.call("SSUBSCRIBE", "a"), ["ssubscribe", "a", 1]);
        assert.deepEqual(await client.call("UNSUBSCRIBE", "zz"), ["unsubscribe", "zz", 3]);
        client.send("UNSUBSCRIBE");
        const ended = await take(client, 2);
        assert.deepEqual(
            [ended.map((e) => e[1]).sort(), ended.map((e) => e[2])],
            [
                ["a", "b"],
                [2, 1],
            ],
        );
        assert.deepEqual(await client.call("UNSUBSCRIBE"), ["unsubscribe", null, 1]);
        assert.deepEqual(await client.call("SUNSUBSCRIBE"), ["sunsubscribe", "a", 0]);
        assert.deepEqual(await client.call("PUNSUBSCRIBE", "a"), ["punsubscribe", "a", 0]);
        assert.equal(await client.call("PING"), "+PONG");
    });

    it("take many steps for a long command, and later answers wait", async (t) => {
        const node = await redisNode(t);
        const client = await node.redis();
        const names = Array.from({ length: 5000 }, (_, i) => `n${i}`);
        for (const end of ["UNSUBSCRIBE", "RESET"]) {
            client.write(resp.encode("SUBSCRIBE", ...names) + resp.encode(end) + resp.encode("PING"));
            assert.deepEqual(
                await take(client, names.length),
                names.map((name, i) => ["subscribe", name, i + 1]),
            );
            if (end === "RESET") assert.equal(await client.next(), "+RESET");
            else assert.deepEqual((await take(client, names.length)).map((e) => e[1]).sort(), [...names].sort());
            assert.equal(await client.next(), "+PONG");
        }
    });

    it("are refused for the whole command, at a limit or without permission", async (t) => {
        const node = await redisNode(
            t,
            `max_subscriptions: 2, authorization { timeout: 45
            users: [ { user: u, password: u, permissions { subscribe { allow: [ "a.>" ], deny: [ a.secret ] } } } ] }`,
        );
        const client = await node.redis("u");
        assert.equal(await client.call("SUBSCRIBE", "a.1", "b"), NOPERM);
        assert.equal(await client.call("PSUBSCRIBE", "a*"), NOPERM);
        assert.equal(await client.call("SUBSCRIBE", "a.1", "a.2", "a.3"), "-ERR too many subscriptions");
        client.send("PSUBSCRIBE", "a.s*", "a.s*", "a.s*");
        assert.deepEqual(await take(client, 3), Array(3).fill(["psubscribe", "a.s*", 1]));
        await (await node.nats("u")).ask(pub("a.secret", "no") + pub("a.small", "yes"));
        assert.deepEqual(await client.next(), ["pmessage", "a.s*", "a.small", "yes"]);
    });

    it("close the client if a reload denies one", async (t) => {
        const users = (allowed) =>
            `authorization { timeout: 45, users: [ { user: u, password: u, permissions { subscribe: ${allowed} } } ] }`;
        const node = await redisNode(t, users("[ a, b ]"));
        const [kept, closed] = [await node.redis("u"), await node.redis("u")];
        await kept.call("SUBSCRIBE", "a");
        await closed.call("SUBSCRIBE", "b");
        node.reload(users("a"));
        assert.doesNotMatch(await closed.closed(), /'/);
        assert.deepEqual(await kept.call("PING"), ["pong", ""]);
    });
});

describe("messages for Redis clients", () => {
    it("have the bytes of each kind of subscription and protocol, without headers and reply", async (t) => {
        const node = await redisNode(t);
        const nats = await node.nats();
        const readers = [];
        for (const first of "*>*>") {
            for (const [command, name, prefix] of [
                ["SUBSCRIBE", "a.b", "3\r\n$7\r\nmessage"],
                ["SSUBSCRIBE", "a.b", "3\r\n$8\r\nsmessage"],
                ["PSUBSCRIBE", "a.?", "4\r\n$8\r\npmessage\r\n$3\r\na.?"],
            ]) {
                const client = await node.redis();
                if (first === ">") await client.call("HELLO", 3);
                await client.call(command, name);
                readers.push({ client, prefix: `${first}${prefix}\r\n$3\r\na.b\r\n$` });
            }
        }
        const large = "x".repeat(100_000);
        await nats.ask("SUB a.b ca.b\r\n"); // the same sid
        await nats.ask(
            ["", "hi", large]
                .map((p) => pub("a.b", p) + pub("a.b", p, "r") + hpub("a.b", "A: b", p) + hpub("a.b", "A: b", p, "r"))
                .join(""),
        );
        for (const { client, prefix } of readers) {
            for (const payload of ["", "hi", large].flatMap((p) => [p, p, p, p]))
                assert.equal(await client.nextText(), `${prefix}${payload.length}\r\n${payload}\r\n`);
        }
        await nats.hears(/MSG a.b ca.b r 2\r\nhi\r\n/);
    });

    it("follow a change of the protocol", async (t) => {
        const node = await redisNode(t);
        const [client, nats] = [await node.redis(), await node.nats()];
        await client.call("HELLO", 3);
        await client.call("SUBSCRIBE", "a");
        await nats.ask(pub("a", "1"));
        assert.match(await client.nextText(), /^>3/);
        await client.call("HELLO", 2);
        await nats.ask(pub("a", "2"));
        assert.match(await client.nextText(), /^\*3/);
    });

    for (const [separator, pattern, names] of [
        [
            ".",
            "*",
            [
                ["orders.eu", "orders.eu"],
                ["chat:room:7", "chat:room:7"],
                ["socket.io#/#", "socket.io#/#"],
                ["a b", "a~20b"],
                ["a..b", "a.~.b"],
                ["a.", "a.~"],
                ["a.*", "a.~2A"],
                [">", "~3E"],
                ["50~", "50~~"],
                ["ann~2Elee", "ann~2Elee"],
                ["\0\r\n\xff", "~00~0D~0A\xff"],
                ["", "~"],
            ],
        ],
        [
            ":",
            "a:*",
            [
                ["a:room:7", "a.room.7"],
                ["a:b.c", "a.b:c"],
                ["a::", "a.~.~"],
            ],
        ],
    ]) {
        it(`go from NATS and back, with the separator "${separator}"`, async (t) => {
            const node = await redisNode(t, "", `separator: "${separator}"`);
            const [exact, wide, publisher, nats] = [
                await node.redis(),
                await node.redis(),
                await node.redis(),
                await node.nats(),
            ];
            await wide.call("PSUBSCRIBE", pattern);
            for (const [channel, subject] of names) {
                await exact.call("SUBSCRIBE", channel);
                await nats.ask(`${pub(subject, "out")}SUB ${subject} ${subject}\r\n`);
                assert.deepEqual(await exact.next(), ["message", channel, "out"]);
                if (channel !== "") assert.deepEqual(await wide.next(), ["pmessage", pattern, channel, "out"]);
                assert.equal(await publisher.call("PUBLISH", channel, "in"), channel === "" ? 2 : 3);
                assert.deepEqual(await exact.next(), ["message", channel, "in"]);
                if (channel !== "") assert.deepEqual(await wide.next(), ["pmessage", pattern, channel, "in"]);
                await until(() => nats.text.includes(`MSG ${subject} ${subject} 2\r\nin\r\n`));
            }
        });
    }

    it("pass the filter of a pattern subject by subject", async (t) => {
        const node = await redisNode(t);
        const [client, nats] = [await node.redis(), await node.nats()];
        const subjects = Array.from({ length: 3000 }, (_, i) => `n.${i}`);
        await client.call("PSUBSCRIBE", "n.*[05]");
        await nats.ask(["n.50~0", "n.~2A0", "n.*.0", ...subjects].map((subject) => pub(subject, subject)).join(""));
        assert.deepEqual(
            await take(client, 600),
            subjects.filter((s) => /[05]$/.test(s)).map((s) => ["pmessage", "n.*[05]", s, s]),
        );
        await nats.ask(`SUB reply 1\r\n${pub("n.1", "", "reply")}`);
        await nats.hears(/NATS\/1.0 503/);
    });

    it("are counted as lost if patterns take too long, and other accounts go on", async (t) => {
        const node = await redisNode(
            t,
            `authorization { timeout: 45 }
            accounts { A { users: [ { user: a, password: a } ] }, B { users: [ { user: b, password: b } ] } }`,
        );
        const [client, publisher, other] = [await node.redis("a"), await node.nats("a"), await node.redis("b")];
        const channel = "a".repeat(4000);
        for (const pattern of [`${"a*".repeat(1000)}b`, `*${"a".repeat(2000)}b`, "a*"])
            await client.call("PSUBSCRIBE", pattern);
        publisher.write(pub(channel, "x"));
        assert.equal(await other.call("PUBLISH", channel, "x"), 0);
        assert.deepEqual(await client.next(), ["pmessage", "a*", channel, "x"]);
        await until(() => /too_many_wildcards/.test(node.log));
        assert.equal(node.log.match(/client.subscribes_to_all account="A"/g).length, 1);
    });

    it("are counted in the answer to PUBLISH, and cross mappings and imports", async (t) => {
        const node = await redisNode(
            t,
            `authorization { timeout: 45 }
            accounts { A { users: [ { user: a, password: a } ], exports: [ { stream: "news.>" } ], mappings { old: news.s1 } }
                       B { users: [ { user: b, password: b } ], imports: [ { stream { account: A, subject: "news.>" }, prefix: a } ] } }`,
        );
        const [publisher, own, importer, nats] = [
            await node.redis("a"),
            await node.redis("a"),
            await node.redis("b"),
            await node.nats("a"),
        ];
        const count = (channel) => publisher.call("PUBLISH", channel, "x");
        await importer.call("PSUBSCRIBE", "a.news.s*");
        await importer.call("SUBSCRIBE", "a.news.s1");
        assert.deepEqual([await count("news.t"), await count("old")], [0, 1]);
        assert.deepEqual((await take(importer, 2)).sort(), [
            ["message", "a.news.s1", "x"],
            ["pmessage", "a.news.s*", "a.news.s1", "x"],
        ]);
        await own.call("SUBSCRIBE", "news.t");
        await own.call("PSUBSCRIBE", "news.t*");
        await nats.ask("SUB news.* q 1\r\nSUB news.* q 2\r\nSUB news.> 3\r\n");
        assert.deepEqual([await count("news.t"), await count("news.u"), await count("other")], [4, 2, 0]);
    });

    it("come from another node, which counts as one receiver", async (t) => {
        const cluster = (more = "") => `cluster { name: c, listen: "127.0.0.1:-1"\n ${more} }`;
        const a = await redisNode(t, cluster());
        const b = await redisNode(
            t,
            cluster(`routes: [ "nats://127.0.0.1:${(await a.page("varz")).cluster.cluster_port}" ]`),
        );
        const [client, publisher] = [await a.redis(), await b.redis()];
        await client.call("PSUBSCRIBE", "n.x*");
        await client.call("SUBSCRIBE", "n.x y");
        await until(async () => (await publisher.call("PUBLISH", "n.filtered", "")) === 1);
        assert.deepEqual(
            [await publisher.call("PUBLISH", "other", "1"), await publisher.call("PUBLISH", "n.x y", "2")],
            [0, 1],
        );
        assert.deepEqual((await take(client, 2)).sort(), [
            ["message", "n.x y", "2"],
            ["pmessage", "n.x*", "n.x y", "2"],
        ]);
    });

    it("include neither stored values nor notices", async (t) => {
        const node = await redisNode(t, 'last_value: [ "v.>", { subject: "p.*", presence: true, grace: 100ms } ]');
        const [client, publisher, nats] = [await node.redis(), await node.redis(), await node.nats()];
        await nats.ask(pub("v.a", "stored"));
        await publisher.call("PUBLISH", "p.ann", "online");
        await client.call("HELLO", 3);
        assert.deepEqual(await client.call("PSUBSCRIBE", "v.a*"), ["psubscribe", "v.a*", 1]);
        assert.deepEqual(await client.call("SUBSCRIBE", "p.ann"), ["subscribe", "p.ann", 2]);
        await nats.ask("SUB p.ann 1\r\n");
        publisher.close();
        await until(() => nats.text.includes("client_gone"));
        await nats.ask(pub("v.a", "live"));
        assert.deepEqual(await client.next(), ["pmessage", "v.a*", "v.a", "live"]);
    });

    it("wait under a rule, and come before a new protocol or the end of their subscription", async (t) => {
        const node = await redisNode(t, 'slow_subscribers: [ { subject: "s.>", keep: latest, every: 1m } ]');
        const client = await node.redis();
        await client.call("HELLO", 3);
        await client.call("PSUBSCRIBE", "s.*");
        const channels = Array.from({ length: 3000 }, (_, i) => `s.${i}`);
        for (const payload of ["first", "replaced", "last"]) {
            client.write(channels.map((channel) => resp.encode("PUBLISH", channel, payload)).join(""));
            await take(client, channels.length * (payload === "first" ? 2 : 1));
        }
        client.send("HELLO", 2); // those that wait come first, in the old protocol
        for (const _ of channels) assert.match(await client.nextText(), /^>4.*last\r\n$/s);
        await client.next();
        const other = await node.redis();
        for (const payload of ["first", "replaced", "last"]) {
            other.write(channels.map((channel) => resp.encode("PUBLISH", channel, payload)).join(""));
            await Promise.all([take(other, channels.length), payload === "first" && take(client, channels.length)]);
        }
        // The answer to PUBLISH does not wait for the client's shard. A new channel passes the rule, behind the others.
        await other.call("PUBLISH", "s.end", "first");
        assert.deepEqual(await client.next(), ["pmessage", "s.*", "s.end", "first"]);
        client.write(resp.encode("PUNSUBSCRIBE") + resp.encode("PING"));
        const texts = [];
        while (texts.length < channels.length) texts.push(await client.nextText());
        assert.deepEqual(
            texts.sort(),
            channels.map((channel) => resp.encode("pmessage", "s.*", channel, "last")).sort(),
        );
        assert.deepEqual(await take(client, 2), [["punsubscribe", "s.*", 0], "+PONG"]);
    });

    it("appear in traces", async (t) => {
        const node = await redisNode(t);
        const [client, nats] = [await node.redis(), await node.nats()];
        await client.call("PSUBSCRIBE", "a.b*");
        await nats.ask(`SUB trace 1\r\n${hpub("a.b", "Nats-Trace-Dest: trace", "hi")}`);
        assert.deepEqual(await client.next(), ["pmessage", "a.b*", "a.b", "hi"]);
        await nats.hears(/"sub":\s*"a\.(>|\\u003e)"/);
    });
});

it("runs the commands of different connections in order, as redis-py expects", async (t) => {
    const node = await redisNode(t);
    const [subscriber, publisher] = [await node.redis(), await node.redis()];
    await publisher.call("PING");
    for (let i = 0; i < 300; i++) {
        await subscriber.call("PING");
        const [, count] = await Promise.all([
            subscriber.call("SUBSCRIBE", `c${i}`),
            publisher.call("PUBLISH", `c${i}`, "hi"),
        ]);
        assert.equal(count, 1, `round ${i}`);
        await take(subscriber, 1);
    }
});
