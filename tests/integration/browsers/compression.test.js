"use strict";
// WebSocket compression with Chromium as the client.

const assert = require("node:assert/strict");
const { test } = require("node:test");
const { startNode } = require("../../support/harness");
const { openBrowser } = require("./browser");

test("Chromium sends and receives compressed messages", async (t) => {
    const server = await startNode("", 'no_tls: true, compression: true, allowed_origins: "*"');
    t.after(() => server.stop());
    const browser = await openBrowser();
    t.after(() => browser.close());
    const page = await browser.open(`file://${__filename}`);
    const payloads = [1, 20, 20_000].map((count) =>
        JSON.stringify(Array.from({ length: count }, (_, id) => ({ id, name: "tea" }))),
    );
    const { extensions, text } = await page.evaluate(
        (port, payloads) =>
            new Promise((resolve) => {
                const socket = Object.assign(new WebSocket(`ws://127.0.0.1:${port}`), { binaryType: "arraybuffer" });
                let text = "";
                socket.onopen = () => {
                    socket.send('CONNECT {"verbose":false}\r\nSUB a 1\r\n');
                    for (const payload of [...payloads, "end"])
                        socket.send(`PUB a ${payload.length}\r\n${payload}\r\n`);
                };
                socket.onclose = () => resolve({ extensions: socket.extensions, text });
                socket.onmessage = ({ data }) => {
                    text += new TextDecoder().decode(data);
                    if (text.includes("\r\nend\r\n")) socket.close();
                };
            }),
        server.websocketPort,
        payloads,
    );
    assert.match(extensions, /^permessage-deflate/);
    assert.deepEqual(
        [...text.matchAll(/MSG a 1 \d+\r\n(.*)\r\n/g)].map((match) => match[1]),
        [...payloads, "end"],
    );
});
