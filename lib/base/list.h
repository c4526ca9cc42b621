/* list: doubly linked lists whose items contain their own pointers.
 *
 *     struct peer {
 *         struct peer *next;
 *         struct peer **back; // the pointer to this peer: the list's head, or <next> of another
 *     };
 *
 *     LIST_ADD(&shard->peers, peer);
 *     for (struct peer *p = shard->peers; p != NULL; p = p->next)
 *
 * The head is a plain pointer, NULL for an empty list. These are macros because the pointers have the
 * item's type. They evaluate their arguments several times.
 *
 * Threads    One at a time for each list. */
#ifndef NATTER_LIB_BASE_LIST_H
#define NATTER_LIB_BASE_LIST_H

#include <stddef.h>

/* Makes <item> the first of the list. <head> is the address of the list's pointer. */
#define LIST_ADD(head, item)                                                                       \
    do {                                                                                           \
        (item)->next = *(head);                                                                    \
        (item)->back = (head);                                                                     \
        if ((item)->next != NULL)                                                                  \
            (item)->next->back = &(item)->next;                                                    \
        *(head) = (item);                                                                          \
    } while (0)

/* Takes <item> out of its list. Its own pointers remain as they were. */
#define LIST_REMOVE(item)                                                                          \
    do {                                                                                           \
        *(item)->back = (item)->next;                                                              \
        if ((item)->next != NULL)                                                                  \
            (item)->next->back = (item)->back;                                                     \
    } while (0)

/* The same for items in the order of their age, to find the oldest at once: <queue> has <oldest> and <newest>, and
 * items have <older> and <newer>. */
#define QUEUE_ADD(queue, item)                                                                     \
    do {                                                                                           \
        (item)->newer = NULL;                                                                      \
        (item)->older = (queue)->newest;                                                           \
        if ((queue)->newest != NULL)                                                               \
            (queue)->newest->newer = (item);                                                       \
        else                                                                                       \
            (queue)->oldest = (item);                                                              \
        (queue)->newest = (item);                                                                  \
    } while (0)

/* Lets <item> jump the queue: it becomes the oldest. */
#define QUEUE_ADD_FRONT(queue, item)                                                               \
    do {                                                                                           \
        (item)->older = NULL;                                                                      \
        (item)->newer = (queue)->oldest;                                                           \
        if ((queue)->oldest != NULL)                                                               \
            (queue)->oldest->older = (item);                                                       \
        else                                                                                       \
            (queue)->newest = (item);                                                              \
        (queue)->oldest = (item);                                                                  \
    } while (0)

#define QUEUE_REMOVE(queue, item)                                                                  \
    do {                                                                                           \
        if ((item)->older != NULL)                                                                 \
            (item)->older->newer = (item)->newer;                                                  \
        else                                                                                       \
            (queue)->oldest = (item)->newer;                                                       \
        if ((item)->newer != NULL)                                                                 \
            (item)->newer->older = (item)->older;                                                  \
        else                                                                                       \
            (queue)->newest = (item)->older;                                                       \
    } while (0)

#endif
