#include "node/broker/cluster/last_value_sync.h"

#include "lib/base/buffer.h"
#include "lib/base/clock.h"
#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/nats/route_parser.h"
#include "lib/nats/subject.h"
#include "node/broker/account/last_values.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/interest_sync.h"
#include "node/broker/cluster/route_permissions.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/keepalive.h"
#include "node/broker/shard/shard.h"

#include <assert.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

/* The pause before a round is once to three times this, at random. So two nodes do not exchange their values again and
 * again. */
#define ROUND_PAUSE_NS (50 * CLOCK_NS_A_MS)

/* Nodes whose limits are reached may never agree. This many rounds follow a change of routes or options. */
#define ROUNDS_MAX 20

/* Ages are too small by the time that NOW takes. So TIME is repeated if the answer is slow. */
#define TIME_SLOW_NS (100 * CLOCK_NS_A_MS)
#define TIME_TRIES_MAX 3

/* The speeds of two clocks differ by less than one part in this many. */
#define CLOCK_DRIFT_PARTS 2000

/* The digests of an author with a message in this time are likely to differ, since others are on their way. */
#define AUTHOR_BUSY_NS (1000 * CLOCK_NS_A_MS)

#define NOT_COMPLETE ((uint64_t)INT64_MAX)
#define AGE_MAX_NS (UINT64_C(1) << 61)

enum request_kind { REQUEST_OWN, REQUEST_ALL, REQUEST_BOTH };
enum request_state { REQUEST_NONE, REQUEST_AWAITS_TIME, REQUEST_AWAITS_VALUES };
enum round_stage { STAGE_WANTED = 1, STAGE_PINGED = 2, STAGE_DUE = 4 };

struct synced_account {
    struct account *account;
    struct exchange *exchanges;
    uint64_t option;      /* last_values_option_digest() */
    uint64_t reloaded_ns; /* when a reload last changed it, or the permissions */
    bool is_caught_up;    /* it has the values that entered this node before it had the option */
    uint32_t requests;    /* that are not answered yet */
    uint32_t rounds;      /* that changed values have caused */
    uint64_t taken;       /* values that have changed since no request was open */
    /* of the last value that arrived; NULL: there is no route to it */
    struct exchange *author_exchange;
    uint64_t author;
};

/* One account on one route. */
struct exchange {
    struct exchange *next;
    struct exchange **back;
    struct synced_account *synced;
    struct route *route;

    /* No message of the other server is missing after one that arrives later than this. Earlier ones may be from a
     * former route, or from before a reload. */
    uint64_t complete_ns;
    bool has_same_option; /* so the other node keeps all values that enter the cluster there */
    bool is_caught_up;    /* this node has those from before the route */
    bool was_offered;     /* some of them have come as current ones since no request was open */
    bool was_missed;      /* one of these could not be taken yet */

    bool wants_own;
    bool wants_both; /* the other node should compare, too */
    unsigned stages; /* enum round_stage: a comparison can be in each */
    enum request_state state;
    enum request_kind kind;
    bool has_too_young; /* the answer had copies that a later round can take */
    unsigned time_tries;
    uint64_t time_ns; /* when TIME was sent; then the time of NOW: ages count from there */

    uint64_t told_now_ns; /* when this node last sent NOW */
    uint64_t dropped;     /* route->link.dropped at the last round */
    uint64_t lost;        /* the same for the account, on all routes */
};

static uint64_t now_of(const struct exchange *exchange)
{
    return exchange->route->peer.shard->now_ns;
}

/* Whether the other side knows LVSYNC. */
static bool can_ask(const struct route *route)
{
    return route->info.last_values;
}

static bool is_synced(const void *item, const void *account)
{
    return ((const struct synced_account *)item)->account == account;
}

static struct synced_account *find_synced(const struct cluster *cluster,
                                          const struct account *account)
{
    return table_find(&cluster->last_value_sync.accounts, account->index, is_synced, account);
}

static bool is_exchange_of(const void *item, const void *account)
{
    return ((const struct exchange *)item)->synced->account == account;
}

static struct exchange *find_exchange(const struct route *route, const struct account *account)
{
    return account == NULL
               ? NULL
               : table_find(&route->last_values.exchanges, account->index, is_exchange_of, account);
}

/* Returns the exchange to the server that is this author, or NULL. Of two routes to it, the older one counts. */
static struct exchange *exchange_with_author(struct synced_account *synced, uint64_t author)
{
    if (synced->author == author)
        return synced->author_exchange;
    synced->author = author;
    synced->author_exchange = NULL;
    for (struct exchange *exchange = synced->exchanges; exchange != NULL;
         exchange = exchange->next) {
        if (exchange->route->last_values.author == author)
            synced->author_exchange = exchange;
    }
    return synced->author_exchange;
}

/* --- requests --------------------------------------------------------------------------------- */

static void send_time(struct exchange *exchange)
{
    char text[8 + BYTES_U64_MAX];

    exchange->state = REQUEST_AWAITS_TIME;
    exchange->time_ns = now_of(exchange);
    exchange->time_tries++;
    snprintf(text, sizeof text, "TIME %llu", (unsigned long long)exchange->synced->option);
    last_value_send_line(exchange->route, account_name(exchange->synced->account), text);
}

/* The route may close here, and with it the exchange leaves its list. */
static void begin_request(struct exchange *exchange, enum request_kind kind)
{
    exchange->kind = kind;
    exchange->time_tries = 0;
    exchange->has_too_young = false;
    exchange->synced->requests++;
    send_time(exchange);
}

/* Sends all requests for own values. Comparisons wait until no request is open. */
static void begin_requests(struct synced_account *synced)
{
    struct exchange *due = NULL;

    for (struct exchange *exchange = synced->exchanges; exchange != NULL;
         exchange = exchange->next) {
        if (exchange->wants_own && exchange->state == REQUEST_NONE) {
            exchange->wants_own = false;
            begin_request(exchange, REQUEST_OWN);
        }
        if ((exchange->stages & STAGE_DUE) != 0)
            due = exchange;
    }
    if (due != NULL && synced->requests == 0 && !due->route->peer.is_closing) {
        enum request_kind kind = due->wants_both ? REQUEST_BOTH : REQUEST_ALL;

        due->stages &= ~(unsigned)STAGE_DUE;
        due->wants_both = false;
        begin_request(due, kind);
    }
}

static void write_author(struct buffer *line, struct exchange *exchange,
                         const struct last_value_author *values)
{
    const struct exchange *source = exchange_with_author(exchange->synced, values->author);
    bool is_complete = values->author == 0 ? exchange->synced->is_caught_up
                                           : source != NULL && source->is_caught_up &&
                                                 values->put_ns > source->complete_ns;

    buffer_put_str(line, " ");
    buffer_put_u64(line, values->author != 0 ? values->author
                                             : exchange->route->cluster->last_value_send.author);
    if (exchange->kind != REQUEST_OWN && is_complete && values->put_ns != 0 &&
        values->put_ns + AUTHOR_BUSY_NS > now_of(exchange))
        return;
    buffer_put_str(line, ":");
    buffer_put_u64(line, values->digest);
}

static void write_request(struct buffer *line, struct exchange *exchange)
{
    static const char *const words[] = {
        [REQUEST_OWN] = "OWN", [REQUEST_ALL] = "ALL", [REQUEST_BOTH] = "BOTH"};
    struct account *account = exchange->synced->account;
    struct last_value_author authors[LAST_VALUE_LISTED_MAX];
    uint32_t count;

    if (exchange->kind == REQUEST_OWN)
        count = last_values_find_author(account, exchange->route->last_values.author, authors);
    else
        count = last_values_list_authors(account, authors, LAST_VALUE_LISTED_MAX);
    buffer_printf(line, "LVSYNC %s %s", account->name, words[exchange->kind]);
    for (uint32_t i = 0; i < count && i < LAST_VALUE_LISTED_MAX; i++)
        write_author(line, exchange, &authors[i]);
    buffer_put_str(line, "\r\n");
}

/* The request follows this node's interest. So each message is part of the answer, or arrives live. */
static enum status send_request(struct exchange *exchange)
{
    struct route *route = exchange->route;
    struct writer *writer = &route->peer.shard->writer;
    struct buffer line;
    char *copy;
    bool is_sent;

    exchange->state = REQUEST_AWAITS_VALUES;
    interest_sync_changes(route->cluster);
    if (route->peer.is_closing || !route_queue_write_interest(&route->queue, &route->peer))
        return STATUS_OUT_OF_MEMORY;
    buffer_init(&line, LINK_SENT_LINE_MAX);
    write_request(&line, exchange);
    copy = line.has_failed ? NULL : writer_reserve(writer, line.len);
    if (copy != NULL)
        memcpy(copy, buffer_bytes(&line).data, line.len);
    is_sent = copy != NULL &&
              route_queue_add_interest(&route->queue, &route->peer, exchange->synced->account,
                                       bytes_of(copy, line.len));
    if (copy != NULL)
        writer_commit(writer, line.len);
    buffer_fini(&line);
    peer_mark_dirty(&route->peer);
    return is_sent ? STATUS_OK : STATUS_OUT_OF_MEMORY;
}

/* --- rounds ----------------------------------------------------------------------------------- */

static void on_round(struct deadline *deadline, uint64_t now_ns);

static void plan_round(struct cluster *cluster)
{
    struct deadline *round = &cluster->last_value_sync.round;
    struct shard *home = cluster->home;

    if (timer_is_set(&round->timer))
        return;
    round->act = on_round;
    timers_set(&home->timers, &round->timer,
               home->now_ns + ROUND_PAUSE_NS + random_next(&home->random) % (2 * ROUND_PAUSE_NS));
}

static void want_comparison(struct exchange *exchange, bool wants_both)
{
    if (!can_ask(exchange->route) || exchange->synced->option == 0)
        return;
    exchange->stages |= STAGE_WANTED;
    exchange->wants_both |= wants_both;
    plan_round(exchange->route->cluster);
}

static void compare_with_all(struct synced_account *synced)
{
    for (struct exchange *exchange = synced->exchanges; exchange != NULL; exchange = exchange->next)
        want_comparison(exchange, true);
}

/* Moves comparisons to the next stage. False if there are none. */
static bool advance_stage(struct synced_account *synced, enum round_stage from, enum round_stage to)
{
    bool has_some = false;

    for (struct exchange *exchange = synced->exchanges; exchange != NULL;
         exchange = exchange->next) {
        if ((exchange->stages & from) == 0)
            continue;
        exchange->stages = (exchange->stages & ~(unsigned)from) | to;
        has_some = true;
    }
    return has_some;
}

/* Whether all messages have arrived that were published at the other server before <time_ns>. If not, a PING finds
 * out. */
static bool settle(struct route *route, uint64_t time_ns)
{
    struct route_last_values *state = &route->last_values;

    if (state->settled_ns >= time_ns)
        return true;
    if (state->pongs_due == 0) {
        state->pinged_ns = route->peer.shard->now_ns;
        state->pongs_due = route->peer.pongs_due + 1;
        keepalive_ping(&route->peer);
    }
    return false;
}

bool last_value_sync_may_answer(struct route *route, const struct account *account,
                                uint64_t asked_ns)
{
    const struct exchange *asker = find_exchange(route, account);
    bool may_answer = asker->state == REQUEST_NONE || asker->kind == REQUEST_OWN ||
                      route->cluster->last_value_send.author < route->last_values.author;

    for (struct exchange *exchange = asker->synced->exchanges; exchange != NULL;
         exchange = exchange->next)
        may_answer &= exchange->has_same_option || settle(exchange->route, asked_ns);
    return may_answer;
}

static void continue_round(struct cluster *cluster)
{
    struct last_value_sync *sync = &cluster->last_value_sync;
    struct synced_account *synced;
    bool is_settled = sync->awaits_pongs;

    for (struct route *r = cluster->routes; r != NULL && sync->awaits_pongs; r = r->next)
        is_settled &= !cluster_has_node(r) || settle(r, sync->pinged_ns);
    if (!is_settled)
        return;
    sync->awaits_pongs = false;
    for (uint32_t at = 0; (synced = table_next(&sync->accounts, &at)) != NULL;) {
        for (struct exchange *exchange = synced->exchanges; exchange != NULL;
             exchange = exchange->next) {
            if (exchange->complete_ns == NOT_COMPLETE && synced->reloaded_ns < sync->pinged_ns)
                exchange->complete_ns = now_of(exchange);
        }
        if (advance_stage(synced, STAGE_PINGED, STAGE_DUE))
            begin_requests(synced);
    }
}

/* Tells nodes that may have lost messages of the account to ask again. Not while their route is full: it would add to
 * the load. */
static void report_losses(struct synced_account *synced)
{
    uint64_t lost = atomic_load(&synced->account->losses.by_reason[LOSS_ROUTE_FULL]);

    for (struct exchange *exchange = synced->exchanges; exchange != NULL;
         exchange = exchange->next) {
        struct route *route = exchange->route;

        if (route->queue.pending > 0)
            continue;
        if (exchange->dropped != route->link.dropped && exchange->lost != lost && can_ask(route))
            last_value_send_line(route, account_name(synced->account), "LOST");
        exchange->dropped = route->last_values.dropped = route->link.dropped;
        exchange->lost = lost;
    }
}

static void on_round(struct deadline *deadline, uint64_t now_ns)
{
    struct cluster *cluster =
        (struct cluster *)((char *)deadline - offsetof(struct cluster, last_value_sync.round));
    struct last_value_sync *sync = &cluster->last_value_sync;
    struct synced_account *synced;
    bool has_some = false;

    if (sync->awaits_pongs) {
        plan_round(cluster);
        return;
    }
    for (uint32_t at = 0; (synced = table_next(&sync->accounts, &at)) != NULL;) {
        report_losses(synced);
        has_some |= advance_stage(synced, STAGE_WANTED, STAGE_PINGED);
    }
    sync->awaits_pongs = has_some;
    sync->pinged_ns = now_ns;
    continue_round(cluster);
}

void last_value_sync_pong(struct route *route)
{
    if (route->last_values.pongs_due == 0 || --route->last_values.pongs_due > 0)
        return;
    route->last_values.settled_ns = route->last_values.pinged_ns;
    continue_round(route->cluster);
    last_value_send_continue(route->cluster);
}

void last_value_sync_written(struct route *route)
{
    if (route->last_values.dropped != route->link.dropped && route->queue.pending == 0 &&
        table_count(&route->last_values.exchanges) > 0)
        plan_round(route->cluster);
    last_value_send_refill(route);
}

/* Other nodes may lack the values that this one has taken, or have younger ones. */
static void note_requests_ended(struct synced_account *synced)
{
    bool has_compared = synced->exchanges != NULL;

    for (struct exchange *exchange = synced->exchanges; exchange != NULL;
         exchange = exchange->next) {
        has_compared &= exchange->stages == 0;
        exchange->is_caught_up |=
            exchange->was_offered && !exchange->was_missed && synced->taken == 0;
        exchange->was_offered = exchange->was_missed = false;
    }
    synced->is_caught_up |= has_compared;
    if (synced->taken == 0)
        return;
    log_event(LOG_INFO, "last_values.received", "account=%s count=%llu", synced->account->name,
              (unsigned long long)synced->taken);
    synced->taken = 0;
    if (synced->rounds++ < ROUNDS_MAX)
        compare_with_all(synced);
}

static void end_request(struct exchange *exchange)
{
    struct synced_account *synced = exchange->synced;

    exchange->state = REQUEST_NONE;
    exchange->route->cluster->has_changed |= !exchange->route->cluster->admission.is_ready;
    if (--synced->requests == 0)
        note_requests_ended(synced);
    last_value_send_continue(exchange->route->cluster);
    begin_requests(synced);
}

/* --- lines of other nodes --------------------------------------------------------------------- */

static enum status on_time(struct route *route, struct bytes account, struct exchange *exchange,
                           struct bytes args)
{
    char text[8 + 2 * BYTES_U64_MAX];
    uint64_t option;

    if (!bytes_to_u64(args, UINT64_MAX, &option))
        return STATUS_BAD_ARGUMENTS;
    if (exchange != NULL) {
        exchange->has_same_option = option != 0 && option == exchange->synced->option;
        exchange->told_now_ns = now_of(exchange);
    }
    snprintf(text, sizeof text, "NOW %llu %llu",
             (unsigned long long)(exchange == NULL ? 0 : exchange->synced->option),
             (unsigned long long)route->peer.shard->now_ns);
    last_value_send_line(route, account, text);
    return STATUS_OK;
}

/* Returns the latest time here at which the other node can have sent a NOW that has just arrived. This one may have
 * waited behind much data, so an earlier one can tell more. */
static uint64_t time_of_now(struct exchange *exchange, uint64_t clock_ns)
{
    struct route_last_values *best = &exchange->route->last_values;
    uint64_t passed_ns = clock_ns - best->clock_ns;
    uint64_t time_ns = best->clock_arrived_ns + passed_ns + passed_ns / CLOCK_DRIFT_PARTS;

    /* It is before TIME if the other node's clock has stopped meanwhile. */
    if (best->clock_arrived_ns != 0 && time_ns >= exchange->time_ns && time_ns < now_of(exchange))
        return time_ns;
    best->clock_ns = clock_ns;
    best->clock_arrived_ns = now_of(exchange);
    return now_of(exchange);
}

static enum status on_now(struct exchange *exchange, struct bytes args)
{
    uint64_t asked_ns = exchange->time_ns;
    uint64_t option;
    uint64_t clock_ns;

    if (!bytes_to_u64(bytes_take_until(&args, ' '), UINT64_MAX, &option) ||
        !bytes_to_u64(args, UINT64_MAX, &clock_ns))
        return STATUS_BAD_ARGUMENTS;
    exchange->time_ns = time_of_now(exchange, clock_ns);
    exchange->has_same_option = option != 0 && option == exchange->synced->option;
    if (exchange->kind == REQUEST_OWN && !exchange->has_same_option)
        compare_with_all(exchange->synced); /* others may have values that it has not kept */
    if (option == 0 || exchange->synced->option == 0)
        end_request(exchange);
    else if (exchange->time_ns - asked_ns > TIME_SLOW_NS && exchange->time_tries < TIME_TRIES_MAX)
        send_time(exchange);
    else
        return send_request(exchange);
    return STATUS_OK;
}

/* A node that is still taking values sends only its own. It asks the other one to compare again when it has all. */
static enum status on_request(struct exchange *exchange, enum request_kind kind,
                              struct bytes digests)
{
    struct value_request request = {.account = exchange->synced->account,
                                    .is_own_only =
                                        kind == REQUEST_OWN || exchange->synced->taken > 0,
                                    .digests = digests,
                                    .base_ns = exchange->told_now_ns};

    if (kind == REQUEST_BOTH)
        want_comparison(exchange, false);
    return last_value_send_begin(exchange->route, &request);
}

static void want_own_values(struct exchange *exchange)
{
    exchange->wants_own = can_ask(exchange->route) && exchange->synced->option != 0;
    exchange->is_caught_up = false;
    exchange->synced->rounds = 0;
}

enum status last_value_sync_line(struct route *route, const struct route_event *e)
{
    struct exchange *exchange = find_exchange(route, route_account(route, e->account));
    struct bytes args = e->message.args;
    struct bytes word = bytes_take_until(&args, ' ');

    if (!can_ask(route) || route->is_lookupd)
        return STATUS_OK;
    if (bytes_equal_str(word, "TIME"))
        return on_time(route, e->account, exchange, args);
    if (exchange == NULL)
        return STATUS_OK; /* this node has answered "NOW 0", and has not asked itself */
    if (bytes_equal_str(word, "NOW") && exchange->state == REQUEST_AWAITS_TIME)
        return on_now(exchange, args);
    if (bytes_equal_str(word, "OWN"))
        return on_request(exchange, REQUEST_OWN, args);
    if (bytes_equal_str(word, "ALL"))
        return on_request(exchange, REQUEST_ALL, args);
    if (bytes_equal_str(word, "BOTH"))
        return on_request(exchange, REQUEST_BOTH, args);
    if (bytes_equal_str(word, "END") && exchange->state == REQUEST_AWAITS_VALUES) {
        exchange->is_caught_up |= exchange->kind == REQUEST_OWN && exchange->has_same_option;
        if (exchange->has_too_young && exchange->synced->rounds++ < ROUNDS_MAX)
            want_comparison(exchange, false);
        end_request(exchange);
    } else if (bytes_equal_str(word, "LOST")) {
        want_own_values(exchange);
        begin_requests(exchange->synced);
    }
    return STATUS_OK;
}

/* --- values of other nodes -------------------------------------------------------------------- */

struct offer {
    const struct exchange *from;
    const struct exchange *source; /* to the value's author; NULL: there is no route */
    bool is_current;               /* see last_value_sync_is_current() */
};

static bool came_on_route(const struct last_value *value, const struct exchange *source)
{
    return source != NULL && value->is_live && value->time_ns > (int64_t)source->complete_ns;
}

bool last_value_sync_is_current(const struct cluster *cluster, const struct account *account,
                                const struct last_value *value)
{
    const struct exchange *source =
        exchange_with_author(find_synced(cluster, account), value->author);

    return came_on_route(value, source) && !source->has_same_option;
}

/* Ages are never too large. So of two nodes with different values, at least one takes that of the other. */
static bool offer_wins(void *arg, const struct last_value *offered,
                       const struct last_value *present)
{
    const struct offer *offer = arg;
    const struct exchange *source = offer->source;
    bool is_younger = offered->time_ns >= present->time_ns;

    if (offered->author != present->author)
        return is_younger;
    if (last_value_is_deletion(offered) ? last_value_is_deletion(present)
                                        : bytes_equal(offered->payload, present->payload))
        return false;
    if (offered->author == 0)
        return false;
    if (source != NULL && source->has_same_option)
        return source->route->last_values.author == offer->from->route->last_values.author;
    return !came_on_route(present, source) && (offer->is_current || is_younger);
}

/* Reads "author age", where the age may be negative: it counts from NOW. */
static bool read_author_and_age(const struct exchange *exchange, struct bytes args,
                                struct last_value *value)
{
    uint64_t passed_ns = now_of(exchange) - exchange->time_ns;
    bool is_negative;
    uint64_t age_ns;

    if (!bytes_to_u64(bytes_take_until(&args, ' '), UINT64_MAX, &value->author) ||
        value->author == 0)
        return false;
    is_negative = bytes_skip(&args, "-");
    if (!bytes_to_u64(args, AGE_MAX_NS, &age_ns))
        return false;
    if (is_negative)
        value->age_ns = age_ns < passed_ns ? passed_ns - age_ns : 0;
    else
        value->age_ns = passed_ns + age_ns;
    return true;
}

static bool note_if_current(void *arg, const struct last_value *value)
{
    struct offer *offer = arg;

    offer->is_current = came_on_route(value, offer->source);
    return true;
}

/* The copy may only look young, and be from before the route. Unless the author provides the value, a later round has
 * to take it. */
static void note_too_young(struct exchange *exchange, struct exchange *source, struct bytes subject)
{
    struct offer present = {.source = source};

    if (source->has_same_option)
        return;
    last_values_get(exchange->synced->account, subject, now_of(exchange), note_if_current,
                    &present);
    exchange->has_too_young |= !present.is_current;
    source->was_missed |= !present.is_current;
}

enum status last_value_sync_value(struct route *route, const struct route_event *e)
{
    struct account *account = route_account(route, e->account);
    struct exchange *exchange = find_exchange(route, account);
    struct last_value value = {.subject = e->message.subject,
                               .payload = e->message.payload,
                               .header_len = e->message.header_len};
    struct bytes args = e->message.args;
    struct offer offer = {.from = exchange, .is_current = bytes_skip(&args, "+")};
    struct exchange *source;

    if (exchange == NULL || exchange->state != REQUEST_AWAITS_VALUES)
        return STATUS_OK;
    if (!read_author_and_age(exchange, args, &value))
        return STATUS_BAD_ARGUMENTS;
    if (!subject_is_matchable(value.subject) ||
        !route_permissions_import(route->peer.shard, account, value.subject))
        return STATUS_OK;
    offer.source = source = exchange_with_author(exchange->synced, value.author);
    if (source != NULL)
        source->was_offered |= offer.is_current;
    if (source != NULL && value.author != route->last_values.author &&
        value.age_ns <= now_of(exchange) - source->route->last_values.settled_ns) {
        note_too_young(exchange, source, value.subject);
        return STATUS_OK; /* the message, or an earlier one, may be on its way from the author */
    }
    if (value.author == route->cluster->last_value_send.author)
        value.author = 0;
    if (last_values_merge(account, &value, now_of(exchange), offer_wins, &offer) ==
        LAST_VALUE_MERGED)
        exchange->synced->taken++;
    return STATUS_OK;
}

/* --- routes and options ----------------------------------------------------------------------- */

/* NULL when out of memory. */
static struct synced_account *ensure_synced(struct cluster *cluster, struct account *account)
{
    struct synced_account *synced = find_synced(cluster, account);

    if (synced != NULL)
        return synced;
    synced = calloc(1, sizeof *synced);
    if (synced == NULL || !table_add(&cluster->last_value_sync.accounts, account->index, synced)) {
        free(synced);
        return NULL;
    }
    synced->account = account;
    synced->option = last_values_option_digest(account);
    return synced;
}

static bool add_exchange(struct route *route, struct account *account)
{
    struct synced_account *synced = ensure_synced(route->cluster, account);
    struct exchange *exchange = synced == NULL ? NULL : calloc(1, sizeof *exchange);

    if (exchange == NULL || !table_add(&route->last_values.exchanges, account->index, exchange)) {
        free(exchange);
        return false;
    }
    exchange->synced = synced;
    exchange->route = route;
    exchange->complete_ns = now_of(exchange);
    exchange->dropped = route->last_values.dropped = route->link.dropped;
    exchange->lost = atomic_load(&account->losses.by_reason[LOSS_ROUTE_FULL]);
    LIST_ADD(&synced->exchanges, exchange);
    synced->author = 0;
    synced->author_exchange = NULL;
    want_own_values(exchange);
    want_comparison(exchange, true);
    if (!can_ask(route))
        compare_with_all(synced); /* it does not send the values that entered there itself */
    begin_requests(synced);
    return true;
}

static void add_exchanges(struct route *route)
{
    const struct accounts *accounts = &route->peer.shard->broker->accounts;

    for (struct account *a = accounts->first; a != NULL && cluster_has_node(route);
         a = accounts_next(a)) {
        if (last_values_are_kept(a) && find_exchange(route, a) == NULL && !add_exchange(route, a))
            peer_close(&route->peer, STATUS_OUT_OF_MEMORY);
    }
}

void last_value_sync_route_opened(struct route *route)
{
    const char *own_id = route->peer.shard->broker->server_id;

    route->cluster->last_value_send.author = bytes_digest(bytes_of_str(own_id), 0);
    route->last_values.author = bytes_digest(bytes_of_str(route->info.server_id), 0);
    route->last_values.settled_ns = route->registered_ns;
    add_exchanges(route);
}

/* The other nodes may have received different messages from that one. Exchanges stay until the route is freed, since a
 * loop over them may have closed it. */
void last_value_sync_route_closed(struct route *route)
{
    const struct route *duplicate = cluster_find(route->cluster, route->info.server_id);
    struct exchange *exchange;

    for (uint32_t at = 0; (exchange = table_next(&route->last_values.exchanges, &at)) != NULL;) {
        struct synced_account *synced = exchange->synced;
        struct exchange *other =
            duplicate == NULL ? NULL : find_exchange(duplicate, synced->account);

        if (other != NULL && other->complete_ns != NOT_COMPLETE)
            other->complete_ns = now_of(exchange);
        LIST_REMOVE(exchange);
        exchange->wants_own = false;
        exchange->stages = 0;
        synced->author = 0;
        synced->author_exchange = NULL;
        synced->rounds = 0;
        compare_with_all(synced);
        if (exchange->state != REQUEST_NONE)
            end_request(exchange);
    }
    if (route->last_values.pongs_due > 0) {
        route->last_values.pongs_due = 0;
        continue_round(route->cluster);
        last_value_send_continue(route->cluster);
    }
}

void last_value_sync_route_fini(struct route *route)
{
    struct exchange *exchange;

    for (uint32_t at = 0; (exchange = table_next(&route->last_values.exchanges, &at)) != NULL;)
        free(exchange);
    table_fini(&route->last_values.exchanges);
    last_value_send_route_fini(route);
}

/* New permissions may also let values out, so the other nodes must ask, too. */
static void begin_again(struct synced_account *synced, bool has_new_permissions)
{
    synced->option = last_values_option_digest(synced->account);
    synced->is_caught_up = false;
    for (struct exchange *exchange = synced->exchanges; exchange != NULL;
         exchange = exchange->next) {
        exchange->has_same_option = false;
        exchange->complete_ns = NOT_COMPLETE;
        synced->reloaded_ns = now_of(exchange);
        want_own_values(exchange);
        if (has_new_permissions && can_ask(exchange->route))
            last_value_send_line(exchange->route, account_name(synced->account), "LOST");
    }
    compare_with_all(synced);
    begin_requests(synced);
}

void last_value_sync_options_changed(struct cluster *cluster, bool has_new_permissions)
{
    struct synced_account *synced;

    for (uint32_t at = 0; (synced = table_next(&cluster->last_value_sync.accounts, &at)) != NULL;) {
        if (has_new_permissions || synced->option != last_values_option_digest(synced->account))
            begin_again(synced, has_new_permissions);
    }
    for (struct route *r = cluster->routes; r != NULL; r = r->next)
        add_exchanges(r);
}

bool last_value_sync_is_busy(const struct cluster *cluster)
{
    const struct synced_account *synced;

    for (uint32_t at = 0; (synced = table_next(&cluster->last_value_sync.accounts, &at)) != NULL;) {
        for (const struct exchange *exchange = synced->exchanges; exchange != NULL;
             exchange = exchange->next) {
            if (exchange->state != REQUEST_NONE || exchange->stages != 0)
                return true;
        }
    }
    return false;
}

void last_value_sync_fini(struct cluster *cluster)
{
    struct last_value_sync *sync = &cluster->last_value_sync;
    struct synced_account *synced;

    timers_cancel(&cluster->home->timers, &sync->round.timer);
    timers_cancel(&cluster->home->timers, &cluster->last_value_send.step.timer);
    for (uint32_t at = 0; (synced = table_next(&sync->accounts, &at)) != NULL;)
        free(synced);
    table_fini(&sync->accounts);
}

void last_value_sync_check(const struct cluster *cluster)
{
    const struct synced_account *synced;

    for (uint32_t at = 0; (synced = table_next(&cluster->last_value_sync.accounts, &at)) != NULL;) {
        uint32_t requests = 0;

        for (const struct exchange *exchange = synced->exchanges; exchange != NULL;
             exchange = exchange->next) {
            assert(*exchange->back == exchange && cluster_has_node(exchange->route));
            assert(can_ask(exchange->route) ||
                   (exchange->state == REQUEST_NONE && exchange->stages == 0));
            requests += exchange->state != REQUEST_NONE;
        }
        assert(requests == synced->requests);
    }
}
