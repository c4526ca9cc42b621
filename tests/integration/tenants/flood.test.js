"use strict";
// One tenant floods the store and the queue of three nodes, beside 10,000 quiet ones. With NATTER_OLDER, a built
// checkout of the previous release, the cluster first gets there by a rolling upgrade.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const path = require("node:path");
const { clusterBlock, joinRaw, programs, startNode, until } = require("../../support/harness");

const QUIET = 10_000;
const WORKERS = 6;
const TENANTS = `tenants: [ "t.{{tenant}}.>", "jobs.{{tenant}}" ]`;
const RULES = `
    drain_timeout: 30s
    authorization { timeout: 45 }
    last_value: [ { subject: "t.>", max_bytes: 6mb } ]
    work_queues: [ { subject: "jobs.*", group: workers, max_wait: 10m, max_work: 10m, max_pending: 1mb } ]`;
const older = process.env.NATTER_OLDER && path.join(process.env.NATTER_OLDER, "build/release/bin/natter-node");

const times = (count, make) => Array.from({ length: count }, (_, i) => make(i));
const pub = (subject, payload) => `PUB ${subject} ${payload.length}\r\n${payload}\r\n`;
const sum = (rows, key) => rows.reduce((total, row) => total + row[key], 0);

const publish = (node, lines) =>
    fetch(`http://127.0.0.1:${node.websocketPort}/publish`, {
        method: "POST",
        body: lines.map((line) => JSON.stringify(line)).join("\n"),
    });

class Site {
    nodes = [];
    clients = [];

    constructor(t) {
        this.t = t;
        t.after(() => this.clients.forEach((client) => client.destroy()));
    }

    async add(program, option) {
        const routes = this.nodes.map(({ routePort }) => routePort);
        const config = (node) => `${RULES}\n${option}\n${clusterBlock(node, routes, "ping_interval: 2m")}`;
        this.nodes.push(await startNode(config, "no_tls: true, http: true", { program, killAfter: this.t }));
        for (const node of this.nodes) {
            await until(async () => (await node.page("varz")).remotes === this.nodes.length - 1, "the nodes meet");
            await until(async () => (await node.fetch("readyz")).ok, "each node is ready");
        }
    }

    async remove(node) {
        this.nodes.splice(this.nodes.indexOf(node), 1);
        await node.stop();
    }

    async join(node, text, onOperation) {
        this.clients.push(await joinRaw(node.port, {}, text, { onOperation, keepsText: false }));
        return this.clients.at(-1);
    }

    async queues() {
        return Promise.all(this.nodes.map(async (node) => ({ node, ...(await node.page("queuez")).queues[0] })));
    }

    // Returns the row of a tenant at each node.
    async usage(tenant) {
        const pages = await Promise.all(this.nodes.map((node) => node.page(`tenantz?tenant=${tenant}`)));
        return pages.flatMap(({ tenants }) => tenants);
    }

    // Floods at each node, until the returned function is called. The flush of a new subscription waits for the other
    // nodes, so the flood is as fast as they store it. On a busy machine, the routes would otherwise lag far behind.
    async flood() {
        let [isOver, next] = [false, 0];
        const floods = (await Promise.all(this.nodes.map((node) => this.join(node)))).map(async (client) => {
            const burst = () => times(200, () => pub(`t.loud.${next++}`, "x".repeat(1000)) + pub("jobs.loud", "x"));
            while (!isOver && (await client.say(`${burst().join("")}SUB pace.${next} ${next}\r\n`)));
        });
        return () => {
            isOver = true;
            return Promise.all(floods);
        };
    }
}

// Workers that finish a job only when the test says so. Job durations are then steps, whatever the machine's load.
async function startWorkers(site) {
    const held = [];
    for (let i = 0; i < WORKERS; i++) {
        const worker = await site.join(site.nodes[i % 3], "SUB jobs.* workers 1\r\n", ({ verb, message }) => {
            if (verb === "MSG")
                held.push({ subject: message.subject, finish: () => worker.post(pub(message.reply, "")) });
        });
    }
    const areBusy = () => until(() => held.length === WORKERS, "no worker idles");
    await areBusy();
    // Lets one job duration pass, and returns the subjects of the jobs that begin.
    return async () => {
        for (const job of held.splice(0)) job.finish();
        await areBusy();
        return held.map(({ subject }) => subject);
    };
}

it("10,000 quiet tenants keep their values, and their jobs pass a flood", async (t) => {
    const site = new Site(t);
    const quiet = times(QUIET, (i) => `q${i}`);
    for (let i = 0; i < 3; i++) await site.add(older || programs.node, older ? "" : TENANTS);
    assert.equal(
        (
            await publish(
                site.nodes[0],
                quiet.map((name) => ({ subject: `t.${name}.v`, data: name })),
            )
        ).status,
        204,
    );

    // The flooding tenant already has most of the old nodes' queue.
    const backlog = times(3000, () => ({ subject: "jobs.loud", data: "x" }));
    if (older) assert.equal((await publish(site.nodes[1], backlog)).status, 204);
    for (const node of older ? [...site.nodes] : []) {
        await site.remove(node);
        await site.add(programs.node, TENANTS);
    }

    let endFlood = await site.flood();
    await until(async () => {
        const rows = await site.usage("loud");
        return rows.length === 3 && rows.every((row) => row.evictions > 1000 && row.refused_jobs > 0);
    }, "the flood has filled the store and the queue");

    // The flood goes on at the other nodes while the owner hands its queue over, and a new node fetches the store.
    let queued = 0;
    const queueOne = async () => {
        const subject = `jobs.${quiet[queued]}`;
        assert.equal((await publish(site.nodes[queued++ % site.nodes.length], [{ subject, data: "x" }])).status, 204);
        return subject;
    };
    let isReplaced = false;
    const owner = (await site.queues()).find((queue) => queue.is_owner).node;
    const replacement = site
        .remove(owner)
        .then(() => site.add(programs.node, TENANTS))
        .finally(() => (isReplaced = true));
    while (!isReplaced && queued < 300) await queueOne();
    await replacement;
    await endFlood();
    endFlood = await site.flood();

    // The quiet tenants are as many as the flood's equals, so they take all workers but one until they are done.
    const step = await startWorkers(site);
    for (let steps = 1; (await step()).some((subject) => subject !== "jobs.loud"); steps++)
        assert.ok(steps <= queued, "the backlog of the others ends");
    for (let round = 0; round < 20; round++) {
        const subjects = await Promise.all(times(WORKERS - 1, queueOne));
        const begun = [...(await step()), ...(await step())];
        assert.deepEqual(begun.filter((subject) => subject !== "jobs.loud").sort(), subjects.sort());
    }
    await endFlood();

    for (const node of site.nodes) {
        const { tenants } = await node.page(`tenantz?limit=${QUIET + 2}`);
        const others = tenants.filter(({ tenant }) => tenant.startsWith("q"));
        const count = await fetch(`http://127.0.0.1:${node.websocketPort}/count?subject=t.*.v`);
        assert.match(await count.text(), new RegExp(`\\b${QUIET}\\b`));
        assert.deepEqual(
            ["stored_msgs", "evictions", "refused_jobs"].map((key) => sum(others, key)),
            [QUIET, 0, 0],
        );
    }
    for (const { lost_by_reason: lost } of await site.queues())
        assert.deepEqual(
            Object.keys(lost).filter((reason) => reason !== "work_queue_full"),
            [],
        );
});
