"use strict";
// slow_consumer: a client that subscribes and never reads, until its node cuts it off. The node needs CONFIG.

const net = require("node:net");
const { until } = require("../harness");

const CONFIG = "max_pending: 1mb, max_payload: 512kb";
const MESSAGE = `PUB flood 500000\r\n${"x".repeat(500_000)}\r\n`;

function connect(node, lines) {
    return new Promise((resolve, reject) => {
        const socket = net.connect(node.port, "127.0.0.1", () => socket.write(`${lines}PING\r\n`));
        socket.on("error", reject).on("data", (data) => {
            if (data.includes("PONG")) resolve(socket);
        });
    });
}

async function cutOffSlowConsumer(node, name) {
    const slow = await connect(node, `CONNECT ${JSON.stringify({ name, verbose: false })}\r\nSUB flood 1\r\n`);
    const publisher = await connect(node, 'CONNECT {"verbose":false}\r\n');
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
