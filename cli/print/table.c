#include "cli/print/table.h"

#include "cli/base/escape.h"
#include "cli/base/quantity.h"
#include "cli/base/report.h"
#include "cli/base/wrap.h"
#include "cli/print/output.h"
#include "cli/print/rows.h"
#include "lib/base/clock.h"
#include "lib/base/conf.h"
#include "lib/json/read.h"
#include "lib/nats/nkey.h"

#include <assert.h>
#include <inttypes.h>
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

/* Whether <text> is a server's ID: 56 letters of base32 (nkey.h). */
static bool is_id(struct bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (strchr("ABCDEFGHIJKLMNOPQRSTUVWXYZ234567", text.data[i]) == NULL)
            return false;
    }
    return text.len == NKEY_TEXT_LEN;
}

static void put_id(struct buffer *cell, const json_t *value)
{
    struct bytes text = bytes_of(json_string_value(value), json_string_length(value));

    if (json_is_string(value))
        escape_put(cell, is_id(text) ? bytes_of(text.data, TABLE_ID_SHOWN) : text);
}

static void put_number(struct buffer *cell, const json_t *value)
{
    if (json_is_integer(value))
        buffer_printf(cell, "%" JSON_INTEGER_FORMAT, json_integer_value(value));
}

/* "123456", "12.4M" */
static void put_count(struct buffer *cell, const json_t *value)
{
    static const char units[] = "MGTPE";
    double count = (double)json_integer_value(value) / 1e6;
    size_t unit = 0;

    if (output_is_wide() || json_integer_value(value) < 1000000) {
        put_number(cell, value);
        return;
    }
    for (; count >= 999.5; unit++)
        count /= 1000;
    buffer_printf(cell, count < 99.95 ? "%.1f%c" : "%.0f%c", count, units[unit]);
}

static void put_rate(struct buffer *cell, const json_t *value)
{
    double rate = json_number_value(value);
    json_t *count;

    if (!json_is_number(value) || rate < 0 || rate > NUMBER_MAX)
        return;
    if (rate < 9.95) {
        buffer_printf(cell, rate < 0.995 ? "%.2f" : "%.1f", rate);
        return;
    }
    count = json_integer((json_int_t)(rate + 0.5));
    put_count(cell, count);
    json_decref(count);
}

static void put_bytes(struct buffer *cell, const json_t *value)
{
    double bytes = json_number_value(value);
    char text[QUANTITY_SIZE];

    if (!json_is_number(value) || bytes < 0 || bytes > NUMBER_MAX)
        return;
    quantity_write_bytes(text, (uint64_t)(bytes + 0.5));
    buffer_put_str(cell, text);
}

static void put_ms(struct buffer *cell, const json_t *value)
{
    if (json_number_value(value) >= 999.5)
        buffer_printf(cell, "%.1f s", json_number_value(value) / 1000);
    else if (json_is_number(value))
        buffer_printf(cell, "%.3g ms", json_number_value(value));
}

/* Converts a duration of a server, such as "49.413µs" or "1.2ms". */
static void put_rtt(struct buffer *cell, const json_t *value)
{
    int64_t ns;

    if (!json_is_string(value) || !conf_parse_duration(bytes_of_str(json_string_value(value)), &ns))
        put_text(cell, value);
    else if (ns > 0) /* 0: not measured yet */
        buffer_printf(cell, "%.2f ms", (double)ns / (double)CLOCK_NS_A_MS);
}

static void put_flag(struct buffer *cell, const json_t *value)
{
    buffer_put_str(cell, json_is_true(value) ? "yes" : "no");
}

static void put_percent(struct buffer *cell, const json_t *value)
{
    if (json_is_number(value))
        buffer_printf(cell, "%.1f%%", json_number_value(value));
}

/* Appends the time between now and <value>: since then if <sign> is 1, until then if it is -1. */
static void put_time_difference(struct buffer *cell, const json_t *value, int sign)
{
    int64_t now_ms = (int64_t)(clock_wall_ns() / CLOCK_NS_A_MS);
    char text[QUANTITY_SIZE];
    int64_t ms = json_is_string(value)
                     ? (int64_t)(json_parse_time_ns(json_string_value(value)) / CLOCK_NS_A_MS)
                     : 0;

    if (ms == 0)
        return;
    quantity_write_duration(text, sign * (now_ms - ms));
    buffer_put_str(cell, text);
}

static void put_age(struct buffer *cell, const json_t *value)
{
    put_time_difference(cell, value, 1);
}

static void put_left(struct buffer *cell, const json_t *value)
{
    put_time_difference(cell, value, -1);
}

static void put_list(struct buffer *cell, const json_t *value)
{
    for (size_t i = 0; i < json_array_size(value); i++) {
        if (i > 0)
            buffer_put_str(cell, ", ");
        put_text(cell, json_array_get(value, i));
    }
}

static void put_first(struct buffer *cell, const json_t *value)
{
    put_text(cell, json_array_get(value, 0));
    if (json_array_size(value) > 1)
        buffer_printf(cell, " (+%zu)", json_array_size(value) - 1);
}

static const struct kind {
    void (*put)(struct buffer *cell, const json_t *value);
    int flags;
} kinds[] = {
    [TABLE_TEXT] = {put_text, 0},
    [TABLE_LONG] = {put_text, 0},
    [TABLE_STATE] = {put_text, 0},
    [TABLE_MARK] = {put_text, 0},
    [TABLE_COUNT] = {put_count, SCOLS_FL_RIGHT},
    [TABLE_RATE] = {put_rate, SCOLS_FL_RIGHT},
    [TABLE_ALARM] = {put_number, SCOLS_FL_RIGHT},
    [TABLE_ID] = {put_id, 0},
    [TABLE_NUMBER] = {put_number, SCOLS_FL_RIGHT},
    [TABLE_BYTES] = {put_bytes, SCOLS_FL_RIGHT},
    [TABLE_RTT] = {put_rtt, SCOLS_FL_RIGHT},
    [TABLE_FLAG] = {put_flag, 0},
    [TABLE_PERCENT] = {put_percent, SCOLS_FL_RIGHT},
    [TABLE_MS] = {put_ms, SCOLS_FL_RIGHT},
    [TABLE_AGE] = {put_age, SCOLS_FL_RIGHT},
    [TABLE_LEFT] = {put_left, SCOLS_FL_RIGHT},
    [TABLE_LIST] = {put_list, 0},
    [TABLE_FIRST] = {put_first, 0},
};

/* The colour of a value that needs attention. NULL: none. */
static const char *choose_colour(enum table_kind kind, const json_t *value)
{
    const char *text = json_string_value(value);

    if (kind == TABLE_ALARM && json_integer_value(value) != 0)
        return "red";
    if (kind == TABLE_STATE && text != NULL && strcmp(text, "up") != 0 && strcmp(text, "ok") != 0)
        return "yellow";
    return kind == TABLE_MARK ? "green" : NULL;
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
    kinds[column->kind].put(&cell, value);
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

static struct libscols_table *new_table(void)
{
    struct libscols_table *table = scols_new_table();

    if (table == NULL)
        return NULL;
    scols_table_enable_noencoding(table, 1); /* put_text() has already escaped the text */
    scols_table_enable_colors(table, output_is_coloured());
    if (scols_table_set_column_separator(table, COLUMN_GAP) == 0)
        return table;
    scols_unref_table(table);
    return NULL;
}

/* The total width of the visible columns, known after the table has been printed. */
static size_t measure_width(struct libscols_table *table)
{
    struct libscols_iter *iter = scols_new_iter(SCOLS_ITER_FORWARD);
    struct libscols_column *column;
    size_t width = 0;

    while (iter != NULL && scols_table_next_column(table, iter, &column) == 0) {
        if (!scols_column_is_hidden(column))
            width += scols_column_get_width(column) + (width > 0 ? strlen(COLUMN_GAP) : 0);
    }
    scols_free_iter(iter);
    return width;
}

/* Whether the table is not wider than the terminal. */
static bool fits(struct libscols_table *table)
{
    char *text = NULL;

    if (scols_print_table_to_string(table, &text) != 0)
        return true; /* out of memory: give up */
    free(text);
    return measure_width(table) <= scols_table_get_termwidth(table);
}

/* Names are shortened only if nothing else helps, because people copy them into other commands. */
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

/* Makes the table fit the terminal, if possible. */
static void fit_terminal(struct libscols_table *table, const struct table_column *columns,
                         size_t column_count, const json_t *rows)
{
    scols_table_set_termforce(table, SCOLS_TERMFORCE_NEVER);
    if (output_is_wide() || fits(table) ||
        shorten_values(table, columns, column_count, rows, false) ||
        hide_columns(table, columns, column_count))
        return;
    shorten_values(table, columns, column_count, rows, true);
}

/* Lets <table> look like the rest of the earlier parts. */
static void continue_parts(struct libscols_table *table, const struct table_parts *parts)
{
    scols_table_enable_noheadings(table, parts->widths[0] > 0);
    for (size_t i = 0; i < scols_table_get_ncols(table); i++)
        scols_column_set_whint(scols_table_get_column(table, i), (double)parts->widths[i]);
}

/* Prints <table> if <is_filled> is set, and frees it. <parts> may be NULL. */
static bool print_and_free(struct libscols_table *table, bool is_filled, struct table_parts *parts)
{
    bool is_printed = is_filled && scols_print_table(table) == 0;

    for (size_t i = 0; is_printed && parts != NULL && i < scols_table_get_ncols(table); i++)
        parts->widths[i] = scols_column_get_width(scols_table_get_column(table, i));
    scols_unref_table(table);
    if (!is_filled) {
        report_error("out of memory");
        return false;
    }
    return output_flush() && is_printed;
}

static bool add_columns(struct libscols_table *table, const struct table_column *columns,
                        size_t column_count)
{
    for (size_t i = 0; i < column_count; i++) {
        if (scols_table_new_column(table, columns[i].title, 0, kinds[columns[i].kind].flags) ==
            NULL)
            return false;
    }
    return true;
}

static bool is_shown(const struct table_column *column, const json_t *rows)
{
    bool has_value = (column->spare & TABLE_IF_ANY) == 0;

    for (size_t row = 0; !has_value && row < json_array_size(rows); row++)
        has_value = rows_find(json_array_get(rows, row), column->path) != NULL;
    return has_value;
}

static bool print_columns(const struct table_column *columns, size_t column_count,
                          const json_t *rows, struct table_parts *parts)
{
    struct libscols_table *table = new_table();
    bool is_filled = table != NULL && add_columns(table, columns, column_count);

    for (size_t row = 0; is_filled && row < json_array_size(rows); row++) {
        struct libscols_line *line = scols_table_new_line(table, NULL);

        is_filled = line != NULL;
        for (size_t i = 0; is_filled && i < column_count; i++)
            is_filled = fill_cell(line, i, &columns[i], json_array_get(rows, row), 0);
    }
    if (is_filled && output_is_wide())
        continue_parts(table, parts);
    if (is_filled)
        fit_terminal(table, columns, column_count, rows);
    return print_and_free(table, is_filled, parts);
}

bool table_print_part(const struct table_column *columns, size_t column_count, const json_t *rows,
                      struct table_parts *parts)
{
    struct table_column shown[TABLE_COLUMNS_MAX];
    bool is_first = parts->shown == 0;
    size_t count = 0;

    assert(column_count <= TABLE_COLUMNS_MAX);
    for (size_t i = 0; i < column_count; i++) {
        if (is_first && is_shown(&columns[i], rows))
            parts->shown |= UINT32_C(1) << i;
        if ((parts->shown >> i & 1) == 0)
            continue;
        shown[count] = columns[i];
        shown[count++].spare &= ~TABLE_IF_ANY;
    }
    return print_columns(shown, count, rows, parts);
}

bool table_print(const struct table_column *columns, size_t column_count, const json_t *rows)
{
    return table_print_part(columns, column_count, rows, &(struct table_parts){0});
}

/* Wraps long values in the second column of a terminal. */
static bool wrap_values(struct libscols_table *table, const struct table_column *columns,
                        size_t column_count)
{
    size_t width = scols_table_get_termwidth(table);
    size_t used = 0;
    bool is_complete = true;

    for (size_t i = 0; i < column_count; i++)
        used = strlen(columns[i].title) > used ? strlen(columns[i].title) : used;
    used += strlen(COLUMN_GAP);
    for (size_t i = 0; i < column_count && width > used && is_complete; i++) {
        struct libscols_cell *cell = scols_line_get_cell(scols_table_get_line(table, i), 1);
        struct buffer text;

        buffer_init(&text, SIZE_MAX);
        wrap_put(&text, bytes_of_str(scols_cell_get_data(cell)), width - used, 0);
        buffer_put(&text, bytes_of("", 1));
        is_complete = !text.has_failed && scols_cell_set_data(cell, buffer_bytes(&text).data) == 0;
        buffer_fini(&text);
    }
    return is_complete;
}

bool table_print_one(const struct table_column *columns, size_t column_count, const json_t *object)
{
    struct libscols_table *table = new_table();
    bool is_filled =
        table != NULL && scols_table_enable_noheadings(table, 1) == 0 &&
        scols_table_new_column(table, "", 0, 0) != NULL &&
        scols_table_new_column(table, "", 0, SCOLS_FL_WRAP) != NULL &&
        scols_column_set_wrapfunc(scols_table_get_column(table, 1), scols_wrapnl_chunksize,
                                  scols_wrapnl_nextchunk, NULL) == 0;

    for (size_t i = 0; is_filled && i < column_count; i++) {
        struct libscols_line *line = scols_table_new_line(table, NULL);

        is_filled = line != NULL && scols_line_set_data(line, 0, columns[i].title) == 0 &&
                    fill_cell(line, 1, &columns[i], object, 0);
    }
    if (is_filled && !output_is_wide())
        is_filled = wrap_values(table, columns, column_count);
    return print_and_free(table, is_filled, NULL);
}
