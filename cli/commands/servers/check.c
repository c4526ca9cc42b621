#include "cli/commands/servers/check.h"

#include "cli/base/report.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static const char *current_name;

/* Ends the program: without a connection there is nothing else to check. */
static void end_as_critical(const char *text)
{
    printf("%s CRITICAL: %s\n", current_name, text);
    fflush(stdout);
    _exit(COMMAND_CHECK_CRITICAL);
}

void check_begin(struct check *check, const char *name)
{
    *check = (struct check){.name = name, .status = COMMAND_CHECK_OK};
    buffer_init(&check->text, SIZE_MAX);
    buffer_init(&check->performance, SIZE_MAX);
    current_name = name;
    report_open(true);
    report_errors_to(end_as_critical);
}

static bool is_beyond(double value, double limit, bool is_minimum)
{
    return limit > 0 && (is_minimum ? value < limit : value >= limit);
}

static enum command_status compare(double value, struct check_limits limits)
{
    if (is_beyond(value, limits.critical, limits.are_minimums))
        return COMMAND_CHECK_CRITICAL;
    return is_beyond(value, limits.warning, limits.are_minimums) ? COMMAND_CHECK_WARNING
                                                                 : COMMAND_CHECK_OK;
}

/* Appends ";0.5", or ";5:" for a minimum. */
static void put_limit(struct buffer *out, double limit, bool is_minimum)
{
    buffer_put_str(out, ";");
    if (limit > 0)
        buffer_printf(out, "%.10g%s", limit, is_minimum ? ":" : "");
}

/* Problems come first, because monitoring systems show the beginning of the line. */
static void add_text(struct check *check, enum command_status status, const char *text)
{
    struct buffer all;

    buffer_init(&all, SIZE_MAX);
    if (status > COMMAND_CHECK_OK)
        buffer_put_str(&all, text);
    else
        buffer_put(&all, buffer_bytes(&check->text));
    if (check->text.len > 0)
        buffer_put_str(&all, ", ");
    if (status > COMMAND_CHECK_OK)
        buffer_put(&all, buffer_bytes(&check->text));
    else
        buffer_put_str(&all, text);
    buffer_fini(&check->text);
    check->text = all;
    check->status = status > check->status ? status : check->status;
}

void check_value(struct check *check, const char *label, double value, const char *unit,
                 struct check_limits limits, const char *format, ...)
{
    char text[256];
    va_list values;

    va_start(values, format);
    vsnprintf(text, sizeof text, format, values);
    va_end(values);
    add_text(check, compare(value, limits), text);
    buffer_printf(&check->performance, " %s=%.10g%s", label,
                  (double)(int64_t)(value * 1e6 + 0.5) / 1e6, unit);
    if (limits.warning > 0 || limits.critical > 0) {
        put_limit(&check->performance, limits.warning, limits.are_minimums);
        put_limit(&check->performance, limits.critical, limits.are_minimums);
    }
}

void check_problem(struct check *check, enum command_status status, const char *text)
{
    add_text(check, status, text);
}

enum command_status check_end(struct check *check)
{
    static const char *const words[] = {"OK", "WARNING", "CRITICAL", "UNKNOWN"};
    bool is_printed = printf("%s %s: %.*s |%.*s\n", check->name, words[check->status],
                             BYTES_ARG(buffer_bytes(&check->text)),
                             BYTES_ARG(buffer_bytes(&check->performance))) > 0 &&
                      fflush(stdout) == 0;

    buffer_fini(&check->text);
    buffer_fini(&check->performance);
    return is_printed ? check->status : COMMAND_CHECK_UNKNOWN;
}
