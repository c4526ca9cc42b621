/* leaf_watch: notices leaf nodes that are lost or back, for lost_nodes.h.
 *
 * Leaf nodes do not register. Their hub publishes $SYS.SERVER.<id>.LEAFNODE.LOST and .JOINED instead. A leaf node may
 * connect to another node before the first one misses it. So the daemon also asks each node for its leaf nodes, once
 * after each loss.
 *
 * The ID of a leaf node is a digest of its name, its account and the hub's cluster. One without server_name has a new
 * name after each start, so its IP address takes the place of the name.
 *
 * Threads   The registry's thread.
 * Limits    LEAF_WATCH_LOSSES_MAX losses of each account in LEAF_WATCH_LOSSES_NS. Further ones are ignored. */
#ifndef NATTER_LOOKUPD_REGISTRY_MEMBERS_LEAF_WATCH_H
#define NATTER_LOOKUPD_REGISTRY_MEMBERS_LEAF_WATCH_H

#include "lookupd/registry/members/registry.h"

#define LEAF_WATCH_LOSSES_MAX 10
#define LEAF_WATCH_LOSSES_NS (CLOCK_NS_PER_SEC * 600)

/* <json> is the event of <hub>. Both ignore anything else. */
void leaf_watch_lost(struct member *hub, struct bytes json);
void leaf_watch_joined(struct member *hub, struct bytes json);

/* Call it after each load report. */
void leaf_watch_load(struct member *member);

#endif
