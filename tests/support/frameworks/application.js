"use strict";
// application: runs a program of applications/. Each has a connection that subscribes and another that publishes.
//
//     it reads                  it prints
//                               ready [VERSION]
//     subscribe CHANNEL         subscribed CHANNEL
//     publish CHANNEL TEXT      message CHANNEL TEXT     when the message has come back through the backplane

const { EventEmitter, once } = require("node:events");
const readline = require("node:readline");
const { TIMEOUT_MS, spawnChild, until } = require("../harness");

const node = [process.execPath, "applications/node.js"];
const python = ["/usr/bin/python3", "applications/python.py"];

// confirms: "subscribed" follows the server's confirmation. The others do not wait for that.
// reorders: the framework hands messages to a pool of threads.
const APPLICATIONS = {
    "ioredis 5": { command: node, confirms: true },
    "ioredis 6": { command: node, confirms: true },
    "node-redis 4": { command: node, confirms: true },
    "node-redis 6": { command: node, confirms: true },
    "socket.io with ioredis": { command: node },
    "socket.io with node-redis": { command: node },
    "sharded socket.io with ioredis": { command: node },
    "sharded socket.io with node-redis": { command: node },
    NestJS: { command: node },
    Moleculer: { command: node },
    "graphql-redis-subscriptions": { command: node, confirms: true },
    "mqemitter-redis": { command: node, confirms: true },
    "redis-py": { command: python, confirms: true },
    "Django Channels": { command: python },
    "python-socketio": { command: python, reorders: true },
    "Action Cable": { command: ["/usr/bin/ruby", "applications/action_cable.rb"], confirms: true, reorders: true },
};

class Application extends EventEmitter {
    errors = "";
    #messages = new Map();
    #probes = 0;

    // The program ends with the test <t>.
    static async start(t, name, url) {
        const application = Object.assign(new Application(), APPLICATIONS[name], { name });
        const [program, script] = application.command;
        const child = (application.process = spawnChild(program, [script, name, url], { cwd: __dirname }));
        t.after(() => child.kill("SIGKILL"));
        child.stdin.on("error", () => {});
        child.stderr.on("data", (data) => {
            application.errors = (application.errors + data).slice(-8000);
        });
        readline.createInterface(child.stdout).on("line", (line) => {
            const [event, channel, text] = line.split(" ");
            if (event === "message") application.received(channel).push(text);
            application.emit(event === "ready" ? event : line, channel);
        });
        [application.version] = await application.#untilItPrints("ready");
        return application;
    }

    #explain(waiting, what) {
        return waiting.catch(() => {
            throw new Error(`${this.name}: the test waited in vain for ${what}\n${this.errors}`);
        });
    }

    #untilItPrints(line) {
        return this.#explain(once(this, line, { signal: AbortSignal.timeout(TIMEOUT_MS) }), `"${line}"`);
    }

    received(channel) {
        if (!this.#messages.has(channel)) this.#messages.set(channel, []);
        return this.#messages.get(channel);
    }

    subscribe(channel) {
        this.process.stdin.write(`subscribe ${channel}\n`);
        return this.#untilItPrints(`subscribed ${channel}`);
    }

    publish(channel, text) {
        this.process.stdin.write(`publish ${channel} ${text}\n`);
    }

    // Publishes until a new message comes back.
    untilItWorks(channel) {
        const probe = `probe${++this.#probes}`;
        let last = 0;
        return this.#explain(
            until(() => {
                if (this.received(channel).includes(probe)) return true;
                if (Date.now() - last > 100) {
                    this.publish(channel, probe);
                    last = Date.now();
                }
                return false;
            }),
            probe,
        );
    }

    // Publishes <count> messages once, and returns them as they were received and as they were sent.
    async exchange(channel, count) {
        const prefix = `series${++this.#probes}-`;
        const sent = Array.from({ length: count }, (_, n) => prefix + String(n).padStart(4, "0"));
        const arrived = () => this.received(channel).filter((text) => text.startsWith(prefix));
        for (const text of sent) this.publish(channel, text);
        await this.#explain(
            until(() => arrived().length >= count),
            `${count} messages on ${channel}`,
        );
        return [this.reorders ? arrived().sort() : arrived(), sent];
    }
}

module.exports = { APPLICATIONS, Application };
