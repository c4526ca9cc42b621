"use strict";
// mqtt: a raw client for MQTT 3.1, 3.1.1 and 5.
//
//     const device = await mqtt.connect(port, { id: 'a', level: 5 });     fails unless CONNACK says 0
//     await device.subscribe('a/#');              [0]
//     device.publish('a/b', 'hi', { retain: true });
//     await device.next();                        { type: 'publish', topic: 'a/b', payload: 'hi', retain: false }
//     await device.sync();                        the packets that come before the answer to a PINGREQ
//
// Strings have one character for each byte (latin1). resp.js describes write(), nextText(), closed() and close().

const resp = require("./resp.js");

const TYPES = [
    ,
    "connect",
    "connack",
    "publish",
    "puback",
    "pubrec",
    "pubrel",
    "pubcomp",
    "subscribe",
    "suback",
    "unsubscribe",
    "unsuback",
    "pingreq",
    "pingresp",
    "disconnect",
];

const bytes = (...values) => String.fromCharCode(...values);
const u16 = (n) => bytes(n >> 8, n & 255);
const number = (n) => (n < 128 ? bytes(n) : bytes(128 | (n & 127)) + number(n >> 7));
const string = (text) => u16(text.length) + text;
const block = (level, properties = "") => (level === 5 ? number(properties.length) + properties : "");
const packet = (first, body = "") => bytes(first) + number(body.length) + body;

// These return the bytes of packets. <properties> are bytes, without their length.
const encode = {
    // <will> is { topic, payload, retain, qos, properties }.
    connect({ level = 4, id = "", clean = true, keepAlive = 0, user, password, will, properties } = {}) {
        const flags =
            (clean << 1) |
            (will ? 4 | (will.qos << 3) | (will.retain << 5) : 0) |
            ((password !== undefined) << 6) |
            ((user !== undefined) << 7);
        return packet(
            0x10,
            string(level === 3 ? "MQIsdp" : "MQTT") +
                bytes(level, flags) +
                u16(keepAlive) +
                block(level, properties) +
                string(id) +
                (will ? block(level, will.properties) + string(will.topic) + string(will.payload) : "") +
                [user, password]
                    .filter((text) => text !== undefined)
                    .map(string)
                    .join(""),
        );
    },
    publish: (topic, payload, { level, qos = 0, id = 1, retain, dup, properties } = {}) =>
        packet(
            0x30 | (dup << 3) | (qos << 1) | retain,
            string(topic) + (qos ? u16(id) : "") + block(level, properties) + payload,
        ),
    // <filters> is one filter or an array. <options> is the byte that follows each.
    subscribe: (filters, { level, id = 1, options = 0, subscriptionId } = {}) =>
        packet(
            0x82,
            u16(id) +
                block(level, subscriptionId && `\x0b${number(subscriptionId)}`) +
                [filters]
                    .flat()
                    .map((filter) => string(filter) + bytes(options))
                    .join(""),
        ),
    unsubscribe: (filters, { level, id = 1 } = {}) =>
        packet(0xa2, u16(id) + block(level) + [filters].flat().map(string).join("")),
    pubrel: (id) => packet(0x62, u16(id)),
    pingreq: () => packet(0xc0),
    disconnect: (code) => packet(0xe0, code === undefined ? "" : bytes(code)),
};

// Returns the packet of a server that begins <text>, and its end; or undefined if it is incomplete.
function decode(text, level = 4) {
    let at = 0;
    const byte = () => text.charCodeAt(at++);
    const take = (length) => text.slice(at, (at += length));
    const takeU16 = () => (byte() << 8) | byte();
    const takeNumber = () => {
        const low = byte();
        return low >= 128 ? low - 128 + 128 * takeNumber() : low;
    };
    const takeBlock = () => (level === 5 ? take(takeNumber()) : "");
    const first = byte();
    const end = takeNumber() + at;
    if (!(end <= text.length)) return undefined;
    const value = { type: TYPES[first >> 4] };
    if (value.type === "publish") {
        value.topic = take(takeU16());
        if (first & 6) Object.assign(value, { qos: (first >> 1) & 3, id: takeU16() });
        const properties = takeBlock();
        Object.assign(value, { payload: text.slice(at, end), retain: (first & 1) === 1 });
        at -= properties.length - 1;
        if (properties[0] === "\x0b") value.subscriptionId = takeNumber();
    } else if (value.type === "connack") {
        Object.assign(value, { hasSession: byte() === 1, code: byte(), properties: at < end ? takeBlock() : "" });
    } else if (value.type === "disconnect") {
        value.code = at < end ? byte() : 0;
    } else if (value.type !== "pingresp") {
        value.id = takeU16();
        if (value.type.endsWith("suback")) {
            takeBlock();
            value.codes = [...text.slice(at, end)].map((code) => code.charCodeAt(0));
        } else if (at < end) {
            value.reason = byte();
        }
    }
    return { value, end };
}

class Client extends resp.Client {
    level = 4;
    decode = (text) => decode(text, this.level);

    // Sends the packet of encode[name]() for the client's version. The promise says when the kernel has it.
    publish(topic, payload, options) {
        return this.write(encode.publish(topic, payload, { level: this.level, ...options }));
    }
    disconnect(code) {
        return this.write(encode.disconnect(code));
    }

    // Returns CONNACK.
    login(options = {}) {
        this.level = options.level ?? 4;
        this.write(encode.connect(options));
        return this.#answer("connack");
    }

    // These return the codes. They fail if another packet comes before the answer.
    async subscribe(filters, options) {
        this.write(encode.subscribe(filters, { level: this.level, ...options }));
        return (await this.#answer("suback")).codes;
    }

    async unsubscribe(filters) {
        this.write(encode.unsubscribe(filters, { level: this.level }));
        return (await this.#answer("unsuback")).codes;
    }

    async sync() {
        const packets = [];
        this.write(encode.pingreq());
        for (let next; (next = await this.next()).type !== "pingresp";) packets.push(next);
        return packets;
    }

    async #answer(type) {
        const next = await this.next();
        if (next.type !== type) throw new Error(`expected ${type}, got ${JSON.stringify(next)}`);
        return next;
    }
}

// Opens a connection, and sends nothing. <options> are those of net.connect().
const open = (port, options) => resp.connect(port, options, Client);

// <options> are those of encode.connect(). The client keeps the answer in <connack>.
async function connect(port, options) {
    const client = await open(port);
    client.connack = await client.login(options);
    if (client.connack.code === 0) return client;
    client.close();
    throw new Error(`CONNACK has the code ${client.connack.code}`);
}

module.exports = { Client, block, connect, decode, encode, number, open, packet, string };
