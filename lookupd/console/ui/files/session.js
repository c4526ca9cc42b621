// session: two parts of the header: the connection to the lookup daemon, and who is logged in.

import { explain, logOut } from "./api.js";
import { cluster, logIn, redraw } from "./cluster.js";
import { h } from "./dom.js";
import { shorten } from "./format.js";
import { icon } from "./parts.js";

// The browser opens and closes it.
const menu = (id, button, label, content) => [
    h("button", { type: "button", popovertarget: id, ...button }, label),
    h("div", { id, key: id, class: "menu", popover: "auto" }, content),
];

// --- the connection

const WORDS = { connecting: "connecting", live: "live", lost: "no connection", refused: "login needed" };

export function connectionState() {
    const { connection, info } = cluster;
    const shape = { live: "ok", connecting: "info" }[connection] ?? "warning";
    return h(
        "span",
        { class: `connection ${connection}`, title: `Lookup daemon ${info?.name ?? ""}` },
        icon(shape),
        WORDS[connection],
    );
}

// --- the user

const ROLES = {
    viewer: "You may read everything. Changes need an operator.",
    operator: "You may also drain and dismiss nodes, publish and listen.",
};

let failure = null;

async function run(act) {
    try {
        await act();
        failure = null;
        document.getElementById("user")?.hidePopover();
    } catch (error) {
        failure = explain(error);
    }
    redraw();
}

// Loading the page again removes everything that the user has seen or entered.
async function leave() {
    await logOut();
    location.reload();
}

export function userMenu() {
    const { me } = cluster;
    if (me === null || cluster.connection === "refused") return null;
    const name = me.logged_in ? me.user || me.role : "guest";
    return menu(
        "user",
        { class: "user", "aria-label": `User: ${name}` },
        [icon("user"), h("bdi", { class: "wide-only" }, shorten(name, 16))],
        [
            h(
                "h2",
                {},
                me.logged_in ? [h("bdi", {}, name), h("span", { class: "muted" }, ` ${me.role}`)] : "Not logged in",
            ),
            h(
                "p",
                {},
                me.accounts
                    ? `You may read only these accounts: ${me.accounts.join(", ")}.`
                    : me.has_users
                      ? ROLES[me.role]
                      : "This lookup daemon has no users: everybody may read, and nobody may change anything.",
            ),
            failure !== null && h("p", { class: "error", role: "alert" }, failure),
            me.has_users &&
                h(
                    "button",
                    { type: "button", onclick: () => run(me.logged_in ? leave : logIn) },
                    me.logged_in ? "Log out" : "Log in",
                ),
        ],
    );
}
