// lost: nodes that are gone, and how an operator dismisses them.

import { parameter } from "./address.js";
import { explain, post } from "./api.js";
import { cluster, fullName, mayAct, refresh } from "./cluster.js";
import { h } from "./dom.js";
import { latestEvents } from "./events.js";
import { showAccount } from "./names.js";
import { confirm, note, report, state } from "./parts.js";
import { problemList } from "./problems.js";

const REASONS = {
    left: "was shut down",
    closed: "disconnected without notice",
    silent: "stopped responding",
    tombstoned: "left after an operator had hidden it",
};

async function dismiss(gone) {
    const text = `It will no longer be shown as lost${gone.account ? "" : ", and its alert ends"}. Its events stay.`;
    if (!(await confirm({ title: `Dismiss ${fullName(gone)}?`, text, action: "Dismiss" }))) return;
    try {
        await post(`nodes/${encodeURIComponent(gone.id)}/dismiss`);
        report(`${fullName(gone)} is dismissed.`);
        document.getElementById("main").focus({ preventScroll: true }); // the button disappears
        await refresh();
    } catch (error) {
        report(`${fullName(gone)}: ${explain(error)}`, true);
    }
}

// Nothing if the node with this id is not lost.
export function dismissButton(id) {
    const gone = cluster.tombstones.find((node) => node.id === id);
    return (
        gone?.lost === true &&
        mayAct() &&
        h(
            "button",
            {
                type: "button",
                class: "small",
                "aria-label": `Dismiss ${fullName(gone)}`,
                onclick: () => dismiss(gone),
            },
            "Dismiss…",
        )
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
    const last = lastNamed(name) ?? { name, cluster: parameter("cluster") };
    const gone = cluster.tombstones.find((node) => node.id === last.id);
    return [
        h(
            "div",
            { class: "heading" },
            h("h1", {}, title),
            gone?.lost && state("lost"),
            gone?.account && h("p", {}, "leaf node in the account ", showAccount(gone.account)),
            gone?.zone && h("p", {}, "zone ", h("bdi", {}, gone.zone)),
        ),
        gone === undefined
            ? note("This node is not registered with the lookup daemon.")
            : problemList("Problems", [problemOf(gone)]),
        latestEvents(last),
    ];
}
