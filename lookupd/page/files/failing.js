// failing: which services answer with errors, for their view and for the overview.
//
// Services count from their start. So the page compares samples, and an old failure neither hides a new one nor stays
// for ever.

import { GLOBAL_ACCOUNT } from './accounts.js';
import { get } from './api.js';
import { h } from './dom.js';
import { percent, plural, whole } from './format.js';
import { addressOf, icon } from './parts.js';
import { watched } from './poll.js';

const RECENT_MS = 60_000;
const FORGET_MS = 600_000;
const RECENT_SHARE = 0.05; // of the latest requests
const TOTAL_SHARE = 0.1; // of all requests, until there are two samples that differ
const POLL_MS = 15_000;
const MS_AN_INSTANCE = 100; // many instances are asked less often
const ACCOUNTS_MAX = 10; // in one round; the others follow in the next rounds
const NAMED_MAX = 3;

const histories = new Map(); // key -> { seenAt, samples }

const keyOf = (account, item) => JSON.stringify([account, item.cluster, item.name, item.id]);

// Gives each service or instance `failure`: null, or { requests, errors, isRecent }. <isFresh>: the daemon has just
// asked them.
export function addFailures(account, items, isFresh) {
    const now = Date.now();
    for (const [key, { seenAt }] of histories) if (now - seenAt > FORGET_MS) histories.delete(key);
    for (const item of items) {
        const { requests = 0, errors = 0, instances } = item;
        let samples = histories.get(keyOf(account, item))?.samples ?? [];
        if (isFresh) {
            const last = samples.at(-1);
            if (last && (requests < last.requests || errors < last.errors || instances !== last.instances)) samples = [];
            if (requests !== samples.at(-1)?.requests) samples.push({ at: now, requests, errors, instances });
            while (samples.length > 2 && now - samples[0].at > RECENT_MS) samples.shift();
            histories.set(keyOf(account, item), { seenAt: now, samples });
        }
        const isRecent = samples.length > 1;
        const [first, last] = isRecent ? [samples[0], samples.at(-1)] : [{ requests: 0, errors: 0 }, { requests, errors }];
        const counts = { requests: last.requests - first.requests, errors: last.errors - first.errors, isRecent };
        item.failure = counts.errors > counts.requests * (isRecent ? RECENT_SHARE : TOTAL_SHARE) ? counts : null;
    }
}

const describe = ({ requests, errors, isRecent }) => `${plural(errors, 'error')} in ${isRecent ? 'its latest ' : ''}${plural(requests, 'request')}${isRecent ? '' : ' since its start'}`;

export const failingState = ({ failure }) => failure && h('span', { class: 'state warning', title: describe(failure) }, icon('warning'),
    `failing: ${percent(Math.min(100, failure.errors / failure.requests * 100))} errors`);

// --- all accounts, for the overview

let askedCount = 0; // instances, in the last round

// Returns a map from accounts to their failing services.
async function readAll(key, round, last) {
    const accounts = (await get('accounts?limit=1000')).accounts.filter((account) => account.service_instances > 0);
    const found = new Map(accounts.map(({ name }) => [name, last?.get(name) ?? []]));
    const first = round % (Math.ceil(accounts.length / ACCOUNTS_MAX) || 1) * ACCOUNTS_MAX;
    askedCount = 0;
    for (const { name, service_instances: count } of accounts.slice(first, first + ACCOUNTS_MAX)) {
        askedCount += Math.min(count, 1000);
        const { services } = await get(`services?${new URLSearchParams({ account: name, limit: 1000, refresh: 1 })}`);
        addFailures(name, services, true);
        found.set(name, services.filter(({ failure }) => failure !== null));
    }
    return found;
}

const watch = watched(readAll, { pauseMs: () => Math.max(POLL_MS, askedCount * MS_AN_INSTANCE) });

// At most one problem, as problems.js wants it. It names the services with the most errors.
export function serviceProblems() {
    const failing = [...watch('all').answer ?? []].flatMap(([account, services]) => services.map((service) => ({ ...service, account })))
        .sort((a, b) => b.failure.errors - a.failure.errors);
    const more = failing.slice(0, NAMED_MAX).map(({ name, account, failure }, i) => [i === 0 ? ' ' : '; ',
        h('a', { href: addressOf('services', name, { account }) }, h('bdi', {}, name)), account !== GLOBAL_ACCOUNT && [' in ', h('bdi', {}, account)], `, ${describe(failure)}`]);
    if (failing.length > NAMED_MAX) more.push(`; and ${whole(failing.length - NAMED_MAX)} more`);
    return failing.length === 0 ? [] : [{ severity: 'warning', text: failing.length === 1 ? 'A service is failing:' : `${whole(failing.length)} services are failing:`, more }];
}
