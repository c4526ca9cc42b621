"use strict";
// connection: a socket to a server, as a client or as one end of a tap. It splits the input into operations.

const MESSAGE = /^[RLH]?MSG /;

class Connection {
    // Calls onOperation(line, body, text) for everything but the answers to ping(), and onClose() once.
    constructor(socket, onOperation, onClose) {
        Object.assign(this, { socket, onOperation, input: "", isClosed: false });
        this.pings = []; // for each unanswered PING a function to call, or null if the PONG goes to onOperation()
        socket.setNoDelay(true).setEncoding("latin1");
        socket.on("data", (text) => this.read(text));
        socket.on("error", () => {}); // 'close' follows
        this.closed = new Promise((resolve) =>
            socket.on("close", () => {
                this.isClosed = true;
                onClose();
                for (const answer of this.pings.splice(0)) answer?.();
                resolve();
            }),
        );
    }

    read(text) {
        this.input += text;
        for (let lineEnd; (lineEnd = this.input.indexOf("\r\n")) >= 0;) {
            const line = this.input.slice(0, lineEnd).trimEnd();
            const end = lineEnd + 2 + (MESSAGE.test(line) ? Number(line.slice(line.lastIndexOf(" "))) + 2 : 0);
            if (end > this.input.length) return;
            const operation = this.input.slice(0, end);
            this.input = this.input.slice(end);
            const answer = line === "PONG" && this.pings.shift();
            if (answer) answer();
            else this.onOperation(line, operation.slice(lineEnd + 2, -2), operation);
        }
    }

    // All text of one turn of the event loop leaves in one system call.
    send(text) {
        if (!this.socket.writable) return;
        if (!this.socket.writableCorked) {
            this.socket.cork();
            process.nextTick(() => this.socket.uncork());
        }
        this.socket.write(text, "latin1");
    }

    // Passes on an operation of another server.
    forward(line, text) {
        if (line === "PING") this.pings.push(null);
        this.send(text);
    }

    // Resolves when the server has answered a PING, or has closed the connection.
    ping() {
        if (this.isClosed) return Promise.resolve();
        this.send("PING\r\n");
        return new Promise((resolve) => this.pings.push(resolve));
    }

    // Resolves when the server has closed its side, too.
    close() {
        this.socket.end();
        return this.closed;
    }
}

module.exports = { Connection };
