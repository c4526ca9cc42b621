// clients: the connections of all nodes. The daemon asks the nodes; slow clients come first.
//
// The address has the filters: #/clients?node=n1&account=SHOP&state=closed&subject=orders.paid&type=mqtt&sort=sent

import { accountSearch, byAccountText, GLOBAL_ACCOUNT, knownAccounts } from "./accounts.js";
import { addressOf, nodeFilter, pageOffset, parameters, searchText } from "./address.js";
import * as client from "./client.js";
import { cluster, fullName } from "./cluster.js";
import { h } from "./dom.js";
import { ago, compareNames, milliseconds, plural, short, size, whole } from "./format.js";
import { accountText } from "./names.js";
import {
    cardLinks,
    caution,
    linkTo,
    linkToClient,
    linkToNode,
    note,
    pager,
    searchField,
    selectField,
} from "./parts.js";
import { watchedEvery } from "./poll.js";
import { table } from "./table.js";

export const title = "Clients";
export const { titleOf } = client;

const LIMIT = 50;
const CARD_LIMIT = 10;
const OFFSET_MAX = 4000; // the daemon's limit
const NAMES_MAX = 5; // of nodes that did not respond
const POLL_MS = 3000;
const STATES = [
    ["", "Open"],
    ["closed", "Closed"],
    ["all", "All"],
];
const SORTS = [
    ["pending", "Most pending data"],
    ["sent", "Most messages sent"],
    ["msgs", "Most messages received"],
    ["subs", "Most subscriptions"],
    ["connected", "Oldest connection"],
];
const SORTED_COLUMNS = {
    pending: "pending",
    sent: "in",
    msgs: "out",
    subs: "subs",
    connected: "since",
    closed: "reason",
};

const watch = watchedEvery(POLL_MS, { isSmooth: true });
const watchNode = watchedEvery(POLL_MS);

const sub = (text) => h("span", { class: "sub" }, h("bdi", {}, text));

function libraryOf(c) {
    const [first = "–", second] = [client.libraryOf(c), c.type !== "nats" && client.typeOf(c)].filter(Boolean);
    return [h("bdi", { class: "main" }, first), second && sub(second)];
}

// The names of all ServiceAccounts of Kubernetes begin alike, and that part would fill the column.
const shortUser = (user) => user?.replace(/^system:serviceaccount:([^:]+):/, "$1/");

const columns = [
    {
        key: "name",
        title: "Client",
        show: (c) => [
            h("span", { class: "main" }, linkToClient(c.node_id, c.cid, client.nameOf(c))),
            sub(`${c.ip}:${c.port}`),
        ],
    },
    { key: "state", title: "State", show: client.stateOf },
    {
        key: "unsupported",
        title: "Not supported",
        show: (c) =>
            c.unsupported
                ? h("bdi", { class: "main", title: c.unsupported }, c.unsupported.replaceAll(" ", ", "))
                : null,
    },
    {
        key: "reason",
        title: "Closed",
        show: (c) => (c.closed ? [h("span", { class: "main" }, c.reason), sub(ago(c.closed))] : null),
    },
    {
        key: "user",
        title: "User",
        isLess: true,
        isOnPhone: true,
        show: (c) => [
            h("bdi", { class: "main", title: c.user }, shortUser(c.user) || "–"),
            c.account !== GLOBAL_ACCOUNT && sub(accountText(c.account)),
        ],
    },
    { key: "node", title: "Node", show: (c) => linkToNode(c.node_id, client.nodeOf(c)) },
    { key: "pending", title: "Pending", isNumber: true, show: (c) => size(c.closed ? null : client.waitingOf(c)) },
    {
        key: "rule",
        title: "Slow rule",
        show: (c) =>
            c.slow_rule
                ? [
                      h("bdi", { class: "main", title: c.slow_rule }, c.slow_rule),
                      sub(`${short(c.dropped_msgs)} dropped`),
                  ]
                : null,
    },
    { key: "in", title: "Sent", isNumber: true, show: (c) => short(c.in_msgs) },
    { key: "out", title: "Received", isNumber: true, show: (c) => short(c.out_msgs) },
    { key: "subs", title: "Subs", isNumber: true, isLess: true, isOnPhone: true, show: (c) => whole(c.subscriptions) },
    { key: "rtt", title: "Round trip", isNumber: true, isLess: true, show: (c) => milliseconds(c.rtt_ms || null) },
    { key: "library", title: "Library", isLess: true, show: (c) => libraryOf(c) },
    { key: "since", title: "Connected", isLess: true, show: (c) => ago(c.connected) },
];

// The address of the first page with other filters.
const changed = (filters) => addressOf("clients", "", { ...Object.fromEntries(parameters()), ...filters, offset: 0 });

// With <filters>, a click on a heading chooses the order.
function clientTable(rows, { hidden = [], filters }) {
    hidden.push(...(rows.some((c) => c.closed) ? ["rtt", "library"] : ["reason"]));
    hidden.push(...(rows.some((c) => c.slow_rule) ? ["rtt", "library"] : ["rule"]));
    hidden.push(rows.some((c) => c.unsupported) ? "rtt" : "unsupported");
    const shown = columns
        .filter(({ key }) => !hidden.includes(key))
        .map((column) => {
            const [sort] =
                (filters && sortsOf(filters.state).find(([key]) => SORTED_COLUMNS[key] === column.key)) ?? [];
            return {
                ...column,
                onchoose:
                    sort &&
                    (() => {
                        location.hash = changed({ ...filters, sort });
                    }),
            };
        });
    const sorting = filters ? { key: SORTED_COLUMNS[sortOf(filters)], isDown: true } : {};
    return table({ label: "Clients", columns: shown, rows, sorting, keyOf: (c) => `${c.node_id} ${c.cid}` });
}

const some = (names) =>
    names.slice(0, NAMES_MAX).join(", ") +
    (names.length > NAMES_MAX ? ` and ${whole(names.length - NAMES_MAX)} more` : "");

export const missingNodes = (answer) => [
    answer.missing_nodes.length > 0 &&
        caution(
            `The list omits the clients of ${some(answer.missing_nodes.toSorted(compareNames))}, which did not respond in time.`,
        ),
    answer.incomplete_nodes.length > 0 &&
        caution(`There are too many clients on ${some(answer.incomplete_nodes)} to search them all.`),
];

// --- the clients of one node, for its detail view

export function clientsCard(shown) {
    const node = nodeFilter(shown);
    const { answer, problem, warning } = watchNode(
        `clients?${new URLSearchParams({ node: shown.id, limit: CARD_LIMIT })}`,
    );
    const link = (text, state) => [text, addressOf("clients", "", { node, state })];
    return h(
        "section",
        { key: "clients", class: "card node-clients" },
        h(
            "h2",
            {},
            "Clients",
            cardLinks(
                link(answer?.total > CARD_LIMIT ? `All ${whole(answer.total)} clients` : "All clients"),
                link("Closed clients", "closed"),
            ),
        ),
        warning,
        answer === null
            ? note(problem ?? "Querying the node…")
            : [
                  missingNodes(answer),
                  answer.clients.length > 0
                      ? clientTable(answer.clients, { hidden: ["node"] })
                      : answer.missing_nodes.length === 0 && note("No client is connected."),
                  answer.total > answer.clients.length &&
                      h(
                          "p",
                          { class: "legend" },
                          h(
                              "a",
                              { href: addressOf("clients", "", { node }) },
                              `and ${whole(answer.total - answer.clients.length)} more`,
                          ),
                      ),
              ],
    );
}

// --- the list

const sortsOf = (state) =>
    state === "closed" ? [["closed", "Last closed"], ...SORTS.filter(([key]) => key !== "pending")] : SORTS;

function readFilters(query) {
    const { node = "", account = "", subject = "", state, sort, type = "" } = Object.fromEntries(query);
    const chosen = cluster.nodes.find(({ id }) => id === node);
    return {
        node: chosen ? nodeFilter(chosen) : node,
        account,
        type,
        subject: account && subject,
        state: STATES.some(([key]) => key === state) ? state : "",
        sort: sortsOf(state).some(([key]) => key === sort) ? sort : "",
    };
}

const sortOf = ({ sort, state }) => sort || sortsOf(state)[0][0];

function filterFields(filters, rows) {
    const field = (name, label, options, value = filters[name]) =>
        selectField({
            key: name,
            label,
            value,
            options: options.some(([key]) => key === value) ? options : [...options, [value, value]],
            onchange: (chosen) => {
                location.hash = changed({ ...filters, [name]: chosen });
            },
        });
    const accounts = [...new Set([...knownAccounts().map(({ name }) => name), ...rows.map((c) => c.account)])].sort(
        byAccountText,
    );
    return h(
        "div",
        { key: "filters", class: "filters" },
        field("state", "State", STATES),
        field("type", "Protocol", [["", "All"], ...Object.entries(client.TYPES)]),
        field("node", "Node", [["", "All"], ...cluster.nodes.map((node) => [nodeFilter(node), fullName(node)])]),
        accountSearch(),
        field("account", "Account", [["", "All"], ...accounts.map((name) => [name, accountText(name)])]),
        field("sort", "Sort by", sortsOf(filters.state), sortOf(filters)),
        filters.subject !== "" &&
            h(
                "p",
                { class: "muted" },
                "Only those that subscribe to ",
                linkTo("subjects", filters.subject, { account: filters.account }),
                " · ",
                h("a", { href: changed({ ...filters, subject: "" }) }, "Show all"),
            ),
    );
}

const pages = (answer) =>
    pager({
        label: "Pages of clients",
        offset: answer.offset,
        count: answer.clients.length,
        limit: LIMIT,
        total: answer.total,
        offsetMax: OFFSET_MAX,
    });

function list(query) {
    const search = searchText();
    const filters = readFilters(query);
    const { answer, problem, warning } = watch(
        `clients?${new URLSearchParams({ ...filters, sort: sortOf(filters), search, limit: LIMIT, offset: pageOffset() })}`,
    );
    const isPartial = answer?.missing_nodes.length > 0;
    const count =
        answer &&
        (!isPartial
            ? plural(answer.total, "client")
            : answer.total > 0
              ? `at least ${plural(answer.total, "client")}`
              : "number unknown");
    const none = isPartial
        ? "It is unknown which clients these nodes have."
        : search !== ""
          ? "No client matches this search."
          : Object.values(filters).some(Boolean)
            ? "No client matches these filters."
            : "No client is connected.";
    return [
        h(
            "div",
            { key: "heading", class: "heading" },
            h("h1", {}, "Clients"),
            h("p", {}, count),
            searchField({
                label: "Search clients",
                placeholder: "Name, user, address, node",
            }),
        ),
        filterFields(filters, answer?.clients ?? []),
        warning,
        answer === null
            ? note(problem ?? "Querying the nodes…")
            : [
                  missingNodes(answer),
                  answer.clients.length === 0 ? note(none) : clientTable(answer.clients, { filters }),
                  pages(answer),
              ],
    ];
}

export const view = ({ name, query }) => (name === "" ? list(query) : client.view(name));
