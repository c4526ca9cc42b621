"use strict";
// natter register --config-dir: one sidecar for each service in Consul's JSON and HCL files.
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const https = require("node:https");
const path = require("node:path");
const { after, before, test } = require("node:test");
const { endAll, newFolder, until } = require("../../support/harness");
const { Broker, run } = require("../../support/harness/cli.js");

let broker;

before(async () => (broker = await Broker.start(undefined, ["--user", "web", "--pass", "SECRET"])));
after(() => broker.stop().finally(endAll));

const login = ["--user", "web", "--password", "SECRET"];

function write(dir, files) {
    for (const [name, value] of Object.entries(files))
        fs.writeFileSync(path.join(dir, name), typeof value === "string" ? value : JSON.stringify(value));
    return dir;
}

const validate = (files) => run(["register", "--validate", "--config-dir", write(newFolder(), files)]);

function register(t, dir, ...args) {
    const program = broker.start(["register", "--config-dir", dir, ...login, ...args]);
    t.after(() => program.signalled("SIGTERM"));
    return program;
}

/** The statistics of an instance, or null if there is none. */
async function stats(name) {
    const { stdout, status } = await broker.run(["req", `$SRV.STATS.${name}`, "", "--raw", ...login]);
    return status === 0 ? JSON.parse(stdout) : null;
}

const listed = (name) => until(() => stats(name), `${name} is registered`);
const unlisted = (name) => until(async () => (await stats(name)) === null, `${name} has left`);
const checkOf = async (name) => (await listed(name)).endpoints[0].data;

/** The ports of all instances of a service. */
async function portsOf(name) {
    const args = ["req", `$SRV.PING.${name}`, "", "--raw", "--replies", "0", "--timeout", "1s", ...login];
    return [...(await broker.run(args)).stdout.matchAll(/"port":"(\d+)"/g)].map(([, port]) => port).join();
}

test("files of real deployments are valid, and each gets at most one warning", async () => {
    const patroni = (role) => ({
        service: {
            name: "pg",
            id: `pg-${role}`,
            port: 6432,
            tags: [role],
            checks: [
                { http: `http://10.0.0.1:8008/${role}`, interval: "2s" },
                { args: ["systemctl", "status", "pgbouncer"], interval: "5s" },
            ],
        },
    });
    const { status, stderr } = await validate({
        "primary.json": patroni("primary"),
        "replica.json": patroni("replica"),
        "agent.json": { datacenter: "dc1", server: false, encrypt: "SECRET", connect: { enabled: true } },
        "database.json": {
            watches: [{ type: "keyprefix" }],
            service: {
                name: "postgresql",
                address: "",
                port: 5432,
                check: { id: "service:postgresql", interval: "10s", status: "failing", args: ["ctl", "check-leader"] },
            },
        },
        "shop.json": {
            services: ["a", "b"].map((ID) => ({
                ID,
                Name: "shop",
                EnableTagOverride: false,
                Connect: {},
                Tags: null,
                Meta: { port: "x" },
                Checks: [{ Name: "up", HTTP: "http://localhost/", Method: "GET", Interval: "1h30m" }],
            })),
        },
        "README.txt": "no JSON",
    });
    assert.equal(status, 0);
    assert.deepEqual(
        stderr
            .replaceAll(/natter: \S*\//g, "")
            .split("\n")
            .slice(0, 3),
        [
            "agent.json: warning: ignoring datacenter, encrypt, connect",
            "database.json: warning: ignoring watches, service.check.id, service.check.status",
            "shop.json: warning: ignoring service.check.Name, service.meta.port",
        ],
    );
    assert.match(stderr, /^(.*\n){3}.* has 5 services\n$/);
});

test("an error names the file and the field, and shows no secret", async () => {
    const service = (more) => ({ service: { name: "a", ...more } });
    const check = (more) => service({ check: { tcp: "localhost:1", interval: "1s", ...more } });
    const cases = [
        [service({ check: { ttl: "10s" } }), "service.check.ttl is not supported"],
        [service({ connect: { sidecar_service: {} } }), "service.connect is not supported"],
        [{ checks: [{ tcp: ":1" }] }, "checks is not supported"],
        [{ services: [{ name: "twice" }, { name: "twice" }] }, "another service also has the id 'twice'"],
        [{ server: true, servce: { name: "a" } }, "unknown field servce; did you mean service"],
        [{ sevices: [{ name: "a" }] }, "unknown field sevices; did you mean service"],
        [{ Name: "a", Port: 80 }, "Name must be inside a service"],
        [{ ...service(), ports: { dns: 53 }, port: 80 }, "port must be inside a service"],
        [{ services: ["a"] }, "services must be an object or"],
        [{ service: { port: 1 } }, "service.name takes letters"],
        [service({ Name: "b" }), "service.Name occurs twice"],
        [service({ port: 65536 }), "service.port must be a number"],
        [service({ tags: [1] }), "service.tags must be an array of strings"],
        [service({ tags: ["a\nb"] }), "no line break in a tag"],
        [service({ meta: { a: {} } }), "service.meta must be an object of strings"],
        [service({ address: "db:1" }), "service.address must be"],
        [service({ address: "0.0.0.0" }), "service.address must be .* that clients can connect to"],
        [service({ checks: Array(33).fill({ tcp: ":1", interval: "1s" }) }), "more than 32 checks"],
        [check({ http: "http://a" }), "exactly one of"],
        [check({ interval: "" }), "interval is missing"],
        [check({ timeout: 5 }), "timeout must be a duration"],
        [check({ method: "POST" }), "method must be GET"],
        [check({ tcp: "localhost" }), "tcp must be HOST:PORT"],
        [check({ tcp: "localhost:http-alt" }), "tcp must be HOST:PORT, with a numeric port"],
        ...["http://u:SECRET@x@localhost/", "http://:8081/", "http://localhost/a b"].map((http) => [
            service({ check: { http, interval: "1s" } }),
            "http must be a valid URL",
        ]),
        ['{"token"\n"SECRET"}', "2: ':' expected"],
        ["[]", "expected a JSON object"],
    ];
    const { status, stderr } = await validate(Object.fromEntries(cases.map(([value], i) => [`${i}.json`, value])));
    assert.equal(status, 2);
    cases.forEach(([, error], i) => assert.match(stderr, new RegExp(`/${i}\\.json:.*${error}`)));
    assert.doesNotMatch(stderr, /SECRET/);
});

test("HCL files are read as Consul reads them", async (t) => {
    const program = register(
        t,
        write(newFolder(), {
            "empty.hcl": "",
            "consul.hcl": `data_dir = "/opt/consul" // a comment
            performance { raft_multiplier = 1 }, limits { rpc_rate = -1.5 }
            segment "east" "west" { port = 8303 }
            dns_config { only_passing = true }`,
            "shop.hcl": String.raw`/* services { name = "hidden" }
            */ services{name="first" port=010 tags=["a", "# b", "/* c */",]} # the port is octal
            services = { "name" = "second"
                meta { plain = "$HOME \"x\" \\", kept = "${'${A:-"\\n"}'}", include = "é" } }`,
        }),
        "--address",
        "10.0.0.7",
    );
    assert.deepEqual((await listed("first")).metadata, { address: "10.0.0.7", port: "8", tags: "a,# b,/* c */" });
    assert.deepEqual((await listed("second")).metadata, {
        address: "10.0.0.7",
        plain: '$HOME "x" \\',
        kept: '${A:-"\\n"}',
        include: "é",
    });
    await program.says("stderr", /only_passing.* exit with 2[^]* has 2 services/);
});

test("HCL that is not supported is an error with its line", async () => {
    const cases = [
        ["notes = <<EOF\nSECRET\nEOF", "a heredoc is not supported"],
        ["token = SECRET", "a string needs double quotes"],
        ["token = $SECRET", "a string needs double quotes"],
        ['token: "SECRET"', "expected '=' or '{'"],
        ['token = "SECRET\\x41"', "this escape is not supported"],
        ['token = "SECRET', "the string does not end"],
        ['token = "${SECRET"', "the string does not end"],
        ["port = 2k", "invalid number"],
        ["port = 1 port = 2", "this key occurs twice"],
        ['tags = ["a" "b"]', "expected ',' or ']'"],
        ["/* SECRET", "the comment does not end"],
        [`tags = ${"[".repeat(100_000)}`, "the nesting is too deep"],
        ["a ".repeat(100_000), "the nesting is too deep"],
    ];
    const { status, stderr } = await validate({
        "cut.hcl": "service {\n",
        "label.hcl": 'service "web" { port = 1 }',
        ...Object.fromEntries(cases.map(([line], i) => [`${i}.hcl`, `service {\n  name = "s${i}"\n  ${line}\n}\n`])),
    });
    assert.equal(status, 2);
    cases.forEach(([, error], i) => assert.match(stderr, new RegExp(`/${i}\\.hcl:3: .*${error}`)));
    assert.match(stderr, /cut\.hcl:2: expected '}'[^]*label\.hcl: service\.web is not supported/);
    assert.doesNotMatch(stderr, /SECRET/);
});

test("wrong arguments and a missing directory exit with 2", async () => {
    for (const [args, error] of [
        [["--config-dir", "/missing"], /cannot read \/missing/],
        [["--config-dir", ".", "web"], /the files describe the services/],
        [["--config-dir", ".", "--check-timeout", "1s"], /the files describe the services/],
        [["web", "--validate"], /needs --config-dir/],
        [[], /NAME is missing/],
    ]) {
        const { status, stderr } = await run(["register", ...args]);
        assert.equal(status, 2);
        assert.match(stderr, error);
    }
});

test("the sidecars log in without showing the password, and have the metadata of their files", async (t) => {
    const program = register(
        t,
        write(newFolder(), {
            "a.json": {
                services: [
                    { name: "full", address: "db.example", port: 5432, tags: ["a", "b"], meta: { "k=": "v" } },
                    { name: "bare" },
                ],
            },
        }),
        "--address",
        "10.0.0.7",
    );
    assert.deepEqual((await listed("full")).metadata, { address: "db.example", port: "5432", tags: "a,b", "k=": "v" });
    assert.deepEqual((await listed("bare")).metadata, { address: "10.0.0.7" });
    const { pid } = program.child;
    assert.equal(fs.readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8"), "", "one process serves them all");
    assert.doesNotMatch(fs.readFileSync(`/proc/${pid}/cmdline`, "utf8"), /SECRET/);
});

test("each check has its own interval and timeout, and one that hangs delays no other", async (t) => {
    const dir = newFolder();
    const script = (text) => ["sh", "-c", `cd "$0"; ${text}`, dir];
    register(
        t,
        write(dir, {
            "a.json": {
                services: [
                    {
                        name: "many",
                        checks: [
                            { args: script("echo >>runs"), interval: "4295s" }, // 2^32 microseconds and 33 ms
                            {
                                args: script("if [ -e hang ]; then touch hangs; sleep 600; fi"),
                                interval: "10ms",
                                timeout: "10m",
                            },
                            {
                                args: script("if [ -e full ]; then echo disk full; exit 2; fi; exit 1"),
                                interval: "10ms",
                            },
                            { args: ["test", "$HOME; *", "=", "$HOME; *"], interval: "1h" },
                            { tcp: `:${broker.port}`, interval: "5m" },
                        ],
                    },
                    { name: "hasty", check: { args: ["sleep", "600"], interval: "1h", timeout: "10ms" } },
                    { name: "missing", check: { args: ["/missing"], interval: "1h" } },
                ],
            },
        }),
    );
    assert.deepEqual(await checkOf("many"), { check: "warning" });
    assert.match((await checkOf("hasty")).output, /timed out/);
    assert.match((await checkOf("missing")).output, /status 127/);
    write(dir, { hang: "" });
    await until(() => fs.existsSync(path.join(dir, "hangs")), "the check hangs");
    write(dir, { full: "" });
    await until(async () => (await checkOf("many")).output === "disk full", "the other check fails");
    fs.rmSync(path.join(dir, "full"));
    await until(async () => (await checkOf("many")).check === "warning", "it passes again");
    assert.equal(fs.readFileSync(path.join(dir, "runs"), "utf8"), "\n");
});

test("tls_skip_verify accepts any certificate, and status 429 is a warning", async (t) => {
    const dir = newFolder();
    const [key, cert] = ["key.pem", "cert.pem"].map((name) => path.join(dir, name));
    execFileSync(
        "openssl",
        [
            "req",
            "-x509",
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:P-256",
            "-nodes",
            "-keyout",
            key,
            "-out",
            cert,
            "-subj",
            "/CN=other",
        ],
        { stdio: "ignore" },
    );
    const web = https
        .createServer({ key: fs.readFileSync(key), cert: fs.readFileSync(cert) }, (_, response) =>
            response.writeHead(429).end(),
        )
        .listen(0, "127.0.0.1");
    t.after(() => web.close());
    await once(web, "listening");
    const check = { http: `https://127.0.0.1:${web.address().port}/`, interval: "1h", timeout: "45s" };
    register(
        t,
        write(dir, {
            "a.json": {
                services: [
                    { name: "strict", check },
                    { name: "lax", check: { ...check, TLSSkipVerify: true } },
                ],
            },
        }),
    );
    assert.match((await checkOf("strict")).output, /certificate/);
    assert.deepEqual(await checkOf("lax"), { check: "warning" });
});

test("SIGHUP touches only the services that have changed, and none if a file is invalid", async (t) => {
    const dir = write(newFolder(), {
        "a.json": { services: [{ name: "same", port: 1 }, { name: "changed", port: 1 }, { name: "removed" }] },
    });
    const program = register(t, dir);
    const ids = async (...names) => Promise.all(names.map(async (name) => (await listed(name)).id));
    const first = await ids("same", "changed", "removed");
    write(dir, { "a.json": { services: [{ name: "added" }, { name: "changed", port: 2 }] }, "b.json": "{" });
    program.child.kill("SIGHUP");
    await program.says("stderr", /b\.json:1: .*\n.*the running services stay/);
    assert.deepEqual(await ids("same", "changed", "removed"), first);
    assert.equal(await stats("added"), null);

    write(dir, { "b.json": { service: { Port: 1, Name: "same" } } });
    program.child.kill("SIGHUP");
    await listed("added");
    await unlisted("removed");
    await until(async () => (await portsOf("changed")) === "2", "only the new sidecar is left");
    assert.deepEqual(await ids("same"), [first[0]]);
});

test("after a reload, the old sidecar stays until the new one has a result", async (t) => {
    const dir = newFolder();
    const files = (port, script) =>
        write(dir, {
            "a.json": {
                service: {
                    name: "relay",
                    port,
                    check: {
                        args: ["sh", "-c", `cd "$0"; touch ran${port}; ${script}`, dir],
                        interval: "1h",
                        timeout: "10m",
                    },
                },
            },
        });
    const program = register(t, files(1, "true"));
    async function reload(port, script) {
        files(port, script);
        program.child.kill("SIGHUP");
        await until(() => fs.existsSync(path.join(dir, `ran${port}`)), "the new check runs");
    }
    await listed("relay");
    await reload(2, "sleep 600");
    await reload(3, "until [ -e fail ]; do sleep 0.05; done; exit 2");
    assert.equal((await stats("relay")).metadata.port, "1");
    write(dir, { fail: "" });
    await until(async () => (await portsOf("relay")) === "3", "the failing sidecar has taken over");
    assert.equal((await checkOf("relay")).check, "failing");
});

for (const [signal, status] of [
    ["SIGTERM", 0],
    ["SIGKILL", null],
]) {
    test(`${signal} deregisters all services, and ends their checks`, async (t) => {
        const dir = newFolder();
        const hangs = ["sh", "-c", 'cd "$0"; if [ -e ran ]; then sleep 600 & echo $! >pid; wait; fi; touch ran', dir];
        const program = register(
            t,
            write(dir, {
                pid: "",
                "a.json": {
                    services: [
                        { name: "one" },
                        { name: "two", check: { args: hangs, interval: "1ms", timeout: "10m" } },
                    ],
                },
            }),
        );
        await Promise.all(["one", "two"].map(listed));
        const pid = await until(() => fs.readFileSync(path.join(dir, "pid"), "utf8").trim(), "the check hangs");
        assert.equal((await program.signalled(signal)).status, status);
        await Promise.all(["one", "two"].map(unlisted));
        await until(
            () => !fs.existsSync(`/proc/${pid}`) || /\) Z /.test(fs.readFileSync(`/proc/${pid}/stat`, "utf8")),
            "the check has ended",
        );
    });
}
