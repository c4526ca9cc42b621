#include "lib/base/tree.h"

#include <criterion/criterion.h>

#define COUNT 10007 /* a prime */

static struct tree_node nodes[COUNT];
static struct tree_node *root;
static long comparisons;

/* The key of a node is its index. */
static int compare(const void *key, const struct tree_node *node)
{
    comparisons++;
    return *(const int *)key - (int)(node - nodes);
}

Test(tree, search_finds_what_is_left_in_order)
{
    int key;

    for (int i = 0; i < COUNT; i++) {
        key = i * 619 % COUNT;
        tree_add(&root, &nodes[key], compare, &key);
    }
    for (key = 1; key < COUNT; key += 2)
        tree_remove(&root, compare, &key);
    for (key = 0; key < COUNT - 1; key++)
        cr_assert_eq(tree_after(root, compare, &key), &nodes[key + 2 - key % 2]);
    cr_expect_null(tree_after(root, compare, &key));
}

Test(tree, ascending_keys_keep_it_balanced)
{
    for (int key = 0; key < COUNT; key++)
        tree_add(&root, &nodes[key], compare, &key);
    for (int key = 0; key < COUNT; key++)
        tree_after(root, compare, &key);
    for (int key = 0; key < COUNT; key++)
        tree_remove(&root, compare, &key);
    cr_expect_null(root);
    cr_expect_lt(comparisons, 100L * COUNT);
}

Test(tree, queue_functions_keep_it_sorted_and_balanced)
{
    for (int key = 0; key < COUNT; key++)
        tree_append(&root, &nodes[key]);
    for (int key = 0; key < COUNT - 1; key++) {
        cr_assert_eq(tree_first(root), &nodes[key]);
        cr_assert_eq(tree_after(root, compare, &key), &nodes[key + 1]);
        cr_assert_not(tree_remove_if_first(&root, &nodes[key + 1]));
        cr_assert(tree_remove_if_first(&root, &nodes[key]));
    }
    cr_expect(tree_remove_if_first(&root, &nodes[COUNT - 1]));
    cr_expect_null(tree_first(root));
    cr_expect_lt(comparisons, 30L * COUNT);
}
