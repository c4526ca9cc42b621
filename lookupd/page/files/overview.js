// overview: problems first, then the figures of the last ten minutes, the picture of the cluster, and what has happened.

import { chartCard } from './chart.js';
import { cluster, fullName, seriesOf, sumOf } from './cluster.js';
import { h } from './dom.js';
import { latestEvents } from './events.js';
import { ago, percent, plural, short, size, version } from './format.js';
import { leafnodeCard, watch } from './leafnodes.js';
import { dismissButton } from './lost.js';
import { icon, linkToClient, linkToNode, note } from './parts.js';
import { clusterPicture } from './picture.js';
import { talkersCard } from './talkers.js';

export const title = 'Overview';
export const { start: enter, stop: leave } = watch;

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

// Large clusters use many cores.
const processor = (value) => (value >= 1000 ? `${short(value / 100)} cores` : percent(value));

export function charts(id) {
    const values = (name) => seriesOf(name, id);
    const now = (read) => sumOf((node) => (id === undefined || node.id === id ? read(node) : null));
    const pair = (one, two) => [
        { name: 'in', values: values(one), now: now((node) => node.rates?.[one]) },
        { name: 'out', values: values(two), now: now((node) => node.rates?.[two]) }];
    const single = (name) => [{ name, values: values(name), now: now((node) => node.load?.[name]) }];
    return h('div', { class: 'charts' },
        chartCard({ title: 'Messages', unit: '/s', series: pair('in_msgs', 'out_msgs'), format: short }),
        chartCard({ title: 'Data', unit: '/s', series: pair('in_bytes', 'out_bytes'), format: size }),
        chartCard({ title: 'Clients', series: single('connections'), format: short }),
        chartCard({ title: 'Processor', series: single('cpu'), format: processor, note: '100% is one core' }),
        chartCard({ title: 'Memory', series: single('mem'), format: size }));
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
        charts(),
        h('div', { class: 'columns' },
            h('section', { class: 'card' }, h('h2', {}, 'Nodes and routes'),
                cluster.nodes.length === 0 ? note('Start a node with ', h('code', {}, '--lookupd'), ' and the address of this daemon.') : clusterPicture()),
            latestEvents()),
        talkersCard(),
        leafnodeCard(),
    ];
}
