"use strict";
// If the command line asks for TLS, nothing is sent unencrypted: no password, not a single byte.
const assert = require("node:assert/strict");
const { execFileSync, spawnSync } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const https = require("node:https");
const net = require("node:net");
const path = require("node:path");
const { after, before, test } = require("node:test");
const tls = require("node:tls");
const { endAll, makeKeys, newFolder, programs, until } = require("../../support/harness");
const { Broker, Program, run, start, startLookupd } = require("../../support/harness/cli.js");

const folder = newFolder();
const key = (name) => path.join(folder, name);
const ca = ["--tlsca", key("ca.pem")];
const certificate = ["--tlscert", key("client.pem"), "--tlskey", key("client.key")];

before(() => makeKeys(folder));
after(() => {
    endAll();
});

const info = (more) =>
    `INFO ${JSON.stringify({ server_id: "F", version: "2.10.0", proto: 1, headers: true, max_payload: 1048576, ...more })} \r\n`;

async function listen(serve) {
    const sockets = new Set();
    const server = net.createServer((socket) => {
        sockets.add(socket);
        socket.on("error", () => {});
        serve(socket);
    });
    server.listen(0, "127.0.0.1");
    await once(server, "listening");
    return {
        address: `127.0.0.1:${server.address().port}`,
        close() {
            sockets.forEach((socket) => socket.destroy());
            server.close();
        },
    };
}

/** A server without TLS that records every byte it receives. `left` resolves when its first client has
 * disconnected. */
async function plainServer() {
    const received = [];
    let leave;
    const left = new Promise((resolve) => (leave = resolve));
    const server = await listen((socket) => {
        socket.on("data", (data) => {
            received.push(data);
            if (data.includes("PING")) socket.write("PONG\r\n");
        });
        socket.on("close", leave);
        socket.write(info());
    });
    return { ...server, left, received: () => Buffer.concat(received).toString("latin1") };
}

/** A server that requires TLS and names <next> in its INFO. It closes the connection once the client has
 * subscribed. */
function stoppingTlsServer(next) {
    const secureContext = tls.createSecureContext({
        cert: fs.readFileSync(key("server.pem")),
        key: fs.readFileSync(key("server.key")),
    });
    let isGone = false;
    let text = "";
    return listen((socket) => {
        if (isGone) return socket.destroy();
        socket.write(info({ tls_required: true, connect_urls: [next] }));
        const secure = new tls.TLSSocket(socket, { isServer: true, secureContext });
        secure.on("error", () => {});
        secure.on("data", (data) => {
            text += data;
            if (text.includes('"verbose":true') && /^(CONNECT|PUB) /m.test(data)) secure.write("+OK\r\n");
            if (data.includes("PING")) secure.write("PONG\r\n");
            if (!/SUB[^]*PING/.test(text)) return;
            isGone = true;
            secure.end();
        });
    });
}

const ways = {
    "a tls:// URL": (address) => ["-s", `tls://me:SECRET@${address}`],
    "an upper-case TLS:// URL": (address) => ["-s", `TLS://me:SECRET@${address}`],
    "one tls:// URL of several": (address) => ["-s", `nats://me:SECRET@${address},tls://${address}`],
    "--tlsca": (address) => ["-s", `nats://me:SECRET@${address}`, ...ca],
    "--tlscert": (address) => ["-s", `me:SECRET@${address}`, ...certificate],
};

for (const [name, args] of Object.entries(ways)) {
    test(`with ${name} nothing is sent to a server without TLS`, async () => {
        const server = await plainServer();
        const refused = await run(["pub", "a", "x", ...args(server.address)]);
        server.close();
        assert.equal(server.received(), "");
        assert.match(refused.stderr, /the server does not require TLS/);
        assert.doesNotMatch(refused.stderr, /SECRET/);
        assert.equal(refused.status, 3);
    });
}

test("no command sends anything for a tls:// URL in NATS_URL", async () => {
    const server = await plainServer();
    const env = { NATS_URL: `tls://me:SECRET@${server.address}` };
    for (const args of [
        ["pub", "a", "x"],
        ["sub", "a", "-n", "1"],
        ["req", "a", "x"],
        ["reply", "a", "x", "-n", "1"],
        ["rtt"],
        ["bench", "pub", "a", "-n", "1"],
        ["server", "list"],
    ])
        assert.equal((await run(args, { env })).status, 3, args.join(" "));
    server.close();
    assert.equal(server.received(), "");
});

test("NATS_CA, and NATS_CERT with NATS_KEY, require TLS like the options", async () => {
    const server = await plainServer();
    const certificate = { NATS_CERT: key("client.pem"), NATS_KEY: key("client.key") };
    for (const env of [{ NATS_CA: key("ca.pem") }, certificate]) {
        const refused = await run(["pub", "a", "x", "-s", server.address], { env });
        assert.match(refused.stderr, /the server does not require TLS/);
        assert.equal(refused.status, 3);
    }
    const half = await run(["pub", "a", "x", "-s", server.address], { env: { ...certificate, NATS_KEY: "" } });
    server.close();
    assert.match(half.stderr, /set both NATS_CERT and NATS_KEY, or neither/);
    assert.equal(server.received(), "");
});

test("other URL schemes are rejected", async () => {
    const server = await plainServer();
    for (const scheme of ["wss", "ws", "https", "natss"]) {
        const refused = await run(["pub", "a", "x", "-s", `${scheme}://me:SECRET@${server.address}`]);
        assert.equal(refused.status, 2);
        assert.equal(refused.stderr, `natter: --server supports nats:// and tls:// URLs, not ${scheme}://\n`);
    }
    server.close();
    assert.equal(server.received(), "");
});

for (const scheme of ["tls", "nats"]) {
    test(`a client connected by TLS (${scheme}://) does not reconnect without it`, async () => {
        const plain = await plainServer();
        const first = await stoppingTlsServer(plain.address);
        const sub = start(
            ["sub", "a", "-s", `${scheme}://me:SECRET@${first.address}`, ...(scheme === "tls" ? ca : [])],
            { env: { SSL_CERT_FILE: key("ca.pem") } },
        );
        await Promise.race([plain.left, sub.closed]);
        assert.equal(plain.received(), "");
        assert.equal(sub.status, undefined, sub.stderr);
        await sub.signalled("SIGINT");
        first.close();
        plain.close();
    });
}

test("with a TLS option nothing is sent to a lookup daemon at http://", async () => {
    const server = await plainServer();
    for (const [options, url] of [
        [ca, server.address],
        [certificate, `http://me:SECRET@${server.address}`],
        [ca, `https://localhost,${server.address}`],
    ]) {
        for (const command of [["nodes"], ["events"], ["drain", "n1"]]) {
            const refused = await run([...command, "-l", url, ...options]);
            assert.equal(refused.status, 2);
            assert.match(
                refused.stderr,
                /--tlsca and --tlscert need https:\/\/ URLs, but the lookup daemon is at http:\/\/127/,
            );
        }
    }
    server.close();
    assert.equal(server.received(), "");
});

/** A server that shows a certificate of make_keys, and notes whether it has received anything over TLS. */
async function serverWith(name, hasInfo) {
    const shown = { cert: fs.readFileSync(key(`chains/${name}.pem`)), key: fs.readFileSync(key("chains/leaf.key")) };
    let hasHeard = false;
    const server = await listen((socket) => {
        if (hasInfo) socket.write(info({ tls_required: true }));
        const secure = new tls.TLSSocket(socket, { isServer: true, ...shown });
        secure.on("error", () => {});
        secure.once("data", () => {
            hasHeard = true;
            secure.destroy();
        });
    });
    return { ...server, hasHeard: () => hasHeard };
}

const diallers = {
    "NATS servers": [true, (address) => ["pub", "a", "x", "-s", `tls://${address}`]],
    bench: [true, (address) => ["bench", "pub", "a", "-n", "1", "-s", `tls://${address}`]],
    "lookup daemons": [false, (address) => ["nodes", "--lookupd", `https://${address}`]],
    "monitoring ports": [false, (address) => ["server", "list", "--http", `https://${address}`]],
};

for (const [kind, [hasInfo, args]] of Object.entries(diallers)) {
    test(`${kind}: nothing is sent to a server whose certificate only seems to name it`, async () => {
        const cases = [
            ["good-critical-constraints", "localhost"],
            ["good-sub-ca", "127.0.0.1"],
            ["bad-constraints", "localhost"],
            ["bad-ca-purpose", "localhost"],
            ["name-subject", "localhost"],
            ["name-uri", "localhost"],
            ["name-wildcard-address", "127.0.0.1"],
        ];
        for (const [name, host] of cases) {
            const server = await serverWith(name, hasInfo);
            const isGood = name.startsWith("good-");
            const command = [...args(server.address.replace("127.0.0.1", host)), "--tlsca", key("chains/roots.pem")];
            let result = await run(command);
            // On a busy machine, the command can give up before the handshake ends.
            for (let tries = 1; isGood && !server.hasHeard() && tries < 5; tries++) result = await run(command);
            server.close();
            assert.equal(server.hasHeard(), isGood, `${name}: ${result.stderr}`);
        }
    });

    test(`${kind}: --tlsca replaces the CAs of the system`, async () => {
        const server = await serverWith("good-sub-ca", hasInfo);
        const result = await run([...args(server.address), "--tlsca", key("client.pem")], {
            env: { SSL_CERT_FILE: key("chains/roots.pem") },
        });
        server.close();
        assert.equal(server.hasHeard(), false);
        assert.match(result.stderr, /certificate/);
    });
}

/** Answers as a lookup daemon and as a monitoring port. `paths` lists its requests. */
async function httpsServer(t, options = {}) {
    const paths = [];
    const read = (name) => fs.readFileSync(key(name));
    const shown = { cert: read("server.pem"), key: read("server.key"), ca: read("ca.pem"), ...options };
    const server = https.createServer(shown, (request, response) => {
        paths.push(request.url);
        response.end("{}");
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    t.after(() => server.close());
    return { url: `https://127.0.0.1:${server.address().port}`, paths };
}

/** Returns the ways to give the CLI its <files>, each as arguments and variables. */
function tlsSources(files) {
    const home = newFolder();
    const each = (name) => Object.entries(files).map(([kind, file]) => [name(kind), file]);
    fs.mkdirSync(path.join(home, "nats/context"), { recursive: true });
    fs.writeFileSync(path.join(home, "nats/context/c.json"), JSON.stringify(files));
    return {
        options: [each((kind) => `--tls${kind}`).flat(), {}],
        variables: [[], Object.fromEntries(each((kind) => `NATS_${kind.toUpperCase()}`))],
        context: [["--context", "c"], { XDG_CONFIG_HOME: home }],
    };
}

const httpCommands = {
    nodes: (url) => ["nodes", "--lookupd", url],
    pub: (url) => ["pub", "a", "x", "--lookupd", url],
    "server list": (url) => ["server", "list", "--http", url],
};

const UNSHARE = ["--mount", "--map-root-user"];
const cannotMount =
    spawnSync("unshare", [...UNSHARE, "mount", "--bind", folder, "/etc/ssl/certs"]).status !== 0 &&
    "this machine does not allow mount namespaces";

test("--tlsca replaces libcurl's own directory of CAs, and --check-ca does not", { skip: cannotMount }, async (t) => {
    const system = newFolder();
    fs.copyFileSync(key("ca.pem"), path.join(system, "ca-certificates.crt"));
    execFileSync("openssl", ["rehash", system]);
    const mount = 'mount --bind "$0" /etc/ssl/certs && exec "$@"';
    const onSystem = (...args) =>
        new Program("unshare", [...UNSHARE, "sh", "-c", mount, system, programs.natter, ...args], {
            env: { SSL_CERT_FILE: "/etc/ssl/certs/ca-certificates.crt" },
        });
    const { url, paths } = await httpsServer(t);

    await onSystem("nodes", "--lookupd", url, "--tlsca", key("chains/roots.pem")).ends();
    assert.deepEqual(paths, []);

    const check = ["--check-http", `${url}/health`, "--check-ca", key("chains/roots.pem")];
    const sidecar = onSystem("register", "web", "--server", "127.0.0.1:1", ...check);
    t.after(() => sidecar.child.kill("SIGKILL"));
    await until(() => paths.includes("/health"));
});

for (const [name, command] of Object.entries(httpCommands)) {
    test(`${name}: the CA and the certificate apply to https://, wherever they are given`, async (t) => {
        const files = { ca: key("ca.pem"), cert: key("client.pem"), key: key("client.key") };
        const failed = [];
        for (const [source, [args, env]] of Object.entries(tlsSources(files))) {
            const server = await httpsServer(t, { requestCert: true, rejectUnauthorized: true });
            await run([...command(server.url), ...args], { env });
            if (server.paths.length === 0) failed.push(source);
        }
        assert.deepEqual(failed, []);
    });

    test(`${name}: the CA of the nodes does not replace the system's CAs for https://`, async (t) => {
        for (const [source, [args, env]] of Object.entries(tlsSources({ ca: key("chains/roots.pem") }))) {
            if (source === "options" && name !== "pub") continue; // there, --tlsca is meant for this server
            for (const [system, isTrusted] of [
                ["ca.pem", true],
                ["client.pem", false],
            ]) {
                const server = await httpsServer(t);
                await run([...command(server.url), ...args], { env: { ...env, SSL_CERT_FILE: key(system) } });
                assert.equal(server.paths.length > 0, isTrusted, `${source}, ${system}`);
            }
        }
    });
}

test("the TLS files of variables and contexts do not prevent a request to a daemon at http://", async (t) => {
    const daemon = await startLookupd();
    t.after(() => daemon.stop());
    const { variables, context } = tlsSources({ ca: key("ca.pem"), cert: key("client.pem"), key: key("client.key") });
    for (const [args, env] of [variables, context]) {
        const result = await run(["nodes", "--lookupd", daemon.url, ...args], { env });
        assert.equal(result.status, 0, result.stderr);
    }
});

test("tls:// works with a server that only offers TLS", async (t) => {
    const files = `cert_file: "${key("server.pem")}", key_file: "${key("server.key")}"`;
    const config = path.join(folder, "offered.conf");
    fs.writeFileSync(config, `allow_non_tls: true, tls { ${files} }`);
    const broker = await Broker.start(undefined, ["-c", config]);
    t.after(() => broker.stop());
    const result = await run(["pub", "a", "x", "-s", `tls://127.0.0.1:${broker.port}`, ...ca]);
    assert.equal(result.status, 0, result.stderr);
});

test("--tlsca can name a certificate that is not a root", async () => {
    const server = await stoppingTlsServer("127.0.0.1:1");
    const result = await run(["pub", "a", "x", "-s", server.address, "--tlsca", key("server.pem")]);
    server.close();
    assert.equal(result.status, 0, result.stderr);
});

for (const count of [1, 2]) {
    test(`with the CAs of the system and ${count} named servers, a forged INFO does not reveal the password`, async () => {
        execFileSync(
            "openssl",
            [
                "req",
                "-x509",
                "-newkey",
                "ec",
                "-pkeyopt",
                "ec_paramgen_curve:P-256",
                "-nodes",
                "-subj",
                "/CN=attacker",
                "-keyout",
                key("attacker.key"),
                "-out",
                key("attacker.pem"),
                "-addext",
                "subjectAltName=IP:127.0.0.1",
            ],
            { stdio: "ignore" },
        );
        const shown = { cert: fs.readFileSync(key("attacker.pem")), key: fs.readFileSync(key("attacker.key")) };
        const servers = [];
        let heard = "";
        // Each server advertises the next one, so the given name must count at every step.
        for (let i = 0; i < 3; i++) {
            servers.push(
                await listen((socket) => {
                    socket.write(
                        info({
                            tls_required: true,
                            connect_urls: servers.slice(1, i + 2).map(({ address }) => address),
                        }),
                    );
                    const secure = new tls.TLSSocket(socket, { isServer: true, ...shown });
                    secure
                        .on("error", () => {})
                        .on("data", (data) => {
                            heard += data;
                            secure.destroy();
                        });
                }),
            );
        }
        const urls = ["tls://localhost:1", servers[0].address.replace("127.0.0.1", "tls://localhost")].slice(-count);
        const result = await run(["pub", "a", "x", "-s", urls.join(), "--user", "me"], {
            env: { SSL_CERT_FILE: key("attacker.pem"), NATS_PASSWORD: "SECRET" },
        });
        servers.forEach((server) => server.close());
        assert.equal(heard, "");
        assert.equal(result.status, 3, result.stderr);
    });
}
