// history: pages of a history, and the duplicates in it.

import { ID_HEADER, SENDER_HEADER, addHeaders, bytesOf, contentOf, findHeader, newMessage } from "./protocol.js";
import { now } from "./time.js";

/** @import { Message, Page } from "../natter.js" */

const ID_MS = 120_000; // nodes remember the id of a message for this long
const ID_CHARACTERS_MAX = 1 << 20; // of the recent messages with ids, which a subscription remembers

// Two nodes can both accept the same id, for example in a partition. This finds the second copy. It also compares the
// content, because two end users may use the same id.
export class RecentMessages {
    /** @type {Map<string, number>} */
    #publishedAt = new Map(); // by subject, id, sender and content; the oldest first
    /** @type {MapIterator<string> | undefined} */
    #oldest; // an iterator of its keys. A new one would have to skip all deleted keys
    #characters = 0;

    /** @param {Message} message */
    isRepeated(message) {
        const { subject, headers, headerList, ageMs } = message;
        const id = findHeader(headerList, ID_HEADER);
        if (!id) return false;
        const key = [subject, id, headers[SENDER_HEADER], contentOf(message)].join("\n");
        const [at, before] = [now() - ageMs, this.#publishedAt.get(key)];
        if (before !== undefined && Math.abs(at - before) < ID_MS) return true;
        this.#publishedAt.set(key, at);
        if (before === undefined) this.#characters += key.length;
        while (this.#characters > ID_CHARACTERS_MAX) {
            const { value = "" } = (this.#oldest ??= this.#publishedAt.keys()).next();
            this.#publishedAt.delete(value);
            this.#characters -= value.length;
        }
        return false;
    }
}

// Takes the lines of GET /subscribe?before=.
/** @param {string} text */
export function readPage(text) {
    /** @type {Page} */
    const page = { messages: [], incomplete: false };
    const recent = new RecentMessages();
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
