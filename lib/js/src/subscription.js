// subscription: the place of one subscription in its history, and the last values that it knows.

import { call } from "./errors.js";
import { RecentMessages } from "./history.js";
import { DELETED_HEADER, contentOf, findHeader } from "./protocol.js";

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
    wasLive = false;
    tokenNumber = 0; // the latest one when it began
    sentNumber = 0; // of the login under which it was last sent
    awaitsLogin = false;
    /** @type {string | undefined} */
    sid; // on the current connection; undefined: it has yet to be sent
    /** @type {Promise<Result> | undefined} */
    confirmed; // the flush behind its SUB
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
    #recent = new RecentMessages();
    /** @type {number | undefined} */
    #timer;

    /** @param {string} pattern @param {Settings} options */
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

    /** @param {Extract<keyof Settings, `on${string}`>} name @param {unknown[]} values */
    notify(name, ...values) {
        if (!this.isClosed) call(this.options[name], ...values);
    }

    /** @param {string} subject @param {string} reason */
    reportRefusal(subject, reason) {
        this.options.onrefused ??= console.error;
        this.notify("onrefused", Object.assign(new Error(reason), { subject, reason }));
    }

    // The node no longer has it.
    detach() {
        this.sid = undefined;
        clearTimeout(this.#timer);
    }

    /** @param {Message} notice */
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

    /** @param {Message} message */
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
        } else if (id || message.reply || this.#noteValue(message)) {
            this.notify("onmessage", message);
        }
    }

    // A node sends the count again after each reconnect.
    /** @param {number} count */
    #takeCount(count) {
        if (this.#liveAfter !== this.confirmed) this.#goLive();
        this.#liveAfter = this.confirmed;
        if (count !== this.#count) this.notify("oncount", (this.#count = count));
    }

    // If the first id comes after an interruption, the rule has got history meanwhile. The subscription had no id to
    // resume from, so the node cannot know what it has missed.
    /** @param {string | undefined} id */
    #setId(id) {
        if (id && !this.#id && this.wasLive) this.notify("ongap");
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
        this.wasLive = true;
        if (this.#values) this.#timer = setTimeout(() => this.#reportMissing(), MISSING_MS);
        this.confirmed?.then((error) => {
            if (error) return;
            this.begin();
            this.notify("onlive");
        });
    }

    #reportMissing() {
        for (const [subject, { isMissing }] of this.#values ?? []) {
            if (isMissing && this.#values?.delete(subject)) this.notify("ondeleted", { subject, reason: "missing" });
        }
    }
}
