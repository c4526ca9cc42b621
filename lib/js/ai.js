// natter-client/ai: a ChatTransport for the Vercel AI SDK, and the worker that answers it.
//
// A chat has these subjects, which all need a history:
//
//     PREFIX.CHAT.ask               each Question. It is both a job and what other tabs follow
//     PREFIX.CHAT.answer.ID         a streamed answer, whose parts are the SDK's chunks
//     PREFIX.CHAT.answer.ID.stop
//     PREFIX.CHAT.answer.ID.claim   decides which worker writes a continuation

import { encodeClaim, stopAnswer, streamAnswer, watchAnswer } from "./natter.js";
import { checkOptions } from "./src/options.js";
import { newId } from "./src/protocol.js";
import { subscribeRereading } from "./src/rereading.js";

/** @import { ChatTransport, UIMessage, UIMessageChunk } from "ai" */
/** @import * as Api from "./ai.js" */
/** @import { AnswerState, Client } from "./natter.js" */
/** @typedef {{ id: string } & Pick<Api.ChatRequest, "messages" | "trigger" | "body" | "metadata">} Question */

/**
 * A question that this tab has asked or follows.
 * @typedef {object} Turn
 * @property {Question} question
 * @property {number} ageMs when this tab learned of it
 * @property {"arrived" | "shown" | "left" | "failed"} state
 */

const WAIT_MS = 60_000;
const OFFLINE_CHECK_MS = 5000; // after that wait, while the client has no connection
const ID_PATTERN = /^[\w-]{1,200}$/;

// After a tool result or an approval, the answer continues the assistant's last message.
/** @param {UIMessage[]} messages */
const continuedMessage = (messages) => (messages.at(-1)?.role === "assistant" ? messages.at(-1) : undefined);

// With sendAutomaticallyWhen, each tab asks for the continuation. They choose the same id, so they share one answer.
/** @param {UIMessage[]} messages @param {Turn | undefined} previous */
function questionId(messages, previous) {
    const continued = continuedMessage(messages);
    const id = continued && `${continued.id}-${continued.parts.length}`;
    const isRetry = previous?.state === "failed";
    return id && ID_PATTERN.test(id) && !isRetry ? id : newId();
}

// Whether the messages of a chat go beyond those of a question.
/** @param {UIMessage[]} own @param {Question} question */
function hasAnswer(own, { messages }) {
    const last = messages.at(-1);
    const index = own.findIndex(({ id }) => id === last?.id);
    if (!last || index < 0) return false;
    return index < own.length - 1 || own[index].parts.length > last.parts.length;
}

/** @param {Client} natter @param {string} subject @returns {Promise<AnswerState>} */
function readState(natter, subject) {
    return new Promise((resolve) => {
        const unwatch = watchAnswer(natter, subject, (_, state) => {
            unwatch();
            resolve(state);
        });
    });
}

// The SDK renders after each chunk, and a reload brings thousands at once.
/** @param {UIMessageChunk[]} chunks */
function joinDeltas(chunks) {
    /** @type {UIMessageChunk[]} */
    const joined = [];
    for (const chunk of chunks) {
        const last = joined.at(-1);
        const continuesLast = "delta" in chunk && last?.type === chunk.type && last.id === chunk.id;
        if (continuesLast) joined[joined.length - 1] = { ...last, ...chunk, delta: last.delta + chunk.delta };
        else joined.push(chunk);
    }
    return joined;
}

// Yields the chunks of an answer. Throws if it fails, and throws an AbortError if it is stopped or <signal> is aborted.
/** @param {Client} natter @param {string} subject @param {number} waitMs @param {AbortSignal} signal */
async function* readChunks(natter, subject, waitMs, signal) {
    /** @type {{ state?: AnswerState, parts: UIMessageChunk[], error?: Error }} */
    let answer = { parts: [] };
    let [count, hasStop, isLate, wake] = [0, false, false, () => {}];
    const unwatch = watchAnswer(natter, subject, (_, state, { parts, error }) => {
        answer = { state, parts: /** @type {UIMessageChunk[]} */ (parts), error };
        wake();
    });
    const stops = subscribeRereading(natter, `${subject}.stop`, {}, () => {
        hasStop = true;
        wake();
    });
    let timer = setTimeout(function check() {
        isLate = ["live", "closed"].includes(natter.state); // otherwise the answer may well have begun
        if (isLate) wake();
        else timer = setTimeout(check, OFFLINE_CHECK_MS);
    }, waitMs);
    signal.addEventListener("abort", () => wake());
    try {
        while (!signal.aborted) {
            const { state, parts, error } = answer;
            if (count < parts.length) {
                yield* joinDeltas(parts.slice(count));
                count = parts.length;
                continue;
            }
            if (state === "done") return;
            if (state === "stopped" || (hasStop && (state === "waiting" || state === "incomplete"))) break;
            if (error) throw error;
            if (isLate && state === "waiting") throw new Error("no worker has begun the answer, or it has expired");
            await new Promise((resolve) => (wake = () => resolve(undefined)));
        }
        throw new DOMException("the answer was stopped", "AbortError");
    } finally {
        clearTimeout(timer);
        unwatch();
        stops.close();
    }
}

export class NatterChatTransport {
    #natter;
    #options;
    /** @type {Map<string, Turn>} */
    #turns = new Map(); // by chat, the latest one
    /** @type {Set<string>} */
    #followed = new Set();

    /** @param {Client} natter @param {Api.ChatTransportOptions} options */
    constructor(natter, options) {
        checkOptions("NatterChatTransport", options, ["prefix", "prepareMessages", "waitMs"]);
        if (!options?.prefix) throw new TypeError('NatterChatTransport() needs a prefix, such as "chat.ann"');
        this.#natter = natter;
        this.#options = options;
    }

    /** @type {ChatTransport<UIMessage>["sendMessages"]} */
    sendMessages = async ({ chatId, messages, trigger, body, metadata, abortSignal }) => {
        let turn = this.#turns.get(chatId);
        const isNew = turn?.state !== "arrived"; // otherwise follow() is calling
        if (isNew || !turn) {
            const id = questionId(messages, turn);
            messages = this.#options.prepareMessages?.(messages) ?? messages;
            turn = { question: { id, messages, trigger, body, metadata }, ageMs: 0, state: "shown" };
        }
        const stream = this.#show(chatId, turn, abortSignal);
        if (isNew) {
            const { question } = turn;
            await this.#natter.publish(`${this.#subjectOf(chatId)}.ask`, JSON.stringify(question), { id: question.id });
        }
        return stream;
    };

    // For the option <resume>, in an application that loads the messages itself.
    /** @type {ChatTransport<UIMessage>["reconnectToStream"]} */
    reconnectToStream = async ({ chatId, abortSignal }) => {
        if (this.#followed.has(chatId)) return null;
        this.#leave(chatId);
        const [ask] = (await this.#natter.history(`${this.#subjectOf(chatId)}.ask`, { limit: 1 })).messages;
        if (!ask) return null;
        /** @type {Question} */
        const question = JSON.parse(ask.data);
        const state = await readState(this.#natter, this.#answerSubject(chatId, question));
        if (abortSignal?.aborted || ["done", "stopped", "failed"].includes(state)) return null;
        return this.#show(chatId, { question, ageMs: ask.ageMs, state: "shown" }, abortSignal);
    };

    // This calls sendMessage() rather than resumeStream(), which would discard the start of a continued message.
    /** @param {Api.FollowedChat} chat */
    follow({ id: chatId, setMessages, sendMessage, stop }) {
        this.#followed.add(chatId);
        const subject = `${this.#subjectOf(chatId)}.ask`;
        const asks = subscribeRereading(this.#natter, subject, { last: 1 }, async ({ data, ageMs }) => {
            /** @type {Turn} */
            const turn = { question: JSON.parse(data), ageMs, state: "left" };
            const { id, messages, body, metadata } = turn.question;
            if (id === this.#turns.get(chatId)?.question.id) return;
            this.#leave(chatId);
            this.#turns.set(chatId, turn);
            const [isLost] = await Promise.all([this.#isAnswerLost(chatId, turn), stop()]);
            if (this.#turns.get(chatId) !== turn) return;
            let keepsOwn = false;
            setMessages((own) => {
                keepsOwn = isLost && hasAnswer(own, turn.question);
                if (keepsOwn) return own;
                const start = own.findIndex((message) => message.id === messages[0]?.id);
                return [...(start < 0 ? own : own.slice(0, start)), ...messages];
            });
            if (keepsOwn) return;
            turn.state = "arrived";
            await sendMessage(undefined, { body, metadata });
        });
        return () => {
            asks.close();
            this.#leave(chatId);
            this.#followed.delete(chatId);
        };
    }

    /** @param {string} chatId */
    #subjectOf(chatId) {
        return `${this.#options.prefix}.${encodeClaim(chatId)}`;
    }

    /** @param {string} chatId @param {Question} question */
    #answerSubject(chatId, { id }) {
        return `${this.#subjectOf(chatId)}.answer.${id}`;
    }

    get #waitMs() {
        return this.#options.waitMs ?? WAIT_MS;
    }

    // A node can evict an answer before its question. The application may have saved that answer.
    /** @param {string} chatId @param {Turn} turn */
    async #isAnswerLost(chatId, { question, ageMs }) {
        if (ageMs <= this.#waitMs) return false;
        return ["waiting", "incomplete"].includes(await readState(this.#natter, this.#answerSubject(chatId, question)));
    }

    // Lets the current answer go on without this tab.
    /** @param {string} chatId */
    #leave(chatId) {
        const turn = this.#turns.get(chatId);
        if (turn) turn.state = "left";
        this.#turns.delete(chatId);
    }

    // Returns the answer as a stream, which subscribes when it is first read.
    /** @param {string} chatId @param {Turn} turn @param {AbortSignal | undefined} abortSignal */
    #show(chatId, turn, abortSignal) {
        const { question, ageMs } = turn;
        const subject = this.#answerSubject(chatId, question);
        const canceller = new AbortController();
        const chunks = readChunks(this.#natter, subject, this.#waitMs - ageMs, canceller.signal);
        turn.state = "shown";
        this.#turns.set(chatId, turn);

        // useChat() also aborts when its component unmounts. That ends follow() in the same task.
        abortSignal?.addEventListener("abort", () =>
            queueMicrotask(() => {
                if (turn.state !== "shown") return;
                turn.state = "failed";
                stopAnswer(this.#natter, subject).catch(console.error);
            }),
        );

        /** @type {UnderlyingDefaultSource<UIMessageChunk>} */
        const source = {
            async pull(controller) {
                const { done, value: chunk } = await chunks.next().catch((error) => {
                    if (!abortSignal?.aborted) turn.state = "failed";
                    throw error;
                });
                if (done) return controller.close();
                if (chunk.type === "error") turn.state = "failed";
                if (chunk.type !== "start") return controller.enqueue(chunk);
                // All tabs must use the same id for the message, and a continued one has its id already.
                const messageId = continuedMessage(question.messages) ? undefined : (chunk.messageId ?? question.id);
                controller.enqueue({ ...chunk, messageId });
            },
            cancel() {
                canceller.abort();
                chunks.return(undefined);
            },
        };
        return new ReadableStream(source, { highWaterMark: 0 }); // an error would discard the queued chunks
    }
}

// Tabs that ask for a continuation at different nodes at once make several jobs. A node ignores a claim if it has one
// already, and confirms it when the other nodes have it. So all workers read the same claims, and the lowest wins.
/** @param {Client} natter @param {string} subject */
async function claimAnswer(natter, subject) {
    const own = newId();
    try {
        await natter.publish(`${subject}.claim`, own, { id: "claim" });
        const { messages } = await natter.history(`${subject}.claim`);
        const [lowest = own] = messages.map(({ data }) => data).sort();
        return lowest === own;
    } catch (error) {
        console.error(error);
        return true; // this is usually the only job
    }
}

/** @type {typeof Api.serveChats<UIMessage>} */
export function serveChats(natter, options, answer) {
    checkOptions("serveChats", options, ["prefix", "queue", "onlive", "onrefused"]);
    const { prefix: pattern, ...subscribing } = options;
    if (!pattern || !options.queue) throw new TypeError("serveChats() needs the options prefix and queue");
    return natter.subscribe(`${pattern}.*.ask`, subscribing, async (job) => {
        try {
            /** @type {Question} */
            const { id, messages, trigger, body, metadata } = JSON.parse(job.data);
            if (typeof id !== "string" || !ID_PATTERN.test(id) || !Array.isArray(messages))
                throw new TypeError(`the message to ${job.subject} is not a question of NatterChatTransport`);
            // Only the job's subject decides where the answer goes, because the node has checked that.
            const tokens = job.subject.split(".");
            const [prefix, chatId] = [tokens.slice(0, -2).join("."), tokens[tokens.length - 2]];
            const subject = `${prefix}.${chatId}.answer.${id}`;
            if (continuedMessage(messages) && !(await claimAnswer(natter, subject))) return;
            await streamAnswer(natter, subject, (abortSignal) =>
                answer({ prefix, chatId, messages, trigger, body, metadata, abortSignal }),
            );
        } finally {
            await natter.reply(job);
        }
    });
}
