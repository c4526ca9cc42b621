'use strict';
// Makes the pictures of the web page in docs/images, of a cluster with traffic:
//
//     tests/system/page/run pictures.js [MINUTES]
//
// MINUTES is how long the cluster runs before (default: 10, so that the charts are full). Needs pngquant.

const { execFileSync } = require('node:child_process');
const path = require('node:path');

const { Cluster, pause } = require('../lookupd/cluster');
const { openBrowser } = require('./browser');
const { startScene } = require('./scene');

const FOLDER = path.join(__dirname, '../../../docs/images');

const PICTURES = [
    { name: 'overview', view: '', width: 1420, height: 1204, prepare: showTraffic },
    { name: 'overview-dark', view: '', width: 1420, height: 1204, theme: 'dark', prepare: showTraffic },
    { name: 'subjects', view: 'subjects/orders.%3E', width: 1420, height: 880, prepare: listen },
    { name: 'services', view: 'services', width: 1420, height: 300, prepare: (page) => page.sees(/\d,\d{3}/, 'tbody') },
];

// The widths of the lines need two answers of the nodes.
async function showTraffic(page) {
    await page.sees('is draining', '.problems');
    await page.sees(/leaf node · \d/, '.picture');
    await page.page.waitForSelector('.link.route:not([stroke-width="1.0"])');
}

async function listen(page) {
    await page.press('Start');
    await page.sees('message', '.listen');
}

(async () => {
    const cluster = new Cluster();
    const scene = await startScene(cluster, { isLively: true });
    const browser = await openBrowser({ hasScrollbars: false });
    const minutes = Number(process.argv[2] ?? 10);
    console.log(`the cluster runs for ${minutes} minutes first: ${scene.daemon.url}`);
    await pause(minutes * 60_000);
    await scene.daemon.post('/nodes/eu-2-d/drain');
    for (const { name, view, width, height, theme, prepare } of PICTURES) {
        const page = await browser.look(scene.daemon, view, { width, theme });
        await page.resize(width, theme, height);
        await prepare?.(page);
        await page.isDrawn();
        const file = path.join(FOLDER, `${name}.png`);
        await page.page.screenshot({ path: file });
        // pngquant makes the file 3x smaller.
        execFileSync('pngquant', ['--speed', '1', '--quality', '80-98', '--force', '--output', file, file]);
        console.log(path.relative(process.cwd(), file));
    }
    await browser.close();
    await scene.end();
    await cluster.end();
})();
