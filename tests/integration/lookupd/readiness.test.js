"use strict";
// A new lookup daemon or node is not ready while it does not fit the servers that run.

const { describe, it, before } = require("node:test");
const assert = require("node:assert/strict");
const path = require("node:path");
const { Operator } = require("../../support/js/operator.js");
const { accepts, freePort, joinRaw, makeKeys, newFolder, until, withCluster } = require("../../support/harness");

const folder = newFolder();
const key = (name) => path.join(folder, name);
const TLS = `tls { cert_file: "${key("server.pem")}", key_file: "${key("server.key")}", ca_file: "${key("ca.pem")}" }`;
const login = (password) => `authorization { user: route, password: ${password} }`;

// The cluster blocks of a daemon and of a node that do not fit together.
const MISFITS = {
    "another password": [login("new"), login("old")],
    "another cluster name": ["name: other", ""],
    "TLS only in the daemon": [TLS, ""],
    "TLS only in the node": ["", TLS],
};

describe("readiness", { concurrency: true }, () => {
    before(() => makeKeys(folder));

    for (const [name, [ofDaemon, ofNode]] of Object.entries(MISFITS)) {
        it(
            `a new daemon is not ready with ${name}`,
            withCluster(async (cluster) => {
                const daemon = await cluster.daemon({ lines: `cluster { ${ofDaemon} }`, isAwaited: false });
                await cluster.node({ config: `cluster { ${ofNode} }` });
                await until(() => daemon.log.includes("lookupd.no_usable_node"));

                const { status, body } = await daemon.get("/readyz");
                assert.deepEqual([status, JSON.parse(body).status], [503, "no_usable_node"]);
            }),
        );
    }

    it(
        "a daemon is ready with one usable node, though it refuses another",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon({ lines: `cluster { ${login("new")} }` });
            await cluster.node({ config: `cluster { ${login("old")} }` });
            await until(() => daemon.log.includes("lookupd.no_usable_node"));
            await cluster.node({ config: `cluster { ${login("new")} }` });
            await until(async () => (await daemon.get("/readyz")).status === 200);
        }),
    );

    for (const feature of ["stored messages", "an operator"]) {
        it(
            `a node with ${feature} is unready while it cannot reach the ready node`,
            withCluster(async (cluster) => {
                const lines = feature === "an operator" ? (await Operator.create()).config() : 'last_value: "p.>"';
                const config = `${lines}\ncluster { advertise: "127.0.0.1:1" }`; // nothing listens there
                const daemon = await cluster.daemon();
                const ready = async () => (await daemon.readyNodes()).map(({ name }) => name).join();
                const old = await cluster.node({ name: "old", config });
                await until(async () => (await ready()) === "old");
                await cluster.node({ name: "new", config });
                await until(async () => {
                    assert.equal(await ready(), "old");
                    return (await daemon.json("/problems")).problems.some(
                        ({ kind, node }) => kind === "not_ready" && node === "new",
                    );
                });

                await old.stop();
                await until(async () => (await ready()) === "new");
            }),
        );
    }

    it(
        "a node that starts without a daemon serves no incomplete store",
        withCluster(async (cluster, t) => {
            const connect = async (node, operations) => {
                const client = await joinRaw(node.port, {}, operations);
                t.after(() => client.destroy());
                return client;
            };
            const rule = 'last_value: "p.>"';
            const daemon = await cluster.daemon();
            await connect(await cluster.node({ config: rule }), "PUB p.1 3\r\nold\r\n");
            await until(async () => (await daemon.readyNodes()).length === 1);
            await daemon.stop();

            // Nothing listens at the address in routes, so the node need not wait 30 seconds for an answer.
            const port = await freePort();
            const node = await cluster.node({
                config: `${rule}\ncluster { routes: ["nats://127.0.0.1:1"] }
            websocket { listen: "127.0.0.1:${port}", no_tls: true }`,
            });
            const client = await connect(
                node,
                "SUB inbox 1\r\nPUB $SYS.REQ.LAST_VALUE inbox 3\r\np.1\r\nSUB other 2\r\n",
            );
            await connect(node, "PUB other 4\r\nlive\r\n");
            await client.hears(/live/);
            assert.doesNotMatch(client.text, /MSG \S+ 1 /);
            assert.equal(await accepts(port), false);

            await daemon.start();
            await client.hears(/MSG \S+ 1 .*\r\nold/);
            await until(() => accepts(port));
        }),
    );

    it(
        "a refused node does not log that it has joined, and gets no clients",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon();
            await cluster.node({ name: "old", config: `cluster { ${login("old")} }` });
            await until(async () => (await daemon.readyNodes()).length === 1);
            const refused = await cluster.node({ name: "new", config: `cluster { ${login("new")} }` });
            await until(() => refused.log.includes("cluster.alone gets_clients=no accepted_by=0 refused_by=1"));

            assert.deepEqual(
                (await daemon.readyNodes()).map(({ name }) => name),
                ["old"],
            );
            await until(() => refused.log.includes("lookupd.joined"));
            assert.doesNotMatch(refused.log, /cluster\.(joined|left)/);
        }),
    );
});
