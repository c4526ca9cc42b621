// problems: the list of problems, as the overview, the list of nodes and the detail view of a node show it.
//
// A problem is { severity, text, since?, node?: { id, name }, more?, action? }. <more> follows the text, and <action>
// is a button. Nodes with the same problem share one line, so that the rest of the view stays on the screen.

import { redraw } from "./cluster.js";
import { h } from "./dom.js";
import { ago, compareNames, plural, whole } from "./format.js";
import { icon, linkToClient, linkToNode } from "./parts.js";

const GROUP_MIN = 2; // nodes; one more if that hides their buttons
const NAMES_MAX = 4; // in the line of a group

const opened = new Set(); // groups that show each node
window.addEventListener("hashchange", () => opened.clear());

const line = (key, { severity, text, since, more, action }, title) =>
    h(
        "li",
        { key, class: severity },
        icon(severity),
        h("span", { class: "for-readers" }, `${severity}: `),
        title && h("strong", {}, title),
        h("span", { class: "text" }, text, more),
        since && h("time", { datetime: since }, ago(since)),
        action,
    );

function lines([key, problems]) {
    problems.sort((a, b) => compareNames(a.node?.name ?? "", b.node?.name ?? ""));
    const each = () =>
        problems.map((problem, i) =>
            line(
                `${key} ${problem.node?.id ?? i}`,
                problem,
                problem.node && linkToNode(problem.node.id, problem.node.name),
            ),
        );
    if (
        problems.length < GROUP_MIN + (problems[0].action ? 1 : 0) ||
        problems.some(({ node, more }) => !node || more?.length > 0)
    )
        return each();
    const isOpen = opened.has(key);
    const nodes = problems.map(({ node }) => node);
    const more = [
        nodes.slice(0, NAMES_MAX).map(({ id, name }, i) => [i === 0 ? " " : ", ", linkToNode(id, name)]),
        nodes.length > NAMES_MAX && ` and ${whole(nodes.length - NAMES_MAX)} more`,
    ];
    const action = h(
        "button",
        {
            type: "button",
            class: "small",
            "aria-expanded": String(isOpen),
            onclick: () => {
                if (!opened.delete(key)) opened.add(key);
                redraw();
            },
        },
        "Show each",
    );
    const since = problems
        .map((problem) => problem.since)
        .sort()
        .at(-1);
    return [line(key, { ...problems[0], since, more, action }, plural(nodes.length, "node")), isOpen && each()];
}

// For <more>: the clients that a problem of the API names.
export const clientsOf = ({ node_id: id, clients = [] }) =>
    clients.map((client, i) => [i === 0 ? " Latest: " : ", ", linkToClient(id, client.cid, client.name)]);

// False if there are none.
export const problemList = (label, problems) =>
    problems.length > 0 &&
    h(
        "section",
        { key: label, class: "problems", "aria-label": label },
        h("ul", {}, [...Map.groupBy(problems, ({ severity, text }) => `${severity} ${text}`)].map(lines)),
    );
