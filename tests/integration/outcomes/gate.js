"use strict";
// gate: a proxy in front of a node's port for routes or leaf nodes. It delays and cuts links, and keeps its address
// when the node restarts.

const { once } = require("node:events");
const net = require("node:net");
const { dial } = require("../../support/harness");

class Gate {
    target; // the node's port, unless the node is down
    #links = new Set(); // { dialler, close }
    #blocked = new Set(); // names of nodes

    // <dialler> is the node that connects to this gate. Without it, the gate finds the name in each connection's INFO.
    async open(delayMs, dialler) {
        this.server = net.createServer({ noDelay: true }, (socket) => this.#accept(socket, delayMs, dialler));
        await once(this.server.listen(0, "127.0.0.1"), "listening");
        this.address = `127.0.0.1:${this.server.address().port}`;
        return this;
    }

    #accept(near, delayMs, dialler) {
        if (this.target === undefined || this.#blocked.has(dialler)) return near.destroy();
        const far = dial(this.target);
        const link = { dialler, close: () => [near, far].forEach((socket) => socket.destroy()) };
        this.#links.add(link);
        near.on("close", () => this.#links.delete(link));
        near.on("data", (data) => {
            link.dialler ??= /"server_name":"(\w+)"/.exec(data.latin1Slice())?.[1];
            if (this.#blocked.has(link.dialler)) link.close();
        });
        const later = (action) => (delayMs === 0 ? action() : setTimeout(action, delayMs));
        for (const [from, to] of [
            [near, far],
            [far, near],
        ]) {
            from.on("data", (data) => later(() => to.writable && to.write(data)));
            from.on("error", () => {}).on("close", () => later(() => to.destroySoon()));
        }
    }

    // Closes the links of the node <dialler>, with the data in transit, and refuses new ones until heal().
    cut(dialler) {
        this.#blocked.add(dialler);
        for (const link of this.#links) if (link.dialler === dialler) link.close();
    }

    heal() {
        this.#blocked.clear();
    }

    close() {
        this.server.close();
        for (const link of this.#links) link.close();
    }
}

module.exports = { Gate };
