"use strict";
// Cases of kubernetes.test.js with a hub. All its nodes are replaced, while requests cross its leaf connections.
//
// Hub and leaf node are releases of the same name in two namespaces. The leaf node comes in through the hub's published
// port.
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const { promisify } = require("node:util");
const { pause, until } = require("../../support/harness");
const { chart } = require("./render.js");
const { connect } = require("nats");

const CLIENTS = 16; // on each side. A node that drains closes one after another, so some are always there.
const PAUSE_MS_MAX = 15; // between two requests of a client. Together they send one in about each millisecond.
const NO_RESPONDERS = "503";
const NODES = ["--selector", "app.kubernetes.io/instance=shop,app.kubernetes.io/component=node"];

// The clients are in this process, so nothing may block it.
const run = async (program, namespace, ...args) =>
    (await promisify(execFile)(program, ["--namespace", namespace, ...args])).stdout;
const nodes = async (namespace) =>
    (await run("kubectl", namespace, "get", "pods", "--output", "name", ...NODES)).trim().split("\n");
const upgrade = (namespace, values, ...options) =>
    run(
        "helm",
        namespace,
        "upgrade",
        "--install",
        "shop",
        chart,
        "--reset-then-reuse-values",
        "--set",
        values,
        ...options,
    );
const untilReady = (namespace) =>
    run("kubectl", namespace, "rollout", "status", "deployment,statefulset", ...NODES, "--timeout=4m");

/** Connects clients that answer requests to `namespace`. */
function connectClients(test, namespace) {
    return Promise.all(
        Array.from({ length: CLIENTS }, async () => {
            const client = await connect({
                servers: `shop-natter.${namespace}`,
                waitOnFirstConnect: true,
                ignoreClusterUpdates: true,
                maxReconnectAttempts: -1,
                reconnectTimeWait: 50,
            });
            test.after(() => client.close());
            client.subscribe(namespace, { queue: "workers", callback: (error, message) => message.respond() });
            await client.flush();
            return client;
        }),
    );
}

/** Sends requests until the clients are closed. Returns the counts, which grow meanwhile. A request times out if the
 *  hub closes the client that has sent it or should answer it. */
function sendRequests(clients, subject) {
    const counts = { answered: 0, noResponders: 0, timedOut: 0 };
    for (const client of clients) {
        (async () => {
            for (; !client.isClosed(); await pause(Math.random() * PAUSE_MS_MAX)) {
                counts[
                    await client.request(subject, "", { timeout: 2000 }).then(
                        () => "answered",
                        ({ code }) => (code === NO_RESPONDERS ? "noResponders" : "timedOut"),
                    )
                ]++;
            }
        })();
    }
    return counts;
}

/** `common` has the values that all releases need. */
async function updateHub(test, common) {
    const small = `${common},replicas=2,lookupd.replicas=1,drainSeconds=15,leafnodes.secretName=login,anonymousClients=true`;
    const sides = {
        hub:
            "leafnodes.port=7422,leafnodes.authorization.user=site,leafnodes.authorization.password=<< $PASSWORD >>," +
            "external.type=NodePort,external.publish={leafnodes},external.nodePorts.leafnodes=30742",
        workshop: "clusterName=workshop,leafnodes.remotes[0].url=<< $HUB_URL >>",
    };
    const [atHub, atLeaf] = await Promise.all(
        Object.entries(sides).map(async ([namespace, values]) => {
            await run("kubectl", namespace, "create", "namespace", namespace);
            await run(
                "kubectl",
                namespace,
                "create",
                "secret",
                "generic",
                "login",
                "--from-literal=PASSWORD=sesame",
                `--from-literal=HUB_URL=nats-leaf://site:sesame@${process.env.NODE_ADDRESS}:30742`,
            );
            await upgrade(namespace, `${small},${values}`);
            await untilReady(namespace);
            return connectClients(test, namespace);
        }),
    );
    await until(
        () =>
            Promise.all([
                ...atHub.map((client) => client.request("workshop")),
                ...atLeaf.map((client) => client.request("hub")),
            ]),
        "requests cross in both directions",
        120_000,
    );

    const before = await nodes("hub");
    const counts = { down: sendRequests(atHub, "workshop"), up: sendRequests(atLeaf, "hub") };
    await upgrade("hub", "config.max_pending=32mb,checkConfig=never"); // needs a restart
    await untilReady("hub");
    await until(
        () =>
            pause(500)
                .then(() => nodes("hub"))
                .then((now) => !now.some((pod) => before.includes(pod))),
        "the old nodes have ended",
        120_000,
    );
    const {
        down: { answered: down },
        up: { answered: up },
    } = counts;
    await until(() => counts.down.answered > down + 100 && counts.up.answered > up + 100, "requests still cross");

    console.log("requests during the update of the hub:", counts);
    assert.deepEqual([counts.down.noResponders, counts.up.noResponders], [0, 0]);
    // A gap of a millisecond may hit no request.
    assert.match(
        await run("kubectl", "workshop", "logs", ...NODES, "--tail=-1"),
        /leafnode\.disconnected .*reason="Handed Over"/,
    );
}

/** The checks for which Helm has to ask Kubernetes. They need the hub of updateHub(), and do not change it. */
async function tryUpgrades() {
    const attempt = (values) => upgrade("hub", values, "--dry-run=server");
    await run(
        "kubectl",
        "hub",
        "create",
        "secret",
        "generic",
        "users",
        "--from-literal=access.conf=authorization { timeout: 2 }",
    );
    await assert.rejects(
        attempt("accessSecret=users,external.publish={nats},external.nodePort=30423"),
        /accessSecret has no users/,
    );
    assert.match(
        await attempt("checkConfig=upgrade,envFrom[0].configMapRef.name=later"),
        /nodes was not checked[^]*ConfigMap later/,
    );
}

module.exports = { tryUpgrades, updateHub };
