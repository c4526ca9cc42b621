'use strict';
// tap: sits in a route or a leaf connection. It passes on all operations unchanged, and sends PINGs of its own to both
// servers. So the experiment knows when a connection is idle, whatever its permissions are, and when it is closed.

const net = require('node:net');
const { once } = require('node:events');
const { Connection } = require('./connection');

// nats-server gives a handshake only a second or two, so a busy machine can break one.
const HANDSHAKES_MAX = 5;

class Tap {
    // <link> is from linksOf(). <onTraffic> gets a description of each operation except PING and PONG.
    constructor(link, onTraffic) {
        Object.assign(this, { link, onTraffic, ends: [], targetPort: 0 });
        this.listener = net.createServer((socket) => this.accept(socket));
        this.expectHandshake();
    }

    async listen() {
        await once(this.listener.listen(0, '127.0.0.1'), 'listening');
        this.port = this.listener.address().port;
    }

    // <handshake> resolves when the state is 'open', or 'closed' for good.
    expectHandshake() {
        this.state = 'waiting';
        this.attempts = 0;
        this.handshake = new Promise((resolve) => {
            this.endHandshake = resolve;
        });
    }

    accept(socket) {
        if (this.state !== 'waiting') return socket.destroy();
        for (const end of this.ends) end.socket.destroy();

        // The handshake is over after these lines of the dialling and of the listening server.
        const awaited = this.link.remote ? [['CONNECT'], ['INFO', 'INFO']] : [['CONNECT', 'INFO'], ['INFO']];
        const names = [this.link.from, this.link.to];
        const ends = [socket, net.connect(this.targetPort, '127.0.0.1')].map(
            (end, i) =>
                new Connection(
                    end,
                    (line, _, text) => {
                        ends[1 - i].forward(line, text);
                        if (line !== 'PING' && line !== 'PONG')
                            this.onTraffic(`${names[i]} > ${names[1 - i]}: ${line}`);
                        if (
                            line.split(' ', 1)[0] === awaited[i][0] &&
                            awaited[i].shift() &&
                            awaited.flat().length === 0
                        )
                            this.enter('open');
                    },
                    () => {
                        ends[1 - i].close();
                        if (this.ends !== ends || this.state === 'cut' || ends[1 - i].isClosed) return;
                        if (this.state === 'open' || ++this.attempts === HANDSHAKES_MAX) this.enter('closed');
                    },
                ),
        );
        this.ends = ends;
    }

    enter(state) {
        this.state = state;
        this.endHandshake();
    }

    ping() {
        return this.state === 'open' && Promise.all(this.ends.map((end) => end.ping()));
    }

    // Closes the connection, and refuses new ones until expectHandshake().
    cut() {
        this.state = 'cut';
        return Promise.all(this.ends.map((end) => end.close()));
    }

    stop() {
        this.enter('cut');
        this.listener.close();
        for (const end of this.ends) end.socket.destroy();
    }
}

module.exports = { Tap };
