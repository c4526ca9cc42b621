"use strict";
// natter register: programs without NATS as instances of services.
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const https = require("node:https");
const net = require("node:net");
const path = require("node:path");
const { after, before, test } = require("node:test");
const { bin, endAll, freePort, newFolder, until } = require("../../support/harness");
const { Broker, run, start } = require("../../support/harness/cli.js");

let broker;
const folder = newFolder();

before(async () => (broker = await Broker.start()));
after(() =>
    broker.stop().finally(() => {
        endAll();
    }),
);

async function register(...args) {
    const program = broker.start(["register", ...args]);
    await program.says("stderr", /^natter: registered /m);
    return program;
}

/** The answer of an instance, or null if there is none. */
async function ask(subject, at = broker) {
    const { stdout, status } = await at.run(["req", subject, "", "--raw"]);
    return status === 0 ? JSON.parse(stdout) : null;
}

const checkOf = async (name) => (await ask(`$SRV.STATS.${name}`))?.endpoints[0].data;
const failsWith = (name, pattern) =>
    until(async () => pattern.test((await checkOf(name))?.output), `${name} fails with ${pattern}`);

function isRunning(pid) {
    try {
        return !/\) Z /.test(fs.readFileSync(`/proc/${pid}/stat`, "utf8"));
    } catch {
        return false;
    }
}

test("an instance has its address, port, tags and metadata, until SIGTERM", async () => {
    const program = await register(
        "db",
        "--port",
        "5432",
        "--address",
        "10.0.0.7",
        "--tag",
        "a",
        "--tag",
        "b",
        "--meta",
        "dsn=x=1",
        "--version",
        "16.1.0",
        "--description",
        "orders",
    );
    const { metadata, version, description } = await ask("$SRV.INFO.db");
    assert.deepEqual(metadata, { address: "10.0.0.7", port: "5432", tags: "a,b", dsn: "x=1" });
    assert.deepEqual([version, description], ["16.1.0", "orders"]);
    assert.equal(await checkOf("db"), undefined);
    assert.equal((await program.signalled("SIGTERM")).status, 0);
});

test("--check-tcp and --check-http follow the program", async () => {
    let status = 200;
    const web = http
        .createServer((request, response) =>
            response.writeHead(request.headers["user-agent"] ? status : 403).end("body"),
        )
        .listen(await freePort(), "127.0.0.1");
    await once(web, "listening");
    web.unref();
    const { port } = web.address();
    const often = ["--check-interval", "50ms", "--check-timeout", "45s"];
    const programs = [
        await register("tcp", "--port", port, "--check-tcp", ...often),
        await register("http", "--check-http", `http://127.0.0.1:${port}/`, ...often),
    ];
    assert.deepEqual([await checkOf("tcp"), await checkOf("http")], [{ check: "passing" }, { check: "passing" }]);
    status = 503;
    await failsWith("http", /^HTTP status 503$/);
    status = 204;
    await programs[1].says("stderr", /fails: HTTP status 503\n.*the check of http passes\n/);
    web.close();
    await failsWith("tcp", /connect/);
    for (const program of programs) assert.equal((await program.signalled("SIGINT")).stdout, "");
});

test("the first answer has the first line of a failed command", async () => {
    const program = await register(
        "disk",
        "--check",
        'printf "\\r\\nit is\\tfull\\377, sorry\\r\\nmore" >&2; false',
        "--check-timeout",
        "45s",
    );
    assert.deepEqual(await checkOf("disk"), { check: "failing", output: "it is full\\xff, sorry" });
    await program.signalled("SIGTERM");
});

test("a long reason shows that it is cut", async () => {
    const program = await register("long", "--check", `echo ${"é".repeat(600)}; false`, "--check-timeout", "45s");
    assert.match((await checkOf("long")).output, /^é{90,}\.\.\.$/);
    await program.signalled("SIGTERM");
});

test("a check ends with its command, although a background process keeps the output open", async () => {
    const program = await register("forks", "--check", "sleep 600 & echo fine", "--check-timeout", "20s");
    assert.deepEqual(await checkOf("forks"), { check: "passing" });
    await program.signalled("SIGTERM");
});

test("the exit status of a check counts, however much it prints", async () => {
    for (const [end, result] of [
        ["true", { check: "passing" }],
        ["false", { check: "failing", output: "y" }],
    ]) {
        const program = await register("verbose", "--check", `yes | head -c 2000000; ${end}`, "--check-timeout", "45s");
        assert.deepEqual(await checkOf("verbose"), result);
        await program.signalled("SIGTERM");
    }
});

test("the HTTP status of a check counts, even if the body never ends", async (t) => {
    let status = 503;
    const web = http
        .createServer((_, response) => response.writeHead(status).write("more follows"))
        .listen(0, "127.0.0.1");
    t.after(() => {
        web.closeAllConnections();
        web.close();
    });
    await once(web, "listening");
    const program = await register(
        "endless",
        "--check-http",
        `http://127.0.0.1:${web.address().port}/`,
        "--check-interval",
        "1ms",
        "--check-timeout",
        "500ms",
    );
    await failsWith("endless", /^HTTP status 503$/);
    status = 200;
    await program.says("stderr", /the check of endless passes\n/);
    await program.signalled("SIGTERM");
});

test("an instance answers and leaves while its check hangs, and the check fails in the end", async () => {
    const mark = path.join(folder, "checked");
    const hangs = `if [ -e ${mark} ]; then touch ${mark}.again; exec sleep 600; fi`;
    const patient = await register("patient", "--check", hangs, "--check-interval", "1ms", "--check-timeout", "10m");
    fs.writeFileSync(mark, "");
    await until(() => fs.existsSync(`${mark}.again`), "the check hangs");
    assert.deepEqual(await checkOf("patient"), { check: "passing" });
    await patient.signalled("SIGTERM");
    const hasty = await register("hasty", "--check", "sleep 600", "--check-timeout", "50ms");
    await failsWith("hasty", /command timed out/);
    await hasty.signalled("SIGTERM");
});

test("a check that takes 2.5 s passes by default", async () => {
    const program = await register("slow", "--check", "sleep 2.5", "--check-interval", "1h");
    assert.deepEqual(await checkOf("slow"), { check: "passing" });
    await program.signalled("SIGTERM");
});

test("a check that survives the kill after its timeout fails until it has ended", async () => {
    const mark = path.join(folder, "stuck");
    // The kill goes to the check's process group, which it leaves.
    const stuck = `exec perl -e 'setpgrp(0, getpgrp(getppid())); select(undef, undef, undef, 0.05) while -e "${mark}"'`;
    const program = await register("stuck", "--check", stuck, "--check-interval", "50ms", "--check-timeout", "2s");
    fs.writeFileSync(mark, "");
    await failsWith("stuck", /cannot be killed/);
    fs.rmSync(mark);
    await until(async () => (await checkOf("stuck"))?.check === "passing", "the check passes");
    await program.signalled("SIGTERM");
});

test("--check-http follows redirects, trusts --check-ca, and fails after --check-failures", async (t) => {
    const [key, cert] = ["key.pem", "cert.pem"].map((name) => path.join(folder, name));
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
            "/CN=localhost",
            "-addext",
            "subjectAltName=IP:127.0.0.1",
        ],
        { stdio: "ignore" },
    );
    const statuses = [200, 500, 501, 200, 502, 503, 504];
    const web = https
        .createServer({ key: fs.readFileSync(key), cert: fs.readFileSync(cert) }, (request, response) =>
            response.writeHead(request.url === "/" ? 302 : (statuses.shift() ?? 505), { location: "/health" }).end(),
        )
        .listen(0, "127.0.0.1");
    t.after(() => web.close());
    await once(web, "listening");
    const program = await register(
        "secure",
        "--check-http",
        `https://127.0.0.1:${web.address().port}/`,
        "--check-ca",
        cert,
        "--check-failures",
        "3",
        "--check-interval",
        "1ms",
        "--check-timeout",
        "45s",
    );
    await program.says("stderr", /fails: .*\n/);
    assert.match(program.stderr, /fails: HTTP status 504/);
    await program.signalled("SIGTERM");
});

test("no process of a check is left after its end, or when natter is killed", async () => {
    for (const end of ["true", "wait"]) {
        const file = path.join(folder, `${end}.pid`);
        const program = broker.start([
            "register",
            "tidy",
            "--check",
            `cat; sleep 600 >&- 2>&- & echo $! >${file}; ${end}`,
            "--check-interval",
            "10m",
            "--check-timeout",
            "10m",
        ]);
        const pid = await until(() => fs.existsSync(file) && fs.readFileSync(file, "utf8").trim(), "the check runs");
        if (end === "wait") await program.signalled("SIGKILL");
        await until(() => !isRunning(pid), "its child has ended");
        if (end !== "wait") await program.signalled("SIGTERM");
    }
});

test("it tries again after a TLS handshake that hangs", async (t) => {
    let attempts = 0;
    const mute = net
        .createServer((socket) => {
            attempts++;
            socket
                .on("error", () => {})
                .resume()
                .write('INFO {"tls_required":true,"max_payload":1000}\r\n');
        })
        .listen(0, "127.0.0.1");
    t.after(() => mute.close());
    await once(mute, "listening");
    const program = start(["register", "patient", "-s", `tls://127.0.0.1:${mute.address().port}`]);
    await until(() => attempts >= 2, "it tries again");
    await program.signalled("SIGTERM");
});

test("it gives up a node that falls silent and one that never greets within seconds", async (t) => {
    const times = [];
    const urls = [];
    for (const greeting of ['INFO {"max_payload":1000}\r\n', "", ""]) {
        const server = net
            .createServer((socket) => {
                times.push(performance.now());
                socket
                    .on("error", () => {})
                    .once("data", () => socket.write("PONG\r\n"))
                    .write(greeting);
            })
            .listen(0, "127.0.0.1");
        t.after(() => server.close());
        await once(server, "listening");
        urls.push(`127.0.0.1:${server.address().port}`);
    }
    const program = start(["register", "quick", "-s", urls.join()]);
    await until(() => times.length >= 3, "it tries the third server");
    await program.signalled("SIGTERM");
    assert.ok(times[2] - times[0] < 10000, "the result of a check counts for ten seconds");
});

test("natter ends with the status of its program, also without a server", async () => {
    const url = `127.0.0.1:${await freePort()}`;
    const statusOf = async (...words) => (await run(["register", "job", "-s", url, "--", ...words])).status;
    assert.equal(await statusOf("sh", "-c", "exit 42"), 42);
    assert.equal(await statusOf("sh", "-c", "kill -9 $$"), 137);
    assert.equal(await statusOf(path.join(folder, "missing")), 127);
});

test("the program does not inherit that natter ignores SIGPIPE", async () => {
    const { status } = await run([
        "register",
        "a",
        "--port",
        "1",
        "-s",
        "127.0.0.1:1",
        "--",
        "sh",
        "-c",
        "kill -PIPE $$",
    ]);
    assert.equal(status, 141);
});

test("the instance leaves before its program is told to stop, and other signals pass at once", async () => {
    const script =
        'trap "echo reloads" HUP; trap "echo stops; exit 7" TERM; echo runs; while :; do sleep 600 & wait; done';
    const program = await register("web", "--stop-delay", "10m", "--", "sh", "-c", script);
    await program.says("stdout", /runs/);
    program.child.kill("SIGTERM");
    await until(async () => (await ask("$SRV.PING.web")) === null, "the instance has left");
    program.child.kill("SIGHUP");
    await program.says("stdout", /reloads/);
    assert.equal(program.stdout, "runs\nreloads\n");
    await program.signalled("SIGTERM");
    assert.deepEqual([program.status, program.stdout], [7, "runs\nreloads\nstops\n"]);
});

test("the program gets the signal after --stop-delay", async () => {
    const program = await register("brief", "--stop-delay", "10ms", "--", "sleep", "600");
    assert.equal((await program.signalled("SIGINT")).status, 130);
});

test("only the program gets the stop signal, and its children are killed when it has ended", async () => {
    // The worker reports SIGTERM before SIGWINCH, because a shell runs its traps in the order of their numbers.
    const worker =
        'trap "echo worker stops" TERM; trap "echo worker is asked" WINCH; echo $$; while :; do sleep 600 & wait; done';
    const program = await register(
        "master",
        "--stop-delay",
        "1ms",
        "--",
        "sh",
        "-c",
        `sh -c '${worker}' & trap "kill -WINCH $!" TERM; trap exit HUP; echo runs; while :; do wait; done`,
    );
    await program.says("stdout", /\n.*\n/);
    program.child.kill("SIGTERM");
    await program.says("stdout", /worker is asked/);
    await program.signalled("SIGHUP");
    assert.doesNotMatch(program.stdout, /worker stops/);
    await until(() => !isRunning(program.stdout.match(/\d+/)[0]), "the worker has ended");
});

test("no process is left if natter is killed", async () => {
    const program = await register("family", "--", "sh", "-c", "sleep 600 & echo $$ $!; wait");
    await program.says("stdout", /\n/);
    await program.signalled("SIGKILL");
    await until(() => !program.stdout.trim().split(" ").some(isRunning), "the program and its child have ended");
    await until(async () => (await ask("$SRV.PING.family")) === null, "the instance has left");
});

test("it waits for a server, says so once, and comes back with the same id", async () => {
    const port = await freePort();
    const program = start(["register", "early", "-s", `127.0.0.1:${port}`]);
    await program.says("stderr", /no server answers/);
    let late = await Broker.start(port);
    await program.says("stderr", /registered/);
    const { id } = await ask("$SRV.PING.early", late);
    await late.stop();
    late = await Broker.start(port);
    await until(async () => (await ask("$SRV.PING.early", late))?.id === id, "it is back");
    await program.signalled("SIGTERM");
    await late.stop();
    assert.equal(program.stderr.match(/no server answers/g).length, 1);
});

test("a user without permission is told so, and its program keeps running", async () => {
    const file = path.join(folder, "node.conf");
    fs.writeFileSync(
        file,
        'authorization { users: [{ user: web, password: p, permissions: { subscribe: ["$SRV.PING.web.*"] } }] }',
    );
    const strict = await Broker.start(undefined, ["-c", file], path.join(bin, "natter-node"));
    const login = ["--user", "web", "--password", "p"];
    const alone = await strict.run(["register", "db", ...login]);
    assert.deepEqual(
        [alone.status, alone.stderr],
        [1, "natter: this user may not register db: it needs permission to subscribe to $SRV.*.db.*\n"],
    );
    const wrapper = strict.start(["register", "db", ...login, "--", "cat"], { keepInputOpen: true });
    await wrapper.says("stderr", /may not register db/);
    wrapper.child.stdin.end("still here");
    assert.deepEqual([(await wrapper.ends()).status, wrapper.stdout], [0, "still here"]);
    const own = strict.start(["register", "web", ...login]);
    await own.says("stderr", /will get no reply: Permissions Violation.*\n.*registered web/);
    await own.signalled("SIGTERM");
    await strict.stop();
});

test("it logs in again after its password was refused", async () => {
    const file = path.join(folder, "password.conf");
    fs.writeFileSync(file, "authorization { user: web, password: right }");
    const node = await Broker.start(undefined, ["-c", file]);
    const setPassword = (password) => {
        fs.writeFileSync(file, `authorization { user: web, password: ${password} }`);
        node.server.signal("SIGHUP");
    };
    const program = node.start(["register", "web", "--user", "web", "--password", "right"]);
    await program.says("stderr", /registered/);
    setPassword("other");
    await program.says("stderr", /wrong user or password/);
    setPassword("right");
    await program.says("stderr", /registered web as instance (\w+)\n[^]*registered web as instance \1\n/);
    await program.signalled("SIGTERM");
    await node.stop();
});

test("a program runs only after --, and an address may be a name or of IPv6", async () => {
    const { status, stdout, stderr } = await run(["register", "a", "echo", "started"]);
    assert.deepEqual([status, stdout], [2, ""]);
    assert.match(stderr, /unexpected argument 'echo'.*'--'/);
    for (const address of ["db-1.example", "fd00::1"])
        assert.equal((await broker.run(["register", "a", "--address", address, "--", "true"])).status, 0);
});

test("wrong arguments are refused before the program starts", async () => {
    for (const [args, error] of [
        [["a.b"], /NAME takes letters/],
        [["a", "--port", "65536"], /'--port' takes a number from 1 to 65535/],
        [["a", "--port", "http"], /'--port' takes a number from 1 to 65535/],
        [["a", "--address", "1.2.3.4:80"], /--address takes .* use --port/],
        [["a", "--address", "[::1]:80"], /--address takes/],
        [["a", "--address", "http://db"], /--address takes/],
        [["a", "--address=--help"], /--address takes/],
        [["a", "--address", "db..example"], /--address takes/],
        [["a", "--address", "::"], /--address takes .* that clients can connect to/],
        [["a", "--port", "1", "--check-tcp", "5432"], /unexpected argument '5432'/],
        [["a", "--check-tcp"], /needs --port/],
        [["a", "--check-http", "http://localhost/a b"], /--check-http takes a valid URL/],
        [["a", "--check", "true", "--check-http", "x"], /only one of/],
        [["a", "--tag", "x\ny"], /one tag/],
        [["a", "--tag", "x".repeat(20000)], /can have 16384 bytes/],
        [["a", "--check-ca", "/missing"], /cannot read/],
        [["a", "--meta", "x"], /KEY=VALUE/],
    ]) {
        const { status, stdout, stderr } = await run(["register", ...args, "--", "echo", "started"]);
        assert.deepEqual([status, stdout], [2, ""]);
        assert.match(stderr, error);
    }
});
