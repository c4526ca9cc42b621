#include "node/config/slow_rules.h"

#include "lib/nats/subject.h"

/* Returns the rule at this place in all lists together, or NULL behind the last. */
static const struct slow_rule *rule_at(const struct slow_rules *rules, size_t at)
{
    for (size_t level = 0; level < SLOW_LEVELS; level++) {
        const struct slow_rule_list *list = rules->of[level];

        if (list != NULL && at < list->count)
            return &list->rules[at];
        at -= list == NULL ? 0 : list->count;
    }
    return NULL;
}

const struct slow_rule *slow_rules_find(const struct slow_rules *rules, struct bytes subject)
{
    for (size_t level = 0; level < SLOW_LEVELS; level++) {
        const struct slow_rule_list *list = rules->of[level];
        struct subject_search s;

        if (list == NULL)
            continue;
        for (subject_search_begin(&s, list->index, (uint32_t)list->count, subject);
             subject_search_next(&s);) {
            const struct slow_rule *rule = &list->rules[s.at];

            if (subject_matches(rule->subject, subject))
                return rule->action == SLOW_DISCONNECT ? NULL : rule;
        }
    }
    return NULL;
}

const struct slow_rule *slow_rules_find_id(const struct slow_rules *rules, uint64_t id)
{
    const struct slow_rule *rule;

    for (size_t i = 0; (rule = rule_at(rules, i)) != NULL; i++) {
        if (rule->id == id)
            return rule;
    }
    return NULL;
}

bool slow_rules_overlap(const struct slow_rules *rules, struct bytes pattern)
{
    const struct slow_rule *rule;

    for (size_t i = 0; (rule = rule_at(rules, i)) != NULL; i++) {
        if (rule->action != SLOW_DISCONNECT && subject_overlap(rule->subject, pattern))
            return true;
    }
    return false;
}

uint64_t slow_rules_digest(const struct slow_rules *rules)
{
    const struct slow_rule *rule;
    uint64_t digest = 0;

    for (size_t i = 0; (rule = rule_at(rules, i)) != NULL; i++)
        digest = bytes_digest(bytes_of((const char *)&rule->id, sizeof rule->id), digest);
    return digest;
}
