/* replay: sends the last values of a store to a client. store_client.h declares the functions.
 *
 * A store can have millions of values, so a replay is only queued at first. Each replay_refill() then sends one
 * chunk, and the replay remembers where to go on. There are three cases:
 *
 * - A new subscription gets the matching values, the oldest first: send_by_time(). Its live messages are paused
 *   meanwhile. A value that changes before it was sent is left out, because the new value is among the paused
 *   messages.
 * - A request to $SYS.REQ.LAST_VALUE gets the values in the order of their subjects, and then a status:
 *   send_by_subject(). A request for one subject needs no replay, unless the client has to wait: answer_at_once().
 * - A snapshot reader (see struct reader) gets no live messages, which could make up for a value that was left out.
 *   It is served like a request, but without a reply subject or a status.
 *
 * docs/reference/protocol.md says what clients see. */
#include "node/features/values/reader.h"
#include "node/features/values/scan.h"

#include <stdlib.h>

/* The end of the answers to a request. The numbers are those of JetStream's direct get. */
#define END_OF_VALUES STATUS_LINE("204 EOB")
#define NO_VALUE STATUS_LINE("404 Message Not Found")

#define VISITS_MAX 500      /* values that one refill looks at */
#define VISITS_PER_REPLAY 4 /* what it costs to turn to the next replay */

/* The additional state of a replay that goes in the order of subjects. */
struct request {
    struct subject_key from; /* where the next chunk begins */
    struct bytes pattern;
    struct bytes reply; /* empty for a snapshot reader */
    char text[];        /* the bytes of <pattern> and <reply> */
};

/* The values that one subscription has yet to get. */
struct replay {
    struct replay *older; /* in the client's <replay_queue> */
    struct replay *newer;
    struct subscription *sub;
    struct store *store;
    struct request *request; /* NULL: it is for a new subscription, whose live messages follow */
    uint64_t number_max;     /* the update number at its start; later updates arrive live */
    uint64_t until_ns;       /* the newest time in the store at its first chunk; 0 before that */
    struct entry_key after;  /* the last entry that it has looked at */
    struct search *search;   /* see scan.h */
};

/* The state of one call of replay_refill(). */
struct chunk {
    struct store_client *owner;
    struct replay *replay;        /* the one that is being served */
    struct sub_interest interest; /* of that replay */
    uint64_t now_ns;
    uint64_t visits;  /* the work so far: see VISITS_MAX */
    uint64_t matches; /* values that matched the pattern: see <hits> in scan.h */
};

/* --- adding and removing ---------------------------------------------------------------------- */

static uint32_t hash_of(const struct subscription *sub)
{
    return bytes_hash(subscription_view(sub).sid);
}

static bool is_replay_to(const void *item, const void *sub)
{
    return ((const struct replay *)item)->sub == sub;
}

static size_t bytes_of_replay(const struct replay *r)
{
    return sizeof *r + (r->request == NULL
                            ? 0
                            : sizeof *r->request + r->request->pattern.len + r->request->reply.len);
}

/* Adds a copy of <model>. False when out of memory. */
static bool add_replay(const struct replay *model)
{
    struct store_client *sc = store_client_get(subscription_view(model->sub).client);
    struct replay *r = sc == NULL ? NULL : malloc(sizeof *r);

    if (r == NULL || !table_add(&sc->replays, hash_of(model->sub), r)) {
        free(r);
        return false;
    }
    *r = *model;
    QUEUE_ADD(&sc->replay_queue, r);
    if (r->request != NULL)
        sc->request_count++;
    sc->replay_bytes += (uint32_t)bytes_of_replay(r);
    return true;
}

/* Adds a replay that goes in the order of subjects. Copies both texts. False when out of memory. */
static bool add_request(struct replay model, struct bytes pattern, struct bytes reply)
{
    struct request *request = model.request = malloc(sizeof *request + pattern.len + reply.len);

    if (request == NULL)
        return false;
    request->pattern = bytes_of(memcpy(request->text, pattern.data, pattern.len), pattern.len);
    request->reply =
        bytes_of(memcpy(request->text + pattern.len, reply.data, reply.len), reply.len);
    request->from.len = 0;
    if (add_replay(&model))
        return true;
    free(request);
    return false;
}

static void remove_replay(struct store_client *sc, struct replay *r)
{
    QUEUE_REMOVE(&sc->replay_queue, r);
    table_remove(&sc->replays, hash_of(r->sub), r);
    if (r->request != NULL)
        sc->request_count--;
    sc->replay_bytes -= (uint32_t)bytes_of_replay(r);
    search_drop(r->store, &r->search);
    free(r->request);
    free(r);
}

static struct replay *find_replay(const struct store_client *sc, const struct subscription *sub)
{
    return sub == NULL ? sc->replay_queue.oldest
                       : table_find(&sc->replays, hash_of(sub), is_replay_to, sub);
}

bool replay_is_running(const struct store_client *sc, const struct subscription *sub)
{
    return find_replay(sc, sub) != NULL;
}

void replay_forget(struct store_client *sc, const struct subscription *sub)
{
    for (struct replay *r; (r = find_replay(sc, sub)) != NULL;)
        remove_replay(sc, r);
}

/* --- a new subscription ----------------------------------------------------------------------- */

/* A visitor for client_find_interest(), which copies the interest. */
static bool copy_interest(const struct sub_interest *interest, void *copy)
{
    *(struct sub_interest *)copy = *interest;
    return true;
}

bool replay_begin(struct subscription *sub, bool is_repeated)
{
    struct client *client = subscription_view(sub).client;
    struct store_client *sc = store_client_of(client);
    struct reader *reader = reader_find(sc, sub);
    struct replay model = {.sub = sub, .store = store_of(client_view(client).account)};
    struct sub_interest interest;
    unsigned kinds;

    /* A repeated subscription starts over. Each unfinished replay has paused it once. */
    for (struct replay *r; sc != NULL && (r = find_replay(sc, sub)) != NULL;) {
        remove_replay(sc, r);
        subscription_resume(sub);
    }
    if (model.store == NULL || !client_find_interest(client, sub, copy_interest, &interest))
        return true;
    kinds = rules_overlapped(model.store, interest.pattern) &
            ~(interest.takes_retained ? 0 : 1U << SEQUENCE_RETAINED);
    if (kinds == 0)
        return true;
    if (reader != NULL && reader->state == READER_SUBSCRIBING &&
        (kinds & 1U << SEQUENCE_VALUES) != 0)
        reader->has_values = true;
    if (reader != NULL && reader->is_snapshot)
        return add_request(model, interest.pattern, bytes_of("", 0));
    /* The subscription is already in the account's interest table, so all updates with higher numbers reach it live.
     * The replay covers the lower numbers. A new subscription must drop those if they are still on their way from
     * another shard, or it would get them twice. */
    model.number_max = ++model.store->node->number;
    return subscription_pause(sub, is_repeated ? 0 : model.number_max) && add_replay(&model);
}

/* Counts one unit of work. Returns false if the chunk must end: it has worked enough, or the outbox is full. */
static bool count_visit(struct chunk *chunk)
{
    return chunk->visits++ < VISITS_MAX && client_has_room(chunk->owner->client);
}

/* Whether a reader is going to send the history to this subscription. The history includes the values that are history
 * messages, so the replay must leave these out. */
static bool gets_history(const struct chunk *chunk)
{
    return reader_reads(chunk->owner->client, chunk->interest.sub) &&
           !reader_find(chunk->owner, chunk->interest.sub)->was_live;
}

/* Whether the rules that concern the subscription have only history messages. A reader then needs no replay at all. */
static bool history_has_all_values(const struct chunk *chunk)
{
    for (const struct rule *rule = chunk->replay->store->rules; rule != NULL; rule = rule->next) {
        if (rule->sets[MESSAGES].used.count > (rule->history_max > 0 ? rule->history_count : 0) &&
            (rule->is_retained
                 ? chunk->interest.takes_retained || chunk->replay->store->reviewed != NULL
                 : subject_overlap(rule->pattern, chunk->interest.pattern)))
            return false;
    }
    return true;
}

/* Sends the value of <s>, which may be NULL, if it matches and the client may receive it. Returns whether it did. */
static bool send_value(struct chunk *chunk, const struct subject *s)
{
    const struct request *request = chunk->replay->request;
    bool is_answer = request != NULL && request->reply.len > 0;

    if (!subject_is_visible(chunk->replay->store, s, chunk->now_ns,
                            chunk->interest.takes_retained) ||
        !subject_matches(chunk->interest.pattern, subject_name(s)))
        return false;
    chunk->matches++;
    if (!is_answer && s->value->is_history && s->rule->history_max > 0 && gets_history(chunk))
        return false;
    if (!sub_interest_accepts(&chunk->interest, subject_name(s), &chunk->visits))
        return false;
    store_client_send_entry(
        chunk->interest.sub,
        (struct outgoing){.subject = is_answer ? request->reply : subject_name(s)}, s->value,
        chunk->now_ns,
        (struct headers_field){is_answer ? LAST_VALUE_SUBJECT_HEADER : NULL, subject_name(s)});
    return true;
}

/* Sends the next values to a new subscription. Needs the lock. Returns true if the replay is complete. */
static bool send_by_time(struct chunk *chunk)
{
    struct replay *r = chunk->replay;
    const struct entry *e;
    struct scan scan;

    if (gets_history(chunk) && history_has_all_values(chunk))
        return true;
    if (r->until_ns == 0)
        r->until_ns = r->store->sequences.newest_ns;
    scan_init(&scan, r->store, SCAN_VALUES, &r->search);
    scan_add_pattern(&scan, chunk->interest.pattern);
    scan_choose(&scan);
    chunk->matches = 0;
    scan_begin(&scan, r->after, SCAN_FORWARD);
    while ((e = scan_next(&scan)) != NULL && e->time_ns <= r->until_ns && count_visit(chunk)) {
        r->after = entry_key_of(e);
        if (e == e->subject->value && e->subject->number < r->number_max)
            send_value(chunk, e->subject);
    }
    chunk->visits += scan.visits;
    scan.hits = chunk->matches;
    r->search = scan_end(&scan);
    return e == NULL ? !scan.is_paused : e->time_ns > r->until_ns;
}

/* --- a request -------------------------------------------------------------------------------- */

static const char *last_status(struct bytes pattern)
{
    return subject_has_wildcard(pattern) ? END_OF_VALUES : NO_VALUE;
}

/* Answers a request for one subject without a replay. Does nothing if the inbox has had its maximum. */
static void answer_at_once(struct store *store, struct subscription *inbox, struct bytes reply,
                           struct bytes subject)
{
    struct client *client = subscription_view(inbox).client;
    uint64_t now_ns = shard_view(client_view(client).shard).now_ns;
    struct sub_interest interest;
    const struct subject *s;

    if (!client_find_interest(client, inbox, copy_interest, &interest))
        return;
    account_lock_read(&store->lock);
    s = subject_find(store, subject);
    if (subject_is_visible(store, s, now_ns, false) &&
        sub_interest_accepts(&interest, subject, &(uint64_t){})) {
        store_client_send_entry(inbox, (struct outgoing){.subject = reply}, s->value, now_ns,
                                (struct headers_field){LAST_VALUE_SUBJECT_HEADER, subject});
    } else {
        subscription_send_stored(
            inbox, (struct outgoing){.subject = reply, .headers = bytes_of_str(NO_VALUE)}, nullptr);
    }
    account_lock_read_end(&store->lock);
}

bool replay_request(struct subscription *inbox, struct bytes reply, struct bytes pattern)
{
    struct client *client = subscription_view(inbox).client;
    struct store *store = store_of(client_view(client).account);
    const struct store_client *sc = store_client_of(client);
    enum status refusal = store_client_check_request(client, pattern);

    if (refusal != STATUS_OK) {
        store_client_refuse_request(inbox, reply, refusal);
        return true;
    }
    if (store != nullptr && (sc == nullptr || !replay_is_running(sc, nullptr)) &&
        client_has_room(client) && !subject_has_wildcard(pattern)) {
        answer_at_once(store, inbox, reply, pattern);
        return true;
    }
    if ((rules_overlapped(store, pattern) & ~(1U << SEQUENCE_RETAINED)) == 0 ||
        pattern.len > LAST_VALUE_SUBJECT_MAX) {
        subscription_deliver(
            inbox,
            &(struct outgoing){.subject = reply, .headers = bytes_of_str(last_status(pattern))});
        return true;
    }
    return add_request((struct replay){.sub = inbox, .store = store}, pattern, reply);
}

/* Sends the next values for a request. Needs the lock. Returns true if the replay is complete.
 *
 * An update between two chunks moves a value in the order of time, but not in the order of subjects. So only this
 * order visits each subject exactly once. */
static bool send_by_subject(struct chunk *chunk)
{
    struct replay *r = chunk->replay;
    struct bytes pattern = chunk->interest.pattern = r->request->pattern;
    struct bytes prefix = subject_literal_prefix(pattern);
    /* A reload may have changed the permissions. */
    bool is_allowed =
        r->request->reply.len == 0 || store_client_may_subscribe(chunk->owner->client, pattern);
    const struct subject *s;

    if (r->request->reply.len == 0 && gets_history(chunk) && history_has_all_values(chunk))
        return true;
    /* A subject without wildcards is answered by its value alone, without a status. */
    if (is_allowed && prefix.len == pattern.len &&
        send_value(chunk, subject_find(r->store, pattern)))
        return true;
    while (is_allowed && prefix.len < pattern.len &&
           (s = subject_seek(r->store, pattern, &r->request->from)) != NULL) {
        send_value(chunk, s);
        if (!count_visit(chunk))
            return false;
    }
    if (r->request->reply.len == 0)
        return true;
    subscription_send_stored(r->sub,
                             (struct outgoing){.subject = r->request->reply,
                                               .headers = bytes_of_str(last_status(pattern))},
                             NULL);
    return true;
}

/* --- chunks ----------------------------------------------------------------------------------- */

void replay_refill(struct store_client *sc)
{
    struct shard *shard = client_view(sc->client).shard;
    struct chunk chunk = {.owner = sc, .now_ns = shard_view(shard).now_ns};

    for (struct replay *r;
         (r = chunk.replay = sc->replay_queue.oldest) != NULL && count_visit(&chunk);
         chunk.visits += VISITS_PER_REPLAY) {
        /* The replay ends if the subscription has had its maximum. */
        bool is_done = !client_find_interest(sc->client, r->sub, copy_interest, &chunk.interest);

        account_lock_read(&r->store->lock);
        is_done = is_done || (r->request == NULL ? send_by_time(&chunk) : send_by_subject(&chunk));
        account_lock_read_end(&r->store->lock);
        if (is_done && r->request == NULL)
            subscription_resume(r->sub);
        if (is_done) {
            remove_replay(sc, r);
        } else if (!chunk.interest.takes_retained) {
            /* Replays take turns, except in MQTT. Devices take a message for a later filter as the end of the
             * retained messages. */
            QUEUE_REMOVE(&sc->replay_queue, r);
            QUEUE_ADD(&sc->replay_queue, r);
        }
    }
    shard_count_work(shard, min_of(chunk.visits, VISITS_MAX));
}
