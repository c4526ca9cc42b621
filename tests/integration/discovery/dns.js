"use strict";
// dns: a daemon that answers DNS queries, and instances for it to find.

const { connect } = require("nats");
const { freePort, onFreePorts, run, until } = require("../../support/harness");

// Starts a daemon with these options of its block `dns` and further <lines>, and sets its dnsPort. The daemon binds its
// UDP port only when it can answer. Until then the kernel could give a port of its own choice to another socket, so the
// test chooses one.
async function dnsDaemon(cluster, options = 'host: 127.0.0.1, accounts: ["$G"]', lines = "") {
    const daemon = await onFreePorts(async () =>
        cluster.daemon({ lines: `dns { port: ${await freePort()}, ${options} }\n${lines}` }),
    );
    daemon.dnsPort = Number((await until(() => daemon.log.match(/dns\.open.* port=(\d+)/)))[1]);
    return daemon;
}

// Runs an instance of <name> for each set of metadata, until the test ends or the returned connection is closed.
async function register(t, node, name, ...instances) {
    const nc = await connect({ servers: node.url, reconnect: false });
    t.after(() => nc.close());
    for (const metadata of instances) await nc.services.add({ name, version: "1.0.0", metadata });
    return nc;
}

const digAt = async (host, port, ...args) =>
    (await run("dig", ["-r", `@${host}`, "-p", String(port), "+timeout=10", ...args])).stdout;
const dig = (port, ...args) => digAt("127.0.0.1", port, ...args);

// The data of the records, sorted. Errors of dig are comments.
const records = async (port, ...args) =>
    (await dig(port, "+short", ...args))
        .split("\n")
        .filter((line) => /^[^;]/.test(line))
        .sort();

module.exports = { dig, digAt, dnsDaemon, records, register };
