"use strict";
// verdicts: a node refuses what it must, and only with a reason. Nobody gets what it has refused or ignored.

const model = require("../model.js");
const { finding } = require("./finding.js");

const SURVIVABLE_ERROR = /^-ERR 'Permissions Violation for Publish to /; // stock clients disconnect after any other

function* verdictsHaveReasons(record) {
    for (const attempt of record.attempts.filter(({ isTrace }) => !isTrace)) {
        const { publisher, verdict, round, batch } = attempt;
        if (publisher.protocol !== "redis" && verdict.text?.startsWith("-ERR") && !SURVIVABLE_ERROR.test(verdict.text))
            yield finding("an error would disconnect a stock client", verdict.text, attempt);
        if (model.isConfirmed(attempt)) {
            if (model.mustBeRefused(attempt))
                yield finding("confirmed a message that must be refused", "confirmed", attempt);
        } else if (!round.fault && !round.isSlow) {
            const suspects = verdict.outcome === "refused" ? [attempt] : batch;
            const isInDoubt = verdict.status === 504 && model.mayBeOrphanedRetry(record, attempt);
            if (!isInDoubt && suspects.flatMap(model.reasonsToRefuse).length === 0)
                yield finding("refused a message without a reason", "not confirmed", attempt);
        }
    }
}

function* refusedMessagesReachNobody({ attempts }) {
    for (const attempt of attempts) {
        const [reader] = attempt.receipts;
        if (reader && !model.mayTakeEffect(attempt))
            yield finding("a refused or traced message took effect", `${reader.name} has it`, attempt);
        if (attempt.verdict.isIgnored && model.wasAccepted(attempt))
            yield finding("an ignored message took effect", `${reader.name} has it`, attempt);
    }
}

function* duplicatesReachNobody(record) {
    for (const retry of record.attempts.filter(model.wasAccepted)) {
        const isOriginal = (twin) =>
            twin.number < retry.number && model.wasAccepted(twin) && model.remembersId(record, twin, retry);
        const original = retry.twins.find(isOriginal);
        if (original) yield finding("a retry was accepted again", "both took effect", original, retry);
    }
}

module.exports = { invariants: [verdictsHaveReasons, refusedMessagesReachNobody, duplicatesReachNobody] };
