/* throttle_sharing: charges an end user at all nodes for the fan-out of its messages.
 *
 * Every node with subscribers has to deliver a message, but only the publisher's node can pause the publisher
 * (shard/step.h). A user with a connection to each node would therefore get its share of CPU time once per node. So the
 * publisher's node passes its charges on, in a line that older nodes ignore:
 *
 *     MOD tokens CHARGE time work issuer name
 *
 * Time (since 1970) and work are nanoseconds. The issuer is a digest of the user's origin and account, and the name is
 * hexadecimal.
 *
 * Only half of the work is passed on, so that a user who publishes at its limit can still use its connections to other
 * nodes. The user's total then stays below two shares in a cluster of any size. Charges older than two seconds are
 * ignored, because they pile up during a hang or partition.
 *
 * Cost      One allocation and one line per route for every 5 ms of a user's fan-out. */
#ifndef NATTER_NODE_BROKER_CLUSTER_THROTTLE_SHARING_H
#define NATTER_NODE_BROKER_CLUSTER_THROTTLE_SHARING_H

#include "node/broker/cluster/cluster.h"

struct peer;

/* Charges the end user of <publisher>, if any, for <work_ns> at the other nodes. Does nothing if max_connections
 * was raised, because many visitors may then share the name. Call it on the publisher's thread. */
void throttle_sharing_charge(struct peer *publisher, uint64_t work_ns);

/* Handles the <words> after "MOD tokens" on the home shard. Ignores unknown verbs and issuers.
 *   STATUS_BAD_ARGUMENTS  for a malformed CHARGE */
enum status throttle_sharing_on_line(struct route *route, struct bytes words);

#endif
