/* fair_queue: a queue that serves networks in turn, so that one busy network cannot delay the others.
 *
 * In each round, every network that has items waiting gets one of them served:
 *
 *     A1 B1 C1 | A2 B2 | A3 | A4 ...      D1, added now, goes behind C1
 *
 * Within a network, users take turns in the same way. address_network() in lib/net/address.h gives the number of a
 * network.
 *
 * Ownership  The caller owns the items; struct fair_item is embedded in them. An empty queue owns no memory.
 * Threads    The caller does the locking.
 * Cost       fair_queue_take_all() walks through all items, and fair_queue_take_last() through all networks. The other
 *            functions take constant time. */
#ifndef NATTER_LIB_LOGIN_FAIR_QUEUE_H
#define NATTER_LIB_LOGIN_FAIR_QUEUE_H

#include "lib/base/table.h"

#include <stdbool.h>
#include <stdint.h>

struct fair_item {
    struct fair_item *next; /* in the result of fair_queue_take_all() */
    struct fair_item *older;
    struct fair_item *newer;
    struct fair_lane *lane; /* that of its user; NULL: it is in no queue */
    uint64_t network;
    uint64_t user;
};

/* The items of a network, or of one of its users. It exists while it has any. */
struct fair_lane {
    struct fair_lane *parent;
    struct fair_lane *older; /* in <parent> */
    struct fair_lane *newer;
    struct fair_lane *oldest; /* the lanes in it, in the order of their turns */
    struct fair_lane *newest;
    struct {
        struct fair_item *oldest;
        struct fair_item *newest;
    } items; /* only of a user */
    uint64_t key;
    uint32_t count; /* of items */
    bool had_turn;
};

/* A zeroed struct is an empty queue. It must not move while it has items. */
struct fair_queue {
    struct fair_lane networks;
    struct table lanes; /* by parent and key */
    uint32_t count;
};

/* Adds an item. <network> and <user> identify where it comes from. False when out of memory. */
bool fair_queue_add(struct fair_queue *queue, struct fair_item *item, uint64_t network,
                    uint64_t user);

/* Removes and returns <item>; NULL if it is in no queue. */
struct fair_item *fair_queue_remove(struct fair_queue *queue, struct fair_item *item);

/* Removes and returns the next item; NULL if the queue is empty. */
struct fair_item *fair_queue_take(struct fair_queue *queue);

/* Removes all items for which <is_wanted> returns true. Returns them linked by <next>; NULL if there are none. */
struct fair_item *fair_queue_take_all(struct fair_queue *queue,
                                      bool (*is_wanted)(const struct fair_item *item,
                                                        const void *key),
                                      const void *key);

/* Removes and returns the last item, which belongs to the network with the most items. The queue must not be empty. */
struct fair_item *fair_queue_take_last(struct fair_queue *queue);

#endif
