'use strict';
// /subscribe, /publish and /request: people use the cluster through the lookup daemon, with their own credentials. No
// node here serves HTTP itself.

const { describe, it } = require('node:test');
const assert = require('node:assert/strict');
const nats = require('nats');
const { OPERATOR, TIMEOUT_MS, until, withCluster } = require('./cluster.js');

const USERS = `authorization { users: [
    { user: ann, password: sesame, permissions: { publish: "orders.>", subscribe: "orders.>" } }, { user: root, password: toor } ] }`;
const ANN = { 'Nats-Authorization': `Basic ${btoa('ann:sesame')}` };

const send = (daemon, path, { body, login = OPERATOR, headers = {}, signal = AbortSignal.timeout(TIMEOUT_MS) }) =>
    fetch(daemon.url + path, { method: body === undefined ? 'GET' : 'POST', body, signal,
        headers: { ...(login ? { authorization: `Basic ${btoa(login)}` } : {}), ...headers } });

// Returns the status and the body.
async function post(daemon, path, options = {}) {
    const response = await send(daemon, path, { body: '', ...options });
    return `${response.status} ${await response.text()}`.trim();
}

// next() waits for the next event with this name, or without one for a message.
async function listen(daemon, subject, headers) {
    const abort = new AbortController();
    const response = await send(daemon, `/subscribe?${new URLSearchParams({ subject })}`, { headers, signal: abort.signal });
    assert.equal(response.status, 200);
    const events = [];
    const reading = (async () => {
        let text = '';
        for await (const chunk of response.body.pipeThrough(new TextDecoderStream())) {
            const lines = (text + chunk).split('\n');
            text = lines.pop();
            events.push(...lines.map((line) => JSON.parse(line)));
        }
    })().catch(() => {});
    return {
        response,
        events,
        reading,
        next: (name) => until(() => {
            const at = events.findIndex(({ event }) => event === name);
            return at >= 0 && events.splice(at, 1)[0];
        }, `an event ${name}`),
        close: async () => { abort.abort(); await reading; },
    };
}

async function startCluster(cluster, config = USERS) {
    const daemon = await cluster.daemon();
    const node = await cluster.node({ name: 'a', config });
    await until(async () => (await daemon.get('/connect')).status === 200);
    return { daemon, node };
}

describe('publishing', () => {
    it('sends a message with headers as the given user', withCluster(async (cluster) => {
        const { daemon, node } = await startCluster(cluster);
        const connection = await nats.connect({ servers: node.url, user: 'root', pass: 'toor' });
        const messages = connection.subscribe('orders.*');
        await connection.flush();
        const body = JSON.stringify({ subject: 'orders.new', data: 'zwei Tees ☕', headers: { Shop: 'eu' }, reply: 'orders.done' });
        assert.equal(await post(daemon, '/publish', { body, headers: ANN }), '204');
        const { value } = await messages[Symbol.asyncIterator]().next();
        assert.deepEqual([value.subject, value.string(), value.reply, value.headers.get('Shop')],
            ['orders.new', 'zwei Tees ☕', 'orders.done', 'eu']);
        await connection.close();
    }));

    it('is refused without credentials, permission or login', withCluster(async (cluster) => {
        const { daemon } = await startCluster(cluster);
        assert.equal(await post(daemon, '/publish/orders.new'), '403 Authorization Violation');
        assert.match(await post(daemon, '/publish/secret', { headers: ANN }), /^403 Permissions Violation/);
        assert.match(await post(daemon, '/publish/orders.new', { headers: ANN, login: null }), /^401 .*LOGIN_REQUIRED/);
        assert.match(await post(daemon, '/publish/orders.new', { headers: { ...ANN, Origin: 'http://elsewhere' } }), /^403 .*FOREIGN_ORIGIN/);
        assert.equal(await post(daemon, '/publish/orders.*', { headers: ANN }), '400 invalid subject: to publish, name a subject without wildcards, blanks or empty tokens');
    }));

    it('fails without a node, and works with a nats-server', withCluster(async (cluster) => {
        const daemon = await cluster.daemon();
        assert.equal(await post(daemon, '/publish/a'), '503 no node takes clients');
        await cluster.natsServer();
        await until(async () => (await daemon.get('/connect')).status === 200);
        const listener = await listen(daemon, 'a');
        assert.equal(await post(daemon, '/publish/a', { body: 'tea' }), '204');
        assert.equal((await listener.next()).data, 'tea');
        assert.equal(await post(daemon, '/request/nobody'), '503 no responders');
        await listener.close();
    }));
});

describe('requests', () => {
    it('return the reply, or say why there is none', withCluster(async (cluster) => {
        const { daemon, node } = await startCluster(cluster, 'max_payload: 1MB');
        const connection = await nats.connect({ servers: node.url });
        connection.subscribe('echo', { callback: (error, message) => message.respond(message.data, { headers: message.headers }) });
        connection.subscribe('mute', { callback: () => {} });
        await connection.flush();
        const reply = await send(daemon, '/request/echo?timeout_ms=40000', { body: 'tea', headers: { 'Nats-Header-Shop': 'eu' } });
        assert.deepEqual([await reply.text(), reply.headers.get('Nats-Header-Shop')], ['tea', 'eu']);
        assert.equal(await post(daemon, '/request/nobody'), '503 no responders');
        assert.equal(await post(daemon, '/request/mute?timeout_ms=50'), '504 no reply in time');
        await connection.close();
    }));
});

describe('listening', () => {
    it('shows messages until the page leaves', withCluster(async (cluster) => {
        const { daemon, node } = await startCluster(cluster);
        const listener = await listen(daemon, 'orders.>', ANN);
        assert.equal(listener.response.headers.get('Natter-Node'), (await daemon.nodes())[0].id);
        const connection = await nats.connect({ servers: node.url, user: 'root', pass: 'toor' });
        const headers = nats.headers();
        headers.append('Shop', 'eu');
        connection.publish('orders.new', 'tea', { headers, reply: 'r' });
        assert.deepEqual(await listener.next(), { subject: 'orders.new', reply: 'r', headers: { Shop: 'eu' }, data: 'tea' });
        connection.publish('orders.large', 'x'.repeat(100_000));
        const large = await listener.next();
        assert.deepEqual([large.data.length, large.headers], [16_384, { 'Natter-Size': '100000' }]);
        connection.publish('orders.small', 'y');
        assert.equal((await listener.next()).data, 'y');
        await listener.close();
        await until(async () => (await daemon.json('/clients?search=natter-lookupd')).total === 0);
        await connection.close();
    }));

    it('counts messages that are too many to show', withCluster(async (cluster) => {
        const { daemon, node } = await startCluster(cluster, 'max_payload: 1MB');
        const listener = await listen(daemon, 'flood');
        const connection = await nats.connect({ servers: node.url });
        const timer = setInterval(() => { for (let i = 0; i < 1000; i++) connection.publish('flood', 'x'); }, 10);
        try {
            for (let i = 0; i < 2; i++) await until(async () => (await listener.next('dropped')).or_more);
        } finally {
            clearInterval(timer);
        }
        // The subscription continues when the flood is over.
        await until(async () => {
            connection.publish('flood', 'last');
            return listener.events.some(({ data }) => data === 'last');
        });
        await listener.close();
        await connection.close();
    }));

    it('ends with an event when the node stops', withCluster(async (cluster) => {
        const { daemon, node } = await startCluster(cluster, 'max_payload: 1MB');
        const listener = await listen(daemon, '>');
        await node.kill();
        assert.match((await listener.next('closed')).reason, /closed/);
        await listener.reading; // the daemon closes the stream
    }));

    it('is refused for a subject that the user may not read', withCluster(async (cluster) => {
        const { daemon } = await startCluster(cluster);
        const response = await send(daemon, '/subscribe?subject=secret', { headers: ANN });
        assert.match(`${response.status} ${await response.text()}`, /^403 Permissions Violation/);
    }));
});
