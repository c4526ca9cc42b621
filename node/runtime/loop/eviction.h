/* eviction: closes connections to bring the node back within its memory budget. pressure.h has the rules.
 *
 * Eviction happens at the end of a turn. A turn cannot add much before that, because a plan limits the copies that
 * one batch makes (plan.h).
 *
 * Threads   Each worker evicts only its own connections. */
#ifndef NATTER_NODE_RUNTIME_LOOP_EVICTION_H
#define NATTER_NODE_RUNTIME_LOOP_EVICTION_H

struct pressure_end;
struct worker;

/* Closes the connections of end users with too large a backlog, then others while the node exceeds its budget, and
 * then a leaking subscriber. Call it after pressure_measure(). It may free connections. */
void eviction_turn(struct pressure_end *end, struct worker *worker);

#endif
