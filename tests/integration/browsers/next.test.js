"use strict";
// The code of docs/guides/ai-chats.md in Next.js with strict TypeScript, and with the package from its tarball.

const assert = require("node:assert/strict");
const fs = require("node:fs");
const { test } = require("node:test");
const { TIMEOUT_MS, freePort, run, startProcess, until } = require("../../support/harness");
const { openBrowser } = require("./browser");
const { blocks, sign, startGuideNode } = require("./guide");
const { ROOT, newApplication } = require("./npm_package");

const env = { ...process.env, NEXT_TELEMETRY_DISABLED: "1" };

const application = (url) => ({
    "package.json": '{ "type": "module" }',
    "tsconfig.json": JSON.stringify({
        compilerOptions: {
            ...{ strict: true, noEmit: true, skipLibCheck: true, allowImportingTsExtensions: true },
            ...{ target: "esnext", module: "esnext", moduleResolution: "bundler", jsx: "react-jsx", types: ["node"] },
        },
        include: ["**/*.ts", "**/*.tsx"],
        exclude: ["node_modules"],
    }),
    // The other packages are links to the checkout.
    "next.config.js": 'export default { turbopack: { root: "/" }, experimental: { cpus: 1 } };',
    "model.ts": fs.readFileSync(`${ROOT}/deploy/examples/assistant/model.ts`),
    "worker.ts": blocks("ts", "ai-chats")[0].replace("http://127.0.0.1:8080", url),
    "app/assistant.tsx": blocks("tsx", "ai-chats")[0].replace("http://127.0.0.1:8080", url),
    "app/token/route.ts": `export const GET = () => new Response("${sign(3600, "ann@example.com")}");`,
    "app/layout.tsx": `export const metadata = { icons: "data:," };
        export default function Layout({ children }: { children: React.ReactNode }) {
            return <html lang="en"><body>{children}</body></html>;
        }`,
    // A server component can render the provider, too.
    "app/page.tsx": `import { NatterProvider } from "natter-client/react";
        import { Assistant } from "./assistant";
        export default function Page() {
            return <><Assistant user="ann@example.com" id="1" /><NatterProvider /></>;
        }`,
    "types.ts": `import { connect, watchAnswer } from "natter-client";
        import { useMessages } from "natter-client/react";
        watchAnswer<{ tool: string }>(connect(), "a", (_, state, { parts }) => state === "failed" && parts[0].tool);
        // @ts-expect-error the types are not any
        useMessages("a").messages[0].payload;`,
});

test("the guide's chat builds in Next.js, and its answer survives a reload and the worker's shutdown", async (t) => {
    const root = newApplication(application(await startGuideNode(t, "ai-chats")));
    const next = `${root}/node_modules/.bin/next`;
    const { status, stdout, stderr } = await run(next, ["build", root], { env, timeout: 10 * TIMEOUT_MS });
    assert.equal(status, 0, stdout + stderr);
    assert.match(stdout, /TypeScript/);

    const port = await freePort();
    await startProcess(t, next, ["start", root, "--hostname", "127.0.0.1", "--port", port], {
        env,
        ports: [port],
    }).isUp();
    const worker = startProcess(t, process.execPath, [`${root}/worker.ts`]);
    const browser = await openBrowser();
    t.after(() => browser.close());
    const tab = await browser.open(`http://127.0.0.1:${port}/`);
    tab.expectErrors(/WebSocket connection to/); // the node stops before the tab closes
    await until(() => tab.evaluate(() => performance.getEntriesByName(`${origin}/token`).length), "it is hydrated");
    await tab.type("Question", "Count to 100");
    await tab.press("Send");
    await tab.sees(": 1 2 3");
    const stopped = worker.stop();
    await tab.page.reload();
    await tab.sees(`: ${Array.from({ length: 100 }, (_, i) => i + 1).join(" ")}.`);
    await tab.sees(/^Count to 100\s+I count/, "form");
    await stopped;
});
