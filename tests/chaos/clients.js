"use strict";
// clients: the NATS clients and browsers that several rows use. They get only an address, a login and a pod's prefix.

const crypto = require("node:crypto");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const { EventSource } = require("eventsource");
const nats = require("@nats-io/transport-node");
const { tcpResponse } = require("../support/harness");

const BACKEND = { user: "backend", pass: "example" };
const REQUEST_TIMEOUT_MS = 10_000; // for one operation: generous, so that a busy machine fails none

// Calls <make> with 0 to <count> - 1, one after another, and returns the results.
async function several(count, make) {
    const results = [];
    while (results.length < count) results.push(await make(results.length));
    return results;
}

// Returns a client of nats.js, with the member <connection>. It logs in as one of the PODS, or else as the backend.
async function connectNats(row, site, pod) {
    const readToken = () => fs.readFileSync(`${site.tokens}/${pod}`, "utf8");
    const login = pod
        ? { authenticator: nats.tokenAuthenticator(readToken), inboxPrefix: `_REPLY.${pod.split(".")[0]}` }
        : BACKEND;
    const client = await nats.connect({ servers: site.nats, ...login });
    const connection = row.connection();
    connection.arrive(client.info.server_name);
    connection.up();
    (async () => {
        let lastError;
        for await (const { type, error } of client.status()) {
            if (type === "error") lastError = error;
            if (type === "disconnect") connection.down(lastError instanceof nats.UserAuthenticationExpiredError);
            if (type !== "reconnect") continue;
            lastError = undefined;
            connection.arrive(client.info.server_name);
            client.flush().then(
                () => connection.up(),
                () => {},
            );
        }
    })();
    return Object.assign(client, { connection });
}

// Asks the proxy for the node behind a connection from <localPort>. Only a site with failures can tell.
async function nodeBehind(site, { localPort, remotePort }) {
    const sessions = site.proxyAdminPort ? String(await tcpResponse(site.proxyAdminPort, "show sess\n")) : "";
    return sessions.match(`src=[0-9.]+:${localPort} fe=${remotePort} .*?srv=(\\S+)`)?.[1];
}

// Rejects if <promise> is not settled in time.
function inTime(promise) {
    return new Promise((resolve, reject) => {
        const timer = setTimeout(() => reject(new Error("no answer")), REQUEST_TIMEOUT_MS);
        promise.then(resolve, reject).finally(() => clearTimeout(timer));
    });
}

// Publishes by HTTP, as the backend. Returns { node }.
async function post(site, path, body) {
    const request = http.request(site.web + path, {
        method: "POST",
        auth: `${BACKEND.user}:${BACKEND.pass}`,
        agent: false,
    });
    const [response] = await once(request.end(body), "response");
    const node = response.resume().headers["x-node"];
    if (response.statusCode >= 300) throw Object.assign(new Error(`status ${response.statusCode}`), { node });
    return { node };
}

function makeToken(site, endUser, seconds = 3600) {
    const claims = { sub: endUser, rooms: ["chat", "news", "support"], exp: Math.floor(Date.now() / 1000) + seconds };
    const text = [{ alg: "HS256" }, claims]
        .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
        .join(".");
    return `${text}.${crypto.createHmac("sha256", site.tokenSecret).update(text).digest("base64url")}`;
}

// As much of fetch() as EventSource uses. The one of Node.js is too slow for 10,000 streams in one process.
// EventSource would give up after any status but 200. That counts as one fault, and the stream tries again.
function fetchStream(row, url, { headers, signal }, cookie, connection) {
    return new Promise((resolve, reject) => {
        http.get(url, { headers: { ...headers, cookie }, signal, agent: false }, (response) => {
            if (response.statusCode !== 200) {
                row.fault(`streams ended by ${response.statusCode}`, String(url));
                return reject(new Error(response.resume().statusMessage));
            }
            connection.arrive(response.headers["x-node"]);
            const chunks = response[Symbol.asyncIterator]();
            resolve({
                status: response.statusCode,
                headers: new Map(Object.entries(response.headers)),
                body: { getReader: () => ({ read: () => chunks.next() }) },
            });
        }).on("error", reject);
    });
}

// Opens an EventSource for a <reader> of history messages. It sends the cookie of <endUser>, as a browser does.
function openStream(row, site, endUser, subject, reader) {
    const { connection } = reader;
    const cookie = `token=${makeToken(site, endUser)}`;
    const stream = new EventSource(`${site.web}/subscribe?subject=${subject}`, {
        fetch: (url, init) => fetchStream(row, url, init, cookie, connection),
    });
    stream.addEventListener("live", () => connection.up());
    stream.addEventListener("error", () => connection.down());
    stream.addEventListener("gap", ({ data }) => noteGap(row, reader, `${endUser}: ${data}`));
    stream.onmessage = ({ data }) => reader.receive(JSON.parse(data).data);
}

function noteGap(row, reader, example) {
    reader.receiveGap?.();
    row.fault("gaps", example, { nodes: reader.connection.nodesIn(row.event?.begin) });
}

module.exports = {
    BACKEND,
    REQUEST_TIMEOUT_MS,
    connectNats,
    inTime,
    makeToken,
    nodeBehind,
    noteGap,
    openStream,
    post,
    several,
};
