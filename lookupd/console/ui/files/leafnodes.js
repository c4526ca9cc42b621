// leafnodes: connections to leaf nodes and hubs, for the picture and for lists. The daemon asks the nodes.

import { nodeOf } from "./client.js";
import { cluster } from "./cluster.js";
import { h } from "./dom.js";
import { compareNames, whole } from "./format.js";
import { keyOfLink, linkColumns, watchLinks } from "./links.js";
import { showAccount } from "./names.js";
import { linkToNode, state } from "./parts.js";
import { sortBy, sorted, table } from "./table.js";

const watch = watchLinks("leafnodes");

// Each leaf node or hub once, with the connections of all nodes. A hub that is down has no name yet, and a
// lost leaf node has no connections.
export function allPeers() {
    const groups = Map.groupBy(watch().rows, (row) => `${row.kind} ${row.state} ${row.name ?? row.address}`);
    const lost = cluster.tombstones
        .filter(({ account }) => account)
        .map(({ id, name }) => ({ key: id, name, kind: "leaf", state: "lost", connections: [] }));
    return [...groups]
        .map(([key, connections]) => ({
            key,
            name: connections[0].name || connections[0].address,
            kind: connections[0].kind,
            state: connections[0].state,
            connections,
        }))
        .concat(lost)
        .sort((a, b) => compareNames(a.state, b.state) || compareNames(a.name, b.name));
}

const KINDS = { hub: "hub", leaf: "leaf node" };
const sorting = sortBy("name", false, "leafnodes");

const columns = [
    {
        key: "name",
        title: "Connected to",
        value: (row) => row.name || row.address,
        show: (row) => [
            h("span", { class: "main" }, h("bdi", {}, row.name || row.address)),
            h("span", { class: "sub" }, `${KINDS[row.kind]}${row.name ? ` · ${row.address}` : ""}`),
        ],
    },
    { key: "state", title: "State", show: (row) => state(row.state) },
    { key: "node", title: "Node", show: (row) => linkToNode(row.node_id, nodeOf(row)) },
    {
        key: "account",
        title: "Account",
        isLess: true,
        isOnPhone: true,
        show: (row) => [
            h("span", { class: "main" }, showAccount(row.account)),
            row.remote_account &&
                row.remote_account !== row.account &&
                h("span", { class: "sub" }, `the ${KINDS[row.kind]} calls it `, h("bdi", {}, row.remote_account)),
        ],
    },
    ...linkColumns,
];

// The connections of all nodes, or of one. False if there are none.
export function leafnodeCard(nodeId) {
    const { rows, answer, warning } = watch(nodeId);
    const shown = nodeId === undefined ? columns : columns.filter(({ key }) => key !== "node");
    return (
        rows.length > 0 &&
        h(
            "section",
            { key: "leafnodes", class: "card leafnodes" },
            h("h2", {}, "Leaf nodes and hubs"),
            warning,
            table({
                label: "Leaf nodes and hubs",
                columns: shown,
                rows: sorted(rows, columns, sorting),
                sorting,
                keyOf: keyOfLink,
            }),
            answer.total > rows.length &&
                h("p", { class: "legend" }, `The first ${whole(rows.length)} of ${whole(answer.total)}.`),
        )
    );
}
