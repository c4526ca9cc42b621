"use strict";
// A backend revokes the tokens of an end user, as docs/guides/tokens.md describes. tests/integration/permissions checks
// who may do that.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const crypto = require("node:crypto");
const fs = require("node:fs");
const mqtt = require("../../support/js/mqtt.js");
const resp = require("../../support/js/resp.js");
const {
    clusterBlock,
    connectLine,
    dial,
    file,
    listen,
    listenToWebSocket,
    logIn,
    natsClient,
    programs,
    startMember,
    startNode,
    startServer,
    until,
} = require("../../support/harness");
const { encode, guideConfig, tokenEntry, tokenOf } = require("../../support/js/tokens.js");

const REVOCABLE = guideConfig("revocable: true");
const BACKEND = { user: "backend", pass: "x" };
const now = () => Math.floor(Date.now() / 1000);

async function post(node, path, { body, headers, authorization = `Basic ${btoa("backend:x")}` } = {}) {
    const response = await fetch(`http://127.0.0.1:${node.websocketPort}${path}`, {
        method: "POST",
        body,
        headers: { authorization, ...headers },
    });
    return { status: response.status, text: await response.text() };
}

const revoke = async (node, name, more) => (await post(node, `/publish/$SYS.REVOKE.${name}`, more)).status;

async function isValid(node, token) {
    const socket = await logIn(node.port, { auth_token: token });
    socket.destroy();
    return socket.isIn;
}

// Returns a token that was issued after all revocations so far.
const laterToken = (name) => tokenOf(name, { iat: now() + 1 });

async function startCluster(t, ...configs) {
    const nodes = [];
    for (const config of configs)
        nodes.push(
            await startMember(
                t,
                config,
                nodes.map((node) => node.routePort),
            ),
        );
    await Promise.all(nodes.map((node) => node.logs("cluster.joined")));
    await until(async () =>
        (await Promise.all(nodes.map((node) => node.page("varz")))).every((v) => v.remotes === nodes.length - 1),
    );
    return nodes;
}

// Each of these subscribes to news.a, and returns a function that says { text, isClosed }.
const readers = {
    async nats(node, token) {
        const socket = await logIn(node.port, { auth_token: token });
        socket.write("SUB news.a 1\r\nPING\r\n");
        await socket.hears(/PONG[^]*PONG/);
        return () => socket;
    },
    async websocket(node, token) {
        const socket = listenToWebSocket(`ws://127.0.0.1:${node.websocketPort}`);
        await socket.hears(/INFO/);
        socket.send(`${connectLine({ auth_token: token })}SUB news.a 1\r\nPING\r\n`);
        await socket.hears(/PONG/);
        return () => socket;
    },
    async sse(node, token) {
        const socket = listen(dial(node.websocketPort));
        socket.write(
            `GET /subscribe?subject=news.a HTTP/1.1\r\nHost: a\r\nAccept: text/event-stream\r\nConnection: close\r\n` +
                `Authorization: Bearer ${token}\r\n\r\n`,
        );
        await socket.hears(/event: live/);
        return () => socket;
    },
    async mqtt(node, token) {
        const device = await mqtt.connect(node.mqttPort, { level: 5, user: "any", password: token });
        assert.deepEqual(await device.subscribe("news/a"), [0]);
        return () => ({ text: device.unread, isClosed: device.isClosed });
    },
    async redis(node, token) {
        const client = await resp.connect(node.redisPort);
        assert.equal(await client.call("AUTH", token), "+OK");
        await client.call("SUBSCRIBE", "news.a");
        return () => ({ text: client.unread, isClosed: client.isClosed });
    },
};

const openAll = (nodes, token) =>
    Promise.all(nodes.flatMap((node) => Object.values(readers).map((open) => open(node, token))));

it("stops delivery over all protocols and at all nodes before the status 204", async (t) => {
    const nodes = await startCluster(t, REVOCABLE, REVOCABLE, REVOCABLE);
    const bystanders = await openAll(nodes, tokenOf("bob"));
    for (let round = 0; round < 6; round++) {
        const name = `ann${round}@example.com`;
        const token = tokenOf(name);
        const revoked = await openAll(nodes, token);
        await until(async () => {
            await post(nodes[0], "/publish/news.a", { body: "before" });
            return revoked.every((state) => state().text.includes("before"));
        });
        assert.equal(await revoke(nodes[round % 3], encode(name)), 204);
        await Promise.all(nodes.map((node, i) => post(node, "/publish/news.a", { body: `after${round}.${i}` })));
        await until(() => revoked.every((state) => state().isClosed));
        for (const state of revoked) assert.doesNotMatch(state().text, /after/);
        assert.match(revoked[0]().text, /-ERR 'User Authentication Expired'/);
        assert.match(revoked[2]().text, /event: closed\n.*User Authentication Expired/);
        for (const node of nodes)
            assert.deepEqual([await isValid(node, token), await isValid(node, laterToken(name))], [false, true]);
    }
    await until(() => bystanders.every((state) => state().text.match(/after5/g)?.length === 3));
    assert.match(await nodes[0].metrics(), /^natter_revoked_clients_total 30$/m);
    assert.match(
        nodes[0].log,
        /token\.revoked account="WEB" name="ann0@example~2Ecom"[^]*client\.revoked .*user="ann0@example.com"/,
    );
});

it("refuses the token at each port, in a second CONNECT and after a reload, without locking out the address", async (t) => {
    const node = await startMember(t, `${REVOCABLE} max_failed_logins_per_ip: 3`);
    const token = tokenOf("ann");
    assert.equal(await revoke(node, "ann"), 204);
    await node.reloadAndWait(`${REVOCABLE.replace("news.>", "news.*")} max_failed_logins_per_ip: 3`);
    for (const wrong of [
        token,
        tokenOf("bob", { iat: undefined }),
        tokenOf("bob", { iat: now() + 60 }),
        tokenOf("bob", { exp: now() + 3700 }),
    ]) {
        for (let i = 0; i < 4; i++) assert.ok(!(await isValid(node, wrong)));
    }
    assert.equal((await post(node, "/publish/chat.red", { authorization: `Bearer ${token}` })).status, 401);
    await assert.rejects(readers.mqtt(node, token), /CONNACK/);
    await assert.rejects(readers.redis(node, token));
    const socket = await logIn(node.port, { auth_token: laterToken("ann") });
    assert.ok(socket.isIn);
    socket.write(connectLine({ auth_token: token }));
    await until(() => socket.isClosed);
});

it("is not undone by any message", async (t) => {
    const config = REVOCABLE.replace("WEB {", 'WEB { last_value: [ ">" ], ');
    const nodes = await startCluster(t, config, config);
    const token = tokenOf("ann");
    const headers = [
        {},
        { "Nats-Header-Nats-Rollup": "sub" },
        { "Nats-Header-Nats-Rollup": "all" },
        { "Nats-Header-Nats-TTL": "1ms" },
    ];
    for (const [i, more] of headers.entries()) {
        const first = tokenOf(`bob${i}`);
        for (const name of ["ann", `bob${i}`]) assert.equal(await revoke(nodes[i % 2], name, { headers: more }), 204);
        for (const node of nodes)
            assert.deepEqual([await isValid(node, token), await isValid(node, first)], [false, false]);
    }
    const device = await mqtt.connect(nodes[0].mqttPort, { user: "backend", password: "x" });
    device.publish("$SYS/REVOKE/ann", "", { retain: true });
    await until(async () => device.isClosed || device.sync().catch(() => true));
    for (const node of nodes) assert.ok(!(await isValid(node, token)));
});

it("ignores what a nats-server or a leaf node sends to the subject", async (t) => {
    const node = await startMember(t, REVOCABLE);
    const hub = await startNode(
        (own) => `${REVOCABLE} leafnodes { listen: "127.0.0.1:${own.leafPort}" }`,
        "no_tls: true, http: true",
        { killAfter: t },
    );
    const [ann, bob] = [tokenOf("ann"), tokenOf("bob")];
    for (const [target, port, greeting, operation] of [
        [
            node,
            node.routePort,
            'CONNECT {"name":"other","cluster":"east"}\r\nINFO {"server_id":"other","cluster":"east"}',
            "RMSG WEB",
        ],
        [hub, hub.leafPort, 'CONNECT {"name":"other","user":"backend","pass":"x"}', "LMSG"],
    ]) {
        assert.equal(await revoke(target, "ann"), 204);
        const link = listen(dial(port));
        const reader = await readers.nats(target, bob);
        link.write(
            `${greeting}\r\n${["$SYS.REVOKE.ann", "$SYS.REVOKE.bob", "news.a"].map((subject) => `${operation} ${subject} 0\r\n\r\n`).join("")}`,
        );
        await reader().hears(/MSG news.a/);
        assert.deepEqual([await isValid(target, ann), await isValid(target, bob)], [false, true]);
        link.destroy();
    }
});

it("is neither sent to a nats-server, nor made by answering its request", async (t) => {
    const responder = "{ user: responder, password: x, permissions { subscribe: ask, allow_responses: true } }";
    const node = await startMember(t, REVOCABLE.replace("users: [", `users: [ ${responder}, `));
    const client = await logIn(node.port, { user: "responder", pass: "x" });
    client.write("SUB ask 1\r\nPING\r\n");
    await client.hears(/PONG[^]*PONG/);
    const link = listen(dial(node.routePort));
    t.after(() => link.destroy());
    link.write('CONNECT {"name":"other","cluster":"east"}\r\nINFO {"server_id":"other","cluster":"east"}\r\n');
    link.write("RS+ WEB >\r\nRMSG WEB ask $SYS.REVOKE.bob 0\r\n\r\n");
    await client.hears(/MSG ask/);
    client.write("PUB $SYS.REVOKE.bob 0\r\n\r\n");
    await client.hears(/Permissions Violation/);

    assert.equal(await revoke(node, "ann"), 204);
    await post(node, "/publish/news.a");
    await link.hears(/MSG WEB news.a/);
    assert.doesNotMatch(link.text, /MSG WEB \$SYS.REVOKE/);
});

it("is read by nobody", async (t) => {
    const node = await startMember(t, REVOCABLE.replace("WEB {", 'WEB { last_value: [ ">" ], '));
    const reader = await logIn(node.port, { ...BACKEND, headers: true });
    reader.write("SUB > 1\r\nSUB $SYS.REVOKE.* 2\r\nSUB $SYS.> q 3\r\nPING\r\n");
    await reader.hears(/PONG[^]*PONG/);
    assert.equal(await revoke(node, "ann"), 204);
    reader.write("SUB $SYS.REVOKE.ann 4\r\nSUB > 5\r\nPUB $SYS.REQ.LAST_VALUE _INBOX.a 15\r\n$SYS.REVOKE.ann\r\n");
    await reader.hears(/NATS\/1.0 404/);
    assert.doesNotMatch(reader.text, /MSG \$SYS.REVOKE|revoked/);
});

it("gives an error for a revocation that would have no effect", async (t) => {
    const node = await startMember(
        t,
        REVOCABLE.replace("accounts {", "accounts { OTHER { users: [ { user: other, password: x } ] }, ").replace(
            '"chat.{{teams}}"',
            '"$SYS.REVOKE.*"',
        ),
    );
    const token = tokenOf("ann@example.com");
    for (const [path, more, reason] of [
        ["/publish/$SYS.REVOKE.ann@example.com", {}, /encoded like a claim/],
        ["/publish/$SYS.REVOKE.ann@example~2ecom", {}, /encoded like a claim/],
        ["/publish/$SYS.REVOKE.~61nn@example~2Ecom", {}, /encoded like a claim/],
        ["/publish/$SYS.REVOKE.ann+1", {}, /encoded like a claim/],
        ["/publish/$SYS.REVOKE", {}, /encoded like a claim/],
        ["/request/$SYS.REVOKE.ann@example~2Ecom", {}, /cannot be a request/],
        [
            "/publish/$SYS.REVOKE.ann@example~2Ecom",
            { authorization: `Basic ${btoa("other:x")}` },
            /no entry .* has revocable/,
        ],
        ["/publish/$SYS.REVOKE.ann@example~2Ecom", { authorization: `Bearer ${token}` }, /end users cannot/],
    ]) {
        const { status, text } = await post(node, path, more);
        assert.equal(status, 403, `${path}: ${text}`);
        assert.match(text, reason);
    }
    assert.ok(await isValid(node, token));
    assert.equal(await revoke(await startMember(t, guideConfig()), "ann"), 403);
});

it("outlasts a flood of stored messages, and reports a lack of room", async (t) => {
    const node = await startMember(t, `${REVOCABLE.replace("WEB {", 'WEB { last_value: [ ">" ], ')} max_memory: 48mb`);
    const batch = (subjectOf, data) =>
        post(node, "/publish", {
            headers: { "content-type": "application/x-ndjson" },
            body: Array.from({ length: 5000 }, (_, i) => JSON.stringify({ subject: subjectOf(i), data })).join("\n"),
        });
    const token = tokenOf("ann");
    assert.equal(await revoke(node, "ann"), 204);
    for (let round = 0; round < 8; round++) await batch((i) => `value.${round}.${i}`, "x".repeat(1000));
    let round = 0;
    let response;
    do response = await batch((i) => `$SYS.REVOKE.${round}-${i}`, "");
    while (response.status === 204 && ++round < 20);
    assert.ok(round >= 1);
    assert.equal(response.status, 507);
    assert.match(response.text, /^the tokens were not revoked, and are still valid: too_many_revocations/);
    assert.deepEqual(
        [await revoke(node, "bob"), await revoke(node, "ann"), await isValid(node, token)],
        [507, 204, false],
    );
    assert.match(JSON.stringify(await node.page("varz")), /Tokens were not revoked/); // for /problems
});

it("has room although presence values fill the store", async (t) => {
    const rule = 'last_value: [ { subject: "online.*", presence: true } ]';
    const node = await startMember(t, `${REVOCABLE.replace("WEB {", `WEB { ${rule}, `)} max_memory: 48mb`);
    const backend = await logIn(node.port, BACKEND);
    for (let i = 0; i < 80000; i++) backend.write(`PUB online.${i} 100\r\n${"x".repeat(100)}\r\n`);
    backend.write("PING\r\n");
    await backend.hears(/PONG[^]*PONG/);
    for (let i = 0; i < 40; i++) assert.equal(await revoke(node, `user-${i}`), 204);
});

it("discards the will of a revoked device", async (t) => {
    const node = await startMember(t, REVOCABLE);
    const watcher = await logIn(node.port, BACKEND);
    watcher.write("SUB chat.red 1\r\nPING\r\n");
    await watcher.hears(/PONG[^]*PONG/);
    const [ann, bob] = await Promise.all(
        ["ann", "bob"].map((name) =>
            mqtt.connect(node.mqttPort, {
                id: name,
                user: name,
                password: tokenOf(name),
                will: { topic: "chat/red", payload: `will of ${name}` },
            }),
        ),
    );
    assert.equal(await revoke(node, "ann"), 204);
    await ann.closed();
    bob.close();
    await watcher.hears(/will of bob/);
    assert.doesNotMatch(watcher.text, /will of ann/);
});

it("reaches a node that starts later, which refuses tokens until then", async (t) => {
    const first = await startMember(t, REVOCABLE);
    const token = tokenOf("ann");
    assert.equal(await revoke(first, "ann"), 204);
    first.signal("SIGSTOP");
    const second = await startServer({
        killAfter: t,
        config: (node) => `${REVOCABLE} ${clusterBlock(node, [first.routePort])}`,
    });
    const answerTo = async (text) => {
        const socket = natsClient(second.port);
        await socket.say(connectLine({ auth_token: text }));
        socket.destroy();
        return socket.text;
    };
    assert.doesNotMatch(await answerTo(token), /PONG|Authorization Violation/); // after this error, clients give up
    first.signal("SIGCONT");
    await until(async () => (await answerTo(tokenOf("bob"))).includes("PONG"));
    assert.match(await answerTo(token), /Authorization Violation/);
});

it("closes the clients of a node that has missed it, once that node is back", async (t) => {
    const config = (node, routes) =>
        `${REVOCABLE} cluster { name: east, listen: "127.0.0.1:${node.routePort}", routes: [ ${routes ?? ""} ] }`;
    const start = () => startNode(config, "no_tls: true, http: true", { killAfter: t });
    const [first, second] = [await start(), await start()];
    const reader = await readers.nats(second, tokenOf("ann"));
    assert.equal(await revoke(first, "ann"), 204);
    await second.reloadAndWait(`"nats://127.0.0.1:${first.routePort}"`);
    await until(() => reader().isClosed);
});

it("outlasts a restart of all nodes, after which users need new tokens", async (t) => {
    const nodes = await startCluster(t, REVOCABLE, REVOCABLE);
    const token = tokenOf("ann");
    assert.equal(await revoke(nodes[0], "ann"), 204);
    for (const node of nodes) await node.kill();
    for (const node of await startCluster(t, REVOCABLE, REVOCABLE)) {
        assert.deepEqual([await isValid(node, token), await isValid(node, tokenOf("ann"))], [false, true]);
        assert.match((await post(node, "/publish/chat.red", { authorization: `Bearer ${token}` })).text, /Expired/);
    }
});

it("outlasts a reload that turns the option off", async (t) => {
    const node = await startMember(t, REVOCABLE);
    const token = tokenOf("ann");
    assert.equal(await revoke(node, "ann"), 204);
    await node.reloadAndWait(guideConfig());
    await node.reloadAndWait(REVOCABLE);
    assert.deepEqual([await isValid(node, token), await isValid(node, laterToken("ann"))], [false, true]);
});

// Starts a node of <program> beside <old>, and stops <old> when the new node is ready.
async function replace(t, old, program, config = REVOCABLE) {
    const node = await startNode(
        (own) => `${config} ${clusterBlock(own, [old.routePort])}`,
        "no_tls: true, http: true",
        { killAfter: t, program },
    );
    await until(async () => (await node.fetch("readyz")).ok);
    await old.stop();
    return node;
}

it("invalidates no token in a rolling restart, even if the store is empty or the rules change", async (t) => {
    let node = await startMember(t, REVOCABLE);
    const [ann, bob, older] = [tokenOf("ann"), tokenOf("bob"), tokenOf("bob", { iat: now() - 60, exp: now() + 60 })];
    const validity = () => Promise.all([ann, bob, older].map((token) => isValid(node, token)));
    node = await replace(t, node);
    assert.deepEqual(await validity(), [true, true, false]);
    assert.equal(await revoke(node, "ann"), 204);
    node = await replace(t, node, programs.node, REVOCABLE.replace("WEB {", 'WEB { last_value: [ "a" ], '));
    assert.deepEqual(await validity(), [false, true, false]);
});

it("accepts older tokens again when a node that has started alone meets the others", async (t) => {
    const first = await startMember(t, REVOCABLE);
    const [ann, bob] = [tokenOf("ann"), tokenOf("bob")];
    assert.equal(await revoke(first, "ann"), 204);
    const second = await startNode((node, routes) => `${REVOCABLE} ${clusterBlock(node, routes)}`, undefined, {
        killAfter: t,
    });
    assert.deepEqual([await isValid(second, ann), await isValid(second, bob)], [false, false]);
    await second.reloadAndWait([first.routePort]);
    await until(() => isValid(second, bob));
    assert.ok(!(await isValid(second, ann)));
});

it("does not trust the store of a node that has no revocations", async (t) => {
    const stored = (config) => config.replace("WEB {", 'WEB { last_value: [ "a" ], ');
    const old = await startMember(t, stored(guideConfig()));
    const token = tokenOf("ann");
    assert.equal((await post(old, "/publish/a", { body: "1" })).status, 204);
    assert.ok(!(await isValid(await replace(t, old, programs.node, stored(REVOCABLE)), token)));
});

// NATTER_OLDER names a built checkout of an earlier release, as for tests/chaos.
it("survives a rolling upgrade and a rollback", { skip: !process.env.NATTER_OLDER }, async (t) => {
    const older = `${process.env.NATTER_OLDER}/build/release/bin/natter-node`;
    let node = await startNode((own) => `${REVOCABLE} ${clusterBlock(own)}`, "no_tls: true, http: true", {
        killAfter: t,
        program: older,
    });
    // A node of 1.1.0 refuses the tokens of the second in which it has started.
    await until(() => isValid(node, tokenOf("spared")), "tokens are accepted");
    const names = ["a", "b", "c", "d", "e", "spared"];
    const tokens = names.map((name) => tokenOf(name));
    for (const [i, program] of [programs.node, programs.node, older, older, programs.node].entries()) {
        if (i > 0) assert.equal(await revoke(node, names[i]), 204); // the first upgrade has an empty store
        node = await replace(t, node, program);
        assert.deepEqual(
            await Promise.all(tokens.map((token) => isValid(node, token))),
            names.map((_, index) => index === 0 || index > i),
        );
    }
});

it("works while a rolling restart adds the option", async (t) => {
    const [old, first] = await startCluster(t, guideConfig(), REVOCABLE);
    const token = tokenOf("ann");
    assert.deepEqual([await revoke(old, "ann"), await revoke(first, "ann")], [403, 204]);
    await old.stop();
    const second = await startMember(t, REVOCABLE, [first.routePort]);
    await second.logs("cluster.joined");
    await first.stop();
    assert.ok(!(await isValid(second, token)));
});

it("applies to connected users when a reload adds the option", async (t) => {
    const node = await startMember(t, guideConfig());
    const [ann, bob, undated] = await Promise.all(
        [tokenOf("ann"), tokenOf("bob"), tokenOf("eve", { iat: undefined })].map((token) => readers.nats(node, token)),
    );
    await node.reloadAndWait(REVOCABLE);
    assert.equal(await revoke(node, "ann"), 204);
    await until(() => ann().isClosed && undated().isClosed);
    assert.ok(!bob().isClosed);
});

it("closes thousands of connections with one name, whose tokens have public keys", async (t) => {
    const { publicKey, privateKey } = crypto.generateKeyPairSync("ed25519");
    fs.writeFileSync(file("issuer.pem"), publicKey.export({ type: "spki", format: "pem" }));
    const node = await startMember(
        t,
        REVOCABLE.replace(/secret_file: \S+/, `key_file: "${file("issuer.pem")}"`).replace(
            "limits {",
            "limits { max_connections: -1, ",
        ),
    );
    const text = `${Buffer.from('{"alg":"EdDSA"}').toString("base64url")}.${tokenOf("visitor").split(".")[1]}`;
    const token = `${text}.${crypto.sign(null, Buffer.from(text), privateKey).toString("base64url")}`;
    const sockets = [];
    while (sockets.length < 2000)
        sockets.push(...(await Promise.all(Array.from({ length: 50 }, () => logIn(node.port, { auth_token: token })))));
    assert.ok(sockets.every((socket) => socket.isIn));
    // The revocation arrives while these signatures are being checked.
    const racing = Array.from({ length: 50 }, () => logIn(node.port, { auth_token: token }));
    assert.equal(await revoke(node, "visitor"), 204);
    sockets.push(...(await Promise.all(racing)));
    await until(() => sockets.every((socket) => socket.isClosed));
});

it("does not cross leaf connections", async (t) => {
    const hub = await startNode(
        (node) => `${REVOCABLE} leafnodes { listen: "127.0.0.1:${node.leafPort}" }`,
        "no_tls: true, http: true",
        { killAfter: t },
    );
    const leaf = await startMember(
        t,
        `${REVOCABLE} leafnodes { remotes: [ { url: "nats://backend:x@127.0.0.1:${hub.leafPort}", account: WEB } ] }`,
    );
    for (const [from, to, name] of [
        [hub, leaf, "ann"],
        [leaf, hub, "bob"],
    ]) {
        const token = tokenOf(name);
        const reader = await readers.nats(to, token);
        const crosses = (body) =>
            until(async () => {
                await post(from, "/publish/news.a", { body });
                return reader().text.includes(body);
            });
        await crosses("before");
        assert.equal(await revoke(from, name), 204);
        await crosses("after");
        assert.deepEqual([await isValid(from, token), await isValid(to, token)], [false, true]);
    }
});

it("refuses configurations in which it could not work", () => {
    const checkText = (text) => {
        fs.writeFileSync(file("checked.conf"), text);
        const { stdout, stderr } = spawnSync(programs.node, ["-t", "-c", file("checked.conf")], { encoding: "utf8" });
        return stdout + stderr;
    };
    const check = (...entries) =>
        checkText(`accounts { A {}, B {} }, authorization { tokens: [ ${entries.map(tokenEntry).join("\n")} ] }`);
    assert.match(
        checkText(`accounts { A { exports: [ { service: ">" } ] }
        B { imports: [ { service: { account: A, subject: "$SYS.REVOKE.*" }, to: "kick.*" } ] } }`),
        /an account itself can revoke/,
    );
    const entry = (more) => `permissions { subscribe: a }, ${more}`;
    const admins = entry("revocable: true, account: A, require { role: admin }");
    assert.match(check(entry("revocable: true, backends: true")), /not work for backends or leaf nodes/);
    assert.match(
        check(entry("revocable: true, allowed_connection_types: [ LEAFNODE ]")),
        /not work for backends or leaf nodes/,
    );
    const importing = (subjects) =>
        checkText(
            `${REVOCABLE} cluster { name: east, listen: "127.0.0.1:6222", permissions { import: [ ${subjects} ] } }`,
        );
    assert.match(importing('"news.>"'), /revocable needs \$SYS.REVOKE.\* in cluster.permissions.import/);
    assert.match(importing('"news.>", "$SYS.REVOKE.*"'), /is valid/);
    assert.match(check(admins, entry("account: A")), /must all be revocable/);
    for (const other of ["account: B", "account: A, backends: true", "account: A, revocable: true"])
        assert.match(check(admins, entry(other)), /is valid/);
});

it("works in the global account", async (t) => {
    const node = await startMember(
        t,
        `authorization { users: [ { user: backend, password: x } ]
        tokens: [ ${tokenEntry("revocable: true, permissions { subscribe: news.a }")} ] }`,
    );
    const reader = await readers.nats(node, tokenOf("ann"));
    assert.equal(await revoke(node, "ann"), 204);
    await until(() => reader().isClosed);
});
