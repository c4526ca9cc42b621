"use strict";
// process: child processes that never outlive the test process.

const assert = require("node:assert/strict");
const { execFile, spawn } = require("node:child_process");
const path = require("node:path");
const { newFolder } = require("./files.js");
const { accepts } = require("./network.js");
const { TIMEOUT_MS, until } = require("./wait.js");

const bin = process.env.NATTER_BIN ?? path.join(__dirname, "../../../build/release/bin");
const programs = {
    daemon: process.env.NATTER_LOOKUPD_PROGRAM || path.join(bin, "natter-lookupd"),
    node: process.env.NATTER_NODE || process.env.NATTER_NODE_DEFAULT || path.join(bin, "natter-node"),
    nats: process.env.NATTER_NATS_SERVER || "/usr/sbin/nats-server",
    natter: process.env.NATTER_CLI || path.join(bin, "natter"),
};
const isNatsServer = (program) => path.basename(program).startsWith("nats-server");
const isReference = isNatsServer(programs.node);

const running = new Map(); // the signal that ends each child

// Ends all children. One that still runs keeps the test process from ending.
function endAll() {
    running.forEach((signal, child) => child.kill(signal));
}
process.on("exit", endAll);

// Like spawn() of Node.js. The kernel sends <endSignal> to the child when the test process ends, even after a crash.
function spawnChild(program, args, { endSignal = "SIGKILL", ...options } = {}) {
    const child = spawn("setpriv", ["--pdeathsig", endSignal, program, ...args.map(String)], options);
    running.set(child, endSignal);
    return child.once("exit", () => running.delete(child));
}

// One program, which can be stopped or killed, and started again.
//     log         stdout and stderr of all its runs
//     ended       a promise of the exit status, or of the signal that ended the program
//     closed      the same, but it also waits until all output has been read
//     isStopped   stop() or kill() has ended the program
class Process {
    log = "";
    #folder;
    #options;
    #wasPaused = false;

    // isUp() waits for <ports>. The other options are those of spawnChild().
    constructor(program, { ports = [], ...options } = {}) {
        Object.assign(this, { program, ports, isReference: isNatsServer(program) });
        this.#options = { stdio: ["ignore", "pipe", "pipe"], ...options };
    }

    get folder() {
        return (this.#folder ??= newFolder());
    }

    get pid() {
        return this.child.pid;
    }

    get hasExited() {
        return (this.child.exitCode ?? this.child.signalCode) !== null;
    }

    start(args = this.args) {
        const child = spawnChild(this.program, args, this.#options);
        const statusAt = (event) =>
            new Promise((resolve) => child.once(event, (code, signal) => resolve(code ?? signal)));
        for (const stream of ["stdout", "stderr"]) child[stream]?.on("data", (data) => this.collect(data, stream));
        return Object.assign(this, {
            args,
            child,
            ended: statusAt("exit"),
            closed: statusAt("close"),
            isStopped: false,
        });
    }

    collect(data) {
        this.log += data;
    }

    // Waits until <answers> is true for each port. Throws if the program ends first.
    async isUp(answers = accepts) {
        for (const port of this.ports) await this.#until(() => this.hasExited || answers(port), `listens on ${port}`);
        if (this.hasExited)
            throw new Error(`${this.program} did not start (status ${await this.closed}):\n${this.log}`);
        return this;
    }

    // Waits until the log has a text or matches a pattern, behind <offset>. Returns the match of a pattern.
    logs(wanted, offset = 0) {
        const find = (text) => (typeof wanted === "string" ? text.includes(wanted) : wanted.exec(text));
        return this.#until(() => find(this.log.slice(offset)), `logs ${wanted}`);
    }

    #until(isTrue, what) {
        return until(isTrue, `${this.program} ${what}`).catch((error) =>
            assert.fail(`${error.message}\n${this.log.slice(-3000)}`),
        );
    }

    signal(name) {
        this.#wasPaused ||= name === "SIGSTOP";
        this.child.kill(name);
    }

    async kill(signal = "SIGKILL") {
        this.signal(signal);
        await this.ended;
        this.isStopped = true;
    }

    // Stops the program by SIGTERM. Throws if its exit status is wrong, or if it does not stop in time.
    async stop() {
        const killer = setTimeout(() => this.signal("SIGKILL"), TIMEOUT_MS);
        if (this.#wasPaused) this.signal("SIGCONT");
        await this.kill("SIGTERM");
        clearTimeout(killer);
        const status = await this.closed;
        const isFine = status === 0 || (this.isReference && status === 1); // nats-server before 2.10
        if (!isFine) throw new Error(`${this.program} exited with status ${status}:\n${this.log}`);
        assert.doesNotMatch(this.log, /(ERROR|WARNING): \w+Sanitizer|runtime error:/);
    }
}

// Starts a program, and kills it at the end of the test <t>. <options> are those of Process.
function startProcess(t, program, args, options = {}) {
    const started = new Process(program, options).start(args);
    t.after(() => started.kill(options.endSignal));
    return started;
}

// Runs a program and returns its exit status and output.
function run(program, args, { env = {}, timeout = TIMEOUT_MS } = {}) {
    return new Promise((resolve) => {
        execFile(program, args, { timeout, env: { ...process.env, ...env } }, (error, stdout, stderr) => {
            resolve({ status: error === null ? 0 : (error.code ?? error.signal), stdout, stderr });
        });
    });
}

module.exports = { Process, bin, endAll, isReference, programs, run, spawnChild, startProcess };
