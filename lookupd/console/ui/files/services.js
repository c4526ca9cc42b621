// services: the services of an account, with their instances and endpoints. Broken ones come first. The daemon decides
// all states. All texts come from tenants: they are never used as markup, or as the address of a link.

import { accountField, accountOf } from "./accounts.js";
import { addressOf, matchesSearch } from "./address.js";
import { getAll } from "./api.js";
import { nodeOf } from "./client.js";
import { needsCluster } from "./cluster.js";
import { h } from "./dom.js";
import { ago, compareNames, milliseconds, plural, whole } from "./format.js";
import {
    backLink,
    clusterLine,
    facts,
    incompleteSubjects,
    isIncomplete,
    linkTo,
    linkToClient,
    linkToNode,
    note,
    searchField,
    state,
} from "./parts.js";
import { watched } from "./poll.js";
import { addSample, serviceCharts, SPAN } from "./service_charts.js";
import { sortBy, sorted, table } from "./table.js";

export const title = "Services";

let account = null; // in the address
const sorting = sortBy("state");

const SHOWN_MAX = 1000;

const firstOf = (items) =>
    items.length > SHOWN_MAX && h("p", { class: "legend" }, `The first ${whole(SHOWN_MAX)} of ${whole(items.length)}.`);

const HEALTHY = ["ok", "moving"]; // as in the API's count "healthy", which only the list has
const WORST_FIRST = ["down", "failing", "silent", "degraded", "moving", "new", "ok"];
const rankOf = ({ status }) => WORST_FIRST.indexOf(status);

const watch = watched(
    async (path, round, last) => {
        const answer = await getAll(path, path.startsWith("services?") ? "services" : "instances").catch((problem) => {
            if (problem.message === "SERVICE_NOT_FOUND") return { instances: [] };
            throw problem;
        });
        const items = answer.services ?? answer.instances;
        const sum = (count) => items.reduce((total, item) => total + Number(count(item)), 0);
        const counts = {
            healthy: sum((item) => item.healthy ?? HEALTHY.includes(item.status)),
            instances: sum((item) => item.instances ?? 1),
        };
        return { ...answer, history: addSample(last?.history, items, counts) };
    },
    { pauseMs: () => SPAN.stepMs },
);

const read = (path) =>
    account === null
        ? { answer: null, problem: null }
        : watch(`${path}?${new URLSearchParams({ account, limit: 1000 })}`);

// --- the list

function health(service) {
    const counts = WORST_FIRST.filter((status) => status !== "ok" && service[status] > 0).map(
        (status) => `${whole(service[status])} ${status}`,
    );
    return [state(service.status), counts.length > 0 && h("span", { class: "sub" }, counts.join(", "))];
}

const errors = (count) => h("span", { class: count > 0 ? "has-errors" : "" }, whole(count));

const averageOf = (item) => (item.requests > 0 ? item.average_ms : null);

const statistics = [
    { key: "requests", title: "Requests", isNumber: true, value: (s) => s.requests, show: (s) => whole(s.requests) },
    { key: "errors", title: "Errors", isNumber: true, value: (s) => s.errors, show: (s) => errors(s.errors) },
    {
        key: "average",
        title: "Average time",
        isNumber: true,
        value: averageOf,
        show: (s) => milliseconds(averageOf(s)),
    },
];

const columns = [
    {
        key: "name",
        title: "Service",
        value: (s) => s.name,
        show: (s) => [linkTo("services", s.name, { account }), clusterLine(s)],
    },
    { key: "state", title: "State", value: rankOf, show: health },
    {
        key: "instances",
        title: "Healthy",
        isNumber: true,
        value: (s) => s.healthy,
        show: (s) => `${whole(s.healthy)} of ${whole(s.instances)}`,
    },
    {
        key: "nodes",
        title: "Nodes",
        isNumber: true,
        isLess: true,
        isOnPhone: true,
        value: (s) => s.nodes,
        show: (s) => whole(s.nodes),
    },
    ...statistics,
    {
        key: "since",
        title: "First seen",
        isLess: true,
        isOnPhone: true,
        value: (s) => s.since,
        show: (s) => ago(s.since),
    },
];

function list(route) {
    const { answer, problem, warning } = read("services");
    const services = answer?.services ?? null;
    const rows = (services ?? []).filter((service) =>
        matchesSearch(
            service.name,
            service.status,
            needsCluster(service) && service.cluster,
            ...WORST_FIRST.filter((status) => service[status] > 0),
        ),
    );
    return [
        h(
            "div",
            { key: "heading", class: "heading" },
            h("h1", {}, "Services"),
            h(
                "p",
                {},
                services !== null &&
                    `${rows.length < services.length ? `${whole(rows.length)} of ` : ""}${plural(services.length, "service")}`,
            ),
            accountField(route, account),
            searchField({ label: "Search services" }),
        ),
        warning,
        isIncomplete(answer) && incompleteSubjects(),
        services?.length > 0 && serviceCharts(answer.history),
        services === null
            ? note(problem ?? "Loading services…")
            : rows.length === 0
              ? !isIncomplete(answer) &&
                note(
                    services.length === 0
                        ? "No service is running in this account. NATS microservices appear here automatically."
                        : "No service matches this search.",
                )
              : table({
                    label: "Services",
                    columns,
                    rows: sorted(rows, columns, sorting).slice(0, SHOWN_MAX),
                    sorting,
                    keyOf: (service) => `${service.cluster} ${service.name}`,
                }),
        firstOf(rows),
    ];
}

// --- one service

const endpointColumns = [
    { key: "endpoint", title: "Endpoint", show: (e) => h("bdi", { class: "main" }, e.name) },
    { key: "subject", title: "Subject", show: (e) => linkTo("subjects", e.subject, { account }) },
    ...statistics.map(({ value, ...column }) => column),
];

const text = (value) => (value ? h("bdi", {}, value) : null);

const addressText = ({ address, port }) =>
    address && port
        ? `${address.includes(":") ? `[${address}]` : address}:${port}`
        : (address ?? (port && `port ${port}`));

const programOf = ({ client, node }) => (client === undefined ? null : linkToClient(node.id, client.cid, client.name));

function instanceCard(instance) {
    const { id, node, reason, tags = [], metadata = {} } = instance;
    const others = Object.entries(metadata).filter(([key]) => !["address", "port", "tags"].includes(key));
    return h(
        "section",
        { key: `${instance.cluster} ${id}`, class: `card instance ${instance.status}` },
        h(
            "h2",
            {},
            programOf(instance) ?? text(id),
            state(instance.status),
            reason && h("bdi", { class: "reason" }, `because ${reason}`),
            h(
                "span",
                { class: "muted" },
                "on ",
                linkToNode(node.id, nodeOf({ node_id: node.id, node: node.name })),
                `, first seen ${ago(instance.since)}`,
            ),
        ),
        h(
            "div",
            { class: "parts" },
            facts([
                ["Address", text(addressText(instance))],
                ["Tags", tags.length > 0 ? tags.map((tag) => [h("bdi", { class: "tag" }, tag), " "]) : null],
                ["Version", text(instance.version)],
                ["Id", h("code", {}, text(id))],
                ["Last error", text(instance.last_error)],
                [
                    "Metadata",
                    others.length > 0
                        ? others.map(([key, value]) =>
                              h("div", {}, h("bdi", { class: "muted" }, key), " ", text(value)),
                          )
                        : null,
                ],
            ]),
            instance.endpoints?.length > 0 &&
                table({
                    label: `Endpoints of ${id}`,
                    columns: endpointColumns,
                    rows: instance.endpoints,
                    sorting: {},
                    keyOf: (endpoint) => `${endpoint.name} ${endpoint.subject}`,
                }),
        ),
    );
}

const worstFirst = (instances) =>
    instances.toSorted((a, b) => rankOf(a) - rankOf(b) || compareNames(a.client?.name ?? a.id, b.client?.name ?? b.id));

function one(route) {
    const { answer, problem, warning } = read(`services/${encodeURIComponent(route.name)}`);
    const instances = answer?.instances ?? null;
    return [
        backLink(addressOf("services", "", { account }), "All services"),
        h(
            "div",
            { class: "heading" },
            h("h1", {}, h("bdi", {}, route.name)),
            h("p", {}, instances !== null && plural(instances.length, "instance")),
            accountField(route, account),
        ),
        warning,
        isIncomplete(answer) && incompleteSubjects(),
        instances?.[0]?.description && h("p", { class: "muted description" }, text(instances[0].description)),
        instances?.length > 0 && serviceCharts(answer.history),
        instances === null
            ? note(problem ?? "Loading instances…")
            : instances.length === 0
              ? !isIncomplete(answer) && note("This service is not running in this account.")
              : worstFirst(instances).slice(0, SHOWN_MAX).map(instanceCard),
        firstOf(instances ?? []),
    ];
}

export function view(route) {
    account = accountOf(route);
    return route.name === "" ? list(route) : one(route);
}
