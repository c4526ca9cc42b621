"use strict";
// shrink: removes the parts of a failing scenario that its finding does not need.

const { Experiment } = require("./experiment.js");

const PATIENCE_MS = 1500; // too little for a verdict, but enough to choose between cases
const PARALLEL = 4;

// Yields the lists of a scenario that can lose any of their items, the ones with the largest items first.
function* listsOf({ rounds, readers }) {
    yield rounds;
    for (const round of rounds) yield round.threads;
    for (const round of rounds) yield round.traces;
    for (const round of rounds) yield round.answers ?? [];
    yield readers;
    for (const round of rounds) yield* round.threads;
    for (const step of rounds.flatMap(({ threads }) => threads.flat())) if (step.messages) yield step.messages;
}

// Removes the steps that have lost their reader or messages, and what no step uses.
function tidy(scenario) {
    const { rounds, readers } = scenario;
    const isUseful = ({ reader, messages }) =>
        messages?.length !== 0 && (!reader || readers.some(({ name }) => name === reader));
    for (const round of rounds)
        round.threads = round.threads.map((steps) => steps.filter(isUseful)).filter(({ length }) => length > 0);
    const steps = rounds.flatMap(({ threads, traces }) => [...threads.flat(), ...traces]);
    scenario.publishers = scenario.publishers.filter(({ name }) => steps.some(({ publisher }) => publisher === name));
    scenario.channels = scenario.channels.filter(({ name }) => steps.some(({ channel }) => channel === name));
    scenario.readers = readers.filter(({ channel }) => scenario.channels.some(({ name }) => name === channel));
    return scenario.readers.length < readers.length ? tidy(scenario) : scenario;
}

function withoutChannel(scenario, name) {
    for (const round of scenario.rounds) {
        round.threads = round.threads.map((steps) => steps.filter(({ channel }) => channel !== name));
        round.traces = round.traces.filter(({ channel }) => channel !== name);
    }
}

// Moves the clients of a node to the first one. The events that need the node go, too.
function withoutNode(scenario, name) {
    scenario.nodes = scenario.nodes.filter((node) => node !== name);
    scenario.hasLeaf &&= name !== "leaf";
    if (scenario.bareNode === name) delete scenario.bareNode;
    const mayRestart = scenario.nodes.filter((node) => node !== scenario.bareNode).length > 1;
    const isPossible = ({ type, nodes }) =>
        !nodes?.includes(name) && (mayRestart || (type !== "kill" && type !== "drain"));
    for (const round of scenario.rounds) round.threads = round.threads.map((steps) => steps.filter(isPossible));
    const steps = scenario.rounds.flatMap(({ threads, traces }) => [...threads.flat(), ...traces]);
    for (const item of [...scenario.publishers, ...scenario.readers, ...steps])
        if (item.node === name) [item.node] = scenario.nodes;
}

// Yields functions that each make a copy of <scenario> simpler. They remove 1/<parts> of a list.
function* simplifications(scenario, parts) {
    for (const { name } of scenario.channels) yield (copy) => withoutChannel(copy, name);
    for (const name of [...(scenario.hasLeaf ? ["leaf"] : []), ...scenario.nodes.slice(1)])
        yield (copy) => withoutNode(copy, name);
    if (scenario.shards > 1) yield (copy) => (copy.shards = 1);
    if (scenario.delayMs > 0) yield (copy) => (copy.delayMs = 0);
    for (const [i, { length }] of [...listsOf(scenario)].entries()) {
        const size = Math.ceil(length / parts);
        for (let start = 0; start < length; start += size) yield (copy) => [...listsOf(copy)][i].splice(start, size);
    }
}

// Returns the smallest run with a finding of <kind> that turns up in <seconds>, as { experiment, findings }.
// A race can stay away by chance, which only leaves the case larger than necessary.
async function shrink(failure, kind, seconds) {
    const end = performance.now() + 1000 * seconds;
    const attempt = async (simplify) => {
        const copy = structuredClone(failure.experiment.scenario);
        simplify(copy);
        const experiment = new Experiment(tidy(copy), { patienceMs: PATIENCE_MS, onlyKind: kind });
        return { experiment, findings: (await experiment.run()).filter((finding) => finding.kind === kind) };
    };
    const keepSmallest = async (candidates) => {
        const sizeOf = ({ experiment }) => JSON.stringify(experiment.scenario).length;
        const failing = (await Promise.all(candidates.map(attempt))).filter(({ findings }) => findings.length > 0);
        failure = failing.toSorted((a, b) => sizeOf(a) - sizeOf(b))[0] ?? failure;
        return failing.length > 0;
    };

    // Most findings concern one channel, and need no later round.
    const { attempts, round } = failure.findings.find((finding) => finding.kind === kind);
    const [culprit] = attempts;
    const others = failure.experiment.scenario.channels.filter((channel) => culprit && channel !== culprit.channel);
    const focus = (copy) => {
        copy.rounds.splice(round + 1);
        for (const { name } of others) withoutChannel(copy, name);
    };
    await keepSmallest(Array(PARALLEL).fill(focus));

    for (const parts of [2, 2, 4, 1000]) {
        for (let skipped = 0; performance.now() < end;) {
            const candidates = simplifications(failure.experiment.scenario, parts)
                .drop(skipped)
                .take(PARALLEL)
                .toArray();
            if (candidates.length === 0) break;
            if (!(await keepSmallest(candidates))) skipped += PARALLEL;
        }
    }
    return failure;
}

module.exports = { shrink };
