// messages: listens to a subject, publishes a message and sends a request, with the person's own credentials. The
// daemon connects to a node as an ordinary client. Credentials stay in the memory of this page.

import { GLOBAL_ACCOUNT } from './accounts.js';
import { explain, get, open, post } from './api.js';
import { redraw } from './cluster.js';
import { h } from './dom.js';
import { plural, size, timeOfDay, whole } from './format.js';
import { addressOf, errorLine, icon, note } from './parts.js';

const SHOWN_MAX = 200;
const TIMEOUT_S = 5; // for a reply
const credentials = { user: '', password: '', token: '' };

const login = () => Object.fromEntries(Object.entries(credentials).filter(([, value]) => value !== ''));

const field = (label, value, oninput, properties = {}) => h('label', { class: 'field' }, h('span', {}, label),
    h(properties.rows ? 'textarea' : 'input', { value, autocomplete: 'off', spellcheck: 'false', oninput: (event) => oninput(event.target.value), ...properties }));

const isRefusedLogin = (error) => error.message === 'REFUSED_BY_NODE' && /^Authorization/i.test(error.text);

function explainVisit(error) {
    if (isRefusedLogin(error)) return `The node refuses the login (${error.text}). Enter a client’s user and password under “Credentials”.`;
    if (error.message === 'NO_RESPONDERS') return 'No responders: nobody subscribes to this subject in the account of your credentials.';
    if (error.message === 'NO_REPLY') return `Timeout: no reply within ${TIMEOUT_S} s, although somebody subscribes to this subject.`;
    return explain(error);
}

// --- listening

let listening = null; // { subject, node, account, messages, count, dropped, error, isOver, abort }

// Calls <handle> with the name and the data of each server-sent event.
async function readEvents(response, handle) {
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    let text = '';
    for (;;) {
        const { value, done } = await reader.read();
        if (done) return;
        const events = (text + value).split('\n\n');
        text = events.pop();
        for (const event of events) {
            const lines = event.split('\n');
            const all = (name) => lines.filter((line) => line.startsWith(`${name}:`)).map((line) => line.slice(name.length + 1).replace(/^ /, ''));
            const data = all('data');
            if (data.length > 0) handle(all('event')[0] ?? 'message', JSON.parse(data.join('\n')));
        }
    }
}

// The credentials decide about the account, and only the node knows how.
async function findAccount(mine, { node_id: node, cid }) {
    const answer = await get(`clients?${new URLSearchParams({ node, cid })}`).catch(() => null);
    mine.account = answer?.clients[0]?.account;
    if (mine.account === undefined && !mine.isOver) setTimeout(findAccount, 3000, mine, { node_id: node, cid });
    redraw();
}

async function listen(subject) {
    stopListening();
    const mine = { subject, messages: [], count: 0, dropped: 0, error: null, abort: new AbortController() };
    listening = mine;
    redraw();
    try {
        const response = await open('listen', { method: 'POST', body: { subject, ...login() }, signal: mine.abort.signal });
        await readEvents(response, (name, data) => {
            if (name === 'listening') {
                mine.node = data.node;
                findAccount(mine, data);
            }
            if (name === 'dropped') mine.dropped += data.count;
            if (name === 'ended') mine.error = `No more messages: ${data.reason}`;
            if (name === 'message') {
                mine.count++;
                mine.messages = [{ ...data, number: mine.count, at: new Date() }, ...mine.messages].slice(0, SHOWN_MAX);
            }
            redraw();
        });
        mine.error ??= 'The lookup daemon has closed the connection.';
    } catch (error) {
        if (!mine.abort.signal.aborted) mine.error = explainVisit(error);
    }
    mine.isOver = true;
    redraw();
}

// Stops, unless it listens to the subject <kept>.
export function stopListening(kept) {
    if (listening === null || listening.subject === kept) return;
    listening.abort.abort();
    listening.isOver = true;
}

const payload = (message) => (message.payload === '' ? h('em', {}, 'empty') : message.payload);

function messageRow(message) {
    return h('li', { key: message.number },
        h('div', {}, h('strong', {}, h('bdi', {}, message.subject)), h('span', { class: 'muted' }, `${timeOfDay(message.at)} · ${size(message.size)}${message.reply ? ' · expects a reply' : ''}`)),
        message.headers?.length > 0 && h('div', { class: 'headers muted' }, message.headers.map(([name, value]) => h('div', {}, h('bdi', {}, name), ': ', h('bdi', {}, value)))),
        h('pre', {}, payload(message), message.truncated && '…'));
}

const otherAccount = (mine, account) => h('p', { class: 'error caution', role: 'status' }, icon('warning'), h('span', {},
    'You listen in the account ', h('a', { href: addressOf('subjects', mine.subject, { account: mine.account }) }, h('bdi', {}, mine.account)),
    '. To see the messages of ', h('bdi', {}, account), ', enter one of its users under “Credentials”, and start again.'));

function listenPanel(subject, account) {
    const mine = listening?.subject === subject ? listening : null;
    const isOn = mine !== null && !mine.isOver;
    return h('section', { class: 'card listen' },
        h('h2', {}, 'Listen', h('button', { type: 'button', onclick: () => (isOn ? (stopListening(), redraw()) : listen(subject)) }, isOn ? 'Stop' : 'Start')),
        mine?.error && errorLine(mine.error),
        isOn && mine.account !== undefined && mine.account !== account && otherAccount(mine, account),
        isOn && mine.count === 0 && note(mine.node ? `Waiting for messages at ${mine.node}…` : 'Connecting to a node…'),
        mine?.count > 0 && h('p', { class: 'muted' }, plural(mine.count, 'message'), mine.dropped > 0 && `, and at least ${whole(mine.dropped)} more that came too fast to show`),
        mine?.count > 0 && h('ol', { class: 'messages', 'aria-label': 'Messages', tabindex: '0' }, mine.messages.map(messageRow)));
}

// --- publishing and requests

const draft = { subject: '', payload: '', headers: '', chosen: null };
let result = null; // { text, error, reply }, each optional

// "Name: value" in each line. Null if a line is something else.
function readHeaders(text) {
    const pairs = text.split('\n').filter((line) => line.trim() !== '').map((line) => /^\s*([^\s:]+):(.*)$/.exec(line));
    return pairs.includes(null) ? null : Object.fromEntries(pairs.map(([, name, value]) => [name, value.trim()]));
}

function resultOf({ node, reply }) {
    if (reply === undefined) return { text: `Published at ${node}.` };
    const header = (wanted) => reply.headers.find(([name]) => name === wanted)?.[1];
    const [code, text] = [header('Nats-Service-Error-Code'), header('Nats-Service-Error')];
    const error = code === undefined && text === undefined ? undefined : `The service reports an error: ${[code, text].filter(Boolean).join(' ')}`;
    return { text: `The reply arrived at ${node}.`, error, reply: { ...reply, subject: 'Reply', at: new Date() } };
}

// <path> is "publish" or "request".
async function send(path) {
    const mine = { text: path === 'request' ? 'Waiting for the reply…' : 'Sending…' };
    result = mine;
    redraw();
    try {
        const body = { subject: draft.subject, payload: draft.payload, headers: readHeaders(draft.headers), timeout_ms: TIMEOUT_S * 1000, ...login() };
        Object.assign(mine, resultOf(await post(path, body)));
    } catch (error) {
        mine.error = explainVisit(error);
    }
    redraw();
}

const hasWildcard = (subject) => /(^|\.)(\*|>)(\.|$)/.test(subject);

function publishPanel(subject) {
    if (draft.chosen !== subject) {
        Object.assign(draft, { chosen: subject, subject: hasWildcard(subject) ? subject.replace(/(^|\.)>$/, '$1') : subject });
        result = null;
    }
    const hasWrongHeaders = readHeaders(draft.headers) === null;
    const isWrong = draft.subject === '' || draft.subject.endsWith('.') || hasWildcard(draft.subject) || hasWrongHeaders;
    return h('form', { class: 'card publish', onsubmit: (event) => { event.preventDefault(); send('publish'); } },
        h('h2', {}, 'Send a message'),
        field('Subject', draft.subject, (value) => { draft.subject = value; redraw(); }),
        field('Headers', draft.headers, (value) => { draft.headers = value; redraw(); }, { rows: 1, placeholder: 'Name: value', 'aria-invalid': String(hasWrongHeaders) }),
        field('Payload', draft.payload, (value) => { draft.payload = value; }, { rows: 3 }),
        h('div', { class: 'buttons' }, h('button', { type: 'submit', class: 'primary', disabled: isWrong }, 'Publish'),
            h('button', { type: 'button', disabled: isWrong, onclick: () => send('request') }, 'Request'),
            h('p', { class: result?.error ? 'error' : 'muted', role: 'status' }, h('bdi', {}, result?.error ?? result?.text))),
        result?.reply && h('ol', { class: 'messages', 'aria-label': 'Reply', tabindex: '0' }, messageRow(result.reply)));
}

// Other accounts than the global one usually need a login.
const credentialsPanel = (account) => h('details', { class: 'card credentials', open: account !== GLOBAL_ACCOUNT },
    h('summary', {}, 'Credentials', h('bdi', { class: 'muted' }, credentials.user || (credentials.token ? 'token' : 'none'))),
    h('form', { onsubmit: (event) => event.preventDefault() },
        h('p', { class: 'muted' }, 'To listen and send, log in as a client would. This page forgets the login when it is closed.'),
        h('div', { class: 'fields' },
            field('User', credentials.user, (value) => { credentials.user = value; redraw(); }),
            field('Password', credentials.password, (value) => { credentials.password = value; }, { type: 'password' }),
            field('or token', credentials.token, (value) => { credentials.token = value; redraw(); }, { type: 'password' }))));

export const messagePanels = (subject, account) => [credentialsPanel(account), listenPanel(subject, account), publishPanel(subject)];
