"use strict";
// traffic: counts what a run has exercised. A seed with too little of anything proves nothing, and fails.

const { PUBLISHERS, READERS } = require("./generate.js");
const { streamsOf } = require("./checks/histories.js");
const model = require("./model.js");

// Returns { name, count, least } for each kind of traffic.
function countTraffic({ scenario, record, deployment }) {
    const { attempts, sessions, traces, audits } = record;
    const confirmed = attempts.filter(model.isConfirmed);
    const deliveries = (isWanted) =>
        sessions
            .filter(({ reader }) => isWanted(reader))
            .flatMap(({ events }) => events.filter(({ attempt }) => attempt));
    const ofStores = [
        ["retries", attempts.filter(({ twins, number }) => twins[0].number < number), 4],
        [
            "to resumable readers",
            streamsOf(record).flatMap(({ events }) => events.filter(({ attempt }) => attempt)),
            10,
        ],
        ["stored", audits.flatMap(({ entries }) => entries), 5],
        ["answers", record.answers, 1],
    ];
    const rows = [
        ["confirmed", confirmed, 100],
        ["refused", attempts.filter(model.isRefused), scenario.hasLanes ? 0 : 4], // only bad versions are certain
        ["jobs", deliveries(({ role }) => role === "worker"), 2],
        ["to groups", deliveries(({ role }) => role === "member"), 4],
        ...(scenario.hasLanes ? [["lanes", deployment.openedLanes, 2]] : ofStores),
        ["traces", traces, 1],
        ["tenants", record.usage, record.scenario.hasTenants ? 4 : 0],
        ...Object.keys(PUBLISHERS).map((name) => [
            `from ${name}`,
            confirmed.filter(({ publisher }) => publisher.protocol === name),
            1,
        ]),
        ...[...new Set([...READERS.plain, ...(scenario.hasLanes ? [] : READERS.resumable)])].map((name) => [
            `to ${name}`,
            deliveries(({ protocol }) => protocol === name),
            1,
        ]),
    ];
    return rows.map(([name, { length: count }, least]) => ({ name, count, least }));
}

module.exports = { countTraffic };
