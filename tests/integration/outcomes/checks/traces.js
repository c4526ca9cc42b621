"use strict";
// traces: `natter trace` predicts what a publish of the same message then does.

const model = require("../model.js");
const { finding } = require("./finding.js");

const EXIT = { refused: 1, nobody: 4, late: 5 };

// Whether the nodes must be in the same state for the trace and for the publish. A presence value can expire between
// them, and a job whose publisher has not waited for its queue can arrive.
function isComparable({ attempts }, { channel, round, path, id }) {
    if (channel.store?.kind === "presence" && channel.store.isTight) return false;
    if (path === "weighted" && !id && channel.store?.isTight) return false;
    const mayArriveLate = (other) => model.isAtLeaf(other) || other.verdict.outcome === "unknown";
    const hasLateJobs = attempts.some(
        (other) => other.channel === channel && other.round === round && mayArriveLate(other),
    );
    return !round.isSlow && !(hasLateJobs && channel.queues.some(({ isTight }) => isTight));
}

function* tracesPredictVerdicts(record) {
    for (const { prediction, attempt } of record.traces) {
        const { status, reached } = prediction;
        if (status === EXIT.late || !model.isPrompt(record, attempt.round) || !isComparable(record, attempt)) continue;
        const details = `the trace has the status ${status} and reaches ${reached}`;
        if ((status === EXIT.refused) !== model.isRefused(attempt)) {
            yield finding("a trace and a publish disagree about a refusal", details, attempt);
        } else if (attempt.verdict.isIgnored && reached > 0 && attempt.channel.queues.length === 0) {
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
