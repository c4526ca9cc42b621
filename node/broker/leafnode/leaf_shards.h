/* leaf_shards: leaf connections on other shards than the home shard.
 *
 * A connection logs in on the home shard, and may then move like a client. A connection that is *away* handles its
 * messages, its interest and its PINGs on its own shard. It shares only the account's interest, under the account's
 * lock. Anything else is rare, and happens in one of two ways:
 *
 *     the home shard visits       closing a duplicate or a ring, new addresses, a reload, the notice that a node stops
 *     the connection comes home   INFO, loop subjects that may show a ring, fences, handover, last values
 *
 * The home shard waits during a visit, so the visit may use the state of both shards. A connection that comes home
 * reads nothing until the runtime has moved it, and stays for LEAF_HOME_STAY_NS. Each move first empties the rings
 * between the shards, so messages stay in order.
 *
 * Threads   See each function. */
#ifndef NATTER_NODE_BROKER_LEAFNODE_LEAF_SHARDS_H
#define NATTER_NODE_BROKER_LEAFNODE_LEAF_SHARDS_H

#include "lib/base/clock.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/shard/shard.h"

#define LEAF_HOME_STAY_NS CLOCK_NS_A_SECOND /* so that the other side cannot cause many moves */
#define LEAF_ALL_SHARDS UINT64_MAX

static inline bool leaf_is_away(const struct leaf *leaf)
{
    return leaf->peer.shard->index != SHARD_HOME;
}

/* Home shard: calls act() for each connection on these <shards>, one bit each, on the thread of its shard. Another
 * shard first ends its turn, which can take milliseconds. The caller must hold no lock. */
void leaf_shards_visit(struct leafnodes *leafnodes, uint64_t shards, leaf_visit_fn *act, void *arg);

/* Any shard: returns the shards where a registered connection of <account> matches, one bit each. matches() runs with
 * the account locked. It may read the fields that are constant since the login, and change atomic ones. The home shard
 * may also read what only visits and reloads change. */
uint64_t leaf_shards_find(struct account *account, bool (*matches)(struct leaf *leaf, void *arg),
                          void *arg);

/* Suspends a connection that is away, and asks the runtime to move it to the home shard. It resumes there. */
void leaf_shards_come_home(struct leaf *leaf);

/* Whether the connection may move to any shard now. Call it on the connection's shard, or while no shard runs. */
bool leaf_shards_may_move(const struct leaf *leaf, uint64_t now_ns);

/* For struct peer_kind: follows the peer to its new shard. */
void leaf_shards_regroup(struct peer *p);

#endif
