"use strict";
// The usage of tenants equals what the clients have counted, at the nodes, at a lookup daemon and in the CLI.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { joinRaw, startMember, until } = require("../../support/harness");
const { run, startLookupd } = require("../../support/harness/cli.js");
const { drivers } = require("../../support/js/drivers.js");
const { tokenEntry, tokenOf } = require("../../support/js/tokens.js");

const BACKEND = { name: "backend" };
const LOGIN = { user: "backend", pass: "x" };
const RULES = `
    tenants: [ "*.{{tenant}}.>" ]
    last_value: [ { subject: "room.>", history: 3 }, { subject: "price.>", max_messages: 4 } ]
    work_queues: [ { subject: "jobs.>", group: workers, max_wait: 10m, max_pending: 2kb } ]
    authorization { timeout: 45, users: [ { user: backend, password: x } ]
        tokens: [ ${tokenEntry(`permissions { publish: ">" }
            limits { max_messages_per_second: -1, max_bytes_per_second: -1 }`)} ] }`;

async function startCluster(t, count, more = "") {
    const daemon = await startLookupd("cluster { name: east }");
    const nodes = [];
    t.after(() => daemon.kill());
    while (nodes.length < count) {
        const routes = nodes.map(({ routePort }) => routePort);
        nodes.push(await startMember(t, `${RULES}\nlookupd: [ "${daemon.address}" ]\n${more}`, routes));
    }
    const get = async (path) => (await fetch(daemon.url + path)).json();
    for (const node of nodes) {
        await until(async () => (await node.page("varz")).remotes === count - 1);
        await until(async () => (await node.fetch("readyz")).ok);
    }
    await until(async () => (await get("/nodes")).nodes.length === count);
    return { daemon, nodes, get };
}

async function open(t, protocol, node, onMessage = () => {}) {
    const client = new drivers[protocol]({ name: `c${Math.random()}`, user: BACKEND }, onMessage, () => {});
    t.after(() => client.close());
    await client.open(node);
    await client.sync();
    return client;
}

// Waits until the daemon's rows have the figures in <expected>, which is by tenant.
const usageBecomes = (get, expected) =>
    until(async () => {
        const { tenants } = await get("/tenants?limit=1000");
        for (const [tenant, figures] of Object.entries(expected)) {
            const row = tenants.find((one) => one.tenant === tenant);
            assert.deepEqual(row, { ...row, tenant, ...figures });
        }
        return true;
    }, "the usage is as counted");

const pub = (subject, payload) => `PUB ${subject} ${payload.length}\r\n${payload}\r\n`;

for (const shards of [1, 3]) {
    it(`counts messages and deliveries of every protocol, with ${shards} shards`, async (t) => {
        const { nodes, get } = await startCluster(t, 3, `shards: ${shards}`);
        const protocols = ["nats", "verbose", "acknowledged", "websocket", "mqtt", "mqtt3", "redis", "http"];
        const readers = [
            ...["nats", "websocket", "mqtt", "mqtt3", "redis", "http"].flatMap((protocol) => [
                [protocol, { pattern: "live.>" }],
                [protocol, { pattern: "room.>" }],
            ]),
            ["nats", { pattern: "room.>", wantsHistory: true }],
            ...["nats", "mqtt", "nats"].map((protocol) => [protocol, { pattern: "live.>", queue: "team" }]),
        ];
        const counted = Object.fromEntries(protocols.map((name) => [name, { msgs: 0, bytes: 0, deliveries: 0 }]));
        let received = 0;
        const count = ({ subject }) => {
            counted[subject.split(".")[1]].deliveries++;
            received++;
        };
        for (const [i, [protocol, subscription]] of readers.entries())
            await (await open(t, protocol, nodes[i % 3], count)).subscribeAndWait(subscription);

        // Each client publishes for all tenants in turn, so that a batch has several.
        for (const [i, protocol] of protocols.entries()) {
            const client = await open(t, protocol, nodes[i % 3]);
            const messages = ["live", "room", "unheard"].flatMap((kind) =>
                protocols
                    .slice(i)
                    .flatMap((tenant, k) =>
                        ["x", "y".repeat(k + 2)].map((payload) => ({ subject: `${kind}.${tenant}.a`, payload })),
                    ),
            );
            for (const { subject, payload } of messages) {
                counted[subject.split(".")[1]].msgs++;
                counted[subject.split(".")[1]].bytes += payload.length;
            }
            for (const { outcome } of await client.publishAndWait(messages)) assert.equal(outcome, "confirmed");
        }
        const ofEachKind = Object.values(counted).reduce((sum, { msgs }) => sum + msgs, 0) / 3;
        await until(() => received === ofEachKind * 14, "each kind has reached its seven readers");
        await usageBecomes(get, counted);

        // A late subscriber gets the last values from the store.
        await (await open(t, "nats", nodes[1], count)).subscribeAndWait({ pattern: "room.>" });
        await until(() => received === ofEachKind * 14 + protocols.length);
        await usageBecomes(get, counted);
    });
}

it("counts stored messages and evictions once, and jobs wherever they wait", async (t) => {
    const { daemon, nodes, get } = await startCluster(t, 3);
    const post = async (i, subject) =>
        (
            await fetch(`http://127.0.0.1:${nodes[i % 3].websocketPort}/publish/${subject}`, {
                method: "POST",
                body: "12345",
                headers: { authorization: `Basic ${btoa("backend:x")}` },
            })
        ).status;
    const statuses = [];
    await post(0, "price.quiet.0");
    for (let i = 0; i < 10; i++) await post(i, `price.loud.${i}`);
    for (let i = 0; i < 12; i++) statuses.push(await post(i, "jobs.loud.a"));
    assert.equal(await post(1, "jobs.quiet.a"), 204);
    const refused = statuses.filter((status) => status === 503).length;
    assert.ok(refused >= 6 && refused <= 8, `${statuses}`);

    const bytesOf = (subject) => 112 + 104 + subject.length + 5;
    await usageBecomes(get, {
        quiet: { msgs: 2, stored_msgs: 1, stored_bytes: bytesOf("price.quiet.0"), evictions: 0, waiting_jobs: 1 },
        loud: { msgs: 22, stored_msgs: 3, evictions: 7, waiting_jobs: 12 - refused, refused_jobs: refused },
    });
    const names = async (query) => (await get(`/tenants?${query}`)).tenants.map(({ tenant }) => tenant);
    assert.deepEqual(await names("sort=stored_bytes"), ["loud", "quiet"]);
    assert.deepEqual(await names("sort=tenant&offset=1&limit=1"), ["quiet"]);
    assert.deepEqual(await names("sort=tenant&after=loud"), ["quiet"]);
    assert.equal((await get("/tenants?sort=size")).message, "INVALID_ARG_SORT");

    const table = await run(["tenants", "-l", daemon.url]);
    assert.match(table.stdout, /^TENANT .*REFUSED\nloud +east +22 .*\nquiet +east +2 /);
    const { tenants } = JSON.parse((await run(["tenants", "quiet", "--json", "-l", daemon.url])).stdout);
    assert.deepEqual(tenants, (await get("/tenants?tenant=quiet")).tenants);
});

it("an end user who invents names leaves the others in the report, and room for more", async (t) => {
    const { nodes } = await startCluster(t, 1, "max_memory: 128mb");
    const backend = await joinRaw(nodes[0].port, LOGIN, pub("live.early.a", "x"));
    const user = await joinRaw(nodes[0].port, { auth_token: tokenOf("mallory") });
    t.after(() => [backend, user].forEach((client) => client.destroy()));
    const count = 20_000;
    await user.ask(Array.from({ length: count }, (_, i) => pub(`live.${`${i}`.padStart(200, "z")}.a`, "x")).join(""));
    await backend.ask(pub("live.early.a", "x") + pub("live.late.a", "x").repeat(3));

    const { tenants, total, unlisted } = await nodes[0].page("tenantz?limit=2");
    assert.deepEqual(
        tenants.map(({ tenant, msgs }) => [tenant, msgs]),
        [
            ["late", 3],
            ["early", 2],
        ],
    );
    assert.ok(unlisted.msgs > 0);
    assert.equal(total - 2 + unlisted.msgs, count);
    await nodes[0].logs("tenant.not_listed");
});
