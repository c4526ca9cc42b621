// cluster: the state of the cluster, kept up to date.
//
//     /nodes, /problems every 2 s --> nodes, rates, problems --> redraw()
//     /daemons every 2 s          --> daemons, and /incidents when there are new ones --> events
//     /history at the start       --> the charts' last ten minutes, continued here
//
// It does not read the stream of events: browsers allow six connections to a server, for all tabs together.
//
// When the daemon does not answer, the page keeps what it has, says so, and tries again every second.

import { get, onPost } from './api.js';
import { compareNames } from './format.js';
import { readLatestEvents } from './incidents.js';

const POLL_MS = 2000;
const RETRY_SOON_MS = 250;
const RETRY_MS = 1000;
const LOGIN_MS = 120_000; // to enter a password into the browser's dialog
const PAGE = 1000; // nodes in one answer

export const STEP_S = 5; // between two samples
export const SAMPLES = 120;
const RATES = ['in_msgs', 'out_msgs', 'in_bytes', 'out_bytes'];
const GAUGES = ['connections', 'cpu', 'mem'];
const METRICS = [...RATES, ...GAUGES];

export const cluster = {
    connection: 'connecting', // then 'live', 'lost', or 'refused': the daemon wants a login
    lostAt: null,
    notice: null, // { text, at }: what has happened to the connection
    info: null,
    nodes: [], // as the API has them, with `rates`: null or for each of RATES a number per second
    tombstones: [],
    problems: [],
    events: [], // the latest, the newest first: { key, at, kind, severity, text, node }, see incidents.js
    incidents: null, // { changes, saved }
    daemons: [], // the first one serves this page
    me: null, // the answer of /whoami
    samples: new Map(), // node id -> metric -> SAMPLES numbers or null, the newest last
    version: 0, // changes with the samples
};

export const hasSeveralClusters = () => cluster.nodes.some((node) => node.cluster !== cluster.nodes[0].cluster);

// Names of nodes are unique only within a cluster.
export const fullName = (node) => (hasSeveralClusters() && node.cluster ? `${node.name} of cluster ${node.cluster}` : node.name);

// --- redrawing

let draw = () => {};
let isDrawing = false;

export function onChange(callback) {
    draw = callback;
}

// Draws the page again, at most once for each frame.
export function redraw() {
    if (isDrawing) return;
    isDrawing = true;
    const run = () => { isDrawing = false; draw(); };
    if (document.hidden) setTimeout(run, 0);
    else requestAnimationFrame(run);
}

// --- rates, from two load reports

const lastLoads = new Map(); // node id -> { load, rates }

// The latest from the daemon's history, for the first seconds of the page.
function sampledRates(id) {
    const samples = cluster.samples.get(id);
    const at = samples?.in_msgs.findLastIndex((value) => value !== null) ?? -1;
    return at < SAMPLES - 4 ? null : Object.fromEntries(RATES.map((name) => [name, samples[name][at]]));
}

function ratesOf(node) {
    const last = lastLoads.get(node.id);
    const load = node.load;
    if (load === null) return null;
    if (last?.load.at === load.at) return last.rates;
    const seconds = last === undefined ? 0 : (Date.parse(load.at) - Date.parse(last.load.at)) / 1000;
    let rates = last === undefined ? sampledRates(node.id) : null;
    if (seconds > 0.1 && load.in_msgs >= last.load.in_msgs && load.out_msgs >= last.load.out_msgs)
        rates = Object.fromEntries(RATES.map((name) => [name, Math.max(0, load[name] - last.load[name]) / seconds]));
    lastLoads.set(node.id, { load, rates });
    return rates;
}

// --- samples for the charts

const empty = () => Object.fromEntries(METRICS.map((name) => [name, new Array(SAMPLES).fill(null)]));

function samplesOf(id) {
    if (!cluster.samples.has(id)) cluster.samples.set(id, empty());
    return cluster.samples.get(id);
}

function addSamples() {
    const nodes = new Map(cluster.connection === 'live' ? cluster.nodes.map((node) => [node.id, node]) : []);
    for (const [id, samples] of cluster.samples) {
        const node = nodes.get(id);
        for (const name of METRICS) {
            samples[name].shift();
            samples[name].push((RATES.includes(name) ? node?.rates?.[name] : node?.load?.[name]) ?? null);
        }
        if (samples.connections.every((value) => value === null) && node === undefined) cluster.samples.delete(id);
    }
    cluster.version++;
    redraw();
}

async function readHistory() {
    const history = await get('history');
    const late = Math.max(0, Math.round((Date.now() - Date.parse(history.end)) / 1000 / STEP_S));
    for (const node of history.nodes) {
        const samples = samplesOf(node.id);
        for (const name of METRICS) {
            const known = node[name] ?? [];
            const values = [...known, ...new Array(Math.min(late, SAMPLES)).fill(late <= 2 ? known.at(-1) ?? null : null)].slice(-SAMPLES);
            const missing = SAMPLES - values.length;
            // A daemon that has restarted knows less than this page.
            samples[name] = samples[name].map((old, i) => values[i - missing] ?? old);
        }
    }
    cluster.version++;
}

let totals = { version: -1 };

// The sum over all nodes, or the samples of one. Null where no node has a value.
export function seriesOf(name, id) {
    if (id !== undefined) return cluster.samples.get(id)?.[name] ?? new Array(SAMPLES).fill(null);
    if (totals.version !== cluster.version) totals = { version: cluster.version };
    totals[name] ??= Array.from({ length: SAMPLES }, (_, i) => {
        let sum = null;
        for (const samples of cluster.samples.values())
            if (samples[name][i] !== null) sum = (sum ?? 0) + samples[name][i];
        return sum;
    });
    return totals[name];
}

export function sumOf(read) {
    let sum = null;
    for (const node of cluster.nodes) {
        const value = read(node);
        if (value !== null && value !== undefined) sum = (sum ?? 0) + value;
    }
    return sum;
}

// --- events, other daemons, and the user

async function readDaemons() {
    const { daemons, incidents } = await get('daemons');
    const isSame = daemons[0].id === cluster.daemons[0]?.id && incidents.changes === cluster.incidents.changes;
    if (!isSame) cluster.events = await readLatestEvents();
    Object.assign(cluster, { daemons, incidents });
}

// The browser asks for name and password, unless it has them.
export async function logIn() {
    cluster.me = await get('whoami?login=1', LOGIN_MS);
    redraw();
}

// --- polling

async function readNodes() {
    const first = await get(`nodes?limit=${PAGE}`);
    while (first.nodes.length < first.total) {
        const next = await get(`nodes?limit=${PAGE}&offset=${first.nodes.length}`);
        if (next.nodes.length === 0) break;
        first.nodes.push(...next.nodes);
    }
    return first;
}

function say(text) {
    cluster.notice = { text, at: Date.now() };
}

// A new connection, perhaps to another process than before.
async function connect() {
    const info = await get('info', LOGIN_MS);
    const isRestarted = cluster.info !== null && cluster.info.started !== info.started;
    if (isRestarted) say('The lookup daemon has restarted. This page is connected again.');
    else if (cluster.connection === 'lost') say('The lookup daemon answers again.');
    cluster.me = await get('whoami');
    cluster.info = info;
    await readHistory();
}

async function readAll() {
    if (cluster.connection !== 'live') await connect();
    const { nodes, tombstones } = await readNodes();
    for (const node of nodes) {
        node.rates = ratesOf(node);
        samplesOf(node.id);
    }
    nodes.sort((a, b) => compareNames(a.cluster, b.cluster) || compareNames(a.name, b.name));
    Object.assign(cluster, { nodes, tombstones });
    [{ problems: cluster.problems }] = await Promise.all([get('problems'), readDaemons()]);
    cluster.connection = 'live';
    cluster.lostAt = null;
}

let timer = null;
let isReading = false;
let isReadAgain = false;
let failures = 0; // in a row

// Reads everything now. While it is being read, once more afterwards.
export async function refresh() {
    if (isReading) {
        isReadAgain = true;
        return;
    }
    clearTimeout(timer);
    isReading = true;
    try {
        await readAll();
        failures = 0;
    } catch (error) {
        if (!('status' in error)) console.error(error);
        failures++;
        cluster.lostAt ??= Date.now();
        // One failure may be a change of the browser's network.
        if (failures > 1 || cluster.info === null) cluster.connection = error.status === 401 ? 'refused' : 'lost';
    }
    isReading = false;
    redraw();
    const wait = isReadAgain ? 100 : cluster.connection === 'live' && failures === 0 ? POLL_MS : failures === 1 ? RETRY_SOON_MS : RETRY_MS;
    isReadAgain = false;
    // A refused login would open the browser's dialog again and again.
    if (!document.hidden && cluster.connection !== 'refused') timer = setTimeout(refresh, wait);
}

export function start() {
    // An action may have been the first thing that needed a login.
    onPost(() => { if (!cluster.me?.logged_in) logIn().catch(() => {}); });
    refresh();
    setInterval(addSamples, STEP_S * 1000);
    // A hidden page does not poll.
    document.addEventListener('visibilitychange', () => {
        if (!document.hidden) readHistory().catch(() => {}).then(refresh);
    });
}
