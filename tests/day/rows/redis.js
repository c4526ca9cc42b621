'use strict';
// redis: the backplane of a web application, with ioredis and node-redis in turn.

const IoRedis = require('ioredis');
const { createClient } = require('redis4');
const { PASSWORD, inTime, several } = require('../clients.js');
const { Feed } = require('../feed.js');

// Each returns a client, which is a subscriber if it has <receive>.
const libraries = [
    async (url, connection, receive) => {
        const client = new IoRedis(url).on('error', () => {}).on('close', () => connection.down());
        client.on('ready', () => client.ping().then(() => connection.up(), () => {})); // it follows the subscriptions
        if (receive) await client.on('pmessage', (_, __, payload) => receive(payload)).psubscribe('rooms.*');
        return client;
    },
    async (url, connection, receive) => {
        const client = createClient({ url }).on('error', () => connection.down()).on('ready', () => connection.up());
        await client.connect();
        if (receive) await client.pSubscribe('rooms.*', receive);
        return client;
    },
];

module.exports = async (row, site) => {
    const url = `redis://backplane:${PASSWORD}@${site.redis}`;
    const feed = new Feed(row, 'messages');
    await several(8, (i) => {
        const { connection, receive } = feed.reader(row.connection());
        return libraries[i % 2](url, connection, receive);
    });
    await several(6, async (i) => {
        const connection = row.connection();
        const client = await libraries[i % 2](url, connection);
        row.repeat('publishes', { everyMs: 300, burst: 200 },
            () => feed.publish(connection, (payload, number) => inTime(client.publish(`rooms.${number}`, payload))));
    });
};
