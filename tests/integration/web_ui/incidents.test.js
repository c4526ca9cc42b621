"use strict";
// The web UI during an incident: a node is killed, and a slow consumer is disconnected. Also: names of accounts.

const assert = require("node:assert/strict");
const { after, before, test } = require("node:test");
const { connect, credsAuthenticator } = require("nats");
const { Operator } = require("../../support/js/operator");
const { Cluster, freePort, until } = require("../../support/harness");
const { CONFIG, cutOffSlowConsumer } = require("../../support/js/slow_consumer");
const { openBrowser } = require("../browsers/browser");

const cluster = new Cluster();
let daemon;
let nodes;
let browser;
let page;

before(async () => {
    daemon = await cluster.daemon({ lines: "server_name: lookupd-1" });
    nodes = [await cluster.node({ name: "n1", config: CONFIG }), await cluster.node({ name: "n2" })];
    await until(async () => (await daemon.json("/incidents")).total === 2, "both nodes have joined");
    await nodes[1].kill();
    await cutOffSlowConsumer(nodes[0], "mailer");
    browser = await openBrowser();
    page = await browser.look(daemon, "", { expected: /status of 401/ });
});

after(async () => {
    try {
        await browser?.close();
    } finally {
        await cluster.end();
    }
});

test("the overview names the lost node and the client, and links to it", async () => {
    await page.sees(
        /n2\s+The node disconnected without notice[^]*n1\s+The node has disconnected 1 slow consumer in the last ten minutes\. Latest: mailer/,
        ".problems",
    );
    await page.sees("1 of 2 nodes", ".heading");
    await page.sees(/mailer on n1 was disconnected: Slow Consumer[^]*n2 was lost/, ".latest");
    const {
        incidents: [{ node_id: id, cid }],
    } = await daemon.json("/incidents?kind=client");
    assert.equal(await page.evaluate(() => document.querySelector(".problems .text a").hash), `#/clients/${id}/${cid}`);
});

test("events are filtered and searched", async () => {
    await page.goTo("events");
    await page.sees(/\d\d:\d\d:\d\d\s+mailer on n1 .*\s+account \$G · 127\.0\.0\.1\s+(just now|\d+ \w+ ago)/, "main");
    await page.type("Search events", "n2");
    await page.sees("2 events");
    await page.page.select("main select", "joined,left");
    await page.sees(/^\S+\s+n2 joined\s+.*$/, ".event");
});

test("an operator dismisses a lost node, is shown as logged in, and logs out", async () => {
    await page.sees("guest", ".user");
    await page.goTo("nodes");
    await page.press("Dismiss n2");
    await page.press("Dismiss");
    await page.seesNot("n2", "main");
    await page.press("User: admin");
    await page.sees("admin operator", "#user");
    await page.page.authenticate(null);
    await Promise.all([page.page.waitForNavigation(), page.press("Log out")]);
    await page.sees("guest", ".user");
});

test("a lost node is named with its cluster, also if it was the last one there", async () => {
    const other = await cluster.node({ name: "n1", cluster: "farm" });
    await until(async () => (await daemon.json("/nodes")).total === 2, "it has joined");
    await other.kill();
    await page.sees(/n1\W* of cluster \W*farm\W*\s+The node disconnected/, ".problems");
});

test("the only hub of a leaf node is not safe to stop, and a killed leaf node is lost", async () => {
    const port = await freePort();
    const hub = await cluster.node({ name: "hub", config: `leafnodes { listen: "127.0.0.1:${port}" }` });
    const leaf = await cluster.node({
        name: "ulm",
        cluster: "ulm",
        daemons: [],
        config: `leafnodes { remotes: [{ url: "nats-leaf://127.0.0.1:${port}" }] }`,
    });
    await nodes[0].stop();
    await until(async () => (await daemon.json("/leafnodes")).total === 1, "the leaf node is connected");
    await daemon.post("/nodes/hub/drain");
    await page.sees("draining, 1 leaf node left", "tbody");
    await page.goTo("");
    await page.sees("is still the hub of 1 leaf node", ".problems .warning");
    await leaf.kill();
    await page.sees(/ulm[^]*The leaf node disconnected without notice/, ".problems");
    await page.sees(/ulm\s+leaf node · lost/, ".picture");
    await page.sees("safe to stop", ".problems .ok");
    await page.sees("1 of 2 nodes", ".heading");
    await page.sees(
        new RegExp(`^${await page.evaluate(() => document.querySelectorAll(".problems li").length)}\\b`),
        ".count",
    );
    nodes[0] = hub;
});

test("no node at all is a problem, also after the last one has left in order", async () => {
    await nodes[0].stop();
    await page.goTo("");
    await page.sees("No node is registered", ".problems");
});

test("accounts of an operator are shown by name and key, and a name is only text", async (t) => {
    const operator = await Operator.create();
    const account = await operator.account("<img src=x>");
    const own = await cluster.daemon();
    const node = await cluster.node({
        daemons: [own],
        cluster: "tenants",
        config: `${operator.config()}authorization { timeout: 45 }`,
    });
    const nc = await connect({
        servers: node.url,
        authenticator: credsAuthenticator(Buffer.from((await account.user("ann")).creds)),
    });
    t.after(() => nc.close());
    nc.subscribe("orders");
    await until(async () => (await own.json("/accounts")).accounts[0].name_tag);
    const shown = new RegExp(`<img src=x>. \\(${account.public.slice(0, 8)}…\\)`);
    page = await browser.look(own, "clients", { expected: /status of 401/ });
    await page.sees(shown, "tbody");
    await page.goTo("subjects");
    await page.sees(shown, ".heading select");
    await page.sees("orders", ".list");
});
