/* work_queue_option: the queue groups of an account whose messages wait until a worker has room.
 *
 *     work_queues: [ { subject: "jobs.>", group: workers, max_in_flight: 1, max_work: 1m, max_wait: 30s,
 *                      max_pending: 8mb, dead_letter: "dead.jobs" } ]
 *
 * The queues are in node/broker/work_queue.
 *
 * Threads    Constant once it is read. */
#ifndef NATTER_NODE_AUTH_WORK_QUEUE_OPTION_H
#define NATTER_NODE_AUTH_WORK_QUEUE_OPTION_H

#include <stdint.h>

#define WORK_QUEUE_RULES_MAX 64 /* in one account */
#define WORK_QUEUE_NAME_MAX 256 /* bytes of a subject or group in a rule */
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

struct work_queue_option {
    struct work_queue_rule *rules;
    uint32_t rule_count;
    uint32_t rule_cap;
};

#endif
