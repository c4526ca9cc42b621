'use strict';
// feed: numbered messages that each reader must get once, and in the order of each publishing connection.

const { pause } = require('../harness');

const PAYLOAD_BYTES = 100;

class Feed {
    messages = [];
    readers = [];

    // With <isKept>, neither a reconnect nor a failure excuses a missing message. Only the reader's <hasGap> does.
    constructor(row, name, { isKept = false } = {}) {
        Object.assign(this, { row, name, isKept });
        row.count(`${name} received`, 0);
        row.atEnd(() => this.readers.flatMap((reader) => [...this.faultsOf(reader)]));
    }

    // <send> gets a payload and its number, and returns when the node has confirmed it. If the publisher's <connection>
    // was down meanwhile, the library may have dropped or repeated the message.
    async publish(connection, send) {
        const message = { number: this.messages.length, at: Date.now(), source: connection?.breaks.at(-1) ?? connection };
        this.messages.push(message);
        try {
            await send(String(message.number).padEnd(PAYLOAD_BYTES), message.number);
        } catch (error) {
            await pause(0); // a library may report the error before the disconnect
            throw Object.assign(new Error(error.message), { isExcused: connection?.wasAway(message.at) });
        }
        message.isInterrupted = connection?.wasAway(message.at);
        message.isConfirmed = !message.isInterrupted;
    }

    // Returns a reader, whose receive() takes each payload.
    reader(connection) {
        const reader = { connection, arrivals: [] };
        reader.receive = (payload) => {
            this.row.count(`${this.name} received`);
            reader.arrivals.push({ message: this.messages[Number(payload)], breaks: connection.breaks.length });
        };
        this.readers.push(reader);
        return reader;
    }

    * faultsOf(reader) {
        const fault = (what, { number, at }, more) => ({ measure: `${this.name} ${what}`, example: `number ${number}`, at, ...more });
        const seen = new Set();
        const newest = new Map();
        for (const { message } of reader.arrivals) {
            if (seen.has(message)) {
                yield fault('twice', message, { isExcused: message.isInterrupted });
            } else if (message.isConfirmed && message.source) {
                if (message.number < newest.get(message.source)) yield fault('out of order', message);
                else newest.set(message.source, message.number);
            }
            seen.add(message);
        }
        for (const message of this.messages) {
            if (!message.isConfirmed || seen.has(message)) continue;
            yield fault('missing', message, this.isKept ? { at: undefined, isExcused: reader.hasGap }
                : { isExcused: fellIntoBreak(message, reader, this.row.patienceMs) });
        }
    }
}

// Whether <message> was sent before the reader was back, and after the last message that its old connection got from
// the same source. A reader that stays away for <patienceMs> has no excuse.
function fellIntoBreak({ number, at, source }, { connection, arrivals }, patienceMs) {
    const next = source && arrivals.find(({ message }) => message.source === source && message.number > number);
    return connection.breaks.slice(0, next?.breaks)
        .some(({ from, to }) => to < Infinity && at <= to && Math.abs(at - from) <= patienceMs);
}

module.exports = { Feed };
