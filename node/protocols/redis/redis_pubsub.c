/* redis_pubsub: the command PUBSUB.
 *
 * NUMSUB and SHARDNUMSUB count the whole cluster (subscriber_count.h), one channel after the other. CHANNELS,
 * SHARDCHANNELS and NUMPAT search the subscriptions of the account on this node, in steps (step.h). The client is
 * waiting meanwhile, so its answers keep their order. It still receives messages.
 *
 * CHANNELS and SHARDCHANNELS also list the subjects in which other nodes have interest. That may include NATS
 * subscribers, since interest does not name a protocol. NUMPAT cannot count the patterns of other nodes, since many
 * patterns share one wildcard subject.
 *
 * A client learns nothing about a subject to which it may neither publish nor subscribe. End users may not use the
 * command at all, because it causes work on all nodes.
 *
 * Ownership  The client owns its unfinished command, with a copy of the arguments.
 * Threads    The client's shard. No batch may be pending.
 * Limits     More than REDIS_NUMSUB_CHANNELS_MAX channels are an error. A search ends at REDIS_FOUND_MAX names, or at
 *            REDIS_FOUND_BYTES_MAX. It leaves out a channel that its pattern does not match within FILTER_STEPS_MAX. */
#include "node/protocols/redis/redis_client.h"

#include "lib/nats/subject.h"
#include "node/auth/user.h"
#include "node/broker/api/store.h"
#include "node/config/permissions.h"
#include "node/protocols/redis/redis_names.h"
#include "node/protocols/redis/subscriber_count.h"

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
    struct subscriber_search search; /* first */
    /* The client's; it is set again in each step, since a reload can replace it. */
    const struct user *user;
    const struct subcommand *subcommand;
    struct resp_command arguments; /* their text follows */
    struct buffer out;             /* the elements of the answer so far */
    size_t element_count;
    uint64_t charge; /* set in each pause */
    size_t bytes;    /* that it has allocated, without <out> */

    const struct count_question *question; /* that it waits for */
    uint64_t subscribers;                  /* of the current channel */
    bool is_counting;                      /* that number is not in <out> yet */

    char separator;
    bool has_other_patterns; /* another node has a wildcard */
    struct table found;      /* struct bytes, each followed by its text */
    char text[];
};

static bool may_know(const struct user *user, struct bytes subject)
{
    const struct permissions *p = user == NULL ? NULL : user->permissions;

    return p == NULL || permissions_may_publish(p, subject) ||
           permissions_may_subscribe(p, subject, bytes_of("", 0)) != SUBSCRIBE_DENIED;
}

/* --- NUMSUB ----------------------------------------------------------------------------------- */

static void on_counted(struct client *c, const struct count_question *question, uint64_t count)
{
    const struct redis_client *r = client_state(c);
    struct redis_pubsub *s = r->unfinished == REDIS_PUBSUB ? r->pubsub : NULL;

    if (s == NULL || s->question != question || client_view(c).is_closing)
        return;
    s->question = NULL;
    s->subscribers += count;
    client_sleep(c, 0);
}

/* Appends the count of the previous channel, and begins to count the next. A question without an answer counts as one
 * subscriber. Returns false after the last channel. */
static bool count_next(struct redis_client *r)
{
    struct redis_pubsub *s = r->pubsub;
    struct session_view session = session_view(r->client);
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
    if (channel.len > session.control_line_max ||
        (room = buffer_reserve(&s->out, REDIS_SUBJECT_BYTES_MAX(channel.len))) == NULL)
        return true;
    subject = redis_channel_to_subject(channel, redis_separator(session.options)[0], room);
    if (may_know(s->user, subject))
        s->question = subscriber_count_ask(r->client, s->subcommand->kind, subject, &s->subscribers,
                                           on_counted);
    if (s->question != NULL)
        client_sleep(r->client, QUESTION_NS);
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

static void note_if_matching(struct redis_pubsub *s, struct bytes subject, struct bytes name)
{
    struct resp_command pattern = s->arguments;
    uint64_t steps = 0;

    if (!is_full(s) && may_know(s->user, subject) &&
        (pattern.count == 0 ||
         redis_pattern_matches(resp_take(&pattern), name, &steps, FILTER_STEPS_MAX)))
        note_name(s, name);
    s->search.visits += (steps + name.len) / FILTER_STEPS_PER_VISIT;
}

/* Leaves out the subjects of the system, and inboxes: their names would let a client forge replies. */
static void look_at_node(struct subscriber_search *search, uint64_t cid, struct bytes subject)
{
    struct redis_pubsub *s = (struct redis_pubsub *)search;
    char text[CONTROL_LINE_BYTES_MAX];
    struct bytes channel;

    (void)cid;
    if (subject.data[0] == '$' || storable_excludes(subject))
        return;
    if (subject_has_wildcard(subject))
        s->has_other_patterns = true;
    else if (s->subcommand->kind != REDIS_SID_PATTERN && subject.len <= sizeof text &&
             redis_subject_to_channel(subject, s->separator, text, &channel))
        note_if_matching(s, subject, channel);
}

static bool look_at(struct subscriber_search *search, const struct subscription *sub)
{
    struct redis_pubsub *s = (struct redis_pubsub *)search;
    struct subscription_view view = subscription_view(sub);

    if (view.sid.data[0] != s->subcommand->kind)
        return true;
    note_if_matching(s, view.pattern, bytes_after(view.sid, 1));
    /* Whether to visit this subject's other subscriptions. They all have the same channel, but may have different
     * patterns. */
    return s->subcommand->kind == REDIS_SID_PATTERN && !is_full(s);
}

static bool search_on(struct redis_client *r)
{
    return account_search(client_view(r->client).account, &r->pubsub->search) &&
           !is_full(r->pubsub);
}

/* --- a command -------------------------------------------------------------------------------- */

static void send_answer(struct client *c, const struct redis_pubsub *s)
{
    char text[32];
    struct buffer head = buffer_over(text, sizeof text);
    bool is_list = s->subcommand->kind != REDIS_SID_PATTERN;

    if (!is_list && s->has_other_patterns &&
        !client_note_unsupported(c, bytes_of_str("numpat"), MOSTLY_HARMLESS,
                                 "PUBSUB NUMPAT counts the patterns of only one node"))
        return;
    if (s->out.has_failed)
        client_close(c, STATUS_OUT_OF_MEMORY);
    if (is_list)
        resp_put_array(&head, s->element_count);
    else
        resp_put_integer(&head, s->element_count);
    client_send(c, buffer_bytes(&head));
    if (is_list && s->out.len > 0)
        client_send(c, buffer_bytes(&s->out));
}

void redis_pubsub_resume(struct redis_client *r)
{
    struct redis_pubsub *s = r->pubsub;

    if (r->unfinished != REDIS_PUBSUB)
        return;
    s->user = client_view(r->client).user;
    while (s->subcommand->advance(r)) {
        shard_count_work(client_view(r->client).shard, 1 + s->search.visits);
        if (!client_goes_on(r->client)) {
            redis_set_charge(r, &s->charge, s->bytes + s->out.cap);
            return;
        }
    }
    send_answer(r->client, s);
    redis_pubsub_end(r);
}

static void begin_subcommand(struct redis_client *r, const struct subcommand *subcommand,
                             const struct resp_command *arguments)
{
    struct bytes rest = arguments->rest;
    struct redis_pubsub *s = malloc(sizeof *s + rest.len);

    if (s == NULL) {
        client_close(r->client, STATUS_OUT_OF_MEMORY);
        return;
    }
    *s = (struct redis_pubsub){
        .search = {.format = &redis_message_format, .on_client = look_at, .on_node = look_at_node},
        .separator = redis_separator(session_view(r->client).options)[0],
        .subcommand = subcommand,
        .arguments = *arguments,
        .bytes = sizeof *s + rest.len};
    s->arguments.rest.data = memcpy(s->text, rest.data, rest.len);
    buffer_init(&s->out, SIZE_MAX / 4);
    r->pubsub = s;
    r->unfinished = REDIS_PUBSUB;
    redis_pubsub_resume(r);
}

bool redis_pubsub(struct redis_client *r, struct resp_command *command, struct buffer *out)
{
    static const struct subcommand subcommands[] = {
        {"pubsub|numsub", UINT32_MAX, REDIS_SID_CHANNEL, count_next},
        {"pubsub|shardnumsub", UINT32_MAX, REDIS_SID_SHARD_CHANNEL, count_next},
        {"pubsub|channels", 1, REDIS_SID_CHANNEL, search_on},
        {"pubsub|shardchannels", 1, REDIS_SID_SHARD_CHANNEL, search_on},
        {"pubsub|numpat", 0, REDIS_SID_PATTERN, search_on}};
    const struct user *user = client_view(r->client).user;
    const struct subcommand *found = NULL;
    struct bytes word = resp_take(command);

    for (size_t i = 0; i < sizeof subcommands / sizeof subcommands[0]; i++) {
        if (bytes_equal_nocase(word, subcommands[i].name + strlen("pubsub|")))
            found = &subcommands[i];
    }
    if (user != NULL && user->is_end_user)
        resp_put_error(out, "NOPERM end users have no permissions to run the 'pubsub' command");
    else if (found == NULL)
        redis_put_unknown_subcommand(out, "PUBSUB", word);
    else if (command->count > found->arguments_max)
        redis_put_wrong_count(out, found->name);
    else if (command->count > REDIS_NUMSUB_CHANNELS_MAX)
        resp_put_error(out, "ERR too many channels (at most %d)", REDIS_NUMSUB_CHANNELS_MAX);
    else
        begin_subcommand(r, found, command);
    return true;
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
