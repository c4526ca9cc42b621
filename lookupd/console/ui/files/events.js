// events: what has happened to nodes and clients in the last days. The whole list, and its beginning for other views.

import { findNode, pageOffset, parameter, searchText, setParameters } from "./address.js";
import { cluster, fullName } from "./cluster.js";
import { h } from "./dom.js";
import { ago, plural, timeOfDay } from "./format.js";
import { readEvents, readLatestEvents } from "./incidents.js";
import { accountText } from "./names.js";
import {
    cardLinks,
    errorLine,
    icon,
    linkTo,
    linkToClient,
    linkToNode,
    note,
    pager,
    searchField,
    selectField,
} from "./parts.js";
import { watched } from "./poll.js";

export const title = "Events";

const POLL_MS = 3000;
const PAGE = 100;
const LATEST = 8;
const LATEST_CLIENTS = 4; // of these, if nodes have events too

const KINDS = [
    ["", "Everything"],
    ["lost,returned,replaced,dismissed", "Lost nodes"],
    ["drained,undrained", "Drains"],
    ["rebalancing,rebalanced", "Rebalances"],
    ["client", "Clients disconnected"],
    ["service", "Services"],
    ["joined,left", "Nodes that joined or left"],
];
const TIMES = [
    ["", "Last 7 days"],
    ["24h", "Last day"],
    ["1h", "Last hour"],
    ["15m", "Last 15 minutes"],
];

// --- one event

const day = new Intl.DateTimeFormat("en-GB", { weekday: "long", day: "numeric", month: "long" });

function sentence({ node, client, service, what }) {
    if (service !== null)
        return h(
            "span",
            { class: "what" },
            "Service ",
            h("strong", {}, linkTo("services", service.name, { account: service.account })),
            ` ${what}`,
        );
    const nodeLink = linkToNode(node.id, fullName(node), findNode(node.id) ?? node);
    return h(
        "span",
        { class: "what" },
        client === null
            ? [h("strong", {}, nodeLink), ` ${what}`]
            : [h("strong", {}, linkToClient(node.id, client.cid, client.name)), " on ", nodeLink, ` ${what}`],
    );
}

const details = ({ account, user, ip }) =>
    h(
        "span",
        { class: "more" },
        [
            ["account ", accountText(account)],
            ["user ", user],
            ["", ip],
        ]
            .filter(([, value]) => value)
            .map(([name, value], i) => [i > 0 && " · ", name, h("bdi", {}, value)]),
    );

// --- the latest, for the overview and the detail view of a node

const watchNode = watched((query) => readLatestEvents(JSON.parse(query)), { pauseMs: () => POLL_MS });

// The latest events of all nodes, or of all runs of one node. Null until they are known.
export const eventsOf = (node) =>
    node === undefined ? cluster.events : watchNode(JSON.stringify({ node: node.name, cluster: node.cluster })).answer;

export function latestEvents(node) {
    const all = eventsOf(node);
    if (all === null) return null;
    const isOfNode = (event) => event.client === null && event.service === null;
    let clients = Math.max(LATEST_CLIENTS, LATEST - all.filter(isOfNode).length);
    const shown = all.filter((event) => isOfNode(event) || clients-- > 0).slice(0, LATEST);
    return h(
        "section",
        { key: "latest", class: "card latest" },
        h("h2", {}, "Latest events", cardLinks(["All events", "#/events"])),
        shown.length === 0
            ? note("Nothing has happened yet.")
            : h(
                  "ol",
                  {},
                  shown.map((event) =>
                      h(
                          "li",
                          { key: event.key, class: `event ${event.severity}` },
                          icon(event.severity),
                          sentence(event),
                          h("time", { datetime: event.at, title: new Date(event.at).toString() }, ago(event.at)),
                      ),
                  ),
              ),
    );
}

// --- the view

const watch = watched((query) => readEvents(query), { pauseMs: () => POLL_MS, isSmooth: true });

const row = (event) =>
    h(
        "li",
        { key: event.key, class: `event ${event.severity}` },
        h("time", { class: "clock", datetime: event.at, title: event.at }, timeOfDay(event.at)),
        icon(event.severity),
        h(
            "span",
            { class: "text" },
            sentence(event),
            (event.client ?? event.service) !== null && details(event.client ?? event.service),
        ),
        h("span", { class: "ago" }, ago(event.at)),
    );

const days = (list) =>
    [...Map.groupBy(list.events, (event) => day.format(new Date(event.at)))].map(([name, events]) =>
        h("section", { key: name, class: "card" }, h("h2", {}, name), h("ol", {}, events.map(row))),
    );

function content(list, problem, query) {
    if (list === null) return problem === null && note("Loading events…");
    if (list.total === 0)
        return note(query.kind || query.since || query.search ? "No event matches." : "Nothing has happened yet.");
    return [
        days(list),
        pager({
            label: "Pages of events",
            offset: query.offset,
            count: list.events.length,
            limit: PAGE,
            total: list.total,
        }),
    ];
}

export function view() {
    const query = { kind: parameter("kind"), since: parameter("since"), search: searchText(), offset: pageOffset() };
    const { answer: list, problem } = watch(String(new URLSearchParams({ ...query, limit: PAGE })));
    const field = (name, label, options) =>
        selectField({
            label,
            value: query[name],
            options,
            onchange: (value) => setParameters({ [name]: value, offset: 0 }),
        });
    return [
        h(
            "div",
            { class: "heading" },
            h("h1", {}, "Events"),
            h("p", {}, list !== null && plural(list.total, "event")),
            searchField({ label: "Search events", placeholder: "Node, client, account, reason" }),
        ),
        h("div", { class: "filters" }, field("kind", "Show", KINDS), field("since", "Time", TIMES)),
        problem !== null && errorLine(problem),
        content(list, problem, query),
        h(
            "p",
            { key: "about", class: "about" },
            `Times are in your time zone, ${day.resolvedOptions().timeZone}.`,
            " The lookup daemon forgets events when it restarts.",
        ),
    ];
}
