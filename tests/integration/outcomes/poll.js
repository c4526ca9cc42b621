"use strict";
// poll: like until() of the harness, but with growing intervals, because many seeds wait at once.

const { TIMEOUT_MS, pause } = require("../../support/harness");

const INTERVAL_MAX_MS = 300;

// Calls <isTrue> until it returns true. <patienceMs> may be Infinity.
async function poll(isTrue, what, patienceMs = TIMEOUT_MS) {
    const end = performance.now() + patienceMs;
    for (let intervalMs = 10; ; intervalMs = Math.min(1.5 * intervalMs, INTERVAL_MAX_MS)) {
        const isLast = performance.now() > end;
        if (await isTrue()) return;
        if (isLast) throw new Error(`still not true: ${what}`);
        await pause(intervalMs);
    }
}

module.exports = { poll };
