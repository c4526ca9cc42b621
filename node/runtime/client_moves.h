/* client_moves: makes the clients of a drained node use other nodes. The node keeps running, unlike in lame_duck.h.
 *
 * Only a lookup daemon knows whether other nodes can take the clients. While they can, it sends the request MOVE once
 * per second. The node then closes a few clients, and refuses new connections on all client ports, so that no client
 * can come back and be closed again. Without further requests, the node accepts clients again, since it may be the last
 * one.
 *
 * The kernel refuses these connections, because a proxy can safely repeat a POST at another node only if it has not
 * connected at all.
 *
 * Threads   worker 0's thread */
#ifndef NATTER_NODE_RUNTIME_CLIENT_MOVES_H
#define NATTER_NODE_RUNTIME_CLIENT_MOVES_H

#include <ev.h>
#include <stdint.h>

struct node;

struct client_moves {
    ev_timer refusal;   /* runs while the node refuses clients */
    uint64_t closed_ns; /* when it last closed some */
};

/* The pace at which a node with <count> clients closes them: 5%, plus one. */
static inline uint64_t client_moves_per_second(uint64_t count)
{
    return count / 20 + 1;
}

/* Handles MOVE: refuses new clients for three seconds, and closes some clients. Several daemons may send the
 * request, so it closes clients only about once per second. When the refusal begins, it asks all clients to move, which
 * browsers do at once. */
void client_moves_continue(struct node *node);

/* Accepts clients again. Does nothing if the node does not refuse them. */
void client_moves_end(struct node *node);

#endif
