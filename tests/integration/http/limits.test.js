"use strict";
// HTTP at the limits of a node, and across a reload.

const { describe, it } = require("node:test");
const assert = require("node:assert/strict");
const { createHmac } = require("node:crypto");
const fs = require("node:fs");
const { dial, file, listen, listenToWebSocket, startNode, until } = require("../../support/harness");

const stream = (fields = "") =>
    `GET /subscribe?subject=a HTTP/1.1\r\nHost: a\r\nAccept: text/event-stream\r\n${fields}\r\n`;
const post = (body, fields = "") =>
    `POST /publish/a HTTP/1.1\r\nHost: a\r\nContent-Length: ${body.length}\r\n${fields}\r\n${body}`;
const RETRY = /^HTTP\/1.1 200 [^]*retry: \d+\nevent: closed\ndata: {"reason":"maximum connections exceeded[^"]*"}\n\n$/;

async function httpNode(t, options) {
    const server = await startNode(options, "no_tls: true, http: true");
    const sockets = [];
    t.after(() => {
        sockets.forEach((socket) => socket.destroy());
        return server.stop();
    });
    server.send = (text) => {
        sockets.push(listen(dial(server.websocketPort)));
        sockets.at(-1).write(text);
        return sockets.at(-1);
    };
    server.join = (text = stream()) =>
        until(async () => {
            // an earlier connection may still count
            const socket = server.send(text);
            await socket.hears(/event: (live|closed)/);
            return /live/.test(socket.text) && socket;
        });
    return server;
}

function bearer() {
    const text = [{ alg: "HS256" }, { sub: "ann", exp: Math.floor(Date.now() / 1000) + 3600 }]
        .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
        .join(".");
    fs.writeFileSync(file("secret"), "s".repeat(32));
    return `Authorization: Bearer ${text}.${createHmac("sha256", "s".repeat(32)).update(text).digest("base64url")}\r\n`;
}

describe("HTTP at a limit", { concurrency: true }, () => {
    for (const [name, options, first = "", fields = ""] of [
        ["the node", "max_connections: 1"],
        ["an address", "max_connections_per_ip: 1"],
        [
            "an address behind a balancer",
            "max_connections_per_ip: 1, proxy_protocol: true",
            "PROXY TCP4 192.0.2.1 127.0.0.1 1 2\r\n",
        ],
        [
            "a person",
            `authorization { timeout: 45, tokens: [ { secret_file: "${file("secret")}", limits { max_connections: 1 }
            permissions { publish: a, subscribe: a } } ] }`,
            "",
            bearer(),
        ],
    ]) {
        it(`answers 429, and lets EventSource retry, at the limit of ${name}`, async (t) => {
            const server = await httpNode(t, options);
            const reader = await server.join(first + stream(fields));
            await server.send(first + post("refused", fields)).hears(/^HTTP\/1.1 429 /);
            await server.send(first + stream(fields)).hears(RETRY);
            assert.doesNotMatch(reader.text, /refused/);
            reader.destroy();
            await server.join(first + stream(fields));
        });
    }

    it("keeps at most 256 refused connections, which take no place and get no WebSocket", async (t) => {
        const server = await httpNode(t, "max_connections: 1");
        const reader = await server.join();
        const browser = listenToWebSocket(`ws://127.0.0.1:${server.websocketPort}`);
        await browser.closes();
        assert.equal(browser.text, "");
        const silent = Array.from({ length: 300 }, () => server.send(""));
        await until(() => silent.filter((socket) => socket.isClosed).length >= 300 - 256);
        reader.destroy();
        await until(async () => {
            const socket = server.send(post("", "Connection: close\r\n"));
            await socket.closes();
            return /^HTTP\/1.1 204/.test(socket.text);
        });
        assert.ok(silent.some((socket) => !socket.isClosed));
    });

    it(
        "closes only as many unfinished uploads as max_memory requires",
        { skip: Boolean(process.env.NATTER_SANITIZED) },
        async (t) => {
            const server = await httpNode(t, "max_memory: 48mb, shards: 1");
            const small = server.send(post("x".repeat(200_000)).slice(0, -1));
            await until(() => {
                server.send(post("x".repeat(1_000_000)).slice(0, -1));
                return /Out of Memory|out_of_memory/i.test(server.log);
            });
            small.write("x");
            await small.hears(/^HTTP/);
            assert.match(small.text, /^HTTP\/1.1 204/);
        },
    );

    it("keeps one copy of a converted message for all readers", async (t) => {
        const server = await httpNode(t, 'max_memory: 96mb, write_deadline: "300s"');
        const readers = await Promise.all(Array.from({ length: 60 }, () => server.join()));
        readers.forEach((reader) => reader.pause());
        server.send(post("\x01".repeat(1_000_000))); // 6 MB as JSON
        await until(async () => (await server.page("varz")).out_msgs >= 60);
        await readers[0].resume().hears(/"}\n\n$/);
        assert.equal((await server.page("connz")).num_connections, 61);
    });
});

describe("a reload", () => {
    it("keeps streams and HTTP, which only a restart turns off, and applies new origins", async (t) => {
        const server = await httpNode(t, "");
        const reader = await server.join();
        const { config } = server;
        fs.writeFileSync(
            config,
            fs.readFileSync(config, "utf8").replace("http: true", "http: false, same_origin: true"),
        );
        server.signal("reload");
        await until(() => /restart.*websocket.http|websocket.http.*restart/.test(server.log));
        await until(async () => {
            const socket = server.send(post("", "Origin: http://other.example\r\nConnection: close\r\n"));
            await socket.closes();
            return /^HTTP\/1.1 403/.test(socket.text);
        });
        await server.send(post("later")).hears(/^HTTP\/1.1 204/);
        await reader.hears(/later/);
    });
});
