// queues: the work queues of an account, beside its services. The daemon asks the nodes.

import { get } from './api.js';
import { cluster } from './cluster.js';
import { h } from './dom.js';
import { milliseconds, plural, whole } from './format.js';
import { linkTo } from './parts.js';
import { watched } from './poll.js';
import { sortBy, sorted, table } from './table.js';

const POLL_MS = 3000;
const MS_A_NODE = 100; // large clusters are asked less often

const sorting = sortBy('subject');
const watch = watched((path) => get(path), { pauseMs: () => Math.max(POLL_MS, cluster.nodes.length * MS_A_NODE) });

const number = (key, title, { isBad = () => false, ...more } = {}) => ({ key, title, isNumber: true, value: (q) => q[key],
    show: (q) => h('span', { class: isBad(q) ? 'has-errors' : '' }, whole(q[key])), ...more });

const reasons = (queue) => Object.entries(queue.lost_by_reason).map(([reason, count]) => h('span', { class: 'sub' },
    reason === 'node_lost' ? `about ${whole(count)} with a lost node` : `${whole(count)} ${reason}`));

const columnsOf = (account) => [
    { key: 'subject', title: 'Subject', value: (q) => q.subject, show: (q) => linkTo('subjects', q.subject, { account }) },
    { key: 'group', title: 'Group', value: (q) => q.group, show: (q) => h('bdi', {}, q.group) },
    { key: 'owner', title: 'Owner', isLess: true, value: (q) => q.owner, show: (q) => h('bdi', {}, q.owner ?? '–') },
    number('depth', 'Depth'),
    { key: 'oldest', title: 'Oldest job', isNumber: true, value: (q) => q.oldest_ms, show: (q) => milliseconds(q.depth > 0 ? q.oldest_ms : null) },
    number('in_flight', 'In flight'),
    number('workers', 'Workers', { isBad: (q) => q.workers === 0 && q.depth > 0 }),
    number('finished', 'Finished', { isLess: true, isOnPhone: true }),
    number('timed_out', 'Timed out', { isLess: true, isOnPhone: true, isBad: (q) => q.timed_out > 0 }),
    number('lost', 'Lost', { show: (q) => [h('span', { class: q.lost > 0 ? 'has-errors' : '' }, whole(q.lost)), reasons(q)] }),
];

// Nothing if the account has no work queues.
export function queuesCard(account) {
    const { answer, warning } = account === null ? {} : watch(`queues?${new URLSearchParams({ account, limit: 1000 })}`);
    const columns = columnsOf(account);
    return answer?.queues?.length > 0 && h('section', { key: 'queues', class: 'card queues' }, h('h2', {}, 'Work queues'), warning,
        table({ label: 'Work queues', columns, rows: sorted(answer.queues, columns, sorting), sorting, keyOf: (q) => `${q.cluster} ${q.subject} ${q.group}` }),
        answer.missing_nodes.length > 0 && h('p', { class: 'legend' }, `This leaves out ${plural(answer.missing_nodes.length, 'node')} that did not answer.`));
}
