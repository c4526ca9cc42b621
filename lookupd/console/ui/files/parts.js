// parts: pieces that several views use.

import { addressOf, addressOfNode, findNode, parameter, setParameters } from "./address.js";
import { needsCluster, redraw } from "./cluster.js";
import { h, update } from "./dom.js";
import { whole } from "./format.js";

const ICONS = {
    ok: "M8 1.500a6.5 6.5 0 1 0 0 13 6.5 6.5 0 0 0 0-13zM4.8 8.200l2.2 2.2 4.2-4.6",
    warning: "M8 2 14.5 13.500h-13zM8 6.300v3.400M8 11.500v.3",
    critical:
        "M5.3 1.500h5.400l3.8 3.800v5.400l-3.8 3.800H5.300l-3.8-3.800V5.300zM5.7 5.700l4.6 4.600M10.3 5.700l-4.6 4.6",
    draining: "M8 1.500a6.5 6.5 0 1 0 0 13 6.5 6.5 0 0 0 0-13zM8 4.500v6M5.5 8.2 8 10.700l2.5-2.5",
    silent: "M8 1.500a6.5 6.5 0 1 0 0 13 6.5 6.5 0 0 0 0-13zM5 8h6",
    info: "M8 1.500a6.5 6.5 0 1 0 0 13 6.5 6.5 0 0 0 0-13zM8 7.300v3.700M8 4.800v.3",
    search: "M7 2.500a4.5 4.5 0 1 0 0 9 4.5 4.5 0 0 0 0-9zM10.3 10.300l3.7 3.7",
    back: "M10 3 5 8l5 5",
    right: "M6 3.5 10.5 8 6 12.5",
    user: "M8 2a2.8 2.8 0 1 0 0 5.600A2.8 2.8 0 0 0 8 2zM2.5 14a5.5 4.2 0 0 1 11 0",
    theme: "M8 2a6 6 0 1 0 0 12zM8 2a6 6 0 0 1 0 12",
};

export const icon = (name) =>
    h("svg", { class: "icon", viewBox: "0 0 16 16", "aria-hidden": "true" }, h("path", { d: ICONS[name] }));

// A state is a shape and a word, so nobody has to tell colours apart.
const STATES = {
    up: ["ok", "up"],
    ok: ["ok", "ok"],
    draining: ["draining", "draining"],
    tombstoned: ["silent", "hidden"],
    silent: ["silent", "silent"],
    new: ["info", "new"],
    slow: ["warning", "slow"],
    down: ["critical", "down"],
    unknown: ["info", "unknown"],
    lost: ["critical", "lost"],
    degraded: ["warning", "degraded"],
    failing: ["critical", "failing"],
    moving: ["info", "moving"],
    unserved: ["warning", "no workers"],
    behind: ["warning", "behind"],
    stopping: ["draining", "shutting down"],
    problem: ["warning", "problem"],
    losing: ["warning", "losing jobs"],
};

export const stateText = (name) => STATES[name]?.[1] ?? name;

export function state(name) {
    const shape = STATES[name]?.[0] ?? "info";
    return h("span", { class: `state ${shape}` }, icon(shape), stateText(name));
}

export const linkTo = (view, name, query) => h("a", { href: addressOf(view, name, query) }, h("bdi", {}, name));

export const linkToClient = (nodeId, cid, name) =>
    h("a", { href: `${addressOf("clients", nodeId)}/${cid}` }, h("bdi", {}, name || `client ${cid}`));

// The daemon itself and most leaf nodes have no page.
export function linkToNode(id, text, node = findNode(id)) {
    const name = h("bdi", {}, text);
    return node === undefined || (node.account && !node.lost) ? name : h("a", { href: addressOfNode(id, node) }, name);
}

// For a cell of a table, if the daemon has several clusters.
export const clusterLine = (row) =>
    Boolean(row.cluster) && needsCluster(row) && h("span", { class: "sub" }, "cluster ", h("bdi", {}, row.cluster));

export const note = (text, ...more) => h("p", { class: "empty" }, text, more);

export const caution = (...text) => h("p", { class: "error caution" }, icon("warning"), h("span", {}, text));

// For answers about subjects: a daemon that is full does not know all of them.
export const isIncomplete = (answer) => answer?.incomplete_nodes?.length > 0;
export const incompleteSubjects = () =>
    caution(
        "This is incomplete: the lookup daemon has no room for all subjects. Raise its max_memory or max_subjects.",
    );

export const errorLine = (text) => h("p", { class: "error", role: "alert" }, icon("critical"), text);

export const backLink = (href, text, more = "") => h("a", { class: `back ${more}`, href }, icon("back"), text);

// For the heading of a card. <links> are [text, address].
export const cardLinks = (...links) =>
    h(
        "span",
        { class: "links" },
        links.map(([text, href]) => h("a", { href }, text, icon("right"))),
    );

// A choice between a few <options>, which are [value, text].
export const segments = ({ label, value, options, onchange }) =>
    h(
        "span",
        { class: "segments", role: "group", "aria-label": label },
        options.map(([key, text]) =>
            h("button", { type: "button", "aria-pressed": String(key === value), onclick: () => onchange(key) }, text),
        ),
    );

// For the onclick of a button that must not act twice on a double click.
export const once = (act) => (event) => {
    if (event.detail > 1) event.preventDefault();
    else act?.();
};

// Turns the pages of a list that shows <count> rows from <offset> on. False if there is only one. A button that is
// really disabled would lose the focus.
export function pager({ label, offset, count, limit, total, offsetMax = Infinity }) {
    const button = (text, to, whyNot) =>
        h(
            "button",
            {
                type: "button",
                "aria-disabled": whyNot && "true",
                title: whyNot,
                onclick: () => whyNot || setParameters({ offset: to }),
            },
            text,
        );
    const next = offset + limit;
    const tooFar = next < total && next > offsetMax && "Search or filter to see the others.";
    return (
        (total > limit || offset > 0) &&
        h(
            "nav",
            { key: "pages", class: "pages", "aria-label": label },
            button("Previous", Math.max(0, offset - limit), offset === 0 && "This is the first page."),
            h(
                "span",
                {},
                count === 0 ? "No more" : `${whole(offset + 1)}–${whole(offset + count)} of ${whole(total)}`,
                tooFar && `. ${tooFar}`,
            ),
            button("Next", next, next >= total ? "This is the last page." : tooFar),
        )
    );
}

// Its text is the parameter "search" of the address.
export function searchField({ label, onenter, placeholder = label }) {
    return h(
        "label",
        { key: "search", class: "search" },
        icon("search"),
        h("span", { class: "for-readers" }, label),
        h("input", {
            type: "search",
            value: parameter("search"),
            placeholder,
            autocomplete: "off",
            spellcheck: "false",
            "data-search": "yes",
            oninput: (event) => setParameters({ search: event.target.value, offset: 0 }),
            onkeydown: (event) => {
                if (event.key === "Enter") onenter?.();
            },
        }),
    );
}

export function selectField({ label, value, options, onchange, ...rest }) {
    return h(
        "label",
        { class: "select", ...rest },
        h("span", {}, label),
        h(
            "select",
            { value, onchange: (event) => onchange(event.target.value) },
            options.map(([key, text]) => h("option", { key, value: key }, text)),
        ),
    );
}

export const facts = (pairs, more = "") =>
    h(
        "dl",
        { class: `facts ${more}` },
        pairs
            .filter(([, value]) => value !== null && value !== undefined && value !== "")
            .map(([name, value]) => h("div", { key: name }, h("dt", {}, name), h("dd", {}, value))),
    );

// Asks before something happens. Resolves to whether the user confirmed.
export function confirm({ title, text, warning, action }) {
    return new Promise((resolve) => {
        const dialog = document.createElement("dialog");
        dialog.setAttribute("aria-labelledby", "dialog-title");
        update(
            dialog,
            h("h2", { id: "dialog-title" }, title),
            h("p", {}, text),
            warning && caution(warning),
            h(
                "div",
                { class: "buttons" },
                h("button", { type: "button", onclick: once(() => dialog.close()) }, "Cancel"),
                h("button", { type: "button", class: "primary", onclick: once(() => dialog.close("yes")) }, action),
            ),
        );
        dialog.onclose = () => {
            dialog.remove();
            resolve(dialog.returnValue === "yes");
        };
        document.body.append(dialog);
        dialog.showModal();
    });
}

// Announces a text to screen readers.
export function announce(text) {
    document.getElementById("announcer").textContent = text;
}

// --- the result of the last action. It describes a moment, so it disappears soon, and when the user moves on.

export const NOTICE_MS = 15_000;

let outcome = null; // { text, isError, at }
window.addEventListener("hashchange", () => {
    outcome = null;
});

export function report(text, isError = false) {
    outcome = { text, isError, at: Date.now() };
    announce(text);
    redraw();
}

export const outcomeNotice = () =>
    Date.now() - outcome?.at < NOTICE_MS &&
    h(
        "section",
        { key: "outcome", class: `outcome ${outcome.isError ? "error" : ""}`, "aria-label": "Result" },
        icon(outcome.isError ? "critical" : "ok"),
        h("span", {}, outcome.text),
    );
