// clients: the connections of all nodes. The daemon asks the nodes; slow clients come first.

import { get } from './api.js';
import { redraw } from './cluster.js';
import { h } from './dom.js';
import { ago, milliseconds, plural, short, size, whole } from './format.js';
import { icon, linkToNode, note, searchField, selectField, state } from './parts.js';
import { poll } from './poll.js';
import { table } from './table.js';

export const title = 'Clients';

const LIMIT = 50;
const OFFSET_MAX = 4000; // the daemon's limit
const POLL_MS = 3000;
const SORTS = [['pending', 'Most waiting data'], ['msgs', 'Most messages'], ['subs', 'Most subscriptions'], ['cid', 'Oldest connection']];

let search = '';
let sort = 'pending';
let offset = 0;
let answer = null;
let error = null;

const polling = poll(() => get(`clients?${new URLSearchParams({ search, sort, limit: LIMIT, offset })}`), (result, problem) => {
    answer = result ?? answer;
    error = problem;
    return POLL_MS;
});

export const { start: enter, stop: leave } = polling;

function ask(changes) {
    ({ search = search, sort = sort, offset = 0 } = changes);
    redraw();
    polling.start(150); // while somebody types
}

const columns = [
    { key: 'name', title: 'Client', show: (c) => [h('span', { class: 'main' }, c.name || `client ${c.cid}`), h('span', { class: 'sub' }, `${c.ip}:${c.port}`)] },
    { key: 'state', title: 'State', show: (c) => state(c.slow ? 'slow' : 'ok') },
    { key: 'user', title: 'User', isLess: true, isOnPhone: true, show: (c) => [h('span', { class: 'main' }, c.user || '–'), c.account !== '$G' && h('span', { class: 'sub' }, c.account)] },
    { key: 'node', title: 'Node', show: (c) => linkToNode(c.node_id, c.node) },
    { key: 'pending', title: 'Waiting', isNumber: true, show: (c) => size(c.pending_bytes) },
    { key: 'in', title: 'Sent', isNumber: true, show: (c) => short(c.in_msgs) },
    { key: 'out', title: 'Received', isNumber: true, show: (c) => short(c.out_msgs) },
    { key: 'subs', title: 'Subs', isNumber: true, isLess: true, isOnPhone: true, show: (c) => whole(c.subscriptions) },
    { key: 'rtt', title: 'Round trip', isNumber: true, isLess: true, show: (c) => milliseconds(c.rtt_ms) },
    { key: 'library', title: 'Library', isLess: true, show: (c) => [c.lang, c.version].filter(Boolean).join(' ') || '–' },
    { key: 'since', title: 'Connected', isLess: true, show: (c) => ago(c.connected) },
];

function pages({ total, clients }) {
    if (total <= LIMIT) return null;
    return h('nav', { class: 'pages', 'aria-label': 'Pages of clients' },
        h('button', { type: 'button', disabled: offset === 0, onclick: () => ask({ offset: Math.max(0, offset - LIMIT) }) }, 'Previous'),
        h('span', {}, `${whole(offset + 1)}–${whole(offset + clients.length)} of ${whole(total)}`),
        h('button', { type: 'button', disabled: offset + LIMIT >= total || offset + LIMIT > OFFSET_MAX, onclick: () => ask({ offset: offset + LIMIT }) }, 'Next'));
}

function content() {
    if (error !== null) return note(error);
    if (answer === null) return note('Asking the nodes…');
    return [
        answer.missing_nodes?.length > 0 && h('p', { class: 'error caution' }, icon('warning'), `No answer in time from ${answer.missing_nodes.join(', ')}: clients there are missing.`),
        answer.incomplete_nodes?.length > 0 && h('p', { class: 'error caution' }, icon('warning'), `${answer.incomplete_nodes.join(', ')}: too many clients to search them all.`),
        answer.clients.length === 0 ? note(search === '' ? 'No client is connected.' : 'No client matches this search.')
            : table({ label: 'Clients', columns, rows: answer.clients, sorting: {}, keyOf: (c) => `${c.node_id} ${c.cid}` }),
        pages(answer),
    ];
}

export function view() {
    return [
        h('div', { class: 'heading' }, h('h1', {}, 'Clients'), answer && h('p', {}, plural(answer.total, 'client')),
            searchField({ label: 'Search clients', placeholder: 'Name, user or address', value: search, oninput: (text) => ask({ search: text }) }),
            selectField({ label: 'First', value: sort, options: SORTS, onchange: (key) => ask({ sort: key }) })),
        content(),
    ];
}
