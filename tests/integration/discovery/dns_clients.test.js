"use strict";
// HAProxy, nginx, CoreDNS and dnsmasq ask the daemons, with the guides' lines. Only addresses and ports are replaced.

const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const net = require("node:net");
const path = require("node:path");
const { test } = require("node:test");
const {
    TIMEOUT_MS,
    freePort,
    newFolder,
    pause,
    startProcess,
    until,
    withCluster,
    writeFile,
} = require("../../support/harness");
const { dig, dnsDaemon, records, register } = require("./dns.js");

const readGuide = (name) => fs.readFileSync(path.join(__dirname, `../../../docs/guides/${name}.md`), "utf8");
const guide = readGuide("service-discovery") + readGuide("../reference/discovery");

function linesOfGuide(language, daemons) {
    return guide
        .match(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\``, "ms"))[1]
        .replace(/10\.0\.0\.([12]):4163/g, (_, number) => `127.0.0.1:${daemons[number - 1].dnsPort}`);
}

// Starts <program> with the configuration that <config> returns for a free port, and returns that port.
async function portOfPeer(t, program, args, config) {
    const port = await freePort();
    const conf = writeFile(`${port}.conf`, config(port, newFolder()));
    await startProcess(t, program, [...args, conf], { ports: [port] }).isUp();
    return port;
}

function portOfHaproxy(t, lines) {
    return portOfPeer(
        t,
        "haproxy",
        ["-db", "-f"],
        (port) => `
        global\n maxconn 100\n nbthread 1
        defaults\n mode http\n timeout connect 45s\n timeout client 45s\n timeout server 45s
        frontend web\n bind 127.0.0.1:${port}\n default_backend billing
        ${lines}`,
    );
}

// Returns a port that passes TCP connections on to <port>, with a latency of 0.2 s for queries.
async function portOfSlowPath(t, port) {
    const server = net.createServer((client) => {
        const daemon = net.connect(port, "127.0.0.1").on("error", () => client.destroy());
        client
            .on("data", (data) => setTimeout(() => daemon.write(data), 200))
            .on("error", () => {})
            .on("close", () => daemon.destroy());
        daemon.pipe(client);
    });
    t.after(() => server.close());
    await once(server.listen(0, "127.0.0.1"), "listening");
    return server.address().port;
}

// Waits until consecutive requests reach exactly the web servers at <hosts>.
function reaches(port, hosts) {
    return until(async () => {
        const answers = new Set();
        for (let i = 0; i < Math.max(10, 2 * hosts.length); i++)
            answers.add(
                await (await fetch(`http://127.0.0.1:${port}/`, { signal: AbortSignal.timeout(TIMEOUT_MS) })).text(),
            );
        assert.deepEqual([...answers].sort(), hosts);
        return true;
    }, `port ${port} leads to ${hosts}`);
}

test(
    "HAProxy, nginx and CoreDNS follow a service, also after a daemon has died",
    withCluster(async (cluster, t) => {
        const daemons = [await dnsDaemon(cluster), await dnsDaemon(cluster)];
        const node = await cluster.node();
        const webPort = await freePort();
        const addInstance = async (address) => {
            const server = http.createServer((request, response) => response.end(address)).listen(webPort, address);
            t.after(() => {
                server.close();
                server.closeAllConnections();
            });
            await once(server, "listening");
            return register(t, node, "billing", { address, port: String(webPort) });
        };
        const first = await addInstance("127.0.0.2");
        const second = await addInstance("127.0.0.3");

        const haproxy = await portOfHaproxy(t, linesOfGuide("haproxy", daemons));
        const nginx = await portOfPeer(
            t,
            "nginx",
            ["-e", "stderr", "-c"],
            (port, folder) => `
        daemon off; master_process off; pid ${folder}/pid; events {}
        http {
            access_log off;
            ${["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((use) => `${use}_temp_path ${folder}/${use};`).join(" ")}
            server { listen 127.0.0.1:${port}; ${linesOfGuide("nginx", daemons).replace(":8080", `:${webPort}`)} }
        }`,
        );
        const coredns = await portOfPeer(t, "coredns", ["-conf"], (port) =>
            linesOfGuide("corefile", daemons).replace(":53 {", `:${port} {\n    bind 127.0.0.1`),
        );
        const allFind = (...hosts) =>
            Promise.all([
                reaches(haproxy, hosts),
                reaches(nginx, hosts),
                until(
                    async () => String(await records(coredns, "billing.service.natter")) === String(hosts),
                    "CoreDNS finds them",
                ),
            ]);

        await allFind("127.0.0.2", "127.0.0.3");
        const idle = net
            .connect(daemons[1].dnsPort, "127.0.0.1")
            .on("error", () => {})
            .resume();
        await until(async () => /status: NXDOMAIN/.test(await dig(coredns, "other.service.natter")));
        await register(t, node, "named", { address: "localhost" });
        await until(
            async () => (await records(coredns, "named.service.natter")).includes("127.0.0.1"),
            "a host name has an address",
        );
        await daemons[0].kill();
        await first.close();
        const third = await addInstance("127.0.0.4");
        await allFind("127.0.0.3", "127.0.0.4");
        await Promise.all([second.close(), third.close()]);
        await until(
            async () => (await fetch(`http://127.0.0.1:${haproxy}/`, { method: "HEAD" })).status === 503,
            "HAProxy drops its last server",
        );
        await until(() => idle.destroyed, "the daemon closes an idle connection");
    }),
);

test(
    "HAProxy uses all instances of one machine, over UDP and over TCP",
    withCluster(async (cluster, t) => {
        const daemon = await dnsDaemon(cluster);
        const node = await cluster.node();
        const names = ["a", "b", "c", "d"];
        for (const name of names) {
            const server = http.createServer((request, response) => response.end(name)).listen(0, "127.0.0.2");
            t.after(() => {
                server.close();
                server.closeAllConnections();
            });
            await once(server, "listening");
            await register(t, node, "billing", { address: "127.0.0.2", port: String(server.address().port) });
        }
        const lines = linesOfGuide("haproxy", [daemon, daemon]);
        await reaches(await portOfHaproxy(t, lines), names);
        await reaches(await portOfHaproxy(t, lines.replace(/nameserver \w+ /g, "$&tcp@")), names);
    }),
);

test(
    "HAProxy drops a failed instance over TCP, while the other daemon has no nodes",
    withCluster(async (cluster, t) => {
        const [informed, alone] = [await dnsDaemon(cluster), await dnsDaemon(cluster)];
        const node = await cluster.node({ daemons: [informed] });
        const server = http.createServer((request, response) => response.end("a")).listen(0, "127.0.0.2");
        t.after(() => {
            server.close();
            server.closeAllConnections();
        });
        await once(server, "listening");
        const instance = await register(t, node, "billing", {
            address: "127.0.0.2",
            port: String(server.address().port),
        });
        await until(async () => /status: NOERROR/.test(await dig(alone.dnsPort, "natter", "SOA")) || pause(500));

        // HAProxy takes the error that arrives last, so the daemon without nodes is the more distant one.
        const distant = { dnsPort: await portOfSlowPath(t, alone.dnsPort) };
        const lines = linesOfGuide("haproxy", [informed, distant]).replace(/nameserver \w+ /g, "$&tcp@");
        const haproxy = await portOfHaproxy(t, lines);
        await reaches(haproxy, ["a"]);
        await instance.close();
        await until(
            async () => (await fetch(`http://127.0.0.1:${haproxy}/`, { method: "HEAD" })).status === 503 || pause(100),
            "HAProxy drops its last server",
        );
    }),
);

test(
    "HAProxy uses all of 40 instances over UDP, with a Consul user's lines",
    withCluster(async (cluster, t) => {
        const daemon = await dnsDaemon(cluster);
        const node = await cluster.node();
        const hosts = Array.from({ length: 40 }, (_, i) => `127.0.1.${10 + i}`);
        const server = http
            .createServer(({ socket }, response) => response.end(socket.localAddress))
            .listen(0, "0.0.0.0");
        t.after(() => {
            server.close();
            server.closeAllConnections();
        });
        await once(server, "listening");
        await register(
            t,
            node,
            "billing",
            ...hosts.map((address) => ({ address, port: String(server.address().port) })),
        );
        await until(
            async () => (await records(daemon.dnsPort, "+tcp", "billing.service.natter")).length === hosts.length,
        );
        await reaches(
            await portOfHaproxy(
                t,
                `
        resolvers consul
            nameserver consul 127.0.0.1:${daemon.dnsPort}
            accepted_payload_size 8192
            hold valid 5s
        backend billing
            balance roundrobin
            server-template billing 50 _billing._tcp.service.natter resolvers consul resolve-opts allow-dup-ip resolve-prefer ipv4 init-addr none
`,
            ),
            hosts,
        );
        assert.match((await daemon.get("/metrics")).body, /^natter_lookupd_dns_truncated_total 0$/m);
    }),
);

test(
    "dnsmasq answers the first query after either daemon has stopped",
    withCluster(async (cluster, t) => {
        const daemons = [await dnsDaemon(cluster), await dnsDaemon(cluster)];
        await register(t, await cluster.node(), "billing", { address: "10.0.0.7" });
        const lines = readGuide("load-balancers")
            .match(/In dnsmasq,.*?\n\n/s)[0]
            .match(/(?<=`)\S+(?=`)/g);
        const dnsmasq = await portOfPeer(t, "dnsmasq", ["--no-daemon", "-C"], (port) =>
            [
                `port=${port}`,
                "listen-address=127.0.0.1",
                "bind-interfaces",
                "no-resolv",
                "cache-size=0",
                ...new Set(
                    daemons.flatMap(({ dnsPort }) =>
                        lines.map((line) => line.replace("10.0.0.1#4163", `127.0.0.1#${dnsPort}`)),
                    ),
                ),
            ].join("\n"),
        );
        const finds = async (port) => String(await records(port, "+tries=1", "billing.service.natter")) === "10.0.0.7";

        // By default, dnsmasq keeps asking the daemon that has answered first, until a client repeats its query.
        for (const [stopped, other] of [daemons, [...daemons].reverse()]) {
            await until(() => finds(other.dnsPort));
            stopped.signal("SIGSTOP");
            assert.ok(await finds(dnsmasq).finally(() => stopped.signal("SIGCONT")));
        }
    }),
);
