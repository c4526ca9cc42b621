'use strict';
// Nodes in operator mode free unused accounts, and load them again.

const { it } = require('node:test');
const assert = require('node:assert/strict');
const { until } = require('../../support/harness');
const { Operator } = require('../../support/js/operator.js');
const { login, operatorServer } = require('../../support/js/resolvers.js');

const countAccounts = async (node) => Number((await node.metrics()).match(/^natter_accounts (\d+)/m)[1]);

it('accounts come and go, with their imports, and each client gets only its own messages', async (t) => {
    const operator = await Operator.create();
    const exporter = await operator.account('exporter', { exports: [{ subject: 'ask', type: 'service', response_threshold: 1e9 }] });
    const imports = [{ account: exporter.public, subject: 'ask', type: 'service' }];
    const accounts = await Promise.all([...Array(4).keys()].map((i) => operator.account(`tenant${i}`, { imports })));
    const options = { resolver: 'MEMORY', preload: [operator.system, exporter, ...accounts], text: 'account_idle_time: "5ms"', isEmpty: true };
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

    for (let round = 0; round < 2; round++) {
        const service = await login(t, first, await exporter.user('service'));
        service.subscribe('ask', { callback: (error, message) => message.respond(message.data) });
        await Promise.all(accounts.map(visit));
        await service.close();
        for (const node of [first, second]) await until(async () => await countAccounts(node) === 2, 'only $G and the system account are left');
    }
});

it('rules keep no empty account in a cluster, and a node that has freed one gets its values again', async (t) => {
    const operator = await Operator.create();
    const shop = await operator.account('shop');
    const user = await shop.user('ann');
    const text = 'account_idle_time: "5ms"\nlast_value: price\nwork_queues: { subject: job, group: w, max_wait: 30s }';
    const options = { resolver: 'MEMORY', preload: [operator.system, shop], text, isEmpty: true };
    const first = await operatorServer(t, operator, { ...options, routes: [] });
    const second = await operatorServer(t, operator, { ...options, routes: [first] });
    const hasAccounts = (node, count) => until(async () => await countAccounts(node) === count, `the node has ${count} accounts`);

    const [one, other] = [await login(t, first, user), await login(t, second, user)];
    await other.close();
    await one.close();
    for (const node of [first, second]) await hasAccounts(node, 2);

    const writer = await login(t, first, user);
    writer.publish('price', Buffer.from('7'));
    await writer.drain();
    let price;
    (await login(t, second, user)).subscribe('price', { callback: (error, message) => { price = String(Buffer.from(message.data)); } });
    await until(() => price === '7', 'the value arrives');
});
