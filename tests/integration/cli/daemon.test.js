"use strict";
// Finding a lookup daemon, and handling those that fail.
const assert = require("node:assert/strict");
const { Readable } = require("node:stream");
const { test } = require("node:test");
const { freePort } = require("../../support/harness");
const { run, runOnTerminal } = require("../../support/harness/cli.js");
const { bluntServer, fakeLookupd, fullServer, node, page, refusal } = require("./lookupd.js");

const twoNodes = ({ query }) => page("nodes", [node("n1"), node("n2")], query);

test("--lookupd, before or after the command, overrides NATTER_LOOKUPD", async () => {
    const d = await fakeLookupd(twoNodes);
    const elsewhere = { env: { NATTER_LOOKUPD: "127.0.0.1:1" } };
    for (const [args, options] of [
        [["nodes", "--lookupd", d.url], elsewhere],
        [["nodes", "-l", d.address], elsewhere],
        [["-l", `${d.url}/`, "nodes"], elsewhere],
        [["nodes"], { env: { NATTER_LOOKUPD: d.address } }],
    ])
        assert.equal((await run(args, options)).status, 0, args.join(" "));
    d.close();
    assert.ok(d.requests.every(({ path }) => path === "/nodes"));
});

test("http_proxy is ignored", async () => {
    const d = await fakeLookupd(twoNodes);
    const nodes = await run(["nodes", "-l", d.url], { env: { http_proxy: "http://127.0.0.1:1" } });
    d.close();
    assert.equal(nodes.status, 0);
});

test("user and password of a URL are sent, but not shown", async () => {
    const d = await fakeLookupd(() => refusal(401, "NO"));
    const refused = await run(["nodes", "-l", `http://me:secret@${d.address}/api`]);
    const mistaken = await run(["nodes", "-l", "http://me:secret@host:port"]);
    d.close();
    assert.equal(d.requests[0].headers.authorization, `Basic ${btoa("me:secret")}`);
    assert.equal(d.requests[0].path, "/api/nodes");
    assert.match(refused.stderr, new RegExp(`http://${d.address}/api`));
    for (const { stderr } of [refused, mistaken]) assert.doesNotMatch(stderr, /secret/);
});

test("without a daemon, commands exit with 3 and say what to do", async () => {
    const port = await freePort();
    for (const command of [["nodes"], ["events"], ["drain", "n1"]]) {
        const refused = await run([...command, "-l", `127.0.0.1:${port}`]);
        assert.equal(refused.status, 3);
        assert.equal(refused.stdout, "");
        assert.equal(
            refused.stderr,
            `natter: no lookup daemon answers at http://127.0.0.1:${port}: connection refused; ` +
                "set --lookupd or NATTER_LOOKUPD to its address\n",
        );
    }
});

test("an unresolvable name is reported", async () => {
    const refused = await run(["nodes", "-l", "nowhere.invalid"]);
    assert.equal(refused.status, 3);
    assert.match(refused.stderr, /at http:\/\/nowhere\.invalid:4161: cannot resolve its name/);
});

test("the next daemon is tried if one does not answer", async () => {
    const port = await freePort();
    const full = await fakeLookupd(() => refusal(503, "TOO_MANY_CONNECTIONS"));
    const d = await fakeLookupd(twoNodes);
    const all = `127.0.0.1:${port}, ${full.address}, ${d.url}`;
    const nodes = await run(["nodes", "-l", all, "--json"]);
    const quiet = await run(["nodes", "-l", all, "--json", "--quiet"]);
    full.close();
    d.close();
    assert.equal(nodes.status, 0);
    assert.equal(JSON.parse(nodes.stdout).nodes.length, 2);
    assert.match(nodes.stderr, new RegExp(`no answer from http://127\\.0\\.0\\.1:${port}: connection refused; trying`));
    assert.match(nodes.stderr, /no answer from .*: it has too many connections \(503\); trying/);
    assert.equal(quiet.stderr, "");
});

test("the error names all daemons that were tried", async () => {
    const ports = [await freePort(), await freePort()];
    const [a, b] = ports.map((port) => `127.0.0.1:${port}`);
    const refused = await run(["nodes", "-l", `${a},${b}`, "--quiet"]);
    assert.equal(refused.status, 3);
    assert.match(refused.stderr, new RegExp(`at http://${a}, http://${b}: connection refused`));
});

test("the next daemon is not tried after an error answer", async () => {
    const d = await fakeLookupd(() => refusal(400, "INVALID_ARG_LIMIT"));
    const next = await fakeLookupd(twoNodes);
    const refused = await run(["nodes", "-l", `${d.url},${next.url}`]);
    d.close();
    next.close();
    assert.equal(refused.status, 1);
    assert.match(refused.stderr, /the lookup daemon at .* rejected the request: INVALID_ARG_LIMIT \(400\)/);
    assert.equal(next.requests.length, 0);
});

test("if a daemon fails between two pages, all pages come from the next one", async () => {
    const names = (prefix) => Array.from({ length: 1500 }, (_, i) => node(`${prefix}${i}`));
    const d = await fakeLookupd(({ query }) =>
        query.offset === "0" ? page("nodes", names("a"), query) : (response) => response.destroy(),
    );
    const next = await fakeLookupd(({ query }) => page("nodes", names("b"), query));
    const nodes = await run(["nodes", "-l", `${d.url},${next.url}`, "--json"]);
    d.close();
    next.close();
    assert.equal(nodes.status, 0);
    const shown = JSON.parse(nodes.stdout).nodes.map(({ name }) => name);
    assert.deepEqual(
        shown,
        names("b").map(({ name }) => name),
    );
});

const invalidAnswers = [
    ["an error without JSON", { status: 500, body: "oops" }, 1, /answered with HTTP status 500; is it a lookup daemon/],
    ["an unknown path", refusal(404, "NOT_FOUND"), 1, /answered with HTTP status 404; is it a lookup daemon/],
    ["a redirection", { status: 302, body: "" }, 1, /answered with HTTP status 302/],
    ["HTML", { status: 200, body: "<html>" }, 1, /cannot read the response from .* is it a lookup daemon/],
    ["an array", { status: 200, body: "[1]" }, 1, /not a JSON object/],
    ["incomplete JSON", { status: 200, body: '{"nodes":[{"id"' }, 1, /cannot read the response/],
    ["deep JSON", { status: 200, body: "[".repeat(100000) }, 1, /cannot read the response/],
    [
        "an error with control characters",
        refusal(400, "A\u001b[2J\u009b"),
        1,
        /rejected the request: A\?\[2J\?\? \(400\)/,
    ],
];

for (const [what, answer, status, expected] of invalidAnswers) {
    test(`${what} is reported with status ${status}`, async () => {
        const d = await fakeLookupd(() => answer);
        const refused = await run(["nodes", "-l", d.url]);
        d.close();
        assert.match(refused.stderr, expected);
        assert.equal(refused.status, status);
        assert.equal(refused.stdout, "");
    });
}

test("a server that does not speak HTTP is reported", async () => {
    const nats = await bluntServer('INFO {"server_id":"X"} \r\n');
    const refused = await run(["nodes", "-l", nats.url]);
    nats.close();
    assert.equal(refused.status, 1);
    assert.match(refused.stderr, /no lookup daemon answers at .*: it does not speak HTTP/);
});

test("a missing or incomplete answer exits with 1", async () => {
    const head = "HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n";
    for (const [bytes, expected] of [
        ["", /it closed the connection without a response/],
        [`${head}{"nodes":`, /its response was truncated/],
    ]) {
        const server = await bluntServer(bytes);
        const refused = await run(["nodes", "-l", server.url]);
        server.close();
        assert.match(refused.stderr, expected);
        assert.equal(refused.status, 1);
    }
});

test("a daemon slower than --timeout exits with 5, unless another one answers", async () => {
    const slow = await fakeLookupd(() => (response) => response.writeHead(200).write("{"));
    const d = await fakeLookupd(twoNodes);
    const late = await run(["nodes", "-l", slow.url, "--timeout", "3s"]);
    const served = await run(["nodes", "-l", `${slow.url},${d.url}`, "--timeout", "3s"]);
    slow.close();
    d.close();
    assert.equal(late.status, 5);
    assert.match(late.stderr, /no lookup daemon answers at .*: no answer within --timeout/);
    assert.equal(served.status, 0);
});

test("a daemon that accepts no connection within --timeout exits with 3", async () => {
    const full = await fullServer();
    for (const command of ["nodes", "events"]) {
        const refused = await run([command, "-l", full.url, "--timeout", "200ms"]);
        assert.match(refused.stderr, /no lookup daemon answers at .*: cannot connect within --timeout/);
        assert.equal(refused.status, 3);
    }
    full.close();
});

test("a daemon that stops answering on an open connection exits with 5", async () => {
    const all = Array.from({ length: 1500 }, (_, i) => node(`n${i}`));
    const d = await fakeLookupd(({ query }) => (query.offset === "0" ? page("nodes", all, query) : () => {}));
    const late = await run(["nodes", "-l", d.url, "--timeout", "3s"]);
    d.close();
    assert.match(late.stderr, /no answer within --timeout/);
    assert.equal(late.status, 5);
});

test("an answer larger than 64 MiB is rejected", async () => {
    const piece = Buffer.alloc(1 << 20, " ");
    const pieces = function* () {
        for (let i = 0; i < 70; i++) yield piece;
        yield "{}";
    };
    const d = await fakeLookupd(() => (response) => {
        response.writeHead(200);
        Readable.from(pieces()).pipe(response);
    });
    const refused = await run(["nodes", "-l", d.url, "--timeout", "60s"]);
    d.close();
    assert.equal(refused.status, 1);
    assert.match(refused.stderr, /the response from .* is larger than 64 MiB; use --limit to request less/);
});

test("a full disk exits with 1", async () => {
    const d = await fakeLookupd(twoNodes);
    for (const json of [[], ["--json"]]) {
        const lost = await run(["nodes", "-l", d.url, ...json], { outputTo: "/dev/full" });
        assert.equal(lost.status, 1);
        assert.match(lost.stderr, /cannot write to standard output: No space left on device/);
    }
    d.close();
});

test("tables have no colours", async () => {
    const d = await fakeLookupd(twoNodes);
    const shown = await runOnTerminal(["nodes", "-l", d.url], {}, 200);
    d.close();
    assert.doesNotMatch(shown.stdout, /\u001b/);
});

test("options, the URL and variables log in, in this order", async () => {
    const d = await fakeLookupd(twoNodes);
    const withUser = `http://ali:secret@${d.address}`;
    const variables = {
        NATTER_LOOKUPD_USER: "eva",
        NATTER_LOOKUPD_PASSWORD: "sesame",
        NATTER_LOOKUPD_TOKEN: "token-1",
    };
    const token = { NATTER_LOOKUPD_TOKEN: "token-1" };
    const basic = (pair) => `Basic ${btoa(pair)}`;
    for (const [args, env, expected] of [
        [["nodes", "-l", d.url], {}, undefined],
        [["nodes", "-l", withUser], variables, basic("ali:secret")],
        [["nodes", "-l", d.url], variables, basic("eva:sesame")],
        [["nodes", "-l", d.url], token, "Bearer token-1"],
        [["nodes", "-l", withUser, "--user", "bob", "--password", "x:@/"], variables, basic("bob:x:@/")],
        [["--user", "bob", "nodes", "-l", withUser], variables, basic("bob:sesame")],
        [["nodes", "-l", withUser, "--token", "token-2"], variables, "Bearer token-2"],
        [["nodes", "-l", d.url, "--user", "token-3"], {}, basic("token-3:")],
        [["nodes", "-l", d.url], { NATS_USER: "ali", NATS_PASSWORD: "secret", NATS_TOKEN: "token-4" }, undefined],
    ]) {
        d.requests.length = 0;
        assert.equal((await run(args, { env })).status, 0, args.join(" "));
        assert.equal(d.requests[0].headers.authorization, expected, args.join(" "));
    }
    d.close();
});

for (const [code, message, expected] of [
    [
        401,
        "LOGIN_REQUIRED",
        /needs credentials: set --user and --password, or --token, or write them in the address: --lookupd http:/,
    ],
    [401, "WRONG_CREDENTIALS", /does not accept this user, password or token$/m],
    [403, "NOT_AN_OPERATOR", /gives this user read-only access; log in as a user with role: operator$/m],
    [403, "NO_USERS", /is read-only, because it has no users; add an operator to http\.users/],
    [429, "TOO_MANY_FAILED_LOGINS", /has seen too many failed logins; try again in a minute$/m],
]) {
    test(`${message} is explained`, async () => {
        const d = await fakeLookupd(() => refusal(code, message));
        for (const command of [["drain", "n1"], ["events"]]) {
            const refused = await run([...command, "-l", d.url, "--user", "ali", "--password", "secret"]);
            assert.match(refused.stderr, expected);
            assert.ok(refused.stderr.startsWith(`natter: the lookup daemon at ${d.url} `), refused.stderr);
            assert.doesNotMatch(refused.stderr, /secret/);
            assert.equal(refused.status, 1);
        }
        d.close();
    });
}
