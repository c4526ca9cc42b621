/* fair_queue: a queue that serves networks in turn, so that one busy network cannot delay the others.
 *
 * In each round, every network that has items waiting gets one of them served:
 *
 *     A1 B1 C1 | A2 B2 | A3 | A4 ...      D1, added now, goes behind C1
 *
 * Within a network, users take turns in the same way. address_network() in lib/net/address.h gives the number of a
 * network.
 *
 * Ownership  The caller owns the items; struct fair_item is embedded in them.
 * Threads    The caller does the locking.
 * Cost       Adding and removing walk through the whole queue. That suits hundreds or thousands of items. */
#ifndef NATTER_LIB_LOGIN_FAIR_QUEUE_H
#define NATTER_LIB_LOGIN_FAIR_QUEUE_H

#include <stdbool.h>
#include <stdint.h>

struct fair_item {
    struct fair_item *next;
    uint64_t network;
    uint64_t user;
    uint64_t network_round; /* the round in which this item is served */
    uint64_t user_round;    /* the same among the users of the network */
};

/* A zeroed struct is an empty queue. */
struct fair_queue {
    struct fair_item *first; /* sorted by <network_round> */
    uint32_t count;
    uint64_t network_round; /* the round of the item taken last */
};

/* Adds an item. <network> and <user> identify where it comes from. */
void fair_queue_add(struct fair_queue *queue, struct fair_item *item, uint64_t network,
                    uint64_t user);

/* Removes and returns the next item; NULL if the queue is empty. */
struct fair_item *fair_queue_take(struct fair_queue *queue);

/* Removes all items for which <is_wanted> returns true. Returns them in their order, linked by <next>; NULL if there
 * are none. */
struct fair_item *fair_queue_take_all(struct fair_queue *queue,
                                      bool (*is_wanted)(const struct fair_item *item,
                                                        const void *key),
                                      const void *key);

/* Removes and returns the last item, which belongs to the network with the most items. The queue must not be empty. */
struct fair_item *fair_queue_take_last(struct fair_queue *queue);

#endif
