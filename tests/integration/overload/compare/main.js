"use strict";
// main: the command line of the comparison, and its verdict.

const crypto = require("node:crypto");
const fs = require("node:fs");
const path = require("node:path");
const { parseArgs } = require("node:util");
const { programs } = require("../../../support/harness");
const { times } = require("./clients.js");
const { canLimitCpu } = require("./cpu_limit.js");
const { runScenario } = require("./runner.js");
const { NAMED, namedScenario, randomScenario } = require("./scenarios.js");

const WORSE_PERCENT_MAX = { named: 10, random: 15 };
const FRESH_SEEDS_MIN = 20;
const NATS_SERVER = process.env.NATTER_NATS_SERVER; // set by ./run

const USAGE = `usage: tests/integration/overload/compare/run [OPTION...] SCENARIO...

Runs each scenario against natter and nats-server. The results are only meaningful on an idle machine.
A SCENARIO is a seed, a range of seeds such as 1-20, "named" for all of the following names, or one of them:

${Object.keys(NAMED)
    .join(" ")
    .replace(/(.{1,110})(?: |$)/g, "  $1\n")}
  --seconds N         also run fresh seeds for N seconds, and at least ${FRESH_SEEDS_MIN} of them
  --control           compare nats-server with itself
  --only natter|nats  run one server, without a verdict
  --shards N          the number of natter's shards in all scenarios
  --set JSON          replace fields of each scenario, as in --set '{"linkMbit":20}'
  --json FILE         keep nats-server's results in this file, and reuse those that it has
  --print             print the scenarios without running them
  --logs              print the log of each node

The status is 1 if a run fails, or if natter is worse in more than ${WORSE_PERCENT_MAX.named}% of the named or \
${WORSE_PERCENT_MAX.random}% of the random scenarios.`;

function exitWithUsage(status) {
    console.log(USAGE);
    process.exit(status);
}

const [flag, text] = [{ type: "boolean" }, { type: "string" }];
const { values: options, positionals } = parseArgs({
    allowPositionals: true,
    options: {
        seconds: text,
        control: flag,
        only: text,
        shards: text,
        set: text,
        json: text,
        print: flag,
        logs: flag,
        help: flag,
    },
});
const cache = options.json && fs.existsSync(options.json) ? JSON.parse(fs.readFileSync(options.json, "utf8")) : {};

const named = (name) => ({ kind: "named", title: name, scenario: namedScenario(name) });
const seeded = (seed) => ({ kind: "random", title: `seed ${seed}`, scenario: randomScenario(seed) });

function casesOf(word) {
    if (word === "named") return Object.keys(NAMED).map(named);
    if (Object.hasOwn(NAMED, word)) return [named(word)];
    const [, first, last = first] = word.match(/^(\d+)(?:-(\d+))?$/) ?? exitWithUsage(2);
    return times(last - first + 1, (i) => seeded(Number(first) + i));
}

function* allCases() {
    yield* positionals.flatMap(casesOf);
    if (!options.seconds) return;
    const end = Date.now() + 1000 * options.seconds;
    for (let i = 0; i < FRESH_SEEDS_MIN || Date.now() < end; i++) yield seeded(crypto.randomInt(2 ** 32));
}

async function run(scenario, program) {
    const { logs, ...result } = await runScenario(scenario, program);
    if (options.logs) logs.forEach((log, node) => console.log(`--- ${path.basename(program)}, node ${node}\n${log}`));
    if (result.error) process.exitCode = 1;
    return result;
}

// Returns nats-server's result for the first (0) or second (1) attempt.
async function runReference(scenario, attempt) {
    if (!options.json) return run(scenario, NATS_SERVER);
    const key = `${attempt} ${JSON.stringify({ ...scenario, shards: undefined, maxMemoryMib: undefined })}`;
    const result = cache[key] ?? (await run(scenario, NATS_SERVER));
    if (!result.error) cache[key] = result;
    fs.writeFileSync(options.json, `${JSON.stringify(cache, null, 1)}\n`);
    return result;
}

// Returns the ways in which <ours> is worse than the reference's result <theirs>.
function faultsOf(ours, theirs) {
    if (ours.error || theirs.error) return [];
    const anyService = (isWorse) => ours.services.some((service, i) => isWorse(service, theirs.services[i]));
    return Object.entries({
        closed: ours.closed > theirs.closed,
        lost: ours.lostPercent > theirs.lostPercent + 1,
        timeouts: anyService((a, b) => a.timeouts > 1.5 * b.timeouts + 10),
        p99: anyService((a, b) => a.p99Ms > 2 * b.p99Ms + 100),
    })
        .filter(([, isFault]) => isFault)
        .map(([name]) => name);
}

// Shows each measurement of all <results> side by side.
function describe(results) {
    const errors = results.filter(({ error }) => error).map(({ error }) => error);
    if (errors.length > 0) return errors.join("; ");
    const each = (format) => results.map(format).join("|");
    const round = (value) => (value < 10 ? Number(value.toPrecision(2)) : Math.round(value));
    const perService = (field) => each(({ services }) => services.map((service) => service[field]).join(",") || "-");
    return (
        `closed ${each((r) => r.closed)}  lost% ${each((r) => round(r.lostPercent))}  ` +
        `timeouts ${perService("timeouts")}  p99ms ${perService("p99Ms")}  ` +
        `MB/s in ${each((r) => round(r.inMbPerSec))} out ${each((r) => round(r.outMbPerSec))}  ` +
        `MiB ${each((r) => round(r.peakMib))}`
    );
}

// Returns the results to show, the faults that showed in both of two attempts, and those of the first attempt.
async function compare(scenario) {
    if (options.only === "natter") return { results: [await run(scenario, programs.node)] };
    if (options.only === "nats") return { results: [await runReference(scenario, 0)] };
    const runBoth = async (attempt) => [
        await run(scenario, options.control ? NATS_SERVER : programs.node),
        await runReference(scenario, attempt),
    ];
    const first = await runBoth(0);
    const suspected = faultsOf(...first);
    if (suspected.length === 0) return { results: first };
    const results = await runBoth(1);
    return { results, suspected, faults: faultsOf(...results).filter((fault) => suspected.includes(fault)) };
}

async function main() {
    if (options.help) exitWithUsage(0);
    if (positionals.length === 0 && !options.seconds) exitWithUsage(2);
    if (![undefined, "natter", "nats"].includes(options.only)) exitWithUsage(2);
    const hasVerdict = !options.only && !options.print;
    if (hasVerdict) console.log(`Each pair is ${options.control ? "nats-server" : "natter"}|nats-server.`);

    const outcomes = [];
    for (const { kind, title, scenario } of allCases()) {
        Object.assign(scenario, JSON.parse(options.set ?? "{}"), options.shards && { shards: Number(options.shards) });
        if (options.print) {
            console.log(`${title}: ${JSON.stringify(scenario)}`);
            continue;
        }
        if (scenario.cpuLimit && !canLimitCpu()) {
            console.log(`SKIP  ${title.padEnd(33)} it needs a control group with a CPU limit; run it as root`);
            continue;
        }
        const begin = Date.now();
        const { results, faults = [], suspected } = await compare(scenario);
        const isWorse = faults.length > 0;
        const verdict = results.some(({ error }) => error) ? "ERROR" : isWorse ? "WORSE" : hasVerdict ? "ok" : "";
        const note = isWorse ? `  [${faults}]` : suspected ? `  [only once: ${suspected}]` : "";
        console.log(
            `${verdict.padEnd(5)} ${title.padEnd(33)} ${describe(results)}  ` +
                `${Math.round((Date.now() - begin) / 1000)} s${note}`,
        );
        outcomes.push({ kind, title, isWorse });
    }

    for (const [kind, percentMax] of Object.entries(WORSE_PERCENT_MAX)) {
        const all = outcomes.filter((outcome) => outcome.kind === kind);
        const worse = all.filter(({ isWorse }) => isWorse).map(({ title }) => title);
        if (!hasVerdict || all.length === 0) continue;
        console.log(
            `worse in ${worse.length} of ${all.length} ${kind} scenarios (at most ${percentMax}% may be)` +
                `${worse.length > 0 ? `: ${worse.join(", ")}` : ""}`,
        );
        if (100 * worse.length > percentMax * all.length) process.exitCode = 1;
    }
}

main();
