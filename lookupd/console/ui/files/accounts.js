// accounts: the account whose subjects and services are shown. The address contains it: #/subjects?account=SHOP

import { addressOf, parameter, setParameters } from "./address.js";
import { cluster, isLimited } from "./cluster.js";
import { h } from "./dom.js";
import { compareNames, plural, whole } from "./format.js";
import { accountText } from "./names.js";
import { selectField } from "./parts.js";
import { watchedEvery } from "./poll.js";

export const GLOBAL_ACCOUNT = "$G";
const POLL_MS = 10_000;
const LISTED_MAX = 1000;
const SEARCHED_MIN = 50; // accounts

// How much an account has to show in each view.
const COUNTS = {
    subjects: (account) => account.subjects - account.internal_subjects,
    services: (account) => account.service_instances,
    tenants: (account) => account.subjects - account.internal_subjects,
};

const watch = watchedEvery(POLL_MS, { isSmooth: true });

function readAccounts() {
    const search = parameter("accounts").trim();
    return watch(`accounts?${new URLSearchParams({ limit: LISTED_MAX, search })}`);
}

// The accounts with subscriptions. If there are too many: some of those that match the search.
export const knownAccounts = () => readAccounts().answer?.accounts ?? [];

export const isOfAccount = (view) => ["clients", "subjects", "services", "queues", "tenants", "losses"].includes(view);

// The account that the user has chosen last, or "" for all. accountOf() does not change it, because it fires no event.
let chosen = "";

function noteChoice() {
    const [view, name] = location.hash.slice(2).split("?")[0].split("/");
    if (isOfAccount(view) && (!name || parameter("account"))) chosen = parameter("account");
}

window.addEventListener("hashchange", noteChoice);
window.addEventListener("DOMContentLoaded", noteChoice);

// The address of a view's list, which keeps the account.
export const addressOfView = (view) => addressOf(view, "", { account: isOfAccount(view) && chosen });

let last = null; // the account that was shown last, in any view

// The account in the address. Without one, chooses an account that has something to show, and writes it there. Null
// until that is known.
export function accountOf(route) {
    const { answer, problem } = readAccounts();
    if (!route.query.get("account")) {
        if (answer === null && problem === null) return null;
        const count = COUNTS[route.view];
        const some = knownAccounts()
            .filter((account) => count(account) > 0)
            .sort((a, b) => count(b) - count(a));
        if (some.length === 0) return cluster.me?.accounts?.[0] ?? GLOBAL_ACCOUNT;
        const { name } = some.find((account) => account.name === last) ?? some[0];
        route.query.set("account", name);
        setParameters({ account: name });
    }
    last = route.query.get("account");
    return last;
}

export const byAccountText = (a, b) => compareNames(accountText(a), accountText(b));

// Narrows the list of accounts beside it, if that is long.
export function accountSearch() {
    const search = parameter("accounts");
    const total = readAccounts().answer?.total ?? 0;
    return (
        (total >= SEARCHED_MIN || search !== "") &&
        h(
            "label",
            { key: "account-search", class: "select" },
            h("span", {}, plural(total, "account")),
            h("input", {
                type: "search",
                value: search,
                placeholder: "Name or key",
                "aria-label": "Search accounts",
                autocomplete: "off",
                spellcheck: "false",
                maxlength: 60,
                oninput: (event) => setParameters({ accounts: event.target.value }),
            }),
        )
    );
}

export function accountField(route, account) {
    const others = [...knownAccounts()].sort((a, b) => byAccountText(a.name, b.name));
    const options = others.map((other) => [
        other.name,
        route.view === "subjects"
            ? `${accountText(other.name)} (${whole(COUNTS.subjects(other))})`
            : accountText(other.name),
    ]);
    if (account !== null && !others.some(({ name }) => name === account))
        options.unshift([account, accountText(account)]);
    return [
        accountSearch(),
        options.some(([name]) => name !== GLOBAL_ACCOUNT) &&
            selectField({
                key: "account",
                label: "Account",
                title: account,
                value: account,
                options,
                onchange: (name) => {
                    location.hash = addressOf(route.view, route.name, {
                        ...Object.fromEntries(route.query),
                        account: name,
                    });
                },
            }),
    ];
}

// For views that can show all accounts, which is "". A user who is limited to accounts sees one at a time.
export const filteredAccount = () => parameter("account") || (isLimited() ? cluster.me.accounts[0] : "");

// Offers the known accounts, and those of <rows>.
export function accountFilter(view, rows) {
    const all = [filteredAccount(), ...knownAccounts().map(({ name }) => name), ...rows.map((row) => row.account)];
    const names = isLimited() ? cluster.me.accounts : [...new Set(all.filter(Boolean))];
    const options = names.toSorted(byAccountText).map((name) => [name, accountText(name)]);
    return (
        (names.length > 1 || (!isLimited() && filteredAccount() !== "")) &&
        selectField({
            key: "account",
            label: "Account",
            value: filteredAccount(),
            options: isLimited() ? options : [["", "All"], ...options],
            onchange: (account) => {
                location.hash = addressOf(view, "", { account });
            },
        })
    );
}
