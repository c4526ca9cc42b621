"use strict";
// At the address of a lost node, both sides prove that they know the cluster password, and neither sends it.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { createHmac } = require("node:crypto");
const { once } = require("node:events");
const net = require("node:net");
const {
    delayingProxy,
    dial,
    freePort,
    listen,
    startServer,
    until,
    withCluster,
    writeFile,
} = require("../../support/harness");

const PASSWORD = "s3cret-of-the-cluster";
const login = (password = `password: "${PASSWORD}"`) => `authorization { user: route, ${password}, timeout: 45 }`;
const count = (server, event) => server.log.split(event).length - 1;
const routes = (node) => count(node, "cluster.joined") - count(node, "cluster.left");

// <options> are further ones for the block "cluster". node.configure(node.text(other)) replaces them.
async function member(t, options = login(), routePort) {
    routePort ??= await freePort();
    const text = (more) => `cluster { name: east, listen: "127.0.0.1:${routePort}"\n${more} }`;
    return Object.assign(await startServer({ killAfter: t, config: text(options) }), { text, at: routePort });
}

const routeTo = (node, password = "") => `routes: [ "nats://${password}127.0.0.1:${node.at}" ]`;

// Returns a node, and another one that has dialled it and is then killed.
async function loseNode(t, options = login(), lostOptions = options, routePort) {
    const node = await member(t, options);
    const lost = await member(t, `${lostOptions}\n${routeTo(node)}`, routePort);
    await until(() => routes(node) === 1 && routes(lost) === 1);
    await lost.kill();
    await node.logs("cluster.left");
    return [node, lost];
}

// Starts a node again without routes, so that only the others can dial.
async function restart(node, options = login()) {
    const offset = node.log.length;
    await node.configure(node.text(options));
    node.start();
    return offset;
}

// Listens at <port>. Returns the connections so far.
async function takeOver(t, port, serve) {
    const sockets = [];
    const server = net.createServer((socket) => {
        sockets.push(listen(socket.on("error", () => {})));
        serve(socket);
    });
    t.after(() => {
        sockets.forEach((socket) => socket.destroy());
        server.close();
    });
    await once(server.listen(port, "127.0.0.1"), "listening");
    return sockets;
}

const info = (more) => `INFO ${JSON.stringify({ server_id: "NEXT", host: "127.0.0.1", cluster: "east", ...more })}\r\n`;

it("the next owner of the address gets no password", async (t) => {
    const [node, lost] = await loseNode(t);
    const sockets = await takeOver(t, lost.at, (socket) => socket.write(info()));
    await until(() => sockets[0]?.text);
    assert.equal(sockets[0].text, "PING\r\n");
    await until(() => sockets[0].closed);
    assert.equal(sockets[0].text, "PING\r\n");
    assert.doesNotMatch(node.log, /refused_by=1/);
});

it("a listener that returns the node's own proof gets no route", async (t) => {
    const [node, lost] = await loseNode(t);
    const sockets = await takeOver(t, lost.at, async (socket) => {
        socket.write(info({ challenge: "0".repeat(32) }));
        const [, proof] = await until(() => /"sig":"\w+ (\w+)"/.exec(socket.text) ?? (socket.closed && []));
        socket.write(`${info({ proof })}RS+ $G >\r\nPING\r\n`);
    });
    await until(() => sockets[0]?.closed || sockets[0]?.text.includes(PASSWORD));
    assert.match(sockets[0].text, /^PING\r\nCONNECT .*"sig".*\r\n-ERR 'Authorization Violation'\r\n$/);
    assert.ok(!sockets[0].text.includes(PASSWORD));
    assert.equal(count(node, "cluster.joined"), 1);
});

it("a listener cannot relay the handshake to another node", async (t) => {
    const [, lost] = await loseNode(t);
    const other = await member(t);
    await takeOver(t, lost.at, (socket) => {
        const onward = dial(other.at).on("error", () => {});
        socket.pipe(onward).pipe(socket);
        socket.on("close", () => onward.destroy());
    });
    await other.logs(/route\.unauthorized|cluster\.joined/);
    assert.equal(count(other, "cluster.joined"), 0);
});

it("a proof is valid on one connection only", async (t) => {
    const node = await member(t);
    const greet = async () => {
        const socket = listen(dial(node.at));
        t.after(() => socket.destroy());
        const [, json] = await until(() => /^INFO (.*)\r\n/.exec(socket.text));
        return Object.assign(socket, { info: JSON.parse(json) });
    };
    const [first, second] = [await greet(), await greet()];
    const nonce = "1".repeat(32);
    const proof = (direction) =>
        [
            direction,
            first.info.challenge,
            first.info.server_id,
            nonce,
            "ME",
            "route",
            `nats-route://127.0.0.1:${node.at}/`,
        ]
            .reduce((mac, part) => mac.update(`${part}\0`), createHmac("sha256", PASSWORD))
            .digest("hex");
    const connect = `CONNECT ${JSON.stringify({ user: "route", name: "ME", sig: `${nonce} ${proof("connect")}` })}\r\n`;

    first.write(connect);
    await until(() => /"proof"|-ERR/.test(first.text));
    assert.ok(first.text.includes(`"proof":"${proof("accept")}"`), first.text);
    second.write(connect);
    await second.hears(/Authorization Violation/);
});

it(
    "a restarted node rejoins while no daemon runs",
    withCluster(async (cluster) => {
        const daemon = await cluster.daemon({ lines: `cluster { ${login()} }` });
        const start = async () =>
            cluster.node({ config: `cluster { listen: "127.0.0.1:${await freePort()}"\n${login()} }` });
        const [a, b, c] = [await start(), await start(), await start()];
        await until(() => [a, b, c].every((node) => routes(node) === 2));

        await daemon.kill();
        await c.kill();
        await until(() => routes(a) === 1 && routes(b) === 1);
        c.start();
        await until(() => routes(a) === 2 && routes(b) === 2);
    }),
);

it("a node rejoins during a change of the password", async (t) => {
    const file = (name, text) => login(`password_file: "${writeFile(name, text)}"`);
    const [, lost] = await loseNode(t, file("first", `newer\n${PASSWORD}\n`), login());
    await lost.logs("cluster.joined", await restart(lost, file("second", `other\n${PASSWORD}\n`)));
});

it("a node with a bcrypt hash and the password in its routes rejoins", async (t) => {
    const hash = login('password: "$2a$04$abcdefghijklmnopqrstuu1MDyC.4HLcuYH1Nlge.Ax9prx4J7HJS"');
    const unused = { at: await freePort() };
    const options = `${hash}\n${routeTo(unused, `route:${PASSWORD}@`)}`;
    const [, lost] = await loseNode(t, options, login());
    await lost.logs("cluster.joined", await restart(lost, options));
});

it("a node behind NAT rejoins at its advertised address", async (t) => {
    const routePort = await freePort();
    const nat = await delayingProxy(routePort);
    t.after(() => void nat.close());
    const options = `${login()}\nadvertise: "127.0.0.1:${nat.address().port}"`;
    const [, lost] = await loseNode(t, login(), options, routePort);
    await lost.logs("cluster.joined", await restart(lost, options));
});
