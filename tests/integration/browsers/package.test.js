"use strict";
// The JavaScript client as `npm pack` ships it: with Vite, server-side rendering, and React Native's compiler.

const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const { before, test } = require("node:test");
const babel = require("@babel/core");
const { file, freePort, newFolder, startNode, until } = require("../../support/harness");
const { openBrowser } = require("./browser");
const { SECRET, blocks, sign } = require("./guide");

const root = newFolder(),
    installed = `${root}/node_modules/natter-client`;

// An application around the hooks of docs/guides/browsers.md.
const APPLICATION = {
    "package.json": '{ "type": "module" }',
    "index.html": '<link rel="icon" href="data:,"><main></main><script type="module" src="/browser.jsx"></script>',
    "app.jsx": `${blocks("jsx")[0]}
        const fetchToken = () => window.token;
        export const moduleClient = connect({ url: '/' });
        export function App() {
            const [userId, setUserId] = useState(null);
            const natter = useNatter(userId), { text, state } = useAnswer(natter, 'answer.7.1');
            useEffect(() => { Object.assign(window, { natter, setUserId }); });
            return <p>{[userId ?? 'nobody', state, text].join()}</p>;
        }`,
    "browser.jsx": `import { hydrateRoot } from 'react-dom/client';
        import { App } from './app.jsx';
        hydrateRoot(document.querySelector('main'), <App />);`,
    "server.jsx": `import { renderToString } from 'react-dom/server';
        import { App } from './app.jsx';
        export const html = renderToString(<App />);`,
};

before(() => {
    const source = `${__dirname}/../../../lib/js`;
    const archive = execFileSync("npm", ["pack", "--silent", "--offline", "--cache", "cache", source], {
        cwd: root,
        encoding: "utf8",
    }).trim();
    const [, release] = fs.readFileSync(`${source}/../nats/version.h`, "utf8").match(/define NATTER_RELEASE "(.*)"/);
    assert.equal(archive, `natter-client-${release}.tgz`);
    fs.mkdirSync(installed, { recursive: true });
    execFileSync("tar", ["-xzf", archive, "--strip-components=1", "-C", installed], { cwd: root });
    for (const name of ["react", "react-dom", "@babel"])
        fs.symlinkSync(`${__dirname}/node_modules/${name}`, `${root}/node_modules/${name}`);
    for (const [name, text] of Object.entries(APPLICATION)) fs.writeFileSync(`${root}/${name}`, text);
});

// Starts the guide's node, and returns the options with which its backend connects.
async function startGuideNode(t) {
    fs.writeFileSync(file("token.secret"), SECRET);
    const rules = blocks("conf")[0]
        .replace(/^websocket.*/, "")
        .replace("token.secret", `"${file("token.secret")}"`);
    const node = await startNode(rules, "no_tls: true, http: true", { killAfter: t });
    return { url: `http://127.0.0.1:${node.websocketPort}`, user: "backend", pass: "example" };
}

// Builds and renders APPLICATION, and serves it with a proxy to <target>. Returns its URL.
async function serveApplication(t, target) {
    const vite = await import("vite");
    const config = { root, logLevel: "error" };
    await vite.build(config);
    await vite.build({ ...config, build: { ssr: "server.jsx", outDir: "ssr" } });
    const { html } = await import(`${root}/ssr/server.js`),
        index = `${root}/dist/index.html`;
    assert.equal(html, "<p>nobody,writing,</p>");
    fs.writeFileSync(index, fs.readFileSync(index, "utf8").replace("<main>", `<main>${html}`));
    const proxy = { "^/(subscribe|publish)": { target, ws: true } };
    const server = await vite.preview({
        ...config,
        logLevel: "silent",
        preview: { host: "127.0.0.1", port: await freePort(), proxy },
    });
    t.after(() => server.close());
    return server.resolvedUrls.local[0];
}

test("on a server, a relative URL fails only when the client is used", async () => {
    const { connect } = await import(`${installed}/natter.js`);
    for (const natter of [connect({ url: "/" }), connect()]) {
        assert.throws(() => natter.subscribe("a", () => {}), /absolute url/);
        await assert.rejects(natter.publish("a"), /absolute url/);
    }
    assert.throws(() => connect({ url: "ws://127.0.0.1" }), /HTTP url/);
});

test("a Vite build of a server-rendered React application shows an answer, and changes users", async (t) => {
    const { connect, streamAnswer } = await import(`${installed}/natter.js`);
    const browser = await openBrowser();
    t.after(() => browser.close());
    const backend = await startGuideNode(t);
    const tab = await browser.open(await serveApplication(t, backend.url));
    await streamAnswer(connect(backend), "answer.7.1", ["a", "b"]);
    await until(() => tab.evaluate(() => "setUserId" in window), "the page is hydrated");
    const publishAs = (user) =>
        tab.evaluate(
            (user) =>
                window.natter.publish(`room.7.${user}`, "hi").then(
                    () => "ok",
                    ({ status }) => status,
                ),
            user,
        );
    tab.expectErrors(/status of 403/);

    for (const [user, other] of [
        ["ann", "bob"],
        ["bob", "ann"],
        ["bob", "ann"],
    ]) {
        await tab.evaluate(
            (user, token) => {
                window.token = token;
                window.setUserId(user);
            },
            user,
            sign(3600, user),
        );
        await tab.sees(`${user},done,ab`);
        assert.deepEqual([await publishAs(other), await publishAs(user)], [403, "ok"]);
        await tab.evaluate(() => {
            window.previous = window.natter;
            window.setUserId(null);
        });
        await tab.sees(/^nobody,writing,$/);
        await until(() => tab.evaluate(() => window.previous.state === "closed"), "the logout closes the client");
    }
});

test("the client works when it is compiled with React Native's preset", async (t) => {
    const { code } = babel.transformFileSync(`${installed}/natter.js`, {
        presets: [require.resolve("@react-native/babel-preset")],
    });
    fs.writeFileSync(`${root}/native.cjs`, code); // as in Hermes, import.meta is a syntax error in CommonJS
    const { connect, streamAnswer, watchAnswer } = require(`${root}/native.cjs`);
    const natter = connect(await startGuideNode(t));
    t.after(() => natter.close());
    let shown;
    watchAnswer(natter, "answer.7.1", (text, state) => {
        shown = `${state}: ${text}`;
    });
    await natter.publish("room.7.bot", "answer.7.1");
    assert.equal(await streamAnswer(natter, "answer.7.1", ["a", "b"]), "ab");
    await until(() => shown === "done: ab");
});
