/* Reads the option tenants: see tenant_rules.h. */
#include "lib/nats/subject.h"
#include "node/config/read/auth_read.h"
#include "node/config/tenant_rules.h"

/* Writes <text> twice: to <pattern> as struct tenant_rules has it, and to <plain> with "*" for {{tenant}}. Both have
 * room for <text>, and are filled with zeros. False unless exactly one token is {{tenant}}. */
static bool translate_pattern(struct bytes text, char *pattern, char *plain)
{
    unsigned name_count = 0;
    struct bytes token;

    while (subject_next_token(&text, &token)) {
        bool is_name = bytes_equal_str(token, "{{tenant}}");

        if (!is_name && memmem(token.data, token.len, "{{", 2) != nullptr)
            return false;
        name_count += is_name;
        token = is_name ? bytes_of_str("*") : token;
        plain = mempcpy(plain, token.data, token.len);
        if (subject_is_star(token))
            *pattern++ = is_name ? TENANT_NAME : TENANT_ANY_TOKEN;
        else if (subject_is_tail(token))
            *pattern++ = TENANT_TAIL;
        else
            pattern = mempcpy(pattern, token.data, token.len);
        if (text.data != nullptr)
            *pattern++ = *plain++ = '.';
    }
    return name_count == 1;
}

void tenant_rules_read(struct auth_reading *r, const struct conf_value *list, void *field)
{
    struct bytes earlier[TENANT_RULES_MAX] = {};
    struct tenant_rules *rules =
        auth_allocate(r, sizeof *rules + TENANT_RULES_MAX * sizeof rules->items[0]);

    if (rules == nullptr)
        return;
    CONF_EACH (entry, list) {
        const char *text = auth_text(r, entry, "tenants");
        char *pattern = text == nullptr ? nullptr : auth_allocate(r, 2 * (strlen(text) + 1));
        char *plain;

        if (pattern == nullptr)
            continue;
        plain = pattern + strlen(text) + 1;
        if (rules->count == TENANT_RULES_MAX) {
            auth_report(r, entry->place, "tenants: there are more than %u patterns",
                        TENANT_RULES_MAX);
            return;
        }
        if (!bytes_is_word(bytes_of_str(text)) ||
            !translate_pattern(bytes_of_str(text), pattern, plain) ||
            subject_check_subscription(bytes_of_str(plain)) != STATUS_OK) {
            auth_report(r, entry->place,
                        "tenants: expected a subject in which exactly one token is {{tenant}}, "
                        "such as \"t.{{tenant}}.>\"");
        } else if (auth_check_rule(r, entry->place, bytes_of_str(plain), RULE_OWN)) {
            struct bytes prefix = subject_literal_prefix(bytes_of_str(plain));

            for (uint32_t i = 0; i < rules->count; i++)
                auth_check_order(r, entry->place, "tenants", earlier[i], bytes_of_str(plain));
            earlier[rules->count] = bytes_of_str(plain);
            rules->items[rules->count++] = (struct tenant_rule){prefix, pattern + prefix.len};
            rules->digest = bytes_digest(bytes_of_str(pattern), rules->digest) | 1;
        }
    }
    *(const struct tenant_rules **)field = rules->count > 0 ? rules : nullptr;
}
