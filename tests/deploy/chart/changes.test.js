"use strict";
// Changes of a running release. A small HTTP server stands for Kubernetes, so that the chart can look at its pods.
const assert = require("node:assert/strict");
const { execFile, spawnSync } = require("node:child_process");
const { once } = require("node:events");
const { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } = require("node:fs");
const { createServer } = require("node:http");
const { tmpdir } = require("node:os");
const { join } = require("node:path");
const { after, describe, it } = require("node:test");
const { isDeepStrictEqual, promisify } = require("node:util");
const { chart, find, parse, pods, readDocument } = require("./render.js");

const work = mkdtempSync(join(tmpdir(), "natter-changes-"));
const kinds = {
    v1: ["Pod", "Secret", "ConfigMap", "Service", "ServiceAccount"],
    "apps/v1": ["Deployment"],
    "autoscaling/v2": ["HorizontalPodAutoscaler"],
    "gateway.networking.k8s.io/v1": ["HTTPRoute"],
    "networking.k8s.io/v1": ["Ingress", "NetworkPolicy"],
    "policy/v1": ["PodDisruptionBudget"],
    "rbac.authorization.k8s.io/v1": ["ClusterRole", "ClusterRoleBinding"],
    "cert-manager.io/v1": ["Certificate"],
    "monitoring.coreos.com/v1": ["PodMonitor", "PrometheusRule"],
};
let live = []; // the objects in Kubernetes

/** The answer of Kubernetes to a GET, or undefined. Resources have the names of their kinds. */
function answer(path) {
    if (path === "/version") return { major: "1", minor: "33", gitVersion: "v1.33.0" };
    if (path === "/api") return { versions: ["v1"] };
    if (path === "/apis") {
        return {
            groups: Object.keys(kinds)
                .slice(1)
                .map((groupVersion) => ({
                    name: groupVersion.split("/")[0],
                    versions: [{ groupVersion, version: groupVersion.split("/")[1] }],
                })),
        };
    }
    const [, groupVersion, namespace, resource, name] =
        /^\/apis?\/(.*?v\d)(?:\/namespaces\/(.+?)\/(\w+)(?:\/(.+))?)?$/.exec(path) ?? [];
    if (resource === undefined)
        return (
            kinds[groupVersion] && {
                groupVersion,
                resources: kinds[groupVersion].map((kind) => ({ name: kind.toLowerCase(), kind, namespaced: true })),
            }
        );
    const items = live.filter(
        ({ kind, metadata }) => kind.toLowerCase() === resource && metadata.namespace === namespace,
    );
    return name
        ? items.find(({ metadata }) => metadata.name === name)
        : { apiVersion: groupVersion, kind: "List", items };
}

const server = createServer((request, response) => {
    const body = answer(request.url.split("?")[0]);
    response.writeHead(body ? 200 : 404, { "content-type": "application/json" });
    response.end(
        JSON.stringify(body ?? { apiVersion: "v1", kind: "Status", status: "Failure", reason: "NotFound", code: 404 }),
    );
})
    .listen(0, "127.0.0.1")
    .unref();
const listening = once(server, "listening");
after(() => rmSync(work, { recursive: true }));

/** Returns the objects of an upgrade to these values, or the text of the refusal. Later values replace earlier ones. */
async function upgrade(...values) {
    await listening;
    const files = values.flatMap((value, i) => {
        writeFileSync(join(work, `${i}.json`), JSON.stringify(value));
        return ["--values", join(work, `${i}.json`)];
    });
    return promisify(execFile)(
        "helm",
        [
            "template",
            "shop",
            chart,
            "--namespace",
            "trade",
            "--is-upgrade",
            "--dry-run=server",
            "--disable-openapi-validation",
            "--kube-apiserver",
            `http://127.0.0.1:${server.address().port}`,
            ...files,
        ],
        { env: { ...process.env, KUBECONFIG: join(work, "none"), KUBECACHEDIR: work } },
    ).then(
        ({ stdout }) => parse(stdout),
        ({ stderr }) => stderr,
    );
}

async function accepted(...values) {
    const objects = await upgrade(...values);
    assert.ok(Array.isArray(objects), objects);
    return objects;
}

async function refused(reason, ...values) {
    const refusal = await upgrade(...values);
    assert.match(Array.isArray(refusal) ? "accepted" : refusal, reason);
}

const hookOf = ({ metadata }) => metadata.annotations?.["helm.sh/hook"];
/** Of the hooks, only the Secrets with generated passwords stay. */
const stays = (object) => hookOf(object)?.includes("pre-install") ?? true;
const servers = (objects) =>
    pods(objects).filter(({ metadata }) => /^(node|lookupd)$/.test(metadata.labels["app.kubernetes.io/component"]));
const pem = (...names) =>
    names.map((name) => `-----BEGIN CERTIFICATE-----\n${name}\n-----END CERTIFICATE-----\n`).join("");
const secret = (name, stringData) => ({ apiVersion: "v1", kind: "Secret", metadata: { name }, stringData });

/** Objects of the user. */
const existing = [
    secret("passwords", { "cluster-password": "sesame\n" }),
    secret("two-passwords", { "cluster-password": "open\nsesame" }),
    secret("other-password", { "cluster-password": "open\n" }),
    secret("cluster", { "ca.crt": pem("A"), "tls.crt": pem("signedByA") }),
    secret("renewed", { "ca.crt": pem("A"), "tls.crt": pem("alsoSignedByA") }),
    secret("other-ca", { "ca.crt": pem("B"), "tls.crt": pem("signedByB") }),
    secret("old-with-both", { "ca.crt": pem("A", "B"), "tls.crt": pem("signedByA") }),
    secret("new-with-both", { "ca.crt": pem("B", "A"), "tls.crt": pem("signedByB") }),
    secret("operator", { "operator.conf": `operator: one\nsystem_account: A${"B".repeat(55)}\n` }),
    secret("renewed-operator", { "operator.conf": `operator: two\nsystem_account: A${"B".repeat(55)}\n` }),
    secret("other-operator", { "operator.conf": `operator: two\nsystem_account: A${"C".repeat(55)}\n` }),
    secret("no-operator", { "operator.conf": "// operator: one\n" }),
    { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "cas" }, data: { "a.crt": pem("A"), "b.crt": pem("B") } },
];

const podsOf = (objects, ready = "True") =>
    servers(objects).map(({ name, metadata, spec }) => ({
        apiVersion: "v1",
        kind: "Pod",
        metadata: { ...metadata, name: `${name}-x2x7k` },
        spec,
        status: { phase: "Running", conditions: [{ type: "Ready", status: ready }] },
    }));

/** Kubernetes now has the objects of a release, and these pods. Generated Secrets stay, unless there are no objects. */
function apply(objects, running = podsOf(objects)) {
    const generated = objects.length > 0 ? live.filter(hookOf) : [];
    live = [...existing, ...generated, ...objects.filter(stays), ...running].map(({ stringData, ...object }) => ({
        ...object,
        ...(stringData && {
            data: Object.fromEntries(
                Object.entries(stringData).map(([key, text]) => [key, Buffer.from(text).toString("base64")]),
            ),
        }),
        metadata: { namespace: "trade", ...object.metadata },
    }));
    return objects;
}

async function install(...values) {
    apply([]);
    return apply(await accepted(...values));
}

const plain = { existingSecret: "passwords" };
const optional = { ...plain, tls: { cluster: { enabled: true, allowNonTLS: true, secretName: "cluster" } } };
const required = { ...plain, tls: { cluster: { enabled: true, secretName: "cluster" } } };
const certificate = (secretName) => ({ tls: { cluster: { secretName } } });

/** The files that each of these pods gets from the objects of a release. */
const files = (objects, of = servers(objects)) =>
    of.map(({ spec }) =>
        spec.volumes.map(({ configMap, secret }) => {
            const object = objects.find(
                ({ kind, metadata }) =>
                    kind === (configMap ? "ConfigMap" : "Secret") &&
                    metadata.name === (configMap?.name ?? secret?.secretName),
            );
            return object?.data ?? object?.stringData;
        }),
    );

it("an autoscaled installation names its replicas, for a later rollback", async () => {
    const objects = await install(plain, { autoscaling: { enabled: true, minReplicas: 4 } });
    assert.equal(
        objects.find(({ kind, metadata }) => kind === "Deployment" && metadata.name === "shop-natter").spec.replicas,
        4,
    );
});

describe("the password of clients", () => {
    const generated = (objects) => objects.find(({ metadata }) => metadata.name === "shop-natter-client");
    const access = (objects) =>
        objects.findLast(
            ({ metadata }) =>
                metadata.name ===
                servers(objects)
                    .at(-1)
                    .spec.volumes.find(({ name }) => name === "access").secret.secretName,
        ).stringData["access.conf"];
    const hasPassword = (objects) => access(objects).includes("password: $CLIENT_PASSWORD");
    const users = { config: { authorization: { users: [{ user: "ann", password: "a" }] } } };

    it("is generated once for a new release, and the toolbox and helm test use it", async () => {
        const first = await install(plain, { toolbox: true });
        assert.match(generated(first).stringData.NATS_PASSWORD, /^\w{32}$/);
        assert.ok(hasPassword(first));
        assert.doesNotMatch(JSON.stringify(first), /public_reads: true/);
        for (const name of ["shop-natter-toolbox", "shop-natter-test"])
            assert.deepEqual(pods(first).find((pod) => pod.name === name).spec.containers[0].envFrom, [
                { secretRef: { name: "shop-natter-client" } },
            ]);
        find(first, "Job", "shop-natter-check-node");

        apply([...first, secret("shop-natter-client", generated(first).stringData)]);
        const second = await accepted(plain, { toolbox: true });
        assert.deepEqual([generated(second), servers(second)], [undefined, servers(first)]);
        assert.ok(hasPassword(await accepted(plain, { external: { allowAnonymous: ["websocket"] } })));
    });

    it("is not generated beside another login, or if the values allow anonymous clients", async () => {
        for (const values of [
            users,
            { serviceAccounts: { enabled: true } },
            { config: { include: "/users.conf" } },
            { tls: { clients: { enabled: true, secretName: "clients", verify: true } } },
            { anonymousClients: true },
            { external: { type: "LoadBalancer", allowAnonymous: ["nats"] } },
        ]) {
            const objects = await install(plain, values);
            assert.deepEqual([generated(objects), hasPassword(objects)], [undefined, false], JSON.stringify(values));
        }
        assert.match(access(await install(plain, users, { clientSecret: "mine" })), /"ann"[^]*CLIENT_USER/);
    });

    it("does not lock out the anonymous clients of a running release", async () => {
        const old = await install(plain, { anonymousClients: true });
        const record = find(old, "ConfigMap", "shop-natter-deployed");
        for (const [objects, running] of [
            [old, undefined],
            [old, []],
            [old.filter((object) => object !== record), undefined],
        ]) {
            apply(objects, running);
            assert.ok(!hasPassword(apply(await accepted(plain))));
            assert.ok(!hasPassword(await accepted(plain)), "the next upgrade");
        }
        assert.ok(hasPassword(await accepted(plain, { clientSecret: "mine" })));
    });

    it("takes the place of the last login that an upgrade removes", async () => {
        await install(plain, users);
        assert.ok(generated(await accepted(plain)));
        assert.ok(!hasPassword(await accepted(plain, { anonymousClients: true })));
    });

    it("needs a decision if Helm cannot ask Kubernetes", () => {
        const render = (values) =>
            spawnSync("helm", ["template", "shop", chart, "--set", `existingSecret=a,${values}`], { encoding: "utf8" });
        assert.match(render("replicas=3").stderr, /clientSecret: .* NATS_PASSWORD\. .* set anonymousClients to true/);
        assert.ok(hasPassword(parse(render("clientSecret=mine").stdout)));
        assert.ok(!hasPassword(parse(render("anonymousClients=true").stdout)));
        assert.equal(render("serviceAccounts.enabled=true").status, 0);
    });
});

describe("old pods", () => {
    // With an include, the daemons' API is private from the start, so new logins give them nothing to reload.
    const base = { ...plain, config: { include: "/base.conf" } };
    const variable = {
        env: [{ name: "PASSWORD", value: "a" }],
        config: { no_auth_user: "shop", authorization: { user: "shop", password: "<< $PASSWORD >>" } },
    };
    for (const [name, values] of Object.entries({
        "a certificate for the cluster": optional,
        "a certificate for clients": {
            tls: { clients: { enabled: true, secretName: "clients" } },
            websocket: { enabled: true },
        },
        "a variable": variable,
        "the Secret of leaf nodes": {
            clusterName: "shop",
            leafnodes: { secretName: "hub", remotes: [{ url: "<< $HUB_URL >>" }] },
        },
        "another Secret with users": { accessSecret: "users", config: { no_auth_user: "guest" } },
        "a volume": {
            config: { include: "../a/a.conf" },
            extraVolumes: [{ name: "a", emptyDir: {} }],
            extraVolumeMounts: [{ name: "a", mountPath: "/etc/natter/a" }],
        },
        "a patch of the pods": {
            config: { include: "/a.conf" },
            patch: { "Deployment/node": [{ op: "add", path: "/spec/template/spec/volumes/-", value: { name: "a" } }] },
        },
        "another image": {
            image: { tag: "next" },
            config: { future_option: 1 },
            lookupd: { config: { future_option: 1 } },
        },
    })) {
        it(`keep their files when the new ones need ${name}`, async () => {
            const old = await install(base);
            assert.deepEqual(files(await accepted(base, values), servers(old)), files(old));
        });
    }

    it("keep their files through further upgrades, and only until they have gone", async () => {
        const old = await install(base);
        const next = apply(await accepted(base, variable), podsOf(old));
        assert.deepEqual(files(await accepted(base, variable, { drainSeconds: 9 }), servers(old)), files(old));
        apply(next);
        assert.deepEqual(
            files(
                await accepted(base, variable),
                servers(old).filter(({ name }) => name === "shop-natter"),
            )
                .flat()
                .filter(Boolean),
            [],
        );
    });

    it("are replaced when the options need a variable that they may not have", async () => {
        const source = { envFrom: [{ secretRef: { name: "shop" } }] };
        const old = await install(plain, source);
        assert.notDeepEqual(servers(await accepted(plain, source, { config: variable.config })), servers(old));
    });
});

describe("an upgrade", () => {
    it("replaces the pods that would refuse to reload, because a port loses its login or TLS", async () => {
        const users = { config: { authorization: { users: [{ user: "ann", password: "a" }] } } };
        const clients = { enabled: true, secretName: "clients" };
        const replaced = async (before, after) => {
            const old = servers(await install(plain, before));
            return servers(await accepted(plain, before, after))
                .filter((pod, i) => !isDeepStrictEqual(pod, old[i]))
                .map(({ name }) => name);
        };
        const all = ["shop-natter-lookupd", "shop-natter"];
        assert.deepEqual(await replaced(users, { config: { authorization: null }, anonymousClients: true }), all);
        assert.deepEqual(await replaced(users, { config: { no_auth_user: "ann" } }), ["shop-natter"]);
        assert.deepEqual(
            await replaced(
                { ...users, tls: { clients: { ...clients, verify: true } } },
                { tls: { clients: { verify: false } } },
            ),
            all,
        );
        assert.deepEqual(
            await replaced(users, { config: { authorization: { users: [{ user: "bob", password: "b" }] } } }),
            [],
        );
    });

    it("keeps ports reachable that the servers would now close or encrypt", async () => {
        const text = async (values) =>
            files(await install(plain, values))
                .flat()
                .flatMap((data) => Object.values(data ?? {}))
                .join("\n");
        const ports = { redis: { enabled: true }, mqtt: { enabled: true } };
        const open = await text({
            ...ports,
            anonymousClients: true,
            config: { authorization: { users: [] }, accounts: { A: { users: [] } } },
        });
        for (const block of ["redis", "mqtt", "http"])
            assert.match(open, new RegExp(`^${block}: \\{\n(  .*\n)*  host: "0.0.0.0"`, "m"));
        assert.doesNotMatch(open, /users: \[\]/);
        const tls = { clients: { enabled: true, secretName: "clients" } };
        const mixed = await text({ ...ports, tls, config: { redis: { no_tls: true } } });
        assert.match(mixed, /^redis: \{\n(  .*\n)*  no_tls: true/m);
        assert.match(mixed, /^mqtt: \{\n(  .*\n)*  tls: \{/m);
    });

    it("switches TLS between servers on in two steps, and only after the first is complete", async () => {
        const old = await install(plain);
        await refused(
            /tls\.cluster: .* switch TLS on in two steps\. 1\. .*allowNonTLS=true.* 2\. .*allowNonTLS=false/,
            required,
        );
        const next = await accepted(optional);
        const draining = podsOf(old, "False").map((pod) => ({
            ...pod,
            metadata: { ...pod.metadata, deletionTimestamp: "2026-01-01T00:00:00Z" },
        }));
        apply(next, [...podsOf(next), ...draining]);
        await refused(/wait until all old pods have gone/, required);
        apply(next);
        await accepted(required);
    });

    it("ends the first step only when old pods have had their time to stop", async () => {
        const waits = async (...values) =>
            (await accepted(...values))
                .filter(({ metadata }) => metadata.annotations?.["helm.sh/hook"] === "post-upgrade")
                .map(({ spec }) => spec.template.spec.containers[0].livenessProbe.initialDelaySeconds);
        await install(plain);
        assert.deepEqual(await waits(optional, { drainSeconds: 60 }), [80]);
        assert.deepEqual(await waits(plain), []);
    });

    it("waits for the kubelet if it changes the files of running servers, and so does each rollback", async () => {
        const users = (password) => ({ config: { authorization: { users: [{ user: "ann", password }] } } });
        const hook = async (values) =>
            hookOf(find(await accepted(plain, users("a"), values), "Job", "shop-natter-reload"));
        await install(plain, users("a"));
        for (const values of [{ replicas: 5 }, { image: { tag: "next" } }])
            assert.equal(await hook(values), "post-rollback", JSON.stringify(values));
        for (const values of [
            users("b"),
            { config: { max_payload: "2mb" } },
            { config: { max_payload: "2mb" }, image: { tag: "next" } },
            { lookupd: { config: { max_nodes: 9 } } },
        ])
            assert.equal(await hook(values), "post-upgrade,post-rollback", JSON.stringify(values));

        // A failed attempt may have stored the files a moment ago. helm template renders revision 1.
        const metadata = { name: "sh.helm.release.v1.shop.v0", namespace: "trade", labels: { status: "failed" } };
        live.push({ apiVersion: "v1", kind: "Secret", metadata });
        assert.equal(await hook({}), "post-upgrade,post-rollback");
    });

    it("does not remove running servers because their entry in merge is empty", async () => {
        const old = await install(plain);
        for (const name of ["Deployment/node", "Deployment/lookupd"])
            await refused(new RegExp(`merge.${name}: it has no entries`), plain, { merge: { [name]: null } });
        apply(old, []);
        await accepted(plain, { merge: { "Deployment/lookupd": null } });
    });

    it("generates no passwords in place of deleted ones while a server is ready", async () => {
        const old = await install({});
        await accepted({});
        for (const name of ["shop-natter-passwords", "shop-natter-client"]) {
            const others = old.filter(({ metadata }) => metadata.name !== name);
            apply([]);
            apply(others);
            await refused(new RegExp(`the Secret ${name} is missing.* Restore the Secret, or stop all servers`), {});
            apply(others, podsOf(old, "False"));
            find(await accepted({}), "Secret", name);
        }
    });

    it("switches TLS off in two steps", async () => {
        await install(required);
        await refused(
            /tls\.cluster: .* switch TLS off in two steps\. 1\. .*allowNonTLS=true.* 2\. .*enabled=false/,
            plain,
        );
        apply(await accepted(optional));
        await accepted(optional, { tls: { cluster: { enabled: false } } });
    });

    it("keeps the system account of an operator", async () => {
        await install(plain, { operatorSecret: "operator" });
        await accepted(plain, { operatorSecret: "renewed-operator" });
        await refused(/operatorSecret: the pod .* has other accounts/, plain, { operatorSecret: "other-operator" });
        await refused(/operatorSecret: the pod .* has other accounts/, plain);
    });

    it("replaces the nodes for another operator or resolver, but not for other accounts", async () => {
        const conf = (operator, dir, token) =>
            `// Operator ${token}\noperator: ${operator}\nresolver { type: full, dir: ${dir} }\n` +
            `resolver_preload: {\n  # ${token}\n  A: ${token},\n}\ndefault_sentinel: ${token}\n`;
        const hashes = async (values) =>
            servers(await accepted(plain, values)).map(({ metadata }) => [
                metadata.labels["app.kubernetes.io/component"],
                metadata.annotations["natter/restart-options"],
            ]);
        const withFile = (...args) => {
            apply([secret("edited", { "operator.conf": conf(...args) })], []);
            return hashes({ operatorSecret: "edited" });
        };
        const replaced = (a, b) => a.filter(([, hash], i) => hash !== b[i][1]).map(([component]) => component);

        const first = await withFile("one", "jwt", "old");
        assert.deepEqual(replaced(first, await withFile("one", "jwt", "new")), []);
        assert.deepEqual(replaced(first, await withFile("two", "jwt", "old")), ["node"]);
        assert.deepEqual(replaced(first, await withFile("one", "other", "old")), ["node"]);

        const config = { operator: "one", resolver: "MEMORY", resolver_preload: { A: "old" } };
        const before = await hashes({ config });
        const changed = async (change) => replaced(before, await hashes({ config: { ...config, ...change } }));
        assert.deepEqual(await changed({ resolver_preload: { A: "new" } }), []);
        assert.deepEqual(await changed({ operator: "two" }), ["node"]);
        assert.deepEqual(await changed({ resolver: { type: "full", dir: "jwt" } }), ["node"]);
    });

    it("publishes a port only if operatorSecret names an operator", async () => {
        const published = { ...plain, external: { type: "LoadBalancer" } };
        await install(published, { operatorSecret: "operator" });
        await refused(/without authentication: operatorSecret has no operator/, published, {
            operatorSecret: "no-operator",
        });
    });

    it("cannot avoid the steps through the options", async () => {
        await install(required);
        await refused(/config\.cluster\.allow_non_tls: .*allowNonTLS/, required, {
            config: { cluster: { allow_non_tls: true } },
        });
        await refused(/lookupd\.config\.cluster\.name: .*clusterName/, required, {
            lookupd: { config: { cluster: { name: "a" } } },
        });
        const withEmptyKey = await accepted(required, { lookupd: { config: { cluster: { tls: null } } } });
        assert.deepEqual(files(withEmptyKey), files(await accepted(required)));
    });

    it("needs a password in common", async () => {
        await install(plain);
        for (const existingSecret of ["other-password", "missing", ""])
            await refused(
                /existingSecret: the Secret \S+ has no cluster-password in common with the Secret passwords/,
                { existingSecret },
            );
        await accepted({ existingSecret: "two-passwords" });
    });

    it("changes the CA only if both sides know both", async () => {
        await install(required);
        for (const name of ["other-ca", "new-with-both", "missing"])
            await refused(
                /tls\.cluster: the Secret \S+ does not have the same CA certificates as the Secret cluster/,
                required,
                certificate(name),
            );
        await accepted(required, certificate("renewed"));
        apply(await accepted(required, certificate("old-with-both")));
        await accepted(required, certificate("new-with-both"));
    });

    it("compares the CAs of ca_file, too", async () => {
        const caFile = (file) => ({
            extraVolumes: [{ name: "cas", configMap: { name: "cas" } }],
            extraVolumeMounts: [{ name: "cas", mountPath: "/cas" }],
            lookupd: { config: { cluster: { tls: { ca_file: `/cas/${file}` } } } },
        });
        await install(required);
        await refused(/the ConfigMap cas does not have the same CA/, required, caFile("b.crt"));
        await accepted(required, caFile("a.crt"));
    });

    it("may change anything if no server is ready", async () => {
        const old = await install(plain);
        for (const running of [[], podsOf(old, "False")]) {
            apply(old, running);
            await accepted(required, {
                clusterName: "orders",
                existingSecret: "other-password",
                fullnameOverride: "orders",
            });
        }
    });

    it("ignores the pods of other releases", async () => {
        const old = await install(plain);
        apply(
            old,
            podsOf(old).map((pod) => ({
                ...pod,
                metadata: { ...pod.metadata, labels: { ...pod.metadata.labels, "app.kubernetes.io/instance": "web" } },
            })),
        );
        await accepted(required);
    });
});

it("a rollback is refused by a Job if it needs steps", async () => {
    apply([]);
    const revisions = {
        plain: await accepted(plain),
        optional: await accepted(optional),
        required: await accepted(required),
        renamed: await accepted(plain, { clusterName: "a/b" }),
    };
    const passes = (from, to) => {
        const {
            metadata,
            spec: {
                containers: [{ args, volumeMounts }],
                volumes,
            },
        } = find(revisions[to], "Job", "shop-natter-check-steps").spec.template;
        const root = mkdtempSync(join(work, "pod-"));
        mkdirSync(join(root, volumeMounts[0].mountPath), { recursive: true });
        for (const { path } of volumes[0].downwardAPI.items)
            writeFileSync(join(root, volumeMounts[0].mountPath, path), metadata.annotations["natter/valid-file"]);
        const path = from
            ? args[2].replace("$(DEPLOYED)", find(revisions[from], "ConfigMap", "shop-natter-deployed").data.cluster)
            : args[2];
        return spawnSync(process.env.NATTER_NODE, [args[0], args[1], root + path]).status === 0;
    };
    const targets = (from) => Object.keys(revisions).filter((to) => passes(from, to));
    assert.deepEqual(targets("plain"), ["plain", "optional"]);
    assert.deepEqual(targets("optional"), ["plain", "optional", "required"]);
    assert.deepEqual(targets("required"), ["optional", "required"]);
    assert.deepEqual(targets("renamed"), ["renamed"]);
    assert.deepEqual(targets(undefined), Object.keys(revisions), "without a record");
});

describe("the table of the reference", () => {
    const guide = readDocument("reference/helm.md");
    const claims = Object.fromEntries(
        [...guide.matchAll(/^\| (`.*?) \| (at once|reload|rolling update|steps|refused) \|/gm)].flatMap(
            ([, names, claim]) => names.split(", ").map((name) => [name.replaceAll("`", ""), claim]),
        ),
    );
    /** The names and defaults of all values. deploy/helm/generate lists them in the README. */
    const defaults = Object.fromEntries(
        [...readFileSync(join(chart, "README.md"), "utf8").matchAll(/^\| `([\w.]+)` \| `(.*?)` \|/gm)].map(
            ([, name, text]) => [name, parse(`value: ${text}`)[0].value],
        ),
    );
    const claimOf = (name) => claims[name] ?? (name.includes(".") ? claimOf(name.replace(/\.\w+$/, "")) : undefined);

    /** A release that uses most features, so that each value matters. */
    const base = {
        existingSecret: "passwords",
        config: { authorization: { token: "sesame" }, websocket: { no_tls: true } },
        tls: {
            issuerRef: { name: "ca" },
            clients: { enabled: true },
            cluster: { enabled: true, secretName: "cluster" },
            leafnodes: { enabled: true },
        },
        clusterName: "shop",
        external: { type: "LoadBalancer", host: "nats.example.org", publish: ["nats", "leafnodes"] },
        websocket: { enabled: true, host: "ws.example.org" },
        leafnodes: { port: 7422, authorization: { user: "site", password: "<< $PASSWORD >>" } },
        dns: { enabled: true, accounts: ["$G"] },
        networkPolicy: { monitoring: ["prometheus"] },
    };
    /** New values, where `another` cannot guess one. A function returns more changes, before and after. */
    const examples = {
        config: { max_payload: "2mb" },
        "lookupd.config": { max_nodes: 9 },
        checkConfig: "never",
        clientSecret: () => [{ config: { authorization: null } }, { clientSecret: "client" }],
        anonymousClients: () => [
            {
                config: { authorization: null },
                external: { allowAnonymous: ["nats", "websocket"] },
                clientSecret: "client",
            },
            { clientSecret: "", anonymousClients: true },
        ],
        "serviceAccounts.account": () => [
            { serviceAccounts: { enabled: true } },
            { serviceAccounts: { account: "SHOP" } },
        ],
        "serviceAccounts.grants": () => [
            { serviceAccounts: { enabled: true } },
            { serviceAccounts: { grants: { "web/front": { publish: ["a"] } } } },
        ],
        "serviceAccounts.checkOnlyAtLogin": () => [
            { serviceAccounts: { enabled: true } },
            { serviceAccounts: { checkOnlyAtLogin: false } },
        ],
        "serviceAccounts.maxSubjectBytes": () => [
            { serviceAccounts: { enabled: true } },
            { serviceAccounts: { maxSubjectBytes: 99 } },
        ],
        "serviceAccounts.maxSubscriptions": () => [
            { serviceAccounts: { enabled: true } },
            { serviceAccounts: { maxSubscriptions: 9 } },
        ],
        accessSecret: () => [
            { config: { authorization: null }, external: { allowAnonymous: ["nats", "websocket"] } },
            { accessSecret: "users" },
        ],
        existingSecret: "other-password",
        resources: { limits: { memory: "1Gi" } },
        "lookupd.resources": { limits: { memory: "1Gi" } },
        "external.type": () => [
            { external: { host: "", nodePort: 30422, publish: ["nats"] } },
            { external: { type: "NodePort" } },
        ],
        "external.publish": ["leafnodes"],
        "external.allowAnonymous": ["nats"],
        "external.nodePort": 30422,
        "external.nodePorts": { leafnodes: 30742 },
        "external.sourceRanges": ["192.0.2.0/24"],
        "external.trafficPolicy": "Local",
        "websocket.enabled": () => [{ websocket: { host: "" } }, { websocket: { enabled: false } }],
        "websocket.host": "",
        "websocket.hosts": ["ws.example.com"],
        "websocket.paths": ["/subscribe"],
        "dns.accounts": ["SHOP"],
        "dns.clusterIP": "10.96.0.53",
        "syncer.enabled": () => [{ serviceAccounts: { enabled: true } }, { syncer: { enabled: true } }],
        "syncer.secretName": () => [
            { serviceAccounts: { enabled: true }, syncer: { enabled: true } },
            { syncer: { secretName: "syncer" } },
        ],
        "syncer.grants": { web: ["www"] },
        "syncer.resources": { limits: { memory: "1Gi" } },
        "leafnodes.port": () => [
            { external: { publish: ["nats"] }, tls: { leafnodes: { enabled: false } } },
            { leafnodes: { port: 0 } },
        ],
        "leafnodes.remotes": [{ url: "nats-leaf://hub" }],
        "leafnodes.authorization": { user: "other" },
        "tls.leafnodes.hosts": ["hub.example.com"],
        "tls.issuerRef": { name: "other" },
        "tls.clients.hosts": ["nats.example.com"],
        "tls.cluster.secretName": "other-ca",
        "monitoring.podMonitor.interval": "1m",
        "image.digest": `sha256:${"0".repeat(64)}`,
        "cliImage.digest": `sha256:${"0".repeat(64)}`,
        "image.pullPolicy": "Always",
        "global.image.pullSecretNames": ["registry"],
        topologySpreadConstraints: [],
        podSecurityContext: { runAsUser: 1 },
        merge: { "Service/api": { metadata: { annotations: { a: "b" } } } },
        patch: { "Service/api": [{ op: "remove", path: "/spec/ports/0" }] },
        extraObjects: [{ apiVersion: "v1", kind: "ConfigMap", metadata: { name: "extra" } }],
    };

    function another(value) {
        if (typeof value === "boolean") return !value;
        if (typeof value === "number") return value + 1;
        if (typeof value === "string") return "other";
        return Array.isArray(value) ? [{ name: "other" }] : { name: "other" };
    }

    it("names each value, and only those", () => {
        assert.ok(Object.keys(defaults).length > 80);
        assert.deepEqual(
            Object.keys(defaults).filter((name) => !claimOf(name)),
            [],
        );
        assert.deepEqual(
            Object.keys(claims).filter(
                (row) => !Object.keys(defaults).some((name) => `${name}.`.startsWith(`${row}.`)),
            ),
            [],
        );
    });

    it("says what a change of each value does", async () => {
        const usual = await install(base);
        const wrong = [];
        for (const [name, standard] of Object.entries(defaults)) {
            const keys = name.split(".");
            const example = examples[name] ?? another(keys.reduce((value, key) => value?.[key], base) ?? standard);
            const [before, change] =
                typeof example === "function"
                    ? example()
                    : [undefined, keys.reduceRight((value, key) => ({ [key]: value }), example)];
            const old = before ? await install(base, before) : apply(usual);
            const next = await upgrade(base, before ?? {}, change);
            let effect = "at once";
            if (!Array.isArray(next))
                effect = !next.includes("docs/reference/helm") ? next : / 1\. .* 2\. /.test(next) ? "steps" : "refused";
            else if (!isDeepStrictEqual(servers(next), servers(old))) effect = "rolling update";
            else if (!isDeepStrictEqual(files(next), files(old))) effect = "reload";
            if (effect !== claimOf(name)) wrong.push(`${name}: ${effect}`);
        }
        assert.deepEqual(wrong, []);
    });
});
