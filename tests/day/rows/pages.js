'use strict';
// pages: a chat with history and presence. Residents stay all day, visitors load the page and leave.

const { until } = require('../../system/support.js');
const { REQUEST_TIMEOUT_MS, inTime, openStream, post, several } = require('../clients.js');
const { Feed } = require('../feed.js');

// Returns a page, with the people that it shows as <online>.
function openPage(row, site, person, { connection, receive }) {
    const stream = openStream(row, site, person, `subject=chat.*&subject=online.*&presence=online.${person}`, connection);
    const online = new Set();
    stream.onmessage = (event) => {
        const { subject, data } = JSON.parse(event.data);
        if (subject.startsWith('chat.')) receive(data);
        else online.add(subject.slice('online.'.length));
    };
    stream.addEventListener('deleted', (event) => online.delete(JSON.parse(event.data).subject.slice('online.'.length)));
    return { person, stream, online };
}

module.exports = async (row, site) => {
    const chat = new Feed(row, 'kept messages', { isKept: true });
    const residents = await several(24, (i) => {
        const reader = chat.reader(row.connection());
        const page = openPage(row, site, `resident${i}`, reader);
        page.stream.addEventListener('gap', () => {
            reader.hasGap = true;
            row.fault('gaps', page.person);
        });
        page.stream.addEventListener('deleted', ({ data }) => data.includes('resident') && row.fault('people missing', data));
        return page;
    });
    const showsResidents = ({ online }) => residents.every(({ person }) => online.has(person));
    await until(() => residents.every(showsResidents));

    // The backend waits for each 204, so its messages have one order, whichever node takes them.
    const backend = row.connection();
    backend.up();
    row.repeat('posts', { everyMs: 200, burst: 200, isSerial: true },
        () => chat.publish(backend, (body) => inTime(post(site, '/publish/chat.backend', body))));

    let visitors = 0;
    row.repeat('visits', { everyMs: 2000, burst: 5 }, async () => {
        const at = Date.now();
        const expect = (measure, isTrue) => until(isTrue, measure, REQUEST_TIMEOUT_MS).catch(() => row.fault(measure, page.person, { at }));
        const unread = new Set(chat.messages.filter(({ isConfirmed }) => isConfirmed).map(({ number }) => number));
        const page = openPage(row, site, `visitor${visitors++}`, { receive: (payload) => unread.delete(Number(payload)) });
        await Promise.all([
            expect('histories incomplete', () => unread.size === 0),
            expect('people missing', () => showsResidents(page)
                && residents.every((resident) => resident.online.has(page.person) && showsResidents(resident))),
        ]);
        page.stream.close();
    });

    row.atEnd(() => residents.flatMap(({ person, online }) => [...online].filter((name) => name.startsWith('visitor'))
        .map((name) => ({ measure: 'people left over', example: `${person} shows ${name}` }))));
};
