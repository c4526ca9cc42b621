/* rebalance: moves the clients above a target to other nodes, when an operator asks for it.
 *
 * A lookup daemon computes the mean of the cluster, and sends it as the target. The node keeps all further state, so
 * that every daemon can report the progress. Once per second it disconnects some of its excess, at the pace of a drain.
 *
 * Unlike a drained node, it still accepts clients. Most nodes of a cluster may have an excess, and a proxy that was
 * refused by all of them would fail its requests. Only the daemons' DNS omits it meanwhile. So clients can come back,
 * and the node gives up if that happens too often: when a full step has not lowered its count, or when it has moved 1.5
 * times its excess.
 *
 * Threads   worker 0's thread
 * Cost      Each step visits all connections three times. */
#ifndef NATTER_NODE_RUNTIME_REBALANCE_H
#define NATTER_NODE_RUNTIME_REBALANCE_H

#include "lib/base/buffer.h"

#include <ev.h>
#include <stdint.h>

struct node;

enum rebalance_state {
    REBALANCE_IDLE,
    REBALANCE_RUNNING,
    REBALANCE_DONE,
    REBALANCE_CLIENTS_RETURN,
    REBALANCE_CANCELLED
};

/* The current or last run. */
struct rebalance {
    ev_timer step;
    enum rebalance_state state;
    uint64_t began_ns;     /* newer connections stay, so that no client moves twice */
    uint64_t target;       /* clients that the node keeps */
    uint64_t planned;      /* its excess at the beginning */
    uint64_t moved;        /* clients that it has disconnected, or asked to move */
    uint64_t count_before; /* its clients before the last step; UINT64_MAX: that was no full step */
    unsigned quiet_steps;  /* consecutive ones without an excess */
};

/* Handles REBALANCE. {"target":N} begins a run unless one is running, {"stop":1} cancels it, and other <options> change
 * nothing. Writes {"clients","state","planned","moved"} to <out>. */
void rebalance_answer(struct node *node, struct bytes options, struct buffer *out);

/* Ends the run. Does nothing if there is none. */
void rebalance_cancel(struct node *node);

#endif
