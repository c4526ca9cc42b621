/* event_stream: reads the events of a lookup daemon, and reconnects when the connection breaks.
 *
 * Only the first connection must succeed at once. Later, a connection that ends or stays silent
 * for too long is replaced without limit, first with the same daemon, then with the others in
 * turn. The new request contains the ID of the last event. A daemon that still knows this ID
 * continues after it; any other sends `reset`.
 *
 * Ctrl-C and SIGTERM end the stream after all received events have been handled. A second signal
 * ends the program at once.
 *
 * Threads   The main thread, which also calls the handler. One stream in a process, because of
 *           signals.
 * Limits    Those of sse.h. */
#ifndef NATTER_CLI_QUERY_EVENT_STREAM_H
#define NATTER_CLI_QUERY_EVENT_STREAM_H

#include "cli/query/daemon.h"
#include "cli/query/sse.h"

#define EVENT_STREAM_SILENCE_MS 45000 /* three times the longest silence of a daemon */
#define EVENT_STREAM_RETRY_MS 500     /* between two connections */

struct event_stream_options {
    const char *path;  /* such as "/events?cluster=shop" */
    const char *since; /* the ID of the last event seen; NULL: only new events */
    uint32_t count;    /* events after which to stop; 0: no limit */
};

/* Returns false to stop after an error, which the handler has reported. */
typedef bool event_stream_fn(const struct sse_event *event, void *arg);

/* Calls <handle> for each event. Reports "watching URL" when the daemon has accepted the
 * request. Returns the exit status: COMMAND_DONE after <count> events or, if there is no limit,
 * after a signal. */
enum command_status event_stream_run(struct daemon *d, const struct event_stream_options *options,
                                     event_stream_fn *handle, void *arg);

#endif
