'use strict';
// pages: a chat with history and presence, on natter.js. Residents stay all day, visitors load the page and leave.

const { until } = require('../../harness');
const { REQUEST_TIMEOUT_MS, inTime, makeToken, post, several } = require('../clients.js');
const { Feed } = require('../feed.js');

// Returns a page, with the people that it shows as <online>. A new stream without an interruption is no reconnect.
async function openPage(row, site, person, reader) {
    const { connect } = await import('../../../node/protocols/http/script/natter.js');
    const onstate = (state) => (state === 'live' ? reader.connection?.up() : reader.connection?.down());
    const natter = connect({ url: site.web, token: () => makeToken(site, person), onstate });
    const page = { person, natter, online: new Set() };
    const ongap = () => {
        reader.hasGap = true;
        row.fault('gaps', person);
    };
    natter.subscribe('chat.*', { ongap }, ({ data }) => reader.receive(data));
    natter.presence('online.*', { as: `online.${person}` }, (people) => {
        for (const name of page.online)
            if (name.startsWith('resident') && !people.has(`online.${name}`)) row.fault('people missing', name);
        page.online = new Set([...people.keys()].map((subject) => subject.slice('online.'.length)));
    });
    return page;
}

module.exports = async (row, site) => {
    const chat = new Feed(row, 'kept messages', { isKept: true });
    const residents = await several(24, (i) => openPage(row, site, `resident${i}`, chat.reader(row.connection())));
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
        const page = await openPage(row, site, `visitor${visitors++}`, { receive: (payload) => unread.delete(Number(payload)) });
        await Promise.all([
            expect('histories incomplete', () => unread.size === 0),
            expect('people missing', () => showsResidents(page)
                && residents.every((resident) => resident.online.has(page.person) && showsResidents(resident))),
        ]);
        page.natter.close();
    });

    row.atEnd(() => residents.flatMap(({ person, online }) => [...online].filter((name) => name.startsWith('visitor'))
        .map((name) => ({ measure: 'people left over', example: `${person} shows ${name}` }))));
};
