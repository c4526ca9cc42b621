'use strict';
// nats: subscribers, and a service in a plain queue group, with nats.js.

const { REQUEST_TIMEOUT_MS, connectNats, inTime, several } = require('../clients.js');
const { Feed } = require('../feed.js');

module.exports = async (row, site) => {
    const feed = new Feed(row, 'messages');
    const handledBy = new Map();
    let requests = 0;

    const services = await several(9, async () => {
        const service = await connectNats(row, site, 'shop');
        const { receive } = feed.reader(service.connection);
        service.subscribe('orders.*', { callback: (_, message) => receive(message.string()) });
        service.subscribe('echo', { queue: 'echo', callback: (_, request) => {
            if (handledBy.has(request.string())) row.fault('requests twice', request.string());
            handledBy.set(request.string(), service);
            request.respond(request.data);
        } });
        await service.flush();
        return service;
    });

    // A request and its response are plain messages, so a reconnect of either side can lose them.
    async function ask(client) {
        const [id, at] = [String(requests++), Date.now()];
        const response = await client.request('echo', id, { timeout: 3 * REQUEST_TIMEOUT_MS }).catch((error) => {
            const involved = [client, ...handledBy.has(id) ? [handledBy.get(id)] : services];
            const isExcused = involved.some(({ connection }) => connection.wasAway(at, at + REQUEST_TIMEOUT_MS));
            throw Object.assign(error, { isExcused });
        });
        if (response.string() !== id) row.fault('responses wrong', `${response.string()} for ${id}`);
    }

    await several(4, async () => {
        const client = await connectNats(row, site, 'shop');
        row.repeat('requests', { everyMs: 200, burst: 50 }, () => ask(client));
        row.repeat('publishes', { everyMs: 200, burst: 200 }, () => feed.publish(client.connection, (payload, number) => {
            client.publish(`orders.${number}`, payload);
            return inTime(client.flush());
        }));
    });
};
