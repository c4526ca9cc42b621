// history: the samples for the charts, of one node or the sum of all. The lookup daemon keeps them.

import { parameter, setParameters } from "./address.js";
import { get } from "./api.js";
import { watched } from "./poll.js";

export const SAMPLES = 120;
export const SPANS = [
    { name: "10 minutes", stepMs: 5000, tickMs: 120_000, query: "" },
    { name: "1 hour", stepMs: 30_000, tickMs: 600_000, query: "&hour=1" },
];
const KEPT_MAX = 20; // answers

const kept = new Map(); // path -> { end, series }

export const chooseSpan = (chosen) => setParameters({ span: chosen === SPANS[1] && "hour" });

const watch = watched(
    async (path) => {
        const answer = await get(path);
        const series = answer.sum ?? answer.nodes[0];
        if (series === undefined || Date.parse(answer.end) === 0) return answer;
        const end = Date.parse(answer.end);
        const old = kept.get(path);
        const steps = Math.round((end - old?.end) / (answer.interval_s * 1000));
        // A daemon that has restarted knows less than this page.
        for (const [name, values] of Object.entries(series))
            if (Array.isArray(values))
                series[name] = values.map((value, i) => value ?? old?.series[name][i + steps] ?? null);
        kept.delete(path);
        kept.set(path, { end, series });
        if (kept.size > KEPT_MAX) kept.delete(kept.keys().next().value);
        return answer;
    },
    { pauseMs: () => SPANS[0].stepMs },
);

// Reads the history while a view calls this, and returns what is known: the <span>, the time of the last sample, and
// valuesOf(name), which has SAMPLES numbers or null.
export function historyOf(nodeId) {
    const span = SPANS[parameter("span") === "hour" ? 1 : 0];
    const path = `history?${nodeId === undefined ? "sum=1" : `node=${encodeURIComponent(nodeId)}`}${span.query}`;
    const { warning } = watch(path);
    const { end = Date.now(), series } = kept.get(path) ?? {};
    return { span, end, warning, valuesOf: (name) => series?.[name] ?? new Array(SAMPLES).fill(null) };
}
