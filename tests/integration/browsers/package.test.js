"use strict";
// The JavaScript client as `npm pack` ships it: with Vite, server-side rendering, and React Native's compiler.

const assert = require("node:assert/strict");
const fs = require("node:fs");
const { test } = require("node:test");
const babel = require("@babel/core");
const { freePort, until } = require("../../support/harness");
const { openBrowser } = require("./browser");
const { blocks, sign, startGuideNode } = require("./guide");
const { newApplication } = require("./npm_package");

// The components of docs/reference/javascript-react.md, and one with the other hooks. window.set() changes their props.
const root = newApplication({
    "package.json": '{ "type": "module" }',
    "index.html": '<link rel="icon" href="data:,"><main></main><script type="module" src="/browser.jsx"></script>',
    "app.jsx": `${blocks("jsx")[0]}
        import { Activity, StrictMode, useEffect, useState } from 'react';
        import { connect } from 'natter-client';
        import * as hooks from 'natter-client/react';
        const fetchToken = () => window.tokens[window.user];
        export const moduleClient = connect({ url: '/' });
        function Hooks({ user, room = 7, status }) {
            const natter = hooks.useNatter(), [log, setLog] = useState([]);
            const { messages, error } = useMessages('room.' + room + '.>', { limit: 2 });
            const { text, state } = hooks.useAnswer('answer.' + room + '.1');
            const { members } = usePresence('online.*', { as: 'online.' + user, value: status });
            const load = async () => setLog(['loaded']);
            hooks.useSubscription('user.' + user + '.>', { load }, ({ data }) => setLog([...log, data]));
            useEffect(() => void (window.natter = natter));
            const line = [hooks.useConnectionState().state, messages.map(({ data }) => data), error ? 'refused' : '', state, text,
                [...hooks.useValues('stock.*').values], [...members], hooks.useCount('online.*').count, log].join('|');
            if (room === 9) globalThis.linesOfRoom9 = [...(globalThis.linesOfRoom9 ?? []), line];
            return <output>{line}</output>;
        }
        export function Page() {
            const [props, setProps] = useState({ user: 'ann' });
            globalThis.user = props.user;
            useEffect(() => void (window.set = (changes) => setProps((old) => ({ ...old, ...changes }))), []);
            return <StrictMode><Activity mode={props.mode}>{props.isGuide ? <App user={props.user} /> :
                props.user && <NatterProvider key={props.user} token={fetchToken}><Hooks {...props} /></NatterProvider>}
            </Activity></StrictMode>;
        }`,
    "browser.jsx": `import { hydrateRoot } from 'react-dom/client';
        import { Page } from './app.jsx';
        window.tokens = ${JSON.stringify({ ann: sign(3600, "ann"), bob: sign(3600, "bob") })};
        window.sockets = [];
        window.WebSocket = class extends WebSocket { constructor(url) { sockets.push(super(url)); } };
        hydrateRoot(document.querySelector('main'), <Page />);`,
    "server.jsx": `import { renderToString } from 'react-dom/server';
        import { Page } from './app.jsx';
        export const html = renderToString(<Page />);`,
});
const installed = `${root}/node_modules/natter-client`;

const backendOptions = async (t) => ({ url: await startGuideNode(t), user: "backend", pass: "example" });

// Builds and renders the application, and serves it with a proxy to <target>. Returns its URL.
async function serveApplication(t, target) {
    const vite = await import("vite");
    const config = { root, logLevel: "error" };
    // Only React's development build runs effects twice in StrictMode.
    await vite.build({ ...config, define: { "process.env.NODE_ENV": '"development"' }, build: { minify: false } });
    await vite.build({ ...config, build: { ssr: "server.jsx", outDir: "ssr" } });
    const { html } = await import(`${root}/ssr/server.js`),
        index = `${root}/dist/index.html`;
    assert.match(html, /<output>connecting\|\|\|waiting\|\|\|\|0\|<\/output>/);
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

test("the hooks work in a Vite build of a server-rendered React application, in StrictMode", async (t) => {
    const { connect, streamAnswer } = await import(`${installed}/natter.js`);
    const browser = await openBrowser();
    t.after(() => browser.close());
    const options = await backendOptions(t);
    const backend = connect(options);
    for (const data of "abc") await backend.publish("room.7.bot", data);
    await backend.publish("stock.tea", "7");
    const tab = await browser.open(await serveApplication(t, options.url));
    const set = (props) => tab.evaluate((props) => window.set(props), props);
    const socketStates = () => tab.evaluate(() => window.sockets.map(({ readyState }) => readyState).join());
    await tab.sees("live|b,c||waiting||stock.tea,7|online.ann,online|1|loaded");

    await streamAnswer(backend, "answer.7.1", ["x", "y"]);
    for (const [subject, data] of Object.entries({
        "room.7.bot": "d",
        "stock.tea": "",
        "stock.oil": "1",
        "user.ann.a": "e",
    }))
        await backend.publish(subject, data);
    await set({ status: "busy" });
    await tab.sees("live|c,d||done|xy|stock.oil,1|online.ann,busy|1|loaded,e");

    await set({ room: 9 });
    await tab.sees("live||refused|refused||");
    assert.doesNotMatch(await tab.evaluate(() => window.linesOfRoom9.join()), /c,d|xy/);

    await set({ room: 7, mode: "hidden" });
    await tab.sees(/^$/, "output");
    await backend.publish("room.7.bot", "f");
    await set({ mode: "visible" });
    await tab.sees("live|d,f||done|xy|");
    assert.equal(await socketStates(), "1");

    await set({ user: "bob" });
    await tab.sees("online.bob,busy");
    await until(async () => (await socketStates()) === "3,1", "the new user has the only connection");
    await set({ isGuide: true });
    await tab.sees(/^\d online\s+a\s+b\s+c\s+d\s+f$/, "section");
    await set({ user: null });
    await until(async () => (await socketStates()) === "3,3,3", "the logout closes the client");
});

test("the client works when it is compiled with React Native's preset", async (t) => {
    for (const name of ["natter.js", ...fs.globSync("src/*.js", { cwd: installed })]) {
        const presets = [require.resolve("@react-native/babel-preset")];
        fs.mkdirSync(`${root}/native/src`, { recursive: true });
        fs.writeFileSync(`${root}/native/${name}`, babel.transformFileSync(`${installed}/${name}`, { presets }).code);
    }
    fs.writeFileSync(`${root}/native/package.json`, '{ "type": "commonjs" }'); // as in Hermes, import.meta is an error
    const { connect, streamAnswer, watchAnswer } = require(`${root}/native/natter.js`);
    const natter = connect(await backendOptions(t));
    t.after(() => natter.close());
    let shown;
    watchAnswer(natter, "answer.7.1", (text, state) => {
        shown = `${state}: ${text}`;
    });
    await natter.publish("room.7.bot", "answer.7.1");
    assert.equal(await streamAnswer(natter, "answer.7.1", ["a", "b"]), "ab");
    await until(() => shown === "done: ab");
});
