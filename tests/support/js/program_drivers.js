"use strict";
// program_drivers: natter's own clients, natter.js and the CLI, with the interface of drivers.js. They have only the
// members that wait for an answer.

const { connect } = require("../../../lib/js/natter.js");
const { TIMEOUT_MS } = require("../harness");
const { run } = require("../harness/cli.js");
const { Driver, verdictOfStatus } = require("./drivers.js");

// The driver closes where the library would reconnect, so that one driver is one connection.
class JavaScript extends Driver {
    #closed = Promise.withResolvers();

    // The library publishes over its WebSocket only if it has a subscription.
    async open(node) {
        const { user, password } = this;
        this.client = connect({
            url: `http://127.0.0.1:${node.websocketPort}`,
            ...(user.isEndUser ? { token: password } : { user: user.name, pass: password }),
            onstate: (state) => ["reconnecting", "unauthorized"].includes(state) && this.close(),
        });
        await this.subscribeAndWait({ pattern: "unused" });
    }

    subscribeAndWait({ pattern, after }) {
        const live = Promise.withResolvers();
        const onlive = () => {
            this.onEvent({ event: "live" });
            live.resolve();
        };
        this.client.subscribe(pattern, { after, onlive, ongap: () => this.onEvent({ event: "gap" }) }, (message) => {
            const { subject, data: payload, stored: isStored, id: eventId } = message;
            this.onMessage({ subject, payload, isStored, eventId });
        });
        return Promise.race([live.promise, this.#closed.promise]);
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

    sync() {}

    close() {
        if (this.isClosed) return;
        this.isClosed = true;
        this.#closed.resolve();
        this.client.close();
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

module.exports = { javascript: JavaScript, cli: Cli };
