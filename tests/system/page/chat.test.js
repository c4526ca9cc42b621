'use strict';
// The example in deploy/chat, behind nginx. With NATTER_PICTURE=docs/images/chat.png it also makes that picture.

const assert = require('node:assert/strict');
const { execFileSync, spawn } = require('node:child_process');
const { once } = require('node:events');
const fs = require('node:fs');
const net = require('node:net');
const os = require('node:os');
const path = require('node:path');
const { after, before, test } = require('node:test');
const { TIMEOUT_MS, freePort, pause, until } = require('../support');
const { openBrowser } = require('./browser');

const ROOT = path.join(__dirname, '../../..');
const INTERVAL_MS = 20; // 50 messages a second
const KEEP = 1000; // of each subject, in node.conf
const BROKEN_CONNECTION = /ERR_INCOMPLETE_CHUNKED_ENCODING|ERR_CONNECTION_|status of 50[23]/; // nodes die

// The example starts its nodes with this script, which adds a monitoring port and puts a proxy in front of each route.
const NODE_SCRIPT = `#!/bin/bash
folder=$(dirname "$0")
name=$(grep -o 'node-[1-3]$' < <(printf '%s\\n' "$@"))
echo $$ $WEB_ADDRESS "$@" >"$folder/$name.started"
exec "$NATTER_NODE_DEFAULT" "\${@:1:$# - 2}" $(cat "$folder/$name.arguments")
`;

let browser;
before(async () => { browser = await openBrowser(); });
after(() => browser?.close());

// Passes bytes on in order, <node.delayMs> late. When a side dies, the bytes that are still under way are lost.
async function startProxy(node) {
    const server = net.createServer({ noDelay: true }, (near) => {
        const far = net.connect({ port: node.read().route, host: '127.0.0.1', noDelay: true });
        for (const [from, to] of [[near, far], [far, near]]) {
            let sent = Promise.resolve();
            from.on('error', () => {}).on('close', () => to.destroy()).on('data', (data) => {
                sent = Promise.all([sent, pause(node.delayMs)]).then(() => to.write(data));
            });
        }
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return server;
}

async function startExample(t) {
    const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'natter-chat-'));
    const nodes = [1, 2, 3].map((n) => ({ name: `node-${n}`, delayMs: 0 }));
    for (const node of nodes) {
        node.read = () => {
            const [, pid, web, route] = fs.readFileSync(`${folder}/${node.name}.started`, 'utf8').match(/^(\d+) "(\S+)".* --cluster \S+:(\d+)/);
            return { pid: Number(pid), url: `http://${web}`, route: Number(route) };
        };
        node.proxy = await startProxy(node);
        const more = `-m -1 --ports_file_dir ${folder} --cluster_advertise 127.0.0.1:${node.proxy.address().port} --routes nats://127.0.0.1:${nodes[0].proxy.address().port}`;
        fs.writeFileSync(`${folder}/${node.name}.arguments`, more);
    }
    fs.writeFileSync(`${folder}/natter-node`, NODE_SCRIPT, { mode: 0o755 });
    let output = '';
    const run = spawn('setpriv', ['--pdeathsig', 'TERM', `${ROOT}/deploy/chat/run`], { env: { ...process.env, NATTER_BIN: folder, PORT: await freePort() } });
    const ended = once(run, 'close');
    t.after(async () => {
        run.kill();
        await ended;
        for (const node of nodes) node.proxy.close();
        fs.rmSync(folder, { recursive: true });
    });
    run.stdout.on('data', (data) => { output += data; });
    run.stderr.pipe(process.stderr);
    const url = await until(() => output.match(/(http:\S+)\/\n/)?.[1], 'it prints an address');
    for (const node of nodes) {
        Object.assign(node, node.read());
        const ports = await until(() => JSON.parse(fs.readFileSync(`${folder}/natter-node_${node.pid}.ports`)));
        node.ask = async (page) => (await fetch(`${ports.monitoring[0]}/${page}`)).json();
    }
    for (const node of nodes) await until(async () => (await node.ask('routez')).num_routes === 2 && (await node.ask('healthz')).status === 'ok');
    return { url, nodes };
}

// --- people

// Runs in the page. At a gap, the page would reload, which would hide what it has missed or shown twice.
function countGaps() {
    window.gaps = 0;
    window.EventSource = class extends EventSource {
        constructor(url) {
            super(url);
            this.addEventListener('gap', (event) => { window.gaps++; event.stopImmediatePropagation(); });
        }
    };
}

// Logs in through the page. Returns the tab, and a function that opens another tab of the same person.
async function logIn(t, { url }, name) {
    const newTab = await browser.newProfile(BROKEN_CONNECTION);
    const openTab = async () => {
        const tab = await newTab();
        t.after(() => tab.page.isClosed() || tab.page.close());
        await tab.page.evaluateOnNewDocument(countGaps);
        await tab.page.goto(url, { timeout: TIMEOUT_MS });
        return tab;
    };
    const tab = await openTab();
    await tab.type('Name', name);
    await tab.press('Log in');
    await tab.sees(`Logged in as ${name}`);
    return Object.assign(tab, { openTab });
}

async function say(tab, text) {
    await tab.page.bringToFront();
    await tab.type('Message', text);
    await tab.press('Send');
    await until(() => tab.evaluate(() => document.querySelector('#say input').value === ''), 'the message is sent');
}

// A person without a browser. Returns a fetch() with their cookie.
async function fetchAs({ url }, name) {
    const login = await fetch(`${url}/login/${name}`, { method: 'POST' });
    const headers = { Cookie: login.headers.get('Set-Cookie').split(';')[0], Origin: url, Accept: 'text/event-stream' };
    return (target, body) => fetch(target, { method: body ? 'POST' : 'GET', headers, body });
}

const lines = async (tab, list) => (await tab.text(`${list} li`)).split('\n').map((line) => line.trim()).filter(Boolean);
const seesOnline = (tab, names) => until(async () => String((await lines(tab, '#online')).sort()) === String(names), `online are ${names}`);

test('people chat, write in private, and see who is online', async (t) => {
    const example = await startExample(t);
    const ann = await logIn(t, example, 'ann');
    const bob = await logIn(t, example, 'bob');
    const eve = await logIn(t, example, 'eve');
    for (const tab of [ann, bob, eve]) await seesOnline(tab, ['ann', 'bob', 'eve']);

    await t.test('only its addressee gets a private message', async () => {
        await say(ann, '@bob The cake for eve is in the kitchen.');
        await say(ann, 'Who wants to have lunch at noon?');
        await bob.sees(/^ann The cake/, '#private');
        await eve.sees(/^ann Who wants/, '#chat');
        assert.doesNotMatch(await eve.text(), /cake/);
    });

    await t.test('HTML stays text', async () => {
        await say(eve, 'Me! Does <img src=x> work here?');
        await bob.sees('eve Me! Does <img src=x> work here?', '#chat');
    });

    await t.test('picture', { skip: !process.env.NATTER_PICTURE }, async () => {
        const file = path.resolve(ROOT, process.env.NATTER_PICTURE);
        await say(bob, 'It does not. I will book a table for three.');
        await bob.sees('a table', '#chat');
        await bob.resize(900, 'light', 440);
        await bob.page.screenshot({ path: file });
        execFileSync('pngquant', ['--speed', '1', '--quality', '80-98', '--force', '--output', file, file]);
    });

    await t.test('nobody writes or reads as another person', async () => {
        const asEve = await fetchAs(example, 'eve');
        for (const subject of ['chat.ann', 'private.bob.ann', 'online.ann'])
            assert.equal((await asEve(`${example.url}/publish/${subject}`, 'forged')).status, 403, subject);
        for (const query of ['subject=private.bob.*', 'subject=private.*.*', 'subject=chat.*&presence=online.dan'])
            assert.equal((await asEve(`${example.url}/subscribe?${query}`)).status, 403, query);
        assert.equal((await fetch(`${example.url}/subscribe?subject=chat.*`)).status, 401);
    });

    await t.test('a person is online until their last tab closes', async () => {
        const second = await bob.openTab();
        await second.sees('Logged in as bob');
        await second.sees(/^ann The cake/, '#private');
        await second.page.close(); // the tab that has published last
        await eve.page.close(); // her grace time ends after that of the tab
        await seesOnline(ann, ['ann', 'bob']);
        await say(ann, 'Still there?');
        await bob.sees('Still there?');
        for (const tab of [ann, bob]) await seesOnline(tab, ['ann', 'bob']);
        await bob.page.close();
        await seesOnline(ann, ['ann']);
    });
});

// --- a node is killed

// Publishes numbered messages at one node, one after another, until stop() or until the node is dead. It never
// publishes more than the nodes keep, however slow the machine is. <sent> has the lines that the node has confirmed.
async function startPublisher(example, node, intervalMs) {
    const name = node.name.replace('-', '');
    const send = await fetchAs(example, name);
    const publisher = { name, node, sent: [], isStopped: false };
    const done = (async () => {
        for (let due = performance.now(); !publisher.isStopped && publisher.sent.length < KEEP; due += intervalMs) {
            await pause(due - performance.now());
            const response = await send(`${node.url}/publish/chat.${name}`, String(publisher.sent.length + 1)).catch((error) => assert.ok(node.isKilled, error));
            if (!response) return;
            assert.ok(response.ok, await response.text());
            publisher.sent.push(`${name} ${publisher.sent.length + 1}`);
        }
    })();
    publisher.stop = () => { publisher.isStopped = true; return done; };
    return publisher;
}

const nodeOf = (nodes, subject) => until(async () => {
    for (const node of nodes.filter(({ isKilled }) => !isKilled)) {
        if (JSON.stringify(await node.ask('connz?subs=1')).includes(subject)) return node;
    }
    return undefined;
}, `a node has a subscriber of ${subject}`);

// Kills the node of the page while messages flow, and stops the publishers when the page has been back for a while.
// <choose> gets that node, and returns the nodes with publishers.
async function killNodeOfPage(t, delaysMs, choose) {
    const example = await startExample(t);
    const page = await logIn(t, example, 'ann');
    const victim = await nodeOf(example.nodes, 'private.ann.');
    example.nodes.forEach((node, i) => { node.delayMs = delaysMs[i]; });
    const chosen = choose(victim, example.nodes);
    const publishers = await Promise.all(chosen.map((node) => startPublisher(example, node, INTERVAL_MS * chosen.length)));
    const survivors = publishers.filter(({ node }) => node !== victim);

    for (const { name } of publishers) await page.sees(`${name} 15`, '#chat');
    victim.isKilled = true;
    process.kill(victim.pid, 'SIGKILL');
    await nodeOf(example.nodes, 'private.ann.');
    for (const { name, sent } of survivors) await page.sees(`${name} ${Math.min(sent.length + 10, KEEP)}`, '#chat');
    await Promise.all(publishers.map(({ stop }) => stop()));
    for (const { sent } of survivors) await page.sees(sent.at(-1), '#chat');
    await seesOnline(page, ['ann']);

    const shown = await lines(page, '#chat');
    const shownOf = ({ name }) => shown.filter((line) => line.startsWith(`${name} `));
    for (const publisher of survivors) assert.deepEqual(shownOf(publisher), publisher.sent);
    return { gaps: await page.evaluate(() => window.gaps), shownOf, ofVictim: publishers.find(({ node }) => node === victim) };
}

test('when its node is killed, the page misses no message and shows none twice', async (t) => {
    const { gaps } = await killNodeOfPage(t, [0, 0, 0], (victim, nodes) => [nodes.find((node) => node !== victim)]);
    assert.equal(gaps, 0);
});

// Delivery is at most once: the last messages of the killed node may have reached only the page, only some nodes, or
// nobody, although the node has confirmed them. So the page has its messages up to some point, without a hole.
test('the same with publishers at all three nodes, and delays between the nodes', async (t) => {
    const { gaps, shownOf, ofVictim } = await killNodeOfPage(t, [40, 150, 300], (victim, nodes) => nodes);
    const shown = shownOf(ofVictim);
    t.diagnostic(`the page has ${shown.length} of ${ofVictim.sent.length} messages of the killed node`);
    assert.deepEqual(shown, shown.map((_, i) => `${ofVictim.name} ${i + 1}`));
    assert.ok(shown.length <= ofVictim.sent.length + 1); // the last one may lack its confirmation
    assert.ok(gaps === 0 || shown.length < ofVictim.sent.length, 'a gap, although nothing is missing');
});
