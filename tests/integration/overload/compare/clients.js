"use strict";
// clients: publishers, subscribers, services and requesters on raw sockets.
//
// Each group of clients has its own worker thread, so that bulk traffic does not delay the clients that measure
// latency. The runner calls the methods of a group through startGroup().

const assert = require("node:assert/strict");
const { once } = require("node:events");
const net = require("node:net");
const { setTimeout: pause } = require("node:timers/promises");
const { Worker, isMainThread, parentPort, workerData } = require("node:worker_threads");
const { connectLine, natsClient } = require("../../../support/harness");

const CLIENT_PORT = 4222;
const READ_BYTES = 256 * 1024;
const GROUP_READ_BYTES = 500 * READ_BYTES;
const WRITE_BYTES = 64 * 1024;
const READ_CREDIT_MS = 20; // how much a slow subscriber may catch up after a late timer
const REQUEST_INTERVAL_MS = 10;
const REQUEST_TIMEOUT_MS = 2000;

const now = () => performance.now();
const times = (count, make) => Array.from({ length: count }, (_, i) => make(i));
const sum = (items, valueOf) => items.reduce((total, item) => total + valueOf(item), 0);
const pub = (subject, bytes) => Buffer.from(`PUB ${subject} ${bytes}\r\n${"x".repeat(bytes)}\r\n`);
const repeat = (frame, count) => Buffer.alloc(frame.length * count, frame);

// A NATS connection that counts messages and skips their payloads. It calls onMessage(subject, reply) for each.
class Connection {
    received = 0;
    readBytes = 0;

    constructor(address, { onMessage, onRead, readBytes = READ_BYTES } = {}) {
        this.onMessage = onMessage;
        const callback = (length, buffer) => {
            this.socket.feed(buffer.subarray(0, length));
            this.readBytes += length;
            onRead?.(length);
        };
        const onOperation = (operation) => {
            if (!operation.head.startsWith("MSG ")) return assert.match(operation.head, /^(INFO|-ERR) /);
            this.received++;
            this.onMessage?.(operation.message.subject, operation.message.reply);
        };
        const onread = { buffer: Buffer.allocUnsafe(readBytes), callback };
        const socket = net.connect({ host: address, port: CLIENT_PORT, noDelay: true, onread });
        this.socket = natsClient(socket, { onOperation, keepsText: false, skipsBodies: true });
        this.send(connectLine());
    }

    get isClosed() {
        return this.socket.isClosed;
    }

    // Resolves when the kernel has the data, or the connection is closed.
    send(data) {
        return new Promise((resolve) => this.socket.write(data, resolve));
    }

    flush(text) {
        return this.socket.say(text);
    }
}

// The runner calls connect() and start(). When the load ends it calls stop(), and then drain(). status() returns:
//     sent, received   messages of the scenario's size
//     readBytes        including incomplete messages
//     closed           connections
//     isBusy           the group still has to send something, to end a pause, or to get an answer
class Group {
    connections = [];
    sent = 0;
    isBusy = false;
    isStopped = false;

    constructor(options) {
        Object.assign(this, options);
    }

    start() {
        this.isBusy = true;
        this.work().then(() => {
            this.isBusy = false;
        });
    }

    stop() {
        this.isStopped = true;
    }

    drain() {}

    // With <rooms>, the group's subject has one more token, which always has the same length.
    subjectOf(i) {
        return this.rooms ? `${this.subject}.${1000 + (i % this.rooms)}` : this.subject;
    }

    status() {
        const { sent, isBusy, connections } = this;
        return {
            sent,
            isBusy,
            received: sum(connections, (c) => c.received),
            readBytes: sum(connections, (c) => c.readBytes),
            closed: sum(connections, (c) => Number(c.isClosed)),
        };
    }
}

class Publishers extends Group {
    async connect() {
        this.connections = times(this.count, () => new Connection(this.address));
        await Promise.all(this.connections.map((connection) => connection.flush()));
    }

    async work() {
        const frame = pub(this.subjectOf(0), this.messageBytes);
        const messagesPerMs = (this.bytesPerSec ?? Infinity) / this.count / this.messageBytes / 1000;
        const messagesEach = Math.ceil((this.bytes ?? Infinity) / this.count / this.messageBytes);
        const perWrite = this.confirmsEach ? 1 : Math.ceil(Math.min(WRITE_BYTES / frame.length, 10 * messagesPerMs));
        const batch = Buffer.concat(times(perWrite, (i) => pub(this.subjectOf(i), this.messageBytes)));
        const begin = now();
        await Promise.all(
            this.connections.map(async (connection) => {
                for (let sent = 0; sent < messagesEach && !this.isStopped && !connection.isClosed;) {
                    const count = Math.min(perWrite, messagesEach - sent);
                    sent += count;
                    this.sent += count;
                    await connection.send(batch.subarray(0, count * frame.length));
                    if (this.confirmsEach) await connection.flush();

                    // Writes can complete at once, so yield to the other publishers and to the runner's calls.
                    const earlyMs = begin + sent / messagesPerMs - now();
                    await (earlyMs > 0 ? pause(earlyMs) : new Promise(setImmediate));
                }
                await connection.flush();
            }),
        );
    }
}

class Subscribers extends Group {
    #isLimited = false;

    async connect() {
        const sid = (i) => (this.hasOwnSid ? 10_000 + i : 1);
        this.connections = times(this.count, () => {
            if (this.bytesPerSec) return this.#connectSlowly();
            return new Connection(this.address, { readBytes: Math.min(READ_BYTES, GROUP_READ_BYTES / this.count) | 0 });
        });
        const pattern = (i) => (this.rooms && !this.isStalled ? `${this.subject}.*` : this.subjectOf(i));
        const sub = (i) =>
            this.groups
                ? times(this.groups, (n) => `SUB ${pattern(i)} ${this.queue}${n} ${n}\r\n`).join("")
                : `SUB ${pattern(i)} ${this.queue ? `${this.queue} ` : ""}${sid(i)}\r\n`;
        await Promise.all(this.connections.map((connection, i) => connection.flush(sub(i))));
    }

    #connectSlowly() {
        let nextReadAt = 0;
        const onRead = (length) => {
            if (!this.#isLimited) return;
            nextReadAt = Math.max(nextReadAt, now() - READ_CREDIT_MS) + (1000 * length) / this.bytesPerSec;
            const earlyMs = nextReadAt - now();
            if (earlyMs <= 0) return;
            connection.socket.pause();
            setTimeout(() => connection.socket.resume(), earlyMs);
        };
        const readBytes = Math.ceil(Math.min(READ_BYTES, this.bytesPerSec / 50));
        const connection = new Connection(this.address, { onRead, readBytes });
        return connection;
    }

    async work() {
        this.#isLimited = true;
        if (this.callsEveryMs) this.#callService(this.connections[0]);
        if (this.isStalled || this.pauseMs) this.connections.forEach(({ socket }) => socket.pause());
        if (!this.pauseMs) return;
        await pause(this.pauseMs);
        this.connections.forEach(({ socket }) => socket.resume());
    }

    // The replies queue up behind the client's other messages, and do not count as received.
    async #callService(connection) {
        connection.onMessage = (subject) => (connection.received -= Number(subject === "_INBOX.caller"));
        connection.send("SUB _INBOX.caller inbox\r\n");
        for (; !this.isStopped; await pause(this.callsEveryMs))
            connection.send("PUB service.0 _INBOX.caller 2\r\nhi\r\n");
    }

    drain() {
        this.#isLimited = false;
    }
}

// Answers requests, and emits its events on the same connection.
class Service extends Group {
    async connect() {
        const onMessage = (subject, reply) => connection.send(pub(reply, this.replyBytes));
        const connection = new Connection(this.address, { onMessage });
        this.connections = [connection];
        await connection.flush(`SUB service.${this.id} 1\r\n`);
    }

    async work() {
        if (!this.eventBytes) return;
        const [connection] = this.connections;
        const count = Math.ceil(this.eventBytes / this.messageBytes);
        const events = repeat(pub(this.subject, this.messageBytes), count);
        for (let next = now(); !this.isStopped && !connection.isClosed; await pause(Math.max(0, next - now()))) {
            connection.send(events);
            this.sent += count;
            next += this.everyMs;
        }
        await connection.flush();
    }
}

// Sends requests at a fixed rate, without waiting for the replies, so that a stall delays many of them.
class Requester extends Group {
    #sentAt = new Map(); // of the unanswered requests, by reply subject
    #latenciesMs = [];

    async connect() {
        this.connections = [new Connection(this.address, { onMessage: (inbox) => this.#finish(inbox) })];
        await this.connections[0].flush(`SUB _INBOX.${this.id}.* 1\r\n`);
    }

    start() {
        let count = 0;
        this.timer = setInterval(() => {
            const inbox = `_INBOX.${this.id}.${count++}`;
            this.#sentAt.set(inbox, now());
            this.connections[0].send(`PUB service.${this.id} ${inbox} 2\r\nhi\r\n`);
        }, REQUEST_INTERVAL_MS);
    }

    #finish(inbox) {
        if (!this.#sentAt.has(inbox)) return;
        this.#latenciesMs.push(Math.min(now() - this.#sentAt.get(inbox), REQUEST_TIMEOUT_MS));
        this.#sentAt.delete(inbox);
    }

    // Waits for the last replies, and returns the statistics. A timeout counts as a latency of REQUEST_TIMEOUT_MS.
    async stop() {
        clearInterval(this.timer);
        for (const [inbox, sentAt] of this.#sentAt) {
            while (this.#sentAt.has(inbox) && now() - sentAt < REQUEST_TIMEOUT_MS) await pause(10);
            this.#finish(inbox);
        }
        const sorted = this.#latenciesMs.sort((a, b) => a - b);
        return {
            requests: sorted.length,
            timeouts: sorted.filter((ms) => ms >= REQUEST_TIMEOUT_MS).length,
            p99Ms: Math.round(sorted[Math.ceil(0.99 * sorted.length) - 1] ?? 0),
        };
    }
}

// Starts a group in a new thread. Returns <options> with call(method), of which only one may run at a time, and end().
function startGroup(kind, options) {
    const worker = new Worker(__filename, { workerData: { kind, options } });
    const failure = once(worker, "error").then(([error]) => Promise.reject(error));
    failure.catch(() => {}); // the next call reports it
    const call = async (method) => {
        worker.postMessage(method);
        return (await Promise.race([failure, once(worker, "message")]))[0];
    };
    return { ...options, kind, call, end: () => worker.terminate() };
}

if (!isMainThread) {
    const group = new { Publishers, Subscribers, Service, Requester }[workerData.kind](workerData.options);
    parentPort.on("message", async (method) => parentPort.postMessage(await group[method]()));
}

module.exports = { CLIENT_PORT, Connection, startGroup, sum, times };
