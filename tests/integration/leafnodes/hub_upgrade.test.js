"use strict";
// All nodes of a hub are replaced, one by one, behind one address, as on Kubernetes.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const net = require("node:net");
const { connect } = require("@nats-io/transport-node");
const { TIMEOUT_MS, isReference, startServer, until } = require("../../support/harness");

// A TCP load balancer. It drops a node only after two connections to it have failed.
async function startBalancer() {
    const balancer = { nodes: [], turn: 0 };
    balancer.server = net.createServer({ noDelay: true, allowHalfOpen: true }, (near) => {
        const nodes = balancer.nodes.filter((node) => node.failures < 2);
        const node = nodes.find((n) => n.isStopping) ?? nodes[balancer.turn++ % nodes.length];
        const far = net.connect({ port: node.leafPort, host: "127.0.0.1", noDelay: true, allowHalfOpen: true });
        far.on("error", () => {
            node.failures++;
            near.end();
        });
        near.on("error", () => far.end());
        near.pipe(far).pipe(near);
    });
    await new Promise((resolve) => balancer.server.listen(0, "127.0.0.1", resolve));
    return balancer;
}

// Sends numbered requests from each of <senders> to a plain subscriber and to a queue group, until stop().
function startRequests(name, senders, receivers) {
    const faults = [],
        answers = new Set(),
        received = new Set();
    const streams = senders.flatMap((nc, i) => ["plain", "queue"].map((kind) => ({ nc, kind, id: `${kind}${i}` })));
    const lastOf = new Map();
    let count = 0,
        timer;
    const callback = (_, m) => {
        const [id, number] = m.string().split(" ");
        if (received.has(m.string())) faults.push(`${name}: ${m.string()} arrived twice`);
        if (id.startsWith("plain") && Number(number) < lastOf.get(id)) faults.push(`${name}: ${m.string()} is late`);
        lastOf.set(id, Number(number));
        received.add(m.string());
        m.respond(m.data);
    };
    const ask = ({ nc, kind }, text) => nc.request(`${name}.${kind}`, text, { timeout: TIMEOUT_MS });
    const send = () =>
        streams.forEach((stream) => {
            const text = `${stream.id} ${count++}`;
            const answer = ask(stream, text)
                .catch((error) => faults.push(`${name}: ${text}: ${error.message}`))
                .finally(() => answers.delete(answer));
            answers.add(answer);
        });
    receivers[0].subscribe(`${name}.plain`, { callback });
    for (const nc of receivers) nc.subscribe(`${name}.queue`, { queue: "workers", callback });
    return {
        async start() {
            for (const stream of streams) await until(() => ask(stream, `${stream.id} ${count++}`));
            timer = setInterval(send, 4);
        },
        async stop() {
            clearInterval(timer);
            await Promise.all(answers);
            return faults;
        },
    };
}

// Publishes the same message every 10 ms. Returns a function that stops, and says how many are missing.
async function startBeats(subject, sender, receiver) {
    let missing = 0,
        hasBegun = false,
        hasEnded = false;
    receiver.subscribe(subject, {
        callback: (_, m) => {
            missing -= m.string() === "beat";
            hasBegun = true;
            hasEnded ||= m.string() === "end";
        },
    });
    await until(() => {
        sender.publish(subject, "begin");
        return hasBegun;
    });
    const timer = setInterval(() => {
        if (sender.isClosed()) return;
        sender.publish(subject, "beat");
        missing++;
    }, 10);
    timer.unref();
    return async () => {
        clearInterval(timer);
        sender.publish(subject, "end");
        await until(() => hasEnded);
        return missing;
    };
}

it(
    "requests in both directions are answered once while the nodes of a hub are replaced",
    { skip: isReference },
    async (t) => {
        const balancer = await startBalancer();
        const servers = [],
            clients = [],
            loads = [];
        t.after(async () => {
            await Promise.all(clients.map((nc) => nc.close()));
            await Promise.all(loads.map((load) => load.stop()));
            await Promise.all(servers.map((server) => server.kill()));
            balancer.server.close();
        });
        const addNode = async (cluster, others, leafnodes) => {
            const routes = others.map((other) => `"nats://127.0.0.1:${other.routePort}"`);
            const config = ({
                routePort,
                leafPort,
                httpPort,
            }) => `server_name: ${cluster}-${servers.length}, http: "127.0.0.1:${httpPort}"
            drain_timeout: "${servers.length === 1 ? 10 : 0}s" # one node drains first, which takes two seconds
            cluster { name: ${cluster}, listen: "127.0.0.1:${routePort}", routes: [${routes}] }
            leafnodes { ${leafnodes(leafPort)} }`;
            const server = Object.assign(await startServer({ config }), { failures: 0 });
            servers.push(server);
            await until(() => (server.log.match(/cluster\.joined/g) ?? []).length >= others.length, "it has joined");
            await until(async () => (await server.fetch("readyz")).ok, "it is ready");
            return server;
        };
        const addHub = (others) => addNode("hub", others, (port) => `listen: "127.0.0.1:${port}", no_advertise: true`);
        const addLeaf = (others) =>
            addNode(
                "site",
                others,
                () =>
                    `dial_timeout: 45, remotes: [ { url: "nats-leaf://127.0.0.1:${balancer.server.address().port}" } ]`,
            );
        const join = async (server) => {
            clients.push(await connect({ servers: server.address, reconnect: false }));
            return clients.at(-1);
        };

        // The hub's clients use a node of their own, so that they need not reconnect.
        const hub = [await addHub([])];
        while (hub.length < 4) hub.push(await addHub(hub));
        balancer.nodes = hub.slice(1);
        const site = [await addLeaf([])];
        site.push(await addLeaf(site));
        await until(() => site.every((leaf) => leaf.log.includes("leafnode.connected")));
        const atHub = [await join(hub[0])],
            atSite = [await join(site[0]), await join(site[1])];
        loads.push(startRequests("up", atSite, atHub), startRequests("down", atHub, atSite));
        for (const load of loads) await load.start();
        const stopUp = await startBeats("beats.up", atSite[0], atHub[0]);
        const stopDown = await startBeats("beats.down", atHub[0], atSite[0]);

        for (const old of hub.slice(1)) {
            balancer.nodes.push(await addHub([hub[0], ...balancer.nodes.filter((node) => !node.hasExited)]));
            old.isStopping = true;
            await old.stop();
            balancer.nodes = balancer.nodes.filter((node) => node !== old);
        }

        for (const load of loads) assert.deepEqual(await load.stop(), []);
        assert.equal(await stopUp(), 0);
        const missing = await stopDown();
        assert.ok(missing >= 0, "no beat arrives twice");
        if (missing > 0) await until(() => site[0].log.includes("route_closed")); // on a busy machine
        for (const leaf of site) await until(() => leaf.log.includes('reason="Handed Over"'));
    },
);
