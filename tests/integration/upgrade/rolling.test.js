"use strict";
// Two lookup daemons, three nodes and a leaf node change their version, one server at a time. The tests add data before
// each replacement, and afterwards expect all of it at every node.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const net = require("node:net");
const {
    TIMEOUT_MS,
    dial,
    freePort,
    joinRaw,
    logIn,
    Process,
    programs,
    startNode,
    startServer,
    until,
    writeFile,
} = require("../../support/harness");
const { tokenEntry, tokenOf } = require("../../support/js/tokens.js");
const { older, oldest } = require("./older.js");

const CLUSTER = "name: shop, authorization { user: route, password: s3cret, timeout: 45 }";
const rules = (more) => `
    drain_timeout: 2s
    accounts { WEB {
        users: [ { user: backend, password: s3cret } ]
        last_value: [ { subject: "room.*", history: 1000 }, "price.*", ${more} ]
        work_queues: [ { subject: "jobs.*", group: workers, max_wait: 10m } ]
    } }
    authorization { timeout: 45, tokens: [ ${tokenEntry(`account: WEB, revocable: true
        permissions { subscribe: [ "room.*", "answer.*", "online.*" ], publish: [ "room.*", "online.*", "echo" ] }`)} ] }`;
const RETRY_RULES = `{ subject: "order.*", history: 1000 }, { subject: "stock.*", versioned: true }`;
const ID_RETENTION_MS = 120_000;
const BACKEND = { user: "backend", pass: "s3cret" };

async function http(node, path, { headers, ...options } = {}) {
    const response = await fetch(`http://127.0.0.1:${node.websocketPort}/${path}`, {
        headers: { authorization: `Basic ${btoa("backend:s3cret")}`, ...headers },
        signal: AbortSignal.timeout(TIMEOUT_MS),
        ...options,
    });
    const text = await response.text();
    assert.ok(response.ok, `${path}: ${response.status} ${text}`);
    return { text, id: response.headers.get("nats-event-id"), isIgnored: response.headers.has("nats-ignored") };
}

const publish = (node, subject, body, headers) => http(node, `publish/${subject}`, { method: "POST", body, headers });

// Returns the payloads of the stored messages that <query> selects, and "gap" for each gap.
async function stored(node, query) {
    const { text } = await http(node, `subscribe?until=now&${query}`);
    const events = text
        .split("\n")
        .filter((line) => line.trim())
        .map((line) => JSON.parse(line));
    assert.equal(events.at(-1).event, "live");
    return events.filter(({ event }) => !event || event === "gap").map(({ event, data }) => event ?? data);
}

async function isAccepted(node, token) {
    const client = await logIn(node.port, { auth_token: token });
    client.destroy();
    return client.isIn;
}

// Like until(), but a failure shows how the last result of <read> differs from <expected>.
const becomes = (read, expected, what) => until(async () => assert.deepEqual(await read(), expected) ?? true, what);

// Each version needs a file of its own, because Node.js caches a module by its name.
const loadClient = (name, source) => import(writeFile(`natter-${name}.mjs`, source));

// Each server restarts on its own ports, with the configuration that it began with.
class Site {
    daemons = [];
    nodes = [];

    async start(t, version, moreRules) {
        for (let i = 0; i < 2; i++) {
            const ports = [await freePort(), await freePort()];
            const config = `listen: "127.0.0.1:${ports[0]}", http { listen: "127.0.0.1:${ports[1]}" }
                cluster { ${CLUSTER} }`;
            const daemon = new Process(version.daemon, { ports }).start(["-c", writeFile(`daemon-${i}.conf`, config)]);
            t.after(() => daemon.kill());
            this.daemons.push(await daemon.isUp());
        }
        const options = { program: version.node, killAfter: t };
        for (const name of ["n1", "n2", "n3"]) {
            const config = (node) => `${rules(moreRules)}
                server_name: ${name}
                lookupd: [ ${this.daemons.map(({ ports }) => `"127.0.0.1:${ports[0]}"`)} ]
                cluster { listen: "127.0.0.1:${node.routePort}", ${CLUSTER} }
                leafnodes { listen: "127.0.0.1:${node.leafPort}"
                            authorization { user: site, password: s3cret, account: WEB, timeout: 45 } }`;
            this.nodes.push(await startNode(config, "no_tls: true, http: true", options));
        }
        const urls = this.nodes.map(({ leafPort }) => `"nats-leaf://site:s3cret@127.0.0.1:${leafPort}"`);
        this.leaf = await startServer({ config: `leafnodes { remotes: [ { urls: [ ${urls} ] } ] }`, ...options });
        await this.isWhole();

        // Browsers reach the nodes through one address. They try again if its next node is down.
        let turn = 0;
        const proxy = net.createServer((near) => {
            const far = dial(this.nodes[turn++ % this.nodes.length].websocketPort);
            far.on("error", () => near.destroy());
            near.on("error", () => {}).on("close", () => far.destroy());
            near.pipe(far).pipe(near);
        });
        await once(proxy.listen(0, "127.0.0.1").unref(), "listening");
        this.url = `http://127.0.0.1:${proxy.address().port}`;
    }

    async isWhole() {
        for (const node of this.nodes) {
            await until(async () => (await node.fetch("readyz")).ok, "each node is ready");
            await becomes(async () => (await node.page("varz")).remotes, 2, "each node has its routes");
        }
        for (const { ports } of this.daemons) {
            const listed = async () => (await (await fetch(`http://127.0.0.1:${ports[1]}/nodes`)).json()).nodes;
            const names = async () => (await listed()).map(({ name }) => name).sort();
            await becomes(names, ["n1", "n2", "n3"], "each daemon lists all nodes");
        }
    }

    async replace(server, version) {
        const isDaemon = this.daemons.includes(server);

        await server.stop();
        server.program = isDaemon ? version.daemon : version.node;
        await (isDaemon ? server.start().isUp() : server.startAgain());
        await this.isWhole();
    }

    // Waits until a request from each node reaches a service at the leaf node, and its reply returns.
    async reachesLeaf() {
        const service = await joinRaw(this.leaf.port, {}, "SUB machine 1\r\n", {
            onOperation: ({ verb, message }) => verb === "MSG" && service.post(`PUB ${message.reply} 2\r\nok\r\n`),
        });
        for (const node of this.nodes) {
            const ask = async () => (await http(node, "request/machine?timeout_ms=2000", { method: "POST" })).text;
            await becomes(ask, "ok", "the leaf node answers");
        }
        return service;
    }
}

// Messages with an id or a version, whose repetitions each node must ignore.
class Retries {
    orders = [];
    stock = [];

    async add(nodes, step) {
        const node = nodes[step % nodes.length];
        const accept = async (...message) => assert.ok(!(await publish(node, ...message)).isIgnored, message[0]);

        this.orders.push({ subject: `order.${step}`, sentAt: performance.now() });
        await accept(`order.${step}`, "paid", { "idempotency-key": "payment" });

        this.stock.push(`stock ${step}`);
        await accept(`stock.${step}`, `stock ${step}`, { "nats-version": 5 });
        await accept(`stock.deleted${step}`, "sold out", { "nats-version": 4 });
        await accept(`stock.deleted${step}`, "", { "nats-version": 5 });
        await accept("stock.total", `total ${step}`, { "nats-version": 100 + step });
        this.total = `total ${step}`;
        for (const each of nodes) await this.areStored(each);
    }

    async areStored(node) {
        const values = async () => (await stored(node, "subject=stock.*")).sort();
        await becomes(values, [...this.stock, this.total].sort(), "the versioned values are whole");
        const last = this.orders.at(-1).subject;
        await until(async () => (await stored(node, `subject=${last}`)).length > 0, `${last} is stored`);
    }

    async areIgnored(node) {
        await this.areStored(node);
        for (const { subject, sentAt } of this.orders) {
            const { isIgnored } = await publish(node, subject, "paid", { "idempotency-key": "payment" });
            assert.ok(isIgnored || performance.now() - sentAt > ID_RETENTION_MS, `the id of ${subject} is known`);
        }
        for (const name of ["total", ...this.stock.keys().flatMap((step) => [step, `deleted${step}`])]) {
            const { isIgnored } = await publish(node, `stock.${name}`, "outdated", { "nats-version": 5 });
            assert.ok(isIgnored, `the version of stock.${name} is known`);
        }
    }
}

// Starts the servers of <first>, and then replaces them by those of each of <later>.
async function changeVersions(t, first, ...later) {
    const site = new Site();
    const retries = first === oldest ? null : new Retries(); // 1.0.0 has neither ids nor versions
    await site.start(t, first, retries ? RETRY_RULES : "");
    const { daemons, nodes, leaf } = site;
    const [history, prices, jobs, revoked] = [[], [], [], []];
    const positions = []; // an event id, and the number of messages up to it
    // A node of 1.1.0 refuses the tokens of the second in which its cluster has started.
    let spared;
    for (const node of nodes) await until(() => isAccepted(node, (spared = tokenOf("spared"))), "tokens are accepted");

    // This browser loaded natter.js from the first version, and stays open throughout.
    const { connect } = await loadClient(first === oldest ? "oldest" : "older", fs.readFileSync(first.client));
    const browser = connect({ url: site.url, token: tokenOf("browser") });
    const seen = [];
    t.after(() => browser.close());
    browser.subscribe("room.*", { ongap: () => seen.push("gap") }, ({ data }) => seen.push(data));

    async function addData(step) {
        const node = nodes[step % nodes.length];
        // Messages that enter at different nodes have an order only once the earlier one is replicated.
        const record = async (data) => {
            history.push(data);
            for (const each of nodes) await becomes(() => stored(each, "subject=room.*"), history, `${data} is stored`);
        };

        const { id } = await publish(node, "room.backend", `backend ${step}`);
        await record(`backend ${step}`);
        positions.push({ id, count: history.length });

        await until(() => browser.state === "live", "the browser is connected");
        await browser.publish("room.browser", `browser ${step}`);
        await record(`browser ${step}`);

        const machine = await site.reachesLeaf();
        await machine.ask(`PUB room.leaf ${`leaf ${step}`.length}\r\nleaf ${step}\r\n`);
        await record(`leaf ${step}`);
        machine.destroy();

        await publish(node, `price.${step}`, "replaced");
        await publish(node, `price.${step}`, `price ${step}`);
        prices.push(`price ${step}`);

        await retries?.add(nodes, step);

        await publish(node, "jobs.resize", `job ${step}`);
        jobs.push(`job ${step}`);

        revoked.push(tokenOf(`user${step}`));
        assert.ok(await isAccepted(node, revoked.at(-1)));
        await publish(node, `$SYS.REVOKE.user${step}`);
    }

    async function expectData() {
        for (const node of nodes) {
            await becomes(() => stored(node, "subject=room.*"), history, "the history is whole");
            const values = async () => (await stored(node, "subject=price.*")).sort();
            await becomes(values, prices.toSorted(), "the last values are whole");
            for (const { id, count } of positions) {
                const query = `subject=room.*&last_event_id=${encodeURIComponent(id)}`;
                assert.deepEqual(await stored(node, query), history.slice(count), `after the event ${id}`);
            }
            await retries?.areIgnored(node);
            for (const token of revoked) await becomes(() => isAccepted(node, token), false, "a revocation holds");
            assert.ok(await isAccepted(node, spared));
        }
        await becomes(() => seen, history, "the browser has each message once, and no gap");
    }

    // Takes the queued jobs, whose order can change with the owner of the queue.
    async function expectJobs() {
        const done = [];
        const worker = await joinRaw(nodes[0].port, BACKEND, "", {
            onOperation({ verb, message }) {
                if (!verb.endsWith("MSG")) return;
                done.push(message.payload);
                worker.post(`PUB ${message.reply} 0\r\n\r\n`);
            },
        });
        await worker.ask("SUB jobs.* workers 1\r\n");
        await becomes(() => done.toSorted(), jobs.splice(0).sort(), "each job runs once");
        await worker.ask("UNSUB 1\r\n");
        worker.destroy();
    }

    // A third change replaces the servers in the opposite order. A worker connects only at the end, so the first
    // job stays queued through every replacement.
    const servers = [...daemons, ...nodes, leaf];
    let step = 0;
    for (const [i, version] of later.entries()) {
        for (const server of i < 2 ? servers : servers.toReversed()) {
            await addData(step++);
            await site.replace(server, version);
            await expectData();
        }
    }
    await addData(step);
    await expectData();
    await expectJobs();
}

it("keeps history, last values, versions, message ids, revocations and jobs through an upgrade and back", (t) =>
    changeVersions(t, older, programs, older, programs));

it("brings the data of 1.0.0 to this version by way of 1.1.0", (t) => changeVersions(t, oldest, older, programs));

it("serves each function of the natter.js of 1.1.0", async (t) => {
    const site = new Site();
    await site.start(t, programs, `{ subject: "answer.*", history: 1000 }, { subject: "online.*", presence: true }`);
    const old = await loadClient("older", fs.readFileSync(older.client));
    const current = await loadClient("current", (await http(site.nodes[0], "natter.js")).text);
    const open = (library, login) => {
        const client = library.connect({ url: site.url, ...login });
        t.after(() => client.close());
        return client;
    };
    const ann = open(old, { token: tokenOf("ann") });

    let members, count;
    ann.presence("online.*", { as: "online.ann" }, (map) => (members = [...map.keys()].sort()));
    open(old, { token: tokenOf("bob") }).count("online.*", { as: "online.bob" }, (number) => (count = number));
    await becomes(() => [members, count], [["online.ann", "online.bob"], 2], "both users are online");

    for (const text of ["one", "two", "three"]) await ann.publish("room.7", text);
    await assert.rejects(ann.publish("price.tea", "0"), { status: 403 });
    for (const node of site.nodes)
        await becomes(() => stored(node, "subject=room.7"), ["one", "two", "three"], "stored");
    const page = await ann.history("room.7", { limit: 2 });
    const earlier = await ann.history("room.7", { before: page.before });
    assert.deepEqual(
        [earlier, page].map(({ messages }) => messages.map(({ data }) => data)),
        [["one"], ["two", "three"]],
    );

    let refusal;
    ann.subscribe("price.*", { onrefused: (error) => (refusal = error) }, () => {});
    await until(() => refusal, "a forbidden subscription is refused");

    const service = await joinRaw(site.nodes[0].port, BACKEND, "SUB echo 1\r\n", {
        onOperation: ({ verb, message }) => verb.endsWith("MSG") && service.post(`PUB ${message.reply} 2\r\nok\r\n`),
    });
    t.after(() => service.destroy());
    await becomes(() => ann.request("echo", ""), "ok", "a request gets its reply");

    for (const [subject, writer, reader] of [
        ["answer.new", current, old],
        ["answer.old", old, current],
    ]) {
        let answer;
        reader.watchAnswer(open(reader, { token: tokenOf("ann") }), subject, (text, state) => (answer = [text, state]));
        const backend = open(writer, BACKEND);
        await writer.streamAnswer(
            backend,
            subject,
            (async function* () {
                yield "Hel";
                await becomes(() => answer, ["Hel", "writing"], `the first part of ${subject} arrives`);
                yield "lo";
            })(),
        );
        await becomes(() => answer, ["Hello", "done"], `${subject} is complete`);
    }
});
