"use strict";
// Three socket.io servers with one browser each. Their requests count the servers with PUBSUB NUMSUB.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { once } = require("node:events");
const http = require("node:http");
const { createAdapter, createShardedAdapter } = require("@socket.io/redis-adapter");
const { Emitter } = require("@socket.io/redis-emitter");
const { Redis } = require("ioredis");
const { createClient } = require("redis");
const { Server } = require("socket.io");
const { io } = require("socket.io-client");
const { TIMEOUT_MS, until } = require("../../support/harness");
const { Backplane } = require("../../support/frameworks/backplane.js");

// The classic adapter never clears the timer of emitWithAck(), which would keep this process running.
const startTimer = setTimeout;
globalThis.setTimeout = (action, ms, ...more) => {
    const timer = startTimer(action, ms, ...more);
    return ms === TIMEOUT_MS ? timer.unref() : timer;
};

const ignore = () => {};
const libraries = {
    async ioredis(t, url) {
        const client = new Redis(url, { maxRetriesPerRequest: null }).on("error", ignore);
        t.after(() => client.disconnect());
        await client.ping();
        return Object.assign(client, { isUp: () => client.status === "ready" });
    },
    async "node-redis"(t, url) {
        const client = await createClient({ url }).on("error", ignore).connect();
        t.after(() => client.destroy());
        return Object.assign(client, { isUp: () => client.isReady });
    },
};

async function startServer(t, number, adapter, connect) {
    // The servers differ in which connection comes first, so that both nodes have subscribers.
    const clients = [await connect(), await connect()];
    if (number % 2) clients.reverse();
    const web = http.createServer();
    const server = new Server(web, { adapter: adapter(...clients, { requestsTimeout: TIMEOUT_MS }) });
    server.on("connection", (socket) => {
        socket.data.number = number;
        socket.join(`room ${number}`);
    });
    server.on("number", (answer) => answer(number));
    await once(web.listen(0, "127.0.0.1"), "listening");

    const browser = io(`ws://127.0.0.1:${web.address().port}`, { transports: ["websocket"] });
    const news = [];
    browser.on("news", (text) => news.push(String(text))).on("number", (answer) => answer(number));
    t.after(() => {
        server.of("/").adapter.removeAllListeners("delete-room");
        browser.close();
        web.close();
    });
    await once(browser, "connect");
    return { server, clients, news };
}

// socket.io does not wait for its subscriptions. The answer to a later PING shows that they are confirmed.
async function untilSubscribed(servers) {
    for (const client of servers.flatMap(({ clients }) => clients))
        await until(() => client.isUp() && client.ping(), "the client is connected");
}

async function assertOneCluster(servers) {
    await untilSubscribed(servers);
    for (const [number, { server }] of servers.entries()) {
        assert.deepEqual((await server.fetchSockets()).map((socket) => socket.data.number).sort(), [0, 1, 2]);
        assert.deepEqual((await server.timeout(TIMEOUT_MS).emitWithAck("number")).sort(), [0, 1, 2]);
        assert.deepEqual(
            (await server.serverSideEmitWithAck("number")).sort(),
            [0, 1, 2].filter((n) => n !== number),
        );
    }
    await assertBroadcasts(servers, servers[0].server);
}

async function assertBroadcasts(servers, sender) {
    sender.to("room 1").emit("news", "one");
    sender.to("room 2").emit("news", Buffer.from("two\r\n\0"));
    sender.emit("news", "all");
    await until(() => servers.every(({ news }) => news.includes("all")), "each browser has the broadcast");
    assert.deepEqual(
        servers.map(({ news }) => news.splice(0)),
        [["all"], ["one", "all"], ["two\r\n\0", "all"]],
    );
}

for (const [kind, adapter] of [
    ["classic", createAdapter],
    ["sharded", createShardedAdapter],
]) {
    for (const [library, connectTo] of Object.entries(libraries)) {
        it(`the ${kind} adapter with ${library} reaches all servers, also after a rolling restart`, async (t) => {
            const backplane = await Backplane.start(t);
            const connect = () => connectTo(t, backplane.url);
            const servers = [];
            for (const number of [0, 1, 2]) servers.push(await startServer(t, number, adapter, connect));
            await assertOneCluster(servers);
            if (kind === "classic") await assertBroadcasts(servers, new Emitter(await connect()));

            for (const node of backplane.nodes) {
                await backplane.restart(node, "stopGently");
                await untilSubscribed(servers);
            }
            await assertOneCluster(servers);
        });
    }
}
