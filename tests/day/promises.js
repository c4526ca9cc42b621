'use strict';
// promises: the rows and columns of tests/day, and what each cell must hold.

const OPEN = require('./open.js');

const RECOVERY_MS = 30_000;

// <reconnects> is the limit for each client. In an update, a client can move to a node that stops later.
const COLUMNS = {
    burst: { title: 'a burst', reconnects: 0 },
    reload: { title: 'a reload', reconnects: 0 },
    update: { title: 'a rolling update', reconnects: 3, lastsAMinute: true },
    scale: { title: 'two nodes more, two fewer', reconnects: 1, lastsAMinute: true },
    kill: { title: 'a node is killed', isFailure: true, lastsAMinute: true },
    hang: { title: 'a node hangs for 20 s', isFailure: true, lastsAMinute: true },
};

// Each has a file in rows/, except for `problems`, which is part of every run.
const ROWS = {
    nats: 'NATS subscribers and services',
    pages: 'pages with history and presence',
    crowd: '10,000 readers with tokens',
    hostile: 'a backend and pages beside a hostile person',
    jobs: 'jobs of up to a minute',
    instances: 'instances and DNS',
    redis: 'Redis clients',
    mqtt: 'MQTT devices with wills',
    problems: '`/problems`',
};

// Whether a fault of an operation that began at the time <at> is within the promise.
function isAllowed(column, event, { measure, at, isExcused }) {
    if (isExcused) return true;
    // Confirmations skip a late node, so its readers get the messages of the other nodes in any order.
    const isOfLateNode = column === 'hang' && measure === 'kept messages out of order';
    if (!COLUMNS[column].isFailure || (/twice|out of order/.test(measure) && !isOfLateNode)) return false;
    return at <= event.end + RECOVERY_MS;
}

// Returns the entries of open.js for a cell.
const openIn = (row, column) => OPEN.filter((entry) => entry.rows.includes(row) && column in entry.measured);

module.exports = { COLUMNS, OPEN, RECOVERY_MS, ROWS, isAllowed, openIn };
