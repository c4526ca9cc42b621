"use strict";
// Releases of the chart and the servers of 1.1.0 go to this version and back, on a real Kubernetes: ./kubernetes runs
// this script inside. The client is the CLI of 1.1.0. The releases run side by side, since they mostly wait.

const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const { join } = require("node:path");
const { before, describe, it } = require("node:test");
const { promisify } = require("node:util");
const { older } = require("../../integration/upgrade/older.js");
const { pause, until } = require("../../support/harness");
const { chart } = require("./render.js");

const { NATTER_IMAGE, NATTER_OLDER, NATTER_OLDER_IMAGE } = process.env;
const NODES = 2;
const VALUES = [
    `replicas=${NODES},lookupd.replicas=1,drainSeconds=2`,
    "resources.requests.cpu=50m,resources.requests.memory=64Mi", // for machines with two cores
    "config.last_value={price.*}",
].join();

const NO_USERS = ["--set", "anonymousClients=true"];

const RELEASES = [
    { name: "open", title: "without a login, and with the same values again", flags: ["--set", VALUES, ...NO_USERS] },
    { name: "reused", title: "without a login, and with --reuse-values", flags: ["--reuse-values"] },
    {
        name: "users",
        title: "with users, and with --reset-then-reuse-values",
        flags: ["--reset-then-reuse-values"],
        users: ["--set", "config.authorization.users[0].user=app,config.authorization.users[0].password=s3cret"],
        login: ["--user", "app", "--password", "s3cret"],
    },
];

const run = async (program, ...args) => (await promisify(execFile)(program, args, { timeout: 420_000 })).stdout;
const kubectl = (...args) => run("kubectl", "--namespace", "natter", ...args);
const helm = (...args) => run("helm", "--namespace", "natter", ...args, "--wait", "--timeout", "6m");
const setImage = (image) => ["--set", `image.repository=${image.replace(":", ",image.tag=")}`];
const eventually = (condition, what) => until(condition, what, 120_000);

async function pods(release) {
    const selector = `app.kubernetes.io/instance=${release},app.kubernetes.io/component in (node,lookupd)`;
    const { items } = JSON.parse(await kubectl("get", "pods", "--selector", selector, "--output", "json"));
    return items.map(({ metadata, spec, status }) => ({
        name: metadata.name,
        address: status.podIP,
        image: spec.containers[0].image,
        isServingNode:
            metadata.labels["app.kubernetes.io/component"] === "node" &&
            !metadata.deletionTimestamp &&
            Boolean(status.containerStatuses?.[0].ready),
    }));
}

const servingNodes = async (release) => (await pods(release)).filter(({ isServingNode }) => isServingNode);

/** Returns the serving nodes, each of which must have routes to all others. */
async function expectOneCluster(release) {
    const routesOf = async ({ address }) => {
        const response = await fetch(`http://${address}:8222/routez`, { signal: AbortSignal.timeout(10_000) });
        return (await response.json()).routes.map((route) => route.remote_name);
    };
    const candidates = await servingNodes(release);
    const routes = await Promise.all(candidates.map((node) => routesOf(node).catch(() => [])));
    // A node may have begun to stop meanwhile.
    const remaining = (await servingNodes(release)).map(({ name }) => name);
    const nodes = candidates
        .map((node, i) => ({ ...node, routes: routes[i] }))
        .filter(({ name }) => remaining.includes(name));

    for (const node of nodes)
        for (const { name } of nodes)
            assert.ok(name === node.name || node.routes.includes(name), `${node.name} has no route to ${name}`);
    return nodes;
}

/** Runs helm with <args>, and watches the nodes until all servers have <image>. */
async function replaceServers(release, image, ...args) {
    let isOver = false;
    let wereMixed = false;
    const replace = async () => {
        await helm(...args);
        await eventually(async () => (await pods(release)).every((pod) => pod.image === image), "old pods are gone");
    };
    const watch = async () => {
        for (; !isOver; await pause(1000)) {
            const nodes = await expectOneCluster(release);
            wereMixed ||= new Set(nodes.map((node) => node.image)).size === 2;
        }
    };

    await Promise.all([replace().finally(() => (isOver = true)), watch()]);
    assert.ok(wereMixed, "nodes of both versions served together");
}

describe("a release of 1.1.0 locks nobody out in an upgrade and a rollback", { concurrency: true }, () => {
    before(() => kubectl("create", "namespace", "natter"));

    for (const { name, title, flags, users = NO_USERS, login = [] } of RELEASES) {
        it(title, { timeout: 1_200_000 }, async () => {
            const natter = (host, ...args) => run(older.natter, ...args, "--server", `nats://${host}:4222`);
            const service = `${name}-natter.natter`;
            const olderChart = join(NATTER_OLDER, "deploy/helm/natter");

            await helm("install", name, olderChart, "--set", VALUES, ...users, ...setImage(NATTER_OLDER_IMAGE));
            const secret = JSON.parse(await kubectl("get", "secret", `${name}-natter-passwords`, "--output", "json"));
            const stored = [];

            async function expectSameAccess(step) {
                await eventually(() => natter(service, "pub", `price.${step}`, step, ...login).then(() => true));
                stored.push(step);
                if (login.length > 0) await assert.rejects(natter(service, "pub", "a", "b"), /authorization/i);

                const nodes = await expectOneCluster(name);
                assert.equal(nodes.length, NODES);
                for (const { address } of nodes) {
                    const options = ["--count", String(stored.length), "--timeout", "30s", "--raw", ...login];
                    const prices = await natter(address, "sub", "price.*", ...options);
                    assert.deepEqual(prices.trim().split("\n").sort(), stored.toSorted());
                }

                const askDaemon = (password) =>
                    fetch(`http://${name}-natter-api.natter:4161/nodes`, {
                        headers: { authorization: `Basic ${btoa(`operator:${password}`)}` },
                    });
                const listed = async () =>
                    (await (await askDaemon(atob(secret.data["operator-password"]))).json()).nodes;
                await eventually(async () => {
                    const names = (await listed()).map((node) => node.name);
                    return nodes.every((node) => names.includes(node.name));
                }, "the daemon accepts the operator's password, and lists the nodes");
                assert.equal((await askDaemon("wrong")).status, 401);
            }

            await expectSameAccess("installed");
            await replaceServers(name, NATTER_IMAGE, "upgrade", name, chart, ...flags, ...setImage(NATTER_IMAGE));
            await expectSameAccess("upgraded");
            await replaceServers(name, NATTER_OLDER_IMAGE, "rollback", name);
            await expectSameAccess("rolled-back");
        });
    }
});
