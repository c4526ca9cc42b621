/* Sends last values to a new subscription, the oldest first, or to a request, in the order of their subjects.
 *
 * The live messages of the subscription wait meanwhile. A value that changes before it was sent is left out, since the
 * new one is among these. docs/reference/protocol.md has the rules. */
#include "node/config/permissions.h"
#include "node/features/values/reader.h"
#include "node/features/values/scan.h"

#include <stdlib.h>

/* The end of the answers to a request. The numbers are those of JetStream's direct get. */
#define STATUS_LINE(text) HEADERS_VERSION " " text "\r\n\r\n"
#define END_OF_VALUES STATUS_LINE("204 EOB")
#define BAD_PATTERN STATUS_LINE("400 Expected A Subject As Payload")
#define DENIED STATUS_LINE("403 Permissions Violation")
#define NO_VALUE STATUS_LINE("404 Message Not Found")
#define TOO_MANY STATUS_LINE("429 Too Many Requests")

#define VISITS_MAX 500 /* values that one refill looks at */
#define VISITS_A_TURN 4

struct request {
    struct subject_key from;
    struct bytes pattern;
    struct bytes reply; /* empty: it is for a reader that wants nothing live */
    char text[];
};

/* The values of one store for one feed or request. */
struct replay {
    struct replay *older;
    struct replay *newer;
    struct subscription *sub;
    struct store *store;     /* it holds the account */
    struct request *request; /* NULL: it is for a new subscription, whose live messages follow */
    uint64_t feed_id;
    uint64_t number_max; /* later changes arrive live */
    uint64_t until_ns;   /* of the newest entry at its first turn; 0: it has had none */
    struct entry_key after;
    struct search *search; /* see scan.h */
};

/* One turn of a replay. */
struct turn {
    struct guest *guest;
    struct replay *replay;
    struct feed feed;
    uint64_t now_ns;
    uint64_t visits;
    uint64_t matches; /* of values with the pattern */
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
    struct guest *guest = guest_get(subscription_view(model->sub).client);
    struct replay *r = guest == NULL ? NULL : malloc(sizeof *r);

    if (r == NULL || !table_add(&guest->replays, hash_of(model->sub), r)) {
        free(r);
        return false;
    }
    *r = *model;
    account_ref(r->store->account);
    QUEUE_ADD(guest, r);
    if (r->request != NULL)
        guest->request_count++;
    guest->replay_bytes += (uint32_t)bytes_of_replay(r);
    return true;
}

/* The same for one in the order of subjects. */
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

static void remove_replay(struct guest *guest, struct replay *r)
{
    QUEUE_REMOVE(guest, r);
    table_remove(&guest->replays, hash_of(r->sub), r);
    if (r->request != NULL)
        guest->request_count--;
    guest->replay_bytes -= (uint32_t)bytes_of_replay(r);
    search_drop(r->store, &r->search);
    account_unref(r->store->account);
    free(r->request);
    free(r);
}

static struct replay *find_replay(const struct guest *guest, const struct subscription *sub)
{
    return sub == NULL ? guest->oldest
                       : table_find(&guest->replays, hash_of(sub), is_replay_to, sub);
}

bool replay_is_running(const struct guest *guest, const struct subscription *sub)
{
    return find_replay(guest, sub) != NULL;
}

void replay_forget(struct guest *guest, const struct subscription *sub)
{
    for (struct replay *r; (r = find_replay(guest, sub)) != NULL;)
        remove_replay(guest, r);
}

/* --- a new subscription ----------------------------------------------------------------------- */

struct beginning {
    uint64_t number; /* 0: not taken yet */
    bool is_repeated;
};

/* True when out of memory. */
static bool begin_feed(const struct feed *feed, void *arg)
{
    struct beginning *b = arg;
    struct store *store = store_of(feed->account);
    unsigned kinds =
        rules_overlapped(store, feed->pattern) & ~(feed->takes_retained ? 0 : 1U << RUN_RETAINED);
    struct reader *reader = reader_find(guest_of(subscription_view(feed->sub).client), feed->sub);
    struct replay model = {.sub = feed->sub, .store = store, .feed_id = feed_id(feed)};

    if (store == NULL || kinds == 0)
        return false;
    if (reader != NULL && reader->state == READER_SUBSCRIBING && (kinds & 1U << RUN_VALUES) != 0)
        reader->has_values = true;
    if (reader != NULL && reader->wants_nothing_live)
        return !add_request(model, feed->pattern, bytes_of("", 0));
    /* It is in the interest by now, so it gets the messages of all higher numbers. */
    if (b->number == 0)
        b->number = ++store->node->number;
    model.number_max = b->number;
    return !subscription_pause(feed->sub, b->is_repeated ? 0 : b->number) || !add_replay(&model);
}

bool replay_begin(struct subscription *sub, bool is_repeated)
{
    struct client *client = subscription_view(sub).client;
    struct guest *guest = guest_of(client);

    for (struct replay *r; guest != NULL && (r = find_replay(guest, sub)) != NULL;) {
        remove_replay(guest, r);
        subscription_resume(sub);
    }
    return !client_find_feed(client, sub, begin_feed,
                             &(struct beginning){.is_repeated = is_repeated});
}

static bool goes_on(struct turn *turn)
{
    return turn->visits++ < VISITS_MAX && client_has_room(turn->guest->client);
}

/* Whether it has a value that is not just waiting to be freed. */
static bool is_visible(const struct turn *turn, const struct subject *s)
{
    const struct rule *rule = subject_has_value(s) ? s->rule : NULL;

    if (rule != NULL && turn->replay->store->reviewed != NULL)
        rule = rules_find(turn->replay->store, subject_name(s));
    return rule != NULL &&
           entry_age_ns(s->value, turn->now_ns) <
               min_of(rule->max_age_ns, entry_expiry_ns(s->value)) &&
           (!rule->is_retained || (turn->feed.takes_retained && rule == s->rule));
}

/* A reader gets kept values with the history. */
static bool gets_history(const struct turn *turn)
{
    return reader_reads(turn->guest->client, turn->feed.sub, turn->replay->store->account) &&
           !reader_find(turn->guest, turn->feed.sub)->was_live;
}

static bool history_has_all_values(const struct turn *turn)
{
    for (const struct rule *rule = turn->replay->store->rules; rule != NULL; rule = rule->next) {
        if (rule->shelves[MESSAGES].used.count > (rule->keep > 0 ? rule->kept_count : 0) &&
            (rule->is_retained ? turn->feed.takes_retained || turn->replay->store->reviewed != NULL
                               : subject_overlap(rule->pattern, turn->feed.pattern)))
            return false;
    }
    return true;
}

/* False if <s>, which may be NULL, has no value for this replay. */
static bool send_value(struct turn *turn, const struct subject *s)
{
    const struct request *request = turn->replay->request;
    bool is_answer = request != NULL && request->reply.len > 0;
    char room[TRANSFORM_RESULT_MAX];
    struct bytes name;

    if (!is_visible(turn, s) || !subject_matches(turn->feed.pattern, subject_name(s)))
        return false;
    turn->matches++;
    if (!is_answer && s->value->is_kept && s->rule->keep > 0 && gets_history(turn))
        return false;
    name = feed_subject(&turn->feed, subject_name(s), room, &turn->visits);
    if (name.len > 0) {
        guest_send(turn->feed.sub, (struct outgoing){.subject = is_answer ? request->reply : name},
                   s->value, turn->now_ns,
                   (struct headers_field){is_answer ? LAST_VALUE_SUBJECT_HEADER : NULL, name});
    }
    return name.len > 0;
}

/* Returns true at the end. */
static bool send_by_time(struct turn *turn)
{
    struct replay *r = turn->replay;
    const struct entry *e;
    struct scan scan;

    if (gets_history(turn) && history_has_all_values(turn))
        return true;
    if (r->until_ns == 0)
        r->until_ns = r->store->runs.newest_ns;
    scan_init(&scan, r->store, SCAN_VALUES, &r->search);
    scan_add_pattern(&scan, turn->feed.pattern);
    scan_choose(&scan);
    turn->matches = 0;
    scan_begin(&scan, r->after, SCAN_FORWARD);
    while ((e = scan_next(&scan)) != NULL && e->time_ns <= r->until_ns && goes_on(turn)) {
        r->after = entry_key_of(e);
        if (e == e->subject->value && e->subject->number < r->number_max)
            send_value(turn, e->subject);
    }
    turn->visits += scan.visits;
    scan.hits = turn->matches;
    r->search = scan_end(&scan);
    return e == NULL ? !scan.is_paused : e->time_ns > r->until_ns;
}

/* --- a request -------------------------------------------------------------------------------- */

static bool may_subscribe(struct client *client, struct bytes pattern)
{
    const struct permissions *p = client_view(client).permissions;

    return p == NULL || permissions_may_subscribe(p, pattern, bytes_of("", 0)) != SUBSCRIBE_DENIED;
}

static const char *last_status(struct bytes pattern)
{
    return subject_has_wildcard(pattern) ? END_OF_VALUES : NO_VALUE;
}

static const char *find_refusal(struct client *client, struct store *store, struct bytes pattern)
{
    const struct guest *guest = guest_of(client);

    if (pattern.len > session_view(client).control_line_max || !bytes_is_word(pattern) ||
        subject_check_subscription(pattern) != STATUS_OK)
        return BAD_PATTERN;
    if (!may_subscribe(client, pattern))
        return DENIED;
    if (store == NULL || (rules_overlapped(store, pattern) & ~(1U << RUN_RETAINED)) == 0 ||
        pattern.len > LAST_VALUE_SUBJECT_MAX)
        return last_status(pattern);
    return guest != NULL && guest->request_count == REPLAY_REQUESTS_MAX ? TOO_MANY : NULL;
}

bool replay_request(struct subscription *inbox, struct bytes reply, struct bytes pattern)
{
    struct client *client = subscription_view(inbox).client;
    struct store *store = store_of(client_view(client).account);
    const char *refusal = find_refusal(client, store, pattern);

    if (refusal != NULL) {
        subscription_deliver(
            inbox, &(struct outgoing){.subject = reply, .headers = bytes_of_str(refusal)});
        return true;
    }
    return add_request((struct replay){.sub = inbox, .store = store}, pattern, reply);
}

/* Returns true at the end. The order of subjects is the only one that new values do not change. */
static bool send_by_subject(struct turn *turn)
{
    struct replay *r = turn->replay;
    struct bytes pattern = turn->feed.pattern = r->request->pattern;
    struct bytes prefix = subject_literal_prefix(pattern);
    /* A reload may have changed the permissions. */
    bool is_allowed = r->request->reply.len == 0 || may_subscribe(turn->guest->client, pattern);
    const struct subject *s;

    if (r->request->reply.len == 0 && gets_history(turn) && history_has_all_values(turn))
        return true;
    if (is_allowed && prefix.len == pattern.len &&
        send_value(turn, subject_find(r->store, pattern)))
        return true;
    while (is_allowed && prefix.len < pattern.len &&
           (s = subject_seek(r->store, pattern, &r->request->from)) != NULL) {
        send_value(turn, s);
        if (!goes_on(turn))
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

/* --- turns ------------------------------------------------------------------------------------ */

static bool is_feed_of_turn(const struct feed *feed, void *arg)
{
    struct turn *turn = arg;

    turn->feed = *feed;
    return feed->account == turn->replay->store->account && feed_id(feed) == turn->replay->feed_id;
}

void replay_refill(struct guest *guest)
{
    struct shard *shard = client_view(guest->client).shard;
    struct turn turn = {.guest = guest, .now_ns = shard_view(shard).now_ns};

    for (struct replay *r; (r = turn.replay = guest->oldest) != NULL && goes_on(&turn);
         turn.visits += VISITS_A_TURN) {
        /* A reload may end an import. */
        bool is_done = !client_find_feed(guest->client, r->sub, is_feed_of_turn, &turn);

        account_lock_read(&r->store->lock);
        is_done = is_done || (r->request == NULL ? send_by_time(&turn) : send_by_subject(&turn));
        account_lock_read_end(&r->store->lock);
        if (is_done && r->request == NULL)
            subscription_resume(r->sub);
        if (is_done) {
            remove_replay(guest, r);
        } else {
            QUEUE_REMOVE(guest, r);
            QUEUE_ADD(guest, r);
        }
    }
    shard_count_work(shard, min_of(turn.visits, VISITS_MAX));
}
