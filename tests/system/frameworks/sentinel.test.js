'use strict';
// Clients in their Sentinel mode know only two lookup daemons. They find a node, and move when it dies.

const { it } = require('node:test');
const resp = require('../resp.js');
const { pause, until, withCluster } = require('../lookupd/cluster.js');
const { spawnChild } = require('./backplane.js');

const node = [process.execPath, 'applications/sentinel.js'];
const LIBRARIES = { ioredis: node, ioredis6: node, redis: node, 'redis-py': ['/usr/bin/python3', 'applications/sentinel.py'] };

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
