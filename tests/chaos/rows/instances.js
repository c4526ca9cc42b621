"use strict";
// instances: pods with `natter register` and nats.js, found through CoreDNS, HAProxy (over UDP) and Traefik.
// Ports tell the instances apart.
//
// The service `web` has instances at all nodes. Each of three databases has one instance. So has `web_primary`,
// whose check begins to fail during the event.

const { Resolver, lookup } = require("node:dns/promises");
const { once } = require("node:events");
const http = require("node:http");
const { Svcm } = require("@nats-io/services");
const { pause, spawnChild, until } = require("../../support/harness");
const { REQUEST_TIMEOUT_MS, connectNats, several } = require("../clients.js");
const { ANY_NODE, CHECK_MS, COLUMNS } = require("../promises.js");

const CLOSED_PORT = 1;
const GOODBYE_MS = 5000; // less than what remains of a lease
const [STALL_MS, SILENT_MS] = [1500, 8000];
const DEMOTION_AFTER_MS = 1000;
const BALANCER_MS = 8000; // a load balancer follows the daemons within this time

let lastPort; // no port is used twice, not even by columns that run side by side in one Kubernetes

async function openPort() {
    const port = ++lastPort;
    const server = http
        .createServer(({ url }, response) => {
            response
                .writeHead(url === "/health" && server.isDemoted ? 500 : 200, { connection: "close" })
                .end(`${port}`);
        })
        .listen(port);
    await once(server, "listening");
    return { port, server };
}

// Each instance of `web` has its own address, as pods do. HAProxy would lose all servers for a second whenever the
// daemons of a partition name different ports of a single address.
const addressOf = (port) => `127.1.${port >> 8}.${port & 255}`;

const tagsOf = (name) => ["traefik.enable=true", `traefik.http.routers.${name}.rule=Path("/${name}")`];

function register(site, port, name = "web", pod = "web.front") {
    return spawnChild(
        "natter",
        [
            "register",
            name,
            "--port",
            port,
            "--check-http",
            `http://127.0.0.1:${port}/health`,
            "--check-timeout",
            "30s",
            ...(name === "web" ? ["--address", addressOf(port)] : []),
            ...tagsOf(name).flatMap((tag) => ["--tag", tag]),
            "--server",
            site.nats,
            "--token-file",
            `${site.tokens}/${pod}`,
        ],
        { stdio: "ignore" },
    );
}

// Returns the port of the instance that has answered.
async function request(balancerPort, name) {
    const response = await fetch(`http://127.0.0.1:${balancerPort}/${name}`, {
        signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
    });
    const text = await response.text();
    if (!response.ok) throw new Error(`${response.status} for ${name}`);
    return Number(text);
}

// Returns an instance when a daemon knows its node. <start> gets its port.
async function addInstance(site, name, start) {
    const { port, server } = await openPort();
    await start(port);
    const { node } = await until(
        async () =>
            (await (await fetch(`${site.api}/services/${name}`)).json()).instances.find(
                (instance) => instance.port === port,
            ),
        `${name} has an instance with the port ${port}`,
    );
    return { name, port, server, node: node.name };
}

module.exports = async (row, site) => {
    lastPort = 20_000 + 1000 * Object.values(COLUMNS).findIndex(({ title }) => title === row.column.title);
    const { blindDaemon, hiddenNode, listsNodes } = row.column;
    const sidecars = listsNodes ? { ...site, nats: site.nodeList } : site;
    const byName = { ...site, nats: site.allNodes ?? site.nats };
    const isPartition = blindDaemon && !hiddenNode;
    const newResolver = (options) => {
        const resolver = new Resolver(options);
        resolver.setServers([site.dns]);
        return resolver;
    };
    // CoreDNS waits 2 s for a daemon that misses nodes. After fast answers, this resolver gives up earlier.
    const shared = newResolver();
    const lookUp = async (name) =>
        (
            await (blindDaemon ? newResolver({ timeout: 5000, tries: 1 }) : shared).resolveSrv(`${name}.service.natter`)
        ).map(({ port }) => port);
    const addMicroService = async (port) =>
        new Svcm(await connectNats(row, site, "web.front")).add({
            name: "web",
            version: "1.0.0",
            metadata: { address: addressOf(port), port: `${port}`, tags: tagsOf("web").join() },
        });

    const healthy = await several(6, (i) =>
        addInstance(site, "web", i < 3 ? (port) => register(sidecars, port) : addMicroService),
    );
    const demoted = await several(3, () => addInstance(site, "web", (port) => register(sidecars, port)));
    const databases = await several(3, (i) =>
        addInstance(site, `web_db${i}`, (port) =>
            register(i === 0 ? byName : sidecars, port, `web_db${i}`, `web.db${i}`),
        ),
    );
    const primary = await addInstance(site, "web_primary", (port) =>
        register(sidecars, port, "web_primary", "web.primary"),
    );
    register(sidecars, CLOSED_PORT);
    // Without a node, no failure excuses a fault.
    if (listsNodes) for (const instance of [...healthy.slice(0, 3), ...databases, primary]) delete instance.node;
    await until(async () =>
        (
            await Promise.all(
                [...healthy, ...databases].map(async ({ name, port }) => (await lookUp(name)).includes(port)),
            )
        ).every(Boolean),
    );
    const balancers = Object.entries(site.balancers ?? {});
    for (const [title, port] of balancers)
        for (const { name } of [healthy[0], ...databases, primary])
            await until(() => request(port, name), `${title} has ${name}`);

    // From these times on, no answer may have the port. No failure excuses that.
    const failingFrom = new Map([[CLOSED_PORT, 0]]);
    const stoppedFrom = new Map();
    row.onEvent = async () => {
        await pause(DEMOTION_AFTER_MS);
        for (const { port, server } of [...demoted, primary]) {
            server.isDemoted = true;
            failingFrom.set(port, Date.now() + CHECK_MS + 1000);
        }
    };
    row.atEnd(() => {
        primary.server.isDemoted = false; // a service that is down would stay in /problems
        return [];
    });

    // An instance that stands still with the machine is rightly silent, until a daemon asks it again.
    const hasStalled = () => row.stalledMs(Date.now() - SILENT_MS) >= STALL_MS;

    let latest = [];
    row.repeat("lookups", { everyMs: 100, burst: 50 }, async () => {
        const at = Date.now();
        const ports = (latest = await lookUp("web"));
        // A daemon that is partitioned with its node serves what it sees: no instance from another node.
        const seen = new Set(healthy.filter(({ port }) => ports.includes(port)).map(({ node }) => node));
        const sideOf = (node) =>
            isPartition ? seen : node !== undefined && node === hiddenNode ? row.column.harms : [];
        for (const { port, node } of healthy)
            if (!ports.includes(port))
                row.fault("instances missing", `port ${port}`, {
                    at,
                    nodes: [node, ...sideOf(node)],
                    isExcused: hasStalled(),
                });
        if (ports.some((port) => at > failingFrom.get(port))) row.fault("failing instances served", `${ports}`, { at });
        if (ports.some((port) => at > stoppedFrom.get(port))) row.fault("stopped instances served", `${ports}`, { at });
    });

    for (const { name, port, node } of databases) {
        row.repeat("lookups of a database", { everyMs: 300 }, async () => {
            const ports = await lookUp(name).catch((error) => {
                const isDenied = ["ENOTFOUND", "ENODATA"].includes(error.code);
                throw Object.assign(error, {
                    nodes: [node],
                    isExcused: hasStalled(),
                    measure: isDenied ? "services denied" : undefined,
                });
            });
            if (ports.some((other) => other !== port)) row.fault("answers wrong", `${ports} for ${name}`);
        });
    }

    for (const [title, balancerPort] of balancers) {
        const isFrozen = title === "Traefik" && blindDaemon; // it keeps what it had, and so loses no service
        for (const { name, node } of [{ name: "web" }, ...databases, primary]) {
            row.repeat(`requests through ${title}`, { everyMs: name === "web" ? 200 : 500 }, async () => {
                const at = Date.now();
                const port = await request(balancerPort, name).catch((error) => {
                    if (name === primary.name && primary.server.isDemoted) return undefined;
                    throw Object.assign(error, { nodes: isFrozen ? [] : [node], isExcused: hasStalled() });
                });
                // Without a failure, the daemons know of a failed check at once.
                const dueAt = failingFrom.get(port) - (row.column.harms ? 0 : CHECK_MS) || stoppedFrom.get(port);
                if (at > dueAt + BALANCER_MS + row.stalledMs(dueAt))
                    row.fault(`instances kept by ${title}`, `port ${port} of ${name}`, { at, isExcused: isFrozen });
            });
        }
    }

    row.repeat("lookups through glibc", { everyMs: 500 }, () => lookup("web.service.natter"));

    row.repeat("deployments", { everyMs: 2000 }, async () => {
        const { port } = await openPort();
        const instance = register(sidecars, port);
        instance.once("exit", () =>
            stoppedFrom.set(port, Date.now() + (row.column.harms ? CHECK_MS + 1000 : GOODBYE_MS)),
        );
        await until(() => row.isStopped || latest.includes(port), "a new instance is in DNS", REQUEST_TIMEOUT_MS)
            .catch((error) => {
                throw Object.assign(error, { nodes: listsNodes ? [] : [ANY_NODE] });
            })
            .finally(() => instance.kill());
    });
};
