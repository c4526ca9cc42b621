// format: human-readable numbers, sizes and times, and the natural sort order of names.

const inGroups = new Intl.NumberFormat("en-US", { maximumFractionDigits: 0 });

// "n2" comes before "n10".
export const compareNames = new Intl.Collator("en", { numeric: true }).compare;

// Three digits.
const round = (value) => value.toFixed(value >= 99.95 ? 0 : value >= 9.995 ? 1 : 2);

function scaled(value, units) {
    let index = 0;
    while (Math.abs(value) >= 999.5 && index < units.length - 1) {
        value /= 1000;
        index++;
    }
    return [value, units[index]];
}

// 1234567 -> "1.23M"
export function short(value) {
    if (value === null || value === undefined) return "–";
    if (value > 0 && value < 0.1) return "0.1";
    const [number, unit] = scaled(value, ["", "k", "M", "G", "T"]);
    return (
        (unit !== "" ? round(number) : number >= 10 ? String(Math.round(number)) : String(Number(number.toFixed(1)))) +
        unit
    );
}

export function whole(value) {
    return value === null || value === undefined ? "–" : inGroups.format(value);
}

// 1234567 -> "1.2 MB", as quantity_bytes() of the CLI writes it.
export function size(value) {
    if (value === null || value === undefined) return "–";
    const [number, unit] = scaled(value, ["B", "kB", "MB", "GB", "TB"]);
    return `${number.toFixed(unit !== "B" && number < 99.95 ? 1 : 0)} ${unit}`;
}

export function percent(value) {
    return value === null || value === undefined
        ? "–"
        : `${value < 10 && value > 0 ? value.toFixed(1) : Math.round(value)}%`;
}

export function milliseconds(value) {
    if (value === null || value === undefined) return "–";
    return value >= 1000 ? `${round(value / 1000)} s` : `${round(value)} ms`;
}

// 3725 -> "1 h 2 min"
export function duration(seconds) {
    if (seconds === null || seconds === undefined || Number.isNaN(seconds)) return "–";
    const s = Math.max(0, Math.floor(seconds));
    if (s < 60) return `${s} s`;
    if (s < 3600) return `${Math.floor(s / 60)} min`;
    if (s < 86_400) return `${Math.floor(s / 3600)} h ${Math.floor((s % 3600) / 60)} min`;
    return `${Math.floor(s / 86_400)} d ${Math.floor((s % 86_400) / 3600)} h`;
}

export function ago(time) {
    const seconds = (Date.now() - Date.parse(time)) / 1000;
    return seconds < 5 ? "just now" : `${duration(seconds)} ago`;
}

// "2.11.0-natter.0.1.0" -> "0.1.0": the first part is the version of the protocol.
export const version = (text) => text.replace(/^.*-natter\./, "");

// Like <bdi>, for names inside a plain text: one that runs from right to left does not move its neighbours.
const LOSSES = {
    job_expired: "expired before a worker was free",
    work_queue_full: "did not fit into the full queue",
    requester_gone: "had no requester any more",
    worker_gone: "had a worker that disconnected",
    no_queue_member: "found no permitted worker",
    out_of_memory: "found no free memory",
    route_denied: "had no permission to pass to another node",
    shutdown: "could not leave a stopping node",
};

// The fate of a lost job, by the reason of the node: "The job ...".
export const lossText = (reason) => LOSSES[reason] ?? `got lost (${reason.replaceAll("_", " ")})`;

export const isolate = (text) =>
    /[\u0590-\u08ff\u200f\u202a-\u202e\u2066-\u2069\ufb1d-\ufefc\u{10800}-\u{10fff}\u{1e800}-\u{1efff}]/u.test(text)
        ? `\u2068${text}\u2069`
        : text;

// Cuts out the middle: "nats-production-12" -> "nats-p…ion-12"
export function shorten(text, length) {
    const end = Math.floor((length - 1) / 2);
    return text.length <= length ? text : `${text.slice(0, length - 1 - end)}…${text.slice(-end)}`;
}

export const plural = (count, one, many = `${one}s`) => `${whole(count)} ${count === 1 ? one : many}`;

// "22:05:09", in the time zone of the browser.
export const timeOfDay = (time) => new Date(time).toTimeString().slice(0, 8);
