"use strict";
// The pods of deploy/kubernetes/natter.yaml, started by `podman kube play`. `run` sets the variables NATTER_*.
//
// podman knows no Services, probes, Secrets in variables, or addresses of pods. So this script resolves variables and
// volumes, as the other tests do, and gives each pod an address. See render.js.
const assert = require("node:assert/strict");
const { execFile, execFileSync } = require("node:child_process");
const { once } = require("node:events");
const { mkdtempSync, readFileSync, rmSync, writeFileSync } = require("node:fs");
const { tmpdir } = require("node:os");
const { join } = require("node:path");
const { createInterface } = require("node:readline");
const { it } = require("node:test");
const { promisify } = require("node:util");
const { stringify } = require("yaml");
const { spawnChild, until } = require("../../support/harness");
const { environment, here, manifests, mount, parse, pods } = require("./render.js");

const podman = async (...args) => (await promisify(execFile)(join(here, "../support/podman"), args)).stdout.trim();
const objects = parse(readFileSync(manifests, "utf8"));
const network = process.env.NATTER_NETWORK;

/** A pod of a Deployment as podman understands it. `services` has the addresses behind each headless Service. */
function playable(deployment, name, address, services, root) {
    const pod = pods(objects).find((pod) => pod.name === deployment);
    const spec = structuredClone(pod.spec);
    mount(objects, pod, root, () => ({ "cluster-password": "sesame" }), "");
    spec.hostAliases = Object.entries(services).flatMap(([name, addresses]) =>
        addresses.map((ip) => ({ ip, hostnames: [name] })),
    );
    spec.volumes = spec.containers[0].volumeMounts.map(({ name, mountPath }) => ({
        name,
        hostPath: { path: join(root, mountPath) },
    }));
    for (const container of [...spec.initContainers, ...spec.containers]) {
        const variables = { ...environment(container, "sesame"), POD_NAME: name, POD_IP: address };
        Object.assign(container, {
            image: process.env.NATTER_IMAGE,
            env: Object.entries(variables).map(([name, value]) => ({ name, value })),
        });
        for (const probe of ["startupProbe", "livenessProbe", "readinessProbe"]) delete container[probe];
        delete container.ports; // podman would publish them on this machine
    }
    // Otherwise podman 4.3 removes the init container, and sometimes too early.
    const annotations = { "io.podman.annotations.init.container.type": "always" };
    return { apiVersion: "v1", kind: "Pod", metadata: { name, annotations }, spec };
}

it("the pods of the manifests serve clients", async () => {
    const root = mkdtempSync(join(tmpdir(), "natter-play-"));
    let subscriber;
    try {
        const subnet = (
            await podman("network", "inspect", network, "--format", "{{(index .Subnets 0).Subnet}}")
        ).replace(/\.0\/24$/, "");
        const lookupds = [`${subnet}.10`, `${subnet}.11`];
        const nodes = [`${subnet}.20`, `${subnet}.21`, `${subnet}.22`];
        // podman 4.3 waits 20 seconds for an init container that has already ended, so start all pods at once.
        await Promise.all(
            [...lookupds, ...nodes].map((address, i) => {
                const name = `${network}-${i}`;
                const file = join(root, `${name}.yaml`);
                writeFileSync(
                    file,
                    stringify(
                        playable(
                            lookupds.includes(address) ? "natter-lookupd" : "natter",
                            name,
                            address,
                            { "natter-lookupd": lookupds, "natter-nodes": nodes },
                            join(root, name),
                        ),
                    ),
                );
                return podman("kube", "play", "--network", network, "--ip", address, file);
            }),
        );
        const isReady = async (address) =>
            (await fetch(`http://${address}:8222/readyz`)).ok &&
            (await (await fetch(`http://${address}:8222/routez`)).json()).num_routes === nodes.length - 1;
        for (const address of nodes) await until(() => isReady(address), `the node at ${address} is ready`, 120_000);
        const login = ["--user", "sesame", "--password", "sesame"];
        subscriber = spawnChild(
            process.env.NATTER_CLI,
            ["reply", "greet", "good morning", "--server", nodes[0], ...login],
            {
                stdio: ["ignore", "ignore", "pipe"],
            },
        );
        await once(createInterface(subscriber.stderr), "line"); // "listening on greet"
        const reply = execFileSync(
            process.env.NATTER_CLI,
            ["req", "greet", "", "--raw", "--lookupd", lookupds.join(), ...login],
            { encoding: "utf8" },
        );
        assert.equal(reply, "good morning\n");
    } finally {
        subscriber?.kill();
        rmSync(root, { recursive: true });
    }
});
