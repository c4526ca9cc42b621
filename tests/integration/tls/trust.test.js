"use strict";
// Every port that checks certificates accepts the same ones as nats-server. tests/unit/support/make_keys describes
// them, and tests/unit/net/tls/test_tls_trust.c has the details.

const { describe, it, before } = require("node:test");
const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const net = require("node:net");
const path = require("node:path");
const tls = require("node:tls");
const {
    Process,
    TIMEOUT_MS,
    freePort,
    makeKeys,
    newFolder,
    programs,
    run,
    until,
    withCluster,
} = require("../../support/harness");

const folder = newFolder();
const file = (name) => path.join(folder, "chains", name);
const names = () => fs.readdirSync(file("")).filter((name) => /^(good|bad|name)-.*\.pem$/.test(name));
const shown = (name) => ({
    cert: fs.readFileSync(file(name)),
    key: fs.readFileSync(file("leaf.key")),
    ciphers: "DEFAULT@SECLEVEL=0",
});
const tlsBlock = (more = "") =>
    `tls { cert_file: "${file("good-critical-constraints.pem")}", ` +
    `key_file: "${file("leaf.key")}", ca_file: "${file("roots.pem")}", timeout: 45, ${more} }`;

async function addServer(cluster, program, config, ports = []) {
    const server = new Process(program, { ports });
    cluster.nodes.push(server);
    fs.writeFileSync(path.join(server.folder, "conf"), config);
    await server.start(["-c", path.join(server.folder, "conf")]);
    return server.isUp();
}

// Whether the server on <port> answers a client with this certificate.
async function answers({ port, hasInfo, request }, name) {
    const socket = net.connect(port, "127.0.0.1");
    await once(socket, hasInfo ? "data" : "connect", { signal: AbortSignal.timeout(TIMEOUT_MS) });
    return new Promise((resolve, reject) => {
        const secure = tls.connect({ socket, ...shown(name), rejectUnauthorized: false }, () => secure.write(request));
        secure.on("error", () => {}).on("close", () => resolve(false));
        secure.setTimeout(TIMEOUT_MS, () => secure.destroy(reject(new Error(`no answer for ${name}`))));
        secure.once("data", () => {
            resolve(true);
            secure.destroy();
        });
    });
}

async function expectClients(ports) {
    for (const [kind, port] of Object.entries(ports)) {
        for (const name of names()) {
            if (name.startsWith("bad-")) assert.equal(await answers(port, name), false, `${kind}: ${name}`);
            else await until(() => answers(port, name), `${kind} accepts ${name}`); // a busy machine may time out
        }
    }
}

// A server that shows this certificate. It notes whether it has received anything over TLS.
async function fakeServer(t, name, isHub) {
    const info = (port) =>
        `INFO {"server_id":"${port}","tls_required":true,"client_id":1,"info_on_connect":true,` +
        '"leafnode_urls":[],"proto":1,"max_payload":1000}\r\n';
    const fake = { name, heard: false, wasLeft: false };
    const server = net.createServer((socket) => {
        if (isHub) socket.write(info(fake.port));
        const secure = new tls.TLSSocket(socket, { isServer: true, ...shown(name) });
        secure
            .on("error", () => {})
            .on("close", () => {
                fake.wasLeft = true;
            });
        secure.once("data", () => {
            fake.heard = true;
            secure.destroy();
        });
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    t.after(() => server.close());
    fake.port = server.address().port;
    return fake;
}

describe("certificates", () => {
    before(() => makeKeys(folder));

    for (const [server, program] of [
        ["a node", programs.node],
        ["nats-server", programs.nats],
    ]) {
        it(
            `of clients are checked on each port of ${server}`,
            withCluster(async (cluster) => {
                const ports = [await freePort(), await freePort(), await freePort(), await freePort()];
                await addServer(
                    cluster,
                    program,
                    `listen: "127.0.0.1:${ports[0]}", ${tlsBlock("verify: true")}
                cluster { name: shop, listen: "127.0.0.1:${ports[1]}", ${tlsBlock()} }
                leafnodes { listen: "127.0.0.1:${ports[2]}", ${tlsBlock("verify: true")} }
                websocket { listen: "127.0.0.1:${ports[3]}", ${tlsBlock("verify: true")} }`,
                    ports,
                );
                await expectClients({
                    client: { port: ports[0], hasInfo: true, request: "CONNECT {}\r\nPING\r\n" },
                    route: { port: ports[1], request: "" },
                    leaf: { port: ports[2], hasInfo: true, request: 'CONNECT {"name":"leaf"}\r\nPING\r\n' },
                    websocket: { port: ports[3], request: "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n" },
                });
            }),
        );

        it(
            `of hubs and routes are checked before ${server} logs in`,
            withCluster(async (cluster, t) => {
                const hubs = await Promise.all(names().map((name) => fakeServer(t, name, true)));
                const routes = await Promise.all(names().map((name) => fakeServer(t, name, false)));
                const remotes = hubs.map(({ port }) => `{ url: "tls://ann:secret@localhost:${port}", ${tlsBlock()} }`);
                await addServer(
                    cluster,
                    program,
                    `listen: "127.0.0.1:-1", leafnodes { remotes: [ ${remotes.join("\n")} ] }`,
                );
                await addServer(
                    cluster,
                    program,
                    `listen: "127.0.0.1:-1"
                cluster { name: shop, listen: "127.0.0.1:${await freePort()}", ${tlsBlock()}
                    routes: [ ${routes.map(({ port }) => `"nats-route://127.0.0.1:${port}"`)} ] }`,
                );
                for (const [kind, fakes] of Object.entries({ hubs, routes })) {
                    for (const fake of fakes) {
                        const isGood = fake.name.startsWith("good-");
                        await until(() => (isGood ? fake.heard : fake.wasLeft), `${kind}: ${fake.name} is dialled`);
                        assert.equal(fake.heard, isGood, `${kind}: ${fake.name}`);
                    }
                }
            }),
        );
    }

    it(
        "of clients are checked on each port of a lookup daemon",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon({ lines: `cluster { ${tlsBlock()} }\n${tlsBlock("verify: true")}` });
            await cluster.node({ config: `cluster { ${tlsBlock()} }` });
            await until(
                async () =>
                    (
                        await run("curl", [
                            "-skf",
                            "--cert",
                            file("good-sub-ca.pem"),
                            "--key",
                            file("leaf.key"),
                            `https://127.0.0.1:${daemon.httpPort}/connect`,
                        ])
                    ).status === 0,
            );
            const request = "GET /ping HTTP/1.1\r\nHost: localhost\r\n\r\n";
            await expectClients({
                route: {
                    port: daemon.routePort,
                    request: 'CONNECT {"name":"x","cluster":"shop"}\r\nINFO {"server_id":"x"}\r\n',
                },
                https: { port: daemon.httpPort, request },
            });
        }),
    );
});
