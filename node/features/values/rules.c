/* Turns the option last_value into the rules of a store, at the start and at each reload. store.h declares the
 * functions.
 *
 * A reload keeps the rules whose patterns stay, and *retires* the others. A store may have too many subjects to move
 * them to their new rules at once. So maintenance *reviews* them one by one, in the order of their names, and a
 * subject that gets a message is reviewed at once. The retired rules are freed at the end of the review. */
#include "node/features/values/presence.h"

#include <stdlib.h>

/* By default, an end user may use this part of the limits of a rule, but no more than these bytes. */
#define SHARE_PART 8
#define SHARE_BYTES_MAX (UINT64_C(4) << 20)

#define RULES_MAX (LAST_VALUE_RULES_MAX + 2) /* with those for revocations and retained messages */

struct rule *rules_find(const struct store *store, struct bytes subject)
{
    bool is_revocation = subject_is_revocation(subject); /* not even ">" stores these */

    for (struct rule *rule = store->rules; rule != NULL && !rule->is_retired; rule = rule->next) {
        if (rule->is_revocation == is_revocation &&
            (rule->is_retained || subject_matches(rule->pattern, subject)))
            return rule;
    }
    return NULL;
}

bool subject_is_visible(const struct store *store, const struct subject *s, uint64_t now_ns,
                        bool takes_retained)
{
    const struct rule *rule = subject_has_value(s) ? s->rule : NULL;

    if (rule != NULL && store->reviewed != NULL)
        rule = rules_find(store, subject_name(s));
    return rule != NULL && !rule->is_revocation &&
           entry_age_ns(s->value, now_ns) < min_of(rule->max_age_ns, entry_expiry_ns(s->value)) &&
           (!rule->is_retained || (takes_retained && rule == s->rule));
}

unsigned rules_overlapped(struct store *store, struct bytes pattern)
{
    unsigned kinds = 0;

    if (store == NULL)
        return 0;
    account_lock_read(&store->lock);
    for (const struct rule *rule = store->rules; rule != NULL && !rule->is_retired;
         rule = rule->next) {
        if (rule->is_retained ? rule->sets[MESSAGES].entries != NULL
                              : !rule->is_revocation && subject_overlap(rule->pattern, pattern))
            kinds |= 1U << rule_kind(rule) | (rule_has_presence(rule) ? RULES_WITH_PRESENCE : 0);
    }
    account_lock_read_end(&store->lock);
    return kinds;
}

void rules_free(struct rule *first)
{
    for (struct rule *next; first != NULL; first = next) {
        next = first->next;
        shares_free(&first->shares);
        free(first);
    }
}

/* --- a reload --------------------------------------------------------------------------------- */

/* Takes the rule with this pattern out of the store's list, or makes a new one. NULL when out of memory. */
static struct rule *take_rule(struct store *store, struct bytes pattern)
{
    struct rule *rule;

    for (struct rule **at = &store->rules; (rule = *at) != NULL; at = &rule->next) {
        if (!rule->is_retired && bytes_equal(rule->pattern, pattern)) {
            *at = rule->next;
            return rule;
        }
    }
    rule = calloc(1, sizeof *rule + pattern.len);
    if (rule != NULL) {
        rule->pattern = bytes_of(memcpy(rule->text, pattern.data, pattern.len), pattern.len);
        rule->is_retained = interest_is_for_retained(pattern);
        rule->is_revocation = bytes_equal_str(pattern, REVOCATIONS_PATTERN);
    }
    return rule;
}

/* Sets the limits of <rule> from its own options, <given>, and from those of the account. The casts turn -1, which
 * means no limit, into the largest number. */
static void set_limits(struct rule *rule, const struct last_value_rule *given,
                       const struct last_value_option *option)
{
    struct amount max = {(uint64_t)given->max_count, (uint64_t)given->max_bytes};

    rule->max = max;
    rule->max_age_ns = (uint64_t)given->max_age_ns;
    rule->grace_ns = given->is_presence ? (uint64_t)given->grace_ns : 0;
    rule->is_versioned = given->is_versioned;
    rule->history_max = given->history_max > 1 ? given->history_max : 0;
    if (!rule->is_retained) {
        rule->max_age_ns = min_of(rule->max_age_ns, (uint64_t)option->max_age_ns);
        max.count = min_of(max.count, (uint64_t)option->max_count);
        max.bytes = min_of(max.bytes, (uint64_t)option->max_bytes);
    }
    rule->share_max = (struct amount){UINT64_MAX, (uint64_t)given->max_bytes_per_end_user};
    if (given->max_bytes_per_end_user == 0)
        rule->share_max = (struct amount){max_of(max.count / SHARE_PART, 1),
                                          min_of(max.bytes / SHARE_PART, SHARE_BYTES_MAX)};
}

/* Puts the new rules first, and retires the others. False if some are missing for lack of memory. */
static bool replace_rules(struct store *store, const struct last_value_option *option,
                          const struct bytes *patterns, uint32_t count)
{
    const struct store_settings *settings = store->node->settings;
    const struct last_value_rule for_retained = {
        .max_age_ns = -1, .max_count = -1, .max_bytes = settings->retained_bytes_max};
    struct rule *first = NULL;
    struct rule **end = &first;
    bool has_versions = false;
    bool is_complete = true;

    store->rules_digest = count > 0;
    store->retains = false;
    for (uint32_t i = 0; i < count; i++) {
        struct rule *rule = take_rule(store, patterns[i]);

        is_complete &= rule != NULL;
        if (rule == NULL)
            continue;
        if (rule->is_revocation)
            revocations_set_limits(rule);
        else
            set_limits(rule, i < option->rule_count ? &option->rules[i] : &for_retained, option);
        store->retains |= rule->is_retained;
        has_versions |= rule->is_versioned;
        /* Nodes compare this digest to learn whether they store the same messages. It is odd, since 0 means no
         * rules. */
        if (!rule->is_retained) {
            store->rules_digest =
                bytes_digest(rule->pattern, store->rules_digest + 2 * (uint64_t)rule->history_max +
                                                rule_has_presence(rule) +
                                                ((uint64_t)rule->is_versioned << 32)) |
                1;
        }
        *end = rule;
        end = &rule->next;
    }
    for (struct rule *rule = *end = store->rules; rule != NULL; rule = rule->next)
        rule->is_retired = true;
    store->rules = first;
    store->has_versions = has_versions;
    if (option->rule_count > 0)
        store->max = (struct amount){(uint64_t)option->max_count, (uint64_t)option->max_bytes};
    return is_complete;
}

bool rules_apply(struct store *store, const struct last_value_option *option, bool retains,
                 bool *has_changed)
{
    struct subject_key *reviewed = calloc(1, sizeof *reviewed);
    struct bytes patterns[RULES_MAX];
    uint64_t digest = store->rules_digest;
    bool has_retained = store->retains;
    uint64_t tenants_digest = tenant_rules_digest(account_tenant_rules(store->account));
    uint32_t count = 0;
    bool needs_review;
    bool is_complete;

    for (; count < option->rule_count; count++)
        patterns[count] = bytes_of_str(option->rules[count].pattern);
    if (option->has_revocations)
        patterns[count++] = bytes_of_str(REVOCATIONS_PATTERN);
    if (retains)
        patterns[count++] = bytes_of_str(INTEREST_RETAINED);
    if (reviewed == NULL || !account_set_stored(store->account, patterns, count)) {
        free(reviewed);
        return false;
    }
    account_lock_write(&store->lock);
    /* Finish the review of the last reload. If that reload removed a pattern and this one adds it again, its old
     * values must not return: they have missed the updates in between. */
    while (rules_review_next(store))
        continue;
    if (!option->has_revocations && revocations_are_stored(store))
        store->all_revoked_ns = max_of(store->all_revoked_ns, store->sequences.clock_ns);
    is_complete = replace_rules(store, option, patterns, count);
    *has_changed = store->rules_digest != digest || store->retains != has_retained;
    needs_review = *has_changed || store->tenant_rules_digest != tenants_digest;
    store->tenant_rules_digest = tenants_digest;
    free(needs_review ? store->reviewed : reviewed);
    if (needs_review)
        store->reviewed = reviewed;
    store->is_refetching |= *has_changed && store->sequences.count > 0;
    account_lock_write_end(&store->lock);
    return is_complete;
}

void rules_review(struct store *store, struct subject *s)
{
    struct rule *rule = rules_find(store, subject_name(s));
    struct entry *e;

    /* The values of a former rule must not turn into retained messages. */
    if (rule == NULL || (rule->is_retained && rule != s->rule)) {
        while ((e = s->value) != NULL || (e = entry_first(s->history, IN_HISTORY)) != NULL)
            entry_remove(store, e);
        while (s->ids != nullptr)
            entry_remove(store, s->ids);
    }
    if (shares_review(store, s) || rule != s->rule)
        subject_move(store, s, rule);
    if (rule == NULL)
        return;
    store_trim(store, s);
    /* The rule may have become a presence rule. A value that nobody holds then begins its grace time. */
    if (rule_has_presence(rule) && s->held == NULL)
        presence_note_message(store, s, NULL);
}

bool rules_review_next(struct store *store)
{
    struct rule **retired = &store->rules;
    struct subject *s;

    if (store->reviewed == NULL)
        return false;
    s = store->pinned = subject_next(store, store->reviewed);
    if (s != NULL) {
        rules_review(store, s);
        store->pinned = NULL;
        subject_release(store, s);
        return true;
    }
    while (*retired != NULL && !(*retired)->is_retired)
        retired = &(*retired)->next;
    rules_free(*retired);
    *retired = NULL;
    free(store->reviewed);
    store->reviewed = NULL;
    return false;
}
