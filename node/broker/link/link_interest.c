#include "node/broker/link/link_interest.h"

#include "lib/base/array.h"
#include "node/broker/account/member_log.h"
#include "node/broker/account/stream_import.h"
#include "node/broker/account/subscription.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"

#include <assert.h>
#include <stdlib.h>

/* With no more subscriptions than this, a link removes all of it at once. */
#define REMOVED_AT_ONCE_MAX 256

/* --- tables ----------------------------------------------------------------------------------- */

static bool is_interest(const void *item, const void *key)
{
    const struct subscription *sub = item;
    const struct interest_change *change = key;

    return bytes_equal(subscription_pattern(sub), change->pattern) &&
           bytes_equal(subscription_queue(sub), change->queue) &&
           sub->origin == interest_origin(change->origin);
}

static uint32_t hash_of(struct bytes pattern, struct bytes queue, uint64_t origin)
{
    return interest_change_hash(pattern, queue) ^
           (origin == 0 ? 0 : bytes_hash_number(origin) * 17);
}

static uint32_t table_index(const struct link *link, const struct account *account)
{
    return link->account != NULL ? 0 : account->index;
}

const struct table *link_interest(const struct link *link, const struct account *account)
{
    static const struct table none;
    uint32_t index = table_index(link, account);

    return index < link->interest_cap ? &link->interest[index] : &none;
}

/* Returns the table for this account, created if needed. NULL when out of memory. */
static struct table *ensure_table(struct link *link, const struct account *account)
{
    uint32_t index = table_index(link, account);
    uint32_t known = link->interest_cap;

    if (!array_grow(&link->interest, &link->interest_cap, (size_t)index + 1,
                    sizeof *link->interest))
        return NULL;
    while (known < link->interest_cap)
        link->interest[known++] = (struct table){0};
    return &link->interest[index];
}

/* --- changes ---------------------------------------------------------------------------------- */

struct interest_source link_interest_source(const struct subscription *sub)
{
    struct interest_source source = link_of(sub->peer)->source;

    if (source.is_node)
        source.origin = sub->origin;
    else if (sub->stream_import != NULL)
        source = interest_source_imported(source);
    source.members = subscription_members(sub);
    return source;
}

/* Charges the memory of a leaf connection's interest to its account. That of a route is not charged here, since the
 * other node charges its own clients. */
static void count_bytes(struct link *link, int64_t bytes)
{
    if (link->account == NULL)
        return;
    link->subscription_bytes += (uint64_t)bytes;
    atomic_fetch_add_explicit(&link->account->subscription_bytes, (uint64_t)bytes,
                              memory_order_relaxed);
}

/* The caller takes <sub> out of its table, and holds the lock for writing. */
static void remove_interest(struct link *link, struct account *account, struct subscription *sub)
{
    struct interest_source source = link_interest_source(sub);

    link->interest_count--;
    count_bytes(link, -(int64_t)subscription_bytes(sub));
    account_remove_from(account, sub, &source);
    subscription_free(sub);
}

/* Only leaf connections import streams here. Other nodes resolve the imports of their clients themselves. */
static struct importer importer_of(struct link *link)
{
    return (struct importer){.peer = &link->peer,
                             .account = link->account,
                             .accounts = &link->peer.shard->broker->accounts,
                             .imported = &link->stream_imports,
                             .subscription_bytes = &link->subscription_bytes,
                             .source = &link->source};
}

/* Locks the accounts whose plans can contain the link. Call it after accounts_lock_several(). It skips accounts that
 * are not *local*: nobody on this node uses them, so they have no plans, and get none meanwhile. */
static void lock_accounts_of(struct link *link)
{
    struct accounts *accounts = &link->peer.shard->broker->accounts;
    const struct stream_import *imported;

    if (link->account != NULL)
        accounts_lock_too(accounts, link->account);
    for (uint32_t at = 0; (imported = table_next(&link->stream_imports, &at)) != NULL;)
        accounts_lock_too(accounts, imported->account);
    for (struct account *a = link->account == NULL ? accounts->first : NULL;
         a != NULL && a->index < link->interest_cap; a = accounts_next_local(a)) {
        if (table_count(&link->interest[a->index]) > 0)
            accounts_lock_too(accounts, a);
    }
}

void link_lock(struct link *link)
{
    accounts_lock_several(&link->peer.shard->broker->accounts);
    lock_accounts_of(link);
}

static void touch_imports(struct link *link)
{
    struct importer importer = importer_of(link);

    stream_import_touch_all(&importer);
}

static void touch_locked(const struct accounts *accounts)
{
    for (struct account *a = accounts->locked; a != NULL; a = a->next_locked)
        interest_touch_all(&a->interest);
}

void link_unlock(struct link *link, bool is_changed)
{
    struct accounts *accounts = &link->peer.shard->broker->accounts;

    if (is_changed && link->account == NULL) {
        touch_locked(accounts);
    } else if (is_changed) {
        interest_touch_all(&link->account->interest);
        touch_imports(link);
    }
    accounts_unlock_several(accounts);
}

static void drop_interest(struct link *link, struct account *account, struct subscription *sub,
                          uint32_t hash)
{
    struct importer importer = importer_of(link);

    stream_import_remove(&importer, sub);
    table_remove(&link->interest[table_index(link, account)], hash, sub);
    account_write(account);
    remove_interest(link, account, sub);
    account_write_end(account);
}

static void change_weight(struct link *link, struct account *account, struct subscription *sub,
                          uint32_t weight)
{
    struct interest_source source = link_interest_source(sub);
    struct importer importer = importer_of(link);
    uint32_t before = sub->weight;

    account_write(account);
    account_change_weight(account, sub, &source, weight);
    /* Plans treat silent members, and those behind leaf connections, in another way. */
    if (link->peer.type == PEER_ROUTE && sub->origin == 0 && !subscription_is_plain(sub) &&
        (before | weight) < INTEREST_WEIGHT_SILENT) {
        member_log_add(account,
                       (struct member_change){.sub = sub,
                                              .route_cid = link->peer.cid,
                                              .members = (int32_t)weight - (int32_t)before});
    }
    account_write_end(account);
    stream_import_follow_weight(&importer, sub);
}

static enum status add_interest(struct link *link, struct account *account,
                                const struct interest_change *change, uint32_t hash)
{
    struct subscription_request request = {.pattern = change->pattern, .queue = change->queue};
    struct table *table = ensure_table(link, account);
    struct subscription *sub = table == NULL ? NULL : subscription_new(&link->peer, &request);
    struct interest_source source;
    enum status st;

    if (sub == NULL || !table_add(table, hash, sub)) {
        subscription_free(sub);
        return STATUS_OUT_OF_MEMORY;
    }
    sub->weight = change->weight;
    sub->origin = interest_origin(change->origin);
    source = link_interest_source(sub);
    account_write(account);
    st = account_add_from(account, sub, &source);
    account_write_end(account);
    if (st != STATUS_OK) {
        table_remove(table, hash, sub);
        subscription_free(sub);
        return st;
    }
    link->interest_count++;
    count_bytes(link, (int64_t)subscription_bytes(sub));
    if (link->account != NULL) {
        struct importer importer = importer_of(link);

        st = stream_import_add(&importer, sub);
    }
    if (st != STATUS_OK)
        drop_interest(link, account, sub, hash);
    return st;
}

enum status link_set_interest(struct link *link, struct account *account,
                              const struct interest_change *change, bool is_full)
{
    uint32_t hash = hash_of(change->pattern, change->queue, interest_origin(change->origin));
    struct subscription *sub = table_find(link_interest(link, account), hash, is_interest, change);

    if (change->weight == (sub == NULL ? 0 : sub->weight))
        return STATUS_OK;
    if (sub == NULL)
        return is_full ? STATUS_TOO_MANY_SUBSCRIPTIONS : add_interest(link, account, change, hash);
    /* If all members of a group have stopped answering, keep their number, and only add the flag. */
    if (change->weight == INTEREST_WEIGHT_SILENT)
        change_weight(link, account, sub, sub->weight | INTEREST_WEIGHT_SILENT);
    else if (change->weight > 0)
        change_weight(link, account, sub, change->weight);
    else
        drop_interest(link, account, sub, hash);
    return STATUS_OK;
}

enum status link_rebuild_imports(struct link *link)
{
    struct importer importer = importer_of(link);

    if (link->account == NULL)
        return STATUS_OK;
    link->peer.shard->has_new_interest = true;
    return stream_import_rebuild(&importer, link_interest(link, link->account));
}

void link_replace_interest(struct link *from, struct link *to)
{
    link_lock(to);
    lock_accounts_of(from);
    from->is_gone = true;
    to->is_gone = false;
    touch_imports(from);
    link_unlock(to, true);
}

/* --- the end ---------------------------------------------------------------------------------- */

static void remove_interest_in(struct link *link, struct account *account)
{
    const struct table *table = link_interest(link, account);
    struct subscription *sub;

    account_write(account);
    for (uint32_t at = 0; (sub = table_next(table, &at)) != NULL;)
        remove_interest(link, account, sub);
    account_write_end(account);
}

static void remove_all_interest(struct link *link)
{
    struct importer importer = importer_of(link);

    stream_import_remove_all(&importer);
    for (uint32_t i = 0; i < link->interest_cap; i++) {
        if (table_count(&link->interest[i]) > 0)
            remove_interest_in(link, link->account != NULL ? link->account
                                                           : accounts_at(importer.accounts, i));
        table_fini(&link->interest[i]);
    }
    free(link->interest);
    link->interest = NULL;
    link->interest_cap = 0;
}

void link_end_interest(struct link *link)
{
    if (link->interest_count + table_count(&link->stream_imports) <= REMOVED_AT_ONCE_MAX) {
        remove_all_interest(link);
        return;
    }
    link->shed_account =
        link->account != NULL ? link->account : link->peer.shard->broker->accounts.first;
    link_lock(link);
    link->is_gone = true;
    touch_locked(&link->peer.shard->broker->accounts);
    link_unlock(link, false);
}

/* Removes one subscription in <shed_account>, which must have some. Returns the visits that this took. */
static uint64_t shed_one(struct link *link)
{
    const struct table *table = link_interest(link, link->shed_account);
    uint32_t imports = table_count(&link->stream_imports);
    struct subscription *sub;
    struct bytes pattern;

    while ((sub = table_next(table, &link->shed_at)) == NULL)
        link->shed_at = 0; /* the table has become smaller */
    link->shed_at--;       /* another one may move into its slot */
    pattern = subscription_pattern(sub);
    drop_interest(link, link->shed_account, sub,
                  hash_of(pattern, subscription_queue(sub), sub->origin));
    return (1 + pattern.len / 8) * (1 + imports - table_count(&link->stream_imports));
}

bool link_shed(struct peer *p)
{
    struct link *link = link_of(p);

    while (link->shed_account != NULL) {
        if (table_count(link_interest(link, link->shed_account)) == 0) {
            link->shed_account = link->account != NULL ? NULL : accounts_next(link->shed_account);
            if (link->shed_account != NULL && step_is_over(p->shard, 1))
                return false;
            continue;
        }
        p->shard->has_new_interest = true;
        p->shard->has_system_changes |= link->shed_account == &p->shard->broker->system;
        if (step_is_over(p->shard, shed_one(link)))
            return false;
    }
    if (link->interest_cap > 0)
        remove_all_interest(link); /* only the empty tables */
    return true;
}

void link_interest_check(const struct peer *p)
{
    const struct link *link = (const struct link *)p;
    const struct subscription *sub;
    uint64_t count = 0;

    for (uint32_t i = 0; i < link->interest_cap; i++) {
        table_check(&link->interest[i]);
        count += table_count(&link->interest[i]);
        for (uint32_t at = 0; (sub = table_next(&link->interest[i], &at)) != NULL;)
            assert(sub->peer == p && sub->weight > 0);
    }
    stream_import_check(&link->stream_imports, p);
    assert(count == link->interest_count);
    assert(link->interest_cap == 0 || link->is_gone ||
           (link->is_registered && !peer_is_closing(p)));
}
