"use strict";
// The habits that people bring to any console: reloading, sharing links, typing loosely, and double clicks.

const assert = require("node:assert/strict");
const { after, before, test } = require("node:test");
const { connect } = require("nats");
const { Cluster, until } = require("../../support/harness");
const { openBrowser } = require("../browsers/browser");

const EXPECTED = /status of (40[014]|503)|ERR_CONNECTION|ERR_EMPTY_RESPONSE|ERR_INCOMPLETE_CHUNKED_ENCODING/;

const cluster = new Cluster();
const received = [];
let daemon, node, browser, client;

const isReady = () => until(async () => (await daemon.readyNodes()).length === 1, "the node is ready");

before(async () => {
    daemon = await cluster.daemon();
    node = await cluster.node({ name: "berlin" });
    await isReady();
    client = await connect({ servers: node.url, name: "Mailer", maxReconnectAttempts: -1, reconnectTimeWait: 100 });
    client.subscribe("Orders.paid", { callback: (error, message) => received.push(message.string()) });
    await client.services.add({ name: "Stock", version: "1.0.0" });
    browser = await openBrowser();
});

after(async () => {
    try {
        await client?.close();
        await browser?.close();
    } finally {
        await cluster.end();
    }
});

const look = (view) => browser.look(daemon, view, { expected: EXPECTED });
const valuesOf = (page, selector) => page.page.$$eval(selector, (fields) => fields.map(({ value }) => value));

test("searches ignore case and surrounding spaces", async () => {
    const page = await look("");
    for (const [view, text, found, selector] of [
        ["clients", " mAILER ", "Mailer", "tbody"],
        ["services", " sTOCK ", "Stock", "tbody"],
        ["events", " BERLIN ", "berlin joined", ".event"],
        ["nodes", " BERLIN ", "berlin", "tbody"],
        ["subjects", " orders.PAID ", "Orders.paid", ".tree"],
        ["subjects", "orders.>", "Orders.paid", ".tree"],
        ["nodes", "up berlin", "berlin", "tbody"],
        ["subjects", " $srv.ping ", "$SRV.PING", ".tree"],
    ]) {
        await page.goTo(view);
        await page.type(`Search ${view}`, "nothing");
        await page.sees(/No \w+.* matches/, "main");
        await page.type(`Search ${view}`, text);
        await page.sees(found, selector);
    }
});

test("searches, filters and the order survive a reload", async () => {
    const page = await look("");
    for (const view of ["nodes", "subjects", "services", "clients", "events"]) {
        await page.goTo(view);
        await page.type(`Search ${view}`, "a&b #c");
        if (/clients|events/.test(view))
            await page.page.select(".filters select", view === "events" ? "client" : "all");
        await page.page.reload();
        await page.sees(/No \w+.* matches/, "main");
        assert.deepEqual(await valuesOf(page, "[data-search]"), ["a&b #c"], view);
    }
    assert.deepEqual(await valuesOf(page, ".filters select"), ["client", ""]);
    await page.goTo("nodes");
    await page.press("CPU");
    await page.page.reload();
    await page.sees("CPU", "th[aria-sort=descending]");
    await page.goTo("");
    await page.press("1 hour");
    await page.press("Data");
    await page.page.reload();
    await page.sees(/1 hour[^]*Data/, "[aria-pressed=true]");
});

test("the subscriptions of a client can be searched and paged, and the focus stays", async () => {
    const many = await connect({ servers: node.url, name: "many", reconnect: false });
    for (let i = 1; i <= 3050; i++) many.subscribe(`sensor.${i}`, { callback: () => {} });
    await many.flush();
    const [{ node_id: id, cid }] = (await daemon.json("/clients?search=many")).clients;
    const page = await look(`clients/${id}/${cid}?offset=2900`);
    await page.press("Next");
    await page.sees(/sensor\.3050[^]*3,001–3,050 of 3,050/, ".subscriptions");
    assert.equal(await page.text(":focus"), "Next");
    await page.type("Search subscriptions", "SENSOR 2999");
    await page.sees(/^sensor\.2999\s+–\s+0$/, ".subscriptions tbody");
    await many.close();
});

test("the account survives navigation", async () => {
    const page = await look("clients?account=SHOP");
    for (const view of ["Events", "Losses", "Clients"]) {
        await page.press(view, "link");
        await page.sees(view, "nav [aria-current]");
    }
    assert.equal(await page.evaluate(() => location.hash), "#/clients?account=SHOP");
});

test("a viewer gets no buttons that need an operator", async () => {
    const own = await cluster.daemon({ http: "users: [ { user: ann, password: sesame, role: viewer } ]" });
    await Promise.all(["x", "y"].map((name) => cluster.node({ name, cluster: "own", daemons: [own] })));
    const page = await browser.look(own, "nodes", { user: "ann:sesame", expected: EXPECTED });
    await page.sees("2 nodes", ".heading");
    assert.doesNotMatch(await page.text("main"), /Drain|Rebalance/);
    await page.goTo("subjects/news");
    await page.sees("Only an operator can listen", ".details");
});

test("a disabled button says why", async () => {
    const page = await look("subjects/Orders.*");
    await page.sees("Replace the wildcards", ".publish");
    await page.type("Subject", "Orders paid");
    await page.sees("A subject cannot contain spaces.", ".publish");
    await page.type("Subject", "Orders.paid");
    await page.type("Headers", "urgent");
    await page.sees("Write each header as “Name: value”", ".publish");
    await page.goTo("clients?offset=50");
    await page.sees("Next", "button[aria-disabled][title='This is the last page.']");
});

test("a double click publishes once, even if the first click is done before the second", async () => {
    const page = await look("subjects/Orders.paid");
    await page.type("Payload", "once");
    await page.page.click(".publish .primary");
    await page.sees("Published at", ".publish");
    await page.page.mouse.down({ clickCount: 2 });
    await page.page.mouse.up({ clickCount: 2 });
    await page.sees("Published at", ".publish");
    await page.type("Payload", "last");
    await page.press("Publish");
    await until(() => received.includes("last"), "the last message arrives");
    assert.deepEqual(received, ["once", "last"]);
});

test("errors are sentences", async () => {
    const page = await look("clients");
    await page.page.$eval("[data-search]", (field) => {
        field.value = "x".repeat(300);
        field.dispatchEvent(new Event("input"));
    });
    await page.sees("The value for “search” is invalid.", "main");
    const texts = await page.evaluate(async () => {
        const { explain } = await import("./api.js");
        return ["SOME_NEW_CODE", "<html>Bad Gateway"].map((message) => explain({ status: 502, message }));
    });
    assert.deepEqual(texts, [
        "The lookup daemon has refused the request: some new code.",
        "The request has failed with the HTTP status 502.",
    ]);
});

test("links to a node work after it has restarted", async () => {
    const page = await look("nodes");
    await page.press("berlin", "link");
    await page.sees("All clients", ".node-clients");
    const clients = await page.page.$eval(".node-clients h2 a", ({ hash }) => hash.slice(2));
    await node.kill();
    await node.start().isUp();
    await isReady();
    await page.page.reload();
    await page.sees((await daemon.nodes())[0].id, ".facts");
    await page.goTo(clients);
    await page.sees("Mailer", "tbody");
});

test("listening resumes after the node or the daemon returns, and marks the interruption", async () => {
    const page = await look("subjects/news");
    await page.press("Start");
    await page.sees("Waiting for messages at berlin", ".listen");
    for (const [i, program] of [node, daemon].entries()) {
        await program.kill();
        await page.sees(/Reconnecting…[^]*Interrupted since/, ".listen");
        await program.start().isUp();
        await page.seesNot("Interrupted since", ".listen");
        client.publish("news", `number ${i}`);
        await page.sees(new RegExp(`number ${i}\\s+Interrupted from \\S+ to \\S+ Messages of that time`), ".listen");
    }
});
