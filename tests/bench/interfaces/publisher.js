"use strict";
// publisher LIBRARY PORT WINDOW: publishes each line of its input 1024 times, and awaits the confirmation after each
// WINDOW messages. LIBRARY is "nats.js", or how natter.js publishes: "websocket" or "post".

const readline = require("node:readline");
const { dependency, times } = require("./clients.js");

const [library, port, window] = process.argv.slice(2);

async function open() {
    if (library === "nats.js") {
        const client = await dependency("@nats-io/transport-node").wsconnect({ servers: `ws://127.0.0.1:${port}` });
        return (text) => times(Number(window), () => client.publish("bench.a", text)) && client.flush();
    }
    const { connect } = require("../../../lib/js/natter.js");
    const natter = connect({ url: `http://127.0.0.1:${port}`, publishOver: library === "post" ? undefined : library });
    return (text) => Promise.all(times(Number(window), () => natter.publish("bench.a", text)));
}

(async () => {
    const publish = await open();
    for await (const line of readline.createInterface(process.stdin))
        for (let i = 0; i < 1024; i += Number(window)) await publish(line);
})();
