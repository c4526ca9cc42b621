/* One busy network must not delay the others. */
#include "lib/login/fair_queue.h"

#include "lib/net/address.h"

#include <criterion/criterion.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

struct request {
    struct fair_item item; /* first */
    const char *name;
};

static struct fair_queue queue;

static void add_for(struct request *request, const char *ip, uint64_t user, const char *name)
{
    request->name = name;
    fair_queue_add(&queue, &request->item, address_network(ip), user);
}

static void add(struct request *request, const char *ip, const char *name)
{
    add_for(request, ip, 1, name);
}

/* Takes all items and returns their names in that order. */
static const char *take_all(void)
{
    static char text[256];
    struct fair_item *item;
    size_t len = 0;

    text[0] = '\0';
    while ((item = fair_queue_take(&queue)) != NULL)
        len +=
            (size_t)snprintf(text + len, sizeof text - len, "%s ", ((struct request *)item)->name);
    return text;
}

Test(fair_queue, serves_each_network_once_a_round)
{
    struct request r[8];

    cr_expect_null(fair_queue_take(&queue));
    add(&r[0], "10.0.0.1", "a1");
    add(&r[1], "10.0.0.1", "a2");
    add(&r[2], "10.0.0.1", "a3");
    add(&r[3], "10.0.0.2", "b1");
    add(&r[4], "2001:db8::1", "c1");
    add(&r[5], "2001:db8::ffff:1", "c2"); /* the same network */
    add(&r[6], "10.0.0.2", "b2");
    add(&r[7], "2001:db8:0:1::1", "d1");
    cr_expect_eq(queue.count, 8);
    cr_expect_str_eq(take_all(), "a1 b1 c1 d1 a2 b2 c2 a3 ");
    cr_expect_eq(queue.count, 0);
}

Test(fair_queue, new_network_waits_for_one_round_only)
{
    struct request r[6];

    for (int i = 0; i < 4; i++)
        add(&r[i], "10.0.0.1", "a");
    fair_queue_take(&queue);
    fair_queue_take(&queue);
    add(&r[4], "10.0.0.2", "b");
    cr_expect_str_eq(take_all(), "b a a ");
    add(&r[5], "10.0.0.1", "a");
    add(&r[4], "10.0.0.2", "b");
    cr_expect_str_eq(take_all(), "a b ", "an empty queue keeps no history");
}

Test(fair_queue, users_of_one_network_take_turns)
{
    struct request r[9];

    add_for(&r[0], "10.0.0.1", 1, "ali1");
    add_for(&r[1], "10.0.0.1", 1, "ali2");
    add_for(&r[2], "10.0.0.1", 1, "ali3");
    add_for(&r[3], "10.0.0.2", 1, "x1");
    add_for(&r[4], "10.0.0.2", 1, "x2");
    add_for(&r[5], "10.0.0.1", 2, "eve1");
    add_for(&r[6], "10.0.0.1", 2, "eve2");
    cr_expect_str_eq(((struct request *)fair_queue_take(&queue))->name, "ali1");
    add_for(&r[7], "10.0.0.1", 3, "bob1");
    add_for(&r[8], "10.0.0.1", 3, "bob2");
    cr_expect_str_eq(take_all(), "x1 eve1 x2 bob1 ali2 eve2 bob2 ali3 ");
}

Test(fair_queue, last_item_belongs_to_the_network_with_the_most)
{
    struct request r[4];

    add(&r[0], "10.0.0.1", "a1");
    add(&r[1], "10.0.0.1", "a2");
    add(&r[2], "10.0.0.2", "b1");
    cr_expect_str_eq(((struct request *)fair_queue_take_last(&queue))->name, "a2");
    add(&r[3], "10.0.0.3", "c1");
    cr_expect_str_eq(take_all(), "a1 b1 c1 ");
}

/* The items in the middle are on a page that nobody may read. */
Test(fair_queue, adds_and_removes_without_walking_through_the_items)
{
    size_t page = (size_t)sysconf(_SC_PAGESIZE);
    struct request *middle =
        mmap(NULL, page, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    struct request r[6];

    cr_assert_neq(middle, MAP_FAILED);
    add(&r[0], "10.0.0.1", "a1");
    add(&r[1], "10.0.0.1", "a2");
    add(&middle[0], "10.0.0.1", "a3");
    add(&middle[1], "10.0.0.2", "b1");
    add(&r[2], "10.0.0.1", "a4");
    cr_assert_eq(mprotect(middle, page, PROT_NONE), 0);
    add(&r[3], "10.0.0.1", "a5");
    add(&r[4], "10.0.0.1", "a6");
    add(&r[5], "10.0.0.3", "c1");
    cr_expect_eq(fair_queue_remove(&queue, &r[3].item), &r[3].item);
    cr_expect_null(fair_queue_remove(&queue, &r[3].item));
    cr_expect_eq(fair_queue_take(&queue), &r[0].item);
    cr_assert_eq(mprotect(middle, page, PROT_READ | PROT_WRITE), 0);
    cr_expect_str_eq(take_all(), "b1 c1 a2 a3 a4 a6 ");
    cr_expect_eq(table_slots(&queue.lanes), 0, "an empty queue owns no memory");
    munmap(middle, page);
}
