#include "lib/login/fair_queue.h"

#include "lib/base/bytes.h"
#include "lib/base/list.h"

#include <assert.h>
#include <stdlib.h>

/* --- lanes ------------------------------------------------------------------------------------ */

static uint32_t hash_of(const struct fair_lane *lane)
{
    uint64_t words[] = {(uintptr_t)lane->parent, lane->key};

    return bytes_hash(bytes_of((const char *)words, sizeof words));
}

static bool is_same_lane(const void *item, const void *key)
{
    const struct fair_lane *a = item;
    const struct fair_lane *b = key;

    return a->parent == b->parent && a->key == b->key;
}

/* Finds or adds a lane. NULL when out of memory. */
static struct fair_lane *get_lane(struct fair_queue *queue, struct fair_lane *parent, uint64_t key)
{
    struct fair_lane wanted = {.parent = parent, .key = key};
    struct fair_lane *lane = table_find(&queue->lanes, hash_of(&wanted), is_same_lane, &wanted);

    if (lane != NULL)
        return lane;
    lane = malloc(sizeof *lane);
    if (lane == NULL || !table_add(&queue->lanes, hash_of(&wanted), lane)) {
        free(lane);
        return NULL;
    }
    *lane = wanted;
    QUEUE_ADD(parent, lane);
    return lane;
}

static void free_if_empty(struct fair_queue *queue, struct fair_lane *lane)
{
    if (lane->count > 0)
        return;
    QUEUE_REMOVE(lane->parent, lane);
    table_remove(&queue->lanes, hash_of(lane), lane);
    free(lane);
}

/* A lane that has had its turn goes to the end only now, so that it is behind those that have come since then. */
static struct fair_lane *take_turn(struct fair_lane *parent)
{
    struct fair_lane *lane = parent->oldest;

    if (lane->had_turn) {
        lane->had_turn = false;
        QUEUE_REMOVE(parent, lane);
        QUEUE_ADD(parent, lane);
    }
    parent->oldest->had_turn = true;
    return parent->oldest;
}

static struct fair_lane *find_longest(const struct fair_lane *parent)
{
    struct fair_lane *longest = parent->newest;

    for (struct fair_lane *lane = longest; lane != NULL; lane = lane->older) {
        if (lane->count > longest->count)
            longest = lane;
    }
    return longest;
}

/* --- items ------------------------------------------------------------------------------------ */

bool fair_queue_add(struct fair_queue *queue, struct fair_item *item, uint64_t network,
                    uint64_t user)
{
    struct fair_lane *of_network = get_lane(queue, &queue->networks, network);
    struct fair_lane *of_user = of_network == NULL ? NULL : get_lane(queue, of_network, user);

    *item = (struct fair_item){.lane = of_user, .network = network, .user = user};
    if (of_user == NULL) {
        if (of_network != NULL)
            free_if_empty(queue, of_network);
        return false;
    }
    QUEUE_ADD(&of_user->items, item);
    of_user->count++;
    of_network->count++;
    queue->count++;
    return true;
}

struct fair_item *fair_queue_remove(struct fair_queue *queue, struct fair_item *item)
{
    struct fair_lane *of_user = item->lane;
    struct fair_lane *of_network;

    if (of_user == NULL)
        return NULL;
    of_network = of_user->parent;
    QUEUE_REMOVE(&of_user->items, item);
    item->lane = NULL;
    of_user->count--;
    of_network->count--;
    queue->count--;
    free_if_empty(queue, of_user);
    free_if_empty(queue, of_network);
    return item;
}

struct fair_item *fair_queue_take(struct fair_queue *queue)
{
    if (queue->count == 0)
        return NULL;
    return fair_queue_remove(queue, take_turn(take_turn(&queue->networks))->items.oldest);
}

struct fair_item *fair_queue_take_all(struct fair_queue *queue,
                                      bool (*is_wanted)(const struct fair_item *item,
                                                        const void *key),
                                      const void *key)
{
    struct fair_item *taken = NULL;
    const struct fair_lane *lane;

    for (uint32_t at = 0; (lane = table_next(&queue->lanes, &at)) != NULL;) {
        for (struct fair_item *item = lane->items.newest; item != NULL; item = item->older) {
            if (!is_wanted(item, key))
                continue;
            item->next = taken;
            taken = item;
        }
    }
    for (struct fair_item *item = taken; item != NULL; item = item->next)
        fair_queue_remove(queue, item);
    return taken;
}

struct fair_item *fair_queue_take_last(struct fair_queue *queue)
{
    assert(queue->count > 0);
    return fair_queue_remove(queue, find_longest(find_longest(&queue->networks))->items.newest);
}
