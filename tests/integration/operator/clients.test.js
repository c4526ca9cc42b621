"use strict";
// How the JavaScript clients log in to a node in operator mode, and what they learn when a token expires.
//
// The setup is the smallest that nats-server accepts: it has no system account, and its accounts name only two limits.

const { describe, it, before, after } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { fmtCreds } = require("@nats-io/jwt");
const { TIMEOUT_MS, file, startServer, until } = require("../../support/harness");
const { Key, signToken } = require("../../support/js/operator.js");

const clients = {
    "@nats-io/transport-node": require("@nats-io/transport-node"),
    nats: require("nats"),
};
const [operator, signer, user] = [new Key("O"), new Key("O"), new Key("U")];
const seed = user.getSeed();
const inSeconds = (seconds) => Math.floor(Date.now() / 1000) + seconds;

const version2 = (type, key, nats, issuer, exp) =>
    signToken({ sub: key.public, exp, nats: { ...nats, type, version: 2 } }, issuer);

// Version 1 has the type at the top, and signs only the middle part.
function version1(type, key, nats, issuer) {
    const encode = (value) => Buffer.from(JSON.stringify(value)).toString("base64url");
    const payload = encode({ jti: "OLD", iat: inSeconds(0), iss: issuer.public, sub: key.public, type, nats });
    return `${encode({ typ: "jwt", alg: "ed25519" })}.${payload}.${issuer.sign(payload).toString("base64url")}`;
}

for (const [name, client] of Object.entries(clients)) {
    describe(`${name} in operator mode`, () => {
        const [account, oldAccount, expiring] = [new Key("A"), new Key("A"), new Key("A")];
        const limits = { conn: -1, subs: -1 };
        const userToken = (nats = {}, issuer = account, exp = undefined) =>
            version2("user", user, { subs: -1, ...nats }, issuer, exp);
        const bearerToken = (issuer, exp) => userToken({ bearer_token: true }, issuer, exp);
        const operatorToken = version1("operator", operator, { signing_keys: [signer.public] }, operator);
        let server;

        const configure = (exp) =>
            fs.writeFileSync(
                file("operator.conf"),
                `operator: ${operatorToken}
            authorization { timeout: 45 }
            resolver: MEMORY
            resolver_preload {
                ${account.public}: ${version2("account", account, { limits }, operator)}
                ${oldAccount.public}: ${version1("account", oldAccount, { limits }, signer)}
                ${expiring.public}: ${version2("account", expiring, { limits }, operator, exp)}
            }\n`,
            );

        // <events> collects the types of the client's events, and the texts of its errors.
        async function connect(options) {
            const nc = await client.connect({
                servers: server.address,
                timeout: TIMEOUT_MS,
                reconnectTimeWait: 10,
                reconnectJitter: 0,
                ...options,
            });
            nc.events = [];
            (async () => {
                for await (const { type, error, data } of nc.status())
                    nc.events.push(type === "error" ? String(error ?? data) : type);
            })();
            return nc;
        }

        async function assertLogsInTwice(options) {
            const nc = await connect(options);
            await nc.reconnect();
            await until(() => nc.events.includes("reconnect"), "the client is back");
            nc.subscribe("echo", { callback: (_, message) => message.respond() });
            await nc.request("echo", undefined, { timeout: TIMEOUT_MS });
            await nc.close();
        }

        before(async () => {
            configure();
            server = await startServer({ args: ["-c", file("operator.conf")] });
        });
        after(() => server.stop());

        for (const [version, token] of [
            [1, version1("user", user, { pub: {}, sub: {} }, oldAccount)],
            [2, userToken()],
        ]) {
            const creds = fmtCreds(token, user);
            const logins = {
                "a creds file": { authenticator: client.credsAuthenticator(creds) },
                "a function that returns a creds file": { authenticator: client.credsAuthenticator(() => creds) },
                "a token and a seed": { authenticator: client.jwtAuthenticator(token, seed) },
                "functions that return a token and a seed": {
                    authenticator: client.jwtAuthenticator(
                        () => token,
                        () => seed,
                    ),
                },
                "its own authenticator": {
                    authenticator: (nonce) => ({
                        jwt: token,
                        nkey: user.public,
                        sig: user.sign(nonce).toString("base64"),
                    }),
                },
                "a creds file beside a key, a password and a token": {
                    authenticator: [client.credsAuthenticator(creds), client.nkeyAuthenticator(seed)],
                    user: "a",
                    pass: "b",
                    token: "c",
                },
            };
            for (const [what, options] of Object.entries(logins))
                it(`logs in with ${what}, version ${version}`, () => assertLogsInTwice(options));
        }

        it("logs in without a seed only if the token is a bearer token", async () => {
            await assertLogsInTwice({ authenticator: client.jwtAuthenticator(() => bearerToken()) });
            await assert.rejects(
                connect({ authenticator: client.jwtAuthenticator(userToken()) }),
                /authorization violation/i,
            );
        });

        // On a busy machine, a token can expire before the login.
        const connectBriefly = (authenticatorOf, options) =>
            until(() => connect({ authenticator: authenticatorOf(), ...options }));
        const EXPIRED = /authentication.expired/i;

        it("learns that its token has expired, and gives up or returns with a new one", async () => {
            const [stale, renewing] = await Promise.all([
                connectBriefly(() => client.jwtAuthenticator(bearerToken(account, inSeconds(1))), {
                    maxReconnectAttempts: -1,
                }),
                connectBriefly(() => client.jwtAuthenticator(() => bearerToken(account, inSeconds(1))), {
                    maxReconnectAttempts: -1,
                    ignoreAuthErrorAbort: true,
                }),
            ]);
            assert.ok(await stale.closed());
            assert.ok(
                stale.events.some((event) => EXPIRED.test(event)),
                String(stale.events),
            );
            await until(() => renewing.events.includes("reconnect"), "the client is back");
            assert.ok(
                renewing.events.some((event) => EXPIRED.test(event)),
                String(renewing.events),
            );
            await renewing.close();
        });

        it("learns that its account has expired", async () => {
            const authenticator = client.jwtAuthenticator(bearerToken(expiring));
            const nc = await connect({ authenticator, reconnect: false });
            configure(inSeconds(1));
            server.signal("reload");
            assert.match(String(await nc.closed()), /account authentication expired/i);
        });
    });
}
