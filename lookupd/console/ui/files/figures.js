// figures: the charts of the cluster or of one node, and the busiest nodes.
//
// Each node that a message passes counts it. So the traffic of clients and that between nodes are never added up.

import { chartCard, spanButtons, timeAxis } from "./chart.js";
import { clientMessages, cluster, fullName, sumOf } from "./cluster.js";
import { h } from "./dom.js";
import { eventsOf } from "./events.js";
import { isolate, percent, short, size, whole } from "./format.js";
import { historyOf } from "./history.js";
import { linkToNode } from "./parts.js";

// Large clusters use many cores.
const cpuUsage = (value) => (value >= 1000 ? `${short(value / 100)} cores` : percent(value));

const marksOf = (node) =>
    (eventsOf(node) ?? [])
        .filter((event) => event.service === null)
        .map(({ at, what, client, node: where, severity }) => ({
            at,
            isBad: severity === "critical" || severity === "warning",
            text: `${client === null ? "" : `${isolate(client.name)} on `}${fullName(where)} ${what}`,
        }));

// Of one node, or the sums of all. <lead> is shown beside the choice of the time.
export function charts(node, lead) {
    const history = historyOf(node?.id);
    const time = timeAxis(history, marksOf(node));
    const series = (key, name) => ({
        name,
        values: history.valuesOf(key),
        now: sumOf((one) =>
            node === undefined || one.id === node.id
                ? (one.rates?.[key] ?? (name === undefined ? one.load?.[key] : null))
                : null,
        ),
    });
    const ofClients = (unit) => [
        series(`in_client_${unit}`, "from clients"),
        series(`out_client_${unit}`, "to clients"),
    ];
    const ofRoutes =
        node === undefined
            ? [series("in_route_msgs", "")]
            : [series("in_route_msgs", "in"), series("out_route_msgs", "out")];
    return [
        h("div", { key: "above charts", class: "above-charts" }, lead, spanButtons(time)),
        history.warning,
        h(
            "div",
            { key: "charts", class: "charts" },
            chartCard({ time, title: "Messages", unit: "/s", series: ofClients("msgs"), format: short }),
            chartCard({ time, title: "Data", unit: "/s", series: ofClients("bytes"), format: size }),
            chartCard({
                time,
                title: "Between nodes",
                unit: "/s",
                series: ofRoutes,
                format: short,
                note: "messages over routes",
            }),
            chartCard({ time, title: "Clients", series: [series("connections")], format: short }),
            chartCard({ time, title: "CPU", series: [series("cpu")], format: cpuUsage, note: "100% is one core" }),
            chartCard({ time, title: "Memory", series: [series("mem")], format: size }),
        ),
    ];
}

const MEASURES = [
    ["by messages", clientMessages, (value) => `${short(value)}/s`],
    ["by CPU", (node) => node.load?.cpu, percent],
    ["by clients", (node) => node.load?.connections, whole],
];

export function busiest() {
    const items = MEASURES.map(([name, read, format]) => {
        const node = cluster.nodes.reduce(
            (best, one) => (read(one) > (best === null ? 0 : read(best)) ? one : best),
            null,
        );
        return h(
            "span",
            {},
            `${name} `,
            node === null ? "–" : [linkToNode(node.id, fullName(node)), ` ${format(read(node))}`],
        );
    });
    return (
        cluster.nodes.length > 1 &&
        cluster.nodes.some((node) => node.load !== null) &&
        h("p", { class: "busiest" }, h("strong", {}, "Busiest node"), items)
    );
}
