'use strict';
// pages: a chat with history and presence, on natter.js. Residents stay all day, visitors load the page and leave.

const WebSocket = require('ws');
const { pause, until } = require('../../support/harness');
const { REQUEST_TIMEOUT_MS, inTime, makeToken, noteGap, post, several } = require('../clients.js');
const { Feed } = require('../feed.js');
const { ANY_NODE, SPREAD_MS } = require('../promises.js');

const AUTHORS = 8; // `keep` counts for each subject
const FIRST_TOKEN_SECONDS = 20; // of some residents, who then renew it while a node hangs
const pages = new Map(); // by person

// Returns a class of WebSockets that note their node in <connection>. That node counts from the handshake's start on.
const watchedWebSocket = (row, connection) => class extends WebSocket {
    constructor(url) {
        super(url);
        const stay = { node: row.column.delaysConnections ? row.column.harms[0] : ANY_NODE, from: Date.now(), to: Infinity };
        connection.stays.unshift(stay);
        this.once('close', () => { stay.to = Math.min(stay.to, Date.now()); });
        this.once('upgrade', ({ headers }) => {
            stay.to = Date.now();
            connection.arrive(stay.node = headers['x-node'] ?? ANY_NODE);
        });
    }
};

// The nodes that these pages have used. The list of people outlasts a connection.
const nodesOf = (...some) => some.flatMap(({ connection }) => connection.nodesIn(0));

// Returns a page, with the people that it shows as <online>.
async function openPage(row, site, person, reader, firstTokenSeconds) {
    const { connect } = await import('../../../node/protocols/http/js_client/natter.js');
    const { connection } = reader;
    const page = { person, connection, online: new Set() };
    const onstate = (state) => {
        if (state === 'live') connection.up();
        else if (!page.isClosed) connection.down();
    };
    const token = () => makeToken(site, person, connection.node ? undefined : firstTokenSeconds);
    pages.set(person, page);
    page.natter = connect({ url: site.web, token, onstate, WebSocket: watchedWebSocket(row, connection) });
    page.natter.subscribe(`user.${person}.>`, ({ subject }) => row.fault('messages wrong', `${person} got ${subject}`));
    page.natter.subscribe('room.chat.>', { ongap: () => noteGap(row, reader, person) }, ({ data }) => reader.receive(data));
    page.natter.presence('online.*', { as: `online.${person}` }, (people) => {
        for (const name of page.online) {
            if (name.startsWith('resident') && !people.has(`online.${name}`))
                row.fault('people missing', `${person} lost ${name}`, { nodes: nodesOf(page, pages.get(name)) });
        }
        page.online = new Set([...people.keys()].map((subject) => subject.slice('online.'.length)));
    });
    return page;
}

// A visitor must get the whole history, and see and be seen by all residents.
async function visit(row, site, person, chat, residents) {
    const at = Date.now();
    const unread = new Set(chat.messages.filter(({ isConfirmed }) => isConfirmed));
    const page = await openPage(row, site, person, { connection: row.connection(), receive: (payload) => unread.delete(chat.messages[Number(payload)]) });
    const unseen = () => residents.filter((resident) => !page.online.has(resident.person) || !resident.online.has(person));
    await until(() => unread.size === 0 && unseen().length === 0, 'the page is complete', REQUEST_TIMEOUT_MS).catch(() => {});
    for (const node of new Set([...unread].flatMap(({ nodes }) => nodes)))
        row.fault('histories incomplete', person, { at, nodes: [node, ...nodesOf(page)] });
    for (const resident of unseen()) row.fault('people missing', `${person} and ${resident.person}`, { at, nodes: nodesOf(page, resident) });
    page.isClosed = true;
    page.connection.up(); // its last break ends here
    page.natter.close();
}

// All visitors have left. Neither the nodes nor the residents may show one.
async function findLeftOvers(site, residents) {
    const headers = { authorization: `Bearer ${makeToken(site, 'checker')}` };
    const read = async () => (await fetch(`${site.web}/subscribe?subject=online.*&until=now`, { headers })).text();
    const stored = (await several(6, read)).join().match(/visitor\d+/);
    if (stored) return { measure: 'people left over', example: `a node has ${stored}` };
    await pause(SPREAD_MS);
    return residents.flatMap(({ person, online }) => [...online].filter((name) => name.startsWith('visitor'))
        .map((name) => ({ measure: 'people left over', example: `${person} shows ${name}` })));
}

module.exports = async (row, site) => {
    const chat = new Feed(row, 'kept messages', { isKept: true });
    const residents = await several(24, (i) => openPage(row, site, `resident${i}`, chat.reader(row.connection()),
        row.column.delaysConnections && i < 9 ? FIRST_TOKEN_SECONDS : undefined));
    await until(() => residents.every(({ online }) => online.size === residents.length));

    // The backend waits for each 204, so its messages have one order, whichever node takes them.
    const backend = row.connection();
    backend.up();
    row.repeat('posts', { everyMs: 200, burst: 200, isSerial: true },
        () => chat.publish(backend, (body, number) => inTime(post(site, `/publish/room.chat.author${number % AUTHORS}`, body))));

    let visitors = 0;
    row.repeat('visits', { everyMs: 2000, burst: 5 }, () => visit(row, site, `visitor${visitors++}`, chat, residents));

    row.atEnd(() => findLeftOvers(site, residents));
};
