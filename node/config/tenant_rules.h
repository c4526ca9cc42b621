/* tenant_rules: the option tenants, and the only implementation of the rule that names a subject's tenant.
 *
 *     tenants: [ "t.{{tenant}}.>", "jobs.{{tenant}}.*" ]
 *
 * The first pattern that matches counts, and the subject's token at {{tenant}} is the name. All other subjects belong
 * to one further tenant, whose name is empty.
 *
 * Ownership  struct auth owns the rules and their strings.
 * Threads    Constant once they are read. */
#ifndef NATTER_NODE_CONFIG_TENANT_RULES_H
#define NATTER_NODE_CONFIG_TENANT_RULES_H

#include "lib/base/bytes.h"

constexpr uint32_t TENANT_RULES_MAX = 32; /* of one account */
constexpr size_t TENANT_NAME_MAX = 255;   /* bytes; a longer token does not match {{tenant}} */

/* In a rule's pattern, these control characters stand for the tokens "*", ">" and "{{tenant}}". */
enum tenant_wildcard : char { TENANT_ANY_TOKEN = 1, TENANT_TAIL, TENANT_NAME };

struct tenant_rule {
    struct bytes prefix; /* of the pattern, up to its first wildcard */
    const char *rest;
};

struct tenant_rules {
    uint64_t digest; /* of all patterns; not 0 */
    uint32_t count;  /* not 0 */
    struct tenant_rule items[];
};

/* Whether <len> bytes are equal. Prefixes and names are mostly so short that a call of memcmp() would double the
 * cost. */
[[gnu::always_inline]] static inline bool tenant_texts_equal(const char *a, const char *b,
                                                             size_t len)
{
    if (len < 4)
        return len == 0 || (a[0] == b[0] && a[len / 2] == b[len / 2] && a[len - 1] == b[len - 1]);
    if (len <= 8)
        return memcmp(a, b, 4) == 0 && memcmp(a + len - 4, b + len - 4, 4) == 0;
    return memcmp(a, b, len) == 0;
}

/* Returns the token at {{tenant}}, or an empty text if the rule does not match. */
[[gnu::always_inline]] static inline struct bytes tenant_rule_match(const struct tenant_rule *rule,
                                                                    struct bytes subject)
{
    const struct bytes none = bytes_of("", 0);
    const char *end = subject.data + subject.len;
    struct bytes name = none;
    const char *at;

    if (subject.len < rule->prefix.len ||
        !tenant_texts_equal(subject.data, rule->prefix.data, rule->prefix.len))
        return none;
    at = subject.data + rule->prefix.len;
    for (const char *pattern = rule->rest; *pattern != '\0'; pattern++) {
        const char *token = at;

        if (at == end)
            return none;
        if (*pattern == TENANT_NAME || *pattern == TENANT_ANY_TOKEN) {
            at = memchr(at, '.', (size_t)(end - at));
            at = at == nullptr ? end : at;
            if (at == token)
                return none;
            if (*pattern == TENANT_NAME)
                name = bytes_of(token, (size_t)(at - token));
        } else if (*pattern == TENANT_TAIL) {
            at = end;
        } else if (*at++ != *pattern) {
            return none;
        }
    }
    return at == end && name.len <= TENANT_NAME_MAX ? name : none;
}

/* Returns the name of the subject's tenant. It is inlined, because it can run for each message. */
[[gnu::always_inline]] static inline struct bytes
tenant_rules_name(const struct tenant_rules *rules, struct bytes subject)
{
    const struct tenant_rule *rule = rules->items;
    struct bytes name;

    while ((name = tenant_rule_match(rule, subject)).len == 0 &&
           ++rule < rules->items + rules->count)
        continue;
    return name;
}

/* Returns 0 if <rules> is NULL. */
static inline uint64_t tenant_rules_digest(const struct tenant_rules *rules)
{
    return rules == nullptr ? 0 : rules->digest;
}

#endif
