"use strict";
// Monitoring of large nodes and clusters: an answer is complete, or says that it is not.

const assert = require("node:assert/strict");
const { describe, it } = require("node:test");
const { dial, joinRaw, startServer, until, withCluster } = require("../../support/harness");
const { run } = require("../../support/harness/cli.js");
const { startFakeNodes } = require("../web_ui/fake_nodes");

const times = (count, make) => Array.from({ length: count }, (_, i) => make(i));
const subscriptions = (count, subjectOf) => times(count, (i) => `SUB ${subjectOf(i)} ${i}\r\n`).join("");
const long = (text) => text.padEnd(200, "x");

// Returns the number of samples of each metric. They must all follow its head, which comes once.
function countSamples(text) {
    const counts = new Map();
    let current;
    for (const line of text.trimEnd().split("\n")) {
        if (line.startsWith("# TYPE ")) {
            current = line.split(" ")[2];
            assert.ok(!counts.has(current), current);
            counts.set(current, 0);
        } else if (!line.startsWith("# HELP ")) {
            assert.equal(/^(\w+)(\{.*\})? \S+$/.exec(line)?.[1], current);
            counts.set(current, counts.get(current) + 1);
        }
    }
    return counts;
}

describe("the monitoring port", () => {
    it("sends all metrics and queues of many accounts, also beside a scraper that does not read", async (t) => {
        const queues = times(5, (i) => `{ subject: "${long(`jobs.${i}`)}", group: ${long("g")}, max_wait: "1m" }`);
        const accounts = times(
            1200,
            (i) => `A${i} { users: [], work_queues: [ ${queues} ], last_value: [ "price.*" ] }`,
        );
        const node = await startServer({
            stopAfter: t,
            config: ({ httpPort }) => `http: "127.0.0.1:${httpPort}"\naccounts { ${accounts.join("\n")} }`,
        });
        const stalled = dial(node.httpPort).on("error", () => {});
        t.after(() => stalled.destroy());
        stalled.write("GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n");
        await until(() => stalled.read(1), "the first response begins");

        const response = await node.fetch("metrics");
        assert.equal(response.status, 200);
        const counts = countSamples(await response.text());
        assert.equal(counts.get("natter_work_queue_owner"), 6000);
        assert.equal(counts.get("natter_work_queue_perhaps_lost_total"), 6000);
        assert.equal(counts.get("natter_last_values"), 1200);
        assert.equal((await node.page("queuez")).queues.length, 6000);
        assert.ok((await node.page("accstatz?unused=1")).account_statz.length > 1200);
    });

    it("skips no connection with after_cid, although earlier ones have closed", async (t) => {
        const node = await startServer({ stopAfter: t, config: ({ httpPort }) => `http: "127.0.0.1:${httpPort}"` });
        const clients = [];
        for (const name of "abcd") clients.push(await joinRaw(node.port, { name }));
        const first = await node.page("connz?limit=2");
        clients[0].destroy();
        await until(async () => (await node.page("connz")).total === 3);
        const next = await node.page(`connz?limit=2&offset=2&after_cid=${first.connections[1].cid}`);
        assert.deepEqual([next.offset, ...next.connections.map(({ name }) => name)], [1, "c", "d"]);
        assert.equal((await node.fetch("connz?sort=subs&after_cid=1")).status, 400);
    });
});

describe("natter server report connections", () => {
    async function startReports(t) {
        const node = await startServer({
            stopAfter: t,
            config: ({ httpPort }) => `http: "127.0.0.1:${httpPort}"
                accounts { SYS { users: [{ user: admin, password: pw }] } }, system_account: SYS`,
        });
        const sources = [
            ["--http", `127.0.0.1:${node.httpPort}`],
            ["-s", node.url, "--user", "admin", "--password", "pw"],
        ];
        const options = ["--json", "--top", "100000", "--timeout", "45s"];
        const reports = (...args) =>
            Promise.all(sources.map((from) => run(["server", "report", "connections", ...args, ...options, ...from])));
        return { node, reports };
    }

    it("lists all clients if a page holds fewer than it has asked for", async (t) => {
        const { node, reports } = await startReports(t);
        const text = subscriptions(20, (i) => `news.${i}.${"x".repeat(1000)}`);
        await Promise.all(times(300, () => joinRaw(node.port, {}, text)));
        for (const { status, stdout } of await reports("--subject", "news.>")) {
            const rows = JSON.parse(stdout);
            assert.deepEqual([status, rows.length, new Set(rows.map(({ cid }) => cid)).size], [0, 6000, 300]);
        }
    });

    it("finds one of 50,000 subscriptions, and fails if it cannot list all that match", async (t) => {
        const { node, reports } = await startReports(t);
        await joinRaw(node.port, { name: "before" }, "SUB > 1\r\n");
        await joinRaw(
            node.port,
            { name: "large" },
            subscriptions(50_000, (i) => `devices.${"x".repeat(50)}.${i}`),
        );
        await joinRaw(node.port, { name: "after" }, "SUB > 1\r\n");
        const namesOf = (stdout) =>
            JSON.parse(stdout)
                .map(({ name }) => name)
                .sort();
        for (const { status, stdout } of await reports("--subject", "devices.*.49999"))
            assert.deepEqual([status, ...namesOf(stdout)], [0, "after", "before", "large"]);
        for (const { status, stdout, stderr } of await reports("--subject", "devices.>")) {
            assert.deepEqual([status, ...namesOf(stdout)], [1, "after", "before"]);
            assert.match(stderr, /lacks 1 connection with too many matching subscriptions/);
        }
    });

    it("selects the global account", async (t) => {
        const { node, reports } = await startReports(t);
        await joinRaw(node.port, { name: "global" });
        for (const { stdout } of await reports("--account", "$G"))
            assert.deepEqual(
                JSON.parse(stdout).map(({ name }) => name),
                ["global"],
            );
    });
});

describe("a lookup daemon", () => {
    it(
        "sends more than 16 MiB of metrics",
        withCluster(async (cluster) => {
            // One thread plays all nodes. They log in 200 at a time, and would not try again. Each group is a cluster,
            // because the daemon introduces every new node to all others of its cluster. The daemon's work grows with
            // the square of their number, so the size comes from long labels, and each node reports only once.
            const lines = "ping_interval: 10m, cluster { authorization { timeout: 10m } }";
            const quotes = '\\"'.repeat(240);
            const daemon = await cluster.daemon({ lines });
            const groups = [];
            try {
                for (let count = 0; count < 1000; count += 200) {
                    groups.push(
                        startFakeNodes(daemon, {
                            count: 200,
                            first: count + 1,
                            cluster: `c${count}${quotes}`,
                            prefix: quotes,
                        }),
                    );
                    for (const node of groups.at(-1).nodes) clearInterval(node.timer);
                    await until(async () => (await daemon.json("/nodes?limit=1")).total === count + 200);
                }
                const { status, body } = await daemon.get("/metrics");
                assert.equal(status, 200);
                assert.ok(body.length > 16 << 20);
                assert.equal(countSamples(body).get("natter_node_subjects"), 1000);
            } finally {
                for (const group of groups) group.end();
            }
        }),
    );

    it(
        "finds one of a client's 50,000 subscriptions, and marks a list that it has cut",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon();
            const node = await cluster.node();
            await joinRaw(
                node.port,
                {},
                subscriptions(50_000, (i) => `devices.${i % 25}.${"x".repeat(50)}.${i}`),
            );
            const find = (subject) =>
                until(async () => (await daemon.json(`/clients?account=$G&subject=${subject}`)).clients[0]);
            const one = await find("devices.*.*.49999");
            assert.deepEqual([one.subscriptions_list.length, one.subscriptions_omitted], [1, undefined]);
            // With a sanitizer, a list of all 50,000 takes as long as the daemon waits for a node.
            assert.equal((await find("devices.0.*.*")).subscriptions_omitted, true);
        }),
    );
});
