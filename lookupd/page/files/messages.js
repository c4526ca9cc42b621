// messages: listens to a subject, publishes a message and sends a request, with the person's own credentials. The
// requests are those of docs/reference/http.md, which the daemon passes on to a node. Credentials stay in the memory of
// this page.

import { GLOBAL_ACCOUNT } from './accounts.js';
import { explain, get, open } from './api.js';
import { cluster, redraw } from './cluster.js';
import { h } from './dom.js';
import { plural, size, timeOfDay, whole } from './format.js';
import { showAccount } from './names.js';
import { addressOf, errorLine, icon, note } from './parts.js';

const SHOWN_MAX = 200;
const TIMEOUT_S = 5; // for a reply
const HEADER = 'Nats-Header-'; // HTTP headers that begin so are headers of the message
const credentials = { user: '', password: '', token: '' };
let needsLogin = false; // a node has refused one

// The values of HTTP headers are bytes.
const toBytes = (text) => String.fromCharCode(...new TextEncoder().encode(text));
const bytesOf = (binary) => Uint8Array.from(binary, (character) => character.charCodeAt(0));

function login() {
    const { user, password, token } = credentials;
    if (user !== '') return { 'Nats-Authorization': `Basic ${btoa(toBytes(`${user}:${password}`))}` };
    return token.trim() === '' ? {} : { 'Nats-Authorization': `Bearer ${toBytes(token.trim())}` };
}

const nodeOf = (response) => cluster.nodes.find(({ id }) => id === response.headers.get('Natter-Node'))?.name ?? 'a node';

// <headers> are pairs. The daemon cuts long messages, and adds a header with their size.
function messageOf(subject, bytes, headers) {
    const isSize = ([name]) => name === 'Natter-Size';
    const all = Number(headers.find(isSize)?.[1] ?? bytes.length);
    return { subject, payload: new TextDecoder().decode(bytes), size: all, truncated: all > bytes.length, headers: headers.filter((pair) => !isSize(pair)), at: new Date() };
}

const field = (label, value, oninput, properties = {}) => h('label', { class: 'field' }, h('span', {}, label),
    h(properties.rows ? 'textarea' : 'input', { value, autocomplete: 'off', spellcheck: 'false', oninput: (event) => oninput(event.target.value), ...properties }));

const isRefusedLogin = (error) => error.status === 403 && /^(User )?(Authorization|Authentication)/.test(error.message);

function explainFailure(error) {
    needsLogin ||= isRefusedLogin(error);
    if (isRefusedLogin(error)) return `The node refuses the login (${error.message}). Enter a client’s user and password, or a token or bearer JWT, under “Credentials”.`;
    if (error.message === 'no responders') return 'No responders: nobody subscribes to this subject in the account of your credentials.';
    if (error.status === 504) return `Timeout: no reply within ${TIMEOUT_S} s, although somebody subscribes to this subject.`;
    return explain(error).replace(/^./, (first) => first.toUpperCase());
}

// --- listening

let listening = null; // { subject, node, account, messages, count, dropped, error, isOver, abort }

// Calls <handle> with each line of the response.
async function readLines(response, handle) {
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    let text = '';
    for (;;) {
        const { value, done } = await reader.read();
        if (done) return;
        const lines = (text + value).split('\n');
        text = lines.pop();
        lines.filter((line) => line.trim() !== '').forEach(handle);
    }
}

// A message may have a header twice, and JSON.parse() would keep only the last.
function headersOf(line) {
    const object = /,"headers":\{((?:"(?:[^"\\]|\\.)*"[:,]?)*)\}/.exec(line)?.[1] ?? '';
    const texts = (object.match(/"(?:[^"\\]|\\.)*"/g) ?? []).map((text) => JSON.parse(text));
    return texts.flatMap((name, i) => (i % 2 === 0 ? [[name, texts[i + 1]]] : []));
}

function takeLine(mine, line) {
    const data = JSON.parse(line);
    if (data.event === 'dropped') mine.dropped += data.count;
    if (data.event === 'closed') mine.error = `No more messages: ${data.reason}`;
    if (data.event === undefined || data.event === 'deleted') {
        const bytes = data.base64 === undefined ? new TextEncoder().encode(data.data) : bytesOf(atob(data.base64));
        const message = { ...messageOf(data.subject, bytes, headersOf(line)), reply: data.reply, deleted: data.reason, number: ++mine.count };
        mine.messages = [message, ...mine.messages].slice(0, SHOWN_MAX);
    }
    redraw();
}

// The credentials decide about the account, and only the node knows how.
async function findAccount(mine, node, cid) {
    const answer = await get(`clients?${new URLSearchParams({ node, cid })}`).catch(() => null);
    mine.account = answer?.clients[0]?.account;
    if (mine.account === undefined && !mine.isOver) setTimeout(findAccount, 3000, mine, node, cid);
    redraw();
}

async function listen(subject) {
    stopListening();
    const mine = { subject, messages: [], count: 0, dropped: 0, error: null, abort: new AbortController() };
    listening = mine;
    redraw();
    try {
        const response = await open(`subscribe?${new URLSearchParams({ subject })}`, { headers: login(), signal: mine.abort.signal });
        mine.node = nodeOf(response);
        findAccount(mine, response.headers.get('Natter-Node'), response.headers.get('Natter-Cid'));
        redraw();
        await readLines(response, (line) => takeLine(mine, line));
        mine.error ??= 'The lookup daemon has closed the connection.';
    } catch (error) {
        if (!mine.abort.signal.aborted) mine.error = explainFailure(error);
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

const payload = (message) => (message.payload === '' ? h('em', {}, message.deleted ? `value deleted: ${message.deleted}` : 'empty') : message.payload);

function messageRow(message) {
    return h('li', { key: message.number },
        h('div', {}, h('strong', {}, h('bdi', {}, message.subject)), h('span', { class: 'muted' }, `${timeOfDay(message.at)} · ${size(message.size)}${message.reply ? ' · expects a reply' : ''}`)),
        message.headers?.length > 0 && h('div', { class: 'headers muted' }, message.headers.map(([name, value]) => h('div', {}, h('bdi', {}, name), ': ', h('bdi', {}, value)))),
        h('pre', {}, payload(message), message.truncated && '…'));
}

const otherAccount = (mine, account) => h('p', { class: 'error caution', role: 'status' }, icon('warning'), h('span', {},
    'You listen in the account ', h('a', { href: addressOf('subjects', mine.subject, { account: mine.account }) }, showAccount(mine.account)),
    '. To see the messages of ', showAccount(account), ', enter one of its users under “Credentials”, and press Enter.'));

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
    const pairs = text.split('\n').filter((line) => line.trim() !== '').map((line) => /^\s*([\w!#$%&'*+.^`|~-]+):(.*)$/.exec(line));
    return pairs.includes(null) ? null : Object.fromEntries(pairs.map(([, name, value]) => [name, value.trim()]));
}

async function publish() {
    const body = JSON.stringify({ subject: draft.subject, data: draft.payload, headers: readHeaders(draft.headers) });
    return { text: `Published at ${nodeOf(await open('publish', { method: 'POST', headers: login(), body }))}.` };
}

// Browsers turn the names of headers into lower case, but this list has them as they were.
function replyHeaders(response) {
    const names = response.headers.get('Access-Control-Expose-Headers')?.split(', ') ?? [];
    return [...new Set(names)].filter((name) => name.startsWith(HEADER) && response.headers.has(name))
        .map((name) => [name.slice(HEADER.length), new TextDecoder().decode(bytesOf(response.headers.get(name)))]);
}

async function request() {
    const headers = Object.fromEntries(Object.entries(readHeaders(draft.headers)).map(([name, value]) => [HEADER + name, toBytes(value)]));
    const response = await open(`request/${encodeURIComponent(draft.subject)}?timeout_ms=${TIMEOUT_S * 1000}`,
        { method: 'POST', headers: { ...headers, ...login() }, body: draft.payload });
    const reply = messageOf('Reply', new Uint8Array(await response.arrayBuffer()), replyHeaders(response));
    const header = (wanted) => reply.headers.find(([name]) => name === wanted)?.[1];
    const [code, text] = [header('Nats-Service-Error-Code'), header('Nats-Service-Error')];
    const error = code === undefined && text === undefined ? undefined : `The service reports an error: ${[code, text].filter(Boolean).join(' ')}`;
    return { text: `The reply arrived at ${nodeOf(response)}.`, error, reply };
}

// <action> is publish or request.
async function send(action) {
    const mine = { text: action === request ? 'Waiting for the reply…' : 'Sending…' };
    result = mine;
    redraw();
    try {
        Object.assign(mine, await action());
    } catch (error) {
        mine.error = explainFailure(error);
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
    return h('form', { class: 'card publish', onsubmit: (event) => { event.preventDefault(); send(publish); } },
        h('h2', {}, 'Send a message'),
        field('Subject', draft.subject, (value) => { draft.subject = value; redraw(); }),
        field('Headers', draft.headers, (value) => { draft.headers = value; redraw(); }, { rows: 1, placeholder: 'Name: value', 'aria-invalid': String(hasWrongHeaders) }),
        field('Payload', draft.payload, (value) => { draft.payload = value; }, { rows: 3 }),
        h('div', { class: 'buttons' }, h('button', { type: 'submit', class: 'primary', disabled: isWrong }, 'Publish'),
            h('button', { type: 'button', disabled: isWrong, onclick: () => send(request) }, 'Request'),
            h('p', { class: result?.error ? 'error' : 'muted', role: 'status' }, h('bdi', {}, result?.error ?? result?.text))),
        result?.reply && h('ol', { class: 'messages', 'aria-label': 'Reply', tabindex: '0' }, messageRow(result.reply)));
}

// Other accounts than the global one usually need a login.
const credentialsPanel = (subject, account) => h('details', { class: 'card credentials', open: needsLogin || account !== GLOBAL_ACCOUNT },
    h('summary', {}, 'Credentials', h('bdi', { class: 'muted' }, credentials.user || (credentials.token ? 'token' : 'none'))),
    h('form', { onsubmit: (event) => event.preventDefault(), onkeydown: (event) => { if (event.key === 'Enter') listen(subject); } },
        h('p', { class: 'muted' }, 'Log in as a client would, and press Enter to listen. This page forgets the login when it is closed.'),
        h('div', { class: 'fields' },
            field('User', credentials.user, (value) => { credentials.user = value; redraw(); }),
            field('Password', credentials.password, (value) => { credentials.password = value; }, { type: 'password' }),
            field('or token', credentials.token, (value) => { credentials.token = value; redraw(); }, { type: 'password' }))));

export const messagePanels = (subject, account) => [credentialsPanel(subject, account), listenPanel(subject, account), publishPanel(subject)];
