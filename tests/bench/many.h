/* many: a large number of subscriptions, each to its own subject.
 *
 * Threads  One at a time. */
#ifndef NATTER_TESTS_BENCH_MANY_H
#define NATTER_TESTS_BENCH_MANY_H

#include <stdint.h>

#include "cli/load/frame.h"
#include "cli/load/peer.h"

/* Subject <index> has four tokens, such as "shop.0042.order.0004217", and ends with its index. Subjects below
 * MANY_EQUALS_MAX all have the same length. */
#define MANY_EQUALS_MAX 1000000
#define MANY_SUBJECT_LEN 23
#define MANY_INDEX_LEN 7
void many_subject(char subject[FRAME_SUBJECT_MAX], uint64_t index);

/* Makes <count> subscriptions, divided among <peer_count> peers, and returns when the broker has all of them.
 * Each peer's sids start with <first_sid>. */
void many_subscribe(struct peer *peers, unsigned peer_count, uint64_t count, uint64_t first_sid);

#endif
