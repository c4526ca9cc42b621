"use strict";
// The usage of tenants in the web UI.

const assert = require("node:assert/strict");
const { test } = require("node:test");
const { joinRaw, withCluster } = require("../../support/harness");
const { openBrowser } = require("../browsers/browser");

const pub = (subject, bytes) => `PUB ${subject} ${bytes}\r\n${"x".repeat(bytes)}\r\n`;

test(
    "lists, sorts and finds tenants, and shows their names as text",
    withCluster(async (cluster) => {
        const daemon = await cluster.daemon();
        const node = await cluster.node({
            config: `tenants: "*.{{tenant}}.>"
                last_value: { subject: "t.>", history: 100, max_bytes: 200kb }
                work_queues: { subject: "jobs.>", group: workers, max_wait: 10m, max_pending: 8kb }`,
        });
        const small = Array.from({ length: 120 }, (_, i) => pub(`t.shop-${i}.a`, 40).repeat(1 + (i % 7))).join("");
        const large = pub("jobs.acme.a", 10).repeat(300) + pub("t.globex.a", 9000).repeat(40);
        const client = await joinRaw(
            node.port,
            {},
            "SUB t.> 1\r\n" + small + large + pub("t.<b>x</b>.a", 5).repeat(20),
        );
        await client.ask(pub("news", 5).repeat(30));
        const browser = await openBrowser();
        try {
            const page = await browser.look(daemon, "tenants");
            await page.sees(/124 tenants[^]*acme[^]*globex[^]*other subjects[^]*<b>x<\/b>[^]*1–50 of 124/, "main");
            await page.evaluate(() => document.querySelector("th.col-stored_bytes button").click());
            await page.sees(/globex/, "tbody tr:first-child");
            await page.evaluate(() => (location.hash = "#/tenants?search=shop-77"));
            await page.sees(/1 tenant,[^]*shop-77/, "main");
            assert.doesNotMatch(await page.text("main"), /acme/);
            await page.page.goto("about:blank");
        } finally {
            await browser.close();
            client.destroy();
        }
    }),
);
