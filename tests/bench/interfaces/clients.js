"use strict";
// clients: what a client sends and expects on each interface. Clients count markers rather than parse their input.
// All text is Latin-1, with one character for each byte.

const { once } = require("node:events");
const { createRequire } = require("node:module");
const { TIMEOUT_MS, connectLine, dial, natsClient } = require("../../support/harness");
const mqtt = require("../../support/js/mqtt.js").encode;
const resp = require("../../support/js/resp.js").encode;

const dependency = createRequire(require.resolve("../../support/js/package.json"));
const times = (count, make) => Array.from({ length: count }, (_, i) => make(i));
const topicOf = (subject) => subject.replaceAll(".", "/").replaceAll("*", "+").replace(">", "#");

function natsPublish({ subject, reply, payload, headers }) {
    const subjects = reply ? `${subject} ${reply}` : subject;
    if (!headers) return `PUB ${subjects} ${payload.length}\r\n${payload}\r\n`;
    const block = `NATS/1.0\r\n${headerLines(headers)}\r\n`;
    return `HPUB ${subjects} ${block.length} ${block.length + payload.length}\r\n${block}${payload}\r\n`;
}

const headerLines = (headers = {}, prefix = "") =>
    Object.entries(headers)
        .map(([name, value]) => `${prefix}${name}: ${value}\r\n`)
        .join("");

function httpHead(request, { user, pass, auth_token }, more = "") {
    const credentials = auth_token ? `Bearer ${auth_token}` : user && `Basic ${btoa(`${user}:${pass}`)}`;
    const authorization = credentials ? `Authorization: ${credentials}\r\n` : "";
    return `${request} HTTP/1.1\r\nHost: localhost\r\n${authorization}${more}\r\n`;
}

const post = (target, login, body, more = "") =>
    httpHead(`POST ${target}`, login, `${more}Content-Length: ${body.length}\r\n`) + body;

const NATS = {
    port: "nats",
    hello: (login) => connectLine({ pedantic: false, headers: true, ...login }),
    subscribe: ({ pattern, queue = "" }) => `SUB ${pattern} ${queue} 1\r\n`,
    publish: natsPublish,
    ping: "PING\r\n",
    pong: "PONG\r\n",
    message: "MSG ",
};

// An interface has these members, as far as it can publish or subscribe:
//     port                      the name of its port
//     hello(login)              the first text
//     subscribe(side, login)    <subscribed> confirms it, or else the <pong> after a <ping>
//     publish(message, login)   <published> confirms each one, or else the <pong> confirms all
//     batch(text, login)        wraps the text of many publishes, which <published> then confirms together
//     message                   the marker of a received message
const INTERFACES = {
    nats: NATS,
    websocket: { ...NATS, port: "web", isWebSocket: true },
    redis: {
        port: "redis",
        hello: ({ user, pass, auth_token }) =>
            (pass ?? auth_token) ? resp("AUTH", user ?? "default", pass ?? auth_token) : "",
        subscribe: ({ pattern }) => resp(/[*>]/.test(pattern) ? "PSUBSCRIBE" : "SUBSCRIBE", pattern.replace(">", "*")),
        subscribed: "subscribe\r\n",
        publish: ({ subject, payload }) => resp("PUBLISH", subject, payload),
        ping: resp("PING"),
        pong: "+PONG\r\n",
        message: "message\r\n",
    },
    mqtt: {
        port: "mqtt",
        hello: ({ user, pass, auth_token }) =>
            mqtt.connect({ user: user ?? (auth_token && "any"), password: pass ?? auth_token }),
        subscribe: ({ pattern, queue }) => mqtt.subscribe(`${queue ? `$share/${queue}/` : ""}${topicOf(pattern)}`),
        publish: ({ subject, payload, isRetained }) => mqtt.publish(topicOf(subject), payload, { retain: isRetained }),
        ping: mqtt.pingreq(),
        pong: "\xd0\0",
        message: "bench/",
    },
    http: {
        port: "web",
        publish: ({ subject, reply, payload, headers }, login) =>
            post(`/${reply ? "request" : "publish"}/${subject}`, login, payload, headerLines(headers, "Nats-Header-")),
        published: "HTTP/1.1 20",
    },
    "http-batch": {
        port: "web",
        publish: ({ subject, json, headers }) =>
            `{"subject":"${subject}",${json}${headers ? `,"headers":${JSON.stringify(headers)}` : ""}}\n`,
        batch: (text, login) => post("/publish", login, text),
        published: "HTTP/1.1 20",
    },
    sse: {
        port: "web",
        subscribe: ({ pattern, queue, query = "" }, login) =>
            httpHead(
                `GET /subscribe?subject=${encodeURIComponent(pattern)}${queue ? `&queue=${queue}` : ""}${query}`,
                login,
                "Accept: text/event-stream\r\n",
            ),
        subscribed: "event: live",
        message: '{"subject":',
    },
    // The monitoring port, and the API of a registry.
    api: { port: "http", published: "HTTP/1.1 200" },
};

// Counts what arrives on any number of streams.
class Tally {
    #count = 0;
    #expected = 0;
    #tail = Buffer.alloc(0);
    #onReached;

    constructor(marker) {
        this.marker = Buffer.from(marker, "latin1");
    }

    add(count) {
        this.#count += count;
        if (this.#count >= this.#expected) this.#onReached?.();
    }

    // Returns a listener for the data of one stream.
    listener() {
        const overlap = this.marker.length - 1;
        const countIn = (data) => {
            let count = 0;
            for (let at = -1; (at = data.indexOf(this.marker, at + 1)) >= 0;) count++;
            return count;
        };
        let before = Buffer.alloc(0);
        return (data) => {
            const joint = Buffer.concat([before, data.subarray(0, overlap)]);
            const last = data.length >= overlap ? data : joint;
            before = last.subarray(Math.max(0, last.length - overlap));
            this.#tail = data;
            this.add(countIn(joint) + countIn(data));
        };
    }

    // Waits for <count> more than the previous call.
    async more(count) {
        this.#expected += count;
        if (this.#count >= this.#expected) return;
        const { promise, resolve, reject } = Promise.withResolvers();
        const fail = () => {
            const [marker, tail] = [this.marker, this.#tail.subarray(-200)].map((data) =>
                JSON.stringify(data.latin1Slice()),
            );
            reject(
                new Error(`${this.#count} of ${this.#expected} times ${marker} arrived; the last input was ${tail}`),
            );
        };
        const timer = setTimeout(fail, TIMEOUT_MS);
        this.#onReached = resolve;
        await promise.finally(() => clearTimeout(timer));
    }
}

// Returns a connection with send(text), count(tally) and close(). <onOperation> is for NATS: see natsClient().
async function open(name, ports, { isCompressed = false, onOperation } = {}) {
    const { port, isWebSocket, message } = INTERFACES[name];
    const WebSocket = dependency("ws");
    const socket = isWebSocket
        ? new WebSocket(`ws://127.0.0.1:${ports[port]}`, { perMessageDeflate: isCompressed })
        : dial(ports[port]);
    if (message === NATS.message) natsClient(socket, { onOperation, keepsText: false, skipsBodies: true });
    await once(socket, isWebSocket ? "open" : "connect");
    socket.on("error", () => {}); // a tally reports what is missing
    return {
        send(text) {
            if (isWebSocket) return socket.post(text);
            // All text of one turn of the event loop leaves in one system call.
            socket.cork();
            socket.write(text, "latin1");
            process.nextTick(() => socket.uncork());
        },
        count(tally) {
            const [event, listener] = [isWebSocket ? "message" : "data", tally.listener()];
            socket.on(event, listener);
            return () => socket.off(event, listener);
        },
        // Sends <text>, and waits for <count> markers.
        async ask(text, marker, count = 1) {
            const tally = new Tally(marker);
            const stop = this.count(tally);
            this.send(text);
            await tally.more(count).finally(stop);
        },
        close: () => (isWebSocket ? socket.terminate() : socket.destroy()),
    };
}

module.exports = { INTERFACES, Tally, dependency, httpHead, mqtt, natsPublish, open, resp, times };
