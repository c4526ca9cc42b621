'use strict';
// pods: containers that start and end as Kubernetes would do it, without Kubernetes.
//
//     const pods = new Pods(image, 'node', 4222);
//     pods.deploy('node', { args: ['--lookupd', 'lookupd'], probe: 8222 });
//     await pods.scale('node', 3);
//     await pods.update('node');           // replaces all pods, one after another
//     await pods.end();
//
// A pod gets traffic when it is ready. To end it, the runtime sends SIGTERM; PROPAGATION_MS later the Service forgets
// it; and after GRACE_MS it is killed, which fails the test. The Service is a fixed address. nftables sends each new
// connection to a random ready pod, as kube-proxy does. Pods of a deployment find each other under its name.

const { execFile, execFileSync } = require('node:child_process');
const http = require('node:http');
const path = require('node:path');
const { pause } = require('../../harness');

const PODMAN = path.join(__dirname, '../support/podman');
const SERVICE = `10.96.${process.pid >> 8 & 255}.${process.pid & 255}`; // other tests may run at the same time
const NETWORK = process.env.NATTER_NETWORK; // also the name of the table of nftables
const GRACE_MS = 30_000;
const PROPAGATION_MS = 1000; // until nothing sends new connections to a pod that ends
const PROBE_MS = 500;
const START_MS = 60_000;

function run(program, ...args) {
    return new Promise((resolve, reject) => {
        execFile(program, args, { maxBuffer: 1 << 26 }, (error, stdout, stderr) => {
            if (error) reject(new Error(`${program} ${args.join(' ')}: ${stderr || error.message}`));
            else resolve(stdout.trim());
        });
    });
}

function get(address, port, page) {
    return new Promise((resolve) => {
        const request = http.get({ host: address, port, path: page, timeout: 2000 }, (response) => {
            let body = '';
            response.on('data', (data) => { body += data; });
            response.on('end', () => resolve({ status: response.statusCode, body }));
        });
        request.on('timeout', () => request.destroy());
        request.on('error', () => resolve({ status: 0, body: '' }));
    });
}

class Pods {
    // <service>: a deployment, whose pods get the connections to SERVICE on <port>.
    constructor(image, service, port) {
        Object.assign(this, { image, service, port, deployments: {}, all: [], count: 0 });
    }

    get address() { return SERVICE; }
    get url() { return `nats://${SERVICE}:${this.port}`; }

    // <options>: program (another than the image's), args, and the port for probes.
    deploy(name, options) { this.deployments[name] = options; }

    running(name) { return this.all.filter((pod) => pod.deployment === name && !pod.isEnding); }

    async start(name) {
        const { program, args, probe } = this.deployments[name];
        const pod = { name: `${name}-${process.pid}-${++this.count}`, deployment: name, probe, isReady: false, isEnding: false };
        await run(PODMAN, 'run', '--detach', '--name', pod.name, '--network', NETWORK, '--network-alias', name,
            '--read-only', '--cap-drop', 'ALL', ...(program ? ['--entrypoint', program] : []), this.image, '--name', pod.name, ...args);
        pod.address = await run(PODMAN, 'inspect', '--format', `{{(index .NetworkSettings.Networks "${NETWORK}").IPAddress}}`, pod.name);
        this.all.push(pod);
        this.probes ??= this.probe().catch((error) => { this.failure = error; });
        const end = Date.now() + START_MS;
        while (!pod.isReady) {
            if (this.failure) throw this.failure;
            if (Date.now() > end) throw new Error(`${pod.name} is not ready: ${await run(PODMAN, 'logs', pod.name)}`);
            await pause(50);
        }
        return pod;
    }

    // Ends a pod. Throws if it has to be killed, or fails.
    async stop(pod) {
        const begun = Date.now();
        pod.isEnding = true;
        setTimeout(() => { pod.isReady = false; }, PROPAGATION_MS);
        const exit = run(PODMAN, 'wait', pod.name);
        await run(PODMAN, 'kill', '--signal', 'TERM', pod.name);
        const killer = setTimeout(() => run(PODMAN, 'kill', pod.name).catch(() => {}), GRACE_MS);
        const status = await exit;
        clearTimeout(killer);
        pod.seconds = (Date.now() - begun) / 1000;
        pod.log = await run('sh', '-c', `${PODMAN} logs ${pod.name} 2>&1`);
        this.all.splice(this.all.indexOf(pod), 1);
        await run(PODMAN, 'rm', pod.name);
        if (status !== '0') throw new Error(`${pod.name} ended with status ${status} after ${pod.seconds} s:\n${pod.log}`);
        return pod;
    }

    // Starts or ends pods until there are <count>. Pods end at the same time. Returns those that have ended.
    async scale(name, count) {
        while (this.running(name).length < count) await this.start(name);
        return Promise.all(this.running(name).slice(count).map((pod) => this.stop(pod)));
    }

    // Replaces all pods. Like Kubernetes with maxSurge 1 and maxUnavailable 0, it starts the next pod while the old one
    // ends.
    async update(name) {
        const ending = [];
        for (const old of this.running(name)) {
            await this.start(name);
            ending.push(this.stop(old));
            ending.at(-1).catch(() => {}); // Promise.all() reports it
        }
        return Promise.all(ending);
    }

    async probe() {
        while (!this.hasEnded) {
            await Promise.all(this.all.filter((pod) => !pod.isEnding).map(async (pod) => {
                const { status } = await get(pod.address, pod.probe, '/readyz');
                if (!pod.isEnding) pod.isReady = status === 200;
            }));
            this.updateService();
            await pause(PROBE_MS);
        }
    }

    updateService() {
        const addresses = this.all.filter((pod) => pod.isReady && pod.deployment === this.service).map(({ address }) => address);
        if (this.endpoints === addresses.join() || addresses.length === 0) return;
        if (this.endpoints === undefined) {
            const [route] = JSON.parse(execFileSync('ip', ['-json', 'route', 'get', addresses[0]]));
            execFileSync('ip', ['route', 'replace', SERVICE, 'dev', route.dev]);
        }
        this.endpoints = addresses.join();
        const targets = addresses.map((address, i) => `${i} : ${address}`).join(', ');
        const target = addresses.length === 1 ? addresses[0] : `numgen random mod ${addresses.length} map { ${targets} }`;
        execFileSync('nft', ['-f', '-'], { input: `
            add table ip ${NETWORK}
            add chain ip ${NETWORK} output { type nat hook output priority -100; }
            flush chain ip ${NETWORK} output
            add rule ip ${NETWORK} output ip daddr ${SERVICE} tcp dport ${this.port} dnat to ${target}
        ` });
    }

    // Stops looking after the pods. support/network removes them.
    async end() {
        this.hasEnded = true;
        await this.probes;
    }
}

module.exports = { Pods, get };
