"use strict";
// A publisher that closes its connection with unread output loses none of the messages that have reached the node.

const assert = require("node:assert/strict");
const fs = require("node:fs");
const { it } = require("node:test");
const { connectLine, dial, listen, startServer, until } = require("../../support/harness");

const CONNECT = connectLine();
const MESSAGES = 20;

async function open(port, text) {
    const socket = listen(dial(port));
    socket.write(text);
    await until(() => socket.text.includes("PONG"));
    return socket;
}

for (const [name, queue] of Object.entries({ "a subscriber": "", "a member of a queue group": "workers" })) {
    it(`the last messages of ${name} arrive although a write to it fails first`, async (t) => {
        const node = await startServer({
            killAfter: t,
            config: ({ httpPort }) => `write_deadline: "5m", http: "127.0.0.1:${httpPort}"`,
        });
        const watcher = await open(node.port, `${CONNECT}SUB last 1\r\nPING\r\n`);
        const leaving = await open(node.port, `${CONNECT}SUB flood ${queue} 1\r\nPING\r\n`);
        t.after(() => watcher.destroy());
        leaving.pause();
        await until(async () => {
            watcher.write(`PUB flood 1000000\r\n${"x".repeat(1e6)}\r\n`);
            return (await node.page("connz")).connections.some((c) => c.pending_bytes > 2e6);
        }, "the socket is full");

        node.signal("SIGSTOP");
        await until(() => /\) T /.test(fs.readFileSync(`/proc/${node.pid}/stat`, "utf8")), "the node has stopped");
        await new Promise((resolve) => leaving.write("PUB last 4\r\nword\r\n".repeat(MESSAGES), resolve));
        leaving.destroy(); // with unread input, so the kernel resets the connection
        await until(() => leaving.isClosed);
        node.signal("SIGCONT");

        await until(async () => (await node.page("connz")).connections.length === 1, "the client has left");
        watcher.write("PUB last 3\r\nend\r\n");
        await until(() => watcher.text.includes("\r\nend\r\n"));
        assert.equal(watcher.text.split("\r\nword\r\n").length - 1, MESSAGES);
    });
}
