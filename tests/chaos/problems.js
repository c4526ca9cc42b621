"use strict";
// problems: the row of the operator, who watches /problems, the memory of the servers, and their old history.

const { pause, until } = require("../support/harness");
const { PROBLEMS_MS } = require("./promises.js");

const POLL_MS = 500;
const EVICTED_MAX = 0.25; // of the old history: the stores are full, so the rows' messages evict the oldest

// Jobs that are perhaps lost may stay in the list like lost ones. Other problems of a queue may not.
const kindOf = ({ kind, text }) => (kind === "work_queues" && text.includes("perhaps lost") ? "jobs_lost" : kind);

// The site fills the stores on purpose, and the nodes say so.
const isFullStore = ({ kind, text }) => kind === "values" && text.includes("have filled their memory");

class Problems {
    cell = { traffic: { checks: 0 }, allowed: {}, broken: {}, examples: {} };

    constructor(site, column) {
        Object.assign(this, { site, column });
    }

    // Runs until <isStopped>. No daemon may miss a node that the event has not touched.
    async watch() {
        const { problem, harms } = this.column;
        const lost = problem === "node_lost" ? harms : [];
        for (; !this.isStopped; await pause(POLL_MS)) {
            for (const { kind, node, text } of (await this.lists().catch(() => [])).flat())
                // a daemon may just stop
                if (kind === "no_nodes" || (kind === "node_lost" && !lost.includes(node)))
                    this.fault("healthy nodes missed", text);
            for (const { name, usedMb, limitMb } of this.site.memoryPeaks()) {
                this.cell.allowed["most memory in MiB"] = Math.max(
                    this.cell.allowed["most memory in MiB"] ?? 0,
                    usedMb,
                );
                if (usedMb > limitMb) this.fault("memory above the limit", `${name} has used ${usedMb} MiB`);
            }
        }
    }

    async expectFailure() {
        const { problem, harms } = this.column;
        const begin = Date.now();
        await this.expect("failure not named", this.column.namedMs, (list) =>
            list.some(({ kind, node }) => kind === problem && harms.includes(node)),
        );
        this.cell.allowed["failure named after ms"] = Date.now() - begin;
        await pause(2 * POLL_MS); // watch() sees the same lists
    }

    expectNone() {
        const { leaves = [], remains, harms } = this.column;
        const mustStay = ({ kind, node }) => kind === remains && harms.includes(node);
        return this.expect(
            "problems left",
            PROBLEMS_MS,
            (list) =>
                (remains === undefined || list.some(mustStay)) &&
                list.every((problem) => mustStay(problem) || isFullStore(problem) || leaves.includes(kindOf(problem))),
            null,
        );
    }

    // Each node must have the messages from <before> the event, unchanged and in order. Only the oldest may be gone.
    async expectOldHistory(before) {
        const old = before.map(({ messages }) => messages).reduce((a, b) => (a.length > b.length ? a : b));
        const after = await this.site.readOldHistories();
        this.cell.traffic["old messages before"] = old.length;
        this.cell.traffic["old messages after"] = Math.min(...after.map(({ messages }) => messages.length));
        for (const { name, messages } of after) {
            const example = `${name} has ${messages.length} of ${old.length} sampled messages`;
            if (messages.length <= old.length * (1 - EVICTED_MAX)) this.fault("old history lost", example);
            else if (messages.join() !== old.slice(-messages.length).join()) this.fault("old history differs", example);
        }
    }

    // --- private

    fault(measure, example) {
        this.cell.broken[measure] = 1;
        this.cell.examples[measure] ??= example;
    }

    async lists(skipped = this.column.blindDaemon) {
        const lists = Object.entries(await this.site.askDaemons("problems"));
        this.cell.traffic.checks++;
        return lists.filter(([daemon]) => daemon !== skipped).map(([, list]) => list);
    }

    // Adds a fault unless the problems of each daemon soon satisfy <isRight>.
    async expect(measure, timeoutMs, isRight, skipped) {
        let lists = [];
        await until(
            async () => (lists = await this.lists(skipped)).every(isRight) || pause(POLL_MS),
            measure,
            timeoutMs,
        ).catch(() =>
            this.fault(
                measure,
                lists
                    .flat()
                    .map(({ kind, text }) => `${kind}: ${text}`)
                    .join(" "),
            ),
        );
    }
}

module.exports = { Problems };
