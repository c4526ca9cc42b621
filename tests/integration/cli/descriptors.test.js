"use strict";
// Programs started without standard input, output or error must not use their descriptors for connections.
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { test } = require("node:test");
const { accepts, bin, freePort, until } = require("../../support/harness");
const { Program, fakeServer } = require("../../support/harness/cli.js");

/** Starts a program with some descriptors closed, such as '1>&- 2>&-'. */
const startWithout = (closed, name, args) =>
    new Program("/bin/sh", ["-c", `exec "$0" "$@" ${closed}`, `${bin}/${name}`, ...args]);

test("reply with a closed standard output does not write payloads to the server", async () => {
    const payload = "PUB evil 4\r\nEVIL";
    const lines = [];
    const server = await fakeServer((line) => {
        lines.push(line);
        if (line.startsWith("UNSUB ")) return `MSG ask 1 answer ${payload.length}\r\n${payload}\r\n`;
    });
    const reply = startWithout("1>&-", "natter", ["reply", "ask", "x", "--raw", "-n", "1", "-s", server.url]);
    await reply.ends();
    server.close();
    assert.ok(!lines.some((line) => line.includes("evil")), lines.join("\n"));
    assert.equal(reply.status, 0, reply.stderr);
    assert.ok(
        lines.some((line) => line.startsWith("PUB answer ")),
        lines.join("\n"),
    );
});

for (const [name, args] of [
    ["natter-node", ["-a", "127.0.0.1", "-p"]],
    ["natter-lookupd", ["-a", "127.0.0.1", "--http", "", "-p"]],
]) {
    test(`${name} runs without standard input, output and error`, async () => {
        const port = await freePort();
        const daemon = startWithout("0<&- 1>&- 2>&-", name, [...args, String(port)]);
        await until(() => accepts(port), `${name} listens`);
        for (const fd of [0, 1, 2]) assert.equal(fs.readlinkSync(`/proc/${daemon.child.pid}/fd/${fd}`), "/dev/null");
        assert.equal((await daemon.signalled("SIGTERM")).status, 0);
    });
}
