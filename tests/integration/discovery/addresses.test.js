'use strict';
// The address of an instance on a machine with several. ../run adds 10.0.0.1 to the network namespace of this test.

const { it } = require('node:test');
const assert = require('node:assert/strict');
const { once } = require('node:events');
const net = require('node:net');
const nats = require('nats');
const { TIMEOUT_MS, programs, spawnChild, until, withCluster } = require('../../support/harness');

it('a sidecar keeps its address when it reconnects from another one', withCluster(async (cluster, t) => {
    const daemon = await cluster.daemon();
    const [first, second] = [await cluster.node(), await cluster.node()];
    await cluster.isMeshed();
    const proxy = net.createServer((socket) => {
        socket.on('error', () => {}).pipe(net.connect(first.port, '127.0.0.1').on('error', () => socket.destroy())).pipe(socket);
    }).listen(0, '10.0.0.1').unref();
    await once(proxy, 'listening');
    const sidecar = spawnChild(programs.natter, ['register', 'web', '--connections', '1', '-s', `10.0.0.1:${proxy.address().port}`],
        { stdio: 'ignore' });
    t.after(() => sidecar.kill());
    const instanceAt = ({ name }) => until(async () => (await daemon.json('/services/web?status=ok')).instances.find(({ node }) => node.name === name));

    assert.equal((await instanceAt(first)).address, '10.0.0.1');
    await first.kill();
    await instanceAt(second);
    const client = await nats.connect({ servers: second.url });
    t.after(() => client.close());
    assert.equal((await client.request('$SRV.INFO.web', '', { timeout: TIMEOUT_MS })).json().metadata.address, '10.0.0.1');
}));
