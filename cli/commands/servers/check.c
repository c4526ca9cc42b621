#include "cli/commands/servers/check.h"

#include "cli/base/report.h"

#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

static const char *current_name;

/* Ends the process: without a connection there is nothing else to check. */
static void end_as_critical(const char *text)
{
    printf("%s CRITICAL: %s\n", current_name, text);
    fflush(stdout);
    _exit(COMMAND_CHECK_CRITICAL);
}

void check_begin(struct check *check, const char *name)
{
    *check = (struct check){.status = COMMAND_CHECK_OK};
    buffer_init(&check->problems, SIZE_MAX);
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

void check_add(struct check *check, enum command_status status, const char *text)
{
    buffer_printf(status > COMMAND_CHECK_OK ? &check->problems : &check->text, ", %s", text);
    check->status = status > check->status ? status : check->status;
}

void check_value(struct check *check, const char *label, double value, const char *unit,
                 struct check_limits limits, const char *format, ...)
{
    bool has_fraction = value > (double)(int64_t)value;
    char text[256];
    va_list values;

    va_start(values, format);
    vsnprintf(text, sizeof text, format, values);
    va_end(values);
    check_add(check, compare(value, limits), text);
    /* Performance data must have no exponent. */
    buffer_printf(&check->performance, " %s=%.*f%s", label, has_fraction ? 6 : 0, value, unit);
    if (limits.warning > 0 || limits.critical > 0) {
        put_limit(&check->performance, limits.warning, limits.are_minimums);
        put_limit(&check->performance, limits.critical, limits.are_minimums);
    }
}

enum command_status check_end(struct check *check)
{
    static const char *const words[] = {"OK", "WARNING", "CRITICAL", "UNKNOWN"};
    struct bytes all;

    report_errors_to(NULL); /* a failure to print says nothing about the server */
    buffer_put(&check->problems, buffer_bytes(&check->text));
    all = buffer_bytes(&check->problems);
    bytes_skip(&all, ", ");
    printf("%s %s: %.*s |%.*s\n", current_name, words[check->status], BYTES_ARG(all),
           BYTES_ARG(buffer_bytes(&check->performance)));
    buffer_fini(&check->problems);
    buffer_fini(&check->text);
    buffer_fini(&check->performance);
    return check->status;
}
