#include "lib/base/metrics.h"

#include "lib/base/log.h"
#include "lib/base/utf8.h"

#include <string.h>

void metrics_put_head(struct buffer *out, const char *name, const char *type, const char *help)
{
    buffer_printf(out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
}

void metrics_put_label(struct buffer *out, const char *lead, const char *text)
{
    buffer_put_str(out, lead);
    buffer_put_str(out, "\"");
    for (struct bytes rest = bytes_of_str(text); rest.len > 0;) {
        uint32_t point;
        size_t len = utf8_read(rest, &point);

        if (len == 0) {                          /* Prometheus rejects scrapes with invalid UTF-8 */
            buffer_put_str(out, "\xef\xbf\xbd"); /* U+FFFD */
            len = 1;
        } else if (point == '\n') {
            buffer_put_str(out, "\\n");
        } else {
            if (point == '"' || point == '\\')
                buffer_put_str(out, "\\");
            buffer_put(out, bytes_of(rest.data, len));
        }
        rest = bytes_after(rest, len);
    }
    buffer_put_str(out, "\"");
}

void metrics_put_single(struct buffer *out, const char *name, const char *type, const char *help,
                        uint64_t value)
{
    metrics_put_head(out, name, type, help);
    buffer_printf(out, "%s ", name);
    buffer_put_u64(out, value);
    buffer_put_str(out, "\n");
}

uint64_t metrics_read(const struct metric *metric, const void *from)
{
    uint64_t value;

    memcpy(&value, (const char *)from + metric->offset, sizeof value);
    return value;
}

void metrics_put_struct(struct buffer *out, const struct metric *metrics, size_t count,
                        const void *from)
{
    for (size_t i = 0; i < count; i++) {
        const struct metric *metric = &metrics[i];

        metrics_put_single(out, metric->name, metric->type, metric->help,
                           metrics_read(metric, from));
    }
}

/* Several places in the code may log the same event. They share one sample, written for the first of them. */
static uint64_t count_event(const struct log_window *first)
{
    uint64_t sum = 0;

    for (const struct log_window *at = first; at != NULL; at = log_window_next(at))
        sum += strcmp(at->event, first->event) == 0 ? atomic_load(&at->count) : 0;
    return sum;
}

static bool is_listed_before(const struct log_window *window)
{
    const struct log_window *at = log_window_next(NULL);

    while (at != window && strcmp(at->event, window->event) != 0)
        at = log_window_next(at);
    return at != window;
}

void metrics_put_log_events(struct buffer *out, const char *name)
{
    metrics_put_head(out, name, "counter",
                     "Rate-limited log events, including those that were not written.");
    for (const struct log_window *at = log_window_next(NULL); at != NULL;
         at = log_window_next(at)) {
        if (is_listed_before(at))
            continue;
        buffer_put_str(out, name);
        metrics_put_label(out, "{event=", at->event);
        buffer_put_str(out, "} ");
        buffer_put_u64(out, count_event(at));
        buffer_put_str(out, "\n");
    }
}

void metrics_put_lost_lines(struct buffer *out, const char *name)
{
    metrics_put_single(out, name, "counter",
                       "Log lines lost because the log was not read or could not be written.",
                       log_lost_lines());
}
