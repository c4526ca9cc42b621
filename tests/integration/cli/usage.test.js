"use strict";
// --help, --version, wrong arguments, and servers that cannot be reached.
const assert = require("node:assert/strict");
const net = require("node:net");
const { once } = require("node:events");
const { test } = require("node:test");
const { freePort } = require("../../support/harness");
const { HANG_UP, fakeServer, run, runOnTerminal } = require("../../support/harness/cli.js");

const commands = ["pub", "sub", "req", "reply"];
const lookupdCommands = {
    nodes: "[NODE]",
    lookup: "SUBJECT",
    subjects: "[PREFIX]",
    accounts: "[TEXT] [OPTIONS]",
    drain: "NODE",
    undrain: "NODE",
    tombstone: "NODE",
    dismiss: "NODE",
};

test("--help lists commands, variables and exit statuses", async () => {
    const help = await run(["--help"]);
    assert.equal(help.status, 0);
    assert.equal(help.stderr, "");
    const words = [...commands, ...Object.keys(lookupdCommands), "--server", "--lookupd", "--version"];
    for (const word of [...words, "NATS_URL", "NATTER_LOOKUPD", "Exit status"])
        assert.ok(help.stdout.includes(word), word);
});

test("--help groups the commands", async () => {
    const { stdout } = await run(["--help"]);
    assert.ok(
        stdout.split("\n").every((line) => line.length <= 80),
        "fits a terminal",
    );
    assert.match(stdout, /\nMessages .*\n  pub, .*[^]*\n  reply .*\n[^]*\n\nCluster .*\n  status .*\n  nodes /);
});

for (const command of commands) {
    test(`${command} --help shows usage, options, examples and exit statuses`, async () => {
        const help = await run([command, "--help"]);
        assert.equal(help.status, 0);
        for (const word of [`Usage: natter ${command} SUBJECT`, "--server URL", "Examples", "Exit status"])
            assert.ok(help.stdout.includes(word), word);
        assert.ok(
            help.stdout.split("\n").every((line) => line.length <= 80),
            "fits a terminal",
        );
        assert.equal((await run(["help", command])).stdout, help.stdout);
        assert.equal((await run(["-h", command])).stdout, help.stdout);
    });
}

for (const name of ["rtt", "top", "bench pub", "bench sub", "bench request"]) {
    test(`${name} --help shows usage, options, examples and exit statuses`, async () => {
        const help = await run([...name.split(" "), "--help"]);
        assert.equal(help.status, 0);
        for (const word of [
            `Usage: natter ${name} `,
            "--server URL",
            "--json",
            `\nExamples\n  natter ${name}`,
            "Exit status",
        ])
            assert.ok(help.stdout.includes(word), word);
        assert.ok(
            help.stdout.split("\n").every((line) => line.length <= 80),
            "fits a terminal",
        );
    });
}

for (const [command, operand] of Object.entries(lookupdCommands)) {
    test(`${command} --help shows usage, options, examples and exit statuses`, async () => {
        const help = await run([command, "--help"]);
        assert.equal(help.status, 0);
        const words = [`Usage: natter ${command} ${operand}`, "--lookupd URL", "--json", "Examples"];
        for (const word of [...words, "Exit status"]) assert.ok(help.stdout.includes(word), word);
        assert.doesNotMatch(help.stdout, /--server/);
        assert.match(help.stdout, /--timeout DURATION.*\(default 5s\)/);
        assert.ok(
            help.stdout.split("\n").every((line) => line.length <= 80),
            "fits a terminal",
        );
        assert.equal((await run(["help", command])).stdout, help.stdout);
    });
}

/** All commands, as the completion for shells finds them. */
async function listCommands(begun = []) {
    const { stdout } = await run(["--complete", ...begun, ""]);
    const commands = [];
    for (const [word] of stdout
        .trimEnd()
        .split("\n")
        .map((line) => line.split("\t"))) {
        const isGroup = /COMMAND \[ARG/.test((await run([...begun, word, "--help"])).stdout);
        commands.push(...(isGroup ? await listCommands([...begun, word]) : [[...begun, word].join(" ")]));
    }
    return commands;
}

test("the help of all commands fits a terminal and has examples", async () => {
    const commands = await listCommands();
    assert.ok(commands.includes("server report routes"));
    for (const command of commands) {
        const { stdout } = await run([...command.split(" "), "--help"]);
        assert.ok(stdout.startsWith(`natter ${command}: `), stdout);
        assert.match(stdout, /\nExamples\n  .*natter /);
        for (const line of stdout.split("\n")) assert.ok(line.length <= 80, `${command}: ${line}`);
    }
    assert.match((await run(["server", "check", "server", "--help"])).stdout, /\n  1 +WARNING\n/);
});

for (const [alias, command] of Object.entries({ publish: "pub", subscribe: "sub", request: "req" })) {
    test(`${alias} is ${command}`, async () => {
        assert.equal((await run([alias, "--help"])).stdout, (await run([command, "--help"])).stdout);
        assert.match((await run(["--help"])).stdout, new RegExp(`^  ${command}, ${alias} `, "m"));
    });
}

test("the help of a group lists its commands", async () => {
    const help = await run(["context", "--help"]);
    assert.equal(help.status, 0);
    assert.match(help.stdout, /^Usage: natter context COMMAND .*\n[^]*^  add, save, create  .*\n  list, ls  /m);
    for (const args of [
        ["help", "context"],
        ["ctx", "-h"],
    ])
        assert.equal((await run(args)).stdout, help.stdout);
    assert.match((await run(["--help"])).stdout, /^  context \.\.\.  /m);
    assert.match((await run(["help", "ctx", "ls"])).stdout, /^natter context list: /);
});

test("help shows defaults", async () => {
    assert.match((await run(["req", "--help"])).stdout, /--timeout DURATION.*\(default 5s\)/);
});

test("--version shows the versions of natter and its libraries", async () => {
    const version = await run(["--version"]);
    assert.equal(version.status, 0);
    assert.match(version.stdout, /^natter \d+\.\d+\.\d+\n(  \S+ \d+(\.\d+)+\n)+$/);
    assert.match(version.stdout, /^  libcurl .*^  OpenSSL /ms);
});

const errors = [
    [[], /COMMAND is missing; see 'natter --help'/],
    [["shout"], /unknown command 'shout'; see 'natter --help'/],
    [["help", "shout"], /unknown command 'shout'/],
    [["pbu"], /unknown command 'pbu' \(did you mean 'pub'\?\); see/],
    [["publsih"], /unknown command 'publsih' \(did you mean 'publish'\?\); see/],
    [["node"], /unknown command 'node' \(did you mean 'nodes'\?\); see/],
    [["contxt", "list"], /unknown command 'contxt' \(did you mean 'context'\?\); see 'natter --help'/],
    [["context"], /'context' is followed by add, list, .*, remove; see 'natter context --help'/],
    [
        ["server"],
        /'server' is followed by list, info, account, check, report, kick, reload; see 'natter server --help'/,
    ],
    [["stream", "ls"], /no commands for JetStream; use 'nats stream'.*\n.*differences\.md/],
    [["kv", "get", "a", "b", "--raw"], /use 'nats kv'/],
    [["help", "obj"], /use 'nats object'/],
    [["srv", "report", "jetstream"], /use 'nats server report jetstream'/],
    [["latency"], /use 'natter bench request'/],
    [["server", "kick", "east-1", "17"], /CID is a number/],
    [["server", "reload", ""], /SERVER is empty/],
    [["micro", "info", "a b"], /contains a space/],
    [
        ["context", "lsit"],
        /unknown command 'context lsit' \(did you mean 'context list'\?\); see 'natter context --help'/,
    ],
    [["context", "list", "x"], /unexpected argument 'x'; see 'natter context list --help'/],
    [["x".repeat(1000)], /unknown command 'x+/],
    [["--loud", "pub"], /unknown option '--loud'; see 'natter --help'/],
    [["--servre", "a", "pub"], /unknown option '--servre' \(did you mean '--server'\?\); see/],
    [["pub"], /SUBJECT is missing; see 'natter pub --help'/],
    [["pub", "a", "b", "c"], /unexpected argument 'c'; quote a payload that contains spaces/],
    [["pub", "a", "--cuont", "3"], /unknown option '--cuont' \(did you mean '--count'\?\); see/],
    [["pub", "a", "--cuont=3"], /unknown option '--cuont' \(did you mean '--count'\?\); see/],
    [["sub", "a", "-Z"], /unknown option '-Z'; see 'natter sub --help'/],
    [["sub", "a", "--count"], /option '--count' needs a value/],
    [["sub", "a", "-n"], /option '--count' needs a value/],
    [["sub", "a", "--json=yes"], /option '--json' takes no value/],
    [["sub", "a", "--count", "0"], /option '--count' takes a number from 1/],
    [["sub", "a", "--count", "3x"], /option '--count' takes a number/],
    [["sub", "a", "--count", "-1"], /option '--count' takes a number/],
    [["req", "a", "", "--timeout", "soon"], /option '--timeout' takes a duration/],
    [["req", "a", "", "--timeout", "0"], /option '--timeout' takes a duration/],
    [["req", "a", "", "--timeout=-5s"], /option '--timeout' takes a duration/],
    [["bench", "pub", "a", "--size", "big"], /option '--size' takes a number of bytes such as 128 or 64kb, not 'big'/],
    [["bench", "pub", "a", "-n", "5", "-d", "1s"], /use either --msgs or --duration, not both/],
    [["bench", "pub", "a.*"], /subject 'a\.\*' contains a wildcard/],
    [["bench", "sub", "a", "-c", "100000"], /at most 5000 clients are possible/],
    [["sub", "a", "--raw", "--json"], /use either --raw or --json, not both/],
    [["reply", "a", "b", "--echo"], /--echo replies with the request's payload; remove 'b'/],
    [["pub", "a", "b", "--lines"], /--lines reads the payloads from standard input; remove 'b'/],
    [["pub", "a", "hello {{name}}"], /unknown template '{{name}}'; --no-templates leaves the text as it is/],
    [["req", "a.{{Count", ""], /unknown template '{{Count'/],
    [["reply", "a", "b", "-H", "K: {{Request}}"], /unknown template '{{Request}}'/],
    [["reply", "a", "--command", "docker ps --format {{.Names}}"], /--command: unknown template '{{\.Names}}'/],
    [["pub", "", "x"], /subject '' is empty/],
    [["pub", "a..b", "x"], /subject 'a\.\.b' contains an empty token/],
    [["pub", "a.*", "x"], /subject 'a\.\*' contains a wildcard; only subscriptions may/],
    [["pub", "a b", "x"], /subject 'a b' contains a space/],
    [["pub", "a 1\r\nx\r\nPUB b", "x"], /contains a space/],
    [["pub", "a", "x", "--reply", "r."], /--reply 'r\.' contains an empty token/],
    [["sub", "a.>.b"], /'>' that is not the last token/],
    [["sub", "a", "--queue", "q r"], /--queue 'q r' is empty or contains a space/],
    [["pub", "a", "x", "-H", "nothing"], /invalid header .*; write 'Key: value' on one line/],
    [["pub", "a", "x", "-H", "K: v\r\nInjected: yes"], /invalid header .*; write 'Key: value' on one line/],
    [["pub", "a", "x", "--tlscert", "a.pem"], /use both --tlscert and --tlskey, or neither/],
    [["pub", "a", "x", "--tlsca", "missing.pem"], /--tlsca: cannot read missing\.pem: No such file/],
    [["pub", "a", "x", "-s", " , "], /--server needs 1 to 64 addresses/],
    [["-l", "127.0.0.1", "rtt"], /'rtt' uses --server, not --lookupd; see 'natter rtt --help'/],
    [["-l", "127.0.0.1", "pub", "a", "-s", "b"], /use either --server or --lookupd; see 'natter pub --help'/],
    [["-s", "127.0.0.1", "nodes"], /'nodes' uses --lookupd, not --server; see 'natter nodes --help'/],
    [["nodes", "-s", "127.0.0.1"], /unknown option '-s'/],
    [["nodes", "-l", ","], /--lookupd needs 1 to 16 addresses/],
    [["nodes", "-l", "nats://host"], /--lookupd: cannot read the address of a lookup daemon; write host/],
    [["nodes", "-l", "host:port"], /--lookupd: cannot read the address of a lookup daemon/],
    [["nodes", "--limit", "0"], /option '--limit' takes a number from 1/],
    [["nodes", "a", "b"], /unexpected argument 'b'; see 'natter nodes --help'/],
    [["nodes", ""], /NODE is empty/],
    [["service", "list", "", "--health"], /NAME is empty/],
    [["service", "list", "--wait"], /need the NAME of a service/],
    [["service", "list", "a", "--addresses", "--json"], /either --addresses or --json/],
    [["lookup"], /SUBJECT is missing; see 'natter lookup --help'/],
    [["lookup", "a..b"], /subject 'a\.\.b' contains an empty token/],
    [["drain"], /NODE is missing/],
    [["drain", ""], /NODE is empty/],
    [["events", "--since", "1h", "-s", "a"], /'events' with these options uses --lookupd, not --server/],
    [["service", "list", "a", "ID", "--health"], /leave out ID/],
    [["pub", "a", "x", "-s", "nats://host:port"], /cannot read the server's address; write host/],
];

test("wrong arguments exit with 2 and an explanation", async () => {
    for (const [args, expected] of errors) {
        const refused = await run(args);
        assert.match(refused.stderr, expected);
        assert.match(refused.stderr, /^natter: /);
        assert.equal(refused.status, 2, args.join(" "));
        assert.equal(refused.stdout, "");
    }
});

for (const command of commands) {
    test(`${command} exits with 3 if no server answers, and does not show the password`, async () => {
        const port = await freePort();
        const refused = await run([command, "a", "-s", `nats://me:secret@127.0.0.1:${port}`]);
        assert.equal(refused.status, 3);
        assert.match(refused.stderr, new RegExp(`no server answers at 127\\.0\\.0\\.1:${port}`));
        assert.doesNotMatch(refused.stderr, /secret/);
    });
}

test("an unresolvable name is reported", async () => {
    for (const [servers, shown] of [
        ["nowhere.invalid", "nowhere\\.invalid"],
        ["127.0.0.1:1,nats://me:secret@nowhere.invalid:4222", "127\\.0\\.0\\.1:1, nowhere\\.invalid:4222"],
    ]) {
        const refused = await run(["pub", "a", "x", "-s", servers]);
        assert.equal(refused.status, 3);
        assert.match(
            refused.stderr,
            new RegExp(`no server answers at ${shown} \\(cannot resolve nowhere\\.invalid: .+\\)`),
        );
    }
});

test("a server that sends nothing counts as unreachable", async () => {
    const mute = net.createServer((socket) => socket.on("error", () => {})).listen(0, "127.0.0.1");
    await once(mute, "listening");
    const refused = await run(["pub", "a", "x", "-s", `127.0.0.1:${mute.address().port}`]);
    mute.close();
    assert.equal(refused.status, 3);
    assert.match(refused.stderr, /no server answers at/);
});

test("a rejected login exits with 3 and shows the server's error", async () => {
    const server = await fakeServer((line) => (line === "PING" ? "-ERR 'Authorization Violation'\r\n" : undefined));
    const refused = await run(["sub", "a", "-s", server.url]);
    server.close();
    assert.equal(refused.status, 3);
    assert.match(refused.stderr, /cannot connect to .*: the server requires a user .*\(Authorization Violation\)/i);
});

test("sub and reply exit with 1 if the server rejects the subscription", async () => {
    const server = await fakeServer((line) =>
        line.startsWith("SUB ")
            ? `-ERR 'Permissions Violation for Subscription to "${line.split(" ")[1]}"'\r\n`
            : undefined,
    );
    for (const command of ["sub", "reply"]) {
        const refused = await run([command, "secret.plans", "-s", server.url]);
        assert.equal(refused.status, 1);
        assert.match(refused.stderr, /the server refused: .*secret\.plans/);
        assert.doesNotMatch(refused.stderr, /listening on/);
    }
    server.close();
});

test("pub and req exit with 1 if the server rejects the message", async () => {
    const server = await fakeServer((line) =>
        line.startsWith("PUB ") ? `-ERR 'Permissions Violation for Publish to "${line.split(" ")[1]}"'\r\n` : undefined,
    );
    for (const command of ["pub", "req"]) {
        const refused = await run([command, "secret.plans", "x", "-s", server.url]);
        assert.equal(refused.status, 1);
        assert.match(refused.stderr, /the server refused: .*secret\.plans/);
    }
    server.close();
});

test("pub and req exit with 1 if the connection is lost before the confirmation", async () => {
    const server = await fakeServer((line) => (line.startsWith("PUB ") ? HANG_UP : undefined));
    for (const command of ["pub", "req"]) {
        const cut = await run([command, "a", "x", "-s", server.url]);
        assert.equal(cut.status, 1);
        assert.match(cut.stderr, /cannot (confirm that the server received everything|wait for the reply|publish)/);
    }
    server.close();
});

test("errors are coloured on a terminal, and not when NO_COLOR is set", async () => {
    assert.match((await runOnTerminal(["pub"])).stdout, /\x1b\[31mnatter: SUBJECT is missing/);
    const plain = await runOnTerminal(["pub"], { NO_COLOR: "1" });
    assert.match(plain.stdout, /natter: SUBJECT is missing/);
    assert.doesNotMatch(plain.stdout, /\x1b/);
});

test("pub to a port for servers says which port clients use", async () => {
    const server = net.createServer((socket) => {
        socket.on("error", () => {});
        socket.write("-ERR 'log in first'\r\n");
    });
    server.listen(0, "127.0.0.1");
    await once(server, "listening");
    const pub = await run(["pub", "a", "x", "-s", `127.0.0.1:${server.address().port}`]);
    server.close();
    assert.equal(pub.status, 3);
    assert.match(pub.stderr, /; that port is not for clients, which use 4222 by default\n$/);
});

test("the help of a group shows all names of its commands", async () => {
    const { stdout } = await run(["server", "--help"]);
    assert.match(stdout, /^ {2}report connections, conns, conn, connz$/m);
});
