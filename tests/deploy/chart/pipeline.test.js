"use strict";
// Tests the needs of a deployment pipeline on a real Kubernetes whose kubelet has its normal delays: ./kubernetes runs
// this script inside. Each case builds on the release that the previous one has left.
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const { Resolver } = require("node:dns/promises");
const { get } = require("node:http");
const { before, describe, it } = require("node:test");
const { promisify } = require("node:util");
const { connect } = require("nats");
const { until, writeFile } = require("../../support/harness");
const { chart, objectIn, parse, valuesIn } = require("./render.js");

const LIMIT_MS = 420_000;
const { NATTER_CLI_IMAGE, NATTER_IMAGE = "", NODE_ADDRESS } = process.env;
const [repository, tag] = NATTER_IMAGE.split(":");
const SMALL = { requests: { cpu: "20m" }, limits: { memory: "128Mi" } }; // for machines with two cores
const IMAGE = ["--set", `image.repository=${repository},image.tag=${tag}`];

/** @type {(program: string, ...args: string[]) => Promise<string>} */
const run = async (program, ...args) => (await promisify(execFile)(program, args, { timeout: LIMIT_MS })).stdout;
/** @param {string[]} args */
const kubectl = (...args) => run("kubectl", "--namespace", "trade", ...args);
/** @param {string[]} args */
const helm = (...args) => run("helm", "--namespace", "trade", ...args);
/** @param {string[]} args */
const read = async (...args) => JSON.parse(await kubectl("get", ...args, "--output", "json"));
/** @param {string} component */
const podsOf = async (component) => (await read("pods", "-l", `app.kubernetes.io/component=${component}`)).items;
/** @param {object[]} items */
const listFile = (items) => writeFile("list.json", JSON.stringify({ apiVersion: "v1", kind: "List", items }));
/** @param {object} values */
const withValues = (values) => ["--values", writeFile("values.json", JSON.stringify(values))];
/** @param {() => unknown} condition */
const eventually = (condition) => until(condition, String(condition), 120_000);

/** Installs or changes the release. Values of earlier calls stay.
 * @type {(values: object, ...args: string[]) => Promise<string>} */
const deploy = (values, ...args) =>
    helm(
        "upgrade",
        "--install",
        "shop",
        chart,
        "--reset-then-reuse-values",
        "--wait",
        ...IMAGE,
        ...withValues(values),
        ...args,
    );

/** Requests the instances of web_greeter from the lookup daemons, under the name <host>. Returns the status.
 * @type {(address: string, port: number, host: string) => Promise<number | undefined>} */
const askApi = (address, port, host) =>
    new Promise((resolve, reject) => {
        const options = { host: address, port, path: "/services/web_greeter", headers: { host } };
        get(options, (response) => resolve(response.resume().statusCode)).on("error", reject);
    });

describe("a release", () => {
    before(async () => {
        for (const namespace of ["trade", "web"]) {
            await kubectl("create", "namespace", namespace);
            await kubectl("label", "namespace", namespace, "pod-security.kubernetes.io/enforce=restricted");
        }
        const { lookupd, ...outside } = parse(valuesIn("guides/kubernetes-discovery.md").at(-1))[0];
        await deploy({
            ...outside,
            serviceAccounts: { enabled: true },
            resources: { ...SMALL, requests: { cpu: "20m", memory: "64Mi" } },
            lookupd: { ...lookupd, replicas: 1 },
        });
    });

    it("has a new work queue and a new grant on every node when Helm returns, and disconnects nobody", async (t) => {
        const token = (await run("kubectl", "-n", "web", "create", "token", "default", "--audience", "natter")).trim();
        /** @param {{status: {podIP: string}}} pod */
        const join = async ({ status }) => {
            const client = await connect({ servers: status.podIP, token, inboxPrefix: "_REPLY.web", reconnect: false });
            t.after(() => client.close());
            return client;
        };
        const nodes = await podsOf("node");
        const clients = await Promise.all(nodes.map(join));

        await deploy({
            config: { work_queues: [{ subject: "billing.jobs", group: "workers", max_wait: "5m" }] },
            serviceAccounts: {
                grants: { "web/default": { publish: ["billing.jobs"], subscribe: ["billing.jobs workers"] } },
            },
        });
        // Only a work queue keeps a job until its worker connects.
        const jobs = Promise.allSettled(
            clients.map((client) => client.request("billing.jobs", "", { timeout: 30_000 })),
        );
        for (const client of clients) await client.flush();
        const worker = await join(nodes[0]);
        worker.subscribe("billing.jobs", { queue: "workers", callback: (error, job) => job?.respond() });

        const results = (await jobs).map((job) => (job.status === "fulfilled" ? "done" : String(job.reason)));
        assert.deepEqual(results, ["done", "done", "done"]);
    });

    it("gets a syncer that waits for its grant without a restart", async () => {
        await deploy({ syncer: { enabled: true, replicas: 1 }, checkConfig: "never" });
        const [{ status }] = await podsOf("syncer");
        assert.partialDeepStrictEqual(status.containerStatuses, [{ ready: true, restartCount: 0 }]);
    });

    it("registers the guide's pod in a restricted namespace, and machines outside find it", async () => {
        const pod = objectIn("guides/kubernetes.md", "Pod");
        pod.metadata.labels = { app: "greeter" };
        pod.spec.containers[0].image = NATTER_CLI_IMAGE;
        pod.spec.containers[0].env[0].value = "nats://shop-natter.trade:4222";
        const service = {
            apiVersion: "v1",
            kind: "Service",
            metadata: { name: "greeter", namespace: "web", labels: { "natter/register": "true" } },
            spec: { selector: pod.metadata.labels, ports: [{ port: 80 }] },
        };
        await run("kubectl", "apply", "-f", listFile([pod, service]));

        // There are no load balancers here, but their Services have the ports that they would forward to.
        const [dns, api] = (await read("service", "shop-natter-dns", "shop-natter-api")).items;
        const resolver = new Resolver();
        resolver.setServers([`${NODE_ADDRESS}:${dns.spec.ports[0].nodePort}`]);
        await eventually(async () => (await resolver.resolveSrv("web_greeter.service.natter"))[0].port === 80);
        assert.equal(await askApi(NODE_ADDRESS, api.spec.ports[0].nodePort, "discovery.example.org"), 200);
        assert.equal(await askApi(NODE_ADDRESS, api.spec.ports[0].nodePort, "other.example.org"), 403);
        assert.equal(await askApi(api.spec.clusterIP, 4161, "shop-natter-api.trade"), 200);
    });

    it("reports no problem when that pod is gone", async () => {
        const metrics = async () => (await fetch("http://shop-natter-api.trade.svc:4161/metrics")).text();
        await eventually(async () => (await metrics()).includes('service="web_greeter"'));
        await run("kubectl", "-n", "web", "delete", "pod", "greeter");
        await eventually(async () => !(await metrics()).includes('service="web_greeter"'));
    });

    it("needs --force-conflicts after kubectl scale", async () => {
        await kubectl("scale", "deployment/shop-natter", "--replicas=2");
        await assert.rejects(deploy({}), /conflict.*\.spec\.replicas/s);
        await deploy({ replicas: 1 }, "--force-conflicts");
        assert.equal((await read("deployment/shop-natter")).spec.replicas, 1);
    });

    it("refuses an upgrade until its deleted passwords are restored", async () => {
        await kubectl("delete", "secret", "shop-natter-passwords");
        await assert.rejects(deploy({}), /the Secret shop-natter-passwords is missing/);
        const hooks = parse(await helm("get", "hooks", "shop", "--revision", "1"));
        await kubectl("apply", "-f", listFile(hooks.filter(({ kind }) => kind === "Secret")));
        await deploy({});
    });
});

// This follows Argo CD's documentation: it renders the chart, runs the hooks of upgrades, and applies the rest.
it("the values for Argo CD pass the checks of a first sync, and a second one finds no difference", async () => {
    const { releaseName, valuesObject } = objectIn("guides/kubernetes-gitops.md", "Application").spec.source.helm;
    /** @param {string[]} args */
    const inNamespace = (...args) => run("kubectl", "--namespace", "natter", ...args);
    const options = [...withValues(valuesObject), ...IMAGE, "--set", "syncer.enabled=true", "--namespace", "natter"];
    /** @param {string} [hook] */
    const render = async (hook) =>
        parse(await run("helm", "template", releaseName, chart, ...options)).filter(
            ({ metadata }) => metadata.annotations?.["helm.sh/hook"]?.split(",")[0] === hook,
        );

    await inNamespace("create", "namespace", "natter");
    const passwords = ["cluster", "operator"].map((name) => `--from-literal=${name}-password=sesame`);
    await inNamespace("create", "secret", "generic", valuesObject.existingSecret, ...passwords);
    await inNamespace("apply", "-f", listFile(await render("pre-upgrade")));
    await inNamespace("wait", "jobs", "--all", "--for=condition=Complete", "--timeout=3m");
    await inNamespace("apply", "-f", listFile(await render()));
    const { stdout } = await promisify(execFile)("kubectl", ["diff", "-f", listFile(await render())]);
    assert.equal(stdout, "");
});
