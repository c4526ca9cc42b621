"use strict";
// redis: the backplane of a web application, with ioredis and node-redis in turn.

const { AsyncLocalStorage } = require("node:async_hooks");
const diagnostics = require("node:diagnostics_channel");
const IoRedis = require("ioredis");
const { createClient } = require("redis");
const { inTime, nodeBehind, several } = require("../clients.js");
const { Feed } = require("../feed.js");

// Each returns a client, which is a subscriber if it has <receive>.
const libraries = [
    async (url, connection, receive) => {
        const client = new IoRedis(url).on("error", () => {}).on("close", () => connection.down());
        client.on("ready", () =>
            client.ping().then(
                () => connection.up(),
                () => {},
            ),
        ); // it follows the subscriptions
        if (receive) await client.on("pmessage", (_, __, payload) => receive(payload)).psubscribe("rooms.*");
        return client;
    },
    async (url, connection, receive) => {
        const client = createClient({ url })
            .on("error", () => connection.down())
            .on("ready", () => connection.up());
        await client.connect();
        if (receive) await client.pSubscribe("rooms.*", receive);
        return client;
    },
];

module.exports = async (row, site) => {
    const url = `redis://web:secret@${site.redis}`;
    const feed = new Feed(row, "messages");

    // node-redis does not show its sockets. Each one belongs to the client in whose context it was opened.
    const context = new AsyncLocalStorage();
    const connect = (i, connection, receive) => context.run(connection, libraries[i % 2], url, connection, receive);
    diagnostics.subscribe("net.client.socket", ({ socket }) => {
        const connection = context.getStore();
        socket.once(
            "connect",
            () =>
                site.redis.endsWith(`:${socket.remotePort}`) &&
                socket.prependOnceListener("data", async () => connection.arrive(await nodeBehind(site, socket))),
        );
    });

    await several(8, (i) => {
        const { connection, receive } = feed.reader(row.connection());
        return connect(i, connection, receive);
    });
    await several(6, async (i) => {
        const connection = row.connection();
        const client = await connect(i, connection);
        row.repeat("publishes", { everyMs: 300, burst: 200 }, () =>
            feed.publish(connection, (payload, number) => inTime(client.publish(`rooms.${number}`, payload))),
        );
    });
};
