"use strict";
// natter sub: prints messages as they arrive, and its exit status tells whether all requested ones arrived.
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { once } = require("node:events");
const { mkdtempSync, readFileSync, rmSync, writeFileSync } = require("node:fs");
const { connect, createServer } = require("node:net");
const { tmpdir } = require("node:os");
const { join } = require("node:path");
const { after, before, test } = require("node:test");
const { connectLine, endAll, newFolder, programs, until } = require("../../support/harness");
const { Broker, Program, SILENCE, fakeServer, runOnTerminal } = require("../../support/harness/cli.js");

let broker;

before(async () => (broker = await Broker.start()));
after(() => broker.stop().finally(endAll));

async function publish(...args) {
    assert.equal((await broker.run(["pub", ...args])).status, 0);
}

test("the default format shows subject, reply subject, headers and payload", async () => {
    const sub = await broker.listen(["sub", "seen.*", "-n", "2"]);
    await publish("seen.one", "hello", "-H", "B:2", "-H", "A:1", "--reply", "there");
    await publish("seen.two", "");
    await sub.ends();
    assert.equal(sub.stdout, "[#1] seen.one, reply to there\nA: 1\nB: 2\nhello\n\n[#2] seen.two\n\n");
    assert.equal(sub.stderr, "natter: listening on seen.*\nnatter: received 2 messages, 5 bytes\n");
    assert.equal(sub.status, 0);
});

test("messages are printed as they arrive", async () => {
    const sub = await broker.listen(["sub", "live", "--raw"]);
    await publish("live", "one");
    await sub.says("stdout", /^one\n$/);
    await publish("live", "two");
    await sub.says("stdout", /^one\ntwo\n$/);
    await sub.signalled("SIGINT");
});

test("control bytes in messages are escaped", async () => {
    const sub = await broker.listen(["sub", "rude", "-n", "1"]);
    await publish("rude", "\x1b[2Jtab\tbell\x07 c1\u009b é", "-H", "K:\x1b]0;x");
    await sub.ends();
    assert.equal(sub.stdout, "[#1] rude\nK: \\x1b]0;x\n\\x1b[2Jtab\tbell\\x07 c1\\xc2\\x9b é\n\n");
});

test("--raw prints the payload bytes and a line break", async () => {
    const bytes = Buffer.from([0, 27, 255, 10, 128]);
    const sub = await broker.listen(["sub", "bytes", "-r", "-n", "1"]);
    await broker.run(["pub", "bytes", "-H", "K:v"], { input: bytes });
    await sub.ends();
    assert.deepEqual(sub.out, Buffer.concat([bytes, Buffer.from("\n")]));
});

test("unusual headers do not end the command", async () => {
    const sub = await broker.listen(["sub", "odd.>", "-j", "-n", "3"]);
    const socket = connect(broker.port, "127.0.0.1");
    socket.on("error", () => {});
    const says = (headers, payload) => {
        const text = `NATS/1.0${headers}\r\n\r\n`;
        socket.write(
            `HPUB odd.one ${text.length} ${text.length + Buffer.byteLength(payload)}\r\n${text}${payload}\r\n`,
        );
    };
    socket.write(connectLine({ headers: true }));
    says(" 503", "");
    says("\r\nA: ", "empty");
    says("\r\nA: b", "a\u009b31m");
    await sub.ends();
    socket.destroy();
    assert.equal(sub.status, 0);
    assert.match(
        sub.stdout,
        /^{"subject":"odd.one",.*"payload":""}\n{"subject":"odd.one",.*"payload":"empty"}\n{.*"payload":"a\\u009b31m"}\n$/,
    );
});

test("a header without a value does not swallow the next one", async (t) => {
    const block = "NATS/1.0\r\ntracestate: \r\nTenant: red\r\nFolded: a\r\n b\r\nLast:\r\n\r\n";
    const message = `HMSG a 1 ${block.length} ${block.length}\r\n${block}\r\n`;
    const server = await fakeServer((line) => (line.startsWith("SUB ") ? message : undefined));
    t.after(() => server.close());
    const { stdout } = await broker.run(["sub", "a", "-j", "-n", "1", "-s", server.url]);
    assert.deepEqual(JSON.parse(stdout).headers, { Folded: ["a b"], Last: [""], Tenant: ["red"], tracestate: [""] });
});

test("sub leaves a node that hangs within 15 s", async (t) => {
    let hangs = false;
    const hung = await fakeServer(() => (hangs ? SILENCE : undefined));
    t.after(() => hung.close());
    const sub = await broker.listen(["sub", "a", "-s", `${hung.url},${broker.url}`]);
    const begin = performance.now();
    hangs = true;
    await sub.says("stderr", /lost the connection/);
    assert.ok(performance.now() - begin < 15_000);
    await sub.says("stderr", new RegExp(`reconnected to 127.0.0.1:${broker.port}`));
    await sub.signalled("SIGTERM");
});

test("sub has one thread, and has not loaded libcurl", { skip: process.env.NATTER_SANITIZED }, async () => {
    const sub = await broker.listen(["sub", "lean"]);
    assert.match(readFileSync(`/proc/${sub.child.pid}/status`, "utf8"), /^Threads:\s+1$/m);
    assert.doesNotMatch(readFileSync(`/proc/${sub.child.pid}/maps`, "utf8"), /libcurl|libnats/);
    await sub.signalled("SIGTERM");
});

test("a host name needs no libgcc_s, which the images lack", { skip: process.env.NATTER_SANITIZED }, async () => {
    const sub = await broker.listen(["sub", "named", "--server", `nats://localhost:${broker.port}`]);
    const read = (name) => readFileSync(`/proc/${sub.child.pid}/${name}`, "utf8");
    await until(() => /^Threads:\s+1$/m.test(read("status")), "the thread of the lookup ends");
    assert.doesNotMatch(read("maps"), /libgcc_s/);
    await sub.signalled("SIGTERM");
});

test("--json prints one object on each line, also for binary payloads", async () => {
    const sub = await broker.listen(["sub", "json.>", "-j", "-n", "5"]);
    await publish("json.text", 'line\nbreak "quoted" \\ é 😀', "-H", "K:v", "--reply", "r");
    await broker.run(["pub", "json.nul"], { input: Buffer.from([0, 97]) });
    for (const length of [1, 2, 3]) await broker.run(["pub", "json.binary"], { input: Buffer.alloc(length, 0xfe) });
    await sub.ends();
    const lines = sub.stdout.split("\n");
    assert.equal(lines.pop(), "");
    assert.deepEqual(
        lines.map((line) => JSON.parse(line)),
        [
            {
                subject: "json.text",
                reply: "r",
                headers: { K: ["v"] },
                payload: 'line\nbreak "quoted" \\ é 😀',
            },
            { subject: "json.nul", payload: "\0a" },
            { subject: "json.binary", payload_base64: "/g==" },
            { subject: "json.binary", payload_base64: "/v4=" },
            { subject: "json.binary", payload_base64: "/v7+" },
        ],
    );
});

test("messages of several subjects are printed in the order of their arrival", async () => {
    const sub = await broker.listen(["sub", "a.*", "b.>", "c", "--raw", "-n", "300"]);
    assert.match(sub.stderr, /listening on a\.\*, b\.>, c\n/);
    const socket = connect(broker.port, "127.0.0.1");
    const subjects = ["a.1", "c", "b.2.3"];
    let said = connectLine();
    for (let i = 0; i < 300; i++) said += `PUB ${subjects[i % 3]} ${String(i).length}\r\n${i}\r\n`;
    socket.write(said);
    await sub.ends();
    socket.destroy();
    assert.deepEqual(
        sub.stdout.trim().split("\n").map(Number),
        Array.from({ length: 300 }, (_, i) => i),
    );
    assert.equal(sub.status, 0);
});

test("--header and --ignore-subject skip messages, which do not count", async () => {
    const sub = await broker.listen([
        "sub",
        "f.>",
        "--raw",
        "-n",
        "2",
        "-H",
        "Region: eu-*",
        "--header",
        "Trace",
        "-I",
        "f.dull.*",
    ]);
    const headers = (...list) => list.flatMap((header) => ["-H", header]);
    await publish("f.a", "no headers");
    await publish("f.a", "wrong region", ...headers("Region: us-1", "Trace: 1"));
    await publish("f.a", "no trace", ...headers("Region: eu-1"));
    await publish("f.dull.a", "ignored subject", ...headers("Region: eu-1", "Trace: 1"));
    await publish("f.a", "first", ...headers("Region: eu-1", "Trace: 1"));
    await publish("f.b", "second", ...headers("Region: us-1", "Region: eu-2", "Trace: 2"));
    await sub.ends();
    assert.equal(sub.stdout, "first\nsecond\n");
    assert.match(sub.stderr, /received 2 messages/);
    assert.equal(sub.status, 0);
});

test("--timestamp and --delta-time show when messages arrived", async () => {
    const text = await broker.listen(["sub", "when", "-n", "2", "--timestamp", "--delta-time"]);
    const json = await broker.listen(["sub", "when", "-n", "1", "--timestamp", "--json", "--headers-only"]);
    const before = Date.now();
    await publish("when", "one");
    await json.ends();
    const after = Date.now();
    await until(() => text.stdout.includes("one")); // or it may read both at once
    await publish("when", "two");
    await text.ends();
    const pattern =
        /^\[#1\] \d\d:\d\d:\d\d\.\d{3} \+0\.000s when\none\n\n\[#2\] [\d:.]+ \+(\d+\.\d{3})s when\ntwo\n\n$/;
    assert.match(text.stdout, pattern);
    assert.ok(Number(text.stdout.match(pattern)[1]) > 0);
    const { time, ...rest } = JSON.parse(json.stdout);
    assert.deepEqual(rest, { subject: "when" });
    assert.ok(Date.parse(time) >= before && Date.parse(time) <= after, time);
});

test("--queue distributes messages among the members of the group", async () => {
    const members = [
        await broker.listen(["sub", "jobs", "--queue", "workers", "--raw"]),
        await broker.listen(["sub", "jobs", "-q", "workers", "--raw"]),
    ];
    const witness = await broker.listen(["sub", "jobs", "--raw", "-n", "100"]);
    assert.match(members[0].stderr, /listening on jobs in queue group workers/);
    await publish("jobs", "{{n}}", "-n", "100");
    await witness.ends();
    for (const member of members) await member.signalled("SIGINT"); // drains: everything that was sent is printed
    const numbers = members.flatMap((member) => member.stdout.trim().split("\n").map(Number));
    assert.deepEqual(
        numbers.sort((a, b) => a - b),
        Array.from({ length: 100 }, (_, i) => i + 1),
    );
    assert.ok(members.every((member) => member.stdout !== ""));
});

test("--count takes no extra messages from its queue group", async () => {
    const first = await broker.listen(["sub", "tasks", "-q", "q", "--raw", "-n", "1"]);
    await publish("tasks", "one");
    await first.ends();
    const second = await broker.listen(["sub", "tasks", "-q", "q", "--raw", "-n", "2"]);
    await publish("tasks", "copy {{n}}", "-n", "2");
    await second.ends();
    assert.equal(first.stdout + second.stdout, "one\ncopy 1\ncopy 2\n");
});

test("--timeout exits with 0, or with 5 if --count was not reached", async () => {
    const free = await broker.run(["sub", "none", "--timeout", "3s"]);
    assert.equal(free.status, 0);
    assert.match(free.stderr, /received 0 messages, 0 bytes/);

    const short = await broker.listen(["sub", "some", "--raw", "-n", "2", "-t", "5s"]);
    // Starting natter pub could take longer than that on a busy machine.
    connect(broker.port, "127.0.0.1").resume().end(`${connectLine()}PUB some 8\r\nonly one\r\n`);
    await short.ends();
    assert.equal(short.status, 5);
    assert.equal(short.stdout, "only one\n");
    assert.match(short.stderr, /received only 1 of 2 messages in time/);
});

test("--timeout works while messages keep arriving", async () => {
    const flood = broker.start(["pub", "flood", "x", "-n", "2000000000"]);
    await broker.run(["sub", "flood", "-n", "1"]); // the flood has begun
    const sub = await broker.run(["sub", "flood", "--raw", "-t", "1s"]);
    flood.child.kill("SIGKILL");
    await flood.closed;
    assert.equal(sub.status, 0, sub.stderr);
    assert.notEqual(sub.out.length, 0);
});

for (const [signal, status] of [
    ["SIGINT", 130],
    ["SIGTERM", 143],
]) {
    test(`${signal} exits with 0, or with ${status} if --count was not reached`, async () => {
        const free = await broker.listen(["sub", "x"]);
        assert.equal((await free.signalled(signal)).status, 0);
        assert.match(free.stderr, /received 0 messages/);
        const counting = await broker.listen(["sub", "x", "-n", "1"]);
        assert.equal((await counting.signalled(signal)).status, status);
    });
}

test("after a signal, messages that the server had already sent are printed", async () => {
    const sub = await broker.listen(["sub", "drain", "--raw"]);
    sub.child.kill("SIGSTOP"); // messages published now wait in the socket and at the server
    await publish("drain", "{{n}}".padEnd(100), "-n", "2000");
    sub.child.kill("SIGINT");
    sub.child.kill("SIGCONT");
    await sub.ends();
    assert.equal(sub.status, 0);
    assert.equal(sub.stdout.split("\n").length - 1, 2000);
});

test("a signal loses no messages while the output is read slowly", async () => {
    const programs = await Promise.all(["sub", "reply"].map((command) => broker.listen([command, "slow", "--raw"])));
    programs.forEach((program) => program.pauseOutput());
    await publish("slow", "{{n}}".padEnd(10000), "-n", "300");
    for (const program of programs) {
        program.child.kill("SIGTERM");
        program.resumeOutput();
        await program.says("stdout", /1/);
        program.pauseOutput();
    }
    await new Promise((resolve) => setTimeout(resolve, 3500)); // longer than LISTEN_DRAIN_MS
    for (const program of programs) {
        program.resumeOutput();
        await program.ends();
        assert.equal(program.status, 0, program.stderr);
        assert.equal(program.stdout.split("\n").length - 1, 300);
    }
});

test("lost messages are reported at once, and their number at the end", async (t) => {
    // The command must lose them, not the server. So that holds all of them, however slowly the command reads.
    const folder = mkdtempSync(join(tmpdir(), "natter-sub-"));
    writeFileSync(join(folder, "node.conf"), 'max_pending: 512MB\nwrite_deadline: "60s"\n');
    const broker = await Broker.start(undefined, ["-c", join(folder, "node.conf")]);
    t.after(() => broker.stop().finally(() => rmSync(folder, { recursive: true })));
    const sub = await broker.listen(["sub", "much", "--raw"]);
    sub.pauseOutput();
    sub.child.stdout.removeAllListeners("data");
    const pub = await broker.run(["pub", "much", "-n", "300"], { input: "x".repeat(1 << 20) });
    assert.equal(pub.status, 0, pub.stderr);
    await sub.says("stderr", /losing messages/);
    sub.resumeOutput();
    await sub.signalled("SIGTERM");
    assert.equal(sub.status, 1);
    const [, received] = sub.stderr.match(/received (\d+) messages/);
    const [, lost] = sub.stderr.match(/(\d+) messages? w\w+ lost/);
    assert.ok(Number(received) >= 255, received);
    assert.equal(Number(received) + Number(lost), 300);
});

/** A server that is written to directly, so that it neither buffers nor drops. send() resolves when the command has
 * read <count> copies of <message>. */
async function floodingServer(t) {
    let client;
    let pongs = 0;
    let hasSubscribed = false;
    const server = createServer((socket) => {
        client = socket.on("error", () => {});
        socket.write('INFO {"server_id":"F","proto":1,"headers":true,"max_payload":2097152}\r\n');
        socket.on("data", (data) => {
            if (data.includes("PING")) socket.write("PONG\r\n");
            if (data.includes("PONG")) pongs++;
            hasSubscribed ||= data.includes("SUB a");
        });
    }).listen(0, "127.0.0.1");
    await once(server, "listening");
    t.after(() => server.close());
    return {
        url: `127.0.0.1:${server.address().port}`,
        async send(message, count) {
            const before = pongs;
            await until(() => hasSubscribed);
            for (let i = 0; i < count; i++) if (!client.write(message)) await once(client, "drain");
            client.write("PING\r\n");
            await until(() => pongs > before);
        },
    };
}

const MIB = "x".repeat(1 << 20);

test("headers count towards the limit of waiting messages", async (t) => {
    const server = await floodingServer(t);
    const headers = `NATS/1.0\r\nA: ${MIB}\r\n\r\n`;
    const sub = await broker.listen(["sub", "a", "-s", server.url]);
    t.after(() => sub.child.kill("SIGKILL"));
    sub.pauseOutput();
    await server.send(Buffer.from(`HMSG a 1 ${headers.length} ${headers.length}\r\n${headers}\r\n`), 270);
    await sub.says("stderr", /losing messages/);
});

test("sub goes on dropping messages while its report of that waits in the same full pipe", async (t) => {
    const server = await floodingServer(t);
    const pipe = join(newFolder(), "pipe");
    execFileSync("mkfifo", [pipe]);
    const sub = new Program(
        "sh",
        ["-c", 'exec "$0" sub a --raw -s "$1" 1<>"$2" 2>&1', programs.natter, server.url, pipe],
        {
            env: { ASAN_OPTIONS: "quarantine_size_mb=1" },
        },
    );
    t.after(() => sub.child.kill("SIGKILL"));
    await server.send(Buffer.from(`MSG a 1 ${MIB.length}\r\n${MIB}\r\n`), 600);
    const residentMib = () => readFileSync(`/proc/${sub.child.pid}/status`, "utf8").match(/VmRSS:\s*(\d+)/)[1] / 1024;
    await until(() => residentMib() < 500, "the command has dropped the messages above its limit");
});

test("sub ends when its output is closed", async () => {
    const sub = await broker.listen(["sub", "gone", "--raw"]);
    sub.child.stdout.destroy();
    await sub.ends();
    assert.equal(sub.status, 1);
    assert.doesNotMatch(sub.stderr, /cannot write/);
});

test("a full disk exits with 1", async () => {
    const full = broker.start(["sub", "full", "-n", "1", "-t", "45s"], { outputTo: "/dev/full" });
    await full.says("stderr", /listening on/);
    await publish("full", "x");
    await full.ends();
    assert.equal(full.status, 1);
    assert.match(full.stderr, /cannot write to standard output: No space left/);
});

test("sub reconnects after its server has restarted", async () => {
    let mortal = await Broker.start();
    const sub = await mortal.listen(["sub", "again", "--raw", "-n", "1"]);
    await mortal.stop();
    await sub.says("stderr", /lost the connection to the server/);
    mortal = await Broker.start(mortal.port);
    await sub.says("stderr", /reconnected to 127\.0\.0\.1/);
    assert.equal((await mortal.run(["pub", "again", "back"])).status, 0);
    await sub.ends();
    assert.equal(sub.stdout, "back\n");
    assert.equal(sub.status, 0);
    await mortal.stop();
});

test("Ctrl-C ends sub while it reconnects", async () => {
    const mortal = await Broker.start();
    const sub = await mortal.listen(["sub", "again"]);
    await mortal.stop();
    await sub.says("stderr", /lost the connection to the server/);
    await sub.signalled("SIGINT");
    assert.equal(sub.status, 0);
});

test("--quiet prints nothing on standard error", async () => {
    const sub = await broker.run(["sub", "x", "--quiet", "-t", "3s"]);
    assert.equal(sub.stderr, "");
});

test("only terminals show colours", async () => {
    const repeat = broker.start(["pub", "bright", "x", "-n", "10000", "-i", "20ms"]);
    const env = { NATS_URL: broker.url };
    const shown = await runOnTerminal(["sub", "bright", "-n", "1"], env);
    const plain = await runOnTerminal(["sub", "bright", "-n", "1"], { ...env, NO_COLOR: "1" });
    repeat.child.kill("SIGKILL");
    await repeat.closed;
    assert.match(shown.stdout, /\x1b\[[0-9;]+m\[#1\] bright\x1b\[0m/);
    assert.match(plain.stdout, /\[#1\] bright/);
    assert.doesNotMatch(plain.stdout, /\x1b/);
});

test("--wait exits after a time without messages", async () => {
    const sub = await broker.listen(["sub", "pause", "--wait", "5s", "--raw"]);
    await publish("pause", "{{Count}}", "-n", "10", "--sleep", "600ms"); // longer than --wait
    await sub.ends();
    assert.deepEqual([sub.status, sub.stdout], [0, "1\n2\n3\n4\n5\n6\n7\n8\n9\n10\n"]);
    assert.equal((await broker.run(["sub", "pause", "--wait", "10ms", "--count", "1"])).status, 5);
});

test("--wait counts messages that arrive while the output is blocked", async () => {
    const sub = await broker.listen(["sub", "blocked", "--wait", "5s", "--raw", "--count", "41"]);
    sub.pauseOutput();
    await publish("blocked", "{{Count}};".padEnd(50000), "-n", "40", "--sleep", "200ms"); // longer than --wait
    sub.resumeOutput();
    await sub.says("stdout", /^40;/m);
    await publish("blocked", "last");
    await sub.ends();
    assert.equal(sub.status, 0, sub.stderr);
});
