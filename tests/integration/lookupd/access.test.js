"use strict";
// Users of the HTTP API: with curl and the CLI, as operators and Prometheus use it.

const { describe, it } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const net = require("node:net");
const { connect } = require("nats");
const { programs, run, until, withCluster } = require("../../support/harness");

// The hash of "sesame", with the cost that nats-server uses.
const HASH = "$2b$11$W2zko751pH1Yk0aO8hvQ2u2J6h5NZcBttBNYqMiZUtx2Y6gwwdSlG";
const TOKEN = "3f2a9c01b7d54e68";
const USERS = `users = [
    { user: admin, password: "${HASH}", role: operator }
    { user: ali, password: secret, role: viewer }
    { user: prometheus, token: "${TOKEN}", role: viewer } ]`;

// Returns the status and the message of an error.
async function ask(daemon, path, ...args) {
    const { status, stdout, stderr } = await run("curl", [
        "-s",
        "-S",
        "-m",
        "45",
        "-w",
        "\n%{http_code}",
        ...args,
        daemon.url + path,
    ]);
    assert.equal(status, 0, stderr);
    const at = stdout.lastIndexOf("\n");
    const code = Number(stdout.slice(at + 1));
    return code === 200 ? code : `${code} ${JSON.parse(stdout.slice(0, at)).message}`;
}

const natter = (daemon, ...args) => run(programs.natter, [...args, "--lookupd", daemon.url]);
const drain = ["-X", "POST"];

it(
    "public_discovery shows services and metrics to everybody, but no clients or subjects",
    withCluster(async (cluster) => {
        const daemon = await cluster.daemon({ http: `public_discovery: true, ${USERS}` });
        for (const path of ["/services", "/v1/catalog/services", "/metrics"])
            assert.doesNotMatch(`${await fetch(daemon.url + path).then((r) => r.status)}`, /^4/, path);
        for (const path of ["/clients", "/subjects", "/queues", "/tenants", "/problems"])
            assert.equal(await ask(daemon, path), "401 LOGIN_REQUIRED", path);
    }),
);

for (const [what, header] of [
    ["are rejected", ""],
    ["wait for bcrypt", `Authorization: Basic ${btoa("admin:wrong")}\r\n`],
]) {
    it(
        `keeps little memory for large requests that ${what}`,
        withCluster(async (cluster, t) => {
            const daemon = await cluster.daemon({ http: USERS });
            const residentBytes = () =>
                1024 * fs.readFileSync(`/proc/${daemon.pid}/status`, "utf8").match(/VmRSS:\s*(\d+)/)[1];
            const before = residentBytes();
            for (let i = 0; i < 900; i++) {
                const socket = net
                    .connect(new URL(daemon.url).port, "127.0.0.1")
                    .on("error", () => {})
                    .resume();
                t.after(() => socket.destroy());
                await new Promise((done) =>
                    socket.write(
                        `POST /nodes/a/drain HTTP/1.1\r\nHost: localhost\r\n${header}` +
                            `Content-Length: 65000\r\n\r\n${"x".repeat(65_000)}`,
                        done,
                    ),
                );
                // Lets the daemon keep up. A kept connection has no login, so the daemon could close it to make room.
                if (i % 10 === 9)
                    assert.ok((await fetch(`${daemon.url}/livez`, { headers: { connection: "close" } })).ok);
            }
            if (!process.env.NATTER_SANITIZED)
                assert.ok(residentBytes() - before < 30 << 20, `${residentBytes() - before} bytes`);
        }),
    );
}

describe("a lookup daemon without users", () => {
    it(
        "only answers reads, and says what to configure",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon({ http: "" });
            await cluster.node({ name: "a" });
            await until(async () => (await daemon.nodes()).length === 1);
            await until(() => daemon.log.includes("http.read_only"));
            assert.equal((daemon.log.match(/http\.read_only .*set http\.users/g) ?? []).length, 1, daemon.log);
            assert.equal(await ask(daemon, "/metrics"), 200);
            assert.equal(await ask(daemon, "/nodes", "-u", "admin:sesame"), 200);
            assert.equal(await ask(daemon, "/nodes/a/drain", ...drain), "403 NO_USERS");
            const refused = await natter(daemon, "drain", "a");
            assert.equal(refused.status, 1);
            assert.match(refused.stderr, /is read-only, because it has no users; add an operator to http\.users/);
            assert.equal((await daemon.json("/nodes/a")).state, "up");
        }),
    );

    it(
        "answers only at host names that no web page can own",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon({ http: 'allowed_hosts: [lookup.example.com, "*.example.org"]' });
            assert.equal(await ask(daemon, "/nodes", "-H", "Host: evil.example.com"), "403 UNKNOWN_HOST");
            assert.equal(await ask(daemon, "/livez", "-H", "Host: evil.example.com"), 200);
            assert.equal(await ask(daemon, "/nodes", "-H", "Host: a.example.org:4161"), 200);
        }),
    );
});

describe("a lookup daemon with users", () => {
    it(
        "lets viewers read and operators drain nodes",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon({ http: USERS });
            await cluster.node({ name: "a" });
            const login = ["--user", "admin", "--password", "sesame"];
            await until(async () => (await natter(daemon, "nodes", "a", ...login)).status === 0);
            assert.doesNotMatch(daemon.log, /http\.read_only/);

            for (const path of ["/ping", "/livez", "/healthz"]) assert.equal(await ask(daemon, path), 200, path);
            for (const path of ["/nodes", "/metrics", "/events", "/nowhere"])
                assert.equal(await ask(daemon, path), "401 LOGIN_REQUIRED", path);
            assert.equal(await ask(daemon, "/metrics", "-H", `Authorization: Bearer ${TOKEN}`), 200);
            assert.equal(await ask(daemon, "/metrics", "-u", "ali:secret"), 200);
            assert.equal(await ask(daemon, "/metrics", "-u", "ali:secreT"), "401 WRONG_CREDENTIALS");
            assert.equal(await ask(daemon, "/nodes/a/drain", ...drain, "-u", "ali:secret"), "403 NOT_AN_OPERATOR");

            const shown = await natter(daemon, "drain", "a", "--json", ...login);
            assert.equal(JSON.parse(shown.stdout).state, "draining", shown.stderr);
            await until(() =>
                /http\.action user="admin" ip=127\.0\.0\.1 path="\/nodes\/a\/drain" status=200/.test(daemon.log),
            );
            const viewer = await natter(daemon, "undrain", "a", "--token", TOKEN);
            assert.match(viewer.stderr, /gives this user read-only access/);
            await until(() => /http\.action_refused user="ali"/.test(daemon.log));
            assert.doesNotMatch(daemon.log, /secret|secreT|sesame|3f2a9c01/);
        }),
    );

    it(
        "refuses actions of foreign web pages, even with the password",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon({ http: USERS });
            const action = ["/nodes/nobody/drain", ...drain, "-u", "admin:sesame"];
            assert.equal(await ask(daemon, ...action, "-H", "Origin: http://evil.example"), "403 FOREIGN_ORIGIN");
            assert.equal(await ask(daemon, ...action, "-H", "Sec-Fetch-Site: cross-site"), "403 FOREIGN_ORIGIN");
            assert.equal(await ask(daemon, ...action, "-H", `Origin: ${daemon.url}`), "404 NODE_NOT_FOUND");
        }),
    );

    it(
        "answers others while it checks many wrong passwords",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon({ http: USERS });
            let pending = 0;
            const attempts = Array.from({ length: 6 }, async (_, i) => {
                pending++;
                const answer = await ask(daemon, "/nodes", "-u", `user-${i}:wrong`);
                pending--;
                return answer;
            });
            await until(async () => (await ask(daemon, "/nodes", "-u", "ali:secret")) === 200);
            assert.ok(pending > 0, "the passwords are still being checked");
            assert.deepEqual([...new Set(await Promise.all(attempts))], ["401 WRONG_CREDENTIALS"]);
        }),
    );

    it(
        "takes new users when it reloads",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon({ http: USERS });
            assert.equal(await ask(daemon, "/nodes", "-u", "ali:secret"), 200);
            const before = fs.readFileSync(daemon.config, "utf8");
            fs.writeFileSync(daemon.config, before.replace("password: secret", "password: changed"));
            daemon.signal("SIGHUP");
            await until(() => daemon.log.includes("reload.done"));
            assert.equal(await ask(daemon, "/nodes", "-u", "ali:secret"), "401 WRONG_CREDENTIALS");
            assert.equal(await ask(daemon, "/nodes", "-u", "ali:changed"), 200);
            assert.match(daemon.log, /reload\.changed option=http\.users from="\*\*\*" to="\*\*\*"/);
        }),
    );
});

describe("a user who is limited to an account", () => {
    const http = "users = [ { user: shop, password: secret, accounts: [SHOP] } ]";
    const accounts =
        "accounts { SHOP { users: [ { user: shop, password: x } ] }, OTHER { users: [ { user: other, password: x } ] } }";

    it(
        "sees nothing of other accounts at natter-nodes and nats-servers",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon({ http });
            const nodes = await Promise.all([
                cluster.node({ name: "a", config: accounts }),
                cluster.natsServer({ name: "b", lines: accounts }),
            ]);
            const join = (node, user) => connect({ servers: node.url, user, pass: "x", name: `${user}-program` });
            const clients = await Promise.all(nodes.flatMap((node) => [join(node, "shop"), join(node, "other")]));
            const read = async (path) =>
                (await fetch(daemon.url + path, { headers: { authorization: `Basic ${btoa("shop:secret")}` } })).text();
            try {
                for (const node of nodes) await (await join(node, "other")).close();
                for (const client of clients) {
                    client.subscribe(`${client.options.user}.news`, { callback: () => {} });
                    client.publish(`${client.options.user}.nobody`);
                    await client.flush();
                }
                await until(
                    async () => JSON.parse(await read("/clients")).clients?.length === 2,
                    "both nodes list their client",
                );
                await until(async () =>
                    (await natter(daemon, "subjects", "--user", "shop", "--password", "secret")).stdout.includes(
                        "shop.news",
                    ),
                );
                const byCid = clients.map(({ info }) => `/clients?node=${info.server_name}&cid=${info.client_id}`);
                for (const path of [
                    "/clients?state=all",
                    "/clients?state=closed",
                    "/clients?search=program",
                    "/traffic",
                    "/accounts",
                    "/subjects",
                    "/incidents",
                    ...byCid,
                ])
                    assert.doesNotMatch(await read(path), /other/i, path);
                assert.match(
                    (await natter(daemon, "nodes", "--user", "shop", "--password", "secret")).stderr,
                    /limits this user to specific accounts/,
                );
            } finally {
                await Promise.all(clients.map((client) => client.close()));
            }
        }),
    );

    it(
        "cannot be configured together with public reads",
        withCluster(async (cluster) => {
            await assert.rejects(cluster.daemon({ http: `${http}, public_reads: true` }));
            const [daemon] = cluster.daemons;
            await until(() => daemon.log.includes("set public_reads: false"));
            await daemon.kill();
        }),
    );
});
