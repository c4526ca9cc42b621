#include "node/broker/cluster/route.h"

#include "lib/base/log.h"
#include "node/broker/account/subscription.h"
#include "node/broker/output/outbox_reader.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/lost.h"
#include "node/broker/shard/shard.h"

#include <stdlib.h>

const char *route_name(const struct route *route)
{
    return route->info.server_name == NULL ? "" : route->info.server_name;
}

bool route_is_natter(const struct route *route)
{
    return route->info.version != NULL && strstr(route->info.version, "natter") != NULL;
}

/* --- the other node's interest ---------------------------------------------------------------- */

static bool is_interest(const void *item, const void *key)
{
    const struct subscription *sub = item;
    const struct interest_change *interest_change = key;

    return bytes_equal(subscription_pattern(sub), interest_change->pattern) &&
           bytes_equal(subscription_queue(sub), interest_change->queue) &&
           sub->origin == interest_origin(interest_change->origin);
}

static uint32_t hash_of(struct bytes pattern, struct bytes queue, uint64_t origin)
{
    return interest_change_hash(pattern, queue) ^ (uint32_t)origin;
}

static bool is_system(const struct route *route, const struct account *account)
{
    return account == &route->peer.shard->broker->system;
}

static const struct table no_interest;

const struct table *route_interest(const struct route *route, const struct account *account)
{
    return account->index < route->interest_cap ? &route->interest[account->index] : &no_interest;
}

uint64_t route_interest_count(const struct route *route)
{
    uint64_t count = 0;

    for (uint32_t i = 0; i < route->interest_cap; i++)
        count += table_count(&route->interest[i]);
    return count;
}

/* Returns the table for this account, created if needed. NULL when out of memory. */
static struct table *interest_table(struct route *route, const struct account *account)
{
    uint32_t cap = account->index + 1;
    struct table *bigger;

    if (account->index < route->interest_cap)
        return &route->interest[account->index];
    bigger = realloc(route->interest, cap * sizeof *bigger);
    if (bigger == NULL)
        return NULL;
    for (uint32_t i = route->interest_cap; i < cap; i++)
        table_init(&bigger[i]);
    route->interest = bigger;
    route->interest_cap = cap;
    return &bigger[account->index];
}

/* Whether the limits allow another entry. */
static bool may_add_interest(struct route *route, const struct account *account,
                             const struct interest_change *interest_change)
{
    bool is_full = table_count(route_interest(route, account)) >= ROUTE_SYSTEM_INTEREST_MAX;
    bool is_short = interest_change->pattern.len + interest_change->queue.len <=
                    ROUTE_SYSTEM_INTEREST_BYTES_MAX;

    if (!is_system(route, account) || (is_short && !is_full))
        return true;
    route->has_refused_interest |= is_short;
    if (!route->has_logged_excess_interest)
        log_event(LOG_WARN, "route.wants_too_much", "peer=\"%s\" ip=%s port=%u account=%s",
                  route_name(route), route->peer.ip, route->peer.port, account->name);
    route->has_logged_excess_interest = true;
    return false;
}

/* Leaf nodes learn of the interest of other nodes. The account is locked for writing. */
static void tell_leafs(struct account *account, const struct subscription *sub, bool is_added)
{
    struct interest_source source = {
        .origin = sub->origin, .is_node = true, .members = subscription_members(sub)};

    account_tell_leafs(account, sub, &source, is_added);
}

static bool add_interest(struct route *route, struct account *account,
                         const struct interest_change *interest_change)
{
    struct table *wants = interest_table(route, account);
    struct subscription_request request = {.pattern = interest_change->pattern,
                                           .queue = interest_change->queue};
    struct subscription *sub = wants == NULL ? NULL : subscription_new(&route->peer, &request);
    uint64_t origin = interest_origin(interest_change->origin);
    uint32_t hash = hash_of(interest_change->pattern, interest_change->queue, origin);
    enum status st;

    if (sub == NULL)
        return false;
    sub->weight = interest_change->weight;
    sub->origin = origin;
    if (!table_add(wants, hash, sub)) {
        subscription_free(sub);
        return false;
    }
    account_write(account);
    st = interest_add(&account->interest, &sub->entry);
    if (st == STATUS_OK)
        tell_leafs(account, sub, true);
    account_write_end(account);
    if (st == STATUS_OK)
        return true;
    table_remove(wants, hash, sub);
    subscription_free(sub);
    return st == STATUS_BAD_SUBJECT; /* nobody can publish to an invalid subject: ignore it */
}

static void change_weight(struct account *account, struct subscription *sub, uint32_t weight)
{
    account_write(account);
    tell_leafs(account, sub, false);
    sub->weight = weight;
    tell_leafs(account, sub, true);
    interest_touch(&account->interest, &sub->entry);
    account_write_end(account);
}

static void remove_interest(struct route *route, struct account *account, struct subscription *sub)
{
    table_remove(&route->interest[account->index],
                 hash_of(subscription_pattern(sub), subscription_queue(sub), sub->origin), sub);
    account_write(account);
    interest_remove(&account->interest, &sub->entry);
    tell_leafs(account, sub, false);
    account_write_end(account);
    subscription_free(sub);
}

bool route_set_interest(struct route *route, struct account *account,
                        const struct interest_change *interest_change)
{
    struct subscription *sub = table_find(route_interest(route, account),
                                          hash_of(interest_change->pattern, interest_change->queue,
                                                  interest_origin(interest_change->origin)),
                                          is_interest, interest_change);

    if (sub == NULL)
        return interest_change->weight == 0 || !may_add_interest(route, account, interest_change) ||
               add_interest(route, account, interest_change);
    if (interest_change->weight == 0)
        remove_interest(route, account, sub);
    else if (sub->weight != interest_change->weight)
        change_weight(account, sub, interest_change->weight);
    return true;
}

bool route_has_room_again(struct route *route)
{
    const struct account *system = &route->peer.shard->broker->system;

    if (!route->has_refused_interest ||
        table_count(route_interest(route, system)) > ROUTE_SYSTEM_INTEREST_MAX / 4 * 3)
        return false;
    route->has_refused_interest = false;
    return true;
}

/* Removes all interest in one account. The caller holds the lock of all accounts. */
static void remove_all_interest(struct table *wants, struct account *account)
{
    struct subscription *sub;

    for (uint32_t at = 0; (sub = table_next(wants, &at)) != NULL;) {
        interest_remove(&account->interest, &sub->entry);
        tell_leafs(account, sub, false);
        subscription_free(sub);
    }
    table_fini(wants);
}

void route_remove_interest(struct route *route)
{
    struct broker *broker = route->peer.shard->broker;
    struct account *account = broker->accounts.first;

    broker_lock(broker);
    for (uint32_t i = 0; i < route->interest_cap; i++, account = accounts_next(account))
        remove_all_interest(&route->interest[i], account);
    broker_unlock(broker);
    free(route->interest);
    route->interest = NULL;
    route->interest_cap = 0;
}

/* --- accounts --------------------------------------------------------------------------------- */

struct account *route_account(struct route *route, struct bytes name)
{
    struct account *last = route->last_account;

    if (last == NULL || !bytes_equal(account_name(last), name)) {
        last = accounts_find(&route->peer.shard->broker->accounts, name);
        if (last != NULL)
            route->last_account = last;
    }
    return last;
}

static void ignore_account(struct route *route, struct bytes name)
{
    atomic_fetch_add(&route->peer.shard->broker->accounts.ignored, 1);
    if (route->has_refused_accounts)
        return;
    route->has_refused_accounts = true;
    log_event(LOG_WARN, "route.account_ignored", "peer=\"%s\" ip=%s port=%u account=\"%.*s\"",
              route_name(route), route->peer.ip, route->peer.port,
              (int)(name.len < ACCOUNT_NAME_MAX ? name.len : ACCOUNT_NAME_MAX), name.data);
}

bool route_ensure_account(struct route *route, struct bytes name, struct account **out)
{
    struct accounts *accounts = &route->peer.shard->broker->accounts;

    *out = route_account(route, name);
    if (*out != NULL)
        return true;
    if (!account_name_is_good(name) || atomic_load(&accounts->count) >= ACCOUNTS_REMOTE_MAX) {
        ignore_account(route, name);
        return true;
    }
    *out = accounts_take(accounts, name);
    return *out != NULL;
}

/* --- dropped messages ------------------------------------------------------------------------- */

bool route_make_room(struct route *route, const struct outbox *outbox, size_t bytes)
{
    struct peer *p = &route->peer;
    struct shard *shard = p->shard;
    struct outbox dropped = {0};
    bool has_room = route_queue_make_room(&route->queue, p, outbox, bytes,
                                          (size_t)shard->options->cluster_max_pending, &dropped);

    if (dropped.pending > 0) {
        enum loss last_loss = shard->last_loss;
        uint64_t count = lost_count_routed(
            shard, &(struct lost){.reason = LOSS_ROUTE_FULL, .peer = p}, &dropped, UINT64_MAX);

        shard->last_loss = last_loss; /* these are older messages, not the one being delivered */
        route->dropped += count;
        p->confirmed_msgs += count; /* they will not be written */
        p->pinged_msgs += count;
        outbox_clear(&dropped, &shard->slices);
    }
    return has_room;
}

/* --- operations that are too large ------------------------------------------------------------ */

void route_count_oversized(struct route *route, enum status why, bool is_message,
                           struct account *account)
{
    route->dropped++;
    if (is_message)
        lost_count_one(&route->peer, LOSS_TOO_LARGE, account, bytes_of("", 0));
    else
        log_ratelimited(LOG_WARN, "route.oversized", "peer=\"%s\" ip=%s port=%u reason=\"%s\"",
                        route_name(route), route->peer.ip, route->peer.port, status_reason(why));
}

bool route_begin_skipping(struct route *route, struct bytes in)
{
    struct bytes name = bytes_after(in, in.len > 0 ? 1 : 0); /* without R, H or L */
    bool has_payload = outbox_reader_has_payload(in);

    if (!has_payload && !bytes_start_with(name, bytes_of_str("S+ ")) &&
        !bytes_start_with(name, bytes_of_str("S- ")))
        return false;
    route->skipped = (struct skipped_operation){.is_in_line = true, .has_payload = has_payload};
    return true;
}

/* Skips the rest of the line, or what has arrived of it. The payload's size is its last number. */
static bool skip_long_line(struct skipped_operation *skipped, struct bytes *in)
{
    const char *end = in->len == 0 ? NULL : memchr(in->data, '\n', in->len);
    size_t len = end == NULL ? in->len : (size_t)(end - in->data) + 1;

    skipped->bytes = outbox_reader_last_number(skipped->bytes, bytes_of(in->data, len));
    *in = bytes_after(*in, len);
    skipped->is_in_line = end == NULL;
    if (skipped->is_in_line)
        return true;
    skipped->bytes = skipped->has_payload ? skipped->bytes + 2 : 0; /* and CR LF */
    return skipped->bytes <= ROUTE_SKIPPED_BYTES_MAX;
}

bool route_skip(struct route *route, struct bytes *in)
{
    struct skipped_operation *skipped = &route->skipped;
    size_t len;

    if (skipped->is_in_line && !skip_long_line(skipped, in))
        return false;
    if (skipped->is_in_line)
        return true;
    len = skipped->bytes < in->len ? skipped->bytes : in->len;
    skipped->bytes -= len;
    *in = bytes_after(*in, len);
    return true;
}
