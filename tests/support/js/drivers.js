"use strict";
// drivers: one raw client for each protocol. A driver has these members:
//
//     open(node)                                       connects and authenticates
//     subscribe({ pattern, queue, wantsHistory })
//     publish({ subject, reply, payload, ... })
//     sync()                                           waits until the node has processed all of the above
//     close(), isClosed
//
// It calls onMessage({ subject, reply, payload, isStored, queue }) for each delivery, and onRefusal() for each
// denial. <queue> is the group of the subscription.

const http = require("node:http");
const net = require("node:net");
const { connectLine, natsParser } = require("../harness");
const mqtt = require("./mqtt.js");
const resp = require("./resp.js");
const { tokenOf } = require("./tokens.js");

class Driver {
    isClosed = false;

    constructor({ name, user }, onMessage, onRefusal) {
        Object.assign(this, { name, user, onMessage, onRefusal, password: user.isEndUser ? tokenOf(user.name) : "x" });
    }
}

// A subclass has ping(), and read(text), which handles the first unit of input and returns its length, or 0 if it is
// incomplete.
class SocketDriver extends Driver {
    pongs = []; // a function for each unanswered ping
    subscriptions = []; // { queue } for each subscription ID, which starts at 1

    dial(port) {
        let input = "";
        this.socket = net.connect(port, "127.0.0.1").setNoDelay().setEncoding("latin1");
        this.socket.on("data", (text) => {
            input += text;
            for (let length; input !== "" && (length = this.read(input)) > 0;) input = input.slice(length);
        });
        this.socket.on("error", () => {}); // "close" follows
        this.socket.on("close", () => {
            this.isClosed = true;
            for (const resolve of this.pongs.splice(0)) resolve();
        });
    }

    write(text) {
        if (this.socket.writable) this.socket.write(text, "latin1");
    }

    async sync() {
        if (this.isClosed) return;
        this.ping();
        await new Promise((resolve) => this.pongs.push(resolve));
    }

    close() {
        this.socket.destroy();
    }
}

class Nats extends SocketDriver {
    #parse = natsParser((operation) => this.#handle(operation));

    open(node) {
        this.dial(node.port);
        this.login();
    }

    login() {
        const { name, user, password } = this;
        const credentials = user.isEndUser ? { auth_token: password } : { user: user.name, pass: password };
        this.send(connectLine({ name, pedantic: false, headers: true, ...credentials }).trimEnd());
    }

    send(line) {
        this.write(`${line}\r\n`);
    }
    ping() {
        this.send("PING");
    }

    subscribe({ pattern, queue, wantsHistory }) {
        const sid = this.subscriptions.push({ queue });
        this.send(`SUB ${wantsHistory ? "$SYS.READ.ALL." : ""}${pattern} ${queue ?? ""} ${sid}`);
    }

    publish({ subject, reply = "", payload }) {
        this.send(`PUB ${subject} ${reply} ${payload.length}\r\n${payload}`);
    }

    // The words are those between the subject and the sizes.
    deliver(message, [sid, reply]) {
        this.onMessage({ ...message, reply, ...this.subscriptions[sid - 1] });
    }

    read(text) {
        this.#parse(Buffer.from(text, "latin1"));
        return text.length;
    }

    #handle(operation) {
        const { verb, line } = operation;
        if (verb === "PING") this.send("PONG");
        if (verb === "PONG") this.pongs.shift()?.();
        if (line.startsWith("-ERR 'Permissions ")) this.onRefusal();
        if (!verb.endsWith("MSG")) return;
        const { subject, words, header, payload } = operation.message;
        this.deliver({ subject, payload, isStored: header.includes("Nats-Last-Value-Age") }, words);
    }
}

class WebSocket extends Nats {
    isUpgraded = false;

    async open(node) {
        this.dial(node.websocketPort);
        this.write(
            "GET / HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n" +
                `Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ${btoa("0123456789abcdef")}\r\n\r\n`,
        );
        await new Promise((resolve) => this.pongs.push(resolve));
        this.login();
    }

    send(line) {
        // a binary frame with a mask of zeros
        const size = line.length + 2;
        const length = size < 126 ? [128 | size] : [128 | 126, size >> 8, size & 255];
        this.write(`${String.fromCharCode(0x82, ...length, 0, 0, 0, 0)}${line}\r\n`);
    }

    read(text) {
        if (!this.isUpgraded) {
            if (!text.includes("\r\n\r\n")) return 0;
            this.isUpgraded = true;
            this.pongs.shift()();
            return text.indexOf("\r\n\r\n") + 4;
        }
        const head = Buffer.from(text.slice(0, 10).padEnd(10, "\0"), "latin1");
        const extended = { 126: [4, head.readUInt16BE(2)], 127: [10, head.readUInt32BE(6)] };
        const [start, size] = extended[head[1]] ?? [2, head[1]];
        if (text.length < start + size) return 0;
        if ((head[0] & 8) === 0) super.read(text.slice(start, start + size));
        return start + size;
    }
}

class Leaf extends Nats {
    open(node) {
        this.dial(node.leafPort);
        this.login();
    }

    subscribe({ pattern, queue }) {
        this.send(`LS+ ${pattern}${queue ? ` ${queue} 1` : ""}`);
    }

    // A leaf node names the queue groups that shall receive a message.
    publish({ subject, reply, payload, groups }) {
        const queues = groups.join(" ");
        this.send(`LMSG ${subject} ${reply ? `+ ${reply}` : "|"} ${queues} ${payload.length}\r\n${payload}`);
    }

    // The words are "[REPLY]", "+ REPLY QUEUE..." or "| QUEUE...". Each queue group counts as a delivery.
    deliver(message, [first, ...queues]) {
        if (queues.length === 0) return this.onMessage({ ...message, reply: first });
        const reply = first === "+" ? queues.shift() : undefined;
        for (const queue of queues) this.onMessage({ ...message, reply, queue });
    }
}

class Mqtt extends SocketDriver {
    packetId = 0;

    open(node) {
        this.dial(node.mqttPort);
        this.write(mqtt.encode.connect({ level: 5, id: this.name, user: this.user.name, password: this.password }));
    }

    static topicOf = (subject) => subject.replaceAll(".", "/").replaceAll("*", "+").replace(">", "#");
    static subjectOf = (topic) => topic.replaceAll("/", ".");

    ping() {
        this.write(mqtt.encode.pingreq());
    }

    subscribe({ pattern, queue }) {
        const filter = (queue ? `$share/${queue}/` : "") + Mqtt.topicOf(pattern);
        const subscriptionId = this.subscriptions.push({ queue });
        this.write(mqtt.encode.subscribe(filter, { level: 5, id: ++this.packetId, subscriptionId }));
    }

    publish({ subject, reply, payload, isRetained }) {
        const properties = reply && `\x08${mqtt.string(Mqtt.topicOf(reply))}`;
        const options = { level: 5, qos: 1, id: ++this.packetId, retain: isRetained, properties };
        this.write(mqtt.encode.publish(Mqtt.topicOf(subject), payload, options));
    }

    read(text) {
        const { value: packet, end = 0 } = mqtt.decode(text, 5) ?? {};
        if (packet?.type === "pingresp") this.pongs.shift()?.();
        if (packet?.reason === 0x87 || packet?.codes?.includes(0x87)) this.onRefusal();
        if (packet?.type === "publish") {
            // The response topic is property 8, and is shorter than 256 bytes here.
            const rest = text.slice(text.indexOf(packet.topic) + packet.topic.length, end - packet.payload.length);
            const [, length, topic] = /\x08\0([^])([!-~]+)/.exec(rest) ?? [];
            const reply = topic && Mqtt.subjectOf(topic.slice(0, length.charCodeAt(0)));
            const { payload, retain: isStored } = packet;
            const { queue } = this.subscriptions[packet.subscriptionId - 1];
            this.onMessage({ subject: Mqtt.subjectOf(packet.topic), reply, payload, isStored, queue });
        }
        return end;
    }
}

class Redis extends SocketDriver {
    open(node) {
        // RESP3 lets a subscriber publish
        this.dial(node.redisPort);
        this.write(resp.encode("HELLO", 3, "AUTH", this.user.isEndUser ? "default" : this.user.name, this.password));
    }

    ping() {
        this.write(resp.encode("PING"));
    }
    subscribe({ pattern }) {
        this.write(resp.encode("PSUBSCRIBE", pattern.replace(">", "*")));
    }
    publish({ subject, payload }) {
        this.write(resp.encode("PUBLISH", subject, payload));
    }

    read(text) {
        const { value, end = 0 } = resp.decode(text) ?? {};
        if (value === "+PONG") this.pongs.shift()?.();
        if (String(value).startsWith("-NOPERM")) this.onRefusal();
        if (value?.[0] === "pmessage") this.onMessage({ subject: value[2], payload: value[3] });
        return end;
    }
}

// Each operation is an HTTP request of its own. The node chooses the reply subject of a request, so a response is
// reported with <request> instead of a subject.
class Http extends Driver {
    agent = new http.Agent({ keepAlive: false });
    pending = [];

    open(node) {
        this.port = node.websocketPort;
    }

    // Calls onLine() for each line of a response with the status 200. sync() waits for the body only of a POST.
    call(method, path, body, onLine) {
        const { user, password, port, agent } = this;
        const authorization = user.isEndUser ? `Bearer ${password}` : `Basic ${btoa(`${user.name}:${password}`)}`;
        this.pending.push(
            new Promise((resolve) => {
                http.request(
                    { host: "127.0.0.1", port, agent, method, path, headers: { authorization } },
                    (response) => {
                        let input = "";
                        if (response.statusCode === 403) this.onRefusal();
                        if (response.statusCode !== 200)
                            return response.on("error", resolve).on("close", resolve).resume();
                        if (method === "GET") resolve();
                        response.setEncoding("latin1").on("error", resolve).on("close", resolve);
                        response.on("end", () => method === "POST" && onLine(input));
                        response.on("data", (text) => {
                            const lines = (input + text).split("\n");
                            input = lines.pop();
                            lines.filter((line) => line.trim() !== "").forEach(onLine);
                        });
                    },
                )
                    .on("error", resolve)
                    .end(body);
            }),
        );
    }

    subscribe({ pattern, queue }) {
        const query = new URLSearchParams({ subject: pattern, ...(queue && { queue }) });
        this.call("GET", `/subscribe?${query}`, "", (line) => {
            const { event, subject, reply, data } = JSON.parse(line);
            if (!event) this.onMessage({ subject, reply, payload: data ?? "", queue });
        });
    }

    publish(message) {
        const subject = encodeURIComponent(message.subject);
        const path = message.type === "request" ? `/request/${subject}?timeout_ms=200` : `/publish/${subject}`;
        this.call("POST", path, message.payload, (payload) => this.onMessage({ request: message, payload }));
    }

    sync() {
        return Promise.all(this.pending.splice(0));
    }
    close() {
        this.agent.destroy();
    }
}

module.exports = { nats: Nats, websocket: WebSocket, leaf: Leaf, mqtt: Mqtt, redis: Redis, http: Http };
