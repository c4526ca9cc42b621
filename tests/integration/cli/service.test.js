"use strict";
// natter reply --command: programs answer requests, as microservices that tools can find.
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, test } = require("node:test");
const { endAll, newFolder, until } = require("../../support/harness");
const { Broker, run } = require("../../support/harness/cli.js");
const { startWithLookupd } = require("./cluster.js");

let broker;
const folder = newFolder();

before(async () => (broker = await Broker.start()));
after(() =>
    broker.stop().finally(() => {
        endAll();
    }),
);

async function ask(subject, payload = "", ...args) {
    const { stdout, stderr, status } = await broker.run(["req", subject, payload, "--json", ...args]);
    assert.equal(status, 0, stderr);
    return stdout
        .trimEnd()
        .split("\n")
        .map((line) => JSON.parse(line));
}

const askService = async (subject) => (await ask(subject)).map(({ payload }) => JSON.parse(payload))[0];

test("the command gets subject, tokens and payload, and its output is the reply", async () => {
    const command = 'echo "$1 and $2; $NATS_REQUEST_SUBJECT; $NATS_REQUEST_BODY; $(cat)"';
    const reply = await broker.listen(["reply", "run.*", "--command", command, "-H", "Kind: echo"], {
        env: { NATS_REQUEST_SUBJECT: "inherited" },
    });
    const [answer] = await ask("run.$(id)", 'it\'s "quoted" `id`');
    assert.equal(answer.payload, 'run and $(id); run.$(id); it\'s "quoted" `id`; it\'s "quoted" `id`\n');
    assert.deepEqual(answer.headers, { Kind: ["echo"] });
    assert.equal((await broker.run(["req", "$SRV.PING", ""])).status, 4, "it is no service without --service");
    await reply.signalled("SIGTERM");
    assert.equal(reply.status, 0);
});

test("large and binary payloads pass through the command", async () => {
    const reply = await broker.listen(["reply", "copy", "--command", 'test -z "$NATS_REQUEST_BODY" && cat']);
    for (const payload of [Buffer.from([0, 255, 10]), Buffer.alloc(1_000_000, "abcdefg")]) {
        const { out } = await broker.run(["req", "copy", "--raw"], { input: payload });
        assert.ok(out.equals(Buffer.concat([payload, Buffer.from("\n")])));
    }
    await reply.signalled("SIGTERM");
});

test("a command with {{Request}} never runs without the payload", async () => {
    const reply = await broker.listen(["reply", "size", "--command", "printf %s {{Request}} | wc -c"]);
    const request = async (input) => JSON.parse((await broker.run(["req", "size", "--json"], { input })).stdout);
    assert.equal((await request("x".repeat(100_000))).payload, "100000\n");
    for (const input of ["x".repeat(100_001), "a\0b"]) {
        const { payload, headers } = await request(input);
        assert.equal(payload, "");
        assert.match(headers["Nats-Service-Error"][0], /100000 bytes without NUL; let the command read standard input/);
    }
    await reply.signalled("SIGTERM");
});

test("the command gets every token of a long subject", async () => {
    const reply = await broker.listen(["reply", "long.>", "--command", "echo $# {{99}}"]);
    assert.equal((await ask(`long.${"a.".repeat(98)}last`))[0].payload, "100 last\n");
    await reply.signalled("SIGTERM");
});

test("a failing command replies with an error, and counts as one", async () => {
    const reply = await broker.listen([
        "reply",
        "fail.*",
        "--command",
        "echo partly; $2",
        "--command-timeout",
        "45s",
        "--service",
        "failing",
    ]);
    const errorOf = async (subject) => (await ask(subject))[0].headers;
    assert.deepEqual(await errorOf("fail.false"), {
        "Nats-Service-Error": ["the command failed with status 1"],
        "Nats-Service-Error-Code": ["500"],
    });
    assert.equal((await errorOf("fail.yes"))["Nats-Service-Error"][0], "the command's output is too large for a reply");
    assert.equal((await errorOf("fail.nowhere"))["Nats-Service-Error"][0], "the command failed with status 127");
    assert.equal((await ask("fail.true"))[0].payload, "partly\n");
    const {
        endpoints: [stats],
    } = await askService("$SRV.STATS.failing");
    assert.deepEqual(
        [stats.num_requests, stats.num_errors, stats.last_error],
        [4, 3, "the command failed with status 127"],
    );
    assert.equal(stats.average_processing_time, Math.floor(stats.processing_time / 4));
    assert.ok(stats.processing_time > 0);
    await reply.signalled("SIGTERM");
});

test("a command that does not end is killed", async () => {
    const reply = await broker.listen([
        "reply",
        "hang",
        "--command",
        "sleep 1000 & wait",
        "--command-timeout",
        "100ms",
    ]);
    const [{ headers }] = await ask("hang");
    assert.deepEqual(headers["Nats-Service-Error"], ["the command timed out"]);
    await reply.signalled("SIGTERM");
});

test("a service answers $SRV requests, also while its command is running", async () => {
    const fifo = path.join(folder, "fifo");
    execFileSync("mkfifo", [fifo]);
    const reply = await broker.listen([
        "reply",
        "orders.*.total",
        "--command",
        `echo started >&2; cat ${fifo}`,
        "--service",
        "orders-total",
        "--description",
        "Adds up",
    ]);
    const request = broker.start(["req", "orders.7.total", "", "--raw"]);
    await reply.says("stderr", /started/);
    const ping = await askService("$SRV.PING");
    assert.match(ping.version, /^\d+\.\d+\.\d+$/);
    const common = { name: "orders-total", id: ping.id, version: ping.version, metadata: {} };
    assert.deepEqual(ping, { type: "io.nats.micro.v1.ping_response", ...common });
    const endpoint = { name: "orders-total", subject: "orders.*.total", queue_group: "q" };
    assert.deepEqual(await askService("$SRV.INFO.orders-total"), {
        type: "io.nats.micro.v1.info_response",
        ...common,
        description: "Adds up",
        endpoints: [{ ...endpoint, metadata: {} }],
    });
    const stats = await askService(`$SRV.STATS.orders-total.${ping.id}`);
    assert.ok(Date.parse(stats.started) <= Date.now());
    assert.equal(stats.endpoints[0].num_requests, 0);
    fs.writeFileSync(fifo, "42");
    assert.equal((await request.ends()).stdout, "42\n");
    await reply.signalled("SIGTERM");
});

test("after SIGTERM it unsubscribes while the command still runs, and then replies, also without output", async () => {
    const fifo = path.join(folder, "job");
    execFileSync("mkfifo", [fifo]);
    const reply = await broker.listen(["reply", "job", "--command", `echo started >&2; cat ${fifo}`]);
    const request = broker.start(["req", "job", "", "--raw", "--timeout", "45s"]);
    await reply.says("stderr", /started/);
    const before = await broker.run(["trace", "job", "--json"]);
    assert.match(before.stdout, /natter reply/);
    reply.child.kill("SIGTERM");
    await until(
        async () => !/natter reply/.test((await broker.run(["trace", "job", "--json"])).stdout),
        "it has unsubscribed",
    );
    fs.writeFileSync(fifo, "");
    await Promise.all([request.ends(), reply.ends()]);
    assert.deepEqual([request.status, request.stdout, reply.status], [0, "\n", 0]);
});

test("instances share the requests, and a lookup daemon lists them", async () => {
    const { node, url, stop } = await startWithLookupd();
    const instances = await Promise.all(
        [1, 2].map(() => node.listen(["reply", "who", "--command", "echo me", "--service", "names", "--raw"])),
    );
    await node.run(["req", "who", "", "-n", "50", "--raw"]);
    await until(
        async () =>
            JSON.parse((await run(["service", "list", "names", "-l", url, "--json"])).stdout).instances.length === 2,
        "both are listed",
    );
    for (const instance of instances) await instance.signalled("SIGTERM");
    assert.equal(
        instances.map(({ stderr }) => Number(stderr.match(/received (\d+) /)[1])).reduce((a, b) => a + b),
        50,
    );
    await stop();
});

test("service and micro list, describe and ping services without a lookup daemon", async () => {
    const own = await Broker.start();
    const none = await own.run(["micro", "ls", "--json"]);
    assert.deepEqual([none.status, none.stdout], [0, "[]\n"]);
    await own.listen([
        "reply",
        "bill.*",
        "--command",
        "exit 3",
        "--service",
        "billing",
        "--description",
        "writes bills",
    ]);
    await own.run(["req", "bill.7", ""]);
    const [{ id }] = JSON.parse((await own.run(["service", "list", "--json"])).stdout);
    assert.match(
        (await own.run(["micro", "ls"])).stdout,
        new RegExp(`^billing +\\S+ +${id} +\\S+ ms +writes bills$`, "m"),
    );
    assert.match(
        (await own.run(["micro", "info", "billing", id])).stdout,
        /^description +writes bills$[^]*^billing +bill\.\* +q$/m,
    );
    assert.match(
        (await own.run(["micro", "stats", "billing", id])).stdout,
        /^billing +\w+ +billing +1 +1 +\S+ ms .*3$/m,
    );
    assert.match((await own.run(["micro", "ping", "billing", id])).stdout, /^billing +\S+ +\w+ +\S+ ms /m);
    assert.equal((await own.run(["micro", "info", "shipping"])).status, 6);
    await own.stop();
});

test("an answer with a NUL in a text is still read", async () => {
    const own = await Broker.start();
    await own.listen(["reply", "$SRV.INFO", '{"name":"odd","id":"1","description":"a\\u0000b"}']);
    assert.match((await own.run(["service", "list"])).stdout, /^odd /m);
    await own.stop();
});
