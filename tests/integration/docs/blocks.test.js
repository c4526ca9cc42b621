"use strict";
// docs/reference/blocks.md lists exactly the keys that the hand-written parsers accept, and -t suggests each of them.
// The test offers every word of the parsers' sources to every block, and sees which ones -t calls unknown.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { newFolder, programs } = require("../../support/harness");

const root = path.join(__dirname, "../../..");
const file = path.join(newFolder(), "probe.conf");
const read = (name) => fs.readFileSync(path.join(root, name), "utf8");
const matches = (text, pattern) => [...text.matchAll(pattern)].map((match) => match[1]);
const sorted = (words) => [...new Set(words)].sort();

const account = (text) => `accounts { A { ${text} } }`;
const user = (text) => `authorization { users: [ { ${text} } ] }`;
const issuer = (text) => `authorization { tokens: [ { ${text} } ] }`;
const remote = (text) => `leafnodes { remotes: [ { ${text} } ] }`;
const operator = /^operator\s*[:=].*/m.exec(read("tests/integration/configs/operator.conf"))[0];

// For each heading, the configurations in which "@" stands for the block's members.
const BLOCKS = {
    authorization: ["authorization { @ }"],
    Users: [user("@")],
    Permissions: [user("permissions { @ }")],
    "publish and subscribe": [user("permissions { publish { @ } }")],
    allow_responses: [user("permissions { allow_responses { @ } }")],
    "Rate limits": [user("limits { @ }")],
    Accounts: [account("@")],
    "Account limits": [account("limits { @ }")],
    Exports: [account("exports: [ { @ } ]")],
    Imports: [account("imports: [ { @ } ]")],
    "Import sources": [account("imports: [ { stream { @ } } ]")],
    Mappings: [account("mappings { a: { @ } }")],
    "Token issuers": [issuer("@")],
    "End-user limits": [issuer("limits { @ }")],
    last_value: [account("last_value: [ { @ } ]")],
    slow_subscribers: [account("slow_subscribers: [ { @ } ]")],
    queue_groups: [account("queue_groups: [ { @ } ]")],
    work_queues: [account("work_queues: [ { @ } ]")],
    "Auth callout": ["authorization { auth_callout { @ } }"],
    resolver: ["full", "cache"].map((type) => `${operator}\nresolver { @\ntype: ${type} }`),
    "leafnodes.authorization.users": ["leafnodes { port: -1, authorization { users: [ { @ } ] } }"],
    "leafnodes.remotes": [remote("@")],
    proxy: [remote("url: h, proxy { @ }")],
    "http.users of natter-lookupd": ["http { users: [ { @ } ] }"],
};

// These parsers do not name unknown keys, so the test takes the keys from their source.
const FROM_SOURCE = { jetstream: "node/config/read/jetstream_read.c", "tls.certs": "lib/net/tls/settings.c" };

// Each section's <keys>, and its <names>: the keys without aliases and unsupported ones.
const sections = new Map(
    read("docs/reference/blocks.md")
        .split(/^#+ /m)
        .map((text) => {
            const rows = matches(text, /^\| (`.*)$/gm).map((row) => row.split("|").map((cell) => cell.trim()));
            const others = /^(?:Ignored|Not supported): [^]*/m.exec(text)?.[0] ?? "";
            const keysIn = (cell) => matches(cell, /`(\w+)`/g);
            return [
                text.split("\n")[0].replaceAll("`", ""),
                {
                    rows,
                    names: rows.map(([cell]) => keysIn(cell)[0]),
                    keys: keysIn(rows.map(([cell]) => cell) + others),
                },
            ];
        })
        .filter(([, { rows }]) => rows.length > 0),
);
const documented = [...sections.values()].flatMap(({ keys }) => keys);

const parsers = ["node", "lookupd"]
    .flatMap((top) => fs.readdirSync(path.join(root, top), { recursive: true }).map((name) => path.join(top, name)))
    .filter((name) => /\.[ch]$/.test(name))
    .map(read)
    .filter((text) => text.includes("struct conf_value"));
const wordsIn = (source) =>
    matches(source, /"((?:[^"\\\n]|\\.)*)"/g)
        .filter((text) => /^[a-z0-9_, ]+$/.test(text))
        .flatMap((text) => text.match(/\b[a-z]\w*/g) ?? []);
const keysReadBy = (source) =>
    matches(source, /\b(?:auth_is_key|conf_find|file_in)\(\s*[\w>-]+,([^)]*)\)/g).flatMap(wordsIn);
const candidates = sorted([...documented, ...[...parsers, read("node/modules.c")].flatMap(wordsIn)]).filter(
    (word) => word !== "include",
);

/** Returns the suggestion, or null, for each of <keys> that -t rejects as unknown in this configuration. */
function unknownKeys(title, configuration, keys) {
    const isDaemon = title.includes("lookupd");
    const unknown = new Map();

    // A wrong value ends the reading of a proxy block, so each value is a valid string.
    fs.writeFileSync(file, configuration.replace("@", keys.map((key) => `\n${key}: "1s"`).join("") + "\n"));
    const { stderr, error } = spawnSync(isDaemon ? programs.daemon : programs.node, ["-t", "-c", file]);
    assert.ifError(error);
    const lines = fs.readFileSync(file, "utf8").split("\n");
    const pattern = /:(\d+):1: .*(?:unknown field "\w+"(?:; did you mean (\w+)\?)?|expected the fields)/g;
    for (const [, line, meant] of String(stderr).matchAll(pattern))
        unknown.set(lines[line - 1].split(":")[0], meant ?? null);
    return unknown;
}

function listedFor(title, field) {
    const titles = title.endsWith(" limits") ? [title, "Rate limits"] : [title];

    return sorted(titles.flatMap((each) => sections.get(each)[field]));
}

for (const [title, configurations] of Object.entries(BLOCKS)) {
    it(`${title}: the reference lists exactly the accepted keys`, () => {
        const results = configurations.map((text) => unknownKeys(title, text, candidates));
        const accepted = candidates.filter((key) => results.some((unknown) => !unknown.has(key)));
        const listed = listedFor(title, "keys");

        assert.deepEqual(
            accepted.filter((key) => !listed.includes(key)),
            [],
            "blocks.md lacks these keys",
        );
        assert.deepEqual(
            listed.filter((key) => !accepted.includes(key)),
            [],
            "the parser rejects these keys",
        );
        assert.deepEqual(
            results
                .flatMap((unknown) => [...unknown.values()])
                .filter((meant) => meant !== null && !listed.includes(meant)),
            [],
            "suggested, but not accepted",
        );
    });

    it(`${title}: a misspelled key gets a suggestion`, () => {
        const names = listedFor(title, "names").filter((name) => name.length >= 3); // shorter ones get none
        const results = configurations.map((text) =>
            unknownKeys(
                title,
                text,
                names.map((name) => `${name}q`),
            ),
        );

        assert.deepEqual(
            names.filter((name) => !results.some((unknown) => unknown.get(`${name}q`) === name)),
            [],
        );
    });
}

for (const [title, source] of Object.entries(FROM_SOURCE)) {
    it(`${title}: the reference lists exactly the keys that are read`, () => {
        assert.deepEqual(listedFor(title, "keys"), sorted(keysReadBy(read(source))));
    });
}

it("no block is missing from the reference or from this test", () => {
    assert.deepEqual(
        sorted(parsers.flatMap(keysReadBy)).filter((key) => !documented.includes(key)),
        [],
    );
    assert.deepEqual(sorted(sections.keys()), sorted(Object.keys({ ...BLOCKS, ...FROM_SOURCE })));
});

it("each key has a type, a default and a description", () => {
    for (const row of [...sections.values()].flatMap(({ rows }) => rows))
        assert.equal(row.filter(Boolean).length, 4, row[0]);
});

it("a key that may be part of a password gets no suggestion", () => {
    fs.writeFileSync(file, user("user: a, password: ab;permisions x"));
    const { stderr } = spawnSync(programs.node, ["-t", "-c", file]);

    assert.match(String(stderr), /unknown field "\*\*\*"\n/);
});
