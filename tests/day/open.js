'use strict';
// open: the cells of tests/day that natter does not hold yet. In these cells, only the named measures may have faults.
//
// <measured> has the open columns, each with the highest count of one cell in a run on two processors. A count of 0
// means that the cause applies to that column, but needs an unlucky moment.

module.exports = [{
    rows: ['nats', 'jobs', 'instances'],
    measures: ['pods closed at the expiry'],
    measured: { reload: 28, update: 32 },
    cause: 'A node closes a pod when its token expires.',
}, {
    rows: ['nats'],
    measures: ['no responders at the expiry'],
    measured: { reload: 4, update: 4 },
    cause: 'The tokens of replicas that have started together expire together, so all replicas are away at once.',
}, {
    rows: ['nats'],
    measures: ['false errors in a reconnect'],
    measured: { reload: 0, update: 5, scale: 0, kill: 2 },
    cause: 'The chart advertises the gate, which redirects a client by two errors. nats.js reports them, and waits 2 s.',
}, {
    rows: ['jobs'],
    measures: ['responses refused after a reconnect'],
    measured: { update: 6, scale: 4, kill: 3 },
    cause: 'A pod may respond only on the connection that got the request. The job is done, but its caller times out.',
}];
