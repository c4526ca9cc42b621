"use strict";
// natter server list, info, ping, report and check, with real clusters.
const assert = require("node:assert/strict");
const { createServer } = require("node:http");
const { after, test } = require("node:test");
const { connectLine, endAll, freePort, joinRaw, natsClient, until, writeFile } = require("../../support/harness");
const { Program, run, runOnTerminal, start } = require("../../support/harness/cli.js");
const { Cluster, natsServer, natterNode } = require("./cluster.js");

after(endAll);

const lines = (text) => text.trimEnd().split(/\r?\n/);

/** Runs all reports. <how>: the options that select the source. */
async function checkReports(cluster, how) {
    const ask = async (...args) => {
        const answer = await run(["server", ...args, ...how]);
        assert.equal(answer.status, 0, answer.stderr);
        return answer;
    };
    const listeners = [];
    for (const [i, subject] of ["orders.*", "bills.>"].entries()) {
        const listener = start(["sub", subject, "--queue", "shop", "-s", cluster.servers[i].url]);
        await listener.says("stderr", /listening on/);
        listeners.push(listener);
    }

    const list = lines((await ask("list")).stdout);
    assert.match(list[0], /^NAME +CLUSTER +UP +CLIENTS +SUBS +ROUTES +CPU +MEMORY +SLOW +RTT +VERSION +ADDRESS +ID$/);
    assert.match(list[1], /^east-1 +east .* [1-9]\d* +\d+ +1 +\d+\.\d% .*MB +0 /);
    assert.match(list[2], /^east-2 /);
    assert.match(lines((await ask("ls", "--reverse")).stdout)[1], /^east-2 /);
    assert.equal(lines((await ask("list", "--host", "east-2")).stdout).length, 2);

    const info = await ask("info", "east-2");
    assert.match(info.stdout, new RegExp(`^port +${cluster.servers[1].port}$`, "m"));
    const { server } = JSON.parse((await ask("info", "east-2", "--json")).stdout);
    assert.match((await ask("info", server.id)).stdout, /^name +east-2$/m);

    const ping = await ask("ping");
    assert.deepEqual(
        lines(ping.stdout)
            .slice(1)
            .map((line) => line.split(" ")[0])
            .sort(),
        ["east-1", "east-2"],
    );
    assert.match(ping.stdout, / RTT [^]* [\d.]+ m?s /);

    const connections = await ask("report", "connections", "--account", "SHOP");
    assert.match(connections.stdout, /^ *\d+ +natter sub +east-1 +SHOP .* 127\.0\.0\.1:\d+ .*$/m);
    assert.equal(lines(connections.stdout).length, 3);
    const interested = JSON.parse((await ask("rep", "conns", "--subject", "orders.paid", "--json")).stdout);
    assert.deepEqual(
        interested.map(({ server, subscription, queue }) => [server, subscription, queue]),
        [["east-1", "orders.*", "shop"]],
    );

    const [account] = JSON.parse((await ask("report", "accounts", "SHOP", "--json")).stdout);
    assert.deepEqual([account.account, account.servers, account.conns], ["SHOP", 2, 2]);
    assert.match((await ask("report", "accounts")).stdout, /^SHOP +2 +2 /m);

    const routes = lines((await ask("report", "routes")).stdout);
    assert.match(routes[1], /^east-1 +east-2 +east /);
    assert.match(routes[2], /^east-2 +east-1 +east /);

    assert.match(routes[0], / DROPPED$/);
    assert.equal(routes.length, 3);
    assert.match((await ask("account", "SHOP")).stdout, /^Account SHOP at east-1\n[^]*^Exports: none$/m);

    for (const listener of listeners) await listener.signalled("SIGTERM");
    await until(async () => {
        const closed = await ask("report", "connections", "--state", "closed", "--account", "SHOP");
        return /natter sub +east-1 .* Client Closed/.test(closed.stdout);
    }, "the end of the connections");
    assert.match(
        (await ask("report", "connections", "--state", "all")).stdout,
        / CLOSED\n[^]*natter sub +east-1 .* Client Closed/,
    );
}

/** Each report fits a terminal of 80 columns. */
async function checkWidth(how) {
    for (const args of [
        ["list"],
        ["info", "east-1"],
        ["ping"],
        ["report", "connections"],
        ["report", "accounts"],
        ["report", "routes"],
        ["report", "leafnodes"],
    ]) {
        const shown = await runOnTerminal(["server", ...args, ...how]);
        assert.equal(shown.status, 0, shown.stdout);
        for (const line of lines(shown.stdout.replace(/\x1b\[[0-9;]*m/g, "")))
            assert.ok(line.length <= 80, `${args}: ${line}`);
    }
}

for (const [name, program] of Object.entries({ "natter-node": natterNode, "nats-server": natsServer })) {
    test(
        `a system user of ${name} sees the whole cluster`,
        { skip: program === null && "it is not installed" },
        async () => {
            const cluster = await Cluster.start(program);
            await checkReports(cluster, cluster.admin);
            await checkWidth(cluster.admin);
            await cluster.stop();
        },
    );
}

test(
    "other users see the connections of their account",
    { skip: natsServer === null && "nats-server is not installed" },
    async () => {
        const cluster = await Cluster.start(natsServer);
        const listener = start(["sub", "orders.*", "-s", cluster.servers[1].url]);
        await listener.says("stderr", /listening on/);
        const ask = (...args) => run(["server", ...args, "-s", cluster.servers[0].url]);
        const connections = await ask("report", "connections", "--subject", "orders.paid");
        assert.equal(connections.status, 0, connections.stderr);
        assert.match(connections.stdout, /natter sub +east-2 +SHOP .* orders\.\* /);
        assert.match(connections.stderr, /showing only this user's account; a system user sees all/);
        assert.match((await ask("report", "accounts")).stdout, /^SHOP +2 +[23] /m);
        assert.equal((await ask("report", "routes")).status, 1);
        await listener.signalled("SIGTERM");
        await cluster.stop();
    },
);

test("operators see leaf nodes, hubs and those that are down, and can close a connection", async () => {
    const cluster = await Cluster.start(
        natterNode,
        `leafnodes { listen: "127.0.0.1:-1"
        authorization { user: site, password: pw, account: SHOP } }`,
    );
    const [hub] = cluster.servers;
    const hubAddress = `127.0.0.1:${(await hub.logs(/listener\.open for=leafnodes .*port=(\d+)\s/))[1]}`;
    const http = `127.0.0.1:${await freePort()}`;
    const file = writeFile(
        "edge.conf",
        `server_name: edge, listen: "127.0.0.1:-1", http: "${http}"
        leafnodes { reconnect: "10ms", remotes: [{ url: "nats-leaf://site:pw@${hubAddress}" }, { url: "127.0.0.1:1" }] }`,
    );
    const edge = new Program(natterNode, ["-c", file]);
    const report = async (...how) =>
        JSON.parse((await run(["server", "report", "leafnodes", "--json", ...how])).stdout || "[]");
    const [leaf] = await until(async () => {
        const rows = await report("SHOP", ...cluster.admin);
        return rows.length === 1 && rows;
    }, "the leaf node");
    assert.deepEqual([leaf.server, leaf.state, leaf.name, leaf.kind], ["east-1", "up", "edge", "leaf node"]);

    const { server } = JSON.parse((await run(["server", "info", "east-1", "--json", ...cluster.admin])).stdout);
    await run(["req", `$SYS.REQ.SERVER.${server.id}.KICK`, JSON.stringify({ cid: leaf.id }), ...cluster.admin]);
    await until(
        async () => (await report(...cluster.admin)).some((row) => row.id !== leaf.id || row.server !== leaf.server),
        "a new connection",
    );

    const shown = await until(async () => {
        const { stdout } = await run(["server", "report", "leafnodes", "--http", http]);
        return /^edge +up /m.test(stdout) && stdout;
    }, "the hub");
    assert.match(shown, new RegExp(`^edge +up +east-[12] +hub +\\$G +127\\.0\\.0\\.1:\\d+ `, "m"));
    assert.match(shown, /^edge +down +- +hub +\$G +127\.0\.0\.1:1 /m);
    await edge.signalled("SIGTERM");
    await cluster.stop();
});

test("lost messages are reported with advice, and each account sees only its own", async () => {
    const cluster = await Cluster.start(natterNode, "max_payload: 1000");
    const [one, two] = cluster.servers;
    assert.equal((await run(["server", "report", "lost", ...cluster.admin])).stderr, "natter: no lost messages\n");
    for (const user of ["ann", "admin"]) {
        const socket = natsClient(two.port);
        socket.write(`${connectLine({ user, pass: "pw" })}PUB large 1001\r\n`);
        await socket.closes();
    }
    const report = async (...how) => (await run(["server", "report", "lost", "--sort", "account", ...how])).stdout;
    const all = await report(...cluster.admin);
    assert.match(
        all,
        /^SERVER +ACCOUNT +REASON +MESSAGES\neast-2 +SHOP +too_large +1\neast-2 +SYS +too_large +1\n\ntoo_large: .*\n  Send smaller messages.*\n$/,
    );
    assert.equal(await report("--http", cluster.http), all);
    assert.deepEqual(
        JSON.parse(await report("-s", one.url, "--json")).map((row) => [row.account, row.messages]),
        [["SHOP", 1]],
    );
    await cluster.stop();
});

test("a node that was unreachable is reported with the lost messages, unless it left in order", async () => {
    const cluster = await Cluster.start(natterNode);
    const [one, two] = cluster.servers;
    const report = async (...how) => (await run(["server", "report", "lost", ...cluster.admin, ...how])).stdout;
    const outages = async () => JSON.parse(await report("--json")).filter((row) => row.reason === "node_unreachable");
    const logged = (event, count) => until(() => one.log.split(event).length > count, event);
    await logged("cluster.joined", 1);
    await two.kill();
    await logged("cluster.left", 1);
    assert.match(
        await report(),
        /^SERVER +UNREACHABLE NODE +BEGAN AGO +FOR +BACK +CAUSE\neast-1 +east-2 .* m?s +no .*\n[^]*it\s+cannot\s+count/m,
    );
    const again = await cluster.addServer(natterNode, "east-2", [one.routeUrl], "");
    await logged("cluster.joined", 2);
    await until(() => again.log.includes("cluster.joined"), "the route");
    await again.stop();
    await logged("cluster.left", 2);
    assert.deepEqual(
        (await outages()).map((row) => [row.server, row.node, row.is_back]),
        [["east-1", "east-2", true]],
    );
    cluster.servers = [one];
    await cluster.stop();
});

test("perhaps_lost comes after the real reasons", async () => {
    const page = {
        server_name: "n",
        server_id: "N",
        account_statz: [{ acc: "A", lost_msgs: { slow_consumer: 1 }, perhaps_lost_msgs: 9 }],
    };
    const http = createServer((_, response) => response.end(JSON.stringify(page)));
    await new Promise((resolve) => http.listen(0, "127.0.0.1", resolve));
    const { stdout } = await run(["server", "report", "lost", "--http", `127.0.0.1:${http.address().port}`]);
    http.close();
    assert.match(stdout, /slow_consumer +1\n.*perhaps_lost +9\n/);
});

test("a report asks for the accounts that did not fit on the first page", async (t) => {
    const accounts = ["A", "B", "C"].map((acc) => ({ acc, conns: 1, lost_msgs: { too_large: 1 } }));
    const http = createServer((request, response) => {
        const offset = Number(/offset=(\d+)/.exec(request.url)?.[1] ?? 0);
        response.end(JSON.stringify({ server_name: "n", server_id: "N", account_statz: [accounts[offset]], total: 3 }));
    });
    await new Promise((resolve) => http.listen(0, "127.0.0.1", resolve));
    t.after(() => http.close());
    for (const report of ["accounts", "lost"]) {
        const { stdout } = await run([
            "server",
            "report",
            report,
            "--json",
            "--http",
            `127.0.0.1:${http.address().port}`,
        ]);
        assert.deepEqual(
            JSON.parse(stdout)
                .map((row) => row.account)
                .sort(),
            ["A", "B", "C"],
        );
    }
});

test("a server without routes says why, and an account shows its terms", async () => {
    const cluster = await Cluster.start(natterNode);
    const lost = await cluster.addServer(
        natterNode,
        "lost",
        ["nats://127.0.0.1:1"],
        `Accounts { # in this spelling, the block extends the cluster's
        SHOP { users: [{ user: ann, password: pw }], exports: [{ stream: "us.>", accounts: [WEB] }] }
        WEB { users: [], imports: [{ stream: { account: SHOP, subject: "us.>" }, prefix: shop }]
              mappings: { a: b }, limits: { max_payload: 1KB } } }`,
    );
    const alone = await cluster.addServer(natterNode, "alone", [], "");
    cluster.servers.push(lost, alone);
    const ask = (http, ...args) => run(["server", ...args, "--http", http]);
    assert.match(
        (await ask(alone.http, "report", "routes")).stdout,
        /^alone has no routes: neither cluster\.routes nor lookupd is set/,
    );
    await until(
        async () =>
            /^lost cannot reach 127\.0\.0\.1:1 \(from routes\): nothing listens/m.test(
                (await ask(lost.http, "report", "routes")).stdout,
            ),
        "the failed attempt",
    );

    assert.match(
        (await ask(lost.http, "account", "WEB")).stdout,
        /^stream +SHOP +us\.> +shop\.us\.>\n\nExports: none\n[^]*^a +b +100 [^]*^max_payload +1KB$/m,
    );
    const shop = await ask(`${alone.http},${lost.http}`, "account", "SHOP");
    assert.equal(shop.stderr, "natter: lost has other exports; --host shows them\n");
    assert.match((await ask(lost.http, "account", "SHOP")).stdout, /^stream +us\.> +WEB$/m);
    for (const how of [cluster.admin, ["--http", lost.http]])
        assert.match((await run(["server", "account", "NONE", ...how])).stderr, /does not exist/);
    assert.equal(
        (await run(["server", "account", "SYS", "-s", cluster.servers[0].url])).status,
        1,
        "only for system users",
    );
    const top = await run(["top", "--no-subscribers", "--http", alone.http]);
    assert.match(top.stderr, /no messages without subscribers/);
    await cluster.stop();
});

test("monitoring ports show the same", async () => {
    const cluster = await Cluster.start(natterNode);
    await checkReports(cluster, ["--http", cluster.http]);
    await checkWidth(["--http", cluster.http]);
    await cluster.stop();
});

test("long names are shortened in the middle, unless --wide is given", async () => {
    const cluster = await Cluster.start(natterNode);
    const name = "orders-service-in-a-pod-with-a-very-long-name-7f9c";
    const socket = await joinRaw(cluster.servers[0].port, { name });
    const how = ["server", "report", "connections", "--http", cluster.http];
    const shown = await runOnTerminal(how);
    assert.match(shown.stdout, / orders-\S*\.\.\.\S*7f9c +east-1 /);
    assert.ok((await runOnTerminal([...how, "--wide"])).stdout.includes(name));
    assert.ok((await run(how)).stdout.includes(name), "files and pipes get everything");
    socket.destroy();
    await cluster.stop();
});

test("a wrong --sort is reported before any server is asked", async () => {
    for (const report of [["list"], ["report", "conns"], ["report", "accounts"], ["report", "routes"]]) {
        const { status, stdout, stderr } = await run(["server", ...report, "--sort", "size", "-s", "127.0.0.1:1"]);
        assert.deepEqual([status, stdout], [2, ""]);
        assert.match(stderr, /^natter: --sort takes one of .*name.*, not 'size'\n$/);
    }
});

test("mistakes are explained", async () => {
    const cluster = await Cluster.start(natterNode);
    const ask = (...args) => run(["server", ...args, "--http", cluster.http]);
    const unknown = await ask("info", "west");
    assert.deepEqual(
        [unknown.status, unknown.stderr],
        [6, "natter: no server is called 'west'; see 'natter server list'\n"],
    );
    assert.match((await ask("list", "--cluster", "west")).stderr, /no server belongs to a cluster called 'west'/);
    assert.match(
        (await ask("report", "conns", "--state", "ajar")).stderr,
        /--state takes open, closed or all, not 'ajar'/,
    );
    const plain = await run(["server", "list", "-s", cluster.servers[0].url]);
    assert.equal(plain.status, 1);
    assert.match(
        plain.stderr,
        /only users of the system account see this; log in as one, name .* --http, or ask a lookup daemon: 'natter nodes'/,
    );
    const port = await freePort();
    const missing = await run(["server", "list", "--http", `me:hidden@127.0.0.1:${port},${cluster.servers[0].http}`]);
    assert.equal(missing.status, 0);
    assert.match(missing.stderr, new RegExp(`no answer from http://127\\.0\\.0\\.1:${port}: connection refused`));
    assert.equal(lines(missing.stdout).length, 2);
    await cluster.stop();
});

test("check prints one line with performance data, and exits like a Nagios plugin", async () => {
    const cluster = await Cluster.start(natterNode);
    const [{ url, http }] = cluster.servers;
    const check = async (...args) => {
        const { status, stdout, stderr } = await run(["server", "check", ...args]);
        assert.equal(stderr, "");
        assert.match(stdout, /^[^\n]+\n$/);
        return [status, stdout];
    };
    const [status, connection] = await check(
        "connection",
        "-s",
        url,
        "--connect-warn",
        "1m",
        "--connect-critical",
        "2m",
    );
    assert.equal(status, 0, connection);
    assert.match(
        connection,
        /^CONNECTION OK: connected in .* \| connect_time=[\d.]+s;60;120 rtt=[\d.]+s;0\.5;1 request_time=/,
    );
    assert.equal((await run(["server", "check", "connection", "-s", url], { outputTo: "/dev/full" })).status, 3);
    const server = await check("server", "--http", http);
    assert.equal(server[0], 0);
    assert.match(
        server[1],
        /^SERVER OK: cpu .* \| cpu=\S+% connections=\d subscriptions=\d+ uptime=\d+s slow_consumers=0c mem=\d+B$/m,
    );
    const young = await check("server", "--http", http, "--uptime-warn", "24h");
    assert.equal(young[0], 1);
    assert.match(young[1], /^SERVER WARNING: up .* uptime=\d+s;86400:; /);
    const few = await check("server", "--http", http, "--conn-warn", "5", "--conn-critical", "3");
    assert.equal(few[0], 2);
    assert.match(few[1], /^SERVER CRITICAL: clients \d, .* connections=\d;5:;3: /);
    assert.match((await check("server", "--http", http, "--tls-required"))[1], /^SERVER CRITICAL: TLS not required, /);
    await cluster.stop();
    assert.deepEqual((await check("connection", "-s", url))[0], 2);
    assert.match((await check("server", "--http", http))[1], /^SERVER CRITICAL: no answer from http:/);
    assert.equal((await run(["server", "check", "server", "--cpu-warn", "x"])).status, 3);
});

test("the reports show the option unrouted, and mark a lame duck", async () => {
    const cluster = await Cluster.start(
        natterNode,
        'lame_duck_duration: "10m", lame_duck_grace_period: "9m"',
        'unrouted { "orders.>": "lost.>" }',
    );
    const ask = async (...args) => (await run(["server", ...args, ...cluster.admin])).stdout;
    assert.match(await ask("account", "SHOP"), /^Unrouted messages\n.*\norders\.> +lost\.> /m);

    // Without a client, the node would exit at once.
    const client = await joinRaw(cluster.servers[1].port);
    process.kill(cluster.servers[1].pid, "SIGUSR2");
    await until(async () => /^east-1 +- .*\neast-2 +draining /m.test(await ask("list")), "the mark");
    client.destroy();
    await cluster.servers[1].kill("SIGINT"); // a lame duck ignores SIGTERM
    await cluster.stop();
});
