"use strict";
// main: runs seeds of the randomized outcome test, and prints and shrinks the findings. See README.md.

const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const { parseArgs } = require("node:util");
const { TIMEOUT_MS } = require("../../support/harness");
const { Experiment } = require("./experiment.js");
const { generate } = require("./generate.js");
const { describeFindings, describeRecord, describeSetup } = require("./report.js");
const { shrink } = require("./shrink.js");
const { countTraffic } = require("./traffic.js");

const USAGE = `usage: tests/integration/outcomes/run [OPTION...] SEED | FIRST-LAST | CASE.json ...

  --jobs N      run N seeds at once (default: 4)
  --shrink S    shrink the first failure for at most S seconds, and save it as a case (default: 60; 0 turns it off)
  --patience S  take a message for missing after S seconds (default: ${TIMEOUT_MS / 1000}; less can cause false alarms)
  --all-rounds  go on after a round with a finding
  --verbose     print all messages and deliveries of a failure, and the logs of its nodes

NATTER_BIN is the directory of natter-node and natter. The exit status is 1 if there is a finding.`;

const OPTIONS = {
    jobs: { type: "string", default: "4" },
    shrink: { type: "string", default: "60" },
    patience: { type: "string", default: String(TIMEOUT_MS / 1000) },
    "all-rounds": { type: "boolean" },
    verbose: { type: "boolean" },
};

// Returns the options, and the <names> of seeds and cases.
function readArguments() {
    try {
        const { values, positionals } = parseArgs({ options: OPTIONS, allowPositionals: true });
        const names = positionals.flatMap((name) => {
            if (name.endsWith(".json")) return name;
            const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(name);
            return Array.from({ length: last - first + 1 }, (_, i) => Number(first) + i);
        });
        if (names.length > 0 && values.jobs >= 1 && values.shrink >= 0 && values.patience > 0)
            return { ...values, names };
    } catch {
        // The usage explains it.
    }
    console.log(USAGE);
    return process.exit(2);
}

const print = (label, lines) => console.log(lines.map((line) => `${label}: ${line}`).join("\n"));

// Returns { name, experiment, findings }.
async function runOne(name, options) {
    const isSeed = typeof name === "number";
    const scenario = isSeed ? generate(name) : JSON.parse(fs.readFileSync(name, "utf8"));
    const experiment = new Experiment(scenario, {
        patienceMs: 1000 * options.patience,
        runsAllRounds: options["all-rounds"],
    });
    const findings = await experiment.run();
    const { record, deployment } = experiment;
    const lines = [describeSetup(record), ...describeFindings(findings)];
    if (findings.length > 0 && options.verbose) lines.push(...describeRecord(record), deployment.logs);

    const traffic = isSeed && findings.length === 0 ? countTraffic(experiment) : [];
    const scarce = traffic.filter(({ count, least }) => count < least);
    lines.push(...scarce.map(({ name, count }) => `TOO LITTLE TRAFFIC: ${name}: ${count}`));
    if (traffic.length > 0) lines.push(traffic.map(({ name, count }) => `${name} ${count}`).join(", "));
    print(isSeed ? `seed ${name}` : name, lines);
    return { name, experiment, findings, hasFailed: findings.length + scarce.length > 0 };
}

async function shrinkAndSave(failure, seconds) {
    const { experiment, findings } = await shrink(failure, failure.findings[0].kind, seconds);
    const file = path.join(fs.mkdtempSync(path.join(os.tmpdir(), "natter-outcomes-")), "case.json");
    fs.writeFileSync(file, `${JSON.stringify(experiment.scenario)}\n`);
    const { record } = experiment;
    print(`${failure.name}, shrunk`, [
        describeSetup(record),
        ...describeRecord(record),
        ...describeFindings(findings),
        `saved as ${file}`,
    ]);
}

async function main() {
    const options = readArguments();
    const waiting = options.names.values();
    const failures = [];
    const work = async () => {
        for (const name of waiting) {
            const result = await runOne(name, options);
            if (result.hasFailed) failures.push(result);
        }
    };
    await Promise.all(Array.from({ length: Number(options.jobs) }, work));

    const first = failures.find(({ findings }) => findings.length > 0);
    if (first && options.shrink > 0) await shrinkAndSave(first, options.shrink);
    if (failures.length > 0) console.log(`failed: ${failures.map(({ name }) => name).join(" ")}`);
    process.exit(failures.length > 0 ? 1 : 0);
}

for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(130)); // ends the nodes
main();
