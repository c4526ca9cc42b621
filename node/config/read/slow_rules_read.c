/* Reads the option slow_subscribers: see slow_rules.h. */
#include "lib/base/clock.h"
#include "lib/nats/subject.h"
#include "node/config/read/auth_read.h"
#include "node/config/slow_rules.h"

#include <stdio.h>
#include <strings.h>

#define EVERY_NS_MIN ((int64_t)CLOCK_NS_PER_MS)
#define EVERY_NS_MAX ((int64_t)(3600 * CLOCK_NS_PER_SEC))
#define PENDING_BYTES_MIN 1024

static void read_subject(struct auth_reading *r, const struct conf_value *value, void *field)
{
    struct slow_rule *rule = field;
    const char *text = auth_text(r, value, "slow_subscribers: subject");

    if (text == NULL || !auth_check_rule(r, value->place, bytes_of_str(text), RULE_OWN))
        return;
    rule->subject = bytes_of_str(text);
    if (subject_check_subscription(rule->subject) != STATUS_OK)
        auth_report(r, value->place, "slow_subscribers: \"%.200s\" is not a valid subject", text);
}

struct rule_block {
    struct slow_rule rule;
    unsigned action_count;
};

/* Each action is a key with one possible value, <word>. */
static void read_action(struct auth_reading *r, const struct conf_value *value, const char *word,
                        enum slow_action action, struct rule_block *block)
{
    if (!conf_is_text(value) || strcasecmp(value->text, word) != 0)
        auth_report(r, value->place, "slow_subscribers: expected \"%.20s: %s\"", value->key, word);
    block->rule.action = action;
    block->action_count++;
}

static void read_keep(struct auth_reading *r, const struct conf_value *value, void *block)
{
    read_action(r, value, "latest", SLOW_KEEP_LATEST, block);
}

static void read_drop(struct auth_reading *r, const struct conf_value *value, void *block)
{
    read_action(r, value, "oldest", SLOW_DROP_OLDEST, block);
}

static void read_disconnect(struct auth_reading *r, const struct conf_value *value, void *block)
{
    read_action(r, value, "true", SLOW_DISCONNECT, block);
}

static void read_every(struct auth_reading *r, const struct conf_value *value, void *field)
{
    struct slow_rule *rule = field;
    int64_t ns = 0;

    if (conf_get_duration(value, &ns) != CONF_DURATION_WITH_UNIT ||
        (ns != 0 && ns < EVERY_NS_MIN) || ns > EVERY_NS_MAX) {
        auth_report(r, value->place,
                    "slow_subscribers: every: expected a time from 1ms to 1h, such as 100ms");
        return;
    }
    rule->every_ns = (uint64_t)ns;
}

static void read_pending(struct auth_reading *r, const struct conf_value *value, void *field)
{
    struct slow_rule *rule = field;

    if (value->kind != CONF_INTEGER || value->integer < PENDING_BYTES_MIN) {
        auth_report(r, value->place,
                    "slow_subscribers: max_pending: expected a size of at least 1kb, such as 4mb");
        return;
    }
    rule->pending_max = (size_t)value->integer;
}

static const struct block_key slow_rule_keys[] = {
    {"subject", read_subject, BLOCK_FIELD(rule_block, rule)},
    {"keep", .read = read_keep},
    {"drop", .read = read_drop},
    {"disconnect", .read = read_disconnect},
    {"every", read_every, BLOCK_FIELD(rule_block, rule)},
    {"max_pending", read_pending, BLOCK_FIELD(rule_block, rule)},
    {}};

/* Sets the rule's <id> and <text>. */
static void describe(struct slow_rule *rule, const struct conf_value *map)
{
    const struct conf_value *every = rule->every_ns == 0 ? NULL : conf_find(map, "every");
    const uint64_t numbers[] = {rule->action, rule->every_ns, rule->pending_max};
    uint64_t seed = bytes_digest(bytes_of((const char *)numbers, sizeof numbers), 0);

    rule->id = bytes_digest(rule->subject, seed) | 1;
    snprintf(rule->text, sizeof rule->text, "%.100s: %s%s%.20s", rule->subject.data,
             rule->action == SLOW_KEEP_LATEST ? "keep latest" : "drop oldest",
             every == NULL ? "" : ", every ", every == NULL ? "" : every->text);
}

static void read_rule(struct auth_reading *r, const struct conf_value *map, struct slow_rule *rule)
{
    struct rule_block block = {
        .rule = {.subject = bytes_of_str(">"), .pending_max = SLOW_RULE_PENDING_DEFAULT}};

    if (!auth_expect_map(r, map, "slow_subscribers",
                         "a rule such as { subject: \"prices.>\", keep: latest }"))
        return;
    block_read(r, map, slow_rule_keys, &block);
    *rule = block.rule;
    if (block.action_count != 1) {
        auth_report(r, map->place,
                    "slow_subscribers: a rule needs one of \"keep: latest\", \"drop: oldest\" and "
                    "\"disconnect: true\"");
    } else if (rule->every_ns != 0 && rule->action != SLOW_KEEP_LATEST) {
        auth_report(r, map->place, "slow_subscribers: every needs \"keep: latest\"");
    } else if (rule->action == SLOW_DISCONNECT && conf_find(map, "max_pending") != NULL) {
        auth_report(r, map->place,
                    "slow_subscribers: the node's own max_pending decides when to disconnect; "
                    "remove max_pending from this rule");
    } else {
        describe(rule, map);
    }
}

static struct bytes subject_at(const void *rules, uint32_t at)
{
    return ((const struct slow_rule *)rules)[at].subject;
}

void slow_rules_read(struct auth_reading *r, const struct conf_value *value, void *field)
{
    struct slow_rule_list *list;
    size_t count = 0;

    CONF_EACH (map, value)
        count++;
    if (count == 0)
        return;
    if (count > SLOW_RULES_MAX) {
        auth_report(r, value->place, "slow_subscribers: expected at most %d rules", SLOW_RULES_MAX);
        return;
    }
    list = auth_allocate(r, sizeof *list + count * sizeof list->rules[0]);
    if (list == NULL)
        return;
    CONF_EACH (map, value) {
        struct slow_rule *rule = &list->rules[list->count++];

        read_rule(r, map, rule);
        for (const struct slow_rule *earlier = list->rules; earlier < rule; earlier++)
            auth_check_order(r, map->place, "slow_subscribers", earlier->subject, rule->subject);
    }
    if (r->errors == 0)
        list->index = auth_add_index(r->auth, list->rules, (uint32_t)count, subject_at);
    *(const struct slow_rule_list **)field = list;
}
