#include "cli/client/tracer.h"

#include "cli/base/quantity.h"
#include "cli/base/report.h"
#include "lib/base/clock.h"
#include "lib/json/read.h"

#include <string.h>
#include <strings.h>

#define HEADER_PREFIX "Nats-Trace-"
#define INBOX_PREFIX_MAX 200

/* nats-server also sets the hop if the other server does not trace, but adds an error. */
const char *tracer_next_hop(const json_t *entry)
{
    const char *hop = json_read_text(entry, "hop");

    return *hop != '\0' && *json_read_text(entry, "error") == '\0' ? hop : NULL;
}

bool tracer_check_options(const char *inbox_prefix, const struct args_list *headers)
{
    for (size_t i = 0; i < headers->count; i++) {
        if (strncasecmp(headers->items[i], HEADER_PREFIX, strlen(HEADER_PREFIX)) == 0)
            return report_error("natter sets the headers of the trace itself; remove '%.60s'",
                                headers->items[i]);
    }
    if (inbox_prefix != NULL && strlen(inbox_prefix) > INBOX_PREFIX_MAX)
        return report_error("--inbox-prefix is longer than %d bytes", INBOX_PREFIX_MAX);
    return inbox_prefix == NULL ||
           outgoing_check_subject("--inbox-prefix", inbox_prefix, OUTGOING_TO_PUBLISH);
}

void tracer_open_inbox(const struct tracer *t, struct answers *a)
{
    *a = (struct answers){.connection = t->connection, .timeout_ms = t->timeout_ms};
    answers_open(a, t->inbox_prefix);
}

static enum connection_result publish_traced(const struct tracer *t, const struct outgoing *out,
                                             const char *inbox, bool is_delivered)
{
    char block[CONNECTION_INBOX_SIZE + 64];

    snprintf(block, sizeof block, "NATS/1.0\r\n" HEADER_PREFIX "Dest: %s\r\n%s\r\n", inbox,
             is_delivered ? "" : HEADER_PREFIX "Only: true\r\n");
    return outgoing_publish(t->connection, out, bytes_of_str(block));
}

/* --- whether the server traces ---------------------------------------------------------------- */

/* Waits until the server has processed everything. CONNECTION_DENIED if it has refused something. */
static enum connection_result confirm(const struct tracer *t)
{
    enum connection_result s = connection_flush(t->connection, t->timeout_ms);

    return s == CONNECTION_OK && *t->connection->denial != '\0' ? CONNECTION_DENIED : s;
}

/* <verb>: what the server was asked last to do with the inbox. */
static enum command_status report_no_trace(const struct tracer *t, enum connection_result s,
                                           const char *verb)
{
    switch (s) {
    case CONNECTION_DENIED:
        if (t->connection->is_pod) {
            return report_failure(
                COMMAND_FAILED,
                "the message was not sent: a pod may not trace; 'natter req' tells whether there "
                "are subscribers, and a user with a password can trace");
        }
        report_error("the message was not sent: this user may not %s to its inbox, which a trace "
                     "needs",
                     verb);
        report_error("allow '%s.>' in its %s permissions, or name an allowed subject with "
                     "--inbox-prefix; 'natter pub' without --confirm needs no inbox, and tells "
                     "whether the subject is allowed",
                     t->inbox_prefix != NULL ? t->inbox_prefix : "_INBOX", verb);
        return COMMAND_FAILED;
    case CONNECTION_NO_HEADERS:
        report_error("the message was not sent: the server at %s does not trace messages; that "
                     "needs natter-node or nats-server 2.11 or newer, with support for headers",
                     t->connection->servers.shown);
        return COMMAND_FAILED;
    case CONNECTION_TIMED_OUT:
        report_error("the message was not sent: the server at %s did not answer a test in time; a "
                     "rate limit may be throttling this user",
                     t->connection->servers.shown);
        return COMMAND_TIMED_OUT;
    default:
        return connection_failed(t->connection, s, "send the message");
    }
}

/* An old server would deliver a message that should only be traced. So we first trace a message to our own
 * inbox: either its event arrives there, or the message itself. */
static enum command_status check_server(struct tracer *t)
{
    struct answers a;
    struct outgoing test = {.subject = a.inbox, .headers = &(struct args_list){.count = 0}};
    const char *verb = "subscribe";

    tracer_open_inbox(t, &a);
    if (a.status == CONNECTION_OK)
        a.status = confirm(t);
    if (a.status == CONNECTION_OK) {
        verb = "publish";
        a.status = publish_traced(t, &test, a.inbox, false);
    }
    if (a.status == CONNECTION_OK)
        a.status = confirm(t);
    a.sent_ns = clock_now_ns();
    if (answers_next(&a, t->timeout_ms) && a.bytes == 0)
        a.status = CONNECTION_NO_HEADERS;
    answers_close(&a);
    t->is_checked = a.status == CONNECTION_OK;
    return t->is_checked ? COMMAND_DONE : report_no_trace(t, a.status, verb);
}

/* --- collecting events ------------------------------------------------------------------------ */

/* The key of an event in trace->events. NULL if it is no event. */
static const char *hop_of(const json_t *event)
{
    const json_t *in = json_array_get(json_object_get(event, "events"), 0);
    const json_t *headers = json_object_get(json_object_get(event, "request"), "header");
    const char *hop =
        json_string_value(json_array_get(json_object_get(headers, HEADER_PREFIX "Hop"), 0));

    if (strcmp(json_read_text(in, "type"), "in") != 0)
        return NULL;
    if (json_read_signed(in, "kind") == 0)
        return "";
    return hop != NULL && *hop != '\0' ? hop : NULL;
}

/* Events arrive in any order. The keys of <awaited> are the hops that are still missing. */
static void add_event(json_t *events, json_t *awaited, json_t *event)
{
    const json_t *entries = json_object_get(event, "events");
    const char *hop = hop_of(event);

    if (hop == NULL || json_object_get(events, hop) != NULL ||
        json_object_set(events, hop, event) != 0)
        return;
    json_object_del(awaited, hop);
    for (size_t i = 0; i < json_array_size(entries); i++) {
        const char *next = tracer_next_hop(json_array_get(entries, i));

        if (next != NULL && json_object_get(events, next) == NULL)
            json_object_set_new(awaited, next, json_true());
    }
}

static enum command_status collect(struct answers *a, struct trace *trace)
{
    json_auto_t *awaited = json_pack("{s:b}", "", true);

    while (json_object_size(awaited) > 0 && a->bytes < TRACER_BYTES_MAX &&
           answers_next(a, a->timeout_ms)) {
        if (json_object_get(trace->events, "") == NULL)
            trace->waited_ns = clock_now_ns() - a->sent_ns;
        add_event(trace->events, awaited, a->last);
    }
    trace->took_ns = clock_now_ns() - a->sent_ns;
    if (json_object_get(trace->events, "") != NULL)
        return COMMAND_DONE;
    if (a->status != CONNECTION_OK && a->status != CONNECTION_TIMED_OUT)
        return connection_failed(a->connection, a->status,
                                 "receive the trace of the message that was sent");
    if (connection_was_denied(a->connection))
        return COMMAND_FAILED;
    report_error("the message was sent, but its trace did not arrive within %s; a rate limit may "
                 "be throttling this user",
                 quantity_duration(a->timeout_ms).text);
    return COMMAND_TIMED_OUT;
}

enum command_status tracer_send(struct tracer *t, const struct outgoing *out, bool is_delivered,
                                struct trace *trace)
{
    enum command_status status = t->is_checked ? COMMAND_DONE : check_server(t);
    struct answers a;

    if (status != COMMAND_DONE)
        return status;
    *trace = (struct trace){
        .subject = out->subject, .is_delivered = is_delivered, .events = json_object()};
    tracer_open_inbox(t, &a);
    if (a.status == CONNECTION_OK)
        a.status = publish_traced(t, out, a.inbox, is_delivered);
    status = a.status == CONNECTION_OK
                 ? collect(&a, trace)
                 : connection_failed(t->connection, a.status, "send the message");
    answers_close(&a);
    if (status != COMMAND_DONE)
        json_decref(trace->events);
    return status;
}
