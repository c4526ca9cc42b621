// trace: asks the nodes where a message would go, without delivering it, and draws their answers.
//
// Each server on the path reports one event: see "Message traces" in docs/reference/protocol.md. The reasons are the
// servers' own words. "natter trace" reads the same events.

import { nodeOf } from "./client.js";
import { h } from "./dom.js";
import { plural } from "./format.js";
import { showAccount } from "./names.js";
import { icon, linkToClient, linkToNode } from "./parts.js";
import { newInbox, publishOperation, relay } from "./relay.js";

/**
 * @typedef {Record<string, any>} Entry an item of "events" or "members"
 * @typedef {{ server: { id: string, name: string, ver: string }, events: Entry[], members?: Entry[], omitted?: number,
 *     request?: { header?: Record<string, string[]> }, verdict?: string }} TraceEvent
 * @typedef {{ mark?: keyof typeof MARKS, text: unknown, steps?: Step[] }} Step
 * @typedef {{ events: Map<string, TraceEvent>, isListener: (node: string, cid: number) => boolean }} Walk
 * @typedef {{ root: Step, reached: number, unknown: number, verdict?: string }} Trace
 */

const TIMEOUT_MS = 5000;
const KINDS = { client: 0, route: 1, gateway: 2, node: 3, leaf: 4 };
const MARKS = { reached: "ok", missed: "critical", unknown: "warning" };

// --- collecting the events

/** @type {(inbox: string, subject: string, headers: string[][], body: string) => string} */
const tracedOperations = (inbox, subject, headers, body) =>
    `SUB ${inbox} 1\r\n${publishOperation(subject, [["Nats-Trace-Dest", inbox], ["Nats-Trace-Only", "true"], ...headers], body)}`;

/**
 * An old server would deliver the message. So this traces one to its own inbox, and returns the id of the node.
 * @type {(login: string, cluster: string) => Promise<string>}
 */
async function findTracingNode(login, cluster) {
    const inbox = newInbox();
    let node = "";
    for await (const event of relay(login + tracedOperations(inbox, inbox, [], ""), { cluster })) {
        node ||= event.node;
        if (event.message?.size > 0) return node;
        if (event.message) break;
    }
    throw new Error("The server does not trace messages. That needs natter-node, or nats-server 2.11.");
}

/** @type {(entry: Entry) => string | undefined} */
const nextHop = (entry) => (entry.error ? undefined : entry.hop);

/** @type {(operations: string, node: string) => Promise<Map<string, TraceEvent>>} "" is the hop of the first server */
async function collectEvents(operations, node) {
    const events = new Map();
    const expected = new Set([""]);
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    try {
        for await (const { message } of relay(operations, { node, signal, isLenient: true })) {
            if (message === undefined) continue;
            /** @type {TraceEvent} */
            const event = JSON.parse(new TextDecoder().decode(message.body));
            const isFirst = event.events[0].kind === KINDS.client;
            events.set(isFirst ? "" : event.request?.header?.["Nats-Trace-Hop"]?.[0], event);
            for (const entry of event.events) expected.add(nextHop(entry) ?? "");
            if (expected.isSubsetOf(events)) break;
        }
    } catch (error) {
        if (!signal.aborted) throw error;
    }
    if (!events.has("")) throw new Error("The trace did not arrive in time. A rate limit may be throttling this user.");
    return events;
}

// --- the steps of the message

/** @param {string} text */
const named = (text) => h("strong", {}, h("bdi", {}, text));

/** @type {(subject: string, account: string) => unknown} */
const place = (subject, account) => [named(subject), " in the account ", showAccount(account)];

/** @type {(entry: Entry) => string} */
const reasonOf = ({ error, reason, rule }) =>
    `${error ?? ""} (${[reason, rule].filter(Boolean).join(": ") || "error"})`;

/** @type {(event: TraceEvent, entry: Entry) => unknown} */
function receiverOf({ server }, entry) {
    const who = {
        [KINDS.client]: () => linkToClient(server.id, entry.cid, entry.name || entry.user),
        [KINDS.route]: () => ["The route to ", named(entry.name)],
        [KINDS.gateway]: () => ["The gateway to ", named(entry.name)],
        [KINDS.leaf]: () => ["The leaf connection to ", named(entry.name)],
    }[entry.kind];
    return [
        who?.() ?? (entry.store ? "The store" : entry.queue ? "The work queue" : "The node itself"),
        entry.acc && [" in the account ", showAccount(entry.acc)],
        entry.sub && [", subscribed to ", named(entry.sub)],
        entry.queue && [", for the queue group ", named(entry.queue)],
    ];
}

/** @type {(walk: Walk, event: TraceEvent, entry: Entry) => Step} */
function receiverStep(walk, event, entry) {
    const text = receiverOf(event, entry);
    const hop = nextHop(entry);
    if (entry.error) {
        const mark = /not support message tracing|too large to be traced/.test(entry.error) ? "unknown" : "missed";
        return { mark, text: [text, `: ${reasonOf(entry)}`] };
    }
    if (entry.store) return { text: "The store keeps the message. It is no subscriber." };
    if (entry.kind === KINDS.client && walk.isListener(event.server.id, entry.cid))
        return { text: "The listener of this page gets the message. It is not counted." };
    if (hop === undefined) return { mark: "reached", text: [text, entry.outcome && `: ${entry.outcome}`] };
    return walk.events.has(hop)
        ? serverStep(walk, hop, [text, ": "])
        : { mark: "unknown", text: [text, ": that server did not report in time"] };
}

/**
 * nats-server does not say that a trace ends at an import, but it then lists no receiver there.
 * @type {(event: TraceEvent, entry: Entry) => Step}
 */
function importStep({ server, events }, entry) {
    const text = [`A ${entry.type === "si" ? "service" : "stream"} import passes it to `, place(entry.to, entry.acc)];
    const isHidden = server.ver.includes("natter")
        ? entry.hidden
        : !events.some(({ type, acc }) => type === "eg" && acc === entry.acc);
    return isHidden ? { mark: "unknown", text: [text, ". Without “allow_trace”, the trace ends here."] } : { text };
}

/** @type {(walk: Walk, event: TraceEvent, entry: Entry) => Step[]} */
function stepsOf(walk, event, entry) {
    if (entry.type === "eg") return [receiverStep(walk, event, entry)];
    if (entry.type === "si" || entry.type === "se") return [importStep(event, entry)];
    if (entry.type === "sm" && entry.to) return [{ text: ["A mapping changes the subject to ", named(entry.to)] }];
    if (entry.type !== "js") return [];
    return [{ mark: entry.error ? "missed" : "reached", text: ["The stream ", named(entry.stream), " ", entry.error] }];
}

/**
 * Takes the event from <walk>, so that hops that form a circle end.
 * @type {(walk: Walk, hop: string, lead?: unknown) => Step}
 */
function serverStep(walk, hop, lead) {
    const event = /** @type {TraceEvent} */ (walk.events.get(hop));
    const [arrival, ...entries] = event.events;
    walk.events.delete(hop);
    const steps = entries.flatMap((entry) => stepsOf(walk, event, entry));
    if (event.omitted) steps.push({ mark: "unknown", text: `${plural(event.omitted, "step")} did not fit.` });
    if (arrival.error) steps.push({ mark: "missed", text: `The message stops here: ${reasonOf(arrival)}` });
    else if (!steps.some((step) => step.mark ?? step.steps))
        steps.push({ mark: "missed", text: "No subscriber receives it." });
    if (arrival.unrouted) steps.push({ text: ["The option “unrouted” sends a copy to ", named(arrival.unrouted)] });
    for (const member of event.members ?? []) {
        const isServed = entries.some(
            ({ cid, queue, outcome }) => queue === member.queue && (cid === member.cid || outcome),
        );
        if (member.kind === KINDS.client && !isServed)
            steps.push({ text: [receiverOf(event, member), ", is not chosen this time."] });
    }
    const { id, name: node } = event.server;
    return {
        text: [lead, linkToNode(id, nodeOf({ node_id: id, node })), " gets ", place(arrival.subj, arrival.acc)],
        steps,
    };
}

/** @type {(step: Step, mark: Step["mark"]) => number} */
const countMarks = (step, mark) =>
    (step.steps ?? []).reduce((sum, next) => sum + countMarks(next, mark), Number(step.mark === mark));

/**
 * Throws as relay() does.
 * @param {{ login: string, cluster: string }} sender
 * @param {{ subject: string, headers: string[][], body: string }} message
 * @param {Walk["isListener"]} isListener
 * @returns {Promise<Trace>}
 */
export async function traceMessage({ login, cluster }, { subject, headers, body }, isListener) {
    const node = await findTracingNode(login, cluster);
    const events = await collectEvents(login + tracedOperations(newInbox(), subject, headers, body), node);
    const verdict = events.get("")?.verdict;
    const root = serverStep({ events, isListener }, "");
    return { root, verdict, reached: countMarks(root, "reached"), unknown: countMarks(root, "unknown") };
}

// --- drawing

/** @param {Trace} trace */
export function summaryOf({ reached, unknown, verdict }) {
    const reach =
        reached > 0
            ? `It would reach ${plural(reached, "subscriber")}${unknown > 0 ? ", and perhaps more" : ""}.`
            : `${unknown > 0 ? "The trace does not show who would receive it" : "It would reach nobody"}.`;
    return `Nothing was sent. ${reach}${verdict ? ` The node’s verdict would be “${verdict}”.` : ""}`;
}

/** @type {(step: Step) => unknown} */
const stepItem = ({ mark, text, steps }) =>
    h(
        "li",
        {},
        h(
            "p",
            { class: mark },
            icon(mark ? MARKS[mark] : "right"),
            h("span", {}, mark && h("span", { class: "for-readers" }, `${mark}: `), text),
        ),
        steps && h("ul", {}, steps.map(stepItem)),
    );

/** @param {Trace} trace */
export const traceTree = ({ root }) => h("ul", { class: "trace", "aria-label": "Trace" }, stepItem(root));
