"use strict";
// natter nodes: lists, details, JSON and pages
const assert = require("node:assert/strict");
const { test } = require("node:test");
const { ago, cells, fakeLookupd, node, page, refusal } = require("./lookupd.js");
const { run, runOnTerminal } = require("../../support/harness/cli.js");

const tombstone = {
    id: "ID-n9",
    name: "n9",
    cluster: "shop",
    reason: "silent",
    since: ago(2 * 3600 + 20.5 * 60),
    until: new Date(Date.now() + 39.5 * 60_000).toISOString(),
};

test("nodes shows a row for each node, with readable times and sizes", async () => {
    const d = await fakeLookupd(({ query }) => page("nodes", [node("n1"), node("n2")], query, { tombstones: [] }));
    const nodes = await run(["nodes", "-l", d.url]);
    d.close();
    assert.equal(nodes.status, 0);
    assert.equal(nodes.stderr, "");
    const [head, first, second, ...rest] = cells(nodes.stdout);
    assert.deepEqual(head, [
        "NAME",
        "CLUSTER",
        "ZONE",
        "STATE",
        "UP",
        "CLIENTS",
        "SUBJECTS",
        "CPU",
        "MEMORY",
        "VERSION",
        "ADDRESS",
        "ID",
    ]);
    assert.deepEqual(first, [
        "n1",
        "shop",
        "eu",
        "up",
        "3h5m",
        "12",
        "7",
        "3.2%",
        "12.4 MB",
        "0.1.0",
        "nats://n1:4222",
        "ID-n1",
    ]);
    assert.equal(second[0], "n2");
    assert.deepEqual(rest, []);
});

test("nodes are sorted by name", async () => {
    const d = await fakeLookupd(({ query }) => page("nodes", [node("n2"), node("n3"), node("n1")], query));
    const nodes = await run(["nodes", "-l", d.url]);
    d.close();
    assert.deepEqual(
        cells(nodes.stdout).map(([name]) => name),
        ["NAME", "n1", "n2", "n3"],
    );
});

test("--sort puts the highest values first, then --limit selects", async () => {
    const load = (connections, cpu, mem) => ({ load: { connections, cpu, mem } });
    const nodes = [
        node("n4", { load: null }),
        node("n2", load(9, 1, 20)),
        node("n1", load(10, 2, 10)),
        node("n3", load(1, 30, 3)),
    ];
    const d = await fakeLookupd(({ query }) => page("nodes", nodes, query));
    const orders = {
        clients: ["n1", "n2", "n3", "n4"],
        cpu: ["n3", "n1", "n2", "n4"],
        memory: ["n2", "n1", "n3", "n4"],
        name: ["n1", "n2", "n3", "n4"],
    };
    for (const [key, order] of Object.entries(orders)) {
        const all = await run(["nodes", "-l", d.url, "--sort", key]);
        assert.deepEqual(
            cells(all.stdout)
                .slice(1)
                .map(([name]) => name),
            order,
            key,
        );
        const part = JSON.parse(
            (await run(["nodes", "-l", d.url, "--sort", key, "--limit", "2", "--offset", "1", "--json"])).stdout,
        );
        assert.deepEqual(
            part.nodes.map(({ name }) => name),
            order.slice(1, 3),
            key,
        );
        assert.deepEqual([part.limit, part.offset, part.total], [2, 1, 4]);
    }
    const asked = d.requests.length;
    const wrong = await run(["nodes", "-l", d.url, "--sort", "size"]);
    d.close();
    assert.equal(wrong.status, 2);
    assert.match(wrong.stderr, /--sort takes one of clients, cpu, memory, name, not 'size'/);
    assert.equal(d.requests.length, asked);
});

test("nodes lists former nodes below the others", async () => {
    const d = await fakeLookupd(({ query }) => page("nodes", [node("n1")], query, { tombstones: [tombstone] }));
    const nodes = await run(["nodes", "-l", d.url]);
    d.close();
    const rows = cells(nodes.stdout);
    assert.deepEqual(rows[3], ["FORMER NODE", "CLUSTER", "REASON", "LEFT AGO", "LISTED FOR", "ID"]);
    assert.deepEqual(rows[4].slice(0, 4), ["n9", "shop", "silent", "2h20m"]);
    assert.match(rows[4][4], /^3\dm/);
});

test("nodes shows missing and invalid values as -", async () => {
    const odd = [node("n1", { zone: "", load: null, client_urls: 7, since: "yesterday", subjects: "9" }), 8, null];
    const d = await fakeLookupd(({ query }) => page("nodes", odd, query));
    const nodes = await run(["nodes", "-l", d.url]);
    d.close();
    assert.equal(nodes.status, 0);
    const [, first, second] = cells(nodes.stdout);
    assert.deepEqual(first, ["n1", "shop", "-", "up", "-", "-", "-", "-", "-", "0.1.0", "-", "ID-n1"]);
    assert.deepEqual(second, Array(12).fill("-"));
});

test("nodes without nodes prints only a notice", async () => {
    const d = await fakeLookupd(({ query }) => page("nodes", [], query));
    const nodes = await run(["nodes", "-l", d.url]);
    d.close();
    assert.equal(nodes.status, 0);
    assert.equal(nodes.stdout, "");
    assert.match(nodes.stderr, /no nodes are registered/);
});

test("--cluster and --zone are passed to the daemon", async () => {
    const d = await fakeLookupd(({ query }) => page("nodes", [], query));
    await run(["nodes", "-l", d.url, "--cluster", "a b&c=d", "--zone", "eu/1"]);
    d.close();
    assert.deepEqual(d.requests[0].query, { zone: "eu/1", cluster: "a b&c=d", limit: "1000", offset: "0" });
});

test("nodes combines all pages into one document", async () => {
    const all = Array.from({ length: 2345 }, (_, i) => node(`n${i}`));
    const d = await fakeLookupd(({ query }) => page("nodes", all, query, { tombstones: [tombstone] }));
    const nodes = await run(["nodes", "-l", d.url, "--json"]);
    d.close();
    assert.equal(nodes.status, 0);
    assert.equal(nodes.stdout.trimEnd().split("\n").length, 1, "one line");
    assert.deepEqual(JSON.parse(nodes.stdout), {
        nodes: all,
        tombstones: [tombstone],
        total: 2345,
        offset: 0,
        limit: 2345,
    });
    assert.deepEqual(
        d.requests.map(({ query }) => query.offset),
        ["0", "1000", "2000"],
    );
});

test("--limit and --offset select a part, and the total is reported", async () => {
    const all = Array.from({ length: 3000 }, (_, i) => node(`n${i}`));
    const d = await fakeLookupd(({ query }) => page("nodes", all, query));
    const some = await run(["nodes", "-l", d.url, "--json", "--limit", "1200", "--offset", "10"]);
    const { nodes, limit, offset, total } = JSON.parse(some.stdout);
    assert.deepEqual([nodes.length, nodes[0].name, nodes[1199].name], [1200, "n10", "n1209"]);
    assert.deepEqual([limit, offset, total], [1200, 10, 3000]);
    assert.deepEqual(
        d.requests.map(({ query }) => [query.limit, query.offset]),
        [
            ["1000", "10"],
            ["200", "1010"],
        ],
    );
    const table = await run(["nodes", "-l", d.url, "--limit", "2"]);
    d.close();
    assert.equal(cells(table.stdout).length, 3);
    assert.match(table.stderr, /2 of 3000 shown; use --limit and --offset to see others/);
});

test("a daemon that ignores the offset is not asked again and again", async () => {
    const d = await fakeLookupd(() => ({ nodes: [node("n1")], total: 99, offset: 0, limit: 1 }));
    const nodes = await run(["nodes", "-l", d.url, "--json"]);
    d.close();
    assert.equal(JSON.parse(nodes.stdout).nodes.length, 1);
    assert.equal(d.requests.length, 2);
});

test("nodes NODE shows the details of a node", async () => {
    const d = await fakeLookupd(() => node("n/1"));
    const one = await run(["nodes", "n/1", "-l", d.url]);
    const json = await run(["nodes", "n/1", "-l", d.url, "--json"]);
    d.close();
    assert.equal(one.status, 0);
    assert.match(one.stdout, /^name +n\/1\nid +ID-n\/1\n/);
    assert.match(one.stdout, /^bytes in +3\.0 kB$/m);
    assert.equal(d.requests[0].target, "/nodes/n%2F1");
    assert.equal(JSON.parse(json.stdout).load.mem, 12400000);
});

test("an unknown node exits with 6", async () => {
    const d = await fakeLookupd(() => refusal(404, "NODE_NOT_FOUND"));
    for (const json of [[], ["--json"]]) {
        const nodes = await run(["nodes", "..", "-l", d.url, ...json]);
        assert.equal(nodes.status, 6);
        assert.equal(nodes.stdout, "");
        assert.match(nodes.stderr, /no node has the name or id '\.\.'/);
    }
    d.close();
    assert.equal(d.requests[0].target, "/nodes/..");
});

test("control characters in names are escaped", async () => {
    const name = "n\u001b[31m\u009b2J\u007f\tx\ny\u0000z";
    const d = await fakeLookupd(({ query }) => page("nodes", [node("a", { name })], query));
    const nodes = await run(["nodes", "-l", d.url]);
    const json = await run(["nodes", "-l", d.url, "--json"]);
    d.close();
    assert.ok(nodes.stdout.includes(String.raw`n\x1b[31m\xc2\x9b2J\x7f\x09x\x0ay\x00z`), nodes.stdout);
    for (const shown of [nodes, json]) assert.doesNotMatch(shown.stdout, /[\u0000-\u0009\u000b-\u001f\u007f-\u009f]/);
    assert.equal(JSON.parse(json.stdout).nodes[0].name, name);
});

test("columns are aligned in every locale", async () => {
    const d = await fakeLookupd(({ query }) => page("nodes", [node("übung"), node("n2")], query));
    for (const LC_ALL of ["C", "C.UTF-8"]) {
        const nodes = await run(["nodes", "-l", d.url], { env: { LC_ALL } });
        const lines = nodes.stdout.split("\n");
        assert.ok(lines[2].startsWith("übung"));
        assert.equal(lines[1].indexOf("shop"), lines[2].indexOf("shop"));
    }
    d.close();
});

/** A server ID in its usual format. */
const idOf = (name) => `N${name}`.padEnd(56, "A");

test("a terminal of 80 columns shows whole addresses and short ids", async () => {
    const id = idOf("BVSN5QS");
    const client_urls = ["255.255.255.255:65535"];
    const named = node("orders-1", { id, client_urls, state: "draining" });
    const d = await fakeLookupd(({ query }) =>
        page("nodes", [named, node(id, { id, client_urls })], query, { tombstones: [{ ...tombstone, id, name: id }] }),
    );
    const shown = await runOnTerminal(["nodes", "-l", d.url]);
    const piped = await run(["nodes", "-l", d.url], { env: { COLUMNS: "40" } });
    d.close();
    assert.match(shown.stdout, /\x1b\[1;33m *draining *\x1b\[0m/, "unusual states are yellow");
    const lines = shown.stdout
        .replace(/\x1b\[[\d;]*m/g, "")
        .trimEnd()
        .split("\r\n");
    assert.ok(
        lines.every((line) => line.length <= 80),
        shown.stdout,
    );
    assert.match(lines[2], /^orders-1 .* 3h5m .* 255\.255\.255\.255:65535 +NBVSN5QS$/);
    assert.match(lines[1], /^NBVSN5QS .* 255\.255\.255\.255:65535 +NBVSN5QS$/);
    assert.match(lines[5], /^NBVSN5QS .* NBVSN5QS$/);
    assert.equal(cells(piped.stdout)[0].length, 12, "all columns");
});

/** A daemon that finds <nodes> by their full ID or name, like the real one. */
function daemonOf(nodes) {
    return fakeLookupd(({ path, query }) => {
        const [, , wanted, action] = path.split("/").map(decodeURIComponent);
        const found = nodes.find(({ id }) => id === wanted) ?? nodes.find(({ name }) => name === wanted);
        if (wanted === undefined) return page("nodes", nodes, query);
        return found
            ? { ...found, state: action === "drain" ? "draining" : found.state }
            : refusal(404, "NODE_NOT_FOUND");
    });
}

test("the beginning of an id is enough if it is unique", async () => {
    const nodes = ["BVSN5QS", "BVSXXXX", "CCCCCCC"].map((start, i) => node(`n${i}`, { id: idOf(start) }));
    const d = await daemonOf(nodes);
    const ask = (...args) => run([...args, "-l", d.url]);
    assert.match((await ask("nodes", "NBVSN5QS")).stdout, /^name +n0$/m);
    assert.match((await ask("nodes", nodes[1].id)).stdout, /^name +n1$/m);
    assert.match((await ask("drain", "NC")).stdout, /^n2 .* draining /m);
    const several = await ask("drain", "NBVS");
    const none = await ask("drain", "NX");
    d.close();
    assert.deepEqual([several.status, several.stdout, none.status], [6, "", 6]);
    assert.equal(
        several.stderr,
        `natter: 'NBVS' matches 2 nodes; use a longer id prefix: ${nodes[0].id.slice(0, 12)} ${nodes[1].id.slice(0, 12)}\n`,
    );
    assert.match(none.stderr, /no node has the name or id 'NX'/);
    const posts = d.requests.filter(({ method }) => method === "POST").map(({ path }) => path);
    assert.deepEqual(posts, ["/nodes/NC/drain", `/nodes/${nodes[2].id}/drain`, "/nodes/NBVS/drain", "/nodes/NX/drain"]);
});
