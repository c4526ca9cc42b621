"use strict";
// losses: the nodes count each refused message under its reason, and count nothing else unless something has failed.

const model = require("../model.js");
const { finding } = require("./finding.js");

const OF_DEPARTURES = ["connection_closed", "abandoned"]; // of readers that leave, and of publishers at a stalled node

// The attempts that must be counted under <reason>. A node that restarts forgets its counters, and none counts a 413.
function certainlyLost({ attempts, rounds }, reason) {
    const lastFault = rounds.findLastIndex(({ fault }) => fault);
    return attempts.filter(
        (attempt) =>
            attempt.round.index > lastFault &&
            !attempt.round.isSlow &&
            model.isRefused(attempt) &&
            !(reason === "too_large" && attempt.publisher.protocol === "http") &&
            model.reasonsToRefuse(attempt).join() === reason,
    );
}

// A hub can refuse what its leaf node has confirmed, and the reverse. natter.js sends a denied message once more.
function possiblyLost({ attempts, scenario }, reason) {
    const mayBeRefusedLater = (attempt) =>
        reason === "store_full" ? scenario.hasLeaf : reason === "work_queue_full" && model.isAtLeaf(attempt);
    return attempts
        .filter(
            (attempt) =>
                !attempt.isTrace &&
                model.REFUSALS[reason](attempt) &&
                (!model.isConfirmed(attempt) || mayBeRefusedLater(attempt)),
        )
        .flatMap((attempt) =>
            reason === "publish_denied" && attempt.publisher.protocol.startsWith("javascript")
                ? [attempt, attempt]
                : [attempt],
        );
}

function* countersAddUp(record) {
    for (const [reason, count] of record.losses) {
        if (reason in model.REFUSALS) {
            const [least, most] = [certainlyLost(record, reason).length, possiblyLost(record, reason).length];
            if (count < least || count > most)
                yield finding(
                    `the counter of ${reason} is wrong`,
                    `${reason} is ${count}, and not ${least} to ${most}`,
                );
        } else if (count > 0 && !OF_DEPARTURES.includes(reason) && !record.rounds.some(({ fault }) => fault)) {
            yield finding(`messages were lost as ${reason}`, `${reason} is ${count}`);
        }
    }
}

module.exports = { ofState: [countersAddUp] };
