"use strict";
// Prometheus and Traefik find services through the lookup daemon. Consul shows what its answers should look like.

const { describe, it } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const http = require("node:http");
const path = require("node:path");
const nats = require("nats");
const {
    TIMEOUT_MS,
    delayingProxy,
    freePort,
    newFolder,
    spawnChild,
    startProcess,
    until,
    withCluster,
} = require("../../support/harness");
const { dnsDaemon, records, register } = require("./dns.js");

// Starts a web server that answers with <text>, and registers it.
async function startWeb(t, node, text, metadata = {}, name = "web") {
    const server = http.createServer((request, response) => response.end(text));
    await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
    const connection = await nats.connect({ servers: node.url, reconnect: false });
    await connection.services.add({
        name,
        version: "1.0.0",
        metadata: { port: String(server.address().port), ...metadata },
    });
    t.after(() => {
        server.closeAllConnections();
        server.close();
        return connection.close();
    });
    return connection;
}

// Runs a program until the test ends. <makeArgs> gets a directory for its files.
const toolAt = (t, program, port, makeArgs) =>
    startProcess(t, program, makeArgs(newFolder()), { ports: [port] }).isUp();

function get(port, target, headers = {}) {
    return new Promise((resolve, reject) => {
        http.get(
            { host: "127.0.0.1", port, path: target, headers, agent: false, signal: AbortSignal.timeout(TIMEOUT_MS) },
            (response) => {
                let body = "";
                response.on("data", (data) => {
                    body += data;
                });
                response.once("end", () => resolve({ status: response.statusCode, headers: response.headers, body }));
            },
        ).once("error", reject);
    });
}

const prometheusSample = (port, query) =>
    until(
        async () =>
            JSON.parse((await get(port, `/api/v1/query?query=${encodeURIComponent(query)}`)).body).data.result[0],
        query,
    );

async function checkTraefik(cluster, t, option) {
    const token = "sesame-sesame-sesame";
    const daemon = await cluster.daemon({ http: `users: [ { user: proxy, token: ${token}, role: viewer } ]` });
    const node = await cluster.node();
    const port = await freePort();
    const tags = "traefik.enable=true,traefik.http.routers.web.rule=Path(`/shop`)";
    await startWeb(t, node, "first", { tags });
    await startWeb(t, node, "hidden");
    const index = () =>
        until(async () =>
            Number(
                (await get(daemon.httpPort, "/v1/health/state/any", { "X-Consul-Token": token })).headers[
                    "x-consul-index"
                ],
            ),
        );
    await index(); // after an error, Traefik waits for seconds
    await toolAt(t, "traefik", port, () => [
        "--global.checknewversion=false",
        `--entrypoints.web.address=127.0.0.1:${port}`,
        "--providers.providersthrottleduration=10ms",
        `--providers.consulcatalog.endpoint.address=127.0.0.1:${daemon.httpPort}`,
        `--providers.consulcatalog.endpoint.token=${token}`,
        "--providers.consulcatalog.endpoint.datacenter=dc1",
        "--providers.consulcatalog.exposedbydefault=false",
        "--providers.consulcatalog.stale=true",
        ...option,
    ]);
    const reaches = (...expected) =>
        until(async () => {
            const texts = new Set();
            for (let i = 0; i < 6; i++) texts.add((await get(port, "/shop")).body);
            return [...texts].sort().join() === expected.join();
        }, `Traefik reaches ${expected}`);

    // The index returns to its first value, so one of the two changes makes it fall.
    await reaches("first");
    const second = await startWeb(t, node, "second", { tags });
    await reaches("first", "second");
    await second.close(); // its web server still runs
    await reaches("first");
}

const readSource = (file) => fs.readFileSync(path.join(__dirname, "../../..", file), "utf8");
const manual = readSource("docs/guides/service-discovery.md") + readSource("docs/reference/discovery.md");
const guideExample = (start) => manual.match(new RegExp(`^${start}.*?(?=^\`\`\`)`, "ms"))[0];

// Starts a node, two daemons, and a load balancer for them. One daemon is 5 ms away from the node. The load balancer
// makes the worst choice: blocking queries go to the daemon that is ahead, and all others to the one that is behind.
async function startUnequalDaemons(cluster, t) {
    const [ahead, behind] = [await cluster.daemon(), await cluster.daemon()];
    const link = await delayingProxy(behind.routePort, 5);
    const node = await cluster.node({ daemons: [ahead, { routePort: link.address().port }] });
    const balancer = http.createServer(({ url }, response) => {
        http.get((url.includes("index=") ? ahead : behind).url + url, (answer) =>
            answer.pipe(response.writeHead(answer.statusCode, answer.headers)),
        ).on("error", () => response.destroy());
    });
    await new Promise((resolve) => balancer.listen(0, "127.0.0.1", resolve));
    t.after(() => {
        balancer.closeAllConnections();
        balancer.close();
    });
    for (const daemon of [ahead, behind]) await until(() => daemon.json("/v1/catalog/services"));
    return { node, address: `127.0.0.1:${balancer.address().port}` };
}

// The names and types of all members. Consul has more in the objects that are named here.
function shape(value) {
    const open = /TaggedAddresses$|^NodeMeta$|Proxy$/;
    if (Array.isArray(value)) return value.slice(-1).map(shape);
    if (typeof value !== "object") return typeof value;
    return Object.fromEntries(
        Object.entries(value).map(([name, member]) => [
            name,
            open.test(name) || (name === "Meta" && "Datacenter" in value) ? typeof member : shape(member),
        ]),
    );
}

describe("other programs", { concurrency: true }, () => {
    it(
        "Prometheus scrapes instances and nodes",
        withCluster(async (cluster, t) => {
            const daemon = await cluster.daemon();
            const [port, monitoring] = [await freePort(), await freePort()];
            const node = await cluster.node({ name: "a", args: ["-m", String(monitoring)] });
            await startWeb(t, node, "orders_total 7\n", { tags: "metrics", 'the "team"': 'a "b"' });
            await until(async () => (await daemon.json("/prometheus/services?tag=metrics")).length === 1);
            await toolAt(t, "prometheus", port, (folder) => {
                const job = (name, target, source, label) => ({
                    job_name: name,
                    http_sd_configs: [{ url: daemon.url + target, refresh_interval: "1s" }],
                    relabel_configs: [{ source_labels: [source], target_label: label }],
                });
                fs.writeFileSync(
                    path.join(folder, "config.yml"),
                    JSON.stringify({
                        global: { scrape_interval: "1s" },
                        scrape_configs: [
                            job(
                                "services",
                                "/prometheus/services?tag=metrics",
                                "__meta_natter_metadata_the__team_",
                                "team",
                            ),
                            {
                                job_name: "consul",
                                consul_sd_configs: [{ server: `127.0.0.1:${daemon.httpPort}`, tags: ["metrics"] }],
                            },
                            job("nodes", `/prometheus/nodes?port=${monitoring}`, "__meta_natter_node", "node"),
                        ],
                    }),
                );
                return [
                    `--config.file=${folder}/config.yml`,
                    `--storage.tsdb.path=${folder}/data`,
                    `--web.listen-address=127.0.0.1:${port}`,
                ];
            });
            const sample = (query) => prometheusSample(port, query);
            const orders = await sample('orders_total{job="services"}');
            await sample('orders_total{job="consul"}');
            assert.deepEqual([orders.value[1], orders.metric.team], ["7", 'a "b"']);
            assert.equal((await sample('up{job="nodes"} == 1')).metric.node, "a");
        }),
    );

    it(
        "Traefik follows the instances by asking again and again",
        withCluster((cluster, t) => checkTraefik(cluster, t, ["--providers.consulcatalog.refreshinterval=200ms"])),
    );

    it(
        "Traefik follows the instances with blocking requests",
        withCluster((cluster, t) =>
            checkTraefik(cluster, t, [
                "--providers.consulcatalog.watch=true",
                "--providers.consulcatalog.refreshinterval=1h",
            ]),
        ),
    );

    it(
        "Traefik keeps a service behind a broken link, and follows the other services",
        withCluster(async (cluster, t) => {
            const daemon = await cluster.daemon();
            const link = await delayingProxy(daemon.routePort, 0);
            const sockets = [];
            link.on("connection", (socket) => sockets.push(socket));
            const [near] = [await cluster.node(), await cluster.node()];
            const far = await cluster.node({ daemons: [{ routePort: link.address().port }] });
            await cluster.isMeshed();
            const tags = (name) => `traefik.enable=true,traefik.http.routers.${name}.rule=Path(\`/${name}\`)`;
            await startWeb(t, far, "far", { tags: tags("far") }, "far");
            await until(async () => (await daemon.json("/v1/health/service/far?passing")).length === 1);
            const port = await freePort();
            await toolAt(t, "traefik", port, () => [
                "--global.checknewversion=false",
                `--entrypoints.web.address=127.0.0.1:${port}`,
                "--providers.providersthrottleduration=10ms",
                `--providers.consulcatalog.endpoint.address=127.0.0.1:${daemon.httpPort}`,
                "--providers.consulcatalog.exposedbydefault=false",
                "--providers.consulcatalog.refreshinterval=200ms",
            ]);
            const serves = async (name) => (await get(port, `/${name}`)).body === name;
            await until(() => serves("far"), "Traefik has the first route");

            link.close();
            for (const socket of sockets) socket.destroy();
            await until(async () => (await daemon.get("/v1/health/service/far?passing")).status === 503);
            await startWeb(t, near, "near", { tags: tags("near") }, "near");
            await until(() => serves("near"), "Traefik has the new route");
            assert.ok(await serves("far"));
        }),
    );

    it(
        "Traefik, as in the guide, follows 200 changes although one daemon is behind",
        withCluster(async (cluster, t) => {
            const { node, address } = await startUnequalDaemons(cluster, t);
            const port = await freePort();
            await toolAt(t, "traefik", port, (folder) => {
                fs.writeFileSync(
                    path.join(folder, "config.yml"),
                    [
                        guideExample("providers:").replace("lookupd:4161", address),
                        "  providersThrottleDuration: 10ms",
                        "global: { checkNewVersion: false }",
                        "api: { insecure: true }",
                        `entryPoints: { traefik: { address: "127.0.0.1:${port}" } }`,
                    ].join("\n"),
                );
                return [`--configfile=${folder}/config.yml`];
            });
            const servers = async () =>
                JSON.parse((await get(port, "/api/http/services")).body)
                    .flatMap((service) => service.loadBalancer?.servers ?? [])
                    .map(({ url }) => url)
                    .sort();
            const connection = await nats.connect({ servers: node.url, reconnect: false });
            t.after(() => connection.close());

            // Each round replaces the only instance of some services. Large rounds save time, but only small ones
            // reliably expose the race, because each further change makes Traefik read all services again.
            const instances = [];
            let lastPort = 1000;
            for (const count of [...Array(8).fill(1), 64, 64, 64]) {
                await Promise.all(
                    Array.from({ length: count }, async (_, i) => {
                        await instances[i]?.stop();
                        instances[i] = await connection.services.add({
                            name: `db${i}`,
                            version: "1.0.0",
                            metadata: { port: String(++lastPort), tags: "traefik.enable=true" },
                        });
                    }),
                );
                const expected = instances
                    .map((instance) => `http://127.0.0.1:${instance.info().metadata.port}`)
                    .sort();
                await until(
                    async () => (await servers()).join() === expected.join(),
                    `Traefik has change ${lastPort - 1000}`,
                );
            }
        }),
    );

    it(
        "Prometheus, as in the guide, fires NatterNodeLost for a killed node",
        withCluster(async (cluster, t) => {
            const daemons = [await cluster.daemon(), await cluster.daemon()];
            const [port, monitoring] = [await freePort(), await freePort()];
            const node = await cluster.node({ name: "a", args: ["-m", String(monitoring)] });
            await cluster.node({ name: "b" });
            for (const daemon of daemons)
                await until(async () => (await daemon.json("/prometheus/nodes")).length === 2);
            await toolAt(t, "prometheus", port, (folder) => {
                const config = guideExample("scrape_configs:")
                    .replace("8222", monitoring)
                    .replace(
                        /(?:lookupd|10\.0\.0\.([12])):4161/g,
                        (_, number = 1) => `127.0.0.1:${daemons[number - 1].httpPort}`,
                    );
                fs.writeFileSync(
                    path.join(folder, "config.yml"),
                    `${config}global: { scrape_interval: 1s, evaluation_interval: 1s }`,
                );
                fs.writeFileSync(
                    path.join(folder, "alerts.yaml"),
                    readSource("deploy/monitoring/alerts.yaml")
                        .replace(/\bfor: \w+/g, "for: 1s")
                        .replaceAll(" | toTime", ""),
                ); // this Prometheus is too old for that template function
                return [
                    `--config.file=${folder}/config.yml`,
                    `--storage.tsdb.path=${folder}/data`,
                    `--web.listen-address=127.0.0.1:${port}`,
                ];
            });
            await prometheusSample(port, 'up{job="natter"} == 1');
            await node.kill();
            assert.equal(
                (await prometheusSample(port, 'ALERTS{alertname="NatterNodeLost",alertstate="firing"}')).metric.node,
                "a",
            );
        }),
    );

    it(
        "consul watch follows a service",
        withCluster(async (cluster, t) => {
            const token = "sesame-sesame-sesame";
            const daemon = await cluster.daemon({ http: `users: [ { user: watch, token: ${token}, role: viewer } ]` });
            const node = await cluster.node();
            await until(async () => (await get(daemon.httpPort, `/v1/catalog/services?token=${token}`)).status === 200);
            const watch = spawnChild(
                "consul",
                [
                    "watch",
                    `-http-addr=${daemon.url}`,
                    `-token=${token}`,
                    "-type=service",
                    "-service=web",
                    "-passingonly=true",
                    "cat",
                ],
                { stdio: ["ignore", "pipe", "inherit"] },
            );
            t.after(() => watch.kill());
            let text = "";
            watch.stdout.on("data", (data) => {
                text += data;
            });
            const web = await startWeb(t, node, "");
            await until(() => text.includes('"Service":"web"'));
            await web.close();
            await until(() => text.trim().endsWith("[]"));
        }),
    );

    it(
        "Consul answers in the same shape, and selects the same instances",
        withCluster(async (cluster, t) => {
            const daemon = await dnsDaemon(cluster, 'host: 127.0.0.1, accounts: ["$G"], domain: consul');
            const node = await cluster.node();
            await startWeb(t, node, "", { tags: "a" });
            const [port, serf, server, dns] = [await freePort(), await freePort(), await freePort(), await freePort()];
            await toolAt(t, "consul", port, () => [
                "agent",
                "-dev",
                "-bind",
                "127.0.0.1",
                "-hcl",
                "disable_update_check=true",
                "-hcl",
                `ports { http=${port} serf_lan=${serf} server=${server} dns=${dns} grpc=-1 serf_wan=-1 }`,
            ]);
            const body = JSON.stringify({
                Name: "web",
                Address: "127.0.0.1",
                Port: 80,
                Tags: ["a"],
                Meta: { port: "80", tags: "a" },
                Check: { TTL: "1h", Status: "passing" },
            });
            await until(
                async () =>
                    (await fetch(`http://127.0.0.1:${port}/v1/agent/service/register`, { method: "PUT", body })).ok,
            );
            const passing = "/v1/health/service/web?passing";
            await until(async () => JSON.parse((await get(port, passing)).body)[0].Checks.length === 2);
            await until(async () => (await daemon.json(passing)).length === 1);

            for (const target of [
                "/v1/catalog/services",
                "/v1/catalog/service/web",
                "/v1/catalog/service/web?tag=b",
                passing,
                "/v1/health/service/none",
                "/v1/health/state/any",
                "/v1/health/state/critical",
                "/v1/health/checks/web",
                "/v1/catalog/nodes",
            ]) {
                const [ours, theirs] = [await get(daemon.httpPort, target), await get(port, target)];
                const expected = JSON.parse(theirs.body);
                delete expected.consul;
                assert.equal(ours.status, theirs.status, target);
                assert.deepEqual(shape(JSON.parse(ours.body)), shape(expected), target);
                for (const name of ["content-type", "x-consul-knownleader", "x-consul-lastcontact"])
                    assert.equal(ours.headers[name], theirs.headers[name], name);
                assert.match(ours.headers["x-consul-index"], /^[1-9]\d*$/);
            }

            const long = "x".repeat(2000);
            for (const [Address, Tags] of [
                ["10.0.0.1", ["v1.2", "Blue", "a,b", long]],
                ["10.0.0.2", ["Blue", "ü =+&", "a"]],
            ]) {
                await register(t, node, "Odd_name-1", { address: Address, port: "80", tags: Tags.join("\n") });
                await fetch(`http://127.0.0.1:${port}/v1/agent/service/register`, {
                    method: "PUT",
                    body: JSON.stringify({ Name: "Odd_name-1", ID: Address, Address, Port: 80, Tags }),
                });
            }
            const select = async (at, target) => {
                const { status, body: text } = await get(at, target);
                return status === 200
                    ? JSON.parse(text)
                          .map((entry) => entry.Service?.Tags ?? entry)
                          .sort()
                    : status;
            };
            const odd = "/v1/health/service/odd_NAME-1?passing";
            for (const at of [port, daemon.httpPort]) await until(async () => (await select(at, odd)).length === 2);
            const filters = [
                "",
                "tag=blue",
                "tag=Blue&tag=a",
                "tag=a,b",
                "tag=b",
                `tag=${encodeURIComponent("ü =+&")}`,
                "dc=dc1",
                "dc=far",
            ];
            for (const target of [
                ...filters.map((filter) => `${odd}&${filter}`),
                "/v1/catalog/datacenters",
                "/v1/kv/a/b?recurse",
            ])
                assert.deepEqual(await select(daemon.httpPort, target), await select(port, target), target);
            for (const name of [
                "odd_name-1.service",
                "BLUE.odd_name-1.service",
                "v1.2.odd_name-1.service",
                "a.odd_name-1.service.dc1",
                "_odd_name-1._a.service",
                "b.odd_name-1.service",
                "odd_name-1.service.far",
            ])
                assert.deepEqual(
                    await records(daemon.dnsPort, `${name}.consul`),
                    await records(dns, `${name}.consul`),
                    name,
                );
        }),
    );
});
