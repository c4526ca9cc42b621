"use strict";
// reporter: prints a line for each test in JavaScript, and ends the process when the first one fails.
//
// A failed test does not reach the code that stops its servers and clients, and these would keep Node.js running until
// the time limit. tests/tools/limit ends the processes that remain.
const fs = require("node:fs");
const { inspect } = require("node:util");

function fail(text) {
    fs.writeSync(1, `${text}\n`);
    process.exit(1);
}

module.exports = async function* report(events) {
    let passed = 0;
    let cancelled;
    for await (const { type, data } of events) {
        if (type === "test:fail") {
            const { error } = data.details;
            const text = `${inspect(error.cause ?? error, { depth: 4 })}\nFAILED: ${data.name}`;
            // If a before() fails, its tests are cancelled first, and the error comes with their suite.
            if (error.failureType === "cancelledByParent") cancelled ??= text;
            else fail(text);
        } else if (type === "test:pass" && data.skip) {
            yield `skipped: ${data.name}${data.skip === true ? "" : ` (${data.skip})`}\n`;
        } else if (type === "test:pass" && data.details.type !== "suite") {
            passed++;
            yield `ok: ${data.name} (${Math.round(data.details.duration_ms)} ms)\n`;
        } else if (type === "test:diagnostic" && !/^[a-z_]+ [\d.]+$/.test(data.message)) {
            // not the final counts
            yield `${data.message}\n`;
        }
    }
    if (cancelled) fail(cancelled);
    if (passed === 0) fail("FAILED: no test has run");
};
