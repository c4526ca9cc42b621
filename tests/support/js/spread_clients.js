"use strict";
// spread_clients: raw NATS clients that reconnect at once, and `natter rebalance`.

const { OPERATOR, joinRaw, programs, run } = require("../harness");

// Connects <count> clients. open() returns a socket or a port. Each client has the name of its <node>, and counts its
// <disconnects>. They stop reconnecting at close(), or at the end of the test <t>.
async function connectClients(t, count, open) {
    const clients = Array.from({ length: count }, () => ({ disconnects: 0 }));
    let isClosed = false;
    async function connect(client) {
        const socket = await joinRaw(await open(), {}, "", { keepsText: false });
        Object.assign(client, { socket, node: socket.info.server_name });
        if (isClosed) socket.destroy();
        socket.on("close", () => {
            if (isClosed) return;
            client.disconnects++;
            client.node = undefined;
            connect(client).catch(() => {});
        });
    }
    function close() {
        isClosed = true;
        for (const { socket } of clients) socket?.destroy();
    }
    t.after(close);
    for (let i = 0; i < count; i += 50) await Promise.all(clients.slice(i, i + 50).map(connect));
    return {
        close,
        at: ({ name }) => clients.filter(({ node }) => node === name).length,
        disconnects: () => clients.reduce((sum, client) => sum + client.disconnects, 0),
        mostDisconnects: () => Math.max(...clients.map((client) => client.disconnects)),
    };
}

const rebalanceArguments = (daemon) => ["rebalance", "--lookupd", daemon.url.replace("//", `//${OPERATOR}@`)];
const rebalance = (daemon, ...args) => run(programs.natter, [...rebalanceArguments(daemon), ...args]);

module.exports = { connectClients, rebalance, rebalanceArguments };
