/* Reads the option queue_groups: see key_rules.h. */
#include "lib/nats/subject.h"
#include "node/config/key_rules.h"
#include "node/config/read/auth_read.h"

#include <stdio.h>

/* The field is a struct bytes, which stays empty after an error. */
static void read_word(struct auth_reading *r, const struct conf_value *value, void *field)
{
    const char *text = auth_text(r, value, value->key);

    if (text != NULL && text[0] != '\0' && bytes_is_word(bytes_of_str(text)))
        *(struct bytes *)field = bytes_of_str(text);
    else if (text != NULL)
        auth_report(r, value->place, "%s: expected a string without spaces", value->key);
}

static void read_subject(struct auth_reading *r, const struct conf_value *value, void *field)
{
    if (!conf_is_text(value) ||
        auth_check_rule(r, value->place, bytes_of_str(value->text), RULE_OWN))
        read_word(r, value, field);
}

static void read_group(struct auth_reading *r, const struct conf_value *value, void *field)
{
    if (!conf_is_text(value) || auth_check_name(r, value->place, bytes_of_str(value->text)))
        read_word(r, value, field);
}

static void read_header(struct auth_reading *r, const struct conf_value *value, void *field)
{
    struct bytes name = bytes_of("", 0);
    char line[KEY_HEADER_MAX + sizeof "\n:"];

    read_word(r, value, &name);
    if (name.len > KEY_HEADER_MAX || memchr(name.data, ':', name.len) != NULL)
        auth_report(r, value->place, "key_header: expected a name of up to %d bytes, without ':'",
                    KEY_HEADER_MAX);
    snprintf(line, sizeof line, "\n%.*s:", BYTES_ARG(name));
    *(struct bytes *)field = bytes_of_str(auth_keep(r, line));
}

static void read_token(struct auth_reading *r, const struct conf_value *value, void *field)
{
    *(uint32_t *)field = (uint32_t)auth_count(r, value, UINT16_MAX);
}

static const struct block_key key_rule_keys[] = {
    {"subject", read_subject, BLOCK_FIELD(key_rule, pattern)},
    {"group", read_group, BLOCK_FIELD(key_rule, group)},
    {"key_token", read_token, BLOCK_FIELD(key_rule, token)},
    {"key_header", read_header, BLOCK_FIELD(key_rule, header)},
    {"single_active", auth_read_flag, BLOCK_FIELD(key_rule, is_single_active)},
    {}};

/* Returns what is wrong with a rule, or NULL. */
static const char *find_error(const struct key_rule *rule)
{
    if (rule->pattern.len == 0 || rule->group.len == 0)
        return "an entry needs a subject and a group";
    if (subject_check_subscription(rule->pattern) != STATUS_OK)
        return "expected a subject such as \"orders.>\"";
    if ((rule->token > 0) + (rule->header.len > 0) + rule->is_single_active != 1)
        return "an entry needs exactly one of key_token, key_header and single_active";
    if (rule->token > subject_token_count(rule->pattern) &&
        rule->pattern.data[rule->pattern.len - 1] != '>')
        return "the subject has fewer tokens than key_token says; the first token is 1";
    return NULL;
}

static struct bytes pattern_at(const void *rules, uint32_t at)
{
    return ((const struct key_rule *)rules)[at].pattern;
}

void key_rules_read(struct auth_reading *r, const struct conf_value *list, struct key_rules **out)
{
    struct key_rules *rules;
    size_t count = 0;

    CONF_EACH (entry, list)
        count++;
    if (count > KEY_RULES_MAX)
        auth_report(r, list->place, "queue_groups: there are more than %d entries", KEY_RULES_MAX);
    if (count == 0 || count > KEY_RULES_MAX)
        return;
    *out = rules = auth_allocate(r, sizeof *rules + count * sizeof rules->items[0]);
    if (rules == NULL)
        return;
    CONF_EACH (entry, list) {
        struct key_rule rule = {0};
        unsigned errors = r->errors;

        block_read_short(r, entry, key_rule_keys, &rule);
        if (r->errors == errors && find_error(&rule) != NULL)
            auth_report(r, entry->place, "queue_groups: %s", find_error(&rule));
        for (uint32_t i = 0; i < rules->count; i++) {
            if (bytes_equal(rules->items[i].group, rule.group))
                auth_check_order(r, entry->place, "queue_groups", rules->items[i].pattern,
                                 rule.pattern);
        }
        if (r->errors == errors)
            rules->items[rules->count++] = rule;
    }
    rules->index = auth_add_index(r->auth, rules->items, rules->count, pattern_at);
}
