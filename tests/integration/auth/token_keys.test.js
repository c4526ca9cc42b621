"use strict";
// The keys of authorization.tokens: tokens of jose, PyJWT and `natter token`, files and URLs whose keys change, and a
// real OpenID provider.

const { describe, it, before, after } = require("node:test");
const assert = require("node:assert/strict");
const { execFileSync, spawnSync } = require("node:child_process");
const crypto = require("node:crypto");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const https = require("node:https");
const net = require("node:net");
const path = require("node:path");
const jose = require("jose");
const {
    TIMEOUT_MS,
    connectLine,
    freePort,
    logIn,
    makeKeys,
    newFolder,
    onFreePorts,
    programs,
    startServer,
    until,
} = require("../../support/harness");

const ACCEPTED = "PONG";
const REFUSED = "-ERR 'Authorization Violation'";
const CLOSED = ""; // without an error, so that clients try again
const PYTHON = "/usr/bin/python3";

const folder = newFolder();
const inFolder = (name) => path.join(folder, name);
const cleanups = [];

before(() => makeKeys(folder));
after(async () => {
    for (const cleanup of cleanups) await cleanup();
});

function write(name, text) {
    fs.writeFileSync(inFolder(`${name}.new`), text);
    fs.renameSync(inFolder(`${name}.new`), inFolder(name));
    return inFolder(name);
}

function makeKey(alg, kid = crypto.randomUUID()) {
    if (alg === "HS256") {
        const secret = crypto.randomBytes(32).toString("hex");
        return { alg, kid, signer: Buffer.from(secret), secret, shared: `${secret}\n` };
    }
    const [type, options] = {
        RS256: ["rsa", { modulusLength: 2048 }],
        ES256: ["ec", { namedCurve: "P-256" }],
        EdDSA: ["ed25519", {}],
        ES384: ["ec", { namedCurve: "P-384" }],
        ES512: ["ec", { namedCurve: "P-521" }],
    }[alg];
    // As text: exporting a key object of generateKeyPairSync() can deadlock in some versions of Node.js.
    const { privateKey: secret, publicKey: shared } = crypto.generateKeyPairSync(type, {
        ...options,
        publicKeyEncoding: { type: "spki", format: "pem" },
        privateKeyEncoding: { type: "pkcs8", format: "pem" },
    });
    const jwk = { ...crypto.createPublicKey(shared).export({ format: "jwk" }), kid };
    return { alg, kid, signer: crypto.createPrivateKey(secret), secret, shared, jwk };
}

const jwksOf = (...keys) => JSON.stringify({ keys: keys.map((key) => key.jwk) });
const sign = (key, iss = "shop", expiry = "1h") =>
    new jose.SignJWT({ iss, aud: "natter", sub: "ali" })
        .setProtectedHeader({ alg: key.alg, kid: key.kid })
        .setExpirationTime(expiry)
        .sign(key.signer);

function configure(name, ...entries) {
    const tokens = entries.map((entry) => ({
        issuer: "shop",
        audience: "natter",
        permissions: { subscribe: ["a"] },
        ...entry,
    }));
    return write(
        `${name}.conf`,
        `max_failed_logins_per_ip: 0\nauthorization: ${JSON.stringify({ timeout: 45, tokens })}`,
    );
}

async function nodeWithKeys(name, ...entries) {
    const node = await onFreePorts(async () => {
        const httpPort = await freePort();
        return Object.assign(await startServer({ args: ["-c", configure(name, ...entries), "-m", httpPort] }), {
            httpPort,
        });
    });
    cleanups.push(() => node.kill());
    return node;
}

// Returns the line after INFO. <sent> receives the socket.
function firstAnswer(node, token, sent = () => {}) {
    return new Promise((resolve, reject) => {
        const connect = `${connectLine({ auth_token: token })}PING\r\n`;
        const socket = net.connect(node.port, "127.0.0.1", () => socket.write(connect, () => sent(socket)));
        let text = "";
        socket.setTimeout(TIMEOUT_MS, () => {
            reject(new Error(`no answer:\n${node.log}`));
            socket.destroy();
        });
        socket.on("error", () => {});
        socket.on("data", (data) => {
            if ((text += data).split("\r\n").length > 2) socket.destroy();
        });
        socket.on("close", () => resolve(text.split("\r\n")[1] ?? CLOSED));
    });
}

// A web server whose <answer> can be replaced. <times> has the time of each request.
async function serve(answer, certificate) {
    const handle = (request, response) => {
        if (request.url.startsWith("/jwks")) web.times.push(Date.now());
        web.answer(request, response);
    };
    const read = (name) => fs.readFileSync(inFolder(name));
    const web = certificate
        ? https.createServer({ cert: read(certificate), key: read("server.key") }, handle)
        : http.createServer(handle);
    await new Promise((resolve) => web.listen(0, "127.0.0.1", resolve));
    cleanups.push(() => {
        web.close();
        web.closeAllConnections();
    });
    const origin = `${certificate ? "https://localhost" : "http://127.0.0.1"}:${web.address().port}`;
    return Object.assign(web, { answer, times: [], origin, url: `${origin}/jwks` });
}

const natter = (args, input) => spawnSync(programs.natter, ["token", ...args], { input, encoding: "utf8" });
const hasPyJwt = spawnSync(PYTHON, ["-c", "import jwt, cryptography"]).status === 0;

describe("keys in files", () => {
    const keys = ["HS256", "RS256", "ES256", "EdDSA"].map((alg) => makeKey(alg));
    const all = [
        ...keys,
        makeKey("ES384"),
        makeKey("ES512"),
        ...["HS384", "HS512"].map((alg) => ({ ...keys[0], alg })),
        ...["RS384", "RS512", "PS256", "PS384", "PS512"].map((alg) => ({ ...keys[1], alg })),
    ];
    const optionOf = (key) => (key.jwk ? "key_file" : "secret_file");
    let node;

    before(async () => {
        node = await nodeWithKeys(
            "files",
            { issuer: "set", jwks_file: write("set", jwksOf(...keys.slice(1))) },
            ...all.map((key) => ({ issuer: key.alg, [optionOf(key)]: write(key.alg, key.shared) })),
        );
    });

    it("accept the tokens of jose, and refuse those of other keys", async () => {
        for (const key of keys) {
            assert.equal(await firstAnswer(node, await sign(key, key.alg)), ACCEPTED, key.alg);
            assert.equal(await firstAnswer(node, await sign(key, "set")), key.jwk ? ACCEPTED : REFUSED, key.alg);
            assert.equal(await firstAnswer(node, await sign(makeKey(key.alg, key.kid), key.alg)), REFUSED, key.alg);
        }
    });

    it(
        "accept the tokens of PyJWT",
        { skip: !hasPyJwt && "python3-jwt or python3-cryptography is missing" },
        async () => {
            const script = `import json, jwt, sys, time
for key in json.load(sys.stdin):
    print(jwt.encode({"iss": key["alg"], "aud": ["natter"], "sub": "ali", "exp": time.time() + 3600}, key["secret"], key["alg"]))`;
            const input = JSON.stringify(all.map(({ alg, secret }) => ({ alg, secret })));
            const tokens = execFileSync(PYTHON, ["-c", script], { input, encoding: "utf8" }).trim().split("\n");
            assert.deepEqual(
                await Promise.all(tokens.map((token) => firstAnswer(node, token))),
                all.map(() => ACCEPTED),
            );
        },
    );

    it("accept the tokens of natter token make, as jose and natter token show do", async () => {
        for (const key of keys) {
            const flag = `--${optionOf(key).replace("_", "-")}`;
            const made = natter([
                "make",
                "ali",
                flag,
                write("signer", key.secret),
                "--issuer",
                key.alg,
                "--audience",
                "natter",
                "--lifetime",
                "2h",
                "--kid",
                "k",
                "-c",
                'teams=["red"]',
                "-c",
                "name=Ali B.",
            ]).stdout;
            const { payload, protectedHeader } = await jose.jwtVerify(
                made.trim(),
                key.jwk ? crypto.createPublicKey(key.shared) : key.signer,
            );
            assert.deepEqual(
                [protectedHeader.kid, payload.exp - payload.iat, payload.teams, payload.name],
                ["k", 7200, ["red"], "Ali B."],
            );
            assert.equal(await firstAnswer(node, made.trim()), ACCEPTED, key.alg);
            const shown = natter(["show", flag, inFolder(key.alg)], made);
            assert.match(
                shown.stdout,
                /^header +\{"alg".*\nclaims +\{"sub": ?"ali".*\nexpires +20\S+Z\nresult +valid\n$/,
            );
            assert.equal(shown.status, 0);
        }
    });

    it("are used by natter token show to say what is wrong", async () => {
        const token = await sign(keys[2]);
        for (const [args, status, result] of [
            [[token], 0, "signature not checked: no key was given"],
            [[token, "--jwks-file", inFolder("set")], 0, "valid"],
            [[token, "--key-file", inFolder("RS256")], 1, "wrong algorithm for the key"],
            [[token, "--audience", "other"], 1, "wrong audience"],
            [[new jose.UnsecuredJWT({}).encode()], 1, "algorithm none"],
            [["nonsense"], 1, "malformed token"],
        ]) {
            const shown = natter(["show", ...args]);
            assert.deepEqual([shown.status, shown.stdout.match(/result +(.*)/)[1]], [status, result]);
        }
        for (const args of [
            [],
            ["--key-file", inFolder("ES256")],
            ["--secret-file", write("short", "short")],
            ["--secret-file", inFolder("HS256"), "-c", "x"],
        ])
            assert.equal(natter(["make", "ali", ...args]).status, 2, String(args));
    });
});

describe("sources of keys", { concurrency: true }, () => {
    it("are checked with the configuration", () => {
        for (const [entry, error] of [
            [{}, /expected one of secret_file/],
            [{ jwks_url: "https://a/", key_file: "a" }, /expected one of secret_file/],
            [{ key_file: inFolder("missing") }, /key_file: No such file/],
            [{ secret_file: write("weak", "hunter2") }, /secret_file: weak key/],
            [{ jwks_url: "http://localhost.example.com/" }, /use https/],
            [{ jwks_url: "http://localhost:1@example.com/" }, /expected https/],
            [{ jwks_url: "https://a/\r\nX: y" }, /expected https/],
            [{ jwks_url: "http://id.example.com/", jwks_allow_http: true }, /is valid/],
        ]) {
            const checked = spawnSync(programs.node, ["-t", "-c", configure("check", entry)], { encoding: "utf8" });
            assert.match(checked.stdout + checked.stderr, error);
        }
    });

    it("may be written in the ways that providers write them", async () => {
        const [rsa, ec, ed] = ["RS256", "ES512", "EdDSA"].map((alg) => makeKey(alg));
        let short = ec; // half of the coordinates of P-521 begin with a zero
        while (Buffer.from(short.jwk.x, "base64url")[0] !== 0) short = makeKey("ES512");
        const recoded = (key, encode) => {
            const members = ["n", "e", "x", "y"].filter((name) => name in key.jwk);
            const texts = members.map((name) => [name, encode(Buffer.from(key.jwk[name], "base64url"))]);
            return jwksOf({ jwk: { ...key.jwk, ...Object.fromEntries(texts) } });
        };
        const padded = (bytes) => bytes.toString("base64").replaceAll("+", "-").replaceAll("/", "_");
        const signed = (bytes) => Buffer.concat([Buffer.of(0), bytes]).toString("base64url");
        const minimal = (bytes) => bytes.subarray(bytes.findIndex(Boolean)).toString("base64url");
        const request = ["req", "-x509", "-subj", "/CN=id", "-key", write("rsa.key", rsa.secret)];
        const certificate = execFileSync("openssl", request, { encoding: "utf8" });
        const x5c = [new crypto.X509Certificate(certificate).raw.toString("base64")];
        const forms = [
            ...[rsa, ec, ed].map((key) => [key, recoded(key, padded)]),
            [rsa, recoded(rsa, (bytes) => bytes.toString("base64").replace(/.{64}/g, "$&\r\n"))],
            [rsa, recoded(rsa, signed)],
            [ec, recoded(ec, signed)],
            [short, recoded(short, minimal)],
            [rsa, jwksOf({ jwk: { ...rsa.jwk, d: null, alg: "", use: "" } })],
            [rsa, jwksOf({ jwk: { kty: "RSA", kid: rsa.kid, x5c } })],
            [rsa, JSON.stringify({ [rsa.kid]: certificate })],
            [rsa, JSON.stringify([rsa.jwk])],
            [rsa, `\ufeff${jwksOf(rsa)}`],
        ];
        const server = http.createServer(({ url }, response) => response.end(forms[url.slice(1)][1]));
        cleanups.push(() => server.close());
        await once(server.listen(0, "127.0.0.1"), "listening");
        const node = await nodeWithKeys(
            "forms",
            ...forms.map((_, i) => ({ issuer: `${i}`, jwks_url: `http://localhost:${server.address().port}/${i}` })),
        );
        for (const [i, [key, text]] of forms.entries())
            assert.equal(await firstAnswer(node, await sign(key, `${i}`)), ACCEPTED, text);
        assert.equal(await firstAnswer(node, `${await sign(rsa, "0")}==`), REFUSED, "padding in a token");
    });

    it("name the cause of an error, and each key that is skipped", async () => {
        const [good, damaged] = [makeKey("ES256"), makeKey("RS256", "old")];
        damaged.jwk.n += "!";
        const check = (text) => {
            const config = configure("causes", { jwks_file: write("causes.json", text) });
            const { stdout, stderr } = spawnSync(programs.node, ["-t", "-c", config], { encoding: "utf8" });
            return stdout + stderr;
        };
        assert.match(check(`{ "keys": [\n${JSON.stringify(good.jwk)},\n] }`), /invalid JSON in line 3, column 1/);
        assert.doesNotMatch(check("hunter"), /hunter/);
        assert.match(check('{ "jwks_uri": "https://id.example.com/keys" }'), /use the URL in its "jwks_uri"/);
        assert.match(check(jwksOf(damaged)), /\d: jwks_file: the key "old" is unusable: expected "n" in base64url/);
        assert.match(check(jwksOf(good, damaged)), /warning.*the key "old" is unusable: expected "n"/);

        const node = await nodeWithKeys("skipped", { jwks_file: write("skipped.json", jwksOf(good, damaged)) });
        await node.logs(/token_keys\.skipped.*old.*base64url/);
        assert.equal(await firstAnswer(node, await sign(good)), ACCEPTED);
        assert.equal(await firstAnswer(node, await sign(damaged)), REFUSED);
        await node.logs(/client\.unauthorized.*unusable key/);
    });

    it("a changed file applies without a reload, and a damaged one does not", async () => {
        const [old, fresh] = [makeKey("HS256"), makeKey("HS256")];
        const node = await nodeWithKeys("rotation", { secret_file: write("secrets", old.shared) });
        write("secrets", "damaged");
        await node.logs(/token_keys\.failed.*weak key.*kept=1/);
        assert.match(await node.metrics(), /\nnatter_token_keys_failing 1\n/);
        assert.equal(await firstAnswer(node, await sign(old)), ACCEPTED);
        write("secrets", fresh.shared);
        await until(async () => (await node.metrics()).includes("\nnatter_token_keys_failing 0\n"));
        assert.deepEqual(
            [await firstAnswer(node, await sign(old)), await firstAnswer(node, await sign(fresh))],
            [REFUSED, ACCEPTED],
        );
        await node.stop();
    });

    it("a login waits for the first keys, which outlast a failing server and a reload", async () => {
        const key = makeKey("ES256");
        let release;
        const released = new Promise((resolve) => {
            release = resolve;
        });
        const web = await serve((request, response) =>
            released.then(() => {
                // in chunks
                response.write(jwksOf(key).slice(0, 9));
                response.end(jwksOf(key).slice(9));
            }),
        );
        const node = await nodeWithKeys("first", { jwks_url: `${web.url}?key=hunter2` });
        const token = await sign(key);
        await firstAnswer(node, token, (socket) => socket.destroy());
        const first = await firstAnswer(node, token, release);
        // On a very slow machine the first fetch runs out of time.
        if (!/in time/.test(await node.logs(/token_keys\./).then(() => node.log))) assert.equal(first, ACCEPTED);
        await until(async () => (await firstAnswer(node, token)) === ACCEPTED);
        web.answer = (request, response) => response.writeHead(500).end(jwksOf(makeKey("ES256")));
        configure("first", { jwks_url: `${web.url}?key=hunter2`, permissions: { subscribe: ["b"] } });
        node.signal("SIGHUP");
        await node.logs(/token_keys\.failed.*(status 500|in time).*kept=1/);
        assert.equal(await firstAnswer(node, token), ACCEPTED);
        assert.equal(await firstAnswer(node, await sign(makeKey("ES256"))), CLOSED);
        assert.match(await node.metrics(), /\nnatter_token_key_failures_total [1-9]/);
        assert.doesNotMatch(node.log, /hunter2/);
        await node.stop();
    });

    it("a fetch fails with its reason, and the node goes on", async () => {
        const key = makeKey("EdDSA");
        const good = (request, response) => response.end(jwksOf(key));
        const cases = [
            ["too large", await serve((request, response) => response.end(" ".repeat(300_000) + jwksOf(key)))],
            ["status 302", await serve((request, response) => response.writeHead(302, { location: "/" }).end())],
            ["not HTTP", await serve((request) => request.socket.end("SSH-2.0\r\n"))],
            [
                "ended before",
                await serve((request) =>
                    request.socket.end(`HTTP/1.1 200 OK\r\nContent-Length: 9999\r\n\r\n${jwksOf(key)}`),
                ),
            ],
            ["invalid JSON", await serve((request) => request.socket.end("HTTP/1.0 200 OK\r\n\r\n<html>"))],
            ["TLS failed", await serve(good, "elsewhere.pem"), "ca.pem"],
            ["TLS failed", await serve(good, "server.pem"), "others/ca.pem"],
            ["missing", await serve(good, "server.pem"), "missing.pem"],
            ["in time", await serve(() => {})],
        ];
        const node = await nodeWithKeys(
            "failures",
            ...cases.map(([, web, ca], i) => ({
                issuer: `i${i}`,
                jwks_url: web.url,
                jwks_ca_file: ca && inFolder(ca),
            })),
        );
        await Promise.all(
            cases.map(async ([reason, web], i) => {
                if (reason !== "in time")
                    assert.equal(await firstAnswer(node, await sign(key, `i${i}`)), CLOSED, reason);
                await node.logs(new RegExp(`token_keys\\.failed.*${web.url}.*(${reason}|in time).*kept=0`));
            }),
        );
        const token = await sign(key, `i${cases.length - 1}`);
        await new Promise((resolve) => firstAnswer(node, token, resolve));
        await node.stop(); // while a login waits
    });

    for (const [change, alg, kid] of [
        ["has the same id", "ES256", "k"],
        ["has no id and another type", "EdDSA", undefined],
    ]) {
        it(`a new key that ${change} applies at once, and forged tokens cause few fetches`, async () => {
            const keyOf = (algorithm) => {
                const made = makeKey(algorithm);
                return { ...made, kid, jwk: { ...made.jwk, kid } };
            };
            let key = keyOf("ES256");
            const web = await serve((request, response) => response.end(jwksOf(key)));
            const began = Date.now();
            const node = await nodeWithKeys(`new-${alg}`, { jwks_url: web.url });
            const answerTo = (token) => until(() => firstAnswer(node, token));
            const old = await sign(key);
            assert.equal(await answerTo(old), ACCEPTED);
            key = keyOf(alg);
            assert.equal(await answerTo(await sign(key)), ACCEPTED);
            assert.deepEqual(new Set(await Promise.all(Array(50).fill(old).map(answerTo))), new Set([REFUSED]));
            assert.ok(web.times.length <= 1 + (Date.now() - began) / 2000, `${web.times.length} requests`);
            await node.stop();
        });
    }

    it("an OpenID provider changes its key during a flood of unknown key ids", async () => {
        const { default: Provider } = await import(require.resolve("oidc-provider"));
        const web = await serve(null, "server.pem");
        const useKey = (key) => {
            const resource = {
                scope: "chat",
                audience: "natter",
                accessTokenFormat: "jwt",
                jwt: { sign: { alg: key.alg } },
            };
            web.answer = new Provider(web.origin, {
                jwks: { keys: [{ ...key.signer.export({ format: "jwk" }), kid: key.kid }] },
                clients: [
                    {
                        client_id: "app",
                        client_secret: "s",
                        grant_types: ["client_credentials"],
                        response_types: [],
                        id_token_signed_response_alg: key.alg,
                    },
                ],
                cookies: { keys: ["c"] },
                ttl: { ClientCredentials: 3600 },
                features: {
                    devInteractions: { enabled: false },
                    clientCredentials: { enabled: true },
                    resourceIndicators: { defaultResource: () => "urn:natter", getResourceServerInfo: () => resource },
                },
            }).callback();
        };
        const askForToken = () =>
            new Promise((resolve, reject) => {
                const headers = { "content-type": "application/x-www-form-urlencoded" };
                const options = {
                    method: "POST",
                    auth: "app:s",
                    headers,
                    ca: fs.readFileSync(inFolder("ca.pem")),
                    agent: false,
                    family: 4,
                };
                https
                    .request(`${web.origin}/token`, options, async (response) => {
                        resolve(JSON.parse(Buffer.concat(await response.toArray())).access_token);
                    })
                    .on("error", reject)
                    .end("grant_type=client_credentials");
            });
        // Like a client, which tries again unless it gets an error.
        const answerTo = (token) => until(() => firstAnswer(node, token));

        useKey(makeKey("RS256"));
        const began = Date.now();
        const node = await nodeWithKeys("provider", {
            issuer: web.origin,
            jwks_url: web.url,
            jwks_ca_file: inFolder("ca.pem"),
        });
        const old = await askForToken();
        assert.equal(await answerTo(old), ACCEPTED);
        const stranger = makeKey("EdDSA");
        const flood = Promise.all(
            Array.from({ length: 200 }, async (_, i) =>
                answerTo(await sign({ ...stranger, kid: `k${i}` }, web.origin)),
            ),
        );
        useKey(makeKey("ES256"));
        assert.equal(await answerTo(await askForToken()), ACCEPTED);
        assert.deepEqual(new Set(await flood), new Set([REFUSED]));
        assert.equal(await answerTo(old), REFUSED);
        assert.ok(web.times.length <= 1 + (Date.now() - began) / 2000, `${web.times.length} requests`);
        await node.logs(/unknown key id/);
        await node.stop();
    });
});

describe("the removal of a key", { concurrency: true }, () => {
    async function connect(node, token) {
        const socket = await logIn(node.port, { auth_token: await token });
        assert.ok(socket.isIn);
        return socket;
    }

    async function isOpen(socket) {
        const pongs = () => socket.text.split("PONG").length;
        const before = pongs();
        socket.write("PING\r\n");
        await until(() => socket.isClosed || pongs() > before);
        return !socket.isClosed;
    }

    async function reload(node) {
        const offset = node.log.length;
        node.signal("SIGHUP");
        await node.logs("reload.done", offset);
    }

    for (const [option, alg, textOf] of [
        ["secret_file", "HS256", (...keys) => keys.map((key) => key.shared).join("")],
        ["key_file", "RS256", (...keys) => keys.map((key) => key.shared).join("")],
        ["jwks_file", "EdDSA", jwksOf],
    ]) {
        it(`from a ${option} closes its users without an error, and no others`, async () => {
            const [leaked, good] = [makeKey(alg, "same"), makeKey(alg, "same")];
            const node = await nodeWithKeys(option, { [option]: write(option, textOf(leaked, good)) });
            const thieves = await Promise.all([1, 2, 3, 4].map(() => connect(node, sign(leaked))));
            const ann = await connect(node, sign(good));
            write(option, textOf(good));
            await until(() => thieves.every((thief) => thief.isClosed));
            assert.doesNotMatch(thieves[0].text, /-ERR/);
            assert.ok(await isOpen(ann));
            await node.logs(/client\.key_removed .*user="ali"/);
        });
    }

    it("by a reload, or from a URL, closes its users, but a move to another source does not", async () => {
        const [first, second, good] = [makeKey("ES256"), makeKey("ES256"), makeKey("ES256")];
        let published = jwksOf(second, good);
        const web = await serve((request, response) => response.end(published));
        const node = await nodeWithKeys("moves", {
            key_file: write("all", first.shared + second.shared + good.shared),
        });
        const users = await Promise.all([first, second, good].map((key) => connect(node, sign(key))));
        configure("moves", { key_file: write("fewer", second.shared + good.shared) });
        await reload(node);
        await until(() => users[0].isClosed);
        configure("moves", { jwks_url: web.url });
        await reload(node);
        await node.logs(/token_keys\.loaded from="http/);
        assert.deepEqual([await isOpen(users[1]), await isOpen(users[2])], [true, true]);
        published = jwksOf(good);
        await reload(node);
        await until(() => users[1].isClosed);
        assert.ok(await isOpen(users[2]));
    });

    it("after its tokens have expired spares the connections that outlast them", async () => {
        const [old, fresh] = [makeKey("HS256"), makeKey("HS256")];
        const entry = { secret_file: write("outlast", old.shared + fresh.shared), backends: true };
        const node = await nodeWithKeys("outlast", { ...entry, check_only_at_login: true });
        let expiry;
        const pod = await until(async () => {
            expiry = Math.floor(Date.now() / 1000) + 2;
            const socket = await logIn(node.port, { auth_token: await sign(old, "shop", expiry) });
            return socket.isIn && socket;
        });
        const unexpired = await connect(node, sign(old));
        await until(() => Date.now() > expiry * 1000);
        write("outlast", fresh.shared);
        await until(() => unexpired.isClosed);
        configure("outlast", { ...entry, check_only_at_login: true, permissions: { subscribe: ["b"] } });
        await reload(node);
        assert.ok(await isOpen(pod));
    });
});

it("the API server of Kubernetes gets the current token of the node, and no other server does", async () => {
    const [key, next] = [makeKey("RS256"), makeKey("RS256")];
    let own = await sign(key, "cluster");
    let keys = jwksOf(key);
    const api = await serve(
        (request, response) =>
            response.end(
                request.url === "/openid/v1/jwks" && request.headers.authorization === `Bearer ${own}` ? keys : "",
            ),
        "server.pem",
    );
    const other = await serve((request, response) => response.end(request.headers.authorization ? "" : keys));
    Object.assign(process.env, { KUBERNETES_SERVICE_HOST: "localhost", KUBERNETES_SERVICE_PORT: api.address().port });
    write("token", own);
    write("ca.crt", fs.readFileSync(inFolder("ca.pem")));
    const node = await nodeWithKeys("kubernetes", { issuer: undefined, kubernetes: folder }, { jwks_url: other.url });
    assert.equal(await firstAnswer(node, own), ACCEPTED);
    assert.equal(await firstAnswer(node, await sign(key)), ACCEPTED);
    assert.equal(await firstAnswer(node, await sign(key, "another cluster")), REFUSED);
    write("token", (own = await sign(next, "cluster")));
    keys = jwksOf(next);
    await until(async () => (await firstAnswer(node, own)) === ACCEPTED);
});

it("an entry does not get the keys that another has fetched with a different CA, even at a reload", async () => {
    const key = makeKey("EdDSA");
    const api = await serve((request, response) => response.end(jwksOf(key)), "server.pem");
    Object.assign(process.env, { KUBERNETES_SERVICE_HOST: "localhost", KUBERNETES_SERVICE_PORT: api.address().port });
    const token = await sign(key, "cluster");
    write("token", token);
    const entries = (audience) =>
        [{ audience, jwks_ca_file: inFolder("ca.pem") }, { jwks_ca_file: inFolder("others/ca.pem") }].map((entry) => ({
            issuer: undefined,
            kubernetes: folder,
            ...entry,
        }));
    const node = await nodeWithKeys("two-cas", ...entries("first"));
    await node.logs(/token_keys\.loaded/);
    assert.equal(await firstAnswer(node, token), CLOSED);
    configure("two-cas", ...entries("second"));
    node.signal("SIGHUP");
    await node.logs(/token_keys\.loaded[^]*token_keys\.loaded/);
    assert.equal(await firstAnswer(node, token), CLOSED);
});

it("a client renews its token while the typos of a neighbour block their address", async () => {
    const key = makeKey("EdDSA");
    const tokens = [{ key_file: write("renewal.pem", key.shared), permissions: { subscribe: "a" } }];
    const node = await startServer({
        config: `max_failed_logins_per_ip: 1\nauthorization: ${JSON.stringify({ timeout: 45, tokens })}`,
    });
    cleanups.push(() => node.kill());
    const client = await logIn(node.port, { auth_token: await sign(key) });
    assert.equal(await firstAnswer(node, "typo"), REFUSED);
    await client.ask(connectLine({ auth_token: await sign(key, "shop", "2h") }));
    assert.equal(client.error, undefined);
    assert.match(await firstAnswer(node, await sign(key)), /too many failed logins from this address/);
});

it("a required azp stands in for the audience, and no other claim does", async () => {
    const key = makeKey("EdDSA");
    const entry = { audience: undefined, jwks_file: write("azp.json", jwksOf(key)) };
    const node = await nodeWithKeys("azp", { ...entry, require: { azp: "https://app.example.com" } });
    const tokenFor = (azp) =>
        new jose.SignJWT({ iss: "shop", azp, sub: "user_1" })
            .setProtectedHeader({ alg: key.alg, kid: key.kid })
            .setExpirationTime("1h")
            .sign(key.signer);
    assert.equal(await firstAnswer(node, await tokenFor("https://app.example.com")), ACCEPTED);
    assert.equal(await firstAnswer(node, await tokenFor("https://other.example.com")), REFUSED);
    assert.equal(await firstAnswer(node, await tokenFor(undefined)), REFUSED);
    configure("azp", { ...entry, require: { sts: "active" } });
    node.signal("SIGHUP");
    await node.logs(/need an issuer and an audience/);
});
