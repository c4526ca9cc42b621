"use strict";
// client: performs the steps of one client, and reports what it receives.

const net = require("node:net");
const { connectLine } = require("../../support/harness");
const { Connection } = require("./connection");
const { accountNamed } = require("./tokens");

const INBOX_SID = 0;
const HEADER = "NATS/1.0\r\nColour: red\r\n\r\n";

const inboxOf = (step) => `_INBOX.${step.client}.${step.id}`;
const payloadOf = (step) => `m${step.id}`.padEnd(step.size);

function textOfStep(step) {
    if (step.action === "subscribe") return `SUB ${step.subject} ${step.queue ? `${step.queue} ` : ""}${step.id}\r\n`;
    if (step.action === "unsubscribe") return `UNSUB ${step.sid}\r\n`;
    const subjects = step.isRequest ? `${step.subject} ${inboxOf(step)}` : step.subject;
    const payload = payloadOf(step);
    if (!step.hasHeader) return `PUB ${subjects} ${payload.length}\r\n${payload}\r\n`;
    return `HPUB ${subjects} ${HEADER.length} ${HEADER.length + payload.length}\r\n${HEADER}${payload}\r\n`;
}

// Returns the first lines that a client of the setup sends. It has an inbox if it makes requests.
function greeting(setup, { name, hasEcho }, login = { user: name, pass: "secret" }) {
    const options = {
        ...login,
        headers: true,
        no_responders: true,
        echo: hasEcho,
        protocol: 1,
    };
    const hasInbox = setup.steps.some((step) => step.client === name && step.isRequest);
    return connectLine(options) + (hasInbox ? `SUB _INBOX.${name}.* ${INBOX_SID}\r\n` : "");
}

// Describes a message without the parts that differ from run to run.
function describe(subject, reply, header) {
    const fields = header
        .split("\r\n")
        .slice(1)
        .filter(Boolean)
        .map((field) =>
            field.replace(/^(Nats-Request-Info): .*"acc":"([^"]*)".*/, (_, key, acc) => `${key}: ${accountNamed(acc)}`),
        );
    return [subject, ...(reply ? [`reply ${reply}`] : []), ...fields.sort()].join(", ").replace(/_R_\.[^,]*/g, "_R_");
}

class Client {
    // <observe> gets (observation, value): see experiment.js.
    constructor(setup, client, observe, onTraffic) {
        Object.assign(this, { setup, client, observe, onTraffic });
        this.subscriptions = new Map(); // steps by their id
        this.answers = new Set(); // that are not sent yet
    }

    // With the <user> of a token, the client waits for the nonce, and then for the end of its login.
    async connect(port, user) {
        const { name } = this.client;
        this.isLeaving = false;
        this.connection = new Connection(
            net.connect(port, "127.0.0.1"),
            (operation) => this.read(operation),
            () => {
                if (!this.isLeaving) this.observe({ kind: "client", client: name }, "closed");
            },
        );
        const info = new Promise((resolve) => {
            this.onInfo = resolve;
        });
        const login = user?.login((await Promise.race([info, this.connection.closed]))?.nonce ?? "");
        this.connection.send(
            greeting(this.setup, this.client, login) + [...this.subscriptions.values()].map(textOfStep).join(""),
        );
        if (user) await this.connection.ping();
    }

    // Prepares for a reload, or for a push of new tokens.
    expectNewRules() {
        this.lastLine = undefined;
        this.losesKey = this.setup.rules.some(({ owner, isKeyRemoved }) => isKeyRemoved && owner === this.client.name);
    }

    // If a new token allows too few subscriptions, nats-server closes the client 20 ms after this error.
    async awaitClosing() {
        if (this.lastLine?.includes("maximum subscriptions")) await this.connection.closed;
    }

    leave() {
        this.isLeaving = true;
        return this.connection.close();
    }

    perform(step) {
        if (step.action === "subscribe") this.subscriptions.set(step.id, step);
        if (step.action === "unsubscribe") this.subscriptions.delete(step.sid);
        this.connection.send(textOfStep(step));
    }

    // Answers each request that a plain subscription has received. Members of queue groups do not answer, as the
    // result would depend on the server's choice. Tells whether there was any request.
    answer() {
        const text = [...this.answers].sort().join("");
        this.answers.clear();
        if (text) this.connection.send(text);
        return text !== "";
    }

    read(received) {
        const { line, verb: operation } = received;
        if (operation === "PING") return this.connection.send("PONG\r\n");
        if (operation === "INFO") return this.onInfo(JSON.parse(line.slice(5)));
        this.onTraffic(`${this.client.server} > ${this.client.name}: ${line}`);
        this.lastLine = line;
        // Without its scoped key, a user may have no subscriptions. nats-server reports that from another goroutine,
        // so the error only sometimes precedes the disconnect.
        if (this.losesKey && line.includes("maximum subscriptions")) return;
        if (operation === "-ERR")
            return this.observe(
                { kind: "error", client: this.client.name },
                line
                    .slice(5)
                    .replace(/_R_\.[^"]*/, "_R_")
                    .replace(/ \(sid .*\)/, ""),
            );

        this.readMessage(received.message);
    }

    readMessage({ subject, sid, reply, header, payload: padded }) {
        const payload = padded.trimEnd();
        const { name: client } = this.client;
        const [, letter, id] = /^([ma])(\d+)$/.exec(payload) ?? [];
        if (!letter) return this.readMessageOfServer(subject, Number(sid), header, payload);

        const step = Number(id);
        const queue = this.subscriptions.get(Number(sid))?.queue;
        const kind = letter === "m" ? "message" : "answer";
        if (queue) return this.observe({ kind, step, queue }, "one member");
        this.observe({ kind, step, client, sid: Number(sid) }, describe(subject, reply, header));
        if (reply) this.answers.add(`PUB ${reply} ${payload.length}\r\na${id}\r\n`);
    }

    // Records "no responders" and the answers of JetStream. Events of servers are not compared.
    readMessageOfServer(subject, sid, header, payload) {
        const [first, client, id] = subject.split(".");
        if (first !== "_INBOX" || client !== this.client.name) return;
        const observation = { kind: "status", step: Number(id), client };
        if (header.startsWith("NATS/1.0 503"))
            this.observe(observation, "no responders"); // to any one subscription
        else if (sid === INBOX_SID)
            this.observe(observation, `JetStream, domain ${/"domain":"(\w+)"/.exec(payload)?.[1] ?? "none"}`);
    }
}

module.exports = { INBOX_SID, Client, greeting, inboxOf, textOfStep };
