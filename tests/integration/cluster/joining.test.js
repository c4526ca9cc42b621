"use strict";
// A node that has not joined its cluster confirms no message, since that would reach no other node.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { once } = require("node:events");
const net = require("node:net");
const {
    accepts,
    clusterBlock,
    dial,
    freePort,
    joinRaw,
    startMember,
    startNode,
    startServer,
    until,
} = require("../../support/harness");

// Enough to take a while. But a node waits only for a limited time, and sanitizers make it much slower.
const SUBSCRIPTIONS = process.env.NATTER_SANITIZED ? 40_000 : 200_000;

const post = (node) => fetch(`http://127.0.0.1:${node.websocketPort}/publish/news`, { method: "POST", body: "hello" });

// Returns a server that passes its connections on to <port> after a while.
async function slowWayTo(t, port) {
    const proxy = net.createServer((near) =>
        setTimeout(() => {
            near.on("error", () => {})
                .pipe(dial(port))
                .on("error", () => {})
                .pipe(near);
        }, 500),
    );
    await new Promise((resolve) => proxy.listen(0, "127.0.0.1", resolve));
    t.after(() => proxy.close());
    return proxy;
}

it("lets its first client wait until it has all interest of the other node", async (t) => {
    const patience = "authorization { timeout: 45 }";
    const old = await startMember(t, "", [], patience);
    const others = Array.from({ length: SUBSCRIPTIONS }, (_, i) => `SUB user.${i}.orders ${i}\r\n`).join("");
    const subscriber = await joinRaw(old.port, {}, `SUB news first\r\n${others}`); // the oldest is sent last

    // It has no MQTT port. With one, it would also wait for the retained messages, which follow the interest.
    const { port } = (await slowWayTo(t, old.routePort)).address();
    const node = await startNode((own) => clusterBlock(own, [port], patience), "no_tls: true, http: true", {
        killAfter: t,
    });
    assert.equal((await post(node)).status, 204);
    await subscriber.hears(/MSG news first 5/);
});

it("lets its first client wait until it has the last values of the other node", async (t) => {
    const [rule, patience] = ['last_value: [ "price.*" ]', "authorization { timeout: 45 }"];
    const old = await startMember(t, rule, [], patience);
    const values = Array.from({ length: 200 }, (_, i) => `PUB price.${i} 50000\r\n${"x".repeat(50_000)}\r\n`).join("");
    await joinRaw(old.port, {}, values);

    const node = await startMember(t, rule, [old.routePort], patience);
    assert.equal((await post(node)).status, 204);
    assert.equal((await node.page("varz")).natter.last_values.values, 200);
});

it("refuses connections to its WebSocket port while it joins, so that a proxy tries another node", async (t) => {
    const patience = "authorization { timeout: 45 }";
    const old = await startMember(t, "", [], patience);
    const websocketPort = await freePort(); // startServer() would wait for the node's own <websocketPort>
    const websocket = `websocket { listen: "127.0.0.1:${websocketPort}", no_tls: true, http: true }`;
    old.signal("SIGSTOP");
    await startServer({
        killAfter: t,
        config: (node) => `${websocket}\n${clusterBlock(node, [old.routePort], patience)}`,
    });
    assert.equal(await accepts(websocketPort), false);
    const rival = net.createServer().listen(websocketPort, "127.0.0.1").unref();
    await assert.rejects(once(rival, "listening"), /EADDRINUSE/);

    old.signal("SIGCONT");
    await until(() => accepts(websocketPort));
    assert.equal((await post({ websocketPort })).status, 204);
});

it("refuses MQTT and Redis connections while it joins, so that it executes no abandoned input later", async (t) => {
    const patience = "authorization { timeout: 45 }";
    const old = await startMember(t, "", [], patience);
    const ports = [await freePort(), await freePort()];
    const blocks = `mqtt { listen: "127.0.0.1:${ports[0]}" }\nredis { listen: "127.0.0.1:${ports[1]}" }`;
    old.signal("SIGSTOP");
    await startServer({
        killAfter: t,
        config: (node) => `${blocks}\n${clusterBlock(node, [old.routePort], patience)}`,
    });
    for (const port of ports) assert.equal(await accepts(port), false);
    old.signal("SIGCONT");
    for (const port of ports) await until(() => accepts(port));
});

it("opens only its NATS port while the cluster refuses it, and the others afterwards", async (t) => {
    const old = await startMember(t, "", [], "authorization { user: a, password: right }");
    const ports = [await freePort(), await freePort(), await freePort()];
    const node = await startServer({
        killAfter: t,
        config: (own) => `
        websocket { listen: "127.0.0.1:${ports[0]}", no_tls: true, http: true }
        mqtt { listen: "127.0.0.1:${ports[1]}" }
        redis { listen: "127.0.0.1:${ports[2]}" }
        ${clusterBlock(own, [old.routePort], "authorization { user: a, password: wrong }")}`,
    });
    await node.logs("cluster.alone");
    for (const port of ports) assert.equal(await accepts(port), false);

    await old.kill(); // now it is the first node
    for (const port of ports) await until(() => accepts(port));
    assert.equal((await post({ websocketPort: ports[0] })).status, 204);
});
