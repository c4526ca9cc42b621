"use strict";
// histories: a resumable reader gets each message once and in order, or a gap, however often it reconnects.

const model = require("../model.js");
const { finding } = require("./finding.js");
const { checkOrder, confirmedInRound, nameOf, sessionsOf } = require("./subscribers.js");

// Returns the sessions of each reader since it last began without an id, as { first, last, events }.
function streamsOf(record) {
    return [...Map.groupBy(sessionsOf(record, "resumable"), ({ reader }) => reader).values()].map((all) => {
        const sessions = all.slice(all.findLastIndex(({ isFresh }) => isFresh));
        return { first: sessions[0], last: sessions.at(-1), events: sessions.flatMap(({ events }) => events) };
    });
}

// Whether the reader's node can know that it may have missed the message.
function isKnowable(record, attempt, session) {
    const { fault } = attempt.round;
    if (model.isAtBareNode(record, attempt)) return !fault;
    // A hub node that is killed takes with it what it has had from the leaf node.
    if (model.isAtLeaf(attempt) && !model.isAtLeaf(session)) return fault?.type !== "kill";
    return model.survives(attempt);
}

function* readersGetEachMessageOrAGap(record) {
    const attempts = confirmedInRound(record);
    for (const { first, last, events } of streamsOf(record)) {
        if (last.connection.isClosed) continue;
        const had = new Set(events.map(({ attempt }) => attempt));
        const lastGapAt = events.findLast(({ isGap }) => isGap)?.at ?? 0;
        for (const attempt of attempts.filter(({ channel }) => channel.name === last.reader.channel)) {
            const originals = model.possibleOriginals(attempt);
            const isDue = (original) =>
                !(first.round?.index >= original.round.index) &&
                lastGapAt < original.sentAt &&
                isKnowable(record, original, last);
            if (originals.every(isDue) && !attempt.twins.some((twin) => had.has(twin)))
                yield finding("a history reader has neither a message nor a gap", `${nameOf(last)} lacks`, attempt);
        }
    }
}

// After a gap, messages can repeat.
function* readersGetMessagesOnceAndInOrder(record) {
    for (const { last, events } of streamsOf(record)) {
        const runs = [[]];
        for (const { attempt, isGap } of events) {
            if (isGap) runs.push([]);
            else if (!runs.at(-1).includes(attempt)) runs.at(-1).push(attempt);
            else yield finding("a history reader got a message twice", `${nameOf(last)} got twice`, attempt);
        }
        for (const run of runs) yield* checkOrder(record, run, nameOf(last));
    }
}

module.exports = {
    ofArrivals: [readersGetEachMessageOrAGap],
    invariants: [readersGetMessagesOnceAndInOrder],
    streamsOf,
};
