"use strict";
// Tests of tests/integration/compare itself. natter-node is also the reference here, so they need no nats-server.

const assert = require("node:assert/strict");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const { test } = require("node:test");
const { compare } = require("./compare");
const { generate } = require("./generate");
const { undocumented } = require("./known");
const { describeCase } = require("./print");
const { shrinkFault } = require("./shrink");

const NODE = process.env.NATTER_NODE;

function firstSetup(isSuitable) {
    for (let seed = 1; ; seed++) if (isSuitable(generate(seed))) return generate(seed);
}

const has = (setup, kind) => setup.rules.some((rule) => rule.kind === kind);

test("a seed always gives the same setup, and another seed another one", () => {
    assert.deepEqual(generate(7), generate(7));
    assert.notDeepEqual(generate(7), generate(8));
    assert.deepEqual(generate(7, true), generate(7, true));
    assert.deepEqual([has(generate(7), "operator"), has(generate(7, true), "operator")], [false, true]);
});

test("each known difference has its line in the documentation", () => {
    assert.deepEqual(undocumented(), []);
    assert.notDeepEqual(undocumented("a page without these lines"), []);
});

test("the same program does not differ from itself", async () => {
    const isPlain = ({ kind }) => kind === "mapping";
    const setup = firstSetup(({ servers, rules }) => servers.length >= 4 && rules.length > 0 && rules.every(isPlain));
    setup.steps = setup.steps.filter(({ queue }) => !queue); // their members are chosen at random
    const { faults, unstable, failure, compared } = await compare(setup, { natter: NODE, reference: NODE });
    assert.deepEqual([faults, unstable, failure], [[], [], undefined]);
    assert.ok(compared > 50);
});

test("a server that ignores its mappings is found, and shrunk to one mapping and one message", async (t) => {
    const folder = fs.mkdtempSync(path.join(os.tmpdir(), "natter-compare-"));
    t.after(() => fs.rmSync(folder, { recursive: true }));
    const programs = { natter: path.join(folder, "faulty"), reference: NODE };
    fs.writeFileSync(
        programs.natter,
        `#!/bin/sh\nsed -i -e '/^mappings.*}$/d' -e '/^mappings/,/^}/d' "$2"\nexec "${NODE}" "$@"\n`,
        { mode: 0o755 },
    );

    const setup = firstSetup(
        (candidate) =>
            candidate.accounts.length === 1 &&
            candidate.servers.length === 1 &&
            candidate.rules.filter(
                ({ kind, subject, to }) => kind === "mapping" && subject.endsWith(">") && subject !== to,
            ).length > 0 &&
            !has(candidate, "permission") &&
            !candidate.steps.some(({ action }) => action === "reload"),
    );
    const result = await compare(setup, programs, 1);
    assert.notDeepEqual(result.faults, []);

    const small = await shrinkFault(result, programs);
    assert.deepEqual(
        small.setup.rules.map(({ kind }) => kind),
        ["mapping"],
    );
    assert.ok(small.setup.steps.length <= 2 && small.setup.clients.length <= 2);
    assert.match(
        await describeCase(small.setup, small.faults),
        /^mappings: [^]*^natter-node [^]*PUB [^]*^# .* with natter /m,
    );
});
