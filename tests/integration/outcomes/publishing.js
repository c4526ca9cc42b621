"use strict";
// publishing: the publishers of a scenario. Each message that they send is recorded as an attempt:
//
//     number                  unique, and the start of the payload. A retry has a number of its own
//     channel, key, path, size, id, version
//     publisher, server, connection, batch, round, epochs
//     sentAt, answeredAt, verdict
//     twins                   all attempts that a store should take for the same message, including this one
//     receipts                the readers that have had it, including the reads of stores
//     destination             its subject after mappings and imports, as soon as that is known

const { PATHS, SIZES } = require("./config.js");
const { PUBLISHERS, mayPublish } = require("./generate.js");

const TRACE_HEADER_BYTES = 400; // more than a trace adds to a message

function messageOf(
    { number, channel, key, path, size, id, version, hasReply, qos, isRetained, publisher },
    padding = 0,
) {
    return {
        subject: PATHS[path](channel.name, key),
        payload: `m${number} `.padEnd(SIZES[size] + padding, "x").trimEnd(),
        headers: { ...(id && { "Nats-Msg-Id": id }), ...(version && { "Nats-Version": version }) },
        reply: hasReply ? `_INBOX._user.${publisher.user}.r${number}` : undefined,
        qos,
        isRetained,
    };
}

class Publishing {
    #connections = new Map(); // by publisher
    #turns = new Map(); // by publisher, a promise of the end of its latest step
    #latestVersion = 100;

    constructor(experiment) {
        this.experiment = experiment;
        this.record = experiment.record;
    }

    #newAttempt({ key, path, size, hasId, lag, original, ...more }, channel, publisher, connection) {
        const { attempts, rounds } = this.record;
        const number = attempts.length;
        const version =
            lag === undefined ? undefined : lag === 0 ? ++this.#latestVersion : this.#latestVersion - lag + 1;
        const attempt = {
            ...{ number, channel, key, path, size, version, id: hasId ? `i${number}` : undefined, ...more },
            ...{ publisher, connection, server: connection.server, round: rounds.at(-1), receipts: new Set() },
            destination: path === "weighted" ? undefined : PATHS.direct(channel.name, key),
            twins: (channel.store && original?.twins) || [],
        };
        attempt.twins.push(attempt);
        attempts.push(attempt);
        return attempt;
    }

    async #send(publisher, connection, channel, messages, padding) {
        const { deployment } = this.experiment;
        const batch = messages.map((message) => this.#newAttempt(message, channel, publisher, connection));
        const [sentAt, epochs] = [performance.now(), deployment.epochs];
        for (const attempt of batch) Object.assign(attempt, { batch, sentAt, epochs });
        const answer = connection.publishAndWait(batch.map((attempt) => messageOf(attempt, padding)));
        const verdicts = await this.experiment.timed(answer, `${publisher.protocol} publishes to ${channel.name}`);
        const end = { answeredAt: performance.now(), epochs: [...epochs, ...deployment.epochs] };
        for (const [i, attempt] of batch.entries()) Object.assign(attempt, { verdict: verdicts[i], ...end });
        return batch;
    }

    // A publisher does one thing at a time, although several threads use it.
    #inTurn(publisher, action) {
        const turn = Promise.resolve(this.#turns.get(publisher)).then(action);
        this.#turns.set(publisher, turn);
        return turn;
    }

    // Does nothing while the publisher's node is down.
    publish(publisher, channel, messages) {
        return this.#inTurn(publisher, async () => {
            if (this.#connections.get(publisher)?.isClosed !== false)
                this.#connections.set(publisher, await this.experiment.connect(publisher));
            const connection = this.#connections.get(publisher);
            if (connection) await this.#send(publisher, connection, channel, messages);
        });
    }

    // Repeats an earlier attempt that has an id or a version. Ids are per user, and a leaf node has its own.
    #repeat(publisher, { wantsRefused, choice, channel }) {
        const own = this.record.attempts.filter(
            (attempt) =>
                (attempt.id || attempt.version) &&
                !attempt.isTrace &&
                attempt.publisher.user === publisher.user &&
                (attempt.publisher.node === "leaf") === (publisher.node === "leaf") &&
                (channel === undefined || attempt.channel.name === channel) &&
                (attempt.size !== "oversized" || PUBLISHERS[publisher.protocol].sendsOversized) &&
                mayPublish(this.record.scenario, publisher, attempt.channel),
        );
        const refused = own.filter(({ twins }) => twins.every(({ verdict }) => verdict?.outcome !== "confirmed"));
        const candidates = wantsRefused && refused.length > 0 ? refused : own;
        const original = candidates.at(-1 - (choice % candidates.length));
        if (!original) return undefined;
        const { key, path, size, id, version } = original;
        return { key, path, size, id, version, original };
    }

    async retry(publisher, step) {
        const message = this.#repeat(publisher, step);
        if (message) await this.publish(publisher, message.original.channel, [message]);
    }

    // Traces a message with the CLI, and then publishes it over HTTP.
    async trace({ user, node, message: fresh, choice }, channel) {
        const { experiment } = this;
        const [tracer, poster] = ["cli", "http"].map((protocol) => ({ name: "tracer", protocol, user, node }));
        const message = (choice !== undefined && this.#repeat(tracer, { choice, channel: channel.name })) || fresh;
        const cli = await experiment.connect(tracer);
        const dryRun = this.#newAttempt({ ...message, original: undefined, isTrace: true }, channel, tracer, cli);
        Object.assign(dryRun, {
            sentAt: performance.now(),
            epochs: experiment.deployment.epochs,
            verdict: { outcome: "traced" },
        });
        const prediction = await cli.trace(messageOf(dryRun));

        // A message that is too large with the headers of a trace may fit without them.
        const padding = prediction.status === 1 ? TRACE_HEADER_BYTES : 0;
        const real = { ...message, lag: undefined, id: dryRun.id, version: dryRun.version };
        const [attempt] = await this.#send(poster, await experiment.connect(poster), channel, [real], padding);
        this.record.traces.push({ prediction, attempt });
    }

    disconnect(publisher) {
        return this.#inTurn(publisher, () => {
            this.#connections.get(publisher)?.close();
            this.#connections.delete(publisher);
        });
    }

    async leave(server) {
        const publishers = this.record.scenario.publishers.filter(({ node }) => node === server.name);
        await Promise.all(publishers.map((publisher) => this.disconnect(publisher)));
    }
}

module.exports = { Publishing };
