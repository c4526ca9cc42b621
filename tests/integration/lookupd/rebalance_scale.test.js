"use strict";
// natter rebalance after two nodes were added to three, with 3,000 clients.
//
// `run` provides a network namespace that owns 10.0.0.0/8, and whose resolver is 127.0.0.1:53.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const dns = require("node:dns/promises");
const net = require("node:net");
const { readInfo, startProcess, until, withCluster, writeFile } = require("../../support/harness");
const { HAPROXY } = require("../../support/js/health_checks.js");
const { connectClients, rebalance } = require("../../support/js/spread_clients.js");

const CLIENTS = 3000;
const MEAN = CLIENTS / 5;
const NECESSARY = 2 * MEAN;
const PROXY_PORT = 4000;

async function addNodes(cluster, daemon, total) {
    while (cluster.nodes.length < total) {
        const ip = `10.0.0.${cluster.nodes.length + 1}`;
        await cluster.node({
            isAwaited: false,
            args: ["-a", ip, "-p", "4222"],
            config: `http: "${ip}:8222", cluster { listen: "127.0.0.1:-1" }`,
        });
    }
    await until(async () => (await daemon.readyNodes()).length === total, "the nodes are ready");
}

// The configuration of the guide, for five nodes. Returns when HAProxy has noticed that two are missing.
async function startHaproxy(t, balance) {
    const servers = [1, 2, 3, 4, 5].map((n) => `  server node${n} 10.0.0.${n}:4222 check port 8222\n`);
    const section = HAPROXY.port.replace("bind :4222", `bind 127.0.0.1:${PROXY_PORT}`).replace(/^ +server .*\n/gm, "");
    const config = writeFile(`${balance}.cfg`, `${section}  balance ${balance}\n${servers.join("")}`);
    const haproxy = startProcess(t, "haproxy", ["-n", "4000", "-f", config]);
    for (const name of ["node4", "node5"]) await haproxy.logs(`${name} is DOWN`);
}

async function proxyReaches({ name }) {
    await until(async () => (await readInfo(PROXY_PORT).catch(() => null))?.server_name === name, `${name} is up`);
}

// Without <balance>, clients use DNS.
async function scaleOut(cluster, t, balance) {
    const daemon = await cluster.daemon({ lines: 'dns { listen: "127.0.0.1:53", accounts: ["$G"] }' });
    await addNodes(cluster, daemon, 3);
    if (balance) await startHaproxy(t, balance);
    else await until(() => dns.lookup("nodes.natter").catch(() => false), "the daemon answers in DNS");
    for (const node of balance ? cluster.nodes : []) await proxyReaches(node);
    const clients = await connectClients(t, CLIENTS, () => (balance ? PROXY_PORT : net.connect(4222, "nodes.natter")));
    await addNodes(cluster, daemon, 5);
    for (const node of balance ? cluster.nodes.slice(3) : []) await proxyReaches(node);

    const { status, stderr } = await rebalance(daemon);
    const counts = () => cluster.nodes.map(clients.at);
    await until(() => counts().reduce((sum, count) => sum + count) === CLIENTS, "all clients are connected");
    const result = { status, stderr, counts: counts() };
    clients.close();
    t.diagnostic(`clients per node: ${result.counts.join(", ")}; disconnects: ${clients.disconnects()}`);
    // With round robin, only two of five moves end at a new node.
    assert.ok(clients.disconnects() <= 1.5 * NECESSARY * (balance === "roundrobin" ? 5 / 2 : 1));
    if (!balance) await until(async () => (await dns.resolve4("nodes.natter")).length === 5, "DNS lists all nodes");
    return result;
}

for (const [way, balance] of [
    ["HAProxy with leastconn", "leastconn"],
    ["HAProxy with roundrobin", "roundrobin"],
    ["nodes.natter"],
]) {
    it(
        `each node ends within 20% of the mean behind ${way}`,
        withCluster(async (cluster, t) => {
            const { status, stderr, counts } = await scaleOut(cluster, t, balance);
            assert.equal(status, 0, stderr);
            for (const count of counts) assert.ok(Math.abs(count - MEAN) <= 0.2 * MEAN, `${counts}`);
        }),
    );
}
