"use strict";
// main: runs seeds of the randomized permission test, and prints the findings. See README.md.

const { parseArgs } = require("node:util");
const { Experiment, describeMessage } = require("./experiment.js");
const { PROTOCOLS, generate } = require("./generate.js");
const { Model } = require("./model.js");
const { checkRevocations } = require("./revocations.js");

const USAGE = `usage: tests/integration/permissions/run [--verbose] SEED | FIRST-LAST ...

  --verbose  print the configurations and the operations

NATTER_BIN is the directory of natter-node. The exit status is 1 if there is a finding.`;

const COUNT_MIN = 10; // of each kind of traffic, per seed

function readArguments() {
    try {
        const options = { verbose: { type: "boolean" } };
        const { values, positionals } = parseArgs({ options, allowPositionals: true });
        const seeds = positionals.flatMap((range) => {
            const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(range);
            return Array.from({ length: last - first + 1 }, (_, i) => Number(first) + i);
        });
        if (seeds.length > 0) return { seeds, isVerbose: values.verbose };
    } catch {
        // The usage explains it.
    }
    console.log(USAGE);
    return process.exit(2);
}

// Counts what users with permissions have sent and received. A run without such traffic proves nothing.
function countTraffic(deliveries, refusals) {
    const isRestricted = ({ client }) => client.user.permissions !== undefined;
    const received = deliveries.filter(isRestricted);
    const inGroups = received.filter(({ queue }) => queue);
    const sent = [...new Set(deliveries.map(({ message }) => message))].filter(Boolean);
    const counts = {
        refusals,
        "answers of backends": sent.filter(({ type }) => type === "backend").length,
        "answers of users": sent.filter(({ type }) => type === "answer").length,
        "answers of nodes": deliveries.filter(({ message }) => !message).length,
        "stored messages": received.filter(({ isStored }) => isStored).length,
        "to groups of clients": inGroups.filter(({ client }) => client.protocol !== "leaf").length,
        "to groups of leaf nodes": inGroups.filter(({ client }) => client.protocol === "leaf").length,
    };
    for (const protocol of PROTOCOLS) {
        const hasProtocol = ({ client }) => client.protocol === protocol;
        counts[`from ${protocol}`] = sent.filter(isRestricted).filter(hasProtocol).length;
        counts[`to ${protocol}`] = received.filter(hasProtocol).length;
    }
    return counts;
}

function describeFinding({ delivery, request }, accounts) {
    const permissionsOf = ({ client: { user }, epochs }) =>
        (user.permissions ? epochs : []).map(
            (epoch) =>
                `        ${user.isEndUser ? "end " : ""}user in epoch ${epoch}: ${JSON.stringify(user.permissions[epoch])}`,
        );
    const { client, subject = "its HTTP inbox", message, pattern, queue } = delivery;
    return [
        `    received  ${client.name} in ${client.user.account}: ${message?.payload ?? "(empty)"} on ${subject}`,
        ...(queue ? [`        in the queue group ${queue}${pattern ? ` of ${pattern}` : ""}`] : []),
        ...permissionsOf(delivery),
        ...(message ? [`    sent      ${describeMessage(message)}`, ...permissionsOf(message)] : []),
        ...(request ? [`    cause     ${describeMessage(request)}`, ...permissionsOf(request)] : []),
        ...accounts.map((account) => `    account   ${JSON.stringify(account)}`),
    ].join("\n");
}

// Returns whether the seed has passed.
async function runSeed(seed, isVerbose) {
    const setup = generate(seed);
    const experiment = new Experiment(setup, (line) => isVerbose && console.log(line()));
    const count = await experiment.run().finally(() => experiment.stop());
    const deliveries = experiment.deliveries.slice(0, count);

    const model = new Model(setup.accounts, [...experiment.messages.values()], experiment.deliveries);
    const findings = deliveries.map((delivery) => model.check(delivery)).filter(Boolean);
    for (const kind of new Set(findings.map((finding) => finding.kind))) {
        const alike = findings.filter((finding) => finding.kind === kind);
        console.log(`seed ${seed}: FINDING: ${kind} (${alike.length} deliveries)`);
        console.log(describeFinding(alike[0], setup.accounts));
    }

    const wrongRevocations = checkRevocations(experiment);
    for (const text of wrongRevocations) console.log(`seed ${seed}: FINDING: ${text}`);

    const counts = countTraffic(deliveries, experiment.refusals);
    counts.revocations = setup.revocations.filter(({ revokedIn }) => revokedIn.length > 0).length;
    const scarce = Object.entries(counts).filter(([, number]) => number < COUNT_MIN);
    for (const [name, number] of scarce) console.log(`seed ${seed}: TOO LITTLE TRAFFIC: ${name}: ${number}`);
    console.log(
        `seed ${seed}: ${deliveries.length} deliveries, ${findings.length} forbidden; ` +
            Object.entries(counts)
                .map(([name, number]) => `${name} ${number}`)
                .join(", "),
    );
    return findings.length === 0 && wrongRevocations.length === 0 && scarce.length === 0;
}

async function main() {
    const { seeds, isVerbose } = readArguments();
    const failed = [];
    for (const seed of seeds) {
        const hasPassed = await runSeed(seed, isVerbose).catch((error) => console.log(`seed ${seed}: FAILED:`, error));
        if (!hasPassed) failed.push(seed);
    }
    if (failed.length > 0) console.log(`failed seeds: ${failed.join(" ")}`);
    process.exitCode = failed.length > 0 ? 1 : 0;
}

for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(130)); // ends the nodes
main();
