'use strict';
// sentinel.js LIBRARY PORT...: finds a node through Sentinels, and repeats each message of "asked" on "answered".
// With "ioredis+detector", ioredis also listens to the Sentinels' events.

const [library, ...ports] = process.argv.slice(2);
const [packageName, detector] = library.split('+');
const sentinels = ports.map((port) => ({ host: '127.0.0.1', port: Number(port) }));
const report = (error) => console.error(String(error));

async function ioredis() {
    const options = { name: 'mymaster', sentinels, failoverDetector: detector !== undefined };
    const connect = () => new (require(packageName).Redis)(options).on('error', report);
    const [publisher, subscriber] = [connect(), connect()];
    subscriber.on('message', (_, text) => publisher.publish('answered', `${library} ${text}`).catch(report));
    await subscriber.subscribe('asked');
}

async function nodeRedis() {
    const client = require(packageName).createSentinel({ name: 'mymaster', sentinelRootNodes: sentinels }).on('error', report);
    await client.connect();
    await client.subscribe('asked', (text) => client.publish('answered', `${library} ${text}`).catch(report));
}

(library.startsWith('ioredis') ? ioredis : nodeRedis)();
