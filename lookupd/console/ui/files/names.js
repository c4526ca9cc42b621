// names: in operator mode an account is a public key, and has a name only for display. Addresses and requests have the
// key. Two accounts can have the same name, so the beginning of the key is always shown beside it.

import { h } from "./dom.js";

const NAMES_MAX = 20_000;
const names = new Map(); // by key

// Remembers the names in the rows of an answer of the lookup daemon.
export function learnNames(answer) {
    if (names.size > NAMES_MAX) names.clear();
    for (const row of [
        answer,
        ...Object.values(answer ?? {})
            .filter(Array.isArray)
            .flat(),
    ])
        if (row?.name_tag) names.set(row.account ?? row.name, row.name_tag);
    return answer;
}

export const isKey = (account) => /^A[A-Z2-7]{55}$/.test(account);

// The marks U+2068 and U+2069 keep a name that is written from right to left apart from the key.
export function accountText(account) {
    if (!isKey(account)) return account;
    return names.has(account)
        ? `\u2068${names.get(account)}\u2069 (${account.slice(0, 8)}…)`
        : `${account.slice(0, 8)}…`;
}

export const showAccount = (account) =>
    h("bdi", { title: isKey(account) && account, dir: isKey(account) && "ltr" }, accountText(account));
