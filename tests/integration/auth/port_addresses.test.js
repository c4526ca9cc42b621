"use strict";
// No port is more open than the client port, and -t says how to make a port public.
// 127.0.0.2 stands for a public address: a port on 127.0.0.1 refuses connections to it.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const net = require("node:net");
const tls = require("node:tls");
const mqtt = require("../../support/js/mqtt.js");
const harness = require("../../support/harness");

const { clusterBlock, dial, file, freePort, listen, programs, run, startProcess, startServer } = harness;
const { tlsBlock, until, writeFile } = harness;

const LOGIN = "authorization { user: app, password: x, timeout: 45 }\n";
const ROUTE_LOGIN = "authorization { user: route, password: y, timeout: 45 }";
const HTTP_USERS = "users: [ { user: admin, password: z } ]";
const verifying = (option = "verify") => tlsBlock(`${option}: true, ca_file: "${file("ca.pem")}"`);

const acceptsAt = (host, port) =>
    new Promise((resolve) => {
        const socket = net.connect(port, host, () => resolve(socket.destroy() && true));
        socket.once("error", () => resolve(false));
    });

// Starts a program, where each @NAME in <config> becomes a free port. Returns the names of the public ports.
async function publicPorts(t, program, config, args = []) {
    const ports = {};
    for (const [, name] of config.matchAll(/@(\w+)/g)) ports[name] = await freePort();
    const text = config.replace(/@(\w+)/g, (_, name) => ports[name]);
    const server = startProcess(t, program, ["-c", writeFile("start.conf", text), ...args], {
        ports: Object.values(ports),
    });
    await server.isUp();
    const names = [];
    for (const [name, port] of Object.entries(ports)) if (await acceptsAt("127.0.0.2", port)) names.push(name);
    await server.kill();
    return names.join(" ");
}

async function assertCheck(program, config, status, pattern) {
    const result = await run(program, ["-t", "-c", writeFile("checked.conf", config)]);
    if (pattern === null) assert.doesNotMatch(result.stderr, /warning|note/);
    else assert.match(result.stderr, pattern);
    assert.equal(result.status, status, result.stderr);
}

const OTHER_PORTS = (more = "") => `websocket { port: @websocket, no_tls: true }, leafnodes { port: @leaf }
    cluster { port: @cluster }, redis { port: @redis, ${more} }, mqtt { port: @mqtt, ${more} }\n`;

it("opens every port of a node on its host, unless the port has its own", async (t) => {
    assert.equal(await publicPorts(t, programs.node, `listen: "127.0.0.1:@nats"\n${OTHER_PORTS()}`), "");
    assert.equal(
        await publicPorts(t, programs.node, `listen: "127.0.0.1:@nats"\n${OTHER_PORTS("host: 0.0.0.0")}`),
        "redis mqtt",
    );
    for (const block of ["websocket", "leafnodes", "cluster", "redis", "mqtt"]) {
        const more = { websocket: "no_tls: true", cluster: 'routes: ["nats://127.0.0.1:7001"]' }[block] ?? "";
        await assertCheck(programs.node, `host: 127.0.0.1, ${block} { listen: 7000, ${more} }`, 0, null);
    }
});

it("refuses a protection that is written, but would not apply", async () => {
    const empty = 'user: a, password: ""';
    for (const config of [
        `authorization { ${empty} }`,
        `authorization { users: [ { ${empty} } ] }`,
        `accounts { A { users: [ { ${empty} } ] } }`,
        `leafnodes { port: 7422, authorization { users: [ { ${empty} } ] } }`,
        ...["leafnodes", "cluster", "mqtt"].map((block) => `${block} { port: 7000, authorization { ${empty} } }`),
    ])
        await assertCheck(programs.node, config, 1, /password: the value is empty/);
    await assertCheck(programs.daemon, `cluster { authorization { ${empty} } }`, 1, /password: the value is empty/);
    for (const program of [programs.node, programs.daemon])
        await assertCheck(program, "host: 127.0.0.1, tls {}", 1, /tls: the block is empty/);
    const rules = 'permissions { export { deny: "secret.>" } }';
    const twice = `cluster { port: 6222, permissions { export: ">" }, authorization { user: a, password: b, ${rules} } }`;
    await assertCheck(programs.node, twice, 1, /cannot both be set/);
});

it("says in the summary of -t which ports only this machine can reach", async () => {
    const summary = async (config) => (await run(programs.node, ["-t", "-c", writeFile("sum.conf", config)])).stdout;
    assert.match(await summary("host: 127.0.0.1, http_port: 8222"), /monitoring +anybody \(only from this machine\)/);
    assert.match(await summary('http: "127.0.0.1:8222"'), /monitoring +anybody \(only from this machine\)/);
    assert.match(await summary('host: 127.0.0.1, http: "0.0.0.0:8222"'), /monitoring +anybody\n/);
    const leaf = 'leafnodes { listen: "127.0.0.1:7422" }';
    assert.match(await summary(leaf), /leafnodes +anybody \(only from this machine\)/);
    assert.match(await summary(`${leaf}, websocket { port: 8080, no_tls: true }`), /leafnodes +anybody\n/);
});

it("keeps Redis and MQTT without a login on this machine, unless an address is written", async (t) => {
    const ports = (config) => publicPorts(t, programs.node, `${config}\n${OTHER_PORTS()}`);
    assert.equal(await ports("port: @nats"), "nats websocket leaf cluster");
    assert.equal(await ports('listen: ":@nats"'), "nats websocket leaf cluster");
    assert.equal(await ports('listen: "0.0.0.0:@nats"'), "nats websocket leaf cluster redis mqtt");
    assert.equal(await ports(`port: @nats, ${LOGIN}`), "nats websocket leaf redis mqtt");
    const systemOnly = "accounts { $SYS { users: [ { user: admin, password: x } ] } }";
    assert.equal(await ports(`port: @nats, ${systemOnly}`), "nats websocket leaf");

    await assertCheck(programs.node, "redis { port: 6379 }", 1, /set redis.host: 0.0.0.0/);
    await assertCheck(programs.node, "mqtt { port: 1883 }", 1, /set mqtt.host: 0.0.0.0/);
    await assertCheck(programs.node, 'redis { listen: "127.0.0.1:6379" }', 0, null);
    assert.match((await run(programs.node, ["-t", "--redis_port", 6379])).stderr, /--addr 0.0.0.0/);
    assert.equal((await run(programs.node, ["-t", "--redis_port", 6379, "--addr", "0.0.0.0"])).status, 0);
});

it("does not offer the guest of a local MQTT port to other machines over WebSocket", async () => {
    const config = ({ top = "", user = "", websocket = "", mqtt = "host: 127.0.0.1" }) =>
        `${top}\nauthorization { users: [ { user: lamp, password: x, ${user} } ] }
        websocket { port: 8080, no_tls: true, mqtt: true, ${websocket} }
        mqtt { port: 1883, no_auth_user: lamp, ${mqtt} }`;
    for (const mqtt of ["host: 127.0.0.1", ""])
        await assertCheck(programs.node, config({ mqtt }), 1, /the websocket port would admit other machines too/);
    for (const intended of [
        { user: "allowed_connection_types: [MQTT]" },
        { user: "allowed_connection_types: [MQTT_WS]" },
        { mqtt: "host: 0.0.0.0" },
        { websocket: "host: 127.0.0.1" },
        { top: "no_auth_user: lamp" },
    ])
        await assertCheck(programs.node, config(intended), 0, null);
});

it("keeps the ports of a lookup daemon without a login on this machine, unless an address is written", async (t) => {
    const ports = (more, http = "", args = []) =>
        publicPorts(
            t,
            programs.daemon,
            `port: @nodes, http { port: @http, ${http} }, dns { port: @dns, accounts: ["$G"] }\n${more}`,
            args,
        );
    const login = `cluster { ${ROUTE_LOGIN} }`;
    assert.equal(await ports(""), "");
    assert.equal(await ports("", "", ["--addr", "0.0.0.0"]), "nodes http dns");
    assert.equal(await ports("", "host: 0.0.0.0"), "http");
    assert.equal(await ports(login), "nodes dns");
    assert.equal(await ports(`${login}, host: 0.0.0.0`), "nodes dns");
    assert.equal(await ports(login, HTTP_USERS), "nodes http dns");
    assert.equal(await ports(login, `${HTTP_USERS}, public_reads: true`), "nodes dns");
    assert.equal(await ports(`${login}, host: 127.0.0.1`, HTTP_USERS), "");

    await assertCheck(programs.daemon, `http { ${HTTP_USERS} }`, 1, /set cluster.authorization .* host: 0.0.0.0/);
    await assertCheck(programs.daemon, login, 1, /set http.users .* http.host: 0.0.0.0/);
    await assertCheck(programs.daemon, `${login}, http { ${HTTP_USERS} }`, 0, null);
    await assertCheck(programs.daemon, 'host: 127.0.0.1, dns { port: 53, accounts: ["$G"] }', 0, null);
});

it("offers no public cluster port without a login beside clients that log in", async (t) => {
    const step = /set the same user and password in cluster.authorization/;
    for (const clients of [LOGIN, verifying()]) {
        assert.equal(await publicPorts(t, programs.node, `${clients} port: @nats, cluster { port: @cluster }`), "nats");
        for (const cluster of [
            "cluster { port: 6222 }",
            'cluster { listen: "0.0.0.0:6222" }',
            'cluster { listen: "0.0.0.0:6222", authorization { user: route } }',
            'cluster { port: 6222, routes: ["nats://b.invalid:6222"] }',
            'cluster { port: 6222, advertise: "a.invalid" }',
            'lookupd: ["lookupd.invalid"]',
        ])
            await assertCheck(programs.node, clients + cluster, 1, step);
    }
    const refused = await run(programs.node, ["-p", -1, "--auth", "x", "--cluster", "nats://0.0.0.0:-1"], {
        timeout: 20_000,
    });
    assert.equal(refused.status, 1);

    const guarded = `${LOGIN} port: @nats, cluster { port: @cluster, ${ROUTE_LOGIN} }`;
    assert.equal(await publicPorts(t, programs.node, guarded), "nats cluster");
    for (const cluster of [
        'cluster { listen: "127.0.0.1:6222", routes: ["nats://localhost:6223"] }',
        `cluster { port: 6222, routes: ["nats://b.invalid:6222"], ${ROUTE_LOGIN} }`,
        `cluster { port: 6222, ${verifying()} }`,
    ])
        await assertCheck(programs.node, LOGIN + cluster, 0, null);
});

it("keeps the cluster's password if --cluster has none", async () => {
    const config = writeFile("flag.conf", `${LOGIN} cluster { ${ROUTE_LOGIN} }`);
    const { status, stdout } = await run(programs.node, ["-t", "-c", config, "--cluster", "nats://0.0.0.0:6222"]);
    assert.match(stdout, /routes +nobody/);
    assert.equal(status, 0);
});

it("fails -t if the cluster port would follow a host that other nodes may not reach", async () => {
    const cluster = (more = "") => `cluster { port: 6222, routes: ["nats://b.invalid:6222"], ${more} }`;
    await assertCheck(programs.node, `host: 127.0.0.1, ${cluster()}`, 1, /set cluster.host: 0.0.0.0/);
    await assertCheck(programs.node, `host: 192.0.2.1, ${cluster()}`, 1, /set cluster.host: 0.0.0.0/);
    await assertCheck(programs.node, `host: 127.0.0.1, ${cluster("host: 0.0.0.0")}`, 0, null);
});

it("lets a cluster get its first password one node at a time", async (t) => {
    const start = (routes, port) =>
        startServer({
            killAfter: t,
            port,
            config: (node, login = "") =>
                `${LOGIN} http: "127.0.0.1:${node.httpPort}"\n${clusterBlock(node, routes, login)}`,
        });
    const a = await start([]);
    const b = await start([a.routePort]);
    const hasRoute = async (node) => (await node.page("routez")).num_routes === 1;
    await until(() => hasRoute(a));
    for (const [node, other] of [
        [a, b],
        [b, a],
    ]) {
        await node.stop();
        await node.configure(
            `${LOGIN} http: "127.0.0.1:${node.httpPort}"\n${clusterBlock(node, [other.routePort], ROUTE_LOGIN)}`,
        );
        await node.startAgain();
        await until(() => hasRoute(node));
    }
});

it("offers no public port without a login beside clients that need a certificate", async (t) => {
    const open = `${verifying()} port: @nats, websocket { port: @websocket, no_tls: true }, leafnodes { port: @leaf, no_tls: true }
        redis { port: @redis, no_tls: true }, host: 0.0.0.0\n`;
    assert.equal(await publicPorts(t, programs.node, open), "nats");
    assert.equal(await publicPorts(t, programs.node, open + LOGIN), "nats websocket redis");
    const users = `${verifying()} ${LOGIN}`;
    await assertCheck(
        programs.node,
        `${users} leafnodes { port: 7422, no_tls: true }`,
        1,
        /their passwords are enough/,
    );
    await assertCheck(programs.node, `${users} leafnodes { listen: "0.0.0.0:7422", no_tls: true }`, 0, null);

    const step = /set leafnodes.tls.verify, or add users/;
    await assertCheck(programs.node, `${verifying()} leafnodes { port: 7422, no_tls: true }`, 1, step);
    await assertCheck(programs.node, `${verifying()} leafnodes { port: 7422 }`, 0, /uses the top-level tls/);
    await assertCheck(programs.node, `${verifying("verify_and_map")} leafnodes { port: 7422, no_tls: true }`, 1, step);
    await assertCheck(programs.node, `${verifying()} leafnodes { listen: "0.0.0.0:7422", no_tls: true }`, 1, step);
    await assertCheck(programs.node, `${verifying()} leafnodes { port: 7422, ${verifying()} }`, 0, null);
    await assertCheck(programs.node, `${verifying()} leafnodes { port: 7422, no_tls: true, ${ROUTE_LOGIN} }`, 0, null);
    const guest = "no_auth_user: guest, authorization { users: [ { user: guest, password: x } ] }";
    await assertCheck(
        programs.node,
        `${verifying()} ${guest}, leafnodes { listen: "0.0.0.0:7422", no_tls: true }`,
        0,
        null,
    );
});

it("takes no certificate of the system's CAs as the only login", async () => {
    const step = /certificate from a public CA; set ca_file/;
    const any = tlsBlock("verify: true");
    const http = `http { ${HTTP_USERS} }`;
    await assertCheck(programs.node, any, 1, step);
    await assertCheck(programs.node, `${LOGIN} cluster { port: 6222, ${tlsBlock()} }`, 1, step);
    await assertCheck(programs.node, `leafnodes { port: 7422, ${any} }`, 1, step);
    await assertCheck(programs.daemon, `${http}, cluster { ${tlsBlock()} }`, 1, step);

    await assertCheck(programs.node, any + LOGIN, 0, null);
    await assertCheck(programs.node, `${LOGIN} cluster { port: 6222, ${verifying()} }`, 0, null);
    await assertCheck(programs.node, `${LOGIN} cluster { port: 6222, ${ROUTE_LOGIN}, ${tlsBlock()} }`, 0, null);
    await assertCheck(programs.node, `cluster { port: 6222, ${tlsBlock()} }`, 0, null);
});

it("fails -t for a seed whose cluster port follows host to loopback, since others may dial it", async () => {
    const seed = (more = "") => `host: 127.0.0.1, cluster { port: 6222, ${more} }`;
    await assertCheck(programs.node, seed(), 1, /other nodes may not reach this one/);
    await assertCheck(programs.node, seed("host: 127.0.0.1"), 0, null);
    await assertCheck(programs.node, seed('routes: ["nats://127.0.0.1:6223"]'), 0, null);
});

it("explains how to write an option that a step names with dots", () =>
    assertCheck(programs.node, "mqtt.host: 0.0.0.0", 1, /write host inside the block mqtt/));

const modulePorts = (node, more = "") => `redis { listen: "127.0.0.1:${node.redisPort}", ${more} }
    mqtt { listen: "127.0.0.1:${node.mqttPort}", ${more} }`;

// Returns whether the node accepts a client at its Redis port, and at its MQTT port.
async function servesModules(node, connect) {
    const served = [];
    for (const [port, request, answer] of [
        [node.redisPort, "PING\r\n", "+PONG"],
        [node.mqttPort, mqtt.encode.connect(), "\x20\x02\x00\x00"],
    ]) {
        const socket = listen(connect(port));
        socket.write(request, "latin1");
        await until(() => socket.isClosed || socket.text !== "");
        served.push(socket.text.startsWith(answer));
        socket.destroy();
    }
    return served;
}

const dialTls = (port, more) => tls.connect({ port, host: "127.0.0.1", ca: fs.readFileSync(file("ca.pem")), ...more });

it("encrypts the Redis and MQTT ports with the node's certificate, unless they have no_tls", async (t) => {
    const node = await startServer({ killAfter: t, config: (node) => tlsBlock() + modulePorts(node) });
    assert.deepEqual(await servesModules(node, dial), [false, false]);
    assert.deepEqual(await servesModules(node, dialTls), [true, true]);
    await node.logs(/client\.handshake_failed .*does not encrypt; .*no_tls/);

    const plain = await startServer({ killAfter: t, config: (node) => tlsBlock() + modulePorts(node, "no_tls: true") });
    assert.deepEqual(await servesModules(plain, dial), [true, true]);
    await assertCheck(programs.node, `mqtt { port: 1883, no_tls: true, ${tlsBlock()} }`, 1, /contradicts/);
});

it("maps certificates to users at Redis and MQTT ports that inherit verify_and_map", async (t) => {
    const users = 'authorization { timeout: 45, users: [ { user: "CN=client" } ] }\n';
    const node = await startServer({
        killAfter: t,
        config: (node) => users + verifying("verify_and_map") + modulePorts(node),
    });
    const [cert, key] = ["client.pem", "client.key"].map((name) => fs.readFileSync(file(name)));
    assert.deepEqual(await servesModules(node, (port) => dialTls(port, { cert, key })), [true, true]);
    assert.deepEqual(await servesModules(node, dialTls), [false, false]);
});

it("gives devices the long handshake timeout of the MQTT port, although it inherits the certificate", async (t) => {
    const hasty = tlsBlock().replace("timeout: 45", "timeout: 0.1");
    const node = await startServer({ killAfter: t, config: (node) => hasty + modulePorts(node) });
    const slow = listen(dial(node.mqttPort));
    await once(slow, "connect");
    for (let i = 0; i < 3; i++) await listen(dial(node.port)).closes();
    assert.ok(!slow.isClosed);
    slow.destroy();
});
