"use strict";
// health_checks: HAProxy with the configurations of the guides, and an imitation of the kubelet's liveness probe.

const fs = require("node:fs");
const http = require("node:http");
const { freePort, pause, startProcess, writeFile } = require("../harness");

const GRACE_SECONDS_MIN = 2; // the kubelet never waits less between SIGTERM and SIGKILL

const readGuide = (name) => fs.readFileSync(`${__dirname}/../../../docs/guides/${name}.md`, "utf8");
const [HTTP, TCP] = ["../reference/proxies", "load-balancers"].map(
    (name) => readGuide(name).match(/^```haproxy\n(.*?)^```/ms)[1],
);

// The configuration for each port of a node.
const HAPROXY = {
    websocketPort: HTTP,
    port: TCP,
    mqttPort: TCP,
    redisPort: TCP + readGuide("redis").match(/^ {4}balance source.*?\n\n/ms)[0],
};

// Starts HAProxy in front of the port <name> of two <nodes>, until the end of the test <t>. Returns its own port.
async function startHaproxy(t, nodes, name, config = HAPROXY[name]) {
    const port = await freePort();
    const lines = config
        .replace(/bind :\d+/, `bind 127.0.0.1:${port}`)
        .replace(
            /10\.0\.0\.(\d):\d+(.*)/g,
            (_, n, rest) => `127.0.0.1:${nodes[n - 1][name]}${rest.replace("8222", nodes[n - 1].httpPort)}`,
        );
    await startProcess(t, "haproxy", ["-n", "500", "-f", writeFile(`haproxy-${port}.cfg`, lines)], {
        ports: [port],
    }).isUp();
    return port;
}

const passes = (url, timeoutSeconds) =>
    new Promise((resolve) => {
        const request = http.get(url, { agent: false, timeout: 1000 * timeoutSeconds }, (response) =>
            resolve(response.resume().statusCode < 400),
        );
        request.on("timeout", () => request.destroy()).on("error", () => resolve(false));
    });

// Runs the livenessProbe <probe> against <address>, and kills <server> if it fails. Returns when the server has ended,
// with the number of probes that have failed while it was running. The defaults are those of Kubernetes.
async function runLivenessProbe(server, address, probe) {
    const {
        httpGet,
        periodSeconds = 10,
        timeoutSeconds = 1,
        failureThreshold = 3,
        terminationGracePeriodSeconds = 30,
    } = probe;
    let failures = 0;
    for (let consecutive = 0; consecutive < failureThreshold;) {
        const tick = pause(1000 * periodSeconds);
        const hasPassed = await passes(`http://${address}${httpGet.path}`, timeoutSeconds);
        if (server.hasExited) return failures;
        consecutive = hasPassed ? 0 : consecutive + 1;
        if (!hasPassed) failures++;
        if (consecutive < failureThreshold) await tick;
    }
    server.signal("SIGTERM");
    await pause(1000 * Math.max(terminationGracePeriodSeconds, GRACE_SECONDS_MIN));
    await server.kill();
    return failures;
}

module.exports = { HAPROXY, readGuide, runLivenessProbe, startHaproxy };
