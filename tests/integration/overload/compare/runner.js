"use strict";
// runner: runs one scenario of scenarios.js against natter or nats-server, and measures what the clients see.

const assert = require("node:assert/strict");
const fs = require("node:fs");
const { Process, file, pause, until } = require("../../../support/harness");
const { CLIENT_PORT, Connection, startGroup, sum, times } = require("./clients.js");
const { limitCpu } = require("./cpu_limit.js");
const { addressOf, createNetwork, limitBuffers, limitLinks, onHost } = require("./network.js");

const POLL_MS = 50;
const LOAD_MS_MIN = 1000;
const QUIET_MS = 1500; // without progress, after which the missing messages count as lost
const BUSY_QUIET_MS = 12_000; // the same while a publisher is blocked; longer than the default write_deadline
const DRAIN_MS_MAX = 60_000;

// Compression is off, because it would shrink the payloads to nothing. natter ignores the option.
const cluster = (node) => `cluster { name: east, listen: "${addressOf(node)}:6222", compression: off
    routes: [ ${times(node, (peer) => `"nats://${addressOf(peer)}:6222"`)} ] }`;
const hub = (node) => `${cluster(node)}\nleafnodes { listen: "${addressOf(node)}:7422", compression: off }`;
const leaf = `leafnodes { remotes: [ { url: "nats-leaf://${addressOf(1)}:7422", compression: off } ] }`;

// The configuration of each node, and the links to which linkMbit applies.
const TOPOLOGIES = {
    single: { configs: [""], links: [] },
    cluster: {
        configs: times(3, cluster),
        links: [
            [0, 1],
            [0, 2],
            [1, 2],
        ],
    },
    leaf: { configs: [hub(0), hub(1), leaf], links: [[1, 2]] },
};

async function acceptsClients(node) {
    const connection = new Connection(addressOf(node));
    await connection.flush();
    const { isClosed } = connection;
    connection.socket.destroy();
    return !isClosed;
}

const peakMibOf = ({ pid }) => /VmHWM:\s*(\d+)/.exec(fs.readFileSync(`/proc/${pid}/status`, "utf8"))[1] / 1024;

class Run {
    servers = [];
    groups = [];
    limits = []; // functions that remove them

    constructor(scenario) {
        this.scenario = scenario;
        this.topology = TOPOLOGIES[scenario.topology];
    }

    async startServers(program) {
        const { shards, maxMemoryMib, messageBytes, socketBytes } = this.scenario;
        const limit = `max_payload: ${Math.max(messageBytes, 2 ** 20)}`;
        limitBuffers(socketBytes);
        const { isReference } = new Process(program);
        const args = isReference
            ? []
            : ["--shards", shards, ...(maxMemoryMib ? [`--max_memory=${maxMemoryMib}mb`] : [])];
        for (const [node, config] of this.topology.configs.entries()) {
            const path = file(`node${node}.conf`);
            const listen = `listen: "${addressOf(node)}:${CLIENT_PORT}"`;
            fs.writeFileSync(path, `server_name: n${node}\n${listen}\n${limit}\n${config}\n`);
            const server = new Process("nsenter").start(onHost(node, program, "-c", path, ...args));
            this.servers.push(server);
            await until(() => server.hasExited || acceptsClients(node), `node ${node} accepts clients`);
            assert.ok(!server.hasExited, `node ${node} did not start: ${server.log}`);
        }
    }

    // Waits until a new subscription on each node receives messages from all nodes.
    async awaitInterest(name) {
        const heard = new Set();
        const nodes = [...this.servers.keys()];
        const connections = nodes.map(
            (node) => new Connection(addressOf(node), { onMessage: (subject) => heard.add(subject) }),
        );
        try {
            connections.forEach((connection, node) => connection.send(`SUB ${name}.${node}.* 1\r\n`));
            await until(() => {
                for (const from of nodes)
                    for (const to of nodes) connections[from].send(`PUB ${name}.${to}.${from} 0\r\n\r\n`);
                return heard.size === nodes.length ** 2;
            }, "all nodes reach each other");
        } finally {
            connections.forEach(({ socket }) => socket.destroy());
        }
    }

    async connectClients() {
        const { publishers, subscribers, services, messageBytes } = this.scenario;
        const add = (kind, options) =>
            this.groups.push(
                startGroup(kind, {
                    count: 1,
                    subject: "feed",
                    messageBytes,
                    address: addressOf(options.node),
                    ...options,
                }),
            );
        subscribers.forEach((options) => add("Subscribers", options));
        services.forEach((options, id) => {
            add("Requester", { id, node: options.requester });
            add("Service", { id, replyBytes: 16, ...options });
        });
        publishers.forEach((options) => add("Publishers", options));

        await this.awaitInterest("linked");
        for (const group of this.groups) await group.call("connect"); // in order, for a repeatable choice of shards
        await this.awaitInterest("subscribed");
        await pause(100); // the interest of other shards may take another path
    }

    callAll(method) {
        return Promise.all(this.groups.map((group) => group.call(method)));
    }

    isReading({ isStalled, node }) {
        const { hung } = this.scenario;
        return !isStalled && !(hung?.node === node && !hung.forMs);
    }

    // Returns the totals of all clients that read. A queue group expects each message once.
    async count() {
        const statuses = await this.callAll("status");
        const groups = this.groups.map((group, i) => ({ ...group, ...statuses[i] })).filter((g) => this.isReading(g));
        const readers = groups.filter(({ kind }) => kind === "Subscribers");
        const sentTo = (subject) => sum(groups, (group) => (group.subject === subject ? group.sent : 0));
        const copiesFor = (reader) => {
            if (!reader.queue) return reader.count;
            if (reader.groups) return reader.groups;
            return reader === readers.find(({ queue }) => queue === reader.queue) ? 1 : 0;
        };
        return {
            sent: sum(groups, ({ sent }) => sent),
            expected: sum(readers, (reader) => copiesFor(reader) * sentTo(reader.subject)),
            received: sum(readers, ({ received }) => received),
            readBytes: sum(readers, ({ readBytes }) => readBytes),
            closed: sum(groups, ({ closed }) => closed),
            isBusy: this.isHanging || groups.some(({ isBusy }) => isBusy),
        };
    }

    // Waits until all messages have arrived, nothing progresses, or the time is over. Returns the last totals, and the
    // time until the last progress.
    async watch(limitMs, quietMs) {
        const begin = Date.now();
        let [last, progressAt] = [{}, begin];
        for (;;) {
            await pause(POLL_MS);
            const totals = await this.count();
            if (totals.sent !== last.sent || totals.readBytes !== last.readBytes || totals.isBusy !== last.isBusy)
                progressAt = Date.now();
            last = totals;
            const isComplete = !totals.isBusy && totals.received >= totals.expected;
            const isQuiet = Date.now() - progressAt > (totals.isBusy ? BUSY_QUIET_MS : quietMs);
            const isLate = Date.now() - begin >= limitMs;
            if (isComplete || isQuiet || isLate) return { ...totals, isLate, activeMs: progressAt - begin };
        }
    }

    hang({ node, forMs }) {
        this.servers[node].signal("SIGSTOP");
        if (!forMs) return;
        this.isHanging = true;
        this.hangTimer = setTimeout(() => {
            this.servers[node].signal("SIGCONT");
            this.isHanging = false;
        }, forMs);
    }

    removeLimits() {
        for (const remove of this.limits.splice(0)) remove();
    }

    async measure(quietMs) {
        const { linkMbit, cpuLimit, hung, seconds, messageBytes } = this.scenario;
        if (linkMbit) this.limits.push(limitLinks(this.topology.links, linkMbit));
        if (cpuLimit) this.limits.push(limitCpu(this.servers[cpuLimit.node].pid, cpuLimit.cpus));
        if (hung) this.hang(hung);
        for (const group of this.groups) await group.call("start"); // subscribers first, and publishers last
        const loadQuietMs = cpuLimit ? Infinity : quietMs; // a starved node may send nothing for seconds
        const [load] = await Promise.all([this.watch(seconds * 1000, loadQuietMs), pause(LOAD_MS_MIN)]);
        const services = (await this.callAll("stop")).filter(Boolean);

        // Messages that are only late must not count as lost, so everything may now drain at full speed.
        this.removeLimits();
        await this.callAll("drain");
        const { expected, received, closed, isLate } = await this.watch(DRAIN_MS_MAX, quietMs);
        assert.ok(!isLate, `messages still arrive ${DRAIN_MS_MAX} ms after the load`);
        this.servers.forEach((server, node) => assert.ok(!server.hasExited, `node ${node} has exited`));
        assert.ok(received <= expected, `${received} messages arrived, but only ${expected} were expected`);

        const mbPerSec = (messages) => (messages * messageBytes) / load.activeMs / 1000;
        return {
            closed,
            expected,
            received,
            services,
            lostPercent: (100 * (expected - received)) / Math.max(expected, 1),
            inMbPerSec: mbPerSec(load.sent),
            outMbPerSec: mbPerSec(load.received),
            peakMib: Math.max(...this.servers.map(peakMibOf)),
        };
    }

    async stop() {
        clearTimeout(this.hangTimer);
        this.removeLimits();
        await Promise.all([...this.servers.map((server) => server.kill()), ...this.groups.map((group) => group.end())]);
    }
}

// Runs <scenario> with the server binary <program>. Returns the nodes' logs, and either an error text or:
//     closed                       clients that read, but were closed by the server
//     expected, received           messages, for all subscribers that read; also as lostPercent
//     services                     for each service: requests, timeouts and p99Ms
//     inMbPerSec, outMbPerSec      payload that was published and delivered during the load
//     peakMib                      of the largest node
async function runScenario(scenario, program, quietMs = QUIET_MS) {
    await createNetwork();
    const run = new Run(scenario);
    const logs = () => run.servers.map(({ log }) => log);
    try {
        await run.startServers(program);
        await run.connectClients();
        return { ...(await run.measure(quietMs)), logs: logs() };
    } catch (error) {
        return { error: error.message, logs: logs() };
    } finally {
        await run.stop();
    }
}

module.exports = { runScenario };
