"use strict";
// natter context, and commands that use a context.
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const { after, test } = require("node:test");
const { fakeLookupd, node, page, refusal } = require("./lookupd.js");
const { endAll } = require("../../support/harness");
const { Broker, linesWithin, run, runOnTerminal } = require("../../support/harness/cli.js");

const folders = [];
after(endAll);
after(() => folders.forEach((folder) => fs.rmSync(folder, { recursive: true })));

/** A user without contexts. */
function newUser() {
    const home = fs.mkdtempSync(path.join(os.tmpdir(), "natter-context-"));
    folders.push(home);
    const env = { XDG_CONFIG_HOME: path.join(home, "config") };
    return {
        env,
        home,
        natter: (...args) => run(args, { env }),
        file: (name) => path.join(env.XDG_CONFIG_HOME, "nats", "context", `${name}.json`),
        read: (name) => JSON.parse(fs.readFileSync(path.join(env.XDG_CONFIG_HOME, "nats", "context", `${name}.json`))),
    };
}

test("commands use the selected context, and --context another one", async () => {
    const secured = await Broker.start(null, ["--user", "ali", "--pass", "p,w@1"]);
    const open = await Broker.start();
    const user = newUser();
    await user.natter(
        "context",
        "add",
        "secured",
        "-s",
        secured.url,
        "--user",
        "ali",
        "--password",
        "p,w@1",
        "--select",
    );
    await user.natter("context", "save", "open", "-s", open.url);
    assert.equal((await user.natter("pub", "a", "x")).status, 0);
    assert.equal((await user.natter("pub", "a", "x", "--context", "open")).status, 0);
    await secured.stop();
    const selected = await user.natter("pub", "a", "x");
    assert.equal(selected.status, 3);
    assert.match(selected.stderr, new RegExp(String(secured.port)));
    assert.equal((await user.natter("pub", "a", "x", "--context", "open")).status, 0);
    await open.stop();
});

test("saved passwords go only to the server of the context", async () => {
    const other = await Broker.start(null, ["--user", "ali", "--pass", "secret"]);
    const user = newUser();
    await user.natter(
        "context",
        "add",
        "shop",
        "-s",
        "127.0.0.1:1",
        "--user",
        "ali",
        "--password",
        "secret",
        "--select",
    );
    assert.match((await user.natter("pub", "a", "x", "-s", other.url)).stderr, /requires a user and password/);
    const byVariable = await run(["pub", "a", "x"], { env: { ...user.env, NATS_URL: other.url } });
    assert.match(byVariable.stderr, /requires a user and password/);
    const asked = await user.natter("pub", "a", "x", "-s", other.url, "--context", "shop");
    assert.equal(asked.status, 0, asked.stderr);
    await other.stop();
});

test("saved passwords of servers do not go to a lookup daemon", async () => {
    const d = await fakeLookupd(({ query }) => page("incidents", [{ node: "n1" }], query));
    const user = newUser();
    await user.natter(
        "context",
        "add",
        "shop",
        "-s",
        "127.0.0.1:1",
        "--user",
        "ali",
        "--password",
        "secret",
        "--select",
    );
    const events = await user.natter("events", "--lookupd", d.url);
    d.close();
    assert.match(events.stdout, / n1 /, events.stderr);
    assert.equal(d.requests[0].headers.authorization, undefined);
});

test("only the user can read the file, and nothing prints its secrets", async () => {
    const user = newUser();
    const secrets = [
        "-s",
        "nats://ali:hid,den@h1:4222,nats://bob:hid@den@h2",
        "--token",
        "hidden",
        "-l",
        "me:hidden@lookup",
    ];
    await user.natter("context", "add", "shop", ...secrets, "--select");
    assert.equal(fs.statSync(user.file("shop")).mode & 0o777, 0o600);
    assert.equal(fs.statSync(path.dirname(user.file("shop"))).mode & 0o777, 0o700);
    assert.equal(user.read("shop").token, "hidden");
    for (const args of [["list"], ["ls", "--json"], ["info"], ["show", "shop", "--json"]]) {
        const shown = await user.natter("context", ...args);
        assert.equal(shown.status, 0);
        assert.match(shown.stdout, /h1:4222, h2/);
        assert.doesNotMatch(shown.stdout + shown.stderr, /hid|\bden|ali|bob/);
    }
});

test("a user without a password is a token, so nothing prints it", async () => {
    const user = newUser();
    await user.natter("context", "add", "shop", "-s", "h1", "--user", "hidden", "--select");
    const list = await user.natter("context", "list", "--json");
    const info = await user.natter("context", "info");
    assert.match(info.stdout, /^saved secrets +user$/m);
    assert.doesNotMatch(list.stdout + info.stdout, /hidden/);
});

test("secrets in members of the nats command are hidden, too", async () => {
    const user = newUser();
    await user.natter("context", "add", "shop");
    fs.writeFileSync(user.file("shop"), '{"socks_proxy": "socks5://ali:hidden@proxy:1080", "user_jwt": "hidden"}');
    const { stdout } = await user.natter("context", "info", "shop", "--json");
    assert.deepEqual(JSON.parse(stdout), {
        socks_proxy: "proxy:1080",
        secrets: ["user_jwt", "socks_proxy"],
        name: "shop",
    });
});

test("info says which secrets are saved", async () => {
    const user = newUser();
    const infoAfter = async (...args) => {
        await user.natter("context", "add", "shop", ...args);
        return (await user.natter("context", "info", "shop")).stdout;
    };
    assert.match(await infoAfter(), /^saved secrets +-$/m);
    assert.match(await infoAfter("--user", "ali", "--password", "hidden"), /^saved secrets +password$/m);
    assert.match(await infoAfter("--token", "hidden", "-s", "ali:hidden@h1"), /^saved secrets +token, url$/m);
    assert.deepEqual(JSON.parse((await user.natter("context", "info", "shop", "--json")).stdout).secrets, [
        "token",
        "url",
    ]);
});

test("a missing file does not replace a saved one", async () => {
    const user = newUser();
    await user.natter("context", "add", "shop", "--tlsca", __filename);
    const { status, stderr } = await user.natter("context", "add", "shop", "--tlsca", "/missing");
    assert.match(stderr, /cannot read \/missing/);
    assert.notEqual(status, 0);
});

test("long addresses continue below on a terminal", async () => {
    const user = newUser();
    const urls = ["one", "two", "three"].map((name) => `nats://${name}.messages.europe.example:4222`);
    await user.natter("context", "add", "shop", "-s", urls.join(), "--select");
    const lines = linesWithin(80, await runOnTerminal(["context", "info"], user.env));
    for (const url of urls)
        assert.ok(
            lines.some((line) => line.includes(url)),
            url,
        );
});

test("files of the nats command work, and keep their other members", async () => {
    const broker = await Broker.start();
    const user = newUser();
    fs.mkdirSync(path.dirname(user.file("old")), { recursive: true });
    fs.writeFileSync(
        user.file("old"),
        JSON.stringify({ description: "from nats", url: broker.url, token: "", jetstream_domain: "hub" }),
    );
    fs.writeFileSync(path.join(user.env.XDG_CONFIG_HOME, "nats", "context.txt"), "old");
    assert.equal((await user.natter("pub", "a", "x")).status, 0);
    assert.match((await user.natter("context", "list")).stdout, /^\* +old +nats:\/\/127\.0\.0\.1:\d+ .* from nats$/m);
    await user.natter("context", "add", "old", "--description", "changed");
    assert.equal(user.read("old").jetstream_domain, "hub");
    assert.equal(user.read("old").url, broker.url);
    await broker.stop();
});

test("a context also names a lookup daemon", async () => {
    const user = newUser();
    await user.natter("context", "add", "shop", "--lookupd", "127.0.0.1:1", "--select");
    assert.match((await user.natter("nodes")).stderr, /no lookup daemon answers at http:\/\/127\.0\.0\.1:1/);
    assert.match((await user.natter("nodes", "-l", "127.0.0.1:2")).stderr, /127\.0\.0\.1:2:/);
    await user.natter("-s", "h1", "-l", "h2", "context", "add", "both");
    assert.deepEqual(user.read("both"), { url: "h1", lookupd: "h2" });
});

test("the name of a context may contain spaces", async () => {
    const user = newUser();
    await user.natter("context", "add", "my shop", "-s", "h1", "--select");
    assert.match((await user.natter("context", "info")).stdout, /^name +my shop$/m);
});

test("select, unselect and remove", async () => {
    const user = newUser();
    for (const name of ["one", "two"]) await user.natter("context", "add", name, "-s", `${name}.example`);
    assert.equal((await user.natter("context", "select", "two")).status, 0);
    assert.match((await user.natter("context", "info")).stdout, /^server +two\.example$/m);
    const unknown = await user.natter("ctx", "select", "tow");
    assert.equal(unknown.status, 6);
    assert.match(unknown.stderr, /no context is called 'tow' \(did you mean 'two'\?\)/);
    assert.equal((await user.natter("context", "rm", "two")).status, 1, "asks first");
    assert.equal((await user.natter("context", "rm", "two", "--force")).status, 0);
    assert.equal((await user.natter("context", "info")).status, 6, "the removed one is not selected");
    await user.natter("context", "select", "one");
    await user.natter("context", "unselect");
    assert.doesNotMatch((await user.natter("context", "list")).stdout, /\*/);
});

test("on a terminal, remove asks first and add asks for the password", async () => {
    const user = newUser();
    const added = await runOnTerminal(["context", "add", "shop", "--user", "ali"], user.env, 80, "hidden\n");
    assert.match(added.stdout, /Password .*: \r\n/);
    assert.doesNotMatch(added.stdout, /hidden/);
    assert.equal(user.read("shop").password, "hidden");
    await runOnTerminal(["context", "remove", "shop"], user.env, 80, "n\n");
    assert.ok(fs.existsSync(user.file("shop")));
    await runOnTerminal(["context", "remove", "shop"], user.env, 80, "y\n");
    assert.ok(!fs.existsSync(user.file("shop")));
});

test("invalid names and files are explained", async () => {
    const user = newUser();
    assert.match((await user.natter("context", "add", "../x")).stderr, /'\.\.\/x' cannot be the name of a context/);
    await user.natter("context", "add", "broken");
    fs.writeFileSync(user.file("broken"), "{");
    assert.match(
        (await user.natter("pub", "a", "x", "--context", "broken")).stderr,
        /cannot read .*broken\.json: line 1 is/,
    );
    fs.writeFileSync(user.file("broken"), '{"password": hidden}');
    assert.doesNotMatch((await user.natter("pub", "a", "x", "--context", "broken")).stderr, /hidden/);
    fs.writeFileSync(user.file("broken"), '{"nsc": "nsc://a/b/c"}');
    assert.match(
        (await user.natter("pub", "a", "x", "--context", "broken")).stderr,
        /uses "nsc", which natter does not support/,
    );
});

test("a link without a target is reported, and can be removed", async () => {
    const user = newUser();
    await user.natter("context", "add", "shop");
    fs.symlinkSync("missing", user.file("link"));
    assert.match((await user.natter("context", "info", "link")).stderr, /cannot read .*link.json: No such file/);
    assert.equal((await user.natter("context", "remove", "link", "--force")).status, 0);
    assert.equal((await user.natter("context", "list")).stderr, "");
});

test("files that are links are written through", async () => {
    const user = newUser();
    const selection = path.join(user.env.XDG_CONFIG_HOME, "nats", "context.txt");
    const shared = (name) => path.join(user.home, name);
    fs.mkdirSync(path.dirname(user.file("shop")), { recursive: true });
    fs.writeFileSync(shared("shop.json"), '{"url": "old"}');
    fs.symlinkSync("../../../shop.json", user.file("shop"));
    fs.symlinkSync(shared("selected"), selection); // its target does not exist yet
    await user.natter("context", "add", "shop", "-s", "new", "--select");
    assert.deepEqual(JSON.parse(fs.readFileSync(shared("shop.json"))), { url: "new" });
    assert.equal(fs.statSync(shared("shop.json")).mode & 0o777, 0o600);
    assert.equal(fs.readFileSync(shared("selected"), "utf8"), "shop");
    await user.natter("context", "unselect");
    assert.equal(fs.readFileSync(shared("selected"), "utf8"), "");
    for (const link of [user.file("shop"), selection]) assert.ok(fs.lstatSync(link).isSymbolicLink(), link);
});

// The pipe stands for a device such as /dev/null, which only root can make.
test("files that are not regular are neither replaced nor removed", async () => {
    const user = newUser();
    const selection = path.join(user.env.XDG_CONFIG_HOME, "nats", "context.txt");
    const pipe = path.join(user.home, "pipe");
    await user.natter("context", "add", "shop");
    execFileSync("mkfifo", [pipe, user.file("pipe")]);
    assert.match(
        (await user.natter("context", "remove", "pipe", "--force")).stderr,
        /pipe.json: it is not a regular file/,
    );
    fs.rmSync(selection, { force: true });
    fs.symlinkSync(pipe, selection);
    assert.match((await user.natter("context", "select", "shop")).stderr, /cannot write .*context.txt/);
    for (const file of [pipe, user.file("pipe")]) assert.ok(fs.lstatSync(file).isFIFO(), file);
});

test("service list, subjects and lookup use the account of the context", async () => {
    const user = newUser();
    const file = path.join(user.home, "node.conf");
    fs.writeFileSync(file, "accounts { SHOP { users: [{ user: ali, password: pw }] } }");
    const broker = await Broker.start(null, ["-c", file]);
    const d = await fakeLookupd(({ path }) => (path === "/events" ? refusal(400, "no events") : {}));
    const accountOf = async (...args) => {
        d.requests.length = 0;
        await user.natter(...args);
        assert.equal(d.requests[0].headers.authorization, undefined);
        return d.requests[0].query.account;
    };
    await user.natter(
        "context",
        "add",
        "shop",
        "-s",
        broker.url,
        "--user",
        "ali",
        "--password",
        "pw",
        "-l",
        d.url,
        "--select",
    );
    for (const args of [
        ["service", "list", "--health"],
        ["service", "list", "a", "-l", d.url],
        ["subjects"],
        ["lookup", "a"],
    ])
        assert.equal(await accountOf(...args), "SHOP", args.join(" "));
    assert.match(
        (await user.natter("service", "list", "--health")).stderr,
        /no services are running in account SHOP; --account/,
    );
    assert.equal(await accountOf("service", "list", "--account", "WEB"), "WEB");
    assert.equal(await accountOf("nodes"), undefined);

    await broker.stop();
    const alone = await user.natter("subjects");
    assert.equal(alone.status, 0);
    assert.match(alone.stderr, /using the account \$G, .*'natter context add shop --account NAME'/);
    await user.natter("context", "add", "shop", "--account", "SAVED");
    assert.equal(await accountOf("subjects"), "SAVED");
    d.close();
});
