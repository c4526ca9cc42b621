'use strict';
// known: the one list of deliberate differences from nats-server.
//
// Each entry quotes its <line> in docs/reference/differences.md, and has one of these functions:
//
//   omits(part, setup)           tells whether a rule or a step causes the difference. Both runs then leave it out.
//   explains(difference, setup)  tells whether an observation differs for this reason. See compare.js.
//
// Keep entries narrow: everything that they match is not compared.

const fs = require('node:fs');
const path = require('node:path');
const { pruned } = require('./setup');

const PAGE = path.join(__dirname, '../../docs/reference/differences.md');

const KNOWN = [
];

function withoutKnownCauses(setup) {
    const isKept = (part) => !KNOWN.some((entry) => entry.omits?.(part, setup));
    return pruned({ ...setup, rules: setup.rules.filter(isKept), steps: setup.steps.filter(isKept) });
}

const isKnown = (difference, setup) => KNOWN.some((entry) => entry.explains?.(difference, setup));

// Returns the lines of the entries that the page does not have.
function undocumented(page = fs.readFileSync(PAGE, 'utf8')) {
    const text = page.replace(/\s+/g, ' ');
    return KNOWN.map((entry) => entry.line).filter((line) => !text.includes(line));
}

module.exports = { withoutKnownCauses, isKnown, undocumented };
