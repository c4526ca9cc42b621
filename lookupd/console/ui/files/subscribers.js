// subscribers: who receives a subject: nodes, their matching subscriptions, and the clients that have them.

import { addressOf } from "./address.js";
import { get } from "./api.js";
import { missingNodes } from "./clients.js";
import { h } from "./dom.js";
import { compareNames, plural, whole } from "./format.js";
import { showAccount } from "./names.js";
import { cardLinks, caution, incompleteSubjects, isIncomplete, linkToClient, linkToNode, note } from "./parts.js";
import { watched, watchedEvery } from "./poll.js";

const POLL_MS = 3000;
const CLIENTS_POLL_MS = 5000;
const CLIENTS_MAX = 200;
const PATTERNS_MAX = 20; // of each node
const NAMES_MAX = 8; // for each of them

const lookUp = (path) =>
    get(path).catch((problem) => {
        if (problem.message === "SUBJECT_NOT_FOUND") return { nodes: [] };
        throw problem;
    });

// The daemon knows the subscriptions of nodes. For the clients it has to ask the nodes, which may take longer.
const watchNodes = watched(lookUp, { pauseMs: () => POLL_MS });
const watchClients = watchedEvery(CLIENTS_POLL_MS);
const watchAccounts = watchedEvery(CLIENTS_POLL_MS);

function names(clients, subject, queue) {
    const found = clients
        .filter((client) => client.subscriptions_list.some((one) => one.subject === subject && one.queue === queue))
        .sort((a, b) => compareNames(a.name, b.name));
    return (
        found.length > 0 && [
            ": ",
            found
                .slice(0, NAMES_MAX)
                .map((client, i) => [
                    i > 0 && ", ",
                    linkToClient(client.node_id, client.cid, client.name || (client.type === "http" && client.user)),
                ]),
            found.length > NAMES_MAX && " and others",
        ]
    );
}

const subscribers = ({ subject, plain, queues }, clients) => [
    plain && h("li", { key: "plain" }, "subscribers", names(clients, subject, "")),
    queues.map(({ name, members }) =>
        h(
            "li",
            { key: `queue ${name}` },
            "queue group ",
            h("bdi", {}, name),
            members > 1 && `\u00a0×\u00a0${whole(members)}`,
            names(clients, subject, name),
        ),
    ),
];

const nodeItem = (node, clients) =>
    h(
        "li",
        { key: node.id },
        h("h3", {}, linkToNode(node.id, node.name), node.zone && h("bdi", { class: "muted" }, node.zone)),
        h(
            "dl",
            {},
            node.interest
                .slice(0, PATTERNS_MAX)
                .map((item) =>
                    h(
                        "div",
                        { key: item.subject },
                        h("dt", {}, h("bdi", {}, item.subject)),
                        h("dd", {}, h("ul", {}, subscribers(item, clients))),
                    ),
                ),
        ),
        node.interest_total > PATTERNS_MAX &&
            h(
                "p",
                { class: "muted" },
                `and ${plural(node.interest_total - PATTERNS_MAX, "more subject", "more subjects")}`,
            ),
    );

function nobody(subject, account) {
    const others = (
        watchAccounts(`accounts?${new URLSearchParams({ subject, limit: 10 })}`).answer?.accounts ?? []
    ).filter(({ name }) => name !== account);
    return note(
        "Nobody subscribes to this subject",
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
    const query = new URLSearchParams({ subject, account, limit: CLIENTS_MAX });
    const { answer, problem, warning } = watchNodes(`lookup?${query}`);
    const clients =
        answer?.nodes.length > 0 ? watchClients(`clients?${query}&sort=connected`) : { answer: null, problem: null };
    const byNode = Map.groupBy(clients.answer?.clients ?? [], (client) => client.node_id);
    return h(
        "div",
        { class: "card subscribers" },
        h(
            "h2",
            { class: "subject" },
            h("bdi", {}, subject),
            clients.answer?.total > 0 &&
                cardLinks([plural(clients.answer.total, "client"), addressOf("clients", "", { account, subject })]),
        ),
        warning || clients.warning,
        isIncomplete(answer) && incompleteSubjects(),
        clients.answer !== null
            ? missingNodes(clients.answer)
            : clients.problem !== null && caution(`The names of the clients are missing. ${clients.problem}`),
        answer === null
            ? note(problem ?? "Querying the lookup daemon…")
            : answer.nodes.length === 0
              ? !isIncomplete(answer) && nobody(subject, account)
              : h(
                    "ul",
                    { class: "interest", "aria-label": "Nodes with subscribers" },
                    answer.nodes
                        .toSorted((a, b) => compareNames(a.name, b.name))
                        .map((node) => nodeItem(node, byNode.get(node.id) ?? [])),
                ),
    );
}
