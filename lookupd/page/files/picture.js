// picture: the live picture of the cluster.
//
// As many nodes as there is room for stand in a ring, with names and figures. Nodes of a zone are neighbours on a common band,
// and lines are routes. More nodes become a map: a cell for each, filled as far as its processor is busy. A node that is gone keeps its
// place as long as the daemon remembers it. Leaf nodes and hubs are boxes outside the ring.

import { cluster, redraw } from './cluster.js';
import { h } from './dom.js';
import { compareNames, percent, plural, short, shorten } from './format.js';
import { leafnodes } from './leafnodes.js';
import { addressOf } from './parts.js';

const LABEL = 95; // pixels that a node with its name needs
const NEIGHBOURS = 128; // pixels between two nodes of a zone, if there is room
const LETTERS = 17; // of a label, so that neighbours do not overlap
const NARROW = 520;
const PEER = { width: 160, height: 40, gap: 16, letters: 20 }; // of a leaf node or hub
const NAMED_MAX = 60; // nodes; the cells of more are too small for names

let width = 0;
let pointed = null; // id of the node under the pointer, or with the focus

const observer = new ResizeObserver((entries) => {
    const shown = entries.find(({ contentRect }) => contentRect.width > 0); // 0: no longer on the page
    if (shown === undefined || Math.abs(shown.contentRect.width - width) < 1) return;
    width = shown.contentRect.width;
    redraw();
});

// --- zones

const lastZones = new Map(); // id -> zone of nodes that may have gone

function members() {
    const names = new Set(cluster.nodes.map((node) => `${node.cluster} ${node.name}`));
    const problems = new Map(cluster.problems.filter(({ kind }) => kind !== 'node_draining').map((problem) => [problem.node_id, problem.text]));
    const nodes = cluster.nodes.map((node) => ({ ...node, problem: problems.get(node.id) }));
    for (const node of nodes) lastZones.set(node.id, node.zone);
    for (const gone of cluster.tombstones)
        if (gone.reason !== 'left' && lastZones.has(gone.id) && !names.has(`${gone.cluster} ${gone.name}`))
            nodes.push({ ...gone, zone: lastZones.get(gone.id), state: 'gone', load: null, rates: null });
    return nodes.sort((a, b) => compareNames(a.cluster, b.cluster) || compareNames(a.zone, b.zone) || compareNames(a.name, b.name));
}

function zonesOf(nodes) {
    const zones = Map.groupBy(nodes, (node) => `${node.cluster}\n${node.zone}`);
    return [...zones].map(([key, members]) => ({ key, name: members[0].zone || members[0].cluster, nodes: members }));
}

function describe(node) {
    if (node.state === 'gone') return `${node.name} is gone`;
    return [`${node.name}${node.zone ? ` in zone ${node.zone}` : ''}: ${node.state}`, node.rates && `${short(node.rates.in_msgs)} messages a second`,
        node.load && `${plural(node.load.connections, 'client')}, processor ${percent(node.load.cpu)}`, node.problem].filter(Boolean).join(', ');
}

// Properties of a link to a node, in the ring and in the map.
const linkProperties = (node) => {
    const point = () => { pointed = node.id; redraw(); };
    const unpoint = () => { pointed = null; redraw(); };
    return { key: node.id, href: addressOf('nodes', node.id), 'aria-label': describe(node),
        onpointerenter: point, onpointerleave: unpoint, onfocus: point, onblur: unpoint };
};

// --- the ring

// Returns a function from a share of the ellipse's length to a point; 0 is at the top.
function ellipse(rx, ry) {
    const steps = 720;
    const lengths = [0];
    const at = (i) => [Math.sin(i / steps * 2 * Math.PI) * rx, -Math.cos(i / steps * 2 * Math.PI) * ry];
    for (let i = 1; i <= steps; i++) {
        const [[x0, y0], [x1, y1]] = [at(i - 1), at(i)];
        lengths.push(lengths[i - 1] + Math.hypot(x1 - x0, y1 - y0));
    }
    const total = lengths[steps];
    const point = (share) => {
        const length = (share % 1 + 1) % 1 * total;
        const next = lengths.findIndex((end) => end > length);
        return at(next - (lengths[next] - length) / (lengths[next] - lengths[next - 1]));
    };
    return { rx, ry, total, point };
}

const ringFor = (isNarrow) => (isNarrow ? ellipse(Math.max(60, width / 2 - 56), 120) : ellipse(Math.min(width / 2 - 175, 400), 150));

// Gives each node its x and y. Neighbours in a zone are close together, and the zones far apart. A single zone fills the ring.
function place(zones, count, ring, isNarrow) {
    const step = zones.length === 1 ? 1 / count : Math.min(NEIGHBOURS / ring.total, 1 / (count + zones.length * 0.8));
    const gap = (1 - (count - zones.length) * step) / zones.length;
    // The first zone is at the top. Two are side by side if there is room.
    const start = zones.length === 2 && !isNarrow ? 0.75 : 0;
    let share = zones.length === 1 ? 0 : start - (zones[0].nodes.length - 1) / 2 * step;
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
const band = ({ key, nodes }, radius) => h('path', { key: `band ${key}`, class: 'band', 'stroke-width': f(radius * 2 + 18),
    d: `M${nodes.map(({ x, y }) => `${f(x)} ${f(y)}`).join('L')}h0.1` });

// Each node has a route to each other node of its cluster.
function routes(nodes) {
    const paths = { usual: '', chosen: '' };
    const present = nodes.filter((node) => node.state !== 'gone');
    present.forEach((a, i) => {
        for (const b of present.slice(i + 1)) {
            if (a.cluster !== b.cluster) continue;
            const kind = a.id === pointed || b.id === pointed ? 'chosen' : 'usual';
            paths[kind] += `M${f(a.x)} ${f(a.y)}Q${f((a.x + b.x) * 0.36)} ${f((a.y + b.y) * 0.36)} ${f(b.x)} ${f(b.y)}`;
        }
    });
    return Object.entries(paths).map(([kind, d]) => h('path', { key: kind, class: `route ${kind}`, d }));
}

// The share of one processor, as an arc around the node.
function arc(radius, share) {
    const angle = Math.min(0.9999, share) * 2 * Math.PI;
    return `M0 ${f(-radius)}A${f(radius)} ${f(radius)} 0 ${angle > Math.PI ? 1 : 0} 1 ${f(Math.sin(angle) * radius)} ${f(-Math.cos(angle) * radius)}`;
}

// Outside the ring: above, below or beside the node.
function label(node, radius, { rx, ry }, isNarrow) {
    const [dx, dy] = [node.x / rx, node.y / ry];
    const isSide = Math.abs(dx) > 0.5 && !isNarrow;
    const x = isSide ? Math.sign(dx) * (radius + 18) : 0;
    const y = isSide ? -2 : dy < 0 ? -radius - 30 : radius + 26;
    const anchor = !isSide ? 'middle' : dx > 0 ? 'start' : 'end';
    const clients = node.load === null ? '' : plural(node.load.connections, 'client');
    const detail = node.state !== 'up' ? node.state : [shorten(node.zone, LETTERS - clients.length), clients].filter(Boolean).join(' · ');
    return [h('text', { class: 'name', x: f(x), y: f(y), 'text-anchor': anchor }, shorten(node.name, LETTERS)),
        h('text', { class: 'detail', x: f(x), y: f(y + 15), 'text-anchor': anchor }, detail)];
}

function ringNode(node, radius, ring, isNarrow) {
    const cpu = (node.load?.cpu ?? 0) / 100;
    return h('a', { ...linkProperties(node), class: `node ${node.state}`, transform: `translate(${f(node.x)} ${f(node.y)})` },
        h('circle', { class: 'disc', r: radius }),
        cpu > 0.005 && h('path', { class: 'load', d: arc(radius, cpu) }),
        h('text', { class: 'rate', y: 4.5, 'text-anchor': 'middle' }, node.state === 'gone' ? '✕' : node.rates === null ? '–' : short(node.rates.in_msgs)),
        node.problem && h('g', { class: 'badge', transform: `translate(${f(radius * 0.75)} ${f(-radius * 0.75)})` }, h('circle', { r: 8 }), h('text', { y: 4, 'text-anchor': 'middle' }, '!')),
        label(node, radius, ring, isNarrow));
}

// --- leaf nodes and hubs

const mean = (values) => values.reduce((sum, value) => sum + value, 0) / values.length;

// Places a row of boxes, each near the nodes that it is connected to. If there are too many, the last one has the number of the others.
function placeRow(peers, y) {
    const step = PEER.width + PEER.gap;
    const room = Math.max(1, Math.floor((width - PEER.gap) / step));
    const shown = peers.slice(0, peers.length > room ? room - 1 : room);
    const rest = peers.slice(shown.length);
    if (rest.length > 0)
        shown.push({ key: `others ${y}`, name: `${rest.length} others`, kind: 'others', state: rest.some((peer) => peer.state === 'down') ? 'down' : 'up',
            connections: rest.flatMap((peer) => peer.connections), ends: [...new Set(rest.flatMap((peer) => peer.ends))] });
    const row = shown.map((peer) => ({ ...peer, y, x: mean(peer.ends.map((node) => node.x)) })).sort((one, other) => one.x - other.x);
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
    const peers = leafnodes.peers.map((peer) => ({ ...peer, ends: [...new Set(peer.connections.map((connection) => connection.node_id))].map((id) => places.get(id)).filter(Boolean) }))
        .filter(({ ends }) => ends.length > 0);
    const isAbove = ({ ends }) => mean(ends.map(({ y }) => y)) < 0;
    const rows = [[peers.filter(isAbove), top - PEER.height - 12], [peers.filter((peer) => !isAbove(peer)), bottom + 12]];
    return rows.flatMap(([row, y]) => (row.length === 0 ? [] : placeRow(row, y)));
}

const peerLine = ({ key, state, ends, x, y }) => h('path', { key: `line ${key}`, class: `leaf ${state}${ends.some(({ id }) => id === pointed) ? ' chosen' : ''}`,
    d: ends.map((node) => `M${f(node.x)} ${f(node.y)}L${f(x)} ${f(y + PEER.height / 2)}`).join('') });

function peerBox({ key, name, kind, state, connections, x, y }) {
    const rates = connections.map((connection) => connection.rate).filter((rate) => rate !== null && rate !== undefined);
    const what = { hub: 'hub', leaf: 'leaf node', others: '' }[kind];
    const rate = rates.length === 0 ? '' : `${short(rates.reduce((sum, value) => sum + value, 0))}/s`;
    return h('g', { key, class: `peer ${state}`, transform: `translate(${f(x)} ${f(y)})` },
        h('rect', { x: -PEER.width / 2, y: 0, width: PEER.width, height: PEER.height, rx: 8 }),
        h('text', { class: 'name', y: 17, 'text-anchor': 'middle' }, shorten(name, PEER.letters)),
        h('text', { class: 'detail', y: 32, 'text-anchor': 'middle' }, [what, state === 'down' ? 'down' : rate].filter(Boolean).join(' · ')));
}

function ringPicture(zones, nodes, ring, isNarrow) {
    const radius = isNarrow ? 20 : 25;
    place(zones, nodes.length, ring, isNarrow);
    const [highest, lowest] = [Math.min(...nodes.map(({ y }) => y)) - radius - 48, Math.max(...nodes.map(({ y }) => y)) + radius + 48];
    const peers = placePeers(nodes, highest, lowest);
    const top = Math.min(highest, ...peers.map(({ y }) => y - 2));
    const bottom = Math.max(lowest, ...peers.map(({ y }) => y + PEER.height + 2));
    return h('svg', { width: f(width), height: f(bottom - top), viewBox: `${f(-width / 2)} ${f(top)} ${f(width)} ${f(bottom - top)}`, role: 'group', 'aria-label': 'Nodes and their routes' },
        zones.length > 1 && zones.map((zone) => band(zone, radius)),
        routes(nodes),
        peers.map(peerLine),
        nodes.map((node) => ringNode(node, radius, ring, isNarrow)),
        peers.map(peerBox));
}

// --- the map

const MARKS = { up: '', draining: '↓', tombstoned: '–', gone: '✕' };

// Hundreds of cells are no stops for the Tab key; the view of all nodes has the same links.
function cell(node, isNamed) {
    const properties = { ...linkProperties(node), style: { '--load': `${Math.round(Math.min(100, node.load?.cpu ?? 0))}%` } };
    if (!isNamed) return h('a', { ...properties, class: `cell ${node.state}${node.problem ? ' troubled' : ''}`, tabindex: '-1' }, node.problem ? '!' : MARKS[node.state]);
    return h('a', { ...properties, class: `cell named ${node.state}${node.problem ? ' troubled' : ''}` }, h('strong', {}, shorten(node.name, LETTERS), node.problem && ' !'),
        h('span', {}, node.state !== 'up' ? node.state : node.rates && `${short(node.rates.in_msgs)}/s`));
}

const nodeMap = (zones, isNamed) => h('div', { class: 'map' }, zones.map((zone) => h('section', { key: zone.key },
    h('h3', {}, zone.name, h('span', {}, plural(zone.nodes.length, 'node'))), h('div', { class: 'cells' }, zone.nodes.map((node) => cell(node, isNamed))))));

export function clusterPicture() {
    const isNarrow = width < NARROW;
    const nodes = members();
    const zones = zonesOf(nodes);
    const ring = ringFor(isNarrow);
    const isRing = nodes.length + (zones.length > 1 ? zones.length * 0.8 : 0) <= ring.total / LABEL;
    const chosen = nodes.find((node) => node.id === pointed);
    const isNamed = nodes.length <= NAMED_MAX;
    const legend = isRing ? `In the circle: messages a second. Around it: processor load. Lines: routes.${leafnodes.peers.length > 0 ? ' Boxes: leaf nodes and hubs.' : ''}`
        : isNamed ? 'Messages a second. The bar is the processor load.' : 'The fuller the colour, the higher the processor load.';
    return h('div', { class: 'picture', ref: (element) => observer.observe(element) },
        width > 0 && (isRing ? ringPicture(zones, nodes, ring, isNarrow) : nodeMap(zones, isNamed)),
        h('p', { class: 'legend' }, chosen ? describe(chosen) : legend));
}
