// talkers: the subjects and clients with the most messages in the last seconds, for the overview. The daemon asks the
// nodes.

import { GLOBAL_ACCOUNT } from "./accounts.js";
import { parameter, setParameters } from "./address.js";
import { get } from "./api.js";
import { nodeOf } from "./client.js";
import { cluster } from "./cluster.js";
import { h } from "./dom.js";
import { plural, short, size, whole } from "./format.js";
import { accountText } from "./names.js";
import { linkTo, linkToClient, linkToNode, note, segments } from "./parts.js";
import { watched } from "./poll.js";
import { table } from "./table.js";

const LIMIT = 5;
const POLL_MS = 5000;
const MS_A_NODE = 100; // large clusters are asked less often

const order = () => (parameter("top") === "bytes" ? "bytes" : "msgs");

const watch = watched((path) => get(path), {
    pauseMs: () => Math.max(POLL_MS, cluster.nodes.length * MS_A_NODE),
    isSmooth: true,
});

const accountOf = (row) => row.account !== GLOBAL_ACCOUNT && accountText(row.account);

const cell = (link, ...details) =>
    h(
        "span",
        { class: "talker" },
        h("span", { class: "main" }, link),
        h(
            "span",
            { class: "sub" },
            details.filter(Boolean).map((text, i) => [i > 0 && " · ", h("bdi", {}, text)]),
        ),
    );

// Nodes count replies by their prefix. This makes one row of them for each account.
function withRepliesJoined(rows) {
    const isReply = (row) => ["_INBOX.>", "_REPLY.>", "_R_.>"].includes(row.subject);
    const sums = (parts) =>
        Object.fromEntries(
            ["msgs", "no_subscribers", "msgs_rate", "bytes_rate"].map((key) => [
                key,
                parts.reduce((sum, part) => sum + (part[key] ?? 0), 0),
            ]),
        );
    return [...Map.groupBy(rows, (row) => (isReply(row) ? row.account : row)).values()]
        .map((parts) => ({ ...parts[0], ...sums(parts), isReply: isReply(parts[0]) }))
        .sort((a, b) => b[`${order()}_rate`] - a[`${order()}_rate`]);
}

// Nodes cut long subjects.
const subject = (row) =>
    cell(
        row.isReply
            ? "Replies"
            : row.subject.endsWith("...")
              ? h("bdi", {}, row.subject)
              : linkTo("subjects", row.subject, { account: row.account }),
        accountOf(row),
        row.no_subscribers > row.msgs / 2 && "no subscribers",
    );

const sender = (row) =>
    row.kind === "Client"
        ? cell(linkToClient(row.node_id, row.cid, row.name), accountOf(row), `on ${nodeOf(row)}`)
        : cell(linkToNode(row.node_id, row.name || row.ip), "leaf node", accountOf(row), `on ${nodeOf(row)}`);

const FIGURES = [
    { key: "msgs", title: "Messages/s", isNumber: true, show: (row) => short(row.msgs_rate) },
    { key: "bytes", title: "Data/s", isNumber: true, show: (row) => size(row.bytes_rate) },
];

const list = (label, title, show, rows) =>
    table({
        label,
        columns: [{ key: "name", title, show }, ...FIGURES],
        rows,
        sorting: {},
        keyOf: (row) => `${row.account} ${row.subject} ${row.node_id} ${row.cid}`,
    });

export function talkersCard() {
    if (cluster.nodes.length === 0) return null;
    const { answer, problem, warning } = watch(`traffic?recent=true&limit=${LIMIT}&sort=${order()}`);
    const missing = answer === null ? 0 : answer.missing_nodes.length + answer.disabled_nodes;
    return h(
        "section",
        { key: "talkers", class: "card talkers" },
        h(
            "h2",
            {},
            "Top talkers",
            answer?.seconds > 0 && h("span", { class: "muted" }, `last ${whole(answer.seconds)} s`),
            segments({
                label: "Order of the top talkers",
                value: order(),
                options: [
                    ["msgs", "Messages"],
                    ["bytes", "Data"],
                ],
                onchange: (top) => setParameters({ top }),
            }),
        ),
        warning,
        answer === null
            ? note(problem ?? "Querying the nodes…")
            : answer.subjects.length === 0
              ? note(
                    missing < cluster.nodes.length
                        ? "No messages in the last few seconds."
                        : "No node reports its traffic.",
                )
              : h(
                    "div",
                    { class: "sides" },
                    list("Top subjects", "Subject", subject, withRepliesJoined(answer.subjects)),
                    list("Top clients", "Client", sender, answer.clients),
                ),
        missing > 0 &&
            h(
                "p",
                { class: "legend" },
                `This excludes ${plural(missing, "node")}. A node is excluded if it is a nats-server, has no_traffic_stats, or does not respond.`,
            ),
    );
}
