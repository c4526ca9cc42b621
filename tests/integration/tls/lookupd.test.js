"use strict";
// A lookup daemon with TLS for its routes and its HTTP API.

const { describe, it, before } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const net = require("node:net");
const path = require("node:path");
const tls = require("node:tls");
const { OPERATOR, makeKeys, newFolder, programs, run, until, withCluster } = require("../../support/harness");

const folder = newFolder();
const key = (name) => path.join(folder, name);
const tlsBlock = (name, more = "") =>
    `tls { cert_file: "${key(`${name}.pem`)}", key_file: "${key(`${name}.key`)}", ca_file: "${key("ca.pem")}" ${more} }`;

// Runs the CLI over HTTPS and returns its JSON output.
async function ask(daemon, ...words) {
    const { status, stdout, stderr } = await run(programs.natter, [
        ...words,
        "--json",
        "--lookupd",
        `https://127.0.0.1:${daemon.httpPort}`,
        "--tlsca",
        key("ca.pem"),
    ]);
    assert.equal(status, 0, stderr);
    return JSON.parse(stdout);
}

const waitForNodes = (daemon, count) => until(async () => (await ask(daemon, "nodes")).nodes.length === count);

describe("a lookup daemon with TLS", () => {
    before(() => makeKeys(folder));

    it(
        "relays from HTTPS to a node without TLS",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon({
                lines: `tls { cert_file: "${key("server.pem")}", key_file: "${key("server.key")}" }`,
            });
            const curl = (page, ...more) =>
                run("curl", [
                    "-sf",
                    "--cacert",
                    key("ca.pem"),
                    "-u",
                    OPERATOR,
                    ...more,
                    `https://127.0.0.1:${daemon.httpPort}/${page}`,
                ]);
            await cluster.node();
            await until(async () => (await curl("connect")).status === 0);
            assert.match((await curl("relay", "-d", "CONNECT {}\r\nPING\r\nEND\r\n")).stdout, /"PONG"/);
        }),
    );

    it(
        "publishes for end users at a node with TLS",
        withCluster(async (cluster) => {
            const config = tlsBlock("server", ", timeout: 45"); // a daemon may first have to load the system's CAs
            const publish = async (daemon, url, ca) => {
                await cluster.node({ config, daemons: [daemon] });
                await until(async () => (await run("curl", ["-sf", ...ca, `${url}/connect`])).status === 0);
                return (
                    await run("curl", [
                        "-s",
                        ...ca,
                        "-u",
                        OPERATOR,
                        "-d",
                        "CONNECT {}\r\nPUB tea 0\r\n\r\nPING\r\nEND\r\n",
                        `${url}/relay`,
                    ])
                ).stdout;
            };
            const daemon = await cluster.daemon({ lines: tlsBlock("server") });
            assert.match(
                await publish(daemon, `https://127.0.0.1:${daemon.httpPort}`, ["--cacert", key("ca.pem")]),
                /"PONG"/,
            );
            // Without ca_file the daemon trusts only the authorities of the system.
            const other = await cluster.daemon();
            assert.match(await publish(other, other.url, []), /"closed":.*certificate/);
        }),
    );

    // The node advertises the address of somebody who claims that it needs no TLS.
    for (const [source, options, scheme, isKnown] of [
        ["relay_requires_tls is set", { lines: "relay_requires_tls: true" }, "http", ""],
        ["it has a CA for nodes", { lines: tlsBlock("server") }, "https", ""],
        ["the node has reported TLS", {}, "http", "certificate"],
    ]) {
        it(
            `sends no password without TLS if ${source}`,
            withCluster(async (cluster, t) => {
                let overheard = "";
                const impostor = net.createServer((socket) => {
                    socket.on("error", () => {}).write('INFO {"tls_required":false}\r\n');
                    socket.on("data", (data) => {
                        overheard += data;
                        socket.end("PONG\r\n");
                    });
                });
                await new Promise((resolve) => impostor.listen(0, "127.0.0.1", resolve));
                t.after(() => impostor.close());
                const daemon = await cluster.daemon(options);
                const curl = (page, ...more) =>
                    run("curl", [
                        "-sS",
                        "--cacert",
                        key("ca.pem"),
                        "-u",
                        OPERATOR,
                        ...more,
                        `${scheme}://127.0.0.1:${daemon.httpPort}/${page}`,
                    ]);
                // An expired certificate shows up among the problems as soon as the daemon has the node's report.
                await cluster.node({
                    args: [
                        "--tlscert",
                        key("expired.pem"),
                        "--tlskey",
                        key("server.key"),
                        "--client_advertise",
                        `127.0.0.1:${impostor.address().port}`,
                    ],
                });
                await until(async () => (await curl("connect", "-f")).status === 0);
                await until(async () => (await curl("problems")).stdout.includes(isKnown));

                for (const request of ["relay", "relay?listen=tea"]) {
                    const { stdout } = await curl(request, "-d", 'CONNECT {"auth_token":"secret"}\r\n');
                    assert.equal(overheard, "");
                    assert.match(stdout, /offers no TLS/);
                }
            }),
        );
    }

    it(
        "accepts only servers with a certificate of the cluster's authority",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon({
                lines: `debug: true\ncluster { ${tlsBlock("server")} }\n${tlsBlock("server")}`,
            });
            const config = key("node.conf");
            fs.writeFileSync(config, `cluster { ${tlsBlock("server")} }`);
            await cluster.node({ name: "node", args: ["-c", config] });
            await cluster.natsServer({ name: "server", lines: `cluster { ${tlsBlock("server")} }` });
            const otherAuthority = `tls { cert_file: "${key("stranger.pem")}", key_file: "${key("stranger.key")}", ca_file: "${key("ca.pem")}" }`;
            await cluster.natsServer({ name: "other-authority", lines: `cluster { ${otherAuthority} }` });
            await cluster.natsServer({ name: "plain" });
            for (const reason of [/handshake_failed .*not correctly signed/, /handshake_failed .*does not use TLS/])
                await until(() => reason.test(daemon.log));
            await waitForNodes(daemon, 2);
            const { nodes } = await ask(daemon, "nodes");
            assert.deepEqual(nodes.map(({ name }) => name).sort(), ["node", "server"]);
        }),
    );

    it(
        "presents a new certificate after a reload, and keeps the old one if the new one is not usable",
        withCluster(async (cluster) => {
            for (const kind of ["pem", "key"]) fs.copyFileSync(key(`server.${kind}`), key(`own.${kind}`));
            const daemon = await cluster.daemon({ lines: tlsBlock("own") });
            const shown = () =>
                new Promise((resolve, reject) => {
                    const socket = tls.connect(
                        { port: daemon.httpPort, host: "127.0.0.1", rejectUnauthorized: false },
                        () => {
                            resolve(socket.getPeerCertificate().fingerprint256);
                            socket.destroy();
                        },
                    );
                    socket.once("error", reject);
                });
            const first = await shown();

            fs.copyFileSync(key("rsa.pem"), key("own.pem"));
            daemon.signal("SIGHUP");
            await until(() => daemon.log.includes("reload.failed"));
            assert.equal(await shown(), first);

            fs.copyFileSync(key("rsa.key"), key("own.key"));
            await until(async () => (await shown()) !== first);
        }),
    );
});
