#include "lib/base/tree.h"

#include "lib/base/rendezvous.h"

#include <assert.h>
#include <stdint.h>

static uint64_t priority_of(const struct tree_node *node)
{
    return rendezvous_mix((uintptr_t)node);
}

void tree_add(struct tree_node **root, struct tree_node *node, tree_compare_fn *compare,
              const void *key)
{
    uint64_t priority = priority_of(node);
    struct tree_node **before = &node->left;
    struct tree_node **after = &node->right;
    struct tree_node *rest;

    while (*root != NULL && priority_of(*root) > priority)
        root = compare(key, *root) < 0 ? &(*root)->left : &(*root)->right;
    rest = *root;
    *root = node;
    /* Split the subtree that was here into the two children. */
    while (rest != NULL) {
        if (compare(key, rest) < 0) {
            *after = rest;
            after = &rest->left;
            rest = rest->left;
        } else {
            *before = rest;
            before = &rest->right;
            rest = rest->right;
        }
    }
    *before = NULL;
    *after = NULL;
}

void tree_remove(struct tree_node **root, tree_compare_fn *compare, const void *key)
{
    struct tree_node *before;
    struct tree_node *after;

    for (;;) {
        int order;

        assert(*root != NULL);
        order = compare(key, *root);
        if (order == 0)
            break;
        root = order < 0 ? &(*root)->left : &(*root)->right;
    }
    before = (*root)->left;
    after = (*root)->right;
    /* Join its two children. */
    while (before != NULL && after != NULL) {
        if (priority_of(before) > priority_of(after)) {
            *root = before;
            root = &before->right;
            before = before->right;
        } else {
            *root = after;
            root = &after->left;
            after = after->left;
        }
    }
    *root = before != NULL ? before : after;
}

void tree_append(struct tree_node **root, struct tree_node *node)
{
    uint64_t priority = priority_of(node);

    while (*root != nullptr && priority_of(*root) > priority)
        root = &(*root)->right;
    *node = (struct tree_node){.left = *root};
    *root = node;
}

struct tree_node *tree_first(struct tree_node *root)
{
    while (root != nullptr && root->left != nullptr)
        root = root->left;
    return root;
}

bool tree_remove_if_first(struct tree_node **root, const struct tree_node *node)
{
    if (node->left != nullptr)
        return false;
    while (*root != nullptr && *root != node)
        root = &(*root)->left;
    if (*root == nullptr)
        return false;
    *root = node->right;
    return true;
}

struct tree_node *tree_after(struct tree_node *root, tree_compare_fn *compare, const void *key)
{
    struct tree_node *after = NULL;

    while (root != NULL) {
        if (compare(key, root) < 0)
            after = root;
        root = after == root ? root->left : root->right;
    }
    return after;
}

struct tree_node *tree_before(struct tree_node *root, tree_compare_fn *compare, const void *key)
{
    struct tree_node *before = NULL;

    while (root != NULL) {
        if (compare(key, root) > 0)
            before = root;
        root = before == root ? root->right : root->left;
    }
    return before;
}
