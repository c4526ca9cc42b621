"use strict";
// What the web UI says about drains, accounts, work queues and restarts is true.

const assert = require("node:assert/strict");
const { after, before, test } = require("node:test");
const { connect } = require("nats");
const { Cluster, OPERATOR, until } = require("../../support/harness");
const { run } = require("../../support/harness/cli.js");
const { openBrowser } = require("../browsers/browser");
const { tooWide } = require("./checks");

const CONFIG = `
    no_auth_user: shop
    accounts {
        SHOP {
            users: [ { user: shop, password: sesame } ]
            last_value: [ "prices.>" ]
            work_queues: [
                { subject: "jobs.>", group: workers, max_wait: 10m }
                { subject: "urgent.>", group: workers, max_wait: 100ms }
            ]
        }
        WEB { users: [ { user: web, password: sesame } ] }
    }`;
const EXPECTED = /status of (40[149]|503)|ERR_CONNECTION|ERR_EMPTY_RESPONSE/;

const cluster = new Cluster();
let daemon, node, browser, shop;

before(async () => {
    daemon = await cluster.daemon();
    node = await cluster.node({ name: "n1", config: CONFIG });
    await until(async () => (await daemon.readyNodes()).length === 1, "the node is ready");
    shop = await connect({ servers: node.url, reconnect: false });
    browser = await openBrowser();
});

after(async () => {
    try {
        await shop?.close();
        await browser?.close();
    } finally {
        await cluster.end();
    }
});

const look = (view, width) => browser.look(daemon, view, { expected: EXPECTED, width });
const natter = (...args) => run([...args, "-l", daemon.url.replace("//", `//${OPERATOR}@`)]);

test("a message for another account than the one in view needs a confirmation", async () => {
    const received = [];
    shop.subscribe("news", { callback: (error, message) => received.push(message.string()) });
    await shop.flush();
    const page = await look("subjects/news?account=WEB");
    await page.type("Payload", "cancelled");
    await page.press("Publish");
    await page.sees("They belong to SHOP, but you are looking at WEB.", "dialog");
    await page.press("Cancel");
    await page.sees("Nothing was sent.", ".publish");
    await page.type("Payload", "confirmed");
    await page.press("Publish");
    await page.press("Send");
    await page.sees("Published at n1 in the account SHOP.", ".publish");
    await until(() => received.length > 0, "the message arrives");
    assert.deepEqual(received, ["confirmed"]);
});

test("a request that a work queue drops shows the reason", async () => {
    const page = await look("subjects/urgent.call?account=SHOP");
    await page.press("Request");
    await page.sees("has dropped the request: it expired before a worker was free.", ".publish");
});

test("a queue whose jobs have expired is not ok", async () => {
    shop.publish("urgent.call");
    const page = await look("queues/urgent.%3E", 320);
    await page.sees(/losing jobs[^]*\d expired before a worker was free/, "tbody");
    assert.deepEqual(await tooWide(page), []);
    await page.goTo("queues/jobs.%3E");
    await page.sees(/\bok$/, "tbody .col-state");
});

test("a drained node is not safe to stop while only it has jobs or stored messages", async () => {
    for (const subject of ["jobs.a", "jobs.b", "prices.tea"]) shop.publish(subject, "1");
    await shop.flush();
    await shop.close();
    const { status, stderr } = await natter("drain", "n1");
    assert.equal(status, 0, stderr);
    const page = await look("nodes");
    await page.sees("draining: stopping it would lose 2 jobs and 1 stored message", "tbody");
    await page.goTo("");
    await page.sees(
        "Stopping it would lose 2 jobs and 1 stored message that no node in service has.",
        ".problems .warning",
    );
    assert.match(stderr, /would lose 2 jobs[^]*would lose 1 stored message/);
    await until(async () => /Stopping it would lose/.test((await daemon.get("/problems")).body), "/problems warns");

    await cluster.node({ name: "n2", config: CONFIG });
    await page.sees("The node is empty and safe to stop.", ".problems .ok");
    assert.equal((await natter("drain", "n1")).stderr, "");
});

test("a node that shuts down cannot be undrained, whether or not it was drained before", async () => {
    for (const name of ["fresh", "drained"]) {
        const config = "lame_duck_duration: 120s, lame_duck_grace_period: 100s";
        const leaving = await cluster.node({ name, cluster: name, config });
        await until(async () => (await daemon.readyNodes()).some((one) => one.name === name), "the node is ready");
        const client = await connect({ servers: leaving.url, reconnect: false }); // keeps the node from stopping
        try {
            if (name === "drained") {
                await daemon.post(`/nodes/${name}/drain`);
                await leaving.logs("node.drained");
            }
            leaving.signal("SIGUSR2");
            const page = await look(`nodes/${name}`);
            await page.sees(/shutting down$/, ".heading");
            const { status, stderr } = await natter("undrain", name);
            assert.equal(status, 1);
            assert.match(stderr, /cannot undrain the node, because it is shutting down/);
        } finally {
            await leaving.kill();
            await client.close();
        }
    }
});

test("the page of a node that has crashed and restarted shows the warning and the crash", async () => {
    const page = await look("nodes/n2");
    const crashed = cluster.nodes.find(({ name }) => name === "n2");
    await crashed.kill();
    await crashed.start().isUp();
    await page.sees("The node stopped unexpectedly", ".problems");
    await page.sees(/n2 .*joined[^]*n2 .*was lost/, ".latest");
});

test("a restart of the daemon between two polls is noticed", async () => {
    const page = await look("nodes");
    // The page's requests wait during the restart, so that none of them fails.
    await page.evaluate(() => {
        const { fetch } = window;
        const { promise, resolve } = Promise.withResolvers();
        window.resume = resolve;
        window.fetch = async (...args) => {
            window.isWaiting = true;
            await promise;
            return fetch(...args);
        };
    });
    await until(() => page.evaluate(() => window.isWaiting), "the page polls");
    await daemon.kill();
    await daemon.start().isUp();
    await page.evaluate(() => window.resume());
    await page.sees("The lookup daemon has restarted, so its lists and charts start afresh.", ".banner");
});
