'use strict';
// support: waiting, free ports and raw connections, for all tests in JavaScript.

const assert = require('node:assert/strict');
const net = require('node:net');

const TIMEOUT_MS = 45_000;
const POLL_INTERVAL_MS = 10;

const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

// Calls <isTrue> until it returns a true value, and returns that value.
async function until(isTrue, what = String(isTrue), timeout = TIMEOUT_MS) {
    let last;
    for (const end = Date.now() + timeout; Date.now() < end; await pause(POLL_INTERVAL_MS)) {
        try {
            const result = await isTrue();
            if (result) return result;
            last = undefined;
        } catch (error) {
            last = error;
        }
    }
    throw new Error(`still not true after ${timeout} ms: ${what}`, { cause: last });
}

// Use this for every upper limit on a duration. It checks only if tests/timed runs the test, alone on an idle machine.
function assertInTime(tookMs, maxMs) {
    if (process.env.NATTER_TIMED) assert.ok(tookMs <= maxMs, `it took ${tookMs} ms; the limit is ${maxMs} ms`);
}

// Returns a free port below the range that the kernel uses for outgoing connections.
let portsTried = 0;
async function freePort() {
    for (;;) {
        const port = 10_000 + (process.pid * 61 + portsTried++) % 20_000;
        const isFree = await new Promise((resolve) => {
            const server = net.createServer();
            server.once('error', () => resolve(false));
            server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
        });
        if (isFree) return port;
    }
}

// Returns a server that passes its connections on to <port>, with a delay of 1 ms each way.
async function delayingProxy(port) {
    const proxy = net.createServer({ noDelay: true }, (near) => {
        const far = net.connect({ port, host: '127.0.0.1', noDelay: true });
        for (const [from, to] of [[near, far], [far, near]]) {
            from.on('data', (data) => setTimeout(() => to.write(data), 1));
            from.on('error', () => {}).on('close', () => to.destroy());
        }
    });
    await new Promise((resolve) => proxy.listen(0, '127.0.0.1', resolve));
    return proxy.unref();
}

// Calls <begin> with a WebSocket after the INFO. Returns all messages received and the code and reason of the close
// frame.
function webSocketConversation(socket, begin) {
    return new Promise((resolve, reject) => {
        const messages = [];
        const timer = setTimeout(() => { socket.terminate(); reject(new Error(`still open after ${messages}`)); }, TIMEOUT_MS);
        socket.once('error', (error) => { clearTimeout(timer); reject(error); });
        socket.on('message', (data, isBinary) => {
            messages.push(isBinary ? String(data) : `text: ${data}`);
            if (messages.length === 1) begin(socket);
        });
        socket.once('close', (code, reason) => { clearTimeout(timer); resolve({ messages, code, reason: String(reason) }); });
    });
}

// Sends <text> over plain TCP and returns everything received until the connection closes.
function tcpResponse(port, text) {
    return new Promise((resolve, reject) => {
        const socket = net.connect(port, '127.0.0.1', () => socket.write(text));
        let received = '';
        socket.setTimeout(TIMEOUT_MS, () => { socket.destroy(); reject(new Error(`still open after "${received}"`)); });
        socket.once('error', reject);
        socket.on('data', (data) => { received += data; });
        socket.once('close', () => resolve(received));
    });
}

module.exports = { TIMEOUT_MS, assertInTime, delayingProxy, freePort, pause, tcpResponse, until, webSocketConversation };
