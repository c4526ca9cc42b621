// subjects: a searchable tree of all subjects with subscribers, and the subscribers of the chosen one.
//
// Only the rows in view exist as elements, so the length of the list makes no difference.

import { accountField, currentAccount, readAccounts } from './accounts.js';
import { get } from './api.js';
import { redraw } from './cluster.js';
import { h } from './dom.js';
import { compareNames, plural, whole } from './format.js';
import { stopListening, messagePanels } from './messages.js';
import { addressOf, icon, linkToNode, note, searchField } from './parts.js';
import { poll } from './poll.js';

export const title = 'Subjects';

const ROW = 30; // pixels
const PAGE = 1000;
const SUBJECTS_MAX = 20_000; // beyond these, the search asks the daemon
const POLL_MS = 5000;
const INTEREST_POLL_MS = 3000;

let subjects = []; // { subject, nodes, queues }
let total = null;
let error = null;
let search = '';
const expanded = new Set(); // paths of branches
let active = ''; // path of the row with the keyboard's focus

// --- reading

// The daemon lists internal subjects only if asked for them.
const prefix = () => (/^[$_]/.test(search) || (total ?? 0) > SUBJECTS_MAX ? search.trim() : '');

async function read(round, isWanted) {
    const begun = Date.now();
    const found = new Map();
    const query = new URLSearchParams({ account: currentAccount(), prefix: prefix(), limit: PAGE });
    let size = 1;
    for (let offset = 0; offset < Math.min(size, SUBJECTS_MAX) && isWanted(); offset += PAGE) {
        const answer = await get(`subjects?${query}&offset=${offset}`);
        for (const entry of answer.subjects) add(found, entry);
        size = answer.total;
    }
    return { found: [...found.values()], total: query.get('prefix') === '' ? size : total, tookMs: Date.now() - begun };
}

const polling = poll(read, (answer, problem) => {
    if (answer !== null) ({ found: subjects, total } = answer);
    error = problem;
    tree = null;
    return Math.max(POLL_MS, (answer?.tookMs ?? 0) * 10);
});

// Several clusters may have the same subject.
function add(found, entry) {
    const other = found.get(entry.subject);
    if (other === undefined) found.set(entry.subject, { ...entry });
    else if (other.cluster !== entry.cluster) Object.assign(other, { nodes: other.nodes + entry.nodes, queues: [...other.queues, ...entry.queues] });
}

export function enter() {
    readAccounts();
    polling.start();
}

export function leave() {
    polling.stop();
    interestPolling.stop();
    interest = null;
    stopListening();
}

// --- the tree

let tree = null; // { rows, count } for the present subjects, search and expanded branches

function grow(entries) {
    const root = { children: new Map(), path: '', count: 0 };
    for (const entry of entries) {
        let branch = root;
        let path = '';
        for (const token of entry.subject.split('.')) {
            path = path === '' ? token : `${path}.${token}`;
            if (!branch.children.has(token)) branch.children.set(token, { label: token, path, children: new Map(), count: 0, entry: null });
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
        rows.push({ ...branch, level, isOpen, isBranch: branch.children.size > 0, position: i + 1, siblings: children.length, parent: parent.path });
        if (isOpen) flatten(branch, level + 1, isAllOpen, rows);
    });
}

// Whether a subscriber to <pattern>, such as "orders.>", receives messages of <subject>.
function receives(pattern, subject) {
    const wanted = pattern.split('.');
    const tokens = subject.split('.');
    const isOpen = wanted.at(-1) === '>';
    return (isOpen ? tokens.length >= wanted.length : tokens.length === wanted.length)
        && wanted.every((token, i) => token === '*' || token === tokens[i] || (isOpen && i === wanted.length - 1));
}

function grown() {
    if (tree !== null) return tree;
    const words = search.toLowerCase().split(/\s+/).filter(Boolean);
    const matching = words.length === 0 ? subjects : subjects.filter(({ subject }) => {
        const text = subject.toLowerCase();
        return words.every((word) => text.includes(word) || (word.includes('.') && receives(text, word)));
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

let revealed = ''; // the last subject whose branches were opened

// Opens the branches above the subject that the address names.
function reveal(subject) {
    if (subject === revealed) return;
    revealed = subject;
    for (let end = subject.indexOf('.'); end !== -1; end = subject.indexOf('.', end + 1)) expanded.add(subject.slice(0, end));
    tree = null;
}

const patternOf = (row) => (row.entry === null ? `${row.path}.>` : row.path);

function select(row) {
    active = row.path;
    location.hash = addressOf('subjects', patternOf(row));
}

// A click on a branch also opens it, and a second one closes it.
function choose(row, isChosen) {
    if (row.isBranch && (!row.isOpen || isChosen)) toggle(row, !row.isOpen);
    select(row);
}

function onKey(event) {
    const { rows } = grown();
    const index = Math.max(0, rows.findIndex((row) => row.path === active));
    const row = rows[index];
    const go = (to) => {
        active = rows[Math.max(0, Math.min(rows.length - 1, to))]?.path ?? '';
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
        ArrowLeft: () => (row.isOpen && search === '' ? toggle(row, false) : row.parent !== '' && go(rows.findIndex(({ path }) => path === row.parent))),
        Enter: () => select(row),
        ' ': () => (row.isBranch ? toggle(row, !row.isOpen) : select(row)),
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
    return [row.isBranch && plural(row.count, 'subject'), row.entry && plural(row.entry.nodes, 'node'), queues > 0 && plural(queues, 'queue group')]
        .filter(Boolean).join(' · ');
};

function rowOf(row, index, selected) {
    return h('div', { key: row.path, id: `row-${index}`, class: `row${row.path === active ? ' active' : ''}`, role: 'treeitem',
        'aria-level': row.level, 'aria-posinset': row.position, 'aria-setsize': row.siblings,
        'aria-expanded': row.isBranch ? String(row.isOpen) : null, 'aria-selected': String(patternOf(row) === selected),
        style: { top: `${index * ROW}px`, '--level': row.level - 1 }, onclick: () => choose(row, patternOf(row) === selected) },
    row.isBranch ? h('span', { class: 'twist', onclick: (event) => { event.stopPropagation(); active = row.path; toggle(row, !row.isOpen); } }, icon('right'))
        : h('span', { class: 'twist' }),
    h('span', { class: 'token' }, row.label), h('span', { class: 'sub' }, summary(row)));
}

function treeBox(selected) {
    const { rows } = grown();
    const first = Math.max(0, Math.floor((box?.scrollTop ?? 0) / ROW) - 10);
    const last = Math.min(rows.length, first + Math.ceil((box?.clientHeight ?? 800) / ROW) + 20);
    const activeIndex = rows.findIndex((row) => row.path === active);
    return h('div', { class: 'tree', role: 'tree', tabindex: '0', 'aria-label': 'Subjects', onkeydown: onKey, onscroll: redraw,
        'aria-activedescendant': activeIndex >= first && activeIndex < last ? `row-${activeIndex}` : null,
        ref: (element) => { box = element; } },
    h('div', { class: 'rows', role: 'presentation', style: { height: `${rows.length * ROW}px` } },
        rows.slice(first, last).map((row, i) => rowOf(row, first + i, selected))));
}

// --- the subscribers of one subject

let interest = null; // { subject, account, nodes, error }

const interestPolling = poll(() => get(`lookup?${new URLSearchParams({ subject: interest.subject, account: interest.account, limit: 200 })}`)
    .catch((problem) => { if (problem.message === 'SUBJECT_NOT_FOUND') return { nodes: [] }; throw problem; }), (answer, problem) => {
    interest.nodes = answer?.nodes.sort((a, b) => compareNames(a.name, b.name)) ?? interest.nodes;
    interest.error = problem;
    return INTEREST_POLL_MS;
});

function readInterest(subject) {
    const account = currentAccount();
    if (interest?.subject === subject && interest.account === account) return;
    interest = { subject, account, nodes: null, error: null };
    interestPolling.start();
}

const subscribers = ({ plain, queues }) => [
    plain && h('li', { key: 'plain' }, 'subscribers'),
    queues.map(({ name, members }) => h('li', { key: `queue ${name}` }, 'queue group ', h('strong', {}, name), members > 1 && ` × ${whole(members)}`)),
];

function interestOf(subject) {
    readInterest(subject);
    if (interest.error) return note(interest.error);
    if (interest.nodes === null) return note('Asking the lookup daemon…');
    if (interest.nodes.length === 0) return note('Nobody subscribes to this subject.');
    return h('ul', { class: 'interest', 'aria-label': 'Nodes with subscribers' }, interest.nodes.map((node) => h('li', { key: node.id },
        h('h3', {}, linkToNode(node.id, node.name), node.zone && h('span', { class: 'muted' }, node.zone)),
        h('dl', {}, node.interest.slice(0, 20).map((item) => h('div', { key: item.subject }, h('dt', {}, item.subject), h('dd', {}, h('ul', {}, subscribers(item)))))),
        node.interest_total > 20 && h('p', { class: 'muted' }, `and ${plural(node.interest_total - 20, 'more subject', 'more subjects')}`))));
}

function details(subject) {
    if (subject === '') return h('section', { class: 'card details' }, note('Choose a subject to see its subscribers, to listen, and to publish.'));
    return h('section', { class: 'details' },
        h('a', { class: 'back only-narrow', href: '#/subjects' }, icon('back'), 'All subjects'),
        h('div', { class: 'card' }, h('h2', { class: 'subject' }, subject), interestOf(subject)),
        messagePanels(subject));
}

// --- the view

function onSearch(text) {
    const before = prefix();
    search = text;
    tree = null;
    if (box !== null) box.scrollTop = 0;
    redraw();
    if (prefix() !== before) polling.start(200);
}

export function view({ name }) {
    reveal(name);
    const { count } = grown();
    const figures = total === null ? '' : search !== '' ? `${whole(count)} of ${plural(total, 'subject')}` : plural(total, 'subject');
    return [
        h('div', { class: 'heading' }, h('h1', {}, 'Subjects'), h('p', {}, figures),
            searchField({ label: 'Search subjects', value: search, oninput: onSearch }), accountField(polling.start)),
        total > SUBJECTS_MAX && h('p', { class: 'muted' }, `The first ${whole(SUBJECTS_MAX)} are shown. Type how a subject begins to find others.`),
        h('div', { class: `columns even ${name === '' ? 'no-choice' : 'has-choice'}` },
            h('section', { class: 'card list' }, error !== null ? note(error) : total === null ? note('Reading the subjects…')
                : count === 0 ? note(search === '' ? 'Nobody subscribes to anything in this account.' : 'No subject matches this search.') : treeBox(name)),
            details(name)),
    ];
}
