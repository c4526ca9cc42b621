"use strict";
// rate_limit: limits the rate between two servers on loopback. The process must be started by compare/in-namespace.
//
// Unlike compare/network.js, this selects packets by their ports. Tests can therefore use the harness, and run
// concurrently with a limit each.

const { execFileSync } = require("node:child_process");

const QUEUE_BYTES = 100_000;

const tc = (lines) => execFileSync("tc", ["-batch", "-"], { input: `${lines.join("\n")}\n` });

let classCount = 0;

// Call this once, before the first server starts.
function prepareLoopback() {
    execFileSync("ip", ["link", "set", "lo", "up", "mtu", "1500"]);
    tc(["qdisc add dev lo root handle 1: htb direct_qlen 100000"]);
}

// Limits each direction between the servers that listen on <portA> and <portB>, whichever of them has dialled.
// Returns a function that lifts the limit.
function limitRate(portA, portB, bytesPerSec) {
    const directions = [
        [portA, portB],
        [portB, portA],
    ].map(([from, to]) => ({ from, to, id: `1:${++classCount}` }));
    const rateOf = (id, rate) => `dev lo parent 1: classid ${id} htb rate ${rate}bps quantum 60000`;
    tc(
        directions.flatMap(({ from, to, id }) => [
            `class add ${rateOf(id, bytesPerSec)}`,
            `qdisc add dev lo parent ${id} bfifo limit ${QUEUE_BYTES}`,
            `filter add dev lo parent 1: protocol ip prio 1 u32 match ip sport ${from} 0xffff flowid ${id}`,
            `filter add dev lo parent 1: protocol ip prio 1 u32 match ip dport ${to} 0xffff flowid ${id}`,
        ]),
    );
    return () => tc(directions.map(({ id }) => `class change ${rateOf(id, 100e6)}`));
}

module.exports = { limitRate, prepareLoopback };
