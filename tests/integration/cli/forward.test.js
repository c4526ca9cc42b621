"use strict";
// natter forward: posts signed webhooks, and delivers each message or else logs and counts it.
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { randomBytes } = require("node:crypto");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const https = require("node:https");
const net = require("node:net");
const { buffer } = require("node:stream/consumers");
const { after, before, describe, test } = require("node:test");
const { Webhook } = require("standardwebhooks");
const {
    clusterBlock,
    endAll,
    file,
    joinRaw,
    startNode,
    startServer,
    until,
    writeFile,
} = require("../../support/harness");
const { run, start } = require("../../support/harness/cli.js");
const { natsServer } = require("./cluster.js");

const skip = /nats-server/.test(process.env.NATTER_NODE ?? "");
const newSecret = () => `whsec_${randomBytes(32).toString("base64")}`;
const SECRET = newSecret();
const RULES = `last_value: [ { subject: "chat.>", history: 5000 }, { subject: "short.>", history: 2 }, "prices.>"
        { subject: "online.>", presence: true, grace: "10ms" } ]
    work_queues: [ { subject: "jobs.>", group: workers, max_wait: 1m } ]`;

const numbers = (count, first = 0) => Array.from({ length: count }, (_, i) => String(first + i));
const pub = (subject, payload) => `PUB ${subject} ${payload.length}\r\n${payload}\r\n`;
function hpub(subject, lines, payload) {
    const headers = `NATS/1.0\r\n${lines.map((line) => `${line}\r\n`).join("")}\r\n`;
    return `HPUB ${subject} ${headers.length} ${headers.length + payload.length}\r\n${headers}${payload}\r\n`;
}

// Starts an HTTP server. It collects the <hooks> whose signature is valid. <answer> gets each one and the response, and
// returns a status, or [status, body, headers]. Gaps go to answerGap() instead, and only <all> has them.
async function endpoint(t, answer = () => 204, tls = null) {
    const [hooks, all] = [[], []];
    const server = tls ? https.createServer(tls) : http.createServer();
    server.on("request", async (request, response) => {
        const raw = await buffer(request).catch(() => null);
        if (raw === null) return;
        const { url, method, headers } = request;
        const hook = { ...new Webhook(SECRET).verify(raw, headers), id: headers["webhook-id"], at: performance.now() };
        const isGap = hook.type === "gap";
        all.push(Object.assign(hook, { url, method, headers, raw }));
        if (!isGap) hooks.push(hook);
        const [status, body, more] = [await (isGap ? to.answerGap : answer)(hook, response)].flat();
        response.writeHead(status, more).end(body);
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    t.after(() => server.close().closeAllConnections());
    const to = {
        hooks,
        all,
        answerGap: () => 204,
        sequence: () => all.map(({ type, data }) => data.payload ?? type).join(),
        url: `${tls ? "https" : "http"}://127.0.0.1:${server.address().port}/hook?key=1`,
        payloads: () => hooks.filter(({ type }) => type === "message").map(({ data }) => data.payload),
        has: (count) => until(() => hooks.length >= count, `${count} webhooks arrive`),
    };
    return to;
}

// An endpoint that answers only after its release().
async function blockedEndpoint(t) {
    const { promise, resolve } = Promise.withResolvers();
    return Object.assign(await endpoint(t, () => promise), { release: () => resolve(204) });
}

async function forward(t, server, subject, to, ...args) {
    const env = { NATS_URL: server.url, NATTER_WEBHOOK_SECRET: SECRET, ...to.env };
    const program = start(["forward", subject, to.url, ...args], { env });
    t.after(() => {
        program.child.kill("SIGKILL");
        if (!t.passed) console.error(program.stderr);
    });
    await program.says("stderr", /^natter: listening on /m);
    return program;
}

// Stops a forwarder. Its counts must be 0, except for those in <expected>.
async function assertTotals(program, status, expected) {
    await program.signalled("SIGTERM");
    const counts = program.stderr.match(/^natter: (delivered .*)/m)[1].matchAll(/(\w[a-z ]+) (\d+)/g);
    const totals = [...counts].map(([, name, count]) => [name, Number(count)]).filter(([, count]) => count > 0);
    assert.deepEqual([program.status, Object.fromEntries(totals)], [status, expected], program.stderr);
}

const peakKb = ({ child }) => Number(fs.readFileSync(`/proc/${child.pid}/status`, "utf8").match(/HWM:\s*(\d+)/)[1]);
const resumeOption = (program) => program.stderr.match(/--after=\S+/)[0];

after(endAll);

describe("on one node", { skip }, () => {
    let node, client;
    const publish = (subject, payloads) => client.ask(payloads.map((payload) => pub(subject, payload)).join(""));
    const request = (subject, payload) => run(["req", "-s", node.url, subject, payload, "--json", "--timeout", "1m"]);

    before(async () => {
        node = await startNode(RULES);
        client = await joinRaw(node.port, { headers: true });
    });
    after(() => client.destroy());

    test("a webhook has all parts of the message in its body, and none in the URL or the headers", async (t) => {
        const to = await endpoint(t);
        const program = await forward(t, node, "form.>", to, "--http-header", "X-Key: mine");
        const text = '"}}\r\nX-Evil: 1\r\n\r\nGET /other HTTP/1.1\r\n';
        await client.ask(
            hpub("form./x?a=%0d%0aX-Evil:1#@b", ["Tag: 1", "Host: other", "Tag: 2", "webhook-id: forged"], text) +
                pub("form.binary", "\0\xff\n") +
                pub("form.empty", "") +
                hpub("form.odd", ["Empty:", "Tenant: red"], "x") +
                pub("form.large", "y".repeat(1 << 20)),
        );
        await to.has(5);
        assert.deepEqual(
            to.hooks.map(({ data }) => data),
            [
                {
                    subject: "form./x?a=%0d%0aX-Evil:1#@b",
                    headers: { Host: ["other"], Tag: ["1", "2"], "webhook-id": ["forged"] },
                    payload: text,
                },
                { subject: "form.binary", payload_base64: "AP8K" },
                { subject: "form.empty", payload: "" },
                { subject: "form.odd", headers: { Empty: [""], Tenant: ["red"] }, payload: "x" },
                { subject: "form.large", payload: "y".repeat(1 << 20) },
            ],
        );
        for (const { type, timestamp, id, method, url, headers, raw } of to.hooks) {
            assert.deepEqual([type, method, url, headers["x-key"]], ["message", "POST", "/hook?key=1", "mine"]);
            assert.equal(
                Object.keys(headers).sort().join(" "),
                "accept content-length content-type host user-agent webhook-id webhook-signature webhook-timestamp x-key",
            );
            assert.match(`${id} ${timestamp} ${headers.host}`, /^msg_[0-9a-f]{32} \d{4}-\S+Z 127\.0\.0\.1:\d+$/);
            assert.throws(() => new Webhook(newSecret()).verify(raw, headers));
        }
        assert.equal(new Set(to.hooks.map(({ id }) => id)).size, 5);
        await assertTotals(program, 0, { delivered: 5 });
    });

    test("during a rotation, either secret verifies a webhook", async (t) => {
        const [to, other] = [await endpoint(t), newSecret()];
        await forward(t, node, "rotated", to, "--secret-file", writeFile("secrets", `${other}\r\n${SECRET}\n`));
        await publish("rotated", ["x"]);
        await to.has(1);
        assert.equal(new Webhook(other).verify(to.hooks[0].raw, to.hooks[0].headers).data.payload, "x");
    });

    test("an https URL needs a trusted certificate", async (t) => {
        const [cert, key] = [file("hook.pem"), file("hook.key")];
        const words = "req -x509 -newkey ed25519 -nodes -subj /CN=hook -addext subjectAltName=IP:127.0.0.1".split(" ");
        execFileSync("openssl", [...words, "-out", cert, "-keyout", key], { stdio: "ignore" });
        const to = await endpoint(t, undefined, { cert: fs.readFileSync(cert), key: fs.readFileSync(key) });
        const [trusting, other] = [
            await forward(t, node, "tls", to, "--http-ca", cert),
            await forward(t, node, "tls", to, "--retry-for", "1ms"),
        ];
        await publish("tls", ["x"]);
        await assertTotals(trusting, 0, { delivered: 1 });
        await assertTotals(other, 1, { "given up": 1 });
        assert.match(other.stderr, /--http-ca names a file/);
    });

    test("invalid arguments are refused, without showing the secret", async () => {
        const url = "http://127.0.0.1:1/";
        for (const [secret, args, error] of [
            ["", [url], /set NATTER_WEBHOOK_SECRET or --secret-file/],
            ["whsec_c2hvcnQ=", [url], /24 to 64 bytes in base64/],
            [`${SECRET}!`, [url], /24 to 64 bytes in base64/],
            [`${SECRET} `.repeat(5), [url], /at most 4 secrets/],
            [SECRET, ["file:///dev/null"], /cannot read the URL/],
            [SECRET, [url, "--http-header", "A: 1\r\nB: 2"], /invalid header/],
            [SECRET, [url, "--after", "a.b"], /needs an event id/],
            [SECRET, [url, "--after", "a", "--queue", "q"], /either --after or --queue/],
            [SECRET, [url, "--state", file("state"), "--queue", "q"], /either --state or --queue/],
            [SECRET, [url, "--state", writeFile("notes", "my notes\n")], /contains no event id/],
            [SECRET, [url, "--concurrency", "257"], /at most 256/],
        ]) {
            const env = { NATS_URL: node.url, NATTER_WEBHOOK_SECRET: secret };
            const { status, stderr } = await run(["forward", "x", ...args], { env });
            assert.match(`${status} ${stderr}`, new RegExp(`^2 .*${error.source}`));
            assert.ok(!stderr.includes(SECRET.slice(6)));
        }
    });

    test("failures are retried under one webhook id, and later messages wait", async (t) => {
        const failures = {
            0: () => 503,
            1: () => [429, "", { "Retry-After": "1" }],
            2: (response) => (response.destroy(), 500),
            3: () => new Promise(() => {}),
        };
        const seen = new Set();
        const to = await endpoint(t, ({ data: { payload } }, response) =>
            seen.has(payload) ? 200 : (seen.add(payload), failures[payload]?.(response) ?? 200),
        );
        const program = await forward(t, node, "retried", to, "--http-timeout", "2s");
        await publish("retried", numbers(100));
        await until(() => to.payloads().includes("99"));
        // On a busy machine, other attempts can time out, too.
        assert.deepEqual(
            to.payloads(),
            to.payloads().sort((a, b) => a - b),
        );
        const attempts = [...Map.groupBy(to.hooks, ({ id }) => id).values()];
        assert.deepEqual(
            attempts.map(([{ data }]) => data.payload),
            numbers(100),
        );
        for (const [first, second] of attempts.slice(0, 4)) assert.deepEqual(second.raw, first.raw);
        assert.ok(attempts[1][1].at - attempts[1][0].at >= 990, "it respects Retry-After");
        assert.notEqual(...attempts[3].map(({ headers }) => headers["webhook-timestamp"]));
        await assertTotals(program, 0, { delivered: 100 });
    });

    test("it gives up after --retry-for, or at once for the content, and a gap follows each time", async (t) => {
        const elsewhere = await endpoint(t);
        const to = await endpoint(t, ({ data }) => [Number(data.payload), "", { Location: elsewhere.url }]);
        const program = await forward(t, node, "lost", to, "--retry-for", "300ms");
        const statuses = ["400", "413", "415", "422", "307", "500"];
        await publish("lost", [...statuses, "200"]);
        await until(() => to.payloads().includes("200"));
        assert.match(to.sequence(), /^400,gap,413,gap,415,gap,422,gap,(307,){1,4}gap,(500,){1,4}gap,200$/);
        await assertTotals(program, 1, { delivered: 1, "given up": 6 });
        for (const [i, status] of statuses.entries()) {
            const { id } = to.hooks.find(({ data }) => data.payload === status);
            assert.ok(program.stderr.includes(`gave up ${id} on lost, ${i + 1} in total: HTTP status ${status}`));
        }
        assert.equal(elsewhere.all.length, 0);
    });

    test("answers about the endpoint lose no message and no job", async (t) => {
        for (const [subject, ...args] of [["chat.restart"], ["jobs.restart", "--queue", "workers"]]) {
            const statuses = [404, 409, 401];
            const to = await endpoint(t, () => statuses.shift() ?? 204);
            const program = await forward(t, node, subject.replace("jobs.restart", "jobs.>"), to, ...args);
            await publish(subject, numbers(3));
            await until(() => to.payloads().includes("2"));
            assert.deepEqual(to.payloads(), ["0", "0", "0", "0", "1", "2"]);
            await assertTotals(program, 0, { delivered: 3 });
        }
    });

    test("a caller gets 404 and 410 at once, and the forwarder goes on", async (t) => {
        const to = await endpoint(t, ({ data }) => Number(data.payload));
        const program = await forward(t, node, "caller", to);
        for (const status of ["404", "410"])
            assert.deepEqual(JSON.parse((await request("caller", status)).stdout).headers["Nats-Service-Error-Code"], [
                status,
            ]);
        await assertTotals(program, 1, { "given up": 2 });
        assert.equal(to.sequence(), "404,410");
    });

    test("410 stops the forwarder, and --after resumes with that message", async (t) => {
        const gone = await endpoint(t, ({ data }) => (data.payload === "0" ? 204 : 410));
        const first = await forward(t, node, "chat.gone", gone);
        await publish("chat.gone", numbers(4));
        assert.match(`${(await first.ends()).status} ${first.stderr}`, /^1 [^]*has answered 410 Gone/);
        assert.deepEqual(gone.payloads(), ["0", "1"]);
        const to = await endpoint(t);
        await forward(t, node, "chat.gone", to, resumeOption(first));
        await to.has(3);
        assert.equal(to.sequence(), "1,2,3");
    });

    test("nothing is posted before Retry-After, even after --retry-for", async (t) => {
        const to = await endpoint(t, ({ data }) => (data.payload === "0" ? [429, "", { "Retry-After": "2" }] : 204));
        await forward(t, node, "patient", to, "--retry-for", "100ms");
        await publish("patient", numbers(3));
        await until(() => to.payloads().includes("2"));
        assert.equal(to.sequence(), "0,gap,1,2");
        assert.ok(to.all[1].at - to.all[0].at >= 1990);
    });

    test("a gap that fails holds up later messages only once, and the position stays before it", async (t) => {
        const to = await endpoint(t, ({ data }) => (data.payload % 2 ? 400 : 204));
        const first = await forward(t, node, "chat.owed", to, "--retry-for", "500ms");
        await until(() => to.sequence() === "gap");
        to.answerGap = () => 500;
        await publish("chat.owed", numbers(5));
        await until(() => to.payloads().includes("4"));
        await assertTotals(first, 1, { delivered: 3, "given up": 2 });
        const next = await endpoint(t);
        await forward(t, node, "chat.owed", next, resumeOption(first));
        await next.has(4);
        assert.equal(next.sequence(), "1,2,3,4");
    });

    test("--state resumes after SIGKILL, and a forwarder without a position begins with a gap", async (t) => {
        const state = ["--state", file("position")];
        const stuck = await endpoint(t, ({ data }) => (data.payload < 2 ? 204 : new Promise(() => {})));
        const first = await forward(t, node, "chat.state", stuck, ...state);
        await publish("chat.state", numbers(4));
        await stuck.has(3);
        assert.equal(stuck.sequence(), "gap,0,1,2");
        const env = { NATS_URL: node.url, NATTER_WEBHOOK_SECRET: SECRET };
        assert.match((await run(["forward", "chat.state", stuck.url, ...state], { env })).stderr, /another forwarder/);
        await first.signalled("SIGKILL");
        await publish("chat.state", ["4"]);
        const to = await endpoint(t);
        await forward(t, node, "chat.state", to, ...state);
        await to.has(3);
        assert.equal(to.sequence(), "2,3,4");
    });

    test("all last values follow a reset, however many more there are than room", async (t) => {
        const subjects = numbers(3000).map((number) => `prices.many.${number}`);
        await client.ask(subjects.map((subject) => pub(subject, "x".repeat(1000))).join(""));
        const to = await endpoint(t);
        const program = await forward(t, node, "prices.many.*", to, "--max-pending", "100kb", "--concurrency", "8");
        await to.has(3001);
        assert.equal(new Set(to.hooks.map(({ data }) => data.subject)).size, 3001);
        await assertTotals(program, 0, { delivered: 3001 });
        await client.ask(subjects.map((subject) => pub(subject, "")).join(""));
    });

    test("--max-pending bounds the memory in a flood of tiny messages, and a gap follows", async (t) => {
        const to = await blockedEndpoint(t);
        const program = await forward(t, node, "tiny", to, "--max-pending", "1mb", "--http-timeout", "1m");
        await publish("tiny", ["first"]);
        await to.has(1);
        const startKb = peakKb(program);
        for (let i = 0; i < 5; i++) await client.ask(pub("tiny", "x").repeat(100_000));
        await program.says("stderr", /49\d{4} in total: the backlog is full/);
        if (!process.env.NATTER_SANITIZED) assert.ok(peakKb(program) - startKb < 4000, `${peakKb(program)} kB`);
        to.release();
        await until(() => to.all.at(-1).type === "gap");
    });

    test("it uses the proxy of the environment, except for this machine", async (t) => {
        const [proxy, local] = [await endpoint(t), await endpoint(t)];
        const env = { http_proxy: new URL(proxy.url).origin, no_proxy: "", NO_PROXY: "" };
        await forward(t, node, "proxied", { url: "http://backend.invalid/hook", env });
        await forward(t, node, "proxied", { url: local.url, env });
        await publish("proxied", ["x"]);
        await Promise.all([proxy.has(1), local.has(1)]);
        assert.deepEqual(
            proxy.hooks.map(({ url }) => url),
            ["http://backend.invalid/hook"],
        );
    });

    test("--http-header replaces a header, and only a valid trace context becomes headers", async (t) => {
        const headers = [];
        const to = await endpoint(t, (_, { req }) => (headers.push(req.headersDistinct), 204));
        await forward(t, node, "traced", to, "--http-header", "content-type: application/vnd.shop+json");
        const parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
        const cases = [
            [[`Traceparent: ${parent}`, "tracestate: a=1, b@c=2"], [parent], ["a=1, b@c=2"]],
            [[`traceparent: ${parent}`, "tracestate: a=1\vX-Evil: 1"], [parent], undefined],
            [[`traceparent: ${parent}x`, "tracestate: a=1"], undefined, undefined],
            [[`traceparent: ${parent.replace(/\w{32}/, "0".repeat(32))}`], undefined, undefined],
        ];
        await client.ask(cases.map(([lines]) => hpub("traced", lines, "x")).join(""));
        await until(() => headers.length === cases.length);
        assert.deepEqual(
            headers.map((found) => [found["content-type"], found.traceparent, found.tracestate]),
            cases.map(([, ...expected]) => [["application/vnd.shop+json"], ...expected]),
        );
    });

    test("a response that begins with a folded header does no harm", async (t) => {
        let count = 0;
        const server = http.createServer(async (request) => {
            await buffer(request);
            request.socket.end(
                `HTTP/1.1 204 \r\n${count++ % 2 ? " folded: x\r\n" : ""}Connection: close\r\nA: b\r\n\r\n`,
            );
        });
        await once(server.listen(0, "127.0.0.1"), "listening");
        t.after(() => server.close());
        const url = `http://127.0.0.1:${server.address().port}/`;
        // glibc then overwrites memory that is freed.
        const env = { MALLOC_PERTURB_: "165", GLIBC_TUNABLES: "glibc.malloc.tcache_count=0" };
        const program = await forward(t, node, "folded", { url, env }, "--retry-for", "1ms");
        await publish("folded", numbers(20));
        await until(() => count >= 20 || program.status !== undefined);
        assert.match((await program.signalled("SIGTERM")).stderr, /natter: delivered \d+/);
    });

    test("--concurrency posts so many messages at a time", async (t) => {
        const to = await blockedEndpoint(t);
        const program = await forward(t, node, "many", to, "--concurrency", "8");
        await publish("many", numbers(100));
        await to.has(8);
        assert.deepEqual(to.payloads().sort(), numbers(8));
        to.release();
        await assertTotals(program, 0, { delivered: 100 });
        assert.deepEqual(to.payloads().sort(), numbers(100).sort());
    });

    test("a full backlog drops and counts messages, also if their size is in the headers", async (t) => {
        const to = await blockedEndpoint(t);
        const program = await forward(t, node, "flood", to, "--max-pending", "1mb", "--http-timeout", "1m");
        const startKb = peakKb(program);
        for (let i = 0; i < 100; i++) await client.ask(hpub("flood", [`Big: ${"x".repeat(50000)}`], "").repeat(20));
        await program.says("stderr", /dropped \d+ messages?, 19\d\d in total: the backlog is full/);
        if (!process.env.NATTER_SANITIZED) assert.ok(peakKb(program) - startKb < 50000, "it has not kept the 100 MB");
        program.child.kill("SIGTERM");
        await program.says("stderr", /stopping/);
        to.release();
        await program.ends();
        assert.match(
            program.stderr,
            new RegExp(`delivered ${to.hooks.length}, given up 0, dropped ${2000 - to.hooks.length},`),
        );
        assert.ok(program.status === 1 && to.hooks.length <= 22);
    });

    test("a full backlog loses nothing of a history, or reports a gap", async (t) => {
        await publish("chat.full", ["before the start"]);
        const [to, gapped] = [await blockedEndpoint(t), await blockedEndpoint(t)];
        const program = await forward(t, node, "chat.full", to, "--max-pending", "100kb");
        const late = await forward(t, node, "short.a", gapped, "--max-pending", "1");
        await publish("chat.full", numbers(500));
        to.release();
        await to.has(500);
        assert.deepEqual(to.payloads(), numbers(500));
        assert.equal((await program.signalled("SIGTERM")).status, 0, program.stderr);

        await publish("short.a", ["0"]);
        await gapped.has(1);
        for (const number of numbers(19, 1)) await publish("short.a", [number]);
        gapped.release();
        await until(() => gapped.payloads().includes("19"));
        assert.deepEqual(gapped.all.findLast(({ type }) => type === "gap").data, { subject: "short.a" });
        assert.match(gapped.sequence(), /^gap,0,(\d+,)*gap,/);
        assert.match(`${(await late.signalled("SIGTERM")).status} ${late.stderr}`, /^1 [^]*gap 1: [^]* gaps 1,/);
    });

    test("last values that fill the backlog do not keep a history from advancing", async (t) => {
        await publish("prices.value", ["x"]);
        const to = await endpoint(t);
        const first = await forward(t, node, "*.value", to);
        await to.has(2);
        await first.signalled("SIGTERM");
        await publish("chat.value", numbers(3));
        await forward(t, node, "*.value", to, "--max-pending", "1", resumeOption(first));
        await until(() => to.payloads().includes("2"));
        assert.deepEqual(
            to.payloads().filter((payload) => payload !== "x"),
            numbers(3),
        );
        await publish("prices.value", [""]);
    });

    test("last values, members and deletions arrive with their reason", async (t) => {
        await publish("prices.tea", ["3"]);
        const [prices, members] = [await endpoint(t), await endpoint(t)];
        await forward(t, node, "prices.*", prices);
        await forward(t, node, "online.*", members);
        await prices.has(2);
        await publish("prices.tea", [""]);
        const member = await joinRaw(node.port, {}, pub("online.ann", "here"));
        await members.has(2);
        member.destroy();
        await Promise.all([prices.has(3), members.has(3)]);
        const shown = ({ type, data }) => `${type} ${data.subject} ${data.reason ?? data.payload ?? ""}`;
        assert.deepEqual([...prices.hooks, ...members.hooks].map(shown), [
            "reset prices.* ",
            "message prices.tea 3",
            "deleted prices.tea deleted",
            "reset online.* ",
            "message online.ann here",
            "deleted online.ann client_gone",
        ]);
    });

    test("an empty message in a history is a message, and a deletion only with a rollup", async (t) => {
        const to = await endpoint(t);
        await forward(t, node, "chat.empty", to);
        await publish("chat.empty", ["a", ""]);
        await until(() => to.hooks.length === 2);
        await client.ask(hpub("chat.empty", ["Nats-Rollup: sub"], ""));
        await until(() => to.hooks.length === 3);
        assert.deepEqual(
            to.hooks.map(({ type }) => type),
            ["message", "message", "deleted"],
        );
    });

    test("the response is the reply to a request, and a failure has the headers of a microservice", async (t) => {
        const answers = { ok: [200, Buffer.from([0, 255])], bad: [422, "no name"], huge: [200, "x".repeat(2 << 20)] };
        const to = await endpoint(t, ({ data }) => answers[data.payload]);
        const program = await forward(t, node, "ask", to);
        assert.equal(JSON.parse((await request("ask", "ok")).stdout).payload_base64, "AP8=");
        assert.match((await request("ask", "bad")).stdout, /"Nats-Service-Error-Code":\["422"\].*"payload":"no name"/);
        assert.match((await request("ask", "huge")).stdout, /exceeds max_payload.*\["502"\].*"payload":""/);
        await publish("ask", ["huge"]);
        await assertTotals(program, 1, { delivered: 2, "given up": 2 });
    });

    test("forwarders in a queue group share the messages", async (t) => {
        const ends = [await endpoint(t), await endpoint(t)];
        const programs = await Promise.all(ends.map((to) => forward(t, node, "shared", to, "--queue", "hooks")));
        await publish("shared", numbers(100));
        for (const program of programs) assert.equal((await program.signalled("SIGTERM")).status, 0);
        assert.deepEqual(ends.flatMap((to) => to.payloads()).sort(), numbers(100).sort());
        assert.ok(ends.every(({ hooks }) => hooks.length > 0));
    });

    test("a worker finishes its job after SIGTERM, and leaves the others in the work queue", async (t) => {
        await publish("jobs.a", numbers(5));
        const [first, second] = [
            await blockedEndpoint(t),
            await endpoint(t, ({ data }) => [200, `did ${data.payload}`]),
        ];
        const leaving = await forward(t, node, "jobs.>", first, "--queue", "workers");
        await first.has(1);
        leaving.child.kill("SIGTERM");
        await leaving.says("stderr", /stopping; webhooks left to post: 1;/);
        first.release();
        assert.equal((await leaving.ends()).status, 0);
        await forward(t, node, "jobs.>", second, "--queue", "workers");
        assert.equal(JSON.parse((await request("jobs.a", "5")).stdout).payload, "did 5");
        assert.deepEqual([first.payloads(), second.payloads()], [["0"], numbers(5, 1)]);
    });

    test("after SIGTERM it logs what it cannot post in time, and --after resumes there", async (t) => {
        const stuck = await endpoint(t, ({ data }) => (data.payload < 3 ? 204 : new Promise(() => {})));
        const first = await forward(t, node, "chat.stop", stuck, "--http-timeout", "1s", "--concurrency", "2");
        await publish("chat.stop", numbers(10));
        await until(() => stuck.payloads().includes("3") && stuck.payloads().includes("4"));
        await assertTotals(first, 1, { delivered: 3, "given up": 7 });
        assert.equal(first.stderr.match(/gave up .* the forwarder is stopping/g).length, 7);
        await publish("chat.stop", ["10"]);
        const to = await endpoint(t);
        const second = await forward(t, node, "chat.stop", to, resumeOption(first));
        await to.has(8);
        await assertTotals(second, 0, { delivered: 8 });
        assert.deepEqual(to.payloads(), numbers(8, 3));
        assert.match(to.hooks[0].data.event_id, /^[\w-]+$/);
    });
});

for (const [name, program] of [["a node"], ["a nats-server", natsServer]]) {
    test(
        `${name} with permissions: a denied subscription or reply fails`,
        { skip: skip || program === null },
        async (t) => {
            const config = () => `no_auth_user: hook, authorization { users: [ { user: admin, password: pw }
            { user: hook, password: pw, permissions: { subscribe: [ "open" ], publish: [ "answers" ] } } ] }`;
            const [server, to] = [await startServer({ program, config, stopAfter: t }), await endpoint(t)];
            const env = { NATS_URL: server.url, NATTER_WEBHOOK_SECRET: SECRET };
            const denied = await run(["forward", "closed", to.url], { env });
            assert.match(`${denied.status} ${denied.stderr}`, /^1 natter: .*Permissions Violation/i);
            for (const [reply, status] of [
                ["answers", 0],
                ["other", 1],
            ]) {
                const forwarder = await forward(t, server, "open", to);
                (await joinRaw(server.port, { user: "admin", pass: "pw" }, `PUB open ${reply} 1\r\nx\r\n`)).destroy();
                await assertTotals(forwarder, status, { delivered: 1 });
                assert.equal(/Permissions Violation for Publish/i.test(forwarder.stderr), status === 1);
            }
        },
    );
}

test("all last values follow a reset, even if the endpoint is slower than the node would wait", { skip }, async (t) => {
    const node = await startNode(`${RULES}\nwrite_deadline: "1s"`, undefined, { killAfter: t });
    const client = await joinRaw(node.port);
    t.after(() => client.destroy());
    for (const number of numbers(300)) await client.ask(pub(`prices.${number}`, "x".repeat(100_000)));
    const to = await blockedEndpoint(t);
    const program = await forward(t, node, "prices.*", to, "--max-pending", "1mb", "--http-timeout", "1m");
    await until(async () => {
        const { connections } = await node.page("connz");
        return program.stderr.includes("lost the connection") || connections.some(({ out_msgs }) => out_msgs >= 300);
    });
    assert.doesNotMatch(program.stderr, /lost the connection/);
    await client.ask(pub("prices.new", "y")); // the values leave room for it
    to.release();
    await until(() => to.payloads().includes("y") && to.hooks.length >= 302);
    assert.equal(to.hooks.filter(({ type }) => type === "reset").length, 1);
    await assertTotals(program, 0, { delivered: 302 });
});

test("a gap follows an interruption, unless only a history has had messages", { skip }, async (t) => {
    const node = await startNode(RULES, undefined, { killAfter: t });
    const sockets = [];
    const proxy = net.createServer((near) => {
        const far = net.connect(node.port, "127.0.0.1");
        sockets.push(
            near.on("error", () => {}),
            far.on("error", () => {}),
        );
        near.pipe(far).pipe(near);
    });
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    t.after(() => proxy.close());
    const server = { url: `nats://127.0.0.1:${proxy.address().port}` };
    const cases = [
        ["plain.a", [], "x,gap"],
        ["plain.a", ["--queue", "hooks"], "x,gap"],
        ["*.a", [], "gap,x,h,gap"],
        ["chat.a", [], "gap,h"],
    ];
    const ends = await Promise.all(cases.map(() => endpoint(t)));
    const programs = await Promise.all(
        cases.map(([pattern, args], i) => forward(t, server, pattern, ends[i], ...args)),
    );
    (await joinRaw(node.port, {}, pub("plain.a", "x") + pub("chat.a", "h"))).destroy();
    await until(() => ends.every((to, i) => to.payloads().length === cases[i][2].match(/\b[xh]\b/g).length));
    // The node keeps its history, so it has no gap of its own to report.
    for (const socket of sockets) socket.destroy();
    for (const program of programs) await program.says("stderr", /interruption 1: subscribed again after a reconnect/);
    for (const program of programs) await program.signalled("SIGTERM");
    const withoutResets = ({ all }) =>
        all.map(({ type, data }) => data.payload ?? type).filter((word) => word !== "reset");
    assert.deepEqual(
        ends.map((to) => withoutResets(to).join()),
        cases.map(([, , sequence]) => sequence),
    );
});

test("a history arrives once and in order through a rolling restart and a kill", { skip }, async (t) => {
    const nodes = [];
    async function addNode() {
        const config = (node) =>
            `${RULES}\n${clusterBlock(
                node,
                nodes.map(({ routePort }) => routePort),
            )}`;
        nodes.push(await startNode(config, "no_tls: true, http: true", { killAfter: t }));
        for (const node of nodes)
            await until(
                async () =>
                    (await node.page("routez")).num_routes === nodes.length - 1 && (await node.fetch("readyz")).ok,
            );
    }
    let count = 0;
    async function publishAt(node) {
        for (const body of numbers(20, count)) {
            const response = await fetch(`http://127.0.0.1:${node.websocketPort}/publish/chat.a`, {
                method: "POST",
                body,
            });
            assert.ok(response.ok);
        }
        count += 20;
    }
    await addNode();
    await addNode();
    const to = await endpoint(t);
    const program = await forward(t, nodes[0], "chat.*", to);
    for (const [round, signal] of ["SIGTERM", "SIGTERM", "SIGKILL"].entries()) {
        await publishAt(nodes[1]);
        await to.has(count);
        // The forwarder is frozen, so that these messages are certainly published while it has no node.
        program.child.kill("SIGSTOP");
        const oldest = nodes.shift();
        await (signal === "SIGKILL" ? oldest.kill() : oldest.stop());
        await publishAt(nodes[0]);
        program.child.kill("SIGCONT");
        await publishAt(nodes[0]);
        await program.says("stderr", new RegExp(`interruption ${round + 1}: subscribed again after a reconnect`));
        if (signal !== "SIGKILL") await addNode();
    }
    await to.has(count);
    await assertTotals(program, 0, { delivered: count, interruptions: 3 });
    assert.deepEqual(to.payloads(), numbers(count));
});
