/* choice: picks the best nodes for a client, and moves the clients of drained nodes.
 *
 * Nodes in the client's zone come first, then the least loaded ones. The load is the number of
 * connections in the node's last load report, plus the clients sent there since. Equal nodes are
 * ordered at random, so many clients asking at once spread evenly. Nodes that are stopping or
 * tombstoned, or that name no usable client URL (client_url.h), are never picked. Nodes whose load
 * has reached their max_connections come last, and so do those without memory for new clients.
 * Drained nodes are picked only if there is no other. The last resort is a node that is split off,
 * is not heard, or has fewer routes than another node with the same name.
 *
 * If the request names no cluster, the cluster with the most nodes is used, and the first by
 * name among equals. That choice does not depend on the load, so clients always end up in the
 * same cluster.
 *
 * Threads   The registry's thread.
 * Memory    Allocates nothing. Each call looks at every member once, and calls split_mark(). */
#ifndef NATTER_LOOKUPD_REGISTRY_CHOICE_CHOICE_H
#define NATTER_LOOKUPD_REGISTRY_CHOICE_CHOICE_H

#include "lookupd/registry/members/registry.h"

#define CHOICE_MAX 64

struct choice_request {
    struct bytes zone;    /* empty: unknown */
    struct bytes cluster; /* empty: the largest cluster */
    size_t count;         /* nodes to return at most, up to CHOICE_MAX */
};

/* Fills <best> with the best nodes, best first, and returns their number. If <is_taken> is set,
 * the first node counts as having received one more client. */
size_t choice_make(struct registry *registry, const struct choice_request *wish, bool is_taken,
                   struct member *best[CHOICE_MAX]);

/* Whether <member> is up, ready and not partitioned, as of the last split_mark(). */
bool choice_is_available(const struct registry *registry, const struct member *member);

/* Whether the nodes of its cluster to which clients are sent have room, together, for all clients of <member>. A
 * new node counts only when the daemon has asked for its limit. */
bool choice_has_room_elsewhere(const struct registry *registry, const struct member *member);

/* Drains <member>, and sends the first request of choice_move_clients() at once. Asks new nodes for their limits, so
 * that the next request need not wait for their turn. */
void choice_drain(struct registry *registry, struct member *member);

/* Once per second, asks each drained natter node to move clients if there is room for them elsewhere. The caller keeps
 * *due_ns, which is 0 at first, and calls again at that time. */
void choice_move_clients(struct registry *registry, uint64_t *due_ns);

#endif
