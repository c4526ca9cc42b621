"use strict";
// In an allow list, "_INBOX.>" and ">" do not cover the private inboxes of users with tokens.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { joinRaw, startMember, startNode, startServer, until } = require("../../support/harness");
const { tokenEntry, tokenOf } = require("../../support/js/tokens.js");

const PRIVATE = ["_INBOX._user.ann.1", "_INBOX._user-0a1b2c3d.ann.1", "_REPLY.web.1"];
const NAMES = ["_INBOX._user.>", "_INBOX._user-0a1b2c3d.>", "_REPLY.>", "_INBOX.*._http"];

const user = (name, permissions = {}) => `{ user: ${name}, password: x, permissions: ${JSON.stringify(permissions)} }`;
const endUsers = (more = "") => `timeout: 45, tokens: [ ${tokenEntry(`${more}\npermissions { publish: ask }`)} ]`;
const join = (node, name, text) => joinRaw(node.port, { user: name, pass: "x" }, text);
const publish = (subjects) => subjects.map((subject) => `PUB ${subject} 0\r\n\r\n`).join("");

// Returns the subjects that have arrived before the ordinary inbox "_INBOX.end".
async function receivedBy(client) {
    await client.hears(/MSG \S*_INBOX\.end/);
    return [...client.text.matchAll(/^L?MSG (\S+)/gm)].map(([, subject]) => subject).slice(0, -1);
}

// Joins as a service that answers each request with "secret", and then publishes to "_INBOX.end".
async function serve(node, name) {
    const onOperation = ({ head }) => {
        const reply = /^MSG ask \S+ (\S+) \d+/.exec(head)?.[1];
        if (reply) service.post(`PUB ${reply} 6\r\nsecret\r\n${publish(["_INBOX.end"])}`);
    };
    const service = await joinRaw(node.port, { user: name, pass: "x" }, "SUB ask 1\r\n", { onOperation });
}

async function askByHttp(node, authorization) {
    const url = `http://127.0.0.1:${node.websocketPort}/request/ask?timeout_ms=45000`;
    return (await fetch(url, { method: "POST", headers: { authorization } })).text();
}

const SERVICE = user("service", { subscribe: ["ask", "_INBOX.>"], publish: ["_INBOX.>", "_REPLY.>"] });
const READERS = [
    user("inboxes", { subscribe: "_INBOX.>" }),
    user("all", { subscribe: ">" }),
    user("named", { subscribe: [">", ...NAMES] }),
];

it("only an entry that names a private inbox reads it", async (t) => {
    const node = await startMember(t, `authorization { ${endUsers()}, users: [ ${[SERVICE, ...READERS]} ] }`);
    const refused = [
        await join(node, "inboxes", "SUB _INBOX.> 1\r\n"),
        await join(node, "inboxes", "SUB _INBOX.> group 1\r\n"),
        await join(node, "all", "SUB > 1\r\n"),
        await join(node, "all", "SUB *.*.*.* 1\r\nSUB *.*.* 2\r\nSUB _INBOX.end 3\r\n"),
    ];
    const named = await join(node, "named", "SUB > 1\r\n");

    await join(node, "service", publish(["_INBOX.a", ...PRIVATE, "_INBOX.end"]));
    for (const client of refused)
        assert.deepEqual(
            (await receivedBy(client)).filter((subject) => subject !== "_INBOX.a"),
            [],
        );
    assert.deepEqual(await receivedBy(named), ["_INBOX.a", ...PRIVATE]);
    for (const subject of [...PRIVATE, "_INBOX._user.>"])
        assert.match((await join(node, "all", `SUB ${subject} 1\r\n`)).text, /Permissions Violation for Subscription/);
});

it("the reply to an end user's HTTP request is private, too", async (t) => {
    const node = await startMember(t, `authorization { ${endUsers()}, users: [ ${[SERVICE, ...READERS]} ] }`);
    const readers = await Promise.all(["inboxes", "named"].map((name) => join(node, name, "SUB _INBOX.> 1\r\n")));

    await serve(node, "service");
    assert.equal(await askByHttp(node, `Bearer ${tokenOf("ann")}`), "secret");
    for (const reader of readers) assert.deepEqual(await receivedBy(reader), []);
    assert.equal(await askByHttp(node, `Basic ${btoa("inboxes:x")}`), "secret");
});

it("a leaf node gets private inboxes only by name, but its services can reply to them", async (t) => {
    const hub = await startNode(
        ({ leafPort }) => `authorization { ${endUsers()}, users: [ ${[SERVICE, ...READERS]} ] }
            leafnodes { listen: "127.0.0.1:${leafPort}", authorization { timeout: 45 } }`,
        "no_tls: true, http: true",
        { killAfter: t },
    );
    const interest = "LS+ _INBOX.>\r\nLS+ _REPLY.>\r\nLS+ *.hub.*\r\n";
    const joinLeaf = (name, text) => joinRaw(hub.leafPort, { name, user: name, pass: "x" }, text);
    const refused = [await joinLeaf("inboxes", `${interest}LS+ ${PRIVATE[0]}\r\n`), await joinLeaf("all", interest)];
    const named = await joinLeaf("named", interest);

    t.after(() => [...refused, named].forEach((leaf) => leaf.destroy()));
    await join(hub, "all", publish([...PRIVATE, "_R_.hub.1", "_INBOX.end"]));
    for (const leaf of refused) assert.deepEqual(await receivedBy(leaf), []);
    assert.deepEqual(await receivedBy(named), PRIVATE);
    await hub.logs("leafnode.inbox_denied");

    const config = `leafnodes { remotes: [ { url: "nats://service:x@127.0.0.1:${hub.leafPort}" } ] }`;
    await serve(await startServer({ config, killAfter: t }), "anybody");
    await until(async () => (await askByHttp(hub, `Bearer ${tokenOf("ann")}`)) === "secret");
});

it("cluster permissions with _INBOX.> still carry the replies to end users", async (t) => {
    const config = `authorization { ${endUsers()}, users: [ ${SERVICE} ] }`;
    const permissions = 'permissions { import: [ask, "_INBOX.>"], export: [ask, "_INBOX.>"] }';
    const first = await startMember(t, config, [], permissions);

    await serve(await startMember(t, config, [first.routePort], permissions), "service");
    await until(async () => (await askByHttp(first, `Bearer ${tokenOf("ann")}`)) === "secret");
});

it("an import carries a private inbox only if it names it", async (t) => {
    const importer = (name, subject, to) => `${name} { users: [ ${user(name, { subscribe: ["a.>", "_INBOX.>"] })} ]
        imports: [ { stream: { account: A, subject: "${subject}" }, to: "${to}" } ] }`;
    const node = await startMember(
        t,
        `accounts { A { users: [ ${SERVICE} ], exports: [ { stream: ">" } ]
                        imports: [ { service: { account: S, subject: "a.>" }, to: ">" } ] }
            S { users: [ ${user("S", { subscribe: "a.>" })} ], exports: [ { service: "a.>" } ] }
            ${importer("prefixed", ">", "a.>")}
            ${importer("renamed", "_INBOX.>", "a._INBOX.>")}
            ${importer("unchanged", ">", ">")}
            open { users: [ ${user("open")} ], imports: [ { stream: { account: A, subject: ">" } } ] }
            ${importer("named", "_INBOX._user.>", "a.>")} }`,
    );
    const [named, ...refused] = await Promise.all(
        ["named", "prefixed", "renamed", "unchanged", "open", "S"].map((name) =>
            join(node, name, "SUB a.> 1\r\nSUB _INBOX.> 2\r\n"),
        ),
    );

    await join(node, "service", publish([...PRIVATE, "_INBOX.end"]));
    for (const client of refused) assert.deepEqual(await receivedBy(client), []);
    await named.hears(/MSG a\.ann\.1 /);
});

it("a bare > does not read the responses of an imported service", async (t) => {
    const node = await startMember(
        t,
        `accounts { WEB { imports: [ { service: { account: SHOP, subject: ask } } ] }
                    SHOP { users: [ ${[user("service"), ...READERS]} ], exports: [ { service: ask } ] } }
        authorization { ${endUsers("account: WEB")} }`,
    );
    const reader = await join(node, "all", "SUB > 1\r\n");

    await serve(node, "service");
    assert.equal(await askByHttp(node, `Bearer ${tokenOf("ann")}`), "secret");
    assert.deepEqual(await receivedBy(reader), ["ask"]);
});

it("unrouted makes no copy of a late reply to an end user", async (t) => {
    const node = await startMember(t, `unrouted { ">": "dead.>" }`);
    const reader = await join(node, "anybody", "SUB dead.> 1\r\n");

    await join(node, "anybody", publish([...PRIVATE, "_R_.other.1", "_INBOX.end"]));
    assert.deepEqual(await receivedBy(reader), []);
});
