"use strict";
// A reload that demands TLS or a certificate from leaf nodes also applies to those that are connected.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { file, startServer, tlsBlock, until } = require("../../support/harness");

const start = (t, config) =>
    startServer({
        killAfter: t,
        config: (node, ...args) => `http: "127.0.0.1:${node.httpPort}"\n${config(node, ...args)}`,
    });
const trusting = (more = "") => tlsBlock(`ca_file: "${file("ca.pem")}"\n${more}`);

it("closes the leaf connections that predate leafnodes.tls or its verify", async (t) => {
    const hub = await start(t, (node, more = "") => `leafnodes { listen: "127.0.0.1:${node.leafPort}"\n${more} }`);
    const startLeaf = (name, more = "") =>
        start(
            t,
            () =>
                `server_name: ${name}, leafnodes { remotes: [ { url: "nats://localhost:${hub.leafPort}"\n${more} } ] }`,
        );
    const leafs = async () => (await hub.page("leafz")).leafs ?? [];
    const areConnected = (...names) =>
        until(
            async () =>
                (await leafs())
                    .map(({ name }) => name)
                    .sort()
                    .join() === names.join(),
        );

    await startLeaf("plain");
    await areConnected("plain");
    await hub.reloadAndWait(trusting());
    await startLeaf("anonymous", `tls { ca_file: "${file("ca.pem")}" }`);
    await startLeaf("certified", trusting());
    await areConnected("anonymous", "certified");
    await hub.reloadAndWait(trusting("verify: true"));
    await areConnected("certified");

    const [{ port }] = await leafs();
    await hub.reloadAndWait(trusting('verify: true, min_version: "1.2", connection_rate_limit: 1000'));
    assert.deepEqual(
        (await leafs()).map((leaf) => leaf.port),
        [port],
    );
});
