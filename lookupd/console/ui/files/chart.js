// chart: charts over time, with axes and marks for events. All charts of a view share the chosen moment.
//
// The pointer chooses a moment, and so do the keys: arrows, Home and End, and Page Up and Page Down for the events.

import { redraw } from "./cluster.js";
import { h } from "./dom.js";
import { timeOfDay } from "./format.js";
import { chooseSpan, SAMPLES, SPANS } from "./history.js";
import { segments } from "./parts.js";

const HEIGHT = 100;
const LAST = SAMPLES - 1;
const NEAR = 2; // samples between the pointer and a mark that attracts it
const LISTED_MAX = 4; // events of one moment

let pointed = null; // { title, ms }: the chart, and the time of a sample
window.addEventListener("hashchange", () => {
    pointed = null;
}); // a chart that is removed gets no more events

// --- time

const left = (index) => ({ left: `${((index / LAST) * 100).toFixed(2)}%` });

// <history> is from historyOf(), and <events> are { at, text, isBad }. Returns what the charts of a view have in
// common.
export function timeAxis({ span, end }, events) {
    const indexOf = (ms) => LAST - (end - ms) / span.stepMs;
    const ticks = [];
    for (let ms = end - (end % span.tickMs); indexOf(ms) >= 4; ms -= span.tickMs)
        if (indexOf(ms) <= LAST - 4) ticks.push({ ms, index: indexOf(ms), isMinor: (ms / span.tickMs) % 2 === 1 });
    const marks = Map.groupBy(
        events.filter(({ at }) => indexOf(Date.parse(at)) >= 0),
        ({ at }) => Math.min(LAST, Math.round(indexOf(Date.parse(at)))),
    );
    const chosen = () => pointed && Math.max(0, Math.min(LAST, Math.round(indexOf(pointed.ms))));
    return { span, ticks, marks, chosen, msOf: (index) => end - (LAST - index) * span.stepMs };
}

export const spanButtons = ({ span }) =>
    segments({
        label: "Time in the charts",
        value: span,
        options: SPANS.map((one) => [one, one.name]),
        onchange: chooseSpan,
    });

// --- values

// The top of the axis: it and its half are round numbers.
function roundUp(value) {
    const unit = 1000 ** Math.floor(Math.log10(Math.max(1, value)) / 3);
    return (
        unit *
        [2, 4, 6, 8, 10, 20, 30, 40, 60, 80, 100, 200, 300, 400, 600, 800, 1000].find((top) => top * unit >= value)
    );
}

// One path for each stretch without gaps.
function lineOf(values, top, isArea) {
    const y = (value) => (HEIGHT - (value / top) * HEIGHT).toFixed(1);
    let path = "";
    let first = null;
    values.forEach((value, x) => {
        if (value === null) return;
        const isStart = x === 0 || values[x - 1] === null;
        if (isStart) first = x;
        path += isStart && isArea ? `M${x} ${HEIGHT}L${x} ${y(value)}` : `${isStart ? "M" : "L"}${x} ${y(value)}`;
        if (x === LAST || values[x + 1] === null) {
            if (first === x && !isArea) path += `L${x - 0.5} ${y(value)}`;
            if (isArea) path += `L${x} ${HEIGHT}Z`;
        }
    });
    return path;
}

// --- the chosen moment

function eventsAt({ marks }, index) {
    const texts = (marks.get(index) ?? []).map(({ at, text }) => `${timeOfDay(at)} ${text}`);
    return texts.length > LISTED_MAX
        ? [...texts.slice(0, LISTED_MAX - 1), `and ${texts.length - LISTED_MAX + 1} more`]
        : texts;
}

function controls(title, { marks, chosen, msOf }) {
    const point = (index) => {
        pointed = index === null ? null : { title, ms: msOf(index) };
        redraw();
    };
    const onpointermove = (event) => {
        const box = event.currentTarget.getBoundingClientRect();
        const at = ((event.clientX - box.left) / box.width) * LAST;
        const [nearest] = [...marks.keys()].sort((a, b) => Math.abs(a - at) - Math.abs(b - at));
        point(Math.abs(nearest - at) < NEAR ? nearest : Math.round(at));
    };
    const onkeydown = (event) => {
        const index = chosen() ?? LAST;
        const next = {
            ArrowLeft: index - 1,
            ArrowDown: index - 1,
            ArrowRight: index + 1,
            ArrowUp: index + 1,
            Home: 0,
            End: LAST,
            Escape: null,
            PageDown: Math.max(0, ...[...marks.keys()].filter((mark) => mark < index)),
            PageUp: Math.min(LAST, ...[...marks.keys()].filter((mark) => mark > index)),
        }[event.key];
        if (next === undefined || event.altKey || event.ctrlKey || event.metaKey) return;
        event.preventDefault();
        point(next);
    };
    const unpoint = () => point(null);
    return {
        role: "slider",
        tabindex: "0",
        "aria-valuemin": 0,
        "aria-valuemax": LAST,
        "aria-valuenow": chosen() ?? LAST,
        onpointermove,
        onpointerdown: onpointermove,
        onkeydown,
        onblur: unpoint,
        onpointerleave: (event) => {
            if (event.pointerType !== "touch") unpoint();
        },
    };
}

// A card with a title, the present value and a chart. <series> is [{ name, values, now }], at most two. <time> is from
// timeAxis().
export function chartCard({ title, unit = "", series, format, note, time }) {
    const top = roundUp(Math.max(...series.flatMap(({ values }) => values), 0));
    const isEmpty = series.every(({ values }) => values.every((value) => value === null));
    const index = time.chosen();
    const moment = index === null ? null : timeOfDay(time.msOf(index));
    const valueOf = ({ values, now }) => format(index === null ? now : values[index]);
    const events = eventsAt(time, index);
    const spoken = [
        moment ?? "now",
        ...series.map((one) => `${valueOf(one)}${unit} ${one.name ?? ""}`.trim()),
        ...events,
    ].join(", ");
    return h(
        "section",
        { key: title, class: "card chart" },
        h("h2", {}, title, h("span", { class: index === null ? "note" : "moment" }, moment ?? note)),
        h(
            "div",
            { class: "figures" },
            series.map((one, i) =>
                h(
                    "div",
                    { class: `figure series-${i + 1}` },
                    h("span", { class: "value" }, valueOf(one)),
                    unit && h("span", { class: "unit" }, unit),
                    one.name && h("span", { class: "name" }, one.name),
                ),
            ),
        ),
        h(
            "div",
            { class: "y-axis", "aria-hidden": "true" },
            !isEmpty &&
                [top, top / 2, 0].map((value) =>
                    h("span", {}, value === 0 ? 0 : format(value).replace(/\.0+(?!\d)|(?<=\.\d)0/, "")),
                ),
        ),
        h(
            "div",
            {
                class: "plot",
                "aria-label": `${title} in the last ${time.span.name}`,
                "aria-valuetext": spoken,
                ...controls(title, time),
            },
            h(
                "svg",
                { viewBox: `0 0 ${LAST} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": "true" },
                h("path", {
                    class: "grid",
                    d: `M0 0H${LAST}M0 ${HEIGHT / 2}H${LAST}M0 ${HEIGHT}H${LAST}${time.ticks.map((tick) => `M${tick.index.toFixed(1)} ${HEIGHT}v6`).join("")}`,
                }),
                h("path", { class: "area", d: lineOf(series[0].values, top, true) }),
                series.map(({ values }, i) =>
                    h("path", { class: `line series-${i + 1}`, d: lineOf(values, top, false) }),
                ),
                index !== null && h("path", { class: "pointer", d: `M${index} 0V${HEIGHT}` }),
            ),
            [...time.marks].map(([at, marked]) =>
                h("span", { class: marked.some(({ isBad }) => isBad) ? "mark bad" : "mark", style: left(at) }),
            ),
        ),
        h(
            "div",
            { class: "x-axis", "aria-hidden": "true" },
            time.ticks.map((tick) =>
                h(
                    "span",
                    { class: tick.isMinor ? "minor" : null, style: left(tick.index) },
                    timeOfDay(tick.ms).slice(0, 5),
                ),
            ),
        ),
        pointed?.title === title &&
            events.length > 0 &&
            h(
                "ul",
                { class: "marked" },
                events.map((text) => h("li", {}, text)),
            ),
    );
}
