"use strict";
// The deadline of a handshake ends it at each stage, and further input does not prolong it. The time in which the node
// has not looked at the client's input does not count.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const { Duplex } = require("node:stream");
const tls = require("node:tls");
const { dial, file, freePort, startServer, tlsBlock, until } = require("../../support/harness");

const SHORT_TLS = tlsBlock().replace("timeout: 45", "timeout: 0.2");
const ca = fs.readFileSync(file("ca.pem"));

// Returns a TLS client, and its first record. Later records go to <send>, and it reads what is pushed into <wire>.
async function beginTls(send = () => {}) {
    const hello = Promise.withResolvers();
    let write = hello.resolve;
    const wire = new Duplex({
        read() {},
        write(data, _, done) {
            write(data);
            write = send;
            done();
        },
    });
    const client = tls.connect({ socket: wire, servername: "localhost", ca });
    return { client, wire, hello: await hello.promise };
}

// Sends <first>, and then <filler> again and again. Returns when the node has closed the connection for its deadline.
async function timesOut(t, node, port, first, filler) {
    const socket = dial(port).on("error", () => {});
    const timer = filler && setInterval(() => socket.write(filler), 20);
    t.after(() => clearInterval(timer));
    socket.resume().write(first);
    await until(() => socket.destroyed, "the node closes the connection");
    await node.logs(/client.handshake_failed .* reason="handshake timed out"/);
}

it("closes a client that sends its first TLS record byte by byte", async (t) => {
    const node = await startServer({ killAfter: t, config: SHORT_TLS });
    await timesOut(t, node, node.port, Buffer.from([0x16, 3, 1, 0x40, 0]), "x");
});

it("closes a client that stops after its first TLS record", async (t) => {
    const node = await startServer({ killAfter: t, config: SHORT_TLS });
    await timesOut(t, node, node.port, (await beginTls()).hello);
});

it("closes a client that sends its WebSocket request byte by byte", async (t) => {
    const port = await freePort(); // startServer() would wait for the node's own <websocketPort>
    const config = `websocket { listen: "127.0.0.1:${port}", no_tls: true, handshake_timeout: "200ms" }`;
    const node = await startServer({ killAfter: t, config });
    await timesOut(t, node, port, "GET / HTTP/1.1\r\nHost: ", "x");
});

it("sends no plaintext INFO to a client whose TLS record is still unread at the deadline", async (t) => {
    const node = await startServer({ killAfter: t, config: tlsBlock('handshake_first: "1us"') });
    node.signal("SIGSTOP"); // so the record has arrived before the timeout starts
    const socket = dial(node.port);
    t.after(() => socket.destroy());
    const { client, wire, hello } = await beginTls((data) => socket.write(data));
    socket.on("data", (data) => wire.push(data));
    await new Promise((resolve) => socket.write(hello, resolve));
    node.signal("SIGCONT");
    assert.match(String((await once(client, "data"))[0]), /^INFO /);
});
