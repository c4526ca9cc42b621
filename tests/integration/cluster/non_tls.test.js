"use strict";
// cluster.allow_non_tls: servers with and without TLS in one cluster.

const { describe, it, before } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const net = require("node:net");
const path = require("node:path");
const nats = require("nats");
const {
    TIMEOUT_MS,
    freePort,
    makeKeys,
    newFolder,
    pause,
    programs,
    run,
    until,
    withCluster,
} = require("../../support/harness");

const folder = newFolder();
const key = (name) => path.join(folder, name);

// The lines of a cluster block in the phase 'plain', 'both' or 'tls'.
function linesOf(phase, { certificate = "server", password = "sesame", tls = "timeout: 45" } = {}) {
    return `authorization { user: route, password: ${password}, timeout: 45 }
        ${phase === "both" ? "allow_non_tls: true" : ""}
        ${
            phase === "plain"
                ? ""
                : `tls { cert_file: "${key(`${certificate}.pem`)}", key_file: "${key(`${certificate}.key`)}",
            ca_file: "${key("ca.pem")}", ${tls} }`
        }`;
}

// Starts a node that dials all lookup daemons, and <to> if that is given.
async function nodeWith(cluster, lines, to) {
    const [httpPort, routePort] = [await freePort(), await freePort()];
    const routes = to === undefined ? "" : `routes: ["nats-route://127.0.0.1:${to.routePort}"]`;
    const node = await cluster.node({
        config: `http: "127.0.0.1:${httpPort}"\ncluster { listen: "127.0.0.1:${routePort}"\n${routes}\n${lines} }`,
    });
    const routez = async () => (await (await fetch(`http://127.0.0.1:${httpPort}/routez`)).json()).routes;
    node.ports.push(httpPort, routePort);
    return Object.assign(await node.isUp(), { httpPort, routePort, routez });
}

// Starts a nats-server that dials <daemons>, which may also be nodes.
const natsServerIn = (cluster, phase, daemons) =>
    cluster.natsServer({ lines: `cluster { ${linesOf(phase)} }`, daemons, login: "route:sesame@" });

const daemonWith = (cluster, lines) => cluster.daemon({ lines: `cluster { ${lines} }` });

// Waits until the node has a route on which the other side has accepted it, and returns the route.
const acceptedRoute = (node) => until(async () => (await node.routez()).find((route) => route.subscriptions > 0));

describe("cluster.allow_non_tls", () => {
    before(() => makeKeys(folder));

    // The phase of the side that dials, that of the other side, and whether they encrypt; null: they do not connect.
    for (const [from, to, encrypted] of [
        ["plain", "both", false],
        ["both", "plain", false],
        ["both", "both", true],
        ["both", "tls", true],
        ["tls", "both", true],
        ["plain", "tls", null],
        ["tls", "plain", null],
    ]) {
        const result = encrypted === null ? "is refused by" : `connects ${encrypted ? "with" : "without"} TLS to`;

        it(
            `a node (${from}) ${result} a node (${to})`,
            withCluster(async (cluster) => {
                const first = await nodeWith(cluster, linesOf(to));
                const second = await nodeWith(cluster, linesOf(from), first);
                if (encrypted === null) {
                    await until(() => /route.unreachable .*failures=1 /.test(second.log));
                    await until(() => /cluster.alone .*refused_by=1/.test(second.log));
                    assert.deepEqual(await first.routez(), []);
                    return;
                }
                for (const node of [first, second]) assert.equal((await acceptedRoute(node)).encrypted, encrypted);
                await until(() => second.log.includes("cluster.joined"));
                assert.equal(second.log.includes("cluster.non_tls_allowed"), from === "both");
                assert.doesNotMatch(second.log, /route.unreachable|cluster.alone/);
            }),
        );

        it(
            `a node (${from}) ${result} a lookup daemon (${to})`,
            withCluster(async (cluster) => {
                const daemon = await daemonWith(cluster, linesOf(to));
                const node = await nodeWith(cluster, linesOf(from));
                if (encrypted === null) {
                    await until(() => /cluster.alone .*a lookup daemon rejects/.test(node.log));
                    assert.deepEqual(await daemon.nodes(), []);
                    return;
                }
                assert.equal((await until(async () => (await daemon.readyNodes())[0])).encrypted, encrypted);
                await until(() => daemon.log.includes("node.joined"));
                assert.equal(daemon.log.includes("lookupd.non_tls_allowed"), to === "both");
            }),
        );
    }

    for (const phase of ["plain", "tls"]) {
        it(
            `a node dials a nats-server (${phase})`,
            withCluster(async (cluster) => {
                const server = await natsServerIn(cluster, phase, []);
                const node = await nodeWith(cluster, linesOf("both"), server);
                assert.equal((await acceptedRoute(node)).encrypted, phase === "tls");
            }),
        );

        it(
            `a nats-server (${phase}) dials a node and a lookup daemon`,
            withCluster(async (cluster) => {
                const node = await nodeWith(cluster, linesOf("both"));
                await natsServerIn(cluster, phase, [node]);
                assert.equal((await acceptedRoute(node)).encrypted, phase === "tls");
                const daemon = await daemonWith(cluster, linesOf("both"));
                await natsServerIn(cluster, phase, [daemon]);
                assert.equal((await until(async () => (await daemon.nodes())[0])).encrypted, phase === "tls");
            }),
        );
    }

    // A TCP proxy does that if its server is down.
    for (const phase of ["plain", "tls"]) {
        for (const close of ["end", "resetAndDestroy"]) {
            it(
                `a close without a byte is no refusal (${phase}, ${close})`,
                withCluster(async (cluster, t) => {
                    const proxy = net.createServer((near) =>
                        near.on("error", () => {}).once("data", () => near[close]()),
                    );
                    await new Promise((resolve) => proxy.listen(0, "127.0.0.1", resolve));
                    t.after(() => proxy.close());
                    const first = await nodeWith(cluster, linesOf(phase), { routePort: proxy.address().port });
                    await until(() => first.log.includes("cluster.alone"));
                    assert.match(first.log, /cluster.alone .*refused_by=0/);
                    await nodeWith(cluster, linesOf(phase), first);
                    await until(async () => (await fetch(`http://127.0.0.1:${first.httpPort}/readyz`)).ok);
                }),
            );
        }
    }

    it(
        "a refused certificate is no reason to go on without TLS",
        withCluster(async (cluster) => {
            const first = await nodeWith(cluster, linesOf("both", { certificate: "stranger" }));
            const second = await nodeWith(cluster, linesOf("both"), first);
            await until(() => /route.unreachable .*not correctly signed/.test(second.log));
            assert.deepEqual(await first.routez(), []);
        }),
    );

    it(
        "a node without TLS needs the password",
        withCluster(async (cluster) => {
            const first = await nodeWith(cluster, linesOf("both", { tls: "verify_and_map: true" }));
            const daemon = await daemonWith(cluster, linesOf("both"));
            await nodeWith(cluster, linesOf("plain", { password: "guess" }), first);
            await until(() => first.log.includes("route.unauthorized") && daemon.log.includes("node.unauthorized"));
            assert.deepEqual([await first.routez(), await daemon.nodes()], [[], []]);
            await nodeWith(cluster, linesOf("plain"), first);
            assert.equal((await acceptedRoute(first)).encrypted, false);
        }),
    );

    // It may be a slow node with TLS, which would take a plain INFO as a reason to dial again without TLS.
    it(
        "a peer that stays silent receives nothing in plain text",
        withCluster(async (cluster) => {
            const lines = linesOf("both", { tls: "timeout: 0.05" });
            for (const server of [await nodeWith(cluster, lines), await daemonWith(cluster, lines)]) {
                const socket = net
                    .connect(server.routePort, "127.0.0.1")
                    .on("error", () => {})
                    .resume();
                await until(() => socket.closed || socket.bytesRead > 0);
                socket.destroy();
                assert.equal(socket.bytesRead, 0);
            }
        }),
    );

    it("a lookup daemon does not start without a password", async () => {
        fs.writeFileSync(key("open.conf"), `cluster { ${linesOf("both").replace(/authorization .*/, "")} }`);
        const { status, stderr } = await run(programs.daemon, ["-t", "-c", key("open.conf")]);
        assert.equal(status, 1);
        assert.match(stderr, /anybody could join/);
    });

    it(
        "rolling upgrades switch TLS on and off, and every request is answered",
        withCluster(async (cluster) => {
            const daemon = await daemonWith(cluster, linesOf("plain"));
            const daemonConfig = fs.readFileSync(daemon.config, "utf8");
            const failures = [];
            const nodes = [];
            let subject; // only the newest node has a responder for it

            const ask = (node, to) => node.client.request(to, "", { timeout: TIMEOUT_MS });
            async function keepAsking(node) {
                for (; !node.isRetired; await pause(1)) {
                    node.answer = ask(node, subject).catch((error) => failures.push(`${node.name}: ${error}`));
                    await node.answer;
                }
            }
            async function add(phase) {
                const node = await nodeWith(cluster, linesOf(phase));
                await cluster.isMeshed();
                node.client = await nats.connect({ servers: node.url, reconnect: false, timeout: TIMEOUT_MS });
                node.client.subscribe(node.name, { callback: (error, message) => message?.respond() });
                nodes.push(node);
                for (const other of nodes) await until(() => ask(other, node.name));
                subject = node.name;
                node.asking = keepAsking(node);
            }
            async function retireOldest() {
                const node = nodes.shift();
                node.isRetired = true;
                await node.asking;
                // The others may still wait for an answer of this node's responder.
                for (const other of nodes) await other.answer;
                await node.client.close();
                await node.stop();
            }

            try {
                await add("plain");
                await add("plain");
                for (const [phase, encrypted] of [
                    ["both", true],
                    ["tls", true],
                    ["both", true],
                    ["plain", false],
                ]) {
                    await daemon.stop();
                    fs.writeFileSync(daemon.config, daemonConfig.replace(linesOf("plain"), linesOf(phase)));
                    await daemon.start();
                    await until(async () => (await daemon.readyNodes()).length === 2);
                    for (let i = 0; i < 2; i++) {
                        await add(phase);
                        await retireOldest();
                    }
                    for (const node of nodes)
                        await until(
                            async () => (await node.routez()).map((route) => route.encrypted).join() === `${encrypted}`,
                        );
                    await until(
                        async () =>
                            (await daemon.nodes()).map((node) => node.encrypted).join() === `${encrypted},${encrypted}`,
                    );
                }
            } finally {
                for (const node of nodes) node.isRetired = true;
                await Promise.all(nodes.map((node) => node.asking));
                await Promise.all(nodes.map((node) => node.client.close()));
            }
            assert.deepEqual(failures, []);
        }),
    );
});
