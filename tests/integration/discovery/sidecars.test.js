"use strict";
// `natter register` stays connected to up to three nodes, and the daemons list its instance once.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { execFileSync, spawnSync } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const net = require("node:net");
const readline = require("node:readline");
const nats = require("nats");
const { file, programs, spawnChild, startProcess, until, withCluster, writeFile } = require("../../support/harness");

const startNodes = (cluster, names, lines = "") =>
    Promise.all(
        [...names].map((name) =>
            cluster.node({ name, zone: name, config: ({ httpPort }) => `http: "127.0.0.1:${httpPort}"\n${lines}` }),
        ),
    );

function register(t, ...args) {
    const sidecar = spawnChild(programs.natter, ["register", "web", ...args], { stdio: "ignore" });
    t.after(() => sidecar.kill());
    return sidecar;
}

// Returns the number of subscriptions to $SRV.<pattern> at each node.
const count = (nodes, pattern = /PING\.web\./) =>
    Promise.all(
        nodes.map(
            async (node) =>
                (await node.page("connz?subs=1")).connections
                    .flatMap((connection) => connection.subscriptions_list ?? [])
                    .filter((subject) => pattern.test(subject)).length,
        ),
    );
const spreads = (nodes, expected, pattern) =>
    until(async () => (await count(nodes, pattern)).sort().join() === expected, `the nodes have ${expected}`);
const list = async (daemon) => JSON.parse((await daemon.get("/services/web")).body);
const shows = (daemon, status, zone) =>
    until(async () => {
        const { instances } = await list(daemon);
        return instances.length === 1 && instances[0].status === status && zone.test(instances[0].node.zone);
    }, `the instance is ${status} in ${zone}`);

// Returns a function that fails if the daemon has since listed fewer than <healthy> instances.
function watch(daemon, healthy) {
    const events = daemon
        .json("/services/web?status=passing")
        .then(async (answer) => {
            while (!events.isOver && answer.total === healthy)
                answer = await daemon.json(`/services/web?status=passing&index=${answer.index}&wait=200ms`);
            return answer.total;
        })
        .catch(String);
    return async () => {
        events.isOver = true;
        assert.equal(await events, healthy);
    };
}

it(
    "a sidecar uses three nodes, with TLS and the login of its URL, and all daemons list its first",
    withCluster(async (cluster, t) => {
        const daemons = [await cluster.daemon(), await cluster.daemon()];
        const [key, cert] = ["key.pem", "cert.pem"].map(file); // without the IP address that the nodes advertise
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
                "subjectAltName=DNS:localhost",
            ],
            { stdio: "ignore" },
        );
        const nodes = await startNodes(
            cluster,
            "abcd",
            `tls { cert_file: "${cert}", key_file: "${key}", timeout: 45 }
        authorization { users: [{ user: web, password: "p@",
        permissions: { subscribe: ["$SRV.*", "$SRV.*.web", "$SRV.*.web.*"], allow_responses: true } }] }`,
        );
        await cluster.isMeshed();
        const mark = writeFile("healthy", "");
        const sidecar = register(
            t,
            "-s",
            `tls://web:p%40@localhost:${nodes[2].port}`,
            "--tlsca",
            cert,
            "--check",
            `test -e ${mark}`,
            "--check-interval",
            "100ms",
            "--check-timeout",
            "45s",
        );
        await spreads(nodes, "0,1,1,1");
        assert.deepEqual(await count(nodes, /PING(\.web)?$/), [0, 0, 2, 0], "broadcasts get one answer");

        await daemons[1].stop();
        await daemons[1].start(["-c", daemons[1].config]).isUp();
        for (const daemon of daemons) await shows(daemon, "ok", /c/);
        await until(async () => (await list(daemons[0])).index === (await list(daemons[1])).index, "the daemons agree");

        fs.rmSync(mark);
        await spreads(nodes, "0,1,1,1", /CHECK/);
        await shows(daemons[0], "failing", /c/);
        sidecar.kill("SIGKILL");
        for (const daemon of daemons) await until(async () => (await daemon.get("/services/web")).status === 404);
    }),
);

it(
    "a sidecar with --lookupd stays listed while its nodes are drained and killed",
    withCluster(async (cluster, t) => {
        const daemon = await cluster.daemon();
        const nodes = await startNodes(cluster, "abc");
        await cluster.isMeshed();
        register(t, "--lookupd", daemon.url);
        await spreads(nodes, "1,1,1");
        await shows(daemon, "ok", /./);
        const { name } = (await list(daemon)).instances[0].node;
        const [drained, remaining] = nodes.filter((node) => node.name !== name);
        const expectNoLoss = watch(daemon, 1);
        const added = await startNodes(cluster, "de");
        await cluster.isMeshed();
        await daemon.post(`/nodes/${drained.name}/drain`);
        await spreads([drained], "0");
        await spreads(added, "0,1");
        await nodes.find((node) => node.name === name).kill();
        await spreads([remaining, ...added], "1,1,1");
        await shows(daemon, "ok", new RegExp(`[^${name}]`));
        await expectNoLoss();
    }),
);

it(
    "a drain moves the connections of sidecars without removing an instance",
    withCluster(async (cluster, t) => {
        const daemon = await cluster.daemon();
        const nodes = await startNodes(cluster, "ab");
        await cluster.isMeshed();
        for (let i = 0; i < 4; i++) register(t, "-s", nodes[0].url, "--connections", "2");
        await spreads(nodes, "4,4");
        await until(async () => (await daemon.json("/services/web?status=ok")).total === 4);
        const expectNoLoss = watch(daemon, 4);
        const added = await startNodes(cluster, "c");
        await daemon.post("/nodes/a/drain");
        await spreads([nodes[0]], "0");
        await spreads([nodes[1], ...added], "4,4");
        await expectNoLoss();
    }),
);

// Answers PINGs, and emits "registration" for the one after the subscriptions, with the socket, a function that
// answers it, and the subject of the instance.
async function startScriptedNode(t, id) {
    const server = net.createServer((socket) => {
        let subject;
        const pong = () => socket.write("PONG\r\n");
        socket.on("error", () => {}).unref();
        socket.write(`INFO {"server_id":"${id}","max_payload":1000}\r\n`);
        readline.createInterface({ input: socket }).on("line", (line) => {
            if (line.startsWith("SUB $SRV.PING.web.")) subject = line.split(" ")[1];
            else if (line === "PONG") socket.emit("pong");
            else if (line === "PING" && subject) server.emit("registration", socket, pong, subject);
            else if (line === "PING") pong();
            if (line === "PING") subject = undefined;
        });
    });
    t.after(() => server.close());
    await once(server.listen(0, "127.0.0.1"), "listening");
    return server;
}

it("a sidecar that moves to the node of its standby connection keeps that until it has registered", async (t) => {
    const [a, b] = [await startScriptedNode(t, "A"), await startScriptedNode(t, "B")];
    register(t, "-s", [a, b].map((node) => `127.0.0.1:${node.address().port}`).join(), "--connections", "2");
    const [first, confirmFirst] = await once(a, "registration");
    confirmFirst();
    const [standby, confirmStandby] = await once(b, "registration");
    const closed = new Promise((resolve) => standby.on("close", () => resolve("closed")));
    confirmStandby();

    first.destroy();
    const [, confirmMove] = await once(b, "registration");
    standby.write("PING\r\n");
    assert.equal(await Promise.race([once(standby, "pong").then(() => "open"), closed]), "open");
    confirmMove();
    await closed;
});

it("a sidecar stays registered if it may not answer to the subject of its own registration", async (t) => {
    const node = await startScriptedNode(t, "A");
    const sidecar = startProcess(t, programs.natter, ["register", "web", "-s", `127.0.0.1:${node.address().port}`]);
    const [socket, confirm, subject] = await once(node, "registration");
    socket.write(`-ERR 'Permissions Violation for Publish to "${subject}"'\r\n`);
    confirm();
    await sidecar.logs("registered web");
});

it(
    "a sidecar retries a node that has refused its standby connection",
    withCluster(async (cluster, t) => {
        await cluster.daemon();
        const [open] = await startNodes(cluster, "a");
        const [full] = await startNodes(cluster, "b", "max_connections: 1");
        await cluster.isMeshed();
        const occupant = await nats.connect({ servers: full.url, reconnect: false });
        t.after(() => occupant.close());
        register(t, "-s", `${open.url},${full.url}`);
        await until(async () => (await full.page("connz?state=closed")).total > 0, "the node refuses the sidecar");
        await occupant.close();
        await spreads([open, full], "1,1");
    }),
);

const allowing = (subjects) => `no_auth_user: web
    authorization { users: [{ user: web, password: p, permissions: { subscribe: ${JSON.stringify(subjects)} } }] }`;
const startReloadable = (cluster, name) =>
    cluster.node({
        name,
        config: ({ httpPort }, subjects = [">"]) => `http: "127.0.0.1:${httpPort}"\n${allowing(subjects)}`,
    });

for (const [which, index] of Object.entries({ first: 0, standby: 1 })) {
    it(
        `a sidecar registers again when its ${which} node has denied its subscriptions for a while`,
        withCluster(async (cluster, t) => {
            const daemon = await cluster.daemon();
            const nodes = [await startReloadable(cluster, "a"), await startReloadable(cluster, "b")];
            await cluster.isMeshed();
            register(t, "-s", nodes[0].url, "--connections", "2");
            await spreads(nodes, "1,1");
            const registered = async () =>
                (await nodes[index].page("connz?subs=1")).connections.find((c) => c.subscriptions > 0);
            const { cid } = await until(registered);
            await nodes[index].reloadAndWait(["news"]);
            await until(
                async () => (await nodes[index].page(`connz?state=closed&cid=${cid}`)).connections.length > 0,
                "the sidecar has given up that connection",
            );
            await nodes[index].reloadAndWait([">"]);
            await spreads(nodes, "1,1", /STATS\.web\./);
            await until(async () => (await daemon.json("/services/web?status=ok")).total === 1);
        }),
    );
}

it(
    "a sidecar stays listed when a reload denies only its broadcasts",
    withCluster(async (cluster, t) => {
        const daemon = await cluster.daemon();
        const node = await startReloadable(cluster, "a");
        const sidecar = startProcess(t, programs.natter, ["register", "web", "-s", node.url]);
        await shows(daemon, "ok", /^/);
        const expectNoLoss = watch(daemon, 1);
        await node.reloadAndWait(["$SRV.*.web.*"]);
        await sidecar.logs("some requests about web will get no reply");
        await spreads([node], "1", /STATS/);
        await expectNoLoss();
    }),
);

it(
    "a sidecar with --lookupd finds a node that has replaced all those it knew",
    withCluster(async (cluster, t) => {
        const daemon = await cluster.daemon();
        const [old] = await startNodes(cluster, "a");
        register(t, "--lookupd", daemon.url);
        await spreads([old], "1");
        await old.kill();
        await spreads(await startNodes(cluster, "b"), "1");
    }),
);

it(
    "a sidecar registers although the first address of its server hangs",
    withCluster(async (cluster, t) => {
        const withHosts = `${__dirname}/../network/with_hosts`;
        if (spawnSync(withHosts, ["true"]).status !== 0) return t.skip("this machine does not allow mount namespaces");
        await cluster.daemon();
        const [node] = await startNodes(cluster, "a");
        const proxy = net
            .createServer((socket) => {
                socket.on("error", () => {}).unref();
                if (socket.localAddress !== "127.0.0.1")
                    socket.pipe(net.connect(node.port, "127.0.0.1").on("error", () => {})).pipe(socket);
            })
            .listen(0, "0.0.0.0")
            .unref();
        await once(proxy, "listening");
        const sidecar = spawnChild(
            withHosts,
            [programs.natter, "register", "web", "--connections", "1", "-s", `many.test:${proxy.address().port}`],
            { stdio: "ignore" },
        );
        t.after(() => sidecar.kill());
        await spreads([node], "1");
    }),
);

const issue = (name) =>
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
            file(`${name}.key`),
            "-out",
            file(`${name}.pem`),
            "-subj",
            `/CN=${name}`,
            "-addext",
            "subjectAltName=DNS:localhost",
        ],
        { stdio: "ignore" },
    );

it(
    "a sidecar loads its renewed CA file",
    withCluster(async (cluster, t) => {
        await cluster.daemon();
        ["before", "after"].forEach(issue);
        const serving = (name) =>
            `tls { cert_file: "${file(`${name}.pem`)}", key_file: "${file(`${name}.key`)}", timeout: 45 }`;
        const [first] = await startNodes(cluster, "a", serving("before"));
        const [second] = await startNodes(cluster, "b", serving("after"));
        fs.copyFileSync(file("before.pem"), file("trusted.pem"));
        register(
            t,
            "-s",
            `localhost:${first.port},localhost:${second.port}`,
            "--connections",
            "1",
            "--tlsca",
            file("trusted.pem"),
        );
        await spreads([first], "1");
        fs.copyFileSync(file("after.pem"), file("trusted.pem"));
        await first.kill();
        await spreads([second], "1");
    }),
);

it(
    "a sidecar loads its renewed certificate when the nodes refuse the old one",
    withCluster(async (cluster, t) => {
        await cluster.daemon();
        ["node", "old", "new"].forEach(issue);
        const install = (name) =>
            ["key", "pem"].forEach((type) => fs.copyFileSync(file(`${name}.${type}`), file(`sidecar.${type}`)));
        const trusting = (name) => `tls { cert_file: "${file("node.pem")}", key_file: "${file("node.key")}", timeout: 45
        verify: true, ca_file: "${file(`${name}.pem`)}" }`;
        const [first] = await startNodes(cluster, "a", trusting("old"));
        const others = await startNodes(cluster, "bcd", trusting("new"));
        await cluster.isMeshed();
        install("old");
        register(
            t,
            "-s",
            [first, ...others].map(({ port }) => `localhost:${port}`).join(),
            "--connections",
            "1",
            "--tlsca",
            file("node.pem"),
            "--tlscert",
            file("sidecar.pem"),
            "--tlskey",
            file("sidecar.key"),
        );
        await spreads([first], "1");
        install("new");
        await first.kill();
        await spreads(others, "0,0,1");
    }),
);

it(
    "the first connection of a sidecar loads renewed files while a standby connection is open",
    withCluster(async (cluster, t) => {
        await cluster.daemon();
        ["early", "late"].forEach(issue);
        const install = (name) =>
            ["key", "pem"].forEach((type) => fs.copyFileSync(file(`${name}.${type}`), file(`renewed.${type}`)));
        const using = (
            name,
        ) => `tls { cert_file: "${file(`${name}.pem`)}", key_file: "${file(`${name}.key`)}", timeout: 45
        verify: true, ca_file: "${file(`${name}.pem`)}" }`;
        const [first] = await startNodes(cluster, "a", using("early"));
        const others = await startNodes(cluster, "bc", using("late"));
        await cluster.isMeshed();
        install("early");
        register(
            t,
            "-s",
            [first, ...others].map(({ port }) => `localhost:${port}`).join(),
            "--connections",
            "2",
            "--tlsca",
            file("renewed.pem"),
            "--tlscert",
            file("renewed.pem"),
            "--tlskey",
            file("renewed.key"),
        );
        await spreads([first], "1");
        install("late");
        await spreads(others, "0,1");
        await first.kill();
        await spreads(others, "1,1");
    }),
);

it(
    "a daemon that has lost its nodes does not list the checks of all services as critical",
    withCluster(async (cluster, t) => {
        const daemon = await cluster.daemon();
        const [node] = await startNodes(cluster, "a");
        register(t, "-s", node.url, "--check", "true", "--check-timeout", "45s");
        await until(async () => (await daemon.get("/v1/health/state/any")).body.includes("passing"));
        await node.kill();
        await until(async () => (await daemon.get("/v1/health/service/web")).status === 503);
        assert.equal((await daemon.get("/v1/health/state/any")).status, 503);
    }),
);
