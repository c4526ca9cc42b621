"use strict";
// The PROXY protocol. The tests write the headers themselves; proxy_balancers.test.js has real load balancers.

const { describe, it } = require("node:test");
const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const net = require("node:net");
const tls = require("node:tls");
const WebSocket = require("ws");
const { connectLine, dial, file, listen, startNode, tlsBlock, until } = require("../../support/harness");

const HELLO = `${connectLine({ protocol: 1, auth_token: "secret" })}PING\r\n`;
const OPTIONS = "proxy_protocol: true\nauthorization { token: secret, timeout: 45 }\n";
const header = (ip) => `PROXY TCP4 ${ip} 127.0.0.1 40000 4222\r\n`;

const nodeWith = (t, options, websocket) => startNode(options, websocket, { stopAfter: t });

function send(t, port, text, from) {
    const socket = listen(dial(port, from));
    t.after(() => socket.destroy());
    socket.write(text);
    return socket;
}

const hasClient = async (server, ip) =>
    (await server.page("connz")).connections.some((c) => c.ip === ip && c.port === 40000);

describe("proxy_protocol", { concurrency: true }, () => {
    it("sends INFO before the header, which may arrive byte by byte", async (t) => {
        const server = await nodeWith(t, OPTIONS);
        let socket;
        // On a loaded machine, the five seconds for the header can pass first.
        await until(async () => {
            socket = send(t, server.port, "");
            await socket.hears(/^INFO .*\r\n/);
            for (const byte of header("192.0.2.1") + HELLO) await new Promise((resolve) => socket.write(byte, resolve));
            await until(() => socket.isClosed || /PONG/.test(socket.text));
            return !socket.isClosed;
        });
        assert.doesNotMatch(socket.text.split("\r\n")[0], /client_ip/);
        await socket.hears(/PONG[^]*"client_ip":"192.0.2.1"/);
        assert.ok(await hasClient(server, "192.0.2.1"));
    });

    it("limits the connections of each real address, and not those of the balancer", async (t) => {
        const server = await nodeWith(t, `${OPTIONS}max_connections_per_ip: 1`);
        for (const first of [header("192.0.2.1"), header("192.0.2.2"), "PROXY UNKNOWN\r\n", "PROXY UNKNOWN\r\n", ""])
            await send(t, server.port, first + HELLO).hears(/PONG/);
        for (const first of [header("192.0.2.1"), ""])
            await send(t, server.port, first + HELLO).hears(/-ERR 'maximum connections exceeded'/);
    });

    it("counts failed logins for the real address", async (t) => {
        const server = await nodeWith(t, `${OPTIONS}max_failed_logins_per_ip: 1`);
        await send(t, server.port, header("192.0.2.1") + HELLO.replace("secret", "wrong")).hears(
            /Authorization Violation/,
        );
        await until(() => /ip=192.0.2.1 port=40000/.test(server.log));
        await send(t, server.port, header("192.0.2.1") + HELLO).hears(/too many failed logins/);
        await send(t, server.port, header("192.0.2.2") + HELLO).hears(/PONG/);
    });

    it("tells a client that the node is full", async (t) => {
        const server = await nodeWith(t, `${OPTIONS}max_connections: 1`);
        await until(async () => (await server.page("connz")).num_connections === 0);
        await send(t, server.port, header("192.0.2.1") + HELLO).hears(/PONG/);
        await send(t, server.port, "").hears(/^INFO [^]*maximum connections exceeded/);
    });

    it("refuses forged, repeated, invalid and unfinished headers", async (t) => {
        const server = await nodeWith(t, `${OPTIONS}proxy_protocol_from: "127.0.0.1"`);
        const sockets = [
            send(t, server.port, header("192.0.2.1") + HELLO, "127.0.0.2"),
            send(t, server.port, header("192.0.2.1") + header("192.0.2.2") + HELLO),
            send(t, server.port, header("balancer") + HELLO),
            send(t, server.port, "PROXY TCP4"),
        ];
        sockets[3].end();
        for (const socket of sockets) {
            await socket.closes();
            assert.doesNotMatch(socket.text, /PONG\r\n/);
        }
        await until(() => /PROXY header is invalid/.test(server.log));
        server.reload(`${OPTIONS}proxy_protocol_from: "127.0.0.2"`);
        await until(async () => {
            const socket = send(t, server.port, header("192.0.2.1") + HELLO, "127.0.0.2");
            await socket.hears(/PONG|-ERR/);
            return /PONG/.test(socket.text);
        });
    });

    it("reads the header before TLS, and before the WebSocket request", async (t) => {
        const server = await nodeWith(t, OPTIONS + tlsBlock(), "");
        const secure = (socket) => tls.connect({ socket, host: "127.0.0.1", ca: fs.readFileSync(file("ca.pem")) });
        const plain = send(t, server.port, header("192.0.2.1"));
        await plain.hears(/^INFO .*\r\n/);
        const client = listen(secure(plain));
        client.write(HELLO);
        await client.hears(/PONG/);
        const below = dial(server.websocketPort);
        await new Promise((resolve) => below.write(header("192.0.2.2"), resolve));
        // The HTTP client of Node.js drops a socket that has unread input, even if that is the ServerHello.
        const secured = secure(below);
        await once(secured, "secureConnect");
        const browser = listen(new WebSocket("wss://127.0.0.1", { createConnection: () => secured }), "message");
        await browser.hears(/^INFO /);
        browser.send(HELLO);
        await browser.hears(/PONG/);
        assert.ok((await hasClient(server, "192.0.2.1")) && (await hasClient(server, "192.0.2.2")));
        client.destroy();
        browser.terminate();
    });

    it("gives an HTTP reader its real address, which no second header changes", async (t) => {
        const server = await nodeWith(t, OPTIONS, "no_tls: true, http: true");
        await send(
            t,
            server.websocketPort,
            `${header("192.0.2.1")}GET /subscribe?subject=a HTTP/1.1\r\nHost: a\r\n` +
                "Authorization: Bearer secret\r\n\r\n",
        ).hears(/^HTTP\/1.1 200/);
        assert.ok(await hasClient(server, "192.0.2.1"));
        await send(
            t,
            server.websocketPort,
            `${header("192.0.2.1")}${header("192.0.2.2")}GET /subscribe?subject=a HTTP/1.1\r\n` +
                "Host: a\r\nAuthorization: Bearer secret\r\n\r\n",
        ).hears(/^HTTP\/1.1 400/);
    });

    it("names a leaf node that connects over WebSocket by its real address", async (t) => {
        const hub = await nodeWith(t, 'proxy_protocol: true\nleafnodes { listen: "127.0.0.1:-1" }');
        const balancer = net.createServer((socket) => {
            const onward = dial(hub.websocketPort).on("error", () => {});
            onward.write(header("192.0.2.3"));
            socket
                .on("error", () => {})
                .on("close", () => onward.destroy())
                .pipe(onward)
                .pipe(socket);
        });
        t.after(() => {
            balancer.close();
        });
        await new Promise((resolve) => balancer.listen(0, "127.0.0.1", resolve));
        await nodeWith(t, `leafnodes { remotes: [ { url: "ws://127.0.0.1:${balancer.address().port}" } ] }`);
        await until(async () => (await hub.page("leafz")).leafs?.[0]?.ip === "192.0.2.3");
    });
});
