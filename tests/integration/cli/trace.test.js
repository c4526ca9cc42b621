"use strict";
// natter trace and natter pub --confirm: the path of a message, why it ends, and what to try next.
const assert = require("node:assert/strict");
const { after, before, describe, test } = require("node:test");
const { clusterBlock, endAll, startServer, until } = require("../../support/harness");
const { fakeServer, linesWithin, run, runOnTerminal, start } = require("../../support/harness/cli.js");
const { natterNode } = require("./cluster.js");

after(endAll);

/** The output without times and cids. */
const plain = ({ stdout }) => stdout.replaceAll(/^ *[\d.]+ ms {2}|^ {12}/gm, "").replaceAll(/\(cid \d+\)/g, "(cid)");

const accounts = `
    accounts {
      SHOP {
        users: [
          { user: ann, password: pw }
          { user: bob, password: pw, permissions: { publish: { deny: ["secret.>", "$SYS.>"] }, subscribe: { deny: "private.pay" } } }
          { user: mute, password: pw, permissions: { publish: "news.>" } }
          { user: deaf, password: pw, permissions: { subscribe: "news.>" } }
        ]
        mappings: { "old.*": "new.$1" }
        exports: [{ stream: "shared.>" }]
        imports: [{ service: { account: BANK, subject: pay } }]
      }
      BANK {
        users: [{ user: carl, password: pw }]
        exports: [{ service: pay, allow_trace: true }]
        imports: [{ stream: { account: SHOP, subject: "shared.>" } }]
      }
    }
    no_auth_user: ann`;

// NATTER_NODE may name a nats-server from 2.11 on, which says less.
const server = process.env.NATTER_NODE ?? natterNode;
const isNatter = server === natterNode;

describe("two servers", () => {
    let n1, n2;

    const member = (name, routes) =>
        startServer({
            program: server,
            config: (node) => `server_name: ${name}, ${clusterBlock(node, routes)} ${accounts}`,
        });

    const as = (user) => ["--user", user, "--password", "pw"];
    const natter = (...args) => run([...args, "-s", n1.url]);

    async function listen(at, ...args) {
        const program = start(["sub", ...args, "-s", at.url]);
        await program.says("stderr", /listening on/);
        return program;
    }

    /** Waits until n1 knows so many subscribers of <subject>. */
    const reaches = (subject, count) =>
        until(
            async () => JSON.parse((await natter("trace", subject, "--json")).stdout).reached === count,
            `subscribers of ${subject}`,
        );

    before(async () => {
        n1 = await member("n1", []);
        n2 = await member("n2", [n1.routePort]);
        await listen(n2, "joined");
        await reaches("joined", 1);
    });

    after(async () => {
        for (const node of [n1, n2]) await node.stop();
    });

    test("trace shows the path and delivers nothing; --deliver and pub --confirm deliver", async () => {
        const near = await listen(n1, "new.*", "--raw", "-n", "2");
        const far = await listen(n2, "new.a", "--raw", "-n", "2");
        await reaches("new.a", 2);
        const traced = await natter("trace", "old.a", "only traced");
        assert.equal(traced.status, 0);
        assert.match(traced.stdout, /^ {2}0\.000 ms {2}n1: /);
        assert.ok(
            plain(traced).startsWith(`n1: old.a in account SHOP
├─ a mapping changes the subject to new.a
├─ ✓ client "natter sub" (cid), subscribed to new.*
└─ route to n2
   └─ ✓ client "natter sub" (cid), subscribed to new.a

The message would reach 2 subscribers. It was not delivered; --deliver does that.
`),
            traced.stdout,
        );
        assert.match(
            (await natter("trace", "old.a", "one", "--deliver")).stdout,
            /^The message reached 2 subscribers\.$/m,
        );
        const confirmed = await natter("pub", "old.a", "two", "--confirm");
        assert.match(confirmed.stdout, /^The message reached 2 subscribers\.$/m);
        assert.equal(confirmed.status, 0);
        for (const sub of [near, far]) assert.equal((await sub.ends()).stdout, "one\ntwo\n");
    });

    test("without a subscriber it names the account and similar subscriptions", async () => {
        await listen(n1, "orders.*", "Orders.eu.paid", "orders>", "odrers.eu.paid", "unrelated.paid.x.y.z.w");
        const confirmed = await natter("pub", "orders.eu.paid", "x", "--confirm");
        assert.equal(confirmed.status, 4);
        const text = plain(confirmed);
        assert.match(
            text,
            /^n1: orders.eu.paid in account SHOP\n└─ ✗ nobody subscribes to orders.eu.paid\n\nThe message reached nobody\.$/m,
        );
        assert.match(text, /^ {4}orders\.\* of client "natter sub" \(cid\) at n1: \* matches exactly one token/m);
        assert.match(text, /^ {4}Orders\.eu\.paid of .*: upper and lower case differ$/m);
        assert.match(text, /^ {4}orders> of .*: only \* and > are wildcards/m);
        assert.match(text, /^ {4}odrers\.eu\.paid of /m);
        assert.doesNotMatch(text, /unrelated/);
        assert.doesNotMatch(text, /that answered|another account|report lost/);
    });

    test("without a cause it names the servers and what to try", async () => {
        const { stdout } = await natter("trace", "zzz");
        assert.match(stdout, /'natter server account NAME'[^]*that answered: n[12]/);
        assert.doesNotMatch(stdout, /has no routes/);
    });

    test("a server without routes is named first", { skip: !isNatter }, async () => {
        const alone = await member("n3", []);
        assert.match(
            (await run(["trace", "zzz", "-s", alone.url])).stdout,
            /nobody\.\n- n3 has no routes to other servers/,
        );
        await alone.stop();
    });

    test("it names a subscription that a mapping keeps the message from", async () => {
        await listen(n1, "old.b");
        assert.match((await natter("trace", "old.b")).stdout, /old\.b of .*: it would match without the mapping/);
    });

    test("a user that may not ask for subscriptions still gets advice", async () => {
        const traced = await natter("trace", "nothing", ...as("bob"));
        assert.equal(traced.status, 4);
        assert.match(traced.stdout, /do not tell this user about similar subscriptions/);
    });

    test("permissions of the sender and of the receiver are named", async () => {
        const refused = await natter("trace", "secret.a", ...as("bob"));
        assert.equal(refused.status, 1);
        assert.match(refused.stdout, /✗ the sender may not publish/);
        await listen(n1, "private.*", ...as("bob"));
        const denied = await natter("trace", "private.pay");
        assert.equal(denied.status, 4);
        assert.match(denied.stdout, /✗ client .* it may not receive this subject/);
        if (isNatter) assert.match(refused.stdout + denied.stdout, /\(deny "secret\.>"\)[^]*\(deny "private\.pay"\)/);
    });

    test("nothing is sent if the user may not use its inbox", async () => {
        const sub = await listen(n1, "news.a", "--raw", "-n", "1");
        for (const [user, verb] of [
            ["mute", "publish"],
            ["deaf", "subscribe"],
        ]) {
            const pub = await natter("pub", "news.a", "lost", "--confirm", ...as(user));
            assert.equal(pub.status, 1);
            assert.match(
                pub.stderr,
                new RegExp(
                    `not sent: this user may not ${verb} to its inbox.*\n.*allow '_INBOX.>' in its ${verb} permissions`,
                ),
            );
        }
        assert.equal(
            (await natter("pub", "news.a", "sent", "--confirm", "--inbox-prefix", "news.inbox", ...as("mute"))).status,
            0,
        );
        assert.equal((await sub.ends()).stdout, "sent\n");
    });

    test("an import without allow_trace ends the trace, which is no failure", async () => {
        const sub = await listen(n1, "shared.a", "-n", "1", ...as("carl"));
        const pub = await natter("pub", "shared.a", "x", "--confirm");
        assert.equal(pub.status, 0);
        assert.match(
            pub.stdout,
            /\? stream import: shared\.a in account BANK; the trace ends here\n\nThe message went on/,
        );
        await sub.ends();
    });

    test("the trace follows a service import with allow_trace", async () => {
        await listen(n1, "pay", ...as("carl"));
        assert.match(
            plain(await natter("trace", "pay")),
            /├─ service import: pay in account BANK\n└─ ✓ client .* in account BANK, subscribed to pay\n/,
        );
    });

    test("members of a queue group that were not chosen are listed", { skip: !isNatter }, async () => {
        for (let i = 0; i < 2; i++) await listen(n1, "jobs", "--queue", "workers");
        const text = plain(await natter("trace", "jobs"));
        assert.match(
            text,
            /├─ ✓ client .*, for queue group workers\n└─ not chosen this time in queue group workers:\n {3}└─ client "natter sub" \(cid\), subscribed to jobs, at n1\n\n/,
        );
    });

    test("lines fit on a terminal", async () => {
        const lines = linesWithin(
            60,
            await runOnTerminal(["trace", "a.long.subject.that.nobody.wants.at.all", "-s", n1.url], {}, 60),
        );
        assert.ok(lines.includes("The message would reach nobody."));
    });
});

// --- servers that say anything -------------------------------------------------------------------

/** Runs a command with a server that answers the message to `a` with <events>. It is an old one without them. */
async function withEvents(events, args) {
    const published = [];
    let inbox, sid;
    const message = (text) => `MSG ${inbox} ${sid} ${Buffer.byteLength(text)}\r\n${text}\r\n`;
    const fake = await fakeServer((line) => {
        const words = line.split(/ +/);
        if (words[0] === "SUB") [inbox, sid] = [words[1], words.at(-1)];
        if (words[0] !== "HPUB") return undefined;
        published.push(words[1]);
        if (words[1] === inbox) return message(events === null ? "" : "{}");
        return events.map((event) => message(typeof event === "string" ? event : JSON.stringify(event))).join("");
    });
    try {
        return Object.assign(await run([...args, "-s", fake.url]), { published });
    } finally {
        fake.close();
    }
}

const event = (hop, entries, more = {}) => ({
    server: { name: "f", ver: "2.11.0-natter.0.1.0" },
    request: { header: hop === "" ? {} : { "Nats-Trace-Hop": [hop] } },
    events: [
        { type: "in", kind: hop === "" ? 0 : 1, acc: "A", subj: "a" },
        ...entries.map((entry) => ({ type: "eg", ...entry })),
    ],
    ...more,
});

test("a server that does not trace never gets the message", async () => {
    for (const args of [
        ["trace", "a"],
        ["pub", "a", "x", "--confirm"],
    ]) {
        const result = await withEvents(null, args);
        assert.equal(result.status, 1);
        assert.match(result.stderr, /not sent: the server at .* does not trace messages/);
        assert.ok(!result.published.includes("a"));
    }
});

test("events may come in any order, between other messages", async () => {
    const result = await withEvents(
        [
            "no JSON",
            "[]",
            event("1.1", [{ kind: 0, cid: 7 }]),
            event("1", [{ kind: 4, name: "edge", hop: "1.1" }]),
            event("", [{ kind: 1, name: "n2", hop: "1" }]),
        ],
        ["trace", "a", "--json"],
    );
    const { events, ...rest } = JSON.parse(result.stdout);
    assert.deepEqual(rest, { delivered: false, reached: 1, unknown: 0, complete: true });
    assert.deepEqual(
        events.map((e) => e.events[0].kind),
        [0, 1, 1],
    );
});

test("it does not wait for an old peer, but for a silent one", async () => {
    const error =
        "Message delivered but remote does not support message tracing so no trace event generated from there";
    const old = await withEvents(
        [event("", [{ kind: 1, name: "old", hop: "1", error }])],
        ["pub", "a", "", "--confirm", "-t", "1h"],
    );
    assert.equal(old.status, 0);
    assert.match(old.stdout, /\? route to old: that server has interest, but does not trace/);
    const silent = await withEvents([event("", [{ kind: 1, name: "n2", hop: "1" }])], ["trace", "a", "-t", "3s"]);
    assert.equal(silent.status, 5);
    assert.match(silent.stdout, /\? route to n2: no trace from there/);
});

test("reasons, slow receivers and members elsewhere are explained", async () => {
    const { stdout } = await withEvents(
        [
            event(
                "",
                [
                    { kind: 0, cid: 1, pending: 5_000_000, queue: "q" },
                    { kind: 1, cid: 2, name: "n2", error: "x", reason: "out_of_memory" },
                    { kind: 1, cid: 3, name: "n3", error: "x", reason: "from_the_future" },
                ],
                {
                    members: [
                        { kind: 0, cid: 1, queue: "q" },
                        { kind: 1, cid: 2, name: "n2", queue: "q", count: 3 },
                    ],
                    omitted: 4,
                },
            ),
        ],
        ["trace", "a"],
    );
    assert.match(stdout, /✓ client \(cid 1\), for queue group q; it is behind: 5\.0+ MB pending/);
    assert.match(stdout, /✗ route to n2: .*memory/);
    assert.match(stdout, /✗ route to n3: from_the_future/);
    assert.match(stdout, /and 4 more/);
    assert.match(stdout, /queue group q:\n +└─ 3 members at n2\n/);
});

test("a slow route is blamed, not the subscriber behind it", async () => {
    const far = event("1", [{ kind: 0, cid: 7, pending: 900_000 }]);
    far.events[0].ts = "2026-01-01T00:00:00.800Z";
    const route = { kind: 1, name: "n2", hop: "1", ts: "2026-01-01T00:00:00.000Z" };
    const silent = { kind: 1, name: "n3", hop: "2" }; // makes the trace take that long
    const { stdout } = await withEvents(
        [event("", [{ ...route, dropped: 1200 }, silent]), far],
        ["trace", "a", "-t", "3s"],
    );
    assert.match(
        stdout,
        /route to n2; it is slow: the message took 800\.0 ms; full routes of f have dropped 1,200 messages of this account/,
    );
    assert.match(stdout, /report routes[^]*report lost/);
    assert.doesNotMatch(stdout, /is behind|reads too slowly/);
});

test("malicious events neither control the terminal nor flood it", async () => {
    const chain = Array.from({ length: 100 }, (_, i) =>
        event(`d${i}`, [
            { kind: 1, hop: `d${i + 1}` },
            { kind: 1, hop: "d0" },
        ]),
    );
    const crowd = Array.from({ length: 1000 }, (_, cid) => ({ kind: 0, cid, name: `\x1b[2J\n${"x".repeat(500)}` }));
    const { status, stdout } = await withEvents(
        [...chain, event("d100", []), event("", [{ kind: 1, hop: "d0" }, { kind: [], ts: 5, name: {} }, ...crowd])],
        ["trace", "a"],
    );
    assert.equal(status, 0);
    assert.doesNotMatch(stdout, /\x1b/);
    assert.match(stdout, /\\x1b\[2J\\x0ax/);
    assert.match(stdout, /would reach 1001 subscribers/);
    assert.ok(stdout.length < 20_000, `${stdout.length} bytes`);
});

test("headers of the trace are refused", async () => {
    assert.equal((await run(["pub", "a", "", "--confirm", "-H", "Nats-Trace-Only: true"])).status, 2);
});
