#include "cli/print/table.h"

#include "cli/base/escape.h"
#include "cli/base/quantity.h"
#include "cli/base/report.h"
#include "cli/print/output.h"
#include "cli/print/rows.h"
#include "lib/base/clock.h"
#include "lib/base/conf.h"
#include "lib/base/minmax.h"
#include "lib/json/read.h"

#include <libsmartcols.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define NOTHING "-"
#define COLUMN_GAP "  "
#define CUT "..."
#define NUMBER_MAX 9e18 /* fits in an integer */

/* Widths of shortened values to try, until the table fits the terminal. */
static const size_t widths[] = {32, 24, 16, 12};

/* Rather than make values shorter than this, hide spare columns. */
#define WIDTH_MIN_BESIDE_SPARE 16

static void put_text(struct buffer *cell, const json_t *value)
{
    if (json_is_string(value))
        escape_put(cell, bytes_of(json_string_value(value), json_string_length(value)));
}

/* The number of bytes of the first <count> characters of <text>. */
static size_t bytes_of_characters(struct bytes text, size_t count)
{
    size_t at = 0;

    for (; at < text.len && count > 0; count--) {
        at++;
        while (at < text.len && ((unsigned char)text.data[at] & 0xc0) == 0x80)
            at++;
    }
    return at;
}

void table_shorten(struct buffer *cell, size_t width)
{
    struct bytes text = buffer_bytes(cell);
    size_t count = 0;
    size_t end_count = (width - strlen(CUT)) / 2;
    struct buffer shown;

    for (size_t i = 0; i < text.len; i++)
        count += ((unsigned char)text.data[i] & 0xc0) != 0x80;
    if (count <= width)
        return;
    buffer_init(&shown, SIZE_MAX);
    buffer_put(&shown,
               bytes_of(text.data, bytes_of_characters(text, width - strlen(CUT) - end_count)));
    buffer_put_str(&shown, CUT);
    buffer_put(&shown, bytes_after(text, bytes_of_characters(text, count - end_count)));
    buffer_fini(cell);
    *cell = shown;
}

/* "123456", "12.4M" */
static void put_count(struct buffer *cell, json_int_t number)
{
    const char *unit = "MGTPE";
    double count = (double)number / 1e6;

    for (; count >= 999.5; unit++)
        count /= 1000;
    if (output_is_wide() || number < 1000000)
        buffer_printf(cell, "%" JSON_INTEGER_FORMAT, number);
    else
        buffer_printf(cell, count < 99.95 ? "%.1f%c" : "%.0f%c", count, *unit);
}

static void put_number(struct buffer *cell, enum table_kind kind, const json_t *value)
{
    double number = json_number_value(value);
    bool is_amount = number >= 0 && number <= NUMBER_MAX;

    if ((kind == TABLE_NUMBER || kind == TABLE_ALARM) && json_is_integer(value))
        buffer_printf(cell, "%" JSON_INTEGER_FORMAT, json_integer_value(value));
    else if (kind == TABLE_COUNT && json_is_integer(value))
        put_count(cell, json_integer_value(value));
    else if (kind == TABLE_RATE && is_amount && number < 9.95)
        buffer_printf(cell, number < 0.995 ? "%.2f" : "%.1f", number);
    else if (kind == TABLE_RATE && is_amount)
        put_count(cell, (json_int_t)(number + 0.5));
    else if (kind == TABLE_BYTES && is_amount)
        buffer_put_str(cell, quantity_bytes((uint64_t)(number + 0.5)).text);
    else if (kind == TABLE_MS && number >= 999.5)
        buffer_printf(cell, "%.1f s", number / 1000);
    else if (kind == TABLE_MS)
        buffer_printf(cell, "%.3g ms", number);
    else if (kind == TABLE_PERCENT)
        buffer_printf(cell, "%.1f%%", number);
}

static void put_string(struct buffer *cell, enum table_kind kind, const json_t *value)
{
    const char *text = json_string_value(value);
    int64_t ns;

    if (kind == TABLE_AGE || kind == TABLE_LEFT) {
        int64_t then_ms = (int64_t)(json_parse_time_ns(text) / CLOCK_NS_PER_MS);
        int64_t age_ms = (int64_t)(clock_wall_ns() / CLOCK_NS_PER_MS) - then_ms;

        if (then_ms > 0)
            buffer_put_str(cell, quantity_duration(kind == TABLE_AGE ? age_ms : -age_ms).text);
    } else if (kind == TABLE_RTT && conf_parse_duration(bytes_of_str(text), &ns)) {
        if (ns > 0) /* 0: not measured yet */
            buffer_printf(cell, "%.2f ms", (double)ns / (double)CLOCK_NS_PER_MS);
    } else if (kind == TABLE_ID && rows_is_id(text)) {
        buffer_put(cell, bytes_of(text, TABLE_ID_SHOWN));
    } else if (kind <= TABLE_ID || kind == TABLE_RTT) {
        put_text(cell, value);
    }
}

static void put_value(struct buffer *cell, enum table_kind kind, const json_t *value)
{
    if (kind == TABLE_FLAG) {
        buffer_put_str(cell, json_is_true(value) ? "yes" : "no");
    } else if (json_is_number(value)) {
        put_number(cell, kind, value);
    } else if (json_is_string(value)) {
        put_string(cell, kind, value);
    } else if (kind == TABLE_LIST) {
        for (size_t i = 0; i < json_array_size(value); i++) {
            buffer_put_str(cell, i > 0 ? ", " : "");
            put_text(cell, json_array_get(value, i));
        }
    } else if (kind == TABLE_FIRST) {
        put_text(cell, json_array_get(value, 0));
        if (json_array_size(value) > 1)
            buffer_printf(cell, " (+%zu)", json_array_size(value) - 1);
    }
}

static bool is_right_aligned(enum table_kind kind)
{
    return kind >= TABLE_NUMBER && kind <= TABLE_LEFT && kind != TABLE_FLAG;
}

/* The colour of a value that needs attention. NULL: none. */
static const char *choose_colour(enum table_kind kind, const json_t *value)
{
    const char *text = json_string_value(value);

    if (kind == TABLE_ALARM && json_integer_value(value) != 0)
        return RED;
    if (kind == TABLE_STATE && text != NULL && strcmp(text, "up") != 0 && strcmp(text, "ok") != 0)
        return YELLOW;
    return kind == TABLE_MARK ? GREEN : NULL;
}

/* <width>: the longest text; 0: any. False if memory runs out. */
static bool fill_cell(struct libscols_line *line, size_t n, const struct table_column *column,
                      const json_t *object, size_t width)
{
    const json_t *value = rows_find(object, column->path);
    const char *colour = choose_colour(column->kind, value);
    struct buffer cell;
    bool is_filled;

    buffer_init(&cell, SIZE_MAX);
    put_value(&cell, column->kind, value);
    if (width > 0)
        table_shorten(&cell, width);
    if (cell.len == 0 && column->kind != TABLE_MARK)
        buffer_put_str(&cell, NOTHING);
    buffer_put(&cell, bytes_of("", 1));
    is_filled = !cell.has_failed && scols_line_set_data(line, n, buffer_bytes(&cell).data) == 0;
    if (is_filled && colour != NULL)
        scols_cell_set_color(scols_line_get_cell(line, n), colour);
    buffer_fini(&cell);
    return is_filled;
}

/* Whether the table is not wider than the terminal. */
static bool fits(struct libscols_table *table)
{
    char *text = NULL;
    size_t width = 0;

    if (scols_print_table_to_string(table, &text) != 0) /* this computes the widths */
        return true;
    free(text);
    for (size_t i = 0; i < scols_table_get_ncols(table); i++) {
        const struct libscols_column *column = scols_table_get_column(table, i);

        if (!scols_column_is_hidden(column))
            width += scols_column_get_width(column) + (width > 0 ? strlen(COLUMN_GAP) : 0);
    }
    return width <= scols_table_get_termwidth(table);
}

/* Names are shortened only if nothing else helps, because users copy them into other commands. */
static bool may_shorten(enum table_kind kind, bool with_names)
{
    return kind == TABLE_LONG ||
           (with_names && (kind == TABLE_TEXT || kind == TABLE_ID || kind == TABLE_LIST));
}

/* Shortens values until the table fits. */
static bool shorten_values(struct libscols_table *table, const struct table_column *columns,
                           size_t column_count, const json_t *rows, bool with_names)
{
    for (size_t w = 0; w < sizeof widths / sizeof widths[0]; w++) {
        if (!with_names && widths[w] < WIDTH_MIN_BESIDE_SPARE)
            break;
        for (size_t i = 0; i < column_count; i++) {
            if (!may_shorten(columns[i].kind, with_names))
                continue;
            for (size_t row = 0; row < json_array_size(rows); row++)
                fill_cell(scols_table_get_line(table, row), i, &columns[i],
                          json_array_get(rows, row), widths[w]);
        }
        if (fits(table))
            return true;
    }
    return false;
}

/* Hides spare columns until the table fits, or no spare column is left. */
static bool hide_columns(struct libscols_table *table, const struct table_column *columns,
                         size_t column_count)
{
    int spare = 0;

    for (size_t i = 0; i < column_count; i++)
        spare = columns[i].spare > spare ? columns[i].spare : spare;
    for (; spare > 0; spare--) {
        for (size_t i = 0; i < column_count; i++) {
            struct libscols_column *column = scols_table_get_column(table, i);

            if (columns[i].spare == spare)
                scols_column_set_flags(column, scols_column_get_flags(column) | SCOLS_FL_HIDDEN);
        }
        if (fits(table))
            return true;
    }
    return false;
}

static bool is_shown(const struct table_column *column, const json_t *rows)
{
    bool has_value = (column->spare & TABLE_IF_ANY) == 0;

    for (size_t row = 0; !has_value && row < json_array_size(rows); row++)
        has_value = rows_find(json_array_get(rows, row), column->path) != NULL;
    return column->title != NULL && has_value;
}

/* <widths_so_far>: those of the earlier parts, which it updates. False if memory runs out. */
static bool print_columns(struct libscols_table *table, const struct table_column *columns,
                          size_t count, const json_t *rows, size_t *widths_so_far)
{
    scols_table_enable_noencoding(table, 1); /* put_text() has already escaped the text */
    scols_table_enable_colors(table, output_is_coloured());
    scols_table_enable_noheadings(table, widths_so_far[0] > 0);
    scols_table_set_termforce(table, SCOLS_TERMFORCE_NEVER);
    for (size_t i = 0; i < count; i++) {
        if (scols_table_new_column(table, columns[i].title, (double)widths_so_far[i],
                                   is_right_aligned(columns[i].kind) ? SCOLS_FL_RIGHT : 0) == NULL)
            return false;
    }
    for (size_t row = 0; row < json_array_size(rows); row++) {
        struct libscols_line *line = scols_table_new_line(table, NULL);

        for (size_t i = 0; i < count; i++) {
            if (line == NULL || !fill_cell(line, i, &columns[i], json_array_get(rows, row), 0))
                return false;
        }
    }
    if (!output_is_wide() && !fits(table) && !shorten_values(table, columns, count, rows, false) &&
        !hide_columns(table, columns, count))
        shorten_values(table, columns, count, rows, true);
    if (scols_print_table(table) != 0)
        return false;
    for (size_t i = 0; i < count && output_is_wide(); i++)
        widths_so_far[i] = scols_column_get_width(scols_table_get_column(table, i));
    return true;
}

void table_print_part(const struct table *layout, const json_t *rows, struct table_parts *parts)
{
    struct libscols_table *table;
    struct table_column shown[TABLE_COLUMNS_MAX];
    bool is_first = parts->shown == 0;
    size_t count = 0;

    output_use_utf8();
    table = scols_new_table();
    for (size_t i = 0; i < TABLE_COLUMNS_MAX; i++) {
        if (is_first && is_shown(&layout->columns[i], rows))
            parts->shown |= UINT32_C(1) << i;
        if ((parts->shown >> i & 1) == 0)
            continue;
        shown[count] = layout->columns[i];
        shown[count++].spare &= ~TABLE_IF_ANY;
    }
    if (table == NULL || scols_table_set_column_separator(table, COLUMN_GAP) != 0 ||
        !print_columns(table, shown, count, rows, parts->widths))
        output_fail();
    scols_unref_table(table);
    output_flush();
}

void table_print(const struct table *layout, const json_t *rows)
{
    if (!output_if_json(rows))
        table_print_part(layout, rows, &(struct table_parts){0});
}

static void print_detail(const struct table_column *column, const json_t *value, size_t indent)
{
    const char *colour = output_is_coloured() ? choose_colour(column->kind, value) : NULL;
    struct buffer line;

    buffer_init(&line, SIZE_MAX);
    buffer_printf(&line, "%-*s%s", (int)indent, column->title, colour != NULL ? colour : "");
    put_value(&line, column->kind, value);
    buffer_put_str(&line, colour != NULL ? PLAIN : line.len == indent ? NOTHING : "");
    if (line.has_failed)
        output_fail();
    output_wrapped(buffer_bytes(&line), indent);
    buffer_fini(&line);
}

void table_print_one(const struct table *layout, const json_t *object)
{
    json_auto_t *rows = json_pack("[O]", object);
    const struct table_column *end = layout->columns + TABLE_COLUMNS_MAX;
    size_t indent = 0;

    if (output_if_json(object))
        return;
    for (const struct table_column *column = layout->columns; column < end; column++) {
        if (is_shown(column, rows))
            indent = max_of(indent, strlen(column->title) + strlen(COLUMN_GAP));
    }
    for (const struct table_column *column = layout->columns; column < end; column++) {
        if (is_shown(column, rows))
            print_detail(column, rows_find(object, column->path), indent);
    }
    output_flush();
}
