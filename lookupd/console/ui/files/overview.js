// overview: problems first, then the charts and the picture of the cluster, and beside them the top talkers and what
// has happened.

import { addressOf } from "./address.js";
import { cluster, fullName, nodeCount } from "./cluster.js";
import { h } from "./dom.js";
import { drainProblem } from "./drain.js";
import { latestEvents } from "./events.js";
import { busiest, charts } from "./figures.js";
import { plural, version } from "./format.js";
import { leafnodeCard } from "./leafnodes.js";
import { dismissButton } from "./lost.js";
import { icon, note } from "./parts.js";
import { clusterPicture } from "./picture.js";
import { clientsOf, problemList } from "./problems.js";
import { talkersCard } from "./talkers.js";

export const title = "Overview";

const serviceLink = ({ service, account }) => [
    " ",
    h("a", { href: addressOf("services", service, { account }) }, "Show the service"),
];

export const isOfQueues = ({ kind }) => kind === "work_queues" || kind === "jobs_lost";
const viewLink = (view) => [" ", h("a", { href: addressOf(view, "") }, `Show the ${view}`)];

function moreAbout(problem) {
    if (problem.service) return serviceLink(problem);
    if (problem.kind === "lost_messages") return viewLink("losses");
    return isOfQueues(problem) ? viewLink("queues") : clientsOf(problem);
}

// For the list, and for the badge that counts its entries.
export function allProblems() {
    return cluster.problems.map((problem) => ({
        ...problem,
        more: moreAbout(problem),
        ...drainProblem(problem),
        node: problem.node && { id: problem.node_id, name: fullName({ name: problem.node, cluster: problem.cluster }) },
        action: /node_lost$/.test(problem.kind) && dismissButton(problem.node_id),
    }));
}

function problems() {
    if (cluster.problems.length === 0 && cluster.nodes.length === 0) return null; // the next answer has the problem
    if (cluster.problems.length === 0) return h("p", { class: "all-well" }, icon("ok"), "No problems");
    return problemList("Problems", allProblems());
}

function summary() {
    const clusters = new Set(cluster.nodes.map((node) => node.cluster));
    const zones = new Set(cluster.nodes.map((node) => node.zone).filter(Boolean));
    const versions = [...new Set(cluster.nodes.map((node) => version(node.version)))];
    return [
        nodeCount(),
        zones.size > 0 && plural(zones.size, "zone"),
        clusters.size > 1 && plural(clusters.size, "cluster"),
        versions.length === 1 ? `version ${versions[0]}` : versions.length > 1 && `${versions.length} versions`,
    ]
        .filter(Boolean)
        .join(" · ");
}

export function view() {
    const names = [...new Set(cluster.nodes.map((node) => node.cluster))];
    return [
        h(
            "div",
            { class: "heading" },
            h("h1", {}, names.length > 1 ? "All clusters" : names[0] || "Cluster"),
            h("p", {}, summary()),
        ),
        problems(),
        h(
            "div",
            { key: "board", class: "board" },
            h(
                "div",
                { class: "stack" },
                cluster.nodes.length + cluster.tombstones.length > 0 && charts(undefined, busiest()),
                h(
                    "section",
                    { key: "picture", class: "card" },
                    h("h2", {}, "Nodes and routes"),
                    cluster.nodes.length === 0
                        ? note("Start a node with ", h("code", {}, "--lookupd"), " and the address of this daemon.")
                        : clusterPicture(),
                ),
            ),
            h("div", { class: "stack" }, talkersCard(), latestEvents()),
        ),
        leafnodeCard(),
    ];
}
