"use strict";
// row: the process of one row. It repeats the operations of rows/NAME.js, and counts their faults.

const { TIMEOUT_MS, pause, until } = require("../support/harness");
const { ROWS, SLACK_MS, SPREAD_MS, WAY_MS, isHarmed } = require("./promises.js");

const NAME = process.argv[2];
const TICK_MS = 100;
const FINAL_CHECKS_MS = 30_000; // longer than the grace of presence

// The times in which a client was away, as its library reports them, and the nodes that it has used.
class Connection {
    breaks = [];
    stays = [];
    isUp = false;
    isClosed = false; // by the row itself

    // The client has connected, and its node has the subscriptions.
    up() {
        if (!this.isUp && this.breaks.length > 0) this.breaks.at(-1).to = Date.now();
        this.isUp = true;
    }

    // <isExpiry>: the node has closed the connection because its token has expired.
    down(isExpiry = false) {
        if (this.isUp) this.breaks.push({ from: Date.now(), to: Infinity, node: this.node, isExpiry });
        this.isUp = false;
    }

    arrive(node) {
        if (this.stays.length > 0) this.stays.at(-1).to = Date.now();
        this.stays.push({ node, from: this.stays.at(-1)?.to ?? 0, to: Infinity });
        this.node = node;
    }

    breaksIn(from, to = Date.now()) {
        return this.breaks.filter((away) => away.from <= to && away.to >= from);
    }

    wasAway(from, to) {
        return this.breaksIn(from, to).length > 0;
    }

    // Like wasAway(), but includes the moment in which other nodes did not know its subscriptions yet.
    wasDeaf(from, to) {
        return this.wasAway(from - SPREAD_MS, to);
    }

    nodesIn(from, to = Date.now()) {
        return this.stays.filter((stay) => stay.from <= to && stay.to >= from).map(({ node }) => node);
    }
}

class Row {
    connections = [];
    activities = [];
    firstActivities = [];
    finalChecks = [];
    faults = [];
    traffic = {};
    running = new Set();
    peaks = {};
    stalls = [];

    // --- for the files in rows/

    connection() {
        this.connections.push(new Connection());
        return this.connections.at(-1);
    }

    // Calls <operation> every <everyMs>, and <burst> times more in a burst, with the argument true. With <isSerial>,
    // each call waits for the one before. An exception counts as "<name> failed". It may have the members <measure>,
    // <at>, <nodes> and <isExcused>, for fault(). With <isJudgedLater>, a final check reports it instead.
    repeat(name, { everyMs, burst = 0, isSerial = false }, operation) {
        this.traffic[name] = 0;
        this.activities.push({ name, everyMs, burst, isSerial, operation, lastBegin: 0 });
    }

    // Calls <operation> <count> times at once, before the event. It must last until the event has begun.
    atBegin(name, count, operation) {
        this.firstActivities.push(...Array(count).fill({ name, operation }));
    }

    // <at> is the time when the operation began. <isExcused>: a reconnect explains the fault.
    // <nodes> are those that the operation has passed. Without them, no failure explains the fault.
    fault(measure, example, { at = Date.now(), nodes, isExcused = false } = {}) {
        this.faults.push({ measure, example, at, nodes, isExcused });
    }

    // Call it only in final checks.
    isAllowed(fault) {
        return fault.isExcused || isHarmed(this.column, this.event, fault);
    }

    // The time in which the process of this row stood still. That is the fault of the machine, so no bound counts it.
    stalledMs(from, to = Date.now()) {
        return this.stalls.reduce(
            (sum, stall) => sum + Math.max(0, Math.min(to, stall.to) - Math.max(from, stall.from)),
            0,
        );
    }

    // The output shows the highest <value>, so that a reader sees how much room a bound has.
    peak(name, value) {
        this.peaks[name] = Math.max(this.peaks[name] ?? 0, value);
    }

    // <check> returns faults. When the traffic has stopped, the row calls it until each is allowed, or <isFinal>.
    atEnd(check) {
        this.finalChecks.push(check);
    }

    // Counts what the clients have done or received since the event began. A count that stays 0 fails the cell.
    count(name, number = 1) {
        this.traffic[name] = (this.traffic[name] ?? 0) + number;
    }

    // --- for main.js

    async connect(addresses, column) {
        this.column = column;
        const slackMs = Math.max(ROWS[NAME].slackMs ?? SLACK_MS, addresses.slackMs ?? 0);
        this.awayMsMax = ROWS[NAME].delayMs + slackMs;
        this.leftAfterMs = column.leftAfterMs?.[NAME] ?? column.leftAfterMs?.others;
        this.wayMsMax = Math.max(column.wayMs ?? ROWS[NAME].wayMs ?? WAY_MS, addresses.slackMs ?? 0);
        await require(`./rows/${NAME}.js`)(this, addresses);
        await until(() => this.connections.every(({ isUp }) => isUp), "all clients are connected");
    }

    async begin() {
        this.watchStalls();
        for (const activity of this.firstActivities) this.run(activity);
        for (const activity of this.activities) this.keepRunning(activity);
        await this.nextRound();
        for (const name in this.traffic) this.traffic[name] = 0;
    }

    announce(event) {
        this.event = event;
        this.onEvent?.();
    }

    async burst() {
        await Promise.all(
            this.activities.flatMap((activity) =>
                Array.from({ length: activity.burst }, () => this.run(activity, true)),
            ),
        );
    }

    // Returns the cell.
    async finish(event) {
        this.event = event;
        await this.nextRound();
        this.isStopped = true;
        await Promise.all(this.running);

        const cell = { traffic: this.traffic, allowed: this.peaks, broken: {}, examples: {}, seconds: 0 };
        const last = await this.finalFaults();
        for (const fault of [...this.faults, ...last, ...this.trafficFaults(), ...this.hangFaults()]) {
            const counts = this.isAllowed(fault) ? cell.allowed : cell.broken;
            const where = fault.nodes ? ` at ${[...new Set(fault.nodes)].join(", ")}` : "";
            const when = fault.at ? ` (${((fault.at - event.begin) / 1000).toFixed(1)} s after the event began)` : "";
            counts[fault.measure] = (counts[fault.measure] ?? 0) + 1;
            if (counts === cell.broken) cell.examples[fault.measure] ??= fault.example + where + when;
            if (fault.at) cell.seconds = Math.max(cell.seconds, Math.ceil((fault.at - event.end) / 1000));
        }
        return cell;
    }

    // --- private

    async watchStalls() {
        while (!this.isStopped) {
            const from = Date.now() + TICK_MS;
            await pause(TICK_MS);
            if (Date.now() - from < TICK_MS) continue;
            this.stalls.push({ from, to: Date.now() });
            this.peak("stalls of the test in ms", this.stalledMs(0));
        }
    }

    run(activity, isBurst = false) {
        const attempt = async () => {
            const at = (activity.lastBegin = Date.now());
            try {
                await activity.operation(isBurst);
                this.count(activity.name);
            } catch (error) {
                if (error.isJudgedLater) return;
                this.fault(error.measure ?? `${activity.name} failed`, error.message, { ...error, at: error.at ?? at });
            }
        };
        const done = (activity.last = activity.isSerial && activity.last ? activity.last.then(attempt) : attempt());
        this.running.add(done);
        return done.then(() => this.running.delete(done));
    }

    async keepRunning(activity) {
        while (!this.isStopped) {
            const done = this.run(activity);
            await Promise.all([pause(activity.everyMs), activity.isSerial && done]);
        }
    }

    // Waits until each operation has begun once more. The limit is in ticks, so it leaves out stalls of this process.
    async nextRound() {
        const from = Date.now();
        for (let ticks = 0; this.activities.some(({ lastBegin }) => lastBegin <= from); ticks++) {
            if (ticks * TICK_MS > TIMEOUT_MS) throw new Error("an operation does not begin again");
            await pause(TICK_MS);
        }
    }

    async finalFaults() {
        for (const end = Date.now() + FINAL_CHECKS_MS + this.awayMsMax; ; await pause(1000)) {
            const faults = (await Promise.all(this.finalChecks.map((check) => check()))).flat();
            if (faults.every((fault) => fault.isFinal || this.isAllowed(fault)) || Date.now() > end) return faults;
        }
    }

    *trafficFaults() {
        const { reconnects, harms, endsConnections, delaysConnections } = this.column;
        for (const name in this.traffic) if (this.traffic[name] === 0) yield { measure: "no traffic", example: name };
        for (const { breaks } of this.connections) {
            let count = 0;
            for (const { from: at, to, node, isExpiry } of breaks) {
                const ms = Math.min(to, Date.now()) - at - this.stalledMs(at, to);
                const example = `a client of ${node} was away for ${ms} ms`;
                const limit = (endsConnections || delaysConnections) && harms.includes(node) ? 1 : reconnects;
                this.peak("longest reconnect in ms", ms);
                if (ms > this.awayMsMax)
                    yield { measure: to < Infinity ? "slow reconnects" : "clients gone", example, at };
                if (isExpiry) yield { measure: "pods closed at the expiry", example, at };
                else yield { measure: "reconnects", example, at, isExcused: ++count <= limit };
            }
        }
    }

    *hangFaults() {
        if (this.leftAfterMs === undefined) return;
        const { begin } = this.event,
            [node] = this.column.harms;
        for (const connection of this.connections) {
            if (connection.isClosed || !connection.nodesIn(begin, begin).includes(node)) continue;
            const backAt = connection.breaksIn(begin)[0]?.to ?? Infinity;
            const ms = backAt - begin - this.stalledMs(begin, backAt);
            this.peak("longest time to replace the hung node in ms", ms);
            if (ms > this.leftAfterMs + this.awayMsMax)
                yield { measure: "clients kept by a hung node", example: `back after ${ms} ms` };
        }
    }
}

const row = new Row();
process.on("message", async ({ method, args }) => process.send((await row[method](...args)) ?? {}));
process.on("disconnect", () => process.exit(1));
