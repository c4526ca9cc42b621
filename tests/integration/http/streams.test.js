"use strict";
// HTTP streams during a shutdown.

const { describe, it } = require("node:test");
const assert = require("node:assert/strict");
const net = require("node:net");
const { until, withCluster } = require("../../support/harness");

// Starts a node, and returns a live stream of it.
async function openStream(cluster) {
    const node = await cluster.node({
        config: ({ httpPort, websocketPort }) => `http: "127.0.0.1:${httpPort}"
        drain_timeout: "5s", lame_duck_grace_period: "100ms"
        websocket { listen: "127.0.0.1:${websocketPort}", no_tls: true, http: true }`,
    });
    await node.isServing();
    await cluster.isMeshed();
    return until(async () => {
        // a node that is still joining ends the stream
        const stream = { node, text: "" };
        net.connect(node.websocketPort, "127.0.0.1")
            .on("error", () => {})
            .on("data", (data) => {
                stream.text += data;
            })
            .write("GET /subscribe?subject=news HTTP/1.1\r\nHost: 127.0.0.1\r\nAccept: text/event-stream\r\n\r\n");
        const [, event] = await until(() => /event: (live|closed)/.exec(stream.text));
        return event === "live" && stream;
    });
}

describe("a stream", { concurrency: 4 }, () => {
    for (const [claim, signal, hasOther, isSoon] of [
        ["returns after 0.1 s from a drain", "SIGTERM", true, true],
        ["keeps its random delay if no other node is left", "SIGTERM", false, false],
        ["keeps its random delay if all streams end at once", "SIGUSR2", true, false],
    ]) {
        it(
            claim,
            withCluster(async (cluster) => {
                await cluster.daemon();
                if (hasOther) await cluster.node();
                const stream = await openStream(cluster);
                stream.node.signal(signal);
                await until(() => stream.text.includes("event: closed"));
                assert.equal(stream.text.includes("\nretry: 100\n"), isSoon);
                assert.equal(await stream.node.ended, 0);
                await stream.node.stop();
            }),
        );
    }
});
