#!/usr/bin/env node
'use strict';
// guarantees.js [--write]: checks that docs/reference/guarantees.md shows what tests/chaos asserts, or writes it again.

const assert = require('node:assert/strict');
const fs = require('node:fs');
const path = require('node:path');
const { COLUMNS, OPEN, ROWS, SLACK_MS, WAY_MS, openIn } = require('./promises.js');

const PAGE = path.join(__dirname, '../../docs/reference/guarantees.md');
const GENERATED = /(?<=<!-- written by tests\/day\/guarantees.js -->\n)[^]*(?=<!-- end -->)/;

const line = (cells) => `| ${cells.join(' | ')} |\n`;
const table = (head, rows) => `${line(head)}|${'---|'.repeat(head.length)}\n${rows.map(line).join('')}`;

const seconds = (ms) => `${Math.ceil(ms / 100) / 10} s`;

// What a failure may cost a row.
function harm(row, { harms, blindDaemon, listsNodes }) {
    const way = harms.length > 1 ? 'across the link' : 'through that node';
    if (ROWS[row].isKept) return `delay or \`gap\` only ${way}`;
    if (row !== 'instances') return `loss only ${way}`;
    if (listsNodes) return 'no sidecar with a list of nodes missing';
    if (harms.length > 1) return 'none missing';
    return blindDaemon ? 'only those of the other side missing' : 'only those of that node missing';
}

function bound(row, column) {
    if (row === 'problems') return column.problem ? `\`${column.problem}\` within ${seconds(column.namedMs)}${column.remains ? `, then \`${column.remains}\`` : ''}` : column.leaves ? 'only slow consumers and their losses' : 'empty afterwards';
    const { delayMs, isKept, slackMs = SLACK_MS, wayMs = WAY_MS } = ROWS[row];
    const away = `away ${seconds(delayMs + slackMs)}`;
    if (column.harms) return column.endsConnections ? `${away}; ${harm(row, column)}` : harm(row, column);
    const whole = row === 'instances' ? 'none missing' : 'no loss';
    if (column.reconnects > 0) return `${column.reconnects} × ${away}; ${isKept || row === 'instances' ? whole : 'loss only then'}`;
    return ['jobs', 'instances'].includes(row) ? whole : `${whole}; delay ${seconds(column.wayMs ?? wayMs)}`;
}

function cell(row, column) {
    const notes = openIn(row, column).map((entry) => OPEN.indexOf(entry) + 1);
    return bound(row, COLUMNS[column]) + (notes.length > 0 ? ` (**open**: ${notes.join(', ')})` : '');
}

const tableOf = (columns) => table(['', ...columns.map((column) => COLUMNS[column].title)],
    Object.entries(ROWS).map(([row, { title }]) => [title, ...columns.map((column) => cell(row, column))]));

for (const { rows, measured, cause } of OPEN)
    assert.ok(rows.every((row) => row in ROWS) && Object.keys(measured).every((column) => column in COLUMNS), `no such cell: ${cause}`);

const cells = [false, true].map((isFailure) => tableOf(Object.keys(COLUMNS).filter((name) => 'harms' in COLUMNS[name] === isFailure))).join('\n');
const notes = table(['open', 'you may see', 'cause'], OPEN.map(({ measures, cause }, i) => [i + 1, measures.join(', '), cause]));
const expected = OPEN.length > 0 ? `${cells}\n${notes}` : cells;

const page = fs.readFileSync(PAGE, 'utf8');
if (process.argv[2] === '--write') fs.writeFileSync(PAGE, page.replace(GENERATED, () => expected));
else assert.equal(page.match(GENERATED)?.[0], expected, 'guarantees.md is out of date: run tests/chaos/guarantees.js --write');
