/* lost_sockets: keeps the sockets of timed-out routes to nats-servers, to reset them after a partition.
 *
 * A nats-server rejects a new route as a duplicate while it still has the old one. Without the reset, it would only
 * notice the end of that route at its next retransmission, which can take as long as the partition has lasted.
 *
 * Threads   the worker's
 * Limits    only the latest LOST_SOCKETS_MAX sockets are kept */
#ifndef NATTER_NODE_RUNTIME_LOOP_LOST_SOCKETS_H
#define NATTER_NODE_RUNTIME_LOOP_LOST_SOCKETS_H

#include "lib/net/address.h"

#include <stdbool.h>

#define LOST_SOCKETS_MAX 16

struct connection;

struct lost_socket {
    int fd;
    char ip[ADDRESS_HOST_MAX + 1]; /* empty: a free slot */
};

/* A zeroed struct is empty. */
struct lost_sockets {
    struct lost_socket items[LOST_SOCKETS_MAX]; /* a ring */
    unsigned count;                             /* since the start */
};

/* If the closing connection is such a route, keeps its socket, frees the connection, and returns true. */
bool lost_sockets_keep(struct lost_sockets *sockets, struct connection *conn);

/* Resets and closes the sockets to <ip>, which is reachable again, or all of them if <ip> is NULL. */
void lost_sockets_reset(struct lost_sockets *sockets, const char *ip);

#endif
