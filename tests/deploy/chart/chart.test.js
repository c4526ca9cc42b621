"use strict";
// The chart with the sets of values in values/. CMakeLists.txt sets NATTER_NODE and NATTER_LOOKUPD.
const assert = require("node:assert/strict");
const { execFileSync, spawnSync } = require("node:child_process");
const { once } = require("node:events");
const { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } = require("node:fs");
const { connect } = require("node:net");
const { tmpdir } = require("node:os");
const { join } = require("node:path");
const { createInterface } = require("node:readline");
const { after, describe, it } = require("node:test");
const { stringify } = require("yaml");
const {
    connectLine,
    freePort,
    joinRaw,
    natsClient,
    spawnChild,
    startProcess,
    until,
    withCluster,
} = require("../../support/harness");
const { tokenEntry, tokenOf } = require("../../support/js/tokens.js");
const {
    chart,
    downwardApi,
    environment,
    find,
    here,
    manifests,
    mount,
    parse,
    pods,
    render,
    sets,
    template,
    valuesIn,
} = require("./render.js");

const work = mkdtempSync(join(tmpdir(), "natter-chart-"));
after(() => rmSync(work, { recursive: true }));

const rendered = Object.fromEntries(sets.map((set) => [set, render(set)]));
rendered.kubernetes = parse(readFileSync(manifests, "utf8"));

/** The objects of each example in the documents, on top of the guide's first installation. */
const examples = ["guides/kubernetes.md", "guides/kubernetes-discovery.md", "reference/helm.md"]
    .flatMap(valuesIn)
    .map((values) => render("service-accounts", ...withValues(values)));

/** Options of helm for more values, written as YAML. */
function withValues(text) {
    const file = join(work, "values.yaml");
    writeFileSync(file, text);
    return ["--values", file];
}

/** Returns what `helm template` prints, or why it refuses the values. */
function attempt(set, ...args) {
    try {
        return template(set, ...args);
    } catch (error) {
        return error.stderr;
    }
}
const withSecret = ["--set", "existingSecret=passwords,anonymousClients=true"];
const refusal = (...args) => attempt("default", ...withSecret, ...args);

describe("values", () => {
    it("pass helm lint --strict", () => {
        for (const set of sets)
            execFileSync("helm", [
                "lint",
                "--strict",
                chart,
                ...withSecret,
                "--values",
                join(here, "values", `${set}.yaml`),
            ]);
    });
    it("that YAML has changed into numbers or booleans are refused", () => {
        const changed = {
            "config: {authorization: {user: a, password: 0123}}": "config.authorization.password",
            "config: {authorization: {users: [{user: a, password: yes}]}}": "config.authorization.users[0].password",
            "config: {authorization: {users: [{user: a, password: ~}]}}": "config.authorization.users[0].password",
            "config: {accounts: {NO: {}}}": "config.accounts",
            "config: {mappings: {version: 1.10}}": "config.mappings.version",
            "leafnodes: {authorization: {account: NO}}": "leafnodes.authorization.account",
            "lookupd: {config: {http: {users: [{user: 007}]}}}": "lookupd.config.http.users[0].user",
        };
        for (const [values, path] of Object.entries(changed)) {
            const said = refusal(...withValues(values));
            assert.ok(said.includes(`${path}: `) && said.includes("in quotes"), `${values}: ${said.slice(0, 300)}`);
        }
        const quoted = `config: {accounts: {"NO": {users: [{user: "yes", password: "0123"}]}}}`;
        assert.match(refusal(...withValues(quoted)), /NO: \{\s+users: \[\{\s+password: "0123"\s+user: "yes"/);
    });
    it("with an empty entry in permissions are refused", () => {
        const values = "config: {authorization: {users: [{user: a, password: b, permissions: {publish: {allow: ~}}}]}}";
        assert.match(refusal(...withValues(values)), /permissions.publish.allow: it is empty/);
    });
    it("without entries are the same as without the key, or are refused in one sentence", () => {
        const defaults = parse(readFileSync(join(chart, "files/defaults.yaml"), "utf8"))[0];
        const ambiguous = ["resources", "lookupd.resources", "syncer.resources", "podSecurityContext"];
        const withEmpty = (...paths) => {
            const values = {};
            for (const keys of paths.map((path) => path.split(".")))
                keys.slice(0, -1).reduce((group, key) => (group[key] ??= {}), values)[keys.at(-1)] = null;
            return refusal(...withValues(stringify(values)));
        };
        const expected = template("default", ...withSecret);
        const names = Object.keys(defaults).filter((name) => !ambiguous.includes(name));
        for (const depth of [1, 2, 3])
            assert.equal(withEmpty(...names.map((name) => name.split(".").slice(0, depth).join("."))), expected);
        const blocks = ["accounts", "cluster", "leafnodes", "mqtt", "redis", "tls", "websocket"];
        const options = [...blocks.map((name) => `config.${name}`), "lookupd.config.http", "lookupd.config.cluster"];
        assert.equal(withEmpty(...options), expected);
        for (const name of [...ambiguous, "resources.limits", "lookupd.resources.limits", "syncer.resources.requests"])
            assert.ok(withEmpty(name).includes(`): ${name}: it has no entries; `), name);
    });
    it("without entries do not remove the options that the chart writes, such as TLS", () => {
        const values = `
            config: {tls: ~, http_port: ~, reload_on_change: ~, cluster: {tls: ~}}
            lookupd: {config: {tls: ~}}`;
        assert.deepEqual(render("certificates", ...withValues(values)), rendered.certificates);
    });
    it("in podAnnotations reach the pods of all Jobs", () => {
        const objects = render("default", ...withValues("{checkConfig: always, podAnnotations: {a: b}}"));
        const jobs = objects.filter(({ kind }) => kind === "Job");
        assert.ok(jobs.some(({ metadata }) => metadata.name.endsWith("-reload")));
        for (const { metadata, spec } of jobs) assert.equal(spec.template.metadata.annotations.a, "b", metadata.name);
    });
    it("add to the lists that the chart fills", () => {
        const conf = (component, values) =>
            find(render("default", ...withValues(values)), "ConfigMap", `shop-natter-${component}`).data[
                `${component}.conf`
            ];
        const users = (list) =>
            conf("lookupd", `lookupd: {config: {http: {users: ${list}}}}`).match(/(?<=^http: [^]*(user|role): ")\w+/gm);
        assert.match(
            conf("lookupd", "lookupd: {config: {http: {allowed_hosts: [a.example.org]}}}"),
            /allowed_hosts: \["a.example.org", "shop-natter-api.trade", /,
        );
        assert.match(
            conf("node", "config: {lookupd: [other:4160]}"),
            /lookupd: \["other:4160", "shop-natter-lookupd:4160"\]/,
        );
        assert.deepEqual(users("[{user: keda, token: << $A >>}]"), ["keda", "operator", "operator"]);
        assert.deepEqual(users("[{user: operator, token: << $A >>, role: viewer}]"), ["viewer", "operator"]);
    });
    it("may lower only the memory limit, because there is no request that could exceed it", () => {
        const values = ["", "lookupd.", "syncer."].map((group) => `${group}resources.limits.memory=100Mi`);
        const objects = render("syncer", "--set", values.join());
        for (const name of ["shop-natter", "shop-natter-lookupd", "shop-natter-syncer"]) {
            const { requests, limits } = find(objects, "Deployment", name).spec.template.spec.containers[0].resources;
            assert.deepEqual([requests.memory, limits.memory], [undefined, "100Mi"], name);
        }
    });
    it("in global.labels label all objects, but do not replace other labels", () => {
        const values = "{global: {labels: {a: global, b: global, app.kubernetes.io/name: global}}, labels: {b: own}}";
        for (const { metadata } of render("syncer", ...withValues(values)))
            assert.partialDeepStrictEqual(metadata.labels, {
                a: "global",
                b: "own",
                "app.kubernetes.io/name": "natter",
            });
    });
    it("that are unknown are refused by name", () => {
        assert.match(refusal("--set", "replica=4"), /additional properties 'replica' not allowed/);
        assert.match(
            refusal("--set", "tls.client.enabled=true"),
            /at '\/tls': additional properties 'client' not allowed/,
        );
    });
    it("give the same objects each time, or are refused, without access to Kubernetes", () => {
        for (const set of sets) {
            assert.equal(attempt(set, ...withSecret), attempt(set, ...withSecret), set);
            if (set !== "existing-secrets")
                assert.match(attempt(set), /existingSecret: name a Secret with the keys/, set);
        }
    });

    it("for an Ingress do not turn TLS off silently", () => {
        const values =
            "accessSecret=users,websocket.enabled=true,websocket.host=a.example.org,tls.clients.enabled=true,tls.clients.secretName=a";
        assert.match(refusal("--set", values), /Set config\.websocket\.no_tls/);
        for (const [isPlain, protocol] of [
            [true, "http"],
            [false, "https"],
        ]) {
            const objects = render("default", "--set", `${values},config.websocket.no_tls=${isPlain}`);
            assert.equal(
                find(objects, "Service", "shop-natter").spec.ports.find(({ port }) => port === 8080).appProtocol,
                protocol,
            );
        }
    });

    it("that do not fit together are refused with advice", () => {
        assert.match(refusal("--set", "external.type=NodePort"), /external\.nodePort: choose a port/);
        assert.match(refusal("--set", "tls.clients.enabled=true"), /tls\.clients: set secretName .* or tls\.issuerRef/);
        assert.match(
            refusal("--set", "monitoring.podMonitor.enabled=true"),
            /networkPolicy\.monitoring: name the namespace of your Prometheus/,
        );
        assert.match(refusal("--set", "config.port=4223"), /config\.port: the chart sets this option/);
        assert.match(
            refusal("--set", "config.cluster.routes={nats-route://a:hunter2@b:6222}"),
            /config: contains a password/,
        );
        assert.match(
            refusal("--set", "lookupd.config.http.users[0].token=hunter2"),
            /lookupd\.config: contains a password/,
        );
    });
});

// The types are in packages of npm: natter has no copy of them.
const types = {
    v1: "kubernetes-types/core/v1",
    "apps/v1": "kubernetes-types/apps/v1",
    "autoscaling/v2": "kubernetes-types/autoscaling/v2",
    "batch/v1": "kubernetes-types/batch/v1",
    "networking.k8s.io/v1": "kubernetes-types/networking/v1",
    "policy/v1": "kubernetes-types/policy/v1",
    "rbac.authorization.k8s.io/v1": "kubernetes-types/rbac/v1",
    "cert-manager.io/v1": "@kubernetes-models/cert-manager/cert-manager.io/v1",
    "gateway.networking.k8s.io/v1": "@kubernetes-models/gateway-api/gateway.networking.k8s.io/v1",
    "monitoring.coreos.com/v1": "@kubernetes-models/prometheus-operator/monitoring.coreos.com/v1",
};

/** Returns what TypeScript finds wrong with these objects: unknown fields, missing ones, and values of another type. */
function typeErrors(objects) {
    const lines = objects.map((object, i) => {
        assert.ok(types[object.apiVersion], `unknown apiVersion ${object.apiVersion}`);
        const prefix = types[object.apiVersion].startsWith("@") ? "I" : "";
        return `import type { ${prefix}${object.kind} as T${i} } from "${types[object.apiVersion]}";
export const o${i}: T${i} = ${JSON.stringify(object)};`;
    });
    const file = join(here, "node_modules", `manifests-${process.pid}.ts`);
    writeFileSync(file, lines.join("\n"));
    try {
        return spawnSync(
            "node",
            [
                join(here, "node_modules/typescript/bin/tsc"),
                "--strict",
                "--noEmit",
                "--skipLibCheck",
                "--target",
                "es2022",
                "--module",
                "esnext",
                "--moduleResolution",
                "bundler",
                file,
            ],
            { encoding: "utf8" },
        )
            .stdout.split("\n")
            .filter(Boolean);
    } finally {
        rmSync(file);
    }
}

/** The pods that a selector finds. */
const selected = (objects, selector) =>
    pods(objects).filter(
        ({ metadata }) =>
            Object.entries(selector.matchLabels ?? {}).every(([label, value]) => metadata.labels[label] === value) &&
            (selector.matchExpressions ?? []).every(
                ({ key, operator, values }) => values.includes(metadata.labels[key]) === (operator === "In"),
            ),
    );

describe("manifests", () => {
    it("have only fields and values that Kubernetes knows", () => {
        assert.deepEqual(typeErrors([...Object.values(rendered), ...examples].flat()), []);
        const wrong = structuredClone(find(rendered.default, "Deployment", "shop-natter"));
        wrong.spec.template.spec.tolerations = [{ keys: "pool" }];
        assert.match(typeErrors([wrong])[0], /keys.* does not exist in type 'Toleration'/);
    });

    it("have no empty lists in their policies, which Kubernetes would drop and tools would report as a change", () => {
        for (const [set, objects] of Object.entries(rendered))
            for (const policy of objects.filter(({ kind }) => kind === "NetworkPolicy"))
                assert.doesNotMatch(JSON.stringify(policy), /\[\]/, `${set}: ${policy.metadata.name}`);
    });

    it("give each certificate a subject, also with the longest name", () => {
        const values = `fullnameOverride=${"a".repeat(63)},leafnodes.port=7422,tls.leafnodes.enabled=true,external.publish={nats}`;
        const certificates = render("certificates", "--set", values).filter(({ kind }) => kind === "Certificate");
        assert.equal(certificates.length, 3);
        for (const { spec } of certificates)
            assert.ok(spec.dnsNames.includes(spec.commonName) && spec.commonName.length <= 64);
    });

    it("give a hung server no time to drain", () => {
        for (const name of ["shop-natter", "shop-natter-lookupd"]) {
            const [server] = find(rendered.default, "Deployment", name).spec.template.spec.containers;
            assert.equal(server.livenessProbe.terminationGracePeriodSeconds, 1, name);
        }
    });

    it("have a namespace, and name the protocol of each port for a service mesh", () => {
        for (const { kind, metadata, spec } of [...examples, rendered.dns, rendered.monitoring]
            .flat()
            .filter(({ metadata }) => metadata.labels)) {
            assert.equal(metadata.namespace, "trade", metadata.name);
            if (kind === "Service")
                assert.deepEqual(
                    spec.ports.filter((port) => !port.appProtocol),
                    [],
                    metadata.name,
                );
        }
    });

    it("tell Linkerd not to wait for clients to speak first, unless the values know better", () => {
        const key = "config.linkerd.io/opaque-ports";
        const ofPods = (objects, name) => find(objects, "Deployment", name).spec.template.metadata.annotations[key];
        const objects = render("leafnodes", "--set", "leafnodes.port=7000,websocket.enabled=true");
        assert.equal(ofPods(objects, "shop-natter"), "4222,6222,7422");
        assert.equal(ofPods(objects, "shop-natter-lookupd"), "4160");
        assert.equal(ofPods(rendered.redis, "shop-natter"), "4222,6222,6379"); // the list replaces Linkerd's own
        for (const [suffix, ports] of Object.entries({ "": "4222,7000", "-nodes": "6222", "-lookupd": "4160" }))
            assert.equal(find(objects, "Service", `shop-natter${suffix}`).metadata.annotations[key], ports);
        assert.equal(ofPods(render("default", ...withValues(`podAnnotations: {${key}: "1"}`)), "shop-natter"), "1");
    });

    it("send the health checks of Azure's Ingress controller to the WebSocket port", () => {
        assert.partialDeepStrictEqual(
            find(rendered.websocket, "Ingress", "shop-natter-websocket").metadata.annotations,
            {
                "appgw.ingress.kubernetes.io/health-probe-port": "8080",
                "appgw.ingress.kubernetes.io/health-probe-path": "/",
            },
        );
    });

    it("come from a chart that depends on this one, unless it is switched off", () => {
        const parent = join(work, "parent");
        cpSync(chart, join(parent, "charts/natter"), { recursive: true, dereference: true });
        writeFileSync(
            join(parent, "Chart.yaml"),
            stringify({
                apiVersion: "v2",
                name: "shop",
                version: "1.0.0",
                dependencies: [{ name: "natter", version: "*", condition: "natter.enabled" }],
            }),
        );
        const objects = (isOn) =>
            parse(
                execFileSync(
                    "helm",
                    [
                        "template",
                        "shop",
                        parent,
                        "--namespace",
                        "trade",
                        "--set",
                        `natter.enabled=${isOn},natter.existingSecret=passwords,natter.anonymousClients=true,global.other=1`,
                    ],
                    { encoding: "utf8" },
                ),
            );
        assert.deepEqual(objects(true), parse(template("default", ...withSecret)));
        assert.deepEqual(objects(false), []);
    });

    it("lead only the chosen paths to the nodes, by an Ingress or an HTTPRoute", () => {
        const paths = ["--set", "websocket.paths={/natter.js,/subscribe}"];
        const ingress = find(render("websocket", ...paths), "Ingress", "shop-natter-websocket");
        assert.deepEqual(
            ingress.spec.rules[0].http.paths.map(({ path }) => path),
            ["/natter.js", "/subscribe"],
        );
        const objects = render("websocket", ...paths, "--set", "websocket.parentRefs[0].name=public");
        assert.deepEqual(
            find(objects, "HTTPRoute", "shop-natter-websocket").spec.rules[0].matches.map(({ path }) => path.value),
            ["/natter.js", "/subscribe"],
        );
        assert.ok(!objects.some(({ kind }) => kind === "Ingress"));
    });

    it("contain secrets only in Secrets", () => {
        for (const [set, objects] of Object.entries(rendered)) {
            for (const object of objects.filter((object) => object.kind !== "Secret"))
                assert.doesNotMatch(
                    JSON.stringify(object),
                    /hunter2/,
                    `${set}: ${object.kind} ${object.metadata.name}`,
                );
        }
        assert.match(find(rendered.users, "Secret", "shop-natter-access").stringData["access.conf"], /hunter2 & <co>/);
        assert.deepEqual(
            parse(template("existing-secrets")).filter((object) => object.kind === "Secret"),
            [],
        );
    });

    it("find images in the registry of all charts, and the CLI beside the servers", () => {
        const images = (...args) => [
            ...new Set(
                pods(render("default", ...args)).flatMap(({ spec }) => spec.containers.map(({ image }) => image)),
            ),
        ];
        assert.deepEqual(images("--set", "image.repository=registry.example/a,image.tag=v2"), [
            "registry.example/a:v2",
            "registry.example/a-cli:v2",
        ]);
        const registry = ["--set", "global.image.registry=mirror.example:5000"];
        assert.deepEqual(images(...registry, "--set", "image.tag=v2"), [
            "mirror.example:5000/natter:v2",
            "mirror.example:5000/natter-cli:v2",
        ]);
        assert.match(
            images(...registry, "--set", "image.repository=registry.example/natter")[0],
            /^registry\.example\/natter/,
        );
    });

    it("connect leaf nodes with other clusters, in both directions", () => {
        const conf = find(rendered.leafnodes, "ConfigMap", "shop-natter-node").data["node.conf"];
        assert.match(
            conf,
            /leafnodes: \{[^]*password: \$SITE_PASSWORD[^]*no_advertise: true[^]*port: 7422[^]*reconnect: "5s"[^]*url: \$HUB_URL/,
        );
        for (const name of ["shop-natter", "shop-natter-external"])
            assert.ok(
                find(rendered.leafnodes, "Service", name).spec.ports.some(
                    ({ port, targetPort }) => port === 7422 && targetPort === "leafnodes",
                ),
                name,
            );
        const { egress } = find(rendered.leafnodes, "NetworkPolicy", "shop-natter-node").spec;
        assert.ok(egress.some(({ ports, to }) => ports[0].port === 7422 && to === undefined));
        assert.match(
            refusal("--set", "leafnodes.remotes[0].url=nats-leaf://site:hunter2@hub"),
            /leafnodes: contains a password/,
        );
    });

    it("keep the templates of tokens, and let nodes reach the servers of their keys", () => {
        assert.match(
            find(rendered.tokens, "Secret", "shop-natter-access").stringData["access.conf"],
            /"user\.\{\{sub\}\}\.>"/,
        );
        const open = (set) =>
            find(rendered[set], "NetworkPolicy", "shop-natter-node")
                .spec.egress.filter(({ to }) => to === undefined)
                .slice(1);
        assert.deepEqual(open("tokens"), [{ ports: [{ port: 443 }, { port: 8081 }] }]);
        assert.deepEqual(open("default"), []);
    });

    it("require a leaf node to have a name of its own", () => {
        const remote = ["--set", "leafnodes.remotes[0].url=tls://hub"];
        assert.match(
            refusal(...remote),
            /clusterName: a leaf node needs a name that differs from that of its hub.* its name is "shop"/,
        );
        assert.match(refusal(...remote, "--set", "clusterName=workshop"), /name: "workshop"/);
    });

    it("give all pods the same machines, labels and passwords of registries", () => {
        const nodeAffinity = {
            requiredDuringSchedulingIgnoredDuringExecution: {
                nodeSelectorTerms: [{ matchExpressions: [{ key: "pool", operator: "Exists" }] }],
            },
        };
        const all = pods(
            render(
                "autoscaling",
                ...withValues(
                    stringify({
                        toolbox: true,
                        affinity: { nodeAffinity },
                        imagePullSecrets: [{ name: "own" }],
                        global: { image: { pullSecretNames: ["common", "own"] } },
                    }),
                ),
            ),
        );
        assert.equal(all.length, 8);
        for (const { name, metadata, spec } of all) {
            assert.deepEqual(
                [
                    spec.nodeSelector,
                    spec.tolerations?.[0].key,
                    spec.affinity?.nodeAffinity,
                    spec.serviceAccountName,
                    metadata.labels.team,
                ],
                [{ pool: "messaging" }, "pool", nodeAffinity, "shop-natter", "shop"],
                name,
            );
            assert.deepEqual(spec.imagePullSecrets, [{ name: "own" }, { name: "common" }], name);
            assert.equal(
                "podAntiAffinity" in spec.affinity,
                ["shop-natter", "shop-natter-lookupd"].includes(name),
                name,
            );
        }
    });

    it("give the syncer the grants of pods, and a login of its own", () => {
        const syncer = (objects) => find(objects, "Deployment", "shop-natter-syncer").spec.template.spec.containers[0];
        assert.equal(syncer(rendered.syncer).args.at(-1), "--grant=web=www,shop=cart,shop=till");
        const values = "syncer.enabled=true,accessSecret=users,testSecret=tester";
        assert.match(refusal("--set", values), /syncer\.secretName: the syncer needs a login/);
        const objects = render("default", "--set", `${values},syncer.secretName=own`);
        assert.deepEqual(syncer(objects).envFrom, [{ secretRef: { name: "own" } }]);
        assert.deepEqual(find(objects, "Pod", "shop-natter-test").spec.containers[0].envFrom, [
            { secretRef: { name: "tester" } },
        ]);
    });

    it("have the usual nameOverride and serviceAccount", () => {
        const objects = render("default", "--set", "nameOverride=bus,serviceAccount.create=true");
        find(objects, "ServiceAccount", "shop-bus");
        for (const { metadata, spec } of pods(objects))
            assert.deepEqual([metadata.labels["app.kubernetes.io/name"], spec.serviceAccountName], ["bus", "shop-bus"]);
    });

    it("of two aliases select only their own pods", () => {
        const parent = join(work, "aliases");
        cpSync(chart, join(parent, "charts/natter"), { recursive: true, dereference: true });
        const dependencies = ["east", "west"].map((alias) => ({ name: "natter", version: "*", alias }));
        writeFileSync(
            join(parent, "Chart.yaml"),
            stringify({ apiVersion: "v2", name: "both", version: "1.0.0", dependencies }),
        );
        const objects = parse(
            execFileSync(
                "helm",
                [
                    "template",
                    "shop",
                    parent,
                    "--set",
                    "east.existingSecret=a,east.clientSecret=c,west.existingSecret=b,west.clientSecret=d",
                ],
                {
                    encoding: "utf8",
                },
            ),
        );
        for (const name of ["shop-east", "shop-west"])
            assert.deepEqual(
                selected(objects, find(objects, "Deployment", name).spec.selector).map((pod) => pod.name),
                [name],
            );
    });

    it("have an Ingress for each host name", () => {
        const { rules, tls } = find(rendered.websocket, "Ingress", "shop-natter-websocket").spec;
        assert.deepEqual(
            rules.map(({ host }) => host),
            ["ws.example.org", "ws.example.com"],
        );
        assert.deepEqual(tls[0].hosts, ["ws.example.org", "ws.example.com"]);
    });

    it("give nodes and lookup daemons the same system account", () => {
        const found = rendered.users.filter(
            (object) => object.kind === "ConfigMap" && /system_account.{1,4}OPS/.test(JSON.stringify(object)),
        );
        assert.equal(found.length, 2, found.map((object) => `${object.kind} ${object.metadata.name}`).join());
    });

    it("let nodes find each other without lookup daemons, beside routes in the values", () => {
        const routes = (...args) =>
            /routes: (.*)/.exec(find(render("default", ...args), "ConfigMap", "shop-natter-node").data["node.conf"])[1];
        assert.equal(routes(), '["nats-route://shop-natter-nodes:6222"]');
        for (const value of ["{nats-route://a:1}", "nats-route://a:1"])
            assert.equal(
                routes("--set", `config.cluster.routes=${value}`),
                '["nats-route://a:1", "nats-route://shop-natter-nodes:6222"]',
            );
        const { spec } = find(rendered.default, "Service", "shop-natter-nodes");
        assert.deepEqual(
            [spec.clusterIP, spec.publishNotReadyAddresses],
            ["None", true],
            "also those that are not ready: a new cluster has no others",
        );
    });

    it("name clients the Service of the nodes", () => {
        const conf = (objects) =>
            objects.find(({ kind, metadata }) => kind === "ConfigMap" && metadata.name.includes("-lookupd-")).data[
                "lookupd.conf"
            ];
        assert.match(conf(rendered.default), /^client_advertise: "shop-natter\.trade\.svc:4222"/m);
        assert.doesNotMatch(conf(rendered["load-balancer"]), /client_advertise/);
    });

    it("leave the web UI's relay the addresses of the pods, unless the nodes advertise themselves", () => {
        const conf = (...args) => find(render(...args), "ConfigMap", "shop-natter-node").data["node.conf"];
        for (const set of ["load-balancer-host", "node-port"]) {
            assert.doesNotMatch(conf(set), /client_advertise/, set);
            assert.match(conf(set, "--set", "config.cluster.no_advertise=false"), /^client_advertise: /m, set);
        }
    });

    it("advertise the name with .svc only if the certificate is known to contain it", () => {
        const renderWith = (values) => render("default", "--set", `websocket.enabled=true,${values}`);
        const hosts = (objects) =>
            find(objects, "ConfigMap", "shop-natter-lookupd").data["lookupd.conf"].match(/(?<=advertise: ")[^:]+/g);
        const [short, long] = ["shop-natter.trade", "shop-natter.trade.svc"];
        const issued = renderWith("tls.clients.enabled=true,tls.issuerRef.name=ca");
        assert.deepEqual(hosts(issued), [long, long]);
        assert.ok(find(issued, "Certificate", "shop-natter-clients").spec.dnsNames.includes(long));

        const secret = "tls.clients.enabled=true,tls.clients.secretName=own";
        for (const values of [
            secret,
            "config.tls.certs[0].cert_file=a",
            "config.websocket.tls.cert_file=a",
            "config.include=a",
        ])
            assert.deepEqual(hosts(renderWith(values)), [short, short], values);
        assert.equal(hosts(renderWith(`${secret},lookupd.config.client_advertise=${long}:4222`))[0], long);
    });

    it("require TLS of the web UI's relay if clients need it", () => {
        assert.match(JSON.stringify(rendered.certificates), /relay_requires_tls: true/);
        assert.doesNotMatch(JSON.stringify(rendered.default), /relay_requires_tls/);
    });

    it("have pods that satisfy the restricted Pod Security Standard", () => {
        for (const [set, objects] of Object.entries(rendered)) {
            for (const { name, spec } of pods(objects)) {
                const where = `${set}: ${name}`;
                assert.equal(spec.automountServiceAccountToken, false, where);
                assert.equal(spec.securityContext.runAsNonRoot, true, where);
                assert.equal(spec.securityContext.seccompProfile.type, "RuntimeDefault", where);
                for (const container of [...(spec.initContainers ?? []), ...spec.containers]) {
                    assert.deepEqual(
                        container.securityContext,
                        {
                            allowPrivilegeEscalation: false,
                            readOnlyRootFilesystem: true,
                            capabilities: { drop: ["ALL"] },
                        },
                        where,
                    );
                }
            }
        }
    });

    it("have Services, policies and probes that lead to ports of the pods", () => {
        for (const [set, objects] of Object.entries(rendered)) {
            const portsOf = (pod) => pod.spec.containers.flatMap((container) => container.ports ?? []);

            for (const service of objects.filter((object) => object.kind === "Service")) {
                const [pod, ...others] = selected(objects, { matchLabels: service.spec.selector });
                assert.ok(
                    pod !== undefined && others.length === 0,
                    `${set}: ${service.metadata.name} selects one component`,
                );
                for (const { targetPort } of service.spec.ports)
                    assert.ok(
                        portsOf(pod).some((port) => port.name === targetPort),
                        `${set}: ${service.metadata.name} ${targetPort}`,
                    );
            }
            for (const policy of objects.filter(
                ({ kind, metadata }) => kind === "NetworkPolicy" && !metadata.name.endsWith("-pods"),
            )) {
                const [pod] = selected(objects, policy.spec.podSelector);
                const allowed = (policy.spec.ingress ?? []).flatMap((rule) => rule.ports.map((port) => port.port));
                const ports = portsOf(pod).filter(
                    ({ name }) => ["monitoring", "users"].includes(set) || !["monitoring", "http"].includes(name),
                );
                assert.deepEqual(
                    allowed.sort(),
                    ports.map((port) => port.containerPort).sort(),
                    `${set}: ${policy.metadata.name}`,
                );
            }
            // The probe of the Job that waits for the reload is meant to fail.
            for (const pod of pods(objects).filter(({ name }) => !name.endsWith("-reload"))) {
                for (const container of pod.spec.containers) {
                    for (const probe of [
                        container.startupProbe,
                        container.livenessProbe,
                        container.readinessProbe,
                    ].filter(Boolean))
                        assert.ok(
                            probe.tcpSocket
                                ? container.args.includes(`--ready-port=${probe.tcpSocket.port}`)
                                : container.ports.some((port) => port.name === probe.httpGet.port),
                            `${set}: ${pod.name}`,
                        );
                }
            }
        }
    });

    it("have policies that let the pods of natter connect to each other", () => {
        const connections = [
            ["node", 6222, "node"],
            ["node", 4160, "lookupd"],
            ["lookupd", 4222, "node"],
            ["test", 4222, "node"],
            ["syncer", 4222, "node"],
            ["toolbox", 4222, "node"],
            ["toolbox", 8222, "node"],
            ["toolbox", 4161, "lookupd"],
        ];
        for (const [set, objects] of Object.entries(rendered)) {
            const policies = objects.filter((object) => object.kind === "NetworkPolicy").map((object) => object.spec);
            const componentOf = ({ metadata }) => metadata.labels["app.kubernetes.io/component"];
            const selects = (selector, component) =>
                selector !== undefined && selected(objects, selector).map(componentOf).includes(component);
            const allows = (component, direction, port, peer) => {
                const policy = policies.find((policy) => selects(policy.podSelector, component));
                if (policy === undefined) return true;
                const rules = policy[direction] ?? [];
                return rules
                    .filter((rule) => rule.ports.some((allowed) => allowed.port === port))
                    .some((rule) =>
                        (rule.from ?? rule.to ?? [{ podSelector: {} }]).some(({ podSelector }) =>
                            selects(podSelector, peer),
                        ),
                    );
            };
            for (const [from, port, to] of connections) {
                if (!pods(objects).map(componentOf).includes(from)) continue; // not every set has a toolbox
                assert.ok(allows(from, "egress", port, to), `${set}: ${from} may connect to port ${port} of ${to}`);
                assert.ok(allows(to, "ingress", port, from), `${set}: ${to} accepts ${from} at port ${port}`);
            }
        }
    });

    it("have policies that let clients in from where the values say", () => {
        const sources = (port, ...args) => {
            const policies = render("default", ...args).filter(({ kind }) => kind === "NetworkPolicy");
            return policies.flatMap(({ spec }) => spec.ingress).find(({ ports }) => ports[0].port === port)?.from;
        };
        const namespace = (name) => ({ namespaceSelector: { matchLabels: { "kubernetes.io/metadata.name": name } } });
        assert.deepEqual(sources(4222), [{ podSelector: {} }]);
        assert.deepEqual(sources(4222, "--set", "networkPolicy.clients={trade,web}").slice(0, 2), [
            namespace("trade"),
            namespace("web"),
        ]);
        assert.equal(sources(4222, "--set", "external.type=LoadBalancer,accessSecret=users"), undefined);
        assert.equal(
            sources(8080, "--set", "websocket.enabled=true,websocket.host=ws.example.org,accessSecret=users"),
            undefined,
        );
        for (const port of [8222, 4161])
            assert.deepEqual(sources(port, "--set", "networkPolicy.monitoring={prometheus}"), [
                namespace("prometheus"),
            ]);
        assert.deepEqual(
            [8222, 4161].map((port) => sources(port, "--set", "networkPolicy.discovery={web}")),
            [undefined, [namespace("web")]],
        );
    });

    it("open only the nodes that check ServiceAccounts to all namespaces", () => {
        const objects = render("default", "--set", "serviceAccounts.enabled=true");
        const { spec } = objects.find(
            ({ kind, spec }) => kind === "NetworkPolicy" && JSON.stringify(spec).includes('"namespaceSelector":{}'),
        );
        assert.deepEqual(spec.ingress, [
            { ports: [{ port: 4222, protocol: "TCP" }], from: [{ namespaceSelector: {} }] },
        ]);
        assert.deepEqual(
            [objects, rendered.default].map((release) => selected(release, spec.podSelector).length),
            [1, 0],
        );
    });

    it("autoscale a StatefulSet, certify IP addresses, and accept the cluster's own domain", () => {
        const objects = render(
            "certificates",
            ...withValues(
                stringify({
                    autoscaling: { enabled: true },
                    clusterDomain: "corp.example",
                    merge: { "Deployment/node": { kind: "StatefulSet" } },
                    tls: { clients: { hosts: ["192.0.2.1", "a.example"] } },
                }),
            ),
        );
        const { spec } = find(objects, "Certificate", "shop-natter-clients");
        assert.equal(find(objects, "HorizontalPodAutoscaler", "shop-natter").spec.scaleTargetRef.kind, "StatefulSet");
        assert.deepEqual([spec.ipAddresses, spec.dnsNames.at(-1)], [["192.0.2.1"], "a.example"]);
        assert.match(
            objects.map(({ data }) => data?.["lookupd.conf"]).join(),
            /allowed_hosts.*-api\.\w+\.svc\.corp\.example/,
        );
    });

    it("send the Redis connections of a pod to one node, under a certified name", () => {
        const objects = render("certificates", "--set", "redis.enabled=true");
        assert.equal(find(objects, "Service", "shop-natter-redis").spec.sessionAffinity, "ClientIP");
        assert.equal(find(objects, "Service", "shop-natter").spec.sessionAffinity, undefined);
        assert.ok(find(objects, "Certificate", "shop-natter-clients").spec.dnsNames.includes("shop-natter-redis"));
    });

    it("open DNS only on request, for the named accounts, to CoreDNS", () => {
        assert.ok(!rendered.default.some(({ metadata }) => metadata.name === "shop-natter-dns"));
        assert.match(refusal("--set", "dns.enabled=true"), /dns\.accounts: name the accounts/);
        const objects = rendered.dns;
        const { spec } = find(objects, "Service", "shop-natter-dns");
        assert.deepEqual(
            [spec.clusterIP, ...spec.ports.map(({ port, protocol }) => `${port}/${protocol}`)],
            ["10.96.0.53", "53/UDP", "53/TCP"],
        );
        assert.match(
            objects.map(({ data }) => data?.["lookupd.conf"]).join(),
            /dns: \{\s+accounts: \["\$G", "SHOP"\]\s+port: 4163/,
        );
        const { from } = find(objects, "NetworkPolicy", "shop-natter-lookupd").spec.ingress.find(
            ({ ports }) => ports[0].port === 4163,
        );
        assert.deepEqual(from, [
            { podSelector: {} },
            { namespaceSelector: { matchLabels: { "kubernetes.io/metadata.name": "kube-system" } } },
        ]);
    });

    it("have policies that connect nodes with nats-servers, in both directions", () => {
        const streams = { podSelector: { matchLabels: { app: "streams" } } };
        const objects = render("default", ...withValues(stringify({ networkPolicy: { cluster: [streams] } })));
        const { spec: node } = find(objects, "NetworkPolicy", "shop-natter-node");
        const { spec: lookupd } = find(objects, "NetworkPolicy", "shop-natter-lookupd");
        const rule = (rules, port) => rules.find(({ ports }) => ports[0].port === port);
        for (const peers of [
            rule(node.ingress, 6222).from,
            rule(node.egress, 6222).to,
            rule(lookupd.ingress, 4160).from,
        ])
            assert.deepEqual(peers[1], streams);
    });

    it("replace pods only if an option changes that a reload cannot change", () => {
        const template = (...args) => find(render("default", ...args), "Deployment", "shop-natter").spec.template;
        assert.deepEqual(
            template("--set", "config.max_payload=2mb", "--set", "config.authorization.token=a"),
            template("--set", "config.max_payload=4mb", "--set", "config.authorization.token=b"),
        );
        assert.notDeepEqual(template("--set", "config.max_pending=32mb"), template("--set", "config.max_pending=64mb"));
        assert.notDeepEqual(template("--set", "config.websocket.host=a"), template("--set", "config.websocket.host=b"));
    });
});

/** What Helm prints after an installation. */
const notes = (values) =>
    execFileSync(
        "helm",
        ["install", "shop", chart, "--dry-run=client", ...withSecret, ...withValues(stringify(values))],
        { encoding: "utf8" },
    ).split("\nNOTES:\n")[1];

describe("published ports", () => {
    const ali = { user: "ali", password: "hunter2" };
    const site = { user: "site", password: "<< $SITE_PASSWORD >>" };
    const external = (...publish) => ({ type: "LoadBalancer", publish });
    const ingress = { enabled: true, host: "ws.example.org" };
    const certificates = { enabled: true, secretName: "certificate", verify: true };

    it("are only those in the values, also in the policies", () => {
        const all = {
            accessSecret: "users",
            leafnodes: { port: 7422 },
            websocket: { enabled: true },
            redis: { enabled: true },
            mqtt: { enabled: true },
        };
        const open = (values) => {
            const objects = render("default", ...withValues(stringify({ ...all, ...values })));
            const service = objects.find(({ metadata }) => metadata.name === "shop-natter-external");
            const rules = objects.filter(({ kind }) => kind === "NetworkPolicy").flatMap(({ spec }) => spec.ingress);
            return [
                service?.spec.ports.map(({ port }) => port),
                rules.filter(({ from }) => !from).flatMap(({ ports }) => ports.map(({ port }) => port)),
            ];
        };
        assert.deepEqual(open({ external: external("nats") }), [[4222], [4222]]);
        assert.deepEqual(open({ external: external("leafnodes") }), [[7422], [7422]]);
        assert.deepEqual(open({ external: external("websocket", "leafnodes") }), [
            [7422, 8080],
            [7422, 8080],
        ]);
        assert.deepEqual(open({ external: external("redis") }), [[6379], [6379]]);
        assert.deepEqual(open({ external: external("mqtt") }), [[1883], [1883]]);
        assert.deepEqual(open({ external: external("redis"), redis: { enabled: true } }), [[6379], [6379]]);
        assert.deepEqual(open({ websocket: ingress }), [undefined, [8080]]);
    });

    it("have sources of their own", () => {
        const outside = { ipBlock: { cidr: "192.0.2.0/24" } };
        const objects = render(
            "leafnodes",
            ...withValues(stringify({ networkPolicy: { clients: ["web"], published: [outside] } })),
        );
        const rules = find(objects, "NetworkPolicy", "shop-natter-node").spec.ingress.filter(({ from }) =>
            from.some(({ ipBlock }) => ipBlock),
        );
        assert.deepEqual(
            rules.map(({ ports }) => ports),
            [[{ port: 7422, protocol: "TCP" }]],
        );
    });

    it("change only the addresses of their own clients", () => {
        const text = (values) =>
            JSON.stringify(render("default", ...withValues(stringify({ accessSecret: "users", ...values }))));
        const hub = text({
            leafnodes: { port: 7422 },
            external: { ...external("leafnodes"), host: "hub.example.org" },
        });
        assert.doesNotMatch(hub, /hub\.example\.org/);
        assert.doesNotMatch(hub, /no_advertise: false/);
        const websocket = { enabled: true };
        assert.match(
            text({ websocket, external: { ...external("websocket"), host: "ws.example.org" } }),
            /advertise: ..ws\.example\.org:8080/,
        );
        assert.match(
            text({
                websocket,
                external: { type: "NodePort", publish: ["websocket"], nodePorts: { websocket: 30808 } },
            }),
            /advertise: \$WEBSOCKET_ADVERTISE.*"WEBSOCKET_ADVERTISE","value":"'\[\$\(HOST_IP\)\]:30808'"/,
        );
    });

    const verdict = (values) =>
        /the port (\w+) would be published without authentication: (.*?)\. Require|^Error.*/m
            .exec(refusal(...withValues(stringify(values))).replace(/^Error.*(?=the port \w+ would)/, ""))
            ?.slice(1)
            .join(": ") ?? "accepted";

    it("are refused if anybody can log in", () => {
        const hub = { leafnodes: { port: 7422 }, external: external("leafnodes") };
        for (const [expected, values] of [
            ["nats: there are no users", {}],
            [
                "nats: there are no users",
                { config: { authorization: { timeout: 3, users: [] }, accounts: { SHOP: {} } } },
            ],
            ["nats: the user bo has no password", { config: { authorization: { users: [ali, { user: "bo" }] } } }],
            ["nats: config.no_auth_user admits everybody", { accessSecret: "users", config: { no_auth_user: "ali" } }],
            [
                "nats: only the system account has users",
                { config: { system_account: "OPS", accounts: { OPS: { users: [ali] } } } },
            ],
            ["nats: there are no users", { tls: { clients: { ...certificates, verify: false } } }],
            ["nats: there are no users", { tls: { clients: certificates }, config: { allow_non_tls: true } }],
            [
                "nats: there are no users",
                { leafnodes: { port: 7422, authorization: site }, external: external("nats", "leafnodes") },
            ],
            ["nats: there are no users", { config: { authorization: { tokens: [] } } }],
            ["leafnodes: there are no users", hub],
            [
                "leafnodes: there are no users",
                { ...hub, tls: { clients: certificates }, config: { leafnodes: { no_tls: true } } },
            ],
            ["mqtt: there are no users", { mqtt: { enabled: true }, external: external("mqtt") }],
            [
                "mqtt: there are no users",
                {
                    mqtt: { enabled: true },
                    tls: { clients: certificates },
                    config: { allow_non_tls: true },
                    external: external("mqtt"),
                },
            ],
            [
                "websocket: config.mqtt.no_auth_user admits everybody",
                {
                    mqtt: { enabled: true },
                    websocket: ingress,
                    config: { authorization: ali, mqtt: { no_auth_user: "ali" } },
                },
            ],
            ["redis: there are no users", { redis: { enabled: true }, external: external("redis") }],
            [
                "redis: config.redis.no_auth_user admits everybody",
                {
                    redis: { enabled: true },
                    config: { authorization: ali, redis: { no_auth_user: "ali" } },
                    external: external("redis"),
                },
            ],
            ["websocket: there are no users", { websocket: ingress, external: { allowAnonymous: ["nats"] } }],
            [
                "websocket: there are no users",
                {
                    websocket: ingress,
                    external: {},
                    tls: { clients: certificates },
                    config: { websocket: { no_tls: true } },
                },
            ],
        ])
            assert.equal(verdict({ external: external(), ...values }), expected, JSON.stringify(values));
    });

    it("stay open to pods, and the daemon's API closed, when a user has no password", () => {
        const users = { authorization: { users: [{ user: "guest" }] } };
        const guest = { config: { ...users, no_auth_user: "guest" } };
        const devices = { mqtt: { enabled: true }, config: { ...users, mqtt: { tls: { verify_and_map: true } } } };
        const install = (values) => attempt("service-accounts", ...withSecret, ...withValues(stringify(values)));
        assert.match(install(devices), /name: shop-natter-pods/);
        assert.match(
            install(guest),
            /would open port 4222 to all namespaces, but config.no_auth_user .* networkPolicy.clients/,
        );
        for (const text of [
            install(devices),
            install({ ...guest, networkPolicy: { clients: ["web"] } }),
            refusal("--set", "config.include=/users.conf"),
        ])
            assert.match(text, /public_discovery: true/);
        assert.match(refusal(), /public_reads: true/);
    });

    it("are accepted with each kind of login, or if the values allow guests", () => {
        for (const values of [
            { config: { authorization: ali } },
            { config: { authorization: { token: "hunter2" } } },
            { config: { accounts: { SHOP: { users: [{ nkey: "UD" }] }, $SYS: { users: [ali] } } } },
            { config: { authorization: { tokens: [{ secret_file: "/secret" }] } } },
            {
                config: {
                    authorization: { tokens: [{ secret_file: "/secret" }] },
                    accounts: { $SYS: { users: [ali] } },
                },
            },
            { accessSecret: "users" },
            { tls: { clients: certificates }, websocket: { enabled: true }, external: external("nats", "websocket") },
            {
                mqtt: { enabled: true },
                config: { mqtt: { authorization: { token: "<< $DEVICES >>" } } },
                external: external("mqtt"),
            },
            { tls: { clients: certificates }, redis: { enabled: true }, external: external("redis") },
            { leafnodes: { port: 7422, authorization: site }, external: external("leafnodes") },
            { leafnodes: { port: 7422 }, config: { authorization: ali }, external: external("leafnodes") },
            { leafnodes: { port: 7422 }, tls: { leafnodes: certificates }, external: external("leafnodes") },
            { external: { ...external(), allowAnonymous: ["nats"] } },
        ])
            assert.equal(verdict({ external: external(), ...values }), "accepted", JSON.stringify(values));
    });

    it("are refused if they are unknown, off, or not chosen", () => {
        const refused = (values) => refusal("--set", `accessSecret=users,${values}`);
        assert.match(
            refused("external.type=LoadBalancer,external.publish={http}"),
            /there is no port http, only nats, leafnodes, websocket/,
        );
        assert.match(
            refused("external.type=LoadBalancer,external.publish={leafnodes}"),
            /the port leafnodes is disabled/,
        );
        assert.match(refused("external.type=LoadBalancer,leafnodes.port=7422"), /external\.publish: name the ports/);
        assert.match(
            refused("external.type=NodePort,leafnodes.port=7422,external.publish={leafnodes}"),
            /external\.nodePorts\.leafnodes: choose a port/,
        );
    });

    it("get a warning if they have no TLS or no login", () => {
        const hub = { leafnodes: { port: 7422, authorization: site }, external: external("leafnodes") };
        assert.match(notes(hub), /WARNING: The port leafnodes is published without requiring TLS.* Set tls\.leafnodes/);
        assert.doesNotMatch(notes({ ...hub, tls: { leafnodes: { ...certificates, verify: false } } }), /WARNING/);
        const inheriting = { ...hub, tls: { clients: { ...certificates, verify: false } } };
        assert.doesNotMatch(notes(inheriting), /WARNING/);
        for (const config of [{ leafnodes: { no_tls: true } }, { allow_non_tls: true }])
            assert.match(
                notes({ ...inheriting, config }),
                /WARNING: The port leafnodes is published without requiring/,
            );
        assert.match(
            notes({ accessSecret: "users", websocket: ingress }),
            /WARNING: The Ingress .* Set websocket\.tlsSecret/,
        );
        assert.match(
            notes({ external: { ...external(), allowAnonymous: ["nats"] } }),
            /WARNING: The port nats is published without authentication/,
        );
    });

    it("of the guide's hub are the one for leaf nodes, with TLS", () => {
        const hub = examples.find((objects) =>
            objects.some(({ kind, metadata }) => kind === "Certificate" && metadata.name === "shop-natter-leafnodes"),
        );
        assert.deepEqual(
            find(hub, "Service", "shop-natter-external").spec.ports.map(({ name }) => name),
            ["leafnodes"],
        );
        assert.ok(find(hub, "Certificate", "shop-natter-leafnodes").spec.dnsNames.includes("hub.example.org"));
    });
});

it("the guides and reference pages name only events that the binaries log", () => {
    const top = join(here, "../../..");
    const read = (file) => readFileSync(join(top, file), "utf8");
    const texts = execFileSync(
        "grep",
        ["-rhoE", "--include=*.[ch]", '"[a-z_]+(\\.[a-z_0-9]+)+"', "node", "lookupd", "lib"],
        { cwd: top, encoding: "utf8" },
    );
    const known = new Set(texts.replaceAll('"', "").split("\n")); // events, and options
    const areas = new Set([...known].map((name) => name.split(".")[0]));
    for (const [, value] of read("deploy/helm/natter/README.md").matchAll(/^\| `(.*?)`/gm)) known.add(value);
    const unknown = readdirSync(join(top, "docs"), { recursive: true })
        .filter((file) => /^(guides|reference)\/.*\.md$/.test(file) && !file.endsWith("options.md"))
        .flatMap((file) =>
            [
                ...read(`docs/${file}`).matchAll(
                    /(?:\blogs?|\blog has)\s+`([a-z_]+\.[a-z_]+)[` ]|^\| `([a-z_]+\.[a-z_]+)[` ]/gm,
                ),
            ]
                .map(([, inText, inTable]) => inText ?? inTable)
                .filter((name) => areas.has(name.split(".")[0]) && !known.has(name)),
        );
    assert.deepEqual(unknown, []);
});

describe("merge and patch", () => {
    const change = (changes, set = "default") => render(set, ...withValues(stringify(changes)));
    const refused = (patch) => refusal(...withValues(stringify({ patch })));

    it("change every object of the chart", () => {
        const names = JSON.parse(readFileSync(join(chart, "values.schema.json"), "utf8")).definitions.object.enum;
        const merge = Object.fromEntries(names.map((name) => [name, { metadata: { annotations: { name } } }]));
        const found = new Set();
        const rare = {
            websocket: { parentRefs: [{ name: "public" }] },
            tls: { cluster: { enabled: true, allowNonTLS: true, secretName: "cluster" } },
        };
        for (const [set, values] of [...sets.map((name) => [name, {}]), ["websocket", rare]]) {
            for (const { kind, metadata } of change({ merge, ...values }, set).filter(
                ({ metadata }) => metadata.name !== "shop-extra",
            )) {
                assert.ok(metadata.annotations?.name?.startsWith(`${kind}/`), `${set}: ${kind} ${metadata.name}`);
                found.add(metadata.annotations.name);
            }
        }
        assert.deepEqual([...found].sort(), names);
    });

    it("merge maps, replace lists, and remove what is null", () => {
        const objects = change({
            merge: {
                "Deployment/lookupd": {
                    spec: { strategy: null, template: { spec: { nodeSelector: { pool: "small" }, volumes: [] } } },
                },
                "PodDisruptionBudget/node": null,
            },
        });
        const { spec } = find(objects, "Deployment", "shop-natter-lookupd");
        assert.deepEqual(
            [spec.strategy, spec.template.spec.nodeSelector, spec.template.spec.volumes],
            [undefined, { pool: "small" }, []],
        );
        assert.equal(spec.template.spec.containers.length, 1);
        assert.deepEqual(
            objects.filter(({ kind }) => kind === "PodDisruptionBudget").map(({ metadata }) => metadata.name),
            ["shop-natter-lookupd"],
        );
    });

    it("add, replace and remove items of lists", () => {
        const item = (name) => ({ name, port: 1 });
        const { metadata, spec } = find(
            change({
                patch: {
                    "Service/node": [
                        { op: "add", path: "/metadata/annotations", value: {} },
                        { op: "add", path: "/metadata/annotations/example.org~1team", value: "shop" },
                        { op: "add", path: "/spec/ports/-", value: item("last") },
                        { op: "add", path: "/spec/ports/0", value: item("first") },
                        { op: "add", path: "/spec/ports/1", value: item("second") },
                        { op: "replace", path: "/spec/ports/0/port", value: 2 },
                        { op: "remove", path: "/spec/ports/2" },
                    ],
                },
            }),
            "Service",
            "shop-natter",
        );
        assert.deepEqual(metadata.annotations, { "example.org/team": "shop" });
        assert.deepEqual(spec.ports, [{ name: "first", port: 2 }, item("second"), item("last")]);
    });

    it("do what the guide says", () => {
        const objects = examples.flat();
        assert.ok(
            objects.some(
                ({ metadata }) =>
                    metadata.name === "shop-natter-api" && metadata.annotations?.["example.org/team"] === "shop",
            ),
        );
        assert.ok(
            pods(objects).some(
                ({ name, spec }) => name === "shop-natter-lookupd" && spec.nodeSelector?.pool === "small",
            ),
        );
        assert.ok(
            pods(objects).some(({ spec }) => spec.containers.map(({ name }) => name).join() === "node,log-shipper"),
        );
        assert.equal(find(objects, "StatefulSet", "shop-natter").spec.serviceName, "shop-natter");
        for (const i of [0, 1, 2]) find(objects, "Service", `shop-natter-${i}`);
    });

    it("refuse objects and places that do not exist", () => {
        assert.match(
            refusal("--set", "merge.Deployment/nodes.spec.replicas=1"),
            /invalid propertyName 'Deployment\/nodes'/,
        );
        assert.match(
            refused({ "Service/node": [{ op: "replace", path: "/spec/port", value: 1 }] }),
            /patch\.Service\/node: \/spec\/port: there is no port/,
        );
        assert.match(
            refused({ "Service/node": [{ op: "remove", path: "/spec/ports/1" }] }),
            /\/spec\/ports\/1: ports has no item 1/,
        );
        assert.match(
            refused({ "Service/node": [{ op: "add", path: "/kind/name", value: 1 }] }),
            /\/kind\/name: kind contains nothing/,
        );
    });

    it("work beside another namespace", () => {
        const objects = render("certificates", "--set", "namespaceOverride=sales");
        assert.deepEqual(new Set(objects.map(({ metadata }) => metadata.namespace)), new Set(["sales"]));
        assert.doesNotMatch(JSON.stringify(objects), /trade/);
    });
});

// Passwords in an existing Secret may contain everything, but that of the operator no single quotes.
const secret = 'a"b $c, #d }';
const keys = join(work, "keys");

/** The data of Secrets and ConfigMaps that the chart does not create. */
function missing(name) {
    if (name.endsWith("passwords")) return { "cluster-password": `${secret}'\n` };
    if (name === "users") return { "access.conf": "authorization { token: hunter2 }" };
    if (name === "leafnodes")
        return { HUB_URL: "nats-leaf://site:hunter2@hub.example.org", SITE_PASSWORD: "hunter2", "hub.creds": "" };
    if (name === "shop")
        return {
            "limits.conf": "max_payload: 2mb",
            MAX_CONNECTIONS: "1000",
            MAX_NODES: "100",
            "ca.crt": missing("cluster")["ca.crt"],
        };
    return Object.fromEntries(
        ["ca.crt", "tls.crt", "tls.key"].map((file) => [file, readFileSync(join(keys, file), "utf8")]),
    );
}

/** Prepares a pod. Returns the folder that stands for "/", and the environment. */
function prepare(objects, pod) {
    const root = mkdtempSync(join(work, "pod-"));
    mount(objects, pod, root, missing);
    return { root, env: environment(pod.spec.containers[0], secret, missing) };
}

const programs = { "/natter-node": process.env.NATTER_NODE, "/natter-lookupd": process.env.NATTER_LOOKUPD };

/** Runs the containers of the pods that check their configuration. Returns the exit status of each, and what it
 * printed. */
function runChecks(objects) {
    return pods(objects).flatMap((pod) => {
        const container = [...(pod.spec.initContainers ?? []), ...pod.spec.containers].find(
            ({ name }) => name === "check-configuration",
        );
        if (container === undefined) return [];
        const { root, env } = prepare(objects, pod);
        const args = container.args.map((arg) => arg.replace(/^\/etc/, `${root}/etc`));
        const { status, stderr } = spawnSync(programs[container.command[0]], args, { env, encoding: "utf8" });
        return [{ pod: pod.name, status, stderr }];
    });
}

describe("configuration", () => {
    execFileSync("sh", [
        "-ec",
        `mkdir "$1" && cd "$1" && openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes \
    -keyout tls.key -out tls.crt -days 2 -subj /CN=natter -addext subjectAltName=DNS:localhost 2>/dev/null && cp tls.crt ca.crt`,
        "sh",
        keys,
    ]);

    it("passes the checks of new pods, and those before an upgrade", () => {
        for (const [set, objects] of Object.entries(rendered)) {
            const checks = runChecks(objects);
            assert.equal(checks.length, set === "kubernetes" ? 2 : 4, set);
            for (const { pod, status, stderr } of checks) assert.equal(status, 0, `${set}: ${pod}: ${stderr}`);
        }
    });

    it("allows messages of 8 MiB with Redis or MQTT, unless the user's own limits say otherwise", () => {
        const limits = (objects) =>
            find(objects, "ConfigMap", "shop-natter-node").data["node.conf"].match(
                /^(max_payload.*|include "own")/gm,
            ) ?? [];
        const withConfig = (config) => limits(render("redis", ...withValues(stringify({ config }))));
        assert.deepEqual([rendered.default, rendered.redis, rendered.mqtt].map(limits), [
            [],
            ["max_payload: 8mb"],
            ["max_payload: 8mb"],
        ]);
        assert.deepEqual(withConfig({ max_payload: "2mb" }), ["max_payload: 2mb"]);
        assert.deepEqual(withConfig({ include: "own" }), ["max_payload: 8mb", 'include "own"']);
        assert.deepEqual(withConfig({ max_pending: "1GB", cluster: { max_pending: 8 << 20 } }), ["max_payload: 8mb"]);
        assert.deepEqual(withConfig({ max_payload: "8M" }), ["max_payload: 8M"]);
        assert.deepEqual(withConfig({ max_pending: "4mb" }), []);
        assert.deepEqual(withConfig({ max_pending: "8M" }), []);
        assert.deepEqual(withConfig({ cluster: { max_pending: 8e6 } }), []);
    });

    it("with an error fails the check before an upgrade", () => {
        const refused = (...args) =>
            runChecks(render("default", ...args).filter(({ kind }) => kind !== "Deployment"))
                .filter(({ status }) => status !== 0)
                .map(({ pod, stderr }) => `${pod}: ${stderr}`)
                .join();
        assert.match(
            refused("--set", "config.max_playload=1"),
            /^shop-natter-check-node: .*unknown field "max_playload"/,
        );
        assert.match(refused("--set", "config.authorization.usr=ali"), /^shop-natter-check-node: .*access\.conf/);
        assert.match(
            refused("--set", "lookupd.config.max_node=1"),
            /^shop-natter-check-lookupd: .*unknown field "max_node"/,
        );
    });

    it("is checked before upgrades only, unless the values say otherwise", () => {
        const jobs = (set, ...args) =>
            parse(template(set, ...withSecret, ...args)).filter(({ kind }) => kind === "Job").length;
        assert.equal(jobs("default"), 0);
        assert.equal(jobs("default", "--is-upgrade"), 2);
        assert.equal(jobs("default", "--is-upgrade", "--set", "checkConfig=never"), 0);
        assert.equal(jobs("certificates", "--is-upgrade"), 0, "the upgrade creates the certificates");
    });

    it("is checked without objects that are optional, but not without others", () => {
        const jobs = (values) =>
            parse(template("default", ...withSecret, "--is-upgrade", ...withValues(stringify(values)))).filter(
                ({ kind }) => kind === "Job",
            ).length;
        for (const optional of [true, false]) {
            const volumes = [
                { configMap: { name: "a", optional } },
                { secret: { secretName: "a", optional } },
                { projected: { sources: [{ secret: { name: "a", optional } }] } },
            ];
            for (const volume of volumes)
                assert.equal(
                    jobs({ extraVolumes: [{ name: "a", ...volume }] }),
                    optional ? 2 : 0,
                    JSON.stringify(volume),
                );
            assert.equal(jobs({ envFrom: [{ secretRef: { name: "a", optional } }] }), optional ? 2 : 1);
        }
    });

    it("is checked after the init containers that come before", () => {
        const value = { name: "secrets", image: "registry.example/secrets" };
        const objects = render(
            "default",
            ...withValues(
                stringify({
                    patch: {
                        "Deployment/node": [
                            { op: "add", path: "/spec/template/spec/initContainers/0", value },
                            { op: "add", path: "/spec/template/spec/initContainers/-", value },
                        ],
                    },
                }),
            ),
        );
        assert.deepEqual(find(objects, "Job", "shop-natter-check-node").spec.template.spec.initContainers, [value]);
    });

    /** Starts a node as in the pod, but on free ports, and connects as another node. Returns the addresses that clients
     * are told. */
    async function advertised(set, ...args) {
        const objects = render(set, ...args);
        const { root, env } = prepare(
            objects,
            pods(objects).find(({ name }) => name === "shop-natter"),
        );
        const node = spawnChild(
            process.env.NATTER_NODE,
            [
                "-c",
                `${root}/etc/natter/configuration/node.conf`,
                "--port",
                "-1",
                "-m",
                "-1",
                "--cluster",
                "nats://127.0.0.1:-1",
            ],
            { env, stdio: ["ignore", "ignore", "pipe"] },
        );
        const ports = {};
        const open = (port) => {
            const socket = connect(port, "127.0.0.1");
            return { socket, lines: createInterface(socket)[Symbol.asyncIterator]() };
        };
        const read = async ({ lines }) => JSON.parse((await lines.next()).value.replace("INFO ", ""));
        try {
            for await (const line of createInterface(node.stderr)) {
                const [, name, port] = / listener\.open for=(\w+) .*port=(\d+)/.exec(line) ?? [];
                ports[name] = Number(port);
                if (line.includes(" node.ready ")) break;
            }
            const first = open(ports.clients); // the node greets clients when it has stopped waiting for its seeds
            await read(first);
            first.socket.destroy();
            const route = open(ports.routes);
            const { cluster } = await read(route);
            const pass = readFileSync(`${root}/etc/natter/passwords/cluster`, "utf8").split("\n")[0];
            route.socket.write(`CONNECT ${JSON.stringify({ cluster, user: "natter", pass })}\r\n`);
            route.socket.write(
                `INFO {"server_id":"peer","cluster":"${cluster}","host":"10.9.8.6",` +
                    '"port":6222,"ip":"nats-route://10.9.8.6:6222/","connect_urls":["peer:4222"]}\r\nPING\r\n',
            );
            for (let line = ""; line !== "PONG"; line = (await route.lines.next()).value);
            const client = open(ports.clients);
            const { connect_urls: urls } = await read(client);
            client.socket.destroy();
            route.socket.destroy();
            return urls ?? [];
        } finally {
            const exit = once(node, "exit");
            node.kill("SIGKILL");
            await exit;
        }
    }

    it("connects a leaf node with its hub by TLS, and shows if the hub refuses its name", async (test) => {
        const port = await freePort();
        const tls = { leafnodes: { enabled: true, secretName: "certificate", verify: true } };
        const nodeWith = async (values) => {
            const objects = render("default", ...withValues(stringify({ tls, ...values })));
            const { root, env } = prepare(
                objects,
                pods(objects).find(({ name }) => name === "shop-natter"),
            );
            const file = `${root}/etc/natter/configuration/node.conf`;
            writeFileSync(file, readFileSync(file, "utf8").replace("port: 7422", `port: ${port}`));
            const node = startProcess(
                test,
                process.env.NATTER_NODE,
                ["-c", file, "--port", "-1", "-m", "-1", "--cluster", "nats://127.0.0.1:-1"],
                { env },
            );
            const logged = (pattern) => node.logs(pattern);
            const [, monitoring] = await logged(/ listener\.open for=monitoring .*port=(\d+)\s/);
            return { logged, page: async (path) => (await fetch(`http://127.0.0.1:${monitoring}${path}`)).text() };
        };
        const leafnodes = { remotes: [{ url: `nats-leaf://localhost:${port}` }] };
        await nodeWith({ leafnodes: { port: 7422 } });
        const [leaf, namesake] = [
            await nodeWith({ leafnodes, clusterName: "workshop" }),
            await nodeWith({ leafnodes, clusterName: "shop" }),
        ];
        await until(
            async () => /^natter_leafnode_up\{.*\} 1$/m.test(await leaf.page("/metrics")),
            "the leaf node is connected",
        );
        await namesake.logged(/leafnode\.failed .*same cluster name/);
        assert.match(await namesake.page("/metrics"), /^natter_leafnode_up\{.*\} 0$/m, "NatterLeafNodeDown fires");
    });

    it("advertises no external address by default, because pods would reconnect to it", async () => {
        for (const set of ["default", "load-balancer", "load-balancer-host", "node-port"])
            assert.deepEqual(await advertised(set), [], set);
    });

    it("advertises addresses that external clients can reach, if asked to", async () => {
        const enable = ["--set", "config.cluster.no_advertise=false"];
        assert.deepEqual(await advertised("load-balancer-host", ...enable), ["nats.example.org:4222", "peer:4222"]);
        assert.deepEqual(await advertised("node-port", ...enable), ["192.0.2.7:30422", "peer:4222"]);
        downwardApi["status.hostIP"] = "2001:db8::1";
        assert.deepEqual(await advertised("node-port", ...enable), ["[2001:db8::1]:30422", "peer:4222"]);
    });
});

it("no shipped manifest or compose file opens a nats-server to clients", () => {
    const deploy = join(here, "../../../deploy");
    const { stdout } = spawnSync("grep", ["-rlE", "image:.*\\bnats(:|$)", "."], { cwd: deploy, encoding: "utf8" });
    assert.equal(stdout, "./compose/compose.streams.yaml\n");
    assert.match(readFileSync(join(deploy, "compose/streams.conf"), "utf8"), /^listen: "127\.0\.0\.1:/m);
});

describe("a pod", () => {
    const token = tokenOf("system:serviceaccount:web:front", {
        "kubernetes.io": { namespace: "web", serviceaccount: { name: "front" } },
    });

    /** Starts a node with the chart's entries for pods, which trust tokenOf(), and the users of accessSecret. */
    async function startNode(cluster) {
        const values =
            "{accessSecret: users, serviceAccounts: {enabled: true, grants: {web/front: {subscribe: [billing.>, billing.news readers]}}}}";
        const conf = find(render("default", ...withValues(values)), "ConfigMap", "shop-natter-node").data["node.conf"];
        const entries = conf
            .match(/^pod_tokens:[^]*(?=^include)/m)[0]
            .replace(/kubernetes: .*/g, tokenEntry("").match(/secret_file: .*/)[0]);
        const node = await cluster.node({
            daemons: [],
            config: `${entries}\nauthorization { timeout: 45, users: [ {user: shop, password: x} ] }
      http: "127.0.0.1:-1", websocket { host: 127.0.0.1, port: -1, no_tls: true, http: true }`,
        });
        await node.logs("node.ready"); // the tests read its ports from the log
        return node;
    }

    it("sends requests and asks its own services without options, and learns what to do otherwise", (test) =>
        withCluster(async (cluster) => {
            const node = await startNode(cluster);
            const env = { NATS_URL: `127.0.0.1:${node.port}`, NATS_TOKEN: token };
            const natter = (...args) => spawnSync(process.env.NATTER_CLI, args, { env, encoding: "utf8" });
            startProcess(test, process.env.NATTER_CLI, ["reply", "web.greet", "hello", "--service", "web"], { env });
            await until(() => /^web /m.test(natter("service", "list", "web").stdout));
            await until(() => /hello/.test(natter("req", "web.greet", "?").stdout));
            await until(() =>
                /hello/.test(natter("req", "web.greet", "?", "--user", "shop", "--password", "x").stdout),
            );
            const address = (name) => `http://127.0.0.1:${node.log.match(`for=${name} .*port=(\\d+)`)[1]}`;
            const problem = async () =>
                (await (await fetch(`${address("monitoring")}/varz`)).json()).natter.problems.inbox_prefix;
            const url = `${address("websocket")}/request/web.greet?timeout_ms=30000`;
            assert.equal(
                await (await fetch(url, { method: "POST", headers: { authorization: `Bearer ${token}` } })).text(),
                "hello",
            );
            for (const name of [[], ["billing"]])
                assert.match(
                    natter("service", "list", ...name, "--timeout=30s").stderr,
                    /only its own services.*--health/,
                );
            assert.match(natter("trace", "web.greet", "--timeout=30s").stderr, /a pod may not trace; 'natter req'/);
            assert.equal(await problem(), undefined);
            assert.match(natter("sub", "_INBOX.random.*").stderr, /inbox prefix of this client to _REPLY\.web/);
            assert.match(await problem(), /_REPLY\.NAMESPACE/);
        })(test));

    /** Returns a function that sends lines, and returns all that the node has sent so far. */
    function logIn(test, node, login = { auth_token: token }) {
        const client = natsClient(node.port);
        test.after(() => client.destroy());
        client.write(connectLine(login));
        return (...lines) => client.ask([...lines, ""].join("\r\n"));
    }
    const urlOf = (node, name) => `http://127.0.0.1:${node.log.match(`for=${name} .*port=(\\d+)`)[1]}`;
    const billing = tokenOf("system:serviceaccount:billing:api", {
        "kubernetes.io": { namespace: "billing", serviceaccount: { name: "api" } },
    });

    it("answers and passes on a burst from another namespace, but forges no reply", (test) =>
        withCluster(async (cluster) => {
            const node = await startNode(cluster);
            const problem = async () =>
                (await (await fetch(`${urlOf(node, "monitoring")}/varz`)).json()).natter.problems.response_denied;
            const [caller, dispatcher, worker] = [
                logIn(test, node, { auth_token: billing }),
                logIn(test, node),
                logIn(test, node),
            ];
            const burst = (subject) =>
                Array.from({ length: 10_000 }, (_, i) => `PUB ${subject}_REPLY.billing.a.${i} 0\r\n`);
            const receivesBurst = (client) => until(async () => (await client()).match(/^MSG /gm)?.length === 10_000);
            await Promise.all([
                caller("SUB _REPLY.billing.a.* 1"),
                dispatcher("SUB billing.ask 1"),
                worker("SUB web.next 1"),
            ]);
            await caller(...burst("billing.ask "));
            await receivesBurst(dispatcher);
            await dispatcher(...burst("web.next "));
            await receivesBurst(worker);
            await worker(...burst(""));
            await receivesBurst(caller);
            assert.match(await dispatcher("PUB _INBOX.a.lookupd.1 0", ""), /Violation/);
            assert.equal(await problem(), undefined);

            const forged = ["_REPLY.billing.a.10000", "web.next _REPLY.billing.a.10000", "_INBOX.a.1", "_R_.a.b"];
            assert.equal(
                (await worker(...forged.map((words) => `PUB ${words} 0\r\n`))).match(/Violation/g)?.length,
                forged.length,
            );
            assert.match(await problem(), /serviceAccounts\.grants/);
            await until(() => /client\.response_denied .*web:front subject=_REPLY\.billing\.a\.10000/.test(node.log));
        })(test));

    it("answers its namespace and HTTP requests after a reconnect", (test) =>
        withCluster(async (cluster) => {
            const node = await startNode(cluster);
            for (const authorization of [`Bearer ${billing}`, `Basic ${btoa("shop:x")}`]) {
                const [first, second] = [logIn(test, node), logIn(test, node)];
                await first("SUB billing.ask 1");
                const response = fetch(`${urlOf(node, "websocket")}/request/billing.ask?timeout_ms=45000`, {
                    method: "POST",
                    headers: { authorization },
                });
                const [, reply] = await until(async () => (await first()).match(/MSG billing.ask 1 (\S+)/));
                assert.match(await first(`SUB ${reply} 2`), /Violation/);
                assert.doesNotMatch(await second(`PUB ${reply} 4`, "done", "PUB _REPLY.web.a.1 0", ""), /Violation/);
                assert.equal(await (await response).text(), "done");
            }
        })(test));

    it("answers a request that another account has imported", (test) =>
        withCluster(async (cluster) => {
            const node = await startNode({
                node: (options) =>
                    cluster.node({
                        ...options,
                        config: `${options.config.replace(/backends: true/g, "$&\naccount: PODS")}
      accounts { PODS { exports: [{service: web.ask}] }
        OTHER { users: [{user: other, password: x}], imports: [{service: {account: PODS, subject: web.ask}}] } }`,
                    }),
            });
            const [pod, caller] = [logIn(test, node), logIn(test, node, { user: "other", pass: "x" })];
            await pod("SUB web.ask 1");
            await caller("SUB in 1", "PUB web.ask in 0", "");
            const [reply] = await until(async () => (await pod()).match(/_R_\.\S+/));
            await pod(`PUB ${reply} 4`, "done");
            await until(async () => (await caller()).includes("MSG in 1 4\r\ndone"));
        })(test));

    it(
        "shares a subscription limit with its replicas, which stops a leak but no rolling upgrade",
        withCluster(async (cluster) => {
            const node = await startNode(cluster);
            const monitoring = `http://127.0.0.1:${node.log.match(/for=monitoring .*port=(\d+)/)[1]}`;
            const varz = async () => (await fetch(`${monitoring}/varz`)).json();
            const startPod = async (count, { auth_token = token, prefix = "web.item" } = {}) => {
                const subs = Array.from({ length: count }, (_, sid) => `SUB ${prefix}.${sid} ${sid}\r\n`);
                const socket = await joinRaw(node.port, { auth_token }, subs.join(""));
                return { socket, errors: socket.text.match(/^-ERR.*/gm) ?? [] };
            };

            let replicas = [];
            for (let revision = 0; revision < 3; revision++) {
                const old = replicas;
                replicas = await Promise.all(Array.from({ length: 200 }, () => startPod(100)));
                assert.deepEqual(
                    replicas.flatMap(({ errors }) => errors),
                    [],
                );
                for (const { socket } of old) socket.destroy();
                await until(async () => (await varz()).connections === 200);
            }
            assert.equal((await varz()).natter.problems.subscription_limit, undefined);

            assert.match((await startPod(30_001)).errors.join(), /maximum subscriptions/);
            assert.match((await varz()).natter.problems.subscription_limit, /serviceAccounts\.maxSubscriptions/);
            assert.match(await (await fetch(`${monitoring}/metrics`)).text(), /kind="subscription_limit"\} 1/);
            await until(() => /client\.subscription_limit.*web:front/.test(node.log));

            const auth_token = tokenOf("system:serviceaccount:web:back", {
                "kubernetes.io": { namespace: "web", serviceaccount: { name: "back" } },
            });
            assert.deepEqual((await startPod(100, { auth_token, prefix: `web.${"x".repeat(500)}` })).errors, []);
            assert.match(
                (await startPod(1, { auth_token, prefix: `web.${"x".repeat(512)}` })).errors.join(),
                /max_subject/,
            );
        }),
    );

    it(
        "joins only the granted queue groups of others, and has only its own names",
        withCluster(async (cluster) => {
            const node = await startNode(cluster);
            const allowed = [
                "web.jobs workers",
                "billing.jobs",
                "billing.news readers",
                "$SRV.PING",
                "$SRV.PING.web_front.1",
            ];
            const denied = [
                "billing.jobs workers",
                "billing.news workers",
                "$SRV.>",
                "$SRV.PING q",
                "$SRV.INFO.billing",
                "$SRV.PING.billing.1",
                "$SRV.CHECK.billing.1",
                "$SRV.STATS.*.1",
                "_REPLY.billing.1",
                "_REPLY.*.1",
                "_INBOX.a.1",
                "_R_.>",
            ];
            const subs = [...allowed, ...denied].map((words, sid) => `SUB ${words} ${sid}\r\n`);
            const { text } = (await joinRaw(node.port, { auth_token: token }, subs.join(""))).destroy();
            assert.deepEqual(
                [...text.matchAll(/Subscription to "(.*)"/g)].map(([, words]) => words.replace('" using queue "', " ")),
                denied,
            );
        }),
    );
});
