"use strict";
// The example in deploy/examples/prices, as its README describes it. With NATTER_PICTURE=docs/images/prices.png it also
// makes that picture.

const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const path = require("node:path");
const { after, before, test } = require("node:test");
const { Process, freePort, pause, until } = require("../../support/harness");
const { openBrowser } = require("./browser");

const ROOT = path.join(__dirname, "../../..");
const FROZEN_MS = 60_000; // a node closes a silent browser within this time

let example;
let browser;
let page;
let port;

// Returns the address that it prints.
async function startExample() {
    port ??= await freePort();
    const env = { ...process.env, NATTER_BIN: path.dirname(process.env.NATTER_NODE_DEFAULT), PORT: port };
    example = new Process(path.join(ROOT, "deploy/examples/prices/run"), { env, endSignal: "SIGTERM" }).start([]);
    return (await example.logs(/file:\S+(?=\n)/))[0];
}

before(async () => {
    const url = await startExample();
    browser = await openBrowser({ throttlesHiddenTabs: true });
    page = await browser.open(url);
});

after(async () => {
    example.signal("SIGTERM");
    await browser?.close();
});

const liveCount = async (reader) => Number((await page.text(`${reader} output`)).match(/(\d+) live/)?.[1] ?? 0);

async function seesNewPrices() {
    for (const reader of ["#normal", "#slow"]) {
        await page.sees(/\d+ live/, `${reader} output`);
        const count = await liveCount(reader);
        await until(async () => (await liveCount(reader)) > count + 12 || pause(200), `${reader} gets new prices`);
        await page.sees(/TEA\s+[\d.]+\s+[01]\.\d s/, reader);
    }
}

test("the slow reader gets all subjects, but fewer prices than the fast one", async () => {
    for (const reader of ["#normal", "#slow"])
        await page.sees(/^(\s*[A-Z]+\s+\d+\.\d\d\s+[\d.]+ s){6}\s*$/, `${reader} tbody`);
    await until(async () => (await liveCount("#normal")) > 3 * (await liveCount("#slow")) + 50);
    await page.seesNot("waiting", "#slow output");
});

test("the late joiner gets stored prices, also the rare one, and then live ones", async () => {
    assert.doesNotMatch(await page.text("#late tbody"), /\d/);
    await page.press("Join now");
    await page.sees(/GOLD\s+26\d\d\.\d\d/, "#late .stored");
    await page.sees(/^[1-6] stored, [1-9]\d* live$/, "#late output");
    await page.seesNot("TEA", "#late .stored");
});

test("the slow reader is current when its tab returns from the background", async () => {
    const other = await page.page.browser().newPage();
    await other.bringToFront();
    await until(() => page.evaluate(() => document.hidden), "the tab is hidden");
    const count = await liveCount("#normal");
    await until(async () => (await liveCount("#normal")) > count + 400 || pause(200), "eight seconds of prices");
    await other.close();
    await page.page.bringToFront();
    await page.evaluate(() => new Promise((resolve) => setTimeout(resolve, 100))); // one tick of its timer
    assert.doesNotMatch(await page.text("#slow output"), /\d\d waiting/);
});

test("picture", { skip: !process.env.NATTER_PICTURE }, async () => {
    const file = path.resolve(ROOT, process.env.NATTER_PICTURE);
    await page.resize(1280, "light", 630);
    await until(async () => (await liveCount("#normal")) > 500);
    await page.press("Join again");
    await until(async () => (await liveCount("#late")) > 150);
    await page.page.screenshot({ path: file });
    execFileSync("pngquant", ["--speed", "1", "--quality", "80-98", "--force", "--output", file, file]);
});

test("without its rule, the slow reader falls behind", async () => {
    await page.page.click("#slow input");
    await page.sees(/\d\d waiting/, "#slow output");
});

test("after Back, the box says whether the slow reader has its rule", async () => {
    await page.page.goto("about:blank");
    await page.page.goBack();
    await until(async () => (await liveCount("#normal")) > 200 || pause(200), "four seconds of prices");
    const isBehind = /\d{3} waiting/.test(await page.text("#slow output"));
    assert.equal(await page.page.$eval("#slow input", (box) => box.checked), isBehind);
});

test("a tab that the browser has frozen gets current prices again", async () => {
    page.expectErrors(/WebSocket|ERR_CONNECTION_/);
    const session = await page.page.createCDPSession();
    await session.send("Page.setWebLifecycleState", { state: "frozen" });
    await pause(FROZEN_MS);
    await session.send("Page.setWebLifecycleState", { state: "active" });
    await session.send("Emulation.setFocusEmulationEnabled", { enabled: true }); // or the tab would stay hidden
    await seesNewPrices();
});

test("a signal ends the node and the feed, and the page says so", { timeout: 60_000 }, async () => {
    example.signal("SIGTERM");
    await example.closed; // no process has its output open any more
    await page.sees("No connection", "#normal output");
});

test("prices age while the node is down, and are current again after its restart", async () => {
    await page.sees(/TEA\s+[\d.]+\s+([3-9]|\d\d+)\.\d s/, "#normal");
    assert.equal(await startExample(), page.page.url());
    await seesNewPrices();
});

test("a page that opens without a node says what to do", async () => {
    page.expectErrors(/WebSocket|ERR_CONNECTION_|Failed to fetch/);
    example.signal("SIGTERM");
    await example.closed;
    await page.page.setCacheEnabled(false);
    await page.page.reload();
    await page.sees("Start deploy/examples/prices/run", "#normal output");
});
