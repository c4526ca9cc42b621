"use client";
// natter-client/react: a provider that owns the client, and hooks that subscribe with it.

import { createContext, createElement, use, useEffect, useInsertionEffect, useMemo, useRef, useState } from "react";
import { connect, watchAnswer } from "./natter.js";
import { checkOptions } from "./src/options.js";

/** @import { Client, Message, Refusal } from "./natter.js" */
/** @import * as Api from "./react.js" */

const MESSAGES_LIMIT = 1000;

const ClientContext = createContext(/** @type {Client | undefined} */ (undefined));
const StateContext = createContext(/** @type {ReturnType<typeof Api.useConnectionState>} */ ({ state: "connecting" }));

/** @template T @param {T} value */
function useLatest(value) {
    const ref = useRef(value);
    useInsertionEffect(() => void (ref.current = value));
    return ref;
}

/** @type {typeof Api.NatterProvider} */
export function NatterProvider({ children, ...options }) {
    const latest = useLatest(options);
    const [state, setState] = useState(
        /** @type {ReturnType<typeof Api.useConnectionState>} */ ({ state: "connecting" }),
    );
    // A client does nothing before its first subscription, so the server and StrictMode may create one and discard it.
    const [natter] = useState(() =>
        connect({
            ...options,
            token:
                typeof options.token === "function"
                    ? (request) => {
                          const { token } = latest.current;
                          return typeof token === "function" ? token(request) : token;
                      }
                    : options.token,
            onstate(state, error) {
                setState({ state, error });
                latest.current.onstate?.(state, error);
            },
        }),
    );
    // StrictMode and <Activity> clean up other effects and run them again, which would then find a closed client.
    // An insertion effect ends only with its component, but must not cause an update itself.
    useInsertionEffect(() => () => queueMicrotask(() => natter.close()), [natter]);
    return createElement(ClientContext, { value: natter }, createElement(StateContext, { value: state }, children));
}

export function useNatter() {
    const natter = use(ClientContext);
    if (!natter) throw new Error("the hooks of natter-client/react need a <NatterProvider> above their component");
    return natter;
}

export function useConnectionState() {
    useNatter();
    return use(StateContext);
}

/**
 * Runs watch() as an effect, and returns <initial> with the changes that it has reported. Another pattern or other
 * <inputs> start from <initial> in the same render, so a component never shows the data of its previous pattern.
 *
 * @template {object} T
 * @param {Api.Pattern} pattern
 * @param {unknown[]} inputs
 * @param {T} initial
 * @param {(natter: Client, pattern: string, report: (change: Partial<T>) => void) => () => void} watch
 * @returns {T}
 */
function useWatch(pattern, inputs, initial, watch) {
    const natter = useNatter();
    const start = useMemo(() => initial, [natter, pattern, ...inputs]);
    const [state, setState] = useState({ start, value: start });
    useEffect(() => {
        if (!pattern || natter.state === "closed") return;
        let value = start;
        return watch(natter, pattern, (change) => setState({ start, value: (value = { ...value, ...change }) }));
    }, [start]);
    return state.start === start ? state.value : start;
}

/** @returns {Api.Progress} */
const notLoaded = () => ({ isLoaded: false });

/** @param {(change: { error: Refusal }) => void} report */
const reportingRefusal = (report) => ({ onrefused: (/** @type {Refusal} */ error) => report({ error }) });

// Returns the options of a subscription whose stored messages cause one render, and changed(), which reports read().
/** @template T @param {(change: (T & Api.Progress) | { error: Refusal }) => void} report @param {() => T} read */
function reportingOnceLoaded(report, read) {
    let [isLoaded, isDue] = [false, false];
    function changed() {
        if (!isLoaded || isDue) return;
        isDue = true;
        queueMicrotask(() => {
            isDue = false; // the messages of a frame share one copy
            report({ ...read(), isLoaded });
        });
    }
    function onlive() {
        isLoaded = true;
        changed();
    }
    return { changed, options: { onlive, ...reportingRefusal(report) } };
}

/** @type {typeof Api.useMessages} */
export function useMessages(pattern, options = {}) {
    checkOptions("useMessages", options, ["limit", "last"]);
    const { limit = MESSAGES_LIMIT, last = limit } = options;
    const initial = { ...notLoaded(), messages: /** @type {Message[]} */ ([]), hasGap: false };
    return useWatch(pattern, [limit, last], initial, (natter, pattern, report) => {
        /** @type {Message[]} */
        const messages = [];
        const { changed, options } = reportingOnceLoaded(report, () => ({ messages: [...messages] }));
        const ongap = () => report({ hasGap: true });
        return natter.subscribe(pattern, { ...options, last, ongap, onincomplete: ongap }, (message) => {
            if (messages.push(message) > limit) messages.shift();
            changed();
        }).close;
    });
}

/** @type {typeof Api.useValues} */
export function useValues(pattern) {
    return useWatch(pattern, [], { ...notLoaded(), values: new Map() }, (natter, pattern, report) => {
        const values = new Map();
        const { changed, options } = reportingOnceLoaded(report, () => ({ values: new Map(values) }));
        const ondeleted = (/** @type {{ subject: string }} */ { subject }) => values.delete(subject) && changed();
        return natter.subscribe(pattern, { ...options, ondeleted }, ({ subject, data, reply }) => {
            if (!reply) values.set(subject, data);
            changed();
        }).close;
    });
}

// A new value is published in place, because subscribing again would take the member offline for a moment.
/** @param {Api.Pattern} pattern @param {{ as?: string, value?: string }} options */
function useHeldValue(pattern, { as, value }) {
    const natter = useNatter();
    const held = useRef({ pattern, as, value });
    useEffect(() => {
        const before = held.current;
        held.current = { pattern, as, value };
        if (!pattern || !as || pattern !== before.pattern || as !== before.as || value === before.value) return;
        natter.publish(as, value || "online").catch(console.error);
    }, [natter, pattern, as, value]);
}

/** @type {typeof Api.usePresence} */
export function usePresence(pattern, options = {}) {
    checkOptions("usePresence", options, ["as", "value"]);
    const presence = useWatch(
        pattern,
        [options.as],
        { ...notLoaded(), members: new Map() },
        (natter, pattern, report) => {
            const onmembers = (/** @type {Map<string, string>} */ members) => report({ members, isLoaded: true });
            return natter.presence(pattern, { ...options, ...reportingRefusal(report) }, onmembers).close;
        },
    );
    useHeldValue(pattern, options);
    return presence;
}

/** @type {typeof Api.useCount} */
export function useCount(pattern, options = {}) {
    checkOptions("useCount", options, ["as", "value"]);
    const counted = useWatch(pattern, [options.as], { ...notLoaded(), count: 0 }, (natter, pattern, report) => {
        const oncount = (/** @type {number} */ count) => report({ count, isLoaded: true });
        return natter.count(pattern, { ...options, ...reportingRefusal(report) }, oncount).close;
    });
    useHeldValue(pattern, options);
    return counted;
}

/** @type {typeof Api.useAnswer<unknown>} */
export function useAnswer(subject) {
    /** @type {ReturnType<typeof Api.useAnswer<unknown>>} */
    const initial = { text: "", state: "waiting", parts: [] };
    return useWatch(subject, [], initial, (natter, subject, report) =>
        watchAnswer(natter, subject, (text, state, details) => report({ text, state, ...details })),
    );
}

/** @type {typeof Api.useSubscription} */
export function useSubscription(pattern, options, onmessage) {
    checkOptions("useSubscription", options, ["load"]);
    const latest = useLatest({ ...options, onmessage });
    return useWatch(pattern, [!options.load], notLoaded(), (natter, pattern, report) => {
        /** @type {typeof options.load} */
        const load = options.load && ((request) => latest.current.load?.(request));
        const onlive = () => report({ isLoaded: true });
        const subscribing = { load, onlive, ...reportingRefusal(report) };
        return natter.subscribe(pattern, subscribing, (message) => latest.current.onmessage(message)).close;
    });
}
