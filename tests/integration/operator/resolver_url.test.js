"use strict";
// The resolver URL of operator mode, with servers that are slow, silent or wrong.

const { describe, it, before } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const http = require("node:http");
const https = require("node:https");
const net = require("node:net");
const { connectLine, dial, file, freePort, listen, tlsBlock, until } = require("../../support/harness");
const { Key, Operator, signToken } = require("../../support/js/operator.js");
const { accountWithUsers, forgeries, isAccepted, login, operatorServer } = require("../../support/js/resolvers.js");

describe("resolver with a URL", { concurrency: 3 }, () => {
    let operator;

    before(async () => {
        operator = await Operator.create();
    });

    // On a busy machine, the check at the start may exceed its fixed time limit.
    const nodeWithResolver = (t, resolver, text) =>
        until(() => operatorServer(t, operator, { resolver, text, preload: [], isEmpty: true }), "the node starts");

    // serve(key, response) answers all requests except those for the start and the system account.
    const startUrl = async (t, serve, tls) => {
        const handle = (request, response) => {
            const key = request.url.replace("/jwt/v1/accounts/", "");
            if (key === "" || key === operator.system.public) response.end(operator.system.jwt);
            else serve(key, response);
        };
        const server = tls ? https.createServer(tls, handle) : http.createServer(handle);
        await new Promise((resolve) => {
            server.listen(0, "127.0.0.1", resolve);
        });
        t.after(() => {
            server.close();
            server.closeAllConnections();
        });
        return `URL("${tls ? "https" : "http"}://127.0.0.1:${server.address().port}/jwt/v1/accounts")`;
    };

    it("takes only the right token from a URL", async (t) => {
        const shop = await accountWithUsers(operator, "shop");
        let serve;
        const node = await nodeWithResolver(t, await startUrl(t, (_, response) => serve(response)));
        // A login that the node cannot judge ends without an error.
        for (serve of [
            ...forgeries(shop).map((token) => (response) => response.end(token)),
            (response) => response.writeHead(404).end(shop.jwt),
            (response) => response.destroy(),
            (response) => response.end("a".repeat(2 << 20)),
            (response) => response.write(shop.jwt),
        ])
            await assert.rejects(login(t, node, shop.ann), /Authorization Violation|CONNECTION_REFUSED/);
        serve = (response) => response.write(shop.jwt.slice(0, 9), () => response.end(shop.jwt.slice(9)));
        await until(() => isAccepted(t, node, shop.ann), "the user is accepted");
    });

    it("accepts the users of an account without connections while the URL fails", async (t) => {
        const shop = await accountWithUsers(operator, "shop");
        let requests = 0;
        const node = await nodeWithResolver(
            t,
            await startUrl(t, (_, response) => (++requests === 1 ? response.end(shop.jwt) : response.destroy())),
        );
        assert.equal(await isAccepted(t, node, shop.ann), true);
        await until(async () => (await node.page("connz")).num_connections === 0, "the client has left");
        assert.equal(await isAccepted(t, node, shop.bob), true);
        assert.equal(requests, 1);
    });

    // The token of "shop" is slow. The local account is that one, or imports from it.
    async function connectsAfterToken(t, isImported) {
        const shop = await operator.account("shop", { exports: [{ name: "a", subject: "a", type: "stream" }] });
        const imports = [{ name: "a", subject: "a", type: "stream", account: shop.public }];
        const local = isImported ? await operator.account("importer", { imports }) : shop;
        const open = new Set();
        let isServed = false;
        let hasTimedOut = false; // on a busy machine; then the node may connect
        let waitEnd = Infinity; // the same, because it waits only half a second for exporters
        const resolver = await startUrl(t, (key, response) => {
            if (key !== shop.public) {
                waitEnd = Math.min(waitEnd, performance.now() + 400);
                response.end(local.jwt);
                return;
            }
            open.add(
                response.on("close", () => {
                    hasTimedOut = true;
                    open.delete(response);
                }),
            );
            if (isServed) response.end(shop.jwt);
        });
        const startHub = async (account) => {
            const hub = net.createServer((socket) => {
                hub.callers.push(socket.on("error", () => {}));
            });
            await new Promise((resolve) => {
                hub.listen(0, "127.0.0.1", resolve);
            });
            t.after(() => {
                hub.close();
                hub.callers.forEach((socket) => socket.destroy());
            });
            return Object.assign(hub, {
                callers: [],
                remote: `{ url: "nats-leaf://127.0.0.1:${hub.address().port}", account: ${account.public} }`,
            });
        };
        const [ofSystem, ofLocal] = [await startHub(operator.system), await startHub(local)];
        const node = await nodeWithResolver(
            t,
            resolver,
            `leafnodes { remotes: [${ofLocal.remote}, ${ofSystem.remote}] }`,
        );

        await until(() => ofSystem.callers.length > 0 && open.size > 0, "the other account connects");
        await node.page("varz");
        if (!hasTimedOut && performance.now() < waitEnd) assert.equal(ofLocal.callers.length, 0);
        isServed = true;
        open.forEach((response) => response.end(shop.jwt));
        await until(() => ofLocal.callers.length > 0, "the account connects");
    }

    it("connects to a hub only when the token of the local account has arrived", (t) => connectsAfterToken(t, false));
    it("connects to a hub only when the tokens of its exporters have arrived", (t) => connectsAfterToken(t, true));

    it("ends the logins of many unknown accounts while a URL is silent, and can stop meanwhile", async (t) => {
        let requests = 0;
        const node = await nodeWithResolver(
            t,
            await startUrl(t, () => {
                requests++;
            }),
        );
        const knock = () => {
            const socket = listen(dial(node.port));
            const jwt = signToken(
                { sub: new Key("U").public, nats: { type: "user", version: 2, bearer_token: true } },
                new Key("A"),
            );
            socket.write(`${connectLine({ jwt })}PING\r\n`);
            t.after(() => socket.destroy());
            return socket;
        };
        for (const socket of Array.from({ length: 100 }, knock)) {
            await socket.closes();
            assert.doesNotMatch(socket.text, /PONG|-ERR/);
        }
        const before = requests;
        for (let i = 0; i < 40; i++) knock();
        await until(() => requests > before, "the node asks again");
    });

    it("a joining node fetches all accounts with stored messages, although they queue for seconds", async (t) => {
        const accounts = new Map();
        for (let i = 0; i < 200; i++) {
            const account = await operator.account(`tenant${i}`);
            accounts.set(account.public, account);
        }
        const options = { text: "last_value: [price]", isEmpty: true };
        const first = await operatorServer(t, operator, {
            ...options,
            resolver: "MEMORY",
            preload: [operator.system, ...accounts.values()],
            routes: [],
        });
        for (const account of accounts.values()) {
            const nc = await login(t, first, await account.user("ann", { bearer_token: true }));
            nc.publish("price", Buffer.from("1"));
            await nc.drain();
        }
        const missing = new Set(accounts.keys());
        const resolver = await startUrl(t, (key, response) => {
            missing.delete(key);
            setTimeout(() => response.end(accounts.get(key).jwt), 600);
        });
        const second = await until(
            () => operatorServer(t, operator, { ...options, resolver, preload: [], routes: [first] }),
            "the node starts",
        );
        await until(async () => (await second.fetch("readyz")).ok, "the node is ready");
        assert.equal(missing.size, 0);
    });

    it("starts only if its URL answers, with a certificate that resolver_tls accepts", async (t) => {
        tlsBlock();
        const resolver = await startUrl(t, null, {
            cert: fs.readFileSync(file("server.pem")),
            key: fs.readFileSync(file("server.key")),
        });
        await assert.rejects(
            operatorServer(t, operator, { resolver: `URL("http://127.0.0.1:${await freePort()}/none")`, preload: [] }),
            /could not fetch/,
        );
        await assert.rejects(operatorServer(t, operator, { resolver, preload: [] }), /could not fetch/);
        const node = await nodeWithResolver(t, resolver, `resolver_tls { ca_file: "${file("ca.pem")}" }`);
        await until(() => isAccepted(t, node, operator.admin), "the user is accepted");
    });
});
