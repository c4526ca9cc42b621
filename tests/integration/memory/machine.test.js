"use strict";
// Outside a container, the machine's memory limits a node. These nodes see a smaller machine in /proc/meminfo.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const fs = require("node:fs");
const { file, programs, resetSocket, startNode, until } = require("../../support/harness");
const { condition, join, pub, say, times } = require("../../support/js/memory.js");

const MIB = 2 ** 20;
const UNSHARE = ["--mount", "--map-root-user"];
const skip =
    spawnSync("unshare", [...UNSHARE, "mount", "--bind", "/dev/null", "/proc/meminfo"]).status !== 0 &&
    "this machine does not allow mount namespaces";

const setMachineMib = (mib) => fs.writeFileSync(file("meminfo"), `MemTotal: ${mib * 1024} kB\n`, { flag: "r+" });

function startOnMachine(t, mib, options = "") {
    const program = file("on-machine");
    fs.writeFileSync(file("meminfo"), "");
    setMachineMib(mib);
    fs.writeFileSync(
        program,
        `#!/bin/sh\nexec unshare ${UNSHARE.join(" ")} sh -c 'mount --bind "$0" /proc/meminfo && exec "$@"' ` +
            `"${file("meminfo")}" "${programs.node}" "$@"\n`,
        { mode: 0o755 },
    );
    return startNode(options, "no_tls: true", { program, killAfter: t });
}

it("closes stalled subscribers before they fill the machine, and serves a reader meanwhile", { skip }, async (t) => {
    const node = await startOnMachine(t, 128, 'write_deadline: "10m"');
    const stalled = await Promise.all(times(8, async (i) => (await join(node, {}, `SUB feed.${i} 1\r\n`)).pause()));
    t.after(() => stalled.forEach(resetSocket));
    const reader = await join(node, {}, "SUB feed.0 1\r\n");
    const publisher = await join(node);
    const peakBytes = () => 1024 * fs.readFileSync(`/proc/${node.pid}/status`, "utf8").match(/VmHWM:\s*(\d+)/)[1];

    while (!node.log.includes("memory.closed")) {
        assert.ok(await say(publisher, times(stalled.length, (i) => pub(`feed.${i}`, 100_000)).join("")));
        assert.ok(await say(reader));
        assert.ok(peakBytes() < 128 * MIB);
    }
    assert.ok(await say(reader));
});

it("follows a machine that grows", { skip }, async (t) => {
    const node = await startOnMachine(t, 128);
    assert.equal((await condition(node)).memory_limit, 96 * MIB);
    setMachineMib(256);
    await until(async () => (await condition(node)).memory_limit === 192 * MIB);
    await node.logs(`memory.limit machine=${256 * MIB} budget=${192 * MIB}`);
});

it("lets max_memory exceed the default", { skip }, async (t) => {
    const node = await startOnMachine(t, 128, "max_memory: 1gb");
    assert.equal((await condition(node)).memory_limit, 1024 * MIB);
});
