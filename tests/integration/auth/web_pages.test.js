"use strict";
// A foreign web page gets nothing without a credential. These tests send a browser's headers themselves;
// browsers/foreign_pages.test.js uses Chromium.

const assert = require("node:assert/strict");
const http = require("node:http");
const { test } = require("node:test");
const WebSocket = require("ws");
const { freePort, startNode, until } = require("../../support/harness");
const mqtt = require("../../support/js/mqtt.js");

const FOREIGN = { Origin: "https://other.example" };
const USERS = `authorization { timeout: 45, users: [ { user: guest, password: unused }, { user: ann, password: secret } ] }
    no_auth_user: guest`;

async function start(t, options = "", websocket = "") {
    return startNode(
        `${options}\nmqtt { listen: "127.0.0.1:${await freePort()}" }`,
        `no_tls: true, http: true, mqtt: true\n${websocket}`,
        { stopAfter: t },
    );
}

// Returns the status of the response.
function ask(port, path, headers, { method = "GET", agent = false } = {}) {
    return new Promise((resolve, reject) => {
        http.request({ host: "127.0.0.1", port, path, method, headers, agent }, (response) => {
            if (agent) response.resume().on("end", () => resolve(response.statusCode));
            else resolve(response.destroy().statusCode);
        })
            .on("error", reject)
            .end();
    });
}

// Sends <data> over a WebSocket. Returns whether what the node has sent matches <success> before it closes.
function converse(node, path, headers, data, success) {
    return new Promise((resolve) => {
        const socket = new WebSocket(`ws://127.0.0.1:${node.websocketPort}${path}`, { headers });
        let text = "";
        socket.on("open", () => socket.send(data));
        socket.on("message", (message) => {
            text += message.toString("latin1");
            if (!success.test(text)) return;
            resolve(true);
            socket.terminate();
        });
        socket.on("error", () => {}).on("close", () => resolve(false));
    });
}

const natsLogin = (node, headers, options) =>
    converse(node, "/", headers, `${options ? `CONNECT ${JSON.stringify(options)}\r\n` : ""}PING\r\n`, /PONG/);

function mqttLogin(node, headers, ...credentials) {
    const flags = credentials.length > 0 ? "\xc2" : "\x02";
    const body = `${mqtt.string("MQTT")}\x04${flags}\0\0${["", ...credentials].map((text) => mqtt.string(text)).join("")}`;
    const packet = Buffer.from(`\x10${String.fromCharCode(body.length)}${body}`, "latin1");
    // eslint-disable-next-line no-control-regex -- a CONNACK that accepts
    return converse(node, "/mqtt", headers, packet, /^ \x02\0\0/);
}

// Tries every way in without a credential.
async function expectAnonymous(node, headers, isAdmitted) {
    const port = node.websocketPort;
    const results = {
        nats: await natsLogin(node, headers, {}),
        natsWithoutConnect: await natsLogin(node, headers),
        mqtt: await mqttLogin(node, headers),
        publish: await ask(port, "/publish/a", headers, { method: "POST" }),
        subscribe: await ask(port, "/subscribe?subject=a", headers),
    };
    const [publish, subscribe] = isAdmitted ? [204, 200] : [403, 403];
    assert.deepEqual(
        results,
        { nats: isAdmitted, natsWithoutConnect: isAdmitted, mqtt: isAdmitted, publish, subscribe },
        `${JSON.stringify(headers)}: ${JSON.stringify(results)}`,
    );
}

for (const [title, options] of [
    ["without users", ""],
    ["with no_auth_user", USERS],
    ["with only a system user", "accounts { $SYS { users: [{ user: admin, password: a }] } }"],
]) {
    test(`a node ${title} refuses anonymous foreign pages`, async (t) => {
        const node = await start(t, options);
        const rebound = `other.example:${node.websocketPort}`;
        for (const Origin of [FOREIGN.Origin, "null", "http://127.0.0.1.example", "http://localhost.example"])
            await expectAnonymous(node, { Origin }, false);
        await expectAnonymous(node, { Origin: `http://${rebound}`, Host: rebound }, false);
        for (const headers of [{ Host: rebound }, { "Sec-Fetch-Site": "cross-site" }])
            assert.equal(await ask(node.websocketPort, "/subscribe?subject=a", headers), 403);
        await node.logs("allowed_origins");
    });

    test(`a node ${title} admits programs, its own pages and local ones`, async (t) => {
        const node = await start(t, options);
        await expectAnonymous(node, {}, true);
        await expectAnonymous(node, { Origin: "http://10.1.2.3:8080", Host: "10.1.2.3:8080" }, true);
        for (const Origin of [
            "http://localhost:5173",
            "http://127.0.0.1:3000",
            "http://[::1]",
            "capacitor://localhost",
        ])
            await expectAnonymous(node, { Origin }, true);
        assert.ok(await natsLogin(node, { Host: "bus.example" }, {}), "a program behind a local proxy");
    });

    test(`a node ${title} is not fooled by credentials that it does not check`, async (t) => {
        const node = await start(t, options);
        for (const login of [{ user: "guest" }, { auth_token: "x" }, { user: "x", pass: "x" }, { jwt: "x" }])
            assert.equal(await natsLogin(node, FOREIGN, login), false);
        assert.equal(await mqttLogin(node, FOREIGN, "x", "x"), false);
        assert.equal(
            await ask(node.websocketPort, "/subscribe?subject=a", { ...FOREIGN, Authorization: "Bearer x" }),
            401,
        );
    });
}

test("a foreign page logs in with a password, but not by name alone", async (t) => {
    const node = await start(t, USERS.replace(", password: unused", ""));
    assert.ok(await natsLogin(node, FOREIGN, { user: "ann", pass: "secret" }));
    assert.ok(await mqttLogin(node, FOREIGN, "ann", "secret"));
    assert.equal(await natsLogin(node, FOREIGN, { user: "guest", pass: "" }), false);
    assert.equal(await natsLogin(node, FOREIGN, { user: "guest", auth_token: "x" }), false);
    await until(async () => (await node.page("accstatz?unused=1")).account_statz.every(({ conns }) => conns === 0));
});

test("a foreign page logs in with a token", async (t) => {
    const node = await start(t, "authorization { token: sesame, timeout: 45 }");
    assert.ok(await natsLogin(node, FOREIGN, { auth_token: "sesame" }));
    assert.equal(
        await ask(node.websocketPort, "/subscribe?subject=a", { ...FOREIGN, Authorization: "Bearer sesame" }),
        200,
    );
});

test("a page without its token gets 401 on a shared connection, so that it fetches one", async (t) => {
    const node = await start(t, "authorization { token: sesame, timeout: 45 }");
    const agent = new http.Agent({ keepAlive: true, maxSockets: 1 });
    t.after(() => agent.destroy());
    const post = (headers) =>
        ask(node.websocketPort, "/publish/a", { ...FOREIGN, ...headers }, { method: "POST", agent });
    assert.deepEqual([await post({ Authorization: "Bearer sesame" }), await post({})], [204, 401]);
});

test("allowed_origins admits an application, also behind a proxy on the same machine", async (t) => {
    const node = await start(t, USERS, 'allowed_origins: ["https://app.example"]');
    await expectAnonymous(node, { Origin: "https://app.example", Host: "bus.example" }, true);
    await expectAnonymous(node, { Host: "app.example", "Sec-Fetch-Site": "same-origin" }, true);
    await expectAnonymous(node, FOREIGN, false);
});

test('allowed_origins "*" admits any page, but not its cookies', async (t) => {
    const node = await start(t, USERS, 'allowed_origins: ["*"], user_cookie: u, pass_cookie: p');
    for (const headers of [FOREIGN, { Origin: "null" }, { Host: "bus.example" }])
        await expectAnonymous(node, headers, true);
    const Cookie = "u=ann; p=secret";
    assert.equal(await ask(node.websocketPort, "/subscribe?subject=a", { ...FOREIGN, Cookie }), 403);
    assert.equal(await ask(node.websocketPort, "/subscribe?subject=a", { Cookie }), 200);
});

test("a foreign page does not inherit the login of a shared connection", async (t) => {
    const node = await start(t, "", 'trusted_proxies: ["127.0.0.1"]');
    const agent = new http.Agent({ keepAlive: true, maxSockets: 1 });
    t.after(() => agent.destroy());
    const post = (headers) => ask(node.websocketPort, "/publish/a", headers, { method: "POST", agent });
    assert.deepEqual([await post({}), await post(FOREIGN), await post({})], [204, 403, 204]);
    const junk = { Authorization: "Bearer x" };
    assert.deepEqual([await post(junk), await post({ ...junk, ...FOREIGN })], [204, 401]);
    const forged = { Host: "other.example", "X-Forwarded-For": "10.1.2.3" };
    assert.equal(await ask(node.websocketPort, "/subscribe?subject=a", forged), 403);
});

test("a foreign page cannot join as a leaf node", async (t) => {
    const node = await start(t, `${USERS}\nleafnodes { listen: "127.0.0.1:${await freePort()}" }`);
    const greets = (headers) => converse(node, "/leafnode", headers, "", /INFO/);
    assert.deepEqual([await greets(FOREIGN), await greets({})], [false, true]);
});

test("the monitoring port has no CORS and no JSONP, and checks the host name", async (t) => {
    const node = await start(t);
    const response = await fetch(`http://127.0.0.1:${node.httpPort}/connz?callback=f`, { headers: FOREIGN });
    assert.equal(response.headers.get("Access-Control-Allow-Origin"), null);
    assert.equal((await response.json()).num_connections, 0);
    for (const [path, status] of Object.entries({ "/connz": 403, "/varz": 403, "/healthz": 200, "/metrics": 200 }))
        assert.equal(await ask(node.httpPort, path, { Host: "other.example" }), status, path);
    assert.equal(await ask(node.httpPort, "/connz", { Host: "localhost:8222", "Sec-Fetch-Site": "cross-site" }), 200);
});
