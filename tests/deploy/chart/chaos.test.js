"use strict";
// The clients of tests/chaos through `helm upgrade` and scaling: ./kubernetes runs this script inside.
const assert = require("node:assert/strict");
const { dirname, join } = require("node:path");
const { it } = require("node:test");
const { startProcess } = require("../../support/harness");

const env = { NATTER_READERS: "500", ...process.env, NATTER_SITE: "helm", NATTER_BIN: dirname(process.env.NATTER_CLI) };

// Each column has a release of its own. They mostly wait, so they run together.
it("keeps the guarantees during an upgrade and while scaling", { timeout: 900_000 }, async (test) => {
    const runs = ["upgrade", "scale"].map((column) =>
        startProcess(test, join(__dirname, "../../chaos/run"), [column], { env }),
    );
    const statuses = await Promise.all(runs.map(({ closed }) => closed));
    for (const { log } of runs) console.log(log);
    if (statuses.includes(77)) process.exit(77);
    assert.deepEqual(statuses, [0, 0]);
});
