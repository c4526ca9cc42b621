"use strict";
// Makes the pictures of the web UI in docs/images, of a cluster with traffic:
//
//     tests/integration/run web_ui/screenshots.js [MINUTES]
//
// MINUTES is how long the cluster runs before (default: 10, so that the charts are full). Needs pngquant.

const { execFileSync } = require("node:child_process");
const path = require("node:path");

const { Cluster, pause } = require("../../support/harness");
const { openBrowser } = require("../browsers/browser");
const { startScene } = require("./scene");

const FOLDER = path.join(__dirname, "../../../docs/images");

const MINUTES = Number(process.argv[2] ?? 10);
const SERVICES_MINUTES = Math.min(4, MINUTES); // the last ones: these charts fill only while they are shown

const PICTURES = [
    { name: "services", view: "services", width: 1420, height: 530, prepare: () => pause(SERVICES_MINUTES * 60_000) },
    { name: "overview", view: "", width: 1420, height: 1330, prepare: showTraffic },
    { name: "overview-dark", view: "", width: 1420, height: 1330, theme: "dark", prepare: showTraffic },
    { name: "subjects", view: "subjects/orders.%3E", width: 1420, height: 1400, prepare: listen },
];

// The widths of the lines need two answers of the nodes.
async function showTraffic(page, daemon) {
    await daemon.post("/nodes/eu-2-d/drain");
    await page.sees(/is draining|safe to stop/, ".problems");
    await page.sees(/leaf node · \d/, ".picture");
    await page.page.waitForSelector('.link.route:not([stroke-width="1.0"])');
}

async function listen(page) {
    await page.press("Start");
    await page.sees("message", ".listen");
}

(async () => {
    const cluster = new Cluster();
    const scene = await startScene(cluster, { isLively: true });
    const browser = await openBrowser({ hasScrollbars: false });
    console.log(`the cluster runs for ${MINUTES} minutes first: ${scene.daemon.url}`);
    await pause((MINUTES - SERVICES_MINUTES) * 60_000);
    for (const { name, view, width, height, theme, prepare } of PICTURES) {
        const page = await browser.look(scene.daemon, view, { width, theme });
        await page.resize(width, theme, height);
        await prepare?.(page, scene.daemon);
        await page.isDrawn();
        const file = path.join(FOLDER, `${name}.png`);
        await page.page.screenshot({ path: file });
        // pngquant makes the file 3x smaller.
        execFileSync("pngquant", ["--speed", "1", "--quality", "80-98", "--force", "--output", file, file]);
        console.log(path.relative(process.cwd(), file));
    }
    await browser.close();
    await scene.end();
    await cluster.end();
})();
