"use strict";
// A part of kubernetes.test.js: pods of two namespaces log in with their ServiceAccounts, and attack each other.
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const { connect } = require("node:net");
const { join } = require("node:path");
const { connectLine, natsClient } = require("../../support/harness");
const harness = require("../../support/harness");
const { chart, here, objectIn } = require("./render.js");

const until = (condition) => harness.until(condition, String(condition), 120_000);
const attempt = (program, args, input) => spawnSync(program, args, { input, encoding: "utf8", timeout: 300_000 });
function run(...args) {
    const { status, stdout, stderr } = attempt(...args);
    assert.equal(status, 0, stdout + stderr);
    return stdout;
}

/** Starts the pod of the guide with these arguments. Returns a function that runs the command line in it. */
function startPod(namespace, name, args) {
    const pod = objectIn("guides/kubernetes.md", "Pod");
    pod.spec.containers[0].env.find(({ name }) => name === "NATS_URL").value = "nats://natter.pods:4222";
    pod.metadata = { namespace, name };
    pod.spec.serviceAccountName = name;
    Object.assign(pod.spec.containers[0], { image: process.env.NATTER_CLI_IMAGE, args });
    run("kubectl", ["create", "namespace", namespace]);
    run("kubectl", ["-n", namespace, "create", "serviceaccount", name]);
    run("kubectl", ["create", "-f", "-"], JSON.stringify(pod));
    return (...words) => {
        const { stdout, stderr } = attempt("kubectl", ["-n", namespace, "exec", name, "--", "/natter", ...words]);
        return stdout + stderr;
    };
}

/** Logs in with a token of that pod. The result sends lines, and returns all that the node has sent so far. */
function logIn(test, host, namespace, name, audience = "natter") {
    const token = run("kubectl", [
        "-n",
        namespace,
        "create",
        "token",
        name,
        "--audience",
        audience,
        "--bound-object-kind=Pod",
        `--bound-object-name=${name}`,
    ]).trim();
    const client = natsClient(connect(4222, host));
    test.after(() => client.destroy());
    client.write(connectLine({ auth_token: token }));
    return async (...lines) => {
        await client.say([...lines, ""].join("\r\n"));
        return client.text;
    };
}

async function separateNamespaces(test, image) {
    test.after(() => attempt("kubectl", ["delete", "namespace", "pods", "web", "billing", "--wait=false"]));
    run("helm", [
        "install",
        "natter",
        chart,
        "-n",
        "pods",
        "--create-namespace",
        "--wait",
        "--values",
        join(here, "values/service-accounts.yaml"),
        "--set",
        `${image},replicas=2,lookupd.replicas=1,drainSeconds=1`,
    ]);
    assert.match(run("helm", ["test", "natter", "-n", "pods", "--logs"]), /^pong$/m);
    const inBilling = startPod("billing", "api", [
        "reply",
        "billing.jobs",
        "done",
        "--queue",
        "workers",
        "--service",
        "billing_api",
    ]);
    const inWeb = startPod("web", "front", ["register", "www", "--port", "80"]);

    // Everybody finds both services, but sees no users or subjects.
    const get = (path) => fetch(`http://natter-lookupd.pods:4161${path}`);
    for (const name of ["billing_api", "www"])
        await until(async () => (await (await get(`/services/${name}`)).json()).instances?.[0].status === "ok");
    for (const path of ["/services/billing_api", "/metrics"])
        assert.doesNotMatch(await (await get(path)).text(), /billing\.jobs|serviceaccount/);
    for (const path of ["/clients", "/subjects", "/queues", "/traffic", "/events"])
        assert.equal((await get(path)).status, 401, path);

    await until(() => /^done/.test(inBilling("req", "billing.jobs", "7", "--raw", "--timeout", "30s")));
    assert.match(inWeb("pub", "billing.jobs", "7"), /Permissions Violation/i);
    for (const pattern of ["billing.>", "*.jobs", ">", "_INBOX.>", "_REPLY.billing.>"])
        assert.match(inWeb("sub", pattern), /Permissions Violation/i);
    for (const name of ["billing", "billing_api"]) assert.match(inWeb("register", name), /may not register/);
    assert.match(inBilling("register", "www"), /may not register/);

    // billing answers a request of web at another node, and cannot read its inbox.
    const hosts = run("kubectl", [
        "-n",
        "pods",
        "get",
        "pods",
        "-l",
        "app.kubernetes.io/component=node",
        "-o",
        "jsonpath={..podIP}",
    ]).split(" ");
    assert.match(await logIn(test, hosts[0], "web", "front", "other")(), /Authorization Violation/);
    const web = logIn(test, hosts[0], "web", "front");
    await web("SUB _REPLY.web.a.* 1");
    const billing = logIn(test, hosts[1], "billing", "api");
    await billing("SUB billing.ask 1");
    const [, reply] = await until(async () => {
        await web("PUB billing.ask _REPLY.web.a.1 0", "");
        return (await billing()).match(/MSG billing.ask 1 (\S+) 0/);
    });
    const seen = await billing(`SUB ${reply} 2`, "SUB _REPLY.*.*.* 3", `PUB ${reply} 4`, "paid");
    await until(async () => (await web()).includes("MSG _REPLY.web.a.1 1 4\r\npaid"));
    assert.equal(seen.match(/Violation for Subscription/g).length, 2);
    assert.doesNotMatch(seen, /paid/);
}

module.exports = { separateNamespaces };
