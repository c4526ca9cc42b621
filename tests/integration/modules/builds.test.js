"use strict";
// A node without modules, and one with the protocol from CONTRIBUTING.md. NATTER_TALK runs a conversation.

const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { before, it } = require("node:test");
const { promisify } = require("node:util");
const { dial, file, freePort, listen, startServer } = require("../../support/harness");

const source = path.resolve(__dirname, "../../..");
const copy = file("source");
const program = `${copy}/build/release/bin/natter-node`; // the compiler's cache knows this layout

const run = (command, args, env) => promisify(execFile)(command, args, { cwd: copy, env: { ...process.env, ...env } });
const succeed = (...args) => run(...args).catch((error) => assert.fail(`${error.message}\n${error.stdout}`));

async function build(...options) {
    const werror = `-DNATTER_WERROR=${process.env.NATTER_WERROR ?? "OFF"}`; // as in tests/run, for the compiler's cache
    await succeed("cmake", ["--preset", "release", "-DNATTER_TESTS=OFF", "-DNATTER_MODULES=OFF", werror, ...options]);
    await succeed("cmake", ["--build", "--preset", "release", "--target", "natter-node"]);
}

before(async () => {
    for (const name of fs.readdirSync(source).filter((entry) => !/^(\.|build|tests$)/.test(entry)))
        fs.cpSync(`${source}/${name}`, `${copy}/${name}`, { recursive: true });
    await build();
});

it("a node without modules passes the conversations", async () => {
    const folder = `${source}/tests/integration/protocol`;
    const names = fs.readdirSync(folder).filter((name) => name.endsWith(".talk"));
    assert.ok(names.length > 90);
    await Promise.all(
        [1, 1, 2, 2].map(async (shards) => {
            while (names.length > 0)
                await succeed(process.env.NATTER_TALK, [`${folder}/${names.pop()}`], {
                    NATTER_NODE: program,
                    NATTER_SHARDS: shards,
                });
        }),
    );
});

it("it refuses the options of each module, and says how to get it", async () => {
    const rule = "work_queues: [ { subject: jobs, group: workers, max_wait: 30s } ]";
    const examples = {
        redis: ["redis { port: 6379 }"],
        mqtt: ["mqtt { port: 1883 }", "websocket { port: 8080, no_tls: true, mqtt: true }"],
        http: ["websocket { port: 8080, no_tls: true, http: true }"],
        work_queues: [rule, `accounts { SHOP { ${rule} } }`],
        values: ["last_value: [ price ]", "accounts { SHOP { last_value: [ price ] } }"],
        operator: [
            'operator: "operator.jwt"',
            "trusted_keys: [ OABC ]",
            "resolver: MEMORY",
            "authorization { auth_callout { issuer: AABC } }",
        ],
    };
    const folders = ["protocols", "features"].flatMap((kind) => fs.readdirSync(`${source}/node/${kind}`));
    assert.deepEqual(Object.keys(examples).sort(), folders.sort());
    for (const [name, texts] of Object.entries(examples)) {
        for (const text of texts) {
            fs.writeFileSync(file("node.conf"), text);
            const isNested = /^(accounts|authorization)/.test(text);
            const stderr = isNested
                ? /(work_queues|last_value|auth_callout): .* module/
                : new RegExp(`-DNATTER_WITH_${name.toUpperCase()}=ON`);
            await assert.rejects(run(program, ["-t", "-c", file("node.conf")]), { stderr }, text);
        }
    }
    await assert.rejects(run(program, ["--redis_port", "6379"]), { stderr: /-DNATTER_WITH_REDIS=ON/ });
});

it("the protocol in CONTRIBUTING.md needs one directory and one line, and has the rules of the broker", async (t) => {
    const recipe = fs.readFileSync(`${source}/CONTRIBUTING.md`, "utf8").split("\n## Add a protocol\n")[1];
    const [code, row] = [...recipe.matchAll(/```c\n([^]*?)```/g)].map((match) => match[1]);
    const list = fs.readFileSync(`${copy}/node/modules.c`, "utf8");
    fs.mkdirSync(`${copy}/node/protocols/lines`);
    fs.writeFileSync(`${copy}/node/protocols/lines/lines.c`, code);
    fs.writeFileSync(`${copy}/node/modules.c`, list.replace(/ {4}X\(mqtt,.*\n/, `$&${row}`));
    await build("-DNATTER_WITH_LINES=ON");

    const port = await freePort();
    const node = await startServer({
        program,
        stopAfter: t,
        config: `lines { port: ${port} }
        no_auth_user: ann
        authorization { users: [ { user: ann, password: secret, permissions { publish: "news.*" } } ] }`,
    });
    const [lines, nats] = [port, node.port].map((number) => listen(dial(number)));
    nats.write("SUB > 1\r\nPING\r\n");
    await nats.hears(/PONG/);
    lines.write("+news.world\nprivate.diary no\nnews.local hello\n");
    await nats.hears(/MSG news.local 1 5\r\nhello/);
    nats.write("PUB news.world 2\r\nhi\r\n");
    await lines.hears(/^ok\nrefused\nok\nnews.world hi\n$/);
    assert.doesNotMatch(nats.text, /private/);
    for (const socket of [lines, nats]) socket.destroy();
});
