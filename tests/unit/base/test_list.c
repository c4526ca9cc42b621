#include "lib/base/list.h"

#include <criterion/criterion.h>

struct item {
    struct item *next;
    struct item **back;
    char name;
};

static void expect_items(const struct item *first, const char *names)
{
    for (; first != NULL; first = first->next) {
        cr_assert_eq(*first->back, first);
        cr_assert_eq(first->name, *names++);
    }
    cr_expect_eq(*names, '\0');
}

Test(list, items_are_removed_from_any_place)
{
    struct item items[] = {{.name = 'a'}, {.name = 'b'}, {.name = 'c'}, {.name = 'd'}};
    struct item *first = NULL;

    for (size_t i = 0; i < 4; i++)
        LIST_ADD(&first, &items[i]);
    expect_items(first, "dcba");
    LIST_REMOVE(&items[1]);
    expect_items(first, "dca");
    LIST_REMOVE(&items[3]);
    expect_items(first, "ca");
    LIST_REMOVE(&items[0]);
    expect_items(first, "c");
    LIST_REMOVE(&items[2]);
    expect_items(first, "");
}

struct aged {
    struct aged *older;
    struct aged *newer;
    char name;
};

struct queue {
    struct aged *oldest;
    struct aged *newest;
};

static void expect_queue(const struct queue *queue, const char *names)
{
    const struct aged *last = NULL;

    for (const struct aged *item = queue->oldest; item != NULL; item = item->newer) {
        cr_assert_eq(item->older, last);
        cr_assert_eq(item->name, *names++);
        last = item;
    }
    cr_expect_eq(queue->newest, last);
    cr_expect_eq(*names, '\0');
}

Test(list, queue_keeps_items_in_the_order_of_their_age)
{
    struct aged items[] = {{.name = 'a'}, {.name = 'b'}, {.name = 'c'}};
    struct queue queue = {0};

    for (size_t i = 0; i < 3; i++)
        QUEUE_ADD(&queue, &items[i]);
    expect_queue(&queue, "abc");
    QUEUE_REMOVE(&queue, &items[1]);
    expect_queue(&queue, "ac");
    QUEUE_REMOVE(&queue, &items[0]);
    QUEUE_ADD(&queue, &items[0]);
    expect_queue(&queue, "ca");
    QUEUE_REMOVE(&queue, &items[0]);
    QUEUE_REMOVE(&queue, &items[2]);
    expect_queue(&queue, "");
}
