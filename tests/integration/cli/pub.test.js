"use strict";
// natter pub: publishes exactly the requested messages, and exits with 0 only if the server has received them.
const assert = require("node:assert/strict");
const { once } = require("node:events");
const net = require("node:net");
const { after, before, test } = require("node:test");
const { endAll, until } = require("../../support/harness");
const { Broker, HANG_UP, SILENCE, fakeServer, run } = require("../../support/harness/cli.js");

let broker;

before(async () => (broker = await Broker.start()));
after(() => broker.stop().finally(endAll));

/** Returns the messages, as JSON objects, that a subscriber to <subject> receives while <publish> runs. */
async function received(subject, count, publish) {
    const sub = await broker.listen(["sub", subject, "--json", "-n", String(count)]);
    await publish();
    await sub.ends();
    assert.equal(sub.status, 0);
    return sub.stdout
        .trimEnd()
        .split("\n")
        .map((line) => JSON.parse(line));
}

async function publish(args, options) {
    const pub = await broker.run(["pub", ...args], options);
    assert.equal(pub.stdout, "");
    assert.equal(pub.status, 0, pub.stderr);
    return pub;
}

test("the payload may be an argument", async () => {
    const [message] = await received("arg", 1, async () => {
        const pub = await publish(["arg", "hello"]);
        assert.equal(pub.stderr, "natter: published 1 message, 5 bytes, to arg\n");
    });
    assert.deepEqual(message, { subject: "arg", payload: "hello" });
});

test("the payload may be standard input, byte for byte", async () => {
    const bytes = Buffer.from([0, 1, 10, 13, 255, 254, 10]);
    const [message] = await received("stdin", 1, () => publish(["stdin"], { input: bytes }));
    assert.deepEqual(Buffer.from(message.payload_base64, "base64"), bytes);
    assert.equal(message.payload, undefined);
});

test("an argument, even an empty one, overrides standard input", async () => {
    const messages = await received("both", 2, async () => {
        await publish(["both", "argument"], { input: "input" });
        await publish(["both", ""], { input: "input" });
    });
    assert.deepEqual(
        messages.map((m) => m.payload),
        ["argument", ""],
    );
});

test("a payload that begins with a dash follows --", async () => {
    const [message] = await received("dash", 1, () => publish(["dash", "--", "-5"]));
    assert.equal(message.payload, "-5");
});

test("--header can be repeated, and spaces after the colon are removed", async () => {
    const [message] = await received("headers", 1, () =>
        publish(["headers", "x", "-H", "Trace: a1", "--header", "Tag:one", "--header=Tag:two:2"]),
    );
    assert.deepEqual(message.headers, { Tag: ["one", "two:2"], Trace: ["a1"] });
});

test("--reply sets the reply subject", async () => {
    const [message] = await received("with.reply", 1, () => publish(["with.reply", "x", "--reply", "answers.here"]));
    assert.equal(message.reply, "answers.here");
});

test("--count publishes copies and replaces {{n}} by their number", async () => {
    const messages = await received("copies", 3, () => publish(["copies", "<{{n}}|{{n}}>", "--count", "3"]));
    assert.deepEqual(
        messages.map((m) => m.payload),
        ["<1|1>", "<2|2>", "<3|3>"],
    );
});

test("templates are expanded in the subject, the reply subject, headers and the payload", async () => {
    const args = [
        "template.{{Count}}",
        "{{ Count }} {{Random 3 3}}",
        "--reply",
        "r.{{Cnt}}",
        "-H",
        "Id: {{.Count}}",
        "--count=2",
        "--sleep=1ms",
    ];
    const [, second] = await received("template.*", 2, () => publish(args));
    assert.deepEqual([second.subject, second.reply, second.headers], ["template.2", "r.2", { Id: ["2"] }]);
    assert.match(second.payload, /^2 \w{3}$/);
});

test("standard input stays as it is without --templates, and arguments with --no-templates", async () => {
    const input = "{{n}} {{Count}}";
    const messages = await received("verbatim", 4, async () => {
        assert.match((await publish(["verbatim", "-n", "1"], { input })).stderr, /as it is; --templates expands/);
        await publish(["verbatim", "--lines"], { input: "{{name" });
        await publish(["verbatim", "--templates"], { input });
        await publish(["verbatim", "{{name}}", "--no-templates"]);
    });
    assert.deepEqual(
        messages.map((m) => m.payload),
        [input, "{{name", "1 1", "{{name}}"],
    );
});

test("req and reply expand templates", async () => {
    const reply = await broker.listen([
        "reply",
        "ask.*",
        "{{Count}}:{{Request}}",
        "-H",
        "N: {{Count}}",
        "--sleep",
        "5ms",
        "-n",
        "3",
    ]);
    assert.equal(
        (await broker.run(["req", "ask.{{Count}}", "q{{Count}}", "-n", "2", "--sleep", "1ms", "--raw"])).stdout,
        "1:q1\n2:q2\n",
    );
    assert.match((await broker.run(["req", "ask.me", "last"])).stdout, /^\[#1\] reply in .*\nN: 3\n3:last\n/);
    assert.match((await reply.ends()).stdout, /\[#2\] ask\.2,/);
});

test("reply --command never runs what templates take from a request", async () => {
    const reply = await broker.listen([
        "reply",
        "run.*",
        "--command",
        `printf '%s|' {{1}} "{{Request}}" '{{.Request}}'`,
        "-n",
        "1",
    ]);
    const payload = `"'; echo $(id)  *`;
    assert.equal((await broker.run(["req", "run.$(id)", payload, "--raw"])).stdout, `$(id)|${payload}|${payload}|\n`);
    await reply.ends();
});

test("--interval waits between messages", async () => {
    const begin = process.hrtime.bigint();
    await publish(["spaced", "x", "-n", "3", "--interval", "100ms"]);
    assert.ok(process.hrtime.bigint() - begin >= 200_000_000n);
});

test("--lines publishes each line as it comes", async () => {
    const sub = await broker.listen(["sub", "lines", "--raw"]);
    const pub = broker.start(["pub", "lines", "--lines"], { keepInputOpen: true });
    pub.child.stdin.write("first\n");
    await sub.says("stdout", /^first\n$/); // while pub is still reading
    pub.child.stdin.end("\nlast, without line break");
    await pub.ends();
    assert.equal(pub.status, 0);
    await sub.says("stdout", /^first\n\nlast, without line break\n$/);
    await sub.signalled("SIGTERM");
});

test("--lines refuses a line that is too long before it ends", async () => {
    const pub = broker.start(["pub", "lines", "--lines"], { input: Buffer.alloc(2 << 20, "x"), keepInputOpen: true });
    await pub.ends();
    assert.equal(pub.status, 1);
    assert.match(pub.stderr, /cannot publish: a line is longer than 1048576 bytes/);
});

test("many messages arrive completely and in order", async () => {
    const sub = await broker.listen(["sub", "many", "--raw", "-n", "20000"]);
    await publish(["many", "{{n}}", "-n", "20000"]);
    await sub.ends();
    assert.equal(sub.stdout, Array.from({ length: 20000 }, (_, i) => `${i + 1}\n`).join(""));
});

test("--server may come before or after the command, and name several servers", async () => {
    const elsewhere = { env: { NATS_URL: "nats://127.0.0.1:1" } };
    const messages = await received("served", 4, async () => {
        await publish(["served", "1", "--server", broker.url], elsewhere);
        await publish(["served", "2", "-s", broker.url.replace("nats://", "")], elsewhere);
        await publish(["served", "3", "-s", `127.0.0.1:1, ${broker.url}`], elsewhere);
        assert.equal((await run(["-s", broker.url, "--quiet", "pub", "served", "4"])).status, 0);
    });
    assert.equal(messages.length, 4);
});

test("--quiet prints only errors", async () => {
    assert.equal((await publish(["quiet", "x", "--quiet"])).stderr, "");
});

test("a payload beyond the server's limit exits with 1 and names the limit", async () => {
    const pub = await broker.run(["pub", "large"], { input: Buffer.alloc(2 << 20) });
    assert.equal(pub.status, 1);
    assert.match(pub.stderr, /cannot publish: the server accepts at most 1048576 bytes in a message/);
});

test("--timeout exits with 5 if the server does not confirm", async () => {
    let pings = 0;
    const server = await fakeServer((line) => (line === "PING" && ++pings > 1 ? SILENCE : undefined));
    const pub = await run(["pub", "a", "x", "-s", server.url, "--timeout", "3s"]);
    server.close();
    assert.equal(pub.status, 5);
    assert.match(pub.stderr, /cannot confirm that the server received everything: .* did not answer in time/);
});

test("--name replaces the name of the connection in pub, sub, req and reply", async () => {
    for (const args of [
        ["pub", "a", "x"],
        ["sub", "a"],
        ["req", "a", "x"],
        ["reply", "a", "x"],
    ]) {
        for (const [more, expected] of [
            [[], `natter ${args[0]}`],
            [["--name", 'billing "eu"'], 'billing "eu"'],
        ]) {
            let name;
            const server = await fakeServer((line) => {
                if (!line.startsWith("CONNECT ")) return undefined;
                name = JSON.parse(line.slice("CONNECT ".length)).name;
                return HANG_UP;
            });
            await run([...args, ...more, "-s", server.url]).finally(server.close);
            assert.equal(name, expected);
        }
    }
});

/** A server that records payloads, and closes the connection when <hangsUp> returns true for a line. */
async function recordingServer(t, hangsUp) {
    const payloads = [];
    const server = await fakeServer((line) => {
        if (hangsUp(line, payloads)) return HANG_UP;
        if (/^m\d+$/.test(line)) payloads.push(line);
    });
    t.after(() => server.close());
    return { url: server.url, payloads };
}

test("--lines waits for a node that restarts, and succeeds if all earlier lines were confirmed", async () => {
    let own = await Broker.start();
    const first = await own.listen(["sub", "log", "-n", "1"]);
    const proxy = net
        .createServer((socket) => {
            const upstream = net.connect(own.port, "127.0.0.1").on("error", () => socket.destroy());
            upstream.on("data", (data) => (proxy.pongs += String(data).split("PONG").length - 1));
            socket
                .on("error", () => {})
                .pipe(upstream)
                .pipe(socket);
        })
        .listen(0, "127.0.0.1")
        .unref();
    proxy.pongs = 0;
    await once(proxy, "listening");
    const pub = own.start(["pub", "log", "--lines", "-s", `127.0.0.1:${proxy.address().port}`], {
        input: "one\n",
        keepInputOpen: true,
    });
    await first.ends();
    await until(() => proxy.pongs === 2, "the node has confirmed the line");
    // The CLI reads more input only after it has seen that confirmation. This part of a line exceeds the pipe's buffer.
    const long = "x".repeat(900000);
    await new Promise((resolve) => pub.child.stdin.write(long, resolve));
    await own.stop();
    await pub.says("stderr", /reconnecting/);
    pub.child.stdin.end("two\n");
    const next = await Broker.start();
    const second = await next.listen(["sub", "log", "-n", "1", "--raw"]);
    own = next;
    assert.equal((await pub.ends()).status, 0, pub.stderr);
    assert.match(pub.stderr, /reconnected to .*\n.*published 2 messages/);
    assert.ok((await second.ends()).stdout === `${long}two\n`);
    await own.stop();
    proxy.close();
});

test("--count continues after a disconnect, and exits with 1 for the unconfirmed message", async (t) => {
    const { url, payloads } = await recordingServer(t, (line) => line === "m2");
    const pub = await run(["pub", "a", "m{{n}}", "-n", "3", "-i", "100ms", "-s", url]);
    assert.deepEqual([pub.status, payloads], [1, ["m1", "m3"]]);
    assert.match(
        pub.stderr,
        /1 message may have been lost with the connection\n[^]*up to 1 of 3 messages may have been lost\n$/,
    );
});

test("at full speed, no more messages are lost than reported, and none is sent twice", async (t) => {
    let hasHungUp = false;
    const { url, payloads } = await recordingServer(t, (line) => line === "m1000" && !hasHungUp && (hasHungUp = true));
    const pub = await run(["pub", "a", "m{{n}}", "-n", "300000", "-s", url, "-t", "45s"]);
    assert.equal(pub.status, 1);
    assert.ok(300000 - payloads.length <= Number(pub.stderr.match(/up to (\d+) of 300000/)[1]), pub.stderr);
    assert.equal(new Set(payloads).size, payloads.length);
});

test("--lines exits with 1 at once if the connection is lost before the last confirmation", async (t) => {
    const { url } = await recordingServer(t, (line, payloads) => payloads.length > 0);
    const pub = await run(["pub", "a", "--lines", "-s", url, "-t", "1h"], { input: "m1\n" });
    assert.equal(pub.status, 1);
    assert.match(pub.stderr, /up to 1 of 1 messages may have been lost/);
});
