/* route_permissions: the subjects that may pass between this node and others (cluster.permissions).
 *
 * A pattern may match both allowed and denied subjects. Its interest is then announced as it is, and each message is
 * checked. Other natter nodes learn from INFO which subjects this node does not import, so they choose another member
 * of a queue group. The system account is not restricted.
 *
 * The option `import` is stored as the permission to publish, and `export` as the permission to subscribe: both
 * describe what other nodes may do here. api/feature.h declares route_permissions_import() and
 * route_permissions_export().
 *
 * Threads   any. The options are constant, and nothing is allocated. The functions with a <route> also read its INFO,
 *           which the home shard replaces under link_lock().
 * Costs     a branch without cluster.permissions. Otherwise a comparison with each entry for every message that
 *           arrives. Messages to other nodes are checked when their plan is built. */
#ifndef NATTER_NODE_BROKER_CLUSTER_ROUTE_PERMISSIONS_H
#define NATTER_NODE_BROKER_CLUSTER_ROUTE_PERMISSIONS_H

#include "lib/base/bytes.h"

#include "node/broker/api/feature.h"

#include <stdbool.h>

struct route;

/* Whether any subject is restricted. */
bool route_permissions_restrict(const struct shard *shard);

/* Whether to announce interest in <pattern> to other nodes: some subject that it matches may come in. */
bool route_permissions_announce(const struct shard *shard, const struct account *account,
                                struct bytes pattern);

/* Whether this node or the one at <route> restricts any subject. The caller must have locked the account in which it
 * has found the interest of the route. */
bool route_permissions_concern(const struct shard *shard, const struct route *route);

/* Whether the node at <route> accepts messages to <subject>. The account must be locked. */
bool route_permissions_other_imports(const struct route *route, const struct account *account,
                                     struct bytes subject);

/* Call the first whenever the lists in route->info have changed, under the same lock. The second frees its result. */
void route_permissions_index(struct route *route);
void route_permissions_fini(struct route *route);

#endif
