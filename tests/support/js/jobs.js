"use strict";
// jobs: a cluster whose nodes restart, with workers and a publisher, for the tests and the benchmark of work queues.

const { connect } = require("@nats-io/transport-node");
const { TIMEOUT_MS, freePort, onFreePorts, startServer, until } = require("../harness");

const numbers = (count) => Array.from({ length: count }, (_, i) => String(i));
const sorted = (jobs) => [...jobs].sort((a, b) => a - b);

class Cluster {
    nodes = [];
    #clients = [];
    #started = [];

    // <options>: the configuration of each node. <program>: natter-node, if not the one under test.
    constructor(options, program) {
        Object.assign(this, { options, program });
    }

    // Adds a node, or another server.
    async add(options = this.options, program = this.program) {
        const node = await onFreePorts(async () => this.#start(options, program, await freePort(), await freePort()));
        this.nodes.push(node);
        await this.#waitForRoutes(node);
        return node;
    }

    // Starts lame duck mode, and stops the node when its clients have left. So no timer closes a client.
    async stopWhenEmpty(index) {
        const node = this.nodes[index];
        node.signal("SIGUSR2");
        await until(
            () => this.#clients.every((nc) => nc.isClosed() || nc.getServer() !== node.address),
            "the clients have moved",
        );
        node.signal("SIGINT");
        await node.ended;
    }

    // Stops a node with SIGTERM if it still runs, and starts it again with the same ports.
    async restart(index) {
        const old = this.nodes[index];
        await old.stop();
        this.nodes[index] = await this.#start(this.options, old.program, old.port, old.routePort);
        await this.#waitForRoutes(this.nodes[index]);
    }

    logs() {
        return this.#started.map((node) => node.log).join("\n");
    }

    // Ends all clients and servers.
    async close() {
        await Promise.all(this.#clients.map((nc) => nc.close()));
        await Promise.all(this.nodes.map((node) => node.kill()));
    }

    // Connects to one node. The client reconnects to any.
    async connect(index) {
        const first = index % this.nodes.length;
        const servers = [...this.nodes.slice(first), ...this.nodes.slice(0, first)].map((node) => node.address);
        const nc = await connect({
            servers,
            noRandomize: true,
            timeout: TIMEOUT_MS,
            maxReconnectAttempts: -1,
            reconnectTimeWait: 100,
        });
        this.#clients.push(nc);
        return nc;
    }

    // Connects, and calls <use> with the connection. When its node announces lame duck mode, does the same at the next
    // node, and then calls the function that <use> has returned. A publisher that stayed would lose the messages that
    // are on their way when the node closes its connection.
    async connectAndMove(index, use) {
        const nc = await this.connect(index);
        const statuses = nc.status();
        const leave = await use(nc);
        (async () => {
            for await (const { type } of statuses) if (type === "ldm") break;
            if (nc.isClosed()) return;
            await this.connectAndMove(this.nodes.findIndex((node) => node.address === nc.getServer()) + 1, use);
            await leave().catch(() => nc.close()); // the node was faster
        })();
    }

    // Returns a publisher that moves like that.
    async startPublisher() {
        let current;
        await this.connectAndMove(0, (nc) => {
            current = nc;
            return () => nc.drain();
        });
        return { publish: (subject, text) => current.publish(subject, text) };
    }

    async #start(options, program, port, routePort) {
        const routes = this.nodes
            .filter((node) => node.port !== port)
            .map((node) => `"nats://127.0.0.1:${node.routePort}"`);
        const text = `server_name: n${port}\ncluster { name: jobs, listen: "127.0.0.1:${routePort}", routes: [${routes}] }\n${options}`;
        this.#started.push(Object.assign(await startServer({ config: text, program, port }), { routePort }));
        return this.#started.at(-1);
    }

    async #waitForRoutes(node) {
        if (node.isReference) return;
        await until(
            () => (node.log.match(/cluster\.joined/g) ?? []).length >= this.nodes.length - 1,
            "the node has joined",
        );
    }
}

// Joins the group "workers", calls <work> with the text of one job after another, and responds with its result.
// Returns a function that finishes the jobs that have arrived, and closes <nc>.
async function startWorker(nc, subject, work) {
    const subscription = nc.subscribe(subject, { queue: "workers" });
    const ended = (async () => {
        for await (const job of subscription) {
            const result = await work(job.string());
            if (!nc.isClosed()) job.respond(result);
        }
    })();
    await nc.flush();
    return async () => {
        await subscription.drain();
        await ended;
        await nc.drain();
    };
}

// Waits until the servers of these clients know each other's earlier subscriptions. They announce them in order.
async function settle(clients) {
    const subject = `probe.${Math.random()}`;
    clients.forEach((nc, i) => nc.subscribe(`${subject}.${i}`, { callback: (_, m) => m.respond() }));
    for (const nc of clients)
        for (const i of clients.keys()) await until(() => nc.request(`${subject}.${i}`, "", { timeout: 1000 }));
    return clients;
}

module.exports = { Cluster, numbers, settle, sorted, startWorker };
