"use strict";
// soak: `tests/chaos/run --soak` repeats the events on the same servers, and checks that they do not grow.
//
// Each round has new clients, and replaces the content of the stores. It judges no cells: a normal run does that.

const fs = require("node:fs");
const { pause } = require("../support/harness");
const { NODE } = require("./platform.js");
const { COLUMNS, RECOVERY_MS } = require("./promises.js");
const { PODS } = require("./values.js");

const DURATION_MS = 60_000 * (process.env.NATTER_SOAK_MINUTES ?? 60);
const ROUNDS_MIN = 4;
const TOKEN_MS = 3_600_000;
const NEW_SUBJECTS = 100_000; // of 1 kB each, more than a store holds
const LOGGED_EVENTS = 10_000; // EVENT_LOG_EVENTS of the daemons
const GROWTH_MAX = { MiB: (before) => 2 + before / 10, descriptors: () => 10 };

function measure({ pid }) {
    const kib = fs.readFileSync(`/proc/${pid}/status`, "utf8").match(/VmRSS:\s*(\d+)/)[1];
    return { MiB: kib >> 10, descriptors: fs.readdirSync(`/proc/${pid}/fd`).length };
}

async function runRound(site, round, rows) {
    const askAll = (...args) => Promise.all(rows.map((row) => row.ask(...args)));
    const noticed = () => {};
    site.writeTokens(PODS, Date.now() + TOKEN_MS);
    await site.publishToNewSubjects(`round${round}`, NEW_SUBJECTS);
    for (const row of rows) await row.ask("connect", site.addresses, COLUMNS.partition);
    await askAll("begin");
    await askAll("announce", { begin: Date.now(), owners: {} });
    await askAll("burst");
    await site.reload();
    await site.memory();
    await site.kill(noticed, site.running(NODE).slice(-1)); // the other servers live through all rounds
    for (const event of ["hang", "partition", "link"]) {
        await site[event](noticed);
        await pause(RECOVERY_MS);
    }
}

// Compares the second half of the <samples> of a server with the highest of the first half. Returns lines of text.
function findGrowth(name, samples) {
    return Object.entries(GROWTH_MAX).flatMap(([unit, growthMax]) => {
        const values = samples.map((sample) => sample[unit]);
        const before = Math.max(...values.slice(0, values.length >> 1));
        return Math.max(...values) > before + growthMax(before)
            ? [`${name} has grown: ${values.join(", ")} ${unit}`]
            : [];
    });
}

// <forkRows> starts the processes of the rows. Returns the exit status.
module.exports = async function soak(site, forkRows, logs) {
    const rounds = [];
    try {
        await site.start();
        await site.subscribeBriefly(LOGGED_EVENTS); // an event log that is still filling looks like a leak
        console.log(`MiB and descriptors after each round, of ${site.servers.map(({ name }) => name).join(", ")}:`);
        for (const end = Date.now() + DURATION_MS; Date.now() < end || rounds.length < ROUNDS_MIN;) {
            const rows = forkRows();
            await runRound(site, rounds.length, rows).finally(() => Promise.all(rows.map((row) => row.end())));
            await pause(2 * RECOVERY_MS); // presence, wills and instances of the clients end
            rounds.push(site.servers.map(measure));
            const cells = rounds.at(-1).map(({ MiB, descriptors }) => `${MiB} / ${descriptors}`);
            console.log([`${Math.round(process.uptime())} s`, ...cells].map((text) => text.padStart(12)).join(""));
        }
        const faults = site.servers.flatMap(({ name }, i) =>
            findGrowth(
                name,
                rounds.map((round) => round[i]),
            ),
        );
        for (const { name, usedMb, limitMb } of site.memoryPeaks())
            if (usedMb > limitMb) faults.push(`${name} has used ${usedMb} MiB, more than its limit`);
        console.log(faults.map((fault) => `FAILED ${fault}`).join("\n") || "No server has grown.");
        return faults.length > 0 ? 1 : 0;
    } finally {
        await site.end(logs);
    }
};
