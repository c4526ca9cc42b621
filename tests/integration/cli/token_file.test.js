"use strict";
// --token-file, with tokens that expire.
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, test } = require("node:test");
const { endAll, file } = require("../../support/harness");
const { Broker, run } = require("../../support/harness/cli.js");
const { tokenEntry, tokenOf } = require("../../support/js/tokens.js");

let broker;
before(async () => {
    const entry = tokenEntry('backends: true, permissions { subscribe: "$SRV.>", allow_responses: true }');
    fs.writeFileSync(file("tokens.conf"), `authorization { timeout: 45, tokens: [ ${entry} ] }`);
    broker = await Broker.start(undefined, ["-c", file("tokens.conf")]);
});
after(() => broker.stop().finally(endAll));

test("an instance comes back with a new token after each expiry", async (t) => {
    const renew = () => {
        fs.writeFileSync(file("token.new"), `${tokenOf("web", { exp: Math.floor(Date.now() / 1000) + 2 })}\n`);
        fs.renameSync(file("token.new"), file("token"));
    };
    const timer = setInterval(renew, 100);
    t.after(() => clearInterval(timer));
    renew();
    const program = broker.start(["register", "web", "--token-file", file("token")]);
    await program.says("stderr", /registered web[^]*reconnected[^]*reconnected/);
    await program.signalled("SIGTERM");
});

test("a refused token and a missing file are called so", async () => {
    fs.writeFileSync(file("old"), tokenOf("web", { exp: 1 }));
    assert.match(
        (await broker.run(["pub", "a", "b", "--token-file", file("old")])).stderr,
        /does not accept this token/,
    );
    assert.match((await run(["pub", "a", "b", "--token-file", file("none")])).stderr, /--token-file: cannot read/);
});
