"use strict";
// Auth callout beside a nats-server, whose path is NATTER_NATS_SERVER.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { logIn, startServer, until } = require("../../support/harness");
const { admit, startService } = require("../../support/js/callout.js");
const { Key } = require("../../support/js/operator.js");

const natsServer = process.env.NATTER_NATS_SERVER;
const hasCallout = !/v2\.\d\./.test(execFileSync(natsServer, ["-v"]));
const issuer = new Key("A");
const ACCOUNTS = "accounts { AUTH { users: [ { user: auth, password: x } ] }, APP {} }\n";
const CALLOUT = `authorization { timeout: 3, auth_callout { issuer: ${issuer.public}, account: AUTH, auth_users: [ auth ] } }\n`;

// write() gets a free port, and returns the configuration.
const namedServer = (t, program, write) =>
    startServer({
        program,
        killAfter: t,
        config: ({ routePort }) => `server_name: s${routePort}\n${write(routePort)}`,
    });

const serve = (server) =>
    startService({ servers: server.address, user: "auth", pass: "x" }, issuer, (r) => admit(r, issuer, { aud: "APP" }));
const letsIn = (server, members = { user: "ann" }) =>
    until(async () => (await logIn(server.port, members)).isIn, "a client gets in");

it("asks a service at a nats-server of the cluster, with the same claims as that server", async (t) => {
    const cluster = (port, routes = "") => `cluster { name: east, listen: "127.0.0.1:${port}", routes: [ ${routes} ] }`;
    const there = await namedServer(t, natsServer, (port) => ACCOUNTS + (hasCallout ? CALLOUT : "") + cluster(port));
    const here = await namedServer(
        t,
        undefined,
        (port) => ACCOUNTS + CALLOUT + cluster(port, `"nats://127.0.0.1:${there.routePort}"`),
    );
    const service = await serve(there);
    const shapeAt = async (server, members) => {
        await letsIn(server, members);
        const { nats, sub, aud } = service.requests.at(-1);
        return [
            sub,
            aud,
            Object.keys(nats).sort(),
            Object.keys(nats.server_id).sort(),
            { ...nats.client_info, id: 0 },
            nats.connect_opts,
        ];
    };
    await letsIn(here);
    for (const members of hasCallout
        ? [
              { user: "ann", pass: "y", name: "n", lang: "c", version: "1", protocol: 1 },
              { nkey: new Key("U").public },
              {},
          ]
        : [])
        assert.deepEqual(await shapeAt(here, members), await shapeAt(there, members));
    await service.close();
});

it("asks a service behind a leaf node, also about another leaf node", async (t) => {
    const hub = await namedServer(
        t,
        undefined,
        (port) => `${ACCOUNTS}${CALLOUT}leafnodes { listen: "127.0.0.1:${port}" }`,
    );
    const remote = (user, account) => `{ url: "nats://${user}:x@127.0.0.1:${hub.routePort}", account: ${account} }`;
    const leaf = await namedServer(
        t,
        natsServer,
        () => `${ACCOUNTS}leafnodes { reconnect: 1, remotes: [ ${remote("auth", "AUTH")}, ${remote("shop", "APP")} ] }`,
    );
    const service = await serve(leaf);
    await letsIn(hub);
    await until(() => /leafnode.connected .* account="APP"/.test(hub.log));
    assert.ok(
        service.requests.some(({ nats }) => nats.client_info.kind === "Leafnode" && nats.connect_opts.user === "shop"),
    );
    await service.close();
});
