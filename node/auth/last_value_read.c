/* Reads the option last_value: see last_value_option.h. */
#include "lib/base/array.h"
#include "lib/base/clock.h"
#include "lib/nats/subject.h"
#include "node/auth/auth_read.h"

#define AGE_SECONDS_MAX (INT64_C(10) * 365 * 24 * 3600)

/* Reads the text as it was written, because the configuration language takes 1m for a million. */
void last_value_read_age(struct auth_reading *r, const struct conf_value *value, int64_t *out_ns)
{
    struct bytes text =
        conf_is_text(value) ? bytes_of(value->text, value->text_len) : bytes_of("", 0);
    uint64_t seconds;
    int64_t ns;

    if (bytes_equal_str(text, "-1")) {
        *out_ns = -1;
        return;
    }
    if (bytes_to_u64(text, AGE_SECONDS_MAX, &seconds))
        ns = (int64_t)(seconds * CLOCK_NS_A_SECOND);
    else if (!conf_parse_duration(text, &ns))
        ns = 0;
    if (ns > 0 && ns <= AGE_SECONDS_MAX * (int64_t)CLOCK_NS_A_SECOND) {
        *out_ns = ns;
    } else {
        auth_report(r, value->place,
                    "%.100s: expected a duration above 0 and up to ten years, such as 30s, 1m or "
                    "24h, or -1 for no limit",
                    value->key);
    }
}

static void read_keep(struct auth_reading *r, const struct conf_value *value, uint32_t *out)
{
    if (value->kind == CONF_INTEGER && value->integer >= 1 && value->integer <= LAST_VALUE_KEEP_MAX)
        *out = (uint32_t)value->integer;
    else
        auth_report(r, value->place, "keep: expected a number from 1 to %d", LAST_VALUE_KEEP_MAX);
}

static void read_flag(struct auth_reading *r, const struct conf_value *value, bool *out)
{
    if (value->kind == CONF_BOOL)
        *out = value->boolean;
    else
        auth_error(r, value, value->key, "true or false");
}

static void read_grace(struct auth_reading *r, const struct conf_value *value, int64_t *out_ns)
{
    last_value_read_age(r, value, out_ns);
    if (*out_ns < 0)
        auth_report(r, value->place, "grace: expected a duration above 0, such as 5s");
}

/* Returns NULL after reporting an error. */
static const char *read_pattern(struct auth_reading *r, const struct conf_value *value)
{
    const char *text = auth_text(r, value, "last_value");
    struct bytes pattern;

    if (text == NULL)
        return NULL;
    pattern = bytes_of_str(text);
    if (pattern.len > 0 && pattern.len <= LAST_VALUE_SUBJECT_MAX && bytes_is_word(pattern) &&
        subject_check_subscription(pattern) == STATUS_OK)
        return text;
    auth_report(r, value->place,
                "last_value: expected a subject of up to %d bytes, such as \"prices.>\"",
                LAST_VALUE_SUBJECT_MAX);
    return NULL;
}

static void read_rule(struct auth_reading *r, const struct conf_value *entry,
                      struct last_value_option *option)
{
    struct last_value_rule rule = {
        .max_age_ns = -1, .keep = 1, .grace_ns = LAST_VALUE_GRACE_DEFAULT_NS};
    const struct conf_value *subject = entry;

    if (entry->kind == CONF_MAP) {
        subject = conf_find(entry, "subject");
        for (const struct conf_value *value = entry->first; value != NULL; value = value->next) {
            if (auth_is_key(value, "max_age"))
                last_value_read_age(r, value, &rule.max_age_ns);
            else if (auth_is_key(value, "keep"))
                read_keep(r, value, &rule.keep);
            else if (auth_is_key(value, "ends_with_client"))
                read_flag(r, value, &rule.ends_with_client);
            else if (auth_is_key(value, "grace"))
                read_grace(r, value, &rule.grace_ns);
            else if (!auth_is_key(value, "subject"))
                auth_error_at_key(r, value);
        }
    }
    if (subject == NULL) {
        auth_report(r, entry->place, "last_value: this entry has no subject");
        return;
    }
    if (rule.keep > 1 && rule.ends_with_client) /* the history would bring ended values back */
        auth_report(r, entry->place,
                    "last_value: an entry can have either keep or ends_with_client");
    rule.pattern = read_pattern(r, subject);
    if (rule.pattern == NULL)
        return;
    if (array_grow(&option->rules, &option->rule_cap, option->rule_count + 1, sizeof rule))
        option->rules[option->rule_count++] = rule;
    else
        auth_report(r, entry->place, "out of memory");
}

void last_value_read(struct auth_reading *r, const struct conf_value *list,
                     struct last_value_option *option)
{
    bool is_list = list->kind == CONF_ARRAY;

    for (const struct conf_value *entry = is_list ? list->first : list; entry != NULL;
         entry = is_list ? entry->next : NULL) {
        if (option->rule_count == LAST_VALUE_RULES_MAX) {
            auth_report(r, entry->place, "last_value: there are more than %d entries",
                        LAST_VALUE_RULES_MAX);
            return;
        }
        read_rule(r, entry, option);
    }
}
