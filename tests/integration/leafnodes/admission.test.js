"use strict";
// A hub admits each legitimate leaf node, however many connect at once, and whatever one with permissions announces.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { clusterBlock, connectLine, dial, listen, startServer, until } = require("../../support/harness");

const hubConfig = (hub) => `http: "127.0.0.1:${hub.httpPort}"
    accounts { A { users: [ { user: free, password: x }, { user: site, password: x, permissions { subscribe: "a.>" } } ] } }
    leafnodes { listen: "127.0.0.1:${hub.leafPort}", authorization { timeout: 45 } }`;
const startHub = (t) => startServer({ killAfter: t, config: hubConfig });
const leafLogin = (name, user = "site") => connectLine({ name, user, pass: "x" });

async function startTwoNodes(t) {
    const start = (routes) =>
        startServer({ killAfter: t, config: (hub) => `${hubConfig(hub)}\n${clusterBlock(hub, routes)}` });
    const first = await start([]);
    const nodes = [first, await start([first.routePort])];
    await Promise.all(nodes.map((node) => node.logs("cluster.joined")));
    return nodes;
}

// Returns whether the hub keeps the connection after <text>.
async function accepts(socket, text) {
    const offset = socket.text.length;
    socket.write(`${text}PING\r\n`);
    await until(() => socket.isClosed || socket.text.includes("PONG", offset));
    return !socket.isClosed;
}

async function join(hub, name, user) {
    const socket = listen(dial(hub.leafPort));
    assert.ok(await accepts(socket, leafLogin(name, user)), socket.text);
    await socket.hears(/\$LDS/);
    return socket;
}

const loopLines = (socket, offset = 0) =>
    (socket.text.slice(offset).match(/LS\+ \$LDS\.[a-z]+\..*\r\n/g) ?? []).join("");

// Returns the loop subjects that <to> learns when <from> sends <lines> to the same hub.
async function passOn(from, lines, to) {
    const offset = to.text.length;
    assert.ok(await accepts(from, `${lines}LS+ a.${offset}\r\n`), from.text);
    await to.hears(new RegExp(`a\\.${offset}`));
    return loopLines(to, offset);
}

it("admits 600 leaf nodes that connect at once", async (t) => {
    const hub = await startHub(t);
    const sockets = Array.from({ length: 600 }, () => listen(dial(hub.leafPort)));
    await until(() => sockets.every(({ text, isClosed }) => text !== "" || isClosed));
    const results = await Promise.all(sockets.map((socket, i) => accepts(socket, leafLogin(`leaf${i}`))));
    assert.equal(results.filter(Boolean).length, 600);
});

for (const user of ["site", "free"]) {
    it(`admits a leaf node with two hubs as "${user}" after another has announced all that it has learned`, async (t) => {
        const [hub, other] = [await startHub(t), await startHub(t)];
        const [atOther, atHub, forger] = [
            await join(other, "honest"),
            await join(hub, "honest", user),
            await join(hub, "forger"),
        ];
        const learned = await passOn(atHub, loopLines(atOther), forger);
        atHub.destroy();
        await forger.hears(/LS- \$LDS/);
        const forged = ["hub", "natter", "echo"].map((kind) => learned.replace(/\.[a-z]+\./, `.${kind}.`)).join("");
        const again = await join(hub, "honest", user);
        assert.ok(await accepts(atOther, await passOn(forger, forged, again)));
        assert.ok(await accepts(again, loopLines(atOther)));
    });
}

it("finds a ring of two leaf nodes with permissions, through a hub and two nodes of another", async (t) => {
    const [hub, nodes] = [await startHub(t), await startTwoNodes(t)];
    const [north, west] = [await join(nodes[0], "north"), await join(nodes[1], "west")];
    const learned = await passOn(await join(hub, "north"), loopLines(north), await join(hub, "west"));
    assert.ok(!(await accepts(west, learned)));
    assert.match(west.text, /Loop detected/);
});
