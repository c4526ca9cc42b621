"use strict";
// cluster: lookup daemons and the nodes that register with them, as child processes.
//
//     const cluster = new Cluster();
//     const daemon = await cluster.daemon();
//     const node = await cluster.node({ name: 'a' });          // registers with all daemons of the cluster
//     await until(async () => (await daemon.nodes()).length === 1);
//     await cluster.end();                                      // fails if a process did not stop cleanly
//
// Every wait is for something visible from outside, for at most TIMEOUT_MS. Each process gets its ports as arguments,
// so it can restart on the same ones.

const fs = require("node:fs");
const path = require("node:path");
const { freePort, readInfo } = require("./network.js");
const { Process, programs } = require("./process.js");
const { Server } = require("./server.js");
const { TIMEOUT_MS, until } = require("./wait.js");

// By default everybody can read from a daemon, and this user can drain nodes.
const OPERATOR = "admin:sesame";
const OPEN_HTTP = "public_reads: true, users: [ { user: admin, password: sesame, role: operator } ]";

class Daemon extends Process {
    constructor(ports, { lines, http }) {
        super(programs.daemon, { ports });
        [this.routePort, this.httpPort] = ports;
        this.config = path.join(this.folder, "lookupd.conf");
        fs.writeFileSync(
            this.config,
            `
            listen: "127.0.0.1:${this.routePort}"
            http { listen: "127.0.0.1:${this.httpPort}", ${http} }
            ${lines}`,
        );
    }

    get url() {
        return `http://127.0.0.1:${this.httpPort}`;
    }

    async get(path) {
        const response = await fetch(this.url + path, { signal: AbortSignal.timeout(TIMEOUT_MS) });
        return { status: response.status, headers: response.headers, body: await response.text() };
    }

    async json(path) {
        const { status, body } = await this.get(path);
        if (status !== 200) throw new Error(`${path}: ${status} ${body}`);
        return JSON.parse(body);
    }

    async post(path) {
        const response = await fetch(this.url + path, {
            method: "POST",
            headers: { authorization: `Basic ${btoa(OPERATOR)}` },
            signal: AbortSignal.timeout(TIMEOUT_MS),
        });
        return { status: response.status, body: JSON.parse(await response.text()) };
    }

    async nodes(query = "") {
        return (await this.json(`/nodes${query}`)).nodes;
    }

    // The nodes that accept clients. A new one has to join the others first.
    async readyNodes() {
        return (await this.nodes()).filter((node) => node.client_urls.length > 0);
    }

    async tombstones() {
        return (await this.json("/nodes")).tombstones;
    }
}

class Node extends Server {
    constructor(program, name, ports) {
        super(program, ports[0]);
        Object.assign(this, { name, ports });
        [, this.routePort, this.websocketPort] = ports;
    }

    // The ports of all nodes that this node announces to its clients, and its own.
    async known() {
        const urls = (await readInfo(this.port)).connect_urls ?? [];
        return new Set([this.port, ...urls.map((url) => Number(url.split(":").pop()))]);
    }
}

class Cluster {
    constructor() {
        this.daemons = [];
        this.nodes = [];
        this.namesGiven = 0;
    }

    // Starts a daemon on free ports. <lines> are added to its configuration, and <http> to the block of that name.
    async daemon({ lines = "", http = OPEN_HTTP, isAwaited = true } = {}) {
        const ports = [await freePort(), await freePort()];
        const daemon = new Daemon(ports, { lines, http });
        this.daemons.push(daemon);
        daemon.start(["-c", daemon.config]);
        return isAwaited ? daemon.isUp() : daemon;
    }

    // Starts a node that knows only the addresses of <daemons>. <hasWebsocket> gives it a WebSocket port, with the
    // options <websocket>. <config> is for Server.configure(), and must be a text with <hasWebsocket>.
    async node({
        name,
        args = [],
        zone,
        daemons = this.daemons,
        cluster = "shop",
        hasWebsocket = false,
        websocket = "",
        config = "",
        isAwaited = true,
    } = {}) {
        const defaultName = `n${this.namesGiven++}`; // before the first await, because several nodes may start at once
        const ports = [await freePort(), ...(hasWebsocket ? [await freePort()] : [])]; // isUp() waits for these
        const node = new Node(programs.node, name ?? defaultName, ports);
        this.nodes.push(node);
        if (hasWebsocket) {
            [, node.websocketPort] = ports;
            config += `\nwebsocket { listen: "127.0.0.1:${node.websocketPort}", no_tls: true, ${websocket} }\n`;
        }
        if (config !== "") args = [...(await node.configure(config)), ...args];
        node.start([
            "-a",
            "127.0.0.1",
            "-p",
            String(node.port),
            "-n",
            node.name,
            ...(cluster === null ? [] : ["--cluster_name", cluster]),
            ...(zone ? ["--zone", zone] : []),
            ...(daemons.length > 0
                ? ["--lookupd", daemons.map((daemon) => `127.0.0.1:${daemon.routePort}`).join(",")]
                : []),
            ...(process.env.NATTER_SHARDS ? ["--shards", process.env.NATTER_SHARDS] : []),
            ...args,
        ]);
        if (isAwaited && hasWebsocket) await node.logs("node.ready"); // before that, the port listens for a moment
        return isAwaited ? node.isUp() : node;
    }

    // Starts a nats-server that has <daemons> among its routes. <hasWebsocket> gives it a WebSocket port, and <lines>
    // are added to its configuration. <login> is "user:password@" for the routes.
    async natsServer({
        name,
        daemons = this.daemons,
        cluster = "shop",
        hasWebsocket = false,
        lines = "",
        login = "",
        isAwaited = true,
    } = {}) {
        const ports = [await freePort(), await freePort(), ...(hasWebsocket ? [await freePort()] : [])];
        const server = new Node(programs.nats, name ?? `s${this.namesGiven++}`, ports);
        const config = await server.configure(
            hasWebsocket ? `websocket { listen: "127.0.0.1:${ports[2]}", no_tls: true }\n${lines}` : lines,
        );
        this.nodes.push(server);
        server.start([
            ...config,
            "-a",
            "127.0.0.1",
            "-p",
            String(server.port),
            "-n",
            server.name,
            "--cluster_name",
            cluster,
            "--cluster",
            `nats://${login}127.0.0.1:${server.routePort}`,
            "--routes",
            daemons.map((daemon) => `nats-route://${login}127.0.0.1:${daemon.routePort}`).join(","),
        ]);
        return isAwaited ? server.isUp() : server;
    }

    running() {
        return this.nodes.filter((node) => !node.isStopped);
    }

    // Waits until each of <nodes> announces exactly <nodes> to its clients.
    async isMeshed(nodes = this.running()) {
        const expected = nodes
            .map((node) => node.port)
            .sort()
            .join();
        await until(async () => {
            for (const node of nodes) if ([...(await node.known())].sort().join() !== expected) return false;
            return true;
        }, "each node announces all others");
    }

    async end() {
        const failures = [];
        for (const process of [...this.nodes, ...this.daemons]) {
            if (!process.isStopped) await process.stop().catch((error) => failures.push(error));
        }
        if (failures.length > 0) throw new AggregateError(failures, failures.map(String).join("\n"));
    }
}

// Runs <body> with a new cluster. If it fails, prints the end of each process's log.
function withCluster(body) {
    return async (t) => {
        const cluster = new Cluster();
        try {
            await body(cluster, t);
        } catch (error) {
            for (const process of [...cluster.daemons, ...cluster.nodes])
                console.error(`--- end of the log of ${process.name ?? "a daemon"}:\n${process.log.slice(-3000)}`);
            await cluster.end().catch(() => {});
            throw error;
        }
        await cluster.end();
    };
}

module.exports = { Cluster, OPERATOR, withCluster };
