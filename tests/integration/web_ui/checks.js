"use strict";
// checks: faults that any view can have. Each function takes a page of browser.js, and returns a text for each fault.

const axe = require("axe-core");

// Elements whose content is wider than they are: they scroll sideways, or cut it off. Names that end in "…" are meant
// to.
const tooWide = (page) =>
    page.evaluate(() =>
        [document.documentElement, ...document.querySelectorAll("body *")]
            .filter((element) => {
                const { overflowX, textOverflow } = getComputedStyle(element);
                const isEdge =
                    element === document.documentElement || (overflowX !== "visible" && textOverflow !== "ellipsis");
                return (
                    isEdge &&
                    element.checkVisibility() &&
                    !element.matches(".for-readers, input") &&
                    element.scrollWidth > element.clientWidth
                );
            })
            .map(
                (element) =>
                    `${element.localName} ${element.getAttribute("class") ?? ""}: ${element.scrollWidth} instead of ${element.clientWidth} pixels`,
            ),
    );

// Labels in the picture that touch another node, or its label.
const overlappingLabels = (page) =>
    page.evaluate(() => {
        const parts = [...document.querySelectorAll(".node :is(.name, .detail, .disc)")].map((part) => ({
            node: part.parentNode,
            text: part.textContent,
            box: part.getBoundingClientRect(),
        }));
        const overlap = (a, b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
        return parts
            .filter((a) => a.text !== "" && parts.some((b) => a.node !== b.node && overlap(a.box, b.box)))
            .map(({ text }) => text);
    });

// Returns the findings of axe-core in the light and the dark theme. Leaves the page in the light one.
async function accessibilityFaults(page) {
    const { width, height } = page.page.viewport();
    const faults = [];
    if (await page.evaluate(() => window.axe === undefined)) await page.evaluate(axe.source);
    for (const [theme, options] of [
        ["dark", { runOnly: ["color-contrast", "link-in-text-block"] }],
        ["light", {}],
    ]) {
        await page.resize(width, theme, height);
        const { violations } = await page.evaluate(
            async (options) => ({
                violations: (await window.axe.run({ ...options, preload: false, resultTypes: ["violations"] }))
                    .violations,
            }),
            options,
        );
        faults.push(
            ...violations.flatMap(({ id, nodes }) =>
                nodes.map(({ target, failureSummary }) => `${theme}: ${id} at ${target}: ${failureSummary}`),
            ),
        );
    }
    return faults;
}

module.exports = { accessibilityFaults, overlappingLabels, tooWide };
