/* stores: looks into the stores of simulated nodes. No other file of the simulator knows their structures.
 *
 * <account> is an index in sim_accounts. The node must be running, and between two turns.
 *
 * Threads  One. */
#ifndef NATTER_TESTS_SIM_STORES_H
#define NATTER_TESTS_SIM_STORES_H

#include "lib/base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

struct account;
struct sim_node;

/* Whether the node runs, and has the option last_value. */
bool stores_have_rules(const struct sim_node *node);

/* Whether the node has no hole, and neither fetches nor sends stored messages. */
bool stores_are_at_rest(const struct sim_node *node);

/* Of all stores of a node with rules. */
struct stores_figures {
    uint64_t bytes; /* with tombstones */
    uint64_t history;
    uint64_t evicted;
    uint64_t refused;
    uint64_t account_count; /* this and the rest: of the account or rule that has most */
    uint64_t account_bytes;
    uint64_t rule_count;
    uint64_t rule_bytes;
};

struct stores_figures stores_figures(const struct sim_node *node);

/* Asserts that the subjects, rules and figures of each store agree. */
void stores_check(const struct sim_node *node);

/* Returns a number that grows when a value changes. */
uint64_t stores_change(const struct sim_node *node);

/* Returns the number at the start of the value's body; 0: the subject has no value. */
uint32_t stores_value(const struct sim_node *node, unsigned account, const char *subject);

/* Writes these numbers for the history messages of the subject, oldest first. Returns their count. */
#define STORES_HISTORY_MAX 1000
unsigned stores_history(const struct sim_node *node, unsigned account, const char *subject,
                        uint32_t numbers[STORES_HISTORY_MAX]);

/* Whether a message in the middle of the history was removed at its own node, which has then crashed with newer ones.
 * With history: 3, it may send 1 and 2, replace 3 by 6, send 4, and crash. This node then has 1, 2 and 4, and a
 * tombstone that gives its readers a gap. It may never fetch 3, although another node still has that. */
bool stores_history_is_torn(const struct sim_node *node, unsigned account, const char *subject);

/* Visits each stored subject of the account with this name. */
void stores_visit(const struct sim_node *node, const char *account,
                  void (*visit)(struct bytes subject));

/* Returns the number of last values. The account must have rules. */
uint64_t stores_count_values(const struct account *account);

#endif
