// nodes: all nodes in a table, and a page for each, where an operator can drain it.

import { matchesSearch } from "./address.js";
import { explain, get } from "./api.js";
import { clientsCard } from "./clients.js";
import { cluster, fullName, hasSeveralClusters, mayAct, nodeCount, problemsOf, redraw } from "./cluster.js";
import { h } from "./dom.js";
import { drainButton, drainState } from "./drain.js";
import { latestEvents } from "./events.js";
import { busiest, charts } from "./figures.js";
import { ago, duration, isolate, percent, plural, short, size, version, whole } from "./format.js";
import { leafnodeCard } from "./leafnodes.js";
import { formerNode, goneNodes, lastNamed, named } from "./lost.js";
import { backLink, facts, icon, linkToNode, note, searchField, state, stateText } from "./parts.js";
import { clientsOf, problemList } from "./problems.js";
import { rebalanceButton, rebalanceStatus } from "./rebalance.js";
import { routeCard } from "./routes.js";
import { sortBy, sorted, table } from "./table.js";

export const title = "Nodes";

// --- the list

const sorting = sortBy("name");

const uptime = (node) => (node.load?.started ? (Date.now() - Date.parse(node.load.started)) / 1000 : null);

const perSecond = (rate) => (rate === null || rate === undefined ? "–" : `${short(rate)}/s`);
const routeMessages = ({ rates }) => rates && rates.in_route_msgs + rates.out_route_msgs;

// A node with a problem is not simply "up".
function condition(node) {
    const [problem] = problemsOf(node);
    if (node.state === "draining") return drainState(node);
    if (problem === undefined) return state(node.state);
    return h(
        "span",
        { class: `state ${problem.severity}` },
        icon(problem.severity),
        node.state === "up" ? "problem" : `${node.state}, problem`,
    );
}

const columns = [
    {
        key: "name",
        title: "Name",
        value: (node) => node.name,
        show: (node) => [
            linkToNode(node.id, node.name),
            problemsOf(node)
                .slice(0, 1)
                .map(({ text }) => h("span", { class: "sub problem" }, text)),
        ],
    },
    {
        key: "state",
        title: "State",
        value: (node) => `${problemsOf(node)[0]?.severity ?? "well"} ${node.state}`,
        show: condition,
    },
    {
        key: "zone",
        title: "Zone",
        isLess: true,
        value: (node) => node.zone,
        show: (node) => h("bdi", {}, node.zone || "–"),
    },
    {
        key: "clients",
        title: "Clients",
        isNumber: true,
        value: (node) => node.load?.connections,
        show: (node) => whole(node.load?.connections),
    },
    {
        key: "in",
        title: "From clients",
        isNumber: true,
        value: (node) => node.rates?.in_client_msgs,
        show: (node) => perSecond(node.rates?.in_client_msgs),
    },
    {
        key: "out",
        title: "To clients",
        isNumber: true,
        value: (node) => node.rates?.out_client_msgs,
        show: (node) => perSecond(node.rates?.out_client_msgs),
    },
    {
        key: "routed",
        title: "Over routes",
        isNumber: true,
        isLess: true,
        isOnPhone: true,
        value: routeMessages,
        show: (node) => perSecond(routeMessages(node)),
    },
    {
        key: "cpu",
        title: "CPU",
        isNumber: true,
        value: (node) => node.load?.cpu,
        show: (node) => meter(node.load?.cpu),
    },
    {
        key: "memory",
        title: "Memory",
        isNumber: true,
        value: (node) => node.load?.mem,
        show: (node) => size(node.load?.mem),
    },
    {
        key: "subscriptions",
        title: "Subs",
        isNumber: true,
        isLess: true,
        value: (node) => node.load?.subscriptions,
        show: (node) => whole(node.load?.subscriptions),
    },
    {
        key: "slow",
        title: "Slow",
        isNumber: true,
        isLess: true,
        value: (node) => node.load?.slow_consumers,
        show: (node) => whole(node.load?.slow_consumers),
    },
    {
        key: "version",
        title: "Version",
        isLess: true,
        value: (node) => node.version,
        show: (node) => `${node.kind === "nats-server" ? "nats-server " : ""}${version(node.version)}`,
    },
    {
        key: "uptime",
        title: "Uptime",
        isNumber: true,
        isLess: true,
        isOnPhone: true,
        value: uptime,
        show: (node) => duration(uptime(node)),
    },
    { key: "action", title: "Action", show: (node) => drainButton(node, true) },
];

function meter(cpu) {
    if (cpu === null || cpu === undefined) return "–";
    return h(
        "span",
        { class: "meter" },
        h("span", { class: "bar", "aria-hidden": "true" }, h("span", { style: { width: `${Math.min(100, cpu)}%` } })),
        percent(cpu),
    );
}

const shownColumns = () =>
    (hasSeveralClusters()
        ? columns.toSpliced(2, 0, {
              key: "cluster",
              title: "Cluster",
              value: (node) => node.cluster,
              show: (node) => h("bdi", {}, node.cluster),
          })
        : columns
    ).filter(({ key }) => key !== "action" || mayAct());

function list() {
    const rows = cluster.nodes.filter((node) =>
        matchesSearch(
            node.name,
            node.zone,
            node.cluster,
            node.state,
            stateText(node.stopping ? "stopping" : node.state),
            ...problemsOf(node).map(({ text }) => `problem ${text}`),
            node.kind === "nats-server" && node.kind,
            node.version,
            ...node.client_urls,
        ),
    );
    const shown = shownColumns();
    return [
        h(
            "div",
            { class: "heading" },
            h("h1", {}, "Nodes"),
            h(
                "p",
                {},
                rows.length === cluster.nodes.length
                    ? nodeCount()
                    : `${rows.length} of ${plural(cluster.nodes.length, "node")}`,
            ),
            searchField({
                label: "Search nodes",
                placeholder: "Name, zone, state, address",
            }),
            cluster.nodes.length > 1 && mayAct() && rebalanceButton(),
        ),
        rebalanceStatus(),
        goneNodes(true),
        busiest(),
        rows.length === 0
            ? note(cluster.nodes.length === 0 ? "No node is registered." : "No node matches this search.")
            : table({
                  label: "Nodes",
                  columns: shown,
                  rows: sorted(rows, shown, sorting),
                  sorting,
                  keyOf: (node) => node.id,
              }),
        goneNodes(false),
    ];
}

// --- the configuration

const RETRY_MS = 5000;

let config = null; // { id, started, values, error }

async function readConfig(node) {
    const started = node.load?.started;
    if (config?.id === node.id && config.started === started) return;
    config = { id: node.id, started, values: null };
    const mine = config;
    try {
        mine.values = await get(`nodes/${encodeURIComponent(node.id)}/config`);
    } catch (error) {
        mine.error = explain(error);
        setTimeout(() => {
            if (config === mine) config = null;
            redraw();
        }, RETRY_MS);
    }
    redraw();
}

// Parts of the answer that are not configuration. The page shows most of them elsewhere.
const NOT_OPTIONS = new Set([
    "now",
    "uptime",
    "mem",
    "cpu",
    "connections",
    "total_connections",
    "routes",
    "remotes",
    "leafnodes",
    "in_msgs",
    "out_msgs",
    "in_bytes",
    "out_bytes",
    "in_client_msgs",
    "out_client_msgs",
    "in_client_bytes",
    "out_client_bytes",
    "slow_consumers",
    "subscriptions",
    "http_req_stats",
    "slow_consumer_stats",
    "server_id",
    "server_name",
    "start",
    "version",
    "proto",
    "go",
    "git_commit",
]);

// nats-server reports durations in nanoseconds.
function readable(name, text) {
    if (/(interval|deadline|duration)$/.test(name) && Number(text) >= 1e6) return `${Number(text) / 1e9} s`;
    return /(payload|pending|memory|control_line)$/.test(name) && Number(text) >= 1024 ? size(Number(text)) : text;
}

// { cluster: { port: 6222 } } -> [['cluster.port', '6222']]
function flatten(value, path = "") {
    if (value === null || typeof value !== "object") return [[path, String(value)]];
    if (Array.isArray(value) && value.every((item) => item === null || typeof item !== "object"))
        return [[path, value.join(", ")]];
    return Object.entries(value).flatMap(([key, item]) => flatten(item, path === "" ? key : `${path}.${key}`));
}

function configuration(node) {
    readConfig(node);
    return h(
        "section",
        { class: "card" },
        h("h2", {}, "Configuration"),
        config.error
            ? note(config.error)
            : config.values === null
              ? note("Querying the node…")
              : h(
                    "div",
                    { class: "configuration", tabindex: "0", role: "group", "aria-label": "Options" },
                    facts(
                        flatten(config.values)
                            .filter(([name]) => !NOT_OPTIONS.has(name.split(".")[0]))
                            .map(([name, value]) => [name, readable(name, value) || "–"]),
                    ),
                ),
    );
}

// --- one node

export function titleOf(name) {
    const nodes = named(cluster.nodes, name);
    const node = nodes.length === 0 ? lastNamed(name) : nodes.length === 1 ? nodes[0] : undefined;
    return node === undefined ? name : fullName(node);
}

function one(name) {
    const [node, ...others] = named(cluster.nodes, name);
    const back = backLink("#/nodes", "All nodes");
    if (node === undefined) return [back, formerNode(name, titleOf(name))];
    if (others.length > 0) {
        return [
            back,
            h("div", { class: "heading" }, h("h1", {}, name)),
            note("Several nodes have this name. Choose one:"),
            table({
                label: "Nodes with this name",
                columns: shownColumns(),
                rows: [node, ...others],
                sorting: {},
                keyOf: (other) => other.id,
            }),
        ];
    }
    return [
        back,
        h("div", { class: "heading" }, h("h1", {}, fullName(node)), condition(node), mayAct() && drainButton(node)),
        problemList(
            "Problems",
            problemsOf(node).map((problem) => ({ ...problem, node: null, more: clientsOf(problem) })),
        ),
        charts(
            node,
            h(
                "p",
                { class: "busiest" },
                [
                    node.zone && `zone ${isolate(node.zone)}`,
                    `version ${version(node.version)}`,
                    uptime(node) !== null && `up for ${duration(uptime(node))}`,
                ]
                    .filter(Boolean)
                    .join(" · "),
            ),
        ),
        clientsCard(node),
        routeCard(node.id),
        leafnodeCard(node.id),
        h(
            "div",
            { key: "facts", class: "columns" },
            h(
                "section",
                { class: "card" },
                h("h2", {}, "Node"),
                facts([
                    ["Version", `${node.kind} ${version(node.version)}`],
                    ["Cluster", isolate(node.cluster)],
                    ["Zone", isolate(node.zone)],
                    ["For clients", node.client_urls.join(", ")],
                    ["For WebSocket clients", node.ws_urls.join(", ")],
                    ["For Redis clients", (node.redis_urls ?? []).join(", ")],
                    ["For other nodes", node.route_url],
                    ["Started", node.load?.started && ago(node.load.started)],
                    ["Registered", ago(node.since)],
                    ["Subscriptions", whole(node.load?.subscriptions)],
                    ["Subjects", whole(node.subjects)],
                    ["Slow consumers", whole(node.load?.slow_consumers)],
                    ["Id", h("code", {}, node.id)],
                ]),
            ),
            configuration(node),
        ),
        latestEvents(node),
    ];
}

export const view = ({ name }) => (name === "" ? list() : one(name));
