"use strict";
// No port lets a client avoid what another port demands, and natter-node -t says who can enter.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const https = require("node:https");
const mqtt = require("../../support/js/mqtt.js");
const {
    file,
    listenToWebSocket,
    logIn,
    programs,
    startMember,
    startNode,
    tlsBlock,
    until,
} = require("../../support/harness");
const { guideConfig } = require("../../support/js/tokens.js");

const USERS =
    'authorization { timeout: 45, users: [ { user: "CN=door" }, { user: lamp }, { user: ann, password: x } ] }\n';
const tls = (option) => tlsBlock(`${option}: true, ca_file: "${file("ca.pem")}"`);

const httpNode = (t, options) => startNode(options, "no_tls: true, http: true", { killAfter: t });

const post = async (node, login) =>
    (
        await fetch(`http://127.0.0.1:${node.websocketPort}/publish/a`, {
            method: "POST",
            headers: { authorization: `Basic ${btoa(login)}` },
        })
    ).status;

function check(text) {
    fs.writeFileSync(file("checked.conf"), text);
    const { stdout, stderr } = spawnSync(programs.node, ["-t", "-c", file("checked.conf")], { encoding: "utf8" });
    return stdout + stderr;
}

for (const [port, options] of [
    ["MQTT", `mqtt { port: -1, ${tls("verify_and_map")} }`],
    ["NATS", tls("verify_and_map")],
]) {
    it(`takes passwords, but no bare names, beside certificates at the ${port} port`, async (t) => {
        const node = await httpNode(t, USERS + options);
        assert.deepEqual([await post(node, "CN=door:"), await post(node, "ann:x")], [401, 204]);
        if (port === "MQTT") assert.ok(!(await logIn(node.port, { user: "CN=door" })).isIn);
    });
}

it("maps the certificate of an HTTP connection at each login, and still checks the password of its user", async (t) => {
    const node = await startNode(
        `${tls("verify_and_map")} authorization { timeout: 45
        users: [ { user: "CN=client", password: x, permissions { publish: a } } ] }`,
        "http: true",
        { killAfter: t },
    );
    const [ca, cert, key] = ["ca.pem", "client.pem", "client.key"].map((name) => fs.readFileSync(file(name)));
    const agent = new https.Agent({ keepAlive: true, maxSockets: 1, ca, cert, key });
    const sockets = new Set();
    const ask = async (ip, subject, password) => {
        const request = https.request({
            host: "127.0.0.1",
            port: node.websocketPort,
            path: `/publish/${subject}`,
            method: "POST",
            agent,
            auth: `any:${password}`,
            headers: { "x-forwarded-for": ip },
        });
        const [response] = await once(request.end(), "response");
        sockets.add(request.socket);
        return response.resume().statusCode;
    };
    assert.deepEqual(
        [
            await ask("192.0.2.1", "a", "x"),
            await ask("192.0.2.2", "a", "x"),
            await ask("192.0.2.3", "b", "x"),
            await ask("192.0.2.3", "a", "wrong"),
        ],
        [204, 204, 403, 401],
    );
    assert.equal(sockets.size, 1);
});

it("keeps the no_auth_user of MQTT behind its certificate", async (t) => {
    const options = `${USERS} mqtt { port: -1, no_auth_user: lamp, ${tls("verify")} }\n`;
    const node = await httpNode(t, options);
    const socket = listenToWebSocket(`ws://127.0.0.1:${node.websocketPort}/mqtt`, {
        protocols: "mqtt",
        greeting: Buffer.from(mqtt.encode.connect(), "latin1"),
    });
    await until(() => socket.isClosed || socket.text !== "");
    assert.equal(socket.text, "");
    assert.ok(!(await logIn(node.port, { user: "lamp" })).isIn);
    assert.match(check(`${options} websocket { port: 80, no_tls: true, mqtt: true }`), /could bypass the certificate/);
    assert.doesNotMatch(check(`${options} websocket { port: 80, mqtt: true, ${tls("verify")} }`), /could bypass/);
});

it("keeps leaf nodes behind their certificate", async (t) => {
    const hub = await httpNode(t, `leafnodes { port: -1, ${tls("verify")} }`);
    await httpNode(t, `leafnodes { remotes: [ { url: "ws://127.0.0.1:${hub.websocketPort}" } ] }`);
    await until(() => /leafnodes.tls requires a certificate/.test(hub.log));
    assert.equal((await hub.page("leafz")).leafnodes, 0);
});

it("prints who can enter each port", () => {
    const text = check(
        `${USERS} mqtt { port: 1883, no_auth_user: lamp }, redis { port: 6379, ${tls("verify")} }, cluster { port: 6222 }`,
    );
    assert.match(
        text,
        /clients +"CN=door", by name alone\n +redis +nobody\n +mqtt +anybody, as "lamp"; "CN=door".*\n +routes +anybody/,
    );
    assert.match(
        check(`${tls("verify")} websocket { port: 80, no_tls: true }`),
        /anybody gets the same rights at the websocket port/,
    );
});

it("reports rules in the syntax of another protocol", () => {
    const denying = (rule) =>
        check(`mqtt { port: 1883 }
        authorization { users: [ { user: a, password: b, permissions { publish { deny: "${rule}" } } } ] }`);
    for (const [rule, meant] of Object.entries({
        "secret/#": "secret.>",
        "a/+/b": "a.*.b",
        "#": ">",
        "a.#": "a.>",
        "a:b:*": "a.b.>",
        "a/b": "a.b",
    }))
        assert.ok(denying(rule).includes(`write "${meant}"`) && !denying(rule).includes("is valid"), denying(rule));
    for (const rule of ["socket.io#/#", "a.b//c", "/.a", "c++", "a.*.>", "50%"])
        assert.match(denying(rule), /is valid/);
    for (const text of [guideConfig().replace("news.>", "news/#"), 'last_value: [ "news/#" ]']) {
        assert.match(check(text), /write "news.>"/);
        assert.doesNotMatch(check(text), /warning/);
    }
});

it("publishes the will of a device whose id another user takes, at any node", async (t) => {
    const first = await startMember(t, USERS);
    const watcher = await logIn(first.port, { user: "ann", pass: "x" });
    watcher.write("SUB gone 1\r\nPING\r\n");
    await watcher.hears(/PONG[^]*PONG/);
    for (const node of [first, await startMember(t, USERS, [first.routePort])]) {
        const id = `at${node.port}`;
        await mqtt.connect(first.mqttPort, { id, user: "ann", password: "x", will: { topic: "gone", payload: id } });
        await mqtt.connect(node.mqttPort, { id, user: "lamp" });
        await watcher.hears(new RegExp(id));
    }
});
