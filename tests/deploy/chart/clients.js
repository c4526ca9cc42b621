"use strict";
// clients: many clients that request, reply and subscribe, whatever happens to their nodes.
//
//     node clients.js URL FIRST OFFICIAL RAW        ids begin with FIRST
//
// OFFICIAL clients use the official library for Node.js, with its default options. RAW ones speak the protocol
// themselves. Each client
//
//   - answers on the subject "all" with its id,
//   - is a member of the queue group that answers requests on "work",
//   - sends a request to "work" every second. If the request fails, it tries again until it succeeds.
//
// Prints "ready" when all have connected. After SIGUSR2 prints a line of JSON, see `totals`; after SIGTERM too, and
// ends.
//
// A client that loses its node loses its requests, too, and tries again at another node. `failed_twice` counts requests
// that failed for no such reason, twice in a row.

const net = require("node:net");
const { connect, StringCodec } = require("nats");
const { connectLine, natsClient, pause } = require("../../support/harness");

const REQUEST_TIMEOUT_MS = 2000;
const PAUSE_MS = 1000; // between two requests of a client
const GIVE_UP_MS = 30_000;
const NO_RESPONDERS = "503";

const totals = { requests: 0, retried: 0, failed: 0, failed_twice: 0, no_responders: 0, slowest_ms: 0, reconnects: 0 };
let isEnding = false;

// <request> resolves when the reply has arrived. <connection> returns what stands for the client's present connection;
// null: none.
async function sendRequests(request, connection) {
    await pause(Math.random() * PAUSE_MS);
    while (!isEnding) {
        const begun = Date.now();
        let failures = 0; // in a row, on connections that stayed
        for (let attempt = 1; !isEnding; attempt++) {
            const used = connection();
            try {
                await request();
                totals.requests++;
                totals.retried += attempt > 1;
                totals.slowest_ms = Math.max(totals.slowest_ms, Date.now() - begun);
                break;
            } catch (error) {
                totals.no_responders += error.code === NO_RESPONDERS;
                failures = used !== null && used === connection() ? failures + 1 : 0;
                totals.failed_twice += failures === 2;
                if (Date.now() - begun > GIVE_UP_MS) {
                    console.error(`no reply after ${attempt} attempts: ${error.message}`);
                    totals.failed++;
                    break;
                }
                await pause(100);
            }
        }
        await pause(PAUSE_MS);
    }
}

// --- the official library

async function startOfficial(id, url) {
    const text = StringCodec();
    const client = await connect({ servers: url, name: `js-${id}`, maxReconnectAttempts: -1 });
    client.subscribe("all", { callback: (error, message) => message.respond(text.encode(String(id))) });
    client.subscribe("work", { queue: "workers", callback: (error, message) => message.respond(message.data) });
    await client.flush();
    let connection = {};
    (async () => {
        for await (const { type } of client.status()) {
            totals.reconnects += type === "reconnect";
            if (type === "disconnect") connection = null;
            if (type === "reconnect") connection = {};
        }
    })();
    sendRequests(
        async () => {
            const question = String(Math.random());
            const reply = await client.request("work", text.encode(question), { timeout: REQUEST_TIMEOUT_MS });
            if (text.decode(reply.data) !== question) throw new Error(`wrong reply: ${text.decode(reply.data)}`);
        },
        () => connection,
    );
}

// --- raw clients

class RawClient {
    constructor(id, url) {
        Object.assign(this, { id, service: new URL(url), isConnected: false, asked: 0, waiting: new Map(), urls: [] });
        this.hello = new Promise((resolve) => {
            this.onConnected = resolve;
        });
    }

    // After a disconnect, the client returns to the Service. If that fails, it tries an address that a node announced.
    open(url) {
        const [, host, port] = /^\[?(.*?)\]?:(\d+)$/.exec(url ?? this.service.host);
        const onOperation = (operation) => this.read(operation);
        const socket = natsClient(net.connect({ host, port, noDelay: true }), { onOperation, keepsText: false });
        this.socket = socket;
        this.hasGreeted = false;
        socket.setTimeout(20_000, () => socket.destroy());
        socket.on("close", () => {
            const wasConnected = this.isConnected;
            this.isConnected = false;
            for (const end of this.waiting.values()) end(new Error("disconnected"));
            if (isEnding) return;
            if (!wasConnected && url === undefined && this.urls.length > 0) {
                this.open(this.urls[Math.floor(Math.random() * this.urls.length)]);
            } else {
                totals.reconnects += wasConnected;
                setTimeout(() => this.open(), 50 + Math.random() * 200);
            }
        });
    }

    // A node sends INFO first, and again when other nodes come and go.
    hear(info) {
        this.urls = info.connect_urls ?? [];
        if (this.hasGreeted) return;
        this.hasGreeted = true;
        const members = { protocol: 1, lang: "raw", name: `raw-${this.id}`, headers: true, no_responders: true };
        const subscriptions = `SUB all 1\r\nSUB work workers 2\r\nSUB _IN.${this.id}.* 3\r\n`;
        this.socket.flush(connectLine(members) + subscriptions, (pong) => {
            if (pong === undefined) return;
            this.isConnected = true;
            this.onConnected();
        });
    }

    read(operation) {
        if (operation.verb === "INFO") this.hear(JSON.parse(operation.line.slice("INFO ".length)));
        else if (operation.verb.endsWith("MSG")) this.receive(operation.message);
    }

    receive({ subject, sid, reply, header, payload }) {
        if (sid === "1") this.socket.write(`PUB ${reply} ${String(this.id).length}\r\n${this.id}\r\n`);
        if (sid === "2") this.socket.write(`PUB ${reply} ${payload.length}\r\n${payload}\r\n`);
        if (sid === "3")
            this.waiting.get(subject)?.(
                header !== "" ? Object.assign(new Error("no responders"), { code: NO_RESPONDERS }) : null,
            );
    }

    async request() {
        const inbox = `_IN.${this.id}.${++this.asked}`;
        const question = String(this.asked);
        if (!this.isConnected) throw new Error("not connected");
        try {
            await new Promise((resolve, reject) => {
                const timer = setTimeout(() => reject(new Error("timeout")), REQUEST_TIMEOUT_MS);
                this.waiting.set(inbox, (error) => {
                    clearTimeout(timer);
                    if (error === null) resolve();
                    else reject(error);
                });
                this.socket.write(`PUB work ${inbox} ${question.length}\r\n${question}\r\n`);
            });
        } finally {
            this.waiting.delete(inbox);
        }
    }
}

async function startRaw(id, url) {
    const client = new RawClient(id, url);
    client.open();
    await client.hello;
    sendRequests(
        () => client.request(),
        () => (client.isConnected ? client.socket : null),
    );
}

// --- main

async function main([url, first, official, raw]) {
    for (let i = 0; i < Number(official) + Number(raw); i++) {
        const start = i < Number(official) ? startOfficial : startRaw;
        await start(Number(first) + i, url);
    }
    console.log("ready");
}

process.on("SIGUSR2", () => console.log(JSON.stringify(totals)));
process.on("SIGTERM", () => {
    isEnding = true;
    console.log(JSON.stringify(totals));
    process.exit();
});
main(process.argv.slice(2));
