"use strict";
// Backpressure lets a burst reach consumers that are slow for a while, without delaying a service's requests too much.
// These tests replay scenarios of compare/ against natter alone.

const assert = require("node:assert/strict");
const { it } = require("node:test");
const { programs } = require("../../support/harness");
const { runScenario } = require("./compare/runner.js");
const { namedScenario } = require("./compare/scenarios.js");

const QUIET_MS = 10_000; // a busy machine may deliver nothing for a while
const isTimed = Boolean(process.env.NATTER_TIMED);

async function assertHarmless(name) {
    const scenario = { ...namedScenario(name), shards: Number(process.env.NATTER_SHARDS ?? 1) };
    const { error, logs, closed, expected, received, services } = await runScenario(scenario, programs.node, QUIET_MS);
    const check = (isTrue, text) => assert.ok(isTrue, `${text}\n${logs.map((log) => log.slice(-2000)).join("---\n")}`);
    check(!error, error);
    check(closed === 0, `${closed} clients were closed`);
    check(expected > 0 && received === expected, `${received} of ${expected} messages arrived`);
    for (const { timeouts, requests } of isTimed ? services : [])
        check(timeouts === 0, `${timeouts} of ${requests} requests timed out`);
}

it("a burst reaches a subscriber that pauses beside a fast one", () => assertHarmless("pausing_subscriber"));

it("a burst reaches a slow leaf node through another hub", () => assertHarmless("burst_through_hub"));

// On a busy machine, these clients would not reach their rates.
if (isTimed) {
    it("a burst reaches a slow subscriber beside a fast one", () => assertHarmless("slow_beside_fast"));

    it("a burst of twenty publishers reaches a slower subscriber", () => assertHarmless("twenty_publishers"));

    it("a service answers local requests while its events saturate a leaf connection", () =>
        assertHarmless("service_events_over_leaf"));
}
