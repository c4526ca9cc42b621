"use strict";
// The files that each earlier release writes open whole: a resolver's directory, and the contexts of the CLI.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { file, newFolder, programs, run, startServer, tlsBlock, writeFile } = require("../../support/harness");
const { Key, Operator } = require("../../support/js/operator.js");
const {
    accountWithUsers,
    deletion,
    isAccepted,
    newDirectory,
    operatorServer,
} = require("../../support/js/resolvers.js");
const { older, oldest } = require("./older.js");

const contentsOf = (directory) =>
    Object.fromEntries(
        fs
            .readdirSync(directory, { recursive: true, withFileTypes: true })
            .filter((entry) => entry.isFile())
            .map((entry) => path.join(entry.parentPath, entry.name))
            .map((name) => [name, fs.readFileSync(name, "utf8")]),
    );

async function checkResolver(t, release) {
    const operator = await Operator.create();
    const accounts = await Promise.all(Array.from({ length: 20 }, (_, i) => accountWithUsers(operator, `shop-${i}`)));
    const [deleted, ...kept] = accounts;
    const [revoking] = kept;
    const options = { dir: newDirectory(), more: "allow_delete: true" };

    const writer = await operatorServer(t, operator, { ...options, program: release.node });
    await revoking.update({ revocations: { [revoking.bob.public]: Math.floor(Date.now() / 1000) } });
    for (const account of accounts) assert.equal((await writer.admin.push(account.jwt)).data.code, 200);
    assert.equal((await writer.admin.delete(deletion(operator.key, [deleted]))).data.code, 200);
    await writer.stop();

    for (const program of [programs.node, release.node]) {
        const written = contentsOf(options.dir);
        const node = await operatorServer(t, operator, { ...options, program });
        assert.deepEqual(await node.admin.list(), [operator.system, ...kept].map((each) => each.public).sort());
        for (const account of kept) {
            assert.equal(await node.admin.lookup(account.public), account.jwt);
            assert.ok(await isAccepted(t, node, account.ann), account.name);
        }
        assert.ok(!(await isAccepted(t, node, revoking.bob)));
        assert.ok(!(await isAccepted(t, node, deleted.ann)));
        assert.deepEqual(contentsOf(options.dir), written);

        kept.push(await accountWithUsers(operator, "added"));
        assert.equal((await node.admin.push(kept.at(-1).jwt)).data.code, 200);
        await node.stop();
    }
}

// Returns a function that runs a CLI with a directory of contexts of its own, and returns its output.
function withContexts() {
    const home = newFolder();
    const natter = async (program, ...args) => {
        const { status, stdout, stderr } = await run(program, args, { env: { XDG_CONFIG_HOME: home } });
        assert.equal(status, 0, `${program} ${args.join(" ")}: ${stderr}`);
        return stdout;
    };
    return Object.assign(natter, { home });
}

async function checkContexts(t, release) {
    const natter = withContexts();
    const password = ' p"\\$é ${NAME} ';
    const key = new Key("U");
    const operator = await Operator.create();
    const { ann } = await accountWithUsers(operator, "shop");
    const start = async (config) => (await startServer({ config, stopAfter: t })).url;
    const users = await start(`authorization { timeout: 45, users: [
        { user: "ali b", password: ${JSON.stringify(password).replaceAll("$", "\\x24")} }, { nkey: ${key.public} } ] }`);
    const token = await start("authorization { timeout: 45, token: s3cret }");
    const contexts = {
        password: { server: users, user: "ali b", password, lookupd: "127.0.0.1:1", account: "SHOP" },
        nkey: { server: users, nkey: writeFile("ali.nk", `${key.seed}\n`) },
        token: { server: `${token},${token}`, token: "s3cret" },
        url: { server: token.replace("//", "//s3cret@") },
        creds: {
            server: await start(`${operator.config()} authorization { timeout: 45 }`),
            creds: writeFile("ann.creds", ann.creds),
        },
        tls: {
            server: await start(tlsBlock(`verify: true, ca_file: "${file("ca.pem")}"`)),
            tlsca: file("ca.pem"),
            tlscert: file("client.pem"),
            tlskey: file("client.key"),
        },
    };
    for (const [name, options] of Object.entries(contexts)) {
        const args = Object.entries(options).flatMap(([option, value]) => [`--${option}`, value]);
        await natter(release.natter, "context", "add", name, "--description", `the "${name}" café`, ...args);
    }
    await natter(release.natter, "context", "select", "password");
    const written = contentsOf(natter.home);

    const info = async (program, ...name) => JSON.parse(await natter(program, "context", "info", ...name, "--json"));
    assert.equal((await info(programs.natter)).name, "password");
    for (const name of Object.keys(contexts)) {
        assert.partialDeepStrictEqual(await info(programs.natter, name), await info(release.natter, name));
        assert.match(await natter(programs.natter, "context", "list"), new RegExp(`^[* ] +${name} `, "m"));
        await natter(programs.natter, "pub", "news", "hello", "--context", name);
    }
    assert.deepEqual(contentsOf(natter.home), written);

    // A change rewrites the file. It must keep the other fields, in a form that the release can read after a rollback.
    for (const name of Object.keys(contexts)) {
        const saved = path.join(natter.home, `nats/context/${name}.json`);
        await natter(programs.natter, "context", "add", name, "--description", "changed");
        assert.deepEqual(JSON.parse(fs.readFileSync(saved, "utf8")), {
            ...JSON.parse(written[saved]),
            description: "changed",
        });
        await natter(release.natter, "pub", "news", "hello", "--context", name);
    }
}

for (const [name, release] of Object.entries({ "1.0.0": oldest, "1.1.0": older })) {
    it(`a resolver's directory of ${name} keeps its accounts, revocations and deletions, also in a rollback`, (t) =>
        checkResolver(t, release));
    it(`contexts of ${name} keep each field and the selection, and still log in`, (t) => checkContexts(t, release));
}
