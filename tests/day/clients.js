'use strict';
// clients: the NATS clients and pages that several rows use. They get an address and a login, and no other option.

const crypto = require('node:crypto');
const { once } = require('node:events');
const http = require('node:http');
const { EventSource } = require('eventsource');
const nats = require('nats');

const PASSWORD = 'example';
const REQUEST_TIMEOUT_MS = 10_000; // for one operation: generous, so that a busy machine fails none

// Calls <make> with 0 to <count> - 1, one after another, and returns the results.
async function several(count, make) {
    const results = [];
    while (results.length < count) results.push(await make(results.length));
    return results;
}

// Returns a client of nats.js, with the member <connection>.
async function connectNats(row, site, user) {
    const client = await nats.connect({ servers: site.nats, user, pass: PASSWORD });
    const connection = row.connection();
    connection.up();
    (async () => {
        for await (const { type } of client.status()) {
            if (type === 'disconnect') connection.down();
            if (type === 'reconnect') client.flush().then(() => connection.up(), () => {});
        }
    })();
    return Object.assign(client, { connection });
}

// Rejects if <promise> is not settled in time.
function inTime(promise) {
    return new Promise((resolve, reject) => {
        const timer = setTimeout(() => reject(new Error('no answer')), REQUEST_TIMEOUT_MS);
        promise.then(resolve, reject).finally(() => clearTimeout(timer));
    });
}

// Publishes by HTTP, as the backend.
async function post(site, path, body) {
    const request = http.request(site.web + path, { method: 'POST', auth: `backend:${PASSWORD}`, agent: false });
    const [response] = await once(request.end(body), 'response');
    if (response.resume().statusCode !== 204) throw new Error(`status ${response.statusCode}`);
}

function makeToken(site, person) {
    const claims = { iss: 'day', aud: 'natter', sub: person, exp: Math.floor(Date.now() / 1000) + 3600 };
    const text = [{ alg: 'HS256' }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
    return `${text}.${crypto.createHmac('sha256', site.tokenSecret).update(text).digest('base64url')}`;
}

// As much of fetch() as EventSource uses. The one of Node.js is too slow for 10,000 streams in one process.
// EventSource would give up after any status but 200. That counts as one fault, and the stream tries again.
function fetchStream(row, url, { headers, signal }, cookie) {
    return new Promise((resolve, reject) => {
        http.get(url, { headers: { ...headers, cookie }, signal, agent: false }, (response) => {
            if (response.statusCode !== 200) {
                row.fault(`streams ended by ${response.statusCode}`, String(url), { at: NaN }); // time does not heal it
                return reject(new Error(response.resume().statusMessage));
            }
            const chunks = response[Symbol.asyncIterator]();
            resolve({ status: response.statusCode, headers: new Map(Object.entries(response.headers)),
                body: { getReader: () => ({ read: () => chunks.next() }) } });
        }).on('error', reject);
    });
}

// Returns an EventSource that sends the cookie of <person>, as a browser does.
function openStream(row, site, person, query, connection) {
    const cookie = `token=${makeToken(site, person)}`;
    const stream = new EventSource(`${site.web}/subscribe?${query}`, { fetch: (url, init) => fetchStream(row, url, init, cookie) });
    stream.addEventListener('live', () => connection?.up());
    stream.addEventListener('error', () => connection?.down());
    return stream;
}

module.exports = { PASSWORD, REQUEST_TIMEOUT_MS, connectNats, inTime, makeToken, openStream, post, several };
