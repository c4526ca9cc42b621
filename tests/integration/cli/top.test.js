"use strict";
// natter top: a live table on a terminal, and one table elsewhere.
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const net = require("node:net");
const { after, before, test } = require("node:test");
const { connectLine, endAll, freePort } = require("../../support/harness");
const { Broker, TerminalProgram, run, start } = require("../../support/harness/cli.js");
const { Cluster, natsServer } = require("./cluster.js");

const nodes = [];

async function addMonitoredNode(name) {
    const http = await freePort();
    const node = await Broker.start(undefined, ["-n", name, "-m", String(http)]);
    nodes.push(Object.assign(node, { name, http: `127.0.0.1:${http}` }));
    return node;
}

let one, two;

before(async () => {
    one = await addMonitoredNode("one");
    two = await addMonitoredNode("two");
    await one.listen(["sub", "load", "--raw"]);
    await one.listen(["sub", "load", "--raw"]);
    one.start(["bench", "pub", "load", "--rate", "500", "--duration", "1h"]);
});
after(async () => {
    for (const node of nodes) await node.stop();
    endAll();
});

/** Runs `natter top` on a terminal, and shows the terminal's settings afterwards. */
class Live extends TerminalProgram {
    constructor(...args) {
        super(["top", ...args], { rows: 12, keepInputOpen: true, next: 'echo "status $?"; stty -a' });
    }

    /** Presses a key and waits for what it shows. */
    async press(key, pattern) {
        this.out = Buffer.alloc(0);
        this.child.stdin.write(key);
        await this.says("stdout", pattern);
    }

    /** Checks that the terminal is as before. */
    async restores(status) {
        await this.says("stdout", /status \d+\r\n[^]* echo /);
        this.child.stdin.end();
        await this.ends();
        assert.match(this.stdout, new RegExp(`\x1b\\[\\?25h\x1b\\[\\?1049l[^]*status ${status}\r\n`));
        assert.match(this.stdout, / icanon [^]* echo /);
    }
}

test("without a terminal, top prints one table with rates", async () => {
    const servers = await run(["top", "--http", `${one.http},${two.http}`]);
    assert.equal(servers.status, 0, servers.stderr);
    const [titles, ...rows] = servers.stdout.trimEnd().split("\n");
    assert.match(titles, /^SERVER +.*CPU +MEM +CLIENTS +SUBS +SLOW +IN\/S +OUT\/S +IN B\/S +OUT B\/S /);
    assert.deepEqual(
        rows.map((row) => row.split(" ")[0]),
        ["one", "two"],
        "the busiest first",
    );
    const json = JSON.parse((await run(["top", "one", "--servers", "--json", "--http", one.http])).stdout);
    assert.equal(json.length, 1);
    assert.equal(json[0].clients, 3);
    assert.ok(json[0].in_msgs_rate > 0 && json[0].out_msgs_rate > json[0].in_msgs_rate, JSON.stringify(json));
});

test("for a single server, top shows its clients", async () => {
    const clients = await run(["top", "--http", one.http, "--sort", "in-msgs", "-n", "2"]);
    assert.match(clients.stdout, /^CID +NAME +[^\n]*\n[^\n]* bench [^\n]*\n[^\n]* natter sub [^\n]*\n$/);
    const wrong = await run(["top", "--http", one.http, "--sort", "cpu"]);
    assert.equal(wrong.status, 2);
    assert.match(wrong.stderr, /--sort takes one of out-msgs, in-msgs, .*, not 'cpu'/);
});

test("on a terminal, keys change the table, and q gives the terminal back", async () => {
    const top = new Live("--http", `${one.http},${two.http}`);
    await top.says("stdout", /2 servers, 3 clients [^]*include traffic between servers[^]*SERVER [^]*by out-msgs/);
    await top.press("\x1b[C", /by in-msgs/);
    await top.press("r", /by in-msgs reversed/);
    await top.press("c", /3 clients [^]*CID +NAME [^]*by out-msgs/);
    await top.press(" ", /PAUSED/);
    for (const screen of top.stdout.split("\x1b[2J"))
        for (const line of screen.replaceAll(/\x1b\[[\d;?]*[A-Za-z]/g, "").split("\r\n"))
            assert.ok(line.length <= 80, line);
    top.child.stdin.write("q");
    await top.restores(0);
});

test("top shows subjects, publishers, and messages without subscribers", async () => {
    net.connect(two.port, "127.0.0.1")
        .end(`${connectLine({ name: "rogue" })}PUB typo.\x1b[31m 0\r\n\r\n`)
        .resume();
    const top = new Live("--http", `${one.http},${two.http}`, "--subjects", "--delay", "100ms");
    await top.says("stdout", /Subjects in the last \d+ s[^]*\nload +\$G +\d+ [^]*by msgs/);
    await top.press("p", /Publishers in [^]*\nbench [^\n]* one /);
    await top.press("n", /without subscribers in [^]*\ntypo\.\\x1b\[31m [^\n]* rogue /);
    await top.press("?", /r reverse/);
    top.child.stdin.write("q");
    await top.restores(0);
    const once = await run(["top", "--subjects", "--sort", "bytes", "--json", "--http", one.http]);
    assert.deepEqual(
        JSON.parse(once.stdout).map(({ subject }) => subject),
        ["load"],
    );
});

test("a killed top leaves a usable terminal", async () => {
    const top = new Live("--http", two.http, "--servers", "--delay", "777ms");
    await top.says("stdout", /by out-msgs/);
    const processes = execFileSync("ps", ["-eo", "pid=,ppid=,args="], { encoding: "utf8" })
        .split("\n")
        .filter((line) => line.includes(two.http) && /^ *\d+ +\d+ \S*natter top /.test(line))
        .map((line) => line.trim().split(/ +/).map(Number));
    const child = processes.find(([, parent]) => processes.some(([pid]) => pid === parent));
    process.kill(child[0], "SIGKILL");
    await top.restores(137);
});

test("Ctrl-C gives the terminal back", async () => {
    const top = new Live("--http", two.http);
    await top.says("stdout", /no clients[^]*by out-msgs/);
    top.child.stdin.write("\x03");
    await top.restores(130);
});

test("top shows an error while the server is away, and goes on when it is back", async () => {
    const http = await freePort();
    let node = await Broker.start(undefined, ["-n", "mortal", "-m", String(http)]);
    const top = new Live("--http", `127.0.0.1:${http}`, "--servers", "--delay", "100ms");
    await top.says("stdout", /mortal [^]*by out-msgs/);
    await node.stop();
    await top.press("x", /connection refused|no server answers|refuses/);
    node = await Broker.start(node.port, ["-n", "mortal", "-m", String(http)]);
    await top.press("x", /mortal [^]*by out-msgs/);
    top.child.stdin.write("q");
    await top.restores(0);
    await node.stop();
});

test(
    "a system user sees the clients of the whole cluster",
    { skip: natsServer === null && "nats-server is not installed" },
    async () => {
        const cluster = await Cluster.start(natsServer);
        for (const server of cluster.servers)
            await start(["sub", "a", "-s", server.url]).says("stderr", /listening on/);
        const servers = await run(["top", ...cluster.admin, "--delay", "100ms"]);
        assert.match(servers.stdout, /^SERVER [^]*\neast-\d [^]*\neast-\d [^\n]*\n$/);
        const clients = JSON.parse(
            (await run(["top", "--clients", "--json", ...cluster.admin, "--delay", "100ms"])).stdout,
        );
        assert.deepEqual(
            clients
                .filter(({ name }) => name === "natter sub")
                .map(({ server }) => server)
                .sort(),
            ["east-1", "east-2"],
        );
        const one = await run(["top", "east-2", ...cluster.admin, "--delay", "100ms"]);
        assert.match(one.stdout, /^CID [^]* natter sub /);
        assert.doesNotMatch(one.stdout, /east-1/);
        await cluster.stop();
    },
);
