"use strict";
// Two lookup daemons judge the health of microservices that are made with the JavaScript client library.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const nats = require("nats");
const { TIMEOUT_MS, newFolder, programs, spawnChild, until, withCluster } = require("../../support/harness");
const { dnsDaemon, records, register } = require("./dns.js");

async function startService(url, name, handler, statsHandler) {
    const connection = await nats.connect({ servers: url, reconnect: false });
    const service = await connection.services.add({ name, version: "1.0.0", statsHandler });
    service.addEndpoint(name, handler);
    await connection.flush();
    return connection;
}

it(
    "both daemons notice instances that hang, fail, lose their node and end",
    withCluster(async (cluster) => {
        const daemons = [await cluster.daemon(), await cluster.daemon()];
        const [a, b] = [await cluster.node({ name: "a" }), await cluster.node({ name: "b" })];
        await cluster.node({ name: "c" }); // so that the loss of b leaves a majority, and silence counts
        const bothSay = (name, status) =>
            until(async () => {
                const answers = await Promise.all(daemons.map((daemon) => daemon.json(`/services/${name}`)));
                return answers.every(({ instances }) => instances?.length === 1 && instances[0].status === status);
            }, `${name} is ${status}`);
        const openEvents = async () => {
            const response = await fetch(`${daemons[0].url}/events`, { signal: AbortSignal.timeout(TIMEOUT_MS) });
            return response.body.pipeThrough(new TextDecoderStream());
        };
        const adder = spawnChild(process.execPath, [path.join(__dirname, "../../support/js/service.js"), a.url], {
            stdio: "ignore",
        });
        const connections = [];
        let check = "passing";
        try {
            connections.push(
                await startService(
                    a.url,
                    "faulty",
                    () => {
                        check = "failing";
                        throw new Error("no database");
                    },
                    async () => ({ check }),
                ),
            );
            connections.push(await startService(b.url, "mover", (error, message) => message.respond()));
            await Promise.all(["adder", "faulty", "mover"].map((name) => bothSay(name, "ok")));

            // The status lasts only until the lease ends. The event cannot be missed, however slow the machine is.
            const events = await openEvents();
            await b.kill();
            let text = "";
            for await (const part of events) {
                text += part;
                if (/"service":"mover".*"status":"moving"/.test(text)) break;
            }
            assert.match(text, /"status":"moving"/);

            adder.kill("SIGSTOP");
            await Promise.all([
                bothSay("adder", "silent"),
                until(async () => {
                    await connections[0].request("faulty", "", { timeout: TIMEOUT_MS });
                    const answers = await Promise.all(daemons.map((daemon) => daemon.json("/services/faulty")));
                    return answers.every(({ instances }) => instances[0].status === "failing");
                }, "faulty is failing"),
            ]);

            adder.kill("SIGKILL");
            await until(
                async () =>
                    (await daemons[1].json("/problems")).problems.some(
                        (problem) => problem.text === "The service 'adder' has no instance left. Start one.",
                    ),
                "adder is a problem",
            );
        } finally {
            adder.kill("SIGKILL");
            await Promise.all(connections.map((connection) => connection.close()));
        }
    }),
);

it(
    "a switchover of the primary never returns a replica",
    withCluster(async (cluster, t) => {
        const daemon = await dnsDaemon(cluster);
        const node = await cluster.node();
        const folder = newFolder();
        const hosts = ["10.0.0.1", "10.0.0.2", "10.0.0.3"];
        for (const host of hosts) {
            const child = spawnChild(
                programs.natter,
                [
                    "register",
                    "pg-primary",
                    "-s",
                    node.url,
                    "--address",
                    host,
                    "--tag",
                    "a,b",
                    "--check",
                    `test -e ${folder}/${host}`,
                    "--check-interval",
                    "200ms",
                    "--check-timeout",
                    "45s",
                ],
                { stdio: "ignore" },
            );
            t.after(() => child.kill());
        }
        await until(async () => (await daemon.json("/services/pg-primary?status=failing&tag=a,b")).total === 3);
        for (const primary of hosts) {
            const seen = new Set();
            const answers = (expected) =>
                until(async () => {
                    const found = await records(daemon.dnsPort, "pg-primary.service.natter");
                    found.forEach((host) => seen.add(host));
                    return String(found) === expected;
                }, `DNS answers "${expected}"`);
            fs.writeFileSync(`${folder}/${primary}`, "");
            await answers(primary);
            fs.rmSync(`${folder}/${primary}`);
            await answers("");
            assert.deepEqual([...seen], [primary]);
        }
    }),
);

it(
    "a daemon with DNS is ready only while it has answers",
    withCluster(async (cluster, t) => {
        const daemon = await dnsDaemon(cluster);
        const ask = async (target) => (await fetch(daemon.url + target)).json();
        assert.equal((await ask("/readyz")).status, "no_dns_answers");
        const node = await cluster.node();
        await register(t, node, "db", { address: "10.0.0.7" });
        await until(async () => (await records(daemon.dnsPort, "db.service.natter")).length === 1);
        await node.kill();
        await until(async () => (await ask("/services/other")).message === "NOT_KNOWN_YET");
        await until(
            async () => (await ask("/services/db?status=passing")).message === "NOT_KNOWN_YET",
            "the lease ends",
        );
        await until(async () => (await ask("/readyz")).status === "no_dns_answers");
        await cluster.node();
        await until(async () => (await ask("/readyz")).status === "ok");
    }),
);

it(
    "a new daemon waits longer for its first node with await_nodes",
    withCluster(async (cluster) => {
        const daemon = await cluster.daemon();
        const status = async (query) => (await (await fetch(`${daemon.url}/readyz${query}`)).json()).status;
        await until(async () => (await status("")) === "ok");
        assert.equal(await status("?await_nodes"), "awaiting_nodes");
        await cluster.node();
        await until(async () => (await status("?await_nodes")) === "ok");
        assert.equal((await daemon.get("/v1/catalog/services")).status, 200);
    }),
);

it(
    "a daemon without nodes closes its connections, so that load balancers choose another",
    withCluster(async (cluster, t) => {
        const daemon = await cluster.daemon();
        const node = await cluster.node();
        const answersWith = (option) =>
            until(async () => {
                const response = await fetch(`${daemon.url}/v1/health/service/db`);
                return (await response.text()).includes("10.0.0.7") && response.headers.get("connection") === option;
            }, `the Connection header is ${option}`);
        await register(t, node, "db", { address: "10.0.0.7" });
        await answersWith(null);
        await node.kill();
        await answersWith("close");
    }),
);

it(
    "the output of a check is no part of public discovery",
    withCluster(async (cluster, t) => {
        const token = "sesame-sesame-sesame";
        const daemon = await cluster.daemon({
            http: `public_discovery: true, users: [ { user: v, token: ${token}, role: viewer } ]`,
        });
        const connection = await startService(
            (await cluster.node()).url,
            "db",
            () => {},
            async () => ({ check: "failing", output: "hunter2" }),
        );
        t.after(() => connection.close());
        for (const target of ["/services/db", "/v1/health/service/db"]) {
            const ask = async (headers) => (await fetch(daemon.url + target, { headers })).text();
            await until(async () => /hunter2/.test(await ask({ authorization: `Bearer ${token}` })));
            const text = await until(async () => (await ask({})).match(/.*"failing".*/s)?.[0]);
            assert.doesNotMatch(text, /hunter2/);
        }
    }),
);
