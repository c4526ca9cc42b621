"use strict";
// browser: a Chromium that looks at the web UI of a lookup daemon.
//
//     const browser = await openBrowser();
//     const page = await browser.look(daemon, 'nodes');            // closes the last page, and waits for the view
//     await page.sees('n1');                                       // text anywhere on the page
//     await page.press('Drain…');                                  // a button, by its name
//     await browser.close();                                       // fails if the page had errors
//
// Every wait is for something visible, for at most TIMEOUT_MS.

const assert = require("node:assert/strict");
const puppeteer = require("puppeteer-core");
const { OPERATOR, TIMEOUT_MS, pause, until } = require("../../support/harness");

const READ_INTERVAL_MS = 50; // reading the text of a page takes several milliseconds of CPU time

// Other tests may change the machine's network interfaces. Chromium then ends all its requests.
// On a busy machine, a node may answer too late (504).
const isFromOutside = (text) => /ERR_NETWORK_CHANGED|ERR_NETWORK_IO_SUSPENDED|status of 504/.test(text);

class Look {
    constructor(page, errors) {
        Object.assign(this, { page, errors });
    }

    // From here on the browser may report only errors that match <pattern>.
    expectErrors(pattern) {
        this.expected = pattern;
    }

    evaluate(body, ...args) {
        return this.page.evaluate(body, ...args);
    }

    text(selector = "body") {
        return this.page.evaluate(
            (selector) =>
                [...document.querySelectorAll(selector)]
                    .filter((element) => element.checkVisibility())
                    .map((element) => element.innerText)
                    .join("\n"),
            selector,
        );
    }

    // Waits until the text of <selector> contains <text>, or fits a pattern.
    async sees(text, selector) {
        const fits = (all) => (text instanceof RegExp ? text.test(all) : all.includes(text));
        await until(
            async () => fits(await this.text(selector)) || pause(READ_INTERVAL_MS),
            `${selector ?? "the page"} shows ${text}`,
        ).catch(async (error) => {
            throw new Error(`${error.message}; it shows: ${(await this.text(selector)).slice(0, 1500)}`);
        });
    }

    async seesNot(text, selector) {
        await until(
            async () => !(await this.text(selector)).includes(text),
            `${selector ?? "the page"} no longer shows ${text}`,
        );
    }

    async press(name, role = "button") {
        await this.page.locator(`::-p-aria([name="${name}"][role="${role}"])`).setTimeout(TIMEOUT_MS).click();
    }

    // fill() empties a field without an event. If the page draws before the first key, the old text would come back.
    async type(label, text) {
        const field = this.page.locator(`::-p-aria([name="${label}"])`).setTimeout(TIMEOUT_MS);
        await (
            await field.waitHandle()
        ).evaluate((input) => {
            if (!input.value) return;
            input.value = "";
            input.dispatchEvent(new Event("input"));
        });
        await field.fill(text);
    }

    // The login for the browser's dialog. After a wrong password, the dialog is cancelled.
    async logInAs(user) {
        const [username, password] = user.split(":");
        await this.page.authenticate({ username, password });
    }

    async keys(...names) {
        for (const name of names) await this.page.keyboard.press(name);
    }

    async goTo(view) {
        await this.page.evaluate((view) => {
            location.hash = `#/${view}`;
        }, view);
        await this.page.waitForSelector(`main.${view.split(/[/?]/)[0] || "overview"} h1`, { timeout: TIMEOUT_MS });
    }

    // Waits until nothing is missing that the page reads after its frame: rates, pictures, lists.
    async isDrawn() {
        // After a resize.
        await this.page.evaluate(async () => {
            for (let i = 0; i < 2; i++) await new Promise(requestAnimationFrame);
        });
        await until(
            () =>
                this.page.evaluate(() => {
                    const main = document.querySelector("main");
                    return (
                        !/–\s*\/s/.test(main.innerText) &&
                        ![...main.querySelectorAll(".empty")].some((note) => note.innerText.endsWith("…"))
                    );
                }),
            "the view is complete",
        );
    }

    // Returns the milliseconds of CPU time that the page needs until act() is done. That includes its updates
    // meanwhile, so it grows on a busy machine.
    async busyMs(act) {
        const session = await this.page.createCDPSession();
        const now = async () =>
            (await session.send("Performance.getMetrics")).metrics.find(({ name }) => name === "TaskDuration").value *
            1000;
        await session.send("Performance.enable", { timeDomain: "threadTicks" });
        const begun = await now();
        await act();
        const busy = (await now()) - begun;
        await session.detach();
        return busy;
    }

    // <theme>: 'light' or 'dark'
    async resize(width, theme = "light", height = 800) {
        await this.page.emulateMediaFeatures([{ name: "prefers-color-scheme", value: theme }]);
        await this.page.setViewport({ width, height, deviceScaleFactor: width < 500 ? 2 : 1 });
    }
}

// Puppeteer turns the throttling of hidden tabs off. Chromium's strongest throttling usually begins after five minutes.
const NO_THROTTLING = ["--disable-background-timer-throttling"];
const EARLY_THROTTLING = ["--enable-features=IntensiveWakeUpThrottling:grace_period_seconds/10"];
// Each window would load these, which takes more than a second of CPU time.
const NO_ADDRESS_BAR_PAGES = "--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,PreloadTopChromeWebUI";

async function openBrowser({ hasScrollbars = true, throttlesHiddenTabs = false } = {}) {
    const browser = await puppeteer.launch({
        executablePath: process.env.NATTER_CHROMIUM,
        headless: true,
        timeout: TIMEOUT_MS,
        protocolTimeout: 4 * TIMEOUT_MS,
        ignoreDefaultArgs: [
            ...(hasScrollbars ? ["--hide-scrollbars"] : []),
            ...(throttlesHiddenTabs ? NO_THROTTLING : []),
        ],
        args: [
            "--no-sandbox",
            "--disable-gpu",
            "--disable-dev-shm-usage",
            "--font-render-hinting=none",
            NO_ADDRESS_BAR_PAGES,
            ...(throttlesHiddenTabs ? EARLY_THROTTLING : []),
        ],
    });
    const looks = [];
    async function newLook(expected, profile) {
        if (!profile) await looks.at(-1)?.page.close();
        const page = await (profile ?? browser).newPage();
        await page.bringToFront(); // hidden pages do not poll
        const look = new Look(page, []);
        look.expectErrors(expected);
        looks.push(look);
        // A node has answered late, or a drained one has stopped since the page read the list of nodes.
        const isNotKnown = (text) => /status of 503.*\/queues\?|status of 404.*\/nodes\/\w+\/config/.test(text);
        const note = (text) => {
            if (!isFromOutside(text) && !isNotKnown(text) && !look.expected?.test(text)) look.errors.push(text);
        };
        page.on("pageerror", (error) => note(error.stack));
        page.on("console", (message) => {
            if (message.type() === "error" || message.type() === "warn")
                note(`${message.text()} (${message.location().url})`);
        });
        return look;
    }
    return {
        // Any other page.
        async open(url) {
            const look = await newLook();
            await look.resize(1280);
            await look.page.goto(url, { timeout: TIMEOUT_MS });
            return look;
        },
        // Returns a function that opens an empty tab beside all others. Its tabs share cookies only with each other.
        async newProfile(expected) {
            const profile = await browser.createBrowserContext();
            return () => newLook(expected, profile);
        },
        async look(daemon, view = "", { width = 1280, theme, user = OPERATOR, expected } = {}) {
            const look = await newLook(expected);
            const { page } = look;
            await look.logInAs(user);
            await look.resize(width, theme);
            await until(async () => {
                await page.goto(`${daemon.url}/`, { timeout: TIMEOUT_MS });
                return page.waitForSelector("main h1, main button", { timeout: TIMEOUT_MS / 2 });
            }, "the page appears");
            if (view !== "") await look.goTo(view);
            return look;
        },
        async close() {
            const errors = looks.flatMap((look) => look.errors);
            await browser.close();
            assert.deepEqual(errors, [], `errors in the browser: ${errors.join("; ")}`);
        },
    };
}

module.exports = { openBrowser };
