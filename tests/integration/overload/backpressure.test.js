'use strict';
// Backpressure lets a burst reach consumers that are slow for a while, without delaying a service's requests too much.
// Most tests replay scenarios of compare/ against natter alone.

const assert = require('node:assert/strict');
const { once } = require('node:events');
const { it } = require('node:test');
const { programs, startNode } = require('../../support/harness');
const { join, pub, say } = require('../../support/js/memory.js');
const { runScenario } = require('./compare/runner.js');
const { namedScenario } = require('./compare/scenarios.js');

const QUIET_MS = 10_000; // a busy machine may deliver nothing for a while
const isTimed = Boolean(process.env.NATTER_TIMED);

async function assertHarmless(name) {
    const scenario = { ...namedScenario(name), shards: Number(process.env.NATTER_SHARDS ?? 1) };
    const { error, logs, closed, expected, received, services } = await runScenario(scenario, programs.node, QUIET_MS);
    const check = (isTrue, text) => assert.ok(isTrue, `${text}\n${logs.map((log) => log.slice(-2000)).join('---\n')}`);
    check(!error, error);
    check(closed === 0, `${closed} clients were closed`);
    check(expected > 0 && received === expected, `${received} of ${expected} messages arrived`);
    for (const { timeouts, requests } of isTimed ? services : [])
        check(timeouts === 0, `${timeouts} of ${requests} requests timed out`);
}

it('a burst reaches a subscriber that pauses beside a fast one', () => assertHarmless('pausing_subscriber'));

it('a burst reaches a slow leaf node through another hub', () => assertHarmless('burst_through_hub'));

it('a backend that is closed for being slow gets its pending messages, although it is sending', async (t) => {
    const node = await startNode('max_pending: 4mb, write_deadline: "10s"', undefined, { killAfter: t });
    const [reader, publisher] = [await join(node, {}, 'SUB feed 1\r\n'), await join(node, {})];
    const readSlowly = (data) => {
        reader.pause();
        timer = setTimeout(() => reader.resume(), data.length / 2000);
    };
    let timer;
    reader.on('data', readSlowly);
    while ((await node.page('varz')).slow_consumers === 0) await say(publisher, pub('feed', 10_000).repeat(50));

    // Like a client with one thread, it reads again only when its write has finished.
    clearTimeout(timer);
    reader.off('data', readSlowly).pause();
    const bytesBefore = reader.bytesRead;
    await new Promise((resolve) => reader.write(pub('results', 100_000).repeat(300), resolve));
    if (!reader.destroyed) await once(reader.resume(), 'close');
    assert.ok(reader.bytesRead - bytesBefore > 4e6, `only ${reader.bytesRead - bytesBefore} bytes`);
});

// On a busy machine, these clients would not reach their rates.
if (isTimed) {
    it('a burst reaches a slow subscriber beside a fast one', () => assertHarmless('slow_beside_fast'));

    it('a burst of twenty publishers reaches a slower subscriber', () => assertHarmless('twenty_publishers'));

    it('a service answers local requests while its events saturate a leaf connection',
        () => assertHarmless('service_events_over_leaf'));
}
