// tenants: the usage of each tenant of an account. The daemon asks the nodes, and sorts the rows.
//
// The address holds the view: #/tenants?account=SHOP&sort=stored_bytes&search=acme

import { accountField, accountOf } from "./accounts.js";
import { pageOffset, parameter, searchText, setParameters } from "./address.js";
import { h } from "./dom.js";
import { plural, size, whole } from "./format.js";
import { caution, clusterLine, note, pager, searchField, selectField } from "./parts.js";
import { watchedEvery } from "./poll.js";
import { table } from "./table.js";

export const title = "Tenants";

const LIMIT = 50;
const POLL_MS = 5000; // each node reads all its tenants

/** @typedef {{tenant: string, cluster: string} & Record<string, any>} Row */

const NO_ANSWER = { answer: null, problem: null, warning: null };

/** @type {(path: string) => {answer: Record<string, any> | null, problem: string | null, warning: unknown}} */
const watch = watchedEvery(POLL_MS, { isSmooth: true });

/** @param {string} sort */
const sortRows = (sort) => setParameters({ sort, offset: "" });

/**
 * @param {string} key
 * @param {string} name
 * @param {{format?: (value: number) => string, isBad?: boolean, isLess?: boolean}} [options]
 */
const figure = (key, name, { format = whole, isBad = false, isLess = false } = {}) => ({
    key,
    title: name,
    isNumber: true,
    isLess,
    onchoose: () => sortRows(key),
    show: (/** @type {Row} */ row) => h("span", { class: isBad && row[key] > 0 ? "has-errors" : "" }, format(row[key])),
});

const columns = [
    {
        key: "tenant",
        title: "Tenant",
        onchoose: () => sortRows("tenant"),
        show: (/** @type {Row} */ row) => [
            row.tenant === ""
                ? h("span", { class: "muted" }, "other subjects")
                : h("span", { class: "main" }, h("bdi", {}, row.tenant)),
            clusterLine(row),
        ],
    },
    figure("msgs", "Messages"),
    figure("bytes", "Published", { format: size }),
    figure("deliveries", "Deliveries", { isLess: true }),
    figure("stored_msgs", "Stored messages", { isLess: true }),
    figure("stored_bytes", "Stored", { format: size }),
    figure("evictions", "Evictions"),
    figure("waiting_jobs", "Waiting jobs"),
    figure("refused_jobs", "Refused jobs", { isBad: true }),
];

/** Returns the notices about what the answer leaves out. */
const omissions = (/** @type {Record<string, any>} */ answer) => [
    answer.missing_nodes.length > 0 &&
        caution(`This excludes ${plural(answer.missing_nodes.length, "node")} that did not respond.`),
    answer.truncated &&
        caution("There are too many tenants to sort exactly. Search for a tenant to see all its usage."),
    answer.unlisted.msgs > 0 &&
        caution(`${plural(answer.unlisted.msgs, "message")} belonged to tenants for which a node had no memory.`),
];

/** @param {{view: string, name: string, query: URLSearchParams}} route */
export function view(route) {
    const account = accountOf(route);
    const sort = columns.find(({ key }) => key === parameter("sort"))?.key ?? "msgs";
    const query = { account, sort, tenant: searchText(), limit: `${LIMIT}`, offset: `${pageOffset()}` };
    const { answer, problem, warning } = account === null ? NO_ANSWER : watch(`tenants?${new URLSearchParams(query)}`);
    const rows = answer?.tenants ?? [];
    return [
        h(
            "div",
            { key: "heading", class: "heading" },
            h("h1", {}, title),
            h("p", {}, answer?.enabled && `${plural(answer.total, "tenant")}, since the nodes started`),
            accountField(route, account),
            searchField({ label: "Find a tenant", placeholder: "Exact name of a tenant", onenter: undefined }),
            selectField({
                label: "Sort by",
                class: "select only-narrow",
                value: sort,
                options: columns.map((column) => [column.key, column.title]),
                onchange: sortRows,
            }),
        ),
        warning,
        answer !== null && omissions(answer),
        answer === null
            ? note(problem ?? "Querying the nodes…")
            : !answer.enabled
              ? note(
                    "This account has no tenants. The option ",
                    h("code", {}, "tenants"),
                    " shares the store and work queues fairly, and counts the usage of each.",
                )
              : answer.total === 0
                ? note(query.tenant === "" ? "No tenant has had a message yet." : "No tenant has this name.")
                : [
                      table({
                          label: "Tenants",
                          columns,
                          rows,
                          sorting: { key: sort, isDown: sort !== "tenant" },
                          keyOf: (/** @type {Row} */ row) => `${row.cluster} ${row.tenant}`,
                      }),
                      pager({
                          label: "Tenants",
                          offset: answer.offset,
                          count: rows.length,
                          limit: LIMIT,
                          total: answer.total,
                      }),
                  ],
    ];
}
