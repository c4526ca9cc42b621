/* silent_member: a client in queue groups that was sent messages and does not answer.
 *
 * keepalive_watch() decides when a client is silent. Plans then list it behind the other members (plan.h). If all
 * members at this node are silent, it tells the other nodes (local_interest.h). The client keeps its subscriptions, and
 * still receives the messages that no other member can.
 *
 * Groups that choose by a key (queue_key.h) ignore silence. Groups with single_active replace a silent member.
 *
 * For example, a worker's machine loses power. PINGs take minutes to find that out, and its share of the group's
 * messages would be lost meanwhile. As a silent member, it is passed over after queue_member_timeout.
 *
 * Threads    The client's shard.
 * Limits     A change visits all subscriptions of the client under the lock. A client with more than
 *            SILENT_MEMBER_SUBSCRIPTIONS_MAX, imported ones included, never becomes silent. */
#ifndef NATTER_NODE_BROKER_CLIENT_SILENT_MEMBER_H
#define NATTER_NODE_BROKER_CLIENT_SILENT_MEMBER_H

#include <stdbool.h>

#define SILENT_MEMBER_SUBSCRIPTIONS_MAX 1000

struct client;
struct peer;

/* Call this when the client <p>, which is not being watched, was sent a message for a queue group. Does nothing
 * before its first PONG, since clients expect no PING until then. */
void silent_member_watch(struct peer *p);

/* For peer_kind.set_silent. */
void silent_member_set(struct peer *p, bool is_silent);

/* Call this before the client's subscriptions change. It then counts as a member that answers, until keepalive_watch()
 * finds it silent again. */
void silent_member_end(struct client *c);

/* Call this after a reload: groups with a rule for keys (node/config/key_rules.h) keep their full weight. */
void silent_member_recount(struct client *c);

#endif
