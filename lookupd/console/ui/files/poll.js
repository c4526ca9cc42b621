// poll: reads something from the lookup daemon periodically while a view shows it. Hidden tabs do not poll.
//
//     const polling = poll((round) => get('clients'), (answer, problem, round) => { ...; return 3000; });
//     polling.start();       // reads now, or after some milliseconds; then again 3 s after each answer
//     polling.stop();
//     polling.warning()      // after a failed read: a line that says how old the last answer is. Views keep their rows
//
// <round> counts from 0 after each start(). <problem> is a text that explains why there is no answer, or null. Answers
// that arrive after stop() or another start() are dropped. A read that sends several requests gets isWanted() as second
// argument, to end early.

import { explain, get } from "./api.js";
import { cluster, redraw } from "./cluster.js";
import { h } from "./dom.js";
import { duration } from "./format.js";
import { icon } from "./parts.js";

const KEPT_MS = 30_000; // an answer, while no view shows it

const scopeOf = (key) => key?.replace(/(?<=^|[?&])(search|sort|offset)=[^&]*/g, "");

const becomesVisible = () =>
    new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }));

export function poll(read, show) {
    let timer = null;
    let latest = null; // identifies the last start()
    let failure = null;
    let answeredAt = null;

    async function run(mine, round) {
        const isWanted = () => mine === latest;
        let answer = null;
        let problem = null;
        if (document.hidden) await becomesVisible();
        if (!isWanted()) return;
        try {
            answer = await read(round, isWanted);
        } catch (error) {
            problem = explain(error);
        }
        if (!isWanted()) return;
        failure = problem;
        if (problem === null) answeredAt = Date.now();
        const pauseMs = show(answer, problem, round);
        redraw();
        timer = setTimeout(run, pauseMs, mine, round + 1);
    }

    function stop() {
        clearTimeout(timer);
        latest = null;
    }

    function start(delayMs = 0) {
        stop();
        latest = {};
        timer = setTimeout(run, delayMs, latest, 0);
    }

    // Without any connection, the banner of the page says it.
    const warning = () =>
        failure !== null &&
        answeredAt !== null &&
        cluster.connection === "live" &&
        h(
            "p",
            { key: "old", class: "error caution old" },
            icon("warning"),
            `These figures are ${duration((Date.now() - answeredAt) / 1000)} old. ${failure}`,
        );

    return { start, stop, warning };
}

// A poll that runs while a view draws it, and needs no start() and stop():
//
//     const watch = watched((path, round, last) => get(path), { pauseMs: () => 3000 });
//     const { answer, problem, warning } = watch('clients?node=a');        // in view()
//
// <answer> is the last one for this key, or null. With <isSmooth>, an answer stays until the next one arrives if only
// the search, the order or the page changes. Reading then begins a moment later, because somebody may be typing.
export function watched(read, { pauseMs, isSmooth = false }) {
    let state = { key: null, answer: null, problem: null };
    let isDrawn = false; // since the last answer
    let drawnAt = 0;
    let wake = null;

    const polling = poll(
        async (round) => {
            const { key, answer } = state;
            if (!isDrawn)
                await new Promise((resolve) => {
                    wake = resolve;
                });
            return read(key, round, answer);
        },
        (answer, problem, round) => {
            state = { key: state.key, answer: answer ?? state.answer, problem };
            isDrawn = false;
            return pauseMs(round);
        },
    );

    return (key) => {
        const wasAway = wake !== null;
        if (key !== state.key || (wasAway && Date.now() - drawnAt > KEPT_MS)) {
            state = {
                key,
                answer: isSmooth && !wasAway && scopeOf(key) === scopeOf(state.key) ? state.answer : null,
                problem: null,
            };
            polling.start(state.answer === null ? 0 : 150);
        } else {
            wake?.();
        }
        wake = null;
        isDrawn = true;
        drawnAt = Date.now();
        return { ...state, warning: state.answer !== null && state.problem !== null && polling.warning() };
    };
}

// The usual case: the key is a path of the API, which is read every <ms>.
export const watchedEvery = (ms, options) => watched((path) => get(path), { pauseMs: () => ms, ...options });
