// losses: the messages that the nodes have lost or refused, as in "natter server report lost". The daemon asks them.

import { accountFilter, filteredAccount, GLOBAL_ACCOUNT } from "./accounts.js";
import { nodeOf } from "./client.js";
import { h } from "./dom.js";
import { ago, duration, plural, whole } from "./format.js";
import { accountText } from "./names.js";
import { caution, linkTo, linkToClient, linkToNode, note } from "./parts.js";
import { watchedEvery } from "./poll.js";
import { table } from "./table.js";

/**
 * @typedef {Record<string, any>} Row of /losses, or of the list "lost" of /traffic
 * @typedef {{ key: string, title: string, isNumber?: boolean, show: (row: Row) => unknown }} Column
 */

export const title = "Losses";

const POLL_MS = 5000;
const RECENT_MAX = 100;

const watchTotals = watchedEvery(POLL_MS);
const watchRecent = watchedEvery(POLL_MS);

/** @type {(main: unknown, sub: unknown) => unknown} */
const twoLines = (main, sub) => [h("span", { class: "main" }, main), sub && h("span", { class: "sub" }, sub)];

/** @param {Row} row */
const accountOf = ({ account }) => account && account !== GLOBAL_ACCOUNT && h("bdi", {}, accountText(account));

/** @param {Row} row */
const serverOf = ({ node_id: id, server }) => linkToNode(id, nodeOf({ node_id: id, node: server }));

/**
 * Nodes cut long subjects, and do not know those of the messages in a closed connection.
 * @param {Row} row
 */
const subjectOf = ({ subject, account }) =>
    subject === "" || subject.endsWith("...")
        ? h("bdi", {}, subject || "unknown")
        : linkTo("subjects", subject, { account });

/** @param {Row} row */
function connectionOf(row) {
    const node = linkToNode(row.node_id, nodeOf(/** @type {any} */ (row)));
    if (row.cid === 0) return node;
    return twoLines(row.kind === "Client" ? linkToClient(row.node_id, row.cid, row.name) : h("bdi", {}, row.name), [
        "on ",
        node,
    ]);
}

/** @type {Column[]} */
export const recentColumns = [
    { key: "subject", title: "Subject", show: (row) => twoLines(subjectOf(row), accountOf(row)) },
    { key: "client", title: "Connection", show: connectionOf },
    { key: "reason", title: "Reason", show: (row) => row.reason },
    { key: "count", title: "Count", isNumber: true, show: (row) => whole(row.msgs) },
];

/** @type {Column[]} */
const totalColumns = [
    {
        key: "reason",
        title: "Reason",
        show: (row) => twoLines(row.reason, row.text && `When ${row.text}. ${row.advice}`),
    },
    { key: "node", title: "Node", show: (row) => twoLines(serverOf(row), accountOf(row)) },
    { key: "count", title: "Messages", isNumber: true, show: (row) => whole(row.messages) },
];

/** @type {Column[]} */
const outageColumns = [
    { key: "reason", title: "Unreachable node", show: (row) => twoLines(h("bdi", {}, row.node), row.cause) },
    { key: "node", title: "For", show: serverOf },
    { key: "start", title: "Began", show: (row) => ago(row.start) },
    {
        key: "time",
        title: "Duration",
        show: (row) => `${duration(row.duration_ms / 1000)}${row.is_back ? "" : " so far"}`,
    },
];

/** @type {(label: string, columns: Column[], rows: Row[], about: string) => unknown} */
export const lossCard = (label, columns, rows, about) =>
    rows.length > 0 &&
    h(
        "section",
        { key: label, class: "card loss" },
        h("h2", {}, label, h("span", { class: "muted" }, about)),
        table({ label, columns, rows, sorting: {}, keyOf: (/** @type {Row} */ row) => rows.indexOf(row) }),
    );

export function view() {
    const account = filteredAccount();
    /** @type {Row} */
    const { answer, problem, warning } = watchTotals(`losses?${new URLSearchParams({ account })}`);
    /** @type {Row} */
    const recent = watchRecent(`traffic?${new URLSearchParams({ account, limit: String(RECENT_MAX) })}`);
    /** @type {Row[]} */
    const totals = answer?.losses ?? [];
    const missing = answer?.missing_nodes.length;
    return [
        h(
            "div",
            { class: "heading" },
            h("h1", {}, "Lost messages"),
            h("p", {}, "A message without subscribers does not count as lost."),
            accountFilter("losses", totals),
        ),
        warning || recent.warning,
        missing > 0 &&
            caution(
                `This excludes ${plural(missing, "node")}. A node is excluded if it is a nats-server, has not loaded the account, or does not respond.`,
            ),
        answer?.incomplete && caution("There are too many rows to show. Choose an account."),
        totals.length === 0 &&
            note(answer === null ? (problem ?? "Querying the nodes…") : "No lost messages were counted."),
        lossCard(
            "Subjects and clients",
            recentColumns,
            recent.answer?.lost ?? [],
            `the most frequent in the last ${whole(recent.answer?.seconds)} s`,
        ),
        lossCard(
            "Totals",
            totalColumns,
            totals.toSorted((a, b) => b.messages - a.messages),
            "since each node started",
        ),
        lossCard(
            "Outages",
            outageColumns,
            answer?.outages ?? [],
            "messages that were missed in these times cannot be counted",
        ),
    ];
}
