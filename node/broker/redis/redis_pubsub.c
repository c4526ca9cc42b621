#include "node/broker/redis/redis_pubsub.h"

#include "lib/redis/redis_commands.h"
#include "lib/redis/redis_names.h"
#include "node/auth/permissions.h"
#include "node/broker/account/account.h"
#include "node/broker/account/subscription.h"
#include "node/broker/redis/redis_client.h"
#include "node/broker/redis/redis_subscribe.h"
#include "node/broker/session/client_session.h"
#include "node/broker/session/subscriber_count.h"
#include "node/broker/shard/shard.h"

#include <stdlib.h>

#define QUESTION_NS (5 * SUBSCRIBER_COUNT_NS) /* only reached if the home shard stands still */

struct subcommand {
    const char *name;
    uint32_t arguments_max;
    char kind;                               /* of the subscriptions */
    bool (*advance)(struct redis_client *r); /* does a small part; false at the end */
};

/* An unfinished command. */
struct redis_pubsub {
    const struct subcommand *subcommand;
    struct resp_command arguments; /* their text follows */
    struct buffer out;             /* the elements of the answer so far */
    size_t element_count;
    struct redis_charge charge; /* set in each pause */
    size_t bytes;               /* that it has allocated, without <out> */

    const struct count_question *question; /* that it waits for */
    uint64_t subscribers;                  /* of the current channel */
    bool is_counting;                      /* that number is not in <out> yet */

    struct interest_walk walk;
    uint64_t visits;    /* in its current part */
    struct table found; /* struct bytes, each followed by its text */
    char text[];
};

static bool may_know(const struct client *c, struct bytes subject)
{
    const struct permissions *p = c->login.permissions;

    return p == NULL || permissions_may_publish(p, subject) ||
           permissions_may_subscribe(p, subject, bytes_of("", 0)) != SUBSCRIBE_DENIED;
}

/* --- NUMSUB ----------------------------------------------------------------------------------- */

static void on_counted(struct client *c, const struct count_question *question, uint64_t count)
{
    const struct redis_client *r = redis_client_of(&c->peer);
    struct redis_pubsub *s = r->unfinished == REDIS_PUBSUB ? r->pubsub : NULL;

    if (s == NULL || s->question != question || c->peer.is_closing)
        return;
    s->question = NULL;
    s->subscribers += count;
    if (!peer_suspend_until(&c->peer, c->peer.shard->now_ns))
        peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
}

static bool count_next(struct redis_client *r)
{
    struct redis_pubsub *s = r->pubsub;
    struct peer *p = &r->client.peer;
    struct bytes channel, subject;
    char *room;

    if (s->is_counting)
        resp_put_integer(&s->out, s->subscribers + (s->question != NULL));
    s->question = NULL;
    s->subscribers = 0;
    s->is_counting = s->arguments.count > 0;
    if (!s->is_counting)
        return false;
    channel = resp_take(&s->arguments);
    resp_put_string(&s->out, channel);
    s->element_count += 2;
    if (channel.len > p->limits.control_line_max ||
        (room = buffer_reserve(&s->out, REDIS_SUBJECT_BYTES_MAX(channel.len))) == NULL)
        return true;
    subject =
        redis_channel_to_subject(channel, options_redis_separator(p->shard->options)[0], room);
    if (may_know(&r->client, subject))
        s->question = subscriber_count_ask(&r->client, s->subcommand->kind, subject,
                                           &s->subscribers, on_counted);
    if (s->question != NULL && !peer_suspend_until(p, p->shard->now_ns + QUESTION_NS))
        peer_close(p, STATUS_OUT_OF_MEMORY);
    return true;
}

/* --- CHANNELS and NUMPAT ---------------------------------------------------------------------- */

static bool is_same_name(const void *item, const void *key)
{
    return bytes_equal(*(const struct bytes *)item, *(const struct bytes *)key);
}

static bool is_full(const struct redis_pubsub *s)
{
    return s->element_count == REDIS_FOUND_MAX || s->out.len >= REDIS_FOUND_BYTES_MAX ||
           s->out.has_failed;
}

static void note_name(struct redis_pubsub *s, struct bytes name)
{
    uint32_t hash = bytes_hash(name);
    struct bytes *copy;

    if (table_find(&s->found, hash, is_same_name, &name) != NULL)
        return;
    copy = malloc(sizeof *copy + name.len);
    if (copy != NULL)
        *copy = bytes_of(memcpy(copy + 1, name.data, name.len), name.len);
    if (copy == NULL || !table_add(&s->found, hash, copy)) {
        free(copy);
        s->out.has_failed = true;
    }
    s->bytes += 3 * sizeof *copy + name.len; /* with its share of the table */
    resp_put_string(&s->out, name);
    s->element_count++;
}

static bool look_at(struct interest_entry *entry, void *arg)
{
    struct redis_client *r = arg;
    struct redis_pubsub *s = r->pubsub;
    const struct subscription *sub = subscription_of(entry);
    struct resp_command pattern = s->arguments;
    uint64_t steps = 0;
    struct bytes name;

    s->visits++;
    if (subscriber_count_kind(sub) != s->subcommand->kind)
        return true;
    name = bytes_after(subscription_sid(sub), 1);
    if (may_know(&r->client, subscription_pattern(sub)) &&
        (pattern.count == 0 ||
         redis_pattern_matches_within(resp_take(&pattern), name, &steps, FILTER_STEPS_MAX)))
        note_name(s, name);
    s->visits += (steps + name.len) / FILTER_STEPS_A_VISIT;
    /* A subject has only one channel, but many patterns. */
    return s->subcommand->kind == REDIS_SID_PATTERN && !is_full(s);
}

static bool search_on(struct redis_client *r)
{
    struct account *account = r->client.account;
    bool goes_on;

    r->pubsub->visits = 0;
    account_read(account);
    goes_on = interest_walk_on(&account->interest, &r->pubsub->walk, look_at, r);
    account_read_end(account);
    step_count(r->client.peer.shard, r->pubsub->visits);
    return goes_on && !is_full(r->pubsub);
}

/* --- a command -------------------------------------------------------------------------------- */

static void send_answer(struct peer *p, const struct redis_pubsub *s)
{
    char text[32];
    struct buffer head = buffer_over(text, sizeof text);
    bool is_list = s->subcommand->kind != REDIS_SID_PATTERN;

    if (s->out.has_failed)
        peer_close(p, STATUS_OUT_OF_MEMORY);
    if (is_list)
        resp_put_array(&head, s->element_count);
    else
        resp_put_integer(&head, s->element_count);
    peer_send(p, buffer_bytes(&head));
    if (is_list && s->out.len > 0)
        peer_send(p, buffer_bytes(&s->out));
}

static void run_subcommand(struct redis_client *r)
{
    struct peer *p = &r->client.peer;

    while (!p->is_closing && r->pubsub->subcommand->advance(r)) {
        if (step_is_over(p->shard, 1))
            client_session_yield(&r->client);
        if (p->is_suspended) {
            redis_set_charge(r, &r->pubsub->charge, r->pubsub->bytes + r->pubsub->out.cap);
            return;
        }
    }
    send_answer(p, r->pubsub);
    redis_pubsub_end(r);
}

static void begin_subcommand(struct redis_client *r, const struct subcommand *subcommand,
                             const struct resp_command *arguments)
{
    struct bytes rest = arguments->rest;
    struct redis_pubsub *s = malloc(sizeof *s + rest.len);

    if (s == NULL) {
        peer_close(&r->client.peer, STATUS_OUT_OF_MEMORY);
        return;
    }
    *s = (struct redis_pubsub){
        .subcommand = subcommand, .arguments = *arguments, .bytes = sizeof *s + rest.len};
    s->arguments.rest.data = memcpy(s->text, rest.data, rest.len);
    buffer_init(&s->out, SIZE_MAX / 4);
    r->pubsub = s;
    r->unfinished = REDIS_PUBSUB;
    run_subcommand(r);
}

bool redis_pubsub(struct redis_client *r, struct resp_command *command, struct buffer *out)
{
    static const struct subcommand subcommands[] = {
        {"pubsub|numsub", UINT32_MAX, REDIS_SID_CHANNEL, count_next},
        {"pubsub|shardnumsub", UINT32_MAX, REDIS_SID_SHARD_CHANNEL, count_next},
        {"pubsub|channels", 1, REDIS_SID_CHANNEL, search_on},
        {"pubsub|shardchannels", 1, REDIS_SID_SHARD_CHANNEL, search_on},
        {"pubsub|numpat", 0, REDIS_SID_PATTERN, search_on}};
    const struct subcommand *found = NULL;
    struct bytes word = resp_take(command);

    for (size_t i = 0; i < sizeof subcommands / sizeof subcommands[0]; i++) {
        if (bytes_equal_nocase(word, subcommands[i].name + strlen("pubsub|")))
            found = &subcommands[i];
    }
    if (found == NULL)
        redis_put_unknown_subcommand(out, "pubsub", word);
    else if (command->count > found->arguments_max)
        redis_put_wrong_count(out, found->name);
    else if (command->count > REDIS_NUMSUB_CHANNELS_MAX)
        resp_put_error(out, "ERR too many channels (at most %d)", REDIS_NUMSUB_CHANNELS_MAX);
    else
        begin_subcommand(r, found, command);
    return true;
}

void redis_pubsub_resume(struct redis_client *r)
{
    struct shard *shard = r->client.peer.shard;
    struct account *payer;

    if (r->unfinished != REDIS_PUBSUB)
        return;
    payer = step_set_payer(shard, r->client.account);
    run_subcommand(r);
    step_set_payer(shard, payer);
}

void redis_pubsub_end(struct redis_client *r)
{
    void *name;

    if (r->unfinished != REDIS_PUBSUB)
        return;
    for (uint32_t at = 0; (name = table_next(&r->pubsub->found, &at)) != NULL;)
        free(name);
    redis_set_charge(r, &r->pubsub->charge, 0);
    table_fini(&r->pubsub->found);
    buffer_fini(&r->pubsub->out);
    free(r->pubsub);
    r->unfinished = REDIS_NOTHING;
}
