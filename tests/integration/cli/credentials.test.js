"use strict";
// How commands log in: URLs, options, variables, NKeys and credentials files. Secrets are never shown.
const assert = require("node:assert/strict");
const crypto = require("node:crypto");
const fs = require("node:fs");
const path = require("node:path");
const { after, test } = require("node:test");
const { fakeLookupd } = require("./lookupd.js");
const { endAll, newFolder, until } = require("../../support/harness");
const { Broker, HANG_UP, fakeServer, run, start } = require("../../support/harness/cli.js");

const folder = newFolder();
after(() => {
    endAll();
});

// The key pair from the NATS documentation.
const seed = "SUACSSL3UAHUDXKFSNVUZRF5UHPMWZ6BFDTJ7M6USDXIEDNPPQYYYCU3VY";
const publicKey = "UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF4";

function write(name, text) {
    const file = path.join(folder, name);
    fs.writeFileSync(file, text);
    return file;
}

/** Returns the credentials that a command sends in CONNECT. <args> is called with the server's address. The server
 * uses <nonces> one after another. */
async function credentialsOf(args, env = {}, nonces = ["abc"]) {
    let connect;
    const server = await fakeServer(
        (line) => {
            if (line.startsWith("CONNECT ")) connect = JSON.parse(line.slice(8));
        },
        () => ({ nonce: nonces.shift() }),
    );
    const address = server.url.replace("nats://", "");
    const pub = await run(["pub", "a", "x", ...args(address)], {
        env: Object.fromEntries(Object.entries(env).map(([name, value]) => [name, value.replace("HOST", address)])),
    });
    server.close();
    assert.equal(pub.status, 0, pub.stderr);
    const { user, pass, auth_token, nkey, jwt, sig } = connect;
    return JSON.parse(JSON.stringify({ user, pass, auth_token, nkey, jwt, sig }));
}

function isSignedBy(sig, key, nonce = "abc") {
    const bits = [...key]
        .map((c) => "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567".indexOf(c).toString(2).padStart(5, "0"))
        .join("");
    const raw = Buffer.from(bits.match(/.{8}/g).map((byte) => parseInt(byte, 2)));
    const der = Buffer.concat([Buffer.from("302a300506032b6570032100", "hex"), raw.subarray(1, 33)]);
    return crypto.verify(
        null,
        nonce,
        crypto.createPublicKey({ key: der, format: "der", type: "spki" }),
        Buffer.from(sig, "base64url"),
    );
}

const special = 'a:b@c/d"\\ %é,';

test("user, password and token in a URL are percent-decoded", async () => {
    const user = encodeURIComponent(special);
    assert.deepEqual(await credentialsOf((host) => ["-s", `nats://${user}:${user}@${host}`]), {
        user: special,
        pass: special,
    });
    assert.deepEqual(await credentialsOf((host) => ["-s", `${user}@${host}`]), { auth_token: special });
    assert.deepEqual(await credentialsOf(() => [], { NATS_URL: `nats://a%40b:p%2Fw@HOST` }), {
        user: "a@b",
        pass: "p/w",
    });
});

test("a URL without credentials takes those of another one in the list", async () => {
    const urls = (host) => ["-s", `nats://ali:1@127.0.0.1:1,nats://${host}`];
    assert.deepEqual(await credentialsOf(urls), { user: "ali", pass: "1" });
});

test("user, password and token come from options or variables", async () => {
    const server =
        (...args) =>
        (host) => ["-s", host, ...args];
    const both = { NATS_USER: "eve", NATS_PASSWORD: special };
    assert.deepEqual(await credentialsOf(server("--user", special, "--password", special)), {
        user: special,
        pass: special,
    });
    assert.deepEqual(await credentialsOf(server("--token", special)), { auth_token: special });
    assert.deepEqual(await credentialsOf(server("--user", "token")), { auth_token: "token" });
    assert.deepEqual(await credentialsOf(server(), both), { user: "eve", pass: special });
    assert.deepEqual(await credentialsOf(server(), { NATS_TOKEN: special }), { auth_token: special });
    assert.deepEqual(await credentialsOf(server("--user", "ali"), both), { user: "ali", pass: special });
    assert.deepEqual(await credentialsOf(server("--token", "t"), both), { auth_token: "t" });
});

test("options override the URL, and the URL overrides variables", async () => {
    const url = (host) => ["-s", `nats://url:1@${host}`];
    const env = { NATS_USER: "variable", NATS_PASSWORD: "2" };
    assert.deepEqual(await credentialsOf(url, env), { user: "url", pass: "1" });
    assert.deepEqual(await credentialsOf((host) => [...url(host), "--user", "option", "--password", "3"], env), {
        user: "option",
        pass: "3",
    });
});

test("--nkey signs with the seed in a file", async () => {
    for (const text of [seed, `# a comment\r\n${seed}\r\n${publicKey}\r\n`]) {
        const file = write("user.nk", text);
        const { nkey, sig, ...rest } = await credentialsOf((host) => ["-s", host, "--nkey", file]);
        assert.equal(nkey, publicKey);
        assert.ok(isSignedBy(sig, publicKey));
        assert.deepEqual(rest, {});
    }
});

test("--creds sends the JWT of a credentials file and signs with its seed", async () => {
    const file = write(
        "user.creds",
        `-----BEGIN NATS USER JWT-----\neyJ0.eyJq.c2ln\n------END NATS USER JWT------\n\n` +
            `-----BEGIN USER NKEY SEED-----\n${seed}\n------END USER NKEY SEED------\n`,
    );
    for (const [args, env] of [
        [["--creds", file], {}],
        [[], { NATS_CREDS: file }],
    ]) {
        const { jwt, sig } = await credentialsOf((host) => ["-s", host, ...args], env);
        assert.equal(jwt, "eyJ0.eyJq.c2ln");
        assert.ok(isSignedBy(sig, publicKey));
    }
});

test("a sidecar reads --creds for each attempt to connect, and uses the first content while the file is invalid", async (t) => {
    const renew = (jwt) =>
        write("renewed.creds", `-----BEGIN NATS USER JWT-----\n${jwt}\n------END NATS USER JWT------\n${seed}\n`);
    const logins = [];
    const server = await fakeServer(
        (line) => {
            if (line.startsWith("CONNECT ")) logins.push(JSON.parse(line.slice(8)));
            if (!line.startsWith("SUB $SRV.PING.web.") || logins.length > 2) return undefined;
            renew(logins.length === 1 ? "second.b.c" : "");
            return HANG_UP;
        },
        { nonce: "abc" },
    );
    t.after(() => server.close());
    const sidecar = start(["register", "web", "-s", server.url, "--creds", renew("first.b.c")]);
    await until(() => logins.length === 3, "it has reconnected twice");
    await sidecar.signalled("SIGTERM");
    assert.deepEqual(
        logins.map(({ jwt }) => jwt),
        ["first.b.c", "second.b.c", "first.b.c"],
    );
    assert.ok(logins.every(({ sig }) => isSignedBy(sig, publicKey)));
});

test("--creds can have a password or a token beside it, for an auth callout", async () => {
    const file = write(
        "sentinel.creds",
        `-----BEGIN NATS USER JWT-----\na.b.c\n------END NATS USER JWT------\n${seed}\n`,
    );
    for (const [args, added] of [
        [["--user", "ali", "--password", "p"], { user: "ali", pass: "p" }],
        [["--token", "t"], { auth_token: "t" }],
    ]) {
        const { sig, ...rest } = await credentialsOf((host) => ["-s", host, "--creds", file, ...args]);
        assert.ok(isSignedBy(sig, publicKey));
        assert.deepEqual(rest, { jwt: "a.b.c", ...added });
    }
});

test("a signature that begins with a NUL is sent like any other", async () => {
    const creds = write("nul.creds", `-----BEGIN NATS USER JWT-----\na.b.c\n------END NATS USER JWT------\n${seed}\n`);
    for (const args of [
        ["--nkey", write("nul.nk", seed)],
        ["--creds", creds],
    ]) {
        const nonces = ["WBJGqb5hBSDNC0A"];
        const { sig } = await credentialsOf((host) => ["-s", host, ...args], {}, [...nonces]);
        assert.equal(Buffer.from(sig, "base64url")[0], 0);
        assert.ok(isSignedBy(sig, publicKey, nonces[0]));
    }
});

test("a failed login is explained", async () => {
    const config = write(
        "node.conf",
        `authorization { users: [ { user: ali, password: "p@ss" }, { nkey: ${publicKey} } ] }`,
    );
    const broker = await Broker.start(undefined, ["-c", config]);
    const attempts = [
        [["--user", "ali", "--password", "p@ss"], 0, /^natter: published/],
        [["--nkey", write("ali.nk", seed)], 0, /^natter: published/],
        [["--user", "ali", "--password", "SECRET"], 3, /: wrong user or password \(Authorization Violation\)/i],
        [
            ["--nkey", write("eve.nk", "SUAH7DO4NJPZPLEF4SDLR5G2ESTKJE3F4TVVB25AB62HQ2T54VAUNHXSJM")],
            3,
            /: the server does not accept this key/,
        ],
        [[], 3, /: the server requires a user and password/],
    ];
    for (const [args, status, says] of attempts) {
        const pub = await broker.run(["pub", "a", "x", ...args]);
        assert.match(pub.stderr, says);
        assert.doesNotMatch(pub.stderr, /SECRET/);
        assert.equal(pub.status, status);
    }
    await broker.stop();
});

test("ps does not show secrets", async () => {
    const server = await fakeServer(() => undefined);
    const d = await fakeLookupd(() => ({ services: [] }));
    const url = server.url.replace("://", "://me:SECRET@");
    const daemon = d.url.replace("://", "://me:SECRET@");
    const commands = [
        ["sub", "a", "-s", url],
        [`--server=${url}`, "sub", "a"],
        ["sub", "a", "-s", server.url, "--user", "me", "--password", "SECRET"],
        ["sub", "a", "-s", server.url, "--password=SECRET", "--user=me"],
        ["sub", "a", "-s", server.url, "--token", "SECRET"],
        ["sub", "a", "-s", server.url, "--user", "SECRET"],
        ["service", "list", "--watch", "-l", daemon],
    ];
    for (const args of commands) {
        const program = start(args);
        await program.says("stderr", /listening on|no services/);
        const line = fs.readFileSync(`/proc/${program.child.pid}/cmdline`, "latin1");
        assert.match(line, /sub|watch/);
        assert.doesNotMatch(line, /SECRET/);
        await program.signalled("SIGINT");
    }
    server.close();
    d.close();
});

const errors = [
    [["pub", "a", "x", "-s", "me:SECRET"], /cannot read the server's address/],
    [["nodes", "-l", "me:SECRET"], /cannot read the address of a lookup daemon/],
    [["nodes", "-l", "http://SECRET,word@host"], /--lookupd: .* write %2C for a comma in a password/],
    [["server", "list", "--http", "http://SECRET,word@host"], /--http: .* write %2C for a comma in a password/],
    [
        ["pub", "a", "x", "-s", "nats://me:SECRET%4@host"],
        /cannot read the server's URL: .* two hexadecimal digits follow '%'/,
    ],
    [["pub", "a", "x", "-s", "nats://me:SECRET%00@host"], /two hexadecimal digits follow '%'/],
    [
        ["nodes", "-l", "http://me:SECRET%zz@host"],
        /cannot read a URL of --lookupd: .* two hexadecimal digits follow '%'/,
    ],
    [["pub", "a", "x", "-s", "nats://me:SECRET,word@host"], /a comma in a password is written %2C/],
    [["pub", "a", "x", "-s", "nats://me:SECRET,word@host", "--user", "a"], /a comma in a password is written %2C/],
    [["rtt", "-s", "nats://SECRET,word@host"], /write %2C for a comma in a password/],
    [["pub", "a", "x", "-s", "me:SECRET://word@host"], /in a password '\/' is written %2F/],
    [["pub", "a", "x", "--pasword=SECRET"], /unknown option '--pasword' \(did you mean '--password'\?\); see/],
    [["pub", "a", "x", "--password", "SECRET"], /--password needs --user/],
    [["pub", "a", "x", "--user", "me", "--token", "SECRET"], /use only one of --user, --token and --nkey/],
    [["pub", "a", "x", "--creds", "a", "--nkey", "b"], /use only one of/],
    [["context", "add", "both", "--creds", "a", "--token", "SECRET"], /a context has one authentication method/],
    [["--nkey", "me.nk", "nodes"], /'nodes' does not support --nkey and --creds/],
    [["pub", "a", "x", "--nkey", path.join(folder, "none")], /--nkey: cannot read .*none: No such file/],
    [["pub", "a", "x", "--nkey", folder], /--nkey: cannot read .*: Is a directory/],
    [["pub", "a", "x", "--nkey", write("empty", "")], /--nkey: .*empty contains no user seed/],
    [
        ["pub", "a", "x", "--nkey", write("wrong", seed.replace("SUACS", "SUACT"))],
        /--nkey: .*wrong contains no user seed/,
    ],
    [["pub", "a", "x", "--creds", write("seed", seed)], /--creds: .*seed contains no user JWT/],
    [["pub", "a", "x", "--creds", "/dev/zero"], /--creds: cannot read .*: it is not UTF-8 text/], // it never ends
];

test("a token with a comma is not shown as an unknown host", async () => {
    const { status, stderr } = await run(["pub", "a", "x", "-s", "nats://SECRET,word@127.0.0.1:1"]);
    assert.equal(status, 3);
    assert.match(stderr, /no server answers at \(a comma in a password is written %2C\), 127\.0\.0\.1:1$/m);
});

test("errors about credentials do not show secrets", async () => {
    for (const [args, expected] of errors) {
        const refused = await run(args);
        assert.match(refused.stderr, expected);
        assert.doesNotMatch(refused.stderr, /SECRET|SUA/);
        assert.equal(refused.status, 2, args.join(" "));
    }
});

test("a listener keeps reconnecting while an overloaded server lets its logins time out", async (t) => {
    let logins = 0;
    const server = await fakeServer((line) =>
        line.startsWith("CONNECT ") && [2, 3, 4].includes(++logins) ? "-ERR 'Authentication Timeout'\r\n" : undefined,
    );
    t.after(() => server.close());
    const sub = start(["sub", "a", "-s", server.url]);
    await sub.says("stderr", /listening on/);
    server.hangUp();
    await sub.says("stderr", /reconnected to|cannot continue/);
    assert.match(sub.stderr, /reconnected to/);
    await sub.signalled("SIGTERM");
});

test("sub, reply and events fail when a reload cancels their subscription", async (t) => {
    const configure = (denied) =>
        write(
            "revoking.conf",
            `system_account: SYS
            accounts { SYS { users: [ { user: ali, password: p, permissions { subscribe { deny: ${denied} } } } ] } }`,
        );
    const node = await Broker.start(undefined, ["-c", configure("other")]);
    t.after(() => node.stop());
    const login = ["--user", "ali", "--password", "p"];
    const commands = [
        await node.listen(["sub", "news", ...login]),
        await node.listen(["reply", "news", "yes", ...login]),
        node.start(["events", ...login]),
    ];
    await commands[2].says("stderr", /watching/);
    configure('[ news, "$SYS.>" ]');
    node.server.child.kill("SIGHUP");
    for (const command of commands) {
        await command.ends();
        assert.equal(command.status, 1);
        assert.match(command.stderr, /the server refused: Permissions Violation for Subscription/);
    }
});

test("a server's refusal is forgotten once another server has accepted the login", async (t) => {
    const refusing = await fakeServer((line) => (line === "PING" ? "-ERR 'Authorization Violation'\r\n" : undefined));
    let subscriptionCount = 0;
    const accepting = await fakeServer((line) => void (subscriptionCount += line.startsWith("SUB ")));
    t.after(() => [refusing, accepting].forEach((server) => server.close()));
    const sub = start(["sub", "news", "-s", `${refusing.url},${accepting.url}`]);
    await sub.says("stderr", /listening on/);
    accepting.hangUp();
    await sub.says("stderr", /reconnected|cannot continue/);
    assert.match(sub.stderr, /reconnected/);
    await until(() => subscriptionCount === 2);
    await sub.signalled("SIGTERM");
    assert.equal(sub.status, 0);
});
