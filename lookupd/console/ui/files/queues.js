// queues: the work queues, with charts of their sum. The daemon asks the nodes.
//
// The address narrows them down: #/queues?account=SHOP, or #/queues/jobs.%3E?account=SHOP&group=workers

import { accountFilter, addressOfView, filteredAccount, GLOBAL_ACCOUNT } from "./accounts.js";
import { addressOf } from "./address.js";
import { get } from "./api.js";
import { cluster, isLimited, needsCluster } from "./cluster.js";
import { h } from "./dom.js";
import { lossText, milliseconds, plural, whole } from "./format.js";
import { SAMPLES } from "./history.js";
import { accountText } from "./names.js";
import { allProblems, isOfQueues } from "./overview.js";
import { backLink, caution, clusterLine, note, state } from "./parts.js";
import { watched } from "./poll.js";
import { problemList } from "./problems.js";
import { chartsOf, SPAN } from "./service_charts.js";
import { sortBy, sorted, table } from "./table.js";

export const title = "Queues";

const MS_A_NODE = 100; // large clusters are asked less often
const LIMIT = 1000;

const keyOf = (q) => `${q.cluster} ${q.account} ${q.subject} ${q.group}`;

// --- samples

// The figures of a queue at the time <ms> of the daemon, as one part for each node.
const partsAt = (queue, ms) =>
    (queue.history ?? []).flatMap((samples) => {
        const i = samples.findLastIndex(([at]) => at <= ms);
        if (i < 0) return [];
        const [at, depth, inFlight, workers, received, finished] = samples[i];
        const [atBefore, , , , receivedBefore, finishedBefore] = samples[i - 1] ?? [];
        const rate = (growth) => (Math.max(0, growth) / (at - atBefore)) * 1000;
        return {
            ...queue,
            depth,
            in_flight: inFlight,
            workers,
            receivedRate: rate(received - receivedBefore),
            finishedRate: rate(finished - finishedBefore),
        };
    });

// The samples from before the view was opened. The daemon's clock may differ, so its latest sample counts as <now>.
function earlierSamples(queues, now) {
    const end = Math.max(...queues.flatMap((q) => q.history ?? []).map((samples) => samples.at(-1)?.[0] ?? 0));
    return Array.from({ length: SAMPLES }, (_, i) => (SAMPLES - 1 - i) * SPAN.stepMs).map((ago) => ({
        at: now - ago - SPAN.stepMs,
        queues: queues.flatMap((q) => partsAt(q, end - ago)),
    }));
}

// Without an <account>, it reads all. Each sample has all queues, so the charts of one queue need no new ones.
async function read(account, round, last) {
    const answer = await get(
        `queues?${new URLSearchParams({ ...(account ? { account } : { all: 1 }), limit: LIMIT, history: last ? 0 : 1 })}`,
    );
    const at = Date.now();
    const before = new Map(last?.queues.map((q) => [keyOf(q), q]));
    // The counters are sums over the nodes, so they jump when a node comes or goes.
    const isSteady = answer.missing_nodes.length === 0 && last?.missing_nodes.length === 0;
    const queues = answer.queues
        .map((q) => ({ account, ...q }))
        .map((q) => {
            const old = before.get(keyOf(q)) ?? q;
            const rate = (name) =>
                isSteady && q[name] >= old[name]
                    ? ((q[name] - old[name]) / (at - last.at)) * 1000
                    : (sumsOf(partsAt(q, Infinity))[`${name}Rate`] ?? NaN);
            return { ...q, receivedRate: rate("received"), finishedRate: rate("finished") };
        });
    return {
        ...answer,
        at,
        queues,
        samples: [...(last?.samples ?? earlierSamples(queues, at)), { at, queues }].slice(-SAMPLES),
    };
}

const watch = watched(read, { pauseMs: () => Math.max(SPAN.stepMs, cluster.nodes.length * MS_A_NODE) });

const CHARTS = [
    { title: "Jobs", names: { depth: "waiting", in_flight: "in flight" } },
    { title: "Throughput", unit: "/s", names: { receivedRate: "received", finishedRate: "finished" } },
    { title: "Workers", names: { workers: "connected" } },
].map((chart) => ({ ...chart, note: `last ${SPAN.name}` }));

const sumsOf = (queues) =>
    Object.fromEntries(
        CHARTS.flatMap(({ names }) => Object.keys(names))
            .map((key) => [key, queues.reduce((sum, q) => sum + q[key], 0)])
            .filter(([, sum]) => queues.length > 0 && !Number.isNaN(sum)),
    );

// --- the table

const STATES = ["unserved", "losing", "problem", "behind", "unknown", "ok"]; // the worst first

const sorting = sortBy("state");

const number = (key, title, { isBad = () => false, ...more } = {}) => ({
    key,
    title,
    isNumber: true,
    value: (q) => q[key],
    show: (q) => h("span", { class: isBad(q) ? "has-errors" : "" }, whole(q[key])),
    ...more,
});

const reasons = (queue) =>
    Object.entries(queue.lost_by_reason).map(([reason, count]) =>
        h(
            "span",
            { class: "sub" },
            reason === "node_lost" ? `about ${whole(count)} with a lost node` : `${whole(count)} ${lossText(reason)}`,
        ),
    );

const nameOf = ({ subject, group, account, trouble, cluster: name }) => [
    h(
        "span",
        { class: "main" },
        h(
            "a",
            {
                href: addressOf("queues", subject, {
                    account,
                    group,
                    cluster: needsCluster({ cluster: name }) && name,
                }),
            },
            h("bdi", {}, subject),
        ),
    ),
    h(
        "span",
        { class: "sub" },
        h("bdi", {}, group),
        account !== GLOBAL_ACCOUNT && [" · ", h("bdi", {}, accountText(account))],
    ),
    clusterLine({ cluster: name }),
    trouble && h("span", { class: "sub" }, `It ${trouble}`),
];

const columns = [
    { key: "name", title: "Queue", value: (q) => q.subject, show: nameOf },
    { key: "state", title: "State", value: (q) => STATES.indexOf(q.state), show: (q) => state(q.state) },
    { key: "owner", title: "Owner", isLess: true, value: (q) => q.owner, show: (q) => h("bdi", {}, q.owner ?? "–") },
    number("depth", "Waiting"),
    {
        key: "oldest",
        title: "Oldest job",
        isNumber: true,
        value: (q) => q.oldest_ms,
        show: (q) => milliseconds(q.depth > 0 ? q.oldest_ms : null),
    },
    number("in_flight", "In flight"),
    number("workers", "Workers", { isBad: (q) => q.state === "unserved" }),
    number("finished", "Finished", { isLess: true }),
    number("timed_out", "Timed out", { isLess: true, isOnPhone: true, isBad: (q) => q.timed_out > 0 }),
    number("lost", "Lost", {
        show: (q) => [
            h("span", { class: q.lost > 0 ? "has-errors" : "" }, whole(q.lost)),
            reasons(q),
            q.perhaps_lost > 0 && h("span", { class: "sub" }, `perhaps ${whole(q.perhaps_lost)} more`),
        ],
    }),
];

// --- the view

export function view({ name, query }) {
    const account = filteredAccount();
    const isShown = (q) =>
        Object.entries({ account, subject: name, group: query.get("group"), cluster: query.get("cluster") }).every(
            ([key, wanted]) => !wanted || q[key] === wanted,
        );
    const { answer, problem, warning } = watch(isLimited() ? account : "");
    const rows = answer?.queues.filter(isShown) ?? [];
    return [
        name !== "" && backLink(addressOfView("queues"), "All queues"),
        h(
            "div",
            { key: "heading", class: "heading" },
            h("h1", {}, h("bdi", {}, name || title)),
            name === ""
                ? [
                      h("p", {}, answer !== null && plural(rows.length, "work queue")),
                      accountFilter("queues", answer?.queues ?? []),
                  ]
                : h("p", {}, h("a", { href: addressOf("subjects", name, { account }) }, "Show its workers")),
        ),
        name === "" &&
            account === "" &&
            problemList(
                "Problems",
                allProblems()
                    .filter(isOfQueues)
                    .map((one) => ({ ...one, more: [] })),
            ),
        warning,
        answer?.missing_nodes.length > 0 &&
            caution(`This excludes ${plural(answer.missing_nodes.length, "node")} that did not respond.`),
        answer?.total > LIMIT &&
            caution(`Showing only the first ${whole(LIMIT)} queues. "natter queues" lists all queues of an account.`),
        answer === null
            ? note(problem ?? "Querying the nodes…")
            : rows.length === 0
              ? note(
                    "There is no work queue here. The option ",
                    h("code", {}, "work_queues"),
                    " lets jobs wait for a free worker.",
                )
              : [
                    chartsOf(
                        answer.samples.map(({ at, queues }) => ({ at, ...sumsOf(queues.filter(isShown)) })),
                        CHARTS,
                    ),
                    table({ label: "Work queues", columns, rows: sorted(rows, columns, sorting), sorting, keyOf }),
                ],
    ];
}
