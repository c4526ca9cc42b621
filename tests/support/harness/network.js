"use strict";
// network: free ports and raw connections, all on loopback.

const net = require("node:net");
const { TIMEOUT_MS, until } = require("./wait.js");

// Returns a free port below the range that the kernel uses for outgoing connections. It is above 10080, the last
// of the "bad ports" that fetch() and browsers refuse.
let portsTried = 0;
async function freePort() {
    for (;;) {
        const port = 11_000 + ((process.pid * 61 + portsTried++) % 20_000);
        const isFree = await new Promise((resolve) => {
            const server = net.createServer();
            server.once("error", () => resolve(false));
            server.listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
        });
        if (isFree) return port;
    }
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

// Whether <port> accepts connections.
function accepts(port) {
    return new Promise((resolve) => {
        const socket = net.connect(port, "127.0.0.1");
        const end = (result) => {
            socket.destroy();
            resolve(result);
        };
        socket.setTimeout(1000, () => end(false));
        socket.once("error", () => end(false));
        socket.once("connect", () => end(true));
    });
}

// Whether a server on <port> sends an INFO to a new connection.
function sendsInfo(port) {
    return new Promise((resolve) => {
        const socket = net.connect(port, "127.0.0.1");
        const end = (result) => {
            socket.destroy();
            resolve(result);
        };
        socket.setTimeout(1000, () => end(false));
        socket.once("error", () => end(false));
        socket.once("close", () => end(false));
        socket.once("data", (data) => end(data.toString().startsWith("INFO ")));
    });
}

// Returns the INFO that the server on <port> sends to a new connection.
function readInfo(port) {
    return new Promise((resolve, reject) => {
        const socket = net.connect(port, "127.0.0.1");
        let text = "";
        socket.setTimeout(TIMEOUT_MS, () => {
            socket.destroy();
            reject(new Error("no INFO arrived"));
        });
        socket.once("error", reject);
        socket.once("close", () => reject(new Error(`closed after "${text}"`)));
        socket.on("data", (data) => {
            text += data;
            if (!text.includes("\r\n")) return;
            socket.removeAllListeners("close");
            socket.destroy();
            resolve(JSON.parse(text.slice("INFO ".length, text.indexOf("\r\n"))));
        });
    });
}

function withWaits(socket) {
    socket.hears = (pattern) => until(() => pattern.test(socket.text), `${pattern} arrives`);
    socket.closes = () => until(() => socket.isClosed, "the connection closes");
    return socket;
}

// Collects the input of a socket, or of a WebSocket of the package ws, in its <text>.
// hears() waits for a pattern in it.
function listen(socket, event = "data") {
    socket.text = "";
    socket.on(event, (data) => {
        socket.text += data.toString("latin1");
    });
    socket.on("error", () => {});
    socket.on("close", () => {
        socket.isClosed = true;
    });
    return withWaits(socket);
}

// Like listen(), with the WebSocket of Node.js. It sends <greeting> when it is open.
function listenToWebSocket(url, { protocols, greeting } = {}) {
    const socket = Object.assign(new WebSocket(url, protocols), { binaryType: "arraybuffer", text: "" });
    socket.onopen = () => greeting && socket.send(greeting);
    socket.onmessage = ({ data }) => (socket.text += Buffer.from(data).toString("latin1"));
    socket.onclose = () => (socket.isClosed = true);
    return withWaits(socket);
}

const dial = (port, localAddress) => net.connect({ port, host: "127.0.0.1", localAddress, noDelay: true });

// Returns a server that passes its connections on to <port>, with a delay of <delayMs> each way.
async function delayingProxy(port, delayMs = 1) {
    const proxy = net.createServer({ noDelay: true }, (near) => {
        const far = net.connect({ port, host: "127.0.0.1", noDelay: true });
        for (const [from, to] of [
            [near, far],
            [far, near],
        ]) {
            from.on("data", (data) => setTimeout(() => to.write(data), delayMs));
            from.on("error", () => {}).on("close", () => to.destroy());
        }
    });
    await new Promise((resolve) => proxy.listen(0, "127.0.0.1", resolve));
    return proxy.unref();
}

// Calls <begin> with a WebSocket after the INFO. Returns all messages received and the code and reason of the close
// frame.
function webSocketConversation(socket, begin) {
    return new Promise((resolve, reject) => {
        const messages = [];
        const timer = setTimeout(() => {
            socket.terminate();
            reject(new Error(`still open after ${messages}`));
        }, TIMEOUT_MS);
        socket.once("error", (error) => {
            clearTimeout(timer);
            reject(error);
        });
        socket.on("message", (data, isBinary) => {
            messages.push(isBinary ? String(data) : `text: ${data}`);
            if (messages.length === 1) begin(socket);
        });
        socket.once("close", (code, reason) => {
            clearTimeout(timer);
            resolve({ messages, code, reason: String(reason) });
        });
    });
}

// Sends <text> over plain TCP and returns everything received until the connection closes.
function tcpResponse(port, text) {
    return new Promise((resolve, reject) => {
        const socket = net.connect(port, "127.0.0.1", () => socket.write(text));
        let received = "";
        socket.setTimeout(TIMEOUT_MS, () => {
            socket.destroy();
            reject(new Error(`still open after "${received}"`));
        });
        socket.once("error", reject);
        socket.on("data", (data) => {
            received += data;
        });
        socket.once("close", () => resolve(received));
    });
}

// Closes a socket with a reset, unless it is closing already: Node.js would fail with EINVAL, and spin at its exit.
const resetSocket = (socket) => (socket.writableEnded ? socket.destroy() : socket.resetAndDestroy());

module.exports = {
    resetSocket,
    accepts,
    delayingProxy,
    dial,
    freePort,
    listen,
    listenToWebSocket,
    onFreePorts,
    readInfo,
    sendsInfo,
    tcpResponse,
    webSocketConversation,
};
