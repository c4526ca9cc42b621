#include "node/config/key_rules.h"

#include "lib/nats/subject.h"

const struct key_rule *key_rules_find(const struct key_rules *rules, struct bytes subject,
                                      struct bytes group)
{
    struct subject_search s;

    if (rules == NULL)
        return NULL;
    for (subject_search_begin(&s, rules->index, rules->count, subject); subject_search_next(&s);) {
        if (subject_overlap(rules->items[s.at].pattern, subject) &&
            bytes_equal(rules->items[s.at].group, group))
            return &rules->items[s.at];
    }
    return NULL;
}
