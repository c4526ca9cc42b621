#include "cli/base/report.h"

#include "lib/base/utf8.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void (*error_fn)(const char *text); /* NULL: print errors */
static bool notices_are_off;
static bool is_coloured;
static bool skips_repeats;
static char last_error[REPORT_LINE_MAX]; /* while <skips_repeats> */

bool report_colour_suits(int fd)
{
    const char *no_colour = getenv("NO_COLOR");
    const char *term = getenv("TERM");

    if (no_colour != NULL && *no_colour != '\0')
        return false;
    return isatty(fd) && term != NULL && strcmp(term, "dumb") != 0;
}

void report_errors_to(void (*fn)(const char *text))
{
    error_fn = fn;
}

void report_skip_repeats(bool is_on)
{
    skips_repeats = is_on;
    if (!is_on)
        *last_error = '\0';
}

void report_open(bool is_quiet)
{
    notices_are_off = is_quiet;
    is_coloured = report_colour_suits(STDERR_FILENO);
}

/* The text may contain input from a server, so replace control bytes. */
static void write_text(char text[REPORT_LINE_MAX], const char *format, va_list values)
{
    vsnprintf(text, REPORT_LINE_MAX, format, values);
    for (struct bytes rest = bytes_of_str(text); rest.len > 0;) {
        size_t len = utf8_printable_len(rest);

        if (len == 0)
            text[strlen(text) - rest.len] = '?';
        rest = bytes_after(rest, len == 0 ? 1 : len);
    }
}

static void print_line(const char *colour, const char *text)
{
    if (is_coloured)
        fprintf(stderr, "%snatter: %s" PLAIN "\n", colour, text);
    else
        fprintf(stderr, "natter: %s\n", text);
}

static void print_error(const char *format, va_list values)
{
    char text[REPORT_LINE_MAX];

    write_text(text, format, values);
    if (skips_repeats) {
        if (strcmp(text, last_error) == 0)
            return;
        memcpy(last_error, text, strlen(text) + 1);
    }
    if (error_fn != NULL)
        error_fn(text);
    else
        print_line(RED, text);
}

bool report_error(const char *format, ...)
{
    va_list values;

    va_start(values, format);
    print_error(format, values);
    va_end(values);
    return false;
}

enum command_status report_failure(enum command_status status, const char *format, ...)
{
    va_list values;

    va_start(values, format);
    print_error(format, values);
    va_end(values);
    return status;
}

void report_notice(const char *format, ...)
{
    char text[REPORT_LINE_MAX];
    va_list values;

    if (notices_are_off)
        return;
    va_start(values, format);
    write_text(text, format, values);
    va_end(values);
    print_line(DIM, text);
}
