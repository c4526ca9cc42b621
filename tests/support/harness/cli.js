"use strict";
// cli: runs the CLI and a broker for tests.
//
// Everything waits for a condition: a line of output, the end of a process, an open port. If it is not met within
// TIMEOUT_MS, the test fails and shows the output so far.

const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const net = require("node:net");
const path = require("node:path");
const { writeFile } = require("./files.js");
const { freePort } = require("./network.js");
const { Process, programs } = require("./process.js");
const { startServer } = require("./server.js");
const { TIMEOUT_MS } = require("./wait.js");

const { natter } = programs;

/** Hides the variables of the test's own environment from natter. */
const noVariables = Object.fromEntries(
    ["URL", "USER", "PASSWORD", "TOKEN", "NKEY", "CREDS", "CA", "CERT", "KEY"]
        .map((name) => [`NATS_${name}`, ""])
        .concat([
            ["NATTER_LOOKUPD", ""],
            ["NO_COLOR", ""],
            ["NATS_CONTEXT", ""],
            ["XDG_CONFIG_HOME", "/dev/null"], // no saved contexts
        ]),
);

/** A command that starts at once. It keeps stdout and stderr apart, as bytes. */
class Program extends Process {
    constructor(file, args, { env = {}, input = null, keepInputOpen = false, outputTo = null } = {}) {
        const hasInput = input !== null || keepInputOpen;
        const output = outputTo !== null ? fs.openSync(outputTo, "w") : "pipe";
        super(file, {
            env: { ...process.env, ...noVariables, ...env },
            stdio: [hasInput ? "pipe" : "ignore", output, "pipe"],
        });
        this.words = [path.basename(file), ...args].join(" ");
        this.out = Buffer.alloc(0);
        this.err = Buffer.alloc(0);
        this.start(args);
        if (outputTo !== null) fs.closeSync(output);
        this.child.once("close", (status, signalCode) => Object.assign(this, { status, signalCode }));
        this.child.stdin?.on("error", () => {}); // the program may end before it has read everything
        if (input !== null) this.child.stdin.write(input);
        if (hasInput && !keepInputOpen) this.child.stdin.end();
    }

    collect(data, stream) {
        if (stream === "stdout") this.out = Buffer.concat([this.out, data]);
        else this.err = Buffer.concat([this.err, data]);
    }

    get stdout() {
        return this.out.toString();
    }

    get stderr() {
        return this.err.toString();
    }

    /** Waits until stdout or stderr matches. */
    async says(stream, pattern) {
        await within(`${this.words}: ${stream} matching ${pattern}`, this, async () => {
            while (!pattern.test(this[stream])) {
                const ended = await Promise.race([
                    once(this.child[stream], "data").then(() => false),
                    this.closed.then(() => true),
                ]);
                assert.ok(!ended || pattern.test(this[stream]), `${this.words} ended: ${this.stderr}`);
            }
        });
    }

    /** Waits until the program ends. Fails if a sanitizer has reported an error. */
    async ends() {
        await within(`the end of ${this.words}`, this, () => this.closed);
        assert.doesNotMatch(this.stderr, /Sanitizer|runtime error:/);
        return this;
    }

    /** Stops reading standard output, so that the program soon blocks when it prints. */
    pauseOutput() {
        this.child.stdout.pause();
    }

    resumeOutput() {
        this.child.stdout.resume();
    }

    signalled(name) {
        this.child.kill(name);
        return this.ends();
    }
}

async function within(what, program, wait) {
    let timer;
    const late = new Promise((_, reject) => {
        timer = setTimeout(() => {
            program.child.kill("SIGKILL");
            reject(new Error(`waited in vain for ${what}\n${program.stdout}\n${program.stderr}`));
        }, TIMEOUT_MS);
    });
    try {
        return await Promise.race([wait(), late]);
    } finally {
        clearTimeout(timer);
    }
}

/** Starts a lookup daemon. Nodes register at its <address>, and its <url> is that of the API. */
async function startLookupd(config) {
    const [port, http] = [await freePort(), await freePort()];
    const daemon = new Process(programs.daemon, { ports: [http] }).start([
        ...(config ? ["-c", writeFile(`${port}.conf`, config)] : []),
        "-a",
        "127.0.0.1",
        "-p",
        port,
        "--http",
        `127.0.0.1:${http}`,
    ]);
    return Object.assign(await daemon.isUp(), { address: `127.0.0.1:${port}`, url: `http://127.0.0.1:${http}` });
}

/** A <server>, and the commands that connect to it. */
class Broker {
    /** <args> are additional arguments for the server. */
    static async start(port, args, program) {
        const server = await startServer({ port, args, program });
        return Object.assign(new Broker(), { server, port: server.port, url: server.url });
    }

    async stop() {
        if (!this.server.isStopped) await this.server.stop();
    }

    /** Starts a command that connects to this broker. */
    start(args, options = {}) {
        return new Program(natter, args, { ...options, env: { NATS_URL: this.url, ...options.env } });
    }

    /** Runs a command to its end. */
    run(args, options = {}) {
        return this.start(args, options).ends();
    }

    /** Starts `sub` or `reply` and waits until the server has confirmed the subscription. */
    async listen(args, options = {}) {
        const program = this.start(args, options);
        await program.says("stderr", /^natter: listening on /m);
        return program;
    }
}

/** Runs a command to its end, without a broker in its environment. */
function run(args, options) {
    return new Program(natter, args, options).ends();
}

/** Starts a command without a broker in its environment. */
function start(args, options) {
    return new Program(natter, args, options);
}

/** A command on a pseudo-terminal. The shell there runs <next> afterwards. */
class TerminalProgram extends Program {
    constructor(args, { env = {}, columns = 80, rows = 24, keepInputOpen = false, next = "exit" } = {}) {
        const quoted = [natter, ...args].map((word) => `'${word}'`).join(" ");
        // Ctrl-C also reaches the shell. Without a trap, dash ends there.
        const script = `trap : INT; stty cols ${columns} rows ${rows}; ${quoted}; ${next}`;
        super("script", ["-qec", script, "/dev/null"], {
            env: { TERM: "xterm", SHELL: "/bin/sh", ...env },
            keepInputOpen,
        });
    }
}

/** Runs a command on a pseudo-terminal and returns its output. <input> is typed when it asks. */
async function runOnTerminal(args, env, columns, input = null) {
    const program = new TerminalProgram(args, { env, columns, keepInputOpen: input !== null });
    if (input !== null) {
        await program.says("stdout", /: $|\] $/);
        program.child.stdin.write(input);
    }
    await within(`the end of ${args.join(" ")} on a terminal`, program, () => program.closed);
    return program;
}

/** Throws if a line on a terminal was wider than <columns>. Returns the lines without colours. */
function linesWithin(columns, { stdout }) {
    const lines = stdout.replaceAll(/\x1b\[[\d;]*m/g, "").split("\r\n");
    for (const line of lines) assert.ok(line.length <= columns, `too wide: ${line}`);
    return lines;
}

/** Returned by a fake server's script to close the connection. */
const HANG_UP = Symbol("hang up");

/** Returned to leave a PING unanswered. */
const SILENCE = "";

function usualAnswer(line) {
    if (line === "PING") return "PONG\r\n";
    return /^CONNECT .*"verbose":true/.test(line) ? "+OK\r\n" : SILENCE;
}

/**
 * A fake server. <script> is called with each line from the client and returns what to send back. For undefined, the
 * server gives the usualAnswer(). <more> is added to INFO; a function is called for each client.
 */
async function fakeServer(script, more = {}) {
    const info = { server_id: "F", version: "2.9.0", proto: 1, headers: true, max_payload: 1048576 };
    const sockets = new Set();
    const server = net.createServer((socket) => {
        let rest = "";
        sockets.add(socket);
        socket.on("error", () => {});
        socket.on("close", () => sockets.delete(socket));
        socket.write(`INFO ${JSON.stringify({ ...info, ...(typeof more === "function" ? more() : more) })} \r\n`);
        socket.on("data", (data) => {
            const lines = (rest + data).split("\r\n");
            rest = lines.pop();
            for (const line of lines) {
                const said = script(line) ?? usualAnswer(line);
                if (said === HANG_UP) return socket.destroy();
                socket.write(said);
            }
        });
    });
    server.listen(0, "127.0.0.1");
    await once(server, "listening");
    return {
        url: `nats://127.0.0.1:${server.address().port}`,
        hangUp: () => sockets.forEach((socket) => socket.destroy()),
        close() {
            sockets.forEach((socket) => socket.destroy());
            server.close();
        },
    };
}

module.exports = {
    Broker,
    HANG_UP,
    Program,
    SILENCE,
    TerminalProgram,
    fakeServer,
    linesWithin,
    run,
    runOnTerminal,
    start,
    startLookupd,
};
