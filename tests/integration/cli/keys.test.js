"use strict";
// natter passwd and natter nkey: servers accept the results, and secrets stay secret.
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, test } = require("node:test");
const { natsServer, natterNode } = require("./cluster.js");
const { endAll, newFolder } = require("../../support/harness");
const { Broker, TerminalProgram, run, runOnTerminal } = require("../../support/harness/cli.js");

const folder = newFolder();
const inFolder = (name) => path.join(folder, name);
const modeOf = (file) => fs.statSync(file).mode & 0o777;
after(() => {
    endAll();
});

for (const [name, program] of Object.entries({ "natter-node": natterNode, "nats-server": natsServer })) {
    test(`${name} accepts a hash and a key`, { skip: program === null && "it is not installed" }, async () => {
        const hash = (await run(["passwd", "--cost", "4"], { input: "sésame ouvre\r\n" })).stdout;
        assert.match(hash, /^\$2a\$04\$\S{53}\n$/);
        const [seed, other] = [inFolder(`${name}.nk`), inFolder(`${name}-other.nk`)];
        const key = (await run(["nkey", "gen", "--output", seed])).stdout;
        await run(["auth", "nkey", "gen", "user", "--output", other]);
        fs.writeFileSync(
            inFolder("server.conf"),
            `authorization { timeout: 20, users: [{ user: ali, password: ${hash} }, { nkey: ${key} }] }`,
        );
        const broker = await Broker.start(null, ["-c", inFolder("server.conf")], program);
        const login = async (...args) => (await broker.run(["pub", "a", "x", ...args])).status;
        assert.equal(await login("--user", "ali", "--password", "sésame ouvre"), 0);
        assert.equal(await login("--user", "ali", "--password", "sésame"), 3);
        assert.equal(await login("--nkey", seed), 0);
        assert.equal(await login("--nkey", other), 3);
        await broker.stop();
    });
}

test("passwd refuses passwords that are empty or too long, and impossible costs", async () => {
    for (const [args, input] of [
        [[], "\n"],
        [[], "x".repeat(73)],
        [["-c", "3"], "x"],
        [["-c", "32"], "x"],
    ]) {
        const refused = await run(["server", "passwd", ...args], { input });
        assert.deepEqual([refused.status, refused.stdout], [2, ""], refused.stderr);
    }
});

test("passwd asks twice on a terminal, and does not show the password", async () => {
    for (const [again, result] of [
        ["hidden", /\$2a\$04\$/],
        ["hiddem", /the passwords differ/],
    ]) {
        const passwd = new TerminalProgram(["passwd", "-c", "4"], { keepInputOpen: true });
        await passwd.says("stdout", /Password: $/);
        passwd.child.stdin.write("hidden\n");
        await passwd.says("stdout", /Repeat the password: $/);
        passwd.child.stdin.write(`${again}\n`);
        assert.match((await passwd.ends()).stdout, result);
        assert.doesNotMatch(passwd.stdout, /hidde/);
    }
});

test("after Ctrl-C at the question the terminal shows what is typed", async () => {
    const passwd = new TerminalProgram(["passwd"], { keepInputOpen: true, next: "stty -a" });
    await passwd.says("stdout", /Password: $/);
    passwd.child.stdin.write("\x03");
    assert.match((await passwd.ends()).stdout, /\secho\s/);
});

test("only the user can read a seed, which is never overwritten or shown on a terminal", async () => {
    const [seed, redirected] = [inFolder("ali.nk"), inFolder("redirected.nk")];
    const key = (await run(["nkey", "gen", "-o", seed])).stdout;
    assert.match(key, /^U[A-Z2-7]{55}\n$/);
    assert.match((await run(["nkey", "gen", "-o", seed])).stderr, /cannot write .*ali\.nk: File exists/);
    assert.equal((await run(["nkey", "show", seed])).stdout, key);
    await run(["nkey", "gen"], { outputTo: redirected });
    assert.match(fs.readFileSync(redirected, "utf8"), /^SU[A-Z2-7]{56}\n$/);
    assert.deepEqual([modeOf(seed), modeOf(redirected)], [0o600, 0o600]);
    assert.match(
        (await runOnTerminal(["nkey", "gen"], { NO_COLOR: "1" })).stdout,
        /^natter: the seed is a secret.*\r\n$/,
    );
});
