"use strict";
// The port for WebSocket clients, such as browsers.

const { describe, it, before, after } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const net = require("node:net");
const path = require("node:path");
const tls = require("node:tls");
const WebSocket = require("ws");
const {
    TIMEOUT_MS,
    connectLine,
    isReference,
    makeKeys,
    newFolder,
    startServer,
    tcpResponse,
    until,
    webSocketConversation,
} = require("../../support/harness");

const folder = newFolder();
const file = (name) => path.join(folder, name);

// These use the global WebSocket, as in a browser.
const clients = { wsconnect: require("@nats-io/nats-core").wsconnect, "nats.ws": require("nats.ws").connect };
const overTcp = require("@nats-io/transport-node").connect;

before(async () => {
    await makeKeys(folder);
    tls.setDefaultCACertificates([fs.readFileSync(file("ca.pem"))]);
});

// Starts a node with <more> in its "websocket" block. server.websocketPort is the port of that block.
const websocketNode = (more, others = "") =>
    startServer({
        config: ({ websocketPort }) => `websocket { listen: "127.0.0.1:${websocketPort}"\n ${more} }\n${others}`,
    });

async function next(messages) {
    return new TextDecoder().decode((await messages.next()).value.data);
}

for (const [name, connect] of Object.entries(clients)) {
    for (const scheme of ["ws", "wss"]) {
        describe(`${name} over ${scheme}`, () => {
            let server;
            const open = () => connect({ servers: `${scheme}://127.0.0.1:${server.websocketPort}`, reconnect: false });

            before(async () => {
                server = await websocketNode(
                    scheme === "ws"
                        ? "no_tls: true"
                        : `tls { cert_file: "${file("server.pem")}", key_file: "${file("server.key")}" }`,
                );
            });
            after(() => server.stop());

            it("receives messages of any size", async () => {
                const nc = await open();
                const messages = nc.subscribe("sizes")[Symbol.asyncIterator]();
                for (const size of [0, 1, 125, 126, 65_535, 65_536, 1024 * 1024]) {
                    nc.publish("sizes", new Uint8Array(size).fill(size % 251));
                    const { data } = (await messages.next()).value;
                    assert.equal(data.length, size);
                    assert.ok(data.every((byte) => byte === size % 251));
                }
                await nc.close();
            });

            it("exchanges many messages with TCP clients, both ways", async () => {
                const count = 20_000;
                const [here, there] = [await open(), await overTcp({ servers: server.address })];
                const question = there.subscribe("question")[Symbol.asyncIterator]();
                const answers = here.subscribe("answer")[Symbol.asyncIterator]();
                await Promise.all([here.flush(), there.flush()]);
                for (let i = 0; i < count; i++) here.publish("question", String(i));
                for (let i = 0; i < count; i++) assert.equal(await next(question), String(i));
                for (let i = 0; i < count; i++) there.publish("answer", String(i));
                for (let i = 0; i < count; i++) assert.equal(await next(answers), String(i));
                await Promise.all([here.close(), there.close()]);
            });

            it("gets an INFO that describes the WebSocket port only", async () => {
                const nc = await open();
                if (!isReference) {
                    // nats-server 2.9 announces the TCP port
                    assert.equal(nc.info.port, server.websocketPort);
                    assert.equal(nc.info.tls_required ?? false, scheme === "wss");
                }
                for (const url of nc.info.connect_urls ?? []) assert.ok(url.endsWith(`:${server.websocketPort}`), url);
                await nc.close();
            });
        });
    }
}

const conversation = (port, begin, options) =>
    webSocketConversation(new WebSocket(`ws://127.0.0.1:${port}`, options), begin);

describe("the WebSocket port", () => {
    const send = (text) => (socket) => socket.send(text);

    it("closes with a reason", async () => {
        const server = await websocketNode("no_tls: true", "authorization { user: a, password: b }");
        const wrong = await conversation(server.websocketPort, send('CONNECT {"user":"a","pass":"c"}\r\n'));
        assert.deepEqual(wrong.messages.slice(1), ["-ERR 'Authorization Violation'\r\n"]);
        assert.deepEqual([wrong.code, wrong.reason], [1008, "Authentication Failure"]);
        const nonsense = await conversation(server.websocketPort, send("NONSENSE\r\n"));
        assert.ok([1002, 1008].includes(nonsense.code), String(nonsense.code));
        const leaves = await conversation(server.websocketPort, (socket) => socket.close(1000, "enough"));
        assert.deepEqual([leaves.code, leaves.reason], [1000, "enough"]);
        const stopped = conversation(server.websocketPort, (socket) => {
            socket.send(connectLine({ user: "a", pass: "b", verbose: true }));
            socket.once("message", () => server.stop());
        });
        assert.ok([1001, 1006].includes((await stopped).code));
        await server.ended;
    });

    it("answers everything that came before a close", async () => {
        const server = await websocketNode("no_tls: true");
        const count = 8;
        const payload = "x".repeat(1_000_000);
        const { messages, code } = await conversation(server.websocketPort, (socket) => {
            socket.send(`${connectLine()}SUB a 1\r\n`);
            for (let i = 0; i < count; i++) socket.send(`PUB a ${payload.length}\r\n${payload}\r\n`);
            socket.send("PING\r\n");
            socket.close(1000);
        });
        const received = messages.slice(1).join("");
        assert.equal(received.length, count * `MSG a 1 ${payload.length}\r\n${payload}\r\n`.length + "PONG\r\n".length);
        assert.ok(received.endsWith("\r\nPONG\r\n"));
        assert.equal(code, 1000);
        await server.stop();
    });

    it("answers a ping between frames, and accepts text frames", async () => {
        const server = await websocketNode("no_tls: true");
        const { messages } = await conversation(server.websocketPort, (socket) => {
            socket.ping("are you there?");
            socket.once("pong", (data) => {
                assert.equal(String(data), "are you there?");
                socket.send(`${connectLine()}PI`, { binary: false, fin: false });
                socket.send("NG\r\n", { binary: false, fin: true });
                socket.once("message", () => socket.close());
            });
        });
        assert.deepEqual(messages.slice(1), ["PONG\r\n"]);
        await server.stop();
    });

    it("closes after a protocol error, even if the client continues to send", async () => {
        const server = await websocketNode("no_tls: true");
        const request =
            "GET / HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n" +
            "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n\r\n";
        await new Promise((resolve, reject) => {
            const socket = net.connect(server.websocketPort, "127.0.0.1", () => socket.write(request));
            let received = Buffer.alloc(0);
            let toSend = [Buffer.from([0x89, 0xfe]), Buffer.alloc(100_000, "A")]; // a PING that is too long
            socket.setTimeout(TIMEOUT_MS, () => {
                socket.destroy();
                reject(new Error("still open"));
            });
            socket.on("data", (data) => {
                received = Buffer.concat([received, data]);
                const isClosing = received.includes(isReference ? "INFO " : Buffer.from([0x03, 0xea])); // 1002
                if ((toSend.length === 2 && received.includes("INFO ")) || (toSend.length === 1 && isClosing))
                    socket.write(toSend.shift());
            });
            socket.on("error", () => {}); // the node closes with unread data, which resets the connection
            socket.once("close", () =>
                toSend.length === 0 ? resolve() : reject(new Error(`closed after ${received.toString("latin1")}`)),
            );
        });
        const { messages } = await conversation(server.websocketPort, (socket) => socket.close());
        assert.match(messages[0], /^INFO /);
        await server.stop();
    });

    it("answers a load balancer's health check without a login or a log line", { skip: isReference }, async () => {
        for (const hasHttp of [false, true]) {
            const server = await websocketNode(`no_tls: true, http: ${hasHttp}`, "authorization { token: secret }");
            const ask = (headers) =>
                tcpResponse(server.websocketPort, `GET / HTTP/1.1\r\nHost: 10.0.0.7\r\n${headers}\r\n`);
            assert.match(await ask("User-Agent: GoogleHC/1.0\r\n"), /^HTTP\/1.1 200 /);
            assert.doesNotMatch(server.log, /handshake_failed/);
            // A proxy has removed the header Upgrade.
            assert.match(await ask("Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"), /^HTTP\/1.1 40[04] /);
            await server.stop();
        }
    });

    it("refuses other protocols and other origins", async () => {
        const server = await websocketNode('no_tls: true, allowed_origins: ["https://app.example"]');
        assert.match(await tcpResponse(server.websocketPort, "GET /a HTTP/1.1\r\nHost: a\r\n\r\n"), /^HTTP\/1.1 400 /);
        assert.match(await tcpResponse(server.websocketPort, "CONNECT {}\r\n\r\n"), /^HTTP\/1.1 400 /);
        await assert.rejects(
            conversation(server.websocketPort, () => {}, { origin: "https://evil.example" }),
            /403/,
        );
        const allowed = await conversation(server.websocketPort, (socket) => socket.close(), {
            origin: "https://app.example",
        });
        assert.match(allowed.messages[0], /^INFO /);
        if (!isReference) {
            // nats-server waits forever by default
            const startTime = Date.now();
            assert.equal(await tcpResponse(server.websocketPort, "GET / HTTP/1.1\r\n"), "");
            assert.ok(Date.now() - startTime < TIMEOUT_MS);
        }
        await server.stop();
        if (!isReference)
            await until(() => /websocket\.origin_refused origin="https:\/\/evil\.example"/.test(server.log));
    });
});
