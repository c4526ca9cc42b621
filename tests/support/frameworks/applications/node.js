"use strict";
// node.js NAME URL: a small application with one library or framework from npm. See ../application.js.

const { once } = require("node:events");
const http = require("node:http");
const readline = require("node:readline");

const [name, url] = process.argv.slice(2);
const address = { host: "127.0.0.1", port: Number(new URL(url).port) };
const report = (error) => console.error(String(error));
const received = (channel, text) => console.log(`message ${channel} ${text}`);

// socket.io does not catch the error of a command whose connection has closed.
process.on("unhandledRejection", report);

async function connect(library) {
    if (!library.startsWith("ioredis")) return require(library).createClient({ url }).on("error", report).connect();
    const client = new (require(library).Redis)(url).on("error", report);
    await client.ping();
    return client;
}

async function ioredis(library) {
    const [publisher, subscriber] = [await connect(library), await connect(library)];
    subscriber.on("message", received);
    return {
        subscribe: (channel) => subscriber.subscribe(channel),
        publish: (channel, text) => publisher.publish(channel, text),
    };
}

async function nodeRedis(library) {
    const [publisher, subscriber] = [await connect(library), await connect(library)];
    return {
        subscribe: (channel) => subscriber.subscribe(channel, (text) => received(channel, text)),
        publish: (channel, text) => publisher.publish(channel, text),
    };
}

// A browser at one server joins rooms, and another server sends to them.
async function socketIo(adapter, library) {
    const start = async (web) =>
        new (require("socket.io").Server)(web, {
            adapter: require("@socket.io/redis-adapter")[adapter](await connect(library), await connect(library)),
        });
    const web = http.createServer();
    const [near, far] = [await start(web), await start(http.createServer())];
    near.on("connection", (socket) => socket.on("join", (room, done) => done(socket.join(room))));
    await once(web.listen(0, "127.0.0.1"), "listening");
    const browser = require("socket.io-client").io(`ws://127.0.0.1:${web.address().port}`, {
        transports: ["websocket"],
    });
    browser.on("news", received);
    return {
        subscribe: (room) => browser.emitWithAck("join", room),
        publish: (room, text) => far.to(room).emit("news", room, text),
    };
}

// A message is a request and its response.
async function nest() {
    require("reflect-metadata");
    const { Controller, Module } = require("@nestjs/common");
    const { ClientProxyFactory, MessagePattern, Transport } = require("@nestjs/microservices");
    class Echo {
        say(text) {
            return text === "wait" ? new Promise(() => {}) : text;
        }
    }
    class Application {}
    MessagePattern("say")(Echo.prototype, "say", Object.getOwnPropertyDescriptor(Echo.prototype, "say"));
    Controller()(Echo);
    Module({ controllers: [Echo] })(Application);

    const settings = { transport: Transport.REDIS, options: { ...address, retryAttempts: 1000, retryDelay: 100 } };
    await (
        await require("@nestjs/core").NestFactory.createMicroservice(Application, { ...settings, logger: false })
    ).listen();
    const client = ClientProxyFactory.create(settings);
    await client.connect();
    // The client unsubscribes when no request is open. It can miss responses for ever if it subscribes again at the
    // wrong moment, also with Redis. One open request prevents that.
    client.send("say", "wait").subscribe();
    return {
        subscribe() {},
        publish: (channel, text) =>
            client.send("say", text).subscribe({ next: (echo) => received(channel, echo), error: report }),
    };
}

// A message is a call and its result.
async function moleculer() {
    // Moleculer requires ioredis 5, and npm cannot install that peer dependency next to ioredis 6 under the same name.
    require("ioredis5");
    require.cache[require.resolve("ioredis")] = require.cache[require.resolve("ioredis5")];
    const { ServiceBroker } = require("moleculer");
    const [service, caller] = ["service", "caller"].map(
        (nodeID) => new ServiceBroker({ nodeID, transporter: url, logger: false }),
    );
    service.createService({ name: "echo", actions: { say: (context) => context.params.text } });
    await service.start();
    await caller.start();
    return {
        subscribe: () => caller.waitForServices("echo", 0, 10),
        publish: async (channel, text) => received(channel, await caller.call("echo.say", { text })),
    };
}

async function graphql() {
    const pubsub = new (require("graphql-redis-subscriptions").RedisPubSub)({
        connection: url,
        connectionListener() {},
    });
    await pubsub.getSubscriber().ping(); // ioredis can lose a subscription that is made while it connects
    return {
        subscribe: (channel) => pubsub.subscribe(channel, ({ text }) => received(channel, text)),
        publish: (channel, text) => pubsub.publish(channel, { text }),
    };
}

// Its wildcards become patterns.
async function mqemitter() {
    const emitter = require("mqemitter-redis")({ connectionString: url });
    emitter.state.on("error", report);
    await emitter.subConn.ping();
    return {
        subscribe: (channel) =>
            new Promise((resolve) => {
                emitter.on(`${channel}/+`, ({ text }, done) => done(received(channel, text)), resolve);
            }),
        publish: (channel, text) => emitter.emit({ topic: `${channel}/news`, text }),
    };
}

const applications = {
    "ioredis 5": () => ioredis("ioredis5"),
    "ioredis 6": () => ioredis("ioredis"),
    "node-redis 4": () => nodeRedis("redis4"),
    "node-redis 6": () => nodeRedis("redis"),
    "socket.io with ioredis": () => socketIo("createAdapter", "ioredis"),
    "socket.io with node-redis": () => socketIo("createAdapter", "redis"),
    "sharded socket.io with ioredis": () => socketIo("createShardedAdapter", "ioredis"),
    "sharded socket.io with node-redis": () => socketIo("createShardedAdapter", "redis"),
    NestJS: nest,
    Moleculer: moleculer,
    "graphql-redis-subscriptions": graphql,
    "mqemitter-redis": mqemitter,
};

(async () => {
    const application = await applications[name]();
    console.log("ready");
    readline.createInterface(process.stdin).on("line", async (line) => {
        const [command, channel, text] = line.split(" ");
        await application[command](channel, text);
        if (command === "subscribe") console.log(`subscribed ${channel}`);
    });
})().catch((error) => {
    console.error(error);
    process.exit(1);
});
