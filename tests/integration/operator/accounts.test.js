'use strict';
// Nodes in operator mode load accounts on demand, and keep them.

const { it } = require('node:test');
const assert = require('node:assert/strict');
const { until } = require('../../support/harness');
const { Operator } = require('../../support/js/operator.js');
const { login, operatorServer } = require('../../support/js/resolvers.js');

const countAccounts = async (node) => Number((await node.metrics()).match(/^natter_accounts (\d+)/m)[1]);

it('two nodes load many accounts at once, with their imports, and each client gets only its own messages', async (t) => {
    const operator = await Operator.create();
    const exporter = await operator.account('exporter', { exports: [{ subject: 'ask', type: 'service', response_threshold: 1e9 }] });
    const imports = [{ account: exporter.public, subject: 'ask', type: 'service' }];
    const accounts = await Promise.all([...Array(4).keys()].map((i) => operator.account(`tenant${i}`, { imports })));
    const options = { resolver: 'MEMORY', preload: [operator.system, exporter, ...accounts], isEmpty: true };
    const first = await operatorServer(t, operator, { ...options, routes: [] });
    const second = await operatorServer(t, operator, { ...options, routes: [first] });

    async function visit(account) {
        const user = await account.user('ann');
        for (let round = 0; round < 2; round++) {
            const [reader, writer] = await Promise.all([login(t, first, user), login(t, second, user)]);
            const heard = new Set();
            const callback = (error, message) => heard.add(`${message.subject} ${Buffer.from(message.data)}`);
            reader.subscribe('news', { callback });
            reader.subscribe('answer', { callback });
            await until(() => {
                writer.publish('news', Buffer.from(account.name));
                writer.publish('ask', Buffer.from(account.name), { reply: 'answer' });
                return heard.size >= 2;
            }, 'the message and the answer arrive');
            await Promise.all([reader.close(), writer.close()]);
            assert.deepEqual([...heard].sort(), [`answer ${account.name}`, `news ${account.name}`]);
        }
    }

    const service = await login(t, first, await exporter.user('service'));
    service.subscribe('ask', { callback: (error, message) => message.respond(message.data) });
    await Promise.all(accounts.map(visit));
    for (const node of [first, second]) assert.equal(await countAccounts(node), 3 + accounts.length);
});
