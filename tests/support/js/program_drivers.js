"use strict";
// program_drivers: natter's own clients, natter.js and the CLI, with the interface of drivers.js. They have only the
// members that wait for an answer.

const { once } = require("node:events");
const http = require("node:http");
const { json } = require("node:stream/consumers");
const { connect } = require("../../../lib/js/natter.js");
const { TIMEOUT_MS } = require("../harness");
const { run, start } = require("../harness/cli.js");
const { Driver, verdictOfStatus } = require("./drivers.js");

// The driver closes where the library would reconnect, so that one driver is one connection.
class JavaScript extends Driver {
    #closed = Promise.withResolvers();
    #drained;
    #jobs = new Map(); // by reply subject
    #subscriptions = [];

    async open(node) {
        this.connect(node);
        await this.subscribeAndWait({ pattern: "unused" }); // makes the library publish over its WebSocket
    }

    connect(node, options) {
        const { user, password } = this;
        this.client = connect({
            ...options,
            url: `http://127.0.0.1:${node.websocketPort}`,
            ...(user.isEndUser ? { token: password } : { user: user.name, pass: password }),
            onstate: (state) => ["reconnecting", "unauthorized"].includes(state) && this.close(),
        });
    }

    subscribeAndWait({ pattern, after, queue }) {
        const live = Promise.withResolvers();
        const onlive = () => {
            this.onEvent({ event: "live" });
            live.resolve();
        };
        const options = { after, queue, onlive, ongap: () => this.onEvent({ event: "gap" }) };
        const subscription = this.client.subscribe(pattern, options, (message) => {
            const { subject, data: payload, stored: isStored, id: eventId, reply } = message;
            const job = reply && Promise.withResolvers();
            if (job) this.#jobs.set(reply, job);
            this.onMessage({ subject, payload, isStored, eventId, reply, queue });
            return job?.promise.then(() => this.client.reply(message).catch(() => {}));
        });
        if (queue) this.#subscriptions.push(subscription);
        return Promise.race([live.promise, this.#closed.promise]);
    }

    // Only replies to jobs.
    publish({ subject }) {
        this.#jobs.get(subject).resolve();
    }

    unsubscribeAll() {
        this.#drained = Promise.all(this.#subscriptions.map((subscription) => subscription.drain()));
    }

    publishAndWait(messages) {
        const publish = ({ subject, payload, headers = {} }) =>
            this.client
                .publish(subject, payload, { id: headers["Nats-Msg-Id"], version: headers["Nats-Version"] })
                .then(
                    () => ({ outcome: "confirmed" }),
                    (error) => verdictOfStatus(error.status, error.message),
                );
        return Promise.all(messages.map(publish));
    }

    sync() {
        return this.#drained;
    }

    close() {
        if (this.isClosed) return;
        this.isClosed = true;
        this.#closed.resolve();
        this.client.close();
    }
}

// It has no subscription, so its WebSocket opens for a publish, and closes when it is idle.
class JavaScriptBackend extends JavaScript {
    open(node) {
        this.connect(node, { publishOver: "websocket" });
    }
}

// Each message is a process, and so a connection, of its own.
class Cli extends Driver {
    open(node) {
        this.url = `nats://${this.user.name}:${this.password}@${node.address}`;
    }

    #run(command, { subject, payload, headers = {} }, ...args) {
        args.push("--server", this.url, "--timeout", `${TIMEOUT_MS}ms`);
        for (const [name, value] of Object.entries(headers)) args.push("--header", `${name}:${value}`);
        return run([command, subject, payload, ...args]);
    }

    async publishAndWait(messages) {
        const verdicts = [];
        for (const message of messages) {
            const { status, stderr } = await this.#run("pub", message);
            const failure = { outcome: /refused: /.test(stderr) ? "refused" : "unknown", text: stderr.trim() };
            verdicts.push(status === 0 ? { outcome: "confirmed" } : failure);
        }
        return verdicts;
    }

    // Returns the exit status of a trace that delivers nothing, and the members of its JSON.
    async trace(message) {
        const { status, stdout } = await this.#run("trace", message, "--json");
        return { status, ...JSON.parse(stdout || "{}") };
    }

    sync() {}

    close() {}
}

// `natter forward` and its endpoint, as a resumable reader. The first attempt of some webhooks gets 404, as from a
// proxy whose backend restarts.
class Forwarder extends Cli {
    #count = 0;

    async subscribeAndWait({ pattern, after }) {
        this.endpoint = http.createServer(async (request, response) => {
            const hook = await json(request).catch(() => undefined);
            const isDown = ++this.#count % 25 === 0;
            if (hook && !isDown) this.#take(hook);
            response.writeHead(isDown ? 404 : 204).end();
        });
        await once(this.endpoint.listen(0, "127.0.0.1").unref(), "listening");
        if (this.isClosed) return;
        const url = `http://127.0.0.1:${this.endpoint.address().port}/`;
        this.program = start(["forward", pattern, url, "--server", this.url, ...(after ? [`--after=${after}`] : [])], {
            env: { NATTER_WEBHOOK_SECRET: `whsec_${"A".repeat(32)}` },
        });
        this.program.closed.then(() => this.close());
        await this.program.says("stderr", /listening on/).catch(() => {});
    }

    #take({ type, data: { subject, payload, headers = {}, event_id: eventId } }) {
        if (type === "gap") this.onEvent({ event: "gap" });
        if (type === "message")
            this.onMessage({ subject, payload, eventId, isStored: "Nats-Last-Value-Age" in headers });
    }

    close() {
        this.isClosed = true;
        this.program?.child.kill("SIGKILL");
        this.endpoint?.close().closeAllConnections();
    }
}

module.exports = { javascript: JavaScript, javascript_backend: JavaScriptBackend, cli: Cli, forwarder: Forwarder };
