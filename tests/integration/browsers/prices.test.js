"use strict";
// The example in deploy/examples/prices, as its README describes it. With NATTER_PICTURE=docs/images/prices.png it also
// makes that picture.

const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const path = require("node:path");
const { after, before, test } = require("node:test");
const { Process, pause, until } = require("../../support/harness");
const { openBrowser } = require("./browser");

const ROOT = path.join(__dirname, "../../..");

let example;
let browser;
let page;

before(async () => {
    const env = { ...process.env, NATTER_BIN: path.dirname(process.env.NATTER_NODE_DEFAULT) };
    example = new Process(path.join(ROOT, "deploy/examples/prices/run"), { env, endSignal: "SIGTERM" }).start([]);
    browser = await openBrowser({ throttlesHiddenTabs: true });
    page = await browser.open((await example.logs(/file:\S+(?=\n)/))[0]);
});

after(async () => {
    example.signal("SIGTERM");
    await browser?.close();
});

const liveCount = async (reader) => Number((await page.text(`${reader} output`)).match(/(\d+) live/)[1]);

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

test("a signal ends the node and the feed, and the page says so", { timeout: 60_000 }, async () => {
    page.expectErrors(/WebSocket/);
    example.signal("SIGTERM");
    await example.closed; // no process has its output open any more
    await page.sees("No connection", "#normal output");
});
