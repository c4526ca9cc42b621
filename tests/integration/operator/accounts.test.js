"use strict";
// Nodes in operator mode load accounts on demand, and keep them.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { freePort, tcpResponse, until } = require("../../support/harness");
const mqtt = require("../../support/js/mqtt.js");
const { Key, Operator, payloadOf, signToken } = require("../../support/js/operator.js");
const { ask, isAccepted, login, newDirectory, operatorServer, writeTokens } = require("../../support/js/resolvers.js");

const countAccounts = async (node) => Number((await node.metrics()).match(/^natter_accounts (\d+)/m)[1]);

it("two nodes load many accounts at once, with their imports, and each client gets only its own messages", async (t) => {
    const operator = await Operator.create();
    const exporter = await operator.account("exporter", {
        exports: [{ subject: "ask", type: "service", response_threshold: 1e9 }],
    });
    const imports = [{ account: exporter.public, subject: "ask", type: "service" }];
    const accounts = await Promise.all([...Array(4).keys()].map((i) => operator.account(`tenant${i}`, { imports })));
    const options = { resolver: "MEMORY", preload: [operator.system, exporter, ...accounts], isEmpty: true };
    const first = await operatorServer(t, operator, { ...options, routes: [] });
    const second = await operatorServer(t, operator, { ...options, routes: [first] });

    async function visit(account) {
        const user = await account.user("ann");
        for (let round = 0; round < 2; round++) {
            const [reader, writer] = await Promise.all([login(t, first, user), login(t, second, user)]);
            const heard = new Set();
            const callback = (error, message) => heard.add(`${message.subject} ${Buffer.from(message.data)}`);
            reader.subscribe("news", { callback });
            reader.subscribe("answer", { callback });
            await until(() => {
                writer.publish("news", Buffer.from(account.name));
                writer.publish("ask", Buffer.from(account.name), { reply: "answer" });
                return heard.size >= 2;
            }, "the message and the answer arrive");
            await Promise.all([reader.close(), writer.close()]);
            assert.deepEqual([...heard].sort(), [`answer ${account.name}`, `news ${account.name}`]);
        }
    }

    const service = await login(t, first, await exporter.user("service"));
    service.subscribe("ask", { callback: (error, message) => message.respond(message.data) });
    await Promise.all(accounts.map(visit));
    for (const node of [first, second]) assert.equal(await countAccounts(node), 3 + accounts.length);
});

it("nobody creates an account without credentials, on any port", async (t) => {
    const operator = await Operator.create();
    const signer = new Key("A");
    const shop = await operator.account("shop", { signing_keys: [signer.public] });
    const [leafPort, webPort, mqttPort, redisPort, routePort] = await Promise.all([...Array(5)].map(() => freePort()));
    const node = await operatorServer(t, operator, {
        resolver: "MEMORY",
        preload: operator.accounts,
        text: `
        leafnodes { listen: "127.0.0.1:${leafPort}" }, websocket { listen: "127.0.0.1:${webPort}", no_tls: true, http: true }
        mqtt { listen: "127.0.0.1:${mqttPort}" }, redis { listen: "127.0.0.1:${redisPort}" }
        cluster { name: east, listen: "127.0.0.1:${routePort}", authorization { user: node, password: secret } }`,
    });
    const before = await countAccounts(node);

    // A stranger signs users for an account whose public key it knows, and for an account of its own.
    const stranger = new Key("A");
    for (const account of [shop, stranger]) {
        const nats = {
            type: "user",
            version: 2,
            bearer_token: true,
            issuer_account: account.public,
            subs: -1,
            data: -1,
            payload: -1,
        };
        const jwt = signToken({ sub: new Key("U").public, nats }, stranger);
        const connect = `CONNECT ${JSON.stringify({ jwt, name: "x", account: account.public })}\r\n`;
        for (const port of [node.port, leafPort, routePort])
            assert.match(await tcpResponse(port, connect), /-ERR 'Auth/);
        for (const line of [`RS+ ${account.public} a`, `LVSYNC ${account.public} HAVE first 1 8 9:5:5:0`])
            await tcpResponse(routePort, `${line}\r\n`);
        const response = await fetch(`http://127.0.0.1:${webPort}/publish/a`, {
            method: "POST",
            headers: { Authorization: `Bearer ${jwt}` },
        });
        assert.equal(response.status, 401);
        const device = await mqtt.open(mqttPort);
        assert.notEqual((await device.login({ id: "a", user: "a", password: jwt })).code, 0);
        device.close();
        assert.match(
            await tcpResponse(redisPort, `*2\r\n$4\r\nAUTH\r\n$${jwt.length}\r\n${jwt}\r\n*1\r\n$4\r\nQUIT\r\n`),
            /^-WRONGPASS/,
        );
        for (const endpoint of ["accountz", "accstatz", "connz", "subsz", "leafz", "trafficz"])
            await (await node.fetch(`${endpoint}?acc=${account.public}`)).text();
        for (const request of ["CONNZ", "SUBSZ", "INFO", "STATZ", "CONNS"])
            node.admin.nc.publish(`$SYS.REQ.ACCOUNT.${account.public}.${request}`, undefined, { reply: "answer" });
        await ask(node.admin.nc, "$SYS.REQ.SERVER.PING");
    }
    assert.equal(await countAccounts(node), before);

    assert.equal(await isAccepted(t, node, await shop.user("ann", {}, { signer })), true);
    assert.equal(await countAccounts(node), before + 1);
});

it(
    "accounts without clients fill the base memory, and the node then refuses new ones",
    { skip: Boolean(process.env.NATTER_SANITIZED) },
    async (t) => {
        const operator = await Operator.create();
        const dir = newDirectory();
        const node = await operatorServer(t, operator, { dir, text: "max_memory: 60mb" });
        const tryLargeAccount = async () => {
            const account = await operator.account("large");
            account.jwt = signToken({ ...payloadOf(account.jwt), padding: "x".repeat(400_000) }, operator.key);
            writeTokens(dir, [account]);
            return login(t, node, await account.user("ann")).then(
                (nc) => nc.close().then(() => "accepted"),
                (error) => error.message,
            );
        };

        await until(async () => (await tryLargeAccount()) !== "accepted", "the node is full");
        await node.logs(/memory.full/);
        // The node may still return some memory to the system, and then has room for a few more.
        await until(async () => {
            const before = await countAccounts(node);
            const result = await tryLargeAccount();
            assert.match(result, /accepted|maximum connections exceeded/);
            return result !== "accepted" && (await countAccounts(node)) === before;
        }, "a refused login loads no account");
        assert.equal(await isAccepted(t, node, operator.admin), true);
    },
);
