'use strict';
// Under memory pressure, a subscriber counts only with its part of the messages that it shares with others.
//
// tests/integration/run gives this test socket buffers of a fixed size. Otherwise the kernel could enlarge them at any
// time, and take over a whole backlog.

const { it } = require('node:test');
const assert = require('node:assert/strict');
const { startMember, until } = require('../../support/harness');
const { join, pub, say, times } = require('../../support/js/memory.js');

it('closes a stalled subscriber with its own copy, and not those that share a larger backlog', async (t) => {
    const node = await startMember(t, `max_memory: 64mb, write_deadline: "10m"
        work_queues: [ { subject: jobs, group: workers, max_pending: 1gb, max_wait: 10m } ]`);
    const named = async (name) => (await node.page('connz')).connections.filter((c) => c.name === name);
    const subscriber = async (name) => (await join(node, { name }, `SUB ${name} 1\r\n`)).pause();
    const publisher = await join(node);
    const stalled = await Promise.all([subscriber('own'), ...times(60, () => subscriber('shared'))]);
    for (const [name, bytes] of [['shared', 600_000], ['own', 300_000]])
        while ((await named(name))[0].pending_bytes < bytes) await say(publisher, pub(name, 100_000));
    while (!node.log.includes('slow_publishers')) await say(publisher, pub('jobs', 100_000));

    await until(() => /memory.closed.*name="own"/.test(node.log));
    assert.equal((await named('shared')).length, 60, node.log);
    stalled.forEach((socket) => socket.resetAndDestroy());
});
