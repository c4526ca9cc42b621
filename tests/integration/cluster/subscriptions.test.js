"use strict";
// When a client is told that it has subscribed, it receives what is then published at another node. That holds for each
// protocol, and with default options. A node also tells its operator of the subscriptions that it refuses.

const assert = require("node:assert/strict");
const { describe, it } = require("node:test");
const {
    connectLine,
    delayingProxy,
    dial,
    listen,
    natsClient,
    startMember,
    startServer,
    until,
} = require("../../support/harness");
const { start } = require("../../support/harness/cli.js");
const { encode: mqtt } = require("../../support/js/mqtt.js");

const DELAY_MS = 100; // each way between the nodes
const STALL_MS = 900; // after a second, a node stops waiting for the other one

const request = (target) => `GET ${target} HTTP/1.1\r\nHost: a\r\n\r\n`;

// Each client subscribes with <text>, and takes <signal> for the confirmation.
const RAW_CLIENTS = {
    "NATS with PING": { port: "port", text: (name) => `${connectLine()}SUB ${name} 1\r\nPING\r\n`, signal: /PONG/ },
    "verbose NATS": {
        port: "port",
        text: (name) => `${connectLine({ verbose: true })}SUB ${name} 1\r\n`,
        signal: /\+OK\r\n\+OK/,
    },
    MQTT: { port: "mqttPort", text: (name) => mqtt.connect() + mqtt.subscribe(name), signal: /\x90/ },
    Redis: { port: "redisPort", text: (name) => `SUBSCRIBE ${name}\r\n`, signal: /subscribe/ },
    SSE: { port: "websocketPort", text: (name) => request(`/subscribe?subject=${name}`), signal: /^HTTP\/1.1 200/ },
};

function send(t, port, text) {
    const socket = listen(dial(port));
    socket.write(text, "latin1");
    t.after(() => socket.destroy());
    return socket;
}

// Each resolves at the signal, with a function that returns what has arrived.
const SUBSCRIBERS = {
    ...Object.fromEntries(
        Object.entries(RAW_CLIENTS).map(([protocol, { port, text, signal }]) => [
            protocol,
            async (t, node, subject) => {
                const socket = send(t, node[port], text(subject));
                await socket.hears(signal);
                return () => socket.text;
            },
        ]),
    ),
    async "natter.js"(t, node, subject) {
        const { connect } = await import("../../../lib/js/natter.js");
        const client = connect({ url: `http://127.0.0.1:${node.websocketPort}` });
        let text = "";
        t.after(() => client.close());
        await new Promise((onlive) => {
            client.subscribe(subject, { onlive }, ({ data }) => (text += data));
        });
        return () => text;
    },
    async "natter sub"(t, node, subject) {
        const program = start(["-s", node.url, "sub", subject]);
        t.after(() => program.kill());
        await program.says("stderr", /listening on/);
        return () => program.stdout;
    },
};

async function connected(t, node) {
    const client = natsClient(node.port);
    t.after(() => client.destroy());
    await client.ask(connectLine());
    return client;
}

// Returns two nodes, which are DELAY_MS apart.
async function distantNodes(t) {
    const here = await startMember(t, "");
    const proxy = await delayingProxy(here.routePort, DELAY_MS);
    const there = await startMember(t, "", [proxy.address().port]);
    await until(async () => (await here.page("routez")).num_routes === 1);
    return [here, there];
}

describe("a confirmed subscription", () => {
    for (const [protocol, subscribe] of Object.entries(SUBSCRIBERS)) {
        it(`of ${protocol} receives the next message of another node`, async (t) => {
            const [here, there] = await distantNodes(t);
            const publisher = await connected(t, there);
            let received;
            let attempt = 0;

            await until(async () => {
                const subject = `news${attempt++}`;
                const begun = Date.now();
                received = await subscribe(t, here, subject);
                const isInTime = Date.now() - begun < STALL_MS;
                await publisher.ask(`PUB ${subject} 5\r\nfirst\r\n`);
                await until(
                    async () => (await publisher.ask(`PUB ${subject} 4\r\nlast\r\n`)) && /last/.test(received()),
                );
                return isInTime || /first/.test(received());
            });
            assert.match(received(), /first/);
        });
    }
});

describe("a refused subscription", () => {
    const ONLY_NEWS = `no_auth_user: ann
        accounts { SHOP { users: [ { user: ann, password: x, permissions { subscribe: "news" } } ] } }`;
    const refusals = async (node) =>
        (await node.page("connz?state=all")).connections.map((client) => client.refused_subscriptions);
    const CLIENTS = {
        ...RAW_CLIENTS,
        "a resumable NATS client": { port: "port", text: (name) => `${connectLine()}SUB $SYS.READ.ALL.${name} 1\r\n` },
    };

    for (const [protocol, { port, text }] of Object.entries(CLIENTS)) {
        it(`of ${protocol} is in the log, the metrics and /connz`, async (t) => {
            const node = await startMember(t, ONLY_NEWS);

            send(t, node[port], text("secret"));
            await node.logs(/client.subscription_refused .*account="SHOP" user="ann" .*subject="secret"/);
            assert.match(await node.metrics(), /^natter_log_events_total\{event="client.subscription_refused"\} 1$/m);
            await until(async () => (await refusals(node)).includes(1));
        });
    }

    it("counts whatever the reason is", async (t) => {
        const node = await startMember(t, "max_subscriptions: 1, max_sub_tokens: 2");
        const client = await connected(t, node);

        await client.ask("SUB a.b.c 1\r\nSUB a..  2\r\nSUB a 3\r\nSUB b 4\r\nSUB $SYS.READ.PROBE 5\r\n");
        assert.ok((await refusals(node)).includes(3));
    });

    it("of a leaf node is in the hub's log", async (t) => {
        const hub = await startServer({
            config: ({ leafPort }) => `max_subscriptions: 3, leafnodes { listen: "127.0.0.1:${leafPort}" }`,
            killAfter: t,
        });
        const leaf = await startServer({
            config: `leafnodes { remotes: [ { url: "nats-leaf://127.0.0.1:${hub.leafPort}" } ] }`,
            killAfter: t,
        });

        await (await connected(t, leaf)).ask("SUB a 1\r\nSUB b 2\r\nSUB c 3\r\nSUB d 4\r\n");
        await hub.logs(/leafnode.subscription_refused .*status=TOO_MANY_SUBSCRIPTIONS/);
    });
});
