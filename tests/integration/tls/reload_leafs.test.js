"use strict";
// The leaf port has its own TLS settings, or those of the client port. A reload that demands TLS or a certificate from
// leaf nodes also applies to those that are connected.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { file, programs, readInfo, run, startServer, tlsBlock, until, writeFile } = require("../../support/harness");

const start = (t, config) =>
    startServer({
        killAfter: t,
        config: (node, ...args) => `http: "127.0.0.1:${node.httpPort}"\n${config(node, ...args)}`,
    });
const trusting = (more = "") => tlsBlock(`ca_file: "${file("ca.pem")}"\n${more}`);

// <configure> returns the hub's configuration, from the line for its leaf port and a tls block.
async function followsReloads(t, configure) {
    const hub = await start(t, (node, tls = "") => configure(`listen: "127.0.0.1:${node.leafPort}"`, tls));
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
}

it("closes the leaf connections that predate leafnodes.tls or its verify", (t) =>
    followsReloads(t, (listen, tls) => `leafnodes { ${listen}\n${tls} }`));

it("does the same for the top-level tls block, which the leaf port inherits", (t) =>
    followsReloads(t, (listen, tls) => `leafnodes { ${listen} }\n${tls}`));

it("requires the inherited TLS, unless leafnodes.no_tls or allow_non_tls is set", async (t) => {
    const startHub = (own, top = "") =>
        start(t, (node) => `${tlsBlock()} ${top}\nleafnodes { listen: "127.0.0.1:${node.leafPort}", ${own} }`);
    const startLeaf = (name, remote) =>
        start(t, () => `server_name: ${name}, leafnodes { remotes: [ { ${remote} } ] }`);
    const has = (hub, count) => until(async () => (await hub.page("leafz")).leafs?.length === count);

    assert.equal((await readInfo((await startHub("")).leafPort)).tls_required, true);

    const plain = await startHub("no_tls: true");
    await startLeaf("a", `url: "nats://localhost:${plain.leafPort}"`);
    await has(plain, 1);

    const optional = await startHub("", "allow_non_tls: true");
    await startLeaf("b", `url: "nats://localhost:${optional.leafPort}"`);
    await startLeaf("c", `url: "tls://localhost:${optional.leafPort}", tls { ca_file: "${file("ca.pem")}" }`);
    await has(optional, 2);

    const both = writeFile("both.conf", `leafnodes { port: 7422, no_tls: true, ${tlsBlock()} }`);
    assert.match((await run(programs.node, ["-t", "-c", both])).stderr, /no_tls contradicts the tls block/);
});
