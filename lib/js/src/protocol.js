// protocol: reads and writes the subjects, headers and messages of the NATS protocol.

/** @import { Message, Payload } from "../natter.js" */
/** @typedef {Record<string, string | number | bigint>} Fields */

const SUBJECT_BYTES_MAX = 3000; // with an id, it fits into the default max_control_line

export const NOTICE_SUBJECT = "$SYS.CATCH_UP";
const ID_PREFIX = `${NOTICE_SUBJECT}.`; // of the reply subject
const AGE_HEADER = "Nats-Last-Value-Age";
export const DELETED_HEADER = "Nats-Last-Value-Deleted";
export const ID_HEADER = "Nats-Msg-Id";
export const SENDER_HEADER = "Nats-Sender";

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** @type {(data?: Payload) => Uint8Array} */
export const bytesOf = (data) => (data instanceof Uint8Array ? data : encoder.encode(data ?? ""));

/** @param {Uint8Array[]} parts */
export function join(parts) {
    const all = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0));
    let at = 0;
    for (const part of parts) {
        all.set(part, at);
        at += part.length;
    }
    return all;
}

// Any other subject would break its line, and with that the connection. The node checks the rest.
/** @param {string} subject */
export const fitsLine = (subject) => /^[^\0- ]+$/.test(subject) && bytesOf(subject).length <= SUBJECT_BYTES_MAX;

// Escapes a name as nodes do when they insert a claim into a permission. The result is one token without wildcards.
/** @param {string | number} claim */
export function encodeClaim(claim) {
    const escape = (/** @type {string} */ character) => character.charCodeAt(0).toString(16).padStart(2, "0");
    return `${claim}`.replace(/[^\w@\-\x80-\uffff]/g, (character) => `~${escape(character).toUpperCase()}`);
}

// The node renders a message once for all clients that use the same sid. So the sid is a hash of the pattern (FNV-1a).
/** @param {string} pattern */
export function sidOf(pattern) {
    const hash = bytesOf(pattern).reduce((sum, byte) => Math.imul(sum ^ byte, 16777619), 2166136261);
    return (hash >>> 12).toString(36);
}

/** @param {Fields | undefined} headers */
export function writeHeaders(headers) {
    const lines = Object.entries(headers ?? {}).map(([name, value]) => `${name}: ${value}\r\n`);
    if (!lines.every((line) => /^[!-9;-~]+: [^\r\n]*\r\n$/.test(line))) throw new TypeError("invalid header");
    return bytesOf(lines.length === 0 ? "" : `NATS/1.0\r\n${lines.join("")}\r\n`);
}

// Ids need not be secret, because those of different end users never collide.
export const newId = () => [0, 1].map(() => Math.floor(Math.random() * 2 ** 52).toString(36)).join("");

// Ignores the case of the name, as the node does, because a proxy may change it in a POST.
/** @type {(pairs: [string, unknown][], name: string) => unknown} */
export const findHeader = (pairs, name) => pairs.find(([each]) => each.toLowerCase() === name.toLowerCase())?.[1];

/** @param {Fields | undefined} headers */
const hasId = (headers) => findHeader(Object.entries(headers ?? {}), ID_HEADER) !== undefined;

// Adds an id, unless there is one, or the headers would exceed <room>. The node refuses a retry without an id.
/** @param {Fields | undefined} headers @param {number} room */
export function writeHeadersWithId(headers, room) {
    const head = hasId(headers) ? undefined : writeHeaders({ ...headers, [ID_HEADER]: newId() });
    return head && head.length <= room ? head : writeHeaders(headers);
}

// A text that differs for different payloads.
/** @param {Message} message */
export const contentOf = ({ data, bytes }) => (data.includes("\ufffd") ? bytes.join() : data);

// Returns the place after the next LF, or one beyond the end. For short lines, this is faster than indexOf().
/** @param {Uint8Array} input @param {number} at */
export function skipLine(input, at) {
    while (at < input.length && input[at] !== 10) at++;
    return at + 1;
}

// Splits a line at its blanks. Most words are those of the line <before>, and comparing is faster than decoding.
/** @param {Uint8Array} input @param {number} start @param {number} end @param {string[]} before */
export function readWords(input, start, end, before) {
    /** @type {string[]} */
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

/** @param {Message} message @param {[string, string][]} pairs */
export function addHeaders(message, pairs) {
    const { [AGE_HEADER]: age, ...headers } = Object.fromEntries(pairs);
    const headerList = pairs.filter(([name]) => name !== AGE_HEADER);
    return Object.assign(message, { headers, headerList, stored: age !== undefined, ageMs: Number(age ?? 0) });
}

/** @type {(subject: string, bytes: Uint8Array, reply?: string, id?: string) => Message} */
export function newMessage(subject, bytes, reply, id) {
    const data = decoder.decode(bytes);
    return { subject, data, bytes, headers: {}, headerList: [], reply, id, stored: false, ageMs: 0 };
}

// Takes the words of "MSG subject sid [reply] size", or of "HMSG subject sid [reply] header-size size", and the place
// of the payload in <input>.
/** @param {string[]} words @param {Uint8Array} input @param {number} start @param {number} end */
export function readMessage(words, input, start, end) {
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
