// table: rows that can be sorted. On a phone each row becomes a small card.
//
//     const sorting = sortBy('cpu', true);
//     table({ label: 'Nodes', columns, rows, sorting, keyOf: (node) => node.id })
//
// A column is { key, title, show(row), value(row)?, isNumber?, isLess?, isOnPhone? }. Without value() it cannot be
// sorted. isLess columns disappear on narrow screens; on a phone, where rows are cards, isOnPhone brings them back. A
// column that the daemon sorts has onchoose() instead of value().

import { parameter, setParameters } from "./address.js";
import { h } from "./dom.js";
import { compareNames } from "./format.js";
import { selectField } from "./parts.js";

// The order in the parameter <name> of the address, such as sort=-cpu, or else the given one.
export const sortBy = (key, isDown = false, name = "sort") => ({
    name,
    get key() {
        return parameter(name).replace(/^-/, "") || key;
    },
    get isDown() {
        return parameter(name) === "" ? isDown : parameter(name).startsWith("-");
    },
});

export function sorted(rows, columns, { key, isDown }) {
    const value = columns.find((column) => column.key === key)?.value;
    if (value === undefined) return rows;
    const compare = (a, b) => {
        const [x, y] = [value(a), value(b)];
        if (x === y) return 0;
        if (x === null || x === undefined) return 1; // unknown values last
        if (y === null || y === undefined) return -1;
        const order = typeof x === "string" ? compareNames(x, y) : x - y;
        return isDown ? -order : order;
    };
    return [...rows].sort(compare);
}

export function table({ label, columns, rows, sorting, keyOf }) {
    const sort = (column, isDown) => setParameters({ [sorting.name]: `${isDown ? "-" : ""}${column.key}` });
    const sortable = columns.filter((column) => column.value !== undefined && sorting.name !== undefined);
    const heading = (column) => {
        const isSorted = sorting.key === column.key;
        const turn = column.onchoose ?? (() => sort(column, isSorted ? !sorting.isDown : column.isNumber === true));
        return h(
            "th",
            {
                key: column.key,
                role: "columnheader",
                scope: "col",
                class: classOf(column),
                "aria-sort": !isSorted ? null : sorting.isDown ? "descending" : "ascending",
            },
            !sortable.includes(column) && column.onchoose === undefined
                ? column.title
                : h(
                      "button",
                      { type: "button", onclick: turn },
                      column.title,
                      h("span", { class: "arrow", "aria-hidden": "true" }, !isSorted ? "" : sorting.isDown ? "↓" : "↑"),
                  ),
        );
    };
    return h(
        "div",
        { class: "table" },
        sortable.length > 0 &&
            selectField({
                label: "Sort by",
                class: "select only-narrow",
                value: sorting.key,
                options: sortable.map((column) => [column.key, column.title]),
                onchange: (key) => {
                    const column = sortable.find((one) => one.key === key);
                    sort(column, column.isNumber === true);
                },
            }),
        h(
            "table",
            { role: "table", "aria-label": label },
            h("thead", { role: "rowgroup" }, h("tr", { role: "row" }, columns.map(heading))),
            h(
                "tbody",
                { role: "rowgroup" },
                rows.map((row) =>
                    h(
                        "tr",
                        { key: keyOf(row), role: "row" },
                        columns.map((column) =>
                            h(
                                "td",
                                { key: column.key, role: "cell", class: classOf(column), "data-title": column.title },
                                column.show(row),
                            ),
                        ),
                    ),
                ),
            ),
        ),
    );
}

const classOf = (column) =>
    [`col-${column.key}`, column.isNumber && "number", column.isLess && "less", column.isOnPhone && "on-phone"]
        .filter(Boolean)
        .join(" ");
