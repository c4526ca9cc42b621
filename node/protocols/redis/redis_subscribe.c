/* redis_subscribe: the six commands that subscribe and unsubscribe, and the format of messages.
 *
 * Each channel, shard channel and pattern is an ordinary subscription. Its sid is one byte for the kind, and the name
 * as the client has sent it. So all subscribers of a name share the rendered messages. A pattern subscribes to a
 * subject with a wildcard, and has a filter.
 *
 * A command first checks all its names, and then handles them one by one. If that takes several steps (step.h), the
 * client waits meanwhile, and redis_subscribe_resume() continues.
 *
 * Ownership  The client owns a copy of the names of its unfinished command.
 * Threads    The client's shard. No batch may be pending. */
#include "node/protocols/redis/redis_client.h"

#include "lib/base/minmax.h"
#include "node/auth/user.h"
#include "node/protocols/redis/redis_names.h"

#include <stdlib.h>

/* --- messages --------------------------------------------------------------------------------- */

/* The steps that a pattern may always take for each byte of pattern and subject, until all patterns together have taken
 * FILTER_STEPS_OF_MANY. */
#define FILTER_STEPS_PER_BYTE 8
#define FILTER_STEPS_OF_MANY (8 * FILTER_STEPS_MAX)
#define FILTER_STEPS_PER_LATE_PATTERN 512 /* from then on, whatever the lengths */
#define END_USER_STEPS_PER_BYTE 16        /* of the subject; enough for "*[a-zA-Z0-9_]" */

static enum filter_result match_channel(struct bytes pattern, struct bytes channel, uint64_t *steps,
                                        uint64_t steps_max)
{
    if (redis_pattern_matches(pattern, channel, steps, steps_max))
        return FILTER_ACCEPTS;
    return *steps > steps_max ? FILTER_UNDECIDED : FILTER_REJECTS;
}

/* A function touches each page of its stack frame, so the few subjects that need decoding have one of their own. */
[[gnu::noinline]] static enum filter_result match_decoded(struct bytes pattern,
                                                          struct bytes subject, char separator,
                                                          uint64_t *steps, uint64_t steps_max)
{
    char text[CONTROL_LINE_BYTES_MAX];
    struct bytes channel;

    if (subject.len > sizeof text || !redis_subject_to_channel(subject, separator, text, &channel))
        return FILTER_REJECTS;
    return match_channel(pattern, channel, steps, steps_max);
}

/* Decides whether a subscription gets a subject. The pattern "news.s*" subscribes to "news.>", so "news.weather" must
 * be filtered out here.
 *
 * Matching a glob can take quadratic time, so the work is limited. *steps counts the comparisons of all patterns for
 * this subject, which share FILTER_STEPS_MAX. Beyond that, each still gets a small budget of its own, so that one
 * costly pattern does not starve ordinary ones. The patterns of end users get only a small budget in any
 * case. A pattern that exceeds its budget is FILTER_UNDECIDED. */
static enum filter_result filter(const struct options *options, const struct subscription *sub,
                                 struct bytes subject, uint64_t *steps)
{
    struct subscription_view view = subscription_view(sub);
    struct bytes sid = view.sid;
    uint64_t steps_max = *steps + FILTER_STEPS_PER_BYTE * (sid.len + subject.len);
    char separator = redis_separator(options)[0];

    if (sid.data[0] != REDIS_SID_PATTERN)
        return FILTER_ACCEPTS; /* it has subscribed to this very subject */
    if (*steps > FILTER_STEPS_OF_MANY)
        steps_max = *steps + FILTER_STEPS_PER_LATE_PATTERN;
    if (*steps + subject.len > steps_max)
        return FILTER_UNDECIDED;
    *steps += subject.len;
    if (view.is_end_user)
        steps_max = *steps + sid.len + END_USER_STEPS_PER_BYTE * subject.len;
    else
        steps_max = max_of(steps_max, FILTER_STEPS_MAX);
    if (subject.len <= CONTROL_LINE_BYTES_MAX && redis_channel_is_subject(subject, separator))
        return match_channel(bytes_after(sid, 1), subject, steps, steps_max);
    return match_decoded(bytes_after(sid, 1), subject, separator, steps, steps_max);
}

static uint64_t is_resp3(const struct subscription *sub)
{
    return ((const struct redis_client *)client_state(subscription_view(sub).client))->is_resp3;
}

/* Writes <text>, and the beginning of the next string. <text> may lie further on in the same memory. */
static char *put_string(char *at, struct bytes text)
{
    at = mempcpy(at + bytes_put_u64(at, text.len), "\r\n", 2);
    memmove(at, text.data, text.len);
    return mempcpy(at + text.len, "\r\n$", 3);
}

/* Writes a message up to the '$' before its payload. The broker appends "<size>CRLF<payload>CRLF", which is the same in
 * NATS and in Redis. For a pattern, the channel is decoded behind room for its length, and then moved into place. */
static size_t write_prefix(const struct subscription *sub, struct bytes subject, char *out)
{
    struct subscription_view view = subscription_view(sub);
    struct bytes sid = view.sid;
    const char *head = sid.data[0] == REDIS_SID_CHANNEL   ? "3\r\n$7\r\nmessage\r\n$"
                       : sid.data[0] == REDIS_SID_PATTERN ? "4\r\n$8\r\npmessage\r\n$"
                                                          : "3\r\n$8\r\nsmessage\r\n$";
    char *at = mempcpy(out + 1, head, strlen(head));

    out[0] = is_resp3(sub) ? '>' : '*';
    at = put_string(at, bytes_after(sid, 1));
    if (sid.data[0] == REDIS_SID_PATTERN) {
        struct bytes channel = bytes_of("", 0);

        redis_subject_to_channel(subject, redis_separator(session_view(view.client).options)[0],
                                 at + sizeof "65535\r\n", &channel);
        at = put_string(at, channel);
    }
    return (size_t)(at - out);
}

const struct message_format redis_message_format = {.filter = filter,
                                                    .write_prefix = write_prefix,
                                                    .variant = is_resp3,
                                                    .is_live_only = true,
                                                    .needs_exact_interest = true};

/* --- one name --------------------------------------------------------------------------------- */

struct action {
    const char *name; /* of the command; NULL: RESET */
    char kind;        /* of its subscriptions; 0: any */
    bool subscribes;
};

/* An unfinished command. */
struct redis_subscribing {
    const struct action *action;
    uint64_t charge;
    uint32_t count;       /* of <sids>; 0: it ends all subscriptions of its kind */
    uint32_t checked;     /* sids so far */
    uint32_t at;          /* the next sid; without any, a place in the client's table */
    bool has_found;       /* the current walk of that table has ended a subscription */
    bool has_ended_any;   /* since the command began */
    struct table added;   /* those of the checked <sids> that are new */
    struct buffer buffer; /* for one subject or confirmation */
    struct bytes sids[];  /* their texts follow */
};

/* Sets the pattern for request->sid, and calls client_subscribe(). */
static enum status subscribe_name(struct redis_client *r, struct subscribing *request)
{
    struct session_view session = session_view(r->client);
    char separator = redis_separator(session.options)[0];
    struct bytes name = bytes_after(request->sid, 1);
    char *text;

    if (name.len > session.control_line_max)
        return STATUS_LINE_TOO_LONG;
    r->subscribing->buffer.len = 0;
    text = buffer_reserve(&r->subscribing->buffer, REDIS_SUBJECT_BYTES_MAX(name.len));
    if (text == NULL)
        return STATUS_OUT_OF_MEMORY;
    request->pattern = request->sid.data[0] == REDIS_SID_PATTERN
                           ? redis_pattern_to_subject(name, separator, text)
                           : redis_channel_to_subject(name, separator, text);
    return client_subscribe(r->client, request);
}

static bool is_same_sid(const void *item, const void *key)
{
    return bytes_equal(*(const struct bytes *)item, *(const struct bytes *)key);
}

/* Whether only Redis itself publishes to this channel or pattern, such as "__keyevent@0__:expired" or "__key*__:*". */
static bool is_for_key_events(struct bytes name)
{
    return bytes_skip(&name, "__keyspace") || bytes_skip(&name, "__keyevent") ||
           bytes_skip(&name, "__key*") || bytes_equal_str(name, "__redis__:invalidate");
}

/* A name that is too long is reported, but confirmed. Applications build names from their users' input, and exit after
 * an error that Redis never sends. */
static enum status check_name(struct redis_client *r, struct bytes *sid)
{
    struct table *added = &r->subscribing->added;
    const struct user *user = client_view(r->client).user;
    enum status st;

    if (client_find_subscription(r->client, *sid) != NULL ||
        table_find(added, bytes_hash(*sid), is_same_sid, sid) != NULL)
        return STATUS_OK;
    if (is_for_key_events(bytes_after(*sid, 1)) &&
        !client_note_unsupported(
            r->client, bytes_of_str("key_events"), HARMFUL,
            "The Redis port has no keys, so this subscription receives nothing"))
        return STATUS_UNSUPPORTED;
    if (!table_add(added, bytes_hash(*sid), sid))
        return STATUS_OUT_OF_MEMORY;
    st = subscribe_name(r, &(struct subscribing){.sid = *sid, .check_count = table_count(added)});
    if (st != STATUS_LINE_TOO_LONG || (user != NULL && user->is_end_user))
        return st;
    if (!client_note_unsupported(r->client, bytes_of_str("long_channel"), MOSTLY_HARMLESS,
                                 "The name exceeds max_control_line or max_sub_tokens, so this "
                                 "subscription receives nothing"))
        return STATUS_UNSUPPORTED;
    return STATUS_OK;
}

static void refuse_names(struct client *c, enum status st)
{
    if (st == STATUS_OUT_OF_MEMORY) {
        client_close(c, st);
        return;
    }
    client_send(c,
                bytes_of_str(st == STATUS_DENIED ? "-NOPERM No permissions to access a channel\r\n"
                             : st == STATUS_LINE_TOO_LONG ? "-ERR channel name is too long\r\n"
                                                          : "-ERR too many subscriptions\r\n"));
}

/* Writes the confirmation for <name> into the buffer, with <ending> subscriptions fewer than the client has now.
 * name.data == NULL: there was no channel or pattern. */
static void write_confirmation(struct redis_client *r, struct bytes name, uint32_t ending)
{
    struct redis_subscribing *s = r->subscribing;
    uint32_t count = s->action->kind == REDIS_SID_SHARD_CHANNEL
                         ? r->shard_channel_count
                         : session_view(r->client).subscription_count - r->shard_channel_count;

    s->buffer.len = 0;
    if (s->action->name == NULL)
        return;
    resp_put_push(&s->buffer, r->is_resp3, 3);
    resp_put_str(&s->buffer, s->action->name);
    if (name.data == NULL)
        resp_put_null(&s->buffer, r->is_resp3);
    else
        resp_put_string(&s->buffer, name);
    resp_put_integer(&s->buffer, count - ending);
}

/* Subscribes to a name that check_name() has accepted. That can still fail, for example after a reload between two
 * steps. The client is then closed, because earlier names are confirmed, and it is too late to refuse the command. */
static void add_name(struct redis_client *r, struct bytes sid)
{
    bool exists = client_find_subscription(r->client, sid) != NULL;
    struct subscribing request = {.sid = sid, .skips_stored = exists};
    enum status st = subscribe_name(r, &request);

    if (st != STATUS_OK && st != STATUS_LINE_TOO_LONG) {
        client_close(r->client, st);
        return;
    }
    r->shard_channel_count += st == STATUS_OK && !exists && sid.data[0] == REDIS_SID_SHARD_CHANNEL;
    write_confirmation(r, bytes_after(sid, 1), 0);
    redis_send(r, &r->subscribing->buffer);
}

/* Unsubscribes, and confirms that after the subscription's queued messages. Returns false if sending those needs
 * another step: the client then waits, and the call must be repeated. */
static bool remove_name(struct redis_client *r, struct bytes sid)
{
    struct client *c = r->client;
    struct subscription *sub = client_find_subscription(c, sid);
    bool is_shard_channel = sid.data[0] == REDIS_SID_SHARD_CHANNEL;

    /* Write it first: <sid> may point into <sub>, which is about to be freed. */
    write_confirmation(r, bytes_after(sid, 1), sub != NULL);
    if (sub != NULL) {
        if (!client_unsubscribe(c, sub))
            return false;
        r->shard_channel_count -= is_shard_channel;
    }
    redis_send(r, &r->subscribing->buffer);
    return true;
}

/* --- a command -------------------------------------------------------------------------------- */

/* Looks at one subscription, for a command without names. A walk misses some if the table changes, so it is repeated
 * until it finds none. Returns false then. */
static bool remove_next(struct redis_client *r)
{
    struct redis_subscribing *s = r->subscribing;
    struct client *c = r->client;
    struct subscription *sub = client_next_subscription(c, &s->at);

    if (sub != NULL) {
        if (s->action->kind == 0 || s->action->kind == subscription_view(sub).sid.data[0]) {
            s->has_found = s->has_ended_any = true;
            remove_name(r, subscription_view(sub).sid);
        }
    } else if (s->has_found) {
        s->at = 0;
        s->has_found = false;
    } else if (s->action->name == NULL) {
        client_set_format_flag(r->client, &r->is_resp3, false);
        client_send(c, bytes_of_str("+RESET\r\n"));
        return false;
    } else {
        if (!s->has_ended_any) {
            write_confirmation(r, bytes_of(NULL, 0), 0);
            redis_send(r, &r->subscribing->buffer);
        }
        return false;
    }
    return true;
}

/* Handles one name. False if the command has ended. */
static bool advance(struct redis_client *r)
{
    struct redis_subscribing *s = r->subscribing;

    if (s->count == 0)
        return remove_next(r);
    if (!s->action->subscribes) {
        s->at += remove_name(r, s->sids[s->at]);
    } else if (s->checked == s->count) {
        add_name(r, s->sids[s->at++]);
    } else {
        enum status st = check_name(r, &s->sids[s->checked++]);

        if (st != STATUS_OK && st != STATUS_UNSUPPORTED)
            refuse_names(r->client, st);
        return st == STATUS_OK;
    }
    return s->at < s->count;
}

void redis_subscribe_resume(struct redis_client *r)
{
    while (r->unfinished == REDIS_SUBSCRIBING && advance(r)) {
        client_begin_operation(r->client);
        if (!client_goes_on(r->client))
            return;
    }
    redis_subscribe_end(r);
}

static void begin_command(struct redis_client *r, const struct action *action,
                          struct resp_command names)
{
    size_t list_bytes = names.count * sizeof(struct bytes);
    size_t bytes = sizeof(struct redis_subscribing) + list_bytes + names.count + names.rest.len;
    struct redis_subscribing *s = malloc(bytes);
    char *text;

    if (s == NULL) {
        client_close(r->client, STATUS_OUT_OF_MEMORY);
        return;
    }
    *s = (struct redis_subscribing){.action = action, .count = names.count};
    redis_set_charge(r, &s->charge, bytes);
    buffer_init(&s->buffer, SIZE_MAX / 4);
    text = (char *)s->sids + list_bytes;
    for (uint32_t i = 0; i < s->count; i++) {
        struct bytes name = resp_take(&names);

        s->sids[i] = bytes_of(text, 1 + name.len);
        *text = action->kind;
        text = mempcpy(text + 1, name.data, name.len);
    }
    r->subscribing = s;
    r->unfinished = REDIS_SUBSCRIBING;
    redis_subscribe_resume(r);
}

bool redis_subscribe(struct redis_client *r, struct resp_command *command, struct buffer *out)
{
    static const struct action actions[] = {{"subscribe", REDIS_SID_CHANNEL, true},
                                            {"psubscribe", REDIS_SID_PATTERN, true},
                                            {"ssubscribe", REDIS_SID_SHARD_CHANNEL, true},
                                            {"unsubscribe", REDIS_SID_CHANNEL, false},
                                            {"punsubscribe", REDIS_SID_PATTERN, false},
                                            {"sunsubscribe", REDIS_SID_SHARD_CHANNEL, false}};

    (void)out;
    for (size_t i = 0; i < sizeof actions / sizeof actions[0]; i++) {
        if (bytes_equal_nocase(command->name, actions[i].name))
            begin_command(r, &actions[i], *command);
    }
    return true;
}

void redis_subscribe_reset(struct redis_client *r)
{
    static const struct action reset = {0};

    begin_command(r, &reset, (struct resp_command){0});
}

void redis_subscribe_end(struct redis_client *r)
{
    struct redis_subscribing *s = r->subscribing;

    if (r->unfinished != REDIS_SUBSCRIBING)
        return;
    redis_set_charge(r, &s->charge, 0);
    table_fini(&s->added);
    buffer_fini(&s->buffer);
    free(s);
    r->unfinished = REDIS_NOTHING;
}
