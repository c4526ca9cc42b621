// service_charts: requests and instances of services over time. The daemon keeps no history of them, so the charts
// begin when the view is opened. Work queues use chartsOf(), too.

import { chartCard, timeAxis } from "./chart.js";
import { h } from "./dom.js";
import { short } from "./format.js";
import { SAMPLES } from "./history.js";

export const SPAN = { name: "4 minutes", stepMs: 2000, tickMs: 60_000 };
const RATE_MS = 7500; // the daemon asks each instance every four seconds, so shorter times would give spikes
const GAP_MS = 30_000; // without an answer, for example while the page was hidden

// Adds the <items> of an answer to <history>, which may be undefined, and returns it. They are services or instances.
// Only the growth of their counters counts, so that those which come, go or restart change no rate.
export function addSample(history, items, { healthy, instances }) {
    const at = Date.now();
    const last = history?.samples.at(-1);
    const counters = new Map(
        items.filter((item) => item.status !== "new").map((item) => [`${item.cluster} ${item.name ?? item.id}`, item]),
    );
    const total = (name) =>
        [...counters].reduce((sum, [key, item]) => {
            const before = history?.counters.get(key);
            return (
                sum +
                (before !== undefined && before.instances === item.instances
                    ? Math.max(0, item[name] - before[name])
                    : 0)
            );
        }, last?.[name] ?? 0);
    const sample = { at, healthy, instances, requests: total("requests"), errors: total("errors") };
    const from = history?.samples.findLast((old) => at - old.at >= RATE_MS);
    if (from !== undefined && at - from.at < GAP_MS)
        for (const name of ["requests", "errors"])
            sample[`${name}Rate`] = ((sample[name] - from[name]) / (at - from.at)) * 1000;
    return { counters, samples: [...(history?.samples ?? []), sample].slice(-SAMPLES) };
}

// <samples> are { at, ...figures }. <cards> are { title, unit?, format?, names }, with a name for each key of a figure.
export function chartsOf(samples, cards) {
    const last = samples.at(-1);
    const time = timeAxis({ span: SPAN, end: last.at }, []);
    const shown = Array.from({ length: SAMPLES }, (_, i) =>
        samples.findLast(({ at }) => at <= time.msOf(i) && time.msOf(i) - at < GAP_MS),
    );
    const series = (key, name) => ({ name, now: last[key], values: shown.map((sample) => sample?.[key] ?? null) });
    const note = "since you opened this view";
    return h(
        "div",
        { key: "charts", class: "charts" },
        cards.map(({ names, ...card }) =>
            chartCard({
                time,
                note,
                format: short,
                series: Object.entries(names).map(([key, name]) => series(key, name)),
                ...card,
            }),
        ),
    );
}

export const serviceCharts = ({ samples }) =>
    chartsOf(samples, [
        { title: "Requests", unit: "/s", names: { requestsRate: "all", errorsRate: "failed" } },
        { title: "Instances", names: { healthy: "healthy", instances: "registered" } },
    ]);
