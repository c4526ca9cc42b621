'use strict';
// tools: runs command-line programs, and reads their output. They end with the test <t>.

const assert = require('node:assert/strict');
const { once } = require('node:events');
const { until } = require('../support.js');
const { spawnChild } = require('./backplane.js');

// The program's <output> has both stdout and stderr.
function start(t, ...command) {
    const child = Object.assign(spawnChild(...command), { output: '' });
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (data) => { child.output += data; });
    t.after(() => child.kill('SIGKILL'));
    return child;
}

async function outputOf(t, ...command) {
    const child = start(t, ...command);
    await once(child, 'close');
    return child.output;
}

const untilItPrints = (child, text) => until(() => child.output.includes(text))
    .catch(() => assert.fail(`${JSON.stringify(text)} is not in ${JSON.stringify(child.output)}`));

module.exports = { outputOf, start, untilItPrints };
