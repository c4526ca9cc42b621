"use strict";
// The port for MQTT clients in operation, and MQTT over WebSocket. Other tests have the packets.

const { describe, it } = require("node:test");
const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const tls = require("node:tls");
const nats = require("nats");
const WebSocket = require("ws");
const { file, programs, run, tlsBlock, until, withCluster } = require("../../support/harness");
const mqtt = require("../../support/js/mqtt.js");

const TLS = tlsBlock(); // making the keys blocks this process, so do it before any test waits
const CA = `ca_file: "${file("ca.pem")}"`;
const TRUST = { servername: "localhost", ca: fs.readFileSync(file("ca.pem")) };
const CERTIFIED = { ...TRUST, cert: fs.readFileSync(file("client.pem")), key: fs.readFileSync(file("client.key")) };
const PATIENT = "authorization { timeout: 45 }";
const NOT_AUTHORIZED = 5;

// Starts a node with <options>, <block> in its "mqtt" block, and <websocket> in that block.
async function mqttNode(cluster, options = "", block = "", websocket = "no_tls: true") {
    const config = ({ mqttPort, websocketPort, httpPort }, text = options, inBlock = block) =>
        `http: "127.0.0.1:${httpPort}"\n${text}\n` +
        `mqtt { listen: "127.0.0.1:${mqttPort}"\n${inBlock.includes("authorization") ? "" : PATIENT}\n${inBlock} }\n` +
        `websocket { listen: "127.0.0.1:${websocketPort}", mqtt: true, handshake_timeout: "45s"\n${websocket} }\n`;
    const node = await cluster.node({ config });
    return node.isServing();
}

// Returns a client that has sent no packet yet. <options> are those of the package ws.
async function openWebSocket(node, { scheme = "ws", at = "/mqtt", protocols = ["mqtt"], ...options } = {}) {
    const websocket = new WebSocket(`${scheme}://127.0.0.1:${node.websocketPort}${at}`, protocols, options);
    const stream = Object.assign(WebSocket.createWebSocketStream(websocket), { setNoDelay: () => stream });
    const client = Object.assign(new mqtt.Client(stream), { websocket });
    stream.on("end", () => stream.destroy());
    await once(websocket, "open");
    return client;
}

const openTls = (node, options) => new mqtt.Client(tls.connect({ port: node.mqttPort, host: "127.0.0.1", ...options }));
const codeOf = async (client, options) => (await (await client).login(options)).code;
const devices = async (node, query = "") =>
    (await node.page(`connz?${query}`)).connections.filter(({ type }) => type === "mqtt");
// Also fails if the node has sent anything else before the answer.
const isServed = async (client) => assert.deepEqual(await client.sync(), []);

describe("the MQTT port", { concurrency: 3 }, () => {
    it(
        "appears in /connz, /varz and events",
        withCluster(async (cluster, t) => {
            const node = await mqttNode(cluster, "accounts { $SYS { users: [{ user: admin, password: a }] } }");
            const admin = await nats.connect({
                servers: node.url,
                user: "admin",
                pass: "a",
                name: "lamp",
                reconnect: false,
            });
            t.after(() => admin.close());
            const left = [];
            admin.subscribe("$SYS.ACCOUNT.*.DISCONNECT", {
                callback: (_, event) => left.push(JSON.parse(Buffer.from(event.data)).client),
            });
            await admin.flush();
            const lamp = await mqtt.connect(node.mqttPort, { id: "lamp" });
            await mqtt.connect(node.mqttPort, { id: "door" });
            assert.deepEqual(
                (await node.page("connz?mqtt_client=lamp")).connections.map((c) => [c.type, c.mqtt_client]),
                [["mqtt", "lamp"]],
            );
            assert.deepEqual((await node.page("varz")).mqtt, { host: "127.0.0.1", port: node.mqttPort });
            const report = await run(programs.natter, [
                "server",
                "report",
                "connections",
                "--http",
                `127.0.0.1:${node.httpPort}`,
            ]);
            assert.match(report.stdout, / door .* mqtt$/m);
            lamp.close();
            await until(() => left.some((c) => c.client_type === "mqtt" && c.client_id === "lamp"));
        }),
    );

    it(
        "has a login of its own, which a reload can change",
        withCluster(async (cluster) => {
            const global = "authorization { token: global, timeout: 45 }";
            const node = await mqttNode(cluster, global, "authorization { user: u, password: p }");
            const code = (user, password) => codeOf(mqtt.open(node.mqttPort), { user, password });
            assert.deepEqual([await code("u", "global"), await code()], [NOT_AUTHORIZED, NOT_AUTHORIZED]);
            await assert.rejects(nats.connect({ servers: node.url, user: "u", pass: "p" }), /authorization/i);
            const device = await mqtt.connect(node.mqttPort, { user: "u", password: "p" });
            await node.reloadAndWait(`${global}, max_payload: 1000`, "authorization { user: u, password: p }");
            await isServed(device);
            await node.reloadAndWait(global, "authorization { token: t }");
            await device.closed();
            assert.deepEqual([await code("any", "t"), await code("any", "global")], [0, NOT_AUTHORIZED]);
            assert.equal(await codeOf(openWebSocket(node), { user: "any", password: "t" }), 0);
            await node.reloadAndWait(global, "");
            assert.deepEqual([await code("any", "t"), await code("any", "global")], [NOT_AUTHORIZED, 0]);
        }),
    );

    it(
        "requires its own login on a node that is otherwise open",
        withCluster(async (cluster) => {
            const node = await mqttNode(cluster, "", "authorization { token: t, timeout: 45 }");
            assert.equal(await codeOf(mqtt.open(node.mqttPort)), NOT_AUTHORIZED);
            assert.equal(await codeOf(openWebSocket(node)), NOT_AUTHORIZED);
            assert.equal(await codeOf(mqtt.open(node.mqttPort), { user: "any", password: "t" }), 0);
        }),
    );

    it(
        "has its own no_auth_user and connection types",
        withCluster(async (cluster) => {
            const node = await mqttNode(
                cluster,
                `authorization { timeout: 45, users: [{ user: guest, password: g },
            { user: tcp, password: p, allowed_connection_types: [MQTT, WEBSOCKET] },
            { user: web, password: p, allowed_connection_types: [MQTT_WS] }] }`,
                "no_auth_user: guest",
            );
            await mqtt.connect(node.mqttPort);
            assert.deepEqual(
                (await devices(node, "auth=1")).map((c) => c.authorized_user),
                ["guest"],
            );
            await assert.rejects(nats.connect({ servers: node.url }), /authorization/i);
            for (const [user, expected] of [
                ["tcp", [0, NOT_AUTHORIZED]],
                ["web", [NOT_AUTHORIZED, 0]],
            ]) {
                const login = { user, password: "p" };
                assert.deepEqual(
                    [await codeOf(mqtt.open(node.mqttPort), login), await codeOf(openWebSocket(node), login)],
                    expected,
                );
            }
        }),
    );

    it(
        "begins with TLS, also behind a PROXY header, and admits plain clients only with allow_non_tls",
        withCluster(async (cluster) => {
            const node = await mqttNode(cluster, "proxy_protocol: true", TLS);
            await assert.rejects(mqtt.connect(node.mqttPort), /closed/);
            const below = await mqtt.open(node.mqttPort);
            await below.write("PROXY TCP4 192.0.2.1 127.0.0.1 40000 8883\r\n");
            const device = openTls(node, { socket: below.socket, ...TRUST });
            assert.equal(await codeOf(device), 0);
            assert.deepEqual(
                (await devices(node)).map((c) => [c.ip, Boolean(c.tls_version)]),
                [["192.0.2.1", true]],
            );
            assert.ok((await node.page("varz")).mqtt.tls_cert_not_after);
            await isServed(device);

            const lenient = await mqttNode(cluster, "allow_non_tls: true", TLS);
            await isServed(await mqtt.connect(lenient.mqttPort));
            assert.equal(await codeOf(openTls(lenient, TRUST)), 0);
        }),
    );

    it(
        "names users by their certificates, and leaves other ports their passwords",
        withCluster(async (cluster) => {
            const users = `no_auth_user: app, authorization { timeout: 45, users: [{ user: app, password: p },
            { user: client, allowed_connection_types: [MQTT, MQTT_WS] }] }`;
            const block = tlsBlock(`${CA}, verify_and_map: true`);
            const node = await mqttNode(
                cluster,
                `${users}, allow_non_tls: true`,
                block,
                tlsBlock(`${CA}, verify: true`),
            );
            assert.doesNotMatch(node.log, /has no password/);
            const both = [openTls(node, CERTIFIED), await openWebSocket(node, { scheme: "wss", ...CERTIFIED })];
            for (const device of both) assert.equal(await codeOf(device), 0);
            assert.deepEqual(
                (await devices(node, "auth=1")).map((c) => c.authorized_user),
                ["client", "client"],
            );
            for (const user of [undefined, "client"])
                assert.equal(await codeOf(mqtt.open(node.mqttPort), { user }), NOT_AUTHORIZED);
            await (await nats.connect({ servers: node.url, user: "app", pass: "p" })).close();
            await assert.rejects(nats.connect({ servers: node.url, user: "client" }), /authorization/i);
            await node.reloadAndWait(users, block);
            for (const device of both) await isServed(device);
        }),
    );

    for (const [how, signal] of [
        ["lame duck mode", "SIGUSR2"],
        ["a drain", "SIGTERM"],
    ]) {
        it(
            `closes its clients without a word in ${how}`,
            withCluster(async (cluster) => {
                const node = await mqttNode(
                    cluster,
                    'drain_timeout: "2s", lame_duck_grace_period: "100ms", lame_duck_duration: "30s"',
                );
                const clients = [await mqtt.connect(node.mqttPort), await openWebSocket(node)];
                await clients[1].login();
                node.signal(signal);
                for (const client of clients) assert.equal(await client.closed(), "");
                assert.equal(await node.ended, 0);
                await node.stop();
            }),
        );
    }
});

describe("MQTT over WebSocket", { concurrency: 3 }, () => {
    it(
        "is chosen by the path or the sub-protocol, and is not compressed",
        withCluster(async (cluster) => {
            const node = await mqttNode(
                cluster,
                "max_connections: 4",
                "",
                "no_tls: true, compression: true, http: true",
            );
            for (const [at, ...protocols] of [
                ["/mqtt", "mqtt"],
                ["/bus/mqtt?a=b"],
                ["/", "mqtt"],
                ["/mqtt", "mqttv3.1"],
            ]) {
                const device = await openWebSocket(node, { at, protocols });
                assert.deepEqual([device.websocket.protocol, device.websocket.extensions], [protocols[0] ?? "", ""]);
                assert.equal(await codeOf(device), 0);
            }
            assert.deepEqual(
                (await node.page("connz?state=all")).connections.map((c) => c.type).filter((type) => type !== "nats"),
                Array(4).fill("mqtt"),
            );
            await assert.rejects(openWebSocket(node));
        }),
    );

    it(
        "reads packets with any frame boundaries",
        withCluster(async (cluster, t) => {
            const node = await mqttNode(cluster);
            const app = await nats.connect({ servers: node.url, reconnect: false });
            t.after(() => app.close());
            const heard = [];
            app.subscribe("a.b", { callback: (_, message) => heard.push(String(Buffer.from(message.data))) });
            await app.flush();
            const device = await openWebSocket(node);
            for (const byte of mqtt.encode.connect() + mqtt.encode.publish("a/b", "hi")) await device.write(byte);
            assert.equal((await device.next()).code, 0);
            await until(() => heard[0] === "hi");
        }),
    );

    for (const [scheme, block] of [
        ["ws", "no_tls: true"],
        ["wss", TLS],
    ]) {
        it(
            `sends each packet in its own frame, as Paho C needs, also when the socket is full (${scheme})`,
            withCluster(async (cluster) => {
                const node = await mqttNode(cluster, 'write_deadline: "45s"', "", block);
                const device = await openWebSocket(node, { scheme, ...TRUST });
                await device.login();
                await device.subscribe(["a"]);
                const frames = [];
                device.websocket.removeAllListeners("message").on("message", (frame) => {
                    if (frames.push(frame.toString("latin1")) % 50 === 0) device.websocket.ping();
                });
                const sizeOf = (i) => (i % 500 === 499 ? 100000 : i % 50 === 49 ? i * 5 : i % 3000);
                const packets = Array.from({ length: 6000 }, (_, i) =>
                    mqtt.encode.publish("a", String(i).padEnd(sizeOf(i))),
                );
                const publisher = await mqtt.connect(node.mqttPort);
                device.websocket.pause();
                const sent = packets.join("");
                publisher.write(sent);
                await until(
                    async () => (await devices(node)).some((c) => c.pending_bytes > 500000),
                    "the socket is full",
                );
                device.websocket.resume();
                await until(() => frames.reduce((sum, frame) => sum + frame.length, 0) >= sent.length);
                assert.equal(
                    frames.findIndex((frame, i) => frame !== packets[i]),
                    -1,
                );
            }),
        );
    }

    it(
        "obeys the rule for origins, and takes a token from a cookie",
        withCluster(async (cluster) => {
            const node = await mqttNode(
                cluster,
                "authorization { token: t }",
                "",
                'no_tls: true, token_cookie: id, allowed_origins: ["http://shop.example"]',
            );
            await assert.rejects(openWebSocket(node, { origin: "http://other.example" }), /403/);
            assert.equal(
                await codeOf(openWebSocket(node, { origin: "http://shop.example", headers: { Cookie: "id=t" } })),
                0,
            );
        }),
    );

    it(
        "needs the MQTT port",
        withCluster(async (cluster) => {
            const node = await cluster.node({ hasWebsocket: true });
            await assert.rejects(openWebSocket(node), /404/);
        }),
    );
});
