"use strict";
// The chart's syncer on a real Kubernetes, with an HAProxy outside the cluster. ./kubernetes runs this script inside.
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const { get } = require("node:http");
const { after, before, describe, it } = require("node:test");
const { promisify } = require("node:util");
const { Process, pause, until, writeFile } = require("../../support/harness");
const { chart } = require("./render.js");

const LIMIT_MS = 300_000;
const DNS = "10.96.0.53";
const [repository, tag] = process.env.NATTER_IMAGE.split(":");

const run = async (program, ...args) => (await promisify(execFile)(program, args, { timeout: LIMIT_MS })).stdout;
const kubectl = (namespace, ...args) => run("kubectl", "--namespace", namespace, ...args);
const apply = (...items) =>
    kubectl("web", "apply", "-f", writeFile("list.json", JSON.stringify({ apiVersion: "v1", kind: "List", items })));

async function restart(namespace, deployment) {
    await kubectl(namespace, "rollout", "restart", `deployment/${deployment}`);
    await kubectl(namespace, "rollout", "status", `deployment/${deployment}`);
}

const pods = async (namespace, selector) =>
    JSON.parse(await kubectl(namespace, "get", "pods", "--selector", selector, "--output", "json")).items;
const syncers = () => pods("natter", "app.kubernetes.io/component=syncer");

// The application is a natter-node, since that image is at hand, and its /varz names the pod.
const application = {
    apiVersion: "apps/v1",
    kind: "Deployment",
    metadata: { name: "front" },
    spec: {
        replicas: 3,
        selector: { matchLabels: { app: "front" } },
        template: {
            metadata: { labels: { app: "front" } },
            spec: {
                containers: [
                    {
                        name: "front",
                        image: process.env.NATTER_IMAGE,
                        command: ["/natter-node", "-m", "8080", "-n", "$(POD)"],
                        env: [{ name: "POD", valueFrom: { fieldRef: { fieldPath: "metadata.name" } } }],
                        ports: [{ name: "web", containerPort: 8080 }],
                        readinessProbe: {
                            httpGet: { path: "/healthz", port: "web" },
                            periodSeconds: 1,
                            timeoutSeconds: 5,
                        },
                        lifecycle: { preStop: { sleep: { seconds: 10 } } },
                    },
                ],
            },
        },
    },
};

const service = (name, spec, annotations) => ({
    apiVersion: "v1",
    kind: "Service",
    metadata: { name, labels: { "natter/register": "true" }, annotations },
    spec,
});

// The guide's configuration. Without retries and health checks, every wrong answer of DNS fails a request.
const HAPROXY = `
defaults
    mode http
    retries 0
    timeout connect 10s
    timeout client 30s
    timeout server 30s
resolvers natter
    nameserver one ${DNS}:53
    accepted_payload_size 8192
    hold nx 1s
    hold other 1h
    hold timeout 1h
listen www
    bind 127.0.0.1:8000
    balance roundrobin
    server-template www 10 _www._tcp.service.natter resolvers natter resolve-opts allow-dup-ip init-addr none
`;

/** Returns the name of the pod that has answered. */
const request = () =>
    new Promise((resolve, reject) => {
        get("http://127.0.0.1:8000/varz", { agent: false }, (response) => {
            if (response.statusCode !== 200) reject(new Error(`status ${response.statusCode}`));
            response
                .toArray()
                .then((parts) => JSON.parse(Buffer.concat(parts)).server_name)
                .then(resolve, reject);
        }).on("error", reject);
    });

/** Sends requests during `action`, and asserts that none fails. Returns the pods that have answered. */
async function underLoad(t, action) {
    const [answers, failures] = [[], []];
    let isOver = false;
    const load = (async () => {
        for (; !isOver; await pause(20))
            await request().then(
                (pod) => answers.push(pod),
                (error) => failures.push(String(error)),
            );
    })();
    await action().finally(() => (isOver = true));
    await load;
    t.diagnostic(`${answers.length} requests succeeded, and ${failures.length} failed`);
    assert.deepEqual(failures, []);
    return new Set(answers);
}

describe("the syncer", () => {
    const haproxy = new Process("haproxy");
    let api;
    const instances = async (name) => (await (await fetch(`${api}/services/${name}`)).json()).instances ?? [];
    const fronts = async () => (await pods("web", "app=front")).map(({ metadata }) => metadata.name).sort();

    before(async () => {
        const values = {
            image: { repository, tag },
            replicas: 2,
            resources: { requests: { cpu: "50m", memory: "64Mi" } },
            serviceAccounts: { enabled: true },
            dns: { enabled: true, accounts: ["$G"], clusterIP: DNS },
            syncer: { enabled: true, grants: { web: ["www"] } },
        };
        const options = "--namespace natter --create-namespace --wait --timeout 5m --values".split(" ");
        await run("kubectl", "create", "namespace", "web");
        await run("helm", "install", "shop", chart, ...options, writeFile("values.json", JSON.stringify(values)));
        api = `http://${await kubectl("natter", "get", "service/shop-natter-api", "-o", "jsonpath={.spec.clusterIP}")}:4161`;
        const ports = [{ name: "http", port: 80, targetPort: "web" }];
        await apply(application, service("front", { selector: { app: "front" }, ports }, { "natter/name": "www" }));
        await kubectl("web", "rollout", "status", "deployment/front");
        haproxy.start(["-db", "-f", writeFile("haproxy.cfg", HAPROXY)]);
        const seen = new Set();
        await until(async () => seen.add(await request()).size === 3, "HAProxy reaches all pods", LIMIT_MS);
    });
    after(() => haproxy.child && haproxy.kill());

    it("may only list and watch Services and EndpointSlices", async () => {
        const rules = async (account) =>
            (await kubectl("web", "auth", "can-i", "--list", "--as", `system:serviceaccount:natter:${account}`))
                .split("\n")
                .map((line) => line.replace(/\s+/g, " ").trim());
        const everybody = await rules("default");
        assert.deepEqual((await rules("shop-natter-syncer")).filter((rule) => !everybody.includes(rule)).sort(), [
            "endpointslices.discovery.k8s.io [] [] [list watch]",
            "services [] [] [list watch]",
        ]);
    });

    it("lists each pod once, also those of a headless Service, and the slices of a Service without a selector", async () => {
        await apply(
            service("headless", { clusterIP: "None", selector: { app: "front" } }),
            service("database", { ports: [{ name: "sql", port: 5432 }] }),
            {
                apiVersion: "discovery.k8s.io/v1",
                kind: "EndpointSlice",
                metadata: { name: "machines", labels: { "kubernetes.io/service-name": "database" } },
                addressType: "IPv4",
                ports: [{ name: "sql", port: 5433 }],
                endpoints: [{ addresses: ["10.200.0.7"], zone: "eu-a" }],
            },
        );
        const expected = (await fronts()).map((pod) => `${pod} worker ok`);
        await until(async () => {
            for (const name of ["www", "web_headless"]) {
                const found = (await instances(name)).map(
                    ({ metadata, status }) => `${metadata.kubernetes_pod} ${metadata.kubernetes_node} ${status}`,
                );
                assert.deepEqual(found.sort(), expected);
            }
            assert.partialDeepStrictEqual(await instances("web_database"), [
                { address: "10.200.0.7", port: 5433, zone: "eu-a", status: "ok" },
            ]);
            return true;
        });
    });

    it("lets HAProxy follow a rolling update of the application without a failed request", async (t) => {
        const old = await fronts();
        const answered = await underLoad(t, async () => {
            await restart("web", "front");
            await until(async () => (await fronts()).every((pod) => !old.includes(pod)), "the old pods end", LIMIT_MS);
        });
        assert.deepEqual([...answered].sort(), [...old, ...(await fronts())].sort());
    });

    it("fails no request while one replica is killed, and both are upgraded", async (t) => {
        await underLoad(t, async () => {
            const [victim] = await syncers();
            await kubectl("natter", "delete", "pod", victim.metadata.name, "--grace-period=1");
            await kubectl("natter", "rollout", "status", "deployment/shop-natter-syncer");
            await restart("natter", "shop-natter-syncer");
            await until(async () => (await syncers()).length === 2, "the old replicas end", LIMIT_MS);
        });
        for (const { metadata } of await syncers())
            assert.doesNotMatch(await kubectl("natter", "logs", metadata.name), /cannot|Violation/);
    });
});
