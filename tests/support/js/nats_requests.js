"use strict";
// nats_requests: sends what the tools of NATS send (nats-requests.txt), and collects the answers of all servers.

const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { createInbox, headers } = require("nats");
const { until } = require("../harness");
const snappy = require("./snappy.js");

// Returns [{ command, requests: [{ subject, acceptsSnappy, body }] }].
function readCommands() {
    const commands = [];
    for (const line of fs.readFileSync(path.join(__dirname, "nats-requests.txt"), "utf8").split("\n")) {
        const request = /^ +(\S+)( \[snappy\])? ?(.*)$/.exec(line);
        if (request !== null)
            commands
                .at(-1)
                .requests.push({ subject: request[1], acceptsSnappy: request[2] !== undefined, body: request[3] });
        else if (line !== "" && !line.startsWith("#")) commands.push({ command: line, requests: [] });
    }
    return commands;
}

function read(message) {
    const isCompressed = message.headers?.get("Content-Encoding") === "snappy";
    const data = Buffer.from(message.data);
    return data.length === 0
        ? { error: `status ${message.headers?.code}` }
        : JSON.parse(isCompressed ? snappy.decode(data) : data);
}

const nameOf = (answer) => (answer.server ?? answer).name;

// The servers that should answer. <place>: see ask().
function expectedServers(request, place) {
    if (request.body.includes('"leader_only":true')) return []; // no server here has JetStream
    if (/<server>|<id>/.test(request.subject + request.body) || request.subject === "$SYS.REQ.USER.INFO")
        return [place.server];
    if (request.subject === "$SYS.REQ.ACCOUNT.PING.STATZ" && request.body === "{}") return place.homes;
    return place.servers;
}

// Sends <request> byte for byte, and returns the answers by the name of the server. Fails if others answer than should.
//
// <place> describes the cluster: { server, id, account, homes, servers }: the name and id of the server that <nc> uses,
// an account, the servers with clients of this account, and all servers.
async function ask(nc, request, place) {
    const fill = (text) =>
        text.replace("<server>", place.server).replace("<id>", place.id).replace("<account>", place.account);
    const expected = expectedServers(request, place);
    const options = { reply: createInbox() };
    const next = { reply: createInbox() };
    const answers = [];
    const done = new Set();
    const subscriptions = [
        nc.subscribe(options.reply, { callback: (_, message) => answers.push(read(message)) }),
        nc.subscribe(next.reply, { callback: (_, message) => done.add(nameOf(read(message))) }),
    ];
    if (request.acceptsSnappy) {
        options.headers = headers();
        options.headers.set("Accept-Encoding", "snappy");
    }
    nc.publish(fill(request.subject), fill(request.body), options);
    // Servers answer in order. So after an answer to this one, no other follows.
    nc.publish("$SYS.REQ.SERVER.PING.CONNZ", '{"limit":1}', next);
    await until(
        () => answers.length >= expected.length && done.size === place.servers.length,
        `all answer ${request.subject}`,
    );
    for (const subscription of subscriptions) subscription.unsubscribe();
    assert.deepEqual(answers.map(nameOf).sort(), [...expected].sort());
    return Object.fromEntries(answers.map((answer) => [nameOf(answer), answer]));
}

module.exports = { commands: readCommands(), ask };
