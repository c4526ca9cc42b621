"use strict";
// servers: starts natter or one of its peers for a case.

const { execFileSync } = require("node:child_process");
const path = require("node:path");
const { Process, freePort, newFolder, sendsInfo, tlsBlock, until, writeFile } = require("../../support/harness");
const { dependency, times } = require("./clients.js");

const HOST = "127.0.0.1";
const PORT_NAMES = ["nats", "web", "redis", "mqtt", "http", "dns", "route", "other"];
const DOMAIN = "service.consul";

const found = new Map();

// Returns what a script of tests/ prints. These scripts download a program if necessary.
function find(script, ...args) {
    const key = [script, ...args].join(" ");
    const options = { encoding: "utf8", stdio: "pipe" };
    if (!found.has(key)) found.set(key, execFileSync(path.join(__dirname, "../..", script), args, options).trim());
    return found.get(key);
}
const fromConda = (program) => `${find("tools/from-conda", program)}/${program}`;

const uses = (side, name) => side.from === name || side.to === name;
const listen = (port) => `listen: "${HOST}:${port}"`;
const addressOf = (instance) => `10.0.${instance >> 8}.${instance & 255}`;

// What natter and nats-server have in common. The second server of a <link> connects to the <first>.
function brokerConfig(side, ports, first) {
    const url = `"nats://${HOST}:${(first ?? ports).route}"`; // a node with last_value needs a route
    const links = {
        route: `cluster { name: bench, ${listen(ports.route)}, routes: [${url}], ${side.linkConfig} }`,
        leaf: `leafnodes { ${first ? `remotes: [{ url: ${url}, ${side.linkConfig} }]` : listen(ports.route)} }`,
    };
    return `${listen(ports.nats)}, http: "${HOST}:${ports.http}"
        ${side.hasTls ? tlsBlock() : ""}
        ${links[side.link] ?? ""}
        ${uses(side, "mqtt") ? `mqtt { ${listen(ports.mqtt)} }` : ""}
        ${side.config}\n`;
}

// Each of these gets start(command, ports), which returns a process once it listens on these ports.
const SERVERS = {
    natter({ side, ports, first, start, bin, isCounted }) {
        // The node samples a fixed number of messages per second, so their share would depend on valgrind's speed.
        const config = `shards: ${side.shards ?? 1}, no_traffic_stats: ${isCounted}
            websocket { ${listen(ports.web)}, no_tls: true, http: true, compression: ${side.isCompressed ?? false} }
            redis { ${listen(ports.redis)} }
            ${brokerConfig(side, ports, first)}`;
        const clientPorts = [ports.nats, ports.web, ports.redis, ...(uses(side, "mqtt") ? [ports.mqtt] : [])];
        return start([`${bin}/natter-node`, "-c", writeFile(`${ports.nats}.conf`, config)], clientPorts);
    },

    "nats-server"({ side, ports, first, start }) {
        const config = `server_name: n${ports.nats}
            websocket { ${listen(ports.web)}, no_tls: true, compression: ${side.isCompressed ?? false} }
            ${uses(side, "mqtt") || side.hasJetStream ? `jetstream { store_dir: "${newFolder()}" }` : ""}
            ${brokerConfig(side, ports, first)}`;
        const clientPorts = [ports.nats, ports.web, ...(uses(side, "mqtt") ? [ports.mqtt] : [])];
        return start([find("bench/find-nats-server"), "-c", writeFile(`${ports.nats}.conf`, config)], clientPorts);
    },

    valkey: ({ ports, start }) =>
        start([fromConda("valkey-server"), "--bind", HOST, "--port", ports.redis, "--save", ""], [ports.redis]),

    bun: ({ ports, start }) => start([fromConda("bun"), `${__dirname}/bun_server.js`, ports.web], [ports.web]),

    mosquitto({ ports, start }) {
        // "user root" only keeps it from changing its user, which would let it outlive this program.
        const config = `listener ${ports.mqtt} ${HOST}\nallow_anonymous true\nmax_queued_messages 0
            connection_messages false\nset_tcp_nodelay true\nuser root\n`.replace(/^ +/gm, "");
        return start(["/usr/sbin/mosquitto", "-c", writeFile("mosquitto.conf", config)], [ports.mqtt]);
    },

    // The three registries have <instances> of the service "web".
    async lookupd({ side, ports, start, bin, atEnd }) {
        const config = `${listen(ports.route)}, http { ${listen(ports.http)} }
            dns { host: "${HOST}", port: ${ports.dns}, domain: consul, accounts: ["$G"] }`;
        const daemon = await start([`${bin}/natter-lookupd`, "-c", writeFile("lookupd.conf", config)], [ports.http]);
        const flags = ["-a", HOST, "-p", ports.nats, "--cluster_name", "bench", "--lookupd", `${HOST}:${ports.route}`];
        const node = new Process(`${bin}/natter-node`, { ports: [ports.nats] }).start(flags);
        atEnd(() => node.kill());
        await node.isUp(sendsInfo);
        for (let i = 0; i < side.instances; i++) {
            const client = await dependency("nats").connect({ servers: `${HOST}:${ports.nats}`, reconnect: false });
            atEnd(() => client.close());
            await client.services.add({
                name: "web",
                version: "1.0.0",
                metadata: { address: addressOf(i), port: "80" },
            });
        }
        await until(async () => (await passingInstances(ports)) === side.instances, "the daemon knows all instances");
        return daemon;
    },

    async consul({ side, ports, start }) {
        const { http, dns, route, other } = ports;
        const config = {
            ports: { http, dns, server: route, serf_lan: other, serf_wan: -1, grpc: -1 },
            disable_update_check: true,
            log_level: "err",
            services: times(side.instances, (i) => ({ id: `web${i}`, name: "web", address: addressOf(i), port: 80 })),
        };
        const file = writeFile("consul.json", JSON.stringify(config));
        const agent = await start([fromConda("consul"), "agent", "-dev", "-bind", HOST, "-config-file", file], [http]);
        await until(async () => (await passingInstances(ports)) === side.instances, "Consul knows all instances");
        return agent;
    },

    coredns({ side, ports, start }) {
        const hosts = writeFile("hosts", times(side.instances, (i) => `${addressOf(i)} web.${DOMAIN}\n`).join(""));
        const config = writeFile("Corefile", `.:${ports.dns} {\nbind ${HOST}\nhosts ${hosts}\n}\n`);
        return start([fromConda("coredns"), "-conf", config], [ports.dns]);
    },
};

async function passingInstances(ports) {
    return (await (await fetch(`http://${HOST}:${ports.http}/v1/health/service/web?passing`)).json()).length;
}

// Starts the servers of <side>, and returns their <pids>, the <ports> for the writer, the <readerPorts>, and the ports
// of all <members>.
// <context> has <bin>, <isCounted>, atEnd(function), and wrap(command), which may put valgrind in front.
async function startServers(side, context) {
    const pids = [];
    const start = (command, ports) => {
        const [program, ...args] = side.measuresClient ? command : context.wrap(command);
        const server = new Process(program, { ports, cwd: newFolder() }).start(args);
        context.atEnd(() => server.kill());
        return server.isUp();
    };
    const startOne = async (first) => {
        const ports = {};
        for (const name of PORT_NAMES) ports[name] = await freePort();
        pids.push((await SERVERS[side.server]({ ...context, side, ports, first, start })).pid);
        return ports;
    };
    const ports = await startOne();
    const members = [ports];
    while (members.length < (side.nodes ?? (side.link ? 2 : 1))) members.push(await startOne(ports));
    return { pids, ports, readerPorts: members.at(-1), members };
}

const isServer = (name) => name in SERVERS;

module.exports = { DOMAIN, isServer, startServers };
