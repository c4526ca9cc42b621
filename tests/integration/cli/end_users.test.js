"use strict";
// End users with ES256 tokens at two nodes: many logins at once, and closing the connections of one end user.
const assert = require("node:assert/strict");
const crypto = require("node:crypto");
const fs = require("node:fs");
const { after, before, test } = require("node:test");
const { endAll, logIn, newFolder, until } = require("../../support/harness");
const { run, startLookupd } = require("../../support/harness/cli.js");
const { Cluster, natterNode } = require("./cluster.js");

const folder = newFolder();
const newKey = () => crypto.generateKeyPairSync("ec", { namedCurve: "P-256" });
const key = newKey();
const sockets = [];
let cluster, daemon, api;

before(async () => {
    fs.writeFileSync(`${folder}/key.pem`, key.publicKey.export({ type: "spki", format: "pem" }));
    daemon = await startLookupd("system_account: SYS, http { users: [{ user: op, password: pw, role: operator }] }");
    api = daemon.url;
    cluster = await Cluster.start(
        natterNode,
        `
        trace: true, debug: true, lookupd: ["${daemon.address}"]
        authorization { timeout: 45, tokens: [{
          key_file: "${folder}/key.pem", account: SHOP, permissions { subscribe: "user.{{sub}}", publish: "$SYS.REQ.USER.INFO" }
        }] }`,
    );
});

after(async () => {
    sockets.forEach((socket) => socket.destroy());
    await cluster.stop().finally(endAll);
});

function tokenOf(sub, { privateKey } = key) {
    const text = [{ alg: "ES256" }, { sub, exp: 4e9 }]
        .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
        .join(".");
    return `${text}.${crypto.sign("sha256", Buffer.from(text), { key: privateKey, dsaEncoding: "ieee-p1363" }).toString("base64url")}`;
}

/** Resolves when the node has accepted or refused the token. */
async function logInWith(server, token) {
    const socket = await logIn(cluster.servers[server].port, { auth_token: token });
    sockets.push(socket);
    return socket;
}

const isOpen = (socket) => socket.readyState === "open";
const post = (query, headers = { authorization: `Basic ${btoa("op:pw")}` }) =>
    fetch(`${api}/clients/kick?${query}`, { method: "POST", headers });

test("many end users log in at once among forged tokens, and no log or page shows a token", async () => {
    const tokens = Array.from({ length: 60 }, (_, i) => tokenOf(`p${i}`, i % 3 ? key : newKey()));
    const answers = await Promise.all(tokens.map((token) => logInWith(0, token)));
    answers.forEach(({ text }, i) => assert.match(text, i % 3 ? /PONG/ : /Authorization Violation/));
    const [server] = cluster.servers;
    await server.logs(/client.unauthorized .*reason=".*signature/);
    const page = await (await fetch(`http://${server.http}/connz?auth=1&state=any`)).text();
    assert.match(page, /"authorized_user": ?"p1"/);
    for (const token of tokens) assert.ok(!(page + server.log).includes(token.split(".")[2]));
});

test("account kick closes one end user at all nodes, who can come back", async () => {
    const token = tokenOf("eve@example.com");
    const eves = [await logInWith(0, token), await logInWith(1, token), await logInWith(1, token)];
    const bob = await logInWith(1, tokenOf("bob"));
    const kick = (account) => run(["account", "kick", account, "eve@example.com", ...cluster.admin]);

    assert.equal((await run(["account", "kick", "SHOP", "bob", "-s", cluster.servers[0].url])).status, 1);
    assert.match((await kick("OTHER")).stderr, /closed 0 connections/);
    assert.match((await kick("SHOP")).stderr, /closed [123] connection/);
    await until(() => !eves.some(isOpen), "the end of all connections");
    assert.ok(isOpen(bob));
    assert.match((await logInWith(0, token)).text, /PONG/);
});

test("a lookup daemon does the same for its operators", async () => {
    const token = tokenOf("mallory");
    const both = [await logInWith(0, token), await logInWith(1, token)];
    await until(async () => (await (await post("account=SHOP&user=nobody")).json()).answered === 2, "two nodes");

    assert.equal((await post("account=SHOP&user=mallory", {})).status, 401);
    assert.equal((await post("account=SHOP")).status, 400);
    assert.ok(both.every(isOpen));
    assert.equal((await (await post("account=SHOP&user=mallory")).json()).nodes, 2);
    await until(() => !both.some(isOpen), "the end of both connections");
});

test("the CLI finds the inbox prefix of an end user by itself", async () => {
    const [server] = cluster.servers;
    const token = tokenOf(`${"long".repeat(20)}@example.com`);
    for (const login of [
        ["-s", server.url, "--token", token],
        ["-s", `nats://${token}@127.0.0.1:${server.port}`],
    ]) {
        const { stdout, stderr } = await run(["req", "$SYS.REQ.USER.INFO", "", "--timeout", "45s", ...login]);
        assert.match(stdout, /_INBOX\._user\.(long)+@example~2Ecom/, stderr);
    }
    assert.doesNotMatch(server.log, /wrong_inbox/);
});
