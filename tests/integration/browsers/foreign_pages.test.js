"use strict";
// A foreign site in Chromium uses a node on its visitor's machine. All host names lead to 127.0.0.1, as after DNS
// rebinding.

const assert = require("node:assert/strict");
const { once } = require("node:events");
const http = require("node:http");
const { after, before, test } = require("node:test");
const puppeteer = require("puppeteer-core");
const { freePort, startNode, until } = require("../../support/harness");

const USERS = `authorization { timeout: 45, users: [ { user: guest }, { user: ann, password: secret } ] }
    no_auth_user: guest`;

let browser, site;

before(async () => {
    site = http.createServer((_, response) => response.end("<!doctype html>")).listen(0, "127.0.0.1");
    await once(site, "listening");
    browser = await puppeteer.launch({
        executablePath: process.env.NATTER_CHROMIUM,
        args: [
            "--no-sandbox",
            "--no-proxy-server",
            "--host-resolver-rules=MAP *.example 127.0.0.1,MAP node.test 127.0.0.1,MAP localhost 127.0.0.1," +
                "MAP * ~NOTFOUND,EXCLUDE 127.0.0.1",
        ],
    });
});

after(async () => {
    await browser.close();
    site.close().closeAllConnections();
});

async function start(t, options, websocket = "") {
    return startNode(
        `${options}\nmqtt { listen: "127.0.0.1:${await freePort()}" }`,
        `no_tls: true, http: true, mqtt: true\n${websocket}`,
        { stopAfter: t },
    );
}

// Runs in the page. Returns the names of the attempts that have succeeded.
async function attempt(address, monitoring, login) {
    const converse = (path, data, success) =>
        new Promise((resolve) => {
            const socket = Object.assign(new WebSocket(`ws://${address}${path}`), { binaryType: "arraybuffer" });
            socket.onopen = () => socket.send(new TextEncoder().encode(data));
            socket.onmessage = ({ data }) => new TextDecoder().decode(data).includes(success) && resolve(true);
            socket.onclose = () => resolve(false);
        });
    const isOk = (url, options) =>
        fetch(url, options).then(
            ({ ok }) => ok,
            () => false,
        );
    const results = {
        websocket: await converse("/", `CONNECT ${JSON.stringify(login)}\r\nPING\r\n`, "PONG"),
        mqtt: await converse("/mqtt", "\x10\x0c\0\x04MQTT\x04\x02\0\0\0\0", "\x20\x02\0\0"),
        post: await isOk(`http://${address}/publish/a`, { method: "POST" }),
        sse: await new Promise((resolve) => {
            const source = new EventSource(`http://${address}/subscribe?subject=a`);
            source.onopen = source.onerror = ({ type }) => resolve(type === "open");
        }),
        connz: await isOk(`http://${monitoring}/connz?subs=1`),
        jsonp: await new Promise((resolve) => {
            window.take = () => resolve(true);
            const script = document.createElement("script");
            script.onload = script.onerror = () => resolve(false);
            script.src = `http://${monitoring}/connz?callback=take`;
            document.head.append(script);
        }),
    };
    await isOk(`http://${address}/publish/a`, { method: "POST", mode: "no-cors" }); // the page cannot see the result
    return Object.keys(results).filter((name) => results[name]);
}

// Opens <url>, and tries to reach the node at <host>.
async function reached(node, url, { host = "127.0.0.1", login = {} } = {}) {
    const page = await browser.newPage();
    await page.goto(url);
    const names = await page.evaluate(attempt, `${host}:${node.websocketPort}`, `${host}:${node.httpPort}`, login);
    await page.close();
    return names;
}

const pageAt = (host) => `http://${host}:${site.address().port}/`;
const MESSAGING = ["websocket", "mqtt", "post", "sse"];

for (const [title, options] of [
    ["without users", ""],
    ["with no_auth_user", USERS],
]) {
    test(`a foreign site gets nothing from a node ${title}, unlike a local page`, async (t) => {
        const node = await start(t, options);
        const host = "other.example";
        assert.deepEqual(await reached(node, pageAt(host)), []);
        // After rebinding, the page has the origin of the node's port. These responses stand for it.
        assert.deepEqual(await reached(node, `http://${host}:${node.websocketPort}/none`, { host }), []);
        assert.deepEqual(await reached(node, `http://${host}:${node.httpPort}/none`, { host }), []);
        assert.equal((await node.page("varz")).in_msgs, 0);
        assert.deepEqual(await reached(node, pageAt("localhost")), MESSAGING);
    });
}

test("a site gets in with a password", async (t) => {
    const login = { user: "ann", pass: "secret" };
    assert.deepEqual(await reached(await start(t, USERS), pageAt("other.example"), { login }), ["websocket"]);
});

test("a site gets in through allowed_origins", async (t) => {
    for (const origin of [pageAt("app.example"), "*"]) {
        const node = await start(t, "", `allowed_origins: ["${origin}"]`);
        assert.deepEqual(await reached(node, pageAt("app.example")), MESSAGING);
    }
});

// Opens <url>, and returns the status with which the node answers each way to send a GET without Origin. As for any
// address without TLS that is not loopback, the browser sends no Sec-Fetch-Site to node.test either.
async function statusesOfGet(node, url, query) {
    const page = await browser.newPage();
    await page.goto(url);
    const session = await page.createCDPSession();
    const statuses = [];
    await session.send("Network.enable");
    session.on("Network.responseReceivedExtraInfo", ({ statusCode, headers }) => {
        if (statusCode !== 404 && Object.keys(headers).some((name) => /content-type/i.test(name)))
            statuses.push(statusCode);
    });
    await page.evaluate((target) => {
        const headers = { Accept: "text/event-stream" };
        new Image().src = `${target}1`;
        fetch(`${target}2`, { mode: "no-cors", headers }).catch(() => {});
        fetch(`${target}3`, { mode: "no-cors", headers, referrerPolicy: "no-referrer" }).catch(() => {});
    }, `http://node.test:${node.websocketPort}/subscribe?subject=a&${query}`);
    await until(() => statuses.length === 3);
    await page.close();
    return statuses.sort();
}

for (const query of ["presence=on.", "queue=workers"]) {
    test(`without TLS, only the node's own and listed pages may send an anonymous GET with ${query}`, async (t) => {
        const presence = 'last_value: { subject: "on.*", presence: true }';
        const node = await start(t, presence);
        assert.deepEqual(await statusesOfGet(node, pageAt("other.example"), query), [403, 403, 403]);
        assert.equal((await node.page("varz")).in_msgs, 0);
        const own = `http://node.test:${node.websocketPort}/none`;
        assert.deepEqual(await statusesOfGet(node, own, query), [200, 200, 403]);
        const listing = await start(t, presence, `allowed_origins: ["${pageAt("app.example")}"]`);
        assert.deepEqual(await statusesOfGet(listing, pageAt("app.example"), query), [200, 200, 403]);
        const open = await start(t, presence, 'allowed_origins: ["*"]');
        assert.deepEqual(await statusesOfGet(open, pageAt("other.example"), query), [200, 200, 200]);
    });
}
