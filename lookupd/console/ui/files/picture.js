// picture: the live picture of the cluster.
//
// As many nodes as there is room for stand in a ring, with names and figures. Nodes of a zone are neighbours on a
// common band, and lines are routes: wide if they carry much, and coloured if they are slow.
// More nodes become a map: a cell for each, filled as far as its CPU is busy. A lost node keeps its
// place as long as the cluster misses it. Leaf nodes and hubs are boxes outside the ring.

import { addressOfNode } from "./address.js";
import { clientMessages, cluster, fullName, missingNodes, needsCluster, problemsOf, redraw } from "./cluster.js";
import { h } from "./dom.js";
import { compareNames, isolate, percent, plural, short, shorten } from "./format.js";
import { allPeers } from "./leafnodes.js";
import { combine, describeLink, HEALTH_TEXTS, healthOf, messagesOf } from "./links.js";
import { caution } from "./parts.js";
import { allRoutes, unknownRoutes } from "./routes.js";

const SPACING = 80; // pixels of the ring that a node needs
const NEIGHBOURS = 128; // pixels between two nodes of a zone, if there is room
const LETTERS = 17; // of a label, so that neighbours do not overlap
const RING_MAX = 20; // nodes
const HEIGHTS = [85, 115, 150, 190, 230, 270]; // half of the ring's; the first is taken that has room for all labels
const QUIET = 100; // messages per second; the widest line stands for at least so many
const NARROW = 520;
const PEER = { width: 160, height: 40, gap: 16, letters: 20 }; // of a leaf node or hub
const NAMED_MAX = 60; // nodes; the cells of more are too small for names

let width = 0;
let pointed = null; // id of the node under the pointer or with the focus, or key of the line under the pointer
window.addEventListener("hashchange", () => {
    pointed = null;
});

const observer = new ResizeObserver((entries) => {
    const shown = entries.find(({ contentRect }) => contentRect.width > 0); // 0: no longer on the page
    if (shown === undefined || Math.abs(shown.contentRect.width - width) < 1) return;
    width = shown.contentRect.width;
    redraw();
});

// --- zones

function members() {
    const nodes = [
        ...cluster.nodes.map((node) => ({ ...node, problem: problemsOf(node)[0]?.text })),
        ...missingNodes().map((lost) => ({ ...lost, state: "gone", load: null, rates: null })),
    ];
    return nodes.sort(
        (a, b) => compareNames(a.cluster, b.cluster) || compareNames(a.zone, b.zone) || compareNames(a.name, b.name),
    );
}

function zonesOf(nodes) {
    const zones = Map.groupBy(nodes, (node) => `${node.cluster}\n${node.zone}`);
    return [...zones].map(([key, members]) => ({
        key,
        name:
            [needsCluster(members[0]) && members[0].cluster, members[0].zone].filter(Boolean).join(" · ") ||
            members[0].cluster,
        nodes: members,
    }));
}

const stateOf = ({ state }) => ({ gone: "lost", tombstoned: "hidden" })[state] ?? state;

function describe(node) {
    if (node.state === "gone") return `${fullName(node)} is lost`;
    return [
        `${fullName(node)}${node.zone ? ` in zone ${isolate(node.zone)}` : ""}: ${node.state}`,
        node.rates &&
            `${short(node.rates.in_client_msgs)} messages per second from clients, ${short(node.rates.out_client_msgs)} to them`,
        node.load && `${plural(node.load.connections, "client")}, CPU ${percent(node.load.cpu)}`,
        node.problem,
    ]
        .filter(Boolean)
        .join(", ");
}

function pointAt(key) {
    pointed = key;
    redraw();
}

const pointing = (key) => ({ onpointerenter: () => pointAt(key), onpointerleave: () => pointAt(null) });

// Properties of a link to a node, in the ring and in the map.
const linkProperties = (node) => ({
    key: node.id,
    href: addressOfNode(node.id),
    "aria-description": describe(node),
    ...pointing(node.id),
    onfocus: () => pointAt(node.id),
    onblur: () => pointAt(null),
});

// --- the ring

// Returns a function from a share of the ellipse's length to a point; 0 is at the top.
function ellipse(rx, ry) {
    const steps = 720;
    const lengths = [0];
    const at = (i) => [Math.sin((i / steps) * 2 * Math.PI) * rx, -Math.cos((i / steps) * 2 * Math.PI) * ry];
    for (let i = 1; i <= steps; i++) {
        const [[x0, y0], [x1, y1]] = [at(i - 1), at(i)];
        lengths.push(lengths[i - 1] + Math.hypot(x1 - x0, y1 - y0));
    }
    const total = lengths[steps];
    const point = (share) => {
        const length = (((share % 1) + 1) % 1) * total;
        const next = lengths.findIndex((end) => end > length);
        return at(next - (lengths[next] - length) / (lengths[next] - lengths[next - 1]));
    };
    return { rx, ry, total, point };
}

// Gives each node its x and y. Neighbours in a zone are close together, and the zones far apart. A single zone fills
// the ring.
function place(zones, count, ring, isNarrow) {
    const step = zones.length === 1 ? 1 / count : Math.min(NEIGHBOURS / ring.total, 1 / (count + zones.length * 0.8));
    const gap = (1 - (count - zones.length) * step) / zones.length;
    // The first zone is at the top. Two are side by side if there is room.
    const start = zones.length === 2 && !isNarrow ? 0.75 : 0;
    let share = zones.length === 1 ? 0 : start - ((zones[0].nodes.length - 1) / 2) * step;
    for (const zone of zones) {
        for (const node of zone.nodes) {
            [node.x, node.y] = ring.point(share);
            share += step;
        }
        share += gap - step;
    }
}

const f = (number) => number.toFixed(1);

// A single node needs a line, too, however short.
const band = ({ key, nodes }, radius) =>
    h("path", {
        key: `band ${key}`,
        class: "band",
        "stroke-width": f(radius * 2 + 18),
        d: `M${nodes.map(({ x, y }) => `${f(x)} ${f(y)}`).join("L")}h0.1`,
    });

// The share of one core, as an arc around the node.
function arc(radius, share) {
    const angle = Math.min(0.9999, share) * 2 * Math.PI;
    return `M0 ${f(-radius)}A${f(radius)} ${f(radius)} 0 ${angle > Math.PI ? 1 : 0} 1 ${f(Math.sin(angle) * radius)} ${f(-Math.cos(angle) * radius)}`;
}

const ruler = new OffscreenCanvas(1, 1).getContext("2d");

const zoneText = (node) => isolate(shorten(needsCluster(node) ? node.cluster : node.zone, 9));

// It does not depend on figures that change, so the layout stays as it is.
function labelWidth(node) {
    const measure = (font, text) => {
        ruler.font = `${font} ${getComputedStyle(document.documentElement).fontFamily}`;
        return ruler.measureText(text).width;
    };
    return (
        Math.max(measure("600 13px", shorten(node.name, LETTERS)), measure("12px", `${zoneText(node)} · 000 clients`)) +
        4
    );
}

const overlap = (a, b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;

// Gives each node a label outside the ring: beside, above or below it. False if one has no room.
function placeLabels(nodes, radius, { rx }, isNarrow) {
    const taken = nodes.map(({ x, y }) => ({
        left: x - radius,
        right: x + radius,
        top: y - radius,
        bottom: y + radius,
    }));
    return nodes.every((node) => {
        const side = Math.sign(node.x) || 1;
        const beside = { x: side * (radius + 14), y: -2, anchor: side > 0 ? "start" : "end" };
        const upright = { x: 0, y: node.y < 0 ? -radius - 30 : radius + 26, anchor: "middle" };
        const slanted = { ...upright, x: (-side * radius) / 2, anchor: beside.anchor };
        node.label = (Math.abs(node.x / rx) > 0.5 && !isNarrow ? [beside, slanted, upright] : [upright, slanted]).find(
            ({ x, y, anchor }) => {
                const left = node.x + x - node.labelWidth * { start: 0, middle: 0.5, end: 1 }[anchor];
                const box = { left, right: left + node.labelWidth, top: node.y + y - 14, bottom: node.y + y + 20 };
                return (
                    box.left >= -width / 2 &&
                    box.right <= width / 2 &&
                    !taken.some((other) => overlap(box, other)) &&
                    taken.push(box)
                );
            },
        );
        return node.label !== undefined;
    });
}

// Places the nodes and their labels in a ring. False if there is no room.
function fitRing(zones, nodes, radius, isNarrow) {
    if (width === 0 || nodes.length > RING_MAX) return false;
    for (const node of nodes) node.labelWidth = labelWidth(node);
    const margin = radius + 16 + Math.max(...nodes.map((node) => node.labelWidth));
    return (isNarrow ? [120] : HEIGHTS).some((ry) => {
        const ring = ellipse(Math.max(60, isNarrow ? width / 2 - 56 : Math.min(width / 2 - margin, 400)), ry);
        if (nodes.length + (zones.length > 1 ? zones.length * 0.8 : 0) > ring.total / SPACING) return false;
        place(zones, nodes.length, ring, isNarrow);
        return placeLabels(nodes, radius, ring, isNarrow);
    });
}

function label(node) {
    const { x, y, anchor } = node.label;
    const count = node.load?.connections;
    const detail =
        node.state !== "up"
            ? [needsCluster(node) && zoneText(node), stateOf(node)].filter(Boolean).join(" · ")
            : [zoneText(node), node.load && (count < 1000 ? plural(count, "client") : `${short(count)} clients`)]
                  .filter(Boolean)
                  .join(" · ");
    return [
        h("text", { class: "name", x: f(x), y: f(y), "text-anchor": anchor }, shorten(node.name, LETTERS)),
        h("text", { class: "detail", x: f(x), y: f(y + 15), "text-anchor": anchor }, detail),
    ];
}

// From 0 to 1: the node's messages, compared with those of the busiest one.
function addShares(nodes) {
    const most = Math.max(QUIET, ...nodes.map(clientMessages));
    for (const node of nodes) node.share = clientMessages(node) / most;
}

function ringNode(node, radius) {
    const cpu = (node.load?.cpu ?? 0) / 100;
    return h(
        "a",
        {
            ...linkProperties(node),
            class: `node ${node.state}${clientMessages(node) < 1 ? " idle" : ""}`,
            transform: `translate(${f(node.x)} ${f(node.y)})`,
        },
        h("circle", { class: "disc", r: radius, style: { "--share": node.share.toFixed(2) } }),
        cpu > 0.005 && h("path", { class: "load", d: arc(radius, cpu) }),
        h(
            "text",
            { class: "rate", y: 4.5, "text-anchor": "middle" },
            node.state === "gone" ? "✕" : node.rates === null ? "–" : short(clientMessages(node)),
        ),
        node.problem &&
            h(
                "g",
                { class: "badge", transform: `translate(${f(radius * 0.75)} ${f(-radius * 0.75)})` },
                h("circle", { r: 8 }),
                h("text", { y: 4, "text-anchor": "middle" }, "!"),
            ),
        label(node),
    );
}

// --- leaf nodes and hubs

const mean = (values) => values.reduce((sum, value) => sum + value, 0) / (values.length || 1);

// Places a row of boxes, each near the nodes that it is connected to. If there are too many, the last one has the
// number of the others.
function placeRow(peers, y) {
    const step = PEER.width + PEER.gap;
    const room = Math.max(1, Math.floor((width - PEER.gap) / step));
    const shown = peers.slice(0, peers.length > room ? room - 1 : room);
    const rest = peers.slice(shown.length);
    if (rest.length > 0)
        shown.push({
            key: `others ${y}`,
            name: `${rest.length} others`,
            kind: "others",
            state: rest.find((peer) => peer.state !== "up")?.state ?? "up",
            connections: rest.flatMap((peer) => peer.connections),
            ends: [...new Set(rest.flatMap((peer) => peer.ends))],
        });
    const row = shown
        .map((peer) => ({ ...peer, y, x: mean(peer.ends.map((node) => node.x)) }))
        .sort((one, other) => one.x - other.x);
    const wanted = mean(row.map(({ x }) => x));
    for (let i = 1; i < row.length; i++) row[i].x = Math.max(row[i].x, row[i - 1].x + step);
    const edge = (width - PEER.width) / 2 - 2;
    const shift = wanted - mean(row.map(({ x }) => x));
    const inside = Math.min(Math.max(shift, -edge - row[0].x), edge - row.at(-1).x);
    for (const peer of row) peer.x += inside;
    return row;
}

// Above and below the ring, so that few lines cross it.
function placePeers(nodes, top, bottom) {
    const places = new Map(nodes.map((node) => [node.id, node]));
    const peers = allPeers()
        .map((peer) => ({
            ...peer,
            ends: [...new Set(peer.connections.map((connection) => connection.node_id))]
                .map((id) => places.get(id))
                .filter(Boolean),
        }))
        .filter(({ ends, state }) => ends.length > 0 || state === "lost");
    const isAbove = ({ ends }) => mean(ends.map(({ y }) => y)) <= 0;
    const rows = [
        [peers.filter(isAbove), top - PEER.height - 12],
        [peers.filter((peer) => !isAbove(peer)), bottom + 12],
    ];
    return rows.flatMap(([row, y]) => (row.length === 0 ? [] : placeRow(row, y)));
}

function peerBox({ key, name, kind, state, connections, x, y }) {
    const { rates } = combine(connections);
    const what = { hub: "hub", leaf: "leaf node", others: "" }[kind];
    const rate = rates && `${short(messagesOf({ rates }))}/s`;
    return h(
        "g",
        { key, class: `peer ${state}`, transform: `translate(${f(x)} ${f(y)})` },
        h("rect", { x: -PEER.width / 2, y: 0, width: PEER.width, height: PEER.height, rx: 8 }),
        h("text", { class: "name", y: 17, "text-anchor": "middle" }, shorten(name, PEER.letters)),
        h(
            "text",
            { class: "detail", y: 32, "text-anchor": "middle" },
            [what, state === "up" ? rate : state].filter(Boolean).join(" · "),
        ),
    );
}

// --- lines: { key, link, ends, d }, where <link> has the figures, and <ends> are nodes or boxes

function routeLines(nodes) {
    const places = new Map(nodes.filter((node) => node.state !== "gone").map((node) => [node.id, node]));
    return allRoutes()
        .filter((link) => places.has(link.node_id) && places.has(link.remote_id))
        .map((link) => {
            const [a, b] = [places.get(link.node_id), places.get(link.remote_id)];
            return {
                key: link.key,
                kind: "route",
                link,
                ends: [a, b],
                d: `M${f(a.x)} ${f(a.y)}Q${f((a.x + b.x) * 0.36)} ${f((a.y + b.y) * 0.36)} ${f(b.x)} ${f(b.y)}`,
            };
        });
}

const peerLines = (peer) =>
    peer.ends.map((node) => ({
        key: `${peer.key} ${node.id}`,
        kind: "leaf",
        ends: [node, peer],
        link: combine(peer.connections.filter((connection) => connection.node_id === node.id)),
        d: `M${f(node.x)} ${f(node.y)}L${f(peer.x)} ${f(peer.y + PEER.height / 2)}`,
    }));

const describeLine = ({ ends, link }) => `${ends.map(({ name }) => isolate(name)).join(" – ")}: ${describeLink(link)}`;

// Many lines have to be thinner.
function scaleOf(lines) {
    const most = Math.max(QUIET, ...lines.map(({ link }) => messagesOf(link)));
    const widest = lines.length > 30 ? 4 : 7;
    return { most, widthOf: (messages) => f(1 + ((widest - 1) * (messages ?? 0)) / most) };
}

// The second path is easier to point at.
function line({ key, kind, link, ends, d }, { widthOf }) {
    const isChosen = key === pointed || ends.some(({ id }) => id === pointed);
    return h(
        "g",
        { key, ...pointing(key) },
        h("path", {
            class: `link ${kind} ${healthOf(link)}${isChosen ? " chosen" : ""}`,
            d,
            "stroke-width": widthOf(messagesOf(link)),
        }),
        h("path", { class: "target", d }),
    );
}

function lineLegend({ most, widthOf }) {
    const item = (health, messages, text) =>
        h(
            "li",
            {},
            h(
                "svg",
                { width: 28, height: 10, "aria-hidden": "true" },
                h("path", { class: `link ${health}`, d: "M0 5H28", "stroke-width": widthOf(messages) }),
            ),
            text,
        );
    return h(
        "ul",
        { class: "legend lines", "aria-label": "Lines" },
        item("well", 0, "idle"),
        item("well", most, `${short(most)} messages/s`),
        Object.entries(HEALTH_TEXTS).map(([health, text]) => item(health, most / 3, text)),
    );
}

// Returns the picture, and a text about the line under the pointer.
function ringPicture(zones, nodes, radius) {
    const [highest, lowest] = [
        Math.min(...nodes.map(({ y }) => y)) - radius - 48,
        Math.max(...nodes.map(({ y }) => y)) + radius + 48,
    ];
    const peers = placePeers(nodes, highest, lowest);
    const top = Math.min(highest, ...peers.map(({ y }) => y - 2));
    const bottom = Math.max(lowest, ...peers.map(({ y }) => y + PEER.height + 2));
    const isWell = ({ link }) => healthOf(link) === "well";
    const lines = [...routeLines(nodes), ...peers.flatMap(peerLines)].sort(
        (a, b) => isWell(b) - isWell(a) || compareNames(a.key, b.key),
    );
    const scale = scaleOf(lines);
    const chosen = lines.find(({ key }) => key === pointed);
    const picture = h(
        "svg",
        {
            key: "ring",
            width: f(width),
            height: f(bottom - top),
            viewBox: `${f(-width / 2)} ${f(top)} ${f(width)} ${f(bottom - top)}`,
            role: "group",
            "aria-label": "Nodes and their routes",
        },
        zones.length > 1 && zones.map((zone) => band(zone, radius)),
        lines.map((one) => line(one, scale)),
        nodes.map((node) => ringNode(node, radius)),
        peers.map(peerBox),
    );
    return [[picture, lines.length > 0 && lineLegend(scale)], chosen && describeLine(chosen)];
}

// --- the map

const MARKS = { up: "", draining: "↓", tombstoned: "–", gone: "✕" };

// Hundreds of cells are no stops for the Tab key; the view of all nodes has the same links.
function cell(node, isNamed) {
    const properties = {
        ...linkProperties(node),
        style: { "--load": `${Math.round(Math.min(100, node.load?.cpu ?? 0))}%` },
    };
    if (!isNamed)
        return h(
            "a",
            {
                ...properties,
                class: `cell ${node.state}${node.problem ? " troubled" : ""}`,
                tabindex: "-1",
                "aria-label": node.name,
            },
            node.problem ? "!" : MARKS[node.state],
        );
    return h(
        "a",
        { ...properties, class: `cell named ${node.state}${node.problem ? " troubled" : ""}` },
        h("strong", {}, h("bdi", {}, shorten(node.name, LETTERS)), node.problem && " !"),
        h("span", {}, node.state !== "up" ? stateOf(node) : node.rates && `${short(clientMessages(node))}/s`),
    );
}

const nodeMap = (zones, isNamed) =>
    h(
        "div",
        { class: "map" },
        zones.map((zone) =>
            h(
                "section",
                { key: zone.key },
                h("h3", {}, h("bdi", {}, zone.name), h("span", {}, plural(zone.nodes.length, "node"))),
                h(
                    "div",
                    { class: "cells" },
                    zone.nodes.map((node) => cell(node, isNamed)),
                ),
            ),
        ),
    );

export function clusterPicture() {
    const isNarrow = width < NARROW;
    const nodes = members();
    const zones = zonesOf(nodes);
    addShares(nodes);
    const radius = isNarrow ? 20 : 25;
    const isRing = fitRing(zones, nodes, radius, isNarrow);
    const chosen = nodes.find((node) => node.id === pointed);
    const isNamed = nodes.length <= NAMED_MAX;
    const [picture, aboutLine] = isRing ? ringPicture(zones, nodes, radius) : [width > 0 && nodeMap(zones, isNamed)];
    const legend = isRing
        ? "Each circle shows the messages per second from and to its clients: the busier the node, the stronger the blue. The arc is its CPU load."
        : `${isNamed ? "Messages per second from and to clients. The bar is the CPU load." : "The fuller the colour, the higher the CPU load."} Open a node for its routes.`;
    const unknown = isRing && unknownRoutes();
    return h(
        "div",
        { class: "picture", ref: (element) => observer.observe(element) },
        unknown && caution(unknown),
        picture,
        h("p", { key: "caption", class: "legend caption" }, chosen ? describe(chosen) : (aboutLine ?? legend)),
    );
}
