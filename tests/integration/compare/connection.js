"use strict";
// connection: a socket to a server, as a client or as one end of a tap.

const { natsClient } = require("../../support/harness");

class Connection {
    // Calls onOperation(operation) for everything but the answers to ping(), and onClose() once.
    constructor(socket, onOperation, onClose) {
        socket.once("close", onClose); // before the waiting pings end
        this.onOperation = onOperation;
        this.socket = natsClient(socket.setNoDelay(true), { onOperation, answersPings: false, keepsText: false });
        this.closed = new Promise((resolve) => socket.once("close", () => resolve()));
    }

    get isClosed() {
        return this.socket.isClosed;
    }

    // All text of one turn of the event loop leaves in one system call.
    #cork() {
        if (!this.socket.writableCorked) {
            this.socket.cork();
            process.nextTick(() => this.socket.uncork());
        }
        return this.socket;
    }

    send(text) {
        this.#cork().post(text);
    }

    // Passes on an operation of another server. The answer to its PING goes to onOperation().
    forward({ line, text }) {
        if (line !== "PING") this.send(text);
        else this.#cork().flush("", (pong) => pong && this.onOperation(pong));
    }

    // Resolves when the server has answered a PING, or has closed the connection.
    ping() {
        return this.#cork().say();
    }

    // Resolves when the server has closed its side, too.
    close() {
        this.socket.end();
        return this.closed;
    }
}

module.exports = { Connection };
