// links: what routes and the connections to leaf nodes have in common: their rates, how they are drawn, and their
// columns.

import { getAll } from "./api.js";
import { cluster } from "./cluster.js";
import { h } from "./dom.js";
import { milliseconds, short, size, whole } from "./format.js";
import { icon } from "./parts.js";
import { watched } from "./poll.js";

const FIRST_MS = 1000; // until the second answer, which gives the first rates
const POLL_MS = 5000;
const MS_A_NODE = 100; // large clusters are asked less often
const SLOW_MS = 100;
const BEHIND_BYTES = 1 << 20; // as for slow clients

export const keyOfLink = (row) => `${row.node_id} ${row.id ?? ""} ${row.account} ${row.address}`;

function addRates(rows, lastRows) {
    const earlier = new Map(lastRows.map((row) => [keyOfLink(row), row]));
    for (const row of rows) {
        const before = earlier.get(keyOfLink(row));
        const seconds = (Date.parse(row.at) - Date.parse(before?.at)) / 1000;
        const rate = (counter) => Math.max(0, row[counter] - before[counter]) / seconds;
        row.rates =
            seconds > 0
                ? { in: rate("in_msgs"), out: rate("out_msgs"), bytes: rate("in_bytes") + rate("out_bytes") }
                : null;
    }
}

export const LINKS_MAX = 5000; // that the daemon lists

// Like watched(), for /routes or /leafnodes of one node or of all. Adds <rows>, each with `rates`: null, or { in, out,
// bytes } per second.
export function watchLinks(name) {
    let askedCount = 1; // nodes
    const watch = watched(
        async (path, round, last) => {
            const answer = await getAll(path, name, LINKS_MAX);
            addRates(answer[name], last?.[name] ?? []);
            return answer;
        },
        { pauseMs: (round) => Math.max(round === 0 ? FIRST_MS : POLL_MS, askedCount * MS_A_NODE) },
    );
    return (nodeId) => {
        askedCount = nodeId === undefined ? cluster.nodes.length : 1;
        const state = watch(`${name}?limit=1000${nodeId === undefined ? "" : `&node=${encodeURIComponent(nodeId)}`}`);
        return { ...state, rows: state.answer?.[name] ?? [] };
    };
}

// Several connections as one: the sum of their traffic and pending data, and the longest round trip.
export function combine(rows) {
    const sum = (some, read) => some.reduce((total, row) => total + (read(row) ?? 0), 0);
    const rated = rows.filter(({ rates }) => rates !== null);
    return {
        ...rows[0],
        rtt_ms: Math.max(...rows.map((row) => row.rtt_ms ?? 0)),
        ...Object.fromEntries(
            ["pending_bytes", "dropped_msgs", "subscriptions"].map((name) => [name, sum(rows, (row) => row[name])]),
        ),
        rates:
            rated.length === 0
                ? null
                : Object.fromEntries(
                      ["in", "out", "bytes"].map((name) => [name, sum(rated, ({ rates }) => rates[name])]),
                  ),
    };
}

export const messagesOf = ({ rates }) => rates && rates.in + rates.out;

export const healthOf = (link) =>
    link.state === "down"
        ? "down"
        : link.pending_bytes > BEHIND_BYTES
          ? "behind"
          : link.rtt_ms > SLOW_MS
            ? "slow"
            : "well";

export const HEALTH_TEXTS = { slow: `round trip above ${SLOW_MS} ms`, behind: "more than 1 MB pending" };

export const describeLink = (link) =>
    link.state === "down"
        ? "down"
        : `${short(messagesOf(link))} messages per second, round trip ${milliseconds(link.rtt_ms || null)}, ${size(link.pending_bytes)} pending`;

const marked = (text, shape) => (shape ? h("span", { class: `state ${shape}` }, icon(shape), text) : text);

export const linkColumns = [
    { key: "in", title: "In/s", isNumber: true, value: (row) => row.rates?.in, show: (row) => short(row.rates?.in) },
    {
        key: "out",
        title: "Out/s",
        isNumber: true,
        value: (row) => row.rates?.out,
        show: (row) => short(row.rates?.out),
    },
    {
        key: "bytes",
        title: "Data/s",
        isNumber: true,
        isLess: true,
        isOnPhone: true,
        value: (row) => row.rates?.bytes,
        show: (row) => size(row.rates?.bytes),
    },
    {
        key: "rtt",
        title: "Round trip",
        isNumber: true,
        value: (row) => row.rtt_ms,
        show: (row) => marked(milliseconds(row.rtt_ms || null), row.rtt_ms > SLOW_MS && "warning"),
    },
    {
        key: "pending",
        title: "Pending",
        isNumber: true,
        value: (row) => row.pending_bytes,
        show: (row) => marked(size(row.pending_bytes), row.pending_bytes > BEHIND_BYTES && "critical"),
    },
    {
        key: "subs",
        title: "Subs",
        isNumber: true,
        isLess: true,
        value: (row) => row.subscriptions,
        show: (row) => whole(row.subscriptions),
    },
    {
        key: "dropped",
        title: "Dropped",
        isNumber: true,
        isLess: true,
        value: (row) => row.dropped_msgs,
        show: (row) => whole(row.dropped_msgs),
    },
];
