"use strict";
// Auth callout with real clients: the example service, each port, and operator mode.

const { describe, it, before, after } = require("node:test");
const assert = require("node:assert/strict");
const { X509Certificate } = require("node:crypto");
const fs = require("node:fs");
const path = require("node:path");
const { createCurve } = require("@nats-io/nkeys");
const { connect, credsAuthenticator } = require("@nats-io/transport-node");
const {
    connectLine,
    file,
    isReference,
    listenToWebSocket,
    logIn,
    startNode,
    startProcess,
    tlsBlock,
    until,
} = require("../../support/harness");
const { admit, startService } = require("../../support/js/callout.js");
const { Key, Operator, scope } = require("../../support/js/operator.js");
const { operatorServer } = require("../../support/js/resolvers.js");

const issuer = new Key("A");
const configuration = (more = "") => `accounts { AUTH { users: [ { user: auth, password: s3cr3t } ] }, APP {} }
    authorization { timeout: 45, auth_callout { issuer: ${issuer.public}, account: AUTH, auth_users: [ auth ] ${more} } }\n`;

describe("the example service", () => {
    const source = fs.readFileSync(path.join(__dirname, "../../../deploy/examples/callout/service.mjs"), "utf8");

    it("has at most 50 lines", () => assert.ok(source.split("\n").length <= 50));

    for (const xkey of [undefined, createCurve()]) {
        it(`decides about logins, ${xkey ? "encrypted" : "in plain text"}`, async (t) => {
            const node = await startNode(configuration(xkey ? `, xkey: ${xkey.getPublicKey()}` : ""));
            const env = { ...process.env, NATS_URL: node.address, AUTH_PASSWORD: "s3cr3t", ISSUER_SEED: issuer.seed };
            if (xkey) env.XKEY_SEED = Buffer.from(xkey.getSeed()).toString();
            const service = startProcess(t, process.execPath, ["--input-type=module", "-e", source], {
                cwd: `${__dirname}/../../support/js`,
                env,
            });
            t.after(() => node.stop());
            await service.logs(/ready/);

            const alice = await connect({
                servers: node.address,
                user: "alice",
                pass: "wonderland",
                reconnect: false,
                timeout: 45_000,
            });
            const { data } = (await alice.request("$SYS.REQ.USER.INFO", "", { timeout: 45_000 })).json();
            await alice.close();
            assert.deepEqual([data.user, data.account], ["alice", "APP"]);
            const bob = await logIn(node.port, { user: "bob", pass: "builder" });
            bob.write("PUB alice.x 0\r\n\r\n");
            await bob.hears(/Permissions Violation for Publish/);
            bob.destroy();
            assert.match((await logIn(node.port, { user: "bob", pass: "wonderland" })).text, /Authorization Violation/);
            await until(() => node.log.includes("wrong user or password"));
        });
    }
});

it("a work queue takes no login requests", { skip: isReference }, async (t) => {
    const node = await startNode(
        configuration().replace("AUTH {", 'AUTH { work_queues: [{ subject: "*.>", group: w, max_wait: 5m }],'),
    );
    t.after(() => node.stop());
    const service = await startService({ servers: node.address, user: "auth", pass: "s3cr3t" }, issuer, () => ({
        error: "no",
    }));
    t.after(() => service.close());
    await logIn(node.port, { user: "bob", pass: "builder" });
    const worker = await logIn(node.port, { user: "auth", pass: "s3cr3t" });
    t.after(() => worker.destroy());
    worker.write("SUB *.> w 1\r\nPUB jobs.a 0\r\n\r\n");
    await worker.hears(/MSG /);
    assert.doesNotMatch(worker.text, /USER\.AUTH/);
});

describe("without an operator", () => {
    let node, service;
    const client = (name) => ({ caFile: file("ca.pem"), certFile: file(`${name}.pem`), keyFile: file(`${name}.key`) });

    before(async () => {
        node = await startNode(
            `debug: true, trace: true\n${configuration()}${tlsBlock(`verify: true, ca_file: "${file("ca.pem")}"`)}`,
            `no_tls: true ${isReference ? "" : ", http: true"}`,
        );
        service = await startService(
            { servers: node.address, user: "auth", pass: "s3cr3t", tls: client("client") },
            issuer,
            (request) =>
                request.connect_opts.pass === "sesame" ? admit(request, issuer, { aud: "APP" }) : { error: "no" },
        );
    });
    after(async () => {
        await service.close();
        await node.stop();
        if (!isReference) assert.doesNotMatch(node.log, /sesame|eyJ0eXAi/);
    });

    it("shows TLS and the certificate to the service", async () => {
        await (
            await connect({
                servers: node.address,
                user: "ann",
                pass: "sesame",
                tls: client("client"),
                timeout: 45_000,
            })
        ).close();
        const {
            version,
            cipher,
            verified_chains: [[pem]],
        } = service.last().client_tls;
        assert.match(version, /^1\.[23]$/);
        assert.match(cipher, /^TLS_/);
        assert.deepEqual(new X509Certificate(pem).raw, new X509Certificate(fs.readFileSync(file("client.pem"))).raw);
    });

    it("asks about a WebSocket client", async () => {
        const socket = listenToWebSocket(`ws://127.0.0.1:${node.websocketPort}`);
        await socket.hears(/INFO/);
        socket.send(`${connectLine({ user: "ann", pass: "sesame" })}PING\r\n`);
        await socket.hears(/PONG/);
        socket.close();
        assert.equal(service.last().client_info.type, "websocket");
    });

    it("asks about an HTTP client", { skip: isReference }, async () => {
        const post = async (pass) =>
            (
                await fetch(`http://127.0.0.1:${node.websocketPort}/publish/news`, {
                    method: "POST",
                    body: "hi",
                    headers: { authorization: `Basic ${btoa(`ann:${pass}`)}` },
                })
            ).status;
        assert.deepEqual([await post("sesame"), await post("wrong")], [204, 401]);
        assert.equal(service.last().client_info.type, "http");
    });
});

describe("in operator mode", () => {
    const [signer, scoped, ownSigner, serviceKey] = [new Key("A"), new Key("A"), new Key("A"), new Key("U")];
    let operator, auth, app, other, sentinel, node, service, decide;
    const asks = (decision, members = { jwt: sentinel.jwt }) => {
        decide = decision;
        return logIn(node.port, { ...members, user: "ann", pass: "sesame" });
    };
    const config = () => `${operator.config()}default_sentinel: ${sentinel.jwt}\nauthorization { timeout: 45 }`;

    before(async () => {
        operator = await Operator.create();
        app = await operator.account("app", {
            signing_keys: [signer.public, scope(scoped, { pub: { allow: ["by.{{name()}}"] } })],
        });
        other = await operator.account("other");
        auth = await operator.account("auth", {
            signing_keys: [ownSigner.public],
            authorization: { auth_users: [serviceKey.public], allowed_accounts: [app.public] },
        });
        sentinel = await auth.user("sentinel", {
            bearer_token: true,
            tags: ["a:b"],
            pub: { deny: [">"] },
            sub: { deny: [">"] },
        });
        node = await startNode(config());
        const { creds } = await auth.user("service", {}, { key: serviceKey });
        service = await startService(
            { servers: node.address, authenticator: credsAuthenticator(Buffer.from(creds)) },
            auth.key,
            (r) => decide(r),
        );
    });
    after(async () => {
        await service.close();
        await node.stop();
    });

    it("shows the sentinel, and places the user in the account that has signed it", async () => {
        for (const members of [{ jwt: sentinel.jwt }, {}, { jwt: "forged" }]) {
            const ann = await asks((r) => admit(r, app.key, { name: "Ann" }), members);
            const { connect_opts: options, client_info: info } = service.last();
            assert.deepEqual(
                [service.requests.at(-1).sub, options.jwt, options.pass],
                [auth.public, sentinel.jwt, "sesame"],
            );
            assert.deepEqual([info.user, info.name_tag, info.tags], ["ann", "sentinel", ["a:b"]]);
            ann.write("SUB in 1\r\nPUB $SYS.REQ.USER.INFO in 0\r\n\r\n");
            await ann.hears(new RegExp(`"account":"${app.public}"`));
        }
    });

    it("accepts signing keys for the answer and the user, and applies a scope", async () => {
        const bySigner = (r) => admit(r, signer, {}, { issuer_account: app.public });
        assert.ok((await asks((r) => ({ ...bySigner(r), signer: ownSigner, issuer_account: auth.public }))).isIn);
        const ann = await asks((r) =>
            admit(r, scoped, { name: "ann" }, { issuer_account: app.public, subs: 0, payload: 0 }),
        );
        ann.write("PUB by.ann 0\r\n\r\nPUB by.bob 0\r\n\r\n");
        await ann.hears(/by\.bob/);
        assert.doesNotMatch(ann.text, /by\.ann/);
    });

    it("refuses foreign signers, and accounts that are not allowed", async () => {
        for (const decision of [
            (r) => admit(r, other.key),
            (r) => admit(r, other.key, {}, { issuer_account: app.public }),
            (r) => ({ ...admit(r, app.key), signer: app.key }),
            ...(isReference ? [] : [(r) => ({ ...admit(r, app.key), signer: other.key, issuer_account: auth.public })]),
        ])
            assert.match((await asks(decision)).text, /Authorization Violation/);
    });

    it("asks neither about other accounts, nor about tokens that fail", { skip: isReference }, async () => {
        const count = service.requests.length;
        assert.ok((await logIn(node.port, (await app.user("direct")).login)).isIn);
        assert.ok(!(await logIn(node.port, { jwt: (await auth.user("unsigned")).jwt })).isIn);
        await service.flush();
        assert.equal(service.requests.length, count);
    });

    it("hides the requests from a user in the account of the service", { skip: isReference }, async () => {
        const ann = await asks((r) => admit(r, auth.key));
        ann.write("SUB > 1\r\nPUB $SYS.REQ.USER.AUTH 0\r\n\r\n");
        await ann.hears(/Permissions Violation/);
        await asks((r) => admit(r, app.key));
        ann.write("PUB last 0\r\n\r\n");
        await ann.hears(/MSG last/);
        assert.doesNotMatch(ann.text, /MSG \$SYS/);
    });

    it("closes users whose account revokes them, or gets a service", { skip: isReference }, async () => {
        const ann = await asks((r) => admit(r, app.key));
        const direct = await logIn(node.port, (await other.user("direct")).login);
        await app.update({ revocations: { [service.last().user_nkey]: Math.floor(Date.now() / 1000) + 3600 } });
        await other.update({ authorization: { auth_users: [serviceKey.public] } });
        node.reload(config());
        await ann.hears(/User Authentication Revoked/);
        await direct.closes();
    });
});

it(
    "in operator mode, closes the users of a revoked sentinel and of an account that is no longer allowed",
    { skip: isReference },
    async (t) => {
        const [operator, serviceKey] = [await Operator.create(), new Key("U")];
        const accounts = { app: await operator.account("app"), shop: await operator.account("shop") };
        const allowing = (...allowed) => ({
            authorization: { auth_users: [serviceKey.public], allowed_accounts: allowed },
        });
        const auth = await operator.account("auth", allowing("*"));
        const leakedKey = new Key("U");
        const leaked = await auth.user("leaked", { bearer_token: true }, { key: leakedKey });
        const good = await auth.user("good", { bearer_token: true });
        const { creds } = await auth.user("service", {}, { key: serviceKey });
        const node = await operatorServer(t, operator, { preload: operator.accounts });
        const service = await startService(
            { servers: node.address, authenticator: credsAuthenticator(Buffer.from(creds)) },
            auth.key,
            (request) => admit(request, accounts[request.connect_opts.user].key),
        );
        t.after(() => service.close());
        const users = [
            await logIn(node.port, { jwt: leaked.jwt, user: "app" }),
            await logIn(node.port, { jwt: good.jwt, user: "shop" }),
            await logIn(node.port, { jwt: good.jwt, user: "app" }),
        ];
        const direct = await logIn(node.port, (await accounts.shop.user("direct")).login);
        const answers = (socket, id) => {
            socket.write(`SUB ${id} ${id}\r\nPUB ${id} 0\r\n\r\n`);
            return socket.hears(new RegExp(`MSG ${id}`));
        };

        for (const [i, change] of [
            { revocations: { [leakedKey.public]: Math.floor(Date.now() / 1000) + 3600 } },
            allowing(accounts.app.public),
            { authorization: {} },
        ].entries()) {
            for (const user of users.slice(i)) await answers(user, `round${i}`);
            assert.equal((await node.admin.push(await auth.update(change))).data.code, 200);
            await users[i].closes();
            assert.doesNotMatch(users[i].text, /-ERR/);
        }
        await answers(direct, "last");
    },
);

it("in operator mode, encrypts requests to the xkey of the account, and reads encrypted answers", async (t) => {
    const [operator, serviceKey, xkey] = [await Operator.create(), new Key("U"), createCurve()];
    const app = await operator.account("app");
    const auth = await operator.account("auth", {
        authorization: { auth_users: [serviceKey.public], allowed_accounts: [app.public], xkey: xkey.getPublicKey() },
    });
    const { jwt } = await auth.user("sentinel", { bearer_token: true });
    const { creds } = await auth.user("service", {}, { key: serviceKey });
    const node = await startNode(`${operator.config()}authorization { timeout: 45 }`);
    t.after(() => node.stop());
    const service = await startService(
        { servers: node.address, authenticator: credsAuthenticator(Buffer.from(creds)) },
        auth.key,
        (request) => (request.connect_opts.pass === "sesame" ? admit(request, app.key) : { error: "no" }),
        xkey,
    );
    t.after(() => service.close());

    const ann = await logIn(node.port, { jwt, user: "ann", pass: "sesame" });
    ann.write("SUB in 1\r\nPUB $SYS.REQ.USER.INFO in 0\r\n\r\n");
    await ann.hears(new RegExp(`"account":"${app.public}"`));
    ann.destroy();
    assert.match((await logIn(node.port, { jwt, user: "ann", pass: "wrong" })).text, /Authorization Violation/);
});
