"use strict";
// subscriber LIBRARY PORT: receives over WebSocket with natter.js or nats.js. Prints a line for every 1000 messages.

const { dependency } = require("./clients.js");

const [library, port] = process.argv.slice(2);
let count = 0;
const take = (text) => text.length > 0 && ++count % 1000 === 0 && console.log("received");

(async () => {
    if (library === "natter.js") {
        // The node's own copy, so that the binaries decide which version is measured.
        const url = `http://127.0.0.1:${port}`;
        const source = await (await fetch(`${url}/natter.js`)).text();
        const { connect } = await import(`data:text/javascript,${encodeURIComponent(source)}`);
        connect({ url }).subscribe("bench.*", ({ data }) => take(data));
    } else {
        const client = await dependency("@nats-io/transport-node").wsconnect({ servers: `ws://127.0.0.1:${port}` });
        client.subscribe("bench.*", { callback: (_, message) => take(message.string()) });
    }
})();
