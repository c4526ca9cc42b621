#!/usr/bin/env node
"use strict";
// guarantees.js [--write]: checks that the tables in README.md show what the chaos test asserts, or regenerates them.

const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { COLUMNS, OPEN, ROWS, SLACK_MS, WAY_MS, openIn } = require("./promises.js");

const README = path.join(__dirname, "README.md");
const GENERATED = /(?<=<!-- written by tests\/chaos\/guarantees.js -->\n)[^]*(?=<!-- end -->)/;

const line = (cells) => `| ${cells.join(" | ")} |\n`;
const table = (head, rows) => `${line(head)}|${"---|".repeat(head.length)}\n${rows.map(line).join("")}`;

const seconds = (ms) => `${Math.ceil(ms / 100) / 10} s`;

// What a failure may cost a row.
function harm(row, { harms, blindDaemon, hiddenNode, listsNodes }) {
    const way = harms.length > 1 ? "across the link" : "through that node";
    if (ROWS[row].hasHistory) return `only messages ${way} may be late or cause a \`gap\``;
    if (row !== "instances") return `only traffic ${way} may be lost`;
    if (listsNodes) return "sidecars with a list of nodes stay listed";
    if (hiddenNode) return "one daemon may omit instances behind its link, but denies no service";
    return blindDaemon
        ? "only instances on the other side may be missing"
        : "only instances on that node may be missing";
}

function bound(row, column) {
    if (row === "problems")
        return column.problem
            ? `\`${column.problem}\` within ${seconds(column.namedMs)}${column.remains ? `, then \`${column.remains}\`` : ""}`
            : column.leaves
              ? "only slow consumers and their losses"
              : "empty afterwards";
    const { delayMs, hasHistory, slackMs = SLACK_MS, wayMs = WAY_MS } = ROWS[row];
    const reconnectTime = seconds(delayMs + slackMs);
    const reconnects =
        column.reconnects > 1
            ? `up to ${column.reconnects} reconnects of ${reconnectTime} each`
            : `one reconnect of ${reconnectTime}`;
    const leftAfterMs = column.leftAfterMs?.[row] ?? column.leftAfterMs?.others;
    if (leftAfterMs)
        return `leaves the node and is back within ${seconds(leftAfterMs + delayMs + slackMs)}; ${harm(row, column)}`;
    if (column.harms)
        return column.endsConnections ? `reconnects within ${reconnectTime}; ${harm(row, column)}` : harm(row, column);
    const whole = row === "instances" ? "all instances stay listed" : "no loss";
    if (column.reconnects > 0)
        return `${reconnects}; ${hasHistory || row === "instances" ? whole : "loss only while reconnecting"}`;
    return ["jobs", "instances"].includes(row) ? whole : `${whole}; delivered within ${seconds(column.wayMs ?? wayMs)}`;
}

function cell(row, column) {
    const notes = openIn(row, column).map((entry) => OPEN.indexOf(entry) + 1);
    return bound(row, COLUMNS[column]) + (notes.length > 0 ? ` (**open**: ${notes.join(", ")})` : "");
}

const tableOf = (columns) =>
    table(
        ["", ...columns.map((column) => COLUMNS[column].title)],
        Object.entries(ROWS).map(([row, { title }]) => [title, ...columns.map((column) => cell(row, column))]),
    );

for (const { rows, measured, cause } of OPEN)
    assert.ok(
        rows.every((row) => row in ROWS) && Object.keys(measured).every((column) => column in COLUMNS),
        `no such cell: ${cause}`,
    );

const cells = [false, true]
    .map((isFailure) => tableOf(Object.keys(COLUMNS).filter((name) => "harms" in COLUMNS[name] === isFailure)))
    .join("\n");
const notes = table(
    ["open", "you may see", "cause"],
    OPEN.map(({ measures, cause }, i) => [i + 1, measures.join(", "), cause]),
);
const expected = OPEN.length > 0 ? `${cells}\n${notes}` : cells;

const text = fs.readFileSync(README, "utf8");
if (process.argv[2] === "--write")
    fs.writeFileSync(
        README,
        text.replace(GENERATED, () => expected),
    );
else
    assert.equal(
        text.match(GENERATED)?.[0],
        expected,
        "tests/chaos/README.md is out of date: run tests/chaos/guarantees.js --write",
    );
