"use strict";
// feed: numbered messages that each reader must get once, in time, and in the order of each publishing connection.

const { pause } = require("../support/harness");
const { ANY_NODE, SPREAD_MS } = require("./promises.js");

const PAYLOAD_BYTES = 100;
const LATE_NODE_MS = 1000;

class Feed {
    messages = [];
    readers = [];

    // With <hasHistory>, neither a reconnect nor a failure excuses a missing message. Only a gap in its place does.
    // A node may hold a message back for <heldMs>.
    constructor(row, name, { hasHistory = false, heldMs = 0 } = {}) {
        Object.assign(this, { row, name, hasHistory, delayMsMax: heldMs + row.wayMsMax });
        row.count(`${name} received`, 0);
        row.atEnd(() => this.readers.flatMap((reader) => [...this.faultsOf(reader)]));
    }

    // <send> gets a payload and its number, and returns when the node has confirmed it. If the publisher's <connection>
    // was down meanwhile, the library may have dropped or repeated the message. A publisher that stays at no node
    // returns { node } from <send>, or has that member in its error.
    async publish(connection, send) {
        const message = {
            number: this.messages.length,
            at: Date.now(),
            source: connection?.breaks.at(-1) ?? connection,
        };
        this.messages.push(message);
        const nodesOf = (result) => (connection?.node ? connection.nodesIn(message.at) : [result?.node ?? ANY_NODE]);
        try {
            message.nodes = nodesOf(await send(String(message.number).padEnd(PAYLOAD_BYTES), message.number));
        } catch (error) {
            await pause(0); // a library may report the error before the disconnect
            throw Object.assign(new Error(error.message), {
                nodes: nodesOf(error),
                isExcused: connection?.wasAway(message.at),
            });
        }
        message.isInterrupted = connection?.wasAway(message.at);
        message.isConfirmed = !message.isInterrupted;
        message.answeredAt = Date.now();
    }

    // Returns a reader, whose receive() takes each payload, and whose receiveGap() takes each gap.
    reader(connection) {
        const reader = { connection, arrivals: [], gaps: [] };
        reader.receiveGap = () =>
            reader.gaps.push({ published: this.messages.length, received: reader.arrivals.length });
        reader.receive = (payload) => {
            this.row.count(`${this.name} received`);
            reader.arrivals.push({
                message: this.messages[Number(payload)],
                arrivedAt: Date.now(),
                breaks: connection.breaks.length,
                gaps: reader.gaps.length,
            });
        };
        this.readers.push(reader);
        return reader;
    }

    *faultsOf(reader) {
        const { connection } = reader;
        const fault = (what, { number, at }, more) => ({
            measure: `${this.name} ${what}`,
            example: `number ${number}`,
            at,
            isFinal: what !== "missing",
            ...more,
        });
        const wayOf = ({ nodes, at }) => [...nodes, ...connection.nodesIn(at, at + this.delayMsMax)];
        const seen = new Map(); // with the numbers of the reader's breaks and gaps until then
        const newest = new Map();
        for (const { message, arrivedAt, breaks, gaps } of reader.arrivals) {
            if (seen.has(message)) {
                // A reader that reconnects quickly can overtake a plain message on its way to the next node.
                const mayRepeat = this.hasHistory ? seen.get(message).gaps < gaps : seen.get(message).breaks < breaks;
                yield fault("twice", message, { isExcused: message.isInterrupted || mayRepeat });
            } else if (message.isConfirmed) {
                // Confirmations skip a node that is late or partitioned, so history messages on such a way can change
                // places.
                const later = newest.get(message.source);
                if (message.number < later?.number) {
                    const isExcused =
                        this.row.stalledMs(message.at, arrivedAt) >= LATE_NODE_MS / 2 ||
                        this.mayOvertake(later, message);
                    yield fault("out of order", message, this.hasHistory && { nodes: wayOf(message), isExcused });
                } else if (message.source) {
                    newest.set(message.source, message);
                }

                const from = Math.max(message.at, ...connection.breaksIn(message.at, arrivedAt).map(({ to }) => to));
                const ms = arrivedAt - from - this.row.stalledMs(from, arrivedAt);
                const late = { at: message.at, nodes: wayOf(message) };
                if (!this.row.isAllowed(late)) this.row.peak(`longest way of ${this.name} in ms`, ms);
                if (ms > this.delayMsMax) yield fault("late", message, late);
            }
            seen.set(message, { breaks, gaps });
        }
        for (const message of this.messages) {
            if (!message.isConfirmed || seen.has(message)) continue;
            // A PONG confirms only that one node has the message, so a stored one can die with that node.
            const hasDied =
                this.row.column.endsConnections &&
                message.source?.wasAway?.(message.at, message.at + this.delayMsMax + (this.row.leftAfterMs ?? 0));
            yield fault(
                "missing",
                message,
                this.hasHistory
                    ? { isExcused: this.fellIntoGap(message, reader) || hasDied }
                    : { nodes: wayOf(message), isExcused: this.fellIntoBreak(message, reader) },
            );
        }
    }

    // Whether <later> took another node, and the message's own node has reported that it skipped a late one meanwhile.
    mayOvertake(later, { nodes, at, answeredAt }) {
        const { skips = [] } = this.row.event;
        return skips.some(
            ({ node, from, to }) =>
                nodes.includes(node) && !later.nodes.includes(node) && from <= answeredAt && at <= to,
        );
    }

    // Whether the reader got a gap after <message> was sent, and before any later message from the same node. Messages
    // from other nodes prove nothing, because they can overtake a missing one.
    fellIntoGap({ number, answeredAt, nodes }, { arrivals, gaps }) {
        const gap = gaps.find(({ published }) => number < published);
        const isLater = ({ message }) => message.at > answeredAt && String(message.nodes) === String(nodes);
        return gap !== undefined && !arrivals.slice(0, gap.received).some(isLater);
    }

    // Whether <message> was sent before the reader was back, and after the last message that its old connection got
    // from the same source. The row limits the number and the length of the breaks.
    fellIntoBreak({ number, at, source }, { connection, arrivals }) {
        const next = source && arrivals.find(({ message }) => message.source === source && message.number > number);
        return connection.breaks
            .slice(0, next?.breaks)
            .some(({ from, to }) => from - this.delayMsMax <= at && at <= to + SPREAD_MS);
    }
}

module.exports = { Feed };
