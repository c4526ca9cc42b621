"use strict";
// runner: runs one scenario of scenarios.js, and checks the result.

const assert = require("node:assert/strict");
const { pause, until } = require("../../support/harness");
const { join, pub, say, times } = require("../../support/js/memory.js");
const { Client, LAST_NUMBER, natsPublish, payloadOf } = require("./clients.js");
const { Cluster } = require("./cluster.js");

const PREFIXES = { history: "room.7", value: "stock", none: "live" };
const SUBJECTS = 100;
const LOGINS_AT_ONCE = 100;
const FAULT_MS = 2500; // how long a node stalls, or clients misbehave; a node tolerates a stalled client for 2 s
const PROGRESS_TIMEOUT_MS = 120_000;
const ROLLUP_HEADER = "NATS/1.0\r\nNats-Rollup: sub\r\n\r\n";

// Messages enter the cluster at run.source. The node run.target always has clients.
const FAULTS = {
    partition: (run) => run.cluster.partitionDuring(() => run.publish()),

    // The other nodes miss messages that no longer exist when the partition heals.
    async rollup(run) {
        const parts = pub("answer.7.1", 10).repeat(5);
        const rollup = `HPUB answer.7.1 ${ROLLUP_HEADER.length} ${ROLLUP_HEADER.length + 5}\r\n${ROLLUP_HEADER}whole\r\n`;
        await sendAsBackend(run.source, parts);
        await run.cluster.partitionDuring(async () => {
            await sendAsBackend(run.source, parts + rollup);
            await run.publish();
        });
    },

    async stall(run) {
        run.target.signal("SIGSTOP");
        await Promise.all([run.publish(), pause(FAULT_MS).then(() => run.target.signal("SIGCONT"))]);
    },

    restart: (run) => restartTarget(run, run.target),
    failover: (run) =>
        restartTarget(
            run,
            run.cluster.nodes.find((node) => node !== run.source && node !== run.target),
        ),
    route_burst: (run) => run.publish(),
    local_burst: (run) => run.publish(run.target),

    async partial_publish(run) {
        run.clients.forEach((client) => client.publishPartly(63_000));
        await Promise.all([run.publish(), pause(FAULT_MS)]);
        run.reconnect(run.clients);
    },

    // Further backends request stored values, and do not read the answers.
    async unread_requests(run) {
        const { containerMib, messageBytes } = run.scenario;
        const inbox = `inbox.${"x".repeat(3000)}`; // the node holds the reply subject of each unfinished request
        const backends = times(
            containerMib,
            () => new Client({ node: run.target, protocol: "nats", subjects: ["inbox.*"], isBackend: true }),
        );
        await sendAsBackend(
            run.target,
            times(Math.min(100, Math.ceil(1e6 / messageBytes)), (i) => pub(`user.v.${i}`, messageBytes)).join(""),
        );
        await connectAll(backends);
        for (const backend of backends) {
            backend.readAt(0);
            backend.send(`PUB $SYS.REQ.LAST_VALUE ${inbox} 8\r\nuser.v.*\r\n`.repeat(256));
        }
        await Promise.all([run.publish(), pause(FAULT_MS)]);
        backends.forEach((backend) => backend.close());
    },
};

// Kills the target and starts it again. All its clients then reconnect to <next> at once.
async function restartTarget(run, next) {
    const clients = run.clients.filter(({ node }) => node === run.target);
    run.noteClosedClients();
    run.cluster.measurePeaksMib();
    await run.target.kill();
    await run.publish();
    await run.target.startAgain();
    run.target = next;
    for (const client of clients) Object.assign(client, { node: next }).connect();
}

// A node under memory pressure may refuse or close the backend, so the messages can be lost.
async function sendAsBackend(node, text) {
    let isDone = false;
    join(node).then(async (backend) => {
        await say(backend, text);
        backend.destroy();
        isDone = true;
    });
    await until(() => isDone, "the node reads all messages of a publisher", PROGRESS_TIMEOUT_MS);
}

async function connectAll(clients) {
    for (let i = 0; i < clients.length; i += LOGINS_AT_ONCE) {
        const batch = clients.slice(i, i + LOGINS_AT_ONCE).map((client) => client.connect());
        await until(
            () => batch.every((client) => client.isSubscribed || client.isClosed),
            "new clients are subscribed or refused",
        );
    }
}

class Run {
    cluster = new Cluster();
    clients = [];
    closed = new Set(); // the clients that a node has closed or refused
    published = 0;

    constructor(scenario) {
        this.scenario = scenario;
        this.prefix = PREFIXES[scenario.storage];
    }

    async start() {
        const { clients, clientNodes, protocols, subscriptions, hasOwnSids, storage } = this.scenario;
        await this.cluster.start(this.scenario);
        [this.source, , this.target] = this.cluster.nodes;
        // The guide gives end users only stored subjects, and a Redis pattern would need the permission "stock.>".
        const isBackend = storage === "none" || (storage === "value" && protocols.includes("redis"));
        const all = times(
            clients * clientNodes,
            (i) =>
                new Client({
                    node: this.cluster.nodes.at(-1 - Math.floor(i / clients)),
                    protocol: protocols[i % protocols.length],
                    name: `u${i}`,
                    subjects: [`${this.prefix}.*`, ...times(subscriptions - 1, (k) => `user.u${i}.${k}`)],
                    isBackend,
                    firstSid: hasOwnSids ? i : 1,
                }),
        );
        await connectAll(all);
        this.clients = all;
        for (const name of protocols)
            assert.ok(
                all.some(({ protocol, isSubscribed }) => protocol === name && isSubscribed),
                `no ${name} client could subscribe`,
            );
    }

    publish(node = this.source) {
        const next = (i) =>
            natsPublish(`${this.prefix}.m${i % SUBJECTS}`, payloadOf(this.published++, this.scenario.messageBytes));
        return sendAsBackend(node, times(this.scenario.messages, next).join(""));
    }

    noteClosedClients() {
        for (const client of this.clients) if (client.isClosed) this.closed.add(client);
    }

    reconnect(clients) {
        this.noteClosedClients();
        clients.forEach((client) => client.connect());
    }

    async injectFaults() {
        const { faults, slowPercent, slowBytesPerSec } = this.scenario;
        const slow = this.clients.slice(0, Math.ceil((this.clients.length * slowPercent) / 100));
        slow.forEach((client) => client.readAt(slowBytesPerSec));
        for (const fault of faults) {
            await FAULTS[fault](this);
            await this.cluster.isMeshed();
            await this.cluster.stopsGrowing(); // or the next fault could cut the recovery short
        }
        if (slow.length > 0) await pause(FAULT_MS);
        slow.forEach((client) => client.readAt(Infinity));
    }

    // Waits until each client is closed or has a new message. The message is repeated, because a client without history
    // misses it while it reconnects.
    async reach(clients, source, subject) {
        const countWaiting = () => clients.filter((client) => !client.hasLast && !client.isClosed).length;
        for (const end = Date.now() + PROGRESS_TIMEOUT_MS; countWaiting() > 0;) {
            assert.ok(Date.now() < end, `${countWaiting()} connected clients receive no new message`);
            await sendAsBackend(source, natsPublish(subject, payloadOf(LAST_NUMBER)));
            await until(() => countWaiting() === 0, "the message arrives", 1000).catch(() => {});
        }
    }

    async checkClients() {
        await this.reach(this.clients, this.source, `${this.prefix}.last`);
        this.noteClosedClients();
        if (!this.scenario.isLossless) return;
        const wrong = this.clients.filter(({ received, misplaced }) => received !== this.published || misplaced > 0);
        assert.ok(this.closed.size === 0, `${this.closed.size} clients were closed`);
        assert.ok(
            wrong.length === 0,
            `${wrong.length} clients lack an exact copy of the ${this.published} messages; ` +
                `the first has ${wrong[0]?.received}, with ${wrong[0]?.misplaced} out of sequence`,
        );
    }

    // Each node must accept a new end user, and deliver a message from another node to that user.
    async checkService() {
        const { nodes } = this.cluster;
        this.closeClients(); // a node that is full of clients is right to refuse more
        await this.cluster.isMeshed();
        for (const [i, node] of nodes.entries()) {
            const client = new Client({ node, protocol: "browser", name: "new", subjects: [`user.new.${i}`] });
            await until(async () => {
                await connectAll([client]);
                await this.reach([client], nodes.at(i - 1), client.subjects[0]);
                return client.hasLast;
            }, `node ${i} serves a new client`);
        }
    }

    closeClients() {
        this.noteClosedClients();
        this.clients.splice(0).forEach((client) => client.close());
    }
}

// Returns the peak of each node, the number of closed clients, the nodes' logs, and a list of failures.
async function runScenario(scenario) {
    const run = new Run(scenario);
    const failures = [];
    try {
        await run.start();
        await run.injectFaults();
        await run.checkClients();
        await run.checkService();
    } catch (error) {
        failures.push(error.message);
    }
    const peaksMib = run.cluster.measurePeaksMib();
    for (const [i, node] of run.cluster.nodes.entries()) {
        if (peaksMib[i] >= scenario.containerMib) failures.push(`node ${i} exceeded the container's limit`);
        if (node.hasExited && !node.isStopped) failures.push(`node ${i} exited with ${await node.ended}`);
    }
    run.closeClients();
    await run.cluster.stop();
    return { peaksMib, closed: run.closed.size, logs: run.cluster.nodes.map(({ log }) => log), failures };
}

module.exports = { runScenario };
