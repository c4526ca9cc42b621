"use strict";
// A leaf node below nats-servers with gateways or a private CA, and in a leaf cluster with ones that store streams.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { connect } = require("@nats-io/transport-node");
const { TIMEOUT_MS, file, freePort, startServer, tlsBlock, until } = require("../../support/harness");

const NATS_SERVER = process.env.NATTER_NATS_SERVER;

async function clientOfNewServer(t, name, options, program) {
    const server = await startServer({ program, config: `server_name: ${name}\n${options}` });
    const client = await connect({ servers: server.address, ignoreClusterUpdates: true });
    t.after(async () => {
        await client.close();
        await server.kill();
    });
    return client;
}

const remote = (port) => `leafnodes { remotes: [ { url: "nats-leaf://127.0.0.1:${port}" } ] }`;

it("answers requests that have crossed a gateway", async (t) => {
    const ports = { east: await freePort(), west: await freePort() };
    const leafPort = await freePort();
    const gateway = (own, other) => `accounts { SYS {} }\n system_account: SYS
        gateway { name: ${own}, listen: "127.0.0.1:${ports[own]}"
                  gateways: [ { name: ${other}, url: "nats://127.0.0.1:${ports[other]}" } ] }\n`;
    await clientOfNewServer(
        t,
        "east",
        `${gateway("east", "west")} leafnodes { listen: "127.0.0.1:${leafPort}" }`,
        NATS_SERVER,
    );
    const requester = await clientOfNewServer(t, "west", gateway("west", "east"), NATS_SERVER);
    const service = await clientOfNewServer(t, "leaf", remote(leafPort));
    service.subscribe("echo", { callback: (_, request) => request.respond(request.reply) });
    await until(() => requester.request("echo", "", { timeout: 500 }));

    for (let i = 0; i < 1000; i++) {
        // only a new inbox gets the gateway's prefix
        const response = await requester.request("echo", "", { noMux: true, timeout: TIMEOUT_MS });
        assert.ok(response.string().endsWith(response.subject));
    }
});

it("creates one consumer for one request from the hub", async (t) => {
    const [leafPort, ...ports] = [await freePort(), await freePort(), await freePort(), await freePort()];
    const hub = await clientOfNewServer(t, "hub", `leafnodes { listen: "127.0.0.1:${leafPort}" }`, NATS_SERVER);
    const member = (i) => `${remote(leafPort)}\n jetstream { domain: d, store_dir: "${file(`store${i}`)}" }
        cluster { name: edge, listen: "127.0.0.1:${ports[i]}"
                  routes: [ "nats://127.0.0.1:${ports[0]}", "nats://127.0.0.1:${ports[1]}" ] }`;
    const ask = async (client, subject, body, timeout = TIMEOUT_MS) =>
        (await client.request(`$JS.d.API.${subject}`, JSON.stringify(body), { timeout })).json();
    await clientOfNewServer(t, "one", member(0), NATS_SERVER);
    await clientOfNewServer(t, "two", member(1), NATS_SERVER);
    const local = await clientOfNewServer(t, "node", member(2));
    local.subscribe("count", {
        callback: async (_, request) => {
            request.respond(String((await ask(local, "CONSUMER.NAMES.S", {})).total));
        },
    });
    await until(async () => (await ask(hub, "STREAM.CREATE.S", { name: "S" }, 1000)).config);
    const count = async () => Number((await hub.request("count", "", { timeout: TIMEOUT_MS })).string());
    await until(async () => (await count()) === 0);

    for (let i = 0; i < 5; i++)
        assert.ok(
            (await ask(hub, "CONSUMER.CREATE.S", { stream_name: "S", config: { inactive_threshold: 600e9 } })).name,
        );
    assert.equal(await until(async () => (await count()) >= 5 && count()), 5);
});

for (const variable of ["SSL_CERT_FILE", "SSL_CERT_DIR"]) {
    it(`trusts the CA of its hub by ${variable}`, async (t) => {
        const port = await freePort();
        const hub = await clientOfNewServer(
            t,
            "hub",
            `leafnodes { listen: "127.0.0.1:${port}", ${tlsBlock()} }`,
            NATS_SERVER,
        );
        fs.cpSync(file("ca.pem"), file("cas/ours.pem"));
        process.env[variable] = variable === "SSL_CERT_FILE" ? file("ca.pem") : `${file("missing")}:${file("cas")}`;
        const leaf = await clientOfNewServer(t, "leaf", remote(port).replace("nats-leaf", "tls"));
        delete process.env[variable];
        hub.subscribe("echo", { callback: (_, request) => request.respond() });
        await until(() => leaf.request("echo"));
    });
}
