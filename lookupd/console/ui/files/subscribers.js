// subscribers: the clients that subscribe to a subject, by node and subscription.
//
// It lists what the nodes say about their clients. The interest that they announce to each other would include stores
// and work queues, and omit the workers of a queue that another node owns.

import { addressOf } from "./address.js";
import { nodeOf } from "./client.js";
import { missingNodes } from "./clients.js";
import { h } from "./dom.js";
import { compareNames, plural, whole } from "./format.js";
import { isListener } from "./messages.js";
import { showAccount } from "./names.js";
import { cardLinks, linkToClient, linkToNode, note } from "./parts.js";
import { watchedEvery } from "./poll.js";

const POLL_MS = 3000;
const CLIENTS_MAX = 200;
const PATTERNS_MAX = 20; // of each node
const NAMES_MAX = 8; // for each of them

const watchClients = watchedEvery(POLL_MS);
const watchAccounts = watchedEvery(POLL_MS);

// Pairs of a name and its items, in the order of the names.
const grouped = (items, nameOf) => [...Map.groupBy(items, nameOf)].sort(([a], [b]) => compareNames(a, b));

function groupItem([queue, subscriptions]) {
    const clients = [...new Set(subscriptions.map(({ client }) => client))].sort((a, b) =>
        compareNames(a.name, b.name),
    );
    return h(
        "li",
        { key: queue },
        queue === "" ? "subscribers: " : ["queue group ", h("bdi", {}, queue), ": "],
        clients
            .slice(0, NAMES_MAX)
            .map((client, i) => [
                i > 0 && ", ",
                linkToClient(client.node_id, client.cid, client.name || (client.type === "http" && client.user)),
            ]),
        clients.length > NAMES_MAX && ` and ${whole(clients.length - NAMES_MAX)} more`,
    );
}

function nodeItem([name, clients]) {
    const all = clients.flatMap((client) => client.subscriptions_list.map((one) => ({ ...one, client })));
    const patterns = grouped(all, ({ subject }) => subject);
    const patternItem = ([pattern, subscriptions]) =>
        h(
            "div",
            { key: pattern },
            h("dt", {}, h("bdi", {}, pattern)),
            h("dd", {}, h("ul", {}, grouped(subscriptions, ({ queue }) => queue).map(groupItem))),
        );
    return h(
        "li",
        { key: name },
        h("h3", {}, linkToNode(clients[0].node_id, name)),
        h("dl", {}, patterns.slice(0, PATTERNS_MAX).map(patternItem)),
        (patterns.length > PATTERNS_MAX || clients.some((client) => client.subscriptions_omitted)) &&
            h("p", { class: "muted" }, "and more subjects"),
    );
}

function nobody(subject, account) {
    const others = (
        watchAccounts(`accounts?${new URLSearchParams({ subject, limit: 10 })}`).answer?.accounts ?? []
    ).filter(({ name }) => name !== account);
    return note(
        "No client subscribes to this subject",
        others.length === 0
            ? "."
            : [
                  " in this account, but in ",
                  others.map(({ name }, i) => [
                      i > 0 && ", ",
                      h("a", { href: addressOf("subjects", subject, { account: name }) }, showAccount(name)),
                  ]),
                  ".",
              ],
    );
}

export function subscribersCard(subject, account) {
    const { answer, problem, warning } = watchClients(
        `clients?${new URLSearchParams({ subject, account, limit: CLIENTS_MAX, sort: "connected" })}`,
    );
    const clients = answer?.clients.filter((client) => !isListener(client.node_id, client.cid)) ?? [];
    const unlisted = answer?.total - answer?.clients.length;
    return h(
        "div",
        { class: "card subscribers" },
        h(
            "h2",
            { class: "subject" },
            h("bdi", {}, subject),
            clients.length > 0 &&
                cardLinks([
                    plural(clients.length + unlisted, "client"),
                    addressOf("clients", "", { account, subject }),
                ]),
        ),
        warning,
        answer === null ? note(problem ?? "Querying the nodes…") : missingNodes(answer),
        clients.length > 0
            ? h(
                  "ul",
                  { class: "interest", "aria-label": "Nodes with subscribers" },
                  grouped(clients, nodeOf).map(nodeItem),
              )
            : answer?.missing_nodes.length === 0 && nobody(subject, account),
        h(
            "p",
            { class: "legend" },
            "Mappings, imports, permissions and leaf nodes also decide who receives a message. A trace shows them.",
        ),
        unlisted > 0 &&
            h("p", { class: "legend" }, `This omits the ${plural(unlisted, "client")} that connected last.`),
    );
}
