/* log_line: builds one line of the log, as text or as a JSON object, and escapes the values in it.
 *
 * Only the constant text of a format is copied unchanged. Every text argument is escaped here, so
 * callers cannot forget it and peers cannot forge fields or lines:
 *
 *     log_line_add(&line, "user=\"%s\" ip=%s", "x\" ip=6.6.6.6", "10.0.0.1");
 *     user="x\" ip=6.6.6.6" ip=10.0.0.1
 *
 * Quotes and backslashes get a backslash. Bytes that are not printable (utf8.h) become \xNN; so
 * do blanks in a value that has no quotes around it in the format.
 *
 * In JSON the same call adds two members. A value that is only %d, %u, %llu or %zu becomes a number;
 * everything else is a string. Bytes that are not valid UTF-8 become U+FFFD.
 *
 *     "user":"x\" ip=6.6.6.6","ip":"10.0.0.1"
 *
 * Formats      name=value name="value with blanks". Names are unique within a line.
 * Conversions  %s %.*s %.100s %d %u %llu %zu, no others; tests/tools/tidy checks it.
 * Limits       Text beyond LOG_LINE_MAX bytes is dropped. A JSON line stays valid; it then ends with
 *              "truncated":true.
 * Threads      Any, each with its own line. Allocates nothing. */
#ifndef NATTER_LIB_BASE_LOG_LINE_H
#define NATTER_LIB_BASE_LOG_LINE_H

#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>

#define LOG_LINE_MAX 2048 /* including the newline */

struct log_line {
    char text[LOG_LINE_MAX];
    size_t len;
    bool is_full;
    bool is_json;
};

void log_line_begin(struct log_line *line, bool is_json);

__attribute__((format(printf, 2, 3))) void log_line_add(struct log_line *line, const char *format,
                                                        ...);
__attribute__((format(printf, 2, 0))) void log_line_add_list(struct log_line *line,
                                                             const char *format, va_list values);

/* Completes the line, with its newline. There is always room for that. */
void log_line_end(struct log_line *line);

#endif
