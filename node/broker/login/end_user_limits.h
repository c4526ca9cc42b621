/* end_user_limits: keeps one end user (node/auth/tokens.h) from slowing down the node.
 *
 * All connections of an end user to a node share four token buckets, each with a burst of one second:
 *
 *     CPU time     a tenth of a CPU, for its input, its logins and the stored messages that it fetches
 *     deliveries   max_deliveries_per_second, for the subscribers of its messages at this node
 *     messages     the default of max_messages_per_second; a configured limit is in login_rate_limit.h
 *     bytes        likewise for max_bytes_per_second
 *
 * The first two are charged after the work, so they can run into a deficit. Until that is refilled, the node neither
 * processes the user's input nor sends it stored messages. If more than END_USER_CONNECTIONS share a name, all rates
 * grow in proportion.
 *
 * A burst can take 100 ms, which the other clients of the account must not wait for. So a user that has used a tenth of
 * one of these two is *busy*, and its connections take their turns in a separate flow (flows.h).
 *
 * Threads   The peer's shard. Shards share the buckets without a lock.
 * Cost      Measuring takes two system calls. Other users pay a branch. */
#ifndef NATTER_NODE_BROKER_LOGIN_END_USER_LIMITS_H
#define NATTER_NODE_BROKER_LOGIN_END_USER_LIMITS_H

#include "node/broker/shard/peer.h"

/* Shorter waits are not worth a timer, so end_user_wait_ns() ignores them. */
#define END_USER_WAIT_MIN_NS UINT64_C(4000000)

bool end_user_try_measuring(struct peer *p); /* for the next function */

/* Begins to measure the thread's CPU time, if <p> is an end user or may become one by logging in. Returns false if it
 * does not, or if a measurement is running already, which then includes this work. */
static inline bool end_user_begin_work(struct peer *p)
{
    return (p->is_end_user || p->in_msgs == 0) && end_user_try_measuring(p);
}

/* Call this if end_user_begin_work() has returned true. Charges the time if <p> is an end user by now. */
void end_user_end_work(struct peer *p);

/* Charges <p> for deliveries if it is an end user, and ends the step (step.h) if it has to wait. */
void end_user_count_deliveries(struct peer *p, uint64_t count);

/* Returns how long <p> has to wait for CPU time or deliveries; 0 if it is no end user. */
uint64_t end_user_wait_ns(struct peer *p, uint64_t now_ns);

/* Whether <p> belongs to an end user that is busy, as defined above. */
bool end_user_is_busy(struct peer *p);

/* For a user with <has_default_rate>. The first function counts a message, and returns how long it has to wait. The
 * second takes that back. */
uint64_t end_user_reserve_message(struct peer *p);
void end_user_refund_message(struct peer *p);

/* The same as the first function, for a user with <has_default_byte_rate>. The rate is twice the size of its largest
 * message, or of END_USER_PAYLOAD_BYTES if that is more: a low max_payload must not throttle a flow of small messages.
 * */
uint64_t end_user_reserve_bytes(struct peer *p, size_t bytes);

#endif
