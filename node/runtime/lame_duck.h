/* lame_duck: shuts a node down gradually, so that its clients can move to other nodes.
 *
 * Other nodes and lookup daemons hear of it first, and send no more clients here. Clients are asked to move by INFO
 * with "ldm": true. The node closes those that stay, one by one, so that they do not all arrive at another node at
 * once. It exits when no client is left. docs/reference/protocol.md has the rules. Leaf nodes move first, when the
 * port closes: see leaf_handover.h.
 *
 *     lame_duck_begin()    "ldm" by signal     the port closes, and all clients are asked, at once
 *                          grace period        clients can move
 *                          the rest            remaining clients are closed
 *
 *     lame_duck_drain()    SIGTERM             /readyz fails; the port stays open, because the Services of Kubernetes
 *                                              still send clients for some seconds
 *                          20% (at most 5 s)   the port closes; workers of work queues move when they are idle
 *                          20% to 56%          clients are asked to move, and devices are closed, a few at a time
 *                          60% to 90%          remaining clients are closed
 *                          95%                 wills wait no longer for their devices
 *                          100%                the node exits, whatever is left
 *
 * The percentages are parts of drain_timeout. A *device* is an MQTT client. It gets no INFO, so only closing makes
 * it move. Its *will* is the message that announces that the device is gone. During a drain the node delays that
 * message, so that the device has time to connect to another node.
 *
 * node/main.c calls both functions. One timer drives each sequence, and its callback changes with the stage:
 *
 *     lame_duck_begin()                                        --> start_closing() --> on_step() --> node_leave()
 *     lame_duck_drain() --> stop_accepting() --> on_ask_step() --> start_closing() --> on_step() --> node_leave()
 *
 * Threads   worker 0's thread */
#ifndef NATTER_NODE_RUNTIME_LAME_DUCK_H
#define NATTER_NODE_RUNTIME_LAME_DUCK_H

#include <ev.h>
#include <stdbool.h>
#include <stdint.h>

struct node;

struct lame_duck {
    struct node *node;
    bool is_on;
    uint64_t asking_since_ns; /* when clients were first asked to move */
    bool is_drain;            /* started by lame_duck_drain() */
    double drain_seconds;     /* the whole time, at most */
    ev_timer timer;           /* the next step */
    ev_timer deadline;        /* the end of a drain */
    double closing_seconds;   /* time to close all remaining clients */
    double waited_seconds;    /* how long start_closing() has waited for the modules */
    double step_seconds;      /* longest time between two steps */
    uint32_t batch;           /* connections closed in each step */
};

/* Starts lame duck mode, with the times of lame_duck_duration and lame_duck_grace_period. Does nothing if it is on, or
 * if the node is stopping. */
void lame_duck_begin(struct lame_duck *duck, struct node *node);

/* The same, with the times above, as parts of drain_timeout. */
void lame_duck_drain(struct lame_duck *duck, struct node *node);

/* Stops closing clients, because the node is stopping. Does nothing if lame duck mode is off. */
void lame_duck_stop(struct lame_duck *duck);

#endif
