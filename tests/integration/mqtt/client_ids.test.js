"use strict";
// A client id that connects again ends its old connection in the whole cluster, without its will.

const { it, before, after } = require("node:test");
const assert = require("node:assert/strict");
const crypto = require("node:crypto");
const fs = require("node:fs");
const path = require("node:path");
const mqtt = require("../../support/js/mqtt.js");
const { clusterBlock, newFolder, startMember, startServer, until } = require("../../support/harness");

const SECRET = "a secret of at least thirty-two bytes";
const folder = newFolder();
const nodes = [];
const clients = [];

const member = (name) =>
    startServer({
        config: (node) => `server_name: ${name}
        accounts { A { users: [ { user: a, password: x } ] }
                   B { users: [ { user: b, password: x } ] } }
        authorization { timeout: 45, tokens: [ { secret_file: "${path.join(folder, "secret")}", account: A, limits { max_connections: 2 }, permissions { publish: "gone.>" } } ] }
        mqtt { listen: "127.0.0.1:${node.mqttPort}" }
        ${clusterBlock(
            node,
            nodes.map((other) => other.routePort),
        )}`,
    });

function tokenOf(sub) {
    const text = [{ alg: "HS256" }, { sub, exp: Math.floor(Date.now() / 1000) + 3600 }]
        .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
        .join(".");
    return `${text}.${crypto.createHmac("sha256", SECRET).update(text).digest("base64url")}`;
}

async function join(node, id, options) {
    const client = await mqtt.connect(node.mqttPort, { id, level: 5, user: "a", password: "x", ...options });
    clients.push(client);
    return client;
}

async function assertTakenOver(client) {
    assert.deepEqual(await client.next(), { type: "disconnect", code: 0x8e });
    await client.closed();
}

const isOpen = (client) =>
    client.sync().then(
        (packets) => packets.length === 0,
        () => false,
    );

// Afterwards, node 0 has handled the logins at node 1 so far.
async function settle() {
    const id = crypto.randomUUID();
    const old = await join(nodes[0], id);
    await join(nodes[1], id);
    await assertTakenOver(old);
}

before(async () => {
    fs.writeFileSync(path.join(folder, "secret"), SECRET);
    for (const name of ["one", "two"]) nodes.push(await member(name));
    const listener = await join(nodes[0], "");
    const speaker = await join(nodes[1], "");
    await listener.subscribe("hello");
    await until(async () => {
        speaker.publish("hello", "");
        return (await listener.sync()).length > 0;
    });
});

after(async () => {
    clients.forEach((client) => client.close());
    await Promise.all(nodes.map((node) => node.kill()));
});

it("ends the old connection on any shard and node, without its will", async () => {
    const watchers = await Promise.all(nodes.map((node) => join(node, "")));
    for (const watcher of watchers) await watcher.subscribe("gone/#");
    let device;
    for (const [i, node] of [0, 0, 0, 1, 0, 1, 1, 1, 0].entries()) {
        const old = device;
        device = await join(nodes[node], "car 7.*", { will: { topic: "gone/car", payload: `${i}` } });
        if (old) await assertTakenOver(old);
    }
    device.close();
    for (const watcher of watchers) assert.equal((await watcher.next()).payload, "8");
});

it("lets a client of MQTT 5 come back with its assigned id, and closes one of 3.1.1 without a packet", async () => {
    const first = await join(nodes[0], "");
    const id = first.connack.properties.match(/N[0-9A-Z]+-\d+/)[0];
    const second = await join(nodes[1], id, { level: 4 });
    await assertTakenOver(first);
    await join(nodes[0], id);
    await assert.rejects(second.next());
});

it("keeps exactly one of several simultaneous connections", async () => {
    for (let round = 0; round < 25; round++) {
        const rivals = await Promise.all([0, 1, 0, 1].map((node) => mqtt.open(nodes[node].mqttPort)));
        clients.push(...rivals);
        await Promise.all(rivals.map((rival) => rival.login({ id: `race${round}`, user: "a", password: "x" })));
        const countOpen = async () => (await Promise.all(rivals.map(isOpen))).filter(Boolean).length;
        await until(async () => (await countOpen()) <= 1);
        await settle();
        assert.equal(await countOpen(), 1);
    }
});

it("keeps the ids of devices that stay while many others come and go", async () => {
    const stayers = await Promise.all(
        Array.from({ length: 30 }, async (_, i) => {
            for (let round = 0; round < 5; round++) (await join(nodes[0], `guest ${i} ${round}`)).close();
            return join(nodes[0], `stayer ${i}`);
        }),
    );
    await Promise.all(stayers.map((_, i) => join(nodes[i % 2], `stayer ${i}`)));
    await Promise.all(stayers.map(assertTakenOver));
});

it("ignores failed logins, other accounts and the holders of tokens", async () => {
    const device = await join(nodes[0], "door");
    const anns = await join(nodes[0], "door", { password: tokenOf("ann") });
    for (const node of nodes) {
        await assert.rejects(join(node, "door", { password: "wrong" }), /CONNACK/);
        await join(node, "door", { user: "b" });
        await join(node, "door", { password: tokenOf("bob") });
    }
    await settle();
    assert.ok((await isOpen(device)) && (await isOpen(anns)));
    await join(nodes[1], "door", { password: tokenOf("ann") });
    await assertTakenOver(anns);
    assert.ok(await isOpen(device));
});

it("does not count the delayed wills of an end user as connections", async () => {
    for (let i = 0; i < 4; i++) {
        const will = { topic: "gone/later", payload: "", properties: "\x18\0\x01\0\0" };
        const device = await join(nodes[0], `phone ${i}`, { password: tokenOf("eve"), will });
        device.disconnect(4);
        await device.closed();
    }
});

it("does not let an end user exceed its connections by guessing an assigned id", async (t) => {
    const issuer = `secret_file: "${path.join(folder, "secret")}"
        limits { max_connections: 2 }, permissions { publish: a }`;
    const node = await startMember(t, `authorization { timeout: 45, tokens: [ { ${issuer} } ] }`);
    const login = { user: "eve", password: tokenOf("eve"), level: 4 };
    await join(node, "", login);
    const { server_id: serverId, connections } = await node.page("connz");
    await join(node, `${serverId.slice(0, 22)}-${connections[0].cid + 2}`, login);
    await assert.rejects(join(node, "", login));
});
