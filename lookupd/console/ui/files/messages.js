// messages: listens to a subject, publishes a message and sends a request, with the user's own credentials.
// Credentials stay in the memory of this page.

import { GLOBAL_ACCOUNT } from "./accounts.js";
import { addressOf, parameter, setParameters } from "./address.js";
import { ApiError, explain, get } from "./api.js";
import { cluster, fullName, hasSeveralClusters, redraw } from "./cluster.js";
import { h } from "./dom.js";
import { duration, lossText, plural, size, timeOfDay, whole } from "./format.js";
import { accountText, showAccount } from "./names.js";
import { caution, confirm, errorLine, icon, note, once, selectField } from "./parts.js";
import { connectOperation, newInbox, publishOperation, relay } from "./relay.js";
import { summaryOf, traceMessage, traceTree } from "./trace.js";

const SHOWN_MAX = 200;
const TIMEOUT_S = 5; // for a reply
const credentials = { user: "", password: "", token: "" };
let needsLogin = false; // a node has refused one

const nameOf = (node) => fullName(cluster.nodes.find(({ id }) => id === node) ?? { name: "a node" });

// Messages do not pass between the clusters of a daemon, so the user chooses one.
const chosenCluster = () => parameter("cluster") || (hasSeveralClusters() ? cluster.nodes[0].cluster : "");
const currentSender = () => ({ login: connectOperation(credentials), cluster: chosenCluster() });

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

const isRefusedLogin = (error) => /^(User )?(Authorization|Authentication)/.test(error.refusal);
const isRefusal = (error) =>
    isRefusedLogin(error) || /^Permissions/.test(error.refusal) || (error.status >= 400 && error.status < 500);

function explainFailure(error) {
    needsLogin ||= isRefusedLogin(error);
    if (isRefusedLogin(error))
        return `The node rejected the credentials (${error.refusal}). Enter a client’s user and password, or a token or bearer JWT, under “Credentials”.`;
    // Every refused message is a "Permissions Violation", because client libraries survive that error.
    const [, reason, text] = /^Permissions [^"]*"\S*", dropped \((\w+)\): (.*)/.exec(error.refusal) ?? [];
    if (reason === "work_queue_full")
        return "A work queue is full, and has refused the message. Any other subscribers still receive it.";
    if (reason !== undefined) return `The node has refused the message (${reason}): ${text}.`;
    if (/^Permissions[^"]*"_INBOX\.\d+\.1"/.test(error.refusal))
        return `Nothing was sent, because these credentials may not use an inbox for the answer. ${error.message}`;
    if (/^Permissions/.test(error.refusal)) return `These credentials do not allow it. ${error.message}`;
    if (error instanceof ApiError) return explain(error);
    return error instanceof TypeError ? "The connection to the lookup daemon broke." : error.message;
}

// The credentials decide about the account, and only the node knows how. Undefined if it does not answer.
const readClient = async ({ node, cid }) =>
    (await get(`clients?${new URLSearchParams({ node, cid })}`).catch(() => null))?.clients[0];

// --- listening

const RETRY_MS = 1000;
const CLIENT_POLL_MS = 3000;

// { subject, scope, node, account, connections, rows, count, heardAt, error, gap, isOver, abort }. <scope> is that of
// the view, and <account> that of the credentials. <count> includes the messages that the daemon has dropped. A row is
// a message, or a gap: the time { from, to } without a connection.
let listening = null;

// Whether this client is, or was, the listener of this page.
export const isListener = (node, cid) => listening?.connections.some((one) => one.node === node && one.cid === cid);

function addRow(mine, row) {
    mine.rows = [row, ...mine.rows].slice(0, SHOWN_MAX);
}

// Learns the account, and how many messages a slow_subscribers rule of the node has dropped.
async function followConnection(mine, connection) {
    const client = await readClient(connection);
    mine.account = client?.account ?? mine.account;
    connection.dropped = client?.dropped_msgs ?? connection.dropped;
    if (!mine.isOver && connection === mine.connections.at(-1))
        setTimeout(followConnection, CLIENT_POLL_MS, mine, connection);
    redraw();
}

// Throws when the connection ends.
async function receive(mine, { login, cluster }) {
    let connection;
    for await (const event of relay(login, { cluster, listen: mine.subject, signal: mine.abort.signal })) {
        connection ??= { ...event, dropped: 0 };
        if (event.line === "PONG" && connection !== mine.connections.at(-1)) {
            if (mine.gap) mine.gap.to = new Date();
            Object.assign(mine, { node: connection.node, gap: null, error: null });
            mine.connections.push(connection);
            followConnection(mine, connection);
        }
        if (event.line === "PONG") mine.heardAt = new Date();
        if (event.message) addRow(mine, { ...event.message, number: ++mine.count });
        mine.count += event.dropped ?? 0;
        redraw();
    }
}

// Once it has been connected, it reconnects until the user stops it, or it is refused.
async function listen(subject, scope) {
    stopListening();
    const mine = { subject, scope, connections: [], rows: [], count: 0, gap: null, abort: new AbortController() };
    const sender = currentSender();
    listening = mine;
    redraw();
    while (!mine.isOver) {
        const error = await receive(mine, sender).catch((failure) => failure);
        if (mine.isOver) return;
        mine.error = explainFailure(error);
        mine.isOver = mine.node === undefined || isRefusal(error);
        if (!mine.isOver && mine.gap === null) addRow(mine, (mine.gap = { from: mine.heardAt }));
        redraw();
        await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
}

export function stopListening() {
    if (listening === null) return;
    listening.abort.abort();
    listening.isOver = true;
}

function payload(message) {
    const deleted = headerOf(message, "Nats-Last-Value-Deleted");
    return message.payload === "" ? h("em", {}, deleted ? `value deleted: ${deleted}` : "empty") : message.payload;
}

function messageRow(message) {
    const ageMs = headerOf(message, "Nats-Last-Value-Age");
    const facts = [
        timeOfDay(message.at),
        ageMs !== undefined && `stored ${duration(ageMs / 1000)} earlier`,
        size(message.size),
        message.isBinary && "binary, in hex",
        message.reply && "expects a reply",
    ];
    return h(
        "li",
        { key: message.number },
        h(
            "div",
            {},
            h("strong", {}, h("bdi", {}, message.subject)),
            h("span", { class: "muted" }, facts.filter(Boolean).join(" · ")),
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

const gapRow = ({ from, to }) =>
    h(
        "li",
        { key: `gap ${from.getTime()}`, class: "gap" },
        caution(
            `Interrupted ${to ? `from ${timeOfDay(from)} to ${timeOfDay(to)}` : `since ${timeOfDay(from)}`}. Messages of that time are missing.`,
        ),
    );

const otherAccount = (mine, account) =>
    h(
        "p",
        { class: "error caution", role: "status" },
        icon("warning"),
        h(
            "span",
            {},
            `You ${mine.isOver ? "were" : "are"} listening in the account `,
            h("a", { href: addressOf("subjects", mine.subject, { account: mine.account }) }, showAccount(mine.account)),
            ". To see the messages of ",
            showAccount(account),
            ", enter one of its users under “Credentials”, and press Enter.",
        ),
    );

function tally({ connections, rows, count, account }) {
    const total = connections.reduce((sum, { dropped }) => sum + dropped, count);
    const hidden = total - rows.filter((row) => !row.from).length;
    const rest = hidden > 0 ? `. ${whole(hidden)} of them came too fast or too long ago to be shown.` : "";
    return h("p", { class: "muted" }, `${plural(total, "message")}${inAccount(account)}${rest}`);
}

function listenPanel(subject, account, scope) {
    const mine = listening?.scope === scope ? listening : null;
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
                { type: "button", onclick: once(() => (isOn ? (stopListening(), redraw()) : listen(subject, scope))) },
                isOn ? "Stop" : "Start",
            ),
        ),
        mine?.error && errorLine(isOn ? `${mine.error} Reconnecting…` : mine.error),
        mine?.account !== undefined && mine.account !== account && otherAccount(mine, account),
        isOn &&
            mine.count === 0 &&
            !mine.gap &&
            note(mine.node ? `Waiting for messages at ${nameOf(mine.node)}…` : "Connecting to a node…"),
        mine?.count > 0 && tally(mine),
        mine?.rows.length > 0 &&
            h(
                "ol",
                { class: "messages", "aria-label": "Messages", tabindex: "0" },
                mine.rows.map((row) => (row.from ? gapRow(row) : messageRow(row))),
            ),
    );
}

// --- publishing and requests

const draft = { subject: "", payload: "", headers: "", chosen: null };
let result = null; // { text, error, reply, trace, isPending }, each optional

// "Name: value" in each line. Null if a line is something else.
function readHeaders(text) {
    const pairs = text
        .split("\n")
        .filter((line) => line.trim() !== "")
        .map((line) => /^\s*([\w!#$%&'*+.^`|~-]+):(.*)$/.exec(line));
    return pairs.includes(null) ? null : pairs.map(([, name, value]) => [name, value.trim()]);
}

// Logs in without sending anything, to learn which account would get the message. The node must also accept
// <operations>.
async function findTarget({ login, cluster }, operations) {
    let client;
    for await (const event of relay(login + operations, { cluster })) {
        client ??= event;
        if (event.line === "PONG") return (await readClient(client))?.account;
    }
}

const inAccount = (account) => (account === undefined ? "" : ` in the account ${accountText(account)}`);

// A node also confirms a duplicate and an outdated version, and the NATS protocol does not tell them apart.
const IGNORED_IF = new Map([
    ["nats-msg-id", "it has had this id in the last two minutes"],
    ["nats-version", "it is versioned, and has this version or a later one"],
]);

function describeConfirmation(headers, node, account) {
    const conditions = headers.flatMap(([name]) => IGNORED_IF.get(name.toLowerCase()) ?? []);
    const where = `${nameOf(node)}${inAccount(account)}`;
    if (conditions.length === 0) return `Published at ${where}.`;
    return `Confirmed by ${where}, but perhaps not delivered: a stored subject ignores the message if ${conditions.join(", or if ")}.`;
}

async function publish({ login, cluster }, { subject, headers, body }, account) {
    let node;
    for await (const event of relay(login + publishOperation(subject, headers, body), { cluster })) {
        node ??= event.node;
        if (event.line === "PONG") return { text: describeConfirmation(headers, node, account) };
    }
}

function describeReply(reply, node, account) {
    const loss = headerOf(reply, "Nats-Job-Lost");
    if (reply.status === "503" && loss !== undefined)
        return { error: `A work queue${inAccount(account)} has dropped the request: it ${lossText(loss)}.` };
    if (reply.status === "503")
        return { error: `No responders at ${nameOf(node)}${inAccount(account)}. Press Trace to see why.` };
    const [code, text] = [headerOf(reply, "Nats-Service-Error-Code"), headerOf(reply, "Nats-Service-Error")];
    const error =
        code === undefined && text === undefined
            ? undefined
            : `The service reports an error: ${[code, text].filter(Boolean).join(" ")}`;
    return {
        text: `The reply arrived at ${nameOf(node)}${inAccount(account)}.`,
        error,
        reply: { ...reply, subject: "Reply" },
    };
}

// The node takes the listener for a responder, and only a trace tells whether there is another.
async function reachesOnlyListener(sender, message) {
    if (listening === null || listening.isOver) return false;
    const trace = await traceMessage(sender, message, isListener).catch(() => null);
    return trace?.reached === 0 && trace.unknown === 0 && trace.verdict === undefined;
}

async function request(sender, message, account) {
    const [{ login, cluster }, { subject, headers, body }] = [sender, message];
    const isUnserved = await reachesOnlyListener(sender, message);
    const inbox = newInbox();
    const operations = `${login}SUB ${inbox} 1\r\n${publishOperation(subject, headers, body, inbox)}`;
    const timeout = new AbortController();
    let node;
    try {
        for await (const event of relay(operations, { cluster, signal: timeout.signal })) {
            node ??= event.node;
            if (event.line === "PONG" && isUnserved)
                return describeReply({ status: "503", headers: [] }, node, account);
            if (event.line === "PONG") setTimeout(() => timeout.abort(), TIMEOUT_S * 1000);
            if (event.message) return describeReply(event.message, node, account);
        }
    } catch (error) {
        if (!timeout.signal.aborted) throw error;
    }
    return {
        error: `Timeout: no reply within ${TIMEOUT_S} s${inAccount(account)}. A subscriber or a work queue has the request, unless the subject is stored and has neither.`,
    };
}

const confirmTarget = (target, shown) =>
    confirm({
        title: target === undefined ? "Send to an unknown account?" : `Send to the account ${accountText(target)}?`,
        text: "The credentials decide which account gets the message.",
        warning:
            target === undefined
                ? `The node does not say whether they belong to ${accountText(shown)}.`
                : `They belong to ${accountText(target)}, but you are looking at ${accountText(shown)}.`,
        action: "Send",
    });

// Without an answer from the daemon or the node, the fate of the message is unknown. Throws any other error.
function describeInterruption(error) {
    if (error instanceof ApiError || error.refusal !== undefined) throw error;
    return { error: `${explainFailure(error)} The message may or may not have been sent.` };
}

// <action> is publish or request. <shown> is the account that the user is looking at.
async function deliver(action, sender, message, shown) {
    // A request would be delivered even if the node refused the subscription to its inbox.
    const target = await findTarget(sender, action === request ? `SUB ${newInbox()} 1\r\n` : "");
    if (target !== shown && !(await confirmTarget(target, shown))) return { text: "Nothing was sent." };
    return action(sender, message, target).catch(describeInterruption);
}

async function dryRun(sender, message) {
    const trace = await traceMessage(sender, message, isListener);
    return { trace, text: summaryOf(trace) };
}

// <act> gets the sender and the message, and returns the result.
async function submit(text, act) {
    if (whyNotSend()) return;
    const mine = { text, isPending: true };
    const message = { subject: draft.subject.trim(), headers: readHeaders(draft.headers), body: draft.payload };
    result = mine;
    redraw();
    try {
        Object.assign(mine, await act(currentSender(), message));
    } catch (error) {
        mine.error = explainFailure(error);
    }
    Object.assign(mine, { isPending: false, at: new Date() });
    redraw();
}

const send = (action, shown) =>
    submit(action === request ? "Waiting for the reply…" : "Sending…", (sender, message) =>
        deliver(action, sender, message, shown),
    );

const hasWildcard = (subject) => /(^|\.)(\*|>)(\.|$)/.test(subject);

// The reason why the buttons are disabled, or null.
function whyNotSend() {
    const subject = draft.subject.trim();
    if (result?.isPending) return result.text;
    if (subject === "") return "Enter a subject.";
    if (/\s/.test(subject)) return "A subject cannot contain spaces.";
    if (hasWildcard(subject)) return "Replace the wildcards: a message needs a full subject.";
    if (subject.split(".").includes("")) return "Complete the subject: it needs a word on both sides of each dot.";
    return readHeaders(draft.headers) === null ? "Write each header as “Name: value”, on its own line." : null;
}

function publishPanel(subject, account, scope) {
    if (draft.chosen !== scope) {
        Object.assign(draft, {
            chosen: scope,
            subject: hasWildcard(subject) ? subject.replace(/(^|\.)>$/, "$1") : subject,
        });
        result = null;
    }
    const whyNot = whyNotSend();
    const button = (properties, text) =>
        h("button", { ...properties, "aria-disabled": whyNot && "true", "aria-describedby": "sending" }, text);
    return h(
        "form",
        {
            class: "card publish",
            onsubmit: (event) => {
                event.preventDefault();
                send(publish, account);
            },
        },
        h(
            "h2",
            {},
            "Send or trace a message",
            hasSeveralClusters() &&
                selectField({
                    label: "Cluster",
                    value: chosenCluster(),
                    options: [...new Set([...cluster.nodes.map((node) => node.cluster), chosenCluster()])].map(
                        (name) => [name, name],
                    ),
                    onchange: (name) => setParameters({ cluster: name }),
                }),
        ),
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
            { rows: 1, placeholder: "Name: value", "aria-invalid": String(readHeaders(draft.headers) === null) },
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
            button({ type: "submit", class: "primary", onclick: once() }, "Publish"),
            button({ type: "button", onclick: once(() => send(request, account)) }, "Request"),
            button({ type: "button", onclick: once(() => submit("Tracing…", dryRun)) }, "Trace"),
            result?.at && !whyNot && h("time", { class: "muted" }, timeOfDay(result.at)),
            h(
                "p",
                { id: "sending", class: result?.error && !whyNot ? "error" : "muted", role: "status" },
                h("bdi", {}, whyNot ?? result?.error ?? result?.text),
            ),
        ),
        result?.trace && traceTree(result.trace),
        result?.reply && h("ol", { class: "messages", "aria-label": "Reply", tabindex: "0" }, messageRow(result.reply)),
    );
}

// Other accounts than the global one usually need a login.
const credentialsPanel = (subject, account, scope) =>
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
                    if (event.key === "Enter") listen(subject, scope);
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

// A message belongs to the scope in which it was received or sent. The list of messages grows, so it comes last.
export function messagePanels(subject, account) {
    const scope = `${chosenCluster()} ${account} ${subject}`;
    if (listening?.scope !== scope) stopListening();
    return [credentialsPanel, publishPanel, listenPanel].map((panel) => panel(subject, account, scope));
}
