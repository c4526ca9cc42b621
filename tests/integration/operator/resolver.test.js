"use strict";
// The resolvers full, cache and MEMORY, with natter nodes only. See also ../interop/resolver.test.js.

const { describe, it, before } = require("node:test");
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { TIMEOUT_MS, dial, freePort, until } = require("../../support/harness");
const { Key, Operator, payloadOf, signToken } = require("../../support/js/operator.js");
const {
    FUTURE,
    accountWithUsers,
    ask,
    deletion,
    forgeries,
    hashOf,
    isAccepted,
    login,
    newDirectory,
    operatorServer,
    storedToken,
    tokenFile,
    writeTokens,
} = require("../../support/js/resolvers.js");

const vector = (name) => fs.readFileSync(path.join(__dirname, "../../support/jwt-vectors", name), "utf8");
const keysOf = (...accounts) => accounts.map((account) => account.public).sort();
const packOf = (...accounts) => accounts.map((account) => `${account.public}|${account.jwt}`).sort();
const closes = (nc) => until(() => nc.isClosed(), "the client is closed");
const revoke = (account, user) => account.update({ revocations: { [user.public]: 4e9 } });

describe("resolver", { concurrency: 4 }, () => {
    let operator;

    const newAccount = (...args) => accountWithUsers(operator, ...args);
    // Waits until <server> knows that <count> servers have a directory, itself included.
    const settle = (server, count) =>
        until(async () => {
            const { routes } = await server.page("routez?subs=1");
            return (
                routes.filter((route) => route.subscriptions_list?.some((subject) => subject.includes("._INBOX.")))
                    .length ===
                count - 1
            );
        }, "the servers know each other");

    before(async () => {
        operator = await Operator.create();
    });

    it("answers the pushes of the vectors", async (t) => {
        const { system_user: admin, pushes } = JSON.parse(vector("pushes.json"));
        const config = vector("operator.conf").replace(
            /^resolver:.*/m,
            `resolver { type: full, dir: "${newDirectory()}" }`,
        );
        const node = await operatorServer(t, { admin }, { config, preload: [] });
        for (const { name, code, jwt } of pushes) {
            const { data, error } = await node.admin.push(jwt);
            const isFlawed = /a part is unusable/.test(data?.message); // nats-server refuses the whole token
            assert.equal(isFlawed ? 500 : (data ?? error).code, [code].flat().at(-1), name);
        }
    });

    it("keeps, lists and returns a pushed account, also after a restart", async (t) => {
        const shop = await newAccount("shop");
        const node = await operatorServer(t, operator, { more: 'timeout: "600s"' });
        assert.equal(await isAccepted(t, node, shop.ann), false);
        assert.equal(await node.admin.lookup(shop.public), "");
        assert.deepEqual(await node.admin.push(shop.jwt), {
            data: { account: shop.public, code: 200, message: "jwt updated" },
        });
        assert.equal(fs.statSync(tokenFile(node.dir, shop)).mode & 0o777, 0o600);
        assert.equal(fs.statSync(node.dir).mode & 0o777, 0o700);
        const ann = await login(t, node, shop.ann);
        await node.admin.pushOld(await revoke(shop, shop.ann), shop.public);
        await closes(ann);
        await node.kill();

        const next = await operatorServer(t, operator, { dir: node.dir, preload: [] });
        assert.deepEqual([await isAccepted(t, next, shop.ann), await isAccepted(t, next, shop.bob)], [false, true]);
        assert.deepEqual(await next.admin.list(), keysOf(operator.system, shop));
        assert.deepEqual(await next.admin.pull(), packOf(operator.system, shop));
        assert.deepEqual(await next.admin.pull(hashOf([operator.system.jwt, shop.jwt])), []);
        assert.equal(await next.admin.lookup(shop.public), shop.jwt);
        assert.equal(await next.admin.lookup("/etc/passwd"), "");
    });

    for (const resolver of [undefined, "MEMORY"]) {
        it(`refuses a push that is not valid yet, and keeps the clients (${resolver ?? "full"})`, async (t) => {
            const shop = await newAccount("shop");
            const node = await operatorServer(t, operator, { resolver, preload: [operator.system, shop] });
            const ann = await login(t, node, shop.ann);
            const { error } = await node.admin.push(
                signToken({ ...payloadOf(shop.jwt), nbf: FUTURE }, operator.key),
                shop.public,
            );
            assert.equal(error?.description, "jwt update resulted in error - the token is not valid yet");
            await ann.flush();
            assert.equal(await isAccepted(t, node, shop.bob), true);
            if (resolver === undefined) assert.equal(storedToken(node.dir, shop), shop.jwt);
        });
    }

    it("takes its first pushes with an empty directory", async (t) => {
        const shop = await newAccount("shop");
        const node = await operatorServer(t, operator, { preload: [] });
        assert.deepEqual(await node.admin.list(), []);
        for (const account of [operator.system, shop])
            assert.equal((await node.admin.push(account.jwt)).data.code, 200);
        assert.equal(await isAccepted(t, node, shop.ann), true);
    });

    it("deletes an account until it is pushed again", async (t) => {
        const shop = await newAccount("shop");
        for (const isHard of [false, true]) {
            const node = await operatorServer(t, operator, {
                more: `allow_delete: true, hard_delete: ${isHard}`,
                preload: [operator.system, shop],
            });
            const ann = await login(t, node, shop.ann);
            const forged = signToken(payloadOf(deletion(operator.key, [shop])), new Key("O"));
            for (const token of [
                forged,
                deletion(new Key("O"), [shop]),
                deletion(operator.key, [shop, operator.system]),
                operator.jwt,
            ])
                assert.equal((await node.admin.delete(token)).error.code, 500);
            assert.equal(storedToken(node.dir, shop), shop.jwt);
            assert.deepEqual(await node.admin.delete(deletion(operator.key, [shop])), {
                data: { code: 200, message: "deleted 1 accounts" },
            });
            await closes(ann);
            assert.equal(await isAccepted(t, node, shop.ann), false);
            assert.equal(fs.existsSync(`${tokenFile(node.dir, shop)}.deleted`), !isHard);
            assert.deepEqual(await node.admin.pull(hashOf([operator.system.jwt])), []);
            await node.admin.push(shop.jwt);
            assert.equal(await isAccepted(t, node, shop.ann), true);
        }
    });

    it("takes no forged token from a push or a file", async (t) => {
        const shop = await newAccount("shop");
        const node = await operatorServer(t, operator);
        for (const token of forgeries(shop)) {
            assert.equal((await node.admin.push(token, shop.public)).error.code, 500);
            assert.equal(storedToken(node.dir, shop), false);
            fs.writeFileSync(tokenFile(node.dir, shop), token);
            assert.equal(await isAccepted(t, node, shop.ann), false);
            assert.deepEqual(await node.admin.pull(), packOf(operator.system));
            assert.equal(await node.admin.lookup(shop.public), "");
            fs.rmSync(tokenFile(node.dir, shop));
        }
    });

    it("takes only trusted and newer tokens from other servers", async (t) => {
        const [shop, mark] = [await newAccount("shop"), await newAccount("mark")];
        const node = await operatorServer(t, operator, { more: 'timeout: "600s"' });
        const { nc } = node.admin;
        const forged = forgeries(shop);
        let inbox, answer;
        nc.subscribe("$SYS.REQ.ACCOUNT.*.CLAIMS.LOOKUP", {
            callback: (_, m) => {
                inbox = m.reply;
                m.respond(Buffer.from(answer));
            },
        });
        await nc.flush();
        for (answer of forged) assert.equal(await isAccepted(t, node, shop.ann), false);
        assert.equal(storedToken(node.dir, shop), false);
        answer = shop.jwt;
        assert.equal(await isAccepted(t, node, shop.ann), true);

        const send = (account, token) =>
            nc.publish(inbox.replace(/[^.]*$/, "PACK"), Buffer.from(`${account.public}|${token}`));
        for (const token of [...forged, await shop.update({}, { iat: 1 })]) send(shop, token);
        fs.writeFileSync(tokenFile(node.dir, mark), forgeries(mark)[0]);
        send(mark, mark.jwt);
        await node.stores(mark);
        assert.equal(storedToken(node.dir, shop), answer);
        const ann = await login(t, node, shop.ann);
        send(shop, await shop.update({ revocations: { "*": FUTURE } }, { iat: FUTURE }));
        await closes(ann);
    });

    it("answers other accounts only through an import", async (t) => {
        const own = await Operator.create();
        await own.system.update({ exports: [{ name: "all", subject: "$SYS.REQ.>", type: "service" }] });
        const tenant = await own.account("tenant", {
            imports: [
                {
                    name: "all",
                    account: own.system.public,
                    subject: "$SYS.REQ.>",
                    local_subject: "sys.>",
                    type: "service",
                },
            ],
        });
        const added = await own.account("added");
        const node = await operatorServer(t, own, { preload: [own.system, tenant] });
        const nc = await login(t, node, await tenant.user("eve"));
        assert.equal(JSON.parse((await ask(nc, "sys.SERVER.PING.IDZ"))[0]).id.length, 56);
        nc.publish("$SYS.REQ.CLAIMS.UPDATE", Buffer.from(added.jwt));
        await assert.rejects(nc.request("$SYS.REQ.CLAIMS.LIST", undefined, { timeout: TIMEOUT_MS }), /503/);
        assert.equal(JSON.parse((await ask(nc, "sys.CLAIMS.LIST"))[0]).data.length, 2);
        assert.deepEqual(await node.admin.list(), keysOf(own.system, tenant));
    });

    it("refuses new accounts at its limit, and removes expired ones", async (t) => {
        const [shop, late] = [await newAccount("shop"), await newAccount("late")];
        const node = await operatorServer(t, operator, { dir: writeTokens(newDirectory(), [shop]), more: "limit: 2" });
        assert.match((await node.admin.push(late.jwt)).error.description, /jwt store is full$/);
        assert.equal((await node.admin.push(await shop.update({}, { exp: 1.6e9 }))).data.code, 200);
        await until(() => !storedToken(node.dir, shop), "the expired token is removed");
        assert.equal((await node.admin.push(late.jwt)).data.code, 200);
    });

    it("keeps the old file if it cannot write, and still applies a revocation", async (t) => {
        const shop = await newAccount("shop");
        const before = shop.jwt;
        const node = await operatorServer(t, operator, { dir: writeTokens(newDirectory(), [shop]) });
        const ann = await login(t, node, shop.ann);
        fs.mkdirSync(`${node.dir}/${shop.public}.new`); // this stops root, too
        assert.equal((await node.admin.push(await revoke(shop, shop.ann))).error.code, 500);
        await closes(ann);
        await node.logs(/resolver\.write_failed/);
        assert.equal(storedToken(node.dir, shop), before);
        await assert.rejects(
            operatorServer(t, operator, { dir: `${tokenFile(node.dir, shop)}/below` }),
            /resolver\.directory_failed/,
        );
    });

    it("tells the pusher and the log why it cannot write, and leaves nothing half written", async (t) => {
        const [shop, added] = [await newAccount("shop"), await newAccount("added")];
        const before = shop.jwt;
        const node = await operatorServer(t, operator, {
            dir: writeTokens(newDirectory(), [shop, operator.system]),
            preload: [],
        });
        const names = fs.readdirSync(node.dir);
        const refuses = async (reason) => {
            for (const token of [await shop.update({}), added.jwt])
                assert.equal(
                    (await node.admin.push(token)).error.description,
                    `jwt update resulted in error - ${reason}`,
                );
            assert.deepEqual(fs.readdirSync(node.dir), names);
            assert.equal(await node.admin.lookup(shop.public), before);
            assert.deepEqual(await node.admin.list(), keysOf(operator.system, shop));
        };
        const limitFiles = (bytes) => execFileSync("prlimit", [`--pid=${node.pid}`, `--fsize=${bytes}:`]);

        limitFiles(100); // as on a full disk, the first part of a token fits
        await refuses("File too large");
        await node.logs(/resolver\.write_failed account=A\w+ reason="File too large"/);
        limitFiles("unlimited");
        if (process.getuid() !== 0) {
            fs.chmodSync(node.dir, 0o500);
            await refuses("Permission denied").finally(() => fs.chmodSync(node.dir, 0o700));
        }
        assert.equal((await node.admin.push(added.jwt)).data.code, 200);
    });

    it("reports a deletion that it cannot store, and still closes the clients", async (t) => {
        const shop = await newAccount("shop");
        const node = await operatorServer(t, operator, {
            dir: writeTokens(newDirectory(), [shop]),
            more: "allow_delete: true",
        });
        const ann = await login(t, node, shop.ann);
        fs.mkdirSync(`${tokenFile(node.dir, shop)}.deleted`);
        assert.equal(
            (await node.admin.delete(deletion(operator.key, [shop]))).error.description,
            "deleted 0 accounts, failed for 1 - Is a directory",
        );
        await closes(ann);
        await node.logs(/resolver\.delete .*Is a directory/);
    });

    it("fills an empty node before it is ready, and answers a pull once", async (t) => {
        const payload = payloadOf(operator.system.jwt);
        const accounts = Array.from({ length: 300 }, () => new Key("A").public).map((key) => ({
            public: key,
            jwt: signToken({ ...payload, sub: key }, operator.key),
        }));
        const first = await operatorServer(t, operator, {
            dir: writeTokens(newDirectory(), accounts),
            routes: [],
            more: 'interval: "600s"',
        });
        const second = await operatorServer(t, operator, { routes: [first], preload: [], more: 'interval: "600s"' });
        await settle(first, 2);
        await settle(second, 2);
        await until(async () => (await second.fetch("readyz")).ok, "the node is ready");
        assert.equal(fs.readdirSync(second.dir).length, 301);
        for (const node of [first, second])
            assert.deepEqual(await node.admin.pull(), packOf(operator.system, ...accounts));
    });

    it("as a cache, holds only the accounts that were used last", async (t) => {
        const [one, two, unknown] = [await newAccount("one"), await newAccount("two"), await newAccount("unknown")];
        const full = await operatorServer(t, operator, {
            routes: [],
            preload: [operator.system, one, two],
            more: 'timeout: "600s"',
        });
        const cache = await operatorServer(t, operator, {
            type: "cache",
            routes: [full],
            more: 'limit: 2, timeout: "600s"',
        });
        await settle(full, 2);
        await settle(cache, 2);
        assert.equal(await isAccepted(t, cache, unknown.ann), false); // the empty answer ends the wait
        assert.equal(await isAccepted(t, full, unknown.ann), false); // a cache is not asked
        for (const account of [one, two]) assert.equal(await isAccepted(t, cache, account.ann), true);
        assert.deepEqual(
            fs.readdirSync(cache.dir).sort(),
            keysOf(one, two).map((key) => `${key}.jwt`),
        );
    });

    it("as a cache, updates accounts that it has stored but not loaded, and ends them after the ttl", async (t) => {
        const [shop, other] = [await newAccount("shop"), await newAccount("other")];
        const cache = await operatorServer(t, operator, { type: "cache", dir: writeTokens(newDirectory(), [shop]) });
        assert.equal((await cache.admin.push(other.jwt)).data.message, "jwt update cache skipped");
        assert.equal((await cache.admin.push(await revoke(shop, shop.ann))).data.message, "jwt updated cache");
        assert.equal(await isAccepted(t, cache, shop.ann), false);
        await cache.kill();
        await operatorServer(t, operator, { type: "cache", dir: cache.dir, more: 'ttl: "1ms"', isEmpty: true });
        await until(() => !storedToken(cache.dir, shop), "the token is removed");
    });

    it("as a cache, does not return to an old preload at a reload", async (t) => {
        const [shop, other] = [await newAccount("shop"), await newAccount("other")];
        const preload = [operator.system, { ...shop }];
        const cache = await operatorServer(t, operator, { type: "cache", preload, more: 'ttl: "5s"' });
        await login(t, cache, shop.bob);
        await cache.admin.push(await revoke(shop, shop.ann));
        await until(() => !storedToken(cache.dir, shop), "the token is removed");
        cache.reload([...preload, other]);
        await until(() => storedToken(cache.dir, other), "the reload is done");
        assert.equal(await isAccepted(t, cache, shop.ann), false);
    });

    it("admits nobody to a new node before it has the revocations", async (t) => {
        const shop = await newAccount("shop");
        const preload = [
            operator.system,
            { ...shop, jwt: signToken({ ...payloadOf(shop.jwt), iat: 1e9 }, operator.key) },
        ];
        const dir = newDirectory();
        const first = await operatorServer(t, operator, { routes: [], preload });
        await first.admin.push(await revoke(shop, shop.ann));
        const port = await freePort();
        const starting = operatorServer(t, operator, {
            routes: [first],
            preload,
            dir,
            text: `leafnodes { listen: "127.0.0.1:${port}" }`,
        });
        await until(
            () =>
                new Promise((resolve) => {
                    const socket = dial(port)
                        .on("error", () => resolve(false))
                        .on("data", () => resolve(socket.destroy()));
                }),
            "the leaf port sends INFO",
        );
        assert.equal(storedToken(dir, shop), shop.jwt);
        assert.equal(await isAccepted(t, await starting, shop.ann), false);
    });

    it("with MEMORY, keeps a push until the next reload", async (t) => {
        const shop = await newAccount("shop");
        const preload = [operator.system, { ...shop }];
        const node = await operatorServer(t, operator, { resolver: "MEMORY", preload });
        await revoke(shop, shop.ann);
        const unknown = await newAccount("unknown");
        assert.equal((await node.admin.push(unknown.jwt, unknown.public)).data.message, "jwt update skipped");
        assert.equal(await isAccepted(t, node, unknown.ann), false);
        assert.equal(
            (await node.admin.push(shop.jwt, shop.public)).data.message,
            "jwt updated",
            "before its first use",
        );
        assert.equal(await isAccepted(t, node, shop.ann), false);
        node.reload(preload);
        await until(() => isAccepted(t, node, shop.ann), "the preload applies");
        assert.equal((await node.admin.push(shop.jwt, shop.public)).data.message, "jwt updated");
        assert.equal(await isAccepted(t, node, shop.ann), false);
        node.reload(preload);
        await until(() => isAccepted(t, node, shop.ann), "the preload applies again");
    });
});
