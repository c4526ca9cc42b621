"use strict";
// browsers: a chat with history and presence, on natter.js. Residents stay connected, while visitors come and go.

const WebSocket = require("ws");
const { pause, until } = require("../../support/harness");
const { REQUEST_TIMEOUT_MS, inTime, makeToken, noteGap, post, several } = require("../clients.js");
const { Feed } = require("../feed.js");
const { ANY_NODE, SPREAD_MS } = require("../promises.js");

const AUTHORS = 8; // `history` counts for each subject
const FIRST_TOKEN_SECONDS = 20; // of some residents, who then renew it while a node hangs
const browsers = new Map(); // by user

// Returns a class of WebSockets that note their node in <connection>. That node counts from the handshake's start on.
const watchedWebSocket = (row, connection) =>
    class extends WebSocket {
        constructor(url) {
            super(url);
            const stay = {
                node: row.column.delaysConnections ? row.column.harms[0] : ANY_NODE,
                from: Date.now(),
                to: Infinity,
            };
            connection.stays.unshift(stay);
            this.once("close", () => {
                stay.to = Math.min(stay.to, Date.now());
            });
            this.once("upgrade", ({ headers }) => {
                stay.to = Date.now();
                connection.arrive((stay.node = headers["x-node"] ?? ANY_NODE));
            });
        }
    };

// The nodes that these browsers have used. The list of members outlasts a connection.
const nodesOf = (...some) => some.flatMap(({ connection }) => connection.nodesIn(0));

// Returns a browser, with the members that it shows as <online>.
async function openBrowser(row, site, user, reader, firstTokenSeconds) {
    const { connect } = await import("../../../lib/js/natter.js");
    const { connection } = reader;
    const browser = { user, connection, online: new Set() };
    const onstate = (state) => {
        if (state === "live") connection.up();
        else if (!connection.isClosed) connection.down();
    };
    const token = () => makeToken(site, user, connection.node ? undefined : firstTokenSeconds);
    browsers.set(user, browser);
    browser.natter = connect({ url: site.web, token, onstate, WebSocket: watchedWebSocket(row, connection) });
    browser.natter.subscribe(`user.${user}.>`, ({ subject }) => row.fault("messages wrong", `${user} got ${subject}`));
    browser.natter.subscribe("room.chat.>", { ongap: () => noteGap(row, reader, user) }, ({ data }) =>
        reader.receive(data),
    );
    browser.natter.presence("online.*", { as: `online.${user}` }, (members) => {
        for (const name of browser.online) {
            if (name.startsWith("resident") && !members.has(`online.${name}`))
                row.fault("members missing", `${user} lost ${name}`, { nodes: nodesOf(browser, browsers.get(name)) });
        }
        browser.online = new Set([...members.keys()].map((subject) => subject.slice("online.".length)));
    });
    return browser;
}

// A visitor must get the whole history, and see and be seen by all residents.
async function visit(row, site, user, chat, residents) {
    const at = Date.now();
    const unread = new Set(chat.messages.filter(({ isConfirmed }) => isConfirmed));
    const browser = await openBrowser(row, site, user, {
        connection: row.connection(),
        receive: (payload) => unread.delete(chat.messages[Number(payload)]),
    });
    const unseen = () =>
        residents.filter((resident) => !browser.online.has(resident.user) || !resident.online.has(user));
    await until(
        () => unread.size === 0 && unseen().length === 0,
        "the browser has caught up",
        REQUEST_TIMEOUT_MS,
    ).catch(() => {});
    for (const node of new Set([...unread].flatMap(({ nodes }) => nodes)))
        row.fault("histories incomplete", user, { at, nodes: [node, ...nodesOf(browser)] });
    for (const resident of unseen())
        row.fault("members missing", `${user} and ${resident.user}`, { at, nodes: nodesOf(browser, resident) });
    browser.connection.isClosed = true;
    browser.connection.up(); // its last break ends here
    browser.natter.close();
}

// All visitors have left. Neither the nodes nor the residents may show one.
async function findLeftOvers(site, residents) {
    const headers = { authorization: `Bearer ${makeToken(site, "checker")}` };
    const read = async () => (await fetch(`${site.web}/subscribe?subject=online.*&until=now`, { headers })).text();
    const stored = (await several(6, read)).join().match(/visitor\d+/);
    if (stored) return { measure: "members left over", example: `a node has ${stored}` };
    await pause(SPREAD_MS);
    return residents.flatMap(({ user, online }) =>
        [...online]
            .filter((name) => name.startsWith("visitor"))
            .map((name) => ({ measure: "members left over", example: `${user} shows ${name}` })),
    );
}

module.exports = async (row, site) => {
    const chat = new Feed(row, "stored messages", { hasHistory: true });
    const residents = await several(24, (i) =>
        openBrowser(
            row,
            site,
            `resident${i}`,
            chat.reader(row.connection()),
            row.column.delaysConnections && i < 9 ? FIRST_TOKEN_SECONDS : undefined,
        ),
    );
    await until(() => residents.every(({ online }) => online.size === residents.length));

    // The backend waits for each 204, so its messages have one order, whichever node takes them.
    const backend = row.connection();
    backend.up();
    row.repeat("posts", { everyMs: 200, burst: 200, isSerial: true }, () =>
        chat.publish(backend, (body, number) =>
            inTime(post(site, `/publish/room.chat.author${number % AUTHORS}`, body)),
        ),
    );

    let visitors = 0;
    row.repeat("visits", { everyMs: 2000, burst: 5 }, () => visit(row, site, `visitor${visitors++}`, chat, residents));

    row.atEnd(() => findLeftOvers(site, residents));
};
