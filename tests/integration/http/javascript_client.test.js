"use strict";
// natter.js against a cluster behind a round-robin proxy, and other libraries that read history messages.

const { describe, it } = require("node:test");
const assert = require("node:assert/strict");
const { randomUUID } = require("node:crypto");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const { fetchEventSource } = require("@microsoft/fetch-event-source");
const { EventSource } = require("eventsource");
const nats = require("nats");
const ws = require("ws");
const { clusterBlock, dial, pause, startNode, until } = require("../../support/harness");
const { tokenEntry, tokenOf } = require("../../support/js/tokens.js");
const { importClient } = require("./served_client.js");

const CONFIG = `
    accounts {
        WEB { users: [ { user: web, password: x } ]
              last_value: [ { subject: "orders.*", history: 10000 }
                            { subject: "room.*", history: 10000 }, "price.*", { subject: "burst", history: 10 }
                            { subject: "online.*", presence: true, grace: "30s" }
                            { subject: "brief.*", presence: true, grace: "100ms" } ] }
    }
    authorization { timeout: 45, tokens: [ ${tokenEntry(`account: WEB, permissions {
        subscribe: [ "room.{{rooms}}", "orders.*", "price.*", "online.*", "brief.*", "burst", "plain.>" ]
        publish: [ "online.{{sub}}", "brief.{{sub}}", "plain.>", "price.{{rooms}}" ] }`)} ] }`;

const numbers = (count, first = 0) => Array.from({ length: count }, (_, i) => String(first + i));
const basic = (user) => ({ authorization: `Basic ${btoa(`${user}:x`)}` });
const inSeconds = (seconds) => Math.ceil(Date.now() / 1000) + seconds;

// Nodes behind a proxy. The backend publishes at the last node.
class Site {
    nodes = [];
    paths = []; // of all requests
    upgrades = 0;
    streams = new Set(); // { from, to } of the open responses and WebSockets
    intercept; // (request, socket) returns true if it has handled a request
    cleanups = [];

    static async start(t, count = 1, settings = CONFIG) {
        const site = new Site();
        t.after(() => Promise.all(site.cleanups.map((cleanup) => cleanup())));
        while (site.nodes.length < count) {
            const routes = site.nodes.map(({ routePort }) => routePort);
            const config = (node, text = settings) => `${text}\n${count > 1 ? clusterBlock(node, routes) : ""}`;
            site.nodes.push(await startNode(config, "no_tls: true, http: true, token_cookie: token", { killAfter: t }));
        }
        for (const node of site.nodes)
            await until(
                async () => (await node.page("routez")).num_routes === count - 1 && (await node.fetch("readyz")).ok,
            );
        const proxy = http.createServer({ keepAliveTimeout: 0 }, (request, response) =>
            site.forward(request, response),
        );
        proxy.on("upgrade", (request, socket) => site.upgrade(request, socket));
        await once(proxy.listen(0, "127.0.0.1"), "listening");
        site.cleanups.push(
            () => proxy.close(),
            () => proxy.closeAllConnections(),
        );
        return Object.assign(site, { url: `http://127.0.0.1:${proxy.address().port}` });
    }

    nextPort({ url }) {
        return this.nodes[(this.paths.push(url) - 1) % this.nodes.length].websocketPort;
    }

    upgrade(request, to) {
        const port = this.nextPort(request);
        this.upgrades++;
        to.on("error", () => {});
        this.cleanups.push(() => to.destroy());
        if (this.intercept?.(request, to)) return;
        const from = dial(port).on("error", () => to.destroy());
        const stream = { from, to };
        this.streams.add(stream);
        from.write(
            `GET ${request.url} HTTP/1.1\r\n${Object.entries(request.headers)
                .map((h) => `${h.join(": ")}\r\n`)
                .join("")}\r\n`,
        );
        to.on("close", () => this.streams.delete(stream) && from.destroy())
            .pipe(from)
            .pipe(to);
    }

    forward(request, to) {
        const { method, headers, url: path } = request;
        const port = this.nextPort(request);
        if (this.intercept?.(request, request.socket)) return;
        const upstream = http.request({ host: "127.0.0.1", port, method, headers, path, agent: false }, (from) => {
            const stream = { from, to };
            this.streams.add(stream);
            to.on("close", () => this.streams.delete(stream));
            from.on("error", () => to.destroy()).pipe(to.writeHead(from.statusCode, from.headers));
        });
        to.on("close", () => upstream.destroy());
        request.pipe(upstream).on("error", () => (to.headersSent ? to.destroy() : to.writeHead(502).end()));
    }

    answerWith502() {
        this.intercept = (request, socket) => socket.end("HTTP/1.1 502 Down\r\nConnection: close\r\n\r\n");
    }

    cutStreams() {
        this.streams.forEach(({ to }) => to.destroy());
    }

    silenceStreams() {
        this.streams.forEach(({ from }) => from.unpipe());
    }

    // Publishes all payloads in one batch, and returns the id of the last one.
    async publish(subject, ...payloads) {
        const response = await fetch(`http://127.0.0.1:${this.nodes.at(-1).websocketPort}/publish`, {
            method: "POST",
            headers: basic("web"),
            body: payloads.map((data) => `${JSON.stringify({ subject, data })}\n`).join(""),
        });
        assert.ok(response.ok);
        return response.headers.get("nats-event-id");
    }

    // Publishes rising numbers to each subject while <action> runs, and once more. Returns these numbers.
    async withTraffic(subjects, action) {
        let [count, isDone] = [0, false];
        const round = (number) => Promise.all(subjects.map((subject) => this.publish(subject, String(number))));
        const rounds = async () => {
            while (!isDone) await Promise.all([round(count++), pause(20)]);
        };
        await Promise.all([
            rounds(),
            action().finally(() => {
                isDone = true;
            }),
        ]);
        await round(count++);
        return numbers(count);
    }

    // Returns a client of Ann, with the list <states>. <constants> are for importClient().
    async connect(claims = () => ({}), constants = {}, options = {}) {
        const { connect } = await importClient(this.nodes[0], constants);
        const states = [];
        const token = async () => tokenOf("ann", { rooms: ["a", "b", "c"], ...claims() });
        const natter = connect({ url: this.url, token, onstate: (state) => states.push(state), ...options });
        this.cleanups.push(() => natter.close());
        return Object.assign(natter, { states });
    }
}

// Returns a subscription when it is live or refused. Its list <got> has the payloads, and other events as words.
async function subscribe(natter, pattern, options) {
    const got = [];
    let isLive = false;
    const sub = natter.subscribe(
        pattern,
        {
            onlive: () => {
                isLive = true;
            },
            ongap: () => got.push("gap"),
            onrefused: () => got.push("refused"),
            ondeleted: pattern.startsWith("price") ? ({ subject }) => got.push(`no ${subject}`) : undefined,
            ...options,
        },
        ({ data }) => got.push(data),
    );
    await until(() => isLive || got.includes("refused"));
    return { ...sub, got };
}

const subscribeAll = (natter, ...patterns) => Promise.all(patterns.map((pattern) => subscribe(natter, pattern)));

function watchPeople(natter, options) {
    const got = [];
    natter.presence("online.*", { as: "online.ann", ...options }, (people) =>
        got.push([...people.keys()].sort().join()),
    );
    return { got };
}

async function receives({ got }, expected) {
    await until(() => got.length >= expected.length).catch(() => {});
    assert.deepEqual(got, expected);
}

// A WebSocket of the package ws that calls onsend(text) for each frame, and lets onframe(socket, bytes, deliver) handle
// its input.
const watchedSocket = ({ onsend, onframe = (socket, bytes, deliver) => deliver(bytes) }) =>
    class extends ws.WebSocket {
        send(bytes) {
            onsend?.(String(Buffer.from(bytes)));
            super.send(bytes);
        }

        set onmessage(listener) {
            this.on("message", (bytes) => onframe(this, bytes, (data) => listener({ data })));
        }
    };

describe("natter.js", { concurrency: 3 }, () => {
    it("renews its token on the same connection, and keeps bursts and a status", async (t) => {
        const site = await Site.start(t);
        let [tokens, logins] = [0, 0];
        const natter = await site.connect(
            () => (++tokens === 1 ? { exp: inSeconds(20) } : {}),
            { HOLD_MS: 100 },
            {
                WebSocket: watchedSocket({
                    onsend: (text) => {
                        logins += text.includes("CONNECT ");
                    },
                }),
            },
        );
        const [status, burst] = await subscribeAll(natter, "online.ann", "burst");
        watchPeople(natter);
        await receives(status, ["online"]);
        await site.publish("online.ann", "busy");
        let count = 0;
        for (let after = 0; after < 3; after += logins > 1, count += 20) {
            await site.publish("burst", ...numbers(20, count));
            await pause(100);
        }
        await receives(burst, numbers(count));
        assert.deepEqual([status.got, natter.states, site.upgrades, tokens], [["online", "busy"], ["live"], 1, 2]);
    });

    it("reconnects with the new token if that names another user", async (t) => {
        const site = await Site.start(t);
        let claims = {};
        const natter = await site.connect(() => claims);
        const a = await subscribe(natter, "room.a");
        claims = { sub: "bob", rooms: ["a", "z"] };
        const z = await subscribe(natter, "room.z");
        await Promise.all([site.publish("room.a", "1"), site.publish("room.z", "1")]);
        for (const sub of [a, z]) await receives(sub, ["1"]);
        assert.deepEqual([natter.states, site.upgrades], [["live", "reconnecting", "live"], 2]);
    });

    it("joins and reconnects with its valid token while token() fails", async (t) => {
        const site = await Site.start(t);
        let [isDown, failures] = [false, 0];
        const natter = await site.connect(() => {
            if (isDown) throw new Error(`failure ${++failures}`);
            return failures > 0 ? { rooms: [..."abz"] } : {};
        });
        const a = await subscribe(natter, "room.a");
        isDown = true;
        const b = await subscribe(natter, "room.b");
        site.cutStreams();
        await Promise.all([site.publish("room.a", "1"), site.publish("room.b", "1"), site.publish("room.z", "1")]);
        for (const sub of [a, b]) await receives(sub, ["1"]);
        assert.equal(failures, 0);
        const z = subscribe(natter, "room.z");
        await until(() => failures > 1);
        await natter.publish("plain.a", "does not wait");
        isDown = false;
        await receives(await z, ["1"]);
        assert.deepEqual(natter.states, ["live", "reconnecting", "live"]);
    });

    it("joins a new room after token() has failed until the end of a login", async (t) => {
        const site = await Site.start(t);
        let rooms;
        const natter = await site.connect(() => {
            if (!natter.states.includes("live")) return { exp: inSeconds(3) };
            if (!rooms) throw new Error("down");
            return { rooms };
        });
        await subscribe(natter, "room.a");
        await until(() => natter.state !== "live");
        rooms = ["a"];
        await until(() => natter.state === "live");
        rooms = ["a", "z"];
        assert.deepEqual((await subscribe(natter, "room.z")).got, []);
    });

    it("stays connected if the subject to hold is invalid", async (t) => {
        const site = await Site.start(t);
        const natter = await site.connect();
        const refused = new Set(),
            subjects = ["online.*", "online.", "online..a", "online.a b", 'online.a"b', "plain.a"];
        for (const as of subjects) watchPeople(natter, { as, onrefused: ({ subject }) => refused.add(subject) });
        await until(() => refused.size === subjects.length || site.upgrades > 1);
        assert.deepEqual(natter.states, ["live"]);
    });

    it("asks for one token for a batch of refusals", async (t) => {
        const site = await Site.start(t);
        let tokens = 0;
        const natter = await site.connect(() => (++tokens > 1 ? { rooms: numbers(10) } : {}));
        const revoked = await subscribe(natter, "room.a");
        const subs = await subscribeAll(natter, ...numbers(20).map((i) => `room.${i}`));
        assert.deepEqual(
            subs.map(({ got }) => got.length),
            numbers(20).map((i) => Number(i >= 10)),
        );
        assert.deepEqual([revoked.got, tokens, site.upgrades], [["refused"], 2, 1]);
    });

    it("names the limit that refuses a subscription, and leaves a node that has no room for its old ones", async (t) => {
        const site = await Site.start(t);
        const [first, second] = [await site.connect(), await site.connect()];
        const old = await subscribe(first, "room.a");
        const [{ to }] = site.streams;
        await subscribeAll(second, ...numbers(999).map((i) => `plain.${i}`));
        const refusal = await new Promise((onrefused) => second.subscribe("room.b", { onrefused }, () => {}));
        assert.match(refusal.message, /maximum subscriptions/i);
        site.answerWith502();
        to.destroy();
        await until(async () => (await subscribe(second, "room.b")).got.length === 0);
        const { upgrades } = Object.assign(site, { intercept: undefined });
        await until(() => site.upgrades > upgrades + 1);
        second.close();
        await site.publish("room.a", "still");
        await receives(old, ["still"]);
    });

    it("reconnects for a new cookie", async (t) => {
        const site = await Site.start(t);
        let cookie;
        const natter = await site.connect(
            undefined,
            {},
            {
                token() {
                    cookie = `token=${tokenOf("ann", { rooms: cookie ? ["a", "b"] : ["a"] })}`;
                },
                WebSocket: class extends WebSocket {
                    constructor(url) {
                        super(url, { headers: { cookie } });
                    }
                },
            },
        );
        const subs = [
            await subscribe(natter, "room.a"),
            await subscribe(natter, "room.b"),
            await subscribe(natter, "room.c"),
        ];
        assert.deepEqual([subs.map(({ got }) => got), site.upgrades], [[[], [], ["refused"]], 3]);
    });

    it("joins and leaves under traffic: its first kept subject, one of another rule, and overlapping ones", async (t) => {
        const site = await Site.start(t, 2);
        const natter = await site.connect();
        const subs = await subscribeAll(natter, "plain.a");
        let left;
        const sent = await site.withTraffic(["room.a", "room.b", "orders.a", "plain.a"], async () => {
            await until(() => subs[0].got.length > 5);
            left = await subscribe(natter, "room.a");
            subs.push(...(await subscribeAll(natter, "room.b", "orders.a")));
            left.close();
            left.got.length = 0;
            subs.push(...(await subscribeAll(natter, "room.a", "room.b", "orders.*")));
        });
        for (const sub of subs) await receives(sub, sent);
        assert.deepEqual([left.got, natter.states, site.upgrades], [[], ["live"], 1]);
    });

    it("gets the histories of 200 long subjects in one round trip", async (t) => {
        const site = await Site.start(t);
        const subjects = numbers(200).map(() => `orders.${randomUUID()}`);
        for (const subject of subjects) await site.publish(subject, "old", subject);
        const frames = [];
        const natter = await site.connect(
            undefined,
            {},
            { WebSocket: watchedSocket({ onsend: (text) => frames.push(text) }) },
        );
        await subscribe(natter, "plain.a");
        frames.length = 0;
        const subs = await Promise.all(subjects.map((subject) => subscribe(natter, subject, { last: 1 })));
        assert.deepEqual(
            subs.flatMap(({ got }) => got),
            subjects,
        );
        assert.equal(frames.filter((text) => !/^P[IO]NG\r\n$/.test(text)).length, 1);
    });

    it("leaves a draining node, and survives a killed one", async (t) => {
        const site = await Site.start(t, 3);
        const natter = await site.connect();
        const people = watchPeople(natter);
        const room = await subscribe(natter, "room.a");
        await receives(
            room,
            await site.withTraffic(["room.a"], async () => {
                site.nodes[0].signal("SIGUSR2");
                await until(() => natter.states.length === 3);
                await site.nodes[1].kill();
                await until(() => natter.states.length === 5);
            }),
        );
        await receives(people, ["online.ann"]);
    });

    it("begins with the last messages, or after the id of a publish or a message", async (t) => {
        const site = await Site.start(t, 2);
        const after = await site.publish("room.a", "0", "1");
        await site.publish("room.a", "2", "3", "4");
        const natter = await site.connect();
        const ids = [];
        natter.subscribe("room.a", ({ id }) => ids.push(id));
        await until(() => ids.length === 5);
        const starts = [{ after }, { last: 2 }, { after: ids[3] }, { last: 0 }, { after: "unknown" }];
        const subs = await Promise.all(starts.map((options) => subscribe(natter, "room.a", options)));
        await site.publish("room.a", "");
        for (const [i, got] of ["234", "34", "4", "", ["gap", ..."01234"]].entries())
            await receives(subs[i], [...got, ""]);
    });

    it("goes on in the middle of a history, wherever frames and connections end", async (t) => {
        const site = await Site.start(t);
        await site.publish("room.a", ...numbers(150));
        const onframe = (socket, bytes, deliver) => {
            for (let at = 0; at < bytes.byteLength && socket.readyState === socket.OPEN; at += 7) {
                deliver(bytes.slice(at, at + 7));
                if ((socket.parts = (socket.parts ?? 0) + 1) === 700) socket.terminate();
            }
        };
        const natter = await site.connect(undefined, { QUICK_RETRIES: 99 }, { WebSocket: watchedSocket({ onframe }) });
        await receives(await subscribe(natter, "room.a", { last: 100 }), numbers(100, 50));
        assert.ok(site.upgrades > 2);
    });

    it("reports a gap only to the subscription that has one", async (t) => {
        const site = await Site.start(t);
        const [burst, room] = await subscribeAll(await site.connect(), "burst", "room.a");
        site.answerWith502();
        site.cutStreams();
        await Promise.all([site.publish("burst", ...numbers(11)), site.publish("room.a", "missed")]);
        site.intercept = undefined;
        await receives(burst, ["gap", ...numbers(10, 1)]);
        await receives(room, ["missed"]);
    });

    it("publishes to one subject in order, and after the subscriptions before it", async (t) => {
        const site = await Site.start(t);
        const natter = await site.connect();
        const [plain] = await Promise.all([
            subscribe(natter, "plain.a"),
            ...numbers(30).map((n) => natter.publish("plain.a", n)),
        ]);
        await receives(plain, numbers(30));
    });

    it("holds a published status through a reconnect, and releases it with its last watcher", async (t) => {
        const site = await Site.start(t);
        const natter = await site.connect();
        const status = await subscribe(natter, "online.ann");
        watchPeople(natter);
        await natter.publish("online.ann", "busy");
        site.cutStreams();
        await until(() => natter.states.length === 3);
        site.cutStreams();
        await natter.publish("online.ann", "away");
        await receives(status, ["online", "busy", "away"]);

        const brief = await subscribe(natter, "brief.*", { ondeleted: ({ reason }) => brief.got.push(reason) });
        const [first, second] = numbers(2).map(() => natter.presence("brief.*", { as: "brief.ann" }, () => {}));
        first.close();
        await natter.publish("brief.ann", "still");
        second.close();
        await receives(brief, ["online", "still", "client_gone"]);
    });

    it("keeps a published status when another tab opens or reconnects, unless that tab has a value", async (t) => {
        const site = await Site.start(t);
        const [first, second] = [await site.connect(), await site.connect()];
        const status = await subscribe(first, "online.ann");
        watchPeople(first);
        await first.publish("online.ann", "busy");
        await receives(watchPeople(second), ["online.ann"]);
        [...site.streams].at(-1).to.destroy();
        await until(() => second.states.length === 3);
        watchPeople(second, { value: "away" });
        await receives(status, ["online", "busy", "away"]);
    });

    it("reports a gap at the first reconnect after a reload has added or removed a history", async (t) => {
        const site = await Site.start(t);
        const natter = await site.connect();
        let lives = 0;
        const [all, latest] = [undefined, 0].map((last) => {
            const got = [];
            natter.subscribe("plain.a", { last, onlive: () => lives++, ongap: () => got.push("gap") }, ({ data }) =>
                got.push(data),
            );
            return got;
        });
        // Publishes one message before an interruption and one during it. Returns what both subscriptions have got.
        const interrupt = async (before, during) => {
            await site.publish("plain.a", before);
            await until(() => all.includes(before) && latest.includes(before));
            lives = 0;
            site.answerWith502();
            site.cutStreams();
            await site.publish("plain.a", during);
            site.intercept = undefined;
            await until(() => lives === 2);
            return [all, latest].map((got) => got.splice(0).join(" "));
        };
        await until(() => lives === 2);
        await site.nodes[0].reloadAndWait(CONFIG.replace('"burst", history', '"plain.a", history'));
        assert.deepEqual(await interrupt("1", "2"), ["1 gap 1 2", "1 gap"]);
        assert.deepEqual(await interrupt("3", "4"), ["3 4", "3 4"]);
        await site.nodes[0].reloadAndWait(CONFIG);
        assert.deepEqual(await interrupt("5", "6"), ["5 gap", "5 gap"]);
        assert.deepEqual(await interrupt("7", "8"), ["7", "7"]);
    });

    it("delivers once to each of overlapping and equal patterns, and refuses invalid ones", async (t) => {
        const site = await Site.start(t);
        const natter = await site.connect();
        const bad = await subscribeAll(natter, "plain..a", "plain.a 1\r\nX", "", `plain.${"x".repeat(5000)}`);
        const subs = await subscribeAll(natter, "plain.*.b", "plain.a.*", "plain.a.*", "plain.>");
        await site.publish("plain.a.b", ..."xyxxz");
        await site.publish("plain.a.b", "end");
        for (const sub of subs) await receives(sub, [..."xyxxz", "end"]);
        assert.deepEqual([bad.map(({ got }) => got.join()), site.upgrades], [Array(4).fill("refused"), 1]);
    });

    it("reports only differences after an outage with 502", async (t) => {
        const site = await Site.start(t);
        for (const name of "abc") await site.publish(`price.${name}`, name);
        const natter = await site.connect();
        const prices = await subscribe(natter, "price.*");
        site.answerWith502();
        site.cutStreams();
        await Promise.all([site.publish("price.a", "new"), site.publish("price.b", "")]);
        await until(() => site.upgrades > 2);
        site.intercept = undefined;
        await receives(prices, [..."abc", "new", "no price.b"]);
    });

    it("tells a refused WebSocket from an unreachable node, with one request", async (t) => {
        for (const diagnosis of [/^WebSocket refused/, /^unreachable/]) {
            const site = await Site.start(t);
            site.intercept = ({ headers }, socket) => headers.upgrade && socket.destroy();
            if (diagnosis.test("unreachable")) site.answerWith502();
            let reason;
            const natter = await site.connect(
                undefined,
                {},
                {
                    onstate: (state, error) => {
                        reason = error?.message;
                    },
                },
            );
            natter.subscribe("room.a", () => {});
            await until(() => site.upgrades > 5);
            assert.match(reason, diagnosis);
            assert.equal(site.paths.length - site.upgrades, 1);
        }
    });

    it("leaves a silent node and a hanging handshake", async (t) => {
        const site = await Site.start(t);
        const room = await subscribe(
            await site.connect(undefined, { HEARTBEAT_MS: 100, SILENCE_MS: 1000, RESPONSE_TIMEOUT_MS: 2000 }),
            "room.a",
        );
        const hanging = site.upgrades + 1;
        site.intercept = () => site.upgrades === hanging;
        site.silenceStreams();
        await site.publish("room.a", "missed");
        await receives(room, ["missed"]);
    });

    it("leaves a silent node no later if it renews its token meanwhile", async (t) => {
        const site = await Site.start(t);
        const natter = await site.connect(() => ({ exp: inSeconds(10) }), { HEARTBEAT_MS: 10_000, SILENCE_MS: 1000 });
        await subscribe(natter, "room.a");
        site.silenceStreams();
        await pause(14_000); // the client's timer is in this process, so it fires first on a busy machine too
        assert.notDeepEqual(natter.states, ["live"]);
    });

    it("catches up over a slow link, on which a PONG waits behind frames that take seconds", async (t) => {
        const site = await Site.start(t);
        const messages = Array.from({ length: 3 }, (_, i) => String(i).repeat(15000));
        for (const message of messages) await site.publish("room.a", message);
        let link = Promise.resolve();
        let delayMs = 0;
        const onframe = (socket, bytes, deliver) => {
            // Each PONG arrives in a later frame, and only the first frame after the login is fast.
            for (const part of Buffer.from(bytes)
                .toString("latin1")
                .split(/(?=PONG\r\n)/)) {
                const ms = delayMs;
                link = link.then(() => pause(ms)).then(() => deliver(Buffer.from(part, "latin1")));
                if (part.startsWith("INFO")) delayMs = 800;
            }
        };
        const natter = await site.connect(
            undefined,
            { HEARTBEAT_MS: 20_000, SILENCE_MS: 400 },
            { WebSocket: watchedSocket({ onframe }) },
        );
        await receives(await subscribe(natter, "room.a"), messages);
        assert.deepEqual(natter.states, ["live"]);
    });

    it("pings an idle node, and stays as long as that answers", async (t) => {
        const site = await Site.start(t);
        let pings = 0;
        const natter = await site.connect(
            undefined,
            { HEARTBEAT_MS: 100 },
            {
                WebSocket: watchedSocket({
                    onsend: (text) => {
                        pings += text === "PING\r\n";
                    },
                }),
            },
        );
        await subscribe(natter, "room.a");
        await until(() => pings > 10);
        assert.deepEqual(natter.states, ["live"]);
    });

    it("leaves a node that does not answer new subscriptions, however many follow", async (t) => {
        const site = await Site.start(t);
        const natter = await site.connect(undefined, { HEARTBEAT_MS: 1e6, SILENCE_MS: 1000 });
        await subscribe(natter, "room.a");
        site.silenceStreams();
        await until(() => {
            natter.subscribe("plain.b", () => {});
            return natter.states.includes("reconnecting") || pause(200);
        });
    });

    it("reconnects when the browser comes online, also during a handshake after many failures", async (t) => {
        const site = await Site.start(t);
        const { connect } = await importClient(site.nodes[0], {
            SILENCE_MS: 1e6,
            RESPONSE_TIMEOUT_MS: 1e6,
            RETRY_MS_MIN: 1,
            RETRY_MS_MAX: 1e9,
        });
        const browser = new EventTarget();
        globalThis.addEventListener = browser.addEventListener.bind(browser);
        const natter = connect({ url: site.url, user: "web", pass: "x" });
        const subscribed = subscribe(natter, "room.a");
        delete globalThis.addEventListener;
        site.cleanups.push(() => natter.close());
        const room = await subscribed;
        site.intercept = ({ headers }) => headers.upgrade;
        site.silenceStreams();
        await site.publish("room.a", "missed");
        for (let count = 2; count < 30; count++) {
            // enough for a backoff of hours
            browser.dispatchEvent(new Event("online"));
            await until(() => site.upgrades >= count);
        }
        site.intercept = undefined;
        browser.dispatchEvent(new Event("online"));
        await receives(room, ["missed"]);
    });

    it("leaves a room although its last status was not sent yet", async (t) => {
        const natter = await (await Site.start(t)).connect();
        let members;
        natter.presence("brief.*", (all) => {
            members = all;
        });
        const own = natter.presence("brief.*", { as: "brief.ann" }, () => {});
        await until(() => members?.size === 1);
        const published = natter.publish("brief.ann", "idle");
        own.close();
        await published;
        const { got } = await subscribe(natter, "plain.a");
        await natter.publish("plain.a", "end");
        await until(() => got.includes("end") && members.size === 0);
    });

    it("does not use up the rate limit when many tabs hold the same subject", async (t) => {
        const site = await Site.start(
            t,
            1,
            CONFIG.replace("account: WEB,", "$& limits { max_messages_per_second: 2 },"),
        );
        for (let tab = 0; tab < 10; tab++) {
            const natter = await site.connect();
            await new Promise((resolve) => natter.presence("online.*", { as: "online.ann" }, resolve));
        }
        assert.doesNotMatch(site.nodes[0].log, /quota.exceeded/);
    });

    it("publishes the bytes that a buffer had at the time of the call", async (t) => {
        const natter = await (await Site.start(t)).connect();
        const { got } = await subscribe(natter, "plain.a");
        const buffer = Buffer.alloc(1);
        await Promise.all(numbers(3).map((digit) => natter.publish("plain.a", buffer.fill(digit))));
        await until(() => got.length >= 3);
        assert.deepEqual(got, numbers(3));
    });

    it("reports a refused token and a refused presence, and goes on watching", async (t) => {
        const site = await Site.start(t);
        const claims = { exp: 1 };
        const natter = await site.connect(() => claims, { HOLD_MS: 100 });
        const refusals = [];
        const people = watchPeople(natter, { as: "online.bob", onrefused: ({ subject }) => refusals.push(subject) });
        await until(() => natter.state === "unauthorized");
        delete claims.exp;
        await receives(people, [""]);
        await assert.rejects(natter.publish("online.bob", "busy"), { status: 403 });
        await site.publish("online.eve", "here");
        await receives(people, ["", "online.eve"]);
        assert.deepEqual(refusals, ["online.bob"]);
    });

    it("publishes every message whose id is null", async (t) => {
        const site = await Site.start(t, 1, CONFIG.replace("publish: [ ", '$&"room.a", '));
        const [browser, backend] = [await site.connect(), await site.connect()];
        const room = await subscribe(browser, "room.a");
        for (const [i, natter] of [browser, browser, backend, backend].entries())
            await natter.publish("room.a", String(i), { id: null });
        await site.publish("room.a", "4");
        await until(() => room.got.includes("4"));
        assert.deepEqual(room.got, numbers(5));
    });

    it("recognizes an id and a rollup after a proxy has changed the case of their headers", async (t) => {
        const config = (node, route) => `${CONFIG}\n${clusterBlock(node, route ? [route] : [])}`;
        const start = () => startNode(config, "no_tls: true, http: true", { killAfter: t });
        const [site, one, other] = [new Site(), await start(), await start()];
        t.after(() => site.cleanups.forEach((cleanup) => cleanup()));
        const urlOf = (node) => `http://127.0.0.1:${node.websocketPort}`;
        const post = (node, body, headers) =>
            fetch(`${urlOf(node)}/publish/room.a`, { method: "POST", body, headers: { ...basic("web"), ...headers } });
        const natter = await site.connect(undefined, {}, { url: urlOf(one) });
        const room = await subscribe(natter, "room.a", { ondeleted: () => room.got.push("deleted") });

        // The nodes have no route yet, so both accept the id.
        await post(one, "twice", { "Idempotency-Key": "x" });
        await post(other, "twice", { "nats-header-nats-msg-id": "x" });
        await post(other, "once");
        await other.reloadAndWait(one.routePort);
        await until(() => room.got.includes("once"));
        await post(one, "", { "nats-header-nats-rollup": "sub" });
        await receives(room, ["twice", "once", "deleted"]);
    });

    it("repeats a publish only after 401 or 403, and survives an exception in a callback", async (t) => {
        const site = await Site.start(t);
        const claims = [{ exp: 1 }];
        const natter = await site.connect(() => claims.pop());
        await natter.publish("plain.first", "x");
        await assert.rejects(natter.publish("room.a", "x"), { status: 403 });
        await assert.rejects(natter.request("plain.nobody", "x"), { status: 503 });
        site.answerWith502();
        await assert.rejects(natter.publish("plain.a", "x"), { status: 502 });
        assert.equal(site.paths.length, 6);
        await assert.rejects(natter.publish("plain.a", { a: 1 }), TypeError);
        site.intercept = undefined;

        natter.subscribe("plain.a", () => {
            throw "an expected exception";
        });
        const service = await nats.connect({ servers: site.nodes[0].address, user: "web", pass: "x" });
        site.cleanups.push(() => service.close());
        service.subscribe("plain.ask", { callback: (error, message) => message.respond(message.headers.get("lang")) });
        await service.flush();
        const got = [];
        natter.subscribe("plain.a", ({ bytes, headers }) => got.push(bytes, headers));
        await natter.publish("plain.a", Uint8Array.of(255), { headers: { lang: "en" }, id: "7" });
        await receives({ got }, [Uint8Array.of(255), { lang: "en", "Nats-Msg-Id": "7" }]);
        assert.equal(await natter.request("plain.ask", "", { headers: { lang: "en" }, timeoutMs: 45_000 }), "en");
        natter.close();
        await until(() => site.streams.size === 0);
    });
});

describe("publishing over the WebSocket", { concurrency: 3 }, () => {
    const countPosts = (site) => site.paths.filter((path) => path.startsWith("/publish")).length;
    const publishAll = (natter, subject, list) => Promise.all(list.map((data) => natter.publish(subject, data)));

    // A client whose input waits in <held>, if that is a list. <deliver> passes text to the client.
    async function connectWithTap(site, constants) {
        const tap = { sent: "" };
        tap.natter = await site.connect(undefined, constants, {
            WebSocket: watchedSocket({
                onsend: (text) => {
                    tap.sent += text;
                },
                onframe(socket, bytes, deliver) {
                    tap.deliver = (text) => deliver(Buffer.from(text));
                    if (tap.held) tap.held.push(bytes);
                    else deliver(bytes);
                },
            }),
        });
        tap.release = () => {
            tap.held.forEach(tap.deliver);
            tap.held = undefined;
        };
        tap.hasSent = (count) => until(() => tap.sent.match(/PUB /g)?.length === count);
        await subscribe(tap.natter, "room.a");
        return tap;
    }

    it("rejects with the statuses of POST, and stays connected", async (t) => {
        const site = await Site.start(t);
        const [browser, backend] = [await site.connect(), await site.connect()];
        await subscribe(browser, "room.a");
        for (const natter of [browser, backend]) {
            assert.equal(countPosts(site), 0);
            await assert.rejects(natter.publish("room.a", "x"), { status: 403, message: /"room.a"/ });
            await assert.rejects(natter.publish("plain.*", "x"), { status: 400 });
            await assert.rejects(natter.publish("plain.a b", "x"), { status: 400 });
            await assert.rejects(natter.publish("plain.a", "x".repeat(66_000)), { status: 413 });
            await natter.publish("plain.a");
        }
        assert.deepEqual(browser.states, ["live"]);
    });

    it("renews the token once after 403, and keeps the order", async (t) => {
        const site = await Site.start(t, 2);
        let calls = 0;
        const natter = await site.connect(() => (calls++ > 0 ? { rooms: ["z"] } : {}));
        const price = await subscribe(natter, "price.z");
        await publishAll(natter, "price.z", numbers(100));
        await receives(price, numbers(100));
        assert.deepEqual([calls, countPosts(site)], [2, 0]);
    });

    it("reconnects once after 403 if it uses cookies, but not with a password", async (t) => {
        const site = await Site.start(
            t,
            1,
            CONFIG.replace("user: web, password: x }", "$&, { user: reader, password: x, permissions { publish: a } }"),
        );
        let rooms = ["a"];
        const natter = await site.connect(
            undefined,
            {},
            {
                token: undefined,
                WebSocket: class extends WebSocket {
                    constructor(url) {
                        super(url, { headers: { cookie: `token=${tokenOf("ann", { rooms })}` } });
                    }
                },
            },
        );
        const price = await subscribe(natter, "price.z");
        rooms = ["z"];
        await publishAll(natter, "price.z", numbers(100));
        await receives(price, numbers(100));
        await assert.rejects(natter.publish("price.a", "x"), { status: 403 });
        assert.deepEqual([site.upgrades, countPosts(site)], [3, 0]);

        const reader = await site.connect(undefined, {}, { token: undefined, user: "reader", pass: "x" });
        await subscribe(reader, "price.z");
        await assert.rejects(reader.publish("price.z", "x"), { status: 403 });
        assert.deepEqual(reader.states, ["live"]);
    });

    it("pipelines, finishes pending publishes in a drain, and sends new ones after the reconnect", async (t) => {
        const site = await Site.start(t);
        const plain = await subscribe(await site.connect(), "plain.a");
        const tap = await connectWithTap(site, { RECONNECT_WAIT_MS: 60_000 });
        tap.held = [];
        const published = publishAll(tap.natter, "plain.a", numbers(70));
        await tap.hasSent(64);
        tap.deliver('INFO {"ldm":true}\r\n');
        tap.release();
        await published;
        await receives(plain, numbers(70));
        assert.equal(tap.sent.split("CONNECT")[2].match(/PUB /g).length, 6);
    });

    it("never repeats an unconfirmed publish, and uses POST if it cannot reconnect", async (t) => {
        const site = await Site.start(t);
        const plain = await subscribe(await site.connect(), "plain.a");
        const tap = await connectWithTap(site, { SILENCE_MS: 1000, RECONNECT_WAIT_MS: 100 });
        tap.held = [];
        await assert.rejects(tap.natter.publish("plain.a", "0"), /unconfirmed: the node is silent/);
        await receives(plain, ["0"]);
        await tap.natter.publish("plain.a", "1");
        await receives(plain, ["0", "1"]);
        assert.equal(countPosts(site), 1);
    });

    it("does not let the first attempt of a publish at a hung node overwrite a newer value", async (t) => {
        const site = await Site.start(t, 2);
        const { natter } = await connectWithTap(site);
        const [hung] = site.nodes;
        const tasks = `/proc/${hung.pid}/task`;
        hung.signal("SIGSTOP");
        await until(() =>
            fs.readdirSync(tasks).every((id) => /\) T /.test(fs.readFileSync(`${tasks}/${id}/stat`, "utf8"))),
        );
        await natter.publish("price.a", "old"); // its retry goes to the other node
        await site.publish("price.a", "new");
        await pause(500); // the node cannot tell data from the last 20 ms of a stall from newer data
        hung.signal("SIGCONT");
        await until(async () => /reason="abandoned"\} 1/.test(await (await hung.fetch("metrics")).text()));
        await receives(await subscribe(natter, "price.a"), ["new"]);
    });

    it("sets a presence status again that its node has dropped after a long stall", async (t) => {
        const site = await Site.start(t);
        const natter = await site.connect();
        let members;
        natter.presence("online.*", { as: "online.ann" }, (all) => {
            members = all;
        });
        await until(() => members?.size === 1);
        site.nodes[0].signal("SIGSTOP");
        await pause(500);
        natter.publish("online.ann", "away").catch(() => {});
        await pause(11_000);
        site.nodes[0].signal("SIGCONT");
        await until(() => members.get("online.ann") === "away");
    });

    it("limits the bytes in flight, so that a login does not wait behind rate-limited messages", async (t) => {
        const tap = await connectWithTap(await Site.start(t));
        tap.held = [];
        const published = publishAll(tap.natter, "plain.a", Array(5).fill("x".repeat(20_000)));
        await until(() => tap.held.some((bytes) => Buffer.from(bytes).includes("+ACK")));
        assert.equal(tap.sent.match(/PUB /g).length, 2);
        tap.release();
        await published;
    });

    it("lists every value of a repeated header", async (t) => {
        const site = await Site.start(t);
        const natter = await site.connect();
        let got;
        await new Promise((onlive) => natter.subscribe("plain.a", { onlive }, (message) => (got = message)));
        await fetch(`${site.url}/publish`, {
            method: "POST",
            headers: basic("web"),
            body: '{"subject":"plain.a","data":"x","headers":{"Tag":"a","Tag":"b"}}',
        });
        await until(() => got);
        assert.deepEqual(got.headers, { Tag: "b" });
        assert.deepEqual(got.headerList, [
            ["Tag", "a"],
            ["Tag", "b"],
        ]);
    });

    it("sends headers as UTF-8, as a POST does", async (t) => {
        const site = await Site.start(t, 1, CONFIG.replace("account: WEB,", "$& backends: true,"));
        const [browser, backend, values] = [await site.connect(), await site.connect(), []];
        browser.subscribe("plain.a", ({ headers }) => values.push(headers.price));
        for (const natter of [browser, backend]) await natter.publish("plain.a", "x", { headers: { price: "é€" } });
        await until(() => values.length === 2);
        assert.deepEqual(values, ["é€", "é€"]);
    });

    it("rejects such headers from an end user, as a POST does", async (t) => {
        const site = await Site.start(t);
        const [connected, posting] = [await site.connect(), await site.connect()];
        await subscribe(connected, "plain.a");
        for (const natter of [connected, posting])
            await assert.rejects(natter.publish("plain.a", "x", { headers: { price: "é€" } }), {
                status: 403,
                message: /not printable ASCII/,
            });
    });

    it("keeps the order while it switches to POST and back", async (t) => {
        const site = await Site.start(t);
        const { natter, deliver } = await connectWithTap(site);
        const plain = await subscribe(natter, "plain.a");
        await publishAll(
            natter,
            "plain.a",
            numbers(9).map((n) => (n % 3 === 1 ? new Blob([n]) : n)),
        );
        deliver('INFO {"headers":true}\r\n'); // without acknowledgements
        await publishAll(natter, "plain.a", numbers(2, 9));
        await receives(plain, numbers(11));
        assert.equal(countPosts(site), 5);
    });

    it("does not time out while history is still arriving", async (t) => {
        const site = await Site.start(t);
        await site.publish("room.b", ...numbers(50));
        const tap = await connectWithTap(site, { RESPONSE_TIMEOUT_MS: 1500 });
        tap.held = [];
        tap.natter.subscribe("room.b", () => {});
        const published = tap.natter.publish("plain.a", "x");
        for (let i = 0; i < 40; i++) await pause(50).then(() => tap.deliver("PING\r\n"));
        tap.release();
        await published;
    });
});

describe("tokens that name only the needed subjects", { concurrency: 3 }, () => {
    const NARROW = CONFIG.replace(
        '"online.{{sub}}", "brief.{{sub}}"',
        '"brief.{{rooms}}", "ask.{{rooms}}", "room.{{rooms}}"',
    );

    // <issuer.calls> has the subjects of each call. While <issuer.gate> is a promise, the calls wait for it.
    async function start(t) {
        const site = await Site.start(t, 1, NARROW),
            issuer = { calls: [] };
        const natter = await site.connect(
            undefined,
            { HOLD_MS: 1e6 },
            {
                async token({ subjects }) {
                    issuer.calls.push(subjects);
                    await issuer.gate;
                    return tokenOf("ann", { rooms: subjects.map((subject) => subject.split(".")[1]) });
                },
            },
        );
        // Makes the client ask for a token, and returns a function that lets that call end.
        issuer.stall = async (cause) => {
            let release;
            const { length } = issuer.calls;
            issuer.gate = new Promise((resolve) => {
                release = resolve;
            });
            cause();
            await until(() => issuer.calls.length > length);
            return release;
        };
        return { site, natter, issuer };
    }

    it("cover subscriptions, presence, publishes, requests and answers, but no closed subscription", async (t) => {
        const { site, natter, issuer } = await start(t);
        const [a] = await subscribeAll(natter, "room.a", "room.b");
        a.close();
        await new Promise((resolve) =>
            natter.presence("brief.*", { as: "brief.c" }, (members) => members.size && resolve()),
        );
        await natter.publish("price.d", "x");
        await assert.rejects(natter.request("ask.e"), { status: 503 });
        assert.deepEqual(issuer.calls.at(-1), ["room.b", "brief.*", "brief.c", "ask.e", "price.d"]);
        assert.deepEqual([issuer.calls.length, site.upgrades], [4, 1]);

        const { connect, streamAnswer } = await importClient(site.nodes[0]);
        const asked = [];
        await streamAnswer(
            connect({ url: site.url, user: "web", pass: "x", token: ({ subjects }) => void asked.push(...subjects) }),
            "room.f",
            [],
        );
        assert.deepEqual(asked, ["room.f"]);
    });

    for (const transport of ["WebSocket", "POST"]) {
        it(`keep the recent subjects of publishes, and all unfinished ones (${transport})`, async (t) => {
            const { natter, issuer } = await start(t);
            if (transport === "WebSocket") await subscribe(natter, "plain.a");
            for (const room of "xyxyxy") await natter.publish(`price.${room}`, "x");
            assert.equal(issuer.calls.length, transport === "WebSocket" ? 3 : 2);
            issuer.calls.length = 0;
            await Promise.all(numbers(40).map((room) => natter.publish(`price.${room}`, "x")));
            assert.equal(issuer.calls.length, 1);
            await natter.publish("price.z", "x");
            assert.equal(issuer.calls[1].filter((subject) => subject.startsWith("price")).length, 32);
        });

        it(`are asked for again if a publish begins during a call of token() (${transport})`, async (t) => {
            const { site, natter, issuer } = await start(t);
            await (transport === "WebSocket" ? subscribe(natter, "plain.a") : natter.publish("plain.a"));
            const published = [];
            const release = await issuer.stall(() => published.push(natter.publish("price.x", "x")));
            published.push(natter.publish("price.y", "y"));
            await subscribe(await site.connect(), "plain.a"); // gives the node time to refuse it
            release();
            await Promise.all(published);
        });
    }

    it("restore a room and a presence that were opened again during a call of token()", async (t) => {
        const { site, natter, issuer } = await start(t);
        (await subscribe(natter, "room.a")).close();
        const release = await issuer.stall(() => natter.subscribe("room.b", () => {}));
        const a = await subscribe(natter, "room.a"); // the old token still allows it
        release();
        await receives(a, await site.withTraffic(["room.a"], () => until(() => issuer.calls.length === 3)));

        a.close();
        const releaseAgain = await issuer.stall(() => natter.subscribe("room.c", () => {}));
        let members;
        natter.presence("brief.*", { as: "brief.a" }, (all) => {
            members = all;
        });
        await until(() => members?.size === 1);
        releaseAgain();
        await until(() => issuer.calls.at(-1).includes("brief.a"));
        await subscribe(natter, "plain.a");
        await until(() => members.size === 1);
    });
});

describe("revoked tokens", { concurrency: 3 }, () => {
    // token() takes <issuer.rooms> and the time, and then awaits issuer.onissue().
    async function start(t, count = 1) {
        const site = await Site.start(t, count, CONFIG.replace("account: WEB,", "$& revocable: true,"));
        const issuer = { rooms: ["a", "b"], times: [], revoke: () => site.publish("$SYS.REVOKE.ann", "") };
        const natter = await site.connect(
            undefined,
            {},
            {
                async token() {
                    const iat = Math.floor(Date.now() / 1000),
                        token = tokenOf("ann", { rooms: issuer.rooms, iat, exp: iat + 600 });
                    issuer.times.push(performance.now());
                    await issuer.onissue?.();
                    return token;
                },
            },
        );
        issuer.revokeNextToken = () => {
            issuer.onissue = () => {
                issuer.onissue = undefined;
                return issuer.revoke();
            };
        };
        return { site, natter, issuer };
    }

    it("are replaced a second later, without a gap, and a lost room is refused", async (t) => {
        const { site, natter, issuer } = await start(t, 2);
        const [a, b] = await subscribeAll(natter, "room.a", "room.b");
        let revokedAt;
        await receives(
            a,
            await site.withTraffic(["room.a"], async () => {
                issuer.rooms = ["a"];
                revokedAt = performance.now();
                await issuer.revoke();
                await site.publish("room.b", "secret");
                await until(() => natter.state !== "live");
                await natter.publish("plain.a", "waits for the new token");
                await receives(b, ["refused"]);
            }),
        );
        assert.deepEqual([natter.states, issuer.times.length, site.upgrades], [["live", "reconnecting", "live"], 2, 2]);
        assert.ok(issuer.times[1] - revokedAt > 990);
    });

    it("are not reported as unauthorized if a new token is revoked before its login", async (t) => {
        const { natter, issuer } = await start(t);
        issuer.revokeNextToken();
        await subscribe(natter, "room.a");
        issuer.revokeNextToken();
        await issuer.revoke();
        await until(() => natter.states.length > 1 && natter.state === "live");
        assert.deepEqual([natter.states, issuer.times.length], [["live", "reconnecting", "live"], 4]);
    });

    it("are replaced if the client was offline, or was fetching a token", async (t) => {
        const { site, natter, issuer } = await start(t);
        await subscribe(natter, "room.a");
        site.answerWith502();
        site.cutStreams();
        await issuer.revoke();
        site.intercept = undefined;
        await until(() => natter.states.length > 1 && natter.state === "live");
        issuer.rooms = ["a", "z"];
        issuer.revokeNextToken();
        assert.deepEqual((await subscribe(natter, "room.z")).got, []);
        assert.ok(!natter.states.includes("unauthorized"));
    });

    it("do not fail a POST, even if the next token is revoked too", async (t) => {
        const { natter, issuer } = await start(t);
        await natter.publish("plain.a");
        await issuer.revoke();
        issuer.revokeNextToken();
        await natter.publish("plain.a");
        assert.equal(issuer.times.length, 3);
    });

    it("end as unauthorized if the issuer refuses a new one", async (t) => {
        const { natter, issuer } = await start(t);
        await subscribe(natter, "room.a");
        issuer.onissue = () => {
            throw Object.assign(new Error("banned"), { status: 403 });
        };
        await issuer.revoke();
        await receives({ got: natter.states }, ["live", "reconnecting", "unauthorized"]);
    });
});

describe("streamed answers", { concurrency: 3 }, () => {
    // watch(subject) returns the list of an answer's changes.
    async function startAnswers(t, constants) {
        const site = await Site.start(t);
        const { connect, streamAnswer, watchAnswer } = await importClient(site.nodes[0], constants);
        const backend = connect({ url: site.url, user: "web", pass: "x" }),
            browser = await site.connect();
        function watch(subject) {
            const changes = [];
            t.after(watchAnswer(browser, subject, (text, state) => changes.push(`${state}: ${text}`)));
            return changes;
        }
        return { site, watch, stream: (subject, parts) => streamAnswer(backend, subject, parts) };
    }

    it("stay in the state writing while the model thinks", async (t) => {
        const { site, watch, stream } = await startAnswers(t, { ANSWER_HEARTBEAT_MS: 100, ANSWER_IDLE_MS: 5000 });
        const changes = watch("room.a");
        await stream(
            "room.a",
            (async function* think() {
                yield "a";
                await until(() => changes.includes("writing: a"));
                await site.publish("room.b", JSON.stringify({ number: 0, part: "" }));
                const abandoned = watch("room.b");
                await until(() => abandoned.includes("incomplete: "));
                yield "b";
            })(),
        );
        await until(() => changes.at(-1) === "done: ab");
        assert.deepEqual(
            changes.filter((change) => change.startsWith("incomplete")),
            [],
        );
    });

    it("end as stopped, with the text so far, if the model is aborted", async (t) => {
        const { watch, stream } = await startAnswers(t);
        await assert.rejects(
            stream(
                "room.a",
                (function* abort() {
                    yield* "ab";
                    AbortSignal.abort().throwIfAborted();
                })(),
            ),
            { name: "AbortError" },
        );
        await receives({ got: watch("room.a") }, ["stopped: ab"]);
    });

    it("try three times to reach a node that is not partitioned", async (t) => {
        const { site, watch, stream } = await startAnswers(t, { ANSWER_ATTEMPT_MS: 45_000 });
        const answerWith = (statuses) => {
            site.intercept = ({ method }, socket) =>
                method === "POST" &&
                statuses.length > 0 &&
                socket.end(`HTTP/1.1 ${statuses.shift()} Fake\r\nContent-Length: 0\r\nConnection: close\r\n\r\n`);
            return statuses;
        };
        const left = answerWith([202, 202, 202, 202]);
        await stream("room.a", []);
        assert.equal(left.length, 1);
        answerWith([202, 507]);
        await stream("room.a", []);
        answerWith([202, 202]);
        await stream("room.a", []);
        await receives({ got: watch("room.a") }, ["done: "]);
    });
});

describe("other readers", { concurrency: 2 }, () => {
    it("eventsource and fetch-event-source resume from an id without a message", async (t) => {
        const site = await Site.start(t);
        const url = `${site.url}/subscribe?subject=room.a`;
        const [first, second] = [{ got: [] }, { got: [] }];
        const fetchFor = (reader) => (input, init) => {
            reader.resumed = { id: new Headers(init.headers).get("last-event-id"), expected: reader.id };
            return fetch(input, { ...init, headers: { ...init.headers, ...basic("web") } });
        };
        const source = new EventSource(url, { fetch: fetchFor(first) });
        source.onmessage = ({ data }) => first.got.push(JSON.parse(data).data);
        source.addEventListener("id", ({ lastEventId }) => {
            first.id = lastEventId;
        });

        const abort = new AbortController();
        Object.assign(globalThis, { window: { setTimeout, clearTimeout }, document: new EventTarget() });
        fetchEventSource(url, {
            fetch: fetchFor(second),
            signal: abort.signal,
            onclose: assert.fail,
            onmessage({ event, id, data }) {
                if (event === "id") second.id = id;
                if (event === "") second.got.push(data && JSON.parse(data).data);
            },
        });
        site.cleanups.push(
            () => source.close(),
            () => abort.abort(),
        );

        await site.withTraffic(["room.b"], () => until(() => first.id && second.id));
        site.cutStreams();
        await site.publish("room.a", "missed");
        for (const reader of [first, second]) {
            await receives(reader, ["missed"]);
            assert.equal(reader.resumed.id, reader.resumed.expected);
        }
    });

    it("nats.js reads the history of a later subscription", async (t) => {
        const site = await Site.start(t);
        const client = await nats.connect({ servers: site.nodes[0].address, user: "web", pass: "x" });
        site.cleanups.push(() => client.close());
        await site.publish("room.a", ...numbers(3));
        const got = [];
        client.subscribe("$SYS.READ.LAST.2.room.*", { callback: (error, m) => got.push(`${m.subject} ${m.string()}`) });
        await receives({ got }, ["room.a 1", "room.a 2", "$SYS.CATCH_UP live"]);
    });

    it("nats.js misses nothing with its default reconnect", async (t) => {
        const site = await Site.start(t, 2);
        const client = await nats.connect({ servers: site.nodes[0].address, user: "web", pass: "x" });
        site.cleanups.push(() => client.close());
        const got = new Set();
        client.subscribe("$SYS.CATCH_UP");
        client.subscribe("room.a", { callback: (error, message) => got.add(message.string()) });
        await client.flush();
        const sent = await site.withTraffic(["room.a"], async () => {
            await until(() => got.size > 5);
            await site.nodes[0].kill();
            const count = got.size;
            await until(() => got.size > count + 20);
        });
        await until(() => got.has(sent.at(-1)));
        assert.deepEqual([...got], sent);
    });
});
