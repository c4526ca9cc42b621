"use strict";
// promises: the rows and columns of tests/chaos, and the bounds of each cell.

const OPEN = require("./open.js");

const SLACK_MS = 3000; // what natter may add to the delay of a library in a reconnect
const WAY_MS = 5000; // from a publisher to a connected subscriber
const SPREAD_MS = 1000; // the subscriptions of a client that has returned reach the other nodes in this time
const RECOVERY_MS = 15_000; // after the end of a failure
const PROBLEMS_MS = 30_000; // /problems is empty this long after the clients have stopped
const HANG_MS = 30_000;
const NATTER_JS_MS = 27_000; // it has left a silent node by then
const HAPROXY_MS = 5000; // with the guide's health check, HAProxy has closed the connections of a hung node by then
const LIVENESS_MS = 18_000; // the kubelet has killed a hung node by then
const CUT_MS = 25_000; // a daemon needs 20 s to forget the other side
const SILENCE_MS = 12_000; // a node closes a silent route by then
const CHECK_MS = 11_000; // a check runs each second, and a lease lasts up to ten

const [FIRST, SECOND, THIRD] = ["natter-node-1", "natter-node-2", "natter-node-3"];
const ANY_NODE = "any"; // a queue group or the proxy has chosen a node, and the client cannot tell which

//   reconnects      the limit for each client. In an upgrade, a client can move to a node that stops later
//   starvesNodes    the event takes all CPU time of a small machine, so a confirmation may skip a late node
//   expiresTokens   the tokens of workers and services expire during the event
//   replacesNodes   the new nodes must have the history that filled the old ones
//   harms           a failure may harm only the traffic that passes all of these nodes
//   avoidedAfterMs  from then on, nothing chooses such a way any more
//   endsConnections, delaysConnections   what the failure does to the clients of its node
//   leftAfterMs     by row: its clients have left the harmed node by then, and so are back a reconnect later
//   hasGuideCheck   the HAProxy for browsers has the health check of the guide, and not that of a Service
//   listsNodes      all sidecars have the same list of nodes, which begins with the harmed one. Nothing may harm them
//   problem         what /problems must show within <namedMs>, except at the <blindDaemon>
//   hiddenNode      the <blindDaemon> has lost only its link to this node
//   leaves          the kinds of problems that may stay. Losses stay in the list for a while, on purpose
//   remains         the kind of problem that must stay for the harmed node
const LOSSES = ["slow_consumers", "lost_messages", "jobs_lost"];
const FAILURE = {
    reconnects: 0,
    lastsAMinute: true,
    harms: [FIRST],
    problem: "node_lost",
    namedMs: 20_000,
    leaves: LOSSES,
};
const CUT = { ...FAILURE, avoidedAfterMs: SILENCE_MS, blindDaemon: "natter-lookupd-1" };
const COLUMNS = {
    burst: { title: "a burst", reconnects: 0, wayMs: 20_000, starvesNodes: true },
    reload: { title: "a reload", reconnects: 0, expiresTokens: true },
    upgrade: {
        title: "a rolling upgrade",
        reconnects: 3,
        lastsAMinute: true,
        expiresTokens: true,
        replacesNodes: true,
    },
    scale: { title: "two nodes are added, then two removed", reconnects: 1, lastsAMinute: true },
    memory: { title: "memory pressure on one node", reconnects: 0, leaves: ["slow_consumers", "lost_messages"] },
    kill: { ...FAILURE, title: "a node is killed", avoidedAfterMs: 0, endsConnections: true, remains: "node_crashed" },
    hang: {
        ...FAILURE,
        title: `a node hangs for ${HANG_MS / 1000} s`,
        avoidedAfterMs: HANG_MS,
        delaysConnections: true,
        leftAfterMs: { browsers: NATTER_JS_MS },
    },
    liveness: {
        ...FAILURE,
        title: "a node hangs until its liveness probe kills it",
        avoidedAfterMs: LIVENESS_MS,
        endsConnections: true,
        delaysConnections: true,
        remains: "node_crashed",
        hasGuideCheck: true,
        leftAfterMs: { fanout: HAPROXY_MS, browsers: HAPROXY_MS, others: LIVENESS_MS },
    },
    partition: { ...CUT, title: "a node and a daemon are partitioned" },
    isolate: { ...FAILURE, title: "a node is isolated", avoidedAfterMs: SILENCE_MS, listsNodes: true },
    link: {
        ...CUT,
        title: "a link is broken",
        harms: [FIRST, SECOND],
        hiddenNode: THIRD,
        problem: "no_route",
        namedMs: 50_000,
    },
};

// Each has a file in rows/, except for `problems`, which is part of every run. They connect in this order.
// <delayMs> is the longest time that their libraries wait before a reconnect. <hasHistory>: they read a history.
// The row `fanout` has more time, because one process does the work of all its browsers.
const ROWS = {
    fanout: {
        title: "10,000 `EventSource` subscribers with tokens",
        hasHistory: true,
        delayMs: 2250,
        slackMs: 17_750,
        wayMs: 20_000,
    },
    browsers: { title: "browsers with history and presence", hasHistory: true, delayMs: 500 },
    malicious: { title: "other clients, while one end user attacks the node", hasHistory: true, delayMs: 2250 },
    redis: { title: "Redis clients", delayMs: 100 },
    mqtt: { title: "MQTT devices with wills", delayMs: 1000 },
    nats: { title: "NATS subscribers and services", delayMs: 2100, hasPods: true },
    jobs: { title: "jobs of up to a minute", delayMs: 2100, hasPods: true },
    instances: { title: "instances and DNS", delayMs: 2100, hasPods: true },
    problems: { title: "`/problems`" },
};

// Whether the failure of <column> explains the fault of an operation that began at the time <at>, and passed <nodes>.
function isHarmed({ harms, avoidedAfterMs }, event, { at, nodes = [] }) {
    if (harms === undefined || !(at <= event.end + RECOVERY_MS)) return false;
    const unknown = nodes.includes(ANY_NODE) && at <= event.begin + avoidedAfterMs + WAY_MS ? 1 : 0;
    return harms.filter((node) => !nodes.includes(node)).length <= unknown;
}

// Returns the entries of open.js for a cell.
const openIn = (row, column) => OPEN.filter((entry) => entry.rows.includes(row) && column in entry.measured);

module.exports = {
    ANY_NODE,
    CHECK_MS,
    COLUMNS,
    CUT_MS,
    HANG_MS,
    HAPROXY_MS,
    OPEN,
    PROBLEMS_MS,
    RECOVERY_MS,
    ROWS,
    SLACK_MS,
    SPREAD_MS,
    WAY_MS,
    isHarmed,
    openIn,
};
