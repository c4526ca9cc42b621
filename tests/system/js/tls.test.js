'use strict';
// The JavaScript clients with TLS, with and without client certificates.

const { describe, it, before, after } = require('node:test');
const assert = require('node:assert/strict');
const { execFileSync } = require('node:child_process');
const fs = require('node:fs');
const https = require('node:https');
const os = require('node:os');
const path = require('node:path');
const { freePort, until } = require('../support.js');
const { Server, onFreePorts } = require('./server.js');

const clients = {
    '@nats-io/transport-node': require('@nats-io/transport-node'),
    'nats': require('nats'),
};
const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'natter-keys-'));
const key = (name) => path.join(folder, name);

before(() => execFileSync(path.join(__dirname, '../../unit/support/make_keys'), [folder]));
after(() => fs.rmSync(folder, { recursive: true }));

describe('monitoring by HTTPS', () => {
    it('shows whether the new certificate was loaded', async () => {
        let port;
        for (const kind of ['pem', 'key']) fs.copyFileSync(key(`server.${kind}`), key(`own.${kind}`));
        const server = await onFreePorts(async () => {
            port = await freePort();
            return Server.startAt(await freePort(), ['--tlscert', key('own.pem'), '--tlskey', key('own.key'),
                '--tlsverify', '--tlscacert', key('ca.pem'), '--https_port', String(port)]);
        });
        const metrics = () => new Promise((resolve, reject) => {
            https.get({ port, host: '127.0.0.1', path: '/metrics', ca: fs.readFileSync(key('ca.pem')), agent: false }, (response) => {
                let text = '';
                response.on('data', (data) => { text += data; });
                response.on('end', () => resolve(text));
            }).on('error', reject);
        });
        const waitForMetric = (line) => until(async () => (await metrics()).includes(`\n${line}\n`), line);

        await waitForMetric('natter_certificates_stale 0');
        fs.writeFileSync(key('own.pem'), 'nothing');
        await waitForMetric('natter_certificates_stale 1');
        fs.copyFileSync(key('server.pem'), key('own.pem'));
        await waitForMetric('natter_certificates_stale 0');
        await waitForMetric('natter_certificates_refused_total 1');
        await server.stop();
    });
});

for (const [name, client] of Object.entries(clients)) {
    describe(`${name} over TLS`, () => {
        let server;
        const clientCertificate = () => ({ certFile: key('client.pem'), keyFile: key('client.key') });
        const open = (tls) => client.connect({
            servers: server.address, reconnect: false, tls: { caFile: key('ca.pem'), ...tls },
        });

        before(async () => {
            server = await Server.start(undefined, ['--tlsverify', '--tlscert', key('rsa.pem'),
                '--tlskey', key('rsa.key'), '--tlscacert', key('ca.pem')]);
        });
        after(() => server.stop());

        it('receives messages of any size', async () => {
            const nc = await open(clientCertificate());
            assert.equal(nc.info.tls_required, true);
            assert.equal(nc.info.tls_verify, true);
            const messages = nc.subscribe('sizes')[Symbol.asyncIterator]();
            for (const size of [0, 1, 16_384, 500_000, 1024 * 1024]) {
                nc.publish('sizes', new Uint8Array(size).fill(size % 251));
                const { value } = await messages.next();
                assert.equal(value.data.length, size);
                assert.ok(value.data.every((byte) => byte === size % 251));
            }
            await nc.close();
        });

        it('is refused without a certificate, and refuses a server with an unknown authority', async () => {
            await assert.rejects(open({}));
            await assert.rejects(open({ ...clientCertificate(), caFile: key('others/ca.pem') }));
        });
    });
}

describe('a certificate identifies the user', () => {
    const users = { mail: 'ali@shop.example', host: 'ali.shop.example', uri: 'spiffe://shop/ali', client: 'CN=client' };
    let server;

    before(async () => {
        const permitted = (name) => `{ user: "${users[name]}", permissions: { publish: "who.${name}" } }`;
        const conf = `tls { cert_file: "${key('server.pem')}", key_file: "${key('server.key')}"
            ca_file: "${key('ca.pem')}", verify_and_map: true }
            authorization { users: [ ${Object.keys(users).map(permitted).join(', ')} ] }`;
        fs.writeFileSync(key('map.conf'), conf);
        server = await Server.start(undefined, ['-c', key('map.conf')]);
    });
    after(() => server.stop());

    for (const [name, client] of Object.entries(clients)) {
        it(`with ${name}`, async () => {
            for (const certificate of Object.keys(users)) {
                const nc = await client.connect({
                    servers: server.address, reconnect: false,
                    tls: { caFile: key('ca.pem'), certFile: key(`${certificate}.pem`), keyFile: key('client.key') },
                });
                const received = [];
                nc.subscribe('who.*', { callback: (_, message) => received.push(message.subject) });
                for (const subject of Object.keys(users)) nc.publish(`who.${subject}`);
                await nc.flush();
                assert.deepEqual(received, [`who.${certificate}`]);
                await nc.close();
            }
        });
    }
});
