"use strict";
// The example in deploy/examples/chat, in the hands of ordinary users.

const assert = require("node:assert/strict");
const { after, before, test } = require("node:test");
const { TIMEOUT_MS, until } = require("../../support/harness");
const { openBrowser } = require("./browser");
const { startExample, startLink } = require("./chat_example");

// After several failed connections, the client probes /subscribe, which a node answers with 400.
const FAILED_REQUEST =
    /WebSocket connection to|ERR_CONNECTION_|ERR_SOCKET_|ERR_EMPTY_RESPONSE|status of (413|50[023]|400 .*\/subscribe\))/;

const endings = [];
let example, browser, network, ann, mod;

async function open(url, name) {
    const tab = await (await browser.newProfile(FAILED_REQUEST))();
    await tab.page.goto(url, { timeout: TIMEOUT_MS });
    if (name) await logIn(tab, name);
    return tab;
}

async function logIn(tab, name) {
    await tab.type("Name", name);
    await tab.press("Log in");
    await tab.sees(`Logged in as ${name}`, "#state");
}

async function send(tab, text) {
    await tab.page.$eval("#say input", (input, text) => void (input.value = text), text);
    await tab.page.click("#say button");
}

async function publishAs(name, subject, body) {
    const subjects = JSON.stringify({ subjects: [subject] });
    const token = await (await fetch(`${example.url}/token/${name}`, { method: "POST", body: subjects })).text();
    const headers = { authorization: `Bearer ${token}` };
    assert.ok((await fetch(`${example.url}/publish/${subject}`, { method: "POST", headers, body })).ok);
}

before(async () => {
    const owner = { after: (end) => endings.push(end) };
    example = await startExample(owner);
    network = await startLink(owner, Number(new URL(example.url).port));
    browser = await openBrowser();
    ann = await open(`http://${network.address}`, "ann");
    mod = await open(example.url, "mod");
});

after(async () => {
    try {
        await browser?.close();
    } finally {
        for (const end of endings) await end();
    }
});

test("a line that begins with @ is a private note or is refused, and never reaches the room", async () => {
    for (const line of ["@Mod secret 1", "@mod, secret 2", " @mod: secret 3", "@mod.secret", "@möd secret"])
        await send(ann, line);
    for (const line of ["\uff20mod secret 4", "\u200f@mod secret 5"]) await send(ann, line);
    await send(ann, "public");
    await mod.sees("public", "#chat");
    assert.doesNotMatch(await mod.text("#chat"), /secret/);
    await mod.sees(/secret 5[^]*secret 4[^]*secret 3[^]*secret 2[^]*secret 1/, "#notifications");
    await send(ann, "@mod");
    await ann.sees("Write a private note like this", "#say");
});

test("the sender still sees a private note after a reload", async () => {
    await send(ann, "@mod Remember the cake.");
    await mod.sees("Remember the cake.", "#notifications");
    await ann.page.reload();
    await ann.sees(/To mod[^]*Remember the cake/);
});

test("a message that is too long is refused with the limit", async () => {
    await send(ann, "x".repeat(5000));
    await ann.sees("The message is too long: the limit is 4 kB.", "#say");
});

test("lines stay visible while no node is reachable, and then arrive once and in order", async () => {
    const port = network.to;
    network.to = 0;
    network.cut();
    try {
        await ann.sees("reconnecting", "#state");
        const failed = new Promise((resolve) => {
            ann.page.on("requestfailed", (request) => request.url().includes("/publish/") && resolve());
        });
        for (const line of ["offline 1", "offline 2"]) await send(ann, line);
        await failed;
        await ann.sees(/not sent yet\s+offline 1[^]*not sent yet\s+offline 2/, "main");
    } finally {
        network.to = port;
    }
    await send(ann, "online again");
    for (const tab of [ann, mod]) {
        await tab.sees("online again", "#chat");
        assert.deepEqual((await tab.text("main")).match(/offline \d|not sent/g), ["offline 1", "offline 2"]);
    }
});

test("the address may have a query", async () => {
    assert.match(await (await fetch(`${example.url}/?from=mail`)).text(), /natter chat/);
});

test("Escape does not end the login", async () => {
    const bob = await open(example.url);
    await bob.sees("Welcome", "dialog");
    await bob.keys("Escape", "Escape");
    await logIn(bob, "bob");
    await mod.sees(/^3 online$/i, "#count");
});

test("a Remove button keeps the focus when somebody joins", async () => {
    await mod.sees(/^ann/, "#online");
    await mod.page.focus("#online button");
    await publishAs("adam", "online.adam", "online");
    await mod.sees(/^adam/, "#online");
    assert.equal(await mod.evaluate(() => document.activeElement.ariaLabel), "Remove ann from this room");
});

test("Arabic and Hebrew run from right to left", async () => {
    for (const text of ["مرحبا!", "שלום!"]) {
        await send(ann, text);
        await mod.sees(text, "#chat");
        assert.equal(await mod.page.$eval("#chat li:last-child p", (p) => getComputedStyle(p).direction), "rtl");
    }
});

test("one's own message comes into view", async () => {
    for (let i = 0; i < 15; i++) await publishAs(`user${i}`, `room.lobby.user${i}`, `filler ${i}`);
    await ann.sees("filler 14", "#chat");
    await ann.page.$eval("main", (main) => void (main.scrollTop = -300));
    await send(ann, "Look here.");
    await ann.sees("Look here.", "#chat");
    assert.ok(await (await ann.page.$("#chat li:last-child")).isIntersectingViewport({ threshold: 0.9 }));
});

test("older messages are fetched page by page", async () => {
    const texts = Array.from({ length: 110 }, (_, i) => `line ${i}`);
    for (const [i, text] of texts.entries()) await publishAs(`user${i}`, `room.design.user${i}`, text);
    await ann.page.click('[href="#design"]');
    await ann.sees("line 109", "#chat");
    assert.deepEqual((await ann.text("#chat")).match(/line \d+/g), texts.slice(60));
    await ann.press("Show older messages");
    await ann.sees(/line 10$/m, "#chat");
    await ann.press("Show older messages");
    await ann.sees(/^Note.*\s+(This is the beginning|No older messages)/, "#chat");
    assert.deepEqual((await ann.text("#chat")).match(/line \d+/g), texts);
    assert.equal(await ann.text("#older"), "");
});

test("the Remove buttons are usable on a phone", async () => {
    for (const name of ["wwwwwwwwwwwwwwwwwwww", "zoe"]) await publishAs(name, `online.${name}`, "online");
    await mod.resize(320, "light", 640);
    await mod.sees("zoe", "#online");
    const boxes = await mod.page.$$eval("#online button", (all) => all.map((b) => b.getBoundingClientRect().toJSON()));
    for (const { height, left, right } of boxes) assert.ok(height >= 44 && left >= 0 && right <= 320);
    await mod.press("Remove zoe from this room");
    await until(async () => (await mod.text("#chat")).includes("You have removed zoe"), "zoe is removed");
});

// --- Scrolling and small screens

// Whether all of the element is on the screen, and not clipped by a box that scrolls.
const isInView = async (tab, selector) => (await tab.page.$(selector)).isIntersectingViewport({ threshold: 0.95 });

async function afterFrames(tab) {
    await tab.evaluate(async () => {
        for (let i = 0; i < 3; i++) await new Promise(requestAnimationFrame);
    });
}

async function scrollTo(tab, selector, top) {
    await tab.page.$eval(selector, (box, top) => void (box.scrollTop = top), top);
    await afterFrames(tab);
}

async function enter(tab, room) {
    await tab.page.click(`[href="#${room}"]`);
    await tab.sees(room, "[aria-current=true]");
}

test("a new line comes into view at the end of a room, but does not move a user who reads back", async () => {
    for (const height of [800, 801, 667]) {
        await ann.resize(1280, "light", height);
        await scrollTo(ann, "main", -100);
        await scrollTo(ann, "main", 1000);
        await publishAs("bob", "room.design.bob", `news ${height}`);
        await ann.sees(`news ${height}`, "#chat");
        assert.ok(await isInView(ann, "#chat li:last-child"));
    }

    await scrollTo(ann, "main", -300);
    const place = () => ann.page.$eval("#chat li", (item) => item.getBoundingClientRect().top);
    const before = await place();
    await publishAs("bob", "room.design.bob", "later");
    await ann.sees("later", "#chat");
    assert.ok(Math.abs((await place()) - before) < 2);
});

test("Tab reaches the message field without scrolling the room, and the button for older messages at its top", async () => {
    const tabToField = async () => {
        const stops = [];
        await ann.page.focus("nav a:last-child");
        while (stops.at(-1) !== "text") {
            await ann.keys("Tab");
            stops.push(await ann.evaluate(() => document.activeElement.name || document.activeElement.id));
        }
        return stops;
    };
    await ann.page.reload();
    await ann.sees("Show older messages");
    await afterFrames(ann);
    await tabToField();
    assert.ok(await isInView(ann, "#chat li:last-child"));

    await ann.page.focus("main");
    await ann.keys("Home");
    await until(() => isInView(ann, "#older"), "the room is at its top");
    await afterFrames(ann);
    assert.ok((await tabToField()).includes("older"));
});

test("a note arrives as it was written", async () => {
    for (const note of [":D", ", she said", "one\u2028two\u2029three"]) {
        const count = await mod.page.$$eval("#notifications li", (all) => all.length);
        await send(ann, `@mod ${note}`);
        await mod.page.waitForSelector(`#notifications li:nth-child(${count + 1})`, { timeout: TIMEOUT_MS });
        assert.equal(await mod.page.$eval("#notifications p", (p) => p.textContent), note);
    }
});

test("a new note is in view and labelled as private, on any screen", async () => {
    for (let i = 0; i < 12; i++) await publishAs(`user${i}`, `notify.mod.user${i}`, `old note ${i}`);
    await mod.sees("old note 11", "#notifications");
    for (const [width, height] of [
        [375, 667],
        [667, 375],
        [1280, 800],
    ]) {
        await mod.resize(width, "light", height);
        for (const box of ["aside", "#notifications"]) await scrollTo(mod, box, 10_000);
        await send(ann, `@mod fresh ${width}`);
        await mod.sees(`fresh ${width}`, "#notifications");
        await send(mod, `@ann thanks ${width}`);
        await mod.sees(`thanks ${width}`, "#sent");
        await afterFrames(mod);
        for (const list of ["#notifications", "#sent"]) {
            assert.ok(await isInView(mod, `${list} p`), `${list} at ${width}`);
            assert.match(await mod.text(`${list} li:first-child`), /private/);
        }
    }
});

test("the conversation is readable on a phone with notes, upright and sideways", async () => {
    await send(mod, "@ann One more.");
    await mod.sees("One more.", "#sent");
    for (const [width, height] of [
        [568, 320],
        [667, 375],
        [844, 390],
        [320, 568],
        [700, 500],
    ]) {
        await mod.resize(width, "light", height);
        const box = await (await mod.page.$("main")).boundingBox();
        assert.ok(box.height >= 200 && box.width >= 300, `${box.width} × ${box.height} of ${width} × ${height}`);
        for (const part of ["#chat li:last-child", "#say button", "nav", "#state"])
            assert.ok(await isInView(mod, part), `${part} at ${width}`);
    }
    await mod.resize(1280);
});

// --- Switching rooms

// Holds back the requests of <tab> for <path>. Returns a function that lets them pass, or fails them.
async function holdBack(tab, path) {
    const session = await tab.page.createCDPSession();
    const paused = new Promise((resolve) => session.once("Fetch.requestPaused", resolve));
    await session.send("Fetch.enable", { patterns: [{ urlPattern: `*${path}*` }] });
    return async (errorReason) => {
        const { requestId } = await paused;
        await session.send(errorReason ? "Fetch.failRequest" : "Fetch.continueRequest", { requestId, errorReason });
        await session.detach();
    };
}

test("the outcome of a removal names its room", async () => {
    for (const [failure, text] of [
        [undefined, "You have removed bob from #lobby."],
        ["ConnectionReset", "The removal of bob from #lobby was not confirmed."],
    ]) {
        await enter(mod, "lobby");
        const release = await holdBack(mod, "/remove/");
        await mod.press("Remove bob from this room");
        await enter(mod, "support");
        await release(failure);
        await mod.sees(text);
    }
});

const fieldOf = (tab) => tab.page.$eval("#say input", (input) => input.value);

test("a refused line stays in its room", async () => {
    const line = "y".repeat(5000);
    await enter(ann, "lobby");
    await send(ann, line);
    await ann.sees("too long", "#say");
    await enter(ann, "support");
    assert.doesNotMatch(await ann.text(), /yyy|not sent|too long/i);
    assert.equal(await fieldOf(ann), "");
    await send(ann, "elsewhere");
    await enter(ann, "lobby");
    await ann.sees(/not sent\s+yyy/, "#unsent");
    assert.equal(await fieldOf(ann), line);
});

test("an unsent line stays in its room, and a late refusal names that room", async () => {
    await enter(ann, "lobby");
    const port = network.to;
    network.to = 0;
    network.cut();
    try {
        await ann.sees("reconnecting", "#state");
        for (const line of ["for the lobby", "z".repeat(5000), "@mod for no room"]) await send(ann, line);
        await enter(ann, "support");
        assert.equal(await ann.text("#unsent p"), "@mod for no room");
    } finally {
        network.to = port;
    }
    await ann.sees("Not sent to #lobby. The message is too long", "#say");
    assert.equal(await fieldOf(ann), "");
    assert.doesNotMatch(await ann.text(), /zzz/);
    await enter(ann, "lobby");
    await ann.sees(/not sent\s+zzz/, "#unsent");
    await ann.sees("for the lobby", "#chat");
});
