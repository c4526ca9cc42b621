"use strict";
// deployment: the nodes of a scenario and their links, and the events that happen to them.
//
// The nodes' own timeouts are so long that a loaded machine causes no failure which the scenario does not know.

const { accepts, pause, startServer } = require("../../support/harness");
const { drivers } = require("../../support/js/drivers.js");
const { accountsOf } = require("./config.js");
const { Gate } = require("./gate.js");
const { poll } = require("./poll.js");

class Deployment {
    servers = new Map(); // of the nodes that accept clients, by name
    epochs = [0]; // two during a reload
    #started = [];
    #gates = { route: new Map(), leaf: new Map() }; // by the name of the node behind them
    #markers = 0;
    #markerClients = new Map(); // by server and user

    constructor(scenario) {
        this.scenario = scenario;
        this.names = scenario.hasLeaf ? [...scenario.nodes, "leaf"] : scenario.nodes;
    }

    get #allGates() {
        return [...this.#gates.route.values(), ...this.#gates.leaf.values()];
    }

    async start() {
        const { nodes, bareNode, hasLeaf, delayMs } = this.scenario;
        for (const name of nodes) {
            if (nodes.length > 1) this.#gates.route.set(name, await new Gate().open(delayMs));
            if (hasLeaf && name !== bareNode) this.#gates.leaf.set(name, await new Gate().open(delayMs, "leaf"));
        }
        await this.heal();
    }

    #linksOf(name, server) {
        const { route, leaf } = this.#gates;
        const timeout = "authorization { timeout: 45 }";
        if (name === "leaf") {
            const urls = [...leaf.values()].map(({ address }) => `"nats-leaf://backend:x@${address}"`);
            return `leafnodes { reconnect: 100ms, dial_timeout: 45s, remotes: [ { urls: [ ${urls} ], account: A } ] }`;
        }
        const routes = [...route].filter(([other]) => other !== name).map(([, { address }]) => `"nats://${address}"`);
        const cluster = `cluster { name: east, listen: "127.0.0.1:${server.routePort}", routes: [ ${routes} ]
            advertise: "${route.get(name)?.address}", ping_interval: 2m, ${timeout}
            lanes: ${this.scenario.hasLanes ? "always" : "never"} }`;
        const hub = `leafnodes { listen: "127.0.0.1:${server.leafPort}", no_advertise: true, ${timeout} }`;
        return [route.has(name) ? cluster : "", leaf.has(name) ? hub : ""].join("\n");
    }

    #leadGatesTo(name, { routePort, leafPort }) {
        const { route, leaf } = this.#gates;
        if (route.has(name)) route.get(name).target = routePort;
        if (leaf.has(name)) leaf.get(name).target = leafPort;
    }

    // A restarted node gets new ports, because another test may have taken its old ones.
    async #startNode(name) {
        const at = (port) => `host: "127.0.0.1", port: ${port}`;
        const config = (server) => {
            this.#leadGatesTo(name, server);
            return `server_name: ${name}, drain_timeout: 40s, http: "127.0.0.1:${server.httpPort}"
                ${accountsOf(this.scenario, name, this.epochs.at(-1))}
                websocket { ${at(server.websocketPort)}, no_tls: true, http: true, handshake_timeout: 45s }
                redis { ${at(server.redisPort)} }
                mqtt { ${at(server.mqttPort)} }
                ${this.#linksOf(name, server)}`;
        };
        const server = await startServer({ config, args: ["--shards", this.scenario.shards] });
        this.#started.push(Object.assign(server, { name }));
        for (const port of [server.websocketPort, server.redisPort, server.mqttPort])
            await poll(() => accepts(port), `${name} is ready`);
        this.servers.set(name, server);
    }

    async reload() {
        const [epoch] = this.epochs;
        this.epochs = [epoch, epoch + 1];
        await Promise.all([...this.servers.values()].map((server) => server.reloadAndWait()));
        this.epochs = [epoch + 1];
    }

    async pause({ node, ms }) {
        this.servers.get(node).signal("SIGSTOP");
        await pause(ms);
        this.servers.get(node).signal("SIGCONT");
    }

    cut({ nodes: [one, other] }) {
        if (one === "leaf") return this.#gates.leaf.forEach((gate) => gate.cut("leaf"));
        this.#gates.route.get(one).cut(other);
        this.#gates.route.get(other).cut(one);
    }

    // Ends a node by SIGKILL, or drains it. <moveClients> must close its clients.
    async end({ type, node }, moveClients) {
        const server = this.servers.get(node);
        this.servers.delete(node);
        for (const client of this.#markerClients.get(server).values()) client.close();
        await Promise.all([type === "kill" ? server.kill() : server.stop(), moveClients(server)]);
        this.#leadGatesTo(node, {});
    }

    // Restores all links, and starts the nodes that are down.
    async heal() {
        for (const gate of this.#allGates) gate.heal();
        const down = this.names.filter((name) => !this.servers.has(name));
        const results = await Promise.allSettled(down.map((name) => this.#startNode(name)));
        for (const { reason } of results) if (reason) throw reason;
    }

    // Waits until a new subscription of <user> at each node has had a message from each node. Links keep their order,
    // so the account's older subscriptions are then in force, and its older messages have crossed the links,
    // unless it has lanes.
    async barrier(user) {
        const servers = [...this.servers.values()].filter(({ name }) => user.account === "A" || name !== "leaf");
        const subject = `marker.${this.#markers++}`;
        const clients = servers.map((server) => this.#markerClient(server, user));
        for (const client of clients) {
            client.subscribe({ pattern: subject });
        }
        await poll(() => {
            const unheard = clients.filter(
                ({ name }) => !clients.every(({ heard }) => heard.has(`${subject} ${name}`)),
            );
            for (const client of unheard) client.publish({ subject, payload: client.name });
            return unheard.length === 0;
        }, "each node reaches all others");
    }

    #markerClient(server, user) {
        return this.#markerClients
            .getOrInsertComputed(server, () => new Map())
            .getOrInsertComputed(user, () => {
                const heard = new Set();
                const client = new drivers.nats({ name: server.name, user }, ({ subject, payload }) =>
                    heard.add(`${subject} ${payload}`),
                );
                client.open(server);
                return Object.assign(client, { heard });
            });
    }

    // Returns each node's rows of /queuez.
    async queues() {
        const pages = await Promise.all(this.scenario.nodes.map((name) => this.servers.get(name).page("queuez")));
        return pages.flatMap((page) => page.queues);
    }

    // Returns each node's rows of /tenantz, with the name of that <node>.
    async usage() {
        const rowsAt = async (node) =>
            (await this.servers.get(node).page("tenantz?acc=A&limit=1000")).tenants.map((row) => ({ ...row, node }));
        return (await Promise.all(this.scenario.nodes.map(rowsAt))).flat();
    }

    // Returns the lost messages of all running nodes, by reason.
    async losses() {
        const losses = new Map();
        for (const metrics of await Promise.all([...this.servers.values()].map((server) => server.metrics()))) {
            for (const [, reason, count] of metrics.matchAll(/^natter_messages_lost_total\{reason="(\w+)"\} (\d+)/gm))
                losses.set(reason, (losses.get(reason) ?? 0) + Number(count));
        }
        return losses;
    }

    // Throws if a node has crashed, or if a sanitizer has reported something.
    async stop() {
        const running = this.#started.filter((server) => !server.isStopped);
        const crashed = running.find((server) => server.hasExited);
        await Promise.all(running.map((server) => server.kill()));
        for (const gate of this.#allGates) gate.close();
        const faulty = crashed ?? this.#started.find(({ log }) => /\w+Sanitizer|runtime error:/.test(log));
        if (faulty) throw new Error(`${faulty.name} has crashed:\n${faulty.log.slice(-5000)}`);
    }

    get openedLanes() {
        return this.logs.match(/lane\.opened .*direction=out/g) ?? [];
    }

    get logs() {
        return this.#started.map(({ name, log }) => `--- log of ${name}\n${log}`).join("");
    }
}

module.exports = { Deployment };
