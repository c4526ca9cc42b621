/* client_moves: makes clients use other nodes, at a pace that these can absorb. The node keeps running, unlike in
 * lame_duck.h.
 *
 * client_moves_step() chooses the clients for a drain, for websocket.max_connection_age, and for rebalance.h.
 *
 * During a drain, only a lookup daemon knows whether other nodes can take the clients. While they can, it sends the
 * request MOVE once per second. The node then closes a few clients, and refuses new connections on all client ports, so
 * that no client can come back and be closed again. Without further requests, the node accepts clients again, since it
 * may be the last one.
 *
 * The kernel refuses these connections, because a proxy can safely repeat a POST at another node only if it has not
 * connected at all.
 *
 * Threads   worker 0's thread, but a struct move_rule runs on each client's.
 * Cost      A step visits all connections twice. */
#ifndef NATTER_NODE_RUNTIME_CLIENT_MOVES_H
#define NATTER_NODE_RUNTIME_CLIENT_MOVES_H

#include <ev.h>
#include <stdint.h>

struct client;
struct node;

struct client_moves {
    ev_timer refusal;   /* runs while the node refuses clients */
    uint64_t closed_ns; /* when it last closed some */
    ev_timer aging;     /* runs while websocket.max_connection_age is set */
};

/* The pace at which a node with <count> clients moves them: 5%, plus one. */
static inline uint64_t client_moves_per_second(uint64_t count)
{
    return count / 20 + 1;
}

enum move_rank { MOVE_FIRST, MOVE_LATER, MOVE_NEVER };

struct move_rule {
    /* Only for clients that have logged in and are not closing. */
    enum move_rank (*rank)(const struct client *c, const struct node *node);
    void (*move)(struct client *c);
};

/* Moves as many clients as the pace allows in one second, but at most <count_max>, and returns their number. Each port
 * gives the same share of its clients, because a proxy balances each port separately. Ranks apply within a port. */
uint64_t client_moves_step(struct node *node, const struct move_rule *rule, uint64_t count_max);

/* Handles MOVE: refuses new clients for three seconds, and closes some clients. Several daemons may send the
 * request, so it closes clients only about once per second. When the refusal begins, it asks all clients to move, which
 * browsers do at once. */
void client_moves_continue(struct node *node);

/* Accepts clients again. Does nothing if the node does not refuse them. */
void client_moves_end(struct node *node);

/* Applies websocket.max_connection_age. Call it once the workers run, and after each reload. */
void client_moves_limit_age(struct node *node);

#endif
