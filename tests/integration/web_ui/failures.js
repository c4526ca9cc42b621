"use strict";
// tests/integration/run web_ui/failures.js DIR: stages three failures, takes pictures of the web UI, and prints the
// faults of its layout.

const path = require("node:path");
const { connect } = require("nats");
const { Cluster, pause } = require("../../support/harness");
const { openBrowser } = require("../browsers/browser");
const { accessibilityFaults, tooWide } = require("./checks");

const QUEUES = { "invoices.print": "printers", "mail.send": "mailers", "images.resize": "resizers" };
const ACCOUNTS = `accounts { SHOP { users: [ { user: shop, password: example } ], work_queues: [
    ${Object.entries(QUEUES)
        .map(([subject, group]) => `{ subject: "${subject}", group: ${group}, max_wait: 10m }`)
        .join("\n")} ] } }`;
const NO_KEYS = `authorization { tokens: [ { issuer: "https://login.example.com", audience: natter, account: SHOP
    jwks_url: "http://127.0.0.1:1/keys", permissions { subscribe: "news.>" } } ] }`;
const CALM_MS = 45_000; // for the charts

async function stage(config, act) {
    const cluster = new Cluster();
    const browser = await openBrowser({ hasScrollbars: false });
    try {
        const daemon = await cluster.daemon({ lines: "server_name: lookupd-1" });
        const nodes = await Promise.all([1, 2, 3].map((i) => cluster.node({ name: `natter-${i}`, config })));
        await act({ daemon, nodes, page: await browser.look(daemon) });
    } finally {
        await browser.close().finally(() => cluster.end());
    }
}

async function shoot(page, name, view, width = 1280, theme = "light") {
    await page.goTo(view);
    await page.resize(width, theme, 720);
    await page.isDrawn();
    await page.page.screenshot({ path: path.join(process.argv[2], `${name}.png`), fullPage: width < 500 });
    console.log(name, await tooWide(page), await accessibilityFaults(page));
}

async function failQueues({ daemon, nodes, page }) {
    const join = (name) => connect({ servers: nodes.map((node) => node.url), user: "shop", pass: "example", name });
    const hire = (subject) =>
        Promise.all(
            [1, 2, 3].map(async (i) => {
                const worker = await join(`${QUEUES[subject]}-${i}`);
                const finish = (job) => worker.isClosed() || job.respond();
                return worker.subscribe(subject, {
                    queue: QUEUES[subject],
                    callback: (_, job) => setTimeout(finish, 150, job),
                });
            }),
        );
    const [printers] = await Promise.all(Object.keys(QUEUES).map(hire));
    const shop = await join("checkout");
    setInterval(
        () => Object.keys(QUEUES).forEach((subject) => Math.random() < 0.7 && shop.publish(subject, "x".repeat(400))),
        100,
    );
    await page.goTo("queues");
    await pause(CALM_MS);

    for (const sub of printers) sub.unsubscribe();
    await pause(CALM_MS);
    await page.sees("without any worker");
    await shoot(page, "no-workers-queues", "queues");
    for (const width of [375, 500, 720]) await shoot(page, `no-workers-${width}`, "queues", width);
    await shoot(page, "no-workers-overview", "");

    await page.goTo("queues");
    const {
        queues: [{ owner }],
    } = await daemon.json("/queues?account=SHOP&group=printers");
    await nodes.find(({ name }) => name === owner).kill();
    await pause(CALM_MS / 3);
    await hire("invoices.print");
    await pause(CALM_MS / 3);
    await shoot(page, "killed-owner-queues", "queues", 1280, "dark");
    await shoot(page, "killed-owner-overview", "");
}

async function failKeys({ page }) {
    await page.sees(/3 nodes\s+The node has no keys/);
    await pause(CALM_MS / 2);
    await shoot(page, "no-keys-overview", "");
}

stage(`${ACCOUNTS}\n${NO_KEYS}`, failKeys)
    .then(() => stage(ACCOUNTS, failQueues))
    .then(() => process.exit());
