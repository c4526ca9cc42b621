"use strict";
// The ways in which a Redis client logs in. tests/unit/broker/login/test_limits_table.c has operator mode.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { createHmac } = require("node:crypto");
const { once } = require("node:events");
const fs = require("node:fs");
const net = require("node:net");
const { setTimeout: delay } = require("node:timers/promises");
const tls = require("node:tls");
const resp = require("../../support/js/resp.js");
const { file, startNode, tlsBlock, until } = require("../../support/harness");
const { admit, startService } = require("../../support/js/callout.js");
const { Key } = require("../../support/js/operator.js");

const HASH_OF_SECRET = "$2a$04$zVHmKQtGGQob.b/Nc7l9NOk4HbPMyPVpyJheR4LCaMZgl/Y71rZDK";

const redisNode = (t, options, block = "") =>
    startNode(({ redisPort }) => `${options}\nredis { listen: "127.0.0.1:${redisPort}"\n${block} }`, "no_tls: true", {
        stopAfter: t,
    });

// Sends inline commands in one piece, and returns the first word of each answer.
async function converse(client, ...commands) {
    const answers = [];
    client.write(commands.map((command) => `${command}\r\n`).join(""));
    while (answers.length < commands.length) answers.push(String(await client.next()).split(/[ ,]/)[0]);
    client.close();
    return answers.join(" ");
}
const talk = async (node, ...commands) => converse(await resp.connect(node.redisPort), ...commands);

it("commands wait while a hash is checked, and a wrong password may be followed by the right one", async (t) => {
    const node = await redisNode(
        t,
        `authorization { timeout: 45, users: [ { user: eve, password: "${HASH_OF_SECRET}" }
        { user: default, password: "${HASH_OF_SECRET}" } ] }`,
    );
    assert.equal(
        await talk(node, "AUTH eve no", "PING", "HELLO 3 AUTH eve secret", "PUBLISH a b", "AUTH secret", "PING"),
        "-WRONGPASS -NOAUTH server 0 -ERR +PONG",
    );
    assert.equal(await talk(node, "AUTH secret", "PING"), "+OK +PONG");
    const guesser = await resp.connect(node.redisPort);
    guesser.write("AUTH eve 1\r\nAUTH nobody 2\r\nAUTH eve 3\r\nAUTH eve secret\r\n");
    assert.match(await guesser.closed(), /^(-WRONGPASS [^\r]*\r\n){3}$/);
});

it("the password of the default user may be the token", async (t) => {
    const node = await redisNode(t, "authorization { timeout: 45, token: secret }");
    assert.equal(
        await talk(node, "AUTH no", "AUTH eve secret", "AUTH secret", "PING"),
        "-WRONGPASS -WRONGPASS +OK +PONG",
    );
});

it("it may be a JWT, and a new one for the same end user may follow", async (t) => {
    const secret = "s".repeat(32);
    const token = (sub, seconds) => {
        const text = [{ alg: "HS256" }, { sub, exp: Math.floor(Date.now() / 1000) + seconds }]
            .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
            .join(".");
        return `${text}.${createHmac("sha256", secret).update(text).digest("base64url")}`;
    };
    fs.writeFileSync(file("secret"), secret);
    const node = await redisNode(
        t,
        `authorization { timeout: 45, users: [ { user: eve, password: "${HASH_OF_SECRET}" } ]
        tokens: [ { secret_file: "${file("secret")}", permissions { publish: a, subscribe: a } } ] }`,
    );
    assert.equal(
        await talk(
            node,
            `AUTH ${token("ann", -600)}`,
            `AUTH ${token("ann", 600)}`,
            "PUBLISH a x",
            "PUBLISH b x",
            `AUTH ${token("ann", 900)}`,
            `AUTH ${token("bob", 600)}`,
        ),
        "-WRONGPASS +OK 0 -NOPERM +OK -ERR",
    );
    assert.equal(
        await talk(node, `AUTH ${token("ann", 600)}`, "PUBSUB NUMSUB a"),
        "+OK -NOPERM",
        "too much work for an end user",
    );
});

it("an auth callout decides", async (t) => {
    const issuer = new Key("A");
    const node = await redisNode(
        t,
        `accounts { AUTH { users: [ { user: auth, password: x } ] }, APP {} }
        authorization { timeout: 45, auth_callout { issuer: ${issuer.public}, account: AUTH, auth_users: [ auth ] } }`,
    );
    const service = await startService({ servers: node.address, user: "auth", pass: "x" }, issuer, (request) =>
        request.connect_opts.pass === "sesame" ? admit(request, issuer, { aud: "APP", name: "ali" }) : { error: "no" },
    );
    t.after(() => service.close());
    assert.equal(await talk(node, "AUTH ali no", "PING", "AUTH ali sesame", "PING"), "-WRONGPASS -NOAUTH +OK +PONG");
    assert.equal(await talk(node, "AUTH sesame", "AUTH sesame", "PING"), "+OK +OK +PONG");
});

it("redis.no_auth_user applies only to Redis clients, who can log in once while they have no subscriptions", async (t) => {
    const node = await redisNode(
        t,
        `authorization { timeout: 45 }, accounts {
        A { users: [ { user: eve, password: x }, { user: guest, password: y, permissions { publish: a } } ] }
        B { users: [ { user: bob, password: "${HASH_OF_SECRET}" } ] } }`,
        "no_auth_user: guest",
    );
    const bob = await resp.connect(node.redisPort);
    t.after(() => bob.close());
    await bob.call("AUTH", "bob", "secret");
    await bob.call("SUBSCRIBE", "a");
    assert.equal(
        await talk(node, "PUBLISH a x", "AUTH eve no", "PUBLISH b x", "AUTH eve x", "PUBLISH b x", "AUTH guest y"),
        "0 -WRONGPASS -NOPERM +OK 0 -ERR",
    );
    assert.equal(
        await talk(node, "PUBLISH a x", "AUTH bob no", "PUBLISH a x", "AUTH bob secret", "PUBLISH a x", "AUTH eve x"),
        "0 -WRONGPASS 0 +OK 1 -ERR",
    );
    assert.equal(await talk(node, "AUTH guest y", "AUTH eve x"), "+OK -ERR");
    assert.equal(
        await talk(node, "HELLO 3", "SUBSCRIBE a", "AUTH eve x", "PUBLISH b x", "UNSUBSCRIBE a", "AUTH eve x"),
        "server subscribe -ERR -NOPERM unsubscribe +OK",
    );
    assert.equal(await talk(node, "HELLO 3", "AUTH eve x", "PUBLISH b x"), "server +OK 0");
    await assert.rejects(startService({ servers: node.address }), /Authorization Violation/);
});

it("with verify_and_map the certificate names the user", async (t) => {
    const verifies = `ca_file: "${file("ca.pem")}", verify`;
    const node = await redisNode(
        t,
        `${tlsBlock(`${verifies}_and_map: true`)}
        authorization { timeout: 45, users: [ { user: "CN=client", permissions { publish: a } } ] }`,
        tlsBlock(`${verifies}: true`),
    );
    const show = (name) =>
        new resp.Client(
            tls.connect({
                port: node.redisPort,
                host: "127.0.0.1",
                ca: fs.readFileSync(file("ca.pem")),
                cert: fs.readFileSync(file(`${name}.pem`)),
                key: fs.readFileSync(file("client.key")),
            }),
        );
    assert.equal(await converse(show("client"), "PUBLISH a x", "PUBLISH b x"), "0 -NOPERM");
    assert.equal(await converse(show("client"), "HELLO 3", "PUBLISH a x"), "server 0");
    assert.equal(await converse(show("mail"), "PING", "AUTH CN=client x"), "-NOAUTH -WRONGPASS");
});

it("the log explains a client that begins TLS at a port without TLS", async (t) => {
    const node = await redisNode(t, "");
    await once(tls.connect(node.redisPort, "127.0.0.1"), "error");
    await until(() => /client.handshake_failed .*redis.tls is not set/.test(node.log));
    assert.doesNotMatch(node.log, /account.unsupported/);
});

it("a client that is busy after it has connected may begin its TLS handshake late", async (t) => {
    const node = await redisNode(t, "", tlsBlock().replace(", timeout: 45", ""));
    const socket = net.connect(node.redisPort, "127.0.0.1");
    await once(socket, "connect");
    await delay(3000); // other ports allow two seconds
    const client = new resp.Client(tls.connect({ socket, host: "127.0.0.1", ca: fs.readFileSync(file("ca.pem")) }));
    t.after(() => client.close());
    assert.equal(await client.call("PING"), "+PONG");
});
