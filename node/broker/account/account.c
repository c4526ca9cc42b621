#include "node/broker/account/account.h"

#include "lib/base/list.h"
#include "lib/nats/subject.h"
#include "lib/nats/subject_transform.h"
#include "node/broker/account/accounts.h"
#include "node/broker/account/subscription.h"
#include "node/broker/account/tenant_table.h"
#include "node/broker/api/intake.h"
#include "node/config/imports.h"
#include "node/config/key_rules.h"
#include "node/config/mappings.h"
#include "node/config/permissions.h"

#include <stddef.h>
#include <stdlib.h>

bool account_init(struct account *account, struct bytes name, const struct lock_callbacks *locks)
{
    char *copy = bytes_dup(name);

    *account = (struct account){.lock.callbacks = locks};
    account->max_connections = account->max_leafnodes = -1;
    account->max_subscriptions = account->max_payload = -1;
    if (copy == NULL || !interest_init(&account->interest, offsetof(struct subscription, text))) {
        free(copy);
        return false;
    }
    account->name = copy;
    account->name_len = (uint32_t)name.len;
    return true;
}

void account_fini(struct account *account)
{
    leaf_interest_fini(&account->leaf_interest);
    local_interest_fini(&account->local_interest);
    interest_fini(&account->interest);
    table_fini(&account->unannounced);
    tenant_table_free(account->tenants);
    free(account->member_log);
    free(atomic_load(&account->warnings));
    free(account->name);
}

/* --- limits ---------------------------------------------------------------------------------- */

uint32_t account_payload_max(const struct account *account, int64_t node_max)
{
    int64_t max = atomic_load(&account->max_payload);

    return (uint32_t)(max >= 0 && max < node_max ? max : node_max);
}

/* Without max_leafnodes, leaf nodes count towards max_connections. An account from a JWT (it has a label) is an
 * exception: its JWT always sets max_leafnodes, so there -1 means no limit at all. */
static bool counts_leafs_as_clients(const struct account *account)
{
    return atomic_load(&account->max_leafnodes) < 0 && account_label(account) == NULL;
}

/* Whether max_connections is exceeded if this node has <clients> in the account. */
static bool is_above_max_connections(const struct account *account, int64_t clients)
{
    int64_t max = atomic_load(&account->max_connections);
    int64_t leafs = counts_leafs_as_clients(account) ? atomic_load(&account->leaf_logins) : 0;

    return max >= 0 && clients + leafs + (int64_t)atomic_load(&account->remote_connections) > max;
}

bool account_has_too_many_leafs(const struct account *account)
{
    int64_t max = atomic_load(&account->max_leafnodes);

    return counts_leafs_as_clients(account)
               ? is_above_max_connections(account, atomic_load(&account->connections))
               : max >= 0 && atomic_load(&account->leaf_logins) > max;
}

bool account_enter(struct account *account)
{
    if (!is_above_max_connections(account, (int64_t)atomic_fetch_add(&account->connections, 1) + 1))
        return true;
    account_leave(account);
    return false;
}

void account_leave(struct account *account)
{
    atomic_fetch_sub(&account->connections, 1);
}

/* --- interest -------------------------------------------------------------------------------- */

/* If other nodes must be told of a change, pushes the account onto the node's lock-free list of changed accounts.
 * The home shard empties that list, and sends the RS+ and RS- lines. */
static void list_if_changed(struct account *account)
{
    struct accounts *all = account->all;

    if (all == NULL || account->is_listed || !local_interest_has_changed(&account->local_interest))
        return;
    account->is_listed = true;
    account->next_changed = atomic_load_explicit(&all->changed, memory_order_relaxed);
    while (!atomic_compare_exchange_weak(&all->changed, &account->next_changed, account))
        continue;
    atomic_fetch_add_explicit(&account->interest_count, 1, memory_order_release);
}

/* The source of each subscription of this node's clients. */
static const struct interest_source own_client = {.members = 1};

bool interest_is_for_answers(struct bytes pattern)
{
    struct bytes server;

    return bytes_skip(&pattern, SERVICE_REPLY_PREFIX) && subject_next_token(&pattern, &server) &&
           !subject_is_star(server) && subject_is_tail(pattern);
}

/* Whether a loop subject comes from a client or from the configuration, and not from a server. Such interest is
 * never announced. Otherwise a client could subscribe to a server's loop subject, and that server would see a ring. */
static bool is_forged_loop(const struct interest_source *source, struct bytes pattern)
{
    return interest_is_for_loops(pattern) && source->origin == 0 && !source->is_node;
}

/* Whether the connection <view> learns of a loop subject (account.h). The subject must travel far enough to return
 * around a real ring, but must never return to its maker if there is no ring. */
static bool learns_loop(const struct leaf_view *view, const struct interest_source *source,
                        struct bytes pattern)
{
    bool is_ring = interest_is_for_rings(pattern);

    if (is_forged_loop(source, pattern) || (is_ring && !view->is_natter))
        return false;
    /* A guarded connection learns only hub subjects that have come up from leaf nodes. That is enough to find this
     * ring: the leaf nodes A and B both connect to this hub and to a second hub H. H's hub subject comes here
     * through A. We pass it to B, as an echo that B cannot abuse. B passes the echo to H, which recognizes it. */
    if (leaf_view_is_guarded(view))
        return !source->is_hub && bytes_start_with(pattern, bytes_of_str(INTEREST_HUB_PREFIX));
    /* An unguarded leaf node learns all loop subjects. */
    if (!view->is_hub)
        return true;
    /* A ring subject from one hub goes only to hubs that were connected later (cids grow). If it went both ways,
     * both connections of a ring would be closed. For other sources, <hub_cid> is 0. */
    if (is_ring)
        return view->cid >= source->hub_cid;
    /* The remaining loop subjects go to a hub if they come from our leaf nodes or from another hub. Those from other
     * nodes do not, because these nodes have their own connections to the hub. */
    return source->is_hub ? !view->returns_loops : !source->is_node;
}

/* Whether the hub would close the connection if we announced <pattern>. A nats-server does so for a JetStream
 * subject without wildcards that it keeps to itself, such as "$JS.API.INFO", or that names its own domain. Its
 * configuration may make an exception, but it does not tell us. */
static bool is_fatal_at_hub(const struct leaf_view *view, struct bytes pattern)
{
    return !view->is_natter &&
           (jetstream_stays_in_domain(pattern, true) ||
            (view->domain != 0 &&
             interest_origin(jetstream_find_domain(pattern)) == view->domain)) &&
           !subject_has_wildcard(pattern);
}

bool leaf_view_learns(const struct leaf_view *view, const struct interest_source *source,
                      struct bytes pattern)
{
    bool has_origin = source->origin != 0; /* from a leaf node or hub, of any node */

    /* Interest never returns to the cluster that it comes from. */
    if (has_origin && view->origin == source->origin)
        return false;
    if (interest_is_for_loops(pattern))
        return learns_loop(view, source, pattern);
    if (has_origin && view->is_isolated)
        return false;
    if (view->is_hub)
        return !source->is_hub && !source->is_node && !leaf_view_blocks_js(view, pattern) &&
               !is_fatal_at_hub(view, pattern);
    /* A leaf node learns that this account imports or maps JetStream's subjects, but not that a client subscribes to
     * them. The leaf node decides itself whether it sends such requests here. */
    return source->is_configured || !leaf_view_blocks_js(view, pattern);
}

static void count_configured(struct leaf_interest *in, struct bytes pattern, struct bytes queue,
                             bool is_from_system, bool is_added)
{
    /* Of the services that an account imports from the system account, only the JetStream API is announced: the
     * other side has a system account of its own, but a leaf node may want this cluster's streams. <is_node> keeps
     * this interest from hubs. */
    struct interest_source source = {
        .is_configured = true, .is_node = is_from_system, .members = 1};

    if (is_from_system && !bytes_equal_str(pattern, JETSTREAM_API))
        return;
    if (!is_added) {
        leaf_interest_remove(in, pattern, queue, &source);
    } else if (!leaf_interest_add(in, pattern, queue, &source)) {
        /* Out of memory. Wake all connections, so that they see this flag and close. */
        in->is_incomplete = true;
        for (struct leaf_view *view = in->views; view != NULL; view = view->next)
            leaf_interest_rewind(in, view);
    }
}

static struct interest_change interest_of_node(const struct node_subscription *sub)
{
    return (struct interest_change){.pattern = bytes_of_str(sub->pattern),
                                    .queue = bytes_of_str(sub->queue == NULL ? "" : sub->queue),
                                    .weight = 1};
}

static void count_node_subscription(const struct node_subscription *sub, bool is_added)
{
    struct interest_change what = interest_of_node(sub);

    if (sub->announcement == ANNOUNCE_TO_ALL && sub->account->leaf_interest.views != NULL)
        count_configured(&sub->account->leaf_interest, what.pattern, what.queue, false, is_added);
}

void account_count_configured(struct account *account, bool is_added)
{
    const struct mappings *mappings = atomic_load(&account->mappings);
    const struct imports *imports = atomic_load(&account->imports);
    struct leaf_interest *in = &account->leaf_interest;
    struct bytes pattern;

    if (in->views == NULL)
        return;
    in->is_incomplete = false;
    for (struct node_subscription *sub = account->node_subscriptions; sub != NULL; sub = sub->next)
        count_node_subscription(sub, is_added);
    for (uint32_t at = 0; mappings != NULL && mappings_next_source(mappings, &at, &pattern);)
        count_configured(in, pattern, bytes_of("", 0), false, is_added);
    for (size_t i = 0; imports != NULL && i < imports->of[IMPORT_SERVICE].count; i++) {
        const struct import *import = &imports->of[IMPORT_SERVICE].items[i];

        count_configured(in, subject_transform_source(import->outward), bytes_of("", 0),
                         import->is_from_system, is_added);
    }
}

/* Whether the other nodes of the cluster learn of the subscription: see the table in account.h. */
static bool is_for_nodes(const struct account *account, const struct subscription *sub,
                         const struct interest_source *source)
{
    return account->has_cluster && !source->is_hub && !source->is_node &&
           !is_forged_loop(source, subscription_pattern(sub));
}

/* Describes the subscription as local_interest.h counts it. */
static struct interest_change announcement_of(const struct account *account,
                                              const struct subscription *sub,
                                              const struct interest_source *source)
{
    enum interest_role role = source->is_coverable ? INTEREST_COVERABLE : INTEREST_EXACT;

    if (account->all != nullptr && sub->peer == account->all->store_peer)
        role = INTEREST_RULE;
    return (struct interest_change){.pattern = subscription_pattern(sub),
                                    .queue = subscription_queue(sub),
                                    .origin = source->cluster,
                                    .weight = source->members,
                                    .role = role};
}

/* Counts one pattern in <leaf_interest> and <local_interest>, or removes it; the lines are sent later. False, without a
 * change, when out of memory. */
static bool count_pattern(struct account *account, const struct subscription *sub,
                          const struct interest_source *source, struct bytes pattern, bool is_added)
{
    struct interest_change what = announcement_of(account, sub, source);
    struct leaf_interest *for_leafs = &account->leaf_interest;

    what.pattern = pattern;
    if (is_added) {
        if (for_leafs->is_kept && !leaf_interest_add(for_leafs, pattern, what.queue, source))
            return false;
        if (!is_for_nodes(account, sub, source) ||
            local_interest_add(&account->local_interest, &what))
            return true;
    } else if (is_for_nodes(account, sub, source)) {
        local_interest_remove(&account->local_interest, &what);
    }
    if (for_leafs->is_kept)
        leaf_interest_remove(for_leafs, pattern, what.queue, source);
    return !is_added;
}

/* Whether <sub> is a leaf node's member of a queue group, and wider than each subject that the leaf node may receive.
 * Only the allowed parts are announced then. Other servers would otherwise choose this member for messages that it
 * cannot get, and rerouting those would reorder them, and repeat them for the plain subscribers of a nats-server. */
static bool exceeds_permissions(const struct subscription *sub,
                                const struct interest_source *source)
{
    if (subscription_is_plain(sub) || !subject_has_wildcard(subscription_pattern(sub)))
        return false;
    for (uint32_t i = 0; i < source->allowed->count; i++) {
        if (subject_covers(source->allowed->entries[i].subject, subscription_pattern(sub)))
            return false;
    }
    return source->allowed->count > 0;
}

/* Calls count_pattern() for the parts of <sub> within the first <count> allowed subjects. Returns for how many of these
 * it has succeeded. */
static uint32_t count_allowed_parts(struct account *account, const struct subscription *sub,
                                    const struct interest_source *source, uint32_t count,
                                    bool is_added)
{
    struct bytes whole = subscription_pattern(sub);
    char text[TRANSFORM_RESULT_MAX];

    for (uint32_t i = 0; i < count; i++) {
        struct bytes allowed = source->allowed->entries[i].subject;
        struct bytes part =
            whole.len + allowed.len > sizeof text ? whole : subject_intersect(whole, allowed, text);

        if (part.len > 0 && !interest_is_for_loops(part) &&
            !count_pattern(account, sub, source, part, is_added))
            return i;
    }
    return count;
}

/* False, without a change, when out of memory. */
static bool announce(struct account *account, const struct subscription *sub,
                     const struct interest_source *source)
{
    uint32_t done;

    if (source->allowed == nullptr || !exceeds_permissions(sub, source))
        return count_pattern(account, sub, source, subscription_pattern(sub), true);
    done = count_allowed_parts(account, sub, source, source->allowed->count, true);
    if (done < source->allowed->count)
        count_allowed_parts(account, sub, source, done, false);
    return done == source->allowed->count;
}

static void withdraw(struct account *account, const struct subscription *sub,
                     const struct interest_source *source)
{
    if (source->allowed != nullptr && exceeds_permissions(sub, source))
        count_allowed_parts(account, sub, source, source->allowed->count, false);
    else
        count_pattern(account, sub, source, subscription_pattern(sub), false);
}

bool account_is_announced(const struct account *account, const struct subscription *sub)
{
    return !table_contains(&account->unannounced, subscription_hash(sub), sub);
}

bool account_set_announced(struct account *account, struct subscription *sub, bool is_announced)
{
    if (is_announced == account_is_announced(account, sub))
        return true;
    if (is_announced ? !announce(account, sub, &own_client)
                     : !table_add(&account->unannounced, subscription_hash(sub), sub))
        return false;
    if (is_announced)
        table_remove(&account->unannounced, subscription_hash(sub), sub);
    else
        withdraw(account, sub, &own_client);
    list_if_changed(account);
    return true;
}

void account_note_member(struct account *account, struct subscription *sub, bool is_added)
{
    bool is_hidden = false;

    if (!subscription_has_sid(sub) || subscription_is_plain(sub))
        return;
    MODULES_WITH (entry, intake) {
        void *state = account->states[entry - modules];

        is_hidden |= state != NULL && entry->module->intake->on_member(state, sub, is_added);
    }
    if (is_added)
        account_set_announced(account, sub, !is_hidden);
}

static void count_subscription(const struct account *account, const struct interest_source *source,
                               int change)
{
    if (!source->is_node && account->all != NULL)
        atomic_fetch_add_explicit(&account->all->subscriptions, (uint64_t)change,
                                  memory_order_relaxed);
}

/* A subscription to INTEREST_RETAINED asks for the retained messages of all subjects, so it invalidates all plans. */
static void note_retaining(struct account *account, const struct subscription *sub)
{
    if (interest_is_for_retained(subscription_pattern(sub)))
        interest_touch_all(&account->interest);
}

static void remove_interest(struct account *account, struct subscription *sub,
                            const struct interest_source *source)
{
    account_note_member(account, sub, false);
    count_subscription(account, source, -1);
    interest_remove(&account->interest, &sub->entry);
    note_retaining(account, sub);
    if (subscription_is_plain(sub) ||
        !table_remove(&account->unannounced, subscription_hash(sub), sub))
        withdraw(account, sub, source);
}

enum status account_add_from(struct account *account, struct subscription *sub,
                             const struct interest_source *source)
{
    enum status st = interest_add(&account->interest, &sub->entry);

    if (st != STATUS_OK)
        return st;
    if (!announce(account, sub, source)) {
        interest_remove(&account->interest, &sub->entry);
        return STATUS_OUT_OF_MEMORY;
    }
    note_retaining(account, sub);
    account_note_member(account, sub, true);
    count_subscription(account, source, 1);
    list_if_changed(account);
    return STATUS_OK;
}

void account_remove_from(struct account *account, struct subscription *sub,
                         const struct interest_source *source)
{
    remove_interest(account, sub, source);
    list_if_changed(account);
}

void account_change_weight(struct account *account, struct subscription *sub,
                           const struct interest_source *source, uint32_t weight)
{
    struct interest_source changed = *source;

    sub->weight = weight;
    changed.members = subscription_members(sub);
    interest_touch(&account->interest, &sub->entry);
    /* Adding comes first. So the entries stay, and no memory is needed. */
    if (announce(account, sub, &changed))
        withdraw(account, sub, source);
    list_if_changed(account);
}

void account_count_silent(struct account *account, struct subscription *sub, bool is_silent)
{
    struct interest_change what = announcement_of(account, sub, &own_client);
    const struct key_rule *rule;

    if (subscription_is_plain(sub) || !account_is_announced(account, sub))
        return;
    interest_touch(&account->interest, &sub->entry);
    rule = key_rules_find(atomic_load(&account->key_rules), what.pattern, what.queue);
    /* In a group that is partitioned by key, a silent member keeps its keys, or they would move at each hiccup. Only
     * with single_active does another member take over. */
    if (rule != NULL)
        is_silent &= rule->is_single_active;
    if (is_silent == sub->is_counted_silent)
        return;
    sub->is_counted_silent = is_silent;
    local_interest_count_silent(&account->local_interest, &what, is_silent);
    list_if_changed(account);
}

enum status account_subscribe(struct account *account, struct subscription *sub)
{
    enum status st;

    account_write(account);
    st = account_add_from(account, sub, &own_client);
    account_write_end(account);
    return st;
}

void account_unsubscribe(struct account *account, struct subscription *sub)
{
    account_write(account);
    account_remove_from(account, sub, &own_client);
    account_write_end(account);
}

bool account_add_node_subscription(struct node_subscription *sub)
{
    struct account *account = sub->account;
    struct interest_change what = interest_of_node(sub);

    account_write(account);
    if (!account->has_cluster || sub->announcement == ANNOUNCE_TO_NOBODY ||
        local_interest_add(&account->local_interest, &what)) {
        LIST_ADD(&account->node_subscriptions, sub);
        count_node_subscription(sub, true);
        interest_touch_pattern(&account->interest, what.pattern);
        list_if_changed(account);
        sub->is_subscribed = true;
    }
    account_write_end(account);
    return sub->is_subscribed;
}

void account_remove_node_subscription(struct node_subscription *sub)
{
    struct account *account = sub->account;
    struct interest_change what = interest_of_node(sub);

    account_write(account);
    if (account->has_cluster && sub->announcement != ANNOUNCE_TO_NOBODY)
        local_interest_remove(&account->local_interest, &what);
    LIST_REMOVE(sub);
    count_node_subscription(sub, false);
    interest_touch_pattern(&account->interest, what.pattern);
    list_if_changed(account);
    sub->is_subscribed = false;
    account_write_end(account);
}

struct node_subscription *account_find_node_subscription(const struct account *account,
                                                         struct bytes subject)
{
    struct node_subscription *sub = account->node_subscriptions;

    while (sub != NULL && !subject_matches(bytes_of_str(sub->pattern), subject))
        sub = sub->next;
    return sub;
}

const char *account_name_tag(const struct account *account)
{
    const char *label = account_label(account);
    size_t len = label == NULL ? 0 : strnlen(label, AUTH_ACCOUNT_NAME_MAX + 1);

    return len > 0 && len <= AUTH_ACCOUNT_NAME_MAX ? label : account->name;
}
