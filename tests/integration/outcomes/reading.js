"use strict";
// reading: the readers of a scenario, and the reads of stores. Each connection of a reader is recorded as a session:
//
//     reader, server, connection
//     round, lastRound        in which it began and ended. Before the first round, there is none
//     readyAt                 when the node signalled that the subscription is in force
//     isFresh                 it has not resumed from an id
//     events                  its deliveries as { attempt, isStored, at }, and its gaps as { isGap, at }
//     count                   for a counter, the latest number
//     jobs                    for a worker, the reply subjects of the jobs that it holds

const { COPY_PREFIX } = require("./config.js");

const PAGE_SIZE = 40;

function subscriptionOf({ role, user, channel, key = "*", group }, after) {
    const pattern = `${user === "partner" ? COPY_PREFIX : ""}${channel}.${key === "*" ? ">" : `${key}.*`}`;
    if (role === "counter") return { pattern: `$SYS.READ.COUNT.${pattern}` };
    return role === "resumable" ? { pattern, wantsHistory: true, after } : { pattern, queue: group };
}

class Reading {
    #holdsJobs = false;
    #sessions = new Map(); // by reader, the latest one
    #eventIds = new Map(); // by reader
    #httpClients = new Map(); // by server, a promise of the driver for reads

    constructor(experiment) {
        this.experiment = experiment;
        this.record = experiment.record;
    }

    #identify(reader, subject, payload) {
        const attempt = this.record.attempts[/^m(\d+)/.exec(payload)?.[1]];
        if (!attempt) return this.experiment.fail(new Error(`${reader.name} got "${payload}" on ${subject}`));
        attempt.receipts.add(reader);
        attempt.destination ??= subject.replace(COPY_PREFIX, "");
        return attempt;
    }

    #receive(session, { subject, payload, isStored, reply, eventId, event }) {
        const { reader, events } = session;
        if (session.lastRound) return; // the reader has left
        if (eventId) this.#eventIds.set(reader, eventId);
        if (event === "gap") events.push({ isGap: true, at: performance.now() });
        if (event?.startsWith("count ")) session.count = Number(event.split(" ")[1]);
        if (!payload) return; // a control event, or the notice that a value was removed
        const attempt = this.#identify(reader, subject, payload);
        if (attempt) events.push({ attempt, isStored, at: performance.now() });
        if (reader.role !== "worker") return;
        session.jobs.push(reply);
        if (!this.#holdsJobs) this.#finishJobs(session);
    }

    #finishJobs({ jobs, connection }) {
        for (const subject of jobs.splice(0)) connection.publish({ subject, payload: "" });
    }

    // Workers that hold their jobs let the queues fill.
    holdJobs(holdsJobs) {
        this.#holdsJobs = holdsJobs;
        if (!holdsJobs) for (const session of this.#sessions.values()) this.#finishJobs(session);
    }

    // Does nothing if the reader is connected, or while the node is down.
    async join(reader, node = reader.node) {
        if (this.#sessions.has(reader)) return;
        const after = this.#eventIds.get(reader);
        const session = { reader, round: this.record.rounds.at(-1), isFresh: !after, events: [], jobs: [] };
        this.#sessions.set(reader, session);
        const connection = await this.experiment.connect({ ...reader, node }, (input) => this.#receive(session, input));
        if (!connection || this.#sessions.get(reader) !== session) return this.#forget(session, connection);
        this.record.sessions.push(Object.assign(session, { connection, server: connection.server }));
        await this.experiment.timed(
            connection.subscribeAndWait(subscriptionOf(reader, after)),
            `${reader.protocol} subscribes`,
        );
        session.readyAt = performance.now();
    }

    #forget(session, connection) {
        connection?.close();
        session.lastRound = this.record.rounds.at(-1);
        if (this.#sessions.get(session.reader) === session) this.#sessions.delete(session.reader);
    }

    // A worker first finishes the jobs that are on their way to it.
    async leave(reader) {
        const session = this.#sessions.get(reader);
        if (session?.readyAt === undefined) return;
        if (reader.role === "worker") {
            session.connection.unsubscribeAll();
            await session.connection.sync();
            await session.connection.sync(); // for the replies
        }
        this.#forget(session, session.connection);
    }

    async leaveNode(server) {
        this.holdJobs(false);
        const sessions = [...this.#sessions.values()].filter((session) => session.server === server);
        await Promise.all(sessions.map(({ reader }) => this.leave(reader)));
        for (const session of sessions) this.#forget(session, session.connection);
    }

    // Connects the readers that have left, or have lost their node. natter.js also gives up on a node that is too slow.
    async joinAll() {
        for (const session of this.#sessions.values()) {
            const hasGivenUp = session.reader.protocol === "javascript" && session.connection.isClosed;
            if (hasGivenUp || session.server.isStopped) this.#forget(session, session.connection);
        }
        await Promise.all(
            this.record.scenario.readers.filter(({ isLate }) => !isLate).map((reader) => this.join(reader)),
        );
    }

    // Returns a channel's count and stored messages at a node: { channel, server, round, startedAt, count, entries }.
    // The entries are attempts, and the oldest of a history comes first.
    async read(channel, node) {
        const reader = { name: `the store of ${node}`, role: "store", protocol: "http", user: "backend", node };
        const server = this.experiment.deployment.servers.get(node);
        const http = await this.#httpClients.getOrInsertComputed(server, () => this.experiment.connect(reader));
        const read = {
            channel,
            server,
            round: this.record.rounds.at(-1),
            startedAt: performance.now(),
            entries: [],
        };
        const get = async (path, query = "") => {
            const answer = http.ask("GET", `/${path}?subject=${channel.name}.%3E&${query}`);
            const { status, text } = await this.experiment.timed(answer, `GET /${path}`);
            if (status !== 200) throw new Error(`GET /${path} at ${node} has the status ${status}: ${text}`);
            return text
                .split("\n")
                .filter((line) => line.trim() !== "")
                .map((line) => JSON.parse(line));
        };
        [read.count] = await get("count");
        for (let before = "now"; before !== undefined;) {
            const isPaged = channel.store.kind === "history";
            const lines = await get("subscribe", isPaged ? `before=${before}&limit=${PAGE_SIZE}` : "until=now");
            const messages = lines.filter(({ event, data }) => !event && data);
            read.entries.unshift(
                ...messages.map(({ subject, data }) => this.#identify(reader, subject, data)).filter(Boolean),
            );
            before = lines.find(({ event }) => event === "more")?.id;
            if (read.entries.length > this.record.attempts.length) break; // the pages overlap, and may never end
        }
        return read;
    }
}

module.exports = { Reading };
