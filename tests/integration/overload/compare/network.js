"use strict";
// network: three hosts on a bridge, with rate limits between them. The process must be started by in-namespace.
//
// Each host is a network namespace with its own address. A limit therefore covers all connections from one server to
// another, whichever of them has dialled and however many there are. Clients connect from the bridge, without a limit.

const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const { spawnChild, until } = require("../../../support/harness");

const HOSTS = [0, 1, 2];
const QUEUE_SECONDS = 0.03;
const QUEUE_BYTES_MIN = 100_000;

const setReceiveBuffer = (bytes) => `echo 4096 ${bytes ?? 131072} ${bytes ?? 6291456} >/proc/sys/net/ipv4/tcp_rmem`;
const setSendBuffer = (bytes) => `echo 4096 16384 ${bytes ?? 4194304} >/proc/sys/net/ipv4/tcp_wmem`;

// Kernels differ in their defaults, so we set the common ones where that is allowed.
const tuneTcp = (device) => `{ ip route replace 10.0.0.0/24 dev ${device} congctl cubic
    ${setReceiveBuffer()}
    ${setSendBuffer()}; } 2>/dev/null || true`;

const holders = []; // for each host, a process that keeps its namespace alive

const addressOf = (host) => `10.0.0.${host + 1}`;

// Returns the arguments of nsenter that run a command on <host>.
const onHost = (host, ...command) => [`--net=/proc/${holders[host].pid}/ns/net`, ...command];

const runOnHost = (host, script) => execFileSync("nsenter", onHost(host, "sh", "-ec", script));

// Builds the network, unless it exists. It disappears with this process.
async function createNetwork() {
    if (holders.length > 0) return;
    execFileSync("sh", [
        "-ec",
        `ip link set lo up
        ip link add switch up address 02:00:00:00:00:01 type bridge
        ip address add 10.0.0.254/24 dev switch
        (${tuneTcp("switch")})`,
    ]);
    for (const host of HOSTS) {
        const holder = spawnChild("unshare", ["--net", "sleep", "infinity"], { stdio: "ignore" });
        holder.unref();
        holders.push(holder);
        await until(() => fs.readlinkSync(`/proc/${holder.pid}/ns/net`) !== fs.readlinkSync("/proc/self/ns/net"));
        execFileSync("sh", [
            "-ec",
            `ip link add port${host} type veth peer name eth0 netns ${holder.pid}
            ip link set port${host} master switch up`,
        ]);
        runOnHost(
            host,
            `ip link set lo up
            ip link set eth0 up
            ip address add ${addressOf(host)}/24 dev eth0
            (${tuneTcp("eth0")})`,
        );
    }
}

// Limits each direction of each of <links>, which are pairs of hosts. Returns a function that removes the limits.
function limitLinks(links, mbitPerSec) {
    const bytesPerSec = (mbitPerSec * 1e6) / 8;
    const burstBytes = Math.ceil(bytesPerSec / 100);
    const queueBytes = Math.ceil(Math.max(bytesPerSec * QUEUE_SECONDS, QUEUE_BYTES_MIN));
    const hosts = [...new Set(links.flat())];
    for (const host of hosts) {
        const peers = links
            .filter((link) => link.includes(host))
            .flat()
            .filter((peer) => peer !== host);
        runOnHost(
            host,
            [
                "tc qdisc add dev eth0 root handle 1: htb",
                ...peers.flatMap((peer) => [
                    `tc class add dev eth0 parent 1: classid 1:${peer + 1} htb rate ${mbitPerSec}mbit quantum 60000 ` +
                        `burst ${burstBytes} cburst ${burstBytes}`,
                    `tc qdisc add dev eth0 parent 1:${peer + 1} bfifo limit ${queueBytes}`,
                    `tc filter add dev eth0 parent 1: protocol ip u32 match ip dst ${addressOf(peer)} flowid 1:${peer + 1}`,
                ]),
            ].join("\n"),
        );
    }
    return () => hosts.splice(0).forEach((host) => runOnHost(host, "tc qdisc del dev eth0 root"));
}

// Limits the send buffers of the hosts' new sockets, and the receive buffers of new clients. null: the defaults.
function limitBuffers(bytes) {
    const quietly = (script) => `{ ${script}; } 2>/dev/null || true`;
    execFileSync("sh", ["-c", quietly(setReceiveBuffer(bytes))]);
    for (const host of HOSTS) runOnHost(host, quietly(setSendBuffer(bytes)));
}

module.exports = { addressOf, createNetwork, limitBuffers, limitLinks, onHost };
