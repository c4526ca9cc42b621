"use strict";
// --timeout and Ctrl-C while a command waits for a server. silent_dns.test.js tests the same for DNS.
const assert = require("node:assert/strict");
const { once } = require("node:events");
const net = require("node:net");
const { after, test } = require("node:test");
const { endAll } = require("../../support/harness");
const { SILENCE, fakeServer, start } = require("../../support/harness/cli.js");

after(endAll);

const commands = [
    ["pub", "a", "x"],
    ["sub", "a"],
    ["req", "a", "x"],
    ["reply", "a", "x"],
];

/** A server that sends only <greeting>. */
async function silentServer(greeting) {
    const server = net.createServer((socket) => {
        socket.on("error", () => {});
        socket.on("data", () => server.emit("heard"));
        socket.write(greeting);
    });
    server.listen(0, "127.0.0.1");
    await once(server, "listening");
    return server;
}

for (const [waits, greeting] of [
    [
        "the TLS handshake",
        'INFO {"server_id":"F","version":"2.10.0","proto":1,"max_payload":1048576,"tls_required":true} \r\n',
    ],
    ["the first PONG", 'INFO {"server_id":"F","version":"2.10.0","proto":1,"max_payload":1048576} \r\n'],
]) {
    test(`--timeout and Ctrl-C end every command that waits for ${waits}`, async () => {
        const server = await silentServer(greeting);
        const url = `127.0.0.1:${server.address().port}`;
        for (const command of commands) {
            const late = await start([...command, "-s", url, "--timeout", "300ms"]).ends();
            assert.equal(late.status, 3);
            assert.match(late.stderr, /no server answers at 127/);

            const heard = once(server, "heard");
            const interrupted = start([...command, "-s", url, "--timeout", "1h"]);
            await heard;
            assert.equal((await interrupted.signalled("SIGINT")).signalCode, "SIGINT");
        }
        server.close();
    });
}

test("Ctrl-C ends a command that waits for a confirmation or a reply", async () => {
    for (const command of commands) {
        let pings = 0;
        let wait;
        const waiting = new Promise((resolve) => (wait = resolve));
        const server = await fakeServer((line) => {
            const isLast = (line === "PING" && ++pings === 2) || /^H?PUB \S+ _INBOX/.test(line);
            if (!isLast) return undefined;
            wait();
            return SILENCE;
        });
        const program = start([...command, "-s", server.url, "--timeout", "1h"]);
        await waiting;
        assert.equal((await program.signalled("SIGINT")).signalCode, "SIGINT");
        server.close();
    }
});

test("SIGTERM ends reply while it reconnects with unanswered requests", async () => {
    const info = (more) =>
        `INFO ${JSON.stringify({ server_id: "F", version: "2.10.0", proto: 1, headers: true, max_payload: 1048576, ...more })} \r\n`;
    const request = `MSG a 1 inbox 10000\r\n${"x".repeat(10000)}\r\n`;
    let connections = 0;
    const server = net.createServer((socket) => {
        let text = "";
        socket.on("error", () => {});
        // But never answers the handshake.
        if (++connections > 1) return socket.resume().write(info({ tls_required: true }));
        socket.write(info());
        socket.on("data", (data) => {
            text += data;
            if (data.includes("PING")) socket.write("PONG\r\n");
            if (!/SUB a[^]*PING/.test(text)) return;
            socket.removeAllListeners("data").resume().end(request.repeat(300));
        });
    });
    server.listen(0, "127.0.0.1");
    await once(server, "listening");
    const reply = start(["reply", "a", "x", "-s", `127.0.0.1:${server.address().port}`]);
    reply.pauseOutput();
    await reply.says("stderr", /lost the connection to the server/);
    while (connections < 2) await once(server, "connection");
    reply.child.kill("SIGTERM");
    reply.resumeOutput();
    await reply.ends();
    assert.equal(reply.status, 1);
    assert.match(reply.stderr, /[1-9]\d+ requests were not answered/);
    server.close();
});
