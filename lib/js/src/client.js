// client: the public methods, the tokens, and the loop that keeps a connection open.
//
// One WebSocket serves all subscriptions and held values, in the NATS protocol. Each subscription remembers the id of
// its last history message, and resumes there after a reconnect. publish() uses that WebSocket if it can, and otherwise
// an HTTP request, as request() always does.
//
// Browsers delay the timers of a background tab by up to a minute. So the node's PINGs drive all routine work.

import { Connection } from "./connection.js";
import { call, errorOf, errorWith, plannedEnd } from "./errors.js";
import { readPage } from "./history.js";
import { checkOptions, resolveUrls } from "./options.js";
import { ID_HEADER, NOTICE_SUBJECT, bytesOf, sidOf, writeHeaders, writeHeadersWithId } from "./protocol.js";
import { Subscription } from "./subscription.js";
import { QUICK_RETRIES, RESPONSE_TIMEOUT_MS, inTime, now, retryMs } from "./time.js";

/** @import * as Api from "../natter.js" */
/** @import { Result } from "./connection.js" */
/** @import { Failure } from "./errors.js" */
/** @import { Fields } from "./protocol.js" */

/**
 * @typedef {object} Login
 * @property {string | undefined} token
 * @property {number} number
 * @property {number} expiresAt
 * @property {number} [renewAt]
 * @property {number} failedRenewals
 */

/**
 * @typedef {object} Hold
 * @property {Uint8Array} value
 * @property {number} tokenNumber
 * @property {boolean} [isSent]
 * @property {boolean} [awaitsLogin]
 * @property {string} [refusal]
 * @property {{ headers: Uint8Array, resolve: (result: Result) => void }} [change]
 */

/**
 * @typedef {object} Ending of a connection
 * @property {Failure} [error]
 * @property {number} [liveAt]
 * @property {boolean} [isBlocked]
 * @property {boolean} [isUnauthorized]
 * @property {boolean} [mayBeRevoked]
 */

/** @typedef {{ connection: Connection, login: number } | undefined} Route of a publish; undefined for a POST */
/** @typedef {{ sent: Promise<Route>, ended: Promise<void> }} Publish */

const RECONNECT_WAIT_MS = 5000; // after this time without a connection, publishes use POST
const REPEAT_MS_MAX = 60_000; // until the last retry of a publish; well below ID_MS, since the retry may be delayed
const HOLD_MS = 30_000; // a held value is renewed at the first input after this time
const RENEWAL_MS_MIN = 1000; // between two calls of token() for an expiry
const REVOKED_MS = 1000; // iat counts seconds, so a revocation also covers new tokens for up to this time
const IDLE_MS = 1000; // until a connection that only publishes closes, so that the process can exit
const LEAVE_MS_MAX = 60_000; // a worker stays at a node in lame duck mode for its jobs; the default max_work
const STABLE_MS = 5000; // a connection that fails earlier does not reset the delay
const TIMER_MS_MAX = 2 ** 31 - 1;
const VALUE_BYTES_MAX = 4095; // a held value is sent before the node names its limit, and must not close the connection
const RECENT_SUBJECTS_MAX = 32; // of publishes and requests, which token() still gets after they have ended

const NATS_JWT_START = "eyJ0eXAiOiJKV1QiLCJhbGciOiJlZDI1NTE5"; // of a user in operator mode

let defaultUrl = "/"; // a node that serves this file appends a line that sets it to the file's directory

// These name methods of Client that are private to this package, of which a page may have loaded two copies.
export const POST_MESSAGE = Symbol.for("natter.postMessage");
export const PING_NODE = Symbol.for("natter.pingNode");

/** @param {Api.ConnectOptions} options */
export function connect(options = {}) {
    const known = ["url", "token", "user", "pass", "credentials", "publishOver", "WebSocket", "onstate"];
    checkOptions("connect", options, known);
    if (![undefined, "websocket"].includes(options.publishOver)) throw new TypeError('publishOver must be "websocket"');
    return new Client(options);
}

// btoa() and HTTP headers take one character per byte.
/** @param {unknown} text */
const asByteString = (text) => String.fromCharCode(...bytesOf(`${text}`));
/** @param {Api.ConnectOptions} options */
const basicAuthorization = ({ user, pass = "" }) => `Basic ${btoa(asByteString(`${user}:${pass}`))}`;

// The value of presence() without the option <value>. It does not replace a status that another tab has set.
const DEFAULT_VALUE = new TextEncoder().encode("online");

/** @param {Api.Payload | undefined} data */
function heldValue(data) {
    const bytes = bytesOf(data);
    if (bytes.length > VALUE_BYTES_MAX) throw errorWith(`a held value may have at most ${VALUE_BYTES_MAX} bytes`, 413);
    return bytes;
}

// Each call of token() has a number, and so has the login that uses its result. A subscription, a held value or a
// publish notes the latest number when it begins. If a login up to that number lacks the permission, a newer token may
// have it, because all later calls of token() get its subject.
export class Client {
    /** @type {Api.State} */
    state = "connecting";
    #options;
    #urls;
    #urlIndex; // of the one in use
    /** @type {Connection | undefined} */
    #connection;
    /** @type {Set<Subscription>} */
    #subs = new Set();
    /** @type {Map<string, Hold>} */
    #holds = new Map(); // by subject
    #heldAt = 0; // when they were last renewed
    /** @type {Map<string, Publish>} */
    #publishes = new Map(); // by subject, the last publish that has not ended
    /** @type {Set<{ subject: string }>} */
    #sending = new Set(); // each publish and request that has not ended
    #recentSubjects = new Set(); // of the last ones, the oldest first
    /** @type {Promise<void> | undefined} */
    #reconnect; // a promise, while publishes wait for the next connection
    /** @type {(() => void) | undefined} */
    #endReconnect;
    #inputAt = -Infinity; // when a live connection last received data
    #tokenNumber = 0;
    /** @type {Promise<Login> | undefined} */
    #fetching; // the running call of token()
    /** @type {Login | undefined} */
    #latest; // from the last call
    /** @type {Login | undefined} */
    #login; // the last of these that a node has accepted
    #revoked = { number: 0, until: 0 }; // tokens up to that number, and those issued until then, may be revoked
    #refusedNumber = 0; // the latest token number when a node last refused something
    #freshNumber = 0; // of the last call that was told to skip its cache
    #sentNumber = 0; // of the last login on this connection
    /** @type {Promise<number> | undefined} */
    #renewal; // the running call of #renew()
    /** @type {number | undefined} */
    #renewalTimer;
    #failures = 0; // consecutive attempts to connect, which set the backoff
    #isHidden = false; // the page is in the browser's back/forward cache
    /** @type {number | undefined} */
    #idleTimer;
    /** @type {AbortController | undefined} */
    #listeners;
    /** @type {(endsDelay?: boolean) => void} */
    #wake = () => {};

    /** @param {Api.ConnectOptions} options */
    constructor(options) {
        this.#options = options;
        this.#urls = resolveUrls(options.url ?? defaultUrl);
        this.#urlIndex = Math.floor(Math.random() * this.#urls.length);
        this.#run();
    }

    /**
     * @param {string} pattern
     * @param {Api.SubscribeOptions | ((message: Api.Message) => unknown)} options
     * @param {(message: Api.Message) => unknown} [onmessage]
     * @returns {Api.Subscription}
     */
    subscribe(pattern, options, onmessage) {
        if (typeof options === "function") return this.subscribe(pattern, {}, options);
        const listeners = ["onlive", "ongap", "onincomplete", "onrefused", "ondeleted"];
        checkOptions("subscribe", options, ["last", "after", "load", "queue", ...listeners]);
        const { load, queue } = options ?? {};
        if ([options?.last ?? options?.after, load, queue].filter((start) => (start ?? null) !== null).length > 1)
            throw new TypeError("use only one of the options load, queue, and last or after");
        if (queue !== undefined && (typeof queue !== "string" || !/^[^\0- ]{1,255}$/.test(queue)))
            throw new TypeError("queue must be a name without spaces");
        const last = options?.last ?? 0;
        if (!Number.isSafeInteger(last) || last < 0) throw new RangeError("last must be a whole number");
        if (!/^[\w-]{0,600}$/.test(options?.after ?? ""))
            throw new TypeError("after must be the id of a history message");
        return this.#add(new Subscription(pattern, { ...options, onmessage }));
    }

    /**
     * @param {string} pattern
     * @param {Api.PresenceOptions | ((members: Map<string, string>) => void)} options
     * @param {(members: Map<string, string>) => void} [onmembers]
     * @returns {Api.Subscription}
     */
    presence(pattern, options, onmembers) {
        if (typeof options === "function") return this.presence(pattern, {}, options);
        checkOptions("presence", options, ["as", "value", "onrefused"]);
        const members = new Map();
        let [isLive, hasChanged] = [false, true];
        /** @param {boolean} isChange */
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

    /**
     * @param {string} pattern
     * @param {Api.PresenceOptions | ((count: number) => void)} options
     * @param {(count: number) => void} [oncount]
     * @returns {Api.Subscription}
     */
    count(pattern, options, oncount) {
        if (typeof options === "function") return this.count(pattern, {}, options);
        checkOptions("count", options, ["as", "value", "onrefused"]);
        if (typeof oncount !== "function") throw new TypeError("count() needs a callback");
        return this.#add(new Subscription(pattern, { ...options, oncount }));
    }

    /** @param {string} subject @param {Api.Payload} [data] @param {Api.PublishOptions} options */
    async publish(subject, data, options = {}) {
        checkOptions("publish", options, ["headers", "id", "version"]);
        if (this.#options.publishOver && this.state === "connecting") {
            this.#checkUsable();
            this.#watchPage();
            this.#awaitReconnect();
            this.#wake();
        }
        let { headers } = options;
        const { id, version } = options;
        if (version !== undefined) headers = { ...headers, "Nats-Version": `${version}` };
        if (id !== undefined && id !== null) headers = { ...headers, [ID_HEADER]: id };
        const before = this.#publishes.get(subject);
        /** @type {(route?: Route) => void} */
        let onsent = () => {};
        /** @type {Promise<Route>} */
        const sent = new Promise((resolve) => (onsent = resolve));
        const send = () => this.#publishInOrder({ subject, data, headers }, before, onsent);
        const published = this.#withSubject(subject, send);
        const ended = Promise.allSettled([published, before?.ended]).then(() => {
            onsent();
            if (this.#publishes.get(subject)?.ended === ended) this.#publishes.delete(subject);
            this.#closeWhenIdle();
        });
        this.#publishes.set(subject, { sent, ended });
        await published;
    }

    /** @param {Api.Message} message @param {Api.Payload} [data] @param {Api.ReplyOptions} options */
    async reply({ reply }, data, options = {}) {
        checkOptions("reply", options, ["headers"]);
        if (reply) await this.publish(reply, data, options);
    }

    /** @param {string} subject @param {Api.Payload} [data] @param {Api.RequestOptions} options */
    async request(subject, data, options = {}) {
        checkOptions("request", options, ["headers", "timeoutMs"]);
        const { headers, timeoutMs = 5000 } = options;
        data = await this.#prepare(data);
        const path = `request/${encodeURIComponent(subject)}?timeout_ms=${timeoutMs}`;
        return (await this.#withSubject(subject, () => this.#send("POST", path, data, headers, timeoutMs))).text;
    }

    /** @param {string} pattern @param {Api.HistoryOptions} options */
    async history(pattern, options = {}) {
        checkOptions("history", options, ["before", "limit"]);
        const { before, limit } = options;
        const query = new URLSearchParams({ subject: pattern, before: before ?? "now" });
        if (limit !== undefined) query.set("limit", `${limit}`);
        const get = () => this.#send("GET", `subscribe?${query}`, undefined, {}, 0);
        return readPage((await this.#withSubject(pattern, get)).text);
    }

    // Other subscriptions stay until the end, because the running jobs may depend on them.
    async drain() {
        await Promise.all(this.#queueMembers().map((sub) => this.#drainSubscription(sub)));
        while (this.#publishes.size > 0) await this.#publishesEnded();
        this.close();
    }

    close() {
        this.#setState("closed");
        this.#connection?.close(new Error("the client is closed"));
        for (const sub of this.#subs) this.#remove(sub);
        clearTimeout(this.#idleTimer);
        this.#listeners?.abort();
        this.#wake();
    }

    #checkUsable() {
        if (this.state === "closed") throw new Error("the client is closed");
        if (this.#urls.length === 0) throw errorWith("connect() needs an absolute url outside a browser", 400);
    }

    /** @param {Api.State} state @param {Failure} [error] */
    #setState(state, error, isNews = state !== this.state) {
        if (!isNews || this.state === "closed") return;
        this.state = state;
        if (state !== "reconnecting") this.#endReconnect?.();
        call(this.#options.onstate, state, error);
    }

    // --- publishing

    #publishesEnded() {
        return Promise.all([...this.#publishes.values()].map(({ ended }) => ended));
    }

    // Passes <subject> to token() while send() runs. It also stays among the recent subjects, or a client that
    // alternates between two of them would need a token for each message.
    /** @template T @param {string} subject @param {() => Promise<T>} send */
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
    /**
     * @param {{ subject: string, data?: Api.Payload, headers?: Fields }} message
     * @param {Publish | undefined} before
     * @param {(route: Route) => void} onsent
     */
    async #publishInOrder({ subject, data, headers }, before, onsent) {
        const wasHeld = this.#holds.has(subject); // if presence() is closed meanwhile, a PUB would hold it again
        const tokenNumber = this.#tokenNumber;
        data = await this.#prepare(data);
        const isEncodable = typeof (data ?? "") === "string" || data instanceof Uint8Array; // fetch() takes more types
        const earlier = await before?.sent;
        let head; // the same for all attempts
        /** @type {{ error: Failure, sentAt: number } | undefined} */
        let unconfirmed; // the first attempt that has got no answer
        let [isRetry, staleNumber] = [false, 0]; // a retry needs a login after that number
        for (;;) {
            const [connection, login, hold] = [this.#connection, this.#sentNumber, this.#holds.get(subject)];
            const prefersSocket = isEncodable && !hold && !wasHeld && this.#needsConnection;
            const usesSocket = prefersSocket && this.state === "live" && connection?.canPublish;
            const followsEarlier = connection === earlier?.connection && login === earlier?.login;
            const ageMs = unconfirmed && now() - unconfirmed.sentAt;
            if (prefersSocket && this.#reconnect) {
                await this.#reconnect;
            } else if (before && (!usesSocket || isRetry || unconfirmed || !followsEarlier)) {
                await before.ended;
                before = undefined;
            } else if (
                unconfirmed &&
                !(usesSocket && connection.canRetry && now() - unconfirmed.sentAt < REPEAT_MS_MAX)
            ) {
                throw unconfirmed.error;
            } else if (hold) {
                return this.#changeHold(hold, data, writeHeaders(headers));
            } else if (!usesSocket) {
                return this.#send("POST", `publish/${encodeURIComponent(subject)}`, data, headers, 0);
            } else if (login <= staleNumber) {
                // This also ends the wait if token() has failed.
                if ((await (this.#renewal ??= this.#renew())) > staleNumber) staleNumber = 0;
            } else if (connection.isWindowFull) {
                await connection.unconfirmed.values().next().value?.result;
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
                this.#refusedNumber = this.#tokenNumber;
                [isRetry, staleNumber] = [true, Math.max(login, tokenNumber)];
            }
        }
    }

    // A POST might go to a node that hangs or stops, so publishes wait a while for the next connection.
    #awaitReconnect() {
        this.#reconnect ??= new Promise((resolve) => {
            const timer = setTimeout(() => this.#endReconnect?.(), RECONNECT_WAIT_MS);
            this.#endReconnect = () => {
                clearTimeout(timer);
                this.#reconnect = undefined;
                resolve();
            };
        });
    }

    // --- HTTP

    // A client must see its own message, and the replies to it. Returns <data>, or a copy if it is a buffer.
    /** @param {Api.Payload | undefined} data */
    async #prepare(data) {
        if (data?.constructor === Object || Array.isArray(data)) throw new TypeError("use JSON.stringify() for data");
        const copy = data instanceof Uint8Array ? new Uint8Array(data) : data;
        if (this.#subs.size === 0) return copy;
        await inTime(Promise.all([...this.#subs].map((sub) => sub.begun)), "subscribe()", {
            progressAt: () => this.#inputAt,
        });
        return copy;
    }

    // After a failure, later requests use the next URL. This one is repeated only if it cannot have arrived.
    /** @param {string} path @param {RequestInit} [init] */
    async #fetch(path, init, waitMs = 0) {
        this.#checkUsable();
        const { credentials } = this.#options;
        const signal = AbortSignal.timeout(RESPONSE_TIMEOUT_MS + waitMs);
        for (let attempt = 1; ; attempt++) {
            const index = this.#urlIndex;
            try {
                const url = new URL(path, this.#urls[index]);
                const response = await fetch(url, { ...init, credentials, signal, cache: "no-store" });
                if (response.status === 202) this.#avoidUrl(index); // the node is partitioned
                return response;
            } catch (error) {
                this.#avoidUrl(index);
                const { cause } = /** @type {{ cause?: { code?: string } }} */ (error);
                if (cause?.code !== "ECONNREFUSED" || attempt === this.#urls.length) throw error;
            }
        }
    }

    /** @param {number} index */
    #avoidUrl(index) {
        if (index === this.#urlIndex) this.#urlIndex = (index + 1) % this.#urls.length;
    }

    // Repeats only after 401 or 403, which a new token may solve. After other errors, the message may be published.
    // After 401, the token has usually expired. Only if its successor fails too is a revocation worth a delay.
    /**
     * @param {string} method
     * @param {string} path
     * @param {Api.Payload | undefined} body
     * @param {Fields | undefined} fields
     * @param {number} waitMs
     */
    async #send(method, path, body, fields, waitMs) {
        const tokenNumber = this.#tokenNumber;
        for (let attempt = 1, staleNumber = 0; ; attempt++) {
            const { token, number } = await this.#tokenAfter(staleNumber);
            /** @type {[string, string][]} */
            const headers = Object.entries(fields ?? {}).map(([name, value]) => [
                `Nats-Header-${name}`,
                asByteString(value),
            ]);
            if (token) headers.push(["Authorization", `Bearer ${token}`]);
            else if (this.#options.user) headers.push(["Authorization", basicAuthorization(this.#options)]);
            const response = await this.#fetch(path, { method, headers, body: /** @type {BodyInit} */ (body) }, waitMs);
            if (response.ok) return { status: response.status, text: await response.text() };
            const error = await errorOf(response);
            const attemptsMax = { 401: 3, 403: 2 }[response.status] ?? 1;
            if (attempt >= attemptsMax || typeof this.#options.token !== "function") throw error;
            this.#refusedNumber = this.#tokenNumber;
            if (attempt === 2) this.#noteRevocation(number);
            staleNumber = Math.max(number, tokenNumber);
        }
    }

    // Unlike publish(), this has its own timeout, and no proxy can change the case of the message's header names.
    /** @param {{ subject: string, data: string, headers?: Fields }} message @param {number} timeoutMs */
    [POST_MESSAGE](message, timeoutMs) {
        const post = () => this.#send("POST", "publish", JSON.stringify(message), {}, timeoutMs - RESPONSE_TIMEOUT_MS);
        return this.#withSubject(message.subject, post);
    }

    // Resolves with true if the connection works, and has delivered all that the node had for it.
    async [PING_NODE]() {
        return this.state === "live" && this.#connection !== undefined && !(await this.#connection.flush());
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

    /** @param {Subscription} sub */
    #add(sub) {
        this.#checkUsable();
        if (typeof sub.pattern !== "string") throw new TypeError("the pattern must be a string");
        const { as, value } = sub.options;
        if (as && (value || !this.#holds.has(as))) {
            this.#holds.set(as, { value: heldValue(value || DEFAULT_VALUE), tokenNumber: this.#tokenNumber });
        }
        sub.tokenNumber = this.#tokenNumber;
        this.#subs.add(sub);
        this.#watchPage();
        this.#wake();
        return {
            get id() {
                return sub.id;
            },
            drain: () => this.#drainSubscription(sub),
            close: () => this.#remove(sub),
        };
    }

    // Messages for its sid may still be on their way, so that stays taken until the node has answered.
    /** @param {Subscription} sub */
    #remove(sub) {
        const [connection, { sid }, { as }] = [this.#connection, sub, sub.options];
        if (!this.#subs.delete(sub)) return;
        sub.isClosed = true;
        sub.begin();
        sub.detach();
        this.#closeWhenIdle();
        if (as && this.#holdersOf(as).length === 0 && this.#holds.delete(as)) connection?.hold("END", as);
        if (!sid || !connection) return;
        connection.send(`UNSUB ${sid}\r\n`);
        connection.flush().then(() => connection.subs.delete(sid));
    }

    // Held values come first, so that a client finds itself among the members.
    /** @param {Connection} connection */
    #sendNew(connection) {
        /** @param {Hold | Subscription} item */
        const isDue = (item) => !item.awaitsLogin || this.#sentNumber > item.tokenNumber;
        for (const sub of this.#subs) if (!sub.sid && !sub.isValid) this.#refuse(sub, "Invalid Subject");
        for (const [subject, hold] of this.#holds)
            if (!hold.isSent && isDue(hold)) this.#sendHold("SET", subject, hold);
        const subs = [...this.#subs].filter((sub) => !sub.sid && isDue(sub) && sub.isValid && !sub.isDraining);
        for (const sub of subs) {
            const hash = (sub.sid = sidOf(sub.pattern));
            for (let i = 1; connection.subs.has(sub.sid); i++) sub.sid = `${hash}-${i}`;
            sub.sentNumber = this.#sentNumber;
            sub.awaitsLogin = false;
            connection.subs.set(sub.sid, sub);
            connection.send(`SUB ${sub.target} ${sub.sid}\r\n`);
        }
        if (subs.length === 0) return;
        const confirmed = connection.flush();
        for (const sub of subs) sub.noteSent(confirmed);
    }

    /** @param {Subscription | undefined} sub @param {Api.Message} message */
    #take(sub, message) {
        if (!sub?.sid) return;
        if (message.subject !== NOTICE_SUBJECT) sub.takeMessage(message);
        else if (message.data.startsWith("refused ")) this.#refuse(sub, message.data.slice("refused ".length));
        else sub.takeNotice(message);
    }

    // Limits count at each node, so another one may have room for a subscription that has worked before.
    /** @param {Subscription} sub @param {string} reason */
    #refuse(sub, reason, sentNumber = sub.sentNumber) {
        if (sub.wasLive && !reason.startsWith("Permissions")) return this.#connection?.close(errorWith(reason, 429));
        if (sub.sid) this.#connection?.subs.delete(sub.sid);
        sub.detach();
        if (reason.startsWith("Permissions") && this.#awaitLogin(sub, sentNumber)) return;
        sub.reportRefusal(sub.pattern, reason);
        this.#remove(sub);
    }

    // --- workers

    #queueMembers() {
        return [...this.#subs].filter(({ options }) => options.queue);
    }

    // Takes no further messages on this connection, and waits for the jobs, including those that are on their way.
    /** @param {Subscription} sub */
    async #finishJobs(sub) {
        if (sub.sid) this.#connection?.send(`UNSUB ${sub.sid}\r\n`);
        await this.#connection?.flush();
        await Promise.all(sub.jobs);
        await this.#publishesEnded(); // the replies
    }

    /** @param {Subscription} sub */
    async #drainSubscription(sub) {
        sub.isDraining = true;
        sub.begin();
        await this.#finishJobs(sub);
        this.#remove(sub);
    }

    // A work queue counts a job as lost unless its reply comes on the same connection.
    /** @param {Connection} connection @param {Failure} reason */
    #leaveAfterJobs(connection, reason) {
        const members = this.#queueMembers();
        if (members.length === 0 || !connection.canPublish) return void connection.leave(reason);
        const timer = setTimeout(() => connection.leave(reason), LEAVE_MS_MAX);
        Promise.all(members.map((sub) => this.#finishJobs(sub))).then(() => {
            clearTimeout(timer);
            connection.leave(reason);
        });
    }

    // --- held values

    /** @param {string} subject */
    #holdersOf(subject) {
        return [...this.#subs].filter((sub) => sub.options.as === subject);
    }

    // Each renewal also tries a refused value again. The result goes to the publish() that waits, or else to onrefused.
    /** @param {string} verb @param {string} subject @param {Hold} hold */
    async #sendHold(verb, subject, hold) {
        const [connection, sentNumber, { change }] = [this.#connection, this.#sentNumber, hold];
        if (!connection) return;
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
            if (error) for (const sub of this.#holdersOf(subject)) sub.reportRefusal(subject, error.message);
        }
    }

    // Unless the node refuses the new value, later connections hold it, too.
    /** @param {Hold} hold @param {Api.Payload | undefined} data @param {Uint8Array} headers */
    async #changeHold(hold, data, headers) {
        const before = hold.value;
        Object.assign(hold, { value: heldValue(data), isSent: false });
        /** @type {Promise<Result>} */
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
        /** @param {number} number @returns {Promise<Login>} */
        const ask = async (number) => {
            const [source, waitMs] = [this.#options.token, this.#revoked.until - now()];
            if (waitMs > 0) await new Promise((resolve) => setTimeout(resolve, waitMs)).then(() => this.#checkUsable());
            const fresh = this.#refusedNumber >= (this.#latest?.number ?? 1);
            if (fresh) this.#freshNumber = number;
            const token =
                typeof source === "function"
                    ? await inTime(source({ subjects: this.#neededSubjects(), fresh }), "token()")
                    : source;
            return (this.#latest = { token: token || undefined, number, expiresAt: Infinity, failedRenewals: 0 });
        };
        return (this.#fetching ??= ask(++this.#tokenNumber).finally(() => (this.#fetching = undefined)));
    }

    // Returns the latest token, or a new one unless the latest comes from a call after <number>.
    /** @param {number} number */
    async #tokenAfter(number) {
        while (!this.#latest || this.#latest.number <= Math.max(number, this.#revoked.number)) await this.#fetchToken();
        return this.#latest;
    }

    // A node has ended or refused the token <number> before its time. It does not say whether that was a revocation.
    /** @param {number} number */
    #noteRevocation(number) {
        if (typeof this.#options.token !== "function" || number <= this.#revoked.number) return;
        this.#refusedNumber = this.#tokenNumber;
        this.#revoked = { number: this.#tokenNumber, until: now() + REVOKED_MS };
    }

    get #canRenew() {
        return typeof this.#options.token !== "string";
    }

    // Lets a refused subscription or held value wait for a newer login. False if that cannot help.
    /** @param {Hold | Subscription} item @param {number} sentNumber */
    #awaitLogin(item, sentNumber) {
        // Even a token that was fetched for a new item can come from a cache.
        const mayBeCached = typeof this.#options.token === "function" && this.#freshNumber <= item.tokenNumber;
        if (mayBeCached && !("wasLive" in item && item.wasLive))
            item.tokenNumber = Math.max(item.tokenNumber, sentNumber);
        item.awaitsLogin = this.#canRenew && sentNumber <= item.tokenNumber;
        if (item.awaitsLogin) this.#refusedNumber = this.#tokenNumber;
        this.#wake();
        return item.awaitsLogin;
    }

    // Sends CONNECT, and all that has waited for it. Throws if the connection ends.
    /** @param {Connection} connection @param {Login} login */
    async #logIn(connection, login) {
        const field = login.token?.startsWith(NATS_JWT_START) ? "jwt" : "auth_token";
        const options = {
            lang: "natter.js",
            verbose: false,
            pedantic: false,
            headers: true,
            protocol: 1,
            heartbeats: true,
            publish_acks: true,
        };
        if (!login.token) Object.assign(options, { user: this.#options.user, pass: this.#options.pass });
        connection.send(`CONNECT ${JSON.stringify({ ...options, [field]: login.token?.trim() || undefined })}\r\n`);
        const accepted = connection.flush(undefined, connection.idleMsLeft); // the PONG can be in a full frame
        this.#sentNumber = login.number;
        for (const hold of this.#holds.values()) {
            if (hold.tokenNumber >= login.number) hold.isSent = false; // this token may no longer allow it
        }
        this.#sendNew(connection);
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
        const ms = (this.#login?.renewAt ?? Infinity) - now();
        if (ms <= 0 || (isAwaited && this.#login?.failedRenewals === 0)) this.#renewal = this.#renew();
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
            if (!connection || connection.error) return 0;
            if (login.token) {
                await this.#logIn(connection, login);
            } else {
                this.#login = login;
                await connection.leave(plannedEnd("the login needs new cookies"));
            }
        } catch {
            if (old) old.renewAt = now() + retryMs(QUICK_RETRIES + ++old.failedRenewals);
            for (const sub of this.#subs) if (sub.awaitsLogin) sub.begin();
        } finally {
            this.#renewal = undefined;
            this.#wake();
        }
        return number;
    }

    // --- the connection

    get #needsConnection() {
        return this.#subs.size > 0 || (this.#options.publishOver !== undefined && this.#publishes.size > 0);
    }

    get #isIdle() {
        return this.#options.publishOver !== undefined && !this.#needsConnection;
    }

    // Node.js cannot unref() a WebSocket, so only closing it lets the process exit.
    #closeWhenIdle() {
        if (!this.#isIdle || this.state === "closed") return;
        clearTimeout(this.#idleTimer);
        this.#idleTimer = setTimeout(() => this.#isIdle && this.#connection?.close(plannedEnd("idle")), IDLE_MS);
    }

    // This waits for the first use, so that a client which React discards leaves nothing behind.
    #watchPage() {
        if (this.#listeners) return;
        const { signal } = (this.#listeners = new AbortController());
        for (const name of ["pagehide", "pageshow", "online"]) {
            globalThis.addEventListener?.(name, () => this.#follow(name), { signal });
        }
    }

    /** @param {string} event */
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
        if (this.#canRenew && now() >= (this.#login?.renewAt ?? Infinity)) this.#wake();
        if (now() - this.#heldAt < HOLD_MS) return;
        this.#heldAt = now();
        for (const [subject, hold] of this.#holds) if (hold.isSent) this.#sendHold("RENEW", subject, hold);
    }

    /** @param {URL} base */
    #open(base) {
        const url = new URL("subscribe", base).href.replace("http", "ws");
        this.#heldAt = now();
        const socket = /** @type {WebSocket} */ (new (this.#options.WebSocket ?? WebSocket)(url));
        /** @type {Connection} */
        const connection = new Connection(socket, {
            onmessage: (sub, message) => this.#take(sub, message),
            onrevoked: (sub, reason) => sub?.sid && this.#refuse(sub, reason, this.#sentNumber),
            onrefused: (sub, reason) => this.#refuse(sub, reason),
            onlameduck: (reason) => this.#leaveAfterJobs(connection, reason),
            oninput: () => this.#oninput(),
            onleave: () => this.state === "live" && this.#awaitReconnect(),
            onclose: () => this.#wake(),
        });
        return connection;
    }

    get #unexpiredLogin() {
        return this.#login && this.#login.expiresAt > now() + RENEWAL_MS_MIN ? this.#login : undefined;
    }

    // Makes one connection, and returns how it has ended.
    /** @returns {Promise<Ending>} */
    async #connect() {
        const old = this.#unexpiredLogin;
        const isReused = old && old.number > this.#revoked.number;
        const urlIndex = this.#urlIndex;
        let connection, login, liveAt;
        try {
            login = isReused ? old : await this.#tokenAfter(this.#latest?.number ?? 0);
            if (this.state === "closed" || this.#isHidden) return {};
            connection = this.#connection = this.#open(this.#urls[urlIndex]);
            await this.#logIn(connection, login);
            liveAt = performance.now();
            this.#setState("live");
            this.#closeWhenIdle();
            while (!connection.error) {
                const change = this.#nextChange();
                this.#sendNew(connection);
                this.#renewWhenDue();
                await change;
            }
            throw connection.error;
        } catch (thrown) {
            const error = /** @type {Failure} */ (thrown);
            const isRefused = [401, 403].includes(error?.status ?? 0) && !liveAt;
            const endedEarly = liveAt && error.message === "User Authentication Expired" && this.#unexpiredLogin;
            if (endedEarly) this.#noteRevocation(endedEarly.number);
            if (isRefused && login) this.#noteRevocation(login.number);
            if (isRefused) this.#login = undefined;
            if (connection && (error?.status === 401 || isRefused)) this.#refusedNumber = this.#tokenNumber;
            if (connection) this.#avoidUrl(urlIndex);
            connection?.close(error);
            const [isBlocked, isUnauthorized] = [connection?.hasOpened === false, isRefused && !isReused];
            const mayBeRevoked = login && login.number <= this.#revoked.number;
            return { error, liveAt, isBlocked, isUnauthorized, mayBeRevoked };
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
            if (!this.#needsConnection || this.#isHidden) {
                const change = this.#nextChange();
                if (this.#isIdle) this.#setState("connecting");
                await change;
                continue;
            }
            const diagnosis = blocked === QUICK_RETRIES ? await this.#diagnose() : undefined;
            const { error, liveAt, isBlocked, isUnauthorized, mayBeRevoked } = await this.#connect();
            const isPlanned = liveAt && error?.isPlanned;
            this.#failures = isPlanned || (liveAt && performance.now() - liveAt > STABLE_MS) ? 1 : this.#failures + 1;
            blocked = isBlocked ? blocked + 1 : 0;
            refusals = liveAt ? 0 : refusals + (isUnauthorized ? 1 : 0);
            if (this.#isIdle) continue;
            if (isUnauthorized && mayBeRevoked && refusals === 1) continue; // the next token tells
            if (diagnosis && isBlocked) this.#setState("reconnecting", diagnosis, true);
            else this.#setState(isUnauthorized ? "unauthorized" : "reconnecting", error);
            if (!isPlanned) await this.#pause(retryMs(this.#failures));
        }
    }

    /** @param {number} ms */
    async #pause(ms) {
        const timer = setTimeout(() => this.#wake(true), ms);
        while (this.state !== "closed" && !(await this.#nextChange()));
        clearTimeout(timer);
    }
}
