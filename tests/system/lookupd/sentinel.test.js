'use strict';
// The daemon as a Sentinel, byte by byte. ../frameworks/sentinel.test.js has real clients.

const { describe, it } = require('node:test');
const assert = require('node:assert/strict');
const resp = require('../resp.js');
const { until, withCluster } = require('./cluster.js');

const PATIENT = { hasSentinel: true, gate: 'timeout: 60s' };
const ADDRESS = ['SENTINEL', 'get-master-addr-by-name', 'mine'];
const addressOf = (node) => ['127.0.0.1', String(node.redisPort)];
const connect = (daemon, from = 1) => resp.connect(daemon.sentinelPort, { localAddress: `127.0.0.${from}` });

// Returns the port to which the daemon sends a client at 127.0.0.<from>.
async function ask(daemon, from) {
    const client = await connect(daemon, from);
    const address = await client.call(...ADDRESS);
    client.close();
    return Number(address[1]);
}

async function addNodes(cluster, count, options = {}) {
    const nodes = [];
    while (nodes.length < count) nodes.push(await cluster.node({ hasRedis: true, ...options }));
    for (const daemon of cluster.daemons)
        await until(async () => (await daemon.readyNodes()).length === cluster.running().length);
    return nodes;
}

async function listen(daemon, from) {
    const client = await connect(daemon, from);
    assert.deepEqual(await client.call('PSUBSCRIBE', '*'), ['psubscribe', '*', 1]);
    return client;
}

const event = (channel, ...words) => ['pmessage', '*', channel, words.flat().join(' ')];
const assertSilent = async (client) => assert.deepEqual(await client.call('PING'), ['pong', '']);

async function assertMoved(client, name, from, to) {
    assert.deepEqual(await client.next(), event('+sdown', 'master', name, addressOf(from)));
    assert.deepEqual(await client.next(), event('+switch-master', name, addressOf(from), addressOf(to)));
    await assertSilent(client);
}

// Each daemon waits for two seconds before it answers, so the tests run at the same time.
describe('a lookup daemon as a Sentinel', { concurrency: true }, () => {
    it('answers the commands of clients in both protocols', withCluster(async (cluster) => {
        const daemon = await cluster.daemon(PATIENT);
        const client = await connect(daemon);
        const text = (...words) => { client.send(...words); return client.nextText(); };
        await addNodes(cluster, 1, { hasRedis: false });
        assert.equal(await text(...ADDRESS), '*-1\r\n');
        assert.deepEqual(await client.call('SENTINEL', 'masters'), []);
        assert.match(await client.call('SENTINEL', 'master', 'mine'), /^-ERR No such master/);

        const [node] = await addNodes(cluster, 1, { name: 'a' });
        const { id } = (await daemon.nodes()).find(({ name }) => name === 'a');
        const master = (name) => ['name', name, 'ip', '127.0.0.1', 'port', String(node.redisPort), 'runid', id,
            'flags', 'master', 'num-slaves', '0', 'num-other-sentinels', '0', 'quorum', '1'];
        for (const [command, answer] of [
            [ADDRESS.join(' '), addressOf(node)], ['sentinel MASTER mine', master('mine')],
            ['SENTINEL masters', [master('shop')]], ['SENTINEL sentinels mine', []], ['SENTINEL replicas mine', []],
            ['SENTINEL slaves mine', []], ['ROLE', ['sentinel', ['shop']]], ['PING', '+PONG'], ['AUTH any', '+OK'],
            ['CLIENT SETNAME me', '+OK'], ['CLIENT SETINFO LIB-NAME x', '+OK'],
            ['SENTINEL', "-ERR wrong number of arguments for 'sentinel' command"],
            ['SENTINEL master', "-ERR wrong number of arguments for 'sentinel|master' command"],
            ['SENTINEL failover mine', "-ERR unknown subcommand 'failover'. Try SENTINEL HELP."],
            ['PUBLISH a b', "-ERR unknown command 'PUBLISH', this port is only a Sentinel"],
            ['UNSUBSCRIBE', ['unsubscribe', null, 0]], ['SUBSCRIBE a', ['subscribe', 'a', 1]],
            ['SUBSCRIBE a', ['subscribe', 'a', 1]], ['PSUBSCRIBE a', ['psubscribe', 'a', 2]],
            ['UNSUBSCRIBE', ['unsubscribe', 'a', 1]], ['PING x', ['pong', 'x']],
        ]) assert.deepEqual(await client.call(...command.split(' ')), answer, command);
        assert.match(await client.call('ROLE'), /^-ERR Can't execute 'role'/);
        assert.deepEqual(await client.call('PUNSUBSCRIBE', 'a'), ['punsubscribe', 'a', 0]);

        assert.match(await text('HELLO', '3'), /^%6\r\n.*mode\r\n\$8\r\nsentinel\r\n/s);
        assert.match(await text('SUBSCRIBE', 'a'), /^>3\r\n/);
        assert.match(await text('SENTINEL', 'master', 'mine'), /^%8\r\n/);
        await node.kill();
        await until(async () => await text(...ADDRESS) === '_\r\n');
        assert.equal(await client.call('QUIT'), '+OK');
        assert.equal(await client.closed(), '');
    }));

    it('spreads clients as other daemons do, and moves only those of a dead node', withCluster(async (cluster) => {
        const daemons = [await cluster.daemon(PATIENT), await cluster.daemon(PATIENT)];
        const nodes = await addNodes(cluster, 3);
        const clients = Array.from({ length: 60 }, (_, index) => index + 1);
        const askAll = (daemon) => Promise.all(clients.map((from) => ask(daemon, from)));
        const nodeAt = (port) => nodes.find((node) => node.redisPort === port);
        const listeners = await Promise.all(clients.map((from) => listen(daemons[1], from)));
        const before = await askAll(daemons[0]);
        assert.equal(new Set(before).size, 3);
        assert.deepEqual(await askAll(daemons[1]), before);

        await nodes[0].kill();
        await until(async () => (await daemons[1].readyNodes()).length === 2);
        for (const [index, port] of (await askAll(daemons[1])).entries()) {
            if (before[index] === nodes[0].redisPort) {
                await assertMoved(listeners[index], 'shop', nodes[0], nodeAt(port));
            } else {
                assert.equal(port, before[index]);
                await assertSilent(listeners[index]);
            }
        }
    }));

    it('moves clients when their node is drained, and not when one joins', withCluster(async (cluster) => {
        const daemon = await cluster.daemon({ ...PATIENT, lines: 'zones { "127.0.0.0/8": near }' });
        const [far] = await addNodes(cluster, 1, { zone: 'far' });
        assert.equal(await ask(daemon), far.redisPort);
        const client = await listen(daemon);
        const [near] = await addNodes(cluster, 1, { zone: 'near' });
        await assertSilent(client);
        assert.equal(await ask(daemon), near.redisPort);

        assert.equal((await daemon.post(`/nodes/${far.name}/drain`)).status, 200);
        await assertMoved(client, 'mine', far, near);
    }));

    it('tells a client that subscribes late, and one that had to wait for a node', withCluster(async (cluster) => {
        const daemon = await cluster.daemon(PATIENT);
        const [first] = await addNodes(cluster, 1);
        assert.equal(await ask(daemon), first.redisPort);
        await first.kill();
        await until(async () => (await daemon.nodes()).length === 0);
        const client = await listen(daemon);
        assert.deepEqual(await client.next(), event('+sdown', 'master', 'mine', addressOf(first)));
        await assertSilent(client);
        const [second] = await addNodes(cluster, 1);
        await assertMoved(client, 'mine', first, second);

        // Another program on the same machine has asked in between.
        assert.equal(await ask(daemon), second.redisPort);
        const late = await listen(daemon);
        assert.deepEqual(await late.next(), event('+sdown', 'master', 'mine', addressOf(first)));
        await assertSilent(late);
    }));

    it('closes clients that are silent or exceed a limit, and keeps the others', withCluster(async (cluster) => {
        const daemon = await cluster.daemon({ hasSentinel: true });
        const stays = await listen(daemon);
        for (const [input, output] of [
            ['', /^$/], ['*1\r\n$4\r\nPI', /^$/], ['POST / HTTP/1.1\r\nPING\r\n', /^$/],
            ['*1\r\n+PING\r\n', /^-ERR Protocol error: expected '\$', got '\+'\r\n$/],
            ['*2\r\n$4\r\nPING\r\n$16385\r\n', /^-ERR command is too large\r\n$/],
            [resp.encode('SUBSCRIBE', 'x'.repeat(49)), /^-ERR too many subscriptions, or/],
            [resp.encode('SUBSCRIBE', ...Array(33).keys()), /:32\r\n-ERR too many subscriptions/],
        ].map(([text, pattern]) => [connect(daemon).then((client) => { client.write(text); return client; }), pattern]))
            assert.match(await (await input).closed(), output);
        await assertSilent(stays);
        const long = 'x'.repeat(16000);
        assert.deepEqual(await stays.call('PING', long), ['pong', long]);
    }));
});
