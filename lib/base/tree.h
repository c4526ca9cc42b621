/* tree: keeps items in order. Items contain their own pointers, and the caller supplies the comparison.
 *
 * A treap: a binary search tree that stays balanced because each node has a random priority, and none has a higher one
 * than its parent. The priority is a hash of the node's address, so it takes no memory. The root is a plain pointer,
 * NULL for an empty tree.
 *
 * Threads    Any number of readers, or one writer.
 * Cost       16 bytes for each item. Adding, removing and searching take O(log n). Allocates nothing. */
#ifndef NATTER_LIB_BASE_TREE_H
#define NATTER_LIB_BASE_TREE_H

#include <stddef.h>

struct tree_node {
    struct tree_node *left;
    struct tree_node *right;
};

/* Negative if <key> comes before the key of <node>, 0 if they are equal, otherwise positive. */
typedef int tree_compare_fn(const void *key, const struct tree_node *node);

/* Adds <node>, whose key is <key>. No other node may have that key, and it must not change until tree_remove(). */
void tree_add(struct tree_node **root, struct tree_node *node, tree_compare_fn *compare,
              const void *key);

/* Removes the node with this key, which must be there. */
void tree_remove(struct tree_node **root, tree_compare_fn *compare, const void *key);

/* The next three serve a tree that is used mostly as a queue. They compare no keys, so they read less memory. */

/* Adds <node>, whose key comes after all others. */
void tree_append(struct tree_node **root, struct tree_node *node);

/* Returns NULL if the tree is empty. */
struct tree_node *tree_first(struct tree_node *root);

/* Removes <node> if it is the first. Returns whether it was. */
bool tree_remove_if_first(struct tree_node **root, const struct tree_node *node);

/* Returns the first node after <key>, or NULL. */
struct tree_node *tree_after(struct tree_node *root, tree_compare_fn *compare, const void *key);

/* Returns the last node before <key>, or NULL. */
struct tree_node *tree_before(struct tree_node *root, tree_compare_fn *compare, const void *key);

#endif
