"use strict";
// A node that has stalled drops the POSTs whose senders have given up, so that they overwrite no newer value.

const { describe, it } = require("node:test");
const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const tls = require("node:tls");
const {
    dial,
    file,
    freePort,
    joinRaw,
    listen,
    pause,
    startNode,
    startProcess,
    tlsBlock,
    until,
    writeFile,
} = require("../../support/harness");
const { blocks } = require("../browsers/guide");

const HAPROXY = "/usr/sbin/haproxy";
const STALL_MS = 1500;

const post = (path, body) => `POST ${path} HTTP/1.1\r\nHost: a\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
const line = (subject) => `${JSON.stringify({ subject, data: "5 left" })}\n`;
const sendAndClose = (socket, text) => new Promise((resolve) => listen(socket).end(text, resolve));

async function storingNode(t, websocket = "no_tls: true") {
    const node = await startNode(
        'last_value: [ "stock.*", { subject: "online.*", presence: true } ]',
        `http: true\n${websocket}`,
        { killAfter: t },
    );
    const watcher = await joinRaw(node.port, {}, "SUB > 1\r\n");
    const published = () => [...watcher.text.matchAll(/^MSG (\S+)/gm)].map((match) => match[1]).sort();
    const dropped = async () =>
        Number(
            (await (await node.fetch("metrics")).text()).match(
                /^natter_messages_lost_total.*"abandoned".* (\d+)$/m,
            )?.[1] ?? 0,
        );
    node.expectOutcome = async (subjects, lossCount) => {
        await until(async () => published().length + (await dropped()) >= subjects.length + lossCount);
        assert.deepEqual([published(), await dropped()], [subjects, lossCount]);
    };
    return node;
}

async function stall(node, meanwhile) {
    const tasks = `/proc/${node.pid}/task`;
    node.signal("SIGSTOP");
    await until(() =>
        fs.readdirSync(tasks).every((id) => /\) T /.test(fs.readFileSync(`${tasks}/${id}/stat`, "utf8"))),
    );
    await meanwhile();
    node.signal("SIGCONT");
}

describe("a node that has stalled", { concurrency: true }, () => {
    it("drops only stored messages whose senders gave up during the stall", async (t) => {
        const node = await storingNode(t),
            port = node.websocketPort;
        await stall(node, async () => {
            listen(dial(port)).write(post("/publish/stock.patient", "5 left"));
            await sendAndClose(dial(port), post("/publish/stock.tea", "5 left"));
            await sendAndClose(dial(port), post("/publish", line("stock.tea").repeat(200)));
            await sendAndClose(dial(port), post("/publish", line("stock.mixed") + line("plain")));
            await pause(STALL_MS);
        });
        await node.expectOutcome(["plain", "stock.mixed", "stock.patient"], 201);
        await sendAndClose(dial(port), post("/publish/stock.unawaited", "5 left"));
        await node.expectOutcome(["plain", "stock.mixed", "stock.patient", "stock.unawaited"], 201);
    });

    it("drops the presence values of browsers that have moved to another node", async (t) => {
        const node = await storingNode(t);
        const client = await joinRaw(node.port, { publish_acks: true });
        const stream = (name) =>
            `GET /subscribe?subject=a&presence=online.${name}&presence_value=away HTTP/1.1\r\nHost: a\r\n\r\n`;
        await stall(node, async () => {
            await once(client.end("PUB $SYS.HOLD.SET.online.ann 4\r\naway\r\n"), "finish");
            await sendAndClose(dial(node.websocketPort), stream("bob"));
            listen(dial(node.websocketPort)).write(stream("patient"));
            await pause(STALL_MS);
        });
        await node.expectOutcome(["online.patient"], 2);
    });

    it("drops the POST of a TLS client that closed shortly before the stall ended", async (t) => {
        const node = await storingNode(t, tlsBlock());
        const socket = listen(
            tls.connect({ port: node.websocketPort, host: "127.0.0.1", ca: fs.readFileSync(file("ca.pem")) }),
        );
        socket.write(post("/publish/stock.before", "6 left"));
        await socket.hears(/ 204 /);
        await stall(node, async () => {
            socket.write(post("/publish/stock.tea", "5 left"));
            await pause(STALL_MS);
            await once(socket.end(), "finish");
            await pause(300);
        });
        await node.expectOutcome(["stock.before"], 1);
    });

    it(
        "drops a POST that timed out behind the HAProxy of the guide",
        { skip: !fs.existsSync(HAPROXY) && "no HAProxy" },
        async (t) => {
            const node = await storingNode(t),
                port = await freePort();
            const lines = blocks("haproxy")[0]
                .replace(":80\n", `127.0.0.1:${port}\n`)
                .replace(/10\.0\.0\.\d:8080/g, `127.0.0.1:${node.websocketPort}`)
                .replace(/.* check port .*\n/g, ""); // a failed check would close the connection, too
            await startProcess(t, HAPROXY, ["-n", "100", "-f", writeFile("haproxy.cfg", lines)], {
                ports: [port],
            }).isUp();
            const hexPort = node.websocketPort.toString(16).padStart(4, "0");
            const unreadAndOpen = new RegExp(`:${hexPort} \\S+ 01 \\w+:0*[1-9a-f]`, "i");
            const requestWaits = () => unreadAndOpen.test(fs.readFileSync("/proc/net/tcp", "utf8"));
            await stall(node, async () => {
                const socket = listen(dial(port));
                socket.write(post("/publish", line("stock.tea")));
                await until(requestWaits, "HAProxy forwards the request");
                socket.destroy();
                await pause(STALL_MS);
                await until(() => !requestWaits(), "HAProxy closes its connection");
            });
            await node.expectOutcome([], 1);
        },
    );
});
