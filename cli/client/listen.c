#include "cli/client/listen.h"

#include "cli/base/interrupt.h"
#include "cli/base/report.h"
#include "cli/print/output.h"
#include "lib/base/clock.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/* Why listening ends. After the last three, messages that the server had already sent are still
 * handled. */
enum listen_end { NOT_YET, ENOUGH, FAILED, DENIED, OUT_OF_TIME, INTERRUPTED };

struct listener {
    struct connection *connection;
    const struct listen_options *options;
    struct inbox inbox;
    uint64_t drain_ping;       /* its PONG follows the last message */
    uint64_t deadline_ns;      /* 0: none */
    uint64_t silent_ns;        /* when silence_ms is over; 0: never */
    enum listen_end drain_for; /* NOT_YET: not draining */
    uint64_t message_count;
    uint64_t byte_count;
};

/* Subscribes and waits for the server's confirmation. A server that rejects the subscription
 * sends its error before the PONG. */
static enum command_status subscribe_and_confirm(struct listener *l)
{
    const struct listen_options *o = l->options;
    /* If possible, let the server count, too. Otherwise we would take too many messages from a
     * queue group. */
    uint32_t count_max = o->subjects->count == 1 && o->accepts == NULL ? o->count : 0;
    int64_t limit_ms = o->timeout_ms;
    enum connection_result s = CONNECTION_OK;

    for (size_t i = 0; i < o->subjects->count; i++) {
        const struct nats_subscription wanted = {o->subjects->items[i], o->queue,
                                                 .count_max = count_max};

        if (inbox_subscribe(&l->inbox, l->connection, wanted) == 0)
            s = CONNECTION_NO_MEMORY;
    }
    if (limit_ms == 0 || limit_ms > CONNECTION_TIMEOUT_MS)
        limit_ms = CONNECTION_TIMEOUT_MS;
    if (s == CONNECTION_OK)
        s = connection_flush(l->connection, limit_ms);
    if (s != CONNECTION_OK)
        return connection_failed(l->connection, s, "subscribe");
    return connection_was_denied(l->connection) ? COMMAND_FAILED : COMMAND_DONE;
}

void listen_take_no_more(struct connection *c)
{
    for (uint64_t sid = 1; sid <= c->client.last_sid; sid++)
        nats_client_drain(&c->client, sid);
}

/* Unsubscribes. Without a connection, wait_for_messages() ends the listener once everything has been
 * handled. */
static void start_draining(struct listener *l, enum listen_end why)
{
    l->drain_for = why;
    l->deadline_ns = 0;
    listen_take_no_more(l->connection);
    if (connection_is_open(l->connection))
        l->drain_ping = nats_client_ping(&l->connection->client);
}

static bool is_late(const struct listener *l)
{
    return l->deadline_ns != 0 && clock_now_ns() >= l->deadline_ns;
}

/* The time <ms> from now; 0 if <ms> is 0. */
static uint64_t time_after(int64_t ms)
{
    return ms > 0 ? loop_after(ms) : 0;
}

/* Checks the time limits, signals and permissions. */
static void check_limits(struct listener *l)
{
    if (interrupt_received())
        start_draining(l, INTERRUPTED);
    else if (l->connection->has_denied_subscription && connection_was_denied(l->connection))
        start_draining(l, DENIED);
    else if (is_late(l) ||
             (l->silent_ns != 0 && l->inbox.count == 0 && clock_now_ns() >= l->silent_ns))
        start_draining(l, OUT_OF_TIME);
}

static enum listen_end handle_message(struct listener *l, struct inbox_message *message,
                                      listen_fn *fn, void *arg)
{
    const struct listen_options *o = l->options;
    bool is_handled = true;

    if (o->accepts == NULL || o->accepts(&message->parts, arg)) {
        l->message_count++;
        l->byte_count += message->parts.payload.len;
        is_handled = fn(message, l->message_count, arg);
        l->silent_ns = time_after(o->silence_ms);
    }
    free(message);
    if (!is_handled)
        return FAILED;
    return o->count > 0 && l->message_count == o->count ? ENOUGH : NOT_YET;
}

/* Called when no message is waiting: flushes the output, checks whether to stop, and waits. */
static enum listen_end wait_for_messages(struct listener *l)
{
    struct connection *c = l->connection;
    uint64_t until_ns = loop_after(INTERRUPT_POLL_MS);

    if (!output_flush())
        return FAILED;
    if (l->inbox.count > 0)
        return NOT_YET; /* they have arrived while the output was blocked */
    if (l->drain_for != NOT_YET) {
        if (c->client.pong_count >= l->drain_ping || is_late(l))
            return l->drain_for;
        if (l->deadline_ns == 0)
            l->deadline_ns = time_after(LISTEN_DRAIN_MS);
    } else if (connection_has_ended(c)) {
        connection_failed(c, CONNECTION_LOST, "continue listening");
        return FAILED;
    }
    if (l->inbox.dropped_count > 0 && l->options->count > 0)
        return FAILED; /* the server counted the dropped messages, so the rest can never arrive */
    loop_run(l->deadline_ns != 0 && l->deadline_ns < until_ns ? l->deadline_ns : until_ns);
    return l->inbox.count == 0 && output_is_closed() ? FAILED : NOT_YET;
}

static enum listen_end run_until_end(struct listener *l, listen_fn *fn, void *arg)
{
    enum listen_end end = NOT_YET;

    while (end == NOT_YET) {
        struct inbox_message *message = inbox_take(&l->inbox);

        if (message != NULL && l->drain_for != NOT_YET)
            l->deadline_ns = 0; /* only time spent waiting for the server counts */
        end = message != NULL ? handle_message(l, message, fn, arg) : wait_for_messages(l);
        if (end == NOT_YET && l->drain_for == NOT_YET)
            check_limits(l);
    }
    return end;
}

enum command_status listen_report_lost(uint64_t count)
{
    report_error("%" PRIu64 " message%s lost: they arrived faster than they could be printed",
                 count, count == 1 ? " was" : "s were");
    return COMMAND_FAILED;
}

/* Prints remaining output, reports the result, and returns the exit status. */
static enum command_status finish(const struct listener *l, enum listen_end end)
{
    bool is_short = l->options->count > 0 && l->message_count < l->options->count;
    uint64_t dropped_count = l->inbox.dropped_count;

    if (end != FAILED && !output_flush())
        end = FAILED;
    report_notice("received %" PRIu64 " message%s, %" PRIu64 " byte%s", l->message_count,
                  REPORT_PLURAL(l->message_count), l->byte_count, REPORT_PLURAL(l->byte_count));
    if (dropped_count > 0)
        return listen_report_lost(dropped_count);
    if (end == OUT_OF_TIME && is_short) {
        report_error("received only %" PRIu64 " of %" PRIu32 " messages in time", l->message_count,
                     l->options->count);
        return COMMAND_TIMED_OUT;
    }
    if (end == INTERRUPTED && is_short)
        return interrupt_status();
    return end == FAILED || end == DENIED ? COMMAND_FAILED : COMMAND_DONE;
}

static void report_subjects(const struct listen_options *o)
{
    char text[REPORT_LINE_MAX];
    size_t used = 0;

    for (size_t i = 0; i < o->subjects->count && used < sizeof text; i++)
        used += (size_t)snprintf(text + used, sizeof text - used, "%s%s", i > 0 ? ", " : "",
                                 o->subjects->items[i]);
    report_notice("listening on %s%s%s", text, o->queue != NULL ? " in queue group " : "",
                  o->queue != NULL ? o->queue : "");
}

enum command_status listen_run(struct connection *c, const struct listen_options *options,
                               listen_fn *handle_fn, void *arg)
{
    struct listener l = {.connection = c, .options = options, .inbox.bytes_max = INBOX_BYTES_MAX};
    enum command_status status;

    output_share_loop();
    status = subscribe_and_confirm(&l);
    if (status == COMMAND_DONE) {
        interrupt_catch(); /* until now Ctrl-C ends the process at once */
        report_subjects(options);
        l.deadline_ns = time_after(options->timeout_ms);
        l.silent_ns = time_after(options->silence_ms);
        status = finish(&l, run_until_end(&l, handle_fn, arg));
    }
    for (uint64_t sid = 1; sid <= c->client.last_sid; sid++)
        nats_client_unsubscribe(&c->client, sid);
    inbox_fini(&l.inbox);
    return status;
}
