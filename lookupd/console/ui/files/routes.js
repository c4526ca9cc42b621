// routes: the routes between nodes, for the picture and for the detail view of a node. The daemon asks the nodes.

import { cluster } from "./cluster.js";
import { h } from "./dom.js";
import { compareNames, whole } from "./format.js";
import { combine, linkColumns, watchLinks } from "./links.js";
import { linkToNode, note } from "./parts.js";
import { sortBy, sorted, table } from "./table.js";

const SHOWN_MAX = 20; // rows

const watch = watchLinks("routes");

// nats-servers have several routes to each node.
const byEnds = (rows) => [...Map.groupBy(rows, (row) => `${row.node_id} ${row.remote_id}`).values()].map(combine);

// One entry for each pair of nodes with a route. Both ends report the same traffic, but each has its own pending data.
export function allRoutes() {
    const pairs = Map.groupBy(byEnds(watch().rows), (row) => [row.node_id, row.remote_id].sort().join(" "));
    return [...pairs].map(([key, ends]) => ({
        ...combine(ends),
        key,
        rates: ends.find(({ rates }) => rates !== null)?.rates ?? null,
    }));
}

// Null, or a sentence: without it, a picture that lacks lines looks like a split cluster.
export function unknownRoutes() {
    const { answer, problem } = watch();
    const missing = answer?.missing_nodes.length ?? 0;
    // The other end reports the routes of a single node.
    if (answer === null ? problem === null : missing < 2) return null;
    return answer === null || missing >= cluster.nodes.length
        ? "The routes are unknown, so none is drawn. This does not mean that the cluster is split."
        : `The routes between ${whole(missing)} nodes that did not respond are unknown, and not drawn.`;
}

const sorting = sortBy("pending", true, "routes");

function nameOf(row) {
    const node = cluster.nodes.find(({ id }) => id === row.remote_id);
    return node === undefined ? h("bdi", {}, row.name || row.address) : linkToNode(node.id, node.name);
}

const columns = [{ key: "name", title: "To", value: (row) => row.name, show: nameOf }, ...linkColumns];

export function routeCard(nodeId) {
    const { rows: all, answer, problem, warning } = watch(nodeId);
    const rows = sorted(
        byEnds(all).sort((a, b) => compareNames(a.name, b.name)),
        columns,
        sorting,
    );
    return h(
        "section",
        { key: "routes", class: "card routes" },
        h("h2", {}, "Routes"),
        warning,
        rows.length > 0
            ? table({
                  label: "Routes",
                  columns,
                  rows: rows.slice(0, SHOWN_MAX),
                  sorting,
                  keyOf: (row) => row.remote_id,
              })
            : note(
                  answer === null
                      ? (problem ?? "Querying the node…")
                      : answer.missing_nodes.length > 0
                        ? "The node did not respond in time."
                        : "This node has no route to another one.",
              ),
        rows.length > SHOWN_MAX &&
            h("p", { class: "legend" }, `The first ${SHOWN_MAX} of ${whole(rows.length)}. Sort them to see others.`),
    );
}
