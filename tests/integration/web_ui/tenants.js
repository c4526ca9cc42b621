"use strict";
// tenants: two nodes with three accounts and little traffic. The users shop, store and web have the password "sesame".

const net = require("node:net");
const fs = require("node:fs");
const { createHmac } = require("node:crypto");
const { connect } = require("nats");
const { connectLine, until } = require("../../support/harness");

const TICK_MS = 100;
const CONFIG = `max_pending: 2MB, slow_subscribers: [ { subject: "rates.>", keep: latest, every: 1s } ], accounts { ${["shop", "store", "web"].map((user) => `${user.toUpperCase()} { users: [ { user: ${user}, password: sesame } ] }`).join(", ")} }`;

const SECRET = "a secret of more than thirty-two bytes";

function tokenOf(sub) {
    const text = [{ alg: "HS256" }, { sub, exp: Math.round(Date.now() / 1000) + 3600 }]
        .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
        .join(".");
    return `${text}.${createHmac("sha256", SECRET).update(text).digest("base64url")}`;
}

async function serveStock(client) {
    const stock = (await client.services.add({ name: "stock", version: "1.4.0" })).addGroup("stock");
    stock.addEndpoint("level", (error, message) => {
        message.respond("7 left", { headers: message.headers });
    });
    stock.addEndpoint("reserve", () => {
        throw new Error("out of stock");
    });
    await client.request("stock.reserve", "", { timeout: 60_000 });
}

async function startTenants(cluster) {
    const daemon = await cluster.daemon();
    fs.writeFileSync(`${daemon.folder}/secret`, SECRET);
    const config = `${CONFIG}, authorization { tokens: [ { secret_file: "${daemon.folder}/secret", account: WEB, permissions { subscribe: "news.>" } } ] }`;
    const [a, b] = await Promise.all(
        ["a", "b"].map((name) => cluster.node({ name, config, hasWebsocket: true, websocket: "http: true" })),
    );
    await until(async () => (await daemon.readyNodes()).length === 2, "both nodes are ready");
    const clients = await Promise.all(
        [
            [a, "shop", "checkout"],
            [a, "shop", "invoices-1"],
            [b, "shop", "audit"],
            [a, "store", "stock-1"],
            [b, "web", "flood"],
        ].map(([node, user, name]) => connect({ servers: node.url, user, pass: "sesame", name })),
    );
    const [checkout, invoices, audit, stock, flood] = clients;
    invoices.subscribe("orders.*.paid", { queue: "invoices", callback: () => {} });
    for (const subject of ["orders.eu.>", "refunds.>", "alerts"]) audit.subscribe(subject, { callback: () => {} });
    await serveStock(stock);
    const timer = setInterval(() => {
        checkout.publish("orders.eu.paid", '{"total":12}');
        for (let i = 0; i < 20; i++) flood.publish("clicks.home", "x");
    }, TICK_MS);
    return {
        daemon,
        connect: (user, name) => connect({ servers: a.url, user, pass: "sesame", name }),
        // Opens a stream of an end user with a token.
        read: (person, subject) =>
            fetch(`http://127.0.0.1:${a.websocketPort}/subscribe?subject=${subject}`, {
                headers: { authorization: `Bearer ${tokenOf(person)}` },
            }),
        // Sends three messages to "audit", whose rule lets only one pass at once.
        async hurryAudit() {
            audit.subscribe("rates.>", { callback: () => {} });
            for (let i = 0; i < 3; i++) audit.publish("rates.eur", "1");
            await audit.flush();
        },
        // Connects a client that does not read, and sends it messages until its node closes it.
        async cutOff(name) {
            const socket = net
                .connect(a.port, "127.0.0.1")
                .on("error", () => {})
                .pause();
            socket.write(`${connectLine({ user: "shop", pass: "sesame", name })}SUB large 1\r\n`);
            await until(async () => {
                for (let i = 0; i < 8; i++) checkout.publish("large", new Uint8Array(500_000));
                await checkout.flush();
                return (await daemon.json(`/clients?state=closed&search=${name}`)).total === 1;
            }, `${name} is closed`);
            socket.destroy();
        },
        async end() {
            clearInterval(timer);
            await Promise.all(clients.map((client) => client.close().catch(() => {})));
        },
    };
}

module.exports = { startTenants };
