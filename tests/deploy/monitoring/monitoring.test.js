"use strict";
// A real Prometheus scrapes real nodes and lookup daemons. Every metric of the alerts and of the dashboard must exist,
// and each alert must fire when its cause is produced. timing.yaml tests how long alerts wait.

const { after, before, describe, it } = require("node:test");
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const fs = require("node:fs");
const http = require("node:http");
const net = require("node:net");
const path = require("node:path");
const { Cluster, connectLine, freePort, joinRaw, makeKeys, natsClient, until } = require("../../support/harness");
const { Operator } = require("../../support/js/operator");
const { Prometheus, deploy, panelQueries } = require("./prometheus.js");

const read = (file) => fs.readFileSync(file, "utf8");
const alerts = read(path.join(deploy, "alerts.yaml"));
const dashboard = JSON.parse(read(path.join(deploy, "dashboard.json")));

// --- raw clients ---

// Connects to a node and sends <lines>. Resolves when the node has processed them. The client then reads no more if
// <isStopped>.
async function client(port, lines, isStopped = false) {
    const socket = await joinRaw(port, {}, lines, { answersPings: false, keepsText: false });
    return isStopped ? socket.pause() : socket;
}

const message = (subject, bytes) => `PUB ${subject} ${bytes}\r\n${"x".repeat(bytes)}\r\n`;

// --- the cast ---

describe("monitoring", { timeout: 280_000 }, () => {
    const cluster = new Cluster();
    const targets = {}; // for Prometheus: { name: port }
    const nodes = {};
    let daemon, lonely, prometheus, operator, resolver;

    // Starts a node with a monitoring port and a configuration file.
    async function addNode(name, config, options) {
        const port = (targets[name] = await freePort());
        nodes[name] = await cluster.node({ name, args: ["-m", port], config, ...options });
    }

    const page = async (name) => (await fetch(`http://127.0.0.1:${targets[name]}/metrics`)).text();

    async function metric(name, metric) {
        return Number(new RegExp(`^natter_${metric}(?:\\{.*\\})? (.*)$`, "m").exec(await page(name))?.[1]);
    }

    before(async () => {
        daemon = await cluster.daemon();
        lonely = await cluster.daemon();
        const known = { daemons: [daemon] };
        targets.daemon = daemon.httpPort;
        targets.lonely = lonely.httpPort;
        const keys = path.join(daemon.folder, "keys");
        makeKeys(keys);

        await addNode("a", "max_memory: 10gb", known);
        await addNode("b", "debug: false", known);
        await addNode("killed", "debug: false", known);
        // these two know each other, but their passwords differ
        await addNode("left", "cluster { authorization { user: u, password: left } }", { ...known, cluster: "split" });
        await addNode("right", "cluster { authorization { user: u, password: right } }", {
            ...known,
            cluster: "split",
        });
        await addNode("sender", "cluster { max_pending: 1mb }", { ...known, cluster: "slow" });
        await addNode("stopped", "debug: false", { ...known, cluster: "slow" });
        await addNode("small", 'max_memory: 64mb, max_pending: 1gb, write_deadline: "5m"', { daemons: [] });
        await addNode("tiny", "max_memory: 16mb", { daemons: [] });
        await addNode("impatient", "max_pending: 1mb", { daemons: [] });
        const full = await cluster.daemon({ lines: "max_subjects: 100" });
        targets.full = full.httpPort;
        await addNode("idle", "work_queues: [ { subject: jobs, group: workers, max_wait: 10m } ]", { daemons: [] });
        (await client(nodes.idle.port, message("jobs", 1))).destroy(); // it waits during the other tests
        await addNode("store", "max_payload: 2000, last_value: { subject: price, max_bytes: 500 }", { daemons: [] });
        (await client(nodes.store.port, message("price", 1))).destroy();
        await addNode(
            "keyless",
            'authorization { tokens: [ { issuer: shop, audience: natter, jwks_url: "http://127.0.0.1:1/keys", permissions { subscribe: news } } ] }',
            { daemons: [] },
        );
        operator = await Operator.create();
        resolver = http
            .createServer((_, response) => response.setHeader("connection", "close").end(operator.system.jwt))
            .unref();
        await new Promise((resolve) => resolver.listen(0, "127.0.0.1", resolve));
        await addNode(
            "resolver",
            operator.config({ resolver: `URL(http://127.0.0.1:${resolver.address().port}/)`, preload: [] }),
            { daemons: [] },
        );
        for (const [name, separator] of [
            ["dot", "."],
            ["colon", ":"],
        ])
            await addNode(name, `redis { host: 127.0.0.1, port: -1, separator: "${separator}" }`, {
                ...known,
                cluster: "redis",
            });
        await addNode("crowded", "debug: false", { daemons: [full], cluster: "crowded" });
        const leafPort = await freePort();
        await addNode("hub", `leafnodes { listen: "127.0.0.1:${leafPort}" }`, { daemons: [], cluster: "hub" });
        await addNode(
            "leaf",
            `leafnodes { remotes: [ { url: "nats-leaf://127.0.0.1:${leafPort}" }, { url: "nats-leaf://127.0.0.1:1" } ] }`,
            { daemons: [] },
        );
        await addNode("secure", `tls { cert_file: "${keys}/server.pem", key_file: "${keys}/server.key" }`, {
            daemons: [],
        });
        nodes.secure.keys = keys;
        prometheus = await Prometheus.start(cluster, targets);
        await until(
            async () => (await prometheus.query("up == 1")).length === Object.keys(targets).length,
            "all targets are up",
        );
    });

    after(() => cluster.end());

    // --- metrics ---

    it("promtool accepts the metrics", async () => {
        for (const name of ["a", "secure", "idle", "daemon"]) {
            const { status, stdout, stderr } = spawnSync("promtool", ["check", "metrics"], {
                input: await page(name),
                encoding: "utf8",
            });
            assert.deepEqual([status, stdout, stderr], [0, "", ""], name);
        }
    });

    it("every metric in an alert or in the dashboard exists", async () => {
        const names = new Set(
            [...alerts.matchAll(/\bnatter_\w+/g), ...JSON.stringify(dashboard).matchAll(/\bnatter_\w+/g)].flat(),
        );
        const known = await prometheus.get("metadata");
        assert.ok(names.size > 20);
        assert.deepEqual(
            [...names].filter((name) => !(name in known)),
            [],
        );
    });

    it("the docs describe every metric", async () => {
        const docs = read(path.resolve(__dirname, "../../../docs/reference/monitoring.md"));
        const isDescribed = (name) => docs.includes(name) || docs.includes(name.replace("natter_lookupd_", "natter_"));
        const names = Object.keys(await prometheus.get("metadata")).filter((name) => /^natter_(?!node_)/.test(name));
        assert.ok(names.length > 40);
        assert.deepEqual(
            names.filter((name) => !isDescribed(name)),
            [],
        );
    });

    it("each panel of the dashboard shows something", async () => {
        const subscriber = await client(
            nodes.a.port,
            "SUB crowd 1\r\nSUB $SRV.*.stock.1 2\r\nSUB $SRV.PING.stock.1 3\r\n",
        );
        const publisher = await client(nodes.a.port, message("crowd", 100));
        const stranger = net.connect(nodes.a.port, "127.0.0.1", () => stranger.end("what?\r\n")).on("error", () => {});
        for (const { title, expr } of panelQueries())
            await until(async () => (await prometheus.query(expr)).length > 0, `"${title}" has data: ${expr}`);
        assert.ok(panelQueries().length > 30);
        subscriber.destroy();
        publisher.destroy();
    });

    it("nothing fires without a cause", async () => {
        const isHealthy = (alert) =>
            / (a|b|killed|sender|stopped|small|tiny|impatient|daemon|lonely)$/.test(alert) &&
            alert !== "NatterNoNodeForClients lonely";
        assert.deepEqual((await prometheus.firing()).filter(isHealthy), []);
    });

    // --- causes ---

    it("NatterNodeDown and NatterNodeLost: a node is killed", async () => {
        await nodes.killed.kill();
        await prometheus.fires("NatterNodeDown killed");
        await prometheus.fires("NatterNodeLost killed");
    });

    it("NatterNodeCrashed: the killed node starts again", async () => {
        await cluster.node({ name: "killed", daemons: [daemon] });
        await prometheus.fires("NatterNodeCrashed killed");
    });

    it("NatterServiceDown: the only instance does not answer", async () => {
        const instance = await client(nodes.a.port, "SUB $SRV.*.billing.1 2\r\nSUB $SRV.PING.billing.1 1\r\n");
        await until(
            async () =>
                (await prometheus.query('ALERTS{alertname="NatterServiceDown",alertstate="firing",service="billing"}'))
                    .length > 0,
            "NatterServiceDown fires",
        );
        instance.destroy();
    });

    it("NatterNodeNotReady: a node drains", async () => {
        const remaining = await client(nodes.b.port, ""); // the node waits for it
        nodes.b.signal("SIGUSR2");
        await prometheus.fires("NatterNodeNotReady b");
        await nodes.b.kill();
        remaining.destroy();
    });

    it("NatterSlowConsumers: a subscriber does not read", async () => {
        const subscriber = await client(nodes.impatient.port, "SUB news 1\r\n", true);
        const publisher = await client(nodes.impatient.port, "");
        await until(async () => {
            publisher.write(message("news", 500_000));
            return (await metric("impatient", "slow_consumers_total")) > 0;
        }, "the node disconnects the subscriber");
        await prometheus.fires("NatterSlowConsumers impatient");
        subscriber.destroy();
        publisher.destroy();
    });

    // One message at a time, because the node closes the subscriber at 85%.
    it("NatterMemoryNearlyUsedUp: messages wait for a subscriber", async () => {
        const subscriber = await client(nodes.small.port, "SUB news 1\r\n", true);
        const publisher = await client(nodes.small.port, "");
        await until(async () => {
            if ((await metric("small", "memory_used_bytes")) > 0.82 * (await metric("small", "memory_limit_bytes")))
                return true;
            publisher.write(`${message("news", 500_000)}PING\r\n`);
            await new Promise((resolve) => publisher.once("data", resolve));
            return false;
        }, "the memory is nearly used up");
        await prometheus.fires("NatterMemoryNearlyUsedUp small");
        subscriber.destroy();
        publisher.destroy();
    });

    it("NatterNodeFull: clients and their subscriptions fill a node", async () => {
        const sockets = [];
        while ((await metric("tiny", "memory_full")) === 0) {
            sockets.push(
                net
                    .connect(nodes.tiny.port, "127.0.0.1")
                    .on("error", () => {})
                    .resume(),
            );
            sockets
                .at(-1)
                .write(Array.from({ length: 500 }, (_, i) => `SUB news.${sockets.length}.${i} ${i}\r\n`).join(""));
        }
        await prometheus.fires("NatterNodeFull tiny");
        for (const socket of sockets) socket.destroy();
    });

    it("NatterMessagesLost: another node is stopped", async () => {
        const subscriber = await client(nodes.stopped.port, "SUB news 1\r\n");
        const publisher = await client(nodes.sender.port, "");
        await until(
            async () => (await daemon.nodes()).length > 0 && (await metric("sender", "routes")) === 1,
            "there is a route",
        );
        nodes.stopped.signal("SIGSTOP");
        await until(async () => {
            publisher.write(message("news", 500_000));
            return (await metric("sender", 'messages_lost_total{reason="route_full"}')) > 0;
        }, "the node drops messages");
        nodes.stopped.signal("SIGCONT");
        await prometheus.fires("NatterMessagesLost sender");
        subscriber.destroy();
        publisher.destroy();
    });

    it("NatterRouteMissing: two nodes have different passwords", async () => {
        await prometheus.fires("NatterRouteMissing left");
        await prometheus.fires("NatterRouteMissing right");
    });

    it("NatterLeafNodeDown: there is no hub", () => prometheus.fires("NatterLeafNodeDown leaf"));

    it("NatterCertificateExpires and NatterCertificateRefused: a certificate for a day, then an invalid one", async () => {
        await prometheus.fires("NatterCertificateExpires secure");
        fs.writeFileSync(path.join(nodes.secure.keys, "server.pem"), "no certificate");
        await prometheus.fires("NatterCertificateRefused secure");
    });

    it("NatterReloadRefused: a configuration file is invalid", async () => {
        fs.writeFileSync(nodes.a.config, "max_payload: lots");
        fs.writeFileSync(daemon.config, "http { port: many }");
        nodes.a.signal("SIGHUP");
        daemon.signal("SIGHUP");
        await prometheus.fires("NatterReloadRefused a");
        await prometheus.fires("NatterReloadRefused daemon");
    });

    it("NatterLookupdFull: a node has more subjects than the daemon keeps", async () => {
        const subscriber = await client(
            nodes.crowded.port,
            Array.from({ length: 200 }, (_, i) => `SUB s${i} ${i}\r\n`).join(""),
        );
        await prometheus.fires("NatterLookupdFull full");
        subscriber.destroy();
    });

    it("NatterNoNodeForClients and NatterLookupdDown: a daemon has no nodes, then it is killed", async () => {
        await prometheus.fires("NatterNoNodeForClients lonely");
        await lonely.kill();
        await prometheus.fires("NatterLookupdDown lonely");
    });

    it("NatterJobsWait: a queue has no workers", () =>
        until(
            async () =>
                (await prometheus.query('ALERTS{alertname="NatterJobsWait",alertstate="firing",subject="jobs"}'))
                    .length > 0,
            "NatterJobsWait fires",
        ));

    it("NatterNoKeys: the address of the keys does not answer", () => prometheus.fires("NatterNoKeys keyless"));

    it("NatterProtocolFails: two nodes have different separators", () => prometheus.fires("NatterProtocolFails colon"));

    it("NatterValuesNotStored and NatterClientsCutOff: messages are too large", async () => {
        (await client(nodes.store.port, message("price", 1000))).destroy();
        await until(async () => {
            (await client(nodes.store.port, "")).end(message("price", 3000));
            return (
                (await prometheus.query('ALERTS{alertname="NatterClientsCutOff",alertstate="firing",protocol="nats"}'))
                    .length > 0
            );
        }, "NatterClientsCutOff fires");
        await prometheus.fires("NatterValuesNotStored store");
    });

    it("NatterAccountsFail and NatterLoginsAtRisk: the resolver does not answer", async () => {
        const { jwt } = await (await operator.account("shop")).user("ann", { bearer_token: true });
        resolver.removeAllListeners("request").on("request", (_, response) => response.writeHead(503).end());
        natsClient(nodes.resolver.port).say(connectLine({ jwt }));
        await prometheus.fires("NatterAccountsFail resolver");
        await prometheus.fires("NatterLoginsAtRisk resolver");
    });

    it("each alert has fired, and has a section in the docs", async () => {
        const fired = new Set(
            (await prometheus.query('count by (alertname) (max_over_time(ALERTS{alertstate="firing"}[1h]))')).map(
                ({ metric }) => metric.alertname,
            ),
        );
        const headings = read(path.resolve(__dirname, "../../../docs/reference/alerts.md"))
            .match(/^## \w+$/gm)
            .map((line) => line.slice(3));
        const names = [...alerts.matchAll(/- alert: (\w+)/g)].map(([, name]) => name);
        const runbooks = [...alerts.matchAll(/runbook: (\S+)/g)].map(([, runbook]) => runbook);
        assert.deepEqual(
            names.filter((name) => !fired.has(name)),
            [],
        );
        assert.deepEqual(
            names.filter((name) => !headings.includes(name)),
            [],
        );
        assert.deepEqual(
            runbooks,
            names.map((name) => `docs/reference/alerts.md#${name.toLowerCase()}`),
        );
    });
});
