'use strict';
// The gate's WebSocket port: clients know only a lookup daemon, which sends them to a node.

const { describe, it } = require('node:test');
const assert = require('node:assert/strict');
const WebSocket = require('ws');
globalThis.WebSocket = WebSocket; // the clients use the global class, as in a browser
const wsconnect = require('@nats-io/nats-core').wsconnect;
const legacyConnect = require('nats.ws').connect;
const { TIMEOUT_MS, tcpResponse, until, webSocketConversation, withCluster } = require('../../harness');
const { tokenEntry, tokenOf } = require('../js/tokens');

const CONNECT = 'CONNECT {"verbose":false,"lang":"C"}\r\nPING\r\n';

const conversation = (port, text = CONNECT) => webSocketConversation(new WebSocket(`ws://127.0.0.1:${port}`),
    (socket) => text !== '' && socket.send(text));
const infoOf = (message) => JSON.parse(message.slice('INFO '.length));
const waitForNodes = (daemon, count) => until(async () => (await daemon.readyNodes()).length === count);

describe('a WebSocket client that knows only a lookup daemon', () => {
    for (const [which, connect] of Object.entries({ 'nats-core': wsconnect, 'nats.ws': legacyConnect })) {
        for (const waitOnFirstConnect of [true, false]) {
            it(`reaches a node with ${which}, waitOnFirstConnect: ${waitOnFirstConnect}`, withCluster(async (cluster) => {
                const daemon = await cluster.daemon();
                const server = await cluster.node({ hasWebsocket: true });
                await waitForNodes(daemon, 1);
                const client = await connect({ servers: `ws://127.0.0.1:${daemon.websocketPort}`, waitOnFirstConnect,
                    reconnectTimeWait: 50, timeout: TIMEOUT_MS });
                await until(() => client.getServer() === `127.0.0.1:${server.websocketPort}`);
                const sub = client.subscribe('hello');
                const received = sub[Symbol.asyncIterator]().next();
                client.publish('hello', 'here');
                assert.equal(new TextDecoder().decode((await received).value.data), 'here');
                await client.close();
            }));
        }
    }

    it('finds another node through the gate when its node is killed', withCluster(async (cluster) => {
        const daemon = await cluster.daemon();
        const first = await cluster.node({ cluster: 'a', hasWebsocket: true });
        await waitForNodes(daemon, 1);
        const client = await wsconnect({ servers: `ws://127.0.0.1:${daemon.websocketPort}`, waitOnFirstConnect: true,
            reconnectTimeWait: 50, maxReconnectAttempts: -1 });
        await until(() => client.getServer() === `127.0.0.1:${first.websocketPort}`);
        // In another cluster, so the first node does not announce it.
        const second = await cluster.natsServer({ cluster: 'b', hasWebsocket: true });
        await waitForNodes(daemon, 2);
        await first.kill();
        await until(() => client.getServer() === `127.0.0.1:${second.websocketPort}`);
        await client.flush();
        await client.close();
    }));
});

describe('the gate\'s WebSocket port', () => {
    it('names a node with a WebSocket port, sends an error and closes with the reason', withCluster(async (cluster) => {
        const daemon = await cluster.daemon();
        const server = await cluster.natsServer({ hasWebsocket: true });
        await cluster.node();
        await waitForNodes(daemon, 2);
        for (let i = 0; i < 5; i++) {
            const { messages, code, reason } = await conversation(daemon.websocketPort);
            const info = infoOf(messages[0]);
            assert.deepEqual(info.connect_urls, [`127.0.0.1:${server.websocketPort}`, `127.0.0.1:0${server.websocketPort}`]);
            assert.equal(info.port, daemon.websocketPort);
            assert.deepEqual(messages.slice(1), ["-ERR 'maximum connections exceeded'\r\n"]);
            assert.deepEqual([code, reason], [1008, 'Maximum Connections Exceeded']);
        }
        assert.equal(JSON.parse((await daemon.get('/info')).body).websocket_port, daemon.websocketPort);
        assert.match((await daemon.get('/metrics')).body, /^natter_lookupd_gate_sent_on_total 5$/m);
    }));

    it('never names a node without a WebSocket port', withCluster(async (cluster) => {
        const daemon = await cluster.daemon();
        await cluster.node();
        await cluster.natsServer();
        await waitForNodes(daemon, 2);
        const { messages, code, reason } = await conversation(daemon.websocketPort);
        assert.equal(infoOf(messages[0]).connect_urls, undefined);
        assert.deepEqual(messages.slice(1), ["-ERR 'no nodes are registered'\r\n"]);
        assert.deepEqual([code, reason], [1011, 'No Nodes Registered']);
    }));

    it('does not name WebSocket ports to TCP clients', withCluster(async (cluster) => {
        const daemon = await cluster.daemon();
        const server = await cluster.node({ hasWebsocket: true });
        await waitForNodes(daemon, 1);
        const received = await tcpResponse(daemon.gatePort, CONNECT);
        assert.deepEqual(infoOf(received.slice(0, received.indexOf('\r\n'))).connect_urls,
            [`127.0.0.1:${server.port}`, `127.0.0.1:0${server.port}`]);
    }));

    it('names the origin of a refused page in the log', withCluster(async (cluster) => {
        const daemon = await cluster.daemon({ websocket: 'no_tls: true, allowed_origins: ["https://app.example"]' });
        const socket = new WebSocket(`ws://127.0.0.1:${daemon.websocketPort}`, { origin: 'https://evil.example' });
        await assert.rejects(webSocketConversation(socket, () => {}), /403/);
        await until(() => daemon.log.includes('websocket.origin_refused origin="https://evil.example"'));
    }));

    it('closes connections that send nothing, or something else than the protocol', withCluster(async (cluster) => {
        const daemon = await cluster.daemon();
        const { messages, code } = await conversation(daemon.websocketPort, '');
        assert.equal(messages[1], "-ERR 'Authentication Timeout'\r\n");
        assert.equal(code, 1008);
        assert.equal(await tcpResponse(daemon.websocketPort, 'GET / HTTP/1.1\r\n'), '');
        assert.match(await tcpResponse(daemon.websocketPort, CONNECT), /^HTTP\/1.1 400 /);
        assert.match(await tcpResponse(daemon.websocketPort, 'GET / HTTP/1.1\r\nHost: a\r\n\r\n'), /^HTTP\/1.1 400 /);
        assert.match(await tcpResponse(daemon.websocketPort, `GET /${'x'.repeat(100_000)}`), /^HTTP\/1.1 431 /);
        assert.equal((await conversation(daemon.websocketPort, 'SUB foo 1\r\n')).code, 1002);
        assert.equal((await conversation(daemon.websocketPort, `CONNECT ${'x'.repeat(70_000)}`)).code, 1008);
    }));
});

describe('an HTTP client that knows only a lookup daemon', () => {
    it('is redirected to a node that serves HTTP, with its body', withCluster(async (cluster) => {
        const daemon = await cluster.daemon({ websocket: 'no_tls: true, allowed_origins: ["https://app.example"]' });
        const send = (path, options) => fetch(`http://127.0.0.1:${daemon.websocketPort}${path}`, { signal: AbortSignal.timeout(TIMEOUT_MS), ...options });
        await cluster.node({ hasWebsocket: true });
        await waitForNodes(daemon, 1);
        assert.equal((await send('/subscribe?subject=a')).status, 503);
        const node = await cluster.node({ hasWebsocket: true, websocket: 'http: true' });
        await waitForNodes(daemon, 2);

        const reader = (await send('/subscribe?subject=a.%2A')).body.pipeThrough(new TextDecoderStream()).getReader();
        assert.equal((await send('/publish/a.b', { method: 'POST', body: 'tea' })).status, 204);
        for (let text = ''; !text.includes('"data":"tea"');) text += (await reader.read()).value ?? assert.fail(text);
        await reader.cancel();

        const headers = { Origin: 'https://app.example', 'Access-Control-Request-Headers': 'nats-header-shop' };
        const redirect = await send('/request/a?timeout_ms=5', { method: 'POST', headers, redirect: 'manual' });
        assert.deepEqual([redirect.status, redirect.headers.get('Location'), redirect.headers.get('Access-Control-Allow-Origin')],
            [307, `//127.0.0.1:${node.websocketPort}/request/a?timeout_ms=5`, 'https://app.example']);
        const preflight = await send('/publish/a', { method: 'OPTIONS', headers });
        assert.deepEqual([preflight.status, preflight.headers.get('Access-Control-Allow-Headers')], [204, 'nats-header-shop']);
        assert.equal((await send('/subscribe?subject=a', { headers: { Origin: 'https://evil.example' } })).status, 403);
    }));
});

it('serves an app with a token of 100 groups, and says when a token has expired', withCluster(async (cluster) => {
    const origins = 'allowed_origins: ["https://*.app.example", "capacitor://localhost"]';
    const groups = Array.from({ length: 100 }, (_, i) => `0f8fad5b-d9cb-469f-a165-708677289${100 + i}`);
    const entry = tokenEntry(`require { groups: "${groups[50]}" }, permissions { publish: "g.{{groups}}", subscribe: "g.{{groups}}" }`);
    const daemon = await cluster.daemon({ websocket: `no_tls: true, ${origins}` });
    const node = await cluster.node({ hasWebsocket: true, websocket: `http: true, token_cookie: t, ${origins}`,
        config: `authorization { timeout: 45, tokens: [ ${entry} ] }` });
    await waitForNodes(daemon, 1);
    const token = tokenOf('ann', { groups });
    const publish = async (headers) => { // fetch() would drop the credentials at the redirect
        const options = { method: 'POST', headers, redirect: 'manual' };
        const redirect = await fetch(`http://127.0.0.1:${daemon.websocketPort}/publish/g.${groups[99]}`, options);
        return fetch(`http:${redirect.headers.get('Location')}`, options);
    };

    for (const headers of [{ Origin: 'capacitor://localhost', Authorization: `Bearer ${token}` }, { Origin: 'https://eu.app.example', Cookie: `t=${token}` }]) {
        const answer = await publish(headers);
        assert.deepEqual([answer.status, answer.headers.get('Access-Control-Allow-Origin')], [204, headers.Origin]);
        const { messages } = await webSocketConversation(new WebSocket(`ws://127.0.0.1:${node.websocketPort}`, { headers }),
            (socket) => socket.send(`CONNECT {}\r\nSUB g.${groups[0]} 1\r\nEND\r\n`));
        assert.equal(messages.join('').match(/\+OK\r\n/g).length, 2);
    }
    const connect = `CONNECT {"auth_token":"${token}"}\r\n`;
    assert.match((await conversation(daemon.websocketPort, `${connect}PING\r\n`)).messages.join(''), new RegExp(`:${node.websocketPort}`));
    assert.match((await conversation(node.websocketPort, `${connect}END\r\n`)).messages.join(''), /\+OK/);

    const expired = tokenOf('ann', { groups, exp: 1 });
    for (const [shown, body, challenge] of [
        [expired, 'User Authentication Expired\n', 'Bearer error="invalid_token", error_description="token expired"'],
        [expired.replace(/[^.]*$/, token.split('.')[2]), 'Authorization Violation\n', 'Bearer'],
    ]) {
        const answer = await publish({ Origin: 'capacitor://localhost', Authorization: `Bearer ${shown}` });
        assert.deepEqual([answer.status, await answer.text(), answer.headers.get('WWW-Authenticate')], [401, body, challenge]);
        assert.equal(answer.headers.get('Access-Control-Expose-Headers'), 'WWW-Authenticate');
    }
}));
