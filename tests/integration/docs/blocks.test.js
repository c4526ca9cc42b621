"use strict";
// docs/reference/blocks.md lists exactly the keys in the readers' tables (node/config/read/block.h). The test also
// offers every known key to every block, and sees which ones -t accepts and suggests.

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
    "Exact entries": [user("permissions { subscribe: [ { @ } ] }")],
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

// For each heading, its tables in the source.
const TABLES = {
    authorization: ["authorization_keys"],
    Users: ["user_keys"],
    Permissions: ["permission_keys"],
    "publish and subscribe": ["allow_and_deny_keys"],
    "Exact entries": ["exact_entry_keys"],
    allow_responses: ["response_keys"],
    "Rate limits": ["rate_limit_keys", "user_limit_keys"],
    Accounts: ["account_keys"],
    "Account limits": ["account_limit_keys"],
    Exports: ["export_keys", "export_kind_keys"],
    Imports: ["import_keys"],
    "Import sources": ["import_source_keys"],
    Mappings: ["destination_keys"],
    "Token issuers": ["issuer_keys", "key_source_keys"],
    "End-user limits": ["end_user_limit_keys"],
    last_value: ["last_value_keys"],
    slow_subscribers: ["slow_rule_keys"],
    queue_groups: ["key_rule_keys"],
    work_queues: ["work_queue_keys"],
    "Auth callout": ["callout_keys"],
    resolver: ["resolver_keys", "full_resolver_keys", "cache_resolver_keys"],
    "leafnodes.authorization.users": ["leaf_user_keys"],
    "leafnodes.remotes": ["remote_keys"],
    proxy: ["proxy_keys"],
    jetstream: ["jetstream_keys"],
    "http.users of natter-lookupd": ["http_user_keys"],
};
const KEYS_PER_RUN = 60;
const ACCOUNT_KEYS_OF_MODULES = ["work_queues"];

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
const tables = new Map(
    parsers
        .flatMap((source) => [...source.matchAll(/^(?:static )?const struct block_key (\w+)\[\] = \{([^;]*);/gm)])
        .map(([, name, rows]) => [name, matches(rows, /"([^"]*)"/g).flatMap((names) => names.split(" "))]),
);
const keysLookedUpBy = (source) => matches(source, /\b(?:conf_find|file_in)\(\s*[\w>-]+,\s*"(\w+)"/g);
const candidates = sorted([...documented, ...[...tables.values()].flat()]);

/** Returns the suggestion, or null, for each of <keys> that -t rejects as unknown in this configuration. */
function unknownKeys(title, configuration, keys) {
    const isDaemon = title.includes("lookupd");
    const unknown = new Map();

    // -t prints only its first hundred errors.
    if (keys.length > KEYS_PER_RUN) {
        const parts = [keys.slice(0, KEYS_PER_RUN), keys.slice(KEYS_PER_RUN)];
        return new Map(parts.flatMap((part) => [...unknownKeys(title, configuration, part)]));
    }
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

for (const [title, names] of Object.entries(TABLES)) {
    it(`${title}: the reference lists exactly the keys of its tables`, () => {
        const ofModules = title === "Accounts" ? ACCOUNT_KEYS_OF_MODULES : [];

        assert.deepEqual(
            sorted(sections.get(title).keys),
            sorted([...names.flatMap((name) => tables.get(name)), ...ofModules]),
        );
    });
}

it("tls.certs: the reference lists exactly the keys that are read", () => {
    assert.deepEqual(listedFor("tls.certs", "keys"), sorted(keysLookedUpBy(read("lib/net/tls/settings.c"))));
});

it("no block is missing from the reference or from this test", () => {
    assert.deepEqual(sorted(tables.keys()), sorted(Object.values(TABLES).flat()));
    assert.deepEqual(sorted(sections.keys()), sorted([...Object.keys(TABLES), "tls.certs"]));
    assert.deepEqual(
        sorted(parsers.flatMap(keysLookedUpBy)).filter((key) => !documented.includes(key)),
        [],
    );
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
