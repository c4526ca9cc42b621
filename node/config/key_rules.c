#include "node/config/key_rules.h"

#include "lib/nats/subject.h"

const struct key_rule *key_rules_find(const struct key_rules *rules, struct bytes subject,
                                      struct bytes group)
{
    for (uint32_t i = 0; rules != NULL && i < rules->count; i++) {
        if (subject_overlap(rules->items[i].pattern, subject) &&
            bytes_equal(rules->items[i].group, group))
            return &rules->items[i];
    }
    return NULL;
}
