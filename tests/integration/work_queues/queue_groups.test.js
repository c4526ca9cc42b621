"use strict";
// A work queue does all that a plain queue group does. cluster.test.js tests what it does beyond that.

const { describe, it } = require("node:test");
const assert = require("node:assert/strict");
const { once } = require("node:events");
const net = require("node:net");
const { connect } = require("@nats-io/transport-node");
const mqtt = require("../../support/js/mqtt.js");
const { TIMEOUT_MS, clusterBlock, dial, pause, startServer, until } = require("../../support/harness");
const { numbers, settle, sorted, startWorker } = require("../../support/js/jobs.js");

const queueAt = async (node) => (await node.page("queuez")).queues[0];
const request = async (nc, text) => (await nc.request("jobs", text, { timeout: TIMEOUT_MS })).string();

async function connectTo(t, node) {
    const nc = await connect({ servers: node.address, reconnect: false, timeout: TIMEOUT_MS });
    t.after(() => nc.close());
    return nc;
}

// Returns the port of a proxy for routes. It delays a route if <isSlow> is true for the ids of both its nodes.
async function startProxy(t, port, isSlow) {
    const proxy = net.createServer({ noDelay: true }, (near) => {
        const sockets = [near, dial(port)];
        for (const [from, to] of [sockets, [...sockets].reverse()]) {
            from.on("error", () => {}).on("close", () => to.destroy());
            from.on("data", (data) => {
                from.id ??= /"server_id":"(\w+)"/.exec(data)?.[1];
                if (isSlow(from.id) && isSlow(to.id)) setTimeout(() => to.write(data), 50);
                else to.write(data);
            });
        }
    });
    t.after(() => proxy.close());
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    return proxy.address().port;
}

// Returns nodes with a queue for "jobs", the owner first. Each has a client in <nc>.
async function startNodes(t, count, { rule = "", options = "", isSlow } = {}) {
    const nodes = [];
    const cluster = async (node) => {
        node.advertised = isSlow ? await startProxy(t, node.routePort, isSlow) : node.routePort;
        return clusterBlock(
            node,
            nodes.map(({ advertised }) => advertised),
            `advertise: "127.0.0.1:${node.advertised}"`,
        );
    };
    const config = async (node) => `${options}
        http: "127.0.0.1:${node.httpPort}"
        websocket { listen: "127.0.0.1:${node.websocketPort}", no_tls: true, http: true, handshake_timeout: 45s }
        work_queues: [ { subject: jobs, group: workers, max_wait: 5m, max_work: 5m\n${rule} } ]
        mqtt { listen: "127.0.0.1:${node.mqttPort}" }
        leafnodes { listen: "127.0.0.1:${node.leafPort}" }
        ${await cluster(node)}`;
    while (nodes.length < count) nodes.push(await startServer({ config, killAfter: t }));
    for (const node of nodes) node.nc = await connectTo(t, node);
    await settle(nodes.map(({ nc }) => nc));
    return until(async () => {
        const queues = await Promise.all(nodes.map(queueAt));
        const owners = nodes.filter((_, i) => queues[i].is_owner);
        return owners.length === 1 && [...new Set([...owners, ...nodes])];
    }, "the queue has one owner");
}

async function post(node, path, body) {
    const response = await fetch(`http://127.0.0.1:${node.websocketPort}/${path}`, { method: "POST", body });
    return { status: response.status, text: await response.text() };
}

// Returns a list that grows by the text of each message.
function receive(nc, subject, queue) {
    const texts = [];
    nc.subscribe(subject, { queue, callback: (_, message) => texts.push(message.string()) });
    return texts;
}

describe("requests to a work queue", () => {
    // The workers have half load. So they never catch up if they do all three attempts of each caller.
    it("succeed again after an outage of the workers, although callers repeat them", async (t) => {
        const [everyMs, workMs, timeoutMs, outageMs] = [50, 100, 1000, 2000];
        const [owner, other] = await startNodes(t, 2);
        const workers = await Promise.all([owner, owner, other, other].map((node) => connectTo(t, node)));
        const calls = [];
        let successesInARow = 0;
        async function call() {
            for (let attempt = 0; attempt < 3; attempt++) {
                const { status } = await post(other, `request/jobs?timeout_ms=${timeoutMs}`, "job");
                successesInARow = status === 200 ? successesInARow + 1 : 0;
                if (status === 200) return;
            }
        }

        const timer = setInterval(() => calls.push(call()), everyMs);
        try {
            await until(() => calls.length >= outageMs / everyMs);
            for (const nc of workers) await startWorker(nc, "jobs", () => pause(workMs));
            await until(() => successesInARow >= 20, "no attempt fails any more");
        } finally {
            clearInterval(timer);
            await Promise.all(calls);
        }
    });

    it("get all five responses of a worker", async (t) => {
        const clients = (await startNodes(t, 2)).map(({ nc }) => nc);
        const inboxes = clients.map((nc, i) => receive(nc, `_INBOX.${i}`));
        clients[1].subscribe("jobs", {
            queue: "workers",
            callback: (_, job) => numbers(5).forEach((part) => job.respond(part)),
        });
        await settle(clients);

        clients.forEach((nc, i) => nc.publish("jobs", "", { reply: `_INBOX.${i}` }));
        await until(() => inboxes.flat().length >= 10, "all responses arrive");
        assert.deepEqual(inboxes, [numbers(5), numbers(5)]);
    });

    // The job travels through the owner, so it can reach the worker's node before the interest in its reply does.
    it("get their response on a new connection, with requester, owner and worker at three nodes", async (t) => {
        const slow = [];
        const [, front, back] = await startNodes(t, 3, { isSlow: (id) => slow.includes(id) });
        await startWorker(back.nc, "jobs", (job) => job);
        await request(front.nc, "the owner knows the worker");

        slow.push(front.nc.info.server_id, back.nc.info.server_id);
        for (const job of numbers(5)) assert.equal(await request(await connectTo(t, front), job), job);
    });
});

describe("a full work queue", () => {
    it("has exactly the jobs that HTTP has confirmed at another node", async (t) => {
        const [owner, other] = await startNodes(t, 2, { rule: "max_pending: 64kb" });
        const confirmed = [];
        let count = 0;
        const refusals = await Promise.all(
            numbers(16).map(() =>
                until(async () => {
                    const job = String(count++);
                    const { status, text } = await post(other, "publish/jobs", job.padEnd(1000));
                    if (status === 204) confirmed.push(job);
                    return status !== 204 && `${status} ${text}`;
                }, "the node refuses a job"),
            ),
        );
        for (const refusal of refusals) assert.match(refusal, /^503 .*work.queue.*full/is);
        assert.ok(confirmed.length > 0);
        await settle([owner.nc, other.nc]);
        await until(async () => (await queueAt(owner)).depth === confirmed.length, `${confirmed.length} jobs wait`);

        const done = [];
        await startWorker(owner.nc, "jobs", (job) => {
            done.push(job.trim());
        });
        await until(() => done.length >= confirmed.length);
        assert.deepEqual(sorted(done), sorted(confirmed));
    });
});

describe("jobs that are posted at another node than the owner", () => {
    // Resolves when the job is on its way to the owner, which hangs.
    async function postToStalled(t) {
        const [owner, other] = await startNodes(t, 2);
        owner.signal("SIGSTOP");
        const response = post(other, "publish/jobs", "job");
        await until(async () => (await queueAt(other)).received === 1, "the node has the job");
        return { owner, other, response };
    }

    it("get 504, and count as perhaps lost, if the owner dies", async (t) => {
        const { owner, other, response } = await postToStalled(t);
        await owner.kill();
        assert.equal((await response).status, 504);
        assert.equal((await queueAt(other)).perhaps_lost, 1);
    });

    for (const place of ["the same", "another"]) {
        it(`run after an early retry at ${place} node, if the owner stays hung`, async (t) => {
            const [owner, first, third] = await startNodes(t, 3, { options: "last_value: [ jobs ]" });
            const retrier = place === "another" ? third : first;
            const send = (node) =>
                fetch(`http://127.0.0.1:${node.websocketPort}/publish/jobs`, {
                    method: "POST",
                    body: "job",
                    headers: { "Idempotency-Key": "a" },
                });
            owner.signal("SIGSTOP");
            const response = send(first);
            await until(async () => (await retrier.page("varz")).natter.last_values.values === 1);
            await until(async () => (await send(retrier)).ok, "a retry is confirmed");
            await owner.kill();
            assert.equal((await response).status, 504);
            const jobs = receive(retrier.nc, "jobs", "workers");
            await until(() => jobs.length === 1, "the job runs");
        });
    }

    for (const failure of ["crashes", "hangs"]) {
        it(`run after a retry, if the first node ${failure} before it has passed them on`, async (t) => {
            const options = "last_value: [ { subject: jobs, history: 1000 } ]";
            const [owner, first, third] = await startNodes(t, 3, { options, rule: "max_pending: 64mb" });
            const ids = numbers(200).map(String); // more than the route to the owner can buffer
            const batch = ids.map((id) => JSON.stringify({ subject: "jobs", id, data: id.padEnd(60_000) })).join("\n");
            owner.signal("SIGSTOP");
            post(first, "publish", batch).catch(() => {});
            await until(async () => (await queueAt(first)).received === ids.length, "the first node has the jobs");
            await settle([first.nc, third.nc]);
            if (failure === "crashes") await first.kill();
            else first.signal("SIGSTOP");
            owner.signal("SIGCONT");

            const done = new Set();
            await startWorker(third.nc, "jobs", (job) => void done.add(job.trim()));
            await until(async () => (await post(third, "publish", batch)).status === 204, "a retry is confirmed");
            await until(() => done.size === ids.length, "all jobs run");
        });
    }

    it("get 204 from a node that stops meanwhile", async (t) => {
        const { owner, other, response } = await postToStalled(t);
        other.signal("SIGINT");
        await other.nc.closed();
        owner.signal("SIGCONT");
        assert.equal((await response).status, 204);
        assert.equal((await queueAt(owner)).depth, 1);
    });
});

describe("the last node of a cluster", () => {
    const options = 'lame_duck_grace_period: "100ms", lame_duck_duration: "10m"';

    it("hands out jobs while it waits for a busy worker", async (t) => {
        const [node] = await startNodes(t, 1, { options });
        const held = receive(node.nc, "jobs", "workers");
        node.nc.publish("jobs", "endless");
        await until(() => held.length > 0);
        await startWorker(await connectTo(t, node), "jobs", (job) => pause(25).then(() => job));

        node.signal("SIGUSR2");
        await node.logs("node.lame_duck");
        assert.deepEqual(await Promise.all(numbers(20).map((job) => request(node.nc, job))), numbers(20));
    });

    it("reports its waiting jobs as lost before it closes its clients", async (t) => {
        const [node] = await startNodes(t, 1, { rule: "dead_letter: dead", options });
        const dead = receive(node.nc, "dead");
        const errors = numbers(5).map((job) => request(node.nc, job).catch((error) => error.message));
        await until(async () => (await queueAt(node)).depth === 5);

        node.signal("SIGUSR2");
        await until(() => node.nc.isClosed());
        for (const error of await Promise.all(errors)) assert.match(error, /no responders/);
        assert.deepEqual(dead, numbers(5));
    });
});

describe("waiting and new jobs reach a member without credit, and no plain subscriber twice", () => {
    // <join> subscribes the member, and returns a function that lists its jobs.
    async function check(owner, clients, join) {
        const copies = clients.map((nc) => receive(nc, "jobs"));
        await settle(clients);
        for (const job of numbers(5)) owner.nc.publish("jobs", job);
        await until(async () => (await queueAt(owner)).depth === 5);

        const jobs = await join();
        await until(async () => (await jobs()).length >= 5, "the member gets the waiting jobs");
        await settle(clients);
        clients.forEach((nc, i) => nc.publish("jobs", String(5 + i)));
        const all = numbers(5 + clients.length);
        await until(
            async () => [await jobs(), ...copies].every(({ length }) => length >= all.length),
            "the new jobs arrive",
        );
        await settle(clients);
        for (const list of [await jobs(), ...copies]) assert.deepEqual(sorted(list), all);
    }

    for (const [hub, name] of ["the owner", "another node"].entries()) {
        it(`behind a leaf node of ${name}`, async (t) => {
            const nodes = await startNodes(t, 2);
            const config = `leafnodes { remotes: [ { url: "nats-leaf://127.0.0.1:${nodes[hub].leafPort}" } ] }`;
            const atLeaf = await connectTo(t, await startServer({ config, killAfter: t }));
            await check(nodes[0], [...nodes.map(({ nc }) => nc), atLeaf], () => {
                const jobs = receive(atLeaf, "jobs", "workers");
                return () => jobs;
            });
        });
    }

    for (const [hub, name] of ["the owner", "another node"].entries()) {
        for (const pattern of ["jobs", ">"]) {
            it(`but not for "${pattern}" behind a leaf node of ${name} whose user may not join the group`, async (t) => {
                const options = `no_auth_user: app, authorization { timeout: 45, users: [ { user: app, password: x }
                    { user: site, password: x, permissions { subscribe: [ jobs, "jobs mine", "_INBOX.>", "probe.>" ] } } ] }`;
                const nodes = await startNodes(t, 2, { options });
                const config = `leafnodes { remotes: [ { url: "nats-leaf://site:x@127.0.0.1:${nodes[hub].leafPort}" } ] }`;
                const atLeaf = await connectTo(t, await startServer({ config, killAfter: t }));
                const clients = [...nodes.map(({ nc }) => nc), atLeaf];
                for (const job of numbers(25)) nodes[0].nc.publish("jobs", job);
                await until(async () => (await queueAt(nodes[0])).depth === 25);

                const [stolen, own] = [receive(atLeaf, pattern, "workers"), receive(atLeaf, "jobs", "mine")];
                await settle(clients);
                for (const job of numbers(50).slice(25)) nodes[1].nc.publish("jobs", job);
                await until(() => own.length === 25, "the permitted group gets the new jobs");
                await settle(clients);
                assert.deepEqual(
                    stolen.filter((text) => /^\d+$/.test(text)),
                    [],
                );

                const done = [];
                await startWorker(nodes[0].nc, "jobs", (job) => {
                    done.push(job);
                });
                await until(() => done.length === 50, "no job is lost");
            });
        }
    }

    it("with $share at another node", async (t) => {
        const [owner, other] = await startNodes(t, 2);
        const device = await mqtt.connect(other.mqttPort);
        t.after(() => device.close());
        await check(owner, [owner.nc, other.nc], () => {
            const packets = [];
            device.write(mqtt.encode.subscribe("$share/workers/jobs", { level: 4 })); // a job may come before SUBACK
            return async () => {
                packets.push(...(await device.sync()));
                return packets.filter(({ type }) => type === "publish").map(({ payload }) => payload);
            };
        });
    });
});
