"use strict";
// malicious: one end user attacks backends and other end users, who all share an account.

const net = require("node:net");
const { connectLine } = require("../../support/harness");
const { REQUEST_TIMEOUT_MS, connectNats, inTime, makeToken, openStream, several } = require("../clients.js");
const { Feed } = require("../feed.js");

const FORGED = 'NATS/1.0\r\nNats-Request-Info: {"user":"ann"}\r\n\r\n';
const SUBSCRIPTIONS = 100_000;
const ATTACKS = [
    `PUB room.support.eve _INBOX._user.eve.${"\xff".repeat(1500)} 0\r\n\r\n`,
    `HPUB room.support.eve ${FORGED.length} ${FORGED.length}\r\n${FORGED}\r\n`,
    Array.from({ length: SUBSCRIPTIONS }, (_, i) => `SUB user.eve.a ${i}\r\n`).join(""),
];

// Returns a socket that ends after a while. A node that stops may end it earlier.
function attack(site, endUser, text) {
    const socket = net.connect(...site.nats.split(":").reverse()).on("error", () => {});
    socket.write(`${connectLine({ headers: true, auth_token: makeToken(site, endUser) })}${text}PING\r\n`, "latin1");
    setTimeout(() => socket.destroy(), REQUEST_TIMEOUT_MS / 2);
    return socket;
}

module.exports = async (row, site) => {
    const feed = new Feed(row, "stored messages", { hasHistory: true });
    await several(3, () => openStream(row, site, "ann", "user.ann.>", feed.reader(row.connection())));

    await several(3, async (i) => {
        const backend = await connectNats(row, site);
        backend.subscribe("room.support.*", {
            callback: (_, message) => {
                row.fault("attacks delivered", `${message.data.length} bytes`);
                message.respond();
            },
        });
        row.repeat("publishes", { everyMs: 600, burst: 33 }, (isBurst) =>
            feed.publish(backend.connection, (payload) => {
                backend.publish("user.eve.a", payload);
                backend.publish("user.sleeper.a", Buffer.alloc(isBurst ? 100_000 : 10_000));
                backend.publish(`user.ann.${i}`, payload);
                return inTime(backend.flush());
            }),
        );
    });

    row.repeat("attacks", { everyMs: REQUEST_TIMEOUT_MS / 2 }, async () => {
        attack(site, "sleeper", "SUB user.sleeper.> 1\r\n"); // it never reads
        fetch(`${site.web}/publish/room.support.eve`, {
            method: "POST",
            body: "x".repeat(1e6),
            headers: { cookie: `token=${makeToken(site, "eve")}` },
        })
            .then((response) => response.text())
            .catch(() => {}); // the node may close before it has read all
        for (const text of ATTACKS) attack(site, "eve", text).resume();
    });
};
