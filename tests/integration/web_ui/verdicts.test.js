"use strict";
// The web UI reports the outcome of a message or a request correctly, for each verdict of the node.

const assert = require("node:assert/strict");
const { after, before, test } = require("node:test");
const { connect } = require("nats");
const { Cluster, until } = require("../../support/harness");
const { openBrowser } = require("../browsers/browser");

const CONFIG = `
    no_auth_user: shop
    accounts {
        SHOP {
            users: [
                { user: shop, password: sesame }
                { user: guest, password: sesame, permissions { publish: "news" } }
                { user: hasty, password: sesame, limits { max_bytes_per_second: 1, over_limit: drop } }
                { user: patient, password: sesame, limits { max_bytes_per_second: 1 } }
            ]
            last_value: [
                "prices.*"
                { subject: "orders.*", versioned: true }
                { subject: "small.*", max_bytes: 1kb }
            ]
            work_queues: [ { subject: "jobs.*", group: workers, max_wait: 10m, max_pending: 1kb } ]
        }
    }`;
const LARGE = "x".repeat(2000);

const cluster = new Cluster();
let browser, page, shop;

before(async () => {
    const daemon = await cluster.daemon();
    const node = await cluster.node({ name: "n1", config: CONFIG });
    await until(async () => (await daemon.readyNodes()).length === 1, "the node is ready");
    shop = await connect({ servers: node.url, reconnect: false });
    browser = await openBrowser();
    page = await browser.look(daemon, "subjects/news?account=SHOP", { expected: /status of 40[14]/ });
});

after(async () => {
    try {
        await shop?.close();
        await browser?.close();
    } finally {
        await cluster.end();
    }
});

// Returns what the web UI <says>, and whether a subscriber that answers requests has received the message.
async function send(button, subject, { user = "shop", headers = "", payload = "1", hasSubscriber = true } = {}) {
    let isDelivered = false;
    const callback = (error, message) => {
        isDelivered ||= !message.headers?.has("Nats-Last-Value-Age");
        message.respond("pong");
    };
    const subscription = hasSubscriber ? shop.subscribe(subject, { callback }) : undefined;
    await shop.flush();
    const fields = { User: user, Password: "sesame", Subject: subject, Headers: headers, Payload: payload };
    await page.evaluate((fields) => {
        for (const label of document.querySelectorAll(".credentials .field, .publish .field")) {
            label.lastChild.value = fields[label.firstChild.textContent] ?? "";
            label.lastChild.dispatchEvent(new Event("input"));
        }
    }, fields);
    const responses = [];
    const note = (response) => response.url().includes("/relay?") && responses.push(response);
    page.page.on("response", note);
    await page.press(button);
    await until(() => responses.length === 2, "the web UI has logged in, and has sent the message");
    page.page.off("response", note);
    await page.sees(/[^…]$/, "#sending");
    await shop.flush();
    subscription?.unsubscribe();
    return { says: await page.text("#sending"), isDelivered };
}

async function check(sending, text, isDelivered) {
    const result = await sending;
    assert.match(result.says, text);
    assert.equal(result.isDelivered, isDelivered);
}

test("an accepted message is published, and a request is answered", async () => {
    await check(send("Publish", "news"), /^Published at n1 in the account SHOP\.$/, true);
    await check(send("Request", "news"), /^The reply arrived/, true);
});

for (const [verdict, subject, first, second, text] of [
    ["a duplicate", "prices.tea", "Nats-Msg-Id: 7", "nats-msg-id: 7", /^Confirmed.*perhaps not delivered.*this id/],
    ["an outdated version", "orders.1", "Nats-Version: 5", "Nats-Version: 4", /^Confirmed.*perhaps not.*this version/],
]) {
    test(`${verdict} is not called published, and as a request it is answered`, async () => {
        assert.ok((await send("Publish", subject, { headers: first })).isDelivered);
        await check(send("Publish", subject, { headers: second }), text, false);
        await check(send("Request", subject, { headers: second }), /^The reply arrived/, true);
    });
}

test("a trace shows a subscriber whose name has a control character", async (t) => {
    const odd = await connect({ servers: shop.getServer(), reconnect: false, name: "odd\u0085name" });
    t.after(() => odd.close());
    odd.subscribe("odd");
    await odd.flush();
    await check(send("Trace", "odd", { hasSubscriber: false }), /It would reach 1 subscriber\./, false);
});

test("a full work queue is named, and other subscribers receive the message", async () => {
    shop.publish("jobs.a", "x".repeat(600));
    for (const button of ["Publish", "Request"])
        await check(send(button, "jobs.a", { payload: LARGE }), /^A work queue is full.*other subscribers/, true);
});

test("a refusal by the store is named", async () => {
    await check(send("Publish", "small.a", { payload: LARGE }), /^The node has refused.*store_full.*max_bytes/, false);
    await check(send("Publish", "orders.2"), /^The node has refused.*no valid Nats-Version/, false);
});

test("only a permission is blamed on the credentials", async () => {
    for (const button of ["Publish", "Request"])
        await check(send(button, "secret", { user: "guest" }), /^These credentials do not allow it/, false);
});

test("a dropping rate limit is named", async () => {
    await send("Publish", "news", { user: "hasty", payload: LARGE }); // uses up the limit
    for (const button of ["Publish", "Request"])
        await check(send(button, "news", { user: "hasty" }), /^The node has refused.*exceeded a rate limit/, false);
});

test("the fate of a message that a rate limit holds back is unknown", async () => {
    await send("Publish", "news", { user: "patient", payload: LARGE }); // uses up the limit
    await check(send("Publish", "news", { user: "patient" }), /did not answer in time.*may or may not/, false);
});

test("a timeout does not prove that a stored subject has a subscriber", async () => {
    await check(
        send("Request", "prices.rice", { hasSubscriber: false }),
        /^Timeout.*unless the subject is stored/,
        false,
    );
});
