/* last_value_option: the subjects of which an account keeps the newest message, and the limits for that.
 *
 *     last_value: [ "prices.>", { subject: "presence.*", presence: true, grace: 5s } ]
 *     limits { max_last_values: 1000, max_last_value_bytes: 1mb, max_last_value_age: 24h }
 *
 * The store is node/features/values.
 *
 * Ownership  struct auth owns the rules. Patterns belong to the configuration. */
#ifndef NATTER_NODE_CONFIG_LAST_VALUE_OPTION_H
#define NATTER_NODE_CONFIG_LAST_VALUE_OPTION_H

#include <stdbool.h>
#include <stdint.h>

#define LAST_VALUE_RULES_MAX 256    /* of one account */
#define LAST_VALUE_SUBJECT_MAX 1024 /* bytes; longer subjects have no value */

#define LAST_VALUE_HISTORY_MAX 100000
#define LAST_VALUE_GRACE_DEFAULT_NS (INT64_C(5) * 1000 * 1000 * 1000)
#define LAST_VALUE_COUNT_DEFAULT 1000000
#define LAST_VALUE_BYTES_DEFAULT (INT64_C(256) << 20)

struct last_value_rule {
    const char *pattern;
    int64_t max_age_ns;   /* -1: no limit */
    uint32_t history_max; /* messages of each subject; 0 and 1: only the newest */
    int64_t max_count;    /* these two are for all its subjects together; -1: no limit */
    int64_t max_bytes;
    int64_t max_bytes_per_end_user; /* -1: no limit; 0: the default */
    bool is_versioned;              /* VERSION_HEADER decides which value wins */
    bool is_presence;
    /* with <is_presence>: a value outlives its connection or its node by this time */
    int64_t grace_ns;
};

/* Limits are -1 if there is none. */
struct last_value_option {
    struct last_value_rule *rules; /* the first one that matches a subject applies */
    uint32_t rule_count;
    uint32_t rule_cap;
    const struct subject_index *index; /* of <rules>; may be NULL */
    int64_t max_count;
    int64_t max_bytes;
    int64_t max_age_ns;
    bool has_revocations; /* an entry of authorization.tokens for the account is revocable */
    bool retains_nothing; /* the account keeps no retained messages, even with an MQTT port */
};

#endif
