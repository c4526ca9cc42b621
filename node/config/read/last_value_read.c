/* Reads the option last_value: see last_value_option.h. An entry is a subject, or a block with a subject and limits:
 *
 *     last_value: [ "prices.>", { subject: "chat.*", history: 100 }, { subject: "online.*", presence: true } ]
 *
 * The node stores the newest message of each matching subject for later subscribers, or the newest <keep> messages.
 * With presence, a value is removed <grace> after its publisher has gone. */
#include "lib/base/array.h"
#include "lib/base/clock.h"
#include "lib/nats/subject.h"
#include "node/config/read/auth_read.h"

#define AGE_SECONDS_MAX (INT64_C(10) * 365 * 24 * 3600)

void last_value_read_age(struct auth_reading *r, const struct conf_value *value, void *field)
{
    int64_t *out_ns = field;
    int64_t ns = auth_duration_ns(value);

    if (ns == 0 || (conf_is_text(value) && strcmp(value->text, "-1") == 0)) {
        *out_ns = -1;
    } else if (ns > 0 && ns <= AGE_SECONDS_MAX * (int64_t)CLOCK_NS_PER_SEC) {
        *out_ns = ns;
    } else {
        auth_report(r, value->place,
                    "%.100s: expected a duration of up to ten years, such as 30s, 1m or "
                    "24h, or 0 for no limit",
                    value->key);
    }
}

static void read_grace(struct auth_reading *r, const struct conf_value *value, void *field)
{
    int64_t *out_ns = field;

    last_value_read_age(r, value, out_ns);
    if (*out_ns < 0)
        auth_report(r, value->place, "grace: expected a duration above 0, such as 5s");
}

/* Returns NULL after reporting an error. */
static const char *read_pattern(struct auth_reading *r, const struct conf_value *value)
{
    const char *text = auth_text(r, value, "last_value");
    struct bytes pattern;

    if (text == NULL || !auth_check_rule(r, value->place, bytes_of_str(text), RULE_OWN))
        return NULL;
    pattern = bytes_of_str(text);
    if (pattern.len > 0 && pattern.len <= LAST_VALUE_SUBJECT_MAX &&
        subject_check_subscription(pattern) == STATUS_OK)
        return text;
    auth_report(r, value->place,
                "last_value: expected a subject of up to %d bytes, such as \"prices.>\"",
                LAST_VALUE_SUBJECT_MAX);
    return NULL;
}

static void read_history(struct auth_reading *r, const struct conf_value *value, void *field)
{
    *(uint32_t *)field = (uint32_t)auth_count(r, value, LAST_VALUE_HISTORY_MAX);
}

static const struct block_key last_value_keys[] = {
    {.names = "subject"}, /* read_rule(), since an entry may also be only a subject */
    {"history", read_history, BLOCK_FIELD(last_value_rule, history_max)},
    {"presence", auth_read_flag, BLOCK_FIELD(last_value_rule, is_presence)},
    {"versioned", auth_read_flag, BLOCK_FIELD(last_value_rule, is_versioned)},
    {"grace", read_grace, BLOCK_FIELD(last_value_rule, grace_ns)},
    {"max_age", last_value_read_age, BLOCK_FIELD(last_value_rule, max_age_ns)},
    {"max_messages", auth_read_limit, BLOCK_FIELD(last_value_rule, max_count)},
    {"max_bytes", auth_read_limit, BLOCK_FIELD(last_value_rule, max_bytes)},
    {"max_bytes_per_end_user", auth_read_limit,
     BLOCK_FIELD(last_value_rule, max_bytes_per_end_user)},
    {}};

static void read_rule(struct auth_reading *r, const struct conf_value *entry,
                      struct last_value_option *option)
{
    struct last_value_rule rule = {.max_age_ns = -1,
                                   .history_max = 1,
                                   .max_count = -1,
                                   .max_bytes = -1,
                                   .grace_ns = LAST_VALUE_GRACE_DEFAULT_NS};
    const struct conf_value *subject =
        entry->kind == CONF_MAP ? conf_find(entry, "subject") : entry;

    block_read(r, entry, last_value_keys, &rule);
    if (subject == NULL) {
        auth_report(r, entry->place, "last_value: this entry has no subject");
        return;
    }
    if (rule.history_max > 1 && rule.is_presence) /* the history would bring ended values back */
        auth_report(r, entry->place, "last_value: an entry can have either history or presence");
    if (rule.is_versioned && (rule.history_max > 1 || rule.is_presence))
        auth_report(r, entry->place,
                    "last_value: a versioned entry can have neither history nor presence");
    rule.pattern = read_pattern(r, subject);
    if (rule.pattern == NULL)
        return;
    if (subject_is_revocation(bytes_of_str(rule.pattern)))
        auth_report(r, entry->place, "last_value: this subject is reserved for revocations");
    if (subject_is_inbox(bytes_of_str(rule.pattern)))
        auth_report(r, entry->place,
                    "last_value: messages to inboxes are never stored; remove this rule");
    for (uint32_t i = 0; i < option->rule_count; i++) {
        auth_check_order(r, entry->place, "last_value", bytes_of_str(option->rules[i].pattern),
                         bytes_of_str(rule.pattern));
    }
    if (array_grow(&option->rules, &option->rule_cap, option->rule_count + 1, sizeof rule))
        option->rules[option->rule_count++] = rule;
    else
        auth_report(r, entry->place, "out of memory");
}

static struct bytes pattern_at(const void *rules, uint32_t at)
{
    return bytes_of_str(((const struct last_value_rule *)rules)[at].pattern);
}

void last_value_read(struct auth_reading *r, const struct conf_value *list, void *field)
{
    struct last_value_option *option = field;

    if (r->sources->lacks_store) {
        auth_report(r, list->key_place,
                    "last_value: this natter-node was built without that module; build it with "
                    "-DNATTER_WITH_VALUES=ON");
        return;
    }
    CONF_EACH (entry, list) {
        if (option->rule_count == LAST_VALUE_RULES_MAX) {
            auth_report(r, entry->place, "last_value: there are more than %d entries",
                        LAST_VALUE_RULES_MAX);
            return;
        }
        read_rule(r, entry, option);
    }
    if (r->errors == 0)
        option->index = auth_add_index(r->auth, option->rules, option->rule_count, pattern_at);
}
