"use strict";
// WebSocket compression, with the package "ws" as the client.

const { describe, it, before, after } = require("node:test");
const assert = require("node:assert/strict");
const crypto = require("node:crypto");
const fs = require("node:fs");
const WebSocket = require("ws");
const { connectLine, file, listen, startNode, tlsBlock, until } = require("../../support/harness");

const CONNECT = connectLine({ auth_token: "secret" });
const OPTIONS = "authorization { token: secret, timeout: 45 }";

async function open(url, options = {}) {
    const socket = listen(new WebSocket(url, options), "message");
    await socket.hears(/^INFO /);
    return socket;
}

for (const scheme of ["ws", "wss"]) {
    describe(`compression over ${scheme}`, () => {
        let server;
        const connect = (options) =>
            open(`${scheme}://127.0.0.1:${server.websocketPort}`, {
                ca: scheme === "wss" ? fs.readFileSync(file("ca.pem")) : undefined,
                ...options,
            });

        before(async () => {
            server = await startNode(OPTIONS, `compression: true\n${scheme === "ws" ? "no_tls: true" : tlsBlock()}`);
        });
        after(() => server.stop());

        it("delivers the same messages with and without it", async () => {
            const readers = [await connect(), await connect(), await connect({ perMessageDeflate: false })];
            const payloads = [0, 127, 128, 5000, 16_382, 70_000, 500_000].map((size) =>
                crypto.randomBytes(size).toString("hex").slice(0, size),
            );
            for (const [sid, reader] of readers.entries()) {
                reader.send(`${CONNECT}SUB news ${sid}\r\nPING\r\n`);
                await reader.hears(/PONG/);
            }
            for (const payload of payloads) readers[0].send(`PUB news ${payload.length}\r\n${payload}\r\n`);
            readers[0].send("PUB news 3\r\nend\r\n");
            for (const [sid, reader] of readers.entries()) {
                await until(() => reader.text.includes("\r\nend\r\n"));
                const received = [...reader.text.matchAll(new RegExp(`MSG news ${sid} \\d+\r\n(.*)\r\n`, "g"))];
                assert.ok(received.map((match) => match[1]).join() === [...payloads, "end"].join());
                assert.equal(reader._socket.bytesRead < reader.text.length * 0.75, sid < 2);
                reader.terminate();
            }
        });

        it("closes a client that sends a bomb, before and after its login", async () => {
            for (const start of ["CONNECT ", `${CONNECT}PUB `]) {
                const socket = await connect();
                socket.send(start + "a".repeat(1_000_000));
                await socket.closes();
                assert.match(socket.text, /-ERR 'maximum control line exceeded'/i);
            }
        });
    });
}

it("is off by default", async (t) => {
    const server = await startNode("");
    t.after(() => server.stop());
    const socket = await open(`ws://127.0.0.1:${server.websocketPort}`);
    assert.equal(socket.extensions, "");
    socket.terminate();
});
