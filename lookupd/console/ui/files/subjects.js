// subjects: a searchable tree of all subjects with subscribers, and the subscribers of the chosen one.
//
// Only the rows in view exist as elements, so the length of the list makes no difference.

import { accountField, accountOf, GLOBAL_ACCOUNT } from "./accounts.js";
import { addressOf, parameter, searchText } from "./address.js";
import { get } from "./api.js";
import { hasSeveralClusters, mayAct, redraw } from "./cluster.js";
import { h } from "./dom.js";
import { plural, whole } from "./format.js";
import { stopListening, messagePanels } from "./messages.js";
import { accountText } from "./names.js";
import { backLink, icon, incompleteSubjects, isIncomplete, note, searchField } from "./parts.js";
import { poll, watchedEvery } from "./poll.js";
import { subscribersCard } from "./subscribers.js";

export const title = "Subjects";

const ROW = 30; // pixels
const PAGE = 1000;
const SUBJECTS_MAX = 20_000; // beyond these, the search asks the daemon
const POLL_MS = 5000;

let account = null; // of these subjects; null while the view is not shown
let subjects = []; // { subject, nodes, queues, clusters }
let total = null;
let lacksSome = false; // the daemon does not know all subjects
let error = null;
let search = ""; // that the tree shows
const sizes = new Map(); // how many subjects begin with "$", with "_", and with anything else ("")
const expanded = new Set(); // paths of branches
let active = ""; // path of the row with the keyboard's focus

// --- reading

// The daemon lists internal subjects only if asked for them. Its prefixes match exactly, so it gets the whole search
// only if there are too many subjects to search them here.
function prefix() {
    const start = /^[$_]?/.exec(search)[0];
    return sizes.get(start) > SUBJECTS_MAX ? search : start;
}

async function read(round, isWanted) {
    const begun = Date.now();
    const found = new Map();
    const query = new URLSearchParams({ account, prefix: prefix(), limit: PAGE });
    let size = 1;
    let lacks = false;
    for (let offset = 0; offset < Math.min(size, SUBJECTS_MAX) && isWanted(); offset += PAGE) {
        const answer = await get(`subjects?${query}&offset=${offset}`);
        for (const entry of answer.subjects) add(found, entry);
        size = answer.total;
        lacks ||= isIncomplete(answer);
    }
    return { found: [...found.values()], lacks, size, asked: query.get("prefix"), tookMs: Date.now() - begun };
}

const polling = poll(read, (answer, problem) => {
    error = problem;
    if (answer === null) return POLL_MS;
    if (/^[$_]?$/.test(answer.asked)) sizes.set(answer.asked, answer.size);
    [subjects, lacksSome, total, tree] = [answer.found, answer.lacks, sizes.get("") ?? answer.size, null];
    return answer.asked === prefix() ? Math.max(POLL_MS, answer.tookMs * 10) : 0;
});

// Several clusters may have the same subject.
function add(found, entry) {
    const other = found.get(entry.subject);
    if (other === undefined) found.set(entry.subject, { ...entry, clusters: [entry.cluster] });
    else if (!other.clusters.includes(entry.cluster))
        Object.assign(other, {
            nodes: other.nodes + entry.nodes,
            queues: [...other.queues, ...entry.queues],
            clusters: [...other.clusters, entry.cluster],
        });
}

function showAccount(name) {
    if (name === account) return;
    [account, subjects, total, error, tree] = [name, [], null, null, null];
    sizes.clear();
    if (account === null) polling.stop();
    else polling.start();
}

export function leave() {
    showAccount(null);
    stopListening();
}

// --- the tree

let tree = null; // { rows, count } for the present subjects, search and expanded branches

function grow(entries) {
    const root = { children: new Map(), path: "", count: 0 };
    for (const entry of entries) {
        let branch = root;
        let path = "";
        for (const token of entry.subject.split(".")) {
            path = path === "" ? token : `${path}.${token}`;
            if (!branch.children.has(token))
                branch.children.set(token, { label: token, path, children: new Map(), count: 0, entry: null });
            branch = branch.children.get(token);
            branch.count++;
        }
        branch.entry = entry;
    }
    return root;
}

// "a" that contains only "a.b" becomes one row.
function joined(branch) {
    while (branch.entry === null && branch.children.size === 1) {
        const [child] = branch.children.values();
        branch = { ...child, label: `${branch.label}.${child.label}` };
    }
    return branch;
}

function flatten(parent, level, isAllOpen, rows) {
    const children = [...parent.children.values()];
    children.forEach((child, i) => {
        const branch = joined(child);
        const isOpen = branch.children.size > 0 && (isAllOpen || expanded.has(branch.path));
        rows.push({
            ...branch,
            level,
            isOpen,
            isBranch: branch.children.size > 0,
            position: i + 1,
            siblings: children.length,
            parent: parent.path,
        });
        if (isOpen) flatten(branch, level + 1, isAllOpen, rows);
    });
}

// Whether some message matches both, such as "orders.>" and "*.paid".
function overlap(one, other) {
    const [a, b] = [one.split("."), other.split(".")];
    for (let i = 0; i < Math.min(a.length, b.length); i++) {
        if (a[i] === ">" || b[i] === ">") return true;
        if (a[i] !== b[i] && a[i] !== "*" && b[i] !== "*") return false;
    }
    return a.length === b.length;
}

function grown() {
    if (tree !== null) return tree;
    const words = search.toLowerCase().split(/\s+/).filter(Boolean);
    const matching =
        words.length === 0
            ? subjects
            : subjects.filter(({ subject }) => {
                  const text = subject.toLowerCase();
                  return words.every((word) => text.includes(word) || (word.includes(".") && overlap(text, word)));
              });
    const rows = [];
    flatten(grow(matching), 1, words.length > 0, rows);
    tree = { rows, count: matching.length };
    return tree;
}

function toggle(row, isOpen) {
    if (isOpen) expanded.add(row.path);
    else expanded.delete(row.path);
    tree = null;
    redraw();
}

let revealed = ""; // the last subject whose branches were opened

// Opens the branches above the subject that the address names.
function reveal(subject) {
    if (subject === revealed) return;
    revealed = subject;
    for (let end = subject.indexOf("."); end !== -1; end = subject.indexOf(".", end + 1))
        expanded.add(subject.slice(0, end));
    tree = null;
}

const patternOf = (row) => (row.entry === null ? `${row.path}.>` : row.path);

const addressOfSubject = (subject, name = account) =>
    addressOf("subjects", subject, { account: name, search: parameter("search"), cluster: parameter("cluster") });

function select(row) {
    active = row.path;
    location.hash = addressOfSubject(patternOf(row));
}

// A click on a branch also opens it, and a second one closes it.
function choose(row, isChosen) {
    if (row.isBranch && (!row.isOpen || isChosen)) toggle(row, !row.isOpen);
    select(row);
}

function onKey(event) {
    const { rows } = grown();
    const index = Math.max(
        0,
        rows.findIndex((row) => row.path === active),
    );
    const row = rows[index];
    const go = (to) => {
        active = rows[Math.max(0, Math.min(rows.length - 1, to))]?.path ?? "";
        scrollTo(Math.max(0, Math.min(rows.length - 1, to)));
        redraw();
    };
    const keys = {
        ArrowDown: () => go(rows.some(({ path }) => path === active) ? index + 1 : 0),
        ArrowUp: () => go(index - 1),
        Home: () => go(0),
        End: () => go(rows.length - 1),
        PageDown: () => go(index + 10),
        PageUp: () => go(index - 10),
        ArrowRight: () => (row.isBranch && !row.isOpen ? toggle(row, true) : row.isBranch && go(index + 1)),
        ArrowLeft: () =>
            row.isOpen && search === ""
                ? toggle(row, false)
                : row.parent !== "" && go(rows.findIndex(({ path }) => path === row.parent)),
        Enter: () => select(row),
        " ": () => (row.isBranch ? toggle(row, !row.isOpen) : select(row)),
    };
    if (row === undefined || keys[event.key] === undefined || event.ctrlKey || event.metaKey || event.altKey) return;
    event.preventDefault();
    keys[event.key]();
}

// --- the rows in view

let box = null;

function scrollTo(index) {
    if (box === null) return;
    const top = index * ROW;
    if (top < box.scrollTop) box.scrollTop = top;
    else if (top + ROW > box.scrollTop + box.clientHeight) box.scrollTop = top + ROW - box.clientHeight;
}

const summary = (row) => {
    const queues = row.entry?.queues.length ?? 0;
    return [
        row.isBranch && plural(row.count, "subject"),
        hasSeveralClusters() && row.entry?.clusters.join(", "),
        row.entry && plural(row.entry.nodes, "node"),
        queues > 0 && plural(queues, "queue group"),
    ]
        .filter(Boolean)
        .join(" · ");
};

function rowOf(row, index, selected) {
    return h(
        "div",
        {
            key: row.path,
            id: `row-${index}`,
            class: `row${row.path === active ? " active" : ""}`,
            role: "treeitem",
            "aria-level": row.level,
            "aria-posinset": row.position,
            "aria-setsize": row.siblings,
            "aria-expanded": row.isBranch ? String(row.isOpen) : null,
            "aria-selected": String(patternOf(row) === selected),
            style: { top: `${index * ROW}px`, "--level": row.level - 1 },
            onclick: () => choose(row, patternOf(row) === selected),
        },
        row.isBranch
            ? h(
                  "span",
                  {
                      class: "twist",
                      onclick: (event) => {
                          event.stopPropagation();
                          active = row.path;
                          toggle(row, !row.isOpen);
                      },
                  },
                  icon("right"),
              )
            : h("span", { class: "twist" }),
        h("bdi", { class: "token" }, row.label),
        h("span", { class: "sub" }, summary(row)),
    );
}

function treeBox(selected) {
    const { rows } = grown();
    const first = Math.max(0, Math.floor((box?.scrollTop ?? 0) / ROW) - 10);
    const last = Math.min(rows.length, first + Math.ceil((box?.clientHeight ?? 800) / ROW) + 20);
    const activeIndex = rows.findIndex((row) => row.path === active);
    return h(
        "div",
        {
            key: "tree",
            class: "tree",
            role: "tree",
            tabindex: "0",
            "aria-label": "Subjects",
            onkeydown: onKey,
            onscroll: redraw,
            "aria-activedescendant": activeIndex >= first && activeIndex < last ? `row-${activeIndex}` : null,
            ref: (element) => {
                box = element;
            },
        },
        h(
            "div",
            { class: "rows", role: "presentation", style: { height: `${rows.length * ROW}px` } },
            rows.slice(first, last).map((row, i) => rowOf(row, first + i, selected)),
        ),
    );
}

// --- opening a subject that somebody has typed: the tree may have only patterns that match it, or belong to another
// account

const OFFERS_MAX = 5;

const typedSubject = () => (/^[^\s.]+(\.[^\s.]+)*$/.test(search) ? search : null);
const accountsPath = (subject) => `accounts?${new URLSearchParams({ subject })}`;
const watchAccounts = watchedEvery(POLL_MS);

// The accounts in which somebody receives it, the present one first.
const receiving = (answer) =>
    (answer?.accounts ?? []).map(({ name }) => name).sort((a, b) => (b === account) - (a === account));

async function openTyped() {
    const subject = typedSubject();
    if (subject === null) return;
    const before = location.hash;
    const [best = account] = receiving(await get(accountsPath(subject)).catch(() => null));
    if (location.hash === before) location.hash = addressOfSubject(subject, best);
}

function offers() {
    const subject = typedSubject();
    if (subject === null) return null;
    const names = receiving(watchAccounts(accountsPath(subject)).answer).slice(0, OFFERS_MAX);
    return h(
        "ul",
        { class: "offers" },
        (names.length > 0 ? names : [account]).map((name, i) =>
            h(
                "li",
                { key: name },
                h(
                    "a",
                    { href: addressOfSubject(subject, name) },
                    icon("right"),
                    h(
                        "span",
                        {},
                        "Open ",
                        h("strong", {}, h("bdi", {}, subject)),
                        (name !== GLOBAL_ACCOUNT || names.length > 1) && [" in ", h("bdi", {}, accountText(name))],
                    ),
                    i === 0 && h("kbd", { "aria-hidden": "true" }, "Enter"),
                ),
            ),
        ),
    );
}

function details(subject) {
    if (subject === "" || account === null)
        return h(
            "section",
            { class: "card details" },
            note("Choose a subject to see its subscribers, to listen, and to send or trace a message."),
        );
    return h(
        "section",
        { class: "details" },
        backLink(addressOfSubject(""), "All subjects", "only-narrow"),
        subscribersCard(subject, account),
        mayAct() ? messagePanels(subject, account) : note("Only an operator can listen, and send or trace a message."),
    );
}

// --- the view

function showSearch(text) {
    if (text === search) return;
    const before = prefix();
    search = text;
    tree = null;
    if (box !== null) box.scrollTop = 0;
    if (prefix() !== before && account !== null) polling.start(200);
}

export function view(route) {
    const { name } = route;
    showSearch(searchText());
    showAccount(accountOf(route));
    if (name === "") stopListening();
    reveal(name);
    const { count } = grown();
    const figures =
        total === null
            ? ""
            : search !== ""
              ? `${whole(count)} of ${plural(total, "subject")}`
              : plural(total, "subject");
    return [
        h(
            "div",
            { key: "heading", class: "heading" },
            h("h1", {}, "Subjects"),
            h("p", {}, figures),
            accountField(route, account),
            searchField({
                label: "Search subjects",
                placeholder: "Search, or type a subject",
                onenter: openTyped,
            }),
        ),
        total !== null && polling.warning(),
        total !== null && lacksSome && incompleteSubjects(),
        total > SUBJECTS_MAX &&
            h(
                "p",
                { class: "muted" },
                `The first ${whole(SUBJECTS_MAX)} are shown. Type a subject prefix to find others.`,
            ),
        h(
            "div",
            { key: "columns", class: `columns ${name === "" ? "no-choice" : "has-choice"}` },
            h(
                "section",
                { class: "card list" },
                account !== null && offers(),
                total === null
                    ? note(error ?? "Loading subjects…")
                    : count === 0
                      ? !lacksSome &&
                        note(
                            search === ""
                                ? "There are no subscriptions in this account."
                                : "No subscription in this account matches this search.",
                        )
                      : treeBox(name),
            ),
            details(name),
        ),
    ];
}
