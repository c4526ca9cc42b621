"use strict";
// helm-site: the servers of tests/chaos as a release of the chart, in tests/deploy/chart/kubernetes.
//
// The release has a namespace of its own, and the chart's default timings. Clients use its Services directly.
// Its stores begin empty.

const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const crypto = require("node:crypto");
const fs = require("node:fs");
const path = require("node:path");
const { setTimeout: pause } = require("node:timers/promises");
const { promisify } = require("node:util");
const { Process, TIMEOUT_MS, until } = require("../support/harness");
const { CHART, PODS, makeCertificate, makeValues } = require("./values.js");

const RESOLVER = process.env.NATTER_RESOLVER; // the address in /etc/resolv.conf
const [repository, tag] = process.env.NATTER_IMAGE.split(":");
const SMALL = { requests: { cpu: "20m", memory: "64Mi" } }; // for machines with two cores
const LOGIN_SECONDS = 30; // on a busy machine, the process of a row can stall between its connect and its request
const SHORT_TOKEN_MS = 40_000;
const SLACK_MS = 15_000; // Kubernetes and two releases keep the machine busy

const VALUES = { ...makeValues(), image: { repository, tag }, resources: SMALL, lookupd: { resources: SMALL } };
VALUES.config.websocket.handshake_timeout = `${LOGIN_SECONDS}s`;
VALUES.config.authorization.timeout = LOGIN_SECONDS;

const zone = (name, server) => `${name}:53 {\n bind ${RESOLVER}\n forward . ${server}\n}\n`;

class Site {
    static columns = ["upgrade", "scale"];

    namespace = `chaos-${crypto.randomBytes(4).toString("hex")}`;
    resolver = new Process("coredns");
    logs = new Map(); // `kubectl logs`, by the name of the pod

    async start() {
        const tokenSecret = crypto.randomBytes(32).toString("hex");
        await this.run("kubectl", "create", "namespace", this.namespace);
        await this.createSecret("people", { secret: tokenSecret });
        await this.createSecret("certificate", makeCertificate("DNS:chaos-natter-lookupd"));
        for (const pod of PODS) await this.writeToken(pod);
        await this.helmUpgrade();
        this.password = atob((await this.get("secret/chaos-natter-passwords")).data["operator-password"]);
        await until(async () => Object.values(await this.askDaemons("nodes")).every((nodes) => nodes.length === 3));

        const [nodes, dns, api] = (
            await this.get("service/chaos-natter", "service/chaos-natter-dns", "service/chaos-natter-api")
        ).items.map(({ spec }) => spec.clusterIP);
        const corefile = path.join(this.resolver.folder, "Corefile");
        fs.writeFileSync(corefile, zone("natter", dns) + zone(".", process.env.NODE_ADDRESS));
        await this.resolver.start(["-conf", corefile]).logs("CoreDNS");
        const web = `http://${nodes}:8080`;
        await until(() => fetch(`${web}/natter.js`), "the Service has its nodes");
        this.addresses = {
            nats: `${nodes}:4222`,
            redis: `${nodes}:6379`,
            mqtt: `${nodes}:1883`,
            web,
            webForFanout: web,
            dns: `${RESOLVER}:53`,
            api: `http://${api}:4161`,
            tokenSecret,
            tokens: process.env.TMPDIR,
            slackMs: SLACK_MS,
        };
    }

    // Saves the logs in <folder>. Throws if a server has ended by itself.
    async end(folder) {
        await Promise.all([this.resolver, ...this.logs.values()].map((program) => program.child && program.kill()));
        fs.rmSync(folder, { recursive: true, force: true });
        fs.mkdirSync(folder, { recursive: true });
        for (const [name, { log }] of [...this.logs, ["coredns", this.resolver]])
            fs.writeFileSync(path.join(folder, `${name}.log`), log);
        const crashed = (await this.pods()).find(({ status }) => status.containerStatuses?.[0].restartCount > 0);
        await this.run("kubectl", "delete", "namespace", this.namespace, "--wait=false");
        if (crashed)
            throw new Error(
                `${crashed.metadata.name} has restarted: ${JSON.stringify(crashed.status.containerStatuses)}`,
            );
    }

    // As in site.js. Kubernetes issues no token for less than ten minutes, so this signs shorter ones with its key.
    async expireTokens() {
        const key = fs.readFileSync(process.env.SERVICE_ACCOUNT_KEY);
        const files = PODS.filter((pod) => pod !== "shop.caller").map((pod) => path.join(process.env.TMPDIR, pod));
        for (const file of files) {
            const [header, claims] = fs.readFileSync(file, "utf8").split(".");
            const short = {
                ...JSON.parse(Buffer.from(claims, "base64url")),
                exp: Math.floor((Date.now() + SHORT_TOKEN_MS) / 1000),
            };
            const text = `${header}.${Buffer.from(JSON.stringify(short)).toString("base64url")}`;
            fs.renameSync(file, `${file}.next`);
            fs.writeFileSync(
                file,
                `${text}.${crypto.sign("sha256", Buffer.from(text), { key, dsaEncoding: "ieee-p1363" }).toString("base64url")}`,
            );
        }
        await pause(SHORT_TOKEN_MS / 2);
        for (const file of files) fs.renameSync(`${file}.next`, file);
        await pause(SHORT_TOKEN_MS / 2);
    }

    // --- events

    async upgrade() {
        const old = await this.pods();
        await this.helmUpgrade({ podAnnotations: { version: "next" } });
        await this.untilGone(old);
    }

    // Old nodes leave, since they have the clients. Kubernetes would choose the new ones.
    async scale() {
        const old = (await this.pods("node")).slice(0, 2);
        await this.helmUpgrade({ replicas: 5 });
        await this.run(
            "kubectl",
            "annotate",
            "pods",
            ...old.map(({ metadata }) => metadata.name),
            "controller.kubernetes.io/pod-deletion-cost=-1",
        );
        await this.helmUpgrade({ replicas: 3 });
        await this.untilGone(old);
    }

    // --- Kubernetes

    async run(program, ...args) {
        return (await promisify(execFile)(program, ["--namespace", this.namespace, ...args])).stdout;
    }

    async get(...args) {
        return JSON.parse(await this.run("kubectl", "get", ...args, "--output=json"));
    }

    async pods(components = "node, lookupd") {
        return (await this.get("pods", `--selector=app.kubernetes.io/component in (${components})`)).items;
    }

    createSecret(name, files) {
        return this.run(
            "kubectl",
            "create",
            "secret",
            "generic",
            name,
            ...Object.entries(files).map(([key, text]) => `--from-literal=${key}=${text}`),
        );
    }

    // Runs that share a Kubernetes share the ServiceAccounts, too.
    async writeToken(pod) {
        const [namespace, name] = pod.split(".");
        const create = (...args) => this.run("kubectl", "create", ...args, "--namespace", namespace);
        for (const object of [
            ["namespace", namespace],
            ["serviceaccount", name],
        ])
            await create(...object).catch((error) => assert.match(error.message, /already exists/));
        fs.writeFileSync(path.join(process.env.TMPDIR, pod), (await create("token", name, "--audience=natter")).trim());
    }

    async helmUpgrade(values) {
        const file = path.join(process.env.TMPDIR, "values.json");
        fs.writeFileSync(file, JSON.stringify({ ...VALUES, ...values }));
        await this.run(
            "helm",
            "upgrade",
            "--install",
            "chaos",
            CHART,
            "--values",
            file,
            "--set",
            process.env.NATTER_VALUES ?? "",
            "--wait",
        );
        for (const {
            metadata: { name },
        } of await this.pods()) {
            if (!this.logs.has(name))
                this.logs.set(
                    name,
                    new Process("kubectl").start(["--namespace", this.namespace, "logs", "--follow", name]),
                );
        }
    }

    async untilGone(pods) {
        for (const { metadata } of pods)
            await this.run("kubectl", "wait", "--for=delete", "--timeout=5m", `pod/${metadata.name}`);
    }

    // Returns a list of the API, such as `problems`, by the name of each daemon.
    async askDaemons(list) {
        const headers = { authorization: `Basic ${btoa(`operator:${this.password}`)}` };
        return Object.fromEntries(
            await Promise.all(
                (await this.pods("lookupd")).map(async ({ metadata, status }) => {
                    const response = await fetch(`http://${status.podIP}:4161/${list}`, {
                        headers,
                        signal: AbortSignal.timeout(TIMEOUT_MS),
                    });
                    return [metadata.name, (await response.json())[list]];
                }),
            ),
        );
    }
}

module.exports = { Site };
