"use strict";
// lookupd: a fake lookup daemon that returns what the test needs, in the format of docs/reference/lookupd-api.md.
const { once } = require("node:events");
const http = require("node:http");
const net = require("node:net");
const { spawnChild } = require("../../support/harness");

/** An error answer of the daemon. */
const refusal = (status, message) => ({ status, body: JSON.stringify({ message }) });

/**
 * <answer> is called with each request {method, path, query, headers} and returns
 *
 *   an object            status 200 with this JSON
 *   {status, body}       this status and text
 *   a function           is called with node's response and writes the answer itself
 *
 * `requests` contains all requests. If a test fails before it calls close(), the daemon ends with the process.
 */
async function fakeLookupd(answer) {
    const requests = [];
    const server = http.createServer((request, response) => {
        const url = new URL(request.url, "http://x");
        const asked = {
            method: request.method,
            path: url.pathname,
            query: Object.fromEntries(url.searchParams),
            target: request.url,
            headers: request.headers,
        };
        requests.push(asked);
        response.on("error", () => {});
        const said = answer(asked);
        if (typeof said === "function") return said(response);
        const isPlain = said.status === undefined;
        response.writeHead(isPlain ? 200 : said.status, { "Content-Type": "application/json" });
        response.end(isPlain ? JSON.stringify(said) : said.body);
    });
    server.listen(0, "127.0.0.1");
    await once(server, "listening");
    server.unref();
    return {
        requests,
        address: `127.0.0.1:${server.address().port}`,
        url: `http://127.0.0.1:${server.address().port}`,
        close() {
            server.closeAllConnections();
            server.close();
        },
    };
}

/** A server that sends these bytes to each client and closes the connection. */
async function bluntServer(bytes) {
    const server = net.createServer((socket) => {
        socket.on("error", () => {});
        socket.once("data", () => socket.end(bytes));
    });
    server.listen(0, "127.0.0.1");
    await once(server, "listening");
    server.unref();
    return { url: `http://127.0.0.1:${server.address().port}`, close: () => server.close() };
}

/** A port that neither accepts nor refuses connections: its process is stopped, and its queue is full. */
async function fullServer() {
    const listen = `const server = require('node:net').createServer()
        server.listen({ port: 0, host: '127.0.0.1', backlog: 1 }, () => console.log(server.address().port))`;
    const child = spawnChild(process.execPath, ["-e", listen], { stdio: ["ignore", "pipe", "inherit"] });
    const port = Number(await once(child.stdout, "data"));
    child.kill("SIGSTOP");
    const waiting = Array.from({ length: 2 }, () => net.connect(port, "127.0.0.1"));
    waiting.forEach((socket) => socket.on("error", () => {}));
    await Promise.all(waiting.map((socket) => once(socket, "connect")));
    return {
        url: `http://127.0.0.1:${port}`,
        close() {
            waiting.forEach((socket) => socket.destroy());
            child.kill("SIGKILL");
        },
    };
}

/** The page of <items> that <query> requests, in the daemon's format. */
function page(list, items, query, more = {}) {
    const limit = Math.min(Number(query.limit ?? 100), 1000);
    const offset = Number(query.offset ?? 0);
    return { [list]: items.slice(offset, offset + limit), ...more, total: items.length, offset, limit };
}

/** A time in the past, in the daemon's format. */
const ago = (seconds) => new Date(Date.now() - seconds * 1000).toISOString();

const node = (name, more = {}) => ({
    id: `ID-${name}`,
    name,
    cluster: "shop",
    zone: "eu",
    version: "0.1.0",
    kind: "natter",
    state: "up",
    remote_address: "10.0.0.7:51234",
    route_url: "nats-route://10.0.0.7:6222/",
    client_urls: [`nats://${name}:4222`],
    ws_urls: [],
    since: ago(60.5),
    subjects: 7,
    load: {
        connections: 12,
        subscriptions: 34,
        cpu: 3.25,
        mem: 12400000,
        slow_consumers: 0,
        in_msgs: 1,
        out_msgs: 2,
        in_bytes: 3000,
        out_bytes: 4,
        started: ago(3 * 3600 + 5.5 * 60),
        at: ago(1),
    },
    ...more,
});

/** The cells of a table. Columns are separated by at least two spaces. */
const cells = (text) =>
    text
        .trimEnd()
        .split("\n")
        .map((line) => line.trim().split(/ {2,}/));

module.exports = { ago, bluntServer, cells, fakeLookupd, fullServer, node, page, refusal };
