"use strict";
// backplane: one address for Redis clients. A load balancer sends each new connection to the next node.
//
//     clients --> balancer --> node 0 <--1 ms each way--> node 1
//
// With NATTER_NODE=redis-server, one real Redis stands behind the balancer.

const { once } = require("node:events");
const net = require("node:net");
const path = require("node:path");
const { Process, freePort, programs, startServer, tcpResponse, until } = require("../harness");

const isRedis = path.basename(programs.node) === "redis-server";

// Passes each connection on to the first port of <choosePorts>() that accepts it. <later> delays a function.
async function startProxy(choosePorts, later = (action) => action()) {
    const proxy = net.createServer({ noDelay: true }, async (near) => {
        near.on("error", () => {});
        for (const port of choosePorts()) {
            const far = net.connect({ port, host: "127.0.0.1", noDelay: true }).on("error", () => {});
            if (!(await once(far, "connect").catch(() => false))) continue;
            for (const [from, to] of [
                [near, far],
                [far, near],
            ]) {
                from.on("data", (data) => later(() => to.write(data)));
                from.on("close", () => later(() => to.destroySoon()));
            }
            if (near.destroyed) far.destroy();
            return;
        }
        near.destroy();
    });
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    return proxy.unref().address().port;
}

class Node {
    async start() {
        this.server = await startServer({ port: this.port, config: this.options });
    }

    async page(name) {
        return (await fetch(`http://127.0.0.1:${this.httpPort}/${name}`)).json();
    }

    async stopGently() {
        this.server.signal("ldm");
        await this.server.ended;
    }

    kill() {
        return this.server.kill();
    }
}

class RedisServer {
    async start() {
        this.server = new Process(programs.node).start([
            "--bind",
            "127.0.0.1",
            "--port",
            this.redisPort,
            "--save",
            "",
            "--loglevel",
            "warning",
            ...this.arguments,
        ]);
        await until(() => tcpResponse(this.redisPort, "QUIT\r\n"), "redis-server answers");
    }

    stopGently() {
        return this.kill("SIGTERM");
    }

    kill(signal) {
        return this.server.kill(signal);
    }
}

class Backplane {
    nodes = [];
    #turn = 0;

    // <options> are for each node: a text, or a function that makes it for a node. <redisArguments> are for
    // redis-server. All end with the test <t>.
    static async start(t, { options = "", redisArguments = [] } = {}) {
        const backplane = new Backplane();
        if (isRedis)
            backplane.nodes.push(
                Object.assign(new RedisServer(), { redisPort: await freePort(), arguments: redisArguments }),
            );
        else await backplane.#configure(options);
        for (const node of backplane.nodes) await node.start();
        t.after(() => Promise.all(backplane.nodes.map((node) => node.kill())));
        await backplane.#untilJoined();
        backplane.port = await startProxy(() => backplane.#nextPorts());
        backplane.url = `redis://127.0.0.1:${backplane.port}`;
        return backplane;
    }

    async #configure(options) {
        while (this.nodes.length < 2) {
            const node = new Node();
            for (const name of ["port", "redisPort", "mqttPort", "httpPort", "routePort"])
                node[name] = await freePort();
            node.delayedPort = await startProxy(
                () => [node.routePort],
                (action) => setTimeout(action, 1),
            );
            this.nodes.push(node);
        }
        this.nodes.forEach((node, index) => {
            const routes = this.nodes.slice(0, index).map((other) => `"nats://127.0.0.1:${other.delayedPort}"`);
            node.options = `server_name: n${index}, http: "127.0.0.1:${node.httpPort}"
                cluster { name: east, listen: "127.0.0.1:${node.routePort}", advertise: "127.0.0.1:${node.delayedPort}"
                          routes: [ ${routes} ] }
                redis { listen: "127.0.0.1:${node.redisPort}" }
                lame_duck_duration: 1s, lame_duck_grace_period: 100ms
                ${typeof options === "function" ? options(node) : options}\n`;
        });
    }

    #nextPorts() {
        const ports = this.nodes.filter((node) => !node.isStarting).map((node) => node.redisPort);
        return this.#turn++ % 2 ? ports.reverse() : ports;
    }

    async #untilJoined() {
        for (const node of isRedis ? [] : this.nodes) {
            const countPeers = async () =>
                new Set((await node.page("routez")).routes.map((route) => route.remote_id)).size;
            await until(async () => (await countPeers()) === this.nodes.length - 1, "the node has all its routes");
            await until(async () => (await fetch(`http://127.0.0.1:${node.httpPort}/readyz`)).ok, "the node is ready");
        }
    }

    // Replaces a node. <how> is 'stopGently' or 'kill'. The new node gets clients when it is ready.
    async restart(node, how) {
        await node[how]();
        node.isStarting = true;
        await node.start();
        await this.#untilJoined();
        node.isStarting = false;
    }

    // Returns how many messages the nodes have received from each other.
    async countRouted() {
        const pages = await Promise.all(this.nodes.map((node) => node.page("routez")));
        return pages.flatMap((page) => page.routes).reduce((sum, route) => sum + route.in_msgs, 0);
    }
}

module.exports = { Backplane, isRedis };
