'use strict';
// jobs: two work queues with default rules. Short jobs take 20 ms, and long ones 10 to 20 s. All are requests.

const { pause } = require('../../harness');
const { REQUEST_TIMEOUT_MS, connectNats, inTime, several } = require('../clients.js');

const QUEUES = {
    short: { workers: 6, pace: { everyMs: 100, burst: 200 }, workMs: () => 20, timeout: 20_000 },
    long: { workers: 15, pace: { everyMs: 2500 }, workMs: (number) => 10_000 + number % 3 * 5000, timeout: 40_000 },
};

async function startQueue(row, site, name, { workers, pace, workMs, timeout }) {
    const jobs = [];
    await several(workers, async () => {
        const worker = await connectNats(row, site, 'worker');
        worker.subscribe(`jobs.${name}`, { queue: 'workers', callback: async (_, message) => {
            const job = jobs[message.string()];
            if (job.hasRun) row.fault(`${name} jobs twice`, `number ${job.number}`);
            job.hasRun = true;
            await pause(workMs(job.number));
            job.doneAt = Date.now();
            message.respond(message.data);
        } });
        await worker.flush();
    });

    const callers = await several(3, () => connectNats(row, site, 'shop'));
    row.repeat(`${name} jobs`, pace, async () => {
        const job = { number: jobs.length, at: Date.now() };
        const caller = callers[job.number % callers.length];
        jobs.push(job);
        const request = caller.request(`jobs.${name}`, String(job.number), { timeout });
        const isConfirmed = inTime(caller.flush()).catch(() => pause(0)).then(() => !caller.connection.wasAway(job.at));

        // Only the caller's own reconnect is an excuse: while it sends the job, or while the response travels.
        const response = await request.catch(async (error) => {
            job.isConfirmed = await isConfirmed;
            const hasMissedResponse = error.code === 'TIMEOUT' && caller.connection.wasAway(job.doneAt, job.doneAt + REQUEST_TIMEOUT_MS);
            throw Object.assign(error, { isExcused: !job.isConfirmed || hasMissedResponse });
        });
        if (response.string() !== String(job.number)) row.fault('responses wrong', `${response.string()} for ${job.number}`);
    });

    row.atEnd(() => jobs.filter((job) => job.isConfirmed && !job.hasRun)
        .map(({ number, at }) => ({ measure: `${name} jobs missing`, example: `number ${number}`, at })));
}

module.exports = async (row, site) => {
    for (const [name, queue] of Object.entries(QUEUES)) await startQueue(row, site, name, queue);
};
