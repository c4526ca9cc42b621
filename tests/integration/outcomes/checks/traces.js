"use strict";
// traces: `natter trace` predicts what a publish of the same message then does.

const model = require("../model.js");
const { finding } = require("./finding.js");

const EXIT = { refused: 1, nobody: 4, late: 5 };

// Whether the nodes must be in the same state for the trace and for the publish. Between them, an id or a presence
// value can expire, and a job can arrive whose publisher has not waited for its queue.
function isComparable({ attempts }, attempt) {
    const { channel, round, path, twins, verdict } = attempt;
    if (verdict.outcome === "unknown" || !twins.every((twin) => model.isWithinIdLifetime(twin, attempt))) return false;
    if (channel.store?.isTight && (channel.store.kind === "presence" || path === "weighted")) return false;
    const mayArriveLate = (other) =>
        other.channel === channel &&
        other.round === round &&
        (model.isAtLeaf(other) || other.verdict.outcome === "unknown");
    return !(channel.queues.some(({ isTight }) => isTight) && attempts.some(mayArriveLate));
}

function* tracesPredictVerdicts(record) {
    for (const { prediction, attempt } of record.traces) {
        const { status, reached, events } = prediction;
        if (status === EXIT.late || !isComparable(record, attempt)) continue;
        const verdict = events?.[0].verdict ?? "accepted";
        const details = `the trace says ${verdict}, reaches ${reached} and has the status ${status}`;
        if ((status === EXIT.refused) !== (attempt.verdict.outcome === "refused")) {
            yield finding("a trace and a publish disagree about a refusal", details, attempt);
        } else if (["duplicate", "outdated"].includes(verdict) !== attempt.verdict.isIgnored) {
            yield finding("a trace and a publish disagree about ignoring a message", details, attempt);
        } else if (attempt.verdict.isIgnored && reached > 0) {
            yield finding("a trace promises subscribers for an ignored message", details, attempt);
        } else if (status === EXIT.nobody && reachedLive(record, attempt)) {
            yield finding("a trace says that a delivered message reaches nobody", details, attempt);
        }
    }
}

// Whether a reader that was there during the trace has had the message.
const reachedLive = ({ sessions }, attempt) =>
    sessions.some(
        ({ readyAt, events }) => readyAt < attempt.sentAt && events.some((event) => event.attempt === attempt),
    );

module.exports = { invariants: [tracesPredictVerdicts] };
