// natter watch: prints events, and reconnects when the connection breaks.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { freePort } from '../support.js'
import { fakeLookupd, refusal } from './lookupd.mjs'
import { linesWithin, run, runOnTerminal, start } from './natter.mjs'

const at = '2026-11-30T22:55:26.123Z'

const joined = (number, name, more = {}) =>
    `id: run1-${number}\nevent: node.joined\ndata: ${JSON.stringify({
        at,
        cluster: 'shop',
        node: { id: `ID-${name}`, name, zone: 'eu' },
        ...more,
    })}\n\n`

const stream = (response) => response.writeHead(200, { 'Content-Type': 'text/event-stream' })

/** Answers each connection with the next of <scripts>; the last one is repeated. */
const eachWith = (...scripts) => {
    let connection = 0
    return () => scripts[Math.min(connection++, scripts.length - 1)]
}

test('watch prints a line for each event as it arrives', async () => {
    let response
    const d = await fakeLookupd(() => (r) => {
        response = stream(r)
        r.write(': hello\n\n')
    })
    const watch = start(['watch', '-l', d.url, '--cluster', 'a&b', '--account', '*'])
    await watch.says('stderr', /^natter: watching http:/m)
    response.write(joined(1, 'n1'))
    await watch.says('stdout', /n1/)
    response.write(`id: run1-2\nevent: node.left\ndata: {"at":"${at}","cluster":"","node":{"name":"n1"},"reason":"left"}\n\n`)
    response.write('event: subject.added\ndata: {"subject":"orders.*","queue":"q","cluster":"shop"}\n\n')
    response.write('data: {"service":"s","id":"I","node":7,"account":"SHOP"}\n\n')
    await watch.says('stdout', /service=/)
    await watch.signalled('SIGINT')
    d.close()
    assert.equal(watch.status, 0)
    assert.equal(
        watch.stdout,
        '2026-11-30 22:55:26Z  node.joined      shop  node=n1 zone=eu\n' +
            '2026-11-30 22:55:26Z  node.left        -  node=n1 reason=left\n' +
            '-  subject.added    shop  subject=orders.* queue=q\n' +
            '-  message          -  account=SHOP service=s id=I\n',
    )
    assert.match(watch.stderr, /received 4 events/)
    assert.deepEqual(d.requests[0].query, { cluster: 'a&b', account: '*' })
    assert.equal(d.requests[0].headers['last-event-id'], undefined)
})

test('watch --json prints one object on each line, with id and event', async () => {
    const d = await fakeLookupd(() => (r) => stream(r).write(joined(1, 'n1') + joined(2, 'n2')))
    const watch = await run(['watch', '-l', d.url, '--json', '--count', '2'])
    d.close()
    assert.equal(watch.status, 0)
    const lines = watch.stdout.trimEnd().split('\n').map(JSON.parse)
    assert.deepEqual(
        lines.map(({ id, event, data }) => [id, event, data.node.name]),
        [
            ['run1-1', 'node.joined', 'n1'],
            ['run1-2', 'node.joined', 'n2'],
        ],
    )
})

test('watch reconnects and continues after the last complete event', async () => {
    const d = await fakeLookupd(
        eachWith(
            (r) => stream(r).write(joined(1, 'n1') + joined(2, 'n2') + 'id: run1-3\ndata: {"at"', () => r.destroy()),
            (r) => r.destroy(),
            (r) => r.writeHead(503).end(),
            (r) => stream(r).end(joined(3, 'n3')),
            (r) => stream(r).write(joined(4, 'n4')),
        ),
    )
    const watch = await run(['watch', '-l', d.url, '--json', '-n', '4'])
    d.close()
    assert.equal(watch.status, 0)
    assert.deepEqual(
        watch.stdout.trimEnd().split('\n').map((line) => JSON.parse(line).id),
        ['run1-1', 'run1-2', 'run1-3', 'run1-4'],
    )
    assert.deepEqual(
        d.requests.map(({ headers }) => headers['last-event-id']),
        [undefined, 'run1-2', 'run1-2', 'run1-2', 'run1-3'],
    )
    assert.match(watch.stderr, /lost the connection to .*: its answer was cut off; reconnecting/)
    assert.match(watch.stderr, /lost the connection to .*: it closed the connection; reconnecting/)
    assert.match(watch.stderr, /watching .* again/)
})

test('watch switches to another daemon if one stays away', async () => {
    const d = await fakeLookupd(() => (r) => stream(r).write(joined(1, 'n1')))
    const other = await fakeLookupd(() => (r) =>
        stream(r).write(`id: run2-0\nevent: reset\ndata: {"at":"${at}","cluster":"","reason":"unknown id"}\n\n`),
    )
    const watch = start(['watch', '-l', `${d.url},${other.url}`])
    await watch.says('stdout', /n1/)
    d.close()
    await watch.says('stdout', /reset .*reason=unknown id/)
    await watch.signalled('SIGTERM')
    other.close()
    assert.equal(watch.status, 0)
    assert.equal(other.requests[0].headers['last-event-id'], 'run1-1')
})

test('the first connection tries one daemon after another', async () => {
    const port = await freePort()
    const full = await fakeLookupd(() => refusal(503, 'TOO_MANY_READERS'))
    const slow = await fakeLookupd(() => () => {})
    const d = await fakeLookupd(() => (r) => stream(r).write(joined(1, 'n1')))
    const all = [`127.0.0.1:${port}`, full.url, slow.url, d.url].join(',')
    const watch = await run(['watch', '-l', all, '-n', '1', '--timeout', '3s'])
    ;[full, slow, d].forEach((server) => server.close())
    assert.equal(watch.status, 0)
    assert.match(watch.stdout, /n1/)
})

const failures = [
    ['rejects the request', () => refusal(400, 'INVALID_ARG_SINCE'), 1, /rejected the request: INVALID_ARG_SINCE \(400\)/],
    ['has too many connections', () => refusal(503, 'TOO_MANY_READERS'), 3, /no lookup daemon answers at .*: it has too many connections/],
    ['does not know events', () => refusal(404, 'NOT_FOUND'), 1, /is it a lookup daemon/],
    ['answers with JSON', () => ({}), 1, /did not send events; is it a lookup daemon/],
    ['does not answer', () => () => {}, 5, /no answer within --timeout/],
    ['closes the connection', () => (r) => r.destroy(), 1, /it closed the connection without an answer/],
    ['sends invalid JSON', () => (r) => stream(r).write('data: {{{\n\n'), 1, /cannot read the event/],
    [
        'sends an endless event',
        () => (r) => {
            stream(r)
            for (let i = 0; i < 3; i++) r.write('x'.repeat(1 << 20))
        },
        1,
        /an event of .* is larger than 1 MiB/,
    ],
    [
        'sends a very long error',
        () => (r) => {
            r.writeHead(500)
            for (let i = 0; i < 3; i++) r.write('x'.repeat(1 << 20))
        },
        1,
        /did not send events/,
    ],
]

for (const [what, answer, status, expected] of failures) {
    test(`a daemon that ${what} exits with ${status}`, async () => {
        const d = await fakeLookupd(answer)
        const watch = await run(['watch', '-l', d.url, '--timeout', status === 5 ? '1s' : '20s'])
        d.close()
        assert.match(watch.stderr, expected)
        assert.equal(watch.status, status)
        assert.equal(watch.stdout, '')
    })
}

test('a signal before --count events sets the exit status', async () => {
    const d = await fakeLookupd(() => (r) => stream(r).write(joined(1, 'n1')))
    for (const [signal, status] of Object.entries({ SIGINT: 130, SIGTERM: 143 })) {
        const watch = start(['watch', '-l', d.url, '-n', '2'])
        await watch.says('stdout', /n1/)
        assert.equal((await watch.signalled(signal)).status, status)
    }
    d.close()
})

test('a signal ends watch while it reconnects', async () => {
    const d = await fakeLookupd(() => (r) => stream(r).write(joined(1, 'n1')))
    const watch = start(['watch', '-l', d.url])
    await watch.says('stdout', /n1/)
    d.close()
    await watch.says('stderr', /lost the connection/)
    assert.equal((await watch.signalled('SIGINT')).status, 0)
})

test('a signal loses no events while the output is not read', async () => {
    let response
    const d = await fakeLookupd(() => (r) => (response = stream(r)).write(': hello\n\n'))
    const watch = start(['watch', '-l', d.url, '--json'])
    await watch.says('stderr', /watching/)
    watch.pauseOutput()
    const events = Array.from({ length: 1600 }, (_, i) => joined(i, 'n', { more: 'x'.repeat(1000) }))
    await new Promise((resolve) => response.write(events.join(''), resolve))
    watch.child.kill('SIGTERM')
    watch.resumeOutput()
    await watch.ends()
    d.close()
    assert.equal(watch.status, 0)
    assert.equal(watch.stdout.split('\n').length - 1, 1600)
})

test('--since continues after an earlier event', async () => {
    const d = await fakeLookupd(() => (r) => stream(r).write(joined(18, 'n1')))
    const watch = await run(['watch', '-l', d.url, '-n', '1', '--since', 'run1-17'])
    d.close()
    assert.equal(watch.status, 0)
    assert.equal(d.requests[0].headers['last-event-id'], 'run1-17')
})

test('watch ends when its output is closed', async () => {
    const d = await fakeLookupd(() => (r) => stream(r).write(joined(1, 'n1')))
    const watch = start(['watch', '-l', d.url])
    await watch.says('stdout', /n1/)
    watch.child.stdout.destroy()
    await watch.ends()
    d.close()
    assert.equal(watch.status, 1)
    assert.doesNotMatch(watch.stderr, /cannot write/)
})

test('control characters in events are escaped', async () => {
    const d = await fakeLookupd(() => (r) =>
        stream(r).write(`event: a\u001bb\ndata: {"cluster":"c\\u001b[2J\\nd","reason":"\u009b"}\n\n`),
    )
    const watch = await run(['watch', '-l', d.url, '-n', '1'])
    const shown = await runOnTerminal(['watch', '-l', d.url, '-n', '1'])
    d.close()
    assert.equal(watch.stdout, String.raw`-  a\x1bb              c\x1b[2J\x0ad  reason=\xc2\x9b` + '\n')
    assert.doesNotMatch(shown.stdout.replaceAll(/\u001b\[[\d;]*m/g, ''), /\u001b|\u009b/)
})

test('long events continue below on a terminal', async () => {
    const subject = 'orders.europe.germany.berlin.shop-17.paid'
    const d = await fakeLookupd(() => (r) =>
        stream(r).write(`event: subject.added\ndata: {"cluster":"shop","subject":"${subject}","queue":"workers","node":{"name":"n1"}}\n\n`),
    )
    const shown = await runOnTerminal(['watch', '-l', d.url, '-n', '1'])
    d.close()
    assert.deepEqual(linesWithin(80, shown).slice(1, 3), [
        `-  subject.added    shop  subject=${subject}`,
        `${' '.repeat(39)}queue=workers node=n1`,
    ])
})
