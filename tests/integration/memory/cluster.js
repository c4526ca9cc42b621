"use strict";
// cluster: three nodes with the configuration of docs/guides/browsers.md, whose routes pass through proxies.

const { once } = require("node:events");
const fs = require("node:fs");
const net = require("node:net");
const { dial, freePort, pause, startMember, until } = require("../../support/harness");
const { GUIDE, condition, times } = require("../../support/js/memory.js");

const NODES = 3;
const GROWTH_INTERVAL_MS = 500;
const HOUR_MS = 3_600_000;
const ROUTE_OPTIONS = "authorization { timeout: 45 }";

// Each node start leaves two sequences in the version vector, for last values and for history. Hundreds of real starts
// would dominate a scenario's time, so one route sends their messages instead, as docs/internals/values.md describes.
async function addEarlierStarts(node, starts) {
    const route = dial(node.routePort)
        .on("error", () => {})
        .resume();
    const info = { server_id: "EARLIER", cluster: "east", headers: true, natter_proto: 1, value_versions: true };
    route.write(`CONNECT {"name":"EARLIER","cluster":"east"}\r\nINFO ${JSON.stringify(info)}\r\n`);
    for (let start = starts; start > 0; start--) {
        const timeNs = `${Date.now() - start * HOUR_MS}000000`;
        for (const [kind, subject] of [
            [1, `stock.earlier${start}`],
            [2, `user.earlier.${start}`],
        ])
            route.write(`LVER 1 ${timeNs} ${(start << 3) | kind} 0 ${timeNs} 0\r\nRMSG $G ${subject} 1\r\nx\r\n`);
    }
    await until(
        async () => (await condition(node)).last_values.values === 2 * starts,
        "the earlier messages are stored",
    );
    route.destroy();
}

class Cluster {
    nodes = [];
    #peaksMib = times(NODES, () => 0);
    #cleanups = [];
    #routeSockets = new Set();
    #healed; // a promise, for which new routes wait

    async start({ containerMib, shards, earlierStarts }) {
        const options = `max_memory: ${containerMib * 768}kb, shards: ${shards}\n${GUIDE}`;
        const proxyPorts = [];
        for (let i = 0; i < NODES; i++) {
            const port = await freePort();
            this.nodes.push(
                await startMember(this, options, [...proxyPorts], `advertise: "127.0.0.1:${port}", ${ROUTE_OPTIONS}`),
            );
            await this.#startProxy(port, this.nodes[i]);
            proxyPorts.push(port);
            if (i === 0 && earlierStarts > 0) await addEarlierStarts(this.nodes[0], earlierStarts);
        }
        await this.isMeshed();
    }

    // Registers a function for stop(), as with a test of node:test.
    after(cleanup) {
        this.#cleanups.push(cleanup);
    }

    async stop() {
        for (const cleanup of this.#cleanups) await cleanup();
    }

    async isMeshed() {
        await this.#hasRoutes(NODES - 1);
        for (const node of this.nodes) await until(async () => (await node.fetch("readyz")).ok, "each node is ready");
    }

    // Separates all nodes from each other while <action> runs. Closing the routes saves the wait for a PING timeout.
    async partitionDuring(action) {
        let heal;
        this.#healed = new Promise((resolve) => {
            heal = resolve;
        });
        this.#routeSockets.forEach((socket) => socket.destroy());
        await this.#hasRoutes(0);
        await action();
        heal();
    }

    // Returns the peak resident memory of each node. Call it before killing a node, so that its peak is remembered.
    measurePeaksMib() {
        for (const [i, node] of this.nodes.entries()) {
            const status = node.hasExited ? "" : fs.readFileSync(`/proc/${node.pid}/status`, "utf8");
            this.#peaksMib[i] = Math.max(this.#peaksMib[i], (status.match(/VmHWM:\s*(\d+)/)?.[1] ?? 0) / 1024);
        }
        return this.#peaksMib;
    }

    async stopsGrowing() {
        const totalMib = () => this.measurePeaksMib().reduce((sum, peak) => sum + peak);
        for (let before = 0; totalMib() > before + 1; await pause(GROWTH_INTERVAL_MS)) before = totalMib();
    }

    async #hasRoutes(count) {
        for (const node of this.nodes)
            await until(async () => (await node.page("routez")).num_routes === count, `each node has ${count} routes`);
    }

    async #startProxy(port, node) {
        const proxy = net.createServer({ noDelay: true }, async (near) => {
            near.on("error", () => {});
            await this.#healed;
            const far = dial(node.routePort).on("error", () => {});
            for (const [from, to] of [
                [near, far],
                [far, near],
            ]) {
                this.#routeSockets.add(from);
                from.on("close", () => to.destroy()).pipe(to);
            }
        });
        await once(proxy.listen(port, "127.0.0.1"), "listening");
        this.after(() => proxy.close());
    }
}

module.exports = { Cluster };
