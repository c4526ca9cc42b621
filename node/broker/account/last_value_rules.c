/* Applies the option last_value to an account's store, and answers questions about it: see last_values.h. */
#include "lib/base/buffer.h"
#include "lib/nats/subject.h"
#include "node/broker/account/last_value_store.h"
#include "node/broker/account/subscription.h"

#include <stdlib.h>

/* Marks the node's own subscriptions. Other servers give a weight only to queue groups. */
#define OWN_WEIGHT UINT32_MAX

/* --- questions ------------------------------------------------------------------------------- */

bool last_values_is_subscription(const struct subscription *sub)
{
    return !subscription_has_sid(sub) && subscription_is_plain(sub) && sub->weight == OWN_WEIGHT;
}

bool last_values_has_keep(const struct subscription *sub)
{
    return sub->delivered > 1;
}

bool last_values_are_kept(const struct account *account)
{
    const struct last_value_store *store = atomic_load(&account->last_values);

    return store != NULL && atomic_load(&store->rule_count) > atomic_load(&store->retains);
}

uint64_t last_values_option_digest(const struct account *account)
{
    const struct last_value_store *store = atomic_load(&account->last_values);

    return store == NULL ? 0 : atomic_load(&store->option_digest);
}

uint64_t last_values_reloaded(const struct account *account)
{
    const struct last_value_store *store = atomic_load(&account->last_values);

    return store == NULL ? 0 : atomic_load(&store->reloaded_number);
}

void last_values_copy_digests(const struct account *account, uint32_t out[LAST_VALUE_BUCKETS])
{
    struct last_value_store *store = atomic_load(&account->last_values);

    stored_read(store, 0);
    memcpy(out, store->digests, sizeof store->digests);
    stored_read_end(store);
}

void last_values_write_patterns(const struct account *account, struct buffer *out)
{
    struct last_value_store *store = atomic_load(&account->last_values);

    stored_read(store, 0);
    for (uint32_t i = 0; i < atomic_load(&store->rule_count); i++) {
        buffer_put_str(out, " ");
        buffer_put(out, subscription_pattern(store->rules[i].sub));
    }
    stored_read_end(store);
}

bool last_values_overlap(const struct account *account, struct bytes pattern)
{
    struct last_value_store *store = atomic_load(&account->last_values);
    bool overlaps = false;

    if (store == NULL || !last_values_are_kept(account))
        return false;
    stored_read(store, 0);
    for (uint32_t i = 0; i < atomic_load(&store->rule_count) && !overlaps; i++)
        overlaps = !store->rules[i].is_for_retained &&
                   subject_overlap(subscription_pattern(store->rules[i].sub), pattern);
    stored_read_end(store);
    return overlaps;
}

uint64_t last_values_number(const struct account *account)
{
    return atomic_fetch_add(&account->all_last_values->number, 0); /* a load would order nothing */
}

bool last_values_are_empty(const struct account *account)
{
    struct last_value_store *store = atomic_load(&account->last_values);
    bool is_empty;

    if (store == NULL)
        return true;
    stored_read(store, 0);
    is_empty = store->by_subject == NULL && store->notice_bytes == 0 && store->kept_count == 0;
    stored_read_end(store);
    return is_empty;
}

void last_values_add_stats(const struct account *account, struct last_value_stats *sum)
{
    struct last_value_store *store = atomic_load(&account->last_values);

    if (store == NULL)
        return;
    stored_read(store, 0);
    sum->values += store->stats.values;
    sum->deletions += store->stats.deletions;
    sum->bytes += store->stats.bytes;
    sum->evicted += store->stats.evicted;
    sum->refused += store->stats.refused;
    stored_read_end(store);
}

/* --- the option ------------------------------------------------------------------------------ */

static bool subscribe_rule(struct account *account, struct store_rule *rule)
{
    if (!rule->is_subscribed)
        rule->is_subscribed = account_subscribe(account, rule->sub) == STATUS_OK;
    return rule->is_subscribed;
}

static void unsubscribe_rule(struct account *account, struct store_rule *rule)
{
    if (rule->is_subscribed)
        account_unsubscribe(account, rule->sub);
    rule->is_subscribed = false;
}

static void free_rules(struct account *account, struct store_rule *rules, uint32_t count)
{
    for (uint32_t i = 0; rules != NULL && i < count; i++) {
        unsubscribe_rule(account, &rules[i]);
        subscription_free(rules[i].sub);
    }
    free(rules);
}

static int64_t max_age_in(const struct last_value_option *option, uint32_t rule)
{
    int64_t own_ns =
        option->rules[rule].max_age_ns < 0 ? INT64_MAX : option->rules[rule].max_age_ns;

    return option->max_age_ns >= 0 && option->max_age_ns < own_ns ? option->max_age_ns : own_ns;
}

static int64_t grace_of(const struct last_value_rule *rule)
{
    return rule->ends_with_client ? rule->grace_ns : 0;
}

/* Returns NULL when out of memory. */
static struct store_rule *new_rules(struct account *account, const struct last_value_option *option)
{
    struct store_rule *rules = calloc(option->rule_count + 1, sizeof *rules);

    for (uint32_t i = 0; rules != NULL && i < option->rule_count; i++) {
        struct subscription_request request = {.pattern = bytes_of_str(option->rules[i].pattern)};
        struct store_rule *rule = &rules[i];

        rule->max_age_ns = max_age_in(option, i);
        rule->grace_ns = grace_of(&option->rules[i]);
        rule->keep = option->rules[i].keep;
        rule->is_for_retained = interest_is_for_retained(request.pattern);
        rule->swept = AGE_KEY_FIRST;
        rule->sweeps = rule->max_age_ns != INT64_MAX;
        for (uint32_t before = 0; before < i; before++)
            rule->sweeps = rule->sweeps && rules[before].max_age_ns != rule->max_age_ns;
        rule->sub = subscription_new(account->all_last_values->peer, &request);
        if (rule->sub != NULL) {
            rule->sub->weight = OWN_WEIGHT;
            rule->sub->delivered = rule->keep; /* plans read it without the store's lock */
        }
        if (rule->sub == NULL || !subscribe_rule(account, rule)) {
            free_rules(account, rules, i + 1);
            return NULL;
        }
    }
    return rules;
}

static bool has_rules_of(const struct last_value_store *store,
                         const struct last_value_option *option)
{
    bool is_same = atomic_load(&store->rule_count) == option->rule_count;

    for (uint32_t i = 0; is_same && i < option->rule_count; i++) {
        const struct store_rule *rule = &store->rules[i];

        is_same = rule->is_subscribed && rule->max_age_ns == max_age_in(option, i) &&
                  rule->grace_ns == grace_of(&option->rules[i]) &&
                  rule->keep == option->rules[i].keep &&
                  bytes_equal_str(subscription_pattern(rule->sub), option->rules[i].pattern);
    }
    return is_same;
}

/* Returns NULL if no rule has exactly this pattern. */
static const struct store_rule *rule_with_pattern(const struct last_value_store *store,
                                                  const char *pattern)
{
    for (uint32_t i = 0; i < atomic_load(&store->rule_count); i++) {
        if (bytes_equal_str(subscription_pattern(store->rules[i].sub), pattern))
            return &store->rules[i];
    }
    return NULL;
}

/* Only this thread changes rules and their subscriptions, so it reads them without the lock. */
static bool replace_rules(struct last_value_store *store, const struct last_value_option *option)
{
    struct store_rule *rules = new_rules(store->account, option);
    struct store_rule *former = store->rules;
    uint32_t former_count = atomic_load(&store->rule_count);
    uint64_t digest = option->rule_count > 0;

    if (rules == NULL)
        return false;
    for (uint32_t i = 0; i < option->rule_count; i++) {
        const struct store_rule *same = rule_with_pattern(store, option->rules[i].pattern);

        digest += bytes_digest(bytes_of_str(option->rules[i].pattern), 0) << 1;
        rules[i].since = same == NULL ? UINT64_MAX : same->since;
    }
    stored_write(store, 0);
    for (uint32_t i = 0; i < option->rule_count; i++) {
        if (!store->is_reviewed || rules[i].since == UINT64_MAX)
            rules[i].since = store->is_reviewed ? store->all->number : 0;
    }
    if (atomic_load(&store->account->connections) > 0 &&
        digest != atomic_load(&store->option_digest)) {
        store->has_new_patterns = true;
        atomic_store(&store->reloaded_number, ++store->all->number);
    }
    store->rules = rules;
    atomic_store(&store->retains,
                 option->rule_count > 0 && rules[option->rule_count - 1].is_for_retained);
    atomic_store(&store->rule_count, option->rule_count);
    atomic_store(&store->option_digest, digest);
    store->is_reviewed = store->by_subject != NULL;
    store->reviewed.len = 0;
    stored_write_end(store);
    free_rules(store->account, former, former_count);
    return true;
}

/* Returns NULL when out of memory. */
static struct last_value_store *new_store(struct account *account)
{
    struct last_values *all = account->all_last_values;
    struct last_value_store *store = calloc(1, sizeof *store);

    if (store == NULL)
        return NULL;
    store->all = all;
    store->account = account;
    store->merged_ns = store->reloaded_ns = INT64_MIN;
    store->retained[0].skipped = store->retained[1].skipped = AGE_KEY_FIRST;
    store->lock.callbacks = account->lock.callbacks;
    store->next = all->first;
    if (store->next != NULL)
        store->next->previous = store;
    if (all->largest == NULL)
        all->largest = store;
    all->first = store;
    atomic_store(&account->last_values, store);
    return store;
}

bool last_values_configure(struct account *account, const struct last_value_option *option)
{
    struct last_value_store *store = atomic_load(&account->last_values);
    bool is_done;

    if (store == NULL && option->rule_count == 0)
        return true;
    if (store == NULL && (store = new_store(account)) == NULL)
        return false;
    for (uint32_t i = 0; i < option->rule_count && store->history == NULL; i++) {
        if (option->rules[i].keep <= 1)
            continue;
        store->history = history_new();
        if (store->history == NULL)
            return false;
    }
    stored_write(store, 0);
    if (option->rule_count > 0) {
        store->count_max = (uint64_t)option->max_count; /* -1 becomes the largest number */
        store->bytes_max = (uint64_t)option->max_bytes;
        store->retained_count_max = (uint64_t)store->all->retained_count_max;
        store->retained_bytes_max = (uint64_t)store->all->retained_bytes_max;
    }
    stored_write_end(store);
    is_done = has_rules_of(store, option) || replace_rules(store, option);
    atomic_store(&store->all->due_ns, 0);
    return is_done;
}

bool last_values_configure_retaining(struct account *account,
                                     const struct last_value_option *option)
{
    struct last_value_rule rules[LAST_VALUE_RULES_MAX + 1];
    struct last_value_option extended = *option;

    if (account->all_last_values->retained_count_max == 0 || option->retains_nothing)
        return last_values_configure(account, option);
    for (uint32_t i = 0; i < option->rule_count; i++) {
        rules[i] = option->rules[i];
        rules[i].max_age_ns = max_age_in(option, i);
    }
    rules[extended.rule_count++] =
        (struct last_value_rule){.pattern = INTEREST_RETAINED, .max_age_ns = -1};
    extended.rules = rules;
    extended.max_age_ns = -1;
    if (option->rule_count == 0)
        extended.max_count = extended.max_bytes = -1;
    return last_values_configure(account, &extended);
}

void last_values_note_reload(struct account *account, uint64_t now_ns)
{
    struct last_value_store *store = atomic_load(&account->last_values);

    if (store == NULL)
        return;
    stored_write(store, now_ns);
    if (store->has_new_patterns)
        store->reloaded_ns = (int64_t)now_ns;
    store->has_new_patterns = false;
    stored_write_end(store);
}

void last_values_set_subscribed(struct account *account, bool is_subscribed)
{
    struct last_value_store *store = atomic_load(&account->last_values);

    for (uint32_t i = 0; store != NULL && i < atomic_load(&store->rule_count); i++) {
        if (is_subscribed)
            subscribe_rule(account, &store->rules[i]);
        else
            unsubscribe_rule(account, &store->rules[i]);
    }
}

static void unlist_store(struct last_value_store *store)
{
    struct last_values *all = store->all;

    if (store->previous == NULL)
        all->first = store->next;
    else
        store->previous->next = store->next;
    if (store->next != NULL)
        store->next->previous = store->previous;
    if (all->ticked == store)
        all->ticked = store->next;
    if (all->largest == store)
        all->largest = all->first;
    all->freed.evicted += store->stats.evicted;
    all->freed.refused += store->stats.refused;
}

void last_values_fini(struct account *account)
{
    struct last_value_store *store = atomic_load(&account->last_values);
    void *v;

    if (store == NULL)
        return;
    free_rules(account, store->rules, atomic_load(&store->rule_count));
    for (uint32_t at = 0; (v = table_next(&store->by_hash, &at)) != NULL;)
        free(v);
    table_fini(&store->by_hash);
    stored_free_presence(store);
    history_free(store);
    unlist_store(store);
    free(store->gone);
    free(store);
    atomic_store(&account->last_values, NULL);
}
