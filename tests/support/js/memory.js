"use strict";
// memory: raw clients that fill a node, and the configuration of docs/guides/browsers.md.

const fs = require("node:fs");
const path = require("node:path");
const { connectLine, file, natsClient } = require("../harness");
const { tokenOf } = require("./tokens.js");

const guide = fs.readFileSync(path.join(__dirname, "../../../docs/guides/browsers.md"), "utf8");

// The users and rules of the guide, with time for logins on a busy machine.
const GUIDE = guide
    .match(/```conf\n.*\n([^`]*)/)[1]
    .replace("token.secret", `"${file("token.secret")}"`)
    .replace("authorization {", "$& timeout: 45");

const BACKEND = { user: "backend", pass: "example" };
const tokenOfPerson = (name) => tokenOf(name, { aud: undefined, rooms: ["7"] });
const person = (name) => ({ auth_token: tokenOfPerson(name) });

const times = (count, make) => Array.from({ length: count }, (_, i) => make(i));
const pub = (subject, size) => `PUB ${subject} ${size}\r\n${"x".repeat(size)}\r\n`;

// Sends <text> and a PING. Returns false if the node closes the connection instead of answering.
const say = (client, text) => client.say(text);

// Returns a natsClient() that keeps only its <tail>. <isIn> says whether the node has accepted it.
async function join(node, login = BACKEND, text = "") {
    const client = natsClient(node.port, { keepsText: false }).unref();
    client.isIn = await client.say(connectLine(login) + text);
    return client;
}

// Calls <connect> with 0, 1, 2 and so on, until the node refuses a client or <max> are in. Returns the accepted ones.
async function fill(connect, max = 15_000) {
    const sockets = [];
    for (let tried = 0; tried === sockets.length && tried < max; tried += 20)
        sockets.push(...(await Promise.all(times(20, (i) => connect(tried + i)))).filter(({ isIn }) => isIn));
    return sockets;
}

// Publishes <count> messages of <size> bytes to the subjects of <users> end users.
async function notify(socket, count, size, users) {
    const chunk = Math.ceil(200_000 / size);
    for (let sent = 0; sent < count; sent += chunk)
        await say(socket, times(chunk, (i) => pub(`user.u${(sent + i) % users}.news`, size)).join(""));
}

// Returns what /varz says about memory and the store.
const condition = async (node) => (await node.page("varz")).natter;

module.exports = { BACKEND, GUIDE, condition, fill, join, notify, person, pub, say, times, tokenOfPerson };
