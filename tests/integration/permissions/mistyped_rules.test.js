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
    const subject = "größe.52,13.o’brien.日本.c#.«Dune»";
    const exact = (option) => option.replace("@", "[ { subject: @ } ]");

    for (const option of [...DENY_LISTS.slice(2).map(exact), exact(DENY_LISTS[0]), ...OTHER_OPTIONS]) {
        const { status, stderr } = check(withSubject(option, subject));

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

it("a foreign wildcard is an error in a permission, and a warning in an export", () => {
    const mqtt = "\nmqtt { port: -1 }";

    for (const option of DENY_LISTS) {
        assertRefused(withSubject(option, "secret.#"), /write "secret.>"/);
        assertRefused(withSubject(option, "secret/#") + mqtt, /write "secret.>"/);
    }
    assertRefused(user('publish: "secret.#"'), /write "secret.>"; if you do mean this subject/);
    assertRefused(user('publish { deny: "a/b" }') + mqtt, /write "a.b"/);
    assertRefused(user('subscribe: "user.{{sub}}.>"'), /works only in authorization.tokens/);
    assert.equal(check(user('publish { allow: { subject: "c.#" }, deny: { subject: "a/b" } }') + mqtt).status, 0);

    const { status, stderr } = check(withSubject(OTHER_OPTIONS[1], "secret.#"));
    assert.equal(status, 0);
    assert.match(stderr, /warning: .* is taken literally/);
});

it("refuses a doubtful comma or queue group in a deny list, unless the entry has its long form", () => {
    for (const list of DENY_LISTS) assertRefused(withSubject(list, "admin.a,billing.b"), /one subject with a comma/);
    assertRefused(user('subscribe { deny: "secret.> admin.>" }'), /write { subject: "secret.>", queue: "admin.>" }/);
    assert.equal(check(user('subscribe { deny: { subject: "jobs.>", queue: "team.*" } }')).status, 0);
    assert.equal(check(user('publish { allow: "geo.52,13", deny: [] }')).status, 0);
    assertRefused(user('subscribe { deny: { subject: "a b" } }'), /expected one subject/);
    assertRefused(user("subscribe { deny: { queue: q } }"), /expected one subject/);
    assertRefused(user("publish { deny: { subject: a, queue: q } }"), /not a valid subject/);
    assertRefused(remote("deny_imports").replace("@", "{ subject: a, queue: q }"), /expected a subject/);
});

it("refuses an empty list that would allow everything", () => {
    for (const permissions of [
        "subscribe: []",
        "publish: []",
        "subscribe { allow: [], deny: a }",
        "sub: [], allow_responses: true",
    ])
        assertRefused(user(permissions), /an empty list would allow every subject/);
    assertRefused("cluster { port: -1, permissions { import: [] } }", /an empty list would allow every subject/);
    assertRefused(
        "authorization { users: [ { user: a, password: p, allowed_connection_types: [] } ] }",
        /an empty list would allow every type/,
    );
    for (const permissions of ["publish: [], allow_responses: true", 'subscribe { allow: [], deny: ">" }'])
        assert.equal(check(user(permissions)).status, 0, permissions);
});

const ACCOUNT_RULES = [
    'last_value: "a.>"',
    "mappings { a: b }",
    "unrouted { a: b }",
    "queue_groups: { subject: a, group: g, single_active: true }",
    "work_queues: { subject: a, group: g, max_wait: 1s }",
];
const IN_ACCOUNT = "accounts { A { users: [ { user: a, password: p } ] } }";

it("refuses rules of the global account if all clients are in other accounts", () => {
    const ofUsers = [
        "authorization { default_permissions { publish: a } }",
        "authorization { limits { max_payload: 1 } }",
    ];
    const entrances = [
        "authorization { users: [ { user: b, password: p } ] }",
        'leafnodes { remotes: [ { url: "nats://127.0.0.1" } ] }',
        "leafnodes { port: -1, authorization { user: b, password: p } }",
    ];

    for (const rule of [...ACCOUNT_RULES, ...ofUsers]) {
        for (const more of ["", "no_auth_user: a", "leafnodes { port: -1 }"])
            assertRefused([IN_ACCOUNT, rule, more].join("\n"), /applies only to the global account/);
    }
    for (const entrance of entrances)
        assert.equal(check([IN_ACCOUNT, ...ACCOUNT_RULES.slice(0, 4), entrance].join("\n")).status, 0, entrance);
    assert.equal(check(`${ACCOUNT_RULES[0]}\nauthorization { users: [] }`).status, 0);
    assert.equal(check(`${IN_ACCOUNT}\nlast_value: []`).status, 0);
});

it("refuses rules of an account that nobody can enter, unless it has an empty list of users", () => {
    for (const rule of ACCOUNT_RULES) {
        assertRefused(`${user("")}\naccounts { A { ${rule} } }`, /no client can enter the account A/);
        assert.equal(check(`${user("")}\naccounts { A { users: [], ${rule} } }`).status, 0);
    }
});

it("refuses a rule that an earlier one hides, and the storing of inboxes", () => {
    const lists = {
        last_value: "{ subject: @ }",
        slow_subscribers: "{ subject: @, keep: latest }",
        queue_groups: "{ subject: @, group: g, single_active: true }",
    };

    for (const [option, rule] of Object.entries(lists)) {
        const list = (...subjects) => `${option}: [ ${subjects.map((subject) => withSubject(rule, subject))} ]`;

        assertRefused(list("a.>", "a.b.*"), /the rule for "a.b.\*" never applies.*before the rule for "a.>"/);
        assert.equal(check(list("a.b.*", "a.>", "*.b.c")).status, 0);
    }
    assertRefused('last_value: "_INBOX.>"', /never stored/);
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
