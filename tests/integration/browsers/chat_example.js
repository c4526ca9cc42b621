"use strict";
// chat_example: runs deploy/examples/chat, with nodes that a test can ask, delay, stop and start again.

const { once } = require("node:events");
const fs = require("node:fs");
const net = require("node:net");
const path = require("node:path");
const { dial, freePort, newFolder, pause, startProcess, until } = require("../../support/harness");

const ROOT = path.join(__dirname, "../../..");
const PORTS = 16; // the example takes the first eight that are free

// The example starts its nodes with this script, which adds a monitoring port and puts a link in front of each route.
const NODE_SCRIPT = `#!/bin/bash
folder=$(dirname "$0")
name=$(grep -o 'node-[1-3]$' < <(printf '%s\\n' "$@"))
printf '%s\\n' $$ "$WEB_ADDRESS" "$SECRET_FILE" "$@" >"$folder/$name.started"
exec "$NATTER_NODE_DEFAULT" "\${@:1:$# - 2}" $(cat "$folder/$name.arguments")
`;

// Passes bytes on to <port> in order, <delayMs> late. When a side dies, the bytes that are still under way are lost.
// With <isBlackHole>, nothing passes, not even the end of a connection.
async function startLink(t, port) {
    const link = { to: port, delayMs: 0, isBlackHole: false };
    const sockets = [];
    const server = net.createServer({ noDelay: true }, (near) => {
        if (link.to === undefined) link.onFirstUse?.();
        if (!link.to) return near.destroy();
        const far = dial(link.to);
        sockets.push(near, far);
        for (const [from, to] of [
            [near, far],
            [far, near],
        ]) {
            let sent = Promise.resolve();
            from.on("error", () => {})
                .on("close", () => link.isBlackHole || to.destroy())
                .on("data", (data) => {
                    if (!link.isBlackHole)
                        sent = Promise.all([sent, link.delayMs && pause(link.delayMs)]).then(() => to.write(data));
                });
        }
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    link.cut = () => sockets.forEach((socket) => socket.destroy());
    link.close = () => {
        server.close();
        link.cut();
    };
    t.after(link.close);
    return Object.assign(link, { address: `127.0.0.1:${server.address().port}` });
}

class Node {
    constructor(folder, name, link) {
        Object.assign(this, { folder, name, link });
    }

    // Reads how the example has started this node.
    adopt() {
        const [pid, WEB_ADDRESS, SECRET_FILE, ...args] = fs
            .readFileSync(`${this.folder}/${this.name}.started`, "utf8")
            .trim()
            .split("\n");
        Object.assign(this, {
            pid: Number(pid),
            url: `http://${JSON.parse(WEB_ADDRESS)}`,
            args,
            env: { ...process.env, WEB_ADDRESS, SECRET_FILE },
        });
        this.link.to = Number(new URL(args[args.indexOf("--cluster") + 1]).port);
    }

    async ask(page) {
        const ports = JSON.parse(fs.readFileSync(`${this.folder}/natter-node_${this.pid}.ports`));
        return (await fetch(`${ports.monitoring[0]}/${page}`)).json();
    }

    isReady() {
        return until(
            async () => (await this.ask("routez")).num_routes === 2 && (await this.ask("readyz")).status === "ok",
            `${this.name} is ready`,
        );
    }

    async stop(signal) {
        this.isStopped = true;
        process.kill(this.pid, signal);
        await until(() => !fs.existsSync(`/proc/${this.pid}`), `${this.name} ends`);
    }

    async startAgain(t) {
        this.pid = startProcess(t, `${this.folder}/natter-node`, this.args, { env: this.env }).pid;
        await this.isReady();
        this.isStopped = false;
    }
}

const firstPort = freePort();
let examples = 0;

async function startExample(t, proxy = "nginx", tokenSeconds = 3600) {
    const folder = newFolder();
    const nodes = [];
    for (const n of [1, 2, 3]) nodes.push(new Node(folder, `node-${n}`, await startLink(t)));
    const setRoutes = (othersOf) => {
        for (const node of nodes) {
            const routes = othersOf(node).map(({ link }) => `nats://${link.address}`);
            const own = `-m -1 --ports_file_dir ${folder} --cluster_advertise ${node.link.address}`;
            fs.writeFileSync(`${folder}/${node.name}.arguments`, `${own} --routes ${routes}`);
        }
    };
    // The example starts one node after another. A node would wait for a link that has no node behind it yet.
    // Each node also lists itself, because a node with stored subjects refuses to start without routes.
    setRoutes((node) => nodes.slice(0, nodes.indexOf(node) + 1));
    for (const node of nodes) node.link.onFirstUse = () => node.adopt();
    fs.writeFileSync(`${folder}/natter-node`, NODE_SCRIPT, { mode: 0o755 });
    const env = {
        ...process.env,
        NATTER_BIN: folder,
        PORT: (await firstPort) + PORTS * examples++,
        TOKEN_SECONDS: tokenSeconds,
    };
    const example = startProcess(t, `${ROOT}/deploy/examples/chat/run`, [proxy], { env, endSignal: "SIGTERM" });
    const [, url] = await example.logs(/(http:\S+)\/\n/);
    setRoutes((node) => nodes.filter((other) => other !== node));
    for (const node of nodes) node.adopt();
    for (const node of nodes) await node.isReady();
    await until(async () => (await (await fetch(url)).text()).includes("natter chat"), `${proxy} has read its routes`);
    return { url, nodes };
}

module.exports = { ROOT, startExample, startLink };
