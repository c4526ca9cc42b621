/* slow_rules: the option slow_subscribers, which says what happens to messages that a subscriber cannot take yet.
 *
 *     slow_subscribers: [ { subject: "prices.>", keep: latest, every: 100ms },
 *                         { subject: "logs.>", drop: oldest, max_pending: 4mb } ]
 *
 * A user, its account and the node can each have a list. The first rule that matches the subject applies, in this
 * order.
 * node/broker/client/waiting.h carries it out.
 *
 * Ownership  struct auth owns the lists and their subjects.
 * Threads    Constant once built. Any thread may read.
 * Limits     SLOW_RULES_MAX rules in one list. */
#ifndef NATTER_NODE_CONFIG_SLOW_RULES_H
#define NATTER_NODE_CONFIG_SLOW_RULES_H

#include "lib/base/bytes.h"
#include "lib/nats/subject_index.h"

#include <stdbool.h>
#include <stdint.h>

#define SLOW_RULES_MAX 64
#define SLOW_RULE_PENDING_DEFAULT ((size_t)8 << 20)
#define SLOW_RULE_TEXT_SIZE 160

enum slow_action { SLOW_DISCONNECT, SLOW_DROP_OLDEST, SLOW_KEEP_LATEST };

struct slow_rule {
    struct bytes subject; /* a pattern */
    enum slow_action action;
    /* SLOW_KEEP_LATEST: at most one message of each subject in this time; or 0. */
    uint64_t every_ns;
    size_t pending_max;             /* bytes that wait for one subscription */
    uint64_t id;                    /* the same for equal rules, also after a reload; never 0 */
    char text[SLOW_RULE_TEXT_SIZE]; /* for monitoring: "prices.>: keep latest, every 100ms" */
};

struct slow_rule_list {
    size_t count;
    const struct subject_index *index; /* may be NULL */
    struct slow_rule rules[];
};

enum slow_rules_level { SLOW_OF_USER, SLOW_OF_ACCOUNT, SLOW_OF_NODE, SLOW_LEVELS };

/* The rules of one user. Each list may be NULL. */
struct slow_rules {
    const struct slow_rule_list *of[SLOW_LEVELS];
};

static inline bool slow_rules_exist(const struct slow_rules *rules)
{
    return rules->of[SLOW_OF_USER] != NULL || rules->of[SLOW_OF_ACCOUNT] != NULL ||
           rules->of[SLOW_OF_NODE] != NULL;
}

/* Returns the rule for messages to <subject>. NULL if there is none, or if it says to disconnect. */
const struct slow_rule *slow_rules_find(const struct slow_rules *rules, struct bytes subject);

/* Returns the rule with this id, or NULL. */
const struct slow_rule *slow_rules_find_id(const struct slow_rules *rules, uint64_t id);

/* Whether a rule can apply to a subscription to <pattern>. */
bool slow_rules_overlap(const struct slow_rules *rules, struct bytes pattern);

/* Returns a number that changes when the rules or their order change. */
uint64_t slow_rules_digest(const struct slow_rules *rules);

#endif
