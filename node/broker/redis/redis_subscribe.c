#include "node/broker/redis/redis_subscribe.h"

#include "lib/base/log.h"
#include "lib/nats/subject.h"
#include "lib/redis/redis_commands.h"
#include "lib/redis/redis_names.h"
#include "node/broker/account/accounts.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/waiting.h"
#include "node/broker/session/client_session.h"
#include "node/broker/session/held_pongs.h"
#include "node/broker/shard/shard.h"

#include <stdlib.h>

/* --- messages --------------------------------------------------------------------------------- */

#define FILTER_STEPS_A_BYTE 8 /* that each pattern may take, whatever a few others have taken */
#define FILTER_STEPS_OF_MANY (8 * FILTER_STEPS_MAX)
#define FILTER_STEPS_A_LATE_PATTERN 512 /* after that, however long the subject is */

static enum filter_result filter(const struct options *options, const struct subscription *sub,
                                 struct bytes subject, uint64_t *steps)
{
    struct bytes sid = subscription_sid(sub);
    uint64_t steps_max = *steps + FILTER_STEPS_A_BYTE * (sid.len + subject.len);
    char text[CONTROL_LINE_BYTES_MAX];
    struct bytes channel;

    if (sid.data[0] != REDIS_SID_PATTERN)
        return FILTER_ACCEPTS; /* it has subscribed to this very subject */
    if (*steps > FILTER_STEPS_OF_MANY)
        steps_max = *steps + FILTER_STEPS_A_LATE_PATTERN;
    if (*steps + subject.len > steps_max)
        return FILTER_UNDECIDED;
    *steps += subject.len;
    if (subject.len > sizeof text ||
        !redis_subject_to_channel(subject, options_redis_separator(options)[0], text, &channel))
        return FILTER_REJECTS;
    steps_max = steps_max < FILTER_STEPS_MAX ? FILTER_STEPS_MAX : steps_max;
    if (redis_pattern_matches_within(bytes_after(sid, 1), channel, steps, steps_max))
        return FILTER_ACCEPTS;
    return *steps > steps_max ? FILTER_UNDECIDED : FILTER_REJECTS;
}

static char first_byte(const struct peer *p)
{
    return ((const struct redis_client *)p)->is_resp3 ? '>' : '*';
}

/* Writes <text>, and the beginning of the next string. <text> may lie further on in the same memory. */
static char *put_string(char *at, struct bytes text)
{
    at = mempcpy(at + bytes_put_u64(at, text.len), "\r\n", 2);
    memmove(at, text.data, text.len);
    return mempcpy(at + text.len, "\r\n$", 3);
}

static size_t write_prefix(const struct subscription *sub, struct bytes subject, char *out)
{
    struct bytes sid = subscription_sid(sub);
    const char *head = sid.data[0] == REDIS_SID_CHANNEL   ? "3\r\n$7\r\nmessage\r\n$"
                       : sid.data[0] == REDIS_SID_PATTERN ? "4\r\n$8\r\npmessage\r\n$"
                                                          : "3\r\n$8\r\nsmessage\r\n$";
    char *at = mempcpy(out + 1, head, strlen(head));

    out[0] = first_byte(sub->peer);
    at = put_string(at, bytes_after(sid, 1));
    if (sid.data[0] == REDIS_SID_PATTERN) {
        struct bytes channel = bytes_of("", 0);

        redis_subject_to_channel(subject, options_redis_separator(sub->peer->shard->options)[0],
                                 at + sizeof "65535\r\n", &channel);
        at = put_string(at, channel);
    }
    return (size_t)(at - out);
}

const struct message_format redis_message_format = {
    .filter = filter, .write_prefix = write_prefix, .first_byte = first_byte};

/* --- one name --------------------------------------------------------------------------------- */

struct action {
    const char *name; /* of the command; NULL: RESET */
    char kind;        /* of its subscriptions; 0: any */
    bool subscribes;
};

/* An unfinished command. */
struct redis_subscribing {
    const struct action *action;
    struct redis_charge charge;
    uint32_t count;       /* of <sids>; 0: it ends all subscriptions of its kind */
    uint32_t checked;     /* sids so far */
    uint32_t at;          /* the next sid; without any, a place in the client's table */
    bool has_found;       /* since that place was 0 */
    bool has_ended_any;   /* since the command began */
    struct table added;   /* those of the checked <sids> that are new */
    struct buffer buffer; /* for one subject or confirmation */
    struct bytes sids[];  /* their texts follow */
};

static char *reserve_subject(struct redis_subscribing *s, struct bytes name)
{
    s->buffer.len = 0;
    return buffer_reserve(&s->buffer, REDIS_SUBJECT_BYTES_MAX(name.len));
}

/* Finds the subject for <sid>, and checks that a client with <count> subscriptions may add it. */
static enum status find_subject(struct redis_client *r, struct bytes sid, uint32_t count,
                                struct bytes *subject)
{
    const struct peer *p = &r->client.peer;
    char separator = options_redis_separator(p->shard->options)[0];
    struct bytes name = bytes_after(sid, 1);
    char *text;

    if (name.len > p->limits.control_line_max || sid.len > UINT16_MAX)
        return STATUS_LINE_TOO_LONG;
    text = reserve_subject(r->subscribing, name);
    if (text == NULL)
        return STATUS_OUT_OF_MEMORY;
    *subject = sid.data[0] == REDIS_SID_PATTERN ? redis_pattern_to_subject(name, separator, text)
                                                : redis_channel_to_subject(name, separator, text);
    if (subject->len > p->limits.control_line_max ||
        subject_token_count(*subject) > INTEREST_TOKENS_MAX)
        return STATUS_LINE_TOO_LONG;
    return client_session_check_subscription(&r->client, *subject, bytes_of("", 0), count);
}

static bool is_same_sid(const void *item, const void *key)
{
    return bytes_equal(*(const struct bytes *)item, *(const struct bytes *)key);
}

static enum status check_name(struct redis_client *r, struct bytes *sid)
{
    struct table *added = &r->subscribing->added;
    struct bytes subject;

    if (client_find_subscription(&r->client, *sid) != NULL ||
        table_find(added, bytes_hash(*sid), is_same_sid, sid) != NULL)
        return STATUS_OK;
    if (!table_add(added, bytes_hash(*sid), sid))
        return STATUS_OUT_OF_MEMORY;
    return find_subject(r, *sid, client_subscription_count(&r->client) + table_count(added) - 1,
                        &subject);
}

static void refuse(struct peer *p, enum status st)
{
    if (st == STATUS_OUT_OF_MEMORY) {
        peer_close(p, st);
        return;
    }
    peer_log_refusal(p, st);
    peer_send(p, bytes_of_str(st == STATUS_DENIED ? "-NOPERM No permissions to access a channel\r\n"
                              : st == STATUS_LINE_TOO_LONG ? "-ERR channel name is too long\r\n"
                                                           : "-ERR too many subscriptions\r\n"));
}

/* Writes the confirmation for <name> into the buffer, with <ending> subscriptions fewer than the client has now. */
static void write_confirmation(struct redis_client *r, struct bytes name, uint32_t ending)
{
    struct redis_subscribing *s = r->subscribing;
    uint32_t count = s->action->kind == REDIS_SID_SHARD_CHANNEL
                         ? r->shard_channel_count
                         : client_subscription_count(&r->client) - r->shard_channel_count;

    s->buffer.len = 0;
    if (s->action->name != NULL)
        redis_put_confirmation(&s->buffer, r->is_resp3, s->action->name, name, count - ending);
}

static void warn_of_wide_pattern(const struct client *c, struct bytes pattern)
{
    if (!atomic_exchange(&c->account->has_logged_wide_pattern, true)) {
        log_event(LOG_WARN, "redis.wide_pattern",
                  "account=\"%s\" cid=%llu pattern=\"%.*s\" text=\"This pattern subscribes to all "
                  "subjects, so requests in the account time out instead of getting No Responders. "
                  "Set redis.separator, or give Redis clients an account of their own\"",
                  c->account->name, (unsigned long long)c->peer.cid, RESP_WORD(pattern));
    }
}

/* Closes the client after an error, since other names may be confirmed already. A reload between two steps can cause
 * one. */
static void add_name(struct redis_client *r, struct bytes sid)
{
    struct client *c = &r->client;
    struct subscription_request request = {.sid = sid, .queue = bytes_of("", 0)};

    if (client_find_subscription(c, sid) == NULL) {
        enum status st = find_subject(r, sid, client_subscription_count(c), &request.pattern);

        if (st == STATUS_OK)
            st = client_add_subscription(c, &request);
        if (st != STATUS_OK) {
            peer_close(&c->peer, st);
            return;
        }
        r->shard_channel_count += sid.data[0] == REDIS_SID_SHARD_CHANNEL;
        if (bytes_equal_str(request.pattern, ">"))
            warn_of_wide_pattern(c, bytes_after(sid, 1));
    }
    held_pongs_hold_output(c);
    write_confirmation(r, bytes_after(sid, 1), 0);
    redis_send(r, &r->subscribing->buffer);
}

/* The confirmation follows the messages that wait. False if these need another step: the client is suspended. */
static bool remove_name(struct redis_client *r, struct bytes sid)
{
    struct client *c = &r->client;
    struct subscription *sub = client_find_subscription(c, sid);
    bool is_shard_channel = sid.data[0] == REDIS_SID_SHARD_CHANNEL;

    write_confirmation(r, bytes_after(sid, 1), sub != NULL); /* <sid> may be a part of <sub> */
    if (sub != NULL) {
        client_limit_subscription(c, sub, 0);
        if (c->waiting != NULL && c->waiting->unsubscribed != NULL)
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
    struct client *c = &r->client;
    struct subscription *sub = c->waiting != NULL && c->waiting->unsubscribed != NULL
                                   ? c->waiting->unsubscribed
                                   : table_next(&c->subs, &s->at);

    if (sub != NULL) {
        if (s->action->kind == 0 || s->action->kind == subscription_sid(sub).data[0]) {
            s->has_found = s->has_ended_any = true;
            remove_name(r, subscription_sid(sub));
        }
    } else if (s->has_found) {
        s->at = 0;
        s->has_found = false;
    } else if (s->action->name == NULL) {
        redis_set_protocol(r, false);
        peer_send(&c->peer, bytes_of_str("+RESET\r\n"));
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

        if (st != STATUS_OK)
            refuse(&r->client.peer, st);
        return st == STATUS_OK;
    }
    return s->at < s->count;
}

static void run_command(struct redis_client *r)
{
    struct peer *p = &r->client.peer;

    while (!p->is_closing && advance(r)) {
        step_count_operation(p->shard);
        if (p->shard->step.is_over)
            client_session_yield(&r->client);
        if (p->is_suspended)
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
        peer_close(&r->client.peer, STATUS_OUT_OF_MEMORY);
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
    r->client.peer.active_ns = r->client.peer.shard->now_ns;
    run_command(r);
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

void redis_subscribe_resume(struct redis_client *r)
{
    struct shard *shard = r->client.peer.shard;
    struct account *payer;

    if (r->unfinished != REDIS_SUBSCRIBING)
        return;
    payer = step_set_payer(shard, r->client.account);
    run_command(r);
    client_session_end_input(&r->client);
    step_set_payer(shard, payer);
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
