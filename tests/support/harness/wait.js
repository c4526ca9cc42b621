"use strict";
// wait: waits for conditions, with a time limit.

const assert = require("node:assert/strict");

const TIMEOUT_MS = 45_000;
const POLL_INTERVAL_MS = 10;

const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

// Calls <isTrue> until it returns a true value, and returns that value.
async function until(isTrue, what = String(isTrue), timeout = TIMEOUT_MS) {
    let last;
    for (const end = Date.now() + timeout; Date.now() < end; await pause(POLL_INTERVAL_MS)) {
        try {
            const result = await isTrue();
            if (result) return result;
            last = undefined;
        } catch (error) {
            last = error;
        }
    }
    throw new Error(`still not true after ${timeout} ms: ${what}`, { cause: last });
}

// Use this for every upper limit on a duration. It checks only if tests/tools/timed runs the test, alone on an idle
// machine.
function assertInTime(tookMs, maxMs, what = "it") {
    if (process.env.NATTER_TIMED) assert.ok(tookMs <= maxMs, `${what} took ${tookMs} ms; the limit is ${maxMs} ms`);
}

module.exports = { TIMEOUT_MS, assertInTime, pause, until };
