/* history_oracle: checks the history messages of one simulated cluster, and readers that move between its nodes.
 *
 * Messages go to long histories, which never overflow, to short ones, and to one whose messages expire. Half of the
 * readers subscribe only to the long ones. The oracle always checks that
 * - a reader receives no message twice, unless it has got a gap in between
 * - a reader of the long histories gets no gap in a calm time, which includes rolling restarts.
 *
 * Ownership  The oracle owns its records.
 * Threads    One. There is one oracle at a time. */
#ifndef NATTER_TESTS_SIM_HISTORY_ORACLE_H
#define NATTER_TESTS_SIM_HISTORY_ORACLE_H

#include <stddef.h>
#include <stdint.h>

struct sim;
struct sim_client;
struct sim_node;

/* <limit> is further text for the rule of the long histories. */
#define HISTORY_RULES(limit)                                                                       \
    "{subject: \"long.*\", history: 1000" limit "}, {subject: \"short.*\", history: 3}, "          \
    "{subject: \"expiring.*\", history: 5, max_age: \"1s\"}"

void history_oracle_init(struct sim *sim);

/* Publishes to a random subject, if the client's node has the rules. If allocations fail at that node, any node may
 * lack the message. */
void history_oracle_publish(struct sim_client *c, size_t size);

/* The same for a long history. */
void history_oracle_publish_long(struct sim_client *c, size_t size);

/* Any node may lack the messages up to now. Readers must still get each of them, or a gap. */
void history_oracle_allow_evictions(void);

/* Connects a random reader to a random node with its last id, or replaces it by a new reader. */
void history_oracle_move_reader(void);

/* Connects all readers that have no connection, and lets them stay. */
void history_oracle_return_readers(void);

/* The node is about to lose its rules, and with them its messages. Its readers leave. */
void history_oracle_forget(const struct sim_node *node);

/* Nothing is broken between these calls, and all nodes agree at the first. So no message may get lost. */
void history_oracle_begin_calm(void);
void history_oracle_end_calm(void);

/* Returns the number of the last message. */
uint32_t history_oracle_last(void);

/* Fails unless the node has the messages of the long histories up to this number, apart from those that may be lost. */
void history_oracle_check_fetched(const struct sim_node *node, uint32_t last);

/* All nodes with the rules have the same histories in the same order. A message may be lost only together with its
 * publisher's node. Each reader has all other messages, or has got a gap since they were published. */
const char *history_oracle_flaw(void);

/* Adds the numbers of published and received messages. */
void history_oracle_count(uint64_t *published, uint64_t *received);

#endif
