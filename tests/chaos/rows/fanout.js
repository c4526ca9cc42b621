"use strict";
// fanout: 10,000 end users read the news with EventSource, each with a token. Each message has a new subject.

const os = require("node:os");
const { pause, until } = require("../../support/harness");
const { openStream, post } = require("../clients.js");
const { Feed } = require("../feed.js");

const READERS = Number(process.env.NATTER_READERS ?? 10_000);
const LOGINS_AT_ONCE = 250;
const BURST = 20;
const PAUSE_MS = 5000;

module.exports = async (row, site) => {
    const feed = new Feed(row, "stored messages", { hasHistory: true });
    os.setPriority(Math.min(os.getPriority() + 5, 19)); // real browsers take no CPU time from other clients
    Error.stackTraceLimit = 0; // each reconnect makes errors

    for (let i = 1; i <= READERS; i++) {
        const reader = feed.reader(row.connection());
        openStream(row, { ...site, web: site.webForFanout }, `reader${i}`, "room.news.>", reader);
        if (i % LOGINS_AT_ONCE === 0) await until(() => reader.connection.isUp, `reader ${i} is connected`);
    }

    row.repeat("posts", { everyMs: 0, burst: 1, isSerial: true }, async (isBurst) => {
        const backend = row.connection(); // any node may take a request, so only its own messages have an order
        backend.up();
        let body = "";
        const posted = pause(0).then(() => post(site, "/publish", body));
        await Promise.all(
            Array.from({ length: isBurst ? BURST : 1 }, () =>
                feed.publish(backend, (data, number) => {
                    body += `${JSON.stringify({ subject: `room.news.${number}`, data })}\n`;
                    return posted;
                }),
            ),
        ).finally(() => pause(PAUSE_MS));
    });
};
