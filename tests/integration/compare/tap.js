"use strict";
// tap: sits in a route or a leaf connection. It passes on all operations unchanged, and sends PINGs of its own to both
// servers. So the experiment knows when a connection is idle, whatever its permissions are, and when it is closed.

const net = require("node:net");
const { once } = require("node:events");
const { Connection } = require("./connection");
const { SMALL_PAYLOAD } = require("./setup");

// nats-server gives a handshake only a second or two, so a busy machine can break one.
const HANDSHAKES_MAX = 5;

// Tells whether only the token in its header makes a message larger than the small limit of payload.
function isLargeByToken(line, text) {
    const size = Number(line.split(" ").at(-1));
    return size > SMALL_PAYLOAD && size - (/"jwt":"[^"]*",?/.exec(text)?.[0].length ?? 0) <= SMALL_PAYLOAD;
}

class Tap {
    // <link> is from linksOf(). <onTraffic> gets a description of each operation except PING and PONG.
    constructor(link, onTraffic) {
        Object.assign(this, { link, onTraffic, ends: [], targetPort: 0 });
        this.listener = net.createServer((socket) => this.accept(socket));
        this.expectHandshake();
    }

    async listen() {
        await once(this.listener.listen(0, "127.0.0.1"), "listening");
        this.port = this.listener.address().port;
    }

    // <handshake> resolves when the state is 'open', or 'closed' for good.
    expectHandshake() {
        this.state = "waiting";
        this.attempts = 0;
        this.handshake = new Promise((resolve) => {
            this.endHandshake = resolve;
        });
    }

    accept(socket) {
        if (this.state !== "waiting") return socket.destroy();
        for (const end of this.ends) end.socket.destroy();

        // The servers may get PINGs after these lines of the dialling and of the listening server.
        this.awaited = this.link.remote ? [["CONNECT"], ["INFO", "INFO"]] : [["CONNECT", "INFO"], ["INFO"]];
        const connect = (end, i) =>
            new Connection(
                end,
                (received) => this.ends === ends && this.pass(i, received),
                () => this.ends === ends && this.onClose(i),
            );
        const ends = [socket, net.connect(this.targetPort, "127.0.0.1")].map(connect);
        this.ends = ends;
    }

    // Passes on an operation of the dialling server (0), or of the listening one (1).
    pass(from, received) {
        const { line, text, verb: operation } = received;
        const names = [this.link.from, this.link.to];
        this.ends[1 - from].forward(received);
        if (operation !== "PING" && operation !== "PONG")
            this.onTraffic(`${names[from]} > ${names[1 - from]}: ${line}`);
        if (operation === "HMSG" && isLargeByToken(line, text)) this.hasPassedLargeToken = true;
        if (operation === "-ERR" && !/Stale|Timeout/.test(line)) this.attempts = HANDSHAKES_MAX;
        if (operation !== this.awaited[from][0]) return;
        this.awaited[from].shift();
        if (this.awaited.flat().length === 0) this.confirm(this.ends);
    }

    // The handshake is over when both servers have answered a PING.
    async confirm(ends) {
        await Promise.all(ends.map((end) => end.ping()));
        if (this.state === "waiting" && ends.every((end) => !end.isClosed)) this.enter("open");
    }

    onClose(side) {
        const other = this.ends[1 - side];
        if (other.isClosed) return;
        other.close();
        if (this.state === "open" || (this.state === "waiting" && ++this.attempts >= HANDSHAKES_MAX))
            this.enter("closed");
    }

    enter(state) {
        this.state = state;
        this.endHandshake();
    }

    ping() {
        return this.state === "open" && Promise.all(this.ends.map((end) => end.ping()));
    }

    // Closes the connection, and refuses new ones until expectHandshake().
    cut() {
        this.state = "cut";
        return Promise.all(this.ends.map((end) => end.close()));
    }

    stop() {
        this.enter("cut");
        this.listener.close();
        for (const end of this.ends) end.socket.destroy();
    }
}

module.exports = { Tap };
