"use strict";
// The web UI in a real browser, with a cluster under load.

const assert = require("node:assert/strict");
const { after, before, test } = require("node:test");
const { Cluster, OPERATOR, assertInTime, until } = require("../../support/harness");
const { openBrowser } = require("../browsers/browser");
const { accessibilityFaults, overlappingLabels, tooWide } = require("./checks");
const { compareFigures } = require("./compare");
const { startFakeNodes } = require("./fake_nodes");
const { startScene } = require("./scene");

const STEP_MS_MAX = 1500; // CPU time for one user action; usually a tenth of it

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

const has = (page, count, selector) =>
    until(
        () => page.evaluate((count, selector) => document.querySelectorAll(selector).length === count, count, selector),
        `${count} ${selector}`,
    );

const stateOf = async (name) => (await daemon.json(`/nodes/${name}`)).state;

test("overview shows nodes, zones, routes and rates", async () => {
    const page = await browser.look(daemon);
    await page.sees("5 nodes · 3 zones");
    await page.sees(
        /^\W*critical:\s+The service 'reports' has no healthy instance\. Each instance shows the reason\. Show the service[^.]*$/,
        ".problems",
    );
    await page.sees(/^1\b/, ".count");
    await page.sees(/eu-1-a\n?.*eu-1 · \d+ clients/s, ".picture");
    await page.sees(/Messages\n+[\d.]+k?\n?\/s/, ".charts");
    await has(page, 10, ".link.route");
    await page.sees(/Busiest node\s+by messages \S+ [\d.]+k?\/s/, ".busiest");
});

test("charts have more room than the picture, in which busy nodes stand out", async () => {
    const page = await browser.look(daemon, "", { width: 1440 });
    await page.sees(/leaf node · \d/, ".picture");
    const [charts, picture] = await page.evaluate(() =>
        [".charts", ".picture"].map((part) => document.querySelector(part).clientHeight),
    );
    assert.ok(charts > picture, `${charts} and ${picture} pixels`);
    await until(
        () =>
            page.evaluate(
                () =>
                    new Set([...document.querySelectorAll(".disc")].map((disc) => getComputedStyle(disc).fill)).size >
                    1,
            ),
        "the nodes differ",
    );
});

test("leaf nodes are in the picture, in the list and on the page of their node", async () => {
    const page = await browser.look(daemon);
    await page.sees(/workshop-bern\s+leaf node · [\d.]+\/s/, ".picture");
    await page.sees(
        /workshop-ulm\s+leaf node · 127\.0\.0\.1:\d+\s+up\s+eu-1-a\s+\$G\s+\d[^]*[\d.]+ ms/,
        ".leafnodes tbody",
    );
    await page.goTo("nodes/eu-1-a");
    await page.sees("workshop-ulm", ".leafnodes");
    await page.goTo("nodes/eu-1-b");
    await page.seesNot("workshop-ulm");
});

test("problems of every kind are shown, with the text of the daemon", async () => {
    const page = await browser.look(daemon);
    await page.evaluate(() => {
        const about = (kind, node, text) => ({
            severity: "warning",
            kind,
            node,
            node_id: node,
            text,
            since: new Date().toISOString(),
        });
        const answer = JSON.stringify({
            problems: [
                about("no_load", "eu-1-a", "It reports no load."),
                about("kind_of_a_newer_daemon", "eu-1-b", "It is new."),
            ],
        });
        const { fetch } = window;
        window.fetch = async (url, options) =>
            String(url).endsWith("/problems") ? new Response(answer) : fetch(url, options);
    });
    await page.sees(/eu-1-a\s+It reports no load\.[^]*eu-1-b\s+It is new\./, ".problems");
    assert.equal(await page.text(".problems a"), "", "an id that is not a node's, such as the daemon's, has no link");
});

test("nodes with the same problem share a line, and the top talkers stay on the screen", async () => {
    const page = await browser.look(daemon);
    await page.evaluate(() => {
        const problems = Array.from({ length: 30 }, (_, i) => ({
            severity: "warning",
            kind: "no_load",
            node: `n${i}`,
            node_id: `n${i}`,
            text: "It reports no load.",
        }));
        const { fetch } = window;
        window.fetch = async (url, options) =>
            String(url).endsWith("/problems") ? new Response(JSON.stringify({ problems })) : fetch(url, options);
    });
    await page.sees(/30 nodes\s+It reports no load\. n0, n1, n2, n3 and 26 more/, ".problems");
    await has(page, 2, ".talkers table");
    assert.ok(
        await page.evaluate(() => document.querySelector(".talkers").getBoundingClientRect().bottom < innerHeight),
    );
    await page.press("Show each");
    await has(page, 31, ".problems li");
});

test("node with a problem does not look healthy", async () => {
    const page = await browser.look(daemon, "nodes");
    await page.evaluate(
        (id) => {
            const answer = JSON.stringify({
                problems: [
                    { severity: "critical", kind: "memory", node: "eu-1-b", node_id: id, text: "Memory is short." },
                ],
            });
            const { fetch } = window;
            window.fetch = async (url, options) =>
                String(url).endsWith("/problems") ? new Response(answer) : fetch(url, options);
        },
        (await daemon.json("/nodes/eu-1-b")).id,
    );
    await page.sees(/eu-1-a\s+up[^]*eu-1-b\s+Memory is short\.\s+problem/, "tbody");
    await page.goTo("nodes/eu-1-b");
    await page.sees("Memory is short.", ".problems");
});

test("figures agree with /connz, /routez and /varz of the nodes", async () => {
    await compareFigures(await browser.look(daemon, "", { width: 1440 }), scene.nodes);
});

test("nodes are found and sorted", async () => {
    const page = await browser.look(daemon, "nodes");
    const names = () =>
        page.evaluate(() => [...document.querySelectorAll("tbody .col-name")].map((cell) => cell.innerText));
    assert.deepEqual(await names(), ["eu-1-a", "eu-1-b", "eu-2-c", "eu-2-d", "us-1-e"]);
    await page.press("Name");
    await until(async () => (await names())[0] === "us-1-e");
    await page.type("Search nodes", "eu-2");
    await until(async () => (await names()).join() === "eu-2-d,eu-2-c");
});

test("unknown address shows the overview", async () => {
    const page = await browser.look(daemon, "nodes");
    await page.evaluate(() => {
        location.hash = "#/constructor";
    });
    await page.sees("Nodes and routes");
});

test("address may contain the login", async () => {
    const page = await browser.look({ url: daemon.url.replace("//", `//${OPERATOR}@`) }, "nodes");
    await page.sees("eu-1-a", "tbody");
});

test("node is drained only after a confirmation", async () => {
    const page = await browser.look(daemon, "nodes/eu-2-d");
    await page.press("Drain…");
    await page.sees(/Its \d+ clients will move.* 4 nodes will still accept clients/, "dialog");
    await page.keys("Escape");
    await page.seesNot("Drain eu-2-d?");
    assert.equal(await stateOf("eu-2-d"), "up");

    await page.goTo("nodes");
    await page.press("Drain eu-2-d");
    await page.press("Drain");
    await page.sees(/draining, \d+ clients? left|empty: safe to stop/, "tbody");
    assert.equal(await stateOf("eu-2-d"), "draining");
    await page.goTo("");
    await page.sees(/eu-2-d\s+The node is (draining, with \d+ clients? left|empty)/, ".problems");

    await page.goTo("nodes/eu-2-d");
    await page.page.focus(".heading .action");
    await page.keys("Enter");
    await page.sees("Undrain eu-2-d?", "dialog");
    await page.keys("Tab", "Enter");
    await page.sees("Drain…", ".heading");
    assert.equal(await stateOf("eu-2-d"), "up");
    assert.equal(await page.text(":focus"), "Drain…", "the button keeps the focus");
});

test("charts have axes, marks for events, values for the keyboard, and an hour", async () => {
    const page = await browser.look(daemon, "nodes/eu-1-a");
    const spoken = () => page.evaluate(() => document.activeElement.getAttribute("aria-valuetext"));
    const minutes = async () => {
        const [one, two] = (await page.text(".chart:first-child .x-axis span"))
            .split("\n")
            .map((time) => Number(time.slice(3)));
        return (one - two + 60) % 60;
    };
    await page.sees(/^\d+\s+[1-9]\d*\s+0$/, ".chart:nth-child(4) .y-axis");
    assert.equal(await minutes(), 2);
    await page.page.focus(".chart:nth-child(4) .plot");
    await page.keys("ArrowLeft", "End");
    await until(async () => /^\d\d:\d\d:\d\d, [1-9]/.test(await spoken()), "the chart has a value");
    await page.keys("Home", "PageUp");
    await page.sees(/\d\d:\d\d:\d\d eu-1-a /, ".marked");
    await page.page.hover(".chart:nth-child(4) .plot");
    await page.goTo("clients");
    await page.page.mouse.move(0, 0);
    await page.goTo("");
    assert.equal(await page.text(".moment"), "", "another view shows the present");
    await page.press("1 hour");
    await until(async () => (await minutes()) % 10 === 0, "the axis has an hour");
    await until(
        () => page.evaluate(() => document.querySelector(".chart:nth-child(4) .line").getAttribute("d") !== ""),
        "the hour has a sample",
        60_000,
    );
});

test("scrollbar does not change the layout", async () => {
    const page = await browser.look(daemon);
    const widthAt = async (height) => {
        await page.resize(1280, "light", height);
        return page.evaluate(() => document.querySelector(".picture").clientWidth);
    };
    assert.equal(await widthAt(400), await widthAt(3000));
});

test("subjects are a tree for mouse and keyboard", async () => {
    const page = await browser.look(daemon, "subjects");
    const rows = () =>
        page.evaluate(() => [...document.querySelectorAll(".row .token")].map((token) => token.innerText));
    await until(async () => (await rows()).join() === "alerts,orders,prices.quote,sensors.>,stock");

    await page.evaluate(() => document.querySelector(".tree").focus());
    await page.keys("ArrowDown", "ArrowDown", "ArrowRight");
    await until(async () => (await rows()).includes("eu.>"));
    assert.equal(
        await page.evaluate(
            () =>
                document.getElementById(document.querySelector(".tree").getAttribute("aria-activedescendant"))
                    .ariaExpanded,
        ),
        "true",
    );
    await page.keys("Enter");
    await page.sees("orders.>", ".details h2");
    await page.sees(/orders\.\*\.paid\s+queue group invoices/, ".interest");

    await page.keys("/");
    await page.page.keyboard.type("quote");
    await until(async () => (await rows()).join() === "prices.quote");
    await page.sees("1 of 11 subjects");

    await page.type("Search subjects", "orders.eu.paid");
    await until(async () => (await rows()).join() === "orders,*.paid,eu.>");
});

test("clients are found by name, and lead to their node", async () => {
    const page = await browser.look(daemon, "clients");
    await page.sees("34 clients", ".heading");
    await page.type("Search clients", "invoices");
    await page.sees("3 clients", ".heading");
    await page.sees(/invoices-1\s+127\.0\.0\.1:\d+/, "tbody");
    await page.evaluate(() => document.querySelector("tbody .col-node a").click());
    await page.sees("All nodes");
    await page.sees("max_payload", ".configuration");
});

test("services show their statistics, and those that hang are marked", async () => {
    const page = await browser.look(daemon, "services");
    await page.sees(/^reports\s+down\s+1 silent/, "tbody");
    await page.sees(/stock\s+ok\s+2 of 2\s+2\s+[1-9]/, "tbody");
    await page.press("stock", "link");
    await page.sees("2 instances");
    await page.sees(/reserve\s+stock\.reserve\s+[1-9]/, ".instance");
    await page.sees(/Requests[^]*[1-9][\d.]*\s*\/s\s+all/, ".charts");
});

test("published message arrives at a listener", async () => {
    const page = await browser.look(daemon, "subjects/alerts.hall-1");
    await page.sees(/alerts\.hall-1\s+subscribers/, ".interest");
    await page.press("Start");
    await page.sees("Waiting for messages at", ".listen");
    await page.type("Payload", "too warm");
    await page.press("Publish");
    await page.sees("Published at", ".publish");
    await page.sees(/alerts\.hall-1.*too warm/s, ".messages");
    await page.press("Stop");
    await page.press("Start");
    await page.seesNot("too warm", ".listen");
});

test("the web UI says when the daemon is gone, and reconnects", async () => {
    const other = await cluster.daemon();
    const page = await browser.look(other);
    page.expectErrors(/ERR_CONNECTION|ERR_INCOMPLETE|ERR_EMPTY_RESPONSE/);
    await other.kill();
    await page.sees("No connection to the lookup daemon", ".banner");
    assert.equal(await page.text(".connection"), "no connection");
    assert.deepEqual(await accessibilityFaults(page), []);
    await other.start();
    await page.sees("The lookup daemon has restarted, so its lists and charts start afresh.", ".banner");
    assert.equal(await page.text(".connection"), "live");
});

test("the web UI asks for a login if the daemon wants one", async () => {
    const closed = await cluster.daemon({ http: "users: [ { user: admin, password: sesame, role: operator } ]" });
    const page = await browser.look(closed, "", { user: "admin:wrong", expected: /status of 401/ });
    await page.sees("The lookup daemon requires a login.");
    await page.logInAs(OPERATOR);
    await page.press("Log in");
    await page.sees("No node is registered.", ".problems");
});

test("right node is drained if two clusters have one of the same name", async () => {
    const both = await cluster.daemon();
    const nodes = await Promise.all(
        ["east", "west"].map((name) => cluster.node({ name: "twin", cluster: name, daemons: [both] })),
    );
    await until(async () => (await both.readyNodes()).length === 2);
    const page = await browser.look(both, "nodes/twin");
    await page.sees("Several nodes have this name.");
    await page.evaluate(() =>
        [...document.querySelectorAll("tbody tr")]
            .find((row) => row.innerText.includes("west"))
            .querySelector("a")
            .click(),
    );
    await page.sees("twin of cluster west", ".heading");
    await page.press("Drain…");
    await page.sees("Drain twin of cluster west?", "dialog");
    await page.sees("No other node of this cluster accepts clients.", "dialog .caution");
    await page.press("Drain");
    await page.sees("empty: safe to stop", ".heading");
    assert.deepEqual((await both.nodes()).map((node) => `${node.cluster} ${node.state}`).sort(), [
        "east up",
        "west draining",
    ]);
    await page.goTo("");
    await page.sees(/twin of cluster west\s+The node is empty and safe to stop/, ".problems");
    await Promise.all(nodes.map((node) => node.kill()));
});

async function fitsAllScreens(page, view) {
    for (const width of [320, 768, 1280]) {
        await page.resize(width);
        await page.isDrawn();
        assert.deepEqual(await tooWide(page), [], `${view || "overview"} on a screen of ${width} pixels`);
    }
}

test("each view fits a phone, a tablet and a desktop, and axe-core finds nothing in both themes", async () => {
    const page = await browser.look(daemon);
    const views = await page.evaluate(() =>
        [...document.querySelectorAll(".top nav a")].map((link) => link.hash.slice(2)),
    );
    const [{ node_id: id, cid }] = (await daemon.json("/clients?search=dashboard-1")).clients;
    const faults = [];
    for (const view of [...views, "nodes/eu-1-a", "subjects/orders.%3E", "services/stock", `clients/${id}/${cid}`]) {
        await page.goTo(view);
        await fitsAllScreens(page, view).catch((error) => faults.push(`${error.message}: ${error.actual}`));
        faults.push(...(await accessibilityFaults(page)).map((fault) => `${view || "overview"}: ${fault}`));
    }
    assert.deepEqual(faults, []);
});

test("phone shows nodes as a list, and either the subjects or the chosen one", async () => {
    const page = await browser.look(daemon, "", { width: 375 });
    await page.sees(/eu-1-a\s+[\d.]+k?\/s/, ".map");
    assert.deepEqual(await accessibilityFaults(page), []);
    await page.goTo("subjects");
    await page.press("orders 4 subjects", "treeitem");
    await page.sees("queue group invoices", ".interest");
    await page.seesNot("prices.quote");
});

// Calls <look> with a lookup daemon of its own and many pretended nodes.
async function withCrowd(size, look) {
    const large = await cluster.daemon();
    const crowd = startFakeNodes(large, size);
    try {
        await look(large);
    } finally {
        crowd.end();
    }
}

test("ten thousand subjects stay fluid", () =>
    withCrowd({ count: 200, subjects: 10_000 }, async (large) => {
        const page = await browser.look(large, "subjects");
        await page.sees("10,000 subjects", ".heading");
        await page.type("Search subjects", "machine"); // opens all branches
        await page.sees("10,000 of 10,000 subjects");
        const busyMs = await page.busyMs(async () => {
            for (const share of [0.2, 0.4, 0.6, 0.8, 1]) {
                await page.evaluate((share) => {
                    const tree = document.querySelector(".tree");
                    tree.scrollTop = tree.scrollHeight * share;
                }, share);
                await until(
                    () =>
                        page.evaluate(() => {
                            const box = document.querySelector(".tree").getBoundingClientRect();
                            return (
                                document.elementFromPoint(box.left + 100, box.top + box.height / 2)?.closest(".row") !==
                                null
                            );
                        }),
                    "rows are drawn where the tree was scrolled to",
                );
            }
        });
        assertInTime(busyMs, STEP_MS_MAX);
        assert.ok(
            (await page.evaluate(() => document.querySelectorAll(".row").length)) < 100,
            "only the rows in view exist",
        );
    }));

test("labels of twelve nodes with long names do not overlap", () =>
    withCrowd({ count: 12, zones: 3, prefix: "nats-production-eu-central-1-worker" }, async (large) => {
        const page = await browser.look(large, "", { width: 1440 });
        await has(page, 12, ".node .name");
        await page.sees("nats-pro…worker-6", ".picture");
        for (const width of [1920, 1440, 1280, 1100, 900, 700]) {
            await page.resize(width);
            await page.isDrawn();
            assert.deepEqual(await overlappingLabels(page), [], `${width} pixels`);
        }
    }));

const FEW_ROUTES = { "1,2": { rate: 5000 }, "1,3": { rtt: "250ms" }, "2,3": { pending_size: 5 << 20 } };

test("lines show the routes that exist, with traffic, round trip and waiting data", () =>
    withCrowd({ count: 4, routeOf: (...ends) => FEW_ROUTES[ends.sort()] ?? null }, async (large) => {
        const page = await browser.look(large);
        const lines = () =>
            page.evaluate(() =>
                [...document.querySelectorAll(".link.route")]
                    .map((line) => `${line.classList[2]} ${line.getAttribute("stroke-width")}`)
                    .sort(),
            );
        await until(async () => (await lines()).join() === "behind 1.0,slow 1.0,well 7.0", "three lines");
        await page.goTo("nodes/node-3");
        await page.sees(/node-2\s[^]*5\.2 MB[^]*node-1\s[^]*250 ms/, ".routes tbody");
    }));

test("name from right to left stays in its place", () =>
    withCrowd({ count: 2, prefix: "שרת" }, async (large) => {
        const page = await browser.look(large, "nodes");
        await page.sees(/by clients \S+ \d/, ".busiest");
        assert.ok(
            await page.evaluate(() => {
                const link = document.querySelector(".busiest span:last-child a");
                const figure = new Range();
                figure.selectNode(link.nextSibling);
                return figure.getBoundingClientRect().left >= link.getBoundingClientRect().right - 1;
            }),
            "the figure follows the name",
        );
    }));

test("two hundred nodes stay quick, and fit all screens", () =>
    withCrowd({ count: 200 }, async (large) => {
        const page = await browser.look(large);
        await has(page, 200, ".cell");
        for (const view of ["nodes", ""]) {
            await page.goTo(view);
            await fitsAllScreens(page, view);
        }
        const steps = {
            "point at ten nodes": async () => {
                for (let i = 1; i <= 10; i++) {
                    await page.page.hover(`.cell:nth-child(${i})`);
                    await page.sees(`node-${6 * i} in zone`, ".legend");
                }
            },
            "open the table": async () => {
                await page.goTo("nodes");
                await has(page, 200, "tbody tr");
            },
            "show new loads": async () => {
                const before = await page.text("tbody");
                await until(async () => (await page.text("tbody")) !== before, "the loads change");
            },
            "sort the table": async () => {
                await page.evaluate(() => document.querySelector("th.col-cpu button").click());
                await has(page, 1, 'th.col-cpu[aria-sort="descending"]');
            },
            "search a zone": async () => {
                await page.keys("/");
                await page.page.keyboard.type("zone-3");
                await has(page, 34, "tbody tr");
            },
        };
        for (const [name, act] of Object.entries(steps)) assertInTime(await page.busyMs(act), STEP_MS_MAX, name);
    }));
