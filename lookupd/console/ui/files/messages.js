// messages: listens to a subject, publishes a message and sends a request, with the user's own credentials.
// Credentials stay in the memory of this page.

import { GLOBAL_ACCOUNT } from "./accounts.js";
import { explain, get } from "./api.js";
import { cluster, redraw } from "./cluster.js";
import { h } from "./dom.js";
import { plural, size, timeOfDay, whole } from "./format.js";
import { showAccount } from "./names.js";
import { addressOf, errorLine, icon, note } from "./parts.js";
import { connectOperation, publishOperation, relay } from "./relay.js";

const SHOWN_MAX = 200;
const TIMEOUT_S = 5; // for a reply
const credentials = { user: "", password: "", token: "" };
let needsLogin = false; // a node has refused one

const nameOf = (node) => cluster.nodes.find(({ id }) => id === node)?.name ?? "a node";
const headerOf = (message, wanted) => message.headers.find(([name]) => name === wanted)?.[1];

const field = (label, value, oninput, properties = {}) =>
    h(
        "label",
        { class: "field" },
        h("span", {}, label),
        h(properties.rows ? "textarea" : "input", {
            value,
            autocomplete: "off",
            spellcheck: "false",
            oninput: (event) => oninput(event.target.value),
            ...properties,
        }),
    );

const isRefusedLogin = (error) => /^(User )?(Authorization|Authentication)/.test(error.message);

function explainFailure(error) {
    needsLogin ||= isRefusedLogin(error);
    if (isRefusedLogin(error))
        return `The node rejected the credentials (${error.message}). Enter a client’s user and password, or a token or bearer JWT, under “Credentials”.`;
    return explain(error).replace(/^./, (first) => first.toUpperCase());
}

// --- listening

let listening = null; // { subject, node, account, messages, count, dropped, error, isOver, abort }

// The credentials decide about the account, and only the node knows how.
async function findAccount(mine, node, cid) {
    const answer = await get(`clients?${new URLSearchParams({ node, cid })}`).catch(() => null);
    mine.account = answer?.clients[0]?.account;
    if (mine.account === undefined && !mine.isOver) setTimeout(findAccount, 3000, mine, node, cid);
    redraw();
}

async function listen(subject) {
    stopListening();
    const mine = { subject, messages: [], count: 0, dropped: 0, error: null, abort: new AbortController() };
    listening = mine;
    redraw();
    try {
        let client;
        for await (const event of relay(connectOperation(credentials), {
            listen: subject,
            signal: mine.abort.signal,
        })) {
            client ??= event;
            if (event.line === "PONG") {
                mine.node = nameOf(client.node);
                findAccount(mine, client.node, client.cid);
            }
            if (event.message)
                mine.messages = [{ ...event.message, number: ++mine.count }, ...mine.messages].slice(0, SHOWN_MAX);
            mine.dropped += event.dropped ?? 0;
            redraw();
        }
    } catch (error) {
        if (!mine.abort.signal.aborted) mine.error = explainFailure(error);
    }
    mine.isOver = true;
    redraw();
}

// Stops, unless it listens to the subject <kept>.
export function stopListening(kept) {
    if (listening === null || listening.subject === kept) return;
    listening.abort.abort();
    listening.isOver = true;
}

function payload(message) {
    const deleted = headerOf(message, "Nats-Last-Value-Deleted");
    return message.payload === "" ? h("em", {}, deleted ? `value deleted: ${deleted}` : "empty") : message.payload;
}

function messageRow(message) {
    return h(
        "li",
        { key: message.number },
        h(
            "div",
            {},
            h("strong", {}, h("bdi", {}, message.subject)),
            h(
                "span",
                { class: "muted" },
                `${timeOfDay(message.at)} · ${size(message.size)}${message.reply ? " · expects a reply" : ""}`,
            ),
        ),
        message.headers?.length > 0 &&
            h(
                "div",
                { class: "headers muted" },
                message.headers.map(([name, value]) => h("div", {}, h("bdi", {}, name), ": ", h("bdi", {}, value))),
            ),
        h("pre", {}, payload(message), message.truncated && "…"),
    );
}

const otherAccount = (mine, account) =>
    h(
        "p",
        { class: "error caution", role: "status" },
        icon("warning"),
        h(
            "span",
            {},
            "You are listening in the account ",
            h("a", { href: addressOf("subjects", mine.subject, { account: mine.account }) }, showAccount(mine.account)),
            ". To see the messages of ",
            showAccount(account),
            ", enter one of its users under “Credentials”, and press Enter.",
        ),
    );

function listenPanel(subject, account) {
    const mine = listening?.subject === subject ? listening : null;
    const isOn = mine !== null && !mine.isOver;
    return h(
        "section",
        { class: "card listen" },
        h(
            "h2",
            {},
            "Listen",
            h(
                "button",
                { type: "button", onclick: () => (isOn ? (stopListening(), redraw()) : listen(subject)) },
                isOn ? "Stop" : "Start",
            ),
        ),
        mine?.error && errorLine(mine.error),
        isOn && mine.account !== undefined && mine.account !== account && otherAccount(mine, account),
        isOn && mine.count === 0 && note(mine.node ? `Waiting for messages at ${mine.node}…` : "Connecting to a node…"),
        mine?.count > 0 &&
            h(
                "p",
                { class: "muted" },
                plural(mine.count, "message"),
                mine.dropped > 0 && `, and at least ${whole(mine.dropped)} more that came too fast to show`,
            ),
        mine?.count > 0 &&
            h("ol", { class: "messages", "aria-label": "Messages", tabindex: "0" }, mine.messages.map(messageRow)),
    );
}

// --- publishing and requests

const draft = { subject: "", payload: "", headers: "", chosen: null };
let result = null; // { text, error, reply }, each optional

// "Name: value" in each line. Null if a line is something else.
function readHeaders(text) {
    const pairs = text
        .split("\n")
        .filter((line) => line.trim() !== "")
        .map((line) => /^\s*([\w!#$%&'*+.^`|~-]+):(.*)$/.exec(line));
    return pairs.includes(null) ? null : pairs.map(([, name, value]) => [name, value.trim()]);
}

const draftOperation = (reply) => publishOperation(draft.subject, readHeaders(draft.headers), draft.payload, reply);

async function publish() {
    let node;
    for await (const event of relay(connectOperation(credentials) + draftOperation())) {
        node ??= event.node;
        if (event.line === "PONG") return { text: `Published at ${nameOf(node)}.` };
    }
}

function describeReply(reply, node) {
    if (reply.status === "503")
        return { error: "No responders: nobody subscribes to this subject in the account of your credentials." };
    const [code, text] = [headerOf(reply, "Nats-Service-Error-Code"), headerOf(reply, "Nats-Service-Error")];
    const error =
        code === undefined && text === undefined
            ? undefined
            : `The service reports an error: ${[code, text].filter(Boolean).join(" ")}`;
    return { text: `The reply arrived at ${nameOf(node)}.`, error, reply: { ...reply, subject: "Reply" } };
}

async function request() {
    const inbox = `_INBOX.${crypto.getRandomValues(new Uint32Array(4)).join("")}.1`;
    const timeout = new AbortController();
    let node;
    try {
        for await (const event of relay(`${connectOperation(credentials)}SUB ${inbox} 1\r\n${draftOperation(inbox)}`, {
            signal: timeout.signal,
        })) {
            node ??= event.node;
            if (event.line === "PONG") setTimeout(() => timeout.abort(), TIMEOUT_S * 1000);
            if (event.message) return describeReply(event.message, node);
        }
    } catch (error) {
        if (!timeout.signal.aborted) throw error;
    }
    return { error: `Timeout: no reply within ${TIMEOUT_S} s, although the subject has subscribers.` };
}

// <action> is publish or request.
async function send(action) {
    const mine = { text: action === request ? "Waiting for the reply…" : "Sending…" };
    result = mine;
    redraw();
    try {
        Object.assign(mine, await action());
    } catch (error) {
        mine.error = explainFailure(error);
    }
    redraw();
}

const hasWildcard = (subject) => /(^|\.)(\*|>)(\.|$)/.test(subject);

function publishPanel(subject) {
    if (draft.chosen !== subject) {
        Object.assign(draft, {
            chosen: subject,
            subject: hasWildcard(subject) ? subject.replace(/(^|\.)>$/, "$1") : subject,
        });
        result = null;
    }
    const hasWrongHeaders = readHeaders(draft.headers) === null;
    const isWrong =
        draft.subject.split(".").includes("") ||
        /\s/.test(draft.subject) ||
        hasWildcard(draft.subject) ||
        hasWrongHeaders;
    return h(
        "form",
        {
            class: "card publish",
            onsubmit: (event) => {
                event.preventDefault();
                send(publish);
            },
        },
        h("h2", {}, "Send a message"),
        field("Subject", draft.subject, (value) => {
            draft.subject = value;
            redraw();
        }),
        field(
            "Headers",
            draft.headers,
            (value) => {
                draft.headers = value;
                redraw();
            },
            { rows: 1, placeholder: "Name: value", "aria-invalid": String(hasWrongHeaders) },
        ),
        field(
            "Payload",
            draft.payload,
            (value) => {
                draft.payload = value;
            },
            { rows: 3 },
        ),
        h(
            "div",
            { class: "buttons" },
            h("button", { type: "submit", class: "primary", disabled: isWrong }, "Publish"),
            h("button", { type: "button", disabled: isWrong, onclick: () => send(request) }, "Request"),
            h(
                "p",
                { class: result?.error ? "error" : "muted", role: "status" },
                h("bdi", {}, result?.error ?? result?.text),
            ),
        ),
        result?.reply && h("ol", { class: "messages", "aria-label": "Reply", tabindex: "0" }, messageRow(result.reply)),
    );
}

// Other accounts than the global one usually need a login.
const credentialsPanel = (subject, account) =>
    h(
        "details",
        { class: "card credentials", open: needsLogin || account !== GLOBAL_ACCOUNT },
        h(
            "summary",
            {},
            "Credentials",
            h("bdi", { class: "muted" }, credentials.user || (credentials.token ? "token" : "none")),
        ),
        h(
            "form",
            {
                onsubmit: (event) => event.preventDefault(),
                onkeydown: (event) => {
                    if (event.key === "Enter") listen(subject);
                },
            },
            h(
                "p",
                { class: "muted" },
                "Enter a client’s credentials, and press Enter to listen. They are discarded when you close this tab.",
            ),
            h(
                "div",
                { class: "fields" },
                field("User", credentials.user, (value) => {
                    credentials.user = value;
                    redraw();
                }),
                field(
                    "Password",
                    credentials.password,
                    (value) => {
                        credentials.password = value;
                    },
                    { type: "password" },
                ),
                field(
                    "or token",
                    credentials.token,
                    (value) => {
                        credentials.token = value;
                        redraw();
                    },
                    { type: "password" },
                ),
            ),
        ),
    );

export const messagePanels = (subject, account) => [
    credentialsPanel(subject, account),
    listenPanel(subject, account),
    publishPanel(subject),
];
