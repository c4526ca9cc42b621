"use strict";
// Files as editors save them give the same result as clean ones, or an error that names the cause.
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, test } = require("node:test");
const { endAll, file, newFolder, programs, writeFile } = require("../../support/harness");
const { Broker, Program, run } = require("../../support/harness/cli.js");

const SECRET = "0123456789abcdef0123456789abcdef";
const fromWindows = (text) => `\ufeff${text.replaceAll("\n", "\r\n")}`;
const utf16 = (text) => Buffer.from(`\ufeff${text}`, "utf16le");
const issuerWith = (secrets) =>
    `tokens: [{ secret_file: "${writeFile("secret", secrets)}", permissions { publish: a } }]`;

/** What `natter-node -t` says about a configuration. */
async function check(config, env) {
    const args = ["-t", "-c", writeFile("checked.conf", config)];
    const { stdout, stderr } = await new Program(programs.node, args, { env }).ends();
    return stdout + stderr;
}

let open;
before(async () => (open = await Broker.start()));
after(() => open.stop().finally(endAll));

test("a byte order mark, blanks and CR are not part of a secret or a token", async (t) => {
    const config = `authorization { timeout: 45, ${issuerWith(fromWindows(` ${SECRET}\t\n\n`))} }`;
    const broker = await Broker.start(undefined, ["-c", writeFile("tokens.conf", fromWindows(config))]);
    t.after(() => broker.stop());
    for (const secret of [SECRET, fromWindows(`\n${SECRET} \n`)]) {
        const token = (await run(["token", "make", "ann", "--secret-file", writeFile("own", secret)])).stdout;
        const published = await broker.run(["pub", "a", "x", "--token-file", writeFile("token", fromWindows(token))]);
        assert.equal(published.status, 0, published.stderr);
        assert.equal((await run(["token", "show"], { input: fromWindows(token) })).status, 0);
    }
});

test("a comment is never a secret", async () => {
    for (const text of [`# ${SECRET}\n${SECRET}`, `#${SECRET}`, `${SECRET} # old`, `// ${SECRET}`]) {
        assert.match(await check(`authorization { ${issuerWith(text)} }`), /a line has a comment/);
        assert.match((await run(["token", "make", "a", "--secret-file", file("secret")])).stderr, /has a comment/);
    }
});

test("a note is never a signing key", async () => {
    for (const note of ["; signing keys, one per line, newest first", "Rotated on Friday by the platform team"])
        assert.match(await check(`authorization { ${issuerWith(`${note}\n${SECRET}`)} }`), /comment|may be notes/);
});

test("a placeholder is never a secret", async () => {
    const variable = "NATTER_TOKEN_SIGNING_SECRET_PRODUCTION";
    for (const value of [`"$${variable}"`, `"$(${variable})"`, '"<no value>"', "false", '"null"']) {
        for (const config of [
            `authorization { token: ${value} }`,
            `accounts { A { users: [ { user: a, password: ${value} } ] } }`,
            `cluster { port: 6222, authorization { user: a, password: ${value} } }`,
        ])
            assert.match(await check(config), /placeholder/, config);
        const args = ["-t", "-c", writeFile("daemon.conf", `http { users: [ { user: a, password: ${value} } ] }`)];
        assert.match((await new Program(programs.daemon, args).ends()).stderr, /placeholder/);
    }
    const missing = writeFile("password", "null\n"); // what `jq -r` prints for a missing key
    assert.match(
        await check(`cluster { port: 6222, authorization { user: a, password_file: "${missing}" } }`),
        /placeholder/,
    );
    assert.match(await check("authorization { token: #later\n}"), /before the comment/);
    assert.match(await check(`authorization { ${issuerWith(`\${${variable}}`)} }`), /placeholder/);
    assert.match(await check('authorization { token: "$ecret(1)" }'), /is valid/);
});

test("a context whose server has another key is refused", async () => {
    const folder = newFolder();
    fs.mkdirSync(path.join(folder, "nats/context"), { recursive: true });
    fs.writeFileSync(path.join(folder, "nats/context/a.json"), '{"server": "127.0.0.1:1"}');
    const { stderr } = await run(["--context", "a", "rtt"], { env: { XDG_CONFIG_HOME: folder } });
    assert.match(stderr, /write "url" instead of "server"/);
});

test("a comment in a service file also ends at a lone CR", async () => {
    const folder = newFolder();
    fs.writeFileSync(path.join(folder, "web.hcl"), '# ours\rservice {\rname = "web"\rport = 80\r}\r');
    const { stdout, stderr } = await run(["register", "--config-dir", folder, "--validate"]);
    assert.match(stdout + stderr, /1 service/);
});

test("UTF-16 is named as the cause for each kind of file", async () => {
    const wide = writeFile("wide", utf16(SECRET));
    const configs = [
        utf16("port: 4222"),
        "include wide",
        `authorization { ${issuerWith(utf16(SECRET))} }`,
        `cluster { port: 6222, authorization { user: a, password_file: "${wide}" } }`,
        `tls { cert_file: "${wide}", key_file: "${wide}" }`,
        `leafnodes { remotes: [{ url: "nats://127.0.0.1:1", credentials: "${wide}" }] }`,
        `operator: "${wide}"`,
    ];
    for (const config of configs) assert.match(await check(config), /not UTF-8 text/);
    for (const option of ["--token-file", "--creds", "--nkey", "--tlsca"])
        assert.match((await open.run(["pub", "a", "x", option, wide])).stderr, /not UTF-8 text/, option);
    assert.match((await open.run(["pub", "a", "--lines"], { input: utf16("a\n") })).stderr, /not UTF-8 text/);
    assert.match((await run(["token", "show"], { input: utf16("a.b.c\n") })).stderr, /not UTF-8 text/);
});

test("a damaged PEM file is called so", async () => {
    const block = `tls { cert_file: "${file("server.pem")}", key_file: "${file("server.key")}" }`;
    const request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=a".split(" ");
    execFileSync("openssl", [...request, "-out", file("server.pem"), "-keyout", file("server.key")], { stdio: "pipe" });
    for (const name of ["server.pem", "server.key"]) {
        const whole = fs.readFileSync(file(name), "utf8");
        const withText = (text) => check(block.replace(file(name), writeFile("changed", text)));
        assert.match(await withText(fromWindows(whole)), /is valid/);
        assert.match(await withText(whole.slice(0, 150)), /changed is damaged/);
        assert.match(await withText(whole.replace(/\n[^-].*\n/, "\n")), /changed is damaged/);
    }
});

test("a path may begin with ~/", async () => {
    const home = newFolder();
    assert.equal((await run(["nkey", "gen", "user", "--output", path.join(home, "seed")])).status, 0);
    const config = `leafnodes { remotes: [{ url: "nats://127.0.0.1:1", nkey: "~/seed" }] }`;
    assert.match(await check(config, { HOME: home }), /is valid/);
});

test("a missing --token-file is called so", async () => {
    assert.match((await open.run(["pub", "a", "x", "--token-file", file("none")])).stderr, /none: No such file/);
});

test("a context may have a byte order mark, and keys in any case", async () => {
    const config = newFolder();
    const rttWith = (context) => {
        fs.writeFileSync(path.join(config, "nats/context/shop.json"), fromWindows(JSON.stringify(context)));
        return run(["rtt"], { env: { XDG_CONFIG_HOME: config } });
    };
    fs.mkdirSync(path.join(config, "nats/context"), { recursive: true });
    fs.writeFileSync(path.join(config, "nats/context.txt"), fromWindows("shop\n"));
    assert.match((await rttWith({ URL: open.url })).stdout, new RegExp(`:${open.port} `));
    assert.match((await rttWith({ url: [open.url] })).stderr, /"url" must be a string/);
});

test("pub --lines drops CR LF and a byte order mark", async () => {
    const sub = await open.listen(["sub", "lines", "--raw", "--count", "3"]);
    const { stderr } = await open.run(["pub", "lines", "--lines"], { input: fromWindows("one\nt\rwo\nend") });
    assert.match(stderr, /3 messages, 10 bytes/);
    assert.equal((await sub.ends()).stdout, "one\nt\rwo\nend\n");
});

test("an empty service file is skipped with a warning, and a huge one is refused", async () => {
    const folder = newFolder();
    const validate = () => run(["register", "--config-dir", folder, "--validate"]);
    fs.writeFileSync(path.join(folder, "a.json"), fromWindows('{"service": {"name": "a", "port": 80}}\n'));
    fs.writeFileSync(path.join(folder, "b.hcl"), fromWindows('service {\n name = "b"\n port = 81\n}\n'));
    fs.writeFileSync(path.join(folder, "c.json"), "\r\n");
    assert.match((await validate()).stderr, /c\.json: warning: .* empty[^]*has 2 services/);
    fs.writeFileSync(path.join(folder, "c.json"), `{"services": [${"{},".repeat(400_000)}{}]}`);
    assert.match((await validate()).stderr, /c\.json: it is too large; the limit is 1 MiB/);
    for (const name of "cdefg") fs.writeFileSync(path.join(folder, `${name}.json`), "{}".padEnd(1_000_000));
    assert.match((await validate()).stderr, /g\.json: together, the files are too large; the limit is 4 MiB/);
});

test("only the first errors of a configuration are shown", async () => {
    const said = await check(Array.from({ length: 200 }, (_, i) => `key${i}: 1\n`).join(""));
    assert.match(said, /"key99".*\n.*there are more errors.*\n$/);
});

test("a line of input that does not end is refused", async () => {
    for (const command of [["token", "show"], ["passwd"]]) {
        const { stderr } = await run(command, { input: "x".repeat(20_000), keepInputOpen: true });
        assert.match(stderr, /too long; the limit is/);
    }
});
