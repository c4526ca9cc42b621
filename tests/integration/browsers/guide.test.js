"use strict";
// The configuration and the pages of docs/guides/browsers.md and getting-started.md, as they are written there.

const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const { pipeline } = require("node:stream");
const { json } = require("node:stream/consumers");
const { after, before, test } = require("node:test");
const { dial, freePort, newFolder, pause, programs, startProcess, until } = require("../../support/harness");
const { openBrowser } = require("./browser");
const { SECRET, blocks, sign, signClaims } = require("./guide");
const { dependencies } = require("./package.json");

let browser;
before(async () => {
    browser = await openBrowser();
});
after(() => browser?.close());

const withLocalPackages = (html) =>
    html.replace(/https:\/\/unpkg\.com\/(.+?)@([\d.]+)/g, (_, name, version) => {
        assert.equal(version, dependencies[name]);
        return `/node_modules/${name}`;
    });

// The guide's backend, for a user who is a member of the rooms 0 to 4999.
const claimsFor = new Function("roomsOf", `return ${blocks("mjs")[1]}`)(() => [...Array(5000).keys()]);

// A page that only defines the guide's function <name>, and connect().
const pageWith = (name) => `<body><script type="module">import { connect } from '/natter.js';
    ${blocks("js").find((block) => block.includes(`function ${name}(`))} Object.assign(window, { connect, ${name} });</script>`;

// Starts the guide's node, and a server that is both the backend and the proxy.
async function startSite(t, html, config = blocks("conf")[0]) {
    const folder = newFolder(),
        port = await freePort();
    fs.writeFileSync(`${folder}/token.secret`, SECRET);
    fs.writeFileSync(`${folder}/node.conf`, config.replace("8080", port));
    await startProcess(t, programs.node, ["-c", "node.conf", "--addr", "127.0.0.1", "--port", -1], {
        cwd: folder,
        ports: [port],
    }).isUp();

    let isDown = false,
        refusals = 0;
    const site = { tokens: 0, loads: 0 };
    const server = http.createServer((request, response) => {
        const { url: path, method, headers } = request;
        if (path === "/") {
            site.loads++;
            response
                .writeHead(200, { "Content-Type": "text/html", "Set-Cookie": `token=${sign(3600)}` })
                .end(withLocalPackages(html));
        } else if (path === "/token") {
            site.tokens++;
            if (method === "GET") response.end(sign(6));
            else json(request).then(async (subjects) => response.end(signClaims(await claimsFor("ann", subjects))));
        } else if (path.startsWith("/node_modules/")) {
            response.writeHead(200, { "Content-Type": "text/javascript" }).end(fs.readFileSync(__dirname + path));
        } else if (path === "/rooms/7/messages") {
            response.end(JSON.stringify([{ subject: "room.7.bob", data: "from the database" }]));
        } else if (path === "/favicon.ico" || path === "/logout") {
            response.end();
        } else if (isDown) {
            refusals++;
            response.writeHead(502).end();
        } else {
            const pass = (answer) => pipeline(answer, response.writeHead(answer.statusCode, answer.headers), () => {});
            request.pipe(
                http
                    .request({ host: "127.0.0.1", port, path, method, headers }, pass)
                    .on("error", () => response.destroy()),
            );
        }
    });
    const sockets = [];
    server.on("upgrade", ({ url, headers }, socket) => {
        sockets.push(socket.on("error", () => {}));
        if (isDown) {
            refusals++;
            return socket.end("HTTP/1.1 502 Down\r\n\r\n");
        }
        const node = dial(port);
        node.write(
            `GET ${url} HTTP/1.1\r\n${Object.entries(headers)
                .map((field) => `${field.join(": ")}\r\n`)
                .join("")}\r\n`,
        );
        pipeline(socket, node, socket, () => {});
    });
    const cut = () => {
        server.closeAllConnections();
        sockets.forEach((socket) => socket.destroy());
    };
    await once(server.listen(0, "127.0.0.1"), "listening");
    t.after(() => {
        server.close();
        cut();
    });

    return Object.assign(site, {
        url: `http://127.0.0.1:${server.address().port}/`,
        async open() {
            const tab = await browser.open(site.url);
            tab.expectErrors(/net::ERR_|WebSocket connection to|status of (400|401|502)|^htmx: htmx:sse:error/);
            return tab;
        },
        async publish(subject, body) {
            const headers = { Authorization: `Basic ${btoa("backend:example")}` };
            const response = await fetch(`http://127.0.0.1:${port}/publish/${subject}`, {
                method: "POST",
                headers,
                body,
            });
            assert.equal(response.status, 204);
            return response.headers.get("Nats-Event-Id");
        },
        async duringOutage(act) {
            isDown = true;
            cut();
            await until(() => refusals > 0, "the page gets 502");
            await act();
            isDown = false;
        },
    });
}

test("the JavaScript client gets each notification once, through new tokens and an outage", async (t) => {
    const site = await startSite(t, `<body><script type="module">${blocks("js").join("")}</script>`);
    const sent = [];
    async function notify(count) {
        for (let i = 0; i < count; i++, await pause(20)) {
            await site.publish("user.ann.orders", String(sent.length));
            sent.push(`user.ann.orders: ${sent.length}`);
        }
    }
    await notify(10);
    const tab = await site.open();
    await tab.sees("room.7.ann: hello");
    await until(async () => (await tab.page.title()) === "1 online");

    const { tokens } = site;
    await until(async () => {
        await notify(10);
        return site.tokens >= tokens + 2;
    }, "the page fetches new tokens");
    await site.duringOutage(() => notify(20));
    await notify(50);
    await tab.sees(sent.at(-1));
    assert.deepEqual((await tab.text("p")).match(/^user.*/gm), sent);
});

test("a page with an old `after` refetches its room instead of reloading", async (t) => {
    const oldId = await (await startSite(t, "")).publish("room.7.bob", "in an earlier cluster");
    const site = await startSite(
        t,
        `<body><script type="module">${blocks("js").join("").replace("last: 50", `after: '${oldId}'`)}</script>`,
    );
    const tab = await site.open();
    await tab.sees("from the database");
    await site.publish("room.7.bob", "live");
    await tab.sees("room.7.bob: live");
    assert.equal(site.loads, 1);
});

test("a logout closes the clients of all tabs", async (t) => {
    const site = await startSite(
        t,
        `<body><script type="module">${blocks("js").join("")} Object.assign(window, { natter, logOut });</script>`,
    );
    const newTab = await browser.newProfile(),
        tabs = [await newTab(), await newTab()];
    for (const tab of tabs) {
        await tab.page.goto(site.url);
        await until(() => tab.evaluate(() => window.natter?.state === "live"));
    }
    await tabs[1].evaluate(() => window.logOut());
    for (const tab of tabs) {
        await tab.sees("You are logged out.");
        await assert.rejects(
            tab.evaluate(() => window.natter.publish("room.7.ann", "late")),
            /closed/,
        );
    }
});

test("a member of 5,000 rooms opens any of them, but gets nothing for a wildcard", async (t) => {
    const site = await startSite(t, pageWith("fetchRoomToken"));
    const tab = await site.open();
    await tab.evaluate(() => {
        window.natter = connect({ token: fetchRoomToken });
        window.openRoom = (pattern) =>
            new Promise((resolve) => {
                const room = natter.subscribe(
                    pattern,
                    { onlive: () => resolve(room), onrefused: () => resolve() },
                    () => {},
                );
            });
    });
    const countOpened = (patterns) =>
        tab.evaluate(async (patterns) => (await Promise.all(patterns.map(openRoom))).filter(Boolean).length, patterns);

    const times = await tab.evaluate(async () => {
        const times = [];
        for (let number = 4999; number > 0; number -= 50) {
            const begun = performance.now(),
                room = await openRoom(`room.${number}.>`);
            times.push(performance.now() - begun);
            room.close();
        }
        return times.sort((a, b) => a - b);
    });
    t.diagnostic(`a room opens in a median of ${Math.round(times[50])} ms`);
    assert.equal(site.tokens, 100);
    assert.equal(await countOpened(Array.from({ length: 200 }, (_, i) => `room.${i}.>`)), 200);
    assert.equal(site.tokens, 101);
    await tab.evaluate(() => natter.publish("room.4000.ann", "to a room that is not open"));

    const forged = [">", "room.*", "room.>", "room.*.>", "*.7.>", "room.5000.>"];
    assert.equal(await countOpened(forged), 0);
    assert.deepEqual((await claimsFor("ann", forged)).rooms, []);
    assert.equal(await countOpened(Array.from({ length: 400 }, (_, i) => `room.${i}.>`)), 250); // the guide's limit
});

test("a cursor at 60 Hz keeps up under the rate limit, and does not delay the chat", async (t) => {
    const config = blocks("conf")[0]
        .replace("subscribe: [", '$& "cursor.{{rooms}}.*",')
        .replace("publish: [", '$& "cursor.{{rooms}}.{{sub}}",');
    const tab = await (await startSite(t, pageWith("shareCursor"), config)).open();
    const { behind, lateMs } = await tab.evaluate(async (token) => {
        const natter = connect({ token }),
            drawn = [];
        let ondraw;
        shareCursor(natter, 7, "ann", (user, [x]) => {
            drawn.push(x);
            ondraw?.();
        });
        await new Promise((onlive) => natter.subscribe("room.7.>", { onlive }, () => {}));
        for (let clientX = 1; clientX <= 180; clientX++) {
            await new Promise((resolve) => setTimeout(resolve, 1000 / 60));
            dispatchEvent(new PointerEvent("pointermove", { clientX }));
        }
        const [stoppedAt, count] = [performance.now(), drawn.length];
        await natter.publish("room.7.ann", "hello");
        await new Promise((resolve) => (ondraw = () => drawn.at(-1) === 180 && resolve())());
        return { behind: drawn.length - count, lateMs: performance.now() - stoppedAt };
    }, sign(3600));
    t.diagnostic(`the last position and a chat message took ${Math.round(lateMs)} ms`);
    assert.ok(behind <= 2, `${behind} positions were waiting`);
});

test("a guest reads only the public subjects, and members keep their permissions", async (t) => {
    const site = await startSite(
        t,
        "",
        blocks("conf")[0].replace("tokens: [", `$& ${blocks("conf")[1].split("\n")[1]},`),
    );
    const guest = signClaims({ sub: "guest-5f0c2e9a", guest: true, exp: Math.ceil(Date.now() / 1000) + 3600 });
    const ask = (token, path, method) =>
        fetch(site.url + path, { method, headers: { Authorization: `Bearer ${token}` } });
    await site.publish("stock.tea", "7 left");
    assert.match(await (await ask(guest, "subscribe?subject=stock.*&until=now")).text(), /7 left/);
    assert.equal((await ask(guest, "subscribe?subject=online.*&until=now")).status, 403);
    for (const subject of ["stock.tea", "online.guest-5f0c2e9a"])
        assert.equal((await ask(guest, `publish/${subject}`, "POST")).status, 403);
    assert.equal((await ask(sign(3600), "publish/room.7.ann", "POST")).status, 204);
});

test("the htmx page shows stored and live HTML, also after an outage", async (t) => {
    const site = await startSite(t, blocks("html")[0]);
    const update = (name, html) =>
        site.publish(`stock.${name}`, `<hx-partial hx-target="#${name}">${html}</hx-partial>`);
    await update("tea", "<b>7</b> left");
    const tab = await site.open();
    await tab.sees("Tea: 7 left");
    await update("coffee", "<b>3</b>\n\nevent: stock.tea\ndata: forged");
    await tab.sees("Tea: 7 left\nCoffee: 3 event: stock.tea data: forged");
    await site.duringOutage(() => update("tea", "<b>6</b> left"));
    await tab.sees("Tea: 6 left");
});

test("the Turbo page applies stored and live actions", async (t) => {
    const site = await startSite(t, blocks("html")[1]);
    const update = (html) =>
        site.publish(
            "stock.tea",
            `<turbo-stream action="update" target="tea">\n<template>${html}</template>\n</turbo-stream>`,
        );
    await update("<b>7</b> left");
    const tab = await site.open();
    await tab.sees("Tea: 7 left");
    await update("<b>6</b> left");
    await tab.sees("Tea: 6 left");
});

test("the page of the tutorial, served from this machine, shows kept and live messages", async (t) => {
    const folder = newFolder(),
        port = await freePort();
    const tutorial = fs.readFileSync(`${__dirname}/../../../docs/guides/getting-started.md`, "utf8");
    for (const [, name, text] of tutorial.matchAll(/^cat >(\S+) <<'END'\n(.*?)^END$/gms)) {
        fs.writeFileSync(`${folder}/${name}`, text.replace("8080", port));
    }
    const args = ["-c", "node.conf", "--addr", "127.0.0.1", "--port", -1, "--lookupd", "127.0.0.1"];
    await startProcess(t, programs.daemon, [], { ports: [4161] }).isUp();
    await startProcess(t, programs.node, args, { cwd: folder, ports: [port] }).isUp();
    const publish = async (body) =>
        assert.equal(
            (await fetch(`http://127.0.0.1:${port}/publish/news.local`, { method: "POST", body })).status,
            204,
        );

    await publish("first");
    await publish("second");
    const site = http.createServer((_, response) =>
        response.setHeader("Content-Type", "text/html").end(fs.readFileSync(`${folder}/news.html`)),
    );
    await once(site.listen(0, "127.0.0.1"), "listening");
    t.after(() => site.close().closeAllConnections());
    const tab = await browser.open(`http://127.0.0.1:${site.address().port}/news.html`);
    tab.expectErrors(/net::ERR_|WebSocket connection to/); // the node stops before the tab closes
    await tab.sees("first\nsecond");
    await publish("<b>third</b>");
    await tab.sees("first\nsecond\n<b>third</b>");
});

test("the types of the JavaScript client pass strict TypeScript, also with the package ws", () => {
    const folder = newFolder();
    fs.symlinkSync(`${__dirname}/node_modules`, `${folder}/node_modules`);
    fs.writeFileSync(
        `${folder}/page.mts`,
        `import WebSocket from 'ws';
        import { connect, streamAnswer, watchAnswer } from '${__dirname}/../../../lib/js/natter.js';
        const whole: string = await streamAnswer(connect({ user: 'a', pass: 'b' }), 'a', ['b']);
        watchAnswer(connect(), 'a', (text, state) => state === 'done' && text.trim())();
        connect({ WebSocket, token: ({ subjects }) => subjects.join() }).subscribe('a', { after: new Headers().get('Nats-Event-Id') }, (message) => JSON.parse(message.data));`,
    );
    const args = ["--strict", "--noEmit", "--skipLibCheck", "--module", "nodenext", "--types", "node", "page.mts"];
    const { status, stdout } = spawnSync("node_modules/.bin/tsc", args, { cwd: folder, encoding: "utf8" });
    assert.equal(status, 0, stdout);
});
