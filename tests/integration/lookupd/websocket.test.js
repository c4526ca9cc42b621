"use strict";
// WebSocket and HTTP clients of nodes that have registered with a lookup daemon.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const WebSocket = require("ws");
const { readInfo, until, webSocketConversation, withCluster } = require("../../support/harness");
const { tokenEntry, tokenOf } = require("../../support/js/tokens");

const conversation = (port, text) =>
    webSocketConversation(new WebSocket(`ws://127.0.0.1:${port}`), (socket) => socket.send(text));
const infoOf = (message) => JSON.parse(message.slice("INFO ".length));
const waitForNodes = (daemon, count) => until(async () => (await daemon.readyNodes()).length === count);

it(
    "advertises to each kind of client its own address",
    withCluster(async (cluster) => {
        await cluster.daemon({ lines: 'client_advertise: "nats.example", websocket { advertise: "ws.example:443" }' });
        const node = await cluster.node({ hasWebsocket: true });
        await until(async () => String((await readInfo(node.port)).connect_urls) === "nats.example:4222");
        await until(
            async () =>
                String(infoOf((await conversation(node.websocketPort, "END\r\n")).messages[0]).connect_urls) ===
                "ws.example:443",
        );
    }),
);

it(
    "serves an app with a token of 100 groups, and says when a token has expired",
    withCluster(async (cluster) => {
        const origins = 'allowed_origins: ["https://*.app.example", "capacitor://localhost"]';
        const groups = Array.from({ length: 100 }, (_, i) => `0f8fad5b-d9cb-469f-a165-708677289${100 + i}`);
        const entry = tokenEntry(
            `require { groups: "${groups[50]}" }, permissions { publish: "g.{{groups}}", subscribe: "g.{{groups}}" }`,
        );
        const daemon = await cluster.daemon();
        const node = await cluster.node({
            hasWebsocket: true,
            websocket: `http: true, token_cookie: t, ${origins}`,
            config: `authorization { timeout: 45, tokens: [ ${entry} ] }`,
        });
        await waitForNodes(daemon, 1);
        const token = tokenOf("ann", { groups });
        const publish = (headers) =>
            fetch(`http://127.0.0.1:${node.websocketPort}/publish/g.${groups[99]}`, { method: "POST", headers });

        for (const headers of [
            { Origin: "capacitor://localhost", Authorization: `Bearer ${token}` },
            { Origin: "https://eu.app.example", Cookie: `t=${token}` },
        ]) {
            const answer = await publish(headers);
            assert.deepEqual([answer.status, answer.headers.get("Access-Control-Allow-Origin")], [204, headers.Origin]);
            const { messages } = await webSocketConversation(
                new WebSocket(`ws://127.0.0.1:${node.websocketPort}`, { headers }),
                (socket) => socket.send(`CONNECT {}\r\nSUB g.${groups[0]} 1\r\nEND\r\n`),
            );
            assert.equal(messages.join("").match(/\+OK\r\n/g).length, 2);
        }
        const connect = `CONNECT {"auth_token":"${token}"}\r\n`;
        assert.match((await conversation(node.websocketPort, `${connect}END\r\n`)).messages.join(""), /\+OK/);

        const expired = tokenOf("ann", { groups, exp: 1 });
        for (const [shown, body, challenge] of [
            [
                expired,
                "User Authentication Expired\n",
                'Bearer error="invalid_token", error_description="token expired"',
            ],
            [expired.replace(/[^.]*$/, token.split(".")[2]), "Authorization Violation\n", "Bearer"],
        ]) {
            const answer = await publish({ Origin: "capacitor://localhost", Authorization: `Bearer ${shown}` });
            assert.deepEqual(
                [answer.status, await answer.text(), answer.headers.get("WWW-Authenticate")],
                [401, body, challenge],
            );
            assert.equal(answer.headers.get("Access-Control-Expose-Headers"), "WWW-Authenticate");
        }
    }),
);
