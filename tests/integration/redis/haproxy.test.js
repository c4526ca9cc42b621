'use strict';
// A real HAProxy with the lines of docs/guides/redis.md.

const assert = require('node:assert/strict');
const fs = require('node:fs');
const { test } = require('node:test');
const resp = require('../../support/js/resp.js');
const { freePort, startMember, startProcess, writeFile } = require('../../support/harness');

const LINES = fs.readFileSync(`${__dirname}/../../../docs/guides/redis.md`, 'utf8').match(/^ {4}balance source.*?\n\n/ms)[0];

test('connections succeed at one other node, before a health check notices that theirs was killed', async (t) => {
    const nodes = [await startMember(t, ''), await startMember(t, '')]; // without a route, so PUBLISH shows the node
    const port = await freePort();
    await startProcess(t, 'haproxy', ['-n', '100', '-f', writeFile('haproxy.cfg', `
        defaults
            timeout connect 45s
            timeout client 1h
            timeout server 1h
        listen redis
            bind 127.0.0.1:${port}
            option httpchk GET /readyz
            ${LINES}
            ${nodes.map((node, i) => `server n${i} 127.0.0.1:${node.redisPort} check port ${node.httpPort} inter 1h`).join('\n')}
    `.trimEnd() + '\n')], { ports: [port] }).isUp();
    async function call(at, ...command) {
        const client = await resp.connect(at);
        t.after(() => client.close());
        return client.call(...command);
    }

    await call(port, 'SUBSCRIBE', 'before');
    const chosen = await call(nodes[0].redisPort, 'PUBLISH', 'before', 'x') === 1 ? nodes[0] : nodes[1];
    await chosen.kill();
    await call(port, 'SUBSCRIBE', 'after');
    assert.equal(await call(port, 'PUBLISH', 'after', 'x'), 1);
});
