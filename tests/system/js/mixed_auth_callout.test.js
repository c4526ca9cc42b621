'use strict';
// Auth callout beside a nats-server, whose path is NATTER_NATS_SERVER.

const { it } = require('node:test');
const assert = require('node:assert/strict');
const { execFileSync } = require('node:child_process');
const fs = require('node:fs');
const { freePort, until } = require('../support.js');
const { admit, logIn, startService } = require('./callout.js');
const { Key } = require('./operator.js');
const { file } = require('./ports.js');
const { Server, onFreePorts } = require('./server.js');

const natsServer = process.env.NATTER_NATS_SERVER;
const hasCallout = !/v2\.\d\./.test(execFileSync(natsServer, ['-v']));
const issuer = new Key('A');
const ACCOUNTS = 'accounts { AUTH { users: [ { user: auth, password: x } ] }, APP {} }\n';
const CALLOUT = `authorization { timeout: 3, auth_callout { issuer: ${issuer.public}, account: AUTH, auth_users: [ auth ] } }\n`;

// write() gets a free port, and returns the configuration.
async function start(t, program, write) {
    const server = await onFreePorts(async () => {
        const other = await freePort();
        fs.writeFileSync(file(`${other}.conf`), `server_name: s${other}\n${write(other)}\n`);
        return Object.assign(await Server.startAt(await freePort(), ['-c', file(`${other}.conf`)], program), { other });
    });
    t.after(() => server.kill());
    return server;
}

const serve = (server) => startService({ servers: server.address, user: 'auth', pass: 'x' }, issuer, (r) => admit(r, issuer, { aud: 'APP' }));
const letsIn = (server, members = { user: 'ann' }) => until(async () => (await logIn(server.port, members)).isIn, 'a client gets in');

it('asks a service at a nats-server of the cluster, with the same claims as that server', async (t) => {
    const cluster = (port, routes = '') => `cluster { name: east, listen: "127.0.0.1:${port}", routes: [ ${routes} ] }`;
    const there = await start(t, natsServer, (port) => ACCOUNTS + (hasCallout ? CALLOUT : '') + cluster(port));
    const here = await start(t, undefined, (port) => ACCOUNTS + CALLOUT + cluster(port, `"nats://127.0.0.1:${there.other}"`));
    const service = await serve(there);
    const shapeAt = async (server, members) => {
        await letsIn(server, members);
        const { nats, sub, aud } = service.requests.at(-1);
        return [sub, aud, Object.keys(nats).sort(), Object.keys(nats.server_id).sort(), { ...nats.client_info, id: 0 }, nats.connect_opts];
    };
    await letsIn(here);
    for (const members of hasCallout ? [{ user: 'ann', pass: 'y', name: 'n', lang: 'c', version: '1', protocol: 1 }, { nkey: new Key('U').public }, {}] : [])
        assert.deepEqual(await shapeAt(here, members), await shapeAt(there, members));
    await service.close();
});

it('asks a service behind a leaf node, also about another leaf node', async (t) => {
    const hub = await start(t, undefined, (port) => `${ACCOUNTS}${CALLOUT}leafnodes { listen: "127.0.0.1:${port}" }`);
    const remote = (user, account) => `{ url: "nats://${user}:x@127.0.0.1:${hub.other}", account: ${account} }`;
    const leaf = await start(t, natsServer, () => `${ACCOUNTS}leafnodes { reconnect: 1, remotes: [ ${remote('auth', 'AUTH')}, ${remote('shop', 'APP')} ] }`);
    const service = await serve(leaf);
    await letsIn(hub);
    await until(() => /leafnode.connected .* account="APP"/.test(hub.log));
    assert.ok(service.requests.some(({ nats }) => nats.client_info.kind === 'Leafnode' && nats.connect_opts.user === 'shop'));
    await service.close();
});
