"use strict";
// natter server kick, server reload and account info. NATTER_NODE may be a nats-server since 2.10.
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, test } = require("node:test");
const { Cluster, natterNode } = require("./cluster.js");
const { endAll } = require("../../support/harness");
const { run, start } = require("../../support/harness/cli.js");

let cluster;

before(async () => (cluster = await Cluster.start(process.env.NATTER_NODE ?? natterNode)));
after(() => cluster.stop().finally(endAll));

const asAdmin = (...args) => run([...args, ...cluster.admin]);

test("server kick closes a client of another server", async () => {
    const sub = start(["sub", "a", "-s", cluster.servers[1].url]);
    await sub.says("stderr", /listening/);
    const clients = JSON.parse((await asAdmin("server", "report", "connections", "--host", "east-2", "--json")).stdout);
    const cid = String(clients.find(({ name }) => name === "natter sub").cid);

    const unnamed = await asAdmin("server", "kick", cid);
    assert.deepEqual(
        [unnamed.status, unnamed.stderr],
        [2, "natter: SERVER is missing, and there are several; see 'natter server list'\n"],
    );
    assert.match((await asAdmin("server", "kick", cid, "N")).stderr, /'N' matches 2 servers/);
    assert.equal((await asAdmin("server", "kick", cid, "east")).status, 6);
    const tenant = await run(["server", "kick", cid, "east-2", "-s", cluster.servers[1].url]);
    assert.deepEqual(
        [tenant.status, tenant.stderr],
        [1, "natter: only users of the system account may do this; log in as one\n"],
    );
    assert.doesNotMatch(sub.stderr, /lost the connection/);

    const kick = await asAdmin("server", "kick", cid, "east-2");
    assert.deepEqual([kick.status, kick.stderr], [0, `natter: east-2 has closed client ${cid}\n`]);
    await sub.says("stderr", /lost the connection/);
    await sub.signalled("SIGKILL");
    const unknown = await asAdmin("server", "request", "kick", "99999", "east-2");
    assert.equal(unknown.status, 6);
    assert.match(unknown.stderr, /east-2 cannot close client 99999: no such client/);
});

test("server reload applies a valid file, and account info shows the new permissions", async () => {
    const { url, config: file } = cluster.servers[1];
    const info = await run(["account", "info", "-s", url]);
    assert.match(info.stdout, /^user +ann\naccount +SHOP\nclient id +\d+\n[^]*^server +east-2$/m);
    const id = /^server id +(\w{8})/m.exec(info.stdout)[1];

    const eve =
        '{ user: eve, password: pw, permissions { publish: ["a.>", "$SYS.REQ.USER.INFO"], subscribe { deny: b } } }';
    const mute = "{ user: mute, password: pw, permissions { publish: a } }";
    fs.writeFileSync(file, fs.readFileSync(file, "utf8").replace("{ user: ann", `${eve}, ${mute}, { user: ann`));
    const reload = await asAdmin("server", "config", "reload", id, "--force");
    assert.deepEqual([reload.status, reload.stderr], [0, "natter: east-2 has reloaded its configuration\n"]);
    const login = (user) => run(["account", "info", "-s", url, "--user", user, "--password", "pw"]);
    assert.match((await login("eve")).stdout, /^may publish to +.*a\.>.*\nmay not subscribe to +b$/m);
    assert.match((await login("mute")).stderr, /the server refused: .*USER\.INFO/);

    fs.appendFileSync(file, "\nbroken {");
    const refused = await asAdmin("server", "reload", "east-2");
    assert.equal(refused.status, 1);
    assert.match(refused.stderr, /east-2 cannot reload its configuration: ./);
});
