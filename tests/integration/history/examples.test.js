"use strict";
// The programs in deploy/examples/history. Each test runs all of them at once, in the same cluster of three nodes.

const { after, before, it } = require("node:test");
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { clusterBlock, file, pause, startNode, startProcess, until, writeFile } = require("../../support/harness");
const { tokenEntry, tokenOf } = require("../../support/js/tokens.js");

const ROOT = path.join(__dirname, "../../..");
const EXAMPLES = `${ROOT}/deploy/examples/history`;
const CONFIG = `drain_timeout: 2s
    last_value: [ { subject: "room.*", history: 100000 }, { subject: "short.*", history: 2 } ]
    authorization { timeout: 45, users: [ { user: backend, password: x } ]
        tokens: [ ${tokenEntry('permissions { subscribe: [ "room.*", "short.*" ] }')} ] }`;

const nodes = [];
const httpUrl = (node) => `http://127.0.0.1:${node.websocketPort}`;

async function waitForCluster() {
    for (const node of nodes)
        await until(async () => (await node.page("routez")).num_routes === 2 && (await node.fetch("readyz")).ok);
}

before(async () => {
    const env = {
        ...process.env,
        GO111MODULE: "off",
        GOPATH: "/usr/share/gocode",
        GOCACHE: `${ROOT}/build/cache/go`,
        CGO_ENABLED: "0",
    };
    for (const name of ["go", "nats-go"])
        execFileSync("go", ["build", "-o", file(name), `${EXAMPLES}/${name}/follow.go`], { env });
    execFileSync("javac", ["-d", file("classes"), `${EXAMPLES}/Follow.java`]);
    while (nodes.length < 3) {
        const routes = nodes.map((node) => node.routePort);
        nodes.push(await startNode((node) => `${CONFIG}\n${clusterBlock(node, routes)}`, "no_tls: true, http: true"));
    }
    await waitForCluster();
});
after(() => Promise.all(nodes.map((node) => node.kill())));

function issueToken(lifetimeSeconds) {
    const exp = Math.ceil(Date.now() / 1000) + lifetimeSeconds;
    fs.renameSync(writeFile("new.jwt", `${tokenOf("ann", { exp })}\n`), file("ann.jwt"));
}

function startReaders(t, subject) {
    const start = (name, [program, ...args], url) =>
        Object.assign(startProcess(t, program, [...args, file("ann.jwt"), subject, ...nodes.map(url)]), { name });
    return [
        start("Python", ["python3", `${EXAMPLES}/follow.py`], httpUrl),
        start("Go", [file("go")], httpUrl),
        start("Java", ["java", "-cp", file("classes"), "Follow"], httpUrl),
        start("nats.go", [file("nats-go")], (node) => node.url),
    ];
}

async function publish(node, subject, ...payloads) {
    for (const body of payloads) {
        const response = await fetch(`${httpUrl(node)}/publish/${subject}`, {
            method: "POST",
            body,
            headers: { authorization: `Basic ${btoa("backend:x")}` },
        });
        assert.ok(response.ok, `status ${response.status}`);
    }
}

const isLive = (reader) => reader.log.lastIndexOf("live at") > reader.log.lastIndexOf("disconnected");

// Waits for the last payload, and compares all payloads and gaps that the readers have printed. Payloads are "<N>".
async function expectOutput(readers, expected) {
    for (const reader of readers) await reader.logs(expected.at(-1));
    const wrong = readers.filter((reader) => `${reader.log.match(/<\d+>|\bgap\b/g)}` !== `${expected}`);
    assert.ok(wrong.length === 0, wrong.map(({ name, log }) => `--- wrong output of ${name}:\n${log}`).join("\n"));
}

// Starts readers that receive "<1>", and returns them when their token has expired and a node has refused it.
async function expiredReaders(t, subject) {
    await publish(nodes[0], subject, "<1>");
    issueToken(2);
    const readers = startReaders(t, subject);
    const renewal = setInterval(() => issueToken(2), 500); // a reader may take long to start
    await expectOutput(readers, ["<1>"]).finally(() => clearInterval(renewal));
    for (const reader of readers) await reader.logs(/<1>[^]*disconnected: .*(\b401\b|auth)/i);
    return readers;
}

it("each example receives every message once through a rolling restart", async (t) => {
    const sent = [];
    const publishNext = (node) => publish(node, "room.restart", sent[sent.push(`<${sent.length}>`) - 1]);
    issueToken(3600);
    await publishNext(nodes[0]);
    const readers = startReaders(t, "room.*");

    for (const [i, node] of nodes.entries()) {
        await until(() => readers.every(isLive));
        let isDone = false;
        const restart = async () => {
            await node.stop();
            await node.startAgain();
            await waitForCluster();
            await until(() => readers.every(isLive));
        };
        const publishMeanwhile = async () => {
            for (; !isDone; await pause(10)) await publishNext(nodes[(i + 1 + (sent.length % 2)) % 3]);
        };
        await Promise.all([
            restart().finally(() => {
                isDone = true;
            }),
            publishMeanwhile(),
        ]);
    }
    await publishNext(nodes[0]);
    await expectOutput(readers, sent);
    for (const reader of readers) assert.match(reader.log, /live at[^]*disconnected[^]*live at/);
});

it("each example renews its token, and catches up", async (t) => {
    const readers = await expiredReaders(t, "room.renewal");
    await publish(nodes[1], "room.renewal", "<2>", "<3>");
    issueToken(3600);
    await expectOutput(readers, ["<1>", "<2>", "<3>"]);
});

it("each example reports a gap if it has missed more than the history retains, and continues", async (t) => {
    const readers = await expiredReaders(t, "short.a");
    await publish(nodes[1], "short.a", "<2>", "<3>", "<4>");
    issueToken(3600);
    await until(() => readers.every(isLive));
    await publish(nodes[2], "short.a", "<5>");
    await expectOutput(readers, ["<1>", "gap", "<3>", "<4>", "<5>"]);
});

it("each example gives up if its subject is not permitted", async (t) => {
    issueToken(3600);
    for (const reader of startReaders(t, "secret")) {
        await reader.logs("refused");
        await until(() => reader.hasExited);
        assert.equal(await reader.ended, 1);
    }
});
