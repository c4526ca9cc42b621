// relay: talks NATS to a node, through POST /relay of the lookup daemon.

import { open } from "./api.js";

const NATS_JWT_START = "eyJ0eXAiOiJKV1QiLCJhbGciOiJlZDI1NTE5"; // {"typ":"JWT","alg":"ed25519

const lengthOf = (text) => new TextEncoder().encode(text).length;

export function connectOperation({ user, password, token }) {
    const secret = token.trim();
    const login =
        user !== ""
            ? { user, pass: password }
            : { [secret.startsWith(NATS_JWT_START) ? "jwt" : "auth_token"]: secret || undefined };
    return `CONNECT ${JSON.stringify({ name: "natter-lookupd", verbose: false, headers: true, no_responders: true, ...login })}\r\n`;
}

export const newInbox = () => `_INBOX.${crypto.getRandomValues(new Uint32Array(4)).join("")}.1`;

// <headers> are pairs. <subject> has no blanks.
export function publishOperation(subject, headers, payload, reply) {
    const names = reply === undefined ? subject : `${subject} ${reply}`;
    if (headers.length === 0) return `PUB ${names} ${lengthOf(payload)}\r\n${payload}\r\n`;
    const block = `NATS/1.0\r\n${headers.map(([name, value]) => `${name}: ${value}\r\n`).join("")}\r\n`;
    return `HPUB ${names} ${lengthOf(block)} ${lengthOf(block + payload)}\r\n${block}${payload}\r\n`;
}

// Null if the bytes are no UTF-8, or have control characters. A payload that is cut may end within a character.
function textOf(bytes, isCut) {
    try {
        const text = new TextDecoder("utf-8", { fatal: true }).decode(bytes, { stream: isCut });
        return /[^\P{Cc}\t\r\n]/u.test(text) ? null : text;
    } catch {
        return null;
    }
}

const hexOf = (bytes) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(" ");

// The daemon cuts long messages, so <base64> may have fewer bytes than <line> says.
function readMessage({ line, base64 = "" }) {
    const [operation, subject, , ...rest] = line.split(/ +/);
    const length = Number(rest.pop());
    const headerLength = operation === "HMSG" ? Number(rest.pop()) : 0;
    const bytes = Uint8Array.from(atob(base64), (character) => character.charCodeAt(0));
    const [version, ...fields] = new TextDecoder().decode(bytes.subarray(0, headerLength)).split("\r\n");
    const body = bytes.subarray(headerLength);
    const text = textOf(body, length > bytes.length);
    return {
        subject,
        reply: rest[0],
        status: version.split(" ")[1],
        headers: fields.map((field) => /^([^:]+):\s*(.*)$/s.exec(field)?.slice(1)).filter(Boolean),
        body,
        payload: text ?? hexOf(body), // for display
        isBinary: text === null,
        size: length - headerLength,
        truncated: length > bytes.length,
        at: new Date(),
    };
}

// Yields { node, cid } first, then { line: 'PONG' } when the node has accepted <operations>, { message } and
// { dropped }. A listener gets another PONG each second. Throws when the connection ends, and at -ERR, whose text is
// then the error's <refusal>. Leaving the loop disconnects.
//
// <query> has the parameters of /relay. With <isLenient>, it continues after the node has refused a message.
/** @type {(operations: string, options?: Record<string, any>) => AsyncGenerator<any>} */
export async function* relay(operations, { signal, isLenient = false, ...query } = {}) {
    const response = await open(`relay?${new URLSearchParams(query)}`, {
        method: "POST",
        body: operations,
        signal,
    });
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    try {
        for (let text = ""; ;) {
            const { value, done } = await reader.read();
            if (done) throw new Error("The lookup daemon has closed the connection.");
            const lines = (text + value).split("\n");
            text = lines.pop();
            for (const event of lines.map((line) => JSON.parse(line))) {
                const refusal = /^-ERR '(.*)'/.exec(event.line ?? "")?.[1];
                if (refusal !== undefined && !(isLenient && refusal.startsWith("Permissions")))
                    throw Object.assign(new Error(`The node answered “${refusal}”.`), { refusal });
                if (event.closed !== undefined)
                    throw new Error(`${event.closed[0].toUpperCase()}${event.closed.slice(1)}.`);
                yield /^H?MSG /.test(event.line ?? "") ? { message: readMessage(event) } : event;
            }
        }
    } finally {
        reader.cancel().catch(() => {});
    }
}
