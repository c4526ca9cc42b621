"use strict";
// Clients, subjects, services and requests in the web UI, in a small cluster with several accounts.

const assert = require("node:assert/strict");
const { createHmac } = require("node:crypto");
const { writeFileSync } = require("node:fs");
const { after, before, describe, test } = require("node:test");
const { connect } = require("nats");
const { Cluster, until } = require("../../support/harness");
const { startTenants } = require("./tenants");
const { openBrowser } = require("../browsers/browser");

const cluster = new Cluster();
let scene;
let browser;
let page;

before(async () => {
    [scene, browser] = await Promise.all([startTenants(cluster), openBrowser()]);
    // Nobody subscribes; no responders.
    page = await browser.look(scene.daemon, "", { expected: /status of (404|503)/ });
});

after(async () => {
    try {
        await browser?.close();
    } finally {
        await scene?.end();
        await cluster.end();
    }
});

const address = () => page.evaluate(() => location.hash);

async function choose(label, text) {
    await until(
        () =>
            page.evaluate(
                (label, text) => {
                    const select = [...document.querySelectorAll(".select")].find(
                        (field) => field.firstChild.textContent === label,
                    )?.lastChild;
                    const option = [...(select?.options ?? [])].find((one) => one.text.startsWith(text));
                    if (option === undefined) return false;
                    select.value = option.value;
                    return select.dispatchEvent(new Event("change"));
                },
                label,
                text,
            ),
        `${label} offers ${text}`,
    );
}

async function logInAtNodes(user) {
    await page.type("User", user);
    await page.type("Password", "sesame");
}

test("overview names the client that floods, and leads to its page", async () => {
    await page.sees(/Subject.*\s+clicks\.home\s+WEB · no subscribers/, ".talkers");
    await page.sees(/Client.*\s+flood\s+WEB · on b/, ".talkers");
    await page.sees("No problems");
    await page.press("flood", "link");
    await page.sees(/Sent\s+[1-9][\d.]*k?\s+messages\/s/, ".tiles");
    await page.sees("clicks.home", ".unheard");
});

test("services start with an account that has some, and the search field stays in its place", async () => {
    await page.evaluate(() => {
        window.places = new Set();
        window.observer = new MutationObserver(() =>
            window.places.add(JSON.stringify(document.querySelector(".services .search")?.getBoundingClientRect())),
        );
        window.observer.observe(document.getElementById("app"), { childList: true, subtree: true });
    });
    await page.goTo("services");
    await page.sees("stock", "tbody");
    assert.equal(
        await page.evaluate(() => {
            window.observer.disconnect();
            return [...window.places].filter(Boolean).length;
        }),
        1,
    );
    assert.equal(await address(), "#/services?account=STORE");
    await page.press("stock", "link");
    await page.sees(/Last error\s+.*out of stock/, ".instance");
});

test("broken instances come first with their reason, and metadata is only text", async () => {
    const markup = "<img src=x onerror=alert(1)>";
    const clients = await Promise.all(
        ["passing", "failing"].map(async (check, i) => {
            const client = await scene.connect("store", `pay-${i}`);
            const service = await client.services.add({
                name: "till",
                version: "1.0.0",
                description: markup,
                statsHandler: async () => ({ check, output: markup }),
                metadata: { address: "10.0.0.7", port: `808${i}`, tags: `blue,${markup}`, [markup]: markup },
            });
            service.addEndpoint("pay", () => {});
            return client;
        }),
    );
    await page.goTo("services?account=STORE");
    await page.sees(/^till\s+degraded\s+1 failing\s+1 of 2[^]*stock\s+ok/, "tbody");
    await page.press("till", "link");
    await page.sees(
        /^pay-1\s+failing\s+because its check fails: <img[^]*10\.0\.0\.7:8081\s+Tags\s+blue <img[^]*pay-0\s+ok/,
        ".instance",
    );
    await page.sees(/Instances[^]*1\s+healthy\s+2\s+registered/, ".charts");
    assert.equal(await page.evaluate(() => document.querySelector("main img")), null);
    await page.press("pay-1", "link");
    await page.sees("pay-1", ".clients h1");
    await Promise.all(clients.map((client) => client.close()));
});

test("request shows the reply with its headers, errors of services, and that nobody responds", async () => {
    await page.goTo("subjects/stock.level?account=STORE");
    await page.sees("stock-1", ".interest"); // until then, the buttons below it move
    await logInAtNodes("store");
    await page.type("Headers", "Item: té");
    await page.press("Request");
    await page.sees(/Item: té\s+7 left/, ".publish .messages");
    await page.type("Subject", "stock.reserve");
    await page.press("Request");
    await page.sees("The service reports an error: 500 out of stock", ".publish");
    await page.type("Subject", "stock.nothing");
    await page.press("Request");
    await page.sees("No responders", ".publish");
});

test("typed subject opens in the account that receives it, with the names of its clients", async () => {
    await page.goTo("subjects?account=STORE");
    await page.type("Search subjects", "orders.eu.paid");
    await page.sees("Open orders.eu.paid in SHOP", ".offers");
    await page.keys("Enter");
    await page.sees(/orders\.\*\.paid\s+queue group invoices: invoices-1/, ".interest");
    await page.sees(/orders\.eu\.>\s+subscribers: audit/, ".interest");
    assert.equal(await address(), "#/subjects/orders.eu.paid?account=SHOP&search=orders.eu.paid");
    await page.press("audit", "link");
    await page.sees("orders.eu.>", ".subscriptions");
    await page.goTo("subjects?account=SHOP");
    assert.equal(await page.evaluate(() => document.querySelector("[data-search]").value), "");
});

test("listener in another account gets a hint, and stops when another subject is chosen", async () => {
    const listeners = async () => (await scene.daemon.json("/clients?search=natter-lookupd")).total;
    await page.goTo("subjects/orders.eu.paid?account=SHOP");
    await page.sees(/^(?=[^]*invoices-1)(?=[^]*audit)/, ".interest"); // until then, the buttons below it move
    await logInAtNodes("web");
    await page.press("Start");
    await page.sees("You are listening in the account WEB.", ".listen");
    await logInAtNodes("shop");
    await page.keys("Enter");
    await page.sees("orders.eu.paid", ".listen .messages");
    await page.goTo("subjects/orders.us.paid?account=SHOP");
    await until(async () => (await listeners()) === 0, "the listener has left");
});

test("end user with a token appears by name, and with the protocol HTTP", async () => {
    const stream = await scene.read("ann@example.com", "news.today");
    await page.goTo("clients?account=WEB");
    await page.sees(/HTTP client \d+[^]*ann@example\.com/, ".clients");
    const [{ node_id: node, cid }] = (await scene.daemon.json("/clients?search=ann@")).clients;
    await page.goTo(`clients/${node}/${cid}`);
    await page.sees(/User\s+ann@example\.com[^]*Protocol\s+HTTP/, ".facts");
    await page.sees("news.today", ".subscriptions");
    await stream.body.cancel();
});

test("node lists its clients, and filters stay in the address", async () => {
    await page.goTo("nodes/b");
    await page.sees("flood", ".node-clients");
    await page.press("All clients", "link");
    await choose("Account", "SHOP");
    await page.sees("1 client", ".heading");
    await page.sees("audit", "tbody");
    assert.match(await address(), /^#\/clients\?node=\w+&account=SHOP$/);
    await page.press("Sent");
    await page.sees("Sent", "th[aria-sort]");
    assert.match(await address(), /&account=SHOP&sort=sent$/);
});

test("page of a closed client says why it was closed", async () => {
    await scene.cutOff("sleeper");
    await page.goTo("clients?state=closed");
    await page.sees(/sleeper[^]*Slow Consumer/, "tbody");
    await page.press("sleeper", "link");
    await page.sees(/Slow Consumer \(Pending Bytes\)\. It read too slowly/, ".closed-reason");
    await page.sees("slow_consumer", ".loss");
});

test("list and page of a client show its rule of slow_subscribers", async () => {
    await page.goTo("clients");
    await page.sees("audit", "tbody");
    await page.seesNot("Slow rule", "thead");
    await scene.hurryAudit();
    await page.sees(/rates\.>: keep latest, every 1s\s+[12] dropped/, "tbody");
    await page.press("audit", "link");
    await page.sees(/Dropped by a slow rule\s+[12]\s+messages\s+rates\.>: keep latest/, ".tiles");
});

test("clients and routes of nodes that do not answer are unknown, not absent", async () => {
    await page.evaluate(() => {
        const { fetch } = window;
        const answer = JSON.stringify({
            clients: [],
            routes: [],
            total: 0,
            offset: 0,
            missing_nodes: ["b", "a"],
            incomplete_nodes: [],
        });
        window.fetch = async (url, options) =>
            /account=SILENT|\/routes\?/.test(url) ? new Response(answer) : fetch(url, options);
    });
    await page.goTo("clients?account=SILENT");
    await page.sees(/number unknown[^]*of a, b, which[^]*It is unknown which clients/, "main");
    await page.goTo("");
    await page.sees("The routes are unknown", ".picture");
});

test("failed request keeps the rows, and says that they are old", async () => {
    await page.goTo("clients?account=WEB");
    await page.sees("flood", "tbody");
    await page.evaluate(() => {
        const { fetch } = window;
        window.fetch = async (url, options) =>
            String(url).includes("/clients?")
                ? new Response('{"message":"TOO_MANY_REQUESTS"}', { status: 503 })
                : fetch(url, options);
    });
    await choose("Sort by", "Oldest connection");
    await page.sees(/These figures are \d+ s old\. The lookup daemon has too many pending/, ".old");
    await page.sees("flood", "tbody");
    await choose("Account", "SHOP");
    await page.seesNot("flood", "main");
});

test("a broken service comes first, although it is on the second page of the API", async () => {
    await page.evaluate(() => {
        const { fetch } = window;
        const services = Array.from({ length: 1001 }, (_, i) => ({
            ...{ name: `job-${i}`, status: i === 1000 ? "down" : "ok", since: new Date().toISOString() },
            ...{ healthy: 1, instances: 1, nodes: 1, requests: 0, errors: 0 },
        }));
        window.fetch = async (url, options) => {
            if (!String(url).includes("services?account=MANY")) return fetch(url, options);
            const offset = Number(new URL(url).searchParams.get("offset"));
            return Response.json({ services: services.slice(offset, offset + 1000), total: services.length });
        };
    });
    await page.goTo("services?account=MANY");
    await page.sees(/^job-1000\s+down/, "tbody");
    await page.sees(/The first 1\D?000 of 1\D?001/, "#app");
});

test("the answers of a full daemon are called incomplete, and not empty", async () => {
    await page.evaluate(() => {
        const { fetch } = window;
        const answer = JSON.stringify({
            nodes: [],
            subjects: [],
            services: [],
            instances: [],
            total: 0,
            incomplete_nodes: ["a"],
        });
        window.fetch = async (url, options) =>
            String(url).includes("account=FULL") ? new Response(answer) : fetch(url, options);
    });
    for (const [view, part] of [
        ["services", "#app"],
        ["services/pay", "#app"],
        ["subjects", "#app"],
    ]) {
        await page.goTo(`${view}?account=FULL`);
        await page.sees(/This is incomplete/, part);
        await until(() =>
            page.evaluate(
                () => !/There are no subscriptions|No service is running|is not running/.test(document.body.innerText),
            ),
        );
    }
});

describe("a pod", () => {
    const small = new Cluster();
    let daemon;
    let pod;
    let timer;

    before(async () => {
        daemon = await small.daemon();
        const secret = "s".repeat(32);
        writeFileSync(`${daemon.folder}/token-secret`, secret);
        const node = await small.node({
            config: `work_queues: [ { subject: jobs, group: workers, max_wait: 10m } ]
            authorization { tokens: [ { issuer: kubernetes, audience: natter, secret_file: "${daemon.folder}/token-secret", backends: true
                permissions { publish: [jobs, "_REPLY.>", "_INBOX.>"], subscribe: jobs } } ] }`,
        });
        const claims = {
            iss: "kubernetes",
            aud: "natter",
            exp: 4e9,
            sub: "system:serviceaccount:billing:api",
            "kubernetes.io": { namespace: "billing", pod: { name: "api-7d9c5b6f48-x2x9k" } },
        };
        const text = [{ alg: "HS256" }, claims]
            .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
            .join(".");
        pod = await connect({
            servers: node.url,
            token: `${text}.${createHmac("sha256", secret).update(text).digest("base64url")}`,
            reconnect: false,
        });
        timer = setInterval(
            () => ["jobs", `_REPLY.web.${Math.random()}`, "_INBOX.a.1"].forEach((subject) => pod.publish(subject)),
            100,
        );
    });

    after(async () => {
        clearInterval(timer);
        await page.page.goto("about:blank"); // or it would report that the daemon is gone
        await small.end();
    });

    test("is listed with its namespace and its name", async () => {
        page = await browser.look(daemon, "clients");
        await page.sees(/billing\/api-7d9c5b6f48-x2x9k[^]*billing\/api\s/, "main");
    });

    test("has its replies in one row of the top talkers", async () => {
        page = await browser.look(daemon);
        await page.sees("Replies", ".talkers");
        assert.doesNotMatch(await page.text(".talkers"), /_REPLY|_INBOX|Replies[^]*Replies/);
    });

    test("has filled the chart of its queue before the view is opened", async () => {
        await until(
            async () => (await daemon.json("/queues?history=1")).queues?.[0]?.history[0]?.length >= 2,
            "two samples",
            90_000,
        );
        page = await browser.look(daemon, "queues/jobs");
        await page.sees("waiting", ".chart");
        const line = await page.evaluate(() => document.querySelector(".chart .line").getAttribute("d"));
        assert.ok(line.split("L").length >= 4, line);
    });
});

test("a user who is limited to an account gets its services, work queues, subjects and clients", async () => {
    const small = new Cluster();
    try {
        const daemon = await small.daemon({ http: "users: [ { user: store, password: sesame, accounts: [STORE] } ]" });
        const node = await small.node({
            config: `accounts { STORE { users: [ { user: store, password: sesame } ],
            work_queues: [ { subject: "jobs.>", group: workers, max_wait: 10m, max_work: 10m } ] }
            OTHER { users: [], work_queues: [ { subject: secret, group: workers, max_wait: 30s } ] } }`,
        });
        const client = await connect({
            servers: node.url,
            user: "store",
            pass: "sesame",
            name: "stock-1",
            reconnect: false,
        });
        (await client.services.add({ name: "stock", version: "1.4.0" })).addEndpoint("level", () => {});
        client.subscribe("jobs.>", { queue: "workers", callback: () => {} });
        for (let i = 0; i < 3; i++) client.publish("jobs.print");
        const headers = { authorization: `Basic ${btoa("store:sesame")}` };
        await until(
            async () => (await fetch(`${daemon.url}/services/stock`, { headers })).ok,
            "the new daemon knows the service",
        );
        page = await browser.look(daemon, "", { user: "store:sesame" });
        await page.sees("stock", "main.services");
        await page.goTo("queues");
        // On a busy machine, the jobs can be older than 10 s by now.
        const [young, old] = [
            /ok\s+(n\d+\s+)?2\s+([\d.]+ ms|\d(\.\d+)? s|10\.0 s)/,
            /behind\s+(n\d+\s+)?2\s+\d\d+(\.\d+)? s/,
        ];
        await page.sees(
            new RegExp(`jobs\\.>\\s+workers · STORE\\s+(${young.source}|${old.source})\\s+1\\s+1\\s`),
            ".queues",
        );
        await page.press("jobs.>", "link");
        await page.sees(/All queues[^]*2\s*waiting\s+1\s*in flight/, ".queues");
        const { queues } = await until(async () => {
            const response = await fetch(`${daemon.url}/queues?all=1`, { headers });
            return response.ok && response.json();
        }, "the node answers");
        assert.deepEqual(
            queues.map(({ subject }) => subject),
            ["jobs.>"],
        );
        await page.seesNot("Nodes", "nav");
        await page.goTo("subjects");
        await page.sees("level", "main");
        await page.goTo("clients");
        await page.sees("stock-1", "main");
        await choose("Protocol", "MQTT");
        await page.sees(/0 clients[^]*No client matches these filters/, "main");
        await choose("Protocol", "NATS");
        await page.sees("stock-1", "main");
        await page.goTo("nodes");
        await page.sees("your user is limited");
        await Promise.all([client.close(), browser.open("about:blank")]);
    } finally {
        await small.end();
    }
});
