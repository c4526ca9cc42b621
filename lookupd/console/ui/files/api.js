// api: requests to the lookup daemon that serves this page. docs/reference/lookupd-api.md describes them.
//
// The browser adds the login, and asks for it when the daemon wants one.

import { learnNames } from "./names.js";

// Browsers refuse requests to addresses that contain a login, as the page's own may.
const ROOT = Object.assign(new URL("../", document.baseURI), { username: "", password: "" });
const TIMEOUT_MS = 10_000;

export class ApiError extends Error {
    constructor(status, message, text) {
        super(message);
        this.text = text; // human-readable; not all errors have one
        this.status = status; // 0: no answer
    }
}

const urlOf = (path) => new URL(path, ROOT);

async function readError(response) {
    const body = await response.text();
    try {
        const { message, text } = JSON.parse(body);
        return new ApiError(response.status, message, text);
    } catch {
        return new ApiError(response.status, body.trim() || response.statusText);
    }
}

let afterPost = () => {};

export function onPost(callback) {
    afterPost = callback;
}

// Returns the response once its head has arrived. Throws an ApiError for a status that is not 2xx.
export async function open(path, { method = "GET", headers, body, signal } = {}) {
    let response;
    try {
        response = await fetch(urlOf(path), { method, headers, body, signal, cache: "no-store" });
    } catch (error) {
        throw new ApiError(0, error.message);
    }
    if (!response.ok) throw await readError(response);
    if (method === "POST") afterPost();
    return response;
}

export async function get(path, timeoutMs = TIMEOUT_MS) {
    const response = await open(path, { signal: AbortSignal.timeout(timeoutMs) });
    try {
        return learnNames(await response.json());
    } catch (error) {
        throw new ApiError(0, error.message);
    }
}

// Like get(), but the member <list> has the items of all pages, up to <max>. <path> must have the parameter "limit".
export async function getAll(path, list, max = Infinity) {
    const first = await get(path);
    while (first[list].length < Math.min(first.total, max)) {
        const next = await get(`${path}&offset=${first[list].length}`);
        if (next[list].length === 0) break;
        first[list].push(...next[list]);
    }
    return first;
}

// The daemon may wait for other nodes, and the browser for a password: no time limit.
export async function post(path) {
    return (await open(path, { method: "POST" })).json();
}

// Replaces the login that the browser remembers by one that counts as none. fetch() cannot do that.
export const logOut = () =>
    new Promise((resolve, reject) => {
        const request = new XMLHttpRequest();
        request.open("GET", urlOf("logout"), true, "logged-out", "-");
        request.onloadend = () =>
            request.status === 200 ? resolve() : reject(new ApiError(request.status, "NOT_LOGGED_OUT"));
        request.send();
    });

const TEXTS = {
    NOT_LOGGED_OUT: "The browser has kept your login. Close it to log out.",
    LOGIN_REQUIRED: "Login required. Try again, and log in as a user of the lookup daemon.",
    WRONG_CREDENTIALS: "The name or the password is wrong.",
    NOT_AN_OPERATOR: "Your user is read-only. This needs an operator.",
    NO_USERS:
        "The lookup daemon has no users, so nobody may change anything. Add an operator to “http.users” in its configuration.",
    FOREIGN_ORIGIN: "The request was rejected as cross-origin.",
    TOO_MANY_FAILED_LOGINS: "Too many wrong passwords. Try again in a few seconds.",
    NODE_NOT_FOUND: "This node is no longer registered.",
    NODE_DID_NOT_ANSWER: "The node did not respond in time.",
    TOO_MANY_REQUESTS: "The lookup daemon has too many pending requests. Try again in a moment.",
    TOO_MANY_CONNECTIONS: "The lookup daemon has too many connections. Try again in a moment.",
    TOO_MANY_READERS: "The lookup daemon has too many listeners. Try again in a moment.",
    OUT_OF_MEMORY: "The lookup daemon is out of memory.",
    NO_NODES: "No node accepts clients.",
    SUBJECT_NOT_FOUND: "Nobody subscribes to this subject.",
    ANSWER_TOO_LARGE: "The answer is too large. Narrow the search.",
    BODY_TOO_LARGE: "The message is too large for the web UI. Send it with “natter pub”.",
    HEAD_TOO_LARGE: "The address or the search is too long.",
};

// Returns a sentence, also for a code that this page does not know, and for the error page of a proxy.
export function explain({ status, message, text }) {
    if (status === 0) return "The lookup daemon does not respond.";
    if (TEXTS[message] ?? text) return TEXTS[message] ?? text;
    const words = message.toLowerCase().replaceAll("_", " ");
    const [, fault, name] = /^(invalid|missing) arg (.+)/.exec(words) ?? [];
    if (fault) return `The value for “${name}” is ${fault}. Check the search and the address.`;
    if (/^[A-Z_]+$/.test(message)) return `The lookup daemon has refused the request: ${words}.`;
    return status === undefined ? message : `The request has failed with the HTTP status ${status}.`;
}
