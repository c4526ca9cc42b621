'use strict';
// mqtt: devices with mqtt.js. Each has a retained status, which its will sets to "offline". Other devices lose power.

const mqtt = require('mqtt');
const { until } = require('../../harness');
const { PASSWORD, REQUEST_TIMEOUT_MS, inTime, several } = require('../clients.js');
const { Feed } = require('../feed.js');

const DEVICES = 9;

module.exports = async (row, site) => {
    const connect = (will) => mqtt.connect(`mqtt://device:${PASSWORD}@${site.mqtt}`, { will }).on('error', () => {});
    const readings = new Feed(row, 'messages');
    const wills = new Feed(row, 'wills');

    await several(DEVICES, async (i) => {
        const connection = row.connection();
        const device = connect({ topic: `home/status/${i}`, payload: 'offline', retain: true });
        const receivers = {
            reading: readings.reader(connection).receive,
            gone: wills.reader(connection).receive,
            status: (status, topic) => status === 'offline' && row.fault('needless wills', topic),
        };
        device.on('connect', () => device.publish(`home/status/${i}`, 'online', { qos: 1, retain: true }));
        device.on('packetreceive', ({ cmd }) => cmd === 'suback' && connection.up());
        device.on('close', () => connection.down());
        device.on('message', (topic, payload) => receivers[topic.split('/')[1]](String(payload), topic));
        await device.subscribeAsync('home/+/+');
        row.repeat('publishes', { everyMs: 500, burst: 100 },
            () => readings.publish(connection, (payload) => inTime(device.publishAsync(`home/reading/${i}`, payload, { qos: 1 }))));
    });

    row.repeat('power cuts', { everyMs: 1000, burst: 20 }, () => wills.publish(undefined, (payload, number) => {
        const device = connect({ topic: `home/gone/${number}`, payload });
        return inTime(new Promise((resolve) => device.once('connect', resolve))).finally(() => device.end(true));
    }));

    // Enough new panels to reach each node must find all devices online.
    row.atEnd(async () => (await Promise.all(Array.from({ length: 6 }, async () => {
        const online = new Set();
        const panel = connect().subscribe('home/status/+');
        panel.on('message', (topic, payload) => String(payload) === 'online' && online.add(topic));
        await until(() => online.size === DEVICES, 'all are online', REQUEST_TIMEOUT_MS).catch(() => {});
        panel.end(true);
        return online.size === DEVICES ? [] : { measure: 'statuses wrong', example: `${online.size} of ${DEVICES} are online` };
    }))).flat());
};
