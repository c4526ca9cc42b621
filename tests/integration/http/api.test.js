"use strict";
// HTTP at the WebSocket port: docs/reference/http.md.

const { describe, it, before, after } = require("node:test");
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { createHmac } = require("node:crypto");
const fs = require("node:fs");
const net = require("node:net");
const tls = require("node:tls");
const WebSocket = require("ws");
const { connect, headers } = require("@nats-io/transport-node");
const {
    connectLine,
    file,
    startServer,
    tcpResponse,
    tlsBlock,
    until,
    webSocketConversation,
} = require("../../support/harness");

// Starts a node with <more> in its "websocket" block.
async function httpNode(more, others = "") {
    const server = await startServer({
        config: ({ websocketPort, httpPort }) =>
            `websocket { listen: "127.0.0.1:${websocketPort}", http: true\n ${more} }\nhttp: "127.0.0.1:${httpPort}"\n${others}`,
    });
    server.webUrl = `http://127.0.0.1:${server.websocketPort}`;
    server.post = (target, body, fields) => fetch(server.webUrl + target, { method: "POST", body, headers: fields });
    return server;
}

const basic = (user) => `Basic ${btoa(`${user}:x`)}`;
const as = (user) => ({ Authorization: basic(user) });
const head = (line, ...fields) => [`${line} HTTP/1.1`, "Host: x", ...fields, "", ""].join("\r\n");
const post = (target, body, ...fields) => head(`POST ${target}`, `Content-Length: ${body.length}`, ...fields) + body;
const statuses = (text) => [...text.matchAll(/HTTP\/1\.1 (\d+)/g)].map((match) => Number(match[1]));

// Sends <text>, and collects the answer in socket.text.
function open(server, text, socket = net.connect(server.websocketPort, "127.0.0.1")) {
    socket.text = "";
    socket
        .setEncoding("utf8")
        .on("data", (data) => {
            socket.text += data;
        })
        .on("error", () => {});
    socket.has = (part) => until(() => socket.text.includes(part), part);
    socket.events = () =>
        socket.text
            .split("\r\n\r\n")[1]
            .split("\n")
            .slice(0, -1)
            .map((line) => JSON.parse(line));
    socket.write(text);
    return socket;
}

async function subscribe(server, query, ...fields) {
    const reader = open(server, head(`GET /subscribe?${query}`, ...fields));
    await reader.has("live");
    return reader;
}

describe("HTTP without a login", () => {
    let server;
    let nc;
    before(async () => {
        server = await httpNode('no_tls: true, ping_interval: "50ms"', "ping_max: 1000");
        nc = await connect({ servers: server.address });
    });
    after(async () => {
        await nc.close();
        await server.stop();
    });

    it("delivers what curl publishes as a server-sent event, and sends comments when idle", async () => {
        const reader = await subscribe(server, "subject=a.*&subject=b", "Accept: text/event-stream");
        execFileSync("curl", [
            "-sSf",
            "--noproxy",
            "*",
            "-d",
            'one\n"two"',
            "-H",
            "Nats-Header-Lang: en",
            `${server.webUrl}/publish/a.1`,
        ]);
        await reader.has('data: {"subject":"a.1","data":"one\\n\\"two\\"","headers":{"Lang":"en"}}\n\n');
        assert.match(reader.text, /^HTTP\/1.1 200 .*X-Accel-Buffering: no.*\r\n\r\nretry: \d+\n/s);
        await until(() => reader.text.split(":\n").length > 5);
        assert.ok((await server.page("connz")).connections.some((c) => c.type === "http" && c.subscriptions === 2));
        reader.destroy();
    });

    it("publishes lines of JSON in the form that readers get, also large and binary ones", async () => {
        const reader = await subscribe(server, "subject=lines.>");
        const lines = [
            { subject: "lines.a", data: "ä\0".repeat(200_000) },
            { subject: "lines.b", base64: "/w==", reply: "r" },
            ...Array.from({ length: 5000 }, (_, i) => ({ subject: "lines.c", data: `${i}`, headers: { N: "v" } })),
        ];
        assert.equal((await server.post("/publish", lines.map((line) => JSON.stringify(line)).join("\n"))).status, 204);
        await reader.has('"4999","headers":{"N":"v"}}\n');
        assert.deepEqual(
            reader.events().filter((event) => !event.event),
            lines,
        );
        reader.destroy();
    });

    it("takes base64 with escaped slashes, as PHP writes it", async () => {
        const reader = await subscribe(server, "subject=php");
        assert.equal((await server.post("/publish", '{"subject":"php","base64":"\\/w=="}')).status, 204);
        await reader.has('{"subject":"php","base64":"/w=="}');
        assert.equal((await server.post("/publish", '{"subject":"php","base64":"\\/w="}')).status, 400);
        reader.destroy();
    });

    it("gives JSON readers every value of a repeated header, and headers without a value", async () => {
        const reader = await subscribe(server, "subject=tags");
        const many = Array.from({ length: 40 }, (_, i) => [`H${i % 39}`, `${i}`]);
        const repeated = Object.entries({ Tag: "a", Empty: "" }).concat([["Tag", "b"]]);
        for (const pairs of [repeated, many]) {
            const fields = headers();
            for (const [name, value] of pairs) fields.append(name, value);
            nc.publish("tags", "", { headers: fields });
        }
        nc.publish("tags", "end");
        await reader.has('"end"}\n');
        const [first, second] = reader.events().filter((event) => !event.event);
        assert.deepEqual(first.headers, { Tag: "b", Empty: "" });
        assert.deepEqual(first.header_list.toSorted(), repeated.toSorted());
        assert.deepEqual(second.header_list.toSorted(), many.toSorted());
        reader.destroy();
    });

    it("returns all headers of a reply, or 502 if they exceed 8 KiB", async () => {
        nc.subscribe("headers", {
            callback: (_, m) => {
                const fields = headers();
                for (let i = 0; i < Number(m.string()); i++) fields.set(`Header-${i}`, `value ${i}`);
                fields.set("Nats-Service-Error-Code", "500");
                m.respond("", { headers: fields });
            },
        });
        await nc.flush();
        const reply = await server.post("/request/headers?timeout_ms=45000", "100", { Origin: "http://localhost" });
        const names = [...reply.headers.keys()].filter((name) => name.startsWith("nats-header-"));
        assert.equal(reply.headers.get("Nats-Header-Nats-Service-Error-Code"), "500");
        assert.equal(names.length, 101);
        assert.deepEqual(reply.headers.get("Access-Control-Expose-Headers").toLowerCase().split(",").sort(), names);
        const refusal = await server.post("/request/headers?timeout_ms=45000", "500");
        assert.equal(refusal.status, 502);
        assert.match(await refusal.text(), /headers exceed 8 KiB/);
    });

    it("returns a reply, 503 without responders, and 504 without a reply", async () => {
        nc.subscribe("silent");
        nc.subscribe("echo", {
            callback: (_, m) => {
                const fields = headers();
                fields.set("Set-Cookie", "a=b");
                m.respond(m.data, { headers: fields });
            },
        });
        await nc.flush();
        const body = "x".repeat(900_000);
        const reply = await server.post("/request/echo?timeout_ms=45000", body);
        assert.equal(await reply.text(), body);
        assert.deepEqual(
            ["set-cookie", "nats-header-set-cookie"].map((name) => reply.headers.get(name)),
            [null, "a=b"],
        );
        const text = await tcpResponse(
            server.websocketPort,
            post("/request/nobody?timeout_ms=45000", "") +
                post("/request/silent?timeout_ms=20", "") +
                post("/request/echo?timeout_ms=45000", "hi", "Connection: close"),
        );
        assert.deepEqual(statuses(text), [503, 504, 200]);
    });

    it("ends a request whose client has left", async () => {
        const asked = nc.subscribe("mute", { max: 1 })[Symbol.asyncIterator]().next();
        await nc.flush();
        const socket = open(server, post("/request/mute?timeout_ms=55000", ""));
        await asked;
        socket.end();
        await until(() => socket.destroyed, "the node closes the connection");
        assert.match(socket.text, /^HTTP\/1.1 504 .*Client Closed/s);
    });

    it("answers 413 although the client goes on sending", async () => {
        await open(server, post("/publish/a", "x".repeat(1_200_000))).has("HTTP/1.1 413 ");
    });

    it("lets a local page send requests, but without cookies", async () => {
        const response = await server.post("/publish/a", "", { Origin: "http://localhost:5173" });
        assert.deepEqual(
            [
                response.status,
                ...["origin", "credentials"].map((name) => response.headers.get(`access-control-allow-${name}`)),
            ],
            [204, "*", null],
        );
    });

    it("upgrades a connection that has served a request", async () => {
        const socket = open(
            server,
            post("/publish/a", "") +
                head(
                    "GET /",
                    "Upgrade: websocket",
                    "Connection: Upgrade",
                    "Sec-WebSocket-Key: a",
                    "Sec-WebSocket-Version: 13",
                ),
        );
        await socket.has("INFO {");
        assert.deepEqual(statuses(socket.text), [204, 101]);
        socket.destroy();
    });
});

const USERS = `no_auth_user: guest
    authorization { users: [ { user: all, password: x }
        { user: reader, password: x, permissions { publish { deny: ">" }, subscribe: "news" } }
        { user: slow, password: x, limits { max_messages_per_second: 1, over_limit: drop } }
        { user: guest, password: x, allowed_connection_types: [ STANDARD, WEBSOCKET ], permissions { publish { deny: ">" } } } ] }`;

describe("HTTP with users", () => {
    let server;
    before(async () => {
        server = await httpNode("no_tls: true, user_cookie: u, pass_cookie: p", USERS);
    });
    after(() => server.stop());

    it("never runs a request under the login of the one before", async () => {
        const text = await tcpResponse(
            server.websocketPort,
            ["all", "all", "reader", "reader", "all"]
                .map((user) => post("/publish/a", "x", `Authorization: ${basic(user)}`))
                .join("") + post("/publish/a", "x"),
        );
        assert.deepEqual(statuses(text), [204, 204, 403, 403, 204, 401]);
    });

    it("tells why it refuses", async () => {
        assert.equal((await server.post("/publish/a", "")).status, 401);
        assert.equal((await server.post("/publish/a", "", as("nobody"))).status, 401);
        assert.equal(
            (await fetch(`${server.webUrl}/subscribe?subject=news&subject=a`, { headers: as("reader") })).status,
            403,
        );
        assert.equal(
            (await server.post("/publish", '{"subject":"a","data":""}\n'.repeat(500), as("slow"))).status,
            429,
        );
    });

    it("accepts cookies only from its own pages, also for WebSocket", async () => {
        const Cookie = "other=1; u=all; p=x";
        const answerTo = async (Origin) =>
            (
                await webSocketConversation(
                    new WebSocket(`ws://127.0.0.1:${server.websocketPort}`, { headers: { Cookie, Origin } }),
                    (socket) => socket.send(`${connectLine()}PUB a 0\r\n\r\nEND\r\n`),
                )
            ).messages.join("");
        assert.equal((await server.post("/publish/a", "", { Cookie, Origin: server.webUrl })).status, 204);
        assert.equal((await server.post("/publish/a", "", { Cookie, Origin: "http://evil.example" })).status, 403);
        assert.doesNotMatch(await answerTo(server.webUrl), /Permissions Violation/);
        assert.match(await answerTo("http://localhost:5173"), /Permissions Violation/);
        assert.match(await answerTo("http://evil.example"), /Authorization Violation/);
    });
});

describe("presence over HTTP", () => {
    let server;
    before(async () => {
        server = await httpNode(
            "no_tls: true, user_cookie: u, pass_cookie: p",
            `${USERS}\nlast_value: { subject: "on.*", presence: true, grace: 100ms }`,
        );
    });
    after(() => server.stop());

    it("holds a value until the last of two streams has ended", async () => {
        const reader = (query) => subscribe(server, `subject=on.*${query}`, `Authorization: ${basic("all")}`);
        const watcher = await reader("");
        const tabs = [await reader("&presence=on.ann"), await reader("&presence=on.ann&presence_value=at+home")];
        const other = await reader("&presence=on.bob");
        await other.has('"at home"');
        tabs[1].destroy();
        other.destroy();
        await watcher.has('{"event":"deleted","subject":"on.bob","reason":"client_gone"}');
        assert.doesNotMatch(watcher.text, /"deleted","subject":"on.ann"/);
        tabs[0].destroy();
        await watcher.has('{"event":"deleted","subject":"on.ann","reason":"client_gone"}');
        await server.post("/publish/on.eve", "", as("all"));
        await watcher.has('"subject":"on.eve","reason":"deleted"');
        watcher.destroy();
    });

    it("needs a valid value, the permission to publish, and more than a link", async () => {
        const status = async (query, headers) =>
            (await fetch(`${server.webUrl}/subscribe?subject=news&${query}`, { headers })).status;
        assert.equal(await status("presence=on.*", as("all")), 400);
        assert.equal(await status("presence=on.a&presence_value=", as("all")), 400);
        assert.equal(await status("presence=on.a", as("reader")), 403);
        assert.equal(await status("presence=on.a", { Cookie: "u=all; p=x" }), 403);
    });
});

it("no_tls cannot disable a tls block", async () => {
    await assert.rejects(
        httpNode(`no_tls: true, ${tlsBlock()}`).then((server) => server.stop()),
        /no_tls contradicts/,
    );
});

describe("the end of a stream", () => {
    it("tells a slow reader why, after whole events", async (t) => {
        const server = await httpNode("no_tls: true", "max_payload: 100KB, max_pending: 200KB");
        t.after(() => server.stop());
        const reader = (await subscribe(server, "subject=a")).pause();
        await until(async () => {
            await server.post("/publish", `{"subject":"a","data":"${"x".repeat(50_000)}"}\n`.repeat(20));
            return (await server.page("varz")).slow_consumers > 0;
        });
        await until(() => reader.resume().closed);
        assert.deepEqual(reader.events().at(-1), { event: "closed", reason: "Slow Consumer (Pending Bytes)" });
    });

    it("tells a slow reader why, after the events that TLS has already encrypted", async (t) => {
        const server = await httpNode(tlsBlock(), "max_payload: 100KB, max_pending: 20MB");
        t.after(() => server.stop());
        const nc = await connect({ servers: server.address });
        t.after(() => nc.close());
        const socket = tls.connect({
            port: server.websocketPort,
            host: "127.0.0.1",
            ca: fs.readFileSync(file("ca.pem")),
        });
        const reader = open(server, head("GET /subscribe?subject=a"), socket);
        const publish = (count) => {
            for (let i = 0; i < count; i++) nc.publish("a", "x".repeat(4000));
            return nc.flush();
        };
        await reader.has("live");
        reader.pause();
        await publish(4000);
        // When the socket has room again, the node encrypts full batches of its backlog.
        await new Promise((resolve) => {
            reader.resume().on("data", function pauseLater() {
                if (reader.text.length > 5e6) resolve(reader.pause().off("data", pauseLater));
            });
        });
        await until(async () => {
            await publish(1000);
            return (await server.page("varz")).slow_consumers > 0;
        });
        await until(() => reader.resume().closed);
        assert.match(reader.events().at(-1).reason, /Slow Consumer/);
    });

    it("tells a reader that its token has expired, and takes long tokens from cookies and Bearer", async (t) => {
        const secret = "s".repeat(32);
        fs.writeFileSync(file("secret"), secret);
        const server = await httpNode(
            "no_tls: true, token_cookie: t",
            `authorization { timeout: 45, tokens: [ { secret_file: "${file("secret")}", permissions { subscribe: "{{sub}}" } } ] }`,
        );
        t.after(() => server.stop());
        const token = (seconds) => {
            const text = [
                { alg: "HS256" },
                { sub: "ann", exp: Math.floor(Date.now() / 1000) + seconds, more: "x".repeat(1500) },
            ]
                .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
                .join(".");
            return `${text}.${createHmac("sha256", secret).update(text).digest("base64url")}`;
        };
        const { messages } = await webSocketConversation(
            new WebSocket(`ws://127.0.0.1:${server.websocketPort}`, {
                headers: { Authorization: `Bearer ${token(600)}` },
            }),
            (socket) => socket.send("CONNECT {}\r\nEND\r\n"),
        );
        assert.match(messages.join(""), /\+OK/);
        const text = await until(async () => {
            // on a slow machine, the token can expire before the login
            const answer = await tcpResponse(
                server.websocketPort,
                head("GET /subscribe?subject=ann", `Cookie: t=${token(2)}`),
            );
            return answer.includes('"live"') && answer;
        });
        assert.match(text, /{"event":"closed","reason":"User Authentication Expired"}\n$/);
    });

    it("sends readers elsewhere in lame duck mode, also with TLS", async (t) => {
        execFileSync(
            "openssl",
            [
                "req",
                "-x509",
                "-newkey",
                "ec",
                "-pkeyopt",
                "ec_paramgen_curve:P-256",
                "-nodes",
                "-subj",
                "/CN=x",
                "-keyout",
                file("server.key"),
                "-out",
                file("server.pem"),
            ],
            { stdio: "ignore" },
        );
        const server = await httpNode(
            `tls { cert_file: "${file("server.pem")}", key_file: "${file("server.key")}" }`,
            USERS,
        );
        t.after(() => server.kill());
        const reader = open(
            server,
            post("/publish/a", "", `Authorization: ${basic("all")}`) +
                head("GET /subscribe?subject=news", `Authorization: ${basic("reader")}`, "Accept: text/event-stream"),
            tls.connect(server.websocketPort, "127.0.0.1", { rejectUnauthorized: false }),
        );
        await reader.has("event: live");
        server.signal("ldm");
        await reader.has('event: closed\ndata: {"reason":"Lame Duck Mode"}\n\n');
        await until(() => reader.closed);
    });
});

describe("catching up over HTTP", () => {
    let server;
    before(async () => {
        server = await httpNode("no_tls: true", 'last_value: [ { subject: "chat.>", history: 3 } ]');
    });
    after(() => server.stop());

    async function visit(query, ...fields) {
        const reader = await subscribe(server, `subject=chat.*${query}`, ...fields);
        await until(() => /live.*}\n/s.test(reader.text));
        reader.destroy();
        return reader;
    }
    const names = (reader) => reader.events().map((event) => event.event ?? event.data);

    it("resumes with Last-Event-ID or the parameter, and reports a gap", async () => {
        const first = await visit("", "Accept: text/event-stream");
        const [, id] = first.text.match(/\nid: ([\w-]+)\nevent: live\ndata: {}\n\n/);
        await server.post("/publish/chat.a", "one");
        await server.post("/publish/chat.b", "two");
        const second = await visit("&last_event_id=ignored", `Last-Event-ID: ${id}`);
        assert.deepEqual(names(second), ["one", "two", "live"]);
        assert.equal(second.events()[0].reply, undefined);
        assert.deepEqual(names(await visit(`&last_event_id=${second.events()[0].id}`)), ["two", "live"]);
        assert.deepEqual(names(await visit(`&last_event_id=older&lastEventId=${second.events()[0].id}`)), [
            "two",
            "live",
        ]);
        assert.deepEqual(names(await visit("&last_event_id=a%0d%0aPUB")), ["gap", "one", "two", "live"]);
        assert.equal((await fetch(`${server.webUrl}/subscribe?subject=$SYS.CATCH_UP`)).status, 400);
        await server.post("/publish/chat.b", "");
        const third = await visit(`&last_event_id=${second.events()[1].id}`);
        assert.deepEqual(names(third), ["", "live"]);
        assert.deepEqual(names(await visit(`&last_event_id=${third.events()[0].id}`)), ["live"]);
    });
});
