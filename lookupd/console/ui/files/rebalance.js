// rebalance: the button that spreads the clients over the nodes, and how far that has come.

import { explain, get, post } from "./api.js";
import { cluster, fullName, redraw, refresh } from "./cluster.js";
import { h } from "./dom.js";
import { plural, whole } from "./format.js";
import { confirm, report } from "./parts.js";

/**
 * @typedef {{ name: string, cluster: string, clients: number, excess: number, state: string, planned: number,
 *     moved: number, reason?: string }} Row
 * @typedef {{ nodes: Row[], missing_nodes: string[] }} Answer
 */

const POLL_MS = 1000;

/** @type {"idle" | "planning" | "following"} */
let stage = "idle";
let progress = "";

/** @type {(rows: Row[], field: "excess" | "planned" | "moved") => number} */
const sumOf = (rows, field) => rows.reduce((sum, row) => sum + row[field], 0);

/** @type {(rows: Row[], state: string) => Row | undefined} */
const findState = (rows, state) => rows.find((row) => row.state === state);

/** @param {Row[]} rows */
function question(rows) {
    const parts = rows
        .filter(({ excess }) => excess > 0)
        .map((row) => `${whole(row.excess)} of ${whole(row.clients)} from ${fullName(row)}`);
    return {
        title: `Move ${plural(sumOf(rows, "excess"), "client")}?`,
        action: "Rebalance",
        text: `Nodes disconnect their clients above the mean, up to 5% per second: ${parts.join(", ")}.`,
        warning: "Clients miss messages that are not stored while they reconnect.",
    };
}

/** @param {Answer} answer */
function reportEnd({ nodes, missing_nodes: missing }) {
    const stuck = findState(nodes, "clients_return");
    const end = findState(nodes, "cancelled") ? "was cancelled" : "is done";
    if (missing.length > 0) report(`${missing[0]} did not respond. It may be overloaded.`, true);
    else if (stuck) report(`The rebalance has failed at ${fullName(stuck)}: ${stuck.reason}.`, true);
    else report(`The rebalance ${end}, and has moved ${plural(sumOf(nodes, "moved"), "client")}.`);
}

async function follow() {
    stage = "following";
    progress = "Rebalancing…";
    for (;;) {
        redraw();
        await new Promise((resolve) => {
            setTimeout(resolve, POLL_MS);
        });
        /** @type {Answer} */
        const answer = await get("rebalance");
        const { nodes } = answer;
        if (!findState(nodes, "running")) {
            await refresh();
            reportEnd(answer);
            return;
        }
        progress = `Rebalancing: moved ${whole(sumOf(nodes, "moved"))} of ${plural(sumOf(nodes, "planned"), "client")}.`;
    }
}

async function start() {
    stage = "planning";
    /** @type {Answer} */
    const plan = await get("rebalance");
    if (findState(plan.nodes, "running")) await follow();
    else if (plan.missing_nodes.length > 0) reportEnd(plan);
    else if (sumOf(plan.nodes, "excess") === 0) report("No node has more clients than the mean.");
    else if (await confirm(question(plan.nodes))) await post("rebalance/start").then(follow);
}

/** @param {import("./api.js").ApiError} error */
const reportError = (error) => report(explain(error), true);

/** @param {() => Promise<void>} act */
async function run(act) {
    await act().catch(reportError);
    stage = "idle";
    redraw();
}

function press() {
    if (stage === "following") post("rebalance/stop").catch(reportError);
    else if (stage === "idle") run(start);
}

export const rebalanceButton = () =>
    h("button", { type: "button", onclick: press }, stage === "following" ? "Stop moving" : "Rebalance…");

// The nodes say whether a rebalance is running, so this also follows one that somebody else has started.
export function rebalanceStatus() {
    if (stage === "idle" && cluster.connection === "live" && cluster.nodes.some(({ rebalancing }) => rebalancing))
        run(follow);
    return stage === "following" && h("p", { role: "status" }, progress);
}
