/* micro: what nodes, lookup daemons and `natter register` agree on about microservices (NATS ADR-32). */
#ifndef NATTER_LIB_NATS_MICRO_H
#define NATTER_LIB_NATS_MICRO_H

/* Both are followed by "NAME.ID". An instance registers by subscribing to the first. In natter, it may subscribe to the
 * second while its check fails. */
#define MICRO_PING_PREFIX "$SRV.PING."
#define MICRO_CHECK_PREFIX "$SRV.CHECK."

/* On this subject, a node tells its daemons that an instance has left by itself. They do not subscribe to it, so no
 * client can do that. */
#define MICRO_DEREGISTRATION_SUBJECT "$SYS.LOOKUPD.GOODBYE"
#define MICRO_CLOSED "closed" /* its last word, if the client has not unsubscribed */

/* An instance that may be connected to several nodes has this member in its answer to $SRV.STATS. It is
 * the server ID of its first connection. The others are standby connections. */
#define MICRO_FIRST_NODE "first_node"
#define MICRO_NODE_ID_SIZE 64

/* An instance that another process registers has this member in its answers. It replaces the zone of the node, even if
 * it is empty. */
#define MICRO_ZONE "zone"

/* True in the answer to $SRV.STATS if several processes may register the same instance. It then stays until the last of
 * them deregisters it, however long the others take to answer. If that one only closes its connection, the
 * instance waits for it to restart. */
#define MICRO_REPLICATED "replicated"

/* A daemon leaves out the metadata beyond these limits, and says so. */
#define MICRO_METADATA_BYTES_MAX 16384 /* of all keys and values */
#define MICRO_METADATA_KEYS_MAX 64
#define MICRO_KEY_BYTES_MAX 256

/* Separates the tags in the metadata "tags", if it occurs there. Otherwise commas do. */
#define MICRO_TAG_SEPARATOR '\n'

#endif
