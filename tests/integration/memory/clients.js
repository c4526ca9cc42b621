"use strict";
// clients: subscribers of each protocol on raw sockets, cheap enough to run thousands in one process.
//
// A client does not parse messages. It looks for the marker at the end of each payload.

const net = require("node:net");
const { connectLine } = require("../../support/harness");
const mqtt = require("../../support/js/mqtt.js");
const resp = require("../../support/js/resp.js");
const { BACKEND, tokenOfPerson } = require("../../support/js/memory.js");

const LAST_NUMBER = 999_999;
const OVERLAP_BYTES = 700; // a read can end inside a marker or an event id
const readBuffer = Buffer.alloc(65_536);

const payloadOf = (number, size = 0) => `~${String(number).padStart(6, "0")}~`.padStart(size, "x");

function natsHello({ token, subjects, firstSid }, prefix = "") {
    const options = { headers: true, protocol: 1, ...(token ? { auth_token: token } : BACKEND) };
    const subs = subjects.map((subject, i) => `SUB ${prefix}${subject} ${firstSid + i}\r\n`);
    return `${connectLine(options)}${subs.join("")}PING\r\n`;
}

const authorization = (token) =>
    `Authorization: ${token ? `Bearer ${token}` : `Basic ${btoa(`${BACKEND.user}:${BACKEND.pass}`)}`}`;
const natsPublish = (subject, payload) => `PUB ${subject} ${payload.length}\r\n${payload}\r\n`;
const topicOf = (subject) => subject.replaceAll(".", "/").replace("*", "+");

// For each protocol: its port, the text that logs in and subscribes, and the node's confirmation. Protocols that catch
// up after a fault have a pattern for their event ids.
const PROTOCOLS = {
    sse: {
        port: "websocketPort",
        hello: ({ token, subjects, id }) =>
            `GET /subscribe?${subjects.map((subject) => `subject=${subject}`).join("&")} HTTP/1.1\r\n` +
            `Host: a\r\nAccept: text/event-stream\r\n${authorization(token)}\r\n${id ? `Last-Event-ID: ${id}\r\n` : ""}\r\n`,
        confirmation: /event: live/g,
        eventId: /\nid: ([\w-]+)\n/,
        publish: (subject, payload, token) =>
            `POST /publish/${subject} HTTP/1.1\r\nHost: a\r\n${authorization(token)}\r\n` +
            `Content-Length: ${payload.length}\r\n\r\n${payload}`,
    },
    browser: {
        // the JavaScript client
        port: "websocketPort",
        hello: (client) => natsHello(client, client.id ? `$SYS.READ.AFTER.${client.id}.` : "$SYS.READ.ALL."),
        confirmation: /\n(live|PONG)\r/g,
        eventId: /CATCH_UP\.([\w-]+) 4\r/,
        publish: natsPublish,
    },
    nats: { port: "port", hello: natsHello, confirmation: /PONG/g, publish: natsPublish },
    mqtt: {
        port: "mqttPort",
        hello: ({ token, name, subjects }) =>
            mqtt.encode.connect({ user: token ? name : BACKEND.user, password: token ?? BACKEND.pass }) +
            mqtt.encode.subscribe(subjects.map(topicOf)),
        confirmation: /\x90[^]{1,2}\0\x01/g,
        publish: (subject, payload) => mqtt.encode.publish(topicOf(subject), payload),
    },
    redis: {
        port: "redisPort",
        hello: ({ token, subjects }) =>
            resp.encode("HELLO", 3, "AUTH", token ? "default" : BACKEND.user, token ?? BACKEND.pass) +
            subjects
                .map((subject) => resp.encode(subject.includes("*") ? "PSUBSCRIBE" : "SUBSCRIBE", subject))
                .join(""),
        confirmation: /subscribe\r/g,
        publish: (subject, payload) => resp.encode("PUBLISH", subject, payload),
    },
};

const UPGRADE =
    "GET /subscribe HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n" +
    `Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ${btoa("0123456789abcdef")}\r\n\r\n`;

// Returns a WebSocket frame of less than 64 KiB, with a mask of zeros.
function frameOf(text) {
    const length = text.length < 126 ? [0x80 | text.length] : [0xfe, text.length >> 8, text.length & 255];
    return String.fromCharCode(0x82, ...length, 0, 0, 0, 0) + text;
}

// Returns a function that removes the HTTP response and the frame headers from the input of a WebSocket.
function webSocketDecoder(onOpen) {
    let [unread, payloadLeft, isOpen] = ["", 0, false];
    return (input) => {
        let output = "";
        unread += input;
        if (!isOpen && unread.includes("\r\n\r\n")) {
            [unread, isOpen] = [unread.slice(unread.indexOf("\r\n\r\n") + 4), true];
            onOpen();
        }
        while (isOpen && unread.length > 0) {
            if (payloadLeft === 0) {
                const header = Buffer.from(unread.slice(0, 10), "latin1");
                const size = { 126: 4, 127: 10 }[header[1]] ?? 2;
                if (header.length < size) break;
                payloadLeft = size === 2 ? header[1] : size === 4 ? header.readUInt16BE(2) : header.readUInt32BE(6);
                unread = unread.slice(size);
            }
            const part = unread.slice(0, payloadLeft);
            output += part;
            payloadLeft -= part.length;
            unread = unread.slice(part.length);
        }
        return output;
    };
}

class Client {
    id; // the event id from before the first message, at which each reconnect resumes
    received = 0; // messages on this connection
    misplaced = 0; // those whose number does not follow the previous one
    hasLast = false; // LAST_NUMBER has arrived
    #bytesPerSec = Infinity;
    #confirmationsLeft;
    #next;
    #overlap;
    #socket;

    constructor({ node, protocol, name, subjects, isBackend = false, firstSid = 1 }) {
        Object.assign(this, {
            node,
            protocol,
            name,
            subjects,
            firstSid,
            token: isBackend ? undefined : tokenOfPerson(name),
        });
    }

    get isClosed() {
        return this.#socket.destroyed;
    }

    get isSubscribed() {
        return this.#confirmationsLeft <= 0;
    }

    // Opens a new connection, and sends <hello>. By default, that logs in and subscribes.
    connect(hello = PROTOCOLS[this.protocol].hello(this)) {
        const isWebSocket = this.protocol === "browser";
        const decode = isWebSocket ? webSocketDecoder(() => this.send(hello)) : (input) => input;
        const callback = (size) => {
            this.#scan(decode(readBuffer.latin1Slice(0, size)));
            return this.#mayReadMore(size);
        };
        this.close();
        [this.received, this.#next, this.#overlap] = [0, 0, ""];
        this.#confirmationsLeft = isWebSocket ? this.subjects.length + 1 : 1;
        this.#socket = net.connect({
            host: "127.0.0.1",
            port: this.node[PROTOCOLS[this.protocol].port],
            noDelay: true,
            onread: { buffer: readBuffer, callback },
        });
        this.#socket.on("error", () => {}).on("end", () => this.#socket.destroy());
        this.#socket.write(isWebSocket ? UPGRADE : hello, "latin1");
        return this;
    }

    send(text) {
        this.#socket.write(this.protocol === "browser" ? frameOf(text) : text, "latin1");
    }

    // Sends a message of <size> bytes without its last 100. An SSE client gives up its stream for that.
    publishPartly(size) {
        const text = PROTOCOLS[this.protocol]
            .publish(`room.7.${this.name}`, "x".repeat(size), this.token)
            .slice(0, -100);
        if (this.protocol === "sse") this.connect(text);
        else this.send(text);
    }

    // With 0, the client stops after its next read.
    readAt(bytesPerSec) {
        this.#bytesPerSec = bytesPerSec;
        this.#socket.resume();
    }

    close() {
        this.#socket?.destroy();
    }

    #mayReadMore(size) {
        const waitMs = (1000 * size) / this.#bytesPerSec;
        if (waitMs > 0 && waitMs < Infinity) setTimeout(() => this.#socket.resume(), waitMs);
        return waitMs === 0;
    }

    #scan(input) {
        const { confirmation, eventId } = PROTOCOLS[this.protocol];
        const text = this.#overlap + input;
        const findNew = (pattern) =>
            [...text.matchAll(pattern)].filter((match) => match.index + match[0].length > this.#overlap.length);
        if (!this.isSubscribed) {
            this.#confirmationsLeft -= findNew(confirmation).length;
            this.id ??= eventId?.exec(text)?.[1];
        }
        for (const [, number] of findNew(/~(\d{6})~|PING\r\n/g)) {
            if (number === undefined) this.send("PONG\r\n");
            else this.#count(Number(number));
        }
        this.#overlap = text.slice(-OVERLAP_BYTES);
    }

    #count(number) {
        if (number === LAST_NUMBER) {
            this.hasLast = true;
            return;
        }
        this.received++;
        this.misplaced += number !== this.#next;
        this.#next = number + 1;
    }
}

module.exports = { Client, LAST_NUMBER, PROTOCOLS, natsPublish, payloadOf };
