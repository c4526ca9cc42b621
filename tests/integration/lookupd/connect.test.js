"use strict";
// Client libraries reach the nodes through DNS, seeds or a load balancer: drains, and TLS.
//
// `run` provides a network namespace that owns 10.0.0.0/8, and whose resolver is 127.0.0.1:53. As in production, all
// nodes have the same port and different addresses.

const { before, describe, it } = require("node:test");
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const dns = require("node:dns/promises");
const fs = require("node:fs");
const net = require("node:net");
const path = require("node:path");
const { setDefaultCACertificates } = require("node:tls");
const nats = require("nats");
const modern = require("@nats-io/transport-node");
const { TIMEOUT_MS, file, programs, startProcess, until, withCluster } = require("../../support/harness");

const BATCH = 30; // the clients of one process of reconnects.go
const DNS = 'dns { listen: "127.0.0.1:53", accounts: ["$G"] }';

before(() =>
    execFileSync("go", ["build", "-o", file("reconnects"), path.join(__dirname, "../../support/js/reconnects.go")], {
        env: {
            ...process.env,
            GO111MODULE: "off",
            GOPATH: "/usr/share/gocode",
            GOCACHE: path.join(__dirname, "../../../build/cache/go"),
            CGO_ENABLED: "0",
        },
    }),
);

async function addNode(cluster, { config = () => "" } = {}) {
    const ip = `10.0.0.${cluster.nodes.length + 1}`;
    const node = await cluster.node({
        isAwaited: false,
        args: ["-a", ip, "-p", "4222"],
        config: `http: "${ip}:8222", cluster { listen: "127.0.0.1:-1" }\n${config(ip)}`,
    });
    await until(async () => (await dns.resolve4("nodes.natter")).includes(ip));
    return Object.assign(node, { ip });
}

// The clients that have logged in.
const countClients = async (node) =>
    (await (await fetch(`http://${node.ip}:8222/connz`)).json()).connections.filter(({ lang }) => lang).length;

const clients = [];
const connectJavaScript = async (connect, options) => clients.push(await connect({ timeout: TIMEOUT_MS, ...options }));

// Closes JavaScript clients before their nodes stop. One that is closed while it reconnects would join the next test.
const withClients = (body) =>
    withCluster((cluster, t) =>
        body(cluster, t).finally(() => Promise.all(clients.splice(0).map((client) => client.close()))),
    );

// Chooses the nodes in turn.
function startLoadBalancer(t, nodes) {
    let count = 0;
    const server = net
        .createServer((client) => {
            const node = net.connect(4222, nodes[count++ % nodes.length].ip);
            for (const [from, to] of [
                [client, node],
                [node, client],
            ])
                from.on("error", () => to.destroy()).pipe(to);
        })
        .listen(4222, "10.0.1.1");
    t.after(() => {
        server.close();
    });
}

describe("a drain disconnects each client once", () => {
    for (const [way, { servers, advertise }] of Object.entries({
        "DNS with client_advertise": { servers: ["nodes.natter"], advertise: "nodes.natter" },
        "a load balancer without health checks": { servers: ["10.0.1.1"], advertise: "10.0.1.1" },
    })) {
        it(
            `with ${way}`,
            withClients(async (cluster, t) => {
                const daemon = await cluster.daemon({
                    lines: `${DNS}\n${advertise ? `client_advertise: "${advertise}"` : ""}`,
                });
                const nodes = [await addNode(cluster)];
                startLoadBalancer(t, nodes);
                await startProcess(t, file("reconnects"), [servers.join()]).logs(`connected ${BATCH}`);
                for (const library of [nats, modern, nats, modern])
                    await connectJavaScript(library.connect, { servers: [...servers] });
                nodes.push(await addNode(cluster));
                await daemon.post(`/nodes/${nodes[0].name}/drain`);
                await until(
                    async () => (await countClients(nodes[1])) === BATCH + 4,
                    "all clients have moved",
                    2 * TIMEOUT_MS,
                );
                const { connections } = await (await fetch(`http://${nodes[0].ip}:8222/connz?state=closed`)).json();
                assert.equal(connections.filter(({ lang }) => lang).length, BATCH + 4);
            }),
        );
    }
});

it(
    "nodes.natter and /connect list a drained node only if there is no other",
    withCluster(async (cluster) => {
        const daemon = await cluster.daemon({ lines: DNS });
        const [drained, other] = [await addNode(cluster), await addNode(cluster)];
        const listsOnly = ({ ip }) =>
            until(
                async () =>
                    String(await dns.resolve4("nodes.natter").catch(() => [])) === ip &&
                    String(JSON.parse((await daemon.get("/connect")).body).urls) === `nats://${ip}:4222`,
                `only ${ip} is listed`,
            );
        await daemon.post(`/nodes/${drained.name}/drain`);
        await listsOnly(other);
        await other.kill();
        await listsOnly(drained);
    }),
);

// Libraries verify "localhost" or an IP address in some cases, and the certificates of other tests contain both.
describe("with a certificate that names only nodes.natter", () => {
    const [cert, key] = [file("nodes.pem"), file("nodes.key")];
    const tls = `tls { cert_file: "${cert}", key_file: "${key}", timeout: 45 }`;
    const config = (ip) => `${tls}\nwebsocket { listen: "${ip}:8443", ${tls} }
        authorization { user: ann, password: secret, timeout: 45 }`;
    const url = "tls://ann:secret@nodes.natter:4222";
    const login = { user: "ann", pass: "secret", reconnectTimeWait: 200, maxReconnectAttempts: -1 };
    const overTcp = (library) => () =>
        connectJavaScript(library.connect, { ...login, servers: "nodes.natter", tls: { caFile: cert } });
    const overWebSocket = (connect) => () =>
        connectJavaScript(connect, { ...login, servers: "wss://nodes.natter:8443" });

    before(() => {
        execFileSync(
            "openssl",
            [
                "req",
                "-x509",
                "-newkey",
                "ec",
                "-pkeyopt",
                "ec_paramgen_curve:P-256",
                "-nodes",
                "-subj",
                "/CN=shop",
                "-addext",
                "subjectAltName=DNS:nodes.natter",
                "-out",
                cert,
                "-keyout",
                key,
            ],
            { stdio: "pipe" },
        );
        setDefaultCACertificates([fs.readFileSync(cert)]); // for WebSocket
    });

    for (const [library, start, count = 1] of [
        ["nats.go", (t) => startProcess(t, "env", [`SSL_CERT_FILE=${cert}`, file("reconnects"), url]), BATCH],
        ["nats.c", (t) => startProcess(t, programs.natter, ["sub", "a", "--tlsca", cert, "--server", url])],
        ["nats.js 2", overTcp(nats)],
        ["nats.js 3", overTcp(modern)],
        ["nats.js 3 over WebSocket", overWebSocket(require("@nats-io/nats-core").wsconnect)],
        ["nats.ws", overWebSocket(require("nats.ws").connect)],
    ]) {
        it(
            `${library} connects, and fails over to a node that joined later`,
            withClients(async (cluster, t) => {
                await cluster.daemon({ lines: DNS });
                const first = await addNode(cluster, { config });
                await start(t);
                await until(async () => (await countClients(first)) === count);
                const second = await addNode(cluster, { config });
                await first.kill();
                await until(async () => (await countClients(second)) === count);
            }),
        );
    }
});
