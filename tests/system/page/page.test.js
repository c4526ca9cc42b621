'use strict';
// The web page in a real browser, with a cluster under load.

const assert = require('node:assert/strict');
const { after, before, test } = require('node:test');
const { Cluster, OPERATOR, until } = require('../lookupd/cluster');
const { openBrowser } = require('./browser');
const { startCrowd } = require('./crowd');
const { startScene } = require('./scene');

const STEP_MS_MAX = 1500; // processor time for one step of a person; usually a tenth of it
const VIEWS = ['', 'nodes', 'nodes/eu-1-a', 'clients', 'subjects', 'subjects/orders.%3E', 'services', 'services/stock', 'events'];

const cluster = new Cluster();
let scene;
let daemon;
let browser;

before(async () => {
    scene = await startScene(cluster);
    ({ daemon } = scene);
    browser = await openBrowser();
});

after(async () => {
    try {
        await browser?.close();
    } finally {
        await scene?.end();
        await cluster.end();
    }
});

const stateOf = async (name) => (await daemon.json(`/nodes/${name}`)).state;

test('overview shows nodes, zones, routes and rates', async () => {
    const page = await browser.look(daemon);
    await page.sees('5 nodes · 3 zones');
    await page.sees('No problems');
    await page.sees(/eu-1-a\n?.*eu-1 · \d+ clients/s, '.picture');
    await page.sees(/Messages\n+[\d.]+k?\n?\/s/, '.charts');
    assert.ok(await page.evaluate(() => document.querySelector('.route.usual').getAttribute('d').split('M').length - 1) === 10, 'each node has a route to each other');
});

test('leaf nodes are in the picture, in the list and on the page of their node', async () => {
    const page = await browser.look(daemon);
    await page.sees(/workshop-bern\s+leaf node · \d+\/s/, '.picture');
    await page.sees(/workshop-ulm\s+leaf node · 127\.0\.0\.1:\d+\s+up\s+eu-1-a\s+\$G\s+[\d.]+ ms\s+\d+/, '.leafnodes tbody');
    await page.goTo('nodes/eu-1-a');
    await page.sees('workshop-ulm', '.leafnodes');
    await page.goTo('nodes/eu-1-b');
    await page.seesNot('workshop-ulm');
});

test('problems of every kind are shown, with the text of the daemon', async () => {
    const page = await browser.look(daemon);
    await page.evaluate(() => {
        const about = (kind, node, text) => ({ severity: 'warning', kind, node, node_id: node, text, since: new Date().toISOString() });
        const answer = JSON.stringify({ problems: [about('no_load', 'eu-1-a', 'It reports no load.'), about('kind_of_a_newer_daemon', 'eu-1-b', 'It is new.')] });
        const { fetch } = window;
        window.fetch = async (url, options) => (String(url).endsWith('/problems') ? new Response(answer) : fetch(url, options));
    });
    await page.sees(/eu-1-a\s+It reports no load\.[^]*eu-1-b\s+It is new\./, '.problems');
});

test('nodes are found and sorted', async () => {
    const page = await browser.look(daemon, 'nodes');
    const names = () => page.evaluate(() => [...document.querySelectorAll('tbody .col-name')].map((cell) => cell.innerText));
    assert.deepEqual(await names(), ['eu-1-a', 'eu-1-b', 'eu-2-c', 'eu-2-d', 'us-1-e']);
    await page.press('Name');
    await until(async () => (await names())[0] === 'us-1-e');
    await page.type('Search nodes', 'eu-2');
    await until(async () => (await names()).join() === 'eu-2-d,eu-2-c');
});

test('unknown address shows the overview', async () => {
    const page = await browser.look(daemon, 'nodes');
    await page.evaluate(() => { location.hash = '#/constructor'; });
    await page.sees('Nodes and routes');
});

test('address may contain the login', async () => {
    const page = await browser.look({ url: daemon.url.replace('//', `//${OPERATOR}@`) }, 'nodes');
    await page.sees('eu-1-a', 'tbody');
});

test('node is drained only after a confirmation', async () => {
    const page = await browser.look(daemon, 'nodes/eu-2-d');
    await page.press('Drain…');
    await page.sees(/Its \d+ clients will move/, 'dialog');
    await page.keys('Escape');
    await page.seesNot('Drain eu-2-d?');
    assert.equal(await stateOf('eu-2-d'), 'up');

    await page.press('Drain…');
    await page.press('Drain');
    await page.sees('draining', '.heading');
    assert.equal(await stateOf('eu-2-d'), 'draining');
    await page.goTo('');
    await page.sees(/eu-2-d\s+The node is draining/, '.problems');

    await page.goTo('nodes/eu-2-d');
    await page.press('Undrain…');
    await page.press('Undrain');
    await page.sees('up', '.heading');
    assert.equal(await stateOf('eu-2-d'), 'up');
});

test('subjects are a tree for mouse and keyboard', async () => {
    const page = await browser.look(daemon, 'subjects');
    const rows = () => page.evaluate(() => [...document.querySelectorAll('.row .token')].map((token) => token.innerText));
    await until(async () => (await rows()).join() === 'alerts,orders,prices.quote,sensors.>,stock');

    await page.evaluate(() => document.querySelector('.tree').focus());
    await page.keys('ArrowDown', 'ArrowDown', 'ArrowRight');
    await until(async () => (await rows()).includes('eu.>'));
    assert.equal(await page.evaluate(() => document.getElementById(document.querySelector('.tree').getAttribute('aria-activedescendant')).ariaExpanded), 'true');
    await page.keys('Enter');
    await page.sees('orders.>', '.details h2');
    await page.sees(/orders\.\*\.paid\s+queue group invoices/, '.interest');

    await page.keys('/');
    await page.page.keyboard.type('quote');
    await until(async () => (await rows()).join() === 'prices.quote');
    await page.sees('1 of 11 subjects');

    await page.type('Search subjects', 'orders.eu.paid');
    await until(async () => (await rows()).join() === 'orders,*.paid,eu.>');
});

test('clients are found by name, and lead to their node', async () => {
    const page = await browser.look(daemon, 'clients');
    await page.sees('34 clients', '.heading');
    await page.type('Search clients', 'invoices');
    await page.sees('3 clients', '.heading');
    await page.sees(/invoices-1\s+127\.0\.0\.1:\d+/, 'tbody');
    await page.evaluate(() => document.querySelector('tbody .col-node a').click());
    await page.sees('All nodes');
    await page.sees('max_payload', '.configuration');
});

test('services show their statistics, and those that hang are marked', async () => {
    const page = await browser.look(daemon, 'services');
    await page.sees(/reports\s+silent/, 'tbody');
    await page.sees(/stock\s+ok\s+2\s+2\s+[1-9]/, 'tbody');
    await page.press('stock', 'link');
    await page.sees('2 instances');
    await page.sees(/reserve\s+stock\.reserve\s+[1-9]/, '.instance');
});

test('published message arrives at a listener', async () => {
    const page = await browser.look(daemon, 'subjects/alerts.hall-1');
    await page.sees(/alerts\.hall-1\s+subscribers/, '.interest');
    await page.press('Start');
    await page.sees('Waiting for messages at', '.listen');
    await page.type('Payload', 'too warm');
    await page.press('Publish');
    await page.sees('Published at', '.publish');
    await page.sees(/alerts\.hall-1.*too warm/s, '.messages');
    await page.press('Stop');
    await page.press('Start');
    await page.seesNot('too warm', '.listen');
});

test('page says when the daemon is gone, and reconnects', async () => {
    const other = await cluster.daemon();
    const page = await browser.look(other, 'nodes');
    page.expectErrors(/ERR_CONNECTION|ERR_INCOMPLETE|ERR_EMPTY_RESPONSE/);
    await other.kill();
    await page.sees('No connection to the lookup daemon', '.banner');
    assert.equal(await page.text('.connection'), 'no connection');
    await other.start();
    await page.sees('The lookup daemon has restarted. This page is connected again.', '.banner');
    assert.equal(await page.text('.connection'), 'live');
});

test('page asks for a login if the daemon wants one', async () => {
    const closed = await cluster.daemon({ http: 'users: [ { user: admin, password: sesame, role: operator } ]' });
    const page = await browser.look(closed, '', { user: 'admin:wrong', expected: /status of 401/ });
    await page.sees('The lookup daemon wants a login.');
    await page.logInAs(OPERATOR);
    await page.press('Log in');
    await page.sees('No node is registered.', '.problems');
});

test('right node is drained if two clusters have one of the same name', async () => {
    const both = await cluster.daemon();
    const nodes = await Promise.all(['east', 'west'].map((name) => cluster.node({ name: 'twin', cluster: name, daemons: [both] })));
    await until(async () => (await both.readyNodes()).length === 2);
    const page = await browser.look(both, 'nodes/twin');
    await page.sees('Several nodes have this name.');
    await page.evaluate(() => [...document.querySelectorAll('tbody tr')].find((row) => row.innerText.includes('west')).querySelector('a').click());
    await page.sees('twin of cluster west', '.heading');
    await page.press('Drain…');
    await page.sees('Drain twin of cluster west?', 'dialog');
    await page.press('Drain');
    await page.sees('draining', '.heading');
    assert.deepEqual((await both.nodes()).map((node) => `${node.cluster} ${node.state}`).sort(), ['east up', 'west draining']);
    await page.goTo('');
    await page.sees(/twin of cluster west\s+The node is draining/, '.problems');
    await Promise.all(nodes.map((node) => node.kill()));
});

// Elements whose content is wider than they are: they scroll sideways, or cut it off. Names that end in "…" are meant to.
function tooWide() {
    return [document.documentElement, ...document.querySelectorAll('body *')].filter((element) => {
        const { overflowX, textOverflow } = getComputedStyle(element);
        const isEdge = element === document.documentElement || (overflowX !== 'visible' && textOverflow !== 'ellipsis');
        return isEdge && element.checkVisibility() && !element.matches('.for-readers, input') && element.scrollWidth > element.clientWidth;
    }).map((element) => `${element.localName} ${element.getAttribute('class') ?? ''}: ${element.scrollWidth} instead of ${element.clientWidth} pixels`);
}

async function fitsAllScreens(page, views) {
    for (const width of [375, 768, 1440]) {
        await page.resize(width);
        for (const view of views) {
            await page.goTo(view);
            await page.isDrawn();
            assert.deepEqual(await page.evaluate(tooWide), [], `${view || 'overview'} on a screen of ${width} pixels`);
        }
    }
}

test('nothing scrolls sideways on a phone, a tablet or a desktop', async () => {
    await fitsAllScreens(await browser.look(daemon), VIEWS);
});

test('phone shows nodes as a list, and either the subjects or the chosen one', async () => {
    const page = await browser.look(daemon, '', { width: 375 });
    await page.sees(/eu-1-a\s+[\d.]+k?\/s/, '.map');
    await page.goTo('subjects');
    await page.press('orders 4 subjects', 'treeitem');
    await page.sees('queue group invoices', '.interest');
    await page.seesNot('prices.quote');
});

// The contrast of each text with what is behind it, as WCAG 2 defines it. Returns the texts that are too faint.
function faintTexts() {
    const canvas = new OffscreenCanvas(1, 1).getContext('2d', { willReadFrequently: true });
    const rgba = (color) => {
        canvas.clearRect(0, 0, 1, 1);
        canvas.fillStyle = color;
        canvas.fillRect(0, 0, 1, 1);
        return [...canvas.getImageData(0, 0, 1, 1).data];
    };
    const luminance = (rgb) => rgb.slice(0, 3).map((value) => value / 255)
        .map((value) => (value <= 0.04045 ? value / 12.92 : ((value + 0.055) / 1.055) ** 2.4))
        .reduce((sum, value, i) => sum + value * [0.2126, 0.7152, 0.0722][i], 0);
    const backgroundOf = (element) => {
        for (let at = element; at !== null; at = at.parentElement) {
            const color = rgba(getComputedStyle(at).backgroundColor);
            if (color[3] === 255) return color;
        }
        return rgba('white');
    };
    const faint = [];
    const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
    while (walker.nextNode()) {
        const element = walker.currentNode.parentElement;
        if (walker.currentNode.data.trim() === '' || !element.checkVisibility() || element.closest('.for-readers, noscript, :disabled')) continue;
        const style = getComputedStyle(element);
        const [a, b] = [luminance(rgba(element.ownerSVGElement ? style.fill : style.color)), luminance(backgroundOf(element))];
        const contrast = (Math.max(a, b) + 0.05) / (Math.min(a, b) + 0.05);
        if (contrast < 4.5) faint.push(`${walker.currentNode.data}: ${contrast.toFixed(2)}`);
    }
    return faint;
}

test('texts have enough contrast, and controls have names', async () => {
    const page = await browser.look(daemon);
    for (const theme of ['light', 'dark']) {
        await page.resize(1280, theme);
        for (const view of VIEWS) {
            await page.goTo(view);
            assert.deepEqual(await page.evaluate(faintTexts), [], `${view || 'overview'}, ${theme}`);
            const nameless = (node) => [...(/^(button|link|textbox|searchbox|combobox|tree|table)$/.test(node.role) && !node.name ? [node.role] : []),
                ...(node.children ?? []).flatMap(nameless)];
            assert.deepEqual(nameless(await page.page.accessibility.snapshot()), [], `${view || 'overview'}: controls without a name`);
        }
    }
});

// Calls <look> with a lookup daemon of its own and many pretended nodes.
async function withCrowd(size, look) {
    const large = await cluster.daemon();
    const crowd = startCrowd(large, size);
    try {
        await look(large);
    } finally {
        crowd.end();
    }
}

const has = (page, count, selector) => until(() => page.evaluate((count, selector) => document.querySelectorAll(selector).length === count, count, selector), `${count} ${selector}`);

test('ten thousand subjects stay fluid', () => withCrowd({ count: 200, subjects: 10_000 }, async (large) => {
    const page = await browser.look(large, 'subjects');
    await page.sees('10,000 subjects', '.heading');
    await page.type('Search subjects', 'machine'); // opens all branches
    await page.sees('10,000 of 10,000 subjects');
    const busyMs = await page.busyMs(async () => {
        for (const share of [0.2, 0.4, 0.6, 0.8, 1]) {
            await page.evaluate((share) => { const tree = document.querySelector('.tree'); tree.scrollTop = tree.scrollHeight * share; }, share);
            await until(() => page.evaluate(() => {
                const box = document.querySelector('.tree').getBoundingClientRect();
                return document.elementFromPoint(box.left + 100, box.top + box.height / 2)?.closest('.row') !== null;
            }), 'rows are drawn where the tree was scrolled to');
        }
    });
    assert.ok(busyMs < STEP_MS_MAX, `five jumps took ${busyMs} ms`);
    assert.ok(await page.evaluate(() => document.querySelectorAll('.row').length) < 100, 'only the rows in view exist');
}));

test('long names of nodes do not overlap', () => withCrowd({ count: 6, zones: 3, prefix: 'nats-production-eu-central-1-worker' }, async (large) => {
    const page = await browser.look(large, '', { width: 1440 });
    await has(page, 6, '.node .name');
    const overlaps = await page.evaluate(() => {
        const boxes = [...document.querySelectorAll('.node .name, .node .detail')].map((text) => text.getBoundingClientRect());
        return boxes.filter((a, i) => boxes.slice(i + 1).some((b) => a.left < b.right && b.left < a.right && a.top + 4 < b.bottom && b.top + 4 < a.bottom)).length;
    });
    assert.equal(overlaps, 0);
    await page.sees('nats-pro…worker-6', '.picture');
}));

test('two hundred nodes stay quick, and fit all screens', () => withCrowd({ count: 200 }, async (large) => {
    const page = await browser.look(large);
    await has(page, 200, '.cell');
    await fitsAllScreens(page, ['nodes', '']);
    const steps = {
        'point at ten nodes': async () => {
            for (let i = 1; i <= 10; i++) {
                await page.page.hover(`.cell:nth-child(${i})`);
                await page.sees(`node-${6 * i} in zone`, '.legend');
            }
        },
        'open the table': async () => { await page.goTo('nodes'); await has(page, 200, 'tbody tr'); },
        'show new loads': async () => {
            const before = await page.text('tbody');
            await until(async () => await page.text('tbody') !== before, 'the loads change');
        },
        'sort the table': async () => {
            await page.evaluate(() => document.querySelector('th.col-cpu button').click());
            await has(page, 1, 'th.col-cpu[aria-sort="descending"]');
        },
        'search a zone': async () => { await page.keys('/'); await page.page.keyboard.type('zone-3'); await has(page, 34, 'tbody tr'); },
    };
    for (const [name, act] of Object.entries(steps)) {
        const busyMs = await page.busyMs(act);
        assert.ok(busyMs < STEP_MS_MAX, `${name}: ${busyMs} ms`);
    }
}));
