"use strict";
// experiment: runs the rounds of a scenario, and has the checks look at the record after each one.

const { TIMEOUT_MS } = require("../../support/harness");
const { drivers } = require("../../support/js/drivers.js");
const programDrivers = require("../../support/js/program_drivers.js");
const { Answering } = require("./answering.js");
const checks = require("./checks/index.js");
const { USERS, maxInFlight } = require("./config.js");
const { Deployment } = require("./deployment.js");
const { poll } = require("./poll.js");
const { Publishing } = require("./publishing.js");
const { Reading } = require("./reading.js");

const DRIVERS = { ...drivers, ...programDrivers };
const FAULTS = ["cut", "kill", "drain"]; // the events that can lose messages
const PROMPT_MS = 900; // a node waits for the others for a second, and then confirms anyway

const named = (list, name) => list.find((item) => item.name === name);

// Each step finds the publisher, reader and channel that it names in its second argument.
const STEPS = {
    publish: ({ publishing }, { publisher, channel, messages }) => publishing.publish(publisher, channel, messages),
    retry: ({ publishing }, { publisher, channel, ...step }) =>
        publishing.retry(publisher, { ...step, channel: channel?.name }),
    disconnect: ({ publishing }, { publisher }) => publishing.disconnect(publisher),
    join: ({ reading }, { reader, node }) => reading.join(reader, node),
    leave: ({ reading }, { reader }) => reading.leave(reader),
    async read({ reading, record }, { channel, node }) {
        if (!record.rounds.at(-1).fault) record.reads.push(await reading.read(channel, node));
    },
    reload: ({ deployment }) => deployment.reload(),
    pause: ({ deployment }, step) => deployment.pause(step),
    cut: ({ deployment }, step) => deployment.cut(step),
    kill: (experiment, step) => experiment.endNode(step),
    drain: (experiment, step) => experiment.endNode(step),
};

class Experiment {
    findings = new Map(); // by their text
    #connections = [];
    #failure;

    // <patienceMs> is the time after which something that must happen eventually counts as missing. With <onlyKind>,
    // the experiment ignores all other findings, and does not wait for them.
    constructor(scenario, { patienceMs = TIMEOUT_MS, runsAllRounds = false, onlyKind } = {}) {
        Object.assign(this, { scenario, patienceMs, runsAllRounds, onlyKind });
        // A round is { index, fault, isSlow }. <audits> and the members after it are the state after the latest one.
        this.record = {
            scenario,
            rounds: [],
            attempts: [],
            sessions: [],
            reads: [],
            traces: [],
            answers: [],
            audits: [],
            losses: new Map(),
            usage: [],
            queues: [],
        };
        this.deployment = new Deployment(scenario);
        this.publishing = new Publishing(this);
        this.reading = new Reading(this);
        this.answering = new Answering(this);
    }

    // Ends the experiment after the current round.
    fail(error) {
        this.#failure ??= error;
    }

    // Waits for the <answer> of a node. If that takes long, the guarantees with a time limit do not apply to the round.
    async timed(answer, what) {
        const { promise: timeout, reject } = Promise.withResolvers();
        const timer = setTimeout(reject, TIMEOUT_MS, new Error(`no answer: ${what}`));
        const [round, start] = [this.record.rounds.at(-1), performance.now()];
        const result = await Promise.race([answer, timeout]).finally(() => clearTimeout(timer));
        if (round && performance.now() - start > PROMPT_MS) round.isSlow = true;
        return result;
    }

    // Returns a driver with its <server>, or nothing while the node is down. <onInput> gets its messages and events.
    async connect({ name, protocol, user, node }, onInput = () => {}) {
        const server = this.deployment.servers.get(node);
        if (!server) return undefined;
        const driver = new DRIVERS[protocol](
            { name: `${name}-${this.#connections.length}`, user: USERS[user] },
            onInput,
            () => {},
        );
        this.#connections.push(driver);
        await this.timed(
            Promise.resolve(driver.open(server)).then(() => driver.sync()),
            `${protocol} connects`,
        );
        if (!driver.isClosed) return Object.assign(driver, { server, onEvent: onInput });
        if (!this.record.rounds.at(-1)?.fault && protocol !== "javascript")
            throw new Error(`${protocol} cannot connect`);
    }

    endNode(step) {
        return this.deployment.end(step, (server) =>
            Promise.all([this.publishing.leave(server), this.reading.leaveNode(server)]),
        );
    }

    async #runThread(steps) {
        const { publishers, readers, channels } = this.scenario;
        for (const step of steps) {
            const [publisher, reader] = [named(publishers, step.publisher), named(readers, step.reader)];
            await STEPS[step.type](this, { ...step, publisher, reader, channel: named(channels, step.channel) });
        }
    }

    // Waits until each queue has one owner, and no job can move: the queue is empty, or its workers are busy.
    async #comeToRest() {
        const queues = this.scenario.channels.flatMap(({ name, queues }) =>
            queues.map((queue) => ({ name, ...queue })),
        );
        const isAtRest = ({ name, group, isTight }, allRows) => {
            const rows = allRows.filter((row) => row.subject === `${name}.>` && row.group === group);
            const workers = this.record.sessions.filter(
                ({ reader, lastRound }) => !lastRound && reader.channel === name && reader.group === group,
            );
            const isBusy = workers.every(({ jobs }) => jobs.length >= maxInFlight({ isTight }));
            return (
                rows.filter((row) => row.is_owner).length === 1 && (isBusy || rows.every(({ depth }) => depth === 0))
            );
        };
        await poll(async () => {
            const rows = await this.deployment.queues();
            return queues.every((queue) => isAtRest(queue, rows));
        }, "the work queues come to rest");
        if (this.scenario.hasLanes) await this.deployment.barrier(USERS.partner); // a lane can overtake its route
        await this.deployment.barrier(USERS.backend); // now all nodes know which queues are full
    }

    async #recover() {
        await this.deployment.heal();
        await this.reading.joinAll();
        await this.deployment.barrier(USERS.partner);
        await this.deployment.barrier(USERS.backend);
        await this.#comeToRest();
    }

    async #audit() {
        const { scenario, deployment, reading, record } = this;
        const nodes = deployment.names.filter((node) => node !== scenario.bareNode);
        const stored = scenario.channels.filter(({ store }) => store);
        record.audits = await Promise.all(
            stored.flatMap((channel) => nodes.map((node) => reading.read(channel, node))),
        );
        record.losses = await deployment.losses();
        [record.usage, record.queues] = await Promise.all([deployment.usage(), deployment.queues()]);
    }

    #newFindings(list) {
        const isNew = ({ kind, text }) => kind === (this.onlyKind ?? kind) && !this.findings.has(text);
        return list.flatMap((check) => [...check(this.record)]).filter(isNew);
    }

    // Repeats the checks in <list>, each time after <refresh>, until they find nothing, or have made no progress
    // within the patience.
    async #awaitChecks(list, refresh = () => {}) {
        let [fewest, end] = [Infinity, Infinity];
        let findings;
        const isDecided = async () => {
            const isLast = performance.now() > end;
            await refresh();
            findings = this.#newFindings(list);
            if (findings.length >= fewest) return isLast;
            [fewest, end] = [findings.length, performance.now() + this.patienceMs];
            return fewest === 0;
        };
        await poll(isDecided, "the checks end", Infinity);
        this.#report(findings);
    }

    #report(findings) {
        for (const finding of findings)
            this.findings.set(finding.text, { ...finding, round: this.record.rounds.length - 1 });
    }

    async #runRound({ threads, traces, answers = [], holdsJobs }, index) {
        const fault = threads.flat().find(({ type }) => FAULTS.includes(type));
        this.record.rounds.push({ index, fault, isSlow: false });
        this.reading.holdJobs(holdsJobs);
        const written = Promise.all(answers.map((answer) => this.answering.write(answer)));
        const results = await Promise.allSettled(threads.map((steps) => this.#runThread(steps)));
        for (const { reason } of results) if (reason) throw reason;
        await this.#recover();
        await written;
        for (const trace of fault ? [] : traces) {
            await this.publishing.trace(trace, named(this.scenario.channels, trace.channel));
            await this.#comeToRest();
        }
        this.reading.holdJobs(false);
        await this.#awaitChecks(checks.ofArrivals);
        await this.#awaitChecks(checks.ofState, () => this.#audit());
        this.#report(this.#newFindings(checks.invariants));
        this.answering.close();
        if (this.#failure) throw this.#failure;
    }

    // Returns the findings as { kind, text, attempts }.
    async run() {
        const reportError = (error) =>
            this.#report([{ kind: error.message.split("\n")[0], text: error.stack, attempts: [] }]);
        try {
            await this.deployment.start();
            await this.#recover();
            for (const [index, round] of this.scenario.rounds.entries())
                if (this.findings.size === 0 || this.runsAllRounds) await this.#runRound(round, index);
        } catch (error) {
            reportError(error);
        }
        for (const connection of this.#connections) connection.close();
        this.answering.close();
        await this.deployment.stop().catch(reportError);
        return [...this.findings.values()];
    }
}

module.exports = { Experiment };
