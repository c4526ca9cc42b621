"use strict";
// websocket.max_connection_age: natter.js and EventSource change nodes again and again, and their users notice nothing.

const { describe, it } = require("node:test");
const assert = require("node:assert/strict");
const { EventSource } = require("eventsource");
const ws = require("ws");
const { dial, joinRaw, listen, startServer, until, withCluster } = require("../../support/harness");

const MOVES = 3;
const CONFIG = `last_value: [ { subject: "chat", history: 100000 }, { subject: "online.*", presence: true } ]`;
const OPTIONS = { hasWebsocket: true, websocket: 'http: true, max_connection_age: "1s"', config: CONFIG };

const addressOf = (node) => `127.0.0.1:${node.websocketPort}`;

// Returns a function that replaces the host of a URL with that of the next node, and counts its <calls>.
function takeTurns(nodes) {
    const next = (url) => Object.assign(new URL(url), { host: addressOf(nodes[next.calls++ % nodes.length]) });
    return Object.assign(next, { calls: 0 });
}

function openStream(node, query, accept) {
    const stream = listen(dial(node.websocketPort));
    stream.write(`GET /subscribe?${query} HTTP/1.1\r\nHost: 127.0.0.1\r\nAccept: ${accept}\r\n\r\n`);
    return stream;
}

describe("max_connection_age", { concurrency: 2 }, () => {
    it(
        "moves natter.js and EventSource without a gap, a failed publish or a change of presence",
        withCluster(async (cluster, t) => {
            await cluster.daemon();
            const nodes = [await cluster.node(OPTIONS), await cluster.node(OPTIONS)];
            await cluster.isMeshed();
            const watcher = await joinRaw(nodes[0].port, { headers: true }, "SUB online.* 1\r\n");
            const [nextSocket, nextStream] = [takeTurns(nodes), takeTurns(nodes)];
            const [fromSocket, fromStream, sent, members] = [[], [], [], []];
            const url = `http://${addressOf(nodes[0])}`;

            const source = new EventSource(`${url}/subscribe?subject=chat&presence=online.bob`, {
                fetch: (address, options) => fetch(nextStream(address), options),
            });
            t.after(() => source.close());
            source.onmessage = ({ data }) => fromStream.push(JSON.parse(data).data);
            source.addEventListener("gap", () => fromStream.push("gap"));
            const { connect } = await import("../../../lib/js/natter.js");
            const natter = connect({
                url,
                WebSocket: class extends ws.WebSocket {
                    constructor(address) {
                        super(nextSocket(address));
                    }
                },
            });
            t.after(() => natter.close());
            natter.subscribe("chat", { ongap: () => fromSocket.push("gap") }, ({ data }) => fromSocket.push(data));
            natter.presence("online.*", { as: "online.ann" }, (people) => members.push(people.size));
            await until(() => members.at(-1) === 2, "both are online");
            members.length = 0;

            const publishes = [];
            const publisher = setInterval(() => {
                sent.push(String(sent.length));
                publishes.push(natter.publish("chat", sent.at(-1)).catch(String));
            }, 5);
            await until(() => Math.min(nextSocket.calls, nextStream.calls) > MOVES, "both have moved").finally(() =>
                clearInterval(publisher),
            );
            assert.deepEqual((await Promise.all(publishes)).filter(Boolean), []);
            await until(() => Math.min(fromSocket.length, fromStream.length) >= sent.length, "all messages arrive");
            assert.deepEqual(fromSocket, sent);
            assert.deepEqual(fromStream, sent);
            assert.deepEqual(members, []);
            assert.equal((await watcher.ask("")).match(/MSG online\./g).length, 2);
        }),
    );

    it("moves the older streams gradually after a reload has set it", async (t) => {
        const config = ({ websocketPort }, age = "0s") =>
            `websocket { listen: "127.0.0.1:${websocketPort}", no_tls: true, http: true
                max_connection_age: "${age}" }`;
        const node = await startServer({ config, killAfter: t });
        const streams = Array.from({ length: 100 }, () => openStream(node, "subject=chat", "text/event-stream"));
        await Promise.all(streams.map((stream) => stream.hears(/event: live/)));
        await node.reloadAndWait("1ms");
        const ended = () => streams.filter(({ text }) => text.includes("event: closed")).length;
        await until(() => ended() >= 10, "two steps have run");
        await joinRaw(node.port);
        assert.ok(ended() < 60, `${ended()} streams have ended`);
    });

    it(
        "ends an SSE stream with a short retry, but keeps clients that do not resume",
        withCluster(async (cluster) => {
            await cluster.daemon();
            const node = await cluster.node(OPTIONS);
            const socket = new ws.WebSocket(`ws://${addressOf(node)}`);
            await new Promise((resolve) => socket.on("open", resolve));
            const library = await joinRaw(socket, { protocol: 1 });
            const lines = openStream(node, "subject=chat", "application/x-ndjson");
            await lines.hears(/"live"/);
            for (let i = 0; i < MOVES; i++)
                await openStream(node, "subject=chat", "text/event-stream").hears(/retry: 100\nevent: closed/);
            assert.doesNotMatch(await library.ask("PUB chat 4\r\nlast\r\n"), /"ldm"/);
            await lines.hears(/"last"/);
        }),
    );
});
