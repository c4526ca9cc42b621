"use strict";
// answering: streamed answers. Their clients have the URLs of all nodes with rules, and fail over by themselves.
//
// An answer is recorded as { subject, round, parts, isStopped, text, error, views }. <parts> are those that its source
// has yielded, <text> or <error> is the result of streamAnswer(), and each view is the list of a reader's reports.

const { connect, stopAnswer, streamAnswer, watchAnswer } = require("../../../lib/js/natter.js");
const { pause } = require("../../support/harness");
const { SIZES } = require("./config.js");

const PART_MS = 15;

class Answering {
    #clients = [];

    constructor({ scenario, deployment, record }) {
        Object.assign(this, { scenario, deployment, record });
    }

    #connect() {
        const { nodes, bareNode } = this.scenario;
        const servers = nodes.flatMap((name) => (name !== bareNode && this.deployment.servers.get(name)) || []);
        const url = servers.map(({ websocketPort }) => `http://127.0.0.1:${websocketPort}`);
        return this.#clients[this.#clients.push(connect({ url, user: "backend", pass: "x" })) - 1];
    }

    // One reader is there from the start. Another joins in the middle, and stops the answer if it <isStopped>.
    async write({ parts: count, isLarge, isStopped }) {
        const { answers, rounds } = this.record;
        const answer = { subject: `answer.${answers.length}`, round: rounds.at(-1), parts: [], isStopped, views: [] };
        const { subject, parts, views } = answer;
        const [writer, early, late] = [this.#connect(), this.#connect(), this.#connect()];
        function watch(client) {
            const view = views[views.push([]) - 1];
            watchAnswer(client, subject, (text, state, { parts }) => view.push({ text, state, parts }));
        }
        async function* source(signal) {
            for (let i = 0; i < count; i++) {
                if (i === count >> 1) watch(late);
                const text = `${i} `.padEnd(isLarge && i === 1 ? SIZES.oversized : 0, "x");
                parts.push(i % 4 === 2 ? { text } : text);
                yield parts.at(-1);
                await pause(PART_MS);
            }
            // A stop can fail with its node, so the user tries again.
            while (isStopped && !signal.aborted && late.state !== "closed")
                await stopAnswer(late, subject)
                    .catch(() => {})
                    .then(() => pause(100));
        }
        answers.push(answer);
        watch(early);
        await streamAnswer(writer, subject, source).then(
            (text) => (answer.text = text),
            (error) => (answer.error = error),
        );
    }

    close() {
        for (const client of this.#clients.splice(0)) client.close();
    }
}

module.exports = { Answering };
