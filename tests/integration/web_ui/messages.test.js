"use strict";
// The page of a subject describes its subscribers and messages correctly.

const assert = require("node:assert/strict");
const { after, before, test } = require("node:test");
const { connect } = require("nats");
const { Cluster, until } = require("../../support/harness");
const { openBrowser } = require("../browsers/browser");
const { accessibilityFaults, tooWide } = require("./checks");

const CONFIG = `
    no_auth_user: shop
    accounts {
        SHOP {
            users: [
                { user: shop, password: sesame }
                { user: audit, password: sesame, permissions { publish { deny: "orders.>" }, subscribe { deny: [ "orders.paid", secret ] } } }
                { user: deaf, password: sesame, permissions { subscribe { deny: "_INBOX.>" } } }
            ]
            mappings { "old.paid": "orders.paid" }
            imports: [ { service: { account: WEB, subject: render } } ]
            last_value: [ "prices.>" ]
            work_queues: [ { subject: jobs, group: workers, max_wait: 10m } ]
        }
        WEB { users: [ { user: web, password: sesame } ], exports: [ { service: render, allow_trace: true } ] }
    }`;

const cluster = new Cluster();
const clients = [];
let daemon, nodes, browser, page, shop;

async function connectTo(node, name, user = "shop") {
    clients.push(await connect({ servers: node.url, name, user, pass: "sesame", reconnect: false }));
    return clients.at(-1);
}

before(async () => {
    daemon = await cluster.daemon();
    nodes = await Promise.all(["a", "b"].map((name) => cluster.node({ name, config: CONFIG })));
    await until(async () => (await daemon.readyNodes()).length === 2, "the nodes are ready");
    shop = await connectTo(nodes[0], "shop");
    browser = await openBrowser();
    page = await browser.look(daemon, "", { expected: /status of 401/ });
});

after(async () => {
    try {
        await Promise.all(clients.map((client) => client.close()));
        await browser?.close();
    } finally {
        await cluster.end();
    }
});

async function open(subject) {
    await page.goTo(`subjects/${subject}?account=SHOP`);
    await page.sees(new RegExp(`^${RegExp.escape(subject)}\\s[^…]+$`), ".subscribers");
}

const topOfForm = () => page.evaluate(() => document.querySelector(".publish").offsetTop);
const countRows = () => page.evaluate(() => document.querySelectorAll(".listen .messages pre").length);

test("the subscribers are the workers on all nodes, and no store or queue", async () => {
    for (const node of nodes) {
        const worker = await connectTo(node, `worker-${node.name}`);
        worker.subscribe("jobs", { queue: "workers", callback: () => {} });
        await worker.flush();
    }
    await open("jobs");
    await page.sees(
        /^a\s+jobs\s+queue group workers: worker-a\s+b\s+jobs\s+queue group workers: worker-b$/,
        ".interest",
    );
    await open("prices.tea");
    await page.sees("No client subscribes", ".subscribers");
});

test("a listener shows or counts each message, and does not move the form", async () => {
    await open("news");
    const top = await topOfForm();
    await page.press("Start");
    await page.sees("Waiting for messages at", ".listen");
    for (let i = 0; i < 79; i++) shop.publish("news", `number ${i}`);
    shop.publish("news", Uint8Array.of(0xff, 0, 0x41));
    await page.sees(/^80 messages in the account SHOP$/, ".listen > .muted");
    await page.sees(/binary, in hex\s+ff 00 41/, ".messages");
    assert.equal(await countRows(), 80);
    for (let i = 0; i < 2000; i++) shop.publish("news", "more");
    await page.sees("2,080 messages", ".listen");
    const [, hidden] = /([\d,]+) of them/.exec(await page.text(".listen"));
    assert.equal(Number(hidden.replace(",", "")) + (await countRows()), 2080);
    assert.equal(await topOfForm(), top);

    await page.goTo("subjects/news?account=WEB");
    await page.sees(/^Listen\s+Start$/, ".listen");
});

async function trace(subject) {
    await page.type("Subject", subject);
    await page.press("Trace");
    await page.sees(`gets ${subject} in`, ".trace");
    return page.text(".publish");
}

async function logInAtNodes(user) {
    await page.type("User", user);
    await page.type("Password", "sesame");
}

async function fitsPhone() {
    await page.resize(320);
    assert.deepEqual([...(await tooWide(page)), ...(await accessibilityFaults(page))], []);
    await page.resize(1280);
}

test("a trace delivers nothing, and shows who would receive the message, and why others would not", async () => {
    const received = [];
    for (const [node, name, user, subject] of [
        [nodes[0], "billing", "shop", "orders.*"],
        [nodes[1], "mailer", "shop", "orders.paid"],
        [nodes[1], "auditor", "audit", "orders.>"],
        [nodes[0], "renderer", "web", "render"],
    ]) {
        const client = await connectTo(node, name, user);
        client.subscribe(subject, { callback: () => received.push(name) });
        await client.flush();
    }
    await open("old.paid");
    const mapped = await trace("old.paid");
    assert.match(mapped, /It would reach 2 subscribers\.[^]*A mapping changes the subject to orders\.paid/);
    for (const step of [/reached:\s+billing/, /reached:\s+mailer/, /missed:\s+auditor.*receive_denied: .*orders\.paid/])
        assert.match(mapped, step);
    await fitsPhone();
    assert.match(await trace("render"), /service import passes it to render in the account WEB[^]*reached:\s+renderer/);
    assert.match(await trace("prices.rice"), /would reach nobody[^]*The store keeps the message/);
    assert.match(await trace("jobs"), /The work queue/);
    await logInAtNodes("audit");
    assert.match(await trace("orders.paid"), /would reach nobody.*refused[^]*publish_denied: .*orders\.>/);

    assert.deepEqual(received, []);
    shop.publish("old.paid");
    await until(() => received.length === 2, "the real message arrives");
    assert.deepEqual(received.sort(), ["billing", "mailer"]);
});

test("a request is not sent without an inbox, and the listener is no responder", async () => {
    const requests = shop.subscribe("ask", { callback: () => {} });
    await shop.flush();
    await open("ask");
    await logInAtNodes("deaf");
    await page.press("Request");
    await page.sees("Nothing was sent, because these credentials may not use an inbox", "#sending");
    await requests.drain();
    assert.equal(requests.getReceived(), 0);

    await open("unserved");
    await logInAtNodes("shop");
    await page.press("Start");
    await page.sees("Waiting for messages at", ".listen");
    await page.press("Request");
    await page.sees("No responders", "#sending");
    await page.sees("expects a reply", ".listen");
});

test("lost messages lead to their client and subject", async () => {
    const client = await connectTo(nodes[1], "intruder", "audit");
    for (let i = 0; i < 3; i++) client.publish("orders.fake");
    client.subscribe("secret", { callback: () => {} });
    await client.flush();
    await page.goTo("losses");
    await page.sees(/orders\.fake\s+SHOP\s+intruder\s+on b\s+publish_denied\s+3/, ".loss");
    await page.sees(/publish_denied\s+When the sender may not publish.*\s+b\s+SHOP\s+3/, ".loss");
    await fitsPhone();
    await page.press("intruder", "link");
    await page.sees(/orders\.fake\s+SHOP\s+publish_denied\s+3\s+secret\s+SHOP\s+subscription_refused\s+1/, ".loss");
    await page.sees(/Refused subscriptions\s+1/, ".facts");
    await page.goTo("losses?account=WEB");
    await page.sees(/No lost messages were counted\.$/, "main");
});

test("a listener tells stored messages from new ones, and marks the time in which its node hangs", async () => {
    shop.publish("prices.tea", "3");
    await open("prices.tea");
    await page.press("Start");
    await page.sees(/stored \d+ \w+ earlier[^]*3$/, ".messages");
    const [listener] = (await daemon.json("/clients?search=natter-lookupd")).clients;
    const node = nodes.find(({ name }) => name === listener.node);
    node.signal("SIGSTOP");
    try {
        await page.sees("Interrupted", ".listen");
    } finally {
        node.signal("SIGCONT");
    }
    await page.press("Stop");
});

test("a message goes to the chosen cluster", async () => {
    const node = await cluster.node({ name: "a", cluster: "west", config: CONFIG });
    await until(async () => (await daemon.readyNodes()).length === 3, "the node is ready");
    const client = await connectTo(node, "clock");
    client.subscribe("time", { callback: (error, message) => message.respond("noon") });
    await client.flush();
    await open("time");
    await page.sees("a of cluster west", ".interest");
    await page.press("Request");
    await page.sees(/No responders at [ab] of cluster shop/, "#sending");
    await page.page.select(".publish select", "west");
    await page.seesNot("No responders", "#sending");
    await page.press("Request");
    await page.sees("The reply arrived at a of cluster west", "#sending");
});
