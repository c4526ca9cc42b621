// app: the frame around the views: navigation, state of the connection, theme.
//
// The address says what is shown (address.js). A view exports title and view(route), and may export leave() and
// titleOf(name). view() describes the whole page; dom.js changes what differs.

import { addressOfView, isOfAccount } from "./accounts.js";
import { parameters } from "./address.js";
import * as clients from "./clients.js";
import { cluster, isLimited, onChange, redraw, refresh, start } from "./cluster.js";
import { h, update } from "./dom.js";
import * as events from "./events.js";
import { duration } from "./format.js";
import * as losses from "./losses.js";
import * as nodes from "./nodes.js";
import * as overview from "./overview.js";
import { announce, icon, note, NOTICE_MS, outcomeNotice } from "./parts.js";
import * as queues from "./queues.js";
import * as services from "./services.js";
import { connectionState, userMenu } from "./session.js";
import * as subjects from "./subjects.js";
import * as tenants from "./tenants.js";

const views = { overview, nodes, clients, subjects, services, queues, tenants, losses, events };
const isOffered = (view) => !isLimited() || isOfAccount(view);

// --- the address

let route = readAddress();

function readAddress() {
    const [path] = location.hash.replace(/^#\/?/, "").split("?");
    const [view, ...rest] = path.split("/");
    let name = rest.join("/");
    try {
        name = decodeURIComponent(name);
    } catch {
        /* typed by hand: take it as it is */
    }
    return { view: Object.hasOwn(views, view) ? view : "overview", name, query: parameters() };
}

const titleOfRoute = () =>
    route.name === "" ? views[route.view].title : (views[route.view].titleOf?.(route.name) ?? route.name);

function followAddress() {
    const last = route;
    route = readAddress();
    const isMoved = route.view !== last.view || (route.name !== last.name && route.view !== "subjects");
    if (isMoved) {
        window.scrollTo(0, 0);
        announce(titleOfRoute());
    }
}

// --- the theme

const THEMES = ["auto", "light", "dark"];
let theme = THEMES.includes(localStorage.getItem("theme")) ? localStorage.getItem("theme") : "auto";

function setTheme(name) {
    theme = name;
    localStorage.setItem("theme", theme);
    document.documentElement.dataset.theme = theme;
    redraw();
}

const themeButton = () =>
    h(
        "button",
        {
            type: "button",
            class: "theme",
            title: `Theme: ${theme}`,
            "aria-label": `Theme: ${theme}. Change it`,
            onclick: () => setTheme(THEMES[(THEMES.indexOf(theme) + 1) % THEMES.length]),
        },
        icon("theme"),
        h("span", { class: "wide-only" }, theme),
    );

// --- the frame

function badge(problems) {
    const worst = ["critical", "warning", "ok"].find((severity) =>
        problems.some((problem) => problem.severity === severity),
    );
    return (
        problems.length > 0 &&
        h("span", { class: `count ${worst}` }, problems.length, h("span", { class: "for-readers" }, " to look at"))
    );
}

const header = () =>
    h(
        "header",
        { class: "top" },
        h(
            "a",
            {
                class: "skip",
                href: "#main",
                onclick: (event) => {
                    event.preventDefault();
                    document.getElementById("main").focus();
                },
            },
            "Skip to the content",
        ),
        h(
            "a",
            { class: "brand", href: "#/", "aria-label": "natter: overview" },
            h("img", { src: "icon.svg", alt: "", width: 22, height: 22 }),
            h("span", {}, "natter"),
        ),
        h(
            "nav",
            { "aria-label": "Views" },
            Object.entries(views)
                .filter(([key]) => isOffered(key))
                .map(([key, { title }]) =>
                    h(
                        "a",
                        {
                            key,
                            href: key === "overview" ? "#/" : addressOfView(key),
                            "aria-current": key === route.view ? "page" : null,
                        },
                        title,
                        key === "overview" && badge(overview.allProblems()),
                    ),
                ),
        ),
        !isLimited() && connectionState(),
        userMenu(),
        themeButton(),
    );

let announced = "";

function banner() {
    let text = "";
    if (cluster.connection === "lost" && cluster.info !== null)
        text = "No connection to the lookup daemon. Showing the last known state, and retrying every second.";
    else if (cluster.notice !== null && Date.now() - cluster.notice.at < NOTICE_MS) text = cluster.notice.text;
    if (text !== announced) {
        announced = text;
        if (text !== "") announce(text);
    }
    const isLost = cluster.connection === "lost";
    return (
        text !== "" &&
        h(
            "section",
            { "aria-label": "Connection", class: `banner ${isLost ? "lost" : "back"}` },
            icon(isLost ? "warning" : "ok"),
            text,
            isLost && h("span", { class: "muted" }, duration((Date.now() - cluster.lostAt) / 1000)),
        )
    );
}

function content() {
    if (cluster.connection === "refused")
        return [
            note("The lookup daemon requires a login. "),
            h("button", { type: "button", class: "primary", onclick: refresh }, "Log in"),
        ];
    if (cluster.info === null && cluster.refusal !== null) return note(cluster.refusal);
    if (!isOffered(route.view))
        return [
            h("h1", {}, views[route.view].title),
            note("This view shows all accounts, and your user is limited to some. Open one of the views above."),
        ];
    if (cluster.info === null)
        return note(
            cluster.connection === "lost"
                ? "The lookup daemon does not respond. Retrying every second."
                : "Connecting to the lookup daemon…",
        );
    return views[route.view].view(route);
}

let shown = null; // the view that may be reading or listening

function leaveView() {
    const next = cluster.connection === "refused" || !isOffered(route.view) ? null : route.view;
    if (next !== shown) views[shown]?.leave?.();
    shown = next;
}

function draw() {
    followAddress();
    if (isLimited() && route.view === "overview") location.replace(`${location.href.split("#")[0]}#/services`);
    leaveView();
    document.title = `${titleOfRoute()} – natter`;
    update(
        document.getElementById("app"),
        header(),
        banner(),
        h(
            "main",
            {
                id: "main",
                key: route.view,
                tabindex: "-1",
                class: `view ${route.view}${cluster.connection === "lost" ? " stale" : ""}`,
            },
            content(),
        ),
        outcomeNotice(),
    );
}

// "/" goes to the search field.
function onKey(event) {
    if (event.key !== "/" || event.ctrlKey || event.metaKey || event.target.closest("input, textarea, select")) return;
    const field = document.querySelector("[data-search]");
    if (field === null) return;
    event.preventDefault();
    field.focus();
    field.select();
}

onChange(draw);
document.documentElement.dataset.theme = theme;
window.addEventListener("hashchange", redraw);
window.addEventListener("keydown", onKey);
draw();
start();
