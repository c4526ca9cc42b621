"use strict";
// server: a natter-node or a nats-server on free ports.

const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const { file } = require("./files.js");
const { freePort, onFreePorts, sendsInfo } = require("./network.js");
const { Process, programs } = require("./process.js");
const { until } = require("./wait.js");

const PORT_NAMES = ["routePort", "leafPort", "httpPort", "websocketPort", "redisPort", "mqttPort"];

// Asks the kernel, because a connection would show in the server's counters.
const isListening = (port) =>
    fs
        .readFileSync("/proc/net/tcp", "latin1")
        .includes(`:${port.toString(16).toUpperCase().padStart(4, "0")} 00000000:0000 0A`);

class Server extends Process {
    #makeConfig;

    constructor(program, port) {
        super(program, { ports: [port] });
        this.port = port;
    }

    get address() {
        return `127.0.0.1:${this.port}`;
    }

    get url() {
        return `nats://${this.address}`;
    }

    // The path of the configuration file.
    get config() {
        return file(`${this.port}.conf`);
    }

    // A node with last_value needs a route. The first node of a test has nobody to dial, so it gets one to itself.
    #writeConfig(text) {
        const ownRoute = `routes: [ "nats://127.0.0.1:${this.routePort}" ]`;
        const complete = /\blast_value\b/.test(text) ? text.replace(/routes: \[\s*\]/, ownRoute) : text;
        fs.writeFileSync(this.config, `${complete}\n`);
    }

    // Writes the configuration file, and returns the arguments for it. <config> is a text, or a function that returns
    // one. The function gets this server, which then has a free port under each of PORT_NAMES.
    async configure(config) {
        if (config === undefined) return [];
        if (typeof config === "function") for (const name of PORT_NAMES) this[name] ??= await freePort();
        this.#makeConfig = (...args) => (typeof config === "function" ? config(this, ...args) : config);
        this.#writeConfig(await this.#makeConfig());
        return ["-c", this.config];
    }

    // Calls the function of configure() again, with <args> after the server, and tells the server to reload.
    reload(...args) {
        this.#writeConfig(this.#makeConfig(...args));
        this.signal("reload");
    }

    async reloadAndWait(...args) {
        const offset = this.log.length;
        this.reload(...args);
        await this.logs("reload.done", offset);
    }

    // Also takes the names of --signal, such as "reload" and "ldm", and sends them as an administrator does.
    signal(name) {
        if (name.startsWith("SIG")) super.signal(name);
        else execFileSync(this.program, ["--signal", `${name}=${this.pid}`]);
    }

    // Starts a server that has ended, on the same ports.
    startAgain() {
        return this.start().isServing();
    }

    // Waits for an INFO, and for the other client ports, which refuse connections while a node joins its cluster.
    async isServing() {
        await this.isUp(sendsInfo);
        for (const port of [this.websocketPort, this.redisPort, this.mqttPort]) {
            if (port && fs.readFileSync(this.config, "utf8").includes(`listen: "127.0.0.1:${port}"`))
                await until(() => isListening(port), `port ${port} is open`);
        }
        return this;
    }

    // These need a configuration that opens <httpPort> for monitoring.
    fetch(name) {
        return fetch(`http://127.0.0.1:${this.httpPort}/${name}`);
    }

    async page(name) {
        return (await this.fetch(name)).json();
    }

    async metrics() {
        return (await this.fetch("metrics")).text();
    }
}

// Starts a server, and waits until it greets clients. All options are optional:
//     config      see Server.configure()
//     args        further arguments
//     program     another one than the node under test
//     port        for clients
//     stopAfter   a test. At its end the server must stop cleanly, unless the test has ended it
//     killAfter   a test. At its end the server is killed
async function startServer({ config, args = [], program = programs.node, port, stopAfter, killAfter } = {}) {
    const server = await onFreePorts(async () => {
        const attempt = new Server(program, port ?? (await freePort()));
        const { NATTER_SHARDS, NATTER_NODE_ARGS = "" } = process.env;
        return attempt
            .start([
                "-a",
                "127.0.0.1",
                "-p",
                attempt.port,
                ...(NATTER_SHARDS && !attempt.isReference ? ["--shards", NATTER_SHARDS] : []),
                ...NATTER_NODE_ARGS.split(" ").filter(Boolean),
                ...(await attempt.configure(config)),
                ...args,
            ])
            .isServing();
    });
    stopAfter?.after(() => server.isStopped || server.stop());
    killAfter?.after(() => server.kill());
    return server;
}

// Starts a node with monitoring, and <websocket> in its "websocket" block. <options> is the rest of the configuration,
// as for Server.configure(); node.reload(text) replaces a text. <more> is for startServer().
function startNode(options, websocket = "no_tls: true", more = {}) {
    const config = (node, text) => `http: "127.0.0.1:${node.httpPort}"
        ${typeof options === "function" ? options(node, text) : (text ?? options)}
        websocket { listen: "127.0.0.1:${node.websocketPort}", handshake_timeout: "45s"\n ${websocket} }`;
    return startServer({ config, ...more });
}

// Returns the "cluster" block of a server that dials the ports <routes>.
const clusterBlock = ({ routePort }, routes = [], more = "") => `cluster { name: east, listen: "127.0.0.1:${routePort}"
    routes: [ ${routes.map((port) => `"nats://127.0.0.1:${port}"`)} ]\n ${more} }`;

// Starts a node of a cluster, with HTTP, Redis and MQTT, until the end of the test <t>. It dials the ports <routes>.
// <cluster>, <websocket>: more options for these blocks.
function startMember(t, options, routes = [], cluster = "", websocket = "") {
    const config = (node, text = options) => `${text}
        redis { listen: "127.0.0.1:${node.redisPort}" }
        mqtt { listen: "127.0.0.1:${node.mqttPort}" }
        ${clusterBlock(node, routes, cluster)}`;
    return startNode(config, `no_tls: true, http: true\n${websocket}`, { killAfter: t });
}

module.exports = { Server, clusterBlock, startMember, startNode, startServer };
