"use strict";
// The JavaScript client, EventSource and the web UI's login in other browsers than Chromium.

const assert = require("node:assert/strict");
const { test } = require("node:test");
const { Cluster, OPERATOR, pause, startNode, until } = require("../../support/harness");
const { tokenEntry, tokenOf } = require("../../support/js/tokens");
const { startLink } = require("./chat_example");
const { ENGINES } = require("./engines");

const TOKEN_SECONDS = 6;
const CONFIG = `last_value: [ { subject: "news.>", history: 100 } ]
    authorization { timeout: 45, tokens: [ ${tokenEntry('permissions { subscribe: "news.>", publish: "news.>" }')} ] }`;

const eventually = (tab, body, ...args) =>
    until(async () => (await tab.evaluate(body, ...args)) || pause(100), `${body} ${args}`);

async function seesMessages(tab, expected) {
    await eventually(tab, (last) => window.messages.includes(last), expected.at(-1));
    assert.deepEqual(await tab.evaluate(() => window.messages), expected);
}

// Shows a document of the node's origin, through a link that the test can cut.
async function openAtNode(t, tab) {
    const websocket = "no_tls: true, http: true, token_cookie: token";
    const node = await startNode(CONFIG, websocket, { killAfter: t });
    const link = await startLink(t, node.websocketPort);
    await tab.goTo(`http://${link.address}/natter.js`);
    await tab.evaluate(() => {
        window.messages = [];
    });
    async function publish(subject, body) {
        const url = `http://127.0.0.1:${node.websocketPort}/publish/${subject}`;
        const headers = { authorization: `Bearer ${tokenOf("desk")}` };
        assert.ok((await fetch(url, { method: "POST", headers, body })).ok);
    }
    async function publishOffline(subject, body) {
        link.to = 0;
        link.cut();
        await publish(subject, body);
        link.to = node.websocketPort;
    }
    return { publish, publishOffline };
}

// Connects with short-lived tokens: the next one that is still valid, of a list that lasts for the whole test.
async function connectClient(tab) {
    const now = Math.floor(Date.now() / 1000);
    const tokens = Array.from({ length: 300 }, (_, i) => tokenOf("ann", { exp: now + i + TOKEN_SECONDS }));
    await tab.evaluate(
        async (tokens, now) => {
            const { connect } = await import("/natter.js");
            Object.assign(window, { states: [], tokenTimes: [] });
            window.natter = connect({
                token() {
                    window.tokenTimes.push(Date.now());
                    return tokens[Math.floor(Date.now() / 1000) - now];
                },
                onstate: (state) => window.states.push(state),
            });
            window.natter.subscribe("news.>", ({ data }) => window.messages.push(data));
        },
        tokens,
        now,
    );
    await eventually(tab, () => window.natter.state === "live");
}

const outlivesToken = async (tab) => {
    const since = Date.now();
    await eventually(tab, (end) => window.tokenTimes.at(-1) > end, since + TOKEN_SECONDS * 1000);
};

async function client(t, tab) {
    const { publish, publishOffline } = await openAtNode(t, tab);
    await connectClient(tab);
    await tab.evaluate(() => window.natter.publish("news.a", "one: grüß"));
    await publishOffline("news.a", "two");
    await seesMessages(tab, ["one: grüß", "two"]);
    assert.ok((await tab.evaluate(() => window.states)).includes("reconnecting"));
    await outlivesToken(tab);
    await publish("news.a", "three");
    await seesMessages(tab, ["one: grüß", "two", "three"]);
}

async function hiddenClient(t, tab) {
    const { publishOffline } = await openAtNode(t, tab);
    await connectClient(tab);
    await tab.behindAnother(async () => {
        await eventually(tab, () => document.hidden);
        await outlivesToken(tab);
        await publishOffline("news.a", "hidden");
        await seesMessages(tab, ["hidden"]);
        assert.ok(await tab.evaluate(() => document.hidden));
    });
}

async function eventSource(t, tab) {
    const { publish, publishOffline } = await openAtNode(t, tab);
    await publish("news.a", "stored");
    await tab.evaluate((token) => {
        document.cookie = `token=${token}`;
        window.source = new EventSource("/subscribe?subject=news.>");
        window.source.onmessage = ({ data }) => window.messages.push(JSON.parse(data).data);
    }, tokenOf("ann"));
    await seesMessages(tab, ["stored"]);
    await publishOffline("news.a", "missed");
    await seesMessages(tab, ["stored", "missed"]);
}

async function webUi(t, tab) {
    const cluster = new Cluster();
    t.after(() => cluster.end());
    const daemon = await cluster.daemon();
    await cluster.node({ name: "n1" });
    const sees = (selector, text) =>
        eventually(
            tab,
            (selector, text) => document.querySelector(selector)?.textContent.includes(text),
            selector,
            text,
        );
    async function press(text) {
        await eventually(
            tab,
            (text) => {
                const button = [...document.querySelectorAll("button")].findLast((one) => one.textContent === text);
                setTimeout(() => button?.click()); // it may leave the page
                return button !== undefined;
            },
            text,
        );
    }
    await tab.goTo(`${daemon.url}/ui/#/nodes`);
    await sees(".user", "guest");
    await sees("tbody", "n1");
    await tab.answerLogin(...OPERATOR.split(":"), () => press("Log in"));
    await sees(".user", "admin");
    await press("Drain…");
    await press("Drain");
    await sees("tbody", "empty: safe to stop");
    await tab.evaluate(() => {
        window.isOld = true;
    });
    await press("Log out");
    await eventually(tab, () => !window.isOld && document.querySelector(".user")?.textContent === "guest");
}

for (const [name, { open, skip }] of Object.entries(ENGINES)) {
    test(name, { skip }, async (t) => {
        const tab = await open(t);
        await t.test("natter.js catches up after a reconnect, and refreshes its token", (t) => client(t, tab));
        await t.test("natter.js does the same in a hidden tab", (t) => hiddenClient(t, tab));
        await t.test("EventSource logs in with a cookie, and catches up after a reconnect", (t) => eventSource(t, tab));
        await t.test("an operator logs in to the web UI, drains a node, and logs out", (t) => webUi(t, tab));
    });
}
