"use strict";
// slow_consumer: a client that subscribes and never reads, until its node cuts it off. The node needs CONFIG.

const { joinRaw, until } = require("../harness");

const CONFIG = "max_pending: 1mb, max_payload: 512kb";
const MESSAGE = `PUB flood 500000\r\n${"x".repeat(500_000)}\r\n`;

async function cutOffSlowConsumer(node, name) {
    const slow = await joinRaw(node.port, { name }, "SUB flood 1\r\n");
    const publisher = await joinRaw(node.port);
    const before = node.log.length;
    slow.pause();
    await until(async () => {
        await new Promise((resolve) => publisher.write(MESSAGE.repeat(4), resolve));
        return /slow/i.test(node.log.slice(before));
    }, "the node closes the slow consumer");
    slow.destroy();
    publisher.destroy();
}

module.exports = { CONFIG, cutOffSlowConsumer };
