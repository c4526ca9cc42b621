"use strict";
// sabotages: events that are worse than their column says. They test the judge: each row must fail in each of them.

const { pause } = require("../support/harness");
const { NODE } = require("./platform.js");

const OUTAGE_MS = 5000;
const LONGER_MS = 40_000; // `fanout` has few messages, and each may take 20 s

module.exports = {
    "kill-all": {
        column: "kill",
        title: "all three nodes are killed in place of one",
        event: (site, noticed) => site.kill(noticed, site.running(NODE)),
    },
    outage: {
        column: "upgrade",
        title: `an upgrade leaves no node for ${OUTAGE_MS / 1000} s`,
        async event(site) {
            const old = site.running(NODE);
            await Promise.all(old.map((node) => node.kill("SIGINT"))); // an orderly end, but without a drain
            await Promise.all(old.map((node) => site.remove(node)));
            await pause(OUTAGE_MS);
            await Promise.all(old.map(() => site.add(NODE)));
        },
    },
    spread: {
        column: "hang",
        title: "while one node hangs, another loses its links for a minute",
        async event(site, noticed) {
            const second = site.running(NODE)[1];
            await site.platform.cut(
                [second],
                site.servers.filter((server) => server !== second),
            );
            await site.hang(noticed);
            await pause(LONGER_MS);
            await site.platform.heal();
        },
    },
};
