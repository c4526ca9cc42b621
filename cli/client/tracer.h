/* tracer: sends a message with a trace, and collects the events of the servers that handle it.
 *
 * Each server publishes one event, a JSON object, to an inbox. It lists where the message went there. A copy for
 * another server has a "hop" such as "2.1", and the event of that server repeats it in the header Nats-Trace-Hop.
 * Everybody in the account can publish to the inbox, so events may contain anything.
 *
 * Ownership  Borrows the connection.
 * Threads    The main thread.
 * Limits     TRACER_BYTES_MAX of events for one message; further ones count as missing. */
#ifndef NATTER_CLI_CLIENT_TRACER_H
#define NATTER_CLI_CLIENT_TRACER_H

#include "cli/client/answers.h"
#include "cli/client/connection.h"
#include "cli/client/outgoing.h"

#include <jansson.h>

#define TRACER_BYTES_MAX (32 << 20)

struct tracer {
    struct connection *connection;
    const char *inbox_prefix; /* NULL: that of the connection */
    int64_t timeout_ms;       /* for all events of one message */
    bool is_checked;          /* the server traces, and this user may use inboxes */
};

struct trace {
    const char *subject;
    bool is_delivered;  /* false: the servers only report where the message would go */
    json_t *events;     /* an object: the event for each hop; "" is that of the first server */
    uint64_t waited_ns; /* for the event of the first server */
    uint64_t took_ns;   /* for all events */
};

/* Reports an invalid prefix, or a header that belongs to the tracer, and returns false. */
bool tracer_check_options(const char *inbox_prefix, const struct args_list *headers);

/* Sends the message, and waits until all events have arrived or the time is up. Sends nothing to a server that does not
 * trace.
 * COMMAND_DONE: *trace has at least the first event; call json_decref() on its <events>. Otherwise the error has been
 * reported. */
enum command_status tracer_send(struct tracer *t, const struct outgoing *out, bool is_delivered,
                                struct trace *trace);

/* Opens a new inbox, which the caller closes with answers_close(). */
void tracer_open_inbox(const struct tracer *t, struct answers *a);

/* The hop of the event that must follow this entry of an event. NULL if none follows. */
const char *tracer_next_hop(const json_t *entry);

#endif
