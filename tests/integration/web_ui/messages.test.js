"use strict";
// What the page of a subject says about subscribers and messages is what has happened.

const assert = require("node:assert/strict");
const { after, before, test } = require("node:test");
const { connect } = require("nats");
const { Cluster, until } = require("../../support/harness");
const { openBrowser } = require("../browsers/browser");

const CONFIG = `
    no_auth_user: shop
    accounts {
        SHOP {
            users: [ { user: shop, password: sesame } ]
            last_value: [ "prices.>" ]
            work_queues: [ { subject: jobs, group: workers, max_wait: 10m } ]
        }
        WEB { users: [ { user: web, password: sesame } ] }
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
