"use strict";
// jobs: work queues that set only max_wait. Pods send requests, and a backend posts jobs by HTTP. The workers are pods
// with nats.js and nats.go. Two of the three callers are in another namespace, for which the workers have a grant.

const readline = require("node:readline");
const { pause, spawnChild, until } = require("../../support/harness");
const { connectNats, inTime, post, several } = require("../clients.js");
const { ANY_NODE } = require("../promises.js");

const CONFIRMED_BUT_LOST = "posted jobs lost after a 204";
const REQUESTER_GONE_MS = 5000; // a request waits this long for a caller that is away

// <workers>: with each library. <outlastsDrain>: a node that stops may have to close a worker during such a job.
const LOADS = {
    short: { workers: 3, pace: { everyMs: 100, burst: 200 }, workMs: [20], timeout: 20_000 },
    posted: { workers: 3, pace: { everyMs: 200, burst: 50 }, workMs: [20], isPosted: true },
    long: {
        workers: 8,
        pace: { everyMs: 2500 },
        workMs: [10_000, 15_000, 20_000],
        timeout: 40_000,
        outlastsDrain: true,
    },
    minute: { workers: 3, count: 6, workMs: [45_000, 52_000, 59_000], timeout: 75_000, outlastsDrain: true },
};

// Whether the node has received all that <client> has written since the time <at>.
const isConfirmed = (client, at) =>
    inTime(client.flush())
        .catch(() => pause(0))
        .then(() => !client.connection.wasAway(at));

function startJsWorkers(row, site, subject, count, { begun, done }) {
    return several(count, async () => {
        const worker = await connectNats(row, site, "shop.worker");
        worker.subscribe(subject, {
            queue: "workers",
            callback: async (_, message) => {
                const [number, ms] = message.string().split(" ").map(Number);
                begun(number, "nats.js", worker.connection);
                await pause(ms);
                const at = Date.now();
                message.respond(message.data); // nats.js drops what it is given during a reconnect
                done(number, at, !(await isConfirmed(worker, at)));
            },
        });
        await worker.flush();
        return worker.connection;
    });
}

async function startGoWorkers(row, site, subject, count, { begun, done }) {
    const connections = Array.from({ length: count }, () => row.connection());
    const child = spawnChild(process.env.NATTER_GO_WORKERS, [site.nats, subject, count, `${site.tokens}/shop.worker`], {
        stdio: ["ignore", "pipe", "inherit"],
    });
    child.once("exit", () => {
        throw new Error(`the Go workers of ${subject} have ended`);
    });
    readline.createInterface(child.stdout).on("line", (line) => {
        const [worker, event, ...args] = line.split(" ");
        const connection = connections[worker];
        if (event === "begun") begun(args[0], "nats.go", connection);
        if (event === "done") done(args[0], Number(args[1]), args[2] === "true");
        if (event === "down") connection.down(args[0] === "true");
        if (event === "up") {
            connection.arrive(args[0]);
            connection.up();
        }
    });
    await until(() => connections.every(({ isUp }) => isUp), `the Go workers of ${subject} are connected`);
    return connections;
}

class Queue {
    jobs = [];

    constructor(row, site, kind) {
        Object.assign(this, { row, site, name: `${kind} jobs`, subject: `shop.jobs.${kind}`, load: LOADS[kind] });
    }

    async start(callers) {
        const { row, site, name, subject, load, jobs } = this;
        const events = {
            begun(number, library, worker) {
                if (jobs[number].worker) row.fault(`${name} twice`, `number ${number}`);
                Object.assign(jobs[number], { library, worker, workerNode: worker.node, begunAt: Date.now() });
                row.count(`jobs for ${library}`);
            },
            done: (number, doneAt, isResponseUnconfirmed) =>
                Object.assign(jobs[number], { doneAt, isResponseUnconfirmed }),
        };
        this.workers = [
            ...(await startJsWorkers(row, site, subject, load.workers, events)),
            ...(await startGoWorkers(row, site, subject, load.workers, events)),
        ];

        const send = () => {
            const job = { number: jobs.length, at: Date.now() };
            const text = `${job.number} ${load.workMs[job.number % load.workMs.length]}`;
            jobs.push(job);
            return load.isPosted ? this.post(job, text) : this.request(job, text, callers[job.number % callers.length]);
        };
        if (load.pace) row.repeat(name, load.pace, send);
        else row.atBegin(name, load.count, send);
        row.atEnd(() => this.faults());
    }

    async post(job, text) {
        const { node = ANY_NODE } = await inTime(post(this.site, `/publish/${this.subject}`, text)).catch(
            (error) => (job.error = error),
        );
        job.nodes = [node];
        if (job.error) throw Object.assign(job.error, { isJudgedLater: true });
    }

    async request(job, text, client) {
        const request = client.request(this.subject, text, { timeout: this.load.timeout });
        const confirmation = isConfirmed(client, job.at);
        const response = await request.catch(async (error) => {
            Object.assign(job, {
                error,
                caller: client.connection,
                nodes: client.connection.nodesIn(job.at),
                isConfirmed: await confirmation,
            });
            throw Object.assign(error, { isJudgedLater: true });
        });
        if (response.string() !== text) this.row.fault("responses wrong", `${response.string()} for ${text}`);
    }

    // Returns whose reconnect explains why the request for <job> has failed, if there is one.
    findExcuse(job) {
        const wasLongAway = job.caller.breaksIn(job.at).some(({ from, to }) => to - from >= REQUESTER_GONE_MS);
        if (!job.isConfirmed || (!job.worker && wasLongAway)) return "the caller";
        if (job.error.isNoResponders?.()) return undefined;
        if (job.caller.wasDeaf(job.doneAt, job.doneAt + this.row.wayMsMax)) return "the caller";
        return this.load.outlastsDrain && job.isResponseUnconfirmed ? `a ${job.library} worker` : undefined;
    }

    // Returns the fault of a job that has failed, or has not run.
    // A job passes the node of its caller, the owner of its queue, and the node of its worker.
    faultOf(job, owner) {
        const { number, error, worker, doneAt } = job;
        const example = `${error?.message ?? "204"} for number ${number}, which ${worker ? `${job.library} has` : "has not"} run,`;
        // A failure does not explain the loss of a response that was written long after it. But a hung node can delay a
        // job until its caller no longer waits for the response.
        const isLate = doneAt > job.at + this.load.timeout;
        const fault = {
            example,
            at: isLate ? job.at : (doneAt ?? job.at),
            isFinal: true,
            nodes: [...job.nodes, owner, job.workerNode ?? owner],
        };
        const excuse = job.caller && this.findExcuse(job);
        if (worker && error.isNoResponders?.())
            return { ...fault, measure: `${this.name} run despite "no responders"`, nodes: undefined };
        if (excuse) return { ...fault, measure: `${this.name} lost in a reconnect of ${excuse}`, isExcused: true };
        if (job.caller && worker?.wasAway(job.begunAt, doneAt))
            return { ...fault, measure: "responses refused after a reconnect" };
        if (error) return { ...fault, measure: `${this.name} failed`, isUnseen: !worker };
        if (!this.row.isAllowed(fault))
            return { ...fault, measure: `${this.name} missing`, isUnseen: true, isFinal: false };
        // Only the death of a node may lose a job that HTTP has confirmed.
        return {
            ...fault,
            measure: CONFIRMED_BUT_LOST,
            isUnseen: true,
            nodes: this.row.column.endsConnections && fault.nodes,
        };
    }

    // The owner can lose one job on the way to each worker behind the failure. No worker sees that job.
    faults() {
        const { row } = this;
        const owner = row.event.owners[this.subject];
        const faults = this.jobs.filter(({ error, worker }) => error || !worker).map((job) => this.faultOf(job, owner));
        const unexplained = faults
            .filter((fault) => fault.isUnseen && !row.isAllowed(fault))
            .sort((a, b) => (a.measure === CONFIRMED_BUT_LOST) - (b.measure === CONFIRMED_BUT_LOST));
        const ways = this.workers
            .map((worker) => [owner, worker.nodesIn(row.event.begin)[0]])
            .filter((nodes) => row.isAllowed({ at: row.event.begin, nodes }));
        unexplained
            .slice(0, ways.length)
            .forEach((fault, i) =>
                Object.assign(fault, { measure: `${this.name} lost on the way to a worker`, nodes: ways[i] }),
            );
        return faults;
    }
}

module.exports = async (row, site) => {
    const callers = await several(3, (i) => connectNats(row, site, i === 0 ? "shop.caller" : "web.front"));
    for (const kind in LOADS)
        if (kind !== "minute" || row.column.lastsAMinute) await new Queue(row, site, kind).start(callers);
};
