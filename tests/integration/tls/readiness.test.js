"use strict";
// How failed TLS handshakes with its only peer affect the readiness of a starting node.

const { it } = require("node:test");
const { clusterBlock, file, startServer, tlsBlock, until } = require("../../support/harness");

const TLS = tlsBlock(`ca_file: "${file("ca.pem")}"`);

const start = (t, routes, tls) =>
    startServer({
        killAfter: t,
        config: (node) => `http: "127.0.0.1:${node.httpPort}"\n${clusterBlock(node, routes, tls)}`,
    });
const reports = (node, reason) =>
    until(async () => reason.test(await (await node.fetch("readyz")).text()), reason.source);

it("a hung peer counts as silent, which delays readiness only for a limited time", async (t) => {
    const hung = await start(t, [], TLS);
    hung.signal("SIGSTOP");
    await reports(
        await start(t, [hung.routePort], TLS.replace("timeout: 45", "timeout: 0.2")),
        /no other node or lookup daemon responds/,
    );
});

it("a peer without TLS counts as rejecting the node", async (t) => {
    const plain = await start(t, [], "");
    await reports(await start(t, [plain.routePort], TLS), /other nodes reject this one/);
});
