"use strict";
// client: a raw NATS client, for tests that must control each operation that they send, or see each one that arrives.

const assert = require("node:assert/strict");
const { setTimeout } = require("node:timers/promises");
const { dial } = require("./network.js");
const { TIMEOUT_MS, until } = require("./wait.js");

const MESSAGE = /^[RLH]?MSG /;
const NEWLINE = 10;
const TAIL_BYTES = 50;

const connectLine = (members) => `CONNECT ${JSON.stringify({ verbose: false, ...members })}\r\n`;

const inUtf8 = (text) => Buffer.from(text).latin1Slice();

// What a server sends to a client, a route or a leaf node. All text is Latin-1, with one character for each byte.
class Operation {
    body = ""; // of a message: headers, payload and the final line end

    constructor(head) {
        this.head = head;
    }

    get text() {
        return this.head + this.body;
    }

    get line() {
        return this.head.trimEnd();
    }

    get verb() {
        return this.line.split(" ", 1)[0];
    }

    // Only for messages. <words> are those between the subject and the sizes; for a client, the sid and the reply.
    get message() {
        const [verb, subject, ...words] = this.line.split(/ +/).slice(0, -1);
        const headerBytes = verb === "HMSG" ? Number(words.pop()) : 0;
        const [header, payload] = [this.body.slice(0, headerBytes), this.body.slice(headerBytes, -2)];
        return { subject, sid: words[0], reply: words[1], words, header, payload };
    }
}

// Returns a function that takes the input in Buffers of any size, and calls <onOperation> for each whole operation.
// With <skipsBodies>, messages have no body, which is cheap enough for gigabytes.
function natsParser(onOperation, skipsBodies = false) {
    let [head, operation, missingBytes] = ["", null, 0];
    return (data) => {
        for (let at = 0, end; at < data.length; at = end) {
            if (operation === null) {
                end = data.indexOf(NEWLINE, at) + 1 || data.length;
                head += data.latin1Slice(at, end);
                if (data[end - 1] !== NEWLINE) return;
                missingBytes = MESSAGE.test(head) ? Number(head.slice(head.trimEnd().lastIndexOf(" "))) + 2 : 0;
                [head, operation] = ["", new Operation(head)];
            } else {
                end = Math.min(at + missingBytes, data.length);
                missingBytes -= end - at;
                if (!skipsBodies) operation.body += data.latin1Slice(at, end);
            }
            if (missingBytes > 0) continue;
            const complete = operation;
            operation = null;
            onOperation(complete);
        }
    };
}

// Adds these members to a socket, or to a WebSocket of the package ws, and returns it. A port stands for a new socket.
//     text, tail          all input so far, unless <keepsText> is false; its last bytes
//     info, error         the first INFO, and the text of the first -ERR
//     isClosed, closes()
//     hears(pattern)      waits for a pattern in <text>
//     post(text)          sends Latin-1 text, unless the connection is closed
//     flush(text, then)   posts <text> and a PING. Calls <then> with the PONG, or without one at the close
//     say(text)           the same as a promise of true or false
//     ask(text)           the same, but it fails if the PONG does not come in time. Resolves to all input so far
//     feed(buffer)        takes the input of a socket that has `onread`
// <onOperation> gets each operation but the PONGs of flush(), and the PINGs that the client answers.
function natsClient(socket, { onOperation, answersPings = true, keepsText = true, skipsBodies = !onOperation } = {}) {
    const client = typeof socket === "number" ? dial(socket) : socket;
    const isWebSocket = client.write === undefined;
    const pings = []; // a function for each unanswered flush()

    const parse = natsParser((operation) => {
        const { head } = operation;
        if (head.startsWith("INFO ")) client.info ??= JSON.parse(Buffer.from(head.slice(5), "latin1"));
        if (head.startsWith("-ERR ")) client.error ??= operation.line.slice(6, -1);
        if (head === "PING\r\n" && answersPings) client.post("PONG\r\n");
        else if (head === "PONG\r\n" && pings.length > 0) pings.shift()(operation);
        else onOperation?.(operation);
    }, skipsBodies);

    Object.assign(client, {
        text: "",
        tail: "",
        isClosed: false,
        closes: () => until(() => client.isClosed, "the connection closes"),
        hears: (pattern) => until(() => pattern.test(client.text), `${pattern} arrives`),
        feed(data) {
            if (keepsText) client.text += data.latin1Slice();
            client.tail = (client.tail + data.subarray(-TAIL_BYTES).latin1Slice()).slice(-TAIL_BYTES);
            parse(data);
        },
        post(text) {
            if (isWebSocket) client.send(Buffer.from(text, "latin1"), () => {});
            else if (client.writable) client.write(text, "latin1");
        },
        flush(text, then) {
            if (client.isClosed) return then();
            client.post(`${text}PING\r\n`);
            pings.push(then);
        },
        say: (text = "") => new Promise((resolve) => client.flush(text, (pong) => resolve(pong !== undefined))),
        async ask(text) {
            const hasPong = await Promise.race([client.say(text), setTimeout(TIMEOUT_MS, false, { ref: false })]);
            assert.ok(hasPong, `no PONG after ${client.text.slice(-500) || client.tail}`);
            return client.text;
        },
    });
    return client
        .on(isWebSocket ? "message" : "data", client.feed)
        .on("error", () => {}) // "close" follows
        .on("close", () => {
            client.isClosed = true;
            for (const then of pings.splice(0)) then();
        });
}

// Returns a natsClient() after the server has processed its CONNECT with <members>, and <text>.
async function joinRaw(socket, members, text = "", options = {}) {
    const client = natsClient(socket, options);
    await client.ask(inUtf8(connectLine(members) + text));
    return client;
}

// Returns a natsClient() once the server has accepted it, which <isIn> tells, or has sent an error. <members> for
// CONNECT may be a function of the nonce. The client does not keep the process alive.
async function logIn(port, members) {
    const client = natsClient(port, { answersPings: false });
    await client.hears(/^INFO .*\r\n/);
    client.say(inUtf8(connectLine(typeof members === "function" ? members(client.info.nonce) : members)));
    await client.hears(/PONG\r\n|-ERR .*\r\n/);
    return Object.assign(client.unref(), { isIn: client.error === undefined });
}

module.exports = { connectLine, joinRaw, logIn, natsClient, natsParser };
