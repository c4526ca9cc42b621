"use strict";
// Each configuration in the documents and examples of 1.1.0 gets no new message from -t, or the changelog names its
// upgrade step. That includes the command lines of its compose files.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { TIMEOUT_MS, makeKeys, newFolder, programs } = require("../../support/harness");
const { Key } = require("../../support/js/operator.js");
const { older, olderFiles, readOlder, root } = require("./older.js");

// These blocks only look like working configurations.
const OTHER_BLOCKS = [
    "docs/guides/cli.md:169", // JavaScript
    "docs/guides/kubernetes.md:408", // a Corefile
    "docs/guides/production.md:30", // writes a file to include
    "docs/guides/production.md:31", // the same
    "docs/reference/http.md:35", // an event
    "docs/reference/lookupd-api.md:319", // an event
    "lib/js/README.md:5", // JavaScript
];

// These blocks are incomplete. Each function adds what the text around the block describes.
const COMPLETIONS = {
    "docs/guides/accounts.md:206": (text) => text.replace("SHOP {", "SHOP { users: [ { user: a, password: b } ]"),
    "docs/guides/getting-started.md:35": (text) => `${text}\nlookupd: ["127.0.0.1"]`,
    "docs/reference/differences.md:133": (text) =>
        text.replace("[..., ", "[").replace("{", "{ name: shop, port: 6222,"),
    "docs/guides/leaf-nodes.md:123": (text) => `${text}\naccounts { SHOP {}, LAB {} }`,
    "docs/guides/leaf-nodes.md:137": (text) => `${text}\naccounts { WORKSHOP {} }`,
    "docs/guides/security.md:120": (text) => text.replace(/\$\(.*\)/, new Key("U").public),
    "docs/guides/security.md:152": (text) => `authorization { users: [ { user: ali, password: s3cret\n${text} } ] }`,
};

// What -t may newly say about these configurations, and the words of the changelog for that step.
const STEPS = [
    {
        says: /leafnodes\.port uses the top-level tls block/,
        step: "The top-level `tls` block applies to the leaf port",
    },
];

const VARIABLES = {
    ADMIN_HASH: "s3cret",
    APP_HASH: "s3cret",
    DNS_PORT: "4163",
    HUB_URL: "nats-leaf://site:s3cret@hub.example:7422",
    METRICS_TOKEN: "a-token-for-the-metrics",
    POD_IP: "10.1.0.7",
    POD_NAME: "natter-node-1",
    ROUTE_URL: "nats://route:s3cret@nats-1:6222",
    SECRET_FILE: "token.secret",
    WEB_ADDRESS: "127.0.0.1:8080",
};

// Returns the configurations of a Markdown document, as { line, text, args, server }.
function* configurationsIn(document) {
    const find = (pattern, text = document) =>
        text
            .matchAll(pattern)
            .map((match) => ({ ...match.groups, line: text.slice(0, match.index).split("\n").length }));
    const prose = document.replace(/^ *```\w[^]*?^ *```$/gm, (block) => block.replace(/./g, ""));

    yield* find(/^ *```conf\n(?<text>[^]*?)^ *```$/gm);
    yield* find(/(?<=\n\n)(?<text> {4,}[a-z_]+(?: *[:{]| =).*\n(?: {4}.*\n)*)/g, prose);
    yield* find(/^ *cat >\S+\.conf <<'END'\n(?<text>[^]*?)^ *END$/gm);
    yield* find(/^ *echo ["'](?<text>.*)["'] >\S+\.conf$/gm);
    for (const { line, name, flags } of find(/^ *natter-(?<name>node|lookupd)(?<flags>(?: -.*)?) &$/gm)) {
        const args = flags.split(" ").slice(1);
        // -t needs a file with an option if there are no flags.
        if (!args.includes("-c"))
            yield { line, text: "logtime: true", args, server: name === "node" ? "node" : "daemon" };
    }
}

// Returns the command lines of a compose file. The daemons have no configuration file.
function* commandsIn(compose) {
    for (const [, service, list] of compose.matchAll(/^ {2}([\w-]+):\n(?: {4}.*\n)*? {4}command: (\[[^\]]*\])/gm)) {
        const args = JSON.parse(list.replace(/\$\{\w+:-(.*?)\}/g, "$1"));
        const file = service === "leafnode" ? "deploy/compose/leafnode.conf" : "deploy/image/node.conf";
        if (service.startsWith("lookupd")) yield { service, args, server: "daemon", text: "logtime: true" };
        else yield { service, args, server: "node", text: readOlder(file) };
    }
}

function* allConfigurations() {
    for (const name of olderFiles().filter((each) => !each.startsWith("tests/"))) {
        if (name.endsWith(".md")) {
            for (const found of configurationsIn(readOlder(name))) yield { ...found, place: `${name}:${found.line}` };
        } else if (/\/(node|leafnode|lookupd)\.conf(\.in)?$/.test(name)) {
            yield { place: name, text: readOlder(name) };
        } else if (/^deploy\/compose\/.*\.yaml$/.test(name)) {
            for (const found of commandsIn(readOlder(name))) yield { ...found, place: `${name}:${found.service}` };
        } else if (name === "deploy/kubernetes/natter.yaml") {
            for (const [, key, text] of readOlder(name).matchAll(
                /^ {2}((?:node|lookupd)\.conf): \|\n((?: {4}.*\n)+)/gm,
            ))
                yield { place: `${name}:${key}`, text };
        }
    }
}

// Returns a directory with the files that the configurations name.
function makeFiles() {
    const directory = newFolder();
    const at = (name) => path.join(directory, name);

    makeKeys(directory);
    for (const [source, names] of Object.entries({
        "ca.pem": ["ca.crt"],
        "server.pem": ["tls.crt", "route.crt", "hub.pem", "leaf.pem"],
        "server.key": ["tls.key", "route.key", "hub.key", "leaf.key"],
    }))
        for (const name of names) fs.copyFileSync(at(source), at(name));
    for (const name of ["passwords", "access", "node"]) fs.mkdirSync(at(name));
    for (const name of ["token.secret", "route.secret", "route-password", "passwords/cluster"])
        fs.writeFileSync(at(name), "a-secret-of-at-least-thirty-two-bytes\n");
    for (const name of ["access/access.conf", "node/node-secrets.conf", "node/lookupd-secrets.conf"])
        fs.writeFileSync(at(name), "");
    fs.writeFileSync(at("operator.jwt"), readOlder("tests/integration/configs/operator.conf").match(/eyJ[\w.-]+/)[0]);
    return directory;
}

const directory = makeFiles();

// Runs <program> with -t, and returns its errors, warnings and notes.
function check(program, text, args = []) {
    const passwords = text.matchAll(/\$(\w+_PASSWORD)/g).map(([, name]) => [name, "s3cret"]);

    fs.writeFileSync(path.join(directory, "node/test.conf"), text.replace(/\/(etc|var\/lib)\/natter/g, directory));
    const { status, stdout, stderr, error } = spawnSync(program, ["-t", "-c", "node/test.conf", ...args], {
        cwd: directory,
        env: { ...process.env, ...VARIABLES, ...Object.fromEntries(passwords) },
        encoding: "utf8",
        timeout: TIMEOUT_MS,
    });
    assert.ifError(error);
    assert.ok(status === 0 || status === 1, stderr);
    return (stdout + stderr).split("\n").filter((line) => /^natter-\w+: (?!configuration file )/.test(line));
}

// A warning can make -t fail, but the server starts.
const isAccepted = (lines) => lines.every((line) => /^natter-\w+: (warning|note): /.test(line));

const configurations = [...allConfigurations()];
const changelog = fs.readFileSync(path.join(root, "CHANGELOG.md"), "utf8").replace(/\s+/g, " ");

it("finds the configurations of 1.1.0", () => {
    const places = configurations.map(({ place }) => place);

    assert.equal(places.length, 101);
    for (const place of [...OTHER_BLOCKS, ...Object.keys(COMPLETIONS)]) assert.ok(places.includes(place), place);
});

for (const { place, text: original, args = [], server } of configurations) {
    if (OTHER_BLOCKS.includes(place)) continue;

    it(`${place} works, or has its step in the changelog`, () => {
        const text = COMPLETIONS[place]?.(original) ?? original;
        // A block does not say which server it is for, and some suit both.
        const results = (server ? [server] : ["node", "daemon"]).map((each) => [each, check(older[each], text, args)]);
        const accepted = results.filter(([, lines]) => isAccepted(lines));
        assert.notEqual(accepted.length, 0, `1.1.0 refuses it: ${results}`);

        for (const [each, before] of accepted) {
            const lines = check(programs[each], text, args);
            assert.ok(isAccepted(lines), lines.join("\n"));
            for (const line of new Set(lines).difference(new Set(before))) {
                const known = STEPS.find(({ says }) => says.test(line));
                assert.ok(known, `add a step to CHANGELOG.md and to this test for: ${line}`);
                assert.ok(changelog.includes(known.step), `CHANGELOG.md lacks "${known.step}"`);
            }
        }
    });
}
