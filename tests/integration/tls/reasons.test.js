"use strict";
// Errors about certificates and handshakes name their real cause.

const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const path = require("node:path");
const { test } = require("node:test");
const tls = require("node:tls");
const { newFolder, programs, run, withCluster, writeFile } = require("../../support/harness");

const folder = newFolder();

// Makes a self-signed certificate. With the subject "/", it is like those of cert-manager's SelfSigned issuer.
function selfSigned(name, subject) {
    const [cert, key] = ["pem", "key"].map((ending) => path.join(folder, `${name}.${ending}`));
    const request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -addext".split(" ");
    const names = "subjectAltName=critical,DNS:localhost";
    execFileSync("openssl", [...request, names, "-subj", subject, "-out", cert, "-keyout", key], { stdio: "pipe" });
    return { cert, key, files: `cert_file: "${cert}", key_file: "${key}"` };
}

const named = selfSigned("named", "/CN=a");
const nameless = selfSigned("nameless", "/");

async function check(config) {
    const { stdout, stderr } = await run(programs.node, ["-t", "-c", writeFile("reasons.conf", config)]);
    return stdout + stderr;
}

async function shakeHands(node, options) {
    const socket = tls.connect({ port: node.port, host: "127.0.0.1", rejectUnauthorized: false, ...options });
    await once(socket, "data").catch(() => {});
    socket.destroy();
}

test("a certificate file with an empty issuer is not called damaged", async () => {
    assert.match(await check(`tls { ${nameless.files} }`), /nameless\.pem has an empty issuer.*commonName/);
    const bundle = writeFile("bundle.pem", [named, nameless].map(({ cert }) => fs.readFileSync(cert)).join(""));
    assert.match(
        await check(`tls { ${named.files}, verify: true, ca_file: "${bundle}" }`),
        /certificate number 2 in the file \S+ has an empty issuer/,
    );
});

test(
    "the log names the empty issuer of a client's certificate",
    withCluster(async (cluster) => {
        const config = `tls { ${named.files}, verify: true, ca_file: "${named.cert}", first: true, timeout: 45 }`;
        const node = await cluster.node({ config });
        await shakeHands(node, { cert: fs.readFileSync(nameless.cert), key: fs.readFileSync(nameless.key) });
        await node.logs(/the peer's certificate has an empty issuer/);
    }),
);

test(
    "without TLS 1.3, the log tells a client that needs it from one with other cipher suites",
    withCluster(async (cluster, t) => {
        if (/is valid/.test(await check(`tls { ${named.files}, min_version: "1.3" }`)))
            return t.skip("this build has TLS 1.3");
        for (const [options, reason] of [
            [{ minVersion: "TLSv1.3" }, /offers only TLS 1\.3, but .* TLS 1\.2 at most; .* Debian 13"/],
            [{ ciphers: "TLS_AES_128_GCM_SHA256:AES128-SHA" }, /no ciphersuites in common/],
        ]) {
            const node = await cluster.node({ config: `tls { ${named.files}, first: true, timeout: 45 }` });
            await shakeHands(node, options);
            await node.logs(reason);
        }
    }),
);
