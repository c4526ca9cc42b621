"use strict";
// Logins while a service, a provider or a resolver fails, and tokens of accounts with unusable parts.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const crypto = require("node:crypto");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const jose = require("jose");
const mqtt = require("../../support/js/mqtt.js");
const {
    connectLine,
    dial,
    file,
    freePort,
    listen,
    logIn,
    programs,
    startMember,
    startProcess,
    until,
} = require("../../support/harness");
const { admit, startService } = require("../../support/js/callout.js");
const { Key, Operator, payloadOf, signToken } = require("../../support/js/operator.js");
const { accountWithUsers, ask, login, operatorServer } = require("../../support/js/resolvers.js");

const issuer = new Key("A");
const CALLOUT = `accounts { AUTH { users: [ { user: auth, password: x } ] }, APP {} }
    authorization { timeout: 45, auth_callout { issuer: ${issuer.public}, account: AUTH, auth_users: [ auth ] } }`;

async function assertUnavailable(port, members) {
    const socket = listen(dial(port));
    socket.write(`${connectLine(members)}PING\r\n`);
    await socket.closes();
    assert.match(socket.text, /^INFO .*\r\n$/);
}

// <answer> gets the path, and returns a body or a status.
async function serve(t, answer) {
    const web = http
        .createServer(({ url }, response) => {
            const body = answer(url);
            response.writeHead(typeof body === "number" ? body : 200, { connection: "close" }).end(String(body));
        })
        .listen(0, "127.0.0.1");
    await once(web, "listening");
    t.after(() => web.close());
    return `http://127.0.0.1:${web.address().port}`;
}

it("calls no login wrong while the callout service is absent", async (t) => {
    const node = await startMember(t, CALLOUT);
    await assertUnavailable(node.port, { user: "ann", pass: "x" });
    await assert.rejects(mqtt.connect(node.mqttPort, { user: "ann", password: "x" }), /closed/);
    assert.equal((await fetch(`http://127.0.0.1:${node.websocketPort}/publish/a`, { method: "POST" })).status, 503);
    assert.match((await node.page("varz")).natter.problems.logins, /could not check some logins/);
});

it("sends nats.py an error if its login cannot be checked, because it takes silence for success", async (t) => {
    const socket = listen(dial((await startMember(t, CALLOUT)).port));
    socket.write(`${connectLine({ user: "ann", pass: "x", lang: "python3" })}PING\r\n`);
    await socket.closes();
    assert.match(socket.text, /-ERR 'Authentication Timeout'\r\n$/);
});

it("sends the service 500 requests at once", async (t) => {
    const node = await startMember(t, CALLOUT);
    const service = await logIn(node.port, { user: "auth", pass: "x" });
    service.write("SUB $SYS.REQ.USER.AUTH 1\r\nPING\r\n");
    await service.hears(/PONG[^]*PONG/);
    for (let i = 0; i < 500; i++) listen(dial(node.port)).write(connectLine({ user: "ann" }));
    await until(() => service.text.match(/^MSG /gm)?.length === 500);
});

it("gives the user of a callout its login name, and no limits", async (t) => {
    const operator = await Operator.create();
    const [app, key] = [await operator.account("app"), new Key("U")];
    const auth = await operator.account("auth", {
        authorization: { auth_users: [key.public], allowed_accounts: [app.public] },
    });
    const [sentinel, own] = [
        await auth.user("sentinel", { bearer_token: true }),
        await auth.user("service", { bearer_token: true }, { key }),
    ];
    for (const [config, options, signer, userSigner] of [
        [CALLOUT, { user: "auth", pass: "x" }, issuer, issuer],
        [
            `${operator.config()}authorization { timeout: 45 }`,
            { authenticator: () => ({ jwt: own.jwt }) },
            auth.key,
            app.key,
        ],
    ]) {
        const node = await startMember(t, config);
        await startService({ servers: node.address, ...options }, signer, (r) =>
            admit(r, userSigner, { aud: "APP" }, { subs: undefined, payload: undefined }),
        );
        const ann = await logIn(node.port, { jwt: sentinel.jwt, user: "ann", pass: "x" });
        ann.write("SUB in 1\r\nPUB $SYS.REQ.USER.INFO in 2\r\n{}\r\n");
        await ann.hears(/"user":"ann"/);
    }
});

it("tells a failing resolver from an unknown account", async (t) => {
    const operator = await Operator.create();
    const { jwt } = await (await operator.account("shop")).user("ann", { bearer_token: true });
    let status = 503;
    const url = await serve(t, (path) =>
        path === "/" || path.includes(operator.system.public) ? operator.system.jwt : status,
    );
    const node = await operatorServer(t, operator, { resolver: `URL(${url}/)`, preload: [], isEmpty: true });
    await assertUnavailable(node.port, { jwt });
    status = 404;
    assert.match((await logIn(node.port, { jwt })).text, /Authorization Violation/);
});

it("revokes a user although the token has unusable parts, which allow nothing", async (t) => {
    const operator = await Operator.create();
    const node = await operatorServer(t, operator);
    const imports = Array.from({ length: 1025 }, (_, i) => ({
        type: "stream",
        subject: `s${i}`,
        account: operator.system.public,
    }));
    for (const [part, delivered] of [
        [{ default_permissions: { pub: { allow: ["a.>.b", "b"] } } }, "b"],
        [{ default_permissions: { pub: { allow: ["a.>.b"] } } }, ""],
        [{ default_permissions: { sub: { deny: ["a.>.b"] } } }, ""],
        [{ default_permissions: { pub: 7 } }, ""],
        [{ mappings: { a: [{ subject: "c.$1" }, { subject: "d e" }] } }, "b"],
        [{ signing_keys: ["none"] }, "a,b"],
        [{ imports }, "a,b"],
    ]) {
        const shop = await accountWithUsers(operator, "shop");
        await node.admin.push(shop.jwt);
        const ann = await logIn(node.port, shop.ann.login);
        const claims = payloadOf(shop.jwt);
        Object.assign(claims.nats, part, { revocations: { [shop.ann.public]: 4e9 } });
        assert.match((await node.admin.push(signToken(claims, operator.key))).data.message, /a part is unusable - ./);
        await ann.hears(/Revoked/);
        const bob = await logIn(node.port, shop.bob.login);
        bob.write("SUB > 1\r\nPUB a 0\r\n\r\nPUB b 0\r\n\r\nPING\r\n");
        await bob.hears(/PONG[^]*PONG/);
        assert.equal(String(bob.text.match(/(?<=MSG )\S+/g) ?? ""), delivered, JSON.stringify(part));
        assert.match(await node.metrics(), /^natter_accounts_incomplete 1$/m);
        await node.admin.push(shop.jwt);
    }
});

it("takes a push through an export of the system account, at all nodes", async (t) => {
    const operator = await Operator.create();
    const service = { name: "push", type: "service", subject: "$SYS.REQ.CLAIMS.UPDATE" };
    await operator.system.update({ exports: [service] });
    const tools = await accountWithUsers(operator, "tools", {
        imports: [{ ...service, account: operator.system.public }],
    });
    const other = await operatorServer(t, operator, { preload: operator.accounts, routes: [] });
    const node = await operatorServer(t, operator, { preload: operator.accounts, routes: [other] });
    const shop = await operator.account("shop");
    assert.match((await ask(await login(t, node, tools.ann), service.subject, shop.jwt))[0], /jwt updated/);
    await Promise.all([node.stores(shop), other.stores(shop)]);
});

it("lives through an upgrade while the provider is down, and holds back a changed URL", async (t) => {
    const { privateKey, publicKey } = crypto.generateKeyPairSync("ed25519", {
        publicKeyEncoding: { type: "spki", format: "pem" },
        privateKeyEncoding: { type: "pkcs8", format: "pem" },
    });
    const token = await new jose.SignJWT({ iss: "a", aud: "b", sub: "ann" })
        .setProtectedHeader({ alg: "EdDSA" })
        .setExpirationTime("1h")
        .sign(crypto.createPrivateKey(privateKey));
    let working = "/keys";
    const url = await serve(t, (path) =>
        path === working ? JSON.stringify(crypto.createPublicKey(publicKey).export({ format: "jwk" }), null, 1) : 503,
    );
    const config = (path) => `authorization { timeout: 45
        tokens: [ { issuer: a, audience: b, jwks_url: "${url}${path}", permissions { subscribe: a } } ] }\n`;
    let node = await startMember(t, config("/keys"));
    assert.ok((await logIn(node.port, { auth_token: token })).isIn);

    working = "";
    for (let i = 0; i < 2; i++) {
        const old = node;
        node = await startMember(t, config("/keys"), [old.routePort]);
        await old.kill();
        assert.ok((await logIn(node.port, { auth_token: token })).isIn);
        await until(async () => /keys for tokens/.test((await node.page("varz")).natter.problems.logins));
    }

    const port = await freePort();
    fs.writeFileSync(
        file("changed.conf"),
        `${config("/new")} port: -1, http: "127.0.0.1:${port}"
        cluster { name: east, listen: "127.0.0.1:-1", routes: [ "nats://127.0.0.1:${node.routePort}" ] }`,
    );
    startProcess(t, programs.node, ["-c", file("changed.conf")]);
    const readiness = async () => (await fetch(`http://127.0.0.1:${port}/readyz`)).text();
    await until(async () => /jwks_url has changed/.test(await readiness()));
    node.reload(config("/wrong"));
    await until(() => /token_keys.failed.*wrong/.test(node.log));
    assert.ok((await logIn(node.port, { auth_token: token })).isIn);
    working = "/new";
    await until(async () => /"ok"/.test(await readiness()));
});
