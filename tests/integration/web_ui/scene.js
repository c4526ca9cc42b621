"use strict";
// scene: a cluster with something to see: nodes in zones, clients that publish and subscribe, services, and leaf nodes.
//
//     const scene = await startScene(cluster);       // a Cluster of tests/support/harness
//     ...
//     await scene.end();                             // ends the clients; the cluster ends its own processes
//
// `run scene.js` starts one, prints the address of the web UI, and keeps it running until Ctrl-C.

const { once } = require("node:events");
const { Worker, isMainThread, parentPort, workerData } = require("node:worker_threads");
const { connect } = require("nats");
const { Cluster, freePort, until } = require("../../support/harness");

const TICK_MS = 50;
const REGIONS = ["eu", "us", "asia"];
const STEPS = ["created", "paid", "packed", "sent"];

// Each client's part in the scene, and how many there are.
const CAST = [
    [
        "shop",
        6,
        (client) =>
            publishSteadily(client, 12, (i) => [
                `orders.${REGIONS[i % 3]}.${STEPS[i % 4]}`,
                JSON.stringify({ order: i, total: (i % 90) + 10 }),
            ]),
    ],
    [
        "sensor",
        9,
        (client, n) =>
            publishSteadily(client, 40, () => [
                `sensors.hall-${(n % 3) + 1}.temperature`,
                (20 + Math.random() * 3).toFixed(2),
            ]),
    ],
    ["invoices", 3, (client) => client.subscribe("orders.*.paid", { queue: "invoices", callback: () => {} })],
    [
        "warehouse",
        4,
        (client, n) => client.subscribe(`orders.${REGIONS[n % 3]}.>`, { queue: "warehouse", callback: () => {} }),
    ],
    [
        "dashboard",
        5,
        (client, n) => {
            client.subscribe("sensors.>", { callback: () => {} });
            client.subscribe(`alerts.hall-${(n % 3) + 1}`, { callback: () => {} });
        },
    ],
    [
        "stock",
        2,
        (client, n) =>
            serve(client, "stock", "1.4.0", ["reserve", "level"], {
                address: `10.0.4.${n + 11}`,
                port: "8080",
                tags: n === 0 ? "primary,eu" : "eu",
            }),
    ],
    ["prices", 1, (client) => serve(client, "prices", "0.9.2", ["quote"])],
    ["reports", 1, pretendToServe],
    ["web", 3, (client) => askSteadily(client, ["stock.reserve", "stock.level", "prices.quote"])],
];

// Tests need little traffic, at a constant rate. Pictures look better with more, in waves.
const volume = () => (workerData.isLively ? 1 + 0.5 * Math.sin(Date.now() / 20_000) : 0.1);

// A timer that is late catches up.
function publishSteadily(client, count, messageOf) {
    let [sent, due, last] = [0, 0, Date.now()];
    setInterval(() => {
        const now = Date.now();
        due += (count * volume() * (now - last)) / TICK_MS;
        last = now;
        while (sent < due && !client.isClosed()) client.publish(...messageOf(sent++));
    }, TICK_MS);
}

function askSteadily(client, subjects) {
    let asked = 0;
    setInterval(() => {
        if (!client.isClosed())
            client.request(subjects[asked++ % subjects.length], "{}", { timeout: 2000 }).catch(() => {});
    }, TICK_MS);
}

async function serve(client, name, version, endpoints, metadata) {
    const service = await client.services.add({
        name,
        version,
        metadata,
        description: `answers requests about ${name}`,
    });
    for (const endpoint of endpoints) {
        let served = 0;
        service.addGroup(name).addEndpoint(endpoint, (error, message) => {
            if (++served % 500 === 0) throw new Error("out of stock"); // the library answers and counts it
            message.respond("{}");
        });
    }
}

// A service that hangs: it is subscribed like one, and does not answer.
function pretendToServe(client, n) {
    for (const verb of ["PING", "INFO", "STATS"])
        for (const subject of [`$SRV.${verb}`, `$SRV.${verb}.reports`, `$SRV.${verb}.reports.HANGS${n}`])
            client.subscribe(subject, { callback: () => {} });
}

// Runs in a thread of its own. On a busy machine, the clients would otherwise leave no time to drive the browser.
async function startClients({ urls, leafNodes }) {
    const connectTo = (servers, name) => connect({ servers, name, maxReconnectAttempts: -1, reconnectTimeWait: 100 });
    for (const [i, { url, name }] of leafNodes.entries())
        publishSteadily(await connectTo(url, `machine-${i}`), 5 - 3 * i, () => [`sensors.${name}.speed`, "1200"]);
    let connected = leafNodes.length;
    for (const [role, count, act] of CAST)
        for (let n = 0; n < count; n++)
            await act(await connectTo(urls[connected++ % urls.length], `${role}-${n + 1}`), n);
    parentPort.postMessage("ready");
}

// Two workshops with a node each.
async function startLeafNodes(cluster, port) {
    const config = `leafnodes { reconnect: "100ms", remotes: [{ url: "nats-leaf://127.0.0.1:${port}" }] }`;
    const nodes = await Promise.all(
        ["workshop-ulm", "workshop-bern"].map((name) => cluster.node({ name, cluster: name, daemons: [], config })),
    );
    return nodes.map(({ url, name }) => ({ url, name }));
}

async function startScene(
    cluster,
    { zones = ["eu-1", "eu-1", "eu-2", "eu-2", "us-1"], config = "", isLively = false } = {},
) {
    const daemon = cluster.daemons[0] ?? (await cluster.daemon());
    const leafPort = await freePort();
    const httpPorts = await Promise.all(zones.map(freePort));
    const nodes = await Promise.all(
        zones.map((zone, i) =>
            cluster.node({
                name: `${zone}-${"abcdefgh"[i % 8]}`,
                zone,
                args: ["-m", String(httpPorts[i])],
                config: i === 0 ? `${config}\nleafnodes { listen: "127.0.0.1:${leafPort}" }` : config,
            }),
        ),
    );
    nodes.forEach((node, i) => {
        node.monitor = async (path) => (await fetch(`http://127.0.0.1:${httpPorts[i]}${path}`)).json();
    });
    await until(async () => (await daemon.nodes()).length === nodes.length, "all nodes register");
    const leafNodes = await startLeafNodes(cluster, leafPort);
    const clients = new Worker(__filename, { workerData: { urls: nodes.map(({ url }) => url), leafNodes, isLively } });
    await once(clients, "message");
    return { daemon, nodes, end: () => clients.terminate() };
}

module.exports = { startScene };

if (!isMainThread) {
    startClients(workerData);
} else if (require.main === module) {
    (async () => {
        const cluster = new Cluster();
        const scene = await startScene(cluster, { isLively: true });
        console.log(`${scene.daemon.url}/ui/`);
        process.once("SIGINT", async () => {
            await scene.end();
            await cluster.end();
        });
    })();
}
