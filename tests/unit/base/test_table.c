#include "lib/base/table.h"

#include "lib/base/random.h"

#include <criterion/criterion.h>
#include <stdlib.h>

struct city {
    uint32_t number;
    uint32_t hash;
    bool is_in; /* the expected state */
};

static bool has_number(const void *item, const void *key)
{
    return ((const struct city *)item)->number == *(const uint32_t *)key;
}

static struct city *find_city(const struct table *t, uint32_t hash, uint32_t number)
{
    return table_find(t, hash, has_number, &number);
}

Test(table, empty_table_has_no_memory)
{
    struct table t = {0};

    table_check(&t);
    cr_expect_null(find_city(&t, 0, 0));
    cr_expect_not(table_remove(&t, 0, &t));
    cr_expect_eq(table_count(&t), 0);
    cr_expect_eq(t.capacity, 0);
    table_fini(&t);
}

Test(table, item_is_found_until_removed)
{
    struct city rome = {.number = 1};
    struct table t = {0};

    cr_assert(table_add(&t, 99, &rome));
    cr_expect_eq(find_city(&t, 99, 1), &rome);
    cr_expect_eq(table_collisions, 0);
    cr_expect_null(find_city(&t, 99, 2), "the hash alone is not enough");
    cr_expect_eq(table_collisions, 1);
    cr_expect_null(find_city(&t, 98, 1), "nor is the key");
    cr_expect(table_contains(&t, 99, &rome));
    cr_expect_not(table_contains(&t, 99, &t));
    cr_expect(table_remove(&t, 99, &rome));
    cr_expect_null(find_city(&t, 99, 1));
    cr_expect_not(table_contains(&t, 99, &rome));
    cr_expect_not(table_remove(&t, 99, &rome));
    cr_expect_eq(t.capacity, 0);
}

/* The tree of wildcards adds a node under a new hash before it replaces the old one. */
Test(table, replace_finds_an_item_that_is_there_under_two_hashes)
{
    struct city rome = {.number = 1};
    struct city roma = {.number = 2};

    for (uint32_t hash = 1; hash < 100; hash++) { /* some are neighbours in the table */
        struct table t = {0};

        cr_assert(table_add(&t, hash, &rome));
        cr_assert(table_add(&t, 100, &rome));
        cr_assert(table_replace(&t, 100, &rome, &roma));
        cr_expect_eq(find_city(&t, hash, 1), &rome);
        cr_expect_eq(find_city(&t, 100, 2), &roma);
        table_fini(&t);
    }
}

Test(table, replace_swaps_one_item)
{
    struct city rome = {.number = 1};
    struct city roma = {.number = 2};
    struct table t = {0};

    cr_expect_not(table_replace(&t, 99, &rome, &roma));
    cr_assert(table_add(&t, 99, &rome));
    cr_expect(table_replace(&t, 99, &rome, &roma));
    cr_expect_null(find_city(&t, 99, 1));
    cr_expect_eq(find_city(&t, 99, 2), &roma);
    cr_expect_eq(table_count(&t), 1);
    cr_expect_not(table_replace(&t, 99, &rome, &roma), "it was replaced already");
    table_check(&t);
    table_fini(&t);
}

Test(table, items_with_equal_hashes_are_distinct)
{
    struct city cities[100];
    struct table t = {0};

    for (uint32_t i = 0; i < 100; i++) {
        cities[i] = (struct city){.number = i};
        cr_assert(table_add(&t, 0, &cities[i]));
    }
    table_check(&t);
    for (uint32_t i = 0; i < 100; i += 2)
        cr_assert(table_remove(&t, 0, &cities[i]));
    table_check(&t);
    for (uint32_t i = 0; i < 100; i++)
        cr_expect_eq(find_city(&t, 0, i), i % 2 == 0 ? NULL : &cities[i]);
    table_fini(&t);
}

Test(table, walk_visits_each_item_once)
{
    struct city cities[1000] = {0};
    struct city *city;
    struct table t = {0};
    uint32_t met = 0;

    for (uint32_t i = 0; i < 1000; i++)
        cr_assert(table_add(&t, i, &cities[i]));
    for (uint32_t at = 0; (city = table_next(&t, &at)) != NULL; met++) {
        cr_assert_not(city->is_in);
        city->is_in = true;
    }
    cr_expect_eq(met, 1000);
    table_fini(&t);
    table_check(&t);
}

/* If both tables had the same order, this would take minutes. */
Test(table, filling_in_the_order_of_another_table_is_fast, .timeout = 300)
{
    uint32_t count = 800000;
    struct city *cities = calloc(count, sizeof *cities);
    struct random random;
    struct table all = {0};
    struct table other = {0};
    struct city *city;

    random_init(&random, 1);
    for (uint32_t i = 0; i < count; i++) {
        cities[i].hash = (uint32_t)random_next(&random);
        cr_assert(table_add(&all, cities[i].hash, &cities[i]));
    }
    for (uint32_t at = 0; (city = table_next(&all, &at)) != NULL;)
        cr_assert(table_add(&other, city->hash, city));
    for (uint32_t at = 0; (city = table_next(&all, &at)) != NULL;)
        cr_assert(table_remove(&other, city->hash, city));
    cr_expect_eq(table_count(&other), 0);
    table_fini(&all);
    free(cities);
}

Test(table, memory_follows_the_number_of_items)
{
    enum { ITEMS = 10000 };
    struct city *cities = calloc(ITEMS, sizeof *cities);
    struct table t = {0};

    for (uint32_t i = 0; i < ITEMS; i++) {
        cr_assert(table_add(&t, i, &cities[i]));
        cr_assert_leq(t.capacity, 4 + 8 * i / 3);
    }
    for (uint32_t left = ITEMS; left-- > 0;) {
        cr_assert(table_remove(&t, left, &cities[left]));
        cr_assert_leq(t.capacity, 8 * (left + 1));
    }
    cr_expect_eq(t.capacity, 0);
    free(cities);
}

/* Otherwise somebody who adds many items would delay everybody else when the table grows. */
Test(table, large_table_moves_its_items_a_few_at_a_time)
{
    enum { ITEMS = 400000 };
    struct city *cities = calloc(ITEMS, sizeof *cities);
    struct table t = {0};
    uint32_t resized = 0;

    for (uint32_t i = 0; i < ITEMS; i++) {
        uint32_t capacity = t.capacity;

        cities[i].number = i;
        cr_assert(table_add(&t, i, &cities[i]));
        cr_assert_eq(find_city(&t, i / 2, i / 2), &cities[i / 2]);
        if (capacity == t.capacity || i < ITEMS / 4)
            continue;
        cr_assert_gt(table_slots(&t), t.capacity);
        table_check(&t);
        resized++;
    }
    cr_expect_gt(resized, 3);
    for (uint32_t left = ITEMS; left-- > 0;) {
        cr_assert(table_remove(&t, left, &cities[left]));
        cr_assert_eq(find_city(&t, left / 2, left / 2), left == 0 ? NULL : &cities[left / 2]);
    }
    cr_expect_eq(t.capacity, 0);
    free(cities);
}

/* Returns how many pages of the items' array are in use. */
static unsigned used_pages(const struct table *t)
{
    const uint32_t slots_a_page = 4096 / sizeof *t->items;
    unsigned pages = 0;

    for (uint32_t page = 0; page < t->capacity / slots_a_page; page++) {
        uint32_t i = 0;

        while (i < slots_a_page && t->items[page * slots_a_page + i] == NULL)
            i++;
        pages += i < slots_a_page;
    }
    return pages;
}

/* The first touch of a page is expensive. If all pages were touched at once, each resize would take ten
 * milliseconds. */
Test(table, resized_table_touches_few_pages_at_a_time)
{
    enum { ITEMS = 400000, LATER = 100 };
    struct city *cities = calloc(ITEMS, sizeof *cities);
    struct table t = {0};
    uint32_t capacity = 0;
    uint32_t count = 0;

    while (count < ITEMS / 2 || capacity == t.capacity) {
        capacity = t.capacity;
        cr_assert(table_add(&t, count, &cities[count]));
        cr_assert_lt(++count, ITEMS - LATER);
    }
    for (uint32_t i = 0; i < LATER; i++, count++)
        cr_assert(table_add(&t, count, &cities[count]));
    cr_expect_lt(used_pages(&t), LATER + 20,
                 "one for each new item, and a few for those that moved");
    table_fini(&t);
    free(cities);
}

/* Returns the longest row of used slots. */
static uint32_t longest_cluster(const struct table *t)
{
    uint32_t longest = 0;

    for (uint32_t i = 0, row = 0; i < t->capacity; i++) {
        row = t->items[i] == NULL ? 0 : row + 1;
        longest = row > longest ? row : longest;
    }
    return longest;
}

/* Otherwise a client with very many subscriptions would need seconds to leave. */
Test(table, walk_that_empties_it_leaves_no_large_clusters)
{
    enum { ITEMS = 300000 };
    struct city *cities = calloc(ITEMS, sizeof *cities);
    struct table t = {0};
    struct city *city;

    for (uint32_t i = 0; i < ITEMS; i++) {
        cities[i].number = i;
        cr_assert(table_add(&t, i, &cities[i]));
    }
    while (table_count(&t) > 0) {
        uint32_t slots = table_slots(&t);

        for (uint32_t at = 0; slots == table_slots(&t) && (city = table_next(&t, &at)) != NULL;)
            cr_assert(table_remove(&t, city->number, city));
        cr_assert_lt(longest_cluster(&t), 2000);
    }
    free(cities);
}

/* Adds, removes and searches at random, and compares the table with an array. <hashes> is the
 * number of different hashes: a small number causes many collisions. */
static void compare_with_model(uint64_t seed, uint32_t hashes)
{
    enum { CITIES = 600, STEPS = 30000 };
    struct city cities[CITIES];
    struct table t = {0};
    struct random r;
    uint32_t count = 0;

    random_init(&r, seed);
    for (uint32_t i = 0; i < CITIES; i++)
        cities[i] = (struct city){.number = i, .hash = random_below(&r, hashes) * 0x10001};
    for (int step = 0; step < STEPS; step++) {
        /* The share of additions alternates, so that the table fills and empties repeatedly. */
        bool adding = random_below(&r, 100) < (step / 3000 % 2 == 0 ? 80u : 20u);
        struct city *city = &cities[random_below(&r, CITIES)];

        if (adding && !city->is_in) {
            cr_assert(table_add(&t, city->hash, city));
            city->is_in = true;
            count++;
        } else if (!adding) {
            cr_assert_eq(table_remove(&t, city->hash, city), city->is_in);
            count -= city->is_in;
            city->is_in = false;
        }
        city = &cities[random_below(&r, CITIES)];
        cr_assert_eq(find_city(&t, city->hash, city->number), city->is_in ? city : NULL,
                     "seed %lu, step %d", (unsigned long)seed, step);
        cr_assert_eq(table_count(&t), count);
        if (step % 16 == 0)
            table_check(&t);
    }
    table_fini(&t);
}

Test(table, table_agrees_with_an_array_model)
{
    for (uint64_t seed = 1; seed <= 4; seed++) {
        compare_with_model(seed, UINT32_MAX);
        compare_with_model(seed, 40);
        compare_with_model(seed, 2);
    }
}
