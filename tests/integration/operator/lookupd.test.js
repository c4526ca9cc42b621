"use strict";
// Operator mode: the lookup daemon, the monitoring of a node, and the CLI.

const assert = require("node:assert/strict");
const fs = require("node:fs");
const { test } = require("node:test");
const { connect, credsAuthenticator, jwtAuthenticator } = require("nats");
const { findAccepted, forgeUsers } = require("../../support/js/forged_users.js");
const { Key, Operator } = require("../../support/js/operator.js");
const { OPERATOR, TIMEOUT_MS, freePort, programs, run, until, withCluster } = require("../../support/harness");

async function logIn(t, port, user) {
    const nc = await connect({
        servers: `127.0.0.1:${port}`,
        authenticator: credsAuthenticator(Buffer.from(user.creds)),
        timeout: TIMEOUT_MS,
    });
    t.after(() => nc.close());
    return nc;
}

function credsFile(folder, user) {
    fs.writeFileSync(`${folder}/${user.name}.creds`, user.creds);
    return `${folder}/${user.name}.creds`;
}

async function natter(...args) {
    const { status, stdout, stderr } = await run(programs.natter, args);
    assert.equal(status, 0, stderr);
    return stdout;
}

for (const kind of ["natter", "nats-server"]) {
    test(
        `the daemon names and finds the accounts of a ${kind}`,
        withCluster(async (cluster, t) => {
            const operator = await Operator.create();
            const shop = await operator.account("shop");
            const [alice, bearer] = [await shop.user("alice"), await shop.user("browser", { bearer_token: true })];
            const daemon = await cluster.daemon({
                lines: `trust_account_names: true\n${kind === "natter" ? "" : `system_account: ${operator.system.public}`}`,
            });
            const config = `${operator.config()}authorization { timeout: 45 }`;
            const node = await (kind === "natter" ? cluster.node({ config }) : cluster.natsServer({ lines: config }));
            await until(async () => (await daemon.readyNodes()).length === 1);

            const nc = await logIn(t, node.port, alice);
            await nc.services.add({ name: "stock", version: "1.0.0", metadata: { address: "10.0.0.7", port: "80" } });
            nc.subscribe("ask", { callback: (error, message) => message.respond("7 left") });
            const { labels } = await until(
                async () => (await daemon.json("/prometheus/services?account=shop&status=ok"))[0],
            );
            assert.deepEqual([labels.__meta_natter_account, labels.__meta_natter_account_name], [shop.public, "shop"]);
            await until(async () => (await daemon.json("/v1/catalog/service/stock?account=shop")).length === 1);
            const client = await until(async () => (await daemon.json("/clients?account=shop")).clients[0]);
            assert.deepEqual([client.account, client.name_tag], [shop.public, "shop"]);
            assert.match(
                await natter("accounts", "sho", "--lookupd", daemon.url),
                new RegExp(`NAME.*\n${shop.public} +shop .*\n$`),
            );

            await nc.flush();
            assert.ok(
                (await relay(daemon, bearer.jwt, "SUB r 1\r\nPUB ask r 0\r\n\r\n", /MSG.*\n/)).includes(btoa("7 left")),
            );
            await natter("pub", "a", "b", "--creds", credsFile(daemon.folder, alice), "-s", `127.0.0.1:${node.port}`);
            await nc.close();
        }),
    );
}

// Returns the response of POST /relay, until it ends or matches <awaited>.
async function relay(daemon, jwt, operations, awaited) {
    const { body } = await fetch(`${daemon.url}/relay`, {
        method: "POST",
        body: `CONNECT ${JSON.stringify({ jwt })}\r\n${operations}`,
        headers: { authorization: `Basic ${btoa(OPERATOR)}` },
    });
    let text = "";
    for await (const chunk of body) if (awaited.test((text += Buffer.from(chunk)))) break;
    return text;
}

test(
    "no forged token gets in through the client port or the relay",
    withCluster(async (cluster) => {
        const operator = await Operator.create();
        const { good, bad } = await forgeUsers(operator);
        const daemon = await cluster.daemon();
        const node = await cluster.node({ config: `${operator.config()}authorization { timeout: 45 }` });
        await until(async () => (await daemon.readyNodes()).length === 1);
        const ways = {
            direct: (jwt) =>
                connect({
                    servers: `127.0.0.1:${node.port}`,
                    authenticator: jwtAuthenticator(jwt),
                    timeout: TIMEOUT_MS,
                }).then(
                    (nc) => nc.close().then(() => "ok"),
                    (error) => (/authorization violation/i.test(error.message) ? "refused" : error.message),
                ),
            relay: async (jwt) =>
                (await relay(daemon, jwt, "", /PONG/))
                    .replace(/.*PONG.*/s, "ok")
                    .replace(/.*Authorization Violation.*/s, "refused"),
        };
        for (const [name, tryToken] of Object.entries(ways)) {
            assert.deepEqual(await findAccepted(bad, tryToken, "refused"), [], name);
            assert.equal(await tryToken(good), "ok", name);
        }
    }),
);

test(
    "monitoring, events and commands describe tokens, and never show one",
    withCluster(async (cluster, t) => {
        const operator = await Operator.create();
        const signer = new Key("A");
        const depot = await operator.account("depot", { exports: [{ name: "ask", subject: "ask", type: "service" }] });
        const shop = await operator.account("shop", {
            tags: ["team:a"],
            signing_keys: [signer.public],
            limits: { conn: 50 },
            mappings: { old: [{ subject: "new" }] },
            imports: [{ name: "ask", subject: "ask", type: "service", account: depot.public, share: true }],
        });
        const alice = await shop.user(
            "alice",
            { tags: ["role:b"] },
            { signer, exp: Math.floor(Date.now() / 1000) + 3600 },
        );
        const httpPort = await freePort();
        const node = await cluster.node({
            config: `${operator.config()}authorization { timeout: 45 }\nhttp: "127.0.0.1:${httpPort}"`,
        });
        const shown = [];
        const read = (text) => {
            shown.push(text);
            return JSON.parse(text);
        };
        const page = async (path) => read(await (await fetch(`http://127.0.0.1:${httpPort}/${path}`)).text());
        const labelsOf = ({ issuer_key: key, name_tag: name, tags }) => [key, name, tags];

        const events = [];
        const admin = await logIn(t, node.port, operator.admin);
        admin.subscribe(`$SYS.ACCOUNT.${shop.public}.CONNECT`, {
            callback: (error, message) => events.push(read(message.string())),
        });
        const service = await logIn(t, node.port, await depot.user("stock"));
        service.subscribe("ask", {
            callback: (error, message) => message.respond(message.headers.get("Nats-Request-Info")),
        });
        await Promise.all([admin.flush(), service.flush()]);
        const nc = await logIn(t, node.port, alice);
        const ask = async (subject) => read((await nc.request(subject, "", { timeout: TIMEOUT_MS })).string());

        assert.deepEqual(labelsOf((await until(() => events[0])).client), [signer.public, "shop", ["role:b"]]);
        assert.deepEqual(labelsOf(await ask("ask")), [signer.public, "alice", ["role:b"]]);
        const { data: me } = await ask("$SYS.REQ.USER.INFO");
        assert.deepEqual(
            [me.user, me.user_name, me.account, me.account_name, me.expires > 0],
            [alice.public, "alice", shop.public, "shop", true],
        );
        const {
            connections: [connection],
        } = await page(`connz?auth=true&acc=${shop.public}`);
        assert.deepEqual(
            [connection.authorized_user, ...labelsOf(connection)],
            [alice.public, signer.public, "shop", ["role:b"]],
        );
        const { account_detail: detail } = await page(`accountz?acc=${shop.public}`);
        assert.deepEqual(
            [...labelsOf(detail), detail.mappings, detail.limits],
            [operator.public, "shop", ["team:a"], { old: [{ subject: "new", weight: 100 }] }, { conn: "50" }],
        );
        assert.deepEqual((await page("varz")).trusted_operators_claim, [{ name: "operator", sub: operator.public }]);

        const as = (user) => ["--creds", credsFile(node.folder, user), "-s", node.url];
        assert.match(
            await natter("server", "report", "accounts", "shop", ...as(operator.admin)),
            new RegExp(`NAME.*\n${shop.public} +shop .*\n$`),
        );
        assert.match(await natter("server", "account", depot.public, ...as(operator.admin)), /service +ask/);
        assert.match(await natter("account", "info", ...as(alice)), /account name +shop/);
        const stranger = await (await (await Operator.create()).account("other")).user("eve");
        assert.match(
            (await run(programs.natter, ["pub", "a", "b", ...as(stranger)])).stderr,
            /expired or revoked, or the account not pushed/,
        );

        await nc.close();
        const closed = await until(
            async () => (await page(`connz?auth=true&state=closed&acc=${shop.public}`)).connections[0],
        );
        assert.deepEqual(labelsOf(closed), [signer.public, "shop", undefined]);
        assert.doesNotMatch(shown.join() + node.log, /eyJ0/);
        await Promise.all([admin.close(), service.close()]);
    }),
);
