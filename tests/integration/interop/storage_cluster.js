"use strict";
// storage_cluster: nats-servers that store streams, and natter-nodes, in one cluster. NATTER_NATS_SERVER is the path of
// the nats-server. With NATTER_NODE=/usr/sbin/nats-server the natter-nodes are nats-servers that store nothing.

const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { connect } = require("@nats-io/transport-node");
const { jetstreamManager } = require("@nats-io/jetstream");
const { freePort, isReference, newFolder, onFreePorts, startServer, until } = require("../../support/harness");

const program = process.env.NATTER_NATS_SERVER;
const natsServerMinor = Number(/v2\.(\d+)/.exec(execFileSync(program, ["--version"]).toString())[1]);
// With several connections between two nats-servers, a client may learn that a stream exists before its server does.
const pool = isReference && natsServerMinor >= 10 ? "pool_size: -1, " : "";
const PLACEMENT_MS = 10_000; // after an election, a healthy group can place a stream within this time
const SETTLE_MS = 240_000;

class StorageCluster {
    // <stores>, <nodes>: how many nats-servers and natter-nodes. Streams need a majority of the nats-servers, so one of
    // three may fail. <configuration> is a part of every server's file, for example its accounts, or a function that
    // makes it from a path that only this server uses. <ofStores> is only for nats-servers, <ofNodes> only for
    // natter-nodes.
    static start({ stores = 3, nodes = 2, configuration = "", ofStores = "jetstream: enabled", ofNodes = "" } = {}) {
        return onFreePorts(async () => {
            const cluster = new StorageCluster();
            Object.assign(cluster, { stores: [], nodes: [], configuration, ofStores, ofNodes });
            cluster.folder = newFolder();
            try {
                cluster.routePorts = [];
                for (let i = 0; i < stores; i++) cluster.routePorts.push(await freePort());
                for (let i = 0; i < stores; i++) await cluster.startStore(i);
                for (let i = 0; i < nodes; i++) await cluster.startNode(i);
            } catch (error) {
                await cluster.stop();
                throw error;
            }
            return cluster;
        });
    }

    configure(name, routePort, more) {
        const file = path.join(this.folder, `${name}.conf`);
        const routes = this.routePorts.map((port) => `"nats://127.0.0.1:${port}"`).join(", ");
        fs.writeFileSync(
            file,
            `server_name: ${name}
cluster { ${pool}name: mixed, listen: "127.0.0.1:${routePort}", routes: [ ${routes} ] }
${more}
${typeof this.configuration === "function" ? this.configuration(path.join(this.folder, name)) : this.configuration}\n`,
        );
        return file;
    }

    configureNode(i) {
        return this.configure(`node-${i}`, -1, this.ofNodes);
    }

    // Starts a nats-server, again on the ports that it had.
    async startStore(i) {
        const name = `store-${i}`;
        const file = this.configure(
            name,
            this.routePorts[i],
            `store_dir: "${path.join(this.folder, name)}"\n${this.ofStores}`,
        );
        this.stores[i] = await startServer({ port: this.stores[i]?.port, args: ["-c", file], program });
        this.stores[i].name = name;
    }

    // The same for a natter-node.
    async startNode(i) {
        this.nodes[i] = await startServer({ port: this.nodes[i]?.port, args: ["-c", this.configureNode(i)] });
        this.nodes[i].name = `node-${i}`;
    }

    // Waits until clients of all servers can use streams, and the nats-servers can place a stream on all of them.
    async settle(login = {}) {
        const ask = async (server, use) => {
            const nc = await connect({ servers: server.address, reconnect: false, ...login });
            try {
                return await use(await jetstreamManager(nc, { timeout: 2000 }));
            } finally {
                await nc.close();
            }
        };
        const probe = { name: "probe", subjects: ["probe"], num_replicas: this.stores.length };
        const place = async ({ streams }) => (await streams.add(probe)) && streams.delete(probe.name);

        // Three nats-servers 2.10 sometimes form a group of two for good, also without natter. Only a new start helps.
        let firstRefusal;
        await until(
            () =>
                ask(this.stores[0], place).catch(async (error) => {
                    if (/no suitable peers/.test(error.message)) firstRefusal ??= Date.now();
                    if (Date.now() - firstRefusal > PLACEMENT_MS) {
                        console.log("the nats-servers cannot place a stream on all of them: starting them again");
                        await this.startStoresAfresh();
                        firstRefusal = undefined;
                    }
                    throw error;
                }),
            "the nats-servers can place a stream",
            SETTLE_MS,
        );
        for (const server of [...this.stores, ...this.nodes]) {
            const what = `clients of ${server.name} can use streams`;
            await until(() => ask(server, (manager) => manager.getAccountInfo()), what, SETTLE_MS);
        }
    }

    async startStoresAfresh() {
        await Promise.all(this.stores.map((store) => store.kill()));
        for (const { name } of this.stores) fs.rmSync(path.join(this.folder, name), { recursive: true, force: true });
        for (const i of this.stores.keys()) await this.startStore(i);
    }

    async stop() {
        await Promise.all([...this.stores, ...this.nodes].map((server) => server.kill()));
        fs.rmSync(this.folder, { recursive: true, force: true });
    }
}

module.exports = { StorageCluster, isReference, natsServerMinor };
