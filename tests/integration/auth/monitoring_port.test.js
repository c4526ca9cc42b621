"use strict";
// With client logins, the monitoring port names clients and subjects only to its own machine.
//
// `run` provides a network namespace with the address 10.0.0.1. A connection to it stands for another machine.

const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const { test } = require("node:test");
const { connect } = require("nats");
const { TIMEOUT_MS, programs, startServer } = require("../../support/harness");

const LOGIN = "authorization { user: ann, password: secret, timeout: 45 }";
const NAMING = "connz subsz?subs=1 subscriptionsz?test=a routez?subs=1 leafz accountz trafficz queuez tenantz".split(
    " ",
);
const OTHERS = "healthz livez readyz startupz metrics varz subsz routez accstatz jsz".split(" ");

const start = (t, config) => startServer({ config, args: ["-a", "0.0.0.0"], stopAfter: t });

async function expectStatus(host, paths, status) {
    for (const path of paths) assert.equal((await fetch(`http://${host}:8222/${path}`)).status, status, path);
}

const natter = (...args) =>
    spawnSync(programs.natter, args, { encoding: "utf8", timeout: TIMEOUT_MS, env: { XDG_CONFIG_HOME: "/dev/null" } });

test("other machines get probes and metrics, but no names", async (t) => {
    await start(t, `http: 8222\n${LOGIN}`);
    await expectStatus("10.0.0.1", NAMING, 403);
    await expectStatus("10.0.0.1", OTHERS, 200);
    await expectStatus("127.0.0.1", NAMING, 200);
});

test("a port with its own address answers everybody", async (t) => {
    await start(t, `http: "0.0.0.0:8222"\n${LOGIN}`);
    await expectStatus("10.0.0.1", NAMING, 200);
});

test("the names are public until a reload adds logins", async (t) => {
    const node = await start(t, (_, more = "") => `http: 8222\n${more}`);
    await expectStatus("10.0.0.1", NAMING, 200);
    await node.reloadAndWait(LOGIN);
    await expectStatus("10.0.0.1", NAMING, 403);
});

test("the CLI shows a user its own account, or says what to do", async (t) => {
    const node = await start(t, `http: 8222\n${LOGIN}`);
    const client = await connect({ port: node.port, user: "ann", pass: "secret", name: "till" });
    t.after(() => client.close());
    const own = natter("server", "report", "connections", "--server", `nats://ann:secret@10.0.0.1:${node.port}`);
    assert.match(own.stdout, /till/, own.stderr);
    assert.match(own.stderr, /only this user's account/);
    const refused = natter("server", "report", "connections", "--http", "10.0.0.1");
    assert.match(refused.stderr, /403; log in as a system user/);
    assert.notEqual(refused.status, 0);
    assert.equal(natter("server", "list", "--http", "10.0.0.1").status, 0);
});
