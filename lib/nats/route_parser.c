#include "lib/nats/route_parser.h"

#include "lib/nats/parser_line.h"

#include <stddef.h>

#define ARGUMENTS_MAX 5 /* LS+ origin account subject queue weight */

/* ---- arguments: the general path ---- */

/* Reads what is between the subject and the sizes: nothing, a reply, or "+" or "|" with their
 * arguments. *before is set to the word that a forwardable tail must follow directly. Queue
 * groups after a reply prevent that, so there is no tail then. */
static enum status read_targets(struct bytes rest, struct route_event *event, struct bytes *before)
{
    struct bytes first = line_first_word(&rest);

    *before = event->message.subject;
    if (rest.len == 0) {
        event->message.reply = first;
        return STATUS_OK;
    }
    if (bytes_equal_str(first, "+"))
        event->message.reply = line_first_word(&rest);
    else if (!bytes_equal_str(first, "|"))
        return STATUS_BAD_ARGUMENTS;
    *before = first;
    if (rest.len > 0)
        *before = event->queues = rest;
    return STATUS_OK;
}

/* An LMSG on a route has two sizes even without headers; then the first is 0. The text that can be forwarded
 * begins after that 0. A message with a reply subject has no such text. */
static struct bytes origin_tail(struct bytes before, struct line_sizes *sizes,
                                const struct event *message)
{
    if (message->has_headers)
        return line_tail(before, message->reply, sizes, message);
    if (message->reply.len > 0)
        return bytes_of(NULL, 0);
    before = sizes->words[0];
    sizes->words[0] = sizes->words[1];
    sizes->count = 1;
    return line_tail(before, message->reply, sizes, message);
}

static enum status read_any_message(struct line *line, bool has_origin, struct route_event *event)
{
    struct event *message = &event->message;
    struct line_sizes sizes;
    struct bytes before;
    enum status st;

    if (!line_take_sizes(line, &sizes))
        return STATUS_BAD_ARGUMENTS;
    message->kind = EVENT_PUBLISH;
    if (has_origin)
        event->origin = line_first_word(&line->args);
    if (line->operation->grammar == LINE_ACCOUNT)
        event->account = line_first_word(&line->args);
    message->subject = line_first_word(&line->args);
    if (message->subject.len == 0)
        return STATUS_BAD_ARGUMENTS;
    st = read_targets(line->args, event, &before);
    if (st == STATUS_OK)
        st = line_take_payload(line, &sizes, message);
    if (st == STATUS_OK)
        message->tail = has_origin ? origin_tail(before, &sizes, message)
                                   : line_tail(before, message->reply, &sizes, message);
    return st;
}

static enum status read_message(struct line *line, void *out)
{
    if (line->operation->size_count == 2 && !line->limits->headers_allowed)
        return STATUS_HEADERS_NOT_NEGOTIATED;
    return read_any_message(line, false, out);
}

static enum status read_origin_lmsg(struct line *line, void *out)
{
    return read_any_message(line, true, out);
}

/* Reads "subject", "subject queue" or "subject queue weight". <has_weight>: a queue group must have a weight.
 * nats-server accepts a weight of 0. We read it as 1, because a queue group has at least one member. */
static enum status read_pattern(const struct bytes *words, size_t count, bool has_weight,
                                struct route_event *event)
{
    if (count != 1 && count != (has_weight ? 3 : 2))
        return STATUS_BAD_ARGUMENTS;
    event->message.subject = words[0];
    if (count == 1)
        return STATUS_OK;
    event->message.queue = words[1];
    if (has_weight && !line_read_size(words[2], &event->weight))
        return STATUS_BAD_ARGUMENTS;
    event->is_silent = has_weight && event->weight == 0;
    if (event->is_silent)
        event->weight = 1;
    return STATUS_OK;
}

static enum status read_interest(struct line *line, void *out)
{
    struct route_event *event = out;
    bool has_weight = line->operation->kind == ROUTE_INTEREST;
    struct bytes words[ARGUMENTS_MAX];
    size_t count = line_split(line->args, words, ARGUMENTS_MAX);

    if (line->operation->grammar != LINE_ACCOUNT)
        return read_pattern(words, count, has_weight, event);
    if (count == 0)
        return STATUS_BAD_ARGUMENTS;
    event->account = words[0];
    return read_pattern(words + 1, count - 1, has_weight, event);
}

static enum status read_origin_interest(struct line *line, void *out)
{
    struct route_event *event = out;

    event->origin = line_first_word(&line->args);
    return read_interest(line, event);
}

/* "LS- origin account subject queue", where the first or the last word may be missing. */
static enum status read_no_origin_interest(struct line *line, void *out)
{
    struct route_event *event = out;
    struct bytes words[ARGUMENTS_MAX] = {{NULL, 0}};
    size_t count = line_split(line->args, words, 4);

    if (count < 2)
        return STATUS_BAD_ARGUMENTS;
    event->origin = words[0];
    event->account = words[1];
    event->message.subject = words[2];
    event->message.queue = words[3];
    if (count == 2)
        route_event_shift(event);
    return STATUS_OK;
}

void route_event_shift(struct route_event *event)
{
    event->message.queue = event->message.subject;
    event->message.subject = event->account;
    event->account = event->origin;
    event->origin = bytes_of(NULL, 0);
}

static enum status read_value(struct line *line, void *out)
{
    struct route_event *event = out;
    struct line_sizes sizes;

    if (!line_take_sizes(line, &sizes))
        return STATUS_BAD_ARGUMENTS;
    event->account = line_first_word(&line->args);
    event->message.subject = line_first_word(&line->args);
    event->message.args = line->args;
    if (line->args.len == 0)
        return STATUS_BAD_ARGUMENTS;
    return line_take_payload(line, &sizes, &event->message);
}

static enum status read_value_sync(struct line *line, void *out)
{
    struct route_event *event = out;

    if (line_has_cr(line->args))
        return STATUS_BAD_ARGUMENTS;
    event->account = line_first_word(&line->args);
    event->message.args = line->args;
    return line->args.len > 0 ? STATUS_OK : STATUS_BAD_ARGUMENTS;
}

static enum status read_text(struct line *line, void *out)
{
    struct route_event *event = out;

    event->message.args = line->args;
    return STATUS_OK;
}

static enum status read_error(struct line *line, void *out)
{
    struct bytes args = line->args;

    if (args.len >= 2 && args.data[0] == '\'' && args.data[args.len - 1] == '\'')
        line->args = bytes_of(args.data + 1, args.len - 2);
    return read_text(line, out);
}

static const struct line_operation operations[] = {
    {"RMSG", LINE_ACCOUNT, ROUTE_MESSAGE, 1, read_message},
    {"HMSG", LINE_ACCOUNT, ROUTE_MESSAGE, 2, read_message},
    {"RS+", LINE_ACCOUNT, ROUTE_INTEREST, 0, read_interest},
    {"RS-", LINE_ACCOUNT, ROUTE_NO_INTEREST, 0, read_interest},
    {"PING", LINE_IGNORED, ROUTE_PING, 0, NULL},
    {"PONG", LINE_IGNORED, ROUTE_PONG, 0, NULL},
    {"INFO", LINE_ARGUMENTS_AT_ONCE, ROUTE_INFO, 0, read_text},
    {"CONNECT", LINE_ARGUMENTS_AT_ONCE, ROUTE_CONNECT, 0, read_text},
    {"-ERR", LINE_ARGUMENTS, ROUTE_ERROR, 0, read_error},
    {"+OK", LINE_IGNORED, ROUTE_IGNORED, 0, NULL},
    {"A+", LINE_ARGUMENTS, ROUTE_IGNORED, 0, NULL},
    {"A-", LINE_ARGUMENTS, ROUTE_IGNORED, 0, NULL},
    {"LMSG", LINE_ACCOUNT, ROUTE_MESSAGE, 2, read_origin_lmsg},
    {"LS+", LINE_ACCOUNT, ROUTE_INTEREST, 0, read_origin_interest},
    {"LS-", LINE_ARGUMENTS, ROUTE_NO_INTEREST, 0, read_no_origin_interest},
    {"LVER", LINE_ARGUMENTS, ROUTE_VERSION, 0, read_text},
    {"LVAL", LINE_ACCOUNT, ROUTE_VALUE, 2, read_value},
    {"LVSYNC", LINE_ACCOUNT, ROUTE_VALUE_SYNC, 0, read_value_sync},
    {"MMSG", LINE_ACCOUNT, ROUTE_MODULE_MESSAGE, 2, read_value},
    {"LANE", LINE_ARGUMENTS, ROUTE_LANE, 0, read_text},
    {"MOD", LINE_ARGUMENTS, ROUTE_MODULE, 0, read_text},
    {"KEYS", LINE_ARGUMENTS, ROUTE_TOKEN_KEYS, 0, read_text},
};

static const struct line_dialect dialect = {operations, sizeof operations / sizeof operations[0]};

static const struct line_operation leaf_operations[] = {
    {"LMSG", LINE_ARGUMENTS, ROUTE_MESSAGE, 1, read_message},
    {"HMSG", LINE_ARGUMENTS, ROUTE_MESSAGE, 2, read_message},
    {"LS+", LINE_ARGUMENTS, ROUTE_INTEREST, 0, read_interest},
    {"LS-", LINE_ARGUMENTS, ROUTE_NO_INTEREST, 0, read_interest},
    {"PING", LINE_IGNORED, ROUTE_PING, 0, NULL},
    {"PONG", LINE_IGNORED, ROUTE_PONG, 0, NULL},
    {"INFO", LINE_ARGUMENTS_AT_ONCE, ROUTE_INFO, 0, read_text},
    {"CONNECT", LINE_ARGUMENTS_AT_ONCE, ROUTE_CONNECT, 0, read_text},
    {"-ERR", LINE_ARGUMENTS, ROUTE_ERROR, 0, read_error},
    {"+OK", LINE_IGNORED, ROUTE_IGNORED, 0, NULL},
    {"MOD", LINE_ARGUMENTS, ROUTE_IGNORED, 0, NULL}, /* for later versions */
};

static const struct line_dialect leaf_dialect = {leaf_operations, sizeof leaf_operations /
                                                                      sizeof leaf_operations[0]};

FAST void clear_event(struct route_event *event, enum route_event_kind kind,
                      enum event_kind message)
{
    event->kind = kind;
    event->account = bytes_of(NULL, 0);
    event->origin = bytes_of(NULL, 0);
    event->queues = bytes_of(NULL, 0);
    event->weight = 0;
    event->is_silent = false;
    line_clear(&event->message, message);
}

/* Reads all valid forms, and finds the reason for an error. */
OUTLINED static enum status read_general(const struct line_dialect *of,
                                         const struct parser_limits *limits, struct bytes *in,
                                         struct route_event *event)
{
    int kind;
    enum status st;

    clear_event(event, ROUTE_IGNORED, EVENT_IGNORED);
    st = line_next(of, limits, in, event, &kind);
    if (st != STATUS_OK)
        return st;
    event->kind = (enum route_event_kind)kind;
    line_find_trace(&event->message);
    return STATUS_OK;
}

/* ---- the fast path: a complete message in the form that nodes normally use ---- */

/* Reads "+ reply [queue...] sizes..." or "| queue... sizes...", and returns what follows the
 * message. NULL if it is incomplete or not canonical. */
FAST const char *read_canonical_groups(const char *mark, const char *end, bool has_headers,
                                       struct route_event *event)
{
    struct event *message = &event->message;
    const char *p = mark + 2;
    const char *tail = NULL;
    const char *queues;
    const char *after = line_fast_body(p, end, has_headers, message);

    if (after != NULL) /* this is a reply named "+" or "|" */
        return NULL;
    if (*mark == '+') {
        tail = p;
        p = line_fast_word(p, end, &message->reply);
        if (p == NULL)
            return NULL;
        after = line_fast_body(p, end, has_headers, message);
    }
    for (queues = p; after == NULL; after = line_fast_body(p, end, has_headers, message)) {
        struct bytes queue;

        p = line_fast_word(p, end, &queue);
        if (p == NULL)
            return NULL;
        event->queues = bytes_of(queues, (size_t)(p - 1 - queues));
    }
    if (*mark == '|')
        tail = p;
    if (*mark == '|' || event->queues.len == 0)
        message->tail = bytes_of(tail, (size_t)(after - tail));
    return after;
}

/* Reads the rest of a message after its subject, and returns what follows the message. NULL if it
 * is incomplete or not canonical. */
FAST const char *read_canonical_body(const char *p, const char *end, bool has_headers,
                                     struct route_event *event)
{
    struct event *message = &event->message;
    const char *after = line_fast_body(p, end, has_headers, message);

    if (after == NULL && end - p >= 2 && (*p == '|' || *p == '+') && p[1] == ' ')
        return read_canonical_groups(p, end, has_headers, event);
    if (after == NULL) {
        const char *sizes = line_fast_word(p, end, &message->reply);

        if (sizes == NULL)
            return NULL;
        after = line_fast_body(sizes, end, has_headers, message);
        if (after == NULL)
            return NULL;
    }
    message->tail = bytes_of(p, (size_t)(after - p));
    return after;
}

/* Reads a message whose arguments begin at <args>, if it is complete, allowed and canonical.
 * Otherwise returns false; the general path must then read it, and *event has no meaning. */
FAST bool read_canonical_message(const struct parser_limits *limits, const char *args,
                                 bool has_account, bool has_headers, struct bytes *in,
                                 struct route_event *event)
{
    const char *end = in->data + in->len;
    const char *p;

    clear_event(event, ROUTE_MESSAGE, EVENT_PUBLISH);
    event->message.has_headers = has_headers;
    p = has_account ? line_fast_word(args, end, &event->account) : args;
    if (p == NULL)
        return false;
    p = line_fast_word(p, end, &event->message.subject);
    if (p == NULL)
        return false;
    p = read_canonical_body(p, end, has_headers, event);
    if (p == NULL || !line_fast_is_allowed(limits, args, has_headers, &event->message))
        return false;
    *in = bytes_of(p, (size_t)(end - p));
    if (has_headers)
        line_find_trace(&event->message);
    return true;
}

/* Separate functions, so that neither pays for what only the other needs. */
OUTLINED static enum status read_fast_rmsg(const struct parser_limits *limits, struct bytes *in,
                                           struct route_event *event)
{
    if (read_canonical_message(limits, in->data + sizeof "RMSG", true, false, in, event))
        return STATUS_OK;
    return read_general(&dialect, limits, in, event);
}

OUTLINED static enum status read_fast_hmsg(const struct parser_limits *limits, struct bytes *in,
                                           struct route_event *event)
{
    if (limits->headers_allowed &&
        read_canonical_message(limits, in->data + sizeof "HMSG", true, true, in, event))
        return STATUS_OK;
    return read_general(&dialect, limits, in, event);
}

enum status route_parser_next(const struct parser_limits *limits, struct bytes *in,
                              struct route_event *event)
{
    if (in->len >= sizeof "RMSG") {
        if (memcmp(in->data, "RMSG ", sizeof "RMSG") == 0)
            return read_fast_rmsg(limits, in, event);
        if (memcmp(in->data, "HMSG ", sizeof "HMSG") == 0)
            return read_fast_hmsg(limits, in, event);
    }
    return in->len == 0 ? STATUS_MORE : read_general(&dialect, limits, in, event);
}

size_t route_parser_need(const struct parser_limits *limits, struct bytes in)
{
    struct route_event scratch;

    return line_need(&dialect, limits, in, &scratch);
}

enum status leaf_parser_next(const struct parser_limits *limits, struct bytes *in,
                             struct route_event *event)
{
    bool has_headers;

    if (in->len == 0)
        return STATUS_MORE;
    if (in->len >= sizeof "LMSG") {
        has_headers = memcmp(in->data, "HMSG ", sizeof "HMSG") == 0;
        if ((has_headers ? limits->headers_allowed
                         : memcmp(in->data, "LMSG ", sizeof "LMSG") == 0) &&
            read_canonical_message(limits, in->data + sizeof "LMSG", false, has_headers, in, event))
            return STATUS_OK;
    }
    return read_general(&leaf_dialect, limits, in, event);
}

size_t leaf_parser_need(const struct parser_limits *limits, struct bytes in)
{
    struct route_event scratch;

    return line_need(&leaf_dialect, limits, in, &scratch);
}
