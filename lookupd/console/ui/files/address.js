// address: the part of the URL after "#", which holds the whole view, so that it survives a reload and can be shared.
//
// #/nodes/n1?sort=cpu is the view "nodes" with the name "n1" and the parameter "sort".

import { cluster as untypedCluster, needsCluster, redraw } from "./cluster.js";

/**
 * The address of a view, such as #/nodes/n1 or #/clients?state=closed.
 * @param {string} view
 * @param {string} name may be empty
 * @param {Record<string, any>} query empty values are left out
 */
export function addressOf(view, name, query = {}) {
    return withQuery(`#/${view}${name && `/${encodeURIComponent(name)}`}`, query);
}

/** @type {(path: string, query: Record<string, any>) => string} */
function withQuery(path, query) {
    const text = String(new URLSearchParams(Object.entries(query).filter(([, value]) => value)));
    return `${path}${text && `?${text}`}`;
}

export const parameters = () => new URLSearchParams(/\?.*/.exec(location.hash)?.[0]);

/** @param {string} name */
export const parameter = (name) => parameters().get(name) ?? "";

/**
 * Changes some parameters. It adds nothing to the browser's history, so that Back does not undo a search key by key.
 * @param {Record<string, any>} changes
 */
export function setParameters(changes) {
    const [page, path = "/"] = location.href.split("#");
    const query = { ...Object.fromEntries(parameters()), ...changes };
    history.replaceState(null, "", withQuery(`${page}#${path.split("?")[0]}`, query));
    redraw();
}

// The text in the search field.
export const searchText = () => parameter("search").trim();
const searchWords = () => searchText().toLowerCase().split(/\s+/).filter(Boolean);

/**
 * Whether each word of the search is a part of one of the texts.
 * @param {(string | false | undefined)[]} texts
 */
export function matchesSearch(...texts) {
    const all = texts.filter(Boolean).join(" ").toLowerCase();
    return searchWords().every((word) => all.includes(word));
}

// The first row of the page that a list shows.
export const pageOffset = () => Number(/^\d*/.exec(parameter("offset"))?.[0]);

/** @typedef {{ id: string, name: string, cluster: string }} NamedNode */

/** @type {{ nodes: NamedNode[], tombstones: NamedNode[], events: { node: NamedNode }[] }} */
const cluster = untypedCluster;

/** @type {(id: string) => NamedNode | undefined} */
export const findNode = (id) =>
    cluster.nodes.find((node) => node.id === id) ??
    cluster.tombstones.find((node) => node.id === id) ??
    cluster.events.find(({ node }) => node.id === id)?.node;

/**
 * A node gets a new id when it restarts, so its address has its name, unless two running nodes of a cluster share that.
 * @param {string} id
 * @param {NamedNode | undefined} node
 */
export function addressOfNode(id, node = findNode(id)) {
    const twins = cluster.nodes.filter((other) => other.name === node?.name && other.cluster === node?.cluster);
    if (!node?.name || twins.length > 1) return addressOf("nodes", id);
    return addressOf("nodes", node.name, { cluster: needsCluster(node) && node.cluster });
}

/**
 * The same for the filter of the list of clients, where the name must be unique among all clusters.
 * @param {NamedNode} node
 */
export const nodeFilter = ({ id, name }) =>
    cluster.nodes.some((other) => other.name === name && other.id !== id) ? id : name;
