"use strict";
// Each configuration in the documents and examples of 1.0.0 still passes -t, or the changelog names its upgrade step.
// That includes the command lines of its compose files.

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
    "docs/guides/configuration.md:138", // shows a mistake
    "docs/guides/kubernetes.md:414", // a Corefile
    "docs/reference/http.md:34", // an event
    "docs/reference/lookupd-api.md:310", // an event
    "node/protocols/http/js_client/README.md:6", // JavaScript
];

// These blocks are incomplete. Each function adds what the text around the block describes.
const COMPLETIONS = {
    "docs/guides/accounts.md:216": (text) => text.replace("SHOP {", "SHOP { users: [ { user: a, password: b } ]"),
    "docs/guides/cluster.md:193": (text) => text.replace("{", "{ name: shop, port: 6222"),
    "docs/guides/getting-started.md:34": (text) => `${text}\nlookupd: ["127.0.0.1"]`,
    "docs/guides/jetstream.md:166": (text) => text.replace("[..., ", "[").replace("{", "{ name: shop, port: 6222,"),
    "docs/guides/leaf-nodes.md:151": (text) => `${text}\naccounts { SHOP {}, LAB {} }`,
    "docs/guides/leaf-nodes.md:165": (text) => `${text}\naccounts { WORKSHOP {} }`,
    "docs/guides/security.md:169": (text) => text.replace(/\$\(.*\)/, new Key("U").public),
    "docs/guides/security.md:201": (text) => `authorization { users: [ { user: ali, password: s3cret\n${text} } ] }`,
};

// What -t may say about these configurations, and the words of the changelog for that step. If the message makes -t
// fail, <flags> take the step.
const STEPS = [
    { says: /anybody can read at the HTTP port/, step: "`http.host: 0.0.0.0`", flags: ["--http", "0.0.0.0:4161"] },
    { says: /anybody can register at the port for nodes/, step: "pass `--addr 0.0.0.0`", flags: ["--addr", "0.0.0.0"] },
    {
        says: /anybody can connect to the (mqtt|redis) port/,
        step: "So do the MQTT and Redis ports",
        flags: ["--addr", "0.0.0.0"],
    },
    { says: /\w+\.port listens only on .*, the value of host/, step: "Every port listens on `host`" },
    { says: /no CORS and no JSONP/, step: "The monitoring port has no CORS and no JSONP" },
    { says: /answer only localhost/, step: "that name clients or subjects answer only `localhost`" },
    { says: /web pages of other origins/, step: "A foreign web page gets nothing without a password or token" },
    { says: /a lost node gets no cluster password/, step: "The cluster password goes only to addresses that are" },
    { says: /revokes all earlier tokens/, step: "A revoked token stays revoked after a restart of all nodes" },
    { says: /an MQTT 3 device is disconnected/, step: "MQTT 3 has no negative acknowledgement" },
    { says: /twice its max_payload per second/, step: "An end user may publish twice its `max_payload` per second" },
];

const VARIABLES = {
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
        // -t of 1.0.0 needs a file with an option.
        if (!args.includes("-c"))
            yield { line, text: "logtime: true", args, server: name === "node" ? "node" : "daemon" };
    }
}

// Returns the command lines of a compose file. The daemons have no configuration file, but -t of 1.0.0 needs one.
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
    for (const name of ["token.secret", "route-password", "passwords/cluster"])
        fs.writeFileSync(at(name), "a-secret-of-at-least-thirty-two-bytes\n");
    fs.writeFileSync(at("access/access.conf"), "");
    fs.writeFileSync(at("operator.jwt"), readOlder("tests/integration/configs/operator.conf").match(/eyJ[\w.-]+/)[0]);
    return directory;
}

const directory = makeFiles();

// Runs <program> with -t, and returns its exit status and its errors, warnings and notes.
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
    const lines = (stdout + stderr).split("\n").filter((line) => /^natter-\w+: (?!configuration file )/.test(line));
    return { status, lines };
}

const configurations = [...allConfigurations()];
const changelog = fs.readFileSync(path.join(root, "CHANGELOG.md"), "utf8").replace(/\s+/g, " ");

it("finds the configurations of 1.0.0", () => {
    const places = configurations.map(({ place }) => place);

    assert.equal(places.length, 105);
    for (const place of [...OTHER_BLOCKS, ...Object.keys(COMPLETIONS)]) assert.ok(places.includes(place), place);
});

for (const { place, text: original, args = [], server } of configurations) {
    if (OTHER_BLOCKS.includes(place)) continue;

    it(`${place} works, or has its step in the changelog`, () => {
        const text = COMPLETIONS[place]?.(original) ?? original;
        // A block does not say which server it is for, and some suit both.
        const servers = (server ? [server] : ["node", "daemon"]).filter(
            (each) => check(older[each], text, args).status === 0,
        );
        if (servers.length === 0) assert.fail(`1.0.0 refuses it: ${check(older[server ?? "node"], text, args).lines}`);

        for (const each of servers) {
            const { status, lines } = check(programs[each], text, args);
            const flags = [];
            for (const line of lines) {
                const known = STEPS.find(({ says }) => says.test(line));
                assert.ok(known, `add a step to CHANGELOG.md and to this test for: ${line}`);
                assert.ok(changelog.includes(known.step), `CHANGELOG.md lacks "${known.step}"`);
                flags.push(...(known.flags ?? []));
            }
            if (status === 0) continue;
            const after = check(programs[each], text, [...args, ...flags]);
            assert.equal(after.status, 0, `the steps are not enough: ${after.lines.join("\n")}`);
        }
    });
}
