"use strict";
// tenants: the usage of each tenant is what the test has seen, and a small tenant loses nothing to a large one. In a
// scenario with tenants, the key of a message names its tenant.

const model = require("../model.js");
const { SIZES, TIGHT_STORE_BYTES } = require("../config.js");
const { finding } = require("./finding.js");
const { dueAt, placeOf, valuesOf } = require("./stores.js");

const STORED_BYTES_MAX = 600; // of a message with its headers, subject and id, besides the padding of its size

const sum = (rows, figure) => rows.reduce((total, row) => total + row[figure], 0);
const rowsOf = ({ usage }, tenant) => usage.filter((row) => row.tenant === tenant);

// A node that restarts forgets its counters, and clients resend after a delay. A leaf node counts for itself.
function* messagesAreCounted(record) {
    if (!record.scenario.hasTenants || record.rounds.some(({ fault, isSlow }) => fault || isSlow)) return;
    for (const [tenant, attempts] of Map.groupBy(record.attempts, ({ key }) => key)) {
        const isCertain = (attempt) =>
            model.isConfirmed(attempt) && model.mayTakeEffect(attempt) && !model.isAtLeaf(attempt);
        const isPossible = (attempt) =>
            !attempt.isTrace &&
            model.REFUSALS.publish_denied(attempt) !== "certainly" &&
            !model.REFUSALS.too_large(attempt);
        const [least, most] = [attempts.filter(isCertain).length, attempts.filter(isPossible).length];
        const count = sum(rowsOf(record, tenant), "msgs");
        if (count < least || count > most)
            yield finding("a tenant's messages are miscounted", `${tenant} has ${count}, and not ${least} to ${most}`);
    }
}

function* storedMessagesAreCounted(record) {
    const audits = record.scenario.hasTenants ? record.audits.filter((audit) => !model.isAtLeaf(audit)) : [];
    for (const [node, ofNode] of Map.groupBy(audits, ({ server }) => server.name)) {
        const stored = ofNode.flatMap(({ entries }) => entries);
        // The tenant without a name has the streamed answers, which no audit reads.
        for (const { tenant, stored_msgs: count } of record.usage.filter((row) => row.node === node && row.tenant)) {
            const { length } = stored.filter(({ key }) => key === tenant);
            if (count !== length)
                yield finding(
                    "a tenant's stored messages are miscounted",
                    `${tenant} has ${count} of ${length} at ${node}`,
                );
        }
    }
}

function* jobsAreCounted({ scenario, usage, queues }) {
    const expected = {
        waiting_jobs: sum(queues, "depth"),
        refused_jobs: sum(
            queues.map(({ lost_by_reason: lost }) => ({ work_queue_full: 0, ...lost })),
            "work_queue_full",
        ),
    };
    for (const [figure, count] of scenario.hasTenants ? Object.entries(expected) : []) {
        if (sum(usage, figure) !== count)
            yield finding("the jobs of tenants are miscounted", `${figure} is ${sum(usage, figure)}, and not ${count}`);
    }
}

// Returns the attempts that a tight store must still have as values: the only one of a tenant, below its equal share.
function protectedAt(record, audit) {
    const { store } = audit.channel;
    if (!record.scenario.hasTenants || !store.isTight || store.isUneven || store.kind === "presence") return [];
    const tenants = Map.groupBy(
        record.attempts.filter(({ channel }) => channel === audit.channel),
        ({ key }) => key,
    );
    const isSmall = ({ key, size }) =>
        tenants.get(key).length === 1 && (STORED_BYTES_MAX + SIZES[size]) * tenants.size <= TIGHT_STORE_BYTES;
    return model.isAtLeaf(audit) ? [] : dueAt(record, audit).filter((one) => one.destination && isSmall(one));
}

function* smallTenantsKeepTheirValues(record) {
    for (const audit of record.audits) {
        for (const attempt of protectedAt(record, audit).filter(({ destination }) => !valuesOf(audit).has(destination)))
            yield finding("a tenant below its share has lost a value", `${placeOf(audit)} lacks`, attempt);
    }
}

module.exports = {
    ofState: [messagesAreCounted, storedMessagesAreCounted, jobsAreCounted, smallTenantsKeepTheirValues],
};
