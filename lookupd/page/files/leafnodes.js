// leafnodes: connections to leaf nodes and hubs, for the picture and for lists. The daemon asks the nodes.
//
//     watch.start(), watch.stop()       a view that shows them is entered, or left
//     leafnodes.peers                   each leaf node or hub once, with the connections of all nodes

import { get } from './api.js';
import { h } from './dom.js';
import { compareNames, milliseconds, short, whole } from './format.js';
import { linkToNode, state } from './parts.js';
import { poll } from './poll.js';
import { table } from './table.js';

const POLL_MS = 5000;
const LIMIT = 1000;

export const leafnodes = { rows: [], peers: [], total: 0 };

const keyOf = (row) => `${row.node_id} ${row.id ?? ''} ${row.account} ${row.address}`;

// Adds `rate`: messages a second in both directions. Null until there are two answers.
function addRates(rows, seconds) {
    const last = new Map(leafnodes.rows.map((row) => [keyOf(row), row]));
    for (const row of rows) {
        const before = last.get(keyOf(row));
        row.rate = row.state === 'up' && before !== undefined ? Math.max(0, row.in_msgs + row.out_msgs - before.in_msgs - before.out_msgs) / seconds : null;
    }
}

// A hub that is down has no name yet.
function findPeers(rows) {
    const groups = Map.groupBy(rows, (row) => `${row.kind} ${row.state} ${row.name ?? row.address}`);
    return [...groups].map(([key, connections]) => ({ key, name: connections[0].name || connections[0].address, kind: connections[0].kind, state: connections[0].state, connections }))
        .sort((a, b) => compareNames(a.state, b.state) || compareNames(a.name, b.name));
}

let readAt = 0;

export const watch = poll(() => get(`leafnodes?limit=${LIMIT}`), (answer) => {
    if (answer !== null) {
        const now = performance.now();
        addRates(answer.leafnodes, (now - readAt) / 1000);
        readAt = now;
        Object.assign(leafnodes, { rows: answer.leafnodes, peers: findPeers(answer.leafnodes), total: answer.total });
    }
    return POLL_MS;
});

const KINDS = { hub: 'hub', leaf: 'leaf node' };

const columns = [
    { key: 'name', title: 'Connected to', show: (row) => [h('span', { class: 'main' }, row.name || row.address), h('span', { class: 'sub' }, `${KINDS[row.kind]}${row.name ? ` · ${row.address}` : ''}`)] },
    { key: 'state', title: 'State', show: (row) => state(row.state) },
    { key: 'node', title: 'Node', show: (row) => linkToNode(row.node_id, row.node) },
    { key: 'account', title: 'Account', isLess: true, isOnPhone: true, show: (row) => [h('span', { class: 'main' }, row.account), row.remote_account && row.remote_account !== row.account && h('span', { class: 'sub' }, `there ${row.remote_account}`)] },
    { key: 'rtt', title: 'Round trip', isNumber: true, show: (row) => milliseconds(row.rtt_ms || null) },
    { key: 'rate', title: 'Messages/s', isNumber: true, show: (row) => short(row.rate) },
    { key: 'in', title: 'Received', isNumber: true, isLess: true, show: (row) => short(row.in_msgs) },
    { key: 'out', title: 'Sent', isNumber: true, isLess: true, show: (row) => short(row.out_msgs) },
    { key: 'subs', title: 'Subs', isNumber: true, isLess: true, show: (row) => whole(row.subscriptions) },
    { key: 'dropped', title: 'Dropped', isNumber: true, isLess: true, show: (row) => whole(row.dropped_msgs) },
];

// The connections of all nodes, or of one. Null if there are none.
export function leafnodeCard(nodeId) {
    const rows = leafnodes.rows.filter((row) => nodeId === undefined || row.node_id === nodeId);
    const shown = nodeId === undefined ? columns : columns.filter(({ key }) => key !== 'node');
    return rows.length > 0 && h('section', { key: 'leafnodes', class: 'card leafnodes' }, h('h2', {}, 'Leaf nodes and hubs'),
        watch.warning(),
        table({ label: 'Leaf nodes and hubs', columns: shown, rows, sorting: {}, keyOf }),
        leafnodes.total > rows.length && nodeId === undefined && h('p', { class: 'legend' }, `The first ${whole(rows.length)} of ${whole(leafnodes.total)}.`));
}
