"use strict";
// The lookup daemon's HTTP API, called with curl as in the documentation.

const { describe, it } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const net = require("node:net");
const path = require("node:path");
const nats = require("nats");
const {
    OPERATOR,
    TIMEOUT_MS,
    assertInTime,
    programs,
    run,
    spawnChild,
    until,
    withCluster,
} = require("../../support/harness");

const POST = ["-X", "POST", "-u", OPERATOR];

async function curl(url, ...args) {
    const { status, stdout, stderr } = await run("curl", [
        "-s",
        "-S",
        "-m",
        "45",
        "-w",
        "\n%{http_code} %{content_type}",
        ...args,
        url,
    ]);
    assert.equal(status, 0, stderr);
    const at = stdout.lastIndexOf("\n");
    const [, code, type] = /^(\d+) (.*)$/.exec(stdout.slice(at + 1));
    return { code: Number(code), type, body: stdout.slice(0, at) };
}

// Sends <text> and returns everything that the daemon sends until it closes the connection.
function sendRaw(port, text) {
    return new Promise((resolve, reject) => {
        const socket = net.connect(port, "127.0.0.1", () => socket.write(text));
        let received = "";
        socket.setTimeout(TIMEOUT_MS, () => {
            socket.destroy();
            reject(new Error(`still open after "${received}"`));
        });
        socket.on("data", (data) => {
            received += data;
        });
        socket.once("error", () => resolve(received));
        socket.once("close", () => resolve(received));
    });
}

describe("the HTTP API", () => {
    it(
        "answers requests for every path",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon();
            const [a] = [await cluster.node({ name: "a", zone: "east" }), await cluster.node({ name: "b" })];
            await cluster.isMeshed();
            const client = await nats.connect({ servers: a.url });
            client.subscribe("orders.*", { callback: () => {} });
            client.subscribe("orders.eu", { callback: () => {}, queue: "clerks" });
            client.subscribe("orders.eu", { callback: () => {}, queue: "clerks" });
            client.subscribe("$SRV.PING.adder.42", { callback: () => {} });
            await client.flush();
            const ask = async (path, ...args) => curl(daemon.url + path, ...args);
            const json = async (path, ...args) => {
                const { code, type, body } = await ask(path, ...args);
                assert.equal(code, 200, body);
                assert.match(type, /^application\/json/);
                return JSON.parse(body);
            };
            await until(async () => (await ask("/services/adder")).code === 200);
            await until(async () => (await daemon.nodes()).some(({ load }) => load?.connections === 1));

            assert.deepEqual(await ask("/ping"), { code: 200, type: "text/plain", body: "OK" });
            for (const path of ["/healthz", "/livez"]) assert.deepEqual(await json(path), { status: "ok" });
            await until(async () => (await ask("/readyz")).code === 200);
            const info = await json("/info");
            assert.deepEqual([info.route_port, info.http_port], [daemon.routePort, daemon.httpPort]);

            const { nodes, total } = await json("/nodes");
            assert.equal(total, 2);
            const nodeA = nodes.find(({ name }) => name === "a");
            assert.deepEqual([nodeA.zone, nodeA.cluster, nodeA.state, nodeA.kind], ["east", "shop", "up", "natter"]);
            assert.ok(nodeA.load.connections >= 1 && nodeA.load.mem > 0 && nodeA.subjects === 3, JSON.stringify(nodeA));
            assert.deepEqual(
                (await json("/nodes?zone=east")).nodes.map(({ name }) => name),
                ["a"],
            );
            assert.equal((await json("/nodes?limit=1&offset=1")).nodes.length, 1);
            assert.equal((await json(`/nodes/${nodeA.id}`)).name, "a");

            const found = await json("/lookup?subject=orders.eu");
            assert.deepEqual(
                found.nodes.map(({ name }) => name),
                ["a"],
            );
            assert.deepEqual(
                found.nodes[0].interest.sort((x, y) => (x.subject < y.subject ? -1 : 1)),
                [
                    { subject: "orders.*", plain: true, queues: [] },
                    { subject: "orders.eu", plain: false, queues: [{ name: "clerks", members: 2 }] },
                ],
            );
            assert.deepEqual((await json("/lookup?subject=*.eu")).nodes.length, 1);
            assert.deepEqual(
                (await json("/subjects?prefix=orders")).subjects.map(({ subject }) => subject),
                ["orders.*", "orders.eu"],
            );
            assert.deepEqual(
                (await json("/services")).services.map(({ name, instances }) => [name, instances]),
                [["adder", 1]],
            );
            assert.deepEqual(
                (await json("/services/adder")).instances.map(({ id, node }) => [id, node.name]),
                [["42", "a"]],
            );
            assert.equal((await json("/connect?n=1")).urls.length, 1);
            const metrics = await ask("/metrics");
            assert.match(metrics.type, /^text\/plain; version=0.0.4/);
            assert.match(metrics.body, /^natter_lookupd_nodes\{cluster="shop",state="up"\} 2$/m);
            assert.equal((await curl(`${daemon.url}/nodes`, "-I")).code, 200);

            assert.equal((await json("/nodes/a/drain", ...POST)).state, "draining");
            assert.deepEqual(
                (await json("/connect")).nodes.map(({ name }) => name),
                ["b"],
            );
            await json("/nodes/a/undrain", ...POST);
            await until(async () => (await json("/nodes/a")).state === "up", "the node is no longer draining");
            assert.equal((await json("/nodes/b/tombstone", ...POST)).state, "tombstoned");
            assert.deepEqual(
                (await json("/connect")).nodes.map(({ name }) => name),
                ["a"],
            );
            await client.close();
            await until(async () => (await ask("/services/adder")).code === 404);
        }),
    );

    it(
        "answers a wrong request with its status and error code",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon();
            const isRefused = async (path, code, message, ...args) => {
                const answer = await curl(daemon.url + path, ...args);
                assert.deepEqual([answer.code, JSON.parse(answer.body).message], [code, message], path);
            };
            await isRefused("/nowhere", 404, "NOT_FOUND");
            await isRefused("/lookup", 400, "MISSING_ARG_SUBJECT");
            await isRefused("/lookup?subject=a..b", 400, "INVALID_ARG_SUBJECT");
            await isRefused("/lookup?subject=nobody.wants.it", 404, "SUBJECT_NOT_FOUND");
            await isRefused("/nodes?limit=x", 400, "INVALID_ARG_LIMIT");
            await isRefused("/nodes?limit=1001", 400, "INVALID_ARG_LIMIT");
            await isRefused("/nodes/nobody", 404, "NODE_NOT_FOUND");
            await isRefused("/nodes/nobody/drain", 404, "NODE_NOT_FOUND", ...POST);
            await isRefused("/services/nobody", 503, "NOT_KNOWN_YET");
            await isRefused("/connect", 503, "NO_NODES");
            await isRefused("/nodes", 405, "METHOD_NOT_ALLOWED", "-X", "DELETE");
            await isRefused("/nodes/x/drain", 405, "METHOD_NOT_ALLOWED");
            const { stdout } = await run("curl", ["-s", "-i", "-X", "PUT", `${daemon.url}/ping`]);
            assert.match(stdout, /^Allow: GET/im);
        }),
    );

    it(
        "limits slow, large and malformed requests",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon();
            const slow = net.connect(daemon.httpPort, "127.0.0.1", () =>
                slow.write("POST /nodes/x/drain HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\n1"),
            );
            slow.on("error", () => {});
            assert.match(
                await sendRaw(daemon.httpPort, `GET / HTTP/1.1\r\nX: ${"y".repeat(40_000)}\r\n\r\n`),
                /^HTTP\/1.1 431 /,
            );
            assert.match(
                await sendRaw(daemon.httpPort, "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 99999999\r\n\r\n"),
                /^HTTP\/1.1 413 /,
            );
            assert.match(await sendRaw(daemon.httpPort, "nonsense\r\n\r\n"), /^HTTP\/1.1 400 /);
            assert.match(
                await sendRaw(
                    daemon.httpPort,
                    "GET / HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
                ),
                /^HTTP\/1.1 400 /,
            );
            assert.equal((await daemon.get("/ping")).body, "OK");
            const received = await new Promise((resolve) => {
                let text = "";
                slow.on("data", (data) => {
                    text += data;
                });
                slow.on("close", () => resolve(text));
            });
            assert.match(received, /^HTTP\/1.1 408 /);
        }),
    );
});

// Collects the server-sent events of <daemon>. <has> finds one, and <lastId> is the last id received.
function events(daemon, headers = {}, query = "") {
    const stream = { all: [], abort: new AbortController() };
    stream.closed = (async () => {
        const response = await fetch(`${daemon.url}/events${query}`, { headers, signal: stream.abort.signal });
        assert.match(response.headers.get("content-type"), /^text\/event-stream/);
        let text = "";
        for await (const chunk of response.body.pipeThrough(new TextDecoderStream())) {
            text += chunk;
            for (let at; (at = text.indexOf("\n\n")) >= 0; text = text.slice(at + 2)) {
                const lines = text
                    .slice(0, at)
                    .split("\n")
                    .map((line) => line.split(/: (.*)/s));
                const field = (name) => lines.find(([key]) => key === name)?.[1];
                stream.lastId = field("id") ?? stream.lastId;
                if (field("event"))
                    stream.all.push({ id: field("id"), event: field("event"), data: JSON.parse(field("data")) });
            }
        }
    })().catch(() => {});
    stream.has = (event, matches = () => true) => stream.all.find((each) => each.event === event && matches(each.data));
    return stream;
}

describe("the event stream", () => {
    it(
        "reports nodes, subjects and services, and continues after Last-Event-ID",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon();
            const stream = events(daemon);
            await until(() => stream.lastId, "the stream is open");
            const node = await cluster.node({ name: "a" });
            await until(() => stream.has("node.joined", (data) => data.node.name === "a"));
            const client = await nats.connect({ servers: node.url });
            client.subscribe("orders.*", { callback: () => {} });
            await until(() => stream.has("subject.added", (data) => data.subject === "orders.*"));
            const seen = stream.all.at(-1).id;
            stream.abort.abort();
            await stream.closed;
            client.subscribe("$SRV.PING.adder.7", { callback: () => {} });
            await until(async () => (await daemon.get("/services/adder")).status === 200);
            await client.close();
            await node.stop();
            const again = events(daemon, { "Last-Event-ID": seen });
            await until(() => again.has("node.left", (data) => data.reason === "left"));
            assert.ok(again.has("service.added", (data) => data.service === "adder" && data.id === "7"));
            assert.ok(
                again.has("service.removed") && again.has("subject.removed", (data) => data.subject === "orders.*"),
            );
            assert.ok(!again.has("node.joined") && !again.has("reset"));
            const numbers = again.all.map(({ id }) => Number(id.split("-")[1]));
            assert.deepEqual(
                numbers,
                numbers.map((_, i) => Number(seen.split("-")[1]) + 1 + i),
            );
            again.abort.abort();
        }),
    );

    it(
        "ends with a reload, which may remove its user",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon();
            const stream = events(daemon);
            let hasEnded = false;
            stream.closed.then(() => {
                hasEnded = true;
            });
            await until(() => stream.lastId, "the stream is open");
            daemon.signal("SIGHUP");
            await until(() => hasEnded, "the stream has ended");
        }),
    );

    it(
        "continues even if the connection closed before the first event",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon();
            const stream = events(daemon);
            await until(() => stream.lastId);
            assert.equal(stream.all.length, 0);
            stream.abort.abort();
            await stream.closed;
            await cluster.node({ name: "a" });
            await until(async () => (await daemon.nodes()).length === 1);
            const again = events(daemon, { "Last-Event-ID": stream.lastId });
            await until(() => again.has("node.joined", (data) => data.node.name === "a"));
            assert.ok(!again.has("reset"));
            again.abort.abort();
        }),
    );

    it(
        "starts with a reset event after the daemon restarted",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon();
            await cluster.node();
            const stream = events(daemon);
            await until(() => stream.lastId, "the stream is open");
            await until(async () => (await daemon.nodes()).length === 1);
            await cluster.node();
            const { id } = await until(() => stream.has("node.joined"));
            await daemon.kill();
            await stream.closed;
            await daemon.start();
            await daemon.isUp();
            const again = events(daemon, { "Last-Event-ID": id });
            await until(() => again.has("reset"));
            await until(async () => (await daemon.nodes()).length === 2);
            again.abort.abort();
        }),
    );
});

describe("a microservice", () => {
    it(
        "is listed when it starts, and removed within a second after it was killed",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon();
            const node = await cluster.node();
            await until(async () => (await daemon.nodes()).length === 1);
            const service = spawnChild(
                process.execPath,
                [path.join(__dirname, "../../support/js/service.js"), node.url],
                { stdio: "ignore" },
            );
            const found = await until(async () =>
                (await daemon.json("/services")).services.find(({ name }) => name === "adder"),
            );
            assert.equal(found.instances, 1);
            const [instance] = (await daemon.json("/services/adder")).instances;
            assert.equal(instance.node.name, node.name);
            const start = Date.now();
            service.kill("SIGKILL");
            await until(async () => (await daemon.get("/services/adder")).status === 404);
            assertInTime(Date.now() - start, 1000);
        }),
    );
});

describe("accounts", () => {
    it(
        "have separate subjects and services, shown on request",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon();
            const accounts = `accounts {
            SHOP { users = [ { user: shop, password: secret } ] }
            MILL { users = [ { user: mill, password: secret } ] } }`;
            const config = path.join(daemon.folder, "accounts.conf");
            fs.writeFileSync(config, accounts);
            const node = await cluster.node({ name: "a", args: ["-c", config] });
            const stock = await cluster.natsServer({ name: "stock", lines: accounts });
            await until(async () => (await daemon.nodes()).length === 2);
            const [global, all] = [events(daemon), events(daemon, {}, "?account=*")];
            await until(() => global.lastId && all.lastId, "both streams are open");

            const shop = await nats.connect({ servers: node.url, user: "shop", pass: "secret" });
            const mill = await nats.connect({ servers: stock.url, user: "mill", pass: "secret" });
            (await shop.services.add({ name: "adder", version: "1.0.0" })).addEndpoint("sum", () => {});
            mill.subscribe("orders.*", { callback: () => {} });
            await until(() => all.has("service.added", (data) => data.account === "SHOP" && data.service === "adder"));
            await until(() =>
                all.has("subject.added", (data) => data.account === "MILL" && data.subject === "orders.*"),
            );
            assert.deepEqual(global.all, []);

            const natter = async (...words) => {
                const { status, stdout } = await run(programs.natter, [...words, "--json", "--lookupd", daemon.url]);
                return status === 0 ? JSON.parse(stdout) : status;
            };
            assert.deepEqual(
                (await natter("accounts")).accounts.map(({ name, nodes }) => [name, nodes]),
                [
                    ["MILL", 1],
                    ["SHOP", 1],
                ],
            );
            assert.deepEqual(
                (await natter("subjects", "--account", "MILL")).subjects.map(({ subject }) => subject),
                ["orders.*"],
            );
            assert.deepEqual(
                (await natter("lookup", "orders.eu", "--account", "MILL")).nodes.map(({ name }) => name),
                ["stock"],
            );
            assert.equal(
                (await natter("service", "list", "adder", "--health", "--account", "SHOP")).instances[0].node.name,
                "a",
            );
            for (const elsewhere of [[], ["--account", "SHOP"], ["--account", "NONE"]])
                assert.equal(await natter("lookup", "orders.eu", ...elsewhere), 6);
            assert.equal(await natter("service", "list", "adder", "--health"), 6);

            await shop.close();
            await until(() => all.has("service.removed", (data) => data.account === "SHOP"));
            await mill.close();
            for (const stream of [global, all]) stream.abort.abort();
        }),
    );

    it(
        "continues for drain_timeout after SIGTERM, while it is not ready",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon({ lines: 'drain_timeout: "3s"' });
            await cluster.node();
            await until(async () => (await curl(`${daemon.url}/readyz`)).code === 200);
            daemon.signal("SIGTERM");
            await until(async () => (await curl(`${daemon.url}/readyz`)).code === 503);
            assert.equal((await daemon.nodes()).length, 1);
            assert.equal(await daemon.ended, 0);
            await daemon.stop();
        }),
    );

    it(
        "reloads a changed configuration by itself, and reports an invalid one",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon({ lines: "reload_on_change: true" });
            const valid = fs.readFileSync(daemon.config, "utf8");
            const reloadsRefused = async () =>
                /^natter_lookupd_reload_refused (\d)$/m.exec((await daemon.get("/metrics")).body)[1];
            fs.writeFileSync(daemon.config, `${valid}\nmax_nodes: none\n`);
            await until(async () => (await reloadsRefused()) === "1");
            fs.writeFileSync(daemon.config, `${valid}\nmax_nodes: 7\n`);
            await until(() => daemon.log.includes("option=max_nodes"));
            await until(async () => (await reloadsRefused()) === "0");
        }),
    );
});
