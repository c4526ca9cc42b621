"use strict";
// `natter register --kubernetes` against a mock API server. tests/deploy/chart/syncer.test.js has a real one.

const { after, before, describe, it } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const net = require("node:net");
const { Cluster, file, freePort, programs, run, startProcess, until, withCluster } = require("../../support/harness");
const { ApiServer, certificate, service, slice } = require("./api_server.js");
const { dnsDaemon, records } = require("./dns.js");

// These would make the syncer look for the API server of the machine that runs the test.
delete process.env.KUBERNETES_SERVICE_HOST;
delete process.env.KUBERNETES_SERVICE_PORT;

const QUICK = ["--api-period", "1s"];
const unready = (address) => ({ addresses: [address], conditions: { ready: false } });

async function startApi(t, ...objects) {
    const api = await new ApiServer(t.name).start();
    t.after(() => api.stop());
    api.put(...objects);
    return api;
}

const startSyncer = (t, node, name, api, ...args) =>
    startProcess(t, programs.natter, ["register", name, "--kubernetes", "-s", node.url, ...api.args, ...args]);

const instances = async (daemon, name) => JSON.parse((await daemon.get(`/services/${name}`)).body).instances ?? [];
const summary = async (daemon, name) =>
    (await instances(daemon, name)).map(({ address, port, status }) => `${address} ${port} ${status}`).sort();

async function lists(daemon, name, ...expected) {
    await until(async () => {
        assert.deepEqual(await summary(daemon, name), expected);
        return true;
    }, `${name} has ${expected}`);
}

const problem = async (daemon, name) =>
    (await daemon.json("/problems")).problems.find(({ service }) => service === name)?.text;

const isOpen = (port) =>
    new Promise((resolve) => {
        const socket = net.connect(port, "127.0.0.1", () => resolve(Boolean(socket.destroy())));
        socket.on("error", () => resolve(false));
    });

// Returns a function that returns the types of all events about a service since now.
async function recordEvents(t, daemon, name) {
    const abort = new AbortController();
    const response = await fetch(`${daemon.url}/events`, { signal: abort.signal });
    let text = "";
    t.after(() => abort.abort());
    (async () => {
        for await (const data of response.body) text += Buffer.from(data);
    })().catch(() => {});
    return () =>
        [...text.matchAll(new RegExp(`event: (service.*)\ndata: .*"service":"${name}".*`, "g"))].map((m) => m[0]);
}

describe("the syncer", { concurrency: 6 }, () => {
    const cluster = new Cluster();
    let daemon, node, other;

    before(async () => {
        daemon = await dnsDaemon(cluster);
        [node, other] = await Promise.all(["a", "b"].map((zone) => cluster.node({ zone })));
        await cluster.isMeshed();
        await until(async () => (await daemon.get("/services")).status === 200);
    });
    after(() => cluster.end());

    it(
        "registers what has changed while its node was down, with the documented permissions",
        withCluster(async (cluster, t) => {
            const daemon = await cluster.daemon();
            const permissions = '{ subscribe: "$SRV.>", publish: ["$SRV.AGE.*", "_INBOX.*.lookupd.*"] }';
            const node = await cluster.node({
                config: `authorization { users: [{ user: syncer, password: secret, permissions: ${permissions} }] }`,
            });
            const api = await startApi(t, service("down/web"), slice("down/web", ["10.0.0.1", "10.0.0.2"]));
            const syncer = startSyncer(t, node, "Down", api, "--user", "syncer", "--password", "secret");
            await lists(daemon, "down_web", "10.0.0.1 8080 ok", "10.0.0.2 8080 ok");
            await node.kill();
            await syncer.logs("lost the connection");
            api.put(slice("down/web", [unready("10.0.0.2"), "10.0.0.3"]));
            await node.start().isUp();
            await until(async () => {
                const passing = (await summary(daemon, "down_web")).filter((line) => /ok|moving/.test(line));
                return passing.join() === "10.0.0.3 8080 ok";
            });
            assert.doesNotMatch(syncer.log, /Violation/);
        }),
    );

    it(
        "waits for its permissions, and is unready meanwhile",
        withCluster(async (cluster, t) => {
            const config = (node, subjects = "web.>") =>
                `authorization { users: [{ user: syncer, password: secret, permissions: { subscribe: "${subjects}" } }] }`;
            const node = await cluster.node({ config, daemons: [] });
            const port = await freePort();
            const args = ["--user", "syncer", "--password", "secret", "--ready-port", String(port)];
            const syncer = startSyncer(t, node, "Early", await startApi(t), ...args);
            await syncer.logs("may not register Early");
            assert.equal(await isOpen(port), false);
            await node.reloadAndWait(">");
            await until(() => isOpen(port), "the syncer is ready");
        }),
    );

    it("reports a Service whose pods all fail, but not one that was scaled to zero", async (t) => {
        const api = await startApi(t, service("idle/web"), slice("idle/web", [unready("10.0.0.1")]));
        startSyncer(t, node, "Idle", api);
        await until(async () => /no healthy instance/.test(await problem(daemon, "idle_web")));
        api.put(slice("idle/web", []));
        await lists(daemon, "idle_web");
        assert.equal(await problem(daemon, "idle_web"), undefined);
        assert.doesNotMatch((await daemon.get("/metrics")).body, /idle_web/);
    });

    it(
        "lists pods behind a leaf node under one name with a sidecar at the hub",
        withCluster(async (cluster, t) => {
            const [daemon, port] = [await cluster.daemon(), await freePort()];
            const hub = await cluster.node({ config: `leafnodes { listen: "127.0.0.1:${port}" }` });
            const leaf = await cluster.node({
                daemons: [],
                cluster: "site",
                config: `leafnodes { remotes: [{ url: "nats://127.0.0.1:${port}" }] }`,
            });
            const api = await startApi(t, service("site/web"), slice("site/web", ["10.0.0.1", "10.0.0.2"]));
            startSyncer(t, leaf, "Site", api);
            startProcess(t, programs.natter, [
                "register",
                "site_web",
                "--address",
                "10.9.0.1",
                "--port",
                "80",
                "-s",
                hub.url,
            ]);
            await lists(daemon, "site_web", "10.0.0.1 8080 ok", "10.0.0.2 8080 ok", "10.9.0.1 80 ok");
            api.put(slice("site/web", [unready("10.0.0.2")]));
            await lists(daemon, "site_web", "10.0.0.2 8080 failing", "10.9.0.1 80 ok");
        }),
    );

    it("keeps a stale list, reports it, and catches up", async (t) => {
        const api = await startApi(t, service("stale/web"), slice("stale/web", ["10.0.0.1"]));
        startSyncer(t, node, "Stale", api, ...QUICK);
        await lists(daemon, "stale_web", "10.0.0.1 8080 ok");
        // The syncer of another Kubernetes cluster displaces nothing, even under the same name.
        const foreignApi = await new ApiServer("another").start();
        t.after(() => foreignApi.stop());
        const foreign = startSyncer(t, node, "Stale", foreignApi, ...QUICK);
        await foreign.logs("registering");
        api.intercept = (request) => api.refuse(request, 503, "étcd is\ndown");
        api.watches.clear();
        api.put(slice("stale/web", ["10.0.0.2"]));
        const count = foreignApi.requests.length;
        await until(() => foreignApi.requests.length > count + 12, "six periods have passed");
        await foreign.kill();
        await until(async () =>
            /Kubernetes endpoints is stale: status 503 \?\?tcd is\?down/.test(await problem(daemon, "Stale")),
        );
        assert.deepEqual(await summary(daemon, "stale_web"), ["10.0.0.1 8080 ok"]);
        api.intercept = () => false;
        await lists(daemon, "stale_web", "10.0.0.2 8080 ok");
        await until(async () => (await problem(daemon, "Stale")) === undefined);
    });

    it("withdraws the list of a replica that alone has lost the API server", async (t) => {
        const objects = [service("cut/web"), slice("cut/web", ["10.0.0.1", "10.0.0.2"])];
        const [good, bad] = [await startApi(t, ...objects), await startApi(t, ...objects)];
        const syncers = [good, bad].map((api) => startSyncer(t, node, "Cut", api, ...QUICK));
        for (const syncer of syncers) await syncer.logs("registering");
        await lists(daemon, "cut_web", "10.0.0.1 8080 ok", "10.0.0.2 8080 ok");
        bad.stop();
        good.put(slice("cut/web", ["10.0.0.1"]));
        await syncers[1].logs("withdrawing");
        await lists(daemon, "cut_web", "10.0.0.1 8080 ok");
    });

    it("follows the conditions of endpoints, and carries their zone, pod and node", async (t) => {
        const pod = { zone: "eu-a", nodeName: "worker-1", targetRef: { kind: "Pod", name: "front-x2x7k" } };
        const annotations = { "natter/tags": "blue, traefik.enable=true" };
        const api = await startApi(
            t,
            service("web/front", { annotations }),
            slice("web/front", [
                { addresses: ["10.0.0.1", "10.0.0.99"], ...pod },
                { addresses: ["10.0.0.2"], conditions: {} },
                unready("10.0.0.3"),
                { addresses: ["10.0.0.4"], conditions: { ready: true, terminating: true } },
                { addresses: ["not an address"] },
                { addresses: [] },
            ]),
        );
        startSyncer(t, node, "Conditions", api);
        await lists(
            daemon,
            "web_front",
            "10.0.0.1 8080 ok",
            "10.0.0.2 8080 ok",
            "10.0.0.3 8080 failing",
            "10.0.0.4 8080 failing",
        );
        const [first, second, third, fourth] = await instances(daemon, "web_front");
        assert.partialDeepStrictEqual(first, {
            id: "web_front_10-0-0-1_8080",
            zone: "eu-a",
            tags: ["blue", "traefik.enable=true"],
            metadata: {
                kubernetes_namespace: "web",
                kubernetes_service: "front",
                kubernetes_pod: "front-x2x7k",
                kubernetes_node: "worker-1",
            },
        });
        assert.equal(second.zone, undefined, "the zone of the syncer says nothing about an endpoint");
        assert.match(third.reason, /not ready/);
        assert.match(fourth.reason, /terminating/);
        assert.deepEqual(await records(daemon.dnsPort, "web_front.service.natter"), ["10.0.0.1", "10.0.0.2"]);
        assert.deepEqual(await records(daemon.dnsPort, "blue.web_front.service.eu-a.zone.natter"), ["10.0.0.1"]);

        api.put(slice("web/front", [unready("10.0.0.1"), { addresses: ["10.0.0.3"], zone: "eu-b" }]));
        await lists(daemon, "web_front", "10.0.0.1 8080 failing", "10.0.0.3 8080 ok");
        assert.equal((await instances(daemon, "web_front"))[1].zone, "eu-b");
        api.put(service("web/front", { labels: {} }));
        await lists(daemon, "web_front");
    });

    it("joins slices, and finds the port in each", async (t) => {
        const ports = [
            { name: "http", port: 80 },
            { name: "admin", port: 81 },
        ];
        const targets = (http, admin) => [
            { name: "admin", port: admin },
            { name: "http", port: http },
        ];
        const api = await startApi(
            t,
            service("ports/app", { ports }),
            slice("ports/app", [unready("10.0.0.1"), "10.0.0.2"], { ports: targets(8080, 9090) }),
            slice("ports/app", ["10.0.0.1", unready("10.0.0.2")], { suffix: "twice", ports: targets(8080, 9090) }),
            slice("ports/app", ["fd00::1"], { suffix: "v6", addressType: "IPv6", ports: targets(8000, 9000) }),
            slice("ports/app", ["10.0.0.3"], { suffix: "no-http", ports: [{ name: "admin", port: 9090 }] }),
            slice("ports/app", ["localhost"], { suffix: "name", addressType: "FQDN", ports: targets(1, 2) }),
            slice("ports/app", undefined, { suffix: "empty", ports: null }),
            service("ports/headless", { clusterIP: "None", ports: [] }),
            slice("ports/headless", ["10.0.1.1"], { ports: null }),
        );
        const syncer = startSyncer(t, node, "Ports", api);
        await lists(daemon, "ports_app", "10.0.0.1 8080 ok", "10.0.0.2 8080 ok", "fd00::1 8000 ok");
        await lists(daemon, "ports_headless", "10.0.1.1 undefined ok");
        assert.deepEqual(await records(daemon.dnsPort, "ports_app.service.natter", "AAAA"), ["fd00::1"]);

        const admin = ["10.0.0.1 9090 ok", "10.0.0.2 9090 ok", "10.0.0.3 9090 ok", "fd00::1 9000 ok"];
        api.put(service("ports/app", { ports, annotations: { "natter/port": "admin" } }));
        await lists(daemon, "ports_app", ...admin);
        api.put(service("ports/app", { ports, annotations: { "natter/port": "9090" } }));
        await syncer.logs("skipping the Service ports/app: natter/port must be");
        await lists(daemon, "ports_app");
        api.put(service("ports/app", { ports, annotations: { "natter/port": "81" } }));
        await lists(daemon, "ports_app", ...admin);

        const moved = slice("ports/app", ["10.0.0.3"], { suffix: "no-http" });
        moved.metadata.labels["kubernetes.io/service-name"] = "headless";
        api.put(moved);
        api.delete(slice("ports/app", [], { suffix: "v6" }));
        await lists(daemon, "ports_app", "10.0.0.1 9090 ok", "10.0.0.2 9090 ok");
        await lists(daemon, "ports_headless", "10.0.0.3 undefined ok", "10.0.1.1 undefined ok");
    });

    it("gives a namespace only its own names and those of its grants", async (t) => {
        const names = {
            "red/db": undefined,
            "blue/db": undefined,
            "red/main": "red",
            "red/granted": "www",
            "root/any": "www",
            "blue/thief": "www",
            "blue/neighbour": "red_db",
            "re/prefix": "red",
            "blue/capital": "blue_DB",
            "root/wildcard": "*",
        };
        const api = await startApi(t);
        Object.entries(names).forEach(([id, name], i) =>
            api.put(service(id, { annotations: { "natter/name": name } }), slice(id, [`10.0.0.${i}`])),
        );
        api.put(service("red/long", { annotations: { "natter/tags": "x".repeat(8193) } }));
        api.put(service("red/private", { labels: { "natter/register": "false" } }), slice("red/private", ["10.0.1.1"]));
        const syncer = startSyncer(t, node, "Names", api, "--grant", "red=www,root=*");
        await syncer.logs("registering the endpoints of 5 Services");
        await lists(daemon, "www", "10.0.0.3 8080 ok", "10.0.0.4 8080 ok");
        await lists(daemon, "red_db", "10.0.0.0 8080 ok");
        await lists(daemon, "blue_db", "10.0.0.1 8080 ok");
        await lists(daemon, "red", "10.0.0.2 8080 ok");
        assert.match(syncer.log, /blue\/thief: natter\/name must be blue or blue_NAME, unless .* grant blue=www/);
        assert.equal(syncer.log.match(/skipping/g).length, 6);
    });

    it("registers nothing, and is not ready, before the last page of its first list", async (t) => {
        const slices = [1, 2, 3].map((i) => slice("paged/web", [`10.0.0.${i}`], { suffix: i }));
        const api = await startApi(t, service("paged/web"), ...slices);
        const port = await freePort();
        api.pageSize = 1;
        api.intercept = (request) => request.query.continue?.endsWith("&3") && api.refuse(request, 410, "expired");
        startSyncer(t, node, "Paged", api, ...QUICK, "--ready-port", port);
        await until(async () => /is missing: status 410 expired/.test(await problem(daemon, "Paged")));
        assert.deepEqual(await summary(daemon, "paged_web"), []);
        assert.equal(await isOpen(port), false);
        api.delete(slices[0]);
        api.intercept = () => false;
        await until(() => isOpen(port));
        await lists(daemon, "paged_web", "10.0.0.2 8080 ok", "10.0.0.3 8080 ok");
    });

    it("resumes from a bookmark, and lists again after 410 Gone or a broken event", async (t) => {
        const kept = slice("gone/web", ["10.0.0.1"]);
        const dropped = slice("gone/web", ["10.0.0.2"], { suffix: "b" });
        const api = await startApi(t, service("gone/web"), kept, dropped);
        const listCount = () =>
            api.requests.filter(({ kind, query }) => kind === "EndpointSlice" && !query.watch).length;
        const syncer = startSyncer(t, node, "Gone", api, ...QUICK);
        await lists(daemon, "gone_web", "10.0.0.1 8080 ok", "10.0.0.2 8080 ok");
        const listed = listCount();
        api.put(service("gone/unselected", { labels: {} }));
        const version = String(api.changes.length);
        await until(() => [...api.watches].filter(({ query }) => query.resourceVersion === version).length === 2);
        // On a busy machine, a watch of one second can time out, and a list must then follow.
        if (!syncer.log.includes("Timeout was reached")) assert.equal(listCount(), listed);

        const events = await recordEvents(t, daemon, "gone_web");
        api.watches.clear();
        api.delete(dropped);
        api.oldestVersion = api.changes.length;
        await lists(daemon, "gone_web", "10.0.0.1 8080 ok");
        assert.doesNotMatch(events().join(), /10-0-0-1/);

        for (const breakWatch of [
            (request) => api.refuse(request, 410, "Gone"),
            ({ response }) => response.end("<html>\n"),
        ]) {
            const count = listCount();
            api.intercept = (request) => request.query.watch && breakWatch(request);
            await until(() => listCount() > count);
        }
        assert.deepEqual(await summary(daemon, "gone_web"), ["10.0.0.1 8080 ok"]);
    });

    // Each function ends the first watch of the slices, as a restart of the API server can.
    for (const [name, when, endWatch] of [
        [
            "failed",
            "after the request that has failed",
            ({ response }) => response.write("{", () => response.destroy()),
        ],
        ["retried", "if libcurl has repeated a request by itself", ({ response }) => response.destroy()],
        [
            "closed",
            "if the connection was closed between two requests",
            ({ response }) => response.setHeader("Connection", "close").end(),
        ],
        ["unnoticed", "in the end, if the connection has lasted", () => false],
    ]) {
        it(`lists again after etcd is restored: ${when}`, async (t) => {
            const api = await startApi(t, service(`${name}/web`), slice(`${name}/web`, ["10.0.0.1"]));
            const backup = api.changes.length;
            api.put(slice(`${name}/web`, ["10.0.0.2"]));
            api.intercept = (request) => {
                if (request.kind !== "EndpointSlice" || !request.query.watch) return false;
                api.intercept = () => false;
                api.restore(backup);
                endWatch(request);
                return name !== "unnoticed";
            };
            startSyncer(t, node, `Restored-${name}`, api, ...QUICK);
            await lists(daemon, `${name}_web`, "10.0.0.1 8080 ok");
            const steps = api.requests
                .filter(({ kind }) => kind === "EndpointSlice")
                .map(({ query }) => (query.watch ? "watch" : "list"));
            if (name !== "unnoticed") assert.match(steps.join(), /^(list,)+(watch,){1,6}list/);
        });
    }

    it("keeps its instances while it restarts, and for no longer than half a minute", async (t) => {
        const api = await startApi(t, service("alone/web"), slice("alone/web", ["10.0.0.1", "10.0.0.2"]));
        const first = startSyncer(t, node, "Alone", api);
        await lists(daemon, "alone_web", "10.0.0.1 8080 ok", "10.0.0.2 8080 ok");
        await first.kill("SIGTERM");
        await lists(daemon, "alone_web", "10.0.0.1 8080 moving", "10.0.0.2 8080 moving");
        assert.deepEqual(await records(daemon.dnsPort, "alone_web.service.natter"), ["10.0.0.1", "10.0.0.2"]);
        api.put(slice("alone/web", ["10.0.0.1"]));
        startSyncer(t, node, "Alone", api);
        await lists(daemon, "alone_web", "10.0.0.1 8080 ok", "10.0.0.2 8080 moving");
        await lists(daemon, "alone_web", "10.0.0.1 8080 ok");
    });

    it("registers a dual-stack pod once, in the first family of its Service", async (t) => {
        const pod = (name, address) => ({ addresses: [address], targetRef: { kind: "Pod", name } });
        const api = await startApi(
            t,
            service("dual/web", { ipFamilies: ["IPv6", "IPv4"] }),
            slice("dual/web", [pod("both", "10.0.0.1"), pod("old", "10.0.0.2")]),
            slice("dual/web", [pod("both", "fd00::1")], { suffix: "v6", addressType: "IPv6" }),
        );
        startSyncer(t, node, "Dual", api);
        await lists(daemon, "dual_web", "10.0.0.2 8080 ok", "fd00::1 8080 ok");
    });

    it("says why a Service has no instances", async (t) => {
        const external = service("none/db", { type: "ExternalName", externalName: "db.example" });
        const syncer = startSyncer(t, node, "None", await startApi(t, external, service("none/web")));
        await syncer.logs("skipping the Service none/db: an ExternalName has no endpoints");
        await syncer.logs("the Service none/web has no instances, because no EndpointSlice");
    });

    it("replaces a silent watch, waits as long as a 429 says, and rereads its token", async (t) => {
        const api = await startApi(t, service("retry/web"), slice("retry/web", ["10.0.0.1"]));
        startSyncer(t, node, "Retry", api, ...QUICK);
        await lists(daemon, "retry_web", "10.0.0.1 8080 ok");
        await until(() => api.watches.size === 2);
        api.watches.clear();
        api.put(slice("retry/web", ["10.0.0.2"]));
        await lists(daemon, "retry_web", "10.0.0.2 8080 ok");

        const times = [];
        api.intercept = (request) =>
            request.kind === "Service" &&
            times.push(request.at) === 1 &&
            api.refuse(request, 429, "Too many requests", { "Retry-After": "2" });
        await until(() => times.length > 1);
        assert.ok(times[1] - times[0] >= 1990, `it waited ${times[1] - times[0]} ms`);

        api.token = "second";
        fs.writeFileSync(api.tokenFile, "second");
        api.server.closeAllConnections();
        api.put(slice("retry/web", ["10.0.0.3"]));
        await lists(daemon, "retry_web", "10.0.0.3 8080 ok");
    });

    for (const place of ["one", "two"]) {
        it(`changes no answer while replicas at ${place} node(s) are killed and replaced`, async (t) => {
            const [id, name] = [`${place}/web`, `${place}_web`];
            const api = await startApi(t, service(id), slice(id, ["10.0.0.1", unready("10.0.0.2")]));
            const nodes = [node, place === "one" ? node : other];
            const start = async (at) => {
                const port = await freePort();
                const syncer = startSyncer(t, at, `Replicas-${place}`, api, "--ready-port", port);
                await until(() => isOpen(port));
                return syncer;
            };
            const syncers = [await start(nodes[0]), await start(nodes[1])];
            await lists(daemon, name, "10.0.0.1 8080 ok", "10.0.0.2 8080 failing");
            const events = await recordEvents(t, daemon, name);
            for (const i of [0, 1]) {
                await syncers[i].kill(["SIGKILL", "SIGTERM"][i]);
                await until(async () => (await instances(daemon, `Replicas-${place}`)).length === 1);
                syncers[i] = await start(nodes[i]);
                await lists(daemon, `Replicas-${place}`, ...Array(2).fill("127.0.0.1 undefined ok"));
            }
            assert.deepEqual(events(), []);
            api.put(slice(id, [unready("10.0.0.1")]));
            await lists(daemon, name, "10.0.0.1 8080 failing");
        });
    }

    it("sends its token only to a server that its CA has signed", async (t) => {
        const api = await startApi(t);
        const syncer = startSyncer(t, node, "Untrusted", api, "--api-ca", certificate("stranger"));
        await syncer.logs(/cannot read .* certificate/);
        assert.deepEqual(api.requests, []);
    });

    it("refuses options that cannot work", async () => {
        const server = ["--kubernetes", "--api-server"];
        for (const [args, expected] of [
            [["--kubernetes"], /outside a pod, --kubernetes needs --api-server/],
            [["--grant", "a=b"], /need --kubernetes/],
            [["--kubernetes", "--check", "true"], /with --kubernetes, remove/],
            [["--kubernetes", "--grant", "www"], /--grant takes NAMESPACE=NAME, not 'www'/],
            [[...server, "127.0.0.1:1"], /takes a URL/],
            [[...server, "http://127.0.0.1:1", "--api-token-file", __filename], /need an https/],
            [[...server, "https://127.0.0.1:1", "--api-token-file", file("missing")], /cannot read .*missing/],
            [[...server, "https://127.0.0.1:1", "--api-period", "500ms"], /whole seconds/],
        ]) {
            const { status, stderr } = await run(programs.natter, ["register", "K", "-s", node.url, ...args]);
            assert.match(stderr, expected);
            assert.equal(status, 2);
        }
    });
});
