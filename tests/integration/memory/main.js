"use strict";
// main: the command line of the memory scenarios.

const { parseArgs } = require("node:util");
const { times } = require("../../support/js/memory.js");
const { runScenario } = require("./runner.js");
const { NAMED, namedScenario, randomScenario } = require("./scenarios.js");

const USAGE = `usage: tests/integration/memory/run [OPTION...] SCENARIO...

A SCENARIO is a seed, a range of seeds such as 1-20, or one of these names:
  ${Object.keys(NAMED).join(" ")}

  --full       run named scenarios in 512 MiB, with clients at all nodes; needs 20,000 open files
  --set JSON   replace fields of each scenario, as in --set '{"shards":1}'
  --print      print the scenarios without running them
  --logs       print the log of each node

The status is 1 if a scenario fails.`;

function exitWithUsage(status) {
    console.log(USAGE);
    process.exit(status);
}

// Returns pairs of a title and a scenario.
function scenariosOf(word, isFullScale) {
    if (Object.hasOwn(NAMED, word)) return [[word, namedScenario(word, isFullScale)]];
    const [, first, last = first] = word.match(/^(\d+)(?:-(\d+))?$/) ?? exitWithUsage(2);
    return times(last - first + 1, (i) => Number(first) + i).map((seed) => [`seed ${seed}`, randomScenario(seed)]);
}

async function main() {
    const flag = { type: "boolean" };
    const { values: options, positionals } = parseArgs({
        allowPositionals: true,
        options: { full: flag, set: { type: "string" }, print: flag, logs: flag, help: flag },
    });
    const scenarios = positionals.flatMap((word) => scenariosOf(word, options.full));
    if (options.help || scenarios.length === 0) exitWithUsage(options.help ? 0 : 2);

    for (const [title, scenario] of scenarios) {
        Object.assign(scenario, JSON.parse(options.set ?? "{}"));
        console.log(`${title}: ${JSON.stringify(scenario)}`);
        if (options.print) continue;
        const begin = Date.now();
        const { peaksMib, closed, logs, failures } = await runScenario(scenario);
        if (options.logs) logs.forEach((log, i) => console.log(`--- node ${i}\n${log}`));
        console.log(
            `${failures.length > 0 ? "FAILED" : "ok"} ${title}: peaks ${peaksMib.map(Math.floor).join(", ")} of ${scenario.containerMib} MiB; ` +
                `${closed} of ${scenario.clients * scenario.clientNodes} clients closed; ${Math.round((Date.now() - begin) / 1000)} s`,
        );
        for (const failure of failures) console.log(`    ${failure}`);
        if (failures.length > 0) process.exitCode = 1;
    }
}

main();
