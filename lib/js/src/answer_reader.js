// answer_reader: reassembles a streamed answer, and determines its state.

import { Parts } from "./answer_format.js";
import { PING_NODE } from "./client.js";
import { call } from "./errors.js";
import { subscribeRereading } from "./rereading.js";
import { now } from "./time.js";

/** @import { AnswerDetails, AnswerState, Message } from "../natter.js" */
/** @import { AnswerMessage, Slice } from "./answer_format.js" */
/** @import { Client } from "./client.js" */
/** @typedef {(text: string, state: AnswerState, details: AnswerDetails) => void} OnChange */

const ANSWER_IDLE_MS = 15_000;

class AnswerReader {
    #client;
    #subject;
    #onchange;
    #subscription;
    #parts = new Parts();
    #next = 0; // the number of the first missing message
    /** @type {Map<number, unknown[]>} */
    #early = new Map(); // the parts of later messages
    /** @type {Map<string, { texts: Map<number, string>, joined: string }>} */
    #slices = new Map(); // by their message; <texts> by offset
    /** @type {number | undefined} */
    #progressAt; // when the writer published the last message that counted, on the clock of now()
    /** @type {"catching up" | "live" | "closed"} */
    #phase = "catching up";
    #reported = ""; // identifies the last report
    /** @type {number | undefined} */
    #timer;

    /** @param {Client} client @param {string} subject @param {OnChange} onchange */
    constructor(client, subject, onchange) {
        this.#client = client;
        this.#subject = subject;
        this.#onchange = onchange;
        const onlive = () => {
            this.#phase = "live";
            this.#update();
        };
        const onrefused = (/** @type {Error} */ error) => this.#end("refused", error);
        this.#subscription = subscribeRereading(client, subject, { onlive, onrefused }, (message) =>
            this.#take(message),
        );
    }

    close() {
        this.#phase = "closed";
        clearTimeout(this.#timer);
        this.#subscription.close();
    }

    // Stored messages wait for onlive, so that a reader who is late or has reconnected gets them in one report.
    /** @param {Message} message */
    #take({ data, ageMs, stored }) {
        const content = JSON.parse(data);
        const isProgress = "slice" in content ? this.#takeSlice(content) : this.#takeMessage(content);
        if (isProgress || this.#progressAt === undefined)
            this.#progressAt = Math.max(this.#progressAt ?? -Infinity, now() - ageMs); // a gap repeats old slices
        if (stored) this.#updateSoon();
        else this.#update();
    }

    // Returns whether the writer has got further.
    /** @param {AnswerMessage} message */
    #takeMessage({ number, part = "", upTo = 0, whole, parts = [whole ?? part], stopped, failed }) {
        const before = this.#next;
        if (whole !== undefined || upTo > this.#next) [this.#parts, this.#next] = [new Parts().add(parts), upTo];
        if (whole !== undefined) {
            if (failed) this.#end("failed", new Error("the answer has failed"));
            else this.#end(stopped ? "stopped" : "done");
            return false;
        }
        if (number !== undefined && number >= this.#next) this.#early.set(number, parts);
        for (let early; (early = this.#early.get(this.#next)); this.#early.delete(this.#next++)) this.#parts.add(early);
        return this.#next > before;
    }

    /** @param {Slice} slice */
    #takeSlice({ slice: id, offset, total, text }) {
        const slices = this.#slices.get(id) ?? { texts: new Map(), joined: "" };
        this.#slices.set(id, slices);
        slices.texts.set(offset, text);
        for (let next; (next = slices.texts.get(slices.joined.length));) slices.joined += next;
        if (slices.joined.length < total) return true;
        this.#slices.delete(id);
        return this.#takeMessage(JSON.parse(slices.joined));
    }

    // A node can also send stored messages to a live subscription, for example after a partition.
    #updateSoon() {
        clearTimeout(this.#timer);
        if (this.#phase === "live") this.#timer = setTimeout(() => this.#update());
    }

    #update() {
        if (this.#phase !== "live") return;
        clearTimeout(this.#timer);
        if (!this.#subscription.id) {
            return this.#report("unstored", new Error(`add a last_value rule with history for ${this.#subject}`));
        }
        if (this.#progressAt === undefined) return this.#report("waiting");
        const leftMs = this.#progressAt + ANSWER_IDLE_MS - now();
        if (leftMs <= 0)
            return this.#report("incomplete", new Error("the writer of the answer has stopped responding"));
        this.#timer = setTimeout(() => this.#checkSilence(), leftMs);
        this.#report("writing");
    }

    // The silence may be that of this client's own connection. Then onlive follows the reconnect.
    async #checkSilence() {
        if (await this.#client[PING_NODE]()) this.#update();
    }

    /** @param {AnswerState} state @param {Error} [error] */
    #end(state, error) {
        this.close();
        this.#report(state, error);
    }

    /** @param {AnswerState} state @param {Error} [error] */
    #report(state, error) {
        const { text, list } = this.#parts;
        const report = `${state} ${text.length} ${list.length}`;
        if (report === this.#reported) return;
        this.#reported = report;
        call(this.#onchange, text, state, { parts: [...list], error });
    }
}

/** @param {Client} client @param {string} subject @param {OnChange} onchange */
export function watchAnswer(client, subject, onchange) {
    const reader = new AnswerReader(client, subject, onchange);
    return () => reader.close();
}
