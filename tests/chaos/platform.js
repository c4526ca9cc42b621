"use strict";
// platform: what site.js has in place of Kubernetes: a network for pods, Services, an Ingress, DNS, and tokens.
//
// Each pod has a network namespace at one bridge. /etc/hosts has the headless Services, and HAProxy is the others.

const { execFile, execFileSync } = require("node:child_process");
const crypto = require("node:crypto");
const dgram = require("node:dgram");
const fs = require("node:fs");
const https = require("node:https");
const path = require("node:path");
const { promisify } = require("node:util");
const { Process, tcpResponse } = require("../support/harness");
const { HAPROXY } = require("../support/js/health_checks.js");

const HOST = "10.0.0.1"; // of all clients, and of the API server
const PODS_MAX = 6; // of each kind, including those that have stopped
const DNS_TIMEOUT_MS = 10_000;
// The guide names two daemons. Each of these addresses leads to every second one, and so outlasts an upgrade.
const SEATS = ["127.0.0.4", "127.0.0.5"];
const BALANCED = ["web", "web_db0", "web_db1", "web_db2", "web_primary"];
const BALANCERS = { HAProxy: 8001, Traefik: 8002 };

const NODE = {
    program: "natter-node",
    deployment: "natter",
    service: "natter-nodes",
    network: "10.0.1",
    httpPort: 8222,
};
const DAEMON = {
    program: "natter-lookupd",
    deployment: "natter-lookupd",
    service: "natter-lookupd",
    network: "10.0.2",
    httpPort: 4161,
};

// <binds> has the address for each port of the pods.
// Two processes share `fanout`, since each may open only 20,000 files. Other clients do not queue behind it.
const PROXIES = [
    { adminPort: 9000, kind: NODE, mode: "http", binds: { 8080: "127.0.0.2:8080" } },
    { adminPort: 9001, kind: NODE, mode: "http", binds: { 8080: "127.0.0.2:8080" } },
    { adminPort: 9002, kind: NODE, mode: "http", binds: { 8080: "127.0.0.1:8080" } },
    {
        adminPort: 9003,
        kind: NODE,
        mode: "tcp",
        binds: { 4222: "127.0.0.1:4222", 6379: "127.0.0.1:6379", 1883: "127.0.0.1:1883" },
    },
    { adminPort: 9004, kind: DAEMON, mode: "tcp", binds: { 4161: "127.0.0.1:4161" } },
    ...SEATS.map((seat, i) => ({
        adminPort: 9005 + i,
        kind: DAEMON,
        seat,
        mode: "tcp",
        binds: { 4161: `${seat}:4161`, 4163: `${seat}:4163` },
    })),
];

const ADDRESSES = {
    nats: "127.0.0.1:4222",
    web: "http://127.0.0.1:8080",
    webForFanout: "http://127.0.0.2:8080",
    redis: "127.0.0.1:6379",
    mqtt: "127.0.0.1:1883",
    dns: "127.0.0.1:53",
    api: "http://127.0.0.1:4161",
    proxyAdminPort: 9003,
    balancers: BALANCERS,
    nodeList: [1, 2, 3].map((number) => `${NODE.network}.${number}`).join(),
    allNodes: NODE.service,
};

// The second line names the node for the rows. The others are from the guide for browsers.
const HTTP_OPTIONS = `option abortonclose
        http-response set-header X-Node %s
        retry-on conn-failure empty-response
        http-request disable-l7-retry unless METH_GET`;

// The first is like the readiness probe behind a Service, which leaves connections open.
const SERVICE_CHECK = "timeout check 5s\n default-server inter 2s fall 3 rise 1";
const GUIDE_CHECK = HAPROXY.websocketPort.match(/^ *(http-check|default-server) .*/gm).join("\n");

const podsOf = (kind) =>
    Array.from({ length: PODS_MAX }, (_, i) => ({
        kind,
        seat: SEATS[i % 2],
        name: `${kind.program}-${i + 1}`,
        ip: `${kind.network}.${i + 1}`,
    }));

const proxySection = (kind, mode, check, [port, address]) => `
    listen ${port}
        bind ${address}
        ${mode === "http" ? HTTP_OPTIONS : ""}
        option httpchk GET /readyz
        ${check}
        default-server disabled check port ${kind.httpPort}
        ${podsOf(kind)
            .map(({ name, ip }) => `server ${name} ${ip}:${port}`)
            .join("\n")}`;

const proxyConfig = ({ adminPort, kind, mode, binds }, hasGuideCheck) => `
    global
        maxconn 9000
        nbthread 1
        stats socket ipv4@127.0.0.1:${adminPort} level admin
        stats maxconn 100
    defaults
        mode ${mode}
        balance roundrobin
        option redispatch 1
        timeout connect 5s
        timeout client 1h
        timeout server 1h
    ${Object.entries(binds)
        .map((bind) => proxySection(kind, mode, hasGuideCheck && mode === "http" ? GUIDE_CHECK : SERVICE_CHECK, bind))
        .join("")}\n`;

// Returns the example of the guide or its reference page that begins with <start>, with our addresses.
const linesOfGuide = (start) =>
    ["guides/service-discovery.md", "reference/discovery.md"]
        .map((page) => fs.readFileSync(path.join(__dirname, "../../docs", page), "utf8"))
        .join("\n")
        .match(new RegExp(`^${start}.*?(?=^\`\`\`)`, "ms"))[0]
        .replace(/10\.0\.0\.([12])/g, (_, number) => SEATS[number - 1])
        .replace("lookupd:", `${SEATS[0]}:`);

// In both load balancers, the path names the service.
const haproxyConfig = () => `
    global
        maxconn 500
        nbthread 1
    defaults
        mode http
        timeout connect 5s
        timeout client 1h
        timeout server 1h
    frontend services
        bind 127.0.0.1:${BALANCERS.HAProxy}
        use_backend %[path,word(1,/)]
    ${linesOfGuide("resolvers natter").replace(/backend.*/s, (lines) => BALANCED.map((name) => lines.replaceAll("billing", name)).join(""))}`;

const traefikConfig = () => `${linesOfGuide("providers:")}
global: { checkNewVersion: false }
entryPoints: { web: { address: "127.0.0.1:${BALANCERS.Traefik}" } }\n`;

const shell = (script) => execFileSync("sh", ["-ec", script]);

// The arguments of nsenter that run a command in the network of a pod.
const inside = ({ name }) => `--net=${process.env.TMPDIR}/${name}.net`;

const nft = (pod, commands) => promisify(execFile)("nsenter", [inside(pod), "nft", commands]);

// All sites of a run use the same network, one after another.
function makeNetwork() {
    shell(
        `ip link add pods address 02:00:00:00:00:01 type bridge; ip address add ${HOST}/16 dev pods; ip link set pods up`,
    );
    [NODE, DAEMON].flatMap(podsOf).forEach((pod, i) =>
        shell(`touch "$TMPDIR/${pod.name}.net"
        unshare ${inside(pod)} sh -ec 'ip link add eth0 type veth peer name pod${i} netns ${process.pid}
            ip address add ${pod.ip}/16 dev eth0; ip link set eth0 up; ip link set lo up'
        ip link set pod${i} master pods up`),
    );
}

class Platform {
    static hasNetwork = false;

    tools = [];
    dnsServices = [];
    endpoints = new Set(); // the pods that Services lead to
    filtered = new Set(); // the pods that drop packets
    // As text: exporting a key object of generateKeyPairSync() can deadlock in some versions of Node.js.
    keys = crypto.generateKeyPairSync("rsa", {
        modulusLength: 2048,
        publicKeyEncoding: { type: "spki", format: "pem" },
        privateKeyEncoding: { type: "pkcs8", format: "pem" },
    });

    async start(certificate, hasGuideCheck) {
        if (!Platform.hasNetwork) makeNetwork();
        Platform.hasNetwork = true;
        const jwks = JSON.stringify({
            keys: [
                {
                    ...crypto.createPublicKey(this.keys.publicKey).export({ format: "jwk" }),
                    kid: "chaos",
                    alg: "RS256",
                },
            ],
        });
        this.apiServer = https
            .createServer({ cert: certificate["tls.crt"], key: certificate["tls.key"] }, (_, response) =>
                response.end(jwks),
            )
            .listen(443, HOST);
        this.dnsServices = SEATS.map((seat) => this.startDnsService(seat));
        await Promise.all([
            ...PROXIES.map((proxy) =>
                this.addTool("haproxy", proxy.adminPort, "-f", proxyConfig(proxy, hasGuideCheck)),
            ),
            this.addTool("coredns", 53, "-conf", linesOfGuide("natter:53").replace("{", "{\n bind 127.0.0.1")),
        ]);
    }

    // Call it when the daemons are ready. After errors, Traefik waits longer and longer.
    startBalancers() {
        return Promise.all([
            this.addTool("haproxy", BALANCERS.HAProxy, "-f", haproxyConfig()),
            this.addTool("traefik", BALANCERS.Traefik, "--configfile", traefikConfig(), "config.yaml"),
        ]);
    }

    // The caller ends the <tools>.
    async end() {
        await this.heal();
        this.apiServer?.close();
        for (const service of this.dnsServices.splice(0)) service.close();
    }

    async addTool(program, port, flag, config, file = "config") {
        const tool = Object.assign(new Process(program, { ports: [port] }), { name: `${program}-${port}` });
        this.tools.push(tool);
        fs.writeFileSync(path.join(tool.folder, file), config);
        await tool.start([flag, path.join(tool.folder, file)]).isUp();
    }

    // HAProxy passes on no UDP. This sends each query to any daemon of the seat.
    startDnsService(seat) {
        const service = dgram
            .createSocket("udp4", (query, { port, address }) => {
                const daemons = [...this.endpoints].filter((pod) => pod.kind === DAEMON && pod.seat === seat);
                if (daemons.length === 0) return;
                const socket = dgram
                    .createSocket(
                        "udp4",
                        (answer) => this.dnsServices.includes(service) && service.send(answer, port, address),
                    )
                    .unref();
                socket.send(query, 4163, daemons[crypto.randomInt(daemons.length)].ip);
                setTimeout(() => socket.close(), DNS_TIMEOUT_MS).unref();
            })
            .bind(4163, seat);
        return service;
    }

    setEndpoint(pod, isReady) {
        const command = (port) => `set server ${port}/${pod.name} state ${isReady ? "ready" : "maint"}`;
        this.endpoints[isReady ? "add" : "delete"](pod);
        return Promise.all(
            PROXIES.filter(({ kind, seat = pod.seat }) => kind === pod.kind && seat === pod.seat).map(
                ({ adminPort, binds }) => tcpResponse(adminPort, `${Object.keys(binds).map(command).join(";")}\n`),
            ),
        );
    }

    // Overwrites the mounted file in one piece, so that no server finds it empty.
    writeHosts(pods) {
        const lines = [
            "127.0.0.1 localhost",
            "127.0.0.1 natter.natter natter.natter.svc",
            ...pods.map(({ ip, kind }) => `${ip} ${kind.service}`),
        ];
        fs.writeFileSync(process.env.NATTER_HOSTS, lines.join("\n").padEnd(1024, "\n"), { flag: "r+" });
    }

    // Drops all packets between two lists of pods. The receiver drops them, so the sender gets no error.
    cut(these, those) {
        const drop = (pod, others) => {
            this.filtered.add(pod);
            return nft(
                pod,
                `add table links; add chain links in { type filter hook input priority 0; };
                add rule links in ip saddr { ${others.map(({ ip }) => ip)} } drop`,
            );
        };
        return Promise.all([...these.map((pod) => drop(pod, those)), ...those.map((pod) => drop(pod, these))]);
    }

    async heal() {
        await Promise.all([...this.filtered].map((pod) => nft(pod, "delete table links")));
        this.filtered.clear();
    }

    // Returns the token of the ServiceAccount NAMESPACE.NAME.
    makeToken(serviceAccount, expiresAt) {
        const [namespace, name] = serviceAccount.split(".");
        const claims = {
            iss: "kubernetes",
            aud: ["natter"],
            sub: `system:serviceaccount:${namespace}:${name}`,
            exp: Math.floor(expiresAt / 1000),
            "kubernetes.io": { namespace, serviceaccount: { name }, pod: { name } },
        };
        const text = [{ alg: "RS256", kid: "chaos" }, claims]
            .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
            .join(".");
        return `${text}.${crypto.sign("sha256", Buffer.from(text), this.keys.privateKey).toString("base64url")}`;
    }
}

module.exports = { ADDRESSES, DAEMON, HOST, NODE, Platform, inside, podsOf };
