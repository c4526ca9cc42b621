"use strict";
// A busy node answers each request that has arrived in time. A proxy would turn a closed connection into 502.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { dial, freePort, joinRaw, startServer } = require("../../support/harness");

const STREAMS = 500;
const VALUES = 1000;

// Opens many costly streams at once, and returns the set of their statuses.
async function statusesOfCrowd(t, { handshakeMs = 100_000, loginMs = 100_000 }) {
    const port = await freePort(); // startServer() would wait for the node's own <websocketPort>
    const config = (_, timeout = 45) => `authorization { token: secret, timeout: ${timeout} }
        websocket { listen: "127.0.0.1:${port}", no_tls: true, http: true, handshake_timeout: "${handshakeMs}ms" }
        last_value: [ "price.*" ]`;
    const node = await startServer({ killAfter: t, config });
    const prices = Array.from({ length: VALUES }, (_, i) => `PUB price.${i} 1\r\n7\r\n`).join("");
    await joinRaw(node.port, { auth_token: "secret" }, prices);
    await node.reloadAndWait(loginMs / 1000);

    node.signal("SIGSTOP"); // so each request is complete before its timeout starts
    const request = "GET /subscribe?subject=price.* HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer secret\r\n\r\n";
    const sockets = Array.from({ length: STREAMS }, () => dial(port).on("error", () => {}));
    t.after(() => sockets.forEach((socket) => socket.destroy()));
    const statuses = sockets.map(
        (socket) =>
            new Promise((resolve) => {
                socket
                    .once("data", (data) => resolve(String(data).split(" ", 2)[1]))
                    .on("close", () => resolve("closed"));
            }),
    );
    await Promise.all(sockets.map((socket) => new Promise((resolve) => socket.write(request, resolve))));
    node.signal("SIGCONT");
    return new Set(await Promise.all(statuses));
}

it("counts no wait for a turn towards the timeout of a login", async (t) => {
    assert.deepEqual(await statusesOfCrowd(t, { loginMs: 1 }), new Set(["200"]));
});

it("answers 503 to requests that have waited beyond handshake_timeout", async (t) => {
    const statuses = await statusesOfCrowd(t, { handshakeMs: 1 });
    statuses.delete("200");
    assert.deepEqual(statuses, new Set(["503"]));
});
