#include "lib/nats/parser.h"

#include "lib/nats/headers.h"
#include "lib/nats/parser_line.h"

#include <stddef.h>

#define ARGUMENTS_MAX 3 /* SUB subject queue sid */

void event_check_headers(struct event *event)
{
    enum headers_verdict verdict = headers_check(bytes_of(event->payload.data, event->header_len));

    if (verdict == HEADERS_MALFORMED) {
        event->kind = EVENT_MALFORMED;
    } else if (verdict == HEADERS_TRACED) {
        event->kind = EVENT_TRACED;
        event->tail = bytes_of(NULL, 0);
    }
}

/* ---- arguments: the general path ---- */

/* Checks in the same order as nats-server: a size limit is reported only for an otherwise valid line. */
static enum status read_publish(struct line *line, void *out)
{
    struct event *event = out;
    struct line_sizes sizes;
    enum status st;

    if (line->operation->size_count == 2 && !line->limits->headers_allowed)
        return STATUS_HEADERS_NOT_NEGOTIATED;
    if (!line_take_sizes(line, &sizes))
        return STATUS_BAD_ARGUMENTS;
    event->subject = line_first_word(&line->args);
    event->reply = line_first_word(&line->args);
    if (event->subject.len == 0 || line->args.len > 0)
        return STATUS_BAD_ARGUMENTS;
    st = line_take_payload(line, &sizes, event);
    if (st == STATUS_OK)
        event->tail = line_tail(event->subject, event->reply, &sizes, event);
    return st;
}

static enum status read_sub(struct line *line, void *out)
{
    struct event *event = out;
    struct bytes words[ARGUMENTS_MAX];
    size_t count = line_split(line->args, words, ARGUMENTS_MAX);

    if (count < 2)
        return STATUS_BAD_ARGUMENTS;
    event->subject = words[0];
    if (count == 3)
        event->queue = words[1];
    event->sid = words[count - 1];
    return STATUS_OK;
}

static enum status read_unsub(struct line *line, void *out)
{
    struct event *event = out;
    struct bytes words[ARGUMENTS_MAX];
    size_t count = line_split(line->args, words, ARGUMENTS_MAX);

    if (count != 1 && count != 2)
        return STATUS_BAD_ARGUMENTS;
    event->sid = words[0];
    if (count == 2)
        event->args = words[1];
    return STATUS_OK;
}

static enum status read_connect(struct line *line, void *out)
{
    struct event *event = out;

    event->args = line->args;
    return STATUS_OK;
}

static enum status read_error(struct line *line, void *out)
{
    (void)line, (void)out;
    return STATUS_PEER_ERROR;
}

static const struct line_operation operations[] = {
    {"PUB", LINE_ARGUMENTS, EVENT_PUBLISH, 1, read_publish},
    {"HPUB", LINE_ARGUMENTS, EVENT_PUBLISH, 2, read_publish},
    {"SUB", LINE_ARGUMENTS, EVENT_SUBSCRIBE, 0, read_sub},
    {"UNSUB", LINE_ARGUMENTS, EVENT_UNSUBSCRIBE, 0, read_unsub},
    {"PING", LINE_IGNORED, EVENT_PING, 0, NULL},
    {"PONG", LINE_IGNORED, EVENT_PONG, 0, NULL},
    {"CONNECT", LINE_ARGUMENTS_AT_ONCE, EVENT_CONNECT, 0, read_connect},
    {"+OK", LINE_IGNORED, EVENT_IGNORED, 0, NULL},
    {"INFO", LINE_IGNORED, EVENT_IGNORED, 0, NULL},
    {"-ERR", LINE_ARGUMENTS, EVENT_IGNORED, 0, read_error},
};

static const struct line_dialect dialect = {operations, sizeof operations / sizeof operations[0]};

/* Reads all valid forms, and finds the reason for an error. */
OUTLINED static enum status read_general(const struct parser_limits *limits, struct bytes *in,
                                         struct event *event)
{
    int kind;
    enum status st;

    line_clear(event, EVENT_IGNORED);
    st = line_next(&dialect, limits, in, event, &kind);
    if (st != STATUS_OK)
        return st;
    event->kind = (enum event_kind)kind;
    if (event->has_headers)
        event_check_headers(event);
    return STATUS_OK;
}

/* ---- the fast path: a complete publish in the form that clients normally use ---- */

/* Reads a publish whose arguments begin at <args>, if it is complete, allowed and canonical.
 * Otherwise returns false; the general path must then read it, and *event has no meaning. Filling
 * *event early leaves more registers for the rest. */
FAST bool read_canonical_publish(const struct parser_limits *limits, const char *args,
                                 bool has_headers, struct bytes *in, struct event *event)
{
    const char *end = in->data + in->len;
    const char *p = line_fast_end(args, end);
    const char *tail;

    if (p == NULL || *p != ' ' || p == args)
        return false;
    line_clear(event, EVENT_PUBLISH);
    event->subject = bytes_of(args, (size_t)(p - args));
    event->has_headers = has_headers;
    tail = p + 1;
    p = line_fast_body(tail, end, has_headers, event);
    if (p == NULL) {
        p = line_fast_word(tail, end, &event->reply);
        if (p == NULL)
            return false;
        p = line_fast_body(p, end, has_headers, event);
        if (p == NULL)
            return false;
    }
    if (!line_fast_is_allowed(limits, args, has_headers, event))
        return false;
    event->tail = bytes_of(tail, (size_t)(p - tail));
    *in = bytes_of(p, (size_t)(end - p));
    if (has_headers)
        event_check_headers(event);
    return true;
}

/* Separate functions, so that neither pays for what only the other needs. */
OUTLINED static enum status read_fast_pub(const struct parser_limits *limits, struct bytes *in,
                                          struct event *event)
{
    if (read_canonical_publish(limits, in->data + sizeof "PUB", false, in, event))
        return STATUS_OK;
    return read_general(limits, in, event);
}

OUTLINED static enum status read_fast_hpub(const struct parser_limits *limits, struct bytes *in,
                                           struct event *event)
{
    if (limits->headers_allowed &&
        read_canonical_publish(limits, in->data + sizeof "HPUB", true, in, event))
        return STATUS_OK;
    return read_general(limits, in, event);
}

enum status parser_next(const struct parser_limits *limits, struct bytes *in, struct event *event)
{
    if (in->len >= sizeof "HPUB") {
        if (memcmp(in->data, "PUB ", sizeof "PUB") == 0)
            return read_fast_pub(limits, in, event);
        if (memcmp(in->data, "HPUB ", sizeof "HPUB") == 0)
            return read_fast_hpub(limits, in, event);
    }
    return in->len == 0 ? STATUS_MORE : read_general(limits, in, event);
}

size_t parser_need(const struct parser_limits *limits, struct bytes in)
{
    struct event scratch;

    return line_need(&dialect, limits, in, &scratch);
}
