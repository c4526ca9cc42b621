"use strict";
// drivers: one raw client for each protocol. A driver has these members:
//
//     open(node)                                       connects and authenticates
//     subscribe({ pattern, queue, wantsHistory, after })
//     publish({ subject, reply, payload, headers, ... })
//     sync()                                           waits until the node has processed all of the above
//     subscribeAndWait(subscription)                   waits for the protocol's signal of readiness
//     publishAndWait(messages)                         returns a verdict for each message. One call at a time
//     close(), isClosed
//
// It calls onMessage({ subject, reply, payload, isStored, queue, eventId }) for each delivery, and onRefusal() for each
// denial. <queue> is the group of the subscription. A resumable subscription also calls onEvent({ event, eventId }).
//
// A verdict is { outcome, status, text, isIgnored }, as far as the protocol tells. <status> is that of HTTP, and
// <outcome> is one of these:
//
//     confirmed, refused
//     partial      the node has refused at least one message of the call, but does not say which
//     unknown      the node cannot tell, or the connection has closed

const http = require("node:http");
const net = require("node:net");
const { connectLine, natsParser } = require("../harness");
const mqtt = require("./mqtt.js");
const resp = require("./resp.js");
const { tokenOf } = require("./tokens.js");

const CONTROL_SUBJECT = "$SYS.CATCH_UP";
const CONFIRMED = { outcome: "confirmed" };
const CLOSED = { outcome: "unknown", text: "the connection has closed" };

// Returns the verdict for an HTTP status. Without a status, there was no response.
function verdictOfStatus(status, text) {
    if (status === undefined || status === 504) return { outcome: "unknown", status, text };
    return status < 300 ? { ...CONFIRMED, status } : { outcome: "refused", status, text };
}

// Returns the verdicts of messages that have only one answer together.
function shareVerdict(messages, verdict) {
    const isPartial = verdict.outcome === "refused" && messages.length > 1;
    return messages.map(() => (isPartial ? { ...verdict, outcome: "partial" } : verdict));
}

class Driver {
    isClosed = false;
    onEvent = () => {};

    constructor({ name, user }, onMessage, onRefusal) {
        Object.assign(this, { name, user, onMessage, onRefusal, password: user.isEndUser ? tokenOf(user.name) : "x" });
    }

    async subscribeAndWait(subscription) {
        this.subscribe(subscription);
        await this.sync();
    }
}

// A subclass has ping(), and read(text), which handles the first unit of input and returns its length, or 0 if it is
// incomplete.
class SocketDriver extends Driver {
    pongs = []; // a function for each unanswered ping
    subscriptions = []; // { queue } for each subscription ID, which starts at 1
    #waits = new Set();

    dial(port) {
        let input = "";
        this.socket = net.connect(port, "127.0.0.1").setNoDelay().setEncoding("latin1");
        this.socket.on("data", (text) => {
            input += text;
            for (let length; input !== "" && (length = this.read(input)) > 0;) input = input.slice(length);
            for (const check of this.#waits) check();
        });
        this.socket.on("error", () => {}); // "close" follows
        this.socket.on("close", () => {
            this.isClosed = true;
            for (const resolve of this.pongs.splice(0)) resolve();
            for (const check of this.#waits) check();
        });
    }

    // Waits until the input has made <isTrue> true, or the connection has closed.
    waitFor(isTrue) {
        return new Promise((resolve) => {
            const check = () => {
                if (!isTrue() && !this.isClosed) return;
                this.#waits.delete(check);
                resolve();
            };
            this.#waits.add(check);
            check();
        });
    }

    write(text) {
        if (!this.socket.writable) return;
        // All writes of a turn share one system call.
        this.socket.cork();
        this.socket.write(text, "latin1");
        process.nextTick(() => this.socket.uncork());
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
    options = {}; // for CONNECT
    answers = []; // the lines that begin with "+" or "-", since publishAndWait() began

    open(node) {
        this.dial(node.port);
        this.login();
    }

    login() {
        const { name, user, password } = this;
        const credentials = user.isEndUser ? { auth_token: password } : { user: user.name, pass: password };
        this.send(connectLine({ name, pedantic: false, headers: true, ...this.options, ...credentials }).trimEnd());
    }

    send(line) {
        this.write(`${line}\r\n`);
    }
    ping() {
        this.send("PING");
    }

    subscribe({ pattern, queue, wantsHistory, after }) {
        const sid = this.subscriptions.push({ queue });
        const start = after ? `AFTER.${after}` : "ALL";
        this.send(`SUB ${wantsHistory ? `$SYS.READ.${start}.` : ""}${pattern} ${queue ?? ""} ${sid}`);
    }

    unsubscribeAll() {
        this.subscriptions.forEach((_, i) => this.send(`UNSUB ${i + 1}`));
    }

    publish({ subject, reply = "", payload, headers = {} }) {
        const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
        if (lines.length === 0) return this.send(`PUB ${subject} ${reply} ${payload.length}\r\n${payload}`);
        const header = `NATS/1.0\r\n${lines.join("")}\r\n`;
        this.send(`HPUB ${subject} ${reply} ${header.length} ${header.length + payload.length}\r\n${header}${payload}`);
    }

    async publishAndWait(messages) {
        this.answers = [];
        for (const message of messages) this.publish(message);
        return this.awaitVerdicts(messages);
    }

    // A PONG with no error before it confirms all messages.
    async awaitVerdicts(messages) {
        await this.sync();
        if (this.isClosed) return shareVerdict(messages, CLOSED);
        const [text] = this.answers;
        return shareVerdict(messages, text ? { outcome: "refused", text } : CONFIRMED);
    }

    // The words are those between the subject and the sizes.
    deliver(message, [sid, reply]) {
        const eventId = reply?.startsWith(CONTROL_SUBJECT) ? reply.slice(CONTROL_SUBJECT.length + 1) : undefined;
        if (message.subject === CONTROL_SUBJECT) return this.onEvent({ event: message.payload, eventId });
        this.onMessage({ ...message, ...(eventId ? { eventId } : { reply }), ...this.subscriptions[sid - 1] });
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
        if (/^[+-]/.test(line)) this.answers.push(line);
        if (!verb.endsWith("MSG")) return;
        const { subject, words, header, payload } = operation.message;
        this.deliver({ subject, payload, isStored: header.includes("Nats-Last-Value-Age") }, words);
    }
}

class Verbose extends Nats {
    options = { verbose: true };

    async awaitVerdicts(messages) {
        await this.sync();
        if (!this.isClosed && this.answers.length !== messages.length)
            throw new Error(`${this.name} got these answers to ${messages.length} messages: ${this.answers}`);
        return messages.map((_, i) => {
            const text = this.answers[i];
            if (text === undefined) return CLOSED;
            return text === "+OK" ? CONFIRMED : { outcome: "refused", text };
        });
    }
}

class Acknowledged extends Nats {
    options = { publish_acks: true };
    #sent = 0;

    #verdictOf(number) {
        for (const line of this.answers) {
            const [verb, other, status, ...words] = line.split(" ");
            if (verb === "-NAK" && Number(other) === number) return verdictOfStatus(Number(status), words.join(" "));
            if (verb === "+ACK" && Number(other) >= number) return CONFIRMED;
        }
    }

    async awaitVerdicts(messages) {
        const numbers = messages.map(() => ++this.#sent);
        await this.waitFor(() => numbers.every((number) => this.#verdictOf(number)));
        return numbers.map((number) => this.#verdictOf(number) ?? CLOSED);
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
    level = 5;
    packetId = 0;
    acknowledgements = new Map(); // by packet ID

    open(node) {
        this.dial(node.mqttPort);
        const { level, name, user, password } = this;
        this.write(mqtt.encode.connect({ level, id: name, user: user.name, password }));
    }

    static topicOf = (subject) => subject.replaceAll(".", "/").replaceAll("*", "+").replace(">", "#");
    static subjectOf = (topic) => topic.replaceAll("/", ".");

    ping() {
        this.write(mqtt.encode.pingreq());
    }

    subscribe({ pattern, queue }) {
        const filter = (queue ? `$share/${queue}/` : "") + Mqtt.topicOf(pattern);
        const subscriptionId = this.subscriptions.push({ queue });
        this.write(mqtt.encode.subscribe(filter, { level: this.level, id: ++this.packetId, subscriptionId }));
    }

    subscribeAndWait(subscription) {
        this.subscribe(subscription);
        return this.waitFor(() => this.acknowledgements.has(this.packetId));
    }

    publish({ subject, reply, payload, isRetained, qos = 1 }) {
        const properties = reply && `\x08${mqtt.string(Mqtt.topicOf(reply))}`;
        const options = { level: this.level, qos, id: ++this.packetId, retain: isRetained, properties };
        this.write(mqtt.encode.publish(Mqtt.topicOf(subject), payload, options));
    }

    // QoS 0 has no acknowledgement, so all that a device learns is that it is still connected.
    async publishAndWait(messages) {
        const ids = messages.map((message) => {
            this.publish(message);
            return message.qos === 0 ? undefined : this.packetId;
        });
        if (ids.includes(undefined)) await this.sync();
        await this.waitFor(() => ids.every((id) => id === undefined || this.acknowledgements.has(id)));
        return ids.map((id) => {
            if (this.isClosed && !this.acknowledgements.has(id)) return CLOSED;
            const reason = this.acknowledgements.get(id)?.reason ?? 0;
            return reason < 0x80 ? CONFIRMED : { outcome: "refused", text: `reason code ${reason.toString(16)}` };
        });
    }

    read(text) {
        const { value: packet, end = 0 } = mqtt.decode(text, this.level) ?? {};
        if (packet?.type === "pingresp") this.pongs.shift()?.();
        if (packet?.type === "puback" || packet?.type === "suback") this.acknowledgements.set(packet.id, packet);
        if (packet?.reason === 0x87 || packet?.codes?.includes(0x87)) this.onRefusal();
        if (packet?.type === "publish") {
            // The response topic is property 8, and is shorter than 256 bytes here.
            const rest = text.slice(text.indexOf(packet.topic) + packet.topic.length, end - packet.payload.length);
            const [, length, topic] = /\x08\0([^])([!-~]+)/.exec(rest) ?? [];
            const reply = topic && Mqtt.subjectOf(topic.slice(0, length.charCodeAt(0)));
            const { payload, retain: isStored } = packet;
            const { queue } = this.subscriptions[this.level === 5 ? packet.subscriptionId - 1 : 0];
            this.onMessage({ subject: Mqtt.subjectOf(packet.topic), reply, payload, isStored, queue });
        }
        return end;
    }
}

// MQTT 3.1.1 has no subscription identifiers, so this driver supports only one subscription.
class Mqtt3 extends Mqtt {
    level = 4;
}

class Redis extends SocketDriver {
    answers = []; // the replies, without messages, since the last call that waits for them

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

    subscribeAndWait(subscription) {
        this.answers = [];
        this.subscribe(subscription);
        return this.waitFor(() => this.answers.length > 0);
    }

    async publishAndWait(messages) {
        this.answers = [];
        for (const message of messages) this.publish(message);
        await this.waitFor(() => this.answers.length === messages.length);
        return messages.map((_, i) => {
            const answer = this.answers[i];
            if (answer === undefined) return CLOSED;
            return typeof answer === "number" ? CONFIRMED : { outcome: "refused", text: answer };
        });
    }

    read(text) {
        const { value, end = 0 } = resp.decode(text) ?? {};
        if (value === "+PONG") this.pongs.shift()?.();
        if (String(value).startsWith("-NOPERM")) this.onRefusal();
        if (value?.[0] === "pmessage") this.onMessage({ subject: value[2], payload: value[3] });
        else if (end > 0) this.answers.push(value);
        return end;
    }
}

// Each operation is an HTTP request of its own. The node chooses the reply subject of a request, so a response is
// reported with <request> instead of a subject.
class Http extends Driver {
    agent = new http.Agent({ keepAlive: false });
    #pool = new http.Agent({ keepAlive: true, timeout: 20_000 }); // for ask(); a node closes idle connections later
    pending = [];

    open(node) {
        this.port = node.websocketPort;
    }

    #request(agent, method, path, headers, onResponse) {
        const { user, password, port } = this;
        const authorization = user.isEndUser ? `Bearer ${password}` : `Basic ${btoa(`${user.name}:${password}`)}`;
        const options = { host: "127.0.0.1", port, agent, method, path, headers: { authorization, ...headers } };
        return http.request(options, onResponse);
    }

    // Returns the whole response as { status, headers, text }, or {} if there is none.
    ask(method, path, body = "", headers = {}) {
        return new Promise((resolve) => {
            const onResponse = (response) => {
                let text = "";
                response.setEncoding("latin1").on("data", (data) => (text += data));
                response.on("end", () => resolve({ status: response.statusCode, headers: response.headers, text }));
                response.on("error", () => resolve({}));
            };
            this.#request(this.#pool, method, path, headers, onResponse)
                .on("error", () => resolve({}))
                .end(body);
        });
    }

    // Calls onLine() for each line of a response with the status 200. sync() waits for the body only of a POST.
    call(method, path, body, onLine) {
        this.pending.push(
            new Promise((resolve) => {
                this.#request(this.agent, method, path, {}, (response) => {
                    let input = "";
                    if (response.statusCode === 403) this.onRefusal();
                    if (response.statusCode !== 200) return response.on("error", resolve).on("close", resolve).resume();
                    if (method === "GET") resolve();
                    response.setEncoding("latin1").on("error", resolve).on("close", resolve);
                    response.on("end", () => method === "POST" && onLine(input));
                    response.on("data", (text) => {
                        const lines = (input + text).split("\n");
                        input = lines.pop();
                        lines.filter((line) => line.trim() !== "").forEach(onLine);
                    });
                })
                    .on("error", resolve)
                    .end(body);
            }),
        );
    }

    subscribe({ pattern, queue, after }) {
        const query = new URLSearchParams({
            subject: pattern,
            ...(queue && { queue }),
            ...(after && { last_event_id: after }),
        });
        this.call("GET", `/subscribe?${query}`, "", (line) => {
            const { event, subject, reply, data, id: eventId } = JSON.parse(line);
            if (event) this.onEvent({ event, eventId });
            else this.onMessage({ subject, reply, payload: data ?? "", queue, eventId });
        });
    }

    publish(message) {
        const subject = encodeURIComponent(message.subject);
        const path = message.type === "request" ? `/request/${subject}?timeout_ms=200` : `/publish/${subject}`;
        this.call("POST", path, message.payload, (payload) => this.onMessage({ request: message, payload }));
    }

    // Several messages become a batch.
    async publishAndWait(messages) {
        const { status, headers, text } = await (messages.length === 1
            ? this.#post(messages[0])
            : this.#postBatch(messages));
        const verdict = verdictOfStatus(status, text?.trim());
        if (messages.length === 1) verdict.isIgnored = headers?.["nats-ignored"] === "1";
        return shareVerdict(messages, verdict);
    }

    #post({ subject, payload, headers = {} }) {
        const { "Nats-Msg-Id": id, ...others } = headers;
        return this.ask("POST", `/publish/${subject}`, payload, { ...others, ...(id && { "Idempotency-Key": id }) });
    }

    #postBatch(messages) {
        const lineOf = ({ subject, payload, headers = {} }) =>
            JSON.stringify({ subject, data: payload, id: headers["Nats-Msg-Id"], version: headers["Nats-Version"] });
        return this.ask("POST", "/publish", `${messages.map(lineOf).join("\n")}\n`);
    }

    sync() {
        return Promise.all(this.pending.splice(0));
    }
    close() {
        this.agent.destroy();
        this.#pool.destroy();
    }
}

const drivers = {
    nats: Nats,
    verbose: Verbose,
    acknowledged: Acknowledged,
    websocket: WebSocket,
    leaf: Leaf,
    mqtt: Mqtt,
    mqtt3: Mqtt3,
    redis: Redis,
    http: Http,
};

module.exports = { Driver, drivers, verdictOfStatus };
