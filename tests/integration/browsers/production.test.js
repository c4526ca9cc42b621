"use strict";
// docs/guides/browsers.md in a cluster: the lines for each proxy, the streamed answer, and the JavaScript client in
// Chromium.

const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, describe, it } = require("node:test");
const ws = require("ws");
const {
    TIMEOUT_MS,
    clusterBlock,
    connectLine,
    freePort,
    listenToWebSocket,
    newFolder,
    pause,
    startProcess,
    startServer,
    until,
} = require("../../support/harness");
const { openBrowser } = require("./browser");
const { ROOT, startLink } = require("./chat_example");
const { SECRET, blocks, sign, withoutImports } = require("./guide");

const PAGES = Number(process.env.NATTER_PAGES ?? 50);
const AsyncFunction = (async () => {}).constructor;
const importClient = () => import(`${ROOT}/lib/js/natter.js`);

// It logs in with the cookie, and shows the answer whose subject is in the fragment of its URL.
const PAGE = `<link rel="icon" href="data:,"><output></output><main></main><a>next</a>
    <script type="module">
        import { connect, watchAnswer } from '/natter.js';
        import { StrictMode, createElement, createRoot, useEffect, useState } from '/react.js';
        window.natter = connect({ onstate: (state) => { document.querySelector('output').value = state; } });
        function Answer({ subject }) {
            const [answer, setAnswer] = useState({ text: '' });
            useEffect(() => watchAnswer(natter, subject, (text, state) => setAnswer({ text, state })), [subject]);
            const { text, state } = window.answer = answer;
            return state + ': ' + text.slice(-20);
        }
        const root = createRoot(document.querySelector('main'));
        onhashchange = () => root.render(createElement(StrictMode, {}, createElement(Answer, { subject: location.hash.slice(1) })));
        onhashchange();
        onpageshow = ({ persisted }) => { window.wasCached = persisted; };
        document.querySelector('a').href = '?' + Math.random() + location.hash;
    </script>`;

// Returns React as one module. It is the development build, because only that runs effects twice in StrictMode.
async function bundleReact() {
    const root = newFolder();
    fs.symlinkSync(`${__dirname}/node_modules`, `${root}/node_modules`);
    fs.writeFileSync(
        `${root}/react.js`,
        `export { StrictMode, createElement, useEffect, useState } from 'react';
        export { createRoot } from 'react-dom/client';`,
    );
    const [{ output }] = await require("vite").build({
        root,
        logLevel: "error",
        define: { "process.env.NODE_ENV": '"development"' },
        build: { write: false, minify: false, lib: { entry: "react.js", formats: ["es"] } },
    });
    return output[0].code;
}
let react;

// For each proxy: the language of its block in the guide, the file around these lines, and its arguments.
const PROXIES = {
    nginx: {
        language: "nginx",
        file: (
            lines,
            port,
        ) => `daemon off; master_process off; pid pid; events { worker_connections ${1000 + 4 * PAGES}; }
            http { types { text/html html; text/javascript js; } access_log off;
            ${["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path tmp;`).join("")}
            ${lines.replace("listen 80", `root .; listen 127.0.0.1:${port}`)} }`,
        args: (file) => ["-p", ".", "-c", file, "-e", "stderr"],
    },
    haproxy: {
        language: "haproxy",
        file: (lines, port) => lines.replace("bind :80", `bind 127.0.0.1:${port}`),
        args: (file) => ["-f", file],
    },
    caddy: {
        language: "caddyfile",
        file: (lines, port) => `{\nadmin off\n}\n${lines.replace(":80 {", `:${port} {\nbind 127.0.0.1`)}`,
        args: (file) => ["run", "--adapter", "caddyfile", "--config", file],
    },
    traefik: {
        language: "yaml",
        file: (lines) => lines,
        args: (file, port) => [
            `--entrypoints.web.address=127.0.0.1:${port}`,
            "--global.checknewversion=false",
            `--providers.file.filename=${file}`,
            "--providers.file.watch=false",
        ],
    },
};

const isReady = (node) =>
    until(async () => (await node.page("routez")).num_routes === 1 && (await node.fetch("readyz")).ok);

// Two nodes behind a proxy, and the guide's backend. nginx also serves PAGE.
async function startSite(t, proxy = "nginx") {
    const folder = newFolder(),
        nodes = [];
    fs.writeFileSync(`${folder}/token.secret`, SECRET);
    fs.writeFileSync(`${folder}/index.html`, PAGE);
    fs.writeFileSync(`${folder}/react.js`, await (react ??= bundleReact()));
    const rules = blocks("conf")[0]
        .replace(/^websocket.*/, "drain_timeout: 25s")
        .replace("token.secret", `"${folder}/token.secret"`)
        .replace("authorization {", "$& timeout: 45");
    const routes = [await freePort(), await freePort()];
    const httpPort = await freePort(); // Caddy and Traefik check one port, so the nodes need different addresses
    for (const [i, routePort] of routes.entries()) {
        const host = `127.0.0.${i + 1}`;
        const config = (node) => `http: "${host}:${httpPort}"\n${rules}${clusterBlock({ routePort }, routes)}
            websocket { listen: "${host}:${node.websocketPort}", handshake_timeout: 45s, no_tls: true, http: true, token_cookie: token }`;
        nodes.push(
            Object.assign(await startServer({ config, killAfter: t }), {
                fetch: (name) => fetch(`http://${host}:${httpPort}/${name}`),
            }),
        );
    }
    for (const node of nodes) await isReady(node);

    const { language, file, args } = PROXIES[proxy],
        port = await freePort(),
        url = `http://127.0.0.1:${port}`;
    const lines = blocks(language)[0]
        .replaceAll("8222", httpPort)
        .replace(/10\.0\.0\.(\d):8080/g, (_, n) => `127.0.0.${n}:${nodes[n - 1].websocketPort}`);
    fs.writeFileSync(`${folder}/proxy.${language}`, file(lines, port));
    startProcess(t, proxy, args(`proxy.${language}`, port), {
        cwd: folder,
        env: { ...process.env, XDG_CONFIG_HOME: folder, XDG_DATA_HOME: folder },
    });
    await until(
        async () => (await (await fetch(`${url}/natter.js`)).text()).includes("connect"),
        `${proxy} serves the script`,
    );
    const { connect, streamAnswer } = await importClient();
    const backend = new AsyncFunction(
        "connect",
        "streamAnswer",
        "NATTER_URL",
        "parts",
        withoutImports(blocks("mjs")[0]).replace("7.42", "7.1"),
    );
    const headers = { Authorization: `Basic ${btoa("backend:example")}` };
    return {
        url,
        port,
        nodes,
        publish: (message) =>
            until(
                async () =>
                    (await fetch(`${url}/publish`, { method: "POST", headers, body: JSON.stringify(message) })).ok,
            ),
        streamAnswer: (parts) => backend(connect, streamAnswer, url, parts),
    };
}

async function restart(node, signal) {
    node.signal(signal);
    await until(() => !fs.existsSync(`/proc/${node.pid}`), "the node ends");
    await node.startAgain();
    await isReady(node);
}

async function countPages(nodes) {
    const lists = await Promise.all(nodes.map((node) => node.page(`connz?limit=${2 * PAGES}`)));
    return lists.flatMap(({ connections }) => connections).filter(({ lang }) => lang === "natter.js").length;
}

async function updateWithIdlePages(t, proxy) {
    const { connect } = await importClient();
    const { url, nodes, publish } = await startSite(t, proxy);
    const refusals = [],
        got = [];
    const pages = Array.from({ length: PAGES }, (_, i) =>
        connect({
            url,
            WebSocket: class extends ws.WebSocket {
                constructor(address) {
                    super(address, { origin: url, headers: { cookie: `token=${sign(3600, `person${i}`)}` } });
                    this.on("error", ({ message }) => /response: 50[234]/.test(message) && refusals.push(message));
                }
            },
        }),
    );
    t.after(() => pages.forEach((page) => page.close()));
    for (const page of pages) page.subscribe("room.7.>", ({ data }) => got.push(data));
    const areLive = async () => (await countPages(nodes)) === PAGES && pages.every(({ state }) => state === "live");

    for (const signal of ["SIGTERM", "SIGINT"]) {
        // with and without a drain
        for (const node of nodes) {
            await until(areLive); // Traefik does not repeat a request that it has sent to a node just as that ends
            await restart(node, signal);
        }
    }
    const updatedAt = Date.now();
    await until(areLive);
    t.diagnostic(`${PAGES} pages are live ${Date.now() - updatedAt} ms after the update`);
    await publish({ subject: "room.7.bob", data: "hello" });
    await until(() => got.length === PAGES);
    assert.equal(refusals.length, 0, `${refusals.length} times: ${refusals[0]}`);
}

// Opens a WebSocket that never reconnects.
async function openSocket(t, url) {
    const greeting = `${connectLine({ user: "backend", pass: "example", protocol: 1 })}PING\r\n`;
    const socket = listenToWebSocket(`${url}/subscribe`, { greeting });
    t.after(() => socket.close());
    await socket.hears(/PONG/);
    return socket;
}

async function steerNewConnections(t, proxy) {
    const {
        url,
        nodes: [node],
    } = await startSite(t, proxy);
    const { server_id: id } = await node.page("varz");
    const openSocketAtNode = () => until(() => openSocket(t, url).then((socket) => socket.text.includes(id) && socket));
    await openSocketAtNode();

    node.signal("SIGSTOP");
    const getClient = async () => (await fetch(`${url}/natter.js`, { signal: AbortSignal.timeout(1000) })).text();
    await until(async () => {
        for (let i = 0; i < 30; i++) assert.match(await getClient(), /export/);
        return true;
    }, `${proxy} avoids the hung node`);
    await Promise.all(Array.from({ length: 20 }, () => openSocket(t, url)));
    node.signal("SIGCONT");
    const socket = await openSocketAtNode();

    node.signal("SIGTERM"); // /readyz fails for five seconds before the node asks its clients to move
    await until(() => socket.text.includes('"ldm":true') || socket.isClosed);
    assert.match(socket.text, /"ldm":true/, "the proxy has cut the connection");
}

async function failAnswers(t) {
    const { connect, streamAnswer, watchAnswer } = await importClient();
    const { url } = await startSite(t);
    const backend = connect({ url, user: "backend", pass: "example" });
    t.after(() => backend.close());
    await assert.rejects(streamAnswer(connect({ url, token: sign(3600) }), "answer.7.1", []), { status: 403 });
    await assert.rejects(streamAnswer(backend, "answer.7.0", [undefined]), TypeError);

    const states = [];
    t.after(watchAnswer(backend, "answer.7.1", (text, state) => states.push(`${state}: ${text}`)));
    async function* failingModel() {
        yield "a";
        await until(() => states.includes("writing: a"));
        throw new Error("the model failed");
    }
    await assert.rejects(streamAnswer(backend, "answer.7.1", failingModel()), /the model failed/);
    await until(() => states.at(-1) === "failed: a");
}

let browser;
before(async () => {
    browser = await openBrowser();
});
after(() => browser?.close());

async function openPage(t, url, subject = "answer.7.1") {
    const tab = await (await browser.newProfile(/WebSocket connection to|Failed to load.*subscribe/))();
    t.after(() => tab.page.browserContext().close());
    await tab.page
        .browserContext()
        .setCookie({ name: "token", value: sign(3600), domain: "127.0.0.1", httpOnly: true });
    await tab.page.goto(`${url}/#${subject}`, { timeout: TIMEOUT_MS });
    await tab.sees("live", "output");
    return tab;
}

const publishPart = (site, number, part) =>
    site.publish({ subject: "answer.7.1", data: JSON.stringify({ number, part }) });

async function streamLongAnswer(t) {
    const site = await startSite(t);
    const words = Array.from({ length: 5000 }, (_, i) => `wörd${i} `);
    const tabs = [await openPage(t, site.url)];
    const addTab = async () => tabs.push(await openPage(t, site.url));
    async function allShowTheAnswer(state) {
        for (const tab of tabs) {
            await tab.sees(new RegExp(`^(${state}).*rd4999`), "main");
            assert.equal(await tab.evaluate(() => window.answer.text), words.join(""));
        }
    }
    async function stall(node) {
        node.signal("SIGSTOP");
        await pause(2000);
        node.signal("SIGCONT");
    }
    const [a, b] = site.nodes;
    const events = [
        () => restart(a, "SIGTERM"),
        () => restart(b, "SIGTERM"),
        addTab,
        () => restart(a, "SIGKILL"),
        () => stall(b),
        () => tabs[0].page.reload({ timeout: TIMEOUT_MS }),
        () => stall(a),
        () => restart(b, "SIGKILL"),
    ];

    // Each event has its share of the words, which come slowly as long as it lasts.
    async function* write() {
        const share = words.length / events.length;
        for (const [i, event] of events.entries()) {
            const ended = event();
            for (const word of words.slice(i * share, (i + 1) * share))
                yield Promise.all([Promise.race([ended, pause(15)]), pause(2)]).then(() => word);
            await ended;
        }
        await addTab();
        await allShowTheAnswer("writing|incomplete"); // from its parts alone
    }
    await site.streamAnswer(write());
    await addTab();
    await allShowTheAnswer("done");
    const kept = await fetch(`${site.url}/subscribe?subject=answer.7.1&until=now`, {
        headers: { cookie: `token=${sign(3600)}` },
    });
    assert.equal((await kept.text()).match(/"subject"/g).length, 1);
}

async function missParts(t) {
    const site = await startSite(t);
    for (const number of [1, 0, 0, 3]) await publishPart(site, number, "abcd"[number]);
    const tab = await openPage(t, site.url),
        expired = await openPage(t, site.url, "answer.7.0");
    await tab.sees(/^incomplete: ab$/, "main");
    await expired.sees(/^waiting:$/, "main");
    await publishPart(site, 2, "c");
    await tab.sees("writing: abcd", "main");
    await expired.evaluate(() => {
        location.hash = "answer.7.1";
    });
    await expired.sees("writing: abcd", "main");
}

async function followLinks(t) {
    const site = await startSite(t);
    await publishPart(site, 0, "a");
    const tab = await openPage(t, site.url);
    for (let i = 0; i < 7; i++) {
        await Promise.all([tab.page.waitForNavigation({ timeout: TIMEOUT_MS }), tab.page.click("a")]);
        await tab.sees(": a", "main");
    }
    await until(async () => (await countPages(site.nodes)) === 1);
    await publishPart(site, 1, "b");
    await tab.evaluate(() => history.back());
    await until(() => tab.evaluate(() => window.wasCached), "the page comes from the cache");
    await tab.sees(": ab", "main");
}

async function comeOnline(t) {
    const site = await startSite(t),
        network = await startLink(t, site.port);
    const tab = await openPage(t, `http://${network.address}`);
    await tab.evaluate(() => {
        Math.random = () => 1e5;
    }); // the delay before the next attempt becomes hours
    network.cut();
    await tab.sees("reconnecting", "output");
    await publishPart(site, 0, "missed");
    await tab.evaluate(() => dispatchEvent(new Event("online"))); // Chromium needs a real network for that
    await tab.sees("missed", "main");
}

// Browsers send a cookie to all ports of its host.
async function useForeignOrigin(t) {
    const site = await startSite(t);
    const tab = await openPage(t, site.url);
    const firstState = (token) =>
        tab.evaluate(
            async (url, token) => {
                const { connect } = await import("/natter.js");
                return new Promise((onstate) => connect({ url, token, onstate }).subscribe("room.7.>", () => {}));
            },
            `http://127.0.0.1:${site.nodes[0].websocketPort}`,
            token,
        );
    await tab.evaluate(() => window.natter.publish("room.7.ann", "with the cookie"));
    assert.equal(await firstState(sign(3600)), "live");
    assert.equal(await firstState(), "unauthorized");
}

// The browser publishes 15 messages per second with a round trip of 100 ms, while the other node hangs, and then
// during a rolling upgrade.
async function publishThroughFaults(t) {
    const site = await startSite(t),
        network = await startLink(t, site.port);
    const tab = await openPage(t, `http://${network.address}`);
    network.delayMs = 50;
    await tab.evaluate(() => {
        Object.assign(window, { got: [], results: [] });
        natter.subscribe("room.7.ann", ({ data }) => got.push(Number(data)));
        window.timer = setInterval(() => {
            const start = performance.now();
            results.push(
                natter.publish("room.7.ann", `${results.length}`).then(() => performance.now() - start, String),
            );
        }, 1000 / 15);
    });
    const hasPublished = (count) => until(() => tab.evaluate((count) => results.length >= count, count));
    await hasPublished(60);
    const other = site.nodes[await countPages([site.nodes[0]])];
    other.signal("SIGSTOP");
    await hasPublished(105);
    assert.equal(typeof (await tab.evaluate(() => results.at(-1))), "number", "a publish succeeds during the hang");
    other.signal("SIGCONT");
    for (const node of site.nodes) await isReady(node);
    for (const node of site.nodes) await restart(node, "SIGTERM");
    const results = await tab.evaluate(() => clearInterval(timer) ?? Promise.all(results));
    assert.deepEqual(
        results.filter((result) => typeof result !== "number"),
        [],
    );
    await until(() => tab.evaluate(() => got.length >= results.length));
    assert.deepEqual(await tab.evaluate(() => got), [...results.keys()]);
    const medianMs = results.sort((a, b) => a - b)[results.length >> 1];
    t.diagnostic(
        `${results.length} publishes: median ${Math.round(medianMs)} ms, maximum ${Math.round(results.at(-1))} ms`,
    );
    assert.ok(medianMs < 2000, "publishes keep up");
}

describe("the guide in production", { concurrency: 4 }, () => {
    it("an answer of 5,000 words is right in old and new tabs, through an upgrade, kills and stalls", streamLongAnswer);
    for (const proxy of Object.keys(PROXIES))
        it(`${proxy} refuses no idle browser during a quick upgrade`, (t) => updateWithIdlePages(t, proxy));
    it("15 publishes per second keep up, and none fails in a hang or a rolling upgrade", publishThroughFaults);
    for (const proxy of ["haproxy", "caddy", "traefik"])
        it(`${proxy} avoids a hung node, and keeps the connections of a draining one`, (t) =>
            steerNewConnections(t, proxy));
    it("streamAnswer() reports refusals and errors of its source", failAnswers);
    it("a browser places parts by number, and says if an answer is incomplete", missParts);
    it("a web page in the back/forward cache has no connection, and catches up when it returns", followLinks);
    it("a web page reconnects as soon as its browser is online", comeOnline);
    it("a web page of another origin logs in with a token, but not with the cookie", useForeignOrigin);
});
