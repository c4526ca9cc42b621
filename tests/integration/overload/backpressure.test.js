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

const MB = 1e6;

async function assertHarmless(name, changes = {}) {
    const scenario = { ...namedScenario(name), shards: Number(process.env.NATTER_SHARDS ?? 1), ...changes };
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

it("a pausing subscriber outlasts one message from each of twelve publishers, which together exceed max_pending", () =>
    assertHarmless("pausing_subscriber", {
        messageBytes: 8 * MB,
        publishers: [{ node: 0, count: 12, bytes: 96 * MB }],
        subscribers: [{ node: 0, pauseMs: 1000 }],
    }));

// On a busy machine, these clients would not reach their rates.
if (isTimed) {
    it("a burst reaches a slow subscriber beside a fast one", () => assertHarmless("slow_beside_fast"));

    it("a burst of twenty publishers reaches a slower subscriber", () => assertHarmless("twenty_publishers"));

    // Four clients are guaranteed 26 MB/s together, and a route 100 MB/s.
    const paths = [
        ["at the same node", { topology: "single", subscribers: [{ node: 0, bytesPerSec: 40 * MB }] }],
        ["behind a route", { topology: "cluster", subscribers: [{ node: 1, bytesPerSec: 120 * MB }] }],
    ];
    for (const [where, path] of paths) {
        for (const messageBytes of [100, MB, 8 * MB]) {
            for (const shards of [1, 4]) {
                it(`a fast enough reader ${where} gets all messages of ${messageBytes} B, with ${shards} shards`, () =>
                    assertHarmless("large_messages", {
                        ...path,
                        messageBytes,
                        shards,
                        seconds: 10,
                        publishers: [{ node: 0, count: 4, bytes: 192 * MB }],
                        services: [],
                    }));
            }
        }
    }

    it("memory pressure holds twelve publishers before the separate backlogs of their readers fill the node", () => {
        const subjects = Array.from({ length: 12 }, (_, i) => `feed${10 + i}`);
        return assertHarmless("twenty_publishers", {
            maxMemoryMib: 48,
            messageBytes: 4000,
            seconds: 4,
            publishers: subjects.map((subject) => ({ node: 0, subject, bytes: 30 * MB })),
            subscribers: subjects.map((subject) => ({ node: 0, subject, bytesPerSec: 8 * MB })),
        });
    });

    it("a service answers local requests while its events saturate a leaf connection", () =>
        assertHarmless("service_events_over_leaf"));
}
