"use strict";
// natter completion in real shells, and manual pages.
const assert = require("node:assert/strict");
const { execFileSync, spawnSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { test } = require("node:test");
const { bin, newFolder } = require("../../support/harness");
const { run } = require("../../support/harness/cli.js");

const folder = newFolder();
const env = { XDG_CONFIG_HOME: path.join(folder, "config") };

/** Reason to skip a test that needs <program>. */
const without = (program) => spawnSync(program, ["--version"]).error !== undefined && `${program} is not installed`;

/** The words that natter offers after <line>. */
async function complete(...words) {
    const { stdout } = await run(["--complete", ...words], { env });
    return stdout
        .split("\n")
        .filter(Boolean)
        .map((line) => line.split("\t")[0]);
}

/** Runs a script in a shell, with natter first in its PATH. */
function shell(program, args, script) {
    const options = {
        env: { ...process.env, ...env, PATH: `${bin}:${process.env.PATH}` },
        cwd: folder,
        encoding: "utf8",
    };
    return execFileSync(program, [...args, "-c", script], options);
}

test("commands, options, contexts and files complete", async () => {
    await run(["context", "add", "shop", "-s", "a"], { env });
    await run(["context", "add", "office", "-s", "b"], { env });
    assert.deepEqual(await complete("re"), ["req", "reply", "register", "rebalance"]);
    assert.deepEqual(await complete("server", "report", ""), [
        "connections",
        "accounts",
        "routes",
        "leafnodes",
        "traffic",
        "lost",
    ]);
    assert.deepEqual(await complete("micro", ""), ["list", "info", "stats"]);
    assert.deepEqual(await complete("-s", "pub", "subj"), ["subjects"], "pub is a value");
    assert.deepEqual(await complete("sub", "--tls"), ["--tlsca", "--tlscert", "--tlskey"]);
    assert.deepEqual(await complete("sub", "--context", ""), ["office", "shop"]);
    assert.deepEqual(await complete("context", "select", "s"), ["shop"]);
    assert.deepEqual(await complete("completion", ""), ["bash", "zsh", "fish"]);
    assert.deepEqual(await complete("nonsense", ""), []);
    assert.equal((await run(["--complete", "sub", "--creds", ""])).status, 1, "the shell completes files");
});

test("bash", () => {
    fs.writeFileSync(path.join(folder, "ann.creds"), "");
    const script = `source <(natter completion bash)
        COMP_WORDS=(natter server re) COMP_CWORD=2; _natter; echo "\${COMPREPLY[*]}"
        COMP_WORDS=(natter sub --context '') COMP_CWORD=3; _natter; echo "\${COMPREPLY[*]}"`;
    assert.equal(shell("bash", ["--norc"], script), "report reload\noffice shop\n");
});

test("zsh", { skip: without("zsh") }, () => {
    const script = `autoload -U compinit; compinit -u -D
        source <(natter completion zsh)
        _describe() { print -l -- "\${(@P)2}" }
        words=(natter server re) CURRENT=3; _natter`;
    assert.match(shell("zsh", ["-f"], script), /^report:connections, accounts/);
});

test("fish", { skip: without("fish") }, () => {
    const script =
        'natter completion fish | source; complete -C "natter server re"; complete -C "natter sub --creds ann"';
    assert.match(shell("fish", ["--no-config"], script), /^reload\t.*\nreport\tconnections, .*\nann\.creds/);
});

test("an unknown shell is an error", async () => {
    const tcsh = await run(["completion", "tcsh"]);
    assert.deepEqual([tcsh.status, tcsh.stderr], [2, "natter: SHELL is bash, zsh or fish, not 'tcsh'\n"]);
});

test("each command has a manual page without mistakes", async () => {
    const pages = path.join(folder, "man");
    fs.mkdirSync(pages);
    assert.equal((await run(["--man-pages", pages])).status, 0);
    const names = fs.readdirSync(pages);
    for (const name of ["natter.1", "natter-pub.1", "natter-server-report-routes.1"])
        assert.ok(names.includes(name), name);
    const list = fs.readFileSync(path.join(pages, "natter-server-list.1"), "utf8");
    assert.match(list, /^\.TH NATTER-SERVER-LIST 1 .*\n\.SH NAME\nnatter\\-server\\-list \\- list the servers/);
    for (const part of ["SYNOPSIS", "DESCRIPTION", "OPTIONS", "EXAMPLES", "EXIT STATUS"])
        assert.match(list, new RegExp(`^\\.SH ${part}$`, "m"));
    for (const server of ["natter-node", "natter-lookupd"]) {
        const { stdout } = spawnSync(path.join(bin, server), ["--man-page"], { encoding: "utf8" });
        assert.match(stdout, new RegExp(`^\\.TH ${server.toUpperCase()} 8 [^]*\\\\fBtls\\.cert_file\\\\fR`));
        assert.doesNotMatch(stdout, /\]\(/, "no links");
        fs.writeFileSync(path.join(pages, `${server}.8`), stdout);
    }
    if (without("groff")) return;
    for (const name of fs.readdirSync(pages)) {
        const { stderr } = spawnSync("groff", ["-man", "-ww", "-Tutf8", "-z", path.join(pages, name)], {
            encoding: "utf8",
        });
        assert.equal(stderr, "", name);
    }
});
