"use strict";
// Last values and rules for slow subscribers, as natter sub, req, top and server report show them.
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, test } = require("node:test");
const { endAll, freePort, newFolder, until } = require("../../support/harness");
const { Broker, run } = require("../../support/harness/cli.js");

const skip = /nats-server/.test(process.env.NATTER_NODE ?? "");
const folder = newFolder();
let broker, http;

before(async () => {
    if (skip) return;
    const config = path.join(folder, "node.conf");
    http = `127.0.0.1:${await freePort()}`;
    fs.writeFileSync(
        config,
        `http: "${http}", last_value: ["prices.>"], slow_subscribers: [{subject: "rates.>", keep: latest, every: 1m}]`,
    );
    broker = await Broker.start(undefined, ["-c", config]);
    await broker.run(["pub", "prices.tea", "3"]);
    await broker.run(["pub", "prices.rice", "2"]);
});
after(async () => {
    await broker?.stop();
    endAll();
});

const ask = (...args) => broker.run(["req", "$SYS.REQ.LAST_VALUE", ...args, "--timeout", "1h"]);

test("sub shows that a message is a stored one", { skip }, async () => {
    const sub = await broker.run(["sub", "prices.tea", "-n", "1"]);
    assert.match(sub.stdout, /prices\.tea\nNats-Last-Value-Age: \d+\n3\n/);
});

test("req prints all last values that match, and ends with the last one", { skip }, async () => {
    const all = await ask("prices.>", "--raw");
    assert.deepEqual([all.status, all.stdout, all.stderr], [0, "2\n3\n", ""]);
    assert.match((await ask("prices.rice")).stdout, /Nats-Subject: prices\.rice\n2\n\n$/);
    const none = await ask("prices.*.old");
    assert.deepEqual([none.status, none.stdout, none.stderr], [0, "", "natter: no last value matches\n"]);
});

test("req fails if the node has no such value, or refuses", { skip }, async () => {
    const missing = await ask("prices.gold");
    assert.deepEqual(
        [missing.status, missing.stdout, missing.stderr],
        [1, "", "natter: no last value: 404 Message Not Found\n"],
    );
    assert.match((await ask("")).stderr, /no last value: 400 /);
});

test("top and the report of connections show rules only if a client has one", { skip }, async () => {
    const tables = () =>
        Promise.all(
            [
                ["top", "--delay", "100ms"],
                ["server", "report", "connections"],
            ].map((command) => run([...command, "--http", http])),
        );
    await broker.listen(["sub", "rates.>"]);
    for (const { stdout } of await tables()) assert.match(stdout, /^CID (?!.*(WAITING|DROPPED|RULE))/);
    await broker.run(["pub", "rates.eur", "{{n}}", "--count", "5"]);
    await until(async () =>
        (await tables()).every(({ stdout }) =>
            / WAITING +DROPPED +SLOW RULE\n[^]* \d+ B +[34] +rates\.>: keep latest, every 1m/.test(stdout),
        ),
    );
});

test("trace does not count the store as a subscriber", { skip }, async () => {
    const trace = await broker.run(["trace", "prices.tea"]);
    assert.match(trace.stdout, /the server's store, which is no subscriber.*The message would reach nobody/s);
    assert.notEqual(trace.status, 0);
});
