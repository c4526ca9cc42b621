// lost: nodes that are gone, and how an operator dismisses them.

import { explain, post } from './api.js';
import { cluster, fullName, redraw, refresh } from './cluster.js';
import { h } from './dom.js';
import { latestEvents } from './events.js';
import { ago } from './format.js';
import { announce, confirm, icon, linkToNode } from './parts.js';

const REASONS = { left: 'It left in order.', closed: 'It disconnected without notice.', silent: 'It stopped answering.', tombstoned: 'An operator had hidden it.' };

let failure = null; // { id, text }

async function dismiss(gone) {
    const text = 'It will no longer be shown as lost, and its alert ends. Its events stay.';
    if (!await confirm({ title: `Dismiss ${fullName(gone)}?`, text, action: 'Dismiss' })) return;
    try {
        await post(`nodes/${encodeURIComponent(gone.id)}/dismiss`);
        failure = null;
        announce(`${fullName(gone)} is dismissed.`);
        document.getElementById('main').focus({ preventScroll: true }); // the button disappears
        await refresh();
    } catch (error) {
        failure = { id: gone.id, text: explain(error) };
    }
    redraw();
}

// Nothing if the node with this id is not lost.
export function dismissButton(id) {
    const gone = cluster.tombstones.find((node) => node.id === id);
    return gone?.lost === true && [
        h('button', { type: 'button', class: 'dismiss', 'aria-label': `Dismiss ${fullName(gone)}`, onclick: () => dismiss(gone) }, 'Dismiss…'),
        failure?.id === id && h('span', { class: 'error', role: 'alert' }, failure.text)];
}

function line(gone, name) {
    const severity = gone.missing ? 'critical' : 'info';
    return h('li', { key: gone.id, class: severity }, icon(severity), name && h('strong', {}, name),
        h('span', { class: 'text' }, gone.lost && 'Lost. ', REASONS[gone.reason] ?? gone.reason, gone.lost && !gone.missing && ' The cluster has as many nodes as before.'),
        h('time', { datetime: gone.since }, ago(gone.since)), dismissButton(gone.id));
}

// For the list of nodes: those that the cluster lacks, or all others.
export function goneNodes(isMissing) {
    const nodes = cluster.tombstones.filter((gone) => gone.missing === isMissing);
    return nodes.length > 0 && h('section', { key: `gone ${isMissing}`, class: 'problems', 'aria-label': isMissing ? 'Lost nodes' : 'Former nodes' },
        h('ul', {}, nodes.map((gone) => line(gone, linkToNode(gone.id, fullName(gone))))));
}

// For the page of a node that is not registered. <name> is its id or name.
export function formerNode(name) {
    const gone = cluster.tombstones.find((node) => node.id === name || node.name === name);
    const id = gone?.id ?? name;
    return [gone === undefined ? h('p', { class: 'empty' }, 'No such node is registered.') : h('div', { class: 'problems' }, h('ul', {}, line(gone, null))),
        cluster.events.some((event) => event.node.id === id) && latestEvents(id)];
}
