"use strict";
// A POST gives the result that its sender means, or an error that names the cause: docs/reference/http.md.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const http = require("node:http");
const { gzipSync } = require("node:zlib");
const { joinRaw, startMember, until } = require("../../support/harness");

const RULES =
    'last_value: [ { subject: "chat.>", history: 100 }, { subject: "online.*", presence: true, grace: 50ms } ]';
const PARENT = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

// All requests share one connection that stays open, as those of a proxy do.
async function start(t, options = RULES) {
    const node = await startMember(t, options);
    const url = `http://127.0.0.1:${node.websocketPort}`;
    const agent = new http.Agent({ keepAlive: true, maxSockets: 1 });
    const post = (target, body, headers = {}) =>
        new Promise((resolve, reject) => {
            const answer = async (response) => {
                const text = Buffer.concat(await response.toArray()).toString();
                resolve({ status: response.statusCode, headers: response.headers, text });
            };
            http.request(url + target, { method: "POST", agent, headers }, answer)
                .on("error", reject)
                .end(body);
        });
    const stored = async (subject) => {
        const text = await (await fetch(`${url}/subscribe?subject=${subject}&until=now`)).text();
        return text
            .trim()
            .split("\n")
            .map((line) => JSON.parse(line))
            .filter(({ event }) => event === undefined);
    };

    t.after(() => agent.destroy());
    return { node, url, post, stored };
}

it("a POST holds no presence value, but changes the status of a member who is online", async (t) => {
    const { node, url, post, stored } = await start(t);
    const stream = await fetch(`${url}/subscribe?subject=none&presence=online.ann`);
    const watcher = await joinRaw(node.port, { headers: true }, "SUB online.* 1\r\n");

    assert.equal((await post("/publish/online.ann", "away")).status, 204);
    assert.equal((await post("/publish/online.bob", "here")).status, 204);
    assert.equal((await post("/publish", '{"subject":"online.cy","data":"here"}')).status, 204);
    await until(() => watcher.text.match(/Deleted: expired/g)?.length === 2, "those without a stream leave");
    assert.deepEqual(
        (await stored("online.*")).map(({ subject, data }) => [subject, data]),
        [["online.ann", "away"]],
    );
    await stream.body.cancel();
    await watcher.hears(/Deleted: client_gone/);
});

it("an Idempotency-Key gives the same id with and without its quotes", async (t) => {
    const { post, stored } = await start(t);
    const line = '{"subject":"chat.b","data":"x"}';

    for (const key of ['"order-17"', "order-17", '"order-17";a=1', String.raw`"a\"b\\"`, 'a"b\\']) {
        assert.equal((await post("/publish/chat.a", "x", { "Idempotency-Key": key })).status, 204);
        assert.equal((await post("/publish", line, { "Idempotency-Key": key })).status, 204);
    }
    await post("/publish/chat.a", "x", { "Nats-Msg-Id": "order-17", "Idempotency-Key": "of a gateway" });
    assert.deepEqual(
        (await stored("chat.>")).map(({ headers }) => headers["Nats-Msg-Id"]),
        ["order-17", "order-17/1", 'a"b\\', 'a"b\\/1'],
    );
    for (const key of ['"open', '"a"b', String.raw`"a\b"`, '"a\\'])
        assert.match((await post("/publish/chat.a", "x", { "Idempotency-Key": key })).text, /invalid Idempotency-Key/);
});

it("a body with a Content-Encoding gets 415", async (t) => {
    const { post, stored } = await start(t);
    const body = gzipSync('{"subject":"chat.a","data":"x"}');

    for (const target of ["/publish/chat.a", "/publish", "/request/chat.a"]) {
        for (const encoding of ["gzip", "BR", "identity, gzip", ["identity", "gzip"]]) {
            const { status, headers } = await post(target, body, { "Content-Encoding": encoding });
            assert.deepEqual([status, headers["accept-encoding"]], [415, "identity"]);
        }
    }
    assert.deepEqual(await stored("chat.>"), []);
    assert.equal((await post("/publish/chat.a", "x", { "Content-Encoding": "Identity" })).status, 204);
    assert.equal((await post("/publish/chat.a", body, { "Nats-Header-Content-Encoding": "gzip" })).status, 204);
});

it("a batch with nulls, byte order marks or blank lines gives the same messages as a clean one", async (t) => {
    const { post, stored } = await start(t);
    const clean = '{"subject":"chat.a","data":"paid"}';
    const bodies = [
        '{"subject":"chat.a","data":"paid","id":null,"headers":null,"reply":null,"version":null,"base64":null}',
        '{"subject":"chat.a","data":null,"base64":"cGFpZA==","headers":{"Lang":null}}',
        `\ufeff${clean}\r\n`,
        `\ufeff\n \t\r\n ${clean} \r\r\n  `,
    ];

    for (const body of bodies) assert.equal((await post("/publish", body)).text, "", body);
    assert.deepEqual(
        (await stored("chat.>")).map(({ data, headers }) => [data, headers?.Lang, headers?.["Nats-Msg-Id"]]),
        bodies.map(() => ["paid", undefined, undefined]),
    );
});

it("the refusal of a line names the member and the cause", async (t) => {
    const { post, stored } = await start(t);
    const line = (members) => `{"subject":"chat.a",${members}}`;
    const causes = [
        [line('"data":"x","Id":"7"'), ': "Id" is unknown; the members are subject,'],
        [line('"data":"x","data":"y"'), ': "data" is repeated'],
        [line('"data":"x","id":7'), ': "id" must be a string'],
        [line('"data":"x","id":""'), ': "id" must not be empty'],
        [line('"data":{"a":1}'), ': "data" must be a string'],
        [line('"data":null'), ': "data" is missing'],
        [line(String.raw`"data":"C:\x"`), ': "data" has an invalid escape'],
        [Buffer.from(line('"data":"Köln"'), "latin1"), ': "data" is not UTF-8'],
        [line('"data":"x","base64":"eA=="'), ' has both "data" and "base64"'],
        [line('"base64":"_w"'), ': "base64" is not standard base64'],
        [line('"data":"x","version":"7"'), ': "version" must be a whole number'],
        [line('"data":"x","reply":"a b"'), ': "reply" must be a subject'],
        [line('"data":"x","headers":[]'), ': "headers" must be an object'],
        [line('"data":"x","headers":{"Order Id":"7"}'), ': "Order Id" in "headers" is not a valid header name'],
        [line('"data":"x","headers":{"Count":7}'), ': "Count" must be a string'],
        [line(String.raw`"data":"x","headers":{"A":"\n"}`), ': "A" is a header, and must have no control'],
        ['{"data":"x"}', ': "subject" is missing'],
        [`[${line('"data":"x"')}]`, " is not one JSON object"],
        [`${line('"data":"x"')} ${line('"data":"y"')}`, " is not one JSON object"],
        ['{\n"subject":"chat.a"}', " is not one JSON object"],
        [Buffer.from(line('"data":"x"'), "utf16le"), " is not UTF-8"],
    ];

    for (const [body, cause] of causes) {
        const { status, text } = await post("/publish", body);
        assert.equal(status, 400, String(body));
        assert.ok(text.startsWith(`line 1${cause}`), text);
    }
    assert.deepEqual(await stored("chat.>"), []);
});

it("a valid trace context reaches the message, and an invalid one is ignored", async (t) => {
    const { node, post, stored } = await start(t);
    const later = `01${PARENT.slice(2)}-more`;
    const own = PARENT.replace("0af", "1bf");
    const many = Array.from({ length: 33 }, (_, i) => `k${i}=v`).join(",");
    const cases = [
        [{ TraceParent: PARENT, tracestate: ["a=1, t@b=x y", "c=3"] }, PARENT, "a=1, t@b=x y,c=3"],
        [{}], // nothing stays from the previous request
        [{ traceparent: later }, later],
        [{ traceparent: PARENT, tracestate: "a=1", "Nats-Header-traceparent": own }, own],
        ...["", "A=1", "a", "a=1=2", "a=\xe4", many].map((tracestate) => [{ traceparent: PARENT, tracestate }, PARENT]),
        ...[
            PARENT.toUpperCase(),
            `${PARENT}-`,
            `ff${PARENT.slice(2)}`,
            PARENT.slice(0, -1),
            PARENT.replace(/\w{32}/, "0".repeat(32)),
            PARENT.replace(/-\w{16}-/, `-${"0".repeat(16)}-`),
            [PARENT, own],
        ].map((traceparent) => [{ traceparent, tracestate: "a=1" }]),
    ];
    const contexts = async (subject) =>
        (await stored(subject)).map(({ headers }) => [headers?.traceparent, headers?.tracestate]);

    for (const [headers] of cases) assert.equal((await post("/publish/chat.a", "x", headers)).status, 204);
    assert.deepEqual(
        await contexts("chat.a"),
        cases.map(([, parent, state]) => [parent, state]),
    );

    const lines = `{"subject":"chat.b","data":""}\n{"subject":"chat.b","data":"","headers":{"traceparent":"${own}"}}`;
    await post("/publish", lines, { traceparent: PARENT, tracestate: "a=1" });
    assert.deepEqual(await contexts("chat.b"), [
        [PARENT, "a=1"],
        [own, undefined],
    ]);

    const service = await joinRaw(node.port, { headers: true }, "SUB ask 1\r\n");
    await post("/request/ask?timeout_ms=1", "x", { traceparent: PARENT });
    await service.hears(new RegExp(`\r\ntraceparent: ${PARENT}\r\n`));
});

it("a node without headers ignores those that gateways add", async (t) => {
    const { post } = await start(t, "no_header_support: true");

    assert.equal((await post("/publish/a", "x", { traceparent: PARENT, "Idempotency-Key": '"7"' })).status, 204);
});
