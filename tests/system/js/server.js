'use strict';
// server: the node under test, as a child process. NATTER_NODE, NATTER_NODE_ARGS and NATTER_SHARDS choose it, as in the
// C tests (../node.h).

const { execFileSync, spawn } = require('node:child_process');
const net = require('node:net');
const path = require('node:path');
const { freePort, pause } = require('../support.js');

const program = process.env.NATTER_NODE || process.env.NATTER_NODE_DEFAULT;
const isNatsServer = (file) => path.basename(file ?? '').startsWith('nats-server');
const isReference = isNatsServer(program);
const START_DEADLINE_MS = 45_000;
const STOP_DEADLINE_MS = 45_000;

// Whether a server on <port> sends an INFO to a new connection.
function sendsInfo(port) {
    return new Promise((resolve) => {
        const socket = net.connect(port, '127.0.0.1');
        const end = (result) => { socket.destroy(); resolve(result); };
        socket.setTimeout(1000, () => end(false));
        socket.once('error', () => end(false));
        socket.once('close', () => end(false));
        socket.once('data', (data) => end(data.toString().startsWith('INFO ')));
    });
}

// Calls <start> again if another process took the port in the meantime.
async function onFreePorts(start) {
    for (let attempt = 1; ; attempt++) {
        try {
            return await start();
        } catch (error) {
            if (attempt === 5 || !/ in use/.test(error.message)) throw error;
        }
    }
}

class Server {
    // Starts a node on <port>, or on a free port, with <more> arguments, and waits until it accepts clients. <file>:
    // another program.
    static async start(port, more = [], file = program) {
        return port === undefined ? onFreePorts(async () => Server.startAt(await freePort(), more, file)) : Server.startAt(port, more, file);
    }

    static async startAt(port, more, file = program) {
        const server = new Server();
        server.port = port;
        server.file = file;
        server.isReference = isNatsServer(file);
        const args = ['-a', '127.0.0.1', '-p', String(server.port)];
        if (process.env.NATTER_SHARDS && !server.isReference) args.push('--shards', process.env.NATTER_SHARDS);
        args.push(...(process.env.NATTER_NODE_ARGS ?? '').split(' ').filter(Boolean));
        args.push(...more);
        server.log = '';
        // The kernel kills the node when the test ends, even after a crash.
        const command = ['--pdeathsig', 'KILL', file, ...args];
        server.process = spawn('setpriv', command, { stdio: ['ignore', 'pipe', 'pipe'] });
        server.process.stdout.on('data', (data) => { server.log += data; });
        server.process.stderr.on('data', (data) => { server.log += data; });
        server.ended = new Promise((resolve) => server.process.once('exit', resolve));
        for (const end = Date.now() + START_DEADLINE_MS; !await sendsInfo(server.port); await pause(5)) {
            if (Date.now() > end || server.process.exitCode !== null)
                throw new Error(`${file} did not start:\n${server.log}`);
        }
        return server;
    }

    get address() {
        return `127.0.0.1:${this.port}`;
    }

    // "reload", "ldm" and so on, as an administrator does it.
    signal(name) {
        execFileSync(this.file, ['--signal', `${name}=${this.process.pid}`]);
    }

    async kill() {
        this.process.kill('SIGKILL');
        await this.ended;
    }

    // Stops the node by SIGTERM. Throws if its exit status is wrong, or if it does not stop in time and must be killed.
    async stop() {
        this.process.kill('SIGTERM');
        const killer = setTimeout(() => this.process.kill('SIGKILL'), STOP_DEADLINE_MS);
        const status = await this.ended;
        clearTimeout(killer);
        const isFine = status === 0 || (this.isReference && status === 1); // nats-server before 2.10
        if (!isFine)
            throw new Error(`the node's exit status is ${status}:\n${this.log}`);
    }
}

module.exports = { Server, onFreePorts, isReference, program };
