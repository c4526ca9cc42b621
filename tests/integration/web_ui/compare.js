"use strict";
// compare: the figures in the web UI against the nodes. Messages of clients come from /connz, traffic between nodes
// from /routez and /leafz, and the rest from /varz.
//
// The web UI and the nodes measure at other moments, and a busy machine delays both. So each figure has to agree once,
// in some time.

const assert = require("node:assert/strict");
const { until } = require("../../support/harness");

const WAIT_MS = 90_000;
const UNITS = { k: 1e3, M: 1e6, B: 1, kB: 1e3, MB: 1e6 };

const sum = (items, read) => items.reduce((total, item) => total + read(item), 0);

// "1.5k/s" -> 1500. NaN if there is no number.
function numberOf(text) {
    const [, digits, unit] = /^([\d.]+) ?(kB|MB|B|k|M)?/.exec(text?.replaceAll(",", "").trim()) ?? [];
    return Number(digits) * (UNITS[unit] ?? 1);
}

const milliseconds = (text) =>
    parseFloat(text) * (text.endsWith("ms") ? 1 : /[µu]s$/.test(text) ? 1e-3 : text.endsWith("ns") ? 1e-6 : 1e3);

// An expectation has a value, and how far the web UI may be from it. The lookup daemon and the nodes exchange a few
// messages, too.
const exactly = (value) => ({ value, slack: 0 });
const about = (value, more = 0) => ({ value, slack: value * 0.1 + more });

async function measure(node) {
    const [varz, { connections }, { routes }, { leafs }] = await Promise.all(
        ["/varz", "/connz", "/routez", "/leafz"].map(node.monitor),
    );
    return { name: node.name, at: Date.parse(varz.now), varz, connections, routes, leafs: leafs ?? [] };
}

// Adds rate(list, counter, isWanted) to a measurement.
function withRates(now, first) {
    const total = (of, list, counter, isWanted) => sum(of[list].filter(isWanted), (row) => row[counter]);
    return {
        ...now,
        rate: (list, counter, isWanted = () => true) =>
            ((total(now, list, counter, isWanted) - total(first, list, counter, isWanted)) / (now.at - first.at)) *
            1000,
    };
}

// --- what the web UI should show: { name of the figure: expectation }

const rateOf = (nodes, list, counter) =>
    about(
        sum(nodes, (node) => node.rate(list, counter)),
        1,
    );
const processorOf = (nodes) =>
    about(
        sum(nodes, ({ varz }) => varz.cpu),
        nodes.length,
    );

const ofCharts = (nodes) => ({
    "Messages from clients": rateOf(nodes, "connections", "in_msgs"),
    "Messages to clients": rateOf(nodes, "connections", "out_msgs"),
    "Data from clients": rateOf(nodes, "connections", "in_bytes"),
    "Data to clients": rateOf(nodes, "connections", "out_bytes"),
    ...(nodes.length > 1
        ? { "Between nodes": rateOf(nodes, "routes", "in_msgs") }
        : {
              "Between nodes in": rateOf(nodes, "routes", "in_msgs"),
              "Between nodes out": rateOf(nodes, "routes", "out_msgs"),
          }),
    Clients: exactly(sum(nodes, ({ varz }) => varz.connections)),
    CPU: processorOf(nodes),
    Memory: about(sum(nodes, ({ varz }) => varz.mem)),
});

const ofLinks = (node, list) =>
    node[list].map((link) => {
        const name = link.remote_name ?? link.name;
        const rate = (counter) => node.rate(list, counter, (other) => (other.remote_name ?? other.name) === name);
        return {
            [`${name} In/s`]: about(rate("in_msgs"), 1),
            [`${name} Out/s`]: about(rate("out_msgs"), 1),
            [`${name} Data/s`]: about(rate("in_bytes") + rate("out_bytes"), 20),
            [`${name} Round trip`]: about(milliseconds(link.rtt), 0.01),
            [`${name} Pending`]: exactly(link.pending_size),
            [`${name} Subs`]: exactly(link.subscriptions),
            [`${name} Dropped`]: exactly(link.dropped_msgs),
        };
    });

const bothWays = (node, list) => about(node.rate(list, "in_msgs") + node.rate(list, "out_msgs"), 1);

const ofRow = (node) => ({
    [`${node.name} Clients`]: exactly(node.varz.connections),
    [`${node.name} From clients`]: rateOf([node], "connections", "in_msgs"),
    [`${node.name} To clients`]: rateOf([node], "connections", "out_msgs"),
    [`${node.name} Over routes`]: bothWays(node, "routes"),
    [`${node.name} CPU`]: processorOf([node]),
    [`${node.name} Memory`]: about(node.varz.mem),
    [`${node.name} Subs`]: exactly(node.varz.subscriptions),
    [`${node.name} Slow`]: exactly(node.varz.slow_consumers),
});

const ofPicture = (node) => ({
    [`${node.name} circle`]: bothWays(node, "connections"),
    [`${node.name} label`]: exactly(node.varz.connections),
});

const ofBusiest = (nodes) => ({
    "by messages": about(Math.max(...nodes.map((node) => bothWays(node, "connections").value))),
    "by CPU": about(Math.max(...nodes.map(({ varz }) => varz.cpu)), 1),
    "by clients": exactly(Math.max(...nodes.map(({ varz }) => varz.connections))),
});

const clientsOf = (nodes) =>
    nodes.flatMap((node) =>
        node.connections.map((client) => ({
            ...client,
            rate: (counter) =>
                about(
                    node.rate("connections", counter, ({ cid }) => cid === client.cid),
                    1,
                ),
        })),
    );

const ofClient = (client) => ({
    [`${client.name} Sent`]: about(client.in_msgs),
    [`${client.name} Received`]: about(client.out_msgs),
    [`${client.name} Subs`]: exactly(client.subscriptions),
    [`${client.name} Pending`]: exactly(client.pending_bytes),
});

// Several clients send equally much, so the web UI says which of them are compared.
function ofTalkers(nodes, shown) {
    const talkers = clientsOf(nodes).filter(({ name }) => `${name} Messages/s` in shown);
    return talkers.length === 0
        ? [{ "top talkers": exactly(5) }]
        : talkers.map(({ name, rate }) => ({
              [`${name} Messages/s`]: rate("in_msgs"),
              [`${name} Data/s`]: rate("in_bytes"),
          }));
}

// --- what it shows: { name of the figure: text }

function readFigures() {
    const all = (selector, parent = document) => [...parent.querySelectorAll(selector)];
    const text = (selector, parent) => parent.querySelector(selector)?.textContent ?? "";
    return Object.fromEntries([
        ...all(".figure").map((figure) => [
            `${figure.closest(".chart").querySelector("h2").firstChild.data} ${text(".name", figure)}`.trim(),
            text(".value", figure),
        ]),
        ...all("td.number").map((cell) => [`${text("bdi", cell.parentNode)} ${cell.dataset.title}`, cell.textContent]),
        ...all(".picture .node").flatMap((node) => [
            [`${text(".name", node)} circle`, text(".rate", node)],
            [`${text(".name", node)} label`, text(".detail", node).split("· ")[1]],
        ]),
        ...all(".tile").map((tile) => [text("h2", tile), text(".value", tile)]),
        ...all(".busiest > span").map((item) => [item.firstChild.data.trim(), item.lastChild.data]),
    ]);
}

// <nodes> are those of scene.js. The first has the leaf nodes.
async function compareFigures(page, nodes) {
    const first = await Promise.all(nodes.map(measure));
    const { cid } = first[0].connections.find(({ name }) => name.startsWith("dashboard"));
    const views = {
        overview: (all, shown) => [
            ofCharts(all),
            ofBusiest(all),
            ...ofTalkers(all, shown),
            ...all.map(ofPicture),
            ...ofLinks(all[0], "leafs"),
        ],
        nodes: (all) => all.map(ofRow),
        [`nodes/${nodes[0].name}`]: ([one]) => [ofCharts([one]), ...ofLinks(one, "routes"), ...ofLinks(one, "leafs")],
        clients: (all) => clientsOf(all).map(ofClient),
        [`clients/${first[0].varz.server_id}/${cid}`]: ([one]) =>
            clientsOf([one])
                .filter((client) => client.cid === cid)
                .map(({ rate }) => ({ Sent: rate("in_msgs"), Received: rate("out_msgs") })),
    };
    for (const [view, expect] of Object.entries(views)) {
        const agreed = new Set();
        let wrong = ["nothing was compared"];
        await page.goTo(view);
        await until(
            async () => {
                const all = (await Promise.all(nodes.map(measure))).map((now, i) => withRates(now, first[i]));
                if (all[0].at - first[0].at < 1000) return false;
                const shown = await page.evaluate(readFigures);
                const expected = Object.entries(Object.assign({}, ...expect(all, shown)));
                for (const [name, { value, slack }] of expected)
                    if (Math.abs(numberOf(shown[name]) - value) <= slack) agreed.add(name);
                wrong = expected
                    .filter(([name]) => !agreed.has(name))
                    .map(([name, { value }]) => `${name}: ${shown[name]} instead of ${value}`);
                return wrong.length === 0;
            },
            "all figures agree",
            WAIT_MS,
        ).catch((error) => assert.fail(`${view}: ${error.cause ?? wrong.join("; ")}`));
    }
}

module.exports = { compareFigures };
