// natter: runs the command line and a broker for tests.
//
// Everything waits for a condition: a line of output, the end of a process, an open port. If it is not met within
// TIMEOUT_MS, the test fails and shows the output so far.
//
// NATTER_BIN   the folder with the programs under test (set by ctest)
// NATTER_NODE  the broker: by default the natter-node in that folder; can be a nats-server

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import net from 'node:net'
import path from 'node:path'
import { freePort, pause } from '../support.js'

const TIMEOUT_MS = 45_000
export const bin = process.env.NATTER_BIN ?? path.resolve('build/debug/bin')
const natter = path.join(bin, 'natter')
const broker = process.env.NATTER_NODE ?? path.join(bin, 'natter-node')
const running = new Set()

/** Hides the variables of the test's own environment from natter. */
const noVariables = Object.fromEntries(
    ['URL', 'USER', 'PASSWORD', 'TOKEN', 'NKEY', 'CREDS', 'CA', 'CERT', 'KEY'].map((name) => [`NATS_${name}`, '']).concat([
        ['NATTER_LOOKUPD', ''],
        ['NO_COLOR', ''],
        ['NATS_CONTEXT', ''],
        ['XDG_CONFIG_HOME', '/dev/null'], // no saved contexts
    ]),
)

process.on('exit', endAll)

/** A child process. Stores its output and can wait for it. */
export class Program {
    constructor(file, args, { env = {}, input = null, keepInputOpen = false, outputTo = null } = {}) {
        const hasInput = input !== null || keepInputOpen
        this.words = [path.basename(file), ...args].join(' ')
        this.out = Buffer.alloc(0)
        this.err = Buffer.alloc(0)
        const output = outputTo !== null ? fs.openSync(outputTo, 'w') : 'pipe'
        this.child = spawn(file, args, {
            env: { ...process.env, ...noVariables, ...env },
            stdio: [hasInput ? 'pipe' : 'ignore', output, 'pipe'],
        })
        if (outputTo !== null) fs.closeSync(output)
        running.add(this.child)
        this.child.stdout?.on('data', (data) => (this.out = Buffer.concat([this.out, data])))
        this.child.stderr.on('data', (data) => (this.err = Buffer.concat([this.err, data])))
        this.closed = once(this.child, 'close').then(([status, signal]) => {
            running.delete(this.child)
            this.status = status
            this.signal = signal
        })
        this.child.stdin?.on('error', () => {}) // the program may end before it has read everything
        if (input !== null) this.child.stdin.write(input)
        if (hasInput && !keepInputOpen) this.child.stdin.end()
    }

    get stdout() {
        return this.out.toString()
    }

    get stderr() {
        return this.err.toString()
    }

    /** Waits until stdout or stderr matches. */
    async says(stream, pattern) {
        await within(`${this.words}: ${stream} matching ${pattern}`, this, async () => {
            while (!pattern.test(this[stream])) {
                const ended = await Promise.race([
                    once(this.child[stream], 'data').then(() => false),
                    this.closed.then(() => true),
                ])
                assert.ok(!ended || pattern.test(this[stream]), `${this.words} ended: ${this.stderr}`)
            }
        })
    }

    /** Waits until the program ends. Fails if a sanitizer has reported an error. */
    async ends() {
        await within(`the end of ${this.words}`, this, () => this.closed)
        assert.doesNotMatch(this.stderr, /Sanitizer|runtime error:/)
        return this
    }

    /** Stops reading standard output, so that the program soon blocks when it prints. */
    pauseOutput() {
        this.child.stdout.pause()
    }

    resumeOutput() {
        this.child.stdout.resume()
    }

    signalled(name) {
        this.child.kill(name)
        return this.ends()
    }
}

async function within(what, program, wait) {
    let timer
    const late = new Promise((_, reject) => {
        timer = setTimeout(() => {
            program.child.kill('SIGKILL')
            reject(new Error(`waited in vain for ${what}\n${program.stdout}\n${program.stderr}`))
        }, TIMEOUT_MS)
    })
    try {
        return await Promise.race([wait(), late])
    } finally {
        clearTimeout(timer)
    }
}

/** Kills programs that failed tests have left running, which would keep this process from ending. */
export function endAll() {
    running.forEach((child) => child.kill('SIGKILL'))
}

/** True if a server on <port> sends its INFO or, with <event> 'connect', accepts connections. */
function answers(port, event = 'data') {
    return new Promise((resolve) => {
        const socket = net.connect(port, '127.0.0.1')
        const end = (isThere) => {
            socket.destroy()
            resolve(isThere)
        }
        socket.once(event, () => end(true))
        socket.once('error', () => end(false))
        socket.once('close', () => end(false))
    })
}

/** Waits until <program> serves <port>; see answers(). */
export async function serves(program, port, event) {
    await within(`${program.words} on port ${port}`, program, async () => {
        while (!(await answers(port, event))) {
            assert.equal(program.status, undefined, `${program.words} ended: ${program.stderr}`)
            await pause(10) // between two attempts
        }
    })
}

export class Broker {
    /** <args> are additional arguments for the broker. */
    static async start(port, args = [], program = broker) {
        const b = new Broker()
        b.port = port ?? (await freePort())
        b.url = `nats://127.0.0.1:${b.port}`
        b.program = new Program(program, ['-a', '127.0.0.1', '-p', String(b.port), ...args])
        await serves(b.program, b.port)
        return b
    }

    /** Stops the broker. */
    async stop() {
        this.program.child.kill('SIGTERM')
        await within('the end of the broker', this.program, () => this.program.closed)
    }

    /** Starts a command that connects to this broker. */
    start(args, options = {}) {
        return new Program(natter, args, { ...options, env: { NATS_URL: this.url, ...options.env } })
    }

    /** Runs a command to its end. */
    run(args, options = {}) {
        return this.start(args, options).ends()
    }

    /** Starts `sub` or `reply` and waits until the server has confirmed the subscription. */
    async listen(args, options = {}) {
        const program = this.start(args, options)
        await program.says('stderr', /^natter: listening on /m)
        return program
    }
}

/** Runs a command to its end, without a broker in its environment. */
export function run(args, options) {
    return new Program(natter, args, options).ends()
}

/** Starts a command without a broker in its environment. */
export function start(args, options) {
    return new Program(natter, args, options)
}

/** A command on a pseudo-terminal. The shell there runs <next> afterwards. */
export class TerminalProgram extends Program {
    constructor(args, { env = {}, columns = 80, rows = 24, keepInputOpen = false, next = 'exit' } = {}) {
        const quoted = [natter, ...args].map((word) => `'${word}'`).join(' ')
        // Ctrl-C also reaches the shell. Without a trap, dash ends there.
        const script = `trap : INT; stty cols ${columns} rows ${rows}; ${quoted}; ${next}`
        super('script', ['-qec', script, '/dev/null'], { env: { TERM: 'xterm', SHELL: '/bin/sh', ...env }, keepInputOpen })
    }
}

/** Runs a command on a pseudo-terminal and returns its output. <input> is typed when it asks. */
export async function runOnTerminal(args, env, columns, input = null) {
    const program = new TerminalProgram(args, { env, columns, keepInputOpen: input !== null })
    if (input !== null) {
        await program.says('stdout', /: $|\] $/)
        program.child.stdin.write(input)
    }
    await within(`the end of ${args.join(' ')} on a terminal`, program, () => program.closed)
    return program
}

/** Throws if a line on a terminal was wider than <columns>. Returns the lines without colours. */
export function linesWithin(columns, { stdout }) {
    const lines = stdout.replaceAll(/\x1b\[[\d;]*m/g, '').split('\r\n')
    for (const line of lines) assert.ok(line.length <= columns, `too wide: ${line}`)
    return lines
}

/** Returned by a fake server's script to close the connection. */
export const HANG_UP = Symbol('hang up')

/** Returned to leave a PING unanswered. */
export const SILENCE = ''

/**
 * A fake server. <script> is called with each line from the client and returns what to send back. For undefined, the
 * server answers PING and ignores everything else. <more> is added to INFO; a function is called for each client.
 */
export async function fakeServer(script, more = {}) {
    const info = { server_id: 'F', version: '2.9.0', proto: 1, headers: true, max_payload: 1048576 }
    const sockets = new Set()
    const server = net.createServer((socket) => {
        let rest = ''
        sockets.add(socket)
        socket.on('error', () => {})
        socket.on('close', () => sockets.delete(socket))
        socket.write(`INFO ${JSON.stringify({ ...info, ...(typeof more === 'function' ? more() : more) })} \r\n`)
        socket.on('data', (data) => {
            const lines = (rest + data).split('\r\n')
            rest = lines.pop()
            for (const line of lines) {
                const said = script(line) ?? (line === 'PING' ? 'PONG\r\n' : SILENCE)
                if (said === HANG_UP) return socket.destroy()
                socket.write(said)
            }
        })
    })
    server.listen(0, '127.0.0.1')
    await once(server, 'listening')
    return {
        url: `nats://127.0.0.1:${server.address().port}`,
        close() {
            sockets.forEach((socket) => socket.destroy())
            server.close()
        },
    }
}
