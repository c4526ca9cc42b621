// natter.js: subscriptions, presence and publishing, for browsers and Node.js.
//
// One WebSocket serves all subscriptions and held values, in the NATS protocol. Each subscription remembers the id of
// its last history message, and resumes there after a reconnect. publish() uses that WebSocket if it can, and otherwise
// an HTTP request, as request() always does.
//
// Browsers delay the timers of a background tab by up to a minute. So the node's PINGs drive all routine work.
//
// docs/reference/javascript-client.md has the API and its guarantees, and docs/reference/protocol.md the protocol.

const RESPONSE_TIMEOUT_MS = 10_000;
const SILENCE_MS = 12_000; // while a PING or a publish is unanswered; the node may wait 11 s for a work queue
const RECONNECT_WAIT_MS = 5000; // after this time without a connection, publishes use POST
const UNCONFIRMED_MAX = 64; // under a rate limit, more publishes would hold up subscriptions, logins and a drain
const UNCONFIRMED_BYTES_MAX = 32_768; // for the same reason; the last message may exceed it
const REPEAT_MS_MAX = 60_000; // until the last retry of a publish; well below ID_MS, since the retry may be delayed
const ID_MS = 120_000; // nodes remember the id of a message for this long
const ID_CHARACTERS_MAX = 1 << 20; // of the recent messages with ids, which a subscription remembers
const HEARTBEAT_MS = 15_000; // without input or output, before a PING; less would cause reconnects on poor links
const HOLD_MS = 30_000; // a held value is renewed at the first input after this time
const MISSING_MS = 2000; // a value that changes while the node lists all values comes after that list
const RENEWAL_MS_MIN = 1000; // between two calls of token() for an expiry
const REVOKED_MS = 1000; // iat counts seconds, so a revocation also covers new tokens for up to this time
const RETRY_MS_MIN = 250;
const RETRY_MS_MAX = 15_000;
const QUICK_RETRIES = 4; // a proxy may choose a dead node several times
const STABLE_MS = 5000; // a connection that fails earlier does not reset the delay
const CLOCK_NOISE_MS = 500; // browsers round their clocks, by up to 100 ms
const TIMER_MS_MAX = 2 ** 31 - 1;
const SUBJECT_BYTES_MAX = 3000; // with an id, it fits into the default max_control_line
const VALUE_BYTES_MAX = 4095; // a held value is sent before the node names its limit, and must not close the connection
const RECENT_SUBJECTS_MAX = 32; // of publishes and requests, which token() still gets after they have ended
const LIVE_SUBJECTS_MAX = 1000; // remembered by a subscription, in case they have last values

const NOTICE_SUBJECT = "$SYS.CATCH_UP";
const ID_PREFIX = `${NOTICE_SUBJECT}.`; // of the reply subject
const AGE_HEADER = "Nats-Last-Value-Age";
const DELETED_HEADER = "Nats-Last-Value-Deleted";
const ID_HEADER = "Nats-Msg-Id";
const SENDER_HEADER = "Nats-Sender";
const NATS_JWT_START = "eyJ0eXAiOiJKV1QiLCJhbGciOiJlZDI1NTE5"; // of a user in operator mode

let defaultUrl = "/"; // a node that serves this file appends a line that sets it to the file's directory
const POST_MESSAGE = Symbol(); // names a method of Client that is private to this module

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

export function connect(options = {}) {
    return new Client(options);
}

// Calls the application, whose exceptions must not end the connection.
function call(callback, ...values) {
    try {
        callback?.(...values)?.then?.(undefined, (error) => console.error(error));
    } catch (error) {
        console.error(error);
    }
}

// performance.now() and timers can stand still while a device sleeps. That suits a timeout, but not the age of anything
// at a node. So this clock adds the time by which the wall clock has jumped ahead, and never goes back.
const clock = { offsetMs: Date.now() - performance.now(), sleptMs: 0 };
function now() {
    const awakeMs = performance.now();
    const jumpMs = Date.now() - awakeMs - clock.offsetMs;
    if (Math.abs(jumpMs) > CLOCK_NOISE_MS) {
        clock.offsetMs += jumpMs;
        clock.sleptMs += Math.max(jumpMs, 0);
    }
    return awakeMs + clock.sleptMs;
}

// The time starts again at <progressAt>(), on the clock of performance.now().
function inTime(promise, what, { progressAt = () => -Infinity } = {}) {
    return new Promise((resolve, reject) => {
        let timer = setTimeout(function check() {
            const leftMs = progressAt() + RESPONSE_TIMEOUT_MS - performance.now();
            if (leftMs > 0) timer = setTimeout(check, leftMs);
            else reject(new Error(`${what} has timed out`));
        }, RESPONSE_TIMEOUT_MS);
        Promise.resolve(promise)
            .then(resolve, reject)
            .finally(() => clearTimeout(timer));
    });
}

function retryMs(failures) {
    const ms = Math.min(RETRY_MS_MIN * 2 ** Math.max(0, failures - QUICK_RETRIES), RETRY_MS_MAX);
    return ms * (0.2 + 0.8 * Math.random());
}

const errorWith = (reason, status) => Object.assign(new Error(reason), { status });
const plannedEnd = (reason) => Object.assign(new Error(reason), { isPlanned: true }); // reconnects without a delay
const unconfirmedError = ({ message }) => Object.assign(new Error(`unconfirmed: ${message}`), { isUnconfirmed: true });

async function errorOf(response) {
    return errorWith((await response.text()).trim() || `status ${response.status}`, response.status);
}

// Returns undefined for a relative URL outside a browser, because server-side rendering also runs connect().
function resolveBaseUrl(address) {
    const base = globalThis.location?.href;
    if (!base && !/^[^/]*:/.test(address)) return undefined;
    const url = new URL(address, base);
    if (!url.protocol.startsWith("http")) throw new TypeError("connect() needs the HTTP url of natter");
    if (!url.pathname.endsWith("/")) url.pathname += "/";
    return url;
}

// btoa() and HTTP headers take one character per byte.
const asByteString = (text) => String.fromCharCode(...bytesOf(`${text}`));
const basicAuthorization = ({ user, pass = "" }) => `Basic ${btoa(asByteString(`${user}:${pass}`))}`;

// --- the protocol

const bytesOf = (data) => (data instanceof Uint8Array ? data : encoder.encode(data ?? ""));

function join(parts) {
    const all = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0));
    let at = 0;
    for (const part of parts) {
        all.set(part, at);
        at += part.length;
    }
    return all;
}

// Any other subject would break its line, and with that the connection. The node checks the rest.
const fitsLine = (subject) => /^[^\0- ]+$/.test(subject) && bytesOf(subject).length <= SUBJECT_BYTES_MAX;

// The node renders a message once for all clients that use the same sid. So the sid is a hash of the pattern (FNV-1a).
function sidOf(pattern) {
    const hash = bytesOf(pattern).reduce((sum, byte) => Math.imul(sum ^ byte, 16777619), 2166136261);
    return (hash >>> 12).toString(36);
}

// The value of presence() without the option <value>. It does not replace a status that another tab has set.
const DEFAULT_VALUE = bytesOf("online");

function heldValue(data) {
    const bytes = bytesOf(data);
    if (bytes.length > VALUE_BYTES_MAX) throw errorWith(`a held value may have at most ${VALUE_BYTES_MAX} bytes`, 413);
    return bytes;
}

function writeHeaders(headers) {
    const lines = Object.entries(headers ?? {}).map(([name, value]) => `${name}: ${value}\r\n`);
    if (!lines.every((line) => /^[!-9;-~]+: [^\r\n]*\r\n$/.test(line))) throw new TypeError("invalid header");
    return bytesOf(lines.length === 0 ? "" : `NATS/1.0\r\n${lines.join("")}\r\n`);
}

// Ids need not be secret, because those of different end users never collide.
const newId = () => [0, 1].map(() => Math.floor(Math.random() * 2 ** 52).toString(36)).join("");

// Ignores the case of the name, as the node does, because a proxy may change it in a POST.
const findHeader = (pairs, name) => pairs.find(([each]) => each.toLowerCase() === name.toLowerCase())?.[1];

const hasId = (headers) => findHeader(Object.entries(headers ?? {}), ID_HEADER) !== undefined;

// Adds an id, unless there is one, or the headers would exceed <room>. The node refuses a retry without an id.
function writeHeadersWithId(headers, room) {
    const head = hasId(headers) ? undefined : writeHeaders({ ...headers, [ID_HEADER]: newId() });
    return head?.length <= room ? head : writeHeaders(headers);
}

// A text that differs for different payloads.
const contentOf = ({ data, bytes }) => (data.includes("\ufffd") ? bytes.join() : data);

// Returns the place after the next LF, or one beyond the end. For short lines, this is faster than indexOf().
function skipLine(input, at) {
    while (at < input.length && input[at] !== 10) at++;
    return at + 1;
}

// Splits a line at its blanks. Most words are those of the line <before>, and comparing is faster than decoding.
function readWords(input, start, end, before) {
    const words = [];
    for (let at = start; at <= end; start = ++at) {
        const word = before[words.length] ?? "";
        while (at - start < word.length && input[at] < 128 && input[at] === word.charCodeAt(at - start)) at++;
        const isKnown = at - start === word.length && (at === end || input[at] === 32);
        while (at < end && input[at] !== 32) at++;
        words.push(isKnown ? word : decoder.decode(input.subarray(start, at)));
    }
    return words;
}

function addHeaders(message, pairs) {
    const { [AGE_HEADER]: age, ...headers } = Object.fromEntries(pairs);
    const headerList = pairs.filter(([name]) => name !== AGE_HEADER);
    return Object.assign(message, { headers, headerList, stored: age !== undefined, ageMs: Number(age ?? 0) });
}

function newMessage(subject, bytes, reply, id) {
    const data = decoder.decode(bytes);
    return { subject, data, bytes, headers: {}, headerList: [], reply, id, stored: false, ageMs: 0 };
}

// Takes the words of "MSG subject sid [reply] size", or of "HMSG subject sid [reply] header-size size", and the place
// of the payload in <input>.
function readMessage(words, input, start, end) {
    const sizeCount = words[0] === "HMSG" ? 2 : 1;
    const bodyStart = sizeCount === 2 ? start + Number(words.at(-2)) : start;
    const reply = words.length > 3 + sizeCount ? words[3] : undefined;
    const id = reply?.startsWith(ID_PREFIX) ? reply.slice(ID_PREFIX.length) : undefined;
    const bytes = new Uint8Array(input.buffer, input.byteOffset + bodyStart, end - bodyStart);
    const message = newMessage(words[1], bytes, id === undefined ? reply : undefined, id);
    if (bodyStart === start) return message;
    const fields = decoder.decode(input.subarray(start, bodyStart)).matchAll(/\n([^:\n]+):[ \t]*([^\r\n]*)/g);
    return addHeaders(
        message,
        Array.from(fields, (field) => [field[1], field[2]]),
    );
}

// Takes the lines of GET /subscribe?before=.
function readPage(text) {
    const [page, recent] = [{ messages: [], incomplete: false }, new RecentMessages()];
    if (!/"event":"live".*\n$/.test(text)) throw new Error("the history was cut off");
    for (const line of text.trim().split("\n")) {
        const { event, id, subject, data, base64, headers = {}, header_list: pairs } = JSON.parse(line);
        if (event === "more") page.before = id;
        if (["beginning", "trimmed", "unknown"].includes(event)) page.end = event;
        page.incomplete ||= event === "incomplete" || event === "gap";
        if (event) continue;
        const bytes = base64 ? Uint8Array.from(atob(base64), (text) => text.charCodeAt(0)) : bytesOf(data);
        const message = addHeaders(newMessage(subject, bytes, undefined, id), pairs ?? Object.entries(headers));
        if (!recent.isRepeated(message)) page.messages.push(message);
    }
    return page;
}

// One WebSocket. <events> has onmessage(sub, message), onrevoked(sub, reason), oninput(), onleave() and onclose().
class Connection {
    hasOpened = false;
    error; // why it has ended
    expiresAt = Infinity; // the end of its login, on the clock of now()
    payloadMax = Infinity;
    canPublish = false; // the node acknowledges publishes, and the connection is not about to end
    canRetry = false; // the node refuses a retry that it cannot check
    unconfirmed = new Map(); // the number of a publish -> { size, result, resolve }
    subs = new Map(); // by sid
    #socket;
    #events;
    #unread = new Uint8Array();
    #words = []; // of the last line
    #unsent = [];
    #messageCount = 0;
    #denial; // the text of the last -ERR about a publish, which precedes its -NAK
    #leaving; // the result of leave()
    #flushes = []; // { resolve, subject, denial } of each PING without a PONG
    #sentAt = performance.now();
    #heardAt = performance.now();
    #timer; // closes the connection if <#expectsData>, and otherwise sends a PING
    #expectsData = false;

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
    send(...parts) {
        if (this.#unsent.length === 0) queueMicrotask(() => this.#write());
        this.#unsent.push(...parts.map(bytesOf));
    }

    // Resolves when the node has handled all lines so far. The result is an error if the connection has ended, or if
    // the node has denied a publish to <subject>.
    flush(subject, silenceMs = SILENCE_MS) {
        if (this.error) return Promise.resolve(this.error);
        this.send("PING\r\n");
        this.#expectData(silenceMs);
        return new Promise((resolve) => this.#flushes.push({ resolve, subject }));
    }

    // Sends SET, RENEW or END for a held subject, and resolves like flush().
    hold(verb, subject, body = bytesOf(), head = bytesOf()) {
        const size = head.length + body.length;
        if (!fitsLine(subject)) return Promise.resolve(errorWith("invalid subject", 400));
        if (size > this.payloadMax) return Promise.resolve(errorWith("the value is too large", 413));
        this.#sendMessage(`$SYS.HOLD.${verb}.${subject}`, body, head);
        return this.flush(subject);
    }

    // Resolves when the node has confirmed the message, or with an error. An oversized PUB would end the connection.
    // A retry has the <ageMs> of its first attempt.
    publish(subject, body, head, ageMs) {
        if (!fitsLine(subject) || /^\$SYS\.(HOLD|RETRY)\./.test(subject)) return errorWith("invalid subject", 400);
        if (head.length + body.length > this.payloadMax) return errorWith("the message is too large", 413);
        this.#expectData(SILENCE_MS);
        const publish = { size: head.length + body.length };
        const prefix = ageMs === undefined ? "" : `$SYS.RETRY.${Math.ceil(ageMs)}.`;
        this.unconfirmed.set(this.#sendMessage(prefix + subject, body, head), publish);
        return (publish.result = new Promise((resolve) => (publish.resolve = resolve)));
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
    leave(error) {
        this.#stopPublishing();
        if (this.unconfirmed.size === 0) return this.close(error);
        const results = [...this.unconfirmed.values()].map(({ result }) => result);
        return (this.#leaving ??= Promise.all(results).then(() => this.close(error)));
    }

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
    #sendMessage(subject, body, head) {
        const start = head.length === 0 ? `PUB ${subject}` : `HPUB ${subject} ${head.length}`;
        this.send(`${start} ${head.length + body.length}\r\n`, head, body, "\r\n");
        return ++this.#messageCount;
    }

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

    #handle(operation, text) {
        if (operation === "PING") {
            this.send("PONG\r\n");
        } else if (operation === "PONG") {
            const { resolve, denial } = this.#flushes.shift();
            resolve(denial);
        } else if (operation === "INFO") {
            const info = JSON.parse(text);
            this.payloadMax = info.max_payload;
            this.canRetry = Boolean(info.safe_retries);
            this.expiresAt = now() + (info.expires_in_ms ?? Infinity);
            if (info.ldm) this.leave(plannedEnd("Lame Duck Mode"));
            else this.canPublish = Boolean(info.publish_acks && info.headers && !this.#leaving);
        } else if (operation === "+ACK") {
            for (const number of this.unconfirmed.keys()) if (number <= Number(text)) this.#settle(number);
        } else if (operation === "-NAK") {
            const [, number, status, reason] = text.match(/^(\d+) (\d+) (.*)/);
            this.#settle(Number(number), errorWith((status === "403" && this.#denial) || reason, Number(status)));
        } else if (operation === "-ERR") {
            this.#handleError(text.slice(1, -1));
        }
    }

    // The statuses are those that HTTP has for the same reasons.
    #handleError(reason) {
        const [, revocation, sid] = reason.match(/^(Permissions Violation for Subscription .*) \(sid "(.+)"\)$/s) ?? [];
        const [, subject, more] = reason.match(/^Permissions Violation for Publish to "([^ ]*)"(.*)$/s) ?? [];
        if (sid) {
            this.#events.onrevoked(this.subs.get(sid), revocation);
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

// --- subscriptions

// Two nodes can both accept the same id, for example in a partition. This finds the second copy. It also compares the
// content, because two end users may use the same id.
class RecentMessages {
    #publishedAt = new Map(); // by subject, id, sender and content; the oldest first
    #oldest; // an iterator of its keys. A new one would have to skip all deleted keys
    #characters = 0;

    isRepeated(message) {
        const { subject, headers, headerList, ageMs } = message;
        const id = findHeader(headerList, ID_HEADER);
        if (!id) return false;
        const key = [subject, id, headers[SENDER_HEADER], contentOf(message)].join("\n");
        const [at, before] = [now() - ageMs, this.#publishedAt.get(key)];
        if (Math.abs(at - before) < ID_MS) return true;
        this.#publishedAt.set(key, at);
        if (before === undefined) this.#characters += key.length;
        while (this.#characters > ID_CHARACTERS_MAX) {
            const { value } = (this.#oldest ??= this.#publishedAt.keys()).next();
            this.#publishedAt.delete(value);
            this.#characters -= value.length;
        }
        return false;
    }
}

class Subscription {
    isClosed = false;
    wasLive = false;
    sid; // on the current connection; undefined: it has yet to be sent
    confirmed; // the flush behind its SUB
    begin; // resolves <begun>
    begun = new Promise((resolve) => (this.begin = resolve)); // a publish need not wait for it any more
    #id; // it has all its history up to this one
    #values; // subject -> { content, isMissing }; undefined: no subject of its pattern can have a last value
    #count;
    #liveAfter; // the <confirmed> for which a count has last arrived
    #recent = new RecentMessages();
    #timer;

    constructor(pattern, options) {
        this.pattern = pattern;
        this.options = options;
        this.#id = options.after ?? undefined;
    }

    get subject() {
        const { last, oncount } = this.options;
        if (oncount) return `$SYS.READ.COUNT.${this.pattern}`;
        const start = this.#id ? `AFTER.${this.#id}` : Number.isInteger(last) ? `LAST.${last}` : "ALL";
        return `$SYS.READ.${start}.${this.pattern}`;
    }

    notify(name, ...values) {
        if (!this.isClosed) call(this.options[name], ...values);
    }

    reportRefusal(subject, reason) {
        this.options.onrefused ??= console.error;
        this.notify("onrefused", Object.assign(new Error(reason), { subject, reason }));
    }

    // The node no longer has it.
    detach() {
        this.sid = undefined;
        clearTimeout(this.#timer);
    }

    takeNotice({ data: word, id }) {
        if (word === "live" || word === "id") this.#setId(id);
        if (word.startsWith("count ")) this.#takeCount(Number(word.slice("count ".length)));
        if (word === "incomplete") this.notify("onincomplete");
        if (word === "gap") this.notify("ongap");
        if (word === "live") this.#goLive();
        if (word === "reset") {
            this.#values ??= new Map();
            for (const value of this.#values.values()) value.isMissing = true;
        }
    }

    takeMessage(message) {
        const { subject, id, headers } = message;
        const reason = message.data === "" ? headers[DELETED_HEADER] : undefined;
        if (id) {
            this.#setId(id);
            this.#values?.delete(subject); // it may have had a last value before its rule got history
            if (this.#recent.isRepeated(message)) return;
        }
        if (reason && (!id || findHeader(message.headerList, "Nats-Rollup"))) {
            // other empty history messages may be parts of a text
            if (id || this.#values?.delete(subject)) this.notify("ondeleted", { subject, reason });
        } else if (id || message.reply || !this.#values || this.#noteValue(message)) {
            this.notify("onmessage", message);
        }
    }

    // A node sends the count again after each reconnect.
    #takeCount(count) {
        if (this.#liveAfter !== this.confirmed) this.#goLive();
        this.#liveAfter = this.confirmed;
        if (count !== this.#count) this.notify("oncount", (this.#count = count));
    }

    // If the first id comes after an interruption, the rule has got history meanwhile. The subscription had no id to
    // resume from, so the node cannot know what it has missed.
    #setId(id) {
        if (id && !this.#id && this.wasLive) this.notify("ongap");
        this.#id = id;
    }

    // False if a stored value only repeats the last message. A live message does not show whether it is a value.
    #noteValue(message) {
        const { subject, headerList, stored } = message;
        const content = JSON.stringify([contentOf(message), headerList]);
        const known = this.#values.get(subject);
        if (stored || known || this.options.ondeleted || this.#values.size < LIVE_SUBJECTS_MAX) {
            this.#values.set(subject, { content });
        }
        return !stored || content !== known?.content;
    }

    #goLive() {
        this.wasLive = true;
        if (this.#values) this.#timer = setTimeout(() => this.#reportMissing(), MISSING_MS);
        this.confirmed.then((error) => {
            if (error) return;
            this.begin();
            this.notify("onlive");
        });
    }

    #reportMissing() {
        for (const [subject, { isMissing }] of this.#values) {
            if (isMissing && this.#values.delete(subject)) this.notify("ondeleted", { subject, reason: "missing" });
        }
    }
}

// --- the client

// Each call of token() has a number, and so has the login that uses its result. A subscription, a held value or a
// publish notes the latest number when it begins. If a login up to that number lacks the permission, a newer token may
// have it, because all later calls of token() get its subject.
class Client {
    state = "connecting";
    #options;
    #url;
    #connection;
    #subs = new Set();
    #holds = new Map(); // subject -> { value, tokenNumber, isSent, awaitsLogin, refusal, change }
    #heldAt = 0; // when they were last renewed
    #publishes = new Map(); // subject -> { sent, ended } of the last publish that has not ended
    #sending = new Set(); // { subject } of each publish and request that has not ended
    #recentSubjects = new Set(); // of the last ones, the oldest first
    #reconnect; // a promise, while publishes wait for the next connection
    #endReconnect;
    #inputAt = -Infinity; // when a live connection last received data
    #tokenNumber = 0;
    #fetching; // the running call of token()
    #latest; // { token, number } from the last call
    #login; // the last of these that a node has accepted, with <expiresAt>, <renewAt> and <failedRenewals>
    #revoked = { number: 0, until: 0 }; // tokens up to that number, and those issued until then, may be revoked
    #sentNumber; // of the last login on this connection
    #renewal; // the running call of #renew()
    #renewalTimer;
    #failures = 0; // consecutive attempts to connect, which set the backoff
    #isHidden = false; // the page is in the browser's back/forward cache
    #listeners = new AbortController();
    #wake = () => {};

    constructor(options) {
        this.#options = options;
        this.#url = resolveBaseUrl(options.url ?? defaultUrl);
        for (const name of ["pagehide", "pageshow", "online"]) {
            globalThis.addEventListener?.(name, () => this.#follow(name), { signal: this.#listeners.signal });
        }
        this.#run();
    }

    subscribe(pattern, options, onmessage) {
        if (typeof options === "function") return this.subscribe(pattern, {}, options);
        const last = options?.last ?? 0;
        if (!Number.isSafeInteger(last) || last < 0) throw new RangeError("last must be a whole number");
        if (!/^[\w-]{0,600}$/.test(options?.after ?? ""))
            throw new TypeError("after must be the id of a history message");
        return this.#add(new Subscription(pattern, { ...options, as: undefined, oncount: undefined, onmessage }));
    }

    presence(pattern, options, onmembers) {
        if (typeof options === "function") return this.presence(pattern, {}, options);
        const members = new Map();
        let [isLive, hasChanged] = [false, true];
        const report = (isChange) => {
            hasChanged ||= isChange;
            queueMicrotask(() => {
                if (!isLive || !hasChanged) return;
                hasChanged = false;
                sub.notify("onmembers", new Map(members));
            });
        };
        const sub = new Subscription(pattern, {
            ...options,
            onmembers,
            ondeleted: ({ subject }) => report(members.delete(subject)),
            onmessage({ subject, data, reply }) {
                if (reply || members.get(subject) === data) return;
                members.set(subject, data);
                report(true);
            },
            onlive() {
                isLive = true;
                report(false);
            },
        });
        return this.#add(sub);
    }

    count(pattern, options, oncount) {
        if (typeof options === "function") return this.count(pattern, {}, options);
        if (typeof oncount !== "function") throw new TypeError("count() needs a callback");
        return this.#add(new Subscription(pattern, { ...options, oncount }));
    }

    async publish(subject, data, { headers, id, version } = {}) {
        if (version !== undefined) headers = { ...headers, "Nats-Version": version };
        if (id !== undefined && id !== null) headers = { ...headers, [ID_HEADER]: id };
        const before = this.#publishes.get(subject);
        let onsent;
        const sent = new Promise((resolve) => (onsent = resolve)); // with { connection, login }, if over the WebSocket
        const send = () => this.#publishInOrder({ subject, data, headers }, before, onsent);
        const published = this.#withSubject(subject, send);
        const ended = Promise.allSettled([published, before?.ended]).then(() => {
            onsent();
            if (this.#publishes.get(subject).ended === ended) this.#publishes.delete(subject);
        });
        this.#publishes.set(subject, { sent, ended });
        await published;
    }

    async request(subject, data, { headers, timeoutMs = 5000 } = {}) {
        data = await this.#prepare(data);
        const path = `request/${encodeURIComponent(subject)}?timeout_ms=${timeoutMs}`;
        return (await this.#withSubject(subject, () => this.#send("POST", path, data, headers, timeoutMs))).text;
    }

    async history(pattern, { before, limit } = {}) {
        const query = new URLSearchParams({ subject: pattern, before: before ?? "now" });
        if (limit !== undefined) query.set("limit", limit);
        const get = () => this.#send("GET", `subscribe?${query}`, undefined, {}, 0);
        return readPage((await this.#withSubject(pattern, get)).text);
    }

    close() {
        this.#setState("closed");
        this.#connection?.close(new Error("the client is closed"));
        for (const sub of this.#subs) this.#remove(sub);
        this.#listeners.abort();
        this.#wake();
    }

    #checkUsable() {
        if (this.state === "closed") throw new Error("the client is closed");
        if (!this.#url) throw errorWith("connect() needs an absolute url outside a browser", 400);
    }

    #setState(state, error, isNews = state !== this.state) {
        if (!isNews || this.state === "closed") return;
        this.state = state;
        if (state !== "reconnecting") this.#endReconnect?.();
        call(this.#options.onstate, state, error);
    }

    // --- publishing

    // Passes <subject> to token() while send() runs. It also stays among the recent subjects, or a client that
    // alternates between two of them would need a token for each message.
    #withSubject(subject, send) {
        const [entry, recent] = [{ subject }, this.#recentSubjects];
        recent.delete(subject);
        recent.add(subject);
        if (recent.size > RECENT_SUBJECTS_MAX) recent.delete(recent.values().next().value);
        this.#sending.add(entry);
        return send().finally(() => this.#sending.delete(entry));
    }

    // Sends a message behind <before>, the previous publish to its subject. It waits for the end of that one, unless
    // both use the same WebSocket and login: otherwise it could overtake a POST or a retry.
    async #publishInOrder({ subject, data, headers }, before, onsent) {
        const wasHeld = this.#holds.has(subject); // if presence() is closed meanwhile, a PUB would hold it again
        const tokenNumber = this.#tokenNumber;
        data = await this.#prepare(data);
        const isEncodable = typeof (data ?? "") === "string" || data instanceof Uint8Array; // fetch() takes more types
        const earlier = await before?.sent;
        let head; // the same for all attempts
        let unconfirmed; // { error, sentAt } of the first attempt that has got no answer
        let [isRetry, staleNumber] = [false, 0]; // a retry needs a login after that number
        for (;;) {
            const [connection, login, hold] = [this.#connection, this.#sentNumber, this.#holds.get(subject)];
            const prefersSocket = isEncodable && !hold && !wasHeld && this.#subs.size > 0;
            const usesSocket = prefersSocket && this.state === "live" && connection?.canPublish;
            const followsEarlier = connection === earlier?.connection && login === earlier?.login;
            const ageMs = unconfirmed && now() - unconfirmed.sentAt;
            if (prefersSocket && this.#reconnect) {
                await this.#reconnect;
            } else if (before && (!usesSocket || isRetry || unconfirmed || !followsEarlier)) {
                await before.ended;
                before = undefined;
            } else if (unconfirmed && !(usesSocket && connection.canRetry && ageMs < REPEAT_MS_MAX)) {
                throw unconfirmed.error;
            } else if (hold) {
                return this.#changeHold(hold, data, writeHeaders(headers));
            } else if (!usesSocket) {
                return this.#send("POST", `publish/${encodeURIComponent(subject)}`, data, headers, 0);
            } else if (login <= staleNumber) {
                // This also ends the wait if token() has failed.
                if ((await (this.#renewal ??= this.#renew())) > staleNumber) staleNumber = 0;
            } else if (connection.isWindowFull) {
                await connection.unconfirmed.values().next().value.result;
            } else {
                const [body, sentAt] = [bytesOf(data), now()];
                onsent({ connection, login });
                head ??= writeHeadersWithId(headers, connection.payloadMax - body.length);
                const error = await connection.publish(subject, body, head, ageMs);
                if (!error) return;
                if (error.isUnconfirmed) {
                    unconfirmed ??= { error, sentAt };
                    continue;
                }
                const { token, user } = this.#options;
                const mayChange = typeof token === "function" || (!token && !user); // a new token, or new cookies
                if (error.status !== 403 || isRetry || !mayChange) throw unconfirmed?.error ?? error;
                [isRetry, staleNumber] = [true, Math.max(login, tokenNumber)];
            }
        }
    }

    // A POST might go to a node that hangs or stops, so publishes wait a while for the next connection.
    #awaitReconnect() {
        this.#reconnect ??= new Promise((resolve) => {
            const timer = setTimeout(() => this.#endReconnect(), RECONNECT_WAIT_MS);
            this.#endReconnect = () => {
                clearTimeout(timer);
                this.#reconnect = undefined;
                resolve();
            };
        });
    }

    // --- HTTP

    // A client must see its own message, and the replies to it. Returns <data>, or a copy if it is a buffer.
    async #prepare(data) {
        if (data?.constructor === Object || Array.isArray(data)) throw new TypeError("use JSON.stringify() for data");
        const copy = data instanceof Uint8Array ? new Uint8Array(data) : data;
        await inTime(Promise.all([...this.#subs].map((sub) => sub.begun)), "subscribe()", {
            progressAt: () => this.#inputAt,
        });
        return copy;
    }

    #fetch(path, init, waitMs = 0) {
        this.#checkUsable();
        const { credentials } = this.#options;
        const signal = AbortSignal.timeout(RESPONSE_TIMEOUT_MS + waitMs);
        return fetch(new URL(path, this.#url), { ...init, credentials, signal, cache: "no-store" });
    }

    // Repeats only after 401 or 403, which a new token may solve. After other errors, the message may be published.
    // After 401, the token has usually expired. Only if its successor fails too is a revocation worth a delay.
    async #send(method, path, body, fields, waitMs) {
        const tokenNumber = this.#tokenNumber;
        for (let attempt = 1, staleNumber = 0; ; attempt++) {
            const { token, number } = await this.#tokenAfter(staleNumber);
            const headers = Object.entries(fields ?? {}).map(([name, value]) => [
                `Nats-Header-${name}`,
                asByteString(value),
            ]);
            if (token) headers.push(["Authorization", `Bearer ${token}`]);
            else if (this.#options.user) headers.push(["Authorization", basicAuthorization(this.#options)]);
            const response = await this.#fetch(path, { method, headers, body }, waitMs);
            if (response.ok) return { status: response.status, text: await response.text() };
            const error = await errorOf(response);
            const attemptsMax = { 401: 3, 403: 2 }[error.status] ?? 1;
            if (attempt >= attemptsMax || typeof this.#options.token !== "function") throw error;
            if (attempt === 2) this.#noteRevocation(number);
            staleNumber = Math.max(number, tokenNumber);
        }
    }

    // Unlike publish(), this has its own timeout, and no proxy can change the case of the message's header names.
    [POST_MESSAGE](message, timeoutMs) {
        const post = () => this.#send("POST", "publish", JSON.stringify(message), {}, timeoutMs - RESPONSE_TIMEOUT_MS);
        return this.#withSubject(message.subject, post);
    }

    // Browsers do not say why a WebSocket has failed. A node answers this request with 400.
    async #diagnose() {
        try {
            const error = await errorOf(await this.#fetch("subscribe"));
            if (error.status === 400)
                return new Error("WebSocket refused: check the proxy, the network and allowed_origins");
            return errorWith(`unreachable: ${error.message}`, error.status);
        } catch {
            return new Error("unreachable: natter does not answer, or does not allow the origin of this page");
        }
    }

    // --- subscriptions

    #add(sub) {
        this.#checkUsable();
        if (typeof sub.pattern !== "string") throw new TypeError("the pattern must be a string");
        const { as, value } = sub.options;
        if (as && (value || !this.#holds.has(as))) {
            this.#holds.set(as, { value: heldValue(value || DEFAULT_VALUE), tokenNumber: this.#tokenNumber });
        }
        sub.tokenNumber = this.#tokenNumber;
        this.#subs.add(sub);
        this.#wake();
        return { close: () => this.#remove(sub) };
    }

    // Messages for its sid may still be on their way, so that stays taken until the node has answered.
    #remove(sub) {
        const [connection, { sid }, { as }] = [this.#connection, sub, sub.options];
        if (!this.#subs.delete(sub)) return;
        sub.isClosed = true;
        sub.begin();
        sub.detach();
        if (as && this.#holdersOf(as).length === 0 && this.#holds.delete(as)) connection?.hold("END", as);
        if (!sid) return;
        connection.send(`UNSUB ${sid}\r\n`);
        connection.flush().then(() => connection.subs.delete(sid));
    }

    // Held values come first, so that a client finds itself among the members.
    #sendNew() {
        const connection = this.#connection;
        const isDue = (item) => !item.awaitsLogin || this.#sentNumber > item.tokenNumber;
        for (const sub of this.#subs) if (!sub.sid && !fitsLine(sub.pattern)) this.#refuse(sub, "Invalid Subject");
        for (const [subject, hold] of this.#holds)
            if (!hold.isSent && isDue(hold)) this.#sendHold("SET", subject, hold);
        const subs = [...this.#subs].filter((sub) => !sub.sid && isDue(sub) && fitsLine(sub.pattern));
        for (const sub of subs) {
            const hash = (sub.sid = sidOf(sub.pattern));
            for (let i = 1; connection.subs.has(sub.sid); i++) sub.sid = `${hash}-${i}`;
            sub.sentNumber = this.#sentNumber;
            sub.awaitsLogin = false;
            connection.subs.set(sub.sid, sub);
            connection.send(`SUB ${sub.subject} ${sub.sid}\r\n`);
        }
        const confirmed = subs.length > 0 && connection.flush();
        for (const sub of subs) sub.confirmed = confirmed;
    }

    #take(sub, message) {
        if (!sub?.sid) return;
        if (message.subject !== NOTICE_SUBJECT) sub.takeMessage(message);
        else if (message.data.startsWith("refused ")) this.#refuse(sub, message.data.slice("refused ".length));
        else sub.takeNotice(message);
    }

    // Limits count at each node, so another one may have room for a subscription that has worked before.
    #refuse(sub, reason, sentNumber = sub.sentNumber) {
        if (sub.wasLive && !reason.startsWith("Permissions")) return this.#connection.close(errorWith(reason, 429));
        this.#connection.subs.delete(sub.sid);
        sub.detach();
        if (reason.startsWith("Permissions") && this.#awaitLogin(sub, sentNumber)) return;
        sub.reportRefusal(sub.pattern, reason);
        this.#remove(sub);
    }

    // --- held values

    #holdersOf(subject) {
        return [...this.#subs].filter((sub) => sub.options.as === subject);
    }

    // Each renewal also tries a refused value again. The result goes to the publish() that waits, or else to onrefused.
    async #sendHold(verb, subject, hold) {
        const [connection, sentNumber, { change }] = [this.#connection, this.#sentNumber, hold];
        hold.isSent = true;
        hold.awaitsLogin = false;
        if (hold.value.length === 0 && !change) return; // publish() has deleted it
        if (hold.value === DEFAULT_VALUE) verb = "RENEW";
        const error = await connection.hold(verb, subject, hold.value, change?.headers);
        if (connection.error) return;
        if (error?.status === 403 && this.#awaitLogin(hold, sentNumber)) {
            hold.isSent = false;
        } else if (change) {
            change.resolve(error);
        } else if (error?.message !== hold.refusal) {
            hold.refusal = error?.message;
            for (const sub of error ? this.#holdersOf(subject) : []) sub.reportRefusal(subject, error.message);
        }
    }

    // Unless the node refuses the new value, later connections hold it, too.
    async #changeHold(hold, data, headers) {
        const before = hold.value;
        Object.assign(hold, { value: heldValue(data), isSent: false });
        const result = new Promise((resolve) => (hold.change = { headers, resolve }));
        this.#wake();
        const error = await inTime(result, "publish()", { progressAt: () => this.#inputAt }).finally(
            () => (hold.change = undefined),
        );
        if (!error) return;
        hold.value = before;
        throw error;
    }

    // --- tokens

    #neededSubjects() {
        const patterns = [...this.#subs].map(({ pattern }) => pattern);
        const sending = [...this.#sending].map(({ subject }) => subject);
        return [...new Set([...patterns, ...this.#holds.keys(), ...sending, ...this.#recentSubjects])];
    }

    // All callers share a running call. Without a token, the cookies count.
    #fetchToken() {
        const ask = async (number) => {
            const [source, waitMs] = [this.#options.token, this.#revoked.until - now()];
            if (waitMs > 0) await new Promise((resolve) => setTimeout(resolve, waitMs)).then(() => this.#checkUsable());
            const token =
                typeof source === "function"
                    ? await inTime(source({ subjects: this.#neededSubjects() }), "token()")
                    : source;
            return (this.#latest = { token, number, expiresAt: Infinity, failedRenewals: 0 });
        };
        return (this.#fetching ??= ask(++this.#tokenNumber).finally(() => (this.#fetching = undefined)));
    }

    // Returns the latest token, or a new one unless the latest comes from a call after <number>.
    async #tokenAfter(number) {
        while (!(this.#latest?.number > Math.max(number, this.#revoked.number))) await this.#fetchToken();
        return this.#latest;
    }

    // A node has ended or refused the token <number> before its time. It does not say whether that was a revocation.
    #noteRevocation(number) {
        if (typeof this.#options.token !== "function" || number <= this.#revoked.number) return;
        this.#revoked = { number: this.#tokenNumber, until: now() + REVOKED_MS };
    }

    get #canRenew() {
        return typeof this.#options.token !== "string";
    }

    // Lets a refused subscription or held value wait for a newer login. False if that cannot help.
    #awaitLogin(item, sentNumber) {
        item.awaitsLogin = this.#canRenew && sentNumber <= item.tokenNumber;
        this.#wake();
        return item.awaitsLogin;
    }

    // Sends CONNECT, and all that has waited for it. Throws if the connection ends.
    async #logIn(login) {
        const connection = this.#connection;
        const field = login.token?.startsWith(NATS_JWT_START) ? "jwt" : "auth_token";
        const options = {
            lang: "natter.js",
            verbose: false,
            pedantic: false,
            headers: true,
            protocol: 1,
            heartbeats: true,
        };
        options.publish_acks = true;
        if (!login.token) Object.assign(options, { user: this.#options.user, pass: this.#options.pass });
        connection.send(`CONNECT ${JSON.stringify({ ...options, [field]: login.token?.trim() || undefined })}\r\n`);
        const accepted = connection.flush(undefined, connection.idleMsLeft); // the PONG can be in a full frame
        this.#sentNumber = login.number;
        for (const hold of this.#holds.values()) {
            if (hold.tokenNumber >= login.number) hold.isSent = false; // this token may no longer allow it
        }
        this.#sendNew();
        const error = await accepted;
        if (error?.message === "User Changed") this.#login = login; // the token is valid, but needs a new connection
        if (error) throw error;
        const leftMs = connection.expiresAt - now();
        login.expiresAt = connection.expiresAt;
        login.renewAt ??= now() + Math.max(leftMs * (2 / 3 + Math.random() / 6), RENEWAL_MS_MIN);
        this.#login = login;
    }

    #renewWhenDue() {
        clearTimeout(this.#renewalTimer);
        if (!this.#canRenew || this.#renewal) return;
        const isAwaited = [...this.#subs, ...this.#holds.values()].some((item) => item.awaitsLogin);
        const ms = this.#login.renewAt - now();
        if (ms <= 0 || (isAwaited && this.#login.failedRenewals === 0)) this.#renewal = this.#renew();
        else this.#renewalTimer = setTimeout(() => this.#wake(), Math.min(ms + 1, TIMER_MS_MAX));
    }

    // A browser sends cookies only when a WebSocket opens. If anything fails, the old token serves as long as it can.
    // Returns the number of the token that it has tried, or 0 if the connection has ended before.
    async #renew() {
        const [connection, old] = [this.#connection, this.#login];
        const fetching = this.#fetchToken();
        const number = this.#tokenNumber;
        try {
            const login = await fetching;
            if (connection.error) return 0;
            if (login.token) {
                await this.#logIn(login);
            } else {
                this.#login = login;
                await connection.leave(plannedEnd("the login needs new cookies"));
            }
        } catch {
            old.renewAt = now() + retryMs(QUICK_RETRIES + ++old.failedRenewals);
            for (const sub of this.#subs) if (sub.awaitsLogin) sub.begin();
        } finally {
            this.#renewal = undefined;
            this.#wake();
        }
        return number;
    }

    // --- the connection

    #follow(event) {
        if (event !== "online") this.#isHidden = event === "pagehide";
        if (this.#isHidden) this.#connection?.close(plannedEnd("the page is hidden"));
        else if (event === "online") this.#connection?.leave(plannedEnd("the network has changed"));
        this.#failures = 0;
        this.#wake(true);
    }

    // Only #run() waits here. Resolves with true if a delay before the next attempt should end.
    #nextChange() {
        return new Promise((resolve) => (this.#wake = resolve));
    }

    #oninput() {
        if (this.state !== "live") return;
        this.#inputAt = performance.now();
        if (this.#canRenew && now() >= this.#login.renewAt) this.#wake();
        if (now() - this.#heldAt < HOLD_MS) return;
        this.#heldAt = now();
        for (const [subject, hold] of this.#holds) if (hold.isSent) this.#sendHold("RENEW", subject, hold);
    }

    #open() {
        const url = new URL("subscribe", this.#url).href.replace("http", "ws");
        this.#heldAt = now();
        return new Connection(new (this.#options.WebSocket ?? WebSocket)(url), {
            onmessage: (sub, message) => this.#take(sub, message),
            onrevoked: (sub, reason) => sub?.sid && this.#refuse(sub, reason, this.#sentNumber),
            oninput: () => this.#oninput(),
            onleave: () => this.state === "live" && this.#awaitReconnect(),
            onclose: () => this.#wake(),
        });
    }

    get #hasUnexpiredLogin() {
        return this.#login?.expiresAt > now() + RENEWAL_MS_MIN;
    }

    // Makes one connection, and returns how it has ended.
    async #connect() {
        const isReused = this.#hasUnexpiredLogin && this.#login.number > this.#revoked.number;
        let connection, login, liveAt;
        try {
            login = isReused ? this.#login : await this.#tokenAfter(this.#latest?.number ?? 0);
            if (this.state === "closed" || this.#isHidden) return {};
            connection = this.#connection = this.#open();
            await this.#logIn(login);
            liveAt = performance.now();
            this.#setState("live");
            while (!connection.error) {
                const change = this.#nextChange();
                this.#sendNew();
                this.#renewWhenDue();
                await change;
            }
            throw connection.error;
        } catch (error) {
            const isRefused = [401, 403].includes(error?.status) && !liveAt;
            const isEndedEarly = liveAt && error.message === "User Authentication Expired" && this.#hasUnexpiredLogin;
            if (isEndedEarly) this.#noteRevocation(this.#login.number);
            if (isRefused && login) this.#noteRevocation(login.number);
            if (isRefused) this.#login = undefined;
            connection?.close(error);
            const [isBlocked, isUnauthorized] = [connection?.hasOpened === false, isRefused && !isReused];
            return { error, liveAt, isBlocked, isUnauthorized, mayBeRevoked: login?.number <= this.#revoked.number };
        } finally {
            this.#connection = undefined;
            clearTimeout(this.#renewalTimer);
            for (const sub of this.#subs) sub.detach();
            for (const hold of this.#holds.values()) hold.isSent = false;
        }
    }

    async #run() {
        let blocked = 0; // consecutive attempts whose WebSocket did not even open
        let refusals = 0; // of new tokens, since the last login
        while (this.state !== "closed") {
            if (this.#subs.size === 0 || this.#isHidden) {
                await this.#nextChange();
                continue;
            }
            const diagnosis = blocked === QUICK_RETRIES ? await this.#diagnose() : undefined;
            const { error, liveAt, isBlocked, isUnauthorized, mayBeRevoked } = await this.#connect();
            const isPlanned = liveAt && error.isPlanned;
            this.#failures = isPlanned || performance.now() - liveAt > STABLE_MS ? 1 : this.#failures + 1;
            blocked = isBlocked ? blocked + 1 : 0;
            refusals = liveAt ? 0 : refusals + (isUnauthorized ? 1 : 0);
            if (isUnauthorized && mayBeRevoked && refusals === 1) continue; // the next token tells
            if (diagnosis && isBlocked) this.#setState("reconnecting", diagnosis, true);
            else this.#setState(isUnauthorized ? "unauthorized" : "reconnecting", error);
            if (!isPlanned) await this.#pause(retryMs(this.#failures));
        }
    }

    async #pause(ms) {
        const timer = setTimeout(() => this.#wake(true), ms);
        while (this.state !== "closed" && !(await this.#nextChange()));
        clearTimeout(timer);
    }
}

// --- streamed answers
//
// The messages are { number, part }, numbered from 0 because a retry can repeat or reorder them, and finally
// { whole, stopped }.

const ANSWER_ATTEMPT_MS = 3000; // the next attempt may reach a node that does not hang
const ANSWER_RETRY_MS = 100;
const ANSWER_DEADLINE_MS = 30_000; // for all attempts to publish one message
const ANSWER_UNREPLICATED_MAX = 3; // attempts that end with 202; the next one may reach a node that is not partitioned
const ANSWER_HEARTBEAT_MS = 5000; // tells the readers that the backend is alive while the model thinks
const ANSWER_IDLE_MS = 15_000;

async function publishWithRetries(client, subject, content, headers) {
    const message = { subject, data: JSON.stringify(content), headers };
    const deadline = performance.now() + ANSWER_DEADLINE_MS;
    for (let unreplicated = 0; ;) {
        try {
            const { status } = await client[POST_MESSAGE](message, ANSWER_ATTEMPT_MS);
            if (status !== 202 || ++unreplicated === ANSWER_UNREPLICATED_MAX) return;
        } catch (error) {
            const isPermanent = error.status === 507 || (error.status < 500 && ![408, 429].includes(error.status));
            if (isPermanent || client.state === "closed" || performance.now() > deadline) {
                if (unreplicated > 0) return; // one node has the message
                throw error;
            }
        }
        await new Promise((resolve) => setTimeout(resolve, ANSWER_RETRY_MS));
    }
}

export async function streamAnswer(client, subject, parts) {
    let [whole, unsent, number, stopped, sending] = ["", "", 0, true, Promise.resolve()];
    function sendUnsent(isHeartbeat) {
        // parts are merged while a node is slow, so the answer keeps its speed
        sending = sending.then(async () => {
            // a failure skips the later parts, which no reader could show
            const part = unsent;
            unsent = "";
            if (part || isHeartbeat) await publishWithRetries(client, subject, { number: number++, part });
        });
        sending.catch(() => {}); // handled below
    }
    const heartbeat = setInterval(() => sendUnsent(true), ANSWER_HEARTBEAT_MS);
    heartbeat.unref?.(); // Node.js may exit although <parts> never ends
    try {
        for await (const part of parts) {
            if (typeof part !== "string") throw new TypeError("the parts of an answer must be strings");
            whole += part;
            unsent += part;
            sendUnsent(false);
        }
        stopped = false;
    } finally {
        clearInterval(heartbeat);
        await sending.catch(console.error); // the whole text makes up for lost parts
        await publishWithRetries(client, subject, { whole, stopped }, { "Nats-Rollup": "sub" });
    }
    return whole;
}

export function watchAnswer(client, subject, onchange) {
    const parts = [];
    let [text, next, timer] = ["", 0, undefined];
    const subscription = client.subscribe(subject, ({ data }) => {
        const { number, part, whole, stopped } = JSON.parse(data);
        if (whole !== undefined) {
            stop();
            return onchange(whole, stopped ? "stopped" : "done");
        }
        parts[number] = part;
        if (number !== next) return; // it is early, or a duplicate
        while (next in parts) text += parts[next++];
        expectMore();
        return onchange(text, "writing");
    });
    function expectMore() {
        clearTimeout(timer);
        timer = setTimeout(() => client.state !== "closed" && call(onchange, text, "incomplete"), ANSWER_IDLE_MS);
    }
    function stop() {
        clearTimeout(timer);
        subscription.close();
    }
    expectMore();
    return stop;
}
