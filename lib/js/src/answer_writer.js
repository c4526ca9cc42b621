// answer_writer: publishes a streamed answer, and stops one.
//
// It uses POST even if the client has a WebSocket, because an attempt then leaves a hung or partitioned node quickly.

import { Parts } from "./answer_format.js";
import { POST_MESSAGE } from "./client.js";
import { newId } from "./protocol.js";
import { subscribeRereading } from "./rereading.js";
import { inTime } from "./time.js";

/** @import { AnswerSource } from "../natter.js" */
/** @import { AnswerMessage, Slice } from "./answer_format.js" */
/** @import { Client } from "./client.js" */
/** @import { Failure } from "./errors.js" */

const ANSWER_BATCH_MS = 40; // the parts of this time share a message
const ANSWER_ATTEMPT_MS = 3000; // the next attempt may reach a node that does not hang
const ANSWER_RETRY_MS = 100;
const ANSWER_DEADLINE_MS = 30_000; // for all attempts to publish one message
const ANSWER_UNREPLICATED_MAX = 3; // attempts that end with 202; the next one may reach a node that is not partitioned
const ANSWER_HEARTBEAT_MS = 5000; // tells the readers that the backend is alive while the model thinks
const ANSWER_MESSAGE_CHARACTERS_MAX = 1 << 20; // the default max_payload; a longer message is sliced without an attempt
const SLICE_CHARACTERS_MAX = 1 << 18; // halved after each 413
const SLICE_CHARACTERS_MIN = 256;
const CHECKPOINT_MESSAGES_MIN = 50; // between two checkpoints
const CHECKPOINT_CHARACTERS_PER_MESSAGE = 500; // larger checkpoints are rarer, so their traffic stays linear

/** @param {unknown} error */
const isTooLarge = (error) => /** @type {Failure} */ (error).status === 413;

class AnswerWriter {
    all = new Parts();
    #client;
    #subject;
    #characters = 0; // of all parts
    #unsent = new Parts();
    #number = 0;
    #checkpointNumber = 0;
    #sliceCharacters = SLICE_CHARACTERS_MAX;
    /** @type {"idle" | "due" | "ended"} */
    #state = "idle";
    #sending = Promise.resolve();
    /** @type {number | undefined} */
    #timer;
    #heartbeat = setInterval(() => this.#sendSoon(), ANSWER_HEARTBEAT_MS);

    /** @param {Client} client @param {string} subject */
    constructor(client, subject) {
        this.#client = client;
        this.#subject = subject;
        /** @type {{ unref?: () => void }} */ (this.#heartbeat).unref?.(); // Node.js may exit although parts never end
        this.#sendSoon(); // tells the readers that the answer has begun
    }

    /** @param {unknown} part */
    add(part) {
        const text = typeof part === "string" ? part : JSON.stringify(part);
        if (text === undefined || ArrayBuffer.isView(part))
            throw new TypeError("the parts of an answer must be strings or JSON values; decode bytes first");
        const copy = [typeof part === "string" ? part : JSON.parse(text)]; // the source may reuse its object
        this.#characters += text.length;
        this.all.add(copy);
        this.#unsent.add(copy);
        this.#sendSoon();
    }

    /** @param {"done" | "stopped" | "failed"} outcome */
    async end(outcome) {
        this.#state = "ended";
        clearTimeout(this.#timer);
        clearInterval(this.#heartbeat);
        await this.#sending.catch(console.error); // the last message makes up for lost parts
        const { text: whole, unlessText: parts } = this.all;
        const [stopped, failed] = [outcome !== "done", outcome === "failed" || undefined];
        await this.#publish({ whole, parts, stopped, failed }, { "Nats-Rollup": "sub" });
    }

    // Parts are also merged while a node is slow, so the answer keeps its speed. A failure skips all later parts, which
    // no reader could show.
    #sendSoon() {
        if (this.#state !== "idle") return;
        this.#state = "due";
        this.#timer = setTimeout(() => {
            this.#sending = this.#sending.then(() => this.#sendUnsent());
            this.#sending.catch(() => {}); // end() reports it
        }, ANSWER_BATCH_MS);
    }

    // Checkpoints serve late readers of an answer that has more messages than its history. They are no rollups, because
    // a reader that knows only numbered parts must still find all of them.
    async #sendUnsent() {
        if (this.#state === "ended") return;
        const { text: part, unlessText: parts } = this.#unsent;
        const number = this.#number++;
        const interval = Math.max(CHECKPOINT_MESSAGES_MIN, this.#characters / CHECKPOINT_CHARACTERS_PER_MESSAGE);
        const checkpoint = number - this.#checkpointNumber >= interval && [...this.all.list];
        this.#unsent = new Parts();
        this.#state = "idle";
        await this.#publish({ number, part, parts });
        if (!checkpoint) return;
        this.#checkpointNumber = number;
        await this.#publish({ upTo: number + 1, parts: checkpoint });
    }

    // Slices get no <headers>, because a delayed copy of a rollup would remove the later slices.
    /** @param {AnswerMessage} message @param {Record<string, string>} [headers] */
    async #publish(message, headers) {
        const json = JSON.stringify(message);
        try {
            if (json.length <= ANSWER_MESSAGE_CHARACTERS_MAX) return await this.#post(json, headers);
        } catch (error) {
            if (!isTooLarge(error)) throw error;
        }
        for (let [id, offset] = [newId(), 0]; offset < json.length;) {
            const text = json.slice(offset, offset + this.#sliceCharacters);
            /** @type {Slice} */
            const slice = { slice: id, offset, total: json.length, text };
            try {
                await this.#post(JSON.stringify(slice));
                offset += text.length;
            } catch (error) {
                if (!isTooLarge(error) || text.length <= SLICE_CHARACTERS_MIN) throw error;
                this.#sliceCharacters = text.length >> 1;
            }
        }
    }

    /** @param {string} data @param {Record<string, string>} [headers] */
    async #post(data, headers) {
        const deadline = performance.now() + ANSWER_DEADLINE_MS;
        for (let unreplicated = 0; ;) {
            try {
                const message = { subject: this.#subject, data, headers };
                const { status } = await this.#client[POST_MESSAGE](message, ANSWER_ATTEMPT_MS);
                if (status !== 202 || ++unreplicated === ANSWER_UNREPLICATED_MAX) return;
            } catch (error) {
                const { status = 500 } = /** @type {Failure} */ (error);
                const isPermanent = status === 507 || (status < 500 && ![408, 429].includes(status));
                if (isPermanent || this.#client.state === "closed" || performance.now() > deadline) {
                    if (unreplicated > 0) return; // one node has the message
                    throw error;
                }
            }
            await new Promise((resolve) => setTimeout(resolve, ANSWER_RETRY_MS));
        }
    }
}

// Calls onstop() for a stop of the answer. <ready> resolves when a stop from before this call would have arrived.
// If the client's node hangs, <ready> resolves after a timeout, and the stop arrives after the reconnect.
/** @param {Client} client @param {string} subject @param {() => void} onstop */
function watchStop(client, subject, onstop) {
    let close = () => {};
    const live = new Promise((resolve, reject) => {
        const onlive = () =>
            subscription.id
                ? resolve(undefined)
                : reject(new Error(`add a last_value rule with history for ${subject}.stop`));
        const subscription = subscribeRereading(client, `${subject}.stop`, { onlive, onrefused: reject }, onstop);
        close = subscription.close;
    });
    const settled = inTime(Promise.allSettled([live]), `the subscription to ${subject}.stop`);
    return { ready: settled.then(() => live, console.error), close };
}

/** @param {Client} client @param {string} subject */
export function stopAnswer(client, subject) {
    return client.publish(`${subject}.stop`, "stop");
}

/**
 * @param {Client} client
 * @param {string} subject
 * @param {AnswerSource | ((signal: AbortSignal) => AnswerSource | Promise<AnswerSource>)} source
 */
export async function streamAnswer(client, subject, source) {
    const stopper = new AbortController();
    const { signal } = stopper;
    const stopped = new Promise((resolve) => signal.addEventListener("abort", resolve));
    const stop = typeof source === "function" ? watchStop(client, subject, () => stopper.abort()) : undefined;
    const writer = new AnswerWriter(client, subject);

    async function readSource() {
        for await (const part of typeof source === "function" ? await source(signal) : source) {
            if (signal.aborted) break;
            writer.add(part);
        }
    }

    /** @type {"done" | "stopped" | "failed"} */
    let outcome = "failed";
    try {
        if (stop) await stop.ready;
        await Promise.race([stopped, readSource()]); // a source may ignore the signal
        outcome = signal.aborted ? "stopped" : "done";
    } catch (error) {
        if (/** @type {Error} */ (error)?.name === "AbortError") outcome = "stopped";
        throw error;
    } finally {
        stop?.close();
        await writer.end(outcome);
    }
    return writer.all.text;
}
