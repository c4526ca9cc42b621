// client: the detail view of one client, open or closed: #/clients/NODE_ID/CID

import { addressOfView } from "./accounts.js";
import { addressOf, matchesSearch, pageOffset } from "./address.js";
import { get } from "./api.js";
import { cluster, fullName } from "./cluster.js";
import { h } from "./dom.js";
import { ago, compareNames, duration, milliseconds, plural, short, size, whole } from "./format.js";
import { lossCard, recentColumns } from "./losses.js";
import { isKey, showAccount } from "./names.js";
import { backLink, facts, icon, linkTo, linkToNode, note, pager, searchField, state } from "./parts.js";
import { watched, watchedEvery } from "./poll.js";
import { sortBy, sorted, table } from "./table.js";

const POLL_MS = 2000;
const TRAFFIC_POLL_MS = 10_000;
const SUBSCRIPTIONS_PAGE = 100;

export const nameOf = (client) => client.name || `${client.type === "http" ? "HTTP client" : "client"} ${client.cid}`;

export const TYPES = { nats: "NATS", websocket: "WebSocket", http: "HTTP", mqtt: "MQTT", redis: "Redis" };
export const typeOf = ({ type }) => TYPES[type] ?? type;

// HTTP clients have none. The daemon's own connections speak NATS, but convert from HTTP.
export const libraryOf = ({ lang, version }) => (lang === "http" ? "" : `${lang} ${version}`.trim());

// The name of a node, with its cluster if there are several.
export const nodeOf = ({ node_id: id, node: name }) =>
    fullName(cluster.nodes.find((node) => node.id === id) ?? { name });

// Bytes in its outbox, and at its subscriptions.
export const waitingOf = (client) => client.pending_bytes + (client.waiting_bytes ?? 0);

// The reasons are those of /connz.
const REASONS = [
    [/^Client Closed/, "The client closed the connection itself."],
    [
        /^Slow Consumer \(Pending/,
        "It read too slowly: its pending data exceeded max_pending. The pending messages were lost.",
    ],
    [/^Slow Consumer/, "It accepted no data for write_deadline. The pending messages were lost."],
    [/^Stale Connection/, "It did not respond to pings from the node."],
    [/^(Read|Write) Error/, "The connection broke."],
    [/^Authentication Expired/, "Its token has expired. It can connect again with a new one."],
    [/^Authentication/, "It did not authenticate with valid credentials."],
    [/^Out Of Memory/, "The node was under memory pressure, and this client used much of it."],
    [/^Kicked/, "The node closed it at the request of an operator."],
    [/^Moved/, "The node closed it, to move it to another node."],
    [/^Unsupported/, "It requested an unsupported feature, and refuse_unsupported is set on the node."],
    [/^Server Shutdown/, "The node was shutting down."],
];

const isCutOff = (client) =>
    !["Client Closed", "Kicked", "Moved", "Server Shutdown", "Authentication Expired"].includes(client.reason);

export function stateOf(client) {
    if (!client.closed) return state(client.slow ? "slow" : "ok");
    return h(
        "span",
        { class: `state ${isCutOff(client) ? "warning" : "info"}` },
        icon(isCutOff(client) ? "warning" : "silent"),
        "closed",
    );
}

// --- reading

// Adds `rates` to the client, from this answer and the last.
async function read(path, round, last) {
    const {
        clients: [client = null],
        missing_nodes: missing,
    } = await get(path);
    if (missing.length > 0) throw new Error("NODE_DID_NOT_ANSWER");
    const at = performance.now();
    if (client !== null && last?.client) {
        client.rates = Object.fromEntries(
            ["in_msgs", "out_msgs", "in_bytes", "out_bytes"].map((name) => [
                name,
                (Math.max(0, client[name] - last.client[name]) / (at - last.at)) * 1000,
            ]),
        );
    }
    return { client, at };
}

const watch = watched(read, { pauseMs: (round) => (round === 0 ? POLL_MS / 2 : POLL_MS) });
const watchTraffic = watchedEvery(TRAFFIC_POLL_MS);

function watchClient(name) {
    const [node, cid] = name.split("/");
    return watch(`clients?${new URLSearchParams({ node, cid })}`);
}

// The frame also asks for the title before the login, when a request would make the browser ask for it again.
export function titleOf(name) {
    const client = cluster.info !== null && cluster.connection !== "refused" && watchClient(name).answer?.client;
    return client ? nameOf(client) : "Client";
}

// --- the detail view

const tile = (title, value, unit, ...lines) =>
    h(
        "section",
        { class: "card tile" },
        h("h2", {}, title),
        h("p", {}, h("span", { class: "value" }, value), " ", h("span", { class: "unit" }, unit)),
        lines.map((line) => h("p", { class: "muted" }, line)),
    );

// Nodes do not say how much waited for a closed client.
function tiles(client) {
    const traffic = (title, msgs, bytes) =>
        client.closed
            ? tile(title, short(client[msgs]), "messages", size(client[bytes]))
            : tile(
                  title,
                  short(client.rates?.[msgs]),
                  `messages/s · ${size(client.rates?.[bytes])}/s`,
                  `${plural(client[msgs], "message")} and ${size(client[bytes])} so far`,
              );
    return h(
        "div",
        { class: "tiles" },
        traffic("Sent", "in_msgs", "in_bytes"),
        traffic("Received", "out_msgs", "out_bytes"),
        !client.closed &&
            tile(
                "Pending",
                size(waitingOf(client)),
                "",
                client.slow ? "The client reads too slowly." : "until the client reads it",
            ),
        Boolean(client.slow_rule) &&
            tile("Dropped by a slow rule", short(client.dropped_msgs), "messages", bdi(client.slow_rule)),
    );
}

const whyClosed = (client) =>
    h(
        "p",
        { class: `card closed-reason error ${isCutOff(client) ? "caution" : "muted"}` },
        icon(isCutOff(client) ? "warning" : "info"),
        h(
            "span",
            {},
            h("strong", {}, `Closed ${ago(client.closed)}: ${client.reason}. `),
            REASONS.find(([pattern]) => pattern.test(client.reason))?.[1],
        ),
    );

// The other names are commands of Redis.
const UNSUPPORTED = new Map([
    ["session", "The node keeps no session. After a reconnect, the device receives nothing until it subscribes again."],
    ["qos", "The node has granted QoS 0. Messages in transit are lost if the connection breaks."],
    ["key_events", "natter has no keys, so it publishes no keyspace notifications."],
    ["numpat", "PUBSUB NUMPAT has counted the patterns of only one node."],
]);

const unsupported = (client) =>
    Boolean(client.unsupported) &&
    h(
        "section",
        { class: "card unsupported" },
        h("h2", {}, "Requested, but not supported"),
        facts(
            client.unsupported
                .split(" ")
                .map((name) => [
                    name,
                    UNSUPPORTED.get(name) ?? "This command returned an error, which the application may hide.",
                ]),
        ),
    );

const bdi = (text) => (text ? h("bdi", {}, text) : null);
const dateAndTime = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium", timeStyle: "medium" });
const moment = (time) => time && `${dateAndTime.format(new Date(time))} (${ago(time)})`;

const about = (client) =>
    h(
        "section",
        { class: "card" },
        h("h2", {}, "Connection"),
        facts([
            ["Node", linkToNode(client.node_id, nodeOf(client))],
            [
                "Account",
                h("a", { href: addressOf("clients", "", { account: client.account }) }, showAccount(client.account)),
            ],
            ["Account key", isKey(client.account) ? client.account : null],
            ["User", bdi(client.user)],
            ["Address", `${client.ip}:${client.port}`],
            ["Encryption", client.tls ? `TLS ${client.tls}` : "none"],
            ["Protocol", typeOf(client)],
            ["Library", bdi(libraryOf(client))],
            ["Round trip", client.rtt_ms > 0 ? milliseconds(client.rtt_ms) : null],
            ["Connected", moment(client.connected)],
            ["Closed", moment(client.closed)],
            ["Idle", client.closed ? null : duration(client.idle_s)],
            ["Refused subscriptions", client.refused_subscriptions],
            ["Id on its node", client.cid],
        ]),
    );

const sorting = sortBy("msgs", true);

const subjectColumn = (account) => ({
    key: "name",
    title: "Subject",
    value: (row) => row.subject,
    show: (row) => linkTo("subjects", row.subject, { account }),
});

function subscriptions(client) {
    const columns = [
        subjectColumn(client.account),
        { key: "queue", title: "Queue group", value: (row) => row.queue, show: (row) => bdi(row.queue) ?? "–" },
        { key: "msgs", title: "Received", isNumber: true, value: (row) => row.msgs, show: (row) => short(row.msgs) },
    ];
    // A client may subscribe to the same subject twice.
    const all = client.subscriptions_list
        .filter((row) => matchesSearch(row.subject, row.queue))
        .toSorted((a, b) => compareNames(a.subject, b.subject))
        .map((row, key) => ({ ...row, key }));
    const [offset, listed] = [pageOffset(), client.subscriptions_list.length];
    const rows = sorted(all, columns, sorting).slice(offset, offset + SUBSCRIPTIONS_PAGE);
    const none =
        client.subscriptions === 0
            ? "It has no subscriptions."
            : `${plural(client.subscriptions, "subscription")}. The node does not list them${client.closed ? " for closed clients" : ""}.`;
    return h(
        "section",
        { class: "card subscriptions" },
        h("h2", {}, "Subscriptions", listed > 0 && searchField({ label: "Search subscriptions" })),
        rows.length === 0
            ? note(listed > 0 ? "No subscription matches this search." : none)
            : table({ label: "Subscriptions", columns, rows, sorting, keyOf: (row) => row.key }),
        pager({
            label: "Pages of subscriptions",
            offset,
            count: rows.length,
            limit: SUBSCRIPTIONS_PAGE,
            total: all.length,
        }),
        listed > 0 &&
            listed < client.subscriptions &&
            h("p", { class: "legend" }, `The node has listed only ${whole(listed)} of ${whole(client.subscriptions)}.`),
    );
}

const trafficOf = ({ node_id: node, account }) =>
    watchTraffic(`traffic?${new URLSearchParams({ node, account, limit: 400 })}`).answer;

function refusals(client) {
    const answer = trafficOf(client);
    return lossCard(
        "Refused or lost",
        recentColumns.filter(({ key }) => key !== "client"),
        (answer?.lost ?? []).filter((row) => row.cid === client.cid),
        `in the last ${whole(answer?.seconds)} s`,
    );
}

// In this list of the node, clients with the same name and address share a row.
function withoutSubscribers(client) {
    const answer = trafficOf(client);
    const rows = (answer?.no_subscribers ?? []).filter(
        (row) => row.cid === client.cid || (row.name !== "" && row.name === client.name && row.ip === client.ip),
    );
    const columns = [
        subjectColumn(client.account),
        { key: "msgs", title: "Messages", isNumber: true, show: (row) => short(row.msgs) },
    ];
    return (
        rows.length > 0 &&
        h(
            "section",
            { class: "card unheard" },
            h(
                "h2",
                {},
                "Sent without subscribers",
                h("span", { class: "muted" }, `in the last ${whole(answer.seconds)} s`),
            ),
            table({
                label: "Messages without subscribers",
                columns: columns.map(({ value, ...column }) => column),
                rows: rows.slice(0, 20),
                sorting: {},
                keyOf: (row) => `${row.cid} ${row.subject}`,
            }),
        )
    );
}

export function view(name) {
    const { answer, problem, warning } = watchClient(name);
    const client = answer?.client;
    return [
        backLink(addressOfView("clients"), "All clients"),
        h(
            "div",
            { class: "heading" },
            h("h1", {}, bdi(titleOf(name))),
            client && stateOf(client),
            client && h("p", {}, "on ", bdi(nodeOf(client))),
        ),
        warning,
        !client
            ? note(
                  answer === null
                      ? (problem ?? "Querying the node…")
                      : "The node does not know this client. It remembers only the clients that were closed last (max_closed_clients).",
              )
            : [
                  client.closed && whyClosed(client),
                  tiles(client),
                  h(
                      "div",
                      { class: "columns" },
                      about(client),
                      h(
                          "div",
                          { class: "stack" },
                          unsupported(client),
                          refusals(client),
                          withoutSubscribers(client),
                          subscriptions(client),
                      ),
                  ),
              ],
    ];
}
