/* split: finds clusters that have fallen apart.
 *
 * Messages take one hop, so clients of two nodes without a route do not hear each other. Each node reports its routes
 * every five seconds (struct load_routes). Two nodes belong to the same part if one of them has a route to the other,
 * or both have one to a third node. A single missing route is no split; the nodes themselves report it (condition.h).
 *
 * Only servers that have been registered for SPLIT_AFTER_NS, and have listed their routes, are compared.
 *
 * Threads   The registry's thread. Allocates nothing. */
#ifndef NATTER_LOOKUPD_REGISTRY_MEMBERS_SPLIT_H
#define NATTER_LOOKUPD_REGISTRY_MEMBERS_SPLIT_H

#include "lookupd/registry/members/registry.h"

/* New nodes need a moment to find all others, and to report that. */
#define SPLIT_AFTER_NS (UINT64_C(10) * 1000 * 1000 * 1000)

/* Sets member->apart_since_wall_ns. Call this after each report of <member>. Looks at every member once. */
void split_note(struct registry *registry, struct member *member);

/* Sets member->part, the same for all members of a part; NULL: the server is not compared. Takes time in proportion to
 * the square of the number of nodes, but only while some node misses another one. False if no cluster is split. */
bool split_find(struct registry *registry);

/* Sets member->is_split_off if its cluster has a larger part. Further calls within a second do nothing. */
void split_mark(struct registry *registry);

#endif
