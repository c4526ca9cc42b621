/* shares: the part of a rule that one end user or one tenant uses. store.h declares the functions.
 *
 * Both kinds of share know their entries in the order of time, so that their owner can lose its own oldest one. An end
 * user does at a fixed quota. A tenant has none, and does if it uses most within a limit that is exceeded:
 *
 *     store.tenants ---> tenant --> its shares --> entries      store.ranking orders the tenants
 *     subject.tenant_share -------------^                       rule.ranking orders the shares of that rule
 *
 * A *ranking* is a heap of upper bounds. A bound is raised at once, but lowered only when it is at the top and an
 * eviction needs the largest. So replacing a value does not touch the heaps.
 *
 * The nodes of a tenant's trees are outside the entries, so that other accounts need no memory for them. */
#include "node/features/values/store.h"

#include <stdlib.h>

/* --- end users -------------------------------------------------------------------------------- */

static bool is_share_of(const void *item, const void *end_user)
{
    return ((const struct share *)item)->end_user == *(const uint64_t *)end_user;
}

struct entry_set *share_find(const struct table *shares, uint64_t end_user)
{
    return end_user == 0 ? NULL
                         : table_find(shares, bytes_hash_number(end_user), is_share_of, &end_user);
}

struct entry_set *share_get(struct table *shares, uint64_t end_user)
{
    struct share *share = (struct share *)share_find(shares, end_user);

    if (share != NULL || end_user == 0)
        return (struct entry_set *)share;
    share = calloc(1, sizeof *share);
    if (share == NULL || !table_add(shares, bytes_hash_number(end_user), share)) {
        free(share);
        return NULL;
    }
    share->end_user = end_user;
    return &share->set;
}

void share_release(struct table *shares, struct entry_set *share)
{
    if (share->used.bytes > 0)
        return;
    table_remove(shares, bytes_hash_number(((struct share *)share)->end_user), share);
    free(share);
}

void shares_free(struct table *shares)
{
    void *share;

    for (uint32_t at = 0; (share = table_next(shares, &at)) != NULL;)
        free(share);
    table_fini(shares);
}

/* --- rankings --------------------------------------------------------------------------------- */

/* The heaps have the lowest number at the top. */
static uint64_t key_of(struct amount used, enum measure measure)
{
    return NEVER - (measure == BY_COUNT ? used.count : used.bytes);
}

/* Returns the usage that the limits of a rule count. */
static struct amount used_by_share(const struct tenant_share *share)
{
    return (struct amount){share->messages.set.used.count,
                           share->messages.set.used.bytes + share->deletions.used.bytes};
}

/* Returns the usage that an eviction for the account or the node can reduce. */
static struct amount used_by_tenant(const struct tenant *tenant)
{
    struct amount sum = {};

    for (const struct tenant_share *share = tenant->shares; share != nullptr; share = share->next) {
        if (!rule_is_protected(share->rule))
            sum = sum_of(sum, used_by_share(share));
    }
    return sum;
}

static void leave_ranking(struct timers ranking[MEASURES], struct timer ranks[MEASURES])
{
    for (enum measure i = 0; i < MEASURES; i++)
        timers_cancel(&ranking[i], &ranks[i]);
}

/* False when out of memory. */
static bool enter_ranking(struct timers ranking[MEASURES], struct timer ranks[MEASURES])
{
    return timers_set(&ranking[BY_BYTES], &ranks[BY_BYTES], NEVER) &&
           timers_set(&ranking[BY_COUNT], &ranks[BY_COUNT], NEVER);
}

static inline void raise_ranks(struct timers ranking[MEASURES], struct timer ranks[MEASURES],
                               struct amount used)
{
    for (enum measure i = 0; i < MEASURES; i++) {
        if (key_of(used, i) < ranks[i].due_ns)
            timers_set(&ranking[i], &ranks[i], key_of(used, i));
    }
}

static void raise_share(struct store *store, struct tenant_share *share)
{
    raise_ranks(share->rule->ranking, share->ranks, used_by_share(share));
    raise_ranks(store->ranking, share->tenant->ranks, used_by_tenant(share->tenant));
}

struct tenant_share *shares_find_largest(struct rule *rule, enum measure measure)
{
    for (struct timers *heap = &rule->ranking[measure];;) {
        struct tenant_share *share = (struct tenant_share *)((char *)(heap->heap[0] - measure) -
                                                             offsetof(struct tenant_share, ranks));
        uint64_t key = key_of(used_by_share(share), measure);

        if (key == heap->heap[0]->due_ns)
            return share;
        timers_set(heap, heap->heap[0], key);
    }
}

struct tenant *shares_find_largest_tenant(struct store *store, enum measure measure)
{
    for (struct timers *heap = &store->ranking[measure];;) {
        struct tenant *tenant = (struct tenant *)(heap->heap[0] - measure);
        uint64_t key = key_of(used_by_tenant(tenant), measure);

        if (key == heap->heap[0]->due_ns)
            return tenant;
        timers_set(heap, heap->heap[0], key);
    }
}

/* --- tenants ---------------------------------------------------------------------------------- */

static struct bytes name_of(const struct tenant *tenant)
{
    return bytes_of(tenant->name, tenant->len);
}

static bool has_name(const void *item, const void *name)
{
    return bytes_equal(name_of(item), *(const struct bytes *)name);
}

static void release_tenant(struct store *store, struct tenant *tenant)
{
    if (tenant->shares != nullptr)
        return;
    leave_ranking(store->ranking, tenant->ranks);
    table_remove(&store->tenants, bytes_hash(name_of(tenant)), tenant);
    store->tenant_bytes -= sizeof *tenant + tenant->len;
    free(tenant);
}

/* Returns NULL when out of memory. */
static struct tenant *get_tenant(struct store *store, struct bytes name)
{
    uint32_t hash = bytes_hash(name);
    struct tenant *tenant = table_find(&store->tenants, hash, has_name, &name);

    if (tenant != nullptr || (tenant = calloc(1, sizeof *tenant + name.len)) == nullptr)
        return tenant;
    tenant->usage = account_tenant_usage(store->account, name);
    tenant->len = (uint8_t)name.len;
    memcpy(tenant->name, name.data, name.len);
    store->tenant_bytes += sizeof *tenant + name.len;
    if (table_add(&store->tenants, hash, tenant) && enter_ranking(store->ranking, tenant->ranks))
        return tenant;
    release_tenant(store, tenant);
    return nullptr;
}

static void release_tenant_share(struct store *store, struct tenant_share *share)
{
    struct rule *rule = share->rule;

    if (share->subject_count > 0)
        return;
    rule->lacks_ids_until_ns = max_of(rule->lacks_ids_until_ns, share->messages.lacks_ids_until_ns);
    leave_ranking(rule->ranking, share->ranks);
    LIST_REMOVE(share);
    release_tenant(store, share->tenant);
    store->tenant_bytes -= sizeof *share;
    free(share);
}

void shares_join_tenant(struct store *store, struct subject *s)
{
    const struct tenant_rules *rules = account_tenant_rules(store->account);
    struct tenant_share *share;
    struct tenant *tenant;

    if (rules == nullptr || s->rule == nullptr || s->rule->is_revocation ||
        (tenant = get_tenant(store, tenant_rules_name(rules, subject_name(s)))) == nullptr)
        return;
    for (share = tenant->shares; share != nullptr && share->rule != s->rule;)
        share = share->next;
    if (share == nullptr) {
        share = calloc(1, sizeof *share);
        if (share == nullptr) {
            release_tenant(store, tenant);
            return;
        }
        share->tenant = tenant;
        share->rule = s->rule;
        LIST_ADD(&tenant->shares, share);
        store->tenant_bytes += sizeof *share;
        if (!enter_ranking(s->rule->ranking, share->ranks)) {
            release_tenant_share(store, share);
            return;
        }
    }
    share->subject_count++;
    s->tenant_share = share;
}

void shares_leave_tenant(struct store *store, struct subject *s)
{
    if (s->tenant_share == nullptr)
        return;
    s->tenant_share->subject_count--;
    release_tenant_share(store, s->tenant_share);
    s->tenant_share = nullptr;
}

bool shares_review(struct store *store, const struct subject *s)
{
    const struct tenant_rules *rules = account_tenant_rules(store->account);

    if (s->tenant_share == nullptr)
        return rules != nullptr;
    raise_share(store, s->tenant_share); /* its rule may have lost its protection */
    return rules == nullptr || !bytes_equal(name_of(s->tenant_share->tenant),
                                            tenant_rules_name(rules, subject_name(s)));
}

/* --- a tenant's entries ----------------------------------------------------------------------- */

struct tenant_node {
    struct tree_node node; /* first */
    struct entry *entry;
};

constexpr uint64_t TENANT_NODE_BYTES = 32;

static int compare_entries(const void *key, const struct tree_node *node)
{
    return entry_key_compare(*(const struct entry_key *)key,
                             entry_key_of(((const struct tenant_node *)node)->entry));
}

/* Lets tree_after() find the key itself, too. */
static int compare_from(const void *key, const struct tree_node *node)
{
    return compare_entries(key, node) > 0 ? 1 : -1;
}

struct entry *shares_oldest(const struct entry_set *set)
{
    const struct tenant_node *first = (const struct tenant_node *)tree_first(set->entries);

    return first == nullptr ? nullptr : first->entry;
}

static struct entry_set *set_in_share(const struct entry *e)
{
    struct tenant_share *share = e->subject->tenant_share;

    return entry_set_of(e) == &share->rule->sets[MESSAGES] ? &share->messages.set
                                                           : &share->deletions;
}

void shares_count_entry(struct store *store, const struct entry *e, int sign)
{
    struct tenant_share *share = e->subject->tenant_share;
    struct entry_set *set = set_in_share(e);
    uint64_t one = (uint64_t)(int64_t)sign;
    uint64_t bytes = one * entry_bytes(e);

    set->used = sum_of(set->used, (struct amount){one, bytes});
    tenant_usage_add(share->tenant->usage, TENANT_STORED_BYTES, bytes);
    if (set == &share->messages.set)
        tenant_usage_add(share->tenant->usage, TENANT_STORED_MSGS, one);
    if (sign > 0)
        raise_share(store, share);
}

void shares_link_entry(struct store *store, struct entry *e, int sign)
{
    struct tree_node **root = &set_in_share(e)->entries;
    struct entry_key key = entry_key_of(e);
    struct tenant_node *n;

    if (sign > 0) {
        n = store->spare_node != nullptr ? store->spare_node : malloc(sizeof *n);
        store->spare_node = nullptr;
        if (n == nullptr)
            return;
        n->entry = e;
        if (e->time_ns > store->latest_entry_ns)
            tree_append(root, &n->node);
        else
            tree_add(root, &n->node, compare_entries, &key);
        store->tenant_bytes += TENANT_NODE_BYTES;
        return;
    }
    n = (struct tenant_node *)tree_first(*root);
    if (n != nullptr && n->entry != e)
        n = (struct tenant_node *)tree_after(*root, compare_from, &key);
    if (n == nullptr || n->entry != e) /* memory had run out */
        return;
    if (!tree_remove_if_first(root, &n->node))
        tree_remove(root, compare_entries, &key);
    store->tenant_bytes -= TENANT_NODE_BYTES;
    if (store->spare_node != nullptr)
        free(n);
    else
        store->spare_node = n;
}
