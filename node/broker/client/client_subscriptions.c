/* The subscriptions of a client: see client.h. Each one is in the client's table by its sid, in the interest of the
 * client's account, and mirrored in the accounts from which that account imports streams (stream_import.h). */
#include "lib/nats/subject.h"
#include "node/auth/tokens.h"
#include "node/broker/account/member_log.h"
#include "node/broker/account/stream_import.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/client.h"
#include "node/broker/client/revocation.h"
#include "node/broker/client/silent_member.h"
#include "node/broker/client/stored.h"
#include "node/broker/client/waiting.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/keepalive.h"
#include "node/broker/shard/shard.h"
#include "node/config/permissions.h"

/* With more subscriptions than this, invalidating all plans of the account is cheaper than
 * invalidating single ones. */
#define REGROUP_SINGLY_MAX 64

static bool has_sid(const void *item, const void *key)
{
    return bytes_equal(subscription_sid(item), *(const struct bytes *)key);
}

struct subscription *client_find_subscription(const struct client *c, struct bytes sid)
{
    return table_find(&c->subs, bytes_hash(sid), has_sid, &sid);
}

uint32_t client_subscription_count(const struct client *c)
{
    return table_count(&c->subs);
}

/* Lets the end of the turn announce the changed interest to other servers. */
static void note_new_interest(const struct client *c)
{
    struct shard *shard = c->peer.shard;

    shard->has_new_interest = true;
    shard->has_system_changes |= c->account == &shard->broker->system;
}

void client_charge(struct client *c, int64_t bytes)
{
    c->subscription_bytes += (uint64_t)bytes;
    atomic_fetch_add_explicit(&c->account->subscription_bytes, (uint64_t)bytes,
                              memory_order_relaxed);
}

/* Describes the client for stream_import.h, which mirrors its subscriptions in the accounts that export to it. */
static struct importer importer_of(struct client *c)
{
    return (struct importer){.peer = &c->peer,
                             .account = c->account,
                             .accounts = &c->peer.shard->broker->accounts,
                             .imported = &c->stream_imports,
                             .subscription_bytes = &c->subscription_bytes};
}

enum status client_rebuild_imports(struct client *c)
{
    struct importer importer = importer_of(c);

    c->peer.shard->has_new_interest = true;
    if (c->account->has_new_streams)
        silent_member_end(c);
    silent_member_recount(c);
    return stream_import_rebuild(&importer, &c->subs);
}

bool client_refuses_import(const struct stream_import *imported, struct bytes subject,
                           struct bytes name)
{
    return permissions_refuse_import(client_of(imported->original->peer)->login.permissions,
                                     subject_transform_source(imported->import->inward), subject,
                                     name);
}

/* Logs that a queue member has joined or left, unless plans must look at the member itself. The account is locked. */
static void log_member(struct client *c, struct subscription *sub, int32_t members)
{
    const struct message_format *format = c->peer.kind->format;

    if (subscription_is_plain(sub) || c->is_silent ||
        (format != nullptr && format->filter != nullptr) ||
        !permissions_deliver_all(c->login.permissions, subscription_pattern(sub),
                                 subscription_queue(sub)))
        return;
    member_log_add(c->account, (struct member_change){.sub = sub,
                                                      .members = members,
                                                      .shard = (uint8_t)c->peer.shard->index});
}

/* The account is locked. */
static void remove_from_account(struct client *c, struct subscription *sub)
{
    account_remove_from(c->account, sub, &(struct interest_source){.members = 1});
    log_member(c, sub, -1);
}

static bool is_unfiltered(const struct client *c, const struct subscription *sub)
{
    return permissions_deliver_all(c->login.permissions, subscription_pattern(sub),
                                   subscription_queue(sub));
}

void client_mark_unfiltered(struct client *c, bool is_known)
{
    struct subscription *sub;

    for (uint32_t at = 0; (sub = table_next(&c->subs, &at)) != nullptr;) {
        bool value = is_known && is_unfiltered(c, sub);

        if (value == sub->is_unfiltered)
            continue;
        account_write(c->account);
        sub->is_unfiltered = value;
        account_write_end(c->account);
    }
}

#define DUPLICATES_SEARCH_MAX 2000 /* subscriptions; it bounds the time if the limit is raised */
#define PREFIX_BUCKETS 1024
#define PREFIX_DEPTHS 130 /* more than the tokens within the default max_subject */

/* Returns an upper bound for the client's subscriptions that match one subject of <pattern>. A subject has only one
 * prefix of each depth, so it groups them by their text before the first wildcard, and adds up the largest group of
 * each depth. For example, "a.>" beside "a.1", "a.2", "a.2" and "a.*" has 3. */
static uint32_t count_duplicates(const struct client *c, struct bytes pattern)
{
    uint16_t groups[PREFIX_BUCKETS] = {0};
    uint16_t largest[PREFIX_DEPTHS] = {0};
    const struct subscription *sub;
    uint32_t count = 0;

    for (uint32_t n = 0, at = 0;
         n < DUPLICATES_SEARCH_MAX && (sub = table_next(&c->subs, &at)) != NULL; n++) {
        struct bytes prefix;
        size_t depth;

        if (!subject_overlap(subscription_pattern(sub), pattern))
            continue;
        prefix = subject_literal_prefix(subscription_pattern(sub));
        depth = prefix.len == 0
                    ? 0
                    : subject_token_count(bytes_of(prefix.data, prefix.len - 1)) % PREFIX_DEPTHS;
        if (++groups[bytes_hash(prefix) % PREFIX_BUCKETS] > largest[depth]) {
            largest[depth]++;
            count++;
        }
    }
    return count;
}

void client_drop_subscription(struct client *c, struct subscription *sub)
{
    struct importer importer = importer_of(c);

    if (c->waiting != NULL) {
        stored_forget(c, sub);
        waiting_forget(c, sub, LOSS_NONE);
    }
    silent_member_end(c);
    client_charge(c, -(int64_t)subscription_bytes(sub));
    stream_import_remove(&importer, sub);
    table_remove(&c->subs, bytes_hash(subscription_sid(sub)), sub);
    tokens_count_subscriptions(c->login.user, table_count(&c->subs));
    /* At least one subscription is left if any counts as a duplicate. */
    if (tokens_duplicates(c->login.user) > 0 && !peer_is_closing(&c->peer))
        tokens_reduce_duplicates(c->login.user, count_duplicates(c, bytes_of_str(">")) - 1);
    account_write(c->account);
    remove_from_account(c, sub);
    account_write_end(c->account);
    note_new_interest(c);
    subscription_free(sub);
}

void client_leave_queue_groups(struct client *c)
{
    struct subscription *sub;

    /* A removal can hide other items from the walk, so repeat it until it removes nothing. */
    for (uint32_t before = 0; before != table_count(&c->subs);) {
        before = table_count(&c->subs);
        for (uint32_t at = 0; (sub = table_next(&c->subs, &at)) != nullptr;) {
            if (subscription_queue(sub).len == 0)
                continue;
            if (c->waiting != nullptr)
                waiting_forget(c, sub, LOSS_CONNECTION_CLOSED);
            client_drop_subscription(c, sub);
        }
    }
    keepalive_set_liveness(&c->peer, LIVENESS_UNCHECKED);
}

void client_drop_all_subscriptions(struct client *c)
{
    struct importer importer = importer_of(c);
    struct subscription *sub;

    stream_import_remove_all(&importer);
    account_write(c->account);
    for (uint32_t at = 0; (sub = table_next(&c->subs, &at)) != nullptr;) {
        remove_from_account(c, sub);
        subscription_free(sub);
    }
    account_write_end(c->account);
    table_fini(&c->subs);
}

enum status client_add_subscription(struct client *c, const struct subscription_request *request)
{
    const struct message_format *format = c->peer.kind->format;
    struct interest_source source = {
        .members = 1, .is_coverable = format == NULL || !format->needs_exact_interest};
    struct importer importer = importer_of(c);
    struct subscription *sub;
    enum status st;

    if (client_end_user(c) != NULL && c->login.user->max_subscriptions >= 0 &&
        !tokens_admit_duplicates(c->login.user, count_duplicates(c, request->pattern)))
        return STATUS_TOO_MANY_SUBSCRIPTIONS;
    sub = subscription_new(&c->peer, request);
    if (sub == NULL)
        return STATUS_OUT_OF_MEMORY;
    sub->is_unfiltered = is_unfiltered(c, sub);
    silent_member_end(c);
    /* The client's own table comes first, because other shards can see the subscription once the account has it. */
    if (!table_add(&c->subs, bytes_hash(request->sid), sub)) {
        subscription_free(sub);
        return STATUS_OUT_OF_MEMORY;
    }
    account_write(c->account);
    st = account_add_from(c->account, sub, &source);
    if (st == STATUS_OK)
        log_member(c, sub, 1);
    account_write_end(c->account);
    note_new_interest(c);
    if (st != STATUS_OK) {
        table_remove(&c->subs, bytes_hash(request->sid), sub);
        subscription_free(sub);
        return st;
    }
    client_charge(c, (int64_t)subscription_bytes(sub));
    tokens_count_subscriptions(c->login.user, table_count(&c->subs));
    /* The subscription is complete in its own account, so client_drop_subscription() can undo the remaining steps. */
    st = stream_import_add(&importer, sub);
    if (st == STATUS_OK && !request->skips_stored && !stored_subscribe(sub, false))
        st = STATUS_OUT_OF_MEMORY;
    if (st != STATUS_OK)
        client_drop_subscription(c, sub);
    return st;
}

void client_limit_subscription(struct client *c, struct subscription *sub, uint32_t max)
{
    if (max == 0 && !waiting_flush(c, sub)) {
        stored_forget(c, sub); /* stored messages must not follow newer ones */
        /* Continue in the next turn. */
        if (!peer_wait_until(&c->peer, WAIT_OPERATION, c->peer.shard->now_ns + 1))
            peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
        return;
    }
    if (max == 0 || sub->delivered >= max) {
        client_drop_subscription(c, sub);
        return;
    }
    sub->deliver_max = max;
    client_touch_subscription(c, sub);
}

void client_resumed(struct peer *p)
{
    struct client *c = client_of(p);

    if (c->waiting != NULL && c->waiting->unsubscribed != NULL)
        client_limit_subscription(c, c->waiting->unsubscribed, 0);
}

bool client_may_receive(const struct subscription *sub, struct bytes subject)
{
    const struct client *c = client_of(sub->peer);

    return c->login.permissions == NULL ||
           permissions_may_deliver(c->login.permissions, subscription_pattern(sub), subject,
                                   subscription_queue(sub));
}

void client_touch_subscription(struct client *c, const struct subscription *sub)
{
    account_write(c->account);
    interest_touch(&c->account->interest, &sub->entry);
    account_write_end(c->account);
    if (table_count(&c->stream_imports) > 0) {
        struct importer importer = importer_of(c);

        stream_import_touch(&importer, sub);
    }
}

void client_lock(struct client *c)
{
    stream_import_lock(&c->peer.shard->broker->accounts, c->account, &c->stream_imports);
}

void client_unlock(struct client *c)
{
    stream_import_unlock(&c->peer.shard->broker->accounts, c->account, &c->stream_imports);
}

/* Plans group subscriptions by their shard and by the form of their messages, for example with or without headers. So
 * they must be built again when one of these changes. */
void client_regroup(struct peer *p)
{
    struct client *c = client_of(p);
    struct importer importer = importer_of(c);
    struct subscription *sub;

    client_lock(c);
    if (table_count(&c->subs) > REGROUP_SINGLY_MAX) {
        interest_touch_all(&c->account->interest);
    } else {
        for (uint32_t at = 0; (sub = table_next(&c->subs, &at)) != NULL;)
            interest_touch(&c->account->interest, &sub->entry);
    }
    stream_import_touch_all(&importer);
    client_unlock(c);
    revocation_follow(c);
    if (c->waiting != NULL) {
        stored_follow_client(c);
        waiting_follow_client(c);
    }
    if (stored_knows(c))
        store_callbacks->moved(c);
}
