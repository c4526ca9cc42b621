"use strict";
// The example in deploy/examples/chat. With NATTER_PICTURE=docs/images/chat.png it also makes that picture.

const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { TIMEOUT_MS, pause, until } = require("../../support/harness");
const { openBrowser } = require("./browser");
const { ROOT, startExample, startLink } = require("./chat_example");

const PROXIES = ["nginx", "caddy", "traefik"];
const KEEP = 1000; // of each subject, in node.conf
const GRACE_MS = 15_000; // in node.conf
const SILENCE_MS = 60_000; // a node closes a silent browser within this time
const HUNG_NODE_MS = 27_000; // a browser leaves a silent node within this time
const ANSWER = fs
    .readFileSync(`${ROOT}/deploy/examples/chat/backend`, "utf8")
    .match(/"""(.*)"""/s)[1]
    .replaceAll("\n", " ");
// Nodes die, and on a busy machine a token can expire before it is used.
const FAILED_REQUEST = /WebSocket connection to|ERR_CONNECTION_|ERR_EMPTY_RESPONSE|status of (40[01]|50[023])/;

let browser;
before(async () => {
    browser = await openBrowser({ throttlesHiddenTabs: true });
});
after(() => browser?.close());

// --- end users

// Returns a tab, in a profile of its own. Without <name> it shows the login.
async function openChatNow({ url }, name) {
    const newTab = await browser.newProfile(FAILED_REQUEST);
    const tab = await newTab();
    if (name)
        await tab.page.evaluateOnNewDocument((name) => {
            sessionStorage.username = name;
        }, name);
    await tab.page.goto(url, { timeout: TIMEOUT_MS });
    if (name) await tab.sees(`Logged in as ${name}`, "#state");
    return Object.assign(tab, { newTab });
}

// One at a time, since many new windows at once could exceed the time limits on a busy machine.
let opened = Promise.resolve();
const openChat = (example, name) => (opened = opened.then(() => openChatNow(example, name)));

const close = (...tabs) => Promise.all(tabs.map((tab) => tab.page.browserContext().close()));

async function send(tab, text) {
    await tab.page.$eval(
        "#say input",
        (input, text) => {
            input.value = text;
        },
        text,
    );
    await tab.page.click("#say button");
}

async function say(tab, text) {
    await send(tab, text);
    await tab.sees(text.replace(/^@\w+\W+/, ""), "#chat, #sent");
}

const fetchToken = async ({ url }, name, subjects) =>
    (await fetch(`${url}/token/${name}`, { method: "POST", body: JSON.stringify({ subjects }) })).text();

// An end user without a browser, who asks for the lobby and for a room that has no members.
async function fetchAs(example, name, target, body) {
    const token = await fetchToken(example, name, ["room.lobby.>", "room.staff.>"]);
    return fetch(target, { method: body ? "POST" : "GET", headers: { Authorization: `Bearer ${token}` }, body });
}

// The texts of <name> in a list.
const textsOf = (tab, name, list = "#chat") =>
    tab.evaluate(
        (name, list) =>
            [...document.querySelector(list).children]
                .filter((item) => item.firstChild.textContent === name)
                .map((item) => item.lastChild.textContent.trim()),
        name,
        list,
    );

// For long waits: many browsers that are asked every 10 ms would keep the machine busy.
const eventually = (isTrue, what, timeout) => until(async () => (await isTrue()) || pause(200), what, timeout);
const seesOnline = (tab, names, timeout) =>
    eventually(async () => (await tab.text("#online b")) === names.join("\n"), `online are ${names}`, timeout);

// Returns a function that gives each list of members that the browser has shown since now, however briefly.
async function watchOnline(tab) {
    await tab.evaluate(() => {
        window.lists = [];
        const list = document.querySelector("#online");
        new MutationObserver(() => {
            window.lists.push([...list.children].map((item) => item.firstChild.textContent));
        }).observe(list, { childList: true });
    });
    return () => tab.evaluate(() => window.lists);
}

// The same for the states of its connection, as { text, at }.
async function watchStates(tab) {
    await tab.evaluate(() => {
        window.states = [];
        new MutationObserver((changes) => {
            for (const { addedNodes } of changes)
                window.states.push({ text: addedNodes[0].textContent, at: Date.now() });
        }).observe(document.querySelector("#state"), { childList: true });
    });
    return () => tab.evaluate(() => window.states);
}

const nodeOf = (nodes, name) =>
    until(async () => {
        for (const node of nodes.filter(({ isStopped }) => !isStopped)) {
            if (JSON.stringify(await node.ask("connz?subs=1")).includes(`notify.${name}.`)) return node;
        }
        return undefined;
    }, `a node has the connection of ${name}`);

// Publishes numbered messages at <node>, one after another, until stop() or until the node is dead. It repeats none,
// and never publishes more than the nodes keep. <sent> has the texts that a node has confirmed.
function startPublisher(example, node, prefix, name, intervalMs) {
    const publisher = { name, node, sent: [], isStopped: false };
    const done = (async () => {
        while (!publisher.isStopped && publisher.sent.length < KEEP) {
            const { node } = publisher,
                text = String(publisher.sent.length + 1),
                interval = pause(intervalMs);
            publisher.request = fetchAs(example, name, `${node.url}/publish/${prefix}.${name}`, text).catch((error) =>
                assert.ok(node.isStopped, error),
            );
            const response = await publisher.request;
            if (!response) return;
            assert.ok(response.ok, await response.text());
            publisher.sent.push(text);
            await interval;
        }
    })();
    publisher.moveTo = (other) => {
        publisher.node = other;
        return publisher.request;
    };
    publisher.stop = () => {
        publisher.isStopped = true;
        return done;
    };
    return publisher;
}

const seesNumber = (tab, name, number, list) =>
    eventually(
        async () => (await textsOf(tab, name, list)).includes(String(number)),
        `the page shows message ${number} of ${name}`,
    );

// --- the tests

async function makePicture(tab) {
    const file = path.resolve(ROOT, process.env.NATTER_PICTURE);
    await tab.resize(1000, "light", 500);
    await tab.sees("reload the page", "#chat");
    await tab.page.screenshot({ path: file });
    execFileSync("pngquant", ["--speed", "1", "--quality", "80-98", "--force", "--output", file, file]);
}

async function chat(t) {
    const example = await startExample(t);
    const ann = await openChat(example);
    await ann.type("Name", "ann");
    await ann.press("Log in");
    const bob = await openChat(example, "bob");
    const eve = await openChat(example, "eve");
    for (const tab of [ann, bob, eve]) await seesOnline(tab, ["ann", "bob", "eve"]);

    await t.test("only its addressee gets a notification", async () => {
        await say(ann, "@bob The cake for eve is in the kitchen.");
        await say(ann, "I am updating the cluster now, one node after another.");
        await bob.sees(/^ann.*The cake/s, "#notifications");
        await eve.sees(/^ann\d+:\d\d.*I am updating/s, "#chat");
        assert.doesNotMatch(await eve.text(), /cake/);
    });

    await t.test("the bot answers", async () => {
        await say(eve, "Should we log out first?");
        await say(ann, "No need. Just keep writing.");
        await say(bob, "@bot What if a node stops in the middle of your answer?");
        await ann.sees("I know only one answer", "#chat");
        if (process.env.NATTER_PICTURE) await makePicture(bob);
    });

    await t.test("each room has its own history, and HTML stays text", async () => {
        await eve.page.click('[href="#design"]');
        await eve.seesNot("updating", "#chat");
        await say(eve, "Does <img src=x> work here?");
        await bob.page.click('[href="#design"]');
        await bob.sees(/^eve.*Does <img src=x> work here\?$/s, "#chat");
        assert.doesNotMatch(await ann.text(), /work here/);
    });

    await t.test("a refused room leaves the rest of the page working", async () => {
        await eve.evaluate(() => {
            location.hash = "staff";
        });
        await eve.sees("not a member", "#chat");
        await say(ann, "@eve Wrong door.");
        await eve.sees("Wrong door.", "#notifications");
    });

    await t.test("nobody writes or reads as another user", async () => {
        for (const subject of [
            "room.lobby.ann",
            "room.lobby.bot",
            "answer.lobby.1",
            "room.staff.eve",
            "notify.bob.ann",
            "online.ann",
        ])
            assert.equal(
                (await fetchAs(example, "eve", `${example.url}/publish/${subject}`, "forged")).status,
                403,
                subject,
            );
        for (const query of ["subject=notify.bob.*", "subject=notify.*.*", "subject=online.*&presence=online.dan"])
            assert.equal((await fetchAs(example, "eve", `${example.url}/subscribe?${query}`)).status, 403, query);
        assert.equal((await fetch(`${example.url}/subscribe?subject=online.*`)).status, 401);
    });

    await t.test("a token names only the open rooms, whatever patterns the browser asks for", async () => {
        const token = await fetchToken(example, "eve", [
            ">",
            "room.*",
            "room.>",
            "room.*.>",
            "*.lobby.>",
            "room.staff.>",
            "room.design.>",
        ]);
        assert.deepEqual(JSON.parse(Buffer.from(token.split(".")[1], "base64url")).rooms, ["design"]);
        for (const [subject, status] of [
            [">", 403],
            ["room.*", 403],
            ["room.*.>", 403],
            ["room.design.>", 200],
        ]) {
            const response = await fetch(`${example.url}/subscribe?subject=${subject}&until=now`, {
                headers: { Authorization: `Bearer ${token}` },
            });
            assert.equal(response.status, status, subject);
        }
    });

    await t.test("a member is online until their last tab closes", async () => {
        const lists = await watchOnline(ann);
        const second = await openChat(example, "bob");
        await second.sees("The cake", "#notifications");
        await close(second);
        await close(eve); // this grace time ends after that of the tab
        await seesOnline(ann, ["ann", "bob"]);
        await say(ann, "Still there?");
        assert.deepEqual(await lists(), [["ann", "bob"]]);
    });
    await close(ann, bob);
}

// Kills the node of the browser while messages flow. <choose> gets that node, and returns the nodes with publishers.
// The browser may get a message that only the killed node had. Then its id is ahead of the cluster, which is a gap.
async function killNodeOfPage(t, delaysMs, choose) {
    const example = await startExample(t);
    const ann = await openChat(example, "ann");
    const victim = await nodeOf(example.nodes, "ann");
    example.nodes.forEach(({ link }, i) => {
        link.delayMs = delaysMs[i];
    });
    const publishers = choose(victim, example.nodes).map((node, i, all) =>
        startPublisher(example, node, "room.lobby", `writer${i}`, 20 * all.length),
    );

    for (const { name } of publishers) await seesNumber(ann, name, 10);
    await victim.stop("SIGKILL");
    await nodeOf(example.nodes, "ann");
    for (const { name, sent } of publishers.filter(({ node }) => node !== victim))
        await seesNumber(ann, name, Math.min(sent.length + 3, KEEP));
    await Promise.all(publishers.map(({ stop }) => stop()));

    let hasUnconfirmed = false;
    for (const { name, node, sent } of publishers) {
        await seesNumber(ann, name, sent.length);
        const shown = await textsOf(ann, name);
        const unconfirmed = node === victim && shown.length > sent.length ? [String(sent.length + 1)] : [];
        assert.deepEqual(shown, [...sent, ...unconfirmed]);
        hasUnconfirmed ||= unconfirmed.length > 0;
    }
    if (!hasUnconfirmed) assert.deepEqual(await textsOf(ann, "Note"), []);
    await seesOnline(ann, ["ann"]);
    await close(ann);
}

async function removeMember(t) {
    const example = await startExample(t);
    const mod = await openChat(example, "mod");
    const eve = await openChat(example, "eve");
    await seesOnline(mod, ["eve", "mod"]);
    const oldToken = await fetchToken(example, "eve", ["room.lobby.>"]);
    const [states, lists] = [await watchStates(eve), await watchOnline(mod)];
    const removal = { method: "POST", body: JSON.stringify({ room: "lobby", member: "mod" }) };
    assert.equal((await fetch(`${example.url}/remove/eve`, removal)).status, 400, "only the moderator removes members");
    await say(eve, "@bot Buy my coins!");
    await eve.sees("I know only one answer", "#chat");

    await mod.press("Remove eve from this room");
    await mod.sees("You have removed eve", "#chat");
    for (const { url } of example.nodes)
        assert.equal(
            (await fetch(`${url}/subscribe?subject=room.lobby.>`, { headers: { Authorization: `Bearer ${oldToken}` } }))
                .status,
            401,
        );
    await say(mod, "@eve No advertising, please.");
    await eve.sees("not a member", "#chat");
    await eve.sees("No advertising", "#notifications");
    await eve.type("Message", "Let me in!");
    await eve.press("Send");
    await eve.sees("Not sent to #lobby. You may not write there.", "#say");

    await eve.page.click('[href="#design"]');
    await say(eve, "The other rooms still work.");
    assert.deepEqual(
        (await states()).map(({ text }) => text),
        ["reconnecting…", "Logged in as eve"],
    );
    assert.deepEqual(await lists(), []);
    await close(mod, eve);
}

async function hangNodeOfPage(t) {
    const example = await startExample(t);
    const ann = await openChat(example, "ann");
    const hung = await nodeOf(example.nodes, "ann"),
        other = example.nodes.find((node) => node !== hung);
    await say(ann, "before"); // the silence begins now
    process.kill(hung.pid, "SIGSTOP");
    const begun = Date.now();
    try {
        const states = await watchStates(ann);
        assert.ok((await fetchAs(example, "bob", `${other.url}/publish/room.lobby.bob`, "meanwhile")).ok);
        const { at } = await eventually(async () => (await states())[0], "the browser leaves its node");
        t.diagnostic(`left after ${at - begun} ms`);
        assert.ok(at - begun < HUNG_NODE_MS + 8000, `left after ${at - begun} ms`); // timers are late on a busy machine
        await ann.sees("meanwhile", "#chat");
        assert.deepEqual(
            [await textsOf(ann, "ann"), await textsOf(ann, "bob"), await textsOf(ann, "Note")],
            [["before"], ["meanwhile"], []],
        );
    } finally {
        process.kill(hung.pid, "SIGCONT");
    }
    await close(ann);
}

async function leaveDuringReconnect(t) {
    const example = await startExample(t);
    const port = Number(new URL(example.url).port),
        network = await startLink(t, port);
    const ann = await openChat({ url: `http://${network.address}` }, "ann");
    const bob = await openChat(example, "bob");
    await seesOnline(ann, ["ann", "bob"]);
    const hasMembers = (node, count) =>
        eventually(async () => ((await node.ask("varz")).natter.last_values?.values ?? 0) === count);
    for (const node of example.nodes) await hasMembers(node, 2);

    network.to = undefined;
    const victim = await nodeOf(example.nodes, "ann");
    await victim.stop("SIGKILL");
    await ann.sees("reconnecting", "#state");
    await close(bob);
    for (const node of example.nodes.filter((other) => other !== victim)) await hasMembers(node, 0);

    network.to = port;
    await ann.sees("Logged in as ann", "#state");
    await seesOnline(ann, ["ann"]);
    await close(ann);
}

async function loseNetwork(t, proxy) {
    const example = await startExample(t, proxy);
    const hidden = await openChat(example, "ann");
    await hidden.newTab();
    await until(() => hidden.evaluate(() => document.hidden), "the tab is hidden");
    const silenceWouldShow = pause(SILENCE_MS + GRACE_MS + 1000);
    const network = await startLink(t, Number(new URL(example.url).port));
    const phone = await openChat({ url: `http://${network.address}` }, "bob");
    await seesOnline(hidden, ["ann", "bob"]);
    const lists = await watchOnline(hidden);

    network.isBlackHole = true;
    const begun = Date.now();
    await seesOnline(hidden, ["ann"], SILENCE_MS + GRACE_MS);
    t.diagnostic(`offline after ${Date.now() - begun} ms`);
    await silenceWouldShow;
    assert.deepEqual(await lists(), [["ann"]]);
    assert.ok(await hidden.evaluate(() => document.hidden));
    await phone.sees("reconnecting", "#state");
    await close(hidden, phone);
    network.close();
}

// Asks the bot again whenever <tab> has a whole answer. Returns a function that stops, and gives the number of answers.
function keepAsking({ url }, tab) {
    let isStopped = false,
        count = 0;
    const done = (async () => {
        for (; !isStopped; count++) {
            assert.ok((await fetch(`${url}/ask/lobby`, { method: "POST" })).ok);
            await seesAnswers(tab, count + 1);
        }
        return count;
    })();
    return () => {
        isStopped = true;
        return done;
    };
}

const seesAnswers = (tab, count) =>
    eventually(
        () => tab.evaluate((count) => document.querySelectorAll(".done").length >= count, count),
        `answer ${count} is complete`,
        2 * TIMEOUT_MS,
    );

// One line with the state of the connection, and that of each answer.
const stateOf = (tab) =>
    tab.evaluate(() =>
        [...document.querySelectorAll("#state, #chat li")].map((part) => part.value || part.className).join(", "),
    );

async function reloadUpdateAndKill(t, proxy) {
    const example = await startExample(t, proxy, 10);
    const { nodes } = example;
    const ann = await openChat(example, "ann");
    const bob = await openChat(example, "bob");
    await seesOnline(bob, ["ann", "bob"]);
    const listsOfBob = await watchOnline(bob);
    const notifier = startPublisher(example, nodes[0], "notify.ann", "shop", 200);
    const stopAsking = keepAsking(example, bob);
    const stop = async (node, signal) => {
        await notifier.moveTo(nodes.find((other) => other !== node));
        await node.stop(signal);
    };

    await ann.sees("only one answer", "#chat");
    await ann.page.reload({ timeout: TIMEOUT_MS });
    await seesOnline(ann, ["ann", "bob"]);
    const listsOfAnn = await watchOnline(ann);
    for (const room of ["design", "lobby"]) {
        await ann.evaluate((room) => {
            location.hash = room;
        }, room);
        await ann.sees(room, "[aria-current=true]");
    }

    for (const node of nodes) {
        await stop(node, "SIGTERM");
        await node.startAgain(t);
    }
    for (const tab of [ann, bob]) assert.deepEqual(await textsOf(tab, "Note"), [], "an update causes no gap");

    await eventually(
        () => ann.evaluate(() => document.querySelector("[aria-busy=true]") !== null),
        "the bot writes",
    ).catch(async ({ message }) => assert.fail([message, await stateOf(ann), await stateOf(bob)].join("\n")));
    await stop(await nodeOf(nodes, "ann"), "SIGKILL");
    const graceEnds = pause(GRACE_MS + 1000);
    await nodeOf(nodes, "ann");
    const answers = await stopAsking();
    await graceEnds;
    await notifier.stop();

    await seesNumber(ann, "shop", notifier.sent.length, "#notifications");
    assert.deepEqual((await textsOf(ann, "shop", "#notifications")).reverse(), notifier.sent);
    await seesAnswers(ann, answers);
    for (const tab of [ann, bob]) assert.deepEqual(await textsOf(tab, "bot"), Array(answers).fill(ANSWER));
    for (const lists of [listsOfAnn, listsOfBob]) assert.deepEqual(await lists(), []);
    t.diagnostic(`${answers * ANSWER.split(" ").length} words and ${notifier.sent.length} notifications`);
    await close(ann, bob);
}

// These tests mostly wait, so several run side by side.
describe("the chat", { concurrency: true }, () => {
    for (const proxy of PROXIES)
        it(`${proxy}: an end user without a network is offline within 75 s, and a hidden tab stays online`, (t) =>
            loseNetwork(t, proxy));
    it("an idle browser leaves a hung node within 27 s, and misses nothing", hangNodeOfPage);

    describe("meanwhile", { concurrency: 1 }, () => {
        describe("with tokens of an hour", { concurrency: 3 }, () => {
            it("end users chat in rooms, get notifications, and see who is online", { concurrency: 1 }, chat);
            it("a moderator removes a member from one room", removeMember);
            it("an end user who leaves while the browser reconnects goes offline", leaveDuringReconnect);
            it("when its node is killed, the browser misses no message and shows none twice", (t) =>
                killNodeOfPage(t, [0, 0, 0], (victim, nodes) => [nodes.find((node) => node !== victim)]));
            it("the same with publishers at all nodes, and delays between the nodes", (t) =>
                killNodeOfPage(t, [40, 150, 300], (victim, nodes) => nodes));
        });
        describe(
            "with tokens of 10 s, through a reload, a rolling upgrade and a killed node",
            { concurrency: true },
            () => {
                for (const proxy of PROXIES)
                    it(`${proxy}: each word and notification comes once and in order, and nobody goes offline`, (t) =>
                        reloadUpdateAndKill(t, proxy));
            },
        );
    });
});
