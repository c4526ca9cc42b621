"use strict";
// engines: one tab of Firefox or WebKitGTK, behind the few operations that both drivers have.
//
//     const tab = await ENGINES.Firefox.open(t);       // ends with the test
//     await tab.goTo(url);
//     await tab.evaluate(async (x) => x + 1, 1);
//     await tab.behindAnother(async () => { ... });    // the tab is hidden meanwhile
//     await tab.answerLogin(user, password, act);      // act() makes the browser ask for a login

const { spawnSync } = require("node:child_process");
const puppeteer = require("puppeteer-core");
const { TIMEOUT_MS, freePort, newFolder, startProcess, until } = require("../../support/harness");

const pathOf = (command) => spawnSync("sh", ["-c", `command -v ${command}`], { encoding: "utf8" }).stdout.trim();

// A reason to skip the tests, or false. <packages> has the Debian package of each command.
function findMissing(packages) {
    const command = Object.keys(packages).find((name) => pathOf(name) === "");
    return command !== undefined && `${command} is missing (apt-get install ${packages[command]})`;
}

async function openFirefox(t) {
    const browser = await puppeteer.launch({
        browser: "firefox",
        executablePath: pathOf("firefox-esr"),
        timeout: 2 * TIMEOUT_MS,
        extraPrefsFirefox: {
            "dom.min_background_timeout_value": 1000,
            "dom.timeout.enable_budget_timer_throttling": true,
        },
    });
    t.after(() => browser.close());
    const page = await browser.newPage();
    return {
        goTo: (url) => page.goto(url, { timeout: TIMEOUT_MS }),
        evaluate: (body, ...args) => page.evaluate(body, ...args),
        async answerLogin(username, password, act) {
            await page.authenticate({ username, password });
            await act();
        },
        async behindAnother(act) {
            const other = await browser.newPage();
            await other.bringToFront();
            await act();
            await other.close();
            await page.bringToFront();
        },
    };
}

// WebKitWebDriver speaks classic WebDriver, which Puppeteer does not, and its browser needs a display.
async function openWebKit(t) {
    let session = `http://127.0.0.1:${await freePort()}/session`;
    async function call(method, path, body) {
        const signal = AbortSignal.timeout(2 * TIMEOUT_MS);
        const response = await fetch(session + path, { method, body: JSON.stringify(body), signal });
        const { value } = await response.json();
        if (!response.ok) throw new Error(`${path}: ${value.error}: ${value.message}`);
        return value;
    }
    t.after(() => call("DELETE", "")); // before its processes end
    const [, display] = await startProcess(t, "Xvfb", ["-displayfd", "1", "-nolisten", "tcp"], {
        endSignal: "SIGTERM",
    }).logs(/^(\d+)\n/m);
    const env = { ...process.env, DISPLAY: `:${display}`, HOME: newFolder(), WEBKIT_DISABLE_COMPOSITING_MODE: "1" };
    startProcess(t, "WebKitWebDriver", [`--port=${new URL(session).port}`], { env });
    await until(() => fetch(new URL("/status", session)).catch(() => false), "WebKitWebDriver listens");
    session += `/${(await call("POST", "", { capabilities: {} })).sessionId}`;
    return {
        goTo: (url) => call("POST", "/url", { url }),
        evaluate: (body, ...args) => call("POST", "/execute/sync", { script: `return (${body})(...arguments)`, args }),
        // The driver cannot reach the dialog. Like that, a request with a login makes the browser remember it.
        async answerLogin(user, password, act) {
            const script = `const request = new XMLHttpRequest();
                request.open("GET", "/whoami?login=1", true, arguments[0], arguments[1]);
                request.onloadend = () => arguments[2]();
                request.send();`;
            await call("POST", "/execute/async", { script, args: [user, password] });
            await act();
        },
        async behindAnother(act) {
            await call("POST", "/window/minimize", {});
            await act();
            await call("POST", "/window/rect", {});
        },
    };
}

const ENGINES = {
    Firefox: { open: openFirefox, skip: findMissing({ "firefox-esr": "firefox-esr" }) },
    WebKitGTK: { open: openWebKit, skip: findMissing({ WebKitWebDriver: "webkit2gtk-driver", Xvfb: "xvfb" }) },
};

module.exports = { ENGINES };
