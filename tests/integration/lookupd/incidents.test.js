"use strict";
// The memory for incidents: after a restart, and in the CLI.

const assert = require("node:assert/strict");
const net = require("node:net");
const { describe, test } = require("node:test");
const { OPERATOR, freePort, programs, run, until, withCluster } = require("../../support/harness");
const { CONFIG, cutOffSlowConsumer } = require("../../support/js/slow_consumer");

const storyOf = async (daemon) =>
    (await daemon.json("/incidents")).incidents.map(({ node, client, text }) => `${client ?? node} ${text}`).reverse();

test(
    "a restarted daemon forgets incidents, but still reports lost nodes",
    withCluster(async (cluster) => {
        const [first, second] = [await cluster.daemon(), await cluster.daemon()];
        const natter = (daemon, ...args) =>
            run(programs.natter, [...args, "--lookupd", `http://${OPERATOR}@127.0.0.1:${daemon.httpPort}`]);
        const a = await cluster.node({ name: "a", config: CONFIG });
        const b = await cluster.node({ name: "b" });
        await until(
            async () => (await storyOf(first)).length === 2 && (await storyOf(second)).length === 2,
            "both nodes have joined",
        );
        await cluster.isMeshed([a, b]);
        await second.kill();

        await b.kill();
        await until(async () => (await first.tombstones()).length === 1, "b is lost");
        await cutOffSlowConsumer(a, "mailer");
        await first.post("/nodes/a/drain");
        const story = [
            "a joined",
            "b joined",
            "b was lost: it disconnected without notice",
            "mailer was disconnected: Slow Consumer (Pending Bytes)",
            "a started draining, requested by admin",
        ];
        await until(async () => (await storyOf(first)).includes(story[4]), "a is drained");
        await until(async () => (await storyOf(first)).length >= story.length, "the daemon knows everything");
        assert.deepEqual(await storyOf(first), story);

        await (await second.start()).isUp();
        const hasProblem = async (kind, node) =>
            (await second.json("/problems")).problems.some((each) => each.kind === kind && each.node === node);
        await until(() => hasProblem("node_lost", "b"), "a has reported the loss of b");
        await until(async () => (await storyOf(second)).includes(story[3]), "a has reported its client again");
        assert.ok(!(await storyOf(second)).includes(story[4]));

        assert.match(
            (await natter(second, "events", "--since", "1h", "--kind", "client")).stdout,
            /^TIME .*\n.* a +mailer +\d+ +\$G +- +was disconnected: Slow Consumer .*\n$/,
        );
        assert.equal((await natter(second, "dismiss", "b")).status, 0);
        assert.deepEqual(await second.tombstones(), []);
        assert.match((await natter(second, "dismiss", "b")).stderr, /no former node/);
    }),
);

describe("a silent node that restarts", { concurrency: true }, () => {
    const IMPATIENT = { lines: 'ping_interval: "1s", ping_max: 1' };
    const isSilent = (daemon) =>
        until(async () => (await daemon.tombstones()).some(({ reason }) => reason === "silent"), "it is silent");
    const hasCrash = async (daemon) =>
        (await daemon.get("/metrics")).body.includes('natter_lookupd_crashed_node{node="a"');
    const haveReported = (daemon, count) =>
        until(
            async () => (await daemon.nodes()).filter(({ load }) => load).length === count,
            "all nodes have reported their load",
        );

    for (const names of [["a"], ["a", "b"]]) {
        test(
            `has crashed if it hung and was killed, in a cluster of ${names.length}`,
            withCluster(async (cluster) => {
                const daemon = await cluster.daemon(IMPATIENT);
                for (const name of names) await cluster.node({ name });
                const [a] = cluster.nodes;
                await cluster.isMeshed();
                await haveReported(daemon, names.length);
                a.signal("SIGSTOP");
                await isSilent(daemon);
                await a.kill();
                await a.start().isUp();
                await until(() => hasCrash(daemon), "the daemon reports the crash");
            }),
        );
    }

    test(
        "has not crashed if it shut down while the daemon was cut off from it",
        withCluster(async (cluster, t) => {
            const daemon = await cluster.daemon(IMPATIENT);
            const links = [];
            const proxy = net.createServer((near) => {
                const far = net.connect(daemon.routePort, "127.0.0.1");
                for (const [from, to] of [
                    [near, far],
                    [far, near],
                ])
                    links.push(from.on("error", () => {}).pipe(to));
            });
            await new Promise((resolve) => proxy.listen(0, "127.0.0.1", resolve));
            t.after(() => {
                proxy.close();
                for (const link of links) link.destroy();
            });
            await cluster.node({ name: "b" });
            const a = await cluster.node({ name: "a", daemons: [{ routePort: proxy.address().port }] });
            await cluster.isMeshed();
            await haveReported(daemon, 2);
            for (const link of links) link.unpipe().resume();
            await isSilent(daemon);
            await a.stop();
            await cluster.node({ name: "a" });
            await haveReported(daemon, 2);
            assert.equal(await hasCrash(daemon), false);
        }),
    );
});

test(
    "a killed leaf node is lost until it is back, and one that stops or moves is not",
    withCluster(async (cluster) => {
        const daemon = await cluster.daemon();
        const ports = [await freePort(), await freePort()];
        const hub = (i) => cluster.node({ name: `hub-${i}`, config: `leafnodes { listen: "127.0.0.1:${ports[i]}" }` });
        const hubsOfLeafs = async () => (await daemon.json("/leafnodes")).leafnodes.map(({ node }) => node).join();
        const lost = async () =>
            (await daemon.json("/problems")).problems
                .filter(({ kind }) => kind === "leafnode_lost")
                .map(({ node }) => node)
                .join();
        await hub(0);
        const config = `leafnodes { reconnect: "100ms", remotes: [{ url: "nats-leaf://127.0.0.1:${ports[0]}" }] }`;
        const [ulm, bern] = await Promise.all(
            ["ulm", "bern"].map((name) => cluster.node({ name, cluster: name, daemons: [], config })),
        );
        await until(async () => (await hubsOfLeafs()) === "hub-0,hub-0", "both leaf nodes are connected");
        await bern.stop();
        await ulm.kill();
        await until(async () => (await lost()) === "ulm", "ulm is lost");
        await ulm.start();
        await until(async () => (await lost()) === "", "ulm is back");
        await cluster.isMeshed([cluster.nodes[0], await hub(1)]);
        await daemon.post("/nodes/hub-0/drain");
        await until(async () => (await hubsOfLeafs()) === "hub-1", "ulm has moved");
        const { incidents } = await daemon.json("/incidents?account=$G&kind=node");
        assert.deepEqual(
            incidents.map(({ node, text }) => `${node} ${text}`),
            ["ulm is back", "ulm was lost as a leaf node: it disconnected without notice"],
        );
    }),
);
