"use strict";
// A subject that is valid, but cannot mean what it seems to say, is refused with its cause in every option.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { newFolder, programs } = require("../../support/harness");

const folder = newFolder();
const secretFile = path.join(folder, "secret");
fs.writeFileSync(secretFile, "0123456789abcdef0123456789abcdef0123456789\n");

function check(configuration) {
    const file = path.join(folder, "node.conf");

    fs.writeFileSync(file, configuration);
    const { status, stderr } = spawnSync(programs.node, ["-t", "-c", file], { encoding: "utf8" });
    return { status, stderr };
}

const user = (permissions) => `authorization { users: [ { user: a, password: p, permissions { ${permissions} } } ] }`;
const imported = (entry) => `accounts { A { exports: [ { stream: ">" } ] }, B { imports: [ { ${entry} } ] } }`;
const remote = (key) => `leafnodes { remotes: [ { url: "nats://127.0.0.1", ${key}: @ } ] }`;

// "@" stands for the subject.
const DENY_LISTS = [
    user("publish { deny: @ }"),
    user("subscribe { deny: [ a, @ ] }"),
    "cluster { port: -1, permissions { export { deny: @ } } }",
    "leafnodes { port: -1, authorization { users: [ { user: a, password: p, permissions { pub { deny: @ } } } ] } }",
    `authorization { tokens: [ { secret_file: "${secretFile}", permissions { subscribe { deny: @ } } } ] }`,
    remote("deny_imports"),
    remote("deny_exports"),
];
const OTHER_OPTIONS = [
    user("publish: @"),
    "accounts { A { exports: [ { service: @ } ] } }",
    imported("stream { account: A, subject: @ }"),
    imported("stream { account: A, subject: a }, to: @"),
    imported("stream { account: A, subject: a }, prefix: @"),
    "mappings { @: a }",
    "mappings { a: @ }",
    "unrouted { a: [ { destination: @, weight: 50 } ] }",
    "last_value: @",
    "slow_subscribers: { subject: @, keep: latest }",
    "queue_groups: { subject: @, group: g, single_active: true }",
    "queue_groups: { subject: a, group: @, single_active: true }",
    "work_queues: { subject: @, group: g, max_wait: 1s }",
    "work_queues: { subject: a, group: @, max_wait: 1s }",
    "work_queues: { subject: a, group: g, max_wait: 1s, dead_letter: @ }",
];
const withSubject = (option, subject) => option.replace("@", JSON.stringify(subject));

function assertRefused(configuration, cause) {
    const { status, stderr } = check(configuration);

    assert.equal(status, 1, String(configuration));
    assert.match(stderr, cause, String(configuration));
}

it("every option refuses quotes, lists in a string and line ends", () => {
    for (const option of [...DENY_LISTS, ...OTHER_OPTIONS]) {
        assertRefused(withSubject(option, "“secret.a”"), /begins with U\+201C, a typographic quote/);
        assertRefused(withSubject(option, "secret.a, secret.b"), /a comma/);
        assertRefused(withSubject(option, "secret.a,secret.b"), /"secret.a" is followed by U\+002C, a comma/);
        assertRefused(withSubject(option, "secret.a\r"), /"secret.a" is followed by U\+000D, a line end/);
    }
});

it("every option accepts commas, apostrophes and letters of any script within a subject", () => {
    for (const option of [...DENY_LISTS, ...OTHER_OPTIONS]) {
        const { status, stderr } = check(withSubject(option, "größe.52,13.o’brien.日本.c#.«Dune»"));

        assert.equal(status, 0, stderr);
    }
});

it("each kind of typing error is named", () => {
    const causes = [
        ["secret.a, secret.b", /comma/],
        ["secret.a , other.b", /comma/],
        ["secret.a ,other.b", /comma/],
        ["a.>,b.c", /comma/],
        ["a.b,*.c", /comma/],
        ["a.>;", /semicolon/],
        ["'a.>'", /a quote/],
        ["a.b”", /typographic quote/],
        ["a.>’", /typographic quote/],
        ["a.> “workers”", /typographic quote/],
        ["a.>\u00a0", /U\+00A0, an invisible character/],
        ["\ufeffa.>", /U\+FEFF, an invisible character/],
        ["a.\u200b>", /U\+200B, an invisible character/],
        ["a.＞", /full-width/],
        ["user.{{sub}}.>", /works only in authorization.tokens/],
    ];

    for (const [subject, cause] of causes) assertRefused(withSubject(DENY_LISTS[1], subject), cause);
    assertRefused(Buffer.from(withSubject(DENY_LISTS[0], "größe.>"), "latin1"), /not UTF-8/);
    assertRefused(withSubject(OTHER_OPTIONS[1], "a.b "), /a space/);
});

it("a foreign wildcard is an error in a deny list, and a warning in an allow list", () => {
    const mqtt = "\nmqtt { port: -1 }";

    for (const option of DENY_LISTS) {
        assertRefused(withSubject(option, "secret.#"), /write "secret.>"/);
        assertRefused(withSubject(option, "secret/#") + mqtt, /write "secret.>"/);
    }
    for (const text of [user('publish: "secret.#"'), user('publish { deny: "a/b" }') + mqtt]) {
        const { status, stderr } = check(text);

        assert.equal(status, 0);
        assert.match(stderr, /warning: .* is taken literally/);
    }
});

it("a doubtful comma in a deny list and an empty allow list get a warning", () => {
    assert.match(check(user('publish { deny: "admin.a,billing.b" }')).stderr, /warning: .*one subject with a comma/);
    assert.match(check(user("publish: []")).stderr, /warning: .*an empty list restricts nothing/);
    assert.doesNotMatch(check(user('publish { allow: "geo.52,13", deny: [] }')).stderr, /comma|empty/);
});

it("functions of mappings and blanks around a permission stay valid", () => {
    assert.equal(check('mappings { "a.*.*": "b.{{ partition(3, 1, 2) }}" }').status, 0);
    assert.equal(check(user('subscribe: " jobs.>  workers "')).status, 0);
});

it("a list beyond its limit is refused once, with the limit", () => {
    const list = (count, item) => `[${Array.from({ length: count }, (_, i) => item(i))}]`;
    const imports = (count) =>
        `accounts { A { exports: [ { stream: ">" } ] }, B { imports: ${list(count, (i) => `{ stream { account: A, subject: s${i} } }`)} } }`;
    const denied = (count) =>
        remote("deny_exports").replace(
            "@",
            list(count, (i) => `s${i}`),
        );

    assert.equal(check(imports(1024)).status, 0);
    assertRefused(imports(1100), /^[^\n]*B: there are more than 1024 stream imports[^\n]*\n$/);
    assert.equal(check(denied(2000)).status, 0);
    assertRefused(denied(2100), /^[^\n]*deny_exports: there are more than 2000 subjects[^\n]*\n$/);
});

it("refuses a deny rule whose wildcard or variable is taken literally", () => {
    for (const list of DENY_LISTS) {
        for (const subject of ["[secret.>]", "secret.>#note", "secret.>\ufe0f", "secret.\\u003e", "secret.$PATH.>"])
            assertRefused(withSubject(list, subject), /is taken literally/);
    }
    assert.match(check(user('subscribe { deny: "secret.> admin.>" }')).stderr, /"admin.>" is a queue group/);
});

it("refuses a repeated key that would drop rules", () => {
    for (const configuration of [
        user("publish { deny: a, deny: b }"),
        user("publish { deny: a }, publish { deny: b }"),
        user("publish { deny: a } }, permissions { publish { deny: b }"),
        remote("deny_imports").replace("@", "a, deny_imports: b"),
    ])
        assertRefused(configuration, /is repeated, which would drop the rules of line 1/);
    assert.equal(check(user("publish { deny: a, deny: a }")).status, 0);
});
