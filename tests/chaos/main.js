"use strict";
// main: runs the chosen rows through the chosen columns, and prints the table. Each column gets new servers and
// clients.

const { fork } = require("node:child_process");
const path = require("node:path");
const { pause } = require("../support/harness");
const { Dashboard } = require("./dashboard.js");
const { Problems } = require("./problems.js");
const { COLUMNS, RECOVERY_MS, ROWS, SPREAD_MS, openIn } = require("./promises.js");
const SABOTAGES = require("./sabotages.js");
const soak = require("./soak.js");
const VERSIONS = require("./versions.js");

const IS_HELM = process.env.NATTER_SITE === "helm";
const { Site } = require(IS_HELM ? "./helm-site.js" : "./site.js");

const LOGS = path.join(__dirname, "../../build/logs", IS_HELM ? "chaos-helm" : "chaos");
const AFTERMATH_MS = 12_000; // longer than the time that an instance has to move
const JUDGED_MS = 5000; // of traffic after the recovery from a failure
const ANSWER_TIMEOUT_MS = 600_000;

// Each row has a process, so that `fanout` does not delay the other clients. ask() calls a method of its Row.
function forkRow(name) {
    const child = fork(path.join(__dirname, "row.js"), [name], {
        execArgv: ["--min-semi-space-size=64", "--max-semi-space-size=64"],
    });
    const ended = new Promise((resolve) => child.once("exit", resolve));
    const ask = (method, ...args) =>
        new Promise((resolve, reject) => {
            ended.then(() => reject(new Error(`the row ${name} has ended before the end of ${method}()`)));
            setTimeout(() => reject(new Error(`the row ${name} hangs in ${method}()`)), ANSWER_TIMEOUT_MS).unref();
            child.once("message", resolve).send({ method, args }, () => {});
        });
    return {
        name,
        ask,
        end: () => {
            child.kill("SIGKILL");
            return ended;
        },
    };
}

// Returns the cells of one column, by row. <name> is that of a column, of a sabotage, or of a change of versions.
async function runColumn(site, name, names) {
    const variant = SABOTAGES[name] ?? VERSIONS[name];
    const column = COLUMNS[variant?.column ?? name];
    const rows = names.filter((row) => row !== "problems").map(forkRow);
    const askAll = (...args) => Promise.all(rows.map((row) => row.ask(...args)));
    const problems = new Problems(site, column);
    const noticed = () => problems.expectFailure();
    const dashboard = name === "upgrade" && !IS_HELM ? new Dashboard() : null;
    try {
        await site.start(variant?.firstVersion, column);
        await dashboard?.start();
        let expiry;
        for (const row of rows) {
            // one after another, so that the proxy gives each node some clients of each row
            if (column.expiresTokens && ROWS[row.name].hasPods) expiry ??= site.expireTokens?.();
            await row.ask("connect", site.addresses, column);
        }
        await pause(SPREAD_MS);
        const oldHistories = column.replacesNodes && !IS_HELM ? await site.readOldHistories() : null;
        await askAll("begin");

        const [queues] = Object.values(await site.askDaemons("queues"));
        const event = {
            begin: Date.now(),
            owners: Object.fromEntries(queues.map(({ subject, owner }) => [subject, owner])),
        };
        if (!IS_HELM) problems.watch(); // kubectl is too slow for that
        await askAll("announce", event);
        await Promise.all([
            expiry,
            variant?.event(site, noticed) ?? (name === "burst" ? askAll("burst") : site[name](noticed)),
        ]);
        event.end = Date.now();
        await pause(column.harms ? RECOVERY_MS + JUDGED_MS : AFTERMATH_MS);
        if (column.starvesNodes) event.skips = site.confirmationSkips();
        const [cells] = await Promise.all([askAll("finish", event), problems.expectNone()]);
        if (oldHistories) await problems.expectOldHistory(oldHistories);
        await dashboard?.check(problems.cell, names);
        console.log(
            `  The event began at ${new Date(event.begin).toISOString()}, and took ${Math.round((event.end - event.begin) / 1000)} s.`,
        );
        return {
            ...Object.fromEntries(rows.map((row, i) => [row.name, cells[i]])),
            problems: structuredClone(problems.cell),
        };
    } finally {
        problems.isStopped = true;
        await Promise.all([site.end(path.join(LOGS, name)), dashboard?.end(), ...rows.map((row) => row.end())]);
    }
}

const figures = (counts) =>
    Object.entries(counts)
        .map(([name, count]) => `${name} ${count}`)
        .join(", ");

// Prints the figures of a cell. Returns its entry in the table, and its lines for the summary.
function judge(row, column, { traffic, allowed, broken, examples, seconds }) {
    const open = [...new Set(openIn(row, column).flatMap((entry) => entry.measures))];
    const failed = Object.keys(broken).filter((measure) => !open.includes(measure));
    const verdict = failed.length > 0 ? "FAILED" : open.length > 0 ? "OPEN" : "passed";
    console.log(`  ${row.padEnd(10)}${verdict.padEnd(8)}${figures(traffic)}`);
    if (figures(allowed)) console.log(`${" ".repeat(20)}within the promise: ${figures(allowed)}`);
    for (const measure in broken) console.log(`${" ".repeat(20)}${measure} ${broken[measure]}: ${examples[measure]}`);

    const lines = failed.map(
        (measure) => `FAILED ${row}/${column}: ${measure} ${broken[measure]}: ${examples[measure]}`,
    );
    if (open.length > 0)
        lines.push(`OPEN ${row}/${column}: ${open.map((name) => `${name} ${broken[name] ?? 0}`).join(", ")}`);
    return { entry: seconds ? `${verdict} ${seconds} s` : verdict, lines };
}

async function main(words) {
    if (words.join() === "--soak")
        return soak(
            new Site(),
            () =>
                Object.keys(ROWS)
                    .filter((row) => row !== "problems")
                    .map(forkRow),
            path.join(LOGS, "soak"),
        );
    const isSabotage = words[0] === "--sabotage" && Boolean(words.shift());
    const events = isSabotage ? SABOTAGES : process.env.NATTER_OLDER ? VERSIONS : COLUMNS;
    const [rows, columns] = [Object.keys(ROWS), Site.columns ?? Object.keys(events)];
    if (!words.every((word) => rows.includes(word) || columns.includes(word))) {
        console.error(
            `usage: tests/chaos/run [--sabotage | --from COMMIT] [ROW | COLUMN]... | --soak\n  rows: ${rows.join(" ")}` +
                `\n  columns: ${columns.join(" ")}`,
        );
        return 2;
    }
    const chosen = (all) => all.filter((name) => words.includes(name) || !words.some((word) => all.includes(word)));
    const table = { "": chosen(columns) };
    const summary = [];
    for (const [i, column] of chosen(columns).entries()) {
        console.log(
            `[${i + 1}/${chosen(columns).length}] ${events[column].title} (after ${Math.round(process.uptime())} s)`,
        );
        for (const [row, cell] of Object.entries(await runColumn(new Site(), column, chosen(rows)))) {
            const { entry, lines } = judge(row, events[column].column ?? column, cell);
            (table[row] ??= []).push(entry);
            summary.push(...lines);
        }
    }
    console.log(
        `\nAfter ${Math.round(process.uptime())} s. A cell shows the seconds from the end of its event until all was well.`,
    );
    for (const row in table)
        console.log(
            [row, ...table[row]]
                .map((text) => text.padEnd(14))
                .join("")
                .trimEnd(),
        );
    if (isSabotage) {
        const unnoticed = Object.values(table)
            .slice(1)
            .flat()
            .filter((entry) => !entry.startsWith("FAILED")).length;
        console.log(
            unnoticed > 0 ? `${unnoticed} cells have not noticed their sabotage.` : "Each cell has failed, as it must.",
        );
        return unnoticed > 0 ? 1 : 0;
    }
    for (const line of summary.sort().reverse()) console.log(line);
    return summary.some((line) => line.startsWith("FAILED")) ? 1 : 0;
}

main(process.argv.slice(2)).then((status) => {
    process.exitCode = status;
});
