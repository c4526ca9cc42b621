"use strict";
// site: the servers of tests/chaos on one machine, and the events that happen to them.
//
// The servers get the files, variables, timings and memory of the rendered chart.

const { execFile } = require("node:child_process");
const crypto = require("node:crypto");
const fs = require("node:fs");
const net = require("node:net");
const path = require("node:path");
const { promisify } = require("node:util");
const nats = require("@nats-io/transport-node");
const { environment, find, mount, parse } = require("../deploy/chart/render.js");
const { Process, TIMEOUT_MS, connectLine, pause, until } = require("../support/harness");
const { runLivenessProbe } = require("../support/js/health_checks.js");
const { BACKEND } = require("./clients.js");
const { ADDRESSES, DAEMON, HOST, NODE, Platform, inside, podsOf } = require("./platform.js");
const { CUT_MS, HANG_MS, HAPROXY_MS } = require("./promises.js");
const { CHART, PODS, makeCertificate, makeValues } = require("./values.js");

const SHARDS = process.env.NATTER_SHARDS ?? 4;
const PASSWORD = "example"; // of the cluster and of the operator
const HOUR_MS = 3_600_000;
const LOG_WINDOW_MS = 10_000; // a node logs a repeated warning once in this time
const SHORT_TOKEN_MS = 20_000;
const HISTORY = { people: 20_000, payload: Buffer.alloc(1000, "x"), batch: 5000, samples: 100 };
const STALL = {
    subscribers: 12,
    ownPayload: Buffer.alloc(400_000, "x"),
    payload: Buffer.alloc(500, "x"),
    batch: 30,
    everyMs: 100,
    forMs: 15_000,
};

async function get({ ip, kind }, page) {
    const headers = kind === DAEMON ? { authorization: `Basic ${btoa(`operator:${PASSWORD}`)}` } : {};
    const response = await fetch(`http://${ip}:${kind.httpPort}/${page}`, {
        headers,
        signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    const text = await response.text();
    if (!response.ok) throw new Error(`${ip}/${page}: ${response.status} ${text}`);
    return text;
}

const metric = async (node, name) =>
    Number((await get(node, "metrics")).match(`\n${name}(?:\\{.*\\})? (.*)`)?.[1] ?? 0);

function replaceFile(file, text) {
    fs.writeFileSync(`${file}.new`, text);
    fs.renameSync(`${file}.new`, file);
}

class Site {
    // The rows know nothing else of a site. <tokens> is the directory with the tokens of pods.
    addresses = { ...ADDRESSES, tokenSecret: crypto.randomBytes(32).toString("hex"), tokens: process.env.TMPDIR };
    platform = new Platform();
    values = { ...makeValues(), existingSecret: "passwords" };
    secrets = {
        passwords: { "cluster-password": PASSWORD },
        people: { secret: this.addresses.tokenSecret },
        certificate: makeCertificate(`DNS:${DAEMON.service},IP:${HOST}`),
    };
    servers = [];

    async start(version, { hasGuideCheck } = {}) {
        await Promise.all([this.useVersion(version), this.platform.start(this.secrets.certificate, hasGuideCheck)]);
        this.writeTokens(PODS, Date.now() + HOUR_MS);
        await Promise.all(
            [DAEMON, NODE].flatMap((kind) => Array.from({ length: this.spec(kind).replicas }, () => this.add(kind))),
        );
        await until(async () => Object.values(await this.askDaemons("nodes")).every((nodes) => nodes.length === 3));
        await Promise.all([this.fillStore(), this.platform.startBalancers()]);
        this.isInstalled = true;
    }

    // Saves the logs in <folder>. Throws if a server has ended by itself.
    async end(folder) {
        const processes = [...this.platform.tools, ...this.servers];
        const left = processes.filter((server) => !server.isStopped);
        const crashed = left.filter((server) => server.hasExited);
        await Promise.all(left.map((server) => server.kill()));
        await this.platform.end();
        fs.rmSync(folder, { recursive: true, force: true });
        fs.mkdirSync(folder, { recursive: true });
        for (const { name, log } of processes) fs.writeFileSync(path.join(folder, `${name}.log`), log);
        if (crashed.length > 0) throw new Error(`${crashed[0].name} has ended:\n${crashed[0].log.slice(-2000)}`);
    }

    // Returns a list of the API, such as `problems`, by the name of each daemon that is ready.
    async askDaemons(list) {
        const daemons = this.running(DAEMON).filter((daemon) => this.platform.endpoints.has(daemon));
        return Object.fromEntries(
            await Promise.all(daemons.map(async (daemon) => [daemon.name, JSON.parse(await get(daemon, list))[list]])),
        );
    }

    // Returns the most that each server has used so far. Kubernetes would kill one that exceeds its limit.
    memoryPeaks() {
        return this.servers
            .filter((server) => !server.hasExited)
            .map(({ name, pid, limitMb }) => ({
                name,
                limitMb,
                usedMb: (fs.readFileSync(`/proc/${pid}/status`, "utf8").match(/VmHWM:\s*(\d+)/)?.[1] ?? 0) >> 10,
            }));
    }

    // Returns the periods in which a node may have confirmed messages that a late node lacked, according to its log.
    confirmationSkips() {
        return this.running(NODE).flatMap(({ name, log }) =>
            [...log.matchAll(/(\S+ \S+) \[WRN\] last_value\.node_late/g)].map(([, time]) => ({
                node: name,
                from: Date.parse(time),
                to: Date.parse(time) + LOG_WINDOW_MS,
            })),
        );
    }

    // Returns an evenly spread sample of the messages of fillStore() at each node, oldest first.
    readOldHistories() {
        const query = Array.from(
            { length: HISTORY.samples },
            (_, i) => `subject=user.other${(i * HISTORY.people) / HISTORY.samples}.orders`,
        ).join("&");
        const headers = { authorization: `Basic ${btoa(`${BACKEND.user}:${BACKEND.pass}`)}` };
        return Promise.all(
            this.running(NODE).map(async ({ name, ip }) => {
                const response = await fetch(`http://${ip}:8080/subscribe?until=now&${query}`, {
                    headers,
                    signal: AbortSignal.timeout(TIMEOUT_MS),
                });
                const text = await response.text();
                if (!response.ok) throw new Error(`${name} does not return its history: ${response.status} ${text}`);
                const events = text
                    .trim()
                    .split("\n")
                    .map((line) => JSON.parse(line));
                return {
                    name,
                    messages: events.filter(({ event }) => !event).map(({ subject, data }) => `${subject} ${data}`),
                };
            }),
        );
    }

    // Workers and services that start now get tokens that soon expire. As in a pod, the files have new tokens by then.
    // Returns at the expiry.
    async expireTokens() {
        const pods = PODS.filter((pod) => pod !== "shop.caller");
        this.writeTokens(pods, Date.now() + SHORT_TOKEN_MS);
        await pause(SHORT_TOKEN_MS * 0.7);
        this.writeTokens(pods, Date.now() + HOUR_MS);
        await pause(SHORT_TOKEN_MS * 0.3);
    }

    // --- events. A failure lasts at least until <noticed> has returned. promises.js names the same servers.

    async reload() {
        const {
            users,
            tokens: [people],
        } = this.values.config.authorization;
        users.push({ user: `new${users.length}`, password: PASSWORD });
        people.permissions = people.permissions.replace("subscribe: [", '$& "sport.>",');
        await this.render();
        const access = find(this.objects, "Secret", "natter-access").stringData["access.conf"];
        for (const daemon of this.running(DAEMON)) daemon.signal("SIGHUP");
        await Promise.all(
            this.running(NODE).map(async (node) => {
                const loadTime = async () => JSON.parse(await get(node, "varz")).config_load_time;
                const before = await loadTime();
                replaceFile(
                    `${node.folder}/etc/natter/access/access.conf`,
                    access.replaceAll("/etc/natter/", `${node.folder}$&`),
                );
                await until(async () => (await loadTime()) !== before, `${node.name} reloads`);
            }),
        );
    }

    // Like a Deployment, it does not wait for an old server to end before it starts the next new one.
    async upgrade() {
        const replace = async ([old, ...others]) => {
            if (old === undefined) return;
            await this.add(old.kind);
            await Promise.all([this.remove(old), replace(others)]);
        };
        await Promise.all([NODE, DAEMON].map((kind) => replace(this.running(kind))));
    }

    // The oldest nodes leave, since they have the most clients.
    async scale() {
        await Promise.all([this.add(NODE), this.add(NODE)]);
        await Promise.all(
            this.running(NODE)
                .slice(0, 2)
                .map((node) => this.remove(node)),
        );
    }

    // Subscribers at the first node stop reading, and return when the node has closed them. A backend at the second
    // node goes on publishing. A backend at the first node sends each of them large messages of its own, which fill
    // that node without much traffic between the nodes.
    async memory() {
        const [node, other] = this.running(NODE);
        const backend = await nats.connect({ servers: other.ip, ...BACKEND });
        const locals = [];
        const stalled = Array(STALL.subscribers).fill({ destroyed: true });
        const stall = (i) => {
            const socket = net.connect(4222, node.ip).on("error", () => {});
            socket.write(connectLine({ ...BACKEND }));
            socket.write(`SUB reports 1\r\nSUB exports.${i} 2\r\n`);
            return socket;
        };
        const offset = node.log.length;
        let isOver = false;
        let isShort = false;
        const shortage = node
            .logs("memory.pressure", offset)
            .then(() => {
                isShort = true;
                return pause(STALL.forMs);
            })
            .finally(() => {
                isOver = true;
            });
        for (; !isOver; await Promise.race([pause(STALL.everyMs), shortage])) {
            // The node slows each publisher down, so it may close the stalled subscribers before it is full.
            if (locals.length === 0 || (!isShort && stalled[0].destroyed))
                locals.push(await nats.connect({ servers: node.ip, ...BACKEND }));
            stalled.forEach((socket, i) => (socket.destroyed ? (stalled[i] = stall(i)) : socket.write("PONG\r\n")));
            for (let i = 0; i < STALL.batch; i++) backend.publish("reports", STALL.payload);
            for (const local of locals) stalled.forEach((_, i) => local.publish(`exports.${i}`, STALL.ownPayload));
            await Promise.race([Promise.allSettled(locals.map((local) => local.flush())), shortage]);
        }
        for (const socket of stalled) socket.destroy();
        await Promise.all([backend, ...locals].map((connection) => connection.close()));
    }

    async kill(noticed, nodes = this.running(NODE).slice(0, 1)) {
        await Promise.all(nodes.map((node) => node.kill()));
        await Promise.all(nodes.map((node) => this.platform.setEndpoint(node, false)));
        await noticed();
        await Promise.all(nodes.map((node) => this.admit(node.start())));
    }

    // The proxy sends no new connections to the node, but closes none. Nothing kills the node.
    async hang(noticed) {
        const [node] = this.running(NODE);
        node.signal("SIGSTOP");
        await Promise.all([
            pause(HANG_MS),
            noticed(),
            pause(HAPROXY_MS).then(() => this.platform.setEndpoint(node, false)),
        ]);
        node.signal("SIGCONT");
        await this.admit(node);
    }

    async liveness(noticed) {
        const [node] = this.running(NODE);
        node.signal("SIGSTOP");
        const isNoticed = noticed();
        await runLivenessProbe(
            node,
            `${node.ip}:${NODE.httpPort}`,
            this.spec(NODE).template.spec.containers[0].livenessProbe,
        );
        await this.kill(() => isNoticed, [node]);
    }

    async partition(noticed, machine = [this.running(NODE)[0], this.running(DAEMON)[0]]) {
        await this.platform.cut(
            machine,
            this.servers.filter((server) => !machine.includes(server)),
        );
        await Promise.all([pause(CUT_MS), noticed()]);
        await this.platform.heal();
    }

    isolate(noticed) {
        return this.partition(noticed, [this.running(NODE)[0]]);
    }

    // There are two kinds of links. One of each breaks, and the two have no server in common.
    async link(noticed) {
        const [first, second, third] = this.running(NODE);
        await this.platform.cut([first], [second]);
        await this.platform.cut([third], [this.running(DAEMON)[0]]);
        await Promise.all([pause(CUT_MS), noticed()]);
        await this.platform.heal();
    }

    // --- servers

    running(kind) {
        return this.servers.filter((server) => server.kind === kind && !server.isRemoved);
    }

    spec(kind) {
        return find(this.objects, "Deployment", kind.deployment).spec;
    }

    // New servers get the programs and the chart of <version>. The default is this checkout, by PATH.
    async useVersion(version = { bin: "", chart: CHART }) {
        this.version = version;
        await this.render();
    }

    async render() {
        const file = path.join(process.env.TMPDIR, "values.json");
        fs.writeFileSync(file, JSON.stringify(this.values));
        this.objects = parse(
            (
                await promisify(execFile)("helm", [
                    "template",
                    "natter",
                    this.version.chart,
                    "--namespace=natter",
                    "--values",
                    file,
                ])
            ).stdout,
        );
    }

    writeTokens(pods, expiresAt) {
        for (const pod of pods)
            replaceFile(path.join(this.addresses.tokens, pod), this.platform.makeToken(pod, expiresAt));
    }

    // Publishes the notifications of other end users until each node evicts.
    async fillStore() {
        const nodes = this.running(NODE);
        const backend = await nats.connect({ servers: nodes[2].ip, ...BACKEND });
        let count = 0;
        await until(async () => {
            for (let i = 0; i < HISTORY.batch; i++, count++)
                backend.publish(
                    `user.other${count % HISTORY.people}.orders`,
                    String(count).padEnd(HISTORY.payload.length),
                );
            await backend.flush();
            return (await Promise.all(nodes.map((node) => metric(node, "natter_last_values_evicted_total")))).every(
                Boolean,
            );
        }, "each store is full").finally(() => backend.close());
    }

    async publishToNewSubjects(prefix, count) {
        const backend = await nats.connect({ servers: this.running(NODE)[1].ip, ...BACKEND });
        for (let i = 1; i <= count; i++) {
            backend.publish(`user.${prefix}-${i}.orders`, HISTORY.payload);
            if (i % HISTORY.batch === 0) await backend.flush();
        }
        await backend.drain();
    }

    // The daemons log an event for each of <count> subjects when it is added, and another when it is removed.
    async subscribeBriefly(count) {
        const backend = await nats.connect({ servers: this.running(NODE)[1].ip, ...BACKEND });
        for (let i = 1; i <= count; i++) backend.subscribe(`brief.${i}`);
        const knowsAll = async (daemon) => (await metric(daemon, "natter_lookupd_subjects")) >= count;
        await until(
            async () => (await Promise.all(this.running(DAEMON).map(knowsAll))).every(Boolean),
            "each daemon knows the subjects",
        ).finally(() => backend.close());
    }

    async add(kind) {
        const { template, minReadySeconds } = this.spec(kind);
        const [container] = template.spec.containers;
        const pod = podsOf(kind)[this.servers.filter((server) => server.kind === kind).length];
        const env = {
            ...process.env,
            ...environment(container, PASSWORD),
            POD_NAME: pod.name,
            POD_IP: pod.ip,
            KUBERNETES_SERVICE_HOST: HOST,
        };
        const server = Object.assign(new Process("nsenter", { env }), pod, {
            limitMb: Number(container.resources.limits.memory.match(/^(\d+)Mi$/)[1]),
        });
        const args = container.args.map((word) => word.replace(/^\//, `${server.folder}/`));
        mount(this.objects, template, server.folder, (name) => this.secrets[name]);
        if (kind === NODE) {
            fs.writeFileSync(`${server.folder}/etc/natter/kubernetes/ca.crt`, this.secrets.certificate["ca.crt"]);
            args.push("--shards", SHARDS, "--max_memory", `${(server.limitMb * 3) / 4}mb`); // as if from its cgroup
        }
        this.servers.push(server);
        this.platform.writeHosts(this.servers.filter(({ isRemoved }) => !isRemoved));
        server.start([inside(pod), path.join(this.version.bin, kind.program), ...args]);
        if (this.isInstalled) await pause(1000 * (container.readinessProbe.initialDelaySeconds ?? 0));
        await this.admit(server);
        if (this.isInstalled) await pause(1000 * minReadySeconds);
    }

    async admit(server) {
        await until(() => server.hasExited || get(server, "readyz"), `${server.name} is ready`);
        await server.isUp();
        await this.platform.setEndpoint(server, true);
    }

    async remove(server) {
        await Promise.all([this.platform.setEndpoint(server, false), server.stop()]);
        server.isRemoved = true;
        this.platform.writeHosts(this.servers.filter(({ isRemoved }) => !isRemoved));
    }
}

module.exports = { Site };
