/* log: one line for each event, human-readable and easy to search.
 *
 *     [1234] 2026/11/20 23:52:26.123456 [INF] client.closed cid=12 reason="Slow Consumer"
 *
 * In JSON:
 *
 *     {"time":"2026-11-20T23:52:26.123456+01:00","pid":1234,"level":"info","event":"client.closed",
 *      "cid":12,"reason":"Slow Consumer"}
 *
 * A line has the name of an event, which occurs only once in the code, and its fields. Never log
 * secrets. Use log_ratelimited() for events that a peer can cause as often as it likes.
 *
 * Blocking   After log_start_writer() callers never wait for the disk or the reader of the log:
 *            they put lines into a buffer, and a thread writes them. Lines that do not fit or
 *            cannot be written are lost; "log.lost lines=N" then says how many. Before
 *            log_start_writer() callers write their lines themselves.
 * Exit       exit() and crashes wait up to LOG_EXIT_WAIT_MS until the buffer is written. SIGKILL
 *            loses its content.
 * Fork       A child process must call exec() before it logs: it has no writer thread.
 * Threads    Any. The level may change while other threads log.
 * Memory     Allocates nothing. A line longer than LOG_LINE_MAX bytes is cut. */
#ifndef NATTER_LIB_BASE_LOG_H
#define NATTER_LIB_BASE_LOG_H

#include "lib/base/log_line.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum log_level { LOG_ERROR, LOG_WARN, LOG_INFO, LOG_DEBUG, LOG_TRACE };

#define LOG_EXIT_WAIT_MS 1000

struct log_options {
    enum log_level level;
    bool with_time;   /* start lines with the date and time */
    bool in_utc;      /* use UTC instead of local time */
    bool in_json;     /* write each line as a JSON object */
    const char *path; /* append to this file; NULL or empty: write to standard error */
};

/* Applies <options>. Call it again on reload and to reopen a rotated file. If the file cannot be
 * opened, returns false with errno set and changes nothing. Only one thread may call it at a time. */
bool log_open(const struct log_options *options);

/* If the log is a file, also writes errors to standard error from now on, or no longer. While a program starts, the
 * operator who started it looks there. */
void log_show_errors(bool is_on);

/* Starts the thread that writes the log. Call it once, after the first log_open(). If the thread
 * cannot be started, callers keep writing their lines themselves. */
void log_start_writer(void);

/* Number of lines lost since the process started. */
uint64_t log_lost_lines(void);

/* True if lines of this level are written. Cheap enough to call for each message. */
bool log_is_on(enum log_level level);

/* Writes one line. <event> is a constant such as "client.closed"; <fields> is a format for
 * log_line_add(), which escapes every text argument. Put quotes around a value that may contain blanks.
 * No field may be called time, pid, level, event or suppressed: these are in the line already. */
__attribute__((format(printf, 3, 4))) void log_event(enum log_level level, const char *event,
                                                     const char *fields, ...);

/* Writes a line that is not an event, as nats-server does: tools that start a server wait for some of its lines.
 * Arguments are escaped as in log_event(). Does nothing if the log is JSON, which has only events. */
__attribute__((format(printf, 1, 2))) void log_nats_line(const char *format, ...);

/* --- rate-limited events ----------------------------------------------------------------------- */

#define LOG_WINDOW_SECONDS 10

/* Counts one event and limits it to one line for each window. Must be zeroed and static: it stays
 * in a list after its first use. */
struct log_window {
    const char *event;
    struct log_window *next;
    _Atomic uint64_t count;     /* since the process started */
    _Atomic uint64_t left_out;  /* events not logged since the last line */
    _Atomic uint64_t closes_ns; /* end of the window; 0: none yet */
};

/* Like log_event(), but each place in the code writes at most one line in LOG_WINDOW_SECONDS. The next
 * line ends with "suppressed=N", the number of events in between. At debug level every event is logged. */
#define log_ratelimited(level, event, ...)                                                         \
    do {                                                                                           \
        static struct log_window window_;                                                          \
        log_window_event(&window_, level, event, __VA_ARGS__);                                     \
    } while (0)

__attribute__((format(printf, 4, 5))) void log_window_event(struct log_window *window,
                                                            enum log_level level, const char *event,
                                                            const char *fields, ...);

/* Lists the events that have happened: pass NULL for the first one, then the previous result.
 * Returns NULL after the last one. */
const struct log_window *log_window_next(const struct log_window *window);

#endif
