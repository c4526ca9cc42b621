'use strict';
// jobs: three work queues with default rules, whose jobs are requests. The workers use nats.js and nats.go.
// Beside each queue, a plain queue group has the same load. Its failed requests are only printed, for comparison.

const readline = require('node:readline');
const { pause, spawnChild } = require('../../harness');
const { PASSWORD, REQUEST_TIMEOUT_MS, connectNats, inTime, several } = require('../clients.js');

const REQUESTER_GONE_MS = 5000; // a request waits this long for a caller that is away

// <workers>: with each library. <outlastsDrain>: a node that stops may have to close a worker during such a job.
const LOADS = {
    short: { workers: 3, pace: { everyMs: 100, burst: 200 }, workMs: [20], timeout: 20_000 },
    long: { workers: 8, pace: { everyMs: 2500 }, workMs: [10_000, 15_000, 20_000], timeout: 40_000, outlastsDrain: true },
    minute: { workers: 3, count: 6, workMs: [45_000, 52_000, 59_000], timeout: 75_000, outlastsDrain: true },
};

// Whether the node has received all that <client> has written since the time <at>.
const isConfirmed = (client, at) => inTime(client.flush()).catch(() => pause(0)).then(() => !client.connection.wasAway(at));

function startJsWorkers(row, site, subject, count, { begun, done }) {
    return several(count, async () => {
        const worker = await connectNats(row, site, 'worker');
        worker.subscribe(subject, { queue: 'workers', callback: async (_, message) => {
            const [number, ms] = message.string().split(' ').map(Number);
            begun(number, 'nats.js');
            await pause(ms);
            const at = Date.now();
            message.respond(message.data); // nats.js drops what it is given during a reconnect
            done(number, at, !await isConfirmed(worker, at));
        } });
        await worker.flush();
    });
}

function startGoWorkers(row, site, subject, count, { begun, done }) {
    const connections = Array.from({ length: count }, () => row.connection());
    const child = spawnChild(process.env.NATTER_GO_WORKERS, [`nats://worker:${PASSWORD}@${site.nats}`, subject, count],
        { stdio: ['ignore', 'pipe', 'inherit'] });
    child.once('exit', () => { throw new Error(`the Go workers of ${subject} have ended`); });
    readline.createInterface(child.stdout).on('line', (line) => {
        const [worker, event, number, at, isUnconfirmed] = line.split(' ');
        if (event === 'begun') begun(number, 'nats.go');
        else if (event === 'done') done(number, Number(at), isUnconfirmed === 'true');
        else connections[worker][event]();
    });
}

// Returns the reconnect that explains why the request for <job> has failed, if there is one.
function findExcuse(job, error, caller, { outlastsDrain }) {
    const wasLongAway = caller.breaks.some(({ from, to }) => to >= job.at && Math.min(to, Date.now()) - from >= REQUESTER_GONE_MS);
    if (!job.isConfirmed || (!job.library && wasLongAway)) return 'the caller';
    if (error.code !== 'TIMEOUT') return undefined;
    if (caller.wasAway(job.doneAt, job.doneAt + REQUEST_TIMEOUT_MS)) return 'the caller';
    return outlastsDrain && job.isResponseUnconfirmed ? `a ${job.library} worker` : undefined;
}

async function startGroup(row, site, callers, load, { name, subject, isPlain }) {
    const jobs = [];
    const events = {
        begun(number, library) {
            if (jobs[number].library) row.fault(`${name} twice`, `number ${number}`);
            jobs[number].library = library;
            if (!isPlain) row.count(`jobs for ${library}`);
        },
        done: (number, doneAt, isResponseUnconfirmed) => Object.assign(jobs[number], { doneAt, isResponseUnconfirmed }),
    };
    await startJsWorkers(row, site, subject, load.workers, events);
    startGoWorkers(row, site, subject, load.workers, events);

    async function ask() {
        const job = { number: jobs.length, at: Date.now() };
        const caller = callers[job.number % callers.length];
        const text = `${job.number} ${load.workMs[job.number % load.workMs.length]}`;
        jobs.push(job);
        const request = caller.request(subject, text, { timeout: load.timeout });
        const confirmation = isConfirmed(caller, job.at);

        const response = await request.catch(async (error) => {
            job.isConfirmed = await confirmation;
            const excuse = findExcuse(job, error, caller.connection, load);
            Object.assign(job, { mustRun: !excuse && !isPlain, mustNotRun: error.code === '503' });
            // A failure does not explain the loss of a response that was written long after it.
            throw Object.assign(new Error(`${error.message} for ${JSON.stringify(job)}`),
                { at: job.doneAt, isExcused: isPlain || Boolean(excuse), measure: excuse && `${name} lost in a reconnect of ${excuse}` });
        });
        if (response.string() !== text) row.fault('responses wrong', `${response.string()} for ${text}`);
    }
    if (load.pace) row.repeat(name, load.pace, ask);
    else row.atBegin(name, load.count, ask);

    row.atEnd(() => jobs.filter((job) => job.mustRun && !job.library)
        .map(({ number, at }) => ({ measure: `${name} missing`, example: `number ${number}`, at })));
    row.atEnd(() => jobs.filter((job) => job.mustNotRun && job.library)
        .map(({ number }) => ({ measure: `${name} run despite "no responders"`, example: `number ${number}` })));
}

module.exports = async (row, site) => {
    const callers = await several(3, () => connectNats(row, site, 'shop'));
    for (const [kind, load] of Object.entries(LOADS)) {
        if (kind === 'minute' && !row.lastsAMinute) continue;
        await startGroup(row, site, callers, load, { name: `${kind} jobs`, subject: `jobs.${kind}` });
        await startGroup(row, site, callers, load, { name: `plain ${kind} jobs`, subject: `jobs.plain.${kind}`, isPlain: true });
    }
};
