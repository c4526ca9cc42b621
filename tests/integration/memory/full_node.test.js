"use strict";
// Libraries with their default options keep trying while a node has no memory for them, and then get in.

const { it } = require("node:test");
const { execFileSync } = require("node:child_process");
const { once } = require("node:events");
const net = require("node:net");
const path = require("node:path");
const { connect } = require("@nats-io/transport-node");
const { EventSource } = require("eventsource");
const Redis = require("ioredis");
const mqtt = require("mqtt");
const { createClient } = require("redis");
const { dial, file, startMember, startProcess, until } = require("../../support/harness");
const { GUIDE, fill, join, tokenOfPerson } = require("../../support/js/memory.js");

const REFUSALS = 2; // NATS libraries give up after two authorization errors. nats.js waits 20 s after each refusal
const GO_CLIENTS = 30;
const ignore = () => {};

// Each opens a client, and returns a function that says whether the client is connected.
const LIBRARIES = {
    "nats.go": {
        port: "port",
        clients: GO_CLIENTS,
        open(t, address) {
            execFileSync(
                "go",
                ["build", "-o", file("reconnects"), path.join(__dirname, "../../support/js/reconnects.go")],
                {
                    env: {
                        ...process.env,
                        GO111MODULE: "off",
                        GOPATH: "/usr/share/gocode",
                        GOCACHE: path.join(__dirname, "../../../build/cache/go"),
                        CGO_ENABLED: "0",
                    },
                },
            );
            const go = startProcess(t, file("reconnects"), [`nats://backend:example@${address}`]);
            return () => go.log.endsWith(`connected ${GO_CLIENTS} closed 0\n`);
        },
    },
    "nats.js": {
        port: "port",
        async open(t, servers) {
            const client = await connect({ servers, user: "backend", pass: "example" });
            t.after(() => client.close());
            return async () => (await client.rtt()) >= 0;
        },
    },
    EventSource: {
        port: "websocketPort",
        open(t, address) {
            const withToken = (url, init) =>
                fetch(url, { ...init, headers: { ...init.headers, authorization: `Bearer ${tokenOfPerson("ann")}` } });
            const source = new EventSource(`http://${address}/subscribe?subject=stock.*`, { fetch: withToken });
            let isLive = false;
            source.addEventListener("live", () => {
                isLive = true;
            });
            source.addEventListener("error", () => {
                isLive = false;
            });
            t.after(() => source.close());
            return () => isLive;
        },
    },
    "mqtt.js": {
        port: "mqttPort",
        open(t, address) {
            const client = mqtt.connect(`mqtt://backend:example@${address}`).on("error", ignore);
            t.after(() => client.end(true));
            return () => client.connected;
        },
    },
    ioredis: {
        port: "redisPort",
        open(t, address) {
            const client = new Redis(`redis://backend:example@${address}`).on("error", ignore);
            t.after(() => client.disconnect());
            return () => client.status === "ready";
        },
    },
    "node-redis": {
        port: "redisPort",
        async open(t, address) {
            const client = await createClient({ url: `redis://backend:example@${address}` })
                .on("error", ignore)
                .connect();
            t.after(() => client.destroy());
            return () => client.isReady;
        },
    },
};

// Returns a server that passes each connection on to the port that <choosePort> returns.
async function balancer(choosePort) {
    const server = net.createServer((near) => {
        const far = dial(choosePort());
        near.on("error", () => far.destroy())
            .pipe(far)
            .on("error", () => near.destroy())
            .pipe(near);
    });
    await once(server.listen(0, "127.0.0.1").unref(), "listening");
    return `127.0.0.1:${server.address().port}`;
}

it("lets the clients of a dead node in when it has memory again", async (t) => {
    const start = () => startMember(t, `max_memory: 20mb\n${GUIDE}`, [], "no_advertise: true");
    const [first, full] = [await start(), await start()];
    const libraries = Object.entries(LIBRARIES);
    const allConnect = () =>
        Promise.all(libraries.map(([name, { isConnected }]) => until(isConnected, `${name} is connected`)));
    for (const [, library] of libraries) {
        library.attempts = 0;
        library.isConnected = await library.open(
            t,
            await balancer(() => {
                library.attempts += first.hasExited;
                return (first.hasExited ? full : first)[library.port];
            }),
        );
    }
    await allConnect();
    const crowd = await fill(() => join(full));
    await full.reloadAndWait(`max_memory: 18mb\n${GUIDE}`); // so a few freed bytes let nobody in

    await first.kill();
    for (const [name, library] of libraries)
        await until(() => library.attempts >= REFUSALS * (library.clients ?? 1), `${name} tries again`);
    for (const socket of crowd) socket.destroy();
    await allConnect();
});
