/* rules: the queue groups of an account whose messages wait until a worker has room.
 *
 *     work_queues: [ { subject: "jobs.>", group: workers, max_in_flight: 1, max_work: 1m, max_wait: 30s,
 *                      max_pending: 8mb, dead_letter: "dead.jobs" } ]
 *
 * Threads    Constant once it is read. */
#ifndef NATTER_NODE_FEATURES_WORK_QUEUES_RULES_H
#define NATTER_NODE_FEATURES_WORK_QUEUES_RULES_H

#include "node/broker/api/intake.h"

#define WORK_QUEUE_RULES_MAX INTAKES_MAX /* in one account */
#define WORK_QUEUE_NAME_MAX 256          /* bytes of a subject or group in a rule */
#define WORK_QUEUE_IN_FLIGHT_MAX 65536

struct work_queue_rule {
    const char *subject; /* a pattern; rules with the same group do not overlap */
    const char *group;
    const char *dead_letter; /* a subject without wildcards; NULL: none */
    int64_t max_in_flight;   /* jobs of one subscription */
    int64_t max_work_ns;
    int64_t max_wait_ns;
    int64_t max_pending; /* bytes */
};

/* In auth_account.of_modules, if the account has any rule. */
struct work_queue_option {
    uint32_t rule_count;
    struct work_queue_rule rules[];
};

extern const unsigned work_queues_slot;

/* Adds the entries of <list> to the account's rules, or reports errors. */
void work_queue_read(struct auth_reading *r, const struct conf_value *list,
                     struct auth_account *account);

/* Logs a rule whose subject the account imports as a stream: such messages pass the queue by. This is no error, since
 * the rule works for the account's own publishers, and with an operator all accounts have the same rules. */
void work_queue_warn_of_imports(const struct auth_account *account);

#endif
