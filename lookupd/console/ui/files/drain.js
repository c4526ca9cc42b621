// drain: the button that drains or undrains a node, and how far a drain has come.

import { addressOf, nodeFilter } from "./address.js";
import { explain, get, getAll, post } from "./api.js";
import { cluster, fullName, redraw, refresh } from "./cluster.js";
import { h } from "./dom.js";
import { plural } from "./format.js";
import { LINKS_MAX } from "./links.js";
import { confirm, icon, report, state } from "./parts.js";
import { watched } from "./poll.js";

// --- progress

const clientsLeft = (node) =>
    h(
        "a",
        { href: addressOf("clients", "", { node: nodeFilter(node) }) },
        `${plural(node.load.connections, "client")} left`,
    );

const POLL_MS = 2000;

// The key has the ids of nodes. Returns the numbers of their leaf nodes, without the nodes that did not respond.
const watchLeafNodes = watched(
    async (ids) => {
        const counts = new Map();
        for (const id of ids.split(" ")) {
            const { leafnodes, missing_nodes: missing } = await getAll(
                `leafnodes?${new URLSearchParams({ node: id, limit: 1000 })}`,
                "leafnodes",
                LINKS_MAX,
            );
            if (missing.length === 0) counts.set(id, leafnodes.filter(({ kind }) => kind === "leaf").length);
        }
        return counts;
    },
    { pauseMs: () => POLL_MS },
);

const idsOf = (isWanted) =>
    cluster.nodes
        .filter(isWanted)
        .map(({ id }) => id)
        .join(" ");

const hasNoClients = (node) => node.state === "draining" && node.load?.connections === 0;

// Of a draining node without clients. Leaf nodes stay if no other node can take them. Undefined: not known.
const leafNodesLeft = (node) =>
    hasNoClients(node) ? watchLeafNodes(idsOf(hasNoClients)).answer?.get(node.id) : undefined;

// --- what stopping would lose

const NOUNS = { work_queues: "job", values: "stored message" };

// Returns words such as "3 jobs", or "" if nothing would be lost. Undefined if the node does not say, as a nats-server.
async function readLoss(id) {
    const counts = (await get(`nodes/${encodeURIComponent(id)}/config`).catch(() => null))?.natter?.lost_on_stop;
    if (counts === undefined) return undefined;
    const parts = Object.entries(NOUNS)
        .filter(([name]) => counts[name] > 0)
        .map(([name, noun]) => plural(counts[name], noun));
    return parts.join(" and ");
}

const watchLosses = watched(
    async (ids) => {
        const losses = new Map();
        for (const id of ids.split(" ")) losses.set(id, await readLoss(id));
        return losses;
    },
    { pauseMs: () => POLL_MS },
);

const lossOf = (node) => watchLosses(idsOf(({ state }) => state === "draining")).answer?.get(node.id);

const lossWarning = (loss) =>
    `Stopping it would lose ${loss} that no node in service has. First undrain or start another node with the same rules.`;

export function drainState(node) {
    if (node.stopping) return state("stopping");
    const leafs = leafNodesLeft(node);
    const loss = lossOf(node);
    const show = (shape, ...text) => h("span", { class: `state ${shape} drain` }, icon(shape), h("span", {}, text));
    if (leafs === 0 && loss === "") return show("ok", "empty: safe to stop");
    return show(
        loss ? "warning" : "draining",
        "draining",
        leafs === 0 && !loss && ", no clients left",
        leafs > 0 ? `, ${plural(leafs, "leaf node")} left` : node.load?.connections > 0 && [", ", clientsLeft(node)],
        loss && `: stopping it would lose ${loss}`,
    );
}

// Describes the problem "node_draining" with what is left on the node, which the API does not count.
export function drainProblem({ kind, text, node_id: id }) {
    const node = kind === "node_draining" && cluster.nodes.find((one) => one.id === id);
    if (node?.stopping) return { text: "The node is shutting down." };
    if (!node?.load) return null;
    const leafs = leafNodesLeft(node);
    const loss = lossOf(node);
    if (loss) return { text: `The node is draining. ${lossWarning(loss)}` };
    if (leafs === 0 && loss === "") return { severity: "ok", text: "The node is empty and safe to stop." };
    if (leafs > 0)
        return {
            text: `The node is draining, but is still the hub of ${plural(leafs, "leaf node")}. Stopping it would disconnect ${leafs === 1 ? "that one" : "them"}.`,
        };
    return node.load.connections === 0 || text.includes("keeps its clients")
        ? null
        : { text: "The node is draining, with", more: [" ", clientsLeft(node), "."] };
}

// --- the action

let changing = null; // the id of a node

function drainQuestion(node) {
    const peers = cluster.nodes.filter((other) => other.cluster === node.cluster && other.id !== node.id);
    const left = peers.filter(
        (other) =>
            other.state === "up" &&
            !cluster.problems.some(({ kind, node_id: id }) => kind === "not_ready" && id === other.id),
    ).length;
    const isFew = left < 2 || left * 2 < peers.length + 1;
    const rest =
        left === 0
            ? "No other node of this cluster accepts clients."
            : `${isFew ? "Only " : ""}${plural(left, "node")} will still accept clients.`;
    const clients = node.load === null ? "Its clients" : `Its ${plural(node.load.connections, "client")}`;
    return {
        title: `Drain ${fullName(node)}?`,
        action: "Drain",
        warning: isFew && rest,
        text:
            `The cluster will send no new clients to this node. ${clients} will move to other nodes, a few per second. ` +
            `Clients that can reach only this node will be locked out. ${isFew ? "" : rest}`,
    };
}

async function change(node, name) {
    if (changing === node.id) return;
    const isAgreed = await confirm(
        name === "drain"
            ? drainQuestion(node)
            : {
                  title: `Undrain ${fullName(node)}?`,
                  action: "Undrain",
                  text: "New clients will be sent to this node again.",
              },
    );
    if (!isAgreed) return;
    changing = node.id;
    redraw();
    try {
        await post(`nodes/${encodeURIComponent(node.id)}/${name}`);
        report(`${fullName(node)} ${name === "drain" ? "is draining" : "accepts new clients"}.`);
        await refresh();
    } catch (error) {
        report(`${fullName(node)}: ${explain(error)}`, true);
    }
    changing = null;
    redraw();
}

// A disabled button would lose the focus.
export function drainButton(node, isInRow = false) {
    if (node.stopping) return null;
    const isRunning = changing === node.id;
    const verb = node.state === "up" ? "Drain" : "Undrain";
    return h(
        "button",
        {
            type: "button",
            class: isInRow ? "small" : "action",
            "aria-label": isInRow && !isRunning && `${verb} ${fullName(node)}`,
            "aria-disabled": isRunning ? "true" : null,
            onclick: () => change(node, verb.toLowerCase()),
        },
        isRunning ? "Waiting…" : `${verb}…`,
    );
}
