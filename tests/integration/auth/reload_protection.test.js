"use strict";
// A reload takes neither a login nor TLS from a port, and an empty list of users admits nobody.

const { describe, it } = require("node:test");
const assert = require("node:assert/strict");
const { logIn } = require("../../support/harness");
const harness = require("../../support/harness");

const { file, freePort, programs, run, startProcess, startServer, tlsBlock, until, writeFile } = harness;

const USERS = "users: [ { user: app, password: x } ]";
const LOGIN = `authorization { timeout: 45, ${USERS} }\n`;
const ROUTE_LOGIN = "authorization { user: route, password: y }";
const verifying = (option = "verify") => tlsBlock(`${option}: true, ca_file: "${file("ca.pem")}"`);

// Starts a program with <config> in an included file. Its reload() replaces that file, and returns the new log.
async function startWith(t, program, config) {
    const port = await freePort();
    const name = `${port}-included.conf`;
    writeFile(name, config);
    const main = writeFile(`${port}.conf`, `listen: "127.0.0.1:${port}"\ninclude "${name}"\n`);
    const server = await startProcess(t, program, ["-c", main], { ports: [port] }).isUp();
    await server.logs(/(node|lookupd)\.ready/);
    server.reload = async (text) => {
        const offset = server.log.length;
        writeFile(name, text);
        server.signal("SIGHUP");
        await server.logs(/reload\.(done|failed)/, offset);
        return server.log.slice(offset);
    };
    return Object.assign(server, { port });
}

// Each case is [what the reload removes, the configuration before, the one after]. The opposite reload must work.
function refusesReloads(program, cases) {
    for (const [title, strict, lax] of cases) {
        it(`refuses a reload that removes ${title}, and accepts one that adds it`, async (t) => {
            const server = await startWith(t, program, lax());
            assert.match(await server.reload(strict()), /reload.done/);
            assert.match(await server.reload(lax()), /would no longer require .*restart[^]*reload.failed/);
            assert.match(await server.reload(strict()), /reload.done/);
        });
    }
}

const inBlock = (block, option) => [
    () => `${block} { port: -1, ${typeof option === "function" ? option() : option} }`,
    () => `${block} { port: -1 }`,
];

describe("a node", () => {
    refusesReloads(programs.node, [
        ["the users", () => LOGIN, () => ""],
        ["all but the system users", () => `${LOGIN} accounts { $SYS {} }`, () => `accounts { $SYS { ${USERS} } }`],
        ["the need for credentials", () => LOGIN, () => `${LOGIN} no_auth_user: app`],
        ["a user's password", () => LOGIN, () => LOGIN.replace(", password: x", "")],
        ["the password of the only user", () => ROUTE_LOGIN, () => "authorization { user: route }"],
        ["TLS", tlsBlock, () => ""],
        ["the need for TLS", tlsBlock, () => `${tlsBlock()} allow_non_tls: true`],
        ["verify", verifying, tlsBlock],
        ["verify_and_map", () => LOGIN + verifying("verify_and_map"), () => LOGIN + verifying()],
        ["the cluster's password", ...inBlock("cluster", ROUTE_LOGIN)],
        ["the cluster's TLS", ...inBlock("cluster", verifying)],
        ["the users of leaf nodes", ...inBlock("leafnodes", ROUTE_LOGIN)],
        ["the TLS of leaf nodes", ...inBlock("leafnodes", tlsBlock)],
        ["the user of MQTT", ...inBlock("mqtt", ROUTE_LOGIN)],
        [
            "the password of MQTT's user",
            () => `mqtt { port: -1, ${ROUTE_LOGIN} }`,
            () => "mqtt { port: -1, authorization { user: route } }",
        ],
        ["the TLS of Redis", ...inBlock("redis", tlsBlock)],
    ]);

    it("keeps its users if their file is empty, and admits nobody if their list is", async (t) => {
        const node = await startWith(t, programs.node, LOGIN);
        const client = await logIn(node.port, { user: "app", pass: "x" });
        await node.reload("");
        assert.ok(!(await logIn(node.port, {})).isIn);
        assert.ok((await logIn(node.port, { user: "app", pass: "x" })).isIn);

        assert.match(
            await node.reload("authorization { timeout: 45, users: [] }"),
            /nobody can connect[^]*reload.done/,
        );
        await client.closes();
        assert.ok(!(await logIn(node.port, {})).isIn);
    });

    it("admits nobody with an empty list of users in an account, or for leaf nodes", async (t) => {
        const node = await startServer({ killAfter: t, config: "accounts { SHOP { users: [] } }" });
        assert.ok(!(await logIn(node.port, {})).isIn);

        const config = writeFile("leaf.conf", "leafnodes { port: 7422, authorization { users: [] } }");
        const { stdout, stderr } = await run(programs.node, ["-t", "-c", config]);
        assert.match(stdout, /leafnodes +nobody/);
        assert.match(stderr, /remove the list/);
    });

    it("admits nobody with an empty list of token issuers", async (t) => {
        const node = await startServer({ killAfter: t, config: "authorization { timeout: 45, tokens: [] }" });
        assert.ok(!(await logIn(node.port, {})).isIn);
        assert.match(node.log, /the list of tokens is empty, so nobody can connect/);
    });

    it("refuses the first users while its cluster port is public without a password", async (t) => {
        const cluster = (more = "") => `cluster { port: -1, ${more} }`;
        const node = await startServer({
            killAfter: t,
            args: ["--addr", "0.0.0.0"],
            config: (_, text = cluster()) => text,
        });
        node.reload(LOGIN + cluster());
        await node.logs(/anybody could join at the cluster port.*cluster.authorization[^]*reload.failed/);
        await node.reloadAndWait(LOGIN + cluster(ROUTE_LOGIN));
    });
});

describe("a lookup daemon", () => {
    const http = (more = "") => `http { port: -1, ${more} }\n`;

    refusesReloads(programs.daemon, [
        ["the cluster's password", () => `${http()} cluster { ${ROUTE_LOGIN} }`, http],
        ["the cluster's TLS", () => `${http()} cluster { ${verifying()} }`, http],
        ["the users", () => http(USERS), http],
        ["the login for reading", () => http(USERS), () => http(`${USERS}, public_reads: true`)],
        ["the TLS of HTTP", () => http() + tlsBlock(), () => http("no_tls: true") + tlsBlock()],
    ]);

    it("admits nobody with an empty list of users", async (t) => {
        const daemon = await startWith(t, programs.daemon, http(USERS));
        const [, port] = await daemon.logs(/for=http host=\S+ port=(\d+)/);
        const statusOf = async (path) => (await fetch(`http://127.0.0.1:${port}/${path}`)).status;
        assert.match(await daemon.reload(http("users: []")), /reload.done/);
        assert.equal(await statusOf("nodes"), 401);
        await until(async () => (await statusOf("healthz")) === 200);
    });
});
