// subscription: the place of one subscription in its history, and the last values that it knows.

import { call } from "./errors.js";
import { RecentMessages } from "./history.js";
import { Loader } from "./loader.js";
import { DELETED_HEADER, contentOf, findHeader, fitsLine } from "./protocol.js";

/** @import { Message, PresenceOptions, SubscribeOptions } from "../natter.js" */
/** @import { Result } from "./connection.js" */

/**
 * @typedef {object} Listeners
 * @property {(message: Message) => unknown} [onmessage]
 * @property {(members: Map<string, string>) => void} [onmembers]
 * @property {(count: number) => void} [oncount]
 */
/** @typedef {SubscribeOptions & PresenceOptions & Listeners} Settings */

const MISSING_MS = 2000; // a value that changes while the node lists all values comes after that list
const LIVE_SUBJECTS_MAX = 1000; // remembered by a subscription, in case they have last values

export class Subscription {
    isClosed = false;
    isDraining = false; // it ends when its <jobs> have
    /** @type {Set<Promise<unknown>>} */
    jobs = new Set(); // the running calls of onmessage(), in a queue group
    wasLive = false;
    tokenNumber = 0; // the latest one when it began
    sentNumber = 0; // of the login under which it was last sent
    awaitsLogin = false;
    /** @type {string | undefined} */
    sid; // on the current connection; undefined: it has yet to be sent
    /** @type {Promise<Result> | undefined} */
    #confirmed; // the flush behind its SUB
    /** @type {(value?: unknown) => void} */
    begin = () => {}; // resolves <begun>
    begun = new Promise((resolve) => (this.begin = resolve)); // a publish need not wait for it any more
    #id; // it has all its history up to this one
    /** @type {Map<string, { content: string, isMissing?: boolean }> | undefined} */
    #values; // by subject; undefined: no subject of its pattern can have a last value
    /** @type {number | undefined} */
    #count;
    /** @type {Promise<Result> | undefined} */
    #liveAfter; // the <confirmed> for which a count has last arrived
    #isLive = false; // it has caught up on the current connection
    #loader;
    #recent = new RecentMessages();
    /** @type {number | undefined} */
    #timer;

    /** @param {string} pattern @param {Settings} options */
    constructor(pattern, options) {
        this.pattern = pattern;
        this.options = options;
        this.#id = options.after ?? undefined;
        this.#loader = options.load && new Loader(options.load, () => this.#isLive && this.notify("onlive"));
    }

    get id() {
        return this.#id;
    }

    // The node would refuse the pattern of a queue group without saying which subscription it means.
    get isValid() {
        return fitsLine(this.pattern) && !(this.options.queue && /(^|\.)(>?\.|$)/.test(this.pattern));
    }

    // The arguments of its SUB, without the sid.
    get target() {
        const { oncount, queue, load, last = load ? 0 : undefined } = this.options;
        if (queue) return `${this.pattern} ${queue}`;
        if (oncount) return `$SYS.READ.COUNT.${this.pattern}`;
        const start = this.#id ? `AFTER.${this.#id}` : Number.isInteger(last) ? `LAST.${last}` : "ALL";
        return `$SYS.READ.${start}.${this.pattern}`;
    }

    /** @param {Extract<keyof Settings, `on${string}`>} name @param {unknown[]} values */
    notify(name, ...values) {
        if (!this.isClosed) return call(this.options[name], ...values);
    }

    // <confirmed> is the flush behind its SUB. A member of a queue group gets no notices.
    /** @param {Promise<Result>} confirmed */
    noteSent(confirmed) {
        this.#confirmed = confirmed;
        if (this.options.queue) this.#goLive();
    }

    /** @param {string} subject @param {string} reason */
    reportRefusal(subject, reason) {
        this.options.onrefused ??= console.error;
        this.notify("onrefused", Object.assign(new Error(reason), { subject, reason }));
    }

    // The node no longer has it.
    detach() {
        this.sid = undefined;
        this.#isLive = false;
        clearTimeout(this.#timer);
        if (!this.#id || this.isClosed) this.#loader?.invalidate(); // without a history, no gap would be reported
    }

    /** @param {Message} notice */
    takeNotice({ data: word, id }) {
        if (word === "live" || word === "id") this.#setId(id);
        if (word.startsWith("count ")) this.#takeCount(Number(word.slice("count ".length)));
        if (word === "incomplete") this.notify("onincomplete");
        if (word === "gap") this.#reportGap();
        if (word === "live") this.#goLive();
        if (word === "reset") {
            this.#values ??= new Map();
            for (const value of this.#values.values()) value.isMissing = true;
        }
    }

    /** @param {Message} message */
    takeMessage(message) {
        if (this.options.queue) return this.#startJob(message);
        const { subject, id, headers } = message;
        const reason = message.data === "" ? headers[DELETED_HEADER] : undefined;
        if (id) {
            this.#setId(id);
            this.#values?.delete(subject); // it may have had a last value before its rule got history
            if (this.#recent.isRepeated(message)) return;
        }
        if (reason && (!id || findHeader(message.headerList, "Nats-Rollup"))) {
            // other empty history messages may be parts of a text
            if (id || this.#values?.delete(subject)) this.#deliver("ondeleted", { subject, reason });
        } else if (id || message.reply || this.#noteValue(message)) {
            this.#deliver("onmessage", message);
        }
    }

    /** @param {"onmessage" | "ondeleted"} name @param {unknown} event */
    #deliver(name, event) {
        if (this.#loader) this.#loader.pass(() => this.notify(name, event));
        else this.notify(name, event);
    }

    /** @param {Message} message */
    #startJob(message) {
        const job = this.notify("onmessage", message);
        if (!job) return;
        this.jobs.add(job);
        job.then(() => this.jobs.delete(job));
    }

    #reportGap() {
        this.#loader?.invalidate();
        this.notify("ongap");
        if (this.#isLive) this.#loader?.resume();
    }

    // A node sends the count again after each reconnect.
    /** @param {number} count */
    #takeCount(count) {
        if (this.#liveAfter !== this.#confirmed) this.#goLive();
        this.#liveAfter = this.#confirmed;
        if (count !== this.#count) this.notify("oncount", (this.#count = count));
    }

    // If the first id comes after an interruption, the rule has got history meanwhile. The subscription had no id to
    // resume from, so the node cannot know what it has missed.
    /** @param {string | undefined} id */
    #setId(id) {
        if (id && !this.#id && this.wasLive) this.#reportGap();
        this.#id = id;
    }

    // False if a stored value only repeats the last message. A live message does not show whether it is a value.
    /** @param {Message} message */
    #noteValue(message) {
        if (!this.#values) return true;
        const { subject, headerList, stored } = message;
        const content = JSON.stringify([contentOf(message), headerList]);
        const known = this.#values.get(subject);
        if (stored || known || this.options.ondeleted || this.#values.size < LIVE_SUBJECTS_MAX) {
            this.#values.set(subject, { content });
        }
        return !stored || content !== known?.content;
    }

    #goLive() {
        const { sid } = this;
        this.wasLive ||= !this.options.queue; // that can still be refused
        if (this.#values) this.#timer = setTimeout(() => this.#reportMissing(), MISSING_MS);
        this.#confirmed?.then((error) => {
            if (error || this.sid !== sid) return;
            this.#isLive = this.wasLive = true;
            this.begin();
            if (this.#loader) this.#loader.resume();
            else this.notify("onlive");
        });
    }

    #reportMissing() {
        for (const [subject, { isMissing }] of this.#values ?? []) {
            if (isMissing && this.#values?.delete(subject)) this.#deliver("ondeleted", { subject, reason: "missing" });
        }
    }
}
