// overview: problems first, then the charts, the picture of the cluster, and what has happened.

import { cluster, fullName } from './cluster.js';
import { h } from './dom.js';
import { latestEvents } from './events.js';
import { busiest, charts } from './figures.js';
import { ago, plural, version } from './format.js';
import { leafnodeCard } from './leafnodes.js';
import { dismissButton } from './lost.js';
import { icon, linkToClient, linkToNode, note } from './parts.js';
import { clusterPicture } from './picture.js';
import { talkersCard } from './talkers.js';

export const title = 'Overview';

function problems() {
    if (cluster.problems.length === 0 && cluster.nodes.length === 0) return null; // the next answer has the problem
    if (cluster.problems.length === 0) return h('p', { class: 'all-well' }, icon('ok'), 'No problems');
    const nameOf = (id, name) => fullName([...cluster.nodes, ...cluster.tombstones].find((node) => node.id === id) ?? { name });
    return h('section', { class: 'problems', 'aria-label': 'Problems' },
        h('ul', {}, cluster.problems.map(({ severity, kind, node, node_id: id, text, since, clients = [] }, i) => h('li', { key: `${kind} ${node} ${i}`, class: severity },
            icon(severity), h('span', { class: 'for-readers' }, `${severity}: `),
            node && h('strong', {}, linkToNode(id, nameOf(id, node))), h('span', { class: 'text' }, text,
                clients.map((client, n) => [n === 0 ? ' Latest: ' : ', ', linkToClient(id, client.cid, client.name)])),
            since && h('time', { datetime: since }, ago(since)), kind === 'node_lost' && dismissButton(id)))));
}

function summary() {
    const clusters = new Set(cluster.nodes.map((node) => node.cluster));
    const zones = new Set(cluster.nodes.map((node) => node.zone).filter(Boolean));
    const versions = [...new Set(cluster.nodes.map((node) => version(node.version)))];
    return [plural(cluster.nodes.length, 'node'), zones.size > 0 && plural(zones.size, 'zone'),
        clusters.size > 1 && plural(clusters.size, 'cluster'),
        versions.length === 1 ? `version ${versions[0]}` : versions.length > 1 && `${versions.length} versions`].filter(Boolean).join(' · ');
}

export function view() {
    const names = [...new Set(cluster.nodes.map((node) => node.cluster))];
    return [
        h('div', { class: 'heading' }, h('h1', {}, names.length === 1 ? names[0] || 'Cluster' : 'All clusters'), h('p', {}, summary())),
        problems(),
        charts(undefined, busiest()),
        h('div', { class: 'columns' },
            h('section', { class: 'card' }, h('h2', {}, 'Nodes and routes'),
                cluster.nodes.length === 0 ? note('Start a node with ', h('code', {}, '--lookupd'), ' and the address of this daemon.') : clusterPicture()),
            latestEvents()),
        talkersCard(),
        leafnodeCard(),
    ];
}
