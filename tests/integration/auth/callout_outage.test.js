"use strict";
// Real clients live through a minute without the service of an auth callout.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const path = require("node:path");
const { file, pause, startNode, startProcess, until } = require("../../support/harness");
const { admit, startService } = require("../../support/js/callout.js");
const { Key } = require("../../support/js/operator.js");

const OUTAGE_MS = 60_000;

it("gets all clients of nats.go and nats.js back", async (t) => {
    execFileSync("go", ["build", "-o", file("reconnects"), path.join(__dirname, "../../support/js/reconnects.go")], {
        env: {
            ...process.env,
            GO111MODULE: "off",
            GOPATH: "/usr/share/gocode",
            GOCACHE: path.join(__dirname, "../../../build/cache/go"),
            CGO_ENABLED: "0",
        },
    });
    const issuer = new Key("A");
    const node = await startNode(`accounts { AUTH { users: [ { user: auth, password: x } ] }, APP {} }
        authorization { timeout: 45, auth_callout { issuer: ${issuer.public}, account: AUTH, auth_users: [ auth ] } }`);
    const serve = () =>
        startService({ servers: node.address, user: "auth", pass: "x" }, issuer, (r) =>
            admit(r, issuer, { aud: "APP" }),
        );
    await serve();
    const go = startProcess(t, file("reconnects"), [`nats://ann:x@${node.address}`]);
    t.after(() => node.kill());
    await go.logs(/connected 30/);
    // By default, nats.js gives up after ten attempts in 20 s, whatever the server does.
    const clients = await Promise.all(
        ["nats", "@nats-io/transport-node"].map((name) =>
            require(name).connect({ servers: node.address, user: "ann", pass: "x", maxReconnectAttempts: -1 }),
        ),
    );
    t.after(() => Promise.all(clients.map((client) => client.close())));

    await node.kill();
    await node.startAgain();
    await pause(OUTAGE_MS);
    assert.match(go.log.slice(-100), /connected 0 closed 0\n$/);
    await serve();
    await go.logs(/connected 30 closed 0\n$/);
    for (const client of clients) await until(() => client.flush().then(() => true));
});
