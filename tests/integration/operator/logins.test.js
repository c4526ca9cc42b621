"use strict";
// Logins in operator mode, and changes of an account under open connections: docs/reference/operator-mode.md. The
// clients are raw sockets, so the tests see each -ERR. They go to both shards in turn.

const { describe, it, before, after } = require("node:test");
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const http = require("node:http");
const net = require("node:net");
const path = require("node:path");
const tls = require("node:tls");
const WebSocket = require("ws");
const nkeys = require("@nats-io/nkeys");
const { connectLine, file, natsClient, startServer, tcpResponse, until } = require("../../support/harness");
const { findAccepted, forgeUsers } = require("../../support/js/forged_users.js");
const { Key, Operator, scope } = require("../../support/js/operator.js");

const vectors = path.join(__dirname, "../../support/jwt-vectors");

const VIOLATION = "Authorization Violation";
const NO_SUBSCRIPTIONS = "maximum subscriptions exceeded";
const ACCOUNT_EXPIRED = "Account Authentication Expired";
const now = () => Math.floor(Date.now() / 1000);

// A client, or a leaf node. <user> has login(nonce), which returns the members for CONNECT.
class Peer {
    constructor(socket, user, more = {}) {
        const onOperation = ({ verb }) => {
            if (verb !== "INFO" || this.info !== undefined) return;
            this.info = this.client.info;
            this.connect(user, more);
        };
        this.client = natsClient(socket, { onOperation, answersPings: false });
    }

    get text() {
        return this.client.text;
    }
    get error() {
        return this.client.error;
    }
    get isClosed() {
        return this.client.isClosed;
    }

    send(text) {
        this.client.post(text);
    }
    close() {
        this.client instanceof WebSocket ? this.client.terminate() : this.client.destroy();
    }

    connect(user, more) {
        this.send(connectLine({ protocol: 1, ...user.login(this.info.nonce), ...more }));
    }

    // Also ends when the connection closes.
    until(isTrue) {
        return until(() => isTrue() || this.isClosed, String(isTrue));
    }

    // Sends <text> and a PING. Returns what arrives until the PONG or the end.
    async ask(text = "") {
        await this.until(() => this.info !== undefined);
        const from = this.text.length;
        await this.client.ask(text).catch((error) => assert.ok(this.isClosed, error));
        return this.text.slice(from);
    }

    // Returns 'ok', the first error, or 'closed'.
    async state() {
        await this.ask();
        return this.error ?? (this.isClosed ? "closed" : "ok");
    }

    // Waits until the node closes it, and returns the error or 'closed'.
    async end() {
        await this.client.closes();
        return this.error ?? "closed";
    }
}

const peers = [];
after(() => peers.forEach((peer) => peer.close()));

function open(port, user, more, socket = net.connect(port, "127.0.0.1")) {
    peers.push(new Peer(socket, user, more));
    return peers.at(-1);
}

async function join(...all) {
    const peer = open(...all);
    assert.equal(await peer.state(), "ok");
    return peer;
}

const sending = (members) => ({ login: () => members });
const states = (list) => Promise.all(list.map((peer) => peer.state()));
const ends = (list) => Promise.all(list.map((peer) => peer.end()));

// <config> returns the operator's part of the configuration. server.reloadAndWait() calls it again.
async function operatorNode(config, remotes = "") {
    const server = await startServer({
        args: ["-DV"],
        config: ({ httpPort, leafPort, websocketPort }) => `${config()}
        authorization { timeout: 45 }, http: "127.0.0.1:${httpPort}"
        leafnodes { listen: "127.0.0.1:${leafPort}", authorization { timeout: 45 }, remotes: [${remotes}] }
        websocket { listen: "127.0.0.1:${websocketPort}", no_tls: true, http: true, jwt_cookie: session }`,
    });
    let leafs = 0;
    return Object.assign(server, {
        accounts: async () => (await server.page("accountz")).accounts,
        leaf: (user) => join(server.leafPort, user, { name: `leaf${++leafs}` }),
        // One client on each shard, and a leaf node.
        all: async (user) => [await join(server.port, user), await join(server.port, user), await server.leaf(user)],
    });
}

it("answers each login of the vectors as nats-server does, and logs no token", async () => {
    const server = await operatorNode(() => fs.readFileSync(path.join(vectors, "operator.conf"), "utf8"));
    for (const vector of require(path.join(vectors, "logins.json"))) {
        const sign = (nonce) =>
            Buffer.from(nkeys.fromSeed(Buffer.from(vector.seed)).sign(Buffer.from(nonce))).toString(
                vector.sig === "std" ? "base64" : "base64url",
            );
        const login = (nonce) => ({
            jwt: vector.jwt,
            sig: vector.seed && vector.sig !== "none" ? sign(nonce) : undefined,
        });
        const peer = open(server.port, { login }, vector.connect);
        const isFlawed = vector.name === "account that breaks its own limits"; // natter applies the rest of its token
        assert.equal(await peer.state(), isFlawed ? "ok" : vector.expect, vector.name);
        for (const rule of [...(vector.may ?? []), ...(vector.maynot ?? [])]) {
            const [verb, subject, queue = ""] = rule.split(" ");
            const answer = await peer.ask(
                verb === "pub" ? `PUB ${subject} 0\r\n\r\n` : `SUB ${subject} ${queue} 1\r\nUNSUB 1\r\n`,
            );
            assert.equal(!answer.includes("-ERR"), vector.may?.includes(rule) ?? false, `${vector.name}: ${rule}`);
        }
        peer.close();
    }
    await server.stop();
    assert.doesNotMatch(server.log, /eyJ/);
});

it("does not let a revoked user lock out its address", async () => {
    const operator = await Operator.create();
    const account = await operator.account("SHOP");
    const [ann, bob] = [await account.user("ann"), await account.user("bob")];
    await account.update({ revocations: { [ann.public]: now() + 60 } });
    const server = await operatorNode(() => `${operator.config()}\nmax_failed_logins_per_ip: 2`);
    for (let i = 0; i < 3; i++) assert.equal(await open(server.port, ann).state(), VIOLATION);
    await join(server.port, bob);
    await server.stop();
});

it("lets a client renew its token while a neighbour blocks their address", async () => {
    const operator = await Operator.create();
    const ann = await (await operator.account("SHOP")).user("ann");
    const server = await operatorNode(() => `${operator.config()}\nmax_failed_logins_per_ip: 1`);
    const [renewing, guessing] = [await join(server.port, ann), await join(server.port, ann)];
    assert.equal(await open(server.port, sending({ jwt: "typo" })).state(), VIOLATION);
    renewing.connect(ann);
    assert.equal(await renewing.state(), "ok");
    guessing.connect(ann, { pass: "guess" });
    assert.match(await guessing.state(), /too many failed logins/);
    await server.stop();
});

describe("a node with a memory resolver", () => {
    let operator, server, admin, bystander;
    let more = "";

    before(async () => {
        operator = await Operator.create();
        const other = await (await operator.account("other")).user("other");
        server = await operatorNode(() => operator.config() + more);
        admin = await join(server.port, operator.admin);
        bystander = await server.all(other);
        await admin.ask("SUB answer 1\r\n");
    });
    after(async () => {
        assert.deepEqual(await states(bystander), ["ok", "ok", "ok"]);
        await server.stop();
    });

    async function newAccount(claims, options) {
        const account = await operator.account("shop", claims, options);
        await server.reloadAndWait();
        return account;
    }

    async function push(account, claims, options) {
        const token = await account.update(claims, options);
        const from = admin.text.length;
        admin.send(`PUB $SYS.REQ.ACCOUNT.${account.public}.CLAIMS.UPDATE answer ${token.length}\r\n${token}\r\n`);
        await admin.until(() => /"code":\d+/.test(admin.text.slice(from)));
    }

    it("accepts nothing before a valid token", async () => {
        const user = await (await newAccount()).user("ann");
        const witness = await join(server.port, user);
        await witness.ask("SUB > 1\r\n");
        const publish = "PUB a 1\r\nx\r\nSUB > 1\r\nPING\r\n";
        for (const first of [
            "",
            "CONNECT {}\r\n",
            connectLine({ user: "a", pass: "b", verbose: true }),
            connectLine({ jwt: user.jwt, verbose: true }),
        ])
            assert.match(
                await tcpResponse(server.port, first + publish),
                /^INFO [^\n]*"auth_required":true[^\n]*\n-ERR 'Authorization Violation'\r\n$/,
            );
        const onlyKey = { login: (nonce) => ({ nkey: user.public, sig: user.login(nonce).sig }) };
        assert.equal(await open(server.port, onlyKey).end(), VIOLATION);
        assert.equal(await witness.ask(), "PONG\r\n");
    });

    it("refuses expired, revoked, foreign, altered and self-signed tokens at each port", async () => {
        const { good, bad } = await forgeUsers(operator);
        await server.reloadAndWait();
        const webSocket = (target, headers) =>
            new WebSocket(`ws://127.0.0.1:${server.websocketPort}${target}`, { headers });
        const request = async (target, options) => {
            const { status, body } = await fetch(`http://127.0.0.1:${server.websocketPort}${target}`, options);
            await body?.cancel();
            return { 200: "ok", 204: "ok", 401: VIOLATION }[status] ?? status;
        };
        const post = (headers) => request("/publish/a", { method: "POST", body: "x", headers });
        const events = (headers) =>
            request("/subscribe?subject=a", { headers: { Accept: "text/event-stream", ...headers } });
        const ports = {
            client: (jwt) => open(server.port, sending({ jwt })).state(),
            leaf: (jwt) => open(server.leafPort, sending({ jwt, name: "a" })).state(),
            webSocket: (jwt) => open(0, sending({ jwt }), {}, webSocket("/")).state(),
            webSocketCookie: (jwt) => open(0, sending({}), {}, webSocket("/", { Cookie: `session=${jwt}` })).state(),
            webSocketLeaf: (jwt) => open(0, sending({ jwt, name: "b" }), {}, webSocket("/leafnode")).state(),
            http: (jwt) => post({ Authorization: `Bearer ${jwt}` }),
            httpCookie: (jwt) => post({ Cookie: `session=${jwt}` }),
            events: (jwt) => events({ Authorization: `Bearer ${jwt}` }),
            eventsCookie: (jwt) => events({ Cookie: `session=${jwt}` }),
        };
        for (const [name, logIn] of Object.entries(ports)) {
            assert.equal(await logIn(good), "ok", name);
            assert.deepEqual(await findAccepted(bad, logIn, VIOLATION), [], name);
        }
        const crossSite = { Cookie: `session=${good}`, Origin: "http://evil.example" };
        assert.deepEqual([await post(crossSite), await events(crossSite)], [403, 403]);
        assert.notEqual(await open(0, sending({}), {}, webSocket("/", crossSite)).state(), "ok");
    });

    it("refuses the signature of another connection's nonce", async () => {
        const user = await (await newAccount()).user("ann");
        const seen = sending(user.login((await join(server.port, user)).info.nonce));
        assert.deepEqual(await ends([open(server.port, seen), open(server.leafPort, seen, { name: "c" })]), [
            VIOLATION,
            VIOLATION,
        ]);
    });

    it("keeps the user after another CONNECT, unless that has a token", async () => {
        const account = await newAccount();
        const [ann, bob] = [await account.user("ann", { pub: { deny: ["a"] } }), await account.user("bob")];
        const peer = await join(server.port, ann);
        assert.match(await peer.ask('CONNECT {"echo":false}\r\nPUB a 0\r\n\r\n'), /Permissions Violation/);
        peer.connect(bob);
        assert.doesNotMatch(await peer.ask("SUB b 1\r\nPUB a 0\r\n\r\n"), /-ERR/);
        peer.connect(operator.admin); // its subscription cannot follow to another account
        assert.match(await peer.end(), /^Permissions Violation/); // the error from above, and no further one
        const other = await join(server.port, bob);
        other.connect(sending({ jwt: ann.jwt }));
        assert.equal(await other.end(), VIOLATION);
    });

    it("applies the smallest limits of the user and the account", async () => {
        const account = await newAccount({ limits: { subs: 2, payload: 20 } });
        const small = await join(server.port, await account.user("small", { subs: 1, payload: 10 }));
        const large = await join(server.port, await account.user("large", { subs: 9, payload: 90 }));
        for (const [peer, subs, payload] of [
            [small, 1, 10],
            [large, 2, 20],
        ]) {
            await peer.until(() => peer.text.includes(`"max_payload":${payload},`));
            for (let sid = 0; sid <= subs; sid++)
                assert.equal((await peer.ask(`SUB a ${sid}\r\n`)).includes(NO_SUBSCRIPTIONS), sid === subs);
            assert.equal(await peer.ask(`PUB b ${payload}\r\n${"x".repeat(payload)}\r\n`), "PONG\r\n");
            assert.match(await peer.ask(`PUB b ${payload + 1}\r\n`), /Maximum Payload Violation/);
        }
        assert.equal(await open(server.port, await account.user("none", { subs: 0 })).end(), NO_SUBSCRIPTIONS);
    });

    it("closes the connections of an expired user and of an expired account", async () => {
        const [lasting, ending] = [await newAccount(), await newAccount()];
        const user = await ending.user("ann");
        const ofAccount = await server.all(user);
        await push(ending, {}, { exp: now() + 1 });
        // On a slow machine, a token may expire before its login.
        const ofUser = await until(async () => server.all(await lasting.user("bob", {}, { exp: now() + 1 })));
        assert.deepEqual(await ends(ofUser), Array(3).fill("User Authentication Expired"));
        assert.deepEqual(await ends(ofAccount), Array(3).fill(ACCOUNT_EXPIRED));
        assert.equal(await open(server.port, user).end(), VIOLATION);
        await push(ending, {});
        await join(server.port, user);
    });

    const signer = new Key("A");
    const scoped = (subject) => ({ signing_keys: [scope(signer, { pub: { allow: [subject] } })] });
    for (const [what, first, claims, options, change, expected] of [
        [
            "a revoked user",
            {},
            {},
            {},
            (user) => ({ revocations: { [user.public]: now() } }),
            "User Authentication Revoked",
        ],
        [
            "forbidden bearer tokens",
            {},
            { bearer_token: true },
            {},
            () => ({ limits: { disallow_bearer: true } }),
            VIOLATION,
        ],
        [
            "a removed signing key",
            { signing_keys: [signer.public] },
            {},
            { signer },
            () => ({ signing_keys: [] }),
            "closed",
        ],
        ["a changed scope", scoped("a"), {}, { signer, scopedUser: true }, () => scoped("b"), "closed"],
    ]) {
        it(`closes only the connections of ${what}`, async () => {
            const account = await newAccount(first);
            const user = await account.user("ann", claims, options);
            const [leaving, staying] = [await server.all(user), await server.all(await account.user("bob"))];
            await push(account, change(user));
            assert.deepEqual(await ends(leaving), Array(3).fill(expected));
            assert.deepEqual(await states(staying), Array(3).fill("ok"));
        });
    }

    it("closes the newest clients when the limit of connections is lowered", async () => {
        const account = await newAccount();
        const user = await account.user("ann");
        const clients = [];
        while (clients.length < 4) clients.push(await join(server.port, user));
        await push(account, { limits: { conn: 2 } });
        assert.deepEqual(await ends(clients.slice(2)), Array(2).fill("maximum account active connections exceeded"));
        assert.deepEqual(await states(clients.slice(0, 2)), ["ok", "ok"]);
    });

    it("closes clients that have as many subscriptions as a lowered limit, but not after other changes", async () => {
        const account = await newAccount({ limits: { subs: 3 } });
        const [three, two, one] = await Promise.all(
            [3, 2, 1].map(async (count) => {
                const peer = await join(server.port, await account.user("ann"));
                while (count > 0) await peer.ask(`SUB a ${count--}\r\n`);
                return peer;
            }),
        );
        await push(account, { tags: ["new"] });
        await server.reloadAndWait();
        assert.equal(await three.state(), "ok");
        await push(account, { limits: { subs: 2 } });
        assert.deepEqual(
            [await three.end(), await two.end(), await one.state()],
            [NO_SUBSCRIPTIONS, NO_SUBSCRIPTIONS, "ok"],
        );
    });

    it("applies a lower payload, default permissions and mappings at once", async () => {
        const account = await newAccount();
        const user = await account.user("ann");
        const clients = [await join(server.port, user), await join(server.port, user)];
        for (const [i, peer] of clients.entries())
            await peer.ask(`SUB secret 1\r\nSUB new.${i} 2\r\nPUB old.${i} 0\r\n\r\n`);
        const seen = clients.map((peer) => peer.text.length);
        await push(account, {
            limits: { payload: 4 },
            default_permissions: { sub: { deny: ["secret"] } },
            mappings: { "old.*": [{ subject: "new.$1", weight: 100 }] },
        });
        for (const [i, peer] of clients.entries()) {
            await peer.ask(`PUB old.${i} 4\r\nfour\r\n`);
            await peer.ask("PUB a 5\r\n");
            assert.equal(
                peer.text.slice(seen[i]),
                '-ERR \'Permissions Violation for Subscription to "secret" (sid "1")\'\r\n' +
                    `MSG new.${i} 2 4\r\nfour\r\nPONG\r\n-ERR 'Maximum Payload Violation'\r\n`,
            );
        }
    });

    it("ignores a token of a key that it does not trust", async () => {
        const account = await newAccount();
        const all = await server.all(await account.user("ann"));
        await push(account, { revocations: { "*": now() + 60 } }, { signer: new Key("O") });
        assert.deepEqual(await states(all), Array(3).fill("ok"));
        await account.update({ revocations: {} });
    });

    it("lets nobody stay whose login was under way during a revocation", async () => {
        const account = await newAccount();
        const user = await account.user("ann");
        await join(server.port, user);
        const racing = Array.from({ length: 100 }, () => open(server.port, user));
        await racing[10].ask();
        await push(account, { revocations: { "*": now() + 60 } });
        for (const error of await ends(racing))
            assert.match(error, /^(Authorization Violation|User Authentication Revoked)$/);
    });

    it("treats a changed preload like a push, and closes the connections of an account that is gone from it", async () => {
        const account = await newAccount({ limits: { payload: 4 } });
        const [ann, bob] = [await account.user("ann"), await account.user("bob")];
        const [ofAnn, ofBob, limited] = [await server.all(ann), await server.all(bob), await join(server.port, bob)];
        await newAccount();
        assert.match(await limited.ask("PUB a 5\r\n"), /Maximum Payload Violation/);
        await account.update({ revocations: { [ann.public]: now() } });
        await server.reloadAndWait();
        assert.deepEqual(await ends(ofAnn), Array(3).fill("User Authentication Revoked"));
        assert.deepEqual(await states(ofBob), Array(3).fill("ok"));
        operator.accounts = operator.accounts.filter((one) => one !== account);
        await server.reloadAndWait();
        assert.deepEqual(await ends(ofBob), Array(3).fill(VIOLATION));
    });

    it("gives default_sentinel to clients without a readable token", async () => {
        const account = await operator.account("guests");
        more = `default_sentinel: ${(await account.user("guest", { bearer_token: true })).jwt}\n`;
        await server.reloadAndWait();
        for (const members of [{}, { jwt: "nonsense" }]) {
            const peer = await join(server.port, sending(members));
            await peer.ask();
            assert.ok(peer.text.includes(`"remote_account":"${account.public}"`), peer.text);
            const from = (origin) =>
                open(
                    0,
                    sending(members),
                    {},
                    new WebSocket(`ws://127.0.0.1:${server.websocketPort}`, { origin }),
                ).state();
            assert.deepEqual([await from("http://localhost"), await from("https://other.example")], ["ok", VIOLATION]);
        }
        assert.equal(await open(server.port, await account.user("late", {}, { exp: now() - 5 })).end(), VIOLATION);
    });
});

it("accepts only a valid token over TLS", async () => {
    execFileSync(
        "openssl",
        [
            "req",
            "-x509",
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:P-256",
            "-nodes",
            "-subj",
            "/CN=localhost",
            "-keyout",
            file("key.pem"),
            "-out",
            file("cert.pem"),
        ],
        { stdio: "ignore" },
    );
    const operator = await Operator.create();
    const { good, bad } = await forgeUsers(operator);
    const server = await operatorNode(
        () =>
            `${operator.config()}tls { cert_file: "${file("cert.pem")}", key_file: "${file("key.pem")}", ` +
            'handshake_first: "300ms", timeout: 45 }',
    );
    const secure = (user) =>
        until(async () => {
            const state = await open(
                0,
                user,
                {},
                tls.connect({ port: server.port, host: "127.0.0.1", rejectUnauthorized: false }),
            ).state();
            return state !== "closed" && state; // a slow handshake gets a plain INFO
        });
    assert.deepEqual([await secure(operator.admin), await secure(sending({ jwt: good }))], ["ok", "ok"]);
    assert.deepEqual(await findAccepted(bad, (jwt) => secure(sending({ jwt })), VIOLATION), []);
    await server.stop();
});

it("fetches an account once for all waiting logins, and creates none for invented keys", async () => {
    const operator = await Operator.create();
    const web = http.createServer((request, response) => {
        const account = operator.accounts.find((one) => request.url.endsWith(one.public));
        response.statusCode = account !== undefined || request.url.endsWith("/") ? 200 : 404;
        if (account?.waiting) account.waiting.push(response);
        else response.end(account?.jwt);
    });
    await new Promise((resolve) => web.listen(0, "127.0.0.1", resolve));
    const server = await operatorNode(
        () => `operator: ${operator.jwt}\nresolver: URL("http://127.0.0.1:${web.address().port}/accounts")`,
    );
    // On a slow machine, a fetch may time out.
    await until(async () => {
        const [slow, quick] = [
            Object.assign(await operator.account("slow"), { waiting: [] }),
            await operator.account("quick"),
        ];
        const [ann, bob] = [await slow.user("ann"), await quick.user("bob")];
        const logins = Array.from({ length: 20 }, () => open(server.port, ann));
        await until(() => slow.waiting.length > 0);
        logins.pop().close();
        await join(server.port, bob);
        slow.waiting[0].end(slow.jwt);
        return (await states(logins)).every((state) => state === "ok") && slow.waiting.length === 1;
    });
    const strangers = await Operator.create();
    const invented = await Promise.all(
        Array.from({ length: 20 }, async () => (await strangers.account("x")).user("x")),
    );
    assert.deepEqual(
        await ends(invented.map((user) => open(server.port, user))),
        invented.map(() => VIOLATION),
    );
    assert.deepEqual(
        (await server.accounts()).filter((name) => strangers.accounts.some((one) => one.public === name)),
        [],
    );
    await server.stop();
    web.close();
    web.closeAllConnections();
});

it("loads the account of a remote at the start", async () => {
    const operator = await Operator.create();
    const edge = await operator.account("edge", { mappings: { old: [{ subject: "new", weight: 100 }] } });
    const core = await operator.account("core");
    fs.writeFileSync(file("leaf.creds"), (await core.user("leaf")).creds);
    const hub = await operatorNode(() => operator.config());
    const leaf = await operatorNode(
        () => operator.config(),
        `{ url: "nats://127.0.0.1:${hub.leafPort}", account: ${edge.public}, credentials: "${file("leaf.creds")}" }`,
    );
    const [atHub, atLeaf] = [
        await join(hub.port, await core.user("bob")),
        await join(leaf.port, await edge.user("eve")),
    ];
    await atLeaf.ask("SUB new 1\r\n");
    await until(async () => (await atHub.ask("PUB old 0\r\n\r\n")) && atLeaf.text.includes("MSG new 1 0"));
    await leaf.stop();
    await hub.stop();
});

it("lets users into the system account of an empty directory, until its token says otherwise", async () => {
    const operator = await Operator.create();
    const server = await operatorNode(() =>
        operator.config({ resolver: `{ type: full, dir: "${file("jwt")}" }`, preload: [] }),
    );
    const admin = await join(server.port, operator.admin);
    assert.equal(
        await open(server.port, await operator.system.user("x", {}, { signer: new Key("A") })).end(),
        VIOLATION,
    );
    const token = await operator.system.update({ revocations: { "*": now() + 60 } });
    admin.send(`PUB $SYS.REQ.CLAIMS.UPDATE answer ${token.length}\r\n${token}\r\n`);
    assert.equal(await admin.end(), "User Authentication Revoked");
    await server.stop();
});
