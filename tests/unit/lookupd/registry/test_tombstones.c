
#include "lookupd/registry/catalog/tombstones.h"

#include <criterion/criterion.h>
#include <stdio.h>

static struct tombstones tombstones;
static char shown[256];

static void free_all(void)
{
    tombstones_fini(&tombstones);
    cr_expect_null(tombstones.first);
    cr_expect_eq(tombstones.count, 0);
}

TestSuite(tombstones, .fini = free_all);

/* Adds a tombstone, then overwrites the texts, which must have been copied. */
static void add(const char *of, uint64_t until_ns)
{
    char id[32];
    char name[32];
    char cluster[] = "shop";

    snprintf(id, sizeof id, "%s", of);
    snprintf(name, sizeof name, "name-%s", of);
    tombstones_add(&tombstones, &(struct tombstone){.id = id,
                                                    .name = name,
                                                    .cluster = cluster,
                                                    .reason = DEPARTURE_LEFT,
                                                    .until_ns = until_ns});
    memset(id, 'x', sizeof id - 1);
    memset(name, 'x', sizeof name - 1);
    memset(cluster, 'x', sizeof cluster - 1);
}

/* The IDs of all tombstones, newest first. */
static const char *list_ids(void)
{
    size_t count = 0;

    shown[0] = '\0';
    for (const struct tombstone *t = tombstones.first; t != NULL; t = t->next, count++) {
        size_t len = strlen(shown);

        snprintf(shown + len, sizeof shown - len, "%s%s", len > 0 ? " " : "", t->id);
    }
    cr_expect_eq(count, tombstones.count);
    return shown;
}

Test(tombstones, newest_comes_first_with_copied_texts)
{
    cr_expect_str_eq(list_ids(), "");
    add("a", 10);
    add("b", 20);
    cr_expect_str_eq(list_ids(), "b a");
    cr_expect_str_eq(tombstones.first->name, "name-b");
    cr_expect_str_eq(tombstones.first->cluster, "shop");
    cr_expect_eq(tombstones.first->reason, DEPARTURE_LEFT);
}

Test(tombstones, each_expires_at_its_time)
{
    cr_expect_eq(tombstones_next_due(&tombstones), UINT64_MAX);
    add("a", 10);
    add("b", 30);
    add("c", 20);
    cr_expect_eq(tombstones_next_due(&tombstones), 10);
    tombstones_expire(&tombstones, 9);
    cr_expect_str_eq(list_ids(), "c b a");
    tombstones_expire(&tombstones, 10);
    cr_expect_str_eq(list_ids(), "c b");
    cr_expect_eq(tombstones_next_due(&tombstones), 20);
    tombstones_expire(&tombstones, 25);
    cr_expect_str_eq(list_ids(), "b");
    tombstones_expire(&tombstones, UINT64_MAX);
    cr_expect_str_eq(list_ids(), "");
    cr_expect_eq(tombstones_next_due(&tombstones), UINT64_MAX);
}

Test(tombstones, oldest_are_dropped_beyond_the_limit)
{
    char of[16];

    for (int i = 0; i < TOMBSTONES_MAX + 5; i++) {
        snprintf(of, sizeof of, "n%d", i);
        add(of, 100);
    }
    cr_expect_eq(tombstones.count, TOMBSTONES_MAX);
    cr_expect_str_eq(tombstones.first->id, of);
    for (const struct tombstone *t = tombstones.first; t != NULL; t = t->next)
        snprintf(of, sizeof of, "%s", t->id);
    cr_expect_str_eq(of, "n5", "n0 to n4 were dropped");
}

Test(tombstones, returning_server_removes_its_tombstones)
{
    add("a", 10);
    add("b", 20);
    add("a", 30);
    tombstones_forget(&tombstones, "a");
    cr_expect_str_eq(list_ids(), "b");
    tombstones_forget(&tombstones, "c");
    cr_expect_str_eq(list_ids(), "b");
}
