"use strict";
// Message traces as `nats trace` collects them, through two servers of a cluster and a leaf node:
//
//     client --> east-1 --route--> east-2 --leaf--> shop
//
// NATTER_NATS_SERVER is the path of the nats-server. From version 2.11 on, every mix of servers must give the same
// trace.

const { describe, it } = require("node:test");
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { connect, createInbox, headers } = require("nats");
const { freePort, onFreePorts, startServer, until } = require("../../support/harness");
const {
    check,
    types: { name, whole, time, text, maybe, listOf },
} = require("../../support/js/tools.js");

const NATS = process.env.NATTER_NATS_SERVER;
const NATTER = undefined; // the default of startServer()
const minor = Number(/v2\.(\d+)/.exec(execFileSync(NATS, ["--version"]).toString())[1]);

const accounts = (traces) => `accounts {
  SHOP { users: [ { user: shop, password: x } ], mappings: { "old.*": "orders.$1" }
         exports: [ { service: "price.*" ${traces ? ", allow_trace: true" : ""} }, { service: secret }, { stream: news } ] }
  BANK { users: [ { user: bank, password: x } ]
         imports: [ { service: { account: SHOP, subject: "price.*" } }, { service: { account: SHOP, subject: secret } }
                    { stream: { account: SHOP, subject: news }, prefix: shop ${traces ? ", allow_trace: true" : ""} } ] }
}`;

// The members without which the tool cannot read an event.
const event = {
    server: { name, id: name, ver: name, cluster: maybe(name) },
    request: { header: {}, msgsize: whole },
    hops: maybe(whole),
    events: listOf({
        type: (type) => /^(in|sm|si|se|eg)$/.test(type),
        ts: time,
        kind: maybe(whole),
        cid: maybe(whole),
        hop: maybe(name),
        error: maybe(text),
    }),
};

class Scene {
    servers = [];
    connections = [];
    delivered = [];

    async addServer(server, program, more) {
        const config = `server_name: ${server}\n${accounts(program === NATTER || minor >= 11)}\n${more}`;
        this.servers.push(await startServer({ program, config }));
        return this.servers.at(-1);
    }

    async login(server, user, client) {
        this.connections.push(
            await connect({ servers: server.address, user, pass: "x", name: client, ignoreClusterUpdates: true }),
        );
        return this.connections.at(-1);
    }

    async subscribe(server, user, client, subject, queue) {
        const nc = await this.login(server, user, client);
        nc.subscribe(subject, {
            queue,
            callback: (error, message) => this.delivered.push(`${client} ${message.subject}`),
        });
        await nc.flush();
    }

    async open([first, second, leaf]) {
        const [two, routePort, leafPort] = await onFreePorts(async () => {
            const ports = [await freePort(), await freePort()];
            return [
                await this.addServer(
                    "east-2",
                    second,
                    `cluster { name: east, listen: "127.0.0.1:${ports[0]}" }
leafnodes { listen: "127.0.0.1:${ports[1]}" }`,
                ),
                ...ports,
            ];
        });
        const one = await this.addServer(
            "east-1",
            first,
            `cluster { name: east, listen: "127.0.0.1:-1", routes: [ "nats-route://127.0.0.1:${routePort}" ] }`,
        );
        const shop = await this.addServer(
            "shop",
            leaf,
            `leafnodes { remotes: [ { url: "nats-leaf://shop:x@127.0.0.1:${leafPort}", account: SHOP } ] }`,
        );
        await this.subscribe(one, "shop", "near", "orders.*");
        await this.subscribe(one, "bank", "reader", "shop.news");
        await this.subscribe(two, "shop", "worker", "orders.new", "workers");
        await this.subscribe(two, "shop", "guard", "secret");
        await this.subscribe(shop, "shop", "far", "orders.>");
        await this.subscribe(shop, "shop", "prices", "price.*");
        this.shop = await this.login(one, "shop", "tool");
        this.bank = await this.login(one, "bank", "tool");
        for (const [nc, subject, client] of [
            [this.shop, "orders.new", "worker"],
            [this.shop, "orders.new", "far"],
            [this.bank, "price.tea", "prices"],
            [this.bank, "secret", "guard"],
        ]) {
            await until(() => {
                nc.publish(subject);
                return this.delivered.includes(`${client} ${subject}`);
            }, `${client} receives ${subject}`);
        }
    }

    async close() {
        await Promise.all(this.connections.map((nc) => nc.close()));
        await Promise.all(this.servers.map((server) => server.kill()));
    }
}

// Returns the lines for the event of one server, and those behind it. Null: an event is missing.
function describeHop(events, hop) {
    const found = events.filter((e) => (e.request.header["Nats-Trace-Hop"]?.[0] ?? "") === hop);
    assert.ok(found.length <= 1, `several events for hop "${hop}"`);
    if (found.length === 0) return null;
    const [{ server, events: steps, hops }] = found;
    assert.equal(hops ?? 0, steps.filter((step) => step.hop).length);
    const lines = steps.map((s) =>
        [
            `${server.name}:`,
            s.type,
            s.kind,
            s.name,
            s.type === "eg" ? "" : s.acc,
            s.subj,
            s.to,
            s.kind === 0 && s.queue,
            s.error,
        ]
            .filter((word) => word || word === 0)
            .join(" "),
    );
    const behind = steps.filter((step) => step.hop).map((step) => describeHop(events, step.hop));
    return behind.includes(null) ? null : [...lines, ...behind.flat()];
}

// The headers are those of the tool, but for Accept-Encoding: nats-server would compress its events.
async function trace(nc, subject, { deliver = false } = {}) {
    const events = [];
    const inbox = createInbox();
    const sub = nc.subscribe(inbox, { callback: (error, message) => events.push(message.json()) });
    const h = headers();
    h.set("Nats-Trace-Dest", inbox);
    if (!deliver) h.set("Nats-Trace-Only", "true");
    nc.publish(subject, "", { headers: h });
    const lines = await until(() => describeHop(events, ""), `all events for ${subject}`);
    sub.unsubscribe();
    events.forEach((e) => check(e, event));
    return lines.sort();
}

const mixes =
    minor < 11
        ? { "natter-nodes": [NATTER, NATTER, NATTER] }
        : {
              "nats-servers": [NATS, NATS, NATS],
              "a nats-server between natter-nodes": [NATTER, NATS, NATTER],
              "a natter-node between nats-servers": [NATS, NATTER, NATS],
          };

describe(`message traces with nats-server 2.${minor}`, () => {
    for (const [mix, programs] of Object.entries(mixes)) {
        it(`cross routes, leaf nodes, mappings and imports: ${mix}`, async (t) => {
            const scene = new Scene();
            t.after(() => scene.close());
            await scene.open(programs);
            const toOrders = (subject) => [
                "east-1: eg 0 near",
                "east-1: eg 1 east-2",
                `east-1: in 0 tool SHOP old.${subject}`,
                `east-1: sm orders.${subject}`,
                ...(subject === "new" ? ["east-2: eg 0 worker workers"] : []),
                "east-2: eg 4 shop",
                `east-2: in 1 east-1 SHOP orders.${subject}`,
                "shop: eg 0 far",
                `shop: in 4 east-2 SHOP orders.${subject}`,
            ];

            assert.deepEqual(await trace(scene.shop, "old.new"), toOrders("new"));
            assert.deepEqual(await trace(scene.shop, "news"), [
                "east-1: eg 0 reader",
                "east-1: in 0 tool SHOP news",
                "east-1: se BANK shop.news",
            ]);
            assert.deepEqual(await trace(scene.bank, "secret"), [
                "east-1: in 0 tool BANK secret",
                "east-1: si SHOP secret",
            ]);
            assert.deepEqual(await trace(scene.bank, "price.gold"), [
                "east-1: eg 1 east-2",
                "east-1: in 0 tool BANK price.gold",
                "east-1: si SHOP price.gold",
                "east-2: eg 4 shop",
                "east-2: in 1 east-1 SHOP price.gold",
                "shop: eg 0 prices",
                "shop: in 4 east-2 SHOP price.gold",
            ]);

            assert.deepEqual(await trace(scene.shop, "old.only"), toOrders("only"));
            assert.deepEqual(await trace(scene.shop, "old.real", { deliver: true }), toOrders("real"));
            await until(
                () => ["near", "far"].every((client) => scene.delivered.includes(`${client} orders.real`)),
                "the real message arrives",
            );
            assert.deepEqual(
                scene.delivered.filter((line) => /only|gold|news/.test(line)),
                [],
            );
        });
    }

    it("end before a nats-server that does not trace", { skip: minor >= 11 }, async (t) => {
        const scene = new Scene();
        t.after(() => scene.close());
        await scene.open([NATTER, NATS, NATTER]);
        assert.deepEqual(await trace(scene.shop, "orders.only"), [
            "east-1: eg 0 near",
            "east-1: eg 1 east-2 Not delivered because remote does not support message tracing",
            "east-1: in 0 tool SHOP orders.only",
        ]);
    });
});
