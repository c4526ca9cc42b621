"use strict";
// A real Consul agent and `natter register --config-dir` read the same directory, and DNS gives the same answers.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { Resolver } = require("node:dns/promises");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const path = require("node:path");
const {
    TIMEOUT_MS,
    freePort,
    newFolder,
    programs,
    startProcess,
    until,
    withCluster,
} = require("../../support/harness");
const { dig, dnsDaemon, records } = require("./dns.js");

const NAMES = ["db", "primary.db", "replica.db", "web", "v1.web", "v2.web", "cache", "exporter", "mail"];

// For each name: its A records, and the address and port of its SRV records. The targets' names differ by design.
async function answers(port) {
    const found = {};
    for (const name of NAMES) {
        const text = await dig(port, "+noall", "+answer", "+additional", `${name}.service.consul`, "SRV");
        const rows = text.split("\n").map((line) => line.split(/\s+/));
        const addressOf = (target) => rows.find((row) => row[0] === target && row[3] === "A")?.[4];
        const srv = rows
            .filter((row) => row[3] === "SRV")
            .map((row) => `${addressOf(row[7])}:${row[6]}`)
            .sort();
        const a = await records(port, `${name}.service.consul`, "A");
        if (srv.length + a.length > 0) found[name] = { a, srv };
    }
    return found;
}

it(
    "Consul and natter give the same DNS answers, also after checks fail and after a reload",
    withCluster(async (cluster, t) => {
        const daemon = await dnsDaemon(cluster, 'host: 127.0.0.1, accounts: ["$G"], domain: consul');
        const node = await cluster.node();
        const statuses = { "/primary": 200, "/replica": 503, "/web": 429 };
        const server = http
            .createServer(({ url }, response) => response.writeHead(statuses[url]).end())
            .listen(0, "127.0.0.1");
        t.after(() => {
            server.closeAllConnections();
            server.close();
        });
        await once(server, "listening");
        const at = `127.0.0.1:${server.address().port}`;
        const dir = newFolder();
        const write = (name, value) => fs.writeFileSync(path.join(dir, name), JSON.stringify(value));

        // As a Patroni cluster has it: one service per role, of which only one passes.
        write("db.json", {
            services: ["primary", "replica"].map((role, i) => ({
                name: "db",
                id: `db-${role}`,
                tags: [role],
                address: `10.0.0.${i + 1}`,
                port: 6432,
                checks: [
                    { http: `http://${at}/${role}`, interval: "1s" },
                    { tcp: at, interval: "1s", timeout: "45s" },
                ],
            })),
        });
        const web = (tag, Port) =>
            write("web.json", {
                service: {
                    Name: "web",
                    Address: "10.0.0.3",
                    Port,
                    Tags: [tag],
                    enable_tag_override: false,
                    Check: { HTTP: `http://${at}/web`, Interval: "1s", TLSSkipVerify: true },
                },
            });
        fs.writeFileSync(
            path.join(dir, "consul.hcl"),
            'log_level = "warn" # for the agent\nperformance { raft_multiplier = 1 }\n',
        );
        fs.writeFileSync(
            path.join(dir, "mail.hcl"),
            `// Only one of these passes both of its checks.
        services{name="mail" id="in" address="10.0.0.5" port=031
            meta { plain = "$HOME \\"x\\" \\\\", kept = "\${A:-"\\n"} $\${B}", comment = "/* # // */" }
            checks { tcp = "${at}", interval = "1s" } /* checks { tcp = "127.0.0.1:1", interval = "1s" } */
            checks = { args = ["sh", "-c", "test \${UNSET:-"a"} = a",], interval = "1s" } }
        services { name = "mail", id = "out", address = "10.0.0.6", port = 587
            checks { args = ["sh", "-c", "exit 2"], interval = "1s" }
            checks { tcp = "${at}", interval = "1s" } }`,
        );
        web("v1", 80);
        write("exit-status", 1);
        write("cache.json", {
            watches: [],
            service: {
                name: "cache",
                address: "",
                port: 6379,
                meta: { version: "7" },
                check: {
                    id: "service:cache",
                    status: "critical",
                    interval: "1s",
                    args: ["sh", "-c", 'exit $(cat "$0")', path.join(dir, "exit-status")],
                },
            },
        });

        const [port, serf, rpc, dns] = [await freePort(), await freePort(), await freePort(), await freePort()];
        const consul = await startProcess(
            t,
            "consul",
            [
                "agent",
                "-dev",
                "-bind",
                "127.0.0.1",
                "-config-dir",
                dir,
                "-hcl",
                "disable_update_check=true enable_local_script_checks=true",
                "-hcl",
                `ports { http=${port} serf_lan=${serf} server=${rpc} dns=${dns} grpc=-1 serf_wan=-1 }`,
            ],
            { ports: [port] },
        ).isUp();
        const natter = startProcess(t, programs.natter, ["register", "--config-dir", dir, "-s", node.url]);
        async function bothServe(instances) {
            const expected = Object.fromEntries(
                Object.entries({ mail: "10.0.0.5:25", ...instances }).map(([name, one]) => [
                    name,
                    { a: [one.split(":")[0]], srv: [one] },
                ]),
            );
            for (const [who, dnsPort] of [
                ["Consul", dns],
                ["natter", daemon.dnsPort],
            ])
                await until(
                    async () => assert.deepEqual(await answers(dnsPort), expected) ?? true,
                    `${who} has the expected answers`,
                );
        }

        await bothServe({
            db: "10.0.0.1:6432",
            "primary.db": "10.0.0.1:6432",
            web: "10.0.0.3:80",
            "v1.web": "10.0.0.3:80",
            cache: "127.0.0.1:6379",
        });

        const metaOf = async (httpPort) =>
            (await (await fetch(`http://127.0.0.1:${httpPort}/v1/health/service/mail?passing`)).json())[0].Service.Meta;
        const [theirs, ours] = [await metaOf(port), await metaOf(daemon.httpPort)];
        for (const key of ["plain", "kept", "comment"]) assert.equal(ours[key], theirs[key] ?? "missing", key);

        // DNS serves an instance with a warning, but it is not passing.
        async function bothReport(status) {
            for (const [who, httpPort] of [
                ["Consul", port],
                ["natter", daemon.httpPort],
            ]) {
                const get = async (target) => (await fetch(`http://127.0.0.1:${httpPort}/v1/health/${target}`)).json();
                await until(async () => (await get("checks/cache"))[0]?.Status === status, `${who} reports ${status}`);
                assert.equal((await get("service/cache?passing")).length, Number(status === "passing"), who);
                for (const state of ["passing", "warning"])
                    assert.equal(
                        (await get(`state/${state}`)).some((check) => check.ServiceName === "cache"),
                        state === status,
                        who,
                    );
            }
        }
        await bothReport("warning");
        write("exit-status", 0);
        await bothReport("passing");

        Object.assign(statuses, { "/primary": 503, "/replica": 200 });
        write("exit-status", 2);
        const replica = { db: "10.0.0.2:6432", "replica.db": "10.0.0.2:6432" };
        await bothServe({ ...replica, web: "10.0.0.3:80", "v1.web": "10.0.0.3:80" });

        web("v2", 8080);
        write("exporter.json", { service: { name: "exporter", address: "10.0.0.4", port: 9100 } });
        for (const agent of [consul, natter]) agent.signal("SIGHUP");
        const reloaded = { web: "10.0.0.3:8080", "v2.web": "10.0.0.3:8080", exporter: "10.0.0.4:9100" };
        await bothServe({ ...replica, ...reloaded });

        fs.rmSync(path.join(dir, "db.json"));
        for (const agent of [consul, natter]) agent.signal("SIGHUP");
        await bothServe(reloaded);
    }),
);

it(
    "lookups during a reload never miss a healthy service",
    withCluster(async (cluster, t) => {
        const daemon = await dnsDaemon(cluster, 'host: 127.0.0.1, accounts: ["$G"], domain: consul');
        const node = await cluster.node();
        const dir = newFolder();
        const write = (tag) =>
            fs.writeFileSync(
                path.join(dir, "web.json"),
                JSON.stringify({
                    service: {
                        name: "web",
                        id: tag === "v3" ? "another" : "web",
                        address: "10.0.0.3",
                        port: 80,
                        tags: [tag],
                        check: { args: ["sleep", "0.3"], interval: "1s" },
                    },
                }),
            );
        const resolver = new Resolver({ timeout: TIMEOUT_MS });
        resolver.setServers([`127.0.0.1:${daemon.dnsPort}`]);
        const isListed = (name) =>
            resolver.resolve4(`${name}.service.consul`).then(
                () => true,
                () => false,
            );
        write("v0");
        const natter = startProcess(t, programs.natter, ["register", "--config-dir", dir, "-s", node.url]);
        await until(() => isListed("web"));
        for (let version = 1; version <= 3; version++) {
            write(`v${version}`);
            natter.signal("SIGHUP");
            const end = Date.now() + TIMEOUT_MS;
            while (await isListed(`v${version - 1}.web`)) assert.ok((await isListed("web")) && Date.now() < end);
            assert.ok(await isListed(`v${version}.web`));
        }
    }),
);
