'use strict';
// Clients in their Sentinel mode know only two lookup daemons. They find a node, and move when it dies.

const { it } = require('node:test');
const assert = require('node:assert/strict');
const { once } = require('node:events');
const { Redis } = require('ioredis');
const resp = require('../resp.js');
const { pause, until, withCluster } = require('../lookupd/cluster.js');
const { spawnChild } = require('./backplane.js');

const node = [process.execPath, 'applications/sentinel.js'];
const LIBRARIES = {
    ioredis: node, ioredis6: node, 'ioredis+detector': node, 'ioredis6+detector': node, redis: node,
    'redis-py': ['/usr/bin/python3', 'applications/sentinel.py'],
};

it('clients move when their node is killed or stops, also after a daemon is killed', withCluster(async (cluster, t) => {
    const daemons = [await cluster.daemon({ hasSentinel: true }), await cluster.daemon({ hasSentinel: true })];
    for (let n = 0; n < 4; n++) await cluster.node({ hasRedis: true });
    for (const daemon of daemons) await until(async () => (await daemon.readyNodes()).length === 4);

    let errors = '';
    for (const [library, command] of Object.entries(LIBRARIES)) {
        const child = spawnChild(...command, library, ...daemons.map((daemon) => daemon.sentinelPort));
        child.stderr.on('data', (data) => { errors += `${library}: ${data}`; });
        t.after(() => child.kill('SIGKILL'));
    }

    async function untilAllAnswer(text) {
        const [{ redisPort }] = cluster.running();
        const [publisher, subscriber] = [await resp.connect(redisPort), await resp.connect(redisPort)];
        const silent = () => Object.keys(LIBRARIES).filter((library) => !subscriber.unread.includes(`\n${library} ${text}\r`));
        await subscriber.call('SUBSCRIBE', 'answered');
        await until(async () => {
            await publisher.call('PUBLISH', 'asked', text);
            await pause(50);
            return silent().length === 0;
        }).catch(() => { throw new Error(`${text}: no answer from ${silent()}\n${errors.slice(-3000)}`); });
        publisher.close();
        subscriber.close();
    }

    // All clients have the same address, and so the same node.
    async function findTheirNode() {
        const client = await resp.connect(daemons[1].sentinelPort);
        const [, port] = await client.call('SENTINEL', 'get-master-addr-by-name', 'mymaster');
        client.close();
        return cluster.running().find(({ redisPort }) => redisPort === Number(port));
    }

    await untilAllAnswer('at the start');
    await (await findTheirNode()).kill();
    await untilAllAnswer('after a kill');
    await (await findTheirNode()).stop();
    await untilAllAnswer('after a stop');
    await daemons[0].kill();
    await (await findTheirNode()).kill();
    await untilAllAnswer('without the first daemon');
}));

// Starts a daemon, two nodes, and an ioredis that listens to the daemon's events.
async function startDetector(cluster, t) {
    const daemon = await cluster.daemon({ hasSentinel: true });
    const nodes = [await cluster.node({ hasRedis: true }), await cluster.node({ hasRedis: true })];
    await until(async () => (await daemon.readyNodes()).length === 2);
    const sentinels = [{ host: '127.0.0.1', port: daemon.sentinelPort }];
    const client = new Redis({ name: 'mymaster', sentinels, failoverDetector: true }).on('error', () => {});
    t.after(() => client.disconnect());
    await Promise.all([once(client, 'ready'), once(client, 'failoverSubscribed')]);
    return { daemon, client, own: nodes.find(({ redisPort }) => redisPort === client.stream.remotePort) };
}

it('ioredis leaves a drained node that hangs', withCluster(async (cluster, t) => {
    const { daemon, client, own } = await startDetector(cluster, t);
    own.signal('SIGSTOP');
    assert.equal((await daemon.post(`/nodes/${own.name}/drain`)).status, 200);
    await until(() => client.status === 'ready' && client.stream.remotePort !== own.redisPort);
}));

// ioredis gives up for good if +switch-master arrives between its question to a Sentinel and the answer.
it('ioredis moves if it asks a daemon that has not yet seen its node die', withCluster(async (cluster, t) => {
    const { daemon, client, own } = await startDetector(cluster, t);
    const asks = new Promise((resolve) => client.once('connecting', resolve));
    daemon.signal('SIGSTOP');
    await own.kill();
    await asks;
    const outcome = new Promise((resolve) => ['ready', 'end'].forEach((name) => client.once(name, () => resolve(name))));
    daemon.signal('SIGCONT');
    assert.equal(await outcome, 'ready');
}));
