'use strict';
// row: the process of one row. It repeats the operations of rows/NAME.js, and counts their faults.

const { TIMEOUT_MS, pause, until } = require('../harness');
const { COLUMNS, isAllowed } = require('./promises.js');

// The times in which a client was away, as its library reports them.
class Connection {
    breaks = [];
    isUp = false;

    // The client has connected, and the node has confirmed its subscriptions.
    up() {
        if (!this.isUp && this.breaks.length > 0) this.breaks.at(-1).to = Date.now();
        this.isUp = true;
    }

    down() {
        if (this.isUp) this.breaks.push({ from: Date.now(), to: Infinity });
        this.isUp = false;
    }

    wasAway(from, to = Date.now()) { return this.breaks.some((away) => away.from <= to && away.to >= from); }
}

class Row {
    connections = [];
    activities = [];
    firstActivities = [];
    finalChecks = [];
    faults = [];
    traffic = {};
    running = new Set();
    patienceMs = 20_000; // for a reconnect, and for the final checks

    // --- for the files in rows/

    connection() {
        this.connections.push(new Connection());
        return this.connections.at(-1);
    }

    // Calls <operation> every <everyMs>, and <burst> times more in a burst, with the argument true. With <isSerial>,
    // each call waits for the one before. An exception counts as "<name> failed". It may have the members <measure>,
    // <at> and <isExcused>, for fault().
    repeat(name, { everyMs, burst = 0, isSerial = false }, operation) {
        this.traffic[name] = 0;
        this.activities.push({ name, everyMs, burst, isSerial, operation, lastBegin: 0 });
    }

    // Calls <operation> <count> times at once, before the event. It must last until the event has begun.
    atBegin(name, count, operation) {
        this.traffic[name] = 0;
        this.firstActivities.push(...Array(count).fill({ name, operation }));
    }

    // <at> is the time when the operation began. <isExcused>: a reconnect explains the fault.
    fault(measure, example, { at = Date.now(), isExcused = false } = {}) {
        this.faults.push({ measure, example, at, isExcused });
    }

    // <check> returns faults. When the traffic has stopped, the row calls it until the promise allows all of them.
    atEnd(check) { this.finalChecks.push(check); }

    // Counts what the clients have done or received since the event began. A count that stays 0 fails the cell.
    count(name, number = 1) { this.traffic[name] = (this.traffic[name] ?? 0) + number; }

    // --- for day.js

    async connect(addresses, column) {
        this.lastsAMinute = COLUMNS[column].lastsAMinute;
        await require(`./rows/${process.argv[2]}.js`)(this, addresses);
        await until(() => this.connections.every(({ isUp }) => isUp), 'all clients are connected');
    }

    async begin() {
        for (const activity of this.firstActivities) this.run(activity);
        for (const activity of this.activities) this.keepRunning(activity);
        await this.nextRound();
        for (const name in this.traffic) this.traffic[name] = 0;
    }

    async burst() {
        await Promise.all(this.activities.flatMap((activity) => Array.from({ length: activity.burst }, () => this.run(activity, true))));
    }

    // Returns the cell.
    async finish(column, event) {
        await this.nextRound();
        this.isStopped = true;
        await Promise.all(this.running);
        this.atEnd(() => this.connections.filter(({ breaks, isUp }) => !isUp && Date.now() - breaks.at(-1).from > this.patienceMs)
            .map(() => ({ measure: 'clients gone', example: 'a client has not returned' })));

        const cell = { traffic: this.traffic, allowed: {}, broken: {}, examples: {}, seconds: 0 };
        const last = await this.finalFaults((fault) => isAllowed(column, event, fault));
        for (const fault of [...this.faults, ...last, ...this.trafficFaults(COLUMNS[column], event)]) {
            const counts = isAllowed(column, event, fault) ? cell.allowed : cell.broken;
            const when = fault.at ? ` (${((fault.at - event.begin) / 1000).toFixed(1)} s after the event began)` : '';
            counts[fault.measure] = (counts[fault.measure] ?? 0) + 1;
            if (counts === cell.broken) cell.examples[fault.measure] ??= fault.example + when;
            if (fault.at) cell.seconds = Math.max(cell.seconds, Math.ceil((fault.at - event.end) / 1000));
        }
        const breaksMs = this.connections.flatMap(({ breaks }) => breaks.map(({ from, to }) => Math.min(to, Date.now()) - from));
        if (breaksMs.length > 0) cell.allowed['longest reconnect in ms'] = breaksMs.reduce((a, b) => Math.max(a, b));
        return cell;
    }

    // --- private

    run(activity, isBurst = false) {
        const attempt = async () => {
            const at = activity.lastBegin = Date.now();
            try {
                await activity.operation(isBurst);
                this.count(activity.name);
            } catch (error) {
                this.fault(error.measure ?? `${activity.name} failed`, error.message, { at: error.at ?? at, isExcused: error.isExcused });
            }
        };
        const done = activity.last = activity.isSerial && activity.last ? activity.last.then(attempt) : attempt();
        this.running.add(done);
        return done.then(() => this.running.delete(done));
    }

    async keepRunning(activity) {
        while (!this.isStopped) {
            const done = this.run(activity);
            await Promise.all([pause(activity.everyMs), activity.isSerial && done]);
        }
    }

    // Waits until each operation has begun once more.
    nextRound() {
        const now = Date.now();
        return until(() => this.activities.every(({ lastBegin }) => lastBegin > now), 'each operation begins again',
            TIMEOUT_MS + this.patienceMs);
    }

    async finalFaults(isAcceptable) {
        for (const end = Date.now() + this.patienceMs; ; await pause(1000)) {
            const faults = (await Promise.all(this.finalChecks.map((check) => check()))).flat();
            if (faults.every(isAcceptable) || Date.now() > end) return faults;
        }
    }

    * trafficFaults({ reconnects = Infinity }, event) {
        for (const name in this.traffic)
            if (this.traffic[name] === 0) yield { measure: 'no traffic', example: name };
        for (const { breaks } of this.connections) {
            const count = breaks.filter(({ from }) => from >= event.begin).length;
            for (let i = 0; i < count; i++)
                yield { measure: 'reconnects', example: `one client had ${count}`, isExcused: i < reconnects };
        }
    }
}

const row = new Row();
process.on('message', async ({ method, args }) => process.send(await row[method](...args) ?? {}));
process.on('disconnect', () => process.exit(1));
