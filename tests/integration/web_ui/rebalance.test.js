"use strict";
// The button that spreads the clients.

const assert = require("node:assert/strict");
const { test } = require("node:test");
const { until, withCluster } = require("../../support/harness");
const { connectClients } = require("../../support/js/spread_clients.js");
const { openBrowser } = require("../browsers/browser");

test(
    "Rebalance… shows the plan, and then the result",
    withCluster(async (cluster, t) => {
        const daemon = await cluster.daemon();
        const [old, added] = [await cluster.node({ name: "old" }), await cluster.node({ name: "added" })];
        await until(async () => (await daemon.json("/rebalance")).nodes.length === 2, "both nodes are ready");
        let target = old;
        const clients = await connectClients(t, 4, () => target.port);
        const browser = await openBrowser();
        try {
            const page = await browser.look(daemon, "nodes", {
                expected: /status of 401|ERR_CONNECTION|ERR_EMPTY_RESPONSE/,
            });
            await page.press("Rebalance…");
            await page.sees("2 of 4 from old", "dialog");
            await page.press("Rebalance");
            await page.sees("The rebalance has failed at old: clients come back", ".outcome");

            target = added;
            await page.press("Rebalance…");
            await page.sees("Move 2 clients?", "dialog");
            await page.press("Rebalance");
            await page.sees("The rebalance is done, and has moved 2 clients.");
            assert.deepEqual([clients.at(old), clients.at(added)], [2, 2]);
            await page.seesNot("The rebalance is done", ".outcome");

            // Somebody else starts one, and the daemon restarts while it runs.
            target = old;
            await connectClients(t, 200, () => target.port);
            target = added;
            await daemon.post("/rebalance/start");
            await daemon.kill();
            await daemon.start().isUp();
            await until(async () => (await daemon.nodes()).some(({ rebalancing }) => rebalancing), "the daemon knows");
            await page.press("Stop moving");
            await page.sees("The rebalance was cancelled", ".outcome");
            await page.goTo("events");
            await page.sees(
                /old ended its rebalance: it moved \d+ of 100 clients, and was cancelled[^]*old started moving/,
            );
        } finally {
            await browser.close();
        }
    }),
);
