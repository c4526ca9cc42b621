"use strict";
// jobs: a confirmed job runs once in each work queue, and a refused one does not run.

const model = require("../model.js");
const { finding } = require("./finding.js");
const { confirmedInRound, deliveriesOf, sessionsOf } = require("./subscribers.js");

// Returns the queues that have workers, as { channel, group, isTight, runs }. <runs> are the attempts that they got.
function queuesOf(record) {
    return record.scenario.channels.flatMap((channel) =>
        channel.queues.flatMap((queue) => {
            const workers = sessionsOf(record, "worker").filter(
                ({ reader }) => reader.channel === channel.name && reader.group === queue.group,
            );
            const runs = workers.flatMap(deliveriesOf).map(({ attempt }) => attempt);
            return workers.length > 0 ? [{ channel, ...queue, runs }] : [];
        }),
    );
}

// Queues are not replicated, but a drain hands them over. A leaf node does not know that its hub's queue is full.
function isSafe(attempt, { isTight }) {
    const { fault } = attempt.round;
    if (model.isAtLeaf(attempt)) return !fault && !isTight && !attempt.channel.store?.isTight;
    return !fault || fault.type === "drain" || fault.nodes?.includes("leaf");
}

// A job that the store has accepted stays due at the nodes that have heard of it, even if a later version arrives
// before its retry. Any other message with the same version counts as that retry.
function mayNeverBeOffered(record, attempt) {
    if (!model.mayBeOutdated(record, attempt)) return false;
    const { version, destination, twins } = attempt;
    const isLookalike = (other) =>
        other.version === version && other.destination === destination && !twins.includes(other);
    const isDue = (twin) => model.wasAccepted(twin) && model.remembersId(record, twin, attempt);
    return (
        model.isAtLeaf(attempt) || !model.possibleOriginals(attempt).some(isDue) || record.attempts.some(isLookalike)
    );
}

function* confirmedJobsRun(record) {
    const attempts = confirmedInRound(record);
    for (const queue of queuesOf(record)) {
        for (const attempt of attempts.filter(({ channel }) => channel === queue.channel)) {
            if (attempt.twins.some((twin) => queue.runs.includes(twin)) || mayNeverBeOffered(record, attempt)) continue;
            const originals = model.possibleOriginals(attempt);
            if (!originals.every((original) => isSafe(original, queue))) continue;
            const kind = originals.length > 1 ? "a confirmed retry of a job never ran" : "a confirmed job never ran";
            yield finding(kind, `the queue ${queue.group} lacks`, ...originals);
        }
    }
}

// The retry of a job that its queue's owner has not confirmed may run a second time.
const mayBeInDoubt = (attempt) => !model.isConfirmed(attempt) && (attempt.round.fault || attempt.round.isSlow);

// Attempts that race at different nodes are separate messages. If the queue refuses one, its retry runs in its place.
const racesRefusedTwin = (attempt) =>
    attempt.twins.some(
        (twin) =>
            twin.server !== attempt.server &&
            twin.sentAt < attempt.answeredAt &&
            attempt.sentAt < twin.answeredAt &&
            !model.isConfirmed(twin) &&
            model.wasAccepted(twin) &&
            model.wasAccepted(attempt),
    );

function* jobsRunOnce(record) {
    for (const { channel, group, isTight, runs } of queuesOf(record)) {
        for (const [i, attempt] of runs.entries()) {
            // With two queues, the one that is full must be the one that has refused the job.
            const isOnlyRefuser = channel.queues.length === 1 || (isTight && !attempt.round.fault);
            if (isOnlyRefuser && model.isRefused(attempt))
                yield finding("a refused job ran", `the queue ${group} ran`, attempt);
            if (runs.indexOf(attempt) < i) yield finding("a job ran twice", `the queue ${group} ran twice`, attempt);
            const isOriginal = (twin) =>
                twin.number < attempt.number &&
                runs.includes(twin) &&
                !mayBeInDoubt(twin) &&
                !racesRefusedTwin(twin) &&
                model.remembersId(record, twin, attempt);
            const original = attempt.twins.find(isOriginal);
            const followsDoubt = attempt.twins.some(
                (twin) =>
                    twin.number < attempt.number && !model.isConfirmed(twin) && model.mayBeOrphanedRetry(record, twin),
            );
            if (original && !followsDoubt)
                yield finding("a job and its retry both ran", `the queue ${group} ran`, original, attempt);
        }
    }
}

module.exports = { ofArrivals: [confirmedJobsRun], invariants: [jobsRunOnce] };
