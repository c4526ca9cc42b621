// connection: one WebSocket, with its acknowledgements and heartbeats.

import { errorWith, plannedEnd, unconfirmedError } from "./errors.js";
import { bytesOf, fitsLine, join, readMessage, readWords, skipLine } from "./protocol.js";
import { RESPONSE_TIMEOUT_MS, now } from "./time.js";

/** @import { Message, Payload } from "../natter.js" */
/** @import { Failure } from "./errors.js" */
/** @import { Subscription } from "./subscription.js" */
/** @typedef {Failure | undefined} Result */

/**
 * @typedef {object} ConnectionEvents
 * @property {(sub: Subscription | undefined, message: Message) => void} onmessage
 * @property {(sub: Subscription | undefined, reason: string) => void} onrevoked
 * @property {(sub: Subscription, reason: string) => void} onrefused
 * @property {(reason: Failure) => void} onlameduck the client has to call leave()
 * @property {() => void} oninput
 * @property {() => void} onleave
 * @property {() => void} onclose
 */

const SILENCE_MS = 12_000; // while a PING or a publish is unanswered; the node may wait 11 s for a work queue
const UNCONFIRMED_MAX = 64; // under a rate limit, more publishes would hold up subscriptions, logins and a drain
const UNCONFIRMED_BYTES_MAX = 32_768; // for the same reason; the last message may exceed it
const HEARTBEAT_MS = 15_000; // without input or output, before a PING; less would cause reconnects on poor links

// Publishes to one subject follow each other in a chain of promises. Only nextTick() waits for all of it, which saves
// a system call for each message. Bundlers can give browsers a slow imitation of it, but without a version of Node.js.
const { process: runtime } =
    /** @type {{ process?: { versions?: { node?: string }, nextTick: typeof queueMicrotask } }} */ (globalThis);
/** @param {() => void} callback */
const afterTask = (callback) => (runtime?.versions?.node ? runtime.nextTick(callback) : queueMicrotask(callback));

export class Connection {
    hasOpened = false;
    /** @type {Result} */
    error; // why it has ended
    expiresAt = Infinity; // the end of its login, on the clock of now()
    payloadMax = Infinity;
    canPublish = false; // the node acknowledges publishes, and the connection is not about to end
    canRetry = false; // the node refuses a retry that it cannot check
    /** @type {Map<number, { size: number, result: Promise<Result>, resolve: (result: Result) => void }>} */
    unconfirmed = new Map(); // by the number of the publish
    /** @type {Map<string, Subscription>} */
    subs = new Map(); // by sid
    #socket;
    #events;
    /** @type {Uint8Array} */
    #unread = new Uint8Array();
    /** @type {string[]} */
    #words = []; // of the last line
    /** @type {Uint8Array[]} */
    #unsent = [];
    #messageCount = 0;
    /** @type {string | undefined} */
    #denial; // the text of the last -ERR about a publish, which precedes its -NAK
    /** @type {Promise<void> | undefined} */
    #leaving; // the result of leave()
    /** @type {{ resolve: (result: Result) => void, subject?: string, denial?: Failure }[]} */
    #flushes = []; // one for each PING without a PONG
    #sentAt = performance.now();
    #heardAt = performance.now();
    /** @type {number | undefined} */
    #timer; // closes the connection if <#expectsData>, and otherwise sends a PING
    #expectsData = false;

    /** @param {WebSocket} socket @param {ConnectionEvents} events */
    constructor(socket, events) {
        this.#socket = socket;
        this.#events = events;
        socket.binaryType = "arraybuffer";
        socket.onmessage = ({ data }) => this.#read(new Uint8Array(data));
        socket.onclose = socket.onerror = () => this.close(new Error("the connection has ended"));
        socket.onopen = () => {
            this.hasOpened = true;
            this.#write();
        };
        this.#expectData(RESPONSE_TIMEOUT_MS);
    }

    // Takes texts and bytes. All parts of one task share a frame.
    /** @param {Payload[]} parts */
    send(...parts) {
        if (this.#unsent.length === 0) afterTask(() => this.#write());
        this.#unsent.push(...parts.map(bytesOf));
    }

    // Resolves when the node has handled all lines so far. The result is an error if the connection has ended, or if
    // the node has denied a publish to <subject>.
    /** @param {string} [subject] @returns {Promise<Result>} */
    flush(subject, silenceMs = SILENCE_MS) {
        if (this.error) return Promise.resolve(this.error);
        this.send("PING\r\n");
        this.#expectData(silenceMs);
        return new Promise((resolve) => this.#flushes.push({ resolve, subject }));
    }

    // Sends SET, RENEW or END for a held subject, and resolves like flush().
    /** @param {string} verb @param {string} subject */
    hold(verb, subject, body = bytesOf(), head = bytesOf()) {
        const size = head.length + body.length;
        if (!fitsLine(subject)) return Promise.resolve(errorWith("invalid subject", 400));
        if (size > this.payloadMax) return Promise.resolve(errorWith("the value is too large", 413));
        this.#sendMessage(`$SYS.HOLD.${verb}.${subject}`, body, head);
        return this.flush(subject);
    }

    // Resolves when the node has confirmed the message, or with an error. An oversized PUB would end the connection.
    // A retry has the <ageMs> of its first attempt.
    /** @param {string} subject @param {Uint8Array} body @param {Uint8Array} head @param {number} [ageMs] */
    publish(subject, body, head, ageMs) {
        if (!fitsLine(subject) || /^\$SYS\.(HOLD|RETRY)\./.test(subject)) return errorWith("invalid subject", 400);
        if (head.length + body.length > this.payloadMax) return errorWith("the message is too large", 413);
        this.#expectData(SILENCE_MS);
        /** @type {(result: Result) => void} */
        let resolve = () => {};
        /** @type {Promise<Result>} */
        const result = new Promise((settle) => (resolve = settle));
        const publish = { size: head.length + body.length, result, resolve };
        const prefix = ageMs === undefined ? "" : `$SYS.RETRY.${Math.ceil(ageMs)}.`;
        this.unconfirmed.set(this.#sendMessage(prefix + subject, body, head), publish);
        return result;
    }

    // The time that is left for a silent node if the client sends nothing.
    get idleMsLeft() {
        return Math.max(this.#heardAt + HEARTBEAT_MS - performance.now(), 0) + SILENCE_MS;
    }

    get isWindowFull() {
        const bytes = [...this.unconfirmed.values()].reduce((sum, { size }) => sum + size, 0);
        return this.unconfirmed.size >= UNCONFIRMED_MAX || bytes >= UNCONFIRMED_BYTES_MAX;
    }

    // Closes the connection once its publishes have ended, and resolves then.
    /** @param {Failure} error */
    leave(error) {
        this.#stopPublishing();
        if (this.unconfirmed.size === 0) return this.close(error);
        const results = [...this.unconfirmed.values()].map(({ result }) => result);
        return (this.#leaving ??= Promise.all(results).then(() => this.close(error)));
    }

    /** @param {Failure} error */
    close(error) {
        if (this.error) return;
        this.error = error;
        clearTimeout(this.#timer);
        this.#socket.close();
        for (const { resolve } of this.#flushes.splice(0)) resolve(error);
        for (const number of this.unconfirmed.keys()) this.#settle(number, unconfirmedError(error));
        this.#stopPublishing();
        this.#events.onclose();
    }

    #stopPublishing() {
        if (this.canPublish) this.#events.onleave();
        this.canPublish = false;
    }

    // Returns the number that the node gives the message.
    /** @param {string} subject @param {Uint8Array} body @param {Uint8Array} head */
    #sendMessage(subject, body, head) {
        const start = head.length === 0 ? `PUB ${subject}` : `HPUB ${subject} ${head.length}`;
        this.send(`${start} ${head.length + body.length}\r\n`, head, body, "\r\n");
        return ++this.#messageCount;
    }

    /** @param {number} number @param {Failure} [error] */
    #settle(number, error) {
        this.unconfirmed.get(number)?.resolve(error);
        this.unconfirmed.delete(number);
    }

    #write() {
        if (!this.hasOpened || this.error || this.#unsent.length === 0) return;
        this.#socket.send(join(this.#unsent.splice(0)));
        this.#sentAt = performance.now();
    }

    // Only input ends the wait, so further PINGs and publishes do not extend it.
    /** @param {number} ms */
    #expectData(ms) {
        if (this.error || this.#expectsData) return;
        this.#expectsData = true;
        clearTimeout(this.#timer);
        this.#timer = setTimeout(() => this.close(new Error("the node is silent")), ms);
    }

    // A browser reports only whole frames, and a PONG can be behind many of them. On a slow link each takes seconds, so
    // a PING alone gets as much time as an idle connection. Reconnecting would only fetch the same frames again.
    #noteInput() {
        this.#expectsData = false;
        this.#heardAt = performance.now();
        clearTimeout(this.#timer);
        if (this.unconfirmed.size > 0) this.#expectData(SILENCE_MS);
        else this.#timer = setTimeout(() => this.flush(), HEARTBEAT_MS);
    }

    // A frame may end anywhere in a line or a payload.
    /** @param {Uint8Array} frame */
    #read(frame) {
        const input = this.#unread.length === 0 ? frame : join([this.#unread, frame]);
        let at = 0;
        for (let start; !this.error && (start = skipLine(input, at)) <= input.length;) {
            const words = (this.#words = readWords(input, at, start - 2, this.#words));
            const isMessage = words[0] === "MSG" || words[0] === "HMSG";
            const end = isMessage ? start + Number(words.at(-1)) + 2 : start;
            if (end > input.length) break;
            if (isMessage) this.#events.onmessage(this.subs.get(words[2]), readMessage(words, input, start, end - 2));
            else this.#handle(words[0], words.slice(1).join(" "));
            at = end;
        }
        if (this.error) return;
        this.#unread = input.subarray(at);
        this.#events.oninput();
        // The node's PING may wait behind many messages, so a busy client does not rely on it.
        if (this.#unsent.length === 0 && performance.now() - this.#sentAt > HEARTBEAT_MS) this.flush();
        if (!this.error) this.#noteInput();
    }

    /** @param {string} operation @param {string} text */
    #handle(operation, text) {
        if (operation === "PING") {
            this.send("PONG\r\n");
        } else if (operation === "PONG") {
            const flush = this.#flushes.shift();
            flush?.resolve(flush.denial);
        } else if (operation === "INFO") {
            const info = JSON.parse(text);
            this.payloadMax = info.max_payload;
            this.canRetry = Boolean(info.safe_retries);
            this.expiresAt = now() + (info.expires_in_ms ?? Infinity);
            if (info.ldm) this.#events.onlameduck(plannedEnd("Lame Duck Mode"));
            else this.canPublish = Boolean(info.publish_acks && info.headers && !this.#leaving);
        } else if (operation === "+ACK") {
            for (const number of this.unconfirmed.keys()) if (number <= Number(text)) this.#settle(number);
        } else if (operation === "-NAK") {
            const [, number, status, reason] = text.match(/^(\d+) (\d+) (.*)/) ?? [];
            this.#settle(Number(number), errorWith((status === "403" && this.#denial) || reason, Number(status)));
        } else if (operation === "-ERR") {
            this.#handleError(text.slice(1, -1));
        }
    }

    // The statuses are those that HTTP has for the same reasons.
    /** @param {string} reason */
    #handleError(reason) {
        const [, revocation, sid] = reason.match(/^(Permissions Violation for Subscription .*) \(sid "(.+)"\)$/s) ?? [];
        const [, subject, more] = reason.match(/^Permissions Violation for Publish to "([^ ]*)"(.*)$/s) ?? [];
        const [, pattern, queue] =
            reason.match(/^Permissions Violation for Subscription to "(.*)" using queue "([^ ]*)"/s) ?? [];
        if (sid) {
            this.#events.onrevoked(this.subs.get(sid), revocation);
        } else if (queue !== undefined) {
            for (const sub of this.subs.values()) {
                if (sub.sid && sub.pattern === pattern && sub.options.queue === queue)
                    this.#events.onrefused(sub, reason);
            }
        } else if (subject !== undefined) {
            const status = /rate limit/.test(more) ? 429 : /not stored/.test(more) ? 507 : 403;
            const flush = this.#flushes.find((each) => each.subject === subject && !each.denial);
            if (flush) flush.denial = errorWith(reason, status);
            this.#denial = reason;
        } else {
            const isRefused = /Authorization Violation|Authentication (Expired|Revoked)/.test(reason);
            this.close(errorWith(reason, isRefused ? 401 : undefined));
        }
    }
}
