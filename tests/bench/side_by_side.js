"use strict";
// side_by_side: runs the same cases of natter-load at several servers in turn, prints medians, and judges goals.
// tests/bench/redis shows how to describe servers, cases and goals.

const { spawnSync } = require("node:child_process");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const { parseArgs } = require("node:util");
const { Process, freePort } = require("../support/harness");

const PROTOCOL = { nats: 0, redis: 1, mqtt: 2 }; // enum protocol_number
const CONGESTION = "/proc/sys/net/ipv4/tcp_congestion_control";
const SHARED_TRIES = 3;

// The figures of natter-load that the table shows: key, heading, divisor.
const FIGURES = [
    ["cpu_ns", "CPU ns a delivery", 1],
    ["rate", "thousand deliveries/s", 1e3],
    ["connection_bytes", "bytes", 1],
];

const folder = fs.mkdtempSync(path.join(os.tmpdir(), "natter-bench-"));
process.on("exit", () => fs.rmSync(folder, { recursive: true, force: true }));
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit(1));

// Writes a file that is removed at the end, and returns its path.
function write(name, text) {
    fs.writeFileSync(path.join(folder, name), text);
    return path.join(folder, name);
}

// Returns the entries <natter> and <nats> for a benchmark's servers: a node with the port of <block>, whose load comes
// from the clients of that port, or from NATS clients.
function natterServers(block, title) {
    const command = (build, natsPort, port) => [
        `${build}/bin/natter-node`,
        "-c",
        write("natter.conf", `listen: "127.0.0.1:${natsPort}"\n${block} { listen: "127.0.0.1:${port}" }\n`),
    ];
    return {
        natter: {
            title: `natter, ${title}`,
            protocol: PROTOCOL[block],
            command: ({ build, port, otherPort }) => command(build, otherPort, port),
        },
        nats: {
            title: "natter, NATS",
            protocol: PROTOCOL.nats,
            command: ({ build, port, otherPort }) => command(build, port, otherPort),
        },
    };
}

// Where bbr is the default, loopback is two to three times slower than with cubic.
function useCubic() {
    const before = fs.readFileSync(CONGESTION);
    try {
        fs.writeFileSync(CONGESTION, "cubic");
        process.on("exit", () => fs.writeFileSync(CONGESTION, before));
    } catch {
        // Only root may change it.
    }
}

// Starts a new server, and returns the figures of natter-load by their keys. <isShared>: both ran on one CPU.
async function measureOnce(server, oneCase, plan) {
    const { load, quick = [], isAcross } = oneCase;
    const log = fs.openSync(write("log", ""), "a");
    const nodes = [];
    try {
        while (nodes.length < (isAcross ? 2 : 1)) {
            const [port, otherPort] = [await freePort(), await freePort()];
            const [program, ...flags] = server.command({
                build: plan.build,
                port,
                otherPort,
                oneCase,
                first: nodes[0],
            });
            const child = new Process(program, { ports: [port], cwd: folder, stdio: ["ignore", log, log] }).start(
                flags,
            );
            nodes.push({ port, otherPort, child });
            await child.isUp();
        }
        const [{ port, child }, far] = nodes;
        const durations = plan.isQuick
            ? ["--duration-ms", 50, "--warmup-ms", 10, ...quick]
            : ["--duration-ms", 2000, "--warmup-ms", 300];
        const args = [...load, ...durations, "--protocol", server.protocol, "--port", port, "--pid", child.pid];
        if (far) args.push("--far-port", far.port, "--far-pid", far.child.pid);
        const { status, stdout, stderr, error } = spawnSync(`${plan.build}/bin/natter-load`, args.map(String), {
            encoding: "utf8",
        });
        if (status !== 0) throw error ?? new Error(stderr);
        const figures = [...stdout.matchAll(/(\w+)=(\S+)/g)].map(([, key, value]) => [key, Number(value)]);
        return { ...Object.fromEntries(figures), isShared: stderr.includes("shared one processor") };
    } finally {
        for (const { child } of nodes) await child.kill();
        fs.closeSync(log);
    }
}

// Returns undefined if the measurement fails.
async function measure(server, oneCase, plan) {
    try {
        for (let tries = 0; tries < SHARED_TRIES; tries++) {
            const result = await measureOnce(server, oneCase, plan);
            if (!result.isShared || oneCase.mayShare || !plan.isJudged) return result;
        }
        throw new Error("the server and the load generator shared one processor: use an idle machine, or --busy");
    } catch (error) {
        const log = fs.readFileSync(`${folder}/log`, "utf8").slice(-2000);
        console.error(`${oneCase.title}, ${server.title}: ${error.message}\n--- end of the server's log:\n${log}`);
        return undefined;
    }
}

function median(values) {
    const sorted = [...values].sort((a, b) => a - b);
    return (sorted[sorted.length >> 1] + sorted[(sorted.length - 1) >> 1]) / 2;
}

// Returns the medians of each server by its name, or undefined for a server that failed. The order rotates.
async function measureCase(servers, oneCase, plan) {
    const runs = Object.fromEntries(plan.servers.map((name) => [name, []]));
    for (let round = 0; round < plan.rounds; round++) {
        for (const i of plan.servers.keys()) {
            const name = plan.servers[(i + round) % plan.servers.length];
            runs[name].push(await measure(servers[name], oneCase, plan));
        }
    }
    const medians = (results) =>
        Object.fromEntries(FIGURES.map(([key]) => [key, median(results.map((result) => result[key]))]));
    return Object.fromEntries(
        plan.servers.map((name) => [name, runs[name].includes(undefined) ? undefined : medians(runs[name])]),
    );
}

const format = (value) => (Number.isFinite(value) ? value.toFixed(value < 10 ? 2 : value < 100 ? 1 : 0) : "-");
const printRow = (title, cells) => console.log(title.padEnd(50) + cells.map((cell) => cell.padStart(15)).join(""));

function printCase(title, results) {
    for (const [key, heading, divisor] of FIGURES) {
        const values = Object.values(results).map((figures) => figures?.[key] / divisor);
        if (values.some(Number.isFinite)) printRow(`${title}: ${heading}`, values.map(format));
    }
}

// Returns whether all goals are met. It leaves out goals whose figures were not measured.
function printGoals(goals, isJudged) {
    console.log();
    return goals
        .filter(([, value]) => !Number.isNaN(value))
        .map(([title, value, bound, limit]) => {
            const isMet = bound === "at least" ? value >= limit : value <= limit;
            const verdict = !isJudged ? "not judged" : isMet ? "met" : "MISSED";
            console.log(
                `${title.padEnd(70)}${format(value).padStart(10)}   ${bound ? `goal: ${bound} ${limit}: ${verdict}` : "no goal"}`,
            );
            return !bound || verdict !== "MISSED";
        })
        .every(Boolean);
}

const usage = ({ servers, cases, rounds }) => `usage: tests/bench/${path.basename(process.argv[1])} [OPTION...]

  --quick            only checks that each measurement works, and judges no goal
  --busy             accepts that a server and the load generator share a CPU, and checks no goal
  --build DIR        the build with natter-node and natter-load (default: build/release)
  --rounds NUMBER    results are medians (default: ${rounds})
  --only NAME,...    some of the servers: ${Object.keys(servers).join(", ")}
  --cases NAME,...   some of the cases: ${Object.keys(cases).join(", ")}

Exit status: 0 all goals are met, 1 a measurement failed, 2 a goal is missed, 77 a program is missing.`;

async function compare(bench) {
    const { servers, cases, goals } = bench;
    const [flag, text] = [{ type: "boolean" }, { type: "string" }];
    const { values } = parseArgs({
        options: { quick: flag, busy: flag, help: flag, build: text, rounds: text, only: text, cases: text },
    });
    const plan = {
        build: path.resolve(values.build ?? `${__dirname}/../../build/release`),
        servers: values.only?.split(",") ?? Object.keys(servers),
        cases: values.cases?.split(",") ?? Object.keys(cases),
        rounds: Number(values.rounds ?? (values.quick ? 1 : bench.rounds)),
        isQuick: values.quick,
        isJudged: !values.quick && !values.busy,
    };
    if (
        values.help ||
        !plan.servers.every((name) => name in servers) ||
        !plan.cases.every((name) => name in cases) ||
        !(plan.rounds >= 1)
    ) {
        console.log(usage(bench));
        return values.help ? 0 : 1;
    }
    process.env.PATH += ":/usr/sbin";
    const missing = plan.servers
        .map((name) => servers[name].needs)
        .find((program) => program && spawnSync(program, ["--help"]).error);
    if (missing) {
        console.log(`skipped: ${missing} is missing (apt-get install ${missing})`);
        return 77;
    }
    if (plan.isJudged) useCubic();
    console.log(
        `${os.cpus().length} processors, TCP with ${fs.readFileSync(CONGESTION, "utf8").trim()}, rounds: ${plan.rounds}\n`,
    );
    printRow(
        "",
        plan.servers.map((name) => servers[name].title),
    );
    const results = {};
    for (const name of plan.cases) {
        results[name] = await measureCase(servers, cases[name], plan);
        printCase(cases[name].title, results[name]);
    }
    const areMet = printGoals(
        goals((name, server, key) => results[name]?.[server]?.[key] ?? NaN),
        plan.isJudged,
    );
    return Object.values(results).flatMap(Object.values).includes(undefined) ? 1 : areMet ? 0 : 2;
}

// Runs a benchmark according to the command line, and exits. <bench> has:
//   servers  by name: { title, protocol, command({ build, port, otherPort, oneCase, first }), needs }. The command
//            listens on <port>. <needs> is a program from the Debian package of the same name.
//   cases    by name: { title, load, quick, mayShare, isAcross }. <load> has the arguments of natter-load, and --quick
//            adds <quick>. <mayShare>: the load is so light that one CPU is enough for both. <isAcross>: the
//            subscribers are at a second server, whose command gets the ports of the <first>.
//   rounds   the default of --rounds; optional.
//   goals    gets figure(case, server, key), and returns rows of [title, value, 'at least' or 'at most', limit].
const main = (bench) => compare({ rounds: 3, ...bench }).then(process.exit);

module.exports = { PROTOCOL, folder, main, natterServers, write };
