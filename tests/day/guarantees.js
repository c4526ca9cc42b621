#!/usr/bin/env node
'use strict';
// guarantees.js [--write]: checks that docs/reference/guarantees.md shows what tests/day asserts, or writes it again.

const assert = require('node:assert/strict');
const fs = require('node:fs');
const path = require('node:path');
const { COLUMNS, OPEN, RECOVERY_MS, ROWS, openIn } = require('./promises.js');

const PAGE = path.join(__dirname, '../../docs/reference/guarantees.md');
const GENERATED = /(?<=<!-- written by tests\/day\/guarantees.js -->\n)[^]*(?=<!-- end -->)/;

const line = (cells) => `| ${cells.join(' | ')} |\n`;
const table = (head, rows) => `${line(head)}|${'---|'.repeat(head.length)}\n${rows.map(line).join('')}`;

function promise({ isFailure, reconnects }) {
    if (isFailure) return `right again within ${RECOVERY_MS / 1000} s`;
    return reconnects === 0 ? 'no reconnect, no loss' : `at most ${reconnects} reconnect${reconnects > 1 ? 's' : ''}`;
}

function cell(row, column) {
    const notes = openIn(row, column).map((entry) => OPEN.indexOf(entry) + 1);
    return notes.length > 0 ? `**open**: ${notes.join(', ')}` : 'holds';
}

for (const { rows, measured, cause } of OPEN)
    assert.ok(rows.every((row) => row in ROWS) && Object.keys(measured).every((column) => column in COLUMNS), `no such cell: ${cause}`);

const cells = table(['', ...Object.values(COLUMNS).map(({ title }) => title)], [
    ['**the promise**', ...Object.values(COLUMNS).map(promise)],
    ...Object.entries(ROWS).map(([row, title]) => [title, ...Object.keys(COLUMNS).map((column) => cell(row, column))]),
]);
const notes = table(['open', 'you may see', 'cause'], OPEN.map(({ measures, cause }, i) => [i + 1, measures.join(', '), cause]));
const expected = OPEN.length > 0 ? `${cells}\n${notes}` : cells;

const page = fs.readFileSync(PAGE, 'utf8');
if (process.argv[2] === '--write') fs.writeFileSync(PAGE, page.replace(GENERATED, () => expected));
else assert.equal(page.match(GENERATED)?.[0], expected, 'guarantees.md is out of date: run tests/day/guarantees.js --write');
