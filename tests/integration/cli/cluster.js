"use strict";
// cluster: two servers with a system account, for tests of `natter server` and `natter events`; and a node with a
// lookup daemon.
//
// Users: admin of the system account SYS, ann of SHOP (also clients without a login), both with the password `pw`.

const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { bin, startServer, until } = require("../../support/harness");
const { Broker, run, startLookupd } = require("../../support/harness/cli.js");

const natterNode = path.join(bin, "natter-node");

/** Debian's nats-server. NULL if it is not installed. */
const natsServer = ["/usr/sbin/nats-server", "/usr/local/bin/nats-server"].find((file) => fs.existsSync(file)) ?? null;

/** nats-server 2.10 opens several routes to each server, unless an option says one. Version 2.9 does not know the
 * option. */
function routePool(program) {
    const version = /nats-server: v2\.(\d+)/.exec(execFileSync(program, ["--version"], { encoding: "utf8" }));
    return version && Number(version[1]) >= 10 ? "pool_size: -1" : "";
}

function configuration(program, name, ports, routes, more, ofShop) {
    return `
        server_name: ${name}, http: "127.0.0.1:${ports.httpPort}"
        accounts {
          SYS { users: [{ user: admin, password: pw }] }
          SHOP { users: [{ user: ann, password: pw }]
            ${ofShop} }
        }
        system_account: SYS, no_auth_user: ann
        cluster { name: east, listen: "127.0.0.1:${ports.routePort}", routes: ${JSON.stringify(routes)}, no_advertise: true, ${routePool(program)} }
        ${more}`;
}

class Cluster {
    /** Starts two servers and waits until each has a route to the other. <more> is added to both configurations,
     * and <ofShop> to their account SHOP. */
    static async start(program, more = "", ofShop = "") {
        const cluster = new Cluster();
        cluster.ofShop = ofShop;
        const one = await cluster.addServer(program, "east-1", [], more);
        const two = await cluster.addServer(program, "east-2", [one.routeUrl], more);
        cluster.servers = [one, two];
        cluster.http = `${one.http},${two.http}`;
        cluster.admin = ["-s", one.url, "--user", "admin", "--password", "pw"];
        await until(async () => {
            const routes = await run(["server", "report", "routes", "--http", cluster.http, "--json"]);
            return JSON.parse(routes.stdout || "[]").length === 2;
        }, "two routes");
        return cluster;
    }

    async addServer(program, name, routes, more) {
        const config = (ports) => configuration(program, name, ports, routes, more, this.ofShop ?? "");
        const server = await startServer({ program, config });
        return Object.assign(server, {
            name,
            http: `127.0.0.1:${server.httpPort}`,
            routeUrl: `nats://127.0.0.1:${server.routePort}`,
        });
    }

    async stop() {
        await Promise.all(this.servers.map((server) => server.isStopped || server.stop()));
    }
}

/** Starts a lookup daemon and a node that registers with it. */
async function startWithLookupd() {
    const daemon = await startLookupd();
    const node = await Broker.start(undefined, ["-n", "member", "--cluster_name", "c", "--lookupd", daemon.address]);
    return {
        node,
        url: daemon.url,
        async stop() {
            await node.stop();
            await daemon.stop();
        },
    };
}

module.exports = { Cluster, natsServer, natterNode, startWithLookupd };
