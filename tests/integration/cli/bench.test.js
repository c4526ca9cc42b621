"use strict";
// natter bench: what it sends is what it reports, whatever the server requires to log in.
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, test } = require("node:test");
const { natsServer } = require("./cluster.js");
const { endAll, makeKeys, newFolder } = require("../../support/harness");
const { Broker, runOnTerminal } = require("../../support/harness/cli.js");

let broker;
const folder = newFolder();
const file = (name) => path.join(folder, name);

before(async () => (broker = await Broker.start()));
after(() =>
    broker.stop().finally(() => {
        endAll();
    }),
);

async function bench(...args) {
    const done = await broker.run(["bench", ...args, "--json"]);
    assert.equal(done.status, 0, done.stderr);
    return JSON.parse(done.stdout);
}

test("pub publishes the given number of messages of the given size", async () => {
    const sub = await broker.listen(["sub", "load", "--raw", "-n", "1000"]);
    const result = await bench("pub", "load", "-c", "3", "-n", "1000", "--size", "2kb");
    await sub.ends();
    const payloads = sub.stdout.trimEnd().split("\n");
    assert.equal(payloads.length, 1000);
    assert.ok(payloads.every((payload) => payload.length === 2048));
    assert.deepEqual(
        [result.benchmark, result.clients, result.payload_bytes, result.messages, result.bytes],
        ["pub", 3, 2048, 1000, 2048000],
    );
    assert.ok(Math.abs(result.messages_per_second * result.seconds - 1000) < 1);
    assert.equal(result.latency_us, undefined);
});

test("sub counts the messages of all clients, and measures latency", async () => {
    const sub = broker.start(["bench", "sub", "many.*", "-c", "4", "-n", "500", "--json"]);
    await sub.says("stderr", /listening on many\.\*/);
    await bench("pub", "many.x", "-n", "500", "--rate", "5000");
    await sub.ends();
    assert.equal(sub.status, 0, sub.stderr);
    const { messages, bytes, latency_us: latency } = JSON.parse(sub.stdout);
    assert.deepEqual([messages, bytes], [2000, 2000 * 128]);
    assert.ok(latency.p50 > 0 && latency.p50 <= latency.p90 && latency.p90 <= latency.p999, sub.stdout);
});

test("sub --queue distributes the messages, whatever their headers and sizes", async () => {
    const sub = broker.start(["bench", "sub", "jobs", "-c", "3", "-n", "200", "--queue", "workers", "--json"]);
    await sub.says("stderr", /listening on jobs/);
    await broker.run(["pub", "jobs", "one {{n}}", "-n", "100", "-H", "Key: value"]);
    await broker.run(["pub", "jobs", "", "-n", "100"]);
    await sub.ends();
    assert.equal(JSON.parse(sub.stdout).messages, 200);
    assert.equal(sub.status, 0);
});

test("--rate limits messages and requests a second", async () => {
    const published = await bench("pub", "slow", "-c", "2", "-n", "200", "--rate", "400");
    assert.ok(published.seconds > 0.4, `${published.seconds} seconds`);
    const answered = await bench("request", "slow", "-n", "100", "--rate", "200", "--responders", "1");
    assert.ok(answered.seconds > 0.4, `${answered.seconds} seconds`);
});

test("request measures its own responders, and those of other programs", async () => {
    const own = await bench(
        "request",
        "echo",
        "-c",
        "3",
        "-n",
        "1000",
        "--responders",
        "2",
        "--outstanding",
        "8",
        "--size",
        "10kb",
    );
    assert.equal(own.messages, 1000);
    const reply = await broker.listen(["reply", "greet", "a reply of another size"]);
    const others = await bench("request", "greet", "-c", "2", "-n", "50");
    await reply.signalled("SIGTERM");
    assert.equal(others.messages, 50);
    assert.ok(others.latency_us.p50 > 0);
    assert.match(reply.stderr, /received 50 messages/);
});

test("request does not mistake a long pause between requests for a timeout", async () => {
    const { messages } = await bench("request", "rare", "-c", "11", "-n", "22", "--rate", "1", "--responders", "1");
    assert.equal(messages, 22);
});

test("request exits with 4 if nobody answers", async () => {
    const refused = await broker.run(["bench", "request", "nobody"]);
    assert.equal(refused.status, 4);
    assert.match(refused.stderr, /no subscribers for 'nobody'; --responders 1 starts one/);
});

test("--compare shows the change since an earlier result", async () => {
    const earlier = await broker.run(["bench", "pub", "a", "-n", "100", "--json"]);
    const { messages_per_second: rate } = JSON.parse(earlier.stdout);
    fs.writeFileSync(file("same.json"), earlier.stdout);
    fs.writeFileSync(file("slow.json"), JSON.stringify({ messages_per_second: 0.001, clients: 2 }));
    fs.writeFileSync(file("other.json"), '{"messages": 5}');
    const same = await broker.run(["bench", "pub", "a", "-n", "100", "--compare", file("same.json")]);
    const shown = Math.floor(rate).toLocaleString("en");
    assert.match(same.stdout, new RegExp(`NOW +EARLIER +CHANGE\nmessages/s +[\\d,]+ +${shown} +[-+\\d.]+ (%|times)\n`));
    const faster = await broker.run(["bench", "pub", "a", "-n", "100", "--compare", file("slow.json")]);
    assert.match(faster.stdout, /messages\/s .* \d{4,} times\n/);
    assert.match(faster.stderr, /the earlier result has a different value for "clients"/);
    for (const name of ["other.json", "missing.json"]) {
        const refused = await broker.run(["bench", "pub", "a", "--compare", file(name)]);
        assert.equal(refused.status, 2);
        assert.match(refused.stderr, /--compare: /);
    }
});

test("a terminal shows a bar for each client, and one for many clients", async () => {
    const env = { NATS_URL: broker.url };
    for (const [clients, label] of [
        [3, " [123]"],
        [30, "all"],
    ]) {
        const shown = await runOnTerminal(["bench", "pub", "bars", "-c", String(clients), "-n", "3000"], env);
        const bars = shown.stdout.match(new RegExp(`^ *${label} \\[=+\\] 100% +[\\d,]+`, "gm"));
        assert.ok(bars.length >= (clients === 3 ? 3 : 1), shown.stdout);
        const lines = shown.stdout.replaceAll(/\x1b\[\d*[A-Za-z]/g, "").split(/\r?\n|\r/);
        assert.ok(
            lines.every((line) => line.length <= 80),
            "fits the terminal",
        );
        assert.match(shown.stdout, /published 3,000 messages, 384 kB, in/);
    }
    assert.doesNotMatch(
        (await runOnTerminal(["bench", "pub", "bars", "-n", "10", "--no-progress"], env)).stdout,
        /\[=/,
    );
});

test("Ctrl-C prints the result so far and exits with 130", async () => {
    const sub = await broker.listen(["sub", "long", "--raw", "-n", "1"]);
    const pub = broker.start(["bench", "pub", "long", "-n", "1000000", "--rate", "100"]);
    await sub.ends();
    await pub.signalled("SIGINT");
    assert.equal(pub.status, 130);
    assert.match(pub.stdout, /^published \d+ messages?, /);
});

test("logs in by password, NKey and certificate, and respects permissions", async () => {
    makeKeys(folder);
    const seed = "SUACSSL3UAHUDXKFSNVUZRF5UHPMWZ6BFDTJ7M6USDXIEDNPPQYYYCU3VY";
    fs.writeFileSync(file("seed"), seed);
    fs.writeFileSync(
        file("node.conf"),
        `tls { cert_file: "${file("server.pem")}", key_file: "${file("server.key")}", ca_file: "${file("ca.pem")}" }
        authorization { users = [
            { user: "a@b", password: "p:w/\\"%" }
            { nkey: UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF4 }
            { user: reader, password: x, permissions: { publish: { deny: ">" } } }
        ] }`,
    );
    const guarded = await Broker.start(undefined, ["-c", file("node.conf")]);
    const trust = ["--tlsca", file("ca.pem")];
    const run = (url, ...args) => guarded.run(["bench", "pub", "a", "-n", "10", "-s", url, ...trust, ...args]);
    const address = `127.0.0.1:${guarded.port}`;
    const password = 'p:w/"%';
    const accepted = [
        await run(`nats://a%40b:${encodeURIComponent(password)}@${address}`),
        await run(address, "--user", "a@b", "--password", password),
        await run(address, "--nkey", file("seed")),
    ];
    for (const done of accepted) {
        assert.equal(done.status, 0, done.stderr);
        assert.match(done.stdout, /published 10 messages/);
    }
    const wrong = await run(address, "--user", "a@b", "--password", "wrong");
    assert.equal(wrong.status, 3);
    assert.match(wrong.stderr, /wrong user or password/);
    const denied = await run(address, "--user", "reader", "--password", "x");
    assert.equal(denied.status, 1);
    assert.match(denied.stderr, /natter: the server refused the publisher: 'Permissions Violation for Publish to "a"'/);
    await guarded.stop();
});

// It sends a session ticket along with the end of its handshake.
test(
    "measures a nats-server with TLS 1.3",
    { skip: natsServer === null && "nats-server is not installed" },
    async () => {
        makeKeys(folder);
        const server = await Broker.start(
            undefined,
            ["--tls", "--tlscert", file("server.pem"), "--tlskey", file("server.key")],
            natsServer,
        );
        const done = await server.run(["bench", "pub", "a", "-n", "10", "--tlsca", file("ca.pem")]);
        assert.equal(done.status, 0, done.stderr);
        await server.stop();
    },
);
