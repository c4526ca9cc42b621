"use strict";
// A device that has moved to another node is never reported as offline. test_mqtt_will.c has the exact times.

const assert = require("node:assert/strict");
const net = require("node:net");
const { describe, it } = require("node:test");
const mqtt = require("../../support/js/mqtt.js");
const { startMember, startServer, until } = require("../../support/harness");

const retain = true;
const hasRoutes = (node, count) => until(async () => (await node.page("varz")).remotes === count);

async function goOnline(node, id, properties) {
    const device = await until(() =>
        mqtt.connect(node.mqttPort, { id, level: 5, will: { topic: id, payload: "offline", retain, properties } }),
    );
    device.publish(id, "online", { retain });
    await device.sync();
    return device;
}

async function watch(node, filter) {
    const watcher = await until(() => mqtt.connect(node.mqttPort));
    await watcher.subscribe(filter);
    return watcher;
}

const hasStatus = (node, id, status) =>
    until(async () => {
        const watcher = await watch(node, id);
        return (await watcher.next().finally(() => watcher.close())).payload === status;
    }, `${id} is ${status}`);

async function nextWill(watcher) {
    for (;;) {
        const { topic, payload } = await watcher.next();
        if (payload === "offline") return topic;
    }
}

// Returns two nodes, whose route passes the <cable>. The first has the devices "moved" and "dead".
async function twoNodes(t, options = "") {
    const cable = {
        sockets: [],
        isCut: false,
        cut() {
            this.isCut = true;
            this.sockets.forEach((socket) => socket.destroy());
        },
    };
    const first = await startMember(t, options, [], 'advertise: "127.0.0.1:1"'); // so they find no other way
    const proxy = net
        .createServer((near) => {
            if (cable.isCut) return near.destroy();
            const far = net.connect(first.routePort, "127.0.0.1");
            for (const socket of [near, far]) cable.sockets.push(socket.on("error", () => {}).unref());
            return near.pipe(far).pipe(near);
        })
        .unref();
    await new Promise((resolve) => proxy.listen(0, "127.0.0.1", resolve));
    const second = await startMember(t, options, [proxy.address().port], 'advertise: "127.0.0.1:2"');
    await hasRoutes(first, 1);
    const dead = await goOnline(first, "dead");
    const moved = await goOnline(first, "moved");
    await hasStatus(second, "moved", "online");
    return { first, second, cable, moved, dead };
}

describe("wills in a cluster", { concurrency: true }, () => {
    for (const failure of ["hangs", "is cut off"]) {
        it(`only the dead device stays offline after its node ${failure}`, async (t) => {
            const { first, second, cable, moved, dead } = await twoNodes(t);
            if (failure === "hangs") first.signal("SIGSTOP");
            cable.cut();
            await hasRoutes(second, 0);
            await goOnline(second, "moved");
            for (const device of [moved, dead]) device.close();
            if (failure === "hangs") {
                const silent = await mqtt.connect(second.mqttPort, { keepAlive: 2 });
                await silent.closed(); // after three seconds, which the first node notices
                first.signal("SIGCONT");
            } else {
                await hasStatus(first, "moved", "offline");
            }
            cable.isCut = false;
            for (const node of [second, first]) {
                await hasStatus(node, "dead", "offline");
                await hasStatus(node, "moved", "online");
            }
        });
    }

    it("a retained message that has lain at a hung node does not replace a newer one", async (t) => {
        const { first, second, cable } = await twoNodes(t);
        const set = (device, topic, payload) => {
            device.publish(topic, payload, { retain });
            return device.sync();
        };
        const old = await mqtt.connect(first.mqttPort, { keepAlive: 600 }); // a device can move long before that ends
        first.signal("SIGSTOP");
        cable.cut();
        await hasRoutes(second, 0);
        for (const [topic, payload] of [
            ["door", "open"],
            ["lamp", "on"],
            ["lamp", "off"],
        ])
            old.publish(topic, payload, { retain });
        const moved = await mqtt.connect(second.mqttPort, { keepAlive: 2 });
        await set(moved, "door", "closed");
        await moved.closed(); // after three seconds, which the first node notices
        first.signal("SIGCONT");
        // New connections still replace the messages of others.
        for (const payload of ["1", "2"])
            await set(await mqtt.connect(first.mqttPort, { keepAlive: 4 }), "count", payload);
        cable.isCut = false;
        for (const [topic, payload] of Object.entries({ lamp: "off", count: "2", door: "closed" })) {
            for (const node of [second, first]) await hasStatus(node, topic, payload);
        }
    });

    it("a device that moves to a node just after that has hung is online", async (t) => {
        const { first, second, moved } = await twoNodes(t);
        second.signal("SIGSTOP");
        moved.close();
        await (await mqtt.connect(first.mqttPort, { keepAlive: 2 })).closed(); // after three seconds
        second.signal("SIGCONT");
        await goOnline(second, "moved");
        for (const node of [second, first]) await hasStatus(node, "moved", "online");
    });

    it("a node in lame duck mode publishes only the will of the dead device, before it exits", async (t) => {
        const { first, second, moved, dead } = await twoNodes(t, "lame_duck_grace_period: 1s, lame_duck_duration: 30s");
        const watcher = await watch(second, "+");
        first.signal("ldm");
        await moved.closed();
        await goOnline(second, "moved");
        dead.close();
        assert.equal(await nextWill(watcher), "dead");
        assert.equal(await first.ended, 0);
        await hasStatus(second, "moved", "online");
    });

    it("a node that stops publishes the wills that wait for their delay", async (t) => {
        const { first, second } = await twoNodes(t);
        const watcher = await watch(second, "late");
        const late = await goOnline(first, "late", "\x18\0\x01\0\0");
        late.disconnect(4);
        await late.closed();
        await hasStatus(first, "late", "online");
        first.signal("SIGINT");
        assert.equal(await nextWill(watcher), "late");
        assert.equal(await first.ended, 0);
    });

    for (const role of ["leaf", "hub"]) {
        it(`a single ${role} node that stops publishes its retained wills`, async (t) => {
            const start = (leafnodes) =>
                startServer({
                    stopAfter: t,
                    config: (node) => `mqtt { listen: "127.0.0.1:${node.mqttPort}" }, leafnodes { ${leafnodes(node)} }`,
                });
            const hub = await start((node) => `listen: "127.0.0.1:${node.leafPort}"`);
            const leaf = await start(() => `remotes: [{ url: "nats-leaf://127.0.0.1:${hub.leafPort}" }]`);
            const [stopping, other] = role === "leaf" ? [leaf, hub] : [hub, leaf];
            await goOnline(stopping, "dead");
            await hasStatus(other, "dead", "online");
            await stopping.stop();
            await hasStatus(other, "dead", "offline");
        });
    }

    it("a small device may take three seconds to log in, with an empty user name", async (t) => {
        const node = await startMember(t, "authorization { token: secret }");
        const silent = await mqtt.connect(node.mqttPort, { keepAlive: 2, user: "", password: "secret" });
        const slow = await mqtt.open(node.mqttPort); // only now, so that a slow first login does not add to its wait
        await silent.closed();
        assert.equal((await slow.login({ user: "", password: "secret" })).code, 0);
    });
});
