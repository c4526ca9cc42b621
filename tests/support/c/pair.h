/* pair: two well-behaved clients that show whether a test disturbs others.
 *
 * One client publishes numbered messages. The other must receive each, in order, before the next is sent.
 * The slowest exchange shows how long the node kept them waiting.
 *
 * Threads  The pair runs in its own thread from pair_start() to pair_stop(). */
#ifndef NATTER_TESTS_SUPPORT_C_PAIR_H
#define NATTER_TESTS_SUPPORT_C_PAIR_H

#include <stdbool.h>
#include <stdint.h>

struct node;
struct pair; /* opaque: a thread and its connections */

struct pair_report {
    bool undisturbed; /* every message arrived, and nothing else */
    int exchanged;    /* number of messages */
    int64_t slowest_ms;
};

/* Returns after the first message has been exchanged, or has failed. */
struct pair *pair_start(struct node *node);

/* Exchanges some more messages, then ends and frees the pair. */
struct pair_report pair_stop(struct pair *pair);

#endif
