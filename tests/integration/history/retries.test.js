"use strict";
// Safe retries and versions with whole nodes.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { once } = require("node:events");
const net = require("node:net");
const { clusterBlock, dial, pause, startNode, until } = require("../../support/harness");
const { tokenEntry, tokenOf } = require("../../support/js/tokens.js");

const CONFIG = `
    drain_timeout: 1s
    accounts { WEB { users: [ { user: web, password: x } ]
                     last_value: [ { subject: "room.*", history: 20000, max_bytes_per_end_user: 16mb }
                                   { subject: order, versioned: true }, price
                                   { subject: short, history: 2, max_bytes_per_end_user: 2kb } ] } }
    authorization { timeout: 45, tokens: [ ${tokenEntry(`account: WEB, limits { max_messages_per_second: 100000 }
        permissions { subscribe: [ "room.*", short, plain, order, price ], publish: [ "room.*", short, plain, order, price ] }`)} ] }`;
const BACKEND = { authorization: `Basic ${btoa("web:x")}` };
const bearer = (name) => ({ authorization: `Bearer ${tokenOf(name)}` });
const numbers = (count) => Array.from({ length: count }, (_, i) => String(i));
const figure = async (node, name) => Number((await node.metrics()).match(`\nnatter_${name}{.*} (.*)`)[1]);

// Nodes behind a proxy that skips those that refuse a connection.
class Site {
    nodes = [];
    pipes = new Set(); // { client, node } are the sockets of one connection
    #turn = 0;

    static async start(t, count) {
        const site = Object.assign(new Site(), { t });
        while (site.nodes.length < count) await site.addNode();
        const proxy = net.createServer({ noDelay: true }, (client) => site.#forward(client.on("error", () => {})));
        await once(proxy.listen(0, "127.0.0.1"), "listening");
        t.after(() => proxy.close().unref() && site.cut());
        return Object.assign(site, { url: `http://127.0.0.1:${proxy.address().port}` });
    }

    async addNode() {
        const routes = this.nodes.map(({ routePort }) => routePort);
        const config = (node) => `${CONFIG}\n${clusterBlock(node, routes)}`;
        const node = await startNode(config, "no_tls: true, http: true", { killAfter: this.t });
        await until(async () => (await node.page("routez")).num_routes >= routes.length);
        await until(async () => (await node.fetch("readyz")).ok);
        this.nodes.push(node);
    }

    #forward(client) {
        const node = dial(this.nodes[this.#turn++ % this.nodes.length].websocketPort).setNoDelay();
        const pipe = { client, node };
        this.pipes.add(pipe);
        node.on("error", () => client.destroy());
        client.on("close", () => this.pipes.delete(pipe) && node.destroy());
        client.pipe(node).pipe(client);
    }

    cut() {
        for (const { client } of this.pipes) client.destroy();
    }

    post(path, body, headers, node = this.nodes[0]) {
        return fetch(`http://127.0.0.1:${node.websocketPort}/${path}`, { method: "POST", body, headers });
    }

    async stored(subject, node = this.nodes[0], more = "") {
        const url = `http://127.0.0.1:${node.websocketPort}/subscribe?subject=${subject}&until=now${more}`;
        const lines = (await (await fetch(url, { headers: BACKEND })).text()).trim().split("\n");
        return lines.flatMap((line) => JSON.parse(line).data ?? []);
    }

    // Returns a natter.js client, with the payloads of <pattern> and any gaps in its list <got>.
    async browser(name, pattern, url = this.url) {
        const { connect } = await import("../../../lib/js/natter.js");
        const [natter, got] = [connect({ url, token: tokenOf(name) }), []];
        this.t.after(() => natter.close());
        await new Promise((onlive) =>
            natter.subscribe(pattern, { onlive, ongap: () => got.push("gap") }, ({ data }) => got.push(data)),
        );
        return Object.assign(natter, { got });
    }
}

it("answers a repeated POST like the first, also at a node that has started since", async (t) => {
    const site = await Site.start(t, 1);
    const post = (data, key, node) => site.post("publish/short", data, { ...BACKEND, "Idempotency-Key": key }, node);
    const first = await post("1", "a");
    await post("2", "b");
    await post("3", "c");
    await site.addNode();
    for (const node of site.nodes) {
        const { status, headers } = await post("1", "a", node);
        assert.deepEqual([status, headers.get("nats-ignored")], [204, "1"]);
        assert.equal(headers.get("nats-event-id"), first.headers.get("nats-event-id"));
        assert.deepEqual(await site.stored("short", node), ["2", "3"]);
    }
    assert.equal(first.headers.get("nats-ignored"), null);
});

it("takes the ids of a batch from its lines, or from its key", async (t) => {
    const site = await Site.start(t, 1);
    const post = (lines, more) => {
        const body = lines.map((line) => JSON.stringify({ subject: "room.a", ...line })).join("\n");
        return site.post("publish", body, { ...BACKEND, ...more });
    };
    const lines = [{ data: "1" }, { data: "2", id: "x" }, { data: "3" }];
    await post(lines.slice(0, 2), { "Idempotency-Key": "k" });
    assert.equal((await post(lines, { "Idempotency-Key": "k" })).headers.get("nats-ignored"), "2");
    await post([{ data: "again", headers: { "nats-msg-id": "x" } }, { data: "4" }]);
    for (const id of [7, "", "a\r\nb: c"]) assert.equal((await post([{ data: "bad", id }])).status, 400);
    assert.deepEqual(await site.stored("room.a"), ["1", "2", "3", "4"]);
});

it("keeps the ids of end users apart, and within their quotas", async (t) => {
    const site = await Site.start(t, 1);
    const ann = await site.browser("ann", "room.a");
    for (const user of [bearer("eve"), bearer("ann"), BACKEND])
        await site.post("publish/room.a", user === BACKEND ? "backend" : "user", { ...user, "Idempotency-Key": "x" });
    await ann.publish("room.a", "again", { id: "x" });
    assert.deepEqual(await site.stored("room.a"), ["user", "user", "backend"]);

    await ann.publish("short", "ann", { id: "x" });
    const flood = numbers(200).map((id) => JSON.stringify({ subject: "short", data: id, id }));
    const before = await figure(site.nodes[0], "last_value_bytes");
    assert.equal((await site.post("publish", flood.join("\n"), bearer("eve"))).status, 204);
    assert.ok((await figure(site.nodes[0], "last_value_bytes")) - before <= 2048);
    await ann.publish("short", "ann", { id: "x" });
    assert.deepEqual(await site.stored("short"), ["198", "199"]);
});

it("keeps the ids of an end user apart from those of a namesake in an importing account", async (t) => {
    const entry = (account, tenant) =>
        tokenEntry(`account: ${account}, require { tenant: ${tenant} }, permissions { publish: room }`);
    const node = await startNode(
        `accounts { WEB { users: [ { user: web, password: x } ], exports: [ { service: room } ]
                          last_value: [ { subject: room, history: 10 } ] }
                    SHOP { imports: [ { service: { account: WEB, subject: room } } ] } }
         authorization { tokens: [ ${entry("WEB", "web")}, ${entry("SHOP", "shop")} ] }`,
        "no_tls: true, http: true",
        { killAfter: t },
    );
    const site = Object.assign(new Site(), { nodes: [node] });
    for (const tenant of ["shop", "web", "shop"]) {
        const authorization = `Bearer ${tokenOf("ann", { tenant })}`;
        const { status } = await site.post("publish/room", tenant, { authorization, "Idempotency-Key": "x" });
        assert.equal(status, 204);
    }
    assert.deepEqual(await site.stored("room"), ["shop", "web"]);
});

it("natter.js retries history messages in order, and fails plain ones", async (t) => {
    const site = await Site.start(t, 1);
    const direct = `http://127.0.0.1:${site.nodes[0].websocketPort}`;
    const [ann, plain] = [await site.browser("ann", "room.a"), await site.browser("bob", "plain", direct)];
    for (const { client, node } of site.pipes) node.unpipe(client); // the answers are lost
    const arrived = [ann.publish("room.a", "0"), ann.publish("room.a", "1")];
    const failed = assert.rejects(ann.publish("plain", "once"), { message: /^unconfirmed/ });
    await until(async () => plain.got.length === 1 && (await site.stored("room.a")).length === 2);
    site.cut();
    await Promise.all([...arrived, failed, ann.publish("room.a", "2"), ann.publish("room.a", "3")]);
    assert.deepEqual(await site.stored("room.a"), numbers(4));
    await ann.publish("plain", "last");
    await until(() => plain.got.includes("last"));
    assert.deepEqual(plain.got, ["once", "last"]);
});

it("natter.js retries a last value without a history, which subscribers get once", async (t) => {
    const site = await Site.start(t, 1);
    const direct = `http://127.0.0.1:${site.nodes[0].websocketPort}`;
    const [ann, bob] = [await site.browser("ann", "room.a"), await site.browser("bob", "price", direct)];
    for (const { client, node } of site.pipes) node.unpipe(client); // the answer is lost
    const retried = ann.publish("price", "old");
    await until(() => bob.got.length === 1);
    await site.post("publish/price", "new", BACKEND);
    site.cut();
    await retried;
    await ann.publish("price", "last");
    await until(() => bob.got.includes("last"));
    assert.deepEqual(bob.got, ["old", "new", "last"]);
});

it("natter.js shows a message once that two partitioned nodes have accepted", async (t) => {
    const site = await Site.start(t, 1);
    const config = (node, routes = "") => `${CONFIG}\n${clusterBlock(node, routes ? [routes] : [])}`;
    const other = await startNode(config, "no_tls: true, http: true", { killAfter: t });
    const ann = await site.browser("ann", "room.a");
    for (const node of [site.nodes[0], other])
        await site.post("publish/room.a", "0", { ...BACKEND, "Idempotency-Key": "x" }, node);
    await other.reloadAndWait(site.nodes[0].routePort);
    await until(async () => (await site.stored("room.a")).length === 2);
    await site.post("publish/room.a", "1", BACKEND);
    await until(() => ann.got.includes("1"));
    assert.deepEqual(ann.got, ["0", "1"]);
});

it("tells HTTP and natter.js about outdated and missing versions", async (t) => {
    const site = await Site.start(t, 2);
    const post = async (path, body, more, node) => {
        const { status, headers } = await site.post(path, body, { ...BACKEND, ...more }, node);
        return [status, headers.get("nats-ignored")];
    };
    assert.deepEqual(await post("publish/order", "5", { "Nats-Version": 5 }), [204, null]);
    assert.deepEqual(await post("publish/order", "4", { "Nats-Version": 4 }, site.nodes[1]), [204, "1"]);
    assert.deepEqual(await post("publish/order", "none"), [400, null]);
    const lines = [7, 6, 7].map((version) => JSON.stringify({ subject: "order", data: `${version}`, version }));
    assert.deepEqual(await post("publish", lines.join("\n")), [204, "2"]);
    const ann = await site.browser("ann", "order");
    await assert.rejects(ann.publish("order", "none"), { status: 400, message: /Nats-Version/ });
    await ann.publish("order", "2", { version: 2 });
    await ann.publish("order", "8", { version: 8n });
    assert.deepEqual(ann.got, ["7", "8"]);
    await site.addNode();
    assert.deepEqual(await post("publish/order", "8b", { "Nats-Version": 8 }, site.nodes[2]), [204, "1"]);
});

it("delivers 10,000 messages once and in order through a rolling restart and three kills", async (t) => {
    const [EACH, STAGES, BURST] = [2500, 7, 10];
    const site = await Site.start(t, 3);
    const names = ["ann", "bob", "cat"];
    const browsers = await Promise.all(names.map((name) => site.browser(name, "room.*")));
    async function postWithRetries(datas) {
        const body = datas.map((data) => JSON.stringify({ subject: "room.web", data, id: data })).join("\n");
        const post = () => fetch(`${site.url}/publish`, { method: "POST", headers: BACKEND, body });
        while (!(await post().catch(() => {}))?.ok) await pause(20);
    }
    const publishers = [
        ["web", postWithRetries],
        ...names.map((name, i) => [
            name,
            (all) => Promise.all(all.map((data) => browsers[i].publish(`room.${name}`, data))),
        ]),
    ];

    // Each stage begins a disturbance when its first messages are on their way.
    async function disturb(stage) {
        const [node] = site.nodes.splice(0, 1);
        await (stage < 3 ? node.stop() : node.kill());
        await site.addNode();
    }
    const perStage = BURST * Math.ceil(EACH / STAGES / BURST);
    for (let stage = 0; stage < STAGES; stage++) {
        let disturbed;
        const publishStage = async ([name, publish]) => {
            for (let at = stage * perStage; at < Math.min((stage + 1) * perStage, EACH); at += BURST) {
                const published = publish(numbers(BURST).map((i) => `${name} ${at + Number(i)}`));
                if (stage < 6 && at > (stage + 0.2) * perStage) disturbed ??= disturb(stage);
                await published;
            }
        };
        await Promise.all(publishers.map(publishStage));
        await disturbed;
    }

    const late = await site.browser("dan", "room.*");
    for (const { got } of [...browsers, late]) {
        await until(() => got.length >= publishers.length * EACH).catch(() => {});
        for (const [name] of publishers) {
            const own = got.filter((data) => data.startsWith(name)).map((data) => data.split(" ")[1]);
            assert.deepEqual(own, numbers(EACH), name);
        }
        assert.equal(got.length, publishers.length * EACH);
    }
});
