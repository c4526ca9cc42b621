"use strict";
// natter req and natter reply
const assert = require("node:assert/strict");
const { after, before, test } = require("node:test");
const { endAll } = require("../../support/harness");
const { Broker, HANG_UP, fakeServer, run } = require("../../support/harness/cli.js");

let broker;

before(async () => (broker = await Broker.start()));
after(() => broker.stop().finally(endAll));

test("a request gets its reply", async () => {
    const reply = await broker.listen(["reply", "ask", "yes", "-H", "By:me", "-n", "1"]);
    const req = await broker.run(["req", "ask", "really?", "-H", "Trace:7"]);
    assert.equal(req.status, 0);
    assert.match(req.stdout, /^\[#1\] reply in \d+\.\d\d ms\nBy: me\nyes\n\n$/);
    assert.equal(req.stderr, "");
    await reply.ends();
    assert.equal(reply.status, 0);
    assert.match(reply.stdout, /^\[#1\] ask, reply to _INBOX\.\S+\nTrace: 7\nreally\?\n\n$/);
});

test("a responder cannot guess the inbox of the next request", async () => {
    const reply = await broker.listen(["reply", "guess", "yes", "-n", "3"]);
    await broker.run(["req", "guess", "x", "--count", "3"]);
    await reply.ends();
    assert.equal(new Set(reply.stdout.match(/(?<=_INBOX\.\w+\.)\w{12}/g)).size, 3);
});

test("--count subscribes once, and ignores late replies to earlier requests", async (t) => {
    const subscriptions = [];
    let previous;
    const server = await fakeServer((line) => {
        const [operation, ...words] = line.split(" ").filter(Boolean);
        if (operation === "SUB") subscriptions.push(words.at(-1));
        if (operation !== "PUB") return undefined;
        const late = previous === undefined ? "" : `MSG ${previous} ${subscriptions[0]} 4\r\nlate\r\n`;
        previous = words[1];
        return `${late}MSG ${previous} ${subscriptions.at(-1)} 2\r\nok\r\n`;
    });
    t.after(() => server.close());
    const req = await broker.run(["req", "ask", "x", "--count", "3", "--raw", "--server", server.url]);
    assert.equal(req.stdout, "ok\nok\nok\n");
    assert.equal(subscriptions.length, 1);
});

test("Ctrl-C ends --count only after the replies so far are printed", async (t) => {
    let count = 0;
    const server = await fakeServer((line) => {
        if (!line.startsWith("PUB ")) return undefined;
        if (++count <= 50) return `MSG ${line.split(" ")[2]} 1 2\r\nok\r\n`;
        req.child.kill("SIGINT");
    });
    t.after(() => server.close());
    const req = broker.start(["req", "a", "x", "-n", "99", "--raw", "-t", "1h", "-s", server.url]);
    assert.deepEqual([(await req.ends()).signalCode, req.stdout], ["SIGINT", "ok\n".repeat(50)]);
});

test("a request without subscribers exits with 4 at once", async () => {
    const req = await broker.run(["req", "nobody.home", "x", "--timeout", "1h"]);
    assert.equal(req.status, 4);
    assert.equal(req.stdout, "");
    assert.equal(req.stderr, "natter: no subscribers for 'nobody.home'\n");
});

const DROPPED = `-ERR 'Permissions Violation for Publish to subject "a", dropped (queue_full): the queue is full'\r\n`;

test("a dropped message fails pub, means no responders to req, and does not end reply", async (t) => {
    let inbox;
    const server = await fakeServer((line) => {
        const [operation, subject, reply] = line.split(/ +/);
        if (line.startsWith("SUB ask ")) return "MSG ask 1 a 0\r\n\r\nMSG ask 1 a 0\r\n\r\n";
        if (operation === "PUB" && subject === "a") return ((inbox = reply), DROPPED);
        if (line === "request") return `HMSG ${inbox} 1 16 16\r\nNATS/1.0 503\r\n\r\n\r\n`;
    });
    t.after(() => server.close());
    const outcomeOf = async (...args) => {
        const { status, stderr } = await run([...args, "-s", server.url]);
        return [status, /dropped \(queue_full\)/.test(stderr)];
    };
    assert.deepEqual(await outcomeOf("pub", "a", "x"), [1, true]);
    assert.deepEqual(await outcomeOf("req", "a", "request"), [4, false]);
    assert.deepEqual(await outcomeOf("reply", "ask", "x", "-n", "2"), [0, true]);
});

test("a request without a reply exits with 5", async () => {
    const listener = await broker.listen(["sub", "mute"]);
    const req = await broker.run(["req", "mute", "x", "-t", "3s"]);
    assert.equal(req.status, 5);
    assert.equal(req.stderr, "natter: no reply from mute within 3000 ms\n");
    await listener.signalled("SIGINT");
});

test("a request exits with 1 at once if the server goes away", async () => {
    const own = await Broker.start();
    const listener = await own.listen(["sub", "mute", "-n", "1"]);
    const req = own.start(["req", "mute", "x", "-t", "1h"]);
    await listener.ends();
    own.server.signal("SIGKILL");
    await req.ends();
    assert.equal(req.status, 1);
    assert.match(req.stderr, /cannot wait for the reply/);
});

test("--raw and --json print replies for scripts", async () => {
    const reply = await broker.listen(["reply", "script", "answer"]);
    const raw = await broker.run(["req", "script", "", "--raw"]);
    assert.equal(raw.stdout, "answer\n");
    const json = JSON.parse((await broker.run(["req", "script", "", "--json"])).stdout);
    assert.equal(json.payload, "answer");
    assert.match(json.subject, /^_INBOX\./);
    assert.ok(json.rtt_ms > 0);
    await reply.signalled("SIGINT");
});

test("req and reply read binary payloads from standard input", async () => {
    const question = Buffer.from([0, 255, 1]);
    const answer = Buffer.from([9, 0, 200, 10]);
    const reply = await broker.listen(["reply", "binary", "-n", "1", "--json"], { input: answer });
    const req = await broker.run(["req", "binary", "--raw"], { input: question });
    await reply.ends();
    assert.deepEqual(req.out, Buffer.concat([answer, Buffer.from("\n")]));
    assert.equal(JSON.parse(reply.stdout).payload_base64, question.toString("base64"));
});

test("--echo returns payload and headers of the request", async () => {
    const reply = await broker.listen(["reply", "echo", "--echo", "-H", "Via:natter", "-n", "1"]);
    const req = await broker.run(["req", "echo", "ho", "-H", "K:a", "-H", "K:b", "--json"]);
    await reply.ends();
    const { payload, headers } = JSON.parse(req.stdout);
    assert.equal(payload, "ho");
    assert.deepEqual(headers, { K: ["a", "b"], Via: ["natter"] });
});

test("--replies waits for N replies, or for all until the timeout", async () => {
    const responders = [await broker.listen(["reply", "poll", "a"]), await broker.listen(["reply", "poll", "b"])];
    const two = await broker.run(["req", "poll", "", "--raw", "--replies", "2", "-t", "1h"]);
    assert.equal(two.status, 0);
    assert.deepEqual(two.stdout.split("\n").sort(), ["", "a", "b"]);

    const all = await broker.run(["req", "poll", "", "--raw", "--replies", "0", "-t", "3s"]);
    assert.equal(all.status, 0);
    assert.deepEqual(all.stdout.split("\n").sort(), ["", "a", "b"]);

    const three = await broker.run(["req", "poll", "", "--raw", "--replies", "3", "-t", "3s"]);
    assert.equal(three.status, 5);
    assert.match(three.stderr, /received only 2 of 3 replies from poll within 3000 ms/);
    for (const responder of responders) await responder.signalled("SIGINT");
});

/** Starts a request, and returns it with its reply subject. The test itself sends the replies. */
async function askTest(subject, ...options) {
    const service = await broker.listen(["sub", subject, "--json", "-n", "1"]);
    const req = broker.start(["req", subject, "", "--raw", ...options]);
    await service.ends();
    return [req, JSON.parse(service.stdout).reply];
}

test("replies that arrived in time are printed even if the output is read slowly", async () => {
    const [req, inbox] = await askTest("many", "--replies", "100000");
    req.pauseOutput();
    assert.equal((await broker.run(["pub", inbox, "x", "-n", "100000"])).status, 0);
    req.resumeOutput();
    await req.ends();
    assert.equal(req.status, 0, req.stderr);
    assert.equal(req.out.length, 200000);
});

test("--timeout works while replies keep arriving", async () => {
    const [req, inbox] = await askTest("endless", "--replies", "0", "--timeout", "3s");
    const flood = broker.start(["pub", inbox, "x", "-n", "2000000000"]);
    await req.ends();
    flood.child.kill("SIGKILL");
    await flood.closed;
    // On a busy machine the flood is faster than the output. Then req reports the loss, and fails for that reason.
    assert.equal(req.status, /\d+ messages were lost/.test(req.stderr) ? 1 : 0, req.stderr);
});

test("--queue gives each request to one responder", async () => {
    const responders = [
        await broker.listen(["reply", "work", "done", "-q", "w", "--raw"]),
        await broker.listen(["reply", "work", "done", "-q", "w", "--raw"]),
    ];
    const req = await broker.run(["req", "work", "{{n}}", "-n", "40", "--raw"]);
    assert.equal(req.status, 0);
    assert.equal(req.stdout, "done\n".repeat(40));
    for (const responder of responders) assert.equal((await responder.signalled("SIGINT")).status, 0);
    const numbers = responders.flatMap((r) => r.stdout.trim().split("\n").map(Number));
    assert.deepEqual(
        numbers.sort((a, b) => a - b),
        Array.from({ length: 40 }, (_, i) => i + 1),
    );
});

test("--count stops at the first failed request", async () => {
    const reply = await broker.listen(["reply", "few", "ok", "-n", "2", "--raw"]);
    const req = await broker.run(["req", "few", "{{n}}", "-n", "5", "--raw"]);
    assert.equal(req.status, 4);
    assert.equal(req.stdout, "ok\nok\n");
    await reply.ends();
    assert.equal(reply.status, 0);
    assert.equal(reply.stdout, "1\n2\n");
});

test("reply --count exits with 1 if a message did not ask for a reply", async () => {
    const reply = await broker.listen(["reply", "stray", "x", "-n", "1"]);
    await broker.run(["pub", "stray", "no question"]);
    await reply.ends();
    assert.equal(reply.status, 1);
    assert.match(reply.stderr, /1 message did not ask for a reply/);
});

test("reply --timeout exits with 0, or with 5 if --count was not reached", async () => {
    assert.equal((await broker.run(["reply", "x", "y", "-t", "3s"])).status, 0);
    const short = await broker.run(["reply", "x", "y", "-t", "3s", "-n", "1"]);
    assert.equal(short.status, 5);
    assert.match(short.stderr, /received only 0 of 1 messages in time/);
});

test("reply that is stopped after its server exits with 0 and says nothing about the connection", async () => {
    const own = await Broker.start();
    const reply = await own.listen(["reply", "greet", "hello"]);
    await own.run(["req", "greet", ""]);
    reply.child.kill("SIGSTOP"); // so that both signals are there when it continues
    await own.server.kill();
    reply.child.kill("SIGTERM");
    reply.child.kill("SIGCONT");
    await reply.ends();
    assert.equal(reply.status, 0, reply.stderr);
    assert.doesNotMatch(reply.stderr, /connection/);
});

test("reply exits with 130 after Ctrl-C if --count was not reached", async () => {
    const reply = await broker.listen(["reply", "x", "y", "-n", "1"]);
    assert.equal((await reply.signalled("SIGINT")).status, 130);
});

test("--count continues after a disconnect, repeats no request, and exits with 1 for the interrupted one", async (t) => {
    const requests = [];
    let inbox, sid;
    const server = await fakeServer((line) => {
        if (line.startsWith("SUB ")) sid = line.split(/ +/)[2];
        if (line.startsWith("PUB ")) inbox = line.split(/ +/)[2];
        if (!/^m\d$/.test(line)) return undefined;
        requests.push(line);
        return line === "m2" ? HANG_UP : `MSG ${inbox} ${sid} 2\r\n${line}\r\n`;
    });
    t.after(() => server.close());
    const req = await run(["req", "a", "m{{n}}", "-n", "3", "--raw", "-t", "1h", "-s", server.url]);
    assert.deepEqual([req.status, req.stdout, requests], [1, "m1\nm3\n", ["m1", "m2", "m3"]]);
    assert.match(req.stderr, /request 2 or its replies may have been lost[^]*1 of 3 requests may have been lost\n$/);
});

test("a user with a JWT gets replies from a server that denies the question for its inbox prefix", async (t) => {
    let sid;
    let inbox;
    const server = await fakeServer((line) => {
        const words = line.split(" ");
        if (line.startsWith("SUB _INBOX._user "))
            return `-ERR 'Permissions Violation for Subscription to "_INBOX._user"'\r\n`;
        if (words[0] === "SUB") [, inbox, sid] = words;
        if (words[0] === "PUB") return `MSG ${inbox} ${sid} 3\r\nyes\r\n`;
    });
    t.after(() => server.close());
    const req = await run(["req", "ask", "x", "--raw", "-t", "45s", "-s", server.url, "--token", "eyJh.b.c"]);
    assert.deepEqual([req.status, req.stdout, req.stderr], [0, "yes\n", ""]);
});

test("reply reports a denied reply at once", async (t) => {
    const server = await fakeServer((line) => {
        if (line.startsWith("SUB ask ")) return `MSG ask ${line.split(" ")[2]} back 0\r\n\r\n`;
        if (line.startsWith("PUB back ")) return `-ERR 'Permissions Violation for Publish to "back"'\r\n`;
    });
    t.after(() => server.close());
    const reply = await broker.listen(["reply", "ask", "yes", "-s", server.url]);
    await reply.says("stderr", /the server refused: Permissions Violation for Publish to "back"/);
    await reply.signalled("SIGTERM");
    assert.equal(reply.status, 1);
});

test("--raw reports the error of a service on standard error", async () => {
    const reply = await broker.listen(["reply", "fail", "--command", "echo partly; exit 3", "-n", "1"]);
    const req = await broker.run(["req", "fail", "x", "--raw", "-t", "45s"]);
    assert.equal(req.stdout, "partly\n\n");
    assert.equal(req.stderr, "natter: the service replied with an error: the command failed with status 3\n");
    await reply.ends();
});
