"use strict";
// stores: pages, values and counts have what was confirmed, and the nodes come to agree.
//
// An audit is a read after the round, which is repeated until it is right. Any other read races with the publishers.

const model = require("../model.js");
const { finding } = require("./finding.js");
const { checkOrder, nameOf, sessionsOf } = require("./subscribers.js");

const WAITS_FOR_STORE = ["http", "acknowledged", "javascript", "javascript_backend"];

const placeOf = ({ channel, server }) => `${channel.name} at ${server.name}`;
const valuesOf = ({ entries }) => new Map(entries.map((attempt) => [attempt.destination, attempt]));

// Whether nothing but a newer message removes a subject's value.
const keepsValues = ({ channel: { store } }) => !store.isTight && !store.isUneven && store.kind !== "presence";

// Returns the confirmed attempts that the store must have had at the time of a read.
function dueAt(record, read) {
    const isVisible = (attempt) =>
        record.audits.includes(read) ||
        attempt.round.index < read.round.index ||
        (attempt.server === read.server &&
            attempt.answeredAt < read.startedAt &&
            WAITS_FOR_STORE.includes(attempt.publisher.protocol));
    const arrives = (attempt) =>
        model.isAtLeaf(attempt) === model.isAtLeaf(read)
            ? model.survives(attempt)
            : model.isPathIntact(attempt, read.server);
    return record.attempts.filter(
        (attempt) =>
            attempt.channel === read.channel &&
            model.isConfirmed(attempt) &&
            !model.mustBeRefused(attempt) &&
            isVisible(attempt) &&
            model.possibleOriginals(attempt).every(arrives),
    );
}

// Whether a confirmed attempt has replaced its subject's value, if only for a moment.
const hasBeenValue = (record, attempt) =>
    model.wasAccepted(attempt) || (attempt.twins.length === 1 && !model.mayBeOutdated(record, attempt));

function isOlder(record, value, attempt) {
    if (model.isVersioned(attempt.channel)) return value.version < attempt.version;
    return value.round.index < attempt.round.index || model.precedes(record, value, attempt);
}

function* checkContent(record, read) {
    if (!keepsValues(read)) return;
    const [due, values] = [dueAt(record, read), valuesOf(read)];
    // If two nodes have accepted an id at once, the other side of a leaf connection ignores one of the copies.
    const mayBeIgnored = (attempt) =>
        model.isAtLeaf(attempt) !== model.isAtLeaf(read) && attempt.twins.filter(model.wasAccepted).length > 1;
    const written = due.filter(
        (attempt) => attempt.destination && hasBeenValue(record, attempt) && !mayBeIgnored(attempt),
    );
    if (model.isWholeHistory(read.channel)) {
        for (const attempt of due.filter(({ twins }) => !twins.some((twin) => read.entries.includes(twin))))
            yield finding("a history lacks a confirmed message", `the pages of ${placeOf(read)} lack`, attempt);
    } else {
        for (const attempt of written) {
            const value = values.get(attempt.destination);
            if (!value) yield finding("a confirmed value is missing", `${placeOf(read)} lacks`, attempt);
            else if (isOlder(record, value, attempt))
                yield finding("a value is stale", `${placeOf(read)} has the first of`, value, attempt);
        }
    }
    const least = new Set(written.map(({ destination }) => destination)).size;
    if (read.count < least)
        yield finding("a count lacks a confirmed value", `${placeOf(read)} counts ${read.count} of ${least}`);
}

function* readsHaveConfirmedMessages(record) {
    for (const read of record.reads.filter(({ round }) => round === record.rounds.at(-1))) {
        if (model.isWholeHistory(read.channel) || read.channel.store.kind !== "history")
            yield* checkContent(record, read);
    }
}

function* auditsHaveConfirmedMessages(record) {
    for (const audit of record.audits) yield* checkContent(record, audit);
}

function* pagesAreInOrderAndDoNotOverlap(record) {
    for (const read of [...record.reads.filter(({ round }) => round === record.rounds.at(-1)), ...record.audits]) {
        if (read.channel.store.kind !== "history") continue;
        for (const attempt of read.entries.filter((attempt, i) => read.entries.indexOf(attempt) < i))
            yield finding("pages overlap", `the pages of ${placeOf(read)} have twice`, attempt);
        yield* checkOrder(record, read.entries, `the history ${placeOf(read)}`);
    }
}

function* nodesAgree({ audits }) {
    const inCluster = audits.filter((audit) => keepsValues(audit) && !model.isAtLeaf(audit));
    const contentOf = (audit) =>
        new Set(model.isWholeHistory(audit.channel) ? audit.entries : valuesOf(audit).values());
    for (const [first, ...others] of Map.groupBy(inCluster, ({ channel }) => channel).values()) {
        for (const other of others) {
            const difference = contentOf(first).symmetricDifference(contentOf(other));
            if (difference.size > 0)
                yield finding(
                    "the stores of two nodes differ",
                    `${placeOf(first)} and ${other.server.name} differ in`,
                    ...difference,
                );
        }
    }
}

// A watcher can be two seconds late, so the test waits for it only after the last round.
function* countsMatchValues(record) {
    const isOver = record.rounds.length === record.scenario.rounds.length;
    for (const audit of record.audits.filter(({ channel }) => !channel.store.isUneven)) {
        const { size } = valuesOf(audit);
        // A tight history can lose a subject's value, and keep its older messages.
        const mayLackValues = audit.channel.store.kind === "history" && audit.channel.store.isTight;
        if (mayLackValues ? audit.count > size : audit.count !== size)
            yield finding("a count is wrong", `${placeOf(audit)} counts ${audit.count} of ${size}`);
        for (const watcher of isOver ? sessionsOf(record, "counter") : []) {
            const isAlike =
                !watcher.lastRound && watcher.server === audit.server && watcher.reader.channel === audit.channel.name;
            if (isAlike && watcher.count !== audit.count)
                yield finding(
                    "a watched count is wrong",
                    `${nameOf(watcher)} counts ${watcher.count} of ${audit.count}`,
                );
        }
    }
}

// A POST holds no value. The CLI closes its connection after each message, and natter.js without subscriptions soon.
function* presenceFollowsConnections(record) {
    const isConnected = ({ connection, publisher }) =>
        !connection.isClosed && !["http", "cli", "javascript_backend"].includes(publisher.protocol);
    const lastFault = record.rounds.findLastIndex(({ fault }) => fault);
    for (const audit of record.audits.filter(
        (audit) => audit.channel.store.kind === "presence" && !model.isAtLeaf(audit),
    )) {
        const values = valuesOf(audit);
        const holds = record.attempts.filter(
            (attempt) => attempt.channel === audit.channel && model.mayTakeEffect(attempt) && isConnected(attempt),
        );
        for (const hold of holds.filter(({ destination }) => !values.has(destination))) {
            if (
                model.isConfirmed(hold) &&
                hold.twins.length === 1 &&
                hold.round.index > lastFault &&
                !audit.channel.store.isTight
            )
                yield finding("a connected member is not present", `${placeOf(audit)} lacks`, hold);
        }
        for (const [subject, value] of values) {
            if (!holds.some(({ destination }) => destination === subject))
                yield finding("a member that has left is still present", `${placeOf(audit)} has`, value);
        }
    }
}

module.exports = {
    dueAt,
    placeOf,
    valuesOf,
    ofState: [auditsHaveConfirmedMessages, nodesAgree, countsMatchValues, presenceFollowsConnections],
    invariants: [readsHaveConfirmedMessages, pagesAreInOrderAndDoNotOverlap],
};
