// rebalance: the button that spreads the clients over the nodes, and how far that has come.

import { explain, get, post } from "./api.js";
import { redraw } from "./cluster.js";
import { h } from "./dom.js";
import { plural, whole } from "./format.js";
import { announce, confirm, errorLine } from "./parts.js";

/**
 * @typedef {{ name: string, clients: number, excess: number, state: string, planned: number, moved: number,
 *     reason?: string }} Row
 * @typedef {{ nodes: Row[], missing_nodes: string[] }} Answer
 */

const POLL_MS = 1000;

/** @type {{ isBusy?: boolean, isRunning?: boolean, text?: string, error?: string }} */
let status = {};

/** @param {typeof status} next */
function show(next) {
    status = next;
    if (!next.isBusy) announce(next.error ?? next.text ?? "");
    redraw();
}

/** @type {(rows: Row[], field: "excess" | "planned" | "moved") => number} */
const sumOf = (rows, field) => rows.reduce((sum, row) => sum + row[field], 0);

/** @type {(rows: Row[], state: string) => Row | undefined} */
const findState = (rows, state) => rows.find((row) => row.state === state);

/** @param {Row[]} rows */
function question(rows) {
    const parts = rows
        .filter(({ excess }) => excess > 0)
        .map(({ name, clients, excess }) => `${whole(excess)} of ${whole(clients)} from ${name}`);
    return {
        title: `Move ${plural(sumOf(rows, "excess"), "client")}?`,
        action: "Rebalance",
        text: `Nodes disconnect their clients above the mean, up to 5% per second: ${parts.join(", ")}.`,
        warning: "Clients miss messages that are not stored while they reconnect.",
    };
}

/** @param {Answer} answer */
async function follow({ nodes, missing_nodes: missing }) {
    const moved = sumOf(nodes, "moved");
    const stuck = findState(nodes, "clients_return");
    if (findState(nodes, "running")) {
        const text = `Rebalancing: moved ${whole(moved)} of ${plural(sumOf(nodes, "planned"), "client")}.`;
        show({ isBusy: true, isRunning: true, text });
        await new Promise((resolve) => {
            setTimeout(resolve, POLL_MS);
        });
        await follow(await get("rebalance"));
    } else if (missing.length > 0) {
        show({ error: `${missing[0]} did not respond. It may be overloaded, or need an upgrade.` });
    } else if (stuck) {
        show({ error: `${stuck.name} has stopped: ${stuck.reason}.` });
    } else {
        const end = findState(nodes, "cancelled") ? "was cancelled" : "is done";
        show({ text: `The rebalance ${end}, and has moved ${plural(moved, "client")}.` });
    }
}

async function start() {
    show({ isBusy: true });
    /** @type {Answer} */
    const plan = await get("rebalance");
    if (findState(plan.nodes, "running") || plan.missing_nodes.length > 0) await follow(plan);
    else if (sumOf(plan.nodes, "excess") === 0) show({ text: "No node has more clients than the mean." });
    else if (await confirm(question(plan.nodes))) await follow(await post("rebalance/start"));
    else show({});
}

async function press() {
    try {
        if (status.isRunning) await post("rebalance/stop");
        else if (!status.isBusy) await start();
    } catch (error) {
        show({ error: explain(/** @type {import("./api.js").ApiError} */ (error)) });
    }
}

export const rebalanceButton = () =>
    h("button", { type: "button", onclick: press }, status.isRunning ? "Stop moving" : "Rebalance…");

export const rebalanceStatus = () => (status.error ? errorLine(status.error) : status.text && h("p", {}, status.text));
