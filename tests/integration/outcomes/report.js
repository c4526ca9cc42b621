"use strict";
// report: describes a run and its findings as text.

const { PATHS } = require("./config.js");

function describeChannel({ name, store, queues, sharedAs }) {
    const features = [
        store && JSON.stringify(store),
        ...queues.map(({ group }) => `queue ${group}`),
        sharedAs && `exported as a ${sharedAs}`,
    ];
    return `${name}: ${features.filter(Boolean).join(", ") || "plain"}`;
}

function describeAttempt(attempt) {
    const {
        number,
        round,
        publisher,
        server,
        channel,
        key,
        path,
        size,
        id,
        version,
        hasReply,
        qos,
        batch,
        verdict = {},
    } = attempt;
    const message = [
        PATHS[path](channel.name, key),
        size,
        id,
        version && `version ${version}`,
        hasReply && "reply",
        qos === 0 && "QoS 0",
    ];
    const answer = [verdict.outcome, verdict.status, verdict.isIgnored && "ignored", verdict.text];
    const readers = new Set(attempt.receipts.values().map(({ name }) => name));
    const times = `${attempt.sentAt?.toFixed(1)} to ${attempt.answeredAt?.toFixed(1)} ms`;
    return (
        `m${number} round ${round.index}, ${times}, ${publisher.name} (${publisher.user}, ${publisher.protocol} at ${server.name})` +
        `${batch?.length > 1 ? `, ${batch.indexOf(attempt) + 1} of ${batch.length}` : ""}: ${message.filter(Boolean).join(" ")}` +
        ` -> ${answer.filter(Boolean).join(" ")}; had by ${[...readers].join(", ") || "nobody"}`
    );
}

function describeSetup({ scenario, rounds }) {
    const { nodes, bareNode, hasLeaf, hasLanes, shards, delayMs } = scenario;
    const members = [
        ...nodes.map((node) => (node === bareNode ? `${node} (bare)` : node)),
        ...(hasLeaf ? ["leaf"] : []),
    ];
    const events = rounds.flatMap(({ index, fault, isSlow }) => [
        fault && `round ${index}: ${fault.type} ${fault.node ?? fault.nodes.join("-")}`,
        isSlow && `round ${index} was slow`,
    ]);
    return [
        `nodes ${members.join(", ")}`,
        `${shards} shards${hasLanes ? " with lanes" : ""}`,
        `${delayMs} ms delay`,
        ...events.filter(Boolean),
    ].join("; ");
}

// Returns the lines for the first finding of each kind.
function describeFindings(findings) {
    return [...Map.groupBy(findings, ({ kind }) => kind)].flatMap(([kind, [{ text, attempts, round }, ...more]]) => [
        `FINDING in round ${round}: ${kind}${more.length > 0 ? ` (and ${more.length} more)` : ""}`,
        `    ${text}`,
        ...attempts.slice(0, 1).map(({ channel }) => `    ${describeChannel(channel)}`),
        ...[...new Set(attempts.slice(0, 4).flatMap(({ twins }) => twins))].map(
            (attempt) => `    ${describeAttempt(attempt)}`,
        ),
    ]);
}

// Returns a line for each channel, attempt and session.
function describeRecord({ scenario, attempts, sessions }) {
    const describeEvent = ({ attempt, isStored }) =>
        attempt ? `m${attempt.number}${isStored ? "(stored)" : ""}` : "gap";
    const describeSession = ({ reader, server, round, lastRound, events }) =>
        `${reader.name} (${reader.user}, ${reader.role} ${reader.protocol} at ${server.name}) on ${reader.channel}` +
        `${round ? ` from round ${round.index}` : ""}${lastRound ? ` until round ${lastRound.index}` : ""}: ${events.map(describeEvent).join(" ")}`;
    return [
        ...scenario.channels.map(describeChannel),
        ...attempts.map(describeAttempt),
        ...sessions.map(describeSession),
    ];
}

module.exports = { describeFindings, describeRecord, describeSetup };
