"use strict";
// The logins of an MQTT client, and its will. tests/unit/broker/login/test_limits_table.c has operator mode.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { createHmac } = require("node:crypto");
const { once } = require("node:events");
const fs = require("node:fs");
const path = require("node:path");
const tls = require("node:tls");
const { connect } = require("@nats-io/transport-node");
const mqtt = require("../../support/js/mqtt.js");
const { file, freePort, startNode, startProcess, tlsBlock, until } = require("../../support/harness");
const { admit, startService } = require("../../support/js/callout.js");
const { Key, Operator } = require("../../support/js/operator.js");
const { login, operatorServer } = require("../../support/js/resolvers.js");
const { tokenOf } = require("../../support/js/tokens.js");

const HASH_OF_SECRET = "$2a$04$zVHmKQtGGQob.b/Nc7l9NOk4HbPMyPVpyJheR4LCaMZgl/Y71rZDK";

const mqttNode = (t, options, block = "") =>
    startNode(({ mqttPort }) => `${options}\nmqtt { listen: "127.0.0.1:${mqttPort}"\n${block} }`, "no_tls: true", {
        stopAfter: t,
    });

// Returns the code of CONNACK. A PUBLISH follows CONNECT at once, and only an accepted client gets its PUBACK.
async function codeOf(client, user, password) {
    client.write(mqtt.encode.connect({ user, password }) + mqtt.encode.publish("a", "", { qos: 1 }));
    const { code } = await client.next();
    if (code === 0) assert.equal((await client.next()).type, "puback");
    else assert.equal(await client.closed(), "");
    client.close();
    return code;
}
const logIn = async (node, user, password) => codeOf(await mqtt.open(node.mqttPort), user, password);

it("packets wait while a hash is checked", async (t) => {
    const node = await mqttNode(
        t,
        `authorization { timeout: 45, users: [ { user: eve, password: "${HASH_OF_SECRET}" } ] }`,
    );
    assert.equal(await logIn(node, "eve", "secret"), 0);
    assert.equal(await logIn(node, "eve", "secret\0more"), 5);
    assert.equal(await logIn(node, "eve", "no"), 5);
    assert.equal(await logIn(node), 5);
    assert.equal(await logIn(node, "", "secret"), 5);
});

it("the password may be the token, but the user name may not", async (t) => {
    const node = await mqttNode(t, "authorization { timeout: 45, token: secret }");
    assert.equal(await logIn(node, "any", "secret"), 0);
    assert.equal(await logIn(node, "secret"), 5);
});

it("the password may be a JWT", async (t) => {
    const secret = "s".repeat(32);
    const token = (seconds) => {
        const text = [{ alg: "HS256" }, { sub: "ann", exp: Math.floor(Date.now() / 1000) + seconds }]
            .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
            .join(".");
        return `${text}.${createHmac("sha256", secret).update(text).digest("base64url")}`;
    };
    fs.writeFileSync(file("secret"), secret);
    const node = await mqttNode(
        t,
        `authorization { timeout: 45, users: [ { user: eve, password: "${HASH_OF_SECRET}" } ]
        tokens: [ { secret_file: "${file("secret")}", permissions { publish: a, subscribe: a } } ] }`,
    );
    assert.equal(await logIn(node, "any", token(600)), 0);
    assert.equal(await logIn(node, "any", token(-600)), 5);
    assert.equal(await logIn(node, "eve", "secret"), 0);
});

it("a device with a token works as the guide says", async (t) => {
    const guide = fs.readFileSync(path.join(__dirname, "../../../docs/guides/mqtt.md"), "utf8");
    const config = guide
        .match(/```conf\n.*\n([^`]*jwks_url[^`]*)/)[1]
        .replace("authorization {", "$& timeout: 45")
        .replace(/jwks_url: \S+/, `secret_file: "${file("token.secret")}"`);
    const node = await mqttNode(t, config);
    const backend = await connect({ servers: node.address, user: "backend", pass: "change-me", timeout: 45_000 });
    t.after(() => backend.close());
    const [replies, sizes] = [[], []];
    backend.subscribe("api.time", { callback: (_, request) => replies.push(request.reply) && request.respond("noon") });
    backend.subscribe("device.>", { callback: (_, message) => sizes.push(message.data.length) });
    await backend.flush();
    const run = (program, ...args) =>
        startProcess(t, program, ["-p", `${node.mqttPort}`, "-u", "lamp", "-P", tokenOf("lamp"), ...args]);

    await run(
        "mosquitto_pub",
        "-t",
        "api/time",
        "-m",
        "Rome",
        "-q",
        "1",
        "-D",
        "publish",
        "response-topic",
        "device/lamp/1",
    ).logs("Not authorized");
    await run("mosquitto_rr", "-t", "api/time", "-e", "_INBOX/_user/lamp/1", "-m", "Rome").logs("noon");
    assert.deepEqual(replies, ["_INBOX._user.lamp.1"]);
    fs.writeFileSync(file("list"), "x".repeat(2_000_000));
    run("mosquitto_pub", "-t", "device/lamp/list", "-q", "1", "-f", file("list"));
    await until(() => sizes.includes(2_000_000), "a large message arrives");
});

it("an auth callout decides", async (t) => {
    const issuer = new Key("A");
    const node = await mqttNode(
        t,
        `accounts { AUTH { users: [ { user: auth, password: x } ] }, APP {} }
        authorization { timeout: 45, auth_callout { issuer: ${issuer.public}, account: AUTH, auth_users: [ auth ] } }`,
    );
    const service = await startService({ servers: node.address, user: "auth", pass: "x" }, issuer, (request) =>
        request.connect_opts.pass.trim() === "sesame"
            ? admit(request, issuer, { aud: "APP", name: "ali" })
            : { error: "no" },
    );
    t.after(() => service.close());
    assert.equal(await logIn(node, "ali", "sesame"), 0);
    assert.equal(await logIn(node, "ali", "sesame".padEnd(12000)), 0, "the password can be a large token");
    assert.equal(await logIn(node, "ali", "no"), 5);
    const ali = { user: "ali", password: "sesame" };
    const watcher = await mqtt.connect(node.mqttPort, ali);
    t.after(() => watcher.close());
    await watcher.subscribe("will");
    (await mqtt.connect(node.mqttPort, { ...ali, will: { topic: "will", payload: "gone" } })).close();
    assert.equal((await watcher.next()).payload, "gone");
});

it("a revoked user has no will", async (t) => {
    const operator = await Operator.create();
    const shop = await operator.account("shop");
    const [ann, bob] = await Promise.all(["ann", "bob"].map((name) => shop.user(name, { bearer_token: true })));
    const port = await freePort();
    const node = await operatorServer(t, operator, {
        preload: operator.accounts,
        isEmpty: true,
        text: `mqtt { listen: "127.0.0.1:${port}" }`,
    });
    const device = ({ jwt }, payload) =>
        mqtt.connect(port, { user: "any", password: jwt, will: { topic: "will", payload } });
    const [watcher, valid, revoked] = [await device(ann, ""), await device(ann, "valid"), await device(bob, "revoked")];
    t.after(() => watcher.close());
    await watcher.subscribe("will");
    await shop.update({ revocations: { [bob.public]: Math.floor(Date.now() / 1000) + 60 } });
    (await login(t, node, await operator.system.user("admin"))).publish("$SYS.REQ.CLAIMS.UPDATE", shop.jwt);
    await revoked.closed();
    valid.close();
    assert.equal((await watcher.next()).payload, "valid");
});

it("with verify_and_map the certificate names the user", async (t) => {
    const node = await mqttNode(
        t,
        'authorization { timeout: 45, users: [ { user: "CN=client" } ] }',
        tlsBlock(`ca_file: "${file("ca.pem")}", verify_and_map: true`),
    );
    const show = (name) =>
        new mqtt.Client(
            tls.connect({
                port: node.mqttPort,
                host: "127.0.0.1",
                ca: fs.readFileSync(file("ca.pem")),
                cert: fs.readFileSync(file(`${name}.pem`)),
                key: fs.readFileSync(file("client.key")),
            }),
        );
    assert.equal(await codeOf(show("client")), 0);
    assert.equal(await codeOf(show("mail"), "CN=client"), 5);
});

it("the log explains a client that begins TLS at a port without TLS", async (t) => {
    const node = await mqttNode(t, "authorization { timeout: 45 }");
    await once(tls.connect(node.mqttPort, "127.0.0.1"), "error");
    await until(() => /mqtt.bad_packet .*mqtt.tls is not set/.test(node.log));
});

it("the log explains a WebSocket client at the MQTT port", async (t) => {
    const node = await mqttNode(t, "authorization { timeout: 45 }");
    await assert.rejects(fetch(`http://127.0.0.1:${node.mqttPort}/mqtt`));
    await until(() => /mqtt.bad_packet .*the port of the websocket block/.test(node.log));
});

it("a closed socket and an expired keep-alive publish the will", async (t) => {
    const node = await mqttNode(t, "authorization { timeout: 45 }");
    const watcher = await mqtt.connect(node.mqttPort);
    t.after(() => watcher.close());
    await watcher.subscribe("will");
    (await mqtt.connect(node.mqttPort, { will: { topic: "will", payload: "closed" } })).close();
    assert.equal((await watcher.next()).payload, "closed");
    const silent = await mqtt.connect(node.mqttPort, { keepAlive: 1, will: { topic: "will", payload: "silent" } });
    assert.equal((await watcher.next()).payload, "silent");
    assert.equal(await silent.closed(), "");
});

// A device sends <text> and resets its connection, and a write to it fails before the node reads that text. Returns
// a subscriber of its will, once the device has left; with <stays>, once it has no subscriptions.
async function resetAfter(t, text, { limits = "", isEncrypted = false, filter = "flood", stays = false }) {
    const node = await mqttNode(
        t,
        `write_deadline: "5m", no_auth_user: w, authorization { timeout: 45,
        users: [ { user: w, password: w }, { user: d, password: d, limits { ${limits} } } ] }`,
        isEncrypted ? tlsBlock() : "",
    );
    const open = async (options) => {
        const client = isEncrypted
            ? new mqtt.Client(tls.connect(node.mqttPort, "127.0.0.1", { ca: fs.readFileSync(file("ca.pem")) }))
            : await mqtt.open(node.mqttPort);
        assert.equal((await client.login(options)).code, 0);
        return client;
    };
    const watcher = await open();
    const device = await open({ id: "d", user: "d", password: "d", will: { topic: "will", payload: "gone" } });
    t.after(() => watcher.close());
    const find = async () => (await node.page("connz")).connections.find((c) => c.name === "d");
    await watcher.subscribe("will");
    await device.subscribe(filter);
    device.socket.pause();
    await until(async () => {
        watcher.publish("flood", "x".repeat(1e6));
        await watcher.sync();
        return (await find()).pending_bytes > 2e6;
    }, "the socket is full");
    node.signal("SIGSTOP");
    await until(() => /\) T /.test(fs.readFileSync(`/proc/${node.pid}/stat`, "utf8")), "the node has stopped");
    await device.write(text);
    device.close(); // with unread input, so the kernel resets the connection
    await device.closed();
    node.signal("SIGCONT");
    if (stays) await until(async () => (await find()).subscriptions === 0, "the device has no subscriptions");
    else await until(async () => !(await find()), "the device has left");
    return watcher;
}

async function hears(watcher, payloads) {
    for (const payload of payloads) assert.equal((await watcher.next()).payload, payload);
}

const publishes = (count) => mqtt.encode.publish("will", "m").repeat(count);
const rate = (count) => `max_messages_per_second: ${count}, max_messages_burst: 1`;

for (const [name, options] of Object.entries({
    "over TCP": {},
    "over TLS": { isEncrypted: true },
    "behind a rate limit": { limits: rate(20) },
    "behind a rate limit in a queue group": { limits: rate(20), filter: "$share/g/flood" },
})) {
    it(`DISCONNECT ${name} drops the will, even if a write to the device fails before it is read`, async (t) => {
        const watcher = await resetAfter(t, publishes(4) + mqtt.encode.disconnect(), options);
        await hears(watcher, [..."mmmm"]);
        watcher.publish("will", "end");
        await hears(watcher, ["end"]);
    });
}

it("after a failed write, the will follows the last messages of the device", async (t) => {
    await hears(await resetAfter(t, publishes(4), { limits: rate(20) }), [..."mmmm", "gone"]);
});

it("after a failed write, a device does not stay in its queue group to wait for a rate limit", async (t) => {
    const watcher = await resetAfter(t, publishes(500), { limits: rate(1), filter: "$share/g/flood", stays: true });
    await watcher.subscribe("$share/g/flood");
    for (let i = 0; i < 20; i++) watcher.publish("flood", "job");
    for (let i = 0; i < 20; i++) await until(async () => (await watcher.next()).payload === "job");
});
