"use strict";
// --lookupd in place of --server: the command gets its nodes from a lookup daemon.
const assert = require("node:assert/strict");
const path = require("node:path");
const { after, test } = require("node:test");
const { bin, endAll, freePort, makeKeys, newFolder, until } = require("../../support/harness");
const { Broker, fakeServer, run, start, startLookupd } = require("../../support/harness/cli.js");
const { fakeLookupd, refusal } = require("./lookupd.js");

after(() => endAll());

/** A fake node that records the lines it receives, and a fake daemon that recommends it. */
async function fakeCluster(t) {
    const lines = [];
    const node = await fakeServer((line) => void lines.push(line));
    t.after(() => node.close());
    return { lines, node, daemon: await fakeLookupd(() => ({ urls: [node.url] })) };
}

async function succeeds(args, options) {
    const { status, stdout, stderr } = await run(args, options);
    assert.equal(status, 0, stderr);
    return stdout;
}

test("pub, sub, req and reply find a node, also if the first daemon is down", async () => {
    const daemon = await startLookupd();
    const broker = await Broker.start(undefined, ["--lookupd", daemon.address], path.join(bin, "natter-node"));
    await until(async () => (await fetch(`${daemon.url}/connect`)).ok, "the node has registered");
    const lookupd = ["--lookupd", `127.0.0.1:${await freePort()},${daemon.url}`];
    const sub = start(["sub", "news", "--raw", "--count", "1", ...lookupd]);
    const reply = start(["reply", "greet", "hello", "--count", "1", ...lookupd]);
    for (const program of [sub, reply]) await program.says("stderr", /listening on/);
    await succeeds([...lookupd, "pub", "news", "tea"]);
    assert.equal(await succeeds(["req", "greet", "", "--raw", ...lookupd]), "hello\n");
    assert.equal((await sub.ends()).stdout, "tea\n");
    await reply.ends();
    await broker.stop();
});

test("the next node is used if the best one is down", async (t) => {
    const { node } = await fakeCluster(t);
    const urls = [`nats://127.0.0.1:${await freePort()}`, node.url];
    await succeeds(["pub", "a", "b", "--lookupd", (await fakeLookupd(() => ({ urls }))).url]);
});

test("a reconnect asks the daemon again, and uses the known nodes while it fails", async (t) => {
    const lines = [];
    const [first, second] = [await fakeServer(() => undefined), await fakeServer((line) => void lines.push(line))];
    let answer = { urls: [first.url] };
    const daemon = await fakeLookupd(() => answer);
    const sub = start(["sub", "a", "--lookupd", daemon.url]);
    t.after(() => sub.signalled("SIGTERM").finally(second.close));
    await sub.says("stderr", /listening on/);
    answer = { urls: [second.url] };
    first.close();
    await until(() => lines.includes("SUB a 1"), "it has subscribed at the new node");

    answer = refusal(503, "BUSY");
    second.hangUp();
    await until(() => lines.filter((line) => line === "SUB a 1").length === 2, "it has subscribed there again");
    assert.doesNotMatch(sub.stderr, /503/);
});

test("register keeps asking the daemons, and reports their failure once", async (t) => {
    const { node } = await fakeCluster(t);
    const daemon = await fakeLookupd(() => (daemon.requests.length <= 4 ? refusal(503, "BUSY") : { urls: [node.url] }));
    const program = start(["register", "web", "--lookupd", `${daemon.url},${daemon.url}`]);
    await program.says("stderr", /^natter: registered /m);
    await program.signalled("SIGTERM");
    assert.equal(program.stderr.match(/\(503\)/g).length, 1);
});

test("login options go only to nodes, and the login of the daemon only to the daemon", async (t) => {
    const { lines, daemon } = await fakeCluster(t);
    await succeeds(["pub", "a", "b", "--lookupd", daemon.url, "--user", "ann", "--password", "sesame"]);
    await succeeds(["pub", "a", "b", "--lookupd", `http://me:private@${daemon.address}`, "--token", "ticket"]);
    await succeeds(["pub", "a", "b", "--lookupd", daemon.url], { env: { NATTER_LOOKUPD_TOKEN: "private" } });
    assert.deepEqual(
        daemon.requests.map(({ headers }) => headers.authorization),
        [undefined, `Basic ${btoa("me:private")}`, "Bearer private"],
    );
    assert.match(lines.join(), /sesame.*ticket/);
    assert.doesNotMatch(lines.join(), /private/);
});

test("only the flag asks a daemon, and only a named context adds its login", async (t) => {
    const { lines, node, daemon } = await fakeCluster(t);
    const env = { XDG_CONFIG_HOME: newFolder(), NATTER_LOOKUPD: daemon.url };
    await succeeds(["context", "add", "shop", "--select", "-s", node.url, "-l", daemon.url, "--token", "saved"], {
        env,
    });
    await succeeds(["pub", "a", "b"], { env });
    assert.equal(daemon.requests.length, 0);
    assert.match(lines.splice(0).join(), /saved/);
    await succeeds(["pub", "a", "b", "--lookupd", daemon.url], { env });
    assert.doesNotMatch(lines.join(), /saved/);
    await succeeds(["pub", "a", "b", "--lookupd", daemon.url, "--context", "shop"], { env });
    assert.match(lines.join(), /saved/);
    assert.deepEqual(
        daemon.requests.map(({ headers }) => headers.authorization),
        [undefined, undefined],
    );
});

test("TLS options require TLS of the nodes", async (t) => {
    const { lines, daemon } = await fakeCluster(t);
    const folder = newFolder();
    await makeKeys(folder);
    const key = (name) => path.join(folder, name);
    const pub = ["pub", "a", "b", "--tlsca", key("ca.pem"), "--lookupd"];
    assert.match((await run([...pub, daemon.url])).stderr, /does not require TLS/);
    assert.deepEqual(lines, []);

    const broker = await Broker.start(undefined, [
        "--tls",
        "--tlscert",
        key("server.pem"),
        "--tlskey",
        key("server.key"),
    ]);
    const { url } = await fakeLookupd(() => ({ urls: [`nats://localhost:${broker.port}`] }));
    await succeeds([...pub, url]);
    await broker.stop();
});

test("errors say what the daemon lacks", async () => {
    for (const [answer, error] of [
        [refusal(503, "NO_NODES"), /has no node for clients/],
        [refusal(401, "LOGIN_REQUIRED"), /its own credentials: set NATTER_LOOKUPD_USER/],
        [{ urls: [7] }, /lists no nodes/],
    ]) {
        const daemon = await fakeLookupd(() => answer);
        const { status, stderr } = await run(["pub", "a", "b", "--timeout", "2s", "--lookupd", daemon.url]);
        assert.notEqual(status, 0);
        assert.match(stderr, error);
    }
});
