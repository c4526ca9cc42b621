"use strict";
// deploy/examples/assistant, outside the checkout and with the package from its tarball. The tests share one example,
// and run in order. NATTER_SCREENSHOTS names a directory for pictures of it.

const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, test } = require("node:test");
const { Process, TIMEOUT_MS, freePort, run, until } = require("../../support/harness");
const { openBrowser } = require("./browser");
const { ROOT, newApplication } = require("./npm_package");

const EXAMPLE = `${ROOT}/deploy/examples/assistant`;
const EXPECTED = /WebSocket connection to|ERR_CONNECTION_(REFUSED|RESET)/; // of killed nodes

const root = newApplication();
fs.cpSync(EXAMPLE, root, { recursive: true, filter: (path) => !/\/(node_modules|dist)$/.test(path) });

let browser, example, url, newTab;
before(async () => {
    const env = { ...process.env, PORT: await freePort() };
    example = new Process(`${root}/run`, { env, endSignal: "SIGTERM" }).start([]);
    [url] = await until(() => /http:\S+/.exec(example.log), "the example starts");
    browser = await openBrowser();
    newTab = await browser.newProfile(EXPECTED);
});
after(() => Promise.all([browser?.close(), example?.kill("SIGTERM")]));

// The tab's <sockets> are the URLs of its WebSockets.
async function openChat(t, id) {
    const tab = Object.assign(await newTab(), { sockets: [] });
    t.after(() => tab.page.close());
    const session = await tab.page.createCDPSession();
    session.on("Network.webSocketCreated", ({ url }) => url.endsWith("/subscribe") && tab.sockets.push(url));
    await session.send("Network.enable");
    await tab.resize(900, "light", 600);
    await tab.page.goto(`${url}#${id}`, { timeout: 2 * TIMEOUT_MS });
    await tab.sees("live", "output");
    return tab;
}

async function press(tab, name) {
    await tab.page.bringToFront();
    await tab.press(name);
}

async function ask(tab, question) {
    await tab.page.bringToFront();
    await tab.type("Question", question);
    await tab.press("Send");
}

async function takePicture(tab, name) {
    await tab.page.bringToFront();
    if (process.env.NATTER_SCREENSHOTS)
        await tab.page.screenshot({ path: `${process.env.NATTER_SCREENSHOTS}/${name}.png` });
}

// Returns how far the tab's only answer has counted, and checks that no number is missing or repeated.
async function countOf(tab) {
    const numbers = (await tab.text("article.assistant")).match(/\d+/g) ?? [];
    assert.deepEqual(
        numbers,
        numbers.map((_, i) => `${i + 1}`),
    );
    return numbers.length;
}

async function allGoOn(...tabs) {
    const least = Math.max(...(await Promise.all(tabs.map(countOf)))) + 20;
    for (const tab of tabs) {
        await tab.sees(` ${least} `, "article.assistant");
        await countOf(tab);
    }
}

const workersOf = (id) => Array.from(example.log.matchAll(`Worker (\\d+) answers in chat ${id}\\.`), ([, pid]) => +pid);

test("builds with strict TypeScript, and names the versions that this test has", async () => {
    const { dependencies, devDependencies } = require(`${EXAMPLE}/package.json`);
    for (const [name, version] of Object.entries({ ...dependencies, ...devDependencies }))
        if (name !== "natter-client") assert.equal(version, require("./package.json").dependencies[name], name);
    const { status, stdout, stderr } = await run("npm", ["--prefix", root, "run", "build"], {
        env: { npm_config_update_notifier: "false" },
        timeout: 4 * TIMEOUT_MS,
    });
    assert.equal(status, 0, stdout + stderr);
});

test("shows reasoning, a tool call and an error in both tabs, also after a reload", async (t) => {
    const tabs = [await openChat(t, "kinds"), await openChat(t, "kinds")];
    await takePicture(tabs[0], "empty");
    await press(tabs[0], "What is the weather in Lisbon?");
    const first =
        /^What is the weather in Lisbon\?\s+The weather tool can tell me that\.\s+weather.*"celsius":21}\s+It is 21 degrees in Lisbon\./;
    for (const tab of tabs) await tab.sees(first, "main");
    await ask(tabs[1], "Please fail");
    const both = new RegExp(
        `${first.source}\\s+Please fail\\s+This answer is about to\\s+The model has failed\\.\\s+Try again$`,
    );
    for (const tab of tabs) await tab.sees(both, "main");
    await tabs[0].page.reload();
    await tabs[0].sees(both, "main");
    assert.equal(workersOf("kinds").length, 2);
    await takePicture(tabs[0], "kinds");
    await tabs[0].resize(360, "dark", 640);
    await takePicture(tabs[0], "phone");
});

test("an answer survives a reload and a visit to another chat, and a second tab follows and stops it", async (t) => {
    const first = await openChat(t, "tabs");
    await ask(first, "Count to 10000");
    await allGoOn(first);
    await first.page.reload();
    await allGoOn(first);
    await press(first, "New chat");
    await first.sees("Ask something");
    await first.evaluate(() => history.back());
    const second = await openChat(t, "tabs");
    await allGoOn(first, second);
    assert.equal(await second.text("article.user"), "Count to 10000");
    await takePicture(second, "writing");

    await press(second, "Stop");
    for (const tab of [first, second]) await tab.sees("Send", "form");
    assert.equal(await first.text("[role=alert]"), "");
    const count = await countOf(first);
    await second.page.reload();
    await second.sees(new RegExp(` ${count}$`), "article.assistant");
    await second.sees("Send", "form");
    assert.deepEqual([workersOf("tabs").length, second.sockets.length], [1, 2]);
});

test("an answer stays exact when two nodes are killed", async (t) => {
    const tab = await openChat(t, "nodes");
    await ask(tab, "Count to 10000");
    await allGoOn(tab);
    for (let i = 0; i < 2; i++) {
        const [, pid] = example.log.match(`kill -KILL (\\d+) .* port ${new URL(tab.sockets.at(-1)).port}`);
        process.kill(Number(pid), "SIGKILL");
        await allGoOn(tab);
    }
    await tab.page.reload();
    await allGoOn(tab);
    await press(tab, "Stop");
    assert.equal(workersOf("nodes").length, 1);
});

test("a killed worker is an error in both tabs, and the other worker answers the next attempt", async (t) => {
    const tabs = [await openChat(t, "workers"), await openChat(t, "workers")];
    await ask(tabs[0], "Count to 10000");
    await allGoOn(...tabs);
    process.kill(workersOf("workers")[0], "SIGKILL");
    for (const tab of tabs) await tab.sees("has stopped responding", "[role=alert]");
    await takePicture(tabs[1], "killed-worker");
    await press(tabs[1], "Try again");
    for (const tab of tabs) await tab.seesNot("has stopped responding");
    await allGoOn(...tabs);
    assert.equal(new Set(workersOf("workers")).size, 2);
});
