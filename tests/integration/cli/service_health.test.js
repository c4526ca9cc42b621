"use strict";
// natter service list, with a lookup daemon: states and addresses, --wait and --watch.
const assert = require("node:assert/strict");
const { after, test } = require("node:test");
const { endAll, until } = require("../../support/harness");
const { run, start } = require("../../support/harness/cli.js");
const { cells, fakeLookupd, page, refusal } = require("./lookupd.js");

after(endAll);

const instance = (id, status, address, port, more = {}) => ({ id, status, address, port, tags: [], ...more });
const UNKNOWN_SERVICE = [];
const NOT_KNOWN = refusal(503, "NOT_KNOWN_YET");

/** A daemon with one service, which holds blocking queries until set() changes it. */
async function changingLookupd(instances, index = 1) {
    const held = [];
    const answer = (query, response) => {
        response.statusCode = instances === UNKNOWN_SERVICE ? 404 : 200;
        const rest =
            instances === UNKNOWN_SERVICE ? { message: "SERVICE_NOT_FOUND" } : page("instances", instances, query);
        response.end(JSON.stringify({ index: String(index), ...rest }));
    };
    const d = await fakeLookupd(({ query }) => {
        if (!Array.isArray(instances)) return instances;
        return query.index === String(index)
            ? (response) => held.push(() => answer(query, response))
            : (response) => answer(query, response);
    });
    d.holds = () => until(() => held.length > 0, "a blocking query");
    d.set = (next) => {
        instances = next;
        index++;
        held.splice(0).forEach((end) => end());
    };
    return d;
}

test("the table of a service has addresses and tags, and the reasons follow", async () => {
    const d = await changingLookupd([
        instance("A", "ok", "10.0.0.7", 80, { tags: ["x", "y"] }),
        instance("B", "failing", "::1", 81, { reason: "its check fails: \x1b[2J" }),
    ]);
    const { stdout } = await run(["service", "list", "web", "-l", d.url]);
    d.close();
    assert.deepEqual(
        cells(stdout)
            .slice(0, 3)
            .map((row) => row.slice(0, 4)),
        [
            ["INSTANCE", "ADDRESS", "STATUS", "TAGS"],
            ["A", "10.0.0.7:80", "ok", "x, y"],
            ["B", "[::1]:81", "failing", "-"],
        ],
    );
    assert.ok(stdout.endsWith("\n\nB: its check fails: \\x1b[2J\n"), stdout);
});

test("--addresses prints those of the passing instances, and fails without any", async () => {
    const d = await changingLookupd([
        instance("A", "ok", "10.0.0.7", 80),
        instance("B", "ok", "db.example"),
        instance("C", "ok"),
    ]);
    const some = await run(["service", "list", "web", "--addresses", "--tag", "a&b", "--zone", "eu", "-l", d.url]);
    d.set([]);
    const none = await run(["service", "list", "web", "--addresses", "-l", d.url]);
    d.close();
    assert.deepEqual([some.status, some.stdout, none.status, none.stdout], [0, "10.0.0.7:80\ndb.example\n", 1, ""]);
    assert.match(d.requests[0].target, /\?status=passing&tag=a%26b&zone=eu&/);
});

test("a daemon that does not know yet is asked again, until --timeout", async () => {
    const d = await changingLookupd(NOT_KNOWN);
    const hasty = await run(["service", "list", "web", "-l", d.url, "--timeout", "1s"]);
    assert.notEqual(hasty.status, 0);
    const asked = d.requests.length;
    const patient = start(["service", "list", "web", "--addresses", "-l", d.url, "--timeout", "45s"]);
    await until(() => d.requests.length > asked + 1, "it asks again");
    d.set([instance("A", "ok", "10.0.0.7", 80)]);
    assert.equal((await patient.ends()).stdout, "10.0.0.7:80\n");
    d.close();
});

test("--wait outlasts 503, an unknown service and failing instances", async () => {
    const d = await changingLookupd(NOT_KNOWN);
    const program = start(["service", "list", "web", "--wait", "--addresses", "-l", d.url]);
    await until(() => d.requests.length > 1, "it asks again");
    d.set(UNKNOWN_SERVICE);
    await d.holds();
    d.set([instance("A", "failing", "10.0.0.7", 80)]);
    await d.holds();
    d.set([instance("B", "ok", "10.0.0.8", 80)]);
    assert.deepEqual([(await program.ends()).status, program.stdout], [0, "10.0.0.8:80\n"]);
    d.close();
});

test("--wait exits with 5 after --wait-timeout, and with 1 if the daemon refuses the login", async () => {
    const late = await run(["service", "list", "web", "--wait", "--wait-timeout", "100ms", "-l", "127.0.0.1:1"]);
    assert.equal(late.status, 5);
    assert.match(late.stderr, /'web' has no healthy instance after --wait-timeout/);
    const d = await changingLookupd(refusal(401, "LOGIN_REQUIRED"));
    assert.equal((await run(["service", "list", "web", "--wait", "-l", d.url])).status, 1);
    d.close();
});

test("--watch prints a line for each change of the addresses, and goes on at another daemon", async () => {
    const [a, b] = [instance("A", "ok", "10.0.0.7", 80), instance("B", "ok", "10.0.0.8", 80)];
    const [first, second] = [await changingLookupd([a]), await changingLookupd([a, b], 3)];
    const program = start([
        "service",
        "list",
        "web",
        "--watch",
        "--addresses",
        "--timeout",
        "45s",
        "-l",
        `${first.url},${second.url}`,
    ]);
    for (const next of [[{ ...a, status: "moving" }], [a, b]]) {
        await first.holds();
        first.set(next);
    }
    await first.holds();
    first.close();
    await second.holds();
    second.set([]);
    await program.says("stdout", /\n\n/);
    await program.signalled("SIGINT");
    second.close();
    assert.equal(program.stdout, "10.0.0.7:80\n10.0.0.7:80 10.0.0.8:80\n\n");
});
