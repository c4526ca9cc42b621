"use strict";
// Streams on a real Kubernetes: nodes of the chart, and the nats-servers of nats-servers.yaml. `run` sets
// the variables NATTER_*. The cluster cannot show whether network policies let the servers connect: chart.test.js
// checks their rules. The last test installs another release, in operator mode.
const assert = require("node:assert/strict");
const { execFileSync, spawnSync } = require("node:child_process");
const { chmodSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } = require("node:fs");
const { tmpdir } = require("node:os");
const { join } = require("node:path");
const { after, it } = require("node:test");
const { stringify } = require("yaml");
const { Operator } = require("../../support/js/operator.js");
const { until: waitUntil } = require("../../support/harness");
const { chart, here } = require("./render.js");

const [repository, tag] = process.env.NATTER_IMAGE.split(":");
const [cliRepository, cliTag] = process.env.NATTER_CLI_IMAGE.split(":");
const work = mkdtempSync(join(tmpdir(), "natter-streams-"));
after(() => rmSync(work, { recursive: true }));

// The time limit of a test cannot interrupt a synchronous call, so each command has its own.
const run = (program, args, input = "") =>
    execFileSync(program, ["--namespace", "natter", ...args], {
        encoding: "utf8",
        input,
        stdio: ["pipe", "pipe", "inherit"],
        timeout: 240_000,
    });
const kubectl = (...args) => run("kubectl", args);
const until = (condition) => waitUntil(condition, String(condition), 180_000);

/** The payload of the reply, or why there is none. */
function request(subject, payload, where = ["--server", "nats://shop-natter.natter"]) {
    const { stdout, stderr } = spawnSync(
        process.env.NATTER_CLI,
        ["req", subject, payload, "--raw", "--timeout", "2s", ...where],
        { encoding: "utf8", timeout: 60_000 },
    );
    return stdout.trim() || stderr;
}

/** Deletes pods, and waits until they are gone. kubectl 1.33 can wait for ever if a StatefulSet has meanwhile created a
 * pod with the same name (https://github.com/kubernetes/kubernetes/issues/135562), so this function compares ids. */
async function deletePods(...which) {
    const ids = (...args) =>
        JSON.parse(kubectl("get", "pods", "--output", "json", ...args)).items.map(({ metadata }) => metadata.uid);
    const old = ids(...which);
    kubectl("delete", "pods", "--wait=false", ...which);
    await until(() => !ids().some((id) => old.includes(id)));
}

/** The pods of both kinds, each with the names of the servers that it has routes to. */
async function routes() {
    const { items } = JSON.parse(
        kubectl("get", "pods", "--output", "json", "--selector", "app.kubernetes.io/component=node"),
    );
    const pods = [
        ...items,
        ...JSON.parse(kubectl("get", "pods", "--output", "json", "--selector", "app=streams")).items,
    ];
    return Object.fromEntries(
        await Promise.all(
            pods.map(async ({ metadata, status }) => {
                const { routes } = await fetch(`http://${status.podIP}:8222/routez`)
                    .then((reply) => reply.json())
                    .catch(() => ({ routes: [] }));
                return [metadata.name, new Set(routes.map((route) => route.remote_name))];
            }),
        ),
    );
}

/** Whether each of the six servers has a route to all others. */
async function isWhole() {
    const known = Object.entries(await routes());
    return (
        known.length === 6 &&
        known.every(([name, others]) => known.every(([other]) => other === name || others.has(other)))
    );
}

/** Volumes for the nats-servers: nothing here provides them. */
function makeVolume(name) {
    const path = join(work, name);
    mkdirSync(path);
    chmodSync(path, 0o777);
    run(
        "kubectl",
        ["create", "--filename", "-"],
        stringify({
            apiVersion: "v1",
            kind: "PersistentVolume",
            metadata: { name },
            spec: { capacity: { storage: "10Gi" }, accessModes: ["ReadWriteOnce"], hostPath: { path } },
        }),
    );
}

it("clients of natter nodes create streams on nats-servers", { timeout: 600_000 }, async () => {
    const values = stringify({
        anonymousClients: true,
        config: { cluster: { routes: ["nats-route://streams:6222"] } },
        networkPolicy: { cluster: [{ podSelector: { matchLabels: { app: "streams" } } }] },
    });
    const manifests = readFileSync(join(here, "nats-servers.yaml"), "utf8");

    kubectl("create", "namespace", "natter");
    kubectl("label", "namespace", "natter", "pod-security.kubernetes.io/enforce=restricted");
    for (const name of ["one", "two", "three"]) makeVolume(name);
    run(
        "helm",
        [
            "install",
            "shop",
            chart,
            "--values",
            "-",
            "--set",
            `image.repository=${repository},image.tag=${tag},resources.requests.cpu=50m,resources.requests.memory=64Mi`,
        ],
        values,
    );
    run(
        "kubectl",
        ["apply", "--filename", "-"],
        manifests.replace("nats:2-alpine", process.env.NATS_SERVER_IMAGE).replace("cpu: 250m", "cpu: 50m"),
    );

    await until(() =>
        request(
            "$JS.API.STREAM.CREATE.ORDERS",
            '{"name":"ORDERS","subjects":["orders.>"],"num_replicas":3,"allow_direct":true}',
        ).includes("did_create"),
    );
    await until(() => request("orders.paid", "two cups of tea").includes('"seq":1'));
    kubectl("rollout", "status", "statefulset/streams", "deployment/shop-natter", "--timeout=3m");
    await until(isWhole);
});

it("a new pod in the place of a nats-server or a natter node finds all others", { timeout: 600_000 }, async () => {
    const [node] = Object.keys(await routes());
    await deletePods("streams-0", node);
    await until(async () => !(node in (await routes())) && (await isWhole()));
    assert.equal(request("$JS.API.DIRECT.GET.ORDERS", '{"seq":1}'), "two cups of tea");
});

it("nats-servers use a changed password once all of them have restarted", { timeout: 600_000 }, async () => {
    const setPasswords = (...passwords) =>
        kubectl(
            "patch",
            "secret",
            "shop-natter-passwords",
            "--patch",
            JSON.stringify({ data: { "cluster-password": Buffer.from(passwords.join("\n")).toString("base64") } }),
        );
    const secret = JSON.parse(kubectl("get", "secret", "shop-natter-passwords", "--output", "jsonpath={.data}"));
    const servers = kubectl("get", "pods", "--output", "name", "--selector", "app.kubernetes.io/instance=shop")
        .trim()
        .split("\n");
    setPasswords("sesame", Buffer.from(secret["cluster-password"], "base64").toString());
    kubectl("annotate", "pods", "--all", `natter/updated=${Date.now()}`); // the pods now see it: see ./kubernetes
    await until(() =>
        servers.every((pod) => kubectl("logs", pod, "--all-containers", "--tail=-1").includes("2 passwords are valid")),
    );
    setPasswords("sesame");
    await deletePods("--selector", "app=streams");
    await until(isWhole);
    await until(() => request("$JS.API.DIRECT.GET.ORDERS", '{"seq":1}') === "two cups of tea");
});

it("nodes in operator mode keep a pushed account through a rolling upgrade", { timeout: 600_000 }, async () => {
    const operator = await Operator.create();
    const account = await operator.account("orders");
    const alice = await account.user("alice");
    const as = ({ name, creds }) => {
        writeFileSync(join(work, `${name}.creds`), creds);
        return ["--server", "nats://tenants-natter.natter", "--creds", join(work, `${name}.creds`)];
    };
    const logsIn = () => request("$SYS.REQ.USER.INFO", "", as(alice)).includes(account.public);
    const conf = operator.config({ resolver: "{ type: full, dir: './jwt' }", preload: [operator.system] });

    kubectl("create", "secret", "generic", "operator", `--from-literal=operator.conf=${conf}`);
    kubectl("create", "secret", "generic", "alice", `--from-literal=user.creds=${alice.creds}`);
    run(
        "helm",
        ["install", "tenants", chart, "--wait", "--values", "-"],
        stringify({
            operatorSecret: "operator",
            testSecret: "alice",
            replicas: 1,
            lookupd: { replicas: 1 },
            drainSeconds: 1,
            image: { repository, tag },
            cliImage: { repository: cliRepository, tag: cliTag },
            resources: { requests: { cpu: "50m", memory: "64Mi" } },
        }),
    );
    await until(() => /Authorization Violation/i.test(request("$SYS.REQ.USER.INFO", "", as(alice))));
    await until(() => request("$SYS.REQ.CLAIMS.UPDATE", account.jwt, as(operator.admin)).includes("jwt updated"));
    await until(logsIn);

    const nodes = () =>
        kubectl(
            "get",
            "pods",
            "--output",
            "name",
            "--selector",
            "app.kubernetes.io/instance=tenants,app.kubernetes.io/component=node",
        );
    const old = nodes();
    kubectl("rollout", "restart", "deployment/tenants-natter");
    await until(() => !nodes().includes(old));
    await until(logsIn);
    run("helm", ["test", "tenants"]);
});
