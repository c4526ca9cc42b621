"use strict";
// traffic: counts what a run has exercised. A seed with too little of anything proves nothing, and fails.

const { PUBLISHERS, READERS } = require("./generate.js");
const { streamsOf } = require("./checks/histories.js");
const model = require("./model.js");

// Returns { name, count, least } for each kind of traffic.
function countTraffic(record) {
    const { attempts, sessions, traces, audits } = record;
    const confirmed = attempts.filter(model.isConfirmed);
    const deliveries = (isWanted) =>
        sessions
            .filter(({ reader }) => isWanted(reader))
            .flatMap(({ events }) => events.filter(({ attempt }) => attempt));
    const rows = [
        ["confirmed", confirmed, 100],
        ["refused", attempts.filter(model.isRefused), 4],
        ["retries", attempts.filter(({ twins, number }) => twins[0].number < number), 4],
        ["jobs", deliveries(({ role }) => role === "worker"), 2],
        ["to groups", deliveries(({ role }) => role === "member"), 4],
        [
            "to resumable readers",
            streamsOf(record).flatMap(({ events }) => events.filter(({ attempt }) => attempt)),
            10,
        ],
        ["stored", audits.flatMap(({ entries }) => entries), 5],
        ["traces", traces, 1],
        ...Object.keys(PUBLISHERS).map((name) => [
            `from ${name}`,
            confirmed.filter(({ publisher }) => publisher.protocol === name),
            1,
        ]),
        ...[...new Set([...READERS.plain, ...READERS.resumable])].map((name) => [
            `to ${name}`,
            deliveries(({ protocol }) => protocol === name),
            1,
        ]),
    ];
    return rows.map(([name, { length: count }, least]) => ({ name, count, least }));
}

module.exports = { countTraffic };
