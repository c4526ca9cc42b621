#include "node/broker/delivery/plan.h"

#include "lib/base/array.h"
#include "lib/nats/subject.h"
#include "node/auth/authority.h"
#include "node/broker/account/account.h"
#include "node/broker/account/stream_import.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/subscriber.h"
#include "node/broker/client/waiting.h"
#include "node/broker/cluster/route.h"
#include "node/broker/cluster/route_permissions.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/queue_key.h"
#include "node/broker/delivery/service_import.h"
#include "node/broker/delivery/system_service.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/shard/shard.h"
#include "node/config/permissions.h"
#include "node/config/slow_rules.h"

#include <assert.h>
#include <stdlib.h>

/* Makes room for <count> items. False when out of memory, or for more than PLAN_ITEMS_MAX. */
#define GROW(items, cap, count)                                                                    \
    ((count) <= PLAN_ITEMS_MAX && array_grow(&(items), &(cap), (count), sizeof *(items)))

#define PREFETCH_MATCHES 32

#define RECENT_NAMES 16
#define RECENT_LEAFS 16

/* State while a plan is built. */
struct builder {
    const struct shard *shard;
    struct plan_cache *cache;
    struct plan *plan;
    enum queue_affinity affinity;
    bool has_intakes;            /* among the matches */
    bool has_overlaps;           /* a client that takes one copy has several matches */
    bool has_gateway;            /* see subject_has_gateway() */
    bool is_revocation;          /* it goes only to the store and to natter nodes */
    bool goes_to_routes;         /* messages may go to other nodes */
    bool depends_on_subject;     /* other subjects may need another plan */
    bool has_one_subject;        /* a batch must not mix subjects */
    const struct import *import; /* that was applied last; NULL: none, or a chain of imports */
    struct plan_name imported;   /* the subject's name by that import */
    struct plan_name names[RECENT_NAMES]; /* names in other accounts that were found last; a ring */
    uint32_t name_count;
    struct {
        const struct leaf *leaf;
        struct plan_name name;
        enum leaf_crossing crossing;
    } leafs[RECENT_LEAFS]; /* whose permissions were checked last; a ring */
    uint32_t leaf_count;
    const struct slow_rules *rules; /* that were searched last, for the plan's own subject */
    const struct slow_rule *rule;   /* the result */
    size_t listed_bytes;            /* of all permissions that were checked */
    uint64_t filter_steps;          /* see struct message_format */
    uint64_t imported_filter_steps; /* importers must not use up the exporter's limit */
};

/* Returns how far away a node is. 0: as near as this node's own clients. */
static unsigned route_tier(const struct route *route, enum queue_affinity affinity)
{
    if (affinity == AFFINITY_NONE)
        return 0;
    return (affinity == AFFINITY_NODE ? 1u : 0u) + (route->is_near ? 0u : 1u);
}

static bool append_text(struct plan *p, struct bytes text)
{
    if (!GROW(p->text, p->text_cap, p->text_len + (uint32_t)text.len))
        return false;
    memcpy(p->text + p->text_len, text.data, text.len);
    p->text_len += (uint32_t)text.len;
    return true;
}

static struct plan_match *add_match(struct builder *builder, struct subscription *sub)
{
    struct plan_cache *cache = builder->cache;
    struct plan_match *match;

    if (!GROW(cache->matches, cache->match_cap, cache->match_count + 1))
        return NULL;
    match = &cache->matches[cache->match_count++];
    *match = (struct plan_match){.sub = sub, .shard = (uint8_t)sub->peer->shard->index};
    match->headers = match->shard == cache->own_shard && sub->peer->headers;
    if (match->shard == cache->own_shard && sub->peer->type == PEER_CLIENT) {
        match->hides_replies = sub->peer->hides_replies;
        if (sub->peer->kind->format != NULL) {
            match->protocol = client_of(sub->peer)->port_kind;
            match->variant = subscriber_variant(sub);
            if (plan_rank(match) > 0) {
                builder->has_overlaps |= sub->peer->last_plan_serial == cache->serial;
                sub->peer->last_plan_serial = cache->serial;
            }
        }
    }
    if (!subscription_is_plain(sub))
        match->is_silent = sub->peer->type == PEER_CLIENT ? client_of(sub->peer)->is_silent
                                                          : sub->weight >= INTEREST_WEIGHT_SILENT;
    return match;
}

/* Returns the subject's name in an importing account. Accounts often use the same few names, so each is stored once.
 * False when out of memory. */
static bool add_name(struct builder *builder, struct bytes text, struct plan_name *name)
{
    struct plan *p = builder->plan;
    uint32_t known = builder->name_count < RECENT_NAMES ? builder->name_count : RECENT_NAMES;

    for (uint32_t i = 0; i < known; i++) {
        *name = builder->names[i];
        if (bytes_equal(plan_subject_for(p, *name), text))
            return true;
    }
    if (!append_text(p, text))
        return false;
    *name = (struct plan_name){.end = p->text_len, .len = (uint32_t)text.len};
    builder->names[builder->name_count++ % RECENT_NAMES] = *name;
    return true;
}

/* Returns the subject's name for an imported subscription. <len> is 0 if the import does not apply, or if the message
 * has already been in the account of the <importer>. False when out of memory. */
static bool find_imported_name(struct builder *builder, const struct stream_import *stream_import,
                               const struct account *importer, struct plan_name *name)
{
    char out[TRANSFORM_RESULT_MAX];
    const struct import *import = stream_import->via == NULL ? stream_import->import : NULL;
    struct bytes text;

    builder->plan->has_stream_imports = true;
    *name = (struct plan_name){0};
    if (service_import_has_left(plan_left_accounts(builder->plan), importer) ||
        authority_uses(plan_subject(builder->plan)))
        return true;
    if (import != NULL && import == builder->import) {
        *name = builder->imported;
        return true;
    }
    text = stream_import_subject(stream_import, plan_subject(builder->plan), out);
    if (text.len > 0 && !add_name(builder, text, name))
        return false;
    builder->import = import;
    builder->imported = *name;
    return true;
}

/* Notes whether messages have to wait at a plain subscription, and by which rule. */
static void find_rule(struct builder *builder, struct plan_match *match)
{
    const struct client *c = client_of(match->sub->peer);
    const struct slow_rules *rules = client_slow_rules(c);

    if (match->name.len > 0) {
        match->rule = slow_rules_find(rules, plan_subject_for(builder->plan, match->name));
    } else {
        if (rules != builder->rules)
            builder->rule = slow_rules_find(rules, plan_subject(builder->plan));
        builder->rules = rules;
        match->rule = builder->rule;
    }
    builder->plan->may_wait |= match->rule != NULL || waiting_is_paused(c, match->sub);
    builder->depends_on_subject = builder->depends_on_subject || builder->plan->may_wait ||
                                  slow_rules_overlap(rules, subscription_pattern(match->sub));
}

/* Calls find_rule() for a client of this shard whose messages may wait (client/waiting.h). */
static inline void note_waiting(struct builder *builder, struct plan_match *match)
{
    const struct client *c = (const struct client *)match->sub->peer;

    if (match->shard == builder->cache->own_shard && client_may_wait(c) &&
        subscription_is_plain(match->sub))
        find_rule(builder, match);
}

/* Whether a client's permissions and its filter let it receive the subject, which it knows by <name>. */
static inline bool is_for_client(struct builder *builder, const struct subscription *sub,
                                 struct bytes name, uint64_t *steps)
{
    const struct message_format *format = sub->peer->kind->format;
    bool is_accepted;

    if (!client_may_receive(sub, name))
        return false;
    if (format == NULL)
        return true;
    builder->has_one_subject |= format->write == NULL || format->filter != NULL;
    if (format->filter == NULL)
        return true;
    is_accepted = plan_filter(builder->plan, builder->shard, sub, name, steps);
    /* For another subject, only the filters of the plan's own members can run again. */
    builder->depends_on_subject |= !is_accepted || sub->peer->shard != builder->shard;
    builder->plan->has_filters = true;
    return is_accepted;
}

/* Adds a client in another account that imports the subject as a stream. */
static bool collect_imported(struct builder *builder, const struct stream_import *stream_import)
{
    const struct plan *p = builder->plan;
    struct subscription *original = stream_import->original;
    const struct account *importer = client_of(original->peer)->account;
    struct plan_match *match;
    struct plan_name name;

    if (!find_imported_name(builder, stream_import, importer, &name))
        return false;
    if (name.len == 0 ||
        !is_for_client(builder, original, plan_subject_for(p, name),
                       &builder->imported_filter_steps) ||
        client_refuses_import(stream_import, plan_subject(p), plan_subject_for(p, name)))
        return true;
    match = add_match(builder, original);
    if (match == NULL)
        return false;
    match->name = name;
    note_waiting(builder, match);
    return true;
}

/* Whether other subjects with the same patterns may not reach the subscription. */
static bool is_for_one_subject(const struct builder *builder, const struct subscription *sub)
{
    struct bytes subject = plan_subject(builder->plan);

    if (bytes_equal(subscription_pattern(sub), subject))
        return true;
    if (sub->peer->type == PEER_CLIENT)
        return !sub->is_unfiltered;
    if (sub->peer->type == PEER_ROUTE)
        return route_permissions_concern(builder->shard, route_of(sub->peer));
    return sub->stream_import != NULL || subject.data[0] == '$' ||
           !leaf_rules_allow_all(&leaf_of(sub->peer)->rules);
}

/* Adds a subscription without a sid: an imported one, one for last values, a work queue, or service replies. */
static bool collect_without_sid(struct builder *builder, struct subscription *sub)
{
    /* The intake of a work queue takes all subjects of its pattern, but a batch at a time. */
    builder->depends_on_subject |= sub->peer->type != PEER_INTERNAL || subscription_is_plain(sub);
    builder->has_one_subject = true;
    if (sub->peer == &broker_store_peer) {
        builder->plan->is_stored = true;
        return true;
    }
    if (client_of(sub->peer) != NULL)
        return collect_imported(builder, sub->stream_import);
    builder->has_intakes |= !subscription_is_plain(sub);
    if (sub->peer->shard->index != builder->cache->own_shard || !subscription_is_plain(sub))
        return add_match(builder, sub) != NULL;
    builder->plan->crosses_accounts = true;
    return true;
}

/* Whether the leaf of <sub> accepts the subject. It may have very many subscriptions, so its permissions are checked
 * only once for all of them, unless they distinguish queue groups. */
static enum leaf_crossing check_leaf(struct builder *builder, const struct subscription *sub,
                                     struct plan_name name)
{
    const struct leaf *leaf = leaf_of(sub->peer);
    bool is_common = !leaf->rules.names_groups || subscription_is_plain(sub);
    uint32_t known = builder->leaf_count < RECENT_LEAFS ? builder->leaf_count : RECENT_LEAFS;
    enum leaf_crossing crossing;

    for (uint32_t i = 0; is_common && i < known; i++) {
        if (builder->leafs[i].leaf == leaf && builder->leafs[i].name.end == name.end)
            return builder->leafs[i].crossing;
    }
    crossing =
        leaf_rules_check_out(leaf, plan_subject_for(builder->plan, name), subscription_queue(sub));
    builder->listed_bytes += leaf->rules.listed_bytes[LEAF_OUTWARD];
    builder->plan->is_js_blocked |= crossing == LEAF_JS_BLOCKED;
    if (is_common) {
        uint32_t at = builder->leaf_count++ % RECENT_LEAFS;

        builder->leafs[at].leaf = leaf;
        builder->leafs[at].name = name;
        builder->leafs[at].crossing = crossing;
    }
    return crossing;
}

static bool collect_of_leaf(struct builder *builder, struct subscription *sub)
{
    const struct leaf *leaf = leaf_of(sub->peer);
    const struct stream_import *imported = sub->stream_import;
    struct plan_name name = {0};
    struct plan_match *match;

    if (leaf->link.is_gone)
        return true;
    if (imported != NULL && !find_imported_name(builder, imported, leaf->link.account, &name))
        return false;
    if ((imported != NULL && name.len == 0) ||
        !leaf_rules_reach(sub, plan_subject_for(builder->plan, name),
                          check_leaf(builder, sub, name)))
        return true;
    match = add_match(builder, sub);
    if (match == NULL)
        return false;
    match->place = (uint8_t)leaf_place(leaf);
    match->name = name;
    match->cid = sub->peer->cid;
    match->tier = PLAN_LEAF_TIER;
    match->origin = leaf->origin;
    match->headers = false;
    return true;
}

static bool collect_match(struct interest_entry *entry, void *arg)
{
    struct builder *builder = arg;
    struct subscription *sub = subscription_of(entry);
    struct route *route = route_of(sub->peer);
    struct plan_match *match;

    if (builder->has_gateway &&
        subscription_pattern(sub).data[0] != plan_subject(builder->plan).data[0])
        return true; /* the pattern begins with a wildcard */
    if (builder->is_revocation && sub->peer != &broker_store_peer &&
        (route == NULL || !route_is_natter(route) || !subscription_is_plain(sub)))
        return true;
    if (route == NULL && sub->peer->type != PEER_LEAF && !subscription_has_sid(sub))
        return collect_without_sid(builder, sub);
    builder->depends_on_subject = builder->depends_on_subject || is_for_one_subject(builder, sub);
    if (sub->peer->type == PEER_LEAF)
        return collect_of_leaf(builder, sub);
    if (route == NULL
            ? !is_for_client(builder, sub, plan_subject(builder->plan), &builder->filter_steps)
            : !builder->goes_to_routes || route->link.is_gone ||
                  !route_permissions_other_imports(route, builder->plan->account,
                                                   plan_subject(builder->plan)))
        return true;
    match = add_match(builder, sub);
    if (match == NULL)
        return false;
    if (route != NULL) {
        match->place = TO_NODES;
        match->cid = sub->peer->cid;
        match->tier = sub->origin != 0 && !subscription_is_plain(sub)
                          ? PLAN_LEAF_TIER
                          : (uint8_t)route_tier(route, builder->affinity);
        match->origin = sub->origin;
        match->headers = false;
    } else {
        note_waiting(builder, match);
    }
    return true;
}

/* Adds a server that asks for messages with the retain flag, or this node's own store. */
static bool collect_retaining(struct interest_entry *entry, void *arg)
{
    struct plan *p = ((struct builder *)arg)->plan;
    const struct subscription *sub = subscription_of(entry);

    if (!subscription_is_plain(sub))
        return true;
    if (sub->peer->type == PEER_ROUTE || sub->peer->type == PEER_LEAF)
        return (sub->peer->type == PEER_LEAF && sub->stream_import != NULL) ||
               collect_match(entry, arg);
    if (sub->peer == &broker_store_peer && !p->is_stored)
        p->is_stored = p->is_only_retained = true;
    return true;
}

static int compare_bytes(struct bytes a, struct bytes b)
{
    if (a.len != b.len)
        return a.len < b.len ? -1 : 1;
    return a.len == 0 ? 0 : memcmp(a.data, b.data, a.len);
}

static int compare_numbers(uint64_t a, uint64_t b)
{
    return a < b ? -1 : a > b;
}

/* Rules are compared by id, so that users with equal rules can share a group. */
static uint64_t rule_id(const struct plan_match *match)
{
    return match->rule == NULL ? 0 : match->rule->id;
}

/* Returns 0 if two plain subscriptions get the same bytes, under the same rule. Those that differ only in their sids
 * become neighbours, so that they can share a template. */
static inline int compare_groups(const struct plan_match *a, const struct plan_match *b)
{
    int order = compare_numbers(4U * a->protocol + 2U * a->hides_replies + a->headers,
                                4U * b->protocol + 2U * b->hides_replies + b->headers);

    if (order == 0 && a->protocol != 0)
        order = compare_numbers(a->variant, b->variant);
    if (order == 0)
        order = compare_numbers(a->name.end, b->name.end);
    if (order == 0 && (a->protocol == 0 || a->sub->peer->kind->format->write == NULL))
        order = compare_bytes(subscription_sid(a->sub), subscription_sid(b->sub));
    if (order == 0 && a->rule != b->rule)
        order = compare_numbers(rule_id(a), rule_id(b));
    return order;
}

/* Order: plain subscriptions, then one queue group after the other. Within these: clients before
 * routes, near nodes before others, then by shard, then by the prefix of their messages, or silent members last. */
static int compare_matches(const void *left, const void *right)
{
    const struct plan_match *a = left;
    const struct plan_match *b = right;
    int order = compare_bytes(subscription_queue(a->sub), subscription_queue(b->sub));

    if (order == 0)
        order = compare_numbers(a->place != 0, b->place != 0);
    if (order == 0)
        order = compare_numbers(a->tier, b->tier);
    if (order == 0)
        order = compare_numbers(a->shard, b->shard);
    if (order == 0)
        order = compare_numbers(a->cid, b->cid);
    if (order == 0)
        order = compare_numbers(a->origin, b->origin);
    if (order != 0)
        return order;
    if (!subscription_is_plain(a->sub))
        return compare_numbers(a->is_silent, b->is_silent);
    return compare_groups(a, b);
}

/* Returns match <i>. Very many subscriptions do not fit into the CPU's cache, so a later one is fetched now. */
static inline const struct plan_match *next_match(const struct plan_cache *cache, uint32_t i)
{
    if (i + PREFETCH_MATCHES < cache->match_count) {
        __builtin_prefetch(cache->matches[i + PREFETCH_MATCHES].sub);
        __builtin_prefetch(cache->matches[i + PREFETCH_MATCHES].sub->text);
    }
    return &cache->matches[i];
}

/* The members of one large queue group are usually in order already. */
static void sort_matches(struct plan_cache *cache)
{
    uint32_t i = 1;

    while (i < cache->match_count &&
           compare_matches(&cache->matches[i - 1], next_match(cache, i)) <= 0)
        i++;
    if (i < cache->match_count)
        qsort(cache->matches, cache->match_count, sizeof *cache->matches, compare_matches);
}

bool plan_append_route_prefix(struct plan *p)
{
    p->route_prefix_at = p->text_len;
    if (!append_text(p, bytes_of_str("HMSG ")) || !append_text(p, bytes_of_str(p->account->name)) ||
        !append_text(p, bytes_of_str(" ")) || !append_text(p, plan_subject(p)) ||
        !append_text(p, bytes_of_str(" ")))
        return false;
    p->route_prefix_len = p->text_len - p->route_prefix_at;
    return true;
}

static bool add_group(struct plan *p, const struct plan_match *match)
{
    struct plan_group *g;

    if (!GROW(p->groups, p->group_cap, p->group_count + 1))
        return false;
    g = &p->groups[p->group_count++];
    *g = (struct plan_group){.name = match->name,
                             .member_at = p->member_count,
                             .headers = match->headers,
                             .hides_replies = match->hides_replies,
                             .rule = match->rule};
    return true;
}

/* Returns the index of the match's link, and adds it if it is not among those from <at> on. UINT32_MAX when out of
 * memory. */
static uint32_t take_link(struct plan *p, const struct plan_match *match, uint32_t at)
{
    for (; at < p->link_count; at++) {
        if (p->links[at].cid != match->cid)
            continue;
        if (bytes_equal(plan_subject_for(p, p->links[at].name), plan_subject_for(p, match->name)))
            return at;
        p->delivers_singly = true; /* it gets each message under several names, in order */
    }
    if (!GROW(p->links, p->link_cap, p->link_count + 1))
        return UINT32_MAX;
    p->links[p->link_count] = (struct plan_link){
        .cid = match->cid, .origin = match->origin, .name = match->name, .place = match->place};
    p->link_places |= match->place;
    return p->link_count++;
}

/* Adds a link once, however many of its patterns match. Its matches are next to each other. */
static bool add_plain_link(struct plan *p, const struct plan_match *match)
{
    uint32_t at = p->link_count;

    while (at > 0 && p->links[at - 1].cid == match->cid)
        at--;
    at = take_link(p, match, at);
    if (at == UINT32_MAX)
        return false;
    if (p->links[at].origin != match->origin)
        p->links[at].origin = 0;
    p->plain_link_count = p->link_count;
    if (match->place == TO_NODES)
        p->plain_node_count = p->link_count;
    return true;
}

/* Leaf connections that know the subject by the same name become neighbours, so that they share their texts. */
static int compare_links(const void *left, const void *right)
{
    const struct plan_link *a = left;
    const struct plan_link *b = right;
    int order = compare_numbers(a->name.end, b->name.end);

    return order != 0 ? order : compare_numbers(a->cid, b->cid);
}

/* Adds the plain subscriptions, which come first in the sorted matches. Returns how many there
 * are, or -1 when out of memory. */
static int64_t add_groups(struct plan *p, struct plan_cache *cache)
{
    const struct plan_match *before = NULL;
    bool needs_split = false;
    uint32_t i = 0;

    for (; i < cache->match_count && subscription_is_plain(cache->matches[i].sub); i++) {
        const struct plan_match *match = &cache->matches[i];

        if (match->place != 0) {
            if (!add_plain_link(p, match))
                return -1;
            continue;
        }
        p->subscriber_count += match->name.len == 0;
        p->importer_count += match->name.len > 0;
        if (match->shard != cache->own_shard) {
            p->plain_shards |= UINT64_C(1) << match->shard;
            continue;
        }
        if ((before == NULL || compare_groups(before, match) != 0) && !add_group(p, match))
            return -1;
        if (!GROW(p->members, p->member_cap, p->member_count + 1))
            return -1;
        p->members[p->member_count++] = match->sub;
        p->groups[p->group_count - 1].member_count++;
        needs_split |= plan_note_client(p, cache, match->sub);
        before = match;
    }
    if (needs_split && !plan_split_groups(p, cache))
        p->delivers_singly = true;
    if (p->has_stream_imports && p->plain_link_count > p->plain_node_count)
        qsort(p->links + p->plain_node_count, p->plain_link_count - p->plain_node_count,
              sizeof *p->links, compare_links);
    return i;
}

/* The groups are in the order of the matches: see compare_matches(). */
struct plan_queue *plan_find_queue(const struct plan *plan, struct bytes name)
{
    uint32_t from = 0;
    uint32_t to = plan->queue_count;

    while (from < to) {
        uint32_t middle = from + (to - from) / 2;
        struct plan_queue *q = &plan->queues[middle];
        int order = compare_bytes(name, plan_text(plan, q->name_at, q->name_len));

        if (order == 0)
            return q;
        if (order < 0)
            to = middle;
        else
            from = middle + 1;
    }
    return NULL;
}

/* Adds members on another shard or node. Matches of the same one are next to each other. */
static bool add_remote(struct plan *p, struct plan_queue *q, const struct plan_remote *remote)
{
    struct plan_remote *last = q->remote_count == 0 ? NULL : &p->remotes[p->remote_count - 1];

    if (last != NULL && last->is_link == remote->is_link && last->at == remote->at &&
        last->is_far == remote->is_far && last->origin == remote->origin) {
        last->weight += remote->weight;
        last->silent += remote->silent;
        return true;
    }
    if (!GROW(p->remotes, p->remote_cap, p->remote_count + 1))
        return false;
    assert(p->remotes != NULL); /* for clang-tidy, which does not see that GROW() sets it */
    p->remotes[p->remote_count++] = *remote;
    q->remote_count++;
    return true;
}

static bool add_queue_shard(struct plan *p, struct plan_queue *q, const struct plan_match *match)
{
    unsigned shard = match->shard;

    q->shard_weight++;
    /* Does that shard get the same message twice, for its plain subscriptions and for the group? */
    if (p->plain_shards & (UINT64_C(1) << shard))
        p->delivers_singly = true;
    return add_remote(p, q,
                      &(struct plan_remote){.at = shard, .weight = 1, .silent = match->is_silent});
}

/* Returns the sum that counts the members on a node at this distance. NULL: nearer nodes have
 * members, so these are never chosen. Nodes come in the order of their distance. */
static uint32_t *tier_weight(struct plan_queue *q, unsigned tier)
{
    if (tier == q->tier)
        return &q->link_weight;
    if (q->fallback_tier == 0)
        q->fallback_tier = tier;
    return tier == q->fallback_tier ? &q->fallback_weight : NULL;
}

static bool add_queue_link(struct plan *p, struct plan_queue *q, const struct plan_match *match)
{
    uint32_t *sum = tier_weight(q, match->tier);
    uint32_t weight = subscription_weight(match->sub);
    uint32_t at;

    if (sum == NULL)
        return true;
    weight = weight < PLAN_WEIGHT_MAX - *sum ? weight : PLAN_WEIGHT_MAX - *sum;
    if (weight == 0)
        return true;
    at = take_link(p, match, 0);
    if (at == UINT32_MAX)
        return false;
    p->links[at].is_natter_node =
        match->place == TO_NODES && route_is_natter(route_of(match->sub->peer));
    *sum += weight;
    return add_remote(p, q,
                      &(struct plan_remote){.at = at,
                                            .weight = weight,
                                            .silent = match->is_silent ? weight : 0,
                                            .is_link = true,
                                            .is_far = match->tier == PLAN_LEAF_TIER,
                                            .origin = match->origin});
}

static bool add_local_member(struct plan *p, struct plan_queue *q, const struct plan_match *match)
{
    if (!GROW(p->queue_members, p->queue_member_cap, p->queue_member_count + 1))
        return false;
    p->queue_members[p->queue_member_count++] =
        (struct plan_queue_member){.sub = match->sub, .name = match->name};
    q->local_count++;
    q->silent_count += match->is_silent;
    return true;
}

static bool add_queue(struct plan *p, struct bytes name, unsigned tier)
{
    if (!GROW(p->queues, p->queue_cap, p->queue_count + 1))
        return false;
    p->queues[p->queue_count++] = (struct plan_queue){.name_at = p->text_len,
                                                      .name_len = (uint32_t)name.len,
                                                      .local_at = p->queue_member_count,
                                                      .remote_at = p->remote_count,
                                                      .tier = tier};
    return append_text(p, name);
}

static bool add_queue_match(struct plan *p, struct plan_cache *cache,
                            const struct plan_match *match)
{
    struct plan_queue *q = &p->queues[p->queue_count - 1];
    uint32_t members = match->place != 0 ? subscription_weight(match->sub) : 1;

    *(match->is_silent ? &q->all.silent : &q->all.answering) += members;
    *(match->is_silent ? &q->at_node.silent : &q->at_node.answering) += match->place == 0;
    if (match->sub->peer->type == PEER_INTERNAL) {
        q->intake = ((struct intake_peer *)match->sub->peer)->intake;
        q->intake_slot = q->intake->slot;
        return true;
    }
    if (match->place != 0)
        return add_queue_link(p, q, match);
    if (match->shard != cache->own_shard)
        return add_queue_shard(p, q, match);
    if (plan_note_client(p, cache, match->sub))
        p->delivers_singly = true;
    return add_local_member(p, q, match);
}

static bool add_queues(struct plan *p, struct plan_cache *cache, uint32_t from)
{
    struct bytes before = {0};
    uint64_t shard_weight = 0;
    bool is_last_queue = false;

    for (uint32_t i = from; i < cache->match_count; i++) {
        const struct plan_match *match = next_match(cache, i);
        struct bytes name = subscription_queue(match->sub);

        if (!is_last_queue && !bytes_equal(before, name)) {
            if (!add_queue(p, name, match->tier))
                return false;
            is_last_queue =
                bytes_equal(name, subscription_queue(cache->matches[cache->match_count - 1].sub));
        }
        if (!add_queue_match(p, cache, match))
            return false;
        shard_weight += p->queues[p->queue_count - 1].shard_weight;
        before = name;
    }
    /* Two groups may choose the same client on another shard. */
    if (p->queue_count > 1 && shard_weight > 0)
        p->delivers_singly = true;
    return true;
}

static void plan_clear(struct plan *p)
{
    p->group_count = p->queue_count = p->queue_member_count = p->remote_count = 0;
    p->member_count = p->unbatched_count = p->candidate_count = p->text_len = 0;
    p->link_count = p->plain_link_count = p->plain_node_count = p->link_places = 0;
    p->plain_shards = 0;
    p->copies = p->subscriber_count = p->importer_count = 0;
    p->delivers_singly = p->has_ending = false;
    p->crosses_accounts = false;
    p->is_stored = p->is_only_retained = p->may_wait = p->is_js_blocked = false;
    p->has_stream_imports = p->has_key_rules = p->has_filters = false;
    p->donor = nullptr;
    p->has_too_many_wildcards = false;
}

/* Finds the matches. A subject that takes too long has only those found until then. False when out of memory. */
static bool collect_matches(struct builder *builder, struct account *account)
{
    struct plan_cache *cache = builder->cache;
    struct bytes subject = plan_subject(builder->plan);
    uint32_t visited = INTEREST_VISITS_MAX; /* in: the limit; out: the visits made */
    bool has_memory = interest_match(&account->interest, subject, collect_match, builder, &visited);

    if (visited > INTEREST_VISITS_MAX) {
        builder->plan->has_too_many_wildcards = builder->depends_on_subject = true;
        has_memory = true; /* the limit has ended the search */
    }
    if ((builder->plan->marks & MESSAGE_RETAINED) != 0 && has_memory) {
        has_memory = interest_match_literal(&account->interest, bytes_of_str(INTEREST_RETAINED),
                                            collect_retaining, builder);
    }
    cache->visits =
        1 + visited + cache->match_count + builder->listed_bytes / LEAF_RULES_BYTES_PER_VISIT +
        (builder->filter_steps + builder->imported_filter_steps) / FILTER_STEPS_PER_VISIT;
    return has_memory;
}

/* Notes that the node itself receives messages to this subject. */
static void add_system_service(struct builder *builder, const struct account *account)
{
    const struct shard *shard = builder->shard;
    struct plan *p = builder->plan;
    struct node_subscription *sub = account_find_node_subscription(account, plan_subject(p));

    p->node_subscription = NULL;
    if (sub != NULL && sub->shard != shard) {
        p->plain_shards |= UINT64_C(1) << sub->shard->index;
        p->is_empty = false;
        p->subscriber_count++;
        builder->depends_on_subject = true;
    } else if (sub != NULL || system_service_find(shard->broker, account, plan_subject(p)) !=
                                  SYSTEM_SERVICE_NONE) {
        p->node_subscription = sub;
        p->crosses_accounts = true;
    }
}

/* Removes the members of queue groups that an intake stands in for. */
static void leave_out_members(struct plan_cache *cache)
{
    const struct intake *intakes[INTAKES_MAX];
    uint32_t intake_count = 0;
    uint32_t kept = 0;

    for (uint32_t i = 0; i < cache->match_count && intake_count < INTAKES_MAX; i++) {
        const struct subscription *sub = cache->matches[i].sub;

        if (sub->peer->type == PEER_INTERNAL && !subscription_is_plain(sub))
            intakes[intake_count++] = ((struct intake_peer *)sub->peer)->intake;
    }
    for (uint32_t i = 0; i < cache->match_count; i++) {
        const struct subscription *sub = cache->matches[i].sub;
        uint64_t link_cid = sub->peer->type == PEER_ROUTE && sub->origin == 0 ? sub->peer->cid : 0;
        bool is_kept = true;

        for (uint32_t k = 0; k < intake_count && is_kept; k++) {
            is_kept =
                sub == intakes[k]->sub ||
                !bytes_equal(subscription_queue(sub), intakes[k]->group) ||
                !modules[intakes[k]->slot].module->intake->stands_in_for(intakes[k], link_cid);
        }
        if (is_kept)
            cache->matches[kept++] = cache->matches[i];
    }
    cache->match_count = kept;
}

bool plan_build(struct plan *p, struct shard *shard, struct account *account)
{
    struct plan_cache *cache = &shard->delivery->plans;
    bool has_gateway = subject_has_gateway(plan_subject(p));
    bool is_revocation = subject_is_revocation(plan_subject(p));
    struct builder builder = {.shard = shard,
                              .cache = cache,
                              .plan = p,
                              .has_gateway = has_gateway,
                              .is_revocation = is_revocation,
                              .depends_on_subject = p->marks != 0 || has_gateway || is_revocation,
                              .affinity = (enum queue_affinity)shard->options->queue_affinity,
                              .goes_to_routes =
                                  route_permissions_export(shard, account, plan_subject(p))};
    const struct key_rules *key_rules = atomic_load(&account->key_rules);
    int64_t plain_count;

    plan_clear(p);
    cache->match_count = 0;
    cache->serial++;
    cache->built++;
    p->stamp_at = interest_stamp_at(&account->interest, plan_subject(p), p->hash);
    p->stamp = interest_stamp(p->stamp_at);
    if (!collect_matches(&builder, account))
        return false;
    cache->serial++; /* add_match() has marked clients, and plan_note_client() begins again */
    if (builder.has_overlaps && cache->match_count > 0)
        plan_leave_out_overlaps(cache);
    if (builder.has_intakes)
        leave_out_members(cache);
    p->is_empty = cache->match_count == 0 && !p->has_too_many_wildcards && !p->is_stored;
    p->is_special = p->is_stored || p->may_wait;
    p->crosses_accounts =
        p->crosses_accounts || (!is_revocation && service_import_matches(account, plan_subject(p)));
    add_system_service(&builder, account);
    p->is_decided_singly =
        p->crosses_accounts || builder.has_intakes || p->is_js_blocked || p->has_too_many_wildcards;
    p->bypasses_batch = p->is_empty || p->is_decided_singly;
    if (key_rules != NULL)
        queue_key_ignore_affinity(p, cache, key_rules);
    sort_matches(cache);
    plain_count = add_groups(p, cache);
    if (plain_count >= PLAN_COPIES_MIN)
        plan_note_copies(p, cache, (uint32_t)plain_count);
    if (plain_count < 0 || !add_queues(p, cache, (uint32_t)plain_count))
        return false;
    if (account->has_cluster && !plan_append_route_prefix(p)) /* last, so that it can be replaced */
        return false;
    plan_set_audiences(p);
    plan_limit_batches(p, cache);
    plan_allow_patches(p, cache);
    p->is_reusable = !builder.depends_on_subject && !p->crosses_accounts;
    p->is_general = p->is_reusable && !builder.has_one_subject && !p->delivers_singly;
    return key_rules == NULL || queue_key_add_candidates(p, shard, account, key_rules);
}
