"use strict";
// The node refuses headers that break the grammar of NATS, because nats.js throws when a subscriber reads them.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { connect } = require("@nats-io/transport-node");
const { joinRaw, startServer, until } = require("../../support/harness");

const MALFORMED = ["Order Id: 7", "Gr\xf6\xdfe: 7", "A: b\rc", "A: b\nc", "A: b\r\n c: d", "no colon"];
const VALID = `Empty:\r\nCity: ${Buffer.from("Köln").latin1Slice()}`;

function message(operation, lines) {
    const block = `NATS/1.0\r\n${lines}\r\n\r\n`;
    return `${operation} news ${block.length} ${block.length}\r\n${block}\r\n`;
}

const messages = (operation) => [...MALFORMED, VALID].map((lines) => message(operation, lines)).join("");

// Returns a node, and a function that waits for the headers of the first message that nats.js gets.
async function startWithSubscriber(t) {
    const config = ({ leafPort }) => `leafnodes { listen: "127.0.0.1:${leafPort}" }`;
    const node = await startServer({ config, killAfter: t });
    const nc = await connect({ servers: node.address, reconnect: false });
    const received = [];

    t.after(() => nc.close());
    nc.subscribe("news", { callback: (_, each) => received.push(each) });
    await nc.flush();
    const firstHeaders = async () => {
        await until(() => received.length > 0);
        return received[0].headers.toRecord();
    };
    return { node, firstHeaders };
}

for (const members of [{ pedantic: false }, { verbose: true }, { publish_acks: true }]) {
    it(`refuses the malformed headers of a client with ${JSON.stringify(members)}`, async (t) => {
        const { node, firstHeaders } = await startWithSubscriber(t);
        const sender = await joinRaw(node.port, { headers: true, ...members });

        await sender.ask(messages("HPUB"));
        assert.deepEqual(await firstHeaders(), { Empty: [""], City: ["Köln"] });
        assert.ok(sender.text.match(/malformed headers/g).length >= MALFORMED.length, sender.text);
    });
}

it("refuses the malformed headers that a leaf node passes on", async (t) => {
    const { node, firstHeaders } = await startWithSubscriber(t);
    const leaf = await joinRaw(node.leafPort, { name: "site", headers: true });

    t.after(() => leaf.destroy());
    await leaf.ask(messages("HMSG"));
    assert.deepEqual(await firstHeaders(), { Empty: [""], City: ["Köln"] });
    await node.logs("leafnode.malformed_headers");
});
