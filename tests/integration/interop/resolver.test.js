"use strict";
// Resolvers of natter nodes and nats-servers work together. NATTER_NATS_SERVER is the path of the nats-server.

const { describe, it, before } = require("node:test");
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const { file, freePort, onFreePorts, until } = require("../../support/harness");
const { Key, Operator } = require("../../support/js/operator.js");
const {
    accountWithUsers,
    ask,
    deletion,
    hashOf,
    isAccepted,
    login,
    newDirectory,
    operatorServer,
    storedToken,
    writeTokens,
} = require("../../support/js/resolvers.js");

const program = process.env.NATTER_NATS_SERVER;
const minor = Number(/v2\.(\d+)/.exec(execFileSync(program, ["--version"]).toString())[1]);
const KINDS = { natter: {}, "nats-server": { program } };

describe(`resolver with nats-server 2.${minor}`, { concurrency: 3 }, () => {
    let operator;

    const newAccount = (...args) => accountWithUsers(operator, ...args);
    // Waits until a request at <server> reaches <count> servers with a directory.
    const settle = async (server, count) => {
        const names = new Set();
        const inbox = `_INBOX.${new Key("U").public}`;
        server.admin.nc.subscribe(inbox, {
            callback: (_, m) => m.data.length && names.add(JSON.parse(Buffer.from(m.data)).server.id),
        });
        await until(() => {
            server.admin.nc.publish("$SYS.REQ.CLAIMS.LIST", undefined, { reply: inbox });
            return names.size === count;
        }, "all answer");
    };

    before(async () => {
        operator = await Operator.create();
    });

    for (const resolver of ["full", "cache", "MEMORY"]) {
        it(`gives the same answers with ${resolver}`, { skip: minor < 10 }, async (t) => {
            const [shop, other] = [await newAccount("shop"), await newAccount("other")];
            const changed = await { __proto__: shop }.update({ limits: { conn: 9 } });
            const conversation = async (options) => {
                const server = await operatorServer(t, operator, {
                    ...options,
                    type: resolver,
                    more: resolver === "full" ? "allow_delete: true" : "",
                    resolver: resolver === "MEMORY" ? resolver : undefined,
                    preload: [operator.system, shop],
                });
                const { admin } = server;
                await login(t, server, shop.ann);
                const answers = [
                    await admin.push(changed, shop.public),
                    await admin.pushOld(other.jwt, other.public),
                    await admin.push(other.jwt, shop.public),
                ];
                if (resolver === "MEMORY") return answers;
                answers.push(await admin.push(other.jwt), await admin.list());
                if (resolver === "full")
                    answers.push(
                        await admin.pull(),
                        await admin.lookup(shop.public),
                        await admin.lookup(new Key("A").public),
                    );
                for (const token of [
                    deletion(new Key("O"), [shop]),
                    deletion(operator.key, [shop], { sub: new Key("O", "other").public }),
                    deletion(operator.key, [operator.system]),
                    deletion(operator.key, [{ public: "x" }]),
                    deletion(operator.key, [shop, other]),
                ])
                    answers.push(JSON.stringify(await admin.delete(token)).replace(/O\w{55}/, "O"));
                return [...answers, await admin.list()];
            };
            assert.deepEqual(await conversation({}), await conversation({ program }));
        });
    }

    for (const [name, otherName] of [
        ["natter", "nats-server"],
        ["nats-server", "natter"],
    ]) {
        const [kind, otherKind] = [KINDS[name], KINDS[otherName]];

        it(`${name} takes over the directory of ${otherName}`, async (t) => {
            const [shop, gone] = [await newAccount("shop"), await newAccount("gone")];
            const first = await operatorServer(t, operator, { ...otherKind, more: "allow_delete: true" });
            for (const account of [shop, gone]) await first.admin.push(account.jwt);
            await first.admin.delete(deletion(operator.key, [gone]));
            await first.kill();
            const second = await operatorServer(t, operator, { ...kind, dir: first.dir, preload: [] });
            assert.equal(await isAccepted(t, second, shop.ann), true);
            assert.deepEqual(await second.admin.list(), [operator.system.public, shop.public].sort());
            assert.deepEqual(await second.admin.pull(hashOf([operator.system.jwt, shop.jwt])), []);
        });

        it(`a push at ${name} reaches ${otherName}, also if that was down`, async (t) => {
            const [shop, added] = [await newAccount("shop", {}, { iat: 1.6e9 }), await newAccount("added")];
            const first = await operatorServer(t, operator, { ...kind, routes: [] });
            const second = await operatorServer(t, operator, { ...otherKind, routes: [first] });
            await settle(first, 2);
            const answers = await ask(
                first.admin.nc,
                "$SYS.REQ.CLAIMS.UPDATE",
                shop.jwt,
                (texts) => texts.length === 2,
            );
            assert.deepEqual(
                answers.map((text) => JSON.parse(text).data.message),
                ["jwt updated", "jwt updated"],
            );
            assert.equal(await isAccepted(t, second, shop.ann), true);
            await second.kill();
            await shop.update({ revocations: { "*": 4e9 } });
            for (const account of [shop, added]) await first.admin.push(account.jwt);
            const again = await operatorServer(t, operator, {
                ...otherKind,
                routes: [first],
                dir: second.dir,
                more: 'interval: "200ms"',
            });
            for (const account of [shop, added]) await again.stores(account);
            await until(async () => !(await isAccepted(t, again, shop.ann)), "the revocation applies");
            assert.equal(storedToken(first.dir, shop), shop.jwt);
        });

        it(`a leaf node of ${name} in the system account gets the accounts of ${otherName}`, async (t) => {
            const shop = await newAccount("shop");
            const creds = file(`${name}.creds`);
            let port;
            fs.writeFileSync(creds, operator.admin.creds);
            const hub = await onFreePorts(async () =>
                operatorServer(t, operator, {
                    ...otherKind,
                    preload: [operator.system, shop],
                    text: `leafnodes { listen: "127.0.0.1:${(port = await freePort())}", authorization { timeout: 45 } }`,
                }),
            );
            const leaf = await operatorServer(t, operator, {
                ...kind,
                more: 'interval: "200ms"',
                text: `leafnodes { remotes: [{ url: "nats-leaf://127.0.0.1:${port}", account: ${operator.system.public}, credentials: "${creds}" }] }`,
            });
            await leaf.stores(shop);
            await until(async () => {
                await hub.admin.push(await shop.update({ limits: { conn: 7 } }, { iat: 1 }));
                return storedToken(leaf.dir, shop) === shop.jwt;
            }, "a push arrives");
        });

        it(`an empty ${name} and a cache get their accounts from ${otherName}`, async (t) => {
            const shop = await newAccount("shop");
            const first = await operatorServer(t, operator, {
                ...otherKind,
                routes: [],
                dir: writeTokens(newDirectory(), [shop]),
            });
            const cache = await operatorServer(t, operator, {
                ...kind,
                type: "cache",
                routes: [first],
                preload: [],
                isEmpty: true,
            });
            await cache.stores(operator.system);
            await until(() => isAccepted(t, cache, shop.ann), "the user is accepted");
            const empty = await operatorServer(t, operator, {
                ...kind,
                routes: [first],
                preload: [],
                more: 'interval: "200ms"',
                isEmpty: true,
            });
            for (const account of [operator.system, shop]) await empty.stores(account);
        });
    }

    it("exactly one server answers each request for all tokens", async (t) => {
        const first = await operatorServer(t, operator, { program, routes: [] });
        const servers = [
            first,
            await operatorServer(t, operator, { routes: [first] }),
            await operatorServer(t, operator, { routes: [first] }),
        ];
        for (const server of servers) await settle(server, 3);
        for (const { admin } of servers) {
            let answers = 0;
            admin.nc.subscribe(`packs.${admin.nc.info.server_id}.*`, {
                callback: () => {
                    answers++;
                },
            });
            for (let i = 1; i <= 12; i++) {
                admin.nc.publish("$SYS.REQ.CLAIMS.PACK", hashOf([operator.system.jwt]), {
                    reply: `packs.${admin.nc.info.server_id}.${i}`,
                });
                await until(() => answers >= i, "a server answers");
            }
            await ask(admin.nc, "$SYS.REQ.CLAIMS.LIST", "", (texts) => texts.length === 3);
            assert.equal(answers, 12);
        }
    });
});
