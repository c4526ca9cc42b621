'use strict';
// natter.js against a cluster behind a round-robin proxy, and other libraries that read kept messages.

const { describe, it } = require('node:test');
const assert = require('node:assert/strict');
const { once } = require('node:events');
const fs = require('node:fs');
const http = require('node:http');
const { fetchEventSource } = require('@microsoft/fetch-event-source');
const { EventSource } = require('eventsource');
const nats = require('nats');
const { clusterBlock, pause, startNode, until } = require('../../harness');
const { tokenEntry, tokenOf } = require('./tokens.js');

const SOURCE = fs.readFileSync(require.resolve('../../../node/protocols/http/script/natter.js'), 'utf8');
const CONFIG = `
    accounts {
        WEB { users: [ { user: web, password: x } ], imports: [ { stream: { account: SHOP, subject: "orders.*" } } ]
              last_value: [ { subject: "room.*", keep: 10000 }, "price.*"
                            { subject: "online.*", ends_with_client: true, grace: "30s" } ] }
        SHOP { users: [ { user: shop, password: x } ], exports: [ { stream: "orders.*" } ]
               last_value: [ { subject: "orders.*", keep: 10000 } ] }
    }
    authorization { timeout: 45, tokens: [ ${tokenEntry(`account: WEB, confirm_subscriptions: true, permissions {
        subscribe: [ "room.{{rooms}}", "orders.*", "price.*", "online.*", "plain.>", "_INBOX.>" ]
        publish: [ "online.{{sub}}", "plain.>" ] }`)} ] }`;

const numbers = (count, first = 0) => Array.from({ length: count }, (_, i) => String(first + i));
const basic = (user) => ({ authorization: `Basic ${btoa(`${user}:x`)}` });
const inSeconds = (seconds) => Math.ceil(Date.now() / 1000) + seconds;

// Nodes behind a proxy. The backend publishes at the last node.
class Site {
    nodes = [];
    queries = []; // of all requests
    streams = new Set(); // { from, to } of the open responses
    intercept; // (query, response) returns true if it has handled a request
    cleanups = [];

    static async start(t, count = 1) {
        const site = new Site();
        t.after(() => Promise.all(site.cleanups.map((cleanup) => cleanup())));
        while (site.nodes.length < count) {
            const routes = site.nodes.map(({ routePort }) => routePort);
            const config = (node) => `${CONFIG}\n${count > 1 ? clusterBlock(node, routes) : ''}`;
            site.nodes.push(await startNode(config, 'no_tls: true, http: true', { killAfter: t }));
        }
        for (const node of site.nodes)
            await until(async () => (await node.page('routez')).num_routes === count - 1 && (await node.fetch('readyz')).ok);
        const proxy = http.createServer({ keepAliveTimeout: 0 }, (request, response) => site.forward(request, response));
        await once(proxy.listen(0, '127.0.0.1'), 'listening');
        site.cleanups.push(() => proxy.close(), () => proxy.closeAllConnections());
        return Object.assign(site, { url: `http://127.0.0.1:${proxy.address().port}` });
    }

    forward(request, to) {
        const { method, headers, url: path } = request;
        const port = this.nodes[this.queries.length % this.nodes.length].websocketPort;
        this.queries.push(new URL(path, this.url).searchParams);
        if (this.intercept?.(this.queries.at(-1), to)) return;
        const upstream = http.request({ host: '127.0.0.1', port, method, headers, path, agent: false }, (from) => {
            const stream = { from, to };
            this.streams.add(stream);
            to.on('close', () => this.streams.delete(stream));
            from.on('error', () => to.destroy()).pipe(to.writeHead(from.statusCode, from.headers));
        });
        to.on('close', () => upstream.destroy());
        request.pipe(upstream).on('error', () => (to.headersSent ? to.destroy() : to.writeHead(502).end()));
    }

    answerWith502() { this.intercept = (query, response) => response.writeHead(502).end(); }

    cutStreams() { this.streams.forEach(({ to }) => to.destroy()); }

    silenceStreams() { this.streams.forEach(({ from }) => from.unpipe()); }

    // Publishes all payloads in one batch.
    async publish(subject, ...payloads) {
        const response = await fetch(`http://127.0.0.1:${this.nodes.at(-1).websocketPort}/publish`, {
            method: 'POST', headers: basic(subject.startsWith('orders') ? 'shop' : 'web'),
            body: payloads.map((data) => `${JSON.stringify({ subject, data })}\n`).join(''),
        });
        assert.ok(response.ok);
    }

    // Publishes rising numbers to each subject while <action> runs, and once more. Returns these numbers.
    async withTraffic(subjects, action) {
        let [count, isDone] = [0, false];
        const round = (number) => Promise.all(subjects.map((subject) => this.publish(subject, String(number))));
        const rounds = async () => { while (!isDone) await Promise.all([round(count++), pause(20)]); };
        await Promise.all([rounds(), action().finally(() => { isDone = true; })]);
        await round(count++);
        return numbers(count);
    }

    // Returns a client of Ann, with the list <states>. <constants> replace those of the script.
    async connect(claims = () => ({}), constants = {}) {
        const source = SOURCE.replace(/^const (\w+) = (\w+)/gm, (_, name, value) => `const ${name} = ${constants[name] ?? value}`);
        const { connect } = await import(`data:text/javascript,${encodeURIComponent(`${source}//# sourceURL=natter.js`)}`);
        const states = [];
        const token = async () => tokenOf('ann', { rooms: ['a', 'b', 'c'], ...claims() });
        const natter = connect({ url: this.url, token, onstate: (state) => states.push(state) });
        this.cleanups.push(() => natter.close());
        return Object.assign(natter, { states });
    }
}

// Returns a subscription when it is live or refused. Its list <got> has the payloads, and other events as words.
async function subscribe(natter, pattern, options) {
    const got = [];
    let isLive = false;
    const sub = natter.subscribe(pattern, {
        onlive: () => { isLive = true; },
        ongap: () => got.push('gap'),
        onrefused: () => got.push('refused'),
        ondeleted: pattern.startsWith('price') ? ({ subject }) => got.push(`no ${subject}`) : undefined,
        ...options,
    }, ({ data }) => got.push(data));
    await until(() => isLive || got.includes('refused'));
    return { ...sub, got };
}

const subscribeAll = (natter, ...patterns) => Promise.all(patterns.map((pattern) => subscribe(natter, pattern)));

function watchPeople(natter, options) {
    const got = [];
    natter.presence('online.*', { as: 'online.ann', ...options }, (people) => got.push([...people.keys()].sort().join()));
    return { got };
}

async function receives({ got }, expected) {
    await until(() => got.length >= expected.length).catch(() => {});
    assert.deepEqual(got, expected);
}

// A planned change loses no plain message, but an overloaded machine can miss the seconds that it has for one.
async function receivesPlain(natter, sub, sent) {
    if (process.env.NATTER_TIMED) assert.deepEqual(natter.states, ['live']);
    if (natter.states.length === 1) await receives(sub, sent);
    assert.equal(new Set(sub.got).size, sub.got.length);
}

describe('natter.js', { concurrency: 3 }, () => {
    it('renews tokens without a loss, a duplicate or a flicker', async (t) => {
        const site = await Site.start(t, 2);
        const renewals = () => site.queries.filter((query) => query.get('values') === 'false').length;
        const natter = await site.connect(() => (renewals() < 1 ? { exp: inSeconds(6) } : {}));
        const people = watchPeople(natter);
        const [room, plain, price] = await subscribeAll(natter, 'room.a', 'plain.a', 'price.a');
        const sent = await site.withTraffic(['room.a', 'plain.a', 'price.a'],
            () => until(() => renewals() > 0 && site.queries.length > 2 && site.streams.size === 1));
        await receives(room, sent);
        await receivesPlain(natter, plain, sent);
        await until(() => price.got.at(-1) === sent.at(-1));
        await receives(people, ['online.ann']);
        assert.ok(site.queries.every((query) => !query.has('until') && query.get('lifetime') <= 60));
    });

    it('joins and leaves under traffic, also in an imported stream', async (t) => {
        const site = await Site.start(t, 2);
        const natter = await site.connect(undefined, { OVERLAP_MS: 2000 });
        const [first, plain, left] = await subscribeAll(natter, 'room.a', 'plain.a', 'room.c');
        let joined;
        const sent = await site.withTraffic(['room.a', 'room.b', 'room.c', 'orders.a', 'plain.a'], async () => {
            await until(() => left.got.length > 5);
            joined = await subscribeAll(natter, 'room.b', 'orders.a');
            left.close();
            left.got.length = 0;
            joined.push(...await subscribeAll(natter, 'room.a', 'orders.*'));
            await until(() => site.streams.size === 1);
        });
        for (const sub of [first, plain, ...joined]) await receives(sub, sent);
        assert.deepEqual([left.got, natter.states], [[], ['live']]);
    });

    it('leaves a draining node, and survives a killed one', async (t) => {
        const site = await Site.start(t, 3);
        const natter = await site.connect();
        const people = watchPeople(natter);
        const [a, b, plain] = await subscribeAll(natter, 'room.a', 'room.b', 'plain.a');
        const sent = await site.withTraffic(['room.a', 'plain.a'], async () => {
            const [old] = site.streams;
            site.nodes[0].signal('SIGUSR2');
            await until(() => !site.streams.has(old));
        });
        assert.ok(site.queries.every((query) => query.get('values') === 'true'), 'the next node may have other values');
        await receives(a, sent);
        await receivesPlain(natter, plain, sent);
        await receives(b, await site.withTraffic(['room.b'], async () => {
            await site.nodes[1].kill();
            await until(() => b.got.length > 20);
        }));
        await receives(people, ['online.ann']);
    });

    it('gives each subscription its own last messages', async (t) => {
        const site = await Site.start(t);
        for (const room of 'abc') await site.publish(`room.${room}`, ...numbers(5));
        const natter = await site.connect();
        const [a, b] = await Promise.all([subscribe(natter, 'room.a', { last: 2 }), subscribe(natter, 'room.b', { last: 2 })]);
        const c = await subscribe(natter, 'room.c', { last: 0 });
        for (const room of 'abc') await site.publish(`room.${room}`, '');
        for (const sub of [a, b]) await receives(sub, ['3', '4', '']);
        await receives(c, ['']);
    });

    it('counts `last` from the call, and lets a publish follow the subscriptions before it', async (t) => {
        const site = await Site.start(t);
        const natter = await site.connect();
        await site.publish('room.a', 'old');
        site.answerWith502();
        const joining = subscribe(natter, 'room.a', { last: 0 });
        await until(() => site.queries.length > 5);
        await pause(1500); // the node cannot know how long a request was on its way
        await site.publish('room.a', 'new');
        site.intercept = undefined;
        await receives(await joining, ['new']);
        const [plain] = await Promise.all([subscribe(natter, 'plain.a'), natter.publish('plain.a', 'own')]);
        await receives(plain, ['own']);
    });

    it('tries a refused presence again, and takes a wildcard in a subject literally', async (t) => {
        const site = await Site.start(t);
        const claims = { sub: 'eve' };
        const natter = await site.connect(() => claims);
        const people = watchPeople(natter, { onrefused() {} });
        await receives(people, ['']);
        claims.sub = 'ann';
        const [one, all] = await subscribeAll(natter, 'orders.a', 'orders.*');
        await receives(people, ['', 'online.ann']);
        const shop = await nats.connect({ servers: site.nodes[0].address, user: 'shop', pass: 'x' });
        shop.publish('orders.*', 'star');
        await shop.drain();
        await receives(all, ['star']);
        assert.deepEqual(one.got, []);
    });

    it('joins a hundred times at once, and has no gap after its last room', async (t) => {
        const site = await Site.start(t);
        const natter = await site.connect();
        const [plain, room] = await subscribeAll(natter, 'plain.a', 'room.a');
        const orders = [];
        const sent = await site.withTraffic(['orders.7', 'room.a'],
            async () => orders.push(...await subscribeAll(natter, ...numbers(100).map((i) => `orders.${i}`))));
        for (const sub of [room, orders[7]]) await receives(sub, sent);
        assert.ok(site.queries.at(-1).get('last_event_id').length < 100);
        for (const sub of [room, ...orders]) sub.close();
        await until(() => site.queries.at(-1).getAll('subject').length === 1);
        await receives(await subscribe(natter, 'room.a', { last: 1 }), sent.slice(-1));
        assert.deepEqual(plain.got, []);
    });

    it('delivers once to each of overlapping and equal patterns', async (t) => {
        const site = await Site.start(t);
        const [, ...subs] = await subscribeAll(await site.connect(), 'bad..subject', 'plain.*.b', 'plain.a.*', 'plain.a.*', 'plain.>');
        await site.publish('plain.a.b', ...'xyxxz');
        await site.publish('plain.a.b', 'end');
        for (const sub of subs) await receives(sub, [...'xyxxz', 'end']);
    });

    it('reports only differences after an outage with 502', async (t) => {
        const site = await Site.start(t);
        for (const name of 'abc') await site.publish(`price.${name}`, name);
        const natter = await site.connect();
        const [prices, room] = await subscribeAll(natter, 'price.*', 'room.a');
        site.answerWith502();
        site.cutStreams();
        await Promise.all([site.publish('price.a', 'new'), site.publish('price.b', ''), site.publish('room.a', 'missed')]);
        await until(() => site.queries.length > 3);
        site.intercept = undefined;
        await receives(prices, [...'abc', 'new', 'no price.b']);
        await receives(room, ['missed']);
        assert.deepEqual(natter.states, ['live', 'reconnecting', 'live']);
    });

    it('keeps the old stream while a join fails, and repeats no broken history', async (t) => {
        const site = await Site.start(t);
        await site.publish('room.b', 'old');
        const natter = await site.connect();
        const room = await subscribe(natter, 'room.a');
        site.answerWith502();
        const joining = subscribe(natter, 'room.b');
        const sent = await site.withTraffic(['room.a'], () => until(() => site.queries.length > 3));
        await receives(room, sent);
        site.intercept = (query, response) => {
            if (query.get('subject') !== 'room.b') return false;
            site.intercept = undefined;
            return response.end('id: x\ndata: {"subject":"room.b","data":"old"}\n\n');
        };
        await receives(await joining, ['old']);
        assert.deepEqual([room.got, natter.states], [sent, ['live']]);
    });

    it('replaces a silent stream and a hanging request', async (t) => {
        const site = await Site.start(t);
        const room = await subscribe(await site.connect(undefined, { SILENCE_MS: 1000, RESPONSE_TIMEOUT_MS: 2000 }), 'room.a');
        const hanging = site.queries.length + 1;
        site.intercept = () => site.queries.length === hanging;
        site.silenceStreams();
        await site.publish('room.a', 'missed');
        await receives(room, ['missed']);
    });

    it('closes a response that comes after its timeout, even if fetch() has lost its signal', async (t) => {
        const site = await Site.start(t);
        const deafFetch = '500, fetch = (url, init) => globalThis.fetch(url, { ...init, signal: null })';
        const natter = await site.connect(undefined, { RESPONSE_TIMEOUT_MS: deafFetch });
        const responses = [];
        site.intercept = (query, response) => responses.push(response);
        natter.subscribe('room.a', () => {});
        await until(() => responses.length > 1);
        natter.close();
        responses[0].write(':\n');
        await until(() => responses[0].destroyed);
    });

    it('corrects values if a join replaces a silent stream', async (t) => {
        const site = await Site.start(t);
        for (const name of 'abc') await site.publish(`price.${name}`, name);
        const natter = await site.connect();
        const prices = await subscribe(natter, 'price.*');
        site.silenceStreams();
        await Promise.all([site.publish('price.a', 'new'), site.publish('price.b', '')]);
        await subscribe(natter, 'plain.a');
        await receives(prices, [...'abc', 'new', 'no price.b']);
    });

    it('repeats no plain message that the new stream brings seconds late', async (t) => {
        const site = await Site.start(t);
        const natter = await site.connect(undefined, { OVERLAP_MS: 2000 });
        const plain = await subscribe(natter, 'plain.a');
        await subscribe(natter, 'plain.b');
        const { from, to } = [...site.streams].at(-1);
        from.unpipe();
        await site.publish('plain.a', 'once');
        await pause(7000); // longer than the change takes
        from.pipe(to);
        await site.publish('plain.a', 'end');
        await receives(plain, ['once', 'end']);
    });

    it('reports a lost permission to that subscription alone', async (t) => {
        const site = await Site.start(t);
        const claims = { exp: 1 };
        const natter = await site.connect(() => claims);
        const refusals = [];
        const people = watchPeople(natter, { as: 'online.bob', onrefused: ({ subject }) => refusals.push(subject) });
        await until(() => natter.state === 'unauthorized');
        delete claims.exp;
        const [a, b] = await subscribeAll(natter, 'room.a', 'room.b');
        claims.rooms = ['a'];
        site.cutStreams();
        await receives(b, ['refused']);
        await Promise.all([site.publish('room.a', 'still'), site.publish('online.eve', 'here')]);
        await receives(a, ['still']);
        await receives(people, ['', 'online.eve']);
        assert.deepEqual(refusals, ['online.bob']);
    });

    it('repeats a publish only after 401 or 403, and survives an exception in a callback', async (t) => {
        const site = await Site.start(t);
        const claims = [{ exp: 1 }];
        const natter = await site.connect(() => claims.pop());
        await natter.publish('plain.first', 'x');
        await assert.rejects(natter.publish('room.a', 'x'), { status: 403 });
        await assert.rejects(natter.request('plain.nobody', 'x'), { status: 503 });
        site.answerWith502();
        await assert.rejects(natter.publish('plain.a', 'x'), { status: 502 });
        assert.equal(site.queries.length, 6);
        await assert.rejects(natter.publish('plain.a', { a: 1 }), TypeError);
        site.intercept = undefined;

        natter.subscribe('plain.a', () => { throw 'an expected exception'; });
        const service = await nats.connect({ servers: site.nodes[0].address, user: 'web', pass: 'x' });
        site.cleanups.push(() => service.close());
        service.subscribe('plain.ask', { callback: (error, message) => message.respond(message.headers.get('lang')) });
        await service.flush();
        const plain = await subscribe(natter, 'plain.a');
        await natter.publish('plain.a', Uint8Array.of(255));
        await receives(plain, [Uint8Array.of(255)]);
        assert.equal(await natter.request('plain.ask', '', { headers: { lang: 'en' }, timeoutMs: 45_000 }), 'en');
        natter.close();
        await until(() => site.streams.size === 0);
    });
});

describe('other readers', { concurrency: 2 }, () => {
    it('eventsource and fetch-event-source resume from an id without a message', async (t) => {
        const site = await Site.start(t);
        const url = `${site.url}/subscribe?subject=room.a`;
        const [first, second] = [{ got: [] }, { got: [] }];
        const fetchFor = (reader) => (input, init) => {
            reader.resumed = { id: new Headers(init.headers).get('last-event-id'), expected: reader.id };
            return fetch(input, { ...init, headers: { ...init.headers, ...basic('web') } });
        };
        const source = new EventSource(url, { fetch: fetchFor(first) });
        source.onmessage = ({ data }) => first.got.push(JSON.parse(data).data);
        source.addEventListener('id', ({ lastEventId }) => { first.id = lastEventId; });

        const abort = new AbortController();
        Object.assign(globalThis, { window: { setTimeout, clearTimeout }, document: new EventTarget() });
        fetchEventSource(url, { fetch: fetchFor(second), signal: abort.signal, onclose: assert.fail, onmessage({ event, id, data }) {
            if (event === 'id') second.id = id;
            if (event === '') second.got.push(data && JSON.parse(data).data);
        } });
        site.cleanups.push(() => source.close(), () => abort.abort());

        await site.withTraffic(['room.b'], () => until(() => first.id && second.id));
        site.cutStreams();
        await site.publish('room.a', 'missed');
        for (const reader of [first, second]) {
            await receives(reader, ['missed']);
            assert.equal(reader.resumed.id, reader.resumed.expected);
        }
    });

    it('nats.js misses nothing with its default reconnect', async (t) => {
        const site = await Site.start(t, 2);
        const client = await nats.connect({ servers: site.nodes[0].address, user: 'web', pass: 'x' });
        site.cleanups.push(() => client.close());
        const got = new Set();
        client.subscribe('$SYS.CATCH_UP');
        client.subscribe('room.a', { callback: (error, message) => got.add(message.string()) });
        await client.flush();
        const sent = await site.withTraffic(['room.a'], async () => {
            await until(() => got.size > 5);
            await site.nodes[0].kill();
            const count = got.size;
            await until(() => got.size > count + 20);
        });
        await until(() => got.has(sent.at(-1)));
        assert.deepEqual([...got], sent);
    });
});
