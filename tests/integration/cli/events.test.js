"use strict";
// natter events, with a real cluster.
const assert = require("node:assert/strict");
const { after, test } = require("node:test");
const { connectLine, endAll, joinRaw, natsClient, until } = require("../../support/harness");
const { Broker, linesWithin, run, runOnTerminal, start } = require("../../support/harness/cli.js");
const { Cluster, natsServer, natterNode } = require("./cluster.js");
const { fakeLookupd, page } = require("./lookupd.js");

after(endAll);

const skip = natsServer === null && "nats-server is not installed";

test("options for past events ask a lookup daemon, with all filters", async () => {
    const d = await fakeLookupd(({ query }) => page("incidents", [{ node: "n1", text: "was cut off" }], query));
    const past = await run(["events", "cut", "--since", "1s", "--account", "SHOP", "--count", "5"], {
        env: { NATTER_LOOKUPD: d.url },
    });
    d.close();
    assert.match(past.stdout, /^TIME .*\n.* n1 .* was cut off\n$/);
    assert.equal(d.requests[0].target, "/incidents?since=1000ms&search=cut&account=SHOP&limit=5&offset=0");
});

/** Connects clients with a long name until <program> ends. */
async function connectClients(port, program) {
    let hasEnded = false;
    program.finally(() => (hasEnded = true));
    while (!hasEnded) {
        const socket = natsClient(port);
        await socket.say(connectLine({ name: "long-name".repeat(9) }));
        socket.destroy();
    }
}

/** A subscriber that never reads. */
async function stalledSubscriber(port) {
    return (await joinRaw(port, { name: "stalled" }, "SUB flood 1\r\n")).pause();
}

/** Starts again if a busy server did not answer in time. */
async function watchBoth(args) {
    for (;;) {
        const events = start(args);
        await events.says("stderr", /watching \d servers?/);
        if (/watching 2/.test(events.stderr)) return events;
        await events.signalled("SIGINT");
    }
}

async function checkEvents(program) {
    const cluster = await Cluster.start(program, "max_pending: 1MB");
    const [one, two] = cluster.servers;
    const events = await watchBoth(["events", ...cluster.admin]);
    const json = await watchBoth(["events", "--json", "--account", "SHOP", "--count", "2", ...cluster.admin]);

    await run(["pub", "a", "x", "-s", two.url]);
    await events.says(
        "stdout",
        /^\d\d:\d\d:\d\dZ  client\.connected     natter pub \(ann@SHOP\) from 127\.0\.0\.1 on east-2$/m,
    );
    await events.says("stdout", /client\.disconnected  natter pub .* on east-2: Client Closed$/m);
    assert.equal((await json.ends()).status, 0);
    assert.deepEqual(
        json.stdout
            .trimEnd()
            .split("\n")
            .map((line) => JSON.parse(line).event),
        ["client.connected", "client.disconnected"],
    );

    const terminal = runOnTerminal(["events", "--count", "20", ...cluster.admin]);
    await connectClients(one.port, terminal);
    assert.match(
        linesWithin(80, await terminal).join("\n"),
        /long-name\S*\.\.\.\S* \(ann@SHOP\) on east-1:\n {32}Client Closed/,
    );

    await run(["pub", "a", "x", "-s", one.url, "--user", "ann", "--password", "wrong"]);
    await events.says("stdout", /client\.refused .*\(ann@.* on east-1: Authentication Failure$/m);
    assert.doesNotMatch(events.stdout, /wrong/);

    const stalled = await stalledSubscriber(one.port);
    await run(["pub", "flood", "x".repeat(100_000), "--count", "400", "-s", one.url]);
    await events.says("stdout", /client\.slow          stalled \(.* on east-1: Slow Consumer \(/m);
    stalled.destroy();

    const countOf = (event) => events.stdout.split(`${event.padEnd(19)}  east-2, cluster east\n`).length - 1;
    for (let restarts = 1; countOf("server.left") === 0; restarts++) {
        await two.stop();
        await until(() => countOf("server.left") === 1, "the departure is shown", 20_000).catch((error) => {
            if (program === natterNode || restarts === 3) throw error; // a busy nats-server may end without a word
        });
        two.start();
        await until(() => countOf("server.joined") === restarts, "the restarted server is shown");
    }
    assert.equal((await events.signalled("SIGINT")).status, 0);
    await cluster.stop();
}

const what = "tells who connects, disconnects, is refused or slow, and which servers leave";
test(`natter-node ${what}`, () => checkEvents(natterNode));
test(`nats-server ${what}`, { skip }, () => checkEvents(natsServer));

test("other users are told what is missing", async () => {
    const broker = await Broker.start();
    const events = await broker.run(["events"]);
    assert.equal(events.status, 1);
    assert.match(events.stderr, /only users of the system account see events; log in with --user or --creds/);
    await broker.stop();
});

test("events that wait behind a full pipe are limited", async (t) => {
    const cluster = await Cluster.start(natterNode);
    const events = await watchBoth(["events", "--json", ...cluster.admin]);
    t.after(() => events.child.kill("SIGKILL"));
    const admin = await joinRaw(cluster.servers[0].port, { user: "admin", pass: "pw" });
    const event = JSON.stringify({ client: { name: "x".repeat(1e6) } });
    events.pauseOutput();
    for (let i = 0; i < 280; i++) await admin.ask(`PUB $SYS.ACCOUNT.SHOP.CONNECT ${event.length}\r\n${event}\r\n`);
    await events.says("stderr", /losing messages/);
});
