"use strict";
// cpu_limit: limits the CPU time of a process with a control group, as Kubernetes does.

const fs = require("node:fs");

const PERIOD_US = 100_000;

// With version 2, a group that has processes can have no children with limits.
const version1 = fs.readFileSync("/proc/self/cgroup", "utf8").match(/:cpu(?:,cpuacct)?:(.*)/);
const PARENT = `/sys/fs/cgroup${version1 ? `/cpu${version1[1]}` : ""}`;
const GROUP = `${PARENT}/natter-overload-${process.pid}`;

function canLimitCpu() {
    try {
        fs.accessSync(`${PARENT}/cgroup.procs`, fs.constants.W_OK);
        return Boolean(version1) || /\bcpu\b/.test(fs.readFileSync(`${PARENT}/cgroup.subtree_control`, "utf8"));
    } catch {
        return false;
    }
}

// Gives one process <cpus> of a CPU. Returns a function that removes the limit.
function limitCpu(pid, cpus) {
    const quotaUs = Math.round(cpus * PERIOD_US);
    fs.mkdirSync(GROUP);
    if (version1) fs.writeFileSync(`${GROUP}/cpu.cfs_quota_us`, String(quotaUs));
    else fs.writeFileSync(`${GROUP}/cpu.max`, `${quotaUs} ${PERIOD_US}`);
    fs.writeFileSync(`${GROUP}/cgroup.procs`, String(pid));
    return () => {
        if (fs.readFileSync(`${GROUP}/cgroup.procs`, "utf8")) fs.writeFileSync(`${PARENT}/cgroup.procs`, String(pid));
        fs.rmdirSync(GROUP);
    };
}

module.exports = { canLimitCpu, limitCpu };
