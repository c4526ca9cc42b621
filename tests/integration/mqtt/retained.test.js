"use strict";
// Retained messages of MQTT are last values: every node with the port has them, and only MQTT clients get them.
//
// With NATTER_NATS_SERVER, the path of a nats-server, only the tests with that server run.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { connect } = require("nats");
const mqtt = require("../../support/js/mqtt.js");
const { freePort, startServer, until } = require("../../support/harness");
const { Operator } = require("../../support/js/operator.js");
const resolvers = require("../../support/js/resolvers.js");

const RETAIN = { retain: true };
const other = process.env.NATTER_NATS_SERVER;
const [itAlone, itMixed] = other ? [() => {}, it] : [it, () => {}];

// <seed> is a node of the same cluster. A node with a <hub> logs in there as <hubUser>.
async function mqttNode(t, name, { seed, hub, hubUser = "a", more = "", program } = {}) {
    const config = (node) => `server_name: ${name}
        http: "127.0.0.1:${node.httpPort}"
        authorization { timeout: 45 }
        accounts {
            A { users: [ { user: a, password: x },
                         { user: limited, password: x, permissions { publish: "open.>", subscribe: "open.>" } },
                         { user: denied, password: x, permissions { subscribe { deny: "secret.>" } } } ]
                mappings { old: new }
                exports: [ { stream: "open.>" }, { service: orders } ]
                ${program ? "" : 'last_value: [ "prices.>" ]'} }
            B { users: [ { user: b, password: x } ]
                imports: [ { stream: { account: A, subject: "open.>" }, prefix: a },
                           { service: { account: A, subject: orders } } ] } }
        ${program ? "" : `mqtt { listen: "127.0.0.1:${node.mqttPort}"\n ${more} }`}
        ${
            hub
                ? `leafnodes { remotes: [ { url: "nats://${hubUser}:x@127.0.0.1:${hub.leafPort}", account: A } ] }`
                : `leafnodes { listen: "127.0.0.1:${node.leafPort}" }
                 cluster { name: east, listen: "127.0.0.1:${node.routePort}"
                           routes: [ ${seed ? `"nats://127.0.0.1:${seed.routePort}"` : ""} ] }`
        }`;
    return Object.assign(await startServer({ config, program, killAfter: t }), { t });
}

async function join(server, user = "a", options = {}) {
    const device = await mqtt.connect(server.mqttPort, { user, password: "x", ...options });
    server.t.after(() => device.close());
    return device;
}

// Returns a NATS client, whose <heard> grows with each message to <subject>.
async function listen(server, subject) {
    const nc = await connect({ servers: server.address, user: "a", pass: "x", reconnect: false });
    server.t.after(() => nc.close());
    nc.heard = [];
    nc.subscribe(subject, {
        callback: (_, m) => nc.heard.push(`${m.subject}=${m.string()}${m.headers ? " with headers" : ""}`),
    });
    await nc.flush();
    return nc;
}

const describe = (m) => `${m.topic}=${m.payload}${m.retain ? "" : " live"}`;

// Returns the retained messages that a new subscription gets. A live message follows them, and marks their end.
async function retained(server, filter, user, end = filter.replace("#", "end")) {
    const device = await join(server, user);
    const found = [];
    await device.subscribe(filter);
    device.publish(end, "end");
    for (let m; (m = await device.next()).payload !== "end";) found.push(describe(m));
    device.close();
    return found.sort();
}

const untilRetained = (server, filter, expected, user) =>
    until(async () => {
        assert.deepEqual(await retained(server, filter, user), expected);
        return true;
    }, `${expected}`);

async function publish(server, user, ...messages) {
    const device = await join(server, user);
    for (const message of messages) device.publish(...message.split("="), RETAIN);
    await device.sync();
}

itAlone("a retained message is stored, replaced and deleted, and only new subscriptions see the flag", async (t) => {
    const node = await mqttNode(t, "one", { more: "max_retained_bytes: 700" });
    const [early, publisher, nc] = [await join(node), await join(node), await listen(node, "r.>")];
    await early.subscribe("r/a");
    publisher.publish("r/a", "1", RETAIN);
    assert.equal(describe(await early.next()), "r/a=1 live");
    publisher.publish("r/a", "plain");
    assert.equal(describe(await early.next()), "r/a=plain live");
    await until(() => nc.heard.includes("r.a=plain")); // on its way to a shard, it could reach a later subscription
    await publish(node, "a", "r=0", "r/b=1", "r/b=2", "r/full=1");
    assert.deepEqual(await retained(node, "r/#"), ["r/a=1", "r/b=2", "r=0"]);
    await until(() => /last_value\.refused.*max_retained/.test(node.log));
    await publish(node, "a", "r/a=");
    assert.deepEqual(await retained(node, "r/#"), ["r/b=2", "r=0"]);
    await until(() => nc.heard.includes("r.a="), "the deletion arrives as an empty message without headers");
});

itAlone("a node with default options retains 12,000 topics", async (t) => {
    const node = await mqttNode(t, "one");
    await publish(node, "a", ...Array.from({ length: 12_000 }, (_, i) => `r/${i}=1`));
    assert.equal((await retained(node, "r/#")).length, 12_000);
});

itAlone("a later filter gets its messages after the retained messages of an earlier one", async (t) => {
    const node = await mqttNode(t, "one");
    await publish(node, "a", "end=stored", ...Array.from({ length: 3000 }, (_, i) => `r/${i}=1`));
    const device = await join(node);
    await device.subscribe(["r/#", "end"]);
    device.publish("end", "marker");
    for (let i = 0; i < 3000; i++) assert.notEqual((await device.next()).topic, "end");
    for (const text of ["end=stored", "end=marker live"]) assert.equal(describe(await device.next()), text);
});

itAlone("a device that unsubscribes at once still gets the retained message", async (t) => {
    const node = await mqttNode(t, "one");
    await publish(node, "a", "r/a=1");
    const device = await join(node);
    device.write(mqtt.encode.subscribe("r/a") + mqtt.encode.unsubscribe("r/a"));
    assert.deepEqual(
        (await device.sync()).map(({ type }) => type),
        ["suback", "publish", "unsuback"],
    );
});

for (const others of [0, 2000]) {
    itAlone(
        `a device gets a retained message that it clears right after SUBSCRIBE, behind ${others} others`,
        async (t) => {
            const node = await mqttNode(t, "one");
            await publish(node, "a", ...Array.from({ length: others }, (_, i) => `r/${i}=x`), "command=open");
            const device = await join(node);
            device.write(
                mqtt.encode.subscribe("r/#") +
                    mqtt.encode.subscribe("command") +
                    mqtt.encode.publish("command", "", RETAIN),
            );
            const commands = [];
            await until(async () => {
                commands.push(
                    ...(await device.sync()).filter(({ topic }) => topic === "command").map(({ payload }) => payload),
                );
                return commands.includes("");
            });
            assert.deepEqual(commands, ["open", ""]);
        },
    );
}

itAlone("a device can publish although it does not read its retained messages", async (t) => {
    const node = await mqttNode(t, "one");
    await publish(node, "a", ...Array.from({ length: 40 }, (_, i) => `r/${i}=${"x".repeat(500000)}`));
    const nc = await listen(node, "status");
    const device = await join(node);
    device.socket.pause();
    device.write((mqtt.encode.subscribe("r/#") + mqtt.encode.publish("status", "on")).repeat(100));
    await until(() => nc.heard.length === 100);
});

itAlone("NATS clients get retained messages later only if last_value names the subject", async (t) => {
    const first = await mqttNode(t, "first");
    await publish(first, "a", "r/a=1", "prices/tea=2");
    const nc = await listen(first, ">");
    nc.publish("end");
    await until(() => nc.heard.includes("end="));
    assert.deepEqual(nc.heard, ["prices.tea=2 with headers", "end="]);
    assert.deepEqual(await retained(first, "#"), ["prices/tea=2", "r/a=1"]);
    await nc.close();
    const asker = await listen(first, "nothing");
    assert.equal((await asker.request("$SYS.REQ.LAST_VALUE", "r.a")).headers.code, 404);
    await until(() => asker.request("r.a").catch((error) => /503|no responders/.test(error.message)), "no responders");
});

itAlone("permissions and mappings apply to retained messages, and importers get none", async (t) => {
    const node = await mqttNode(t, "one");
    await publish(node, "limited", "open/a=1", "secret/forged=1");
    await publish(node, "a", "secret/a=2", "old=3");
    await publish(node, "b", "orders=4");
    assert.deepEqual(await retained(node, "#"), ["new=3", "open/a=1", "secret/a=2"]);
    assert.deepEqual(await retained(node, "#", "denied"), ["new=3", "open/a=1"]);
    assert.deepEqual(await retained(node, "#", "b"), ["orders=4"]);
});

itAlone("a will with the retain flag is stored", async (t) => {
    const node = await mqttNode(t, "one");
    (await join(node, "a", { will: { topic: "r/state", payload: "gone", retain: true } })).close();
    await untilRetained(node, "r/#", ["r/state=gone"]);
});

itAlone("nodes without a subscriber store retained messages, also those that start later", async (t) => {
    const first = await mqttNode(t, "first");
    await publish(first, "a", "r/a=1", "r/b=1");
    const second = await mqttNode(t, "second", { seed: first });
    await untilRetained(second, "r/#", ["r/a=1", "r/b=1"]);
    const asPublished = await join(second, "a", { level: 5 });
    await asPublished.subscribe("r/c", { options: 8 });
    await publish(first, "a", "r/a=2", "r/b=", "r/c=1");
    assert.equal(describe(await asPublished.next()), "r/c=1");
    await untilRetained(second, "r/#", ["r/a=2", "r/c=1"]);
    await first.kill();
    await untilRetained(await mqttNode(t, "third", { seed: second }), "r/#", ["r/a=2", "r/c=1"]);
});

itAlone("a node that stops without a drain leaves no device online", async (t) => {
    const first = await mqttNode(t, "first");
    await publish(first, "a", "r/state=online");
    const second = await mqttNode(t, "second", { seed: first });
    await untilRetained(second, "r/#", ["r/state=online"]);
    await join(first, "a", { will: { topic: "r/state", payload: "offline", retain: true } });
    first.signal("SIGTERM");
    await untilRetained(second, "r/#", ["r/state=offline"]);
});

itAlone("a device that disconnects while its acknowledgement waits has no will", async (t) => {
    const first = await mqttNode(t, "first");
    await publish(first, "a", "r/state=online");
    const second = await mqttNode(t, "second", { seed: first });
    await untilRetained(second, "r/#", ["r/state=online"]);
    const device = await join(first, "a", { will: { topic: "r/state", payload: "lost", retain: true } });
    second.signal("SIGSTOP");
    device.write(mqtt.encode.publish("r/state", "asleep", { retain: true, qos: 1, id: 1 }) + "\xe0\0");
    device.close();
    await until(async () => (await first.page("connz")).connections.length === 1);
    second.signal("SIGCONT");
    assert.deepEqual(await retained(first, "r/#"), ["r/state=asleep"]);
});

itAlone("a subscription during a stream of retained messages gets each from its first one on, once", async (t) => {
    const first = await mqttNode(t, "first");
    const second = await mqttNode(t, "second", { seed: first });
    await publish(first, "a", "r/n=0");
    await untilRetained(second, "r/#", ["r/n=0"]);
    const [publisher, devices] = [await join(first), []];
    for (let i = 0; i < 20; i++) devices.push(await join(i % 2 ? first : second));
    let n = 0;
    for (const device of devices) {
        publisher.write(Array.from({ length: 50 }, () => mqtt.encode.publish("r/n", String(++n), RETAIN)).join(""));
        await device.subscribe("r/+");
    }
    for (const device of devices) {
        for (let last = Number((await device.next()).payload); last < n;) {
            assert.equal(describe(await device.next()), `r/n=${++last} live`);
        }
    }
});

itAlone("retained messages cross a leaf connection as far as its permissions allow", async (t) => {
    const hub = await mqttNode(t, "hub");
    const leaf = await mqttNode(t, "leaf", { hub, hubUser: "limited" });
    await until(async () => {
        await publish(hub, "a", "secret/a=1", "open/a=1");
        return (await retained(leaf, "#")).length > 0;
    });
    await untilRetained(leaf, "#", ["open/a=1"]);
    await publish(hub, "a", "secret/b=1", "open/b=1");
    await untilRetained(leaf, "#", ["open/a=1", "open/b=1"]);
    await publish(leaf, "a", "secret/a=forged", "open/a=", "open/c=1");
    await untilRetained(hub, "#", ["open/b=1", "open/c=1", "secret/a=1", "secret/b=1"]);
});

itAlone("a node that loads an account later gets its retained messages", async (t) => {
    const operator = await Operator.create();
    const account = await operator.account("shop");
    const nodes = [];
    for (let i = 0; i < 2; i++) {
        const mqttPort = await freePort();
        const text = `mqtt { listen: "127.0.0.1:${mqttPort}" }`;
        const options = { resolver: "MEMORY", preload: operator.accounts, text, isEmpty: true, routes: [...nodes] };
        nodes.push(Object.assign(await resolvers.operatorServer(t, operator, options), { mqttPort, t }));
    }
    const shop = { password: (await account.user("device", { bearer_token: true })).jwt };
    const publisher = await join(nodes[0], "device", shop);
    publisher.publish("r/a", "1", RETAIN);
    await publisher.sync();
    publisher.close();
    const device = await join(nodes[1], "device", shop);
    await device.subscribe("r/#");
    assert.equal(describe(await device.next()), "r/a=1");
});

itMixed("a hub that restricts the leaf node and knows no retain flag keeps the connection", async (t) => {
    const hub = await mqttNode(t, "other", { program: other });
    const nc = await listen(hub, "open.>");
    const device = await join(await mqttNode(t, "natter", { hub, hubUser: "limited" }));
    await until(() => {
        device.publish("open/a", "1", RETAIN);
        return nc.heard.includes("open.a=1");
    });
    assert.doesNotMatch(hub.log, /Violation/);
});

itAlone("a retained message does not get the refusal of an earlier value", async (t) => {
    const config = (node) => `mqtt { listen: "127.0.0.1:${node.mqttPort}" }
        last_value: [ { subject: "on.*", presence: true, max_messages: 1 } ]`;
    const device = await join(Object.assign(await startServer({ config, killAfter: t }), { t }), "a", { level: 5 });
    const packet = (topic, options) => mqtt.encode.publish(topic, "1", { level: 5, ...options });
    device.write(packet("on/a") + packet("on/b") + packet("r", { ...RETAIN, qos: 1, id: 1 }));
    const { type, reason = 0 } = await device.next();
    assert.deepEqual([type, reason], ["puback", 0]);
});

itAlone("subscriptions between retained messages do not each wait for the other nodes", async (t) => {
    const node = await mqttNode(t, "one");
    await publish(await mqttNode(t, "two", { seed: node }), "a", "r/a=1");
    await untilRetained(node, "r/#", ["r/a=1"]);
    const device = await join(node);
    const state = (id) => mqtt.encode.publish(`state/${id}`, "1", { ...RETAIN, qos: 1, id });
    device.write(
        state(1) +
            mqtt.encode.subscribe("set", { id: 2 }) +
            state(3) +
            mqtt.encode.unsubscribe("set", { id: 4 }) +
            mqtt.encode.pingreq(),
    );
    for (const type of ["suback", "unsuback", "puback", "puback", "pingresp"])
        assert.equal((await device.next()).type, type);
});

itAlone(
    "a reload that sets max_retained_bytes to 0 drops the retained messages, and another one keeps new ones",
    async (t) => {
        const node = await mqttNode(t, "reloaded", { more: "max_retained_bytes: 5000" });
        const file = node.config;
        const reload = (bytes) => {
            fs.writeFileSync(
                file,
                fs.readFileSync(file, "utf8").replace(/max_retained_bytes: \d+/, `max_retained_bytes: ${bytes}`),
            );
            node.signal("reload");
        };
        await publish(node, "a", "r/a=1");
        reload(0);
        await untilRetained(node, "r/#", []);
        reload(5000);
        await until(async () => {
            await publish(node, "a", "r/b=1");
            return (await retained(node, "r/#")).length > 0;
        });
        assert.deepEqual(await retained(node, "r/#"), ["r/b=1"]);
    },
);

for (const link of ["seed", "hub"]) {
    itMixed(`another server gets a retained message once, as a plain one, from its ${link}`, async (t) => {
        const node = await mqttNode(t, "natter");
        const nc = await listen(await mqttNode(t, "other", { [link]: node, program: other }), "r.>");
        const device = await join(node);
        await until(() => {
            device.publish("r/hello", "");
            return nc.heard.length > 0;
        });
        await publish(node, "a", "r/a=1", "r/end=");
        await until(() => nc.heard.includes("r.end="));
        assert.deepEqual(
            nc.heard.filter((text) => text !== "r.hello="),
            ["r.a=1", "r.end="],
        );
    });
}
