// accounts: the account whose subjects and services are shown. The address contains it: #/subjects?account=SHOP

import { cluster } from './cluster.js';
import { whole } from './format.js';
import { addressOf, selectField } from './parts.js';
import { watchedEvery } from './poll.js';

export const GLOBAL_ACCOUNT = '$G';
const POLL_MS = 10_000;

// How much an account has to show in each view.
const COUNTS = {
    subjects: (account) => account.subjects - account.internal_subjects,
    services: (account) => account.service_instances,
};

const watch = watchedEvery(POLL_MS);
const readAccounts = () => watch('accounts?limit=1000');

// The accounts with subscriptions.
export const knownAccounts = () => readAccounts().answer?.accounts ?? [];

let last = null; // the account that was shown last, in any view

// The account in the address. Without one, chooses an account that has something to show, and writes it there. Null
// until that is known.
export function accountOf(route) {
    const { answer, problem } = readAccounts();
    if (!route.query.get('account')) {
        if (answer === null && problem === null) return null;
        const count = COUNTS[route.view];
        const some = knownAccounts().filter((account) => count(account) > 0).sort((a, b) => count(b) - count(a));
        if (some.length === 0) return cluster.me?.accounts?.[0] ?? GLOBAL_ACCOUNT;
        const { name } = some.find((account) => account.name === last) ?? some[0];
        route.query.set('account', name);
        // The address may have changed already, before its event.
        if (location.hash === route.hash) history.replaceState(null, '', location.href.split('#')[0] + addressOf(route.view, route.name, { account: name }));
    }
    last = route.query.get('account');
    return last;
}

export function accountField(route, account) {
    const others = knownAccounts();
    const options = others.map((other) => [other.name, route.view === 'subjects' ? `${other.name} (${whole(COUNTS.subjects(other))})` : other.name]);
    if (account !== null && !others.some(({ name }) => name === account)) options.unshift([account, account]);
    return options.some(([name]) => name !== GLOBAL_ACCOUNT) && selectField({ key: 'account', label: 'Account', value: account, options,
        onchange: (name) => { location.hash = addressOf(route.view, route.name, { account: name }); } });
}
