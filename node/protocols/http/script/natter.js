// natter.js: subscriptions, presence and publishing over HTTP, for browsers and Node.js.
//
// One stream (GET /subscribe) serves all subscriptions. A stream cannot change, so the client replaces it to join, to
// leave, and when the node sends `renew`. The new stream opens before the old one closes:
//
// - Kept messages have ids. The new stream takes over at once, from the last id.
// - Other messages come from the old stream until it ends. A Handover then removes those that both streams have.
//
// docs/reference/script.md has the interface and its promises.

const RESPONSE_TIMEOUT_MS = 10_000;
const SILENCE_MS = 45_000; // the node sends something at least every 30 s
const OVERLAP_MS = 1000; // a message or subscription should reach all nodes in this time
const RENEWAL_MS = 7000; // `closed` follows `renew` within 5 s
const VALUES_MS = 600_000; // nodes can differ for a moment, so a renewal compares the last values this often
const RETRY_MS_MIN = 250;
const RETRY_MS_MAX = 15_000;
const QUICK_RETRIES = 4; // a proxy may choose a dead node several times
const STABLE_MS = 5000; // a stream that fails earlier does not reset the delay
const LIVE_SUBJECTS_MAX = 1000; // remembered by a subscription, in case they have last values
const AGE_HEADER = "Nats-Last-Value-Age";

export function connect(options = {}) {
    return new Client(options);
}

// Whether a subject can match both patterns.
function overlaps(first, second) {
    const [a, b] = [first.split("."), second.split(".")];
    for (let i = 0; i < a.length && i < b.length; i++) {
        if (a[i] === ">" || b[i] === ">") return true;
        if (a[i] !== b[i] && a[i] !== "*" && b[i] !== "*") return false;
    }
    return a.length === b.length;
}

// In the subject of a message, * and > are ordinary tokens. No pattern has a blank.
const matches = (pattern, subject) => overlaps(pattern, subject.replace(/(^|\.)[*>](?=\.|$)/g, "$1 "));

// Calls the application, whose exceptions must not end the stream.
async function call(callback, ...values) {
    try {
        await callback?.(...values);
    } catch (error) {
        console.error(error);
    }
}

function inTime(promise, what) {
    return new Promise((resolve, reject) => {
        const timer = setTimeout(() => reject(new Error(`${what} has timed out`)), RESPONSE_TIMEOUT_MS);
        Promise.resolve(promise).then(resolve, reject).finally(() => clearTimeout(timer));
    });
}

async function errorOf(response) {
    const reason = (await response.text()).trim() || `status ${response.status}`;
    return Object.assign(new Error(reason), { status: response.status });
}

// Parses one server-sent event. <content> is equal for all copies of a message, also for a stored one.
function parseEvent(text) {
    const fields = {};
    for (const line of text.split("\n")) {
        const colon = line.indexOf(": ");
        if (colon > 0) fields[line.slice(0, colon)] = line.slice(colon + 2);
    }
    const event = { ...JSON.parse(fields.data ?? "{}"), id: fields.id, name: fields.event ?? "message" };
    const { [AGE_HEADER]: age, ...headers } = event.headers ?? {};
    const content = JSON.stringify([event.subject, event.data, event.base64, headers, event.reply]);
    return { ...event, headers, content, stored: age !== undefined, ageMs: Number(age ?? 0) };
}

// One response of GET /subscribe.
class Stream {
    liveAt; // the time of the event `live`
    isRenewing = false;
    closedAt; // the time of the event `closed`
    hasGap = false; // its last event was `gap`
    isStale = false; // its successor must fetch the last values
    error; // why it has ended
    #abort = new AbortController();
    #timer;

    constructor(subs) {
        this.subs = subs;
        this.patterns = [...new Set(subs.map((sub) => sub.pattern))];
    }

    async read(url, init, onevent) {
        try {
            this.#expectData(RESPONSE_TIMEOUT_MS);
            const reader = await inTime(this.#request(url, init), "the request");
            const decoder = new TextDecoder();
            for (let rest = "", chunk; !this.error && !(chunk = await reader.read()).done;) {
                this.#expectData(this.liveAt ? SILENCE_MS : RESPONSE_TIMEOUT_MS);
                const texts = (rest + decoder.decode(chunk.value, { stream: true })).split("\n\n");
                rest = texts.pop();
                for (const text of texts) if (!this.error) onevent(this.#note(parseEvent(text)));
            }
            this.close();
        } catch (error) {
            this.close(error);
        }
    }

    close(error = new Error("the stream has ended")) {
        this.error ??= error;
        clearTimeout(this.#timer);
        this.#abort.abort();
    }

    // Node.js 18 can lose the signal of fetch() in a garbage collection. So this cancels the body, also a late one.
    async #request(url, init) {
        const response = await fetch(url, { ...init, signal: this.#abort.signal });
        if (!response.ok) throw await errorOf(response);
        const reader = response.body.getReader();
        this.#abort.signal.onabort = () => reader.cancel().catch(() => {});
        if (this.error) await reader.cancel();
        return reader;
    }

    #note(event) {
        if (event.name === "live") {
            this.liveAt = performance.now();
            this.#expectData(SILENCE_MS);
        } else if (event.name === "renew") {
            this.isRenewing = true;
            if (event.reason) this.isStale = true; // a move: a new node does not report who has left before it began
        } else if (event.name === "closed") {
            this.closedAt = performance.now();
            this.close(new Error(event.reason));
        }
        return event;
    }

    #expectData(ms) {
        clearTimeout(this.#timer);
        this.#timer = setTimeout(() => this.close(new Error("the stream is silent")), ms);
    }
}

// Finds the messages without an id that a subscription gets from both the old stream and the new one.
class Handover {
    queue = []; // from the new stream, while the old one is the source
    newest = new Map(); // subject -> the last event of the new stream
    early = new Map(); // content -> how often the old stream has delivered it before the new one was live
    late = new Map(); // the same, afterwards

    constructor(stream) {
        this.stream = stream;
    }

    noteDelivered({ content }) {
        const counts = this.stream.liveAt ? this.late : this.early;
        counts.set(content, (counts.get(content) ?? 0) + 1);
    }

    takeDuplicate(event) {
        const counts = [this.late, this.early].find((each) => each.get(event.content) > 0);
        counts?.set(event.content, counts.get(event.content) - 1);
        if (!event.reply) this.newest.set(event.subject, event);
        return counts !== undefined;
    }
}

class Subscription {
    hasHistory = false; // it has all its kept messages up to the client's id
    isClosed = false;
    begin; // resolves <begun>
    begun = new Promise((resolve) => (this.begin = resolve)); // it has been live, or is closed
    #calledAt = performance.now();
    #source; // the stream that delivers its messages without an id
    #next; // the Handover from that stream
    #previous; // the Handover to that stream, which may still bring duplicates
    #lagging; // the same after the values are right, in case that stream is far behind
    #values = new Map(); // subject -> { content, isValue } of its last message without an id

    constructor(pattern, options) {
        this.pattern = pattern;
        this.options = options;
    }

    // The parameters for its history. Messages since the call of subscribe() are new, however late the request is.
    get range() {
        return { last: this.options.last, recent_ms: Math.floor(performance.now() - this.#calledAt) };
    }

    notify(name, ...values) {
        if (!this.isClosed) call(this.options[name], ...values);
    }

    deliver({ name, subject, data, base64, headers, reply, reason, stored, ageMs }) {
        if (name === "deleted") return this.notify("ondeleted", { subject, reason });
        data ??= Uint8Array.from(atob(base64), (character) => character.charCodeAt(0));
        this.notify("onmessage", { subject, data, headers: { ...headers }, reply, stored, ageMs });
    }

    // <stream> is about to open. If it brings the last values, those that it leaves out have ended.
    prepare(stream, bringsValues) {
        this.#next = new Handover(stream);
        for (const subject of bringsValues ? this.#values.keys() : []) {
            this.#next.newest.set(subject, { name: "deleted", subject, reason: "missing" });
        }
        if (this.#source && !this.#source.error) return;
        [this.#source, this.#previous, this.#next] = [stream, this.#next, undefined];
    }

    // Takes a message without an id.
    take(stream, event) {
        if (stream === this.#source) {
            this.#next?.noteDelivered(event);
            const mayLag = stream === this.#lagging?.stream && performance.now() - stream.liveAt < SILENCE_MS;
            const handover = mayLag && !this.#isValue(event) ? this.#lagging : this.#previous;
            if (!handover?.takeDuplicate(event)) this.#update(event);
        } else if (stream === this.#next?.stream) {
            if (event.stored && !stream.liveAt) this.#next.newest.set(event.subject, event);
            else this.#next.queue.push(event);
        }
    }

    goLive(stream) {
        this.begin();
        if (stream === this.#source || this.#source.error) this.notify("onlive");
    }

    // The old stream has ended. Duplicates may still follow, and so may values that have changed during the replay.
    finishHandover() {
        const handover = this.#next ?? this.#previous;
        if (this.#next) this.#correctValues();
        [this.#source, this.#previous, this.#next] = [handover.stream, handover, undefined];
        for (const event of handover.queue.splice(0)) this.take(this.#source, event);
        handover.early.clear();
        this.#lagging = handover;
        setTimeout(() => handover.stream.error || this.#correctValues(), 2 * OVERLAP_MS).unref?.();
    }

    // The old stream may have missed a change, or a change may have looked like a duplicate.
    #correctValues() {
        for (const event of this.#previous?.newest.values() ?? []) {
            if (this.#isValue(event)) this.#update({ ...event, stored: true });
        }
        this.#previous = undefined;
    }

    // A live message does not show whether its subject has a last value.
    #isValue({ subject, stored }) {
        return Boolean(stored || this.options.ondeleted || this.#values.get(subject)?.isValue);
    }

    // Delivers an event, unless it only repeats the state of a value.
    #update(event) {
        const { subject, content, stored } = event;
        const known = this.#values.get(subject);
        const isValue = this.#isValue(event);
        if (event.reply) return this.deliver(event); // a request changes no value
        if (event.name === "deleted") {
            if (this.#values.delete(subject)) this.deliver(event);
            return;
        }
        if (isValue || known || this.#values.size < LIVE_SUBJECTS_MAX) this.#values.set(subject, { content, isValue });
        if (!stored || content !== known?.content) this.deliver(event);
    }
}

class Client {
    state = "connecting";
    #options;
    #url;
    #token;
    #subs = new Set();
    #hasChanged = false; // #subs differs from the subscriptions of #stream
    #streams = new Set(); // all that are open
    #stream; // the last one that has become live
    #id; // of the last kept message
    #reader; // the stream that delivers kept messages
    #paused; // { stream, events }: the former reader, as long as the client can return to it
    #valuesAt; // when a stream has last brought the last values
    #wake = () => {};

    constructor(options) {
        this.#options = options;
        this.#url = new URL(options.url ?? import.meta.url.replace(/[^/]*$/, ""), globalThis.location?.href);
        if (!this.#url.protocol.startsWith("http")) throw new TypeError("connect() needs the HTTP url of natter");
        if (!this.#url.pathname.endsWith("/")) this.#url.pathname += "/";
        this.#run();
    }

    subscribe(pattern, options, onmessage) {
        if (typeof options === "function") return this.subscribe(pattern, {}, options);
        const last = options?.last ?? undefined;
        if (!Number.isInteger(last ?? 0) || last < 0) throw new RangeError("last must be a whole number");
        return this.#add(new Subscription(pattern, { ...options, last, onmessage }));
    }

    presence(pattern, options, onpeople) {
        if (typeof options === "function") return this.presence(pattern, {}, options);
        const people = new Map();
        let [isLive, hasChanged] = [false, true];
        const report = (isChange) => {
            hasChanged ||= isChange;
            queueMicrotask(() => {
                if (!isLive || !hasChanged) return;
                hasChanged = false;
                sub.notify("onpeople", new Map(people));
            });
        };
        const sub = new Subscription(pattern, {
            ...options,
            onpeople,
            ondeleted: ({ subject }) => report(people.delete(subject)),
            onmessage({ subject, data, reply }) {
                if (reply || people.get(subject) === data) return;
                people.set(subject, data);
                report(true);
            },
            onlive() {
                isLive = true;
                report(false);
            },
        });
        return this.#add(sub);
    }

    async publish(subject, data, { headers } = {}) {
        await this.#post(`publish/${encodeURIComponent(subject)}`, data, headers, 0);
    }

    request(subject, data, { headers, timeoutMs = 5000 } = {}) {
        return this.#post(`request/${encodeURIComponent(subject)}?timeout_ms=${timeoutMs}`, data, headers, timeoutMs);
    }

    close() {
        for (const sub of this.#subs) this.#remove(sub);
        for (const stream of this.#streams) stream.close();
        this.#setState("closed");
        this.#wake();
    }

    #add(sub) {
        if (this.state === "closed") throw new Error("the client is closed");
        if (typeof sub.pattern !== "string") throw new TypeError("the pattern must be a string");
        this.#subs.add(sub);
        this.#hasChanged = true;
        this.#wake();
        return { close: () => this.#remove(sub) };
    }

    #remove(sub) {
        sub.isClosed = true;
        sub.begin();
        if (this.#subs.delete(sub)) this.#hasChanged = true;
        this.#wake();
    }

    #setState(state, error) {
        if (this.state === state || this.state === "closed") return;
        this.state = state;
        call(this.#options.onstate, state, error);
    }

    // --- requests

    async #refreshToken() {
        const { token } = this.#options;
        this.#token = (typeof token === "function" ? await inTime(token(), "token()") : token) ?? "";
    }

    #fetchOptions(headers) {
        if (this.state === "closed") throw new Error("the client is closed");
        if (this.#token) headers = [...headers, ["Authorization", `Bearer ${this.#token}`]];
        return { headers, cache: "no-store", credentials: this.#options.credentials };
    }

    // Repeats only after 401 or 403, which a new token may solve. After other errors, the message may be published.
    async #post(path, body, headers, waitMs) {
        if (body?.constructor === Object || Array.isArray(body)) throw new TypeError("use JSON.stringify() for data");
        await inTime(Promise.all([...this.#subs].map((sub) => sub.begun)), "subscribe()");
        const fields = Object.entries(headers ?? {}).map(([name, value]) => [`Nats-Header-${name}`, value]);
        for (let isRepeat = false; ; isRepeat = true) {
            if (isRepeat || this.#token === undefined) await this.#refreshToken();
            const init = { method: "POST", body, signal: AbortSignal.timeout(RESPONSE_TIMEOUT_MS + waitMs) };
            const response = await fetch(new URL(path, this.#url), { ...this.#fetchOptions(fields), ...init });
            if (response.ok) return response.text();
            const error = await errorOf(response);
            if (![401, 403].includes(error.status) || isRepeat || typeof this.#options.token !== "function") throw error;
        }
    }

    // Returns when the stream is live. A parameter may be undefined or a list.
    async #open(stream, parameters, onevent = (event) => this.#handle(stream, event)) {
        const url = new URL("subscribe?partial=true", this.#url);
        const subject = stream.patterns;
        const via = subject.some((a) => subject.some((b) => a !== b && overlaps(a, b))) || undefined;
        for (const [name, values] of Object.entries({ subject, via, ...parameters })) {
            for (const value of [values ?? []].flat()) url.searchParams.append(name, value);
        }
        this.#streams.add(stream);
        stream.read(url, this.#fetchOptions([["Accept", "text/event-stream"]]), onevent).then(() => {
            this.#streams.delete(stream);
            if (stream === this.#stream) this.#setState("reconnecting", stream.error);
            this.#wake();
        });
        await this.#until(() => stream.liveAt || stream.error);
        if (!stream.liveAt) throw stream.error;
    }

    // --- events

    #handle(stream, event) {
        if (event.name === "refused") {
            for (const sub of stream.subs) this.#refuse(sub, event);
        } else if (event.id || event.name === "gap" || event.name === "live") {
            if (stream === this.#reader) this.#handleKept(stream, event);
            else if (stream === this.#paused?.stream) this.#paused.events.push(event);
        } else if (event.subject) {
            const pattern = stream.patterns[event.via - 1] ?? stream.patterns.find((p) => matches(p, event.subject));
            for (const sub of stream.subs) if (sub.pattern === pattern) sub.take(stream, event);
        }
        if (event.name === "live" || event.name === "renew") this.#wake();
    }

    // A gap counts only if an id follows. Otherwise the client has just left its last kept subject.
    #handleKept(stream, event) {
        const followsGap = stream.hasGap && event.id;
        stream.hasGap = event.name === "gap";
        if (stream.hasGap) return;
        if (event.id !== this.#id) this.#paused = undefined;
        this.#id = event.id;
        for (const sub of stream.subs) {
            sub.hasHistory = true;
            if (followsGap) sub.notify("ongap");
            if (event.subject && matches(sub.pattern, event.subject)) sub.deliver(event);
        }
    }

    #refuse(sub, { subject, presence, reason }) {
        if (presence === undefined ? subject !== sub.pattern : presence !== sub.options.as) return;
        if (presence !== undefined && sub.refusal === reason) return; // each new stream tries it again
        sub.refusal = reason;
        sub.options.onrefused ??= console.error;
        sub.notify("onrefused", Object.assign(new Error(reason), { subject: subject ?? presence, reason }));
        if (presence === undefined) this.#remove(sub);
    }

    // --- the loop that replaces the stream

    // Only the loop waits here. Events drive renewals, because background tabs delay timers.
    async #until(isDone, timeoutMs) {
        let isLate = false;
        const timer = timeoutMs && setTimeout(() => {
            isLate = true;
            this.#wake();
        }, timeoutMs);
        while (!isDone() && !isLate && this.state !== "closed") await new Promise((wake) => (this.#wake = wake));
        clearTimeout(timer);
    }

    async #run() {
        for (let failures = 0; this.state !== "closed";) {
            try {
                await this.#until(() => this.#hasChanged || this.#stream?.isRenewing || this.#stream?.error);
                const old = this.#stream;
                if (old?.error) {
                    if (performance.now() - old.liveAt > STABLE_MS) failures = 0;
                    this.#stream = undefined;
                    throw old.error;
                }
                await this.#replaceStream(old);
                if (old) failures = 0;
            } catch (error) {
                this.#hasChanged = true;
                await this.#backOff(error, ++failures);
            }
        }
    }

    async #backOff(error, failures) {
        const stream = this.#stream;
        if (!stream || stream.error) {
            if (error?.status === 401 || error?.status === 403) this.#setState("unauthorized", error);
            else this.#setState("reconnecting", error);
        }
        const ms = Math.min(RETRY_MS_MIN * 2 ** Math.max(0, failures - QUICK_RETRIES), RETRY_MS_MAX);
        await this.#until(() => stream?.error, ms * (0.2 + 0.8 * Math.random()));
    }

    async #replaceStream(old) {
        const stream = new Stream([...this.#subs]);
        const isRenewal = old?.isRenewing && !old.isStale && stream.subs.every((sub) => old.subs.includes(sub));
        this.#hasChanged = false;
        if (stream.subs.length === 0) {
            old?.close();
            this.#stream = undefined;
            return this.#setState("live");
        }
        await this.#refreshToken();
        this.#paused = old && old === this.#reader ? { stream: old, events: [] } : undefined;
        this.#reader = undefined;
        try {
            const range = await this.#join(stream.subs);
            const values = !isRenewal || old.error !== undefined || performance.now() - this.#valuesAt > VALUES_MS;
            await this.#openSuccessor(stream, range, values);
            if (values) this.#valuesAt = performance.now();
        } catch (error) {
            this.#reader = this.#paused?.stream;
            for (const event of this.#paused?.events ?? []) this.#handleKept(old, event);
            throw error;
        } finally {
            this.#paused = undefined;
        }
        this.#stream = stream;
        this.#setState("live");
        for (const sub of stream.subs) sub.goLive(stream);
        if (old) await this.#retire(old, stream);
        for (const sub of stream.subs) sub.finishHandover();
    }

    // Brings new subscriptions to the id of the others. If the stream itself can do that, returns their range.
    async #join(subs) {
        const readers = subs.filter((sub) => !sub.options.onpeople);
        const joined = readers.filter((sub) => sub.hasHistory);
        const joining = readers.filter((sub) => !sub.hasHistory);
        if (joined.length === 0) this.#id = this.#paused = undefined;
        if (joining.length === 0) return undefined;
        const { last } = joining[0].options;
        if (this.#id) { // the id of quiet subjects may be old
            this.#reader = new Stream(joined);
            await this.#open(this.#reader, { last_event_id: this.#id, until: "now", values: false });
        } else if (joining.length === 1 || (!last && joining.every((sub) => sub.options.last === last))) {
            return joining[0].range;
        }
        for (const sub of joining) await this.#fetchHistory(sub);
        return undefined;
    }

    // Delivers all or nothing, so that another attempt repeats nothing.
    async #fetchHistory(sub) {
        const events = [];
        const parameters = { until: this.#id ?? "now", ...sub.range, values: false };
        await this.#open(new Stream([sub]), parameters, (event) => events.push(event));
        const { id } = events.find((event) => event.name === "live");
        if (id && !this.#id?.includes(id)) this.#id = (this.#id ?? "") + id; // it may be of another account
        this.#paused = undefined;
        sub.hasHistory = true;
        for (const event of events) {
            if (event.name === "refused") this.#refuse(sub, event);
            else if (event.name === "gap" && id) sub.notify("ongap");
            else if (event.subject) sub.deliver(event);
        }
    }

    // A proxy can keep the stream of a lost client open. So a stream that holds presence has a short life.
    #openSuccessor(stream, range, values) {
        const held = stream.subs.map((sub) => sub.options).filter(({ as }) => as);
        for (const sub of stream.subs) sub.prepare(stream, values);
        this.#reader = stream;
        return this.#open(stream, {
            ...range,
            last_event_id: this.#id,
            values,
            lifetime: Math.round((held.length > 0 ? 60 : 3600) * (1 - Math.random() / 12)),
            presence: held.map(({ as }) => as),
            presence_value: held.map(({ value }) => value || "online"),
        });
    }

    // Lets both streams run for a while. If the old one ends too early, a further stream fetches the values.
    async #retire(old, stream) {
        const isHurried = () => !old.isRenewing || this.#hasChanged || stream.isRenewing || stream.error;
        await this.#until(() => old.error, OVERLAP_MS);
        await this.#until(() => old.error || isHurried(), RENEWAL_MS);
        const isSeamless = old.error ? old.isRenewing && old.closedAt - stream.liveAt > OVERLAP_MS / 4 : isHurried();
        old.close();
        if (!isSeamless) stream.isStale = this.#hasChanged = true;
    }
}
