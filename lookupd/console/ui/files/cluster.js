// cluster: the state of the cluster, kept up to date.
//
//     /info every 2 s             --> a notice after a restart
//     /nodes, /problems every 2 s --> nodes, rates, problems --> redraw()
//     /incidents every 2 s        --> events
//     /history at the start       --> the first rates
//
// It does not read the stream of events: browsers allow six connections to a server, for all tabs together.
//
// When the daemon does not respond, the page keeps what it has, says so, and tries again every second.

import { get, getAll, onPost } from "./api.js";
import { compareNames, isolate, plural, whole } from "./format.js";
import { readLatestEvents } from "./incidents.js";

const POLL_MS = 2000;
const RETRY_SOON_MS = 250;
const RETRY_MS = 1000;
const LOGIN_MS = 120_000; // to enter a password into the browser's dialog
const PAGE = 1000; // nodes in one answer

const RATES = [
    "in_client_msgs",
    "out_client_msgs",
    "in_client_bytes",
    "out_client_bytes",
    "in_route_msgs",
    "out_route_msgs",
];

export const cluster = {
    connection: "connecting", // then 'live', 'lost', or 'refused': the daemon requires a login
    lostAt: null,
    refusal: null, // the daemon's reason, if it does not respond at this host name
    notice: null, // { text, at }: what has happened to the connection
    info: null,
    nodes: [], // as the API has them, with `rates`: null or for each of RATES a number per second
    tombstones: [], // also of leaf nodes, which have an account
    problems: [],
    events: [], // the latest, the newest first: { key, at, kind, severity, text, node }, see incidents.js
    me: null, // the answer of /whoami
};

// The user sees only some accounts, and nothing of the cluster as a whole.
export const isLimited = () => cluster.me?.accounts !== undefined;

// Whether to offer actions. A guest is asked to log in at the first one.
export const mayAct = () =>
    cluster.me?.has_users && !isLimited() && (!cluster.me.logged_in || cluster.me.role === "operator");

export const hasSeveralClusters = () => cluster.nodes.some((node) => node.cluster !== cluster.nodes[0].cluster);

// Names of nodes are unique only within a cluster. The nodes of the other one may all be gone.
export const needsCluster = (node) =>
    [cluster.nodes, cluster.tombstones].some((list) => list.some((other) => other.cluster !== node.cluster));

export const fullName = (node) =>
    node.cluster && needsCluster(node)
        ? `${isolate(node.name)} of cluster ${isolate(node.cluster)}`
        : isolate(node.name);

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
    const run = () => {
        isDrawing = false;
        draw();
    };
    if (document.hidden) setTimeout(run, 0);
    else requestAnimationFrame(run);
}

// --- rates, from two load reports

let lastLoads = new Map(); // node id -> { load, rates }

// The latest from the daemon's history, until the page has two reports.
async function readFirstRates() {
    const { nodes } = await get("history?samples=1");
    lastLoads = new Map(
        nodes.map((node) => [
            node.id,
            {
                load: null,
                rates:
                    node[RATES[0]][0] === null ? null : Object.fromEntries(RATES.map((name) => [name, node[name][0]])),
            },
        ]),
    );
}

// Reports can follow each other closely. A rate between those would mean nothing.
function nextRates(last, load) {
    if (!last?.load || load === null) return { load, rates: last?.rates ?? null };
    const seconds = (Date.parse(load.at) - Date.parse(last.load.at)) / 1000;
    if (seconds >= 0 && seconds < 1) return last;
    const isValid = seconds > 0 && RATES.every((name) => load[name] >= last.load[name]);
    return {
        load,
        rates: isValid
            ? Object.fromEntries(RATES.map((name) => [name, (load[name] - last.load[name]) / seconds]))
            : null,
    };
}

function addRates(nodes) {
    lastLoads = new Map(nodes.map((node) => [node.id, nextRates(lastLoads.get(node.id), node.load)]));
    for (const node of nodes) node.rates = lastLoads.get(node.id).rates;
}

// Messages per second from and to the clients of a node, or null.
export const clientMessages = ({ rates }) => rates && rates.in_client_msgs + rates.out_client_msgs;

// A node gets a new id when it restarts.
const isAboutEarlierRun = (problem, node) =>
    ["node_crashed", "jobs_lost"].includes(problem.kind) &&
    problem.node === node.name &&
    problem.cluster === node.cluster;

// The problems of a node, the worst first. That it drains is its state.
export const problemsOf = (node) =>
    cluster.problems.filter(
        (problem) =>
            (problem.node_id === node.id && problem.kind !== "node_draining") || isAboutEarlierRun(problem, node),
    );

export const missingNodes = () => cluster.tombstones.filter(({ missing, account }) => missing && !account);

// "4 nodes", or "4 of 5 nodes" while one is lost.
export function nodeCount() {
    const lost = missingNodes().length;
    return `${lost > 0 ? `${whole(cluster.nodes.length)} of ` : ""}${plural(cluster.nodes.length + lost, "node")}`;
}

export function sumOf(read) {
    let sum = null;
    for (const node of cluster.nodes) {
        const value = read(node);
        if (value !== null && value !== undefined) sum = (sum ?? 0) + value;
    }
    return sum;
}

// --- the user

// The browser asks for name and password, unless it has them.
export async function logIn() {
    cluster.me = await get("whoami?login=1", LOGIN_MS);
    redraw();
}

// --- polling

const readNodes = () => getAll(`nodes?limit=${PAGE}`, "nodes");

function say(text) {
    cluster.notice = { text, at: Date.now() };
}

// A daemon can restart between two polls, so each of them asks for the time of its start.
async function connect() {
    const isLive = cluster.connection === "live";
    const info = await get("info", isLive ? undefined : LOGIN_MS);
    const isRestarted = cluster.info !== null && cluster.info.started !== info.started;
    if (isLive && !isRestarted) return;
    if (isRestarted) say("The lookup daemon has restarted, so its lists and charts start afresh.");
    else if (cluster.connection === "lost") say("The lookup daemon is reachable again.");
    cluster.me = await get("whoami");
    cluster.info = info;
    if (!isLimited()) await readFirstRates();
}

async function readCluster() {
    const { nodes, tombstones } = await readNodes();
    addRates(nodes);
    nodes.sort((a, b) => compareNames(a.cluster, b.cluster) || compareNames(a.name, b.name));
    Object.assign(cluster, { nodes, tombstones });
    [{ problems: cluster.problems }, cluster.events] = await Promise.all([get("problems"), readLatestEvents()]);
}

async function readAll() {
    await connect();
    if (isLimited())
        cluster.me = await get("whoami"); // a reload may change the user's accounts
    else await readCluster();
    cluster.connection = "live";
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
        if (!("status" in error)) console.error(error);
        failures++;
        cluster.refusal = error.message === "UNKNOWN_HOST" ? error.text : null;
        cluster.lostAt ??= Date.now();
        // One failure may be a change of the browser's network.
        if (failures > 1 || cluster.info === null) cluster.connection = error.status === 401 ? "refused" : "lost";
    }
    isReading = false;
    redraw();
    const wait = isReadAgain
        ? 100
        : cluster.connection === "live" && failures === 0
          ? POLL_MS
          : failures === 1
            ? RETRY_SOON_MS
            : RETRY_MS;
    isReadAgain = false;
    // A refused login would open the browser's dialog repeatedly.
    if (!document.hidden && cluster.connection !== "refused") timer = setTimeout(refresh, wait);
}

export function start() {
    // An action may have been the first thing that needed a login.
    onPost(() => {
        if (!cluster.me?.logged_in) logIn().catch(() => {});
    });
    refresh();
    // A hidden tab does not poll.
    document.addEventListener("visibilitychange", () => {
        if (!document.hidden) (isLimited() ? Promise.resolve() : readFirstRates()).catch(() => {}).then(refresh);
    });
}
