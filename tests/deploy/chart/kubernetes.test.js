"use strict";
// The chart on a real Kubernetes: ./kubernetes runs this script inside. `run` sets the variables NATTER_*.
const assert = require("node:assert/strict");
const { execFile, execFileSync, spawnSync } = require("node:child_process");
const { once } = require("node:events");
const { mkdtempSync, rmSync } = require("node:fs");
const { get } = require("node:http");
const { connect } = require("node:net");
const { tmpdir } = require("node:os");
const { join } = require("node:path");
const { createInterface } = require("node:readline");
const { after, before, describe, it } = require("node:test");
const { promisify } = require("node:util");
const { pause, spawnChild, until: waitUntil } = require("../../support/harness");
const { tryUpgrades, updateHub } = require("./hub-update.js");
const { chart, here } = require("./render.js");
const { separateNamespaces } = require("./service-accounts.js");

const [repository, tag] = process.env.NATTER_IMAGE.split(":");
const small = "resources.requests.cpu=50m,resources.requests.memory=64Mi"; // for machines with two cores
// updateFiles() takes the place of the Job that waits for the kubelet. --reset-then-reuse-values would drop a null.
const noWait = "merge.Job/reload.metadata.annotations.helm\\.sh/hook=post-delete";
const image = `image.repository=${repository},image.tag=${tag},${small},${noWait}`;
const work = mkdtempSync(join(tmpdir(), "natter-kubernetes-"));
after(() => rmSync(work, { recursive: true }));

// The time limit of a test cannot interrupt a synchronous call, so each command has its own.
const run = (program, ...args) =>
    execFileSync(program, args, { encoding: "utf8", stdio: ["ignore", "pipe", "inherit"], timeout: 420_000 });
const kubectl = (...args) => run("kubectl", "--namespace", "natter", ...args);
const helm = (...args) => run("helm", "--namespace", "natter", ...args);

/** The arguments of helm that install or change a release, and wait until it is ready. Values of earlier calls stay. */
const upgrade = (release, ...values) => [
    "upgrade",
    "--install",
    release,
    chart,
    "--reset-then-reuse-values",
    "--set",
    [image, ...values].join(),
    "--wait",
    "--timeout",
    "5m",
];
const deploy = (release, ...values) => {
    helm(...upgrade(release, ...values));
    updateFiles();
};

/** Helm has to refuse these arguments for this reason, and change neither nodes nor ConfigMaps. */
function expectRefusal(reason, ...args) {
    const state = () => [nodes("shop"), kubectl("get", "configmaps", "--output", "jsonpath={.items[*].data}")];
    const before = state();
    const { status, stderr } = spawnSync("helm", ["--namespace", "natter", ...args], { encoding: "utf8" });
    assert.equal(status, 1, stderr);
    assert.match(stderr, reason);
    assert.deepEqual(state(), before);
}

/** After a refused rollback, Helm refuses upgrades until this has run, as the guide says. */
const forgetRollback = () => kubectl("delete", "secret", "--selector", "owner=helm,name=shop,status=pending-rollback");

/** Creates a Secret with a certificate for these names. All have the same CA. */
function createCertificate(name, names) {
    run(
        "sh",
        "-ec",
        `cd "$1"
    [ -f ca.crt ] || openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout ca.key -out ca.crt -days 2 -subj /CN=ca 2>/dev/null
    openssl req -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout tls.key -out tls.csr -subj /CN=natter 2>/dev/null
    echo "subjectAltName = $2" >names
    openssl x509 -req -in tls.csr -CA ca.crt -CAkey ca.key -CAcreateserial -days 2 -extfile names -out tls.crt 2>/dev/null`,
        "sh",
        work,
        names,
    );
    kubectl(
        "create",
        "secret",
        "generic",
        name,
        ...["ca.crt", "tls.crt", "tls.key"].map((file) => `--from-file=${join(work, file)}`),
    );
}

/** Running pods now see the present ConfigMaps and Secrets: see ./kubernetes. Pods that end meanwhile need nothing. */
function updateFiles() {
    const { status, stderr } = spawnSync(
        "kubectl",
        ["--namespace", "natter", "annotate", "pods", "--all", "--overwrite", `natter/updated=${Date.now()}`],
        { encoding: "utf8" },
    );
    assert.ok(status === 0 || /^(Error from server \(NotFound\): pods .*\n)+$/.test(stderr), stderr);
}

const nodes = (release) =>
    kubectl(
        "get",
        "pods",
        "--output",
        "name",
        "--selector",
        `app.kubernetes.io/instance=${release},app.kubernetes.io/component=node`,
    )
        .trim()
        .split("\n")
        .sort();

/** The pods of nodes ("node") or lookup daemons ("lookupd") of the release "shop", without those that are ending. */
function pods(component) {
    const { items } = JSON.parse(
        kubectl(
            "get",
            "pods",
            "--output",
            "json",
            "--selector",
            `app.kubernetes.io/instance=shop,app.kubernetes.io/component=${component}`,
        ),
    );
    return items
        .filter(({ metadata }) => !metadata.deletionTimestamp)
        .map(({ metadata, status }) => {
            const { state, ready } = status.containerStatuses?.[0] ?? {};
            return {
                name: metadata.name,
                address: status.podIP,
                isRunning: Boolean(state?.running),
                isReady: Boolean(ready),
            };
        });
}

const page = async ({ address }, port, path) => (await fetch(`http://${address}:${port}${path}`)).text();
const secret = (name) => kubectl("get", "secret", name, "--output", "jsonpath={.data}");

/** Waits until `condition` returns something true. */
const until = (condition) => waitUntil(condition, String(condition), 120_000);

/** The INFO of a node. */
async function info(host, port = 4222) {
    const socket = connect(port, host);
    try {
        const [line] = await once(createInterface(socket), "line");
        return JSON.parse(line.replace("INFO ", ""));
    } finally {
        socket.destroy();
    }
}

it("installs where only restricted pods are allowed", { timeout: 400_000 }, () => {
    kubectl("create", "namespace", "natter");
    kubectl("label", "namespace", "natter", "pod-security.kubernetes.io/enforce=restricted");
    deploy("shop", "toolbox=true", "drainSeconds=10", "redis.enabled=true", "mqtt.enabled=true");
    assert.equal(nodes("shop").length, 3);
});

it("admits only clients with the generated password, as its notes say", { timeout: 60_000 }, () => {
    assert.match(helm("get", "notes", "shop"), /get secret shop-natter-client/);
    const login = Object.entries(JSON.parse(secret("shop-natter-client"))).map(([name, text]) => [name, atob(text)]);
    const publish = (variables) =>
        spawnSync(process.env.NATTER_CLI, ["pub", "a", "b", "--server", "nats://shop-natter.natter:4222"], {
            env: { ...process.env, ...variables },
        }).status;
    assert.notEqual(publish({}), 0);
    assert.equal(publish(Object.fromEntries(login)), 0);
});

it("passes helm test with ServiceAccounts, and keeps namespaces apart", { timeout: 600_000 }, (test) =>
    separateNamespaces(test, image),
);

it("has a toolbox that knows the nodes", { timeout: 60_000 }, async () => {
    const natter = (...args) => kubectl("exec", "deployment/shop-natter-toolbox", "--", "/natter", ...args);
    await until(() => nodes("shop").every((pod) => natter("nodes").includes(pod.replace("pod/", ""))));
    natter("pub", "orders.paid", "7");
    assert.equal(
        kubectl(
            "get",
            "pods",
            "--selector",
            "app.kubernetes.io/component=toolbox",
            "--output",
            "jsonpath={.items[0].status.containerStatuses[0].restartCount}",
        ),
        "0",
    );
});

it("lets the operator drain a node, as its notes say", { timeout: 60_000 }, async (test) => {
    const forward = spawnChild("kubectl", [
        "--namespace",
        "natter",
        "port-forward",
        "deployment/shop-natter-lookupd",
        "4161",
    ]);
    test.after(() => forward.kill());
    await once(createInterface(forward.stdout), "line");
    const password = JSON.parse(secret("shop-natter-passwords"))["operator-password"];
    process.env.NATTER_LOOKUPD = `http://operator:${Buffer.from(password, "base64")}@127.0.0.1:4161`;
    const natter = (...args) => JSON.parse(run(process.env.NATTER_CLI, ...args, "--json"));
    const names = nodes("shop").map((pod) => pod.replace("pod/", ""));
    await until(() => names.every((name) => JSON.stringify(natter("nodes")).includes(`"${name}"`)));
    assert.equal(natter("drain", names[0]).state, "draining");
    assert.equal(natter("undrain", names[0]).state, "up");
});

it("reloads changed options and users without new pods", { timeout: 500_000 }, async () => {
    deploy("shop", "config.authorization.token=open");
    await until(() => nodes("shop").length === 3);
    const before = nodes("shop");
    deploy("shop", "config.max_payload=2mb", "config.authorization.token=sesame");
    await until(async () => {
        const { max_payload: payload, auth_required: asks } = await info("shop-natter.natter");
        return payload === 2 << 20 && asks;
    });
    assert.deepEqual(nodes("shop"), before);
});

it("keeps a changed password in upgrades and rollbacks", { timeout: 300_000 }, () => {
    kubectl(
        "patch",
        "secret",
        "shop-natter-passwords",
        "--type",
        "merge",
        "--patch",
        '{"stringData": {"operator-password": "sesame"}}',
    );
    const changed = secret("shop-natter-passwords");
    deploy("shop", "config.max_payload=3mb");
    helm("rollback", "shop", "--wait");
    assert.equal(secret("shop-natter-passwords"), changed);
});

it("refuses invalid options before anything changes", { timeout: 300_000 }, () => {
    const reason = /unknown field .*max_playload/;
    expectRefusal(reason, ...upgrade("shop", "config.max_playload=1"));
    deploy("shop", "config.max_payload=4mb");
    expectRefusal(reason, "rollback", "shop"); // to the revision that was refused
    forgetRollback();
});

/** Clients that send requests to each other all the time, through the Service of the nodes. */
class Clients {
    static processes = 2;
    static each = 40; // in each process

    async start() {
        this.programs = Array.from({ length: Clients.processes }, (_, i) => {
            const program = spawnChild(
                "node",
                [
                    join(here, "clients.js"),
                    "nats://shop-natter.natter:4222",
                    String(i * Clients.each),
                    String(Clients.each / 2),
                    String(Clients.each / 2),
                ],
                { stdio: ["ignore", "pipe", "inherit"] },
            );
            return { program, output: createInterface(program.stdout)[Symbol.asyncIterator]() };
        });
        for (const { output } of this.programs) assert.equal((await output.next()).value, "ready");
    }

    /** No request got "No responders" so far, and none failed twice in a row, unless the client's own node had closed
     * the connection. */
    async expectReplies() {
        for (const [i, { program, output }] of this.programs.entries()) {
            program.kill("SIGUSR2");
            const totals = JSON.parse((await output.next()).value);
            console.log(`clients ${i}`, totals);
            const { requests, failed, failed_twice, no_responders } = totals;
            assert.ok(requests > 0);
            assert.deepEqual({ failed, failed_twice, no_responders }, { failed: 0, failed_twice: 0, no_responders: 0 });
        }
    }

    /** Waits until each client has answered a request to all. Some may miss one while they move to another node. */
    async expectAnswersOfAll() {
        const count = Clients.each * Clients.processes;
        const answered = new Set();
        await until(() => {
            const { stdout } = spawnSync(
                process.env.NATTER_CLI,
                [
                    "req",
                    "all",
                    "",
                    "--replies",
                    String(count),
                    "--timeout",
                    "1s",
                    "--raw",
                    "--server",
                    "nats://shop-natter.natter:4222",
                ],
                { encoding: "utf8" },
            );
            for (const id of stdout.trim().split("\n")) answered.add(id);
            return answered.size === count;
        });
    }

    stop() {
        for (const { program } of this.programs ?? []) program.kill("SIGKILL");
    }
}

/** Asks the daemons for a node five times a second, until the test ends. Returns the totals, which keep changing. */
function askDaemons(test) {
    const totals = { asked: 0, refused: 0, refused_twice: 0 };
    const ask = () =>
        new Promise((resolve) => {
            // A new connection each time, so that the Service chooses the daemon.
            get("http://shop-natter-api.natter:4161/connect", { agent: false }, (response) => {
                response.on("error", () => {}).resume();
                resolve(response.statusCode === 200);
            }).on("error", () => resolve(false));
        });
    let isOver = false;
    test.after(() => {
        isOver = true;
    });
    (async () => {
        for (let wasRefused = false; !isOver; await pause(200)) {
            const isRefused = !(await ask());
            totals.asked++;
            totals.refused += isRefused;
            totals.refused_twice += isRefused && wasRefused;
            wasRefused = isRefused;
        }
    })();
    return totals;
}

/** Whether all nodes are ready, and have a route to each other. */
async function isWhole(count = 3) {
    const all = pods("node");
    const routes = await Promise.all(all.map(async (pod) => JSON.parse(await page(pod, 8222, "/routez")).num_routes));
    return (
        all.length === count && all.every(({ isReady }) => isReady) && routes.every((number) => number === count - 1)
    );
}

/** Something has split the cluster at the time `begun`. Within 30 seconds, the metrics of the node `alone` and all
 * lookup daemons have to
 *  say so. `kind` is that of the daemons' problem. */
async function expectReport(begun, alone, kind) {
    const daemons = pods("lookupd");
    const secondsUntil = async (condition) => (await until(condition), (Date.now() - begun) / 1000);
    const [metrics, problems] = await Promise.all([
        secondsUntil(async () => /^natter_cluster_alone\{.*\} 1$/m.test(await page(alone, 8222, "/metrics"))),
        secondsUntil(async () => {
            const lists = await Promise.all(
                daemons.map(async (pod) => JSON.parse(await page(pod, 4161, "/problems")).problems),
            );
            return lists.every((list) => list.some((problem) => problem.kind === kind));
        }),
    ]);
    console.log(`${kind}: in the metrics after ${metrics} s, in /problems after ${problems} s`);
    assert.ok(Math.max(metrics, problems) < 30);
}

const setPasswords = (...passwords) =>
    kubectl(
        "patch",
        "secret",
        "shop-natter-passwords",
        "--patch",
        JSON.stringify({ data: { "cluster-password": Buffer.from(passwords.join("\n")).toString("base64") } }),
    );

/** Deletes a node. Returns the pod that replaces it, as soon as it runs. */
async function replaceNode() {
    const before = pods("node").map(({ name }) => name);
    kubectl("delete", "pod", before[0], "--wait=false");
    return until(() => pods("node").find(({ name, isRunning }) => isRunning && !before.includes(name)));
}

describe("while clients work", () => {
    const clients = new Clients();
    before(async () => {
        deploy("shop", "config.authorization=null", "anonymousClients=true");
        await until(() => nodes("shop").length === 3);
        await until(async () => !(await info("shop-natter.natter")).auth_required);
        await clients.start();
    });
    after(() => clients.stop());

    const inBackground = (program, ...args) => promisify(execFile)(program, ["--namespace", "natter", ...args]);
    const startUpgrade = (...values) => inBackground("helm", ...upgrade("shop", ...values));

    /** Waits until all old pods have gone. Then all connections between the servers have to use TLS. */
    async function expectUpdate() {
        await inBackground(
            "kubectl",
            "rollout",
            "status",
            "--timeout=5m",
            "deployment/shop-natter",
            "deployment/shop-natter-lookupd",
        );
        await until(
            async () =>
                (
                    await inBackground(
                        "kubectl",
                        "get",
                        "pods",
                        "--output",
                        "name",
                        "--selector",
                        "app.kubernetes.io/component in (node, lookupd)",
                    )
                ).stdout
                    .trim()
                    .split("\n").length === 5,
        );
        await until(() => isWhole());
        for (const [component, port, path, list] of [
            ["node", 8222, "/routez", "routes"],
            ["lookupd", 4161, "/nodes", "nodes"],
        ]) {
            for (const pod of pods(component))
                assert.deepEqual(
                    [...new Set(JSON.parse(await page(pod, port, path))[list].map(({ encrypted }) => encrypted))],
                    [true],
                    pod.name,
                );
        }
        await clients.expectReplies();
    }

    /** A single connection may reach a daemon in the moment in which it stops. */
    function expectNodesOffered(totals) {
        console.log("/connect", totals);
        assert.ok(totals.asked > 0);
        assert.equal(totals.refused_twice, 0);
    }

    it(
        "switches TLS between servers on in two steps without a pause, also if an old node restarts meanwhile",
        { timeout: 900_000 },
        async (test) => {
            const before = { nodes: nodes("shop"), passwords: secret("shop-natter-passwords") };
            const lookups = askDaemons(test);
            const ends = {};
            const watch = spawnChild("kubectl", [
                "--namespace",
                "natter",
                "get",
                "pods",
                "--watch",
                "--selector",
                "app.kubernetes.io/component=node",
                "--output",
                'jsonpath={.metadata.name} {.status.containerStatuses[0].state.terminated.exitCode}{"\\n"}',
            ]);
            test.after(() => watch.kill());
            createInterface(watch.stdout).on("line", (line) => {
                const [name, code] = line.split(" ");
                if (code) ends[`pod/${name}`] = Number(code);
            });

            createCertificate("cluster", "DNS:shop-natter-lookupd");
            const tls = "tls.cluster.enabled=true,tls.cluster.secretName=cluster";
            expectRefusal(/switch TLS on in two steps/, ...upgrade("shop", tls));

            kubectl("rollout", "pause", "deployment/shop-natter"); // so that an old template replaces the deleted node
            const firstStep = startUpgrade(tls, "tls.cluster.allowNonTLS=true");
            await until(() => kubectl("get", "deployment/shop-natter", "--output", "yaml").includes("cluster-tls"));
            const restarted = await replaceNode();
            await until(() => pods("node").some(({ name, isReady }) => name === restarted.name && isReady));
            assert.doesNotMatch(
                kubectl("get", "pod", restarted.name, "--output", "jsonpath={.spec.volumes[*].name}"),
                /cluster-tls/,
            );
            kubectl("rollout", "resume", "deployment/shop-natter");
            await firstStep;
            await startUpgrade("tls.cluster.allowNonTLS=false", "checkConfig=never"); // saves the time of the Jobs
            await expectUpdate();
            assert.deepEqual(
                before.nodes.map((pod) => ends[pod]),
                [0, 0, 0],
                "each node ended by itself",
            );
            assert.equal(secret("shop-natter-passwords"), before.passwords);
            assert.equal(
                kubectl("get", "configmaps", "--output", "name").match(/shop-natter-node-/g).length,
                2,
                "older ones are deleted",
            );
            expectNodesOffered(lookups);
        },
    );

    it("does not switch it off in one step, or by a rollback", { timeout: 300_000 }, () => {
        expectRefusal(/switch TLS off in two steps/, ...upgrade("shop", "tls.cluster.enabled=false"));
        const { revision } = JSON.parse(helm("history", "shop", "--output", "json")).at(-3);
        expectRefusal(/this-change-needs-steps/, "rollback", "shop", String(revision));
        forgetRollback();
    });

    it("changes the password between nodes, also with a node that starts meanwhile", { timeout: 300_000 }, async () => {
        const before = pods("node").map(({ name }) => name);
        const old = Buffer.from(JSON.parse(secret("shop-natter-passwords"))["cluster-password"], "base64").toString();
        const servers = () => [...pods("node"), ...pods("lookupd")].map(({ name }) => name);
        const logged = (pod, text) => kubectl("logs", pod, "--all-containers", "--tail=-1").split(text).length - 1;

        setPasswords("sesame", old);
        await replaceNode(); // the new one reads the new file before the others
        updateFiles();
        await until(() => servers().every((pod) => logged(pod, "2 passwords are valid") > 0));
        const changes = Object.fromEntries(servers().map((pod) => [pod, logged(pod, "reload.done")]));
        setPasswords("sesame");
        updateFiles();
        await until(() => Object.entries(changes).every(([pod, count]) => logged(pod, "reload.done") > count));
        await until(() => isWhole());
        assert.equal(pods("node").filter(({ name }) => before.includes(name)).length, 2, "no other node has restarted");
        await clients.expectReplies();
    });

    it(
        "gives a node with another password no clients, and reports it within 30 seconds",
        { timeout: 300_000 },
        async () => {
            setPasswords("open"); // the others still have the old one
            const begun = Date.now();
            const refused = await replaceNode();
            await expectReport(begun, refused, "login_refused");

            await until(() => nodes("shop").length === 3); // the clients of the old node have moved
            const { total_connections: connections } = JSON.parse(await page(refused, 8222, "/varz"));
            assert.deepEqual([pods("node").find(({ name }) => name === refused.name).isReady, connections], [false, 0]);

            updateFiles();
            await until(() => isWhole());
            await clients.expectAnswersOfAll();
            await clients.expectReplies();
        },
    );

    it("starts a node without lookup daemons", { timeout: 300_000 }, async () => {
        kubectl("scale", "deployment/shop-natter-lookupd", "--replicas=0", "--timeout=1m");
        await until(
            () =>
                kubectl("get", "pods", "--output", "name", "--selector", "app.kubernetes.io/component=lookupd") === "",
        );
        await replaceNode();
        await until(() => nodes("shop").length === 3 && isWhole()); // the clients of the old node have moved
        await clients.expectAnswersOfAll();
        kubectl("scale", "deployment/shop-natter-lookupd", "--replicas=2");
        await until(async () => {
            const lists = await Promise.all(pods("lookupd").map((pod) => page(pod, 4161, "/nodes")));
            return lists.length === 2 && lists.every((list) => pods("node").every(({ name }) => list.includes(name)));
        });
        await clients.expectReplies();
    });
});

it("reports a split of the network within 30 seconds", { timeout: 120_000 }, async () => {
    const [alone] = pods("node");
    const networks = run("ip", "netns", "list")
        .trim()
        .split("\n")
        .map((line) => line.split(" ")[0]);
    const network = networks.find((name) => run("ip", "-n", name, "address").includes(` ${alone.address}/`));
    const filter = (change) =>
        run(
            "ip",
            "netns",
            "exec",
            network,
            "iptables",
            change,
            "INPUT",
            "-p",
            "tcp",
            "-m",
            "multiport",
            "--ports",
            "6222",
            "-j",
            "DROP",
        );

    filter("--append"); // the node hears the lookup daemons, but no other node
    await expectReport(Date.now(), alone, "split");
    filter("--delete");
    await until(() => isWhole());
});

it(
    "accepts any change when all servers have stopped: another name, TLS, and a port of the machine",
    { timeout: 400_000 },
    () => {
        createCertificate("clients", `DNS:shop-natter.natter,IP:${process.env.NODE_ADDRESS}`);
        const values = [
            "clusterName=orders",
            "replicas=2",
            "tls.clients.enabled=true",
            "tls.clients.secretName=clients",
            "tls.cluster.enabled=true",
            "tls.cluster.allowNonTLS=false",
            "external.type=NodePort",
            "external.nodePort=30422",
            "external.allowAnonymous={nats}",
        ];
        expectRefusal(/clusterName: .* stop all servers first/, ...upgrade("shop", ...values));
        kubectl("delete", "deployment", "shop-natter", "shop-natter-lookupd", "--cascade=foreground");
        deploy("shop", ...values);
    },
);

it("connects clients, nodes and lookup daemons with TLS", { timeout: 400_000 }, () => {
    // The publisher and the subscriber are at different nodes in every other case: try several times.
    for (let i = 0; i < 4; i++) assert.match(helm("test", "shop", "--logs"), /^pong$/m);
});

it("serves clients outside the cluster at a port of the machine", { timeout: 400_000 }, async () => {
    const host = process.env.NODE_ADDRESS;
    await until(async () => {
        const { server_id: id, connect_urls: urls = [] } = await info(host, 30422);
        return id !== undefined && urls.length === 0; // no address suits both pods and external clients
    });
    assert.match(
        run(
            process.env.NATTER_CLI,
            "pub",
            "orders.paid",
            "7",
            "--server",
            `tls://${host}:30422`,
            "--tlsca",
            join(work, "ca.crt"),
        ),
        /^$/,
    );
});

it('upgrades a hub, and no request to or from its leaf nodes gets "No responders"', { timeout: 600_000 }, (test) =>
    updateHub(test, image),
);

it(
    "refuses to publish a hub's clients without a login, and says if it skips a check",
    { timeout: 120_000 },
    tryUpgrades,
);
