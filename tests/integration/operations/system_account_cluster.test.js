"use strict";
// Requests of tools to a cluster of three nodes.

const { describe, it, before, after } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { connect } = require("nats");
const { freePort, isReference, newFolder, onFreePorts, startServer, until } = require("../../support/harness");
const { commands, ask } = require("../../support/js/nats_requests.js");
const tools = require("../../support/js/tools.js");

const names = ["east-1", "east-2", "east-3"];
const folder = newFolder();
// All nodes know the first one, and learn about the others from it.
const configuration = (name, port, first) => `server_name: ${name}
accounts {
  SHOP { users: [ { user: ann, password: ann } ] }
  SYS { users: [ { user: sys, password: sys } ] }
}
system_account: SYS
cluster { name: east, listen: "127.0.0.1:${port}"${port === first ? "" : `, routes: [ "nats-route://127.0.0.1:${first}" ]`} }
`;

describe("system account of a cluster", { skip: isReference }, () => {
    const nodes = [];
    let sys, ann, place;

    const askAll = (what) => ask(sys, { subject: `$SYS.REQ.SERVER.PING${what}`, body: "" }, place);

    before(async () => {
        await onFreePorts(async () => {
            const ports = [await freePort(), await freePort(), await freePort()];
            await Promise.all(nodes.splice(0).map((node) => node.stop()));
            for (const [i, name] of names.entries()) {
                fs.writeFileSync(path.join(folder, name), configuration(name, ports[i], ports[0]));
                nodes.push(await startServer({ args: ["-c", path.join(folder, name)] }));
            }
        });
        sys = await connect({ servers: nodes[1].address, user: "sys", pass: "sys", ignoreClusterUpdates: true });
        ann = await connect({ servers: nodes[1].address, user: "ann", pass: "ann", ignoreClusterUpdates: true });
        place = { server: "east-2", id: sys.info.server_id, account: "SHOP", homes: ["east-2"], servers: names };
        await until(() => sys.info.connect_urls?.length === 3, "the nodes find each other");
    });
    after(async () => {
        await Promise.all([sys.close(), ann.close()]);
        await Promise.all(nodes.map((node) => node.stop()));
    });

    for (const { command, requests } of commands) {
        it(command, async () => {
            for (const request of requests) {
                const answers = await ask(command.startsWith("nats account") ? ann : sys, request, place);
                for (const answer of Object.values(answers)) tools.checkAnswer(request.subject, answer);
            }
        });
    }

    it("nats server list and report routes: each node names the others", async () => {
        const [load, routes] = [await askAll(""), await askAll(".ROUTEZ")];
        for (const name of names) {
            const others = names.filter((other) => other !== name);
            assert.equal(load[name].server.cluster, "east");
            assert.deepEqual(load[name].statsz.routes.map((route) => route.name).sort(), others);
            assert.deepEqual(routes[name].data.routes.map((route) => route.remote_name).sort(), others);
        }
    });

    it("nats server info: each node shows its cluster", async () => {
        for (const { data } of Object.values(await askAll(".VARZ"))) {
            assert.equal(data.cluster.name, "east");
            assert.equal(data.cluster.addr, "127.0.0.1");
            assert.ok(data.cluster.cluster_port > 0);
            assert.ok(data.cluster.urls.length > 0);
            assert.equal(data.connect_urls.length, 3);
        }
    });

    it("nats server list and info count the same subscriptions", async () => {
        ann.subscribe("orders");
        await ann.flush();
        const [load, info] = [await askAll(""), await askAll(".VARZ")];
        for (const name of names.filter((other) => other !== place.server))
            // there, requests need some themselves
            assert.equal(info[name].data.subscriptions, load[name].statsz.subscriptions);
    });
});
