#include "node/broker/session/value_exchange.h"

#include "lib/base/buffer.h"
#include "lib/base/clock.h"
#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/nats/subject.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/interest_sync.h"
#include "node/broker/cluster/lanes.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/session/value_rules.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/keepalive.h"
#include "node/broker/shard/shard.h"

#include <stdio.h>
#include <stdlib.h>

#define OFFER_PAUSE_NS (100 * CLOCK_NS_A_MS)
#define HUB_WAIT_NS (2 * CLOCK_NS_A_SECOND) /* a silent hub is noticed only after minutes */
#define INTEREST_WAIT_NS (10 * CLOCK_NS_A_MS)
#define HOLDS_WAIT_NS (2 * CLOCK_NS_A_MS)
#define END_WAIT_NS CLOCK_NS_A_SECOND
#define MISSED_PAUSE_NS CLOCK_NS_A_SECOND
#define MISSED_DOUBLINGS_MAX 6
#define VISITS_A_READ 256
#define PATTERNS_BYTES_MAX ((size_t)8 << 10) /* instead of more, a node wants all values */
#define DIGEST_DIGITS 8
#define DIGESTS_LEN ((size_t)LAST_VALUE_BUCKETS * DIGEST_DIGITS)
#define VALUE_OVERHEAD (16 + 5 * BYTES_U64_MAX) /* "LVAL", five numbers, separators, line ends */

enum receiving { IN_IDLE, IN_OFFERED, IN_VALUES };
enum sending { OUT_IDLE, OUT_FENCED, OUT_OFFERED, OUT_VALUES };
enum offer { OFFER_NOTHING, OFFER_MERGED, OFFER_ALL };

/* One account on one link. */
struct value_exchange {
    struct value_exchange *older; /* in struct value_exchanges, if <is_waiting> */
    struct value_exchange *newer;
    bool is_waiting;
    struct link *link;
    struct account *account;
    uint64_t option; /* last_values_option_digest() */

    /* values of the other side */
    uint64_t ask_fence; /* ASK follows this fence; 0: none is due */
    bool has_asked;     /* and has no answer yet */
    bool was_refused;   /* the answer was NONE */
    bool is_fetching;   /* it counts in struct value_exchanges */
    enum receiving in;
    uint64_t in_fence;
    uint64_t wanted_ns; /* when WANT was sent: ages count from there */
    uint64_t taken;     /* values that have won since then */
    uint64_t pass_ns;   /* when to offer them on other links, without END; 0: nothing is due */
    bool was_limited;   /* a rate limit has dropped others */
    unsigned doublings; /* of MISSED_PAUSE_NS: such exchanges in a row */
    uint64_t again_ns;  /* when to ask for values that this node has dropped; 0: there are none */

    /* values of this node */
    bool was_asked;
    struct hold_cursor holds;
    enum offer due; /* the next offer */
    enum sending out;
    uint64_t out_fence;
    uint64_t paused_until_ns;
    uint64_t since;      /* the offer has the values merged after this change; 0: all values */
    uint64_t number_max; /* the last change that it covers */
    uint64_t asked_ns;   /* when WANT arrived: ages count from there */
    struct last_value_cursor *cursor;
    char *patterns;         /* that the other side wants */
    struct position *heads; /* of the history, from before the fences of the offer */
    uint32_t head_count;
    bool differs[LAST_VALUE_BUCKETS];
};

static struct value_exchanges *all_of(const struct link *link)
{
    return &link->peer.shard->broker->value_exchanges;
}

/* Only these links are in the lists of all_of(), and may use it. */
static bool is_at_home(const struct link *link)
{
    return link->peer.shard->index == SHARD_HOME;
}

static void continue_in(struct shard *home, uint64_t wait_ns)
{
    value_exchanges_continue(&home->broker->value_exchanges, &home->timers,
                             home->now_ns + wait_ns + 1);
}

static bool is_exchange_of(const void *item, const void *account)
{
    return ((const struct value_exchange *)item)->account == account;
}

static struct value_exchange *find_exchange(const struct link *link, const struct account *account)
{
    return account == NULL
               ? NULL
               : table_find(&link->values.exchanges, account->index, is_exchange_of, account);
}

/* Leaf connections have one account, and do not name it. */
static struct bytes name_on_link(const struct link *link, struct bytes account)
{
    return link->account == NULL ? account : bytes_of_str("-");
}

static void send_line(struct link *link, struct bytes account, const char *text)
{
    peer_send(&link->peer, bytes_of_str("LVSYNC "));
    peer_send(&link->peer, name_on_link(link, account));
    peer_send(&link->peer, bytes_of_str(text));
}

/* --- what is due ------------------------------------------------------------------------------ */

/* Call it when the state of an exchange has changed. */
static void wake(struct value_exchange *x)
{
    struct value_exchanges *all = all_of(x->link);
    struct route *route = route_of(&x->link->peer);
    bool is_fetching = route != NULL && !route->peer.is_closing &&
                       (x->ask_fence != 0 || x->has_asked || x->in != IN_IDLE);

    if (is_fetching != x->is_fetching && route != NULL) {
        all->fetching = is_fetching ? all->fetching + 1 : all->fetching - 1;
        route->cluster->has_changed |= !route->cluster->admission.is_ready;
    }
    x->is_fetching = is_fetching;
    if (!x->is_waiting)
        QUEUE_ADD(all, x);
    x->is_waiting = true;
    continue_in(x->link->peer.shard, 0);
}

/* Returns the number of a fence that ends after <count> new ones. */
static uint64_t want_fences(struct value_exchanges *all, uint64_t count)
{
    if (all->fences_wanted < all->fences_begun + count)
        all->fences_wanted = all->fences_begun + count;
    return all->fences_begun + count;
}

/* After the fence, other servers know this node's interest. So each of their messages arrives live, or is offered. */
static void plan_ask(struct value_exchange *x)
{
    x->ask_fence = x->option == 0 ? 0 : want_fences(all_of(x->link), 1);
    x->was_refused = false;
    wake(x);
}

/* Each further drop delays ASK, so an overloaded leaf node gets no additional work. */
static void plan_ask_again(struct value_exchange *x)
{
    bool is_planned = x->again_ns != 0;

    x->again_ns = x->link->peer.shard->now_ns + (MISSED_PAUSE_NS << x->doublings);
    if (!is_planned)
        wake(x);
}

void value_exchange_missed(struct link *link, const struct account *account, struct bytes subject)
{
    const struct link_values *values = &link->values;
    struct value_exchange *x = find_exchange(link, account);

    if (x != NULL && x->option != 0 && values->run_count > 0 &&
        values->run_subject == value_subject_digest(subject))
        plan_ask_again(x);
}

static void plan_offer(struct value_exchange *x, enum offer offer)
{
    if (x == NULL || !x->was_asked || x->due >= offer)
        return;
    x->due = offer;
    wake(x);
}

/* The server at <link> sends no more values, so others may need those of this node. <asks>: and this node may need
 * theirs. <account> NULL: all accounts. */
static void compare_with_others(const struct link *link, const struct account *account, bool asks)
{
    struct value_exchange *x;

    for (struct link_values *v = all_of(link)->upstream; v != NULL; v = v->next) {
        for (uint32_t at = 0; (x = table_next(&v->exchanges, &at)) != NULL;) {
            if ((account != NULL && x->account != account) || x->link == link ||
                (asks && x->was_refused))
                continue;
            if (asks)
                plan_ask(x);
            plan_offer(x, OFFER_ALL);
        }
    }
}

/* Offers the values that have won on the other links. */
static void pass_on(struct value_exchange *x)
{
    struct link_values *lists[] = {all_of(x->link)->upstream, all_of(x->link)->below};

    for (size_t i = 0; i < 2; i++) {
        for (struct link_values *v = lists[i]; v != NULL; v = v->next) {
            if (v->link != x->link)
                plan_offer(find_exchange(v->link, x->account), OFFER_MERGED);
        }
    }
    x->pass_ns = 0;
}

static void end_receiving(struct value_exchange *x)
{
    if (x->taken > 0) {
        pass_on(x);
        log_event(LOG_INFO, "last_values.received", "account=%s count=%llu peer=\"%s\"",
                  x->account->name, (unsigned long long)x->taken,
                  x->link->peer.kind->name_of(&x->link->peer));
    }
    x->doublings = x->was_limited ? x->doublings + (x->doublings < MISSED_DOUBLINGS_MAX) : 0;
    if (x->was_limited)
        plan_ask_again(x);
    x->was_limited = false;
    x->taken = 0;
    x->in = IN_IDLE;
    wake(x);
}

static void end_holds(const struct value_exchange *x)
{
    presence_leave(x->account->all_last_values, x->account, x->link->peer.cid, VALUE_NODE_LOST);
}

static void repeat_holds(struct value_exchange *x)
{
    if (x->holds.told != 0)
        send_line(x->link, account_name(x->account), " RESET\r\n");
    x->holds.told = 0;
}

void value_exchange_holds_changed(void *home, struct account *account, bool lacks_values)
{
    struct value_exchanges *all = &((struct shard *)home)->broker->value_exchanges;
    struct link_values *lists[] = {all->upstream, all->below};

    for (size_t i = 0; i < 2; i++) {
        for (struct link_values *v = lists[i]; v != NULL; v = v->next) {
            struct value_exchange *x = find_exchange(v->link, account);

            if (x != NULL && lacks_values && x->again_ns == 0 && !x->was_refused)
                plan_ask_again(x);
            if (x != NULL && x->was_asked)
                wake(x);
        }
    }
}

/* --- fences ----------------------------------------------------------------------------------- */

static void begin_fence(struct shard *home)
{
    struct value_exchanges *all = &home->broker->value_exchanges;
    uint64_t used_shards = atomic_load(&home->broker->used_shards);

    all->fences_begun++;
    all->begun_ns = home->now_ns;
    all->begun_number = last_values_number(&home->broker->global);
    for (unsigned to = 0; to < home->shard_messages.count; to++) {
        if (to != home->index && (used_shards >> to & 1) != 0)
            all->answers_due +=
                shard_messages_send_fence(home, to, &(struct client_ref){.shard = home->index});
    }
    if (home->broker->cluster != NULL)
        interest_sync_changes(home->broker->cluster);
    if (home->broker->leafnodes != NULL)
        leafnodes_sync(home->broker->leafnodes, home);
    for (struct link_values *v = all->upstream; v != NULL; v = v->next) {
        v->is_awaited = v->is_trusted && link_has_answered(v->link, v->fence_ping);
        if (!v->is_awaited) /* a silent hub */
            continue;
        lanes_ask_for_barrier(route_of(&v->link->peer));
        v->fence_ping = link_ping(v->link);
    }
}

static bool fence_is_answered(struct shard *home)
{
    const struct value_exchanges *all = &home->broker->value_exchanges;
    uint64_t waited_ns = home->now_ns - all->begun_ns;

    for (const struct link_values *v = all->upstream; v != NULL; v = v->next) {
        if (!v->is_awaited || link_has_answered(v->link, v->fence_ping))
            continue;
        if (v->link->account == NULL)
            return false;
        if (waited_ns < HUB_WAIT_NS) {
            continue_in(home, HUB_WAIT_NS - waited_ns);
            return false;
        }
    }
    return all->answers_due == 0;
}

static void advance_fences(struct shard *home)
{
    struct value_exchanges *all = &home->broker->value_exchanges;

    while (fence_is_answered(home)) {
        all->fences_ended = all->fences_begun;
        all->ended_number = all->begun_number;
        if (all->fences_begun == all->fences_wanted)
            return;
        begin_fence(home);
    }
}

void value_exchange_pong(struct link *link)
{
    if (is_at_home(link) && all_of(link)->oldest != NULL)
        continue_in(link->peer.shard, 0);
}

/* --- sending values --------------------------------------------------------------------------- */

/* One call of send_values(). */
struct portion {
    struct value_exchange *exchange;
    size_t pending_max; /* of the outbox */
    bool has_failed;
};

static bool is_wanted(const struct value_exchange *x, const struct last_value *value)
{
    struct bytes patterns = bytes_of_str(x->patterns);
    struct bytes pattern;

    if (!x->differs[last_value_bucket(value->version, value->subject)] ||
        (x->since != 0 && (!value->is_merged || value->change <= x->since)) ||
        value->payload.len > x->link->sent_payload_max)
        return false;
    while (bytes_take_word(&patterns, &pattern)) {
        step_count(x->link->peer.shard, 1);
        if (interest_is_for_retained(pattern) ? value->is_retained
                                              : subject_matches(pattern, value->subject))
            return value_rules_may_send(x->link, x->account, value->subject);
    }
    return false;
}

/* Runs under the lock of the store, so it must not close the link. */
static bool append_value(void *arg, const struct last_value *value)
{
    struct portion *portion = arg;
    const struct value_exchange *x = portion->exchange;
    struct peer *p = &x->link->peer;
    struct writer *writer = &p->shard->writer;
    struct bytes account = name_on_link(x->link, account_name(x->account));
    struct bytes payload = bytes_after(value->payload, p->headers ? 0 : value->header_len);
    size_t room = VALUE_OVERHEAD + account.len + value->subject.len;
    uint64_t passed_ns = p->shard->now_ns - x->asked_ns;
    char *out;
    char *end;

    if (!is_wanted(x, value))
        return !step_is_over(p->shard, 1);
    out = writer_reserve(writer, room + payload.len);
    portion->has_failed = out == NULL;
    if (out == NULL)
        return false;
    end = mempcpy(mempcpy(out, "LVAL ", 5), account.data, account.len);
    end = mempcpy(mempcpy(end, " ", 1), value->subject.data, value->subject.len);
    end += snprintf(end, room - (size_t)(end - out), " %llu %llu %llu %u %zu\r\n",
                    (unsigned long long)value->version.time_ns,
                    (unsigned long long)value->version.author,
                    (unsigned long long)(value->age_ns > passed_ns ? value->age_ns - passed_ns : 0),
                    p->headers ? value->header_len : 0, payload.len);
    end = mempcpy(mempcpy(end, payload.data, payload.len), "\r\n", 2);
    portion->has_failed =
        !outbox_append(&p->outbox, &p->shard->slices, writer->block, out, (size_t)(end - out));
    if (portion->has_failed)
        return false;
    writer_commit(writer, (size_t)(end - out));
    return p->outbox.pending < portion->pending_max;
}

static void end_sending(struct value_exchange *x)
{
    x->link->values.sending -= x->out == OUT_VALUES;
    x->out = OUT_IDLE;
    x->paused_until_ns = x->link->peer.shard->now_ns + OFFER_PAUSE_NS;
    last_values_close(x->cursor);
    free(x->patterns);
    x->cursor = NULL;
    x->patterns = NULL;
    free(x->heads);
    x->heads = NULL;
    x->head_count = 0;
}

/* Values leave room for messages in the link's limit. */
static size_t portion_bytes(const struct link *link)
{
    size_t quarter = link_messages_max(link) / 4 + 1;

    return quarter < ROUTE_QUANTUM_BYTES ? quarter : ROUTE_QUANTUM_BYTES;
}

static void send_values(struct value_exchange *x)
{
    struct peer *p = &x->link->peer;
    struct portion portion = {.exchange = x,
                              .pending_max = p->outbox.pending + portion_bytes(x->link)};
    bool is_done;

    do {
        uint32_t visits = VISITS_A_READ;

        is_done = last_values_read(x->cursor, p->shard->now_ns, &visits, append_value, &portion);
    } while (!is_done && !portion.has_failed && p->outbox.pending < portion.pending_max &&
             !step_is_over(p->shard, VISITS_A_READ));
    if (portion.has_failed) {
        peer_close(p, STATUS_OUT_OF_MEMORY);
    } else if (is_done) {
        send_line(x->link, account_name(x->account), " END\r\n");
        end_sending(x);
    }
    if (is_done || p->outbox.pending == 0)
        wake(x);
}

/* On a route that is always full, values get every other turn. */
void value_exchange_written(struct link *link)
{
    struct link_values *values = &link->values;
    const struct route *route = route_of(&link->peer);
    bool others_wait = route != NULL && route->queue.pending > 0;
    size_t pending = link->peer.outbox.pending;
    struct value_exchange *x;

    if (pending >= LINK_READY_BYTES || link->peer.is_closing)
        return;
    if (values->has_dropped && !others_wait) {
        values->has_dropped = false;
        for (uint32_t at = 0; (x = table_next(&values->exchanges, &at)) != NULL;)
            plan_offer(x, OFFER_ALL);
    }
    if (values->sending == 0)
        return;
    values->has_had_turn = pending < portion_bytes(link) || (others_wait && !values->has_had_turn);
    if (!values->has_had_turn)
        return;
    while ((x = table_next(&values->exchanges, &values->turn)) == NULL || x->out != OUT_VALUES)
        values->turn = x == NULL ? 0 : values->turn;
    send_values(x);
}

static void write_digests(const struct account *account, char out[DIGESTS_LEN])
{
    uint32_t digests[LAST_VALUE_BUCKETS];

    last_values_copy_digests(account, digests);
    for (size_t i = 0; i < DIGESTS_LEN; i++)
        out[i] = "0123456789abcdef"[digests[i / DIGEST_DIGITS] >> i % DIGEST_DIGITS * 4 & 15];
}

/* The first one makes this node known, also if it has sent no message. */
static void copy_heads(struct value_exchange *x)
{
    struct peer *p = &x->link->peer;

    if (x->link->account != NULL || !history_exists(x->account))
        return;
    x->heads = malloc((1 + HISTORY_SOURCES_MAX) * sizeof *x->heads);
    if (x->heads == NULL) {
        peer_close(p, STATUS_OUT_OF_MEMORY);
        return;
    }
    x->heads[0] = (struct position){0, history_source(x->account, p->shard->broker->server_id)};
    x->head_count = 1 + history_copy_heads(x->account, x->heads + 1);
}

static void send_heads(const struct value_exchange *x)
{
    char text[sizeof " HEAD  \r\n" + (size_t)2 * BYTES_U64_MAX];

    for (uint32_t i = 0; i < x->head_count; i++) {
        snprintf(text, sizeof text, " HEAD %u %llu\r\n", x->heads[i].source,
                 (unsigned long long)x->heads[i].time_ns);
        send_line(x->link, account_name(x->account), text);
    }
}

static enum status on_want(struct value_exchange *x, struct bytes args)
{
    struct bytes digests = bytes_take_until(&args, ' ');
    bool has_digests = digests.len == DIGESTS_LEN;
    bool differs = false;
    char own[DIGESTS_LEN];

    if (x->out != OUT_OFFERED)
        return STATUS_PROTOCOL_ORDER;
    if ((!has_digests && !bytes_equal_str(digests, "-")) || args.len > PATTERNS_BYTES_MAX)
        return STATUS_BAD_ARGUMENTS;
    has_digests = has_digests && !value_rules_hide_digests(x->link);
    write_digests(x->account, own);
    for (size_t i = 0, at = 0; i < LAST_VALUE_BUCKETS; i++, at += DIGEST_DIGITS) {
        x->differs[i] = !has_digests || memcmp(own + at, digests.data + at, DIGEST_DIGITS) != 0;
        differs |= x->differs[i];
    }
    x->patterns = bytes_dup(args);
    x->cursor = last_values_open_all(x->account, x->number_max);
    if (x->patterns == NULL || x->cursor == NULL)
        return STATUS_OUT_OF_MEMORY;
    x->asked_ns = x->link->peer.shard->now_ns;
    x->out = OUT_VALUES;
    x->link->values.sending++;
    send_heads(x);
    if (!differs || args.len == 0) {
        send_line(x->link, account_name(x->account), " END\r\n");
        end_sending(x);
    }
    return STATUS_OK;
}

/* --- steps ------------------------------------------------------------------------------------ */

/* ASK follows this node's interest, which may have to wait. */
static void send_ask(struct value_exchange *x)
{
    struct route *route = route_of(&x->link->peer);
    struct writer *writer = &x->link->peer.shard->writer;
    size_t room = sizeof "LVSYNC  ASK\r\n" + x->account->name_len;
    char *line;
    size_t len;

    if (route == NULL && leaf_is_behind(leaf_of(&x->link->peer))) {
        continue_in(x->link->peer.shard, INTEREST_WAIT_NS);
        return;
    }
    x->ask_fence = 0;
    x->has_asked = true;
    if (route == NULL) {
        send_line(x->link, account_name(x->account), " ASK\r\n");
        return;
    }
    line = route_queue_write_interest(&route->queue, &route->peer) ? writer_reserve(writer, room)
                                                                   : NULL;
    len = line == NULL ? 0 : (size_t)snprintf(line, room, "LVSYNC %s ASK\r\n", x->account->name);
    if (line == NULL ||
        !route_queue_add_interest(&route->queue, &route->peer, x->account, bytes_of(line, len))) {
        peer_close(&route->peer, STATUS_OUT_OF_MEMORY);
        return;
    }
    writer_commit(writer, len);
    peer_mark_dirty(&route->peer);
}

/* A node takes the values of one other node after another. So a new node gets each value once. */
static bool has_turn_to_want(const struct value_exchange *x)
{
    for (struct link_values *v = all_of(x->link)->upstream; v != NULL && x->link->account == NULL;
         v = v->next) {
        const struct value_exchange *other = find_exchange(v->link, x->account);

        if (other != NULL && other->is_fetching && other->in == IN_VALUES)
            return false;
    }
    return true;
}

static void send_want(struct value_exchange *x)
{
    char digests[DIGESTS_LEN];
    struct buffer patterns;

    x->in = IN_VALUES;
    x->wanted_ns = x->link->peer.shard->now_ns;
    write_digests(x->account, digests);
    buffer_init(&patterns, PATTERNS_BYTES_MAX);
    last_values_write_patterns(x->account, &patterns);
    send_line(x->link, account_name(x->account), " WANT ");
    peer_send(&x->link->peer, value_rules_hide_digests(x->link) ? bytes_of_str("-")
                                                                : bytes_of(digests, DIGESTS_LEN));
    if (patterns.has_failed || patterns.len > 0)
        peer_send(&x->link->peer,
                  patterns.has_failed ? bytes_of_str(" >") : buffer_bytes(&patterns));
    peer_send(&x->link->peer, bytes_of_str("\r\n"));
    buffer_fini(&patterns);
}

/* After the first fence, all shards know the other side's interest, and earlier messages of other servers are stored.
 * After the second, the shards have passed on their messages. Returns whether the exchange still waits. */
static bool advance_sending(struct value_exchange *x)
{
    struct value_exchanges *all = all_of(x->link);
    struct peer *p = &x->link->peer;

    /* The other side takes a value that ends with its client only after the hold. */
    if (x->was_asked && !value_rules_send_holds(x->link, x->account, &x->holds)) {
        continue_in(p->shard, HOLDS_WAIT_NS);
        return true;
    }
    if (x->out == OUT_IDLE && x->due != OFFER_NOTHING) {
        if (p->shard->now_ns < x->paused_until_ns) {
            continue_in(p->shard, x->paused_until_ns - p->shard->now_ns);
            return true;
        }
        x->since = x->due == OFFER_ALL ? 0 : x->number_max;
        x->due = OFFER_NOTHING;
        x->out = OUT_FENCED;
        copy_heads(x);
        x->out_fence = want_fences(all, 2);
        continue_in(p->shard, 0);
    }
    if (x->out == OUT_FENCED && all->fences_ended >= x->out_fence) {
        x->out = OUT_OFFERED;
        x->number_max = all->ended_number;
        send_line(x->link, account_name(x->account), " OFFER\r\n");
    }
    if (x->out == OUT_VALUES && p->outbox.pending == 0) {
        send_values(x);
        peer_mark_dirty(p);
    }
    return x->out == OUT_FENCED;
}

static bool advance_receiving(struct value_exchange *x)
{
    uint64_t fences_ended = all_of(x->link)->fences_ended;
    struct shard *home = x->link->peer.shard;

    if (x->pass_ns > home->now_ns)
        continue_in(home, x->pass_ns - home->now_ns);
    else if (x->pass_ns != 0)
        pass_on(x);
    if (x->again_ns > home->now_ns) {
        continue_in(home, x->again_ns - home->now_ns);
    } else if (x->again_ns != 0) {
        x->again_ns = 0;
        plan_ask(x);
    }
    if (x->ask_fence != 0 && fences_ended >= x->ask_fence)
        send_ask(x);
    if (x->in == IN_OFFERED && fences_ended >= x->in_fence && has_turn_to_want(x))
        send_want(x);
    return x->ask_fence != 0 || x->again_ns != 0 || x->pass_ns != 0 || x->in == IN_OFFERED;
}

static void on_step(struct deadline *deadline, uint64_t now_ns)
{
    struct value_exchanges *all = (struct value_exchanges *)deadline;
    struct value_exchange *last = all->newest;
    bool is_last = false;
    struct shard *home;

    (void)now_ns;
    if (last == NULL)
        return;
    home = last->link->peer.shard;
    advance_fences(home);
    while (!is_last && all->oldest != NULL) {
        struct value_exchange *x = all->oldest;
        bool waits;

        is_last = x == last;
        QUEUE_REMOVE(all, x);
        x->is_waiting = false;
        waits = !x->link->peer.is_closing && advance_receiving(x);
        waits |= !x->link->peer.is_closing && advance_sending(x);
        if (waits && !x->is_waiting) {
            QUEUE_ADD(all, x);
            x->is_waiting = true;
        }
        /* Looking at those that wait is quick, and must not keep the timer running. */
        if (!waits && !is_last && step_is_over(home, 1)) {
            continue_in(home, 0);
            return;
        }
    }
}

/* --- lines of the other side ------------------------------------------------------------------ */

static enum status on_value(struct value_exchange *x, const struct event *m)
{
    struct last_value value = {
        .subject = m->subject, .payload = m->payload, .header_len = m->header_len};
    enum last_value_merge result;

    if (!value_rules_read_version(x->link, m->args, &value.version, &value.age_ns))
        return STATUS_BAD_ARGUMENTS;
    value.age_ns += x->link->peer.shard->now_ns - x->wanted_ns;
    result = value_rules_take(x->link, x->account, &value, &x->was_limited);
    if (result == LAST_VALUE_NEWS || result == LAST_VALUE_MERGED) {
        x->taken++;
        if (x->pass_ns == 0 && x->link->account != NULL) {
            x->pass_ns = x->link->peer.shard->now_ns + END_WAIT_NS;
            wake(x);
        }
    } else if (result == LAST_VALUE_DEFENDED) {
        compare_with_others(x->link, x->account, true);
        plan_offer(x, OFFER_MERGED);
    }
    return STATUS_OK;
}

/* Handles "AT source previous time" and "HEAD source time". Only nodes send them. */
static enum status on_position(struct link *link, struct account *account, bool is_head,
                               struct bytes args)
{
    uint64_t wall_ns = broker_wall_ns(link->peer.shard);
    struct history_entry entry = {0};
    uint64_t source;

    if (!bytes_to_u64(bytes_take_until(&args, ' '), UINT32_MAX, &source) || source == 0 ||
        (!is_head && !bytes_to_u64(bytes_take_until(&args, ' '), INT64_MAX, &entry.previous_ns)) ||
        !bytes_to_u64(args, INT64_MAX, &entry.position.time_ns))
        return STATUS_BAD_ARGUMENTS;
    entry.position.source = (uint32_t)source;
    if (link->account != NULL || !history_exists(account))
        return STATUS_OK;
    if (is_head)
        history_note_head(account, entry.position, wall_ns);
    else
        link->values.run_kept = entry;
    return STATUS_OK;
}

static enum status on_request(struct value_exchange *x, struct bytes word, struct bytes args)
{
    enum status st = STATUS_OK;

    if (bytes_equal_str(word, "HOLD") || bytes_equal_str(word, "FREE")) {
        value_rules_take_hold(x->link, x->account, args, word.data[0] == 'H');
        return STATUS_OK;
    }
    if (bytes_equal_str(word, "RESET")) {
        end_holds(x);
    } else if (bytes_equal_str(word, "ASK")) {
        x->was_asked = true;
        x->due = OFFER_ALL;
        if (x->was_refused) { /* the other side has had no rules, and may have freed the account */
            plan_ask(x);
            repeat_holds(x);
        }
    } else if (bytes_equal_str(word, "NONE") && x->has_asked) {
        x->has_asked = false;
        x->was_refused = true;
        if (x->link->values.is_upstream)
            compare_with_others(x->link, x->account, true);
    } else if (bytes_equal_str(word, "OFFER")) {
        st = x->in == IN_IDLE ? STATUS_OK : STATUS_PROTOCOL_ORDER;
        x->has_asked = false;
        x->in = IN_OFFERED;
        x->in_fence = want_fences(all_of(x->link), 1);
    } else if (bytes_equal_str(word, "WANT")) {
        st = on_want(x, args);
    } else if (bytes_equal_str(word, "END") && x->in == IN_VALUES) {
        end_receiving(x);
    }
    wake(x);
    if (x->out == OUT_VALUES)
        value_exchange_written(x->link);
    if (x->link->peer.outbox.pending > 0)
        peer_mark_dirty(&x->link->peer);
    return st;
}

enum status value_exchange_handle(struct link *link, const struct route_event *e)
{
    struct link_values *values = &link->values;
    struct bytes args = e->message.args;
    struct value_exchange *x;
    struct account *account;
    struct bytes word;

    if (values->link == NULL || !values->has_versions)
        return STATUS_OK;
    if (e->kind == ROUTE_VERSION) {
        values->run_taken = 0;
        values->run_kept.position.time_ns = 0;
        return bytes_to_u64(bytes_take_until(&args, ' '), UINT32_MAX, &values->run_subject) &&
                       value_rules_read_version(link, args, &values->run_version,
                                                &values->run_count)
                   ? STATUS_OK
                   : STATUS_BAD_ARGUMENTS;
    }
    account =
        link->account != NULL ? link->account : route_account((struct route *)link, e->account);
    x = find_exchange(link, account);
    if (e->kind == ROUTE_VALUE)
        return x != NULL && x->in == IN_VALUES ? on_value(x, &e->message) : STATUS_OK;
    word = bytes_take_until(&args, ' ');
    if ((x != NULL || (account != NULL && lane_of(&link->peer) != NULL)) &&
        (bytes_equal_str(word, "AT") || bytes_equal_str(word, "HEAD")))
        return on_position(link, account, bytes_equal_str(word, "HEAD"), args);
    if (x == NULL && bytes_equal_str(word, "OFFER")) /* this node has freed the account */
        send_line(link, e->account, " WANT -\r\n");
    if (!bytes_equal_str(word, "ASK") || (x != NULL && x->option != 0))
        return x == NULL ? STATUS_OK : on_request(x, word, args);
    send_line(link, e->account, " NONE\r\n");
    return STATUS_OK;
}

/* --- links and options ------------------------------------------------------------------------ */

/* Begins again if the option or the permissions have changed. */
static void follow_option(struct link *link, struct account *account, bool has_new_permissions)
{
    struct value_exchange *x = find_exchange(link, account);
    uint64_t option = last_values_option_digest(account);

    if (x == NULL && option != 0) {
        x = calloc(1, sizeof *x);
        if (x == NULL || !table_add(&link->values.exchanges, account->index, x)) {
            free(x);
            peer_close(&link->peer, STATUS_OUT_OF_MEMORY);
            return;
        }
        x->link = link;
        x->account = account;
    }
    if (x == NULL || (x->option == option && !has_new_permissions))
        return;
    x->option = option;
    plan_ask(x);
    if (has_new_permissions) {
        repeat_holds(x);
        plan_offer(x, OFFER_ALL);
    }
}

void value_exchange_options_changed(struct link *link, bool has_new_permissions)
{
    if (link->values.link == NULL || !link->values.has_versions || link->peer.is_closing)
        return;
    if (link->account != NULL) {
        follow_option(link, link->account, has_new_permissions);
        return;
    }
    for (struct account *a = link->peer.shard->broker->accounts.first; a != NULL;
         a = accounts_next_local(a))
        follow_option(link, a, has_new_permissions);
}

/* A leaf connection learns of the change like a client. */
static void follow_account(struct value_exchanges *all, struct account *account)
{
    for (struct link_values *v = all->upstream; v != NULL; v = v->next) {
        if (v->link->account == NULL && v->has_versions && !v->link->peer.is_closing)
            follow_option(v->link, account, false);
    }
}

void value_exchange_open(struct link *link, const char *server_id)
{
    struct value_exchanges *all = all_of(link);
    struct link_values *values = &link->values;
    const struct leaf *leaf = leaf_of(&link->peer);

    all->step.act = on_step;
    all->account_changed = follow_account;
    values->link = link;
    values->author = value_author(server_id);
    values->opened_ns = link->peer.shard->now_ns;
    values->is_upstream = leaf == NULL || leaf->is_hub;
    values->is_trusted = leaf == NULL || (leaf->is_hub && link->is_dialled);
    LIST_ADD(values->is_upstream ? &all->upstream : &all->below, values);
    value_exchange_options_changed(link, false);
    if (values->is_upstream && !values->has_versions)
        compare_with_others(link, link->account, true);
}

void value_exchange_moved(struct peer *p, struct shard *from)
{
    struct link *link = link_of(p);
    struct value_exchanges *all = all_of(link);

    if (from->index == SHARD_HOME) {
        LIST_REMOVE(&link->values);
        link->values.is_awaited = false;
        if (all->oldest != NULL)
            continue_in(from, 0); /* a fence may have waited for it */
    } else if (is_at_home(link)) {
        LIST_ADD(link->values.is_upstream ? &all->upstream : &all->below, &link->values);
        value_exchange_options_changed(link, false);
    }
}

/* The last messages of that server may have reached only this node. The exchanges stay until the link is freed, since a
 * loop over them may have closed it. */
void value_exchange_close(struct link *link)
{
    struct value_exchange *x;

    for (uint32_t at = 0; (x = table_next(&link->values.exchanges, &at)) != NULL;) {
        end_receiving(x);
        end_holds(x);
    }
    if (!link->values.is_upstream || !is_at_home(link))
        return;
    compare_with_others(link, link->account, false);
    value_exchange_pong(link);
}

void value_exchange_fini(struct link *link)
{
    struct value_exchanges *all = all_of(link);
    struct value_exchange *x;

    if (link->values.link == NULL || !is_at_home(link))
        return;
    for (uint32_t at = 0; (x = table_next(&link->values.exchanges, &at)) != NULL;) {
        if (x->is_waiting)
            QUEUE_REMOVE(all, x);
        end_sending(x);
        end_holds(x);
        free(x);
    }
    table_fini(&link->values.exchanges);
    LIST_REMOVE(&link->values);
    if (all->oldest == NULL)
        timers_cancel(&link->peer.shard->timers, &all->step.timer);
}

static bool is_at_rest(const struct value_exchange *x)
{
    return !x->is_waiting && !x->has_asked && x->in == IN_IDLE && x->out == OUT_IDLE;
}

bool value_exchange_forget(struct value_exchanges *all, const struct account *account)
{
    struct value_exchange *x;

    if (account->last_values == NULL)
        return true;
    for (struct link_values *v = all->upstream; v != NULL; v = v->next) {
        if ((x = find_exchange(v->link, account)) != NULL && !is_at_rest(x))
            return false;
    }
    for (struct link_values *v = all->upstream; v != NULL; v = v->next) {
        if ((x = find_exchange(v->link, account)) != NULL)
            table_remove(&v->exchanges, account->index, x);
        free(x);
    }
    return true;
}

bool value_exchange_is_at_rest(const struct link *link)
{
    const struct value_exchange *x;

    for (uint32_t at = 0; (x = table_next(&link->values.exchanges, &at)) != NULL;) {
        if (!is_at_rest(x))
            return false;
    }
    return true;
}
