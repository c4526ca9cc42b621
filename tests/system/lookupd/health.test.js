'use strict';
// Two lookup daemons judge the health of micro-services that are made with the JavaScript client library.

const { it } = require('node:test');
const assert = require('node:assert/strict');
const path = require('node:path');
const nats = require('nats');
const { TIMEOUT_MS, spawnChild, until, withCluster } = require('../../harness');

async function startService(url, name, handler) {
    const connection = await nats.connect({ servers: url, reconnect: false });
    const service = await connection.services.add({ name, version: '1.0.0' });
    service.addEndpoint(name, handler);
    await connection.flush();
    return connection;
}

it('both daemons notice instances that hang, fail, lose their node and end', withCluster(async (cluster) => {
    const daemons = [await cluster.daemon(), await cluster.daemon()];
    const [a, b] = [await cluster.node({ name: 'a' }), await cluster.node({ name: 'b' })];
    const bothSay = (name, status) => until(async () => {
        const answers = await Promise.all(daemons.map((daemon) => daemon.json(`/services/${name}`)));
        return answers.every(({ instances }) => instances?.length === 1 && instances[0].status === status);
    }, `${name} is ${status}`);
    const openEvents = async () => {
        const response = await fetch(`${daemons[0].url}/events`, { signal: AbortSignal.timeout(TIMEOUT_MS) });
        return response.body.pipeThrough(new TextDecoderStream());
    };
    const adder = spawnChild(process.execPath, [path.join(__dirname, 'service.js'), a.url], { stdio: 'ignore' });
    const connections = [];
    try {
        connections.push(await startService(a.url, 'faulty', () => { throw new Error('no database'); }));
        connections.push(await startService(b.url, 'mover', (error, message) => message.respond()));
        await Promise.all(['adder', 'faulty', 'mover'].map((name) => bothSay(name, 'ok')));

        // The status lasts ten seconds. The event cannot be missed, however slow the machine is.
        const events = await openEvents();
        await b.kill();
        let text = '';
        for await (const part of events) {
            text += part;
            if (/"service":"mover".*"status":"moving"/.test(text)) break;
        }
        assert.match(text, /"status":"moving"/);

        adder.kill('SIGSTOP');
        await Promise.all([bothSay('adder', 'silent'), until(async () => {
            await connections[0].request('faulty', '', { timeout: TIMEOUT_MS });
            const answers = await Promise.all(daemons.map((daemon) => daemon.json('/services/faulty')));
            return answers.every(({ instances }) => instances[0].status === 'failing');
        }, 'faulty is failing')]);

        adder.kill('SIGKILL');
        await until(async () => (await daemons[1].json('/problems')).problems
            .some((problem) => problem.text === "The service 'adder' has no instance left."), 'adder is a problem');
    } finally {
        adder.kill('SIGKILL');
        await Promise.all(connections.map((connection) => connection.close()));
    }
}));
