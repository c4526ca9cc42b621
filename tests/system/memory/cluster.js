'use strict';
// cluster: three nodes with the configuration of docs/guides/browsers.md, whose routes pass through proxies.

const assert = require('node:assert/strict');
const { once } = require('node:events');
const fs = require('node:fs');
const net = require('node:net');
const { clusterBlock, dial, freePort, startMember, startServer, until } = require('../../harness');
const { BACKEND, GUIDE, join, pub, times } = require('../js/memory.js');

const NODES = 3;
const STARTS_AT_ONCE = 6;
const ROUTE_OPTIONS = 'authorization { timeout: 45 }, connect_retries: 0';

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
            this.nodes.push(await startMember(this, options, [...proxyPorts], `advertise: "127.0.0.1:${port}", ${ROUTE_OPTIONS}`));
            await this.#startProxy(port, this.nodes[i]);
            proxyPorts.push(port);
            if (i === 0) await this.#age(earlierStarts);
        }
        await this.isMeshed();
    }

    // Registers a function for stop(), as with a test of node:test.
    after(cleanup) { this.#cleanups.push(cleanup); }

    async stop() {
        for (const cleanup of this.#cleanups) await cleanup();
    }

    async isMeshed() {
        await this.#hasRoutes(NODES - 1);
        for (const node of this.nodes) await until(async () => (await node.fetch('readyz')).ok, 'each node is ready');
    }

    // Separates all nodes from each other while <action> runs. Closing the routes saves the wait for a PING timeout.
    async partitionDuring(action) {
        let heal;
        this.#healed = new Promise((resolve) => { heal = resolve; });
        this.#routeSockets.forEach((socket) => socket.destroy());
        await this.#hasRoutes(0);
        await action();
        heal();
    }

    // Returns the peak resident memory of each node. Call it before killing a node, so that its peak is remembered.
    measurePeaksMib() {
        for (const [i, node] of this.nodes.entries()) {
            const status = node.hasExited ? '' : fs.readFileSync(`/proc/${node.pid}/status`, 'utf8');
            this.#peaksMib[i] = Math.max(this.#peaksMib[i], (status.match(/VmHWM:\s*(\d+)/)?.[1] ?? 0) / 1024);
        }
        return this.#peaksMib;
    }

    async #hasRoutes(count) {
        for (const node of this.nodes)
            await until(async () => (await node.page('routez')).num_routes === count, `each node has ${count} routes`);
    }

    async #startProxy(port, node) {
        const proxy = net.createServer({ noDelay: true }, async (near) => {
            near.on('error', () => {});
            await this.#healed;
            const far = dial(node.routePort).on('error', () => {});
            for (const [from, to] of [[near, far], [far, near]]) {
                this.#routeSockets.add(from);
                from.on('close', () => to.destroy()).pipe(to);
            }
        });
        await once(proxy.listen(port, '127.0.0.1'), 'listening');
        this.after(() => proxy.close());
    }

    // Each short-lived node publishes a kept message and a last value, which adds two sequences to the version vector.
    async #age(starts) {
        const [first] = this.nodes;
        const config = (node) => `shards: 1\n${GUIDE}\n${clusterBlock(node, [first.routePort], ROUTE_OPTIONS)}`;
        for (let done = 0; done < starts;) {
            const nodes = await Promise.all(times(Math.min(STARTS_AT_ONCE, starts - done), async () => {
                const text = pub(`user.earlier.${++done}`, 1) + pub(`stock.earlier${done}`, 1);
                const node = await startServer({ config, killAfter: this });
                assert.ok((await join(node, BACKEND, text)).isIn);
                return node;
            }));
            await until(async () => (await first.page('varz')).natter.last_values.values >= 2 * done, 'the messages are replicated');
            await Promise.all(nodes.map((node) => node.kill()));
        }
    }
}

module.exports = { Cluster };
