/* value_oracle: checks the last values of a simulated cluster, and what subscriptions receive of them.
 *
 * Each publisher has subjects of its own. A few others are shared. The oracle always checks that
 * - a subscription receives only messages of its account
 * - it receives the live messages of one publisher in order, and none twice. Stored values may repeat them, unless
 *   their subjects have histories
 * - a node's value never goes back to an earlier message if the publisher's node has the option, and is in its cluster.
 *
 * A subscription that begins in a calm time misses no message to a subject after its first one, if the publisher's
 * node has the option.
 *
 * Ownership  The oracle owns its records.
 * Threads    One. There is one oracle at a time. */
#ifndef NATTER_TESTS_SIM_VALUE_ORACLE_H
#define NATTER_TESTS_SIM_VALUE_ORACLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct sim;
struct sim_client;
struct sim_node;

#define VALUE_NODES_MAX 6
#define VALUE_ACCOUNTS 2     /* the first of sim_accounts */
#define VALUE_OWN_SUBJECTS 4 /* of each publisher */
#define VALUE_SHARED_SUBJECTS 3

/* <has_histories>: the rule of its subjects has a history. */
void value_oracle_init(struct sim *sim, bool has_histories);
void value_oracle_fini(void);

/* Returns the node's publisher in the account, and connects it if needed. NULL: it cannot publish now. */
struct sim_client *value_oracle_publisher(struct sim_node *node, unsigned account);

/* Publishes to one of its own subjects, or to a shared one. <size> 0 deletes the value. */
void value_oracle_publish(struct sim_client *c, unsigned own_subject, size_t size);
void value_oracle_publish_shared(struct sim_client *c, unsigned shared_subject, size_t size);

/* Any message to this shared subject may win, until the next one is published. */
void value_oracle_allow_any(unsigned account, unsigned shared_subject);

/* Any node may lack the value of any subject, until the next one is published. */
void value_oracle_allow_evictions(void);

/* The present subscribers of the node may have missed values. */
void value_oracle_excuse_subscribers(const struct sim_node *node);

/* Connects a client that subscribes to all values of the account. Only the newest few stay. */
void value_oracle_subscribe(struct sim_node *node, unsigned account);

/* The node has no option for now, so it forgets what its publishers have published. */
void value_oracle_forget(const struct sim_node *node);

/* All messages up to now have arrived, or are lost. */
void value_oracle_note_rest(void);

/* Nothing is broken between these calls, and all nodes agree at the first. Nothing is in flight at the second. */
void value_oracle_begin_calm(void);
void value_oracle_end_calm(void);

/* The nodes of a cluster that have the option have the same values. If the last publisher is in that cluster, and its
 * node has stored its message, that is the value. Without histories, each subscriber has received its node's
 * values last.
 *
 * A message without a stamp drops the value only at the nodes that it reaches, so its subject is left out. */
const char *value_oracle_flaw(struct sim *sim);

/* For a last message that was published at rest, and has arrived everywhere. It is the value at each node, unless it
 * has come from a node without the option, or from a hub to a leaf cluster. Then its subject has no value there. */
const char *value_oracle_last_message_flaw(struct sim *sim);

/* Each publisher holds a value in "online.*". Each node has exactly those of its cluster's connected publishers. */
const char *value_oracle_presence_flaw(struct sim *sim);

/* Adds the numbers of published and received messages. */
void value_oracle_count(uint64_t *published, uint64_t *received);

#endif
