// lost: nodes that are gone, and how an operator dismisses them.

import { parameter } from "./address.js";
import { explain, post } from "./api.js";
import { cluster, fullName, redraw, refresh } from "./cluster.js";
import { h } from "./dom.js";
import { latestEvents } from "./events.js";
import { showAccount } from "./names.js";
import { announce, confirm, note, state } from "./parts.js";
import { problemList } from "./problems.js";

const REASONS = {
    left: "was shut down",
    closed: "disconnected without notice",
    silent: "stopped responding",
    tombstoned: "left after an operator had hidden it",
};

let failure = null; // { id, text }

async function dismiss(gone) {
    const text = `It will no longer be shown as lost${gone.account ? "" : ", and its alert ends"}. Its events stay.`;
    if (!(await confirm({ title: `Dismiss ${fullName(gone)}?`, text, action: "Dismiss" }))) return;
    try {
        await post(`nodes/${encodeURIComponent(gone.id)}/dismiss`);
        failure = null;
        announce(`${fullName(gone)} is dismissed.`);
        document.getElementById("main").focus({ preventScroll: true }); // the button disappears
        await refresh();
    } catch (error) {
        failure = { id: gone.id, text: explain(error) };
    }
    redraw();
}

// Nothing if the node with this id is not lost.
export function dismissButton(id) {
    const gone = cluster.tombstones.find((node) => node.id === id);
    return (
        gone?.lost === true && [
            h(
                "button",
                {
                    type: "button",
                    class: "small",
                    "aria-label": `Dismiss ${fullName(gone)}`,
                    onclick: () => dismiss(gone),
                },
                "Dismiss…",
            ),
            failure?.id === id && h("span", { class: "error", role: "alert" }, failure.text),
        ]
    );
}

const problemOf = (gone) => ({
    severity: !gone.missing ? "info" : gone.account ? "warning" : "critical",
    since: gone.since,
    action: dismissButton(gone.id),
    text: `The ${gone.account ? "leaf node" : "node"} ${REASONS[gone.reason] ?? "is gone"}.${gone.lost && !gone.missing ? " Another one has replaced it." : ""}`,
});

// For the list of nodes: those that the cluster lacks, or all others.
export const goneNodes = (isMissing) =>
    problemList(
        isMissing ? "Lost nodes" : "Former nodes",
        cluster.tombstones
            .filter((gone) => gone.missing === isMissing)
            .map((gone) => ({ ...problemOf(gone), node: { id: gone.id, name: fullName(gone) } })),
    );

// Those of <nodes> that the address means by <name>, which may also be an id.
export const named = (nodes, name) =>
    nodes.filter(
        (node) => node.id === name || (node.name === name && ["", node.cluster].includes(parameter("cluster"))),
    );

// The last node that had this name.
export const lastNamed = (name) =>
    named(
        [
            ...cluster.tombstones.toSorted((a, b) => Date.parse(b.since) - Date.parse(a.since)),
            ...cluster.events.map(({ node }) => node),
        ],
        name,
    )[0];

// The page of a node that is not registered. <name> is its id or name.
export function formerNode(name, title) {
    const id = lastNamed(name)?.id ?? name;
    const gone = cluster.tombstones.find((node) => node.id === id);
    return [
        h(
            "div",
            { class: "heading" },
            h("h1", {}, title),
            gone?.lost && state("lost"),
            gone?.account && h("p", {}, "leaf node in the account ", showAccount(gone.account)),
            gone?.zone && h("p", {}, "zone ", h("bdi", {}, gone.zone)),
        ),
        gone === undefined ? note("No such node is registered.") : problemList("Problems", [problemOf(gone)]),
        cluster.events.some((event) => event.node.id === id) && latestEvents(id),
    ];
}
