// services: NATS micro-services, with their instances and endpoints. Instances that do not answer are marked, not
// hidden.

import { accountField, accountOf } from './accounts.js';
import { get } from './api.js';
import { redraw } from './cluster.js';
import { h } from './dom.js';
import { addFailures, failingState } from './failing.js';
import { ago, milliseconds, plural, whole } from './format.js';
import { addressOf, backLink, icon, incompleteSubjects, isIncomplete, linkTo, linkToNode, note, searchField, state } from './parts.js';
import { watched } from './poll.js';
import { sortBy, sorted, table } from './table.js';

export const title = 'Services';

const POLL_MS = 5000;

let account = null; // in the address
let search = '';
const sorting = sortBy('name');

export function leave() {
    search = '';
}

// Shows what the daemon knows, then lets it ask the services for their statistics again and again, which takes up to
// two seconds.
const watch = watched(async (path, round) => {
    const answer = await get(round > 0 ? `${path}&refresh=1` : path)
        .catch((problem) => { if (problem.message === 'SERVICE_NOT_FOUND') return { instances: [] }; throw problem; });
    addFailures(new URLSearchParams(path.split('?')[1]).get('account'), answer.services ?? answer.instances, round > 0);
    return answer;
}, { pauseMs: (round) => (round > 0 ? POLL_MS : 0) });

const read = (path) => (account === null ? { answer: null, problem: null } : watch(`${path}?${new URLSearchParams({ account, limit: 1000 })}`));

// --- the list

function health(service) {
    const { instances, silent } = service;
    if (silent === 0) return failingState(service) || state('ok');
    return h('span', { class: 'state silent' }, icon('silent'), silent === instances ? 'silent' : `${silent} of ${instances} silent`);
}

const errors = (count) => h('span', { class: count > 0 ? 'has-errors' : '' }, whole(count));

const averageOf = (item) => (item.requests > 0 ? item.average_ms : null);

const statistics = [
    { key: 'requests', title: 'Requests', isNumber: true, value: (s) => s.requests, show: (s) => whole(s.requests) },
    { key: 'errors', title: 'Errors', isNumber: true, value: (s) => s.errors, show: (s) => errors(s.errors) },
    { key: 'average', title: 'Average time', isNumber: true, value: averageOf, show: (s) => milliseconds(averageOf(s)) },
];

const columns = [
    { key: 'name', title: 'Service', value: (s) => s.name, show: (s) => linkTo('services', s.name, { account }) },
    { key: 'state', title: 'State', value: (s) => -s.silent - (s.failure ? 0.5 : 0), show: health },
    { key: 'instances', title: 'Instances', isNumber: true, value: (s) => s.instances, show: (s) => whole(s.instances) },
    { key: 'nodes', title: 'Nodes', isNumber: true, isLess: true, isOnPhone: true, value: (s) => s.nodes, show: (s) => whole(s.nodes) },
    ...statistics,
    { key: 'since', title: 'Seen first', isLess: true, isOnPhone: true, value: (s) => s.since, show: (s) => ago(s.since) },
];

function list(route) {
    const { answer, problem, warning } = read('services');
    const services = answer?.services ?? null;
    const text = search.toLowerCase();
    const rows = (services ?? []).filter((service) => service.name.toLowerCase().includes(text));
    return [
        h('div', { key: 'heading', class: 'heading' }, h('h1', {}, 'Services'), h('p', {}, services !== null && plural(services.length, 'service')), accountField(route, account),
            searchField({ label: 'Search services', value: search, oninput: (value) => { search = value; redraw(); } })),
        warning,
        isIncomplete(answer) && incompleteSubjects(),
        services === null ? note(problem ?? 'Reading the services…')
            : rows.length === 0 ? !isIncomplete(answer) && note(services.length === 0 ? 'No service is running in this account. NATS micro-services appear here by themselves.' : 'No service matches this search.')
                : table({ label: 'Services', columns, rows: sorted(rows, columns, sorting), sorting, keyOf: (service) => `${service.cluster} ${service.name}` }),
    ];
}

// --- one service

const endpointColumns = [
    { key: 'endpoint', title: 'Endpoint', show: (e) => h('bdi', { class: 'main' }, e.name) },
    { key: 'subject', title: 'Subject', show: (e) => linkTo('subjects', e.subject, { account }) },
    ...statistics.map(({ value, ...column }) => column),
];

function instanceCard(instance) {
    return h('section', { key: instance.id, class: 'card instance' },
        h('h2', {}, h('code', {}, h('bdi', {}, instance.id)), (instance.status === 'ok' && failingState(instance)) || state(instance.status), instance.version && h('span', { class: 'muted' }, 'version ', h('bdi', {}, instance.version)),
            h('span', { class: 'muted' }, 'on ', linkToNode(instance.node.id, instance.node.name), `, seen first ${ago(instance.since)}`)),
        instance.status === 'silent' && h('p', { class: 'error caution' }, icon('silent'), 'It is subscribed, but did not answer when the lookup daemon asked for its statistics.'),
        instance.last_error && h('p', { class: 'error' }, icon('warning'), h('span', {}, 'Last error: ', h('bdi', {}, instance.last_error))),
        instance.endpoints?.length > 0 && table({ label: `Endpoints of ${instance.id}`, columns: endpointColumns, rows: instance.endpoints, sorting: {},
            keyOf: (endpoint) => `${endpoint.name} ${endpoint.subject}` }));
}

function one(route) {
    const { answer, problem, warning } = read(`services/${encodeURIComponent(route.name)}`);
    const instances = answer?.instances ?? null;
    return [
        backLink(addressOf('services', '', { account }), 'All services'),
        h('div', { class: 'heading' }, h('h1', {}, h('bdi', {}, route.name)), h('p', {}, instances !== null && plural(instances.length, 'instance')), accountField(route, account)),
        warning,
        isIncomplete(answer) && incompleteSubjects(),
        instances === null ? note(problem ?? 'Reading its instances…') : instances.length === 0 ? !isIncomplete(answer) && note('This service is not running in this account.') : instances.map(instanceCard),
    ];
}

export function view(route) {
    account = accountOf(route);
    return route.name === '' ? list(route) : one(route);
}
