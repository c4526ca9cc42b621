"use strict";
// model: what the manual says about an attempt, given the configuration and the events of its round. It shares no code
// with the node.

const { WHOLE_HISTORY, deniedKey } = require("./config.js");

const ID_LIFETIME_MS = 110_000; // less than the two minutes of a store
const ORDERING_PROTOCOLS = ["nats", "verbose", "websocket", "http", "cli"]; // whose confirmation orders connections

// For each reason for which a node refuses a message: does it apply to an attempt "certainly", "possibly", or not?
const REFUSALS = {
    publish_denied({ publisher, channel, key, epochs, hasReply }) {
        const denying = epochs.filter((epoch) => publisher.user === "guest" && key === deniedKey(epoch));
        if (denying.length === epochs.length) return "certainly";
        // A reply subject must not let an end user bypass the store.
        return (denying.length > 0 || (hasReply && channel.store !== undefined)) && "possibly";
    },
    rate_limit: ({ publisher }) => publisher.user === "hasty" && "possibly",
    too_large: ({ size }) => size === "oversized" && "certainly",
    bad_version: ({ channel, version }) => isVersioned(channel) && version === undefined && "certainly",
    store_full: ({ channel }) => channel.store?.isTight && "possibly",
    work_queue_full: ({ channel }) => channel.queues.some(({ isTight }) => isTight) && "possibly",
};

const isVersioned = ({ store }) => store?.kind === "versioned";
const isWholeHistory = ({ store }) => store?.history === WHOLE_HISTORY && !store.isTight && !store.isUneven;
const isAtLeaf = ({ server }) => server.name === "leaf";
const isAtBareNode = ({ scenario }, { server }) => server.name === scenario.bareNode;
const isConfirmed = ({ verdict }) => verdict?.outcome === "confirmed";

const reasonsToRefuse = (attempt) => Object.keys(REFUSALS).filter((reason) => REFUSALS[reason](attempt));
const mustBeRefused = (attempt) => Object.values(REFUSALS).some((applies) => applies(attempt) === "certainly");

// Whether nothing has failed or been slow, so that the guarantees with a time limit apply. A node that was late in the
// round before may still be skipped.
const isPrompt = ({ rounds }, { index }) =>
    rounds.slice(Math.max(0, index - 1), index + 1).every(({ fault, isSlow }) => !fault && !isSlow);

// Only a status tells a refusal from a job that its queue's owner has not confirmed.
function isRefused({ verdict, channel, round }) {
    const mayBeUnconfirmedJob = channel.queues.length > 0 && !verdict?.status && (round.fault || round.isSlow);
    return verdict?.outcome === "refused" && !mayBeUnconfirmedJob;
}

// A refused message reaches nobody, unless it is a work queue that has refused it.
function mayTakeEffect(attempt) {
    if (attempt.isTrace || mustBeRefused(attempt)) return false;
    if (!isRefused(attempt)) return true;
    const queueMayRefuse =
        REFUSALS.work_queue_full(attempt) || (attempt.round.fault && attempt.channel.queues.length > 0);
    return Boolean(queueMayRefuse) && (attempt.verdict.status ?? 503) === 503;
}

// The attempts of which the node may have accepted one in place of <attempt>, including that one itself.
const possibleOriginals = (attempt) =>
    attempt.twins.filter((twin) => twin.sentAt < attempt.answeredAt && mayTakeEffect(twin));

// Whether subscribers or a store have had the attempt. A work queue may also take a retry that is a duplicate to them.
const wasAccepted = ({ receipts }) => receipts.values().some(({ role }) => role !== "worker");

function sharesConnection(a, b) {
    const { protocol } = a.publisher;
    if (protocol === "http" || protocol === "cli") return a.batch === b.batch;
    return (
        a.connection === b.connection && (!protocol.startsWith("javascript") || (a.key === b.key && a.path === b.path))
    );
}

// Whether all nodes of the cluster had the stored message <a> when <b> was sent.
const isReplicatedBefore = (record, a, b) =>
    a.channel.store !== undefined &&
    a.verdict.status === 204 &&
    a.answeredAt < b.sentAt &&
    [a, b].every((attempt) => !isAtLeaf(attempt) && !isAtBareNode(record, attempt) && isPrompt(record, attempt.round));

// Whether subscribers and histories must have <a> before <b>.
function precedes(record, a, b) {
    if (a.number >= b.number || a.round.fault || b.round.fault) return false;
    if (sharesConnection(a, b) || isReplicatedBefore(record, a, b)) return true;
    return (
        !record.scenario.hasLanes &&
        a.server === b.server &&
        isConfirmed(a) &&
        a.answeredAt < b.sentAt &&
        ORDERING_PROTOCOLS.includes(a.publisher.protocol)
    );
}

const isWithinIdLifetime = (a, b) => b.answeredAt - a.sentAt < ID_LIFETIME_MS;

// Whether the node of the retry <b> must know the id of its accepted twin <a>. A tight store evicts ids.
function remembersId(record, a, b) {
    if (a.channel.store.isTight || isAtBareNode(record, a) || isAtBareNode(record, b)) return false;
    if (!isWithinIdLifetime(a, b)) return false;
    const isEverywhere = !a.round.fault || a.round.fault.type === "drain";
    return a.server === b.server || (a.round.index < b.round.index && isEverywhere) || isReplicatedBefore(record, a, b);
}

// Whether the node of a retried job may be unable to ask that of an earlier attempt, and has seen a node or link fail.
// It then reports 504, and the next retry is queued.
const mayBeOrphanedRetry = ({ rounds }, attempt) =>
    attempt.channel.queues.length > 0 &&
    rounds.slice(0, attempt.round.index + 1).some(({ fault }) => fault && fault.type !== "drain") &&
    attempt.twins.some(
        ({ number, server }) =>
            number < attempt.number && server !== attempt.server && (server.isStopped || attempt.round.fault),
    );

// Whether a version that is at least as high may have come first.
const mayBeOutdated = ({ attempts }, attempt) =>
    isVersioned(attempt.channel) &&
    attempts.some(
        (other) =>
            other.destination === attempt.destination &&
            other.version >= attempt.version &&
            other.round.index <= attempt.round.index &&
            !attempt.twins.includes(other) &&
            !(other.number > attempt.number && sharesConnection(attempt, other)) &&
            mayTakeEffect(other),
    );

// Whether a live message must get from the node of <attempt> to <server>. A fault affects only the traffic through the
// failed node or link, and a leaf node may be connected to any node.
function isPathIntact(attempt, server) {
    const ends = [attempt.server.name, server.name];
    const { fault } = attempt.round;
    const crossesLeafLink = ends.includes("leaf") && ends[0] !== ends[1];
    if (crossesLeafLink) return !fault && !REFUSALS.store_full(attempt); // each side's store decides for itself
    if (fault?.type === "cut") return ends[0] === ends[1] || !ends.every((end) => fault.nodes.includes(end));
    return !ends.includes(fault?.node);
}

// Whether a confirmed, stored message must outlive the events of its round. Only 204 says that another node has it.
const survives = ({ round: { fault }, server, verdict }) =>
    !(fault?.type === "kill" && fault.node === server.name) || verdict.status === 204;

module.exports = {
    REFUSALS,
    isAtBareNode,
    isAtLeaf,
    isConfirmed,
    isPathIntact,
    isPrompt,
    isRefused,
    isVersioned,
    isWholeHistory,
    isWithinIdLifetime,
    mayBeOrphanedRetry,
    mayBeOutdated,
    mayTakeEffect,
    mustBeRefused,
    possibleOriginals,
    precedes,
    reasonsToRefuse,
    remembersId,
    survives,
    wasAccepted,
};
