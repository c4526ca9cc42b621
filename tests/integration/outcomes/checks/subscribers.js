"use strict";
// subscribers: plain subscribers and queue groups get each confirmed message once, and in order.

const model = require("../model.js");
const { finding } = require("./finding.js");

const sessionsOf = ({ sessions }, ...roles) => sessions.filter(({ reader }) => roles.includes(reader.role));
const deliveriesOf = ({ events }) => events.filter(({ attempt }) => attempt);
const nameOf = ({ reader, server }) => `${reader.name} (${reader.role} ${reader.protocol} at ${server.name})`;
const matches = ({ channel, key }, attempt) => channel === attempt.channel.name && (key ?? attempt.key) === attempt.key;

// MQTT cannot tell a stored value from a live message.
const mayBeStored = ({ reader }, { attempt, isStored }) =>
    isStored || (reader.protocol.startsWith("mqtt") && attempt.channel.store !== undefined);

// A flush does not wait for a leaf connection, and gives up on other nodes after a second.
function isInForce(record, session, attempt) {
    const { round, lastRound, readyAt } = session;
    if (lastRound?.index <= attempt.round.index) return false;
    if (!round || round.index < attempt.round.index) return true;
    const isNear = model.isAtLeaf(session) === model.isAtLeaf(attempt) && model.isPrompt(record, round);
    return readyAt < attempt.sentAt && (isNear || session.server === attempt.server);
}

const confirmedInRound = (record) =>
    record.attempts.filter(
        (attempt) =>
            attempt.round === record.rounds.at(-1) && model.isConfirmed(attempt) && !model.mustBeRefused(attempt),
    );

function* subscribersGetConfirmedMessages(record) {
    const attempts = confirmedInRound(record);
    for (const session of sessionsOf(record, "plain")) {
        const { reader, server, connection } = session;
        if (reader.protocol === "javascript" && connection.isClosed) continue; // it has given up on a slow node
        const had = new Set(deliveriesOf(session).map(({ attempt }) => attempt));
        const mustArrive = (original) => isInForce(record, session, original) && model.isPathIntact(original, server);
        for (const attempt of attempts) {
            if (!matches(reader, attempt) || attempt.twins.some((twin) => had.has(twin))) continue;
            if (!model.possibleOriginals(attempt).every(mustArrive) || model.mayBeOutdated(record, attempt)) continue;
            const kind =
                session.round === attempt.round
                    ? "a flushed subscription missed a message"
                    : "a subscriber missed a confirmed message";
            yield finding(kind, `${nameOf(session)} lacks`, attempt);
        }
    }
}

// The members of a group leave only with their node, and come back at the end of that round.
function* groupsGetConfirmedMessages(record) {
    const members = sessionsOf(record, "member");
    for (const attempt of confirmedInRound(record)) {
        const own = members.filter(({ reader }) => matches(reader, attempt));
        if (own.length === 0 || own.some(({ reader }) => attempt.twins.some(({ receipts }) => receipts.has(reader))))
            continue;
        const mustArrive = (original) =>
            !original.round.fault && own.every(({ server }) => model.isPathIntact(original, server));
        if (model.possibleOriginals(attempt).every(mustArrive) && !model.mayBeOutdated(record, attempt))
            yield finding("a queue group missed a confirmed message", "no member has", attempt);
    }
}

// A stored value may repeat a live message. Under a history rule, only the first value of a subscription may.
function* nothingArrivesTwice(record) {
    for (const session of sessionsOf(record, "plain")) {
        const had = new Set();
        for (const delivery of deliveriesOf(session)) {
            const { attempt } = delivery;
            const mayRepeat = attempt.channel.store?.kind !== "history" || !(session.readyAt < attempt.sentAt);
            if (mayRepeat && mayBeStored(session, delivery)) continue;
            if (had.has(attempt))
                yield finding("a message arrived twice on one connection", `${nameOf(session)} got twice`, attempt);
            had.add(attempt);
        }
    }
    const deliveries = sessionsOf(record, "member").flatMap(deliveriesOf);
    for (const [attempt, copies] of Map.groupBy(deliveries, ({ attempt }) => attempt))
        if (copies.length > 1) yield finding("a queue group got a message twice", "the group got twice", attempt);
}

// Yields a finding for each of <attempts> that comes after its successor.
function* checkOrder(record, attempts, reader) {
    for (const [i, attempt] of attempts.entries()) {
        const successor = attempts.find((other, j) => j < i && model.precedes(record, attempt, other));
        if (successor)
            yield finding("a message came after its successor", `${reader} has the order`, successor, attempt);
    }
}

function* messagesArriveInOrder(record) {
    for (const session of sessionsOf(record, "plain")) {
        const live = deliveriesOf(session).filter(
            (delivery) =>
                !delivery.isStored && (!mayBeStored(session, delivery) || session.readyAt < delivery.attempt.sentAt),
        );
        // Only a node with the rule, and only in the publisher's account, waits for a stored message of another node.
        const isOutside = model.isAtBareNode(record, session) || session.reader.user === "partner";
        const attempts = [...new Set(live.map(({ attempt }) => attempt))];
        for (const part of Map.groupBy(attempts, ({ server }) => isOutside && server).values())
            yield* checkOrder(record, part, nameOf(session));
    }
}

// Two nodes can accept the same version at once.
function* versionsNeverGoBack(record) {
    for (const session of sessionsOf(record, "plain")) {
        if (model.isAtBareNode(record, session) || session.reader.user === "partner") continue;
        const latest = new Map(); // by subject
        for (const { attempt } of deliveriesOf(session).filter(({ attempt }) => model.isVersioned(attempt.channel))) {
            const last = latest.get(attempt.destination) ?? attempt;
            const isRepeated = last !== attempt && last.version === attempt.version && last.server === attempt.server;
            if (attempt.version < last.version || isRepeated)
                yield finding(
                    "a subscriber got an outdated version",
                    `${nameOf(session)} has the order`,
                    last,
                    attempt,
                );
            else latest.set(attempt.destination, attempt);
        }
    }
}

function* subscribersStayConnected({ sessions }) {
    for (const session of sessions) {
        if (session.connection.isClosed && !session.lastRound && session.reader.protocol !== "javascript")
            yield finding("a reader was disconnected", nameOf(session));
    }
}

module.exports = {
    ofArrivals: [subscribersGetConfirmedMessages, groupsGetConfirmedMessages],
    invariants: [nothingArrivesTwice, messagesArriveInOrder, versionsNeverGoBack, subscribersStayConnected],
    checkOrder,
    confirmedInRound,
    deliveriesOf,
    nameOf,
    sessionsOf,
};
