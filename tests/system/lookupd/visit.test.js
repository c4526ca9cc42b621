'use strict';
// POST /publish, /request and /listen: people use the cluster through the lookup daemon, with their own credentials.

const { describe, it } = require('node:test');
const assert = require('node:assert/strict');
const nats = require('nats');
const { OPERATOR, TIMEOUT_MS, until, withCluster } = require('./cluster.js');

const USERS = `authorization { users: [
    { user: ann, password: sesame, permissions: { publish: "orders.>", subscribe: "orders.>" } }, { user: root, password: toor } ] }`;

const post = (daemon, path, body, { login = OPERATOR, headers = {}, signal = AbortSignal.timeout(TIMEOUT_MS) } = {}) =>
    fetch(daemon.url + path, { method: 'POST', body: JSON.stringify(body), signal,
        headers: { ...(login ? { authorization: `Basic ${btoa(login)}` } : {}), ...headers } });

async function publish(daemon, body, options) {
    const response = await post(daemon, '/publish', body, options);
    return { status: response.status, ...await response.json() };
}

// Reads the event stream of POST /listen. next() waits for the next event of <type>.
async function listen(daemon, body) {
    const abort = new AbortController();
    const response = await post(daemon, '/listen', body, { signal: abort.signal });
    if (response.status !== 200) return { status: response.status, ...await response.json() };
    const events = [];
    const reading = (async () => {
        let text = '';
        for await (const chunk of response.body.pipeThrough(new TextDecoderStream())) {
            text += chunk;
            for (let end; (end = text.indexOf('\n\n')) >= 0; text = text.slice(end + 2)) {
                const found = /^event: (.*)\ndata: (.*)$/.exec(text.slice(0, end));
                if (found) events.push({ type: found[1], ...JSON.parse(found[2]) });
            }
        }
    })().catch(() => {});
    return {
        status: 200,
        events,
        reading,
        next: (type) => until(() => {
            const at = events.findIndex((event) => event.type === type);
            return at >= 0 && events.splice(at, 1)[0];
        }, `an event ${type}`),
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
        const ann = { user: 'ann', password: 'sesame' };
        assert.deepEqual(await publish(daemon, { subject: 'orders.new', payload: 'zwei Tees ☕', headers: { Shop: 'eu' },
            reply: 'orders.done', ...ann }), { status: 200, node: 'a' });
        const { value } = await messages[Symbol.asyncIterator]().next();
        assert.deepEqual([value.subject, value.string(), value.reply, value.headers.get('Shop')],
            ['orders.new', 'zwei Tees ☕', 'orders.done', 'eu']);
        await connection.close();
    }));

    it('is refused without credentials, permission or login', withCluster(async (cluster) => {
        const { daemon } = await startCluster(cluster);
        const ann = { user: 'ann', password: 'sesame' };
        const isRefused = async (body, options, status, message) => {
            const answer = await publish(daemon, body, options);
            assert.deepEqual([answer.status, answer.message], [status, message], JSON.stringify(answer));
            return answer.text;
        };
        assert.match(await isRefused({ subject: 'orders.new' }, {}, 403, 'REFUSED_BY_NODE'), /Authorization Violation/);
        assert.match(await isRefused({ subject: 'secret', ...ann }, {}, 403, 'REFUSED_BY_NODE'), /Permissions Violation/);
        await isRefused({ subject: 'orders.new', ...ann }, { login: null }, 401, 'LOGIN_REQUIRED');
        await isRefused({ subject: 'orders.new', ...ann }, { headers: { Origin: 'http://elsewhere' } }, 403, 'FOREIGN_ORIGIN');
        await isRefused({ subject: 'orders.*', ...ann }, {}, 400, 'INVALID_ARG_SUBJECT');
        await isRefused([], {}, 400, 'INVALID_BODY');
    }));

    it('fails without a node', withCluster(async (cluster) => {
        const daemon = await cluster.daemon();
        assert.deepEqual(await publish(daemon, { subject: 'a' }), { status: 503, message: 'NO_NODES' });
    }));
});

describe('requests', () => {
    it('return the reply, or say why there is none', withCluster(async (cluster) => {
        const { daemon, node } = await startCluster(cluster, 'max_payload: 1MB');
        const connection = await nats.connect({ servers: node.url });
        connection.subscribe('echo', { callback: (error, message) => message.respond(message.data, { headers: message.headers }) });
        connection.subscribe('mute', { callback: () => {} });
        await connection.flush();
        const request = async (body) => {
            const response = await post(daemon, '/request', body);
            return { status: response.status, ...await response.json() };
        };
        const { reply } = await request({ subject: 'echo', payload: 'tea', headers: { Shop: 'eu' }, timeout_ms: TIMEOUT_MS / 2 });
        assert.deepEqual([reply.payload, reply.headers], ['tea', [['Shop', 'eu']]]);
        assert.deepEqual(await request({ subject: 'nobody' }), { status: 503, message: 'NO_RESPONDERS', text: 'nobody subscribes to this subject' });
        assert.deepEqual(await request({ subject: 'mute', timeout_ms: 50 }), { status: 504, message: 'NO_REPLY', text: 'no reply arrived in time' });
        await connection.close();
    }));
});

describe('listening', () => {
    it('shows messages until the page leaves', withCluster(async (cluster) => {
        const { daemon, node } = await startCluster(cluster);
        const listener = await listen(daemon, { subject: 'orders.>', user: 'ann', password: 'sesame' });
        assert.equal((await listener.next('listening')).node, 'a');
        const connection = await nats.connect({ servers: node.url, user: 'root', pass: 'toor' });
        const headers = nats.headers();
        headers.append('Shop', 'eu');
        connection.publish('orders.new', 'tea', { headers, reply: 'r' });
        assert.deepEqual(await listener.next('message'), { type: 'message', subject: 'orders.new', reply: 'r',
            headers: [['Shop', 'eu']], payload: 'tea', size: 3, truncated: false });
        connection.publish('orders.large', 'x'.repeat(100_000));
        const { payload, size, truncated } = await listener.next('message');
        assert.deepEqual([payload.length < 20_000, size, truncated], [true, 100_000, true]);
        connection.publish('orders.small', 'y');
        assert.equal((await listener.next('message')).payload, 'y');
        await listener.close();
        await until(async () => (await daemon.nodes())[0].load.connections === 1);
        await connection.close();
    }));

    it('counts messages that are too many to show', withCluster(async (cluster) => {
        const { daemon, node } = await startCluster(cluster, 'max_payload: 1MB');
        const listener = await listen(daemon, { subject: 'flood' });
        await listener.next('listening');
        const connection = await nats.connect({ servers: node.url });
        const timer = setInterval(() => { for (let i = 0; i < 1000; i++) connection.publish('flood', 'x'); }, 10);
        for (let i = 0; i < 3; i++) assert.equal((await listener.next('dropped')).or_more, true);
        clearInterval(timer);
        // The subscription continues when the flood is over.
        await until(async () => {
            connection.publish('flood', 'last');
            return listener.events.some(({ payload }) => payload === 'last');
        });
        await listener.close();
        await connection.close();
    }));

    it('ends with an event when the node stops', withCluster(async (cluster) => {
        const { daemon, node } = await startCluster(cluster, 'max_payload: 1MB');
        const listener = await listen(daemon, { subject: '>' });
        await listener.next('listening');
        await node.kill();
        assert.match((await listener.next('ended')).reason, /closed/);
        await listener.reading; // the daemon closes the stream
    }));

    it('is refused for a subject that the user may not read', withCluster(async (cluster) => {
        const { daemon } = await startCluster(cluster);
        const { status, message, text } = await listen(daemon, { subject: 'secret', user: 'ann', password: 'sesame' });
        assert.deepEqual([status, message], [403, 'REFUSED_BY_NODE']);
        assert.match(text, /Permissions Violation/);
    }));
});
