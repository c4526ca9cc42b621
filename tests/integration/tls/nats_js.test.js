"use strict";
// The JavaScript clients with TLS, with and without client certificates.

const { describe, it, before, after } = require("node:test");
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const { X509Certificate } = require("node:crypto");
const { once } = require("node:events");
const fs = require("node:fs");
const https = require("node:https");
const net = require("node:net");
const path = require("node:path");
const { Duplex } = require("node:stream");
const tls = require("node:tls");
const { freePort, makeKeys, newFolder, onFreePorts, programs, startServer, until } = require("../../support/harness");

const clients = {
    "@nats-io/transport-node": require("@nats-io/transport-node"),
    nats: require("nats"),
};
const folder = newFolder();
const key = (name) => path.join(folder, name);

before(() => makeKeys(folder));

describe("monitoring by HTTPS", () => {
    it("shows whether the new certificate was loaded", async () => {
        let port;
        for (const kind of ["pem", "key"]) fs.copyFileSync(key(`server.${kind}`), key(`own.${kind}`));
        const server = await onFreePorts(async () => {
            port = await freePort();
            return startServer({
                args: [
                    "--tlscert",
                    key("own.pem"),
                    "--tlskey",
                    key("own.key"),
                    "--tlsverify",
                    "--tlscacert",
                    key("ca.pem"),
                    "--https_port",
                    String(port),
                ],
            });
        });
        const metrics = () =>
            new Promise((resolve, reject) => {
                https
                    .get(
                        { port, host: "127.0.0.1", path: "/metrics", ca: fs.readFileSync(key("ca.pem")), agent: false },
                        (response) => {
                            let text = "";
                            response.on("data", (data) => {
                                text += data;
                            });
                            response.on("end", () => resolve(text));
                        },
                    )
                    .on("error", reject);
            });
        const waitForMetric = (line) => until(async () => (await metrics()).includes(`\n${line}\n`), line);

        await waitForMetric("natter_certificates_stale 0");
        fs.writeFileSync(key("own.pem"), "nothing");
        await waitForMetric("natter_certificates_stale 1");
        fs.copyFileSync(key("server.pem"), key("own.pem"));
        await waitForMetric("natter_certificates_stale 0");
        await waitForMetric("natter_certificates_refused_total 1");
        await server.stop();
    });
});

describe("several certificates on one port", () => {
    const entry = (certificate, keyFile) => `{ cert_file: "${key(certificate)}", key_file: "${key(keyFile)}" }`;
    const configure = (text) => {
        fs.writeFileSync(key("certs.conf"), `tls { ${text} }`);
        return ["-c", key("certs.conf")];
    };
    const fingerprintOf = (file) => new X509Certificate(fs.readFileSync(key(file))).fingerprint256;
    const shownBy = (server, options) =>
        new Promise((resolve, reject) => {
            const socket = net
                .connect(server.port, "127.0.0.1")
                .on("error", reject)
                .once("data", () => {
                    const secure = tls
                        .connect({ socket, rejectUnauthorized: false, ...options }, () => {
                            resolve(secure.getPeerCertificate().fingerprint256);
                            secure.destroy();
                        })
                        .on("error", reject);
                });
        });

    it("shows the one for the name that the client asks for, or else the first", async () => {
        fs.copyFileSync(key("localhost.pem"), key("renewed.pem"));
        const list = [
            entry("elsewhere.pem", "server.key"),
            entry("rsa.pem", "rsa.key"),
            entry("renewed.pem", "server.key"),
        ];
        const server = await startServer({ args: configure(`timeout: 45, certs: [${list}]`) });
        const only = (kind) => ({
            servername: "LocalHost",
            maxVersion: "TLSv1.2",
            ciphers: `ECDHE-${kind}-AES128-GCM-SHA256`,
        });

        assert.equal(await shownBy(server, {}), fingerprintOf("elsewhere.pem"));
        assert.equal(await shownBy(server, { servername: "unknown.example" }), fingerprintOf("elsewhere.pem"));
        assert.equal(await shownBy(server, { servername: "elsewhere" }), fingerprintOf("elsewhere.pem"));
        assert.equal(await shownBy(server, only("RSA")), fingerprintOf("rsa.pem"));
        assert.equal(await shownBy(server, only("ECDSA")), fingerprintOf("localhost.pem"));
        assert.ok(
            ["rsa.pem", "localhost.pem"]
                .map(fingerprintOf)
                .includes(await shownBy(server, { servername: "localhost" })),
        );
        fs.copyFileSync(key("server.pem"), key("renewed.pem"));
        await until(
            async () => (await shownBy(server, only("ECDSA"))) === fingerprintOf("server.pem"),
            "the renewed certificate",
        );
        await server.stop();
    });

    it("refuses a list that it cannot use", () => {
        const good = entry("server.pem", "server.key");
        for (const [text, error] of [
            ["certs: []", /expected a list/],
            [`certs: ${good}`, /expected a list/],
            [`certs: [${good}, "a.pem"]`, /expected a list/],
            [`certs: [{ cert_file: "${key("server.pem")}" }]`, /expected a list/],
            ["certs: [{ cert_file: a, key_file: b, verify: true }]", /expected a list/],
            [`certs: [${good}], cert_file: "${key("server.pem")}"`, /certs replaces cert_file/],
            [`certs: [${good}, ${entry("rsa.pem", "server.key")}]`, /does not match the certificate .*rsa.pem/],
            [`certs: [${good}, ${entry("expired.pem", "server.key")}]`, /expired at/],
        ]) {
            const result = spawnSync(programs.node, ["-t", ...configure(text)], { encoding: "utf8" });
            assert.equal(result.status, 1, text);
            assert.match(result.stderr, error);
        }
    });
});

for (const [name, client] of Object.entries(clients)) {
    describe(`${name} over TLS`, () => {
        let server;
        const clientCertificate = () => ({ certFile: key("client.pem"), keyFile: key("client.key") });
        const open = (tls) =>
            client.connect({
                servers: server.address,
                reconnect: false,
                tls: { caFile: key("ca.pem"), ...tls },
            });

        before(async () => {
            server = await startServer({
                args: [
                    "--tlsverify",
                    "--tlscert",
                    key("rsa.pem"),
                    "--tlskey",
                    key("rsa.key"),
                    "--tlscacert",
                    key("ca.pem"),
                ],
            });
        });
        after(() => server.stop());

        it("receives messages of any size", async () => {
            const nc = await open(clientCertificate());
            assert.equal(nc.info.tls_required, true);
            assert.equal(nc.info.tls_verify, true);
            const messages = nc.subscribe("sizes")[Symbol.asyncIterator]();
            for (const size of [0, 1, 16_384, 500_000, 1024 * 1024]) {
                nc.publish("sizes", new Uint8Array(size).fill(size % 251));
                const { value } = await messages.next();
                assert.equal(value.data.length, size);
                assert.ok(value.data.every((byte) => byte === size % 251));
            }
            await nc.close();
        });

        it("is refused without a certificate, and refuses a server with an unknown authority", async () => {
            await assert.rejects(open({}));
            await assert.rejects(open({ ...clientCertificate(), caFile: key("others/ca.pem") }));
        });
    });
}

describe("a certificate identifies the user", () => {
    const users = { mail: "ali@shop.example", host: "ali.shop.example", uri: "spiffe://shop/ali", client: "CN=client" };
    let server;

    before(async () => {
        const permitted = (name) => `{ user: "${users[name]}", permissions: { publish: "who.${name}" } }`;
        const conf = `tls { cert_file: "${key("server.pem")}", key_file: "${key("server.key")}"
            ca_file: "${key("ca.pem")}", verify_and_map: true }
            authorization { users: [ ${Object.keys(users).map(permitted).join(", ")} ] }`;
        fs.writeFileSync(key("map.conf"), conf);
        server = await startServer({ args: ["-c", key("map.conf")] });
    });
    after(() => server.stop());

    for (const [name, client] of Object.entries(clients)) {
        it(`with ${name}`, async () => {
            for (const certificate of Object.keys(users)) {
                const nc = await client.connect({
                    servers: server.address,
                    reconnect: false,
                    tls: { caFile: key("ca.pem"), certFile: key(`${certificate}.pem`), keyFile: key("client.key") },
                });
                const received = [];
                nc.subscribe("who.*", { callback: (_, message) => received.push(message.subject) });
                for (const subject of Object.keys(users)) nc.publish(`who.${subject}`);
                await nc.flush();
                assert.deepEqual(received, [`who.${certificate}`]);
                await nc.close();
            }
        });
    }
});

// nats.go would lose the error if close_notify followed it at once. Waiting would let the client publish in vain.
it("ends a TLS 1.2 connection right after its last error, without close_notify", async (t) => {
    const server = await startServer({
        killAfter: t,
        args: ["--tlscert", key("server.pem"), "--tlskey", key("server.key")],
    });
    const lastRecordType = async () => {
        const socket = net.connect(server.port, "127.0.0.1");
        await once(socket, "data");
        let received = Buffer.alloc(0);
        const tap = new Duplex({ read() {}, write: (data, encoding, done) => socket.write(data, done) });
        socket.on("data", (data) => {
            received = Buffer.concat([received, data]);
            tap.push(data);
        });
        const secure = tls.connect({ socket: tap, rejectUnauthorized: false, maxVersion: "TLSv1.2" });
        secure.write("NONSENSE\r\n");
        const [[error]] = await Promise.all([once(secure, "data"), once(socket, "end")]);
        secure.destroy();
        assert.match(String(error), /^-ERR/);
        while (received.length > 5 + received.readUInt16BE(3))
            received = received.subarray(5 + received.readUInt16BE(3));
        return received[0];
    };
    const APPLICATION_DATA = 23;
    await until(async () => (await lastRecordType()) === APPLICATION_DATA); // a node that has stalled may send it
});
