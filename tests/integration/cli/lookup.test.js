"use strict";
// natter lookup, subjects, services and accounts
const assert = require("node:assert/strict");
const { test } = require("node:test");
const { ago, cells, fakeLookupd, page, refusal } = require("./lookupd.js");
const { linesWithin, run, runOnTerminal, start } = require("../../support/harness/cli.js");

const where = (name, interest) => ({
    id: `ID-${name}`,
    name,
    cluster: "shop",
    zone: "eu",
    state: "up",
    client_urls: [`nats://${name}:4222`],
    interest,
});

test("lookup shows a row for each subject, queue group and node", async () => {
    const found = [
        where("n1", [
            { subject: "orders.*", plain: true, queues: [{ name: "workers", members: 3 }] },
            { subject: "orders.paid", plain: false, queues: [{ name: "audit", members: 1 }] },
        ]),
        where("n2", [{ subject: "orders.>", plain: true, queues: [] }]),
    ];
    const d = await fakeLookupd(({ query }) => ({ subject: query.subject, ...page("nodes", found, query) }));
    const lookup = await run(["lookup", "orders.paid", "-l", d.url, "--cluster", "shop"]);
    const json = await run(["lookup", "orders.*", "-l", d.url, "--json"]);
    d.close();
    assert.equal(lookup.status, 0);
    assert.deepEqual(cells(lookup.stdout), [
        ["SUBJECT", "QUEUE", "MEMBERS", "NODE", "CLUSTER", "ZONE", "STATE", "ADDRESS"],
        ["orders.*", "-", "-", "n1", "shop", "eu", "up", "nats://n1:4222"],
        ["orders.*", "workers", "3", "n1", "shop", "eu", "up", "nats://n1:4222"],
        ["orders.paid", "audit", "1", "n1", "shop", "eu", "up", "nats://n1:4222"],
        ["orders.>", "-", "-", "n2", "shop", "eu", "up", "nats://n2:4222"],
    ]);
    assert.deepEqual([d.requests[0].path, d.requests[0].query.cluster], ["/lookup", "shop"]);
    assert.equal(d.requests[1].query.subject, "orders.*");
    assert.deepEqual(JSON.parse(json.stdout).nodes, found);
});

test("lookup reports how many subjects are not shown", async () => {
    const found = [
        { ...where("n1", [{ subject: "a.1", plain: true, queues: [] }]), interest_total: 41 },
        { ...where("n2", [{ subject: "a.2", plain: true, queues: [] }]), interest_total: 3 },
        { ...where("n3", [{ subject: "a.3", plain: true, queues: [] }]), interest_total: 1 },
    ];
    const d = await fakeLookupd(({ query }) => page("nodes", found, query));
    const some = await run(["lookup", "a.*", "-l", d.url]);
    const all = await run(["lookup", "a.*", "-l", d.url, "--offset", "2"]);
    d.close();
    assert.match(some.stderr, /42 more subjects of these nodes are not shown; 'natter subjects' lists all/);
    assert.doesNotMatch(all.stderr, /more subject/);
});

test("lookup says that a wildcard may be a last_value rule, and how to find the clients", async () => {
    const d = await fakeLookupd(({ query }) =>
        page("nodes", [where("n1", [{ subject: query.subject, plain: true }])], query),
    );
    const wildcard = await run(["lookup", "user.>", "-l", d.url]);
    const literal = await run(["lookup", "user.bob", "-l", d.url]);
    d.close();
    assert.match(wildcard.stderr, /last_value rule.*natter server report connections --subject/s);
    assert.equal(literal.stderr, "");
});

test("lookup of a subject without subscribers exits with 6", async () => {
    const d = await fakeLookupd(() => refusal(404, "SUBJECT_NOT_FOUND"));
    const lookup = await run(["lookup", "a.b", "-l", d.url]);
    d.close();
    assert.equal(lookup.status, 6);
    assert.equal(lookup.stdout, "");
    assert.match(lookup.stderr, /no subscribers for 'a\.b'/);
});

test("an empty list names the account that was searched", async () => {
    const d = await fakeLookupd(({ path, query }) => page(path.slice(1), [], query));
    for (const command of [["subjects"], ["subjects", "a"], ["service", "list"]]) {
        const global = await run([...command, "-l", d.url]);
        const shop = await run([...command, "-l", d.url, "--account", "SHOP"]);
        assert.match(global.stderr, / in account \$G; --account searches another one/);
        assert.match(shop.stderr, / in account SHOP\n$/);
    }
    d.close();
});

test("subjects shows queue groups and their members", async () => {
    const subjects = [
        { subject: "a", cluster: "shop", nodes: 2, queues: [] },
        {
            subject: "b",
            cluster: "shop",
            nodes: 1,
            queues: [
                { name: "q", members: 3, nodes: 1 },
                { name: "r", members: 1, nodes: 1 },
            ],
        },
        "odd",
    ];
    const d = await fakeLookupd(({ query }) => page("subjects", subjects, query));
    const shown = await run(["subjects", "a b.", "-l", d.url]);
    const json = await run(["subjects", "-l", d.url, "--json"]);
    d.close();
    assert.equal(shown.status, 0);
    assert.deepEqual(cells(shown.stdout), [
        ["SUBJECT", "CLUSTER", "NODES", "QUEUES"],
        ["a", "shop", "2", "-"],
        ["b", "shop", "1", "q (3), r (1)"],
    ]);
    assert.equal(d.requests[0].query.prefix, "a b.");
    assert.equal(d.requests[1].query.prefix, undefined);
    assert.deepEqual(JSON.parse(json.stdout).subjects, subjects);
});

test("service list lists services, and the instances of one", async () => {
    const services = [
        {
            name: "billing",
            cluster: "shop",
            status: "degraded",
            instances: 2,
            ok: 1,
            silent: 1,
            nodes: 1,
            requests: 70,
            errors: 3,
            average_ms: 1.5,
            since: ago(7205),
        },
    ];
    const instances = [
        {
            id: "I1",
            cluster: "shop",
            zone: "eu",
            node: { id: "X", name: "n1", zone: "eu" },
            since: ago(3 * 86400 + 60),
            status: "ok",
            version: "1.0.0",
            requests: 35,
            errors: 0,
            average_ms: 0.25,
        },
    ];
    const d = await fakeLookupd(({ path, query }) =>
        path === "/services"
            ? page("services", services, query)
            : { name: "billing", ...page("instances", instances, query) },
    );
    const all = await run(["service", "list", "-l", d.url]);
    const one = await run(["service", "list", "bill/ing?", "-l", d.url, "--cluster", "shop"]);
    d.close();
    assert.deepEqual(cells(all.stdout), [
        ["NAME", "STATUS", "INSTANCES", "CLUSTER", "NODES", "REQUESTS", "ERRORS", "TIME", "UP"],
        ["billing", "degraded", "1 ok, 1 silent", "shop", "1", "70", "3", "1.5 ms", "2h"],
    ]);
    assert.deepEqual(cells(one.stdout), [
        ["INSTANCE", "STATUS", "VERSION", "CLUSTER", "NODE", "ZONE", "REQUESTS", "ERRORS", "TIME", "UP"],
        ["I1", "ok", "1.0.0", "shop", "n1", "eu", "35", "0", "0.25 ms", "3d"],
    ]);
    assert.match(d.requests[1].target, /^\/services\/bill%2Fing%3F\?cluster=shop&/);
});

test("long names fit a terminal of 80 columns, and --wide shows them whole", async () => {
    const name = "orders.europe.germany.berlin.shop-17.paid";
    const queues = [{ name: `${name}.workers`, members: 1 }];
    const cluster = "D".padEnd(55, "A"); // as a node makes it up
    const lists = {
        "/lookup": {
            nodes: [
                {
                    ...where(`${name}.node`, [{ subject: name, plain: false, queues }]),
                    client_urls: ["10.123.45.67:4222"],
                },
            ],
        },
        "/subjects": { subjects: [{ subject: name, cluster, nodes: 1, queues }] },
        "/services": {
            services: [
                {
                    name,
                    cluster,
                    instances: 1,
                    silent: 0,
                    nodes: 1,
                    requests: 70,
                    errors: 3,
                    average_ms: 1.5,
                    since: ago(60),
                },
            ],
        },
    };
    const d = await fakeLookupd(({ path, query }) => {
        const [[list, rows]] = Object.entries(lists[path]);
        return page(list, rows, query);
    });
    for (const command of [["lookup", name], ["subjects"], ["service", "list"]]) {
        const shown = await runOnTerminal([...command, "-l", d.url]);
        const wide = await runOnTerminal([...command, "-l", d.url, "--wide"]);
        assert.match(shown.stdout, /\norders\S*\.\.\.\S*paid /);
        linesWithin(80, shown);
        assert.ok(wide.stdout.includes(`\n${name} `), wide.stdout);
    }
    d.close();
});

test("--account and --cluster are passed to the daemon", async () => {
    const d = await fakeLookupd(({ path, query }) =>
        page({ "/lookup": "nodes", "/subjects": "subjects", "/services": "services" }[path] ?? "instances", [], query),
    );
    const commands = [["lookup", "a"], ["subjects"], ["service", "list"], ["service", "list", "billing"]];
    for (const command of commands) await run([...command, "-l", d.url, "--account", "A&B", "-c", "shop"]);
    await run(["subjects", "-l", d.url]);
    d.close();
    assert.deepEqual(
        d.requests.map(({ query }) => [query.account, query.cluster]),
        [...commands.map(() => ["A&B", "shop"]), [undefined, undefined]],
    );
});

test("accounts lists accounts with subscriptions", async () => {
    const known = [
        { name: "$G", subjects: 12, nodes: 3 },
        { name: "SHOP", subjects: 4, nodes: 1 },
    ];
    const d = await fakeLookupd(({ query }) => page("accounts", known, query));
    const accounts = await run(["accounts", "-l", d.url, "--cluster", "shop"]);
    d.close();
    assert.equal(accounts.status, 0);
    assert.deepEqual(cells(accounts.stdout), [
        ["ACCOUNT", "SUBJECTS", "NODES"],
        ["$G", "12", "3"],
        ["SHOP", "4", "1"],
    ]);
    assert.deepEqual([d.requests[0].path, d.requests[0].query.cluster], ["/accounts", "shop"]);
});

test("service list exits with 6 for an unknown service", async () => {
    const d = await fakeLookupd(() => refusal(404, "SERVICE_NOT_FOUND"));
    const services = await run(["service", "list", "billing", "-l", d.url]);
    d.close();
    assert.equal(services.status, 6);
    assert.match(services.stderr, /no service 'billing' is running/);
});

test("a long list is printed while it arrives, as one table or one document", async () => {
    const all = Array.from({ length: 7000 }, (_, i) => ({
        subject: `s.${7000 - i}`,
        cluster: "shop",
        nodes: 1,
        queues: [],
    }));
    for (const flags of [[], ["--json"]]) {
        let program;
        const d = await fakeLookupd(({ query }) => async (response) => {
            if (query.offset === "6000") await program.says("stdout", /s\.7000/);
            response.end(JSON.stringify(page("subjects", all, query)));
        });
        program = start(["subjects", "-l", d.url, "--timeout", "60s", ...flags]);
        const { status, stdout, stderr } = await program.ends();
        d.close();
        assert.deepEqual([status, stderr], [0, ""]);
        if (flags.length > 0) {
            assert.deepEqual(JSON.parse(stdout), { subjects: all, total: 7000, offset: 0, limit: 7000 });
        } else {
            assert.deepEqual(
                cells(stdout).map(([subject]) => subject),
                ["SUBJECT", ...all.map(({ subject }) => subject)],
            );
            assert.equal(
                new Set(
                    stdout
                        .trimEnd()
                        .split("\n")
                        .map((line) => line.search(/CLUSTER|shop/)),
                ).size,
                1,
            );
        }
    }
});

test("a long list is not continued with the rows of another daemon", async () => {
    const all = Array.from({ length: 7000 }, (_, i) => ({ name: `A${i}` }));
    const first = await fakeLookupd(({ query }) =>
        query.offset === "5000" ? refusal(503, "STOPPING") : page("accounts", all, query),
    );
    const second = await fakeLookupd(({ query }) => page("accounts", all, query));
    const accounts = await run(["accounts", "-l", `${first.url},${second.url}`]);
    first.close();
    second.close();
    assert.equal(accounts.status, 1);
    assert.match(accounts.stderr, /the list ends after 3000 rows/);
});

test("the answers of a full daemon are called incomplete, and not empty", async () => {
    const d = await fakeLookupd(() => ({
        nodes: [],
        subjects: [],
        accounts: [],
        services: [],
        instances: [],
        total: 0,
        incomplete_nodes: ["n1"],
    }));
    for (const command of ["lookup a", "lookup a --json", "subjects", "accounts", "service list", "service list a"]) {
        const { status, stderr } = await run([...command.split(" "), "-l", d.url]);
        assert.equal(status, 1, command);
        assert.match(stderr, /^natter: the answer is incomplete: .* of 1 node; .*\n$/);
    }
    d.close();
});
